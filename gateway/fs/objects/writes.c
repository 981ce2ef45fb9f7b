/* A new object is always a new inode, whose content is complete before it gets its name.  So no mount sees a part of it. */
#include "gateway/fs/objects/writes.h"

#include "gateway/fs/base/injected_bugs.h"
#include "gateway/fs/objects/attributes.h"
#include "gateway/fs/objects/inodes.h"
#include "gateway/fs/objects/object_acls.h"
#include "gateway/fs/store/extents.h"
#include "gateway/fs/store/space.h"
#include "gateway/s3/base/etag.h"
#include "gateway/s3/base/metadata_rules.h"
#include "gateway/s3/base/parts.h"
#include "gateway/service/grants.h"

#define OWNER_BYTES_MAX 128u

#define DIRECTORY_HAS_NO_CONTENT "A key that ends with a slash is a directory, and cannot have content."
#define FILES_HAVE_NO_LOCKS      "A bucket that serves files supports neither object lock nor encryption."
#define LINKS_SHARE_METADATA                                                                                                       \
    "The file has other hard links, whose metadata would change too. Copy the object onto itself, or upload it again, to give "    \
    "this key a file of its own."

static_assert(S3_CHUNK_BYTES <= FS_NEEDLE_BYTES, "every chunk is one needle");

/* ---- checks ---- */

int object_check_new_key(struct object_txn *o, const char *key)
{
    enum s3_error error = object_key_error(key);
    struct bytes rest = bytes_str(key), name;

    if (error != S3_OK)
        return object_reject(o, error, "");
    while (rest.n != 0) {
        object_take_name(&rest, &name);
        if (name.n > FS_NAME_MAX)
            return object_reject(o, S3_KEY_TOO_LONG, "A name between the slashes of the key is longer than 255 bytes.");
        if (fs_check_name(name) != 0)
            return object_reject(o, S3_INVALID_ARGUMENT, "The key of a file cannot have an empty name, `.` or `..` in its path.");
    }
    return 0;
}

int object_prepare_new(struct object_txn *o, S3__Object *object)
{
    if (object == NULL || strlen(object->owner) > OWNER_BYTES_MAX)
        return object_reject(o, S3_INVALID_ARGUMENT, "");
    bool is_retained = object->lock_mode != S3__LOCK_MODE__UNLOCKED || object->retain_until_ms != 0;

    if (is_retained || object->has_legal_hold || object->legal_hold || object->cipher != NULL)
        return object_reject(o, S3_NOT_IMPLEMENTED, FILES_HAVE_NO_LOCKS);
    S3__Object prepared = S3__OBJECT__INIT;

    prepared.owner = object->owner;
    prepared.acl = object->acl;
    prepared.storage_class = object->storage_class;
    prepared.checksum = object->checksum;
    prepared.headers = object->headers;
    prepared.n_headers = object->n_headers;
    prepared.tags = object->tags;
    prepared.n_tags = object->n_tags;
    *object = prepared;
    int rc = object_check_headers(o, object);

    return rc != 0 ? rc : object_check_tags(o, object);
}

static int check_conditions(struct object_txn *o, const struct fs_node *n, const S3__Conditions *conditions)
{
    if (!s3_has_conditions(conditions) || INJECTED(FS_BUG_IGNORES_CONDITIONS))
        return 0;
    const S3__Object *present = n != NULL ? object_describe(o, n) : NULL;

    if (n != NULL && present == NULL)
        return DFS_ENOMEM;
    enum s3_error error = s3_check_conditions(conditions, present);

    return error == S3_OK ? 0 : object_reject(o, error, "");
}

static int find_target(struct object_txn *o, const char *key, const S3__Conditions *conditions, struct object_place *out)
{
    int rc = object_walk(o, bytes_str(key), out);

    if (rc != 0)
        return rc;
    if (out->is_blocked)
        return object_reject(o, S3_KEY_CONFLICT, "");
    return check_conditions(o, object_at(out), conditions);
}

int object_check_target(struct object_txn *o, const char *key, const S3__Conditions *conditions)
{
    struct object_place unused;
    int rc = object_check_new_key(o, key);

    return rc != 0 ? rc : find_target(o, key, conditions, &unused);
}

/* ---- content ---- */

static bool is_valid_chunk(const S3__Part *part, const S3__Chunk *chunk)
{
    if (chunk->is_hole || chunk->needle_size != 0 || chunk->needle_offset != 0 || chunk->nonce != 0)
        return false;
    return chunk->data.len == 0 || (part->n_chunks == 1 && chunk->data.len == chunk->size && chunk->size <= FS_INLINE_BYTES);
}

static Fs__Needle needle_of(const S3__Chunk *chunk)
{
    return *FS_MESSAGE(Needle, needle, .volume = chunk->volume, .key = chunk->key, .cookie = chunk->cookie, .size = chunk->size);
}

static int take_from_grants(struct object_txn *o, const S3__Part *part)
{
    struct grant_use *ids = arena_array(&o->txn->arena, part->n_chunks, sizeof *ids);

    if (ids == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < part->n_chunks; i++) {
        const Fs__Needle needle = needle_of(part->chunks[i]);

        ids[i] = (struct grant_use){.grant = part->chunks[i]->grant, .fid = fs_needle_fid(&needle)};
    }
    int rc = grants_mark_used(&o->txn->rows, ids, part->n_chunks);

    if (rc == DFS_ENOTFOUND)
        return FS_GRANT_CLOSED;
    return rc == DFS_EINVAL ? object_reject(o, S3_INVALID_ARGUMENT, "") : rc;
}

int object_accept_part(struct object_txn *o, S3__Part *part)
{
    enum s3_error error = s3_part_check(part);

    if (error != S3_OK)
        return object_reject(o, error, "");
    for (size_t i = 0; i < part->n_chunks; i++)
        if (!is_valid_chunk(part, part->chunks[i]))
            return object_reject(o, S3_INVALID_ARGUMENT, "");
    if (fs_space_rejects_names(o->txn))
        return ENOSPC;
    return part->n_chunks != 0 && part->chunks[0]->data.len == 0 ? take_from_grants(o, part) : 0;
}

static int append_chunk(struct fs_content *c, const S3__Chunk *chunk)
{
    const Fs__Extent *extent = FS_MESSAGE(Extent, extent, .length = chunk->size, .data = chunk->data);
    const Fs__Needle needle = needle_of(chunk);
    uint64_t offset = c->node->inode->size;

    if (chunk->data.len != 0)
        return fs_content_write(c, offset, extent, NULL);
    int rc = fs_content_add_needle(c, &needle, needle.size);

    return rc != 0 ? rc : fs_content_write(c, offset, extent, &needle);
}

/* Writes the rows of a content that has no inode yet. */
static int write_content(struct object_txn *o, const S3__Part *part, Fs__InodeRow *row)
{
    struct fs_node owner = {.row = row, .inode = row->inode};
    struct fs_content c = {.txn = o->txn, .node = &owner};
    int rc = 0;

    row->inode->subvolume = o->call->subvolume;
    for (size_t i = 0; rc == 0 && i < part->n_chunks; i++)
        rc = append_chunk(&c, part->chunks[i]);
    return rc;
}

/* ---- objects ---- */

static int respond(struct object_txn *o, const struct fs_node *n)
{
    o->result.object = object_describe(o, n);
    return o->result.object != NULL ? 0 : DFS_ENOMEM;
}

/* Gives the key the object's ACL, and its inode the object info, headers and tags, and the present time.  A directory becomes a
 * key. */
static int store_metadata(struct object_txn *o, const struct object_name *name, const S3__Object *object)
{
    struct fs_node *n = name->node;
    int rc = object_write_acl(o, name, object->acl);

    if (rc == 0)
        rc = object_write_attributes(o, n, object);
    if (rc != 0)
        return rc;
    n->row->implicit_version = 0;
    n->inode->mtime_s = o->txn->call->time_s;
    n->inode->mtime_ns = o->txn->call->time_ns;
    return respond(o, n);
}

int object_publish(struct object_txn *o, const char *key, const S3__Conditions *conditions, const S3__Object *object,
                   const Fs__InodeRow *content)
{
    struct object_place place;
    struct fs_node *n;
    int rc = find_target(o, key, conditions, &place);

    if (rc != 0)
        return rc;
    bool is_directory = key[strlen(key) - 1] == '/';

    if (is_directory && (content->content != 0 || object->parts != 0))
        return object_reject(o, S3_INVALID_ARGUMENT, DIRECTORY_HAS_NO_CONTENT);
    if (place.node != NULL)
        rc = object_drop_acls(o, &(struct object_name){bytes_str(key), place.directory, place.node});
    if (rc == 0)
        rc = object_make_inode(o, &place, &n);
    if (rc != 0)
        return rc;
    if (!is_directory) {
        fs_content_copy(n->row, content);
        n->row->new_extents = 0; /* the cleaner could not lay them out better */
    }
    return store_metadata(o, &(struct object_name){bytes_str(key), n->row->directory, n}, object);
}

static int put_part(struct object_txn *o, const S3__PutObject *put)
{
    Fs__InodeRow *content = FS_MESSAGE(InodeRow, inode_row, .inode = FS_MESSAGE(Inode, inode, .size = 0));
    int rc = object_accept_part(o, put->part);

    if (rc == 0)
        rc = write_content(o, put->part, content);
    if (rc != 0)
        return rc;
    put->object->md5 = put->part->md5;
    put->object->checksum = put->part->checksum;
    return object_publish(o, put->key, put->conditions, put->object, content);
}

/* The version of a directory changes with its entries, which are no part of its object. */
static bool is_source(const struct fs_node *n, const S3__Object *source)
{
    if (n == NULL)
        return false;
    return S_ISDIR(n->inode->mode) || (source->body == n->id && source->version == n->stored_data_version);
}

static int copy_onto_itself(struct object_txn *o, const S3__PutObject *put)
{
    struct object_name name;

    if (strcmp(put->source_key, put->key) != 0) /* a needle belongs to one content */
        return object_reject(o, S3_INVALID_ARGUMENT, "");
    if (fs_space_rejects_names(o->txn))
        return ENOSPC;
    int rc = object_find(o, bytes_str(put->key), &name);
    const struct fs_node *n = name.node;

    if (rc != 0)
        return rc;
    if (!is_source(n, put->source) || (object_has_links(n) && !put->source->has_links))
        return object_reject(o, S3_SERVICE_UNAVAILABLE, "The source has changed during the copy. Try again.");
    if (object_has_links(n)) /* the sender must copy the content then */
        return object_reject(o, S3_KEY_CONFLICT, LINKS_SHARE_METADATA);
    rc = check_conditions(o, n, put->conditions);
    if (rc != 0)
        return rc;
    const S3__Object *info = object_read_info(o, n);

    if (info == NULL)
        return DFS_ENOMEM;
    put->object->md5 = info->md5;
    put->object->parts = info->parts;
    put->object->checksum = info->checksum;
    put->object->born = info->born;
    put->object->body = info->body;
    put->object->version = info->version;
    return store_metadata(o, &name, put->object);
}

int object_serve_put(struct object_txn *o, const S3__PutObject *put)
{
    if ((put->part == NULL) == (put->source == NULL))
        return object_reject(o, S3_INVALID_ARGUMENT, "");
    int rc = object_check_new_key(o, put->key);

    if (rc == 0)
        rc = object_prepare_new(o, put->object);
    if (rc != 0)
        return rc;
    return put->part != NULL ? put_part(o, put) : copy_onto_itself(o, put);
}

/* ---- single attributes ---- */

static int set_tags(struct object_txn *o, struct fs_node *n, const S3__Object *present, S3__Object *values)
{
    int rc = object_check_tags(o, values);

    if (rc != 0)
        return rc;
    if (S_ISDIR(n->inode->mode)) /* the object info keeps its key; see object_is_only_parent() */
        rc = object_write_info(o, n, present);
    if (rc != 0)
        return rc;
    if (!object_has_links(n) || values->has_links)
        return object_write_tags(o, n, values);
    return s3_has_tags(present, values->tags, values->n_tags) ? 0 : object_reject(o, S3_KEY_CONFLICT, LINKS_SHARE_METADATA);
}

int object_serve_set(struct object_txn *o, const S3__SetObject *set)
{
    struct object_name name;
    S3__Object *present;

    if (set->values == NULL)
        return object_reject(o, S3_INVALID_ARGUMENT, "");
    if (set->attribute == S3__ATTRIBUTE__RETENTION || set->attribute == S3__ATTRIBUTE__LEGAL_HOLD)
        return object_reject(o, S3_NOT_IMPLEMENTED, FILES_HAVE_NO_LOCKS);
    int rc = object_require(o, set->key, set->version, &name);

    if (rc == 0)
        rc = object_describe_fully(o, name.node, name.key, &present);
    if (rc != 0)
        return rc;
    if (!s3_has_expected_tags(present, set))
        return object_reject(o, S3_SERVICE_UNAVAILABLE, "The object's tags have changed during the request. Try again.");
    if (set->attribute == S3__ATTRIBUTE__OBJECT_TAGS)
        rc = set_tags(o, name.node, present, set->values);
    else if (set->attribute == S3__ATTRIBUTE__OBJECT_ACL)
        rc = object_write_acl(o, &name, set->values->acl);
    else
        rc = object_tie_acl(o, &name);
    return rc != 0 ? rc : respond(o, name.node);
}
