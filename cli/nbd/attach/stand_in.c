/* A message is one byte. */
#include "cli/nbd/attach/stand_in.h"

#include <errno.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "net/sys/eintr.h"

int stand_in_start(struct stand_in *s, const struct reexec *x, struct handover h)
{
    int ends[2];

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) == -1)
        return errno;
    h.control_fd = ends[1];
    int error = reexec_spawn(x, &h, &s->pid);

    close(ends[1]);
    if (error != 0)
        close(ends[0]);
    else
        s->fd = ends[0];
    return error;
}

bool stand_in_dismiss(const struct stand_in *s)
{
    int status;

    stand_in_send(s->fd, STAND_IN_DONE);
    return RETRY_EINTR(waitpid(s->pid, &status, 0)) != -1 && status == 0;
}

void stand_in_send(int fd, enum stand_in_message message)
{
    const uint8_t byte = (uint8_t)message;

    (void)RETRY_EINTR(send(fd, &byte, 1, MSG_NOSIGNAL));
}

enum stand_in_message stand_in_receive(int fd, bool waits)
{
    uint8_t byte;
    ssize_t got = RETRY_EINTR(recv(fd, &byte, 1, waits ? 0 : MSG_DONTWAIT));

    if (got == 1)
        return (enum stand_in_message)byte;
    return got == -1 && errno == EAGAIN ? STAND_IN_NONE : STAND_IN_CLOSED;
}
