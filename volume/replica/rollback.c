/* Restores the previous version of a file after a replicated write has failed on one of the replicas.
 *
 * Volumes are append-only, so a rollback is another write. It stores the previous version again with a newer timestamp, or a
 * tombstone if there was none. The rollback names the timestamps of the failed write, and a replica that has another version by
 * then ignores it.
 *
 *   1. rollback_prepare() reads the previous version before the write is first sent. A small version is copied to memory. For a
 *      large one, the read only stays open.
 *   2. rollback() decides whether restoring is safe. If it is, a large version is read back now, or fetched if it is erasure-coded.
 *   3. rollback_all() queues a rollback for each peer that may have the write (replica_call.h), and writes the local one. The
 *      client's error waits only for the local rollback.
 *
 * A rollback must never remove an acknowledged version, or spread a wrong one. In any doubt the failed write therefore stays, which
 * give_up_before() logs. An error thus does not promise that nothing was stored.
 *
 * The state is in struct replicated_write, where "before" means the previous version. The code runs on the write's loop, except for
 * the functions run_*(), which run on the work pool.
 *
 * Terms: the *peers* are the servers of the other replicas. A *tombstone* is the record of a delete. A replica set is *managed* if
 * its writes name its version number (w->generation is not 0); background repair then makes its replicas equal. */
#include "volume/replica/rollback.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/engine/store_coded.h"
#include "volume/engine/store_replica.h"
#include "volume/http/request_tenant.h"
#include "volume/replica/replica_call.h"

/* ---- the memory limit for versions that are read back ---- */
static _Atomic uint64_t spill_bytes;

/* Reserves n bytes of the memory limit REPLICA_SPILL_BYTES_MAX, and returns whether there was room. A version that exceeds the
 * limit is allowed if it is the only one. */
static bool spill_take(uint64_t n)
{
    uint64_t before = atomic_fetch_add(&spill_bytes, n);
    if (before == 0 || before + n <= REPLICA_SPILL_BYTES_MAX)
        return true;
    atomic_fetch_sub(&spill_bytes, n);
    return false;
}

static void spill_give(uint64_t n)
{
    atomic_fetch_sub(&spill_bytes, n);
}

/* ---- the previous version ---- */
/* Notes that a previous version exists. A small one is copied, because the read's buffer may be reused once control returns to the
 * event loop. */
static int keep_before(struct replicated_write *w)
{
    struct needle *n = &w->before.needle;
    w->had_before = true;
    w->fid.cookie = n->cookie; /* the rollback needs the file id's stored cookie, which a trusted delete may omit */
    if (!w->before.in_memory || w->before.meta_only)
        return 0;
    w->before_copy = malloc(w->before.data.n + n->name.n + n->mime.n + n->pairs.n + 1);
    if (w->before_copy == NULL)
        return DFS_ENOMEM;
    char *at = w->before_copy;
    struct bytes *views[] = {&w->before.data, &n->name, &n->mime, &n->pairs};
    for (size_t i = 0; i < ARRAY_LEN(views); i++) {
        if (views[i]->n > 0)
            memcpy(at, views[i]->p, views[i]->n);
        views[i]->p = at;
        at += views[i]->n;
    }
    return 0;
}

/* Ends rollback_prepare() with the result of its read. A missing or unreadable version does not stop the write. */
static void before_known(struct replicated_write *w, int rc)
{
    if (rc == 0)
        rc = keep_before(w);
    else if (rc == DFS_ENOTFOUND)
        rc = 0;
    else if (rc == DFS_ECOOKIE && w->is_delete)
        rc = DFS_ENOTFOUND;
    else if (rc == DFS_ECORRUPT || rc == DFS_EIO)
        rc = 0, w->before_unread = true; /* the write goes on, because it makes the file readable again */
    w->step_done(w, rc);
}

static void on_before(struct needle_read *r, int rc)
{
    before_known(CONTAINER_OF(r, struct replicated_write, before), rc);
}

/* Whether the write is a delete by a gateway (a server that keeps its own data in volumes) in a managed set. Such a delete is never
 * rolled back, because a gateway deletes only garbage, and repeats a delete that failed. Restoring the record would gain nothing,
 * and preparing for that would read all the data that is ever deleted. */
static bool is_final_delete(const struct replicated_write *w)
{
    struct volume_facts v;
    return w->is_delete && w->generation != 0 && store_volume_facts(w->l->data->store, w->fid.volume_id, &v) &&
           v.role != COLLECTION_USER;
}

void rollback_prepare(struct replicated_write *w, void (*done)(struct replicated_write *w, int rc))
{
    w->step_done = done;
    w->before.store = w->l->data->store;
    w->before.loop = w->l->loop;
    w->before.fid = w->fid;
    w->before.tenant = request_tenant_id(w->request);
    w->before.skip_cookie = w->asked.any_cookie;
    w->before.meta_only = is_final_delete(w);
    w->before.cookie_only = w->before.meta_only;
    w->before.done = on_before;
    w->before_open = true;
    int rc = needle_read_start(&w->before);
    if (rc != DFS_EAGAIN)
        before_known(w, rc);
}

void rollback_release(struct replicated_write *w)
{
    if (w->before_open)
        needle_read_release(&w->before);
    if (w->before_bytes != 0)
        spill_give(w->before_bytes);
    free(w->before_copy);
    stage_free(w->rollback_stage);
}

/* ---- rolling back ---- */
static struct replica_params rollback_terms(const struct replicated_write *w)
{
    return (struct replica_params){
        .durability = w->asked.durability,
        .stamp_ns = stamps_next(w->l->data->stamps),
        .generation = w->generation,
        .explicit_ts = w->had_before,
        .undo = w->tried,
    };
}

/* Queues a rollback for each peer that the write may have changed. */
static void rollback_replicas(struct replicated_write *w, struct replica_params terms)
{
    char target[REPLICA_TARGET_MAX];
    bool restore = w->had_before;
    terms.durability = DURABILITY_GROUP;
    size_t n = replica_target(&w->fid, restore ? &w->before.needle : NULL, &terms, target);
    for (uint32_t i = 0; i < w->replica_count; i++) {
        struct replica_call *t = &w->replicas[i];
        if (replica_call_did_nothing(t))
            continue;
        if (!restore && t->had_other) { /* only the peer had a previous version, so a rollback would leave it nothing */
            server_metrics_event(&w->l->data->metrics, EVENT_UNDO_LOST);
            log_error("%s keeps the new version of %u,%" PRIx64 ": it had a previous version, which this server lacks", t->url,
                      w->fid.volume_id, w->fid.key);
            continue;
        }
        server_metrics_event(&w->l->data->metrics, EVENT_UNDO);
        rollback_queue_add(w->l->rollbacks, t, bytes_of(target, n), restore ? &w->before.needle : NULL,
                           restore ? w->before.data : BYTES_NONE);
    }
}

static void on_local_rolled_back(struct late_write *late, int rc)
{
    struct replicated_write *w = CONTAINER_OF(late, struct replicated_write, local);
    /* Log a failure, unless the file is gone or the replica has a newer version or generation: then no rollback is needed. */
    if (rc != 0 && rc != DFS_ENOTFOUND && rc != DFS_ESTALE && rc != DFS_EVERSION) {
        server_metrics_event(&w->l->data->metrics, EVENT_UNDO_LOST);
        log_error("cannot roll back %u,%" PRIx64 ": %s", w->fid.volume_id, w->fid.key, dfs_err_text(rc));
    }
    w->step_done(w, w->rc);
}

static void rollback_local(struct replicated_write *w, int rc)
{
    server_metrics_event(&w->l->data->metrics, EVENT_UNDO);
    if (rc == 0)
        rc = late_write_start(&w->local);
    if (rc != 0)
        on_local_rolled_back(&w->local, rc);
}

/* Copies the previous version into a stage, which is the form in which the engine takes a body, and then writes it locally. */
static void stage_before(void *arg)
{
    struct replicated_write *w = arg;
    struct bytes data = w->before.data;
    size_t taken = 0;
    int rc = 0;
    if (w->rollback_stage == NULL)
        rc = stage_new(w->l->data->store, w->fid.volume_id, w->l->loop, true, UINT64_MAX, stage_before, w, &w->rollback_stage);
    if (rc == 0 && w->before_pos < data.n) {
        rc = stage_append(w->rollback_stage, bytes_of(data.p + w->before_pos, data.n - w->before_pos), &taken);
        w->before_pos = rc == 0 ? data.n : w->before_pos + taken;
    }
    if (rc == 0)
        rc = stage_finish(w->rollback_stage);
    if (rc == DFS_EAGAIN)
        return; /* called again when there is room */
    w->local.w.stage = w->rollback_stage;
    rollback_local(w, rc);
}

static bool may_be_on_a_replica(const struct replicated_write *w)
{
    for (uint32_t i = 0; i < w->replica_count; i++)
        if (!replica_call_did_nothing(&w->replicas[i]))
            return true;
    return false;
}

static bool may_involve_seaweedfs(const struct replicated_write *w)
{
    for (uint32_t i = 0; i < w->replica_count; i++)
        if (replica_call_may_be_seaweedfs(&w->replicas[i]))
            return true;
    return false;
}

/* Rolls the write back: on the peers through the rollback queue, and locally at once. */
static void rollback_all(struct replicated_write *w)
{
    struct data_path *s = w->l->data;
    struct replica_params terms = rollback_terms(w);
    struct needle_write *n = &w->local.w;
    rollback_replicas(w, terms);
    if (!w->local_was_done || (w->is_delete && !w->had_before)) {
        w->step_done(w, w->rc);
        return;
    }
    memset(&w->local, 0, sizeof w->local);
    n->store = s->store;
    n->loop = w->l->loop;
    n->fid = w->fid;
    n->is_delete = !w->had_before;
    n->privileged = true;
    replica_params_apply(&terms, n);
    w->local.done = on_local_rolled_back;
    if (!w->had_before) {
        rollback_local(w, 0);
        return;
    }
    n->meta = w->before.needle;
    w->before_pos = 0;
    if (w->before.data.n == 0)
        rollback_local(w, 0);
    else
        stage_before(w);
}

static void read_back(struct replicated_write *w, int rc);

static void run_read_back(struct work *work)
{
    struct replicated_write *w = CONTAINER_OF(work, struct replicated_write, work);
    struct http_piece *p = &w->before_piece;
    w->before_crc = crc32c(w->before_crc, w->before_copy + w->before_pos, p->mem.n);
}

static void done_read_back(struct work *work)
{
    struct replicated_write *w = CONTAINER_OF(work, struct replicated_write, work);
    w->before_pos += w->before_piece.mem.n;
    read_back(w, 0);
}

static void on_read_back(struct needle_read *r, int rc)
{
    read_back(CONTAINER_OF(r, struct replicated_write, before), rc);
}

/* Ends the write without a rollback, and logs why. */
static void give_up_before(struct replicated_write *w, const char *why)
{
    server_metrics_event(&w->l->data->metrics, EVENT_UNDO_LOST);
    log_warning("the previous version of %u,%" PRIx64 " cannot be restored (%s): %s", w->fid.volume_id, w->fid.key, why,
                w->generation != 0 ? "the replicas will converge on the latest version" : "replicas differ until repaired");
    w->step_done(w, w->rc);
}

/* Reads a large previous version into memory piece by piece, verifies its checksum, and rolls back. Compaction ("vacuum") cannot
 * have moved the record since rollback_prepare(), because the open read keeps the data file that contains it. */
static void read_back(struct replicated_write *w, int rc)
{
    uint64_t all = w->before.needle.data_bytes;
    if (rc == 0 && w->before_pos < all) {
        struct http_piece *p = &w->before_piece;
        uint64_t left = all - w->before_pos;
        if (w->l->data->pool == NULL) {
            give_up_before(w, "the server is stopping");
            return;
        }
        rc = needle_read_piece(&w->before, w->before_pos, left < CHUNK_BYTES ? left : CHUNK_BYTES, p);
        if (rc == DFS_EAGAIN)
            return;
        if (rc == 0) { /* the work pool computes the checksum, and the loop serves other requests meanwhile */
            memcpy(w->before_copy + w->before_pos, p->mem.p, p->mem.n);
            w->work = (struct work){.loop = w->l->loop, .privileged = true, .run = run_read_back, .done = done_read_back};
            work_submit(w->l->data->pool, &w->work);
            return;
        }
    }
    if (rc == 0 && !crc32c_matches(w->before.needle.checksum, w->before_crc)) {
        needle_read_doubt(&w->before); /* stop here, or every replica would get corrupt data with a valid checksum */
        rc = DFS_ECORRUPT;
    }
    if (rc != 0) {
        give_up_before(w, dfs_err_text(rc));
        return;
    }
    w->before.data = bytes_of(w->before_copy, all);
    rollback_all(w);
}

static void run_fetch_back(struct work *work)
{
    struct replicated_write *w = CONTAINER_OF(work, struct replicated_write, work);
    struct needle_read *before = &w->before;
    w->local_rc = store_read_stub_record(w->l->data->store, before->shard_set, &before->stub, w->before_copy);
    if (w->local_rc == 0)
        w->local_rc = needle_decode(NEEDLE_V3, bytes_of(w->before_copy, w->before_bytes), &before->needle, &before->data);
}

static void done_fetch_back(struct work *work)
{
    struct replicated_write *w = CONTAINER_OF(work, struct replicated_write, work);
    if (w->local_rc != 0)
        give_up_before(w, "the shards cannot supply it");
    else
        rollback_all(w);
}

/* Fetches a previous version that is erasure-coded from the shards that hold its data. This is not done in rollback_prepare(), so
 * that a write that succeeds needs no shard. */
static void fetch_back(struct replicated_write *w)
{
    if (w->l->data->pool == NULL) {
        give_up_before(w, "the server is stopping");
        return;
    }
    w->work = (struct work){.loop = w->l->loop, .run = run_fetch_back, .done = done_fetch_back};
    work_submit(w->l->data->pool, &w->work);
}

void rollback(struct replicated_write *w, void (*done)(struct replicated_write *w, int rc))
{
    uint64_t n = w->had_before && w->before.coded ? stub_record_bytes(&w->before.stub) : w->before.needle.data_bytes;
    w->step_done = done;
    w->tried.of_delete = w->is_delete;
    w->tried.before_ns = w->had_before ? w->before.needle.append_at_ns : 0;
    if (w->unchanged || (!w->local_was_done && !may_be_on_a_replica(w))) { /* no replica has the new version */
        w->step_done(w, w->rc);
        return;
    }
    /* If the write was not stored here, make the local replica reject all timestamps up to the write's. The failed write may still
     * reach a peer and replace older versions there, so no older write may be acknowledged from now on. */
    if (w->generation != 0 && w->local_rc != 0)
        store_replica_close_async(w->l->data->store, w->fid.volume_id, w->stamp_ns);
    if (w->before.meta_only) { /* is_final_delete(): no rollback; repair gives the tombstone to replicas that lack it */
        w->step_done(w, w->rc);
        return;
    }
    /* Do not roll back if a replica may be on SeaweedFS, which executes a rollback whatever version it has by then. If the volume
     * has a replica set, even a local rollback is unsafe, because the comparison of replicas would copy it to SeaweedFS. */
    if (may_involve_seaweedfs(w) && (w->known_generation != 0 || may_be_on_a_replica(w))) {
        give_up_before(w, "on SeaweedFS a rollback could remove another write");
        return;
    }
    if (w->unchecked) { /* not yet compared with its peers, this replica may be from a backup, with an old version */
        give_up_before(w, "this replica has not been compared yet");
        return;
    }
    if (w->before_unread) { /* a rollback would delete the file, even on peers whose previous version was intact */
        give_up_before(w, "it cannot be read here");
        return;
    }
    if (w->local_was_done && w->replaced_ns != w->tried.before_ns) {
        give_up_before(w, "another server's write came in between");
        return;
    }
    if (!w->had_before || w->before.in_memory) {
        rollback_all(w);
        return;
    }
    if (!spill_take(n)) {
        give_up_before(w, "too many rollbacks are in progress");
        return;
    }
    w->before_bytes = n;
    w->before_copy = malloc(n);
    if (w->before_copy == NULL) {
        give_up_before(w, "out of memory");
        return;
    }
    if (w->before.coded) {
        fetch_back(w);
        return;
    }
    w->before.done = on_read_back;
    w->before_pos = 0;
    read_back(w, 0);
}
