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
#define SERVICE     "/volume_server_pb.VolumeServer/"

/* The call that is in flight.  A repair has only COPYING. */
enum stage { FREEZING, MEASURING_SOURCE, MEASURING_TARGET, COPYING, DELETING, THAWING };

struct file_sizes {
    uint64_t dat_bytes, idx_bytes;
    uint32_t revision;
};

struct unmanaged_repair {
    struct repair *repair;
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

    /* Only of a move, whose source is the leaver. */
    uint32_t leaver_location; /* 0: it is a repair */
    bool took_writes, took_deletes; /* the source, before this task */
    bool has_successor, may_overwrite;
    struct file_sizes sizes; /* of the source */
};

bool unmanaged_member_is_listed(const struct condition *v, const struct replica_view *c)
{
    return v->legacy && c->role == ROLE_FULL && c->replica != NULL && !replica_serves(c) && !replica_is_lost(c);
}

/* Whether the set is unmanaged and under-replicated, and has a member, even an offline one, that is being drained or is on a
 * server that supports sets. */
static bool unmanaged_repair_is_safe(const struct repair *r, const struct condition *v)
{
    if (v->converting != CONVERTING_NOTHING) /* it lacks replicas only by its policy, and still accepts writes */
        return false;
    if (!v->unmanaged || v->full == 0 || v->full >= v->set_view.wanted)
        return false;
    FOREACH_REPLICA (c, &v->set_view)
        if (unmanaged_member_is_listed(v, c))
            return false;
    FOREACH_REPLICA (c, &v->set_view) {
        const struct data_node *n = c->node != NULL ? c->node : topology_find_node(r->deps.topology, bytes_str(c->url));

        if (c->role != ROLE_OUTSIDE && (c->draining || (n != NULL && n->keeps_sets)))
            return true;
    }
    return false;
}

const struct replica_view *unmanaged_leaver(const struct condition *v)
{
    const struct replica_view *found = NULL;

    if (!v->legacy || !v->unmanaged || v->full < v->set_view.wanted || v->converting != CONVERTING_NOTHING ||
        (v->set_view.set.flags & SET_IS_UNCONFIRMED) != 0)
        return NULL;
    FOREACH_REPLICA (c, &v->set_view)
        if (c->draining && replica_serves(c) && (found == NULL || !topo_volume_names(v->set_view.volume, c->node)))
            found = c;
    return found != NULL && !condition_is_unlisted(v, found) ? found : NULL;
}

bool unmanaged_accepts_copy(const struct repair *r, const struct condition *v)
{
    return unmanaged_repair_is_safe(r, v) || (unmanaged_leaver(v) != NULL && v->full == v->set_view.wanted);
}

const struct replica_view *unmanaged_successor(const struct condition *v)
{
    const struct replica_view *found = NULL;

    if (unmanaged_leaver(v) == NULL || v->full != v->set_view.wanted + 1) /* of two extra ones, a stale one might move up */
        return NULL;
    FOREACH_REPLICA (c, &v->set_view)
        if (replica_serves(c) && !c->draining && (found == NULL || !topo_volume_names(v->set_view.volume, c->node)))
            found = c;
    return found;
}

/* ---- the calls ---- */

static void run_stage(struct unmanaged_repair *f, enum stage stage);

static void finish(struct unmanaged_repair *f)
{
    struct repair *r = f->repair;
    struct work_item *c = f->is_cancelled ? NULL : planner_touch(r, f->volume_id);

    if (c != NULL && f->why[0] != '\0') {
        planner_failed(r, c, f->target, f->why);
    } else if (c != NULL) {
        c->retry_ms = planner_now_ms(r) + REPORTED_MS;
        c->failures = 0;
        if (f->stage == DELETING)
            c->retired_location = f->leaver_location;
        else
            planner_note(r, (struct event){EVENT_MADE, f->target->url, f->volume_id, 1, NULL});
    }
    LIST_REMOVE(f, entry);
    free(f);
}

/* A failed move lets its member accept what it accepted before, unless the request to delete it may still arrive. */
static void fail(struct unmanaged_repair *f, struct bytes why)
{
    if (f->stage != THAWING)
        snprintf(f->why, sizeof f->why, "%.*s", BYTES_SHOWN(why.n > 0 ? why : BYTES_LIT("a call failed"), sizeof f->why - 1));
    if (f->stage != THAWING && f->stage != DELETING && f->leaver_location != 0 && f->took_deletes)
        run_stage(f, THAWING);
    else
        finish(f);
}

static void on_progress(struct grpc_call *call, struct bytes message)
{
    (void)call;
    (void)message;
}

static void on_copied(struct grpc_call *call, enum grpc_status status, struct bytes message)
{
    struct unmanaged_repair *f = grpc_call_user(call);

    f->call = NULL;
    if (status == GRPC_OK)
        finish(f);
    else
        fail(f, message);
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
    else if (f->may_overwrite)
        run_stage(f, COPYING);
    else
        fail(f, BYTES_LIT("its replica differs from the drained one: remove the worse with volume.delete of `weed shell`"));
}

static void on_response(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *response)
{
    struct unmanaged_repair *f = arg;

    if (status == GRPC_OK && (f->stage == DELETING || f->stage == THAWING)) {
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

    f->stage = stage;
    mark.volume_id = unmark.volume_id = measure.volume_id = delete.volume_id = f->volume_id;
    mark.can_delete = stage == THAWING;
    if (stage == COPYING)
        return send_copy(f);
    if (stage == DELETING)
        return data_node_call(f->source, loop, SERVICE "VolumeDelete", &delete.base,
                              &volume_server_pb__volume_delete_response__descriptor, CALL_MS, on_response, f);
    if (stage == THAWING && f->took_writes)
        return data_node_call(f->source, loop, SERVICE "VolumeMarkWritable", &unmark.base,
                              &volume_server_pb__volume_mark_writable_response__descriptor, CALL_MS, on_response, f);
    if (stage == THAWING || stage == FREEZING)
        return data_node_call(f->source, loop, SERVICE "VolumeMarkReadonly", &mark.base,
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

/* ---- beginning and cancelling ---- */

/* The replica that has seen most. */
static struct data_node *best_source(const struct condition *v)
{
    const struct replica *best = NULL;

    FOREACH_REPLICA (c, &v->set_view)
        if (replica_serves(c) &&
            (best == NULL || c->replica->file_count + c->replica->delete_count > best->file_count + best->delete_count))
            best = c->replica;
    CHECK(best != NULL);
    return best->node;
}

/* A successor may be overwritten only if it gets no writes, and has no more records than the leaver. */
static void plan_move(struct unmanaged_repair *f, const struct condition *v, const struct replica_view *leaver)
{
    const struct replica_view *there = condition_replica_at(v, f->target);
    const struct topo_volume *volume = v->set_view.volume;

    f->source = leaver->node;
    f->leaver_location = leaver->location;
    f->took_writes = !leaver->replica->read_only;
    f->took_deletes = f->took_writes || leaver->replica->can_delete;
    f->has_successor = there != NULL && replica_serves(there);
    f->may_overwrite = f->has_successor && topo_volume_names(volume, f->source) && !topo_volume_names(volume, f->target) &&
                       !replica_has_more_files(there->replica, leaver->replica);
}

int unmanaged_repair_begin(struct repair *r, const struct condition *v, struct data_node *target)
{
    const struct replica_view *leaver = unmanaged_leaver(v);
    struct unmanaged_repair *f = malloc(sizeof *f);

    CHECK(leaver != NULL || unmanaged_repair_is_safe(r, v));
    if (f == NULL)
        return DFS_ENOMEM;
    *f = (struct unmanaged_repair){.repair = r,
                                   .volume_id = v->set_view.set.volume_id,
                                   .source = best_source(v),
                                   .target = target,
                                   .disk_type = data_node_pick_disk_type(target, choice_disk_type(v, target->repair_node)),
                                   .copy_ms = (uint32_t)min_u64(COPY_MS + v->file_bytes / 1024, INT32_MAX)};
    memcpy(f->collection, v->set_view.volume->layout->collection, sizeof f->collection);
    if (leaver != NULL)
        plan_move(f, v, leaver);
    int rc = send_stage(f, leaver != NULL ? FREEZING : COPYING);

    if (rc != 0)
        free(f);
    else
        LIST_INSERT_HEAD(&r->unmanaged_repairs, f, entry);
    return rc;
}

static void cancel(struct unmanaged_repair *f)
{
    if (f->call != NULL && !f->is_cancelled)
        grpc_call_cancel(f->call);
    f->is_cancelled = true;
}

/* Whether the copy is done, except for its response. */
static bool is_done(const struct unmanaged_repair *f, const struct condition *v)
{
    const struct replica_view *there = condition_replica_at(v, f->target);

    return there != NULL && (there->legacy || there->brought || replica_serves(there));
}

static bool may_go_on(const struct unmanaged_repair *f, const struct condition *v)
{
    const struct replica_view *leaver = unmanaged_leaver(v);

    if (f->leaver_location == 0)
        return unmanaged_repair_is_safe(f->repair, v) || is_done(f, v);
    return f->stage == DELETING || (leaver != NULL && leaver->node == f->source);
}

bool unmanaged_repair_watch(struct repair *r, const struct condition *v)
{
    struct unmanaged_repair *f;

    LIST_FOREACH(f, &r->unmanaged_repairs, entry)
    {
        if (f->volume_id != v->set_view.set.volume_id)
            continue;
        if (!may_go_on(f, v))
            cancel(f);
        return true;
    }
    return false;
}

void unmanaged_repairs_cancel(struct repair *r)
{
    struct unmanaged_repair *f;

    LIST_FOREACH(f, &r->unmanaged_repairs, entry)
    cancel(f);
}

static void on_unmounted(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *response)
{
    (void)arg;
    (void)response;
    if (status != GRPC_OK)
        log_warning("cannot unmount a replica that gets no writes: %.*s", BYTES_SHOWN(message, 120));
}

int unmanaged_unmount(struct repair *r, struct work_item *c, struct data_node *n)
{
    VolumeServerPb__VolumeUnmountRequest req = VOLUME_SERVER_PB__VOLUME_UNMOUNT_REQUEST__INIT;

    if (c->retry_ms > planner_now_ms(r))
        return DFS_EBUSY;
    c->retry_ms = planner_now_ms(r) + REPORTED_MS;
    req.volume_id = c->volume_id;
    return data_node_call(n, r->deps.loop, SERVICE "VolumeUnmount", &req.base,
                          &volume_server_pb__volume_unmount_response__descriptor, REPORTED_MS, on_unmounted, NULL);
}
