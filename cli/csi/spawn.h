/* Starts a process that outlives the driver's container.  When a container that shares the host's PID namespace ends, the runtime
 * kills what is in its control groups, and waits until nobody has its standard files open.  So the process leaves both.  It keeps
 * the container's mount namespace, and with that its program, libraries and resolv.conf.
 *
 * cgroup_dir is where the host's /sys/fs/cgroup is mounted; with "", the process stays in the driver's groups. */
#ifndef DFS_CLI_CSI_SPAWN_H
#define DFS_CLI_CSI_SPAWN_H

/* Call it on the main thread, before the threads that spawn are started.  Returns 0, or the errno of opening the groups. */
int spawn_prepare(const char *cgroup_dir);

struct spawn_files {
    int log_fd;   /* gets the output, and an error after the fork */
    int errno_fd; /* see MOUNT_ERRNO_VARIABLE */
};

/* Runs this program with these arguments, and does not wait.  The files are borrowed.  Returns 0 or an errno.  Any thread. */
int spawn_detached(const char *const *argv, struct spawn_files files, const char *cgroup_dir);

#endif
