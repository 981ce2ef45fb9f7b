/* A backup directory.  It is laid out like a data directory, so that check, export and show can read it.
 *
 *   dfs.backup           the cluster that was backed up, its highest ids, its -minReplicas, its allowlist, and whether it balances
 *   dfs.points/          the recovery points (point_file.h); each has its own journals and policies
 *   dfs.journals         the saved journals of a backup without points, which the next run converts
 *   dfs.policies         the collections' policies of such a backup
 *   dfs.checked          a cache of the needles that the journals were found to have here; it belongs to struct backup_hooks
 *   B.dat, B.idx, B.vif  a volume, copied from one of its replicas
 *   B.backup             its metadata: the verified lengths and the source.  Without this file the volume does not exist
 *   B.damaged            an empty file: a verification has found B.dat or B.idx changed, and no run has repaired them yet
 *   B.next-dat, ...      replacement files, which are valid as soon as B.backup says "Swapping"
 *
 * dfs.backup and B.backup are JSON with a checksum (json_trailer.h), and are replaced atomically.  All calls block. */
#ifndef DFS_VOLUME_BACKUP_BACKUP_DIR_H
#define DFS_VOLUME_BACKUP_BACKUP_DIR_H

#include <limits.h>

#include "net/addr.h"
#include "net/cluster/uuid.h"
#include "net/marker_files.h"
#include "volume/backup/point_file.h"
#include "volume/engine/store_raw.h"
#include "volume/tools/console.h"

#define BACKUP_META_SUFFIX ".backup"
/* Of every index in a directory with points, because its volumes may outgrow those of the source. */
#define POINT_OFFSET_WIDTH 5u
#define POINT_ROW_BYTES    IDX_ROW_BYTES_5

/* dfs.backup has at most 4 KiB. */
#define OUTDATED_VOLUMES_BYTES 2048u
#define SAVED_ALLOWLIST_BYTES  1024u

/* The values are stored. */
enum promotion_stage { PROMOTION_NONE, PROMOTION_CUTTING, PROMOTION_CLEANING };

struct backup_info {
    char cluster_id[UUID_BYTES + 1];
    char restored_id[UUID_BYTES + 1]; /* id of the restored cluster, the same on all machines; "" = dfs.backup is missing */
    uint64_t key_ceiling, max_volume_id;
    uint64_t min_replicas, balance_mode; /* the cluster's at the last run, as its Raft log stores them */
    uint64_t has_auto_replication;       /* likewise: it chooses its default replication, or has done so */
    /* The last one that the cluster has reported, or "".  A text that is no list stands for one that could not be saved. */
    char allowlist[SAVED_ALLOWLIST_BYTES];
    uint64_t complete_s; /* start time of the last complete run; 0 = none */
    uint64_t volumes;    /* without points: the backup holds at least this many */
    uint64_t has_points; /* 0: release 0.8.0 or an earlier one has written it without -keep, and no run has converted it */
    uint64_t keep_s;
    uint64_t promotion;
    uint64_t refused_s; /* when the journals first prevented a point, since the last complete one; 0: they have not */
    /* Set when a run without -every ends incomplete: one more than the number of the newest point then, or 1 without points. */
    uint64_t failed_run;
    /* The volumes that such a run, or with points that of last_point, could not bring up to date, as volume_choice_format() lists
     * them.  Release 0.7.0 has left it "". */
    char outdated_volumes[OUTDATED_VOLUMES_BYTES];
    /* The number and the time of the last point that was added.  They are stored after it. */
    uint64_t last_point, last_point_s;
    /* Without points: what the last run has left (fingerprints.h), or zeros. */
    uint64_t volumes_fingerprint, saved_fingerprints[SAVED_PARTS];
};

/* What a directory with points knows about a volume, whose files are then only appended to. */
struct volume_history {
    uint64_t file_id;                     /* random; it tells these files from earlier ones of the same volume */
    uint64_t dropped_rows, dropped_bytes; /* by compactions */
    uint64_t compactions;
    uint64_t compacted_rows; /* the lengths of a point with fewer rows are in the table of point_lengths.h */
    uint64_t has_holes;      /* records that no point needs may read as zeros */
    uint64_t live_bytes;
    uint64_t clean_revision; /* the source_revision at which the files were last written whole */
    /* How far the replica on `server` has been followed; zeros if it must be compared. */
    uint64_t source_bytes[ARRIVAL_VIF], source_revision, source_width, source_tail_crc;
    uint64_t etag; /* of that replica (net/pb/files.proto), or 0 */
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
    uint64_t verified_s; /* both files were found intact at this time or later; 0 = never */
    uint64_t changed_s;  /* when damage was last found that only new records could make up for; earlier points may still have it */
    struct volume_history history;

    /* not stored */
    uint64_t stored_bytes[ARRIVAL_VIF];                          /* as `bytes`, which backup_dir_select() shortens */
    uint64_t last_point;                                         /* the number of the newest point that lists it */
    enum { VOLUME_CURRENT, VOLUME_OUTDATED, VOLUME_GONE } state; /* after the last run */
    bool cannot_compact;
    uint64_t checked_s; /* when this process last began to verify it in the background */
};

struct backup_dir {
    const char *dir;
    int lock_fd;
    int points_lock_fd; /* valid if `locks_points` */
    bool locks_points;
    struct backup_info info;
    struct backup_volume *volumes; /* as found at opening, sorted by id; bytes is zero if the metadata is unreadable */
    size_t count;
    /* After backup_dir_select(). */
    struct point point;
    size_t unused_count; /* volumes that the point does not list; they follow the others */
};

extern const char *const backup_suffixes[ARRIVAL_FILES], *const backup_next_suffixes[ARRIVAL_FILES];
extern const char *const backup_saved_names[SAVED_PARTS];

/* Locks and reads the directory, which to_write creates if needed. Returns 1 after printing an error. Always close it. */
int backup_dir_open(struct backup_dir *backup, const char *dir, bool to_write, struct console *c);
/* The same to read. A directory with points appears as it was at the last one up to at_s, or at the newest if that is 0. A mirror
 * may go on appending meanwhile.  Without at_s and without an intact point, it has the volumes as they are, and no complete run. */
int backup_dir_open_at(struct backup_dir *backup, const char *dir, uint64_t at_s, struct console *c);
/* The same for the volumes as they are, beside a mirror that has the lock.  It keeps that from compacting them. */
int backup_dir_open_beside(struct backup_dir *backup, const char *dir, struct console *c);
/* The same with both locks, also if a promotion has begun. No point is selected. */
int backup_dir_open_to_promote(struct backup_dir *backup, const char *dir, struct console *c);
/* Makes an open directory appear as it was at a point, which it chooses as above. Returns 1 after printing an error. */
int backup_dir_select(struct backup_dir *backup, uint64_t at_s, struct console *c);
/* Makes *out appear as `backup` was at a point before the one that it has selected.  It relies on the locks of `backup`; close it
 * in any case.  The errors are those of point_read(), and are not printed unless the point is damaged. */
int backup_dir_open_earlier(const struct backup_dir *backup, uint64_t number, struct backup_dir *out, struct console *c);
/* The same for the last intact point up to at_s, or the newest if that is 0, which may be later than the selected one.  Returns 1
 * after printing an error. */
int backup_dir_open_other(const struct backup_dir *backup, uint64_t at_s, struct backup_dir *out, struct console *c);
/* Whether the last point that was added is missing, with no later one in its place.  It prints that, and leaves the exit status as
 * it is.  `info` must have been read before this call, because a mirror may be running. */
bool backup_dir_report_missing_point(const char *dir, const struct backup_info *info, struct console *c);
void backup_dir_close(struct backup_dir *backup);

/* Reads or writes dfs.backup. Reading takes no lock. DFS_ENOTFOUND, DFS_ECORRUPT, DFS_EVERSION. */
int backup_dir_read_info(const char *dir, struct backup_info *out);
int backup_dir_write_info(const struct backup_dir *backup);
/* Takes over the id and the highest ids of the cluster. Returns 1 after printing an error if the backup is of another cluster. */
int backup_info_claim(struct backup_info *info, const struct backup_info *cluster, const char *dir, struct console *c);
/* As restore_source_saved(). */
int backup_dir_read_saved(const struct backup_dir *backup, enum saved_part part, struct bytes *out);

/* Adds the volumes of a sorted list that the directory lacks, without files. DFS_ENOMEM. */
int backup_dir_add_missing(struct backup_dir *backup, const struct backup_volume *listed, size_t count);
/* The volume of a point's entry, or NULL. */
struct backup_volume *backup_dir_find(const struct backup_dir *backup, const struct point_volume *entry);
/* Sets the lengths that the volume's files have in that entry. Returns false if they do not have that prefix. */
bool backup_volume_prefix(const struct backup_dir *backup, const struct backup_volume *volume, const struct point_volume *entry,
                          uint64_t bytes[ARRIVAL_VIF]);
/* Computes the CRC-32C of the start of a file, from the disk. */
int backup_file_crc(int fd, uint64_t bytes, uint64_t *crc);
/* Like disk_read(), but a page that the disk cannot read counts as zeros.  So the CRC of such a file is wrong, but stable. */
int backup_file_salvage(int fd, void *buf, size_t n, uint64_t pos);
/* backup_file_crc() with such reads. */
int backup_file_salvaged_crc(int fd, uint64_t bytes, uint64_t *crc);
/* Compares struct backup_volume, for qsort() and bsearch(). */
int backup_volume_compare(const void *a, const void *b);

/* Formats the path of one of the volume's files into out, and returns out. */
const char *backup_dir_path(const struct backup_dir *backup, const struct backup_volume *volume, const char *suffix,
                            char out[PATH_MAX]);
/* Opens the valid version of the file for reading. */
int backup_dir_read_file(const struct backup_dir *backup, const struct backup_volume *volume, enum arrival_file file, int *fd);
/* Commits the metadata and any replacement files, which must have been flushed. */
int backup_dir_commit(const struct backup_dir *backup, struct backup_volume *volume);
/* The same if the files have only been appended to. */
int backup_dir_commit_appended(const struct backup_dir *backup, struct backup_volume *volume);
/* Rereads the metadata of n, and changes nothing on disk. */
int backup_dir_read_meta(const struct backup_dir *backup, struct backup_volume *volume);
/* Whether the volume has its B.damaged.  Any process may create that, and the holder of the lock removes it. */
bool backup_dir_is_marked(const struct backup_dir *backup, const struct backup_volume *volume);
int backup_dir_mark(const struct backup_dir *backup, const struct backup_volume *volume);
int backup_dir_unmark(const struct backup_dir *backup, const struct backup_volume *volume);
/* Rereads the metadata of n. Finishes an interrupted commit, or discards what was written after the last one. */
int backup_dir_recover(const struct backup_dir *backup, struct backup_volume *volume);
int backup_dir_remove(const struct backup_dir *backup, const struct backup_volume *volume);

#endif
