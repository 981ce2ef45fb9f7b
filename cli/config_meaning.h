/* For `dfs config check`: what was understood of values that are easy to misread.  Main thread. */
#ifndef DFS_CLI_CONFIG_MEANING_H
#define DFS_CLI_CONFIG_MEANING_H

#include "conf/config.h"

/* Prints a line for each such option that was set, under a heading; nothing if there is none.  After config_finish() has passed. */
void config_meaning_show(const struct config *c);

#endif
