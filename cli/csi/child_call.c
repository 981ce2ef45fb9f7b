/* The child sends its outcome through a pipe, whose end shows that it has exited. */
#include "cli/csi/child_call.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "needle/check.h"
#include "net/sys/clock.h"

#define POLL_MS      50
#define EXIT_WAIT_MS 2000 /* a mount whose process is stopped may not even let a killed caller go */
#define PIPE_FD      (STDERR_FILENO + 1)

struct outcome {
    int error;
    char result[PIPE_BUF / 2];
};

/* It waits to be killed, because nobody keeps the id of a child that has exited from being used again. */
static _Noreturn void run_child(const struct child_call *c, pid_t parent, int fd)
{
    struct outcome outcome = {0};

    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent || dup2(fd, PIPE_FD) == -1)
        _exit(1);
    closefrom(PIPE_FD + 1);
    outcome.error = c->run(c);
    if (c->result != NULL)
        memcpy(outcome.result, c->result, c->result_bytes);
    if (write(PIPE_FD, &outcome, sizeof outcome) != sizeof outcome)
        _exit(1);
    for (;;)
        pause();
}

static bool awaits(int fd, short events, int timeout_ms)
{
    struct pollfd wanted = {.fd = fd, .events = events};

    return poll(&wanted, 1, timeout_ms) <= 0;
}

static int await_outcome(const struct csi_call *call, const struct child_call *c, int fd)
{
    struct outcome outcome;

    while (awaits(fd, POLLIN, POLL_MS))
        if (c->should_end(call) || (c->deadline_ms != 0 && clock_mono_ms() >= c->deadline_ms))
            return ECANCELED;
    if (read(fd, &outcome, sizeof outcome) != sizeof outcome)
        return ECANCELED;
    if (c->result != NULL)
        memcpy(c->result, outcome.result, c->result_bytes);
    return outcome.error;
}

/* Without events, poll() reports only that the other end is closed. */
static void end_child(pid_t child, int fd)
{
    if (!awaits(fd, 0, 0))
        return;
    (void)kill(child, SIGKILL);
    (void)awaits(fd, 0, EXIT_WAIT_MS);
}

int child_call_run(const struct csi_call *call, const struct child_call *c)
{
    pid_t parent = getpid();
    int ends[2];

    CHECK(c->result_bytes <= sizeof((struct outcome *)NULL)->result);
    if (pipe2(ends, O_CLOEXEC) != 0)
        return errno;
    pid_t child = fork();
    int error = errno;

    if (child == 0)
        run_child(c, parent, ends[1]);
    close(ends[1]);
    if (child != -1) {
        error = await_outcome(call, c, ends[0]);
        end_child(child, ends[0]);
    }
    close(ends[0]);
    return error;
}
