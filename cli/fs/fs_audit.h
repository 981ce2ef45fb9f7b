/* Compares the rows of one checkpoint of a file system with each other, and with a list of needles.  It reads nothing itself.
 * Memory grows by about 150 bytes and a name for each inode, and by 40 for each needle.  One thread. */
#ifndef DFS_CLI_FS_FS_AUDIT_H
#define DFS_CLI_FS_FS_AUDIT_H

#include "cli/fs/subvolume_audit.h"
#include "cli/journal/check_report.h"
#include "cli/journal/needle_inventory.h"
#include "gateway/fs/base/call.h"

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
    struct {
        struct audit_inode *v;
        size_t count, cap;
    } inodes; /* in the order of their ids */
    struct {
        struct audit_content *v;
        size_t count, cap;
    } contents; /* in the order of their numbers, once is_sorted */
    struct {
        struct audit_needle *v;
        size_t count, cap;
    } needles; /* in the order of their rows */
    struct {
        uint64_t *v;
        size_t count, cap;
    } removed; /* inodes whose xattrs the sweep is deleting */
    struct {
        char *v;
        size_t count, cap;
    } names;
    struct subvolume_audit subvolumes;
    bool is_sorted;
    uint64_t lock_rows, lock_index_rows;
};

/* Takes the next row.  DFS_ENOMEM. */
int fs_audit_row(struct fs_audit *a, struct bytes key, struct bytes value);
/* Reports the faults that show after the last row. */
void fs_audit_finish(struct fs_audit *a);
/* After that, reports the files that have a needle of this sorted list. */
void fs_audit_report_missing(const struct fs_audit *a, const struct fid_list *missing);
void fs_audit_release(struct fs_audit *a);

#endif
