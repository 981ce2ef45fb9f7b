/* Forwards requests to the leader: waits for one, and retries with the next when it is lost.
 *
 * A forwarded request is a relay task.  This file decides when a task is sent, resent or failed; api/relay_http.h and
 * api/relay_grpc.h transport it.  A task makes one hop: a master that receives one and is not the leader sends it back.
 *
 * Runs on the master's loop. */
#ifndef DFS_MASTER_BASE_RELAY_H
#define DFS_MASTER_BASE_RELAY_H

#include <stdint.h>
#include <sys/queue.h>

#include "master/raft/raft_cluster.h"
#include "net/sys/loop.h"

/* How long a task waits for a leader, counted from its first failure. */
#define RELAY_WAIT_MS 3000u
#define RELAY_TASKS_MAX 16384u
/* The limit for the requests and responses that all tasks hold. */
#define RELAY_BYTES_MAX (256u << 20)
#define RELAY_WHY_MAX   (RAFT_TEXT_MAX + 128u)

/* Which master handles a request, and what happens to it when the leader is lost. */
enum handled_by {
    BY_ANY,           /* the master that is asked */
    BY_LEADER_IF_ANY, /* a lookup that this master can serve in part: it does so at the first failure */
    BY_LEADER_FIRST,  /* a list, or a lookup of an unknown volume: this master responds itself if no leader is found */
    BY_LEADER,        /* short and idempotent: goes to the next leader as soon as there is one */
    BY_LEADER_LONG,   /* wasteful if repeated: the former leader gets a second to respond first */
    BY_LEADER_ONCE,   /* sent again only when it is certain that nothing was done */
};

enum relay_task_failure {
    RELAY_NO_LEADER,
    RELAY_TOO_MANY,
    RELAY_IN_DOUBT, /* BY_LEADER_ONCE: it may have been carried out */
};

struct relay_task;

struct relay_task_ops {
    /* Starts the call to relay->leader_at, which later ends with relay_task_end() or relay_task_retry().  0 or DFS_E*. */
    int (*send)(struct relay_task *task, uint32_t deadline_ms);
    /* Cancels that call; no callback follows. */
    void (*recall)(struct relay_task *task);
    /* The relay task has ended when one of these is called; they may free it.  BY_LEADER_IF_ANY and BY_LEADER_FIRST never fail. */
    void (*handle_locally)(struct relay_task *task);
    void (*fail)(struct relay_task *task, enum relay_task_failure failure, const char *why);
};

/* Embedded. */
struct relay_task {
    struct relay *relay;
    const struct relay_task_ops *ops;
    enum handled_by by;
    uint64_t until_ms;  /* end of the wait for a leader; 0 = no failure yet */
    uint64_t sent_ms;
    uint64_t recall_ms; /* while it is with a former leader */
    uint32_t sent_to, waited_after; /* leaders, by relay->changes */
    uint32_t leaders;               /* that have failed it */
    size_t held_bytes;
    struct relay_tasks *in;
    TAILQ_ENTRY(relay_task) entry;
};
TAILQ_HEAD(relay_tasks, relay_task);

struct relay {
    struct loop *loop;
    const struct raft_view *view;
    char leader[ADDR_TEXT_MAX]; /* that relay tasks are sent to; "" = none, or this master */
    struct addr leader_at;
    uint32_t changes;          /* of these two */
    struct http_client *http;  /* made by the first relay task that needs it */
    struct grpc_channel *grpc; /* the same, for each leader */
    struct relay_tasks waiting, sent, with_former;
    struct loop_timer timer;
    bool stopping;
    uint32_t count;
    size_t held_bytes;
    uint64_t begun, failed; /* since the start */
    uint64_t retries;       /* likewise: calls that have ended without a response */
};

/* view is borrowed for the relay's life.  DFS_ENOMEM. */
int relay_new(struct loop *loop, const struct raft_view *view, struct relay **out);
/* Call when the view names another leader, or none.  Tasks are moved in the next step of the loop. */
void relay_leader_changed(struct relay *r);
/* The master is stopping: no relay task waits for a leader any more, and those that are sent have RELAY_WAIT_MS left. */
void relay_drain(struct relay *r);
/* The loop has ended: fails all relay tasks, also those that begin from now on. */
void relay_stop(struct relay *r);
/* After relay_stop().  NULL is allowed. */
void relay_free(struct relay *r);

/* `by` must not be BY_ANY; bytes is the memory that the task holds.  May call any of ops before it returns. */
void relay_task_begin(struct relay *r, struct relay_task *task, const struct relay_task_ops *ops, enum handled_by by, size_t bytes);
/* Sets the bytes that the task holds.  Returns false if that would exceed RELAY_BYTES_MAX. */
bool relay_task_hold(struct relay_task *task, size_t bytes);
/* The call has ended without a leader's response.  untouched: it certainly had no effect.  May call ops. */
void relay_task_retry(struct relay_task *task, bool untouched);
/* The request has its response, or its client is gone. */
void relay_task_end(struct relay_task *task);

/* Whether a short task has been with the leader for a second. */
bool relay_is_stalled(const struct relay *r);
/* Why no leader is available, in words that make SeaweedFS's clients retry.  Returns out. */
const char *relay_why_not(const struct relay *r, char out[RELAY_WHY_MAX]);

#endif
