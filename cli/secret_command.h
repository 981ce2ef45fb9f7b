/* The command `dfs secret`, which rotates the secret of a service's peer port.  It blocks, and can be killed and run again. */
#ifndef DFS_CLI_SECRET_COMMAND_H
#define DFS_CLI_SECRET_COMMAND_H

#include "conf/tool_options.h"

/* argv: the verb and the service.  Returns the exit status. */
int tool_secret(const struct tool_options *o, int argc, char **argv);
/* `dfs key rotate`.  With -all, it then also adds a secret to each service that has ever run. */
int tool_key_rotate_with_secrets(const struct tool_options *o, int argc, char **argv);

#endif
