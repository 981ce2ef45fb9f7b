/* The way to the writer thread of a data folder.  Senders need this and nothing else of the writer; append_queue.h says when a
 * command runs.  The commands of one sender keep their order.  Internal to the engine. */
#ifndef DFS_VOLUME_ENGINE_APPEND_WRITER_INBOX_H
#define DFS_VOLUME_ENGINE_APPEND_WRITER_INBOX_H

#include <stdbool.h>

#include "volume/engine/writer_cmd.h"

struct writer_inbox;

/* DFS_ENOMEM. */
int writer_inbox_new(struct writer_inbox **out);
void writer_inbox_free(struct writer_inbox *in); /* NULL is fine */

/* ---- senders ---- */
/* cmd belongs to the writer from here on, and may be gone when the call returns.  Any thread; never blocks. */
void writer_post(struct writer_inbox *in, struct writer_cmd *cmd);
/* The same, but a loop wakes the writer only at the end of its step. */
void writer_post_after_step(struct writer_inbox *in, struct writer_cmd *cmd);
/* Runs cmd->run on the writer thread and waits for it.  Not from a loop or the writer itself.  Once the inbox is closed, it is run
 * on the calling thread. */
void writer_run(struct writer_inbox *in, struct writer_cmd *cmd);
/* The same for fn(v, arg), behind what is queued for v; returns what fn does. */
int volume_on_writer(struct volume *v, int (*fn)(struct volume *v, void *arg), void *arg);
/* The same for a thread that serves other disks too.  DFS_EUNAVAILABLE: the disk hangs, and fn is not called.  DFS_ENOMEM. */
int volume_try_on_writer(struct volume *v, int (*fn)(struct volume *v, void *arg), void *arg);

/* ---- the writer ---- */
/* The calling thread is the writer. */
void writer_inbox_claim(const struct writer_inbox *in);
/* Whether the calling thread may touch what is the writer's: it is the writer, or that has ended.  For CHECKs. */
bool writer_is_current(const struct writer_inbox *in);
/* All that was posted, oldest first, linked by `next`; NULL: nothing. */
struct writer_cmd *writer_inbox_take(struct writer_inbox *in);
bool writer_inbox_empty(const struct writer_inbox *in);
/* Waits until it is not empty. */
void writer_inbox_sleep(struct writer_inbox *in);
/* The writer has ended; called by the thread that joined it. */
void writer_inbox_close(struct writer_inbox *in);

#endif
