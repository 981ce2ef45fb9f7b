/* Decides which writes a managed replica accepts and which versions from a peer win, and updates the digest state for a stored
 * version.
 *
 * A replica is *managed* if the masters track its replica set (store_replica.h). Writes may reach the replicas of a set in any
 * order, so they are ordered for each key by their timestamps, and every replica ends with the same version. For each write, the
 * writer calls replica_rules_admit() and replica_rules_decide() when it fills a batch, and replica_rules_stored() when it publishes
 * the record.
 *
 * A *version* is a record of a key, or a *tombstone*, which records its delete. A *peer* is another replica, whose versions repair
 * *merges* into this one. The *generation* of a replica set rises with each change of the set. The *digest* is a sum of hashes by
 * which replicas are compared as of a time, the *watermark*. A watermark is *agreed* once all replicas had the same digest for it.
 *
 * These functions do no I/O: w->old describes the key's current version. Internal to the engine; writer thread. */
#ifndef DFS_VOLUME_ENGINE_APPEND_REPLICA_RULES_H
#define DFS_VOLUME_ENGINE_APPEND_REPLICA_RULES_H

#include <semaphore.h>

#include "volume/engine/append/rollback_log.h"
#include "volume/engine/needle_io.h"
#include "volume/engine/store_replica.h"

/* The earliest time that a tombstone can have. It is not 0, because a record with neither a body nor a time looks like a torn
 * write. */
#define TOMBSTONE_TIME_MIN_NS 1u

/* What the writes of one call of store_replica_merge() share. */
struct merge_call {
    struct merge_terms terms;
    uint32_t pending; /* the number of writes that the writer thread has not completed yet */
    sem_t completed; /* posted when none is pending any more */
};

/* A peer's version that is passing through the writer. The writer leaves slow lookups to the caller: it completes the write with
 * DFS_EAGAIN, and the caller does the lookup and submits the write again. */
struct merged {
    struct needle_write write;
    struct merge_call *call;
    struct replica_version *version;
    bool intact; /* the peer's record matches its checksum */

    /* What the writer asks the caller to look up: verify the record write.old if that is live, and otherwise find a tombstone of
     * the key after after_ns. recent_drops is how often the volume's in-memory table of recent tombstones had lost entries when the
     * writer asked. If that number has changed since, the search must be repeated. */
    uint64_t after_ns, recent_drops;
    /* The results of the caller's lookup, which the writer reads when the write is submitted again. */
    bool looked_for_tombstone, looked_at_old, old_intact;
    uint64_t tombstone_ns;
    struct needle_offset old_offset;
    uint16_t old_revision;
};

/* Returns whether the rules below apply to w: it is a peer's version, or it or its volume has the generation of a replica set. */
bool replica_rules_apply(const struct needle_write *w);
/* Checks that the replica still has the generation and the agreed watermark in `terms`, which the caller noted before it fetched
 * the peer's versions. Returns 0, or DFS_ESTALE if either has changed. */
int replica_rules_check_terms(const struct volume *v, const struct merge_terms *terms);
/* Checks that w was sent for the current state of the replica set. Returns DFS_EVERSION for a write of an older generation, and
 * DFS_ESTALE for a peer's version whose terms have changed. */
int replica_rules_admit(const struct needle_write *w);
/* Compares w with the local version of its key. Returns 0 if w must be stored, or DFS_EEXIST if the local version is equal or wins.
 * Returns DFS_ESTALE for a write that is too old, and for the undo of a failed write (a rollback) that does not apply here. Returns
 * DFS_EAGAIN for a peer's version that needs a lookup first (struct merged). */
int replica_rules_decide(struct needle_write *w, const struct rollback_log *rollbacks);
/* Returns the time that a new write's timestamp must exceed so that this replica does not reject the write as too old. */
uint64_t replica_rules_time_to_pass(const struct volume *v);
/* Updates the digest and the log of replaced versions (rollback_log.h) for w, which was stored as `n`, whether or not the volume is
 * in a replica set. Call it before the volume's index changes. */
void replica_rules_stored(const struct needle_write *w, const struct needle *n, struct rollback_log *rollbacks);

/* Returns whether u, which undoes a failed write, lists time_ns among the timestamps with which that write was sent. */
bool needle_undo_names(const struct needle_undo *u, uint64_t time_ns);

#endif
