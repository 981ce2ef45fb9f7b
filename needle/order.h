/* Comparisons for qsort() and bsearch().  Pure. */
#ifndef DFS_NEEDLE_ORDER_H
#define DFS_NEEDLE_ORDER_H

#include <stdint.h>

/* Compares uint32_t values, or structs that begin with one. */
static inline int order_by_u32(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

    return (x > y) - (x < y);
}

#endif
