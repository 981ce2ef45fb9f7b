/* The command queue of a data directory's writer thread. Internal to the engine.
 *
 * Only the writer changes an open volume, so that state needs no lock. Every other thread sends it a command (writer_cmd.h) in one
 * of three ways:
 *
 *   writer_post()                      returns at once; event loops use only this and writer_post_after_step()
 *   writer_run(), volume_on_writer()   wait until the command has run
 *   volume_try_on_writer()             waits too, but gives up if the disk hangs before the command has begun
 *
 * Commands from one sender keep their order, and append/append_queue.h says when each runs. Senders need no other interface to the
 * writer, which is why layers below append/ can use it. After the writer has ended, the inbox is *closed*, and the calls that wait
 * run their commands on the calling thread. */
#ifndef DFS_VOLUME_ENGINE_CORE_WRITER_INBOX_H
#define DFS_VOLUME_ENGINE_CORE_WRITER_INBOX_H

#include <stdint.h>

#include "volume/engine/writer_cmd.h"

struct disk_location;
struct writer_inbox;

/* Creates an empty inbox. Returns 0 or DFS_ENOMEM. */
int writer_inbox_new(struct writer_inbox **out);
void writer_inbox_free(struct writer_inbox *in); /* NULL is allowed */

/* ---- senders ---- */
/* Passes ownership of cmd to the writer, which may free it before the call returns. Any thread; never blocks. */
void writer_post(struct writer_inbox *in, struct writer_cmd *cmd);
/* Like writer_post(), but an event loop wakes the writer only after it has handled all its ready events, so that the writes from
 * those events can be appended together. */
void writer_post_after_step(struct writer_inbox *in, struct writer_cmd *cmd);
/* Runs cmd->run on the writer thread, and waits for it. A loop or the writer itself must not call this. Once the inbox is closed,
 * the command runs on the calling thread. */
void writer_run(struct writer_inbox *in, struct writer_cmd *cmd);
/* Runs fn(v, arg) like writer_run(), after the commands that are queued for v, and returns its result. */
int volume_on_writer(struct volume *v, int (*fn)(struct volume *v, void *arg), void *arg);
/* Like volume_on_writer(), for a thread that also serves other disks and so must not wait for one that hangs. Returns the result of
 * fn. If fn was not called, returns DFS_EUNAVAILABLE because the disk hangs, or DFS_ENOMEM. */
int volume_try_on_writer(struct volume *v, int (*fn)(struct volume *v, void *arg), void *arg);

/* ---- the writer ---- */
/* Declares the calling thread to be the writer. */
void writer_inbox_claim(const struct writer_inbox *in);
/* Begin and end the watch for a stuck writer (net/sys/roll_call.h). Between these two calls, the writer counts as stopped if it
 * takes no commands although its disk keeps up. */
void writer_inbox_join_roll_call(struct writer_inbox *in, struct disk_location *loc, const char *name);
void writer_inbox_leave_roll_call(struct writer_inbox *in);
/* Returns whether the calling thread may use the writer's state: it is the writer, or the writer has ended. For assertions. */
bool writer_is_current(const struct writer_inbox *in);
/* Returns whether the calling thread is the writer of another data directory. */
bool writer_is_foreign(const struct writer_inbox *in);
/* Takes all posted commands, oldest first, linked by `next`. Returns NULL if there are none. */
struct writer_cmd *writer_inbox_take(struct writer_inbox *in);
bool writer_inbox_empty(const struct writer_inbox *in);
/* Waits until the inbox is not empty, or until clock_mono_ns() reaches end_ns.  With UINT64_MAX it has no timeout. */
void writer_inbox_sleep(struct writer_inbox *in, uint64_t end_ns);
/* Closes the inbox. The thread that joined the writer calls this after the writer has ended. */
void writer_inbox_close(struct writer_inbox *in);

#endif
