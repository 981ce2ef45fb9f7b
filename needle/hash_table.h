/* An intrusive hash table that grows with its entries.
 *
 * An entry embeds a hash_link, and the caller owns its memory.  The low bits of the hash choose the bucket, so consecutive numbers
 * can serve as hashes.  Several entries may have the same hash: the caller compares their keys.  A table is used by one thread at a
 * time, and must not move while it has entries. */
#ifndef DFS_NEEDLE_HASH_TABLE_H
#define DFS_NEEDLE_HASH_TABLE_H

#include <stddef.h>
#include <stdint.h>

#include "needle/check.h"

struct hash_link {
    struct hash_link *next;
    struct hash_link **from; /* the pointer that leads here; NULL after the removal */
    uint64_t hash;
};

/* Zeroed, it is empty. */
struct hash_table {
    size_t count;

    /* private */
    struct hash_link **buckets; /* NULL: `only_bucket` has all entries */
    struct hash_link *only_bucket;
    size_t mask; /* the number of buckets minus 1 */
};

/* Adds an entry.  This cannot fail: without memory for more buckets, searches only become slower. */
void hash_table_insert(struct hash_table *t, struct hash_link *link, uint64_t hash);
/* The entry must be in this table.  The buckets never shrink. */
void hash_table_remove(struct hash_table *t, struct hash_link *link);
/* Frees the buckets.  The table must be empty, and can be used again. */
void hash_table_release(struct hash_table *t);
/* The memory that the buckets take, in bytes. */
size_t hash_table_bytes(const struct hash_table *t);

/* The newest entry with that hash, or NULL. */
struct hash_link *hash_table_find(const struct hash_table *t, uint64_t hash);
/* The next older entry with the same hash, or NULL.  Insertions since the last step do not change the result. */
struct hash_link *hash_table_find_next(const struct hash_link *link);
/* Walks all entries in no particular order, beginning with `after` = NULL and ending with NULL.  Insert nothing meanwhile. */
struct hash_link *hash_table_walk(const struct hash_table *t, const struct hash_link *after);

/* The entry that has `link` as its `member`, or NULL if `link` is NULL. */
#define HASH_ENTRY(link, type, member)                                                                                             \
    ({                                                                                                                             \
        struct hash_link *link_ = (link);                                                                                          \
                                                                                                                                   \
        link_ != NULL ? CONTAINER_OF(link_, type, member) : NULL;                                                                  \
    })

/* Sets the pointer `entry` to each entry with that hash, the newest first, and finally to NULL.  The body may insert entries, but
 * must not remove this one. */
#define HASH_FOREACH_MATCH(entry, table, hash, member)                                                                             \
    for ((entry) = HASH_ENTRY(hash_table_find(table, hash), __typeof__(*(entry)), member); (entry) != NULL;                        \
         (entry) = HASH_ENTRY(hash_table_find_next(&(entry)->member), __typeof__(*(entry)), member))

/* The same for all entries.  The body must neither insert an entry nor remove this one. */
#define HASH_FOREACH(entry, table, member)                                                                                         \
    for ((entry) = HASH_ENTRY(hash_table_walk(table, NULL), __typeof__(*(entry)), member); (entry) != NULL;                        \
         (entry) = HASH_ENTRY(hash_table_walk(table, &(entry)->member), __typeof__(*(entry)), member))

#endif
