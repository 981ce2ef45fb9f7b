/* None of these calls reads a name or an inode, so none waits for a lease. */
#include "gateway/fs/objects/uploads.h"

#include "gateway/fs/objects/parts.h"
#include "gateway/fs/objects/writes.h"
#include "gateway/fs/store/extents.h"
#include "gateway/fs/store/placement_rows.h"
#include "gateway/fs/store/space.h"
#include "gateway/fs/store/trash.h"
#include "gateway/s3/base/parts.h"

static_assert(S3_KEY_MAX <= FS_UPLOAD_KEY_MAX, "every key fits in a row's");

int object_load_upload(struct object_txn *o, uint64_t bucket, const char *key, uint64_t id, struct object_upload *out)
{
    const struct fs_upload_name name = {.subvolume = o->call->subvolume, .bucket = bucket, .key = bytes_str(key), .id = id};
    const Fs__Subvolume *unused;

    if (name.key.n > S3_KEY_MAX)
        return object_reject(o, S3_KEY_TOO_LONG, "");
    int rc = fs_placement_load(o->txn, name.subvolume, &unused); /* for the collection that a dropped part makes room in */

    if (rc == 0)
        rc = fs_upload_load(o->txn, &name, &out->stored);
    if (rc != 0)
        return rc;
    return txn_decode(&o->txn->rows, fs_bytes(out->stored.row->object), &s3__object__descriptor, &out->object);
}

int object_save_upload(struct object_txn *o, struct object_upload *u)
{
    u->stored.row->object = fs_binary(arena_pack(&o->txn->arena, &u->object->base));
    if (o->txn->arena.failed)
        return DFS_ENOMEM;
    return fs_upload_save(o->txn, &u->stored);
}

static int find_upload(struct object_txn *o, uint64_t bucket, const char *key, uint64_t id, struct object_upload *out)
{
    int rc = object_load_upload(o, bucket, key, id, out);

    return rc == ENOENT ? object_reject(o, S3_NO_SUCH_UPLOAD, "") : rc;
}

static void respond_upload(struct object_txn *o, const struct object_upload *u)
{
    u->object->body = u->stored.name.id;
    u->object->size = u->stored.row->bytes;
    o->result.object = u->object;
}

int object_serve_create_upload(struct object_txn *o, uint64_t bucket, const S3__CreateUpload *create)
{
    struct object_upload u = {.object = create->object};
    struct bytes key = bytes_str(create->key);
    int rc = object_check_new_key(o, create->key);

    if (rc == 0)
        rc = object_prepare_new(o, u.object);
    if (rc != 0)
        return rc;
    if (key.p[key.n - 1] == '/')
        return object_reject(o, S3_INVALID_ARGUMENT, "A key that ends with a slash is a directory, which cannot have parts.");
    if (!s3_upload_accept_checksum(u.object))
        return object_reject(o, S3_INVALID_REQUEST, S3_NO_FULL_CHECKSUM);
    if (fs_space_rejects_names(o->txn))
        return ENOSPC;
    u.object->time_s = o->txn->rows.date_ms / 1000;
    rc = fs_upload_create(o->txn, o->call->subvolume, bucket, key, &u.stored);
    if (rc == 0)
        rc = object_save_upload(o, &u);
    if (rc == 0)
        respond_upload(o, &u);
    return rc;
}

static int respond_summaries(struct object_txn *o, const S3__Upload *get)
{
    struct txn *rows = &o->txn->rows;
    uint64_t limit = min_u64(get->parts_limit, S3_PAGE_MAX);
    struct row_key from, to;
    struct map_cursor *cursor;
    struct bytes key, value;
    int rc = map_scan(rows->map, fs_part_key(&from, get->id, FS_PART_SUMMARY, get->parts_after + 1),
                      fs_part_key(&to, get->id, FS_PART_SUMMARY, S3_PARTS_MAX + 1), &cursor);

    while (rc == 0) {
        S3__Part *part;

        rc = map_next(cursor, &key, &value);
        if (rc != 0 || o->result.n_parts == limit)
            break;
        rc = txn_decode(rows, value, &s3__part__descriptor, &part);
        if (rc == 0)
            rc = txn_append(rows, &o->result.parts, &o->result.n_parts, part);
    }
    o->result.is_truncated = rc == 0;
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

int object_serve_get_upload(struct object_txn *o, uint64_t bucket, const S3__Upload *get)
{
    struct object_upload u;
    int rc = find_upload(o, bucket, get->key, get->id, &u);

    if (rc != 0)
        return rc;
    respond_upload(o, &u);
    if (get->parts_limit == 0 || get->parts_after >= S3_PARTS_MAX)
        return 0;
    return respond_summaries(o, get);
}

int object_serve_put_part(struct object_txn *o, uint64_t bucket, const S3__PutPart *put)
{
    struct object_upload u;

    if (put->part == NULL || put->part->number == 0 || put->part->number > S3_PARTS_MAX)
        return object_reject(o, S3_INVALID_ARGUMENT, "");
    int rc = find_upload(o, bucket, put->key, put->upload, &u);

    if (rc != 0)
        return rc;
    if (u.stored.row->is_frozen)
        return object_reject(o, S3_OPERATION_ABORTED, "The completion of the upload has begun, so it takes no further part.");
    if (!s3_part_suits_upload(put->part, u.object))
        return object_reject(o, S3_INVALID_REQUEST, S3_OTHER_ALGORITHM);
    rc = object_accept_part(o, put->part);
    if (rc == 0)
        rc = part_store(o->txn, &u.stored, put->part);
    if (rc != 0)
        return rc;
    return fs_upload_save(o->txn, &u.stored);
}

/* The gateway repeats the call until no upload is left. */
static int abort_all(struct object_txn *o, uint64_t bucket)
{
    uint32_t budget = FS_REMOVED_EXTENTS_MAX;
    int rc = fs_uploads_abort_of_bucket(o->txn, o->call->subvolume, bucket, &budget);

    o->response->has_more = rc == FS_UNFINISHED;
    return o->response->has_more ? 0 : rc;
}

int object_serve_abort_upload(struct object_txn *o, uint64_t bucket, const S3__Upload *upload)
{
    struct object_upload u;
    uint32_t budget = FS_REMOVED_EXTENTS_MAX;

    if (upload->key[0] == '\0' && upload->id == 0)
        return abort_all(o, bucket);
    int rc = find_upload(o, bucket, upload->key, upload->id, &u);

    if (rc != 0)
        return rc;
    return fs_upload_abort(o->txn, &u.stored, &budget);
}
