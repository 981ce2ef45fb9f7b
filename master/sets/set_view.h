/* Everything that the leader knows about one volume at one moment: its set, and each replica, member or not.  Pointers in it are
 * valid for the current step of the master's loop. */
#ifndef DFS_MASTER_SETS_SET_VIEW_H
#define DFS_MASTER_SETS_SET_VIEW_H

#include "master/raft/fsm_sets.h"
#include "master/topology/topology.h"
#include "net/pb/sets.pb-c.h"

#define VIEW_REPLICAS_MAX (FSM_MEMBERS_MAX + 16u)
#define REPORT_KEYS_MAX   8u

struct controller;

/* The last ReplicaReport of a replica (net/pb/sets.proto). */
struct replica_report {
    uint32_t generation;
    DfsPb__ReplicaState state;
    bool needs_out, put_needs_out;
    bool disk_failed, stalled, low_space, rejected_put;
    bool loading, lacks_writes;
    bool compared;    /* with the other members, in `generation` */
    uint32_t listing; /* a digest of the shard sets in its server's version of the set */
    uint64_t uses[2]; /* the shard sets of its superblock and its running conversion; 0 = none */
    uint32_t corrupt, repaired;
    uint32_t source; /* of its backfill: a position among the full members of `generation`, from 1; 0 = unknown */
    uint64_t done_bytes, total_bytes, agreed_ns, scrubbed_s;
    char *why;              /* or NULL */
    uint64_t *corrupt_keys; /* REPORT_KEYS_MAX of them, 0 = none; or NULL */

    /* its MoveReport */
    uint8_t move_state; /* DfsPb__MoveState */
    uint8_t move_dir;
    bool move_unreadable;
    uint32_t move_from; /* a location; 0 = unknown */
    uint32_t move_generation;
    char *move_why; /* or NULL */
};

/* The state of a local move (controller_move()).  MOVE_RUNNING lasts from the request until the set names the target, or
 * no longer has the source. */
enum move_state { MOVE_NONE, MOVE_RUNNING, MOVE_FAILED };

/* Whether the leader does without a server because of its links, its work, its disks or its clock (links.h).  An excluded server is
 * not live, but keeps its lease.  Its replicas leave their sets only once the exclusion is more than tentative, and after
 * EXCLUSION_CONFIRMED they do so without waiting for a write to ask for it. */
enum exclusion { EXCLUSION_NONE, EXCLUSION_TENTATIVE, EXCLUSION_CONFIRMED, EXCLUSION_FAULTY, EXCLUSION_SLOW, EXCLUSION_CLOCK };

struct replica_view {
    uint32_t location;
    enum replica_role role;
    const char *url;                     /* of its server, current or last known */
    struct data_node *node;              /* that has the directory and is up; or NULL */
    uint32_t dir;                        /* with a node: the directory, as an index into its uuids */
    const struct replica *replica;       /* from the heartbeats; NULL if they do not list it */
    const struct replica_report *report; /* never NULL; zeros if its server is offline or has not reported it */
    uint64_t away_ms;                    /* loop time since its server is not live, at the earliest when this leader took over; 0 =
                                          * live */
    enum exclusion exclusion;
    enum move_state move;
    uint32_t move_to;            /* the target location, unless MOVE_NONE */
    DfsPb__OrderKind move_order; /* ORDER_MOVE or ORDER_CANCEL_MOVE, until its server has acknowledged it */
    DfsPb__OrderKind loss_order; /* ORDER_CLOSE_LOSS or ORDER_ACCEPT_LOSS, until its server has followed it */
    uint64_t timed_out_ms;       /* when a peer last reported that a write to its server had timed out, or 0 */
    bool heard;                  /* live: its server is up, responds, has reported all its sets, and is not stopping */
    bool legacy;                 /* its server is up and does not support generations */
    bool missing;                /* its server has listed all its volumes, and not this one */
    bool dir_gone;               /* a server is up at its address, without that directory */
    bool dir_may_return;         /* that server reports a directory as missing or unlisted, or may yet do so */
    bool draining;               /* its server or its directory is being drained */
    bool disk_draining;          /* its directory is, whether or not the whole server is too */
    bool leaving;                /* controller_replace() has marked it */
    bool retiring;               /* controller_retire() is under way */
    bool brought;                /* created by an operator's VolumeCopy */
    bool reported;
    bool is_omitted; /* from the first set of a new volume, because its server is lost or excluded */
    bool elsewhere;                /* its server has the volume in another directory */
    bool settled;                  /* its server has been up for more than a heartbeat interval */
    bool fenced;                   /* its server is lost or stopping, and holds no lease any more */
    bool stopped;                  /* fenced because its server is down or stopping, not because it hangs */
    bool in_doubt;                 /* fenced, but the fault may be the leader's own */
    bool is_kept;                  /* lost or excluded, but the masters' checks point to the leader */
    bool attends; /* its server has an Attend stream, and so follows -minReplicas */
    bool out_deferred;             /* when it was last seen intact, the OUT of a stopped member was being deferred */
    bool returned;                 /* a full member that was stopped, and has had no new generation since */
    bool lacks_writes;             /* it reports an open loss, and has no loss_order */
    /* A full member that does not count: it has regressed, while all who may have the newer data are offline; or it lacks writes,
     * and there is a lost_writes_holder(). */
    bool restored;
};

struct set_view {
    struct set_record set;      /* generation 0: the log has none */
    struct topo_volume *volume; /* NULL: no heartbeat lists it */
    uint64_t collection;        /* these three: as its full members have them now, else as in the set */
    uint8_t replication;
    bool expires;
    bool being_made;           /* its plan is open */
    uint32_t wanted;           /* replicas: set_coding_replicas() */
    uint32_t required;         /* in-sync members that a put needs by -minReplicas, if the set has SET_MAY_DEGRADE */
    bool log_may_lack_sets;    /* a deleted set must then stay in the log, to tell its volume from one that is not seen yet */
    bool changing;             /* a change of the set is in flight */
    bool awaits_restore;       /* no server has reported the volume since `dfs restore` */
    bool is_restored_alone;    /* a restored cluster has one server, and -minReplicas lets one replica take writes */
    bool partial;              /* a replica is left out: its directory is not known yet */
    bool unverified;           /* no full member is known to be good (member_history.h): all may come from a backup */
    bool undecodable;          /* too few shards are found of its current shard set, or of one that a full member uses */
    uint32_t count;
    struct replica_view replicas[VIEW_REPLICAS_MAX]; /* set.members in their order, then those outside */
};

#define FOREACH_REPLICA(c, s) for (const struct replica_view *(c) = (s)->replicas; (c) < (s)->replicas + (s)->count; (c)++)

static inline bool replica_report_says_gone(const struct replica_report *r)
{
    return r->state == DFS_PB__REPLICA_STATE__REPLICA_ABSENT || r->state == DFS_PB__REPLICA_STATE__REPLICA_DELETED;
}

static inline bool replica_report_says_switched(const struct replica_report *r)
{
    return r->move_state == DFS_PB__MOVE_STATE__MOVE_STATE_SWITCHED;
}

static inline bool replica_report_uses(const struct replica_report *r, uint64_t shard_set_id)
{
    return r->uses[0] == shard_set_id || r->uses[1] == shard_set_id;
}

/* Whether it was made for this very set, and not for one that a lost log has given the same generation. */
static inline bool replica_report_is_for(const struct replica_report *r, const struct set_record *set)
{
    const struct set_coding *c = &set->coding;

    return r->generation == set->generation && r->listing == (uint32_t)(c->ids[0] * c->states[0] + c->ids[1] * c->states[1]);
}

/* Whether it is a full member that can be coded, and reports no fault in the present generation. */
static inline bool replica_view_is_healthy(const struct set_view *s, const struct replica_view *replica)
{
    return replica->role == ROLE_FULL && replica->heard && replica->replica != NULL && replica->reported && !replica->restored &&
           replica_report_is_for(replica->report, &s->set) && replica->report->state == DFS_PB__REPLICA_STATE__REPLICA_HEALTHY;
}

/* Whether it has to leave its directory, and its server has failed to read it. */
static inline bool replica_view_is_unmovable(const struct replica_view *replica)
{
    return replica->disk_draining && replica->move == MOVE_FAILED && replica->report->move_unreadable;
}

/* The replica at that location, or NULL. */
const struct replica_view *set_view_replica(const struct set_view *s, uint32_t location);
/* Whether its ttl is over: every full member still has it, but no longer lists it.  They remove it some minutes later. */
bool set_view_has_expired(const struct set_view *s);
/* Only while controller_is_active().  Returns false if the volume has no set or was deleted; *out is filled in anyway.  To visit
 * all volumes, iterate with fsm_sets_next(). */
bool set_view_get(struct controller *controller, uint32_t volume_id, struct set_view *out);

#endif
