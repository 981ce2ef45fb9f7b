/* Has the task that lists the shards and keeps their deletes up to date, and reports them for heartbeats. */
#include "volume/legacy_shards/legacy_shards.h"

#include <stdlib.h>

#include "needle/array.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/grpc/pb_text.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/base/tasks.h"
#include "volume/legacy_shards/holders.h"
#include "volume/legacy_shards/serve.h"
#include "volume/sets/sets_lifecycle.h"

#define ROUND_MS   clock_interval_ms(5000u)
/* While all holders are up and run dfs, no delete is added anywhere, and the master is asked only this often. */
#define SETTLED_MS clock_interval_ms(300000u)
/* A directory that could not be listed is tried again after this time. */
#define RELIST_MS  clock_interval_ms(60000u)

int legacy_shards_new(const struct legacy_shards_deps *deps, struct legacy_shards **out)
{
    struct legacy_shards *shards = calloc(1, sizeof *shards);

    if (shards == NULL)
        return DFS_ENOMEM;
    shards->deps = *deps;
    shards->source = legacy_serve_source;
    pthread_mutex_init(&shards->files_lock, NULL);
    pthread_mutex_init(&shards->lock, NULL);
    pthread_cond_init(&shards->changed, NULL);
    *out = shards;
    return 0;
}

struct legacy_source *legacy_shards_source(struct legacy_shards *shards)
{
    return &shards->source;
}

/* ---- the task ---- */

/* Changes when a data directory is added, released or replaced. */
static uint32_t directories_digest(struct store *s)
{
    uint32_t digest = 1;

    for (uint32_t i = 0; i < store_location_count(s); i++) {
        struct location_info loc = {0};

        store_location_info(s, i, &loc);
        if (loc.state == DIR_IN_USE && loc.uuid != NULL)
            digest = crc32c(digest + i, loc.uuid, strlen(loc.uuid));
    }
    return digest;
}

static void list_directories(struct legacy_shards *shards)
{
    pthread_mutex_lock(&shards->files_lock);
    int rc = legacy_table_load_locked(shards, 0);
    pthread_mutex_unlock(&shards->files_lock);
    if (rc != 0)
        log_error("cannot list the erasure-coded shards of SeaweedFS: %s", dfs_err_text(rc));
    atomic_store(&shards->scanned, true);
    store_legacy_changed(shards->deps.store);
}

static void update_volumes(struct legacy_shards *shards)
{
    struct legacy_volume *v;

    for (uint32_t id = 0; !atomic_load(&shards->stopping) && (v = legacy_table_next(shards, id)) != NULL; legacy_volume_unref(v)) {
        id = v->id;
        if (v->unusable == NULL && !v->held && !atomic_load(&v->superseded))
            legacy_holders_update(shards, v, atomic_load(&v->settled) ? SETTLED_MS : ROUND_MS);
    }
}

static uint32_t step(void *arg, uint32_t)
{
    struct legacy_shards *shards = arg;
    uint32_t digest = directories_digest(shards->deps.store);

    if (shards->listed_ms == 0 || digest != shards->listed_digest ||
        (!atomic_load(&shards->complete) && clock_mono_ms() - shards->listed_ms >= RELIST_MS)) {
        list_directories(shards);
        shards->listed_digest = digest;
        shards->listed_ms = clock_mono_ms();
    }
    update_volumes(shards);
    return (uint32_t)ROUND_MS;
}

int legacy_shards_start(struct legacy_shards *shards)
{
    return tasks_repeat(sets_tasks(shards->deps.sets), TASK_LEGACY_SHARDS, NULL, step, shards);
}

void legacy_shards_stop(struct legacy_shards *shards)
{
    if (shards == NULL)
        return;
    pthread_mutex_lock(&shards->lock);
    atomic_store(&shards->stopping, true);
    pthread_cond_broadcast(&shards->changed);
    while (shards->lookups > 0)
        pthread_cond_wait(&shards->changed, &shards->lock);
    pthread_mutex_unlock(&shards->lock);
    tasks_stop(sets_tasks(shards->deps.sets), TASK_BIT(TASK_LEGACY_SHARDS));
}

void legacy_shards_end_reads(struct legacy_shards *shards)
{
    if (shards == NULL || shards->readers == NULL)
        return;
    work_pool_free(shards->readers);
    shards->readers = NULL;
}

void legacy_shards_free(struct legacy_shards *shards)
{
    if (shards == NULL)
        return;
    legacy_table_release(shards);
    pthread_cond_destroy(&shards->changed);
    pthread_mutex_destroy(&shards->lock);
    pthread_mutex_destroy(&shards->files_lock);
    free(shards);
}

/* ---- heartbeats ---- */

struct report_row {
    MasterPb__VolumeEcShardInformationMessage message; /* first, so that both have one address */
    int64_t shard_bytes[ERASURE_SHARDS_MAX];
    char collection[COLLECTION_NAME_MAX + 1], replication[4];
};

static void fill_row(struct report_row *row, struct legacy_volume *v)
{
    MasterPb__VolumeEcShardInformationMessage *m = &row->message;

    master_pb__volume_ec_shard_information_message__init(m);
    m->id = v->id;
    m->collection = memcpy(row->collection, v->collection, sizeof row->collection);
    m->ec_index_bits = v->shards;
    m->shard_sizes = row->shard_bytes;
    for (unsigned i = 0; i < ERASURE_SHARDS_MAX; i++) {
        if ((v->shards >> i & 1) == 0)
            continue;
        row->shard_bytes[m->n_shard_sizes++] = (int64_t)v->shard_bytes[i];
        if (v->shard_at[i].dir != LEGACY_DIR_IDX)
            m->disk_id = v->shard_at[i].dir;
    }
    m->disk_type = pb_text(store_disk_type(v->store, m->disk_id));
    m->expire_at_sec = v->vif.expire_at_s;
    m->file_count = v->rows;
    m->encode_ts_ns = (int64_t)v->vif.shards.encoded_ns;
    m->held = v->held && !v->in_place;
    m->closed_replication = memcpy(row->replication, v->closed_replication, sizeof row->replication);
}

static bool expects_shards(struct store *s)
{
    struct taken_id *taken = NULL;
    uint32_t count = 0;
    bool any = store_taken_ids(s, &taken, &count) != 0;

    for (uint32_t i = 0; !any && i < count; i++)
        any = store_has_shards(s, taken[i].id);
    free(taken);
    return any;
}

int legacy_shards_report(struct legacy_shards *shards, struct legacy_report *out)
{
    struct legacy_report r = {.loading = !atomic_load(&shards->scanned) && expects_shards(shards->deps.store)};
    struct legacy_volume *v;
    size_t cap = 0;

    r.complete = atomic_load(&shards->complete);
    for (uint32_t id = 0; (v = legacy_table_next(shards, id)) != NULL; legacy_volume_unref(v)) {
        struct report_row *row = ARRAY_RESERVE(r.v, cap, r.count + 1) ? malloc(sizeof *row) : NULL;

        if (row == NULL) {
            legacy_volume_unref(v);
            legacy_report_release(&r);
            return DFS_ENOMEM;
        }
        id = v->id;
        fill_row(row, v);
        r.v[r.count++] = &row->message;
    }
    *out = r;
    return 0;
}

void legacy_report_release(struct legacy_report *r)
{
    for (size_t i = 0; i < r->count; i++)
        free(r->v[i]);
    free(r->v);
    *r = (struct legacy_report){0};
}
