/* One check of another master's HTTP and gRPC ports.
 *
 * Each port gets a request on a new connection, which that master's loop must answer.  Request and response are padded beyond the
 * largest usual MTU.  Any response counts, also a rejection, and a call that fails is repeated until the time is up.  A port that
 * is slow to pass also gets a connection without data, whose fate tells what is wrong.  The cluster key encrypts only the gRPC
 * call, which saves a handshake.  Runs on the master's loop. */
#ifndef DFS_MASTER_SETS_PORT_CHECK_H
#define DFS_MASTER_SETS_PORT_CHECK_H

#include "master/raft/raft_cluster.h"
#include "net/health/peer_probe.h"

/* /healthz returns this header of a request, and the method returns its message. */
#define PORT_CHECK_HEADER PEER_PROBE_PADDING_HEADER
#define PORT_CHECK_METHOD "/dfs_pb.Masters/Echo"
#define PORT_CHECK_BYTES  PEER_PROBE_PADDING_BYTES

struct port_check;

typedef void port_check_fn(void *arg, struct port_states result);

/* `at` is numeric, and is copied.  `done` is called once, within limit_ms and the grace of net/sys/cpu_shortage.h, and never
 * inside this call.  DFS_ENOMEM. */
int port_check_start(struct loop *loop, const struct addr *at, uint32_t limit_ms, port_check_fn *done, void *arg,
                     struct port_check **out);
/* As port_check_start(), but it only opens a connection to the HTTP port, which costs a few packets.  The result for that port is
 * PORT_WORKS or PORT_UNREACHABLE. */
int port_check_start_connect(struct loop *loop, const struct addr *at, uint32_t limit_ms, port_check_fn *done, void *arg,
                             struct port_check **out);
/* No callback follows.  Allowed inside `done`, and with NULL. */
void port_check_free(struct port_check *c);

#endif
