/* Follows keys through the rows of names.  It reads no inode of a directory on the way, because that changes with each of its
 * entries, and a read would wait for that record. */
#include "gateway/fs/objects/keys.h"

#include "gateway/fs/base/conflict_name.h"
#include "gateway/fs/store/lease_checks.h"
#include "gateway/s3/base/object_key.h"

int object_reject(struct object_txn *o, enum s3_error error, const char *message)
{
    o->result.error = error;
    o->result.message = (char *)message;
    return FS_OBJECT_REJECTED;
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

static int check_conflict_copy(struct object_txn *o, const struct fs_name *name, bool *out)
{
    uint64_t number = fs_conflict_number(name->name);
    struct row_key k;
    struct bytes value;

    *out = number == fs_inode_number(name->id);
    if (*out || number == 0)
        return 0;
    int rc = map_get(o->txn->rows.map, row_of_key(&k, FS_ROW_XATTR, name->id, BYTES_LIT(FS_CONFLICT_XATTR)), &value);

    *out = rc == 0;
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

int object_name_is_visible(struct object_txn *o, const struct fs_name *name, bool *out)
{
    struct fs_node *n;
    bool is_copy;
    int rc = check_conflict_copy(o, name, &is_copy);

    *out = rc == 0 && !is_copy && (S_ISREG(name->type) || S_ISDIR(name->type)) && s3_is_utf8(name->name);
    if (!*out || !S_ISDIR(name->type) || name->directory != FS_ROOT_ID || !o->txn->system->has_subvolumes)
        return rc;
    rc = fs_node_follow(o->txn, name->id, &n);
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
    return o->ignores_leases ? 0 : fs_leases_admit_inode(o->txn, *out);
}

/* ---- keys ---- */

enum s3_error object_key_error(const char *key)
{
    return key[0] != '\0' ? s3_key_error(key) : S3_INVALID_ARGUMENT;
}

/* Every request that writes to the key of a directory leaves object info. */
bool object_is_only_parent(struct object_txn *o, const struct fs_node *directory)
{
    return fs_node_is_implicit(directory) || (o->call->has_implicit_dirs && directory->row->info.len == 0);
}

bool object_is_key(struct object_txn *o, const struct fs_node *n)
{
    if (!S_ISDIR(n->inode->mode))
        return true;
    return n->row->entries != 0 ? !object_is_only_parent(o, n) : !fs_node_is_implicit(n);
}

bool object_take_name(struct bytes *key, struct bytes *name)
{
    const char *slash = memchr(key->p, '/', key->n);

    *name = bytes_of(key->p, slash != NULL ? (size_t)(slash - key->p) : key->n);
    size_t taken_bytes = name->n + (slash != NULL);

    *key = bytes_of(key->p + taken_bytes, key->n - taken_bytes);
    return slash != NULL;
}

static int look_up(struct object_txn *o, uint64_t directory, struct bytes name, struct fs_name *out, bool *is_visible)
{
    int rc = o->ignores_leases ? 0 : fs_leases_admit_directory(o->txn, directory, o->call->subvolume);

    if (rc == 0)
        rc = object_read_name(o, directory, name, out);
    if (rc != 0 || out->id == 0)
        return rc;
    return object_name_is_visible(o, out, is_visible);
}

int object_walk(struct object_txn *o, struct bytes key, struct object_place *out)
{
    struct fs_name entry = {.id = object_root(o)};

    do {
        struct bytes name;
        bool is_visible = false;

        *out = (struct object_place){.directory = entry.id, .rest = key};
        bool is_directory = object_take_name(&key, &name);
        int rc = look_up(o, out->directory, name, &entry, &is_visible);

        if (rc != 0 || entry.id == 0)
            return rc;
        out->is_blocked = !is_visible || S_ISDIR(entry.type) != is_directory;
        if (out->is_blocked)
            return 0;
    } while (key.n != 0);
    int rc = object_load(o, &entry, &out->node);

    out->is_key = rc == 0 && object_is_key(o, out->node);
    return rc;
}

struct fs_node *object_at(const struct object_place *place)
{
    return place->is_key ? place->node : NULL;
}

int object_find(struct object_txn *o, struct bytes key, struct object_name *out)
{
    struct object_place place;
    int rc = object_walk(o, key, &place);

    *out = (struct object_name){.key = key, .directory = place.directory, .node = rc == 0 ? object_at(&place) : NULL};
    return rc;
}

int object_require(struct object_txn *o, const char *key, const S3__VersionId *version, struct object_name *out)
{
    enum s3_error error = object_key_error(key);

    if (error != S3_OK)
        return object_reject(o, error, "");
    if (version != NULL && !version->is_null)
        return object_reject(o, S3_NO_SUCH_VERSION, "");
    int rc = object_find(o, bytes_str(key), out);

    if (rc != 0 || out->node != NULL)
        return rc;
    return object_reject(o, version != NULL ? S3_NO_SUCH_VERSION : S3_NO_SUCH_KEY, "");
}
