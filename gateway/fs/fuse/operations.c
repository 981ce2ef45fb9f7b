#include "gateway/fs/fuse/operations.h"

#include <errno.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "gateway/fs/base/acl.h"
#include "gateway/fs/fuse/callers.h"
#include "gateway/fs/fuse/flags.h"
#include "gateway/fs/fuse/large_reads.h"
#include "gateway/fs/fuse/moves.h"
#include "gateway/fs/fuse/request.h"
#include "gateway/fs/fuse/shrinks.h"
#include "gateway/fs/fuse/user_requests.h"
#include "needle/check.h"
#include "net/sys/log.h"

#define SAMPLE_MS     100u /* between two opens whose callers are examined */
#define EXPORT_LOG_MS 3600000u

static void on_init(void *arg, struct fuse_conn_info *connection)
{
    const struct fuse_channel *channel = arg;

    connection->want =
        connection->capable & (FUSE_CAP_ASYNC_READ | FUSE_CAP_ASYNC_DIO | FUSE_CAP_PARALLEL_DIROPS | FUSE_CAP_READDIRPLUS |
                               FUSE_CAP_READDIRPLUS_AUTO | FUSE_CAP_POSIX_LOCKS | FUSE_CAP_FLOCK_LOCKS | FUSE_CAP_CACHE_SYMLINKS |
                               FUSE_CAP_POSIX_ACL | FUSE_CAP_DONT_MASK | FUSE_CAP_IOCTL_DIR);
    if (channel->has_one_user) /* this would make the kernel check all permissions */
        connection->want &= ~(unsigned)FUSE_CAP_POSIX_ACL;
    if (channel->is_exported) {
        connection->want |= FUSE_CAP_EXPORT_SUPPORT;
        connection->want &= ~(unsigned)FUSE_CAP_READDIRPLUS_AUTO; /* the server looks up every name that it lists */
    }
    connection->max_write = (unsigned)min_u64(connection->max_write, MOUNT_IO_BYTES_MAX);
    connection->max_background = MOUNT_BACKGROUND_REQUESTS_MAX;
}

static uint64_t id_of(const struct fuse_request *r, fuse_ino_t node)
{
    return channel_id(r->channel, node);
}

static struct mount_handle *handle_of(const struct fuse_file_info *file)
{
    return (struct mount_handle *)(uintptr_t)file->fh;
}

/* ---- responses ---- */

static double attributes_timeout_s(const struct fuse_request *r, const struct mount_entry *e)
{
    if (r->channel->is_exported && S_ISREG(e->attributes.st_mode)) /* see mount_export() */
        return 0;
    return moves_await_getattr(r->channel, e->id) ? 0 : e->timeout_ms / 1000.0;
}

/* The kernel ignores the invalidation of an inode that it is about to create, and a recall waits only for entries with a leased
 * name.  Any other entry of a directory could therefore keep its permissions cached after the return of its lease. */
static bool could_outlast_recall(const struct mount_entry *e)
{
    return S_ISDIR(e->attributes.st_mode) && e->name_timeout_ms == 0;
}

static struct fuse_entry_param entry_for_kernel(const struct fuse_request *r, const struct mount_entry *e)
{
    double timeout_s = could_outlast_recall(e) ? 0 : attributes_timeout_s(r, e);
    double name_timeout_s = r->channel->caches_names ? e->name_timeout_ms / 1000.0 : 0;
    fuse_ino_t node = channel_node(r->channel, e->id);
    uint32_t generation = node_generation(node, e->generation);

    return (struct fuse_entry_param){node, generation, e->attributes, timeout_s, name_timeout_s};
}

static struct fuse_file_info file_for_kernel(const struct mount_request *core)
{
    return (struct fuse_file_info){
        .fh = (uintptr_t)core->handle, .keep_cache = core->keeps_pages, .direct_io = core->bypasses_pages};
}

static int respond_ok(struct fuse_request *r)
{
    return libfuse.reply_err(r->req, 0);
}

static int respond_entry(struct fuse_request *r)
{
    struct fuse_entry_param entry = entry_for_kernel(r, &r->core.entry);

    return libfuse.reply_entry(r->req, &entry);
}

static int respond_attributes(struct fuse_request *r)
{
    return libfuse.reply_attr(r->req, &r->core.entry.attributes, attributes_timeout_s(r, &r->core.entry));
}

static int respond_data(struct fuse_request *r)
{
    return libfuse.reply_buf(r->req, r->core.data.p, r->core.data.n);
}

static int respond_opened(struct fuse_request *r)
{
    struct fuse_file_info file = file_for_kernel(&r->core);

    return libfuse.reply_open(r->req, &file);
}

static int respond_created(struct fuse_request *r)
{
    struct fuse_entry_param entry = entry_for_kernel(r, &r->core.entry);
    struct fuse_file_info file = file_for_kernel(&r->core);

    return libfuse.reply_create(r->req, &entry, &file);
}

/* ---- names ---- */

static int respond_found(struct fuse_request *r)
{
    if (r->core.new_parent != 0)
        moves_add(r->channel, r->core.thread, r->core.new_parent, r->buffer);
    else if (moves_hold(r, true))
        return 0;
    return respond_entry(r);
}

static void on_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    const struct fuse_channel *c = libfuse.req_userdata(req);

    if (parent == c->root) { /* only a file handle from another mount has this node id */
        libfuse.reply_err(req, ESTALE);
        return;
    }
    struct fuse_request *r = request_new(req, respond_found, strlen(name) + 1);

    if (r == NULL)
        return;
    memcpy(r->buffer, name, r->size);
    if (moves_have_thread(r->channel, r->core.thread)) /* it acts for a user who was permitted */
        r->core.is_squashed = false;
    mount_lookup(r->channel->mount, &r->core, id_of(r, parent), name);
}

/* libfuse also calls this for each inode of a batch. */
static void on_forget(fuse_req_t req, fuse_ino_t node, uint64_t)
{
    struct fuse_channel *c = libfuse.req_userdata(req);

    if (!c->is_stopping)
        mount_forget(c->mount, channel_id(c, node));
    libfuse.reply_none(req);
}

static void make(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, dev_t device, const char *target)
{
    struct fuse_request *r = request_new(req, respond_entry, 0);

    if (r != NULL)
        mount_make(r->channel->mount, &r->core, id_of(r, parent), name, mode, (uint32_t)device, target);
}

static void on_mknod(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, dev_t device)
{
    make(req, parent, name, mode, device, NULL);
}

static void on_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode)
{
    make(req, parent, name, S_IFDIR | (mode & ALLPERMS), 0, NULL);
}

static void on_symlink(fuse_req_t req, const char *target, fuse_ino_t parent, const char *name)
{
    make(req, parent, name, S_IFLNK | ACCESSPERMS, 0, target);
}

static void on_link(fuse_req_t req, fuse_ino_t node, fuse_ino_t parent, const char *name)
{
    struct fuse_request *r = request_new(req, respond_entry, 0);

    if (r != NULL)
        mount_link(r->channel->mount, &r->core, id_of(r, node), id_of(r, parent), name);
}

static void remove_name(fuse_req_t req, fuse_ino_t parent, const char *name, bool is_directory)
{
    struct fuse_request *r = request_new(req, respond_ok, 0);

    if (r != NULL)
        mount_unlink(r->channel->mount, &r->core, id_of(r, parent), name, is_directory);
}

static void on_unlink(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    remove_name(req, parent, name, false);
}

static void on_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    remove_name(req, parent, name, true);
}

static void on_rename(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t new_parent, const char *new_name,
                      unsigned flags)
{
    struct fuse_request *r = request_new(req, respond_ok, 0);

    if (r != NULL)
        mount_rename(r->channel->mount, &r->core, id_of(r, parent), name, id_of(r, new_parent), new_name, flags);
}

/* ---- attributes ---- */

static int respond_unless_held(struct fuse_request *r)
{
    if (moves_hold(r, false))
        return 0;
    return respond_attributes(r);
}

static void on_getattr(fuse_req_t req, fuse_ino_t node, struct fuse_file_info *)
{
    if (shrinks_serve_getattr(req, node))
        return;
    struct fuse_request *r = request_new(req, respond_unless_held, 0);

    if (r != NULL)
        mount_get_attributes(r->channel->mount, &r->core, id_of(r, node));
}

static uint32_t mask_for_core(int fields)
{
    uint32_t mask = 0;

    if ((fields & FUSE_SET_ATTR_MODE) != 0)
        mask |= FS_SET_MODE;
    if ((fields & FUSE_SET_ATTR_UID) != 0)
        mask |= FS_SET_UID;
    if ((fields & FUSE_SET_ATTR_GID) != 0)
        mask |= FS_SET_GID;
    if ((fields & FUSE_SET_ATTR_ATIME) != 0)
        mask |= FS_SET_ATIME;
    if ((fields & FUSE_SET_ATTR_MTIME) != 0)
        mask |= FS_SET_MTIME;
    return mask;
}

static void on_setattr(fuse_req_t req, fuse_ino_t node, struct stat *to, int fields, struct fuse_file_info *file)
{
    const struct timespec now = {.tv_nsec = UTIME_NOW};
    struct fuse_request *r = request_new(req, respond_attributes, 0);

    if (r == NULL)
        return;
    const struct mount_attributes attributes = {
        .mask = mask_for_core(fields),
        .mode = to->st_mode & ALLPERMS,
        .uid = to->st_uid,
        .gid = to->st_gid,
        .atime = (fields & FUSE_SET_ATTR_ATIME_NOW) != 0 ? now : to->st_atim,
        .mtime = (fields & FUSE_SET_ATTR_MTIME_NOW) != 0 ? now : to->st_mtim,
        .sets_size = (fields & FUSE_SET_ATTR_SIZE) != 0,
        .size = (uint64_t)to->st_size,
        .handle = file != NULL ? handle_of(file) : NULL,
    };
    r->changes = id_of(r, node);
    mount_set_attributes(r->channel->mount, &r->core, r->changes, &attributes);
}

static void on_readlink(fuse_req_t req, fuse_ino_t node)
{
    struct fuse_request *r = request_new(req, respond_data, 0);

    if (r != NULL)
        mount_read_link(r->channel->mount, &r->core, id_of(r, node));
}

/* The kernel sends it only with MOUNT_ONE_USER. */
static void on_access(fuse_req_t req, fuse_ino_t node, int mask)
{
    struct fuse_request *r = request_new(req, respond_ok, 0);

    if (r != NULL)
        mount_check_access(r->channel->mount, &r->core, id_of(r, node), (uint32_t)mask);
}

static int respond_space(struct fuse_request *r)
{
    return libfuse.reply_statfs(r->req, &r->core.space);
}

static void on_statfs(fuse_req_t req, fuse_ino_t node)
{
    struct fuse_request *r = request_new(req, respond_space, 0);

    if (r != NULL)
        mount_get_space(r->channel->mount, &r->core, id_of(r, node));
}

/* ---- xattrs ---- */

static bool is_in(const char *name, const char *prefix)
{
    return strncmp(name, prefix, strlen(prefix)) == 0;
}

static bool is_acl(const char *name)
{
    return fs_acl_type_of(bytes_str(name)) != FS_ACL_NONE;
}

/* The kernel would let any user set the other names. */
static struct fuse_request *xattr_request_new(fuse_req_t req, int (*respond)(struct fuse_request *r), const char *name)
{
    if (is_in(name, "user.") || is_in(name, "trusted.") || is_in(name, "security.") || is_acl(name))
        return request_new(req, respond, 0);
    libfuse.reply_err(req, EOPNOTSUPP);
    return NULL;
}

/* A size of 0 asks for the length. */
static int respond_within_size(struct fuse_request *r, const char *bytes, size_t n)
{
    if (r->size == 0)
        return libfuse.reply_xattr(r->req, n);
    if (n > r->size)
        return libfuse.reply_err(r->req, ERANGE);
    return libfuse.reply_buf(r->req, bytes, n);
}

static int respond_value(struct fuse_request *r)
{
    return respond_within_size(r, r->core.data.p, r->core.data.n);
}

/* As on a local disk, only root sees the names of trusted xattrs. */
static int respond_names(struct fuse_request *r)
{
    const struct bytes names = r->core.data;

    for (size_t at = 0, n; at < names.n; at += n) {
        n = strnlen(names.p + at, names.n - at) + 1;
        if (n > names.n - at || (r->core.uid != 0 && is_in(names.p + at, "trusted.")))
            continue;
        if (r->used + n <= r->size)
            memcpy(r->buffer + r->used, names.p + at, n);
        r->used += n;
    }
    return respond_within_size(r, r->buffer, r->used);
}

static int respond_is_subvolume(struct fuse_request *r)
{
    if (!r->core.entry.is_subvolume)
        return libfuse.reply_err(r->req, ENODATA);
    return respond_within_size(r, "", 0);
}

static void get_subvolume_xattr(fuse_req_t req, fuse_ino_t node, size_t size)
{
    struct fuse_request *r = request_new(req, respond_is_subvolume, 0);

    if (r == NULL)
        return;
    r->size = size;
    mount_get_attributes(r->channel->mount, &r->core, id_of(r, node));
}

static void on_getxattr(fuse_req_t req, fuse_ino_t node, const char *name, size_t size)
{
    const struct fuse_channel *c = libfuse.req_userdata(req);

    if (c->rejects_changes && strcmp(name, MOUNT_WRITABLE_XATTR) == 0) {
        libfuse.reply_err(req, EROFS);
        return;
    }
    if (strcmp(name, MOUNT_SUBVOLUME_XATTR) == 0) {
        get_subvolume_xattr(req, node, size);
        return;
    }
    if (strncmp(name, USER_RESULT_PREFIX, strlen(USER_RESULT_PREFIX)) == 0) {
        user_requests_serve_getxattr(req, name, size);
        return;
    }
    struct fuse_request *r = xattr_request_new(req, respond_value, name);

    if (r == NULL)
        return;
    r->size = size;
    if (is_acl(name))
        mount_get_acl(r->channel->mount, &r->core, id_of(r, node), name);
    else
        mount_get_xattr(r->channel->mount, &r->core, id_of(r, node), name);
}

static void on_listxattr(fuse_req_t req, fuse_ino_t node, size_t size)
{
    struct fuse_request *r = request_new(req, respond_names, size);

    if (r != NULL)
        mount_get_xattr(r->channel->mount, &r->core, id_of(r, node), NULL);
}

static void change_xattr(fuse_req_t req, fuse_ino_t node, const char *name, const struct bytes *value, int flags)
{
    struct fuse_request *r = xattr_request_new(req, respond_ok, name);

    if (r == NULL)
        return;
    r->core.keeps_set_gid = r->channel->keeps_set_gid;
    if (is_acl(name))
        mount_set_acl(r->channel->mount, &r->core, id_of(r, node), name, value);
    else
        mount_set_xattr(r->channel->mount, &r->core, id_of(r, node), name, value, flags);
}

static void on_setxattr(fuse_req_t req, fuse_ino_t node, const char *name, const char *value, size_t size, int flags)
{
    if (strcmp(name, USER_REQUEST_XATTR) == 0)
        user_requests_serve_setxattr(req, node, bytes_of(value, size));
    else
        change_xattr(req, node, name, &(struct bytes){.p = value, .n = size}, flags);
}

static void on_removexattr(fuse_req_t req, fuse_ino_t node, const char *name)
{
    change_xattr(req, node, name, NULL, 0);
}

/* ---- handles ---- */

static void warn_of_export(struct fuse_channel *c, uint32_t thread)
{
    uint64_t now_ms = loop_now_ms(c->loop);

    if (c->is_exported || now_ms < c->next_sample_ms || thread == c->ordinary_thread)
        return;
    c->next_sample_ms = now_ms + SAMPLE_MS;
    if (caller_nfs_server(thread) == NFS_SERVER_NONE) {
        c->ordinary_thread = thread;
        return;
    }
    c->next_sample_ms = now_ms + EXPORT_LOG_MS;
    log_error("an NFS server uses '%s', whose listings and file handles will fail; mount it with `-o export`", c->mount_point);
}

static void on_open(fuse_req_t req, fuse_ino_t node, struct fuse_file_info *file)
{
    struct fuse_request *r = request_new(req, respond_opened, 0);

    if (r == NULL)
        return;
    warn_of_export(r->channel, r->core.thread);
    r->core.maps_any_handle = r->channel->maps_any_handle;
    mount_open(r->channel->mount, &r->core, id_of(r, node), file->flags);
}

static void on_create(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, struct fuse_file_info *file)
{
    struct fuse_request *r = request_new(req, respond_created, 0);

    if (r == NULL)
        return;
    r->core.maps_any_handle = r->channel->maps_any_handle;
    mount_create(r->channel->mount, &r->core, id_of(r, parent), name, mode, file->flags);
}

static void on_release(fuse_req_t req, fuse_ino_t, struct fuse_file_info *file)
{
    struct fuse_channel *c = libfuse.req_userdata(req);

    if (!c->is_stopping)
        mount_release(c->mount, handle_of(file));
    libfuse.reply_err(req, 0);
}

/* ---- directories ---- */

static int respond_listed(struct fuse_request *r)
{
    return libfuse.reply_buf(r->req, r->buffer, r->used);
}

static bool keep_entry(struct fuse_request *r, size_t bytes)
{
    if (bytes > r->size - r->used)
        return false;
    r->used += bytes;
    return true;
}

static bool add_entry(struct mount_request *core, const struct mount_dirent *e)
{
    struct fuse_request *r = CONTAINER_OF(core, struct fuse_request, core);

    if (r->req == NULL)
        return false;
    size_t bytes =
        libfuse.add_direntry(r->req, r->buffer + r->used, r->size - r->used, e->name, &e->entry.attributes, (off_t)e->next_offset);
    return keep_entry(r, bytes);
}

static bool add_entry_with_attributes(struct mount_request *core, const struct mount_dirent *e)
{
    struct fuse_request *r = CONTAINER_OF(core, struct fuse_request, core);
    struct fuse_entry_param entry = entry_for_kernel(r, &e->entry);

    if (r->req == NULL)
        return false;
    size_t bytes =
        libfuse.add_direntry_plus(r->req, r->buffer + r->used, r->size - r->used, e->name, &entry, (off_t)e->next_offset);
    return keep_entry(r, bytes);
}

static void list(fuse_req_t req, size_t size, off_t offset, const struct fuse_file_info *file, bool wants_attributes)
{
    struct fuse_request *r = request_new(req, respond_listed, size);

    if (r == NULL)
        return;
    r->core.add_entry = wants_attributes ? add_entry_with_attributes : add_entry;
    mount_list(r->channel->mount, &r->core, handle_of(file), (uint64_t)offset, wants_attributes);
}

static void on_readdir(fuse_req_t req, fuse_ino_t, size_t size, off_t offset, struct fuse_file_info *file)
{
    list(req, size, offset, file, false);
}

static void on_readdirplus(fuse_req_t req, fuse_ino_t, size_t size, off_t offset, struct fuse_file_info *file)
{
    list(req, size, offset, file, true);
}

/* ---- content ---- */

static void on_read(fuse_req_t req, fuse_ino_t node, size_t size, off_t offset, struct fuse_file_info *file)
{
    struct fuse_request *r = request_new(req, respond_data, 0);

    if (r == NULL)
        return;
    r->reads = channel_id(r->channel, node);
    if (r->channel->responders != NULL)
        r->core.hand_over = large_reads_take;
    mount_read(r->channel->mount, &r->core, handle_of(file), (uint64_t)offset, (uint32_t)size);
}

static int respond_offset(struct fuse_request *r)
{
    return libfuse.reply_lseek(r->req, (off_t)r->core.offset);
}

/* The kernel sends only SEEK_DATA and SEEK_HOLE. */
static void on_lseek(fuse_req_t req, fuse_ino_t, off_t offset, int whence, struct fuse_file_info *file)
{
    struct fuse_request *r = request_new(req, respond_offset, 0);

    if (r != NULL)
        mount_seek(r->channel->mount, &r->core, handle_of(file), (uint64_t)offset, whence == SEEK_DATA);
}

static int respond_written(struct fuse_request *r)
{
    return libfuse.reply_write(r->req, r->size);
}

static void on_write(fuse_req_t req, fuse_ino_t node, const char *data, size_t size, off_t offset, struct fuse_file_info *file)
{
    struct fuse_request *r;

    if (file->writepage)
        r = request_new_writeback(req, respond_written);
    else
        r = request_new(req, respond_written, 0);
    if (r == NULL)
        return;
    r->size = size;
    r->changes = id_of(r, node);
    mount_write(r->channel->mount, &r->core, handle_of(file), (uint64_t)offset, bytes_of(data, size),
                file->writepage ? 0 : file->flags);
}

static void on_fallocate(fuse_req_t req, fuse_ino_t node, int mode, off_t offset, off_t length, struct fuse_file_info *file)
{
    struct fuse_request *r = request_new(req, respond_ok, 0);

    if (r == NULL)
        return;
    r->changes = id_of(r, node);
    mount_allocate(r->channel->mount, &r->core, handle_of(file), mode, (uint64_t)offset, (uint64_t)length);
}

static void on_fsync(fuse_req_t req, fuse_ino_t, int, struct fuse_file_info *file)
{
    struct fuse_request *r = request_new(req, respond_ok, 0);

    if (r != NULL)
        mount_sync(r->channel->mount, &r->core, handle_of(file));
}

static void on_flush(fuse_req_t req, fuse_ino_t, struct fuse_file_info *file)
{
    struct fuse_request *r = request_new(req, respond_ok, 0);

    if (r != NULL)
        mount_close(r->channel->mount, &r->core, handle_of(file), file->lock_owner);
}

/* ---- locks ---- */

/* libfuse gives every range a start and a length that are not negative. */
static struct mount_lock lock_for_core(const struct fuse_file_info *file, const struct flock *lock)
{
    return (struct mount_lock){
        .type = lock->l_type,
        .owner = file->lock_owner,
        .first = (uint64_t)lock->l_start,
        .last = lock->l_len == 0 ? INT64_MAX : (uint64_t)lock->l_start + (uint64_t)lock->l_len - 1,
        .pid = (uint32_t)lock->l_pid,
    };
}

static int respond_conflict(struct fuse_request *r)
{
    const struct mount_lock *conflict = &r->core.conflict;
    const struct flock lock = {
        .l_type = conflict->type,
        .l_start = (off_t)conflict->first,
        .l_len = conflict->last == INT64_MAX ? 0 : (off_t)(conflict->last - conflict->first + 1),
        .l_pid = (pid_t)conflict->pid,
    };

    return libfuse.reply_lock(r->req, &lock);
}

static void on_getlk(fuse_req_t req, fuse_ino_t, struct fuse_file_info *file, struct flock *range)
{
    const struct mount_lock lock = lock_for_core(file, range);
    struct fuse_request *r = request_new(req, respond_conflict, 0);

    if (r != NULL)
        mount_test_lock(r->channel->mount, &r->core, handle_of(file), &lock);
}

static void on_setlk(fuse_req_t req, fuse_ino_t, struct fuse_file_info *file, struct flock *range, int waits)
{
    const struct mount_lock lock = lock_for_core(file, range);
    struct fuse_request *r = request_new(req, respond_ok, 0);

    if (r != NULL)
        mount_set_lock(r->channel->mount, &r->core, handle_of(file), &lock, waits != 0);
}

static void on_flock(fuse_req_t req, fuse_ino_t, struct fuse_file_info *file, int operation)
{
    struct mount_lock lock = {.type = F_UNLCK, .is_flock = true, .owner = file->lock_owner, .last = INT64_MAX};
    struct fuse_request *r = request_new(req, respond_ok, 0);

    if (r == NULL)
        return;
    if ((operation & LOCK_UN) == 0)
        lock.type = (operation & LOCK_EX) != 0 ? F_WRLCK : F_RDLCK;
    lock.pid = r->core.thread;
    mount_set_lock(r->channel->mount, &r->core, handle_of(file), &lock, (operation & LOCK_NB) == 0);
}

const struct fuse_lowlevel_ops fuse_server_operations = {
    .init = on_init,
    .lookup = on_lookup,
    .forget = on_forget,
    .mknod = on_mknod,
    .mkdir = on_mkdir,
    .symlink = on_symlink,
    .link = on_link,
    .unlink = on_unlink,
    .rmdir = on_rmdir,
    .rename = on_rename,
    .getattr = on_getattr,
    .setattr = on_setattr,
    .readlink = on_readlink,
    .access = on_access,
    .statfs = on_statfs,
    .getxattr = on_getxattr,
    .listxattr = on_listxattr,
    .setxattr = on_setxattr,
    .removexattr = on_removexattr,
    .open = on_open,
    .create = on_create,
    .release = on_release,
    .opendir = on_open,
    .releasedir = on_release,
    .readdir = on_readdir,
    .readdirplus = on_readdirplus,
    .fsyncdir = on_fsync,
    .read = on_read,
    .lseek = on_lseek,
    .write = on_write,
    .fallocate = on_fallocate,
    .fsync = on_fsync,
    .flush = on_flush,
    .getlk = on_getlk,
    .setlk = on_setlk,
    .flock = on_flock,
    .ioctl = user_requests_serve_ioctl,
};
