/* Waits on the socket of a mount, or for a child process that syncs the mount, and explains the outcome. */
#include "cli/mount/mount_wait.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "gateway/fs/fuse/kernel.h"
#include "needle/bytes.h"
#include "net/sys/clock.h"
#include "net/sys/eintr.h"

#define STALL_SHOWN_MS    1000u
#define LATE_MESSAGES_MAX 1000u /* more than a mount queues */

void mount_wait_open(struct mount_wait *w, const char *path, uid_t owner)
{
    uint32_t connection = kernel_connection_on(path);
    struct mount_socket_name *names;
    size_t count = mount_socket_list(&names);

    *w = (struct mount_wait){.fd = -1, .path = path};
    for (size_t i = 0; i < count && w->fd == -1; i++) {
        if (names[i].connection != connection)
            continue;
        w->fd = mount_socket_connect(names[i]);
        if (w->fd != -1 && !mount_socket_is_trusted(w->fd, owner))
            mount_wait_close(w);
        if (w->fd != -1)
            w->name = names[i];
    }
    free(names);
}

void mount_wait_close(struct mount_wait *w)
{
    if (w->fd != -1)
        close(w->fd);
    w->fd = -1;
}

/* ---- outcomes ---- */

__attribute__((format(printf, 3, 4))) static enum mount_wait_result explain(struct mount_wait *w, enum mount_wait_result result,
                                                                            const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    vsnprintf(w->why, sizeof w->why, format, arguments);
    va_end(arguments);
    return result;
}

static enum mount_wait_result take_error(struct mount_wait *w, int error)
{
    if (error == 0)
        return MOUNT_IS_DURABLE;
    if (error == ENOTCONN || error == ECONNABORTED)
        return explain(w, MOUNT_HAS_LOST, "its process has ended, and any changes that it had not committed are lost");
    if (error == ECANCELED)
        return explain(w, MOUNT_HAS_LOST, "a second signal has made its process give up changes that were not committed");
    return explain(w, MOUNT_HAS_LOST, "changes were lost or have conflicted (%s); the mount's log names them", strerror(error));
}

static enum mount_wait_result take_timeout(struct mount_wait *w, const struct mount_message *last)
{
    if (last->kind != MOUNT_WAITING)
        return explain(w, MOUNT_IS_PENDING, "its process does not respond");
    if (last->stalled_ms < STALL_SHOWN_MS)
        return explain(w, MOUNT_IS_PENDING, "%" PRIu64 " bytes are not committed yet; allow more time with -timeout",
                       last->dirty_bytes);
    return explain(w, MOUNT_IS_PENDING,
                   "%" PRIu64 " bytes are not committed, because the cluster has not responded for %" PRIu64 " s; see `dfs status`",
                   last->dirty_bytes, last->stalled_ms / 1000);
}

/* ---- waiting ---- */

static bool await_readable(int fd, uint64_t end_ms)
{
    struct pollfd p = {.fd = fd, .events = POLLIN};

    return RETRY_EINTR(poll(&p, 1, (int)min_u64(end_ms - min_u64(end_ms, clock_mono_ms()), INT32_MAX))) == 1;
}

/* A result that has arrived in time counts even if it is read late, but a process that keeps sending cannot prolong the wait. */
static enum mount_wait_result await_process(struct mount_wait *w, uint64_t end_ms)
{
    struct mount_message message = {0};

    for (uint32_t late = 0; late < LATE_MESSAGES_MAX && await_readable(w->fd, end_ms); late += clock_mono_ms() >= end_ms) {
        int error = mount_socket_receive(w->fd, &message);

        if (error == EPIPE || message.kind == MOUNT_STOPPED)
            mount_wait_close(w);
        if (error == EPIPE)
            return take_error(w, ENOTCONN);
        if (message.kind == MOUNT_COMMITTED || message.kind == MOUNT_STOPPED)
            return take_error(w, message.error);
    }
    return take_timeout(w, &message);
}

struct sync_outcome {
    int open_error, sync_error;
};

/* It keeps no other descriptor, because a mount that is stopped would not let it end. */
static _Noreturn void sync_root(const char *path, int report_fd)
{
    struct sync_outcome outcome = {0};

    dup2(report_fd, 0);
    closefrom(1);
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_NOCTTY); /* a bind mount may be of a file */

    if (fd == -1)
        outcome.open_error = errno;
    else if (fsync(fd) == -1)
        outcome.sync_error = errno;
    closefrom(1);
    _exit(write(0, &outcome, sizeof outcome) == -1);
}

/* Only a signal that kills ends a call on a mount, so a child makes it.  Returns 0 or an errno. */
static int start_sync(struct mount_wait *w)
{
    int ends[2];

    if (pipe2(ends, O_CLOEXEC) == -1)
        return errno;
    w->sync.child = fork();
    int error = w->sync.child == -1 ? errno : 0;

    if (w->sync.child == 0)
        sync_root(w->path, ends[1]);
    close(ends[1]);
    if (error != 0)
        close(ends[0]);
    w->sync.fd = ends[0];
    return error;
}

/* Returns 0, ETIMEDOUT or another errno. */
static int end_sync(const struct mount_wait *w, uint64_t end_ms, struct sync_outcome *out)
{
    int error = ETIMEDOUT;

    if (await_readable(w->sync.fd, end_ms)) {
        error = read(w->sync.fd, out, sizeof *out) == (ssize_t)sizeof *out ? 0 : EINTR;
        (void)RETRY_EINTR(waitpid(w->sync.child, NULL, 0));
    } else {
        kill(w->sync.child, SIGKILL);
    }
    close(w->sync.fd);
    return error;
}

static enum mount_wait_result await_sync(struct mount_wait *w, uint64_t end_ms)
{
    struct sync_outcome outcome = {0};
    int error = w->sync.error != 0 ? w->sync.error : end_sync(w, end_ms, &outcome);

    if (error == ETIMEDOUT)
        return explain(w, MOUNT_IS_PENDING, "its changes may not be committed, because it does not respond; see `dfs status`");
    if (error == 0)
        error = outcome.open_error;
    if (error == ENOTCONN || error == ECONNABORTED)
        return take_error(w, error);
    if (error != 0)
        return explain(w, MOUNT_IS_PENDING, "it cannot be asked to commit its changes: %s", strerror(error));
    return take_error(w, outcome.sync_error);
}

void mount_wait_ask(struct mount_wait *w, enum mount_message_kind kind)
{
    if (w->fd != -1)
        mount_socket_send(w->fd, (struct mount_message){.kind = kind});
    else
        w->sync.error = start_sync(w);
}

enum mount_wait_result mount_wait_finish(struct mount_wait *w, uint64_t end_ms)
{
    return w->fd != -1 ? await_process(w, end_ms) : await_sync(w, end_ms);
}
