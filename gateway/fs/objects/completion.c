/* The first step freezes the list of parts.  Each step then takes the lowest parts that still have a row of extents, and appends or
 * drops them, so the rows themselves are the position.  The step that finds no further one publishes the file. */
#include "gateway/fs/objects/completion.h"

#include "gateway/fs/objects/attributes.h"
#include "gateway/fs/objects/parts.h"
#include "gateway/fs/objects/uploads.h"
#include "gateway/fs/objects/writes.h"
#include "gateway/fs/store/space.h"
#include "gateway/s3/base/parts.h"

#define STEP_EXTENTS 512u /* after so many, a step takes no further part */

/* `rc` is a result of gateway/s3/base/parts.h, which is positive for an error of S3.  The message may be NULL. */
static int reject_if_s3_error(struct object_txn *o, int rc, const char *message)
{
    return rc > 0 ? object_reject(o, (enum s3_error)rc, message != NULL ? message : "") : rc;
}

/* ---- the list of parts ---- */

/* It goes on after a missed block, so that all are fetched together. */
static int read_listed(struct fs_txn *t, const S3__CompleteUpload *call, S3__Part **parts)
{
    int rc = 0;

    for (size_t i = 0; i < call->n_parts && rc == 0; i++)
        rc = fs_txn_defer(t, part_read_summary(t, call->upload, call->parts[i]->number, &parts[i]));
    return t->has_missed ? DFS_EAGAIN : rc;
}

static int assemble(struct object_txn *o, const S3__CompleteUpload *call, S3__Object *object, struct bytes *list)
{
    S3__Part **parts = arena_array(&o->txn->arena, call->n_parts, sizeof(S3__Part *));
    struct s3_completion completion = {.arena = &o->txn->arena, .call = call, .parts = parts};

    if (parts == NULL)
        return DFS_ENOMEM;
    int rc = s3_completion_check_order(call);

    if (rc == 0)
        rc = read_listed(o->txn, call, parts);
    if (rc == 0)
        rc = s3_completion_check_parts(call, parts);
    if (rc == 0)
        rc = s3_completion_assemble(&completion, object);
    *list = completion.list;
    return reject_if_s3_error(o, rc, completion.message);
}

/* It also checks the target, so that a completion which is bound to fail leaves the upload as it is. */
static int freeze(struct object_txn *o, const S3__CompleteUpload *call, struct object_upload *u, struct part_list *list)
{
    struct row_key k;
    struct bytes value = BYTES_NONE;
    int rc = assemble(o, call, u->object, &value);

    if (rc != 0)
        return rc;
    if (u->object->size > FS_FILE_BYTES_MAX)
        return object_reject(o, S3_ENTITY_TOO_LARGE, "A file can have at most 16 TiB.");
    rc = object_check_target(o, call->key, call->conditions);
    if (rc != 0)
        return rc;
    u->stored.row->is_frozen = true;
    map_put(o->txn->rows.map, fs_part_key(&k, call->upload, FS_PART_LIST, 0), value);
    return part_list_open(value, list);
}

static bool has_numbers(const S3__CompleteUpload *call, struct part_list list)
{
    for (uint32_t i = 0; i < list.count; i++)
        if (call->parts[i]->number != part_list_number(list, i))
            return false;
    return true;
}

/* Rejects a call that asks for anything else than the one which has frozen the upload. */
static int resume(struct object_txn *o, const S3__CompleteUpload *call, const struct object_upload *u, struct part_list *list)
{
    int rc = part_read_list(o->txn, call->upload, u->object->parts, list);

    if (rc == 0)
        rc = s3_completion_compare(&o->txn->arena, call, u->object);
    if (rc == S3_NO_SUCH_UPLOAD || (rc == 0 && !has_numbers(call, *list)))
        return object_reject(o, S3_OPERATION_ABORTED, "The completion of the upload has begun with another list of parts.");
    if (rc == 0 && call->has_size && call->size != u->object->size)
        return object_reject(o, S3_INVALID_REQUEST, S3_OTHER_SIZE);
    return reject_if_s3_error(o, rc, NULL);
}

/* ---- the extents ---- */

static int place_part(struct fs_txn *t, struct fs_upload *u, struct part_list list, uint32_t number, const Fs__PartExtents *part)
{
    uint32_t index = part_list_find_number(list, number);

    if (index == list.count || part_list_number(list, index) != number)
        return part_drop(t, u, number, part);
    if (u->row->content->inode->size != part_list_offset(list, index))
        return DFS_ECORRUPT;
    return part_append(t, u, number, part);
}

/* Sets *has_more if parts are left. */
static int place_parts(struct fs_txn *t, struct fs_upload *u, struct part_list list, bool *has_more)
{
    struct row_key from, to;
    struct map_cursor *cursor;
    struct bytes key, value;
    size_t placed = 0;
    int rc = map_scan(t->rows.map, fs_part_key(&from, u->name.id, FS_PART_EXTENTS, 1),
                      fs_part_key(&to, u->name.id, FS_PART_EXTENTS, S3_PARTS_MAX + 1), &cursor);

    while (rc == 0) {
        struct fs_part_name name;
        Fs__PartExtents *part;

        rc = map_next(cursor, &key, &value);
        if (rc != 0 || placed >= STEP_EXTENTS)
            break;
        rc = fs_part_key_decode(key, &name);
        if (rc == 0)
            rc = fs_part_extents_decode(&t->arena, value, &part);
        if (rc != 0)
            return rc;
        placed += max_u64(part->n_extents, 1);
        rc = place_part(t, u, list, name.number, part);
    }
    *has_more = rc == 0;
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* ---- the file ---- */

static int publish(struct object_txn *o, const S3__CompleteUpload *call, struct object_upload *u)
{
    const Fs__UploadRow *row = u->stored.row;
    uint64_t size = row->content->inode->size;

    if (size != u->object->size || size != row->bytes)
        return DFS_ECORRUPT;
    int rc = fs_upload_close(o->txn, &u->stored);

    if (rc != 0)
        return rc;
    return object_publish(o, call->key, call->conditions, u->object, row->content);
}

/* A client that has lost the response repeats the call.  It succeeds again while the key has the unchanged file. */
static int complete_again(struct object_txn *o, const S3__CompleteUpload *call)
{
    struct object_name name = {0};
    int rc = call->key[0] != '\0' ? object_find(o, bytes_str(call->key), &name) : 0;
    const struct fs_node *n = name.node;

    if (rc != 0)
        return rc;
    if (n == NULL || n->row->content != call->upload || n->row->info.len == 0)
        return object_reject(o, S3_NO_SUCH_UPLOAD, "");
    S3__Object *object = object_describe(o, n);

    if (object == NULL)
        return DFS_ENOMEM;
    rc = s3_completion_compare(&o->txn->arena, call, object);
    if (rc == 0)
        o->result.object = object;
    return reject_if_s3_error(o, rc, NULL);
}

static int take_step(struct object_txn *o, const S3__CompleteUpload *call, struct object_upload *u)
{
    bool is_first = !u->stored.row->is_frozen, has_more = true;
    struct part_list list = {0};
    int rc = is_first ? freeze(o, call, u, &list) : resume(o, call, u, &list);

    if (rc != 0)
        return rc;
    if (fs_space_rejects_names(o->txn))
        return ENOSPC;
    if (!is_first || list.count <= STEP_EXTENTS) /* reading a long list is a step of its own */
        rc = place_parts(o->txn, &u->stored, list, &has_more);
    if (rc != 0)
        return rc;
    o->response->has_more = has_more;
    return has_more ? object_save_upload(o, u) : publish(o, call, u);
}

int object_serve_complete_upload(struct object_txn *o, uint64_t bucket, const S3__CompleteUpload *call)
{
    struct object_upload u;

    if (call->n_parts == 0 || call->n_parts > S3_PARTS_MAX)
        return object_reject(o, S3_MALFORMED_XML, "");
    int rc = object_load_upload(o, bucket, call->key, call->upload, &u);

    if (rc == ENOENT)
        return complete_again(o, call);
    if (rc != 0)
        return rc;
    return take_step(o, call, &u);
}
