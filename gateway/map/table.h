/* A table: one blob with sorted entries in data blocks, an index of those blocks, and a filter.  Pure; any thread. */
#ifndef DFS_GATEWAY_MAP_TABLE_H
#define DFS_GATEWAY_MAP_TABLE_H

#include "gateway/journal/journal.h"
#include "gateway/map/block.h"

/* Where a block or filter lies in its table.  Whatever names a part also has its checksum. */
struct lsm_part {
    uint32_t offset, bytes, crc;
};

/* What the manifest says about a table.  One allocation, which includes the two keys. */
struct lsm_table {
    struct journal_needle needle;
    struct lsm_part index, filter;
    uint32_t blocks, entries, tombstones;
    struct bytes first, last;

    /* The cache's: the parts that are in memory, or NULL if there are none. */
    struct lsm_page **pages;
    uint32_t page_count;
    bool is_unreadable; /* no replica has the part at unreadable_offset intact, as of the last attempt to read it */
    uint32_t unreadable_offset;
};

/* Copies a table and its keys.  NULL: out of memory. */
struct lsm_table *lsm_table_copy(const struct lsm_table *table);

/* Checks an index against its table.  DFS_ECORRUPT. */
int lsm_index_open(const struct lsm_table *table, struct bytes in, struct lsm_block *out);
/* The number of the only data block that can have this key. */
uint32_t lsm_index_find(const struct lsm_block *index, struct bytes key);
/* Where that block is. */
struct lsm_part lsm_index_part(const struct lsm_block *index, uint32_t block);

/* Builds one table in memory.  Zeroed memory with `block_bytes` is an empty builder. */
struct lsm_builder {
    uint32_t block_bytes; /* a data block ends when it has reached this size */
    struct lsm_block_writer data, index;
    uint32_t *hashes, hash_cap;
    uint32_t blocks, entries, tombstones;
    size_t first_bytes;           /* the length of the table's first key */
    size_t last_at, last_bytes;   /* the last key, in data.out */
    size_t separator_bytes;       /* the prefix of the present block's first key that goes into the index */
};

/* Adds an entry.  The keys ascend.  DFS_ENOMEM. */
int lsm_builder_add(struct lsm_builder *b, const struct lsm_entry *e);
/* Completes a table that has an entry.  Its bytes are then in b->data.out, and the caller frees *out.  DFS_ENOMEM. */
int lsm_builder_finish(struct lsm_builder *b, struct lsm_table **out);
/* Frees the memory, and leaves an empty builder. */
void lsm_builder_release(struct lsm_builder *b);

#endif
