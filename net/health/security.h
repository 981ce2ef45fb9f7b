/* The note in the status of a master or a volume server about weaknesses of its security configuration.  Any thread. */
#ifndef DFS_NET_HEALTH_SECURITY_H
#define DFS_NET_HEALTH_SECURITY_H

#include "net/health/findings.h"

/* Adds one finding if this process, which is called `server`, has any such warning or an optional key.  It is only a note, unless
 * the process would not start again with its present files. */
void security_check(const char *server, struct findings *out);
/* Makes it the finding that its server would not start again (security_obstacle_current()). */
void security_say_obstacle(struct finding *f, const char *obstacle);

#endif
