/* A stack of id ranges: the newest assign is used first. */
#include "net/client/id_pool.h"

#include <stdlib.h>

#include "needle/err.h"
#include "net/cookie.h"

int id_pool_init(struct id_pool *p, uint32_t max_ranges, uint64_t ids_per_assign)
{
    *p = (struct id_pool){.ranges = calloc(max_ranges, sizeof *p->ranges), .cap = max_ranges, .ids_per_assign = ids_per_assign};
    return p->ranges != NULL ? 0 : DFS_ENOMEM;
}

void id_pool_release(struct id_pool *p)
{
    free(p->ranges);
    *p = (struct id_pool){0};
}

void id_pool_add_spares(struct id_pool *p, const struct fid *first, uint64_t count, const struct addr *addr, uint64_t now_ms)
{
    if (count > p->ids_per_assign)
        count = p->ids_per_assign;
    if (count < 2 || p->count == p->cap)
        return;
    p->ranges[p->count] = (struct id_range){.next = *first, .left = count - 1, .assigned_ms = now_ms, .addr = addr};
    p->ranges[p->count++].next.key++;
}

bool id_pool_take(struct id_pool *p, uint64_t now_ms, struct fid *fid, const struct addr **addr)
{
    if (p->count > 0 && now_ms - p->ranges[p->count - 1].assigned_ms >= ID_POOL_LIFE_MS)
        p->count = 0; /* the others are older */
    if (p->count == 0)
        return false;
    struct id_range *range = &p->ranges[p->count - 1];
    *fid = range->next;
    fid->cookie = fresh_cookie();
    *addr = range->addr;
    range->next.key++;
    if (--range->left == 0)
        p->count--;
    return true;
}

void id_pool_drop_volume(struct id_pool *p, uint32_t volume_id)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < p->count; i++)
        if (p->ranges[i].next.volume_id != volume_id)
            p->ranges[kept++] = p->ranges[i];
    p->count = kept;
}
