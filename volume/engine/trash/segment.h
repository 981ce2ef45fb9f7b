/* Trash *segments* are the files that keep *dead versions*, which are deleted or overwritten records. In the names below, B is the
 * base name of the volume's files. Internal to the engine. Calls block.
 *
 * TIME-B.box is a segment. It has "dfsbox1" and a newline, the number of entries (8 bytes, big endian), the sorted entries
 * (net/cluster/file_version.h), then their records as they were in the .dat. It gets this name once it is durable, and only a
 * purge, which erases versions for good, changes it afterwards. Another kind of file, TIME-B.refused, holds entries for the writes
 * that were rolled back within one hour, in order of arrival.
 *
 * A damaged entry or record loses only that version. */
#ifndef DFS_VOLUME_ENGINE_TRASH_SEGMENT_H
#define DFS_VOLUME_ENGINE_TRASH_SEGMENT_H

#include "volume/engine/core/volume.h"
#include "volume/engine/trash/trash.h"

/* Returns whether the version is in a segment, and not in the .dat. file->file is either a segment's TIME, or the revision of the
 * .dat, which has only 16 bits. */
static inline bool past_is_in_segment(const struct file_version *file)
{
    return file->file > UINT16_MAX;
}

/* Writes a segment from a sorted list of dead versions. */
[[nodiscard]] int segment_write(struct volume *v, const struct version_list *list, trash_source_fn *source, void *arg);
/* Records that a write was rolled back. The entry is not flushed, because the writer thread calls this and the other replicas
 * record the rollback too. */
void segment_record_rollback(struct volume *v, uint64_t key, uint64_t written_ns);
/* Calls fn for the versions that died at or after since_ns, and for all rolled-back writes. `keys` is a sorted list that limits the
 * search, or NULL for all keys. */
int segment_each(struct volume *v, uint64_t since_ns, const struct version_list *keys, file_version_fn *fn, void *arg);
/* Finds the key's last version in a segment, and opens the segment as a struct volume_gen without an index, so that it can be read
 * like a .dat. DFS_ENOTFOUND. */
int segment_find(struct volume *v, uint64_t key, struct file_version *found, struct volume_gen **out);
/* Overwrites the records that match the keys and cookies of a sorted list. */
[[nodiscard]] int segment_wipe(const char *path, const struct version_list *files);

#endif
