/* Connects the parts of a relay, and runs its life: the start, which may continue what an earlier process has left, then growth
 * and reloads, and the stop. */
#include "cli/nbd/attach/attach_command.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

#include "cli/admin/tool_run.h"
#include "cli/mount/mount_process.h"
#include "cli/nbd/attach/attach_lock.h"
#include "cli/nbd/attach/device_users.h"
#include "cli/nbd/attach/local_server.h"
#include "cli/nbd/attach/own_unit.h"
#include "cli/nbd/attach/stand_in.h"
#include "cli/nbd/attach/uplink.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/disk.h"
#include "net/sys/rand.h"
#include "net/text/reporter.h"

#define TOOL         "nbd attach"
#define STEP_MS      10u    /* while a stop, a reload or a growth waits for the requests */
#define STOP_MS      30000u /* without progress, after which a stop gives up, so that a shutdown ends */
#define REOFFER_MS   200u   /* until the kernel gets another socket */
#define EXIT_MS      2000u  /* for a killed relay to release its lock */
#define POOL_THREADS 3u     /* so that a name server that hangs delays no growth */
/* Like STOP_MS, once the host is shutting down.  systemd sends SIGTERM only after the disk's users have ended, and waits minutes
 * for each that hangs.  A failover takes less than this. */
#define SHUTDOWN_MS  60000u

enum attach_state {
    STATE_STARTING,
    STATE_SERVING,
    STATE_UNMOUNTING, /* it still serves, until the device's users have gone */
    STATE_DRAINING,
    STATE_ENDING,
};

struct attach {
    const struct tool_options *options;
    struct disk_name name;
    char socket_path[PATH_MAX], tls_dir[PATH_MAX], key_file[PATH_MAX]; /* absolute, or "" */
    struct mount_process process;
    struct reexec reexec;
    struct attach_lock lock;
    struct loop *loop;
    struct work_pool *pool;
    struct disk_relay *relay;
    struct uplink uplink;
    struct local_server server;
    struct device device;

    enum attach_state state;
    int status;
    bool wants_reload, wants_growth, is_detached, is_shutting_down, has_given_up;
    uint64_t since_ms; /* of the state */
    struct loop_timer step, reoffer, shutdown;

    pid_t unmounter;

    uint64_t size_bytes, tried_bytes; /* the latter is the size of the last growth */
    bool is_resizing, is_socket_broken;
    struct stand_in stand_in;
    struct work resize;
};

static bool is_stand_in(const struct attach *a)
{
    return a->reexec.inherited.control_fd != -1;
}

static bool has_socket(const struct attach *a)
{
    return a->socket_path[0] != '\0';
}

static void set_state(struct attach *a, enum attach_state state)
{
    a->state = state;
    a->since_ms = loop_now_ms(a->loop);
    loop_timer_set(&a->step, 0);
}

static void leave(struct attach *a)
{
    uplink_stop(&a->uplink);
    loop_timer_cancel(&a->step);
    loop_stop(a->loop);
}

static void stop(struct attach *a)
{
    if (a->state < STATE_DRAINING)
        set_state(a, STATE_DRAINING);
    local_server_close(&a->server);
    loop_timer_cancel(&a->reoffer);
}

/* ---- the client ---- */

/* The kernel closes a socket that it gets while its last one still works. */
static void on_client_ended(void *arg, bool has_sent_disconnect)
{
    struct attach *a = arg;

    if (is_stand_in(a))
        return;
    if (has_socket(a))
        attach_lock_show_client(&a->lock, false);
    else if (has_sent_disconnect)
        stop(a);
    else if (a->state == STATE_SERVING || a->state == STATE_UNMOUNTING)
        loop_timer_set(&a->reoffer, REOFFER_MS);
}

static void admit(struct local_server *s, struct sock *sock)
{
    struct attach *a = CONTAINER_OF(s, struct attach, server);

    attach_lock_show_client(&a->lock, has_socket(a));
    disk_relay_take_client(a->relay, sock, on_client_ended, a);
}

static void admit_descriptor(struct attach *a, int fd)
{
    struct sock sock;

    sock_init(&sock, loop_base(a->loop), fd, NULL, NULL, NULL);
    admit(&a->server, &sock);
}

/* Returns 0 or an errno. */
static int connect_device(struct attach *a)
{
    int fd = -1;

    a->device.client_id = a->uplink.id;
    int error = device_connect(&a->device, a->size_bytes, &fd);
    if (error == 0)
        admit_descriptor(a, fd);
    return error;
}

static void reoffer(void *arg)
{
    struct attach *a = arg;
    int error = a->is_resizing ? EBUSY : connect_device(a);

    if (a->is_resizing) {
        loop_timer_set(&a->reoffer, REOFFER_MS);
    } else if (error != 0) {
        log_warning("%s is gone: %s", a->device.path, strerror(error));
        stop(a);
    }
}

/* ---- growing ---- */

static void log_failed_growth(const struct attach *a, const char *why)
{
    log_error("cannot grow %s to %s: %s; a reload tries again", a->device.path, phrase_bytes(a->tried_bytes).text, why);
}

static void run_resize(struct work *w)
{
    struct attach *a = CONTAINER_OF(w, struct attach, resize);
    bool is_ready = stand_in_receive(a->stand_in.fd, true) == STAND_IN_READY;
    int error = is_ready ? device_resize(&a->device, a->tried_bytes) : 0;

    if (!is_ready || error != 0)
        log_failed_growth(a, is_ready ? strerror(error) : "the process that is to serve it meanwhile has not started");
    a->is_socket_broken = !stand_in_dismiss(&a->stand_in) && is_ready;
}

static void on_resized(struct work *w)
{
    struct attach *a = CONTAINER_OF(w, struct attach, resize);

    disk_close(&a->stand_in.fd);
    a->is_resizing = false;
    if (a->is_socket_broken) {
        disk_relay_close_client(a->relay);
        on_client_ended(a, false);
    }
    uplink_resume(&a->uplink, uplink_target(&a->uplink));
    set_state(a, a->state);
}

/* The relay is idle, and stays paused until on_resized(). */
static void grow_device(struct attach *a)
{
    const struct handover h = {
        .lock_fd = a->lock.fd, .client_fd = disk_relay_client_fd(a->relay), .target = uplink_target(&a->uplink)};

    a->wants_growth = false;
    a->tried_bytes = a->size_bytes;
    int error = stand_in_start(&a->stand_in, &a->reexec, h);
    if (error != 0) {
        log_failed_growth(a, strerror(error));
        return;
    }
    uplink_stop(&a->uplink);
    a->is_resizing = true;
    a->resize = (struct work){.loop = a->loop, .run = run_resize, .done = on_resized};
    work_submit(a->pool, &a->resize);
}

/* ---- starting ---- */

static void become_ready(struct attach *a)
{
    if (!a->reexec.is_successor) {
        printf("%s\n", has_socket(a) ? a->socket_path : a->device.path);
        fflush(stdout);
    }
    log_info("disk '%s' is at %s%s", a->name.disk, has_socket(a) ? a->socket_path : a->device.path,
             a->reexec.is_successor ? ", and its relay was reloaded" : "");
    mount_process_ready(&a->process);
    set_state(a, STATE_SERVING);
}

/* The record comes first, so that no client can have used the disk under an id that a restart forgets.  Returns 0, or 1 after a
 * message. */
static int begin_to_serve(struct attach *a)
{
    int error = attach_lock_write(&a->lock, a->name.disk, a->uplink.id, ATTACH_ATTACHED);

    if (error != 0)
        return tool_complain(TOOL, "cannot write '%s': %s", a->lock.path, strerror(error));
    if (has_socket(a) && (error = local_server_listen(&a->server)) != 0)
        return tool_complain(TOOL, "cannot listen at '%s': %s", a->socket_path, strerror(error));
    if (!has_socket(a) && !disk_relay_has_client(a->relay) && (error = connect_device(a)) != 0)
        return tool_complain(TOOL, "the kernel rejects the device: %s; `dmesg` may say why", strerror(error));
    become_ready(a);
    return 0;
}

static void on_connected(struct uplink *u, const struct nbd_session *session)
{
    struct attach *a = CONTAINER_OF(u, struct attach, uplink);

    a->server.size_bytes = a->size_bytes = session->size_bytes;
    a->server.read_only = a->device.read_only = session->read_only;
    if (a->state == STATE_STARTING && (a->status = begin_to_serve(a)) != 0) {
        stop(a);
    } else if (a->device.path[0] != '\0' && a->size_bytes > max_u64(a->tried_bytes, device_size(&a->device))) {
        a->wants_growth = true;
        loop_timer_set(&a->step, 0);
    }
}

static void on_failed(struct uplink *u, const char *error, bool is_final)
{
    struct attach *a = CONTAINER_OF(u, struct attach, uplink);

    if (a->state != STATE_STARTING || a->reexec.is_successor)
        return;
    if (is_final || loop_now_ms(a->loop) >= a->since_ms + a->options->attach_wait_ms) {
        mount_process_report_errno(is_final ? ENOENT : u->best_result == DIAL_REJECTED ? EBUSY : 0);
        a->status = tool_complain(TOOL, "%s", error);
        leave(a);
    }
}

static void on_detached(struct uplink *u, const char *error)
{
    struct attach *a = CONTAINER_OF(u, struct attach, uplink);

    a->is_detached = true;
    disk_relay_fail(a->relay);
    if (a->state == STATE_STARTING && !a->reexec.is_successor) {
        a->status = tool_complain(TOOL, "%s; stop the socket's old client, and run `dfs nbd detach %s -socket %s` first", error,
                                  a->name.disk, a->socket_path);
        leave(a);
    } else if (a->state != STATE_ENDING) {
        log_error("%s; its requests fail until you detach it", error);
    }
}

/* ---- reloading and stopping ---- */

/* The new program would have to wait for credentials that this one still has. */
static void reload(struct attach *a)
{
    char why[DIAL_ERROR_MAX];
    struct dial_plan *plan;

    a->wants_reload = false;
    if (dial_plan_new(&a->uplink.settings, &plan, why) != 0) {
        log_error("cannot reload: %s; the old program goes on", why);
        return;
    }
    dial_plan_free(plan);
    int error = reexec_run(&a->reexec, a->lock.fd, disk_relay_client_fd(a->relay));
    log_error("cannot execute '%s': %s; the old program goes on", a->reexec.program, strerror(error));
}

static void remove_client(struct attach *a)
{
    disk_relay_close_client(a->relay);
    attach_lock_show_client(&a->lock, false);
    int error = a->device.path[0] != '\0' ? device_disconnect(&a->device) : 0;
    if (error != 0)
        log_error("cannot disconnect %s: %s", a->device.path, strerror(error));
    (void)attach_lock_write(&a->lock, a->name.disk, a->uplink.id, ATTACH_ABANDONED);
    if (!a->is_detached && !a->has_given_up)
        uplink_end(&a->uplink);
    set_state(a, STATE_ENDING);
}

/* The status stays 0 without a confirmation, or systemd would attach the disk again. */
static void end(struct attach *a)
{
    if (a->is_detached) {
        (void)attach_lock_write(&a->lock, a->name.disk, a->uplink.id, ATTACH_ENDED);
        log_info("disk '%s' is detached", a->name.disk);
    } else {
        log_warning("no gateway has confirmed the end; other hosts get disk '%s' after a minute", a->name.disk);
    }
    leave(a);
}

static void give_up(struct attach *a)
{
    a->has_given_up = true;
    uplink_stop(&a->uplink);
    disk_relay_fail(a->relay);
}

static void watch_shutdown(void *arg)
{
    struct attach *a = arg;
    uint64_t idle_ms = disk_relay_awaits_gateway(a->relay) ? loop_now_ms(a->loop) - disk_relay_progress_ms(a->relay) : 0;

    if (idle_ms < SHUTDOWN_MS) {
        loop_timer_set(&a->shutdown, SHUTDOWN_MS - idle_ms);
        return;
    }
    log_error("the requests of disk '%s' fail, because %s and no gateway responds", a->name.disk,
              a->state == STATE_UNMOUNTING ? "its relay is stopping" : "the host is shutting down");
    give_up(a);
}

static void limit_waiting(struct attach *a)
{
    if (a->is_shutting_down)
        return;
    a->is_shutting_down = true;
    loop_timer_set(&a->shutdown, SHUTDOWN_MS);
    if (a->is_resizing)
        stand_in_send(a->stand_in.fd, STAND_IN_SHUTDOWN);
}

/* A second signal does not wait for the device's users, and neither does a device that has failed. */
static void begin_to_stop(struct attach *a)
{
    if (a->state == STATE_UNMOUNTING)
        kill(a->unmounter, SIGKILL);
    if (a->state == STATE_SERVING && !has_socket(a) && !a->is_detached && !a->has_given_up &&
        (a->unmounter = device_users_dismiss(&a->device)) != -1)
        set_state(a, STATE_UNMOUNTING);
    else
        stop(a);
    if (!has_socket(a))
        limit_waiting(a);
}

static void step_serving(struct attach *a)
{
    bool grows = a->wants_growth && !a->is_detached && !a->is_shutting_down;

    disk_relay_pause(a->relay, grows || a->wants_reload);
    if (!grows && !a->wants_reload)
        return;
    loop_timer_set(&a->step, STEP_MS);
    if (!disk_relay_is_idle(a->relay) && !a->has_given_up)
        return;
    if (a->wants_reload)
        reload(a);
    else if (disk_relay_has_client(a->relay))
        grow_device(a);
}

static void step_unmounting(struct attach *a)
{
    disk_relay_pause(a->relay, false);
    loop_timer_set(&a->step, STEP_MS);
    if (waitpid(a->unmounter, NULL, WNOHANG) != 0)
        stop(a);
}

/* The time of the end does not count from the last progress, because it reconnects until it is rejected. */
static void step_stopping(struct attach *a)
{
    uint64_t since_ms = a->state == STATE_DRAINING ? max_u64(a->since_ms, disk_relay_progress_ms(a->relay)) : a->since_ms;

    loop_timer_set(&a->step, STEP_MS);
    disk_relay_pause(a->relay, true);
    if (!a->has_given_up && loop_now_ms(a->loop) >= since_ms + STOP_MS)
        give_up(a);
    else if (a->state == STATE_ENDING && (a->is_detached || a->has_given_up))
        end(a);
    else if (a->state == STATE_DRAINING && (disk_relay_is_idle(a->relay) || a->has_given_up))
        remove_client(a);
}

/* A killed relay ends only once the growth is over.  Its stand-in then ends at once, and leaves the device to the next relay. */
static void step_standing_in(struct attach *a)
{
    enum stand_in_message message = stand_in_receive(a->reexec.inherited.control_fd, false);

    loop_timer_set(&a->step, STEP_MS);
    if (message == STAND_IN_SHUTDOWN)
        limit_waiting(a);
    else if (message == STAND_IN_DONE)
        a->state = STATE_DRAINING;
    disk_relay_pause(a->relay, a->state == STATE_DRAINING);
    if (message == STAND_IN_CLOSED || (a->state == STATE_DRAINING && disk_relay_is_idle(a->relay)))
        leave(a);
}

static void step(void *arg)
{
    struct attach *a = arg;

    if (a->is_resizing)
        return;
    if (is_stand_in(a))
        step_standing_in(a);
    else if (a->state == STATE_UNMOUNTING)
        step_unmounting(a);
    else if (a->state >= STATE_DRAINING)
        step_stopping(a);
    else
        step_serving(a);
}

static void on_signal(void *arg, int number)
{
    struct attach *a = arg;

    if (is_stand_in(a))
        return;
    if (number == SIGHUP) {
        a->wants_reload |= a->state == STATE_SERVING || a->reexec.is_successor;
        loop_timer_set(&a->step, 0);
    } else if (number == SIGUSR1) {
        limit_waiting(a);
    } else if (a->uplink.id != 0) {
        begin_to_stop(a);
    } else {
        a->status = tool_complain(TOOL, "interrupted before the disk was attached");
        leave(a);
    }
}

/* ---- the process ---- */

static int make_absolute(const struct attach *a, const char *path, char out[PATH_MAX])
{
    bool is_relative = path[0] != '\0' && path[0] != '/';
    int n = snprintf(out, PATH_MAX, "%s%s%s", is_relative ? a->reexec.directory : "", is_relative ? "/" : "", path);

    return n < PATH_MAX ? 0 : tool_usagef(TOOL, "the path '%.100s' is too long", path);
}

/* Takes the lock, and finds the client that an earlier process has left.  Returns 0, or 1 after a message. */
static int take_lock(struct attach *a)
{
    pid_t holder = 0;
    int error = 0;

    a->lock.fd = a->reexec.inherited.lock_fd;
    if (!a->reexec.is_successor && (error = attach_lock_open(&a->lock, a->name.disk, a->socket_path, true)) == 0)
        error = attach_lock_await(&a->lock, EXIT_MS, &holder);
    if (error == EAGAIN)
        return tool_complain(TOOL, "process %d already serves '%s'; `dfs nbd detach` ends it", (int)holder,
                             has_socket(a) ? a->socket_path : a->name.disk);
    if (error != 0)
        return tool_complain(TOOL, "cannot lock '%s': %s", a->lock.path, strerror(error));
    struct attach_record record = attach_lock_read(&a->lock);

    if (is_stand_in(a))
        a->uplink.id = record.client_id;
    else if (!has_socket(a))
        a->uplink.id = attach_lock_find_device(&a->lock, a->name.disk, &a->device) ? a->device.client_id : 0;
    else if (record.phase == ATTACH_ATTACHED && strcmp(record.disk, a->name.disk) != 0)
        return tool_complain(TOOL, "'%s' still belongs to the disk '%s'; detach that first", a->socket_path, record.disk);
    else if (record.phase == ATTACH_ATTACHED)
        a->uplink.id = record.client_id;
    return 0;
}

static int create_parts(struct attach *a)
{
    int rc = rand_init();

    if (rc != 0 || (rc = loop_new("dfs-attach", &a->loop)) != 0 || (rc = work_pool_new("dfs-work", POOL_THREADS, &a->pool)) != 0 ||
        (rc = disk_relay_new(a->loop, &a->relay)) != 0)
        return rc;
    loop_timer_init(&a->step, a->loop, step, a);
    loop_timer_init(&a->reoffer, a->loop, reoffer, a);
    loop_timer_init(&a->shutdown, a->loop, watch_shutdown, a);
    a->server =
        (struct local_server){.loop = a->loop, .relay = a->relay, .path = a->socket_path, .disk = a->name.disk, .admit = admit};
    a->uplink.loop = a->loop;
    a->uplink.pool = a->pool;
    a->uplink.relay = a->relay;
    a->process.extra_signal = SIGUSR1;
    return mount_process_take_signals(&a->process, a->loop);
}

/* A device that exists gets its socket at once, because the kernel does not wait for that as long as a gateway may be down. */
static void run(struct attach *a)
{
    a->since_ms = loop_now_ms(a->loop);
    uplink_start(&a->uplink);
    if (a->reexec.inherited.client_fd != -1)
        admit_descriptor(a, a->reexec.inherited.client_fd);
    if (is_stand_in(a)) {
        own_unit_leave_all();
        uplink_resume(&a->uplink, a->reexec.inherited.target);
        stand_in_send(a->reexec.inherited.control_fd, STAND_IN_READY);
        set_state(a, STATE_SERVING);
    } else if (a->device.path[0] != '\0') {
        a->status = begin_to_serve(a);
    }
    if (a->status == 0)
        loop_run(a->loop);
    uplink_stop(&a->uplink);
}

static void release(struct attach *a)
{
    local_server_close(&a->server);
    if (a->pool != NULL)
        work_pool_free(a->pool);
    uplink_release(&a->uplink);
    disk_relay_free(a->relay);
    loop_timer_release(&a->step);
    loop_timer_release(&a->reoffer);
    loop_timer_release(&a->shutdown);
    mount_process_release(&a->process);
    if (a->loop != NULL)
        loop_free(a->loop);
    attach_lock_close(&a->lock);
}

/* A client that is already there would be lost if the relay ended, so it waits until the uplink can read the files.  But a command
 * that was typed fails, because its relay would keep the lock from the one with the corrected options.  Returns 0, or an exit
 * status after a message. */
static int make_plan(struct attach *a)
{
    char error[DIAL_ERROR_MAX];

    if (dial_plan_new(&a->uplink.settings, &a->uplink.plan, error) == 0)
        return 0;
    bool is_device_service = a->options->is_foreground && !has_socket(a);
    bool waits = a->reexec.is_successor || (is_device_service && device_find(&(struct device){.disk = a->name.disk}));

    if (is_stand_in(a) || !waits || (a->uplink.plan = calloc(1, sizeof *a->uplink.plan)) == NULL)
        return tool_usage(TOOL, error);
    a->uplink.plan->is_blank = true;
    log_error("%s; disk '%s' waits until that is corrected", error, a->name.disk);
    return 0;
}

/* A child inherits neither the file's lock nor that of the memory, so both follow the fork. */
static int start_process(struct attach *a)
{
    const struct tool_options *o = a->options;
    int rc, unprotected = has_socket(a) ? 0 : device_mark_as_flusher();

    signal(SIGCHLD, SIG_DFL); /* if the parent ignores it, waitpid() fails */
    if ((rc = mount_process_start(&a->process, !o->is_foreground)) != 0)
        return tool_complain(TOOL, "cannot start: %s", dfs_err_text(rc));
    if (!has_socket(a) && (unprotected != 0 || (unprotected = device_lock_memory()) != 0))
        log_warning("the relay may hang when memory is short, because it cannot protect its own: %s", strerror(unprotected));
    if ((rc = make_plan(a)) != 0 || (rc = take_lock(a)) != 0)
        return rc;
    if (!has_socket(a) && !o->is_foreground && !a->reexec.is_successor &&
        !own_unit_enter(a->name.disk, o->gateways[0] == '\0' && a->key_file[0] == '\0'))
        log_warning("systemd-run has not given the relay its own scope, so unmount the disk before a logout or a suspend");
    return (rc = create_parts(a)) == 0 ? 0 : tool_complain(TOOL, "cannot start: %s", dfs_err_text(rc));
}

int attach_command_run(const struct tool_options *o, int argc, char **argv)
{
    struct attach a = {.options = o, .lock.fd = -1};
    const char *obstacle;
    int status;

    reexec_init(&a.reexec);
    if ((status = attach_parse_disk(TOOL, argc, argv, &a.name)) != 0 ||
        (status = make_absolute(&a, o->socket_path, a.socket_path)) != 0 ||
        (status = make_absolute(&a, o->tls_dir, a.tls_dir)) != 0 || (status = make_absolute(&a, o->key_file, a.key_file)) != 0)
        return status;
    if (a.tls_dir[0] != '\0' && a.key_file[0] != '\0')
        return tool_usage(TOOL, "a key needs no certificates: leave out -tls");
    if (!has_socket(&a) && !a.reexec.is_successor && (obstacle = device_check_kernel()) != NULL)
        return tool_complain(TOOL, "%s", obstacle);
    a.process = (struct mount_process){
        .signalled = on_signal, .arg = &a, .log_name = "dfs-attach", .is_in_background = a.reexec.is_successor};
    a.uplink = (struct uplink){.settings = {.gateways = o->gateways, .tls_dir = a.tls_dir, .key_file = a.key_file},
                               .disk = a.name.disk,
                               .connected = on_connected,
                               .failed = on_failed,
                               .detached = on_detached};
    if ((a.status = start_process(&a)) == 0)
        run(&a);
    release(&a);
    return a.status;
}
