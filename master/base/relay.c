/* The three lists of forwarded requests, and the timer that moves tasks between them. */
#include "master/base/relay.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/grpc/grpc.h"
#include "net/http/http_client.h"
#include "net/sys/cpu_shortage.h"
#include "net/wire_phrases.h"

#define RETRY_MS 50u
#define LEADERS_MAX 4u
#define STALLED_MS 1000u
#define DAY_MS 86400000u

/* The deadlines cover a leader that is still in office but unreachable on this path.  The leader has shorter ones of its own for
 * everything but a vacuum. */
static const struct {
    uint32_t deadline_ms;
    uint32_t former_ms; /* the time that a former leader gets to respond */
} patience[] = {
    [BY_LEADER_IF_ANY] = {500, 0},
    [BY_LEADER_FIRST] = {RELAY_WAIT_MS, 0},
    [BY_LEADER] = {30000, 0},
    [BY_LEADER_LONG] = {DAY_MS, 1000},
    [BY_LEADER_ONCE] = {DAY_MS, RELAY_WAIT_MS},
};

/* ---- one relay task ---- */

static void move(struct relay_task *task, struct relay_tasks *to)
{
    if (task->in != NULL)
        TAILQ_REMOVE(task->in, task, entry);
    task->in = to;
    if (to != NULL)
        TAILQ_INSERT_TAIL(to, task, entry);
}

bool relay_task_hold(struct relay_task *task, size_t bytes)
{
    size_t others = task->relay->held_bytes - task->held_bytes;

    if (bytes > RELAY_BYTES_MAX - others)
        return false;
    task->relay->held_bytes = others + bytes;
    task->held_bytes = bytes;
    return true;
}

void relay_task_end(struct relay_task *task)
{
    CHECK(task->relay->count > 0);
    move(task, NULL);
    (void)relay_task_hold(task, 0);
    task->relay->count--;
}

bool relay_is_stalled(const struct relay *r)
{
    const struct relay_task *task = TAILQ_FIRST(&r->sent);

    while (task != NULL && task->by >= BY_LEADER_LONG)
        task = TAILQ_NEXT(task, entry);
    return task != NULL && loop_now_ms(r->loop) >= task->sent_ms + STALLED_MS + cpu_shortage_grace_ms();
}

const char *relay_why_not(const struct relay *r, char out[RELAY_WHY_MAX])
{
    const char *trouble = r->view->trouble[0] != '\0' ? r->view->trouble : "the masters are electing one";

    if (r->stopping)
        snprintf(out, RELAY_WHY_MAX, "the master is stopping: it is " WIRE_UNAVAILABLE ", " WIRE_TRY_AGAIN);
    else if (r->leader[0] != '\0')
        snprintf(out, RELAY_WHY_MAX, "the leader %s does not respond to this master: it is " WIRE_UNAVAILABLE ", " WIRE_TRY_AGAIN,
                 r->leader);
    else
        snprintf(out, RELAY_WHY_MAX, "no leader: %s (" WIRE_UNAVAILABLE " now, " WIRE_TRY_AGAIN ")", trouble);
    return out;
}

static void give_up(struct relay_task *task, enum relay_task_failure failure)
{
    char why[RELAY_WHY_MAX];

    relay_task_end(task);
    task->relay->failed += task->by != BY_LEADER_IF_ANY;
    if (task->by == BY_LEADER_IF_ANY || task->by == BY_LEADER_FIRST)
        task->ops->handle_locally(task);
    else if (failure == RELAY_IN_DOUBT)
        task->ops->fail(task, failure,
                     "the leader was lost before it responded: check whether the request took effect before you repeat it");
    else if (failure == RELAY_TOO_MANY)
        task->ops->fail(task, failure, "too many requests are waiting for the leader; " WIRE_TRY_AGAIN);
    else
        task->ops->fail(task, failure, relay_why_not(task->relay, why));
}

void relay_task_retry(struct relay_task *task, bool untouched)
{
    struct relay *r = task->relay;
    uint64_t now_ms = loop_now_ms(r->loop);

    r->retries += task->in == &r->sent;
    /* A long request may outlast several leaders, and gets the full wait after each. */
    if (task->by == BY_LEADER_LONG && task->sent_to != task->waited_after && ++task->leaders <= LEADERS_MAX)
        task->until_ms = 0;
    task->waited_after = task->sent_to;
    if (task->until_ms == 0)
        task->until_ms = now_ms + RELAY_WAIT_MS;
    if (task->by == BY_LEADER_ONCE && !untouched) {
        give_up(task, RELAY_IN_DOUBT);
    } else if (task->by == BY_LEADER_IF_ANY || r->stopping || now_ms >= task->until_ms) {
        give_up(task, RELAY_NO_LEADER);
    } else {
        move(task, &r->waiting);
        if (!loop_timer_pending(&r->timer))
            loop_timer_set(&r->timer, RETRY_MS);
    }
}

static void send_or_wait(struct relay_task *task)
{
    if (task->relay->leader[0] != '\0' && task->ops->send(task, patience[task->by].deadline_ms) == 0) {
        task->sent_to = task->relay->changes;
        task->sent_ms = loop_now_ms(task->relay->loop);
        move(task, &task->relay->sent);
    } else {
        relay_task_retry(task, true);
    }
}

void relay_task_begin(struct relay *r, struct relay_task *task, const struct relay_task_ops *ops, enum handled_by by, size_t bytes)
{
    CHECK(by != BY_ANY);
    *task = (struct relay_task){.relay = r, .ops = ops, .by = by};
    r->begun++;
    if (++r->count > RELAY_TASKS_MAX || !relay_task_hold(task, bytes))
        give_up(task, RELAY_TOO_MANY);
    else
        send_or_wait(task);
}

/* ---- all tasks ---- */

/* step() must remove the task from the list that it is in.  A response may begin and end other tasks. */
static void each(struct relay_tasks *list, void (*step)(struct relay_task *task))
{
    struct relay_tasks now = TAILQ_HEAD_INITIALIZER(now);
    struct relay_task *task;

    while ((task = TAILQ_FIRST(list)) != NULL)
        move(task, &now);
    while ((task = TAILQ_FIRST(&now)) != NULL)
        step(task);
}

static void recall(struct relay_task *task)
{
    task->ops->recall(task);
    relay_task_retry(task, false);
}

static void recall_when_due(struct relay_task *task)
{
    if (loop_now_ms(task->relay->loop) >= task->recall_ms)
        recall(task);
    else
        move(task, &task->relay->with_former);
}

static void leave_with_former(struct relay_task *task)
{
    struct relay *r = task->relay;

    task->recall_ms = loop_now_ms(r->loop) + (r->stopping ? RELAY_WAIT_MS : patience[task->by].former_ms);
    recall_when_due(task);
}

static void try_again(struct relay_task *task)
{
    if (task->relay->view->role != MASTER_LEADER) {
        send_or_wait(task);
        return;
    }
    relay_task_end(task);
    task->ops->handle_locally(task);
}

static void follow_view(struct relay *r)
{
    const char *leader = r->view->role == MASTER_LEADER ? "" : r->view->leader;
    struct grpc_channel *former = r->grpc;

    if (strcmp(leader, r->leader) == 0 && (leader[0] == '\0' || addr_same_host(r->leader_at.host, r->view->leader_at.host)))
        return;
    snprintf(r->leader, sizeof r->leader, "%s", leader);
    r->leader_at = r->view->leader_at;
    r->leader_at.role = ADDR_OF_MASTER;
    r->changes++;
    r->grpc = NULL;
    each(&r->sent, leave_with_former);
    grpc_channel_free(former);
}

static void on_timer(void *arg)
{
    struct relay *r = arg;

    follow_view(r);
    each(&r->with_former, recall_when_due);
    each(&r->waiting, try_again);
    if (!TAILQ_EMPTY(&r->with_former))
        loop_timer_set(&r->timer, RETRY_MS);
}

int relay_new(struct loop *loop, const struct raft_view *view, struct relay **out)
{
    struct relay *r = calloc(1, sizeof *r);

    if (r == NULL)
        return DFS_ENOMEM;
    r->loop = loop;
    r->view = view;
    TAILQ_INIT(&r->waiting);
    TAILQ_INIT(&r->sent);
    TAILQ_INIT(&r->with_former);
    loop_timer_init(&r->timer, loop, on_timer, r);
    follow_view(r);
    *out = r;
    return 0;
}

void relay_leader_changed(struct relay *r)
{
    loop_timer_set(&r->timer, 0);
}

void relay_drain(struct relay *r)
{
    on_timer(r); /* requests that waited during a transfer go to the new leader */
    r->stopping = true;
    each(&r->sent, leave_with_former);
    loop_timer_set(&r->timer, 0);
}

void relay_stop(struct relay *r)
{
    r->stopping = true;
    r->leader[0] = '\0';
    each(&r->sent, recall);
    each(&r->with_former, recall);
    each(&r->waiting, send_or_wait);
}

void relay_free(struct relay *r)
{
    if (r == NULL)
        return;
    CHECK(r->count == 0);
    http_client_free(r->http);
    grpc_channel_free(r->grpc);
    loop_timer_release(&r->timer);
    free(r);
}
