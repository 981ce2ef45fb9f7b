/* Starts the core of a mount and its FUSE server, runs them on the loop of a tool's client, and stops them. */
#include "cli/mount/mount_command.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/admin/tool_run.h"
#include "cli/daemon/notify.h"
#include "cli/fs/fs_address.h"
#include "cli/fs/fs_key_file.h"
#include "cli/fs/fs_open.h"
#include "cli/mount/export_guard.h"
#include "cli/mount/mount_control.h"
#include "cli/mount/mount_point.h"
#include "cli/mount/mount_process.h"
#include "cli/mount/mount_source.h"
#include "conf/config_error.h"
#include "conf/option.h"
#include "conf/security.h"
#include "gateway/fs/fuse/callers.h"
#include "gateway/fs/fuse/flags.h"
#include "gateway/fs/fuse/fuse_server.h"
#include "gateway/fs/fuse/kernel.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/address_forms.h"
#include "net/http/http_workers.h"
#include "net/sys/cgroup.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/mounts.h"

#define TOOL               "mount"
#define REQUEST_TIMEOUT_MS 10000u /* then another server is tried */
#define STOP_STEP_MS       5000u
#define SAME_SIGNAL_MS     1000u /* timeout(1) signals the process and then its group */
#define WORKER_CONNECTIONS 64u   /* of all workers together, to one server */

/* An operation of the core that the command waits for. */
struct awaited {
    struct mount_request request;
    struct sync_wait outcome;
};

struct mount_command {
    struct config *config;
    const char *text; /* of the source */
    char mount_point[PATH_MAX], host[HOST_NAME_MAX + 1];
    unsigned flags;
    struct mount_process process;
    struct mount_source source;
    struct export_guard guard;
    struct mount_control control;
    struct fuse_server *server;
    struct mount *mount;
    struct http_workers *workers; /* or NULL */
    bool is_started;
    bool can_write;                    /* if only after a remount */
    struct awaited starting, stopping; /* they may never end, so they live as long as the mount */
    struct sync_wait serving;
    uint64_t signal_ms; /* of the first one that asks for the end; 0: none */
    bool gives_up;
};

/* ---- the command line ---- */

static int parse_flags(const char *text, unsigned *flags)
{
    struct bytes list = bytes_str(text);

    for (struct bytes word; mount_flags_next(&list, &word);) {
        const char *objection = mount_flags_objection(word);
        int shown = (int)min_u64(word.n, 100);

        if (objection != NULL)
            return tool_usagef(TOOL, "the mount option '%.*s' is not supported: %s", shown, word.p, objection);
        if (!mount_flags_apply(flags, word))
            return tool_usagef(TOOL, "unknown mount option '%.*s'; `man dfs-mount` lists them", shown, word.p);
    }
    return 0;
}

/* It is not 0. */
static uint64_t hash_of(struct bytes text)
{
    unsigned char hash[crypto_hash_sha256_BYTES];

    crypto_hash_sha256(hash, (const unsigned char *)text.p, text.n);
    return be64_get(hash) | 1;
}

/* The hash of the last word that names one, or 0. */
static uint64_t exclusive_owner(const char *text)
{
    struct bytes list = bytes_str(text);
    uint64_t owner = 0;

    for (struct bytes word; mount_flags_next(&list, &word);)
        if (strncmp(word.p, MOUNT_EXCLUSIVE_PREFIX, strlen(MOUNT_EXCLUSIVE_PREFIX)) == 0)
            owner = hash_of(word);
    return owner;
}

static int resolve_mount_point(const char *path, char out[PATH_MAX])
{
    char inside[PATH_MAX + 1];

    snprintf(inside, sizeof inside, "%s/", path); /* so that a file gives ENOTDIR */
    if (path[0] != '\0' && path_resolve(inside, out))
        return 0;
    int error = path[0] != '\0' ? errno : ENOENT;
    return tool_complain(TOOL, "cannot mount on '%.200s': %s%s", path, strerror(error),
                         error == ENOTCONN ? "; unmount the earlier mount with `umount`" : "");
}

int mount_command_take_masters(struct config *c, int argc, char **argv)
{
    struct mount_source source = {0};

    if (argc != 2 || !mount_source_parse(&source, fs_address_skip_scheme(argv[0])) || source.masters.n == 0)
        return 0;
    const char *masters = config_keep(c, source.masters.p, source.masters.n);

    if (masters == NULL)
        return config_error(TOOL, NULL, "out of memory");
    return option_set(c, CMD_MOUNT, "master", masters, "the hosts of the source");
}

/* Returns 0 or the exit status. */
static int parse(struct mount_command *c, int argc, char **argv)
{
    struct tool_options *o = &c->config->tool;
    char why[KEY_FILE_WHY_MAX];

    if (argc != 2)
        return tool_usage(TOOL, "name a file system and a directory, as in `dfs mount home /mnt/home`");
    c->flags = geteuid() == 0 ? MOUNT_ALLOW_OTHER : 0;
    int status = parse_flags(o->mount_options, &c->flags);
    if (status != 0)
        return status;
    const char *objection = mount_flags_writeback_objection(c->flags);

    if (objection != NULL)
        return tool_usagef(TOOL, "cannot use the mount option writeback: %s", objection);
    objection = (c->flags & MOUNT_EXPORT) != 0 ? export_guard_objection(c->flags) : NULL;
    if (objection != NULL)
        return tool_complain(TOOL, "cannot use the mount option export: %s", objection);
    if ((c->flags & MOUNT_REMOUNT) != 0) /* as for a disk, the source is ignored */
        return resolve_mount_point(argv[1], c->mount_point);
    c->text = fs_address_skip_scheme(argv[0]);
    if (!mount_source_parse(&c->source, c->text))
        return tool_usagef(TOOL, "'%.200s' does not name a file system: write [HOSTS:/]NAME[@SNAP][/DIR]", c->text);
    if (c->source.snapshot[0] != '\0')
        c->flags |= MOUNT_READ_ONLY;
    if (o->key_file[0] != '\0' && fs_key_file_read(o->key_file, &c->source.key, why) != 0)
        return tool_complain(TOOL, "%s", why);
    return resolve_mount_point(argv[1], c->mount_point);
}

/* ---- remounting ---- */

/* Only the kernel enforces these flags, so the process of the mount takes no part.  Returns the exit status. */
static int remount(struct mount_command *c)
{
    struct existing_mount existing;

    if (!mount_point_find(c->mount_point, &existing))
        return tool_complain(TOOL, "cannot remount '%.200s': no dfs file system is mounted there", c->mount_point);
    /* mount(8) names all the other flags that are to stay. */
    unsigned flags = existing.flags & (MOUNT_READ_ONLY | MOUNT_SUID | MOUNT_DEV | MOUNT_ALLOW_OTHER);

    (void)parse_flags(c->config->tool.mount_options, &flags);
    if (((flags ^ existing.flags) & MOUNT_ALLOW_OTHER) != 0)
        return tool_complain(TOOL, "a remount cannot change allow_other; unmount '%.200s' first", c->mount_point);
    bool lifts_read_only = (existing.flags & ~flags & MOUNT_READ_ONLY) != 0;

    if (mount_source_parse(&c->source, existing.source) && c->source.snapshot[0] != '\0' && lifts_read_only)
        return tool_complain(TOOL, "cannot remount '%.200s' read-write: a snapshot is read-only", c->mount_point);
    if (lifts_read_only && mount_point_rejects_changes(c->mount_point))
        return tool_complain(TOOL, "cannot remount '%.200s' read-write: its key is read-only", c->mount_point);
    int error = mount_point_remount(c->mount_point, flags);
    if (error != 0)
        return tool_complain(TOOL, "cannot remount '%.200s': %s", c->mount_point,
                             error == EBUSY ? "it is busy, because a file is open for writing or open and removed"
                                            : strerror(error));
    return 0;
}

/* ---- starting ---- */

static void on_done(struct mount_request *r, int error)
{
    sync_finish(&CONTAINER_OF(r, struct awaited, request)->outcome, error);
}

static struct mount_request *begin(struct awaited *a)
{
    *a = (struct awaited){.request = {.done = on_done}};
    return &a->request;
}

/* Returns an errno. */
static int await_start(struct mount_command *c)
{
    struct journal_admin *a = &c->source.fs.client.admin;
    struct wait_notice notice = {.what = "a gateway to open", .name = c->text};

    wait_notice_begin(&notice, a->client.objects->loop, a->timeout_ms);
    bool has_started = sync_wait_for(a->sync, &c->starting.outcome, a->timeout_ms);

    wait_notice_end(&notice);
    return has_started ? c->starting.outcome.rc : ETIMEDOUT;
}

/* Leaves the directory in `starting`.  Symbolic links are not followed.  Returns an errno. */
static int find_directory(struct mount_command *c)
{
    const struct mount_entry *found = &c->starting.request.entry;
    char name[FS_NAME_MAX + 1];
    int error = 0;

    for (const char *path = c->source.directory.p; error == 0 && *(path += strspn(path, "/")) != '\0'; path += strlen(name)) {
        uint64_t parent = found->id;

        if (snprintf(name, sizeof name, "%.*s", (int)strcspn(path, "/"), path) >= (int)sizeof name)
            return ENAMETOOLONG;
        mount_lookup(c->mount, begin(&c->starting), parent, name);
        if ((error = await_start(c)) == 0 && !S_ISDIR(found->attributes.st_mode))
            error = ENOTDIR;
    }
    return error;
}

/* A directory may have '@' in its name, so NAME/DIR@SNAP cannot stand for a snapshot here.  Returns rc. */
static int suggest_snapshot(struct mount_command *c, int rc)
{
    struct journal_admin *a = &c->source.fs.client.admin;
    const char *source = c->source.masters.n != 0 ? c->text + c->source.masters.n + strlen(":/") : c->text;
    struct fs_snapshot_address snapshot = fs_address_reorder(source, '@', '/');

    if (strcmp(snapshot.text, source) == 0)
        return rc;
    return journal_admin_fail(a, rc, "%s; to mount a snapshot, write '%.*s%s'", a->error, (int)(source - c->text), c->text,
                              snapshot.text);
}

static int start_core(struct mount_command *c)
{
    const struct tool_options *o = &c->config->tool;
    struct journal_admin *a = &c->source.fs.client.admin;
    struct mount_options options = {
        .host = c->host,
        .mount_point = c->mount_point,
        .is_read_only = (c->flags & MOUNT_READ_ONLY) != 0,
        .obeys_limit = (c->flags & MOUNT_LIMITED) != 0,
        .leases_directories = (c->flags & (MOUNT_EXPORT | MOUNT_NO_NAME_CACHE)) == 0,
        .writes_back = (c->flags & MOUNT_WRITEBACK) != 0,
        .buffer_bytes = o->buffer_bytes,
        .exclusive_directory = hash_of(c->source.directory),
        .exclusive_owner = exclusive_owner(o->mount_options),
        .callers = &fuse_callers,
        .invalidate = fuse_server_invalidate,
        .drop_attributes = fuse_server_drop_attributes,
        .expire_name = fuse_server_expire_name,
        .drop_pages = fuse_server_drop_pages,
        .lower_size = fuse_server_lower_size,
        .arg = c->server,
    };
    bool is_patient = config_origin(c->config, "timeout", IN(MOUNT))->value != NULL;

    (void)gethostname(c->host, sizeof c->host - 1);
    int rc = mount_source_open(&c->source, is_patient ? a->timeout_ms : 0, &options);
    if (c->source.snapshot[0] != '\0' && (rc == ENOENT || rc == DFS_ENOTFOUND))
        mount_process_report_errno(ENOENT);
    if (rc != 0)
        return rc == DFS_EDENIED ? suggest_snapshot(c, rc) : rc;
    if (options.obeys_limit && !options.has_key)
        return journal_admin_fail(a, DFS_EINVAL, "the mount option limited needs a key; `dfs fs key new` creates one");
    if (options.squashes_root && (c->flags & MOUNT_IDMAP) != 0)
        return journal_admin_fail(a, DFS_EINVAL, "a key that squashes must know each caller, so leave out the mount option idmap");
    if (options.squashes_root && (c->flags & MOUNT_EXPORT) != 0)
        return journal_admin_fail(a, DFS_EINVAL,
                                  "cannot use the mount option export with a key that squashes; let the NFS server squash");
    if (options.squashes_root && options.writes_back)
        return journal_admin_fail(a, DFS_EINVAL,
                                  "cannot use the mount option writeback with a key that squashes, because the gateway must "
                                  "check each of its changes");
    c->can_write = !options.rejects_changes && c->source.snapshot[0] == '\0';
    if (options.rejects_changes)
        fuse_server_reject_changes(c->server);
    if (options.squashes_all)
        fuse_server_add_flags(c->server, MOUNT_ONE_USER);
    else if (options.squashes_root) /* the kernel would let root follow the names that other users have looked up */
        fuse_server_add_flags(c->server, MOUNT_NO_NAME_CACHE);
    if ((rc = mount_new(&options, &c->mount)) != 0)
        return journal_admin_fail(a, rc, "%s", dfs_err_text(rc));
    mount_start(c->mount, begin(&c->starting));
    int error = await_start(c);
    c->is_started = error == 0;
    if (error == 0)
        error = find_directory(c);
    mount_process_report_errno(error);
    if (error == ENODEV)
        return journal_admin_fail(a, DFS_ENOTFOUND, "there is no file system '%s'; `dfs fs ls` lists them", c->source.name);
    if (error == EUSERS)
        return journal_admin_fail(a, DFS_EBUSY, "'%.200s' has too many mounts already; see `dfs fs clients`", c->text);
    if (error == EBUSY)
        return journal_admin_fail(a, DFS_EBUSY, "'%.200s' is mounted exclusively elsewhere; see `dfs fs clients %s`", c->text,
                                  c->source.name);
    if (error == 0)
        return 0;
    const char *reason = mount_rejection(c->mount);

    rc = journal_admin_fail(a, DFS_EIO, "cannot open '%.200s': %s", c->text, reason[0] != '\0' ? reason : strerror(error));
    return error == ENOENT ? suggest_snapshot(c, rc) : rc;
}

static uint32_t loop_count(const struct mount_command *c)
{
    return c->config->tool.loops != 0 ? c->config->tool.loops : cgroup_default_loops();
}

static int start_workers(struct mount_command *c)
{
    struct journal_admin *a = &c->source.fs.client.admin;
    uint32_t count = loop_count(c);
    int rc = http_workers_new("dfs-data", count, (WORKER_CONNECTIONS + count - 1) / count, &c->workers);

    if (rc != 0)
        return journal_admin_fail(a, rc, "cannot start %u threads (-loops): %s", count, dfs_err_text(rc));
    http_client_set_workers(a->client.objects->http, c->workers);
    return 0;
}

static int start_export(struct mount_command *c)
{
    struct journal_admin *a = &c->source.fs.client.admin;
    char why[EXPORT_WHY_MAX];
    int rc = mount_export(c->mount, c->starting.request.entry.id);

    if (rc != 0)
        return journal_admin_fail(a, rc, "%s", dfs_err_text(rc));
    export_guard_watch(&c->guard, a->client.objects->loop, c->mount_point);
    if (c->can_write && !export_guard_mark(&c->guard, c->source.name, why))
        return journal_admin_fail(a, DFS_EBUSY, "%s", why);
    return 0;
}

static void on_ended(void *arg)
{
    struct mount_command *c = arg;

    log_info("'%s' was unmounted: stopping", c->mount_point);
    sync_finish(&c->serving, 0);
}

static void on_signal(void *arg, int number)
{
    struct mount_command *c = arg;

    if (number == SIGHUP) {
        security_reload(c->config, c->config);
    } else if (c->signal_ms == 0) {
        log_info("signal %d: stopping", number);
        c->signal_ms = clock_mono_ms();
        sync_finish(&c->serving, 0);
    } else if (clock_mono_ms() - c->signal_ms >= SAME_SIGNAL_MS && !c->stopping.outcome.is_done) {
        c->gives_up = true;
        sync_finish(&c->stopping.outcome, ETIMEDOUT);
    }
}

static int check_not_mounted(struct mount_command *c)
{
    struct existing_mount existing;

    if (!mount_point_find(c->mount_point, &existing))
        return 0;
    return fs_admin_fail(&c->source.fs, DFS_EBUSY, "'%.200s' is already mounted on '%.200s'", existing.source, c->mount_point);
}

static void warn_of_hidden_data(const struct mount_command *c)
{
    if (mount_point_is_data_dir(c->mount_point))
        tool_complain(TOOL, "warning: this mount hides '%.200s', which is the data directory of a server; mount elsewhere",
                      c->mount_point);
}

static void warn_of_no_writeback(const struct mount_command *c)
{
    if ((c->flags & MOUNT_WRITEBACK) == 0 || !c->can_write || mount_buffers_changes(c->mount))
        return;
    if ((c->flags & MOUNT_NO_NAME_CACHE) != 0)
        tool_complain(TOOL, "warning: the mount option writeback has no effect with lookupcache=none");
    else
        tool_complain(TOOL, "warning: the mount option writeback has no effect until the gateway that holds '%s' is upgraded",
                      c->source.name);
}

static void warn_of_request_timeout(void)
{
    const char *setting;
    uint32_t timeout_s = kernel_request_timeout_s(&setting);

    if (timeout_s != 0)
        tool_complain(TOOL,
                      "warning: the kernel will end this mount if an outage or a wait for a lock lasts %" PRIu32
                      " seconds; set the sysctl %s to 0, and mount again",
                      timeout_s, setting);
}

/* Another command may have mounted while this one has waited for the cluster. */
static int mount_once(struct mount_command *c)
{
    int lock = mount_point_lock(c->mount_point);
    int rc = check_not_mounted(c);

    if (rc == 0) {
        warn_of_hidden_data(c);
        warn_of_no_writeback(c);
        warn_of_request_timeout();
        rc = fuse_server_mount(c->server, c->mount, c->starting.request.entry.id, c->source.fs.client.admin.error);
    }
    mount_point_unlock(lock);
    return rc;
}

static void start_control(struct mount_command *c, struct loop *loop)
{
    int error = mount_control_start(&c->control, loop, c->mount, c->server);

    if (error != 0)
        log_warning("cannot open a socket, so `dfs umount` will not wait for the end of this process: %s", strerror(error));
}

/* Returns 0, or a code with one line in the admin's `error`. */
static int start(struct mount_command *c)
{
    struct journal_admin *a = &c->source.fs.client.admin;
    const struct fuse_server_options options = {.loop = a->client.objects->loop,
                                                .source = c->text,
                                                .mount_point = c->mount_point,
                                                .flags = c->flags,
                                                .ended = on_ended,
                                                .arg = c,
                                                .threads = loop_count(c),
                                                .words = bytes_str(c->config->tool.mount_options)};
    int rc = check_not_mounted(c);

    if (rc == 0)
        rc = fuse_server_new(&options, &c->server, a->error);
    if (rc == 0)
        rc = start_workers(c);
    if (rc == 0)
        rc = start_core(c);
    if (rc == 0 && (c->flags & MOUNT_EXPORT) != 0)
        rc = start_export(c);
    if (rc != 0)
        return rc;
    c->process.signalled = on_signal;
    c->process.arg = c;
    if ((rc = mount_process_take_signals(&c->process, options.loop)) != 0)
        return journal_admin_fail(a, rc, "cannot handle signals: %s", dfs_err_text(rc));
    rc = mount_once(c);
    if (rc == 0)
        start_control(c, options.loop);
    return rc;
}

/* ---- stopping ---- */

/* Writes are never given up without a second signal.  The holder forgets a mount by itself, so that alone is not waited for.
 * Returns the `error` of mount_socket.h. */
static int stop_core(struct mount_command *c)
{
    const struct sync_wait *outcome = &c->stopping.outcome;

    fuse_server_stop(c->server);
    mount_stop(c->mount, begin(&c->stopping));
    bool was_dirty = mount_dirty_bytes(c->mount) != 0;
    while (!sync_wait_for(c->source.fs.client.admin.sync, &c->stopping.outcome, STOP_STEP_MS)) {
        uint64_t bytes = mount_dirty_bytes(c->mount);

        if (bytes != 0)
            log_warning("waiting to commit %" PRIu64 " bytes; they are lost if this process is killed or gets a second SIGTERM",
                        bytes);
        else if (!was_dirty) /* it has had a whole step to unregister */
            break;
        was_dirty = bytes != 0;
    }
    if (mount_dirty_bytes(c->mount) != 0) {
        log_error("giving up: %" PRIu64 " bytes were written, but may not be committed", mount_dirty_bytes(c->mount));
        return ECANCELED;
    }
    bool has_stopped = outcome->is_done && !c->gives_up;
    int error = has_stopped ? outcome->rc : mount_stop_error(c->mount);

    if (!has_stopped)
        log_warning("cannot unregister: other mounts may have to wait a minute for the locks of this one");
    if (error != 0)
        log_error("writes were lost or have conflicted, as the earlier messages say: %s", strerror(error));
    return error;
}

static int run(struct mount_command *c)
{
    struct journal_admin *a = &c->source.fs.client.admin;
    int status = start(c) != 0 ? tool_complain(TOOL, "%s", a->error) : 0;
    int error = 0, loss_error = 0;

    if (status == 0) {
        log_info("mounted '%s' on '%s'", c->text, c->mount_point);
        mount_process_ready(&c->process);
        sync_await(a->sync, &c->serving, 0);
        notify("STOPPING=1");
    }
    if (c->is_started) {
        error = stop_core(c);
        loss_error = mount_loss_error(c->mount);
        export_guard_release(&c->guard, mount_dirty_bytes(c->mount) != 0 || mount_has_lost_writes(c->mount));
    }
    if (c->server != NULL)
        fuse_server_unmount(c->server);
    mount_source_close(&c->source, c->mount);
    mount_control_end(&c->control, error != 0 ? error : loss_error);
    http_workers_free(c->workers);
    fuse_server_free(c->server);
    mount_process_release(&c->process);
    return error != 0 ? 1 : status;
}

int mount_command_run(struct config *config, int argc, char **argv)
{
    const struct tool_options *o = &config->tool;
    struct mount_command c = {.config = config};
    struct journal_admin *a = &c.source.fs.client.admin;
    int status = parse(&c, argc, argv);

    if (status != 0)
        return status;
    if ((c.flags & MOUNT_REMOUNT) != 0)
        return remount(&c);
    c.process.log_name = "dfs-mount";
    int rc = mount_process_start(&c.process, !o->is_foreground);
    if (rc == 0)
        rc = mount_source_follow(&c.source, o->server);
    if (rc != 0)
        return tool_complain(TOOL, "cannot start: %s", dfs_err_text(rc));
    /* A mount with a key calls no master, so their names need not resolve. */
    const char *masters = c.source.key.id != 0 ? DEFAULT_MASTER_ADDRESS : o->server;
    if (fs_admin_open(&c.source.fs, TOOL, &(struct tool_options){.server = masters, .timeout_ms = REQUEST_TIMEOUT_MS}) != 0) {
        mount_source_close(&c.source, NULL);
        return 1;
    }
    a->timeout_ms = o->timeout_ms;
    master_client_set_polling(a->client.objects->masters);
    status = run(&c);
    fs_admin_close(&c.source.fs);
    return status;
}
