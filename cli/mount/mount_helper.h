/* mount.dfs, a link to dfs, which mount(8) runs for the type dfs.  For a remount without a line in fstab it runs
 * mount.fuse.dfs, after the type that the kernel shows.  Main thread. */
#ifndef DFS_CLI_MOUNT_MOUNT_HELPER_H
#define DFS_CLI_MOUNT_MOUNT_HELPER_H

/* Whether the program was started under one of those names. */
bool mount_helper_is_named(const char *program);
/* Translates `mount.dfs SOURCE MOUNTPOINT [-sfnv] [-o OPTIONS]` into the command line of `dfs mount`, and runs that.  Returns an
 * exit status of mount(8). */
int mount_helper_run(int argc, char **argv, int (*run)(int argc, char **argv));

#endif
