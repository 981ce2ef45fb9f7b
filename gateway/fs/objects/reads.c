/* The chunks of a file are its extents and the holes between them. */
#include "gateway/fs/objects/reads.h"

#include "gateway/fs/objects/attributes.h"
#include "gateway/fs/objects/object_acls.h"
#include "gateway/fs/objects/parts.h"
#include "gateway/fs/store/extents.h"
#include "gateway/s3/base/object_key.h"

#define CHUNKS_MAX 256u /* of one result */

static_assert(FS_NEEDLE_BYTES <= S3_CHUNK_BYTES, "every extent is one chunk");

/* ---- chunks ---- */

static S3__Chunk *chunk_of_extent(struct fs_txn *t, const Fs__Layout *layout, const Fs__Extent *extent)
{
    S3__Chunk *chunk = arena_message(&t->arena, &s3__chunk__descriptor);

    if (chunk == NULL)
        return NULL;
    chunk->size = extent->length;
    chunk->data = extent->data;
    if (extent->needle != 0) {
        const Fs__Needle *needle = layout->needles[extent->needle - 1];

        chunk->volume = needle->volume;
        chunk->key = needle->key;
        chunk->cookie = needle->cookie;
        chunk->needle_size = needle->size;
        chunk->needle_offset = extent->needle_offset;
    }
    return chunk;
}

/* It covers only the beginning of a long hole. */
static S3__Chunk *chunk_of_hole(struct fs_txn *t, uint64_t bytes)
{
    S3__Chunk *chunk = arena_message(&t->arena, &s3__chunk__descriptor);

    if (chunk == NULL)
        return NULL;
    chunk->size = (uint32_t)min_u64(bytes, S3_CHUNK_BYTES);
    chunk->is_hole = true;
    return chunk;
}

/* Lists the first chunks of a range that is not empty, and lies within the file. */
static int respond_chunks(struct object_txn *o, const struct fs_node *n, uint64_t offset, uint64_t end)
{
    struct fs_txn *t = o->txn;
    Fs__Layout *layout;
    size_t listed = 0;
    uint64_t limit = min_u64((end - offset) / FS_BLOCK_BYTES + 2, CHUNKS_MAX); /* a small range reads few rows beyond its end */
    int rc = fs_content_layout(t, n, offset, (uint32_t)limit, &layout);

    if (rc != 0)
        return rc;
    if (layout->n_extents != 0)
        offset = min_u64(offset, layout->extents[0]->offset);
    end = min_u64(end, layout->end);
    o->result.chunk_offset = offset;
    while (rc == 0 && offset < end && o->result.n_chunks < CHUNKS_MAX) {
        uint64_t hole_end = listed < layout->n_extents ? layout->extents[listed]->offset : end;
        S3__Chunk *chunk;

        if (offset < hole_end)
            chunk = chunk_of_hole(t, hole_end - offset);
        else
            chunk = chunk_of_extent(t, layout, layout->extents[listed++]);
        if (chunk == NULL)
            return DFS_ENOMEM;
        offset += chunk->size;
        rc = txn_append(&t->rows, &o->result.chunks, &o->result.n_chunks, chunk);
    }
    return rc;
}

int object_serve_locate(struct object_txn *o, const S3__Locate *locate)
{
    struct fs_node *n;
    int rc = fs_node_load(o->txn, locate->body, &n);

    if (rc != 0)
        return rc == ESTALE ? object_reject(o, S3_NO_SUCH_KEY, "") : rc;
    if (!S_ISREG(n->inode->mode) || n->inode->subvolume != o->call->subvolume)
        return object_reject(o, S3_NO_SUCH_KEY, "");
    /* A restore takes back the version itself. */
    if (locate->version < n->row->overwritten_version || locate->version > n->stored_data_version)
        return object_reject(o, S3_NO_SUCH_KEY, "");
    if (locate->length == 0 || locate->offset > n->inode->size || locate->length > n->inode->size - locate->offset)
        return object_reject(o, S3_NO_SUCH_KEY, "");
    sweep_note_read(o->txn->holder->sweep, n->id);
    return respond_chunks(o, n, locate->offset, locate->offset + locate->length);
}

/* ---- objects ---- */

/* A file of one extent then needs no Locate. */
static int add_only_chunk(struct fs_txn *t, const struct fs_node *n, S3__Object *object)
{
    Fs__Layout *layout;

    if (object->size == 0 || object->size > FS_NEEDLE_BYTES || object->size != n->inode->live_bytes)
        return 0;
    int rc = fs_content_layout(t, n, 0, 1, &layout);

    if (rc != 0 || layout->n_extents == 0 || layout->extents[0]->length != object->size)
        return rc;
    object->chunk = chunk_of_extent(t, layout, layout->extents[0]);
    return object->chunk != NULL ? 0 : DFS_ENOMEM;
}

static int respond_only_part(struct object_txn *o, const S3__Object *object)
{
    S3__Part *part = arena_message(&o->txn->arena, &s3__part__descriptor);

    if (part == NULL)
        return DFS_ENOMEM;
    part->number = 1;
    part->size = object->size;
    return txn_append(&o->txn->rows, &o->result.parts, &o->result.n_parts, part);
}

static int respond_parts(struct object_txn *o, const S3__GetObject *get, const struct fs_node *n, const S3__Object *object)
{
    bool lists_first = get->parts_limit != 0 && get->parts_after == 0 && object->parts != 0;
    const S3__Object *info = object_read_info(o, n);

    if (info == NULL)
        return DFS_ENOMEM;
    if (info->parts != 0)
        return object_respond_parts(o, get, n, info->parts);
    if (get->part_number > 1)
        return object_reject(o, S3_INVALID_PART, "The object has no such part.");
    return get->part_number != 0 || lists_first ? respond_only_part(o, object) : 0;
}

/* A stranger must not be able to recall leases.  No mount can set an ACL, so this look can miss a right only while a mount
 * buffers the rename that gives a file its public name back. */
static int require_public_acl(struct object_txn *o, const char *key)
{
    struct object_name name = {0};
    S3__Acl acl = S3__ACL__PRIVATE;

    o->ignores_leases = true;
    int rc = object_key_error(key) == S3_OK ? object_find(o, bytes_str(key), &name) : 0;

    o->ignores_leases = false;
    if (rc == 0 && name.node != NULL)
        rc = object_read_acl(o, &name, &acl);
    if (rc != 0)
        return rc;
    return acl != S3__ACL__PRIVATE ? 0 : object_reject(o, S3_ACCESS_DENIED, "");
}

int object_serve_get(struct object_txn *o, const S3__GetObject *get)
{
    struct object_name name;
    int rc = get->needs_public_acl ? require_public_acl(o, get->key) : 0;

    if (rc == 0)
        rc = object_require(o, get->key, get->version, &name);
    if (rc == 0)
        rc = object_describe_fully(o, name.node, name.key, &o->result.object);
    if (rc == 0)
        rc = object_read_acl(o, &name, &o->result.object->acl);
    if (rc == 0)
        rc = add_only_chunk(o->txn, name.node, o->result.object);
    if (rc != 0 || (get->part_number == 0 && get->parts_limit == 0))
        return rc;
    return respond_parts(o, get, name.node, o->result.object);
}
