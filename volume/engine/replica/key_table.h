/* A hash table from keys to numbers other than 0.  Zeroed, it is empty.  One thread at a time. */
#ifndef DFS_VOLUME_ENGINE_REPLICA_KEY_TABLE_H
#define DFS_VOLUME_ENGINE_REPLICA_KEY_TABLE_H

#include <stddef.h>
#include <stdint.h>

struct key_table {
    struct key_entry *slots;
    size_t slot_count, count;
    uint64_t seed; /* clients choose the keys */
};

/* 0: the key is not there. */
uint64_t key_table_get(const struct key_table *t, uint64_t key);
/* DFS_ENOMEM, for a new key only. */
int key_table_set(struct key_table *t, uint64_t key, uint64_t value);
/* Of the values, rounded down; 0 when it is empty. */
uint64_t key_table_mean(const struct key_table *t);
/* Drops the values up to `limit`, and more if memory runs out.  Returns the greatest that was dropped; 0 = none. */
uint64_t key_table_drop(struct key_table *t, uint64_t limit);
/* Leaves it empty. */
void key_table_clear(struct key_table *t);

#endif
