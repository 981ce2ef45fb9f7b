/* Counts connections per client IP.  A client over its quota may be a proxy, a load test or an attacker.  It is still served,
 * but must neither slow down other clients nor lock them out.
 *
 * Addresses are counted in a fixed-size table by a keyed hash, and those that collide share one quota.  Only the first 64 bits
 * of an IPv6 address count, since one machine may own the whole /64.  Any thread. */
#ifndef DFS_NET_IP_QUOTA_H
#define DFS_NET_IP_QUOTA_H

#include <stdatomic.h>
#include <stdint.h>
#include <sys/socket.h>

#define IP_QUOTA_BUCKETS 2048u
#define IP_QUOTA_DEFAULT 128u

/* The connections of one port. */
struct ip_quota {
    uint64_t secret;
    uint32_t limit;    /* connections per address; 0: no limit */
    atomic_int excess; /* connections over quota, of all addresses; approximate while connections open and close */
    atomic_uint open[IP_QUOTA_BUCKETS];
};

/* Returns a value below IP_QUOTA_BUCKETS.  client is AF_INET or AF_INET6. */
uint32_t ip_bucket(const struct sockaddr_storage *client, uint64_t secret);

/* From now on, the address is never served by a low-priority thread on any port of this process, however many connections it
 * has.  The table holds a few thousand addresses, and a new one may evict an old one. */
void ip_quota_exempt(const struct sockaddr_storage *peer);
bool ip_quota_is_exempt(const struct sockaddr_storage *peer);

/* Starts with no connections.  There is nothing to free. */
void ip_quota_init(struct ip_quota *c, uint32_t limit);
/* The bucket that identifies the client in the calls below. */
uint32_t ip_quota_bucket(const struct ip_quota *c, const struct sockaddr_storage *client);
/* Counts a new connection, and returns true if it exceeds the quota.  Release each connection once. */
bool ip_quota_acquire(struct ip_quota *c, uint32_t bucket);
void ip_quota_release(struct ip_quota *c, uint32_t bucket);

/* Whether the address is over its quota now. */
bool ip_quota_exceeded(const struct ip_quota *c, uint32_t bucket);
uint32_t ip_quota_excess(const struct ip_quota *c);

#endif
