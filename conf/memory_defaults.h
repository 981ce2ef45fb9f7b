/* The defaults of the options that size buffers and caches suit a small machine.  They grow on a larger one.  Under a low memory
 * limit of a container they would get the process killed, so they are lowered to shares of that limit.  Main thread. */
#ifndef DFS_CONF_MEMORY_DEFAULTS_H
#define DFS_CONF_MEMORY_DEFAULTS_H

#include "conf/option.h"

/* Changes only the options of `cmd` that no source has set.  `machine_bytes` is 0 if unknown, and `limit_bytes` is that of the
 * cgroup.  Returns 0, or -1 after printing an error. */
int memory_defaults_apply(struct config *c, enum command_id cmd, uint64_t machine_bytes, uint64_t limit_bytes);

#endif
