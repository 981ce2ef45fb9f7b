/* The calls of a partition's holder at their limits, in races, and on damaged rows.  test_store_model.c covers ordinary use. */
#include "tests/unit/bench/unit.h"

#include "gateway/s3/base/bucket_collections.h"
#include "gateway/s3/base/checksum.h"
#include "gateway/s3/store/keys.h"
#include "gateway/s3/store/versions.h"
#include "tests/support/s3_store_rig.h"

#define assert_error(result, expected) assert_int_equal((result)->error, expected)
#define assert_ok(result) assert_error(result, S3_OK)

static uint64_t bucket;

static int set_up(void **)
{
    rig_start();
    bucket = rig_new_bucket("first", false);
    return 0;
}

/* A test that has damaged rows sets *state. */
static int tear_down(void **state)
{
    if (*state == NULL)
        rig_audit(true);
    rig_stop();
    return 0;
}

static char *filled(char c, size_t length)
{
    return memset(rig_alloc(length + 1, 1), c, length);
}

static S3__Result *put(const char *key)
{
    return RIG_CALL(bucket, PUT_OBJECT, rig_put_message(key, rig_part(0, 1, 10)));
}

static S3__Result *list(S3__Listing listing, const char *delimiter, uint32_t limit, const S3__Item *after)
{
    S3__List *call = RIG_NEW(list);

    call->listing = listing;
    call->delimiter = (char *)delimiter;
    call->limit = limit;
    if (after != NULL) {
        call->after_key = after->key;
        call->after_version = rig_version_id(after->object->is_null, after->object->version);
    }
    return RIG_CALL(bucket, LIST, call);
}

static S3__Result *delete_bucket(uint64_t id)
{
    return RIG_CALL(id, DELETE_BUCKET, RIG_NEW(empty));
}

static void sweep_everything(void)
{
    rig.now_ms += 2 * RIG_DAY_MS;
    rig_sweep();
    assert_int_equal(rig_count(ROW_GARBAGE), 0);
}

/* ---- keys and buckets ---- */

static S3__Result *put_key(const char *name, const char *id, bool replaces)
{
    S3__PutKey *call = RIG_NEW(put_key);

    call->key = RIG_NEW(access_key);
    call->key->name = (char *)name;
    call->key->id = (char *)id;
    call->key->secret = (char *)"secret";
    call->key->may_create = name[0] != 'r';
    call->replaces = replaces;
    return RIG_CALL(0, PUT_KEY, call);
}

static S3__Result *get_key(const char *id)
{
    S3__GetKey *call = RIG_NEW(get_key);

    call->id = (char *)id;
    return RIG_CALL(0, GET_KEY, call);
}

static S3__Name *name_of(const char *name)
{
    S3__Name *message = RIG_NEW(name);

    message->name = (char *)name;
    return message;
}

static S3__Result *permit(const char *name, uint64_t id, S3__Right right)
{
    S3__SetPermit *call = RIG_NEW(set_permit);

    call->key_name = (char *)name;
    call->permit = RIG_NEW(permit);
    call->permit->bucket = id;
    call->permit->right = right;
    return RIG_CALL(0, SET_PERMIT, call);
}

/* Restores the entry that was last removed under this one's name. */
static S3__Result *restore_entry(S3__BucketEntry *entry)
{
    S3__DeletedBucket *deleted = RIG_NEW(deleted_bucket);
    struct row_key k;
    struct row_fields f;
    size_t newest = memory_map_find(row_of_key_prefix(&k, ROW_REMOVED_ENTRY, 0, bytes_str(entry->name)));

    CHECK(row_parse(memory_map.rows[newest]->key, &f) == 0);
    deleted->entry = entry;
    deleted->time_ms = f.stamp.time_ms;
    deleted->number = f.stamp.number;
    return RIG_CALL(0, RESTORE_ENTRY, deleted);
}

static void a_reused_name_inherits_no_rights(void **)
{
    assert_ok(put_key("alice", "A1", false));
    const S3__BucketEntry *entry = rig_add_entry("photos", "A1")->entries[0];
    assert_error(put_key("alice", "A2", false), S3_ENTITY_ALREADY_EXISTS);
    assert_error(put_key("bob", "A1", true), S3_ENTITY_ALREADY_EXISTS);

    assert_ok(put_key("alice", "A2", true));
    assert_error(get_key("A1"), S3_INVALID_ACCESS_KEY_ID);
    assert_int_equal(get_key("A2")->access_key->permits[0]->right, S3__RIGHT__OWN);
    assert_string_equal(RIG_CALL(0, LIST_KEYS, RIG_NEW(empty))->access_keys[0]->secret, "");

    assert_ok(RIG_CALL(0, REMOVE_KEY, name_of("alice")));
    assert_ok(put_key("alice", "A2", false));
    assert_int_equal(get_key("A2")->access_key->n_permits, 0);
    assert_int_not_equal(get_key("A2")->access_key->number, entry->creator);
    assert_true(rig_add_entry("photos", "A2")->existed);
    assert_int_equal(get_key("A2")->access_key->n_permits, 0);

    assert_ok(put_key("reader", "R", false));
    assert_error(rig_add_entry("other", "R"), S3_ACCESS_DENIED);
}

static void one_key_may_own_every_bucket(void **)
{
    S3__ListBuckets page = S3__LIST_BUCKETS__INIT;
    char name[16];

    assert_ok(put_key("alice", "A", false));
    for (uint32_t i = 1; i < S3_BUCKETS_MAX; i++) {
        snprintf(name, sizeof name, "b%05u", i);
        assert_ok(rig_add_entry(name, "A"));
        arena_release(&rig.arena);
    }
    assert_error(rig_add_entry("one-more", "A"), S3_TOO_MANY_BUCKETS);
    assert_int_equal(get_key("A")->access_key->n_permits, S3_BUCKETS_MAX - 1);

    page.key_id = (char *)"A";
    page.after = (char *)"b09997";
    page.limit = 1;
    assert_true(RIG_CALL(0, LIST_BUCKETS, &page)->is_truncated);
    page.limit = 2;
    const S3__Result *last = RIG_CALL(0, LIST_BUCKETS, &page);
    assert_true(last->n_entries == 2 && !last->is_truncated); /* "first" follows, but is not this key's */

    assert_ok(RIG_CALL(0, REMOVE_ENTRY, last->entries[0]));
    assert_int_equal(rig_count(ROW_PERMIT), S3_BUCKETS_MAX - 2);
    assert_error(permit("alice", last->entries[0]->id, S3__RIGHT__READ), S3_NO_SUCH_BUCKET);
    assert_ok(rig_add_entry("one-more", "A"));
    assert_ok(RIG_CALL(0, REMOVE_KEY, name_of("alice")));
    assert_int_equal(rig_count(ROW_PERMIT), 0);
}

static void every_key_may_have_a_right_to_one_bucket(void **)
{
    char name[16];

    for (uint32_t i = 0; i < S3_KEYS_MAX; i++) {
        snprintf(name, sizeof name, "k%05u", i);
        assert_ok(put_key(name, name, false));
        assert_ok(permit(name, bucket, S3__RIGHT__READ));
        arena_release(&rig.arena);
    }
    assert_error(put_key("one-more", "X", false), S3_INVALID_REQUEST);
    const S3__Result *all = RIG_CALL(0, LIST_KEYS, RIG_NEW(empty));
    assert_true(all->n_access_keys == S3_KEYS_MAX && !all->is_truncated);
    assert_true(strcmp(all->access_keys[77]->name, "k00077") == 0 && all->access_keys[77]->n_permits == 1);
    S3__BucketEntry *entry = RIG_CALL(0, GET_ENTRY, name_of("first"))->entries[0];
    assert_ok(RIG_CALL(0, REMOVE_ENTRY, entry));
    assert_ok(restore_entry(entry));
    assert_int_equal(rig_count(ROW_PERMIT), S3_KEYS_MAX);
    assert_ok(RIG_CALL(0, REMOVE_KEY, name_of("k00077")));
    assert_ok(put_key("one-more", "X", false));
}

static void a_late_step_revives_no_bucket(void **)
{
    S3__BucketEntry *created = rig_add_entry("created", "")->entries[0], *pending = rig_add_entry("pending", "")->entries[0];

    assert_ok(rig_create_bucket(created, true));
    assert_true(rig_create_bucket(created, false)->bucket->lock_enabled);
    assert_ok(delete_bucket(created->id));
    assert_error(delete_bucket(created->id), S3_NO_SUCH_BUCKET);
    assert_error(rig_create_bucket(created, false), S3_NO_SUCH_BUCKET);

    assert_ok(delete_bucket(pending->id));
    assert_error(rig_create_bucket(pending, false), S3_NO_SUCH_BUCKET);

    assert_ok(RIG_CALL(0, REMOVE_ENTRY, created));
    uint64_t successor = rig_new_bucket("created", false);
    assert_ok(RIG_CALL(0, REMOVE_ENTRY, created));
    assert_int_equal(RIG_CALL(0, GET_ENTRY, name_of("created"))->entries[0]->id, successor);
    assert_error(restore_entry(created), S3_BUCKET_ALREADY_EXISTS);
    sweep_everything();
    assert_error(rig_create_bucket(created, false), S3_NO_SUCH_BUCKET);
}

static void an_undo_restores_settings_and_rights(void **)
{
    S3__BucketEntry *old = RIG_CALL(0, GET_ENTRY, name_of("first"))->entries[0];

    assert_ok(put_key("stays", "S", false));
    assert_ok(put_key("goes", "G", false));
    assert_ok(permit("stays", bucket, S3__RIGHT__WRITE));
    assert_ok(permit("goes", bucket, S3__RIGHT__WRITE));
    assert_ok(rig_set_versioning(bucket, S3__VERSIONING__ENABLED));
    const S3__Item *marker = rig_delete(bucket, "k", NULL, false);
    assert_error(delete_bucket(bucket), S3_BUCKET_NOT_EMPTY);
    assert_ok(rig_delete(bucket, "k", rig_version_id(false, marker->object->version), false));
    assert_ok(delete_bucket(bucket));
    assert_error(put("k"), S3_NO_SUCH_BUCKET);
    assert_ok(RIG_CALL(0, REMOVE_ENTRY, old));
    assert_ok(RIG_CALL(0, REMOVE_KEY, name_of("goes")));
    assert_ok(put_key("goes", "G", false));

    S3__BucketEntry *restored = restore_entry(old)->entries[0];
    assert_ok(RIG_CALL(0, REMOVE_ENTRY, old)); /* a delayed second step of the deletion */
    assert_error(rig_create_bucket(old, false), S3_NO_SUCH_BUCKET);
    assert_int_equal(rig_create_bucket(restored, false)->bucket->versioning, S3__VERSIONING__ENABLED);
    assert_int_equal(RIG_CALL(0, GET_ENTRY, name_of("first"))->entries[0]->id, bucket);
    assert_int_equal(get_key("S")->access_key->permits[0]->right, S3__RIGHT__WRITE);
    S3__AccessKey **keys = RIG_CALL(0, LIST_KEYS, RIG_NEW(empty))->access_keys;
    assert_true(strcmp(keys[0]->name, "goes") == 0 && keys[0]->n_permits == 0 && keys[1]->n_permits == 1);

    assert_ok(delete_bucket(bucket));
    assert_error(rig_create_bucket(restored, false), S3_NO_SUCH_BUCKET);
}

static void a_deleted_bucket_leaves_no_chunks(void **)
{
    uint64_t upload = rig_create_upload(bucket, "open", NULL)->object->body;
    uint64_t body = RIG_CALL(bucket, PUT_OBJECT, rig_put_message("k", rig_part(0, 3, 10)))->object->body;

    assert_ok(rig_put_part(bucket, "open", upload, rig_part(1, 2, 10)));
    assert_ok(rig_delete(bucket, "k", NULL, false));
    assert_ok(delete_bucket(bucket));
    assert_int_equal(rig_locate(bucket, body, 0, 30)->n_chunks, 3); /* a reader keeps its body */
    sweep_everything();
    assert_error(rig_locate(bucket, body, 0, 30), S3_NO_SUCH_KEY);
    assert_int_equal(rig_count(ROW_CHUNKS) + rig_count(ROW_UPLOAD) + rig_count(ROW_USAGE), 0);
}

/* ---- objects ---- */

static void a_closed_grant_commits_nothing(void **)
{
    S3__PutObject *first = rig_put_message("k", rig_part(0, 1, 10)), *late = rig_put_message("k", rig_part(0, 1, 20));
    Grants__UpdateGrants *update = rig_message(&grants__update_grants__descriptor);
    Grants__ReturnedGrant *returned = rig_message(&grants__returned_grant__descriptor);

    assert_ok(RIG_CALL(bucket, PUT_OBJECT, first));
    assert_error(RIG_CALL(bucket, PUT_OBJECT, first), S3_INVALID_ARGUMENT);
    returned->id = rig.grant;
    update->returned = &returned;
    update->n_returned = 1;
    assert_ok(RIG_CALL(0, UPDATE_GRANTS, update));
    assert_error(RIG_CALL(bucket, PUT_OBJECT, late), S3_SERVICE_UNAVAILABLE);
    assert_int_equal(rig_get(bucket, "k", NULL)->object->size, 10);
}

static void a_copy_needs_a_living_source(void **)
{
    S3__PutObject *copy = rig_put_message("copy", NULL);

    assert_ok(put("source"));
    copy->source = rig_get(bucket, "source", NULL)->object;
    copy->source_key = (char *)"source";
    assert_ok(put("source"));
    assert_ok(RIG_CALL(bucket, PUT_OBJECT, copy));
    sweep_everything();
    assert_int_equal(memory_map.retired_count, 0);
    assert_int_equal(rig_get(bucket, "copy", NULL)->object->chunk->key, copy->source->chunk->key);

    assert_ok(rig_delete(bucket, "copy", NULL, false));
    sweep_everything();
    assert_int_equal(memory_map.retired_count, 1);
    assert_int_equal(memory_map.retired[0].born, copy->source->born);
    assert_error(RIG_CALL(bucket, PUT_OBJECT, copy), S3_SERVICE_UNAVAILABLE);
}

static void a_conditional_delete_removes_only_what_it_names(void **)
{
    S3__DeleteObjects *batch = RIG_NEW(delete_objects);

    assert_ok(rig_set_versioning(bucket, S3__VERSIONING__ENABLED));
    assert_ok(put("k"));
    batch->deletions = rig_alloc(4, sizeof *batch->deletions);
    for (; batch->n_deletions < 4; batch->n_deletions++) {
        S3__Deletion *deletion = batch->deletions[batch->n_deletions] = RIG_NEW(deletion);

        deletion->key = (char *)(batch->n_deletions < 3 ? "k" : "missing");
        deletion->conditions = RIG_NEW(conditions);
        deletion->conditions->has_size = true;
        deletion->conditions->size = batch->n_deletions == 0 ? 9 : 10;
    }
    S3__Item **items = RIG_CALL(bucket, DELETE_OBJECTS, batch)->items;
    assert_error(items[0], S3_PRECONDITION_FAILED);
    assert_true(items[1]->error == S3_OK && items[1]->object->is_marker);
    assert_error(items[2], S3_PRECONDITION_FAILED);
    assert_true(items[3]->error == S3_OK && items[3]->object == NULL);
    assert_int_equal(rig_count(ROW_VERSION), 2);
}

static S3__Result *retain(S3__LockMode mode, uint64_t days, bool bypasses_governance)
{
    S3__SetObject *set = RIG_NEW(set_object);

    set->key = (char *)"k";
    set->attribute = S3__ATTRIBUTE__RETENTION;
    set->values = RIG_NEW(object);
    set->values->lock_mode = mode;
    set->values->retain_until_ms = days != 0 ? rig.now_ms + days * RIG_DAY_MS : 0;
    set->bypasses_governance = bypasses_governance;
    return RIG_CALL(bucket, SET_OBJECT, set);
}

static void a_retention_is_only_extended(void **)
{
    S3__Bucket *lock = RIG_NEW(bucket);
    S3__PutObject *held = rig_put_message("held", rig_part(0, 0, 0));

    held->object->legal_hold = true;
    assert_error(RIG_CALL(bucket, PUT_OBJECT, held), S3_INVALID_REQUEST);
    lock->lock_mode = S3__LOCK_MODE__GOVERNANCE;
    lock->lock_days = 2;
    assert_error(rig_set_bucket(bucket, S3__SETTING__LOCK, lock), S3_INVALID_BUCKET_STATE);
    assert_ok(rig_set_versioning(bucket, S3__VERSIONING__ENABLED));
    assert_error(rig_set_versioning(bucket, S3__VERSIONING__OFF), S3_ILLEGAL_VERSIONING_CONFIGURATION);
    assert_ok(rig_set_bucket(bucket, S3__SETTING__LOCK, lock));
    const S3__Object *object = put("k")->object;
    S3__VersionId *id = rig_version_id(false, object->version);
    assert_int_equal(object->retain_until_ms, rig.now_ms + 2 * RIG_DAY_MS);

    assert_error(rig_delete(bucket, "k", id, false), S3_ACCESS_DENIED);
    assert_error(retain(S3__LOCK_MODE__GOVERNANCE, 1, false), S3_ACCESS_DENIED);
    assert_error(retain(S3__LOCK_MODE__UNLOCKED, 0, false), S3_ACCESS_DENIED);
    assert_error(retain(S3__LOCK_MODE__COMPLIANCE, 2, false), S3_ACCESS_DENIED);
    assert_ok(retain(S3__LOCK_MODE__COMPLIANCE, 1, true));
    assert_ok(retain(S3__LOCK_MODE__COMPLIANCE, 3, false));
    assert_error(retain(S3__LOCK_MODE__COMPLIANCE, 2, true), S3_ACCESS_DENIED);
    assert_error(retain(S3__LOCK_MODE__GOVERNANCE, 4, true), S3_ACCESS_DENIED);
    rig.now_ms += 3 * RIG_DAY_MS - 1;
    assert_error(rig_delete(bucket, "k", id, true), S3_ACCESS_DENIED);
    rig.now_ms++;
    assert_ok(rig_delete(bucket, "k", id, false));
}

static int restore_newest_trash(struct s3_txn *t, void *)
{
    struct row_key k;
    struct row_fields f;
    int rc = row_parse(memory_map.rows[memory_map_find(row_begin(&k, ROW_TRASH))]->key, &f);

    if (rc == 0)
        rc = s3_txn_enter(t, bucket);
    return rc == 0 ? version_restore(t, f.key, f.stamp) : rc;
}

static void an_undo_replaces_no_locked_version(void **)
{
    uint64_t first = put("k")->object->body;

    assert_ok(put("k"));
    assert_ok(rig_set_versioning(bucket, S3__VERSIONING__ENABLED));
    assert_ok(rig_set_bucket(bucket, S3__SETTING__LOCK, RIG_NEW(bucket)));
    assert_ok(retain(S3__LOCK_MODE__GOVERNANCE, 1, false));
    assert_int_equal(rig_run(restore_newest_trash, NULL), S3_ACCESS_DENIED);
    assert_ok(retain(S3__LOCK_MODE__UNLOCKED, 0, true));
    assert_int_equal(rig_run(restore_newest_trash, NULL), 0);
    assert_int_equal(rig_get(bucket, "k", NULL)->object->body, first);
}

static void an_undo_restores_no_delete_marker(void **)
{
    S3__Undo *undo = RIG_NEW(undo);
    struct row_key k;

    assert_ok(rig_set_versioning(bucket, S3__VERSIONING__ENABLED));
    uint64_t marker = rig_delete(bucket, "k", NULL, false)->object->version;
    assert_ok(put("k"));
    struct bytes row = row_of_version(&k, bucket, BYTES_LIT("k"), marker);
    undo->key = (char *)"k";
    undo->since_s = 1;
    undo->position = RIG_NEW(position);
    undo->position->row = (ProtobufCBinaryData){row.n, (uint8_t *)k.p};
    undo->position->has_choice = true;
    undo->position->choice_number = marker;
    assert_error(RIG_CALL(bucket, UNDO, undo), S3_INVALID_ARGUMENT);
    assert_ok(rig_get(bucket, "k", NULL));
}

static void a_full_store_still_deletes(void **)
{
    S3__Upload *upload = RIG_NEW(upload);

    upload->key = (char *)"open";
    upload->id = rig_create_upload(bucket, "open", NULL)->object->body;
    assert_ok(put("k"));
    memory_map.is_full = true;
    assert_error(put("k"), S3_INSUFFICIENT_STORAGE);
    assert_error(rig_put_part(bucket, "open", upload->id, rig_part(1, 1, 1)), S3_INSUFFICIENT_STORAGE);
    assert_error(rig_create_upload(bucket, "k", NULL), S3_INSUFFICIENT_STORAGE);
    assert_error(rig_add_entry("second", ""), S3_INSUFFICIENT_STORAGE);
    assert_error(RIG_CALL(bucket, RESTORE_TRASH, RIG_NEW(restore_trash)), S3_INSUFFICIENT_STORAGE);
    assert_ok(rig_get(bucket, "k", NULL));
    assert_ok(RIG_CALL(bucket, ABORT_UPLOAD, upload));
    assert_ok(rig_delete(bucket, "k", NULL, false));
    assert_ok(delete_bucket(bucket));
}

static void a_batch_delete_stops_where_the_transaction_is_full(void **)
{
    S3__DeleteObjects *batch = RIG_NEW(delete_objects);
    S3__Pair *header = RIG_NEW(pair);
    uint32_t calls = 0;

    header->value = filled('v', 2000);
    batch->deletions = rig_alloc(S3_PAGE_MAX, sizeof *batch->deletions);
    while (batch->n_deletions < S3_PAGE_MAX) {
        S3__PutObject *call = rig_put_message(arena_printf(&rig.arena, "%01024zu", batch->n_deletions), rig_part(0, 1, 1));

        call->object->headers = &header;
        call->object->n_headers = 1;
        assert_ok(RIG_CALL(bucket, PUT_OBJECT, call));
        assert_true(memory_map.response_bytes < 64);
        batch->deletions[batch->n_deletions] = RIG_NEW(deletion);
        batch->deletions[batch->n_deletions++]->key = call->key;
    }
    assert_int_equal(list(S3__LISTING__OBJECTS, "", 5000, NULL)->items[S3_PAGE_MAX - 1]->object->n_headers, 0);
    for (; batch->n_deletions != 0; calls++) {
        memory_map.miss_at = 20;
        size_t done = RIG_CALL(bucket, DELETE_OBJECTS, batch)->n_items;

        assert_true(done != 0 && memory_map.response_bytes < 16 * done);
        batch->deletions += done;
        batch->n_deletions -= done;
    }
    assert_in_range(calls, 2, 10);
    assert_int_equal(rig_count(ROW_OBJECT), 0);

    batch->deletions -= S3_PAGE_MAX;
    while (batch->n_deletions < S3_PAGE_MAX)
        batch->deletions[batch->n_deletions++]->key = (char *)"the same";
    assert_in_range(RIG_CALL(bucket, DELETE_OBJECTS, batch)->n_items, 100, 200);
}

/* ---- lists ---- */

static void a_list_reads_one_row_for_each_entry(void **)
{
    assert_ok(rig_set_versioning(bucket, S3__VERSIONING__ENABLED));
    for (uint32_t i = 0; i < 300; i++) {
        const char *key = arena_printf(&rig.arena, "%u/%u", i % 3, i);

        assert_ok(put(key));
        if (i % 3 == 1)
            assert_ok(rig_delete(bucket, key, NULL, false));
    }
    const S3__Result *plain = list(S3__LISTING__OBJECTS, "/", 1000, NULL);
    assert_true(plain->n_items == 2 && strcmp(plain->items[1]->key, "2/") == 0 && memory_map.reads <= 4);
    assert_int_equal(list(S3__LISTING__VERSIONS, "/", 1000, NULL)->n_items, 3);
    assert_true(memory_map.reads <= 6);
    assert_false(list(S3__LISTING__OBJECTS, "", 0, NULL)->is_truncated);
}

/* This is how clients empty a bucket: the version that a page has ended with is gone when they ask for the next. */
static void a_list_survives_the_deletion_of_its_marker(void **)
{
    const S3__Item *last = NULL;

    for (uint32_t i = 0; i < 8; i++) {
        assert_ok(rig_set_versioning(bucket, i % 4 == 2 ? S3__VERSIONING__SUSPENDED : S3__VERSIONING__ENABLED));
        if (i == 1)
            assert_ok(rig_delete(bucket, "a", NULL, false));
        else
            assert_ok(put(i < 4 ? "a" : "b"));
    }
    for (uint32_t i = 0; i < 8; i++) {
        const S3__Result *page = list(S3__LISTING__VERSIONS, "", 1, last);

        assert_true(page->n_items == 1 && page->items[0]->is_latest && page->is_truncated == (i < 7));
        last = page->items[0];
        assert_ok(rig_delete(bucket, last->key, rig_version_id(last->object->is_null, last->object->version), false));
    }
    assert_ok(delete_bucket(bucket));
}

/* ---- uploads ---- */

static S3__CompleteUpload *completion(uint64_t upload, S3__Part **parts, size_t count)
{
    S3__CompleteUpload *c = RIG_NEW(complete_upload);

    c->key = (char *)"k";
    c->upload = upload;
    c->parts = parts;
    c->n_parts = count;
    return c;
}

static void an_upload_may_have_the_most_parts_and_chunks(void **)
{
    uint64_t upload = rig_create_upload(bucket, "k", NULL)->object->body, size = 0;
    S3__Part **parts = rig_alloc(S3_PARTS_MAX, sizeof *parts);
    S3__GetObject *get = RIG_NEW(get_object);

    assert_error(rig_put_part(bucket, "k", upload, rig_part(1, S3_PART_CHUNKS_MAX + 1, 1)), S3_INVALID_ARGUMENT);
    assert_error(rig_put_part(bucket, "k", upload, rig_part(1, 1281, S3_CHUNK_BYTES)), S3_ENTITY_TOO_LARGE);
    assert_error(rig_put_part(bucket, "k", upload, rig_part(S3_PARTS_MAX + 1, 1, 1)), S3_INVALID_ARGUMENT);
    assert_ok(rig_put_part(bucket, "k", upload, rig_part(1, S3_PART_CHUNKS_MAX, 1)));
    for (uint32_t i = 0; i < S3_PARTS_MAX; size += parts[i++]->size) {
        parts[i] = rig_part(i + 1, i == 0 ? 1280 : 2, S3_CHUNK_BYTES);
        assert_ok(rig_put_part(bucket, "k", upload, parts[i]));
    }
    const S3__Object *object = RIG_CALL(bucket, COMPLETE_UPLOAD, completion(upload, parts, S3_PARTS_MAX))->object;
    assert_true(object->size == size && object->parts == S3_PARTS_MAX && rig_count(ROW_GARBAGE) == 0);

    const S3__Result *found = rig_locate(bucket, upload, size - 1, 1);
    assert_true(found->n_chunks == 1 && found->chunks[0]->key == rig.next_chunk - 1 && memory_map.reads == 3);
    assert_int_equal(found->chunk_offset, size - S3_CHUNK_BYTES);
    found = rig_locate(bucket, upload, parts[0]->size - 1, UINT64_MAX);
    assert_true(found->n_chunks == LOCATE_CHUNKS_MAX && found->chunks[1]->key == parts[1]->chunks[0]->key);
    assert_error(rig_locate(bucket, upload, size, 1), S3_INVALID_RANGE);

    get->key = (char *)"k";
    get->parts_after = 8999;
    get->parts_limit = UINT32_MAX;
    found = RIG_CALL(bucket, GET_OBJECT, get);
    assert_true(found->n_parts == S3_PAGE_MAX && found->is_truncated && found->parts[0]->number == 9000);
    get->part_number = S3_PARTS_MAX;
    assert_int_equal(RIG_CALL(bucket, GET_OBJECT, get)->part_offset, size - parts[1]->size);
    get->part_number++;
    assert_error(RIG_CALL(bucket, GET_OBJECT, get), S3_INVALID_PART);
}

static S3__Checksum *checksum(S3__ChecksumKind kind, bool composite, struct bytes content)
{
    S3__Checksum *c = RIG_NEW(checksum);

    c->kind = kind;
    c->composite = composite;
    if (content.p != NULL) {
        c->value = (ProtobufCBinaryData){checksum_type(kind)->bytes, rig_alloc(1, CHECKSUM_BYTES_MAX)};
        assert_int_equal(checksum_of(kind, content, c->value.data), 0);
    }
    return c;
}

static void complete_with_checksum(S3__ChecksumKind kind, bool composite, struct bytes content)
{
    uint64_t upload = rig_create_upload(bucket, "k", checksum(kind, composite, BYTES_NONE))->object->body;
    S3__Part *parts[] = {rig_part(2, 2, S3_PART_MIN / 2), rig_part(7, 1, (uint32_t)(content.n - S3_PART_MIN))};
    S3__CompleteUpload *c = completion(upload, parts, 2);
    size_t each = checksum_type(kind)->bytes;
    char sums[2 * CHECKSUM_BYTES_MAX], md5s[2 * MD5_BYTES];

    assert_error(rig_put_part(bucket, "k", upload, parts[0]), S3_INVALID_REQUEST);
    for (size_t i = 0; i < 2; i++) {
        parts[i]->checksum = checksum(kind, false, bytes_of(content.p + i * S3_PART_MIN, parts[i]->size));
        memcpy(sums + i * each, parts[i]->checksum->value.data, each);
        memcpy(md5s + i * MD5_BYTES, parts[i]->md5.data, MD5_BYTES);
        assert_ok(rig_put_part(bucket, "k", upload, parts[i]));
    }
    S3__Part *reversed[] = {parts[1], parts[0]};
    assert_error(RIG_CALL(bucket, COMPLETE_UPLOAD, completion(upload, reversed, 2)), S3_INVALID_PART_ORDER);
    parts[1]->checksum->value.data[0] ^= 1;
    assert_error(RIG_CALL(bucket, COMPLETE_UPLOAD, c), S3_INVALID_PART);
    parts[1]->checksum = NULL;
    c->checksum = checksum(kind, composite, BYTES_LIT("other"));
    assert_error(RIG_CALL(bucket, COMPLETE_UPLOAD, c), S3_BAD_DIGEST);
    c->checksum = checksum(kind, composite, composite ? bytes_of(sums, 2 * each) : content);
    c->has_size = true;
    assert_error(RIG_CALL(bucket, COMPLETE_UPLOAD, c), S3_INVALID_REQUEST);
    c->size = content.n;
    assert_ok(RIG_CALL(bucket, COMPLETE_UPLOAD, c));

    const S3__Object *listed = list(S3__LISTING__OBJECTS, "", 1, NULL)->items[0]->object;
    assert_int_equal(listed->checksum->composite, composite);
    assert_memory_equal(listed->checksum->value.data, c->checksum->value.data, each);
    const S3__Checksum *etag = checksum(S3__CHECKSUM_KIND__MD5, false, bytes_of(md5s, sizeof md5s));
    assert_memory_equal(listed->md5.data, etag->value.data, MD5_BYTES);
    assert_error(RIG_CALL(bucket, COMPLETE_UPLOAD, completion(upload, parts, 1)), S3_NO_SUCH_UPLOAD);
    assert_ok(put("k"));
    assert_error(RIG_CALL(bucket, COMPLETE_UPLOAD, c), S3_NO_SUCH_UPLOAD);
}

static void checksums_are_composed_or_combined(void **)
{
    struct bytes content = bytes_of(filled('x', S3_PART_MIN + 77), S3_PART_MIN + 77);

    complete_with_checksum(S3__CHECKSUM_KIND__SHA256, true, content);
    complete_with_checksum(S3__CHECKSUM_KIND__CRC32, true, content);
    complete_with_checksum(S3__CHECKSUM_KIND__CRC32C, false, content);
    complete_with_checksum(S3__CHECKSUM_KIND__CRC64NVME, false, content);
    assert_error(rig_create_upload(bucket, "k", checksum(S3__CHECKSUM_KIND__SHA1, false, BYTES_NONE)), S3_INVALID_REQUEST);
}

/* ---- damaged rows and calls, and those of later releases ---- */

static void append_to_row(struct bytes key, struct bytes tail)
{
    struct bytes old = memory_map_row(key)->value;
    char *value = rig_alloc(1, old.n + tail.n);

    memcpy(mempcpy(value, old.p, old.n), tail.p, tail.n);
    free(memory_map_swap(key, memory_row_new(key, bytes_of(value, old.n + tail.n))));
}

static bool row_has(enum row_type type, struct bytes part)
{
    struct row_key k;
    struct bytes value = memory_map.rows[memory_map_find(row_begin(&k, type))]->value;

    return rig_count(type) != 0 && memmem(value.p, value.n, part.p, part.n) != NULL;
}

static void a_change_can_expect_tags(void **)
{
    S3__SetObject *set = RIG_NEW(set_object);
    S3__Pair *tag = RIG_NEW(pair), *other = RIG_NEW(pair);

    assert_ok(put("k"));
    tag->name = other->name = tag->value = (char *)"a";
    set->key = (char *)"k";
    set->values = RIG_NEW(object);
    set->values->tags = &tag;
    set->values->n_tags = 1;
    set->expects_tags = true;
    assert_ok(RIG_CALL(bucket, SET_OBJECT, set));
    assert_error(RIG_CALL(bucket, SET_OBJECT, set), S3_SERVICE_UNAVAILABLE);
    set->expected_tags = &other;
    set->n_expected_tags = 1;
    assert_error(RIG_CALL(bucket, SET_OBJECT, set), S3_SERVICE_UNAVAILABLE);
    set->expected_tags = &tag;
    assert_ok(RIG_CALL(bucket, SET_OBJECT, set));
}

static void unknown_fields_survive(void **)
{
    struct bytes field = BYTES_LIT("\xfa\x07\x05later"); /* number 127 */
    S3__SetObject *tags = RIG_NEW(set_object);
    struct row_key k;

    assert_ok(put("k"));
    append_to_row(row_of_key(&k, ROW_OBJECT, bucket, BYTES_LIT("k")), field);
    append_to_row(row_of_number(&k, ROW_BUCKET, bucket), field);
    append_to_row(row_of_number(&k, ROW_USAGE, bucket), field);
    tags->key = (char *)"k";
    tags->values = RIG_NEW(object);
    assert_ok(RIG_CALL(bucket, SET_OBJECT, tags));
    assert_ok(rig_set_versioning(bucket, S3__VERSIONING__SUSPENDED));
    assert_int_equal(list(S3__LISTING__OBJECTS, "", 1, NULL)->n_items, 1);
    assert_ok(rig_delete(bucket, "k", NULL, false));
    assert_true(row_has(ROW_TRASH, field) && row_has(ROW_BUCKET, field) && row_has(ROW_USAGE, field));
}

static void a_damaged_row_is_not_a_missing_one(void **state)
{
    S3__GetObject *get = RIG_NEW(get_object);
    S3__List *all = RIG_NEW(list);
    S3__Result *result;
    struct row_key k;
    uint64_t body = RIG_CALL(bucket, PUT_OBJECT, rig_put_message("k", rig_part(0, 2, 10)))->object->body;
    S3__Locate *locate = RIG_NEW(locate);

    *state = &bucket;
    get->key = (char *)"k";
    all->limit = 1;
    locate->body = body;
    append_to_row(row_of_key(&k, ROW_OBJECT, bucket, BYTES_LIT("k")), BYTES_LIT("\x6a\x7f"));
    assert_int_equal(rig_send(rig_encode(bucket, S3__CALL__OP_GET_OBJECT, get), &result), DFS_ECORRUPT);
    assert_int_equal(rig_send(rig_encode(bucket, S3__CALL__OP_LIST, all), &result), DFS_ECORRUPT);
    S3__PutObject *replacement = rig_put_message("k", rig_part(0, 0, 0));
    assert_int_equal(rig_send(rig_encode(bucket, S3__CALL__OP_PUT_OBJECT, replacement), &result), DFS_ECORRUPT);
    free(memory_map_swap(row_of_part(&k, ROW_CHUNKS, bucket, body, 1), NULL));
    assert_int_equal(rig_send(rig_encode(bucket, S3__CALL__OP_LOCATE, locate), &result), DFS_ECORRUPT);
    append_to_row(row_of_number(&k, ROW_BUCKET, bucket), BYTES_LIT("\xff"));
    assert_int_equal(rig_send(rig_encode(bucket, S3__CALL__OP_GET_BUCKET, RIG_NEW(empty)), &result), DFS_ECORRUPT);
}

static void malformed_calls_are_rejected(void **)
{
    S3__PutObject *call = rig_put_message("k", rig_part(0, 1, 10));
    S3__Pair *header = RIG_NEW(pair);
    S3__Result *result = RIG_NEW(result);

    assert_int_equal(rig_send(BYTES_LIT("\xff"), &result), DFS_EPROTO);
    /* CreateUpload in bucket 1, whose object has a field with the number 0 */
    assert_int_equal(rig_send(BYTES_LIT("\x08\x01\xea\x01\x08\x0a\x01k\x12\x03\x80\x00\x01"), &result), 0);
    assert_error(result, S3_NOT_IMPLEMENTED);
    assert_error(rig_call(bucket, S3__CALL__OP__NOT_SET, NULL), S3_NOT_IMPLEMENTED);
    assert_error(put(filled('k', S3_KEY_MAX + 1)), S3_KEY_TOO_LONG);
    assert_error(put("\xff"), S3_INVALID_URI);
    assert_error(put(""), S3_INVALID_ARGUMENT);
    assert_error(rig_delete(bucket, filled('k', 5000), NULL, false), S3_KEY_TOO_LONG);
    assert_error(RIG_CALL(bucket, PUT_OBJECT, rig_put_message("k", NULL)), S3_INVALID_ARGUMENT);
    call->object->acl = (S3__Acl)77;
    assert_error(RIG_CALL(bucket, PUT_OBJECT, call), S3_NOT_IMPLEMENTED);
    call->object->acl = S3__ACL__PRIVATE;
    call->part->size++;
    assert_error(RIG_CALL(bucket, PUT_OBJECT, call), S3_INVALID_ARGUMENT);
    header->value = filled('v', 40000);
    call->object->headers = &header;
    call->object->n_headers = 1;
    assert_error(RIG_CALL(bucket, PUT_OBJECT, call), S3_METADATA_TOO_LARGE);
    rig.holder.index = 1;
    assert_error(rig_add_entry("second", ""), S3_INVALID_REQUEST);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

static S3__Result *name_collection(const char *class_name, const char *collection)
{
    S3__Bucket *values = RIG_NEW(bucket);
    S3__Pair *pair = RIG_NEW(pair);

    pair->name = (char *)class_name;
    pair->value = (char *)collection;
    values->collections = &pair;
    values->n_collections = 1;
    return rig_set_bucket(bucket, S3__SETTING__COLLECTIONS, values);
}

static void a_bucket_remembers_the_collections_that_it_has_left(void **)
{
    char name[16];

    assert_error(name_collection("GLACIER", "s3@a"), S3_INVALID_ARGUMENT);
    assert_int_equal(name_collection(S3_ANY_CLASS, "s3@a")->bucket->n_other_collections, 0); /* it is empty */
    assert_ok(put("k"));
    assert_int_equal(name_collection("STANDARD_IA", "s3")->bucket->n_other_collections, 0);
    const S3__Bucket *b = name_collection(S3_ANY_CLASS, "s3@b")->bucket;

    assert_string_equal(s3_collection_for(b, S3__STORAGE_CLASS__STANDARD_IA), "");
    assert_string_equal(s3_collection_for(b, S3__STORAGE_CLASS__GLACIER_IR), "s3@b");
    assert_int_equal(b->n_other_collections, 1);
    assert_string_equal(b->other_collections[0], "s3@a");
    for (unsigned i = 0; i < 40; i++) {
        snprintf(name, sizeof name, "s3@%u", i);
        b = name_collection(S3_ANY_CLASS, name)->bucket;
    }
    assert_int_equal(b->n_other_collections, 16);
    assert_string_equal(b->other_collections[15], "s3@38");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_reused_name_inherits_no_rights),
        TEST(one_key_may_own_every_bucket),
        TEST(every_key_may_have_a_right_to_one_bucket),
        TEST(a_late_step_revives_no_bucket),
        TEST(an_undo_restores_settings_and_rights),
        TEST(a_deleted_bucket_leaves_no_chunks),
        TEST(a_closed_grant_commits_nothing),
        TEST(a_copy_needs_a_living_source),
        TEST(a_conditional_delete_removes_only_what_it_names),
        TEST(a_retention_is_only_extended),
        TEST(an_undo_replaces_no_locked_version),
        TEST(an_undo_restores_no_delete_marker),
        TEST(a_full_store_still_deletes),
        TEST(a_batch_delete_stops_where_the_transaction_is_full),
        TEST(a_list_reads_one_row_for_each_entry),
        TEST(a_list_survives_the_deletion_of_its_marker),
        TEST(an_upload_may_have_the_most_parts_and_chunks),
        TEST(checksums_are_composed_or_combined),
        TEST(a_change_can_expect_tags),
        TEST(a_bucket_remembers_the_collections_that_it_has_left),
        TEST(unknown_fields_survive),
        TEST(a_damaged_row_is_not_a_missing_one),
        TEST(malformed_calls_are_rejected),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
