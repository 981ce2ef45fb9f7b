/* The rows of one body are far apart, so each row leaves a fact about it, and the facts are compared after sorting.
 * The needles that the rows name are sorted too, so that the inventory is read in its order. */
#include "cli/s3/audit.h"

#include <stdio.h>

#include "gateway/s3/store/rows.h"
#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"

#define APPEND(list, ...) \
    (ARRAY_RESERVE((list).v, (list).cap, (list).count + 1) ? ((list).v[(list).count++] = (__VA_ARGS__), 0) : DFS_ENOMEM)

enum fact_kind {
    FACT_REFERENCE,  /* value: the size that the body's rows must add up to; 0 if it needs none */
    FACT_REFERENCES, /* value: the stored count */
    FACT_PART_LIST,  /* value: the size */
    FACT_CHUNKS,     /* value: the size of one part */
    FACT_UPLOAD,
    FACT_QUEUED,
    FACT_KINDS,
};

#define FACT_VALUE_BITS 56

struct body_fact {
    uint64_t body, bucket;
    uint64_t value : FACT_VALUE_BITS;
    uint64_t kind : 64 - FACT_VALUE_BITS;
};

struct named_chunk {
    uint64_t volume_id, key, body, bucket;
    uint32_t cookie;
    uint32_t placed_bytes; /* its size, or 0 if the bucket does not exist */
};

/* ---- buckets ---- */

static size_t bucket_position(const struct audit *a, uint64_t id)
{
    return lower_bound(&id, a->buckets.v, a->buckets.count, sizeof *a->buckets.v, order_by_u64);
}

struct audit_bucket *audit_find_bucket(const struct audit *a, uint64_t id)
{
    size_t at = bucket_position(a, id);

    return at < a->buckets.count && a->buckets.v[at].id == id ? &a->buckets.v[at] : NULL;
}

/* Adds the bucket if it is new.  NULL: out of memory. */
static struct audit_bucket *bucket_of(struct audit *a, uint64_t id)
{
    struct audit_bucket *found = audit_find_bucket(a, id);

    if (found != NULL || !ARRAY_RESERVE(a->buckets.v, a->buckets.cap, a->buckets.count + 1))
        return found;
    size_t at = bucket_position(a, id);
    struct audit_bucket added = {.id = id, .stored = S3__USAGE__INIT, .counted = S3__USAGE__INIT};

    ARRAY_INSERT(a->buckets.v, a->buckets.count, at, added);
    return &a->buckets.v[at];
}

/* ---- rows ---- */

/* The row that is being taken.  The functions that take it fail with DFS_ECORRUPT or DFS_ENOMEM. */
struct row {
    struct bytes key, value;
    struct arena arena;
};

static void *decode(struct row *r, const ProtobufCMessageDescriptor *type)
{
    return arena_unpack(&r->arena, type, r->value);
}

static int add_fact(struct audit *a, uint64_t bucket, uint64_t body, enum fact_kind kind, uint64_t value)
{
    if (value >> FACT_VALUE_BITS != 0)
        return DFS_ECORRUPT;
    struct body_fact fact = {.body = body, .bucket = bucket, .value = value & ((1ull << FACT_VALUE_BITS) - 1), .kind = kind};

    return paged_array_append(&a->facts, &fact, sizeof fact);
}

static void note_collection(struct audit_bucket *bucket, const char *collection, uint32_t bytes)
{
    uint32_t hash = s3_collection_hash(collection);

    for (unsigned i = 0; i < S3_STORAGE_CLASSES; i++)
        if (bucket->collection_hashes[i] == hash)
            return;
    bucket->misplaced_bytes += bytes;
    bucket->misplaced_in = collection;
}

static int take_chunk(struct audit *a, struct audit_bucket *bucket, const S3__Chunk *chunk, uint64_t body)
{
    struct named_chunk named = {.volume_id = chunk->volume, .key = chunk->key, .body = body, .bucket = bucket->id,
                                .cookie = chunk->cookie, .placed_bytes = bucket->exists ? chunk->size : 0};

    return paged_array_append(&a->chunks, &named, sizeof named);
}

S3__Object *audit_decode_object(struct arena *arena, struct bytes row, struct bytes value)
{
    struct row_fields fields;
    char type = row.p[0];

    if ((type != ROW_OBJECT && type != ROW_VERSION && type != ROW_UPLOAD && type != ROW_TRASH) || row_parse(row, &fields) != 0)
        return NULL;
    if (type != ROW_TRASH)
        return arena_unpack(arena, &s3__object__descriptor, value);
    const S3__Trash *trash = arena_unpack(arena, &s3__trash__descriptor, value);
    return trash != NULL ? trash->object : NULL;
}

static void count_object(S3__Usage *usage, char type, uint64_t size)
{
    if (type == ROW_OBJECT) {
        usage->objects++;
        usage->bytes += size;
    } else if (type == ROW_VERSION) {
        usage->old_objects++;
        usage->old_bytes += size;
    } else if (type == ROW_UPLOAD) {
        usage->uploads++;
        usage->upload_bytes += size;
    } else {
        usage->trash_objects++;
        usage->trash_bytes += size;
    }
}

static int take_object(struct audit *a, struct row *r, struct audit_bucket *bucket)
{
    const S3__Object *object = audit_decode_object(&r->arena, r->key, r->value);

    if (object == NULL)
        return DFS_ECORRUPT;
    count_object(&bucket->counted, r->key.p[0], object->size);
    if (r->key.p[0] == ROW_UPLOAD)
        return add_fact(a, bucket->id, object->body, FACT_UPLOAD, 0);
    if (object->body == 0)
        return object->size == 0 && object->chunk == NULL ? 0 : DFS_ECORRUPT;
    int rc = add_fact(a, bucket->id, object->body, FACT_REFERENCE, object->chunk == NULL ? object->size : 0);
    return rc == 0 && object->chunk != NULL ? take_chunk(a, bucket, object->chunk, object->body) : rc;
}

static int take_body_row(struct audit *a, struct row *r, struct audit_bucket *owner)
{
    uint64_t bucket = owner->id;
    char type = r->key.p[0];
    struct part_list list;
    uint64_t size = 0;
    int rc = 0;

    if (r->key.n != ROW_HEAD_BYTES + (type == ROW_CHUNKS ? 10 : 8))
        return DFS_ECORRUPT;
    uint64_t body = be64_get(r->key.p + ROW_HEAD_BYTES);
    if (type == ROW_REFERENCES)
        return r->value.n == 8 ? add_fact(a, bucket, body, FACT_REFERENCES, be64_get(r->value.p)) : DFS_ECORRUPT;
    if (type == ROW_PART_LIST)
        return part_list_open(r->value, &list) == 0 ? add_fact(a, bucket, body, FACT_PART_LIST, part_list_offset(list, list.count))
                                                    : DFS_ECORRUPT;
    const S3__Part *part = decode(r, &s3__part__descriptor);
    if (part == NULL)
        return DFS_ECORRUPT;
    for (size_t i = 0; i < part->n_chunks && rc == 0; i++) {
        size += part->chunks[i]->size;
        rc = take_chunk(a, owner, part->chunks[i], body);
    }
    return rc != 0 ? rc : add_fact(a, bucket, body, FACT_CHUNKS, size);
}

static int take_settings(struct row *r, struct audit_bucket *bucket)
{
    const S3__Bucket *settings = decode(r, &s3__bucket__descriptor);

    if (settings == NULL || settings->entry == NULL)
        return DFS_ECORRUPT;
    if (!bucket->exists) {
        snprintf(bucket->name, sizeof bucket->name, "%s", settings->entry->name);
        bucket->generation = settings->entry->generation;
        bucket->has_binding = settings->binding != NULL && r->key.p[0] == ROW_BUCKET;
        bucket->may_lack_names = settings->may_lack_names && r->key.p[0] == ROW_BUCKET;
        for (unsigned i = 0; i < S3_STORAGE_CLASSES; i++)
            bucket->collection_hashes[i] = s3_collection_hash(s3_collection_for(settings, (S3__StorageClass)i));
    }
    bucket->exists |= r->key.p[0] == ROW_BUCKET;
    bucket->is_deleted = !bucket->exists;
    return 0;
}

static int take_usage(struct row *r, struct audit_bucket *bucket)
{
    const S3__Usage *usage = decode(r, &s3__usage__descriptor);

    if (usage == NULL || usage->base.n_unknown_fields != 0)
        return DFS_ECORRUPT;
    bucket->stored = *usage;
    return 0;
}

static int take_bucket_row(struct audit *a, struct row *r)
{
    if (r->key.n < ROW_HEAD_BYTES)
        return DFS_ECORRUPT;
    struct audit_bucket *bucket = bucket_of(a, be64_get(r->key.p + 1));
    if (bucket == NULL)
        return DFS_ENOMEM;
    switch (r->key.p[0]) {
    case ROW_BUCKET:
    case ROW_DELETED_BUCKET:
        return take_settings(r, bucket);
    case ROW_USAGE:
        return take_usage(r, bucket);
    case ROW_OBJECT:
    case ROW_VERSION:
    case ROW_UPLOAD:
    case ROW_TRASH:
        return take_object(a, r, bucket);
    default:
        return take_body_row(a, r, bucket);
    }
}

static int take_garbage(struct audit *a, struct row *r)
{
    const S3__Garbage *garbage = decode(r, &s3__garbage__descriptor);

    if (garbage == NULL)
        return DFS_ECORRUPT;
    if (garbage->kind == S3__GARBAGE__KIND__PARTS)
        return add_fact(a, garbage->bucket, garbage->body, FACT_QUEUED, 0);
    if (garbage->kind != S3__GARBAGE__KIND__TRASH)
        return 0;
    struct audit_bucket *bucket = bucket_of(a, garbage->bucket);
    if (bucket == NULL)
        return DFS_ENOMEM;
    bucket->queued_trash++;
    return 0;
}

static int take_entry(struct audit *a, struct row *r)
{
    const S3__BucketEntry *stored = decode(r, &s3__bucket_entry__descriptor);

    if (stored == NULL)
        return DFS_ECORRUPT;
    struct audit_entry entry = {.id = stored->id, .partition = stored->partition, .generation = stored->generation};
    snprintf(entry.name, sizeof entry.name, "%s", stored->name);
    return APPEND(a->entries, entry);
}

static int take_row(struct audit *a, struct row *r)
{
    switch ((enum row_type)r->key.p[0]) {
    case ROW_BUCKET:
    case ROW_DELETED_BUCKET:
    case ROW_USAGE:
    case ROW_OBJECT:
    case ROW_VERSION:
    case ROW_UPLOAD:
    case ROW_TRASH:
    case ROW_CHUNKS:
    case ROW_PART_LIST:
    case ROW_REFERENCES:
        return take_bucket_row(a, r);
    case ROW_GARBAGE:
        return take_garbage(a, r);
    case ROW_GRANT:
        return needle_inventory_mark_grant(a->inventory, &r->arena, r->value);
    case ROW_ENTRY:
        return take_entry(a, r);
    case ROW_CATALOG: /* these name no needle, and are not counted */
    case ROW_ACCESS_KEY:
    case ROW_KEY_NAME:
    case ROW_KEY_NUMBER:
    case ROW_PERMIT:
    case ROW_PERMIT_INDEX:
    case ROW_ENTRY_ID:
    case ROW_REMOVED_ENTRY:
    case ROW_NULL_VERSION:
    case ROW_PART:
    case ROW_TARGET:
    case ROW_QUEUE:
    case ROW_EVENT:
    case ROW_LIFECYCLE:
        return 0;
    }
    return DFS_ECORRUPT;
}

int audit_row(struct audit *a, struct bytes row, struct bytes value)
{
    struct row r = {.key = row, .value = value};
    int rc = row.n != 0 ? take_row(a, &r) : DFS_ECORRUPT;

    if (r.arena.failed)
        rc = DFS_ENOMEM;
    arena_release(&r.arena);
    a->corrupt_rows += rc == DFS_ECORRUPT;
    return rc == DFS_ECORRUPT ? 0 : rc;
}

/* ---- bodies ---- */

/* Judges the body of the fact at *next, and moves on to the next body. */
static int judge_body(struct audit *a, uint64_t *next)
{
    const struct body_fact first = *(const struct body_fact *)paged_array_get(&a->facts, *next);
    uint64_t seen[FACT_KINDS] = {0}, sum[FACT_KINDS] = {0}, size = 0;

    for (; *next < a->facts.count; ++*next) {
        const struct body_fact *fact = paged_array_get(&a->facts, *next);

        if (fact->body != first.body || fact->bucket != first.bucket)
            break;
        if (fact->kind >= FACT_KINDS)
            return DFS_ECORRUPT;
        seen[fact->kind]++;
        sum[fact->kind] += fact->value;
        size = fact->kind == FACT_REFERENCE ? max_u64(size, fact->value) : size;
    }
    struct audit_body body = {
        .body = first.body,
        .bucket = first.bucket,
        .stored = seen[FACT_REFERENCES] != 0 ? sum[FACT_REFERENCES] : 1,
        .counted = seen[FACT_REFERENCE],
        .is_incomplete = size != 0 && (sum[FACT_PART_LIST] != size || sum[FACT_CHUNKS] < size),
    };
    bool is_dying = seen[FACT_QUEUED] != 0 && seen[FACT_PART_LIST] == 0 && seen[FACT_REFERENCES] == 0;
    if (body.counted == 0 && (seen[FACT_UPLOAD] != 0 || is_dying))
        return 0;
    return body.stored != body.counted || body.is_incomplete ? APPEND(a->faulty, body) : 0;
}

static int judge_bodies(struct audit *a)
{
    int rc = paged_array_sort(&a->facts);

    for (uint64_t next = 0; next < a->facts.count && rc == 0;)
        rc = judge_body(a, &next);
    return rc != 0 ? rc : a->facts.rc;
}

static int mark_chunks(struct audit *a)
{
    int rc = paged_array_sort(&a->chunks);

    for (uint64_t i = 0; i < a->chunks.count && rc == 0; i++) {
        const struct named_chunk *named = paged_array_get(&a->chunks, i);
        struct fid fid = {.volume_id = (uint32_t)named->volume_id, .cookie = (uint32_t)named->cookie, .key = named->key};
        bool is_listed = needle_inventory_mark(a->inventory, &fid, 1);

        rc = a->chunks.rc != 0 ? a->chunks.rc : a->inventory->needles.rc;
        if (rc != 0)
            break;
        struct audit_bucket *bucket = audit_find_bucket(a, named->bucket);

        if (!is_listed)
            rc = APPEND(a->unlisted, (struct audit_chunk){fid, named->body});
        else if (bucket != NULL && named->placed_bytes != 0)
            note_collection(bucket, needle_inventory_collection(a->inventory, fid.volume_id), named->placed_bytes);
    }
    return rc;
}

int audit_finish(struct audit *a)
{
    int rc = judge_bodies(a);

    paged_array_release(&a->facts);
    if (rc == 0)
        rc = mark_chunks(a);
    paged_array_release(&a->chunks);
    return rc;
}

void audit_release(struct audit *a)
{
    free(a->buckets.v);
    free(a->entries.v);
    free(a->unlisted.v);
    free(a->faulty.v);
    paged_array_release(&a->facts);
    paged_array_release(&a->chunks);
    *a = (struct audit){0};
}
