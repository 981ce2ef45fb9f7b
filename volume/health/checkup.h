/* How this volume server is: one list of findings, made anew every second, and told to the masters. */
#ifndef DFS_VOLUME_HEALTH_CHECKUP_H
#define DFS_VOLUME_HEALTH_CHECKUP_H

#include "net/health/findings.h"

struct volume_server;

/* A copy of the last list, for free(); NULL without memory.  Any thread; does not block. */
struct findings *checkup_findings(struct volume_server *s);

#endif
