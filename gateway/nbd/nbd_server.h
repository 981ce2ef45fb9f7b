/* The NBD gateway: serves the cluster's virtual disks on a TCP port, a Unix socket or both.  It is only a client of the cluster,
 * and runs on threads of its own.  gateway/nbd/DESIGN.md describes its parts.  These functions belong to the main thread. */
#ifndef DFS_GATEWAY_NBD_NBD_SERVER_H
#define DFS_GATEWAY_NBD_NBD_SERVER_H

#include "gateway/nbd/nbd_options.h"
#include "net/sys/loop.h"

struct nbd_server;

/* Locks the directory, creates the cache and binds the sockets.  The masters need not be running.  The options outlive the
 * server.  Blocks.  Logs the cause of an error. */
int nbd_server_new(const struct nbd_options *o, struct nbd_server **out);
/* Starts to serve, and logs how clients connect.  DFS_ENOTHREAD. */
int nbd_server_start(struct nbd_server *s);
/* Completes the requests that were begun, closes the connections and releases the disks.  What is left after -stopTimeout ends as
 * in a crash.  No client gets an error.  Then `stopped` is posted to `loop`. */
void nbd_server_stop(struct nbd_server *s, struct loop *loop, struct loop_msg *stopped);
/* The server must have stopped, or never have started.  NULL is allowed. */
void nbd_server_free(struct nbd_server *s);
/* Its counts of tenants (gateway/client_load.h), which live as long as it does.  Any thread. */
struct client_load *nbd_server_load(struct nbd_server *s);

#endif
