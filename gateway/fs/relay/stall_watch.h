/* Keeps the writes to stalled collections from using up the memory of the peer port.  A few of them go on trying.  The
 * others are *parked*: they give up their data, and end when it is worth sending them again.  The relay's loop. */
#ifndef DFS_GATEWAY_FS_RELAY_STALL_WATCH_H
#define DFS_GATEWAY_FS_RELAY_STALL_WATCH_H

#include "gateway/service/grant_pool.h"

/* Its owner zeroes it once. */
struct watched_write {
    struct grant_pool *pool;
    const char *collection; /* borrowed while it is watched */
    uint32_t bytes;
    uint64_t deadline_ms; /* at which it ends if it is parked */
    /* The owner cancels the write, and frees its data. */
    void (*park)(struct watched_write *w);
    /* For a parked write, which is no longer watched.  The owner tells the mount to send it again. */
    void (*repeat)(struct watched_write *w);

    /* private */
    struct stall_watch *watch;
    bool is_parked;
    TAILQ_ENTRY(watched_write) link;
};

/* Private. */
struct stall_watch {
    TAILQ_HEAD(, watched_write) writes; /* the oldest first */
    struct loop_timer timer;
};

/* The watch must not move afterwards. */
void stall_watch_init(struct stall_watch *s, struct loop *loop);
/* After all writes have been removed. */
void stall_watch_release(struct stall_watch *s);
/* Watches a write that has begun.  Its callbacks run from a timer, and must remove no other write. */
void stall_watch_add(struct stall_watch *s, struct watched_write *w);
/* Does nothing if the write is not watched. */
void stall_watch_remove(struct watched_write *w);

#endif
