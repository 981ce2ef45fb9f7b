/* The writer's state for one volume: the commands that wait, the batches in flight, and how far the .dat is flushed, zeroed and
 * preallocated.  struct volume embeds it, and append/append_queue.h describes the writer.  Internal to the engine. */
#ifndef DFS_VOLUME_ENGINE_BASE_VOLUME_APPENDS_H
#define DFS_VOLUME_ENGINE_BASE_VOLUME_APPENDS_H

#include <stdatomic.h>
#include <stdint.h>

struct append_batch;
struct volume;
struct writer_cmd;

/* Batches of one volume under way. */
#define APPEND_FLIGHTS_MAX 4u

/* What waits for one volume and what is under way to it.  Part of struct volume; zero at first; writer thread only. */
struct volume_appends {
    struct writer_cmd *head, *tail;                   /* waiting, in order of arrival */
    bool listed;                                      /* stands in the queue's list of volumes with something to do */
    bool held;                                        /* a vacuum swaps files: nothing is written until append_queue_unhold() */
    struct volume *next;                              /* in that list, or in that of those who wait for the disk */
    uint64_t arrived_bytes;                           /* of bodies, since a batch last took all that waited */
    struct append_batch *flights[APPEND_FLIGHTS_MAX]; /* under way, the oldest first */
    uint32_t flight_count;
    atomic_uint direct_pauses;    /* direct_pause(); any thread */
    uint64_t synced_pos;          /* all before it is known to be on the disk */
    uint64_t zero_end;            /* from the end of data to here the file is zeros: zero_ahead.h; 0 or less: it is not longer */
    uint64_t zero_step;           /* how many are written next time; 0 = none were yet */
    uint32_t zero_pause;          /* batches that are still to go without */
    uint64_t room_end;            /* blocks were asked for up to here, ahead of large appends: preallocate.h; 0 = none were */
    uint64_t room_step;           /* how many bytes of them next time; 0 = as at first */
    _Atomic uint64_t trimmed_pos; /* the end of the data at the last volume_trim() of this file; any thread */
};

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
