/* A text that grows on the heap: a web page, the metrics, a long message.  One thread at a time. */
#ifndef DFS_NET_TEXT_TEXT_BUFFER_H
#define DFS_NET_TEXT_TEXT_BUFFER_H

#include "needle/bytes.h"

#define TEXT_BUFFER_MAX (64u * 1024u * 1024u)

/* Zeroed, it is empty. */
struct text_buffer {
    char *data; /* NUL-terminated; NULL until something is appended or reserved */
    size_t len, cap;
    int failed; /* an allocation failed, or the text would exceed TEXT_BUFFER_MAX; nothing is appended from then on */
};

/* Both append; the caller checks `failed` once, at the end. */
void text_append(struct text_buffer *t, struct bytes more);
void text_printf(struct text_buffer *t, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Frees the text and leaves the buffer empty. */
void text_release(struct text_buffer *t);

#endif
