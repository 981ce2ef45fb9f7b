/* The stand-in is a second process that serves a device while the relay grows it; DESIGN.md says why.  These are the messages
 * between the two, on a socket pair. */
#ifndef DFS_CLI_NBD_ATTACH_STAND_IN_H
#define DFS_CLI_NBD_ATTACH_STAND_IN_H

#include "cli/nbd/attach/reexec.h"

enum stand_in_message {
    STAND_IN_NONE,
    STAND_IN_READY,    /* to the relay, before the stand-in reads a request */
    STAND_IN_SHUTDOWN, /* limit the wait for a gateway */
    STAND_IN_DONE,     /* finish the requests, leave the next one in the socket, and exit with 0 */
    STAND_IN_CLOSED,   /* the other process has ended */
};

struct stand_in {
    pid_t pid;
    int fd; /* the caller closes it */
};

/* Sets h.control_fd itself.  Returns 0 or an errno. */
int stand_in_start(struct stand_in *s, const struct reexec *x, struct handover h);
/* Sends STAND_IN_DONE, and waits for the end.  Returns whether the client's socket is between two requests. */
bool stand_in_dismiss(const struct stand_in *s);

/* For both processes, and any thread. */
void stand_in_send(int fd, enum stand_in_message message);
enum stand_in_message stand_in_receive(int fd, bool waits);

#endif
