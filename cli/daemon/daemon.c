/* Start and end of a daemon process. */
#include "cli/daemon/daemon.h"

#include <event2/event.h>
#include <event2/event_struct.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/daemon/notify.h"
#include "cli/daemon/probe.h"
#include "cli/daemon/reload.h"
#include "cli/daemon/reload_socket.h"
#include "conf/security.h"
#include "conf/security/security_watch.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/disk_monitor.h"
#include "net/sys/log.h"
#include "net/sys/log_queue.h"
#include "net/sys/rand.h"
#include "net/sys/roll_call.h"
#include "net/sys/thread.h"

#define OPEN_FILES_WANTED 1048576u
#define SAME_WISH_MS 1000u
/* After -stopTimeout: the time in which the volumes on the other disks are closed. */
#define HUNG_DISK_GRACE_MS 10000u

struct daemon {
    struct loop *loop;
    const struct config *config;
    struct daemon_calls calls;
    struct reload reload;
    struct watchdog watchdog;
    struct probe_socket probe;
    struct reload_socket reload_socket;
    int signal_fd;
    struct event event;
    bool event_added, stopping, pid_written;
    uint64_t stop_ms; /* when the first signal came */
};

static void taken_signals(sigset_t *set)
{
    sigemptyset(set);
    sigaddset(set, SIGTERM);
    sigaddset(set, SIGINT);
    sigaddset(set, SIGHUP);
    sigaddset(set, SIGPIPE);
    sigaddset(set, SIGCHLD);
}

static void raise_open_files(void)
{
    struct rlimit lim;

    if (getrlimit(RLIMIT_NOFILE, &lim) != 0 || lim.rlim_cur >= OPEN_FILES_WANTED)
        return;
    lim.rlim_cur = lim.rlim_max < OPEN_FILES_WANTED ? lim.rlim_max : OPEN_FILES_WANTED;
    if (setrlimit(RLIMIT_NOFILE, &lim) != 0)
        log_warning("cannot raise the limit of open files to %llu", (unsigned long long)lim.rlim_cur);
}

static void exit_on_quit(int number)
{
    _exit(128 + number);
}

int daemon_prepare(const struct config *c)
{
    sigset_t set;
    int rc;

    taken_signals(&set);
    pthread_sigmask(SIG_BLOCK, &set, NULL);
    signal(SIGPIPE, SIG_IGN);
    /* PID 1 gets no signal from its container that it does not handle, not even SIGKILL.  This one works if the loop hangs. */
    if (getpid() == 1)
        signal(SIGQUIT, exit_on_quit);
    umask(027);
    log_threshold = (enum log_level)c->common.log_level;
    if (c->common.log_file[0] != '\0') {
        rc = log_open(c->common.log_file);
        if (rc != 0) {
            fprintf(stderr, "dfs: cannot open log file '%s': %s\n", c->common.log_file, dfs_err_text(rc));
            return -1;
        }
    }
    rc = log_access_open(c->common.access_log);
    if (rc != 0) {
        fprintf(stderr, "dfs: cannot open -accessLog '%s': %s\n", c->common.access_log, dfs_err_text(rc));
        return -1;
    }
    rc = log_start_thread();
    if (rc != 0) {
        fprintf(stderr, "dfs: cannot start the thread that writes the log: %s\n", dfs_err_text(rc));
        return -1;
    }
    security_log();
    raise_open_files();
    rc = rand_init();
    if (rc != 0)
        fprintf(stderr, "dfs: no source of randomness: %s\n", dfs_err_text(rc));
    return rc != 0 ? -1 : 0;
}

static void on_reloaded(struct reload *r)
{
    struct daemon *d = CONTAINER_OF(r, struct daemon, reload);
    const char *access_log = reload_current(r)->common.access_log;

    if (log_access_open(access_log) != 0)
        log_warning("cannot reopen -accessLog '%s': still writing to the previous file", access_log);
    security_reload(d->config, reload_current(r));
    if (d->stopping)
        return;
    if (security_watch_start() != 0)
        log_warning("cannot start the thread that reloads the cluster key");
    d->calls.secured(d->calls.reload.arg);
    notify("STATUS=%s", r->status);
}

static void on_hang_up(struct daemon *d)
{
    log_queue_reopen();
    if (d->stopping)
        on_reloaded(&d->reload);
    else
        reload_options(&d->reload);
}

static _Noreturn void exit_now(void)
{
    log_queue_flush(LOG_QUEUE_WAIT_MS);
    _exit(1);
}

/* A stop joins threads, and one that waits for a disk that hangs would never end.  What was acknowledged is as safe as after a
 * crash.  A disk that is only slow is waited for. */
static void *exit_if_a_disk_hangs(void *arg)
{
    clock_sleep_ms((uintptr_t)arg);
    while (!disk_monitor_any_hangs())
        clock_sleep_ms(DISK_TICK_MS);
    log_error("a disk hangs: exiting without closing what is still open");
    exit_now();
}

static void limit_stop(const struct daemon *d)
{
    uintptr_t after_ms = 1000ul * (d->config->volume.pre_stop_s + d->config->common.stop_timeout_s) + HUNG_DISK_GRACE_MS;
    pthread_t thread;

    if (thread_start(&thread, exit_if_a_disk_hangs, (void *)after_ms) == 0)
        pthread_detach(thread);
}

/* As PID 1 of a container, the main thread inherits every orphan.  Other threads wait for their own children. */
static void reap_orphans(void)
{
    while (waitpid(-1, NULL, WNOHANG | __WNOTHREAD) > 0)
        continue;
}

static void on_signal(evutil_socket_t fd, short, void *arg)
{
    struct daemon *d = arg;
    struct signalfd_siginfo info;

    while (read(fd, &info, sizeof info) == (ssize_t)sizeof info) {
        if (info.ssi_signo == SIGHUP) {
            roll_call_begin_blocking();
            on_hang_up(d);
            roll_call_end_blocking();
            continue;
        }
        if (info.ssi_signo == SIGCHLD)
            reap_orphans();
        if (info.ssi_signo == SIGPIPE || info.ssi_signo == SIGCHLD)
            continue;
        /* A wrapper such as timeout(1) signals the process and then its group: that is one request to stop, not two. */
        if (d->stopping && clock_mono_ms() - d->stop_ms < SAME_WISH_MS)
            continue;
        if (d->stopping) {
            log_warning("second signal %u: exiting immediately", info.ssi_signo);
            exit_now();
        }
        d->stopping = true;
        d->stop_ms = clock_mono_ms();
        log_info("signal %u: stopping", info.ssi_signo);
        notify("STOPPING=1");
        probe_socket_close(&d->probe);
        reload_socket_close(&d->reload_socket);
        limit_stop(d);
        d->calls.stop(d->calls.reload.arg);
    }
}

static int write_pid_file(const char *path)
{
    FILE *f;

    if (path[0] == '\0')
        return 0;
    f = fopen(path, "we");
    if (f == NULL) {
        fprintf(stderr, "dfs: cannot write '%s': %m\n", path);
        return -1;
    }
    fprintf(f, "%d\n", (int)getpid());
    return fclose(f) == 0 ? 0 : -1;
}

int daemon_new(struct loop *loop, const struct config *c, struct daemon_calls calls, struct daemon **out)
{
    struct daemon *d = calloc(1, sizeof *d);
    sigset_t set;

    if (d == NULL)
        return DFS_ENOMEM;
    d->loop = loop;
    d->config = c;
    d->calls = calls;
    d->reload = (struct reload){.started = c, .loop = loop, .calls = calls.reload, .ended = on_reloaded};
    taken_signals(&set);
    d->signal_fd = signalfd(-1, &set, SFD_NONBLOCK | SFD_CLOEXEC);
    if (d->signal_fd == -1)
        goto fail;
    if (event_assign(&d->event, loop_base(loop), d->signal_fd, EV_READ | EV_PERSIST, on_signal, d) != 0 ||
        event_add(&d->event, NULL) != 0)
        goto fail;
    d->event_added = true;
    *out = d;
    return 0;
fail:
    if (d->event_added)
        event_del(&d->event);
    if (d->signal_fd != -1)
        close(d->signal_fd);
    free(d);
    return DFS_EIO;
}

int daemon_started(struct daemon *d)
{
    if (write_pid_file(d->config->common.pid_file) != 0)
        return DFS_EIO;
    d->pid_written = true;
    reload_socket_open(&d->reload_socket, &d->reload);
    notify("READY=1");
    watchdog_start(&d->watchdog);
    probe_socket_open(&d->probe, d->loop, d->config->common.probe_socket, &d->watchdog);
    return 0;
}

const struct config *daemon_options(const struct daemon *d)
{
    return reload_current(&d->reload);
}

/* Plain text: what the process used. */
static void write_cpu_summary(const char *path)
{
    struct rusage u;
    FILE *f = fopen(path, "we");

    if (f == NULL || getrusage(RUSAGE_SELF, &u) != 0) {
        log_warning("cannot write '%s': %m", path);
        if (f != NULL)
            fclose(f);
        return;
    }
    fprintf(f, "user_s %ld.%06ld\nsystem_s %ld.%06ld\nmax_rss_kb %ld\nvoluntary_switches %ld\ninvoluntary_switches %ld\n",
            (long)u.ru_utime.tv_sec, (long)u.ru_utime.tv_usec, (long)u.ru_stime.tv_sec, (long)u.ru_stime.tv_usec,
            u.ru_maxrss, u.ru_nvcsw, u.ru_nivcsw);
    fclose(f);
}

void daemon_free(struct daemon *d)
{
    if (d == NULL)
        return;
    if (d->config->common.cpuprofile[0] != '\0')
        write_cpu_summary(d->config->common.cpuprofile);
    if (d->pid_written && d->config->common.pid_file[0] != '\0')
        unlink(d->config->common.pid_file);
    probe_socket_close(&d->probe);
    reload_socket_close(&d->reload_socket);
    watchdog_release(&d->watchdog);
    reload_release(&d->reload);
    event_del(&d->event);
    close(d->signal_fd);
    free(d);
}

bool daemon_is_told_to_stop(void)
{
    sigset_t pending;

    return sigpending(&pending) == 0 && (sigismember(&pending, SIGTERM) == 1 || sigismember(&pending, SIGINT) == 1);
}
