/* The replica set controller (master/sets/DESIGN.md).  On every master it makes lookups follow the committed sets.  On the
 * leader it also receives the servers' reports, grants leases, and makes the changes that need no placement decision: it creates
 * sets, takes lost members OUT, starts the backfill (FILL) of a returning or manually copied replica, takes backfilled ones IN,
 * and decides how long a lost one is expected back.  The planner (master/repair) tells it which replicas to add or retire.
 *
 * Runs on the master's loop. */
#ifndef DFS_MASTER_SETS_CONTROLLER_H
#define DFS_MASTER_SETS_CONTROLLER_H

#include "master/raft/raft_cluster.h"
#include "master/sets/set_view.h"
#include "net/cluster/unavailable_volumes.h"

/* Why a member's role has changed. */
enum set_cause : uint8_t {
    CAUSE_DISCOVERED,   /* a new set, one that a server reported, or an unmanaged one that follows the heartbeats */
    CAUSE_LOST,         /* OUT: its server is unresponsive or stopping */
    CAUSE_STEPPED_DOWN, /* OUT: the replica's report says why */
    CAUSE_DELETED,      /* OUT, on purpose */
    CAUSE_RETIRED,      /* OUT by controller_retire() */
    CAUSE_GIVEN_UP,     /* no longer expected back */
    CAUSE_BACK,         /* FILL of an expected replica */
    CAUSE_BROUGHT,      /* FILL of a replica copied by an operator, who may be about to delete another one */
    CAUSE_PLANNED,      /* FILL by controller_backfill() */
    CAUSE_BACKFILLED,   /* IN */
    CAUSE_ACCEPTED,
    CAUSE_MOVED,        /* by controller_move(): the source leaves the set, and the target takes its place */
    CAUSE_CREATED_DEGRADED, /* a new volume has fewer replicas than it wants, and no other is on its way */
};

/* Called on the leader, never from inside a function of this header.  They must not call back into the controller. */
struct controller_watch {
    /* The volume's set_view may have changed.  After a change of leader, called once for every volume. */
    void (*touched)(void *arg, uint32_t volume_id);
    /* A role change was committed. */
    void (*changed)(void *arg, uint32_t volume_id, uint32_t location, enum replica_role from, enum replica_role to,
                    enum set_cause cause);
    /* Returns the location that the volume's backfills should read from, or 0.  Also called on a follower. */
    uint32_t (*source)(void *arg, uint32_t volume_id);
    void *arg;
};

struct controller_deps {
    struct loop *loop;
    const struct master_node *self;
    struct raft_cluster *raft;
    struct topology *topology;
    struct locations *locations;
    struct jobs *jobs;
    const struct registration_queue *registration_queue;
    /* Only on the leader.  The server has a later generation of that volume's set than the log, which has thus lost entries. */
    void (*on_newer_set)(void *arg, const struct data_node *n, uint32_t volume_id);
    void *arg;
};

/* Call after the Raft cluster and the topology are set up.  DFS_ENOMEM. */
int controller_new(const struct controller_deps *deps, struct controller **out);
/* After raft_cluster_stop(), when all calls have ended.  NULL is allowed. */
void controller_free(struct controller *controller);
/* One watcher; w is copied. */
void controller_watch(struct controller *controller, const struct controller_watch *w);
/* One watcher.  on_live(arg) is called when a data directory's server has become live, possibly from inside a function of this
 * header.  It must not change the controller. */
void controller_watch_live(struct controller *controller, void (*on_live)(void *arg), void *arg);
/* The Raft cluster's view or state has changed. */
void controller_update(struct controller *controller);
/* The server has come up or gone down. */
void controller_server_changed(struct controller *controller, struct data_node *n);

/* Whether this master is the leader.  The functions below may be used only then. */
bool controller_is_active(const struct controller *controller);
/* Copies the list, which the servers get with their leases for as long as this master leads. */
void controller_note_unavailable(struct controller *controller, const struct unavailable_volumes *list);
/* Whether it has reviewed all touched volumes, and no change is in flight. */
bool controller_is_idle(const struct controller *controller);
/* The location of a server's directory (an index into its uuids); 0 if it is not committed yet. */
uint32_t controller_location(struct controller *controller, const struct data_node *n, uint32_t dir);
/* Whether the server has a live Attend stream, so that it can receive a replica. */
bool controller_sees_live(const struct data_node *n);
/* Begins to load what controller_sees_live() and controller_location() read. */
void controller_prefetch(const struct data_node *n);
/* The bandwidth that its disks allow for background work; 0 = not reported. */
uint64_t controller_background_bytes_per_s(const struct data_node *n);

/* These return 0 when the change is queued; set_view_get() later shows the result.  DFS_ENOTFOUND: no such set or replica;
 * DFS_EBUSY: another change is in flight; DFS_EDENIED: it would not be safe; DFS_ENOSPC; DFS_ENOMEM. */

/* Starts a backfill, also of a replica outside the set.  Needs a confirmed set, a live full member, a live target, and not
 * rules_forbid_backfill().  An unmanaged set becomes managed, and unmanaged again when it has and wants a single replica. */
int controller_backfill(struct controller *controller, uint32_t volume_id, uint32_t location);
/* The same, and the log marks the member at `from` as the one to retire afterwards (replica_view.leaving); 0 marks none. */
int controller_replace(struct controller *controller, uint32_t volume_id, uint32_t from, uint32_t location);
/* The replica steps down, goes OUT, and is quarantined.  To retire a full member, as many others must remain as the replication
 * asks for, or one fewer if replica_view_is_unmovable(); for a backfilling one or one outside the set, one suffices.
 *  Not for a legacy replica. */
int controller_retire(struct controller *controller, uint32_t volume_id, uint32_t location);
/* Has a member's server move it to another of its data directories, `to`.  The server then continues without a leader, and
 * replica_view.move shows its state.  Returns 0 also if that move is running, and DFS_EBUSY if another one is.  DFS_EDENIED:
 * rules_why_no_move() has a reason.  DFS_EINVAL: `to` is not another directory of it. */
int controller_move(struct controller *controller, uint32_t volume_id, uint32_t from, uint32_t to);
/* Cancels the member's move, unless its server has already switched to the target, and clears MOVE_FAILED. */
int controller_cancel_move(struct controller *controller, uint32_t volume_id, uint32_t location);
/* Forgets an expected or backfilling replica, or an offline member of an unmanaged set that is not its last.  The files stay. */
int controller_abandon(struct controller *controller, uint32_t volume_id, uint32_t location);
/* Makes that replica, whose server must be live, a full member, and takes all offline members OUT.  DFS_EBUSY while they may
 * hold a lease; DFS_EDENIED if it is not a full member and a full member is up. */
int controller_accept(struct controller *controller, uint32_t volume_id, uint32_t location);
/* Has the replica's server drop its open loss, if it has one; its report then shows that.  controller_accept() includes this. */
void controller_accept_loss(struct controller *controller, uint32_t volume_id, uint32_t location);
/* Marks a volume as deleted when none of its replicas is available. */
int controller_write_off(struct controller *controller, uint32_t volume_id);

#endif
