/* Allocates operations, sends their calls, and feeds each result to the cache before the operation sees it. */
#include "gateway/fs/mount/operation.h"

#include <stdlib.h>

#include "gateway/fs/mount/backlog_rules.h"
#include "gateway/fs/mount/destinations.h"
#include "gateway/fs/mount/directories.h"
#include "gateway/fs/mount/lock_owners.h"
#include "gateway/fs/mount/pace.h"
#include "gateway/fs/mount/periods.h"
#include "gateway/fs/mount/permissions.h"
#include "gateway/fs/mount/vnodes.h"
#include "gateway/fs/store/store.h"
#include "gateway/service/arena.h"
#include "needle/check.h"
#include "net/client/excluded_servers.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/version.h"

/* The fields of a Call other than its op change with each sending, and are encoded in front of it. */
#define HEADER_BYTES_MAX    (120u + 6u * MOUNT_GROUPS_MAX)
#define TROUBLE_INTERVAL_MS 10000u
#define NO_ROOM_PAUSE_MS    500u

struct timespec operation_clock(void)
{
    uint64_t ns = clock_wall_ns();

    return (struct timespec){.tv_sec = (time_t)(ns / NS_PER_S), .tv_nsec = (long)(ns % NS_PER_S)};
}

uint64_t operation_user(const struct operation *op)
{
    return op->request != NULL && op->request->uid != MOUNT_UID_UNKNOWN ? (uint64_t)op->request->uid + 1 : 0;
}

/* ---- lifetime ---- */

static void end_pause(void *arg)
{
    struct operation *op = arg;

    op->awaits_leases = false;
    op->resume(op);
}

void *operation_new(struct mount *m, struct mount_request *r, size_t bytes)
{
    struct operation *op = calloc(1, bytes);

    if (op == NULL) {
        if (r != NULL)
            r->done(r, ENOMEM);
        return NULL;
    }
    op->mount = m;
    op->request = r;
    loop_timer_init(&op->pause, m->loop, end_pause, op);
    op->time = operation_clock();
    op->lock_losses = m->lock_losses;
    op->dropped_changes = m->backlog.dropped;
    LIST_INSERT_HEAD(&m->operations, op, link);
    if (r != NULL)
        m->used_ms = mount_now_ms(m);
    return op;
}

void operation_use_vnode(struct operation *op, struct vnode *v)
{
    CHECK(op->vnode == NULL && v->references > 0);
    op->vnode = v;
    v->references++;
}

void *operation_on_handle(struct mount *m, struct mount_request *r, struct mount_handle *h, size_t bytes)
{
    struct operation *op = operation_new(m, r, bytes);

    if (op != NULL) {
        op->handle = h;
        h->references++;
        operation_use_vnode(op, h->vnode);
    }
    return op;
}

void handle_unref(struct mount *m, struct mount_handle *h)
{
    if (h == NULL)
        return;
    h->references--;
    if (h->references > 0)
        return;
    CHECK(TAILQ_EMPTY(&h->read_ahead.ranges) && h->cursor == NULL);
    LIST_REMOVE(h, link);
    vnode_unref(m, h->vnode);
    free(h);
}

static void leave_queue(struct operation *op)
{
    if (op->queue != NULL)
        TAILQ_REMOVE(op->queue, op, queue_link);
    op->queue = NULL;
    op->is_exempt = NULL;
}

static void end_abandoned_change(struct mount *m)
{
    m->abandoned_changes--;
    if (m->abandoned_changes == 0 && !m->is_freeing)
        operations_resume(&m->abandoned_waiters, 0);
}

void operation_free(struct operation *op)
{
    directories_end_change(op);
    partition_cancel(&op->call);
    loop_timer_release(&op->pause);
    leave_queue(op);
    if (op->release != NULL)
        op->release(op);
    handle_unref(op->mount, op->handle);
    vnode_unref(op->mount, op->vnode);
    LIST_REMOVE(op, link);
    if (op->is_abandoned_change)
        end_abandoned_change(op->mount);
    free(op->packed);
    free(op);
}

void operation_end(struct operation *op, int error)
{
    if (op->request != NULL)
        op->request->done(op->request, error);
    operation_free(op);
}

int outcome_decode_layout(const struct outcome *outcome, uint64_t offset, struct file_layout **out)
{
    if (outcome->error != 0)
        return outcome->error;
    int rc = file_layout_decode(outcome->result->layout, offset, out);

    return rc != 0 ? errno_of(rc) : 0;
}

void operation_end_with_error(struct operation *op, const struct outcome *outcome)
{
    operation_end(op, outcome->error);
}

static void end_with_success(struct operation *op)
{
    operation_end(op, 0);
}

/* The kernel adopts a greater size before it drops its pages, and another thread could read the zeros after the old end. */
void operation_end_with_entry(struct operation *op, struct vnode *v)
{
    if (!vnode_is_growing_in_kernel(v)) {
        operation_end(op, 0);
        return;
    }
    op->request->entry.timeout_ms = 0;
    op->request->entry.name_timeout_ms = 0;
    if (op->vnode == NULL)
        operation_use_vnode(op, v);
    operation_await_invalidation(op, end_with_success);
}

void operation_end_with_attributes(struct operation *op, const struct outcome *outcome)
{
    if (outcome->error != 0) {
        operation_end(op, outcome->error);
        return;
    }
    op->request->entry = vnode_shown_entry(op->mount, outcome->vnode);
    if (op->changes && S_ISDIR(outcome->vnode->mode)) /* the kernel may store these even after a recall has dropped them */
        op->request->entry.timeout_ms = 0;
    operation_end_with_entry(op, outcome->vnode);
}

/* ---- waiting ---- */

void operation_pause(struct operation *op, uint32_t ms, operation_step *resume)
{
    CHECK(op->queue == NULL);
    op->resume = resume;
    loop_timer_set(&op->pause, ms);
}

void operation_wait(struct operation *op, struct operation_queue *queue, uint64_t awaited, operation_step *resume)
{
    CHECK(op->queue == NULL);
    op->queue = queue;
    op->awaited = awaited;
    op->resume = resume;
    TAILQ_INSERT_TAIL(queue, op, queue_link);
}

/* An operation may wait in the same queue again, and its end may free the queue, so those that are due move to another first. */
void operations_resume(struct operation_queue *queue, uint64_t reached)
{
    struct operation_queue due = TAILQ_HEAD_INITIALIZER(due);
    struct operation *op;

    while (!TAILQ_EMPTY(queue) && TAILQ_FIRST(queue)->awaited <= reached) {
        op = TAILQ_FIRST(queue);
        leave_queue(op);
        operation_wait(op, &due, 0, op->resume);
    }
    while (!TAILQ_EMPTY(&due)) {
        op = TAILQ_FIRST(&due);
        leave_queue(op);
        op->resume(op);
    }
}

void operation_wait_unless(struct operation *op, struct operation_queue *queue, uint64_t awaited, operation_test *is_exempt,
                           operation_step *resume)
{
    operation_wait(op, queue, awaited, resume);
    op->is_exempt = is_exempt;
    if (!destinations_have_stalled(op->mount) || !is_exempt(op))
        return;
    leave_queue(op);
    resume(op);
}

void operations_resume_exempt(struct mount *m)
{
    struct operation_queue due = TAILQ_HEAD_INITIALIZER(due);
    struct operation *op;

    if (m->is_freeing || !destinations_have_stalled(m))
        return;
    LIST_FOREACH (op, &m->operations, link) {
        if (op->is_exempt == NULL || !op->is_exempt(op))
            continue;
        leave_queue(op);
        operation_wait(op, &due, 0, op->resume);
    }
    operations_resume(&due, 0);
}

void operation_await_invalidation(struct operation *op, operation_step *resume)
{
    struct open_file *f = op->vnode->file;

    vnode_refresh_kernel(op->mount, op->vnode);
    if (f->done_invalidation == f->wanted_invalidation)
        resume(op);
    else
        operation_wait(op, &f->invalidation_waiters, f->wanted_invalidation, resume);
}

void operation_await_unnamed(struct operation *op, operation_step *resume)
{
    struct unnamed_reports *u = &op->mount->unnamed;

    op->has_awaited_report = true;
    if (u->count == 0)
        resume(op);
    else
        operation_wait(op, &u->waiters, u->reported + u->count, resume);
}

void mount_invalidated(struct mount *m, uint64_t id)
{
    struct vnode *v = vnode_find(m, id);

    vnode_invalidated(m, v);
    operations_resume(&v->file->invalidation_waiters, v->file->done_invalidation);
    vnode_unref(m, v);
}

/* ---- callers that have gone ---- */

/* An operation may prepare its change only after the file's commits. */
static bool may_change_files(const struct operation *op)
{
    if (op->request->attempt != NULL)
        return false;
    return op->changes_files || (op->vnode != NULL && op->queue == &op->vnode->file->flush_waiters);
}

bool mount_abandon(struct mount *m, struct mount_request *r)
{
    struct operation *op;

    CHECK(!r->is_abandoned);
    r->is_abandoned = true;
    LIST_FOREACH (op, &m->operations, link) {
        if (op->request == r && may_change_files(op)) {
            op->is_abandoned_change = true;
            m->abandoned_changes++;
            return true;
        }
    }
    return false;
}

static bool may_pass_abandoned(const struct operation *op)
{
    const struct operation *change;

    LIST_FOREACH (change, &op->mount->operations, link) {
        if (!change->is_abandoned_change)
            continue;
        const struct open_file *f = change->vnode != NULL ? change->vnode->file : NULL;

        if (f == NULL || change->queue != &f->flush_waiters || !file_is_stalled(op->mount, f) || op->needs(op, f))
            return false;
    }
    return true;
}

void operation_await_abandoned(struct operation *op, operation_step *resume)
{
    if (op->mount->abandoned_changes == 0)
        resume(op);
    else
        operation_wait_unless(op, &op->mount->abandoned_waiters, 0, may_pass_abandoned, resume);
}

/* ---- outages ---- */

/* Counts the writes to one destination, or for NULL those to each. */
static uint64_t stalled_ms(const struct mount *m, const struct destination *only)
{
    uint64_t now_ms = mount_now_ms(m);
    uint64_t since_ms = now_ms;
    const struct operation *op;

    for (const struct destination *d = &m->base; d != NULL; d = d->next)
        if (d->running_writes > 0 && (only == NULL || d == only))
            since_ms = min_u64(since_ms, d->writes_advanced_ms);
    LIST_FOREACH (op, &m->operations, link)
        if (op->is_calling)
            since_ms = min_u64(since_ms, op->sent_ms);
    return now_ms - since_ms;
}

uint64_t mount_stalled_ms(const struct mount *m)
{
    return stalled_ms(m, NULL);
}

uint64_t operation_file_stalled_ms(const struct operation *op)
{
    const struct vnode *v = op->vnode;

    return stalled_ms(op->mount, v->has_changed_destination ? NULL : v->destination);
}

/* Any other wait than that for the commits of its own file may depend on every collection. */
static uint64_t wait_stalled_ms(const struct operation *op)
{
    if (op->vnode != NULL && op->queue == &op->vnode->file->flush_waiters)
        return operation_file_stalled_ms(op);
    return mount_stalled_ms(op->mount);
}

uint64_t mount_request_stalled_ms(const struct mount *m, const struct mount_request *r)
{
    const struct operation *op;

    LIST_FOREACH (op, &m->operations, link)
        if (op->request == r)
            return wait_stalled_ms(op);
    return mount_stalled_ms(m);
}

void operations_resume_stalled(struct mount *m)
{
    struct operation_queue due = TAILQ_HEAD_INITIALIZER(due);
    struct operation *op;

    if (mount_stalled_ms(m) < MOUNT_OUTAGE_MS)
        return;
    LIST_FOREACH (op, &m->operations, link) {
        if (!op->resumes_in_outage || op->queue == NULL || wait_stalled_ms(op) < MOUNT_OUTAGE_MS)
            continue;
        op->resumes_in_outage = false;
        leave_queue(op);
        operation_wait(op, &due, 0, op->resume);
    }
    operations_resume(&due, 0);
}

/* ---- results ---- */

static void end_call(struct operation *op, const struct outcome *outcome)
{
    op->is_past_backlog = false;
    op->on_result(op, outcome);
}

static void fail_call(struct operation *op, int error)
{
    static const Fs__Result nothing = FS__RESULT__INIT;

    end_call(op, &(struct outcome){.error = error, .result = &nothing});
}

/* DFS_ENOMEM. */
static int learn_usage(struct mount *m, const Fs__Result *result)
{
    if (result->usage == NULL)
        return 0;
    excluded_servers_note_recall(result->usage->id_recall, mount_now_ms(m));
    m->usage = *result->usage;
    m->usage.base = (ProtobufCMessage)PROTOBUF_C_MESSAGE_INIT(&fs__usage__descriptor);
    m->usage.collection = NULL;
    m->usage_destination = destinations_learn(m, result->usage);
    if (m->usage_destination == NULL)
        return DFS_ENOMEM;
    if (result->subvolume_usage == NULL)
        return 0;
    struct destination *d = destinations_learn(m, result->subvolume_usage);

    subvolume_quotas_learn(&m->subvolume_quotas, result->subvolume_usage, d, mount_now_ms(m));
    return d != NULL ? 0 : DFS_ENOMEM;
}

/* After a reset, a late result may have taken the mount back to an earlier position than that from which this one lists the feed.
 */
static void follow_feed(const struct operation *op, const Fs__Feed *feed)
{
    struct mount *m = op->mount;

    if (feed != NULL && feed->id == m->feed_id && op->sent_feed.id == m->feed_id && op->sent_feed.position > m->feed_position)
        vnodes_reset(m);
    vnodes_follow_feed(m, feed, op->sent_ms);
}

static int learn(struct operation *op, const Fs__Result *result, struct vnode **first)
{
    struct mount *m = op->mount;
    bool has_changed = op->changes && result->error == 0;

    if (!op->changes || (op->is_registration && m->feed_id == 0))
        follow_feed(op, result->feed);
    pace_learn(m, result);
    if (learn_usage(m, result) != 0)
        return DFS_ENOMEM;
    for (size_t i = result->n_inodes; i > 0; i--) {
        *first = vnode_learn(m, result->inodes[i - 1], result->feed, op->sent_ms, has_changed);
        if (*first == NULL)
            return DFS_ENOMEM;
        if (has_changed && op != m->backlog.batch && vnode_is_ahead(m, *first)) /* as when a directory moves while it is filled */
            (*first)->is_current = false;
    }
    directories_learn(op, result);
    period_learn(op, result);
    if (result->n_inodes != 0 && S_ISREG(result->inodes[0]->mode) && op != m->backlog.batch) {
        struct destination *d = destination_get(m, result->collection);

        if (d == NULL)
            return DFS_ENOMEM;
        if ((*first)->destination != NULL && (*first)->destination != d)
            (*first)->has_changed_destination = true;
        (*first)->destination = d;
    }
    if (result->access_acl.len != 0 && *first != NULL)
        return acl_cache_add(&m->acls, result->inodes[0]->id, result->inodes[0]->acl_version,
                             bytes_of(result->access_acl.data, result->access_acl.len));
    return result->error == 0 && op->needs_inode && *first == NULL ? DFS_EPROTO : 0;
}

/* A change may have taken effect, and the feed would not list it. */
static void fail_unanswered(struct operation *op, int rc, const char *why)
{
    static struct log_gate gate;
    uint64_t suppressed;

    if (log_every(&gate, TROUBLE_INTERVAL_MS, &suppressed))
        log_error("an operation has failed: %s", why != NULL ? why : dfs_err_text(rc));
    if (op->changes && !op->mount->is_snapshot)
        vnodes_reset(op->mount);
    fail_call(op, errno_of(rc));
}

/* The call has had no effect, so it is sent again once the mount has registered, which its tick does. */
static void take_expiry(struct operation *op)
{
    struct mount *m = op->mount;

    if (op->client == m->client) {
        log_warning("the holder no longer knows this mount, which registers again");
        m->client = 0;
        directory_cache_clear(&m->directories);
        period_end(m);
        loop_timer_set(&m->tick, 0);
    }
    operation_send(op);
}

/* The notice of their return may have overtaken the result. */
static void await_leases(struct operation *op, uint32_t wait_ms)
{
    op->awaits_leases = true;
    if (!op->mount->is_snapshot) /* there it waits for a limit */
        mount_watch_leases(op->mount, wait_ms);
    operation_pause(op, op->lease_returns == op->mount->lease_returns ? wait_ms : 0, operation_send);
}

void operations_repeat_leased(struct mount *m)
{
    struct operation *op;

    m->lease_returns++;
    LIST_FOREACH (op, &m->operations, link)
        if (op->awaits_leases)
            operation_pause(op, 0, operation_send);
}

static int decode_result(struct arena *arena, struct bytes response, const Fs__Result **out)
{
    *out = arena_unpack(arena, &fs__result__descriptor, response);
    if (*out == NULL)
        return arena->failed ? DFS_ENOMEM : DFS_EPROTO;
    return (*out)->error <= EHWPOISON ? 0 : DFS_EPROTO;
}

static void take_response(struct operation *op, int rc, struct bytes response, const char *why)
{
    struct arena arena = {0};
    struct outcome outcome = {0};

    op->is_calling = false;
    if (rc == 0)
        rc = decode_result(&arena, response, &outcome.result);
    if (rc == 0)
        rc = learn(op, outcome.result, &outcome.vnode);
    if (rc != 0) {
        fail_unanswered(op, rc, why);
    } else if (outcome.result->error == FS_CLIENT_EXPIRED && op->client != 0 && !op->mount->is_unregistering) {
        take_expiry(op);
    } else if (outcome.result->error == FS_LEASED) {
        await_leases(op, outcome.result->wait_ms);
    } else if (outcome.result->error == EDQUOT && op->may_precede_report) { /* a close may just have made room */
        operation_await_unnamed(op, operation_send);
    } else if (outcome.result->awaits_room) {
        operation_pause(op, NO_ROOM_PAUSE_MS, operation_send);
    } else {
        outcome.error = outcome.result->error == FS_REMOVED && !op->is_registration ? ESTALE : (int)outcome.result->error;
        end_call(op, &outcome);
    }
    arena_release(&arena);
}

static void on_holder_response(struct partition_call *call, int rc, struct bytes response)
{
    struct operation *op = CONTAINER_OF(call, struct operation, call);

    take_response(op, rc, response, rc != 0 ? call->error : NULL);
}

static int run_on_snapshot(struct map_call *call, struct map_txn *t)
{
    const struct operation *op = CONTAINER_OF(call, struct operation, snapshot_call);

    return fs_store_serve_snapshot(t, NULL, op->mount->options.subvolume, op->call.request);
}

static void on_snapshot_response(struct map_call *call, int rc, struct bytes response)
{
    if (rc != DFS_ESTALE) /* the map is being freed, and so is the mount */
        take_response(CONTAINER_OF(call, struct operation, snapshot_call), rc, response, NULL);
}

/* ---- sending ---- */

static bool is_about_inode(const Fs__Call *call)
{
    switch (call->op_case) {
    case FS__CALL__OP_UNREGISTER_CLIENT:
    case FS__CALL__OP_POLL:
    case FS__CALL__OP_RETURN_LEASE:
    case FS__CALL__OP_BATCH:
    case FS__CALL__OP_MOVE:
    case FS__CALL__OP_RENAME: /* of two links of one inode, which changes nothing */
    case FS__CALL__OP_TEST_LOCK:
    case FS__CALL__OP_SET_LOCK:
        return false;
    default:
        return true;
    }
}

void operation_prepare(struct operation *op, const Fs__Call *call, operation_result *on_result)
{
    free(op->packed);
    op->packed_bytes = fs__call__get_packed_size(call);
    op->packed = malloc(HEADER_BYTES_MAX + op->packed_bytes);
    if (op->packed != NULL)
        fs__call__pack(call, (uint8_t *)op->packed + HEADER_BYTES_MAX);
    op->changes = fs_call_changes(call);
    op->needs_inode = is_about_inode(call);
    op->is_registration = call->op_case == FS__CALL__OP_REGISTER_CLIENT;
    op->changes_files = op->changes && !op->is_registration && call->op_case != FS__CALL__OP_UNREGISTER_CLIENT &&
                        call->op_case != FS__CALL__OP_SET_LOCK;
    op->on_result = on_result;
    backlog_rules_classify(op, call);
}

struct bytes operation_packed_call(const struct operation *op)
{
    return bytes_of(op->packed + HEADER_BYTES_MAX, op->packed_bytes);
}

static struct bytes add_header(struct operation *op)
{
    const struct mount *m = op->mount;
    bool is_squashed = op->request != NULL && op->request->is_squashed && op->handle == NULL; /* a handle keeps its rights */
    uint32_t groups[MOUNT_GROUPS_MAX + 1];
    Fs__Caller *caller = FS_MESSAGE(Caller, caller, .groups = groups);
    Fs__Call *header = FS_MESSAGE(Call, call, .file_system = m->options.file_system, .client = op->client,
                                  .time_s = op->time.tv_sec, .time_ns = (uint32_t)op->time.tv_nsec, .feed_id = m->feed_id,
                                  .feed_position = m->feed_position, .uses_leases = true, .is_by_user = !is_squashed);

    if (op->changes_files)
        header->user = operation_user(op);
    header->release = (char *)DFS_VERSION;
    header->obeys_limit = m->options.obeys_limit;
    header->uses_directory_leases = mount_leases_directories(m);
    if (op->backlog_rule == MAY_JOIN_BACKLOG)
        header->period = period_wanted(m);
    if (op->request != NULL && op->handle == NULL && permissions_describe_caller(m, op->request, caller))
        header->caller = caller;
    size_t bytes = fs__call__get_packed_size(header);

    CHECK(bytes <= HEADER_BYTES_MAX);
    fs__call__pack(header, (uint8_t *)op->packed + HEADER_BYTES_MAX - bytes);
    return bytes_of(op->packed + HEADER_BYTES_MAX - bytes, bytes + op->packed_bytes);
}

static int start_on_snapshot(struct operation *op)
{
    const struct mount *m = op->mount;

    if (op->changes)
        return DFS_EREADONLY;
    if (!m->options.has_key) {
        op->snapshot_call = (struct map_call){.run = run_on_snapshot, .done = on_snapshot_response};
        return map_start(m->options.snapshot, &op->snapshot_call);
    }
    op->call.kind = PARTITION_TASK;
    op->call.data = op->call.request;
    op->call.request = m->snapshot_task;
    return partition_start(m->options.partitions, &op->call);
}

static bool may_rely_on_lost_lock(const struct operation *op)
{
    if (op->changes && !op->is_registration && op->lock_losses != op->mount->lock_losses)
        return true;
    return op->changes_files && op->request != NULL && lock_owners_fence(op->mount, op->request->thread);
}

/* A backlog belongs to the client that has buffered it.  A change that has waited for one may rely on it. */
static bool has_lost_backlog(const struct operation *op)
{
    const struct mount *m = op->mount;

    if (op == m->backlog.batch)
        return m->client != m->period.client;
    return op->changes_files && op->dropped_changes != m->backlog.dropped;
}

void operation_send(struct operation *op)
{
    struct mount *m = op->mount;
    int rc;

    if (op->packed == NULL) {
        fail_call(op, ENOMEM);
        return;
    }
    if (may_rely_on_lost_lock(op) || has_lost_backlog(op)) {
        fail_call(op, EIO);
        return;
    }
    if (m->client == 0 && !m->is_snapshot && !op->is_registration) {
        operation_wait(op, &m->unregistered, 0, operation_send);
        return;
    }
    if (m->take_call != NULL && m->take_call(op))
        return;
    op->client = m->client;
    op->seen_change = m->backlog.done;
    op->lease_returns = m->lease_returns;
    op->may_precede_report = m->unnamed.count > 0 && !op->has_awaited_report;
    op->sent_ms = mount_now_ms(m);
    op->sent_feed = (struct feed_mark){.id = m->feed_id, .position = m->feed_position};
    op->call = (struct partition_call){
        .index = m->options.partition,
        .request = add_header(op),
        .changes = op->changes,
        .done = on_holder_response,
    };
    if (m->is_snapshot)
        rc = start_on_snapshot(op);
    else
        rc = partition_start(m->options.partitions, &op->call);
    op->is_calling = rc == 0;
    if (rc != 0)
        fail_call(op, errno_of(rc));
}

void operation_call(struct operation *op, const Fs__Call *call, operation_result *on_result)
{
    operation_prepare(op, call, on_result);
    operation_send(op);
}

void operations_fail_unregistered(struct mount *m, int error)
{
    struct operation_queue failed = TAILQ_HEAD_INITIALIZER(failed);
    struct operation *op;

    TAILQ_CONCAT(&failed, &m->unregistered, queue_link);
    TAILQ_FOREACH (op, &failed, queue_link)
        op->queue = &failed;
    while (!TAILQ_EMPTY(&failed)) {
        op = TAILQ_FIRST(&failed);
        leave_queue(op);
        fail_call(op, error);
    }
}
