/* Reads and writes xattrs.  The inode counts their bytes, which limits what a listing has to read. */
#include "gateway/fs/store/xattrs.h"

#include "gateway/fs/store/space.h"

struct xattr {
    struct fs_node *node;
    struct row_key key;
    struct bytes value;
    bool exists;
};

static int find(struct fs_txn *t, uint64_t inode, struct bytes name, struct xattr *out)
{
    if (name.n == 0 || name.n > FS_NAME_MAX)
        return ERANGE;
    if (memchr(name.p, '\0', name.n) != NULL)
        return EINVAL;
    int rc = map_get(t->rows.map, row_of_key(&out->key, FS_ROW_XATTR, inode, name), &out->value);
    out->exists = rc == 0;
    return fs_both(fs_node_load(t, inode, &out->node), rc == DFS_ENOTFOUND ? 0 : rc);
}

static int list_names(struct fs_txn *t, const struct fs_node *n)
{
    size_t room = min_u64(n->row->xattr_name_bytes, FS_XATTR_BYTES_MAX);
    ProtobufCBinaryData *list = &t->result.value;
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes key, value;

    if (room == 0)
        return 0;
    list->data = arena_alloc(&t->arena, room);
    if (list->data == NULL)
        return DFS_ENOMEM;
    int rc = txn_scan(&t->rows, row_of_number(&k, FS_ROW_XATTR, n->id), &cursor);
    while (rc == 0) {
        rc = map_next(cursor, &key, &value);
        if (rc != 0)
            break;
        size_t length = key.n - ROW_HEAD_BYTES;

        if (length >= room - list->len)
            return DFS_ECORRUPT;
        memcpy(list->data + list->len, key.p + ROW_HEAD_BYTES, length);
        list->len += length + 1;
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

int fs_serve_get_xattr(struct fs_txn *t)
{
    const Fs__GetXattr *get = t->call->get_xattr;
    struct xattr x;
    int rc;

    if (get->name.len != 0)
        rc = find(t, get->inode, fs_bytes(get->name), &x);
    else
        rc = fs_node_load(t, get->inode, &x.node);
    if (rc != 0)
        return rc;
    rc = fs_node_respond(t, x.node);
    if (rc != 0)
        return rc;
    if (get->name.len == 0)
        return list_names(t, x.node);
    if (!x.exists)
        return ENODATA;
    t->result.value = fs_binary(x.value);
    return 0;
}

/* A NULL value removes it. */
static int store(struct fs_txn *t, const struct xattr *x, struct bytes name, const struct bytes *value)
{
    Fs__InodeRow *row = x->node->row;
    struct bytes key = bytes_of(x->key.p, x->key.n);

    fs_node_change(t, x->node);
    if (x->exists) {
        row->inode->xattrs--;
        row->xattr_name_bytes -= (uint32_t)name.n + 1;
        row->xattr_value_bytes -= (uint32_t)x->value.n;
    }
    if (value == NULL) {
        map_delete(t->rows.map, key);
        return 0;
    }
    row->inode->xattrs++;
    row->xattr_name_bytes += (uint32_t)name.n + 1;
    row->xattr_value_bytes += (uint32_t)value->n;
    if (row->xattr_name_bytes > FS_XATTR_BYTES_MAX || row->xattr_value_bytes > FS_XATTR_VALUES_MAX)
        return ENOSPC;
    map_put(t->rows.map, key, *value);
    return 0;
}

int fs_xattr_replace(struct fs_txn *t, struct fs_node *n, struct bytes name, struct bytes old, struct bytes value)
{
    struct xattr x = {.node = n, .value = old, .exists = old.n != 0};

    if (value.n > old.n && fs_space_rejects_names(t))
        return ENOSPC;
    row_of_key(&x.key, FS_ROW_XATTR, n->id, name);
    return store(t, &x, name, value.n != 0 ? &value : NULL);
}

static int read_of_node(struct fs_txn *t, const struct fs_node *n, struct bytes name, struct xattr *out)
{
    struct bytes key = row_of_key(&out->key, FS_ROW_XATTR, n->id, name);
    int rc = n->inode->xattrs != 0 ? map_get(t->rows.map, key, &out->value) : DFS_ENOTFOUND;

    out->exists = rc == 0;
    if (!out->exists)
        out->value = BYTES_NONE;
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

int fs_xattr_read(struct fs_txn *t, const struct fs_node *n, struct bytes name, struct bytes *out)
{
    struct xattr x;
    int rc = read_of_node(t, n, name, &x);

    *out = x.value;
    return rc;
}

int fs_xattr_write(struct fs_txn *t, struct fs_node *n, struct bytes name, struct bytes value)
{
    struct xattr x = {.node = n};
    int rc = read_of_node(t, n, name, &x);

    if (rc != 0 || bytes_eq(x.value, value))
        return rc;
    if (value.n > x.value.n && fs_space_rejects_names(t))
        return ENOSPC;
    return store(t, &x, name, value.n != 0 ? &value : NULL);
}

int fs_serve_set_xattr(struct fs_txn *t)
{
    const Fs__SetXattr *set = t->call->set_xattr;
    struct xattr x;

    if (set->value.len > FS_XATTR_BYTES_MAX)
        return E2BIG;
    int rc = find(t, set->inode, fs_bytes(set->name), &x);
    if (rc != 0)
        return rc;
    if (x.exists && set->must_be_new)
        return EEXIST;
    if (!x.exists && (set->must_exist || set->removes))
        return ENODATA;
    if (!set->removes && fs_space_rejects_names(t))
        return ENOSPC;
    if (bytes_eq(fs_bytes(set->name), bytes_str(FS_CAPABILITY_XATTR)))
        x.node->inode->has_capability = !set->removes;
    const struct bytes value = fs_bytes(set->value);

    return store(t, &x, fs_bytes(set->name), set->removes ? NULL : &value);
}
