/* Who has more connections than one client needs.  Such an address is a crowd: a proxy, a load test, or somebody who means harm.
 * It is served, but what it does must not slow the others down, nor shut them out.
 *
 * Addresses are counted in a table of fixed size, by a hash with a secret: those that meet in a row share one ration.  Of IPv6 the
 * first 64 bits count, since one machine may have all that begin so.  Any thread. */
#ifndef DFS_NET_IP_QUOTA_H
#define DFS_NET_IP_QUOTA_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

#define IP_QUOTA_BUCKETS 2048u
#define IP_QUOTA_DEFAULT 128u

/* The connections of one port. */
struct ip_quota {
    uint64_t secret;
    uint32_t limit;    /* connections of one address; 0: nobody is a crowd */
    atomic_int excess; /* connections beyond their ration, of all addresses; may be a little off while some come and go */
    atomic_uint open[IP_QUOTA_BUCKETS];
};

/* Below IP_QUOTA_BUCKETS.  client is AF_INET or AF_INET6. */
uint32_t ip_bucket(const struct sockaddr_storage *client, uint64_t secret);

/* For the rest of the process and at all its ports, that address is served by no thread that gives way, however many connections it
 * has.  Of some thousands, a new one may take the place of an old one. */
void ip_quota_exempt(const struct sockaddr_storage *peer);
bool ip_quota_is_exempt(const struct sockaddr_storage *peer);

/* With no connections; there is nothing to release. */
void ip_quota_init(struct ip_quota *c, uint32_t limit);
/* By which the calls below know that client. */
uint32_t ip_quota_bucket(const struct ip_quota *c, const struct sockaddr_storage *client);
/* A connection comes; true: it is beyond the ration.  Each one leaves once. */
bool ip_quota_acquire(struct ip_quota *c, uint32_t bucket);
void ip_quota_release(struct ip_quota *c, uint32_t bucket);

/* Whether the address is a crowd now. */
bool ip_quota_exceeded(const struct ip_quota *c, uint32_t bucket);
uint32_t ip_quota_excess(const struct ip_quota *c);

#endif
