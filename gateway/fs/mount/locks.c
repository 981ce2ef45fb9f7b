/* Every change of a lock waits for the file's commits.  A lock that is granted is followed by a call that reads, and by the
 * invalidation that this calls for. */
#include "gateway/fs/mount/locks.h"

#include <fcntl.h>
#include <stdlib.h>

#include "gateway/fs/base/injected_bugs.h"
#include "gateway/fs/mount/commits.h"
#include "gateway/fs/mount/vnodes.h"
#include "needle/check.h"
#include "net/sys/backoff.h"

#define POLL_BACKOFF ((struct backoff){.first_ms = 10, .limit_ms = 200, .jitter = true})

struct lock_owner {
    uint64_t owner;
    bool is_flock;
    struct mount_handle *handle; /* referenced; the last through which it has locked */
    LIST_ENTRY(lock_owner) link;
};

struct lock_attempt {
    struct operation op;
    struct mount_lock lock;
    bool waits, is_interrupted;
    operation_result *on_set; /* while its SetLock is under way */
    bool is_polling;          /* it has no call under way that could get the lock, so a signal may end it at once */
    struct lock_owner *spare; /* so that a lock that was granted can always be recorded */
    uint32_t polls;
    struct loop_timer timer;
    LIST_ENTRY(lock_attempt) link;
};

static void send_lock(struct operation *op);

/* ---- owners ---- */

static struct lock_owner *find_owner(const struct vnode *v, const struct mount_lock *lock)
{
    struct lock_owner *o;

    LIST_FOREACH (o, &v->file->lock_owners, link)
        if (o->owner == lock->owner && o->is_flock == lock->is_flock)
            break;
    return o;
}

static void remove_owner(struct mount *m, struct lock_owner *o)
{
    if (o == NULL)
        return;
    LIST_REMOVE(o, link);
    m->lock_count--;
    handle_unref(m, o->handle);
    free(o);
}

static void add_owner(struct lock_attempt *a)
{
    remove_owner(a->op.mount, find_owner(a->op.vnode, &a->lock));
    *a->spare = (struct lock_owner){a->lock.owner, a->lock.is_flock, .handle = a->op.handle};
    a->op.handle->references++;
    a->op.mount->lock_count++;
    LIST_INSERT_HEAD(&a->op.vnode->file->lock_owners, a->spare, link);
    a->spare = NULL;
}

void locks_forget(struct mount *m, struct vnode *v)
{
    struct lock_owner *o;

    while ((o = LIST_FIRST(&v->file->lock_owners)) != NULL) {
        o->handle->is_fenced = true;
        o->handle->error = EIO;
        remove_owner(m, o);
    }
}

/* ---- calls ---- */

static Fs__Lock encode(const struct mount_lock *lock, short type)
{
    return *FS_MESSAGE(Lock, lock, .is_flock = lock->is_flock, .owner = lock->owner, .first = lock->first, .last = lock->last,
                       .pid = lock->pid,
                       .type = type == F_RDLCK   ? FS__LOCK_TYPE__SHARED
                               : type == F_WRLCK ? FS__LOCK_TYPE__EXCLUSIVE
                                                 : FS__LOCK_TYPE__UNLOCKED);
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

/* An owner has one such call at a time, because only the last result says whether it still has a lock. */
static void call_set(struct lock_attempt *a, short type, operation_result *on_result)
{
    Fs__Lock lock = encode(&a->lock, type);

    a->on_set = on_result;
    operation_call(&a->op, FS_CALL(SET_LOCK, set_lock, FS_MESSAGE(SetLock, set_lock, .inode = a->op.vnode->id, .lock = &lock)),
                   on_set);
}

static void call_test(struct operation *op, const struct mount_lock *wanted, operation_result *on_result)
{
    Fs__Lock lock = encode(wanted, wanted->type);

    operation_call(op, FS_CALL(TEST_LOCK, test_lock, FS_MESSAGE(TestLock, test_lock, .inode = op->vnode->id, .lock = &lock)),
                   on_result);
}

static void begin_sending(struct operation *op)
{
    CONTAINER_OF(op, struct lock_attempt, op)->is_polling = false;
    commits_await(op, send_lock);
}

/* ---- waiting ---- */

static void pause_or_end(struct lock_attempt *a)
{
    if (a->is_interrupted || a->op.handle->is_released)
        operation_end(&a->op, EINTR);
    else
        loop_timer_set(&a->timer, backoff_ms(POLL_BACKOFF, ++a->polls));
}

static void on_polled(struct operation *op, const struct outcome *outcome)
{
    struct lock_attempt *a = CONTAINER_OF(op, struct lock_attempt, op);

    if (outcome->error != 0)
        operation_end(op, outcome->error);
    else if (outcome->result->conflict != NULL || a->is_interrupted)
        pause_or_end(a);
    else
        begin_sending(op);
}

/* A waiter only reads, because the holder would store the result of every attempt that fails. */
static void poll_lock(void *arg)
{
    struct lock_attempt *a = arg;

    a->is_polling = true;
    if (a->is_interrupted)
        operation_end(&a->op, EINTR);
    else
        call_test(&a->op, &a->lock, on_polled);
}

void mount_interrupt(struct mount_request *r)
{
    struct lock_attempt *a = r->attempt;

    if (a == NULL)
        return;
    a->is_interrupted = true;
    if (a->is_polling || loop_timer_pending(&a->timer))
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
    remove_owner(op->mount, find_owner(op->vnode, &a->lock));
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
    operation_await_invalidation(op, end_locked);
}

static void on_locked(struct operation *op, const struct outcome *outcome)
{
    struct lock_attempt *a = CONTAINER_OF(op, struct lock_attempt, op);

    if (outcome->error == 0 && op->client != op->mount->client) { /* it was granted to an id that has expired */
        send_lock(op);
    } else if (outcome->error == 0) {
        add_owner(a);
        operation_call(op, FS_CALL(GET_INODE, get_inode, FS_MESSAGE(GetInode, get_inode, .inode = op->vnode->id)), on_refreshed);
    } else if (outcome->error != EAGAIN || !a->waits) {
        operation_end(op, outcome->error);
    } else if (a->lock.is_flock && find_owner(op->vnode, &a->lock) != NULL) {
        call_set(a, F_UNLCK, on_given_up);
    } else {
        pause_or_end(a);
    }
}

/* The lock is released even if the writes under it have failed. */
static void end_unlocked(struct lock_attempt *a, int error)
{
    operation_end(&a->op, a->op.handle->error != 0 ? a->op.handle->error : error);
}

static void on_unlocked(struct operation *op, const struct outcome *outcome)
{
    struct lock_attempt *a = CONTAINER_OF(op, struct lock_attempt, op);

    if ((outcome->error == 0 && !outcome->result->has_more) || op->request == NULL)
        remove_owner(op->mount, find_owner(op->vnode, &a->lock));
    end_unlocked(a, outcome->error);
}

static void send_lock(struct operation *op)
{
    struct lock_attempt *a = CONTAINER_OF(op, struct lock_attempt, op);
    struct open_file *f = op->vnode->file;

    if ((op->request != NULL && f->releasing_locks > 0) || has_attempt(f, &a->lock, true))
        operation_wait(op, &f->lock_waiters, 0, send_lock);
    else if (a->lock.type != F_UNLCK && op->handle->is_fenced)
        operation_end(op, EIO);
    else if (a->lock.type != F_UNLCK)
        call_set(a, a->lock.type, on_locked);
    else if (find_owner(op->vnode, &a->lock) != NULL)
        call_set(a, F_UNLCK, on_unlocked);
    else
        end_unlocked(a, 0);
}

static void release_attempt(struct operation *op)
{
    struct lock_attempt *a = CONTAINER_OF(op, struct lock_attempt, op);
    struct open_file *f = op->vnode->file;

    loop_timer_release(&a->timer);
    free(a->spare);
    LIST_REMOVE(a, link);
    if (op->request == NULL && --f->releasing_locks == 0 && !op->mount->is_freeing)
        operations_resume(&f->lock_waiters, 0);
}

static struct lock_attempt *new_attempt(struct mount *m, struct mount_request *r, struct mount_handle *h,
                                        const struct mount_lock *lock)
{
    struct lock_attempt *a = operation_on_handle(m, r, h, sizeof *a);

    if (a == NULL)
        return NULL;
    a->lock = *lock;
    a->op.release = release_attempt;
    loop_timer_init(&a->timer, m->loop, poll_lock, a);
    LIST_INSERT_HEAD(&h->vnode->file->lock_attempts, a, link);
    h->vnode->file->releasing_locks += r == NULL;
    return a;
}

void mount_set_lock(struct mount *m, struct mount_request *r, struct mount_handle *h, const struct mount_lock *lock, bool waits)
{
    struct lock_attempt *a = new_attempt(m, r, h, lock);

    if (a == NULL)
        return;
    a->waits = waits;
    r->attempt = waits ? a : NULL;
    if (m->is_snapshot) /* it has no writers to exclude */
        operation_end(&a->op, 0);
    else if ((a->spare = malloc(sizeof *a->spare)) == NULL)
        operation_end(&a->op, ENOLCK);
    else
        begin_sending(&a->op);
}

void mount_close(struct mount *m, struct mount_request *r, struct mount_handle *h, uint64_t lock_owner)
{
    const struct mount_lock all = {F_UNLCK, .owner = lock_owner, .last = INT64_MAX};
    struct lock_attempt *a;

    if ((!h->is_writable || INJECTED(FS_BUG_CLOSE_DOES_NOT_WAIT)) && find_owner(h->vnode, &all) == NULL &&
        !has_attempt(h->vnode->file, &all, false))
        r->done(r, 0);
    else if ((a = new_attempt(m, r, h, &all)) != NULL)
        begin_sending(&a->op);
}

/* Those are flock() locks and the locks of open file descriptions; the others have ended with close(). */
void locks_end_handle(struct mount *m, struct mount_handle *h)
{
    struct operation_queue unlocks = TAILQ_HEAD_INITIALIZER(unlocks);
    const struct lock_owner *o;

    LIST_FOREACH (o, &h->vnode->file->lock_owners, link) {
        const struct mount_lock all = {F_UNLCK, o->is_flock, o->owner, .last = INT64_MAX};
        struct lock_attempt *a = o->handle == h ? new_attempt(m, NULL, h, &all) : NULL;

        if (a != NULL)
            operation_wait(&a->op, &unlocks, 0, begin_sending);
    }
    operations_resume(&unlocks, 0);
}

static void on_tested(struct operation *op, const struct outcome *outcome)
{
    const Fs__Lock *lock = outcome->result->conflict;

    op->request->conflict = (struct mount_lock){.type = F_UNLCK};
    if (lock != NULL)
        op->request->conflict = (struct mount_lock){lock->type == FS__LOCK_TYPE__SHARED ? F_RDLCK : F_WRLCK, .first = lock->first,
                                                    .last = lock->last, .pid = lock->client == op->client ? lock->pid : 0};
    operation_end(op, outcome->error);
}

void mount_test_lock(struct mount *m, struct mount_request *r, struct mount_handle *h, const struct mount_lock *lock)
{
    struct operation *op = operation_on_handle(m, r, h, sizeof *op);

    if (op != NULL)
        call_test(op, lock, on_tested);
}
