/* While a task waits, its reservation has a random id, so that no similar task takes it.  It gets the task's fingerprint once it is
 * due, so the task passes when it comes back. */
#include "gateway/fs/relay/task_limit.h"

#include "gateway/map/peer/senders.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"

/* A task that waits no longer keeps its data and its permit, so that a high limit does not double the traffic. */
#define KEEP_MS           250u
#define FINGERPRINT_BYTES 4096u

/* The reservation has paid for only one length. */
uint64_t task_fingerprint(uint64_t key, struct bytes request)
{
    uint32_t crc = crc32c(0, request.p, min_u64(request.n, FINGERPRINT_BYTES));

    return key ^ ((uint64_t)request.n << 32 | crc);
}

static void pause_task(struct task_limit *l, uint32_t wait_ms)
{
    if (!l->must_return && clock_mono_ms() + wait_ms > l->keep_until_ms) {
        l->must_return = true;
        partition_task_drop_request(l->task);
    }
    loop_timer_set(&l->timer, wait_ms);
}

static void ask_again(void *arg)
{
    struct task_limit *l = arg;

    if (partition_task_is_abandoned(l->task)) {
        reservations_cancel(l->reservations, &l->transfer);
        l->done(l, DFS_ESTALE);
        return;
    }
    uint32_t wait_ms = reservations_ask(l->reservations, &l->transfer, clock_mono_ms());

    if (wait_ms != 0) {
        pause_task(l, wait_ms);
        return;
    }
    reservations_rename(l->reservations, &l->transfer, l->fingerprint);
    l->done(l, l->must_return ? DFS_ESTALE : 0);
}

bool task_limit_await(struct task_limit *l, uint64_t key)
{
    uint64_t now_ms = clock_mono_ms();

    l->fingerprint = task_fingerprint(key, l->task->request);
    l->transfer.id = l->fingerprint;
    uint32_t wait_ms = reservations_ask(l->reservations, &l->transfer, now_ms);

    if (wait_ms == 0)
        return true;
    reservations_rename(l->reservations, &l->transfer, rand_u64());
    l->keep_until_ms = now_ms + KEEP_MS;
    loop_timer_init(&l->timer, l->loop, ask_again, l);
    pause_task(l, wait_ms);
    return false;
}

void task_limit_cancel(struct task_limit *l)
{
    if (loop_timer_pending(&l->timer))
        reservations_cancel(l->reservations, &l->transfer);
    loop_timer_release(&l->timer);
}
