/* A set of needle ids, stored as runs of consecutive keys. */
#include "volume/backup/key_runs.h"

#include <stdlib.h>

#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"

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

size_t key_runs_find(const struct key_runs *runs, uint32_t volume_id, uint64_t key)
{
    const struct key_run wanted = {.volume_id = volume_id, .end_key = key + 1};

    return lower_bound(&wanted, runs->v, runs->count, sizeof *runs->v, by_end);
}

bool key_runs_have(const struct key_runs *runs, uint32_t volume_id, uint64_t key)
{
    size_t at = key_runs_find(runs, volume_id, key);

    if (at == runs->count)
        return false;
    const struct key_run *run = &runs->v[at];
    return run->volume_id == volume_id && key < run->end_key && run->end_key - key <= run->count;
}

static int by_first(const void *a, const void *b)
{
    const struct key_run *x = a, *y = b;
    uint64_t x_first = key_run_first(x), y_first = key_run_first(y);

    return x->volume_id != y->volume_id ? order_by_u32(&x->volume_id, &y->volume_id) : order_by_u64(&x_first, &y_first);
}

/* Moves the ids of `next`, which begins no earlier, into `last` if the two touch and one run can count them.  Otherwise it takes
 * only their common ids out of `next`. */
static void absorb(struct key_run *last, struct key_run *next)
{
    if (last->volume_id != next->volume_id || key_run_first(next) > last->end_key)
        return;
    next->count = (uint32_t)(next->end_key - min_u64(next->end_key, last->end_key));
    if (next->count > UINT32_MAX - last->count)
        return;
    last->end_key += next->count;
    last->count += next->count;
    next->count = 0;
}

void key_runs_join(struct key_runs *runs)
{
    size_t kept = 0;

    if (runs->count > 0)
        qsort(runs->v, runs->count, sizeof *runs->v, by_first);
    for (size_t i = 0; i < runs->count; i++) {
        struct key_run run = runs->v[i];

        if (run.end_key < run.count)
            continue;
        if (kept > 0)
            absorb(&runs->v[kept - 1], &run);
        if (run.count > 0)
            runs->v[kept++] = run;
    }
    runs->count = kept;
}

int key_runs_unite(struct key_runs *runs, const struct key_runs *more)
{
    if (more->count == 0)
        return 0;
    if (!ARRAY_RESERVE(runs->v, runs->cap, runs->count + more->count))
        return DFS_ENOMEM;
    memcpy(runs->v + runs->count, more->v, more->count * sizeof *more->v);
    runs->count += more->count;
    key_runs_join(runs);
    return 0;
}

static int add_range(struct key_runs *runs, uint32_t volume_id, uint64_t first, uint64_t end)
{
    if (first >= end)
        return 0;
    return key_runs_add(runs, &(struct fid){.volume_id = volume_id, .key = first}, (uint32_t)(end - first));
}

static int add_remainder(struct key_runs *out, const struct key_run *run, const struct key_runs *removed)
{
    uint64_t first = key_run_first(run);

    for (size_t i = key_runs_find(removed, run->volume_id, first); i < removed->count; i++) {
        const struct key_run *hole = &removed->v[i];

        if (hole->volume_id != run->volume_id || key_run_first(hole) >= run->end_key)
            break;
        int rc = add_range(out, run->volume_id, first, key_run_first(hole));
        if (rc != 0)
            return rc;
        first = hole->end_key;
    }
    return add_range(out, run->volume_id, first, run->end_key);
}

int key_runs_subtract(struct key_runs *runs, const struct key_runs *removed)
{
    struct key_runs rest = {0};
    int rc = 0;

    for (size_t i = 0; i < runs->count && rc == 0; i++)
        rc = add_remainder(&rest, &runs->v[i], removed);
    if (rc != 0) {
        free(rest.v);
        return rc;
    }
    free(runs->v);
    *runs = rest;
    return 0;
}
