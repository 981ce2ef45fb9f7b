/* Administrators' locks ("shell"), leased for ten seconds at a time.
 *
 * Taking and giving back go through the log, so the next leader knows who has a lock, and starts a fresh lease for it.  Renewals
 * do not, so a lock keeps its token.  A single master keeps its locks in memory alone.  Runs on the master's loop. */
#ifndef DFS_MASTER_ADMIN_LOCK_H
#define DFS_MASTER_ADMIN_LOCK_H

#include "master/raft/fsm.h"

#define ADMIN_LOCK_LEASE_MS 10000u

struct master_server;

/* The leader's.  Zeroed, it is free. */
struct admin_lock {
    struct fsm_lock fsm;
    uint64_t until_ms; /* 0 = free */
};

/* The lock of that name that somebody has; else a free one if that will do; else NULL. */
struct admin_lock *admin_lock_find(struct master_server *m, const char *name, bool or_free);
/* A whole lease from now on. */
void admin_lock_renew(const struct master_server *m, struct admin_lock *l);
/* Frees it, here and in the log. */
void admin_lock_give_back(struct master_server *m, struct admin_lock *l);

/* Whether a lock that is taken now needs an ENTRY_LOCK: there are other masters. */
bool admin_locks_logged(const struct master_server *m);
/* This master has become the leader. */
void admin_locks_take_over(struct master_server *m);
/* Gives back the locks whose lease is over; call it each MASTER_SWEEP_MS or so. */
void admin_locks_sweep(struct master_server *m);

#endif
