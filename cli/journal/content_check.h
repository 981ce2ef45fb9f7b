/* The part of `dfs s3 check` and `dfs fs check` that concerns the needles of the content collection.
 *
 * A check lists the needles first, and reads a pinned checkpoint of each partition afterwards.  A listed needle was granted before
 * it was written, so at that checkpoint it is granted, named, or retired.  A retired one is dead in every later root until it is
 * deleted.  A needle of the service that is none of these, and still exists at the end, is an orphan.  A needle that a row names
 * must exist while the pin does.
 *
 * The list comes from the volumes' indexes and version tables, so it takes no seek for each needle, and yet has the cookies.
 * Whatever grows with the number of names is in a paged_array.h.  Lists of faults are in memory.
 *
 * The functions block, add their findings to the report, and return 0 or a code with one line in the admin's `error`.  One thread.
 */
#ifndef DFS_CLI_JOURNAL_CONTENT_CHECK_H
#define DFS_CLI_JOURNAL_CONTENT_CHECK_H

#include "cli/journal/check_report.h"
#include "gateway/tools/journal/needle_inventory.h"
#include "gateway/tools/journal/pinned_map.h"

/* The caller zeroes it, and sets the first group of members. */
struct content_check {
    struct journal_admin *admin;
    struct check_report *report;
    enum journal_kind kind; /* of the partitions */
    uint64_t date_s;        /* the modification time of the service's needles */
    bool is_restore;        /* orphans are expected, and only counted */
    struct journal_collections collections;
    /* May be NULL.  It is called only if there are orphans, and marks the needles that snapshots name. */
    int (*mark_snapshots)(struct content_check *c);

    struct needle_inventory inventory;
    /* The caller may name a container whose rows may have been lost with its partition.  Orphans are then deleted only by force. */
    char doubtful[JOURNAL_NAME_MAX];
};

struct needle_name {
    char text[FID_TEXT_MAX];
};

/* The id as a message shows it. */
struct needle_name needle_name_of(const struct fid *fid);

/* Describes an error of a paged array or of an allocation, and returns it.  0 is allowed. */
int content_check_own_error(struct content_check *c, int rc);
/* Fills the inventory. */
int content_check_list(struct content_check *c);
/* Sorts the needles, asks for each, and leaves the sorted lists of those that do not exist and of those that could not be asked
 * for.  A needle of a volume that the cluster no longer has is in both.  `own` may be NULL, or gets those that the service has
 * written. */
int content_check_probe(struct content_check *c, struct fid_list *needles, struct fid_list *absent, struct fid_list *unreadable,
                        struct fid_list *own);
/* Marks the dead needles of a partition, after its rows.  It also proves that the pin has lasted until now, and so that what was
 * found so far is true. */
int content_check_mark_dead(struct content_check *c, struct pinned_map *map);
/* Drops the pin, and reports a failure. */
void content_check_unpin(struct content_check *c, struct pinned_map *map, uint32_t partition);
/* The volumes may hold a partition that the masters do not know, such as one of a backup, and any needle may belong to it. */
bool content_check_knows_all_journals(struct content_check *c);
/* After the rows of all partitions: reports the orphans, and deletes them if the options say so. */
int content_check_orphans(struct content_check *c);
void content_check_release(struct content_check *c);

#endif
