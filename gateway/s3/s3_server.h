/* The S3 gateway as a daemon.  It is only a client of the cluster, and runs on loops of its own.  gateway/s3/DESIGN.md describes
 * its parts.  These functions belong to the main thread. */
#ifndef DFS_GATEWAY_S3_S3_SERVER_H
#define DFS_GATEWAY_S3_S3_SERVER_H

#include "gateway/s3/s3_server_options.h"
#include "net/sys/loop.h"
#include "net/text/text_buffer.h"

struct s3_server;

/* Locks the directory and binds the ports.  The masters need not be running.  The options outlive the server.  Blocks.  Logs the
 * cause of an error. */
int s3_server_new(const struct s3_server_options *o, struct s3_server **out);
/* DFS_ENOTHREAD. */
int s3_server_start(struct s3_server *s);
/* Closes the port, completes the requests that were begun, and releases the partitions.  What is left after -stopTimeout ends as
 * in a crash.  Then `stopped` is posted to `loop`. */
void s3_server_stop(struct s3_server *s, struct loop *loop, struct loop_msg *stopped);
/* The server must have stopped, or never have started.  NULL is allowed. */
void s3_server_free(struct s3_server *s);
/* What /-/ready says.  Any thread. */
bool s3_server_is_ready(struct s3_server *s);
/* Appends the gateway's metrics.  Any thread. */
void s3_server_metrics(struct s3_server *s, struct text_buffer *out);
/* Its counts of tenants (gateway/client_load.h), which live as long as it does.  Any thread. */
struct client_load *s3_server_load(struct s3_server *s);

#endif
