/* The folder of a backup.  It looks like a data folder, so that check, export and show read it.
 *
 *   dfs.backup           the label: whose backup it is, and how far its ids had come
 *   B.dat, B.idx, B.vif  a volume, as one of its copies had it
 *   B.backup             its note: how much of these is verified, and where it came from.  Without a note there is no volume
 *   B.next-dat, ...      files that are to take their place; they count from the moment that the note says "Swapping"
 *
 * Label and notes are JSON, and are replaced whole.  All calls block. */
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
    char
        restored_id[UUID_BYTES + 1]; /* of the cluster that is restored from it, on however many machines; "" = there is no label */
    uint64_t key_ceiling, max_volume_id;
    uint64_t complete_s; /* when the last run began that has left nothing out; 0 = none has */
    uint64_t volumes;    /* at least so many are here */
};

struct backup_volume {
    uint32_t id;
    char collection[COLLECTION_NAME_MAX + 1];
    char server[ADDR_TEXT_MAX];
    uint64_t bytes[ARRIVAL_VIF]; /* of .dat and .idx; zeros = nothing counts */
    uint64_t crc[ARRIVAL_VIF];   /* CRC-32C of these bytes: a record's own covers neither its id, name and type, nor a deletion */
    uint64_t has_crc;            /* the first backups had none */
    uint64_t revision, offset_width;
    uint64_t corrupt; /* files that no copy had sound */
    uint64_t swapping;
};

struct backup_dir {
    const char *dir;
    int lock_fd;
    struct backup_info info;
    struct backup_volume *volumes; /* as they were at the opening, by id; one that cannot be read has no bytes */
    size_t count;
};

extern const char *const backup_suffixes[ARRIVAL_FILES], *const backup_next_suffixes[ARRIVAL_FILES];

/* Locks and reads it; to_write makes the folder if need be.  1 after a complaint.  backup_dir_close() follows in any case. */
int backup_dir_open(struct backup_dir *s, const char *dir, bool to_write, struct console *c);
void backup_dir_close(struct backup_dir *s);
int backup_dir_write_info(const struct backup_dir *s);
/* For qsort() and bsearch() of notes. */
int backup_volume_compare(const void *a, const void *b);

/* Returns out. */
const char *backup_dir_path(const struct backup_dir *s, const struct backup_volume *n, const char *suffix, char out[PATH_MAX]);
/* Opens the file that counts, for reading. */
int backup_dir_read_file(const struct backup_dir *s, const struct backup_volume *n, enum arrival_file file, int *fd);
/* Makes the note count, and the next files that there are.  They have been flushed. */
int backup_dir_commit(const struct backup_dir *s, struct backup_volume *n);
/* Reads the note of n's id and collection anew; finishes a commit that was cut short, or drops what came after the last one. */
int backup_dir_recover(const struct backup_dir *s, struct backup_volume *n);
int backup_dir_remove(const struct backup_dir *s, const struct backup_volume *n);

#endif
