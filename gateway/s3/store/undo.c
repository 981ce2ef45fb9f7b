/* An undo gives each key the content that it has lost first since the given time.  It scans the trash, where it moves back every
 * numbered version and the oldest null version.  Then it scans the noncurrent versions, and writes the chosen one again as the
 * newest.  If most of the trash is older than that time, it finds the rest through the garbage queue, which is ordered by time.
 *
 * An undo of removals makes the same two scans, but judges each row alone, so that the web UI can ask for one after the other.  It
 * takes the newest null version if the key has none, and deletes the markers that were added since the time.
 *
 * The choice does not depend on what an undo has done, because a version that is restored also stays in the trash.  So a command
 * can be run again.  An undo leaves new keys alone, and hides a key only with a delete marker that it had at the given time. */
#include "gateway/s3/store/undo.h"

#include "gateway/s3/base/call.h"
#include "gateway/s3/base/lifecycle.h"
#include "gateway/s3/base/object_key.h"
#include "gateway/s3/store/bodies.h"
#include "gateway/s3/store/garbage_queue.h"
#include "gateway/s3/store/lists.h"
#include "gateway/s3/store/versions.h"
#include "net/cluster/removal_run.h"
#include "net/previous_release.h"

#define CALL_ROWS 256u /* that one call visits */
#define CALL_ENTRIES 4096u /* of the garbage queue, most of which may belong to other keys */
#define CALL_ARENA_BYTES (ARENA_MAX / 4)
#define CHANGE_BYTES (S3_KEY_MAX + S3_SENDER_MAX + 96u)
#define NEWEST_STAMP ((struct trash_stamp){UINT64_MAX, UINT64_MAX})

struct undo {
    struct s3_txn *t;
    struct bytes wanted; /* the key or the prefix */
    bool is_prefix, is_dry;
    bool is_for_removals, lists_removals;
    uint64_t since_s, last_ms; /* no later removal is reverted */
    uint32_t visited;
    uint32_t too_old;     /* of the visited rows of the trash */
    bool is_between_keys; /* the scan has stopped at the first row of a key */

    struct bytes key;   /* of the row that was visited last */
    S3__Position *next; /* it has the choice for that key */
};

/* ---- calls ---- */

static int begin(struct undo *u, const char *key, const S3__Position *position)
{
    struct s3_txn *t = u->t;

    u->wanted = bytes_str(key);
    u->last_ms = UINT64_MAX;
    if (u->wanted.n > S3_KEY_MAX)
        return S3_KEY_TOO_LONG;
    t->result.changes = arena_array(&t->arena, 2 * CALL_ROWS + 2, sizeof(S3__Change *));
    u->next = arena_message(&t->arena, &s3__position__descriptor);
    t->result.trash_items = arena_array(&t->arena, CALL_ROWS, sizeof(S3__TrashItem *));
    t->result.knows_removals = PREVIOUS_RELEASE_KNOWS_REMOVALS;
    if (t->result.changes == NULL || t->result.trash_items == NULL || u->next == NULL)
        return DFS_ENOMEM;
    if (t->holder->gateway != NULL)
        t->result.retention_ms = trash_retention_ms(t, s3_day_s());
    if (position != NULL)
        *u->next = *position;
    return 0;
}

/* A cursor over the wanted rows of that type, from the position on. */
static int open_cursor(struct undo *u, enum row_type type, struct map_cursor **out)
{
    struct row_key k, end;
    struct bytes from = bytes_of(u->next->row.data, u->next->row.len);
    struct bytes prefix = u->is_prefix ? row_of_key(&k, type, u->t->bucket_id, u->wanted)
                                       : row_of_key_prefix(&k, type, u->t->bucket_id, u->wanted);
    struct row_fields fields = {0};

    if (from.n != 0 && (from.n < prefix.n || memcmp(from.p, prefix.p, prefix.n) != 0 || row_parse(from, &fields) != 0))
        return S3_INVALID_ARGUMENT;
    u->key = fields.key;
    u->next->row.len = 0;
    return map_scan(u->t->map, from.n != 0 ? from : prefix, row_after(&end, prefix), out);
}

/* The response is stored too, so it needs room as well. */
static bool has_room(const struct undo *u)
{
    const struct s3_txn *t = u->t;

    return u->visited < CALL_ROWS && t->arena.total < CALL_ARENA_BYTES &&
           map_room(t->map) >= 3 * (size_t)VERSION_STEP_BYTES + t->result.n_changes * CHANGE_BYTES;
}

static void stop_at(struct undo *u, struct bytes row)
{
    u->next->row = (ProtobufCBinaryData){row.n, (uint8_t *)row.p};
    u->t->result.position = u->next;
}

/* If the call has done enough, it returns `row` as the position. */
static bool stops_at(struct undo *u, struct bytes row)
{
    if (has_room(u)) {
        u->visited++;
        return false;
    }
    stop_at(u, row);
    return true;
}

/* Adds a change to the result.  `rc` is its outcome; a positive one is reported in the change, and does not fail the call. */
static int report(struct undo *u, struct bytes key, const S3__Object *object, S3__Change change, int rc)
{
    struct s3_txn *t = u->t;

    if (rc < 0)
        return rc;
    S3__Change *copy = arena_alloc(&t->arena, sizeof *copy);
    change.key = arena_text(&t->arena, key);
    if (copy == NULL || change.key == NULL)
        return DFS_ENOMEM;
    change.size = object->size;
    change.written_s = object->time_s;
    change.has_customer_key = object->cipher != NULL && object->cipher->is_customers;
    change.is_marker = object->is_marker;
    change.error = (uint32_t)rc;
    *copy = change;
    t->result.changes[t->result.n_changes++] = copy;
    return 0;
}

/* ---- restoring one version ---- */

static int find_null_version(struct s3_txn *t, struct bytes key, S3__Object **out)
{
    S3__VersionId id = S3__VERSION_ID__INIT;
    struct version found = {0};

    id.is_null = true;
    int rc = version_find(t, key, &id, &found);
    *out = found.object;
    return rc;
}

/* Puts back the trash row that version_restore() has taken. */
static int keep_in_trash(struct s3_txn *t, struct bytes key, struct trash_stamp stamp, const S3__Trash *trash)
{
    S3__Garbage garbage = S3__GARBAGE__INIT;
    S3__Object restored = S3__OBJECT__INIT;
    S3__Trash kept = *trash;
    struct row_key k;

    garbage.bucket = t->bucket_id;
    if ((garbage.key = arena_text(&t->arena, key)) == NULL)
        return DFS_ENOMEM;
    kept.is_restored = true;
    usage_add_trash(t->usage, &kept);
    int rc = s3_txn_put(t, row_of_trash(&k, ROW_TRASH, t->bucket_id, key, stamp), &kept.base);
    if (rc == 0)
        rc = s3_txn_queue(t, stamp, &garbage);
    return rc != 0 || trash->object->is_marker ? rc : body_share(t, trash->object, &restored);
}

static bool is_same_write(const S3__Object *a, const S3__Object *b)
{
    return a != NULL && a->version == b->version && a->body == b->body;
}

static bool is_by_undo(const S3__Remover *remover)
{
    return remover != NULL && remover->is_undo;
}

/* Whether the row is of the kind that a search looks for. */
typedef bool trash_test(const struct undo *u, const S3__Trash *trash, uint64_t version);

/* Finds the newest row that has entered the key's trash since the time and before `below`, and passes the test.  Sets *number to
 * that of its stamp, or to 0. */
static int search_trash(struct undo *u, struct bytes key, struct trash_stamp below, trash_test *test, uint64_t version,
                        uint64_t *number)
{
    struct s3_txn *t = u->t;
    struct row_key from, prefix, end;
    struct map_cursor *cursor;
    struct row_fields fields;
    struct bytes row, value;

    *number = 0;
    row_of_trash(&from, ROW_TRASH, t->bucket_id, key, below);
    int rc = map_scan(t->map, row_add_byte(&from, 0), row_after(&end, row_of_key_prefix(&prefix, ROW_TRASH, t->bucket_id, key)),
                      &cursor);
    while (rc == 0 && *number == 0 && (rc = map_next(cursor, &row, &value)) == 0) {
        struct arena arena = {0}; /* any number of rows may come first */

        rc = row_parse(row, &fields);
        if (rc != 0 || fields.stamp.time_ms / 1000 < u->since_s)
            return rc;
        const S3__Trash *trash = arena_unpack(&arena, &s3__trash__descriptor, value);
        if (trash == NULL || trash->object == NULL)
            rc = DFS_ECORRUPT;
        else if (test(u, trash, version))
            *number = fields.stamp.number;
        arena_release(&arena);
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static bool is_private_version(const struct undo *, const S3__Trash *trash, uint64_t version)
{
    return trash->object->version == version && trash->object->acl == S3__ACL__PRIVATE;
}

/* A row that was restored before still has its public ACL, although the version may have been made private and deleted again. */
static int follow_acl(struct undo *u, struct bytes key, struct trash_stamp stamp, const S3__Trash *trash)
{
    struct row_key k;
    uint64_t number = 0;
    int rc = 0;

    if (trash->is_restored && trash->object->acl != S3__ACL__PRIVATE)
        rc = search_trash(u, key, NEWEST_STAMP, is_private_version, trash->object->version, &number);
    if (rc != 0 || number <= stamp.number)
        return rc;
    trash->object->acl = S3__ACL__PRIVATE;
    return s3_txn_put(u->t, row_of_trash(&k, ROW_TRASH, u->t->bucket_id, key, stamp), &trash->base);
}

/* As with versioning, a version that the bucket's encryption settings forbid can return after a delete, but not after an
 * overwrite.  Otherwise S3_INVALID_REQUEST. */
static int restore_from_trash(struct undo *u, struct bytes key, struct trash_stamp stamp, const S3__Trash *trash)
{
    const S3__Object *object = trash->object;
    S3__Change change = S3__CHANGE__INIT;
    S3__Object *replaced = NULL;
    int rc = object->is_null ? find_null_version(u->t, key, &replaced) : 0;

    if (rc != 0 || is_same_write(replaced, object))
        return rc;
    S3__Object *restored; /* by an undo, or from a backup */
    rc = version_find_number(u->t, key, object->version, &restored);
    if (rc != 0 || restored != NULL)
        return rc;
    change.version = object->is_null ? 0 : object->version;
    change.deleted_s = stamp.time_ms / 1000;
    change.replaced_s = replaced != NULL && !replaced->is_marker ? replaced->time_s : 0;
    change.is_from_trash = true;
    change.remover = trash->remover;
    change.locked_until_s = default_retention_ms(u->t, object) / 1000;
    bool is_overwrite = replaced != NULL ? !replaced->is_marker : trash->was_replaced;
    if (is_overwrite && encryption_check(u->t, object, FROM_OLD_VERSION) != 0)
        return report(u, key, object, change, S3_INVALID_REQUEST);
    rc = version_check(u->t, object, FROM_TRASH, replaced);
    if (rc == 0 && !u->is_dry && (rc = follow_acl(u, key, stamp, trash)) == 0 && (rc = version_restore(u->t, key, stamp)) == 0)
        rc = keep_in_trash(u->t, key, stamp, trash);
    return report(u, key, object, change, rc);
}

static bool has_same_content(const S3__Object *a, const S3__Object *b)
{
    bool is_same = !a->is_marker && a->body == b->body && a->size == b->size && a->n_headers == b->n_headers;

    for (size_t i = 0; is_same && i < a->n_headers; i++)
        is_same = strcmp(a->headers[i]->name, b->headers[i]->name) == 0 && strcmp(a->headers[i]->value, b->headers[i]->value) == 0;
    return is_same;
}

/* Sets *out to the version or marker that precedes this marker of the bucket, or to NULL. */
static int find_below(struct s3_txn *t, struct bytes key, const S3__Object *marker, S3__Object **out)
{
    struct row_key k, prefix, end;
    struct map_cursor *cursor;
    struct bytes row, value;
    int rc = map_scan(t->map, row_of_version(&k, t->bucket_id, key, marker->version - 1),
                      row_after(&end, row_of_key_prefix(&prefix, ROW_VERSION, t->bucket_id, key)), &cursor);

    *out = NULL;
    if (rc != 0 || (rc = map_next(cursor, &row, &value)) != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    return s3_txn_decode(t, value, &s3__object__descriptor, out);
}

/* For a version that the bucket's encryption does not allow to be written again: makes it current by deleting `marker`, the newest
 * version, if no other lies between the two.  Otherwise S3_INVALID_REQUEST. */
static int uncover(struct undo *u, struct bytes key, S3__Object *marker, const S3__Object *object)
{
    S3__Object *below;
    int rc = find_below(u->t, key, marker, &below);

    if (rc != 0 || below == NULL || below->version != object->version)
        return rc != 0 ? rc : S3_INVALID_REQUEST;
    return u->is_dry ? 0 : version_uncover(u->t, key, marker);
}

/* Writes a noncurrent version again, like a copy onto its own key, so without its lock.  The versions in between stay. */
static int make_current(struct undo *u, struct bytes key, const S3__Object *object)
{
    struct s3_txn *t = u->t;
    S3__Change change = S3__CHANGE__INIT;
    S3__Object copy = *object, *replaced = NULL;
    struct version newest;
    int rc = version_find(t, key, NULL, &newest);

    if (rc != 0 || newest.object == NULL || has_same_content(newest.object, object))
        return rc;
    change.deleted_s = newest.object->time_s;
    change.replaced_s = newest.object->is_marker ? 0 : newest.object->time_s;
    change.remover = newest.object->remover;
    copy.remover = &t->remover;
    if (t->bucket->versioning != S3__VERSIONING__ENABLED)
        rc = find_null_version(t, key, &replaced);
    copy.lock_mode = S3__LOCK_MODE__UNLOCKED;
    copy.retain_until_ms = 0;
    copy.has_legal_hold = copy.legal_hold = false;
    if (rc == 0 && encryption_check(t, &copy, FROM_OLD_VERSION) != 0) {
        change.version = object->is_null ? 0 : object->version;
        change.locked_until_s = default_retention_ms(t, object) / 1000;
        rc = newest.object->is_marker ? uncover(u, key, newest.object, object) : S3_INVALID_REQUEST;
    } else if (rc == 0) {
        change.locked_until_s = default_retention_ms(t, &copy) / 1000;
        if (u->is_dry)
            rc = version_check(t, &copy, FROM_OLD_VERSION, replaced);
        else if ((rc = version_add(t, key, &copy, FROM_OLD_VERSION)) == 0)
            rc = body_share(t, object, &copy);
    }
    return report(u, key, object, change, rc);
}

/* ---- choosing by time ---- */

static bool is_null_object(const struct undo *, const S3__Trash *trash, uint64_t version)
{
    return trash->object->is_null && !trash->object->is_marker && trash->object->version > version;
}

/* Whether it is a delete marker that hid that version at the time, and that no undo has removed. */
static bool is_earlier_marker(const struct undo *u, const S3__Trash *trash, uint64_t version)
{
    const S3__Object *object = trash->object;

    return object->is_marker && object->time_s < u->since_s && object->version > version && !is_by_undo(trash->remover);
}

/* Sets *marker to the number of the bucket's delete marker that hid the key at the time, or to 0. */
static int find_earlier_marker(struct undo *u, struct bytes key, uint64_t *marker)
{
    struct s3_txn *t = u->t;
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes row, value;
    S3__Object *object;
    int rc = s3_txn_scan(t, row_of_key_prefix(&k, ROW_VERSION, t->bucket_id, key), &cursor);

    for (uint32_t i = 0; i < CALL_ROWS && rc == 0 && (rc = map_next(cursor, &row, &value)) == 0; i++) {
        rc = s3_txn_decode(t, value, &s3__object__descriptor, &object);
        if (rc == 0 && object->time_s < u->since_s) {
            *marker = object->is_marker ? object->version : 0;
            break;
        }
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* Sets *may_be_first to whether the row may be the key's first loss, which takes the place of its null version.  One that a marker
 * hid at the time is not, or it would hide the key again.  *marker is the number of that one, or 0. */
static int classify(struct undo *u, struct bytes key, const S3__Trash *trash, bool *may_be_first, uint64_t *marker)
{
    *marker = 0;
    *may_be_first = !u->is_for_removals && is_null_object(u, trash, 0);
    if (!*may_be_first || u->t->bucket->versioning == S3__VERSIONING__OFF)
        return 0;
    int rc = find_earlier_marker(u, key, marker);

    *may_be_first = is_null_object(u, trash, *marker);
    return rc;
}

/* Restores a row that never takes the place of an object.  So a null version returns only if the key has none, or a marker. */
static int restore_removed(struct undo *u, struct bytes key, struct trash_stamp stamp, const S3__Trash *trash)
{
    const S3__Object *object = trash->object;
    S3__Object *present = NULL;
    uint64_t newest = 0;

    if (stamp.time_ms > u->last_ms || (object->is_marker && !is_earlier_marker(u, trash, 0)))
        return 0;
    int rc = object->is_null ? find_null_version(u->t, key, &present) : 0;

    if (rc != 0 || (present != NULL && !present->is_marker))
        return rc;
    if (object->is_null)
        rc = search_trash(u, key, (struct trash_stamp){u->last_ms, UINT64_MAX}, is_null_object, 0, &newest);
    return rc != 0 || (newest != 0 && newest != stamp.number) ? rc : restore_from_trash(u, key, stamp, trash);
}

/* With suspended versioning, an undo's copy of an earlier content is the null version.  What was written since the time must not
 * take its place when that undo is repeated. */
static int restore_first_loss(struct undo *u, struct bytes key, struct trash_stamp stamp, const S3__Trash *trash)
{
    S3__Object *present;
    int rc = find_null_version(u->t, key, &present);

    if (rc != 0)
        return rc;
    if (present != NULL && is_by_undo(present->remover) && present->body < trash->object->body &&
        trash->object->time_s >= u->since_s)
        return 0;
    return restore_from_trash(u, key, stamp, trash);
}

static uint64_t time_of_marker(const S3__Object *marker)
{
    return marker->time_s * 1000 + marker->marker_ms;
}

/* Deletes the key's newest version if that is this marker, and if only markers since the time lie between it and an object.  The
 * last of them reports the object, or in a dry run the first. */
static int remove_marker(struct undo *u, struct bytes key, S3__Object *marker)
{
    struct s3_txn *t = u->t;
    struct version newest;
    S3__Object *below = marker;
    S3__Change change = S3__CHANGE__INIT;
    uint32_t markers = 0;
    int rc = version_find(t, key, NULL, &newest);

    if (rc != 0 || newest.object == NULL || newest.object->version != marker->version || time_of_marker(marker) > u->last_ms)
        return rc;
    for (; below->is_marker; markers++) {
        change.deleted_s = below->time_s;
        if (below->time_s < u->since_s || markers == CALL_ROWS || (rc = find_below(t, key, below, &below)) != 0 || below == NULL)
            return rc;
    }
    change.version = below->is_null ? 0 : below->version;
    change.remover = marker->remover;
    change.locked_until_s = default_retention_ms(t, below) / 1000;
    rc = u->is_dry ? 0 : version_uncover(t, key, marker);
    return rc == 0 && markers > 1 && !u->is_dry ? 0 : report(u, key, below, change, rc);
}

/* Adds a row to the result's list.  `trash` may also stand for a delete marker of the bucket. */
static int list_item(struct undo *u, struct bytes key, struct trash_stamp stamp, const S3__Trash *trash)
{
    struct s3_txn *t = u->t;
    const S3__Object *object = trash->object;
    S3__TrashItem *item = arena_message(&t->arena, &s3__trash_item__descriptor);

    if (item == NULL || (item->key = arena_text(&t->arena, key)) == NULL)
        return DFS_ENOMEM;
    t->result.trash_items[t->result.n_trash_items++] = item;
    item->time_ms = stamp.time_ms;
    item->number = stamp.number;
    item->size = object->size;
    item->was_replaced = trash->was_replaced && !trash->by_marker;
    item->rights_stamp = trash->rights_stamp;
    item->remover = trash->remover;
    if (!u->lists_removals)
        return 0;
    item->removals_ms = arena_array(&t->arena, 4, sizeof *item->removals_ms);
    if (item->removals_ms == NULL)
        return DFS_ENOMEM;
    item->removal_numbers = item->removals_ms + 2;
    if (stamp.time_ms != 0 && !item->was_replaced && !is_by_undo(trash->remover)) {
        item->removals_ms[item->n_removals_ms++] = stamp.time_ms;
        item->removal_numbers[item->n_removal_numbers++] = stamp.number;
    }
    if (object->is_marker) {
        item->removals_ms[item->n_removals_ms++] = time_of_marker(object);
        item->removal_numbers[item->n_removal_numbers++] = object->version;
    }
    S3__Object *written = trash->object;
    int rc = stamp.time_ms == 0 && !object->is_null ? find_below(t, key, object, &written) : 0;

    if (written != NULL && !written->is_marker) {
        item->written_number = written->version;
        item->written_s = written->time_s;
    } else if (is_by_undo(trash->remover) && !trash->was_replaced) { /* as long ago, so that a repetition takes the same run */
        item->written_number = item->written_s = 1;
    }
    return rc;
}

/* Restores the row that was chosen for the key that the scan has left, if it still exists. */
static int restore_choice(struct undo *u, enum row_type type)
{
    struct trash_stamp stamp = {u->next->choice_ms, u->next->choice_number};
    bool has_choice = u->next->has_choice && u->key.n != 0;
    struct row_key k;
    struct bytes value;
    S3__Trash *trash = NULL;
    S3__Object *object = NULL;

    u->next->has_choice = false;
    if (!has_choice)
        return 0;
    int rc = map_get(u->t->map,
                     type == ROW_TRASH ? row_of_trash(&k, type, u->t->bucket_id, u->key, stamp)
                                       : row_of_version(&k, u->t->bucket_id, u->key, stamp.number),
                     &value);
    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    rc = type == ROW_TRASH ? trash_decode(u->t, value, &trash) : s3_txn_decode(u->t, value, &s3__object__descriptor, &object);
    if (rc != 0)
        return rc;
    if ((type == ROW_TRASH ? trash->object : object)->is_marker) /* no scan chooses one, but the position is the caller's */
        return S3_INVALID_ARGUMENT;
    return type == ROW_TRASH ? restore_first_loss(u, u->key, stamp, trash) : make_current(u, u->key, object);
}

static void choose(struct undo *u, uint64_t time_ms, uint64_t number)
{
    u->next->has_choice = true;
    u->next->choice_ms = time_ms;
    u->next->choice_number = number;
}

/* These three set *is_last if the key's older rows do not matter. */
static int visit_trash(struct undo *u, const struct row_fields *row, struct bytes value, bool *is_last)
{
    S3__Trash *trash;
    bool may_be_first;
    uint64_t marker;

    *is_last = row->stamp.time_ms / 1000 < u->since_s;
    u->too_old += *is_last;
    if (*is_last)
        return 0;
    int rc = trash_decode(u->t, value, &trash);
    if (rc != 0)
        return rc;
    if (u->lists_removals)
        return list_item(u, row->key, row->stamp, trash);
    rc = classify(u, row->key, trash, &may_be_first, &marker);
    if (rc != 0 || !may_be_first)
        return rc != 0 ? rc : restore_removed(u, row->key, row->stamp, trash);
    choose(u, row->stamp.time_ms, row->stamp.number);
    return 0;
}

static int visit_marker(struct undo *u, const struct row_fields *row, struct bytes value, bool *is_last)
{
    S3__Trash listed = S3__TRASH__INIT;
    int rc = s3_txn_decode(u->t, value, &s3__object__descriptor, &listed.object);

    *is_last = rc == 0 && listed.object->time_s < u->since_s;
    if (rc != 0 || *is_last || !listed.object->is_marker)
        return rc;
    listed.remover = listed.object->remover;
    return u->lists_removals ? list_item(u, row->key, (struct trash_stamp){0, row->number}, &listed)
                             : remove_marker(u, row->key, listed.object);
}

/* The scan reaches a key's further versions only while their successors were written since the time. */
static int visit_version(struct undo *u, const struct row_fields *row, struct bytes value, bool is_first, bool *is_last)
{
    struct version newest;
    S3__Object *object;
    int rc = is_first ? version_find(u->t, row->key, NULL, &newest) : 0;

    *is_last = rc == 0 && is_first && (newest.object == NULL || newest.object->time_s < u->since_s);
    if (rc != 0 || *is_last || (rc = s3_txn_decode(u->t, value, &s3__object__descriptor, &object)) != 0)
        return rc;
    uint64_t marker = 0;

    *is_last = object->time_s < u->since_s;
    if (*is_last && !object->is_marker)
        rc = search_trash(u, row->key, NEWEST_STAMP, is_earlier_marker, object->version, &marker);
    if (!object->is_marker && marker == 0)
        choose(u, 0, row->number);
    return rc;
}

static int scan(struct undo *u, enum row_type type)
{
    struct map_cursor *cursor;
    struct bytes row, value;
    int rc = open_cursor(u, type, &cursor);

    /* A call that begins with a key's first row must treat it as such, and a call without a choice may do so for any row. */
    if (rc == 0 && !u->next->has_choice)
        u->key = BYTES_NONE;
    while (rc == 0 && (rc = map_next(cursor, &row, &value)) == 0) {
        struct row_key k, end;
        struct row_fields fields;
        bool is_last = false;

        if ((rc = row_parse(row, &fields)) != 0)
            return rc;
        bool is_first = !bytes_eq(fields.key, u->key);
        u->t->result.existed = true;
        if (is_first && (rc = restore_choice(u, type)) != 0)
            return rc;
        if (stops_at(u, row)) {
            u->is_between_keys = is_first;
            return 0;
        }
        u->key = fields.key;
        if (type == ROW_TRASH)
            rc = visit_trash(u, &fields, value, &is_last);
        else if (u->is_for_removals)
            rc = visit_marker(u, &fields, value, &is_last);
        else
            rc = visit_version(u, &fields, value, is_first, &is_last);
        if (rc == 0 && is_last)
            rc = map_seek(cursor, row_after(&end, row_of_key_prefix(&k, type, u->t->bucket_id, fields.key)));
    }
    return rc == DFS_ENOTFOUND ? restore_choice(u, type) : rc;
}

/* ---- the rest of the trash, through the garbage queue ---- */

static int restore_queued(struct undo *u, struct bytes key, struct trash_stamp stamp)
{
    struct row_key k;
    struct bytes value;
    S3__Trash *trash;
    bool may_be_first;
    uint64_t marker, earlier_loss;
    int rc = map_get(u->t->map, row_of_trash(&k, ROW_TRASH, u->t->bucket_id, key, stamp), &value);

    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    rc = trash_decode(u->t, value, &trash);
    if (rc != 0 || (rc = classify(u, key, trash, &may_be_first, &marker)) != 0)
        return rc;
    if (!may_be_first)
        return restore_removed(u, key, stamp, trash);
    rc = search_trash(u, key, stamp, is_null_object, marker, &earlier_loss);
    return rc != 0 || earlier_loss != 0 ? rc : restore_first_loss(u, key, stamp, trash);
}

/* Whether the entry is that of a wanted row which the scan has not reached. */
static bool is_left_to_queue(const struct undo *u, const S3__Garbage *garbage, struct trash_stamp stamp)
{
    struct bytes key = bytes_str(garbage->key), unvisited = bytes_of(u->next->row.data, u->next->row.len);
    struct row_key k;

    if (garbage->kind != S3__GARBAGE__KIND__TRASH || garbage->bucket != u->t->bucket_id || key.n > S3_KEY_MAX)
        return false;
    if (key.n < u->wanted.n || memcmp(key.p, u->wanted.p, u->wanted.n) != 0)
        return false;
    struct bytes row = row_of_trash(&k, ROW_TRASH, u->t->bucket_id, key, stamp);
    int order = memcmp(row.p, unvisited.p, min_u64(row.n, unvisited.n));
    return order > 0 || (order == 0 && row.n >= unvisited.n);
}

static int visit_entry(struct undo *u, struct trash_stamp stamp, const S3__Garbage *garbage)
{
    if (!is_left_to_queue(u, garbage, stamp))
        return 0;
    u->visited++;
    return restore_queued(u, bytes_str(garbage->key), stamp);
}

/* A corrupt entry may be that of a wanted row, so the next call goes on with the scan. */
static void return_to_scan(struct undo *u)
{
    u->next->queue_ms = 0;
    u->t->result.position = u->next;
}

/* It leaves out the entries that were added since it began, or it might never end.  After an entry has missed a block, it still
 * goes through the others, so that the map fetches their blocks together. */
static int walk_queue(struct undo *u)
{
    struct s3_txn *t = u->t;
    S3__Position *p = u->next;
    struct row_key from, end;
    struct map_cursor *cursor;
    struct bytes row, value;
    bool has_missed = false;

    if (p->queue_ms > p->until_ms)
        return 0;
    int rc = map_scan(t->map, row_of_pair(&from, ROW_GARBAGE, p->queue_ms, p->queue_number),
                      row_of_pair(&end, ROW_GARBAGE, p->until_ms, UINT64_MAX), &cursor);
    for (uint32_t entries = 0; rc == 0 && (rc = map_next(cursor, &row, &value)) == 0; entries++) {
        S3__Garbage *garbage;

        if (row.n != ROW_HEAD_BYTES + 8 || s3_txn_decode(t, value, &s3__garbage__descriptor, &garbage) != 0) {
            return_to_scan(u);
            break;
        }
        p->queue_ms = be64_get(row.p + 1);
        p->queue_number = be64_get(row.p + ROW_HEAD_BYTES);
        if (entries == CALL_ENTRIES || !has_room(u)) {
            t->result.position = p;
            break;
        }
        rc = visit_entry(u, (struct trash_stamp){p->queue_ms, p->queue_number}, garbage);
        has_missed |= rc == DFS_EAGAIN;
        if (rc == DFS_EAGAIN)
            rc = 0;
    }
    if (has_missed)
        return DFS_EAGAIN;
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* It stays with the scan while a wrong clock has dated an entry in the future, because the walk would take that for a new one. */
static int turn_to_queue(struct undo *u)
{
    struct s3_txn *t = u->t;
    struct row_key from, prefix, end;
    struct map_cursor *cursor;
    struct bytes row, value;
    int rc = map_scan(t->map, row_of_number(&from, ROW_GARBAGE, t->rows.date_ms + 1),
                      row_after(&end, row_begin(&prefix, ROW_GARBAGE)), &cursor);

    if (rc == 0)
        rc = map_next(cursor, &row, &value);
    if (rc != DFS_ENOTFOUND)
        return rc;
    u->next->queue_ms = min_u64(u->since_s, UINT64_MAX / 1000) * 1000;
    u->next->until_ms = t->rows.date_ms;
    return 0;
}

/* It turns to the queue at most once. */
static int undo_trash(struct undo *u)
{
    S3__Position *p = u->next;

    if (p->has_choice) /* an earlier release may have gone on with the scan */
        p->queue_ms = 0;
    if (p->queue_ms == 0) {
        int rc = scan(u, ROW_TRASH);
        bool is_mostly_old = u->too_old > u->visited / 4 * 3 && !u->lists_removals;

        return rc == 0 && u->is_between_keys && is_mostly_old && p->until_ms == 0 ? turn_to_queue(u) : rc;
    }
    if (!u->is_prefix || p->row.len == 0 || u->lists_removals)
        return S3_INVALID_ARGUMENT;
    int rc = walk_queue(u);
    if (u->t->result.position == NULL)
        *p = (S3__Position)S3__POSITION__INIT;
    return rc;
}

static int undo_since(struct undo *u)
{
    bool is_in_versions = u->next->row.len != 0 && u->next->row.data[0] == ROW_VERSION;
    int rc = is_in_versions ? 0 : undo_trash(u);

    return rc != 0 || u->t->result.position != NULL ? rc : scan(u, ROW_VERSION);
}

/* ---- the last change of one key ---- */

/* A delete marker is never restored alone, and a version stays in the trash after it was. */
static int is_restorable(struct s3_txn *t, struct bytes key, const S3__Object *object, bool *out)
{
    S3__Object *present = NULL;
    int rc = object->is_marker ? 0 : version_find_number(t, key, object->version, &present);

    *out = !object->is_marker && present == NULL;
    return rc;
}

/* Finds the newest row of that type that is no delete marker and differs from the key's newest version, which may be NULL. */
static int find_previous(struct undo *u, enum row_type type, const S3__Object *newest, struct row_fields *fields, S3__Trash **out)
{
    struct map_cursor *cursor;
    struct bytes row, value;
    int rc = open_cursor(u, type, &cursor);

    for (uint32_t i = 0; i < CALL_ROWS && rc == 0 && (rc = map_next(cursor, &row, &value)) == 0; i++) {
        S3__Trash *found = NULL;

        u->t->result.existed = true;
        if (type == ROW_TRASH)
            rc = trash_decode(u->t, value, &found);
        else if ((found = arena_message(&u->t->arena, &s3__trash__descriptor)) != NULL)
            rc = s3_txn_decode(u->t, value, &s3__object__descriptor, &found->object);
        if (rc != 0 || found == NULL)
            return rc != 0 ? rc : DFS_ENOMEM;
        const S3__Object *object = found->object;
        bool is_lost = type == ROW_VERSION && !object->is_marker && !has_same_content(newest, object);

        if (type == ROW_TRASH && (rc = is_restorable(u->t, u->wanted, object, &is_lost)) != 0)
            return rc;
        if (!is_lost)
            continue;
        *out = found;
        return row_parse(row, fields);
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* Sets is_undone for a key with an object.  The trash has its last change if it has a row that is later than that object.  Such
 * a row may be what an undo has replaced, or has restored: that is the first one, or an earlier loss of the null version.  A delete
 * marker that a client has removed is no loss. */
static int check_undone(struct undo *u, const S3__Object *newest)
{
    struct s3_txn *t = u->t;
    struct map_cursor *cursor;
    struct bytes row, value;
    bool is_first = true;
    int rc = open_cursor(u, ROW_TRASH, &cursor);

    t->result.is_undone = is_by_undo(newest->remover);
    for (uint32_t i = 0; i < CALL_ROWS && rc == 0 && (rc = map_next(cursor, &row, &value)) == 0; i++) {
        struct row_fields fields;
        S3__Trash *trash;
        S3__Object *present;

        if ((rc = row_parse(row, &fields)) != 0 || fields.stamp.number < newest->version ||
            (rc = trash_decode(t, value, &trash)) != 0)
            break;
        if (trash->object->is_marker && !is_by_undo(trash->remover))
            continue;
        if (!is_first && !trash->object->is_null)
            break;
        rc = version_find_number(t, u->wanted, trash->object->version, &present);
        t->result.is_undone = (rc == 0 && present != NULL) || (is_first && is_by_undo(trash->remover));
        if (t->result.is_undone || !trash->object->is_null)
            break;
        is_first = false;
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* A version returns to its place, which may be below the delete marker that has replaced it, or below what was written after its
 * loss.  The key then gets the content that it has lost last. */
static int restore_previous(struct undo *u, struct trash_stamp stamp, const S3__Trash *trashed)
{
    struct row_fields row;
    struct version newest;
    S3__Trash *hidden = NULL;
    int rc = restore_from_trash(u, u->wanted, stamp, trashed);

    if (rc != 0 || u->is_dry || u->t->result.n_changes == 0 || u->t->result.changes[0]->error != S3_OK)
        return rc;
    rc = version_find(u->t, u->wanted, NULL, &newest);
    if (rc == 0 && newest.object != NULL &&
        (newest.object->version > stamp.number || (trashed->was_replaced && newest.object->is_marker)))
        rc = find_previous(u, ROW_VERSION, newest.object, &row, &hidden);
    return rc != 0 || hidden == NULL ? rc : make_current(u, u->wanted, hidden->object);
}

/* A key that has lost all its versions may have lost the newest one first.  So every object returns that is in one run with
 * the row of next->choice_ms.  next->choice_number is the latest write of those. */
static int restore_last_run(struct undo *u)
{
    struct map_cursor *cursor;
    struct row_fields fields;
    struct bytes row, value;
    S3__Trash *trash;
    int rc = open_cursor(u, ROW_TRASH, &cursor);

    while (rc == 0 && (rc = map_next(cursor, &row, &value)) == 0 && !stops_at(u, row)) {
        if ((rc = row_parse(row, &fields)) != 0)
            break;
        uint64_t pause_ms = u->next->choice_number > fields.stamp.number ? REMOVAL_PAUSE_MS : REMOVAL_LONG_PAUSE_MS;

        if (fields.stamp.time_ms + pause_ms <= u->next->choice_ms)
            break;
        u->next->choice_ms = min_u64(u->next->choice_ms, fields.stamp.time_ms);
        rc = trash_decode(u->t, value, &trash);
        if (rc != 0 || trash->object->is_marker)
            continue;
        u->next->choice_number = max_u64(u->next->choice_number, trash->object->version);
        rc = restore_removed(u, u->wanted, fields.stamp, trash);
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static int undo_last_change(struct undo *u)
{
    struct row_fields trash_row, version_row;
    S3__Trash *trashed = NULL, *noncurrent = NULL;
    struct version newest;
    int rc = version_find(u->t, u->wanted, NULL, &newest);

    if (rc == 0 && newest.is_visible && newest.object != NULL)
        rc = check_undone(u, newest.object);
    if (rc != 0 || u->t->result.is_undone)
        return rc;
    rc = find_previous(u, ROW_TRASH, newest.object, &trash_row, &trashed);
    if (rc == 0 && newest.object != NULL)
        rc = find_previous(u, ROW_VERSION, newest.object, &version_row, &noncurrent);
    if (rc != 0)
        return rc;
    if (trashed != NULL && newest.object == NULL && u->t->bucket->versioning != S3__VERSIONING__OFF) {
        u->next->choice_ms = trash_row.stamp.time_ms;
        return restore_last_run(u);
    }
    if (trashed != NULL && (noncurrent == NULL || trash_row.stamp.number > newest.object->version ||
                            (trashed->was_replaced && trashed->object->version > noncurrent->object->version)))
        return restore_previous(u, trash_row.stamp, trashed);
    return noncurrent != NULL ? make_current(u, u->wanted, noncurrent->object) : 0;
}

int s3_serve_undo(struct s3_txn *t, const S3__Call *call)
{
    const S3__Undo *undo = call->undo;
    struct undo u = {.t = t, .is_prefix = undo->is_prefix, .is_dry = undo->is_dry, .since_s = undo->since_s};
    struct row_key k;
    int rc = begin(&u, undo->key, undo->position);

    if (undo->removals_since_s != 0) {
        u.since_s = undo->removals_since_s;
        u.is_for_removals = true;
        u.lists_removals = undo->lists_removals;
        u.last_ms = undo->removals_until_ms - 1; /* 0 becomes the maximum */
    }
    if (rc == 0 && t->bucket == NULL && u.is_dry)
        rc = s3_txn_get(t, row_of_number(&k, ROW_DELETED_BUCKET, t->bucket_id), &s3__bucket__descriptor, &t->bucket);
    if (rc != 0 || t->bucket == NULL)
        return rc != 0 ? rc : S3_NO_SUCH_BUCKET;
    if (u.since_s != 0)
        return undo_since(&u);
    if (u.is_prefix)
        return S3_INVALID_ARGUMENT;
    return u.next->row.len != 0 ? restore_last_run(&u) : undo_last_change(&u);
}

/* ---- single rows of the trash ---- */

static int list_row(struct undo *u, const struct row_fields *row, struct bytes value)
{
    S3__Trash *trash;
    bool is_listed = false;
    int rc = trash_decode(u->t, value, &trash);

    if (rc == 0)
        rc = is_restorable(u->t, row->key, trash->object, &is_listed);
    return rc == 0 && is_listed ? list_item(u, row->key, row->stamp, trash) : rc;
}

static int check_requests(struct s3_txn *t)
{
    return t->bucket->denies_trash_requests ? s3_txn_reject(t, S3_ACCESS_DENIED, S3_TRASH_REQUESTS_DENIED) : 0;
}

int s3_serve_list_trash(struct s3_txn *t, const S3__Call *call)
{
    const S3__ListTrash *list = call->list_trash;
    struct undo u = {.t = t, .is_prefix = true, .since_s = list->removals_since_s};
    struct map_cursor *cursor;
    struct bytes row, value;
    bool is_last = false;
    int rc = begin(&u, list->prefix, list->position);

    if (rc != 0 || (rc = check_requests(t)) != 0)
        return rc;
    u.is_for_removals = u.lists_removals = u.since_s != 0;
    if (u.lists_removals)
        return undo_since(&u);
    if ((rc = open_cursor(&u, ROW_TRASH, &cursor)) != 0)
        return rc;
    for (; rc == 0 && (rc = map_next(cursor, &row, &value)) == 0; u.visited++) {
        struct row_fields fields;

        if (row_parse(row, &fields) != 0 || fields.key.n < u.wanted.n)
            return DFS_ECORRUPT;
        if (is_last || t->result.n_trash_items == list->limit) {
            stop_at(&u, row);
            return 0;
        }
        is_last = u.visited + 1 == CALL_ROWS || t->arena.total >= CALL_ARENA_BYTES;
        rc = list_row(&u, &fields, value);
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static int remove_listed_marker(struct undo *u, uint64_t version)
{
    S3__Object *marker;
    int rc = version_find_number(u->t, u->wanted, version, &marker);

    if (rc != 0 || marker == NULL || !marker->is_marker)
        return rc != 0 ? rc : S3_NO_SUCH_VERSION;
    u->t->result.object = marker;
    return remove_marker(u, u->wanted, marker);
}

int s3_serve_restore_trash(struct s3_txn *t, const S3__Call *call)
{
    const S3__TrashItem *item = call->restore_trash->item;
    struct undo u = {.t = t, .is_dry = call->restore_trash->is_dry, .since_s = call->restore_trash->removals_since_s};
    struct row_key k;
    struct bytes value;
    S3__Trash *trash;
    int rc = item != NULL ? begin(&u, item->key, NULL) : S3_INVALID_ARGUMENT;

    if (rc != 0 || (rc = check_requests(t)) != 0)
        return rc;
    if (u.since_s != 0 && item->time_ms == 0)
        return remove_listed_marker(&u, item->number);
    struct trash_stamp stamp = {item->time_ms, item->number};
    rc = map_get(t->map, row_of_trash(&k, ROW_TRASH, t->bucket_id, u.wanted, stamp), &value);
    if (rc == 0)
        rc = trash_decode(t, value, &trash);
    if (rc != 0)
        return rc == DFS_ENOTFOUND ? S3_NO_SUCH_VERSION : rc;
    t->result.object = trash->object;
    t->result.rights_stamp = trash->rights_stamp;
    if (trash->object->is_marker && u.since_s == 0)
        return S3_NO_SUCH_VERSION;
    S3__Object *present = NULL;
    if (trash->object->is_null && (rc = find_null_version(t, u.wanted, &present)) != 0)
        return rc;
    t->result.existed = present != NULL && !is_same_write(present, trash->object) && (u.since_s == 0 || present->is_marker);
    return u.since_s != 0 ? restore_removed(&u, u.wanted, stamp, trash) : restore_from_trash(&u, u.wanted, stamp, trash);
}

/* ---- purging ---- */

/* A version can be in the trash with its lock still in force, because a DELETE may bypass governance. */
static int purge_row(struct undo *u, struct bytes row, struct bytes value)
{
    S3__Change change = S3__CHANGE__INIT;
    struct row_fields fields;
    struct row_key k;
    S3__Trash *trash;
    uint64_t references = 0;
    int rc = row_parse(row, &fields);

    if (rc != 0 || (rc = trash_decode(u->t, value, &trash)) != 0)
        return rc;
    if (trash->object->body != 0 &&
        (rc = s3_txn_get_number(u->t, row_of_pair(&k, ROW_REFERENCES, u->t->bucket_id, trash->object->body), &references)) != 0)
        return rc;
    change.has_copy = references > 1;
    change.body = trash->object->body;
    if (version_is_locked(u->t, trash->object, false))
        rc = S3_ACCESS_DENIED;
    else if (!u->is_dry)
        rc = trash_remove(u->t, fields.key, fields.stamp, trash);
    return rc == 0 && trash->object->is_marker ? 0 : report(u, fields.key, trash->object, change, rc);
}

int s3_serve_purge(struct s3_txn *t, const S3__Call *call)
{
    struct undo u = {.t = t, .is_prefix = call->purge->is_prefix, .is_dry = call->purge->is_dry};
    struct version newest = {0};
    struct map_cursor *cursor;
    struct bytes row, value;
    int rc = begin(&u, call->purge->key, call->purge->position);

    if (rc == 0 && !u.is_prefix && t->bucket != NULL)
        rc = version_find(t, u.wanted, NULL, &newest);
    t->result.existed = newest.object != NULL;
    if (rc == 0)
        rc = open_cursor(&u, ROW_TRASH, &cursor);
    while (rc == 0 && (rc = map_next(cursor, &row, &value)) == 0 && !stops_at(&u, row))
        rc = purge_row(&u, row, value);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}
