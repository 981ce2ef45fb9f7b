/* Admin locks (such as "shell"), leased for ten seconds at a time.
 *
 * Acquiring and releasing go through the Raft log, so the next leader knows the holder, and starts a fresh lease for it.
 * Renewals do not, so a lock keeps its token.  A single master keeps its locks only in memory.  Runs on the master's loop. */
#ifndef DFS_MASTER_BASE_ADMIN_LOCK_H
#define DFS_MASTER_BASE_ADMIN_LOCK_H

#include "master/raft/fsm.h"

#define ADMIN_LOCK_LEASE_MS 10000u

/* A lock on the leader; free when zeroed. */
struct admin_lock {
    struct fsm_lock state;
    uint64_t until_ms; /* 0 = free */
};

/* The owner sets the first group of fields, and zeroes the rest. */
struct admin_locks {
    struct loop *loop;
    const struct master_node *self;
    struct raft_cluster *raft;

    struct admin_lock all[FSM_LOCKS_MAX];
};

/* The held lock of that name; else, with or_free, a free one; else NULL. */
struct admin_lock *admin_lock_find(struct admin_locks *locks, const char *name, bool or_free);
/* Starts a full lease from now. */
void admin_lock_renew(const struct admin_locks *locks, struct admin_lock *l);
/* Frees it, here and in the log. */
void admin_lock_give_back(struct admin_locks *locks, struct admin_lock *l);

/* Whether a lock that is taken now needs an ENTRY_LOCK: there are other masters. */
bool admin_locks_logged(const struct admin_locks *locks);
/* This master has become the leader. */
void admin_locks_take_over(struct admin_locks *locks);
/* Releases the locks whose lease has expired; call it about every MASTER_SWEEP_MS. */
void admin_locks_sweep(struct admin_locks *locks);

#endif
