/* Serves the comparison and repair calls of peers. No state is kept between calls, so either end may crash at any time. */
#include "volume/repair/peer_calls.h"

#include <stdlib.h>

#include "needle/err.h"
#include "net/clock/cluster_clock.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/thread.h"
#include "volume/engine/store_coded.h"
#include "volume/engine/store_loss.h"
#include "volume/repair/pull.h"

static struct repairer *repairer_of(const struct rpc *c)
{
    return c->arg;
}

static int send_counted(struct rpc *c, const ProtobufCMessage *response)
{
    metric_add(&repairer_of(c)->received_bytes, protobuf_c_message_get_packed_size(c->request));
    metric_add(&repairer_of(c)->sent_bytes, protobuf_c_message_get_packed_size(response));
    return rpc_send(c, response);
}

static int run_compare(struct rpc *c)
{
    const DfsPb__CompareRequest *request = c->request;
    DfsPb__CompareResponse response = DFS_PB__COMPARE_RESPONSE__INIT;
    DfsPb__ReplicaStatus statuses[WIRE_COMPARISONS_MAX], *list[WIRE_COMPARISONS_MAX];

    if (request->n_comparisons > WIRE_COMPARISONS_MAX)
        return rpc_fail(c, DFS_EINVAL, "more than %u volumes in one call", WIRE_COMPARISONS_MAX);
    for (size_t i = 0; i < request->n_comparisons; i++) {
        if (rpc_gone(c))
            return DFS_ECANCELLED;
        compare_step_run(repairer_of(c), request->member, request->comparisons[i], &statuses[i]);
        list[i] = &statuses[i];
    }
    response.statuses = list;
    response.n_statuses = request->n_comparisons;
    return send_counted(c, &response.base);
}

/* ---- calls about one volume ---- */

struct visit {
    const DfsPb__PeerRequest *request;
    DfsPb__PeerResponse response;
    struct pair pair;       /* the local replica and the caller */
    struct entry_page page; /* the keys of the request, and later the entries of the response */

    /* storage that the response points to */
    struct entry_walk walk;
    DfsPb__EntryWalk packed_walk;
    uint64_t buckets[DIGEST_BUCKETS];
};

static int tell_buckets(struct visit *v)
{
    v->response.buckets = v->buckets;
    v->response.n_buckets = DIGEST_BUCKETS;
    return store_replica_buckets(v->pair.store, v->pair.id, v->buckets);
}

static int list_rows(struct visit *v)
{
    int rc = wire_walk_unpack(v->request->walk, &v->walk);

    v->page.count = WIRE_ROWS_MAX;
    if (rc == 0)
        rc = store_entries_list(v->pair.store, &v->walk, &v->page);
    v->packed_walk = wire_walk_pack(&v->walk);
    v->response.walk = &v->packed_walk;
    return rc;
}

static int find_rows(struct visit *v)
{
    return store_entries_find(v->pair.store, false, &v->page);
}

static int read_records(struct visit *v)
{
    struct record_read read = {.offset = v->request->offset,
                               .now_s = min_u64(v->request->now_s, cluster_clock_expiry_s()),
                               .more = v->request->more,
                               .salvages = v->request->salvages,
                               .room = min_u64(v->request->bytes_max, repair_step_bytes(v->pair.repairer, v->pair.dir_index))};

    if (read.room == 0)
        return DFS_EINVAL;
    atomic_store(&v->pair.repair_volume->served_ms, clock_mono_ms());
    read.buf = malloc(read.room);
    int rc = read.buf == NULL ? DFS_ENOMEM : store_entries_read(v->pair.store, &read, &v->page);
    v->response.records = (ProtobufCBinaryData){read.used, (uint8_t *)read.buf};
    v->response.shards_offline = read.shards_offline;
    return rc;
}

static int list_stubs(struct visit *v)
{
    struct stub_page page = {v->request->shard_set_id, v->request->offset, malloc(STUB_PAGE_MAX * STUB_BYTES), 0};
    int rc = page.stubs == NULL ? DFS_ENOMEM : store_list_stubs(v->pair.store, v->pair.id, &page);

    v->response.records = (ProtobufCBinaryData){(size_t)page.count * STUB_BYTES, page.stubs};
    v->response.next_offset = page.position;
    v->page.count = 0;
    v->page.dat_bytes = v->response.records.len;
    return rc;
}

static int has_destroyed_record(struct pair *p, const struct replica_entry *offered, uint32_t count, bool *found)
{
    struct entry_page page = {.volume_id = p->id, .count = count, .entries = malloc((count + 1) * sizeof *page.entries)};

    if (page.entries == NULL)
        return DFS_ENOMEM;
    for (uint32_t i = 0; i < count; i++)
        page.entries[i] = (struct replica_entry){.key = offered[i].key};
    int rc = store_entries_find(p->store, false, &page);

    for (uint32_t i = 0; i < count && rc == 0; i++)
        *found |= page.entries[i].kind == ENTRY_LIVE && !repair_time_likely(page.entries[i].time_ns);
    free(page.entries);
    return rc;
}

/* Any version wins over a record whose timestamp is destroyed, but that of a stale replica may be an older one.  So this replica
 * first declares a loss, and serves nothing until the others have had their say. */
static int guard_destroyed_records(struct pair *p, const struct replica_entry *offered, uint32_t count)
{
    bool found = false;

    if (p->peer < p->view.full || p->version != NEEDLE_V3 || p->view.lacks_writes)
        return 0;
    int rc = has_destroyed_record(p, offered, count, &found);

    if (rc != 0 || !found)
        return rc;
    log_warning("volume %u has lost acknowledged writes: records are destroyed, and %s may have only older versions of them", p->id,
                pair_url(p));
    rc = store_loss_set_open(p->store, p->id, true);
    sets_report_loss(p->repairer->deps.sets, p->id);
    return rc;
}

static int take_versions(struct visit *v)
{
    struct pair *p = &v->pair;
    struct replica_entry *rows = v->page.entries;
    struct replica_facts facts;
    uint32_t count;

    p->watermark_ns = v->request->watermark_ns;
    if (p->view.role != SET_IN_SYNC || store_replica_facts(p->store, p->id, &facts) != 0 || p->watermark_ns == 0 ||
        p->watermark_ns > facts.closed_ns)
        return pair_fail(p, DFS_ESTALE, "this replica was not compared at that watermark");
    if (wire_rows_unpack(v->request->entries, WIRE_ROWS_MAX, rows, &count) != 0)
        return DFS_EPROTO;
    for (uint32_t i = 0; i < count; i++)
        if (rows[i].kind == ENTRY_ABSENT || rows[i].time_ns > p->watermark_ns)
            return DFS_EPROTO;
    int rc = guard_destroyed_records(p, rows, count);
    if (rc == 0)
        rc = pull_versions(p, rows, count);
    v->page.count = 0;
    v->response.taken = (uint32_t)p->stored;
    v->response.expired = (uint32_t)p->expired;
    return rc;
}

static int admit(struct repairer *repairer, struct visit *v)
{
    const DfsPb__PeerRequest *r = v->request;
    struct pair *p = &v->pair;
    int rc = pair_open(repairer, r->volume_id, p);

    if (rc != 0)
        return rc;
    uint32_t caller = compare_peer_index(&p->view, r->member);
    if (p->view.generation != r->generation)
        return pair_fail(p, DFS_ESTALE, "the replica set has generation %u here, not %u", p->view.generation, r->generation);
    if (p->view.role == SET_UNKNOWN || p->view.role == SET_OUTSIDE || caller == p->view.count)
        return pair_fail(p, DFS_ESTALE, "the caller and this server are not both in the replica set");
    if (r->n_keys > WIRE_ROWS_MAX)
        return pair_fail(p, DFS_EINVAL, "more than %u keys in one call", WIRE_ROWS_MAX);
    pair_with(p, caller);
    v->page = (struct entry_page){.volume_id = p->id, .entries = malloc(WIRE_ROWS_MAX * sizeof *v->page.entries)};
    if (v->page.entries == NULL)
        return DFS_ENOMEM;
    for (; v->page.count < r->n_keys; v->page.count++)
        v->page.entries[v->page.count] = (struct replica_entry){.key = r->keys[v->page.count]};
    return 0;
}

static int serve(struct rpc *c, int (*work)(struct visit *v))
{
    struct visit v = {.request = c->request, .response = DFS_PB__PEER_RESPONSE__INIT};
    int rc = admit(repairer_of(c), &v);

    if (rc == 0)
        rc = work(&v);
    if (rc == 0)
        rc = pair_pace(&v.pair, repair_count_read(repairer_of(c), &v.page));
    if (rc == 0)
        rc = wire_rows_pack(v.page.entries, v.page.count, &v.response.entries);
    if (rc == 0) {
        v.response.crc = wire_response_crc(&v.response);
        rc = send_counted(c, &v.response.base);
    }
    free(v.page.entries);
    free(v.response.entries.data);
    free(v.response.records.data);
    return rc == 0 ? 0 : rpc_fail(c, rc, "%s", v.pair.why);
}

static int run_buckets(struct rpc *c)
{
    return serve(c, tell_buckets);
}

static int run_list(struct rpc *c)
{
    return serve(c, list_rows);
}

static int run_find(struct rpc *c)
{
    return serve(c, find_rows);
}

static int run_fetch(struct rpc *c)
{
    thread_lower_priority(); /* clients come first; the thread ends with this call */
    return serve(c, read_records);
}

static int run_stubs(struct rpc *c)
{
    return serve(c, list_stubs);
}

static int run_take(struct rpc *c)
{
    return serve(c, take_versions);
}

#define PEER_REQUEST &dfs_pb__peer_request__descriptor

const struct rpc_method peer_calls[] = {
    {PEER_SERVICE "Compare", PERM_SERVER, RPC_CHANGES, RPC_ON_THREAD, &dfs_pb__compare_request__descriptor, run_compare,
     WIRE_REQUEST_BYTES_MAX},
    {PEER_SERVICE "Buckets", PERM_SERVER, RPC_LOOKS, RPC_ON_THREAD, PEER_REQUEST, run_buckets, WIRE_REQUEST_BYTES_MAX},
    {PEER_SERVICE "List", PERM_SERVER, RPC_LOOKS, RPC_ON_THREAD, PEER_REQUEST, run_list, WIRE_REQUEST_BYTES_MAX},
    {PEER_SERVICE "Find", PERM_SERVER, RPC_LOOKS, RPC_ON_THREAD, PEER_REQUEST, run_find, WIRE_REQUEST_BYTES_MAX},
    {PEER_SERVICE "Fetch", PERM_SERVER, RPC_LOOKS, RPC_ON_THREAD, PEER_REQUEST, run_fetch, WIRE_REQUEST_BYTES_MAX},
    {PEER_SERVICE "Stubs", PERM_SERVER, RPC_LOOKS, RPC_ON_THREAD, PEER_REQUEST, run_stubs, WIRE_REQUEST_BYTES_MAX},
    {PEER_SERVICE "Take", PERM_SERVER, RPC_CHANGES, RPC_ON_THREAD, PEER_REQUEST, run_take, WIRE_REQUEST_BYTES_MAX},
    {0},
};
