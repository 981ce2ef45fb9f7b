/* Keeps one WatchLeases under way while the mount has a lease or waits for one, and runs an operation for each recall.  The watch
 * is no operation, because it neither keeps the mount busy nor shows an outage. */
#include "gateway/fs/mount/recalls.h"

#include <stdlib.h>

#include "gateway/fs/base/lease_limits.h"
#include "gateway/fs/mount/operation.h"
#include "gateway/fs/mount/periods.h"
#include "gateway/fs/mount/sharing.h"
#include "gateway/fs/mount/vnodes.h"
#include "needle/check.h"
#include "net/sys/clock.h"

#define PENDING_POLL_MS 5u

struct mount_recall {
    struct operation op;
    uint64_t feed_id, number, directory; /* of the notice */
    uint64_t until_ms;                   /* by then the lease has ended anyway */
    uint64_t inode;                      /* whose names are being expired, or 0 */
    uint64_t serial;                     /* of the last name that was expired */
    uint64_t *next_inodes;               /* of a directory */
    uint32_t next_count;
    uint64_t last_change; /* that was buffered before the notice of a directory */
};

/* ---- one recall ---- */

/* The lease must end by time, which an exclusive one does only after its period. */
static void give_up(struct mount_recall *r)
{
    if (r->directory != 0)
        period_end(r->op.mount);
    operation_free(&r->op);
}

static void on_returned(struct operation *op, const struct outcome *outcome)
{
    struct mount_recall *r = CONTAINER_OF(op, struct mount_recall, op);

    if (outcome->error != 0) {
        give_up(r);
        return;
    }
    CHECK(op->seen_change >= r->last_change); /* invariant 10 of ../LEASES.md */
    operation_free(op);
}

static void return_lease(struct mount_recall *r)
{
    Fs__ReturnLease *returned =
        FS_MESSAGE(ReturnLease, return_lease, .feed_id = r->feed_id, .number = r->number, .directory = r->directory);
    Fs__Call *call = FS_CALL(RETURN_LEASE, return_lease, returned);

    if (r->directory != 0 && r->op.mount->options.writes_back) /* it may have opened them without a call */
        sharing_list_files(r->op.mount, call);
    operation_call(&r->op, call, on_returned);
    free(call->written_inodes);
}

/* The attributes of a file need no lease, because each lookup of its name brings them. */
static void finish_inode(struct mount_recall *r)
{
    struct mount *m = r->op.mount;
    const struct vnode *v = vnode_find(m, r->inode);

    if (v == NULL || S_ISDIR(v->mode))
        m->options.drop_attributes(m->options.arg, r->inode);
    r->inode = 0;
    r->serial = 0;
    if (r->next_count == 0)
        return;
    r->next_count--;
    r->inode = r->next_inodes[r->next_count];
}

static void pass_name(struct mount_recall *r, const struct leased_name *name)
{
    r->serial = r->directory != 0 ? name->covered_serial : name->serial;
}

/* NULL: none is left. */
static const struct leased_name *next_name(struct mount_recall *r)
{
    const struct leased_names *names = &r->op.mount->names;

    while (r->inode != 0) {
        const struct leased_name *name = r->directory != 0 ? leased_names_next_covered(names, r->inode, r->serial)
                                                           : leased_names_next(names, r->inode, r->serial);

        if (name == NULL)
            finish_inode(r);
        else if (name->text[0] == '\0')
            pass_name(r, name);
        else
            return name;
    }
    return NULL;
}

static void expire_next_name(struct operation *op)
{
    struct mount_recall *r = CONTAINER_OF(op, struct mount_recall, op);
    struct mount *m = op->mount;
    const struct leased_name *name = next_name(r);
    uint64_t now_ms = clock_mono_ms();

    if (m->is_stopping || now_ms >= r->until_ms || now_ms < m->names.incomplete_until_ms) {
        give_up(r);
    } else if (name == NULL) {
        return_lease(r);
    } else if (now_ms < leased_name_pending_until_ms(&m->names, name)) {
        operation_pause(op, PENDING_POLL_MS, expire_next_name);
    } else {
        pass_name(r, name);
        if (!m->options.expire_name(m->options.arg, name->directory, name->text, r))
            give_up(r);
    }
}

void mount_name_expired(struct mount_recall *recall, bool has_succeeded)
{
    if (has_succeeded)
        expire_next_name(&recall->op);
    else
        give_up(recall);
}

static void release_recall(struct operation *op)
{
    op->mount->recalls--;
    free(CONTAINER_OF(op, struct mount_recall, op)->next_inodes);
}

/* The directory's own attributes go in any case, because a change of its permissions does not ask for the names in it. */
static void start_directory_recall(struct mount_recall *r, bool needs_names)
{
    struct mount *m = r->op.mount;

    r->last_change = m->backlog.last;
    vnodes_give_up_directory(m, r->directory);
    m->options.drop_attributes(m->options.arg, r->directory);
    if (!needs_names) {
        return_lease(r);
        return;
    }
    if (leased_names_list_covered(&m->names, r->directory, &r->next_inodes, &r->next_count) != 0) {
        give_up(r);
        return;
    }
    if (r->next_count != 0) {
        r->next_count--;
        r->inode = r->next_inodes[r->next_count];
    }
    expire_next_name(&r->op);
}

static void start_recall(struct mount *m, const Fs__LeaseNotice *notice)
{
    struct mount_recall *r = m->recalls < FS_LEASE_NOTICES_MAX ? operation_new(m, NULL, sizeof *r) : NULL;

    if (r == NULL) {
        period_end(m);
        return;
    }
    m->recalls++;
    r->op.release = release_recall;
    r->feed_id = notice->feed_id;
    r->number = notice->number;
    r->directory = notice->directory;
    r->until_ms = clock_mono_ms() + FS_LEASE_MS;
    if (r->directory != 0) {
        start_directory_recall(r, notice->needs_names);
        return;
    }
    r->inode = notice->inode;
    vnodes_give_up_lease(m, r->inode);
    expire_next_name(&r->op);
}

/* ---- the watch ---- */

static void take_notices(struct mount *m, const Fs__Result *result)
{
    for (size_t i = 0; i < result->n_lease_notices; i++) {
        const Fs__LeaseNotice *notice = result->lease_notices[i];

        if (notice->feed_id != m->watch.feed_id || notice->number > m->watch.number) /* they come in no order */
            m->watch.number = notice->number;
        m->watch.feed_id = notice->feed_id;
        if (notice->written_inode != 0)
            sharing_take_notice(m, notice);
        else if (notice->inode != 0 || notice->directory != 0)
            start_recall(m, notice);
        else
            operations_repeat_leased(m);
    }
}

/* If the holder has not waited, the mount does. */
static void on_watched(struct partition_call *call, int rc, struct bytes response)
{
    struct mount *m = CONTAINER_OF(call, struct mount, watch.call);
    uint64_t pause_ms = FS_WATCH_MS - min_u64(FS_WATCH_MS, mount_now_ms(m) - m->watch.sent_ms);
    struct arena arena = {0};
    const Fs__Result *result = NULL;

    if (rc == 0)
        result = arena_unpack(&arena, &fs__result__descriptor, response);
    if (result != NULL && result->n_lease_notices > 0) {
        take_notices(m, result);
        pause_ms = 0;
    }
    arena_release(&arena);
    loop_timer_set(&m->watch.timer, pause_ms);
}

static void send_watch(void *arg)
{
    struct mount *m = arg;
    struct lease_watch *w = &m->watch;
    Fs__WatchLeases *watch = FS_MESSAGE(WatchLeases, watch_leases, .feed_id = w->feed_id, .number = w->number);
    Fs__Call *call = FS_CALL(WATCH_LEASES, watch_leases, watch);

    if (!LIST_EMPTY(&m->written_files))
        w->until_ms = max_u64(w->until_ms, mount_now_ms(m) + FS_WRITER_LEASE_MS);
    w->is_active = false;
    if (m->client == 0 || m->is_unregistering || mount_now_ms(m) >= w->until_ms)
        return;
    call->file_system = m->options.file_system;
    call->client = m->client;
    if (mount_now_ms(m) - w->listed_ms >= FS_WATCH_MS / 2) { /* notices may follow one another much faster */
        sharing_list_files(m, call);
        w->listed_ms = mount_now_ms(m);
    }
    size_t bytes = fs__call__get_packed_size(call);

    free(w->request);
    w->request = malloc(bytes);
    if (w->request != NULL)
        fs__call__pack(call, w->request);
    free(call->written_inodes);
    w->call = (struct partition_call){
        .index = m->options.partition, .request = bytes_of(w->request, bytes), .awaits_event = true, .done = on_watched};
    w->sent_ms = mount_now_ms(m);
    w->is_active = w->request != NULL && partition_start(m->options.partitions, &w->call) == 0;
}

void recalls_init(struct mount *m)
{
    leased_names_init(&m->names);
    loop_timer_init(&m->watch.timer, m->loop, send_watch, m);
}

void recalls_release(struct mount *m)
{
    partition_cancel(&m->watch.call);
    free(m->watch.request);
    loop_timer_release(&m->watch.timer);
    leased_names_release(&m->names);
}
