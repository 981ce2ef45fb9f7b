/* Compares the declarations with the cluster's records of the earlier ones.  DESIGN.md has the rules.
 *
 * A record is stored before its access is given, and changed or removed only after that access has ended. */
#include <stdlib.h>

#include "gateway/s3/admin/buckets.h"
#include "gateway/s3/admin/keys.h"
#include "gateway/s3/auth/narrowing.h"
#include "gateway/s3/provision/guards.h"
#include "gateway/s3/provision/steps.h"
#include "needle/crc.h"

#define POLICY_CRCS_MAX  8u
#define PLACE_BYTES_MAX  120u
#define RECORDS_PER_CALL 256u

struct records {
    S3__Declared **v; /* in the order of compare_records() */
    size_t count;
};

/* The first of several steps that has failed.  The later ones run all the same. */
struct first_error {
    int rc;
    char line[ERROR_LINE_MAX];
};

static void note_error(struct first_error *first, int rc, const char *line)
{
    if (first->rc == 0)
        first->rc = error_line_take(first->line, rc, line);
}

static int compare_records(const void *a, const void *b)
{
    const S3__Declared *first = *(S3__Declared *const *)a, *second = *(S3__Declared *const *)b;
    int order = strcmp(first->key, second->key);

    return order != 0 ? order : strcmp(first->bucket, second->bucket);
}

/* The record with the same names, or NULL. */
static S3__Declared *find(struct records list, const S3__Declared *like)
{
    S3__Declared **found = list.count != 0 ? bsearch(&like, list.v, list.count, sizeof(S3__Declared *), compare_records) : NULL;

    return found != NULL ? *found : NULL;
}

static uint32_t crc_of(const char *policy)
{
    return crc32c(0, policy, strlen(policy));
}

static bool has_crc(const S3__Declared *record, uint32_t crc)
{
    for (size_t i = 0; i < record->n_policy_crcs; i++)
        if (record->policy_crcs[i] == crc)
            return true;
    return false;
}

/* ---- what is declared now ---- */

/* The line is left out, so that a record does not change when its section moves. */
static char *place_of(struct arena *a, const char *where)
{
    const char *colon = strrchr(where, ':');

    return arena_text(a, bytes_of(where, min_u64(colon != NULL ? (size_t)(colon - where) : strlen(where), PLACE_BYTES_MAX)));
}

static void add_policy(struct arena *a, S3__Declared *record, const char *policy, const S3__Declared *earlier)
{
    record->policy_crcs = arena_array(a, POLICY_CRCS_MAX, sizeof *record->policy_crcs);
    if (record->policy_crcs == NULL)
        return;
    record->policy_crcs[record->n_policy_crcs++] = crc_of(policy);
    for (size_t i = 0; earlier != NULL && i < earlier->n_policy_crcs && record->n_policy_crcs < POLICY_CRCS_MAX; i++)
        if (!has_crc(record, earlier->policy_crcs[i]))
            record->policy_crcs[record->n_policy_crcs++] = earlier->policy_crcs[i];
}

/* The arena tells whether it has failed. */
static S3__Declared *record_of(struct arena *a, const struct s3_declaration *d, struct records stored)
{
    S3__Declared *record = arena_message(a, &s3__declared__descriptor);

    if (record == NULL)
        return NULL;
    record->source = d->source;
    record->place = place_of(a, d->where);
    if (d->key != NULL) {
        record->key = d->key->name;
        record->is_role = d->key->trust != NULL;
    }
    if (d->bucket != NULL)
        record->bucket = d->bucket;
    if (d->kind == S3_DECLARED_RIGHT)
        record->right = d->right;
    if (d->kind == S3_DECLARED_BUCKET)
        record->is_public = d->values->public_get;
    if (d->settings[S3__SETTING__POLICY] != NULL)
        add_policy(a, record, d->key != NULL ? d->key->policy : d->values->policy, find(stored, record));
    return record;
}

static bool declares_any(const struct s3_declarations *all, S3__Declared__Source source)
{
    for (uint32_t i = 0; i < all->count; i++)
        if (all->items[i].source == source)
            return true;
    return false;
}

/* MinIO's variable may name a bucket that another source declares too.  If that source is absent, its record must stay. */
static bool outlasts(const struct s3_declarations *all, const S3__Declared *earlier, const S3__Declared *record)
{
    return record->source == S3__DECLARED__SOURCE__MINIO_VARIABLE && (earlier->is_public || earlier->n_policy_crcs != 0) &&
           !declares_any(all, earlier->source);
}

static int list_wanted(struct provisioner *p, struct records stored, struct records *out)
{
    out->v = arena_array(&p->arena, p->declared->count, sizeof(S3__Declared *));
    for (out->count = 0; out->count < p->declared->count && !p->arena.failed; out->count++)
        out->v[out->count] = record_of(&p->arena, &p->declared->items[out->count], stored);
    if (p->arena.failed)
        return error_line_take(p->error, DFS_ENOMEM, NULL);
    for (size_t i = 0; i < out->count; i++) {
        S3__Declared *earlier = find(stored, out->v[i]);

        if (earlier != NULL && outlasts(p->declared, earlier, out->v[i]))
            out->v[i] = earlier;
    }
    qsort(out->v, out->count, sizeof(S3__Declared *), compare_records);
    return 0;
}

/* ---- what is no longer declared ---- */

/* Sets *policy to what stays of it, or to NULL if it stays as it is.  One that was not declared is a command's. */
static int end_policy(struct s3_caller c, const S3__Declared *ended, char **policy)
{
    char *rest = has_crc(ended, crc_of(*policy)) ? policy_narrow(c.arena, *policy, "") : *policy;

    *policy = rest != *policy ? rest : NULL;
    return rest != NULL ? 0 : error_line_take(c.error, DFS_ENOMEM, NULL);
}

static int end_key_policy(struct s3_caller c, const S3__Declared *ended)
{
    S3__AccessKey *key;
    int rc = s3_admin_get_named_key(c, ended->key, &key);

    if (rc == 0)
        rc = end_policy(c, ended, &key->policy);
    if (rc != 0 || key->policy == NULL)
        return rc == S3_INVALID_ACCESS_KEY_ID ? 0 : rc;
    log_info("%s no longer declares the policy of '%s', so that allows nothing", ended->place, ended->key);
    return s3_admin_set_key_policy(c, ended->key, key->policy, NULL);
}

static int end_access_to(struct s3_caller c, const S3__Declared *ended, const S3__Bucket *bucket, bool is_deleted)
{
    S3__Bucket values = S3__BUCKET__INIT;
    char *rest = bucket->policy;
    bool becomes_private = ended->is_public && bucket->public_get;
    int rc = end_policy(c, ended, &rest);

    values.public_get = bucket->public_get && !becomes_private;
    values.policy = rest != NULL ? rest : bucket->policy;
    if (rc == 0 && becomes_private)
        log_info("%s no longer declares the bucket '%s' as public, so it becomes private", ended->place, ended->bucket);
    if (rc == 0 && rest != NULL)
        log_info("%s no longer declares the policy of the bucket '%s', so that allows nothing", ended->place, ended->bucket);
    if (rc == 0 && is_deleted && (becomes_private || rest != NULL))
        return s3_caller_call(c, bucket->entry, S3_CALL(SET_DELETED_ACCESS, set_deleted_access, &values), NULL);
    if (rc == 0 && becomes_private)
        rc = s3_admin_set_bucket(c, bucket->entry, S3__SETTING__PUBLIC, &values, NULL);
    return rc != 0 || rest == NULL ? rc : s3_admin_set_bucket(c, bucket->entry, S3__SETTING__POLICY, &values, NULL);
}

/* It begins with the deleted buckets of that name, because an undo would give their access back, and may do so meanwhile.
 * The live one is closed even if those must wait for the next pass. */
static int end_bucket_access(struct s3_caller c, const S3__Declared *ended)
{
    S3__Name name = S3__NAME__INIT;
    S3__Result *stored = NULL;
    S3__Bucket *deleted;
    struct first_error first = {0};

    name.name = ended->bucket;
    int rc = s3_caller_call(c, NULL, S3_CALL(LIST_DELETED, list_deleted, &name), &stored);

    for (size_t i = 0; (rc == 0 || (rc == S3_NO_SUCH_BUCKET && i != 0)) && i < stored->n_deleted_buckets; i++)
        if ((rc = s3_admin_read_deleted_bucket(c, stored->deleted_buckets[i]->entry, &deleted)) == 0)
            rc = end_access_to(c, ended, deleted, true);
    note_error(&first, rc == S3_NO_SUCH_BUCKET ? 0 : rc, c.error);
    if ((rc = s3_admin_find_bucket(c, ended->bucket, &stored)) == 0)
        rc = end_access_to(c, ended, stored->bucket, false);
    note_error(&first, rc == S3_NO_SUCH_BUCKET ? 0 : rc, c.error);
    return error_line_take(c.error, first.rc, first.line);
}

static int end_record(struct s3_caller c, S3__Declared *record)
{
    if (record->key[0] != '\0' && record->bucket[0] == '\0')
        log_info("%s no longer declares the %s '%s', so it is disabled", record->place, record->is_role ? "role" : "key",
                 record->key);
    else if (record->right != S3__RIGHT__NO_RIGHT)
        log_info("%s no longer declares the right of '%s' to the bucket '%s'", record->place, record->key, record->bucket);
    return s3_caller_call(c, NULL, S3_CALL(WITHDRAW, withdraw, record), NULL);
}

/* Ends the access that the record has and `wanted` lacks.  That may be NULL. */
static int end_access(struct s3_caller c, S3__Declared *record, const S3__Declared *wanted)
{
    struct arena arena = {0}; /* one arena may not hold the results for all records */
    S3__Declared ended = *record;
    int rc = 0;

    c.arena = &arena;
    if (wanted != NULL && wanted->is_role != record->is_role)
        wanted = NULL;
    if (wanted != NULL && wanted->is_public)
        ended.is_public = false;
    if (wanted != NULL && wanted->n_policy_crcs != 0)
        ended.n_policy_crcs = 0;
    if (ended.is_public || ended.n_policy_crcs != 0)
        rc = ended.key[0] != '\0' ? end_key_policy(c, &ended) : end_bucket_access(c, &ended);
    if (rc == 0 && wanted == NULL)
        rc = end_record(c, record);
    arena_release(&arena);
    return rc;
}

/* ---- both ---- */

static int list_both(struct provisioner *p, struct records *stored, struct records *wanted)
{
    S3__Result *result = NULL;
    int rc = s3_caller_call(p->caller, NULL, S3_CALL(LIST_DECLARED, list_declared, &(S3__Empty)S3__EMPTY__INIT), &result);

    if (rc != 0)
        return rc;
    *stored = (struct records){result->declared, result->n_declared};
    return list_wanted(p, *stored, wanted);
}

static int store_wanted(struct provisioner *p, struct records stored, struct records wanted, bool replaces)
{
    S3__Declared *batch[RECORDS_PER_CALL];
    S3__Declarations put = S3__DECLARATIONS__INIT;
    int rc = 0;

    put.items = batch;
    for (size_t i = 0; i < wanted.count && rc == 0; i++) {
        const S3__Declared *earlier = find(stored, wanted.v[i]);

        if (earlier == NULL || (replaces && !s3_is_same_message(&p->arena, &earlier->base, &wanted.v[i]->base)))
            batch[put.n_items++] = wanted.v[i];
        if (put.n_items == RECORDS_PER_CALL || (put.n_items != 0 && i + 1 == wanted.count)) {
            rc = s3_caller_call(p->caller, NULL, S3_CALL(PUT_DECLARED, put_declared, &put), NULL);
            put.n_items = 0;
        }
    }
    return rc;
}

/* The records of buckets are the first in the list.  They are taken last, because other partitions may be unavailable, and
 * one that fails does not hold up the others. */
int provision_withdraw(struct provisioner *p)
{
    struct records stored = {0}, wanted = {0};
    struct first_error first = {0};
    int rc = list_both(p, &stored, &wanted);

    if (rc != 0)
        return rc;
    for (size_t i = stored.count; i-- > 0 && (first.rc == 0 || stored.v[i + 1]->key[0] == '\0');) {
        const S3__Declared *successor = find(wanted, stored.v[i]);

        if (successor != NULL || declares_any(p->declared, stored.v[i]->source))
            note_error(&first, end_access(p->caller, stored.v[i], successor), p->error);
    }
    return first.rc != 0 ? error_line_take(p->error, first.rc, first.line) : store_wanted(p, stored, wanted, true);
}

int provision_record_missing(struct provisioner *p)
{
    struct records stored = {0}, wanted = {0};
    int rc = list_both(p, &stored, &wanted);

    return rc != 0 ? rc : store_wanted(p, stored, wanted, false);
}
