/* Serves the volumes that SeaweedFS has erasure-coded, read-only and in place, and carries out the steps of their adoption.  See
 * DESIGN.md.  This is the only header for other directories. */
#ifndef DFS_VOLUME_LEGACY_SHARDS_LEGACY_SHARDS_H
#define DFS_VOLUME_LEGACY_SHARDS_LEGACY_SHARDS_H

#include "net/pb/master.pb-c.h"
#include "volume/base/rpc.h"
#include "volume/base/volume_lookup.h"

struct legacy_shards;
struct legacy_source;

/* All of it is borrowed until legacy_shards_free(). */
struct legacy_shards_deps {
    const struct volume_node *node;
    struct loop *control;
    struct store *store;
    struct sets *sets;
    struct budget *budget;
    struct grpc_caller *caller;
    volume_lookup_channel_fn *master_channel;
    void *arg;
};

/* DFS_ENOMEM. */
int legacy_shards_new(const struct legacy_shards_deps *deps, struct legacy_shards **out);
/* Adds the task that finds the shards and collects deletes.  DFS_ENOMEM. */
int legacy_shards_start(struct legacy_shards *shards);
/* Shutdown has three steps, which all accept NULL.  The first follows grpc_caller_stop(), while the control loop still runs.  The
 * second waits for the reads in flight, after the loops have ended.  The third follows the end of all requests. */
void legacy_shards_stop(struct legacy_shards *shards);
void legacy_shards_end_reads(struct legacy_shards *shards);
void legacy_shards_free(struct legacy_shards *shards);

/* For the read path; valid as long as t. */
struct legacy_source *legacy_shards_source(struct legacy_shards *shards);

/* The shards, as heartbeats list them. */
struct legacy_report {
    MasterPb__VolumeEcShardInformationMessage **v;
    size_t count;
    bool loading;  /* there are shards, and they have not been listed yet */
    bool complete; /* all data directories have been listed */
};
/* DFS_ENOMEM.  Any thread; does not block. */
int legacy_shards_report(struct legacy_shards *shards, struct legacy_report *out);
void legacy_report_release(struct legacy_report *r);

/* Moves the shards of a collection to the trash.  Returns the first error of a disk.  Blocks. */
int legacy_shards_delete_collection(struct legacy_shards *shards, struct bytes collection);
/* Serves a CopyFile request with is_ec_volume.  On the call's thread. */
int legacy_shards_copy_file(struct legacy_shards *shards, struct rpc *c);
/* VolumeEcShardRead, and dfs_pb.Adoption.  The argument of both services is the struct legacy_shards. */
extern const struct rpc_method legacy_shard_calls[], adoption_calls[];

#endif
