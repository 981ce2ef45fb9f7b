/* The writer of one data directory: a queue that any thread may put writes and commands into, and one thread that takes them out.
 *
 * A buffered write can always block, so none is done on an event loop.  One thread appends for all volumes of the directory, which
 * gives batches, group commit and an order that everyone agrees on.  The queue has no limit of its own.  It is bounded by what its
 * callers have admitted: the connections, and the request bodies that are held in memory or temporary files (stage.h).
 *
 * A *batch* is a group of writes to one volume, which passes through these steps:
 *   1. The writer checks the writes that wait in volume->appends, and gives each record its offset.  From here until its writes are
 *      answered, the batch is *in flight* (in the source also "under way").
 *   2. It writes the records to the .dat in turns, and serves the other volumes in between.
 *   3. The file is flushed if the durability mode requires that, usually by a syncer thread.
 *   4. The writer publishes the records in the map and the .idx, and answers each write on its event loop.
 *
 * A volume has one batch being written and one flush at a time, and the two overlap.  The writes that arrive meanwhile form the
 * next batch, and the next flush covers all that is written by then: that is the group commit.  On a disk whose flushes seek,
 * flush_round.h decides when to flush instead.  A batch is postponed while too many pages are dirty (cache/writeback.h) or while it
 * waits for direct writes (direct.h), and the batches of other volumes go on.
 *
 * Batches end in the order of their offsets.  Readers see nothing of a batch before step 4, so one that fails is undone by
 * truncating the file, and those behind it fail too.  Step 3 flushes only the .dat, so a crash can leave records without index
 * entries, which recovery restores (open/DESIGN.md).
 *
 * A *command* is a function that must run between batches, such as the swap of a vacuum.  It waits until nothing is in flight in
 * the whole directory, or in its volume if it names one, and runs in order with the writes queued before it.  Internal to the
 * engine. */
#ifndef DFS_VOLUME_ENGINE_APPEND_APPEND_QUEUE_H
#define DFS_VOLUME_ENGINE_APPEND_APPEND_QUEUE_H

#include "volume/engine/writer_cmd.h"

struct append_queue;
struct disk_location;
struct volume;

/* Starts the writer thread, which takes its work from loc->inbox.  Returns 0, DFS_ENOMEM or DFS_ENOTHREAD. */
int append_queue_new(struct disk_location *loc, struct append_queue **out);
/* Completes the queued writes, each as its durability mode requires, then ends the thread and closes the inbox.  The volumes stay
 * open. */
void append_queue_stop(struct append_queue *q);
void append_queue_free(struct append_queue *q);

/* Holds the volume: its writes and commands wait until append_queue_unhold().  Call it from a command for that volume, so that no
 * batch is in flight.  Writer thread. */
void append_queue_hold(struct volume *v);
/* Lets the writes and commands of a held volume run again.  Call it from a command that has `at_once` set, which skips the volume's
 * queue.  Any other command for the volume would itself be held. */
void append_queue_unhold(struct volume *v);

#endif
