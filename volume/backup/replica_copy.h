/* Updates one volume of a backup without recovery points from one of its replicas.
 *
 * If that replica has only grown, its new bytes are appended. After a vacuum, or for another replica, the files are rebuilt next
 * to the old ones, from the records already in the backup and from ranges fetched for the rest. What was written is read from
 * the disk and verified before it is committed. */
#ifndef DFS_VOLUME_BACKUP_REPLICA_COPY_H
#define DFS_VOLUME_BACKUP_REPLICA_COPY_H

#include "net/grpc/grpc_caller.h"
#include "volume/backup/backup_dir.h"

struct replica_copy {
    /* in */
    const struct backup_dir *backup_dir;
    struct console *console;
    struct grpc_caller *caller;
    bool rebuilds;      /* rebuild even if the replica has only grown */
    bool takes_corrupt; /* no replica is intact, so accept corrupt files in order to save the others */
    uint64_t due_bytes; /* the volume's part of the progress bar */

    struct backup_volume volume; /* in and out; must have passed backup_dir_recover() */

    /* out */
    uint64_t fetched_bytes; /* incremented */
    char why[GRPC_WHY_MAX]; /* of a failure, or "" */
};

/* Blocks. After an error the volume is unchanged. DFS_ECORRUPT: a live file of the replica is corrupt. */
int replica_copy_update(struct replica_copy *m, const struct addr *server);

#endif
