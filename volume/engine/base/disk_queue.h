/* A fair queue (net/load/fair_queue.h) in front of the disk of a data directory.
 *
 * A request takes a *turn* before it uses the disk.  The queue admits only a limited *cost* (disk work) at a time, so the other
 * requests wait here, and not in the device.  Here each *tenant*, such as a bucket or a collection, gets an equal share.  A turn
 * has these states:
 *
 *   disk_queue_enter() -> waiting -> start() -> running -> disk_queue_leave() or disk_queue_abandon()
 *                            '-> disk_queue_cancel()
 *
 * Each directory has one queue for uncached reads, and one for each class of uploads: small, large and replicated.  So writes that
 * hang, or that wait for a silent replica, cannot hold up the other classes.  volume/DESIGN.md has the rules.  Times are those of
 * clock_mono_ms().  Any thread. */
#ifndef DFS_VOLUME_ENGINE_BASE_DISK_QUEUE_H
#define DFS_VOLUME_ENGINE_BASE_DISK_QUEUE_H

#include <pthread.h>

#include "net/load/fair_queue.h"

/* A request's turn at the disk.  Its owner zeroes it, and sets `start` and the public fields of `ticket`, such as the tenant. */
struct disk_turn {
    struct fair_ticket ticket;
    /* Called when the wait has ended.  It runs on any thread under the queue's lock, so it must only hand the request on. */
    void (*start)(struct disk_turn *turn);
    uint64_t entered_ms; /* private */
};

/* All fields are private. */
struct disk_queue {
    pthread_mutex_t lock;
    pthread_cond_t passed; /* signalled when a turn of disk_queue_pass() has come */
    struct fair_queue fair;
    bool is_draining;
    uint64_t served_ms;    /* when a turn last ended */
    uint64_t saturated_ms; /* when a turn last ended while others waited, which shows that the disk is busy and not hanging */
    uint64_t slowest_ms;   /* the longest time from start to end among the last few turns */
};

/* Initializes the queue, which must not move afterwards. */
void disk_queue_init(struct disk_queue *q, struct fair_queue_options options);
/* Starts all turns that wait, and makes later ones start at once.  Call it before the threads that serve the turns are ended. */
void disk_queue_drain(struct disk_queue *q);
/* Releases a queue that nobody uses any more. */
void disk_queue_release(struct disk_queue *q);

/* Asks for a turn.  Returns true if the turn has begun.  Otherwise start() is called once, perhaps before this returns. */
bool disk_queue_enter(struct disk_queue *q, struct disk_turn *turn);
/* Ends a turn that has begun. */
void disk_queue_leave(struct disk_queue *q, struct disk_turn *turn);
/* Ends a turn that has begun, because its client has given up.  The tenant's other old requests will probably be given up too, so
 * its newest ones are served first for a while. */
void disk_queue_abandon(struct disk_queue *q, struct disk_turn *turn);
/* Withdraws a turn that waits, because its client has left.  Returns false, and does nothing, if it does not wait. */
bool disk_queue_cancel(struct disk_queue *q, struct disk_turn *turn);
/* Blocks a background thread that does its own I/O until its tenant's turn comes, and charges `cost` to that tenant.  The tenant's
 * share of the disk is at least 1/parts of what all others get together.  The wait also ends if the disk serves nobody for a
 * second.  Do not call it on an event loop. */
void disk_queue_pass(struct disk_queue *q, uint64_t tenant, uint64_t cost, uint32_t parts);

/* Returns whether the turn is making progress: the disk has served somebody since since_ms, and this turn does not take far longer
 * than the others. */
bool disk_queue_is_moving(struct disk_queue *q, const struct disk_turn *turn, uint64_t since_ms);
/* Returns the longest time that one of the last few turns took, if the disk has served somebody since since_ms while others waited.
 * Otherwise returns 0. */
uint64_t disk_queue_saturated_service_ms(struct disk_queue *q, uint64_t since_ms);
/* Returns the number of turns that wait. */
uint32_t disk_queue_waiting(struct disk_queue *q);

#endif
