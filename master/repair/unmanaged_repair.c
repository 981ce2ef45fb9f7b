/* Runs and cancels the calls that copy, move and unmount replicas of unmanaged sets. */
#include "master/repair/unmanaged_repair.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "master/repair/choice.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/grpc/pb_text.h"
#include "net/pb/volume.pb-c.h"
#include "net/sys/log.h"

/* The timeout of the call; each KB adds a millisecond. */
#define COPY_MS 600000u
/* By then a heartbeat has listed the new replica. */
#define REPORTED_MS 10000u
#define CALL_MS     60000u
/* A leaver stays frozen for this long between two tasks, so that its successor can join the set. */
#define FROZEN_MS   (3 * REPORTED_MS)
#define REVIEW_MS   1000u
#define SERVICE     "/volume_server_pb.VolumeServer/"

/* The call that is in flight.  A repair has only COPYING.  A move is RESTING between its tasks, and remembers what to thaw. */
enum stage { FREEZING, MEASURING_SOURCE, MEASURING_TARGET, COPYING, PERSISTING, DELETING, RESTING, THAWING };

struct file_sizes {
    uint64_t dat_bytes, idx_bytes;
    uint32_t revision;
};

struct unmanaged_repair {
    struct repair *repair;
    uint64_t leader_epoch;
    uint32_t volume_id;
    char collection[COLLECTION_NAME_MAX + 1];
    struct data_node *source, *target;
    uint8_t disk_type;
    uint32_t copy_ms;
    enum stage stage;
    struct grpc_call *call; /* the running VolumeCopy, or NULL */
    bool is_cancelled;
    char why[200]; /* it has failed; or "" */
    LIST_ENTRY(unmanaged_repair) entry;

    /* Only of a move.  Its source is the leaver, or after a failure another listed member. */
    struct data_node *leaver; /* NULL: it is a repair */
    uint32_t leaver_location;
    bool took_writes, took_deletes; /* the leaver, before it was frozen */
    bool is_frozen, is_persisted;
    bool awaits_unseal; /* it should be thawed, but its former mark is not known */
    bool is_single; /* the volume wants one replica */
    bool has_successor, may_overwrite;
    bool has_recopied; /* the last task has overwritten the successor, and the leaver has been frozen since */
    struct file_sizes sizes; /* of the source */
    uint64_t rests_since_ms;
    struct loop_timer timer; /* while it rests */
};

bool unmanaged_member_is_listed(const struct condition *condition, const struct replica_view *replica)
{
    return condition->legacy && replica->role == ROLE_FULL && replica->replica != NULL && !replica_serves(replica) &&
           !replica_is_lost(replica);
}

/* Whether the set is unmanaged and under-replicated, and has a member, even an offline one, that is being drained or is on a
 * server that supports sets. */
static bool unmanaged_repair_is_safe(const struct repair *r, const struct condition *condition)
{
    if (condition->converting != CONVERTING_NOTHING) /* it lacks replicas only by its policy, and still accepts writes */
        return false;
    if (!condition->unmanaged || condition->full == 0 || condition->full >= condition->set_view.wanted)
        return false;
    FOREACH_REPLICA (replica, &condition->set_view)
        if (unmanaged_member_is_listed(condition, replica))
            return false;
    FOREACH_REPLICA (view, &condition->set_view) {
        const struct data_node *n = view->node != NULL ? view->node : topology_find_node(r->deps.topology, bytes_str(view->url));

        if (view->role != ROLE_OUTSIDE && (view->draining || (n != NULL && n->keeps_sets)))
            return true;
    }
    return false;
}

const struct replica_view *unmanaged_leaver(const struct condition *condition)
{
    const struct replica_view *found = NULL;

    if (!condition->legacy || !condition->unmanaged || condition->full < condition->set_view.wanted ||
        condition->converting != CONVERTING_NOTHING || (condition->set_view.set.flags & SET_IS_UNCONFIRMED) != 0)
        return NULL;
    FOREACH_REPLICA (replica, &condition->set_view)
        if (replica->draining && replica_serves(replica) &&
            (found == NULL || !topo_volume_names(condition->set_view.volume, replica->node)))
            found = replica;
    return found != NULL && !condition_is_unlisted(condition, found) ? found : NULL;
}

bool unmanaged_accepts_copy(const struct repair *r, const struct condition *condition)
{
    return unmanaged_repair_is_safe(r, condition) ||
           (unmanaged_leaver(condition) != NULL && condition->full == condition->set_view.wanted);
}

const struct replica_view *unmanaged_successor(const struct condition *condition)
{
    const struct replica_view *found = NULL;

    if (unmanaged_leaver(condition) == NULL ||
        condition->full != condition->set_view.wanted + 1) /* of two extra ones, a stale one might move up */
        return NULL;
    FOREACH_REPLICA (replica, &condition->set_view)
        if (replica_serves(replica) && !replica->draining &&
            (found == NULL || !topo_volume_names(condition->set_view.volume, replica->node)))
            found = replica;
    return found;
}

bool unmanaged_has_more_changes(const struct replica *a, const struct replica *b)
{
    return replica_has_more_files(a, b) || (a->compact_revision == b->compact_revision && a->delete_count > b->delete_count);
}

bool unmanaged_accepts_changes(const struct replica *r)
{
    return !r->read_only || r->can_delete;
}

/* ---- the calls ---- */

static void run_stage(struct unmanaged_repair *f, enum stage stage);

static void forget(struct unmanaged_repair *f)
{
    loop_timer_release(&f->timer);
    LIST_REMOVE(f, entry);
    free(f);
}

static void note_outcome(struct unmanaged_repair *f)
{
    struct repair *r = f->repair;
    struct work_item *item = planner_touch(r, f->volume_id);

    if (item != NULL && f->why[0] != '\0') {
        planner_failed(r, item, f->target, f->why);
    } else if (item != NULL) {
        item->retry_ms = planner_now_ms(r) + REPORTED_MS;
        if (!f->has_recopied)
            item->failures = 0;
        if (f->stage == DELETING)
            item->retired_location = f->leaver_location;
        else
            planner_note(r, (struct event){EVENT_MADE, f->target->url, f->volume_id, 1, NULL});
    }
}

static void finish(struct unmanaged_repair *f)
{
    bool has_failed = f->why[0] != '\0';

    if (!f->is_cancelled && f->stage != THAWING)
        note_outcome(f);
    if (f->leaver == NULL || f->leader_epoch != f->repair->leader_epoch || (f->stage == DELETING && !has_failed)) {
        forget(f);
        return;
    }
    if (f->stage == DELETING) /* the request may still arrive, so the leaver must not be thawed */
        f->took_writes = f->took_deletes = false;
    loop_timer_set(&f->timer, has_failed && f->stage != THAWING ? 0 : REVIEW_MS);
    f->stage = RESTING;
    f->rests_since_ms = planner_now_ms(f->repair);
}

static void fail(struct unmanaged_repair *f, struct bytes why)
{
    snprintf(f->why, sizeof f->why, "%.*s", BYTES_SHOWN(why.n > 0 ? why : BYTES_LIT("a call failed"), sizeof f->why - 1));
    finish(f);
}

static void on_progress(struct grpc_call *, struct bytes)
{
}

/* A leaver that has accepted changes since the copy began must go on showing that. */
static bool is_still_frozen(const struct unmanaged_repair *f)
{
    struct topo_volume *volume = topology_find(f->repair->deps.topology, f->volume_id);
    const struct replica *replica = volume != NULL ? topo_volume_replica(volume, f->leaver) : NULL;

    return replica != NULL && !unmanaged_accepts_changes(replica);
}

static void on_copied(struct grpc_call *call, enum grpc_status status, struct bytes message)
{
    struct unmanaged_repair *f = grpc_call_user(call);

    f->call = NULL;
    f->has_recopied = status == GRPC_OK && f->has_successor;
    if (status != GRPC_OK)
        fail(f, message);
    else if (f->is_single && !f->is_cancelled && is_still_frozen(f)) /* only now: the copy includes the .vif */
        run_stage(f, PERSISTING);
    else
        finish(f);
}

static struct file_sizes sizes_in(const ProtobufCMessage *response)
{
    const VolumeServerPb__ReadVolumeFileStatusResponse *m = (const void *)response;

    return (struct file_sizes){m->dat_file_size, m->idx_file_size, m->compaction_revision};
}

static void compare(struct unmanaged_repair *f, struct file_sizes target)
{
    if (target.dat_bytes == f->sizes.dat_bytes && target.idx_bytes == f->sizes.idx_bytes && target.revision == f->sizes.revision)
        run_stage(f, DELETING);
    else if (f->has_recopied)
        fail(f, BYTES_LIT("its replica differs from its source again, although it was just copied"));
    else if (f->may_overwrite)
        run_stage(f, COPYING);
    else
        fail(f, BYTES_LIT("its replica differs from the drained one: remove the worse with volume.delete of `weed shell`"));
}

static void on_response(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *response)
{
    struct unmanaged_repair *f = arg;

    if (status == GRPC_OK && f->stage == THAWING)
        f->is_frozen = f->is_persisted = false;
    if (status == GRPC_OK && (f->stage == PERSISTING || f->stage == DELETING || f->stage == THAWING)) {
        finish(f);
    } else if (status != GRPC_OK || f->is_cancelled) {
        fail(f, message);
    } else if (f->stage == FREEZING) {
        run_stage(f, f->has_successor ? MEASURING_SOURCE : COPYING);
    } else if (f->stage == MEASURING_SOURCE) {
        f->sizes = sizes_in(response);
        run_stage(f, MEASURING_TARGET);
    } else {
        compare(f, sizes_in(response));
    }
}

static int send_copy(struct unmanaged_repair *f)
{
    static const struct grpc_call_ops ops = {.on_message = on_progress, .on_closed = on_copied};
    VolumeServerPb__VolumeCopyRequest req = VOLUME_SERVER_PB__VOLUME_COPY_REQUEST__INIT;
    char address[ADDR_TEXT_MAX + 8];
    struct grpc_channel *ch;
    int rc = data_node_leader_channel(f->target, f->repair->deps.loop, &ch);

    if (rc != 0)
        return rc;
    snprintf(address, sizeof address, "%s.%u", f->source->url, f->source->addr.grpc_port);
    req.volume_id = f->volume_id;
    req.collection = f->collection;
    req.source_data_node = address;
    req.disk_type = pb_text(disk_types_shown(&f->repair->deps.topology->disk_types, f->disk_type));
    req.io_byte_per_second = (int64_t)controller_background_bytes_per_s(f->source);
    return grpc_call_request(ch, SERVICE "VolumeCopy", (struct grpc_request){.message = &req.base}, &ops, f, f->copy_ms, &f->call);
}

static int send_stage(struct unmanaged_repair *f, enum stage stage)
{
    VolumeServerPb__VolumeMarkReadonlyRequest mark = VOLUME_SERVER_PB__VOLUME_MARK_READONLY_REQUEST__INIT;
    VolumeServerPb__VolumeMarkWritableRequest unmark = VOLUME_SERVER_PB__VOLUME_MARK_WRITABLE_REQUEST__INIT;
    VolumeServerPb__ReadVolumeFileStatusRequest measure = VOLUME_SERVER_PB__READ_VOLUME_FILE_STATUS_REQUEST__INIT;
    VolumeServerPb__VolumeDeleteRequest delete = VOLUME_SERVER_PB__VOLUME_DELETE_REQUEST__INIT;
    struct loop *loop = f->repair->deps.loop;

    loop_timer_cancel(&f->timer); /* a review would send a second call beside this one */
    f->stage = stage;
    mark.volume_id = unmark.volume_id = measure.volume_id = delete.volume_id = f->volume_id;
    f->is_frozen |= stage == FREEZING;
    f->is_persisted |= stage == PERSISTING || (stage == FREEZING && f->is_single && f->has_successor);
    f->has_recopied &= stage != THAWING;
    mark.can_delete = stage == THAWING;
    mark.persist = f->is_persisted;
    if (stage == COPYING)
        return send_copy(f);
    if (stage == DELETING)
        return data_node_call(f->leaver, loop, SERVICE "VolumeDelete", &delete.base,
                              &volume_server_pb__volume_delete_response__descriptor, CALL_MS, on_response, f);
    if (stage == THAWING && f->took_writes)
        return data_node_call(f->leaver, loop, SERVICE "VolumeMarkWritable", &unmark.base,
                              &volume_server_pb__volume_mark_writable_response__descriptor, CALL_MS, on_response, f);
    if (stage == THAWING || stage == FREEZING || stage == PERSISTING)
        return data_node_call(f->leaver, loop, SERVICE "VolumeMarkReadonly", &mark.base,
                              &volume_server_pb__volume_mark_readonly_response__descriptor, CALL_MS, on_response, f);
    return data_node_call(stage == MEASURING_SOURCE ? f->source : f->target, loop, SERVICE "ReadVolumeFileStatus", &measure.base,
                          &volume_server_pb__read_volume_file_status_response__descriptor, CALL_MS, on_response, f);
}

static void run_stage(struct unmanaged_repair *f, enum stage stage)
{
    int rc = send_stage(f, stage);

    if (rc != 0)
        fail(f, bytes_str(dfs_err_text(rc)));
}

/* ---- between the tasks of a move ---- */

static bool is_leaving(const struct unmanaged_repair *f, const struct condition *condition)
{
    const struct replica_view *leaver = unmanaged_leaver(condition);

    return leaver != NULL && leaver->node == f->leaver;
}

/* Of two replicas of a volume that wants one, nothing keeps both from getting writes.  So the leaver stays frozen beside its
 * successor, unless the drain is cancelled while both are online and it is the listed one. */
static bool may_thaw(const struct unmanaged_repair *f, const struct condition *condition, const struct replica_view *replica)
{
    bool is_due = f->why[0] != '\0' || planner_now_ms(f->repair) >= f->rests_since_ms + FROZEN_MS || !is_leaving(f, condition);

    if (!replica_serves(replica) || !f->is_single)
        return replica_serves(replica) && is_due;
    return is_due && (condition->full == 1 || !replica->draining) &&
           condition->full == set_record_count(&condition->set_view.set, ROLE_FULL) &&
           topo_volume_names(condition->set_view.volume, replica->node);
}

/* If the leaver was read-only before this leader froze it, only the other members suggest that an earlier leader had done that. */
static bool is_frozen_alone(const struct condition *condition, const struct replica_view *leaver)
{
    FOREACH_REPLICA (replica, &condition->set_view)
        if (replica_serves(replica) && unmanaged_accepts_changes(replica->replica))
            return !unmanaged_accepts_changes(leaver->replica);
    return false;
}

/* A thawed leaver is remembered until the heartbeats show its mark again. */
static void review_rest(void *arg)
{
    struct unmanaged_repair *f = arg;
    struct condition condition;
    const struct replica_view *replica =
        planner_look(f->repair, f->volume_id, &condition) ? set_view_replica(&condition.set_view, f->leaver_location) : NULL;

    loop_timer_set(&f->timer, REVIEW_MS);
    if (replica == NULL || replica->role != ROLE_FULL ||
        (!f->is_frozen && planner_now_ms(f->repair) >= f->rests_since_ms + REPORTED_MS)) {
        forget(f);
    } else if (!f->is_frozen || !may_thaw(f, &condition, replica)) {
        f->awaits_unseal = false;
    } else if (f->took_deletes) {
        run_stage(f, THAWING);
    } else {
        f->is_frozen = f->awaits_unseal = is_frozen_alone(&condition, replica);
    }
}

uint32_t unmanaged_report_frozen(const struct repair *r, const struct reporter *reporter)
{
    uint32_t count = 0;

    for (const struct unmanaged_repair *f = LIST_FIRST(&r->unmanaged_repairs); f != NULL; f = LIST_NEXT(f, entry)) {
        if (!f->awaits_unseal)
            continue;
        reportf(reporter, "Volume %u is still read-only on %s after a drain. Run `dfs volume unseal %u`.", f->volume_id,
                f->leaver->url, f->volume_id);
        count++;
    }
    return count;
}

/* ---- beginning and cancelling ---- */

/* The replica that has seen most. */
static struct data_node *best_source(const struct condition *condition)
{
    const struct replica *best = NULL;

    FOREACH_REPLICA (replica, &condition->set_view)
        if (replica_serves(replica) &&
            (best == NULL || replica->replica->file_count + replica->replica->delete_count > best->file_count + best->delete_count))
            best = replica->replica;
    CHECK(best != NULL);
    return best->node;
}

/* The leaver may have a corrupt record, so with each failure the next listed member that lacks nothing takes its turn.  A successor
 * is compared with the member from which it was copied. */
static struct data_node *source_of_move(const struct unmanaged_repair *f, const struct condition *condition,
                                        const struct replica_view *leaver)
{
    const struct work_item *item = id_table_find(&f->repair->work_items, f->volume_id);
    const struct topo_volume *volume = condition->set_view.volume;
    struct data_node *members[VIEW_REPLICAS_MAX] = {leaver->node};
    uint32_t count = 1;

    FOREACH_REPLICA (replica, &condition->set_view) {
        if (replica == leaver || !replica_serves(replica) || replica->node == f->target ||
            !topo_volume_names(volume, replica->node) || !topo_volume_names(volume, leaver->node) ||
            unmanaged_has_more_changes(leaver->replica, replica->replica))
            continue;
        if (replica->node == f->source && f->why[0] == '\0')
            return replica->node;
        members[count++] = replica->node;
    }
    return members[item == NULL || (f->source == leaver->node && f->why[0] == '\0') ? 0 : item->failures % count];
}

/* A successor may be overwritten only if it has never had writes of its own, which is not known of a single replica, and has no
 * more records than the leaver.  Returns the first stage. */
static enum stage plan_move(struct unmanaged_repair *f, const struct condition *condition, const struct replica_view *leaver)
{
    const struct replica_view *there = condition_replica_at(condition, f->target);
    const struct topo_volume *volume = condition->set_view.volume;

    f->source = source_of_move(f, condition, leaver);
    f->leaver = leaver->node;
    f->leaver_location = leaver->location;
    if (unmanaged_accepts_changes(leaver->replica)) {
        f->took_writes = !leaver->replica->read_only;
        f->took_deletes = true;
    }
    f->awaits_unseal = false;
    f->is_single = condition->set_view.wanted == 1;
    f->has_successor = there != NULL && replica_serves(there);
    f->may_overwrite = f->has_successor && !f->is_single && topo_volume_names(volume, f->leaver) &&
                       !topo_volume_names(volume, f->target) && !unmanaged_has_more_changes(there->replica, leaver->replica);
    f->has_recopied &= f->has_successor && f->why[0] == '\0';
    return f->is_persisted && f->took_deletes && !f->has_successor ? THAWING : FREEZING; /* or the copy would have our mark */
}

/* The resting move of that leaver, or else a new entry.  NULL if out of memory. */
static struct unmanaged_repair *entry_for(struct repair *r, uint32_t volume_id, const struct replica_view *leaver)
{
    struct unmanaged_repair *f;

    LIST_FOREACH(f, &r->unmanaged_repairs, entry)
    {
        if (leaver != NULL && f->volume_id == volume_id && f->leaver_location == leaver->location && f->stage == RESTING)
            return f;
    }
    f = malloc(sizeof *f);
    if (f == NULL)
        return NULL;
    *f = (struct unmanaged_repair){.repair = r, .leader_epoch = r->leader_epoch, .volume_id = volume_id};
    loop_timer_init(&f->timer, r->deps.loop, review_rest, f);
    LIST_INSERT_HEAD(&r->unmanaged_repairs, f, entry);
    return f;
}

int unmanaged_repair_begin(struct repair *r, const struct condition *condition, struct data_node *target)
{
    const struct replica_view *leaver = unmanaged_leaver(condition);
    struct unmanaged_repair *f = entry_for(r, condition->set_view.set.volume_id, leaver);

    CHECK(leaver != NULL || unmanaged_repair_is_safe(r, condition));
    if (f == NULL)
        return DFS_ENOMEM;
    f->target = target;
    f->disk_type = data_node_pick_disk_type(target, choice_disk_type(condition, target->repair_node));
    f->copy_ms = (uint32_t)min_u64(COPY_MS + condition->file_bytes / 1024, INT32_MAX);
    memcpy(f->collection, condition->set_view.volume->layout->collection, sizeof f->collection);
    if (leaver == NULL)
        f->source = best_source(condition);
    int rc = send_stage(f, leaver != NULL ? plan_move(f, condition, leaver) : COPYING);

    f->why[0] = '\0';
    f->is_cancelled = rc != 0; /* the caller tries again, so it counts as no failure */
    if (rc != 0)
        fail(f, BYTES_LIT(""));
    return rc;
}

static void cancel(struct unmanaged_repair *f)
{
    bool has_call = f->call != NULL && !f->is_cancelled;

    f->is_cancelled = true;
    if (has_call)
        grpc_call_cancel(f->call);
}

/* Whether the copy is done, except for its response. */
static bool is_done(const struct unmanaged_repair *f, const struct condition *condition)
{
    const struct replica_view *there = condition_replica_at(condition, f->target);

    return there != NULL && (there->legacy || there->brought || replica_serves(there));
}

static bool may_go_on(const struct unmanaged_repair *f, const struct condition *condition)
{
    if (f->leaver == NULL)
        return unmanaged_repair_is_safe(f->repair, condition) || is_done(f, condition);
    return f->stage == DELETING || is_leaving(f, condition);
}

bool unmanaged_repair_watch(struct repair *r, const struct condition *condition)
{
    struct unmanaged_repair *f;

    LIST_FOREACH(f, &r->unmanaged_repairs, entry)
    {
        if (f->volume_id != condition->set_view.set.volume_id || f->stage == RESTING)
            continue;
        if (!may_go_on(f, condition))
            cancel(f);
        return true;
    }
    return false;
}

void unmanaged_repairs_cancel(struct repair *r)
{
    for (struct unmanaged_repair *f = LIST_FIRST(&r->unmanaged_repairs), *next; f != NULL; f = next) {
        next = LIST_NEXT(f, entry);
        f->leader_epoch = UINT64_MAX;
        if (f->stage == RESTING)
            forget(f);
        else
            cancel(f);
    }
}

static void on_unmounted(void *, enum grpc_status status, struct bytes message, const ProtobufCMessage *)
{
    if (status != GRPC_OK)
        log_warning("cannot unmount a replica that gets no writes: %.*s", BYTES_SHOWN(message, 120));
}

int unmanaged_unmount(struct repair *r, struct work_item *item, struct data_node *n)
{
    VolumeServerPb__VolumeUnmountRequest req = VOLUME_SERVER_PB__VOLUME_UNMOUNT_REQUEST__INIT;

    if (item->retry_ms > planner_now_ms(r))
        return DFS_EBUSY;
    item->retry_ms = planner_now_ms(r) + REPORTED_MS;
    req.volume_id = item->volume_id;
    return data_node_call(n, r->deps.loop, SERVICE "VolumeUnmount", &req.base,
                          &volume_server_pb__volume_unmount_response__descriptor, REPORTED_MS, on_unmounted, NULL);
}
