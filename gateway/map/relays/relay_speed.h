/* Tells a relay that is much slower than another from one that only has more to do.  Pure; any thread. */
#ifndef DFS_GATEWAY_MAP_RELAYS_RELAY_SPEED_H
#define DFS_GATEWAY_MAP_RELAYS_RELAY_SPEED_H

#include <stdbool.h>
#include <stdint.h>

/* Of its reads, or of its writes.  It begins zeroed. */
struct relay_speed {
    uint64_t ms_per_mib[2]; /* of its last two large tasks; 0: unknown */
    uint64_t until_ms;      /* then a slow relay gets a task again, to show whether it has recovered */
};

/* Notes a task of `bytes` that has ended now, and has shared the relay with others up to `outstanding_bytes` in all. */
void relay_speed_note(struct relay_speed *s, uint32_t bytes, uint64_t outstanding_bytes, uint64_t began_ms, uint64_t now_ms);
/* The time for a MiB that its last tasks have kept to, or UINT64_MAX if that is unknown. */
uint64_t relay_speed_bound_ms(const struct relay_speed *s);
/* Whether it should be avoided in favor of a relay with that bound. */
bool relay_speed_is_slow(const struct relay_speed *s, uint64_t other_bound_ms, uint64_t now_ms);

#endif
