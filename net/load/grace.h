/* The one rule by which a timeout grows: it gets a multiple of the delay of recent successes, and less with each quick one.
 * Only a success counts, so a dead peer earns no grace.  Pure; one thread at a time. */
#ifndef DFS_NET_LOAD_GRACE_H
#define DFS_NET_LOAD_GRACE_H

#include <stdint.h>

/* For the TLS handshakes with a peer.  A call that times out closes its connection, and its retry needs a handshake.  On a host
 * that is short of CPU, those delay the other calls until they time out too. */
extern const struct grace_rule grace_for_handshakes;
/* For the longest silence within a write.  A slow disk would otherwise make each write time out several times. */
extern const struct grace_rule grace_for_writes;

/* Zeroed, it grants nothing.  It is always used with the same rule.  Private. */
struct grace {
    uint64_t quickest_ms; /* 0: there was no success */
    uint64_t grace_ms, until_ms;
};

/* Notes a success that has taken so long. */
void grace_note(struct grace *g, const struct grace_rule *rule, uint64_t took_ms, uint64_t now_ms);
/* What is added to a timeout. */
uint64_t grace_ms(const struct grace *g, uint64_t now_ms);

#endif
