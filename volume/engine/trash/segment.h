/* The files of the attic that hold versions.  Internal to the engine.  Calls block.
 *
 *   TIME-B.box       "dfsbox1\n", the number of rows (8 bytes, big endian), sorted rows (net/cluster/file_version.h), then their
 * records as they stood in the .dat.  It gets its name when all of it is on the disk; after that only a purge changes it.
 *   TIME-B.refused   rows of the writes that were taken back within one hour, as they came.
 *
 * A damaged row or record costs that version alone. */
#ifndef DFS_VOLUME_ENGINE_TRASH_SEGMENT_H
#define DFS_VOLUME_ENGINE_TRASH_SEGMENT_H

#include "volume/engine/trash/trash.h"
#include "volume/engine/volume.h"

/* past.file is a box's TIME, or the revision of the .dat. */
static inline bool past_is_in_segment(const struct file_version *p)
{
    return p->file > UINT16_MAX;
}

/* Makes one of a sorted list of dead versions. */
int segment_write(struct volume *v, const struct version_list *list, trash_source_fn *source, void *arg);
/* Notes a write that was taken back.  It is not flushed: the writer calls this, and the other copies have the note, too. */
void segment_record_rollback(struct volume *v, uint64_t key, uint64_t written_ns);
/* What died from since_ns on, and all refused writes.  keys: sorted; NULL = all. */
int segment_each(struct volume *v, uint64_t since_ns, const struct version_list *keys, file_version_fn *fn, void *arg);
/* The last boxed version of a key, and its box as a generation without a map, to be read like a .dat.  DFS_ENOTFOUND. */
int segment_find(struct volume *v, uint64_t key, struct file_version *found, struct volume_gen **out);
/* Overwrites the records with the keys and cookies of a sorted list. */
int segment_wipe(const char *path, const struct version_list *files);

#endif
