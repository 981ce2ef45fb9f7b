/* Exponential backoff: the pause before the next attempt at something that has failed.  Any thread. */
#ifndef DFS_NET_SYS_BACKOFF_H
#define DFS_NET_SYS_BACKOFF_H

#include <stdint.h>

struct backoff {
    uint32_t first_ms; /* the pause after the first failure; each further failure doubles it */
    uint32_t limit_ms; /* the longest pause */
    bool jitter;       /* each pause is shortened by a random amount of up to half, so that many callers do not retry together */
};

/* Returns the pause in milliseconds after `failures` failures in a row, or 0 if there were none. */
uint32_t backoff_ms(struct backoff policy, uint32_t failures);

#endif
