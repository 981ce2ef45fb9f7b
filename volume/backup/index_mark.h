/* Tells what the volumes of a backup may have lost since an earlier run, without reading their old index entries.  Main thread. */
#ifndef DFS_VOLUME_BACKUP_INDEX_MARK_H
#define DFS_VOLUME_BACKUP_INDEX_MARK_H

#include "volume/tools/tools.h"

/* The file of a backup directory in which the hooks keep their marks. */
#define BACKUP_CHECKED_NAME "dfs.checked"

/* The index of a volume as it was at some time. */
struct index_mark {
    uint32_t volume_id, crc;
    uint64_t bytes;
};

/* Marks the present end of an index.  False: the volume is not up to date, has no CRC, or shares its id with another. */
bool backup_lookup_mark(const struct backup_lookup *l, uint32_t volume_id, struct index_mark *out);
/* Adds the keys of the tombstones after a mark.  After any error, any key may have gone since the mark.
 * DFS_ESTALE: the volume cannot be marked now, or its index does not continue the marked one.  Fails as live_records_open() does.
 */
int backup_lookup_list_deleted(const struct backup_lookup *l, const struct index_mark *mark, struct key_runs *out);

#endif
