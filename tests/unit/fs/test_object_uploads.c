/* Multipart uploads into a file system, at its holder.  The audit of `dfs fs check` judges the rows after each step. */
#include "tests/unit/bench/unit.h"

#include "gateway/fs/objects/objects.h"
#include "gateway/fs/store/extents.h"
#include "gateway/fs/store/open_uploads.h"
#include "gateway/fs/store/trash.h"
#include "gateway/s3/base/call.h"
#include "gateway/s3/base/error.h"
#include "gateway/s3/base/gateway.h"
#include "net/md5.h"
#include "tests/support/fs_subvolume_rig.h"

#define BUCKET 9u
#define KEY    "d/object"
#define PART   S3_PART_MIN
#define QUOTA  (UINT64_C(1) << 40)

#define S3_NEW(type) arena_message(&rig.arena, &s3__##type##__descriptor)

/* The calls go to these. */
static uint64_t subvolume, bucket;

struct response {
    uint32_t error; /* of the file system */
    bool has_more;
    S3__Result *s3; /* NULL after such an error */
};

static int set_up(void **)
{
    rig_start();
    rig.store.serve_objects = fs_serve_objects;
    rig_use_no_key();
    subvolume = rig_subvolume("web", QUOTA, 0);
    bucket = BUCKET;
    return (int)RIG_CALL(ENABLE_BUCKETS, EnableBuckets, enable_buckets)->error;
}

static int tear_down(void **)
{
    rig_check();
    rig_stop();
    return 0;
}

/* ---- calls ---- */

static Fs__Call *wrap(S3__Call *call)
{
    Fs__ObjectCall *wrapped = RIG_NEW(object_call);
    Fs__Call *outer = RIG_NEW(call);

    call->bucket = bucket;
    wrapped->subvolume = subvolume;
    wrapped->call = fs_binary(arena_pack(&rig.arena, &call->base));
    wrapped->changes = s3_call_changes(call);
    *outer = *FS_CALL(OBJECT_CALL, object_call, wrapped);
    return outer;
}

static struct response unwrap(const Fs__Result *result)
{
    struct response r = {.error = result->error};

    if (r.error != 0)
        return r;
    r.has_more = result->object_result->has_more;
    r.s3 = arena_unpack(&rig.arena, &s3__result__descriptor, fs_bytes(result->object_result->result));
    assert_true(r.s3->error == 0 || memory_map.writes == 0);
    return r;
}

static struct response send_call(S3__Call *call)
{
    return unwrap(rig_call(wrap(call)));
}

static struct response try_create(const char *key)
{
    S3__CreateUpload create = S3__CREATE_UPLOAD__INIT;

    create.key = (char *)key;
    create.object = S3_NEW(object);
    return send_call(S3_CALL(CREATE_UPLOAD, create_upload, &create));
}

static uint64_t create(const char *key)
{
    return try_create(key).s3->object->body;
}

/* Its MD5 follows from its number. */
static S3__Part *listed_part(uint32_t number)
{
    S3__Part *part = S3_NEW(part);

    part->number = number;
    part->md5 = (ProtobufCBinaryData){.len = MD5_BYTES, .data = rig_alloc(MD5_BYTES, 1)};
    be64_put((char *)part->md5.data, number);
    return part;
}

/* The needles have ascending keys, and the first has the remainder of the size. */
static S3__Call *part_call(uint64_t id, uint32_t number, uint64_t size, uint32_t needles)
{
    S3__Call *call = S3_NEW(call);
    S3__PutPart *put = S3_NEW(put_part);
    S3__Part *part = listed_part(number);

    part->size = size;
    part->n_chunks = needles;
    part->chunks = rig_alloc(needles, sizeof(S3__Chunk *));
    for (uint32_t i = 0; i < needles; i++) {
        const Fs__Needle *needle = rig_needle((uint32_t)(size / needles + (i == 0 ? size % needles : 0)));
        S3__Chunk *chunk = S3_NEW(chunk);

        chunk->volume = needle->volume;
        chunk->key = needle->key;
        chunk->cookie = needle->cookie;
        chunk->size = needle->size;
        chunk->grant = needle->grant;
        part->chunks[i] = chunk;
    }
    put->key = (char *)KEY;
    put->upload = id;
    put->part = part;
    *call = *S3_CALL(PUT_PART, put_part, put);
    return call;
}

static void put_part(uint64_t id, uint32_t number, uint64_t size, uint32_t needles)
{
    struct response r = send_call(part_call(id, number, size, needles));

    assert_int_equal(r.error, 0);
    assert_int_equal(r.s3->error, S3_OK);
}

/* It lists the parts from `first` to `last`. */
static S3__Call *completion_of(uint64_t id, uint32_t first, uint32_t last)
{
    S3__Call *call = S3_NEW(call);
    S3__CompleteUpload *c = S3_NEW(complete_upload);

    c->key = (char *)KEY;
    c->upload = id;
    c->n_parts = last - first + 1;
    c->parts = rig_alloc(c->n_parts, sizeof(S3__Part *));
    for (uint32_t i = 0; i < c->n_parts; i++)
        c->parts[i] = listed_part(first + i);
    *call = *S3_CALL(COMPLETE_UPLOAD, complete_upload, c);
    return call;
}

static S3__Result *complete(S3__Call *call)
{
    struct response r;

    do {
        r = send_call(call);
        assert_int_equal(r.error, 0);
    } while (r.has_more);
    return r.s3;
}

static S3__Upload *upload_of(uint64_t id)
{
    S3__Upload *upload = S3_NEW(upload);

    upload->key = (char *)KEY;
    upload->id = id;
    return upload;
}

static uint32_t abort_upload(uint64_t id)
{
    return send_call(S3_CALL(ABORT_UPLOAD, abort_upload, upload_of(id))).s3->error;
}

static S3__Result *get_upload(uint64_t id, uint32_t after, uint32_t limit)
{
    S3__Upload *upload = upload_of(id);

    upload->parts_after = after;
    upload->parts_limit = limit;
    return send_call(S3_CALL(GET_UPLOAD, get_upload, upload)).s3;
}

static S3__Result *get_object(uint32_t part_number, uint32_t parts_after, uint32_t parts_limit)
{
    S3__GetObject get = S3__GET_OBJECT__INIT;

    get.key = (char *)KEY;
    get.part_number = part_number;
    get.parts_after = parts_after;
    get.parts_limit = parts_limit;
    return send_call(S3_CALL(GET_OBJECT, get_object, &get)).s3;
}

static const Fs__Counters *counters(void)
{
    return RIG_CALL(GET_SUBVOLUME, GetSubvolume, get_subvolume, .id = subvolume)->subvolumes[0]->counters;
}

static void assert_no_content_is_left(void)
{
    assert_int_equal(rig_count(rig_rows(FS_ROW_UPLOAD)), 0);
    assert_int_equal(rig_count(rig_rows(FS_ROW_PART)), 0);
    assert_int_equal(rig_count(rig_rows(FS_ROW_EXTENT)), 0);
    assert_int_equal(rig_count(rig_rows(FS_ROW_NEEDLE)), 0);
}

/* The file must consist of so many needles, whose keys ascend from `first_key`. */
static void assert_needles(uint64_t first_key, uint64_t count)
{
    struct rig_audit audit = {0};
    struct fs_extent e;
    uint64_t end = 0;
    const Fs__InodeRow *row = rig_inode_row(&audit, get_object(0, 0, 0)->object->body);
    struct rig_rows extents = rig_rows_of(FS_ROW_EXTENT, row->content);

    assert_int_equal(rig_count(extents), count);
    ROWS_EACH (r, extents) {
        assert_int_equal(fs_extent_decode(&audit.arena, (*r)->key, (*r)->value, &e), 0);
        assert_int_equal(e.start, end);
        assert_int_equal(e.row->needle->key, first_key + (uint64_t)(r - extents.first));
        end = e.end;
    }
    assert_int_equal(end, row->inode->size);
    arena_release(&audit.arena);
}

/* Its completion with the parts 2 to 4 takes three steps, and drops a part in the first and in the last. */
static uint64_t long_upload(void)
{
    uint64_t id = create(KEY);

    for (uint32_t number = 1; number <= 5; number++)
        put_part(id, number, PART, 300);
    return id;
}

/* ---- cases ---- */

static void the_needles_of_the_listed_parts_become_the_file(void **)
{
    uint64_t id = create(KEY);

    put_part(id, 3, PART, 2);
    put_part(id, 7, 100, 1);
    uint64_t first_key = rig.next_key;

    put_part(id, 2, PART + 1, 2);
    put_part(id, 3, PART + 2, 3);
    put_part(id, 4, 10, 1);
    assert_int_equal(memory_map.retired_count, 2);
    assert_int_equal(counters()->bytes, 2 * PART + 113);
    assert_int_equal(counters()->files, 0);
    const S3__Result *page = get_upload(id, 2, 2);

    assert_true(page->n_parts == 2 && page->is_truncated && page->parts[0]->size == PART + 2 && page->parts[1]->number == 4);
    assert_false(get_upload(id, 4, 1)->is_truncated);
    rig_check();
    assert_int_equal(complete(completion_of(id, 2, 4))->object->parts, 3);
    assert_needles(first_key, 6);
    assert_int_equal(counters()->bytes, 2 * PART + 13);
    assert_int_equal(get_upload(id, 0, 0)->error, S3_NO_SUCH_UPLOAD);

    const S3__Result *second = get_object(2, 0, 0);

    assert_true(second->part_offset == PART + 1 && second->parts[0]->size == PART + 2);
    assert_int_equal(get_object(4, 0, 0)->error, S3_INVALID_PART);
    page = get_object(0, 2, 1);
    assert_true(page->n_parts == 1 && page->parts[0]->number == 3 && page->is_truncated);
}

static void a_part_may_be_inline_or_empty(void **)
{
    uint64_t id = create(KEY);
    S3__Call *call = part_call(id, 2, 0, 0);
    S3__Part *part = call->put_part->part;
    S3__Chunk *chunk = S3_NEW(chunk);

    put_part(id, 1, PART, 2);
    chunk->data = rig_text("tail");
    chunk->size = 4;
    part->size = 4;
    part->chunks = &chunk;
    part->n_chunks = 1;
    assert_int_equal(send_call(call).s3->error, S3_OK);
    rig_check();
    assert_int_equal(complete(completion_of(id, 1, 2))->object->size, PART + 4);
    id = create(KEY);
    put_part(id, 1, 0, 0);
    assert_int_equal(complete(completion_of(id, 1, 1))->object->size, 0);
    assert_int_equal(get_object(1, 0, 0)->parts[0]->size, 0);
}

static void a_rejected_completion_leaves_the_upload_open(void **)
{
    uint64_t id = long_upload();
    S3__Call *call = completion_of(id, 2, 4);

    assert_int_equal(try_create("d/").s3->error, S3_INVALID_ARGUMENT);
    assert_int_equal(try_create("d/../e").s3->error, S3_INVALID_ARGUMENT);
    assert_int_equal(complete(completion_of(id, 5, 6))->error, S3_INVALID_PART);
    call->complete_upload->conditions = S3_NEW(conditions);
    call->complete_upload->conditions->if_match = (char *)"\"0\"";
    assert_int_equal(send_call(call).s3->error, S3_NO_SUCH_KEY);
    rig_make(subvolume, "d", S_IFREG);
    assert_int_equal(send_call(completion_of(id, 2, 4)).s3->error, S3_KEY_CONFLICT);
    put_part(id, 2, 1, 1);
    assert_int_equal(complete(completion_of(id, 2, 4))->error, S3_ENTITY_TOO_SMALL);
    bucket++;
    assert_int_equal(abort_upload(id), S3_NO_SUCH_UPLOAD);
}

static void a_completion_survives_a_takeover_after_each_step(void **)
{
    uint64_t id = long_upload();
    uint32_t steps = 1;

    for (; send_call(completion_of(id, 2, 4)).has_more; steps++) {
        rig_take_over();
        rig_check();
        assert_int_equal(get_object(0, 0, 0)->error, S3_NO_SUCH_KEY);
        assert_int_equal(send_call(part_call(id, 6, 1, 1)).s3->error, S3_OPERATION_ABORTED);
        assert_int_equal(send_call(completion_of(id, 2, 3)).s3->error, S3_OPERATION_ABORTED);
        assert_int_equal(send_call(completion_of(id, 3, 5)).s3->error, S3_OPERATION_ABORTED);
    }
    assert_int_equal(steps, 3);
    assert_needles(300, 900);
    assert_int_equal(complete(completion_of(id, 2, 4))->object->size, 3 * PART);
    assert_int_equal(complete(completion_of(id, 3, 5))->error, S3_NO_SUCH_UPLOAD);
    assert_int_equal(rig_write(get_object(0, 0, 0)->object->body, 0, 1, 1, 0)->error, 0);
    assert_int_equal(complete(completion_of(id, 2, 4))->error, S3_NO_SUCH_UPLOAD);
    assert_int_equal(get_object(2, 0, 0)->error, S3_INVALID_PART);
}

static void the_last_step_checks_the_conditions_again(void **)
{
    uint64_t id = long_upload();
    S3__Call *call = completion_of(id, 2, 4);

    call->complete_upload->conditions = S3_NEW(conditions);
    call->complete_upload->conditions->if_none_match = (char *)"*";
    assert_true(send_call(call).has_more);
    rig_make(rig_make(subvolume, "d", S_IFDIR), "object", S_IFREG);
    assert_int_equal(complete(call)->error, S3_PRECONDITION_FAILED);
    assert_int_equal(get_object(0, 0, 0)->object->size, 0);
    rig_check();
    assert_int_equal(complete(completion_of(id, 2, 4))->error, S3_OK);
    assert_needles(300, 900);
}

static void an_abort_after_any_step_leaves_nothing(void **)
{
    int64_t metadata_bytes = counters()->metadata_bytes;

    for (uint32_t steps = 0; steps < 3; steps++) {
        uint64_t id = long_upload();

        for (uint32_t i = 0; i < steps; i++)
            assert_true(send_call(completion_of(id, 2, 4)).has_more);
        assert_int_equal(abort_upload(id), S3_OK);
        assert_int_equal(counters()->bytes, 0);
        assert_int_equal(counters()->metadata_bytes, metadata_bytes);
        assert_int_equal(complete(completion_of(id, 2, 4))->error, S3_NO_SUCH_UPLOAD);
        rig_check();
        rig_sweep();
        assert_no_content_is_left();
    }
}

static void all_uploads_of_one_bucket_are_aborted_in_steps(void **)
{
    S3__Call *abort_all = S3_CALL(ABORT_UPLOAD, abort_upload, S3_NEW(upload));
    uint32_t steps = 0;

    long_upload();
    for (uint32_t i = 0; i < FS_REMOVED_EXTENTS_MAX; i++)
        create(KEY);
    bucket++;
    uint64_t kept = create(KEY);

    put_part(kept, 1, 10, 1);
    bucket--;
    do {
        memory_map.miss_at = 5;
        steps++;
    } while (send_call(abort_all).has_more);
    assert_true(steps > 1);
    assert_int_equal(rig_count(rig_rows(FS_ROW_UPLOAD)), 1);
    assert_int_equal(counters()->bytes, 10);
    bucket++;
    assert_int_equal(get_upload(kept, 0, 0)->error, S3_OK);
}

/* Sends a call whose first run misses the block of that read.  Returns whether the call has so many reads. */
static bool succeeds_with_miss(S3__Call *call, uint32_t read)
{
    memory_map.miss_at = read;
    assert_int_equal(send_call(call).s3->error, S3_OK);
    return memory_map.reads >= read;
}

static void any_read_may_miss_its_block(void **)
{
    bool has_missed = true;

    for (uint32_t read = 1; has_missed; read++) {
        uint64_t id = create(KEY);

        put_part(id, 1, PART, 2);
        put_part(id, 2, PART, 2);
        put_part(id, 4, PART, 2);
        uint64_t first_key = rig.next_key;

        has_missed = succeeds_with_miss(part_call(id, 2, PART, 2), read);
        put_part(id, 3, PART, 2);
        has_missed |= succeeds_with_miss(completion_of(id, 2, 3), read);
        assert_needles(first_key, 4);
        id = create(KEY);
        put_part(id, 1, PART, 2);
        has_missed |= succeeds_with_miss(S3_CALL(ABORT_UPLOAD, abort_upload, upload_of(id)), read);
        rig_check();
    }
}

static void the_largest_lists_and_parts_fit_in_transactions(void **)
{
    uint64_t id = create(KEY);

    put_part(id, 1, S3_PART_MAX, S3_PART_CHUNKS_MAX);
    uint64_t first_key = rig.next_key;

    put_part(id, 1, S3_PART_MAX, S3_PART_CHUNKS_MAX);
    for (uint32_t number = 2; number <= S3_PARTS_MAX; number++) {
        arena_release(&rig.arena);
        put_part(id, number, PART, 2);
    }
    for (bool has_more = true; has_more;) {
        arena_release(&rig.arena);
        has_more = send_call(completion_of(id, 1, S3_PARTS_MAX)).has_more;
    }
    assert_needles(first_key, rig.next_key - first_key);
    assert_int_equal(get_object(S3_PARTS_MAX, 0, 0)->part_offset, S3_PART_MAX + (S3_PARTS_MAX - 2) * PART);
}

static void parts_count_toward_the_quota(void **)
{
    subvolume = rig_subvolume("small", 2 * PART, 0);
    uint64_t id = create(KEY);

    put_part(id, 1, PART, 2);
    put_part(id, 2, PART, 2);
    assert_int_equal(send_call(part_call(id, 3, 1, 1)).error, EDQUOT);
    assert_int_equal(rig_write(rig_make(subvolume, "file", S_IFREG), 0, 1, 1, 0)->error, EDQUOT);
    put_part(id, 2, PART, 2);
    assert_int_equal(complete(completion_of(id, 1, 2))->error, S3_OK);
}

static void empty_uploads_count_as_metadata(void **)
{
    char key[S3_KEY_MAX + 1] = {0};
    uint32_t error = 0;

    subvolume = rig_subvolume("small", 1, 0);
    for (size_t i = 0; i < S3_KEY_MAX; i++)
        key[i] = i % 200 == 199 ? '/' : 'k';
    for (uint32_t i = 0; i < 10000 && error == 0; i++) {
        arena_release(&rig.arena);
        error = try_create(key).error;
    }
    assert_int_equal(error, EDQUOT);
}

/* Otherwise the trash and the cleaner would never make room in the collection that has the parts. */
static void a_change_of_collection_remembers_that_of_the_parts(void **)
{
    put_part(create(KEY), 1, 10, 1);
    const Fs__Result *r =
        RIG_CALL(SET_COLLECTION, SetCollection, set_collection, .subvolume = subvolume, .collection = (char *)"fs@fast");

    assert_int_equal(r->error, 0);
    assert_int_equal(r->subvolumes[0]->placement->n_earlier, 1);
}

static void a_full_store_takes_only_the_abort(void **)
{
    uint64_t id = create(KEY);

    put_part(id, 1, 10, 1);
    memory_map.is_full = true;
    assert_int_equal(try_create(KEY).s3->error, S3_INSUFFICIENT_STORAGE);
    assert_int_equal(send_call(completion_of(id, 1, 1)).s3->error, S3_INSUFFICIENT_STORAGE);
    assert_int_equal(abort_upload(id), S3_OK);
    assert_no_content_is_left();
}

static void the_sweep_aborts_only_idle_uploads(void **)
{
    uint64_t idle = long_upload(), active = create(KEY);

    rig.now_ms += FS_UPLOAD_IDLE_DAYS * RIG_DAY_MS - RIG_HOUR_MS;
    put_part(active, 1, 10, 1);
    rig_pass(FS_JOB_UPLOADS);
    assert_int_equal(get_upload(idle, 0, 0)->error, S3_OK);
    rig.now_ms += 2 * RIG_HOUR_MS;
    rig_pass(FS_JOB_UPLOADS);
    assert_int_equal(get_upload(idle, 0, 0)->error, S3_NO_SUCH_UPLOAD);
    assert_int_equal(get_upload(active, 0, 0)->error, S3_OK);
    assert_int_equal(counters()->bytes, 10);
}

static void remove_subvolume(bool purges)
{
    const Fs__Result *result =
        RIG_CALL(REMOVE_SUBVOLUME, RemoveSubvolume, remove_subvolume, .id = subvolume, .is_forced = true, .purges = purges);

    assert_int_equal(result->error, 0);
    rig_check();
    rig_pass(FS_JOB_SUBVOLUMES);
    rig_pass(FS_JOB_SUBVOLUMES);
    rig_sweep();
}

static void uploads_go_and_return_with_their_subvolume(void **)
{
    uint64_t id = long_upload();

    remove_subvolume(false);
    assert_int_equal(send_call(completion_of(id, 2, 4)).error, FS_REMOVED);
    assert_int_equal(RIG_CALL(RESTORE_SUBVOLUME, RestoreSubvolume, restore_subvolume, .id = subvolume)->error, 0);
    assert_true(send_call(completion_of(id, 2, 4)).has_more);
    remove_subvolume(true);
    assert_no_content_is_left();
    assert_int_equal(rig_count(rig_rows(FS_ROW_SUBVOLUME)), 0);
}

static void a_removed_file_system_leaves_no_upload(void **)
{
    assert_true(send_call(completion_of(long_upload(), 2, 4)).has_more);
    assert_int_equal(
        RIG_CALL(REMOVE_FILE_SYSTEM, RemoveFileSystem, remove_file_system, .entry = rig_entry(0), .is_forced = true)->error, 0);
    rig.now_ms += 2 * RIG_DAY_MS;
    rig_pass(FS_JOB_REMOVAL);
    rig_pass(FS_JOB_REMOVAL);
    assert_no_content_is_left();
}

static void the_rows_of_parts_die_with_the_content(void **)
{
    subvolume = 0;
    for (int is_punched = 0; is_punched < 2; is_punched++) {
        uint64_t id = create(KEY);

        put_part(id, 1, 10, 1);
        assert_int_equal(complete(completion_of(id, 1, 1))->error, S3_OK);
        uint64_t inode = get_object(0, 0, 0)->object->body;

        if (is_punched)
            assert_int_equal(RIG_CALL(PUNCH, Punch, punch, .inode = inode, .length = 10)->error, 0);
        assert_int_equal(RIG_CALL(RESIZE, Resize, resize, .inode = inode)->error, 0);
        rig_check();
        rig.now_ms += 2 * RIG_DAY_MS;
        rig_sweep();
        assert_no_content_is_left();
    }
}

static void the_check_misses_no_lost_row_of_an_upload(void **)
{
    uint64_t id = create(KEY);

    put_part(id, 1, 10, 1);
    assert_int_equal(complete(completion_of(id, 1, 1))->error, S3_OK);
    id = create(KEY);
    put_part(id, 1, 10, 1);
    put_part(id, 2, 10, 2);
    for (size_t i = 0; i < memory_map.count; i++) {
        char type = memory_map.rows[i]->key.p[0];

        if (type == FS_ROW_UPLOAD || type == FS_ROW_PART || type == FS_ROW_NEEDLE)
            assert_int_not_equal(rig_check_without(i), 0);
    }
}

/* Joins the keys of all pages, each of one item, with spaces. */
static const char *list_uploads(const char *prefix, const char *delimiter)
{
    S3__List list = S3__LIST__INIT;
    S3__VersionId after = S3__VERSION_ID__INIT;
    char *text = rig_alloc(100, 1), *end = text;
    const S3__Result *page;

    list.listing = S3__LISTING__UPLOADS;
    list.prefix = (char *)prefix;
    list.delimiter = (char *)delimiter;
    list.limit = 1;
    do {
        page = send_call(S3_CALL(LIST, list, &list)).s3;
        if (page->n_items == 0)
            break;
        const S3__Item *item = page->items[0];

        assert_true(end - text < 90);
        end = stpcpy(stpcpy(end, item->key), " ");
        after.number = item->object != NULL ? item->object->body : 0;
        list.after_key = item->key;
        list.after_version = item->object != NULL ? &after : NULL;
    } while (page->is_truncated);
    return text;
}

static void uploads_are_listed_by_key_for_each_bucket(void **)
{
    static const char *const keys[] = {"b", "a/y", "a", "a.b", "a/x", "a"};

    for (size_t i = 0; i < ARRAY_LEN(keys); i++)
        create(keys[i]);
    bucket++;
    create("other");
    assert_string_equal(list_uploads("", ""), "other ");
    bucket--;
    assert_string_equal(list_uploads("", ""), "a a a.b a/x a/y b ");
    assert_string_equal(list_uploads("", "/"), "a a a.b a/ b ");
    assert_string_equal(list_uploads("a/", "/"), "a/x a/y ");
    assert_string_equal(list_uploads("c", ""), "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_needles_of_the_listed_parts_become_the_file, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_part_may_be_inline_or_empty, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_rejected_completion_leaves_the_upload_open, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_completion_survives_a_takeover_after_each_step, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_last_step_checks_the_conditions_again, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_abort_after_any_step_leaves_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(all_uploads_of_one_bucket_are_aborted_in_steps, set_up, tear_down),
        cmocka_unit_test_setup_teardown(any_read_may_miss_its_block, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_largest_lists_and_parts_fit_in_transactions, set_up, tear_down),
        cmocka_unit_test_setup_teardown(parts_count_toward_the_quota, set_up, tear_down),
        cmocka_unit_test_setup_teardown(empty_uploads_count_as_metadata, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_change_of_collection_remembers_that_of_the_parts, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_full_store_takes_only_the_abort, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_sweep_aborts_only_idle_uploads, set_up, tear_down),
        cmocka_unit_test_setup_teardown(uploads_go_and_return_with_their_subvolume, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_removed_file_system_leaves_no_upload, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_rows_of_parts_die_with_the_content, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_check_misses_no_lost_row_of_an_upload, set_up, tear_down),
        cmocka_unit_test_setup_teardown(uploads_are_listed_by_key_for_each_bucket, set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
