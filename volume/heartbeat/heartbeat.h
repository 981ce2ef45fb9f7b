/* The heartbeat streams, which report the server's state to the masters on connecting, on every change, and at every interval.
 *
 * The server dials the masters in turn until one responds, and that response selects the mode:
 *
 * - If the master reports a Raft cluster, every master gets a stream, whether -master or the cluster names it. The next leader
 * therefore knows the volumes. The leader is the master whose fencing token is valid (fence.h).
 * - Other masters (SeaweedFS, dfs without a Raft log) share a single stream. It follows the leader that a response names, and
 * the dialling starts over when it breaks.
 *
 * Everything runs on the control loop, which carries no client traffic. */
#ifndef DFS_VOLUME_HEARTBEAT_HEARTBEAT_H
#define DFS_VOLUME_HEARTBEAT_HEARTBEAT_H

#include "net/grpc/grpc.h"
#include "net/sys/loop.h"
#include "net/text/jsonw.h"

#define HEARTBEAT_MASTERS_MAX       64u /* masters in -master */
#define HEARTBEAT_NAMED_MAX         32u /* further masters that other masters name */
/* Backoff between dials. A Raft master, which may become the leader any moment, has a lower maximum unless it has rejected us. */
#define HEARTBEAT_BACKOFF_MIN_MS 100u
#define HEARTBEAT_BACKOFF_GROUP_MS 400u
#define HEARTBEAT_BACKOFF_MAX_MS 2000u
/* The timeout for the response to the first heartbeat. It is shorter at startup, while untried masters remain. */
#define HEARTBEAT_RESPONSE_MS       5000u
#define HEARTBEAT_FIRST_RESPONSE_MS 1000u

struct collection_limits;
struct heartbeat;
struct known_masters;
struct saved_allowlist;

/* All of it is borrowed until heartbeat_free(). */
struct heartbeat_deps {
    const struct volume_node *node;
    struct loop *control;
    struct store *store;
    struct sets *sets;
    struct fence *fence;
    struct work_pool *resolvers;    /* resolves the names of masters */
    struct work_pool *fence_writer; /* runs fence_keep(), and stores the addresses of the masters */
    struct cluster_key *cluster_key;
    struct collection_limits *limits;
    struct volume_lookup_asker *asker;
    struct legacy_shards *legacy_shards;
    struct auto_vacuum *auto_vacuum;
    struct metric_counter *disconnections;
    /* The leader has named the peers that this server is to probe.  Called on the control loop; the urls are borrowed. */
    void (*on_peers)(void *arg, uint32_t list_id, char *const *urls, size_t count);
    void *arg;
};

/* Parses the list of masters, and reads those that were stored. DFS_EINVAL (which is logged), DFS_ENOMEM. Call it before
 * the loop runs. */
int heartbeat_new(const struct heartbeat_deps *deps, struct heartbeat **out);
/* Control loop. */
void heartbeat_start(struct heartbeat *h);
/* Tells the masters that a directory was added or released.  SeaweedFS reads the directories only at the start of a
 * stream, so their streams are reopened.  Control loop. */
void heartbeat_directories_changed(struct heartbeat *h);
/* Leaves the masters: the streams end, nothing is dialled any more.  Control loop; idempotent. */
void heartbeat_stop(struct heartbeat *h);
/* After the loop has ended. */
void heartbeat_free(struct heartbeat *h);

/* Whether clients can find this server: a master of the cluster has accepted it, with or without a leader. Any thread. */
bool heartbeat_connected(const struct heartbeat *h);
/* Whether one of the masters is the leader. Control loop. */
bool heartbeat_has_leader(const struct heartbeat *h);
/* What the server has learned of the masters' addresses; valid as long as h. Control loop. */
const struct known_masters *heartbeat_known_masters(const struct heartbeat *h);
/* Likewise for the cluster's allowlist. */
const struct saved_allowlist *heartbeat_allowlist(const struct heartbeat *h);
/* Sends the server's findings to the dfs masters that have none yet, or to all dfs masters if `again`. peer_list identifies the
 * list of peers whose probes the findings cover. Control loop. */
void heartbeat_send_findings(struct heartbeat *h, struct bytes json, uint32_t peer_list, bool again);
/* Puts "Masters", "ClusterId" and "Term" into an open object.  Any thread. */
void heartbeat_status(struct heartbeat *h, struct jsonw *w);
/* Returns the channel to the best untried master, the leader first, or NULL if none is left. *tried must start as 0. The channel
 * is valid until control returns to the loop. Control loop. */
struct grpc_channel *heartbeat_channel(struct heartbeat *h, uint64_t *tried);
/* Asks the master at `host:port` for its time; in single-stream mode, the connected master is asked. If this returns 0, `done`
 * is called asynchronously with 0 and the time, or with an error. DFS_ENOTFOUND: the address is not one of our masters.
 * DFS_EUNAVAILABLE: there is no stream. DFS_ENOMEM. Control loop. */
int heartbeat_ping(struct heartbeat *h, const char *address, void (*done)(void *arg, int rc, int64_t remote_ns), void *arg);

#endif
