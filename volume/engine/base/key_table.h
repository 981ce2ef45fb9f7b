/* A hash table from 64-bit keys to nonzero numbers, such as the time of a key's last tombstone. A zeroed table is empty, and grows
 * as needed. One thread at a time. */
#ifndef DFS_VOLUME_ENGINE_BASE_KEY_TABLE_H
#define DFS_VOLUME_ENGINE_BASE_KEY_TABLE_H

#include <stddef.h>
#include <stdint.h>

struct key_table {
    struct key_entry *slots;
    size_t slot_count, count;
    uint64_t seed; /* of the hash; random, so that clients, who choose the keys, cannot provoke collisions */
};

/* Returns the value of the key, or 0 if the key is absent. */
uint64_t key_table_get(const struct key_table *t, uint64_t key);
/* Sets the key's value to `value`, which must not be 0. Returns 0, or DFS_ENOMEM if there is no memory for a new key. */
int key_table_set(struct key_table *t, uint64_t key, uint64_t value);
/* Returns the mean of the values, rounded down; 0 if the table is empty. */
uint64_t key_table_mean(const struct key_table *t);
/* Removes the entries whose values are at most `limit`, and others too if memory runs out. Returns the greatest value that was
 * removed, or 0 if none was. */
uint64_t key_table_drop(struct key_table *t, uint64_t limit);
/* Frees the memory and leaves the table empty. */
void key_table_clear(struct key_table *t);

#endif
