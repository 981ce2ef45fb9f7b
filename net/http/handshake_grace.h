/* Lengthens the timeouts of the calls to a peer whose TLS handshakes are slow.
 *
 * A call that times out closes its connection, and its retry needs a handshake.  On a host that is short of CPU, those
 * delay the other calls until they time out too.  Only a completed handshake counts, so a dead peer earns no grace.
 * Pure; one thread at a time. */
#ifndef DFS_NET_HTTP_HANDSHAKE_GRACE_H
#define DFS_NET_HTTP_HANDSHAKE_GRACE_H

#include <stdint.h>

/* Zeroed, it grants nothing. */
struct handshake_grace {
    uint64_t quickest_ms; /* 0: there was no handshake */
    uint64_t grace_ms, until_ms;
};

/* A connection has taken so long from its first packet to the end of its handshake. */
void handshake_grace_note(struct handshake_grace *g, uint64_t took_ms, uint64_t now_ms);
/* What is added to a timeout. */
uint64_t handshake_grace_ms(const struct handshake_grace *g, uint64_t now_ms);

#endif
