#include "gateway/s3/store/entries.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "gateway/map/capacity.h"
#include "gateway/s3/base/bucket_name.h"
#include "gateway/s3/store/keys.h"
#include "gateway/s3/store/rights_history.h"

/* *out becomes NULL if the name has no entry. */
static int find_entry(struct s3_txn *t, const char *name, S3__BucketEntry **out)
{
    struct row_key k;

    *out = NULL;
    if (strlen(name) > S3_BUCKET_NAME_MAX)
        return 0;
    return s3_txn_get(t, row_of_text(&k, ROW_ENTRY, bytes_str(name)), &s3__bucket_entry__descriptor, out);
}

static int respond(struct s3_txn *t, S3__BucketEntry *entry)
{
    return s3_txn_append(t, &t->result.entries, &t->result.n_entries, entry);
}

static int link_entry(struct s3_txn *t, S3__Catalog *catalog, const S3__BucketEntry *entry)
{
    struct row_key k;

    if (catalog->buckets++ >= S3_BUCKETS_MAX)
        return S3_TOO_MANY_BUCKETS;
    map_put(t->map, row_of_number(&k, ROW_ENTRY_ID, entry->id), bytes_str(entry->name));
    int rc = s3_txn_put(t, row_of_text(&k, ROW_ENTRY, bytes_str(entry->name)), &entry->base);
    return rc == 0 ? catalog_save(t, catalog) : rc;
}

int s3_serve_get_entry(struct s3_txn *t, const S3__Call *call)
{
    S3__BucketEntry *entry;
    int rc = find_entry(t, call->get_entry->name, &entry);

    if (rc != 0)
        return rc;
    return entry != NULL ? respond(t, entry) : S3_NO_SUCH_BUCKET;
}

/* `creator` is NULL for a tool, which has no access key. */
static int create_entry(struct s3_txn *t, const S3__AddEntry *add, const S3__AccessKey *creator)
{
    S3__BucketEntry *entry = arena_message(&t->arena, &s3__bucket_entry__descriptor);
    S3__Catalog *catalog = NULL;

    if (creator != NULL && !creator->admin && !creator->may_create &&
        creator->policy[0] == '\0') /* the sender has judged a policy */
        return S3_ACCESS_DENIED;
    if (map_is_full(t->map))
        return s3_txn_full_error(t);
    int rc = entry != NULL ? catalog_load(t, &catalog) : DFS_ENOMEM;
    if (rc != 0)
        return rc;
    entry->name = add->name;
    entry->id = map_unique(t->map);
    entry->sequencer = entry->id;
    entry->partition = (uint32_t)(catalog->buckets_created++ % add->partitions);
    entry->owner = creator != NULL ? creator->name : (char *)"admin";
    entry->created_s = t->now_s;
    entry->creator = creator != NULL ? creator->number : 0;
    entry->gave_no_right = add->gives_no_right;
    if (creator != NULL && !add->gives_no_right)
        permit_set(t, creator->number, entry->id, S3__RIGHT__OWN, 0); /* it precedes all deletions in the bucket */
    rc = link_entry(t, catalog, entry);
    return rc == 0 ? respond(t, entry) : rc;
}

int s3_serve_add_entry(struct s3_txn *t, const S3__Call *call)
{
    const S3__AddEntry *add = call->add_entry;
    S3__AccessKey *creator = NULL;
    S3__BucketEntry *entry = NULL;

    if (!s3_is_bucket_name(add->name))
        return S3_INVALID_BUCKET_NAME;
    if (add->partitions == 0 || add->partitions > PARTITIONS_MAX)
        return S3_INVALID_ARGUMENT;
    int rc = add->key_id[0] != '\0' ? access_key_find(t, add->key_id, &creator) : 0;
    if (rc == 0)
        rc = find_entry(t, add->name, &entry);
    if (rc != 0)
        return rc;
    t->result.existed = entry != NULL;
    return entry != NULL ? respond(t, entry) : create_entry(t, add, creator);
}

/* Moves the rights to the entry's bucket into `removed`.  It goes on after a stamp has missed a block, so that the map fetches
 * their blocks together. */
static int take_rights(struct s3_txn *t, S3__RemovedEntry *removed)
{
    struct row_key k;
    struct map_cursor *cursor;
    struct permit_row row;
    bool has_missed = false;
    int rc = s3_txn_scan(t, row_of_number(&k, ROW_PERMIT_INDEX, removed->entry->id), &cursor);

    while (rc == 0 && (rc = permit_next(cursor, &row)) == 0) {
        S3__KeyRight *right = arena_message(&t->arena, &s3__key_right__descriptor);

        if (right == NULL)
            return DFS_ENOMEM;
        right->key = row.key;
        right->right = row.right;
        rc = s3_txn_get_number(t, row_of_pair(&k, ROW_PERMIT_STAMP, row.key, row.bucket), &right->stamp);
        has_missed |= rc == DFS_EAGAIN;
        if (rc == 0 || rc == DFS_EAGAIN)
            rc = s3_txn_append(t, &removed->rights, &removed->n_rights, right);
    }
    if (has_missed || rc != DFS_ENOTFOUND)
        return has_missed ? DFS_EAGAIN : rc;
    for (size_t i = 0; i < removed->n_rights; i++)
        permit_set(t, removed->rights[i]->key, removed->entry->id, S3__RIGHT__NO_RIGHT, 0);
    return 0;
}

int s3_serve_remove_entry(struct s3_txn *t, const S3__Call *call)
{
    const S3__BucketEntry *expected = call->remove_entry;
    S3__RemovedEntry removed = S3__REMOVED_ENTRY__INIT;
    S3__Garbage garbage = S3__GARBAGE__INIT;
    S3__Catalog *catalog = NULL;
    struct bytes name = bytes_str(expected->name);
    struct row_key k;
    int rc = find_entry(t, expected->name, &removed.entry);

    if (rc != 0 || removed.entry == NULL || removed.entry->id != expected->id || removed.entry->generation != expected->generation)
        return rc;
    rc = catalog_load(t, &catalog);
    if (rc == 0)
        rc = take_rights(t, &removed);
    if (rc != 0)
        return rc;
    map_note_removal(t->map);
    map_delete(t->map, row_of_text(&k, ROW_ENTRY, name));
    map_delete(t->map, row_of_number(&k, ROW_ENTRY_ID, expected->id));
    catalog->buckets--;
    (void)map_unique_skip(t->map, expected->sequencer); /* it may be unknown */
    garbage.kind = S3__GARBAGE__KIND__ENTRY;
    garbage.key = expected->name;
    garbage.ignores_space = expected->had_collections;
    struct trash_stamp stamp = {.time_ms = t->rows.date_ms, .number = map_unique(t->map)};
    removed.number = stamp.number;
    rc = s3_txn_put(t, row_of_trash(&k, ROW_REMOVED_ENTRY, 0, name, stamp), &removed.base);
    if (rc == 0)
        rc = s3_txn_put(t, row_of_last_removal(&k, expected->name), &removed.base);
    if (rc == 0)
        rc = s3_txn_queue(t, stamp, &garbage);
    return rc == 0 ? catalog_save(t, catalog) : rc;
}

static int decode_removed(struct s3_txn *t, struct bytes value, S3__RemovedEntry **out)
{
    int rc = s3_txn_decode(t, value, &s3__removed_entry__descriptor, out);

    return rc == 0 && (*out)->entry == NULL ? DFS_ECORRUPT : rc;
}

static int note_withheld(struct s3_txn *t, S3__AccessKey *key, S3__Right right)
{
    S3__Permit *permit = arena_message(&t->arena, &s3__permit__descriptor);
    int rc = s3_txn_append(t, &key->permits, &key->n_permits, permit);

    if (rc != 0)
        return rc;
    permit->right = right;
    return s3_txn_append(t, &t->result.access_keys, &t->result.n_access_keys, key);
}

/* Leaves the rights that may return with a bucket whose removal has this number.  A key whose rights were reset since then goes to
 * the result instead. */
static int keep_valid_rights(struct s3_txn *t, S3__RemovedEntry *removed, uint64_t number)
{
    size_t kept = 0;
    int rc = 0;

    for (size_t i = 0; i < removed->n_rights && rc == 0; i++) {
        S3__AccessKey *key = NULL;

        rc = access_key_find_numbered(t, removed->rights[i]->key, &key);
        if (key != NULL && key->rights_reset > number)
            rc = note_withheld(t, key, removed->rights[i]->right);
        else if (key != NULL)
            removed->rights[kept++] = removed->rights[i];
    }
    removed->n_rights = kept;
    return rc;
}

int s3_serve_get_last_removal(struct s3_txn *t, const S3__Call *call)
{
    struct row_key k;
    struct bytes value;

    if (!s3_is_bucket_name(call->get_last_removal->name))
        return S3_INVALID_BUCKET_NAME;
    int rc = map_get(t->map, row_of_last_removal(&k, call->get_last_removal->name), &value);
    if (rc != 0 || (rc = decode_removed(t, value, &t->result.removal)) != 0)
        return rc == DFS_ENOTFOUND ? S3_NO_SUCH_BUCKET : rc;
    return keep_valid_rights(t, t->result.removal, t->result.removal->number);
}

int s3_serve_list_deleted(struct s3_txn *t, const S3__Call *call)
{
    S3__Result *result = &t->result;
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes row, value;

    if (!s3_is_bucket_name(call->list_deleted->name))
        return S3_INVALID_BUCKET_NAME;
    int rc = s3_txn_scan(t, row_of_key_prefix(&k, ROW_REMOVED_ENTRY, 0, bytes_str(call->list_deleted->name)), &cursor);
    while (rc == 0 && result->n_deleted_buckets < S3_PAGE_MAX && (rc = map_next(cursor, &row, &value)) == 0) {
        S3__DeletedBucket *deleted = arena_message(&t->arena, &s3__deleted_bucket__descriptor);
        S3__RemovedEntry *removed = NULL;
        struct row_fields fields;

        if ((rc = s3_txn_append(t, &result->deleted_buckets, &result->n_deleted_buckets, deleted)) != 0 ||
            (rc = row_parse(row, &fields)) != 0 || (rc = decode_removed(t, value, &removed)) != 0)
            break;
        deleted->entry = removed->entry;
        deleted->time_ms = fields.stamp.time_ms;
        deleted->number = fields.stamp.number;
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* Deletes a ROW_REMOVED_ENTRY, and returns its value.  S3_NO_SUCH_BUCKET. */
static int take_removed(struct s3_txn *t, const S3__DeletedBucket *deleted, S3__RemovedEntry **out)
{
    struct trash_stamp stamp = {deleted->time_ms, deleted->number};
    struct row_key k;
    struct bytes value;

    if (deleted->entry == NULL || !s3_is_bucket_name(deleted->entry->name))
        return S3_INVALID_BUCKET_NAME;
    struct bytes row = row_of_trash(&k, ROW_REMOVED_ENTRY, 0, bytes_str(deleted->entry->name), stamp);
    int rc = map_get(t->map, row, &value);
    if (rc != 0 || (rc = decode_removed(t, value, out)) != 0)
        return rc == DFS_ENOTFOUND ? S3_NO_SUCH_BUCKET : rc;
    map_delete(t->map, row);
    map_delete(t->map, row_of_pair(&k, ROW_GARBAGE, stamp.time_ms, stamp.number));
    return strcmp((*out)->entry->name, deleted->entry->name) == 0 ? 0 : DFS_ECORRUPT;
}

int s3_serve_purge_entry(struct s3_txn *t, const S3__Call *call)
{
    S3__RemovedEntry *removed = NULL;
    int rc = take_removed(t, call->purge_entry, &removed);

    return rc == S3_NO_SUCH_BUCKET ? 0 : rc;
}

/* Does nothing if the key has been removed. */
static int restore_right(struct s3_txn *t, uint64_t key, uint64_t bucket, S3__Right right, uint64_t stamp)
{
    struct row_key k;
    struct bytes id;
    int rc = map_get(t->map, row_of_number(&k, ROW_KEY_NUMBER, key), &id);

    if (rc == 0)
        permit_set(t, key, bucket, right, stamp);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static int restore_rights(struct s3_txn *t, S3__RemovedEntry *removed, uint64_t number)
{
    int rc = keep_valid_rights(t, removed, number);

    for (size_t i = 0; i < removed->n_rights && rc == 0; i++)
        permit_set(t, removed->rights[i]->key, removed->entry->id, removed->rights[i]->right, removed->rights[i]->stamp);
    return rc;
}

int s3_serve_restore_entry(struct s3_txn *t, const S3__Call *call)
{
    S3__BucketEntry *present = NULL;
    S3__RemovedEntry *removed = NULL;
    S3__Catalog *catalog = NULL;
    int rc = take_removed(t, call->restore_entry, &removed);

    if (rc == 0 && (rc = find_entry(t, removed->entry->name, &present)) == 0 && present != NULL)
        rc = S3_BUCKET_ALREADY_EXISTS;
    if (rc == 0)
        rc = catalog_load(t, &catalog);
    if (rc == 0)
        rc = restore_rights(t, removed, call->restore_entry->number);
    if (rc != 0)
        return rc;
    removed->entry->generation++;
    removed->entry->sequencer = map_unique(t->map);
    rc = link_entry(t, catalog, removed->entry);
    return rc == 0 ? respond(t, removed->entry) : rc;
}

/* Restores the rights from the bucket's removed entry, and deletes that row, so that no undo lists the bucket a second time.
 * Without such a row, only the creator's right is known. */
static int recover_rights(struct s3_txn *t, const S3__BucketEntry *entry)
{
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes row, value;
    int rc = s3_txn_scan(t, row_of_key_prefix(&k, ROW_REMOVED_ENTRY, 0, bytes_str(entry->name)), &cursor);

    while (rc == 0 && (rc = map_next(cursor, &row, &value)) == 0) {
        S3__RemovedEntry *removed = NULL;
        struct row_fields fields;

        if ((rc = row_parse(row, &fields)) != 0 || (rc = decode_removed(t, value, &removed)) != 0)
            return rc;
        if (removed->entry->id != entry->id)
            continue;
        map_delete(t->map, row);
        map_delete(t->map, row_of_pair(&k, ROW_GARBAGE, fields.stamp.time_ms, fields.stamp.number));
        return restore_rights(t, removed, fields.stamp.number);
    }
    if (rc != DFS_ENOTFOUND || entry->gave_no_right)
        return rc != DFS_ENOTFOUND ? rc : 0;
    uint64_t stamp = 0; /* the creator may have lost its right meanwhile */
    rc = rights_stamp_next(t, &stamp);
    return rc == 0 ? restore_right(t, entry->creator, entry->id, S3__RIGHT__OWN, stamp) : rc;
}

/* *out becomes NULL if the bucket has no entry. */
static int find_entry_by_id(struct s3_txn *t, uint64_t id, S3__BucketEntry **out)
{
    struct row_key k;
    struct bytes name;
    int rc = map_get(t->map, row_of_number(&k, ROW_ENTRY_ID, id), &name);

    *out = NULL;
    if (rc != 0 || name.n > S3_BUCKET_NAME_MAX)
        return rc == DFS_ENOTFOUND ? 0 : rc != 0 ? rc : DFS_ECORRUPT;
    return s3_txn_get(t, row_of_text(&k, ROW_ENTRY, name), &s3__bucket_entry__descriptor, out);
}

int s3_serve_relist_entry(struct s3_txn *t, const S3__Call *call)
{
    S3__BucketEntry *entry = call->relist_entry, *present = NULL;
    S3__Catalog *catalog = NULL;
    char name[S3_BUCKET_NAME_MAX + 1];

    if (entry->id == 0 || entry->partition >= PARTITIONS_MAX || !s3_is_bucket_name(entry->name))
        return S3_INVALID_ARGUMENT;
    int rc = find_entry_by_id(t, entry->id, &present);
    if (rc != 0 || present != NULL)
        return rc != 0 ? rc : respond(t, present);
    if ((rc = recover_rights(t, entry)) == 0 && (rc = find_entry(t, entry->name, &present)) == 0 && present != NULL) {
        snprintf(name, sizeof name, "restored-%016" PRIx64, entry->id);
        entry->name = arena_text(&t->arena, bytes_str(name));
        rc = entry->name != NULL ? find_entry(t, name, &present) : DFS_ENOMEM;
    }
    if (rc == 0)
        rc = present != NULL ? S3_BUCKET_ALREADY_EXISTS : catalog_load(t, &catalog);
    if (rc == 0)
        rc = link_entry(t, catalog, entry);
    return rc == 0 ? respond(t, entry) : rc;
}

static int compare_permit(const void *bucket, const void *element)
{
    uint64_t wanted = *(const uint64_t *)bucket, there = (*(S3__Permit *const *)element)->bucket;

    return (wanted > there) - (wanted < there);
}

static bool may_see(const S3__AccessKey *key, uint64_t bucket)
{
    if (key == NULL || key->admin)
        return true;
    return key->n_permits != 0 && bsearch(&bucket, key->permits, key->n_permits, sizeof(S3__Permit *), compare_permit) != NULL;
}

int s3_serve_list_buckets(struct s3_txn *t, const S3__Call *call)
{
    const S3__ListBuckets *list = call->list_buckets;
    S3__AccessKey *key = NULL;
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes row, value;
    int rc = list->key_id[0] != '\0' ? access_key_find(t, list->key_id, &key) : 0;

    if (rc == 0 && key != NULL && !key->admin)
        rc = access_key_load_permits(t, key);
    if (rc != 0 || strlen(list->prefix) > S3_BUCKET_NAME_MAX || (key != NULL && !key->admin && key->n_permits == 0))
        return rc;
    rc = s3_txn_scan(t, row_of_text(&k, ROW_ENTRY, bytes_str(list->prefix)), &cursor);
    row_of_text(&k, ROW_ENTRY, bytes_of(list->after, strnlen(list->after, S3_BUCKET_NAME_MAX)));
    if (rc == 0)
        rc = map_seek(cursor, row_add_byte(&k, 0));
    while (rc == 0 && !t->result.is_truncated && (rc = map_next(cursor, &row, &value)) == 0) {
        S3__BucketEntry *entry = NULL;

        rc = s3_txn_decode(t, value, &s3__bucket_entry__descriptor, &entry);
        if (rc != 0 || !may_see(key, entry->id))
            continue;
        t->result.is_truncated = list->limit != 0 && t->result.n_entries == list->limit;
        if (!t->result.is_truncated)
            rc = respond(t, entry);
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}
