/* The generation of a journal tells a restored copy from its original: each restore begins a new one.  It is the upper part of the
 * epoch.  The restores of release 0.3.0 and earlier stay in generation 0, so an upgrade changes nothing.  Pure; any thread. */
#ifndef DFS_GATEWAY_JOURNAL_GENERATION_H
#define DFS_GATEWAY_JOURNAL_GENERATION_H

#include <stdint.h>

#define JOURNAL_GENERATION_SHIFT 40u

/* The generation to which an epoch belongs. */
static inline uint32_t journal_generation(uint64_t epoch)
{
    return (uint32_t)(epoch >> JOURNAL_GENERATION_SHIFT);
}

/* The first epoch of the following generation. */
static inline uint64_t journal_next_generation(uint64_t epoch)
{
    return ((uint64_t)journal_generation(epoch) + 1) << JOURNAL_GENERATION_SHIFT;
}

#endif
