/* The writer of one disk location: a queue that any thread may put writes and commands into, and one thread that takes them out.
 *
 * A buffered write can always block, so none is done on a loop.  One thread for each location appends for all its volumes, in
 * exchange for batches, group commit and an order that everyone agrees on.  The queue is bounded by what its callers have admitted:
 * staged bodies (stage.h) and connections.
 *
 * A batch is under way from the assignment of offsets to the answer.  A volume has one batch being written and one sync at a
 * time, and the two overlap.  What comes meanwhile waits in volume->appends and makes the next batch, and the next sync covers
 * all that is written by then: that is the group commit.  Where flushes seek, flush_round.h decides instead.  Batches end in the
 * order of their places, and one that fails takes those behind it along.  A batch is put aside while too much is dirty
 * (writeback.h) or it waits for direct writes (direct.h); those of other volumes go on.  A command waits until nothing is under way
 * in the whole location, or in its volume if it names one, and runs in order with the writes queued before it.
 * Internal to the engine. */
#ifndef DFS_VOLUME_ENGINE_APPEND_APPEND_QUEUE_H
#define DFS_VOLUME_ENGINE_APPEND_APPEND_QUEUE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "volume/engine/writer_cmd.h"

struct append_batch;
struct append_queue;
struct disk_location;
struct volume;

/* Starts the writer thread, which takes from loc->inbox.  DFS_ENOMEM, DFS_ENOTHREAD. */
int append_queue_new(struct disk_location *loc, struct append_queue **out);
/* Answers what is queued (as its mode says), then ends the thread.  The volumes stay open. */
void append_queue_stop(struct append_queue *q);
void append_queue_free(struct append_queue *q);

/* Batches of one volume under way. */
#define APPEND_FLIGHTS_MAX 4u

/* What waits for one volume and what is under way to it.  Part of struct volume; zero at first; writer thread only. */
struct volume_appends {
    struct writer_cmd *head, *tail; /* waiting, in order of arrival */
    bool listed;                    /* stands in the queue's list of volumes with something to do */
    bool held;                      /* a vacuum swaps files: nothing is written until append_queue_unhold() */
    struct volume *next;            /* in that list, or in that of those who wait for the disk */
    uint64_t arrived_bytes;         /* of bodies, since a batch last took all that waited */
    struct append_batch *flights[APPEND_FLIGHTS_MAX]; /* under way, the oldest first */
    uint32_t flight_count;
    atomic_uint direct_pauses;      /* direct_pause(); any thread */
    uint64_t synced_pos;            /* all before it is known to be on the disk */
    uint64_t zero_end;              /* from the end of data to here the file is zeros: zero_ahead.h; 0 or less: it is not longer */
    uint64_t zero_step;             /* how many are written next time; 0 = none were yet */
    uint32_t zero_pause;            /* batches that are still to go without */
    uint64_t room_end;              /* blocks were asked for up to here, ahead of large appends: preallocate.h; 0 = none were */
    uint64_t room_step;             /* how many bytes of them next time; 0 = as at first */
    _Atomic uint64_t trimmed_pos;   /* the end of the data at the last volume_trim() of this file; any thread */
};

/* From a command of the volume: what comes for it waits, until unhold.  Writer thread. */
void append_queue_hold(struct volume *v);
/* From a command that runs at once. */
void append_queue_unhold(struct volume *v);
/* The length of the .dat, or the file itself, has changed under the writer's feet (load, vacuum, close): nothing of it counts as
 * synced before synced_pos. */
static inline void volume_appends_moved(struct volume_appends *a, uint64_t synced_pos)
{
    a->synced_pos = synced_pos;
    a->zero_end = 0;
    a->room_end = 0;
    atomic_store(&a->trimmed_pos, 0);
}

#endif
