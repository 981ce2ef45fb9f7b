/* Keeps the loads of a volume's .dat (net/sys/disk_ring.h) apart from the calls that cut it or punch holes in it.  Those hold a
 * lock of the file while they wait for the disk, and a loop that loads would wait for that lock.  A zeroed gate is open.  Any
 * thread. */
#ifndef DFS_VOLUME_ENGINE_BASE_RING_GATE_H
#define DFS_VOLUME_ENGINE_BASE_RING_GATE_H

#include <stdatomic.h>

#include "net/sys/clock.h"

struct ring_gate {
    atomic_uint load_count, closer_count;
};

/* Counts a load until ring_gate_leave(), which must follow in any case.  Returns whether the load may start. */
static inline bool ring_gate_enter(struct ring_gate *g)
{
    g->load_count++;
    return g->closer_count == 0;
}

static inline void ring_gate_leave(struct ring_gate *g)
{
    g->load_count--;
}

/* Waits for the running loads, and lets none start until ring_gate_open().  Do not call it on a loop. */
static inline void ring_gate_close(struct ring_gate *g)
{
    g->closer_count++;
    while (g->load_count != 0)
        clock_sleep_ms(1);
}

static inline void ring_gate_open(struct ring_gate *g)
{
    g->closer_count--;
}

#endif
