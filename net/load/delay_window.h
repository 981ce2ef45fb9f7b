/* Sizes a window, which limits the cost of the requests in service.  It needs no known capacity: it shrinks while service is
 * delayed, and otherwise grows.  In the time that a window takes to be served, it shrinks by a half or grows by a quarter.  Pure.
 */
#ifndef DFS_NET_LOAD_DELAY_WINDOW_H
#define DFS_NET_LOAD_DELAY_WINDOW_H

#include <stdint.h>

#include "needle/bytes.h"

#define WINDOW_SHRINK_DIVISOR 2u
#define WINDOW_GROW_DIVISOR   4u /* a request of a lower cost cannot make a window grow */

struct window_rule {
    uint64_t min, max; /* a window above a lowered maximum shrinks at the usual pace */
    uint32_t delay_ms; /* the longest that is tolerated */
};

struct window_sample {
    uint64_t cost, delay_ms; /* of a request that has been served */
    bool has_waiters;        /* only then does the window grow */
};

/* Returns the size that follows `window`, which must be at least rule.min. */
static inline uint64_t window_adjusted(uint64_t window, struct window_rule rule, struct window_sample served)
{
    if (served.delay_ms > rule.delay_ms || window > rule.max)
        return window - min_u64(served.cost / WINDOW_SHRINK_DIVISOR, window - rule.min);
    return served.has_waiters ? window + min_u64(served.cost / WINDOW_GROW_DIVISOR, rule.max - window) : window;
}

#endif
