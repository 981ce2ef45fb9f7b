/* Reads single needles from a backup, or from one of its recovery points.  It reads only the parts of the indexes that it needs, so
 * its time and memory follow the needles that are asked for.  All calls block; between the opening and the close, any thread. */
#ifndef DFS_VOLUME_BACKUP_BACKUP_READER_H
#define DFS_VOLUME_BACKUP_BACKUP_READER_H

#include "needle/fid.h"
#include "needle/needle.h"

struct backup_reader;
struct restore_source;

/* Locks the directory against expiry, and selects the last point up to at_s, or the newest if that is 0.  `tool` begins the error
 * messages, and `dir` is borrowed.  Returns 1 after printing an error. */
int backup_reader_open(const char *tool, const char *dir, uint64_t at_s, struct backup_reader **out);
/* Reads the backup that a restore has open, which is borrowed.  Like the restore, it finds no deleted needle.  DFS_ENOMEM. */
int backup_reader_of_source(struct restore_source *source, struct backup_reader **out);
/* Reads one of the earlier points that the restore's point holds for a journal (cli/backup/point_holds.h); 0 is the newest.
 * DFS_ENOTFOUND: it holds no more.  DFS_ECORRUPT: that point cannot be read.  DFS_ENOMEM. */
int backup_reader_of_hold(const struct restore_source *source, uint64_t journal_id, uint32_t index, struct backup_reader **out);
/* Reads the last intact point up to at_s, or the newest if that is 0, of the backup that a restore has open.  DFS_ECORRUPT, after
 * printing an error.  DFS_ENOMEM. */
int backup_reader_of_time(const struct restore_source *source, uint64_t at_s, struct backup_reader **out);
/* NULL is allowed. */
void backup_reader_close(struct backup_reader *r);

/* The cluster's allowlist at the last run, or "".  A text that is no list stands for one that could not be saved. */
const char *backup_saved_allowlist(const struct restore_source *source);

struct backup_summary {
    const char *dir, *cluster_id;        /* valid until the close */
    uint64_t key_ceiling, max_volume_id; /* of the last run, whichever point is selected */
    uint64_t lost_volumes;               /* that the point lists, and whose files are gone */
};
struct backup_summary backup_reader_summary(const struct backup_reader *r);
/* The number of the collection's volumes that only other points have. */
size_t backup_reader_count_unused(const struct backup_reader *r, const char *collection);

/* In Unix seconds. */
struct backup_times {
    uint64_t point_s;    /* 0: the backup has no recovery points */
    uint64_t complete_s; /* when its last complete run began; 0: there was none */
};
struct backup_times backup_reader_times(const struct backup_reader *r);
/* The saved journals.  The caller frees out->p.  DFS_ENOTFOUND if there are none, or another error of disk_read_file(). */
int backup_reader_journals(const struct backup_reader *r, struct bytes *out);
/* The same for the saved policies. */
int backup_reader_policies(const struct backup_reader *r, struct bytes *out);

/* A verified record.  The caller frees `memory`, into which the rest points. */
struct backup_record {
    char *memory;
    struct needle needle;
    struct bytes data;
    struct superblock superblock; /* of its volume; with BACKUP_NEWEST it has the latest placement */
    const char *collection;       /* valid until the close */
};

enum backup_search {
    BACKUP_WRITTEN_ONCE, /* the id is one of a journal, an object or a file system, so any of its records will do */
    BACKUP_NEWEST,       /* the id may have been overwritten or deleted, so the index is read from its end */
};

/* DFS_ENOTFOUND, DFS_ENOVOLUME, DFS_ECORRUPT, DFS_ENOMEM, or an error of the disk; there is nothing to free then. */
int backup_reader_read(struct backup_reader *r, const struct fid *fid, enum backup_search lookup, struct backup_record *out);

/* The superblock of a volume, with its latest placement.  The errors are the same. */
int backup_reader_superblock(struct backup_reader *r, uint32_t volume_id, struct superblock *out);

/* Returns 0 if the backup has a needle that was written once, without reading its data.  The errors are the same. */
int backup_reader_find(struct backup_reader *r, const struct fid *fid);

/* A part of the data of a needle that was written once.  The needle's checksum cannot verify it, so the caller does. */
struct backup_range {
    struct fid fid;
    uint32_t offset, length;
    char *buffer;
    bool (*is_intact)(const struct backup_range *range);
    const void *arg;
};
/* Fills the buffer.  The errors are those of backup_reader_read(). */
int backup_reader_read_range(struct backup_reader *r, const struct backup_range *range);

/* Visits the volumes in the order of their ids. */
void backup_reader_each_volume(const struct backup_reader *r,
                               void (*visit)(void *arg, uint32_t id, const char *collection, uint64_t bytes), void *arg);
/* Visits the live needles of a volume in the order of their records, without reading their data.  No other thread may use the
 * reader meanwhile.  It goes on after a record that is unreadable, and then fails as backup_reader_read() does. */
int backup_reader_each_needle(struct backup_reader *r, uint32_t volume_id,
                              void (*visit)(void *arg, uint32_t volume_id, const struct needle *n), void *arg);

/* Receives the files of a volume.  An error of a callback ends the copy, and is returned.  Without callbacks it is only verified.
 */
struct backup_copy {
    int (*begin)(void *arg, uint64_t bytes);                     /* of the .dat and the .idx */
    int (*append)(void *arg, unsigned file, struct bytes piece); /* 0 = .dat, 1 = .idx, 2 = .vif */
    void *arg;
    bool is_damaged; /* out: a file is not as the backup wrote it, or a blob was intact on no replica */
};
/* Copies the live records of a volume.  The errors are those of backup_reader_read(). */
int backup_reader_copy_volume(const struct backup_reader *r, uint32_t volume_id, struct backup_copy *copy);

#endif
