/* Planned stops.  Until one ends, the replicas and shards of its volume server are not rebuilt because it is offline.  It is
 * pending until that server has been restarted, and so long the server counts as stopped when another stop is judged.  A master
 * that does not stop with a volume server has a planned stop of its own, which serves only the second purpose.
 *
 * Each is stored in the Raft log as a lock that no client can take.  It therefore needs no feature version, and is usable
 * during a rolling upgrade.  Runs on the
 * master's loop. */
#ifndef DFS_MASTER_BASE_PLANNED_STOPS_H
#define DFS_MASTER_BASE_PLANNED_STOPS_H

#include "master/raft/raft_cluster.h"
#include "net/cluster/planned_stop_limit.h"

/* The other half is left to the locks of administrators. */
#define PLANNED_STOPS_MAX (FSM_LOCKS_MAX / 2)

struct planned_stop {
    uint32_t location;  /* one of the server's, under which it is stored */
    const char *server; /* "host:port"; valid until the next entry is applied */
    uint64_t left_s;
    bool includes_host;   /* all daemons on the server's host stop */
    uint64_t dividing_ms; /* wall clock: the process that is to stop started before this, and its successor starts after it */
};

/* The owner sets all fields. */
struct planned_stops {
    struct loop *loop;
    const struct master_node *self;
    struct topology *topology;
    struct raft_cluster *raft;
};

/* Whether the lock stores a planned stop, which may have ended. */
bool planned_stop_is_lock(const struct fsm_lock *l);
/* Sets *out to the next stop that has not ended.  *cursor begins at 0.  Returns false after the last. */
bool planned_stops_next(const struct planned_stops *stops, uint32_t *cursor, struct planned_stop *out);
/* Whether the server has not been restarted since its stop was planned. */
bool planned_stop_is_pending(struct planned_stops *stops, const struct planned_stop *stop);
/* The same for a master; false if it has no planned stop of its own. */
bool planned_stop_is_pending_for(const struct planned_stops *stops, const struct raft_member *member);
/* How long after the loop time away_ms that server is waited for: -repairDelay, or until its planned stop ends. */
uint64_t planned_stop_delay_ms(const struct planned_stops *stops, const char *server, uint64_t away_ms);

/* Proposes that the stop of the location's server ends after so many seconds, at most PLANNED_STOP_MAX_S.  It replaces one
 * that was planned for the same location, and 0 ends that.  Errors and `done` as with raft_cluster_propose(). */
int planned_stop_propose(struct planned_stops *stops, uint32_t location, uint32_t seconds, bool includes_host, raft_done_fn *done,
                         void *arg);
/* The same for a master. */
int planned_stop_propose_for(struct planned_stops *stops, const struct raft_member *member, uint32_t seconds, raft_done_fn *done,
                             void *arg);
/* Removes the stops that have ended from the log.  Call it about every MASTER_SWEEP_MS. */
void planned_stops_sweep(struct planned_stops *stops);

#endif
