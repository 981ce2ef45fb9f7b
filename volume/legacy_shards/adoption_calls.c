/* Carries out the steps of an adoption on this server (net/pb/adoption.proto), and deletes the shards of a collection. */
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/err.h"
#include "net/pb/adoption.pb-c.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "volume/engine/store_quarantine.h"
#include "volume/legacy_shards/decode.h"
#include "volume/legacy_shards/holders.h"
#include "volume/sets/sets.h"

/* The masters hear of the change even if it has failed half way. */
static int reload_locked(struct legacy_shards *shards, uint32_t volume_id, int rc)
{
    int loaded = legacy_table_load_locked(shards, volume_id);

    store_legacy_changed(shards->deps.store);
    return rc != 0 ? rc : loaded;
}

/* ---- CHECK and DECODE ---- */

static int choose_replication(struct legacy_decoding *d, struct replica_placement *out)
{
    const DfsPb__AdoptionRequest *q = d->call->request;

    if (q->replication[0] != '\0')
        return replica_placement_parse(bytes_str(q->replication), out);
    *out = volume_vif_placement(&d->volume->vif, d->superblock.placement);
    if (!q->refuse_single || replica_placement_copies(*out) > 1)
        return 0;
    (void)snprintf(d->why, sizeof d->why, "its replication is 000, so only one copy would remain: choose one with -replication");
    return DFS_EDENIED;
}

static int write_closed_mark(const struct legacy_volume *v, struct replica_placement replication)
{
    char text[sizeof v->closed_replication];

    replica_placement_format(replication, text);
    return store_legacy_write_held(v->store, (v->closed ? v->closed_at : v->index_at).dir, v->base, LEGACY_CLOSED_SUFFIX,
                                   bytes_str(text));
}

/* The mark comes first, so held shards without it show that the log has superseded them.  The masters must not see the replica
 * beside shards that are in place, which is how the source of an encoding looks. */
static int install_locked(struct legacy_decoding *d, struct arrival *a, struct replica_placement replication)
{
    struct legacy_shards *shards = d->table;
    struct legacy_volume *v = d->volume, *now = legacy_table_get(shards, v->id);
    struct volume_info info;
    int rc = now != v || store_volume_info(v->store, v->id, &info) ? DFS_ESTALE : 0;

    legacy_volume_unref(now);
    if (rc != 0)
        return rc;
    pthread_mutex_lock(&v->sync_lock); /* no journal is created meanwhile */
    rc = write_closed_mark(v, replication);
    if (rc == 0)
        rc = store_legacy_hold(v->store, v->id);
    atomic_store(&v->superseded, true);
    pthread_mutex_unlock(&v->sync_lock);
    rc = reload_locked(shards, v->id, rc);
    if (rc == 0)
        rc = store_quarantine_leftovers(v->store, v->id);
    if (rc != 0)
        return rc;
    sets_report_arriving(shards->deps.sets, v->id);
    rc = arrival_mount(a);
    sets_report_brought(shards->deps.sets, v->id, rc == 0);
    return rc;
}

static bool is_cancelled(void *call)
{
    return rpc_gone(call);
}

static int make_replica(struct legacy_decoding *d, struct replica_placement replication)
{
    const struct legacy_volume *v = d->volume;
    char collection[LEGACY_BASE_MAX]; /* as file names have it */
    const char *end = strrchr(v->base, '_');
    struct arrival a = {.store = v->store,
                        .volume_id = v->id,
                        .collection = collection,
                        .expected_bytes = d->live_bytes + d->count * IDX_ROW_BYTES_MAX +
                                          d->deleted_count * (NEEDLE_TOMBSTONE_MAX + IDX_ROW_BYTES_MAX),
                        .from_shards = true,
                        .cancelled = is_cancelled,
                        .arg = d->call};

    (void)snprintf(collection, sizeof collection, "%.*s", end != NULL ? (int)(end - v->base) : 0, v->base);
    int rc = arrival_begin(&a);
    if (rc == 0)
        rc = legacy_decoding_run(d, &a);
    if (rc == 0)
        rc = arrival_verify(&a);
    if (rc == 0) {
        pthread_mutex_lock(&d->table->files_lock);
        rc = install_locked(d, &a, replication);
        pthread_mutex_unlock(&d->table->files_lock);
    }
    if (rc == 0)
        log_info("volume %" PRIu32 " was decoded from SeaweedFS's shards: %zu files, %" PRIu64 " bytes", v->id, d->count,
                 d->live_bytes);
    else if (a.why[0] != '\0')
        (void)snprintf(d->why, sizeof d->why, "%s", a.why);
    arrival_release(&a);
    return rc;
}

static int prepare(struct legacy_decoding *d, struct replica_placement *replication)
{
    const DfsPb__AdoptionRequest *q = d->call->request;
    struct legacy_volume *v = d->volume;

    if (v == NULL || v->unusable != NULL) {
        (void)snprintf(d->why, sizeof d->why, "%s", v == NULL ? "it has no shards here" : v->unusable);
        return DFS_ENOTFOUND;
    }
    legacy_holders_update(d->table, v, 0);
    if (!atomic_load(&v->ready) || atomic_load(&v->superseded))
        return DFS_ESTALE;
    int rc = legacy_holders_collect_all(d->table, v, q->holders, q->n_holders, d->why);
    if (rc == 0)
        rc = legacy_decoding_begin(d);
    return rc != 0 ? rc : choose_replication(d, replication);
}

static int decode(struct rpc *c, DfsPb__EncodedVolume *encoded)
{
    const DfsPb__AdoptionRequest *q = c->request;
    struct legacy_decoding d = {.table = c->arg, .volume = legacy_table_get(c->arg, q->volume_id), .call = c};
    struct replica_placement replication;
    int rc = prepare(&d, &replication);

    if (rc == 0)
        rc = q->step == DFS_PB__ADOPTION_STEP__ADOPTION_CHECK ? legacy_decoding_run(&d, NULL) : make_replica(&d, replication);
    encoded->dat_bytes = d.dat_bytes;
    encoded->compact_revision = d.superblock.compact_revision;
    legacy_decoding_release(&d);
    legacy_volume_unref(d.volume);
    return rc != 0 && d.why[0] != '\0' ? rpc_fail(c, rc, "%s", d.why) : rc;
}

/* ---- the other steps, which hold files_lock ---- */

/* It reads the file, because the store does not open a .dat beside a journal of deletes. */
static int describe_replica(struct store *s, const struct volume_info *info, const struct legacy_volume *v,
                            DfsPb__EncodedVolume *out)
{
    char path[LEGACY_PATH_MAX], head[SUPERBLOCK_BYTES];
    struct superblock sb;
    int fd = -1;

    out->dat_bytes = info->dat_bytes;
    out->compact_revision = info->compact_revision;
    if ((info->no_write & (VOLUME_BROKEN | VOLUME_LOADING)) == 0)
        return 0;
    if (v == NULL)
        return DFS_ECORRUPT;
    int rc = store_legacy_path(s, (struct legacy_place){(uint8_t)info->location_index, false}, v->base, ".dat", path);
    if (rc == 0)
        rc = disk_open(path, O_RDONLY, &fd);
    if (rc == 0)
        rc = disk_size(fd, &out->dat_bytes);
    if (rc == 0)
        rc = disk_read(fd, head, sizeof head, 0, NULL);
    if (rc == 0 && (rc = superblock_decode(bytes_of(head, sizeof head), &sb)) == 0)
        out->compact_revision = sb.compact_revision;
    disk_close(&fd);
    return rc;
}

/* Every put and delete makes a .dat longer, until a vacuum changes its revision. */
static int set_aside(struct rpc *c, const struct legacy_volume *v)
{
    const DfsPb__AdoptionRequest *q = c->request;
    struct store *s = ((struct legacy_shards *)c->arg)->deps.store;
    DfsPb__EncodedVolume local = DFS_PB__ENCODED_VOLUME__INIT;
    struct volume_info info;

    if (q->encoded == NULL)
        return DFS_EINVAL;
    if (v != NULL && v->held) /* the replica was decoded from the shards */
        return DFS_ESTALE;
    if (!store_volume_info(s, q->volume_id, &info))
        return 0;
    int rc = describe_replica(s, &info, v, &local);
    if (rc == 0 && (local.dat_bytes > q->encoded->dat_bytes || local.compact_revision != q->encoded->compact_revision))
        return rpc_fail(c, DFS_EDENIED, "its .dat there has changed since the shards were made: remove either it or the shards");
    return rc != 0 ? rc : store_quarantine(s, q->volume_id);
}

/* A replica beside shards that are in place is older than they are, and must not become writable when they go. */
static int hold(struct legacy_shards *shards, struct legacy_volume *v)
{
    int rc = v->in_place ? store_quarantine(v->store, v->id) : 0;

    if (rc != 0 && rc != DFS_ENOVOLUME)
        return rc;
    atomic_store(&v->superseded, true);
    pthread_mutex_lock(&v->sync_lock);
    rc = store_legacy_hold(v->store, v->id);
    pthread_mutex_unlock(&v->sync_lock);
    if (rc == 0 && v->in_place)
        rc = store_quarantine_leftovers(v->store, v->id);
    return reload_locked(shards, v->id, rc);
}

static int open_replica(struct store *s, const DfsPb__AdoptionRequest *q)
{
    struct replica_placement replication;
    int rc = q->replication[0] != '\0' ? replica_placement_parse(bytes_str(q->replication), &replication) : DFS_EINVAL;

    if (rc == 0)
        rc = store_configure(s, q->volume_id, replication);
    return rc != 0 ? rc : store_mark(s, q->volume_id, VOLUME_MARK_NONE, true);
}

static int remove_closed_mark(struct legacy_shards *shards, const struct legacy_volume *v)
{
    char path[LEGACY_PATH_MAX];
    int rc = store_legacy_path(v->store, v->closed_at, v->base, LEGACY_CLOSED_SUFFIX, path);

    return reload_locked(shards, v->id, rc != 0 ? rc : disk_unlink(path));
}

static int retire(struct legacy_shards *shards, struct legacy_volume *v)
{
    int rc = v->in_place ? hold(shards, v) : 0;

    if (rc == 0)
        rc = reload_locked(shards, v->id, store_legacy_retire(v->store, v->id));
    if (rc == 0)
        log_info("SeaweedFS's shards of volume %" PRIu32 " were moved to the trash", v->id);
    return rc;
}

static int change_files(struct rpc *c)
{
    const DfsPb__AdoptionRequest *q = c->request;
    struct legacy_shards *shards = c->arg;
    int rc = DFS_EUNSUPPORTED;

    pthread_mutex_lock(&shards->files_lock);
    struct legacy_volume *v = legacy_table_get(shards, q->volume_id);
    if (q->step == DFS_PB__ADOPTION_STEP__ADOPTION_SET_ASIDE)
        rc = set_aside(c, v);
    else if (q->step == DFS_PB__ADOPTION_STEP__ADOPTION_HOLD)
        rc = v != NULL ? hold(shards, v) : 0;
    else if (q->step == DFS_PB__ADOPTION_STEP__ADOPTION_OPEN)
        rc = open_replica(shards->deps.store, q);
    else if (q->step == DFS_PB__ADOPTION_STEP__ADOPTION_OPENED)
        rc = v != NULL && v->closed ? remove_closed_mark(shards, v) : 0;
    else if (q->step == DFS_PB__ADOPTION_STEP__ADOPTION_RETIRE)
        rc = v != NULL ? retire(shards, v) : 0;
    legacy_volume_unref(v);
    pthread_mutex_unlock(&shards->files_lock);
    return rc;
}

static int step(struct rpc *c)
{
    const DfsPb__AdoptionRequest *q = c->request;
    const struct legacy_shards *shards = c->arg;
    DfsPb__AdoptionResponse m = DFS_PB__ADOPTION_RESPONSE__INIT;
    DfsPb__EncodedVolume encoded = DFS_PB__ENCODED_VOLUME__INIT;
    bool decodes = q->step == DFS_PB__ADOPTION_STEP__ADOPTION_CHECK || q->step == DFS_PB__ADOPTION_STEP__ADOPTION_DECODE;

    if (!atomic_load(&shards->complete) || store_loading(shards->deps.store))
        return rpc_fail(c, DFS_ELOADING, "the server has not listed all its data directories");
    int rc = decodes ? decode(c, &encoded) : change_files(c);
    m.encoded = decodes ? &encoded : NULL;
    return rc != 0 ? rc : rpc_send(c, &m.base);
}

const struct rpc_method adoption_calls[] = {
    {"/dfs_pb.Adoption/Step", PERM_SERVER, RPC_WRITES, RPC_ON_THREAD, &dfs_pb__adoption_request__descriptor, step, 0},
    {0},
};

int legacy_shards_delete_collection(struct legacy_shards *shards, struct bytes collection)
{
    struct legacy_volume *v;
    int rc = 0;

    if (!atomic_load(&shards->any) && atomic_load(&shards->scanned))
        return 0;
    pthread_mutex_lock(&shards->files_lock);
    if (!atomic_load(&shards->scanned))
        rc = legacy_table_load_locked(shards, 0);
    for (uint32_t id = 0; (v = legacy_table_next(shards, id)) != NULL; legacy_volume_unref(v)) {
        int one = collection_name_is(collection, v->collection) ? retire(shards, v) : 0;

        id = v->id;
        rc = rc != 0 ? rc : one;
    }
    pthread_mutex_unlock(&shards->files_lock);
    return rc;
}
