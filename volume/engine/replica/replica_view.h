/* A volume's rows and records, read beside its writer.  While a view is open no vacuum begins or commits (DFS_EBUSY), so rows keep
 * their numbers.  Internal to the engine.  Calls block: not for loops or the writer, and one thread at a time for a view. */
#ifndef DFS_VOLUME_ENGINE_REPLICA_REPLICA_VIEW_H
#define DFS_VOLUME_ENGINE_REPLICA_REPLICA_VIEW_H

#include <stdint.h>

#include "volume/engine/replica/time_marks.h"
#include "volume/engine/replica/version_id.h"
#include "volume/engine/volume.h"

struct replica_view {
    struct volume *volume;
    struct volume_gen *gen;
    int idx_fd;
    uint64_t rows;           /* of the .idx: all that the writer had accepted when the view was opened */
    struct time_marks marks; /* of those */
    uint64_t inherited_ns;
    struct version_reader reader;
    struct epoch_slot *epoch; /* online only while a map is asked */
};

/* Why the volume cannot be looked at, as an error of store_replica.h; 0 when it can.  Any thread; does not block. */
int replica_access_error(struct volume *v);

/* The errors of store_replica.h; DFS_EBUSY: rows wait for the .idx.  After an error there is nothing to close. */
int replica_view_open(struct store *s, uint32_t volume_id, struct replica_view *view);
void replica_view_close(struct replica_view *view);
/* Takes in the rows that have come since.  This one is for a command on the writer thread. */
int replica_view_advance(struct replica_view *view);
/* Keeps vacuum away for so long from now on, also when the view is closed: for a reader that will come again.  Row numbers hold as
 * long as gen->revision and the opening (replica_facts) are the same. */
void replica_view_hold(struct replica_view *view, uint32_t hold_ms);

/* All versions later than time_ns have this row or one behind it. */
static inline uint64_t replica_view_entry_after(const struct replica_view *view, uint64_t time_ns)
{
    return time_marks_entry_after(&view->marks, time_ns);
}
/* Calls fn for the rows [from, to).  What it returns other than 0 ends the walk, and is returned. */
int replica_view_each_entry(struct replica_view *view, uint64_t from, uint64_t to, int (*fn)(void *arg, const struct idx_row *row),
                            void *arg);
/* The row of the key's live record, as it is now.  DFS_ENOTFOUND, DFS_ELOADING. */
int replica_view_find(struct replica_view *view, uint64_t key, struct idx_row *out);

struct key_time {
    uint64_t key, time_ns;
};
/* By key, for qsort() and bsearch(). */
int key_time_compare(const void *a, const void *b);
/* Sets the time of each key's last tombstone, if that is later than after_ns; else 0.  It means nothing for a key that is live.
 * The keys rise strictly.  Costs one walk over the rows after that time, so ask for many at once. */
int replica_view_tombstones(struct replica_view *view, uint64_t after_ns, struct key_time *keys, uint32_t count);

#endif
