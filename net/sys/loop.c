/* An epoll loop of libevent, turned one step at a time so that hooks find it between callbacks.
 *
 * The mailbox is a stack that senders push onto and the loop takes as a whole and turns round, so order per sender holds.
 * Invariant: whoever finds it empty wakes the loop.  The eventfd is registered edge-triggered: each write is one wake-up
 * and nobody has to read it.  A message that a loop posts to itself needs no wake-up: the step looks before it waits. */
#include "net/sys/loop.h"

#include <errno.h>
#include <event2/event.h>
#include <event2/event_struct.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/cpu_shortage.h"
#include "net/sys/loop_end.h"
#include "net/sys/loop_guest.h"
#include "net/sys/roll_call.h"
#include "net/sys/thread.h"

#define LOOP_HOOKS_MAX 8u

static_assert(sizeof(struct event) <= LOOP_TIMER_EVENT_BYTES, "struct loop_timer must hold a struct event");
static_assert(alignof(struct event) <= 16, "struct loop_timer aligns its event to 16");

struct loop_hook {
    void (*fn)(void *arg);
    void *arg;
};

struct loop {
    struct event_base *base;
    int mail_fd;
    struct event mail_event;
    bool own_mail; /* this loop posted to itself since it last emptied the mailbox */
    bool has_run_timer; /* in this step */

    bool now_known, wall_known; /* read on first use in a step */
    uint64_t now_ms;
    uint64_t wall_s;

    void *scratch;
    uint32_t hook_count;
    struct loop_hook hooks[LOOP_HOOKS_MAX];

    struct loop *guest, *host; /* loop_guest.h */
    int index;
    char name[ROLL_CALL_NAME_BYTES];
    pthread_t thread;
    bool started;

    /* What other threads write; away from what only the loop touches. */
    alignas(64) struct loop_msg *mailbox;
    bool stop;
    struct roll_member roll;
    struct loop_msg roll_call;
};

static thread_local struct loop *current;
static thread_local void (*at_end)(void);

static void on_mail(evutil_socket_t, short, void *arg)
{
    loop_run_posted(arg);
}

static int make_base(struct event_base **out)
{
    struct event_config *config = event_config_new();
    if (config == NULL)
        return DFS_ENOMEM;
    event_config_set_flag(config, EVENT_BASE_FLAG_NOLOCK | EVENT_BASE_FLAG_IGNORE_ENV);
    event_config_require_features(config, EV_FEATURE_ET | EV_FEATURE_O1);
    struct event_base *base = event_base_new_with_config(config);
    event_config_free(config);
    if (base == NULL)
        return DFS_EUNAVAILABLE;
    *out = base;
    return 0;
}

/* Writing to a closed connection must return an error, not end the process. */
static void ignore_sigpipe(void)
{
    struct sigaction sa;
    if (sigaction(SIGPIPE, NULL, &sa) == 0 && sa.sa_handler == SIG_DFL) {
        sa.sa_handler = SIG_IGN;
        sigaction(SIGPIPE, &sa, NULL);
    }
}

static int create(const char *name, struct loop *host, struct loop **out)
{
    int rc = 0;
    struct loop *loop = aligned_alloc(alignof(struct loop), sizeof *loop);
    if (loop == NULL)
        return DFS_ENOMEM;
    memset(loop, 0, sizeof *loop);
    loop->mail_fd = -1;
    loop->index = -1;
    strncpy(loop->name, name, sizeof loop->name - 1);
    ignore_sigpipe();

    loop->host = host;
    if (host != NULL)
        loop->base = host->base;
    else
        rc = make_base(&loop->base);
    if (rc != 0)
        goto fail;
    loop->mail_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    if (loop->mail_fd == -1) {
        rc = dfs_err_from_errno(errno);
        goto fail;
    }
    event_assign(&loop->mail_event, loop->base, loop->mail_fd, EV_READ | EV_ET | EV_PERSIST, on_mail, loop);
    if (event_add(&loop->mail_event, NULL) == -1) {
        rc = DFS_EUNAVAILABLE;
        goto fail;
    }
    *out = loop;
    return 0;

fail:
    loop_free(loop);
    return rc;
}

int loop_new(const char *name, struct loop **out)
{
    return create(name, NULL, out);
}

int loop_new_guest(struct loop **out)
{
    CHECK(current != NULL && current->guest == NULL);
    int rc = create(current->name, current, &current->guest);

    *out = current->guest;
    return rc;
}

static int take_event(const struct event_base *, const struct event *event, void *out)
{
    *(const struct event **)out = event;
    return 1;
}

/* Makes the guest the owner of the base.  All events are removed, as if the base were freed, because the host's owner may now
 * free those that it has left there. */
static void leave_base_to_guest(struct loop *host)
{
    for (struct event *event; event_base_foreach_event(host->base, take_event, &event) == 1;)
        event_del(event);
    host->guest->host = NULL;
}

void loop_free(struct loop *loop)
{
    if (loop == NULL)
        return;
    CHECK(!loop->started && !loop_is_current(loop) && (loop->host == NULL || loop->host->guest == NULL));
    if (event_initialized(&loop->mail_event))
        event_del(&loop->mail_event);
    if (loop->guest != NULL)
        leave_base_to_guest(loop);
    else if (loop->host == NULL && loop->base != NULL)
        event_base_free(loop->base);
    if (loop->mail_fd != -1)
        close(loop->mail_fd);
    if (loop->scratch != NULL)
        munmap(loop->scratch, LOOP_SCRATCH_BYTES);
    free(loop);
}

void loop_run_posted(struct loop *loop)
{
    loop->own_mail = false;
    struct loop_msg *newest_first = __atomic_exchange_n(&loop->mailbox, NULL, __ATOMIC_ACQUIRE);
    struct loop_msg *list = NULL;
    while (newest_first != NULL) {
        struct loop_msg *next = newest_first->next;
        newest_first->next = list;
        list = newest_first;
        newest_first = next;
    }
    while (list != NULL) {
        struct loop_msg *msg = list;
        list = msg->next;
        msg->run(msg);
    }
}

static void step(struct loop *loop)
{
    bool has_mail = loop->own_mail || (loop->guest != NULL && loop->guest->own_mail);

    event_base_loop(loop->base, has_mail ? EVLOOP_NONBLOCK | EVLOOP_ONCE : EVLOOP_ONCE);
    for (struct loop *l = loop; l != NULL; l = l->guest)
        if (l->own_mail)
            loop_run_posted(l);
    for (struct loop *l = loop; l != NULL; l = l->guest)
        for (uint32_t i = 0; i < l->hook_count; i++)
            l->hooks[i].fn(l->hooks[i].arg);
    for (struct loop *l = loop; l != NULL; l = l->guest)
        l->now_known = l->wall_known = l->has_run_timer = false;
}

static void on_roll_call(struct loop_msg *msg)
{
    roll_member_respond(&CONTAINER_OF(msg, struct loop, roll_call)->roll);
    cpu_shortage_measure_loop();
}

static void post_roll_call(struct roll_member *m)
{
    struct loop *loop = CONTAINER_OF(m, struct loop, roll);

    loop->roll_call.run = on_roll_call;
    loop_post(loop, &loop->roll_call);
}

void loop_at_end(void (*fn)(void))
{
    CHECK(current != NULL && (at_end == NULL || at_end == fn));
    at_end = fn;
}

void loop_run(struct loop *loop)
{
    CHECK(current == NULL);
    current = loop;
    if (loop->name[0] != '\0' && getpid() != (pid_t)syscall(SYS_gettid))
        pthread_setname_np(pthread_self(), loop->name);
    memcpy(loop->roll.name, loop->name, sizeof loop->roll.name);
    loop->roll.give_work = post_roll_call;
    roll_call_join(&loop->roll, true);
    while (!__atomic_load_n(&loop->stop, __ATOMIC_ACQUIRE))
        step(loop);
    roll_call_leave(&loop->roll);
    loop_run_posted(loop);
    if (at_end != NULL)
        at_end();
    at_end = NULL;
    __atomic_store_n(&loop->stop, false, __ATOMIC_RELAXED);
    current = NULL;
}

static void *thread_main(void *arg)
{
    cpu_shortage_measure_loop();
    loop_run(arg);
    return NULL;
}

int loop_start(struct loop *loop)
{
    CHECK(!loop->started);
    int rc = thread_start(&loop->thread, thread_main, loop);
    loop->started = rc == 0;
    return rc;
}

void loop_join(struct loop *loop)
{
    if (!loop->started)
        return;
    CHECK(pthread_join(loop->thread, NULL) == 0);
    loop->started = false;
}

static void wake(struct loop *loop)
{
    /* Fails only when the counter is at 2^64 - 2, with the loop awake for good. */
    uint64_t one = 1;
    ssize_t n = write(loop->mail_fd, &one, sizeof one);
    (void)n;
}

void loop_stop(struct loop *loop)
{
    __atomic_store_n(&loop->stop, true, __ATOMIC_RELEASE);
    wake(loop);
}

void loop_post(struct loop *loop, struct loop_msg *msg)
{
    struct loop_msg *head = __atomic_load_n(&loop->mailbox, __ATOMIC_RELAXED);
    do
        msg->next = head;
    while (!__atomic_compare_exchange_n(&loop->mailbox, &head, msg, true, __ATOMIC_RELEASE, __ATOMIC_RELAXED));
    /* From here on msg belongs to the loop. */
    if (loop_is_current(loop))
        loop->own_mail = true;
    else if (head == NULL)
        wake(loop);
}

struct loop *loop_current(void)
{
    return current;
}

struct loop *loop_current_or_guest(void)
{
    return current != NULL && current->guest != NULL ? current->guest : current;
}

bool loop_is_current(const struct loop *loop)
{
    return current == loop || loop_current_or_guest() == loop;
}

struct event_base *loop_base(struct loop *loop)
{
    return loop->base;
}

int loop_index(const struct loop *loop)
{
    return loop->index;
}

void loop_set_index(struct loop *loop, int index)
{
    loop->index = index;
}

uint64_t loop_now_ms(const struct loop *loop)
{
    if (!loop->now_known) {
        struct loop *cache = (struct loop *)loop;
        cache->now_ms = clock_mono_ms();
        cache->now_known = loop_is_current(loop); /* nobody clears it while the loop is not running */
    }
    return loop->now_ms;
}

uint64_t loop_wall_s(const struct loop *loop)
{
    if (!loop->wall_known) {
        struct loop *cache = (struct loop *)loop;
        cache->wall_s = clock_wall_s();
        cache->wall_known = loop_is_current(loop);
    }
    return loop->wall_s;
}

void *loop_scratch(struct loop *loop)
{
    if (loop->scratch == NULL) {
        void *p = mmap(NULL, LOOP_SCRATCH_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
        CHECK(p != MAP_FAILED);
        loop->scratch = p;
    }
    return loop->scratch;
}

int loop_on_step(struct loop *loop, void (*fn)(void *arg), void *arg)
{
    if (loop->hook_count == LOOP_HOOKS_MAX)
        return DFS_ENOSPC;
    loop->hooks[loop->hook_count++] = (struct loop_hook){fn, arg};
    return 0;
}

/* ---- timers ---- */

static struct event *timer_event(struct loop_timer *t)
{
    return (struct event *)(void *)t->event;
}

static void on_timer(evutil_socket_t, short, void *arg)
{
    struct loop_timer *t = arg;
    t->armed = false;
    t->loop->has_run_timer = true;
    t->fn(t->arg);
}

void loop_timer_init(struct loop_timer *t, struct loop *loop, void (*fn)(void *arg), void *arg)
{
    t->loop = loop;
    t->fn = fn;
    t->arg = arg;
    t->armed = false;
    event_assign(timer_event(t), loop->base, -1, 0, on_timer, t);
}

void loop_timer_set(struct loop_timer *t, uint64_t ms)
{
    struct timeval tv = {.tv_sec = (time_t)(ms / 1000), .tv_usec = (suseconds_t)(ms % 1000 * 1000)};
    CHECK(event_add(timer_event(t), &tv) == 0); /* fails only when the heap of timers cannot grow */
    t->armed = true;
}

void loop_timer_expedite(struct loop_timer *t)
{
    if (t->armed && !t->loop->has_run_timer)
        event_active(timer_event(t), EV_TIMEOUT, 0);
}

void loop_timer_cancel(struct loop_timer *t)
{
    if (!t->armed)
        return;
    event_del(timer_event(t));
    t->armed = false;
}

void loop_timer_release(struct loop_timer *t)
{
    loop_timer_cancel(t);
}

bool loop_timer_pending(const struct loop_timer *t)
{
    return t->armed;
}
