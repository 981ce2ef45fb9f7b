/* Runs each task to its end.  What outlives a task, grants and open snapshots, is released by a timer when it has not been used. */
#include "gateway/fs/relay/relay.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "gateway/client_load.h"
#include "gateway/fs/base/call.h"
#include "gateway/fs/base/claim_limit.h"
#include "gateway/fs/base/format.h"
#include "gateway/fs/base/fs_tenant.h"
#include "gateway/fs/base/id_source.h"
#include "gateway/fs/base/injected_bugs.h"
#include "gateway/fs/base/reservations.h"
#include "gateway/fs/base/snapshot_list.h"
#include "gateway/fs/base/task.h"
#include "gateway/fs/relay/route.h"
#include "gateway/fs/relay/stall_watch.h"
#include "gateway/fs/relay/subvolume_cache.h"
#include "gateway/fs/store/store.h"
#include "gateway/journal/fetch.h"
#include "gateway/journal/pin_scope.h"
#include "gateway/journal/root_ops.h"
#include "gateway/map/peer/peer_buffer.h"
#include "gateway/map/relays/relays.h"
#include "gateway/service/chunk_put.h"
#include "needle/array.h"
#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/health/request_results.h"
#include "net/load/token_bucket.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"

#define FINGERPRINT_BYTES    4096u
#define PATIENCE_MS          30000u /* with an outage; then the mount sends the task again */
#define GRANT_PATIENCE_MS    5000u  /* of a relay without a grant, which may need a new volume and needs a commit */
#define REFUND_TIMEOUT_MS    500u
#define TICK_MS              10000u
#define HOLD_MS              60000u  /* after a write; a later commit may find the grant closed */
#define FULL_HOLD_MS         3000u   /* the same in a full store */
#define WRITER_IDLE_MS       600000u /* by then its pool has returned its grants */
#define SNAPSHOT_IDLE_MS     60000u
#define SNAPSHOT_CACHE_BYTES (32u << 20)
#define TASK_BYTES           (16u << 10) /* what a task counts as, beside its data */
#define ROOT_READ_BYTES      (1u << 20)

/* Keeps a grant open for the commits of its ids. */
struct hold {
    struct granted_id id;
    uint64_t until_ms;
};

struct relay_writer {
    struct fs_id_source ids;
    struct hold *holds; /* one for each grant */
    uint32_t hold_count, hold_cap;
    uint64_t used_ms;
};

struct snapshot {
    uint32_t partition;
    char name[JOURNAL_NAME_MAX]; /* of its pin */
    uint64_t tag, checkpoint;
    bool is_used;               /* by more than a look, so that its plan must keep it */
    struct token_bucket bucket; /* for the limit of a read-only claim */
    struct map *map;
    uint32_t calls;
    uint64_t used_ms;
    LIST_ENTRY(snapshot) link;
};

struct fs_relay {
    const struct journal_client *client;
    struct request_results *results;
    struct partitions *const *partitions;
    struct fs_store *store; /* NULL on a relay loop */
    struct addr address;    /* that this gateway advertises */
    struct fs_relay_totals totals;
    struct loop *loop;
    struct loop_timer tick;
    struct client_load *load;
    struct subvolume_cache subvolumes;
    struct stall_watch stalls;
    bool has_collections; /* a write has named another one than the base */
    LIST_HEAD(, task) tasks;
    struct relay_writer *writers[PARTITIONS_MAX];
    LIST_HEAD(, snapshot) snapshots;
    struct map_cache *cache; /* of the snapshots */
    uint32_t stream_start;   /* of the last route for a new stream */
};

struct task {
    struct fs_relay *relay;
    struct partition_task *peer;
    LIST_ENTRY(task) link;
    struct arena arena;
    Fs__Key *key;
    Fs__Task *message;
    struct bytes data;
    struct known_subvolume payer; /* whose limit is set only if the task is held to it */
    uint64_t waited_ms, began_ms;
    bool is_counted; /* it reads or writes a needle */
    enum request_class kind;

    struct peer_buffer *buffer;
    struct fetch fetch;
    const char *collection; /* of a write */
    struct chunk_put put;
    struct watched_write watched;
    int put_rc; /* during its refund */
    struct admission_request admission;
    struct partition_call admission_call;
    struct master_lookup replicas; /* of a ROUTE */
    bool awaits_replicas;
    char journal[JOURNAL_NAME_MAX];
    struct partition_call lookup; /* of `subvolume`, `collection` or `payer` */
    uint64_t subvolume;           /* whose own snapshot an ATTACH prefers, or 0 */
    char pin[JOURNAL_NAME_MAX];
    struct root_read root;
    struct snapshot *snapshot;
    struct map_call call;
};

static bool is_at_holder(const struct task *t)
{
    return t->relay->store != NULL;
}

static struct rate_limit limit_of_key(const struct task *t)
{
    return (struct rate_limit){.bytes_per_s = t->key->rate_bytes, .iops = t->key->iops};
}

static bool is_limited(const struct task *t)
{
    return rate_limit_is_set(t->payer.limit);
}

/* Elsewhere the mount has other gateways to try. */
static uint32_t patience_ms(const struct task *t)
{
    return is_at_holder(t) ? PATIENCE_MS : RELAY_PATIENCE_MS;
}

static void begin_counting(struct task *t, enum request_class kind)
{
    t->is_counted = true;
    t->kind = kind;
    t->began_ms = loop_now_ms(t->relay->loop);
    request_results_open(t->relay->results, kind);
}

static void count_load(const struct task *t, struct tenant_counts counts)
{
    struct requester who = {.tenant = t->payer.tenant, .address = partition_task_sender(t->peer)};

    counts.wait_us = counts.limited_us = 1000 * t->waited_ms;
    client_load_add(t->relay->load, who, &counts, loop_now_ms(t->relay->loop));
}

static struct tenant_counts counts_of_transfer(const struct task *t)
{
    if (t->kind == REQUEST_READ)
        return (struct tenant_counts){.reads = 1, .read_bytes = t->message->length};
    return (struct tenant_counts){.writes = 1, .written_bytes = t->message->length};
}

/* A needle that is not found may have been moved, and the mount then asks for the new one. */
static void count_result(const struct task *t, int rc)
{
    struct request_results *results = t->relay->results;
    struct request_failure f = {.cause = (uint32_t)-rc, .lacks_space = rc == DFS_ENOSPC};

    request_results_close(results, t->kind);
    if (rc == 0) {
        request_results_succeed(results, t->kind);
        count_load(t, counts_of_transfer(t));
    } else if (rc != DFS_ENOTFOUND && rc != DFS_ESTALE) {
        f.text = dfs_err_text(rc);
        f.took_ms = loop_now_ms(t->relay->loop) - t->began_ms;
        request_results_fail(results, t->kind, &f);
        if (rc == DFS_ECORRUPT && !t->message->is_unverified) /* the mount's unverified attempt has only seemed to succeed */
            request_results_fail(results, t->kind, &f);
    }
}

static void free_task(struct task *t)
{
    journal_fetch_release(&t->fetch);
    if (t->put.done != NULL)
        chunk_put_cancel(&t->put);
    stall_watch_remove(&t->watched);
    partition_cancel(&t->lookup);
    partition_cancel(&t->admission_call);
    if (t->awaits_replicas)
        master_lookup_cancel(t->relay->client->objects->masters, &t->replicas);
    root_read_cancel(&t->root);
    root_read_release(&t->root);
    LIST_REMOVE(t, link);
    arena_release(&t->arena);
    peer_buffer_unref(t->buffer);
    free(t);
}

/* Frees the task. */
static void respond(struct task *t, int rc, struct bytes response)
{
    partition_task_end(t->peer, rc, rc == 0 ? response : BYTES_NONE);
    free_task(t);
}

/* DFS_EDENIED would tell the mount that its key is removed. */
static void end_task(struct task *t, int rc, struct bytes response)
{
    bool is_outage = rc == DFS_EUNAVAILABLE || rc == DFS_ETIMEOUT || rc == DFS_ECLOSED || rc == DFS_ELOADING;

    if (t->is_counted)
        count_result(t, rc);
    if (is_outage)
        rc = DFS_ESTALE;
    else if (rc == DFS_EDENIED)
        rc = DFS_EIO;
    respond(t, rc, response);
}

static void end_with_message(struct task *t, const ProtobufCMessage *message)
{
    struct bytes response = arena_pack(&t->arena, message);

    end_task(t, response.p != NULL ? 0 : DFS_ENOMEM, response);
}

/* Returns the time. */
static uint64_t note_use(struct fs_relay *r)
{
    if (!loop_timer_pending(&r->tick))
        loop_timer_set(&r->tick, TICK_MS);
    return loop_now_ms(r->loop);
}

/* Sends a call to the holder of the task's file system.  Returns 0 if done() will be called. */
static int look_up(struct task *t, Fs__Call *call, void (*done)(struct partition_call *, int, struct bytes))
{
    call->file_system = t->key->file_system;
    t->lookup = (struct partition_call){.index = t->peer->index, .timeout_ms = patience_ms(t), .done = done};
    t->lookup.request = arena_pack(&t->arena, &call->base);
    if (t->lookup.request.p == NULL)
        return DFS_ENOMEM;
    return partition_start(*t->relay->partitions, &t->lookup);
}

/* ---- reading ---- */

static void on_fetched(struct fetch *f, int rc)
{
    struct task *t = CONTAINER_OF(f, struct task, fetch);

    if (rc == 0)
        t->relay->totals.read_bytes += t->message->length;
    end_task(t, rc, bytes_of(t->buffer->data, t->message->length));
}

static int start_read(struct task *t)
{
    const Fs__Task *m = t->message;

    if (!partition_task_reserve(t->peer, m->length))
        return DFS_ESTALE;
    t->buffer = peer_buffer_new(partitions_buffer_pool(*t->relay->partitions), m->length);
    if (t->buffer == NULL)
        return DFS_ENOMEM;
    t->fetch.req = (struct fetch_request){
        .fid = {.volume_id = m->needle->volume, .cookie = m->needle->cookie, .key = m->needle->key},
        .buffer = t->buffer->data,
        .tenant = t->payer.tenant,
        .offset = m->offset,
        .length = m->length,
        .is_unverified = m->is_unverified,
        .patience_ms = patience_ms(t),
        .done = on_fetched,
    };
    if (!is_at_holder(t))
        master_client_prefer_host(t->relay->client->objects->masters, t->relay->address.host);
    begin_counting(t, REQUEST_READ);
    journal_fetch_start(t->relay->client->objects, &t->fetch);
    return 0;
}

/* ---- writing ---- */

/* Takes the id.  If memory is short, the mount may have to write again. */
static void hold_grant(struct relay_writer *w, struct granted_id id)
{
    uint32_t i = w->hold_count;

    while (i > 0 && w->holds[i - 1].id.grant != id.grant)
        i--;
    if (i == 0 && ARRAY_RESERVE(w->holds, w->hold_cap, w->hold_count + 1)) {
        w->holds[w->hold_count++] = (struct hold){id, w->used_ms + HOLD_MS};
        return;
    }
    if (i != 0)
        w->holds[i - 1].until_ms = w->used_ms + HOLD_MS;
    granted_id_release(&id);
}

static void release_holds(struct relay_writer *w, uint64_t due_ms)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < w->hold_count; i++) {
        if (w->holds[i].until_ms <= due_ms)
            granted_id_release(&w->holds[i].id);
        else
            w->holds[kept++] = w->holds[i];
    }
    w->hold_count = kept;
}

static void seal(struct chunk_put *put, const struct fid *fid)
{
    fs_blocks_seal((char *)(uintptr_t)put->needle.p, CONTAINER_OF(put, struct task, put)->message->length, fid->key);
}

/* Returns 0 if done() will be called. */
static int call_holder(struct task *t, bool is_refund, void (*done)(struct partition_call *, int, struct bytes))
{
    t->admission = admission_request_of(t->key->id, t->message->length, is_refund);
    t->admission_call = (struct partition_call){
        .index = t->peer->index,
        .request = bytes_of(&t->admission, sizeof t->admission),
        .timeout_ms = is_refund ? REFUND_TIMEOUT_MS : RELAY_PATIENCE_MS,
        .done = done,
        .kind = PARTITION_ADMISSION,
    };
    return partition_start(*t->relay->partitions, &t->admission_call);
}

static void on_refunded(struct partition_call *call, int rc, struct bytes)
{
    struct task *t = CONTAINER_OF(call, struct task, admission_call);

    (void)rc; /* the holder forgets a charge after a few minutes */
    end_task(t, t->put_rc, BYTES_NONE);
}

/* For a write that has been admitted.  Only a key with a quota is charged. */
static void fail_write(struct task *t, int rc)
{
    t->put_rc = rc;
    if (is_at_holder(t))
        fs_store_cancel_needle(t->relay->store, t->peer->index, t->key, t->message->length);
    else if (t->key->quota_bytes != 0 && call_holder(t, true, on_refunded) == 0)
        return;
    end_task(t, rc, BYTES_NONE);
}

static void on_put(struct chunk_put *put, int rc, struct granted_id id)
{
    struct task *t = CONTAINER_OF(put, struct task, put);
    struct relay_writer *w = t->relay->writers[put->partition];

    if (rc != 0) {
        if (rc == DFS_ENOSPC) /* the grants may have needles whose commits have failed */
            release_holds(w, loop_now_ms(t->relay->loop) + HOLD_MS - FULL_HOLD_MS);
        granted_id_release(&id);
        fail_write(t, rc);
        return;
    }
    Fs__Needle *needle = FS_MESSAGE(Needle, needle, .volume = id.fid.volume_id, .key = id.fid.key, .cookie = id.fid.cookie,
                                    .size = t->message->length, .grant = id.grant_id);

    needle->proof = fs_needle_proof(t->key, needle);
    w->used_ms = note_use(t->relay);
    hold_grant(w, id);
    t->relay->totals.written_bytes += t->message->length;
    end_with_message(t, &needle->base);
}

static bool has_write(const struct fs_relay *r, uint32_t partition)
{
    const struct task *t;

    LIST_FOREACH (t, &r->tasks, link)
        if (t->put.done != NULL && t->put.partition == partition)
            break;
    return t != NULL;
}

static void free_writer(struct fs_relay *r, uint32_t partition)
{
    struct relay_writer *w = r->writers[partition];

    release_holds(w, UINT64_MAX);
    grant_pool_release(&w->ids.pool);
    free(w->holds);
    free(w);
    r->writers[partition] = NULL;
}

/* NULL: out of memory. */
static struct relay_writer *get_writer(struct fs_relay *r, uint32_t partition, uint64_t file_system)
{
    struct relay_writer *w = r->writers[partition];

    if (w != NULL && (w->ids.file_system == file_system || has_write(r, partition)))
        return w;
    if (w != NULL) /* its grants have ended with the earlier file system of this partition */
        free_writer(r, partition);
    w = calloc(1, sizeof *w);
    if (w == NULL)
        return NULL;
    r->writers[partition] = w;
    fs_id_source_init(&w->ids, r->client->objects, *r->partitions, file_system);
    if (r->store == NULL) /* the mount has chosen this node, whereas the holder must spread what it gets */
        w->ids.pool.writer->own_host = r->address.host;
    return w;
}

/* The permit may be a second old, so it replaces no writer of another file system. */
static void prepare_writer(struct fs_relay *r, uint32_t partition, uint32_t bytes, const Fs__Key *key)
{
    struct relay_writer *w = r->writers[partition];

    if (w == NULL)
        w = get_writer(r, partition, key->file_system);
    if (w == NULL || w->ids.file_system != key->file_system)
        return;
    w->used_ms = note_use(r);
    grant_pool_prepare(&w->ids.pool, key->collection, partition, bytes);
}

void fs_relay_expect_data(void *relay, uint32_t partition, uint32_t bytes, struct bytes permit)
{
    struct arena arena = {0};
    const Fs__Key *key = arena_unpack(&arena, &fs__key__descriptor, permit);

    if (key != NULL && !key->is_read_only && !key->writes_by_subvolume) /* else only the task decides the collection */
        prepare_writer(relay, partition, bytes, key);
    arena_release(&arena);
}

static void park_write(struct watched_write *w)
{
    struct task *t = CONTAINER_OF(w, struct task, watched);

    chunk_put_cancel(&t->put);
    t->data = BYTES_NONE;
    partition_task_drop_request(t->peer);
}

static void repeat_write(struct watched_write *w)
{
    fail_write(CONTAINER_OF(w, struct task, watched), DFS_EUNAVAILABLE);
}

/* A relay loop gives a write up within seconds.  With one collection, no other needs the memory. */
static void watch_write(struct task *t, struct grant_pool *pool)
{
    struct fs_relay *r = t->relay;

    r->has_collections |= grant_pool_has_named(pool);
    if (!is_at_holder(t) || !r->has_collections || INJECTED(FS_BUG_NO_STALL_WATCH))
        return;
    t->watched = (struct watched_write){
        .pool = pool,
        .collection = t->collection,
        .bytes = (uint32_t)t->data.n,
        .deadline_ms = t->began_ms + PATIENCE_MS,
        .park = park_write,
        .repeat = repeat_write,
    };
    stall_watch_add(&r->stalls, &t->watched);
}

static void put_needle(struct task *t)
{
    struct fs_relay *r = t->relay;
    struct relay_writer *w = get_writer(r, t->peer->index, t->key->file_system);

    if (w == NULL) {
        fail_write(t, DFS_ENOMEM);
        return;
    }
    w->ids.file_system = t->key->file_system;
    w->used_ms = note_use(r);
    t->put = (struct chunk_put){
        .partition = t->peer->index,
        .collection = t->collection,
        .needle = t->data,
        .tenant = t->payer.tenant,
        .date_s = FS_NEEDLE_DATE_S,
        .patience_ms = patience_ms(t),
        .prepare = seal,
        .done = on_put,
    };
    if (!is_at_holder(t) && !grant_pool_has_id(&w->ids.pool, t->collection, t->put.partition))
        t->put.patience_ms = GRANT_PATIENCE_MS;
    begin_counting(t, REQUEST_WRITE);
    chunk_put_start(&w->ids.pool, &t->put);
    watch_write(t, &w->ids.pool);
}

static void on_collection(struct partition_call *call, int rc, struct bytes response)
{
    struct task *t = CONTAINER_OF(call, struct task, lookup);
    const Fs__Result *result = rc == 0 ? arena_unpack(&t->arena, &fs__result__descriptor, response) : NULL;

    if (result == NULL || result->error != 0) {
        fail_write(t, result != NULL ? DFS_EINVAL : DFS_ESTALE);
        return;
    }
    t->collection = result->collection;
    put_needle(t);
}

/* The permit has the collection, unless the key may write to subvolumes that have others. */
static void choose_collection(struct task *t, const Fs__Key *permit)
{
    t->collection = permit->collection;
    if (!permit->writes_by_subvolume || t->message->subvolume == 0) {
        put_needle(t);
        return;
    }
    Fs__GetCollection *get = FS_MESSAGE(GetCollection, get_collection, .subvolume = t->message->subvolume);

    if (look_up(t, FS_CALL(GET_COLLECTION, get_collection, get), on_collection) != 0)
        fail_write(t, DFS_ESTALE);
}

/* The task's own permit is from the cache, and may be older than a change of the collection. */
static void on_admitted(struct partition_call *call, int rc, struct bytes permit)
{
    struct task *t = CONTAINER_OF(call, struct task, admission_call);
    const Fs__Key *current = rc == 0 ? arena_unpack(&t->arena, &fs__key__descriptor, permit) : NULL;

    if (rc == 0)
        choose_collection(t, current != NULL ? current : t->key);
    else if (rc == DFS_EDENIED || rc == DFS_ENOSPC)
        respond(t, rc, BYTES_NONE);
    else
        respond(t, DFS_ESTALE, BYTES_NONE);
}

/* At the holder, a transaction has just admitted the task.  A relay loop has only a cached permit. */
static int start_write(struct task *t)
{
    if (!is_at_holder(t))
        return call_holder(t, false, on_admitted);
    if (!fs_store_admit_needle(t->relay->store, t->peer->index, t->key, t->message->length))
        return DFS_ENOSPC;
    choose_collection(t, t->key);
    return 0;
}

/* ---- routes ---- */

/* Mounts that begin together would otherwise send several needles to one relay while others have none. */
static uint32_t next_route_start(const struct task *t)
{
    if (!t->message->begins_stream)
        return (uint32_t)rand_u64();
    t->relay->stream_start += FS_ROUTE_START_STEP;
    return t->relay->stream_start;
}

/* Without the replicas it names any gateways, because DFS_ESTALE would pause all calls of the mount. */
static void end_with_route(struct task *t, uint32_t replica_count)
{
    const struct partitions *p = *t->relay->partitions;
    struct master_client *masters = t->relay->client->objects->masters;
    struct route_replicas replicas = {.places = t->replicas.places, .count = replica_count};

    for (uint32_t i = 0; i < replica_count; i++)
        replicas.has_near |= !master_client_is_far(masters, t->replicas.volume_id, replicas.places[i]);
    struct bytes response = fs_route_pack(p, t->peer->site, replicas, next_route_start(t), &t->arena);

    end_task(t, response.p != NULL ? 0 : DFS_ENOMEM, response);
}

static void on_replicas(struct master_lookup *l, int rc)
{
    struct task *t = CONTAINER_OF(l, struct task, replicas);

    t->awaits_replicas = false;
    end_with_route(t, rc == 0 ? l->count : 0);
}

/* The holder may never read this volume, and so would not notice that it has moved. */
static void start_route(struct task *t)
{
    struct master_client *masters = t->relay->client->objects->masters;
    const Fs__Needle *needle = t->message->needle;

    if (rate_limit_is_set(limit_of_key(t))) { /* without relays, all its tasks come to the holder */
        end_with_message(t, &FS_MESSAGE(Route, route)->base);
        return;
    }
    if (needle == NULL) {
        end_with_route(t, 0);
        return;
    }
    t->replicas = (struct master_lookup){.volume_id = needle->volume, .done = on_replicas, .no_wait = true};
    master_client_forget(masters, needle->volume);
    uint32_t count = master_client_places(masters, needle->volume, t->replicas.places);

    if (count == 0)
        t->awaits_replicas = master_lookup_start(masters, &t->replicas) == 0;
    if (!t->awaits_replicas)
        end_with_route(t, count);
}

/* ---- snapshots ---- */

/* Whether the task names the pin, with or without its scope, and may read it.  The tag tells it from a later one of that name. */
static bool is_wanted(const struct task *t, const char *pin, uint64_t tag, uint64_t checkpoint)
{
    size_t length = strlen(t->message->snapshot);

    if (tag != t->message->snapshot_tag || strncmp(pin, t->message->snapshot, length) != 0)
        return false;
    if ((pin[length] != '\0' && pin[length] != PIN_SCOPE_MARK) || checkpoint < t->key->first_checkpoint)
        return false;
    return t->key->subvolume == 0 || pin_scope(pin) == 0 || pin_scope(pin) == t->key->subvolume;
}

static struct snapshot *find_snapshot(const struct task *t)
{
    struct snapshot *s;

    LIST_FOREACH (s, &t->relay->snapshots, link)
        if (s->partition == t->peer->index && is_wanted(t, s->name, s->tag, s->checkpoint))
            break;
    return s;
}

static int open_snapshot(struct task *t)
{
    struct fs_relay *r = t->relay;
    int rc = 0;

    if (r->cache == NULL)
        rc = map_cache_new(SNAPSHOT_CACHE_BYTES, &r->cache);
    if (rc != 0)
        return DFS_ENOMEM;
    struct snapshot *s = malloc(sizeof *s);
    if (s == NULL)
        return DFS_ENOMEM;
    *s = (struct snapshot){.partition = t->peer->index, .tag = t->message->snapshot_tag, .used_ms = note_use(r)};
    s->checkpoint = journal_pins_find(&t->root.root.pins, t->pin)->checkpoint;
    snprintf(s->name, sizeof s->name, "%s", t->pin);
    rc = map_open_checkpoint(r->client, t->root.manifest, r->cache, &s->map);
    if (rc != 0) {
        free(s);
        return rc;
    }
    token_bucket_set(&s->bucket, claim_limit_of(s->name), clock_mono_ms());
    LIST_INSERT_HEAD(&r->snapshots, s, link);
    t->snapshot = s;
    return 0;
}

static void free_snapshot(struct snapshot *s)
{
    map_free(s->map);
    LIST_REMOVE(s, link);
    free(s);
}

static void end_attach(struct task *t, uint64_t snapshot_tag)
{
    const Fs__Key *key = FS_MESSAGE(
        Key, key, .id = t->key->id, .file_system = t->key->file_system, .is_read_only = t->key->is_read_only, .name = t->key->name,
        .snapshot_tag = snapshot_tag, .subvolume = t->key->subvolume, .subvolume_name = t->key->subvolume_name,
        .squash = t->key->squash, .uid = t->key->uid, .gid = t->key->gid, .mounted_subvolume = t->subvolume);

    end_with_message(t, &key->base);
}

/* The mount then behaves as it does with a key of that subvolume. */
static int confine_key(struct task *t, struct map_txn *txn, uint64_t scope)
{
    Fs__Subvolume *s;
    int rc = fs_store_read_subvolume(txn, scope, "", &t->arena, &s);

    if (rc != 0)
        return rc;
    if (s == NULL)
        return DFS_ENOTFOUND;
    t->key->subvolume = s->id;
    t->key->subvolume_name = s->name;
    return 0;
}

static int run_call(struct map_call *call, struct map_txn *txn)
{
    struct task *t = CONTAINER_OF(call, struct task, call);
    uint64_t scope = pin_scope(t->snapshot->name);

    if (t->message->kind == FS__TASK__KIND__SNAPSHOT_CALL)
        return fs_store_serve_snapshot(txn, t->key, scope, t->data);
    return scope != 0 ? confine_key(t, txn, scope) : 0;
}

/* The snapshot whose limit holds the task, or NULL.  A READ names only its tag, and the polls of its mount keep it open. */
static struct snapshot *find_claim(const struct task *t)
{
    struct snapshot *s = NULL;

    if (t->message->obeys_limit && t->message->snapshot_tag != 0)
        LIST_FOREACH (s, &t->relay->snapshots, link)
            if (s->partition == t->peer->index && s->tag == t->message->snapshot_tag)
                break;
    return s;
}

/* A transfer gets its reservation for the source's limit only when the claim has no debt. */
static uint32_t claim_wait_ms(const struct task *t)
{
    struct snapshot *claim = find_claim(t);

    return claim != NULL ? (uint32_t)min_u64(token_bucket_debt_ms(&claim->bucket, clock_mono_ms()), RESERVATION_PAUSE_MAX_MS) : 0;
}

static void charge_claim(const struct task *t, uint64_t bytes)
{
    struct snapshot *claim = find_claim(t);

    if (claim != NULL)
        token_bucket_claim(&claim->bucket, &(struct token_claim){.bytes = bytes, .operations = 1}, clock_mono_ms());
}

/* An id by which a request is recognized when it is sent again.  It has the length, because a reservation has paid for only one. */
static uint64_t fingerprint_of(const struct task *t)
{
    struct bytes request = t->peer->request;
    uint32_t crc = crc32c(0, request.p, min_u64(request.n, FINGERPRINT_BYTES));

    return t->key->id ^ ((uint64_t)request.n << 32 | crc);
}

static uint32_t charge_subvolume(struct task *t, uint64_t bytes)
{
    struct reservations *reservations = t->relay->store->reservations;
    struct limited_transfer transfer = {.tenant = t->payer.tenant, .id = fingerprint_of(t), .bytes = bytes, .operations = 1};
    uint32_t wait_ms = reservations_ask(reservations, &transfer, clock_mono_ms());

    if (wait_ms == 0)
        t->waited_ms = reservations_charge(reservations, &transfer, clock_mono_ms());
    return wait_ms;
}

/* Returns the pause after which a call must be sent again, or 0 once its transfer is charged. */
static uint32_t charge_call(struct task *t, uint64_t bytes)
{
    uint32_t wait_ms = claim_wait_ms(t);

    if (wait_ms == 0 && is_limited(t))
        wait_ms = charge_subvolume(t, bytes);
    if (wait_ms == 0)
        charge_claim(t, bytes);
    return wait_ms;
}

/* The contents in a layout count as they do outside a snapshot.  A command does not know FS_LIMITED. */
static void end_snapshot_call(struct task *t, struct bytes response)
{
    const Fs__Call *call = arena_unpack(&t->arena, &fs__call__descriptor, t->data);
    const Fs__Result *result = NULL;
    struct tenant_counts counts = {.calls = call != NULL && call->op_case != FS__CALL__OP_POLL};

    if (call != NULL && call->op_case == FS__CALL__OP_GET_INODE)
        result = arena_unpack(&t->arena, &fs__result__descriptor, response);
    if (result != NULL && result->layout != NULL)
        counts.read_bytes = fs_inline_bytes(result->layout->extents, result->layout->n_extents);
    counts.reads = counts.read_bytes != 0;
    uint32_t wait_ms = counts.reads != 0 ? charge_call(t, counts.read_bytes) : 0;

    if (wait_ms == 0) {
        count_load(t, counts);
        end_task(t, 0, response);
    } else if (call->uses_leases) {
        end_with_message(t, &FS_MESSAGE(Result, result, .error = FS_LIMITED, .wait_ms = wait_ms)->base);
    } else {
        end_task(t, DFS_ESTALE, BYTES_NONE);
    }
}

static void on_call_done(struct map_call *call, int rc, struct bytes response)
{
    struct task *t = CONTAINER_OF(call, struct task, call);

    t->snapshot->calls--;
    if (rc != 0)
        end_task(t, rc, BYTES_NONE);
    else if (t->message->kind == FS__TASK__KIND__ATTACH)
        end_attach(t, t->snapshot->tag);
    else
        end_snapshot_call(t, response);
}

static int start_call(struct task *t)
{
    if (!t->snapshot->is_used && !t->message->only_looks) {
        t->snapshot->is_used = true;
        fs_store_note_snapshot_use(t->relay->store, t->snapshot->partition, t->snapshot->name);
    }
    t->call = (struct map_call){.run = run_call, .done = on_call_done};
    int rc = map_start(t->snapshot->map, &t->call);

    if (rc == 0)
        t->snapshot->calls++;
    t->snapshot->used_ms = note_use(t->relay);
    return rc;
}

/* Among the pins that the task has read. */
static const struct journal_pin *find_pin(const struct task *t)
{
    const struct journal_pins *pins = &t->root.root.pins;

    for (uint32_t i = 0; i < pins->count; i++)
        if (is_wanted(t, pins->v[i].name, pins->v[i].tag, pins->v[i].checkpoint))
            return &pins->v[i];
    return NULL;
}

static void on_manifest_read(struct root_read *root, int rc)
{
    struct task *t = root->arg;

    if (rc == 0 && journal_pins_find(&root->root.pins, t->pin)->tag != t->message->snapshot_tag)
        rc = DFS_ENOTFOUND;
    if (rc == 0)
        t->snapshot = find_snapshot(t);
    if (rc == 0 && t->snapshot == NULL)
        rc = open_snapshot(t);
    if (rc == 0)
        rc = start_call(t);
    if (rc != 0)
        end_task(t, rc, BYTES_NONE);
}

static int read_manifest(struct task *t)
{
    const struct journal_pin *pin = find_pin(t);

    if (pin == NULL)
        return DFS_ENOTFOUND;
    memcpy(t->pin, pin->name, sizeof t->pin);
    root_read_release(&t->root);
    t->root = (struct root_read){.name = t->journal, .wants_manifest = true, .pin = t->pin, .arg = t, .done = on_manifest_read};
    return root_read_start(t->relay->client->objects, &t->root);
}

/* Gives an ATTACH the tag with which the mount will name the snapshot. */
static int choose_tag(struct task *t)
{
    const struct journal_pins *pins = &t->root.root.pins;
    const struct journal_pin *pin = NULL;

    if (t->subvolume != 0)
        pin = journal_pins_find_scoped(pins, t->message->snapshot, t->subvolume);
    if (pin == NULL)
        pin = journal_pins_find(pins, t->message->snapshot);
    if (pin == NULL)
        return DFS_ENOTFOUND;
    t->message->snapshot_tag = pin->tag;
    return 0;
}

static void end_with_snapshots(struct task *t)
{
    Fs__Result result = FS__RESULT__INIT;
    uint64_t subvolume = t->key->subvolume != 0 ? t->key->subvolume : t->message->subvolume;

    if (fs_snapshot_list(&t->root.root.pins, subvolume, t->key->first_checkpoint, &t->arena, &result) == 0)
        end_with_message(t, &result.base);
    else
        end_task(t, DFS_ENOMEM, BYTES_NONE);
}

static void on_pins_read(struct root_read *root, int rc)
{
    struct task *t = root->arg;

    if (rc == 0 && t->message->kind == FS__TASK__KIND__LIST_SNAPSHOTS) {
        end_with_snapshots(t);
        return;
    }
    if (rc == 0 && t->message->kind == FS__TASK__KIND__ATTACH)
        rc = choose_tag(t);
    if (rc == 0)
        rc = read_manifest(t);
    if (rc != 0)
        end_task(t, rc, BYTES_NONE);
}

static int read_pins(struct task *t)
{
    if (!partition_task_reserve(t->peer, ROOT_READ_BYTES))
        return DFS_ESTALE;
    snprintf(t->journal, sizeof t->journal, FS_SERVICE "/%" PRIu32, t->peer->index);
    t->root = (struct root_read){.name = t->journal, .arg = t, .done = on_pins_read};
    return root_read_start(t->relay->client->objects, &t->root);
}

static void on_looked_up(struct partition_call *call, int rc, struct bytes response)
{
    struct task *t = CONTAINER_OF(call, struct task, lookup);
    const Fs__Result *result = rc == 0 ? arena_unpack(&t->arena, &fs__result__descriptor, response) : NULL;

    if (rc == 0 && result == NULL)
        rc = DFS_EPROTO;
    if (rc == 0 && result->n_subvolumes == 1)
        t->subvolume = result->subvolumes[0]->id;
    if (rc == 0)
        rc = read_pins(t);
    if (rc != 0)
        end_task(t, rc, BYTES_NONE);
}

/* A mounted snapshot has only the permissions of its time, and so is for keys with the rights of root. */
static int attach_to_snapshot(struct task *t)
{
    char name[FS_SUBVOLUME_NAME_MAX + 1] = "";
    Fs__Call *call = FS_CALL(GET_SUBVOLUME, get_subvolume, FS_MESSAGE(GetSubvolume, get_subvolume, .name = name));

    if (t->key->squash != FS__SQUASH__SQUASH_NONE)
        return DFS_ENOTFOUND;
    t->subvolume = t->key->subvolume;
    if (t->subvolume != 0 || t->data.n == 0 || t->data.n >= sizeof name)
        return read_pins(t);
    memcpy(name, t->data.p, t->data.n);
    return look_up(t, call, on_looked_up);
}

/* ---- transfers ---- */

/* The length is a part of the id, because a reservation has paid for only one. */
static struct limited_transfer transfer_of(const struct task *t)
{
    const Fs__Task *m = t->message;

    return (struct limited_transfer){.tenant = t->payer.tenant, .id = m->ticket + m->length, .bytes = m->length, .operations = 1};
}

static int start_transfer(struct task *t)
{
    struct limited_transfer transfer = transfer_of(t);

    if (is_limited(t))
        t->waited_ms = reservations_charge(t->relay->store->reservations, &transfer, clock_mono_ms());
    charge_claim(t, t->message->length);
    return t->message->kind == FS__TASK__KIND__READ ? start_read(t) : start_write(t);
}

static int send_away(struct task *t, struct rate_limit reached, uint32_t wait_ms)
{
    Fs__Limit limit = reservations_describe(t->relay->store->reservations, t->payer.tenant, reached, clock_mono_ms());

    limit.wait_ms = wait_ms;
    struct bytes response = arena_pack(&t->arena, &limit.base);

    if (response.p == NULL)
        return DFS_ESTALE;
    partition_task_end(t->peer, DFS_EBUSY, response);
    free_task(t);
    return 0;
}

static int start_reserved(struct task *t)
{
    if (t->message->kind != FS__TASK__KIND__RESERVE)
        return start_transfer(t);
    end_task(t, 0, BYTES_NONE);
    return 0;
}

static int admit_transfer(struct task *t)
{
    const Fs__Task *m = t->message;

    if (!is_at_holder(t) && (is_limited(t) || m->snapshot_tag != 0)) /* the holder has the only queue, and the mount turns to it */
        return DFS_EUNSUPPORTED;
    uint32_t wait_ms = claim_wait_ms(t);

    if (wait_ms != 0)
        return send_away(t, claim_limit_of(find_claim(t)->name), wait_ms);
    if (!is_limited(t))
        return start_reserved(t);
    struct limited_transfer transfer = transfer_of(t);

    wait_ms = reservations_ask(t->relay->store->reservations, &transfer, clock_mono_ms());
    return wait_ms == 0 ? start_reserved(t) : send_away(t, t->payer.limit, wait_ms);
}

/* ---- tenants ---- */

static int start_for_tenant(struct task *t)
{
    if (t->key->subvolume == 0 && !t->message->obeys_limit)
        t->payer.limit = (struct rate_limit){0};
    if (t->message->kind != FS__TASK__KIND__SNAPSHOT_CALL)
        return admit_transfer(t);
    t->snapshot = find_snapshot(t);
    return t->snapshot != NULL ? start_call(t) : read_pins(t);
}

static struct subvolume_id mounted_subvolume(const struct task *t)
{
    return (struct subvolume_id){.file_system = t->key->file_system, .subvolume = t->message->mounted_subvolume};
}

/* A snapshot may outlive its subvolume, and then counts for the file system. */
static void learn_subvolume(struct task *t, const Fs__Result *result)
{
    struct fs_relay *r = t->relay;
    const Fs__Subvolume *s = result->n_subvolumes == 1 ? result->subvolumes[0] : NULL;

    if (s != NULL && s->state == FS__STATE__ACTIVE) {
        fs_tenant_name(t->key->name, bytes_str(s->name), t->payer.tenant);
        t->payer.limit = (struct rate_limit){.bytes_per_s = s->rate_bytes, .iops = s->iops};
        if (is_at_holder(t))
            reservations_set_limit(r->store->reservations, t->payer.tenant, t->payer.limit, clock_mono_ms());
    }
    subvolume_cache_put(&r->subvolumes, mounted_subvolume(t), &t->payer, note_use(r));
}

static void on_subvolume(struct partition_call *call, int rc, struct bytes response)
{
    struct task *t = CONTAINER_OF(call, struct task, lookup);
    const Fs__Result *result = rc == 0 ? arena_unpack(&t->arena, &fs__result__descriptor, response) : NULL;

    if (result == NULL) {
        end_task(t, DFS_ESTALE, BYTES_NONE);
        return;
    }
    learn_subvolume(t, result);
    rc = start_for_tenant(t);
    if (rc != 0)
        end_task(t, rc, BYTES_NONE);
}

static int find_tenant(struct task *t)
{
    struct fs_relay *r = t->relay;
    struct subvolume_id id = mounted_subvolume(t);

    fs_tenant_name(t->key->name, bytes_str(t->key->subvolume_name), t->payer.tenant);
    t->payer.limit = limit_of_key(t);
    if (t->key->subvolume != 0 || id.subvolume == 0 ||
        subvolume_cache_get(&r->subvolumes, id, t->message->obeys_limit, loop_now_ms(r->loop), &t->payer))
        return start_for_tenant(t);
    Fs__GetSubvolume *get = FS_MESSAGE(GetSubvolume, get_subvolume, .id = id.subvolume, .omits_counters = true);

    return look_up(t, FS_CALL(GET_SUBVOLUME, get_subvolume, get), on_subvolume) == 0 ? 0 : DFS_ESTALE;
}

/* ---- the relay ---- */

/* Returns 0 if the task will end, or has ended. */
static int start(struct task *t, struct bytes permit)
{
    t->key = arena_unpack(&t->arena, &fs__key__descriptor, permit);
    if (t->key == NULL)
        return DFS_ENOMEM;
    int rc = fs_task_decode(&t->arena, t->key, t->peer->request, &t->message, &t->data);

    if (rc != 0)
        return rc;
    if (t->message->is_fallback)
        t->relay->totals.fallbacks++;
    if (t->message->kind == FS__TASK__KIND__WRITE && !partition_task_is_new(t->peer))
        return DFS_ESTALE;
    if (t->message->kind == FS__TASK__KIND__READ || t->message->kind == FS__TASK__KIND__WRITE)
        return find_tenant(t);
    if (!is_at_holder(t))
        return DFS_EUNSUPPORTED;
    if (t->message->kind == FS__TASK__KIND__ROUTE) {
        start_route(t);
        return 0;
    }
    if (t->message->kind == FS__TASK__KIND__SNAPSHOT_CALL || t->message->kind == FS__TASK__KIND__RESERVE)
        return find_tenant(t);
    if (t->message->kind == FS__TASK__KIND__LIST_SNAPSHOTS)
        return read_pins(t);
    if (t->message->snapshot[0] != '\0')
        return attach_to_snapshot(t);
    end_attach(t, 0);
    return 0;
}

void fs_relay_start_task(void *relay, struct partition_task *task, struct bytes permit)
{
    struct task *t = NULL;

    if (partition_task_reserve(task, TASK_BYTES))
        t = calloc(1, sizeof *t);
    if (t == NULL) {
        partition_task_end(task, DFS_ESTALE, BYTES_NONE);
        return;
    }
    t->relay = relay;
    t->peer = task;
    LIST_INSERT_HEAD(&t->relay->tasks, t, link);
    int rc = start(t, permit);
    if (rc != 0)
        end_task(t, rc, BYTES_NONE);
}

const struct fs_relay_totals *fs_relay_totals(const struct fs_relay *r)
{
    return &r->totals;
}

static void on_tick(void *arg)
{
    struct fs_relay *r = arg;
    uint64_t now_ms = loop_now_ms(r->loop);

    for (uint32_t i = 0; i < PARTITIONS_MAX; i++) {
        if (r->writers[i] == NULL)
            continue;
        release_holds(r->writers[i], now_ms);
        if (now_ms - r->writers[i]->used_ms >= WRITER_IDLE_MS && !has_write(r, i))
            free_writer(r, i);
        else
            note_use(r);
    }
    for (struct snapshot *s = LIST_FIRST(&r->snapshots), *next; s != NULL; s = next) {
        next = LIST_NEXT(s, link);
        if (s->is_used)
            fs_store_note_snapshot_use(r->store, s->partition, s->name);
        if (s->calls == 0 && now_ms - s->used_ms >= SNAPSHOT_IDLE_MS)
            free_snapshot(s);
        else
            note_use(r);
    }
    if (subvolume_cache_sweep(&r->subvolumes, now_ms))
        note_use(r);
}

int fs_relay_new(const struct journal_client *client, struct request_results *results, struct client_load *load,
                 struct partitions *const *partitions, struct fs_store *store, struct fs_relay **out)
{
    struct fs_relay *r = calloc(1, sizeof *r);

    if (r == NULL)
        return DFS_ENOMEM;
    r->client = client;
    r->results = results;
    r->partitions = partitions;
    r->store = store;
    r->loop = client->objects->loop;
    r->load = load;
    (void)addr_parse(bytes_str(client->address), &r->address); /* partitions_new() reports an invalid one */
    loop_timer_init(&r->tick, r->loop, on_tick, r);
    stall_watch_init(&r->stalls, r->loop);
    *out = r;
    return 0;
}

void fs_relay_free(struct fs_relay *r)
{
    if (r == NULL)
        return;
    while (!LIST_EMPTY(&r->snapshots))
        free_snapshot(LIST_FIRST(&r->snapshots));
    while (!LIST_EMPTY(&r->tasks))
        end_task(LIST_FIRST(&r->tasks), DFS_ESTALE, BYTES_NONE);
    for (uint32_t i = 0; i < PARTITIONS_MAX; i++)
        if (r->writers[i] != NULL)
            free_writer(r, i);
    map_cache_free(r->cache);
    subvolume_cache_release(&r->subvolumes);
    stall_watch_release(&r->stalls);
    loop_timer_release(&r->tick);
    free(r);
}
