/* Replaces the relay's program with the one that is now installed, in the same process.  The new one inherits the lock and the
 * client's socket, so the client only sees a pause.  Main thread. */
#ifndef DFS_CLI_NBD_ATTACH_REEXEC_H
#define DFS_CLI_NBD_ATTACH_REEXEC_H

#include <limits.h>
#include <stdbool.h>

struct reexec {
    bool is_successor;      /* this program was started so; only then are the descriptors set */
    int lock_fd, client_fd; /* the latter is -1 if there was no client */
    char program[PATH_MAX], directory[PATH_MAX];
};

/* At the start, before the working directory changes and threads exist. */
void reexec_init(struct reexec *x);
/* Returns only after a failure, with an errno. */
int reexec_run(const struct reexec *x, int lock_fd, int client_fd);

#endif
