/* Reads a command's options from all their sources.  Main thread, at the start and at SIGHUP. */
#ifndef DFS_CONF_OPTION_SOURCES_H
#define DFS_CONF_OPTION_SOURCES_H

#include "conf/option.h"

/* Calls option_parse(), whose arguments and results it has.  Options that are still unset then get the values of the DFS_*
 * variables (environment.h), or the defaults for the memory limit (memory_defaults.h). */
int option_sources_read(struct config *c, enum command_id cmd, int argc, char **argv, int *rest);

#endif
