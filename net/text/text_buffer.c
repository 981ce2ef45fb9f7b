/* Appends to a text whose allocation doubles as needed. */
#include "net/text/text_buffer.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define FIRST_CAP 1024u /* glibc serves this size from its per-thread cache */

static bool grow_to(struct text_buffer *t, size_t cap)
{
    if (cap > TEXT_BUFFER_MAX)
        return false;
    char *data = realloc(t->data, cap);
    if (data == NULL)
        return false;
    data[t->len] = '\0';
    t->data = data;
    t->cap = cap;
    return true;
}

/* Makes room for n bytes and the terminating NUL. */
static bool text_room(struct text_buffer *t, size_t n)
{
    if (t->failed)
        return false;
    if (t->cap - t->len > n)
        return true;
    size_t cap = t->cap > 0 ? t->cap : FIRST_CAP;
    while (cap - t->len <= n && cap <= TEXT_BUFFER_MAX)
        cap *= 2;
    t->failed = !grow_to(t, cap);
    return !t->failed;
}

void text_append(struct text_buffer *t, struct bytes more)
{
    if (more.n == 0 || !text_room(t, more.n))
        return;
    memcpy(t->data + t->len, more.p, more.n);
    t->len += more.n;
    t->data[t->len] = '\0';
}

void text_printf(struct text_buffer *t, const char *fmt, ...)
{
    va_list ap;
    if (!text_room(t, 255))
        return;
    va_start(ap, fmt);
    int n = vsnprintf(t->data + t->len, t->cap - t->len, fmt, ap);
    va_end(ap);
    if (n < 0) {
        t->data[t->len] = '\0';
        t->failed = 1;
        return;
    }
    if ((size_t)n >= t->cap - t->len) {
        if (!text_room(t, (size_t)n)) {
            t->data[t->len] = '\0';
            return;
        }
        va_start(ap, fmt);
        vsnprintf(t->data + t->len, t->cap - t->len, fmt, ap);
        va_end(ap);
    }
    t->len += (size_t)n;
}

void text_release(struct text_buffer *t)
{
    free(t->data);
    memset(t, 0, sizeof *t);
}
