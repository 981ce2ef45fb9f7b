#include "gateway/s3/store/bodies.h"

#include "gateway/s3/base/parts.h"
#include "gateway/s3/store/grants.h"
#include "gateway/s3/store/sweep.h"

/* ---- writing ---- */

int part_accept(struct s3_txn *t, S3__Part *part)
{
    int rc = s3_part_check(part);

    if (rc != 0)
        return rc;
    rc = grants_take(t, part->chunks, part->n_chunks);
    for (size_t i = 0; i < part->n_chunks; i++)
        part->chunks[i]->grant = 0;
    part->born = map_born(t->map);
    part->time_s = t->rows.date_ms / 1000;
    return rc;
}

int part_write(struct s3_txn *t, uint64_t body, const S3__Part *part)
{
    S3__Part summary = *part, content = S3__PART__INIT;
    struct row_key k;

    summary.n_chunks = 0;
    summary.born = 0;
    content.chunks = part->chunks;
    content.n_chunks = part->n_chunks;
    content.born = part->born;
    int rc = s3_txn_put(t, row_of_part(&k, ROW_PART, t->bucket_id, body, part->number), &summary.base);
    return rc == 0 ? s3_txn_put(t, row_of_part(&k, ROW_CHUNKS, t->bucket_id, body, part->number), &content.base) : rc;
}

/* Reads one of the rows of a part that must exist. */
static int read_part(struct s3_txn *t, enum row_type type, uint64_t body, uint32_t number, S3__Part **out)
{
    struct row_key k;
    int rc = s3_txn_get(t, row_of_part(&k, type, t->bucket_id, body, number), &s3__part__descriptor, out);

    return rc == 0 && *out == NULL ? DFS_ECORRUPT : rc;
}

int part_retire(struct s3_txn *t, uint64_t body, uint32_t number)
{
    S3__Part *part = NULL;
    int rc = read_part(t, ROW_CHUNKS, body, number, &part);

    for (size_t i = 0; rc == 0 && i < part->n_chunks;) {
        const S3__Chunk *chunk = part->chunks[i];
        struct fid first = {.volume_id = chunk->volume, .cookie = chunk->cookie, .key = chunk->key};
        uint32_t count = 1, bytes = chunk->size;

        while (++i < part->n_chunks && (chunk = part->chunks[i])->key == first.key + count && chunk->volume == first.volume_id &&
               chunk->cookie == first.cookie && chunk->size <= UINT32_MAX - bytes) {
            count++;
            bytes += chunk->size;
        }
        map_retire_sized(t->map, &first, count, part->born, bytes);
    }
    return rc;
}

int body_create(struct s3_txn *t, S3__Part *part, S3__Object *object)
{
    char list[PART_LIST_ENTRY_BYTES];
    struct row_key k;
    int rc = part_accept(t, part);

    if (rc != 0)
        return rc;
    object->body = map_unique(t->map);
    object->size = part->size;
    object->md5 = part->md5;
    object->checksum = part->checksum;
    if (part->n_chunks == 1) {
        object->chunk = part->chunks[0];
        object->born = part->born;
    }
    if (part->n_chunks <= 1)
        return 0;
    part->number = 1;
    part_list_set(list, 0, part->number, part->size);
    map_put(t->map, row_of_pair(&k, ROW_PART_LIST, t->bucket_id, object->body), bytes_of(list, sizeof list));
    return part_write(t, object->body, part);
}

int body_share(struct s3_txn *t, const S3__Object *source, S3__Object *object)
{
    struct row_key k;
    struct bytes row = row_of_pair(&k, ROW_REFERENCES, t->bucket_id, source->body);
    uint64_t references = 0;

    if (object->cipher != NULL && source->cipher == NULL)
        return S3_INVALID_ARGUMENT;
    int rc = s3_txn_get_number(t, row, &references);
    if (rc != 0)
        return rc;
    s3_txn_put_number(t, row, max_u64(references, 1) + 1);
    object->body = source->body;
    object->size = source->size;
    object->md5 = source->md5;
    object->parts = source->parts;
    object->checksum = source->checksum;
    object->chunk = source->chunk;
    object->born = source->born;
    object->collection_hash = source->collection_hash;
    if (object->cipher == NULL)
        object->cipher = source->cipher;
    return 0;
}

/* ---- reading ---- */

/* DFS_ENOTFOUND. */
static int read_part_list(struct s3_txn *t, uint64_t body, struct part_list *out)
{
    struct row_key k;
    struct bytes value;
    int rc = map_get(t->map, row_of_pair(&k, ROW_PART_LIST, t->bucket_id, body), &value);

    return rc == 0 ? part_list_open(value, out) : rc;
}

static int read_parts_of(struct s3_txn *t, const S3__Object *object, struct part_list *out)
{
    int rc = read_part_list(t, object->body, out);

    return rc == DFS_ENOTFOUND || (rc == 0 && out->count != object->parts) ? DFS_ECORRUPT : rc;
}

static int respond_range(struct s3_txn *t, uint64_t body, struct part_list list, uint32_t first, uint32_t count)
{
    int rc = 0;

    t->result.parts = arena_array(&t->arena, count, sizeof(S3__Part *));
    if (t->result.parts == NULL)
        return DFS_ENOMEM;
    t->result.n_parts = count;
    t->result.part_offset = part_list_offset(list, first);
    for (uint32_t i = 0; i < count && rc == 0; i++)
        rc = read_part(t, ROW_PART, body, part_list_number(list, first + i), &t->result.parts[i]);
    return rc;
}

/* An object that was not uploaded in parts is its own first part. */
static int respond_whole(struct s3_txn *t, const S3__Object *object)
{
    S3__Part *part = arena_message(&t->arena, &s3__part__descriptor);

    t->result.parts = arena_alloc(&t->arena, sizeof(S3__Part *));
    if (part == NULL || t->result.parts == NULL)
        return DFS_ENOMEM;
    part->number = 1;
    part->size = object->size;
    part->md5 = object->md5;
    part->checksum = object->checksum;
    part->time_s = object->time_s;
    t->result.parts[t->result.n_parts++] = part;
    return 0;
}

int body_respond_part(struct s3_txn *t, const S3__Object *object, uint32_t position)
{
    struct part_list list;

    if (position > max_u64(object->parts, 1))
        return s3_txn_reject(t, S3_INVALID_PART, "The object has no such part.");
    if (object->parts == 0)
        return respond_whole(t, object);
    int rc = read_parts_of(t, object, &list);
    return rc == 0 ? respond_range(t, object->body, list, position - 1, 1) : rc;
}

int body_respond_parts(struct s3_txn *t, const S3__Object *object, uint32_t after, uint32_t limit)
{
    struct part_list list;
    int rc = read_parts_of(t, object, &list);

    if (rc != 0)
        return rc;
    uint32_t first = part_list_find_number(list, (uint32_t)min_u64(after, S3_PARTS_MAX) + 1);
    uint32_t count = (uint32_t)min_u64(min_u64(limit, S3_PAGE_MAX), list.count - first);
    t->result.is_truncated = first + count < list.count;
    return respond_range(t, object->body, list, first, count);
}

/* Adds the chunks of one part that overlap the range from `offset` to `end`, as far as the result has room. */
static int locate_in_part(struct s3_txn *t, uint64_t body, struct part_list list, uint32_t index, uint64_t offset, uint64_t end)
{
    S3__Result *result = &t->result;
    S3__Part *part = NULL;
    uint64_t at = part_list_offset(list, index);
    int rc = read_part(t, ROW_CHUNKS, body, part_list_number(list, index), &part);

    if (rc != 0)
        return rc;
    for (size_t i = 0; i < part->n_chunks; at += part->chunks[i++]->size) {
        if (at >= end || at + part->chunks[i]->size <= offset || result->n_chunks == LOCATE_CHUNKS_MAX)
            continue;
        if (result->n_chunks == 0)
            result->chunk_offset = at;
        result->chunks[result->n_chunks++] = part->chunks[i];
    }
    return at == part_list_offset(list, index + 1) ? 0 : DFS_ECORRUPT;
}

int s3_serve_locate(struct s3_txn *t, const S3__Call *call)
{
    const S3__Locate *l = call->locate;
    uint64_t end = l->length != 0 && l->length <= UINT64_MAX - l->offset ? l->offset + l->length : UINT64_MAX;
    struct part_list list;

    sweep_note_read(t->holder->sweep, l->body);
    int rc = read_part_list(t, l->body, &list);
    if (rc != 0)
        return rc == DFS_ENOTFOUND ? S3_NO_SUCH_KEY : rc;
    uint32_t index = part_list_find_offset(list, l->offset);
    if (index == list.count)
        return S3_INVALID_RANGE;
    t->result.chunks = arena_array(&t->arena, LOCATE_CHUNKS_MAX, sizeof(S3__Chunk *));
    if (t->result.chunks == NULL)
        return DFS_ENOMEM;
    while (rc == 0 && index < list.count && part_list_offset(list, index) < end && t->result.n_chunks < LOCATE_CHUNKS_MAX)
        rc = locate_in_part(t, l->body, list, index++, l->offset, end);
    return rc;
}
