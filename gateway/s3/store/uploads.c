#include "gateway/s3/store/uploads.h"

#include "gateway/s3/base/bucket_collections.h"
#include "gateway/s3/base/parts.h"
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
    if (!s3_upload_accept_checksum(upload))
        return s3_txn_reject(t, S3_INVALID_REQUEST, S3_NO_FULL_CHECKSUM);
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
    if (!s3_part_suits_upload(part, upload))
        return s3_txn_reject(t, S3_INVALID_REQUEST, S3_OTHER_ALGORITHM);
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

/* Reads the stored parts that the call lists.  It goes on after DFS_EAGAIN, so that all blocks are fetched together. */
static int read_listed(struct s3_txn *t, const S3__CompleteUpload *c, S3__Part **parts)
{
    bool waits = false;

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

/* Turns the upload's row into the object's, and writes the part list. */
static int assemble(struct s3_txn *t, const S3__CompleteUpload *c, S3__Part *const *parts, S3__Object *object)
{
    struct s3_completion completion = {.arena = &t->arena, .call = c, .parts = parts};
    struct row_key k;
    int rc = s3_completion_assemble(&completion, object);

    if (rc != 0)
        return completion.message != NULL ? s3_txn_reject(t, rc, completion.message) : rc;
    map_put(t->map, row_of_pair(&k, ROW_PART_LIST, t->bucket_id, c->upload), completion.list);
    return 0;
}

/* A client that has lost the response repeats the call.  It succeeds again while the object has the upload's body. */
static int complete_again(struct s3_txn *t, const S3__CompleteUpload *c)
{
    struct version v;
    int rc = version_find(t, bytes_str(c->key), NULL, &v);

    if (rc != 0)
        return rc;
    if (v.object == NULL || v.object->body != c->upload)
        return S3_NO_SUCH_UPLOAD;
    rc = s3_completion_compare(&t->arena, c, v.object);
    if (rc == 0)
        object_respond(t, v.object);
    return rc;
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
    rc = s3_completion_check_order(c);
    if (rc == 0)
        rc = read_listed(t, c, parts);
    if (rc == 0)
        rc = s3_completion_check_parts(c, parts);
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
