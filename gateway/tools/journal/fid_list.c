/* The lists of ids of needles.h. */
#include <stdlib.h>

#include "gateway/tools/journal/needles.h"
#include "needle/array.h"
#include "needle/err.h"

int fid_list_add(struct fid_list *list, struct fid first, uint32_t count)
{
    if (!ARRAY_RESERVE(list->v, list->cap, list->count + count))
        return DFS_ENOMEM;
    for (; count > 0; count--, first.key++)
        list->v[list->count++] = first;
    return 0;
}

static int order_by_fid(const void *a, const void *b)
{
    const struct fid *x = a, *y = b;

    if (x->volume_id != y->volume_id)
        return x->volume_id < y->volume_id ? -1 : 1;
    return (x->key > y->key) - (x->key < y->key);
}

bool fid_equal(const struct fid *a, const struct fid *b)
{
    return order_by_fid(a, b) == 0;
}

void fid_list_sort(struct fid_list *list)
{
    size_t kept = 1;

    if (list->count == 0)
        return;
    qsort(list->v, list->count, sizeof *list->v, order_by_fid);
    for (size_t i = 1; i < list->count; i++)
        if (!fid_equal(&list->v[i], &list->v[kept - 1]))
            list->v[kept++] = list->v[i];
    list->count = kept;
}

bool fid_list_has(const struct fid_list *list, const struct fid *fid)
{
    return list->count > 0 && bsearch(fid, list->v, list->count, sizeof *list->v, order_by_fid) != NULL;
}
