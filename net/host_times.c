/* A hash table without collision handling.  A slot holds a tag of the host and a time in one word, so it needs no lock. */
#include "net/host_times.h"

#include <netinet/in.h>
#include <stdatomic.h>
#include <string.h>

#include "net/sys/rand.h"

#define TIME_MASK ((UINT64_C(1) << 44) - 1)

/* Both numbers are in network byte order. */
static uint64_t hash_of_v4(uint32_t address, uint16_t port)
{
    uint64_t ip = ntohl(address);

    if (ip >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET)
        ip |= (uint64_t)port << 32;
    return rand_mix64(ip);
}

static uint64_t hash_of_v6(const struct sockaddr_in6 *host)
{
    uint64_t halves[2];

    if (IN6_IS_ADDR_V4MAPPED(&host->sin6_addr))
        return hash_of_v4(host->sin6_addr.s6_addr32[3], host->sin6_port);
    memcpy(halves, &host->sin6_addr, sizeof halves);
    if (IN6_IS_ADDR_LOOPBACK(&host->sin6_addr))
        halves[0] = host->sin6_port;
    return rand_mix64(rand_mix64(halves[0]) ^ halves[1]);
}

static uint64_t hash_of(const struct sockaddr *host)
{
    if (host->sa_family == AF_INET6)
        return hash_of_v6((const struct sockaddr_in6 *)host);
    const struct sockaddr_in *v4 = (const struct sockaddr_in *)host;

    return hash_of_v4(v4->sin_addr.s_addr, v4->sin_port);
}

void host_times_advance_key(struct host_times *t, uint64_t hash, uint64_t at_ms)
{
    if (at_ms > host_times_get_key(t, hash))
        atomic_store_explicit(&t->slots[hash % HOST_TIMES_SLOTS], (hash & ~TIME_MASK) | (at_ms & TIME_MASK), memory_order_relaxed);
}

uint64_t host_times_get_key(const struct host_times *t, uint64_t hash)
{
    uint64_t slot = atomic_load_explicit(&t->slots[hash % HOST_TIMES_SLOTS], memory_order_relaxed);

    return (slot & ~TIME_MASK) == (hash & ~TIME_MASK) ? slot & TIME_MASK : 0;
}

void host_times_advance(struct host_times *t, const struct sockaddr *host, uint64_t at_ms)
{
    host_times_advance_key(t, hash_of(host), at_ms);
}

uint64_t host_times_get(const struct host_times *t, const struct sockaddr *host)
{
    return host_times_get_key(t, hash_of(host));
}
