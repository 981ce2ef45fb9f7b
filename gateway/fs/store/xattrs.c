/* Checks what a call may do to an xattr, and changes its inode with it. */
#include "gateway/fs/store/xattrs.h"

#include "gateway/fs/store/space.h"

struct xattr {
    struct fs_node *node;
    struct fs_xattr_row row;
};

static int find(struct fs_txn *t, uint64_t inode, struct bytes name, struct xattr *out)
{
    if (name.n == 0 || name.n > FS_NAME_MAX)
        return ERANGE;
    if (memchr(name.p, '\0', name.n) != NULL)
        return EINVAL;
    int rc = map_get(t->rows.map, row_of_key(&out->row.key, FS_ROW_XATTR, inode, name), &out->row.value);
    out->row.exists = rc == 0;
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
    if (!x.row.exists)
        return ENODATA;
    t->result.value = fs_binary(x.row.value);
    return 0;
}

/* A NULL value removes it. */
static int store(struct fs_txn *t, struct fs_node *n, const struct fs_xattr_row *x, const struct bytes *value)
{
    fs_node_change(t, n);
    return fs_xattr_row_store(t->rows.map, n->row, x, value);
}

int fs_xattr_replace(struct fs_txn *t, struct fs_node *n, struct bytes name, struct bytes old, struct bytes value)
{
    struct fs_xattr_row x = {.value = old, .exists = old.n != 0};

    if (value.n > old.n && fs_space_rejects_names(t))
        return ENOSPC;
    row_of_key(&x.key, FS_ROW_XATTR, n->id, name);
    return store(t, n, &x, value.n != 0 ? &value : NULL);
}

int fs_xattr_read(struct fs_txn *t, const struct fs_node *n, struct bytes name, struct bytes *out)
{
    struct fs_xattr_row x;
    int rc = fs_xattr_row_read(t->rows.map, n->id, n->row, name, &x);

    *out = x.value;
    return rc;
}

int fs_xattr_write(struct fs_txn *t, struct fs_node *n, struct bytes name, struct bytes value)
{
    struct fs_xattr_row x;
    int rc = fs_xattr_row_read(t->rows.map, n->id, n->row, name, &x);

    if (rc != 0 || bytes_eq(x.value, value))
        return rc;
    return store(t, n, &x, value.n != 0 ? &value : NULL);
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
    if (x.row.exists && set->must_be_new)
        return EEXIST;
    if (!x.row.exists && (set->must_exist || set->removes))
        return ENODATA;
    if (!set->removes && fs_space_rejects_names(t))
        return ENOSPC;
    if (bytes_eq(fs_bytes(set->name), bytes_str(FS_CAPABILITY_XATTR)))
        x.node->inode->has_capability = !set->removes;
    const struct bytes value = fs_bytes(set->value);

    return store(t, x.node, &x.row, set->removes ? NULL : &value);
}
