#include "gateway/s3/store/objects.h"

#include "gateway/journal/injected_bugs.h"
#include "gateway/s3/base/etag.h"
#include "gateway/s3/base/metadata_rules.h"
#include "gateway/s3/base/object_key.h"
#include "gateway/s3/store/bodies.h"
#include "gateway/s3/store/events.h"
#include "gateway/s3/store/keys.h"
#include "gateway/s3/store/versions.h"

#define HOLDER_FIELDS_BYTES 512u   /* the most that the fields which the holder sets add to an Object */
#define DELETION_RESULT_BYTES 48u  /* the most that one deletion adds to the result */
#define REPEATED_KEYS_MAX 128u     /* see has_room() */
#define SOURCE_TRASH_ROWS_MAX 256u /* that a copy searches for its source */

int object_check_key(const char *key)
{
    return key[0] != '\0' ? (int)s3_key_error(key) : S3_INVALID_ARGUMENT;
}

static int check_size(const S3__Object *object)
{
    return s3__object__get_packed_size(object) <= VERSION_ROW_MAX - HOLDER_FIELDS_BYTES ? 0 : S3_METADATA_TOO_LARGE;
}

static int check_lock(struct s3_txn *t, const S3__Object *object)
{
    if (!t->bucket->lock_enabled)
        return s3_txn_reject(t, S3_INVALID_REQUEST, "The bucket has no object lock configuration.");
    if ((object->lock_mode == S3__LOCK_MODE__UNLOCKED) != (object->retain_until_ms == 0))
        return s3_txn_reject(t, S3_INVALID_ARGUMENT, "A retention needs both a mode and a date.");
    return 0;
}

int object_prepare(struct s3_txn *t, S3__Object *object)
{
    if (object == NULL || strlen(object->owner) > S3_KEY_NAME_MAX)
        return S3_INVALID_ARGUMENT;
    object->size = object->time_s = object->version = object->body = object->born = 0;
    object->parts = object->marker_ms = 0;
    object->md5 = (ProtobufCBinaryData){0};
    object->is_null = object->is_marker = false;
    object->remover = NULL;
    object->chunk = NULL;
    object->has_legal_hold = object->has_legal_hold || object->legal_hold;
    bool has_lock = object->lock_mode != S3__LOCK_MODE__UNLOCKED || object->retain_until_ms != 0 || object->has_legal_hold;
    int rc = has_lock ? check_lock(t, object) : 0;
    return rc == 0 ? check_size(object) : rc;
}

/* ---- writing ---- */

static int check_write_conditions(struct s3_txn *t, struct bytes key, const S3__Conditions *c)
{
    struct row_key k;
    S3__Object *present = NULL;

    if (!s3_has_conditions(c) || INJECTED(JOURNAL_BUG_NO_CONDITIONS))
        return 0;
    int rc = s3_txn_get(t, row_of_key(&k, ROW_OBJECT, t->bucket_id, key), &s3__object__descriptor, &present);
    return rc == 0 ? (int)s3_check_conditions(c, present) : rc;
}

void object_respond(struct s3_txn *t, S3__Object *object)
{
    object->n_headers = 0;
    if (!t->has_lifecycle) /* tags select the rule of x-amz-expiration */
        object->n_tags = 0;
    object->chunk = NULL;
    t->result.object = object;
}

int object_commit(struct s3_txn *t, struct bytes key, S3__Object *object, enum version_origin origin,
                  const S3__Conditions *conditions)
{
    int rc = check_write_conditions(t, key, conditions);

    if (rc == 0)
        rc = version_add(t, key, object, origin);
    object_respond(t, object);
    return rc;
}

/* Finds a row that still refers to the source's body.  A source that was deleted or replaced since it was read is in the trash. */
static int find_source(struct s3_txn *t, struct bytes key, const S3__Object *source, S3__Object **out)
{
    S3__VersionId id = S3__VERSION_ID__INIT;
    struct version v;
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes row, value;

    id.number = source->version;
    id.is_null = source->is_null;
    int rc = version_find(t, key, &id, &v);
    if (rc != 0)
        return rc;
    *out = v.object;
    if (v.object != NULL && v.object->body == source->body)
        return 0;
    rc = s3_txn_scan(t, row_of_key_prefix(&k, ROW_TRASH, t->bucket_id, key), &cursor);
    for (uint32_t i = 0; rc == 0 && i < SOURCE_TRASH_ROWS_MAX; i++) {
        S3__Trash *trash = NULL;

        rc = map_next(cursor, &row, &value);
        if (rc == 0)
            rc = s3_txn_decode(t, value, &s3__trash__descriptor, &trash);
        if (rc != 0)
            break;
        *out = trash->object;
        if (trash->object == NULL || trash->object->body == source->body)
            return trash->object != NULL ? 0 : DFS_ECORRUPT;
    }
    if (rc != 0 && rc != DFS_ENOTFOUND)
        return rc;
    s3_txn_reject(t, S3_SERVICE_UNAVAILABLE, "The source has changed during the copy. Try again.");
    return S3_SERVICE_UNAVAILABLE;
}

static int share_source(struct s3_txn *t, const S3__PutObject *put)
{
    S3__Object *source = NULL;

    if (put->source->body == 0 || object_check_key(put->source_key) != 0)
        return S3_INVALID_ARGUMENT;
    int rc = find_source(t, bytes_str(put->source_key), put->source, &source);
    if (rc == 0)
        rc = body_share(t, source, put->object);
    return rc == 0 ? check_size(put->object) : rc;
}

int s3_serve_put_object(struct s3_txn *t, const S3__Call *call)
{
    const S3__PutObject *put = call->put_object;
    int rc = (put->part == NULL) != (put->source == NULL) ? object_check_key(put->key) : S3_INVALID_ARGUMENT;

    if (rc == 0)
        rc = object_prepare(t, put->object);
    if (rc == 0)
        rc = put->part != NULL ? body_create(t, put->part, put->object) : share_source(t, put);
    return rc == 0 ? object_commit(t, bytes_str(put->key), put->object, FROM_REQUEST, put->conditions) : rc;
}

/* ---- reading and changing ---- */

/* Finds a version that is not a delete marker.  A marker goes into the result. */
static int find_object(struct s3_txn *t, const char *key, const S3__VersionId *id, struct version *out)
{
    int rc = object_check_key(key);

    if (rc == 0)
        rc = version_find(t, bytes_str(key), id, out);
    if (rc != 0)
        return rc;
    if (out->object == NULL)
        return id != NULL ? S3_NO_SUCH_VERSION : S3_NO_SUCH_KEY;
    if (!out->object->is_marker)
        return 0;
    t->result.object = out->object;
    return id != NULL ? S3_METHOD_NOT_ALLOWED : S3_NO_SUCH_KEY;
}

int s3_serve_get_object(struct s3_txn *t, const S3__Call *call)
{
    const S3__GetObject *get = call->get_object;
    struct version v;
    int rc = find_object(t, get->key, get->version, &v);

    if (rc != 0)
        return rc;
    t->result.object = v.object;
    if (get->part_number != 0)
        return body_respond_part(t, v.object, get->part_number);
    return get->parts_limit != 0 && v.object->parts != 0 ? body_respond_parts(t, v.object, get->parts_after, get->parts_limit) : 0;
}

static int set_retention(struct s3_txn *t, S3__Object *object, const S3__SetObject *set)
{
    const S3__Object *wanted = set->values;
    bool extends = wanted->lock_mode == object->lock_mode && wanted->retain_until_ms >= object->retain_until_ms;

    if (!extends && version_is_retained(t, object, set->bypasses_governance))
        return s3_txn_reject(t, S3_ACCESS_DENIED, "The version's retention can only be extended.");
    object->lock_mode = wanted->lock_mode;
    object->retain_until_ms = wanted->retain_until_ms;
    return 0;
}

int s3_serve_set_object(struct s3_txn *t, const S3__Call *call)
{
    const S3__SetObject *set = call->set_object;
    bool is_lock = set->attribute == S3__ATTRIBUTE__RETENTION || set->attribute == S3__ATTRIBUTE__LEGAL_HOLD;
    struct version v;

    if (set->values == NULL)
        return S3_INVALID_ARGUMENT;
    int rc = is_lock ? check_lock(t, set->values) : 0;
    if (rc == 0)
        rc = find_object(t, set->key, set->version, &v);
    if (rc != 0)
        return rc;
    if (!s3_has_expected_tags(v.object, set))
        return s3_txn_reject(t, S3_SERVICE_UNAVAILABLE, "The object's tags have changed during the request. Try again.");
    switch (set->attribute) {
    case S3__ATTRIBUTE__OBJECT_TAGS:
        v.object->tags = set->values->tags;
        v.object->n_tags = set->values->n_tags;
        rc = set->values->n_tags != 0 ? check_size(v.object) : 0;
        break;
    case S3__ATTRIBUTE__OBJECT_ACL:
        v.object->acl = set->values->acl;
        break;
    case S3__ATTRIBUTE__RETENTION:
        rc = set_retention(t, v.object, set);
        break;
    case S3__ATTRIBUTE__LEGAL_HOLD:
        v.object->has_legal_hold = true;
        v.object->legal_hold = set->values->legal_hold;
        break;
    default:
        return S3_NOT_IMPLEMENTED;
    }
    if (rc == 0)
        rc = version_rewrite(t, bytes_str(set->key), v);
    if (rc == 0 && set->attribute == S3__ATTRIBUTE__OBJECT_TAGS) {
        bool puts = v.object->n_tags != 0 || events_operation_is(t, "PutObjectTagging");

        rc = events_add(t, puts ? S3__EVENT_TYPE__TAGGING_PUT : S3__EVENT_TYPE__TAGGING_DELETE, bytes_str(set->key), v.object);
    }
    object_respond(t, v.object);
    return rc;
}

/* ---- deleting ---- */

static int delete_one(struct s3_txn *t, const S3__Deletion *deletion, const char *owner, S3__Item **out)
{
    S3__Item *item = arena_message(&t->arena, &s3__item__descriptor);
    int rc = item != NULL ? object_check_key(deletion->key) : DFS_ENOMEM;

    if (rc == 0)
        rc = version_delete(t, deletion, owner, item);
    if (rc < 0)
        return rc;
    item->error = (uint32_t)rc;
    if (item->object != NULL) {
        S3__Object brief = S3__OBJECT__INIT;

        brief.version = item->object->version;
        brief.is_null = item->object->is_null;
        brief.is_marker = item->object->is_marker;
        *item->object = brief;
    }
    *out = item;
    return 0;
}

/* Whether the transaction takes another deletion.  Deleting a version scans past the versions of its key that this transaction has
 * deleted, so the time grows with the square of `repeated`, the deletions that had the key of the one before. */
static bool has_room(const struct s3_txn *t, const S3__DeleteObjects *d, uint32_t repeated)
{
    return repeated < REPEATED_KEYS_MAX && t->arena.total < ARENA_MAX / 2 &&
           map_room(t->map) >= VERSION_STEP_BYTES + d->n_deletions * DELETION_RESULT_BYTES;
}

int s3_serve_delete_objects(struct s3_txn *t, const S3__Call *call)
{
    const S3__DeleteObjects *d = call->delete_objects;
    S3__Result *result = &t->result;
    uint32_t repeated = 0;
    int rc = 0;

    if (d->n_deletions == 0 || d->n_deletions > S3_PAGE_MAX || strlen(d->owner) > S3_KEY_NAME_MAX)
        return S3_INVALID_ARGUMENT;
    result->items = arena_array(&t->arena, d->n_deletions, sizeof(S3__Item *));
    if (result->items == NULL)
        return DFS_ENOMEM;
    do {
        size_t i = result->n_items++;

        repeated += i != 0 && strcmp(d->deletions[i]->key, d->deletions[i - 1]->key) == 0;
        rc = delete_one(t, d->deletions[i], d->owner, &result->items[i]);
    } while (rc == 0 && result->n_items < d->n_deletions && has_room(t, d, repeated));
    if (rc == DFS_EAGAIN)
        for (size_t i = result->n_items; i < d->n_deletions; i++)
            version_prefetch(t, d->deletions[i]);
    result->message = (char *)protobuf_c_empty_string; /* it may be that of one rejected deletion */
    return rc;
}
