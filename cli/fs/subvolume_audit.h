/* The part of fs_audit.h that compares the counters and indexes of subvolumes with the other rows.  One thread. */
#ifndef DFS_CLI_FS_SUBVOLUME_AUDIT_H
#define DFS_CLI_FS_SUBVOLUME_AUDIT_H

#include "gateway/fs/store/rows.h"

/* The caller zeroes it, and frees `v`. */
struct subvolume_audit {
    struct audited_subvolume *v; /* in the order of their ids */
    size_t count, cap;
    uint64_t strays; /* rows of subvolumes that do not exist */
};

/* Takes a row of a subvolume, a client or a key.  All FS_ROW_SUBVOLUME come before everything else.  DFS_ECORRUPT, DFS_ENOMEM. */
int subvolume_audit_row(struct subvolume_audit *a, struct arena *arena, struct bytes key, struct bytes value);
/* Counts an inode, or the content of a truncation.  The subvolume may be 0. */
void subvolume_audit_count(struct subvolume_audit *a, uint64_t subvolume, uint64_t inode, uint64_t bytes, bool is_trash);
/* The same for the parts of a multipart upload. */
void subvolume_audit_count_upload(struct subvolume_audit *a, uint64_t subvolume, uint64_t bytes);
/* The collection that it names, in its normal form, or else `inherited`.  The subvolume may be 0. */
const char *subvolume_audit_collection(const struct subvolume_audit *a, uint64_t subvolume, const char *inherited);
/* Whether it exists, and is not ACTIVE. */
bool subvolume_audit_is_removed(const struct subvolume_audit *a, uint64_t subvolume);
/* After the last row: adds the subvolume at that index to the two counts of subvolumes, and returns its id.  *fault is NULL, or the
 * predicate of a sentence. */
uint64_t subvolume_audit_judge(const struct subvolume_audit *a, size_t index, Fs__Counters *total, const char **fault);

#endif
