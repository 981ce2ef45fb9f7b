/* Sends a task to a relay, then to one other, and then to the holder.  Only the holder's error is final. */
#include "gateway/fs/mount/relayed_call.h"

#include "needle/check.h"
#include "net/sys/backoff.h"

/* A smaller write goes to the holder, where it shares a flush with others.  A smaller read does not wait for its route. */
#define LARGE_BYTES   (256u << 10)
#define ROUTE_WAIT_MS 500u
#define RELAYS_MAX    2u /* that a task tries */
#define BUSY_BACKOFF  ((struct backoff){.first_ms = 20, .limit_ms = 1000, .jitter = true})

static void continue_after(struct relayed_call *c, uint32_t delay_ms, void (*next)(void *arg))
{
    loop_timer_release(&c->timer);
    loop_timer_init(&c->timer, c->mount->loop, next, c);
    loop_timer_set(&c->timer, delay_ms);
}

static void report_no_memory(void *arg)
{
    struct relayed_call *c = arg;

    c->call.done(&c->call, DFS_ENOMEM, BYTES_NONE);
}

static void send_to_holder(struct relayed_call *c)
{
    relay_call_release(&c->attempt);
    if (partition_start(c->mount->options.partitions, &c->call) != 0)
        continue_after(c, 0, report_no_memory);
}

static void send_to(struct relayed_call *c, struct relay *relay)
{
    c->attempt.request = c->call.request;
    if (relay == NULL || relay_call_start(relay, &c->attempt) != 0)
        send_to_holder(c);
}

static void send_to_next(void *arg)
{
    struct relayed_call *c = arg;
    struct relay *relay = NULL;

    route_wait_cancel(&c->wait);
    loop_timer_cancel(&c->timer);
    if (c->failures < RELAYS_MAX)
        relay = routes_choose(c->mount->routes, c->volume_id, c->attempt.relay);
    send_to(c, relay);
}

static void send_again(void *arg)
{
    struct relayed_call *c = arg;

    send_to(c, c->attempt.relay);
}

static void on_route(struct route_wait *w)
{
    send_to_next(CONTAINER_OF(w, struct relayed_call, wait));
}

static bool verify_attempt(struct relay_call *attempt, struct bytes response)
{
    struct relayed_call *c = CONTAINER_OF(attempt, struct relayed_call, attempt);

    return c->verify != NULL && c->verify(c, response);
}

static void on_attempt_done(struct relay_call *attempt, int rc, struct bytes response)
{
    struct relayed_call *c = CONTAINER_OF(attempt, struct relayed_call, attempt);

    if (rc == 0) {
        c->is_verified = attempt->is_verified;
        relay_call_release(attempt);
        c->call.done(&c->call, 0, response);
    } else if (rc == DFS_EBUSY) {
        c->pauses++;
        continue_after(c, backoff_ms(BUSY_BACKOFF, c->pauses), send_again);
    } else if (rc == DFS_EUNAVAILABLE) {
        if (c->failures == 0)
            c->call.request = fs_task_extend(FS_MESSAGE(Task, task, .is_fallback = true), c->head, sizeof c->head);
        c->failures++;
        send_to_next(c);
    } else {
        send_to_holder(c); /* another relay would say the same */
    }
}

void relayed_call_start(struct mount *m, struct relayed_call *c, const Fs__Task *task, struct bytes data,
                        void (*done)(struct partition_call *call, int rc, struct bytes response))
{
    bool is_read = task->kind == FS__TASK__KIND__READ;
    bool is_large = task->length >= LARGE_BYTES;

    *c = (struct relayed_call){
        .call = {.index = m->options.partition, .done = done, .kind = PARTITION_TASK, .data = data},
        .verify = c->verify,
        .mount = m,
        .volume_id = is_read ? task->needle->volume : 0,
        .wait.done = on_route,
        .attempt = {.data = data, .load_bytes = task->length, .done = on_attempt_done, .verify = verify_attempt},
    };
    c->attempt.response_bytes = is_read ? task->length : 0;
    c->call.request = fs_task_encode(task, c->head, sizeof c->head);
    bool awaits_route = false;

    if (is_read)
        awaits_route = routes_prepare(m->routes, task->needle, is_large ? &c->wait : NULL);
    if (awaits_route)
        continue_after(c, ROUTE_WAIT_MS, send_to_next);
    else if (is_large)
        send_to_next(c);
    else if (is_read)
        send_to(c, routes_choose_for_small_read(m->routes, c->volume_id, task->needle->key));
    else
        send_to_holder(c);
}

void relayed_call_cancel(struct relayed_call *c)
{
    route_wait_cancel(&c->wait);
    relay_call_release(&c->attempt);
    partition_cancel(&c->call);
    loop_timer_release(&c->timer);
}
