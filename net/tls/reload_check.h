/* Tells whether a reload would accept the TLS settings. */
#ifndef DFS_NET_TLS_RELOAD_CHECK_H
#define DFS_NET_TLS_RELOAD_CHECK_H

#include "net/tls/setup.h"

/* Takes the steps of tls_setup(), and returns the same, but leaves the settings in effect as they are.  Main thread. */
const char *tls_check_reload(const struct security_options *o, const char *master_host, const char *volume_host, bool strict);

#endif
