/* The commands of `dfs fs` for NAME/DIR.  They block; one thread. */
#ifndef DFS_CLI_FS_FS_SUBVOLUMES_H
#define DFS_CLI_FS_FS_SUBVOLUMES_H

#include "cli/fs/fs_command_run.h"

/* The steps of create, ls, info, set and rm. */
int subvolume_create(struct command_run *run);
int subvolumes_list(struct command_run *run);
int subvolume_show(struct command_run *run);
int subvolume_change(struct command_run *run);
int subvolume_remove(struct command_run *run);

#endif
