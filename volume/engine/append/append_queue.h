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

#include "volume/engine/writer_cmd.h"

struct append_queue;
struct disk_location;
struct volume;

/* Starts the writer thread, which takes from loc->inbox.  DFS_ENOMEM, DFS_ENOTHREAD. */
int append_queue_new(struct disk_location *loc, struct append_queue **out);
/* Answers what is queued (as its mode says), then ends the thread.  The volumes stay open. */
void append_queue_stop(struct append_queue *q);
void append_queue_free(struct append_queue *q);

/* From a command of the volume: what comes for it waits, until unhold.  Writer thread. */
void append_queue_hold(struct volume *v);
/* From a command that runs at once. */
void append_queue_unhold(struct volume *v);

#endif
