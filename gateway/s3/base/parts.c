/* Validates parts, and computes an object's ETag and checksum from them. */
#include "gateway/s3/base/parts.h"

#include "gateway/s3/base/checksum.h"
#include "needle/err.h"
#include "net/md5.h"

/* ---- parts ---- */

bool checksum_is_whole(const S3__Checksum *checksum)
{
    const struct checksum_type *type = checksum_type(checksum->kind);

    return type != NULL && checksum->value.len == type->bytes;
}

/* Such a field may describe the content, and this release would neither store it in the right row nor limit its size. */
static bool has_unknown_fields(const S3__Part *part)
{
    for (size_t i = 0; i < part->n_chunks; i++)
        if (part->chunks[i]->base.n_unknown_fields != 0)
            return true;
    return part->base.n_unknown_fields != 0 || (part->checksum != NULL && part->checksum->base.n_unknown_fields != 0);
}

enum s3_error s3_part_check(S3__Part *part)
{
    uint64_t size = 0;

    if (part->size > S3_PART_MAX)
        return S3_ENTITY_TOO_LARGE;
    if (part->checksum != NULL && part->checksum->kind == S3__CHECKSUM_KIND__NO_CHECKSUM)
        part->checksum = NULL;
    if (has_unknown_fields(part))
        return S3_NOT_IMPLEMENTED;
    if (part->md5.len != MD5_BYTES || part->n_chunks > S3_PART_CHUNKS_MAX)
        return S3_INVALID_ARGUMENT;
    if (part->checksum != NULL && (!checksum_is_whole(part->checksum) || part->checksum->composite))
        return S3_INVALID_ARGUMENT;
    for (size_t i = 0; i < part->n_chunks; i++) {
        if (part->chunks[i]->size == 0 || part->chunks[i]->size > S3_CHUNK_BYTES)
            return S3_INVALID_ARGUMENT;
        size += part->chunks[i]->size;
    }
    if (size != part->size)
        return S3_INVALID_ARGUMENT;
    return S3_OK;
}

bool s3_upload_accept_checksum(S3__Object *upload)
{
    const struct checksum_type *type = upload->checksum != NULL ? checksum_type(upload->checksum->kind) : NULL;

    if (type == NULL) {
        upload->checksum = NULL;
        return true;
    }
    return upload->checksum->value.len == 0 && (upload->checksum->composite || type->is_crc);
}

bool s3_part_suits_upload(const S3__Part *part, const S3__Object *upload)
{
    return upload->checksum == NULL || (part->checksum != NULL && part->checksum->kind == upload->checksum->kind);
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

enum s3_error s3_completion_check_order(const S3__CompleteUpload *c)
{
    for (size_t i = 1; i < c->n_parts; i++)
        if (c->parts[i]->number <= c->parts[i - 1]->number)
            return S3_INVALID_PART_ORDER;
    if (c->parts[c->n_parts - 1]->number > S3_PARTS_MAX)
        return S3_INVALID_PART;
    return S3_OK;
}

int s3_completion_check_parts(const S3__CompleteUpload *c, S3__Part *const *parts)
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

static int reject_request(struct s3_completion *completion, const char *message)
{
    completion->message = message;
    return S3_INVALID_REQUEST;
}

/* The checksum of the parts' MD5s, or of their checksums, one after the other. */
static int digest_parts(struct arena *a, S3__Part *const *parts, size_t count, const S3__Checksum *of, ProtobufCBinaryData *out)
{
    S3__ChecksumKind kind = of != NULL ? of->kind : S3__CHECKSUM_KIND__MD5;
    size_t each = checksum_type(kind)->bytes;
    char *joined = arena_array(a, count, each);

    *out = (ProtobufCBinaryData){.len = each, .data = arena_alloc(a, CHECKSUM_BYTES_MAX)};
    if (joined == NULL || out->data == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < count; i++)
        memcpy(joined + i * each, of != NULL ? parts[i]->checksum->value.data : parts[i]->md5.data, each);
    return checksum_of(kind, bytes_of(joined, count * each), out->data);
}

/* Computes the checksum that was chosen when the upload was created, or else the one that the call expects. */
static int sum_parts(struct s3_completion *completion, S3__Object *object)
{
    const S3__CompleteUpload *c = completion->call;
    S3__Part *const *parts = completion->parts;

    if (object->checksum == NULL && !has_checksum(c->checksum))
        return 0;
    const S3__Checksum *chosen = object->checksum != NULL ? object->checksum : c->checksum;
    const struct checksum_type *type = checksum_type(chosen->kind);
    if (type == NULL)
        return S3_NOT_IMPLEMENTED;
    for (size_t i = 0; i < c->n_parts; i++)
        if (parts[i]->checksum == NULL || parts[i]->checksum->kind != chosen->kind)
            return reject_request(completion, "The parts were not uploaded with this checksum algorithm.");
    S3__Checksum *sum = arena_message(completion->arena, &s3__checksum__descriptor);
    if (sum == NULL)
        return DFS_ENOMEM;
    sum->kind = chosen->kind;
    sum->composite = chosen->composite || !type->is_crc;
    object->checksum = sum;
    if (sum->composite)
        return digest_parts(completion->arena, parts, c->n_parts, sum, &sum->value);
    sum->value = parts[0]->checksum->value;
    for (size_t i = 1; i < c->n_parts; i++)
        checksum_combine(sum->kind, sum->value.data, parts[i]->checksum->value.data, parts[i]->size);
    return 0;
}

int s3_completion_assemble(struct s3_completion *completion, S3__Object *object)
{
    const S3__CompleteUpload *c = completion->call;
    char *list = arena_array(completion->arena, c->n_parts, PART_LIST_ENTRY_BYTES);

    if (list == NULL)
        return DFS_ENOMEM;
    completion->list = bytes_of(list, c->n_parts * PART_LIST_ENTRY_BYTES);
    object->parts = (uint32_t)c->n_parts;
    object->size = 0;
    for (uint32_t i = 0; i < object->parts; i++) {
        object->size += completion->parts[i]->size;
        part_list_set(list, i, c->parts[i]->number, object->size);
    }
    if (c->has_size && c->size != object->size)
        return reject_request(completion, S3_OTHER_SIZE);
    int rc = digest_parts(completion->arena, completion->parts, c->n_parts, NULL, &object->md5);

    if (rc == 0)
        rc = sum_parts(completion, object);
    if (rc != 0)
        return rc;
    return checksum_matches(c->checksum, object->checksum) ? 0 : S3_BAD_DIGEST;
}

int s3_completion_compare(struct arena *a, const S3__CompleteUpload *c, const S3__Object *object)
{
    ProtobufCBinaryData md5;

    if (object->parts != c->n_parts)
        return S3_NO_SUCH_UPLOAD;
    for (size_t i = 0; i < c->n_parts; i++)
        if (c->parts[i]->md5.len != MD5_BYTES)
            return S3_NO_SUCH_UPLOAD;
    int rc = digest_parts(a, c->parts, c->n_parts, NULL, &md5);

    if (rc != 0)
        return rc;
    if (!binary_eq(md5, object->md5))
        return S3_NO_SUCH_UPLOAD;
    return checksum_matches(c->checksum, object->checksum) ? 0 : S3_BAD_DIGEST;
}
