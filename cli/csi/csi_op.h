/* What the methods of the controller share.  Each call has a client of the cluster to itself, as a command has.  The functions
 * block, and fail through csi_fail(); the thread of the call. */
#ifndef DFS_CLI_CSI_CSI_OP_H
#define DFS_CLI_CSI_CSI_OP_H

#include "cli/csi/volume_spec.h"

#define CONTROLLER_TOOL    "csi controller"
#define CONTROLLER_SERVICE "/csi.v1.Controller/"
#define CSI_OP_LOCK        "using" /* the activity for which an id is locked */

struct csi_op {
    struct csi_call *call;
    struct volume_spec spec;
    struct fs_admin admin;
    Fs__Entry *entry;
    Fs__Subvolume *subvolume; /* from the latest result */
};

/* Locks spec.id, finds spec.file_system, and runs the step. */
enum grpc_status csi_op_run(struct csi_op *op, enum grpc_status (*step)(struct csi_op *op));
/* The status for the result of a function that has used op->admin. */
enum grpc_status csi_op_status(struct csi_op *op, int rc);
/* Makes a call that returns one subvolume, and sets op->subvolume. */
enum grpc_status csi_op_call(struct csi_op *op, Fs__Call *call);
/* A step that drops spec.pin.  GRPC_NOT_FOUND. */
enum grpc_status csi_op_drop_pin(struct csi_op *op);

#endif
