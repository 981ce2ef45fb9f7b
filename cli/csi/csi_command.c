/* Starts and stops the process of a CSI driver. */
#include "cli/csi/csi_command.h"

#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "cli/admin/tool_run.h"
#include "cli/csi/block/node_disk.h"
#include "cli/csi/clone_queue.h"
#include "cli/csi/controller.h"
#include "cli/csi/identity.h"
#include "cli/csi/mount_state.h"
#include "cli/csi/node.h"
#include "cli/csi/snapshots.h"
#include "cli/csi/spawn.h"
#include "cli/mount/mount_process.h"
#include "conf/security.h"
#include "needle/err.h"
#include "net/client/master_follower.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"

#define SOCKET_SCHEME "unix://"
#define SOCKET_USAGE  "name the Unix socket at which to listen"
#define REVIVE_MS     1000u /* the relays may be children of an earlier driver, so no signal tells of their end */

struct driver {
    const char *tool;
    struct config *config;
    const struct csi_method *const *tables;
    bool has_security;
    const char *masters; /* NULL if it calls none */
    bool has_relays;
    struct loop *loop;
    struct loop_timer revival;
};

static void revive_relays(void *arg)
{
    struct driver *d = arg;

    node_disks_revive(&d->config->tool);
    loop_timer_set(&d->revival, REVIVE_MS);
}

static void on_signal(void *arg, int number)
{
    struct driver *d = arg;

    if (number != SIGHUP) {
        log_info("signal %d: stopping", number);
        loop_stop(d->loop);
    } else if (d->has_security) {
        security_reload(d->config, d->config);
    }
}

static int serve(struct driver *d, const char *path)
{
    struct csi_server *server;

    if (strncmp(path, SOCKET_SCHEME, strlen(SOCKET_SCHEME)) == 0)
        path += strlen(SOCKET_SCHEME);
    if (csi_server_new(d->loop, path, d->tables, &d->config->tool, &server) != 0)
        return tool_complain(d->tool, "cannot listen at '%.200s': %m", path);
    log_info("listening at '%s'", path);
    loop_timer_init(&d->revival, d->loop, revive_relays, d);
    if (d->has_relays)
        loop_timer_set(&d->revival, 0);
    loop_run(d->loop);
    loop_timer_release(&d->revival);
    (void)unlink(path);
    csi_server_free(server);
    return 0;
}

static int run(struct driver *d, const char *path)
{
    struct mount_process process = {.signalled = on_signal, .arg = d};
    struct master_follower *follower = NULL;
    int status;
    int rc = rand_init();

    if (rc == 0)
        rc = log_start_thread();
    if (rc == 0)
        rc = loop_new("csi", &d->loop);
    if (rc == 0 && d->masters != NULL)
        rc = master_follower_start(&(struct master_follower_options){.masters = d->masters}, &follower);
    if (rc != 0) {
        loop_free(d->loop);
        return tool_complain(d->tool, "cannot start: %s", dfs_err_text(rc));
    }
    signal(SIGPIPE, SIG_IGN);
    rc = mount_process_take_signals(&process, d->loop);
    if (rc == 0)
        status = serve(d, path);
    else
        status = tool_complain(d->tool, "cannot handle signals: %s", dfs_err_text(rc));
    master_follower_free(follower);
    mount_process_release(&process);
    loop_free(d->loop);
    return status;
}

int csi_controller_run(struct config *config, int argc, char **argv)
{
    static const struct csi_method *const tables[] = {csi_identity_methods, csi_controller_methods, csi_snapshot_methods, NULL};
    struct driver d = {
        .tool = "csi controller", .config = config, .tables = tables, .has_security = true, .masters = config->tool.server};

    if (argc != 1)
        return tool_usage(d.tool, SOCKET_USAGE);
    int rc = clone_queue_start();

    if (rc != 0)
        return tool_complain(d.tool, "cannot start: %s", dfs_err_text(rc));
    int status = run(&d, argv[0]);

    clone_queue_stop();
    return status;
}

int csi_node_run(struct config *config, int argc, char **argv)
{
    static const struct csi_method *const tables[] = {csi_identity_methods, csi_registration_methods, csi_node_methods, NULL};
    struct driver d = {.tool = "csi node", .config = config, .tables = tables, .has_relays = true};
    const struct tool_options *o = &config->tool;

    if (argc != 1)
        return tool_usage(d.tool, SOCKET_USAGE);
    if (getpid() == 1)
        return tool_complain(d.tool, "all mounts would end with this process, because it has PID 1; give its pod hostPID");
    int error = mount_state_prepare(o->state_dir);
    if (error != 0)
        return tool_complain(d.tool, "cannot use -stateDir '%.200s': %s", o->state_dir, strerror(error));
    error = spawn_prepare(o->cgroup_dir);
    if (error != 0)
        return tool_complain(d.tool, "cannot open a control group in -cgroupDir '%.200s': %s", o->cgroup_dir, strerror(error));
    return run(&d, argv[0]);
}
