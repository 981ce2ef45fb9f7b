/* Gives a daemon or a command its dfs.key at the start: finds it, or gets it by a token, or generates it, and brings it up to date.
 * Main thread, after security_start(); it blocks. */
#ifndef DFS_CLI_MACHINE_MACHINE_START_H
#define DFS_CLI_MACHINE_MACHINE_START_H

#include "cli/found_dirs.h"
#include "cli/machine/key_socket.h"

/* Where a command of this user stores a new file. */
void machine_default_path(char out[PATH_MAX]);
/* For a command that calls masters; it also makes those of the file the default.  0, or -1 after a line on standard error. */
int machine_start_command(struct config *c, enum command_id cmd);

/* Before any port is opened.  was_protected: a directory has had a key.  Returns false after logging why the daemon cannot start.
 */
bool machine_start_daemon(const struct found_dirs *dirs, bool was_protected);

/* What a daemon does about its file while it runs.  Its fields are private, and begin zeroed. */
struct machine_watch {
    struct loop *loop;
    void (*on_keys)(void *arg);
    void *arg;
    struct loop_timer timer;
    struct key_socket socket;
};

/* Starts the agent and the socket.  on_keys is called on the loop whenever the keys may have changed.  When the machine is removed,
 * the daemon sends itself SIGTERM.  DFS_ENOTHREAD. */
int machine_watch_start(struct machine_watch *w, struct loop *loop, void (*on_keys)(void *arg), void *arg);
/* After the loop has ended. */
void machine_watch_release(struct machine_watch *w);

#endif
