/* Every change of a lock waits for the file's commits, and one that weakens a lock also passes the write barrier.  A lock that is
 * granted is followed by a call that reads, and by the invalidation that this calls for. */
#include "gateway/fs/mount/locks.h"

#include <fcntl.h>
#include <stdlib.h>

#include "gateway/fs/base/injected_bugs.h"
#include "gateway/fs/mount/barrier.h"
#include "gateway/fs/mount/claims.h"
#include "gateway/fs/mount/closes.h"
#include "gateway/fs/mount/commits.h"
#include "gateway/fs/mount/held_writes.h"
#include "gateway/fs/mount/lock_owners.h"
#include "gateway/fs/mount/refresh.h"
#include "gateway/fs/mount/vnodes.h"
#include "needle/check.h"

#define POLL_MAX_MS 100u
#define POLL_SHARE  8u /* a waiter pauses for this fraction of the time for which its place in the queue has not changed */

struct lock_attempt {
    union {
        struct operation op;
        struct barrier barrier;
    };
    struct mount_lock lock;
    uint32_t thread;
    bool waits, is_interrupted;
    bool is_closing; /* it counts in open_file.releasing_locks */
    bool has_passed_barrier;
    operation_result *on_set; /* while its SetLock is under way */
    bool is_interruptible;    /* it waits, and has no call under way that could get the lock */
    struct lock_owner *spare; /* so that a lock that was granted can always be recorded */
    LIST_ENTRY(lock_attempt) link;

    /* Its place in the holder's queue. */
    uint64_t waiter_id; /* 0: it has none */
    uint64_t waiters_ahead;
    uint64_t began_ms, advanced_ms;
    uint64_t awaited_close; /* if it does not wait; see closes_are_pending() */
    struct loop_timer timer;
};

static void send_lock(struct operation *op);

static struct lock_owner *owner_of(const struct lock_attempt *a)
{
    return lock_owner_find(a->op.vnode, &a->lock);
}

/* ---- calls ---- */

static Fs__Lock encode(const struct mount_lock *lock, short type)
{
    Fs__Lock encoded = *FS_MESSAGE(Lock, lock, .is_flock = lock->is_flock, .owner = lock->owner, .first = lock->first,
                                   .last = lock->last, .pid = lock->pid);

    if (type != F_UNLCK)
        encoded.type = type == F_RDLCK ? FS__LOCK_TYPE__SHARED : FS__LOCK_TYPE__EXCLUSIVE;
    return encoded;
}

static Fs__Waiter encode_waiter(const struct lock_attempt *a)
{
    uint64_t waited_ms = mount_now_ms(a->op.mount) - a->began_ms;

    return *FS_MESSAGE(Waiter, waiter, .id = a->waiter_id, .waited_ms = (uint32_t)min_u64(waited_ms, UINT32_MAX));
}

static bool has_attempt(const struct open_file *f, const struct mount_lock *lock, bool only_setting)
{
    const struct lock_attempt *a;

    LIST_FOREACH (a, &f->lock_attempts, link)
        if (a->lock.owner == lock->owner && a->lock.is_flock == lock->is_flock && (a->on_set != NULL || !only_setting))
            return true;
    return false;
}

static void on_set(struct operation *op, const struct outcome *outcome)
{
    struct lock_attempt *a = CONTAINER_OF(op, struct lock_attempt, op);
    operation_result *on_result = a->on_set;
    struct mount *m = op->mount;
    struct vnode *v = op->vnode;

    a->on_set = NULL;
    v->references++;
    on_result(op, outcome);
    operations_resume(&v->file->lock_waiters, 0);
    vnode_unref(m, v);
}

static bool has_exclusive_lock(const struct lock_attempt *a)
{
    const struct lock_owner *o = owner_of(a);

    return o != NULL && o->bound.type == F_WRLCK;
}

/* An owner has one such call at a time, because only the last result says whether it still has a lock. */
static void call_set(struct lock_attempt *a, short type, operation_result *on_result)
{
    Fs__Lock lock = encode(&a->lock, type);
    Fs__Waiter waiter = encode_waiter(a);
    Fs__SetLock *set = FS_MESSAGE(SetLock, set_lock, .inode = a->op.vnode->id, .lock = &lock);

    if (a->waiter_id != 0 && type != F_UNLCK)
        set->waiter = &waiter;
    a->on_set = on_result;
    /* Held writes must not arrive while another host has the lock. */
    if (type != F_WRLCK && has_exclusive_lock(a) && held_writes_error(a->op.vnode) != 0)
        commits_fail(a->op.mount, a->op.vnode, held_writes_error(a->op.vnode));
    operation_call(&a->op, FS_CALL(SET_LOCK, set_lock, set), on_set);
}

static void prepare_test(struct operation *op, const struct mount_lock *wanted, Fs__Waiter *waiter, operation_result *on_result)
{
    Fs__Lock lock = encode(wanted, wanted->type);
    Fs__TestLock *test = FS_MESSAGE(TestLock, test_lock, .inode = op->vnode->id, .lock = &lock, .waiter = waiter);

    operation_prepare(op, FS_CALL(TEST_LOCK, test_lock, test), on_result);
}

static bool may_weaken(const struct mount_lock *lock, const struct lock_owner *o)
{
    if (o->is_lost) /* its job has been unable to write since then */
        return false;
    return lock->type == F_UNLCK || lock->is_flock || (lock->type == F_RDLCK && o->bound.type == F_WRLCK);
}

static void send_after_commits(struct operation *op)
{
    held_writes_settle(op, send_lock);
}

/* The barrier searches for mappings while the file's commit is under way. */
static void begin_sending(struct operation *op)
{
    struct lock_attempt *a = CONTAINER_OF(op, struct lock_attempt, op);

    commits_flush(op->mount, op->vnode);
    const struct lock_owner *o = owner_of(a);

    a->has_passed_barrier = a->lock.type == F_UNLCK && o != NULL && may_weaken(&a->lock, o);
    if (a->has_passed_barrier)
        barrier_await(&a->barrier, a->thread, o->session, send_after_commits);
    else
        send_after_commits(op);
}

/* ---- waiting ---- */

static uint32_t pause_ms(const struct mount *m, uint64_t waiters_ahead, uint64_t advanced_ms)
{
    return (uint32_t)min_u64(1 + waiters_ahead + (mount_now_ms(m) - advanced_ms) / POLL_SHARE, POLL_MAX_MS);
}

static void pause_or_end(struct lock_attempt *a)
{
    a->op.vnode->file->was_contended = true;
    a->is_interruptible = true;
    if (a->is_interrupted || a->op.handle->is_released)
        operation_end(&a->op, EINTR);
    else
        loop_timer_set(&a->timer, pause_ms(a->op.mount, a->waiters_ahead, a->advanced_ms));
}

static void await_close(struct lock_attempt *a, const Fs__Result *result)
{
    if (a->op.request->is_abandoned || !closes_are_pending(result, &a->awaited_close))
        operation_end(&a->op, EAGAIN);
    else
        loop_timer_set(&a->timer, pause_ms(a->op.mount, 0, a->began_ms));
}

static void on_polled(struct operation *op, const struct outcome *outcome)
{
    struct lock_attempt *a = CONTAINER_OF(op, struct lock_attempt, op);

    if (outcome->result->remaining != a->waiters_ahead) {
        a->waiters_ahead = outcome->result->remaining;
        a->advanced_ms = mount_now_ms(op->mount);
    }
    if (outcome->error != 0)
        operation_end(op, outcome->error);
    else if (outcome->result->conflict == NULL)
        begin_sending(op);
    else if (a->waits)
        pause_or_end(a);
    else
        await_close(a, outcome->result);
}

/* A waiter only reads, because the holder would store the result of every attempt that fails. */
static void poll_lock(void *arg)
{
    struct lock_attempt *a = arg;
    Fs__Waiter waiter = encode_waiter(a);

    if (a->is_interrupted) {
        operation_end(&a->op, EINTR);
        return;
    }
    prepare_test(&a->op, &a->lock, a->waits ? &waiter : NULL, on_polled);
    operation_send(&a->op);
}

/* After an unlock on this mount, the first waiters need not finish their pause. */
static void wake_waiters(const struct open_file *f)
{
    struct lock_attempt *a;

    LIST_FOREACH (a, &f->lock_attempts, link)
        if (a->waiters_ahead == 0 && loop_timer_pending(&a->timer))
            loop_timer_set(&a->timer, 0);
}

/* This only saves the next waiter a second, so it may fail. */
static void leave_queue(struct mount *m, uint64_t waiter_id)
{
    Fs__Waiter *waiter = FS_MESSAGE(Waiter, waiter, .id = waiter_id, .gives_up = true);
    Fs__TestLock *test = FS_MESSAGE(TestLock, test_lock, .waiter = waiter);
    struct operation *op = operation_new(m, NULL, sizeof *op);

    if (op != NULL)
        operation_call(op, FS_CALL(TEST_LOCK, test_lock, test), operation_end_with_error);
}

void mount_interrupt(struct mount_request *r)
{
    struct lock_attempt *a = r->attempt;

    if (a == NULL || !a->waits)
        return;
    a->is_interrupted = true;
    if (a->is_interruptible)
        loop_timer_set(&a->timer, 0);
}

/* As in Linux, a waiting flock() first gives up the lock that it converts.  Two of them would otherwise wait for each other. */
static void on_given_up(struct operation *op, const struct outcome *outcome)
{
    struct lock_attempt *a = CONTAINER_OF(op, struct lock_attempt, op);

    if (outcome->error != 0) {
        operation_end(op, outcome->error);
        return;
    }
    lock_owner_remove(op->mount, owner_of(a));
    pause_or_end(a);
}

/* ---- locking and unlocking ---- */

static void end_locked(struct operation *op)
{
    if (op->handle->is_released)
        locks_end_handle(op->mount, op->handle);
    operation_end(op, op->handle->is_fenced ? EIO : 0);
}

static void on_refreshed(struct operation *op, const struct outcome *outcome)
{
    if (outcome->error != 0)
        vnode_outdate(op->mount, op->vnode);
    refresh_await_all(op, end_locked);
}

static void on_locked(struct operation *op, const struct outcome *outcome)
{
    struct lock_attempt *a = CONTAINER_OF(op, struct lock_attempt, op);

    if (outcome->error == 0 && op->client != op->mount->client) { /* it was granted to an id that has expired */
        send_lock(op);
    } else if (outcome->error == 0) {
        lock_owner_add(op->mount, a->spare, op->handle, &a->lock, a->thread);
        claims_note_lock(op->mount, op->vnode->file, a->thread, outcome->result);
        a->spare = NULL;
        a->waiter_id = 0;
        operation_call(op, FS_CALL(GET_INODE, get_inode, FS_MESSAGE(GetInode, get_inode, .inode = op->vnode->id)), on_refreshed);
    } else if (outcome->error != EAGAIN) {
        operation_end(op, outcome->error);
    } else if (!a->waits) {
        await_close(a, outcome->result);
    } else if (a->lock.is_flock && owner_of(a) != NULL) {
        call_set(a, F_UNLCK, on_given_up);
    } else {
        pause_or_end(a);
    }
}

/* The lock is released even if the writes under it have failed. */
static void end_unlocked(struct lock_attempt *a, int error)
{
    struct mount_handle *h = a->op.handle;
    struct mount_request *r = a->op.request;

    if (h->error != 0)
        error = h->error;
    if (error == 0 && h->is_writable)
        error = held_writes_error(h->vnode);
    if (r != NULL && r->is_close) {
        a->op.request = NULL;
        r->attempt = NULL;
        closes_announce(a->op.mount, r, h, error);
    }
    closes_note_unlock(h);
    operation_end(&a->op, error);
}

static bool covers(const struct mount_lock *lock, const struct lock_owner *o)
{
    return lock->first <= o->bound.first && lock->last >= o->bound.last;
}

static void unlock_lost(struct lock_attempt *a, struct lock_owner *o)
{
    if (covers(&a->lock, o))
        lock_owner_remove(a->op.mount, o);
    end_unlocked(a, EIO);
}

static void on_unlocked(struct operation *op, const struct outcome *outcome)
{
    struct lock_attempt *a = CONTAINER_OF(op, struct lock_attempt, op);
    struct lock_owner *o = owner_of(a);

    CHECK(o != NULL);
    o->is_leaving = false;
    if (o->is_lost || o->client != op->client) {
        unlock_lost(a, o);
        return;
    }
    if ((outcome->error == 0 && !outcome->result->has_more) || op->request == NULL)
        lock_owner_remove(op->mount, o);
    wake_waiters(op->vnode->file);
    end_unlocked(a, outcome->error);
}

static void send_unlock(struct lock_attempt *a, struct lock_owner *o)
{
    if (o == NULL) {
        end_unlocked(a, 0);
    } else if (o->is_lost) {
        unlock_lost(a, o);
    } else {
        o->is_leaving = covers(&a->lock, o);
        call_set(a, F_UNLCK, on_unlocked);
    }
}

static void send_lock(struct operation *op)
{
    struct lock_attempt *a = CONTAINER_OF(op, struct lock_attempt, op);
    struct open_file *f = op->vnode->file;
    struct lock_owner *o = owner_of(a);
    bool has_lost_caller = !a->is_closing && op->request->is_abandoned;

    if (has_lost_caller || (a->is_interrupted && a->is_interruptible)) {
        operation_end(op, EINTR);
        return;
    }
    a->is_interruptible = false;
    if ((a->lock.type != F_UNLCK && f->releasing_locks > 0) || has_attempt(f, &a->lock, true)) {
        a->is_interruptible = true;
        operation_wait(op, &f->lock_waiters, 0, send_lock);
    } else if (o != NULL && may_weaken(&a->lock, o) && !a->has_passed_barrier) {
        a->has_passed_barrier = true;
        barrier_await(&a->barrier, a->thread, o->session, send_lock);
    } else if (a->lock.type == F_UNLCK) {
        send_unlock(a, o);
    } else if (op->handle->is_fenced || (o != NULL && o->is_lost)) {
        operation_end(op, EIO);
    } else {
        call_set(a, a->lock.type, on_locked);
    }
}

static void release_attempt(struct operation *op)
{
    struct lock_attempt *a = CONTAINER_OF(op, struct lock_attempt, op);
    struct open_file *f = op->handle->vnode->file;

    barrier_release(&a->barrier);
    loop_timer_release(&a->timer);
    free(a->spare);
    LIST_REMOVE(a, link);
    if (op->mount->is_freeing)
        return;
    if (a->waiter_id != 0)
        leave_queue(op->mount, a->waiter_id);
    if (a->is_closing) {
        f->releasing_locks--;
        operations_resume(&f->lock_waiters, 0);
    }
}

static struct lock_attempt *new_attempt(struct mount *m, struct mount_request *r, struct mount_handle *h,
                                        const struct mount_lock *lock)
{
    struct lock_attempt *a = operation_on_handle(m, r, h, sizeof *a);

    if (a == NULL)
        return NULL;
    a->lock = *lock;
    a->thread = r != NULL ? r->thread : h->closing_process;
    a->op.release = release_attempt;
    loop_timer_init(&a->timer, m->loop, poll_lock, a);
    LIST_INSERT_HEAD(&h->vnode->file->lock_attempts, a, link);
    if (r != NULL)
        r->attempt = a;
    return a;
}

void mount_set_lock(struct mount *m, struct mount_request *r, struct mount_handle *h, const struct mount_lock *lock, bool waits)
{
    if (m->is_snapshot) { /* it has no writers to exclude */
        r->done(r, 0);
        return;
    }
    struct lock_attempt *a = new_attempt(m, r, h, lock);

    if (a == NULL)
        return;
    a->spare = malloc(sizeof *a->spare);
    if (a->spare == NULL) {
        operation_end(&a->op, ENOLCK);
        return;
    }
    a->began_ms = mount_now_ms(m);
    if (waits && lock->type != F_UNLCK) {
        a->waits = true;
        m->last_waiter_id++;
        a->waiter_id = m->last_waiter_id;
        a->advanced_ms = a->began_ms;
    }
    /* An attempt that fails costs a flush, behind which the next waiter's attempt would queue. */
    if (a->waits && h->vnode->file->was_contended && owner_of(a) == NULL && !h->is_fenced) {
        h->vnode->file->was_contended = false;
        a->is_interruptible = true;
        poll_lock(a);
    } else {
        begin_sending(&a->op);
    }
}

/* ---- closing ---- */

/* No new lock overtakes such an unlock.  It may outlast its process, and the kernel then gives the owner's id to another. */
static void mark_closing(struct lock_attempt *a)
{
    a->is_closing = true;
    a->op.vnode->file->releasing_locks++;
}

void mount_close(struct mount *m, struct mount_request *r, struct mount_handle *h, uint64_t lock_owner)
{
    const struct mount_lock all = {.type = F_UNLCK, .owner = lock_owner, .last = INT64_MAX};
    bool may_have_locks = lock_owner_find(h->vnode, &all) != NULL || has_attempt(h->vnode->file, &all, false);

    leased_names_note_request(&m->names, r->thread);
    r->is_close = true;
    h->was_closed = true;
    if (m->options.callers != NULL && !LIST_EMPTY(&h->vnode->file->lock_owners)) {
        h->closing_process = m->options.callers->process_of(r->thread);
        h->closing_session = m->options.callers->session_of(r->thread);
    }
    if (!may_have_locks && (!h->is_writable || INJECTED(FS_BUG_CLOSE_DOES_NOT_WAIT))) {
        closes_announce(m, r, h, 0);
        return;
    }
    struct lock_attempt *a = new_attempt(m, r, h, &all);

    if (a == NULL)
        return;
    if (may_have_locks)
        mark_closing(a);
    begin_sending(&a->op);
}

/* Those are flock() locks and the locks of open file descriptions; the others have ended with close(). */
void locks_end_handle(struct mount *m, struct mount_handle *h)
{
    struct operation_queue unlocks = TAILQ_HEAD_INITIALIZER(unlocks);
    const struct lock_owner *o;

    LIST_FOREACH (o, &h->vnode->file->lock_owners, link) {
        const struct mount_lock all = {.type = F_UNLCK, .is_flock = o->bound.is_flock, .owner = o->bound.owner, .last = INT64_MAX};

        if (o->handle != h)
            continue;
        struct lock_attempt *a = new_attempt(m, NULL, h, &all);
        if (a == NULL)
            continue;
        mark_closing(a);
        operation_wait(&a->op, &unlocks, 0, begin_sending);
    }
    closes_announce_release(m, h);
    operations_resume(&unlocks, 0);
}

/* ---- testing ---- */

struct lock_test {
    struct operation op;
    uint64_t began_ms, awaited_close;
};

static void on_tested(struct operation *op, const struct outcome *outcome)
{
    struct lock_test *t = CONTAINER_OF(op, struct lock_test, op);
    const Fs__Lock *lock = outcome->result->conflict;

    if (!op->request->is_abandoned && closes_are_pending(outcome->result, &t->awaited_close)) {
        operation_pause(op, pause_ms(op->mount, 0, t->began_ms), operation_send);
        return;
    }
    op->request->conflict = (struct mount_lock){.type = F_UNLCK};
    if (lock != NULL)
        op->request->conflict = (struct mount_lock){
            .type = lock->type == FS__LOCK_TYPE__SHARED ? F_RDLCK : F_WRLCK,
            .first = lock->first,
            .last = lock->last,
            .pid = lock->client == op->client ? lock->pid : 0,
        };
    operation_end(op, outcome->error);
}

static void send_test(struct operation *op)
{
    struct open_file *f = op->vnode->file;

    if (f->releasing_locks > 0)
        operation_wait(op, &f->lock_waiters, 0, send_test);
    else
        operation_send(op);
}

void mount_test_lock(struct mount *m, struct mount_request *r, struct mount_handle *h, const struct mount_lock *lock)
{
    struct lock_test *t = operation_on_handle(m, r, h, sizeof *t);

    if (t == NULL)
        return;
    t->began_ms = mount_now_ms(m);
    prepare_test(&t->op, lock, NULL, on_tested);
    send_test(&t->op);
}
