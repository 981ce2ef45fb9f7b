/* The pre-shared keys with which nodes encrypt their connections.  Each is derived from a cluster key (net/keyring.h) and its
 * identity, which names that key and has a random number of the caller:
 *
 *     dfs node 91c2-07be 5be10a77
 *
 * For session.c; any thread. */
#ifndef DFS_NET_TLS_CLUSTER_PSK_H
#define DFS_NET_TLS_CLUSTER_PSK_H

#include "net/tls/tls.h"

/* For a caller, from the cluster key at that index.  There must be a key. */
void cluster_psk_make(uint32_t key, struct tls_psk *out);
tls_psk_finder cluster_psk_find;
/* The index of the cluster key that the identity names, or -1 if this process does not have it. */
int cluster_psk_index(struct bytes identity);

#endif
