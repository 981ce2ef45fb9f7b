/* `dfs undo` and `dfs purge`.  Used by cli only. */
#ifndef DFS_CLI_UNDO_UNDO_H
#define DFS_CLI_UNDO_UNDO_H

#include "cli/admin/tool.h"

/* They behave as the commands of tool.h do.  argv holds file ids. */
int tool_undo(const struct tool_options *o, int argc, char **argv);
int tool_purge(const struct tool_options *o, int argc, char **argv);

/* Volumes of gateways that may have deleted needles. */
struct purge_choice {
    const char *bases[3]; /* these collections, and those that are derived from them; each may be "" */
    uint64_t since_ms;    /* only volumes that have changed since this clock_mono_ms(); 0: all */
};

/* Erases the deleted needles of those volumes, and returns the exit status. */
int purge_chosen_volumes(const struct tool_options *o, const struct purge_choice *choice);

#endif
