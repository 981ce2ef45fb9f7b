/* Each task that waits polls its claim. */
#include "gateway/fs/relay/task_limit.h"

#include "needle/bytes.h"
#include "needle/err.h"

#define HELD_BYTES_MAX (96u << 20)

static void poll_claim(void *arg)
{
    struct task_limit *l = arg;
    uint64_t wait_ms = throttles_wait_ms(l->all->throttles, &l->claim, loop_now_ms(l->all->loop));

    if (wait_ms != 0) {
        loop_timer_set(&l->timer, min_u64(wait_ms, THROTTLE_POLL_MS));
        return;
    }
    l->all->held_bytes -= l->held_bytes;
    l->passed(l);
}

int task_limit_await(struct task_limits *all, struct task_limit *l)
{
    uint64_t now_ms = loop_now_ms(all->loop);
    bool may_wait = all->held_bytes + l->held_bytes <= HELD_BYTES_MAX;

    if (!may_wait && throttles_is_in_debt(all->throttles, l->claim.name, now_ms))
        return DFS_ESTALE;
    throttles_claim(all->throttles, &l->claim, now_ms);
    if (throttles_wait_ms(all->throttles, &l->claim, now_ms) == 0)
        return 0;
    l->all = all;
    all->held_bytes += l->held_bytes;
    loop_timer_init(&l->timer, all->loop, poll_claim, l);
    loop_timer_set(&l->timer, 0);
    return DFS_EAGAIN;
}

void task_limit_cancel(struct task_limit *l)
{
    if (loop_timer_pending(&l->timer))
        l->all->held_bytes -= l->held_bytes;
    loop_timer_release(&l->timer);
}
