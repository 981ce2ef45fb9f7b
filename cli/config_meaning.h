/* For `dfs config check`: shows how values that are easy to misread were interpreted.  Main thread. */
#ifndef DFS_CLI_CONFIG_MEANING_H
#define DFS_CLI_CONFIG_MEANING_H

#include "conf/config.h"

/* Prints a heading and a line for each such option that was set, or nothing.  Call after config_finish() has succeeded. */
void config_meaning_show(const struct config *c);

#endif
