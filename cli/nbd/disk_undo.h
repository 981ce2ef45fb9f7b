/* Rollbacks, and `dfs undo` and `dfs purge` for virtual disks.  All functions block.  Used by cli only. */
#ifndef DFS_CLI_NBD_DISK_UNDO_H
#define DFS_CLI_NBD_DISK_UNDO_H

#include "conf/tool_options.h"
#include "gateway/tools/journal/journal_admin.h"

#define DISK_SCHEME "nbd://"

/* Makes a snapshot or an undo pin the disk's current state; a removed disk gets its name back.  Returns 0, or a code with one line
 * in the admin's `error`.  DFS_EBUSY: the disk is in use.  DFS_ENOTFOUND: there is no such pin.  DFS_EEXIST: the name is in use. */
int disk_roll_back(struct journal_admin *a, uint64_t id, const char *pin);

/* The commands for such addresses.  Without any, the purge acts on all disks, and the undo only names those that it could restore.
 * They return the exit status. */
int tool_disk_undo(const struct tool_options *o, int argc, char **argv);
int tool_disk_purge(const struct tool_options *o, int argc, char **argv);

#endif
