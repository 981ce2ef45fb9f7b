/* A set of needle ids, stored as runs of consecutive keys. */
#include <stdlib.h>

#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"
#include "volume/engine/tools/tools.h"

int key_runs_add(struct key_runs *runs, const struct fid *first, uint32_t count)
{
    if (!ARRAY_RESERVE(runs->v, runs->cap, runs->count + 1))
        return DFS_ENOMEM;
    runs->v[runs->count++] = (struct key_run){.volume_id = first->volume_id, .count = count, .end_key = first->key + count};
    return 0;
}

static int by_end(const void *a, const void *b)
{
    const struct key_run *x = a, *y = b;

    return x->volume_id != y->volume_id ? order_by_u32(&x->volume_id, &y->volume_id) : order_by_u64(&x->end_key, &y->end_key);
}

void key_runs_sort(struct key_runs *runs)
{
    if (runs->count > 0)
        qsort(runs->v, runs->count, sizeof *runs->v, by_end);
}

bool key_runs_have(const struct key_runs *runs, uint32_t volume_id, uint64_t key)
{
    const struct key_run wanted = {.volume_id = volume_id, .end_key = key + 1};
    size_t at = lower_bound(&wanted, runs->v, runs->count, sizeof *runs->v, by_end);

    if (at == runs->count)
        return false;
    const struct key_run *run = &runs->v[at];
    return run->volume_id == volume_id && key < run->end_key && run->end_key - key <= run->count;
}
