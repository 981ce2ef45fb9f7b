/* Brings one volume of a backup up to one of its copies.
 *
 * While that copy has only grown, its new bytes are appended.  After a vacuum, or from another copy, the files are built anew
 * beside the old ones: of the records that are here already, and of ranges from the server for the rest.  What was written is read
 * back from the disk and verified before it counts. */
#ifndef DFS_VOLUME_ENGINE_TOOLS_MIRROR_H
#define DFS_VOLUME_ENGINE_TOOLS_MIRROR_H

#include "net/grpc/grpc_caller.h"
#include "volume/engine/tools/backup_dir.h"

struct mirror {
    /* in */
    const struct backup_dir *backup_dir;
    struct console *console;
    struct grpc_caller *caller;
    bool rebuilds;      /* also when the copy has only grown */
    bool takes_corrupt; /* no copy is sound: the other files are worth having */
    uint64_t due_bytes; /* the volume's part of the progress bar */

    struct backup_volume volume; /* in and out; settled */

    /* out */
    uint64_t fetched_bytes; /* is added to */
    char why[GRPC_WHY_MAX]; /* of a failure, or "" */
};

/* Blocks.  After an error the volume is as it was.  DFS_ECORRUPT: a live file of that copy does not verify. */
int mirror_update(struct mirror *m, const struct addr *server);

#endif
