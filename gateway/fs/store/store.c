/* The table of calls: decodes a call, checks who may send it where, and encodes its result. */
#include "gateway/fs/store/store.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/fs/store/acls.h"
#include "gateway/fs/store/batch.h"
#include "gateway/fs/store/browse.h"
#include "gateway/fs/store/buffered_calls.h"
#include "gateway/fs/store/buffering.h"
#include "gateway/fs/store/clients.h"
#include "gateway/fs/store/drain.h"
#include "gateway/fs/store/entries.h"
#include "gateway/fs/store/files.h"
#include "gateway/fs/store/holder.h"
#include "gateway/fs/store/keys.h"
#include "gateway/fs/store/lease_invariants.h"
#include "gateway/fs/store/lease_notices.h"
#include "gateway/fs/store/limits.h"
#include "gateway/fs/store/listing.h"
#include "gateway/fs/store/locks.h"
#include "gateway/fs/store/names.h"
#include "gateway/fs/store/object_info.h"
#include "gateway/fs/store/open_uploads.h"
#include "gateway/fs/store/placement_rows.h"
#include "gateway/fs/store/squash.h"
#include "gateway/fs/store/subvolumes.h"
#include "gateway/fs/store/system.h"
#include "gateway/fs/store/turns.h"
#include "gateway/fs/store/undo.h"
#include "gateway/fs/store/xattrs.h"
#include "gateway/service/grants.h"
#include "gateway/service/outcome.h"
#include "needle/check.h"
#include "needle/verify.h"
#include "net/health/request_results.h"
#include "net/sys/clock.h"

#define SNAPSHOT_FEED_ID  1u
#define UNCOMMITTED_BYTES (32u << 20) /* that a key may have beyond its quota, however little space is free */

/* Each scope but the first includes the checks of the one before it. */
enum scope {
    LIST,      /* partition 0 */
    PARTITION, /* any other */
    SYSTEM,    /* the call's file system is active */
    CLIENT,    /* its client is registered, or is 0 */
    TREE,      /* the result lists the changed inodes */
};

struct call_type {
    int (*serve)(struct fs_txn *t);
    enum scope scope;
};

/* The holder follows what the client opens from its first call on. */
static int serve_register(struct fs_txn *t)
{
    int rc = fs_serve_register(t);

    if (rc == 0)
        rc = fs_limit_enter(t, t->subvolume);
    if (rc != 0)
        return rc;
    return fs_open_files_load(t);
}

static int serve_get_xattr(struct fs_txn *t)
{
    return bytes_eq(fs_bytes(t->call->get_xattr->name), FS_INFO_XATTR) ? fs_serve_get_info(t) : fs_serve_get_xattr(t);
}

static int serve_set_xattr(struct fs_txn *t)
{
    if (bytes_eq(fs_bytes(t->call->set_xattr->name), FS_INFO_XATTR))
        return fs_serve_set_info(t);
    if (fs_acl_type_of(fs_bytes(t->call->set_xattr->name)) != FS_ACL_NONE)
        return fs_serve_set_acl(t);
    return fs_serve_set_xattr(t);
}

static int serve_open_grant(struct fs_txn *t)
{
    int rc = grants_open(&t->rows, t->call->open_grant, t->holder->sweep, FS_JOB_GRANTS, &t->result.grant);

    return rc == DFS_EINVAL ? EINVAL : rc;
}

static int serve_update_grants(struct fs_txn *t)
{
    int rc = grants_update(&t->rows, t->call->update_grants, &t->result.closed_grants, &t->result.n_closed_grants);

    return rc == DFS_EINVAL ? EINVAL : rc;
}

static int serve_objects(struct fs_txn *t)
{
    if (t->holder->is_snapshot || t->holder->store->serve_objects == NULL)
        return ENOSYS;
    return t->holder->store->serve_objects(t);
}

static const struct call_type call_types[] = {
    [FS__CALL__OP_REGISTER_CLIENT] = {.serve = serve_register, .scope = SYSTEM},
    [FS__CALL__OP_UNREGISTER_CLIENT] = {.serve = fs_serve_unregister, .scope = CLIENT},
    [FS__CALL__OP_POLL] = {.serve = fs_serve_poll, .scope = CLIENT},
    [FS__CALL__OP_WATCH_LEASES] = {.serve = fs_serve_watch_leases, .scope = SYSTEM},
    [FS__CALL__OP_RETURN_LEASE] = {.serve = fs_serve_return_lease, .scope = CLIENT},
    [FS__CALL__OP_LOOKUP] = {.serve = fs_serve_lookup, .scope = CLIENT},
    [FS__CALL__OP_GET_INODE] = {.serve = fs_serve_get_inode, .scope = CLIENT},
    [FS__CALL__OP_LIST] = {.serve = fs_serve_list, .scope = CLIENT},
    [FS__CALL__OP_CREATE] = {.serve = fs_serve_create, .scope = TREE},
    [FS__CALL__OP_LINK] = {.serve = fs_serve_link, .scope = TREE},
    [FS__CALL__OP_UNLINK] = {.serve = fs_serve_unlink, .scope = TREE},
    [FS__CALL__OP_RENAME] = {.serve = fs_serve_rename, .scope = TREE},
    [FS__CALL__OP_COMMIT] = {.serve = fs_serve_or_divert_commit, .scope = TREE},
    [FS__CALL__OP_BATCH] = {.serve = fs_serve_batch, .scope = TREE},
    [FS__CALL__OP_MOVE] = {.serve = fs_serve_move, .scope = TREE},
    [FS__CALL__OP_RESIZE] = {.serve = fs_serve_resize, .scope = TREE},
    [FS__CALL__OP_PUNCH] = {.serve = fs_serve_punch, .scope = TREE},
    [FS__CALL__OP_GET_XATTR] = {.serve = serve_get_xattr, .scope = CLIENT},
    [FS__CALL__OP_SET_XATTR] = {.serve = serve_set_xattr, .scope = TREE},
    [FS__CALL__OP_TEST_LOCK] = {.serve = fs_serve_test_lock, .scope = CLIENT},
    [FS__CALL__OP_SET_LOCK] = {.serve = fs_serve_set_lock, .scope = CLIENT},
    [FS__CALL__OP_OPEN_GRANT] = {.serve = serve_open_grant, .scope = SYSTEM},
    [FS__CALL__OP_UPDATE_GRANTS] = {.serve = serve_update_grants, .scope = SYSTEM},
    [FS__CALL__OP_GET_ENTRY] = {.serve = fs_serve_get_entry, .scope = LIST},
    [FS__CALL__OP_LIST_ENTRIES] = {.serve = fs_serve_list_entries, .scope = LIST},
    [FS__CALL__OP_ADD_ENTRY] = {.serve = fs_serve_add_entry, .scope = LIST},
    [FS__CALL__OP_REMOVE_ENTRY] = {.serve = fs_serve_remove_entry, .scope = LIST},
    [FS__CALL__OP_RESTORE_ENTRY] = {.serve = fs_serve_restore_entry, .scope = LIST},
    [FS__CALL__OP_RELIST_ENTRY] = {.serve = fs_serve_relist_entry, .scope = LIST},
    [FS__CALL__OP_CREATE_FILE_SYSTEM] = {.serve = fs_serve_create_file_system, .scope = PARTITION},
    [FS__CALL__OP_GET_FILE_SYSTEM] = {.serve = fs_serve_get_file_system, .scope = PARTITION},
    [FS__CALL__OP_AWAIT_PINS] = {.serve = fs_serve_await_pins, .scope = PARTITION},
    [FS__CALL__OP_REMOVE_FILE_SYSTEM] = {.serve = fs_serve_remove_file_system, .scope = PARTITION},
    [FS__CALL__OP_SET_QUOTA] = {.serve = fs_serve_set_quota, .scope = CLIENT},
    [FS__CALL__OP_SET_COLLECTION] = {.serve = fs_serve_set_collection, .scope = CLIENT},
    [FS__CALL__OP_GET_COLLECTION] = {.serve = fs_serve_get_collection, .scope = SYSTEM},
    [FS__CALL__OP_LIST_CLIENTS] = {.serve = fs_serve_list_clients, .scope = CLIENT},
    [FS__CALL__OP_EVICT] = {.serve = fs_serve_evict, .scope = CLIENT},
    [FS__CALL__OP_ADD_KEY] = {.serve = fs_serve_add_key, .scope = CLIENT},
    [FS__CALL__OP_LIST_KEYS] = {.serve = fs_serve_list_keys, .scope = CLIENT},
    [FS__CALL__OP_REMOVE_KEY] = {.serve = fs_serve_remove_key, .scope = CLIENT},
    [FS__CALL__OP_CREATE_SUBVOLUME] = {.serve = fs_serve_create_subvolume, .scope = CLIENT},
    [FS__CALL__OP_GET_SUBVOLUME] = {.serve = fs_serve_get_subvolume, .scope = CLIENT},
    [FS__CALL__OP_LIST_SUBVOLUMES] = {.serve = fs_serve_list_subvolumes, .scope = CLIENT},
    [FS__CALL__OP_REMOVE_SUBVOLUME] = {.serve = fs_serve_remove_subvolume, .scope = CLIENT},
    [FS__CALL__OP_RESTORE_SUBVOLUME] = {.serve = fs_serve_restore_subvolume, .scope = CLIENT},
    [FS__CALL__OP_UNDO] = {.serve = fs_serve_undo, .scope = CLIENT},
    [FS__CALL__OP_USER_UNDO] = {.serve = fs_serve_user_undo, .scope = SYSTEM},
    [FS__CALL__OP_BROWSE] = {.serve = fs_serve_browse, .scope = SYSTEM},
    [FS__CALL__OP_PLAN_DRAIN] = {.serve = fs_serve_plan_drain, .scope = SYSTEM},
    [FS__CALL__OP_DRAIN] = {.serve = fs_serve_drain, .scope = SYSTEM},
    [FS__CALL__OP_PLAN_CLEANING] = {.serve = fs_serve_plan_cleaning, .scope = SYSTEM},
    [FS__CALL__OP_PURGE] = {.serve = fs_serve_purge, .scope = CLIENT},
    [FS__CALL__OP_ENABLE_BUCKETS] = {.serve = fs_serve_enable_buckets, .scope = SYSTEM},
    [FS__CALL__OP_OBJECT_CALL] = {.serve = serve_objects, .scope = SYSTEM},
    [FS__CALL__OP_COUNT_UPLOADS] = {.serve = fs_serve_count_uploads, .scope = SYSTEM},
};

/* NULL: this release does not know the call. */
static const struct call_type *type_of(const Fs__Call *call)
{
    size_t op = (size_t)call->op_case;
    bool is_known = op < sizeof call_types / sizeof *call_types && call_types[op].serve != NULL;

    return is_known && message_is_understood(&call->base) ? &call_types[op] : NULL;
}

static int enter(struct fs_txn *t, enum scope scope)
{
    const Fs__Call *call = t->call;
    Fs__Client *client = NULL;
    int rc = fs_client_check_release(t);

    t->subvolume = fs_confinement(t);
    if (rc == 0 && t->key != NULL)
        rc = fs_key_check_call(t);
    if (rc != 0)
        return rc;
    if (t->holder->is_snapshot && fs_call_changes(call))
        return EROFS;
    if (call->time_ns >= NS_PER_S || (!t->holder->is_snapshot && (scope == LIST) != (t->holder->index == 0)))
        return EINVAL;
    if (scope == LIST)
        return 0;
    rc = fs_txn_load_system(t);
    if (fs_call_changes(call))
        rc = fs_both(rc, fs_txn_load_counters(t));
    if (rc == 0)
        rc = fs_system_migrate(t);
    if (rc != 0 || scope == PARTITION)
        return rc;
    if (t->system == NULL || t->system->entry->id != call->file_system || t->system->state != FS__STATE__ACTIVE)
        return FS_REMOVED;
    if (!t->holder->is_snapshot)
        rc = fs_periods_load(t);
    if (rc != 0)
        return rc;
    if (scope >= CLIENT && call->client != 0 && !t->holder->is_snapshot)
        rc = fs_client_enter(t, &client);
    if (rc == 0 && client != NULL)
        rc = fs_limit_enter(t, client->subvolume);
    if (rc != 0)
        return rc;
    if (scope == TREE && client != NULL && client->is_read_only)
        return fs_client_mark_writable(t, client);
    return 0;
}

/* A rejection is a result like any other, which the session stores.  It keeps none of the call's writes. */
static void reject(struct fs_txn *t, int error)
{
    Fs__Result result = FS__RESULT__INIT;

    map_discard(t->rows.map);
    if (error == FS_OBJECT_REJECTED)
        result.object_result = t->result.object_result;
    else
        result.error = (uint32_t)error;
    result.reason = t->result.reason;
    result.wait_ms = t->result.wait_ms;
    result.directory_lease = t->result.directory_lease;
    result.buffering = t->result.buffering;
    result.awaits_room = t->result.awaits_room;
    if (error == ENOSPC && map_is_full(t->rows.map))
        result.awaits_room |= fs_space_is_expected(t, fs_collection_of(t, fs_placement_peek(t, 0)));
    result.conflict = t->result.conflict;
    result.last_close = t->result.last_close;
    result.entry = t->result.entry;
    result.file_system = t->result.file_system;
    if (error == EEXIST || error == ENODATA) {
        result.inodes = t->result.inodes;
        result.n_inodes = t->result.n_inodes;
    }
    t->result = result;
}

/* Adds what the results of a file system's partition have in common. */
static int complete_result(struct fs_txn *t, enum scope scope)
{
    bool changes = fs_call_changes(t->call);

    if (scope == LIST || t->call->op_case == FS__CALL__OP_WATCH_LEASES || (changes && t->result.error != 0))
        return 0;
    Fs__Feed *feed = FS_NEW(t, feed);
    if (feed == NULL)
        return DFS_ENOMEM;
    t->result.feed = feed;
    feed->id = t->holder->feed.id;
    feed->position = t->holder->feed.position;
    int rc = changes ? fs_lease_new_directory(t) : 0;
    if (rc == 0)
        rc = fs_buffering_respond(t);
    if (rc != 0)
        return rc;
    fs_directory_leases_renew(t, feed);
    if (!changes)
        return fs_feed_read(&t->holder->feed, t->call, fs_confinement(t), &t->arena, feed);
    rc = fs_txn_respond_usage(t);
    if (rc == 0 && scope == TREE)
        rc = fs_txn_respond_changed(t);
    return rc;
}

static int dispatch(struct fs_txn *t, const struct call_type *type)
{
    if (type == NULL)
        return ENOSYS;
    int rc = enter(t, type->scope);
    if (rc == 0 && t->key != NULL && t->key->squash != FS__SQUASH__SQUASH_NONE)
        rc = fs_squash_check_call(t);
    if (rc == 0)
        rc = fs_serve_directory_request(t);
    if (rc != 0)
        return rc;
    rc = type->serve(t);
    if (rc == 0)
        rc = fs_sharing_renew(t);
    if (rc != 0 || type->scope != TREE)
        return rc;
    return fs_buffering_update_row(t);
}

/* Returns the outcome of the transaction, whose rows are then written. */
static int transact(struct fs_txn *t, const struct call_type *type)
{
    for (;;) {
        int rc = fs_txn_finish(t, dispatch(t, type));
        uint32_t limit = fs_batch_next_limit(t, rc);

        if (limit == 0)
            return rc == 0 ? fs_foreign_note_changes(t) : rc;
        fs_txn_restart(t);
        t->batch.limit = limit;
    }
}

static void count_call(struct fs_store *store, const Fs__Call *call, const Fs__Result *result)
{
    if (call->op_case == FS__CALL__OP_POLL && result->error == 0)
        request_results_add_bytes(store->results, call->poll->read_bytes, call->poll->written_bytes);
    if (fs_call_changes(call))
        store->changes++;
    else if (call->op_case != FS__CALL__OP_WATCH_LEASES) /* it runs twice, and mostly waits */
        store->reads++;
}

static void settle_needles(const struct fs_txn *t, Fs__Needle *const *needles, size_t count)
{
    struct fs_tenant *tenant = fs_tenant_find(&t->holder->tenants, t->key->subvolume);

    for (size_t i = 0; tenant != NULL && i < count; i++)
        fs_tenant_settle_needle(tenant, needles[i]->size);
}

/* For the call of a transaction that has succeeded, or for one of its batch. */
static void note_stored_data(const struct fs_txn *t, const Fs__Call *call)
{
    if (call->op_case == FS__CALL__OP_COMMIT && call->commit->defers)
        t->holder->store->deferred_commits++;
    if (t->key == NULL)
        return;
    if (call->op_case == FS__CALL__OP_COMMIT)
        settle_needles(t, call->commit->needles, call->commit->n_needles);
    if (call->op_case == FS__CALL__OP_MOVE)
        settle_needles(t, call->move->needles, call->move->n_needles);
}

static void note_success(const struct fs_txn *t)
{
    note_stored_data(t, t->call);
    if (t->call->op_case != FS__CALL__OP_BATCH)
        return;
    for (uint32_t i = 0; i < t->result.applied; i++)
        note_stored_data(t, t->batch.calls[i]);
    fs_batch_note_success(t);
}

static int run_call(struct fs_txn *t)
{
    const struct call_type *type = type_of(t->call);
    uint64_t last_notice = t->holder->leases.last_notice;
    int rc = transact(t, type);

    fs_lease_notices_signal(t, last_notice);
    if (outcome_is_failure(rc))
        return rc;
    bool is_rejected = outcome_is_rejection(rc);

    if (is_rejected)
        reject(t, rc);
    rc = fs_acl_respond(t); /* a change that has succeeded lists its inodes only later, and gets none */
    if (rc != 0)
        return rc;
    if (type != NULL) {
        rc = complete_result(t, type->scope);
        if (rc == 0)
            rc = fs_placement_respond(t);
        if (rc != 0)
            return rc;
    }
    rc = fs_limit_settle(t);
    if (rc != 0)
        return rc;
    if (verify_enabled)
        fs_leases_verify_call(t, is_rejected);
    fs_open_files_note_call(t);
    fs_sharing_note_creation(t);
    if (t->result.error == 0)
        note_success(t);
    if (t->key != NULL && t->result.layout != NULL)
        fs_key_prove_layout(t->key, t->result.layout);
    if (!t->holder->is_snapshot)
        count_call(t->holder->store, t->call, &t->result);
    uint8_t *p = map_respond(t->rows.map, fs__result__get_packed_size(&t->result));
    if (p != NULL) /* otherwise the map fails the transaction, and knows why */
        fs__result__pack(&t->result, p);
    return 0;
}

static int run_request(struct fs_txn *t, struct bytes request)
{
    t->call = arena_unpack(&t->arena, &fs__call__descriptor, request);
    if (t->call == NULL)
        return t->arena.failed ? DFS_ENOMEM : DFS_EPROTO;
    return run_call(t);
}

static int serve_with(struct fs_holder *holder, struct map_txn *map, const Fs__Key *key, struct bytes request)
{
    struct fs_txn t;

    fs_txn_init(&t, holder, map);
    t.key = key;
    int rc = run_request(&t, request);
    arena_release(&t.arena);
    return rc;
}

static int serve(void *holder, struct map_txn *map, struct bytes request)
{
    return serve_with(holder, map, NULL, request);
}

static int serve_key(void *holder, struct map_txn *map, uint64_t key, struct bytes request)
{
    struct fs_txn t;

    fs_txn_init(&t, holder, map);
    int rc = fs_key_load(&t, key);
    if (rc == 0)
        rc = run_request(&t, request);
    arena_release(&t.arena);
    return rc;
}

int fs_store_serve_snapshot(struct map_txn *t, const Fs__Key *key, uint64_t scope, struct bytes request)
{
    CHECK(key == NULL || key->subvolume == 0 || scope == 0 || key->subvolume == scope);
    return serve_with(&(struct fs_holder){.is_snapshot = true, .scope = scope, .feed.id = SNAPSHOT_FEED_ID}, t, key, request);
}

int fs_store_read_subvolume(struct map_txn *map, uint64_t id, const char *name, struct arena *arena, Fs__Subvolume **out)
{
    struct fs_holder holder = {.is_snapshot = true};
    struct fs_txn t;

    *out = NULL;
    fs_txn_init(&t, &holder, map);
    t.call = FS_CALL(GET_SUBVOLUME, get_subvolume, FS_MESSAGE(GetSubvolume, get_subvolume, .id = id, .name = (char *)name));
    int rc = fs_serve_get_subvolume(&t);
    if (rc == 0 && t.result.subvolumes[0]->state == FS__STATE__ACTIVE) {
        struct bytes packed = arena_pack(arena, &t.result.subvolumes[0]->base);

        if (packed.p != NULL)
            *out = arena_unpack(arena, &fs__subvolume__descriptor, packed);
        if (*out == NULL)
            rc = DFS_ENOMEM;
    }
    arena_release(&t.arena);
    return rc == ENOENT ? 0 : rc;
}

bool fs_store_admit_needle(struct fs_store *store, uint32_t partition, const Fs__Key *permit, uint32_t bytes)
{
    struct fs_holder *h = store->holders[partition];

    if (h == NULL || permit->quota_bytes == 0)
        return true;
    struct fs_tenant *tenant = fs_tenant_use(&h->tenants, permit->subvolume);
    uint64_t limit_bytes = min_u64(permit->quota_bytes, INT64_MAX) + UNCOMMITTED_BYTES;

    FS_COLLECTIONS_EACH (h, c)
        if (strcmp(c->name, permit->collection) == 0)
            limit_bytes = max_u64(limit_bytes, c->space.room_bytes / 2);
    return tenant != NULL && fs_tenant_admit_needle(tenant, bytes, limit_bytes);
}

void fs_store_cancel_needle(struct fs_store *store, uint32_t partition, const Fs__Key *permit, uint32_t bytes)
{
    const struct fs_holder *h = store->holders[partition];
    struct fs_tenant *tenant = h != NULL ? fs_tenant_find(&h->tenants, permit->subvolume) : NULL;

    if (tenant != NULL)
        fs_tenant_settle_needle(tenant, bytes);
}

void fs_store_note_snapshot_use(struct fs_store *store, uint32_t partition, const char *pin)
{
    const struct fs_holder *h = store->holders[partition];
    struct journal_request request = {.kind = JOURNAL_REQUEST_USE};

    snprintf(request.name, sizeof request.name, "%s", pin);
    if (h != NULL && h->map != NULL)
        journal_apply_request(map_journal(h->map), &request);
}

static int charge_key(void *holder, struct bytes permit, uint32_t bytes, bool is_refund)
{
    const struct fs_holder *h = holder;
    struct arena arena = {0};
    const Fs__Key *key = arena_unpack(&arena, &fs__key__descriptor, permit);
    int rc = 0;

    if (key == NULL)
        rc = DFS_ENOMEM;
    else if (is_refund)
        fs_store_cancel_needle(h->store, h->index, key, bytes);
    else if (!fs_store_admit_needle(h->store, h->index, key, bytes))
        rc = DFS_ENOSPC;
    arena_release(&arena);
    return rc;
}

static void released(void *holder)
{
    struct fs_holder *h = holder;

    if (h->store->holders[h->index] == h)
        h->store->holders[h->index] = NULL;
    fs_holder_release(holder);
    free(holder);
}

static void *held(void *store, uint32_t index, struct map *map)
{
    struct fs_holder *h = malloc(sizeof *h);

    if (h == NULL)
        return NULL;
    int rc = fs_holder_init(h, store, index);
    if (rc == 0)
        rc = fs_holder_start(h, map);
    if (rc != 0) {
        released(h);
        return NULL;
    }
    h->store->holders[index] = h;
    return h;
}

static void report(void *holder, struct journal_report *out)
{
    const struct fs_holder *h = holder;

    out->fs = h->report;
    if (h->report.subvolumes != 0)
        out->subvolumes = h->subvolumes;
    out->common.is_freeing = sweep_is_in_pass(h->sweep, FS_JOB_GARBAGE) || sweep_is_in_pass(h->sweep, FS_JOB_REMOVAL) ||
                             sweep_is_in_pass(h->sweep, FS_JOB_SUBVOLUMES);
    out->common.overdue_ms = max_u64(out->common.overdue_ms, sweep_overdue_ms(h->sweep, FS_JOB_GARBAGE));
}

static bool admits_pin(void *holder, const char *name)
{
    return fs_periods_admit_pin(holder, name);
}

static void releasing(void *holder)
{
    sweep_stop(((struct fs_holder *)holder)->sweep);
}

const struct partition_service fs_store_service = {
    .held = held,
    .serve = serve,
    .serve_key = serve_key,
    .admit_key = fs_key_admit,
    .charge_key = charge_key,
    .removes_keys = fs_request_removes_keys,
    .session_limit = fs_key_session_limit,
    .tenant_of = fs_tenant_of_request,
    .report = report,
    .admits_pin = admits_pin,
    .releasing = releasing,
    .released = released,
};
