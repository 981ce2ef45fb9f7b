/* The defaults of the options that size buffers and caches suit a whole machine.  Under the memory limit of a container they would
 * get the process killed, so they are lowered to shares of that limit.  Main thread. */
#ifndef DFS_CONF_MEMORY_DEFAULTS_H
#define DFS_CONF_MEMORY_DEFAULTS_H

#include "conf/option.h"

/* Changes only the options of `cmd` that no source has set, and never raises one.  Returns 0, or -1 after printing an error. */
int memory_defaults_apply(struct config *c, enum command_id cmd, uint64_t limit_bytes);

#endif
