/* Connects a call to the masters, and translates their errors. */
#include "cli/csi/block/disk_op.h"

#include "cli/csi/csi_op.h"
#include "cli/nbd/disk_undo.h"
#include "gateway/tools/journal/disk_removal.h"
#include "needle/err.h"
#include "net/sys/log.h"

/* As in csi_op.c, the status is GRPC_UNAVAILABLE whenever the outcome is unknown. */
static enum grpc_status status_of_error(int rc)
{
    switch (rc) {
    case DFS_ENOTFOUND:
        return GRPC_NOT_FOUND;
    case DFS_EEXIST:
        return GRPC_ALREADY_EXISTS;
    case DFS_ENOSPC:
    case DFS_ETOOBIG:
        return GRPC_RESOURCE_EXHAUSTED;
    case DFS_EUNSUPPORTED:
        return GRPC_FAILED_PRECONDITION;
    case DFS_EBUSY:
        return GRPC_ABORTED;
    default:
        return GRPC_UNAVAILABLE;
    }
}

enum grpc_status disk_op_status(struct disk_op *op, int rc)
{
    return rc == 0 ? GRPC_OK : csi_fail(op->call, status_of_error(rc), "'%s': %s", op->id, op->admin.error);
}

enum grpc_status disk_op_run(struct disk_op *op, enum grpc_status (*step)(struct disk_op *op))
{
    const struct tool_options *o = op->call->options;
    enum grpc_status status = csi_lock(op->call, CSI_OP_LOCK, op->id);

    if (status != GRPC_OK)
        return status;
    if (journal_admin_open(&op->admin, CONTROLLER_TOOL, o->server, o->timeout_ms) != 0)
        return csi_fail(op->call, GRPC_UNAVAILABLE, "%s", op->admin.error);
    /* Kubernetes deletes no volume that a pod uses, and the disk of a failed node is still attached.  A connected client stays. */
    op->admin.overrides_attachment = true;
    status = step(op);
    journal_admin_close(&op->admin);
    return status;
}

int disk_op_find(struct disk_op *op, uint64_t id, const char *name, struct journal_register *out)
{
    struct register_call found;
    int rc = journal_admin_get(&op->admin, id, name, &found);

    *out = found.reg;
    if (rc == DFS_ENOTFOUND || (rc == 0 && (out->kind != JOURNAL_KIND_DISK || out->name[0] == '\0')))
        return journal_admin_fail(&op->admin, DFS_ENOTFOUND, "there is no such disk");
    return rc;
}

/* A plan's snapshots go with the disk, because nothing else would ever remove the last of them. */
int disk_op_remove(struct disk_op *op, const struct journal_register *disk)
{
    bool is_in_trash;
    int rc = journal_admin_remove_with_plan(&op->admin, disk->id);

    if (rc != 0)
        return rc;
    if (journal_admin_find_in_trash(&op->admin, disk->id, &is_in_trash) != 0)
        log_info("removed '" DISK_SCHEME "%s'; `dfs nbd ls` shows whether it is in the trash", disk->name);
    else if (is_in_trash)
        log_info("removed '" DISK_SCHEME "%s'; `dfs undo " DISK_SCHEME "%s` restores it", disk->name, disk->name);
    else
        log_warning("removed '" DISK_SCHEME "%s' permanently, with any snapshots of its plan, because the cluster is low on space",
                    disk->name);
    return 0;
}

/* The deletion of the claim and that of each snapshot all end with this, so the last of them sees what the others have done. */
int disk_op_end_keeping(struct disk_op *op, uint64_t id)
{
    struct journal_register disk;
    int rc = disk_op_find(op, id, NULL, &disk);

    if (rc != 0 || !disk_is_kept(disk.name))
        return rc == DFS_ENOTFOUND ? 0 : rc;
    rc = disk_op_remove(op, &disk);
    return rc == DFS_EEXIST || rc == DFS_ENOTFOUND ? 0 : rc;
}
