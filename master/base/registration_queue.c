/* Queues long first heartbeats, and processes them in short time slices. */
#include "master/base/registration_queue.h"

#include <stdlib.h>
#include <string.h>

#include "net/pb/master.pb-c.h"
#include "net/sys/clock.h"

struct arrival {
    TAILQ_ENTRY(arrival) entry;
    struct grpc_call *call;
    registration_fn *take;
    size_t bytes;
    char message[];
};

static void leave_line(struct registration_queue *r, struct arrival *one)
{
    TAILQ_REMOVE(&r->line, one, entry);
    r->bytes -= one->bytes;
    free(one);
}

/* No queued call is closed meanwhile: gRPC reports that in a separate step. */
static void on_turn(void *arg)
{
    struct registration_queue *r = arg;
    uint64_t until_ms = clock_mono_ms() + REGISTRATION_STEP_MS;

    for (struct arrival *one = TAILQ_FIRST(&r->line), *next; one != NULL && clock_mono_ms() < until_ms; one = next) {
        next = TAILQ_NEXT(one, entry);
        one->take(one->call, bytes_of(one->message, one->bytes));
        grpc_call_resume(one->call);
        leave_line(r, one);
    }
    if (!TAILQ_EMPTY(&r->line))
        loop_timer_set(&r->turn, 0);
}

void registration_queue_init(struct registration_queue *r, struct loop *loop)
{
    TAILQ_INIT(&r->line);
    loop_timer_init(&r->turn, loop, on_turn, r);
}

void registration_queue_release(struct registration_queue *r)
{
    loop_timer_release(&r->turn);
}

/* Acknowledges the list, so that the server does not resend it while it waits. */
static void acknowledge(struct grpc_call *call)
{
    MasterPb__HeartbeatResponse resp = MASTER_PB__HEARTBEAT_RESPONSE__INIT;

    resp.takes_updates = true;
    grpc_call_send(call, &resp.base);
}

void registration_queue_add(struct registration_queue *r, struct grpc_call *call, struct bytes message, registration_fn *take)
{
    bool may_wait = message.n >= REGISTRATION_LONG_BYTES && message.n <= REGISTRATION_BYTES_MAX - r->bytes;
    struct arrival *one = may_wait ? malloc(sizeof *one + message.n) : NULL;

    if (one == NULL) {
        take(call, message);
        return;
    }
    *one = (struct arrival){.call = call, .take = take, .bytes = message.n};
    memcpy(one->message, message.p, message.n);
    if (TAILQ_EMPTY(&r->line))
        loop_timer_set(&r->turn, 0);
    else
        acknowledge(call);
    grpc_call_pause(call);
    TAILQ_INSERT_TAIL(&r->line, one, entry);
    r->bytes += message.n;
}

void registration_queue_forget(struct registration_queue *r, const struct grpc_call *call)
{
    struct arrival *one = TAILQ_FIRST(&r->line);

    while (one != NULL && one->call != call)
        one = TAILQ_NEXT(one, entry);
    if (one != NULL)
        leave_line(r, one);
}
