/* Inside of the master daemon: what its files share.  Everything here belongs to the master's loop. */
#ifndef DFS_MASTER_MASTER_H
#define DFS_MASTER_MASTER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "master/adoption/adoption.h"
#include "master/assign/assign.h"
#include "master/base/admin_lock.h"
#include "master/base/job.h"
#include "master/base/registration_queue.h"
#include "master/base/relay.h"
#include "master/base/sequencer.h"
#include "master/growth/volume_growth.h"
#include "master/journals/calls.h"
#include "master/journals/registry.h"
#include "master/lookup/unseen_volumes.h"
#include "master/master_server.h"
#include "master/policy/policy.h"
#include "master/sets/min_replicas_setting.h"
#include "master/topology/topology.h"
#include "master/vacuum/vacuum_tally.h"
#include "net/auth/gate.h"
#include "net/chunkq.h"
#include "net/http/http_client.h"
#include "net/http/http_server.h"
#include "net/http/http_util.h"
#include "net/metrics.h"
#include "net/sys/work.h"
#include "net/text/jsonw.h"
#include "net/version.h"

struct location_news;
struct subscriber;

/* How long a fresh master waits for the servers it knew. */
#define MASTER_WARM_UP_MS 15000u
/* A server that is opening its volumes holds up growths of the collections that it may have for so long after it came up.  That is
 * shorter than an assign waits, so a volume can still be found or made in time. */
#define MASTER_LOADING_MS 15000u
#define MASTER_SWEEP_MS 500u
/* A server that has been away for so long is not waited for after a restart. */
#define MASTER_FORGET_SERVERS_MS 600000u

/* What the last vacuums did, for /dir/status. */
#define VACUUM_RESULTS_KEPT 32u
struct vacuum_history {
    struct vacuum_result {
        uint32_t volume_id;
        double garbage;
        uint64_t before_bytes, after_bytes;
        char outcome[VACUUM_WHY_BYTES];
    } results[VACUUM_RESULTS_KEPT]; /* of all runs: the newest has taken the place of the oldest */
    uint32_t result_count;
    uint64_t started_s, looked_at, vacuumed; /* of the last run */
    bool any_failing; /* false: no volume has a vacuum_backoff */
    struct vacuum_tallies tallies;
};

enum master_count {
    COUNT_ASSIGN, COUNT_ASSIGN_REFUSED, COUNT_LOOKUP, COUNT_LOOKUP_FAILED, COUNT_BEAT, COUNT_BEAT_FULL, COUNT_BEAT_DELTA,
    COUNT_BEAT_ERROR, COUNT_PICK_FAILED, COUNT_BROADCAST_FULL, COUNT_HTTP, COUNT_ASSIGN_FROM_BLOCK, MASTER_COUNTS,
};

struct master_server {
    struct master_options options;
    struct loop *loop;
    char self[ADDR_TEXT_MAX + 8];      /* "ip:port" */
    char self_grpc[ADDR_TEXT_MAX + 8]; /* "ip:port.grpcPort" */
    struct replica_placement default_placement;

    struct work_pool *names; /* looks names up */
    struct work_pool *metrics_pool; /* NULL without options.more_metrics; apart, so that it ends before the HTTP servers */
    struct raft_cluster *raft;
    uint64_t leader_epoch; /* these two: of the view that leadership.c has acted on */
    char leader[ADDR_TEXT_MAX];
    uint64_t unsteady_ms; /* since when that view has said that this node is unsteady, or 0 */
    struct sequencer *sequencer;
    struct topology topology;
    struct registration_queue registration_queue;
    struct jobs jobs;
    struct controller *controller;
    struct min_replicas_setting min_replicas;
    struct unseen_volumes unseen;
    struct journal_registry journals;
    struct journal_calls journal_calls;
    struct root_watch *roots;
    struct policies policies;
    struct grower grower;
    struct empty_volumes *empty_volumes;
    struct id_table removals; /* of emptied_volumes.c */
    struct adoption adoption;
    struct repair *repair;
    struct coding *coding;
    struct health *health;
    struct master_page *page;
    struct inventory *inventory;
    struct http_server *http, *http_admin, *http_metrics;
    struct grpc_server *grpc;
    struct http_client *client; /* for /submit and /delete */
    struct relay *relay;
    struct leader_check *leader_check;
    struct id_blocks *id_blocks; /* of a follower: api/follower_ids.h */
    struct gate gate;
    struct chunk_pool *chunks; /* bodies of /submit */
    uint64_t submit_bytes;     /* admitted and not yet answered */

    LIST_HEAD(, subscriber) subscribers;
    uint32_t subscriber_count;
    struct location_news *news; /* for them, not sent yet; NULL without subscribers */
    LIST_HEAD(, assign) waiting; /* assigns that wait for a growth or for keys */
    uint32_t waiting_count;
    struct vacuum_history vacuums;
    bool vacuum_disabled;
    struct admin_lock locks[FSM_LOCKS_MAX];
    bool is_planning_stop; /* a planned stop is on its way into the log */

    struct loop_timer sweep;    /* nodes without heartbeats */
    struct loop_timer vacuum_timer;
    struct loop_timer drain_timer;
    struct loop_timer hand_over_timer;
    void (*drain_done)(void *arg);
    void *drain_arg;
    uint64_t drain_until_ms;
    bool draining;
    uint64_t start_s, start_ms;
    uint32_t servers_before; /* up when the master last ran */
    uint32_t told_volume_id; /* the greatest volume id that servers were told to keep */
    uint32_t greeted;        /* heartbeat_response_digest() of what they were told */
    uint64_t led_ms;         /* when the sweep last found this master leading */
    uint64_t swept_ms;       /* when the sweep last ran */
    uint64_t fewer_since_ms; /* since when fewer servers are up than the state says; 0 = not */
    uint64_t counts[MASTER_COUNTS];
};

/* Whether this master is the leader, and so may assign ids and send commands to volume servers. */
static inline bool master_leads(const struct master_server *m)
{
    return m->leader_epoch != 0;
}

/* ---- leadership.c ---- */
/* Acts on a change of leader.  Called once at start, and as on_change of raft_cluster_open(); arg is the master. */
void leadership_update(void *arg);

/* ---- keep_connected.c ---- */
extern const struct grpc_call_ops keep_connected_ops;
/* Tells every subscriber, in the next step of the loop; slow ones are dropped, never waited for. */
void keep_connected_location(struct master_server *m, const struct data_node *n, uint32_t volume_id, bool added);
/* Sends subscribers to the new leader, or greets them as the leader. */
void keep_connected_leader_changed(struct master_server *m);
void keep_connected_cluster_nodes(struct master_server *m, struct grpc_call *call, const char *type);
/* Whether a filer that gives itself this address is connected; *out is where its connection comes from, with the ports that it
 * names. */
bool keep_connected_filer(const struct master_server *m, const struct addr *named, struct addr *out);

/* ---- heartbeat.c ---- */
extern const struct grpc_call_ops heartbeat_ops;
void heartbeat_sweep(struct master_server *m);
/* Greets all servers again if the leader, the term or the masters have changed. */
void heartbeat_tell_news(struct master_server *m);
/* This master has begun to lead: judges what it could not judge before. */
void heartbeat_take_over(struct master_server *m);

/* ---- vacuum.c ---- */
/* Looks at every volume (or one, or those of a collection when it is not NULL) and vacuums what is over the threshold; w->fn is
 * called when all is done, with 0, or DFS_ECANCELLED when the master ends before, DFS_ESTALE when it leads no more; never inside.
 * While a run is under way the next one waits for it: what was passed already is looked at again.  w NULL: by the clock; nothing
 * when a run is under way.  Only on the leader.
 * DFS_ECANCELLED when the master is stopping, DFS_EINVAL, DFS_ENOMEM. */
int vacuum_start(struct master_server *m, double threshold, uint32_t only_volume, const char *collection, struct job_waiter *w);
/* The same with the threshold of a new tally, in which the run counts until it marks the tally as done or unused. */
int vacuum_start_tallied(struct master_server *m, uint32_t only_volume, const char *collection, struct vacuum_tally *tally);
/* The last run and the volumes whose vacuum fails, for /dir/status: a JSON value. */
void vacuum_status(struct master_server *m, struct jsonw *w);

/* ---- master_http.c, master_status.c, master_metrics.c ---- */
extern const struct http_handler master_http_handler, master_metrics_handler;
void status_dir(struct master_server *m, struct jsonw *w);
void status_volumes(struct master_server *m, const struct placement_filter *f, struct jsonw *w);
void status_collection(struct master_server *m, const char *name, bool detail, struct jsonw *w);
void master_metrics(struct master_server *m, struct text_buffer *out);

/* ---- master_grpc.c ---- */
extern const struct grpc_method master_grpc_methods[];
extern const uint32_t master_grpc_method_count;

#endif
