/* Follows a path as the kernel would, with the permissions that the snapshot has. */
#include "gateway/fs/store/browse.h"

#include <unistd.h>

#include "gateway/fs/store/extents.h"
#include "gateway/fs/store/listing.h"
#include "gateway/fs/store/names.h"
#include "gateway/fs/store/viewer.h"

/* Takes the first name from the path, and replaces *n by the inode that has it. */
static int descend(struct fs_txn *t, const struct fs_viewer *v, struct bytes *path, struct fs_node **n)
{
    const char *slash = memchr(path->p, '/', path->n);
    struct bytes name = bytes_of(path->p, slash != NULL ? (size_t)(slash - path->p) : path->n);

    *path = slash != NULL ? bytes_of(slash + 1, path->n - name.n - 1) : BYTES_NONE;
    if (!S_ISDIR((*n)->inode->mode))
        return ENOTDIR;
    int rc = fs_viewer_check_access(t, v, *n, X_OK);

    if (rc == 0)
        rc = fs_name_find(t, (*n)->id, name, n);
    if (rc != 0)
        return rc;
    return *n == NULL ? ENOENT : 0;
}

static int respond_subvolume(struct fs_txn *t, const struct fs_viewer *v, struct bytes path)
{
    struct fs_node *n = v->directory;
    int rc = n->id == FS_ROOT_ID && path.n != 0 ? descend(t, v, &path, &n) : 0;

    if (rc != 0 || n->inode->subvolume == 0)
        return rc == ENOENT ? 0 : rc;
    rc = fs_viewer_check_access(t, v, n, X_OK);
    if (rc != 0)
        return rc;
    Fs__Subvolume *s = FS_NEW(t, subvolume);

    if (s == NULL)
        return DFS_ENOMEM;
    s->id = n->inode->subvolume;
    return txn_append(&t->rows, &t->result.subvolumes, &t->result.n_subvolumes, s);
}

/* The user has reached the directory as it is now, but it may have been behind a closed one when the snapshot was taken. */
static int check_ancestors(struct fs_txn *t, const struct fs_viewer *v, uint64_t mount_root)
{
    struct fs_node *n = v->directory;
    int rc = n->inode->links == 0 ? ENOENT : 0;

    for (uint32_t depth = 0; rc == 0 && n->id != mount_root && n->id != FS_ROOT_ID && n->id != fs_confinement(t); depth++) {
        rc = depth < FS_DEPTH_MAX ? fs_node_follow(t, n->row->directory, &n) : ELOOP;
        if (rc == 0)
            rc = fs_viewer_check_access(t, v, n, X_OK);
    }
    return rc;
}

static int respond_file(struct fs_txn *t, const struct fs_viewer *v, struct fs_node *n)
{
    const Fs__Browse *browse = t->call->browse;
    int rc = fs_node_respond(t, n);

    if (rc != 0 || !browse->wants_layout || !S_ISREG(n->inode->mode))
        return rc;
    rc = browse->offset < FS_FILE_BYTES_MAX ? fs_viewer_check_access(t, v, n, R_OK) : EINVAL;
    if (rc != 0)
        return rc;
    return fs_content_layout(t, n, browse->offset, FS_LAYOUT_EXTENTS_MAX, &t->result.layout);
}

int fs_serve_browse(struct fs_txn *t)
{
    const Fs__Browse *browse = t->call->browse;
    struct bytes path = fs_bytes(browse->path);
    struct fs_viewer v;
    int rc = path.n <= FS_TARGET_MAX ? fs_viewer_init(t, browse->viewpoint, &v) : ENAMETOOLONG;

    if (rc != 0)
        return rc;
    if (!t->holder->is_snapshot)
        return respond_subvolume(t, &v, path);
    struct fs_node *n = v.directory;

    rc = check_ancestors(t, &v, browse->viewpoint->mount_root);
    while (rc == 0 && path.n != 0)
        rc = descend(t, &v, &path, &n);
    if (rc != 0)
        return rc;
    if (!S_ISDIR(n->inode->mode))
        return respond_file(t, &v, n);
    rc = fs_viewer_check_access(t, &v, n, R_OK | X_OK);
    if (rc != 0)
        return rc;
    return fs_list(t, FS_MESSAGE(List, list, .directory = n->id, .after = browse->after, .wants_inodes = true));
}
