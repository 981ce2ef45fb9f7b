/* Finds the records of a volume in a backup that some of its states need, and copies only those.  All calls block; any thread. */
#ifndef DFS_VOLUME_BACKUP_LIVE_RECORDS_H
#define DFS_VOLUME_BACKUP_LIVE_RECORDS_H

#include "needle/idx.h"
#include "volume/backup/backup_dir.h"

/* The volume as it is after the first `rows` entries of its index. */
struct volume_state {
    uint64_t rows;
    const struct key_runs *garbage; /* sorted; live needles that this state does not need.  May be NULL */
};

struct live_records {
    const struct backup_volume *volume;
    struct superblock sb;
    int dat_fd;
    unsigned offset_width;
    uint64_t skipped_bytes; /* at the start of the index */
    struct idx_row *rows;   /* the rest of it, up to volume->bytes */
    size_t count;
    uint32_t index_crc;
    bool is_index_changed; /* since the backup wrote it */

    /* After live_records_mark(). */
    bool *is_needed; /* for each row */
    size_t needed_rows;
    uint64_t needed_bytes; /* the length of a .dat with only those */
};

/* Receives the next bytes of a .dat or an .idx. */
typedef int live_records_append_fn(void *arg, enum arrival_file file, struct bytes piece);

/* Reads the superblock and the index.  The volume is borrowed.  DFS_ESHORT, DFS_ENOMEM, or an error of the disk.  Always close. */
int live_records_open(struct live_records *r, const struct backup_dir *backup, const struct backup_volume *volume);
/* The same without the first bytes of the index, whose CRC counts as `skipped_crc`.  DFS_EINVAL: they are no whole number of its
 * entries, or the width of these is not known. */
int live_records_open_tail(struct live_records *r, const struct backup_dir *backup, const struct backup_volume *volume,
                           uint64_t skipped_bytes, uint32_t skipped_crc);
void live_records_close(struct live_records *r);
/* Opens and marks a volume for a restore.  Returns false if its files should be copied as they are, because they are damaged or
 * have little that is dead.  Always close. */
bool live_records_select(struct live_records *r, const struct backup_dir *backup, const struct backup_volume *volume,
                         const struct key_runs *garbage);
/* Marks, once, the records that one of the states needs, and the tombstones that delete such a record.  The states are in the order
 * of their rows.  DFS_ENOMEM. */
int live_records_mark(struct live_records *r, const struct volume_state *states, size_t count);
/* The length of the record or tombstone of an index entry. */
uint64_t live_records_bytes(const struct live_records *r, const struct idx_row *row);
/* Lists the marked entries in the order of the .dat.  The caller frees *out after any outcome.
 * DFS_ECORRUPT: they overlap, or lie outside the file.  DFS_ENOMEM. */
int live_records_list(const struct live_records *r, struct idx_row **out);
/* Whether that is the append time of the last marked record, or of the newest.  True if there is none, or the format has no times.
 */
bool live_records_have_newest(const struct live_records *r, uint64_t time_ns);
/* Passes on the files of a volume that has only the marked records.  It reads the whole .dat, and sets *is_changed if that differs
 * from what the backup wrote.  Fails as live_records_list(), disk_read() and `append` do. */
int live_records_copy(const struct live_records *r, live_records_append_fn *append, void *arg, bool *is_changed);

#endif
