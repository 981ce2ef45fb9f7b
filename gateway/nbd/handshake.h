/* NBD connections from the greeting to the choice of an export, after which connection.h takes over.
 *
 * A handshake runs on the gateway's first loop.  It moves to the loop of an export to attach to that, and returns unless it becomes
 * a connection there.  Each set belongs to its loop. */
#ifndef DFS_GATEWAY_NBD_HANDSHAKE_H
#define DFS_GATEWAY_NBD_HANDSHAKE_H

#include <stdbool.h>
#include <sys/queue.h>

#include "gateway/nbd/connection.h"
#include "gateway/nbd/exports.h"

/* The total time that a client may take.  The time in which it waits for the gateway does not count. */
#define HANDSHAKE_TIMEOUT_MS 30000u

/* All handshakes of one loop. */
struct handshakes {
    struct exports *exports;
    struct connections *connections;
    struct handshakes *sets;     /* of all loops, by their indexes */
    TAILQ_HEAD(, handshake) all; /* the oldest first */
};

/* Initializes sets[exports->index].  The arguments outlive it. */
void handshakes_init(struct handshakes *sets, struct exports *exports, struct connections *connections);
/* Takes the descriptor of a new connection.  client: a name for the log; copied.  With needs_tls, the client can do nothing before
 * it has started TLS.  The first set only. */
void handshake_start(struct handshakes *set, int fd, const char *client, bool needs_tls);
/* Closes the oldest handshake that has waited a while for its client, so that silent clients cannot use up the connection limit.
 * False if there is none. */
bool handshakes_evict(struct handshakes *set);
/* Closes all handshakes.  Those that arrive later are closed if the set's exports are stopping. */
void handshakes_close(struct handshakes *set);

#endif
