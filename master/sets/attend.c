#include "master/sets/attend.h"

#include <string.h>

#include "master/assign/copy_calls.h"
#include "master/master.h"
#include "master/sets/changes.h"
#include "master/sets/news.h"
#include "master/sets/past.h"
#include "needle/err.h"
#include "net/pb/volume.pb-c.h"
#include "net/sys/log.h"

#define PING_MS 1000u
#define GET_SETS_MAX 65536u

static struct keeper *keeper_of(struct grpc_call *call)
{
    return ((struct master_server *)grpc_call_server_arg(call))->keeper;
}

/* ---- whether it gets new data ---- */

static void review_standing(struct attendant *a)
{
    struct data_node *n = a->node;
    const char *why = a->leaving && a->keeper->rules ? "on a server that stops"
                      : a->pinged || a->silent       ? "on a silent server"
                                                     : NULL;

    for (uint32_t i = 0; a->stream != NULL && i < a->place_count; i++)
        ledger_place(a->keeper, a->places[i])->left = a->leaving;
    ledger_check_server(a);
    if (why == n->avoided)
        return;
    n->avoided = why;
    for (uint32_t i = 0; i < n->volume_count; i++)
        topology_refresh(a->keeper->topology, n->volumes[i]);
}

static void on_pinged(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *response)
{
    struct attendant *a = arg;
    bool silent = copy_call_is_lost(status);

    (void)message;
    (void)response;
    if (!a->pinged) /* it was dismissed meanwhile */
        return;
    if (silent != a->silent)
        log_at(silent ? LOG_WARNING : LOG_INFO, "volume server %s %s", a->node->url,
               silent ? "answers neither a sister nor this master" : "answers again");
    a->pinged = false;
    a->silent = silent;
    review_standing(a);
    news_wake(a);
}

static void ping(struct attendant *a)
{
    VolumeServerPb__PingRequest req = VOLUME_SERVER_PB__PING_REQUEST__INIT;

    if (a->pinged)
        return;
    a->pinged = data_node_call(a->node, a->keeper->loop, "/volume_server_pb.VolumeServer/Ping", &req.base,
                               &volume_server_pb__ping_response__descriptor, PING_MS, on_pinged, a) == 0;
    review_standing(a);
}

void attend_tick(struct attendant *a, uint64_t paused_ms)
{
    a->beat_ms = min_u64(a->beat_ms + paused_ms, a->keeper->ticked_ms);
    if (a->silent)
        ping(a);
    if (a->beat != a->answered)
        news_wake(a);
}

/* ---- coming and going ---- */

bool attend_bind(struct attendant *a)
{
    struct keeper *k = a->keeper;
    struct data_node *n = a->node;
    uint32_t count = n->uuid_count > 0 ? n->uuid_count : 1;

    if (a->place_count > 0)
        return true;
    if (k->places->proposed < PLACES_PROPOSED_MAX && group_view(k->group)->trouble[0] == '\0')
        places_enter(k->places, n);
    for (uint32_t i = 0; i < count; i++) {
        a->places[i] = places_find(k->places, n->uuid_count > 0 ? n->uuids[i].text : "", n->url);
        if (a->places[i] == 0 || strcmp(k->agreed->places[a->places[i] - 1].server, n->url) != 0)
            return false;
    }
    while (a->place_count < count)
        ledger_place(k, a->places[a->place_count++])->owner = a;
    review_standing(a);
    news_of_server(a);
    news_wake(a);
    return true;
}

static void forget_stream(struct attendant *a)
{
    grpc_call_set_user(a->stream, NULL);
    a->stream = NULL;
    a->beat = a->answered = 0;
    a->greeted = a->listed = a->briefed = a->overflowed = false;
    news_clear(a);
    while (!LIST_EMPTY(&a->notes)) {
        past_note(LIST_FIRST(&a->notes));
        ledger_forget_copy(LIST_FIRST(&a->notes));
    }
    for (uint32_t i = 0; i < a->place_count; i++)
        ledger_place(a->keeper, a->places[i])->broken_ms = a->beat_ms;
    ledger_check_server(a);
}

static void end_stream(struct attendant *a, const char *why)
{
    if (a->stream == NULL)
        return;
    grpc_call_finish(a->stream, GRPC_UNAVAILABLE, "%s", why);
    forget_stream(a);
}

void attend_dismiss(struct attendant *a, const char *why)
{
    uint32_t count = a->place_count;

    end_stream(a, why);
    a->place_count = 0;
    for (uint32_t i = 0; a->keeper->rules && i < count; i++) {
        ledger_place(a->keeper, a->places[i])->owner = NULL;
        ledger_check_place(a->keeper, a->places[i]);
    }
    a->leaving = a->pinged = a->silent = false;
    review_standing(a);
}

static struct attendant *attendant_at(struct keeper *k, const char *url)
{
    const struct data_node *n = topology_node_at(k->topology, bytes_str(url));

    return n != NULL && n->up ? n->attendant : NULL;
}

static struct attendant *admit(struct keeper *k, struct grpc_call *call, const char *url)
{
    struct attendant *a = attendant_at(k, url);

    if (k->reign == 0 || a == NULL || !a->node->keeps_sets) {
        grpc_call_finish(call, GRPC_UNAVAILABLE, "this master %s", k->reign == 0 ? "does not lead" : "has no heartbeat of yours");
        return NULL;
    }
    end_stream(a, "this server attends a second time");
    a->stream = call;
    a->leaving = false;
    grpc_call_set_user(call, a);
    return a;
}

/* ---- sets that the log does not know ---- */

/* DFS_EAGAIN: a place is being entered; DFS_EINVAL. */
static int take_members(struct keeper *k, const DfsPb__SetBeat *b, const DfsPb__ReplicaSet *told, struct agreed_set *out)
{
    int rc = 0;

    if (told->n_full + told->n_filling > AGREED_MEMBERS_MAX)
        return DFS_EINVAL;
    for (size_t i = 0; i < told->n_full + told->n_filling; i++) {
        uint32_t index = i < told->n_full ? told->full[i] : told->filling[i - told->n_full], place;
        const DfsPb__Place *p = index < b->n_places ? b->places[index] : NULL;
        struct addr addr;

        if (p == NULL || (p->uuid[0] != '\0' && strlen(p->uuid) != UUID_BYTES) || addr_parse(bytes_str(p->url), &addr) != 0)
            return DFS_EINVAL;
        place = places_find(k->places, p->uuid, p->url);
        if (place != 0) {
            agreed_set_put(out, place, i < told->n_full ? ROLE_FULL : ROLE_FILLING);
        } else {
            places_enter_absent(k->places, p->uuid, p->url);
            rc = DFS_EAGAIN;
        }
    }
    return rc;
}

static void adopt(struct attendant *a, const DfsPb__SetBeat *b, const DfsPb__ReplicaSet *told)
{
    struct agreed_set set = {.volume_id = told->volume_id, .generation = told->generation, .flags = told->loose ? SET_IS_LOOSE : 0};
    struct copy_note *c = ledger_copy(a, told->volume_id);
    struct survey s;
    struct verdict v;
    int rc;

    if (c == NULL || c->order != DFS_PB__ORDER_KIND__ORDER_TELL)
        return;
    survey_take(a->keeper, told->volume_id, &s);
    if (!rules_is_ahead(&s, told->generation))
        return;
    rc = s.changing || (s.volume == NULL && s.set.generation == 0) ? DFS_EAGAIN : take_members(a->keeper, b, told, &set);
    if (rc == 0) {
        rules_adopt(&s, &set, &v);
        rc = v.changes ? changes_add(a->keeper, &s, &v) : DFS_EINVAL;
    }
    if (rc == DFS_EINVAL) {
        log_error("volume server %s tells of a set of volume %u that cannot be", a->node->url, told->volume_id);
    } else if (rc != 0) { /* it is asked again */
        c->order = DFS_PB__ORDER_KIND__ORDER_NONE;
        ledger_put_off(a->keeper, told->volume_id);
    }
}

/* ---- Attend ---- */

static void take_report(struct attendant *a, const DfsPb__CopyReport *r)
{
    if (r->volume_id == 0 || r->folder >= DATA_NODE_UUIDS_MAX)
        return;
    if (r->generation != 0) /* a log that had sets was lost */
        group_want_sets(a->keeper->group);
    if (!ledger_report(a, r))
        a->overflowed = true;
    else if (!a->keeper->rules && r->state == DFS_PB__COPY_STATE__COPY_DELETED)
        ledger_forget_copy(ledger_copy(a, r->volume_id));
    else
        past_note(ledger_copy(a, r->volume_id));
    news_of_set(a, r->volume_id);
}

static void take_beat(struct attendant *a, const DfsPb__SetBeat *b)
{
    a->beat = b->number;
    a->beat_ms = loop_now_ms(a->keeper->loop);
    a->background_bytes_per_s = b->background_bytes_per_s;
    a->reports_needs_out = b->reports_needs_out != 0;
    a->listed |= !b->more;
    a->leaving |= b->leaving != 0;
    for (size_t i = 0; i < b->n_copies; i++)
        take_report(a, b->copies[i]);
    review_standing(a);
    for (size_t i = 0; i < b->n_sets; i++)
        adopt(a, b, b->sets[i]);
    for (size_t i = 0; a->keeper->rules && i < b->n_silent; i++) {
        struct attendant *sister = attendant_at(a->keeper, b->silent[i]);

        if (sister != NULL)
            ping(sister);
    }
    news_wake(a);
}

static void on_beat(struct grpc_call *call, struct bytes message)
{
    DfsPb__SetBeat *b = (DfsPb__SetBeat *)grpc_unpack(&dfs_pb__set_beat__descriptor, message);
    struct attendant *a = grpc_call_user(call);

    if (b == NULL) {
        grpc_call_finish(call, GRPC_INVALID_ARGUMENT, "this is no SetBeat");
        return;
    }
    if (a == NULL)
        a = admit(keeper_of(call), call, b->url);
    if (a != NULL)
        take_beat(a, b);
    protobuf_c_message_free_unpacked(&b->base, NULL);
}

static void on_last_beat(struct grpc_call *call)
{
    grpc_call_finish(call, GRPC_OK, NULL);
}

static void on_closed(struct grpc_call *call, enum grpc_status status, struct bytes message)
{
    (void)status;
    (void)message;
    if (grpc_call_user(call) != NULL)
        forget_stream(grpc_call_user(call));
}

const struct grpc_call_ops attend_ops = {.on_message = on_beat, .on_half_close = on_last_beat, .on_closed = on_closed};

/* ---- GetSets ---- */

static void on_get_sets(struct grpc_call *call, struct bytes message)
{
    DfsPb__GetSetsRequest *req = (DfsPb__GetSetsRequest *)grpc_unpack(&dfs_pb__get_sets_request__descriptor, message);

    if (req == NULL || req->n_volume_ids > GET_SETS_MAX) {
        grpc_call_finish(call, GRPC_INVALID_ARGUMENT, "this is no list of up to %u volume ids", GET_SETS_MAX);
    } else {
        struct id_list ids = {.ids = req->volume_ids, .count = (uint32_t)req->n_volume_ids};

        id_list_tidy(&ids);
        news_reply(keeper_of(call), call, &ids);
    }
    dfs_pb__get_sets_request__free_unpacked(req, NULL);
}

const struct grpc_call_ops get_sets_ops = {.on_message = on_get_sets, .on_closed = on_closed};
