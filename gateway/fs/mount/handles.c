/* Opens and releases handles.  An open calls the holder unless a lease covers the inode, and so knows whether the kernel has
 * reached the inode by a name that is outdated, or has outdated pages of it. */
#include "gateway/fs/mount/handles.h"

#include <fcntl.h>
#include <stdlib.h>

#include "gateway/fs/base/injected_bugs.h"
#include "gateway/fs/mount/commits.h"
#include "gateway/fs/mount/destinations.h"
#include "gateway/fs/mount/directories.h"
#include "gateway/fs/mount/export.h"
#include "gateway/fs/mount/held_writes.h"
#include "gateway/fs/mount/listing.h"
#include "gateway/fs/mount/lock_owners.h"
#include "gateway/fs/mount/locks.h"
#include "gateway/fs/mount/needle_read.h"
#include "gateway/fs/mount/pace.h"
#include "gateway/fs/mount/permissions.h"
#include "gateway/fs/mount/predictions.h"
#include "gateway/fs/mount/sharing.h"
#include "gateway/fs/mount/vnodes.h"
#include "needle/array.h"
#include "needle/check.h"

#define FIRST_EXTENTS     64u
#define ACCESS_RECHECK_MS 2000u /* after a change of permissions; by then the kernel's attributes have expired */
#define NEW_FILE_MS       1000u /* within which a program such as tar has given a file its attributes */
#define OPEN_FOR_EXEC     0x20  /* the kernel's __FMODE_EXEC */

struct opening {
    struct operation op;
    int flags;
    uint64_t arrived_ms;
    uint64_t closed_notices; /* of the mount, at that time */
    operation_step *joined;  /* what follows join_writers() */
    bool may_be_repeated;    /* by the kernel, after ESTALE */
    uint32_t name_hash;
    struct entry_name name; /* of a new file */
    struct name_change change;
};

/* ---- the kernel's second attempt ---- */

static struct retrying_thread *find_retrying(struct mount *m, uint32_t thread)
{
    for (uint32_t i = 0; i < m->retrying_count; i++)
        if (m->retrying[i].thread == thread)
            return &m->retrying[i];
    return NULL;
}

/* The kernel looks a name up once more after it has failed to revalidate it, and another host may have created it in between. */
void handles_note_lookup(struct mount *m, uint32_t thread, uint32_t name_hash, bool is_absent)
{
    struct retrying_thread *t = find_retrying(m, thread);

    if (t == NULL)
        return;
    if (is_absent || t->absent_name_hash == name_hash)
        t->has_seen_absence = is_absent;
    t->absent_name_hash = is_absent ? name_hash : 0;
}

static void remove_retrying(struct mount *m, struct retrying_thread *t)
{
    m->retrying_count--;
    *t = m->retrying[m->retrying_count];
}

void handles_forget_retries(struct mount *m, uint64_t before_ms)
{
    for (uint32_t i = m->retrying_count; i-- > 0;)
        if (m->retrying[i].since_ms < before_ms)
            remove_retrying(m, &m->retrying[i]);
}

/* The kernel repeats an open only once, and a thread without an id cannot be recognized the second time. */
static bool is_first_attempt(struct mount *m, uint32_t thread, bool creates)
{
    struct retrying_thread *t = find_retrying(m, thread);
    bool is_first = t == NULL || (t->has_seen_absence && !creates);

    if (t != NULL)
        remove_retrying(m, t);
    return is_first && thread != 0;
}

/* Returns whether it has ended the operation. */
static bool ask_for_repetition(struct opening *o)
{
    struct mount *m = o->op.mount;

    if (!o->may_be_repeated || !ARRAY_RESERVE(m->retrying, m->retrying_cap, m->retrying_count + 1))
        return false;
    m->retrying[m->retrying_count++] = (struct retrying_thread){.thread = o->op.request->thread, .since_ms = mount_now_ms(m)};
    operation_end(&o->op, ESTALE);
    return true;
}

/* ---- opening ---- */

static bool writes(int flags)
{
    return (flags & O_ACCMODE) != O_RDONLY;
}

static bool caches_io(const struct mount_handle *h)
{
    return S_ISREG(h->vnode->mode) && !h->bypasses_pages;
}

static bool uses_pages(const struct mount_handle *h)
{
    return caches_io(h) || h->may_be_mapped;
}

/* The holder orders appends, and the clients of an NFS server have caches of their own. */
static bool overwrites(const struct opening *o)
{
    return writes(o->flags) && (o->flags & O_APPEND) == 0 && export_server_of(o->op.mount, o->op.request) == NFS_SERVER_NONE;
}

static void count_pages(const struct mount_handle *h)
{
    h->vnode->file->paged_handles += uses_pages(h);
    h->vnode->file->cached_io_handles += caches_io(h);
}

static void uncount_pages(const struct mount_handle *h)
{
    h->vnode->file->paged_handles -= uses_pages(h);
    h->vnode->file->cached_io_handles -= caches_io(h);
}

/* The operation has one reference to the handle, and its caller the other. */
static int add_handle(struct opening *o, struct vnode *v)
{
    if (writes(o->flags) && lock_owners_fence(o->op.mount, o->op.request->thread))
        return EIO;
    struct mount_handle *h = calloc(1, sizeof *h);

    if (h == NULL || vnode_ref(o->op.mount, v) != 0) {
        free(h);
        return ENOMEM;
    }
    *h = (struct mount_handle){.vnode = v, .references = 2, .is_writable = writes(o->flags), .thread = o->op.request->thread};
    h->appends = h->is_writable && (o->flags & O_APPEND) != 0;
    h->bypasses_pages = h->appends;
    h->overwrites = overwrites(o);
    h->is_shared = h->is_writable && export_server_of(o->op.mount, o->op.request) != NFS_SERVER_NONE;
    h->may_be_mapped = (o->flags & O_ACCMODE) == O_RDWR;
    TAILQ_INIT(&h->read_ahead.ranges);
    LIST_INSERT_HEAD(&v->file->handles, h, link);
    v->file->open_handles++;
    count_pages(h);
    if (h->overwrites)
        sharing_add_handle(o->op.mount, v->file);
    if (v->links == 0)
        vnode_report_unnamed(o->op.mount, v);
    o->op.handle = h;
    if (o->op.vnode == NULL)
        operation_use_vnode(&o->op, v);
    return 0;
}

/* A write through the pages may keep one locked while it waits for the other writers, whose own writes wait for its invalidation.
 */
static void on_writers_joined(struct operation *op)
{
    if (op->vnode->file->has_other_writers && op->request->maps_any_handle) {
        uncount_pages(op->handle);
        op->handle->bypasses_pages = true;
        count_pages(op->handle);
    }
    CONTAINER_OF(op, struct opening, op)->joined(op);
}

/* Resumes an open that has its handle, at once unless the handle overwrites and another mount may do so too. */
static void join_writers(struct opening *o, bool has_others, operation_step *resume)
{
    o->joined = resume;
    if (o->op.handle->overwrites && (has_others || o->closed_notices != o->op.mount->closed_notices))
        sharing_await_writers(&o->op, on_writers_joined);
    else
        resume(&o->op);
}

static void end_opened(struct operation *op)
{
    op->request->handle = op->handle;
    op->request->bypasses_pages = op->handle->bypasses_pages;
    op->request->keeps_pages = op->vnode->has_known_pages;
    operation_end(op, 0);
}

static uint32_t needed_rights(int flags)
{
    uint32_t needed = 0;

    if ((flags & OPEN_FOR_EXEC) != 0)
        needed = X_OK;
    else if ((flags & O_ACCMODE) != O_WRONLY)
        needed = R_OK;
    if (writes(flags) || (flags & O_TRUNC) != 0)
        needed |= W_OK;
    return needed;
}

/* The kernel may have checked old permissions: it discards the attributes of a response that a write or an invalidation has
 * overtaken, and it looks no name up for a bind mount of a file, or for /proc/self/fd. */
static bool has_just_lost_access(const struct opening *o, const struct vnode *v)
{
    uint64_t changed_ms = v->file != NULL ? v->file->access_changed_ms : 0;

    if (changed_ms == 0 || o->arrived_ms >= changed_ms + ACCESS_RECHECK_MS)
        return false;
    return permissions_check_access(&o->op, v, needed_rights(o->flags)) != 0;
}

static void await_pages(struct operation *op)
{
    operation_await_invalidation(op, end_opened);
}

/* Adds the handle to an inode that is known to be the newest.  Returns false if it has ended the operation instead. */
static bool admit(struct opening *o, int error, struct vnode *v)
{
    struct mount *m = o->op.mount;
    bool is_outdated = m->outdated_until_ms > o->arrived_ms && !INJECTED(FS_BUG_OPENS_OLD_NAME);

    if ((is_outdated || error == ESTALE) && ask_for_repetition(o))
        return false;
    if (error == 0 && m->export != NULL && v->links == 0) /* the client then looks the name up again */
        error = ESTALE;
    if (error == 0 && has_just_lost_access(o, v))
        error = EACCES;
    if (error == 0)
        error = add_handle(o, v);
    if (error != 0)
        operation_end(&o->op, error);
    return error == 0;
}

static void await_kernel(struct operation *op)
{
    if (INJECTED(FS_BUG_NO_INVALIDATION))
        end_opened(op);
    else
        commits_await_size(op, await_pages);
}

static void on_opened(struct operation *op, const struct outcome *outcome)
{
    struct opening *o = CONTAINER_OF(op, struct opening, op);
    struct file_layout *layout;

    if (!admit(o, outcome->error, outcome->vnode))
        return;
    if (file_layout_decode(outcome->result->layout, 0, &layout) == 0)
        vnode_keep_layout(op->mount, op->vnode, outcome->result->inodes[0]->version, outcome->result->feed, layout);
    join_writers(o, outcome->result->has_other_writers, await_kernel);
}

static struct opening *begin_opening(struct mount *m, struct mount_request *r, int flags, bool creates)
{
    struct opening *o = operation_new(m, r, sizeof *o);

    if (o == NULL)
        return NULL;
    leased_names_note_request(&m->names, r->thread);
    o->flags = flags;
    o->arrived_ms = mount_now_ms(m);
    o->closed_notices = m->closed_notices;
    o->may_be_repeated = m->export == NULL && is_first_attempt(m, r->thread, creates);
    if ((creates || writes(flags)) && (m->options.rejects_changes || m->is_snapshot)) {
        operation_end(&o->op, EROFS);
        return NULL;
    }
    return o;
}

/* An NFS server opens a directory for each part of a listing.  Its lease protects all that the call would check. */
static bool may_open_from_cache(const struct opening *o, const struct vnode *v)
{
    const struct mount *m = o->op.mount;

    if (m->export == NULL || !vnode_is_fresh(m, v) || v->links == 0 || writes(o->flags))
        return false;
    return S_ISDIR(v->mode) || listing_is_examining(m, o->op.request->thread, v->id);
}

static void open_from_cache(struct opening *o, struct vnode *v)
{
    int error = add_handle(o, v);

    if (error != 0)
        operation_end(&o->op, error);
    else
        await_pages(&o->op);
}

static bool has_present_destination(const struct mount *m, const struct vnode *v)
{
    return v->destination != NULL && v->destination == destination_of_subvolume(m, v->subvolume);
}

/* Only a result says to which collection the writes go, and brings the ACL for the check of permissions.  Under an
 * exclusive lease, the results of batches keep the collection up to date. */
static bool may_open_under_lease(struct opening *o, const struct vnode *v)
{
    const struct mount *m = o->op.mount;

    if (v == NULL || !vnode_is_covered(m, v))
        return false;
    if (writes(o->flags) && (!has_present_destination(m, v) || !prediction_covers_file(&o->op, v)))
        return false;
    if (writes(o->flags) && m->period.reports_opens && v->version != 0)
        return false;
    return !v->has_access_acl || vnode_acl(m, v).n != 0;
}

void mount_open(struct mount *m, struct mount_request *r, uint64_t id, int flags)
{
    struct opening *o = begin_opening(m, r, flags, false);
    bool wants_extents = (flags & O_ACCMODE) != O_WRONLY && !pace_is_limited(m); /* contents in them would be charged */
    Fs__GetInode *get = FS_MESSAGE(GetInode, get_inode, .inode = id, .extent_limit = wants_extents ? FIRST_EXTENTS : 0);
    Fs__Call *call = FS_CALL(GET_INODE, get_inode, get);
    Fs__Sharing sharing = FS__SHARING__INIT;
    Fs__DirectoryRequest request;

    if (o == NULL)
        return;
    struct vnode *v = vnode_find(m, id);

    if (may_open_from_cache(o, v)) {
        open_from_cache(o, v);
        return;
    }
    if (may_open_under_lease(o, v)) {
        if (admit(o, 0, v))
            await_kernel(&o->op);
        return;
    }
    if (v != NULL && S_ISDIR(v->mode) && directory_cache_find(&m->directories, id) == NULL) /* a listing is likely to follow */
        call->directory_request = directories_ask_for_names(m, id, &request);
    if (v != NULL && vnode_ref(m, v) == 0) /* so that a change of its permissions is noted */
        o->op.vnode = v;
    call->opens = needed_rights(flags);
    call->sharing = overwrites(o) ? &sharing : NULL;
    operation_call(&o->op, call, on_opened);
}

/* ---- creating ---- */

static void end_created(struct operation *op)
{
    op->request->entry = vnode_entry(op->mount, op->vnode);
    op->request->entry.timeout_ms = 0;
    end_opened(op);
}

static void renew_taken_pages(struct operation *op)
{
    vnode_outdate(op->mount, op->vnode);
    operation_await_invalidation(op, end_created);
}

static void on_taken_file_ready(struct operation *op, const struct outcome *outcome)
{
    if (outcome->error == 0 && outcome->result->has_more) {
        operation_send(op);
    } else if (outcome->error == 0) {
        if (op->changes)
            lost_writes_remove(&op->mount->lost, op->vnode->id, 0, FS_FILE_BYTES_MAX);
        sharing_publish(op, false, renew_taken_pages);
    } else {
        mount_release(op->mount, op->handle);
        operation_end(op, outcome->error);
    }
}

static void send_for_taken_file(struct operation *op)
{
    held_writes_yield(op->mount, op->vnode, &(struct mount_attributes){.sets_size = op->changes});
    operation_send(op);
}

/* This may deny more than the kernel would. */
static int add_taken_handle(struct opening *o, struct vnode *v)
{
    if (!S_ISREG(v->mode))
        return S_ISDIR(v->mode) ? EISDIR : EEXIST;
    if (permissions_check_strictly(&o->op, v, needed_rights(o->flags)) != 0)
        return EACCES;
    return add_handle(o, v);
}

static void prepare_taken_file(struct operation *op)
{
    struct opening *o = CONTAINER_OF(op, struct opening, op);
    const struct vnode *v = op->vnode;
    Fs__Attributes attributes = commits_encode_attributes(&(struct mount_attributes){.mask = FS_SET_MTIME, .mtime = o->op.time});
    Fs__Resize *truncation = FS_MESSAGE(Resize, resize, .inode = v->id, .attributes = &attributes);
    Fs__Call *opening = FS_CALL(GET_INODE, get_inode, FS_MESSAGE(GetInode, get_inode, .inode = v->id));

    opening->opens = needed_rights(o->flags);
    operation_prepare(&o->op, (o->flags & O_TRUNC) != 0 ? FS_CALL(RESIZE, resize, truncation) : opening, on_taken_file_ready);
    commits_await(&o->op, send_for_taken_file);
}

/* Another host has created the file since the lookup, and the kernel would not try again.  It believes that the file is new, so it
 * neither checks the permissions nor truncates. */
static void open_taken_file(struct opening *o, struct vnode *v)
{
    int error = add_taken_handle(o, v);

    if (error != 0) {
        operation_end(&o->op, error);
        return;
    }
    v->name_hash = o->name_hash;
    join_writers(o, true, prepare_taken_file);
}

/* Another mount may have written the file already, and then the entry is outdated. */
static void end_new_file(struct operation *op)
{
    if (op->vnode->file->has_other_writers || op->vnode->size != 0)
        renew_taken_pages(op);
    else
        end_opened(op);
}

static void on_created(struct operation *op, const struct outcome *outcome)
{
    struct opening *o = CONTAINER_OF(op, struct opening, op);
    bool is_taken = outcome->error == EEXIST && (o->flags & O_EXCL) == 0 && outcome->vnode != NULL;

    directories_end_change(op);
    /* A directory that is gone may have been replaced. */
    if ((is_taken || outcome->error == ENOENT || outcome->error == ESTALE) && ask_for_repetition(o))
        return;
    if (is_taken) {
        open_taken_file(o, outcome->vnode);
        return;
    }
    int error = outcome->error;

    if (error == 0)
        error = add_handle(o, outcome->vnode);
    if (error != 0) {
        operation_end(op, error);
        return;
    }
    op->handle->new_until_ms = mount_now_ms(op->mount) + NEW_FILE_MS;
    op->request->entry =
        vnode_named_entry(op->mount, op->vnode, outcome->result->feed, op->request->thread, o->name.directory, o->name.text);
    join_writers(o, false, end_new_file);
}

void mount_create(struct mount *m, struct mount_request *r, uint64_t directory, const char *name, uint32_t mode, int flags)
{
    struct opening *o = begin_opening(m, r, flags, true);

    if (o == NULL)
        return;
    Fs__Create *create =
        FS_MESSAGE(Create, create, .directory = directory, .name = binary_of(bytes_str(name)),
                   .mode = S_IFREG | (mode & ALLPERMS & ~r->umask), .masked_bits = mode & r->umask, .uid = r->uid, .gid = r->gid);
    Fs__Call *call = FS_CALL(CREATE, create, create);
    Fs__Sharing sharing = FS__SHARING__INIT;

    call->sharing = overwrites(o) ? &sharing : NULL;
    entry_name_set(&o->name, directory, name);
    o->name_hash = vnode_name_hash(directory, name);
    o->change = (struct name_change){.kind = NAME_IS_ADDED, .directory = directory, .name = o->name.text};
    (void)directories_begin_change(&o->op, &o->change, false);
    operation_call(&o->op, call, on_created);
}

/* ---- releasing ---- */

void handle_end(struct mount *m, struct mount_handle *h)
{
    CHECK(!h->is_released);
    h->is_released = true;
    h->vnode->file->open_handles--;
    if (h->vnode->file->open_handles == 0)
        vnode_report_unnamed(m, h->vnode);
    uncount_pages(h);
    if (h->overwrites)
        sharing_remove_handle(h->vnode->file);
    read_ahead_clear(m, &h->read_ahead);
    read_window_end(&h->read_ahead.window, &m->read_account);
    directory_cursor_free(m, h->cursor);
    h->cursor = NULL;
    handle_unref(m, h);
}

void mount_release(struct mount *m, struct mount_handle *h)
{
    if (h->is_writable)
        commits_flush(m, h->vnode);
    locks_end_handle(m, h);
    handle_end(m, h);
}
