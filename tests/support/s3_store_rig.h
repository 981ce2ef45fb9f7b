/* The first partition of an S3 service on memory_map.h: sends calls to it, and checks the invariants of its rows.  The holder
 * has no background work, and the wall clock stands still unless a test moves it.  Only one file of a program may include this. */
#ifndef DFS_TESTS_SUPPORT_S3_STORE_RIG_H
#define DFS_TESTS_SUPPORT_S3_STORE_RIG_H

#include "gateway/s3/base/call.h"
#include "gateway/s3/store/bodies.h"
#include "gateway/s3/store/garbage_queue.h"
#include "gateway/s3/store/grants.h"
#include "gateway/s3/store/store.h"
#include "needle/order.h"
#include "net/sys/clock.h"
#include "tests/support/memory_map.h"

#define RIG_DAY_MS UINT64_C(86400000)
#define RIG_VOLUME 7u
#define RIG_COOKIE 0xc00c1eu

static struct store_rig {
    struct s3_options options;
    struct s3_gateway gateway;
    struct s3_holder holder;
    struct arena arena; /* has all messages; a test releases it when it needs none of them */
    uint64_t now_ms;
    uint64_t grant, next_chunk; /* chunks have the keys 0, 1, 2 and so on */
} rig;

/* The rig's holder has no map. */
struct journal *map_journal(const struct map *)
{
    abort();
}

static inline void *rig_alloc(size_t count, size_t size)
{
    void *p = arena_array(&rig.arena, count, size);

    CHECK(p != NULL);
    return p;
}

static inline void *rig_message(const ProtobufCMessageDescriptor *type)
{
    void *message = rig_alloc(1, type->sizeof_message);

    protobuf_c_message_init(type, message);
    return message;
}

static inline void *rig_decode(const ProtobufCMessageDescriptor *type, struct bytes packed)
{
    void *message = arena_unpack(&rig.arena, type, packed);

    CHECK(message != NULL);
    return message;
}

/* RIG_NEW(put_object) is an empty PutObject. */
#define RIG_NEW(type) rig_message(&s3__##type##__descriptor)

static inline uint64_t rig_clock_ns(void *)
{
    return rig.now_ms * NS_PER_MS;
}

static inline void rig_start(void)
{
    static const struct clock_ops clock = {.wall_ns = rig_clock_ns, .mono_ns = rig_clock_ns};

    rig = (struct store_rig){.options.undo_days = 1, .now_ms = 20000 * RIG_DAY_MS};
    rig.gateway.options = &rig.options;
    rig.holder.gateway = &rig.gateway;
    clock_set_ops(&clock);
}

static inline void rig_stop(void)
{
    clock_set_ops(NULL);
    arena_release(&rig.arena);
    memory_map_clear();
}

/* ---- calls ---- */

static inline int rig_serve(void *request, struct map_txn *t)
{
    return s3_store_service.serve(&rig.holder, t, *(struct bytes *)request);
}

/* Returns the transaction's code, and if that is 0 the result.  A rejection must have changed nothing. */
static inline int rig_send(struct bytes request, S3__Result **out)
{
    size_t retired = memory_map.retired_count;
    int rc = memory_map_run(rig_serve, &request);

    if (rc == 0) {
        *out = rig_decode(&s3__result__descriptor, bytes_of(memory_map.response, memory_map.response_bytes));
        CHECK((*out)->error == 0 || (memory_map.writes == 0 && memory_map.retired_count == retired));
    }
    return rc;
}

static inline struct bytes rig_encode(uint64_t bucket, S3__Call__OpCase op, void *message)
{
    S3__Call call = S3__CALL__INIT;

    call.bucket = bucket;
    call.op_case = op;
    call.get_key = message; /* all members of the union are pointers to messages */
    return arena_pack(&rig.arena, &call.base);
}

static inline S3__Result *rig_call(uint64_t bucket, S3__Call__OpCase op, void *message)
{
    S3__Result *result = NULL;

    CHECK(rig_send(rig_encode(bucket, op, message), &result) == 0);
    CHECK(memory_map.writes == 0 || s3_call_changes(&(S3__Call){.op_case = op}));
    return result;
}

#define RIG_CALL(bucket, op, message) rig_call(bucket, S3__CALL__OP_##op, message)

struct rig_work {
    int (*run)(struct s3_txn *t, void *arg);
    void *arg;
    int rc;
};

static inline int rig_do_work(void *arg, struct map_txn *map)
{
    struct rig_work *work = arg;
    struct s3_txn t;

    s3_txn_init(&t, &rig.holder, map);
    work->rc = work->run(&t, work->arg);
    return s3_txn_end(&t, work->rc > 0 ? DFS_ECANCELLED : work->rc);
}

/* Runs a function of the store as a transaction, and returns its code. */
static inline int rig_run(int (*run)(struct s3_txn *t, void *arg), void *arg)
{
    struct rig_work work = {.run = run, .arg = arg};
    int rc = memory_map_run(rig_do_work, &work);

    return work.rc > 0 ? work.rc : rc;
}

static inline int rig_sweep_step(struct s3_txn *t, void *continues)
{
    struct sweep_step step = {.day_s = RIG_DAY_MS / 1000, .limit = 512, .wait_ms = SWEEP_NEVER};
    int rc = garbage_queue_step(t, &step);

    *(bool *)continues = step.continues || memory_map.writes != 0;
    return rc;
}

/* Removes all garbage that is due. */
static inline void rig_sweep(void)
{
    for (bool continues = true; continues;)
        CHECK(rig_run(rig_sweep_step, &continues) == 0);
}

/* ---- building messages ---- */

static inline S3__Result *rig_add_entry(const char *name, const char *key_id)
{
    S3__AddEntry *add = RIG_NEW(add_entry);

    add->name = (char *)name;
    add->key_id = (char *)key_id;
    add->partitions = 1;
    return RIG_CALL(0, ADD_ENTRY, add);
}

static inline S3__Result *rig_create_bucket(S3__BucketEntry *entry, bool has_lock)
{
    S3__Bucket *bucket = RIG_NEW(bucket);

    bucket->entry = entry;
    bucket->lock_enabled = has_lock;
    return RIG_CALL(entry->id, CREATE_BUCKET, bucket);
}

/* Returns the id. */
static inline uint64_t rig_new_bucket(const char *name, bool has_lock)
{
    return rig_create_bucket(rig_add_entry(name, "")->entries[0], has_lock)->bucket->entry->id;
}

static inline S3__Result *rig_set_bucket(uint64_t bucket, S3__Setting setting, S3__Bucket *values)
{
    S3__SetBucket *set = RIG_NEW(set_bucket);

    set->setting = setting;
    set->values = values;
    return RIG_CALL(bucket, SET_BUCKET, set);
}

static inline S3__Result *rig_set_versioning(uint64_t bucket, S3__Versioning versioning)
{
    S3__Bucket *values = RIG_NEW(bucket);

    values->versioning = versioning;
    return rig_set_bucket(bucket, S3__SETTING__VERSIONING, values);
}

static inline S3__Chunk *rig_chunk(uint32_t size)
{
    S3__Chunk *chunk = RIG_NEW(chunk);

    if (rig.next_chunk % GRANT_IDS_MAX == 0) {
        Grants__OpenGrant *open = rig_message(&grants__open_grant__descriptor);

        open->grant = rig_message(&grants__grant__descriptor);
        open->grant->volume = RIG_VOLUME;
        open->grant->cookie = RIG_COOKIE;
        open->grant->first_key = rig.next_chunk;
        open->grant->count = GRANT_IDS_MAX;
        rig.grant = RIG_CALL(0, OPEN_GRANT, open)->id;
    }
    chunk->volume = RIG_VOLUME;
    chunk->cookie = RIG_COOKIE;
    chunk->key = rig.next_chunk++;
    chunk->grant = rig.grant;
    chunk->size = size;
    return chunk;
}

/* A part of equal chunks with consecutive keys.  Its MD5 is made of the first key. */
static inline S3__Part *rig_part(uint32_t number, uint32_t chunks, uint32_t chunk_bytes)
{
    S3__Part *part = RIG_NEW(part);

    part->number = number;
    part->size = (uint64_t)chunks * chunk_bytes;
    part->md5 = (ProtobufCBinaryData){MD5_BYTES, rig_alloc(1, MD5_BYTES)};
    be64_put(part->md5.data, rig.next_chunk);
    part->chunks = rig_alloc(chunks, sizeof *part->chunks);
    while (part->n_chunks < chunks)
        part->chunks[part->n_chunks++] = rig_chunk(chunk_bytes);
    return part;
}

static inline S3__PutObject *rig_put_message(const char *key, S3__Part *part)
{
    S3__PutObject *put = RIG_NEW(put_object);

    put->key = (char *)key;
    put->object = RIG_NEW(object);
    put->part = part;
    return put;
}

static inline S3__VersionId *rig_version_id(bool is_null, uint64_t number)
{
    S3__VersionId *id = RIG_NEW(version_id);

    id->is_null = is_null;
    id->number = is_null ? 0 : number;
    return id;
}

static inline S3__Result *rig_get(uint64_t bucket, const char *key, S3__VersionId *version)
{
    S3__GetObject *get = RIG_NEW(get_object);

    get->key = (char *)key;
    get->version = version;
    return RIG_CALL(bucket, GET_OBJECT, get);
}

static inline S3__Item *rig_delete(uint64_t bucket, const char *key, S3__VersionId *version, bool bypasses_governance)
{
    S3__DeleteObjects *batch = RIG_NEW(delete_objects);
    S3__Deletion *deletion = RIG_NEW(deletion);

    deletion->key = (char *)key;
    deletion->version = version;
    deletion->bypasses_governance = bypasses_governance;
    batch->deletions = &deletion;
    batch->n_deletions = 1;
    S3__Result *result = RIG_CALL(bucket, DELETE_OBJECTS, batch);
    CHECK(result->n_items == 1);
    return result->items[0];
}

static inline S3__Result *rig_create_upload(uint64_t bucket, const char *key, S3__Checksum *checksum)
{
    S3__CreateUpload *create = RIG_NEW(create_upload);

    create->key = (char *)key;
    create->object = RIG_NEW(object);
    create->object->checksum = checksum;
    return RIG_CALL(bucket, CREATE_UPLOAD, create);
}

static inline S3__Result *rig_put_part(uint64_t bucket, const char *key, uint64_t upload, S3__Part *part)
{
    S3__PutPart *put = RIG_NEW(put_part);

    put->key = (char *)key;
    put->upload = upload;
    put->part = part;
    return RIG_CALL(bucket, PUT_PART, put);
}

static inline S3__Result *rig_locate(uint64_t bucket, uint64_t body, uint64_t offset, uint64_t length)
{
    S3__Locate *locate = RIG_NEW(locate);

    locate->body = body;
    locate->offset = offset;
    locate->length = length;
    return RIG_CALL(bucket, LOCATE, locate);
}

/* ---- invariants ---- */

/* Sets *first to the index of the first row that begins with `prefix`, and returns their number. */
static inline size_t rig_rows(struct bytes prefix, size_t *first)
{
    struct row_key end;

    *first = memory_map_find(prefix);
    return memory_map_find(row_after(&end, prefix)) - *first;
}

static inline size_t rig_count(enum row_type type)
{
    struct row_key k;
    size_t first;

    return rig_rows(row_begin(&k, type), &first);
}

struct rig_reference {
    uint64_t body, bucket;
    const S3__Object *object;
};

struct rig_audit {
    struct rig_reference *references;
    size_t reference_count;
    uint8_t *names; /* for each chunk, how often it is named or retired; NULL if the chunks are not the rig's */
    uint64_t *owned; /* the bodies that may have parts */
    size_t owned_count, null_rows, trash_entries, reference_rows, part_lists;
};

static inline void rig_note_chunk(struct rig_audit *a, uint64_t key)
{
    CHECK(a->names == NULL || (key < rig.next_chunk && a->names[key]++ == 0));
}

static inline void rig_audit_version(struct rig_audit *a, size_t index, const struct row_fields *f, const S3__Object *o)
{
    struct row_key k;
    const struct memory_row *visible = memory_map_row(row_of_key(&k, ROW_OBJECT, f->bucket, f->key));
    const struct memory_row *null = memory_map_row(row_of_key(&k, ROW_NULL_VERSION, f->bucket, f->key));
    const S3__Object *newest = visible != NULL ? rig_decode(&s3__object__descriptor, visible->value) : NULL;

    CHECK(o->version == f->number);
    if (newest != NULL)
        CHECK(newest->version > o->version && !(newest->is_null && o->is_null));
    else if (index == memory_map_find(row_of_key_prefix(&k, ROW_VERSION, f->bucket, f->key)))
        CHECK(o->is_marker);
    if (o->is_null) {
        CHECK(null != NULL && be64_get(null->value.p) == o->version);
        a->null_rows++;
    }
}

static inline void rig_audit_upload(struct rig_audit *a, const struct row_fields *f, const S3__Object *upload)
{
    struct row_key k;
    size_t first, count = rig_rows(row_of_pair(&k, ROW_PART, f->bucket, f->number), &first);
    uint64_t size = 0;

    for (size_t i = first; i < first + count; i++)
        size += ((S3__Part *)rig_decode(&s3__part__descriptor, memory_map.rows[i]->value))->size;
    CHECK(upload->body == f->number && upload->parts == count && upload->size == size);
    a->owned[a->owned_count++] = upload->body;
}

/* Checks the rows of one type and bucket, and that they add up to these counters. */
static inline void rig_audit_objects(struct rig_audit *a, enum row_type type, uint64_t bucket, uint64_t objects, uint64_t bytes)
{
    struct row_key k;
    size_t first, count = rig_rows(row_of_number(&k, type, bucket), &first);

    for (size_t i = first; i < first + count; i++) {
        struct bytes value = memory_map.rows[i]->value;
        const S3__Object *o = type == ROW_TRASH ? ((S3__Trash *)rig_decode(&s3__trash__descriptor, value))->object
                                                : rig_decode(&s3__object__descriptor, value);
        struct row_fields f;

        CHECK(row_parse(memory_map.rows[i]->key, &f) == 0);
        CHECK(o->is_marker == (o->body == 0) && (type != ROW_OBJECT || !o->is_marker));
        bytes -= o->size;
        if (type == ROW_VERSION)
            rig_audit_version(a, i, &f, o);
        if (type == ROW_TRASH)
            CHECK(memory_map_row(row_of_pair(&k, ROW_GARBAGE, f.stamp.time_ms, f.stamp.number)) != NULL);
        if (type == ROW_UPLOAD)
            rig_audit_upload(a, &f, o);
        else if (!o->is_marker)
            a->references[a->reference_count++] = (struct rig_reference){o->body, bucket, o};
    }
    CHECK(count == objects && bytes == 0);
}

static inline void rig_audit_restored(uint64_t bucket)
{
    struct row_key k;
    const struct memory_row *row = memory_map_row(row_of_number(&k, ROW_RESTORED, bucket));
    S3__Usage u = row != NULL ? *(S3__Usage *)rig_decode(&s3__usage__descriptor, row->value) : (S3__Usage)S3__USAGE__INIT;
    size_t first, count = rig_rows(row_of_number(&k, ROW_TRASH, bucket), &first);

    for (size_t i = first; i < first + count; i++) {
        const S3__Trash *trash = rig_decode(&s3__trash__descriptor, memory_map.rows[i]->value);

        u.restored_objects -= trash->is_restored;
        u.restored_bytes -= trash->is_restored ? trash->object->size : 0;
    }
    CHECK(u.restored_objects == 0 && u.restored_bytes == 0);
}

static inline void rig_audit_buckets(struct rig_audit *a)
{
    struct row_key k;
    size_t first, count = rig_rows(row_begin(&k, ROW_USAGE), &first), rows = 0;

    for (size_t i = first; i < first + count; i++) {
        const S3__Usage *u = rig_decode(&s3__usage__descriptor, memory_map.rows[i]->value);
        uint64_t bucket = be64_get(memory_map.rows[i]->key.p + 1);

        CHECK(u->restored_objects == 0 && u->restored_bytes == 0); /* release 0.8.0 would take the row for corrupt */
        CHECK(u->objects + u->old_objects == 0 || memory_map_row(row_of_number(&k, ROW_BUCKET, bucket)) != NULL);
        rig_audit_objects(a, ROW_OBJECT, bucket, u->objects, u->bytes);
        rig_audit_objects(a, ROW_VERSION, bucket, u->old_objects, u->old_bytes);
        rig_audit_objects(a, ROW_UPLOAD, bucket, u->uploads, u->upload_bytes);
        rig_audit_objects(a, ROW_TRASH, bucket, u->trash_objects, u->trash_bytes);
        rows += u->objects + u->old_objects + u->uploads + u->trash_objects;
        rig_audit_restored(bucket);
    }
    CHECK(rows == rig_count(ROW_OBJECT) + rig_count(ROW_VERSION) + rig_count(ROW_UPLOAD) + rig_count(ROW_TRASH));
    CHECK(a->null_rows == rig_count(ROW_NULL_VERSION));
}

static inline void rig_audit_body(struct rig_audit *a, const struct rig_reference *r, size_t references)
{
    struct row_key k;
    const struct memory_row *counted = memory_map_row(row_of_pair(&k, ROW_REFERENCES, r->bucket, r->body));
    const struct memory_row *listed = memory_map_row(row_of_pair(&k, ROW_PART_LIST, r->bucket, r->body));
    struct part_list list;

    CHECK(counted != NULL ? references > 1 && be64_get(counted->value.p) == references : references == 1);
    a->reference_rows += counted != NULL;
    if (listed == NULL) {
        CHECK(r->object->parts == 0 && r->object->size == (r->object->chunk != NULL ? r->object->chunk->size : 0));
        if (r->object->chunk != NULL)
            rig_note_chunk(a, r->object->chunk->key);
        return;
    }
    CHECK(part_list_open(listed->value, &list) == 0 && part_list_offset(list, list.count) == r->object->size);
    for (uint32_t i = 0; i < list.count; i++)
        CHECK(memory_map_row(row_of_part(&k, ROW_CHUNKS, r->bucket, r->body, part_list_number(list, i))) != NULL);
    size_t first, queued = 0;
    for (size_t i = 0; i < a->owned_count; i++)
        queued += a->owned[i] == r->body;
    CHECK(queued != 0 || rig_rows(row_of_pair(&k, ROW_PART, r->bucket, r->body), &first) == list.count);
    a->part_lists++;
    a->owned[a->owned_count++] = r->body;
}

static inline void rig_audit_bodies(struct rig_audit *a)
{
    struct row_key k;
    size_t first, count = rig_rows(row_begin(&k, ROW_GARBAGE), &first);

    for (size_t i = first; i < first + count; i++) {
        const S3__Garbage *g = rig_decode(&s3__garbage__descriptor, memory_map.rows[i]->value);

        a->trash_entries += g->kind == S3__GARBAGE__KIND__TRASH || g->kind == S3__GARBAGE__KIND__ENTRY;
        if (g->kind == S3__GARBAGE__KIND__PARTS)
            a->owned[a->owned_count++] = g->body;
    }
    qsort(a->references, a->reference_count, sizeof *a->references, order_by_u64);
    for (size_t i = 0, next; i < a->reference_count; i = next) {
        for (next = i + 1; next < a->reference_count && a->references[next].body == a->references[i].body;)
            next++;
        rig_audit_body(a, &a->references[i], next - i);
    }
    CHECK(a->trash_entries == rig_count(ROW_TRASH) + rig_count(ROW_REMOVED_ENTRY));
    CHECK(a->reference_rows == rig_count(ROW_REFERENCES) && a->part_lists == rig_count(ROW_PART_LIST));
    qsort(a->owned, a->owned_count, sizeof *a->owned, order_by_u64);
    count = rig_rows(row_begin(&k, ROW_CHUNKS), &first);
    CHECK(count == rig_count(ROW_PART));
    for (size_t i = first; i < first + count; i++) {
        const S3__Part *part = rig_decode(&s3__part__descriptor, memory_map.rows[i]->value);
        uint64_t body = be64_get(memory_map.rows[i]->key.p + ROW_HEAD_BYTES);

        CHECK(part->born != 0 && bsearch(&body, a->owned, a->owned_count, sizeof body, order_by_u64) != NULL);
        for (size_t j = 0; j < part->n_chunks; j++)
            rig_note_chunk(a, part->chunks[j]->key);
    }
}

/* Each id that a grant has marked is named once or retired once, and no other id is. */
static inline void rig_audit_chunks(struct rig_audit *a)
{
    struct row_key k;
    size_t first, count = rig_rows(row_begin(&k, ROW_GRANT), &first);

    for (const struct memory_retired *r = memory_map.retired; r != NULL && r < memory_map.retired + memory_map.retired_count; r++)
        for (uint32_t i = 0; i < r->count; i++)
            rig_note_chunk(a, r->first.key + i);
    for (size_t i = first; i < first + count; i++) {
        const Grants__Grant *grant = rig_decode(&grants__grant__descriptor, memory_map.rows[i]->value);

        for (uint32_t j = 0; j < grant->count && grant->first_key + j < rig.next_chunk; j++)
            CHECK(a->names[grant->first_key + j] == grant_is_used(grant, j));
    }
}

static inline void rig_audit_catalog(void)
{
    struct row_key k;
    const struct memory_row *row = memory_map_row(row_begin(&k, ROW_CATALOG));
    const S3__Catalog *catalog = rig_decode(&s3__catalog__descriptor, row != NULL ? row->value : BYTES_NONE);
    size_t first, count = rig_rows(row_begin(&k, ROW_PERMIT), &first), stamps = 0;

    CHECK(catalog->keys == rig_count(ROW_ACCESS_KEY) && catalog->keys == rig_count(ROW_KEY_NAME));
    CHECK(count == rig_count(ROW_PERMIT_INDEX));
    CHECK(catalog->buckets == rig_count(ROW_ENTRY) && catalog->buckets == rig_count(ROW_ENTRY_ID));
    for (size_t i = first; i < first + count; i++) {
        uint64_t key = be64_get(memory_map.rows[i]->key.p + 1), bucket = be64_get(memory_map.rows[i]->key.p + ROW_HEAD_BYTES);

        CHECK(memory_map_row(row_of_number(&k, ROW_KEY_NUMBER, key)) != NULL);
        CHECK(memory_map_row(row_of_number(&k, ROW_ENTRY_ID, bucket)) != NULL);
        CHECK(memory_map_row(row_of_pair(&k, ROW_PERMIT_INDEX, bucket, key)) != NULL);
        stamps += memory_map_row(row_of_pair(&k, ROW_PERMIT_STAMP, key, bucket)) != NULL;
    }
    CHECK(catalog->keys + stamps == rig_count(ROW_KEY_NUMBER));
}

/* Checks the invariants that gateway/s3/store/DESIGN.md lists.  `has_own_chunks`: all grants are those of rig_chunk(). */
static inline void rig_audit(bool has_own_chunks)
{
    struct arena kept = rig.arena;
    struct rig_audit a = {0};

    rig.arena = (struct arena){0};
    a.references = rig_alloc(memory_map.count, sizeof *a.references);
    a.owned = rig_alloc(memory_map.count, sizeof *a.owned);
    a.names = has_own_chunks ? rig_alloc(rig.next_chunk, 1) : NULL;
    rig_audit_catalog();
    rig_audit_buckets(&a);
    rig_audit_bodies(&a);
    if (has_own_chunks)
        rig_audit_chunks(&a);
    arena_release(&rig.arena);
    rig.arena = kept;
}

#endif
