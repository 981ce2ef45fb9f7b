/* Starts, restarts and stops relays.  A restart needs the device, so it only continues an attachment, and never takes a disk. */
#include "cli/csi/block/node_disk.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "cli/csi/block/disk_id.h"
#include "cli/csi/child_call.h"
#include "cli/csi/spawn.h"
#include "cli/nbd/attach/attach_lock.h"
#include "cli/nbd/attach/detach_command.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"

/* A driver takes over the disks of earlier releases, so these names cannot change. */
#define FILE_VOLUME   "volume"
#define MARK_STOPPING "stopping"
#define MARK_TARGET   "target-" /* and the hash of its path, a dot, and MARK_READ_ONLY or MARK_WRITABLE */

#define BUSY_MS 3000u /* for the kernel to release a file system whose last mount has gone */

/* For deciding that a disk has no relay, and then starting one or removing the directory. */
static pthread_mutex_t process_mutex = PTHREAD_MUTEX_INITIALIZER;

static bool find_device(struct node_disk *d)
{
    struct attach_lock lock;

    (void)attach_lock_open(&lock, d->name.disk, "", false); /* without the file, the kernel alone is asked */
    bool is_found = attach_lock_find_device(&lock, d->name.disk, &d->device);

    attach_lock_close(&lock);
    return is_found;
}

static bool init(struct node_disk *d, const struct tool_options *o, const char *volume_id)
{
    *d = (struct node_disk){.options = o};
    mount_state_init(&d->state, o->state_dir, volume_id);
    return disk_id_parse_volume(volume_id, &d->name);
}

bool node_disk_find(struct node_disk *d, const struct tool_options *o, const char *volume_id)
{
    if (!init(d, o, volume_id))
        return false;
    (void)find_device(d);
    return true;
}

/* ---- targets ---- */

struct mark {
    char name[NAME_MAX + 1];
};

static struct mark mark_of(const struct target *t, const char *use)
{
    struct mark m;

    snprintf(m.name, sizeof m.name, MARK_TARGET "%.64s.%s", basename(t->state.dir), use);
    return m;
}

int node_disk_set_use(const struct node_disk *d, const struct target *t, enum target_use use)
{
    if (use != TARGET_READS)
        mount_state_unmark(&d->state, mark_of(t, MARK_READ_ONLY).name);
    if (use != TARGET_WRITES)
        mount_state_unmark(&d->state, mark_of(t, MARK_WRITABLE).name);
    if (use == TARGET_UNUSED)
        return 0;
    return mount_state_mark(&d->state, mark_of(t, use == TARGET_READS ? MARK_READ_ONLY : MARK_WRITABLE).name);
}

enum target_use node_disk_use(const struct node_disk *d, const struct target *t)
{
    if (mount_state_has_mark(&d->state, mark_of(t, MARK_WRITABLE).name))
        return TARGET_WRITES;
    return mount_state_has_mark(&d->state, mark_of(t, MARK_READ_ONLY).name) ? TARGET_READS : TARGET_UNUSED;
}

bool node_disk_has_other_targets(const struct node_disk *d, const struct target *t)
{
    return mount_state_count_marks(&d->state, MARK_TARGET) > (node_disk_use(d, t) != TARGET_UNUSED ? 1u : 0u);
}

/* ---- the relay ---- */

/* It goes on asking for a disk that another host has, because kubelet's pauses between two calls grow to minutes. */
static int spawn_relay_locked(const struct node_disk *d, int errno_fd)
{
    char wait[sizeof "-wait=4294967295ms"], unused[MOUNT_STATE_LINE_MAX];
    const char *argv[] = {"dfs", "nbd", "attach", "-foreground", "-keyFile", d->state.key, wait, d->name.disk, NULL};
    int log_fd;

    snprintf(wait, sizeof wait, "-wait=%" PRIu32 "ms", d->options->timeout_ms / 2);
    mount_state_remove_log(&d->state, unused);
    int error = mount_state_create_log(&d->state, &log_fd);

    if (error != 0)
        return error;
    error = spawn_detached(argv, (struct spawn_files){.log_fd = log_fd, .errno_fd = errno_fd}, d->options->cgroup_dir);
    close(log_fd);
    return error;
}

static void revive(struct node_disk *d)
{
    pthread_mutex_lock(&process_mutex);
    if (mount_state_has_mark(&d->state, FILE_VOLUME) && !mount_state_has_process(&d->state) && find_device(d)) {
        int errno_fd = memfd_create("errno", MFD_CLOEXEC);
        int error = errno_fd != -1 ? spawn_relay_locked(d, errno_fd) : errno;

        if (error == 0)
            log_warning("the relay of '%s' has ended, and is restarted", d->name.disk);
        else
            log_error("cannot restart the relay of '%s': %s", d->name.disk, strerror(error));
        if (errno_fd != -1)
            close(errno_fd);
    }
    pthread_mutex_unlock(&process_mutex);
}

void node_disks_revive(const struct tool_options *o)
{
    DIR *dir = opendir(o->state_dir);

    if (dir == NULL)
        return;
    for (const struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir)) {
        struct mount_state found;
        struct disk_id id;
        struct node_disk d;

        mount_state_init_named(&found, o->state_dir, entry->d_name);
        if (!mount_state_read(&found, FILE_VOLUME, id.text, sizeof id.text) || !init(&d, o, id.text))
            continue;
        mount_state_trim_log(&d.state);
        revive(&d);
    }
    closedir(dir);
}

/* Returns 0 or an errno.  EBUSY: the relay runs. */
static int remove_directory(const struct node_disk *d, char last_line[MOUNT_STATE_LINE_MAX])
{
    pthread_mutex_lock(&process_mutex);
    int error = mount_state_has_process(&d->state) ? EBUSY : mount_state_remove(&d->state, last_line);

    pthread_mutex_unlock(&process_mutex);
    return error;
}

/* ---- attaching ---- */

/* The errno of a relay that an earlier call has started is not known. */
static enum grpc_status fail_as_relay_did(struct node_disk *d, const struct target *t, int errno_fd)
{
    char reason[MOUNT_STATE_LINE_MAX] = "";
    struct failed_start start = {.process = "relay", .reason = reason, .busy_prefix = "", .errno_fd = errno_fd};

    if (node_disk_has_other_targets(d, t))
        mount_state_remove_log(&d->state, reason);
    else
        (void)remove_directory(d, reason);
    return target_fail_as_process_did(t, start);
}

static enum grpc_status start_and_await(struct node_disk *d, const struct target *t, const char *key, int errno_fd)
{
    int error = mount_state_set_key(&d->state, key);

    if (error == 0)
        error = mount_state_write(&d->state, FILE_VOLUME, t->volume_id);
    pthread_mutex_lock(&process_mutex);
    if (error == 0 && !mount_state_has_process(&d->state))
        error = spawn_relay_locked(d, errno_fd);
    pthread_mutex_unlock(&process_mutex);
    if (error != 0)
        return csi_fail(t->call, GRPC_ABORTED, "cannot start a relay with its state in '%s': %s", d->state.dir, strerror(error));
    for (;; clock_sleep_ms(TARGET_POLL_MS)) {
        bool has_process = mount_state_has_process(&d->state);

        if (find_device(d) && device_size(&d->device) != 0)
            return GRPC_OK;
        if (!has_process)
            return fail_as_relay_did(d, t, errno_fd);
        if (target_is_overdue(t))
            return csi_fail(t->call, GRPC_ABORTED, "the relay of '%s' is still starting; see '%s' on the node", t->volume_id,
                            d->state.log);
    }
}

/* No gateway checks the key of a further pod, so it must be the one that the relay uses. */
static enum grpc_status join(struct node_disk *d, const struct target *t, const char *key)
{
    if (!mount_state_has_mark(&d->state, FILE_VOLUME))
        return csi_fail(t->call, GRPC_FAILED_PRECONDITION, "'%s' was attached on this node without the driver; detach it first",
                        t->volume_id);
    if (mount_state_has_key(&d->state, key))
        return GRPC_OK;
    return csi_fail(t->call, GRPC_FAILED_PRECONDITION, "'%s' is in use on this node with another key", t->volume_id);
}

/* The modules and their loader are the host's, and not the container's.  The end of the program ends the call. */
static int run_modprobe(const struct child_call *)
{
    int host = open("/proc/1/ns/mnt", O_RDONLY | O_CLOEXEC);

    if (host != -1 && setns(host, CLONE_NEWNS) == 0)
        execl("/sbin/modprobe", "modprobe", "nbd", (char *)NULL);
    return errno;
}

static enum grpc_status require_kernel(const struct target *t)
{
    if (device_check_kernel() != NULL)
        (void)child_call_run(t->call, &(struct child_call){.run = run_modprobe, .should_end = csi_is_abandoned});
    const char *obstacle = device_check_kernel();

    if (obstacle == NULL)
        return GRPC_OK;
    /* Its last words advise -socket, which is of no use here. */
    return csi_fail(t->call, GRPC_FAILED_PRECONDITION, "on this node, %.*s", (int)strcspn(obstacle, ","), obstacle);
}

/* A relay without other targets is left from an earlier call. */
static bool must_stop_first(const struct node_disk *d, const struct target *t, const char *key)
{
    if (mount_state_has_mark(&d->state, MARK_STOPPING))
        return true;
    return !node_disk_has_other_targets(d, t) && !mount_state_has_key(&d->state, key);
}

enum grpc_status node_disk_attach(struct node_disk *d, const struct target *t, const char *key)
{
    enum grpc_status status = require_kernel(t);

    if (status != GRPC_OK)
        return status;
    if (must_stop_first(d, t, key) && (status = node_disk_detach(d, t)) != GRPC_OK)
        return status;
    if (find_device(d) && device_size(&d->device) != 0)
        return join(d, t, key);
    int errno_fd = memfd_create("errno", MFD_CLOEXEC);

    if (errno_fd == -1)
        return csi_fail(t->call, GRPC_INTERNAL, "cannot start a relay: %m");
    status = start_and_await(d, t, key, errno_fd);
    close(errno_fd);
    return status;
}

/* ---- detaching ---- */

/* In a child, because it waits for as long as the relay does.  Its message goes to the driver's log. */
static int run_detach(const struct child_call *c)
{
    char *name = (char *)c->arg;

    return detach_command_run(&(struct tool_options){.socket_path = ""}, 1, &name) == 0 ? 0 : EAGAIN;
}

static bool stays_in_use(const struct node_disk *d)
{
    for (uint64_t until_ms = clock_mono_ms() + BUSY_MS; device_check_unused(&d->device) == EBUSY; clock_sleep_ms(TARGET_POLL_MS))
        if (clock_mono_ms() >= until_ms)
            return true;
    return false;
}

static enum grpc_status stop_relay(struct node_disk *d, const struct target *t)
{
    const struct child_call child = {.run = run_detach, .arg = d->name.disk, .should_end = csi_is_abandoned};
    bool has_device = find_device(d);

    if (has_device && stays_in_use(d))
        return csi_fail(t->call, GRPC_ABORTED, "%s of '%s' is still being unmounted, or is mounted elsewhere on this node",
                        d->device.path, t->volume_id);
    int error = mount_state_mark(&d->state, MARK_STOPPING);

    if (error != 0)
        return csi_fail(t->call, GRPC_ABORTED, "cannot write to '%s': %s", d->state.dir, strerror(error));
    if (has_device || mount_state_has_process(&d->state))
        error = child_call_run(t->call, &child);
    while (error == 0 && mount_state_has_process(&d->state) && !target_is_overdue(t))
        clock_sleep_ms(TARGET_POLL_MS);
    if (mount_state_has_process(&d->state) || find_device(d))
        return csi_fail(t->call, GRPC_ABORTED, "the relay of '%s' is still stopping; see '%s' on the node", t->volume_id,
                        d->state.log);
    return GRPC_OK;
}

enum grpc_status node_disk_detach(struct node_disk *d, const struct target *t)
{
    char unused[MOUNT_STATE_LINE_MAX];
    enum grpc_status status = mount_state_has_mark(&d->state, FILE_VOLUME) ? stop_relay(d, t) : GRPC_OK;

    if (status != GRPC_OK)
        return status;
    int error = remove_directory(d, unused);

    return error == 0 ? GRPC_OK : csi_fail(t->call, GRPC_ABORTED, "cannot remove '%s': %s", d->state.dir, strerror(error));
}
