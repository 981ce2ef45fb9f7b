/* Blocking operations on the needles of journals, for the recovery commands.  After a failure a->error has one line.
 * One thread. */
#ifndef DFS_GATEWAY_TOOLS_JOURNAL_NEEDLES_H
#define DFS_GATEWAY_TOOLS_JOURNAL_NEEDLES_H

#include "gateway/journal/root.h"
#include "gateway/nbd/disk_names.h"
#include "gateway/tools/journal/journal_admin.h"

struct journal_label {
    char text[JOURNAL_NAME_MAX + 32];
};

struct partition_name {
    char text[JOURNAL_NAME_MAX];
};

/* How many journals of each kind there are. */
struct journal_counts {
    uint32_t disks, s3_partitions, fs_partitions;
};

/* The name of the journal of a partition: "s3/0". */
struct partition_name partition_name(const char *service, uint32_t index);
/* "s3" or "fs", for the kind of a partition. */
const char *journal_service(enum journal_kind kind);
/* Whether the name is that of a partition, such as "s3/0".  No disk has a slash in its name. */
bool journal_is_partition(const char *name);
/* Counts one more journal, and returns the number of all. */
void journal_counts_add(struct journal_counts *counts, enum journal_kind kind);
uint32_t journal_counts_sum(struct journal_counts counts);
/* Counts journals in a message: "2 virtual disks and 1 S3 partition". */
struct journal_label journal_phrase(struct journal_counts counts);
/* Names a journal in a message: "disk 'vm1'", "partition 's3/0'", or by its id if the name is "". */
struct journal_label journal_label(const char *name, uint64_t id);
/* Asks the masters for the two collections, which are "" until the first journal is created.  DFS_ELOADING: a rebuild is needed
 * or unfinished. */
int journal_collections_get(struct journal_admin *a, struct journal_collections *out);

/* Zeroed, it is empty.  The owner frees `v`. */
struct fid_list {
    struct fid *v;
    size_t count, cap;
};

/* Appends `count` ids with consecutive keys.  DFS_ENOMEM. */
int fid_list_add(struct fid_list *list, struct fid first, uint32_t count);
/* Sorts the list and drops duplicates. */
void fid_list_sort(struct fid_list *list);
/* Whether a sorted list has the id. */
bool fid_list_has(const struct fid_list *list, const struct fid *fid);
/* Whether two ids name the same needle. */
bool fid_equal(const struct fid *a, const struct fid *b);
/* Frees what an encoder or needle_fetch() has returned, and empties the view. */
void needle_bytes_free(struct bytes *b);

/* Reads a whole needle; the caller frees *out.  DFS_ENOTFOUND only if an up-to-date replica has confirmed its absence. */
int needle_fetch(struct journal_admin *a, const struct fid *fid, struct bytes *out);
/* The same without the content. */
int needle_probe(struct journal_admin *a, const struct fid *fid);
/* Appends to `missing` the needles that do not exist, and to `unreadable` those whose volume did not respond.  DFS_ENOMEM. */
int needles_probe(struct journal_admin *a, const struct fid_list *list, struct fid_list *missing, struct fid_list *unreadable);
/* The same, and appends to `dated` those whose modification time is date_s. */
int needles_probe_date(struct journal_admin *a, const struct fid_list *list, struct fid_list *missing, struct fid_list *unreadable,
                       uint64_t date_s, struct fid_list *dated);
/* It is no error if the needle does not exist. */
int needle_discard(struct journal_admin *a, const struct fid *fid);
/* Writes a needle of that journal durably to the log collection, under a new id.  Takes *content. */
int needle_store(struct journal_admin *a, const struct journal_collections *collections, const struct journal_root *owner,
                 struct bytes *content, struct fid *out);

/* Reads the root's dead lists into root->dead, and empties root->lists.  DFS_ENOTFOUND: a list is gone, as it is after the next
 * commit; the runs of the other lists are added all the same. */
int root_load_dead_lists(struct journal_admin *a, struct journal_root *root);
/* Appends the needles in root->dead that one of these pins keeps.  DFS_ENOMEM. */
int root_list_pinned(const struct journal_root *root, const struct journal_pins *pins, struct fid_list *out);
/* The same for all snapshots of the root.  A needle that many of them keep is added once. */
int root_list_snapshots(const struct journal_root *root, struct fid_list *out);

#endif
