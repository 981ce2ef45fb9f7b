/* What the leader (master/heartbeat/probes.h) and the volume servers (volume/health/peers.h) agree on for probes between
 * servers. */
#ifndef DFS_NET_HEALTH_PEER_PROBE_H
#define DFS_NET_HEALTH_PEER_PROBE_H

/* The query of a probe of /healthz, also of the leader's.  Such requests are left out of the request metrics and the access log. */
#define PEER_PROBE_QUERY "probe=peer"
/* A padded probe has this header, and so has its response, unless it comes from SeaweedFS.  The value fills a
 * jumbo frame.  A body would not do, because those servers respond without waiting for it. */
#define PEER_PROBE_PADDING_HEADER "X-Dfs-Padding"
#define PEER_PROBE_PADDING_BYTES  9300u
/* The response has this header if something may keep the prober's writes from being stored. */
#define PEER_OBSTACLE_HEADER "X-Dfs-Obstacle"
#define PEER_OBSTACLE_KEY    "key"   /* the probe does not prove the cluster key */
#define PEER_OBSTACLE_FAULT  "fault" /* the server reports a fault of its own to the leader */
#define PEER_OBSTACLE_DISK   "disk"  /* a disk is busy, slow or has failed, for which the leader has other rules */
/* Peers in one list. */
#define PEER_PROBES_MAX 32u
/* The id of the list without peers.  0 stands for a server that does not probe. */
#define PEER_LIST_EMPTY 1u

#endif
