/* The volume daemon: one store, its HTTP and gRPC ports, and the stream to the master.
 *
 * conf fills a struct volume_options and drives the life: new, start, drain, free.  Threads: the caller's loop accepts; L loops
 * (default min(cores, 8)) serve HTTP, each connection on one of them for life; one more loop of the server's own carries
 * heartbeat, look-ups and gRPC, so that a busy server is not taken for a dead one.  The store has its own threads behind them. */
#ifndef DFS_VOLUME_VOLUME_SERVER_H
#define DFS_VOLUME_VOLUME_SERVER_H

#include "net/sys/loop.h"
#include "volume/base/dir_reload.h"
#include "volume/base/options.h"

/* All defaults; no folder. */
void volume_options_init(struct volume_options *o);

struct discovery;
struct volume_server;
struct text_buffer;

/* Checks the options, opens the folders and lists their volumes.  Blocks.  `accept_loop` is borrowed for the server's life and
 * not run yet (or the caller is on its thread).  On failure one log line names the option or folder and the cause:
 * DFS_EINVAL for options, else what the folder said.  `found` says which directories are missing (disks/discovery.h); it is
 * borrowed too, and may be NULL. */
int volume_server_new(const struct volume_options *o, const struct discovery *found, struct loop *accept_loop,
                      struct volume_server **out);

/* Opens the ports and starts to serve: volumes still loading answer 503.  DFS_EBUSY and so on when a port cannot be had, said in
 * one log line; then only volume_server_free() may follow.  Thread of new. */
int volume_server_start(struct volume_server *s);

/* Takes those options that can change while it runs; o is borrowed for the call.  Accept loop's thread. */
void volume_server_tune(struct volume_server *s, const struct volume_options *o);

/* Adds and removes data directories so that they match r->options, or changes nothing.  The work runs on another thread.  r is
 * borrowed until r->done() is called.  Accept loop's thread. */
void volume_server_reload_dirs(struct volume_server *s, struct dir_reload *r);

/* Leaves the master, stops accepting after pre_stop_s, and gives requests in flight timeout_ms to end.  `done` is called once, on
 * the accept loop, perhaps before this returns.  Accept loop's thread. */
void volume_server_drain(struct volume_server *s, uint32_t timeout_ms, void (*done)(void *arg), void *arg);

/* Ends the loops, closes every volume cleanly (nothing to repair afterwards), frees.  Blocks.  After the accept loop has ended, or
 * on its thread; drained or not. */
void volume_server_free(struct volume_server *s);

/* Appends the text of /metrics.  Any thread, until volume_server_free(). */
void volume_server_metrics(struct volume_server *s, struct text_buffer *out);

/* For tests and for `dfs server`, which waits for its own volumes. */
struct store *volume_server_store(struct volume_server *s);

#endif
