/* The options that name only a host, such as -ip and -metricsIp, because another option has the port.  They take
 * all forms of net/address_forms.h.  Main thread. */
#ifndef DFS_CONF_HOST_OPTIONS_H
#define DFS_CONF_HOST_OPTIONS_H

#include "conf/config.h"

/* Reduces each of them to its host, without brackets, and gives the port of -ip and -ip.bind to -port unless the
 * user has set that.  Call it when all sources of options are read.  Returns 0, or -1 after printing an error. */
int host_options_split(struct config *c, enum command_id cmd);

#endif
