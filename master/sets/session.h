/* The service dfs_pb.Sets (net/pb/sets.proto), and how the leader stands with each server.  Runs on the master's loop. */
#ifndef DFS_MASTER_SETS_SESSION_H
#define DFS_MASTER_SETS_SESSION_H

#include "net/grpc/grpc.h"

#define ATTEND_BYTES_MAX (64u << 20)

struct session;

extern const struct grpc_call_ops attend_ops, get_sets_ops;

/* Gives a server that is up its places; false while the log does not have them all. */
bool session_bind(struct session *a);
/* Ends its stream, and forgets what it has said and where its directories are. */
void session_reset(struct session *a, const char *why);
/* Each CONTROLLER_TICK_MS.  paused_ms: for how long this process has just stood still. */
void session_tick(struct session *a, uint64_t paused_ms);

#endif
