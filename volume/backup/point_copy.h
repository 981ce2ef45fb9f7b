/* Brings the volumes of a backup up to date, several at a time.  It asks each server once for the etags of
 * its replicas, so an unchanged volume costs no further call and reads no file. */
#ifndef DFS_VOLUME_BACKUP_POINT_COPY_H
#define DFS_VOLUME_BACKUP_POINT_COPY_H

#include "volume/backup/catalog.h"
#include "volume/backup/point_dir.h"
#include "volume/backup/seed_dirs.h"

/* The caller zeroes it, and sets the first group of members. */
struct point_copy {
    struct point_dir *dir;
    struct catalog *catalog;
    const struct seed_dirs *seeds;
    bool verifies;
    bool retries_corrupt; /* fetch the files again that had no intact replica, and look for missing and truncated ones here */

    uint64_t source_s;          /* the time at the source when the call ended; 0 if no server has told it */
    bool has_legacy_server;     /* one of SeaweedFS has responded, which does not tell its time */
    uint64_t outdated, corrupt; /* volumes that keep their earlier state; volumes with a file that has no intact replica */
    bool may_lack_volumes;      /* the cluster has lost volumes that the backup has never seen */
    uint64_t volumes, bytes;    /* that are up to date */
    uint64_t fetched_bytes, seeded_bytes;
};

/* Sets the state of each volume of the directory, and adds the new ones.  Prints what is not up to date.  Returns 0 if a point may
 * follow; DFS_ENOSPC, DFS_ENOMEM.  Blocks; main thread. */
int point_copy_run(struct point_copy *k);

#endif
