/* Creates, maintains and stops the holder. */
#include "volume/holder/holder.h"

#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/clock.h"
#include "volume/engine/store_health.h"
#include "volume/holder/fill.h"

/* A commit has a thread for as long as it reads its shard back. */
#define WORKERS_MAX 128u
/* An encoder may hear of a shard set this long before the holder does. */
#define UNLISTED_MS clock_interval_ms(60000u)

struct unfinished {
    struct store *store;
    struct shard_place place;
};

static void abandon(void *arg)
{
    const struct unfinished *u = arg;

    (void)store_shard_abandon(u->store, u->place);
}

static void remove_abandoned(struct holder *h, uint32_t dir_index)
{
    static const struct disk_job job = {.run = abandon, .arg_bytes = sizeof(struct unfinished)};
    struct shard_place places[SHARDS_UNFINISHED_MAX];
    uint32_t count = store_shards_unfinished(h->deps.store, dir_index, UNLISTED_MS, places);
    struct shard_set_info set;

    for (uint32_t i = 0; i < count; i++)
        if (!sets_find_shard_set(h->deps.sets, places[i].set_id, &set) || set.deleted)
            (void)store_run_on_disk(h->deps.store, dir_index, &job, &(struct unfinished){h->deps.store, places[i]});
}

void holder_maintain(struct holder *h)
{
    for (uint32_t i = 0; i < store_location_count(h->deps.store); i++)
        remove_abandoned(h, i);
    holder_review_key(h);
}

int holder_new(const struct holder_deps *deps, struct holder **out)
{
    struct holder *h = calloc(1, sizeof *h);

    if (h == NULL)
        return DFS_ENOMEM;
    h->deps = *deps;
    pthread_mutex_init(&h->requests_lock, NULL);
    pthread_cond_init(&h->work_ended, NULL);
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
    holder_end_requests(h);
}

void holder_free(struct holder *h)
{
    if (h == NULL)
        return;
    holder_stop(h);
    pthread_mutex_destroy(&h->key_lock);
    pthread_cond_destroy(&h->work_ended);
    pthread_mutex_destroy(&h->requests_lock);
    free(h);
}
