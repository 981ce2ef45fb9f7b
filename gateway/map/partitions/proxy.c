/* Carries calls from another loop, the caller's, to the loop of the partitions, the owner's, and their results back.
 *
 * A call travels as an envelope with a copy of its request, so its caller may free everything as soon as it has cancelled.  The
 * owner's loop returns each envelope once with a result, unless a cancel comes first, and confirms each cancel.  Messages keep
 * their order, so the caller's loop frees an envelope on the result, or on the confirmation if it has cancelled.
 *
 * The owner's loop enforces the timeout of a call.  It may hang, however, so the caller's loop does the same a little later.  That
 * time is counted in ticks, so a pause of the whole process ends no call. */
#include "gateway/map/partitions/state.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"

/* The owner's loop can produce large responses faster than the caller's uses them.  While more than UNREAD_BYTES_MAX wait there, it
 * drops the large response of a read, and repeats the read later.  Repeated reads have twice the limit, so they go first. */
#define SMALL_RESPONSE_BYTES (16u << 10)
#define UNREAD_BYTES_MAX     (1u << 20)
#define REPEAT_MS            1u
#define REPEATS_MAX          4u /* at a time */

#define TICK_MS             500u
#define GRACE_TICKS         3u /* after the timeout, so that the owner's result comes first, which names the cause */
/* Cancelled calls keep their memory until the owner's loop confirms, which it never does while it hangs. */
#define CANCELLED_BYTES_MAX (64u << 20)

/* The messages of one step of a loop cross together, as the chain of the first. */
struct message {
    struct loop_msg msg;
    struct message *next;
    void (*run)(struct message *m);
};

struct outbox {
    struct loop *to;
    struct message *first, *last;
};

struct partition_envelope {
    struct message trip, cancel; /* each goes to the owner's loop, and back */
    struct partition_proxy *proxy;
    size_t bytes;                  /* with the request */
    struct partition_call *caller; /* the caller's loop; NULL once it has cancelled */

    /* The caller's loop, while there is a caller. */
    LIST_ENTRY(partition_envelope) awaited_link;
    uint64_t due_tick;

    /* The owner's loop. */
    struct partition_call call;
    enum { FIRST_RUN, PARKED, REPEATED } state;
    TAILQ_ENTRY(partition_envelope) link;

    /* The result. */
    int rc;
    char *response; /* with an error, its text or NULL */
    size_t response_bytes;
    struct partitions_view view;
    struct journal_collections collections;

    char request[];
};

LIST_HEAD(envelope_list, partition_envelope);

struct partition_proxy {
    struct partitions *owner, *front;
    _Atomic size_t unread_bytes;

    /* The caller's loop. */
    struct outbox calls;
    struct partitions_view view;
    struct envelope_list awaited;
    struct loop_timer tick;
    uint64_t ticks;
    size_t cancelled_bytes;

    /* The owner's loop. */
    alignas(64) struct outbox results;
    TAILQ_HEAD(, partition_envelope) parked;
    struct loop_timer repeat;
    LIST_ENTRY(partition_proxy) link;
};

/* ---- messages ---- */

static void run_chain(struct loop_msg *msg)
{
    for (struct message *m = CONTAINER_OF(msg, struct message, msg), *next; m != NULL; m = next) {
        next = m->next;
        m->run(m);
    }
}

static void send_later(struct outbox *box, struct message *m, void (*run)(struct message *m))
{
    *m = (struct message){.msg.run = run_chain, .run = run};
    *(box->first != NULL ? &box->last->next : &box->first) = m;
    box->last = m;
}

static void flush(void *outbox)
{
    struct outbox *box = outbox;

    if (box->first == NULL)
        return;
    loop_post(box->to, &box->first->msg);
    box->first = NULL;
}

static void flush_results(void *owner)
{
    struct partition_proxy *x;

    LIST_FOREACH (x, &((struct partitions *)owner)->proxies, link)
        flush(&x->results);
}

static size_t counted_bytes(const struct partition_envelope *e)
{
    return e->response_bytes > SMALL_RESPONSE_BYTES ? e->response_bytes : 0;
}

/* ---- back on the caller's loop ---- */

static void free_envelope(struct partition_envelope *e)
{
    if (counted_bytes(e) != 0)
        e->proxy->unread_bytes -= counted_bytes(e);
    free(e->response);
    free(e);
}

/* The owner's generation does not change once it has a count. */
static void adopt_view(struct partition_proxy *x, const struct partition_envelope *e)
{
    struct partitions *front = x->front;

    if (front->count == 0 && e->view.count != 0)
        front->generation = x->owner->generation;
    front->count = e->view.count;
    front->collections = e->collections;
    x->view = e->view;
    x->view.collections = &front->collections;
}

static void on_result(struct message *m)
{
    struct partition_envelope *e = CONTAINER_OF(m, struct partition_envelope, trip);
    struct partition_call *call = e->caller;

    if (call == NULL)
        return;
    LIST_REMOVE(e, awaited_link);
    adopt_view(e->proxy, e);
    call->envelope = NULL;
    call->error = e->rc == 0 ? NULL : e->response != NULL ? e->response : dfs_err_text(e->rc);
    call->done(call, e->rc, e->rc == 0 ? bytes_of(e->response, e->response_bytes) : BYTES_NONE);
    free_envelope(e);
}

static void on_cancel_confirmed(struct message *m)
{
    struct partition_envelope *e = CONTAINER_OF(m, struct partition_envelope, cancel);

    e->proxy->cancelled_bytes -= e->bytes;
    free_envelope(e);
}

/* ---- on the owner's loop ---- */

static void on_done(struct partition_call *call, int rc, struct bytes response)
{
    struct partition_envelope *e = CONTAINER_OF(call, struct partition_envelope, call);
    struct partition_proxy *x = e->proxy;

    if (response.n > SMALL_RESPONSE_BYTES && !call->changes && e->state == FIRST_RUN && x->unread_bytes > UNREAD_BYTES_MAX) {
        e->state = PARKED;
        TAILQ_INSERT_TAIL(&x->parked, e, link);
        if (!loop_timer_pending(&x->repeat))
            loop_timer_set(&x->repeat, REPEAT_MS);
        return;
    }
    e->rc = rc;
    if (rc != 0) {
        e->response = call->error != NULL ? strdup(call->error) : NULL;
    } else if (response.n != 0 && (e->response = malloc(response.n)) == NULL) {
        e->rc = call->changes ? DFS_ETIMEOUT : DFS_ENOMEM; /* the caller must not conclude that a change has failed */
    } else if (response.n != 0) {
        memcpy(e->response, response.p, response.n);
        e->response_bytes = response.n;
    }
    if (counted_bytes(e) != 0)
        x->unread_bytes += counted_bytes(e);
    e->view = placement_view(x->owner);
    e->collections = x->owner->collections;
    send_later(&x->results, &e->trip, on_result);
}

/* A call that arrives after the loop has ended only waits for its cancel. */
static void on_start(struct message *m)
{
    struct partition_envelope *e = CONTAINER_OF(m, struct partition_envelope, trip);
    struct partitions *owner = e->proxy->owner;
    int rc = loop_is_current(owner->loop) ? partition_start(owner, &e->call) : 0;

    if (rc != 0) {
        e->call.error = NULL;
        on_done(&e->call, rc, BYTES_NONE);
    }
}

static void repeat_parked(void *arg)
{
    struct partition_proxy *x = arg;

    for (uint32_t i = 0; i < REPEATS_MAX && !TAILQ_EMPTY(&x->parked) && x->unread_bytes <= 2 * (size_t)UNREAD_BYTES_MAX; i++) {
        struct partition_envelope *e = TAILQ_FIRST(&x->parked);

        TAILQ_REMOVE(&x->parked, e, link);
        e->state = REPEATED;
        on_start(&e->trip);
    }
    if (!TAILQ_EMPTY(&x->parked))
        loop_timer_set(&x->repeat, REPEAT_MS);
}

static void on_cancel(struct message *m)
{
    struct partition_envelope *e = CONTAINER_OF(m, struct partition_envelope, cancel);

    if (e->state == PARKED)
        TAILQ_REMOVE(&e->proxy->parked, e, link);
    calls_cancel(&e->call);
    send_later(&e->proxy->results, &e->cancel, on_cancel_confirmed);
}

/* ---- on the caller's loop ---- */

int proxy_start(struct partition_proxy *x, struct partition_call *call)
{
    struct partition_envelope *e = x->cancelled_bytes < CANCELLED_BYTES_MAX ? malloc(sizeof *e + call->request.n) : NULL;

    CHECK(call->envelope == NULL && (call->kind == PARTITION_TRANSACTION || call->kind == PARTITION_ADMISSION));
    if (e == NULL)
        return DFS_ENOMEM;
    *e = (struct partition_envelope){.proxy = x, .bytes = sizeof *e + call->request.n, .caller = call, .call = *call};
    if (call->request.n != 0)
        memcpy(e->request, call->request.p, call->request.n);
    e->call.request.p = e->request;
    e->call.done = on_done;
    call->envelope = e;
    e->due_tick = call->timeout_ms != 0 ? x->ticks + call->timeout_ms / TICK_MS + GRACE_TICKS : UINT64_MAX;
    LIST_INSERT_HEAD(&x->awaited, e, awaited_link);
    if (!loop_timer_pending(&x->tick))
        loop_timer_set(&x->tick, TICK_MS);
    send_later(&x->calls, &e->trip, on_start);
    return 0;
}

void proxy_cancel(struct partition_call *call)
{
    struct partition_envelope *e = call->envelope;

    call->envelope = NULL;
    e->caller = NULL;
    e->proxy->cancelled_bytes += e->bytes;
    LIST_REMOVE(e, awaited_link);
    send_later(&e->proxy->calls, &e->cancel, on_cancel);
}

/* A done() may cancel or start other calls, so the calls to end are first moved to a list of their own. */
static void end_overdue(void *arg)
{
    struct partition_proxy *x = arg;
    struct envelope_list due = LIST_HEAD_INITIALIZER(due);

    x->ticks++;
    for (struct partition_envelope *e = LIST_FIRST(&x->awaited), *next; e != NULL; e = next) {
        next = LIST_NEXT(e, awaited_link);
        if (e->due_tick <= x->ticks) {
            LIST_REMOVE(e, awaited_link);
            LIST_INSERT_HEAD(&due, e, awaited_link);
        }
    }
    while (!LIST_EMPTY(&due)) {
        struct partition_call *call = LIST_FIRST(&due)->caller;

        proxy_cancel(call);
        call->error = "the thread of this gateway that calls the partitions does not respond";
        call->done(call, DFS_ETIMEOUT, BYTES_NONE);
    }
    if (!LIST_EMPTY(&x->awaited))
        loop_timer_set(&x->tick, TICK_MS);
}

struct partitions_view proxy_view(const struct partition_proxy *x)
{
    return x->view;
}

/* ---- while no loop runs ---- */

int partitions_new_proxy(struct partitions *owner, struct loop *loop, struct partitions **out)
{
    struct partitions *front = calloc(1, sizeof *front);
    struct partition_proxy *x = aligned_alloc(alignof(struct partition_proxy), sizeof *x);
    int rc = front != NULL && x != NULL ? 0 : DFS_ENOMEM;

    if (rc == 0 && LIST_EMPTY(&owner->proxies))
        rc = loop_on_step(owner->loop, flush_results, owner);
    if (rc == 0)
        rc = loop_on_step(loop, flush, &x->calls);
    if (rc != 0) {
        free(x);
        free(front);
        return rc;
    }
    *x = (struct partition_proxy){
        .owner = owner, .front = front, .calls.to = owner->loop, .view.collections = &front->collections, .results.to = loop};
    TAILQ_INIT(&x->parked);
    loop_timer_init(&x->tick, loop, end_overdue, x);
    loop_timer_init(&x->repeat, owner->loop, repeat_parked, x);
    LIST_INSERT_HEAD(&owner->proxies, x, link);
    front->loop = loop;
    front->proxy = x;
    front->owner = owner;
    *out = front;
    return 0;
}

void proxy_release(struct partition_proxy *x)
{
    flush(&x->calls);
    loop_run_posted(x->owner->loop);
    flush(&x->results);
    loop_run_posted(x->front->loop);
    CHECK(x->unread_bytes == 0 && TAILQ_EMPTY(&x->parked));
    loop_timer_release(&x->tick);
    loop_timer_release(&x->repeat);
    LIST_REMOVE(x, link);
    free(x);
}
