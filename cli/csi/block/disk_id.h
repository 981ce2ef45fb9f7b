/* The ids of block volumes and their snapshots.  That of a volume is nbd://NAME.  That of a snapshot is nbd://DISK_ID@SNAP, because
 * it outlives its claim, whose disk is then renamed.  Kubernetes stores them, so they cannot change.  Pure; any thread. */
#ifndef DFS_CLI_CSI_BLOCK_DISK_ID_H
#define DFS_CLI_CSI_BLOCK_DISK_ID_H

#include "gateway/nbd/disk_names.h"

/* In front of the name of a disk whose claim is deleted, and that is kept for its snapshots. */
#define KEPT_DISK_PREFIX "csi-deleted."

struct disk_id {
    char text[2 * JOURNAL_NAME_MAX];
};

struct disk_snapshot {
    uint64_t disk;
    char name[JOURNAL_NAME_MAX];
};

/* Whether the methods for block volumes are responsible for this id, even if it is invalid. */
bool disk_id_has_scheme(const char *id);
/* Both return false if nothing can have that id. */
bool disk_id_parse_volume(const char *id, struct disk_name *out);
bool disk_id_parse_snapshot(const char *id, struct disk_snapshot *out);

/* Also for a disk that is kept. */
struct disk_id disk_id_of_volume(const char *disk);
struct disk_id disk_id_of_snapshot(uint64_t disk, const char *name);

/* Whether the name has KEPT_DISK_PREFIX. */
bool disk_is_kept(const char *disk);
/* Returns false if the result would be too long for a disk. */
bool disk_kept_name(const char *disk, char out[JOURNAL_NAME_MAX]);

#endif
