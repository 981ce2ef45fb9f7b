/* What a holder knows about the free space of a collection, and whether writers should wait for more. */
#ifndef DFS_GATEWAY_FS_STORE_SPACE_H
#define DFS_GATEWAY_FS_STORE_SPACE_H

#include <stdint.h>

#include "net/cluster/space_policy.h"
#include "net/pb/fs.pb-c.h"

/* Writers wait at least this long in a store that has become full, because other holders may be freeing space. */
#define FS_FULL_GRACE_MS 20000u

struct fs_collection;
struct fs_txn;

/* As of the last fs_space_sweep().  The times are those of clock_mono_ms(). */
struct fs_space {
    uint64_t trimmed_room_bytes; /* the most room since the trash of subvolumes was last compared with it */
    uint64_t room_bytes, capacity_bytes, margin_bytes;
    uint64_t awaited_bytes;     /* as in struct space_state */
    uint64_t recent_room_bytes; /* the greatest of the last seconds */
    struct pin_terms pins;      /* what the pins of the journal permit in it */
    uint64_t full_since_ms;     /* 0: it is not full */
};

/* The collection as the policy for space sees it.  Every collection is full while map_stays_full(). */
struct space_state fs_space_state(const struct fs_txn *t, const struct fs_collection *c);
/* Whether the journal or the collection is full.  Only the first also rejects new names. */
bool fs_space_is_full(const struct fs_txn *t, const struct fs_collection *c);
/* Whether the store or the index has no room for a new name or extended attribute. */
bool fs_space_rejects_names(const struct fs_txn *t);
/* Whether the collection is full, or nearly so. */
bool fs_space_is_low(const struct fs_txn *t, const struct fs_collection *c);
/* The same for any collection that the file system uses. */
bool fs_space_is_low_anywhere(const struct fs_txn *t);
/* For how long the collection has been full; 0 if it is not. */
uint64_t fs_space_full_ms(const struct fs_txn *t, const struct fs_collection *c);
/* The longest such time among those that the file system uses. */
uint64_t fs_space_longest_full_ms(const struct fs_txn *t);
/* Whether a change for which there is no room should be repeated, and not fail. */
bool fs_space_is_expected(const struct fs_txn *t, const struct fs_collection *c);
/* Usage.deferrable_bytes.  The counters are loaded. */
uint32_t fs_space_deferrable_bytes(const struct fs_txn *t, const struct fs_collection *c);
/* Notes that the transaction has brought so many bytes closer to their deletion, in any collection of that subvolume
 * (see placement.h). */
void fs_space_expect(const struct fs_txn *t, const Fs__Subvolume *row, uint64_t bytes);

#endif
