/* The controller's interface for shard sets (master/sets/SHARDS.md).  The planner decides which volumes are coded and where their
 * shards go.  The controller does the rest: it has a next shard set encoded and verified, makes it current or drops it, admits
 * rebuilt shards, retires old shard sets, and deletes those of deleted volumes.  Replicas convert by themselves.
 *
 * controller_watch.touched also reports changes of a volume's shard sets, holders and tasks.  Runs on the master's loop, and only
 * while controller_is_active(). */
#ifndef DFS_MASTER_SETS_SHARD_SETS_H
#define DFS_MASTER_SETS_SHARD_SETS_H

#include "master/raft/fsm_shards.h"
#include "master/sets/controller.h"

/* ---- views; their pointers are valid for the current step of the loop ---- */

/* The last ShardTaskReport (net/pb/sets.proto) of a task. */
struct shard_task_report {
    DfsPb__ShardTaskKind kind;
    DfsPb__ShardTaskState state;
    uint32_t failures;
    uint64_t done_bytes, total_bytes;
    char *why; /* of the last failure, or NULL */
};

struct holder_view {
    uint32_t location, shard;
    enum holder_role role;                  /* HOLDER_OUTSIDE: it reports a file that the log does not list */
    const char *url;                        /* of its server, current or last known */
    struct data_node *node;                 /* that has the directory and is up; or NULL */
    uint32_t dir;                           /* with a node: the directory, as an index into its uuids */
    uint64_t away_ms;                       /* as in replica_view */
    bool heard;                             /* its server is live, has reported all its shards, and the disk responds */
    bool dir_gone, draining, disk_draining; /* as in replica_view */
    DfsPb__ShardState state;                /* GONE also while it is not heard */
    bool keeps_file;                        /* it knows that this record admits it, so no earlier order can remove its file */
    uint32_t corrupt_blocks;
    const struct shard_task_report *rebuild; /* of an incoming holder; or NULL */
};

static inline bool holder_view_is_usable(const struct holder_view *h)
{
    return h->state == DFS_PB__SHARD_STATE__SHARD_STATE_INTACT || h->state == DFS_PB__SHARD_STATE__SHARD_STATE_CORRUPT_BLOCKS;
}

#define VIEW_HOLDERS_MAX (FSM_HOLDERS_MAX + FSM_SHARDS_MAX)

struct shard_set_view {
    struct shard_record record; /* generation 0: the log has none; a missing code or length is taken from the reports */
    enum shard_set_state state;
    bool changing;   /* a change of the volume's sets is in flight */
    uint32_t usable; /* a bit for each shard whose admitted holder is heard and has it, possibly with corrupt blocks */
    uint32_t intact; /* the same without corrupt blocks */
    uint32_t found;  /* like `usable`, but at any holder */
    const struct shard_task_report *task; /* of its encoder or its verifier; or NULL */
    uint32_t count;
    struct holder_view holders[VIEW_HOLDERS_MAX]; /* record.holders in their order, then those outside */
};

#define FOREACH_HOLDER(h, v) for (const struct holder_view *(h) = (v)->holders; (h) < (v)->holders + (v)->count; (h)++)

/* The ids of a volume's shard sets are in set_view.set.coding.  Returns false if the log has no such shard set, or a deleted one;
 * *out is filled in anyway. */
bool shard_set_view_get(struct controller *controller, uint32_t volume_id, uint64_t id, struct shard_set_view *out);
/* The holder that has this role for the shard, or NULL. */
const struct holder_view *shard_set_view_holder(const struct shard_set_view *v, uint32_t shard, enum holder_role role);

/* How many more shards may be lost; negative if the shard set cannot be decoded now. */
static inline int shard_set_view_spare(const struct shard_set_view *v)
{
    return v->record.data_shards > 0 ? __builtin_popcount(v->usable) - v->record.data_shards : -1;
}

/* Whether enough shards are found, even if their holders are not admitted yet. */
static inline bool shard_set_view_is_decodable(const struct shard_set_view *v)
{
    return v->found != 0 && __builtin_popcount(v->found) >= v->record.data_shards;
}

/* The conversion that the replica's server has reported for the volume, or NULL.  A replica is converted when report->uses names
 * only the current shard set, or nothing if there is none. */
const struct shard_task_report *shard_sets_conversion(struct controller *controller, uint32_t volume_id,
                                                      const struct replica_view *replica);
/* Why this leader last dropped a next shard set of the volume, as a clause; NULL if it has not, or another has begun since. */
const char *shard_sets_failure(struct controller *controller, uint32_t volume_id);

/* The shard files that live servers report in a directory, whether or not the log lists them. */
struct shard_usage {
    uint32_t shards;
    uint64_t bytes;
};
struct shard_usage shard_sets_usage(struct controller *controller, uint32_t location);
/* The volumes with a shard set that names the location as a holder in any role.  An id may occur more than once. */
const uint32_t *shard_sets_volumes_at(struct controller *controller, uint32_t location, uint32_t *count);

/* A shard file of a shard set that the log does not know.  Only shard_sets_discard() removes it. */
struct unknown_shard {
    uint64_t id, bytes;
    uint32_t volume_id; /* 0: its manifest is unusable */
    uint32_t shard, location;
};
/* Calls fn for each one; fn must not call into the controller.  Linear in the number of unknown shards. */
void shard_sets_each_unknown(struct controller *controller, void (*fn)(void *arg, const struct unknown_shard *u), void *arg);

/* ---- changes ----
 * These return 0 when the change is queued.  DFS_ENOTFOUND: no such volume, shard set or holder; DFS_EBUSY: another change of the
 * volume is in flight; DFS_EDENIED: it would not be safe now; DFS_EINVAL;
 * DFS_ENOSPC; DFS_ENOMEM. */

/* Sets set_view.wanted, for which replica repair then adds or retires replicas.  0 returns to the volume's replication. */
int shard_sets_want_replicas(struct controller *controller, uint32_t volume_id, uint32_t replicas);
/* Why the volume cannot get a next shard set now, as a clause; NULL if it can. */
const char *shard_sets_why_no_encode(const struct set_view *s);
/* Commits a next shard set, with shard i at locations[i]: different directories of servers that are controller_sees_live(). */
int shard_sets_encode(struct controller *controller, uint32_t volume_id, uint32_t data_shards, uint32_t parity_shards,
                      const uint32_t *locations);
/* Drops the next shard set.  The controller does so itself if a task fails, or if a server that it needs is lost. */
int shard_sets_cancel_encode(struct controller *controller, uint32_t volume_id);
/* Makes the current shard set old without a successor, so that the replicas convert to whole records. */
int shard_sets_decode(struct controller *controller, uint32_t volume_id);
/* Commits an incoming holder, which replaces any other incoming holder of that shard.  It copies or reconstructs the shard, and
 * retries until it succeeds or is cancelled.  The controller then admits it, and releases the former holder.  This also rebuilds a
 * missing or unusable shard in place, if `location` is its admitted holder. */
int shard_sets_rebuild(struct controller *controller, uint32_t volume_id, uint64_t id, uint32_t shard, uint32_t location);
int shard_sets_cancel_rebuild(struct controller *controller, uint32_t volume_id, uint64_t id, uint32_t shard);
/* Has the files of an unknown shard set moved to the retention area.  DFS_EDENIED while a replica may use it. */
int shard_sets_discard(struct controller *controller, uint64_t id);

#endif
