/* The state that a store shares with its directories and volumes. Internal to the engine.
 *
 * The options travel down through this struct, and notifications travel up: any layer calls shared_changed(), and the server's
 * watchers then run on their event loops. The struct also has the store's epoch (base/epoch.h), which frees the memory that loops
 * read without a lock. It does not depend on directories or volumes, so every part of the engine may use it.
 *
 * An object that is no longer reachable is *retired*. The epoch frees it once each loop has taken a *step*, one pass over its
 * events. */
#ifndef DFS_VOLUME_ENGINE_CORE_STORE_SHARED_H
#define DFS_VOLUME_ENGINE_CORE_STORE_SHARED_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

#include "net/sys/loop.h"
#include "volume/engine/base/epoch.h"
#include "volume/engine/cache/write_cache.h"
#include "volume/engine/shard_source.h"
#include "volume/engine/store.h"

#define STORE_LOOPS_MAX (EPOCH_THREADS_MAX)
#define STORE_WATCHERS_MAX 4

/* An event loop that reads and writes records, and therefore takes part in the epoch. */
struct store_loop {
    struct loop *loop;
    struct epoch_slot *slot;
    struct loop_msg nudge; /* wakes an idle loop, so that retired objects can be freed */
    atomic_bool nudged;
};

/* A callback that shared_watch() has registered. */
struct store_watcher {
    struct loop_msg msg;
    struct loop *loop;
    void (*fn)(void *arg);
    void *arg;
    atomic_bool posted; /* `msg` is in the loop's queue */
};

struct store_shared {
    struct store_options options; /* constant after shared_init() */
    struct shard_source shard_source; /* constant once volumes are loaded; zeroed if the store has no source of shards */
    struct epoch *epoch;
    _Atomic uint64_t size_limit_bytes;
    atomic_bool preallocates;
    atomic_bool stopping;
    pthread_mutex_t preallocating; /* serializes the preallocation of disk space; never held together with another lock */
    struct write_cache write_cache;

    /* Private. These arrays only grow, and are read without the lock. */
    pthread_mutex_t lock; /* never held together with another lock */
    atomic_uint loop_count;
    struct store_loop *loops[STORE_LOOPS_MAX];
    atomic_uint watcher_count;
    struct store_watcher watchers[STORE_WATCHERS_MAX];
};

/* Initializes s, which must be zeroed, with a copy of *o. Call shared_release() even after DFS_ENOMEM. */
int shared_init(struct store_shared *s, const struct store_options *o);
/* Releases s. This frees the objects that are still retired in the epoch, so the directories must outlive the call. All reads and
 * writes must have ended. */
void shared_release(struct store_shared *s);

/* Returns the current size limit of volumes. Any thread. */
static inline uint64_t shared_size_limit(const struct store_shared *s)
{
    return atomic_load_explicit(&s->size_limit_bytes, memory_order_relaxed);
}

/* Registers the loop with the epoch. Call it on the loop's own thread. Returns 0, DFS_ENOMEM, or DFS_ENOSPC if there are too many
 * loops. */
int shared_attach_loop(struct store_shared *s, struct loop *loop);
/* Makes every attached loop take a step soon, so that an idle loop does not keep retired objects from being freed. Any thread. */
void shared_nudge_loops(struct store_shared *s);

/* Registers fn(arg) to run on `loop` after shared_changed(). Changes that come before it runs share one call. A store has at most
 * STORE_WATCHERS_MAX watchers. Any thread. */
void shared_watch(struct store_shared *s, struct loop *loop, void (*fn)(void *arg), void *arg);
/* Schedules the callbacks of shared_watch(). Call it when a volume, shard or directory has changed its state, so that the server
 * tells the masters. Any thread; never blocks. */
void shared_changed(struct store_shared *s);

#endif
