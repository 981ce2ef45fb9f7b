/* Connects a call to its file system, and translates the errors of the cluster. */
#include "cli/csi/csi_op.h"

#include "cli/fs/fs_open.h"
#include "needle/err.h"
#include "net/sys/log.h"

/* The sidecars forget a volume or a snapshot after most errors.  So whenever the outcome is unknown, the status is
 * GRPC_UNAVAILABLE, after which they repeat the call even if the claim is gone. */
static enum grpc_status status_of_error(int rc)
{
    switch (rc) {
    case ENOENT:
    case FS_REMOVED:
        return GRPC_NOT_FOUND;
    case EEXIST:
        return GRPC_ALREADY_EXISTS;
    case ENOTDIR:
        return GRPC_INVALID_ARGUMENT;
    case ERANGE:
        return GRPC_OUT_OF_RANGE;
    case EDQUOT:
    case ENOSPC:
    case DFS_ETOOBIG:
        return GRPC_RESOURCE_EXHAUSTED;
        return GRPC_FAILED_PRECONDITION;
    case EBUSY:
        return GRPC_ABORTED;
    default:
        return GRPC_UNAVAILABLE;
    }
}

enum grpc_status csi_op_status(struct csi_op *op, int rc)
{
    if (rc == 0)
        return GRPC_OK;
    return csi_fail(op->call, status_of_error(rc), "'%s': %s", op->spec.id, op->admin.client.admin.error);
}

enum grpc_status csi_op_call(struct csi_op *op, Fs__Call *call)
{
    Fs__Result *result;
    int rc = fs_admin_call(&op->admin, op->entry, call, &result);

    if (rc == EEXIST)
        return csi_fail(op->call, GRPC_ALREADY_EXISTS, "'%s' exists, and is not a subvolume", op->spec.id);
    if (rc != 0)
        return csi_op_status(op, rc);
    if (result->n_subvolumes != 1)
        return csi_fail(op->call, GRPC_UNAVAILABLE, "cannot decode the gateway's response");
    op->subvolume = result->subvolumes[0];
    return GRPC_OK;
}

enum grpc_status csi_op_drop_pin(struct csi_op *op)
{
    int rc = fs_pin_get_settled(&op->admin, op->entry, &op->spec.pin);

    if (rc == 0)
        rc = fs_pin_drop(&op->admin, &op->spec.pin);
    if (rc == 0)
        log_info("removed '%s'", op->spec.id);
    return csi_op_status(op, rc);
}

enum grpc_status csi_op_run(struct csi_op *op, enum grpc_status (*step)(struct csi_op *op))
{
    enum grpc_status status = csi_lock(op->call, CSI_OP_LOCK, op->spec.id);

    if (status != GRPC_OK)
        return status;
    if (fs_admin_open(&op->admin, CONTROLLER_TOOL, op->call->options) != 0)
        return csi_fail(op->call, GRPC_UNAVAILABLE, "%s", op->admin.client.admin.error);
    int rc = fs_admin_get_entry(&op->admin, op->spec.file_system, &op->entry);
    status = csi_op_status(op, rc);
    if (status == GRPC_OK)
        status = step(op);
    fs_admin_close(&op->admin);
    return status;
}
