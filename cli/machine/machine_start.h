/* Gives a daemon or a command its dfs.key at the start: finds it, or gets it by a token, or generates it, and brings it up to date.
 * Main thread, after security_start(); it blocks. */
#ifndef DFS_CLI_MACHINE_MACHINE_START_H
#define DFS_CLI_MACHINE_MACHINE_START_H

#include "cli/daemon/found_dirs.h"
#include "cli/daemon/protection_record.h"
#include "cli/machine/key_socket.h"

/* Where a command of this user stores a new file. */
void machine_default_path(char out[PATH_MAX]);
/* For a command that calls masters; it also makes those of the file the default.  0, or -1 after a line on standard error.
 * `server` is the volume server of a command that calls no master, or NULL. */
int machine_start_command(struct config *c, enum command_id cmd, const char *server);

/* For a restore: gives the new master the certificate authority of this machine's dfs.key, if there is one, and no cluster key.
 * Logs a failure. */
int machine_keep_authority(const char *master_dir);

/* Before config_finish() of a daemon: sets c->known_masters.  0, or -1 after a line on standard error. */
int machine_find_masters(struct config *c);
/* Whether a daemon with these directories would find a dfs.key. */
bool machine_finds_key_file(const struct found_dirs *dirs);
/* Before any port is opened.  Unless the options name masters, those of the file go into both configurations, and the machine's
 * role decides whether `dfs server` runs one.  `lack` is the worst of all directories.  It logs why the daemon cannot start.
 * DFS_EDENIED: another attempt would not help; DFS_ECANCELLED: the daemon was told to stop. */
int machine_start_daemon(struct found_dirs *dirs, struct config *listed, enum protection_lack lack);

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
