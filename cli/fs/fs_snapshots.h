/* The snapshots of file systems and subvolumes, as the commands see them.  They are the pins of fs_pins.h.  The functions
 * that take a struct fs_admin block, and return as those of fs_admin.h do.  Main thread. */
#ifndef DFS_CLI_FS_FS_SNAPSHOTS_H
#define DFS_CLI_FS_FS_SNAPSHOTS_H

#include "conf/tool_options.h"
#include "gateway/tools/fs/fs_admin.h"
#include "net/text/jsonw.h"

/* `dfs fs snapshot NAME[/DIR]@SNAP` and `dfs fs rm NAME[/DIR]@SNAP`.  They return the exit status. */
int tool_fs_snapshot(const struct tool_options *o, int argc, char **argv);
int tool_fs_rm_snapshot(const struct tool_options *o, int argc, char **argv);

/* Adds the member "Snapshots" to an object, and prints a line for each snapshot if `prints` is set.  `only` may be NULL. */
int fs_snapshots_describe(struct fs_admin *a, const Fs__Entry *entry, const Fs__Subvolume *only, struct jsonw *json, bool prints);
/* EEXIST: the file system has a snapshot, and so must not be removed. */
int fs_snapshots_require_none(struct fs_admin *a, const Fs__Entry *entry);
/* Before the partition of a SWEPT file system is used again: drops a snapshot that was taken during the removal. */
int fs_snapshots_drop_stale(struct fs_admin *a, const Fs__Entry *entry);

#endif
