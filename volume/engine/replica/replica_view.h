/* A *view* lets a background thread read a volume's index entries and records while writes continue. Internal to the engine.
 *
 * Repair, raw copies, moves and the trash all read through one. A view covers the entries that existed when it was opened, and
 * addresses them by their numbers in the .idx. While a view is open, no vacuum starts or commits (DFS_EBUSY), so entries keep their
 * numbers, and no record that the view has found live has its space freed by hole punching.
 *
 * Calls block, so loops and the writer must not make them. A view is used by one thread at a time. */
#ifndef DFS_VOLUME_ENGINE_REPLICA_REPLICA_VIEW_H
#define DFS_VOLUME_ENGINE_REPLICA_REPLICA_VIEW_H

#include <stdint.h>

#include "volume/engine/core/volume.h"
#include "volume/engine/digest/time_marks.h"
#include "volume/engine/records/version_id.h"

struct replica_view {
    struct volume *volume;
    struct volume_gen *gen;
    int idx_fd;
    uint64_t entry_count;    /* entries of the .idx: all that the writer had accepted when the view was opened */
    struct time_marks marks; /* a sparse index from times to those entries */
    /* Erasure coding has reordered the entries: before the first mark, neither their order nor their times show when they
     * arrived. */
    bool lost_order;
    uint64_t inherited_ns; /* earlier records were written by SeaweedFS, and are hashed differently */
    struct version_reader reader;
    struct read_section section;
    struct epoch_slot *epoch; /* keeps the map's memory from being freed; online (active) only during a lookup */
};

/* Returns 0 if the volume can be read, or else an error of store_replica.h. Any thread; does not block. */
int replica_access_error(struct volume *v);

/* Opens a view of the volume. Returns the errors of store_replica.h, or DFS_EBUSY while entries wait to be written to the .idx. Do
 * not close the view after an error. */
int replica_view_open(struct store *s, uint32_t volume_id, struct replica_view *view);
void replica_view_close(struct replica_view *view);
/* Extends the view to the entries added since. Unlike the other calls, this one runs on the writer thread. */
int replica_view_advance(struct replica_view *view);
/* Blocks vacuum for the next hold_ms, even after the view is closed, for a reader that will return. Entry numbers stay valid as
 * long as gen->revision and replica_facts.opening are unchanged. */
void replica_view_hold(struct replica_view *view, uint32_t hold_ms);

/* Returns the number of an index entry before which there is no record or tombstone later than time_ns. */
static inline uint64_t replica_view_entry_after(const struct replica_view *view, uint64_t time_ns)
{
    return time_marks_entry_after(&view->marks, time_ns);
}
/* Calls fn for the entries [from, to). A nonzero result of fn stops the iteration and is returned. */
int replica_view_each_entry(struct replica_view *view, uint64_t from, uint64_t to, int (*fn)(void *arg, const struct idx_row *row),
                            void *arg);
/* Returns the current entry of the key's live record. DFS_ENOTFOUND, DFS_ELOADING. */
int replica_view_find(struct replica_view *view, uint64_t key, struct idx_row *out);
/* Reads the fields that identify the entry's version, like version_read(). But an impossible time becomes 0, and a tombstone
 * without a time gets replica_earliest_delete_ns(). */
int replica_view_version(struct replica_view *view, const struct idx_row *row, struct version_id *out);
/* Returns the earliest time that the tombstone of a deleted key can have had. With that time, the tombstone overrides the deleted
 * record, but no later write. Returns 0 if the key is live, or if that record or its time is gone. `epoch` is the caller's slot,
 * and must be offline. Blocks. */
uint64_t replica_earliest_delete_ns(const struct volume_gen *g, struct epoch_slot *epoch, uint64_t key);

struct key_time {
    uint64_t key, time_ns; /* key is first, for order_by_u64() */
};
/* Sets time_ns of each key to the time of the key's last tombstone, or to 0 if it has none later than after_ns. The result is
 * meaningless for a live key. Keys must be strictly increasing. Each call scans the entries after after_ns, so pass many keys. */
int replica_view_tombstones(struct replica_view *view, uint64_t after_ns, struct key_time *keys, uint32_t count);

#endif
