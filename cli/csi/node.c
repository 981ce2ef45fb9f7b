/* Publishing creates a mount point, a state directory and a process, which mounts.  Unpublishing unmounts, removes the mount point,
 * waits for the process, and removes the state.  Both begin by looking at what exists, so either can follow a call that was killed
 * at any step.  kubelet also publishes a volume again while its pod runs, to pass on the current key.
 *
 * After most errors kubelet assumes that nothing is mounted.  So a call that may leave a mount behind fails with GRPC_ABORTED. */
#include "cli/csi/node.h"

#include <errno.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "cli/csi/access.h"
#include "cli/csi/block/disk_id.h"
#include "cli/csi/block/disk_targets.h"
#include "cli/csi/child_call.h"
#include "cli/csi/fs_group.h"
#include "cli/csi/identity.h"
#include "cli/csi/placeholder.h"
#include "cli/csi/spawn.h"
#include "cli/fs/fs_key_file.h"
#include "cli/mount/mount_point.h"
#include "cli/mount/mount_source.h"
#include "gateway/fs/fuse/flags.h"
#include "gateway/tools/fs/unfinished_clone.h"
#include "needle/check.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/text_file.h"

#define VOLUME_ID_MAX     512u
#define OWNER_BYTES       16u
#define MOUNT_OPTIONS_MAX (CSI_MOUNT_OPTIONS_MAX + 64u) /* with the owner */

struct publication {
    struct target target;
    struct csi_access access;
    const char *key;
};

enum occupant { NO_VOLUME, THIS_VOLUME, OTHER_VOLUME };

/* ---- targets ---- */

static enum occupant occupant_of(const char *path, const char *volume_id)
{
    struct existing_mount mount;

    if (!mount_point_find(path, &mount))
        return NO_VOLUME;
    return strcmp(mount.source, volume_id) == 0 ? THIS_VOLUME : OTHER_VOLUME;
}

static bool is_mounted(const struct target *t)
{
    return occupant_of(t->path, t->volume_id) != NO_VOLUME;
}

/* The kernel is asked too, because somebody may have removed the log. */
static bool is_dead(const struct target *t)
{
    struct statvfs unused;

    if (mount_state_has_process(&t->state))
        return false;
    int error = target_measure(t, &unused);

    return error == ENOTCONN || error == ECONNABORTED;
}

/* Waits while there is a process without a mount: one that is starting, or is committing its last writes. */
static enum grpc_status await_mount_or_exit(const struct target *t)
{
    while (mount_state_has_process(&t->state) && !is_mounted(t)) {
        if (target_is_overdue(t))
            return csi_fail(t->call, GRPC_ABORTED, "the mount of '%s' is still starting or stopping; see '%s' on the node",
                            t->volume_id, t->state.log);
        clock_sleep_ms(TARGET_POLL_MS);
    }
    return GRPC_OK;
}

static enum grpc_status unmount(const struct target *t)
{
    int flags = is_dead(t) ? MNT_DETACH : 0;

    if (umount2(t->path, flags | UMOUNT_NOFOLLOW) != 0)
        return csi_fail(t->call, GRPC_ABORTED, "cannot unmount '%s': %m", t->path);
    return GRPC_OK;
}

/* This also removes the copies of the mount in other namespaces, and makes a process fail that is still starting.  Returns 0 or an
 * errno. */
static int remove_mount_point(const struct target *t)
{
    int error = placeholder_unmount(t->path);

    if (error != 0)
        return error;
    return rmdir(t->path) == 0 || errno == ENOENT ? 0 : errno;
}

/* ---- publishing ---- */

static bool is_key_file(const char *text)
{
    struct partition_key key;
    bool is_valid = fs_key_file_parse(text_trim(bytes_str(text)), &key);

    sodium_memzero(&key, sizeof key);
    return is_valid;
}

static enum grpc_status parse_publication(struct publication *p, const Csi__PublishRequest *request)
{
    struct csi_call *call = p->target.call;
    const char *id = request->volume_id;
    struct mount_source source = {0};
    enum grpc_status status = csi_access_parse(call, request->volume_capability, request->readonly, &p->access);

    p->key = csi_map_get(request->secrets, request->n_secrets, TARGET_SECRET_ENTRY);
    if (status != GRPC_OK)
        return status;
    if (strlen(id) > VOLUME_ID_MAX || !mount_source_parse(&source, id) || source.masters.n != 0)
        return csi_fail(call, GRPC_NOT_FOUND, "the volume id '%.200s' is not of the form NAME[@SNAP][/DIR]", id);
    /* The kernel escapes it in the table of mounts, and getmntent() does not decode it, so the mount would not be found again. */
    if (strchr(id, '#') != NULL)
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the volume id '%.200s' must not contain '#'", id);
    if (!is_key_file(p->key))
        return csi_fail(call, GRPC_INVALID_ARGUMENT,
                        "the volume's node-publish secret needs an entry '" TARGET_SECRET_ENTRY
                        "' with a file from `dfs fs key new`");
    return GRPC_OK;
}

static const char *node_id(const struct csi_call *call, char host[HOST_NAME_MAX + 1])
{
    if (call->options->node_id[0] != '\0')
        return call->options->node_id;
    memset(host, 0, HOST_NAME_MAX + 1);
    (void)gethostname(host, HOST_NAME_MAX);
    return host;
}

/* Kubernetes enforces ReadWriteOnce only for drivers that attach volumes, so the holder does it.  The owner is the node or the
 * target, and must be the same in every release. */
static void format_options(const struct publication *p, char out[MOUNT_OPTIONS_MAX])
{
    unsigned char hash[crypto_hash_sha256_BYTES];
    char host[HOST_NAME_MAX + 1], owner[2 * OWNER_BYTES + 1];
    const char *node = node_id(p->target.call, host);
    crypto_hash_sha256_state state;

    if (p->access.sharing == CSI_ALL_NODES) {
        snprintf(out, MOUNT_OPTIONS_MAX, "%s", p->access.options);
        return;
    }
    crypto_hash_sha256_init(&state);
    crypto_hash_sha256_update(&state, (const unsigned char *)node, strlen(node) + 1);
    if (p->access.sharing == CSI_ONE_POD)
        crypto_hash_sha256_update(&state, (const unsigned char *)p->target.path, strlen(p->target.path));
    crypto_hash_sha256_final(&state, hash);
    sodium_bin2hex(owner, sizeof owner, hash, OWNER_BYTES);
    snprintf(out, MOUNT_OPTIONS_MAX, "%s," MOUNT_EXCLUSIVE_PREFIX "%s", p->access.options, owner);
}

/* This and the next one return 0 or an errno. */
static int create_directories(const struct publication *p)
{
    const struct target *t = &p->target;
    char unused[MOUNT_STATE_LINE_MAX];
    struct stat st;

    if (mkdir(t->path, 0750) != 0 && errno != EEXIST)
        return errno;
    if (lstat(t->path, &st) != 0 || !S_ISDIR(st.st_mode))
        return ENOTDIR;
    int error = mount_state_remove(&t->state, unused);
    if (error == 0)
        error = placeholder_mount(t->path);
    if (error == 0)
        error = mount_state_set_key(&t->state, p->key);
    if (error == 0)
        error = mount_state_mark(&t->state, p->access.is_read_only ? MARK_READ_ONLY : MARK_WRITABLE);
    return error;
}

static int start_process(const struct publication *p, int errno_fd)
{
    const struct target *t = &p->target;
    char options[MOUNT_OPTIONS_MAX];
    char buffer[sizeof "-bufferMB=18446744073709551615"];
    const char *argv[] = {"dfs", "mount", "-foreground", "-keyFile", t->state.key, buffer,
                          "-o",  options, t->volume_id,  t->path,    NULL};
    int log_fd;

    snprintf(buffer, sizeof buffer, "-bufferMB=%" PRIu64, p->access.buffer_mb);
    format_options(p, options);
    int error = mount_state_create_log(&t->state, &log_fd);
    if (error != 0)
        return error;
    error = spawn_detached(argv, (struct spawn_files){.log_fd = log_fd, .errno_fd = errno_fd}, t->call->options->cgroup_dir);
    close(log_fd);
    return error;
}

static void undo_start(const struct target *t, char last_line[MOUNT_STATE_LINE_MAX])
{
    (void)remove_mount_point(t);
    (void)mount_state_remove(&t->state, last_line);
}

static enum grpc_status fail_to_start(const struct target *t, int error)
{
    char unused[MOUNT_STATE_LINE_MAX];

    undo_start(t, unused);
    return csi_fail(t->call, GRPC_INTERNAL, "cannot start a mount on '%s' with its state in '%s': %s", t->path, t->state.dir,
                    strerror(error));
}

/* For a process that has ended without a mount. */
static enum grpc_status fail_as_process_did(const struct target *t, int errno_fd)
{
    char reason[MOUNT_STATE_LINE_MAX];
    struct failed_start start = {
        .process = "mount", .reason = reason, .busy_prefix = "its access mode forbids this: ", .errno_fd = errno_fd};

    undo_start(t, reason);
    return target_fail_as_process_did(t, start);
}

static enum grpc_status start_and_await(const struct publication *p, int errno_fd)
{
    const struct target *t = &p->target;
    int error = create_directories(p);

    if (error == 0)
        error = start_process(p, errno_fd);
    if (error != 0)
        return fail_to_start(t, error);
    enum grpc_status status = await_mount_or_exit(t);
    if (status == GRPC_OK && !is_mounted(t))
        return fail_as_process_did(t, errno_fd);
    return status;
}

static enum grpc_status start_mount(const struct publication *p)
{
    int errno_fd = memfd_create("errno", MFD_CLOEXEC);

    if (errno_fd == -1)
        return fail_to_start(&p->target, errno);
    enum grpc_status status = start_and_await(p, errno_fd);

    close(errno_fd);
    return status;
}

/* That of a running pod is only reported, because its containers would not get the new one. */
static enum grpc_status replace_ended_mount(const struct publication *p)
{
    const struct target *t = &p->target;

    if (mount_state_has_mark(&t->state, MARK_PUBLISHED))
        return csi_fail(t->call, GRPC_ABORTED, "the mount of '%s' has ended, so delete the pod; see '%s' on the node", t->volume_id,
                        t->state.log);
    enum grpc_status status = GRPC_OK;
    if (is_mounted(t))
        status = unmount(t);
    if (status != GRPC_OK)
        return status;
    return start_mount(p);
}

static enum grpc_status ensure_mount(const struct publication *p)
{
    const struct target *t = &p->target;
    enum occupant occupant = occupant_of(t->path, t->volume_id);

    if (occupant == NO_VOLUME && mount_state_has_process(&t->state))
        return csi_fail(t->call, GRPC_ABORTED, "the mount of '%s' is stopping", t->volume_id);
    if (occupant == NO_VOLUME && placeholder_is_visible(t->path))
        return replace_ended_mount(p);
    if (occupant == NO_VOLUME)
        return start_mount(p);
    if (occupant == OTHER_VOLUME || mount_state_has_mark(&t->state, p->access.is_read_only ? MARK_WRITABLE : MARK_READ_ONLY))
        return csi_fail(t->call, GRPC_ALREADY_EXISTS, "'%s' has a mount of another volume, or with another access mode", t->path);
    if (is_dead(t))
        return replace_ended_mount(p);
    /* The mount reads the file again when the cluster's secret is rotated. */
    int error = mount_state_set_key(&t->state, p->key);
    if (error != 0)
        return csi_fail(t->call, GRPC_ABORTED, "cannot write '%s': %s", t->state.key, strerror(error));
    return GRPC_OK;
}

/* EINPROGRESS: it is an unfinished clone, as a bound volume can be after the restore of a cluster. */
static int read_root(const struct child_call *c)
{
    struct stat root;

    if (stat(c->arg, &root) != 0)
        return errno;
    if (getxattr(c->arg, CLONE_MARK_XATTR, NULL, 0) != -1)
        return EINPROGRESS;
    return errno == ENODATA ? 0 : errno;
}

static int apply_group(const struct child_call *c)
{
    const struct publication *p = c->arg;

    return fs_group_apply(p->target.path, p->access.group);
}

/* Only once for a mount, or pods with different groups would keep changing the volume.  That walk goes on after the deadline,
 * because on a large volume no single call could finish it. */
static enum grpc_status finish_publication(const struct publication *p)
{
    const struct target *t = &p->target;
    int error = child_call_run(t->call, &(struct child_call){.run = read_root, .arg = t->path, .should_end = csi_is_abandoned});

    if (error == EINPROGRESS)
        return csi_fail(t->call, GRPC_ABORTED, "'%s' is an unfinished clone; `dfs fs clone %s` completes it", t->volume_id,
                        t->volume_id);
    if (error != 0)
        return csi_fail(t->call, GRPC_ABORTED, "cannot use the mount of '%s': %s; see '%s' on the node", t->volume_id,
                        strerror(error), t->state.log);
    if (p->access.has_group)
        error = child_call_run(t->call, &(struct child_call){.run = apply_group, .arg = p, .should_end = csi_is_cancelled});
    if (error != 0)
        return csi_fail(t->call, GRPC_ABORTED, "cannot apply the fsGroup to '%s': %s", t->volume_id, strerror(error));
    error = mount_state_mark(&t->state, MARK_PUBLISHED);
    if (error != 0)
        return csi_fail(t->call, GRPC_ABORTED, "cannot write to '%s': %s", t->state.dir, strerror(error));
    log_info("mounted '%s' on '%s'; its log is '%s'", t->volume_id, t->path, t->state.log);
    return GRPC_OK;
}

static enum grpc_status publish(struct csi_call *call)
{
    const Csi__PublishRequest *request = call->request;
    struct publication p;
    const struct target *t = &p.target;
    enum grpc_status status = target_find(&p.target, call, request->volume_id, request->target_path);

    if (status == GRPC_OK && disk_id_has_scheme(t->volume_id))
        return disk_target_publish(t);
    if (status == GRPC_OK)
        status = csi_lock(call, TARGET_CHANGING, t->path);
    if (status == GRPC_OK)
        status = await_mount_or_exit(t);
    if (status != GRPC_OK)
        return status;
    status = parse_publication(&p, request);
    if (status != GRPC_OK)
        return is_mounted(t) || placeholder_is_visible(t->path) ? GRPC_ABORTED : status;
    status = ensure_mount(&p);
    if (status != GRPC_OK || mount_state_has_mark(&t->state, MARK_PUBLISHED))
        return status;
    return finish_publication(&p);
}

/* ---- unpublishing ---- */

/* The process ends by itself when it has committed its writes.  It gets no signal, because a second one would discard them. */
static enum grpc_status unpublish(struct csi_call *call)
{
    const Csi__PublishedVolume *request = call->request;
    char unused[MOUNT_STATE_LINE_MAX];
    struct target t;
    enum grpc_status status = target_find(&t, call, request->volume_id, request->path);

    if (status != GRPC_OK)
        return status;
    if (disk_id_has_scheme(t.volume_id))
        return disk_target_unpublish(&t);
    if (occupant_of(t.path, t.volume_id) == THIS_VOLUME) { /* the driver's own calls must not keep it busy */
        csi_cancel(call, TARGET_CHANGING, t.path, true);
        csi_cancel(call, TARGET_MEASURING, t.path, false);
    }
    status = csi_lock(call, TARGET_CHANGING, t.path);
    if (status != GRPC_OK)
        return status;
    enum occupant occupant = occupant_of(t.path, t.volume_id);
    if (occupant == OTHER_VOLUME)
        return GRPC_OK;
    mount_state_unmark(&t.state, MARK_PUBLISHED);
    if (occupant == THIS_VOLUME)
        status = unmount(&t);
    if (status != GRPC_OK)
        return status;
    int error = remove_mount_point(&t);
    if (error != 0)
        return csi_fail(call, GRPC_ABORTED, "cannot remove '%s': %s", t.path, strerror(error));
    status = await_mount_or_exit(&t);
    if (status != GRPC_OK)
        return status;
    error = mount_state_remove(&t.state, unused);
    if (error != 0)
        return csi_fail(call, GRPC_ABORTED, "cannot remove '%s': %s", t.state.dir, strerror(error));
    return GRPC_OK;
}

/* ---- the other methods ---- */

static enum grpc_status get_volume_stats(struct csi_call *call)
{
    const Csi__PublishedVolume *request = call->request;
    struct target t;
    enum grpc_status status = target_find_published(&t, call, request->volume_id, request->path);

    if (status != GRPC_OK)
        return status;
    if (disk_id_has_scheme(t.volume_id))
        return disk_target_measure(&t);
    return occupant_of(t.path, t.volume_id) == THIS_VOLUME ? target_reply_with_usage(&t) : target_reject_unpublished(&t);
}

/* A mount of a subvolume needs nothing for a new quota. */
static enum grpc_status expand_volume(struct csi_call *call)
{
    const Csi__NodeExpandRequest *request = call->request;
    struct target t;
    enum grpc_status status = target_find_published(&t, call, request->volume_id, request->volume_path);

    if (status != GRPC_OK)
        return status;
    if (disk_id_has_scheme(t.volume_id))
        return disk_target_expand(&t);
    return occupant_of(t.path, t.volume_id) == THIS_VOLUME ? GRPC_OK : target_reject_unpublished(&t);
}

static enum grpc_status get_capabilities(struct csi_call *call)
{
    Csi__Capability *list[] = {
        CSI_CAPABILITY(feature, CSI__NODE_RPC__GET_VOLUME_STATS),
        CSI_CAPABILITY(feature, CSI__NODE_RPC__NODE_EXPAND_VOLUME),
        CSI_CAPABILITY(feature, CSI__NODE_RPC__NODE_SINGLE_NODE_MULTI_WRITER),
        CSI_CAPABILITY(feature, CSI__NODE_RPC__VOLUME_MOUNT_GROUP),
    };

    return csi_reply(call, CSI_MESSAGE(Capabilities, capabilities, .n_capabilities = ARRAY_LEN(list), .capabilities = list));
}

static enum grpc_status get_info(struct csi_call *call)
{
    char host[HOST_NAME_MAX + 1];

    return csi_reply(call, CSI_MESSAGE(NodeInfo, node_info, .node_id = (char *)node_id(call, host)));
}

const struct csi_method csi_node_methods[] = {
    {.path = "/csi.v1.Node/NodePublishVolume", .request_type = &csi__publish_request__descriptor, .run = publish},
    {.path = "/csi.v1.Node/NodeUnpublishVolume", .request_type = &csi__published_volume__descriptor, .run = unpublish},
    {.path = "/csi.v1.Node/NodeGetVolumeStats", .request_type = &csi__published_volume__descriptor, .run = get_volume_stats},
    {.path = "/csi.v1.Node/NodeExpandVolume", .request_type = &csi__node_expand_request__descriptor, .run = expand_volume},
    {.path = "/csi.v1.Node/NodeGetCapabilities", .request_type = &csi__empty__descriptor, .run = get_capabilities},
    {.path = "/csi.v1.Node/NodeGetInfo", .request_type = &csi__empty__descriptor, .run = get_info},
    {.path = NULL},
};
