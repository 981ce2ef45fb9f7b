/* How much a map can hold.  The manifest lists every table with its first and last key, and must fit in one needle.  So the tables
 * of a large level are larger, and growth is rejected long before the manifest could not be stored.  The map's loop. */
#ifndef DFS_GATEWAY_MAP_CAPACITY_H
#define DFS_GATEWAY_MAP_CAPACITY_H

#include <stdint.h>

#define MAP_ALL_ROWS UINT64_MAX

struct map_txn;

/* Whether a tenant that has `owned_rows` of the map's rows must add no name now.  Those with a large share are rejected first, so
 * the result for MAP_ALL_ROWS tells whether any is.  Changes that remove names need not ask. */
bool map_rejects_growth(const struct map_txn *t, uint64_t owned_rows);
/* Whether the deletes of such a tenant must add no rows either, such as those of a trash.  A large tenant gets there
 * before its deletes could make the map reject the growth of the others. */
bool map_rejects_trash(const struct map_txn *t, uint64_t owned_rows);
/* Lets the transaction put long keys at any size of the map, because it removes a name. */
void map_note_removal(struct map_txn *t);
/* Whether the transaction will fail because it has put a long key far beyond the capacity, unless it discards its
 * writes. */
bool map_has_rejected_key(const struct map_txn *t);

#endif
