/* Applies one declaration at a time, with the calls that the `dfs s3` commands use.
 *
 * Each declaration is compared with the cluster first, so an unchanged one writes nothing, and a gateway also starts when the
 * cluster is full.  Every write states a final value and can be repeated, so gateways may start together or be killed at any step.
 * No call here deletes a key, a bucket or an object. */
#include "gateway/s3/provisioner.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/journal/register_client.h"
#include "gateway/s3/base/background_call.h"
#include "gateway/s3/base/bucket_collections.h"
#include "gateway/s3/base/credentials.h"
#include "gateway/s3/base/error.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"

#define RETRY_MS        5000u
#define LOG_INTERVAL_MS 60000u
#define SUBJECT_MAX     200u

typedef void result_step(struct provisioner *p, const S3__Result *result);

struct provisioner {
    struct s3_gateway *gateway;
    const struct s3_declarations *declared;
    void (*may_serve)(void *arg); /* NULL once it has been called */
    void *arg;
    struct loop_timer timer;
    uint32_t position, pending;
    bool is_retry;     /* this is not the first pass */
    bool has_reported; /* a failure of this pass; the later ones may only be its consequences */

    /* The declaration at `position`. */
    const struct s3_declaration *item;
    S3__BucketEntry *entry; /* of its bucket, in `arena` */
    struct arena arena;
    uint32_t differing; /* the settings of that bucket that are still to be written */
    bool has_changed, has_failed;
    uint32_t valid_collections; /* how many of its pairs the masters have accepted */
    uint32_t upgrade_checks;
    bool may_name_collections; /* all of them, and the gateways know collections */
    struct register_call choice;

    struct background_call call;
    enum s3_error expected; /* the only error that `next` handles itself */
    result_step *next;

    bool is_applied[];
};

/* ---- the passes ---- */

static void let_serve(struct provisioner *p)
{
    void (*may_serve)(void *arg) = p->may_serve;

    p->may_serve = NULL;
    if (may_serve != NULL)
        may_serve(p->arg);
}

static const char *subject_of(const struct s3_declaration *d, char out[SUBJECT_MAX])
{
    if (d->kind == S3_DECLARED_KEY)
        snprintf(out, SUBJECT_MAX, "the key '%s'", d->key->name);
    else if (d->kind == S3_DECLARED_BUCKET)
        snprintf(out, SUBJECT_MAX, "the bucket '%s'", d->bucket);
    else
        snprintf(out, SUBJECT_MAX, "the right of the key '%s' to the bucket '%s'", d->key->name, d->bucket);
    return out;
}

static void report_failure(struct provisioner *p, const char *why)
{
    static struct log_gate gate;
    char subject[SUBJECT_MAX];
    uint64_t more;

    subject_of(p->item, subject);
    if (log_every(&gate, LOG_INTERVAL_MS, &more) || !p->is_retry)
        log_error("%s: cannot provision %s, and will try again: %s", p->item->where, subject, why);
    if (p->is_retry && !p->has_reported) /* the first pass may meet a cluster that starts, or an id that a later key gives up */
        snprintf(p->gateway->unprovisioned, sizeof p->gateway->unprovisioned, "%s: %.*s", subject,
                 (int)(sizeof p->gateway->unprovisioned - SUBJECT_MAX - sizeof ": "), why);
    p->has_reported = p->has_failed = true;
}

static void finish(struct provisioner *p, const S3__Result *unused)
{
    char subject[SUBJECT_MAX];

    (void)unused;
    if (!p->has_failed) {
        if (p->has_changed)
            log_info("%s: provisioned %s", p->item->where, subject_of(p->item, subject));
        p->is_applied[p->position] = true;
        p->pending--;
    }
    p->position++;
    p->valid_collections = p->upgrade_checks = 0;
    p->may_name_collections = false;
    loop_timer_set(&p->timer, 0);
}

static void fail(struct provisioner *p, const char *why)
{
    report_failure(p, why);
    finish(p, NULL);
}

static void on_response(struct background_call *call, struct background_outcome *outcome)
{
    struct provisioner *p = CONTAINER_OF(call, struct provisioner, call);
    const S3__Result *result = outcome->result;

    if (outcome->rc != 0) {
        let_serve(p); /* the outage of one partition must not keep clients from the others */
        fail(p, outcome->error);
    } else if (result->error != S3_OK && result->error != p->expected) {
        report_failure(p, result->message[0] != '\0' ? result->message : s3_error_info(result->error)->text);
        if (p->differing != 0) /* a rejected setting must not block the others */
            p->next(p, result);
        else
            finish(p, NULL);
    } else {
        p->next(p, result);
    }
}

/* bucket: the one that is called, or NULL for the first partition. */
static void start_call(struct provisioner *p, const S3__BucketEntry *bucket, S3__Call *call, enum s3_error expected,
                       result_step *next)
{
    call->bucket = bucket != NULL ? bucket->id : 0;
    p->has_changed |= s3_call_changes(call);
    p->expected = expected;
    p->next = next;
    int rc = background_call_start(&p->call, p->gateway, bucket != NULL ? bucket->partition : 0, call, S3_OUTAGE_MS);
    if (rc != 0)
        fail(p, dfs_err_text(rc));
}

static void get_key(struct provisioner *p, enum s3_error expected, result_step *next)
{
    S3__GetKey get = S3__GET_KEY__INIT;

    get.id = p->item->key->id;
    start_call(p, NULL, S3_CALL(GET_KEY, get_key, &get), expected, next);
}

static void get_entry(struct provisioner *p, enum s3_error expected, result_step *next)
{
    S3__Name name = S3__NAME__INIT;

    name.name = p->item->bucket;
    start_call(p, NULL, S3_CALL(GET_ENTRY, get_entry, &name), expected, next);
}

/* Keeps the result's entry beyond the call.  False after fail(). */
static bool keep_entry(struct provisioner *p, const S3__Result *result)
{
    arena_release(&p->arena);
    struct bytes packed = result->n_entries == 1 ? arena_pack(&p->arena, &result->entries[0]->base) : BYTES_NONE;
    p->entry = packed.p != NULL ? arena_unpack(&p->arena, &s3__bucket_entry__descriptor, packed) : NULL;
    if (p->entry == NULL)
        fail(p, dfs_err_text(p->arena.failed ? DFS_ENOMEM : DFS_EPROTO));
    return p->entry != NULL;
}

/* ---- a key ---- */

static void on_key(struct provisioner *p, const S3__Result *result)
{
    S3__PutKey put = S3__PUT_KEY__INIT;

    put.key = p->item->key;
    put.replaces = true; /* the key keeps its rights */
    if (result->access_key != NULL && s3_is_same_key(result->access_key, put.key))
        finish(p, NULL);
    else
        start_call(p, NULL, S3_CALL(PUT_KEY, put_key, &put), S3_OK, finish);
}

/* ---- a bucket, which is created in the steps of api/buckets.c ---- */

static void write_next_setting(struct provisioner *p, const S3__Result *unused)
{
    S3__SetBucket set = S3__SET_BUCKET__INIT;

    if (p->differing == 0) {
        finish(p, unused);
        return;
    }
    set.setting = (S3__Setting)__builtin_ctz(p->differing);
    set.values = p->item->values;
    p->differing &= ~(1u << set.setting);
    start_call(p, p->entry, S3_CALL(SET_BUCKET, set_bucket, &set), S3_OK, write_next_setting);
}

static void start_again(struct provisioner *p, const S3__Result *unused)
{
    (void)unused;
    loop_timer_set(&p->timer, 0);
}

/* A bucket that exists still gets its other settings.  A new one is not created, because it would write to the base. */
static void reject_collections(struct provisioner *p, const char *why)
{
    report_failure(p, why);
    p->differing &= ~(1u << S3__SETTING__COLLECTIONS);
    write_next_setting(p, NULL);
}

static void on_gateways_checked(struct provisioner *p, const S3__Result *result)
{
    p->may_name_collections = result->all_know_collections;
    if (p->may_name_collections)
        start_again(p, NULL);
    else if (++p->upgrade_checks < S3_UPGRADE_CHECKS)
        loop_timer_set(&p->timer, S3_UPGRADE_PAUSE_MS);
    else
        reject_collections(p, S3_IGNORES_COLLECTIONS);
}

static void on_collection_checked(struct register_call *call, int rc)
{
    struct provisioner *p = call->arg;

    if (rc != 0) {
        reject_collections(p, call->error);
        return;
    }
    p->valid_collections++;
    start_again(p, NULL);
}

/* Makes the next of the checks that must precede a change of the collections, and then starts the declaration again. */
static void check_collections(struct provisioner *p)
{
    const S3__Bucket *wanted = p->item->values;
    S3__Empty empty = S3__EMPTY__INIT;

    while (p->valid_collections < wanted->n_collections && collection_is_none(wanted->collections[p->valid_collections]->value))
        p->valid_collections++;
    if (p->valid_collections == wanted->n_collections) {
        start_call(p, NULL, S3_CALL(CHECK_GATEWAYS, check_gateways, &empty), S3_NOT_IMPLEMENTED, on_gateways_checked);
        return;
    }
    register_call_choose(&p->choice, JOURNAL_KIND_MAP, wanted->collections[p->valid_collections]->value);
    p->choice.arg = p;
    p->choice.done = on_collection_checked;
    if (register_call_start(p->gateway->objects, &p->choice) != 0)
        reject_collections(p, p->choice.error);
}

/* `stored` is NULL for a bucket that does not exist. */
static bool changes_collections(const struct provisioner *p, const S3__Bucket *stored)
{
    static const S3__Bucket plain = S3__BUCKET__INIT;
    const S3__Bucket *wanted = p->item->values;

    for (size_t i = 0; i < wanted->n_collections; i++)
        if (s3_collection_differs(stored != NULL ? stored : &plain, wanted->collections[i]))
            return true;
    return false;
}

static bool must_check_collections(const struct provisioner *p, const S3__Bucket *stored)
{
    return !p->may_name_collections && changes_collections(p, stored);
}

static void compare_settings(struct provisioner *p, const S3__Bucket *stored)
{
    const S3__Bucket *wanted = p->item->values;

    p->differing = p->item->settings;
    if (stored->public_get == wanted->public_get)
        p->differing &= ~(1u << S3__SETTING__PUBLIC);
    if (stored->quota_bytes == wanted->quota_bytes)
        p->differing &= ~(1u << S3__SETTING__QUOTA);
    if ((stored->versioning == S3__VERSIONING__ENABLED) == (wanted->versioning == S3__VERSIONING__ENABLED))
        p->differing &= ~(1u << S3__SETTING__VERSIONING);
    if (!changes_collections(p, stored))
        p->differing &= ~(1u << S3__SETTING__COLLECTIONS);
    if (must_check_collections(p, stored))
        check_collections(p);
    else
        write_next_setting(p, NULL);
}

/* NoSuchBucket means that the entry is that of a bucket whose deletion was interrupted. */
static void on_created(struct provisioner *p, const S3__Result *result)
{
    if (result->error == S3_NO_SUCH_BUCKET)
        start_call(p, NULL, S3_CALL(REMOVE_ENTRY, remove_entry, p->entry), S3_OK, start_again);
    else if (result->bucket == NULL)
        fail(p, dfs_err_text(DFS_EPROTO));
    else
        compare_settings(p, result->bucket);
}

static void on_bucket(struct provisioner *p, const S3__Result *result)
{
    S3__Bucket bucket = S3__BUCKET__INIT;

    bucket.entry = p->entry;
    bucket.public_get = p->item->values->public_get;
    if (changes_collections(p, NULL)) {
        bucket.collections = p->item->values->collections;
        bucket.n_collections = p->item->values->n_collections;
    }
    if (result->bucket != NULL)
        compare_settings(p, result->bucket);
    else if (must_check_collections(p, NULL))
        check_collections(p);
    else
        start_call(p, p->entry, S3_CALL(CREATE_BUCKET, create_bucket, &bucket), S3_NO_SUCH_BUCKET, on_created);
}

static void on_bucket_entry(struct provisioner *p, const S3__Result *result)
{
    S3__AddEntry add = S3__ADD_ENTRY__INIT;

    add.name = p->item->bucket;
    add.partitions = partitions_view(p->gateway->partitions).count;
    if (result->error == S3_NO_SUCH_BUCKET && must_check_collections(p, NULL))
        check_collections(p);
    else if (result->error == S3_NO_SUCH_BUCKET)
        start_call(p, NULL, S3_CALL(ADD_ENTRY, add_entry, &add), S3_OK, on_bucket_entry);
    else if (keep_entry(p, result))
        start_call(p, p->entry, S3_CALL(GET_BUCKET, get_bucket, &(S3__Empty)S3__EMPTY__INIT), S3_NO_SUCH_BUCKET, on_bucket);
}

/* ---- a right ---- */

static void on_key_of_right(struct provisioner *p, const S3__Result *result)
{
    const S3__AccessKey *key = result->access_key;
    S3__SetPermit set = S3__SET_PERMIT__INIT;
    S3__Permit permit = S3__PERMIT__INIT;
    S3__Right stored = S3__RIGHT__NO_RIGHT;

    if (key == NULL || strcmp(key->name, p->item->key->name) != 0) { /* the right would go to whoever has the name now */
        fail(p, "the key is not provisioned");
        return;
    }
    for (size_t i = 0; i < key->n_permits; i++)
        if (key->permits[i]->bucket == p->entry->id)
            stored = key->permits[i]->right;
    permit.bucket = p->entry->id;
    permit.right = p->item->right;
    set.key_name = key->name;
    set.permit = &permit;
    if (stored == permit.right)
        finish(p, NULL);
    else
        start_call(p, NULL, S3_CALL(SET_PERMIT, set_permit, &set), S3_OK, finish);
}

static void on_entry_of_right(struct provisioner *p, const S3__Result *result)
{
    if (keep_entry(p, result))
        get_key(p, S3_INVALID_ACCESS_KEY_ID, on_key_of_right);
}

/* ---- the next declaration ---- */

static void apply_next(void *arg)
{
    struct provisioner *p = arg;

    while (p->position < p->declared->count && p->is_applied[p->position])
        p->position++;
    if (p->position == p->declared->count) {
        let_serve(p);
        p->position = 0;
        p->is_retry = true;
        p->has_reported = false;
        if (p->pending != 0)
            loop_timer_set(&p->timer, RETRY_MS);
        else
            p->gateway->unprovisioned[0] = '\0';
        return;
    }
    p->item = &p->declared->items[p->position];
    p->differing = 0;
    p->has_changed = p->has_failed = false;
    if (p->item->kind == S3_DECLARED_KEY)
        get_key(p, S3_INVALID_ACCESS_KEY_ID, on_key);
    else if (p->item->kind == S3_DECLARED_BUCKET)
        get_entry(p, S3_NO_SUCH_BUCKET, on_bucket_entry);
    else
        get_entry(p, S3_OK, on_entry_of_right);
}

int provisioner_new(struct s3_gateway *g, const struct s3_declarations *declared, void (*may_serve)(void *arg), void *arg,
                    struct provisioner **out)
{
    struct provisioner *p = calloc(1, sizeof *p + declared->count * sizeof p->is_applied[0]);

    if (p == NULL)
        return DFS_ENOMEM;
    p->gateway = g;
    p->declared = declared;
    p->may_serve = may_serve;
    p->arg = arg;
    p->pending = declared->count;
    p->call.done = on_response;
    loop_timer_init(&p->timer, g->loop, apply_next, p);
    *out = p;
    return 0;
}

void provisioner_start(struct provisioner *p)
{
    apply_next(p);
}

void provisioner_free(struct provisioner *p)
{
    if (p == NULL)
        return;
    background_call_cancel(&p->call);
    register_call_cancel(&p->choice);
    loop_timer_release(&p->timer);
    arena_release(&p->arena);
    free(p);
}
