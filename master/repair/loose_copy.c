#include "master/repair/loose_copy.h"

#include <stdio.h>
#include <stdlib.h>

#include "master/repair/choice.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/grpc/pb_text.h"
#include "net/pb/volume.pb-c.h"
#include "net/sys/log.h"

/* The call may take so long, and a millisecond more for each KB. */
#define COPY_MS 600000u
/* By then a heartbeat has named the new copy. */
#define REPORTED_MS 10000u

struct loose_copy {
    struct repair *repair;
    uint32_t volume_id;
    struct data_node *target;
    struct grpc_call *call; /* NULL: we have cancelled it */
    LIST_ENTRY(loose_copy) entry;
};

bool loose_copy_is_only_quiet(const struct condition *v, const struct surveyed_copy *c)
{
    return v->foreign && c->role == ROLE_FULL && c->replica != NULL && !copy_serves(c) && !copy_is_lost(c);
}

bool loose_copy_is_safe(const struct repair *r, const struct condition *v)
{
    if (!v->loose || v->full == 0 || v->full >= v->survey.wanted)
        return false;
    SURVEY_EACH(c, &v->survey)
        if (loose_copy_is_only_quiet(v, c))
            return false;
    SURVEY_EACH(c, &v->survey) {
        const struct data_node *n = c->node != NULL ? c->node : topology_find_node(&r->master->topology, bytes_str(c->url));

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
    struct loose_copy *f = grpc_call_user(call);
    struct repair *r = f->repair;
    struct concern *c = f->call != NULL ? planner_touch(r, f->volume_id) : NULL;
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

/* The copy that has seen most. */
static const struct data_node *best_source(const struct condition *v)
{
    const struct replica *best = NULL;

    SURVEY_EACH(c, &v->survey)
        if (copy_serves(c) &&
            (best == NULL || c->replica->file_count + c->replica->delete_count > best->file_count + best->delete_count))
            best = c->replica;
    CHECK(best != NULL);
    return best->node;
}

static int send_request(struct grpc_channel *ch, struct loose_copy *f, const struct condition *v, const struct data_node *target)
{
    static const struct grpc_call_ops ops = {.on_message = on_progress, .on_closed = on_closed};
    uint32_t deadline_ms = (uint32_t)min_u64(COPY_MS + v->bytes / 1024, INT32_MAX);
    VolumeServerPb__VolumeCopyRequest req = VOLUME_SERVER_PB__VOLUME_COPY_REQUEST__INIT;
    const struct data_node *source = best_source(v);
    char address[ADDR_TEXT_MAX + 8];

    snprintf(address, sizeof address, "%s.%u", source->url, source->addr.grpc_port);
    req.volume_id = v->survey.set.volume_id;
    req.collection = v->survey.volume->layout->collection;
    req.source_data_node = address;
    req.disk_type = pb_text(disk_types_shown(&v->survey.volume->layout->topology->disk_types,
                                             data_node_pick_disk_type(target, choice_disk_type(v, target->depot))));
    req.io_byte_per_second = (int64_t)keeper_background_bytes_per_s(source);
    return grpc_call_request(ch, "/volume_server_pb.VolumeServer/VolumeCopy", (struct grpc_request){.message = &req.base}, &ops, f,
                             deadline_ms, &f->call);
}

int loose_copy_begin(struct repair *r, const struct condition *v, struct data_node *target)
{
    struct loose_copy *f = calloc(1, sizeof *f);
    struct grpc_channel *ch = NULL;
    int rc = f != NULL ? data_node_leader_channel(target, r->master->loop, &ch) : DFS_ENOMEM;

    CHECK(loose_copy_is_safe(r, v));
    if (rc == 0)
        rc = send_request(ch, f, v, target);
    if (rc != 0) {
        free(f);
        return rc;
    }
    f->repair = r;
    f->volume_id = v->survey.set.volume_id;
    f->target = target;
    LIST_INSERT_HEAD(&r->loose_copies, f, entry);
    return 0;
}

static void cancel(struct loose_copy *f)
{
    if (f->call != NULL)
        grpc_call_cancel(f->call);
    f->call = NULL;
}

/* But for its answer. */
static bool is_done(const struct loose_copy *f, const struct condition *v)
{
    const struct surveyed_copy *there = condition_copy_at(v, f->target);

    return there != NULL && (there->foreign || there->brought || copy_serves(there));
}

bool loose_copy_watch(struct repair *r, const struct condition *v)
{
    struct loose_copy *f;

    LIST_FOREACH(f, &r->loose_copies, entry) {
        if (f->volume_id != v->survey.set.volume_id)
            continue;
        if (!loose_copy_is_safe(r, v) && !is_done(f, v))
            cancel(f);
        return true;
    }
    return false;
}

void loose_copies_cancel(struct repair *r)
{
    struct loose_copy *f;

    LIST_FOREACH(f, &r->loose_copies, entry)
        cancel(f);
}

static void on_unmounted(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *response)
{
    (void)arg;
    (void)response;
    if (status != GRPC_OK)
        log_warning("cannot unmount a copy that gets no writes: %.*s", BYTES_SHOWN(message, 120));
}

int loose_copy_unmount(struct repair *r, struct concern *c, struct data_node *n)
{
    VolumeServerPb__VolumeUnmountRequest req = VOLUME_SERVER_PB__VOLUME_UNMOUNT_REQUEST__INIT;

    if (c->retry_ms > planner_now_ms(r))
        return DFS_EBUSY;
    c->retry_ms = planner_now_ms(r) + REPORTED_MS;
    req.volume_id = c->volume_id;
    return data_node_call(n, r->master->loop, "/volume_server_pb.VolumeServer/VolumeUnmount", &req.base,
                          &volume_server_pb__volume_unmount_response__descriptor, REPORTED_MS, on_unmounted, NULL);
}
