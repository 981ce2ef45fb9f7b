/* `dfs nbd key`, which creates, lists and removes the keys of disks.  The functions block. */
#ifndef DFS_CLI_NBD_KEY_COMMANDS_H
#define DFS_CLI_NBD_KEY_COMMANDS_H

#include "cli/journal/journal_admin.h"
#include "conf/tool_options.h"

/* Runs the command with the words that follow its options, and returns the exit status. */
int tool_nbd_key(const struct tool_options *o, int argc, char **argv);

/* Returns 0, or a code with a line in a->error.  pattern: a name, or a prefix and '*'. */
int disk_key_create(struct journal_admin *a, const char *pattern, bool is_read_only, struct disk_key *out);

#endif
