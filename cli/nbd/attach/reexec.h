/* Executes the relay's program again, with its arguments.  The new one inherits the lock file and the client's socket, so the
 * client only sees a pause.  Main thread. */
#ifndef DFS_CLI_NBD_ATTACH_REEXEC_H
#define DFS_CLI_NBD_ATTACH_REEXEC_H

#include <limits.h>
#include <stdint.h>
#include <sys/types.h>

struct handover {
    int lock_fd, client_fd; /* the latter is -1 if there was no client */
    int control_fd;         /* -1, except for a stand-in */
    uint32_t target;        /* the gateway that a stand-in tries first */
};

struct reexec {
    bool is_successor; /* this program was started so; otherwise all inherited descriptors are -1 */
    struct handover inherited;
    char program[PATH_MAX], directory[PATH_MAX];
};

/* At the start, before the working directory changes and threads exist. */
void reexec_init(struct reexec *x);
/* Replaces the program with the one that is now installed.  Returns only after a failure, with an errno. */
int reexec_run(const struct reexec *x, int lock_fd, int client_fd);
/* Starts the program that is running now in a child.  Returns 0 or an errno. */
int reexec_spawn(const struct reexec *x, const struct handover *h, pid_t *out);

#endif
