/* The bodies that are being read, each with the time until which the sweep must leave it alone.  It is kept in memory only, which
 * is why a new holder waits.  One thread. */
#ifndef DFS_GATEWAY_SERVICE_READERS_H
#define DFS_GATEWAY_SERVICE_READERS_H

#include <stdint.h>

#define READERS_SLOTS_MAX (1u << 20)

/* Zeroed, it is empty. */
struct readers {
    struct reader_slot *slots;
    uint32_t size, used;
    uint32_t slots_max;    /* the owner may set it; 0 means READERS_SLOTS_MAX */
    uint64_t all_until_ms; /* a body did not fit, so every body counts as being read */
    uint64_t retry_ms;     /* when to look for room again */
};

/* It cannot fail: without room, it protects all bodies until that time. */
void readers_add(struct readers *r, uint64_t body, uint64_t now_ms, uint64_t until_ms);
bool readers_have(const struct readers *r, uint64_t body, uint64_t now_ms);
/* Leaves it empty, with its slots_max. */
void readers_release(struct readers *r);

#endif
