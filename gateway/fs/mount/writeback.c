/* A change whose result is certain joins the backlog.  Any other keeps its place in the order, and no read misses one. */
#include "gateway/fs/mount/writeback.h"

#include "gateway/fs/base/injected_bugs.h"
#include "gateway/fs/mount/backlog.h"
#include "gateway/fs/mount/directories.h"
#include "gateway/fs/mount/periods.h"
#include "gateway/fs/mount/predictions.h"
#include "gateway/fs/mount/vnodes.h"
#include "needle/check.h"

/* ---- asking for an exclusive lease ----
 * The change itself would bring the lease too, but only after the flushes of the backlog and of its own. */

struct lease_request {
    struct operation op;
    struct operation *waiter;
};

static void on_lease(struct operation *op, const struct outcome *)
{
    struct operation *waiter = CONTAINER_OF(op, struct lease_request, op)->waiter;

    operation_free(op);
    operation_send(waiter);
}

/* Returns whether the operation waits.  The mount asks once for each lease and period. */
static bool ask_for_exclusive(struct operation *op, uint64_t directory)
{
    struct mount *m = op->mount;
    struct cached_directory *d = directory_cache_find(&m->directories, directory);

    if (d == NULL || d->asked_period == m->period.number)
        return false;
    struct lease_request *r = operation_new(m, NULL, sizeof *r);
    Fs__Call *call = FS_CALL(GET_INODE, get_inode, FS_MESSAGE(GetInode, get_inode, .inode = directory));

    if (r == NULL)
        return false;
    d->asked_period = m->period.number;
    r->waiter = op;
    call->directory_request = FS_MESSAGE(DirectoryRequest, directory_request, .directory = directory, .wants_exclusive = true);
    call->period = m->period.number;
    operation_call(&r->op, call, on_lease);
    return true;
}

/* ---- buffering ---- */

/* The result has only what operations need beside the vnode. */
static void respond(struct operation *op, struct vnode *v, struct needle_write *needle)
{
    struct mount *m = op->mount;
    Fs__Feed feed = vnodes_present_feed(m);
    Fs__Inode *inode = FS_MESSAGE(Inode, inode, .id = v->id, .version = v->version);
    const Fs__Result *result = FS_MESSAGE(Result, result, .feed = &feed, .inodes = &inode, .n_inodes = 1);

    directories_end_change(op);
    op->seen_change = m->backlog.last;
    op->on_result(op, &(struct outcome){.result = result, .vnode = v, .is_predicted = true, .kept_needle = needle});
}

static bool take_change(struct operation *op, Fs__Call *call)
{
    struct mount *m = op->mount;
    struct prediction p = {.op = op, .call = call};
    struct needle_write *needle;

    if (!prediction_check(&p))
        return p.shared_directory != 0 && ask_for_exclusive(op, p.shared_directory);
    uint64_t cost = backlog_cost(m, call);

    if (cost == UINT64_MAX)
        return false;
    if (!backlog_has_room(m, cost) && !INJECTED(FS_BUG_UNBOUNDED_BACKLOG)) {
        backlog_await_room(op, operation_send);
        return true;
    }
    if (backlog_add(m, call, &needle) != 0)
        return false;
    prediction_apply(&p);
    respond(op, p.subject, needle);
    return true;
}

static bool try_to_buffer(struct operation *op)
{
    struct arena arena = {0};

    if (op->backlog_rule != MAY_JOIN_BACKLOG || op->mount->period.state != PERIOD_OPEN || op->mount->has_stopped_buffering)
        return false;
    Fs__Call *call = arena_unpack(&arena, &fs__call__descriptor, operation_packed_call(op));
    bool is_taken = call != NULL && take_change(op, call);

    arena_release(&arena);
    return is_taken;
}

/* ---- other calls ---- */

static bool must_wait(const struct operation *op)
{
    struct mount *m = op->mount;

    if (backlog_is_empty(m) || op->backlog_rule == PASSES_BACKLOG)
        return false;
    if (op->backlog_rule != FOLLOWS_SUBJECT)
        return true;
    const struct vnode *v = vnode_find(m, op->subjects[0]);

    return v != NULL && vnode_is_ahead(m, v);
}

bool writeback_take(struct operation *op)
{
    if (op->is_past_backlog)
        return false;
    if (try_to_buffer(op))
        return true;
    op->is_past_backlog = true;
    if (!must_wait(op))
        return false;
    backlog_await(op, operation_send);
    return true;
}
