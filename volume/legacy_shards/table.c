/* Fills the table of volumes from the data directories. */
#include "volume/legacy_shards/table.h"

#include <inttypes.h>

#include "needle/array.h"
#include "needle/err.h"
#include "net/sys/log.h"

#define PEERS_MAX       16384u
#define READERS_INITIAL 2u
#define READERS_MAX     32u

struct legacy_row {
    uint32_t id;
    struct legacy_volume *volume;
};

static struct legacy_volume *reference(struct legacy_shards *shards, void *(*find)(const struct id_table *, uint32_t), uint32_t id)
{
    pthread_mutex_lock(&shards->lock);
    const struct legacy_row *row = find(&shards->volumes, id);
    struct legacy_volume *v = row != NULL ? row->volume : NULL;
    if (v != NULL)
        atomic_fetch_add(&v->refs, 1);
    pthread_mutex_unlock(&shards->lock);
    return v;
}

struct legacy_volume *legacy_table_get(struct legacy_shards *shards, uint32_t volume_id)
{
    return atomic_load(&shards->any) ? reference(shards, id_table_find, volume_id) : NULL;
}

struct legacy_volume *legacy_table_next(struct legacy_shards *shards, uint32_t volume_id)
{
    return reference(shards, id_table_next, volume_id);
}

static void release_rows(struct id_table *rows)
{
    for (struct legacy_row *row = id_table_next(rows, 0); row != NULL; row = id_table_next(rows, row->id))
        legacy_volume_unref(row->volume);
    id_table_release(rows);
}

/* ---- loading ---- */

struct loading {
    struct store *store;
    uint32_t only_id;
    struct id_table found;
};

static bool is_vif_in_place(const struct legacy_file *f)
{
    return !f->place.held && strcmp(f->suffix, ".vif") == 0;
}

static int add_volume(void *arg, const struct legacy_file *f)
{
    struct loading *l = arg;

    if ((l->only_id != 0 && f->volume_id != l->only_id) || is_vif_in_place(f))
        return 0;
    struct legacy_row *row = id_table_get(&l->found, f->volume_id, sizeof *row);
    if (row != NULL && row->volume == NULL)
        row->volume = legacy_volume_new(l->store, f);
    return row == NULL || row->volume == NULL ? DFS_ENOMEM : 0;
}

static int add_file(void *arg, const struct legacy_file *f)
{
    const struct legacy_row *row = id_table_find(&((struct loading *)arg)->found, f->volume_id);

    if (row == NULL)
        return 0;
    if (bytes_eq(f->base, bytes_str(row->volume->base)))
        legacy_volume_add(row->volume, f);
    else if (!is_vif_in_place(f))
        row->volume->unusable = "shards of two collections have its id";
    return 0;
}

static int find_volumes(struct loading *l, bool *complete)
{
    int rc = store_legacy_each(l->store, add_volume, l, complete);
    bool again = true;

    if (rc == 0 && l->found.count > 0)
        rc = store_legacy_each(l->store, add_file, l, &again);
    *complete &= again;
    for (struct legacy_row *row = id_table_next(&l->found, 0); rc == 0 && row != NULL; row = id_table_next(&l->found, row->id)) {
        legacy_volume_load(row->volume);
        if (row->volume->unusable != NULL && !row->volume->held)
            log_warning("files of the erasure-coded volume %" PRIu32 " are not served here: %s", row->id, row->volume->unusable);
    }
    return rc;
}

/* Exchanges the row with that of `found`. */
static int swap_one_locked(struct legacy_shards *shards, struct id_table *found, uint32_t id)
{
    struct legacy_row *ours = id_table_get(&shards->volumes, id, sizeof *ours), *theirs = id_table_find(found, id);

    if (ours == NULL)
        return DFS_ENOMEM;
    legacy_volume_unref(ours->volume);
    if (theirs == NULL) {
        id_table_remove(&shards->volumes, id);
        return 0;
    }
    ours->volume = theirs->volume;
    theirs->volume = NULL;
    return 0;
}

int legacy_table_load_locked(struct legacy_shards *shards, uint32_t volume_id)
{
    struct loading l = {.store = shards->deps.store, .only_id = volume_id};
    bool complete;
    int rc = find_volumes(&l, &complete);

    if (rc == 0 && l.found.count > 0 && shards->readers == NULL)
        rc = work_pool_new_elastic("vs-legacy-read", READERS_INITIAL, READERS_MAX, &shards->readers);
    pthread_mutex_lock(&shards->lock);
    if (rc == 0 && volume_id != 0) {
        rc = swap_one_locked(shards, &l.found, volume_id);
    } else if (rc == 0) {
        struct id_table before = shards->volumes;

        shards->volumes = l.found;
        l.found = before;
    }
    atomic_store(&shards->any, shards->volumes.count > 0);
    if (volume_id == 0 || rc != 0 || !complete)
        atomic_store(&shards->complete, rc == 0 && complete);
    pthread_mutex_unlock(&shards->lock);
    release_rows(&l.found);
    return rc;
}

/* ---- peers ---- */

struct legacy_peer *legacy_table_peer(struct legacy_shards *shards, const struct addr *addr)
{
    struct legacy_peer *p = NULL;

    pthread_mutex_lock(&shards->lock);
    for (uint32_t i = 0; p == NULL && i < shards->peer_count; i++)
        if (shards->peers[i]->addr.grpc_port == addr->grpc_port && strcmp(shards->peers[i]->addr.host, addr->host) == 0)
            p = shards->peers[i];
    if (p == NULL && shards->peer_count < PEERS_MAX && ARRAY_RESERVE(shards->peers, shards->peer_cap, shards->peer_count + 1) &&
        (p = calloc(1, sizeof *p)) != NULL) {
        p->addr = *addr;
        shards->peers[shards->peer_count++] = p;
    }
    pthread_mutex_unlock(&shards->lock);
    return p;
}

void legacy_table_release(struct legacy_shards *shards)
{
    release_rows(&shards->volumes);
    for (uint32_t i = 0; i < shards->peer_count; i++)
        free(shards->peers[i]);
    free(shards->peers);
}
