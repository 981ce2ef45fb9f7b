#include "net/ip_quota.h"

#include <endian.h>
#include <netinet/in.h>
#include <string.h>

#include "net/sys/rand.h"

#define EXEMPT_BUCKETS    512u
#define EXEMPT_PER_BUCKET 8u

/* Each address as a number plus 1; 0 is a free slot.  The full number is stored, so a hash collision exempts nobody. */
static _Atomic uint64_t exempt[EXEMPT_BUCKETS][EXEMPT_PER_BUCKET];

static uint64_t number_of(const struct sockaddr_storage *client)
{
    const struct in6_addr *v6 = &((const struct sockaddr_in6 *)client)->sin6_addr;
    uint64_t network;

    if (client->ss_family != AF_INET6)
        return ntohl(((const struct sockaddr_in *)client)->sin_addr.s_addr);
    memcpy(&network, v6, sizeof network);
    return IN6_IS_ADDR_V4MAPPED(v6) ? ntohl(v6->s6_addr32[3]) : be64toh(network);
}

/* Addresses of the same /24 never share a bucket. */
uint32_t ip_bucket(const struct sockaddr_storage *client, uint64_t secret)
{
    uint64_t number = number_of(client);

    return (uint32_t)((rand_mix64(number >> 8 ^ secret) + (number & 0xff)) % IP_QUOTA_BUCKETS);
}

/* The slot that holds the number, or the one that it would take. */
static _Atomic uint64_t *exempt_slot(uint64_t number)
{
    _Atomic uint64_t *bucket = exempt[rand_mix64(number) % EXEMPT_BUCKETS];

    for (uint32_t i = 0; i < EXEMPT_PER_BUCKET; i++) {
        uint64_t there = atomic_load(&bucket[i]);

        if (there == 0 || there == number + 1)
            return &bucket[i];
    }
    return &bucket[number % EXEMPT_PER_BUCKET];
}

void ip_quota_exempt(const struct sockaddr_storage *peer)
{
    uint64_t number = number_of(peer);

    atomic_store(exempt_slot(number), number + 1);
}

bool ip_quota_is_exempt(const struct sockaddr_storage *peer)
{
    uint64_t number = number_of(peer);

    return atomic_load(exempt_slot(number)) == number + 1;
}

void ip_quota_init(struct ip_quota *c, uint32_t limit)
{
    *c = (struct ip_quota){.secret = rand_u64(), .limit = limit};
}

uint32_t ip_quota_bucket(const struct ip_quota *c, const struct sockaddr_storage *client)
{
    return ip_bucket(client, c->secret);
}

static bool exceeds_limit(const struct ip_quota *c, uint32_t connections)
{
    return c->limit != 0 && connections > c->limit;
}

bool ip_quota_acquire(struct ip_quota *c, uint32_t bucket)
{
    bool exceeded = exceeds_limit(c, atomic_fetch_add_explicit(&c->open[bucket], 1, memory_order_relaxed) + 1);

    if (exceeded)
        atomic_fetch_add_explicit(&c->excess, 1, memory_order_relaxed);
    return exceeded;
}

void ip_quota_release(struct ip_quota *c, uint32_t bucket)
{
    if (exceeds_limit(c, atomic_fetch_sub_explicit(&c->open[bucket], 1, memory_order_relaxed)))
        atomic_fetch_sub_explicit(&c->excess, 1, memory_order_relaxed);
}

bool ip_quota_exceeded(const struct ip_quota *c, uint32_t bucket)
{
    return exceeds_limit(c, atomic_load_explicit(&c->open[bucket], memory_order_relaxed));
}

uint32_t ip_quota_excess(const struct ip_quota *c)
{
    int n = atomic_load_explicit(&c->excess, memory_order_relaxed);

    return n > 0 ? (uint32_t)n : 0;
}
