/* Requests that a master passes on to the leader: waiting for one, and trying the next when it goes.
 *
 * Such a request is a relay task.  This file decides when a relay task is sent, sent again, or given up; api/relay_http.h and
 * api/relay_grpc.h carry it.  A relay task makes one hop: a master that gets one and does not lead sends it back.
 *
 * Runs on the master's loop. */
#ifndef DFS_MASTER_RELAY_H
#define DFS_MASTER_RELAY_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "master/raft/raft_cluster.h"
#include "net/sys/loop.h"

/* How long a relay task looks for a leader, from its first setback on. */
#define RELAY_WAIT_MS 3000u
#define RELAY_TASKS_MAX 16384u
/* Of requests and answers that relay tasks hold. */
#define RELAY_BYTES_MAX (256u << 20)
#define RELAY_WHY_MAX   (RAFT_TEXT_MAX + 128u)

/* Who answers a request, and what becomes of it when the leader goes. */
enum handled_by {
    BY_ANY,           /* the master that is asked */
    BY_LEADER_IF_ANY, /* a lookup that this master can answer in part: it does so at the first setback */
    BY_LEADER_FIRST,  /* a lookup of what it does not know: it says so itself when no leader is found */
    BY_LEADER,        /* short, and harmless when done twice: goes to the next leader as soon as there is one */
    BY_LEADER_LONG,   /* wasteful when done twice: the former leader has a second to answer first */
    BY_LEADER_ONCE,   /* sent again only when it is certain that nothing was done */
};

enum relay_task_failure {
    RELAY_NO_LEADER,
    RELAY_TOO_MANY,
    RELAY_IN_DOUBT, /* BY_LEADER_ONCE: it may have been carried out */
};

struct relay_task;

struct relay_task_ops {
    /* Starts the call to relay->leader_at, which ends with relay_task_end() or relay_task_retry(), never inside.  0 or DFS_E*. */
    int (*send)(struct relay_task *e, uint32_t deadline_ms);
    /* Drops that call; nothing is heard of it any more. */
    void (*recall)(struct relay_task *e);
    /* The relay task has ended when one of these is called; they may free it.  BY_LEADER_IF_ANY and BY_LEADER_FIRST never fail. */
    void (*handle_locally)(struct relay_task *e);
    void (*fail)(struct relay_task *e, enum relay_task_failure failure, const char *why);
};

/* Embedded. */
struct relay_task {
    struct relay *relay;
    const struct relay_task_ops *ops;
    enum handled_by by;
    uint64_t until_ms;  /* of looking for a leader; 0 = no setback yet */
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
};

/* view is borrowed for the relay's life.  DFS_ENOMEM. */
int relay_new(struct loop *loop, const struct raft_view *view, struct relay **out);
/* The view names another leader, or none.  Relay tasks move in the next step of the loop. */
void relay_leader_changed(struct relay *r);
/* The master is stopping: no relay task waits for a leader any more, and those that are sent have RELAY_WAIT_MS left. */
void relay_drain(struct relay *r);
/* The loop has ended: fails all relay tasks, also those that begin from now on. */
void relay_stop(struct relay *r);
/* After relay_stop().  NULL is allowed. */
void relay_free(struct relay *r);

/* by is not BY_ANY; bytes: what the relay task holds of the request.  May call any of ops before it returns. */
void relay_task_begin(struct relay *r, struct relay_task *e, const struct relay_task_ops *ops, enum handled_by by, size_t bytes);
/* The relay task now holds so many bytes.  False: RELAY_BYTES_MAX does not allow that. */
bool relay_task_hold(struct relay_task *e, size_t bytes);
/* Its call has ended without a leader's answer.  untouched: it is certain that nothing was done.  May call ops. */
void relay_task_retry(struct relay_task *e, bool untouched);
/* It is answered, or its client has gone. */
void relay_task_end(struct relay_task *e);

/* Why no leader can be asked, in words that make clients of SeaweedFS come again.  Returns out. */
const char *relay_why_not(const struct relay *r, char out[RELAY_WHY_MAX]);

#endif
