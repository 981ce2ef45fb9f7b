/* Runs and cancels VolumeCopy and VolumeUnmount calls for unmanaged sets. */
#include "master/repair/unmanaged_repair.h"

#include <stdio.h>
#include <stdlib.h>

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

struct unmanaged_repair {
    struct repair *repair;
    uint32_t volume_id;
    struct data_node *target;
    struct grpc_call *call; /* NULL: we have cancelled it */
    LIST_ENTRY(unmanaged_repair) entry;
};

bool unmanaged_member_is_listed(const struct condition *v, const struct replica_view *c)
{
    return v->legacy && c->role == ROLE_FULL && c->replica != NULL && !replica_serves(c) && !replica_is_lost(c);
}

bool unmanaged_repair_is_safe(const struct repair *r, const struct condition *v)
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

        if (c->role != ROLE_OUTSIDE && n != NULL && n->keeps_sets)
            return true;
    }
    return false;
}

static void on_progress(struct grpc_call *call, struct bytes message)
{
    (void)call;
    (void)message;
}

static void on_closed(struct grpc_call *call, enum grpc_status status, struct bytes message)
{
    struct unmanaged_repair *f = grpc_call_user(call);
    struct repair *r = f->repair;
    struct work_item *c = f->call != NULL ? planner_touch(r, f->volume_id) : NULL;
    char why[200];

    if (c != NULL && status == GRPC_OK) {
        c->retry_ms = planner_now_ms(r) + REPORTED_MS;
        planner_note(r, (struct event){EVENT_MADE, f->target->url, f->volume_id, 1, NULL});
    } else if (c != NULL) {
        snprintf(why, sizeof why, "%.*s", BYTES_SHOWN(message, sizeof why - 1));
        planner_failed(r, c, f->target, why);
    }
    LIST_REMOVE(f, entry);
    free(f);
}

/* The replica that has seen most. */
static const struct data_node *best_source(const struct condition *v)
{
    const struct replica *best = NULL;

    FOREACH_REPLICA (c, &v->set_view)
        if (replica_serves(c) &&
            (best == NULL || c->replica->file_count + c->replica->delete_count > best->file_count + best->delete_count))
            best = c->replica;
    CHECK(best != NULL);
    return best->node;
}

static int send_request(struct grpc_channel *ch, struct unmanaged_repair *f, const struct condition *v,
                        const struct data_node *target)
{
    static const struct grpc_call_ops ops = {.on_message = on_progress, .on_closed = on_closed};
    uint32_t deadline_ms = (uint32_t)min_u64(COPY_MS + v->file_bytes / 1024, INT32_MAX);
    VolumeServerPb__VolumeCopyRequest req = VOLUME_SERVER_PB__VOLUME_COPY_REQUEST__INIT;
    const struct data_node *source = best_source(v);
    char address[ADDR_TEXT_MAX + 8];

    snprintf(address, sizeof address, "%s.%u", source->url, source->addr.grpc_port);
    req.volume_id = v->set_view.set.volume_id;
    req.collection = v->set_view.volume->layout->collection;
    req.source_data_node = address;
    req.disk_type = pb_text(disk_types_shown(&v->set_view.volume->layout->topology->disk_types,
                                             data_node_pick_disk_type(target, choice_disk_type(v, target->repair_node))));
    req.io_byte_per_second = (int64_t)controller_background_bytes_per_s(source);
    return grpc_call_request(ch, "/volume_server_pb.VolumeServer/VolumeCopy", (struct grpc_request){.message = &req.base}, &ops, f,
                             deadline_ms, &f->call);
}

int unmanaged_repair_begin(struct repair *r, const struct condition *v, struct data_node *target)
{
    struct unmanaged_repair *f = calloc(1, sizeof *f);
    struct grpc_channel *ch = NULL;
    int rc = f != NULL ? data_node_leader_channel(target, r->deps.loop, &ch) : DFS_ENOMEM;

    CHECK(unmanaged_repair_is_safe(r, v));
    if (rc == 0)
        rc = send_request(ch, f, v, target);
    if (rc != 0) {
        free(f);
        return rc;
    }
    f->repair = r;
    f->volume_id = v->set_view.set.volume_id;
    f->target = target;
    LIST_INSERT_HEAD(&r->unmanaged_repairs, f, entry);
    return 0;
}

static void cancel(struct unmanaged_repair *f)
{
    if (f->call != NULL)
        grpc_call_cancel(f->call);
    f->call = NULL;
}

/* Whether the copy is done, except for its response. */
static bool is_done(const struct unmanaged_repair *f, const struct condition *v)
{
    const struct replica_view *there = condition_replica_at(v, f->target);

    return there != NULL && (there->legacy || there->brought || replica_serves(there));
}

bool unmanaged_repair_watch(struct repair *r, const struct condition *v)
{
    struct unmanaged_repair *f;

    LIST_FOREACH(f, &r->unmanaged_repairs, entry)
    {
        if (f->volume_id != v->set_view.set.volume_id)
            continue;
        if (!unmanaged_repair_is_safe(r, v) && !is_done(f, v))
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
    return data_node_call(n, r->deps.loop, "/volume_server_pb.VolumeServer/VolumeUnmount", &req.base,
                          &volume_server_pb__volume_unmount_response__descriptor, REPORTED_MS, on_unmounted, NULL);
}
