/* State that a store shares with its directories and volumes: its options, its epoch, and change notifications for loops. It
 * does not depend on directories or volumes, so every part of the engine may use it. Internal to the engine. */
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

/* A loop that reads and writes. */
struct store_loop {
    struct loop *loop;
    struct epoch_slot *slot;
    struct loop_msg nudge; /* wakes an idle loop, so that retired objects can be freed */
    atomic_bool nudged;
};

struct store_watcher {
    struct loop_msg msg;
    struct loop *loop;
    void (*fn)(void *arg);
    void *arg;
    atomic_bool posted;
};

struct store_shared {
    struct store_options options; /* fixed */
    struct shard_source shard_source; /* fixed once volumes are loaded; zeros if there is none */
    struct epoch *epoch;
    _Atomic uint64_t size_limit_bytes;
    atomic_bool preallocates;
    atomic_bool stopping;
    pthread_mutex_t preallocating; /* taken alone: see preallocate.c */
    struct write_cache write_cache;

    /* Private. These arrays only grow, and are read without the lock. */
    pthread_mutex_t lock; /* taken alone */
    atomic_uint loop_count;
    struct store_loop *loops[STORE_LOOPS_MAX];
    atomic_uint watcher_count;
    struct store_watcher watchers[STORE_WATCHERS_MAX];
};

/* s must be zeroed; o is copied. Call shared_release() even after DFS_ENOMEM. */
int shared_init(struct store_shared *s, const struct store_options *o);
/* Frees the objects still retired in the epoch, so the directories must outlive this call. All reads and writes must have ended. */
void shared_release(struct store_shared *s);

/* Any thread. */
static inline uint64_t shared_size_limit(const struct store_shared *s)
{
    return atomic_load_explicit(&s->size_limit_bytes, memory_order_relaxed);
}

/* Registers the loop with the epoch, on the loop's own thread.  DFS_ENOMEM; DFS_ENOSPC: too many. */
int shared_attach_loop(struct store_shared *s, struct loop *loop);
/* Makes every attached loop take a step soon.  Any thread. */
void shared_nudge_loops(struct store_shared *s);

/* fn(arg) runs on `loop` after shared_changed(), once for any number of calls.  At most STORE_WATCHERS_MAX; any thread. */
void shared_watch(struct store_shared *s, struct loop *loop, void (*fn)(void *arg), void *arg);
/* Signals that something reported in heartbeats has changed. Any thread; never blocks. */
void shared_changed(struct store_shared *s);

#endif
