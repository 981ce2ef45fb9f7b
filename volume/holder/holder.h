/* The holder of shards: it serves them to other servers, rebuilds and moves them for the leader, and scrubs and repairs them.
 * DESIGN.md has the protocol. */
#ifndef DFS_VOLUME_HOLDER_HOLDER_H
#define DFS_VOLUME_HOLDER_HOLDER_H

#include "volume/engine/store_shards.h"

#define HOLDER_PATH "/shards/"

struct holder;
struct http_req;
struct jsonw;
struct scrub_progress;
struct text_buffer;

/* All of it is borrowed until holder_free(). */
struct holder_deps {
    const struct volume_node *node;
    struct store *store;
    struct sets *sets;
    struct fence *fence;
    struct budget *budget;
    struct shard_client *client;
    struct cluster_key *cluster_key;
};

/* Registers the worker that rebuilds shards, and restores a saved issued key.  Before the loops run; blocks.  DFS_ENOMEM,
 * DFS_ENOTHREAD. */
int holder_new(const struct holder_deps *deps, struct holder **out);
/* Waits for the requests that are using a disk, and ends all waits for memory.  Call it after the loops have ended, and before
 * store_stop().  The requests then finish in loop_run_posted().  NULL is allowed. */
void holder_stop(struct holder *h);
/* NULL is allowed. */
void holder_free(struct holder *h);

/* Removes the files of abandoned encodings, and keeps the saved key current.  Call it every few seconds.  Blocks. */
void holder_maintain(struct holder *h);

/* Serves a request whose decoded path begins with HOLDER_PATH.  The request's loop. */
void holder_request(struct holder *h, struct http_req *r, struct bytes path);

/* ---- the issued key (net/http/cluster_key.h), without which a restarted server would need a master to exchange shards ---- */
/* Saves it in the data directories, now and whenever it changes, and the cluster id before it.  Failures are logged.  Blocks. */
void holder_keep_key(struct holder *h);

/* ---- scrub ---- */
/* Repairs what is known to be bad on a disk (store_disk_of()), and scrubs one shard of each directory there if that is due.  With a
 * period of 0, only requested scrubs are due.  Returns whether it has scrubbed one.  `holder` is a struct holder.  Blocks. */
bool holder_scrub_disk(void *holder, uint32_t disk, uint64_t period_ms);
/* scrub_follow() for a shard.  Any thread; does not block. */
void holder_scrub_follow(struct holder *h, const struct shard_file_info *shard, uint64_t since_ms, struct scrub_progress *p);

/* ---- giving up a directory ---- */
struct holder_stake {
    uint32_t shards; /* of this cluster */
    bool needed;     /* the rest of some shard set is not confirmed to be enough without them */
    char needed_name[SHARD_NAME_MAX];
};
/* Finds what would be lost with a directory.  Only with `ask` does it call the other holders and set `needed`.  Blocks.
 * DFS_ENOMEM. */
int holder_examine_dir(struct holder *h, uint32_t dir_index, bool ask, struct holder_stake *out);

/* Adds "Shards" to an object if there are any, and samples to /metrics.  Any thread. */
void holder_status(struct holder *h, struct jsonw *w);
void holder_metrics(struct holder *h, struct text_buffer *out);

#endif
