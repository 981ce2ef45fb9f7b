#include "gateway/s3/store/versions.h"

#include "gateway/map/capacity.h"
#include "gateway/s3/base/etag.h"
#include "gateway/s3/base/lifecycle.h"
#include "gateway/s3/base/public_access.h"
#include "gateway/s3/store/events.h"
#include "gateway/s3/store/garbage_queue.h"
#include "needle/check.h"
#include "net/clock/cluster_clock.h"

/* On a full store, the rows that deletions add come out of the journal's reserve, and a purge needs some of that too.  Beyond the
 * first of these sizes small versions bypass the trash, and beyond the second no delete marker is added. */
#define RESERVE_TRASH_BYTES (2u << 20)
#define RESERVE_MARKER_BYTES (8u << 20)
#define SMALL_VERSION_BYTES (1u << 20) /* the rows of a larger version are negligible beside its content */
#define ROWS_OVERHEAD_BYTES 128u       /* of the two rows and the tombstone, beside their keys and the Object */
#define MS_PER_DAY UINT64_C(86400000)

static bool is_unversioned(const struct s3_txn *t)
{
    return t->bucket->versioning == S3__VERSIONING__OFF;
}

static int find_visible(struct s3_txn *t, struct bytes key, struct version *out)
{
    struct row_key k;

    *out = (struct version){.is_visible = true};
    return s3_txn_get(t, row_of_key(&k, ROW_OBJECT, t->bucket_id, key), &s3__object__descriptor, &out->object);
}

/* The same as version_find(), among the rows of ROW_VERSION. */
static int find_hidden(struct s3_txn *t, struct bytes key, const S3__VersionId *id, struct version *out)
{
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes row, value;
    int rc = 0;

    *out = (struct version){0};
    if (is_unversioned(t))
        return 0;
    if (id == NULL) {
        rc = s3_txn_scan(t, row_of_key_prefix(&k, ROW_VERSION, t->bucket_id, key), &cursor);
        if (rc == 0)
            rc = map_next(cursor, &row, &value);
        if (rc == 0)
            return s3_txn_decode(t, value, &s3__object__descriptor, &out->object);
        return rc == DFS_ENOTFOUND ? 0 : rc;
    }
    uint64_t number = id->number;
    if (id->is_null)
        rc = s3_txn_get_number(t, row_of_key(&k, ROW_NULL_VERSION, t->bucket_id, key), &number);
    if (rc != 0 || number == 0)
        return rc;
    rc = s3_txn_get(t, row_of_version(&k, t->bucket_id, key, number), &s3__object__descriptor, &out->object);
    if (rc != 0)
        return rc;
    if (id->is_null)
        return out->object != NULL && out->object->is_null ? 0 : DFS_ECORRUPT;
    if (out->object != NULL && out->object->is_null) /* its number is not a version id */
        out->object = NULL;
    return 0;
}

int version_find(struct s3_txn *t, struct bytes key, const S3__VersionId *id, struct version *out)
{
    int rc = find_visible(t, key, out);
    const S3__Object *o = out->object;

    if (rc != 0)
        return rc;
    if (o != NULL && (id == NULL || (id->is_null ? o->is_null : !o->is_null && o->version == id->number)))
        return 0;
    return find_hidden(t, key, id, out);
}

int version_find_number(struct s3_txn *t, struct bytes key, uint64_t number, S3__Object **out)
{
    struct version visible;
    struct row_key k;
    int rc = find_visible(t, key, &visible);

    *out = visible.object;
    if (rc != 0 || (visible.object != NULL && visible.object->version == number))
        return rc;
    *out = NULL;
    if (is_unversioned(t))
        return 0;
    return s3_txn_get(t, row_of_version(&k, t->bucket_id, key, number), &s3__object__descriptor, out);
}

static struct bytes row_of(struct row_key *k, const struct s3_txn *t, struct bytes key, struct version v)
{
    return v.is_visible ? row_of_key(k, ROW_OBJECT, t->bucket_id, key) : row_of_version(k, t->bucket_id, key, v.object->version);
}

int version_rewrite(struct s3_txn *t, struct bytes key, struct version v)
{
    struct row_key k;

    return s3_txn_put(t, row_of(&k, t, key, v), &v.object->base);
}

bool version_is_locked(const struct s3_txn *t, const S3__Object *object, bool bypasses_governance)
{
    return object->legal_hold || version_is_retained(t, object, bypasses_governance);
}

bool version_is_retained(const struct s3_txn *t, const S3__Object *object, bool bypasses_governance)
{
    if (object->lock_mode == S3__LOCK_MODE__UNLOCKED)
        return false;
    if (object->retain_until_ms <= min_u64(t->now_ms, cluster_clock_expiry_ns() / NS_PER_MS))
        return false;
    return object->lock_mode != S3__LOCK_MODE__GOVERNANCE || !bypasses_governance;
}

static int reject_locked(struct s3_txn *t)
{
    return s3_txn_reject(t, S3_ACCESS_DENIED, "The version is protected by object lock.");
}

/* ---- the bucket's rules ---- */

int quota_check(const struct s3_txn *t, uint64_t added_bytes, uint64_t freed_bytes)
{
    uint64_t quota = t->bucket->quota_bytes;

    return quota != 0 && added_bytes > freed_bytes && usage_bytes(t->usage) + (added_bytes - freed_bytes) > quota
               ? S3_QUOTA_EXCEEDED
               : 0;
}

int encryption_check(struct s3_txn *t, const S3__Object *object, enum version_origin origin)
{
    if (origin == FROM_TRASH || origin == FROM_BACKUP)
        return 0;
    if (t->bucket->customer_keys == S3__CUSTOMER_KEYS__BLOCKED && object->cipher != NULL && object->cipher->is_customers)
        return s3_txn_reject(t, S3_ACCESS_DENIED, "The bucket has blocked SSE-C since this upload began.");
    if (!t->bucket->encrypts || object->cipher != NULL || object->is_marker)
        return 0;
    return s3_txn_reject(t, origin == FROM_REQUEST ? S3_SERVICE_UNAVAILABLE : S3_INVALID_REQUEST,
                         "The bucket's default encryption was set after this upload began. Upload the object again.");
}

/* By the earlier time a retention might be too short, and one by the later time could never be corrected. */
static int check_default_retention(struct s3_txn *t, const S3__Object *object)
{
    if (!t->doubts_time || default_retention_ms(t, object) == 0)
        return 0;
    return s3_txn_reject(t, S3_SERVICE_UNAVAILABLE,
                         "The server's clock has jumped. A default retention cannot begin until the time is certain.");
}

int version_check(struct s3_txn *t, const S3__Object *object, enum version_origin origin, const S3__Object *replaced)
{
    int rc = s3_txn_load_usage(t);

    if (rc == 0 && replaced != NULL && version_is_locked(t, replaced, false))
        rc = reject_locked(t);
    if (rc == 0)
        rc = check_default_retention(t, object);
    if (rc == 0 && origin != FROM_PARTS)
        rc = quota_check(t, object->size, replaced != NULL ? replaced->size : 0);
    return rc == 0 ? encryption_check(t, object, origin) : rc;
}

/* An upload may have begun before the block was set.  An undo has not asked for the ACL, and so goes on without it. */
static int block_public_acl(struct s3_txn *t, S3__Object *object, enum version_origin origin)
{
    if (object->acl == S3__ACL__PRIVATE || !s3_public_block(t->bucket).blocks_acls)
        return 0;
    if (origin == FROM_REQUEST || origin == FROM_PARTS)
        return s3_txn_reject(t, S3_ACCESS_DENIED, S3_PUBLIC_ACL_BLOCKED);
    object->acl = S3__ACL__PRIVATE;
    return 0;
}

uint64_t default_retention_ms(const struct s3_txn *t, const S3__Object *object)
{
    const S3__Bucket *b = t->bucket;

    if (b->lock_mode == S3__LOCK_MODE__UNLOCKED || object->is_marker || version_is_retained(t, object, false))
        return 0;
    return t->now_ms + s3_retention_days(b) * MS_PER_DAY;
}

static void apply_default_retention(const struct s3_txn *t, S3__Object *object)
{
    uint64_t until_ms = default_retention_ms(t, object);

    if (until_ms == 0)
        return;
    object->lock_mode = t->bucket->lock_mode;
    object->retain_until_ms = until_ms;
}

/* ---- moving rows; the counters are loaded ---- */

static int link_version(struct s3_txn *t, struct bytes key, struct version v)
{
    struct row_key k;

    if (v.is_visible) {
        t->usage->objects++;
        t->usage->bytes += v.object->size;
    } else {
        t->usage->old_objects++;
        t->usage->old_bytes += v.object->size;
        if (v.object->is_null)
            s3_txn_put_number(t, row_of_key(&k, ROW_NULL_VERSION, t->bucket_id, key), v.object->version);
    }
    return version_rewrite(t, key, v);
}

static void unlink_version(struct s3_txn *t, struct bytes key, struct version v)
{
    struct row_key k;

    if (v.is_visible) {
        t->usage->objects--;
        t->usage->bytes -= v.object->size;
    } else {
        t->usage->old_objects--;
        t->usage->old_bytes -= v.object->size;
        if (v.object->is_null)
            map_delete(t->map, row_of_key(&k, ROW_NULL_VERSION, t->bucket_id, key));
    }
    map_delete(t->map, row_of(&k, t, key, v));
}

/* Hides a visible version, or the reverse. */
static int flip_version(struct s3_txn *t, struct bytes key, struct version v)
{
    unlink_version(t, key, v);
    v.is_visible = !v.is_visible;
    return link_version(t, key, v);
}

/* `successor` is NULL unless the version is replaced. */
static int trash_version(struct s3_txn *t, struct bytes key, struct version v, const S3__Object *successor)
{
    struct trash_stamp stamp = {.time_ms = t->rows.date_ms, .number = map_unique(t->map)};
    S3__Trash trash = S3__TRASH__INIT;
    S3__Garbage garbage = S3__GARBAGE__INIT;
    struct row_key k;

    CHECK(successor == NULL || !version_is_locked(t, v.object, false));
    unlink_version(t, key, v);
    trash.object = v.object;
    trash.is_restored = v.object->is_marker;
    usage_add_trash(t->usage, &trash);
    trash.was_replaced = successor != NULL;
    trash.by_marker = successor != NULL && successor->is_marker;
    trash.rights_stamp = t->rights_stamp;
    trash.remover = &t->remover;
    garbage.kind = S3__GARBAGE__KIND__TRASH;
    garbage.bucket = t->bucket_id;
    garbage.key = arena_text(&t->arena, key);
    if (garbage.key == NULL)
        return DFS_ENOMEM;
    int rc = s3_txn_put(t, row_of_trash(&k, ROW_TRASH, t->bucket_id, key, stamp), &trash.base);
    return rc == 0 ? s3_txn_queue(t, stamp, &garbage) : rc;
}

/* Makes the newest version visible, unless it is that already or is a delete marker.  Returns it in `newest`. */
static int reveal_newest(struct s3_txn *t, struct bytes key, struct version *newest)
{
    int rc = version_find(t, key, NULL, newest);

    if (rc != 0 || newest->object == NULL || newest->is_visible || newest->object->is_marker)
        return rc;
    rc = flip_version(t, key, *newest);
    newest->is_visible = true;
    return rc;
}

/* Applies the bucket's rules to a version that is about to be linked, and moves the null version that it replaces to the trash.
 * Returns the version that is then visible, if any. */
static int admit(struct s3_txn *t, struct bytes key, S3__Object *object, enum version_origin origin, struct version *visible)
{
    S3__VersionId id = S3__VERSION_ID__INIT;
    struct version replaced = {0};
    int rc = find_visible(t, key, visible);

    id.is_null = true;
    if (rc == 0 && object->is_null && visible->object != NULL && visible->object->is_null) {
        replaced = *visible;
        visible->object = NULL;
    } else if (rc == 0 && object->is_null) {
        rc = find_hidden(t, key, &id, &replaced);
    }
    if (rc != 0 || (rc = version_check(t, object, origin, replaced.object)) != 0 ||
        (rc = block_public_acl(t, object, origin)) != 0)
        return rc;
    apply_default_retention(t, object);
    return replaced.object != NULL ? trash_version(t, key, replaced, object) : 0;
}

static int link_newest(struct s3_txn *t, struct bytes key, struct version previous, S3__Object *object)
{
    int rc = previous.object != NULL && previous.is_visible ? flip_version(t, key, previous) : 0;

    return rc == 0 ? link_version(t, key, (struct version){.object = object, .is_visible = !object->is_marker}) : rc;
}

/* For a version that an undo has made current although it has never left the bucket.  It counts against the quota already. */
static int readmit(struct s3_txn *t, struct bytes key, struct version v)
{
    int rc = block_public_acl(t, v.object, FROM_OLD_VERSION);

    apply_default_retention(t, v.object);
    return rc == 0 ? version_rewrite(t, key, v) : rc;
}

/* Call this before the first row is written, if readmit() may follow. */
static int check_readmission(struct s3_txn *t)
{
    const S3__Object unlocked = S3__OBJECT__INIT;

    return check_default_retention(t, &unlocked);
}

/* ---- operations ---- */

static S3__EventType type_of_addition(const struct s3_txn *t, const S3__Object *object, enum version_origin origin)
{
    if (object->is_marker)
        return t->remover.is_expiry ? S3__EVENT_TYPE__EXPIRED_MARKER_CREATED : S3__EVENT_TYPE__REMOVED_MARKER_CREATED;
    if (origin == FROM_PARTS)
        return S3__EVENT_TYPE__CREATED_MULTIPART;
    if (origin != FROM_REQUEST || events_operation_is(t, "CopyObject"))
        return S3__EVENT_TYPE__CREATED_COPY;
    return events_operation_is(t, "PostObject") ? S3__EVENT_TYPE__CREATED_POST : S3__EVENT_TYPE__CREATED_PUT;
}

int version_add(struct s3_txn *t, struct bytes key, S3__Object *object, enum version_origin origin)
{
    struct version visible;

    object->version = map_unique(t->map);
    object->is_null = t->bucket->versioning != S3__VERSIONING__ENABLED;
    object->time_s = t->rows.date_ms / 1000;
    int rc = admit(t, key, object, origin, &visible);
    if (rc == 0)
        rc = link_newest(t, key, visible, object);
    return rc == 0 ? events_add(t, type_of_addition(t, object, origin), key, object) : rc;
}

int version_insert(struct s3_txn *t, struct bytes key, S3__Object *object, bool is_only)
{
    struct version inserted = {.object = object, .is_visible = is_only && !object->is_marker};
    struct version visible;
    int rc = admit(t, key, object, FROM_BACKUP, &visible);

    if (rc == 0)
        rc = link_version(t, key, inserted);
    if (rc == 0 && inserted.is_visible)
        rc = events_add(t, type_of_addition(t, object, FROM_BACKUP), key, object);
    return rc;
}

static bool exceeds_reserve(const struct s3_txn *t, uint64_t limit_bytes)
{
    return map_is_full(t->map) && t->holder->reserve_bytes + t->reserve_bytes >= limit_bytes;
}

static void count_rows(struct s3_txn *t, struct bytes key, const S3__Object *object)
{
    t->reserve_bytes += 3 * key.n + s3__object__get_packed_size(object) + ROWS_OVERHEAD_BYTES;
}

static bool bypasses_trash(const struct s3_txn *t, const S3__Object *object)
{
    if (map_rejects_trash(t->map, s3_txn_owned_rows(t)))
        return true;
    return object->size < SMALL_VERSION_BYTES && exceeds_reserve(t, RESERVE_TRASH_BYTES);
}

static int remove_version(struct s3_txn *t, struct bytes key, struct version v)
{
    CHECK(v.object->is_marker || !version_is_locked(t, v.object, true));
    int rc = events_add(t, t->remover.is_expiry ? S3__EVENT_TYPE__EXPIRED : S3__EVENT_TYPE__REMOVED, key, v.object);
    if (rc != 0)
        return rc;
    if (bypasses_trash(t, v.object)) {
        unlink_version(t, key, v);
        return v.object->body != 0 ? garbage_queue_drop_reference(t, v.object) : 0;
    }
    count_rows(t, key, v.object);
    return trash_version(t, key, v, NULL);
}

/* A marker frees no row, and one that hides no object is only a further name. */
static int admit_marker(struct s3_txn *t, struct bytes key)
{
    struct version newest;

    if (!map_rejects_growth(t->map, MAP_ALL_ROWS))
        return 0;
    int rc = s3_txn_load_usage(t);
    if (rc != 0)
        return rc;
    if (map_rejects_trash(t->map, s3_txn_owned_rows(t)))
        return S3_INSUFFICIENT_STORAGE;
    rc = version_find(t, key, NULL, &newest);
    if (rc != 0)
        return rc;
    return newest.object == NULL || newest.object->is_marker ? s3_txn_admit_name(t) : 0;
}

static int add_marker(struct s3_txn *t, struct bytes key, const char *owner, S3__Item *out)
{
    S3__Object *marker = arena_message(&t->arena, &s3__object__descriptor);

    if (marker == NULL)
        return DFS_ENOMEM;
    if (exceeds_reserve(t, RESERVE_MARKER_BYTES))
        return S3_INSUFFICIENT_STORAGE;
    int rc = admit_marker(t, key);
    if (rc != 0)
        return rc;
    marker->is_marker = true;
    marker->owner = (char *)owner;
    marker->remover = &t->remover;
    marker->marker_ms = (uint32_t)(t->rows.date_ms % 1000);
    count_rows(t, key, marker);
    rc = version_add(t, key, marker, FROM_REQUEST);
    if (rc == 0)
        out->object = marker;
    return rc;
}

int version_delete(struct s3_txn *t, const S3__Deletion *deletion, const char *owner, S3__Item *out)
{
    struct bytes key = bytes_str(deletion->key);
    bool adds_marker = deletion->version == NULL && !is_unversioned(t);
    struct version v, newest;

    if (adds_marker && !s3_has_conditions(deletion->conditions))
        return add_marker(t, key, owner, out);
    int rc = version_find(t, key, deletion->version, &v);
    if (rc != 0 || v.object == NULL)
        return rc;
    if (s3_check_conditions(deletion->conditions, v.object) != S3_OK)
        return S3_PRECONDITION_FAILED;
    if (adds_marker)
        return add_marker(t, key, owner, out);
    if (version_is_locked(t, v.object, deletion->bypasses_governance))
        return reject_locked(t);
    out->object = v.object;
    map_note_removal(t->map);
    rc = s3_txn_load_usage(t);
    if (rc == 0)
        rc = remove_version(t, key, v);
    return rc == 0 && !is_unversioned(t) ? reveal_newest(t, key, &newest) : rc;
}

void version_prefetch(struct s3_txn *t, const S3__Deletion *deletion)
{
    const S3__VersionId *id = deletion->version;
    struct bytes key = bytes_str(deletion->key), row, value;
    struct row_key k;
    struct map_cursor *cursor;

    if (key.n > S3_KEY_MAX)
        return;
    (void)map_get(t->map, row_of_key(&k, ROW_OBJECT, t->bucket_id, key), &value);
    if (is_unversioned(t))
        return;
    if (id != NULL && !id->is_null)
        (void)map_get(t->map, row_of_version(&k, t->bucket_id, key, id->number), &value);
    else
        (void)map_get(t->map, row_of_key(&k, ROW_NULL_VERSION, t->bucket_id, key), &value);
    if (id != NULL && s3_txn_scan(t, row_of_key_prefix(&k, ROW_VERSION, t->bucket_id, key), &cursor) == 0)
        (void)map_next(cursor, &row, &value);
}

int version_uncover(struct s3_txn *t, struct bytes key, S3__Object *marker)
{
    struct version newest;
    int rc = s3_txn_load_usage(t);

    if (rc == 0)
        rc = check_readmission(t);
    if (rc == 0)
        rc = remove_version(t, key, (struct version){.object = marker});
    if (rc == 0)
        rc = reveal_newest(t, key, &newest);
    return rc == 0 && newest.is_visible ? readmit(t, key, newest) : rc;
}

int version_restore(struct s3_txn *t, struct bytes key, struct trash_stamp stamp)
{
    struct row_key k, queued;
    struct bytes row = row_of_trash(&k, ROW_TRASH, t->bucket_id, key, stamp);
    struct version visible, newest;
    S3__Trash *trash = NULL;
    int rc = s3_txn_get(t, row, &s3__trash__descriptor, &trash);

    if (rc != 0 || trash == NULL)
        return rc != 0 ? rc : S3_NO_SUCH_VERSION;
    S3__Object *object = trash->object;
    rc = object != NULL ? check_readmission(t) : DFS_ECORRUPT;
    if (rc == 0)
        rc = admit(t, key, object, FROM_TRASH, &visible);
    if (rc == 0)
        rc = reveal_newest(t, key, &newest);
    if (rc == 0)
        rc = events_add(t, type_of_addition(t, object, FROM_TRASH), key, object);
    if (rc != 0)
        return rc;
    map_delete(t->map, row);
    map_delete(t->map, row_of_pair(&queued, ROW_GARBAGE, stamp.time_ms, stamp.number));
    usage_remove_trash(t->usage, trash);
    if (newest.object == NULL || newest.object->version <= object->version)
        return link_newest(t, key, newest, object);
    if (newest.is_visible && visible.object == NULL) /* the null version that was replaced had hidden it */
        rc = readmit(t, key, newest);
    return rc == 0 ? link_version(t, key, (struct version){.object = object}) : rc;
}
