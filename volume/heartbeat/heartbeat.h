/* The volume server's streams to the masters: what it has, at connect, at every change, at every pulse.
 *
 * It dials the masters in turn until one answers.  The answer decides how it goes on:
 *
 *   - A master that tells of its group gets a stream, and so does every other one: those of the option, and those that the group
 *     names.  So the next leader knows the volumes.  The leader is the one whose mandate holds (fence.h).
 *   - Other masters (SeaweedFS, dfs without a log) get one stream between them.  It follows the leader that an answer names, and
 *     the turns begin again when it breaks.
 *
 * Everything runs on the control loop, which carries no client's load. */
#ifndef DFS_VOLUME_HEARTBEAT_HEARTBEAT_H
#define DFS_VOLUME_HEARTBEAT_HEARTBEAT_H

#include <stdbool.h>

#include "net/grpc/grpc.h"
#include "net/sys/loop.h"
#include "net/text/jsonw.h"

#define HEARTBEAT_MASTERS_MAX 64u /* of the option */
#define HEARTBEAT_NAMED_MAX 32u   /* further ones that masters name */
/* Between two dials; it doubles.  The master of a group is dialled sooner, unless it has refused us: it may lead in a moment. */
#define HEARTBEAT_BACKOFF_MIN_MS 100u
#define HEARTBEAT_BACKOFF_GROUP_MS 400u
#define HEARTBEAT_BACKOFF_MAX_MS 2000u
/* Without an answer to the first beat for so long, a stream is given up; sooner at the start, while masters are left to try. */
#define HEARTBEAT_RESPONSE_MS       5000u
#define HEARTBEAT_FIRST_RESPONSE_MS 1000u

struct heartbeat;

/* All of it is borrowed until heartbeat_free(). */
struct heartbeat_deps {
    const struct volume_node *node;
    struct loop *control;
    struct store *store;
    struct sets *sets;
    struct fence *fence;
    struct work_pool *resolvers;    /* resolves the names of masters */
    struct work_pool *fence_writer; /* runs fence_keep() */
    struct cluster_key *cluster_key;
    struct volume_lookup_asker *asker;
    struct auto_vacuum *auto_vacuum;
    struct metric_counter *disconnections;
    /* The leader has named the peers that this server is to probe.  Called on the control loop; the urls are borrowed. */
    void (*on_peers)(void *arg, uint32_t list_id, char *const *urls, size_t count);
    void *arg;
};

/* Parses the list of masters: DFS_EINVAL (said in one log line), DFS_ENOMEM.  Before the loop runs. */
int heartbeat_new(const struct heartbeat_deps *deps, struct heartbeat **out);
/* Control loop. */
void heartbeat_start(struct heartbeat *h);
/* Leaves the masters: the streams end, nothing is dialled any more.  Control loop; idempotent. */
void heartbeat_stop(struct heartbeat *h);
/* After the loop has ended. */
void heartbeat_free(struct heartbeat *h);

/* Whether clients can learn of this server: a master of the cluster has taken it, with a leader or without.  Any thread. */
bool heartbeat_connected(const struct heartbeat *h);
/* Whether one of them leads.  Control loop. */
bool heartbeat_has_leader(const struct heartbeat *h);
/* Sends the server's findings to the masters of dfs that have none yet; `again`: to all of those.  peer_list: the list of
 * peers whose probes they cover.  Control loop. */
void heartbeat_send_findings(struct heartbeat *h, struct bytes json, uint32_t peer_list, bool again);
/* Puts "Masters", "ClusterId" and "Term" into an open object.  Any thread. */
void heartbeat_status(struct heartbeat *h, struct jsonw *w);
/* The channel to the best master that has not been tried, the leader first; NULL when none is left.  *tried begins as 0.  Good
 * until control returns to the loop.  Control loop. */
struct grpc_channel *heartbeat_channel(struct heartbeat *h, uint64_t *tried);
/* Asks the master at `host:port` for its time; with one stream, the master that it goes to.  Once this has returned 0, `done` is
 * called, never inside, with 0 and the time, or an error.  DFS_ENOTFOUND: it is no master of ours; DFS_EUNAVAILABLE: there is no
 * stream; DFS_ENOMEM.  Control loop. */
int heartbeat_ping(struct heartbeat *h, const char *address, void (*done)(void *arg, int rc, int64_t remote_ns), void *arg);

#endif
