/* Starts a process that outlives the driver's container.  When a container that shares the host's PID namespace ends, the runtime
 * kills what is in its control groups, and waits until nobody has its standard files open.  So the process leaves both.  It keeps
 * the container's mount namespace, and with that its program, libraries and resolv.conf.
 *
 * cgroup_dir is where the host's /sys/fs/cgroup is mounted; with "", the process stays in the driver's groups. */
#ifndef DFS_CLI_CSI_SPAWN_H
#define DFS_CLI_CSI_SPAWN_H

/* Call it on the main thread, before the threads that spawn are started.  Returns 0, or the errno of opening the groups. */
int spawn_prepare(const char *cgroup_dir);

/* Runs this program with these arguments, and does not wait.  Its output goes to log_fd, which is borrowed, and so does an error
 * after the fork.  Returns 0 or an errno.  Any thread. */
int spawn_detached(const char *const *argv, int log_fd, const char *cgroup_dir);

#endif
