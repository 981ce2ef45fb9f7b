#include "cli/mount/mount_process.h"

#include <event2/event.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/daemon/notify.h"
#include "cli/machine/key_agent.h"
#include "conf/security.h"
#include "conf/security/security_watch.h"
#include "needle/err.h"
#include "net/sys/eintr.h"
#include "net/sys/log.h"
#include "net/sys/system_log.h"
#include "net/text/ascii.h"

static _Noreturn void wait_for_child(pid_t child, int fd)
{
    char byte;
    int status;

    if (RETRY_EINTR(read(fd, &byte, 1)) == 1)
        _exit(0);
    if (RETRY_EINTR(waitpid(child, &status, 0)) == -1)
        _exit(1);
    _exit(WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status));
}

static int detach(struct mount_process *p)
{
    int ends[2];

    if (pipe2(ends, O_CLOEXEC) == -1)
        return dfs_err_from_errno(errno);
    pid_t child = fork();
    int rc = child == -1 ? dfs_err_from_errno(errno) : 0;
    close(ends[child == 0 ? 0 : 1]);
    if (child > 0)
        wait_for_child(child, ends[0]);
    p->is_detached = rc == 0;
    p->parent_fd = ends[1];
    return rc;
}

int mount_process_start(struct mount_process *p, bool detaches)
{
    struct rlimit files;
    int rc = detaches && !p->is_in_background ? detach(p) : 0;

    if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
        files.rlim_cur = files.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &files);
    }
    if (rc == 0)
        rc = detaches ? system_log_start_thread(p->log_name) : log_start_thread();
    if (rc == 0)
        rc = security_watch_start();
    return rc != 0 ? rc : key_agent_start();
}

static void on_signal(evutil_socket_t fd, short, void *arg)
{
    const struct mount_process *p = arg;
    struct signalfd_siginfo info;

    while (read(fd, &info, sizeof info) == (ssize_t)sizeof info)
        p->signalled(p->arg, (int)info.ssi_signo);
}

int mount_process_take_signals(struct mount_process *p, struct loop *loop)
{
    sigset_t set;

    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    sigaddset(&set, SIGHUP);
    if (p->extra_signal != 0)
        sigaddset(&set, p->extra_signal);
    pthread_sigmask(SIG_BLOCK, &set, NULL);
    int fd = signalfd(-1, &set, SFD_NONBLOCK | SFD_CLOEXEC);
    if (fd == -1)
        return dfs_err_from_errno(errno);
    p->signals = event_new(loop_base(loop), fd, EV_READ | EV_PERSIST, on_signal, p);
    return p->signals != NULL && event_add(p->signals, NULL) == 0 ? 0 : DFS_ENOMEM;
}

void mount_process_report_errno(int error)
{
    const char *text = getenv(MOUNT_ERRNO_VARIABLE);
    uint64_t fd;

    if (text == NULL || !bytes_u64(bytes_str(text), &fd) || fd > INT_MAX)
        return;
    if (write((int)fd, &error, sizeof error) == -1)
        log_warning("cannot write to " MOUNT_ERRNO_VARIABLE ": %m");
    close((int)fd);
}

void mount_process_ready(struct mount_process *p)
{
    /* The working directory would keep another file system busy. */
    if (!security_path_is_relative() && chdir("/") == -1)
        log_warning("cannot change to '/': %m");
    notify("READY=1");
    if (!p->is_detached)
        return;
    setsid();
    int null = open("/dev/null", O_RDWR | O_CLOEXEC);
    for (int fd = STDIN_FILENO; null != -1 && fd <= STDERR_FILENO; fd++)
        dup2(null, fd);
    if (null != -1)
        close(null);
    if (write(p->parent_fd, "", 1) == -1)
        log_warning("the command has ended before its process was ready");
    close(p->parent_fd);
}

void mount_process_release(struct mount_process *p)
{
    if (p->signals == NULL)
        return;
    int fd = event_get_fd(p->signals);
    event_free(p->signals);
    close(fd);
}
