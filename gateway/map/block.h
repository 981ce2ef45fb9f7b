/* The two kinds of parts of a table: blocks of sorted entries, and Bloom filters.  DESIGN.md has the layouts.  Pure; any thread. */
#ifndef DFS_GATEWAY_MAP_BLOCK_H
#define DFS_GATEWAY_MAP_BLOCK_H

#include "needle/bytes.h"

#define LSM_TOMBSTONE_BIT 0x8000u
#define LSM_FILTER_LINE_BYTES 64u

/* A key with its value, or a tombstone. */
struct lsm_entry {
    struct bytes key, value;
    bool is_tombstone;
    uint64_t record; /* the record that wrote it, counted from the opening of the map; 0 for an entry of a table */
};

/* Orders keys by their bytes, like memcmp(). */
static inline int lsm_compare(struct bytes a, struct bytes b)
{
    size_t common = a.n < b.n ? a.n : b.n;
    int order = common > 0 ? memcmp(a.p, b.p, common) : 0;

    return order != 0 ? order : (a.n > b.n) - (a.n < b.n);
}

/* The length of the common prefix of two keys. */
size_t lsm_shared_bytes(struct bytes a, struct bytes b);

/* Bytes on the heap that grow at the end.  Zeroed memory is an empty buffer. */
struct lsm_buffer {
    char *p;
    size_t n, cap;
    bool has_failed; /* memory ran out, and an addition is missing */
};

/* Appends bytes, or a big-endian number of `width` bytes. */
void lsm_buffer_add(struct lsm_buffer *b, struct bytes more);
void lsm_buffer_add_number(struct lsm_buffer *b, uint64_t value, size_t width);
/* Frees the bytes, and leaves an empty buffer. */
void lsm_buffer_release(struct lsm_buffer *b);

/* Takes fields from the front of untrusted bytes.  After a field that is missing, all further fields are zero or empty. */
struct lsm_parser {
    struct bytes rest;
    bool has_failed;
};

/* Takes bytes, or a big-endian number of `width` bytes. */
struct bytes lsm_take(struct lsm_parser *p, size_t bytes);
uint64_t lsm_take_number(struct lsm_parser *p, size_t width);

/* ---- blocks ---- */

/* A view of a block that lsm_block_open() has checked.  It has at least one entry. */
struct lsm_block {
    const char *p, *offsets;
    uint32_t count;
};

/* Checks the bounds and the order of all entries.  DFS_ECORRUPT. */
int lsm_block_open(struct bytes in, struct lsm_block *out);

static inline struct bytes lsm_block_key(const struct lsm_block *b, uint32_t i)
{
    const char *entry = b->p + be32_get(b->offsets + 4 * (size_t)i);

    return bytes_of(entry + 2, be16_get(entry) & ~LSM_TOMBSTONE_BIT);
}

static inline void lsm_block_entry(const struct lsm_block *b, uint32_t i, struct lsm_entry *out)
{
    struct bytes key = lsm_block_key(b, i);
    const char *value = key.p + key.n, *end = b->p + be32_get(b->offsets + 4 * ((size_t)i + 1));

    *out = (struct lsm_entry){key, bytes_of(value, (size_t)(end - value)), (be16_get(key.p - 2) & LSM_TOMBSTONE_BIT) != 0, 0};
}

/* The first entry whose key is at least `key`, or b->count. */
uint32_t lsm_block_find(const struct lsm_block *b, struct bytes key);

/* Writes blocks, one after the other, into `out`.  Zeroed memory is an empty writer. */
struct lsm_block_writer {
    struct lsm_buffer out, offsets;
    size_t start; /* of the block that is being written */
};

/* Adds an entry to the present block.  The keys ascend. */
void lsm_block_add(struct lsm_block_writer *w, const struct lsm_entry *e);
/* Ends the present block, which has an entry.  A lack of memory shows in w->out.has_failed. */
void lsm_block_end(struct lsm_block_writer *w);

/* ---- filters: a positive multiple of LSM_FILTER_LINE_BYTES ---- */

/* The hash of a key.  It is part of the format. */
uint32_t lsm_filter_hash(struct bytes key);
/* Appends the filter for `count` hashes. */
void lsm_filter_write(struct lsm_buffer *out, const uint32_t *hashes, uint32_t count);
/* False: no key of the table has this hash. */
bool lsm_filter_may_have(struct bytes filter, uint32_t hash);

#endif
