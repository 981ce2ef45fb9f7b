/* Creates and stops the holder. */
#include "volume/holder/holder.h"

#include <stdlib.h>

#include "needle/err.h"
#include "volume/holder/fill.h"

/* A commit has a thread for as long as it reads its shard back. */
#define WORKERS_MAX 128u

int holder_new(const struct holder_deps *deps, struct holder **out)
{
    struct holder *h = calloc(1, sizeof *h);

    if (h == NULL)
        return DFS_ENOMEM;
    h->deps = *deps;
    pthread_mutex_init(&h->key_lock, NULL);
    int rc = work_pool_new("vs-holder", 1, &h->dispatcher);
    if (rc == 0)
        rc = work_pool_new_growing("vs-holder-io", WORKERS_MAX, &h->workers);
    if (rc != 0) {
        holder_free(h);
        return rc;
    }
    holder_load_key(h);
    sets_on_shard_task(deps->sets, DFS_PB__SHARD_TASK_KIND__SHARD_TASK_KIND_REBUILD, holder_rebuild, h);
    *out = h;
    return 0;
}

void holder_stop(struct holder *h)
{
    if (h == NULL)
        return;
    work_pool_free(h->dispatcher);
    work_pool_free(h->workers);
    h->dispatcher = h->workers = NULL;
}

void holder_free(struct holder *h)
{
    if (h == NULL)
        return;
    holder_stop(h);
    pthread_mutex_destroy(&h->key_lock);
    free(h);
}
