/* Follows a path as the kernel would, in the snapshot and in the present state.  The user needs the permissions of both. */
#include "gateway/fs/store/browse.h"

#include <unistd.h>

#include "gateway/fs/store/extents.h"
#include "gateway/fs/store/keys.h"
#include "gateway/fs/store/listing.h"
#include "gateway/fs/store/names.h"
#include "gateway/fs/store/viewer.h"
#include "net/text/ascii.h"

/* The limits of a page that has the contents of its files. */
#define PAGE_FILES_MAX   256u
#define PAGE_BYTES_MAX   (1u << 20)
#define FILE_EXTENTS_MAX 8u

/* Takes the first name from the path, unless that is empty. */
static bool take_name(struct bytes *path, struct bytes *name)
{
    return path->n != 0 && bytes_split(path, '/', name);
}

/* Replaces *n by the inode that has the name in it. */
static int descend(struct fs_txn *t, const struct fs_viewer *v, struct bytes name, struct fs_node **n)
{
    if (!S_ISDIR((*n)->inode->mode))
        return ENOTDIR;
    int rc = fs_viewer_check_access(t, v, *n, X_OK);

    if (rc == 0)
        rc = fs_name_find(t, (*n)->id, name, n);
    if (rc != 0)
        return rc;
    return *n == NULL ? ENOENT : 0;
}

/* For passing through an inode, or for what the call returns about the last one of its path. */
static int check_use(struct fs_txn *t, const struct fs_viewer *v, const struct fs_node *n, bool is_last)
{
    if (S_ISDIR(n->inode->mode))
        return fs_viewer_check_access(t, v, n, is_last ? R_OK | X_OK : X_OK);
    return is_last && S_ISREG(n->inode->mode) && t->call->browse->wants_layout ? fs_viewer_check_access(t, v, n, R_OK) : 0;
}

/* ---- the present state ---- */

/* Applies the permissions of what has a name now, and of the inode that had it in the snapshot, which may have been moved or
 * removed.  `present` may be NULL, and `earlier_id` 0. */
static int check_name(struct fs_txn *t, const struct fs_viewer *v, const struct fs_node *present, uint64_t earlier_id, bool is_last)
{
    struct fs_node *earlier;
    int rc = present != NULL ? check_use(t, v, present, is_last) : 0;

    if (rc != 0 || earlier_id == 0 || (present != NULL && present->id == earlier_id))
        return rc;
    rc = fs_node_load(t, earlier_id, &earlier);
    if (rc == 0)
        rc = check_use(t, v, earlier, is_last);
    if (rc == 0)
        rc = fs_viewer_check_ancestors(t, v, earlier);
    return rc == ESTALE ? 0 : rc;
}

/* Like descend(), but *n may be NULL, and becomes so if the name is gone. */
static int descend_if_present(struct fs_txn *t, const struct fs_viewer *v, struct bytes name, struct fs_node **n)
{
    int rc = *n != NULL ? descend(t, v, name, n) : 0;

    if (rc != ENOENT && rc != ENOTDIR)
        return rc;
    *n = NULL;
    return 0;
}

/* `directory` may be NULL. */
static int respond_closed_files(struct fs_txn *t, const struct fs_viewer *v, struct fs_node *directory)
{
    const Fs__Browse *browse = t->call->browse;
    int rc = browse->n_files <= PAGE_FILES_MAX ? 0 : EINVAL;

    t->result.closed_files = arena_array(&t->arena, PAGE_FILES_MAX, sizeof *t->result.closed_files);
    if (t->result.closed_files == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; rc == 0 && i < browse->n_files; i++) {
        struct fs_node *n = directory;

        rc = descend_if_present(t, v, fs_bytes(browse->files[i]->name), &n);
        if (rc == 0)
            rc = check_name(t, v, n, browse->files[i]->id, true);
        if (rc == EACCES)
            t->result.closed_files[t->result.n_closed_files++] = i;
        rc = rc == EACCES ? 0 : fs_txn_defer(t, rc);
    }
    return rc;
}

static int check_present(struct fs_txn *t, const struct fs_viewer *v, struct bytes path)
{
    const Fs__Browse *browse = t->call->browse;
    struct fs_node *n = v->directory;
    int rc = 0;

    for (size_t i = 0; rc == 0; i++) {
        struct bytes name;
        bool is_last = !take_name(&path, &name);

        rc = check_name(t, v, n, i < browse->n_way ? browse->way[i] : 0, is_last);
        if (rc == 0 && is_last)
            return respond_closed_files(t, v, n);
        if (rc == 0)
            rc = descend_if_present(t, v, name, &n);
    }
    return rc;
}

static int respond_subvolume(struct fs_txn *t, const struct fs_viewer *v, struct bytes path)
{
    struct fs_node *n = v->directory;
    struct bytes name;
    int rc = n->id == FS_ROOT_ID && take_name(&path, &name) ? descend(t, v, name, &n) : 0;

    if (rc != 0 || n->inode->subvolume == 0)
        return rc == ENOENT ? 0 : rc;
    Fs__Subvolume *s = FS_NEW(t, subvolume);

    if (s == NULL)
        return DFS_ENOMEM;
    s->id = n->inode->subvolume;
    return txn_append(&t->rows, &t->result.subvolumes, &t->result.n_subvolumes, s);
}

/* ---- the snapshot ---- */

static int respond_file(struct fs_txn *t, struct fs_node *n)
{
    const Fs__Browse *browse = t->call->browse;
    int rc = fs_node_respond(t, n);

    if (rc != 0 || !browse->wants_layout || !S_ISREG(n->inode->mode))
        return rc;
    if (browse->offset >= FS_FILE_BYTES_MAX)
        return EINVAL;
    return fs_content_layout(t, n, browse->offset, FS_LAYOUT_EXTENTS_MAX, &t->result.layout);
}

/* Leaves a file without a layout if the user may not read it, or if it has too many extents. */
static int add_layout(struct fs_txn *t, const struct fs_viewer *v, Fs__DirectoryEntry *entry)
{
    struct fs_node *n;
    Fs__Layout *layout;
    int rc = fs_node_follow(t, entry->id, &n);

    if (rc == 0)
        rc = fs_viewer_check_access(t, v, n, R_OK);
    if (rc == 0)
        rc = fs_content_layout(t, n, 0, FILE_EXTENTS_MAX, &layout);
    if (rc != 0 || layout->end < n->inode->size)
        return rc == EACCES ? 0 : rc;
    if (t->key != NULL)
        fs_key_prove_layout(t->key, layout);
    entry->layout = layout;
    return 0;
}

/* Ends the page before the file that would not fit.  The bytes in rows are a part of the response, and have a lower limit. */
static int add_layouts(struct fs_txn *t, const struct fs_viewer *v)
{
    uint64_t bytes = 0, inline_bytes = 0;
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < t->result.n_entries; i++) {
        Fs__DirectoryEntry *entry = t->result.entries[i];
        struct fs_node *n;

        if (entry->inode == NULL || !S_ISREG(entry->inode->mode) || entry->inode->size > PAGE_BYTES_MAX)
            continue;
        rc = fs_node_follow(t, entry->id, &n);
        if (rc != 0)
            return rc;
        bytes += n->inode->size;
        inline_bytes += n->row->inline_bytes;
        if (i != 0 && (bytes > PAGE_BYTES_MAX || inline_bytes > FS_LAYOUT_DATA_MAX)) {
            t->result.n_entries = i;
            t->result.has_more = true;
            break;
        }
        rc = fs_txn_defer(t, add_layout(t, v, entry));
    }
    return rc;
}

static int respond_directory(struct fs_txn *t, const struct fs_viewer *v, const struct fs_node *n)
{
    const Fs__Browse *browse = t->call->browse;
    int rc = fs_list(t, FS_MESSAGE(List, list, .directory = n->id, .after = browse->after, .wants_inodes = true,
                                   .limit = browse->wants_layout ? PAGE_FILES_MAX : 0));

    return rc != 0 || !browse->wants_layout ? rc : add_layouts(t, v);
}

/* The user has reached the viewpoint as it is now, but it may have been behind a closed directory when the snapshot was taken. */
static int browse_snapshot(struct fs_txn *t, const struct fs_viewer *v, struct bytes path)
{
    struct fs_node *n = v->directory;
    uint64_t *way = arena_array(&t->arena, path.n + 1, sizeof *way);
    size_t count = 0;
    struct bytes name;

    if (way == NULL)
        return DFS_ENOMEM;
    int rc = n->inode->links == 0 ? ENOENT : fs_viewer_check_ancestors(t, v, n);

    while (rc == 0) {
        way[count++] = n->id;
        if (!take_name(&path, &name))
            break;
        rc = descend(t, v, name, &n);
    }
    if (rc == 0)
        rc = check_use(t, v, n, true);
    if (rc != 0)
        return rc;
    t->result.way = way;
    t->result.n_way = v->is_root ? 0 : count;
    return S_ISDIR(n->inode->mode) ? respond_directory(t, v, n) : respond_file(t, n);
}

int fs_serve_browse(struct fs_txn *t)
{
    const Fs__Browse *browse = t->call->browse;
    struct bytes path = fs_bytes(browse->path);
    struct fs_viewer v;
    int rc = path.n <= FS_TARGET_MAX ? fs_viewer_init(t, browse->viewpoint, &v) : ENAMETOOLONG;

    if (rc != 0)
        return rc;
    if (t->holder->is_snapshot)
        return browse_snapshot(t, &v, path);
    rc = v.is_root ? 0 : check_present(t, &v, path);
    return rc != 0 ? rc : respond_subvolume(t, &v, path);
}
