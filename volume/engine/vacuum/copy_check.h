/* Whether a copy of a volume may take its place: asked before a vacuum that a crash interrupted is finished.  The marker beside the
 * copy says that it was whole when it was made, and nothing of what was done to the folder since.  Loader's side; blocks. */
#ifndef DFS_VOLUME_ENGINE_VACUUM_COPY_CHECK_H
#define DFS_VOLUME_ENGINE_VACUUM_COPY_CHECK_H

#include "needle/superblock.h"

#define COPY_CHECK_DAMAGED_MAX 64u

struct copy_check {
    struct superblock sb; /* of the .dat */
    unsigned width;       /* of the rows */
    bool empty;           /* it holds no record */
    uint64_t damaged[COPY_CHECK_DAMAGED_MAX]; /* keys of records that do not verify: a vacuum copies those as they are */
    uint32_t damaged_count;
    char why[160];        /* what speaks against it */
};

/* 0 when the two files are a whole volume: the superblock is one, the records verify (all of a short file, else those near its
 * ends, but for a few damaged ones), each row points at a record that agrees, and no file stands behind the last row.  Else
 * DFS_ECORRUPT, or what a file call said, with why. */
int copy_check_pair(const char *dat_path, const char *idx_path, struct copy_check *out);

/* DFS_ENOTFOUND when there is none that can be read. */
int copy_check_superblock(const char *dat_path, struct superblock *out);

/* Of a copy that was checked: *all: each file that the old index has, and that has not expired, is in the new one, with its size,
 * and damaged only where the old one is.  Old files that cannot be read are not looked for in it. */
int copy_check_rows(const char *old_dat_path, const char *old_idx_path, const char *new_idx_path, const struct copy_check *copy,
                    bool *all);

#endif
