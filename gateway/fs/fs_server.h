/* The file system gateway as a daemon: the holder of file systems, which mounts and commands call at its peer port.  It is only a
 * client of the cluster, with one loop for metadata and further ones that relay contents.
 * These functions belong to the main thread. */
#ifndef DFS_GATEWAY_FS_FS_SERVER_H
#define DFS_GATEWAY_FS_FS_SERVER_H

#include "gateway/fs/fs_server_options.h"
#include "net/sys/loop.h"
#include "net/text/text_buffer.h"

struct fs_server;

/* Locks the directory and binds the peer port.  The masters need not be running.  The options outlive the server.  Blocks.  Logs
 * the cause of an error. */
int fs_server_new(const struct fs_server_options *o, struct fs_server **out);
/* DFS_ENOTHREAD. */
int fs_server_start(struct fs_server *s);
/* Releases the partitions, so that other gateways take them at once.  What is left after a few seconds ends as in a crash.  Then
 * `stopped` is posted to `loop`. */
void fs_server_stop(struct fs_server *s, struct loop *loop, struct loop_msg *stopped);
/* The server must have stopped, or never have started.  NULL is allowed. */
void fs_server_free(struct fs_server *s);
/* Appends the gateway's metrics.  Any thread. */
void fs_server_metrics(struct fs_server *s, struct text_buffer *out);
/* Its counts of tenants (gateway/client_load.h), which live as long as it does.  Any thread. */
struct client_load *fs_server_load(struct fs_server *s);

#endif
