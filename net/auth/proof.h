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
 * from then on name that id in their proofs for the address.
 *
 * The legacy form, x-dfs-proof, is the time and tags over the time, the method and the target.  Releases up to 184e384 know only
 * that one.  It is sent and accepted while the cluster has such a node.  Any thread. */
#ifndef DFS_NET_AUTH_PROOF_H
#define DFS_NET_AUTH_PROOF_H

#include <stdbool.h>
#include <stdint.h>

#include "needle/bytes.h"
#include "net/addr.h"

#define PROOF_HEADER "x-dfs-proof2"
#define PROOF_LEGACY_HEADER "x-dfs-proof"
#define PROOF_NODE_HEADER "x-dfs-node"
#define PROOF_NODES_MAX 8u /* node ids in one proof, and challenges to one request */
#define PROOF_NODES_TEXT_MAX (PROOF_NODES_MAX * sizeof ",#4294967295")
#define PROOF_TEXT_MAX        (124u + 2 * ADDR_HOST_MAX + PROOF_NODES_TEXT_MAX) /* with the terminator */
#define PROOF_LEGACY_TEXT_MAX 81u
#define PROOF_GOOD_S 300             /* to either side of the receiver's clock */
#define PROOF_GRPC BYTES_LIT("gRPC") /* stands for the method; the path is the call's */

struct proof_request {
    struct bytes method, path, query; /* as they are sent */
    uint64_t body_bytes;              /* Content-Length; 0 for gRPC */
};

/* Writes the header's value and returns its length, or 0 without keys.  `to` is resolved.  body: NULL to leave it uncovered. */
size_t proof_make(const struct proof_request *q, const struct addr *to, uint16_t port, const struct bytes *body,
                  char out[PROOF_TEXT_MAX]);
/* The same for the legacy header; also 0 when no receiver needs it. */
size_t proof_make_legacy(const struct proof_request *q, char out[PROOF_LEGACY_TEXT_MAX]);

/* Remembers, for the whole process, that the node with this id has responded at the address.  node: the value of PROOF_NODE_HEADER,
 * any bytes.  False if it is no id. */
bool proof_learn_node(const struct addr *to, uint16_t port, struct bytes node);

/* The values of both headers of a request; empty where it has none. */
struct proof_headers {
    struct bytes current, legacy;
};
/* The receiver that a proof names; hosts points into the header. */
struct proof_destination {
    struct bytes hosts;
    uint16_t port;
};
enum proof_verdict {
    PROOF_GOOD, /* provided the caller finds that it names this server */
    PROOF_GOOD_LEGACY,
    PROOF_MISSING, /* also when this process has no keys */
    PROOF_WRONG,
    PROOF_STALE,
    PROOF_OBSOLETE, /* a correct legacy proof in a cluster that needs none */
};
/* Headers may be any bytes.  The legacy one counts only if it is alone.  *to is set with PROOF_GOOD. */
enum proof_verdict proof_check(struct proof_headers shown, const struct proof_request *q, struct proof_destination *to);
/* False if the proof has the digest of another body.  Says nothing about the rest of the proof. */
bool proof_fits_body(struct bytes current, struct bytes body);

/* ---- when the legacy form is in use ----
 * Until proof_legacy_decided(), the process knows nothing of its cluster, and uses both forms.  Tools stay so. */

#define PROOF_LEGACY_LINGER_MS 10000u /* bridges the time in which an older node reconnects */

/* The cluster has a node that knows only the legacy form.  This lasts for_ms; call it again while it is true. */
void proof_legacy_needed(uint32_t for_ms);
/* The process has learned what its cluster needs: only proof_legacy_needed() counts from now on. */
void proof_legacy_decided(void);
/* cluster.legacy_proofs: keeps the legacy form in use whatever the cluster needs. */
void proof_legacy_force(bool on);
/* Whether the legacy form is sent and accepted now. */
bool proof_legacy_in_use(void);

#endif
