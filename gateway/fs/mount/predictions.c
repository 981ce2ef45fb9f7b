/* Repeats the rules of gateway/fs/store/names.c and files.c for the plain cases.  Every error is left to the holder. */
#include "gateway/fs/mount/predictions.h"

#include <stdlib.h>

#include "gateway/fs/mount/destinations.h"
#include "gateway/fs/mount/periods.h"
#include "gateway/fs/mount/vnodes.h"
#include "needle/check.h"

#define BUFFERED_WRITES_MAX 16u /* of one file in a row; only the result of an ordinary commit says when it is due for cleaning */

static struct bytes text_of(ProtobufCBinaryData name)
{
    return bytes_of(name.data, name.len);
}

/* ---- what the leases cover ---- */

/* The cache lacks the effect of such a change, and a Batch could overtake it. */
static bool has_running_change(const struct mount *m, uint64_t id)
{
    const struct operation *op;

    LIST_FOREACH (op, &m->operations, link)
        if (op->changes_files && op->is_past_backlog && (op->subjects[0] == id || op->subjects[1] == id))
            return true;
    return false;
}

/* NULL unless the cache has the newest state of the inode, which has a name. */
static struct vnode *find_settled(struct mount *m, uint64_t id)
{
    struct vnode *v = vnode_find(m, id);

    return v != NULL && v->is_current && v->links != 0 && !has_running_change(m, id) ? v : NULL;
}

static struct vnode *own_directory(struct prediction *p, uint64_t id)
{
    struct mount *m = p->op->mount;
    const struct cached_directory *d = period_find_leased(m, id);
    struct vnode *v = d != NULL ? find_settled(m, id) : NULL;

    if (v == NULL || period_covers(m, d))
        return v;
    p->shared_directory = id;
    return NULL;
}

static struct vnode *own_inode(struct prediction *p, uint64_t id)
{
    struct vnode *v = find_settled(p->op->mount, id);

    if (v == NULL || v->id == v->subvolume || v->id == FS_ROOT_ID || (!S_ISDIR(v->mode) && v->links != 1))
        return NULL;
    if (own_directory(p, v->home) == NULL)
        return NULL;
    return S_ISDIR(v->mode) ? own_directory(p, id) : v;
}

bool prediction_covers_file(struct operation *op, const struct vnode *v)
{
    struct prediction p = {.op = op};

    return S_ISREG(v->mode) && own_inode(&p, v->id) != NULL;
}

static struct cached_directory *names_of(const struct prediction *p, const struct vnode *directory)
{
    return directory_cache_find(&p->op->mount->directories, directory->id);
}

static bool is_free(const struct prediction *p, const struct vnode *directory, ProtobufCBinaryData name)
{
    const struct cached_directory *d = names_of(p, directory);

    return name.len != 0 && name.len <= FS_NAME_MAX && cached_directory_knows(d, text_of(name)) &&
           cached_directory_id_of(d, text_of(name)) == 0;
}

static struct vnode *own_child(struct prediction *p, const struct vnode *directory, ProtobufCBinaryData name)
{
    struct vnode *v = own_inode(p, cached_directory_id_of(names_of(p, directory), text_of(name)));

    return v != NULL && v->home == directory->id ? v : NULL;
}

/* The holder must hear of an open file without a name at once, and the cache can show only an empty directory to be empty. */
static bool may_remove(const struct prediction *p, const struct vnode *v)
{
    if (!S_ISDIR(v->mode))
        return v->file == NULL;
    const struct cached_directory *d = names_of(p, v);

    return d->is_complete && d->count == 0;
}

static Fs__Expectation *expect(const struct vnode *v, Fs__Expectation *out)
{
    *out = *FS_MESSAGE(Expectation, expectation, .inode = v->id, .version = v->version);
    return out;
}

/* ---- changing the cache ---- */

static void change(const struct prediction *p, struct vnode *v)
{
    vnode_predict(p->op->mount, v, p->op->time);
}

static void change_directory(const struct prediction *p, struct vnode *directory)
{
    change(p, directory);
    directory->mtime = p->op->time;
}

static void attach(const struct prediction *p, struct vnode *directory, ProtobufCBinaryData name)
{
    struct vnode *v = p->subject;

    change_directory(p, directory);
    directory->links += S_ISDIR(v->mode);
    v->home = directory->id;
    directory_cache_add_own(&p->op->mount->directories, names_of(p, directory), text_of(name), v->id, v->mode & S_IFMT);
}

static void detach(const struct prediction *p, ProtobufCBinaryData name)
{
    change_directory(p, p->directory);
    p->directory->links -= S_ISDIR(p->subject->mode);
    directory_cache_remove(&p->op->mount->directories, names_of(p, p->directory), text_of(name));
}

/* ---- Create ---- */

static bool is_plain(const Fs__Create *create)
{
    if ((create->mode & ~(uint32_t)(S_IFMT | ALLPERMS)) != 0)
        return false;
    if (S_ISLNK(create->mode))
        return create->target.len != 0 && create->target.len <= FS_TARGET_MAX;
    return (S_ISREG(create->mode) || S_ISDIR(create->mode)) && create->target.len == 0;
}

static bool check_create(struct prediction *p, Fs__Create *create)
{
    struct mount *m = p->op->mount;

    create->id = period_next_id(m);
    if (create->id == 0 || !is_plain(create))
        return false;
    p->directory = own_directory(p, create->directory);
    if (p->directory == NULL || p->directory->has_default_acl || !is_free(p, p->directory, create->name))
        return false;
    if (destination_of_subvolume(m, p->directory->subvolume) == NULL)
        return false;
    if ((p->directory->mode & S_ISGID) != 0) /* the directory may lose that bit before a late call arrives */
        create->gid = p->directory->gid;
    p->subject = vnode_find_or_add(m, create->id);
    return p->subject != NULL && p->subject->mode == 0;
}

static void lease_new_directory(struct mount *m, const struct vnode *v)
{
    struct cached_directory *d = directory_cache_add(&m->directories, v->id, v->version);

    if (d == NULL)
        return;
    d->is_complete = true;
    d->exclusive_period = m->period.number;
}

static void apply_create(const struct prediction *p, const Fs__Create *create)
{
    struct mount *m = p->op->mount;
    struct vnode *v = p->subject;

    m->period.last_id = v->id;
    v->mode = create->mode;
    v->uid = create->uid;
    v->gid = create->gid;
    v->links = 1;
    v->size = create->target.len;
    v->atime = p->op->time;
    v->mtime = p->op->time;
    v->subvolume = p->directory->subvolume;
    v->is_current = true;
    if (S_ISREG(v->mode))
        v->destination = destination_of_subvolume(m, v->subvolume);
    if (S_ISDIR(v->mode)) {
        v->mode |= p->directory->mode & S_ISGID;
        v->links = 2;
        v->size = FS_BLOCK_BYTES;
        v->parent = p->directory->id;
        lease_new_directory(m, v);
    }
    attach(p, p->directory, create->name);
}

/* ---- Commit ---- */

static uint64_t offset_of(const Fs__Extent *e, uint64_t size)
{
    return e->appends ? size : e->offset;
}

/* A commit that replaces extents may turn out to be too large for a transaction, and only its file's batches can be halved. */
static bool only_extends(const struct vnode *v, const Fs__Commit *commit)
{
    uint64_t size = v->size;

    for (size_t i = 0; i < commit->n_extents; i++) {
        uint64_t offset = offset_of(commit->extents[i], size);

        if (offset < size || offset + commit->extents[i]->length > FS_FILE_BYTES_MAX)
            return false;
        size = offset + commit->extents[i]->length;
    }
    return true;
}

static bool may_buffer_write(const struct vnode *v, const Fs__Commit *commit)
{
    if (v->buffered_writes == BUFFERED_WRITES_MAX || v->file->cleaning != NULL)
        return false;
    return only_extends(v, commit);
}

static bool check_commit(struct prediction *p, const Fs__Commit *commit)
{
    struct vnode *v = own_inode(p, commit->inode);

    p->shared_directory = 0; /* a host that only appends to a log must not take the directory from its readers */
    p->subject = v;
    if (v == NULL || commit->diversion != NULL || (v->has_access_acl && (commit->attributes->mask & FS_SET_MODE) != 0))
        return false;
    return commit->n_extents == 0 || may_buffer_write(v, commit);
}

/* Programs such as pip read what they have just written, and the kernel does not keep a last page that is not full. */
static void keep_first_layout(struct mount *m, struct vnode *v, const Fs__Commit *commit)
{
    const Fs__Layout *layout =
        FS_MESSAGE(Layout, layout, .end = FS_FILE_BYTES_MAX, .extents = commit->extents, .n_extents = commit->n_extents);
    struct file_layout *decoded;

    if (commit->n_needles == 0 && file_layout_decode(layout, 0, &decoded) == 0)
        vnode_add_layout(m, v, decoded);
}

static void apply_extents(struct mount *m, struct vnode *v, const Fs__Commit *commit)
{
    vnode_drop_layouts(m, v);
    if (v->size == 0)
        keep_first_layout(m, v, commit);
    for (size_t i = 0; i < commit->n_extents; i++) {
        v->size = offset_of(commit->extents[i], v->size) + commit->extents[i]->length;
        v->live_bytes += commit->extents[i]->length;
    }
    v->greatest_size = max_u64(v->greatest_size, v->size);
    v->buffered_writes++;
}

static void apply_commit(const struct prediction *p, const Fs__Commit *commit)
{
    const Fs__Attributes *a = commit->attributes;
    struct vnode *v = p->subject;

    if (commit->n_extents != 0)
        apply_extents(p->op->mount, v, commit);
    if ((a->mask & FS_SET_MODE) != 0)
        v->mode = (v->mode & S_IFMT) | a->mode;
    if ((a->mask & FS_SET_UID) != 0)
        v->uid = a->uid;
    if ((a->mask & FS_SET_GID) != 0)
        v->gid = a->gid;
    if ((a->mask & FS_SET_ATIME) != 0)
        v->atime = (struct timespec){.tv_sec = a->atime_s, .tv_nsec = a->atime_ns};
    if ((a->mask & FS_SET_MTIME) != 0)
        v->mtime = (struct timespec){.tv_sec = a->mtime_s, .tv_nsec = a->mtime_ns};
}

/* ---- Unlink ---- */

static bool check_unlink(struct prediction *p, const Fs__Unlink *unlink)
{
    p->directory = own_directory(p, unlink->directory);
    if (p->directory != NULL)
        p->subject = own_child(p, p->directory, unlink->name);
    if (p->subject == NULL || S_ISDIR(p->subject->mode) != unlink->is_directory || !may_remove(p, p->subject))
        return false;
    p->call->closed_inode = p->subject->file == NULL ? p->subject->id : 0;
    return true;
}

static void apply_unlink(const struct prediction *p, const Fs__Unlink *unlink)
{
    detach(p, unlink->name);
    p->subject->links = 0;
    directory_cache_drop(&p->op->mount->directories, p->subject->id);
}

/* ---- Rename ---- */

static bool check_replaced(struct prediction *p, const Fs__Rename *rename)
{
    if (rename->no_replace || S_ISDIR(p->subject->mode))
        return false;
    p->replaced = own_child(p, p->new_directory, rename->new_name);
    if (p->replaced == NULL || p->replaced == p->subject || S_ISDIR(p->replaced->mode) || !may_remove(p, p->replaced))
        return false;
    p->call->expected_target = expect(p->replaced, &p->expected_target);
    p->call->closed_inode = p->replaced->id;
    return true;
}

/* Only the holder knows whether a directory would move below itself. */
static bool check_rename(struct prediction *p, const Fs__Rename *rename)
{
    if (rename->exchanges || rename->whiteout != NULL)
        return false;
    p->directory = own_directory(p, rename->directory);
    if (p->directory != NULL)
        p->subject = own_child(p, p->directory, rename->name);
    if (p->subject == NULL || (S_ISDIR(p->subject->mode) && rename->new_directory != rename->directory))
        return false;
    p->new_directory = own_directory(p, rename->new_directory);
    if (p->new_directory == NULL || p->new_directory->subvolume != p->directory->subvolume)
        return false;
    p->call->closed_inode = 0;
    return is_free(p, p->new_directory, rename->new_name) || check_replaced(p, rename);
}

/* The new name goes first, because an incomplete directory may no longer know it without the old one. */
static void apply_rename(const struct prediction *p, const Fs__Rename *rename)
{
    attach(p, p->new_directory, rename->new_name);
    detach(p, rename->name);
    if (p->replaced == NULL)
        return;
    change(p, p->replaced);
    p->replaced->links = 0;
}

/* ---- any change ---- */

static bool check_op(struct prediction *p)
{
    Fs__Call *call = p->call;

    switch (call->op_case) {
    case FS__CALL__OP_CREATE:
        return check_create(p, call->create);
    case FS__CALL__OP_COMMIT:
        return check_commit(p, call->commit);
    case FS__CALL__OP_UNLINK:
        return check_unlink(p, call->unlink);
    case FS__CALL__OP_RENAME:
        return check_rename(p, call->rename);
    default:
        return false;
    }
}

bool prediction_check(struct prediction *p)
{
    if (!check_op(p))
        return false;
    if (p->call->op_case != FS__CALL__OP_CREATE)
        p->call->expected = expect(p->subject, &p->expected);
    if (p->call->op_case == FS__CALL__OP_UNLINK || p->call->op_case == FS__CALL__OP_RENAME)
        p->call->user = operation_user(p->op);
    p->call->time_s = p->op->time.tv_sec;
    p->call->time_ns = (uint32_t)p->op->time.tv_nsec;
    return true;
}

void prediction_apply(const struct prediction *p)
{
    const Fs__Call *call = p->call;

    change(p, p->subject);
    if (call->op_case == FS__CALL__OP_CREATE)
        apply_create(p, call->create);
    else if (call->op_case == FS__CALL__OP_COMMIT)
        apply_commit(p, call->commit);
    else if (call->op_case == FS__CALL__OP_UNLINK)
        apply_unlink(p, call->unlink);
    else
        apply_rename(p, call->rename);
    directory_cache_trim(&p->op->mount->directories);
}
