/* Responds at the HTTP port of a master that waits for its directory (state_watch.h).  If that is true of all masters, nothing else
 * tells `dfs status` where to ask for the cause.  Every request gets 503 and the port of the process's volume server, which has
 * the findings and checks the client's right to read them.  Main thread. */
#ifndef DFS_CLI_DAEMON_WAITING_MASTER_H
#define DFS_CLI_DAEMON_WAITING_MASTER_H

#include "conf/config.h"
#include "net/http/http_server.h"

/* The arguments are borrowed until http_server_free().  Call http_server_drain() before the master starts.  Returns NULL after
 * logging a failure, which need not end the process. */
struct http_server *waiting_master_listen(struct loop *const *loop, const struct config *c);

/* For a master that waits for something else.  The handler ignores bodies. */
struct http_handler waiting_master_handler(void (*respond)(struct http_req *r));
/* As above, but that handler responds, with `arg` as its server_arg. */
int waiting_master_serve(struct loop *const *loop, const struct config *c, const struct http_handler *handler, void *arg,
                         struct http_server **out);

#endif
