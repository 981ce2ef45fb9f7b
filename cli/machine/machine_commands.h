/* `dfs token`, `dfs key status`, `dfs key rotate` and `dfs node rm`.  Each blocks, and returns the exit status. */
#ifndef DFS_CLI_MACHINE_MACHINE_COMMANDS_H
#define DFS_CLI_MACHINE_MACHINE_COMMANDS_H

#include "conf/tool_options.h"

/* argv: "new" and an optional role; "ls"; or "rm" and a token or its id. */
int tool_token(const struct tool_options *o, int argc, char **argv);
int tool_key_status(const struct tool_options *o, int argc, char **argv);
/* These two wait for the end of the rotation.  argv: nothing; a machine. */
int tool_key_rotate(const struct tool_options *o, int argc, char **argv);
int tool_key_enforce(const struct tool_options *o, int argc, char **argv);
int tool_node_rm(const struct tool_options *o, int argc, char **argv);

#endif
