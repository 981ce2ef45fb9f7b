/* The daemons that run in one process, and so start and stop together.  Its volume server names them in its
 * health report. */
#ifndef DFS_NET_HEALTH_OWN_DAEMONS_H
#define DFS_NET_HEALTH_OWN_DAEMONS_H

#include "net/addr.h"

struct json_t;
struct jsonw;

enum own_daemon { OWN_MASTER, OWN_S3, OWN_FS, OWN_NBD, OWN_DAEMONS };

struct own_daemons {
    bool is_known;                              /* SeaweedFS does not report them */
    char addresses[OWN_DAEMONS][ADDR_TEXT_MAX]; /* as the masters know them; "" for one that the process lacks */
};

/* Records a daemon of this process.  The address is copied.  Call it before any server starts. */
void own_daemons_add(enum own_daemon daemon, const char *address);
/* The recorded address, or "".  Valid for the life of the process.  Any thread. */
const char *own_daemons_address(enum own_daemon daemon);
/* Adds the recorded daemons to the open object of a report.  Any thread. */
void own_daemons_json(struct jsonw *w);
/* Reads them from a report, which may be any JSON value.  Any thread. */
void own_daemons_take(const struct json_t *report, struct own_daemons *out);

#endif
