/* What the leader (master/health/probes.h) and the volume servers (volume/health/peers.h) agree on for probes between servers. */
#ifndef DFS_NET_HEALTH_PEER_PROBE_H
#define DFS_NET_HEALTH_PEER_PROBE_H

/* The query of a probe of /healthz, also of the leader's.  Such requests are left out of the request metrics and the access log. */
#define PEER_PROBE_QUERY "probe=peer"
/* Peers in one list. */
#define PEER_PROBES_MAX 32u
/* The id of the list without peers.  0 stands for a server that does not probe. */
#define PEER_LIST_EMPTY 1u

#endif
