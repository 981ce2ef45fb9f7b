/* Sets up the state that a store shares with its directories, and delivers change notifications to loops.
 *
 * Event loops read the store without a lock, so the *epoch* (base/epoch.h) frees an old object only after each loop has taken a
 * *step*, one pass over its events. A *nudge* wakes an idle loop so that it takes one.
 *
 * Both a nudge and a notification are a message that is embedded in its receiver. A flag says whether the message is in the loop's
 * queue, so it is posted at most once at a time, and posting never allocates or fails. */
#include "volume/engine/core/store_shared.h"

#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"

int shared_init(struct store_shared *s, const struct store_options *o)
{
    s->options = *o;
    atomic_init(&s->size_limit_bytes, o->size_limit_bytes);
    pthread_mutex_init(&s->preallocating, NULL);
    pthread_mutex_init(&s->lock, NULL);
    write_cache_init(&s->write_cache, "", o->dir_count);
    return epoch_new(&s->epoch);
}

void shared_release(struct store_shared *s)
{
    CHECK(atomic_load(&s->stopping));
    for (unsigned i = 0; i < atomic_load(&s->loop_count); i++) {
        epoch_unregister(s->epoch, s->loops[i]->slot);
        free(s->loops[i]);
    }
    epoch_free(s->epoch);
    write_cache_release(&s->write_cache);
    pthread_mutex_destroy(&s->lock);
    pthread_mutex_destroy(&s->preallocating);
}

/* ---- loops ---- */

/* Reports to the epoch, at each step of a loop, that the loop no longer holds pointers from its earlier steps. */
static void on_loop_step(void *arg)
{
    epoch_quiescent(((struct store_loop *)arg)->slot);
}

/* Allows the next nudge. The message needs no other effect, because its purpose is to make the loop take a step. */
static void on_nudge(struct loop_msg *msg)
{
    struct store_loop *l = CONTAINER_OF(msg, struct store_loop, nudge);

    atomic_store_explicit(&l->nudged, false, memory_order_release);
}

int shared_attach_loop(struct store_shared *s, struct loop *loop)
{
    struct store_loop *l = calloc(1, sizeof *l);
    unsigned n;
    int rc;

    if (l == NULL)
        return DFS_ENOMEM;
    l->loop = loop;
    l->nudge.run = on_nudge;
    rc = epoch_register(s->epoch, &l->slot);
    if (rc != 0) {
        free(l);
        return rc;
    }
    pthread_mutex_lock(&s->lock);
    n = atomic_load(&s->loop_count);
    rc = n < STORE_LOOPS_MAX ? loop_on_step(loop, on_loop_step, l) : DFS_ENOSPC;
    if (rc == 0) {
        s->loops[n] = l;
        atomic_store_explicit(&s->loop_count, n + 1, memory_order_release);
    }
    pthread_mutex_unlock(&s->lock);
    if (rc != 0) {
        epoch_unregister(s->epoch, l->slot);
        free(l);
    }
    return rc;
}

void shared_nudge_loops(struct store_shared *s)
{
    unsigned n = atomic_load_explicit(&s->loop_count, memory_order_acquire);

    if (atomic_load(&s->stopping))
        return; /* the loops have ended, or will end without a nudge */
    for (unsigned i = 0; i < n; i++)
        if (!atomic_exchange_explicit(&s->loops[i]->nudged, true, memory_order_acq_rel))
            loop_post(s->loops[i]->loop, &s->loops[i]->nudge);
}

/* ---- notifications ---- */

static void on_watcher(struct loop_msg *msg)
{
    struct store_watcher *w = CONTAINER_OF(msg, struct store_watcher, msg);

    /* Clear the flag first, so that a change from now on causes another notification. */
    atomic_store(&w->posted, false);
    w->fn(w->arg);
}

void shared_watch(struct store_shared *s, struct loop *loop, void (*fn)(void *arg), void *arg)
{
    struct store_watcher *w;
    unsigned n;

    pthread_mutex_lock(&s->lock);
    n = atomic_load(&s->watcher_count);
    CHECK(n < STORE_WATCHERS_MAX);
    w = &s->watchers[n];
    w->loop = loop;
    w->fn = fn;
    w->arg = arg;
    w->msg.run = on_watcher;
    atomic_store_explicit(&s->watcher_count, n + 1, memory_order_release);
    pthread_mutex_unlock(&s->lock);
}

void shared_changed(struct store_shared *s)
{
    unsigned n = atomic_load_explicit(&s->watcher_count, memory_order_acquire);

    if (atomic_load(&s->stopping))
        return;
    for (unsigned i = 0; i < n; i++)
        if (!atomic_exchange(&s->watchers[i].posted, true))
            loop_post(s->watchers[i].loop, &s->watchers[i].msg);
}
