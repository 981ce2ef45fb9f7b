/* Keeps the collections' limits in a sorted array. */
#include "volume/base/collection_limits.h"

#include <stdio.h>
#include <stdlib.h>

#include "needle/order.h"

void collection_limits_init(struct collection_limits *l)
{
    *l = (struct collection_limits){.lock = PTHREAD_MUTEX_INITIALIZER};
}

void collection_limits_release(struct collection_limits *l)
{
    free(l->all);
}

void collection_limits_set(struct collection_limits *l, MasterPb__CollectionLimit *const *sent, size_t count)
{
    struct collection_limit *all = count > 0 ? calloc(count, sizeof *all) : NULL;

    for (size_t i = 0; all != NULL && i < count; i++) {
        snprintf(all[i].collection, sizeof all[i].collection, "%s", sent[i]->collection);
        all[i].ttl = ttl_from_u32(sent[i]->ttl);
        all[i].quota_bytes = sent[i]->quota_bytes;
        all[i].used_bytes = sent[i]->used_bytes;
    }
    if (all != NULL)
        qsort(all, count, sizeof *all, order_by_text);
    pthread_mutex_lock(&l->lock);
    struct collection_limit *old = l->all;
    l->all = all;
    atomic_store(&l->count, all != NULL ? count : 0);
    pthread_mutex_unlock(&l->lock);
    free(old);
}

bool collection_limits_find(struct collection_limits *l, const char *collection, struct collection_limit *out)
{
    if (atomic_load_explicit(&l->count, memory_order_relaxed) == 0)
        return false;
    pthread_mutex_lock(&l->lock);
    const struct collection_limit *found =
        l->all != NULL ? bsearch(collection, l->all, atomic_load(&l->count), sizeof *l->all, order_by_text) : NULL;
    if (found != NULL)
        *out = *found;
    pthread_mutex_unlock(&l->lock);
    return found != NULL;
}
