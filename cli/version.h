/* What the program calls itself: `dfs version`, the first line of its log, reports. */
#ifndef DFS_CLI_VERSION_H
#define DFS_CLI_VERSION_H

#include "net/version.h"

/* "0.2.0 linux amd64"; static. */
const char *version_text(void);

#endif
