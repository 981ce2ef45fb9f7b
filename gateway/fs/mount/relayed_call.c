/* Sends a task to a relay, then to one other, and then to the holder.  Only the holder's error is final.
 *
 * Under a limit only the holder serves tasks.  One that must wait is sent again after the pause that the holder names.  A write
 * waits as a RESERVE, so that its data is sent once. */
#include "gateway/fs/mount/relayed_call.h"

#include "gateway/fs/base/claim_limit.h"
#include "gateway/fs/base/reservations.h"
#include "gateway/fs/mount/pace.h"
#include "needle/check.h"
#include "net/sys/backoff.h"
#include "net/sys/rand.h"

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

    c->done(&c->call, DFS_ENOMEM, BYTES_NONE);
}

static bool is_write(const struct relayed_call *c)
{
    return c->data.n != 0;
}

static void call_holder(struct relayed_call *c, struct bytes request, struct bytes data)
{
    c->call.request = request;
    c->call.data = data;
    if (partition_start(c->mount->options.partitions, &c->call) != 0)
        continue_after(c, 0, report_no_memory);
}

/* The fields by which the holder finds the tenant, the reservation, and a claim that has a limit of its own. */
static Fs__Task describe_payer(const struct relayed_call *c)
{
    const struct mount_options *o = &c->mount->options;
    bool names_claim = o->obeys_limit && o->snapshot_name != NULL && rate_limit_is_set(claim_limit_of(o->snapshot_name));

    return *FS_MESSAGE(Task, task, .ticket = c->ticket, .mounted_subvolume = o->mounted_subvolume, .obeys_limit = o->obeys_limit,
                       .snapshot_tag = names_claim ? o->snapshot_tag : 0);
}

static void send_to_holder(void *arg)
{
    struct relayed_call *c = arg;

    relay_call_release(&c->attempt);
    c->is_reserving = is_write(c) && pace_is_limited(c->mount);
    if (!c->is_reserving) {
        call_holder(c, c->request, c->data);
        return;
    }
    Fs__Task task = describe_payer(c);

    task.kind = FS__TASK__KIND__RESERVE;
    task.length = c->length;
    call_holder(c, fs_task_encode(&task, c->reservation, sizeof c->reservation), BYTES_NONE);
}

/* Returns false if the response has no limit. */
static bool await_limit(struct relayed_call *c, struct bytes response)
{
    struct arena arena = {0};
    const Fs__Limit *limit = response.n != 0 ? arena_unpack(&arena, &fs__limit__descriptor, response) : NULL;
    bool must_wait = limit != NULL || arena.failed;

    if (limit != NULL)
        pace_note_wait(c->mount, limit, is_write(c));
    if (must_wait)
        continue_after(c, limit != NULL ? limit->wait_ms : RESERVATION_PAUSE_MAX_MS, send_to_holder);
    arena_release(&arena);
    return must_wait;
}

/* If a RESERVE fails, the write itself finds out whether it may run. */
static void on_holder_response(struct partition_call *call, int rc, struct bytes response)
{
    struct relayed_call *c = CONTAINER_OF(call, struct relayed_call, call);

    if (rc == DFS_EBUSY && await_limit(c, response))
        return;
    if (!c->is_reserving) {
        c->done(call, rc, response);
        return;
    }
    c->is_reserving = false;
    call_holder(c, c->request, c->data);
}

static void send_to(struct relayed_call *c, struct relay *relay)
{
    c->attempt.request = c->request;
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
        c->done(&c->call, 0, response);
    } else if (rc == DFS_EBUSY) {
        c->pauses++;
        continue_after(c, backoff_ms(BUSY_BACKOFF, c->pauses), send_again);
    } else if (rc == DFS_EUNAVAILABLE) {
        if (c->failures == 0)
            c->request = fs_task_extend(FS_MESSAGE(Task, task, .is_fallback = true), c->head, sizeof c->head);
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
        .call = {.index = m->options.partition, .done = on_holder_response, .kind = PARTITION_TASK},
        .verify = c->verify,
        .mount = m,
        .done = done,
        .data = data,
        .ticket = rand_u64() | 1,
        .length = task->length,
        .volume_id = is_read ? task->needle->volume : 0,
        .wait.done = on_route,
        .attempt = {.data = data, .load_bytes = task->length, .done = on_attempt_done, .verify = verify_attempt},
    };
    c->attempt.response_bytes = is_read ? task->length : 0;
    Fs__Task payer = describe_payer(c);

    (void)fs_task_encode(task, c->head, sizeof c->head);
    c->request = fs_task_extend(&payer, c->head, sizeof c->head);
    if (pace_is_limited(m)) {
        send_to_holder(c);
        return;
    }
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
