/* A hash table without collision handling.  A slot holds a tag of the host and a time in one word, so it needs no lock. */
#include "net/slow_links.h"

#include <netinet/in.h>
#include <stdatomic.h>
#include <string.h>

#include "needle/check.h"
#include "net/sys/rand.h"

#define SLOTS             1024u
#define TIME_MASK         ((UINT64_C(1) << 44) - 1)
#define FAST_BYTES_PER_MS 8192u /* such a connection has so many packets in flight that it repairs a loss without a pause */

static _Atomic uint64_t slots[SLOTS];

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

void slow_links_note(const struct sockaddr *host, uint64_t bytes, uint64_t period_ms, uint64_t heard_ms)
{
    uint64_t hash = hash_of(host);

    if (bytes < period_ms * FAST_BYTES_PER_MS && heard_ms > slow_links_heard_ms(host))
        atomic_store_explicit(&slots[hash % SLOTS], (hash & ~TIME_MASK) | (heard_ms & TIME_MASK), memory_order_relaxed);
}

uint64_t slow_links_heard_ms(const struct sockaddr *host)
{
    uint64_t hash = hash_of(host);
    uint64_t slot = atomic_load_explicit(&slots[hash % SLOTS], memory_order_relaxed);

    if ((slot & ~TIME_MASK) != (hash & ~TIME_MASK))
        return 0;
    return slot & TIME_MASK;
}

uint64_t slow_links_server_heard_ms(const struct addr *server)
{
    struct addr_sockets all;
    uint64_t heard_ms = 0;

    if (addr_sockets(server, false, &all) != 0)
        return 0;
    for (uint32_t i = 0; i < all.count; i++)
        heard_ms = max_u64(heard_ms, slow_links_heard_ms(&all.v[i].any));
    return heard_ms;
}
