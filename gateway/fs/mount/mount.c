/* Starts and stops a mount, and keeps its session with the holder: it registers, polls, and handles an expiry. */
#include "gateway/fs/mount/mount.h"

#include <stdlib.h>

#include "gateway/fs/base/fs_tenant.h"
#include "gateway/fs/base/injected_bugs.h"
#include "gateway/fs/mount/backlog.h"
#include "gateway/fs/mount/commits.h"
#include "gateway/fs/mount/destinations.h"
#include "gateway/fs/mount/export.h"
#include "gateway/fs/mount/handles.h"
#include "gateway/fs/mount/held_writes.h"
#include "gateway/fs/mount/lock_owners.h"
#include "gateway/fs/mount/needle_read.h"
#include "gateway/fs/mount/needle_write.h"
#include "gateway/fs/mount/periods.h"
#include "gateway/fs/mount/recalls.h"
#include "gateway/fs/mount/refresh.h"
#include "gateway/fs/mount/routes.h"
#include "gateway/fs/mount/unnamed_reports.h"
#include "gateway/fs/mount/vnodes.h"
#include "gateway/fs/mount/writeback.h"
#include "needle/array.h"
#include "needle/check.h"
#include "needle/label.h"
#include "net/previous_release.h"
#include "net/sys/log.h"
#include "net/sys/work.h"

#define TICK_MS            500u
#define IN_USE_MS          10000u /* after a request; so long the mount polls with each tick */
#define IDLE_POLL_MS       15000u
#define REPORT_MS          240000u /* between two reports of the open files */
#define READ_AHEAD_IDLE_MS 2000u
#define RETRY_MEMORY_MS    600000u
#define TAKEN_LOG_MS       600000u
#define SPARE_BUFFER_BYTES (64u << 20)
#define SPARE_BUFFER_MS    10000u /* writers pause between bursts, and page faults are most of the cost of a write */

/* ---- registering ---- */

static void on_registered(struct operation *op, const struct outcome *outcome)
{
    static struct log_gate gate;
    struct mount *m = op->mount;
    uint64_t suppressed;

    m->is_registering = false;
    if (outcome->error == 0) {
        m->client = outcome->result->client;
        m->has_exclusion = m->options.exclusive_owner != 0;
        m->polled_ms = mount_now_ms(m);
        m->reported_ms = 0;
        if (!LIST_EMPTY(&m->written_files)) /* the watch renews their leases */
            mount_watch_leases(m, FS_WATCH_MS);
        operations_resume(&m->unregistered, 0);
    } else {
        const char *reason = outcome->result->reason;

        if (op->request != NULL)
            label_text(bytes_str(reason), m->rejection, sizeof m->rejection);
        else if (reason[0] != '\0' && log_every(&gate, TAKEN_LOG_MS, &suppressed))
            log_error("the gateway rejects this mount, so calls fail with EIO: %s", reason);
        if (outcome->error == EBUSY && op->request == NULL && log_every(&gate, TAKEN_LOG_MS, &suppressed))
            log_error("another owner has mounted this directory exclusively, so calls fail with EIO until that mount ends");
        operations_fail_unregistered(m, outcome->error == FS_REMOVED ? ESTALE : EIO);
    }
    if (op->request == NULL) {
        operation_free(op);
        return;
    }
    if (outcome->error == 0) {
        if (outcome->result->subvolume_usage == NULL) /* an ordinary directory can be renamed, and a subvolume take its name */
            m->options.top_directory = BYTES_NONE;
        else
            m->options.mounted_subvolume = outcome->result->subvolume_usage->subvolume;
        if (m->options.name != NULL)
            fs_tenant_name(m->options.name, m->options.top_directory, m->tenant);
        loop_timer_set(&m->tick, TICK_MS);
    }
    operation_end_with_attributes(op, outcome);
}

static void register_client(struct mount *m, struct mount_request *r)
{
    struct operation *op = operation_new(m, r, sizeof *op);
    Fs__Register *client = FS_MESSAGE(Register, register, .host = (char *)(uintptr_t)m->options.host,
                                      .mount_point = (char *)(uintptr_t)m->options.mount_point,
                                      .is_read_only = m->options.is_read_only, .enforces_acls = PREVIOUS_RELEASE_ENFORCES_ACLS);
    Fs__Exclusion *exclusion =
        FS_MESSAGE(Exclusion, exclusion, .directory = m->options.exclusive_directory, .owner = m->options.exclusive_owner);

    client->buffers = m->options.writes_back;
    client->top_directory = binary_of(m->options.top_directory);
    if (exclusion->owner != 0)
        client->exclusion = exclusion;
    m->is_registering = op != NULL;
    if (op != NULL)
        operation_call(op, FS_CALL(REGISTER_CLIENT, register_client, client), on_registered);
}

static void fence_handles(struct mount *m, struct vnode *v)
{
    struct mount_handle *h;

    LIST_FOREACH (h, &v->file->handles, link) {
        if (h->is_writable) {
            h->is_fenced = true;
            h->error = EIO;
        }
    }
    lock_owners_lose(m, v);
}

static void drop_writes(struct mount *m, struct vnode *v)
{
    commits_fail(m, v, EIO);
}

/* Any write may have relied on a lock, also one to another file.  An exclusion is like a lock on all files. */
static void register_again(struct mount *m)
{
    bool had_exclusion = m->has_exclusion;

    m->has_exclusion = false;
    if ((had_exclusion || lock_owners_hold_any(m)) && !INJECTED(FS_BUG_NO_FENCE)) {
        log_error(
            "this mount was evicted or has been silent for too long, and has lost its locks: its buffered writes are dropped, "
            "files that are locked or open for writing give EIO until they are closed, and so do all changes by the jobs that "
            "held the locks, until they release them");
        m->lock_losses++;
        vnodes_visit_open(m, fence_handles);
        vnodes_visit_open(m, drop_writes);
    }
    register_client(m, NULL);
}

/* ---- polling ---- */

static void on_polled(struct operation *op, const struct outcome *outcome)
{
    struct mount *m = op->mount;
    bool is_asked = outcome->result->census != m->census;

    m->polls--;
    m->census = outcome->result->census;
    if (outcome->error != 0 || is_asked)
        m->reported_ms = 0;
    operation_free(op);
}

static bool was_just_used(const struct mount *m)
{
    return mount_now_ms(m) - m->used_ms < IN_USE_MS;
}

/* Leases that nobody uses would only delay the changes of others, and keep a watch under way.  Returns whether the mount has
 * stopped using them until its next call. */
static bool let_leases_lapse(struct mount *m)
{
    if (was_just_used(m) && mount_now_ms(m) < m->directories.until_ms)
        return false;
    m->directories.until_ms = 0;
    return true;
}

static void send_poll(struct mount *m, uint64_t *open_inodes, size_t count, uint64_t census)
{
    bool lets_leases_lapse = let_leases_lapse(m);
    bool is_idle = lets_leases_lapse && LIST_EMPTY(&m->files) && LIST_EMPTY(&m->operations);
    Fs__Poll *poll =
        FS_MESSAGE(Poll, poll, .n_open_inodes = count, .open_inodes = open_inodes, .census = census, .has_no_open_files = is_idle);
    struct operation *op = operation_new(m, NULL, sizeof *op);

    if (op == NULL)
        return;
    if (m->routes != NULL)
        routes_report(m->routes, poll);
    poll->lets_leases_lapse = lets_leases_lapse;
    poll->dropped_changes = m->backlog.dropped;
    poll->read_bytes = m->read_bytes;
    poll->written_bytes = m->written_bytes;
    poll->reads = m->reads;
    m->reads = 0;
    m->read_bytes = 0;
    m->written_bytes = 0;
    m->has_said_idle = is_idle;
    m->polls++;
    m->polled_ms = mount_now_ms(m);
    operation_call(op, FS_CALL(POLL, poll, poll), on_polled);
}

static void report_open_files(struct mount *m)
{
    const struct open_file *f;
    uint64_t *ids = NULL;
    size_t count = 0, cap = 0, all = 0;

    LIST_FOREACH (f, &m->files, link) {
        all++;
        if (ARRAY_RESERVE(ids, cap, count + 1))
            ids[count++] = f->vnode->id;
    }
    m->reported_ms = mount_now_ms(m);
    if (all == 0)
        send_poll(m, NULL, 0, m->census);
    for (size_t sent = 0; sent < count; sent += FS_POLL_INODES_MAX) {
        size_t n = min_u64(count - sent, FS_POLL_INODES_MAX);

        send_poll(m, ids + sent, n, n == all ? m->census : 0);
    }
    free(ids);
}

static void poll_holder(struct mount *m)
{
    uint64_t now_ms = mount_now_ms(m);

    if (m->reported_ms == 0 || now_ms - m->reported_ms >= REPORT_MS)
        report_open_files(m);
    if (m->polls == 0 && (was_just_used(m) || !m->has_said_idle || now_ms - m->polled_ms >= IDLE_POLL_MS))
        send_poll(m, NULL, 0, 0);
}

/* So that the gateways know which secret the key has and that the snapshot is in use, and the mount learns of a rotation. */
static void poll_snapshot(struct mount *m)
{
    if (m->options.has_key && m->polls == 0 && mount_now_ms(m) - m->polled_ms >= IDLE_POLL_MS)
        send_poll(m, NULL, 0, 0);
}

static void drop_idle_read_ahead(struct mount *m, struct vnode *v)
{
    struct mount_handle *h;

    LIST_FOREACH (h, &v->file->handles, link)
        if (h->read_ahead.running_reads == 0 && mount_now_ms(m) - h->read_ahead.used_ms >= READ_AHEAD_IDLE_MS)
            read_ahead_clear(m, &h->read_ahead);
}

static void on_tick(void *arg)
{
    struct mount *m = arg;

    loop_timer_set(&m->tick, TICK_MS);
    if (m->streams > 0)
        vnodes_visit_open(m, drop_idle_read_ahead);
    operations_resume_stalled(m);
    operations_resume_exempt(m);
    refresh_tick(m);
    period_check(m);
    if (m->routes != NULL)
        routes_tick(m->routes);
    leased_names_trim(&m->names, mount_now_ms(m));
    handles_forget_retries(m, mount_now_ms(m) - min_u64(mount_now_ms(m), RETRY_MEMORY_MS));
    if (m->is_snapshot)
        poll_snapshot(m);
    if (m->is_snapshot || m->is_registering)
        return;
    if (m->client == 0)
        register_again(m);
    else if (m->polls == 0)
        poll_holder(m);
    unnamed_reports_tick(m);
    commits_tick(m);
    held_writes_tick(m);
    needle_writes_resume(m);
}

void mount_start(struct mount *m, struct mount_request *r)
{
    if (m->routes != NULL)
        routes_tick(m->routes);
    if (!m->is_snapshot) {
        register_client(m, r);
        return;
    }
    loop_timer_set(&m->tick, TICK_MS);
    mount_get_attributes(m, r, m->options.subvolume != 0 ? m->options.subvolume : FS_ROOT_ID);
}

const char *mount_rejection(const struct mount *m)
{
    return m->rejection;
}

bool mount_buffers_changes(const struct mount *m)
{
    return m->period.is_possible;
}

/* ---- stopping ---- */

int mount_stop_error(const struct mount *m)
{
    return m->stop_commit_error != 0 ? m->stop_commit_error : m->backlog.last_error;
}

int mount_loss_error(const struct mount *m)
{
    int error = m->last_commit_error != 0 ? m->last_commit_error : m->backlog.last_error;

    if (error == 0 && !TAILQ_EMPTY(&m->held_files))
        error = TAILQ_FIRST(&m->held_files)->hold.error;
    return error == 0 && mount_has_lost_writes(m) ? EIO : error;
}

static void end_commit(struct operation *op)
{
    operation_end(op, mount_loss_error(op->mount));
}

static void commit_backlog(struct operation *op)
{
    backlog_await(op, end_commit);
}

static void commit_batches(struct operation *op)
{
    commits_await_all(op, commit_backlog);
}

static bool needs_every_file(const struct operation *, const struct open_file *)
{
    return true;
}

void mount_commit(struct mount *m, struct mount_request *r)
{
    struct operation *op = operation_new(m, r, sizeof *op);

    if (op == NULL)
        return;
    op->needs = needs_every_file;
    operation_await_abandoned(op, commit_batches);
}

void mount_stop_buffering(struct mount *m)
{
    m->has_stopped_buffering = true;
}

static void on_unregistered(struct operation *op, const struct outcome *)
{
    operation_end(op, mount_stop_error(op->mount));
}

/* From now on the mount does not register again, although a poll may find that it is gone. */
static void unregister(void *arg)
{
    struct operation *op = arg;
    struct mount *m = op->mount;

    m->is_unregistering = true;
    loop_timer_cancel(&m->tick);
    op->lock_losses = m->lock_losses; /* the call relies on no lock */
    if (m->client == 0 && !m->is_registering)
        on_unregistered(op, NULL);
    else
        operation_call(op, FS_CALL(UNREGISTER_CLIENT, unregister_client, &(Fs__Unregister)FS__UNREGISTER__INIT), on_unregistered);
}

static void return_grants(struct operation *op)
{
    grant_pool_stop(&op->mount->ids.pool, unregister, op);
}

static void commit_next_file(struct operation *op)
{
    struct mount *m = op->mount;
    const struct open_file *f;

    if (held_writes_error(op->vnode) != 0)
        commits_fail(m, op->vnode, held_writes_error(op->vnode));
    vnode_unref(m, op->vnode);
    op->vnode = NULL;
    LIST_FOREACH (f, &m->files, link)
        if (vnode_is_dirty(f->vnode))
            break;
    if (f != NULL) {
        operation_use_vnode(op, f->vnode);
        held_writes_settle(op, commit_next_file);
    } else if (m->is_snapshot) {
        operation_end(op, 0);
    } else {
        backlog_await(op, return_grants);
    }
}

static void commit_all_files(struct operation *op)
{
    op->mount->refuses_writes = true;
    vnodes_visit_open(op->mount, commits_flush);
    commit_next_file(op);
}

void mount_stop(struct mount *m, struct mount_request *r)
{
    struct operation *op = operation_new(m, r, sizeof *op);

    if (op == NULL)
        return;
    m->is_stopping = true;
    mount_stop_buffering(m);
    m->stop_commit_error = 0;
    refresh_await_mapped_writes(op, commit_all_files);
}

int mount_new(const struct mount_options *o, struct mount **out)
{
    struct mount *m = calloc(1, sizeof *m);

    if (m == NULL)
        return DFS_ENOMEM;
    if (o->has_key && routes_new(o->objects->loop, o->partitions, o->partition, &m->routes) != 0) {
        free(m);
        return DFS_ENOMEM;
    }
    m->options = *o;
    m->loop = o->objects->loop;
    m->is_snapshot = o->snapshot != NULL || o->snapshot_name != NULL;
    m->options.writes_back = o->writes_back && mount_leases_directories(m) && !o->rejects_changes;
    if (o->snapshot_name != NULL)
        m->snapshot_task = fs_task_encode(
            FS_MESSAGE(Task, task, .kind = FS__TASK__KIND__SNAPSHOT_CALL, .snapshot = (char *)(uintptr_t)o->snapshot_name,
                       .snapshot_tag = o->snapshot_tag, .mounted_subvolume = o->mounted_subvolume, .obeys_limit = o->obeys_limit),
            m->snapshot_task_bytes, sizeof m->snapshot_task_bytes);
    TAILQ_INIT(&m->unregistered);
    TAILQ_INIT(&m->open_batches);
    TAILQ_INIT(&m->all_batches);
    TAILQ_INIT(&m->held_files);
    TAILQ_INIT(&m->flush_waiters);
    TAILQ_INIT(&m->abandoned_waiters);
    for (size_t i = 0; i < READ_QUEUES; i++)
        TAILQ_INIT(&m->read_queues[i].waiting);
    loop_timer_init(&m->tick, m->loop, on_tick, m);
    buffer_pool_init(&m->buffers, m->loop, o->buffer_bytes + SPARE_BUFFER_BYTES);
    m->buffers.period_ms = SPARE_BUFFER_MS;
    vnodes_init(m);
    refresh_init(m);
    recalls_init(m);
    backlog_init(m);
    if (m->options.writes_back)
        m->take_call = writeback_take;
    unnamed_reports_init(m);
    destinations_init(m);
    needle_writes_init(m);
    *out = m;
    return 0;
}

static void free_handles(struct mount *m, struct vnode *v)
{
    while (!LIST_EMPTY(&v->file->lock_owners))
        lock_owner_remove(m, LIST_FIRST(&v->file->lock_owners));
    while (!LIST_EMPTY(&v->file->handles))
        handle_end(m, LIST_FIRST(&v->file->handles));
}

void mount_free(struct mount *m)
{
    if (m == NULL)
        return;
    m->is_freeing = true;
    while (!LIST_EMPTY(&m->operations))
        operation_free(LIST_FIRST(&m->operations));
    if (m->searchers != NULL)
        work_pool_free(m->searchers);
    vnodes_visit_open(m, commits_drop);
    vnodes_visit_open(m, free_handles);
    backlog_release(m);
    needle_writes_release(m);
    destinations_release(m);
    pin_change_cancel(&m->use_mark);
    recalls_release(m);
    unnamed_reports_release(m);
    vnodes_release(m);
    export_free(m->export);
    routes_free(m->routes);
    buffer_pool_release(&m->buffers);
    loop_timer_release(&m->tick);
    free(m->retrying);
    free(m->lost.v);
    free(m->subvolume_quotas.v);
    free(m);
}
