/* Sends a task, and reports a failure to start it from a timer. */
#include "gateway/fs/mount/relayed_call.h"

static void on_failure(void *arg)
{
    struct relayed_call *c = arg;

    c->call.done(&c->call, DFS_ENOMEM, BYTES_NONE);
}

void relayed_call_start(struct mount *m, struct relayed_call *c, const Fs__Task *task, struct bytes data,
                        void (*done)(struct partition_call *call, int rc, struct bytes response))
{
    struct bytes head = fs_task_encode(task, c->head, sizeof c->head);

    c->call =
        (struct partition_call){.index = m->options.partition, .request = head, .done = done, .kind = PARTITION_TASK, .data = data};
    if (partition_start(m->options.partitions, &c->call) == 0)
        return;
    loop_timer_init(&c->failure, m->loop, on_failure, c);
    loop_timer_set(&c->failure, 0);
}

void relayed_call_cancel(struct relayed_call *c)
{
    partition_cancel(&c->call);
    if (loop_timer_pending(&c->failure))
        loop_timer_release(&c->failure);
}
