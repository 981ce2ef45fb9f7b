/* Who has more connections than one client needs.  Such an address is a crowd: a proxy, a load test, or somebody who means harm.
 * It is served, but what it does must not slow the others down, nor shut them out.
 *
 * Addresses are counted in a table of fixed size, by a hash with a secret: those that meet in a row share one ration.  Of IPv6 the
 * first 64 bits count, since one machine may have all that begin so.  Any thread. */
#ifndef DFS_NET_CROWD_H
#define DFS_NET_CROWD_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

#define CROWD_ROWS 2048u
#define CROWD_RATION_DEFAULT 128u

/* The connections of one port. */
struct crowds {
    uint64_t secret;
    uint32_t ration;     /* connections of one address; 0: nobody is a crowd */
    atomic_int surplus; /* connections beyond their ration, of all addresses; may be a little off while some come and go */
    atomic_uint open[CROWD_ROWS];
};

/* Below CROWD_ROWS.  client is AF_INET or AF_INET6. */
uint32_t crowd_row(const struct sockaddr_storage *client, uint64_t secret);

/* For the rest of the process and at all its ports, that address is served by no thread that gives way, however many connections it
 * has.  Of some thousands, a new one may take the place of an old one. */
void crowd_spare(const struct sockaddr_storage *peer);
bool crowd_is_spared(const struct sockaddr_storage *peer);

/* With no connections; there is nothing to release. */
void crowds_init(struct crowds *c, uint32_t ration);
/* By which the calls below know that client. */
uint32_t crowds_row(const struct crowds *c, const struct sockaddr_storage *client);
/* A connection comes; true: it is beyond the ration.  Each one leaves once. */
bool crowds_enter(struct crowds *c, uint32_t row);
void crowds_leave(struct crowds *c, uint32_t row);

/* Whether the address is a crowd now. */
bool crowds_has(const struct crowds *c, uint32_t row);
uint32_t crowds_surplus(const struct crowds *c);

#endif
