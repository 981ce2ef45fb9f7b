/* B.unflushed: a flush of this volume's files has failed.
 *
 * After a failed write-back the kernel keeps the pages and calls them clean: reads get what was written, an fsync says 0, and a
 * power cut, or a lack of memory, brings back what the disk has.  The kernel reports the error once, to a process that may be gone
 * the next moment.  So it is written down, with the place from which on it matters.  Where the disk does not take even that, the
 * missing checkpoint has the same effect (load_flush.c). */
#ifndef DFS_VOLUME_ENGINE_FLUSH_MARK_H
#define DFS_VOLUME_ENGINE_FLUSH_MARK_H

#include <stdbool.h>
#include <stdint.h>

struct volume;

#define VOLUME_UNFLUSHED_SUFFIX ".unflushed"

/* Bytes that were written may be lost: no more writes (VOLUME_FLUSH_FAILED), and the mark, as well as the disk allows.  May
 * wait for the disk; no loop thread. */
void volume_flush_failed(struct volume *v, const char *reason_fmt, ...) __attribute__((format(printf, 2, 3)));

/* Loader.  *from: as far as a checkpoint has vouched for the .dat before. */
bool flush_mark_is_there(const struct volume *v, uint64_t *from);
/* All of the volume is on the disk again, which was looked at. */
int flush_mark_remove(const struct volume *v);

#endif
