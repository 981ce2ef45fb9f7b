/* Keeps a restore from joining the data of one time with the access rules of another.  Later settings and rights may give away what
 * was deleted before them, and earlier settings what was written after them.  The errors are those of map_edit.h.  Blocks; main
 * thread. */
#ifndef DFS_CLI_RESTORE_OFFLINE_ACCESS_LIMITS_H
#define DFS_CLI_RESTORE_OFFLINE_ACCESS_LIMITS_H

#include "cli/restore/offline/map_edit.h"

#define ALL_TENANTS  UINT64_MAX
#define NEWEST_STATE UINT64_MAX

/* A tenant that a restore gives an earlier state. */
struct earlier_tenant {
    char partition[JOURNAL_NAME_MAX];
    uint64_t id;       /* as in struct tenant, or ALL_TENANTS */
    uint64_t state_s;  /* when that state was last the newest; NEWEST_STATE for a bucket of which only the files are earlier */
    uint64_t right_ms; /* of a bucket: a right from this time on may never have applied to some of its objects */
    /* For ALL_TENANTS: the state does not have BACKUP_TAG_OLD_ACCESS. */
    bool has_same_access;
};

/* Zeroed, it is empty.  The owner frees `v`. */
struct earlier_tenants {
    struct earlier_tenant *v;
    size_t count, cap;
};

/* What an edit has suspended or withheld.  Likewise. */
struct access_limits {
    struct access_limit *v;
    size_t count, cap;
};

/* Adds a tenant of the partition.  removed_ms is when it lost the first object that comes back, or 0 if that is unknown. */
int earlier_tenants_add(struct earlier_tenants *earlier, const struct journal_root *root, uint64_t id, uint64_t state_s,
                        uint64_t removed_ms);
/* Suspends the binding of each bucket of an S3 partition whose settings of access are of another time than its files.  In the
 * first partition, which must come last, it also withholds the rights that were given after the state of their buckets.  Adds both
 * to *out.  The caller commits the edit. */
int access_limits_apply(struct earlier_tenants *earlier, struct map_edit *e, struct access_limits *out);
/* Prints a warning for each, whether the edit was committed or not. */
void access_limits_warn(const struct access_limits *list, bool is_committed);

#endif
