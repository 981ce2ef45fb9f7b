/* Keeps the collections' totals in an array that is sorted by name. */
#include "master/topology/collection_totals.h"

#include <stdio.h>

#include "needle/array.h"
#include "needle/order.h"

static int compare_name(const void *name, const void *totals)
{
    return strcmp(name, (*(struct collection_totals *const *)totals)->name);
}

/* The index at which the collection is, or would be inserted. */
static uint32_t position(const struct topology *t, const char *name)
{
    return (uint32_t)lower_bound(name, t->collections, t->collection_count, sizeof *t->collections, compare_name);
}

struct collection_totals *collection_totals_find(const struct topology *t, const char *name)
{
    uint32_t at = position(t, name);

    return at < t->collection_count && strcmp(t->collections[at]->name, name) == 0 ? t->collections[at] : NULL;
}

struct collection_totals *collection_totals_hold(struct topology *t, const char *name)
{
    struct collection_totals *totals = collection_totals_find(t, name);

    if (totals == NULL) {
        uint32_t at = position(t, name);

        if (!ARRAY_RESERVE(t->collections, t->collection_cap, t->collection_count + 1))
            return NULL;
        totals = calloc(1, sizeof *totals);
        if (totals == NULL)
            return NULL;
        snprintf(totals->name, sizeof totals->name, "%s", name);
        ARRAY_INSERT(t->collections, t->collection_count, at, totals);
    }
    totals->layout_count++;
    return totals;
}

void collection_totals_drop(struct topology *t, struct collection_totals *totals)
{
    if (--totals->layout_count > 0)
        return;
    uint32_t at = position(t, totals->name);

    ARRAY_REMOVE(t->collections, t->collection_count, at);
    free(totals);
}
