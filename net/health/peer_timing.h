/* The times by which volume servers and the leader judge a link between two servers.  They depend on each other. */
#ifndef DFS_NET_HEALTH_PEER_TIMING_H
#define DFS_NET_HEALTH_PEER_TIMING_H

/* A peer is pinged when a write to it has made no progress for so long, and the ping may take so long. */
#define PEER_QUIET_MS 300u
#define PEER_PING_MS  550u /* enough for a new connection with TLS to another continent */

/* A peer is unreachable if a probe takes longer.  A busy peer queues TLS handshakes; over a broken link, the connection fails
 * before that. */
#define PEER_TIMELY_MS    800u
#define PEER_HANDSHAKE_MS 2800u
/* The timeout of a probe.  A late response still leaves a connection, on which the next probe is faster. */
#define PEER_PROBE_MS     3000u

/* The leader waits so long before an exclusion changes replica sets.  Within this time the other reports of the same fault arrive,
 * and those about a server that has just returned are withdrawn. */
#define PEER_CONFIRM_MS 1000u

static_assert(PEER_PING_MS < PEER_TIMELY_MS, "a link on which pings succeed must count as reachable");
static_assert(PEER_TIMELY_MS <= PEER_QUIET_MS + PEER_PING_MS, "a link on which writes time out must count as unreachable");
static_assert(PEER_TIMELY_MS < PEER_CONFIRM_MS, "the other end of a broken link must have time to report it");
static_assert(PEER_TIMELY_MS < PEER_HANDSHAKE_MS && PEER_HANDSHAKE_MS < PEER_PROBE_MS, "a probe must outlast its verdict");

#endif
