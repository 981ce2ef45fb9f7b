#include "gateway/s3/store/keys.h"

#include <stdlib.h>

#include "gateway/s3/auth/policy.h"
#include "gateway/s3/base/bucket_name.h"
#include "gateway/s3/base/call.h"
#include "gateway/s3/base/credentials.h"
#include "gateway/s3/store/buckets.h"
#include "gateway/s3/store/declared.h"
#include "gateway/s3/store/rights_history.h"
#include "needle/order.h"

#define LISTED_PERMITS_MAX 100000u /* a list of keys omits further permits, and says that it is truncated */

int catalog_load(struct s3_txn *t, S3__Catalog **out)
{
    struct row_key k;
    int rc = s3_txn_get(t, row_begin(&k, ROW_CATALOG), &s3__catalog__descriptor, out);

    if (rc != 0 || *out != NULL)
        return rc;
    *out = arena_message(&t->arena, &s3__catalog__descriptor);
    return *out != NULL ? 0 : DFS_ENOMEM;
}

int catalog_save(struct s3_txn *t, const S3__Catalog *catalog)
{
    struct row_key k;

    return s3_txn_put(t, row_begin(&k, ROW_CATALOG), &catalog->base);
}

/* ---- permits ---- */

void permit_set(struct s3_txn *t, uint64_t key, uint64_t bucket, S3__Right right, uint64_t stamp)
{
    struct row_key by_key, by_bucket, of_stamp;
    struct bytes rows[] = {row_of_pair(&by_key, ROW_PERMIT, key, bucket), row_of_pair(&by_bucket, ROW_PERMIT_INDEX, bucket, key)};

    for (size_t i = 0; i < 2; i++) {
        if (right != S3__RIGHT__NO_RIGHT)
            s3_txn_put_number(t, rows[i], (uint64_t)right);
        else
            map_delete(t->map, rows[i]);
    }
    if (right == S3__RIGHT__NO_RIGHT)
        map_delete(t->map, row_of_pair(&of_stamp, ROW_PERMIT_STAMP, key, bucket));
    else if (stamp != 0)
        s3_txn_put_number(t, row_of_pair(&of_stamp, ROW_PERMIT_STAMP, key, bucket), stamp);
}

int permit_next(struct map_cursor *cursor, struct permit_row *out)
{
    struct bytes row, value;
    int rc = map_next(cursor, &row, &value);

    if (rc != 0)
        return rc;
    if (row.n != ROW_HEAD_BYTES + 8 || value.n != 8 || be64_get(value.p) > S3__RIGHT__OWN)
        return DFS_ECORRUPT;
    uint64_t first = be64_get(row.p + 1), second = be64_get(row.p + ROW_HEAD_BYTES);
    out->key = row.p[0] == ROW_PERMIT ? first : second;
    out->bucket = row.p[0] == ROW_PERMIT ? second : first;
    out->right = (S3__Right)be64_get(value.p);
    return 0;
}

static int add_permit(struct s3_txn *t, S3__AccessKey *key, const struct permit_row *row)
{
    S3__Permit *permit = arena_message(&t->arena, &s3__permit__descriptor);

    if (permit == NULL)
        return DFS_ENOMEM;
    permit->bucket = row->bucket;
    permit->right = row->right;
    return s3_txn_append(t, &key->permits, &key->n_permits, permit);
}

int access_key_load_permits(struct s3_txn *t, S3__AccessKey *key)
{
    struct row_key k;
    struct map_cursor *cursor;
    struct permit_row row;
    int rc = s3_txn_scan(t, row_of_number(&k, ROW_PERMIT, key->number), &cursor);

    while (rc == 0 && (rc = permit_next(cursor, &row)) == 0)
        rc = add_permit(t, key, &row);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* Release 0.7.0 has left the stamps of rights that it removed, so a stamp may have no permit. */
static int load_stamps(struct s3_txn *t, S3__AccessKey *key)
{
    struct row_key from, to;
    struct map_cursor *cursor;
    struct bytes row, value;
    size_t at = 0;

    if (key->n_permits == 0)
        return 0;
    int rc = map_scan(t->map, row_of_pair(&from, ROW_PERMIT_STAMP, key->number, 0),
                      row_of_pair(&to, ROW_PERMIT_STAMP, key->number, UINT64_MAX), &cursor);
    while (rc == 0 && (rc = map_next(cursor, &row, &value)) == 0) {
        if (row.n != ROW_HEAD_BYTES + 8 || value.n != 8)
            return DFS_ECORRUPT;
        uint64_t bucket = be64_get(row.p + ROW_HEAD_BYTES);

        while (at + 1 < key->n_permits && key->permits[at]->bucket < bucket)
            at++;
        if (key->permits[at]->bucket == bucket)
            key->permits[at]->stamp = be64_get(value.p);
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* ---- keys ---- */

static bool is_text(const char *text, size_t max)
{
    return text[0] != '\0' && strlen(text) <= max;
}

int access_key_find(struct s3_txn *t, const char *id, S3__AccessKey **out)
{
    struct row_key k;

    *out = NULL;
    if (!is_text(id, S3_CREDENTIAL_MAX))
        return S3_INVALID_ACCESS_KEY_ID;
    int rc = s3_txn_get(t, row_of_text(&k, ROW_ACCESS_KEY, bytes_str(id)), &s3__access_key__descriptor, out);
    return rc == 0 && *out == NULL ? S3_INVALID_ACCESS_KEY_ID : rc;
}

static int find_named(struct s3_txn *t, const char *name, S3__AccessKey **out)
{
    struct row_key k;
    struct bytes id;
    int rc = is_text(name, S3_KEY_NAME_MAX) ? map_get(t->map, row_of_text(&k, ROW_KEY_NAME, bytes_str(name)), &id) : DFS_ENOTFOUND;

    if (rc == DFS_ENOTFOUND)
        return S3_INVALID_ACCESS_KEY_ID;
    if (rc == 0)
        rc = id.n <= S3_CREDENTIAL_MAX ? s3_txn_get(t, row_of_text(&k, ROW_ACCESS_KEY, id), &s3__access_key__descriptor, out)
                                       : DFS_ECORRUPT;
    if (rc != 0)
        return rc;
    return *out != NULL && bytes_eq(bytes_str((*out)->id), id) && strcmp((*out)->name, name) == 0 ? 0 : DFS_ECORRUPT;
}

/* Decodes a key without its secret and its large fields, which one arena could not hold for all keys. */
static int decode_listed(struct s3_txn *t, struct bytes value, S3__AccessKey **out)
{
    struct arena scratch = {0};
    S3__AccessKey *key = arena_unpack(&scratch, &s3__access_key__descriptor, value);
    struct bytes packed = BYTES_NONE;

    if (key != NULL) {
        key->has_policy = key->policy[0] != '\0';
        key->secret = key->policy = (char *)protobuf_c_empty_string;
        key->n_earlier_policies = 0;
        if (key->trust != NULL) {
            key->trust->n_public_keys = 0;
            key->trust->ca = (char *)protobuf_c_empty_string;
        }
        packed = arena_pack(&scratch, &key->base);
    }
    int rc = packed.p != NULL ? s3_txn_decode(t, packed, &s3__access_key__descriptor, out)
             : scratch.failed ? DFS_ENOMEM
                              : DFS_ECORRUPT;
    arena_release(&scratch);
    return rc;
}

int access_key_find_numbered(struct s3_txn *t, uint64_t number, S3__AccessKey **out)
{
    struct row_key k;
    struct bytes id, value;
    int rc = map_get(t->map, row_of_number(&k, ROW_KEY_NUMBER, number), &id);

    *out = NULL;
    if (rc != 0 || id.n > S3_CREDENTIAL_MAX)
        return rc == DFS_ENOTFOUND ? 0 : rc != 0 ? rc : DFS_ECORRUPT;
    rc = map_get(t->map, row_of_text(&k, ROW_ACCESS_KEY, id), &value);
    return rc == 0 ? decode_listed(t, value, out) : rc == DFS_ENOTFOUND ? DFS_ECORRUPT : rc;
}

static int load_rights(struct s3_txn *t, S3__AccessKey *key)
{
    int rc = access_key_load_permits(t, key);

    if (rc == 0)
        rc = load_stamps(t, key);
    return rc == 0 ? rights_stamp_last(t, &key->last_stamp) : rc;
}

static int load_parent(struct s3_txn *t, S3__AccessKey *account)
{
    S3__AccessKey *parent = NULL;
    int rc = find_named(t, account->parent_name, &parent);

    if (rc != 0 || parent->number != account->parent_number)
        return rc < 0 ? rc : 0;
    parent->secret = (char *)protobuf_c_empty_string;
    account->parent = parent;
    return load_rights(t, parent);
}

int s3_serve_get_key(struct s3_txn *t, const S3__Call *call)
{
    int rc = access_key_find(t, call->get_key->id, &t->result.access_key);

    if (rc == 0)
        rc = load_rights(t, t->result.access_key);
    return rc == 0 && t->result.access_key->parent_name[0] != '\0' ? load_parent(t, t->result.access_key) : rc;
}

int s3_serve_has_key(struct s3_txn *t, const S3__Call *call)
{
    S3__AccessKey *key = NULL;
    int rc = find_named(t, call->has_key->name, &key);

    return rc == S3_INVALID_ACCESS_KEY_ID ? access_key_find(t, call->has_key->name, &key) : rc;
}

int s3_serve_get_named_key(struct s3_txn *t, const S3__Call *call)
{
    t->result.url = (char *)t->holder->gateway->url;
    t->result.region = (char *)t->holder->gateway->options->region;
    return find_named(t, call->get_named_key->name, &t->result.access_key);
}

/* Writes the key's own row with this secret, which must have no guard (base/credentials.h). */
static int save_key(struct s3_txn *t, S3__AccessKey *key, struct bytes secret)
{
    struct row_key k;

    key->secret = arena_text(&t->arena, secret);
    return key->secret != NULL ? s3_txn_put(t, row_of_text(&k, ROW_ACCESS_KEY, bytes_str(key->id)), &key->base) : DFS_ENOMEM;
}

static int count_new_key(struct s3_txn *t, S3__AccessKey **out)
{
    S3__Catalog *catalog = NULL;
    int rc = catalog_load(t, &catalog);

    if (rc != 0)
        return rc;
    *out = arena_message(&t->arena, &s3__access_key__descriptor);
    if (*out == NULL)
        return DFS_ENOMEM;
    if (catalog->keys++ >= S3_KEYS_MAX)
        return s3_txn_reject(t, S3_INVALID_REQUEST, "The limit of 10,000 access keys is reached.");
    (*out)->number = map_unique(t->map);
    (*out)->created_s = t->now_s;
    return catalog_save(t, catalog);
}

/* A principal in a policy matches names and ids alike, so a new name must be no other key's id, and the reverse.  `stored` is the
 * key of that name, or NULL.  The admin key is exempt, because a gateway cannot start without it, and so is the id of a key with a
 * user name, which no principal matches. */
static int check_ambiguity(struct s3_txn *t, const S3__AccessKey *wanted, const S3__AccessKey *stored)
{
    S3__AccessKey *other = NULL;
    int rc = S3_INVALID_ACCESS_KEY_ID;

    if (wanted->admin && strcmp(wanted->name, S3_ADMIN_NAME) == 0)
        return 0;
    if (stored == NULL && (rc = access_key_find(t, wanted->name, &other)) == 0)
        return s3_txn_reject(t, S3_INVALID_REQUEST, "This name is the id of another access key.");
    bool is_new_id = (stored == NULL || strcmp(stored->id, wanted->id) != 0) && wanted->user_name[0] == '\0';
    if (rc > 0 && is_new_id && strcmp(wanted->id, wanted->name) != 0 && (rc = find_named(t, wanted->id, &other)) == 0)
        return s3_txn_reject(t, S3_INVALID_REQUEST, "This id is the name of another access key.");
    return rc < 0 ? rc : 0;
}

/* For a key or a role that may now have other users, who must not see the trash of the earlier ones. */
static int begin_history(struct s3_txn *t, S3__AccessKey *key)
{
    key->n_earlier_policies = 0;
    return rights_stamp_next(t, &key->stamp);
}

static bool can_sign(const struct s3_txn *t, const S3__AccessKey *key)
{
    return !key->is_disabled && !s3_key_has_expired(key, t->now_s);
}

/* A key that can sign again has had no right in the meantime, and so gets nothing from the trash of that time. */
static int set_validity(struct s3_txn *t, S3__AccessKey *key, bool is_disabled, uint64_t expires_s)
{
    bool could_sign = can_sign(t, key);

    if (expires_s > S3_KEY_EXPIRY_MAX_S)
        return S3_INVALID_ARGUMENT;
    if (strcmp(key->name, S3_ADMIN_NAME) == 0 && (is_disabled || expires_s != 0))
        return s3_txn_reject(t, S3_INVALID_REQUEST, "The key 'admin' cannot be disabled or expire.");
    if (key->trust != NULL && expires_s != 0)
        return s3_txn_reject(t, S3_INVALID_REQUEST, "A role cannot expire.");
    key->is_disabled = is_disabled;
    key->expires_s = expires_s;
    return !could_sign && can_sign(t, key) ? begin_history(t, key) : 0;
}

static int set_terms(struct s3_txn *t, S3__AccessKey *key, const S3__AccessKey *wanted)
{
    S3__AccessKey *parent = NULL;
    int rc = wanted->parent_name[0] != '\0' ? find_named(t, wanted->parent_name, &parent) : 0;

    if (rc != 0)
        return rc > 0 ? s3_txn_reject(t, S3_INVALID_REQUEST, "The parent of the service account does not exist.") : rc;
    if (parent != NULL && (parent->trust != NULL || parent->parent_name[0] != '\0' || parent->number == key->number))
        return s3_txn_reject(t, S3_INVALID_REQUEST, "The parent of a service account cannot be a role or a service account.");
    if (strlen(wanted->user_name) > S3_CREDENTIAL_MAX)
        return S3_INVALID_ARGUMENT;
    uint64_t parent_number = parent != NULL ? parent->number : 0;
    bool acts_as_other = parent_number != key->parent_number || strcmp(wanted->user_name, key->user_name) != 0;
    key->parent_name = wanted->parent_name;
    key->parent_number = parent_number;
    key->user_name = wanted->user_name;
    key->is_withdrawn = false;
    rc = acts_as_other ? begin_history(t, key) : 0;
    return rc == 0 ? set_validity(t, key, wanted->is_disabled, wanted->expires_s) : rc;
}

static int remove_permits(struct s3_txn *t, S3__AccessKey *key)
{
    int rc = access_key_load_permits(t, key);

    for (size_t i = 0; i < key->n_permits && rc == 0; i++)
        permit_set(t, key->number, key->permits[i]->bucket, S3__RIGHT__NO_RIGHT, 0);
    key->n_permits = 0;
    return rc;
}

/* A key that is replaced keeps its rights unless the call sets its terms, and its policy unless `wanted` has one.  A role is never
 * replaced.  If a restore has disabled the key 'admin', a new one may always take its place. */
static int put_key(struct s3_txn *t, const S3__PutKey *put)
{
    const S3__AccessKey *wanted = put->key;
    S3__AccessKey *key = NULL, *same_id = NULL;
    struct row_key k;

    if (!is_text(wanted->id, S3_CREDENTIAL_MAX) || !is_text(wanted->name, S3_KEY_NAME_MAX) ||
        !is_text(wanted->secret, S3_CREDENTIAL_MAX) || wanted->n_permits != 0 || (s3_key_has_terms(wanted) && !put->sets_terms))
        return S3_INVALID_ARGUMENT;
    int rc = access_key_find(t, wanted->id, &same_id);
    if (rc >= 0)
        rc = find_named(t, wanted->name, &key);
    if (rc < 0)
        return rc;
    if (key != NULL && key->trust != NULL)
        return s3_txn_reject(t, S3_ENTITY_ALREADY_EXISTS, "A role has this name.");
    if (key != NULL && key->is_disabled && strcmp(key->name, S3_ADMIN_NAME) == 0)
        key->is_disabled = false;
    else if (key != NULL && !put->replaces)
        return S3_ENTITY_ALREADY_EXISTS;
    if (same_id != NULL && strcmp(same_id->name, wanted->name) != 0)
        return s3_txn_reject(t, S3_ENTITY_ALREADY_EXISTS, "Another access key has this id.");
    if ((rc = check_ambiguity(t, wanted, key)) != 0)
        return rc;
    t->result.existed = key != NULL;
    if (key != NULL)
        map_delete(t->map, row_of_text(&k, ROW_ACCESS_KEY, bytes_str(key->id)));
    else if ((rc = count_new_key(t, &key)) != 0)
        return rc;
    if (t->result.existed && put->sets_terms) {
        key->rights_reset = map_unique(t->map);
        rc = remove_permits(t, key);
    }
    if (rc == 0 && wanted->has_policy)
        rc = policy_replace_in_key(t, key, wanted->policy);
    if (rc == 0 && strcmp(key->id, wanted->id) != 0)
        rc = begin_history(t, key);
    if (rc != 0)
        return rc;
    key->id = wanted->id;
    key->name = wanted->name;
    key->admin = wanted->admin;
    key->may_create = wanted->may_create;
    key->trust = wanted->trust;
    key->origin = wanted->origin;
    if (put->sets_terms && (rc = set_terms(t, key, wanted)) != 0)
        return rc;
    t->result.access_key = key;
    map_put(t->map, row_of_text(&k, ROW_KEY_NAME, bytes_str(key->name)), bytes_str(key->id));
    map_put(t->map, row_of_number(&k, ROW_KEY_NUMBER, key->number), bytes_str(key->id));
    return save_key(t, key, bytes_str(wanted->secret));
}

static int check_policy(const char *policy)
{
    return strlen(policy) > POLICY_TEXT_MAX ? S3_MALFORMED_POLICY : 0;
}

int s3_serve_put_key(struct s3_txn *t, const S3__Call *call)
{
    const S3__AccessKey *wanted = call->put_key->key;

    if (wanted == NULL || wanted->trust != NULL)
        return S3_INVALID_ARGUMENT;
    int rc = wanted->has_policy ? check_policy(wanted->policy) : 0;
    return rc == 0 ? put_key(t, call->put_key) : rc;
}

static int resolve_trust(struct s3_txn *t, S3__Trust *trust)
{
    S3__AccessKey *trusted = NULL;

    trust->key = 0;
    if (trust->key_name[0] == '\0')
        return trust->issuer[0] != '\0' && trust->audience[0] != '\0' && trust->subject[0] != '\0' ? 0 : S3_INVALID_ARGUMENT;
    int rc = find_named(t, trust->key_name, &trusted);
    if (rc != 0)
        return rc > 0 ? s3_txn_reject(t, S3_INVALID_REQUEST, "The key that the role is to trust does not exist.") : rc;
    trust->key = trusted->number;
    return trusted->trust == NULL ? 0 : s3_txn_reject(t, S3_INVALID_REQUEST, "A role cannot trust another role.");
}

int s3_serve_put_role(struct s3_txn *t, const S3__Call *call)
{
    S3__AccessKey *wanted = call->put_role->key, *role = NULL;

    if (wanted == NULL || wanted->trust == NULL || wanted->admin || strcmp(wanted->name, S3_ADMIN_NAME) == 0)
        return S3_INVALID_ARGUMENT;
    int rc = wanted->has_policy ? check_policy(wanted->policy) : 0;
    if (rc != 0 || (rc = resolve_trust(t, wanted->trust)) != 0)
        return rc;
    if (!call->put_role->replaces)
        return put_key(t, call->put_role);
    if ((rc = find_named(t, wanted->name, &role)) != 0)
        return rc;
    if (role->trust == NULL)
        return s3_txn_reject(t, S3_INVALID_REQUEST, "This is the name of a key, and not of a role.");
    if (wanted->has_policy)
        rc = policy_replace_in_key(t, role, wanted->policy);
    if (rc == 0 && !s3_is_same_trust(role->trust, wanted->trust))
        rc = begin_history(t, role);
    if (rc != 0)
        return rc;
    role->trust = wanted->trust;
    t->result.access_key = role;
    return save_key(t, role, s3_key_secret(role));
}

int s3_serve_set_key_policy(struct s3_txn *t, const S3__Call *call)
{
    char *policy = call->set_key_policy->policy;
    S3__AccessKey *key = NULL;
    int rc = check_policy(policy);

    if (rc != 0 || (rc = find_named(t, call->set_key_policy->key_name, &key)) != 0)
        return rc;
    struct bytes secret = s3_key_secret(key);
    rc = policy_replace_in_key(t, key, policy);
    return rc == 0 ? save_key(t, key, secret) : rc;
}

static int save_and_respond(struct s3_txn *t, S3__AccessKey *key, struct bytes secret)
{
    int rc = save_key(t, key, secret);

    key->secret = (char *)protobuf_c_empty_string;
    t->result.access_key = key;
    return rc;
}

int s3_serve_set_key_validity(struct s3_txn *t, const S3__Call *call)
{
    const S3__SetKeyValidity *set = call->set_key_validity;
    S3__AccessKey *key = NULL;
    int rc = find_named(t, set->key_name, &key);

    if (rc != 0)
        return rc;
    struct bytes secret = s3_key_secret(key);
    if (set->sets_disabled)
        key->is_withdrawn = false;
    rc = set_validity(t, key, set->sets_disabled ? set->is_disabled : key->is_disabled,
                      set->sets_expiry ? set->expires_s : key->expires_s);
    return rc == 0 ? save_and_respond(t, key, secret) : rc;
}

int access_key_withdraw(struct s3_txn *t, const char *name, bool is_role)
{
    S3__AccessKey *key = NULL;
    int rc = find_named(t, name, &key);

    if (rc != 0 || key->is_disabled || (key->trust != NULL) != is_role)
        return rc < 0 ? rc : 0;
    struct bytes secret = s3_key_secret(key);

    key->is_withdrawn = true;
    rc = set_validity(t, key, true, key->expires_s);
    return rc == 0 ? save_key(t, key, secret) : rc;
}

/* Finds a key that is to get a right or a limit.  Those of a service account would have no effect. */
static int find_grantee(struct s3_txn *t, const char *name, S3__AccessKey **out)
{
    int rc = find_named(t, name, out);

    if (rc == 0 && (*out)->parent_name[0] != '\0')
        return s3_txn_reject(t, S3_INVALID_REQUEST, "A service account has the rights and the limit of its parent.");
    return rc;
}

int s3_serve_set_key_limit(struct s3_txn *t, const S3__Call *call)
{
    const S3__SetLimit *set = call->set_key_limit;
    S3__AccessKey *key = NULL;
    int rc = find_grantee(t, set->key_name, &key);

    if (rc != 0)
        return rc;
    if (set->sets_rate)
        key->rate_bytes = set->rate_bytes;
    if (set->sets_iops)
        key->iops = set->iops;
    return save_and_respond(t, key, s3_key_secret(key));
}

int s3_serve_remove_key(struct s3_txn *t, const S3__Call *call)
{
    S3__AccessKey *key = NULL;
    S3__Catalog *catalog = NULL;
    struct row_key k;
    int rc = find_named(t, call->remove_key->name, &key);

    if (rc == 0)
        rc = declared_check_removal(t, key);
    if (rc == 0)
        rc = catalog_load(t, &catalog);
    if (rc == 0)
        rc = remove_permits(t, key);
    if (rc != 0)
        return rc;
    map_delete(t->map, row_of_text(&k, ROW_ACCESS_KEY, bytes_str(key->id)));
    map_delete(t->map, row_of_text(&k, ROW_KEY_NAME, bytes_str(key->name)));
    map_delete(t->map, row_of_number(&k, ROW_KEY_NUMBER, key->number));
    catalog->keys--;
    return catalog_save(t, catalog);
}

static int order_by_number(const void *a, const void *b)
{
    return order_by_u64(&(*(S3__AccessKey *const *)a)->number, &(*(S3__AccessKey *const *)b)->number);
}

static int order_by_name(const void *a, const void *b)
{
    return strcmp((*(S3__AccessKey *const *)a)->name, (*(S3__AccessKey *const *)b)->name);
}

/* Gives the result's keys their permits, in one scan.  The keys are in the order of their numbers. */
static int distribute_permits(struct s3_txn *t)
{
    S3__AccessKey **key = t->result.access_keys, **last = key + t->result.n_access_keys - 1;
    struct row_key k;
    struct map_cursor *cursor;
    struct permit_row row;
    int rc = s3_txn_scan(t, row_begin(&k, ROW_PERMIT), &cursor);

    for (uint32_t count = 0; rc == 0 && (rc = permit_next(cursor, &row)) == 0 && count < LISTED_PERMITS_MAX; count++) {
        while (key < last && (*key)->number < row.key)
            key++;
        rc = (*key)->number == row.key ? add_permit(t, *key, &row) : DFS_ECORRUPT;
    }
    t->result.is_truncated = rc == 0;
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

int s3_serve_list_keys(struct s3_txn *t, const S3__Call *)
{
    S3__Result *result = &t->result;
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes row, value;
    int rc = s3_txn_scan(t, row_begin(&k, ROW_ACCESS_KEY), &cursor);

    while (rc == 0 && (rc = map_next(cursor, &row, &value)) == 0) {
        S3__AccessKey *key = NULL;

        if ((rc = decode_listed(t, value, &key)) != 0)
            return rc;
        rc = s3_txn_append(t, &result->access_keys, &result->n_access_keys, key);
    }
    if (rc != DFS_ENOTFOUND || result->n_access_keys == 0)
        return rc != DFS_ENOTFOUND ? rc : 0;
    qsort(result->access_keys, result->n_access_keys, sizeof(S3__AccessKey *), order_by_number);
    rc = distribute_permits(t);
    qsort(result->access_keys, result->n_access_keys, sizeof(S3__AccessKey *), order_by_name);
    return rc;
}

/* For a key that loses its right to a bucket: keeps an undo of a deleted one of that name from giving it back. */
static int reset_rights(struct s3_txn *t, S3__AccessKey *key, struct bytes bucket, bool is_deleted)
{
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes row, value;
    int rc = is_deleted ? 0 : s3_txn_scan(t, row_of_key_prefix(&k, ROW_REMOVED_ENTRY, 0, bucket), &cursor);

    if (rc != 0 || (!is_deleted && (rc = map_next(cursor, &row, &value)) != 0))
        return rc == DFS_ENOTFOUND ? 0 : rc;
    key->rights_reset = map_unique(t->map);
    return save_key(t, key, s3_key_secret(key));
}

int s3_serve_set_permit(struct s3_txn *t, const S3__Call *call)
{
    const S3__Permit *permit = call->set_permit->permit;
    S3__AccessKey *key = NULL;
    struct row_key k;
    struct bytes name;
    uint64_t present = 0, stamp = 0;

    if (permit == NULL)
        return S3_INVALID_ARGUMENT;
    int rc = (permit->right != S3__RIGHT__NO_RIGHT ? find_grantee : find_named)(t, call->set_permit->key_name, &key);
    if (rc == 0)
        rc = map_get(t->map, row_of_number(&k, ROW_ENTRY_ID, permit->bucket), &name);
    if (rc == 0)
        rc = s3_txn_get_number(t, row_of_pair(&k, ROW_PERMIT, key->number, permit->bucket), &present);
    if (rc == 0 && (uint64_t)permit->right < present && !call->set_permit->is_declared)
        rc = declared_check_lowering(t, key, name, permit->right);
    if (rc == 0 && (uint64_t)permit->right > present)
        rc = rights_stamp_next(t, &stamp);
    else if (rc == 0 && ((uint64_t)permit->right < present || permit->right == S3__RIGHT__NO_RIGHT))
        rc = name.n <= S3_BUCKET_NAME_MAX ? reset_rights(t, key, name, false) : DFS_ECORRUPT;
    if (rc == 0)
        permit_set(t, key->number, permit->bucket, permit->right, stamp);
    return rc == DFS_ENOTFOUND ? S3_NO_SUCH_BUCKET : rc;
}

int permit_withdraw(struct s3_txn *t, const S3__Declared *declared)
{
    S3__AccessKey *key = NULL;
    S3__BucketEntry *entry = NULL;
    struct row_key k;
    uint64_t present = 0;
    int rc = find_named(t, declared->key, &key);

    if (rc != 0 || (key->trust != NULL) != declared->is_role)
        return rc < 0 ? rc : 0;
    rc = s3_txn_get(t, row_of_text(&k, ROW_ENTRY, bytes_str(declared->bucket)), &s3__bucket_entry__descriptor, &entry);
    if (rc != 0 || (rc = reset_rights(t, key, bytes_str(declared->bucket), entry == NULL)) != 0 || entry == NULL)
        return rc;
    rc = s3_txn_get_number(t, row_of_pair(&k, ROW_PERMIT, key->number, entry->id), &present);
    if (rc == 0 && present <= (uint64_t)declared->right)
        permit_set(t, key->number, entry->id, S3__RIGHT__NO_RIGHT, 0);
    return rc;
}
