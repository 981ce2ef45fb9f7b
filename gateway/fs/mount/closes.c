/* Sends the Closing of fs.proto. */
#include "gateway/fs/mount/closes.h"

#include "gateway/fs/mount/lock_owners.h"
#include "gateway/fs/mount/operation.h"
#include "needle/check.h"

#define CLOSE_WAIT_MS 1000u /* for the holder; a close() without writes must not hang in an outage */
#define RENEWAL_MS    200u  /* well below FS_RELEASE_SILENT_MS */

struct announcement {
    struct operation op;
    int error; /* of the close() */
    struct loop_timer timer;
};

static bool is_held_through(const struct lock_owner *o, const struct mount_handle *h)
{
    return o->handle == h && !o->is_lost;
}

static bool has_locks(const struct mount_handle *h)
{
    const struct lock_owner *o;

    LIST_FOREACH (o, &h->vnode->file->lock_owners, link)
        if (is_held_through(o, h))
            return true;
    return false;
}

static void send_closing(struct operation *op, const struct mount_handle *h, bool is_last, operation_result *on_result)
{
    Fs__Lock locks[FS_CLOSING_OWNERS_MAX];
    Fs__Lock *owners[FS_CLOSING_OWNERS_MAX];
    Fs__Closing *closing = FS_MESSAGE(Closing, closing, .owners = owners, .is_last = is_last);
    Fs__TestLock *test = FS_MESSAGE(TestLock, test_lock, .inode = h->vnode->id, .closing = closing);
    const struct lock_owner *o;

    LIST_FOREACH (o, &h->vnode->file->lock_owners, link) {
        size_t i = closing->n_owners;

        if (!is_held_through(o, h) || i == FS_CLOSING_OWNERS_MAX)
            continue;
        locks[i] = *FS_MESSAGE(Lock, lock, .is_flock = o->bound.is_flock, .owner = o->bound.owner);
        owners[i] = &locks[i];
        closing->n_owners++;
    }
    operation_call(op, FS_CALL(TEST_LOCK, test_lock, test), on_result);
}

/* ---- any close ---- */

static void end_close(void *arg)
{
    struct announcement *a = arg;

    operation_end(&a->op, a->error);
}

static void on_close_announced(struct operation *op, const struct outcome *)
{
    end_close(CONTAINER_OF(op, struct announcement, op));
}

/* This close proves that the earlier one was not the last, so it has first ended the wait of the requests for that one. */
static void announce_as_release(struct operation *op, const struct outcome *outcome)
{
    if (outcome->error == 0 && op->handle->release_announcement != NULL)
        send_closing(op, op->handle, true, on_close_announced);
    else
        on_close_announced(op, outcome);
}

static void release_announcement(struct operation *op)
{
    loop_timer_release(&CONTAINER_OF(op, struct announcement, op)->timer);
}

void closes_announce(struct mount *m, struct mount_request *r, struct mount_handle *h, int error)
{
    struct announcement *a = has_locks(h) ? operation_on_handle(m, NULL, h, sizeof *a) : NULL;

    if (a == NULL) {
        r->done(r, error);
        return;
    }
    a->op.request = r;
    a->op.release = release_announcement;
    a->error = error;
    loop_timer_init(&a->timer, m->loop, end_close, a);
    loop_timer_set(&a->timer, CLOSE_WAIT_MS);
    bool is_held_back = h->read_ahead.running_reads > 0 || m->running_reads >= MOUNT_BACKGROUND_REQUESTS_MAX;

    h->held_back_ms = is_held_back ? mount_now_ms(m) : 0;
    if (is_held_back && h->release_announcement != NULL) {
        send_closing(&a->op, h, false, announce_as_release);
        return;
    }
    if (is_held_back)
        closes_announce_release(m, h);
    send_closing(&a->op, h, is_held_back, on_close_announced);
}

/* ---- a release that is due ---- */

/* Each read of the kernel's read-ahead keeps its file open, and a release queues behind the reads of all files if those are many.
 * Nothing shows meanwhile whether the close was the last, except that a further read proves the opposite. */
static bool may_be_held_back(const struct mount *m, const struct mount_handle *h)
{
    uint64_t advanced_ms = max_u64(h->held_back_ms, h->read_ahead.used_ms);
    uint64_t waited_ms = mount_now_ms(m) - advanced_ms;
    bool is_queued = m->running_reads >= MOUNT_BACKGROUND_REQUESTS_MAX && m->read_ended_ms <= advanced_ms;

    if (h->held_back_ms == 0)
        return false;
    return waited_ms < (h->read_ahead.running_reads > 0 || is_queued ? MOUNT_OUTAGE_MS : RENEWAL_MS);
}

static void renew_release(struct operation *op);

static void on_release_announced(struct operation *op, const struct outcome *outcome)
{
    if (outcome->error != 0)
        operation_free(op);
    else
        operation_pause(op, RENEWAL_MS, renew_release);
}

/* It counts as a later close, so the requests that have waited for this one fail at once. */
static void withdraw_release(struct operation *op)
{
    op->handle->release_announcement = NULL;
    op->release = NULL;
    send_closing(op, op->handle, false, operation_end_with_error);
}

/* Once the writes before the release have stalled, the lock counts as held, and others get a prompt failure again. */
static void renew_release(struct operation *op)
{
    if (!has_locks(op->handle) || mount_stalled_ms(op->mount) >= MOUNT_OUTAGE_MS)
        operation_free(op);
    else if (op->handle->is_released || may_be_held_back(op->mount, op->handle))
        send_closing(op, op->handle, true, on_release_announced);
    else
        withdraw_release(op);
}

static void leave_handle(struct operation *op)
{
    op->handle->release_announcement = NULL;
}

void closes_announce_release(struct mount *m, struct mount_handle *h)
{
    if (h->release_announcement != NULL || !has_locks(h))
        return;
    struct operation *op = operation_on_handle(m, NULL, h, sizeof *op);

    if (op == NULL)
        return;
    op->release = leave_handle;
    h->release_announcement = op;
    send_closing(op, h, true, on_release_announced);
}

void closes_note_unlock(struct mount_handle *h)
{
    if (h->release_announcement != NULL && !has_locks(h))
        operation_free(h->release_announcement);
}

/* ---- requests of others ---- */

bool closes_are_pending(const Fs__Result *result, uint64_t *awaited)
{
    if (*awaited == 0)
        *awaited = result->last_close;
    return result->last_close != 0 && result->last_close <= *awaited;
}
