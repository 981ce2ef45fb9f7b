/* Compares the rows of one checkpoint of a file system with each other, and with a list of needles.  Its temporary files take
 * about 200 bytes and a name for each file, and 40 for each needle.  One thread. */
#ifndef DFS_CLI_FS_FS_AUDIT_H
#define DFS_CLI_FS_FS_AUDIT_H

#include "cli/fs/subvolume_audit.h"
#include "cli/journal/check_report.h"
#include "gateway/fs/base/call.h"
#include "gateway/tools/journal/needle_inventory.h"

/* The ranges of keys in the order in which the audit needs them.  Together they have every key.  An empty `to` is no limit. */
#define FS_AUDIT_RANGES 9u
extern const struct fs_audit_range {
    const char *from, *to;
} fs_audit_ranges[FS_AUDIT_RANGES];

/* The caller zeroes it, and sets the first two members. */
struct fs_audit {
    struct needle_inventory *inventory;
    struct check_report *report; /* NULL: the needles are only marked */

    Fs__FileSystem *system; /* NULL if the partition has never had one */
    Fs__Counters counted;
    struct fid_list unlisted; /* needles of files that are not in the inventory: lost, or written after the listing */
    uint64_t corrupt_rows;    /* they cannot be decoded, or have a type that this release does not know */

    /* private */
    struct arena arena; /* has `system` and `stored` */
    Fs__Counters *stored;
    struct paged_array inodes;   /* in the order of their ids */
    struct paged_array contents; /* in the order of their numbers, once is_sorted */
    struct paged_array needles;  /* in the order of their rows */
    struct paged_array names;    /* in pieces */
    struct {
        uint64_t *v;
        size_t count, cap;
    } removed; /* inodes whose xattrs the sweep is deleting */
    struct subvolume_audit subvolumes;
    bool is_sorted;
    uint64_t lock_rows, lock_index_rows;
    uint64_t misplaced_bytes; /* of needles outside the collection that their file would be written to now */
    const char *misplaced_in; /* one of their collections, from the inventory */
};

/* Takes the next row.  Returns the errors of a paged array. */
int fs_audit_row(struct fs_audit *a, struct bytes key, struct bytes value);
/* Reports the faults that show after the last row. */
void fs_audit_finish(struct fs_audit *a);
/* After that, reports the files that have a needle of this sorted list. */
void fs_audit_report_missing(struct fs_audit *a, const struct fid_list *missing);
/* The first error of a paged array, or 0.  Nothing is reported after one. */
int fs_audit_error(const struct fs_audit *a);
void fs_audit_release(struct fs_audit *a);

#endif
