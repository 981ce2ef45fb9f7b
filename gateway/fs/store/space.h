/* What a holder knows about the store's free space, and whether writers should wait for more. */
#ifndef DFS_GATEWAY_FS_STORE_SPACE_H
#define DFS_GATEWAY_FS_STORE_SPACE_H

#include <stdbool.h>
#include <stdint.h>

#include "net/cluster/space_policy.h"

/* Writers wait at least this long in a store that has become full, because other holders may be freeing space. */
#define FS_FULL_GRACE_MS 20000u

struct fs_txn;

/* As of the last fs_space_sweep().  The times are those of clock_mono_ms(). */
struct fs_space {
    uint64_t trimmed_room_bytes;                       /* the most room since the trash of subvolumes was last compared with it */
    uint64_t room_bytes, capacity_bytes, margin_bytes; /* of the collection of contents */
    uint64_t awaited_bytes;                            /* as in struct space_state */
    uint64_t recent_room_bytes;                        /* the greatest of the last seconds */
    struct pin_terms pins;                             /* of the journal */
    uint64_t full_since_ms;                            /* 0: the store is not full */
    uint64_t deferred_bytes;                           /* its share of fs_store.deferred_bytes */
    bool is_on_ssd;                                    /* the small records of the journal are */
};

/* The store as the policy for space sees it. */
struct space_state fs_space_state(const struct fs_txn *t);
/* Whether the journal or the collection of contents is full.  Only the first also rejects new names. */
bool fs_space_is_full(const struct fs_txn *t);
/* Whether the store or the index has no room for a new name or extended attribute. */
bool fs_space_rejects_names(const struct fs_txn *t);
/* Whether the store is full, or nearly so. */
bool fs_space_is_low(const struct fs_txn *t);
/* For how long the store has been full; 0 if it is not. */
uint64_t fs_space_full_ms(const struct fs_txn *t);
/* Whether a change for which there is no room should be repeated, and not fail. */
bool fs_space_is_expected(const struct fs_txn *t);
/* Usage.deferrable_bytes.  The counters are loaded. */
uint32_t fs_space_deferrable_bytes(const struct fs_txn *t);
/* Notes that the transaction has brought so many bytes closer to their deletion. */
void fs_space_expect(const struct fs_txn *t, uint64_t bytes);

#endif
