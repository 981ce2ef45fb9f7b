#include "gateway/s3/store/store.h"

#include <stdlib.h>

#include "gateway/client_load.h"
#include "gateway/journal/generation.h"
#include "gateway/map/capacity.h"
#include "gateway/s3/base/call.h"
#include "gateway/s3/store/binding_watch.h"
#include "gateway/s3/store/bindings.h"
#include "gateway/s3/store/bodies.h"
#include "gateway/s3/store/buckets.h"
#include "gateway/s3/store/collections.h"
#include "gateway/s3/store/declared.h"
#include "gateway/s3/store/entries.h"
#include "gateway/s3/store/event_sender.h"
#include "gateway/s3/store/events.h"
#include "gateway/s3/store/expiry.h"
#include "gateway/s3/store/garbage_queue.h"
#include "gateway/s3/store/grants.h"
#include "gateway/s3/store/keys.h"
#include "gateway/s3/store/lists.h"
#include "gateway/s3/store/objects.h"
#include "gateway/s3/store/repair.h"
#include "gateway/s3/store/restore.h"
#include "gateway/s3/store/rights_history.h"
#include "gateway/s3/store/sweep.h"
#include "gateway/s3/store/targets.h"
#include "gateway/s3/store/totals.h"
#include "gateway/s3/store/undo.h"
#include "gateway/s3/store/uploads.h"
#include "gateway/tenant_sizes.h"
#include "net/cluster/release.h"

enum scope {
    ANY_PARTITION,
    FIRST_PARTITION,
    BUCKET_ID, /* the bucket need not exist */
    BUCKET,
    OBJECTS, /* of a bucket that exists; the call needs no more than s3_txn_enter_objects() */
    BODIES,  /* the same, but the bucket need not exist */
};

struct call_type {
    int (*serve)(struct s3_txn *t, const S3__Call *call);
    enum scope scope;
    bool needs_space; /* a full store or index rejects it; the calls that are needed to free space are never rejected */
};

static const struct call_type call_types[] = {
    [S3__CALL__OP_GET_KEY] = {s3_serve_get_key, FIRST_PARTITION, false},
    [S3__CALL__OP_HAS_KEY] = {s3_serve_has_key, FIRST_PARTITION, false},
    [S3__CALL__OP_PUT_KEY] = {s3_serve_put_key, FIRST_PARTITION, false},
    [S3__CALL__OP_GET_NAMED_KEY] = {s3_serve_get_named_key, FIRST_PARTITION, false},
    [S3__CALL__OP_PUT_ROLE] = {s3_serve_put_role, FIRST_PARTITION, false},
    [S3__CALL__OP_SET_KEY_POLICY] = {s3_serve_set_key_policy, FIRST_PARTITION, false},
    [S3__CALL__OP_SET_KEY_VALIDITY] = {s3_serve_set_key_validity, FIRST_PARTITION, false},
    [S3__CALL__OP_SET_KEY_LIMIT] = {s3_serve_set_key_limit, FIRST_PARTITION, false},
    [S3__CALL__OP_REMOVE_KEY] = {s3_serve_remove_key, FIRST_PARTITION, false},
    [S3__CALL__OP_LIST_KEYS] = {s3_serve_list_keys, FIRST_PARTITION, false},
    [S3__CALL__OP_SET_PERMIT] = {s3_serve_set_permit, FIRST_PARTITION, false},
    [S3__CALL__OP_LIST_DECLARED] = {s3_serve_list_declared, FIRST_PARTITION, false},
    [S3__CALL__OP_PUT_DECLARED] = {s3_serve_put_declared, FIRST_PARTITION, false},
    [S3__CALL__OP_WITHDRAW] = {s3_serve_withdraw, FIRST_PARTITION, false},
    [S3__CALL__OP_GET_ENTRY] = {s3_serve_get_entry, FIRST_PARTITION, false},
    [S3__CALL__OP_ADD_ENTRY] = {s3_serve_add_entry, FIRST_PARTITION, false},
    [S3__CALL__OP_REMOVE_ENTRY] = {s3_serve_remove_entry, FIRST_PARTITION, false},
    [S3__CALL__OP_LIST_BUCKETS] = {s3_serve_list_buckets, FIRST_PARTITION, false},
    [S3__CALL__OP_LIST_DELETED] = {s3_serve_list_deleted, FIRST_PARTITION, false},
    [S3__CALL__OP_GET_LAST_REMOVAL] = {s3_serve_get_last_removal, FIRST_PARTITION, false},
    [S3__CALL__OP_RESTORE_ENTRY] = {s3_serve_restore_entry, FIRST_PARTITION, false},
    [S3__CALL__OP_PURGE_ENTRY] = {s3_serve_purge_entry, FIRST_PARTITION, false},
    [S3__CALL__OP_RELIST_ENTRY] = {s3_serve_relist_entry, FIRST_PARTITION, false},
    [S3__CALL__OP_PUT_TARGET] = {s3_serve_put_target, FIRST_PARTITION, false},
    [S3__CALL__OP_GET_TARGET] = {s3_serve_get_target, FIRST_PARTITION, false},
    [S3__CALL__OP_REMOVE_TARGET] = {s3_serve_remove_target, FIRST_PARTITION, false},
    [S3__CALL__OP_RESUME_TARGET] = {s3_serve_resume_target, FIRST_PARTITION, false},
    [S3__CALL__OP_LIST_TARGETS] = {s3_serve_list_targets, FIRST_PARTITION, false},
    [S3__CALL__OP_CREATE_BUCKET] = {s3_serve_create_bucket, BUCKET_ID, false},
    [S3__CALL__OP_GET_BUCKET] = {s3_serve_get_bucket, BUCKET, false},
    [S3__CALL__OP_GET_DELETED_BUCKET] = {s3_serve_get_deleted_bucket, BUCKET_ID, false},
    [S3__CALL__OP_SET_DELETED_ACCESS] = {s3_serve_set_deleted_access, BUCKET_ID, false},
    [S3__CALL__OP_GET_USAGE] = {s3_serve_get_usage, OBJECTS, false},
    [S3__CALL__OP_SET_BUCKET] = {s3_serve_set_bucket, BUCKET, false},
    [S3__CALL__OP_SET_BUCKET_LIMIT] = {s3_serve_set_bucket_limit, BUCKET, false},
    [S3__CALL__OP_BIND_BUCKET] = {s3_serve_bind_bucket, BUCKET, false},
    [S3__CALL__OP_DELETE_BUCKET] = {s3_serve_delete_bucket, BUCKET_ID, false},
    [S3__CALL__OP_GET_OBJECT] = {s3_serve_get_object, OBJECTS, false},
    [S3__CALL__OP_PUT_OBJECT] = {s3_serve_put_object, OBJECTS, true},
    [S3__CALL__OP_SET_OBJECT] = {s3_serve_set_object, OBJECTS, false},
    [S3__CALL__OP_DELETE_OBJECTS] = {s3_serve_delete_objects, OBJECTS, false},
    [S3__CALL__OP_LIST] = {s3_serve_list, OBJECTS, false},
    [S3__CALL__OP_CREATE_UPLOAD] = {s3_serve_create_upload, OBJECTS, true},
    [S3__CALL__OP_GET_UPLOAD] = {s3_serve_get_upload, OBJECTS, false},
    [S3__CALL__OP_PUT_PART] = {s3_serve_put_part, OBJECTS, true},
    [S3__CALL__OP_COMPLETE_UPLOAD] = {s3_serve_complete_upload, OBJECTS, true},
    [S3__CALL__OP_ABORT_UPLOAD] = {s3_serve_abort_upload, OBJECTS, false},
    [S3__CALL__OP_LOCATE] = {s3_serve_locate, BODIES, false},
    [S3__CALL__OP_UNDO] = {s3_serve_undo, BUCKET_ID, false},
    [S3__CALL__OP_PURGE] = {s3_serve_purge, BUCKET_ID, false},
    [S3__CALL__OP_LIST_TRASH] = {s3_serve_list_trash, BUCKET, false},
    [S3__CALL__OP_RESTORE_TRASH] = {s3_serve_restore_trash, BUCKET, true},
    [S3__CALL__OP_REPAIR] = {s3_serve_repair, BUCKET_ID, false},
    [S3__CALL__OP_RESTORE_OBJECT] = {s3_serve_restore_object, OBJECTS, true},
    [S3__CALL__OP_OPEN_GRANT] = {s3_serve_open_grant, ANY_PARTITION, false},
    [S3__CALL__OP_UPDATE_GRANTS] = {s3_serve_update_grants, ANY_PARTITION, false},
    [S3__CALL__OP_LIST_QUEUES] = {s3_serve_list_queues, ANY_PARTITION, false},
    [S3__CALL__OP_LIST_BINDINGS] = {s3_serve_list_bindings, ANY_PARTITION, false},
    [S3__CALL__OP_LIST_USAGE] = {s3_serve_list_usage, ANY_PARTITION, false},
};

static const struct sweep_job_type sweep_jobs[SWEEP_JOBS] = {
    [SWEEP_GRANTS] = {"close silent grants", grants_step},
    [SWEEP_GARBAGE] = {"sweep the garbage queue", garbage_queue_step},
    [SWEEP_LIFECYCLE] = {"apply the lifecycle rules", expiry_step},
    [SWEEP_TOTALS] = {"add up the buckets' counters", totals_step},
    [SWEEP_POLICIES] = {"validate the buckets' policies", policies_step},
};

static int run_call(struct s3_txn *t, const S3__Call *call)
{
    size_t op = (size_t)call->op_case;
    const struct call_type *type = op < sizeof call_types / sizeof *call_types ? &call_types[op] : NULL;

    if (call->release[0] != '\0' && release_is_too_old(call->release))
        return s3_txn_reject(t, S3_INVALID_REQUEST, RELEASE_REJECTION);
    if (type == NULL || type->serve == NULL || !message_is_understood(&call->base))
        return s3_txn_reject(t, S3_NOT_IMPLEMENTED, "The gateway that holds the partition does not understand this call.");
    if (type->scope == FIRST_PARTITION && t->holder->index != 0)
        return S3_INVALID_REQUEST;
    if (type->scope != ANY_PARTITION && type->scope != FIRST_PARTITION) {
        int rc = (type->scope == OBJECTS || type->scope == BODIES ? s3_txn_enter_objects : s3_txn_enter)(t, call->bucket);

        if (rc == 0 && t->bucket != NULL)
            rc = binding_check_call(t, call);
        if (rc != 0)
            return rc;
        if (t->bucket != NULL)
            t->result.versioning = t->bucket->versioning;
        else if (type->scope == BUCKET || type->scope == OBJECTS)
            return S3_NO_SUCH_BUCKET;
    }
    if (!type->needs_space)
        return type->serve(t, call);
    int rc = map_is_full(t->map) ? s3_txn_full_error(t) : s3_txn_admit_name(t);
    return rc != 0 ? rc : type->serve(t, call);
}

/* A rejection is a result like any other, which the session stores.  It keeps none of the call's writes. */
static void reject(struct s3_txn *t, int error)
{
    S3__Result result = S3__RESULT__INIT;

    map_discard(t->map);
    result.error = (uint32_t)error;
    result.message = t->result.message;
    result.versioning = t->result.versioning;
    if (t->result.object != NULL && t->result.object->is_marker)
        result.object = t->result.object;
    t->result = result;
    t->has_responded = false;
    t->usage = NULL;
}

static int respond(struct s3_txn *t)
{
    size_t bytes = s3__result__get_packed_size(&t->result);

    if (t->has_responded || bytes == 0)
        return 0;
    uint8_t *p = map_respond(t->map, bytes);
    if (p != NULL) /* otherwise the map fails the transaction, and knows why */
        s3__result__pack(&t->result, p);
    return 0;
}

static int serve(void *state, struct map_txn *map, struct bytes request)
{
    struct s3_txn t;

    s3_txn_init(&t, state, map);
    const S3__Call *call = arena_unpack(&t.arena, &s3__call__descriptor, request);
    if (call == NULL)
        return s3_txn_end(&t, t.arena.failed ? DFS_ENOMEM : DFS_EPROTO);
    t.requester = call->requester;
    if (strlen(call->sender) <= S3_SENDER_MAX)
        t.remover.sender = call->sender;
    t.remover.is_undo = call->op_case == S3__CALL__OP_UNDO || call->op_case == S3__CALL__OP_RESTORE_TRASH;
    rights_stamp_note(&t, call);
    if (!s3_call_changes(call))
        map_declare_read_only(map);
    int rc = run_call(&t, call);
    if (rc == 0 && map_has_rejected_key(map))
        rc = s3_txn_reject(&t, S3_INSUFFICIENT_STORAGE,
                           "The index of this bucket's partition is full. Delete objects, and run `dfs purge`.");
    if (rc > 0)
        reject(&t, rc);
    if (call->op_case == S3__CALL__OP_CREATE_BUCKET || call->op_case == S3__CALL__OP_SET_BUCKET ||
        call->op_case == S3__CALL__OP_DELETE_BUCKET || call->op_case == S3__CALL__OP_REPAIR ||
        call->op_case == S3__CALL__OP_BIND_BUCKET)
        sweep_note_settings(state);
    return s3_txn_end(&t, rc >= 0 ? respond(&t) : rc);
}

static void *held(void *arg, uint32_t index, struct map *map)
{
    struct s3_holder *h = malloc(sizeof *h);

    if (h == NULL)
        return NULL;
    *h = (struct s3_holder){.gateway = arg, .index = index, .generation = journal_generation(map_epoch(map)), .map = map};
    if (binding_watch_new(h, &h->binding_watch) == 0 && s3_sweep_start(h, sweep_jobs) == 0 && event_sender_new(h, &h->sender) == 0)
        return h;
    sweep_free(h->sweep);
    binding_watch_free(h->binding_watch);
    free(h);
    return NULL;
}

static void report(void *state, struct journal_report *out)
{
    struct s3_holder *h = state;

    memcpy(out->s3.endpoint, h->gateway->endpoint, sizeof out->s3.endpoint);
    memcpy(out->s3.unprovisioned, h->gateway->unprovisioned, sizeof out->s3.unprovisioned);
    sweep_report(h, out);
    binding_watch_report(h->binding_watch, &out->s3.broken_bindings);
    event_sender_report(h->sender, &out->s3.queues);
}

static void releasing(void *state)
{
    struct s3_holder *h = state;

    sweep_stop(h->sweep);
    event_sender_stop(h->sender);
    binding_watch_stop(h->binding_watch);
}

static void released(void *state)
{
    struct s3_holder *h = state;

    sweep_free(h->sweep);
    tenant_sizes_drop(client_load_sizes(h->gateway->load), h->index);
    event_sender_free(h->sender);
    binding_watch_free(h->binding_watch);
    collections_release(h);
    free(h);
}

const struct partition_service s3_store_service = {
    .held = held,
    .serve = serve,
    .report = report,
    .releasing = releasing,
    .released = released,
};
