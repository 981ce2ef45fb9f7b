/* Keeps the Raft log's record of the volumes that left the cluster without a live file, or were dropped with their collection.
 * Only this record tells a backup that its copy holds deleted files, and not lost ones.
 *
 * Runs on the master's loop, and acts only on the leader. */
#ifndef DFS_MASTER_BASE_EMPTIED_VOLUMES_H
#define DFS_MASTER_BASE_EMPTIED_VOLUMES_H

#include "master/raft/raft_cluster.h"

struct data_node;
struct jsonw;

/* The owner sets the first group of fields, and zeroes the rest. */
struct emptied_volumes {
    struct loop *loop;
    const struct master_node *self;
    struct topology *topology;
    struct raft_cluster *raft;

    struct id_table removals; /* the owner releases it */
};

/* Records a volume that is being removed on purpose, with or without live files.  The result and `done` are
 * those of raft_cluster_propose().  The record is withdrawn if the volume stays, or ever returns. */
int emptied_volumes_record(struct emptied_volumes *emptied, uint32_t volume_id, bool has_files, raft_done_fn *done, void *arg);
/* The removal has ended or failed, so the next sweep withdraws the record if the volume exists. */
void emptied_volumes_end_removal(struct emptied_volumes *emptied, uint32_t volume_id);
/* A server reports that it no longer has its replica.  Call it before the topology forgets that. */
void emptied_volumes_note_deletion(struct emptied_volumes *emptied, const struct data_node *n, uint32_t volume_id);
/* The collection is about to be dropped. */
void emptied_volumes_note_drop(struct emptied_volumes *emptied, const char *collection);
/* Whether the volume has a record, and had no live file. */
bool emptied_volumes_was_empty(const struct fsm *state, uint32_t volume_id);

/* Call it every MASTER_SWEEP_MS. */
void emptied_volumes_sweep(struct emptied_volumes *emptied);
/* Adds the array "Volumes" with the ids, in ascending order. */
void emptied_volumes_json(struct emptied_volumes *emptied, struct jsonw *w);

#endif
