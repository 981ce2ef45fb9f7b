/* The coding planner (master/coding/DESIGN.md).  On the leader it chooses the volumes to encode and decode, and the directories
 * for their shards.  The controller (master/sets/shard_sets.h) carries that out.  Runs on the master's loop. */
#ifndef DFS_MASTER_CODING_CODING_H
#define DFS_MASTER_CODING_CODING_H

#include <stdint.h>

#include "master/coding/coding_stats.h"
#include "master/sets/shard_sets.h"

struct coding;

struct coding_deps {
    struct loop *loop;
    const struct master_node *self;
    struct topology *topology;
    struct raft_cluster *raft;
    struct planned_stops *stops;
    struct controller *controller;
    struct policies *policies;
    struct vacuums *vacuums;
    struct repair *repair;
};

/* Call it after repair_new().  DFS_ENOMEM. */
int coding_new(const struct coding_deps *deps, struct coding **out);
/* NULL is allowed. */
void coding_free(struct coding *c);
/* Makes the next round begin soon, and marks the counts of the last one as outdated. */
void coding_wake(struct coding *c);

/* The counts of the last round for the whole cluster, or NULL if this master is not a leader that has completed one.  Valid for the
 * current step of the loop. */
const struct coding_stats *coding_stats(const struct coding *c);
/* The same for the collection with that fsm_collection_hash(); zeros if it has neither a code nor shard sets. */
struct coding_counts coding_counts_of(const struct coding *c, uint64_t collection);
/* The shard files in one directory of a server, or with DIR_NONE in all.  Zeros if it is NULL or down, or on a follower. */
struct shard_usage coding_shard_usage(const struct coding *c, const struct data_node *n, uint32_t dir);
/* Whether the last round began after the last request and the last change of a code. */
bool coding_is_up_to_date(const struct coding *c);

/* Has the volume encoded although it is not full or quiet, or encoded again.  The request is lost with the leader until the
 * encode has begun.  Returns 0, or writes the cause to `why` and returns DFS_ENOTFOUND, DFS_EUNAVAILABLE, DFS_EINVAL,
 * DFS_ENOSPC or DFS_ENOMEM.  Only while planner_ready(). */
int coding_request_encode(struct coding *c, uint32_t volume_id, char why[CODING_WHY_MAX]);

#endif
