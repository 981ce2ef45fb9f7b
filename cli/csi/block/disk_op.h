/* What the controller's methods for block volumes share; csi_op.h is the same for subvolumes.  They need no gateway for file
 * systems.  The functions block; the thread of the call. */
#ifndef DFS_CLI_CSI_BLOCK_DISK_OP_H
#define DFS_CLI_CSI_BLOCK_DISK_OP_H

#include "cli/csi/block/disk_id.h"
#include "cli/csi/csi_server.h"
#include "gateway/tools/journal/journal_admin.h"

struct disk_op {
    struct csi_call *call;
    const char *id; /* of the volume or snapshot that the call is about */
    struct journal_admin admin;
};

/* Locks the id, and runs the step with a client of the cluster. */
enum grpc_status disk_op_run(struct disk_op *op, enum grpc_status (*step)(struct disk_op *op));
/* The status for the result of a function that has used op->admin. */
enum grpc_status disk_op_status(struct disk_op *op, int rc);

/* These return 0, or a code with one line in the admin's `error`. */

/* By the id, or by the name if that is 0.  DFS_ENOTFOUND, also for a disk in the trash. */
int disk_op_find(struct disk_op *op, uint64_t id, const char *name, struct journal_register *out);
/* Removes the disk with the snapshots of its plan, and logs whether it is in the trash.  DFS_EEXIST: it has others.  DFS_EBUSY.
 * DFS_ENOTFOUND. */
int disk_op_remove(struct disk_op *op, const struct journal_register *disk);
/* Does that if the disk was kept for its snapshots.  It is no error if it still has some, or is gone. */
int disk_op_end_keeping(struct disk_op *op, uint64_t id);

#endif
