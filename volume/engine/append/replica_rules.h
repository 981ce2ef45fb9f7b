/* Decides which writes a managed replica accepts and which versions from a peer win, and updates the digest state for a stored
 * version.
 *
 * A replica is *managed* if the masters track its replica set (store_replica.h). Writes may reach the replicas of a set in any
 * order, so they are ordered for each key by their timestamps, and every replica ends with the same version. For each write, the
 * writer calls replica_rules_admit() and replica_rules_decide() when it fills a batch, and replica_rules_stored() when it publishes
 * the record.
 *
 * These functions do no I/O: w->old describes the key's current version. Internal to the engine; writer thread. */
#ifndef DFS_VOLUME_ENGINE_APPEND_REPLICA_RULES_H
#define DFS_VOLUME_ENGINE_APPEND_REPLICA_RULES_H

#include <semaphore.h>

#include "volume/engine/append/rollback_log.h"
#include "volume/engine/needle_io.h"
#include "volume/engine/store_replica.h"

/* The earliest time that a tombstone can have: a record with neither a body nor a time looks like a torn write. */
#define TOMBSTONE_TIME_MIN_NS 1u

/* What the writes of one call of store_replica_merge() share. */
struct merge_call {
    struct merge_terms terms;
    uint32_t pending; /* writes that the writer has not completed yet */
    sem_t completed; /* posted when none is pending any more */
};

/* A peer's version that is passing through the writer. The writer leaves slow lookups to the caller: it completes the write with
 * DFS_EAGAIN, and the caller does the lookup and submits the write again. */
struct merged {
    struct needle_write write;
    struct merge_call *call;
    struct replica_version *version;
    bool intact; /* the peer's record matches its checksum */

    /* The writer's request: verify write.old if that is live, and otherwise find a tombstone of the key after after_ns.
     * recent_drops is the digest state's counter at that moment; if it has changed since, the search must be repeated. */
    uint64_t after_ns, recent_drops;
    /* The caller's results. */
    bool looked_for_tombstone, looked_at_old, old_intact;
    uint64_t tombstone_ns;
    struct needle_offset old_offset;
    uint16_t old_revision;
};

/* Returns whether the rules below apply to w: it is a peer's version, or it or its volume has the generation of a replica set. */
bool replica_rules_apply(const struct needle_write *w);
/* Checks that the terms of a merge still hold. Returns DFS_ESTALE if the generation or the agreed watermark has changed. */
int replica_rules_check_terms(const struct volume *v, const struct merge_terms *terms);
/* Checks that w was sent for the current state of the replica set. Returns DFS_EVERSION for a write of an older generation, and
 * DFS_ESTALE for a peer's version whose terms have changed. */
int replica_rules_admit(const struct needle_write *w);
/* Orders w against the local version of its key. Returns 0 if w must be stored, and DFS_EEXIST if the local version is equal or
 * wins. DFS_ESTALE: a write is too old, or a rollback does not apply. DFS_EAGAIN: a peer's version needs a lookup (struct
 * merged). */
int replica_rules_decide(struct needle_write *w, const struct rollback_log *rollbacks);
/* Returns a time such that no write with a later one is stale. */
uint64_t replica_rules_time_to_pass(const struct volume *v);
/* Updates the digest state and the rollback log for w, which was stored as `n`, whether or not the volume is in a replica set. Call
 * it before the map changes. */
void replica_rules_stored(const struct needle_write *w, const struct needle *n, struct rollback_log *rollbacks);

/* Returns whether the write that is being rolled back was sent with this time. */
bool needle_undo_names(const struct needle_undo *u, uint64_t time_ns);

#endif
