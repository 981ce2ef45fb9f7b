/* A backup directory.  It is laid out like a data directory, so that check, export and show can read it.
 *
 *   dfs.backup           the cluster that was backed up, and its highest ids
 *   dfs.journals         the saved journals, if the cluster has any; it belongs to struct backup_hooks
 *   dfs.policies         the collections' policies, if there are any; it belongs to those hooks too
 *   B.dat, B.idx, B.vif  a volume, copied from one of its replicas
 *   B.backup             its metadata: the verified lengths and the source.  Without this file the volume does not exist
 *   B.next-dat, ...      replacement files, which are valid as soon as B.backup says "Swapping"
 *
 * dfs.backup and B.backup are JSON, and are replaced atomically.  All calls block. */
#ifndef DFS_VOLUME_ENGINE_TOOLS_BACKUP_DIR_H
#define DFS_VOLUME_ENGINE_TOOLS_BACKUP_DIR_H

#include <limits.h>

#include "net/addr.h"
#include "net/cluster/uuid.h"
#include "volume/engine/store_raw.h"
#include "volume/engine/tools/console.h"

#define BACKUP_INFO_NAME "dfs.backup"

struct backup_info {
    char cluster_id[UUID_BYTES + 1];
    char restored_id[UUID_BYTES + 1]; /* id of the restored cluster, the same on all machines; "" = dfs.backup is missing */
    uint64_t key_ceiling, max_volume_id;
    uint64_t complete_s; /* start time of the last complete run; 0 = none */
    uint64_t volumes;    /* the backup holds at least this many */
};

struct backup_volume {
    uint32_t id;
    char collection[COLLECTION_NAME_MAX + 1];
    char server[ADDR_TEXT_MAX];
    uint64_t bytes[ARRIVAL_VIF]; /* of .dat and .idx; zeros = no valid data */
    uint64_t crc[ARRIVAL_VIF];   /* CRC-32C of these bytes: a record's checksum covers neither its id, name and type, nor a
                                  * deletion */
    uint64_t has_crc;            /* early backups have no CRC */
    uint64_t revision, offset_width;
    uint64_t corrupt; /* files that were intact on no replica */
    uint64_t swapping;
};

struct backup_dir {
    const char *dir;
    int lock_fd;
    struct backup_info info;
    struct backup_volume *volumes; /* as found at opening, sorted by id; bytes is zero if the metadata is unreadable */
    size_t count;
};

extern const char *const backup_suffixes[ARRIVAL_FILES], *const backup_next_suffixes[ARRIVAL_FILES];

/* Locks and reads the directory, which to_write creates if needed. Returns 1 after printing an error. Always close it. */
int backup_dir_open(struct backup_dir *s, const char *dir, bool to_write, struct console *c);
void backup_dir_close(struct backup_dir *s);
int backup_dir_write_info(const struct backup_dir *s);
/* Compares struct backup_volume, for qsort() and bsearch(). */
int backup_volume_compare(const void *a, const void *b);

/* Formats the path of one of the volume's files into out, and returns out. */
const char *backup_dir_path(const struct backup_dir *s, const struct backup_volume *n, const char *suffix, char out[PATH_MAX]);
/* Opens the valid version of the file for reading. */
int backup_dir_read_file(const struct backup_dir *s, const struct backup_volume *n, enum arrival_file file, int *fd);
/* Commits the metadata and any replacement files, which must have been flushed. */
int backup_dir_commit(const struct backup_dir *s, struct backup_volume *n);
/* Rereads the metadata of n. Finishes an interrupted commit, or discards what was written after the last one. */
int backup_dir_recover(const struct backup_dir *s, struct backup_volume *n);
int backup_dir_remove(const struct backup_dir *s, const struct backup_volume *n);

#endif
