/* Serialization with one function for both directions, so that a writer and its reader cannot differ:
 *
 *     static void code_plan(struct codec *c, struct plan *p) { codec_u32(c, &p->id); codec_text(c, p->name, sizeof p->name); }
 *
 * Numbers are big endian.  A string has a 2-byte length prefix, other bytes a 4-byte one.  The first failure stays in `rc`, and
 * everything read after it is zero or empty, so callers check once, at the end.  Writing never changes a field.  Pure; any
 * thread. */
#ifndef DFS_MASTER_RAFT_CODEC_H
#define DFS_MASTER_RAFT_CODEC_H

#include <stddef.h>
#include <stdint.h>

#include "needle/bytes.h"

/* A zeroed codec is a writer with its own buffer. */
struct codec {
    bool reads;
    struct bytes in; /* what is left to read */
    uint8_t *out;    /* malloc'd */
    size_t n, cap;
    int rc; /* DFS_ECORRUPT when reading, DFS_ENOMEM when writing */
};

/* Borrows `in`; needs no release. */
struct codec codec_reader(struct bytes in);
/* Valid until more is written. */
struct bytes codec_written(const struct codec *c);
/* Resets it to an empty writer. */
void codec_release(struct codec *c);

/* One field each. */
void codec_bool(struct codec *c, bool *v);
void codec_u8(struct codec *c, uint8_t *v);
void codec_u16(struct codec *c, uint16_t *v);
void codec_u32(struct codec *c, uint32_t *v);
void codec_u64(struct codec *c, uint64_t *v);
/* The number of elements that follow.  A reader fails if it exceeds max or the number of bytes left. */
void codec_count(struct codec *c, uint32_t *v, uint32_t max);
/* A C string in a buffer of cap bytes. */
void codec_text(struct codec *c, char *text, size_t cap);
/* Exactly n bytes, without a length prefix. */
void codec_array(struct codec *c, void *v, size_t n);
/* When reading, *v points into the input. */
void codec_bytes(struct codec *c, struct bytes *v);
/* Makes a reader fail unless the condition holds. */
void codec_require(struct codec *c, bool holds);
/* Writers only: raw bytes without a length prefix. */
void codec_append(struct codec *c, struct bytes v);

#endif
