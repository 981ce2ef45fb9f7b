/* Serves the calls that list, read, restore and purge deleted versions and volumes. */
#include "volume/undelete/trash_calls.h"

#include <stdlib.h>

#include "needle/err.h"
#include "net/client/manifest.h"
#include "net/clock/cluster_clock.h"
#include "net/pb/trash.pb-c.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "volume/base/budget.h"
#include "volume/base/collection_limits.h"
#include "volume/engine/lifetime_stamp.h"
#include "volume/engine/store_quarantine.h"
#include "volume/engine/store_shards.h"
#include "volume/engine/store_slots.h"
#include "volume/engine/trash/trash.h"
#include "volume/grpc/access.h"
#include "volume/grpc/calls.h"
#include "volume/http/handlers.h"
#include "volume/maintenance/auto_vacuum.h"
#include "volume/sets/sets.h"
#include "volume/sets/shard_sets.h"
#include "volume/undelete/restore.h"

#define PAGE_ROWS 256u
#define REQUEST_BYTES_MAX (8u << 20)
/* A comparison by a peer blocks a vacuum briefly. */
#define VACUUM_TRIES 40
#define VACUUM_PAUSE_MS 500u
/* A disk that has hung stays marked a little longer. */
#define MOUNT_TRIES    50
#define MOUNT_PAUSE_MS 200u
/* A holder learns of a retirement a little later than the caller of a purge. */
#define RETIREMENT_TRIES    150
#define RETIREMENT_PAUSE_MS 200u
#define BACKFILL_TRIES               150
#define BACKFILL_TRIES_WITHOUT_SPACE 10
#define BACKFILL_PAUSE_MS            200u

static int with_rows(struct rpc *c, int (*use)(struct rpc *c, const DfsPb__TrashRequest *q, struct version_list *rows))
{
    const DfsPb__TrashRequest *q = c->request;
    struct version_list rows = {0};
    int rc = file_version_each(bytes_in(q->versions), version_list_add, &rows);

    if (rc == 0)
        rc = use(c, q, &rows);
    free(rows.v);
    return access_failed(c, q->volume_id, rc);
}

/* Returns NULL if the request lists no versions, which means all of them. */
static const struct version_list *named(struct version_list *rows)
{
    if (rows->count == 0)
        return NULL;
    version_list_sort(rows);
    return rows;
}

static int send_data(struct rpc *c, const void *data, size_t n)
{
    DfsPb__TrashResponse m = DFS_PB__TRASH_RESPONSE__INIT;

    m.data = binary_of(bytes_of(data, n));
    return rpc_send(c, &m.base);
}

/* ---- volumes ---- */

/* No timestamp could follow a jump ahead by a year while that was doubted.  The trash omits such a step for as long
 * as it keeps the deletions of that time. */
static uint64_t deletion_time_ns(struct rpc *c)
{
    uint64_t kept_ns = (uint64_t)(deps_of(c)->data->node->o.undo_days * 86400) * NS_PER_S;
    uint64_t trash_time_ns = cluster_clock_expiry_for_ns(kept_ns);
    uint64_t latest_ns = clock_latest_ns();

    return latest_ns > trash_time_ns + LIFETIME_STAMP_AHEAD_MAX_NS ? trash_time_ns : latest_ns;
}

static int send_files(struct rpc *c, const struct trash_volume *v, bool is_shard)
{
    DfsPb__TrashVolume m = DFS_PB__TRASH_VOLUME__INIT;

    m.id = v->id;
    m.collection = (char *)(uintptr_t)v->collection;
    m.dropped_ns = v->dropped_ns;
    m.newest_ns = v->newest_ns;
    m.digest = v->digest;
    m.files = v->files;
    m.is_clean = is_shard;
    m.deletion_time_ns = deletion_time_ns(c);
    m.is_s3 = collection_holds_content(store_collection_role(deps_of(c)->store, v->collection));
    return rpc_send(c, &m.base);
}

static int send_kept(void *c, const struct trash_volume *v)
{
    return send_files(c, v, false);
}

static int send_unserved(struct rpc *c, uint32_t volume_id, const char *file_name)
{
    const char *end = strrchr(file_name, '_');
    struct trash_volume v = {.id = volume_id};

    if (end != NULL)
        (void)collection_name_text(bytes_of(file_name, (size_t)(end - file_name)), v.collection);
    return send_kept(c, &v);
}

static int send_all_shards(struct rpc *c)
{
    struct shard_file_info *shards = NULL;
    uint32_t count = 0;
    int rc = store_shards_list(deps_of(c)->store, SHARD_ANY_DIR, &shards, &count);

    for (uint32_t i = 0; i < count && rc == 0; i++) {
        struct trash_volume v = {.id = shards[i].volume_id};

        store_shard_collection(deps_of(c)->store, shards[i].place, v.collection);
        if (v.id != 0 && shards[i].state != SHARD_FILE_FOREIGN)
            rc = send_files(c, &v, true);
    }
    free(shards);
    return rc;
}

static int send_all_unserved(struct rpc *c)
{
    struct quarantined *quarantined = NULL;
    struct taken_id *taken = NULL;
    uint32_t quarantined_count = 0, taken_count = 0;
    int rc = store_list_quarantined(deps_of(c)->store, &quarantined, &quarantined_count);

    if (rc == 0)
        rc = store_taken_ids(deps_of(c)->store, &taken, &taken_count);
    for (uint32_t i = 0; i < quarantined_count && rc == 0; i++)
        rc = send_unserved(c, quarantined[i].volume_id, quarantined[i].prefix);
    for (uint32_t i = 0; i < taken_count && rc == 0; i++)
        rc = send_unserved(c, taken[i].id, taken[i].name);
    free(quarantined);
    free(taken);
    if (rc == 0)
        rc = send_all_shards(c);
    return rc == 0 ? trash_each_volume(deps_of(c)->store, send_kept, c) : rc;
}

static int run_volumes(struct rpc *c)
{
    struct volume_info *all = NULL;
    uint32_t count = 0;
    uint64_t now_s = clock_wall_s();
    int rc = store_snapshot(deps_of(c)->store, &all, &count);

    for (uint32_t i = 0; i < count && rc == 0; i++) {
        DfsPb__TrashVolume m = DFS_PB__TRASH_VOLUME__INIT;
        struct set_view set;

        sets_view(deps_of(c)->sets, all[i].id, &set);
        m.id = all[i].id;
        m.collection = all[i].collection;
        m.served = true;
        m.is_clean = all[i].delete_count == 0 && all[i].cut_bytes == 0;
        m.quiet_s = all[i].cut_bytes == 0 ? now_s - min_u64(now_s, all[i].last_modified_s) : 0; /* so every purge takes those */
        m.deletion_time_ns = deletion_time_ns(c);
        m.is_s3 = collection_holds_content(all[i].role);
        m.member = set.role != SET_OUTSIDE && set.role != SET_BACKFILLING;
        rc = rpc_send(c, &m.base);
    }
    free(all);
    return rc == 0 ? send_all_unserved(c) : rc;
}

static int run_return(struct rpc *c)
{
    const DfsPb__TrashRequest *q = c->request;
    int rc = q->volume_id == 0 ? DFS_EINVAL : trash_restore_volume(deps_of(c)->store, q->volume_id, q->time_ns);

    if (rc == DFS_EUNAVAILABLE)
        return rpc_fail(c, rc, "the disk of volume %u is not in service", q->volume_id);
    if (rc != 0)
        return access_failed(c, q->volume_id, rc);
    rc = store_mount(deps_of(c)->store, q->volume_id);
    for (int i = 0; rc == DFS_ENOVOLUME && i < MOUNT_TRIES; i++) {
        clock_sleep_ms(MOUNT_PAUSE_MS);
        rc = store_mount(deps_of(c)->store, q->volume_id);
    }
    if (rc == DFS_ENOVOLUME)
        return rpc_fail(c, rc, "volume %u has left the trash, but its disk hangs; restart that server once it works", q->volume_id);
    if (rc != 0)
        return access_failed(c, q->volume_id, rc);
    log_info("restored the deleted volume %u", q->volume_id);
    return rpc_send(c, NULL);
}

/* A call may arrive after the ttl was raised or removed, so it must agree with what the leader has sent last. */
static int run_expire(struct rpc *c)
{
    const DfsPb__ExpireRequest *q = c->request;
    struct collection_limit limit;
    struct volume_info info;

    if (!store_volume_info(deps_of(c)->store, q->volume_id, &info)) {
        bool was_never_created = q->is_stale && !store_has_unserved(deps_of(c)->store, q->volume_id);

        return was_never_created ? rpc_send(c, NULL) : access_failed(c, q->volume_id, DFS_ENOVOLUME);
    }
    if (info.role != COLLECTION_USER || strcmp(info.collection, q->collection) != 0 ||
        !collection_limits_find(deps_of(c)->data->limits, info.collection, &limit) || ttl_is_none(limit.ttl) ||
        (uint64_t)ttl_minutes(limit.ttl) * 60 != q->ttl_s)
        return rpc_fail(c, DFS_EINVAL, "it does not know of this ttl for the collection '%.100s'", info.collection);
    struct expiry_terms terms = {q->cutoff_s, q->ttl_s, q->is_stale};
    int rc = store_expire_volume(deps_of(c)->store, q->volume_id, terms, q->apply);
    if (rc == DFS_EEXIST)
        return rpc_fail(c, rc, "by that server's clocks and records, it has a write that is younger than the ttl");
    if (rc == DFS_EBUSY)
        return rpc_fail(c, rc, "the replica is busy, damaged or write-protected");
    return rc != 0 ? access_failed(c, q->volume_id, rc) : rpc_send(c, NULL);
}

static int run_remove_empty(struct rpc *c)
{
    const DfsPb__RemoveEmptyRequest *q = c->request;
    DfsPb__RemoveEmptyResponse m = DFS_PB__REMOVE_EMPTY_RESPONSE__INIT;
    struct store *store = deps_of(c)->store;
    struct volume_info info;

    if (!store_volume_info(store, q->volume_id, &info))
        return access_failed(c, q->volume_id, DFS_ENOVOLUME);
    if (q->quiet_s == 0 || strcmp(info.collection, q->collection) != 0)
        return rpc_fail(c, DFS_EINVAL, "the request must have a quiet time, and the collection '%.100s'", info.collection);
    m.takes_slot = store_empty_takes_slot(store, &info);
    int rc = store_remove_empty(store, q->volume_id, q->quiet_s, q->apply);

    if (rc == DFS_EEXIST)
        return rpc_fail(c, rc, "volume %u has a file or a recent write", q->volume_id);
    if (rc == DFS_EBUSY)
        return rpc_fail(c, rc, "volume %u is busy, damaged, read-only or a gateway's", q->volume_id);
    if (rc != 0)
        return access_failed(c, q->volume_id, rc);
    return rpc_send(c, &m.base);
}

/* ---- versions ---- */

struct page {
    struct rpc *call;
    size_t used;
    uint8_t rows[PAGE_ROWS * VERSION_ENTRY_BYTES];
};

static int add_to_page(void *arg, const struct file_version *file)
{
    struct page *page = arg;

    file_version_encode(file, page->rows + page->used);
    page->used = (page->used + VERSION_ENTRY_BYTES) % sizeof page->rows;
    return page->used == 0 ? send_data(page->call, page->rows, sizeof page->rows) : 0;
}

static int list(struct rpc *c, const DfsPb__TrashRequest *q, struct version_list *rows)
{
    struct trash_query query = {q->volume_id, q->time_ns, q->any_age, named(rows)};
    struct page page = {.call = c};
    struct volume_info info;
    uint32_t generation;
    int rc = access_trash(c, q->volume_id, &generation);

    if (rc == 0 && query.keys != NULL && store_volume_info(deps_of(c)->store, q->volume_id, &info) &&
        collection_holds_journals(info.role))
        return rpc_fail(c, DFS_EINVAL, "it holds journals, which have no trash: use a disk's snapshots, or `dfs undo s3://BUCKET`");
    if (rc == 0)
        rc = trash_each(deps_of(c)->store, &query, add_to_page, &page);
    return rc == 0 ? send_data(c, page.rows, page.used) : rc;
}

static int run_list(struct rpc *c)
{
    return with_rows(c, list);
}

static int read_records(struct rpc *c, const DfsPb__TrashRequest *q, struct version_list *rows)
{
    struct trash_span span = {rows->v, rows->count, q->offset, q->length};
    struct volume_info info;

    if (span.n == 0 || span.n > TRASH_SPAN_BYTES)
        return DFS_EINVAL;
    if (!store_volume_info(deps_of(c)->store, q->volume_id, &info))
        return DFS_ENOVOLUME;
    char *buf = malloc(span.n);
    int rc = buf == NULL ? DFS_ENOMEM : budget_spend(deps_of(c)->budget, info.location_index, BUDGET_REPAIR, span.n);
    if (rc == 0)
        rc = trash_read(deps_of(c)->store, q->volume_id, &span, buf);
    if (rc == DFS_EUNAVAILABLE && info.shard_set != 0) /* a backfill must give up the trash, and not wait for the shards */
        rc = DFS_EIO;
    if (rc == 0)
        rc = send_data(c, buf, span.n);
    free(buf);
    return rc;
}

static int run_read(struct rpc *c)
{
    return with_rows(c, read_records);
}

static int send_chunks(struct rpc *c, const struct needle *n, struct bytes data)
{
    DfsPb__TrashResponse m = DFS_PB__TRASH_RESPONSE__INIT;
    struct manifest manifest;
    int rc = n->flags & NEEDLE_CHUNK_MANIFEST ? manifest_parse_stored(data, n->flags & NEEDLE_COMPRESSED, &manifest) : DFS_EPROTO;

    if (rc != 0)
        return rc == DFS_ENOMEM ? rc : rpc_send(c, NULL);
    m.chunks = calloc(manifest.count + 1, sizeof *m.chunks + FID_TEXT_MAX);
    for (; m.chunks != NULL && m.n_chunks < manifest.count; m.n_chunks++) {
        m.chunks[m.n_chunks] = (char *)(m.chunks + manifest.count) + m.n_chunks * FID_TEXT_MAX;
        fid_format(&manifest.chunks[m.n_chunks].fid, m.chunks[m.n_chunks]);
    }
    rc = m.chunks != NULL ? rpc_send(c, &m.base) : DFS_ENOMEM;
    free(m.chunks);
    manifest_release(&manifest);
    return rc;
}

static int run_chunks(struct rpc *c)
{
    return restore_read(c, send_chunks);
}

static int run_restore(struct rpc *c)
{
    return restore_read(c, restore_write);
}

/* ---- purge ---- */

static int while_wanted(void *c, uint64_t)
{
    return rpc_gone(c) ? DFS_ECANCELLED : 0;
}

static int vacuum(struct rpc *c, uint32_t volume_id)
{
    struct vacuum_outcome out = {0};
    int rc = DFS_EBUSY;

    for (int i = 0; i < VACUUM_TRIES && rc == DFS_EBUSY && (i == 0 || rpc_sleep(c, VACUUM_PAUSE_MS) == 0); i++) {
        uint64_t token = rand_u64() | 1;

        rc = auto_vacuum_compact(deps_of(c)->auto_vacuum, volume_id, token, while_wanted, c, &out);
        if (rc == 0)
            rc = store_vacuum_commit(deps_of(c)->store, volume_id, token, &out);
    }
    return rc == 0 ? 0 : rpc_fail(c, rc, "cannot vacuum volume %u: %s", volume_id, out.why[0] != '\0' ? out.why : dfs_err_text(rc));
}

static bool is_fresh(const DfsPb__TrashRequest *q, uint64_t shard_set)
{
    for (size_t i = 0; i < q->n_fresh_shard_sets; i++)
        if (q->fresh_shard_sets[i] == shard_set)
            return true;
    return false;
}

/* An unfinished file has no manifest yet, so only its shard set tells whose bytes it holds.  That of a dropped set is removed. */
static bool has_unfinished_shard(struct rpc *c, const DfsPb__TrashRequest *q)
{
    struct store *store = deps_of(c)->store;
    struct shard_place places[SHARDS_UNFINISHED_MAX];
    struct shard_set_info set;
    bool found = false;

    for (uint32_t dir = 0; dir < store_location_count(store); dir++) {
        uint32_t count = store_shards_unfinished(store, dir, 0, places);

        for (const struct shard_place *p = places; p < places + count; p++) {
            if (!sets_find_shard_set(deps_of(c)->sets, p->set_id, &set) || set.deleted)
                found |= store_shard_abandon(store, *p) != 0;
            else
                found |= set.volume_id == q->volume_id && !is_fresh(q, p->set_id);
        }
    }
    return found;
}

/* DFS_EEXIST: a shard that may hold purged bytes is in place, or the directories have not been listed yet. */
static int check_shards_are_fresh(struct store *store, const DfsPb__TrashRequest *q)
{
    struct shard_file_info *shards = NULL;
    uint32_t count = 0;
    int rc = store_shards_loaded(store) ? store_shards_list(store, SHARD_ANY_DIR, &shards, &count) : DFS_EEXIST;

    for (uint32_t i = 0; i < count && rc == 0; i++)
        if (shards[i].volume_id == q->volume_id && shards[i].state != SHARD_FILE_FOREIGN && !is_fresh(q, shards[i].place.set_id))
            rc = DFS_EEXIST;
    free(shards);
    return rc;
}

static int await_retirement(struct rpc *c, const DfsPb__TrashRequest *q)
{
    int rc = DFS_EEXIST;

    for (int i = 0; i < RETIREMENT_TRIES && rc == DFS_EEXIST && (i == 0 || rpc_sleep(c, RETIREMENT_PAUSE_MS) == 0); i++)
        rc = has_unfinished_shard(c, q) ? DFS_EEXIST : check_shards_are_fresh(deps_of(c)->store, q);
    return rc == DFS_EEXIST ? rpc_fail(c, DFS_EBUSY, "volume %u still has earlier shards here: purge again", q->volume_id) : rc;
}

static bool is_backfilling(struct rpc *c, uint32_t volume_id)
{
    struct set_view set;

    sets_view(deps_of(c)->sets, volume_id, &set);
    return set.role == SET_BACKFILLING;
}

static bool is_low_on_space(struct rpc *c, uint32_t volume_id)
{
    struct volume_facts v;

    return store_volume_facts(deps_of(c)->store, volume_id, &v) && (v.no_write & VOLUME_DISK_LOW) != 0;
}

/* A stale replica on a full disk can catch up only with the space that a vacuum frees.  If its own vacuum is not enough, the purge
 * must go on to the other volumes. */
static int await_backfill(struct rpc *c, const struct volume_info *info)
{
    int rc = is_backfilling(c, info->id) && is_low_on_space(c, info->id) && info->shard_set == 0 ? vacuum(c, info->id) : 0;

    for (int i = 0; i < BACKFILL_TRIES && rc == 0 && is_backfilling(c, info->id) && rpc_sleep(c, BACKFILL_PAUSE_MS) == 0; i++)
        if (i >= BACKFILL_TRIES_WITHOUT_SPACE && is_low_on_space(c, info->id))
            return rpc_fail(c, DFS_ENOSPC, "the replica of volume %u is stale and lacks the space to catch up: purge again later",
                            info->id);
    return rc;
}

/* A replica that is not complete may still have the file as live, or be about to fetch it. */
static int purge_served(struct rpc *c, uint32_t volume_id)
{
    struct volume_info info;
    uint32_t generation;

    if (!store_volume_info(deps_of(c)->store, volume_id, &info))
        return store_has_unserved(deps_of(c)->store, volume_id) ? rpc_fail(c, DFS_EBUSY, "volume %u is not mounted", volume_id) : 0;
    int rc = await_backfill(c, &info);
    if (rc == 0)
        rc = access_whole(c, volume_id, &generation);
    if (rc != 0 || info.shard_set == 0)
        return rc != 0 ? rc : vacuum(c, volume_id);
    /* The conversion to a fresh shard set has done what a vacuum does. */
    if (is_fresh(c->request, info.shard_set))
        return 0;
    return rpc_fail(c, DFS_EBUSY, "volume %u is erasure coded, and has not been encoded again: purge again", volume_id);
}

static int purge_quarantined(struct store *store, uint32_t volume_id)
{
    struct quarantined *all = NULL;
    uint32_t count = 0;
    int rc = store_list_quarantined(store, &all, &count);

    for (uint32_t i = 0; i < count && rc == 0; i++)
        if (all[i].volume_id == volume_id)
            rc = store_remove_quarantined(store, &all[i]);
    free(all);
    return rc;
}

static int purge(struct rpc *c, const DfsPb__TrashRequest *q, struct version_list *rows)
{
    int rc = purge_served(c, q->volume_id);

    if (rc == 0)
        rc = await_retirement(c, q);
    if (rc == 0)
        rc = purge_quarantined(deps_of(c)->store, q->volume_id);
    if (rc == 0)
        rc = trash_purge(deps_of(c)->store, q->volume_id, named(rows));
    if (rc == DFS_EEXIST)
        return rpc_fail(c, rc, "volume %u has files that are not in use: remove those that /status lists under TakenIds",
                        q->volume_id);
    if (rc != 0)
        return rc;
    log_info("volume %u: purged the old versions of %s files", q->volume_id, q->versions.len > 0 ? "some" : "all");
    return rpc_send(c, NULL);
}

static int run_purge(struct rpc *c)
{
    return with_rows(c, purge);
}

#define ASKED &dfs_pb__trash_request__descriptor

const struct rpc_method trash_calls[] = {
    {TRASH_SERVICE "Volumes", PERM_ADMIN, RPC_LOOKS, RPC_ON_THREAD, ASKED, run_volumes, REQUEST_BYTES_MAX},
    {TRASH_SERVICE "List", PERM_ADMIN, RPC_LOOKS, RPC_ON_THREAD, ASKED, run_list, REQUEST_BYTES_MAX},
    {TRASH_SERVICE "ListForSister", PERM_SERVER, RPC_LOOKS, RPC_ON_THREAD, ASKED, run_list, REQUEST_BYTES_MAX},
    {TRASH_SERVICE "Read", PERM_SERVER, RPC_LOOKS, RPC_ON_THREAD, ASKED, run_read, REQUEST_BYTES_MAX},
    {TRASH_SERVICE "Chunks", PERM_ADMIN, RPC_LOOKS, RPC_ON_THREAD, ASKED, run_chunks, REQUEST_BYTES_MAX},
    {TRASH_SERVICE "Restore", PERM_ADMIN, RPC_WRITES, RPC_ON_THREAD, ASKED, run_restore, REQUEST_BYTES_MAX},
    {TRASH_SERVICE "Return", PERM_ADMIN, RPC_WRITES, RPC_ON_THREAD, ASKED, run_return, REQUEST_BYTES_MAX},
    {TRASH_SERVICE "Expire", PERM_ADMIN, RPC_CHANGES, RPC_ON_STORE, &dfs_pb__expire_request__descriptor, run_expire, 0},
    {TRASH_SERVICE "RemoveEmpty", PERM_ADMIN, RPC_CHANGES, RPC_ON_STORE, &dfs_pb__remove_empty_request__descriptor,
     run_remove_empty, 0},
    {TRASH_SERVICE "Purge", PERM_ADMIN, RPC_WRITES, RPC_ON_THREAD, ASKED, run_purge, REQUEST_BYTES_MAX},
    {0},
};
