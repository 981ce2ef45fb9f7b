/* The operations on names.  Only a lease on the directory saves the call of a lookup: the mount cannot tell the kernel's lookup for
 * an O_EXCL or a mkdir() from any other, and those must not find a name that another host has removed. */
#include <stdio.h>
#include <stdlib.h>

#include "gateway/fs/mount/commits.h"
#include "gateway/fs/mount/directories.h"
#include "gateway/fs/mount/export.h"
#include "gateway/fs/mount/handles.h"
#include "gateway/fs/mount/vnodes.h"
#include "needle/check.h"

struct naming {
    struct operation op;
    uint32_t name_hash;
    struct entry_name name, old_name;
    struct name_change change;
};

static struct naming *begin_naming(struct mount *m, struct mount_request *r, uint64_t directory, const char *name)
{
    if (strlen(name) > FS_NAME_MAX) {
        r->done(r, ENAMETOOLONG);
        return NULL;
    }
    struct naming *n = operation_new(m, r, sizeof *n);

    if (n == NULL)
        return NULL;
    n->name_hash = vnode_name_hash(directory, name);
    entry_name_set(&n->name, directory, name);
    n->change = (struct name_change){.kind = NAME_IS_ADDED, .directory = directory, .name = n->name.text};
    leased_names_note_request(&m->names, r->thread);
    return n;
}

static void respond_entry(struct naming *n, int error, struct vnode *v, const Fs__Feed *feed)
{
    struct operation *op = &n->op;
    struct mount_request *r = op->request;

    if (!op->changes && (error == 0 || error == ENOENT))
        handles_note_lookup(op->mount, r->thread, n->name_hash, error != 0);
    if (error != 0) {
        operation_end(op, error);
        return;
    }
    r->new_parent = v->has_moved ? v->parent : 0;
    v->has_moved = false;
    r->entry = vnode_named_entry(op->mount, v, feed, r->thread, n->name.directory, n->name.text);
    operation_end_with_entry(op, v);
}

static void end_with_entry(struct operation *op, const struct outcome *outcome)
{
    struct vnode *v = outcome->vnode;
    bool is_overtaken = v != NULL && v->last_change > op->seen_change; /* so the name may be gone */

    respond_entry(CONTAINER_OF(op, struct naming, op), outcome->error, v, is_overtaken ? NULL : outcome->result->feed);
}

void mount_lookup(struct mount *m, struct mount_request *r, uint64_t directory, const char *name)
{
    if (m->export != NULL && (strcmp(name, ".") == 0 || strcmp(name, "..") == 0)) {
        export_lookup(m, r, directory, name[1] == '.');
        return;
    }
    struct naming *n = begin_naming(m, r, directory, name);
    Fs__Lookup *lookup = FS_MESSAGE(Lookup, lookup, .directory = directory, .name = binary_of(bytes_str(name)));
    Fs__Call *call = FS_CALL(LOOKUP, lookup, lookup);
    Fs__DirectoryRequest request;
    struct vnode *v;

    if (n == NULL)
        return;
    if (directories_look_up(m, directory, name, &v)) {
        const Fs__Feed feed = vnodes_present_feed(m);

        respond_entry(n, v != NULL ? 0 : ENOENT, v, &feed);
        return;
    }
    call->directory_request = directories_ask_for_names(m, directory, &request);
    operation_call(&n->op, call, end_with_entry);
}

void mount_make(struct mount *m, struct mount_request *r, uint64_t directory, const char *name, uint32_t mode, uint32_t device,
                const char *target)
{
    struct naming *n = begin_naming(m, r, directory, name);

    if (n == NULL)
        return;
    Fs__Create *create = FS_MESSAGE(Create, create, .directory = directory, .name = binary_of(bytes_str(name)),
                                    .mode = mode & ~r->umask, .masked_bits = mode & r->umask, .uid = r->uid, .gid = r->gid,
                                    .device = device, .target = binary_of(target != NULL ? bytes_str(target) : BYTES_NONE));

    (void)directories_begin_change(&n->op, &n->change, false);
    operation_call(&n->op, FS_CALL(CREATE, create, create), end_with_entry);
}

static void end_with_success(struct operation *op)
{
    operation_end(op, 0);
}

/* If an open file has lost its name, the next write must not take the room that the result's usage shows. */
static void end_removal(struct operation *op, const struct outcome *outcome)
{
    if (outcome->error != 0)
        operation_end(op, outcome->error);
    else
        operation_await_unnamed(op, end_with_success);
}

void mount_unlink(struct mount *m, struct mount_request *r, uint64_t directory, const char *name, bool is_directory)
{
    struct naming *n = begin_naming(m, r, directory, name);
    Fs__Unlink *unlink =
        FS_MESSAGE(Unlink, unlink, .directory = directory, .name = binary_of(bytes_str(name)), .is_directory = is_directory);
    Fs__Call *call = FS_CALL(UNLINK, unlink, unlink);

    if (n == NULL)
        return;
    n->change.kind = NAME_IS_REMOVED;
    call->closed_inode = directories_begin_change(&n->op, &n->change, true);
    operation_call(&n->op, call, end_removal);
}

/* ---- new names for a file ----
 * Programs publish a file by giving it its final name, so its buffered writes are committed first. */

void mount_link(struct mount *m, struct mount_request *r, uint64_t id, uint64_t directory, const char *name)
{
    struct naming *n = begin_naming(m, r, directory, name);
    Fs__Link *link = FS_MESSAGE(Link, link, .inode = id, .directory = directory, .name = binary_of(bytes_str(name)));

    if (n == NULL)
        return;
    n->change.inode = id; /* it gets another home */
    (void)directories_begin_change(&n->op, &n->change, false);
    operation_prepare(&n->op, FS_CALL(LINK, link, link), end_with_entry);
    commits_await_inode(&n->op, id, operation_send);
}

static bool may_be_renamed(const struct naming *n, const struct vnode *v)
{
    return name_change_may_rename(&n->change, v->links, v->name_hash);
}

static void on_renamed(struct operation *op, const struct outcome *outcome)
{
    const struct naming *n = CONTAINER_OF(op, struct naming, op);

    for (size_t i = 0; outcome->error == 0 && i < outcome->result->n_inodes; i++) {
        struct vnode *v = vnode_find(op->mount, outcome->result->inodes[i]->id);

        if (i == 0)
            leased_names_rename(&op->mount->names, op->request->thread, v->id, &n->old_name, &n->name);
        else /* it may have been exchanged */
            leased_names_rename(&op->mount->names, op->request->thread, v->id, &n->name, &n->old_name);
        if (i == 0) {
            v->name_hash = n->name_hash;
            v->has_moved = false;
        } else if (v->name_hash == n->name_hash) {
            v->name_hash = n->change.old_name_hashes[0];
        }
    }
    end_removal(op, outcome);
}

/* Waits for the open files one after the other, in the order of their ids. */
static void commit_next_source(struct operation *op)
{
    const struct naming *n = CONTAINER_OF(op, struct naming, op);
    uint64_t after = op->vnode != NULL ? op->vnode->id : 0;
    uint64_t next = UINT64_MAX;
    const struct open_file *f;

    LIST_FOREACH (f, &op->mount->files, link)
        if (f->vnode->id > after && vnode_is_dirty(f->vnode) && may_be_renamed(n, f->vnode))
            next = min_u64(next, f->vnode->id);
    vnode_unref(op->mount, op->vnode);
    op->vnode = NULL;
    if (next == UINT64_MAX)
        operation_send(op);
    else
        commits_await_inode(op, next, commit_next_source);
}

void mount_rename(struct mount *m, struct mount_request *r, uint64_t directory, const char *name, uint64_t new_directory,
                  const char *new_name, unsigned flags)
{
    if ((flags & ~(unsigned)(RENAME_NOREPLACE | RENAME_EXCHANGE | RENAME_WHITEOUT)) != 0) {
        r->done(r, EINVAL);
        return;
    }
    struct naming *n = begin_naming(m, r, new_directory, new_name);
    Fs__Rename *rename = FS_MESSAGE(Rename, rename, .directory = directory, .name = binary_of(bytes_str(name)),
                                    .new_directory = new_directory, .new_name = binary_of(bytes_str(new_name)),
                                    .no_replace = (flags & RENAME_NOREPLACE) != 0, .exchanges = (flags & RENAME_EXCHANGE) != 0);
    Fs__Whiteout *whiteout = FS_MESSAGE(Whiteout, whiteout, .name = rename->name, .uid = r->uid, .gid = r->gid);
    bool keeps_old_name = (flags & (RENAME_EXCHANGE | RENAME_WHITEOUT)) != 0; /* for another inode */

    if (n == NULL)
        return;
    if ((flags & RENAME_WHITEOUT) != 0) {
        rename->whiteout = whiteout;
        rename->name = binary_of(BYTES_NONE);
    }
    entry_name_set(&n->old_name, directory, name);
    n->change.old_name_hashes[0] = vnode_name_hash(directory, name);
    n->change.old_name_hashes[1] = keeps_old_name ? n->name_hash : n->change.old_name_hashes[0];
    n->change.kind = keeps_old_name ? NAMES_ARE_EXCHANGED : NAME_IS_MOVED;
    n->change.old_directory = directory;
    n->change.old_name = n->old_name.text;
    Fs__Call *call = FS_CALL(RENAME, rename, rename);

    call->closed_inode = directories_begin_change(&n->op, &n->change, !keeps_old_name);
    operation_prepare(&n->op, call, on_renamed);
    commit_next_source(&n->op);
}
