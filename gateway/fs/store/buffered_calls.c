/* Compares a buffered call with what it expects, and then serves it like a single one or resolves the conflict. */
#include "gateway/fs/store/buffered_calls.h"

#include <inttypes.h>
#include <stdio.h>

#include "gateway/fs/store/files.h"
#include "gateway/fs/store/names.h"
#include "gateway/fs/store/trash.h"

#define SUFFIX_MAX sizeof ".conflict-18446744073709551615"

static bool is_as_expected(const struct fs_txn *t, const struct fs_node *n, const Fs__Expectation *expected)
{
    if (n == NULL || n->id != expected->inode)
        return false;
    if (n->inode->version == expected->version)
        return true;
    return n->row->writer == t->client && n->row->writer_since <= expected->version;
}

/* Sets *out to NULL if the inode is gone.  EINVAL. */
static int load(struct fs_txn *t, uint64_t id, struct fs_node **out)
{
    int rc = fs_node_load(t, id, out);

    if (rc == ESTALE) {
        *out = NULL;
        return 0;
    }
    if (rc != 0)
        return rc;
    return (*out)->inode->subvolume == t->client_subvolume ? 0 : EINVAL;
}

/* The same for a directory, and for the inode that has a name in it. */
static int find(struct fs_txn *t, uint64_t id, ProtobufCBinaryData name, struct fs_node **directory, struct fs_node **n)
{
    int rc = load(t, id, directory);

    *n = NULL;
    if (rc != 0 || *directory == NULL)
        return rc;
    if (!S_ISDIR((*directory)->inode->mode))
        return ENOTDIR;
    return fs_name_find(t, id, fs_bytes(name), n);
}

/* ---- conflicts ---- */

/* `kept` has the data, or is NULL if the call is skipped. */
static int report(struct fs_txn *t, const struct fs_node *kept)
{
    Fs__Conflict *conflict = FS_NEW(t, conflict);

    if (conflict == NULL)
        return DFS_ENOMEM;
    conflict->index = t->result.applied;
    if (kept != NULL) {
        conflict->outcome = kept->inode->links != 0 ? FS__CONFLICT__OUTCOME__RENAMED : FS__CONFLICT__OUTCOME__TRASHED;
        conflict->inode = kept->id;
        conflict->name = kept->row->name;
    }
    return txn_append(&t->rows, &t->result.conflicts, &t->result.n_conflicts, conflict);
}

/* NAME.conflict-INODE.  A name that is too long for that loses its last characters.  DFS_ENOMEM. */
static int conflict_name(struct fs_txn *t, struct bytes name, uint64_t id, struct bytes *out)
{
    char suffix[SUFFIX_MAX];
    size_t suffix_bytes = (size_t)snprintf(suffix, sizeof suffix, ".conflict-%" PRIu64, fs_inode_number(id));
    size_t kept = min_u64(name.n, FS_NAME_MAX - suffix_bytes);
    char *text = arena_alloc(&t->arena, kept + suffix_bytes);

    if (text == NULL)
        return DFS_ENOMEM;
    while (kept > 0 && kept < name.n && ((uint8_t)name.p[kept] & 0xc0) == 0x80) /* within a character of UTF-8 */
        kept--;
    if (kept != 0)
        memcpy(text, name.p, kept);
    memcpy(text + kept, suffix, suffix_bytes);
    *out = bytes_of(text, kept + suffix_bytes);
    return 0;
}

static int put_in_trash(struct fs_txn *t, const struct fs_node *directory, struct bytes name, struct fs_node *n)
{
    const Fs__Garbage *lost = FS_MESSAGE(Garbage, garbage, .inode = n->id, .directory = directory->id, .name = fs_binary(name),
                                         .subvolume = n->inode->subvolume, .directory_mtime_s = directory->inode->mtime_s,
                                         .directory_mtime_ns = directory->inode->mtime_ns);

    return fs_trash_keep(t, n, lost);
}

/* Gives a new inode a name that is derived from `name`.  It goes to the trash if its directory is there, or if that name is taken
 * too. */
static int keep_beside(struct fs_txn *t, struct fs_node *directory, struct bytes name, struct fs_node *n)
{
    struct fs_node *present;
    int rc = conflict_name(t, name, n->id, &name);

    if (rc == 0)
        rc = fs_name_find(t, directory->id, name, &present);
    if (rc != 0)
        return rc;
    if (present != NULL || directory->inode->links == 0)
        return put_in_trash(t, directory, name, n);
    return fs_name_add(t, directory, name, n);
}

/* ---- the calls ---- */

static int apply_create(struct fs_txn *t)
{
    const Fs__Create *create = t->call->create;
    struct bytes name = fs_bytes(create->name);
    struct fs_node *directory, *present, *n;
    int rc = fs_check_create(create);

    if (rc == 0)
        rc = find(t, create->directory, create->name, &directory, &present);
    if (rc != 0)
        return rc;
    if (directory == NULL)
        return report(t, NULL);
    rc = fs_name_create_inode(t, create, directory, &n);
    if (rc != 0)
        return rc;
    fs_open_files_note_inode(&t->holder->open_files, t->client, n->id);
    if (present == NULL && directory->inode->links != 0)
        return fs_name_add(t, directory, name, n);
    rc = present != NULL ? keep_beside(t, directory, name, n) : put_in_trash(t, directory, name, n);
    if (rc != 0)
        return rc;
    return report(t, n);
}

/* Sets *out to the file that has got the earlier writes of this backlog to `source`, or to NULL. */
static int find_copy(struct fs_txn *t, const struct fs_node *source, struct fs_node **out)
{
    const Fs__Expectation *own = FS_MESSAGE(Expectation, expectation, .inode = source->row->conflict_copy);

    *out = NULL;
    if (own->inode == 0 || source->row->conflict_period != t->call->period)
        return 0;
    int rc = load(t, own->inode, out);

    if (rc == 0 && !is_as_expected(t, *out, own))
        *out = NULL;
    return rc;
}

/* An empty file beside `source`, with its owner and permissions.  *out stays NULL if their directory has left the trash. */
static int add_copy(struct fs_txn *t, struct fs_node *source, struct fs_node **out)
{
    const Fs__Inode *inode = source->inode;
    /* With an ACL, the bits of the group are a mask, which may exceed the rights of the group. */
    uint32_t mode = S_IFREG | (inode->mode & (inode->has_access_acl ? S_IRWXU : ACCESSPERMS));
    struct fs_node *directory;
    int rc = load(t, source->row->directory, &directory);

    if (rc != 0 || directory == NULL)
        return rc;
    rc = fs_name_new_inode(t, mode, out);
    if (rc != 0)
        return rc;
    (*out)->inode->subvolume = inode->subvolume;
    (*out)->inode->uid = inode->uid;
    (*out)->inode->gid = inode->gid;
    source->row->conflict_copy = (*out)->id;
    source->row->conflict_period = t->call->period;
    fs_node_save(t, source);
    return keep_beside(t, directory, fs_bytes(source->row->name), *out);
}

static int apply_commit(struct fs_txn *t)
{
    const Fs__Commit *commit = t->call->commit;
    struct fs_node *n, *copy = NULL;
    int rc = load(t, commit->inode, &n);

    if (rc != 0)
        return rc;
    if (is_as_expected(t, n, t->call->expected))
        return fs_file_commit(t, commit, n->id);
    if (n != NULL && S_ISREG(n->inode->mode)) {
        rc = find_copy(t, n, &copy);
        if (rc == 0 && copy == NULL && commit->n_extents != 0)
            rc = add_copy(t, n, &copy);
    }
    if (rc == 0 && copy != NULL)
        rc = fs_file_commit(t, commit, copy->id);
    if (rc != 0)
        return rc;
    return report(t, copy);
}

static void note_closed(const struct fs_txn *t, struct fs_node *n)
{
    if (n != NULL)
        n->is_closed = n->id == t->call->closed_inode;
}

/* An earlier call of the backlog that was skipped may have left an entry in a directory. */
static int apply_unlink(struct fs_txn *t)
{
    const Fs__Unlink *unlink = t->call->unlink;
    struct fs_node *directory, *n;
    int rc = find(t, unlink->directory, unlink->name, &directory, &n);

    if (rc != 0)
        return rc;
    if (!is_as_expected(t, n, t->call->expected))
        return report(t, NULL);
    note_closed(t, n);
    rc = fs_serve_unlink(t);
    return rc == ENOTEMPTY ? report(t, NULL) : rc;
}

/* If the file that it should replace is gone, the rename loses nothing, and goes on. */
static int apply_rename(struct fs_txn *t)
{
    const Fs__Rename *rename = t->call->rename;
    const Fs__Expectation *target = t->call->expected_target;
    struct fs_node *from, *n, *to, *replaced;
    int rc = find(t, rename->directory, rename->name, &from, &n);

    if (rc == 0)
        rc = find(t, rename->new_directory, rename->new_name, &to, &replaced);
    if (rc != 0)
        return rc;
    if (to == NULL || to->inode->links == 0 || !is_as_expected(t, n, t->call->expected))
        return report(t, NULL);
    if (replaced != NULL && (target == NULL || !is_as_expected(t, replaced, target)))
        return report(t, NULL);
    note_closed(t, n);
    note_closed(t, replaced);
    rc = fs_serve_rename(t);
    if (rc == ENOTEMPTY || rc == EINVAL || rc == ELOOP) /* the last two: another client has moved the target below the directory */
        return report(t, NULL);
    return rc;
}

int fs_apply_buffered_call(struct fs_txn *t)
{
    switch (t->call->op_case) {
    case FS__CALL__OP_CREATE:
        return apply_create(t);
    case FS__CALL__OP_COMMIT:
        return apply_commit(t);
    case FS__CALL__OP_UNLINK:
        return apply_unlink(t);
    default:
        return apply_rename(t);
    }
}
