/* Resolves the path of a target, and measures its file system. */
#include "cli/csi/target.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "cli/csi/child_call.h"
#include "needle/check.h"
#include "net/sys/clock.h"
#include "net/sys/mounts.h"

/* The last name is not looked up, because a mount there may be dead or waiting. */
static bool resolve(const char *path, char out[PATH_MAX])
{
    const char *name = basename(path);

    if (path[0] != '/' || name[strspn(name, ".")] == '\0')
        return false;
    return path_resolve_parent(path, out);
}

enum grpc_status target_find(struct target *t, struct csi_call *call, const char *volume_id, const char *path)
{
    *t = (struct target){.call = call, .volume_id = volume_id, .deadline_ms = clock_mono_ms() + call->options->timeout_ms};
    if (volume_id[0] == '\0')
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the volume id is missing");
    if (!resolve(path, t->path))
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the target path '%.200s' must be absolute, and end with a name", path);
    mount_state_init(&t->state, call->options->state_dir, t->path);
    /* Also while an earlier call hangs.  kubelet stops publishing if it cannot get the secret, but goes on asking for the usage. */
    mount_state_trim_log(&t->state);
    return GRPC_OK;
}

enum grpc_status target_find_published(struct target *t, struct csi_call *call, const char *volume_id, const char *path)
{
    if (volume_id[0] == '\0' || path[0] == '\0')
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the volume id or the path is missing");
    return target_find(t, call, volume_id, path) == GRPC_OK ? GRPC_OK : GRPC_NOT_FOUND;
}

enum grpc_status target_reject_unpublished(const struct target *t)
{
    return csi_fail(t->call, GRPC_NOT_FOUND, "'%.200s' is not mounted on '%s'", t->volume_id, t->path);
}

bool target_is_overdue(const struct target *t)
{
    return clock_mono_ms() >= t->deadline_ms || csi_is_abandoned(t->call);
}

enum grpc_status target_fail_as_process_did(const struct target *t, struct failed_start start)
{
    int error;

    if (pread(start.errno_fd, &error, sizeof error, 0) != sizeof error)
        error = 0;
    if (start.reason[0] == '\0')
        return csi_fail(t->call, GRPC_INTERNAL, "the %s of '%s' has ended without a message", start.process, t->volume_id);
    if (error == EBUSY)
        return csi_fail(t->call, GRPC_FAILED_PRECONDITION, "%s%s", start.busy_prefix, start.reason);
    return csi_fail(t->call, error == ENOENT ? GRPC_NOT_FOUND : GRPC_INTERNAL, "%s", start.reason);
}

static int read_space(const struct child_call *c)
{
    return statvfs(c->arg, c->result) == 0 ? 0 : errno;
}

int target_measure(const struct target *t, struct statvfs *out)
{
    const struct child_call child = {
        .run = read_space, .arg = t->path, .result = out, .result_bytes = sizeof *out, .should_end = csi_is_abandoned};

    *out = (struct statvfs){0};
    return child_call_run(t->call, &child);
}

static Csi__VolumeUsage usage_of(Csi__Unit unit, uint64_t total, uint64_t unused, uint64_t available)
{
    return *CSI_MESSAGE(VolumeUsage, volume_usage, .unit = unit, .total = (int64_t)min_u64(total, INT64_MAX),
                        .used = (int64_t)min_u64(total - unused, INT64_MAX), .available = (int64_t)min_u64(available, INT64_MAX));
}

enum grpc_status target_reply_with_usage(const struct target *t)
{
    struct statvfs fs;
    enum grpc_status status = csi_lock(t->call, TARGET_MEASURING, t->path); /* so that a mount that hangs takes only one thread */

    if (status != GRPC_OK)
        return status;
    int error = target_measure(t, &fs);
    if (error != 0)
        return csi_fail(t->call, error == ECANCELED ? GRPC_ABORTED : GRPC_INTERNAL, "cannot get the usage of '%s': %s", t->path,
                        strerror(error));
    Csi__VolumeUsage bytes =
        usage_of(CSI__UNIT__BYTES, fs.f_blocks * fs.f_frsize, fs.f_bfree * fs.f_frsize, fs.f_bavail * fs.f_frsize);
    Csi__VolumeUsage inodes = usage_of(CSI__UNIT__INODES, fs.f_files, fs.f_ffree, fs.f_favail);
    Csi__VolumeUsage *list[] = {&bytes, &inodes};

    return csi_reply(t->call, CSI_MESSAGE(StatsResponse, stats_response, .n_usage = ARRAY_LEN(list), .usage = list));
}
