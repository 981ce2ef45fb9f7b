/* The controller of the replica sets (master/sets/DESIGN.md).  On every master it has lookups go by the log.  On the leader it
 * hears the servers, gives leases, and makes the changes that need no choice: it founds sets, takes lost members OUT, fills a
 * replica that is back or was brought, takes filled ones IN, and says how long a lost one is expected.  Where a new replica goes,
 * and which one is too many, it is told.
 *
 * Runs on the master's loop. */
#ifndef DFS_MASTER_SETS_CONTROLLER_H
#define DFS_MASTER_SETS_CONTROLLER_H

#include "master/raft/raft_cluster.h"
#include "master/sets/set_view.h"

struct master_server;

/* Why a member's role has changed. */
enum set_cause {
    CAUSE_DISCOVERED,   /* a new set, one that a server told of, or an unmanaged one that follows the heartbeats */
    CAUSE_LOST,         /* OUT: its server is not heard, or stops */
    CAUSE_STEPPED_DOWN, /* OUT: the replica's report says why */
    CAUSE_DELETED,      /* OUT, on purpose */
    CAUSE_RETIRED,      /* OUT by controller_retire() */
    CAUSE_GIVEN_UP,     /* expected no longer */
    CAUSE_BACK,         /* FILL of an expected replica */
    CAUSE_BROUGHT,      /* FILL of an operator's replica, who may be about to delete another one */
    CAUSE_PLANNED,      /* FILL by controller_backfill() */
    CAUSE_BACKFILLED,   /* IN */
    CAUSE_ACCEPTED,
};

/* Called on the leader, never inside a call of this header.  They only take notes: no call back. */
struct controller_watch {
    /* Its view may differ: the set, a report, a server.  After a takeover once for every volume. */
    void (*touched)(void *arg, uint32_t volume_id);
    /* The log has it. */
    void (*changed)(void *arg, uint32_t volume_id, uint32_t location, enum replica_role from, enum replica_role to,
                    enum set_cause cause);
    void *arg;
};

/* After the Raft cluster and the topology.  DFS_ENOMEM. */
int controller_new(struct master_server *m, struct controller **out);
/* After raft_cluster_stop(), when all calls have ended.  NULL is allowed. */
void controller_free(struct controller *k);
/* One watcher; w is copied. */
void controller_watch(struct controller *k, const struct controller_watch *w);
/* The Raft cluster's view or state has changed. */
void controller_update(struct controller *k);
/* The server has come or gone. */
void controller_server_changed(struct controller *k, struct data_node *n);

/* Whether this master leads, and the log has the level for sets.  All below is only for that time. */
bool controller_is_active(const struct controller *k);
/* Whether it has looked at all that has happened, and no change is on its way. */
bool controller_is_idle(const struct controller *k);
/* The place of a server's directory (an index into its uuids); 0: the log does not have it yet. */
uint32_t controller_location(struct controller *k, const struct data_node *n, uint32_t dir);
/* Whether the server attends and is heard, so that it can take a replica. */
bool controller_sees_live(const struct data_node *n);
/* What its disks allow for background work; 0 = it has not said. */
uint64_t controller_background_bytes_per_s(const struct data_node *n);

/* These return 0 when the change is on its way; the view shows what came of it.  DFS_ENOTFOUND: no such set or replica; DFS_EBUSY:
 * another change is on its way; DFS_EDENIED: it would not be safe; DFS_ENOSPC; DFS_ENOMEM. */

/* FILL, also of a replica outside.  It needs a sure set, a full member and a target that are heard, and not
 * rules_forbid_backfill(). An unmanaged set becomes managed, and unmanaged again when one replica is all that it has and wants. */
int controller_backfill(struct controller *k, uint32_t volume_id, uint32_t location);
/* The replica steps down, goes OUT, and is quarantined.  A full member needs as many others as the replication asks for; a
 * backfilling one, or a replica outside, needs one.  Not for a legacy replica. */
int controller_retire(struct controller *k, uint32_t volume_id, uint32_t location);
/* Forgets an expected or backfilling replica, or a member of an unmanaged set that is away and not the last.  Its files stay. */
int controller_abandon(struct controller *k, uint32_t volume_id, uint32_t location);
/* Makes that replica, whose server is heard, a full member, and takes OUT all that are away.  DFS_EBUSY while they may hold a
 * lease; DFS_EDENIED when it is no full member and one of those is there. */
int controller_accept(struct controller *k, uint32_t volume_id, uint32_t location);
/* Takes a volume of which no replica is there for deleted. */
int controller_write_off(struct controller *k, uint32_t volume_id);

#endif
