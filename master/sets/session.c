/* Serves Attend and GetSets: takes in the servers' reports, and pings servers that their peers call unresponsive. */
#include "master/sets/session.h"

#include <string.h>

#include "master/base/grpc_receivers.h"
#include "master/growth/replica_calls.h"
#include "master/sets/changes.h"
#include "master/sets/links.h"
#include "master/sets/member_history.h"
#include "master/sets/shard_notes.h"
#include "master/sets/updates.h"
#include "needle/err.h"
#include "net/pb/volume.pb-c.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"

#define PING_MS      1000u
#define GET_SETS_MAX 65536u

static struct controller *controller_of(struct grpc_call *call)
{
    return grpc_receivers_of(call)->controller;
}

/* ---- whether it gets new data ---- */

static const char on_slow_disks[] = "on a server with slow disks";

static const char *why_avoided(const struct session *a)
{
    if (a->leaving && a->controller->rules)
        return "on a server that stops";
    if (a->exclusion == EXCLUSION_FAULTY)
        return "on a faulty server";
    if (a->is_suspected || a->silent)
        return "on a silent server";
    if (a->exclusion == EXCLUSION_SLOW)
        return on_slow_disks;
    if (a->exclusion == EXCLUSION_CLOCK)
        return "on a server with a wrong clock";
    return a->exclusion != EXCLUSION_NONE ? "on a server that is cut off from a peer" : NULL;
}

/* A server with an expired certificate is avoided in the same way, because puts may need it too much for an exclusion. */
static void review_speed(struct session *a)
{
    struct controller *k = a->controller;
    struct data_node *n = a->node;
    bool has_expired = a->links.says_expired && a->links.cause != VERDICT_NONE;
    bool is_slow = has_expired || server_speed_is_avoided(&a->speed, loop_now_ms(k->loop));

    if (is_slow == n->is_slow)
        return;
    n->is_slow = is_slow;
    if (is_slow) {
        k->topology->nodes_slow++;
        k->id_recall = k->id_recall != 0 ? k->id_recall + 1 : 1 + rand_below(UINT32_MAX);
        log_warning("volume server %s %s, so new data goes elsewhere if possible", n->url,
                    has_expired ? "has an expired certificate" : "is much slower than its peers");
    } else {
        k->topology->nodes_slow--;
    }
}

bool session_is_slow(const struct data_node *n)
{
    return n->session != NULL && server_speed_is_slow(&n->session->speed, loop_now_ms(n->session->controller->loop));
}

static void review_server(struct session *a)
{
    struct data_node *n = a->node;
    const char *why = why_avoided(a);
    bool is_journal_dir_exempt = why == on_slow_disks && a->is_journal_dir_exempt;

    for (uint32_t i = 0; a->stream != NULL && i < a->location_count; i++)
        soft_state_location(a->controller, a->locations[i])->left = a->leaving;
    soft_state_check_server(a);
    if (why == n->avoided && is_journal_dir_exempt == n->is_journal_dir_exempt)
        return;
    n->avoided = why;
    n->is_journal_dir_exempt = is_journal_dir_exempt;
    for (uint32_t i = 0; i < n->volume_count; i++)
        topology_relist(a->controller->topology, n->volumes[i]);
}

void session_review_links(struct controller *k)
{
    links_review(k, review_server);
}

static void on_pinged(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *response)
{
    struct session *a = arg;
    /* Without a peer's complaint, a late response from a server whose heartbeats arrive may only show a full link. */
    bool is_doubted = a->is_suspected || a->silent || a->heartbeat_ms < a->pinged_ms;
    bool silent = replica_call_is_lost(status) && is_doubted && !(status == GRPC_DEADLINE_EXCEEDED && links_excuses(a));

    (void)message;
    (void)response;
    if (!a->pinged) /* the session was reset meanwhile */
        return;
    if (silent != a->silent)
        log_at(silent ? LOG_WARNING : LOG_INFO, "volume server %s %s", a->node->url,
               !silent          ? "responds again"
               : a->is_suspected ? "responds neither to a peer nor to this master"
                                 : "responds to this master no longer");
    if (silent && !a->silent)
        a->silent_ms = loop_now_ms(a->controller->loop);
    a->pinged = a->is_suspected = false;
    a->silent = silent;
    session_review_links(a->controller);
    review_server(a);
    updates_wake(a);
}

static void ping(struct session *a)
{
    VolumeServerPb__PingRequest req = VOLUME_SERVER_PB__PING_REQUEST__INIT;

    if (a->pinged)
        return;
    a->pinged_ms = loop_now_ms(a->controller->loop);
    a->pinged = data_node_call(a->node, a->controller->loop, "/volume_server_pb.VolumeServer/Ping", &req.base,
                               &volume_server_pb__ping_response__descriptor, PING_MS, on_pinged, a) == 0;
}

/* It gets no new data until it has responded. */
static void suspect(struct session *a)
{
    a->timed_out_ms = loop_now_ms(a->controller->loop);
    ping(a);
    a->is_suspected = a->pinged;
    review_server(a);
}

/* A server that gets few writes, or none because it is excluded, could otherwise fail again without anybody noticing. */
static bool is_ping_due(const struct session *a)
{
    const struct hold_down *h = &a->links.hold_down;
    uint64_t now_ms = a->controller->ticked_ms;

    if (a->silent)
        return true;
    return hold_down_may_relapse(h, now_ms) && hold_down_has_settled(h, now_ms) && now_ms >= a->pinged_ms + PING_MS;
}

void session_note_step_down(struct session *a, uint32_t volume_id)
{
    if (a->ordered_volume_id == 0)
        a->ordered_volume_id = volume_id;
}

static bool is_ordered_out(const struct replica_note *c)
{
    return c != NULL && c->order == DFS_PB__ORDER_KIND__ORDER_STEP_DOWN;
}

/* A server that half works may never follow the order to step down.  Without a lease it can be marked OUT all the same.  One order
 * is watched at a time, and lasts until its replica is OUT. */
static void watch_orders(struct session *a)
{
    bool is_faulty = a->exclusion == EXCLUSION_CONFIRMED || a->exclusion == EXCLUSION_FAULTY;

    if (a->ordered_volume_id != 0 && !(is_faulty && is_ordered_out(soft_state_find(a, a->ordered_volume_id)))) {
        a->ordered_volume_id = 0;
        for (const struct replica_note *c = LIST_FIRST(&a->notes); is_faulty && c != NULL; c = LIST_NEXT(c, entry))
            if (is_ordered_out(c))
                session_note_step_down(a, c->volume_id);
    }
    a->owes_step_down = a->ordered_volume_id != 0;
}

void session_tick(struct session *a, uint64_t paused_ms)
{
    a->heartbeat_ms = min_u64(a->heartbeat_ms + paused_ms, a->controller->ticked_ms);
    review_speed(a);
    watch_orders(a);
    if (is_ping_due(a))
        ping(a);
    if (a->heartbeat != a->acked_heartbeat)
        updates_wake(a);
}

/* ---- start and end of a session ---- */

bool session_bind(struct session *a)
{
    struct controller *k = a->controller;
    struct data_node *n = a->node;
    uint32_t count = n->uuid_count > 0 ? n->uuid_count : 1;

    if (a->location_count > 0)
        return true;
    if (k->locations->proposed < LOCATIONS_PROPOSED_MAX && raft_view(k->raft)->trouble[0] == '\0') {
        locations_enter(k->locations, n);
        for (uint32_t i = 0; i < n->uuid_count; i++)
            if (n->uuids[i].placeholder)
                locations_enter_absent(k->locations, n->uuids[i].text, n->url, LOCATION_REPLACED);
    }
    for (uint32_t i = 0; i < count; i++) {
        a->locations[i] = locations_find(k->locations, n->uuid_count > 0 ? n->uuids[i].text : "", n->url);
        if (a->locations[i] == 0 || strcmp(k->fsm->locations[a->locations[i] - 1].server, n->url) != 0)
            return false;
    }
    while (a->location_count < count)
        soft_state_location(k, a->locations[a->location_count++])->owner = a;
    review_server(a);
    updates_add_server(a);
    updates_wake(a);
    return true;
}

static void forget_stream(struct session *a)
{
    grpc_call_set_user(a->stream, NULL);
    a->stream = NULL;
    a->heartbeat = a->acked_heartbeat = 0;
    a->greeted = a->listed = a->briefed = a->overflowed = a->node->attends = false;
    updates_clear(a);
    shard_notes_forget(a);
    while (!LIST_EMPTY(&a->notes)) {
        member_history_note(LIST_FIRST(&a->notes));
        soft_state_forget(LIST_FIRST(&a->notes));
    }
    for (uint32_t i = 0; i < a->location_count; i++)
        soft_state_location(a->controller, a->locations[i])->broken_ms = a->heartbeat_ms;
    soft_state_check_server(a);
}

static void end_stream(struct session *a, const char *why)
{
    if (a->stream == NULL)
        return;
    grpc_call_finish(a->stream, GRPC_UNAVAILABLE, "%s", why);
    forget_stream(a);
}

void session_reset(struct session *a, const char *why)
{
    uint32_t count = a->location_count;

    end_stream(a, why);
    a->location_count = 0;
    for (uint32_t i = 0; a->controller->rules && i < count; i++) {
        soft_state_location(a->controller, a->locations[i])->owner = NULL;
        soft_state_check_location(a->controller, a->locations[i]);
    }
    a->leaving = a->pinged = a->is_suspected = a->silent = a->has_wrong_clock = a->owes_step_down = false;
    a->exclusion = EXCLUSION_NONE;
    a->is_journal_dir_exempt = false;
    a->speed = (struct server_speed){0};
    review_speed(a);
    review_server(a);
}

static struct session *session_at(struct controller *k, const char *url)
{
    const struct data_node *n = topology_node_at(k->topology, bytes_str(url));

    return n != NULL && n->up ? n->session : NULL;
}

static void take_put_times(struct session *a, const DfsPb__SetHeartbeat *b)
{
    for (size_t i = 0; i < b->n_put_times; i++) {
        struct session *peer = session_at(a->controller, b->put_times[i]->url);

        if (peer != NULL && peer != a)
            server_speed_note(&a->speed, &peer->speed, b->put_times[i]->took_ms, loop_now_ms(a->controller->loop));
    }
}

static struct session *admit(struct controller *k, struct grpc_call *call, const char *url)
{
    struct session *a = session_at(k, url);

    if (k->leader_epoch == 0 || a == NULL || !a->node->keeps_sets) {
        grpc_call_finish(call, GRPC_UNAVAILABLE, "this master %s",
                         k->leader_epoch == 0 ? "is not the leader" : "has no heartbeat from this server");
        return NULL;
    }
    end_stream(a, "this server has opened a second Attend stream");
    a->stream = call;
    a->leaving = false;
    grpc_call_set_user(call, a);
    return a;
}

/* ---- sets that the log does not know ---- */

/* DFS_EAGAIN: a location is not committed yet; DFS_EINVAL. */
static int take_members(struct controller *k, const DfsPb__SetHeartbeat *b, const DfsPb__ReplicaSet *told, struct set_record *out)
{
    int rc = 0;

    if (told->n_in_sync + told->n_backfilling > FSM_MEMBERS_MAX)
        return DFS_EINVAL;
    for (size_t i = 0; i < told->n_in_sync + told->n_backfilling; i++) {
        uint32_t index = i < told->n_in_sync ? told->in_sync[i] : told->backfilling[i - told->n_in_sync], location;
        const DfsPb__Location *p = index < b->n_locations ? b->locations[index] : NULL;
        struct addr addr;

        if (p == NULL || (p->uuid[0] != '\0' && strlen(p->uuid) != UUID_BYTES) || addr_parse(bytes_str(p->url), &addr) != 0)
            return DFS_EINVAL;
        location = locations_find(k->locations, p->uuid, p->url);
        if (location != 0) {
            set_record_put(out, location, i < told->n_in_sync ? ROLE_FULL : ROLE_BACKFILLING);
        } else {
            locations_enter_absent(k->locations, p->uuid, p->url, LOCATION_IN_USE);
            rc = DFS_EAGAIN;
        }
    }
    return rc;
}

/* DFS_EINVAL. */
static int take_coding(const DfsPb__ReplicaSet *told, struct set_coding *out)
{
    if (told->n_shard_sets > SET_SHARD_SETS_MAX || told->replicas > FSM_REPLICAS_MAX)
        return DFS_EINVAL;
    out->replicas = (uint8_t)told->replicas;
    for (size_t i = 0; i < told->n_shard_sets; i++) {
        out->ids[i] = told->shard_sets[i]->id;
        out->states[i] = (uint8_t)min_u64((unsigned)told->shard_sets[i]->state, UINT8_MAX);
    }
    return 0;
}

/* Servers learn only of committed sets, and store them with a checksum.  So a member with a newer one proves that the log has lost
 * entries.  That is known already if the set is unconfirmed, and a directory from another cluster is not a member. */
static bool proves_lost_entries(const struct session *a, const struct set_view *s)
{
    if ((s->set.flags & (SET_IS_PUBLISHED | SET_IS_UNCONFIRMED)) != SET_IS_PUBLISHED ||
        !raft_cluster_is_confirmed(a->controller->raft))
        return false;
    FOREACH_REPLICA (c, s)
        if (c->node == a->node && c->role != ROLE_OUTSIDE)
            return true;
    return false;
}

static void adopt(struct session *a, const DfsPb__SetHeartbeat *b, const DfsPb__ReplicaSet *told)
{
    struct set_record set = {
        .volume_id = told->volume_id, .generation = told->generation, .flags = told->unmanaged ? SET_IS_UNMANAGED : 0};
    struct replica_note *c = soft_state_find(a, told->volume_id);
    struct set_view s;
    struct decision v;
    int rc;

    if (c == NULL || c->order != DFS_PB__ORDER_KIND__ORDER_SEND_SET)
        return;
    set_view_get(a->controller, told->volume_id, &s);
    if (!rules_is_ahead(&s, told->generation))
        return;
    rc = s.changing || (s.volume == NULL && s.set.generation == 0) ? DFS_EAGAIN : take_members(a->controller, b, told, &set);
    if (rc == 0)
        rc = take_coding(told, &set.coding);
    if (rc == 0) {
        rules_adopt(&s, &set, &v);
        rc = v.changes ? changes_add(a->controller, &s, &v) : DFS_EINVAL;
    }
    if (rc == 0 && proves_lost_entries(a, &s))
        a->controller->on_newer_set(a->controller->arg, a->node, told->volume_id);
    if (rc == DFS_EINVAL) {
        log_error("volume server %s reports an invalid replica set for volume %u", a->node->url, told->volume_id);
    } else if (rc != 0) { /* it is asked again */
        c->order = DFS_PB__ORDER_KIND__ORDER_NONE;
        soft_state_defer(a->controller, told->volume_id);
    }
}

/* ---- Attend ---- */

static void take_report(struct session *a, const DfsPb__ReplicaReport *r)
{
    if (r->volume_id == 0 || r->dir_index >= DATA_NODE_UUIDS_MAX)
        return;
    const struct replica_note *before = soft_state_find(a, r->volume_id);
    bool is_new = before == NULL, space_changed = (r->low_space != 0) != (!is_new && before->report.low_space);
    struct topo_volume *v = space_changed ? topology_find(a->controller->topology, r->volume_id) : NULL;

    if (!soft_state_report(a, r))
        a->overflowed = true;
    else
        member_history_note(soft_state_find(a, r->volume_id));
    if (v != NULL)
        topology_relist(a->controller->topology, v);
    updates_add_set(a, r->volume_id);
    if (is_new)
        updates_add_shard_volume(a, r->volume_id);
}

static void take_heartbeat(struct session *a, const DfsPb__SetHeartbeat *b)
{
    bool returns = a->was_faulty && (a->heartbeat == 0 || !session_is_responsive(a));
    bool arrives = a->heartbeat == 0;

    a->heartbeat = b->number;
    a->heartbeat_ms = loop_now_ms(a->controller->loop);
    a->told_time_ms = a->heartbeat_ms;
    a->system_time_ns = b->system_time_ns;
    a->own_time_ns = b->own_time_ns;
    a->background_bytes_per_s = b->background_bytes_per_s;
    a->node->attends = true;
    a->listed |= !b->more;
    a->leaving |= b->leaving != 0;
    for (size_t i = 0; i < b->n_reports; i++)
        take_report(a, b->reports[i]);
    a->overflowed |= !shard_notes_take(a, b);
    take_put_times(a, b);
    bool has_news = links_take_report(a, b);
    /* A server that returns, also to a new leader, is reviewed before any of its replicas is backfilled. */
    if (returns || has_news || (arrives && a->controller->has_had_broken_link))
        session_review_links(a->controller);
    review_server(a);
    for (size_t i = 0; i < b->n_sets; i++)
        adopt(a, b, b->sets[i]);
    for (size_t i = 0; a->controller->rules && i < b->n_silent; i++) {
        struct session *peer = session_at(a->controller, b->silent[i]);

        if (peer != NULL)
            suspect(peer);
    }
    updates_wake(a);
}

static void on_heartbeat(struct grpc_call *call, struct bytes message)
{
    DfsPb__SetHeartbeat *b = (DfsPb__SetHeartbeat *)grpc_unpack(&dfs_pb__set_heartbeat__descriptor, message);
    struct session *a = grpc_call_user(call);

    if (b == NULL) {
        grpc_call_finish(call, GRPC_INVALID_ARGUMENT, "the message is not a valid SetHeartbeat");
        return;
    }
    if (a == NULL)
        a = admit(controller_of(call), call, b->url);
    if (a != NULL)
        take_heartbeat(a, b);
    protobuf_c_message_free_unpacked(&b->base, NULL);
}

static void on_last_heartbeat(struct grpc_call *call)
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

const struct grpc_call_ops attend_ops = {.on_message = on_heartbeat, .on_half_close = on_last_heartbeat, .on_closed = on_closed};

/* ---- GetSets ---- */

static void on_get_sets(struct grpc_call *call, struct bytes message)
{
    DfsPb__GetSetsRequest *req = (DfsPb__GetSetsRequest *)grpc_unpack(&dfs_pb__get_sets_request__descriptor, message);

    if (req == NULL || req->n_volume_ids > GET_SETS_MAX) {
        grpc_call_finish(call, GRPC_INVALID_ARGUMENT, "the request is not a list of at most %u volume ids", GET_SETS_MAX);
    } else {
        struct id_list ids = {.ids = req->volume_ids, .count = (uint32_t)req->n_volume_ids};

        id_list_tidy(&ids);
        updates_reply(controller_of(call), call, &ids);
    }
    dfs_pb__get_sets_request__free_unpacked(req, NULL);
}

const struct grpc_call_ops get_sets_ops = {.on_message = on_get_sets, .on_closed = on_closed};
