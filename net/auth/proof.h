/* The proof of the cluster key (net/keyring.h) that goes with every request of a process that has the key.
 *
 *     x-dfs-proof2: HEX PORT HOSTS
 *
 *     HEX     Unix time (8 bytes), digest of the body or zeros (16), then a tag for each of the sender's keys (16)
 *     HOSTS   the name by which the sender calls the receiver, its addresses, and node ids as #N, with commas between
 *
 * A tag covers the time, the digest, "PORT HOSTS", the method, the target and the body's length.  So no key travels, and a proof is
 * useless at another server, for another request, or later.  Bodies that hold parameters have a digest.  File content and the
 * messages of client streams do not: use TLS against eavesdroppers.
 *
 * A node behind NAT or a load balancer does not know the address at which it was called.  It responds to such a proof with a
 * challenge: 401 or UNAUTHENTICATED, and its random node id in x-dfs-node.  The HTTP and gRPC clients then repeat the request, and
 * from then on name that id in their proofs for the address.  Any thread. */
#ifndef DFS_NET_AUTH_PROOF_H
#define DFS_NET_AUTH_PROOF_H

#include <stdint.h>

#include "needle/bytes.h"
#include "net/addr.h"

#define PROOF_HEADER "x-dfs-proof2"
#define PROOF_NODE_HEADER "x-dfs-node"
#define PROOF_NODES_MAX 8u /* node ids in one proof, and challenges to one request */
#define PROOF_NODES_TEXT_MAX (PROOF_NODES_MAX * sizeof ",#4294967295")
#define PROOF_TEXT_MAX        (124u + 2 * ADDR_HOST_MAX + PROOF_NODES_TEXT_MAX) /* with the terminator */
#define PROOF_GOOD_S 300             /* to either side of the receiver's clock */
#define PROOF_GRPC BYTES_LIT("gRPC") /* stands for the method; the path is the call's */

struct proof_request {
    struct bytes method, path, query; /* as they are sent */
    uint64_t body_bytes;              /* Content-Length; 0 for gRPC */
};

/* Writes the header's value and returns its length, or 0 without keys.  `to` is resolved.  body: NULL to leave it uncovered. */
size_t proof_make(const struct proof_request *q, const struct addr *to, uint16_t port, const struct bytes *body,
                  char out[PROOF_TEXT_MAX]);

/* Remembers, for the whole process, that the node with this id has responded at the address.  node: the value of PROOF_NODE_HEADER,
 * any bytes.  False if it is no id. */
bool proof_learn_node(const struct addr *to, uint16_t port, struct bytes node);

/* The receiver that a proof names; hosts points into the header. */
struct proof_destination {
    struct bytes hosts;
    uint16_t port;
};
enum proof_verdict {
    PROOF_GOOD, /* provided the caller finds that it names this server */
    PROOF_MISSING, /* also when this process has no keys */
    PROOF_WRONG,
    PROOF_STALE,
    PROOF_UNENCRYPTED, /* only the gate finds this and the next */
    PROOF_ABANDONED, /* its connection has been reset, which hides whether it came from this machine */
};
/* `shown` is the header's value, which may be empty or any bytes.  *to is set with PROOF_GOOD and PROOF_STALE. */
enum proof_verdict proof_check(struct bytes shown, const struct proof_request *q, struct proof_destination *to);
/* False if the proof has the digest of another body.  Says nothing about the rest of the proof. */
bool proof_fits_body(struct bytes shown, struct bytes body);

#endif
