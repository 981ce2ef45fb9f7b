/* Adds a version from a backup.  The transaction that adds it also decides whether it may, so a restore never hides what a client
 * has just written. */
#include "gateway/s3/store/restore.h"

#include "gateway/s3/store/bodies.h"
#include "gateway/s3/store/objects.h"
#include "gateway/s3/store/uploads.h"

#define TIME_MAX_S UINT64_C(253402300799) /* the end of the year 9999 */

/* Validates the object and gives it its body.  It keeps the fields that identify the version. */
static int prepare(struct s3_txn *t, const S3__RestoreObject *r)
{
    S3__Object *object = r->object;

    if (object == NULL || object->time_s > TIME_MAX_S)
        return S3_INVALID_ARGUMENT;
    const S3__Object saved = *object;
    int bodies = (r->part != NULL) + (r->upload != NULL);
    if (bodies != (saved.is_marker ? 0 : 1))
        return S3_INVALID_ARGUMENT;
    if (saved.is_marker && (r->is_current || saved.legal_hold || saved.lock_mode != S3__LOCK_MODE__UNLOCKED))
        return S3_INVALID_ARGUMENT;
    if (map_unique_skip(t->map, saved.version) != 0)
        return S3_INVALID_ARGUMENT;
    int rc = object_prepare(t, object);
    if (rc != 0)
        return rc;
    object->version = saved.version;
    object->time_s = saved.time_s;
    object->is_marker = saved.is_marker;
    object->is_null = saved.is_null || t->bucket->versioning == S3__VERSIONING__OFF;
    if (r->part != NULL)
        return body_create(t, r->part, object);
    if (r->upload != NULL)
        return upload_complete(t, r->upload, &object);
    return 0;
}

static bool has_content(const S3__Object *version)
{
    return version != NULL && !version->is_marker;
}

static int add_current(struct s3_txn *t, const S3__RestoreObject *r, const S3__Object *newest, const S3__Object *null_version)
{
    bool replaces = t->bucket->versioning != S3__VERSIONING__ENABLED && has_content(null_version);

    if (newest == NULL)
        return version_insert(t, bytes_str(r->key), r->object, true);
    if (!r->overwrites && (has_content(newest) || replaces))
        return S3_PRECONDITION_FAILED;
    return version_add(t, bytes_str(r->key), r->object, FROM_BACKUP);
}

static int add_noncurrent(struct s3_txn *t, const S3__RestoreObject *r, const S3__Object *newest, const S3__Object *null_version)
{
    bool stays_hidden = newest != NULL ? r->object->version < newest->version : r->object->is_marker;
    S3__Object *same_number;

    if (t->bucket->versioning == S3__VERSIONING__OFF || !stays_hidden)
        return S3_PRECONDITION_FAILED;
    int rc = version_find_number(t, bytes_str(r->key), r->object->version, &same_number);
    if (rc != 0)
        return rc;
    if (same_number != NULL || (r->object->is_null && null_version != NULL))
        return S3_PRECONDITION_FAILED;
    return version_insert(t, bytes_str(r->key), r->object, newest == NULL);
}

int s3_serve_restore_object(struct s3_txn *t, const S3__Call *call)
{
    const S3__RestoreObject *r = call->restore_object;
    S3__VersionId null_id = S3__VERSION_ID__INIT;
    struct version newest, null_version;
    int rc = object_check_key(r->key);

    null_id.is_null = true;
    if (rc == 0)
        rc = version_find(t, bytes_str(r->key), NULL, &newest);
    if (rc == 0)
        rc = version_find(t, bytes_str(r->key), &null_id, &null_version);
    if (rc == 0)
        rc = prepare(t, r);
    if (rc != 0)
        return rc;
    if (r->is_current)
        return add_current(t, r, newest.object, null_version.object);
    return add_noncurrent(t, r, newest.object, null_version.object);
}
