/* What the writer thread of a data directory keeps for one volume: the commands that wait, the batches in flight, and how far the
 * data file (.dat) is flushed, zeroed and preallocated.  A *batch* is a group of writes that are appended together, and it is *in
 * flight* until they are answered.  struct volume embeds this state, and append/append_queue.h describes the writer.  Internal to
 * the engine. */
#ifndef DFS_VOLUME_ENGINE_BASE_VOLUME_APPENDS_H
#define DFS_VOLUME_ENGINE_BASE_VOLUME_APPENDS_H

#include <stdatomic.h>
#include <stdint.h>

struct append_batch;
struct volume;
struct writer_cmd;

/* The most batches that one volume can have in flight. */
#define APPEND_FLIGHTS_MAX 4u

/* The writes and commands that wait for one volume, and its batches in flight.  Initially zero; writer thread only. */
struct volume_appends {
    struct writer_cmd *head, *tail;                   /* waiting, in order of arrival */
    bool listed;                                      /* the volume is in the writer's list of those with work to do */
    bool held;                                        /* a vacuum swaps files: nothing is written until append_queue_unhold() */
    struct volume *next;                              /* the next in that list, or in the list of volumes that wait for the disk */
    uint64_t arrived_bytes;                           /* bytes of the writes queued since a batch last emptied the queue */
    struct append_batch *flights[APPEND_FLIGHTS_MAX]; /* in flight, the oldest first */
    uint32_t flight_count;
    atomic_uint direct_pauses; /* while this is above 0, no write with O_DIRECT begins (direct_pause()); any thread */
    uint64_t synced_pos;       /* all bytes before this offset are known to be on the disk */
    uint64_t zero_end;         /* zeros were written ahead of the data up to this offset, to make flushes cheaper: zero_ahead.h */
    uint64_t zero_step;        /* how many zeros are written ahead next time; 0 = none were yet */
    uint32_t zero_pause;       /* so many further batches get no zeros ahead */
    uint64_t room_end;         /* blocks were preallocated up to here, ahead of large appends (preallocate.h); 0 = none were */
    uint64_t room_step;        /* how many bytes are preallocated next time; 0 = the initial step */
    _Atomic uint64_t trimmed_pos; /* where the data ended when volume_trim() last freed the blocks beyond it; any thread */
};

/* Resets what the writer knows of the .dat, after loading, vacuum or closing has changed its length or replaced it.  Only the bytes
 * before synced_pos then count as flushed, and nothing counts as zeroed or preallocated. */
static inline void volume_appends_moved(struct volume_appends *a, uint64_t synced_pos)
{
    a->synced_pos = synced_pos;
    a->zero_end = 0;
    a->room_end = 0;
    atomic_store(&a->trimmed_pos, 0);
}

#endif
