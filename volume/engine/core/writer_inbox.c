/* Carries commands from any thread to the writer thread of a data directory (writer_inbox.h).
 *
 * The inbox is a lock-free stack. Senders push onto it, and the writer takes the whole stack at once and reverses it into the order
 * of arrival. The mutex serves only for sleeping, so a sender takes no lock while the writer is busy. A sender that waits for its
 * command wraps it in another one, which signals the sender after it has run. A *loop* is a thread that serves requests, and a
 * *step* is one pass over its ready events. The *roll call* is the watchdog that detects stuck threads (net/sys/roll_call.h). */
#include "volume/engine/core/writer_inbox.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/disk_speed.h"
#include "net/sys/loop_guest.h"
#include "net/sys/roll_call.h"
#include "net/sys/thread.h"
#include "volume/engine/core/disk_location.h"

/* The event loops with an index below this have a waker, and wake the writer once per step. Any further loop wakes it for each
 * write. */
#define WAKERS_MAX 64u

/* A message from a loop to itself, which wakes the writer at the end of the loop's step. */
struct waker {
    struct loop_msg msg;
    struct writer_inbox *inbox;
    bool posted; /* `msg` is in the loop's queue; only that loop uses the flag */
};

struct writer_inbox {
    alignas(64) _Atomic(struct writer_cmd *) newest;
    atomic_bool closed;
    atomic_bool sleeping; /* the writer sleeps or is about to; set before its last check of the inbox */
    pthread_mutex_t lock; /* taken only to put the writer to sleep and to wake it */
    pthread_cond_t wake;
    struct roll_member roll;
    struct disk_location *location; /* the writer's directory, whose disk waits_for_disk() examines */
    struct waker wakers[WAKERS_MAX];
};

/* On a writer thread, this points to that thread's inbox. On all other threads it is NULL. */
static thread_local const struct writer_inbox *claimed;

int writer_inbox_new(struct writer_inbox **out)
{
    struct writer_inbox *in = aligned_alloc(alignof(struct writer_inbox), sizeof *in);

    if (in == NULL)
        return DFS_ENOMEM;
    memset(in, 0, sizeof *in);
    pthread_mutex_init(&in->lock, NULL);
    pthread_cond_init(&in->wake, NULL);
    *out = in;
    return 0;
}

void writer_inbox_free(struct writer_inbox *in)
{
    if (in == NULL)
        return;
    pthread_cond_destroy(&in->wake);
    pthread_mutex_destroy(&in->lock);
    free(in);
}

/* ---- senders ---- */

static void push(struct writer_inbox *in, struct writer_cmd *cmd)
{
    struct writer_cmd *head = atomic_load_explicit(&in->newest, memory_order_relaxed);

    roll_member_call(&in->roll);
    do
        cmd->next = head;
    while (!atomic_compare_exchange_weak(&in->newest, &head, cmd));
}

/* Wakes the writer if it sleeps. Call it after a push: either the writer sees the command before it sleeps, or this function sees
 * that the writer is about to sleep. */
static void wake(struct writer_inbox *in)
{
    if (!atomic_load(&in->sleeping))
        return;
    /* Taking the lock waits until a writer that is checking the inbox has gone to sleep, so that it cannot miss the signal. The
     * signal comes after the unlock, so that the woken writer does not wait for the lock. */
    pthread_mutex_lock(&in->lock);
    pthread_mutex_unlock(&in->lock);
    pthread_cond_signal(&in->wake);
}

void writer_post(struct writer_inbox *in, struct writer_cmd *cmd)
{
    push(in, cmd);
    wake(in);
}

static void run_waker(struct loop_msg *msg)
{
    struct waker *waker = CONTAINER_OF(msg, struct waker, msg);

    waker->posted = false;
    wake(waker->inbox);
}

/* Wakes the writer at the end of the calling loop's step, or at once if the caller is not such a loop. A loop submits the writes of
 * all readable requests in one step. If the first one woke the writer, the writer would handle that write alone and often preempt
 * the loop, causing more system calls, more context switches and smaller batches. */
static void wake_after_step(struct writer_inbox *in)
{
    struct loop *loop = loop_current_or_guest();
    int i = loop != NULL ? loop_index(loop) : -1;

    if (i < 0 || i >= (int)WAKERS_MAX) {
        wake(in);
    } else if (!in->wakers[i].posted && atomic_load(&in->sleeping)) {
        in->wakers[i].posted = true;
        in->wakers[i].msg.run = run_waker;
        in->wakers[i].inbox = in;
        loop_post(loop, &in->wakers[i].msg);
    }
}

void writer_post_after_step(struct writer_inbox *in, struct writer_cmd *cmd)
{
    push(in, cmd);
    wake_after_step(in);
}

/* Wraps the command of a sender that waits in writer_run(). It lives on that sender's stack. */
struct waiting_cmd {
    struct writer_cmd cmd;
    struct writer_cmd *inner;
    pthread_mutex_t lock;
    pthread_cond_t ran;
    bool done;
};

static void run_waiting(struct writer_cmd *cmd)
{
    struct waiting_cmd *wait = CONTAINER_OF(cmd, struct waiting_cmd, cmd);

    wait->inner->run(wait->inner);
    pthread_mutex_lock(&wait->lock);
    wait->done = true;
    pthread_cond_signal(&wait->ran);
    pthread_mutex_unlock(&wait->lock);
}

void writer_run(struct writer_inbox *in, struct writer_cmd *cmd)
{
    struct waiting_cmd wait = {
        .cmd = {.run = run_waiting, .volume = cmd->volume, .at_once = cmd->at_once},
        .inner = cmd,
        .lock = PTHREAD_MUTEX_INITIALIZER,
        .ran = PTHREAD_COND_INITIALIZER,
    };

    if (atomic_load_explicit(&in->closed, memory_order_acquire)) {
        cmd->run(cmd);
        return;
    }
    CHECK(claimed != in); /* the writer thread would wait for itself */
    writer_post(in, &wait.cmd);
    pthread_mutex_lock(&wait.lock);
    while (!wait.done)
        pthread_cond_wait(&wait.ran, &wait.lock);
    pthread_mutex_unlock(&wait.lock);
    pthread_cond_destroy(&wait.ran);
    pthread_mutex_destroy(&wait.lock);
}

struct writer_call {
    struct writer_cmd cmd;
    struct volume *volume;
    int (*fn)(struct volume *v, void *arg);
    void *arg;
    int rc;
};

static void run_writer_call(struct writer_cmd *cmd)
{
    struct writer_call *c = CONTAINER_OF(cmd, struct writer_call, cmd);

    c->rc = c->fn(c->volume, c->arg);
}

int volume_on_writer(struct volume *v, int (*fn)(struct volume *v, void *arg), void *arg)
{
    struct writer_call c = {.cmd = {.run = run_writer_call, .volume = v}, .volume = v, .fn = fn, .arg = arg};

    writer_run(v->location->inbox, &c.cmd);
    return c.rc;
}

/* A call that its sender may cancel until the writer begins it. The sender frees a call that has run, and the writer frees one that
 * was cancelled. */
struct cancellable_call {
    struct writer_call call;
    pthread_mutex_t lock;
    pthread_cond_t ran;
    enum { CALL_QUEUED, CALL_RUNNING, CALL_DONE, CALL_CANCELLED } state;
};

static void free_cancellable(struct cancellable_call *c)
{
    volume_unref(c->call.volume);
    pthread_cond_destroy(&c->ran);
    pthread_mutex_destroy(&c->lock);
    free(c);
}

static void run_cancellable(struct writer_cmd *cmd)
{
    struct cancellable_call *c = CONTAINER_OF(cmd, struct cancellable_call, call.cmd);

    pthread_mutex_lock(&c->lock);
    bool cancelled = c->state == CALL_CANCELLED;

    c->state = CALL_RUNNING;
    pthread_mutex_unlock(&c->lock);
    if (cancelled) {
        free_cancellable(c);
        return;
    }
    run_writer_call(cmd);
    pthread_mutex_lock(&c->lock);
    c->state = CALL_DONE;
    pthread_cond_signal(&c->ran);
    pthread_mutex_unlock(&c->lock);
}

/* Waits until the call has run, or cancels it if the disk hangs while it is still queued. Returns false if it was cancelled. */
static bool wait_or_cancel(struct cancellable_call *c, const struct disk_monitor *monitor)
{
    pthread_mutex_lock(&c->lock);
    while (c->state != CALL_DONE && !(c->state == CALL_QUEUED && disk_monitor_hangs(monitor))) {
        struct timespec deadline = thread_deadline(DISK_TICK_MS);

        (void)thread_wait(&c->ran, &c->lock, &deadline);
    }
    bool done = c->state == CALL_DONE;

    if (!done)
        c->state = CALL_CANCELLED;
    pthread_mutex_unlock(&c->lock);
    return done;
}

int volume_try_on_writer(struct volume *v, int (*fn)(struct volume *v, void *arg), void *arg)
{
    struct disk_location *loc = v->location;

    if (!atomic_load(&loc->monitored) || atomic_load(&loc->inbox->closed))
        return volume_on_writer(v, fn, arg);
    if (disk_monitor_hangs(loc->monitor))
        return DFS_EUNAVAILABLE;
    struct cancellable_call *c = malloc(sizeof *c);

    if (c == NULL)
        return DFS_ENOMEM;
    *c = (struct cancellable_call){
        .call = {.cmd = {.run = run_cancellable, .volume = v}, .volume = v, .fn = fn, .arg = arg},
        .lock = PTHREAD_MUTEX_INITIALIZER,
        .ran = PTHREAD_COND_INITIALIZER,
    };
    CHECK(claimed != loc->inbox);
    volume_ref(v);
    writer_post(loc->inbox, &c->call.cmd);
    if (!wait_or_cancel(c, loc->monitor))
        return DFS_EUNAVAILABLE;
    int rc = c->call.rc;

    free_cancellable(c);
    return rc;
}

/* ---- the writer ---- */

void writer_inbox_claim(const struct writer_inbox *in)
{
    CHECK(claimed == NULL);
    claimed = in;
}

/* The roll call asks this about a writer that has stopped taking commands. Returns true if the disk may be the cause, so that the
 * writer does not count as stuck: the writer is awake, and its disk is slow or is not monitored. */
static bool waits_for_disk(struct roll_member *m)
{
    struct writer_inbox *in = CONTAINER_OF(m, struct writer_inbox, roll);
    struct disk_location *loc = in->location;

    if (atomic_load(&in->sleeping))
        return false;
    return !atomic_load(&loc->monitored) || disk_monitor_speed(loc->monitor) != DISK_FAST ||
           disk_monitor_has_old_call(loc->monitor);
}

void writer_inbox_join_roll_call(struct writer_inbox *in, struct disk_location *loc, const char *name)
{
    snprintf(in->roll.name, sizeof in->roll.name, "%s", name);
    in->roll.waits_for_disk = waits_for_disk;
    in->location = loc;
    roll_call_join(&in->roll, true);
}

void writer_inbox_leave_roll_call(struct writer_inbox *in)
{
    roll_call_leave(&in->roll);
}

bool writer_is_current(const struct writer_inbox *in)
{
    return claimed == in || atomic_load_explicit(&in->closed, memory_order_acquire);
}

bool writer_is_foreign(const struct writer_inbox *in)
{
    return claimed != NULL && claimed != in;
}

struct writer_cmd *writer_inbox_take(struct writer_inbox *in)
{
    struct writer_cmd *newest = atomic_exchange_explicit(&in->newest, NULL, memory_order_acquire), *first = NULL;

    roll_member_respond(&in->roll);
    while (newest != NULL) {
        struct writer_cmd *next = newest->next;
        newest->next = first;
        first = newest;
        newest = next;
    }
    return first;
}

bool writer_inbox_empty(const struct writer_inbox *in)
{
    return atomic_load_explicit(&in->newest, memory_order_relaxed) == NULL;
}

/* Waits for a signal, at most until clock_mono_ns() reaches end_ns. Returns 0 or DFS_ETIMEOUT. */
static int wait_locked(struct writer_inbox *in, uint64_t end_ns)
{
    if (end_ns == UINT64_MAX) {
        pthread_cond_wait(&in->wake, &in->lock);
        return 0;
    }
    struct timespec deadline = thread_deadline(0);
    uint64_t ns = (uint64_t)deadline.tv_nsec + end_ns - min_u64(end_ns, clock_mono_ns());

    deadline.tv_sec += (time_t)(ns / NS_PER_S);
    deadline.tv_nsec = (long)(ns % NS_PER_S);
    return thread_wait(&in->wake, &in->lock, &deadline);
}

void writer_inbox_sleep(struct writer_inbox *in, uint64_t end_ns)
{
    int rc = 0;

    pthread_mutex_lock(&in->lock);
    atomic_store(&in->sleeping, true);
    while (rc == 0 && atomic_load(&in->newest) == NULL)
        rc = wait_locked(in, end_ns);
    atomic_store(&in->sleeping, false);
    pthread_mutex_unlock(&in->lock);
}

void writer_inbox_close(struct writer_inbox *in)
{
    atomic_store_explicit(&in->closed, true, memory_order_release);
}
