/* The finding about an expiring certificate, for masters and volume servers.  Any thread. */
#ifndef DFS_NET_HEALTH_CERTIFICATE_H
#define DFS_NET_HEALTH_CERTIFICATE_H

#include "net/health/findings.h"

#define CERTIFICATE_ADVICE "Issue a new certificate (dfs cert HOST) and replace the old file. The server reloads it automatically."

/* Adds a finding if a certificate of this process, which is called `server`, expires soon, and logs it once an hour. */
void certificate_check(const char *server, uint64_t now_s, struct findings *out);

#endif
