/* The command queue of a data directory's writer thread. Senders need no other interface to the writer; append_queue.h says when
 * a command runs. Commands from one sender keep their order. Internal to the engine. */
#ifndef DFS_VOLUME_ENGINE_CORE_WRITER_INBOX_H
#define DFS_VOLUME_ENGINE_CORE_WRITER_INBOX_H

#include <stdint.h>

#include "volume/engine/writer_cmd.h"

struct disk_location;
struct writer_inbox;

/* DFS_ENOMEM. */
int writer_inbox_new(struct writer_inbox **out);
void writer_inbox_free(struct writer_inbox *in); /* NULL is fine */

/* ---- senders ---- */
/* Passes ownership of cmd to the writer, which may free it before the call returns. Any thread; never blocks. */
void writer_post(struct writer_inbox *in, struct writer_cmd *cmd);
/* The same, but a loop wakes the writer only at the end of its step. */
void writer_post_after_step(struct writer_inbox *in, struct writer_cmd *cmd);
/* Runs cmd->run on the writer thread and waits for it.  Not from a loop or the writer itself.  Once the inbox is closed, it is run
 * on the calling thread. */
void writer_run(struct writer_inbox *in, struct writer_cmd *cmd);
/* Runs fn(v, arg) in the same way, after the commands queued for v, and returns its result. */
int volume_on_writer(struct volume *v, int (*fn)(struct volume *v, void *arg), void *arg);
/* The same for a thread that also serves other disks. DFS_EUNAVAILABLE: the disk hangs, and fn was not called. DFS_ENOMEM. */
int volume_try_on_writer(struct volume *v, int (*fn)(struct volume *v, void *arg), void *arg);

/* ---- the writer ---- */
/* Declares the calling thread to be the writer. */
void writer_inbox_claim(const struct writer_inbox *in);
/* Between these two, the writer counts as stopped if it takes no commands although its disk keeps up (net/sys/roll_call.h). */
void writer_inbox_join_roll_call(struct writer_inbox *in, struct disk_location *loc, const char *name);
void writer_inbox_leave_roll_call(struct writer_inbox *in);
/* For CHECKs: returns whether the calling thread is the writer or the writer has ended, so that it may use the writer's state. */
bool writer_is_current(const struct writer_inbox *in);
/* Whether the calling thread is the writer of another data directory. */
bool writer_is_foreign(const struct writer_inbox *in);
/* Takes all posted commands, oldest first, linked by `next`. Returns NULL if there are none. */
struct writer_cmd *writer_inbox_take(struct writer_inbox *in);
bool writer_inbox_empty(const struct writer_inbox *in);
/* Waits until the inbox is not empty, or until clock_mono_ns() reaches end_ns.  UINT64_MAX is no limit. */
void writer_inbox_sleep(struct writer_inbox *in, uint64_t end_ns);
/* Called by the thread that joined the writer, after the writer has ended. */
void writer_inbox_close(struct writer_inbox *in);

#endif
