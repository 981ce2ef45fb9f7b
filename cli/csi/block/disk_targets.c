/* Publishing attaches the disk, marks the target, and mounts; the mount appears last, and is then complete.  Unpublishing does the
 * reverse.  Both begin by looking at what exists, so either can follow a call that was killed at any step.  As in node.c, a call
 * that may leave something behind fails with GRPC_ABORTED. */
#include "cli/csi/block/disk_targets.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/csi/block/device_fs.h"
#include "cli/csi/block/node_disk.h"
#include "cli/csi/block/read_only_loop.h"
#include "cli/csi/child_call.h"
#include "cli/fs/fs_key_file.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/mounts.h"
#include "net/sys/text_file.h"

struct publication {
    const struct target *target;
    struct node_disk disk;
    struct csi_access access;
    const char *key;
    const struct disk_format *format; /* that the disk has */
};

static bool is_mounted(const struct target *t)
{
    char innermost[PATH_MAX];

    mount_point_of(MOUNTS_CURRENT, t->path, innermost);
    return strcmp(innermost, t->path) == 0;
}

static enum grpc_status lock(const struct target *t)
{
    enum grpc_status status = csi_lock(t->call, TARGET_CHANGING, t->path);

    return status == GRPC_OK ? csi_lock(t->call, TARGET_CHANGING, t->volume_id) : status;
}

/* ---- unpublishing ---- */

static int run_unmount(const struct child_call *c)
{
    return umount2(c->arg, UMOUNT_NOFOLLOW) == 0 ? 0 : errno;
}

/* Removing the mount point also removes the copies of the mount in other namespaces. */
static enum grpc_status remove_target(const struct target *t)
{
    const struct child_call child = {.run = run_unmount, .arg = t->path, .should_end = csi_is_abandoned};
    int error = is_mounted(t) ? child_call_run(t->call, &child) : 0;

    if (error != 0)
        return csi_fail(t->call, GRPC_ABORTED, "cannot unmount '%s': %s", t->path, strerror(error));
    if (remove(t->path) != 0 && errno != ENOENT)
        return csi_fail(t->call, GRPC_ABORTED, "cannot remove '%s': %m", t->path);
    return GRPC_OK;
}

static enum grpc_status withdraw(struct node_disk *d, const struct target *t)
{
    enum grpc_status status = remove_target(t);

    if (status != GRPC_OK)
        return status;
    (void)node_disk_set_use(d, t, TARGET_UNUSED);
    if (node_disk_has_other_targets(d, t))
        return GRPC_OK;
    int error = read_only_loop_remove(d->device.path);

    if (error != 0)
        return csi_fail(t->call, GRPC_ABORTED, "cannot remove the loop device of '%s': %s", t->volume_id, strerror(error));
    return node_disk_detach(d, t);
}

enum grpc_status disk_target_unpublish(const struct target *t)
{
    struct node_disk d;

    csi_cancel(t->call, TARGET_CHANGING, t->path, true); /* the driver's own calls must not keep it busy */
    csi_cancel(t->call, TARGET_MEASURING, t->path, false);
    enum grpc_status status = lock(t);

    if (status != GRPC_OK || !node_disk_find(&d, t->call->options, t->volume_id))
        return status;
    if (is_mounted(t) && node_disk_use(&d, t) == TARGET_UNUSED) /* it has another volume */
        return GRPC_OK;
    return withdraw(&d, t);
}

/* ---- publishing ---- */

static enum grpc_status parse_publication(struct publication *p)
{
    const struct target *t = p->target;
    const Csi__PublishRequest *request = t->call->request;
    struct partition_key key;
    enum grpc_status status = csi_access_parse_for_disk(t->call, request->volume_capability, request->readonly, &p->access);

    if (status != GRPC_OK)
        return status;
    p->key = csi_map_get(request->secrets, request->n_secrets, TARGET_SECRET_ENTRY);
    bool is_valid = disk_key_file_parse(text_trim(bytes_str(p->key)), &key);

    sodium_memzero(&key, sizeof key);
    if (!is_valid)
        return csi_fail(t->call, GRPC_INVALID_ARGUMENT,
                        "the volume's node-publish secret needs an entry '" TARGET_SECRET_ENTRY
                        "' with a file from `dfs nbd key new`");
    return GRPC_OK;
}

static enum target_use wanted_use(const struct publication *p)
{
    return p->access.is_read_only ? TARGET_READS : TARGET_WRITES;
}

/* kubelet does this to pass on the current key, which the relay reads when a gateway rejects its old one. */
static enum grpc_status publish_again(struct publication *p)
{
    const struct target *t = p->target;

    if (node_disk_use(&p->disk, t) != wanted_use(p))
        return csi_fail(t->call, GRPC_ALREADY_EXISTS, "'%s' has a mount of another volume, or with another access mode", t->path);
    if (p->disk.device.path[0] == '\0')
        return csi_fail(t->call, GRPC_ABORTED, "the device of '%s' has been removed, so delete the pod; see '%s' on the node",
                        t->volume_id, p->disk.state.log);
    int error = mount_state_set_key(&p->disk.state, p->key);

    return error == 0 ? GRPC_OK : csi_fail(t->call, GRPC_ABORTED, "cannot write '%s': %s", p->disk.state.key, strerror(error));
}

static int run_probe(const struct child_call *c)
{
    return device_fs_probe(c->arg, c->result);
}

/* It also keeps a new pod from the device of a node that has lost the disk. */
static enum grpc_status probe(struct publication *p)
{
    const struct target *t = p->target;
    const struct child_call child = {.run = run_probe,
                                     .arg = p->disk.device.path,
                                     .result = &p->format,
                                     .result_bytes = sizeof(const struct disk_format *),
                                     .should_end = csi_is_abandoned,
                                     .deadline_ms = t->deadline_ms};
    int error = child_call_run(t->call, &child);

    if (error == ECANCELED)
        return csi_fail(t->call, GRPC_ABORTED, "cannot mount '%s' yet, because its reads stall; `dfs status` may say why",
                        t->volume_id);
    if (error != 0)
        return csi_fail(t->call, GRPC_INTERNAL, "cannot mount '%s', because it cannot be read: %s", t->volume_id, strerror(error));
    return GRPC_OK;
}

static int run_mount(const struct child_call *c)
{
    const struct publication *p = c->arg;

    return device_fs_mount(p->disk.device.path, p->format, &p->access, p->target->path, c->result);
}

/* A clone has the file system of its source, whatever its class says.  The child goes on after the deadline, because no single call
 * could replay a long log, or change the group of a large volume. */
static enum grpc_status mount_file_system(const struct publication *p)
{
    const struct target *t = p->target;
    char note[DEVICE_FS_NOTE_MAX] = "";
    const struct child_call child = {
        .run = run_mount, .arg = p, .result = note, .result_bytes = sizeof note, .should_end = csi_is_cancelled};

    if (p->format == NULL)
        return csi_fail(t->call, GRPC_INTERNAL,
                        "cannot mount '%s', because it has neither ext4 nor XFS, or is damaged; it was not changed, and "
                        "docs/kubernetes.md says how to repair it",
                        t->volume_id);
    if (mkdir(t->path, 0750) != 0 && errno != EEXIST)
        return csi_fail(t->call, GRPC_INTERNAL, "cannot create '%s': %m", t->path);
    int error = child_call_run(t->call, &child);

    if (error == ECANCELED)
        return csi_fail(t->call, GRPC_ABORTED, "the mount of '%s' was interrupted", t->volume_id);
    if (error != 0)
        return csi_fail(t->call, GRPC_INTERNAL, "cannot mount '%s': %s: %s", t->volume_id, note, strerror(error));
    if (note[0] != '\0')
        log_warning("cannot make the file system of '%s' fill its disk: %s", t->volume_id, note);
    return GRPC_OK;
}

static enum grpc_status bind_device(const struct publication *p)
{
    const struct target *t = p->target;
    char loop[DEVICE_PATH_MAX];
    int error = p->access.is_read_only ? read_only_loop_get(p->disk.device.path, loop) : 0;

    if (error != 0)
        return csi_fail(t->call, GRPC_INTERNAL, "cannot create a read-only loop device for '%s': %s", t->volume_id,
                        strerror(error));
    if ((mknod(t->path, S_IFREG | 0600, 0) != 0 && errno != EEXIST) ||
        mount(p->access.is_read_only ? loop : p->disk.device.path, t->path, NULL, MS_BIND, NULL) != 0)
        return csi_fail(t->call, GRPC_INTERNAL, "cannot put the device of '%s' at '%s': %m", t->volume_id, t->path);
    return GRPC_OK;
}

static enum grpc_status mark_and_mount(struct publication *p)
{
    const struct target *t = p->target;
    int error = node_disk_set_use(&p->disk, t, wanted_use(p));

    if (error != 0)
        return csi_fail(t->call, GRPC_INTERNAL, "cannot write to '%s': %s", p->disk.state.dir, strerror(error));
    enum grpc_status status = probe(p);

    if (status == GRPC_OK)
        status = p->access.format != NULL ? mount_file_system(p) : bind_device(p);
    if (status == GRPC_OK)
        log_info("mounted '%s' from %s on '%s'; its log is '%s'", t->volume_id, p->disk.device.path, t->path, p->disk.state.log);
    return status;
}

/* kubelet does not unpublish after such an error, and the disk must be free for a repair. */
static enum grpc_status undo_publication(struct publication *p, enum grpc_status status)
{
    struct csi_call *call = p->target->call;
    char why[CSI_ERROR_MAX];

    memcpy(why, call->error, sizeof why);
    return csi_fail(call, withdraw(&p->disk, p->target) == GRPC_OK ? status : GRPC_ABORTED, "%s", why);
}

enum grpc_status disk_target_publish(const struct target *t)
{
    struct publication p = {.target = t};
    enum grpc_status status = lock(t);

    if (status != GRPC_OK)
        return status;
    if (!node_disk_find(&p.disk, t->call->options, t->volume_id))
        return csi_fail(t->call, GRPC_NOT_FOUND, "the volume id '%.200s' does not name a disk", t->volume_id);
    status = parse_publication(&p);
    if (is_mounted(t))
        return status == GRPC_OK ? publish_again(&p) : GRPC_ABORTED;
    if (status != GRPC_OK)
        return node_disk_use(&p.disk, t) != TARGET_UNUSED ? GRPC_ABORTED : status;
    if (p.access.sharing == CSI_ONE_POD && node_disk_has_other_targets(&p.disk, t))
        return csi_fail(t->call, GRPC_FAILED_PRECONDITION, "its access mode forbids this: another pod uses '%s'", t->volume_id);
    status = node_disk_attach(&p.disk, t, p.key);
    if (status != GRPC_OK)
        return status;
    status = mark_and_mount(&p);
    return status == GRPC_OK || status == GRPC_ABORTED ? status : undo_publication(&p, status);
}

/* ---- a published volume ---- */

static bool is_raw(const struct target *t)
{
    struct stat st;

    return stat(t->path, &st) == 0 && S_ISBLK(st.st_mode);
}

/* kubelet asks for the usage of a raw volume at a path of its own, to which it has bound the target. */
static enum grpc_status find_published(struct node_disk *d, const struct target *t)
{
    if (!node_disk_find(d, t->call->options, t->volume_id) || !is_mounted(t))
        return target_reject_unpublished(t);
    if (node_disk_use(d, t) != TARGET_UNUSED || (node_disk_has_other_targets(d, t) && is_raw(t)))
        return GRPC_OK;
    return target_reject_unpublished(t);
}

static enum grpc_status read_size(const struct node_disk *d, const struct target *t, uint64_t *out)
{
    int fd = open(d->device.path, O_RDONLY | O_CLOEXEC);

    if (fd == -1)
        return csi_fail(t->call, GRPC_INTERNAL, "cannot open the device of '%s': %m", t->volume_id);
    off_t end = lseek(fd, 0, SEEK_END);

    close(fd);
    *out = end > 0 ? (uint64_t)end : 0;
    return GRPC_OK;
}

enum grpc_status disk_target_measure(const struct target *t)
{
    struct node_disk d;
    uint64_t size_bytes = 0;
    enum grpc_status status = find_published(&d, t);

    if (status == GRPC_OK && !is_raw(t))
        return target_reply_with_usage(t);
    if (status != GRPC_OK || (status = read_size(&d, t, &size_bytes)) != GRPC_OK)
        return status;
    Csi__VolumeUsage *bytes = CSI_MESSAGE(VolumeUsage, volume_usage, .unit = CSI__UNIT__BYTES, .total = (int64_t)size_bytes);

    return csi_reply(t->call, CSI_MESSAGE(StatsResponse, stats_response, .n_usage = 1, .usage = &bytes));
}

/* The relay learns the new size from its gateway. */
static enum grpc_status await_size(const struct node_disk *d, const struct target *t, uint64_t *out)
{
    const Csi__NodeExpandRequest *request = t->call->request;
    int64_t required = request->capacity_range != NULL ? request->capacity_range->required_bytes : 0;
    enum grpc_status status;

    while ((status = read_size(d, t, out)) == GRPC_OK && (int64_t)*out < required) {
        if (target_is_overdue(t))
            return csi_fail(t->call, GRPC_UNAVAILABLE, "the device of '%s' has only %" PRIu64 " bytes so far; see '%s' on the node",
                            t->volume_id, *out, d->state.log);
        clock_sleep_ms(TARGET_POLL_MS);
    }
    return status;
}

struct growth {
    const char *directory;
    uint64_t size_bytes;
};

static int run_growth(const struct child_call *c)
{
    const struct growth *g = c->arg;

    return device_fs_grow(g->directory, g->size_bytes);
}

enum grpc_status disk_target_expand(const struct target *t)
{
    struct growth growth = {.directory = t->path};
    const struct child_call child = {.run = run_growth, .arg = &growth, .should_end = csi_is_cancelled};
    struct node_disk d;
    enum grpc_status status = lock(t);

    if (status == GRPC_OK)
        status = find_published(&d, t);
    if (status != GRPC_OK || (status = await_size(&d, t, &growth.size_bytes)) != GRPC_OK)
        return status;
    int error = is_raw(t) ? read_only_loop_grow(d.device.path) : child_call_run(t->call, &child);

    if (error != 0)
        return csi_fail(t->call, error == ECANCELED ? GRPC_ABORTED : GRPC_INTERNAL, "cannot grow '%s' at '%s': %s", t->volume_id,
                        t->path, strerror(error));
    log_info("expanded '%s' to %" PRIu64 " bytes", t->volume_id, growth.size_bytes);
    return csi_reply(t->call, CSI_MESSAGE(ExpandResponse, expand_response, .capacity_bytes = (int64_t)growth.size_bytes));
}
