#include "net/crowd.h"

#include <endian.h>
#include <netinet/in.h>
#include <string.h>

#include "net/sys/rand.h"

#define SPARED_ROWS 512u
#define SPARED_PER_ROW 8u

/* Numbers of addresses plus 1; 0: free.  Whole numbers, so that nobody is spared for meeting another in a row. */
static _Atomic uint64_t spared[SPARED_ROWS][SPARED_PER_ROW];

static uint64_t number_of(const struct sockaddr_storage *client)
{
    const struct in6_addr *v6 = &((const struct sockaddr_in6 *)client)->sin6_addr;
    uint64_t network;

    if (client->ss_family != AF_INET6)
        return ntohl(((const struct sockaddr_in *)client)->sin_addr.s_addr);
    memcpy(&network, v6, sizeof network);
    return IN6_IS_ADDR_V4MAPPED(v6) ? ntohl(v6->s6_addr32[3]) : be64toh(network);
}

/* The machines of one /24 never meet in a row. */
uint32_t crowd_row(const struct sockaddr_storage *client, uint64_t secret)
{
    uint64_t number = number_of(client);

    return (uint32_t)((rand_mix64(number >> 8 ^ secret) + (number & 0xff)) % CROWD_ROWS);
}

/* Where the number is, or else would be put. */
static _Atomic uint64_t *spared_slot(uint64_t number)
{
    _Atomic uint64_t *row = spared[rand_mix64(number) % SPARED_ROWS];

    for (uint32_t i = 0; i < SPARED_PER_ROW; i++) {
        uint64_t there = atomic_load(&row[i]);

        if (there == 0 || there == number + 1)
            return &row[i];
    }
    return &row[number % SPARED_PER_ROW];
}

void crowd_spare(const struct sockaddr_storage *peer)
{
    uint64_t number = number_of(peer);

    atomic_store(spared_slot(number), number + 1);
}

bool crowd_is_spared(const struct sockaddr_storage *peer)
{
    uint64_t number = number_of(peer);

    return atomic_load(spared_slot(number)) == number + 1;
}

void crowds_init(struct crowds *c, uint32_t ration)
{
    *c = (struct crowds){.secret = rand_u64(), .ration = ration};
}

uint32_t crowds_row(const struct crowds *c, const struct sockaddr_storage *client)
{
    return crowd_row(client, c->secret);
}

static bool is_beyond(const struct crowds *c, uint32_t connections)
{
    return c->ration != 0 && connections > c->ration;
}

bool crowds_enter(struct crowds *c, uint32_t row)
{
    bool beyond = is_beyond(c, atomic_fetch_add_explicit(&c->open[row], 1, memory_order_relaxed) + 1);

    if (beyond)
        atomic_fetch_add_explicit(&c->surplus, 1, memory_order_relaxed);
    return beyond;
}

void crowds_leave(struct crowds *c, uint32_t row)
{
    if (is_beyond(c, atomic_fetch_sub_explicit(&c->open[row], 1, memory_order_relaxed)))
        atomic_fetch_sub_explicit(&c->surplus, 1, memory_order_relaxed);
}

bool crowds_has(const struct crowds *c, uint32_t row)
{
    return is_beyond(c, atomic_load_explicit(&c->open[row], memory_order_relaxed));
}

uint32_t crowds_surplus(const struct crowds *c)
{
    int n = atomic_load_explicit(&c->surplus, memory_order_relaxed);

    return n > 0 ? (uint32_t)n : 0;
}
