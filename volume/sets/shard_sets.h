/* The shard sets that concern this server, as a replica or as a holder: who holds their shards, and the tasks that follow from
 * them.  They are kept in dfs.sets, so lookups need no master.  The store's shard files are reported to the leader automatically.
 *
 * Any thread may call these functions, unless stated otherwise.  None of them waits for a disk. */
#ifndef DFS_VOLUME_SETS_SHARD_SETS_H
#define DFS_VOLUME_SETS_SHARD_SETS_H

#include "volume/sets/sets.h"

#define SET_SHARDS_MAX     24u /* data and parity together */
#define SHARD_NOT_LOCAL    UINT32_MAX
#define SHARD_TASK_WHY_MAX 256u

/* ---- lookups ---- */

/* A data directory that has a shard.  The pointers live as long as `struct sets`. */
struct shard_holder {
    const struct peer *peer; /* NULL: there is no such holder */
    const char *uuid;
    uint32_t dir_index; /* on this server, or SHARD_NOT_LOCAL */
    bool stopped;       /* the leader last said that its server is down; only a hint */
};

struct shard_set_info {
    uint64_t id;
    uint64_t shard_bytes; /* of one shard without its manifest; 0 until it is encoded */
    uint32_t volume_id, generation;
    uint32_t data_shards, parity_shards;
    bool deleted;                                 /* the holders are its last ones, and their files go to the retention area */
    struct shard_holder holders[SET_SHARDS_MAX];  /* the admitted ones, by shard */
    struct shard_holder formers[SET_SHARDS_MAX];  /* they may have blocks that are corrupt at the admitted holder */
    struct shard_holder incoming[SET_SHARDS_MAX]; /* they are rebuilding the shard */
};

/* Returns false if no leader has told this server of the shard set.  Holders and replicas learn of a new one at about the same
 * time, in any order.  Takes a read lock briefly, and allocates nothing. */
bool sets_find_shard_set(struct sets *s, uint64_t id, struct shard_set_info *out);

/* ---- tasks ----
 * A task exists for as long as the sets ask for it, so it survives a change of leader.  Each kind has one thread, on which its
 * tasks run in turn.  A failed task is repeated with backoff, except for an encode or a verification.  DFS_EBUSY, DFS_EAGAIN and
 * DFS_ELOADING only postpone a task, but an encode never runs twice for one id.
 *
 *   KIND     THIS SERVER IS             THE WORKER RETURNS 0 WHEN
 *   ENCODE   the shard set's encoder    all holders have renamed their shards into place
 *   VERIFY   its verifier               parity, records and catalog are right; a failure makes the leader drop the shard set
 *   CONVERT  an in-sync replica         the superblock names set.id, or no shard set if that is 0
 *   REBUILD  an incoming holder         the store has the shard
 *   REMOVE   a released holder          (built in)
 *   RESTORE  told so by the leader      (built in) */
struct shard_task {
    DfsPb__ShardTaskKind kind;
    uint32_t volume_id;
    struct shard_set_info set;    /* as of the start */
    uint32_t shard, dir_index;    /* of REBUILD and REMOVE */
    char why[SHARD_TASK_WHY_MAX]; /* the worker may describe its failure here, as a clause */
};

/* Blocks, and returns 0 or an error. */
typedef int shard_worker_fn(void *arg, struct shard_task *task);
/* Registers the worker of a kind, before the loops run.  sets_stop() cancels its task, and waits for it. */
void sets_on_shard_task(struct sets *s, DfsPb__ShardTaskKind kind, shard_worker_fn *fn, void *arg);

/* These two are for the task that a worker was given, until it returns; any thread. */
void shard_task_progress(struct shard_task *task, uint64_t done_bytes, uint64_t total_bytes);
/* Whether the sets no longer ask for the task, or the server stops.  A worker checks it often, and a conversion also just before
 * its swap; they then return DFS_ECANCELLED. */
bool shard_task_is_cancelled(const struct shard_task *task);

#endif
