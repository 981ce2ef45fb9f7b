/* Encodes and decodes big-endian numbers, strings and byte ranges. */
#include "master/raft/codec.h"

#include <stdlib.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"

struct codec codec_reader(struct bytes in)
{
    return (struct codec){.reads = true, .in = in};
}

struct bytes codec_written(const struct codec *c)
{
    return bytes_of(c->out, c->n);
}

void codec_release(struct codec *c)
{
    free(c->out);
    *c = (struct codec){0};
}

void codec_require(struct codec *c, bool holds)
{
    if (c->reads && !holds && c->rc == 0)
        c->rc = DFS_ECORRUPT;
}

void codec_append(struct codec *c, struct bytes v)
{
    CHECK(!c->reads);
    if (c->rc != 0 || v.n == 0)
        return;
    if (!ARRAY_RESERVE(c->out, c->cap, c->n + v.n)) {
        c->rc = DFS_ENOMEM;
        return;
    }
    memcpy(c->out + c->n, v.p, v.n);
    c->n += v.n;
}

static inline struct bytes take(struct codec *c, size_t n)
{
    struct bytes taken = bytes_of(c->in.p, n);

    codec_require(c, n <= c->in.n);
    if (c->rc != 0 || n == 0)
        return BYTES_NONE;
    c->in = bytes_of(c->in.p + n, c->in.n - n);
    return taken;
}

/* An unsigned number of n bytes, which this host keeps little endian (bytes.h). */
static inline __attribute__((always_inline)) void code_number(struct codec *c, void *field, size_t n)
{
    uint8_t *v = field, swapped[8] = {0};

    if (c->reads) {
        struct bytes in = take(c, n);

        for (size_t i = 0; i < n; i++)
            v[i] = in.n != 0 ? (uint8_t)in.p[n - 1 - i] : 0;
        return;
    }
    for (size_t i = 0; i < n; i++)
        swapped[i] = v[n - 1 - i];
    if (c->rc == 0 && n <= c->cap - c->n) { /* a snapshot has millions, and no election waits for it */
        memcpy(c->out + c->n, swapped, n);
        c->n += n;
    } else {
        codec_append(c, bytes_of(swapped, n));
    }
}

void codec_u8(struct codec *c, uint8_t *v)
{
    code_number(c, v, sizeof *v);
}

void codec_u16(struct codec *c, uint16_t *v)
{
    code_number(c, v, sizeof *v);
}

void codec_u32(struct codec *c, uint32_t *v)
{
    code_number(c, v, sizeof *v);
}

void codec_u64(struct codec *c, uint64_t *v)
{
    code_number(c, v, sizeof *v);
}

void codec_bool(struct codec *c, bool *v)
{
    uint8_t byte = !c->reads && *v;

    codec_u8(c, &byte);
    codec_require(c, byte <= 1);
    if (c->reads)
        *v = byte == 1;
}

void codec_count(struct codec *c, uint32_t *v, uint32_t max)
{
    codec_u32(c, v);
    codec_require(c, *v <= max && *v <= c->in.n);
    if (c->reads && c->rc != 0)
        *v = 0;
    CHECK(*v <= max);
}

void codec_text(struct codec *c, char *text, size_t cap)
{
    uint16_t n = c->reads ? 0 : (uint16_t)strnlen(text, cap - 1);
    struct bytes in;

    codec_u16(c, &n);
    if (!c->reads) {
        codec_append(c, bytes_of(text, n));
        return;
    }
    codec_require(c, n < cap);
    in = take(c, n);
    memset(text, 0, cap);
    if (in.n != 0)
        memcpy(text, in.p, in.n);
    codec_require(c, strlen(text) == in.n);
}

void codec_array(struct codec *c, void *v, size_t n)
{
    if (!c->reads) {
        codec_append(c, bytes_of(v, n));
        return;
    }
    struct bytes in = take(c, n);

    if (in.n != 0)
        memcpy(v, in.p, n);
    else
        memset(v, 0, n);
}

void codec_bytes(struct codec *c, struct bytes *v)
{
    uint32_t n = c->reads ? 0 : (uint32_t)v->n;

    codec_u32(c, &n);
    if (c->reads)
        *v = take(c, n);
    else
        codec_append(c, *v);
}
