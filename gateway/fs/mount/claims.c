/* Keeps a list of the lock files whose databases are in use and not claimed.  With MDB_WRITEMAP, LMDB sets the size of a database
 * when it opens it, so the claim also precedes the writes through that mapping, whose errors might reach nobody. */
#include "gateway/fs/mount/claims.h"

#include <fcntl.h>
#include <inttypes.h>

#include "gateway/fs/mount/lock_owners.h"
#include "gateway/fs/mount/operation.h"
#include "gateway/fs/mount/private_pages.h"
#include "gateway/fs/mount/vnodes.h"
#include "needle/check.h"
#include "net/sys/log.h"

#define REJECTION_LOG_MS 60000u

struct claim {
    struct operation op;
    uint64_t lock_file;
    claim_resizer *retry_resize; /* one of these two is set */
    quota_writer *retry_write;
    struct mount_attributes resize;
    uint64_t offset;
    int flags;
    size_t length;
    char data[];
};

/* With MDB_RDONLY, LMDB opens the data file before it takes the marker, but reads it only afterwards. */
static void guard_handles(const struct vnode *database, uint32_t thread)
{
    struct mount_handle *h;

    if (database == NULL || database->file == NULL)
        return;
    LIST_FOREACH (h, &database->file->handles, link) {
        if (h->thread == thread) {
            h->is_guarded = true;
            break; /* the newest comes first */
        }
    }
}

bool claims_may_have_torn_reader(const struct open_file *f)
{
    const struct mount_handle *h;

    if (f->kind == FILE_UNCHANGED || f->kind == FILE_ORDINARY)
        return false;
    LIST_FOREACH (h, &f->handles, link)
        if (h->has_missed_change && !h->is_released && !h->is_guarded)
            return true;
    return false;
}

void claims_note_lock(struct mount *m, struct open_file *f, uint32_t thread, const Fs__Result *result)
{
    if (result->database == 0) {
        f->is_for_one_mount |= result->is_for_one_mount;
        return;
    }
    guard_handles(vnode_find(m, result->database), thread);
    private_pages_begin(m, f);
    claims_forget(f);
    f->is_for_one_mount = result->is_for_one_mount;
    if (f->is_for_one_mount)
        return;
    f->unclaimed_database = result->database;
    LIST_INSERT_HEAD(&m->unclaimed, f, unclaimed_link);
}

/* The lock file through which the handle's file must be claimed, or 0. */
static uint64_t lock_file_of(const struct mount *m, const struct mount_handle *h)
{
    const struct open_file *f;

    LIST_FOREACH (f, &m->unclaimed, unclaimed_link)
        if (f->unclaimed_database == h->vnode->id)
            return f->vnode->id;
    return 0;
}

/* The first user of a database sets its size before it shares the marker, so no result has named the database yet.  Returns the
 * other file whose first byte alone the thread has locked exclusively, or 0.  The holder knows whether that is a marker. */
static uint64_t lock_file_being_opened(const struct mount *m, const struct mount_handle *h, uint32_t thread)
{
    const struct open_file *f;
    const struct lock_owner *o;

    LIST_FOREACH (f, &m->files, link) {
        if (f == h->vnode->file || f->unclaimed_database != 0 || f->is_for_one_mount)
            continue;
        LIST_FOREACH (o, &f->lock_owners, link)
            if (o->thread == thread && !o->is_lost && !o->bound.is_flock && o->bound.type == F_WRLCK && o->bound.last == 0)
                return f->vnode->id;
    }
    return 0;
}

static void log_rejection(const struct vnode *database)
{
    static struct log_gate gate;
    uint64_t suppressed;

    if (log_every(&gate, REJECTION_LOG_MS, &suppressed))
        log_warning("cannot write the LMDB database with the inode %" PRIu64 " while another mount has it open",
                    fs_inode_number(database->id));
}

static void on_claimed(struct operation *op, const struct outcome *outcome)
{
    const struct claim *c = CONTAINER_OF(op, struct claim, op);
    const struct vnode *lock_file = vnode_find(op->mount, c->lock_file);

    if (outcome->error == EBUSY)
        log_rejection(op->vnode);
    if (outcome->error != 0) {
        operation_end(op, outcome->error);
        return;
    }
    if (lock_file != NULL && lock_file->file != NULL) {
        claims_forget(lock_file->file);
        lock_file->file->is_for_one_mount = outcome->result->is_for_one_mount;
    }
    if (op->request->is_abandoned) {
        operation_end(op, EINTR);
        return;
    }
    if (c->retry_resize != NULL)
        c->retry_resize(op->mount, op->request, op->vnode->id, &c->resize);
    else
        c->retry_write(op->mount, op->request, op->handle, c->offset, bytes_of(c->data, c->length), c->flags);
    operation_free(op);
}

static void send_claim(struct claim *c, uint64_t lock_file)
{
    Fs__SetLock *set = FS_MESSAGE(SetLock, set_lock, .inode = lock_file, .claims = true);

    c->lock_file = lock_file;
    operation_call(&c->op, FS_CALL(SET_LOCK, set_lock, set), on_claimed);
}

bool claims_defer_write(struct mount *m, struct mount_request *r, struct mount_handle *h, uint64_t offset, struct bytes data,
                        int flags, quota_writer *retry)
{
    uint64_t lock_file = lock_file_of(m, h);

    if (lock_file == 0)
        return false;
    struct claim *c = operation_on_handle(m, r, h, sizeof *c + data.n);

    if (c == NULL)
        return true;
    c->retry_write = retry;
    c->offset = offset;
    c->flags = flags;
    c->length = data.n;
    memcpy(c->data, data.p, data.n);
    send_claim(c, lock_file);
    return true;
}

bool claims_defer_resize(struct mount *m, struct mount_request *r, const struct mount_attributes *attributes, claim_resizer *retry)
{
    if (!attributes->sets_size || attributes->handle == NULL)
        return false;
    uint64_t lock_file = lock_file_of(m, attributes->handle);

    if (lock_file == 0)
        lock_file = lock_file_being_opened(m, attributes->handle, r->thread);
    if (lock_file == 0)
        return false;
    struct claim *c = operation_on_handle(m, r, attributes->handle, sizeof *c);

    if (c == NULL)
        return true;
    c->retry_resize = retry;
    c->resize = *attributes;
    send_claim(c, lock_file);
    return true;
}
