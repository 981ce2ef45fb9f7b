/* A set of ids, which is filled first and searched afterwards.  Pure; one thread. */
#ifndef DFS_CLI_RESTORE_OFFLINE_ID_SET_H
#define DFS_CLI_RESTORE_OFFLINE_ID_SET_H

#include <stdlib.h>

#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"

/* Zeroed, it is empty.  The owner frees `v`. */
struct id_set {
    uint64_t *v;
    size_t count, cap;
};

/* DFS_ENOMEM. */
static inline int id_set_add(struct id_set *s, uint64_t id)
{
    if (s->count > 0 && s->v[s->count - 1] == id)
        return 0;
    if (!ARRAY_RESERVE(s->v, s->cap, s->count + 1))
        return DFS_ENOMEM;
    s->v[s->count++] = id;
    return 0;
}

/* Also drops duplicates.  It must precede id_set_has(), unless the ids were added in ascending order. */
static inline void id_set_sort(struct id_set *s)
{
    size_t kept = 0;

    if (s->count > 0)
        qsort(s->v, s->count, sizeof *s->v, order_by_u64);
    for (size_t i = 0; i < s->count; i++)
        if (kept == 0 || s->v[kept - 1] != s->v[i])
            s->v[kept++] = s->v[i];
    s->count = kept;
}

static inline bool id_set_has(const struct id_set *s, uint64_t id)
{
    return s->count > 0 && bsearch(&id, s->v, s->count, sizeof *s->v, order_by_u64) != NULL;
}

#endif
