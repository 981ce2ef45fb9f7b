/* A fair queue (net/load/fair_queue.h) before the disk of a data directory.  Each directory has one for uncached reads,
 * and one for each lane of uploads, so that neither hanging writes nor a silent peer can hold up the others.
 * volume/DESIGN.md has the rules.  Times are those of clock_mono_ms().  Any thread. */
#ifndef DFS_VOLUME_ENGINE_BASE_DISK_QUEUE_H
#define DFS_VOLUME_ENGINE_BASE_DISK_QUEUE_H

#include <pthread.h>

#include "net/load/fair_queue.h"

/* A request's turn at the disk.  Its owner zeroes it, and sets `start` and the public fields of the ticket. */
struct disk_turn {
    struct fair_ticket ticket;
    /* The wait has ended.  It runs on any thread under the queue's lock, so it only hands the request on. */
    void (*start)(struct disk_turn *turn);
    uint64_t entered_ms; /* private */
};

/* All of it is private. */
struct disk_queue {
    pthread_mutex_t lock;
    pthread_cond_t passed; /* a turn of disk_queue_pass() has come */
    struct fair_queue fair;
    bool is_draining;
    uint64_t served_ms;    /* when a turn last ended */
    uint64_t saturated_ms; /* when one last did so while others waited */
    uint64_t slowest_ms;   /* the longest service among the last few turns */
};

/* The queue must not move afterwards. */
void disk_queue_init(struct disk_queue *q, struct fair_queue_options options);
/* Starts all turns that wait, and later ones at once.  It precedes the end of the threads that serve them. */
void disk_queue_drain(struct disk_queue *q);
/* Nobody uses the queue any more. */
void disk_queue_release(struct disk_queue *q);

/* Returns true if the turn has begun.  Otherwise start() is called once, perhaps before this returns. */
bool disk_queue_enter(struct disk_queue *q, struct disk_turn *turn);
/* Ends a turn that has begun. */
void disk_queue_leave(struct disk_queue *q, struct disk_turn *turn);
/* The same because its client has given up: see fair_queue_abandon(). */
void disk_queue_abandon(struct disk_queue *q, struct disk_turn *turn);
/* Withdraws a turn that waits, because its client has left.  Returns false, and does nothing, if it does not wait. */
bool disk_queue_cancel(struct disk_queue *q, struct disk_turn *turn);
/* For a thread that does its own I/O: waits for its tenant's turn, and charges the cost.  The tenant gets at least one
 * part for each `parts` that all others get together.  The wait also ends when the disk serves nobody.  Not on a loop. */
void disk_queue_pass(struct disk_queue *q, uint64_t tenant, uint64_t cost, uint32_t parts);

/* Whether the disk has served somebody since then, and this turn does not take far longer than the others. */
bool disk_queue_is_moving(struct disk_queue *q, const struct disk_turn *turn, uint64_t since_ms);
/* The longest service among the last few turns, or 0 unless the disk has served somebody since then while others waited. */
uint64_t disk_queue_saturated_service_ms(struct disk_queue *q, uint64_t since_ms);
/* The number of turns that wait. */
uint32_t disk_queue_waiting(struct disk_queue *q);

#endif
