/* Joins each time to the one before it if it can, and sorts what is left at the end. */
#include "cli/undo/removals.h"

#include <stdlib.h>

#include "needle/array.h"
#include "needle/err.h"

void removals_add(struct removals *r, uint64_t first_ms, uint64_t last_ms)
{
    struct removal_run run = {first_ms, last_ms};

    if (r->count != 0 && removal_run_join(&r->runs[r->count - 1], run))
        return;
    if (ARRAY_RESERVE(r->runs, r->cap, r->count + 1))
        r->runs[r->count++] = run;
    else
        r->lacks_memory = true;
}

static int by_start(const void *a, const void *b)
{
    const struct removal_run *x = a, *y = b;

    return (x->first_ms > y->first_ms) - (x->first_ms < y->first_ms);
}

int removals_finish(struct removals *r, struct removal_run *out)
{
    int rc = r->lacks_memory ? DFS_ENOMEM : 0;

    if (r->count != 0)
        qsort(r->runs, r->count, sizeof *r->runs, by_start);
    *out = (struct removal_run){0};
    for (size_t i = 0; i < r->count; i++)
        *out = removal_run_last(*out, r->runs[i]);
    free(r->runs);
    *r = (struct removals){0};
    return rc;
}
