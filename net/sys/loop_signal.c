#include "net/sys/loop_signal.h"

#include "needle/check.h"

/* The exchange makes visible what a thread wrote before a raise that found the message posted. */
static void run(struct loop_msg *msg)
{
    struct loop_signal *s = CONTAINER_OF(msg, struct loop_signal, msg);

    (void)__atomic_exchange_n(&s->is_posted, false, __ATOMIC_ACQ_REL);
    if (s->fn != NULL)
        s->fn(s->arg);
}

void loop_signal_init(struct loop_signal *s, struct loop *loop, void (*fn)(void *arg), void *arg)
{
    *s = (struct loop_signal){.msg.run = run, .loop = loop, .fn = fn, .arg = arg};
}

void loop_signal_raise(struct loop_signal *s)
{
    if (!__atomic_exchange_n(&s->is_posted, true, __ATOMIC_ACQ_REL))
        loop_post(s->loop, &s->msg);
}

void loop_signal_release(struct loop_signal *s)
{
    s->fn = NULL;
    if (s->is_posted)
        loop_run_posted(s->loop);
}
