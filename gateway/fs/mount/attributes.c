/* The operations on an inode's attributes, size and xattrs. */
#include <fcntl.h>
#include <sys/xattr.h>

#include "gateway/fs/mount/claims.h"
#include "gateway/fs/mount/commits.h"
#include "gateway/fs/mount/export.h"
#include "gateway/fs/mount/held_writes.h"
#include "gateway/fs/mount/lock_owners.h"
#include "gateway/fs/mount/permissions.h"
#include "gateway/fs/mount/private_pages.h"
#include "gateway/fs/mount/privileges.h"
#include "gateway/fs/mount/sharing.h"
#include "gateway/fs/mount/vnodes.h"
#include "gateway/fs/mount/writers.h"
#include "needle/check.h"

#define SPACE_BLOCK_BYTES  4096u
#define UNKNOWN_ROOM_BYTES (UINT64_C(1) << 50)
#define FREE_INODES        (UINT64_C(1) << 31) /* without a quota */
#define SETS_ACCESS        ((uint32_t)(FS_SET_MODE | FS_SET_UID | FS_SET_GID))

static void get_inode(struct mount *m, struct mount_request *r, uint64_t id, operation_result *on_result)
{
    struct operation *op = operation_new(m, r, sizeof *op);

    if (op != NULL)
        operation_call(op, FS_CALL(GET_INODE, get_inode, FS_MESSAGE(GetInode, get_inode, .inode = id)), on_result);
}

/* Returns the vnode if it can serve a request.  Such a use keeps the polls going too. */
static struct vnode *find_fresh(struct mount *m, uint64_t id)
{
    struct vnode *v = vnode_find(m, id);

    m->used_ms = mount_now_ms(m);
    return vnode_is_fresh(m, v) ? v : NULL;
}

static void end_with_cached(struct operation *op, struct vnode *v)
{
    op->request->entry = vnode_shown_entry(op->mount, v);
    operation_end_with_entry(op, v);
}

/* The kernel asks for attributes before it denies access, which another host may just have permitted. */
static bool may_precede_denial(const struct mount *m, const struct mount_request *r, const struct vnode *v)
{
    return r->uid != 0 && v->file == NULL && vnode_lease_ms(m, v) == 0;
}

void mount_get_attributes(struct mount *m, struct mount_request *r, uint64_t id)
{
    struct vnode *exported = m->export != NULL ? vnode_find(m, id) : NULL;
    struct vnode *v = find_fresh(m, id);

    if (exported != NULL && S_ISREG(exported->mode)) {
        export_get_attributes(m, r, exported);
        return;
    }
    if (v == NULL || may_precede_denial(m, r, v)) {
        get_inode(m, r, id, operation_end_with_attributes);
        return;
    }
    struct operation *op = operation_new(m, r, sizeof *op);

    if (op != NULL)
        end_with_cached(op, v);
}

static void end_with_target(struct operation *op, const struct outcome *outcome)
{
    char text[FS_TARGET_MAX + 1];

    if (outcome->error != 0) {
        operation_end(op, outcome->error);
        return;
    }
    const ProtobufCBinaryData *target = &outcome->result->inodes[0]->target;
    if (target->len == 0 || target->len > FS_TARGET_MAX) {
        operation_end(op, EINVAL);
        return;
    }
    memcpy(text, target->data, target->len);
    text[target->len] = '\0';
    op->request->data = bytes_of(text, target->len);
    operation_end(op, 0);
}

void mount_read_link(struct mount *m, struct mount_request *r, uint64_t id)
{
    get_inode(m, r, id, end_with_target);
}

/* ---- changes ---- */

static struct mount_attributes with_time(struct mount_attributes a, struct timespec now)
{
    if (a.atime.tv_nsec == UTIME_NOW)
        a.atime = now;
    if (a.mtime.tv_nsec == UTIME_NOW || (a.sets_size && (a.mask & FS_SET_MTIME) == 0))
        a.mtime = now;
    if (a.sets_size)
        a.mask |= FS_SET_MTIME;
    a.mode &= ALLPERMS;
    return a;
}

static void end_resize(struct operation *op)
{
    operation_end(op, 0);
}

/* This must not wait for an invalidation, because the kernel holds the writes of dirty pages back during a truncation. */
static void on_resized(struct operation *op, const struct outcome *outcome)
{
    if (outcome->error == 0 && outcome->result->has_more) {
        operation_send(op);
        return;
    }
    if (outcome->error != 0) {
        operation_end(op, outcome->error);
        return;
    }
    op->request->entry = vnode_shown_entry(op->mount, outcome->vnode);
    if (op->vnode == NULL && outcome->vnode->file != NULL)
        operation_use_vnode(op, outcome->vnode);
    if (op->vnode != NULL && op->vnode->file->has_other_writers) /* they may change the size during the wait */
        op->request->entry.timeout_ms = 0;
    sharing_publish(op, false, end_resize);
}

static void prepare_resize(struct operation *op, uint64_t id, struct mount_attributes a, bool only_grows,
                           operation_result *on_result)
{
    a = with_time(a, op->time);
    Fs__Attributes attributes = commits_encode_attributes(&a);
    Fs__Resize *resize =
        FS_MESSAGE(Resize, resize, .inode = id, .size = a.size, .only_grows = only_grows, .attributes = &attributes);

    operation_prepare(op, FS_CALL(RESIZE, resize, resize), on_result);
}

static void prepare_commit(struct operation *op, uint64_t id, const struct mount_attributes *a, operation_result *on_result)
{
    Fs__Attributes attributes = commits_encode_attributes(a);
    Fs__Commit *commit = FS_MESSAGE(Commit, commit, .inode = id, .attributes = &attributes);

    operation_prepare(op, FS_CALL(COMMIT, commit, commit), on_result);
}

struct attribute_change {
    struct operation op;
    struct mount_attributes wanted;
};

static void on_truncated(struct operation *op, const struct outcome *outcome)
{
    const struct attribute_change *c = CONTAINER_OF(op, struct attribute_change, op);

    if (outcome->error == 0 && !outcome->result->has_more) {
        lost_writes_remove(&op->mount->lost, outcome->vnode->id, c->wanted.size, FS_FILE_BYTES_MAX);
        private_pages_note_size(outcome->vnode->file, c->wanted.size);
    }
    on_resized(op, outcome);
}

/* Whether the change drops writes that are held for lack of space, and yet makes the committed file longer. */
static bool truncates_beyond_committed(const struct vnode *v, const struct mount_attributes *a)
{
    return a->sets_size && held_writes_error(v) == ENOSPC && a->size > v->size && commits_bytes_beyond(v, a->size) > 0;
}

/* After the file's commits.  A full store rejects growth, and a truncation that fails must not have dropped held writes.
 * So those that remain give the file its size, unless that would end in a hole. */
static void send_change(struct operation *op)
{
    const struct attribute_change *c = CONTAINER_OF(op, struct attribute_change, op);
    struct vnode *v = op->vnode;

    if (truncates_beyond_committed(v, &c->wanted)) {
        bool ends_in_hole = commits_bytes_beyond(v, c->wanted.size - 1) == commits_bytes_beyond(v, c->wanted.size);

        if (ends_in_hole) {
            operation_end(op, ENOSPC);
            return;
        }
        prepare_commit(op, v->id, &c->wanted, on_truncated);
    }
    if (v != NULL)
        held_writes_yield(op->mount, v, &c->wanted);
    operation_send(op);
}

/* The part of the mask in which the committed attributes differ from `a`. */
static uint32_t differences(const struct vnode *v, const struct mount_attributes *a)
{
    uint32_t mask = 0;

    if (a->mode != (v->mode & ALLPERMS))
        mask |= FS_SET_MODE;
    if (a->uid != v->uid)
        mask |= FS_SET_UID;
    if (a->gid != v->gid)
        mask |= FS_SET_GID;
    if (!is_same_time(a->atime, v->atime))
        mask |= FS_SET_ATIME;
    if (!is_same_time(a->mtime, v->mtime))
        mask |= FS_SET_MTIME;
    return mask & a->mask;
}

/* Whether a program has just created the file, and its close() will commit.  One that keeps an empty file open for longer may show
 * by its times that it is alive, so those must not wait. */
static bool is_being_created(const struct mount *m, const struct vnode *v)
{
    const struct mount_handle *h;

    if (v == NULL || v->file == NULL)
        return false;
    LIST_FOREACH (h, &v->file->handles, link)
        if (mount_now_ms(m) < h->new_until_ms && h->is_writable && !h->is_shared && !h->was_closed && !h->is_released &&
            h->error == 0)
            return true;
    return false;
}

/* Programs such as tar set the times and the owner of each new file before they close it, which should not cost further commits.
 * The times of an empty file count as part of its first content.  Under a lease, an equal mode or owner is no change. */
static bool may_stay_buffered(const struct mount *m, const struct vnode *v, const struct mount_attributes *a)
{
    uint32_t uncommitted = v->file->unsent.mask | v->file->sending.mask;

    if (v->size != 0 || (v->file->dirty_size == 0 && !is_being_created(m, v)))
        return false;
    if ((a->mask & SETS_ACCESS) == 0)
        return true;
    return vnode_lease_ms(m, v) > 0 && ((differences(v, a) | uncommitted) & SETS_ACCESS) == 0;
}

/* If the commit has failed, for example at the quota, the change gets a call of its own. */
static void on_joined_commit(struct operation *op)
{
    const struct attribute_change *c = CONTAINER_OF(op, struct attribute_change, op);

    if (differences(op->vnode, &c->wanted) != 0)
        send_change(op);
    else
        end_with_cached(op, op->vnode);
}

/* Has the next commit of a file with buffered writes make the change, whose call is prepared. */
static void join_commit(struct attribute_change *c, struct vnode *v)
{
    struct operation *op = &c->op;
    bool stays_buffered = may_stay_buffered(op->mount, v, &c->wanted);

    operation_use_vnode(op, v);
    if (stays_buffered)
        c->wanted.mask &= ~SETS_ACCESS;
    int rc = commits_add_attributes(op->mount, v, &c->wanted, op->time);

    writers_note(op->mount, v->file, op->request->thread);
    if (rc != 0)
        operation_end(op, ENOMEM);
    else if (stays_buffered)
        end_with_cached(op, v);
    else
        commits_await(op, on_joined_commit);
}

static bool has_next_commit(const struct mount *m, const struct vnode *v, const struct mount_attributes *a)
{
    if (vnode_is_dirty(v))
        return held_writes_error(v) == 0;
    return is_being_created(m, v) && may_stay_buffered(m, v, a);
}

static void start_change(struct attribute_change *c, uint64_t id)
{
    struct operation *op = &c->op;
    struct mount *m = op->mount;
    struct mount_request *r = op->request;
    struct vnode *v = vnode_find(m, id);
    struct mount_attributes a = with_time(c->wanted, op->time);
    int error = a.handle != NULL && a.handle->is_fenced ? EIO : privileges_adjust(op, v, &a);

    if (error != 0) {
        operation_end(op, error);
        return;
    }
    c->wanted = a;
    if (a.sets_size)
        prepare_resize(op, id, a, false, on_truncated);
    else
        prepare_commit(op, id, &a, operation_end_with_attributes);
    /* With a key that squashes, the holder may reject the change, which must not fail the buffered writes. */
    if (!a.sets_size && a.cleared_bits == 0 && has_next_commit(m, v, &a) && !m->options.squashes_root &&
        !lock_owners_fence(m, r->thread))
        join_commit(c, v);
    else
        commits_await_inode(op, id, send_change);
}

static void change_if_permitted(struct operation *op, struct vnode *v)
{
    struct attribute_change *c = CONTAINER_OF(op, struct attribute_change, op);
    int error = permissions_need_check(op) ? permissions_check_change(op, v, &c->wanted) : 0;

    if (error != 0)
        operation_end(op, error);
    else
        start_change(c, v->id);
}

static void set_attributes(struct mount *m, struct mount_request *r, uint64_t id, const struct mount_attributes *wanted)
{
    struct attribute_change *c = operation_new(m, r, sizeof *c);
    struct vnode *v = vnode_find(m, id);
    bool needs_mode = wanted->handle == NULL && privileges_may_change(wanted) && !vnode_is_fresh(m, v);

    if (c == NULL)
        return;
    c->wanted = *wanted;
    if (wanted->handle != NULL || (!permissions_need_check(&c->op) && !needs_mode))
        start_change(c, id);
    else if (!wanted->sets_size && vnode_is_dirty(v) && may_stay_buffered(m, v, wanted))
        change_if_permitted(&c->op, v);
    else
        permissions_await(&c->op, id, change_if_permitted);
}

void mount_set_attributes(struct mount *m, struct mount_request *r, uint64_t id, const struct mount_attributes *wanted)
{
    if (!claims_defer_resize(m, r, wanted, set_attributes))
        set_attributes(m, r, id, wanted);
}

struct allocation {
    struct operation op;
    int mode;
    uint64_t offset, length, unpunched_bytes;
};

static void continue_allocation(struct operation *op);

static void on_punched(struct operation *op, const struct outcome *outcome)
{
    struct allocation *a = CONTAINER_OF(op, struct allocation, op);

    a->unpunched_bytes = outcome->result->has_more ? min_u64(outcome->result->remaining, a->unpunched_bytes) : 0;
    if (outcome->error != 0)
        operation_end(op, outcome->error);
    else
        continue_allocation(op);
}

static void continue_allocation(struct operation *op)
{
    const struct allocation *a = CONTAINER_OF(op, struct allocation, op);
    Fs__Attributes attributes = commits_encode_attributes(&(struct mount_attributes){.mask = FS_SET_MTIME, .mtime = op->time});
    Fs__Punch *punch = FS_MESSAGE(Punch, punch, .inode = op->vnode->id, .offset = a->offset, .length = a->unpunched_bytes,
                                  .attributes = &attributes);

    if (op->handle->error != 0) {
        operation_end(op, op->handle->error);
    } else if (a->unpunched_bytes == 0 && (a->mode & FALLOC_FL_KEEP_SIZE) != 0) {
        sharing_publish(op, false, end_resize);
    } else if (held_writes_error(op->vnode) != 0) {
        operation_end(op, held_writes_error(op->vnode));
    } else if (a->unpunched_bytes > 0) {
        operation_call(op, FS_CALL(PUNCH, punch, punch), on_punched);
    } else {
        prepare_resize(op, op->vnode->id, (struct mount_attributes){.sets_size = true, .size = a->offset + a->length}, true,
                       on_resized);
        operation_send(op);
    }
}

static void on_privileges_removed(struct operation *op, const struct outcome *outcome)
{
    vnode_outdate(op->mount, op->vnode); /* the kernel may have the mode from before the open */
    if (outcome->error != 0)
        operation_end(op, outcome->error);
    else
        continue_allocation(op);
}

static void begin_allocation(struct operation *op)
{
    const struct mount_attributes removal = privileges_removal(op->mount, op->request, op->handle);

    if (removal.mask == 0 || op->handle->error != 0) {
        continue_allocation(op);
        return;
    }
    prepare_commit(op, op->vnode->id, &removal, on_privileges_removed);
    operation_send(op);
}

/* Nothing is reserved, because every write goes to a new needle. */
void mount_allocate(struct mount *m, struct mount_request *r, struct mount_handle *h, int mode, uint64_t offset, uint64_t length)
{
    const int zeroing = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE;

    if (!h->is_writable) {
        r->done(r, EBADF);
        return;
    }
    if ((mode & ~(zeroing | FALLOC_FL_KEEP_SIZE)) != 0) {
        r->done(r, EOPNOTSUPP);
        return;
    }
    if ((mode & FALLOC_FL_KEEP_SIZE) != 0)
        length = min_u64(length, FS_FILE_BYTES_MAX - min_u64(offset, FS_FILE_BYTES_MAX));
    else if (offset > FS_FILE_BYTES_MAX || length > FS_FILE_BYTES_MAX - offset) {
        r->done(r, EFBIG);
        return;
    }
    struct allocation *a = operation_on_handle(m, r, h, sizeof *a);

    if (a == NULL)
        return;
    a->mode = mode;
    a->offset = offset;
    a->length = length;
    a->unpunched_bytes = (mode & zeroing) != 0 ? length : 0;
    held_writes_settle(&a->op, begin_allocation);
}

/* ---- xattrs ---- */

static void end_with_value(struct operation *op, const struct outcome *outcome)
{
    op->request->data = bytes_of(outcome->result->value.data, outcome->result->value.len);
    operation_end(op, outcome->error);
}

/* The mode governs only the xattrs of this namespace. */
static bool xattr_needs_check(const struct operation *op, const char *name)
{
    static const char prefix[] = "user.";

    return name != NULL && strncmp(name, prefix, strlen(prefix)) == 0 && permissions_need_check(op);
}

static void end_if_readable(struct operation *op, const struct outcome *outcome)
{
    if (outcome->error == 0 && permissions_check_access(op, outcome->vnode, R_OK) != 0)
        operation_end(op, EACCES);
    else
        end_with_value(op, outcome);
}

/* A NULL name stands for any xattr. */
static bool may_have_xattr(const struct vnode *v, const char *name)
{
    if (name != NULL && strcmp(name, FS_CAPABILITY_XATTR) == 0)
        return v->has_capability;
    return v->has_xattrs;
}

/* The kernel asks for security.capability before every write, so absence must not cost a call. */
void mount_get_xattr(struct mount *m, struct mount_request *r, uint64_t id, const char *name)
{
    const struct vnode *v = find_fresh(m, id);
    Fs__GetXattr *get =
        FS_MESSAGE(GetXattr, get_xattr, .inode = id, .name = binary_of(name != NULL ? bytes_str(name) : BYTES_NONE));

    if (v != NULL && !may_have_xattr(v, name)) {
        r->done(r, name != NULL ? ENODATA : 0);
        return;
    }
    struct operation *op = operation_new(m, r, sizeof *op);
    if (op != NULL)
        operation_call(op, FS_CALL(GET_XATTR, get_xattr, get), xattr_needs_check(op, name) ? end_if_readable : end_with_value);
}

static void send_if_writable(struct operation *op, struct vnode *v)
{
    if (permissions_check_access(op, v, W_OK) != 0)
        operation_end(op, EACCES);
    else
        commits_await_inode(op, v->id, operation_send);
}

void mount_set_xattr(struct mount *m, struct mount_request *r, uint64_t id, const char *name, const struct bytes *value, int flags)
{
    struct operation *op = operation_new(m, r, sizeof *op);
    Fs__SetXattr *set = FS_MESSAGE(SetXattr, set_xattr, .inode = id, .name = binary_of(bytes_str(name)),
                                   .value = binary_of(value != NULL ? *value : BYTES_NONE), .removes = value == NULL,
                                   .must_exist = (flags & XATTR_REPLACE) != 0, .must_be_new = (flags & XATTR_CREATE) != 0);

    if (op == NULL)
        return;
    operation_prepare(op, FS_CALL(SET_XATTR, set_xattr, set), operation_end_with_error);
    if (xattr_needs_check(op, name))
        permissions_await(op, id, send_if_writable);
    else
        commits_await_inode(op, id, operation_send); /* a later commit would set the ctime back */
}

/* ---- space ---- */

static void end_with_space(struct operation *op, const struct outcome *outcome)
{
    const Fs__Usage *u = outcome->result->subvolume_usage != NULL ? outcome->result->subvolume_usage : &op->mount->usage;
    uint64_t free_bytes = u->is_full ? 0 : min_u64(u->room_bytes, UNKNOWN_ROOM_BYTES), free_files = FREE_INODES;

    if (u->quota_bytes != 0)
        free_bytes = min_u64(free_bytes, u->quota_bytes - min_u64(u->quota_bytes, u->bytes));
    if (u->quota_files != 0)
        free_files = u->quota_files - min_u64(u->quota_files, u->files);
    op->request->space = (struct statvfs){
        .f_bsize = SPACE_BLOCK_BYTES,
        .f_frsize = SPACE_BLOCK_BYTES,
        .f_blocks = (u->bytes + free_bytes + SPACE_BLOCK_BYTES - 1) / SPACE_BLOCK_BYTES,
        .f_bfree = free_bytes / SPACE_BLOCK_BYTES,
        .f_bavail = free_bytes / SPACE_BLOCK_BYTES,
        .f_files = u->files + free_files,
        .f_ffree = free_files,
        .f_favail = free_files,
        .f_namemax = FS_NAME_MAX,
    };
    operation_end(op, outcome->error);
}

static void ask_for_space(struct operation *op, const struct outcome *outcome)
{
    if (outcome->error != 0) {
        operation_end(op, outcome->error);
        return;
    }
    Fs__Poll *poll = FS_MESSAGE(Poll, poll, .subvolume = outcome->vnode->subvolume);

    operation_prepare(op, FS_CALL(POLL, poll, poll), end_with_space);
    operation_await_unnamed(op, operation_send);
}

/* An inode never leaves its subvolume, so any state of it will do. */
void mount_get_space(struct mount *m, struct mount_request *r, uint64_t id)
{
    struct vnode *v = vnode_find(m, id);

    if (v == NULL || v->version == 0) {
        get_inode(m, r, id, ask_for_space);
        return;
    }
    struct operation *op = operation_new(m, r, sizeof *op);

    if (op != NULL)
        ask_for_space(op, &(struct outcome){.vnode = v});
}
