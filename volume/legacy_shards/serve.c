/* Reads one file for a GET or HEAD.  Its whole record is verified before any of it is sent, so it is held in memory; all such
 * records together are limited to -poolMB, but a single one always fits. */
#include "volume/legacy_shards/serve.h"

#include <stdlib.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/thread.h"
#include "volume/base/node.h"
#include "volume/legacy_shards/fetch.h"
#include "volume/legacy_shards/holders.h"

#define MEMORY_WAIT_MS 5000u
/* A read that cannot do without the master asks it again after this time. */
#define ASK_AGAIN_MS   200u
/* A larger size in the index is compared with the record's header before memory is taken for it. */
#define TRUSTED_BYTES  (1u << 20)

struct legacy_read {
    struct work work;
    struct legacy_shards *table;
    struct legacy_volume *volume;
    struct needle_read *nr;
    uint8_t *record;
    uint64_t record_bytes; /* counted in the table */
    struct needle needle;
    struct bytes data;
    uint32_t data_crc;
    int rc;
};

static bool is_served(const struct legacy_volume *v)
{
    return v != NULL && v->unusable == NULL && !v->held && !atomic_load(&v->superseded);
}

static bool serves(struct legacy_source *s, uint32_t volume_id)
{
    struct legacy_shards *shards = CONTAINER_OF(s, struct legacy_shards, source);

    if (!atomic_load(&shards->scanned))
        return store_has_shards(shards->deps.store, volume_id);
    struct legacy_volume *v = legacy_table_get(shards, volume_id);
    bool yes = is_served(v);
    legacy_volume_unref(v);
    return yes;
}

static int take_memory(struct legacy_read *r, uint64_t bytes)
{
    struct legacy_shards *shards = r->table;
    struct timespec deadline = thread_deadline(MEMORY_WAIT_MS);
    int rc = 0;

    pthread_mutex_lock(&shards->lock);
    while (rc == 0 && shards->record_bytes != 0 && shards->record_bytes + bytes > shards->deps.node->o.pool_bytes)
        rc = atomic_load(&shards->stopping) || thread_wait(&shards->changed, &shards->lock, &deadline) != 0 ? DFS_EBUSY : 0;
    if (rc == 0)
        shards->record_bytes += r->record_bytes = bytes;
    pthread_mutex_unlock(&shards->lock);
    if (rc == 0 && (r->record = malloc((size_t)bytes)) == NULL)
        rc = DFS_ENOMEM;
    return rc;
}

static int find_row(struct legacy_read *r, uint64_t key, struct idx_row *row)
{
    struct legacy_volume *v = r->volume;

    if (!atomic_load(&v->ready))
        legacy_holders_update(r->table, v, ASK_AGAIN_MS);
    if (!atomic_load(&v->ready) || !is_served(v))
        return DFS_EUNAVAILABLE;
    if (legacy_volume_is_deleted(v, key))
        return DFS_ENOTFOUND;
    int rc = legacy_volume_find(v, key, row);
    if (rc == DFS_ENOTFOUND && legacy_holders_dispute_index(v))
        return DFS_ECORRUPT;
    return rc == 0 && idx_row_deletes(row) ? DFS_ENOTFOUND : rc;
}

/* May be repeated. */
static int fetch_record(struct legacy_read *r, const struct legacy_fetch *fetch, const struct idx_row *row)
{
    int rc = r->record == NULL && row->size > TRUSTED_BYTES ? legacy_fetch_confirm_row(fetch, row) : 0;

    if (rc == 0 && r->record == NULL)
        rc = take_memory(r, needle_record_bytes(r->volume->version, row->size));
    return rc != 0 ? rc : legacy_fetch_record(fetch, row, r->record, &r->needle, &r->data);
}

static int read_record(struct legacy_read *r, struct fid fid)
{
    struct legacy_volume *v = r->volume;
    const struct legacy_fetch fetch = {.table = r->table, .volume = v, .key = fid.key};
    struct idx_row row;
    int rc = find_row(r, fid.key, &row);

    if (rc != 0)
        return rc;
    rc = fetch_record(r, &fetch, &row);
    if (rc == DFS_EUNAVAILABLE) { /* holders may have come back or moved */
        legacy_holders_update(r->table, v, ASK_AGAIN_MS);
        rc = fetch_record(r, &fetch, &row);
    }
    if (rc == DFS_EUNAVAILABLE && row.size <= TRUSTED_BYTES && legacy_fetch_confirm_row(&fetch, &row) == DFS_ECORRUPT)
        rc = DFS_ECORRUPT; /* the size leads beyond the end of the shards */
    if (rc != 0)
        return rc;
    r->data_crc = crc32c(0, r->data.p, r->data.n);
    bool is_gone = legacy_volume_is_deleted(v, fid.key) || needle_expired(v->version, &r->needle, clock_wall_s());
    return is_gone || r->needle.cookie != fid.cookie ? DFS_ENOTFOUND : 0;
}

static void run_read(struct work *w)
{
    struct legacy_read *r = CONTAINER_OF(w, struct legacy_read, work);

    r->rc = read_record(r, r->nr->fid);
    if (r->rc != 0 && r->rc != DFS_ENOTFOUND && !serves(&r->table->source, r->volume->id))
        r->rc = DFS_ENOVOLUME;
}

static void done_read(struct work *w)
{
    struct legacy_read *r = CONTAINER_OF(w, struct legacy_read, work);
    struct needle_read *nr = r->nr;

    if (r->rc == 0) {
        nr->version = r->volume->version;
        nr->needle = r->needle;
        nr->data = r->data;
        nr->data_crc = r->data_crc;
        nr->in_memory = true;
        nr->meta_only = false;
        nr->range.bytes = 0;
    }
    nr->done(nr, r->rc);
}

static int start(struct legacy_source *s, struct needle_read *nr, struct legacy_read **out)
{
    struct legacy_shards *shards = CONTAINER_OF(s, struct legacy_shards, source);

    if (!atomic_load(&shards->scanned) || atomic_load(&shards->stopping))
        return DFS_ELOADING;
    struct legacy_volume *v = legacy_table_get(shards, nr->fid.volume_id);
    bool is_here = is_served(v);
    struct legacy_read *r = is_here ? malloc(sizeof *r) : NULL;
    if (r == NULL) {
        legacy_volume_unref(v);
        return is_here ? DFS_ENOMEM : DFS_ENOVOLUME;
    }
    *r = (struct legacy_read){.work = {.loop = nr->loop, .adds_threads = true, .run = run_read, .done = done_read},
                              .table = shards,
                              .volume = v,
                              .nr = nr};
    *out = r;
    work_submit(shards->readers, &r->work);
    return DFS_EAGAIN;
}

static void release(struct legacy_read *r)
{
    struct legacy_shards *shards = r->table;

    free(r->record);
    pthread_mutex_lock(&shards->lock);
    shards->record_bytes -= r->record_bytes;
    pthread_cond_broadcast(&shards->changed);
    pthread_mutex_unlock(&shards->lock);
    legacy_volume_unref(r->volume);
    free(r);
}

const struct legacy_source legacy_serve_source = {serves, start, release};
