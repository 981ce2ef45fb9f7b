/* What the leader (master/health/probes.h) and the volume servers (volume/health/peers.h) agree on for probes between servers. */
#ifndef DFS_NET_HEALTH_PEER_PROBE_H
#define DFS_NET_HEALTH_PEER_PROBE_H

/* Peers in one list. */
#define PEER_PROBES_MAX 32u
/* The id of the list without peers.  0 stands for a server that does not probe. */
#define PEER_LIST_EMPTY 1u

#endif
