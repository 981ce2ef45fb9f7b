/* Updates one volume of a backup from one of its replicas, by appending only.
 *
 * It appends the live records that it lacks, and a tombstone for each file that is gone.  Records that are already dead at the
 * source are not fetched, so the files never get a punched record.  If the replica has only grown, its new index entries say what
 * has changed.  Otherwise all its entries are compared by their fingerprints.  A server of SeaweedFS has none, and sends each file
 * from its start.  So after any change its .dat is fetched whole, and the records that the backup has are dropped as they arrive.
 */
#ifndef DFS_VOLUME_BACKUP_FOLLOW_H
#define DFS_VOLUME_BACKUP_FOLLOW_H

#include "net/grpc/grpc_caller.h"
#include "volume/backup/seed_dirs.h"

struct follow {
    /* in */
    const struct backup_dir *backup_dir;
    const struct seed_dirs *seeds;
    struct grpc_caller *caller;
    bool compares;                               /* compare all entries even if the replica has only grown */
    bool verifies;                               /* the same, and read the backup's files too */
    bool skips_corrupt;                          /* no replica is intact; a corrupt file keeps its earlier version, if it has one */
    void (*on_fetched)(void *arg, size_t bytes); /* on the caller's thread */
    void *arg;

    struct backup_volume *volume; /* in and out; must have passed backup_dir_recover() */

    /* out */
    uint64_t fetched_bytes, seeded_bytes; /* incremented */
    bool was_changed;                     /* set if the backup's files failed the verification, so that all was fetched again */
    bool was_repaired;                    /* set if they failed it, and the damaged records were replaced where they are */
    char why[GRPC_WHY_MAX];               /* of a failure of the source; "" after one of the backup's own */
};

/* `etag` is the replica's, from before this call, or 0.  Blocks; any thread.  After an error the volume is unchanged.
 * DFS_ECORRUPT: a live file of the replica is corrupt. */
int follow_replica(struct follow *f, const struct addr *server, uint64_t etag);

#endif
