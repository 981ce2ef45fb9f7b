/* The service dfs_pb.Sets (net/pb/sets.proto), and the leader's session with each volume server.  Runs on the master's loop. */
#ifndef DFS_MASTER_SETS_SESSION_H
#define DFS_MASTER_SETS_SESSION_H

#include "net/grpc/grpc.h"

#define ATTEND_BYTES_MAX (64u << 20)

struct controller;
struct data_node;
struct session;

extern const struct grpc_call_ops attend_ops, get_sets_ops;

/* Binds a server that is up to its locations; false while they are not all committed. */
bool session_bind(struct session *session);
/* Ends its stream, and forgets its reports and its locations. */
void session_reset(struct session *session, const char *why);
/* Call every CONTROLLER_TICK_MS.  paused_ms: how long this process has just been stalled. */
void session_tick(struct session *session, uint64_t paused_ms);
/* The server has been told that its replica of the volume is to step down. */
void session_note_step_down(struct session *session, uint32_t volume_id);
/* Judges the servers, excludes faulty ones, and readmits them (links.h). */
void session_review_links(struct controller *controller);
/* Whether the server is much slower than its peers (slow_servers.h). */
bool session_is_slow(const struct data_node *n);

#endif
