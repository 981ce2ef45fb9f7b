/* Fields to bytes and back, by one function for both ways, so that a writer and its reader cannot differ:
 *
 *     static void code_plan(struct codec *c, struct plan *p) { codec_u32(c, &p->id); codec_text(c, p->name, sizeof p->name); }
 *
 * Numbers are big endian; a text has two bytes of length before it, other bytes four.  The first failure stays in `rc`, and all
 * that is read after it is zero or empty: callers look once, at the end.  Writing never changes a field.  Pure; any thread. */
#ifndef DFS_MASTER_RAFT_CODEC_H
#define DFS_MASTER_RAFT_CODEC_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "needle/bytes.h"

/* Zeroed, it writes into memory of its own. */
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
/* It is an empty writer again. */
void codec_release(struct codec *c);

/* One field each. */
void codec_bool(struct codec *c, bool *v);
void codec_u8(struct codec *c, uint8_t *v);
void codec_u16(struct codec *c, uint16_t *v);
void codec_u32(struct codec *c, uint32_t *v);
void codec_u64(struct codec *c, uint64_t *v);
/* The number of elements that follow; more than max, or than there are bytes left, is a failure. */
void codec_count(struct codec *c, uint32_t *v, uint32_t max);
/* A C string in a buffer of cap bytes. */
void codec_text(struct codec *c, char *text, size_t cap);
/* What is read points into the input. */
void codec_bytes(struct codec *c, struct bytes *v);
/* A reader fails unless this holds of what it has read. */
void codec_require(struct codec *c, bool holds);
/* Writers only: bytes as they are, without a length. */
void codec_append(struct codec *c, struct bytes v);

#endif
