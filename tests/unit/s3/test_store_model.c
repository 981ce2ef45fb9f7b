/* Random calls on one bucket, compared with a model that keeps each key's versions in an array.  Reads miss blocks at random,
 * and the garbage queue is swept in between.  A failure prints its seed, and SEED=N repeats that run alone. */
#include "tests/unit/bench/unit.h"

#include <inttypes.h>

#include "gateway/s3/base/etag.h"
#include "gateway/s3/store/versions.h"
#include "net/sys/rand.h"
#include "tests/support/s3_store_rig.h"

#define SEEDS 16u
#define STEPS 1200u
#define UPLOADS 4u
#define PARTS 3u
#define ENTRIES_MAX 2048u
#define QUOTA_BYTES (UINT64_C(60) << 20)

/* In the order of their bytes. */
static const char *const KEYS[] = {"a", "a\x01", "a+", "a/", "a//b", "a/b", "a/c/d", "a1", "b/x", "b/y", "\xc3\xa9/z"};
#define KEY_COUNT (sizeof KEYS / sizeof *KEYS)

struct model_version {
    uint64_t number, size, body;
    bool is_null, is_marker, is_held;
};

struct model_key {
    struct model_version versions[STEPS]; /* the newest is last */
    size_t count;
};

struct model_part {
    uint64_t first_chunk;
    uint32_t chunks; /* of S3_CHUNK_BYTES each; 0: the part does not exist */
};

struct model_upload {
    uint64_t id; /* 0: none */
    size_t key;
    struct model_part parts[PARTS];
};

static struct model {
    uint64_t random, bucket, quota;
    S3__Versioning versioning;
    bool has_lock;
    struct model_key keys[KEY_COUNT];
    struct model_upload uploads[UPLOADS];
    uint64_t contents[16 * STEPS]; /* for each body, a hash of its chunks' keys */
} m;

static uint32_t pick(size_t n)
{
    return (uint32_t)(rand_mix64(m.random++) % n);
}

static void miss_sometimes(void)
{
    memory_map.miss_at = pick(24);
}

static uint64_t hash_chunks(uint64_t hash, uint64_t first, size_t count)
{
    for (size_t i = 0; i < count; i++)
        hash = rand_mix64(hash ^ (first + i));
    return hash;
}

static uint64_t *content_of(uint64_t body)
{
    assert_true(body < sizeof m.contents / sizeof *m.contents);
    return &m.contents[body];
}

/* ---- the model ---- */

static struct model_version *newest(struct model_key *k)
{
    return k->count != 0 ? &k->versions[k->count - 1] : NULL;
}

static struct model_version *visible(struct model_key *k)
{
    return k->count != 0 && !newest(k)->is_marker ? newest(k) : NULL;
}

static struct model_version *null_version(struct model_key *k)
{
    for (size_t i = 0; i < k->count; i++)
        if (k->versions[i].is_null)
            return &k->versions[i];
    return NULL;
}

static void erase(struct model_key *k, struct model_version *v)
{
    memmove(v, v + 1, (size_t)(k->versions + --k->count - v) * sizeof *v);
}

static void insert(struct model_key *k, struct model_version v)
{
    if (v.is_null && null_version(k) != NULL)
        erase(k, null_version(k));
    size_t i = k->count++;
    for (; i > 0 && k->versions[i - 1].number > v.number; i--)
        k->versions[i] = k->versions[i - 1];
    k->versions[i] = v;
}

static void add_newest(struct model_key *k, const S3__Object *o, uint64_t size)
{
    assert_int_equal(o->is_null, m.versioning != S3__VERSIONING__ENABLED);
    assert_true(k->count == 0 || o->version > newest(k)->number);
    insert(k, (struct model_version){o->version, size, o->body, o->is_null, o->is_marker, false});
}

static uint64_t part_bytes(struct model_part part)
{
    return (uint64_t)part.chunks * S3_CHUNK_BYTES;
}

static uint64_t used_bytes(void)
{
    uint64_t bytes = 0;

    for (size_t i = 0; i < KEY_COUNT; i++)
        for (size_t j = 0; j < m.keys[i].count; j++)
            bytes += m.keys[i].versions[j].size;
    for (size_t i = 0; i < UPLOADS; i++)
        for (size_t j = 0; j < PARTS && m.uploads[i].id != 0; j++)
            bytes += part_bytes(m.uploads[i].parts[j]);
    return bytes;
}

static enum s3_error quota_error(uint64_t added, uint64_t freed)
{
    return m.quota != 0 && added > freed && used_bytes() + added - freed > m.quota ? S3_QUOTA_EXCEEDED : S3_OK;
}

static enum s3_error put_error(struct model_key *k, uint64_t size)
{
    const struct model_version *replaced = m.versioning != S3__VERSIONING__ENABLED ? null_version(k) : NULL;

    return quota_error(size, replaced != NULL ? replaced->size : 0);
}

/* A version of the key, or NULL. */
static struct model_version *pick_version(struct model_key *k)
{
    return k->count != 0 && pick(8) != 0 ? &k->versions[pick(2) == 0 ? pick(k->count) : k->count - 1] : NULL;
}

/* For NULL, an id that the key does not have. */
static S3__VersionId *id_of(struct model_key *k, const struct model_version *v)
{
    if (v != NULL)
        return rig_version_id(v->is_null, v->number);
    return null_version(k) != NULL ? rig_version_id(false, null_version(k)->number) : rig_version_id(pick(2) == 0, UINT64_MAX);
}

/* ---- objects ---- */

static enum s3_error pick_conditions(size_t key, S3__Conditions **out)
{
    S3__Conditions *c = *out = RIG_NEW(conditions);
    bool exists = visible(&m.keys[key]) != NULL;

    switch (pick(10)) {
    case 0:
        c->if_none_match = (char *)"*";
        return exists ? S3_PRECONDITION_FAILED : S3_OK;
    case 1:
        c->if_match = (char *)"\"other\"";
        return exists ? S3_PRECONDITION_FAILED : S3_NO_SUCH_KEY;
    case 2:
        if (exists) {
            const S3__Object *o = rig_get(m.bucket, KEYS[key], NULL)->object;

            c->if_match = rig_alloc(1, ETAG_TEXT_MAX);
            s3_etag_format(o->md5, o->parts, c->if_match);
        }
        return S3_OK;
    default:
        return S3_OK;
    }
}

static void put(size_t key)
{
    S3__Conditions *conditions;
    enum s3_error expected = pick_conditions(key, &conditions);
    uint64_t first = rig.next_chunk;
    S3__PutObject *call = rig_put_message(KEYS[key], rig_part(0, pick(4), 1 + pick(S3_CHUNK_BYTES / 2)));

    call->conditions = conditions;
    miss_sometimes();
    const S3__Result *result = RIG_CALL(m.bucket, PUT_OBJECT, call);
    assert_int_equal(result->error, expected != S3_OK ? expected : put_error(&m.keys[key], call->part->size));
    if (result->error != S3_OK)
        return;
    add_newest(&m.keys[key], result->object, call->part->size);
    *content_of(result->object->body) = hash_chunks(0, first, call->part->n_chunks);
}

static void copy(size_t key)
{
    size_t from = pick(KEY_COUNT);
    const struct model_version *source = pick_version(&m.keys[from]);
    S3__PutObject *call = rig_put_message(KEYS[key], NULL);

    if (source == NULL || source->is_marker)
        return;
    uint64_t size = source->size, body = source->body;
    call->source = rig_get(m.bucket, KEYS[from], id_of(&m.keys[from], source))->object;
    call->source_key = (char *)KEYS[from];
    if (pick(3) == 0)
        put(from);
    miss_sometimes();
    const S3__Result *result = RIG_CALL(m.bucket, PUT_OBJECT, call);
    assert_int_equal(result->error, put_error(&m.keys[key], size));
    if (result->error != S3_OK)
        return;
    assert_int_equal(result->object->body, body);
    add_newest(&m.keys[key], result->object, size);
}

static void delete_current(size_t key)
{
    miss_sometimes();
    const S3__Item *item = rig_delete(m.bucket, KEYS[key], NULL, false);

    assert_int_equal(item->error, S3_OK);
    if (m.versioning == S3__VERSIONING__OFF) {
        m.keys[key].count = 0;
        return;
    }
    assert_true(item->object->is_marker);
    add_newest(&m.keys[key], item->object, 0);
}

static void delete_version(size_t key)
{
    struct model_key *k = &m.keys[key];
    struct model_version *v = pick_version(k);

    miss_sometimes();
    const S3__Item *item = rig_delete(m.bucket, KEYS[key], id_of(k, v), true);
    assert_int_equal(item->error, v != NULL && v->is_held ? S3_ACCESS_DENIED : S3_OK);
    assert_int_equal(item->object != NULL, v != NULL && !v->is_held);
    if (v == NULL || item->object == NULL)
        return;
    assert_int_equal(item->object->is_marker, v->is_marker);
    erase(k, v);
}

static void hold(size_t key)
{
    struct model_version *v = pick_version(&m.keys[key]);
    S3__SetObject *set = RIG_NEW(set_object);

    set->key = (char *)KEYS[key];
    set->version = id_of(&m.keys[key], v);
    set->attribute = S3__ATTRIBUTE__LEGAL_HOLD;
    set->values = RIG_NEW(object);
    set->values->legal_hold = pick(3) == 0;
    miss_sometimes();
    enum s3_error expected = v == NULL ? S3_NO_SUCH_VERSION : v->is_marker ? S3_METHOD_NOT_ALLOWED : S3_OK;
    assert_int_equal(RIG_CALL(m.bucket, SET_OBJECT, set)->error, m.has_lock ? expected : S3_INVALID_REQUEST);
    if (m.has_lock && expected == S3_OK)
        v->is_held = set->values->legal_hold;
}

static int run_restore(struct s3_txn *t, void *arg)
{
    const struct row_fields *f = arg;
    int rc = s3_txn_enter(t, f->bucket);

    return rc == 0 ? version_restore(t, f->key, f->stamp) : rc;
}

static void restore(size_t key)
{
    struct row_key k;
    struct row_fields fields;
    size_t first, count = rig_rows(row_of_key_prefix(&k, ROW_TRASH, m.bucket, bytes_str(KEYS[key])), &first);
    const struct model_version *null = null_version(&m.keys[key]);

    if (count == 0)
        return;
    const struct memory_row *row = memory_map.rows[first + pick(count)];
    const S3__Object *o = ((S3__Trash *)rig_decode(&s3__trash__descriptor, row->value))->object;
    assert_int_equal(row_parse(row->key, &fields), 0);
    fields.key = bytes_str(KEYS[key]);
    bool is_locked = o->is_null && null != NULL && null->is_held;
    enum s3_error expected = is_locked ? S3_ACCESS_DENIED : quota_error(o->size, o->is_null && null != NULL ? null->size : 0);
    miss_sometimes();
    assert_int_equal(rig_run(run_restore, &fields), expected);
    if (expected == S3_OK)
        insert(&m.keys[key], (struct model_version){o->version, o->size, o->body, o->is_null, o->is_marker, o->legal_hold});
}

static uint64_t read_content(const S3__Object *o)
{
    uint64_t hash = 0;

    if (o->chunk != NULL)
        return hash_chunks(0, o->chunk->key, 1);
    for (uint64_t offset = 0; offset < o->size;) {
        miss_sometimes();
        const S3__Result *found = rig_locate(m.bucket, o->body, offset, 1 + pick(3 * S3_CHUNK_BYTES));

        assert_true(found->n_chunks != 0 && found->chunk_offset == offset);
        for (size_t i = 0; i < found->n_chunks; offset += found->chunks[i++]->size)
            hash = hash_chunks(hash, found->chunks[i]->key, 1);
    }
    return hash;
}

static void get(size_t key)
{
    struct model_key *k = &m.keys[key];
    bool has_id = pick(2) == 0;
    const struct model_version *v = has_id ? pick_version(k) : newest(k);

    miss_sometimes();
    const S3__Result *result = rig_get(m.bucket, KEYS[key], has_id ? id_of(k, v) : NULL);
    if (v == NULL || v->is_marker) {
        assert_int_equal(result->error, !has_id ? S3_NO_SUCH_KEY : v == NULL ? S3_NO_SUCH_VERSION : S3_METHOD_NOT_ALLOWED);
        assert_int_equal(result->object != NULL, v != NULL);
        return;
    }
    assert_int_equal(result->error, S3_OK);
    assert_true(result->object->version == v->number && result->object->size == v->size);
    assert_int_equal(read_content(result->object), *content_of(v->body));
}

/* ---- uploads ---- */

static void put_part(struct model_upload *u)
{
    uint32_t index = pick(PARTS);
    struct model_part part = {.first_chunk = rig.next_chunk, .chunks = pick(5) == 0 ? 1 : 2};
    S3__Part *message = rig_part(2 * index + 1, part.chunks, S3_CHUNK_BYTES);
    enum s3_error expected = quota_error(part_bytes(part), part_bytes(u->parts[index]));

    miss_sometimes();
    assert_int_equal(rig_put_part(m.bucket, KEYS[u->key], u->id, message)->error, expected);
    if (expected == S3_OK)
        u->parts[index] = part;
}

static void complete(struct model_upload *u)
{
    S3__CompleteUpload *c = RIG_NEW(complete_upload);
    enum s3_error expected = pick_conditions(u->key, &c->conditions);
    uint64_t size = 0, content = 0, previous_bytes = S3_PART_MIN;

    c->key = (char *)KEYS[u->key];
    c->upload = u->id;
    c->parts = rig_alloc(PARTS, sizeof *c->parts);
    for (uint32_t i = 0; i < PARTS; i++) {
        if (u->parts[i].chunks == 0 || pick(4) == 0)
            continue;
        c->parts[c->n_parts] = rig_part(2 * i + 1, 0, 0);
        be64_put(c->parts[c->n_parts++]->md5.data, u->parts[i].first_chunk);
        expected = previous_bytes < S3_PART_MIN ? S3_ENTITY_TOO_SMALL : expected;
        previous_bytes = part_bytes(u->parts[i]);
        size += previous_bytes;
        content = hash_chunks(content, u->parts[i].first_chunk, u->parts[i].chunks);
    }
    miss_sometimes();
    const S3__Result *result = RIG_CALL(m.bucket, COMPLETE_UPLOAD, c);
    assert_int_equal(result->error, c->n_parts == 0 ? S3_MALFORMED_XML : expected);
    if (result->error != S3_OK)
        return;
    assert_int_equal(RIG_CALL(m.bucket, COMPLETE_UPLOAD, c)->object->version, result->object->version);
    assert_int_equal(rig_put_part(m.bucket, c->key, u->id, rig_part(1, 1, 1))->error, S3_NO_SUCH_UPLOAD);
    add_newest(&m.keys[u->key], result->object, size);
    *content_of(u->id) = content;
    u->id = 0;
}

static void upload(size_t key)
{
    struct model_upload *u = &m.uploads[pick(UPLOADS)];
    S3__Upload *abort = RIG_NEW(upload);
    uint32_t choice = pick(12);

    if (u->id == 0) {
        *u = (struct model_upload){.id = rig_create_upload(m.bucket, KEYS[key / 2], NULL)->object->body, .key = key / 2};
    } else if (choice < 8) {
        put_part(u);
    } else if (choice < 11) {
        complete(u);
    } else {
        abort->key = (char *)KEYS[u->key];
        abort->id = u->id;
        assert_int_equal(RIG_CALL(m.bucket, ABORT_UPLOAD, abort)->error, S3_OK);
        u->id = 0;
    }
}

/* ---- lists ---- */

struct entry {
    struct bytes key;
    uint64_t number; /* of the version or upload; 0 for a common prefix */
    bool is_latest;
};

static size_t add_entry(const S3__List *call, struct entry *entries, size_t count, struct entry e)
{
    size_t prefix = strlen(call->prefix);

    if (strncmp(e.key.p, call->prefix, prefix) != 0)
        return count;
    const char *delimiter = call->delimiter[0] != '\0' ? strstr(e.key.p + prefix, call->delimiter) : NULL;
    if (delimiter != NULL)
        e = (struct entry){.key = bytes_of(e.key.p, (size_t)(delimiter - e.key.p) + strlen(call->delimiter))};
    bool is_repeated = e.number == 0 && count != 0 && bytes_eq(entries[count - 1].key, e.key);
    if (is_repeated || memory_compare(e.key, bytes_str(call->after_key)) <= 0)
        return count;
    assert_true(count < ENTRIES_MAX);
    entries[count] = e;
    return count + 1;
}

static size_t expect_list(const S3__List *call, struct entry *entries)
{
    size_t count = 0;

    for (size_t i = 0; i < KEY_COUNT; i++) {
        struct model_key *k = &m.keys[i];
        struct bytes key = bytes_str(KEYS[i]);
        uint64_t ids[UPLOADS];

        if (call->listing == S3__LISTING__OBJECTS && visible(k) != NULL)
            count = add_entry(call, entries, count, (struct entry){key, visible(k)->number, false});
        for (size_t j = k->count; call->listing == S3__LISTING__VERSIONS && j > 0; j--)
            count = add_entry(call, entries, count, (struct entry){key, k->versions[j - 1].number, j == k->count});
        for (size_t j = 0; j < UPLOADS; j++)
            ids[j] = m.uploads[j].key == i ? m.uploads[j].id : 0;
        qsort(ids, UPLOADS, sizeof *ids, order_by_u64);
        for (size_t j = 0; call->listing == S3__LISTING__UPLOADS && j < UPLOADS; j++)
            count = ids[j] != 0 ? add_entry(call, entries, count, (struct entry){key, ids[j], false}) : count;
    }
    return count;
}

static void list(size_t key)
{
    static const char *const prefixes[] = {"", "", "", "a", "a/", "a/c", "b", "x", "\xc3"};
    static const char *const delimiters[] = {"", "/", "/b", "a"};
    static struct entry expected[ENTRIES_MAX];
    S3__List *call = RIG_NEW(list);
    size_t seen = 0;

    call->listing = (S3__Listing)pick(3);
    call->prefix = (char *)prefixes[pick(sizeof prefixes / sizeof *prefixes)];
    call->delimiter = (char *)delimiters[pick(sizeof delimiters / sizeof *delimiters)];
    call->after_key = (char *)(pick(3) == 0 ? KEYS[key] : "");
    size_t count = expect_list(call, expected);
    do {
        call->limit = 1 + pick(6);
        miss_sometimes();
        const S3__Result *page = RIG_CALL(m.bucket, LIST, call);
        assert_int_equal(page->n_items, min_u64(call->limit, count - seen));
        assert_int_equal(page->is_truncated, seen + page->n_items < count);
        for (size_t i = 0; i < page->n_items; i++, seen++) {
            const S3__Object *o = page->items[i]->object;
            uint64_t number = o == NULL ? 0 : call->listing == S3__LISTING__UPLOADS ? o->body : o->version;

            assert_true(bytes_eq(bytes_str(page->items[i]->key), expected[seen].key));
            assert_int_equal(number, expected[seen].number);
            assert_int_equal(page->items[i]->is_latest, expected[seen].is_latest);
            call->after_key = page->items[i]->key;
            call->after_version = o != NULL ? rig_version_id(o->is_null, number) : NULL;
        }
    } while (seen < count);
}

/* ---- the run ---- */

static void change_settings(void)
{
    S3__Bucket *values = RIG_NEW(bucket);
    S3__Versioning versioning = pick(2) == 0 ? S3__VERSIONING__ENABLED : S3__VERSIONING__SUSPENDED;
    bool is_forbidden = m.has_lock && versioning != S3__VERSIONING__ENABLED;

    values->quota_bytes = m.quota = pick(2) * QUOTA_BYTES;
    assert_int_equal(rig_set_bucket(m.bucket, S3__SETTING__QUOTA, values)->error, S3_OK);
    if (m.versioning == S3__VERSIONING__OFF && pick(8) != 0)
        return;
    assert_int_equal(rig_set_versioning(m.bucket, versioning)->error, is_forbidden ? S3_INVALID_BUCKET_STATE : S3_OK);
    m.versioning = is_forbidden ? m.versioning : versioning;
    if (m.versioning == S3__VERSIONING__ENABLED && pick(12) == 0)
        m.has_lock = rig_set_bucket(m.bucket, S3__SETTING__LOCK, values)->bucket->lock_enabled;
}

static void run_seed(uint64_t seed)
{
    static void (*const steps[])(size_t key) = {
        put, put, copy, delete_current, delete_version, delete_version, delete_version, upload, upload, hold, restore, get, list,
    };

    memset(&m, 0, sizeof m);
    m.random = seed << 32;
    rig_start();
    m.bucket = rig_new_bucket("model", false);
    for (uint32_t i = 1; i <= STEPS; i++) {
        size_t key = pick(KEY_COUNT);

        steps[pick(sizeof steps / sizeof *steps)](key);
        memory_map.miss_at = 0;
        rig.now_ms += pick(RIG_DAY_MS / 50);
        if (i % 50 == 0) {
            const S3__Usage *usage = RIG_CALL(m.bucket, GET_BUCKET, RIG_NEW(empty))->usage;

            assert_int_equal(usage->bytes + usage->old_bytes + usage->upload_bytes, used_bytes());
            rig_audit(true);
            rig_sweep();
            change_settings();
        }
        arena_release(&rig.arena);
    }
    rig_audit(true);
    rig_stop();
}

static void random_calls_agree_with_the_model(void **)
{
    const char *chosen = getenv("SEED");
    uint64_t first = chosen != NULL ? strtoull(chosen, NULL, 10) : 1;

    for (uint64_t seed = first; seed < first + (chosen != NULL ? 1 : SEEDS); seed++) {
        print_message("seed %" PRIu64 "\n", seed);
        run_seed(seed);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(random_calls_agree_with_the_model)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
