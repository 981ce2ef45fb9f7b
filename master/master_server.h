/* The master daemon: lifecycle, options, routes.
 *
 * One loop thread owns the topology: no lock.  HTTP and gRPC are served on it; what must reach the disk goes through the
 * masters' log (raft/raft_cluster.h) and is posted back.  Between master and volume server everything is gRPC, also when both live
 * in one process.
 *
 * Used by cli only. */
#ifndef DFS_MASTER_MASTER_SERVER_H
#define DFS_MASTER_MASTER_SERVER_H

#include <stddef.h>
#include <stdint.h>

#include "master/base/master_options.h"
#include "master/journals/root_watch.h"

struct loop;
struct master_server;

/* Defaults; no pointer is left NULL. */
void master_options_init(struct master_options *o);

/* Whether a group can work with these options; may look names up.  DFS_EINVAL, with a line in `why`. */
int master_peers_check(const struct master_options *o, char *why, size_t cap);

/* Reads (or makes) the state, binds both ports.  o is copied, its strings are borrowed for the server's life.  The HTTP and gRPC
 * servers run on `loop`, which the caller runs.  On failure one log line says what and why: DFS_EBUSY address in use,
 * DFS_EINVAL, DFS_EIO, ... */
int master_server_new(struct loop *loop, const struct master_options *o, struct master_server **out);

/* root_watch_set_decoder() for this master. */
void master_server_set_root_decoder(struct master_server *m, tail_volumes_fn *decode);
/* Whether an online volume server has volumes in a journal directory (-journalDir).  On the master's loop. */
bool master_server_has_ssd_volumes(const struct master_server *m);

/* Takes those options that can change while it runs; o is borrowed for the call.  Any thread, before a stop begins. */
void master_server_tune(struct master_server *m, const struct master_options *o);

/* The first step of a stop, once: a leader has another master take over, and goes on serving as a follower.  `done` is called on
 * the loop, never inside, and within a second whatever came of it. */
void master_server_hand_over(struct master_server *m, void (*done)(void *arg), void *arg);

/* Refuse new work, end running requests; `done` is called on the loop when all is out (at the latest after timeout_ms). */
void master_server_drain(struct master_server *s, uint32_t timeout_ms, void (*done)(void *arg), void *arg);

/* After the loop has ended. */
void master_server_free(struct master_server *s);

#endif
