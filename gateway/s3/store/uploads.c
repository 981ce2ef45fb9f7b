#include "gateway/s3/store/uploads.h"

#include "gateway/s3/base/bucket_collections.h"
#include "gateway/s3/base/checksum.h"
#include "gateway/s3/store/bodies.h"
#include "gateway/s3/store/objects.h"
#include "gateway/s3/store/versions.h"

static int find_upload(struct s3_txn *t, struct bytes key, uint64_t id, S3__Object **out)
{
    struct row_key k;

    if (key.n > S3_KEY_MAX)
        return S3_KEY_TOO_LONG;
    int rc = s3_txn_get(t, row_of_upload(&k, t->bucket_id, key, id), &s3__object__descriptor, out);
    return rc == 0 && *out == NULL ? S3_NO_SUCH_UPLOAD : rc;
}

/* Removes an upload's row.  Unless `kept` is the number of all its parts, the others become garbage. */
static int close_upload(struct s3_txn *t, struct bytes key, const S3__Object *upload, size_t kept)
{
    S3__Garbage garbage = S3__GARBAGE__INIT;
    struct row_key k;
    int rc = s3_txn_load_usage(t);

    if (rc != 0)
        return rc;
    map_delete(t->map, row_of_upload(&k, t->bucket_id, key, upload->body));
    t->usage->uploads--;
    t->usage->upload_bytes -= upload->size;
    if (kept == upload->parts)
        return 0;
    garbage.kind = S3__GARBAGE__KIND__PARTS;
    garbage.bucket = t->bucket_id;
    garbage.body = upload->body;
    return s3_txn_queue(t, (struct trash_stamp){.number = map_unique(t->map)}, &garbage);
}

int upload_abort(struct s3_txn *t, struct bytes key, uint64_t id)
{
    S3__Object *upload = NULL;
    int rc = find_upload(t, key, id, &upload);

    return rc == 0 ? close_upload(t, key, upload, 0) : rc;
}

int s3_serve_abort_upload(struct s3_txn *t, const S3__Call *call)
{
    return upload_abort(t, bytes_str(call->abort_upload->key), call->abort_upload->id);
}

int s3_serve_create_upload(struct s3_txn *t, const S3__Call *call)
{
    S3__Object *upload = call->create_upload->object;
    struct row_key k;
    int rc = object_check_key(call->create_upload->key);

    if (rc == 0)
        rc = object_prepare(t, upload);
    if (rc == 0)
        rc = s3_txn_load_usage(t);
    if (rc != 0)
        return rc;
    const struct checksum_type *type = upload->checksum != NULL ? checksum_type(upload->checksum->kind) : NULL;
    if (type == NULL)
        upload->checksum = NULL;
    else if (upload->checksum->value.len != 0 || (!upload->checksum->composite && !type->is_crc))
        return s3_txn_reject(t, S3_INVALID_REQUEST, "Only a CRC can be a checksum of the full object.");
    upload->body = map_unique(t->map);
    upload->time_s = t->rows.date_ms / 1000;
    t->usage->uploads++;
    rc = s3_txn_put(t, row_of_upload(&k, t->bucket_id, bytes_str(call->create_upload->key), upload->body), &upload->base);
    object_respond(t, upload);
    return rc;
}

int s3_serve_get_upload(struct s3_txn *t, const S3__Call *call)
{
    const S3__Upload *get = call->get_upload;
    S3__Result *result = &t->result;
    uint64_t limit = min_u64(get->parts_limit, S3_PAGE_MAX);
    struct row_key from, to;
    struct map_cursor *cursor;
    struct bytes row, value;
    int rc = find_upload(t, bytes_str(get->key), get->id, &result->object);

    if (rc != 0 || limit == 0 || get->parts_after >= S3_PARTS_MAX)
        return rc;
    result->parts = arena_array(&t->arena, limit, sizeof(S3__Part *));
    if (result->parts == NULL)
        return DFS_ENOMEM;
    rc = map_scan(t->map, row_of_part(&from, ROW_PART, t->bucket_id, get->id, get->parts_after + 1),
                  row_of_part(&to, ROW_PART, t->bucket_id, get->id, S3_PARTS_MAX + 1), &cursor);
    while (rc == 0 && (rc = map_next(cursor, &row, &value)) == 0 && result->n_parts < limit)
        rc = s3_txn_decode(t, value, &s3__part__descriptor, &result->parts[result->n_parts++]);
    result->is_truncated = rc == 0;
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

int s3_serve_put_part(struct s3_txn *t, const S3__Call *call)
{
    const S3__PutPart *put = call->put_part;
    S3__Part *part = put->part, *old = NULL;
    S3__Object *upload = NULL;
    struct row_key k;

    if (part == NULL || part->number == 0 || part->number > S3_PARTS_MAX)
        return S3_INVALID_ARGUMENT;
    int rc = find_upload(t, bytes_str(put->key), put->upload, &upload);
    if (rc != 0)
        return rc;
    if (upload->checksum != NULL && (part->checksum == NULL || part->checksum->kind != upload->checksum->kind))
        return s3_txn_reject(t, S3_INVALID_REQUEST, "The part's checksum algorithm is not that of the upload.");
    rc = encryption_check(t, upload, put->is_restored ? FROM_BACKUP : FROM_PARTS); /* the upload could not be completed */
    if (rc == 0)
        rc = s3_txn_load_usage(t);
    if (rc == 0)
        rc = part_accept(t, part);
    if (rc == 0)
        rc = s3_txn_get(t, row_of_part(&k, ROW_PART, t->bucket_id, put->upload, part->number), &s3__part__descriptor, &old);
    if (rc == 0 && old != NULL) /* nobody can read the parts of an open upload, so its chunks need no time in the trash */
        rc = part_retire(t, put->upload, part->number);
    if (rc == 0)
        rc = part_write(t, put->upload, part);
    uint64_t old_size = old != NULL ? old->size : 0;
    if (rc != 0 || (rc = quota_check(t, part->size, old_size)) != 0)
        return rc;
    if (upload->parts == 0)
        upload->collection_hash = put->collection_hash;
    else if (upload->collection_hash != put->collection_hash)
        upload->collection_hash = S3_MIXED_COLLECTIONS;
    upload->parts += old == NULL ? 1 : 0;
    upload->size = upload->size - old_size + part->size;
    t->usage->upload_bytes = t->usage->upload_bytes - old_size + part->size;
    return s3_txn_put(t, row_of_upload(&k, t->bucket_id, bytes_str(put->key), put->upload), &upload->base);
}

/* ---- completing ---- */

static bool binary_eq(ProtobufCBinaryData a, ProtobufCBinaryData b)
{
    return bytes_eq(bytes_of(a.data, a.len), bytes_of(b.data, b.len));
}

static bool has_checksum(const S3__Checksum *c)
{
    return c != NULL && c->kind != S3__CHECKSUM_KIND__NO_CHECKSUM;
}

/* Whether `stored` is the checksum that the caller expects, if it expects any. */
static bool checksum_matches(const S3__Checksum *expected, const S3__Checksum *stored)
{
    if (!has_checksum(expected))
        return true;
    return stored != NULL && expected->kind == stored->kind && binary_eq(expected->value, stored->value);
}

/* Reads the stored parts that the call lists.  It goes on after DFS_EAGAIN, so that all blocks are fetched together. */
static int read_listed(struct s3_txn *t, const S3__CompleteUpload *c, S3__Part **parts)
{
    bool waits = false;

    for (size_t i = 1; i < c->n_parts; i++)
        if (c->parts[i]->number <= c->parts[i - 1]->number)
            return S3_INVALID_PART_ORDER;
    if (c->parts[c->n_parts - 1]->number > S3_PARTS_MAX)
        return S3_INVALID_PART;
    for (size_t i = 0; i < c->n_parts; i++) {
        struct row_key k;
        int rc = s3_txn_get(t, row_of_part(&k, ROW_PART, t->bucket_id, c->upload, c->parts[i]->number), &s3__part__descriptor,
                            &parts[i]);

        if (rc != 0 && rc != DFS_EAGAIN)
            return rc;
        waits = waits || rc == DFS_EAGAIN;
    }
    return waits ? DFS_EAGAIN : 0;
}

static int check_listed(const S3__CompleteUpload *c, S3__Part *const *parts)
{
    for (size_t i = 0; i < c->n_parts; i++) {
        const S3__Part *part = parts[i];

        if (part != NULL && (part->md5.len != MD5_BYTES || (part->checksum != NULL && !checksum_is_whole(part->checksum))))
            return DFS_ECORRUPT;
        if (part == NULL || !binary_eq(part->md5, c->parts[i]->md5) || !checksum_matches(c->parts[i]->checksum, part->checksum))
            return S3_INVALID_PART;
    }
    for (size_t i = 0; i + 1 < c->n_parts; i++)
        if (parts[i]->size < S3_PART_MIN)
            return S3_ENTITY_TOO_SMALL;
    return 0;
}

/* The checksum of the parts' MD5s, or of their checksums, one after the other. */
static int digest_parts(struct s3_txn *t, S3__Part *const *parts, size_t count, const S3__Checksum *of, ProtobufCBinaryData *out)
{
    S3__ChecksumKind kind = of != NULL ? of->kind : S3__CHECKSUM_KIND__MD5;
    size_t each = checksum_type(kind)->bytes;
    char *joined = arena_array(&t->arena, count, each);

    *out = (ProtobufCBinaryData){.len = each, .data = arena_alloc(&t->arena, CHECKSUM_BYTES_MAX)};
    if (joined == NULL || out->data == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < count; i++)
        memcpy(joined + i * each, of != NULL ? parts[i]->checksum->value.data : parts[i]->md5.data, each);
    return checksum_of(kind, bytes_of(joined, count * each), out->data);
}

/* Computes the checksum that was chosen when the upload was created, or else the one that the call expects. */
static int sum_parts(struct s3_txn *t, const S3__CompleteUpload *c, S3__Part *const *parts, S3__Object *object)
{
    if (object->checksum == NULL && !has_checksum(c->checksum))
        return 0;
    const S3__Checksum *chosen = object->checksum != NULL ? object->checksum : c->checksum;
    const struct checksum_type *type = checksum_type(chosen->kind);
    if (type == NULL)
        return S3_NOT_IMPLEMENTED;
    for (size_t i = 0; i < c->n_parts; i++)
        if (parts[i]->checksum == NULL || parts[i]->checksum->kind != chosen->kind)
            return s3_txn_reject(t, S3_INVALID_REQUEST, "The parts were not uploaded with this checksum algorithm.");
    S3__Checksum *sum = arena_message(&t->arena, &s3__checksum__descriptor);
    if (sum == NULL)
        return DFS_ENOMEM;
    sum->kind = chosen->kind;
    sum->composite = chosen->composite || !type->is_crc;
    object->checksum = sum;
    if (sum->composite)
        return digest_parts(t, parts, c->n_parts, sum, &sum->value);
    sum->value = parts[0]->checksum->value;
    for (size_t i = 1; i < c->n_parts; i++)
        checksum_combine(sum->kind, sum->value.data, parts[i]->checksum->value.data, parts[i]->size);
    return 0;
}

/* Turns the upload's row into the object's, and writes the part list. */
static int assemble(struct s3_txn *t, const S3__CompleteUpload *c, S3__Part *const *parts, S3__Object *object)
{
    char *list = arena_array(&t->arena, c->n_parts, PART_LIST_ENTRY_BYTES);
    struct row_key k;

    if (list == NULL)
        return DFS_ENOMEM;
    object->parts = (uint32_t)c->n_parts;
    object->size = 0;
    for (uint32_t i = 0; i < object->parts; i++) {
        object->size += parts[i]->size;
        part_list_set(list, i, c->parts[i]->number, object->size);
    }
    if (c->has_size && c->size != object->size)
        return s3_txn_reject(t, S3_INVALID_REQUEST, "The parts do not add up to the announced size.");
    map_put(t->map, row_of_pair(&k, ROW_PART_LIST, t->bucket_id, c->upload), bytes_of(list, c->n_parts * PART_LIST_ENTRY_BYTES));
    int rc = digest_parts(t, parts, c->n_parts, NULL, &object->md5);
    if (rc == 0)
        rc = sum_parts(t, c, parts, object);
    return rc == 0 && !checksum_matches(c->checksum, object->checksum) ? S3_BAD_DIGEST : rc;
}

/* A client that has lost the response repeats the call.  It succeeds again while the object has the upload's body. */
static int complete_again(struct s3_txn *t, const S3__CompleteUpload *c)
{
    struct version v;
    ProtobufCBinaryData md5;
    int rc = version_find(t, bytes_str(c->key), NULL, &v);

    if (rc != 0)
        return rc;
    if (v.object == NULL || v.object->body != c->upload || v.object->parts != c->n_parts)
        return S3_NO_SUCH_UPLOAD;
    for (size_t i = 0; i < c->n_parts; i++)
        if (c->parts[i]->md5.len != MD5_BYTES)
            return S3_NO_SUCH_UPLOAD;
    rc = digest_parts(t, c->parts, c->n_parts, NULL, &md5);
    if (rc != 0 || !binary_eq(md5, v.object->md5))
        return rc != 0 ? rc : S3_NO_SUCH_UPLOAD;
    object_respond(t, v.object);
    return checksum_matches(c->checksum, v.object->checksum) ? 0 : S3_BAD_DIGEST;
}

int upload_complete(struct s3_txn *t, const S3__CompleteUpload *c, S3__Object **object)
{
    struct bytes key = bytes_str(c->key);
    S3__Object *upload = NULL;

    if (c->n_parts == 0 || c->n_parts > S3_PARTS_MAX)
        return S3_MALFORMED_XML;
    int rc = find_upload(t, key, c->upload, &upload);
    if (rc != 0)
        return rc;
    S3__Part **parts = arena_array(&t->arena, c->n_parts, sizeof(S3__Part *));
    if (parts == NULL)
        return DFS_ENOMEM;
    if (*object == NULL)
        *object = upload;
    (*object)->body = upload->body;
    rc = read_listed(t, c, parts);
    if (rc == 0)
        rc = check_listed(c, parts);
    if (rc == 0)
        rc = close_upload(t, key, upload, c->n_parts);
    if (rc == 0)
        rc = assemble(t, c, parts, *object);
    return rc;
}

int s3_serve_complete_upload(struct s3_txn *t, const S3__Call *call)
{
    const S3__CompleteUpload *c = call->complete_upload;
    S3__Object *object = NULL;
    int rc = upload_complete(t, c, &object);

    if (rc == S3_NO_SUCH_UPLOAD)
        return complete_again(t, c);
    if (rc != 0)
        return rc;
    return object_commit(t, bytes_str(c->key), object, FROM_PARTS, c->conditions);
}
