/* Runs another program of this host, such as systemctl, for a command. */
#ifndef DFS_CLI_ADMIN_PROGRAM_H
#define DFS_CLI_ADMIN_PROGRAM_H

/* Looks argv[0] up in PATH, runs it with the standard files of this process, and waits for it.  Returns 0 if it has succeeded, -1
 * if it has failed, or the error number with which it could not be started. */
int program_run(const char *const *argv);

#endif
