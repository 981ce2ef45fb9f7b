/* A hash table from keys to nonzero numbers. A zeroed table is empty. One thread at a time. */
#ifndef DFS_VOLUME_ENGINE_BASE_KEY_TABLE_H
#define DFS_VOLUME_ENGINE_BASE_KEY_TABLE_H

#include <stddef.h>
#include <stdint.h>

struct key_table {
    struct key_entry *slots;
    size_t slot_count, count;
    uint64_t seed; /* random, because clients choose the keys */
};

/* Returns 0 if the key is absent. */
uint64_t key_table_get(const struct key_table *t, uint64_t key);
/* DFS_ENOMEM, for a new key only. */
int key_table_set(struct key_table *t, uint64_t key, uint64_t value);
/* Returns the mean of the values, rounded down; 0 if the table is empty. */
uint64_t key_table_mean(const struct key_table *t);
/* Drops the values up to `limit`, and more if memory runs out.  Returns the greatest that was dropped; 0 = none. */
uint64_t key_table_drop(struct key_table *t, uint64_t limit);
/* Frees the memory and leaves the table empty. */
void key_table_clear(struct key_table *t);

#endif
