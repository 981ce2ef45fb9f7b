/* Decides whether a data directory that is offline may hold volumes that the Raft log does not know.
 *
 * Normally every volume has a replica set in the log.  That does not hold while fsm.may_lack_sets is set: from the upgrade of
 * a cluster without sets, or from a loss of the masters' state, until all directories are online and all their volumes have a
 * set, or an operator gives the rest up.  In that time an unknown volume may be in any directory that is offline.
 *
 * A new log does not even know all directories.  The leader therefore tells the volume servers how many there are, each directory
 * stores that number in its file dfs.cluster, and the next log waits for as many directories that have stored one.
 *
 * Runs on the master's loop, and only on the leader. */
#ifndef DFS_MASTER_LOOKUP_UNSEEN_VOLUMES_H
#define DFS_MASTER_LOOKUP_UNSEEN_VOLUMES_H

#include <stdint.h>

struct fsm_location;
struct lookups;

/* Zeroed, it has proposed nothing. */
struct unseen_volumes {
    uint32_t directories; /* for the servers to store, as of the last sweep; 0 while it is unknown, and they keep theirs */
    uint32_t proposed;    /* entries in flight */
    bool is_suspected;    /* fsm.may_lack_sets is to be set, and is not yet */
};

/* The log is lost or outdated: sets fsm.may_lack_sets. */
void unseen_volumes_suspect(struct lookups *lookups);
/* Clears that flag when it can, and counts the directories.  Call it about every MASTER_SWEEP_MS, also on a follower. */
void unseen_volumes_sweep(struct lookups *lookups);
/* This master is no longer the leader. */
void unseen_volumes_follow(struct lookups *lookups);

/* The next offline directory after that one that may hold unknown volumes; NULL gives the first, and is returned after the last.
 * Valid until the next entry is applied. */
const struct fsm_location *unseen_volumes_next_location(const struct lookups *lookups, const struct fsm_location *after);
/* How many more directories the cluster had, by the number that the servers have stored, than have reported or been given up. */
uint32_t unseen_volumes_count_unknown(const struct lookups *lookups);
/* Proposes to stop waiting for the missing directories; returns how many there are. */
uint32_t unseen_volumes_give_up(struct lookups *lookups);

#endif
