/* Which writes a copy in a strict set takes, which of a sister's versions win, and what a stored version does to the ledger.
 * Nothing here touches a file: w->old says what is there.  Internal to the engine; writer thread. */
#ifndef DFS_VOLUME_ENGINE_REPLICA_REPLICA_RULES_H
#define DFS_VOLUME_ENGINE_REPLICA_REPLICA_RULES_H

#include <semaphore.h>

#include "volume/engine/needle_io.h"
#include "volume/engine/replica/rollback_log.h"
#include "volume/engine/store_replica.h"

/* The earliest time that a tombstone can have: a record without a body and without a time reads as a torn one. */
#define TOMBSTONE_TIME_MIN_NS 1u

/* One call of store_replica_merge(). */
struct merge_call {
    struct merge_terms terms;
    uint32_t pending;
    sem_t completed;
};

/* A sister's version on its way through the writer.  What would take the writer long is left to the caller: the answer is
 * DFS_EAGAIN, the caller looks, and it comes again. */
struct merged {
    struct needle_write write;
    struct merge_call *call;
    struct replica_version *version;
    bool intact;

    /* what the writer asks: about write.old if that is live, else for the key's tombstone after a time */
    uint64_t after_ns, recent_drops;
    /* what the caller has found */
    bool looked_for_tombstone, looked_at_old, old_intact;
    uint64_t tombstone_ns;
    struct needle_offset old_offset;
    uint16_t old_revision;
};

/* Whether the rules below hold for w. */
bool replica_rules_apply(const struct needle_write *w);
/* DFS_ESTALE: they have changed. */
int replica_rules_check_terms(const struct volume *v, const struct merge_terms *terms);
/* DFS_EVERSION for a write, DFS_ESTALE for a sister's version whose terms have changed. */
int replica_rules_admit(const struct needle_write *w);
/* 0: it is to be stored.  DFS_EEXIST: it is no news.  DFS_ESTALE, DFS_EAGAIN. */
int replica_rules_decide(struct needle_write *w, const struct rollback_log *rollbacks);
/* A write that is later than this is not stale. */
uint64_t replica_rules_time_to_pass(const struct volume *v);
/* w was stored as `n`, in a set or not.  Before the map is changed. */
void replica_rules_stored(const struct needle_write *w, const struct needle *n, struct rollback_log *rollbacks);

/* Whether the write that is taken back was sent with that time. */
bool needle_undo_names(const struct needle_undo *u, uint64_t time_ns);

#endif
