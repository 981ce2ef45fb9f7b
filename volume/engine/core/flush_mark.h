/* The marker file B.unflushed, where B is a volume's base name, records that a flush of the volume's files has failed.
 *
 * After a failed write-back the kernel keeps the pages and marks them clean. Reads return what was written and fsync succeeds, but
 * a power failure or memory pressure brings back the older contents of the disk. The kernel reports the error only once, to a
 * process that may exit at any moment. The marker therefore records it, with the offset from which data may be affected. That
 * offset comes from the *checkpoint*, the file that says how much of the volume is intact on the disk. If even the marker cannot be
 * written, the next start still distrusts the data, because no checkpoint covers it (load_flush.c). */
#ifndef DFS_VOLUME_ENGINE_CORE_FLUSH_MARK_H
#define DFS_VOLUME_ENGINE_CORE_FLUSH_MARK_H

#include <stdint.h>

struct volume;

#define VOLUME_UNFLUSHED_SUFFIX ".unflushed"

/* Reports that written bytes of the volume may be lost: sets VOLUME_FLUSH_FAILED, and writes the marker if the disk allows. May
 * block; not on a loop. */
void volume_flush_failed(struct volume *v, const char *reason_fmt, ...) __attribute__((format(printf, 2, 3)));

/* Returns whether the marker exists, and sets *from to the length of the .dat that a checkpoint covered before the failure. Loader
 * thread. */
bool flush_mark_is_there(const struct volume *v, uint64_t *from);
/* Removes the marker, after the whole volume has been verified to be on disk. */
[[nodiscard]] int flush_mark_remove(const struct volume *v);

#endif
