/* NBD connections from the greeting to the choice of an export, after which connection.h takes over.
 *
 * A handshake runs on the gateway's first loop.  It moves to the loop of an export to attach to that, and returns unless it becomes
 * a connection there.  Each set belongs to its loop. */
#ifndef DFS_GATEWAY_NBD_HANDSHAKE_H
#define DFS_GATEWAY_NBD_HANDSHAKE_H

#include <sys/queue.h>

#include "gateway/nbd/connection.h"
#include "gateway/nbd/exports.h"
#include "gateway/nbd/key_table.h"

/* The total time that a client may take.  The time in which it waits for the gateway does not count. */
#define HANDSHAKE_TIMEOUT_MS 30000u

/* Whom a socket admits. */
enum port_access {
    ACCESS_LOCAL,       /* anybody; there is no TLS */
    ACCESS_OPEN,        /* anybody, and a relay may use a key.  Others get no TLS, because some use it whenever it is offered */
    ACCESS_OFFERS_KEYS, /* anybody, and each may use a key */
    ACCESS_TLS,         /* clients with a certificate or a key */
    ACCESS_KEYS_ONLY,
};

/* All handshakes of one loop. */
struct handshakes {
    struct exports *exports;
    struct connections *connections;
    struct key_table *keys;      /* only the first loop may use it */
    struct handshakes *sets;     /* of all loops, by their indexes */
    TAILQ_HEAD(, handshake) all; /* the oldest first */
};

/* Initializes sets[exports->index].  The arguments outlive it. */
void handshakes_init(struct handshakes *sets, struct exports *exports, struct connections *connections, struct key_table *keys);
/* Takes the descriptor of a new connection.  client: a name for the log; copied.  why_needs_key: NULL, or a static text
 * with which the client is rejected unless it has a key.  The first set only. */
void handshake_start(struct handshakes *set, int fd, const char *client, enum port_access access, const char *why_needs_key);
/* Lets the handshakes go on that have waited for the key table's last round.  The first set only. */
void handshakes_take_keys(struct handshakes *set);
/* Closes the handshakes whose keys are no longer in the key table. */
void handshakes_check_keys(struct handshakes *set);
/* Closes the oldest handshake that has waited a while for its client, so that silent clients cannot use up the connection limit.
 * False if there is none. */
bool handshakes_evict(struct handshakes *set);
/* Closes all handshakes.  Those that arrive later are closed if the set's exports are stopping. */
void handshakes_close(struct handshakes *set);

#endif
