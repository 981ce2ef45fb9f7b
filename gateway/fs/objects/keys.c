/* Follows keys through the rows of names.  It reads no inode of a directory on the way, because that changes with each of its
 * entries, and a read would wait for that record. */
#include "gateway/fs/objects/keys.h"

#include "gateway/fs/store/lease_checks.h"
#include "gateway/s3/base/object_key.h"
#include "net/md5.h"

#define LAST_DATE_S INT64_C(253402300799) /* the end of the year 9999, after which S3's formats have no date */

int object_reject(struct object_txn *o, enum s3_error error, const char *message)
{
    o->result.error = error;
    o->result.message = (char *)message;
    return 0;
}

uint64_t object_root(const struct object_txn *o)
{
    return fs_scope_of(o->call->subvolume);
}

/* ---- names ---- */

int object_read_name(struct object_txn *o, uint64_t directory, struct bytes name, struct fs_name *out)
{
    struct row_key k;
    struct bytes value;

    *out = (struct fs_name){0};
    if (fs_check_name(name) != 0)
        return 0;
    struct bytes key = row_of_key(&k, FS_ROW_NAME, directory, name);
    int rc = map_get(o->txn->rows.map, key, &value);

    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    rc = fs_name_decode(key, value, out);
    out->name = name;
    return rc;
}

int object_name_is_visible(struct object_txn *o, const struct fs_name *name, bool *out)
{
    struct fs_node *n;

    *out = (S_ISREG(name->type) || S_ISDIR(name->type)) && s3_is_utf8(name->name);
    if (!*out || !S_ISDIR(name->type) || name->directory != FS_ROOT_ID || !o->txn->system->has_subvolumes)
        return 0;
    int rc = fs_node_follow(o->txn, name->id, &n);

    *out = rc == 0 && !fs_is_subvolume_root(n);
    return rc;
}

int object_load(struct object_txn *o, const struct fs_name *name, struct fs_node **out)
{
    int rc = fs_node_follow(o->txn, name->id, out);

    if (rc != 0)
        return rc;
    if ((*out)->inode->subvolume != o->call->subvolume || ((*out)->inode->mode & S_IFMT) != name->type)
        return DFS_ECORRUPT;
    return fs_leases_admit_inode(o->txn, *out);
}

/* out->id is 0 unless the directory has that name, and it is visible. */
static int find_visible(struct object_txn *o, uint64_t directory, struct bytes name, struct fs_name *out)
{
    bool is_visible = false;
    int rc = fs_leases_admit_directory(o->txn, directory, o->call->subvolume);

    if (rc == 0)
        rc = object_read_name(o, directory, name, out);
    if (rc == 0 && out->id != 0)
        rc = object_name_is_visible(o, out, &is_visible);
    if (!is_visible)
        out->id = 0;
    return rc;
}

int object_find(struct object_txn *o, struct bytes key, struct fs_node **out)
{
    struct fs_name name = {.id = object_root(o)};

    *out = NULL;
    do {
        const char *slash = memchr(key.p, '/', key.n);
        size_t name_bytes = slash != NULL ? (size_t)(slash - key.p) : key.n;
        size_t taken_bytes = name_bytes + (slash != NULL);
        int rc = find_visible(o, name.id, bytes_of(key.p, name_bytes), &name);

        if (rc != 0 || name.id == 0 || S_ISDIR(name.type) != (slash != NULL))
            return rc;
        key = bytes_of(key.p + taken_bytes, key.n - taken_bytes);
    } while (key.n != 0);
    return object_load(o, &name, out);
}

/* ---- objects ---- */

/* The key of a directory has no content, and so the MD5 of no bytes. */
static void compute_etag(const struct object_txn *o, const struct fs_node *n, uint8_t out[MD5_BYTES])
{
    char identity[3 * sizeof(uint64_t)];
    struct md5 md5;

    md5_init(&md5);
    if (S_ISREG(n->inode->mode)) {
        be64_put(identity, o->txn->call->file_system);
        be64_put(identity + 8, n->id);
        be64_put(identity + 16, n->stored_data_version);
        md5_update(&md5, bytes_of(identity, sizeof identity));
    }
    md5_final(&md5, out);
}

S3__Object *object_describe(struct object_txn *o, const struct fs_node *n)
{
    S3__Object *object = arena_message(&o->txn->arena, &s3__object__descriptor);
    uint8_t *etag = arena_alloc(&o->txn->arena, MD5_BYTES);

    if (object == NULL || etag == NULL)
        return NULL;
    compute_etag(o, n, etag);
    object->md5 = (ProtobufCBinaryData){.len = MD5_BYTES, .data = etag};
    object->time_s = n->inode->mtime_s < 0 ? 0 : min_u64((uint64_t)n->inode->mtime_s, LAST_DATE_S);
    object->owner = o->call->owner;
    object->is_null = true;
    object->version = n->stored_data_version;
    if (S_ISREG(n->inode->mode)) {
        object->size = n->inode->size;
        object->parts = 1; /* so that no client takes the ETag for the MD5 of the content */
        object->body = n->id;
    }
    return object;
}
