/* Limits the keys, rights and settings of a saved S3 partition to what its later state still gives.  Keys are matched by their
 * numbers and buckets by their ids, because names are used again. */
#include "cli/admin/tool_run.h"
#include "cli/restore/offline/revocations.h"
#include "cli/restore/offline/saved_rights.h"
#include "cli/s3/withheld.h"
#include "gateway/s3/auth/narrowing.h"
#include "gateway/s3/base/bucket_name.h"
#include "gateway/s3/base/credentials.h"
#include "gateway/s3/store/rows.h"
#include "needle/err.h"
#include "net/health/advice.h"

#define TOOL "restore"

/* ---- keys ---- */

/* The secret is stored without the guards of credentials.h, which are random, and would differ between the parts of a restore. */
static int put_key(struct revocations *r, struct arena *a, S3__AccessKey *key, struct bytes secret)
{
    struct row_key k;

    r->count++;
    key->secret = arena_text(a, secret);
    return key->secret != NULL ? map_edit_put(r->edit, row_of_text(&k, ROW_ACCESS_KEY, bytes_str(key->id)), &key->base)
                               : DFS_ENOMEM;
}

/* Why the key must be disabled, or NULL.  The policy of an admin key or of a service account limits it, and so cannot be narrowed
 * like others. */
static const char *fault_of(const S3__AccessKey *key, const S3__AccessKey *later)
{
    if (later == NULL)
        return "it was removed later";
    if (later->is_disabled)
        return "it was disabled later";
    if (!s3_has_same_credentials(key, later))
        return "its secret was replaced later";
    if (key->trust != NULL && (later->trust == NULL || !s3_is_same_trust(key->trust, later->trust)))
        return "it has trusted others later";
    bool is_limited = key->admin || key->parent_name[0] != '\0';
    bool is_narrower = (key->admin && !later->admin) || (key->may_create && !later->may_create) ||
                       (later->expires_s != 0 && (key->expires_s == 0 || later->expires_s < key->expires_s)) ||
                       (is_limited && strcmp(key->policy, later->policy) != 0);

    if (is_narrower || key->parent_number != later->parent_number || strcmp(key->user_name, later->user_name) != 0)
        return "its options were changed later";
    return NULL;
}

/* The operator has the later key, so that takes the place of the saved one.  DFS_ENOTFOUND: there is none, or its id is taken. */
static int take_later_admin(struct revocations *r, struct arena *a, const S3__AccessKey *saved)
{
    S3__AccessKey *later;
    struct row_key k;
    struct bytes other;
    int rc = saved_key_get_named(r->later, a, S3_ADMIN_NAME, &later);

    if (rc != 0 || later->is_disabled || strlen(later->id) > ROW_TEXT_MAX)
        return rc != 0 ? rc : DFS_ENOTFOUND;
    const struct bytes id = bytes_str(later->id);

    if (strcmp(saved->id, later->id) != 0) {
        rc = saved_map_get(r->edit->map, row_of_text(&k, ROW_ACCESS_KEY, id), a, &other);
        if (rc != DFS_ENOTFOUND)
            return rc != 0 ? rc : DFS_ENOTFOUND;
        rc = map_edit_delete(r->edit, row_of_text(&k, ROW_ACCESS_KEY, bytes_str(saved->id)));
    }
    if (rc == 0)
        rc = map_edit_put_bytes(r->edit, (struct saved_row){row_of_text(&k, ROW_KEY_NAME, BYTES_LIT(S3_ADMIN_NAME)), id});
    if (rc == 0)
        rc = map_edit_put_bytes(r->edit, (struct saved_row){row_of_number(&k, ROW_KEY_NUMBER, saved->number), id});
    later->number = saved->number;
    later->stamp = saved->stamp;
    later->rights_reset = saved->rights_reset;
    later->n_earlier_policies = 0;
    if (rc == 0)
        tool_complain(TOOL, "warning: the key '" S3_ADMIN_NAME "' was changed later, so it is restored as the backup has it last");
    return rc != 0 ? rc : put_key(r, a, later, s3_key_secret(later));
}

/* A declaration enables the key again, unless a command has disabled it. */
static int disable(struct revocations *r, struct arena *a, S3__AccessKey *key, const S3__AccessKey *later, const char *fault)
{
    const struct bytes secret = s3_key_secret(key);

    key->is_disabled = true;
    key->is_withdrawn = later != NULL && (!later->is_disabled || later->is_withdrawn);
    tool_complain(TOOL, "warning: the %s '%s' is disabled, because %s. To enable it as it was saved, run: %s",
                  key->trust != NULL ? "role" : "key", key->name, fault,
                  advice_command("dfs s3 key set %s -disabled=false", key->name).text);
    return put_key(r, a, key, secret);
}

static int narrow_policy(struct revocations *r, struct arena *a, S3__AccessKey *key, const S3__AccessKey *later)
{
    const struct bytes secret = s3_key_secret(key);
    char *policy = policy_narrow(a, key->policy, later->policy);

    if (policy == NULL || policy == key->policy)
        return policy == NULL ? DFS_ENOMEM : 0;
    withheld_key_policy_warn(TOOL, key);
    key->policy = policy;
    return put_key(r, a, key, secret);
}

static int limit_key(void *arg, struct arena *a, struct saved_row row)
{
    struct revocations *r = arg;
    S3__AccessKey *key, *later = NULL;
    int rc = saved_value_decode(row.value, a, &s3__access_key__descriptor, &key);

    if (rc != 0 || !bytes_eq(bytes_str(key->id), bytes_of(row.key.p + 1, row.key.n - 1)) || row.key.n > ROW_TEXT_MAX)
        return rc != DFS_ENOMEM ? 0 : rc; /* such a row admits nobody */
    rc = saved_key_get(r->later, a, key->number, &later);
    if ((rc != 0 && rc != DFS_ENOTFOUND) || key->is_disabled)
        return rc != DFS_ENOTFOUND ? rc : 0;
    const char *fault = fault_of(key, later);

    if (fault == NULL)
        return narrow_policy(r, a, key, later);
    rc = strcmp(key->name, S3_ADMIN_NAME) == 0 ? take_later_admin(r, a, key) : DFS_ENOTFOUND;
    return rc == DFS_ENOTFOUND ? disable(r, a, key, later, fault) : rc;
}

/* ---- rights ---- */

struct bucket_rights {
    struct revocations *revocations;
    const S3__BucketEntry *entry;
    const S3__RemovedEntry *removal; /* if the later state lacks the bucket, the last of its name; or NULL */
};

/* Takes the first row, which is the newest. */
static int find_in_trash(struct bucket_rights *b, struct arena *a)
{
    struct saved_scan scan;
    struct saved_row row;
    struct row_key k;

    saved_scan_begin(&scan, row_of_key_prefix(&k, ROW_REMOVED_ENTRY, 0, bytes_str(b->entry->name)));
    int rc = saved_map_next(b->revocations->later, &scan, a, &row);

    return rc != 0 ? rc : saved_value_decode(row.value, a, &s3__removed_entry__descriptor, &b->removal);
}

/* A removal by release 0.8.0 is only in the trash. */
static int find_removal(struct bucket_rights *b, struct arena *a)
{
    struct saved_map *later = b->revocations->later;
    struct row_key k;
    struct bytes name;
    int rc = saved_map_get(later, row_of_number(&k, ROW_ENTRY_ID, b->entry->id), a, &name);

    if (rc == DFS_ENOTFOUND)
        rc = saved_map_get_message(later, row_of_last_removal(&k, b->entry->name), a, &s3__removed_entry__descriptor, &b->removal);
    if (rc == DFS_ENOTFOUND)
        rc = find_in_trash(b, a);
    return rc != DFS_ENOTFOUND ? rc : 0;
}

/* The right that the key has in the later state, or would get from an undo of the bucket. */
static int get_last_right(const struct bucket_rights *b, struct arena *a, const S3__AccessKey *key, uint64_t *out)
{
    struct row_key k;
    struct bytes value;
    int rc = saved_map_get(b->revocations->later, row_of_pair(&k, ROW_PERMIT, key->number, b->entry->id), a, &value);

    *out = rc == 0 && value.n == sizeof *out ? be64_get(value.p) : S3__RIGHT__NO_RIGHT;
    for (size_t i = 0; b->removal != NULL && key->rights_reset <= b->removal->number && i < b->removal->n_rights; i++)
        if (b->removal->rights[i]->key == key->number)
            *out = b->removal->rights[i]->right;
    return rc != DFS_ENOTFOUND ? rc : 0;
}

/* A key that was removed keeps its rights, so that one command gives it all back. */
static int limit_right(void *arg, struct arena *a, struct saved_row row)
{
    const struct bucket_rights *b = arg;
    S3__AccessKey *key;
    uint64_t last = 0;

    if (row.key.n != ROW_HEAD_BYTES + sizeof(uint64_t) || row.value.n != sizeof(uint64_t))
        return 0;
    int rc = saved_key_get(b->revocations->later, a, be64_get(row.key.p + ROW_HEAD_BYTES), &key);

    if (rc == 0)
        rc = get_last_right(b, a, key, &last);
    if (rc != 0 || key->admin || be64_get(row.value.p) <= last)
        return rc != DFS_ENOTFOUND ? rc : 0;
    b->revocations->count++;
    withheld_right_warn(TOOL, key->name, b->entry->name, (S3__Right)be64_get(row.value.p));
    return saved_right_lower(b->revocations->edit, key->number, b->entry->id, (S3__Right)last);
}

static int limit_rights(void *arg, struct arena *a, struct saved_row row)
{
    struct revocations *r = arg;
    struct bucket_rights b = {.revocations = r};
    struct row_key k;
    int rc = saved_value_decode(row.value, a, &s3__bucket_entry__descriptor, &b.entry);

    if (rc != 0 || !s3_is_bucket_name(b.entry->name))
        return rc != DFS_ENOMEM ? 0 : rc;
    rc = find_removal(&b, a);
    return rc != 0 ? rc : saved_map_each(r->edit->map, row_of_number(&k, ROW_PERMIT_INDEX, b.entry->id), limit_right, &b);
}

/* ---- settings ---- */

static int limit_bucket(void *arg, struct arena *a, struct saved_row row)
{
    struct revocations *r = arg;
    S3__Bucket *bucket, *later;
    struct row_key k;
    int rc = saved_value_decode(row.value, a, &s3__bucket__descriptor, &bucket);

    if (rc != 0 || bucket->entry == NULL)
        return rc != DFS_ENOMEM ? 0 : rc;
    rc = saved_map_get_message(r->later, row.key, a, &s3__bucket__descriptor, &later);
    if (rc == DFS_ENOTFOUND)
        rc = saved_map_get_message(r->later, row_of_number(&k, ROW_DELETED_BUCKET, bucket->entry->id), a, &s3__bucket__descriptor,
                                   &later);
    if (rc != 0)
        return rc != DFS_ENOTFOUND ? rc : 0;
    const S3__Bucket saved = *bucket;
    int changes = bucket_narrow(a, bucket, later);

    if (changes <= 0)
        return changes;
    r->count++;
    withheld_settings_warn(TOOL, &saved, changes);
    return map_edit_put(r->edit, row.key, &bucket->base);
}

int revocations_of_s3(struct revocations *r)
{
    struct row_key k;
    int rc = saved_map_each(r->edit->map, row_begin(&k, ROW_ACCESS_KEY), limit_key, r);

    if (rc == 0)
        rc = saved_map_each(r->edit->map, row_begin(&k, ROW_ENTRY), limit_rights, r);
    return rc != 0 ? rc : saved_map_each(r->edit->map, row_begin(&k, ROW_BUCKET), limit_bucket, r);
}
