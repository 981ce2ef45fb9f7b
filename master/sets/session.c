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

static const char *why_avoided(const struct session *session)
{
    if (session->leaving && session->controller->rules)
        return "on a server that stops";
    if (session->exclusion == EXCLUSION_FAULTY)
        return "on a faulty server";
    if (session->is_suspected || session->silent)
        return "on a silent server";
    if (session->exclusion == EXCLUSION_SLOW)
        return on_slow_disks;
    if (session->exclusion == EXCLUSION_CLOCK)
        return "on a server with a wrong clock";
    return session->exclusion != EXCLUSION_NONE ? "on a server that is cut off from a peer" : NULL;
}

/* A server with an expired certificate is avoided in the same way, because puts may need it too much for an exclusion. */
static void review_speed(struct session *session)
{
    struct controller *controller = session->controller;
    struct data_node *n = session->node;
    bool has_expired = session->links.says_expired && session->links.cause != VERDICT_NONE;
    bool is_slow = has_expired || server_speed_is_avoided(&session->speed, loop_now_ms(controller->loop));

    if (is_slow == n->is_slow)
        return;
    n->is_slow = is_slow;
    if (is_slow) {
        controller->topology->nodes_slow++;
        controller->id_recall = controller->id_recall != 0 ? controller->id_recall + 1 : 1 + rand_below(UINT32_MAX);
        log_warning("volume server %s %s, so new data goes elsewhere if possible", n->url,
                    has_expired ? "has an expired certificate" : "is much slower than its peers");
    } else {
        controller->topology->nodes_slow--;
    }
}

bool session_is_slow(const struct data_node *n)
{
    return n->session != NULL && server_speed_is_slow(&n->session->speed, loop_now_ms(n->session->controller->loop));
}

static void review_server(struct session *session)
{
    struct data_node *n = session->node;
    const char *why = why_avoided(session);
    bool is_journal_dir_exempt = why == on_slow_disks && session->is_journal_dir_exempt;

    for (uint32_t i = 0; session->stream != NULL && i < session->location_count; i++)
        soft_state_location(session->controller, session->locations[i])->left = session->leaving;
    soft_state_check_server(session);
    if (why == n->avoided && is_journal_dir_exempt == n->is_journal_dir_exempt)
        return;
    n->avoided = why;
    n->is_journal_dir_exempt = is_journal_dir_exempt;
    for (uint32_t i = 0; i < n->volume_count; i++)
        topology_relist(session->controller->topology, n->volumes[i]);
}

void session_review_links(struct controller *controller)
{
    links_review(controller, review_server);
}

static void on_pinged(void *arg, enum grpc_status status, struct bytes, const ProtobufCMessage *)
{
    struct session *session = arg;
    /* Without a peer's complaint, a late response from a server whose heartbeats arrive may only show a full link. */
    bool is_doubted = session->is_suspected || session->silent || session->heartbeat_ms < session->pinged_ms;
    bool silent = replica_call_is_lost(status) && is_doubted && !(status == GRPC_DEADLINE_EXCEEDED && links_excuses(session));

    if (!session->pinged) /* the session was reset meanwhile */
        return;
    if (silent != session->silent)
        log_at(silent ? LOG_WARNING : LOG_INFO, "volume server %s %s", session->node->url,
               !silent          ? "responds again"
               : session->is_suspected ? "responds neither to a peer nor to this master"
                                 : "responds to this master no longer");
    if (silent && !session->silent)
        session->silent_ms = loop_now_ms(session->controller->loop);
    session->pinged = session->is_suspected = false;
    session->silent = silent;
    session_review_links(session->controller);
    review_server(session);
    updates_wake(session);
}

static void ping(struct session *session)
{
    VolumeServerPb__PingRequest req = VOLUME_SERVER_PB__PING_REQUEST__INIT;

    if (session->pinged)
        return;
    session->pinged_ms = loop_now_ms(session->controller->loop);
    session->pinged = data_node_call(session->node, session->controller->loop, "/volume_server_pb.VolumeServer/Ping", &req.base,
                               &volume_server_pb__ping_response__descriptor, PING_MS, on_pinged, session) == 0;
}

/* It gets no new data until it has responded. */
static void suspect(struct session *session)
{
    session->timed_out_ms = loop_now_ms(session->controller->loop);
    ping(session);
    session->is_suspected = session->pinged;
    review_server(session);
}

/* A server that gets few writes, or none because it is excluded, could otherwise fail again without anybody noticing. */
static bool is_ping_due(const struct session *session)
{
    const struct hold_down *h = &session->links.hold_down;
    uint64_t now_ms = session->controller->ticked_ms;

    if (session->silent)
        return true;
    return hold_down_may_relapse(h, now_ms) && hold_down_has_settled(h, now_ms) && now_ms >= session->pinged_ms + PING_MS;
}

void session_note_step_down(struct session *session, uint32_t volume_id)
{
    if (session->ordered_volume_id == 0)
        session->ordered_volume_id = volume_id;
}

static bool is_ordered_out(const struct replica_note *note)
{
    return note != NULL && note->order == DFS_PB__ORDER_KIND__ORDER_STEP_DOWN;
}

/* A server that half works may never follow the order to step down.  Without a lease it can be marked OUT all the same.  One order
 * is watched at a time, and lasts until its replica is OUT. */
static void watch_orders(struct session *session)
{
    bool is_faulty = session->exclusion == EXCLUSION_CONFIRMED || session->exclusion == EXCLUSION_FAULTY;

    if (session->ordered_volume_id != 0 && !(is_faulty && is_ordered_out(soft_state_find(session, session->ordered_volume_id)))) {
        session->ordered_volume_id = 0;
        for (const struct replica_note *note = LIST_FIRST(&session->notes); is_faulty && note != NULL;
             note = LIST_NEXT(note, entry))
            if (is_ordered_out(note))
                session_note_step_down(session, note->volume_id);
    }
    session->owes_step_down = session->ordered_volume_id != 0;
}

void session_tick(struct session *session, uint64_t paused_ms)
{
    session->heartbeat_ms = min_u64(session->heartbeat_ms + paused_ms, session->controller->ticked_ms);
    review_speed(session);
    watch_orders(session);
    if (is_ping_due(session))
        ping(session);
    if (session->heartbeat != session->acked_heartbeat)
        updates_wake(session);
}

/* ---- start and end of a session ---- */

bool session_bind(struct session *session)
{
    struct controller *controller = session->controller;
    struct data_node *n = session->node;
    uint32_t count = n->uuid_count > 0 ? n->uuid_count : 1;

    if (session->location_count > 0)
        return true;
    if (controller->locations->proposed < LOCATIONS_PROPOSED_MAX && raft_view(controller->raft)->trouble[0] == '\0') {
        locations_enter(controller->locations, n);
        for (uint32_t i = 0; i < n->uuid_count; i++)
            if (n->uuids[i].placeholder)
                locations_enter_absent(controller->locations, n->uuids[i].text, n->url, LOCATION_REPLACED);
    }
    for (uint32_t i = 0; i < count; i++) {
        session->locations[i] = locations_find(controller->locations, n->uuid_count > 0 ? n->uuids[i].text : "", n->url);
        if (session->locations[i] == 0 || strcmp(controller->fsm->locations[session->locations[i] - 1].server, n->url) != 0)
            return false;
    }
    while (session->location_count < count)
        soft_state_location(controller, session->locations[session->location_count++])->owner = session;
    review_server(session);
    updates_add_server(session);
    updates_wake(session);
    return true;
}

static void forget_stream(struct session *session)
{
    grpc_call_set_user(session->stream, NULL);
    session->stream = NULL;
    session->heartbeat = session->acked_heartbeat = 0;
    session->greeted = session->listed = session->briefed = session->overflowed = session->node->attends = false;
    updates_clear(session);
    shard_notes_forget(session);
    while (!LIST_EMPTY(&session->notes)) {
        member_history_note(LIST_FIRST(&session->notes));
        soft_state_forget(LIST_FIRST(&session->notes));
    }
    for (uint32_t i = 0; i < session->location_count; i++)
        soft_state_location(session->controller, session->locations[i])->broken_ms = session->heartbeat_ms;
    soft_state_check_server(session);
}

static void end_stream(struct session *session, const char *why)
{
    if (session->stream == NULL)
        return;
    grpc_call_finish(session->stream, GRPC_UNAVAILABLE, "%s", why);
    forget_stream(session);
}

void session_reset(struct session *session, const char *why)
{
    uint32_t count = session->location_count;

    end_stream(session, why);
    session->location_count = 0;
    for (uint32_t i = 0; session->controller->rules && i < count; i++) {
        soft_state_location(session->controller, session->locations[i])->owner = NULL;
        soft_state_check_location(session->controller, session->locations[i]);
    }
    session->leaving = session->pinged = session->is_suspected = session->silent = session->has_wrong_clock =
        session->owes_step_down = false;
    session->exclusion = EXCLUSION_NONE;
    session->is_journal_dir_exempt = false;
    session->speed = (struct server_speed){0};
    review_speed(session);
    review_server(session);
}

static struct session *session_at(struct controller *controller, const char *url)
{
    const struct data_node *n = topology_node_at(controller->topology, bytes_str(url));

    return n != NULL && n->up ? n->session : NULL;
}

static void take_put_times(struct session *session, const DfsPb__SetHeartbeat *b)
{
    for (size_t i = 0; i < b->n_put_times; i++) {
        struct session *peer = session_at(session->controller, b->put_times[i]->url);

        if (peer != NULL && peer != session)
            server_speed_note(&session->speed, &peer->speed, b->put_times[i]->took_ms, loop_now_ms(session->controller->loop));
    }
}

static struct session *admit(struct controller *controller, struct grpc_call *call, const char *url)
{
    struct session *session = session_at(controller, url);

    if (controller->leader_epoch == 0 || session == NULL || !session->node->keeps_sets) {
        grpc_call_finish(call, GRPC_UNAVAILABLE, "this master %s",
                         controller->leader_epoch == 0 ? "is not the leader" : "has no heartbeat from this server");
        return NULL;
    }
    end_stream(session, "this server has opened a second Attend stream");
    session->stream = call;
    session->leaving = false;
    grpc_call_set_user(call, session);
    return session;
}

/* ---- sets that the log does not know ---- */

/* DFS_EAGAIN: a location is not committed yet; DFS_EINVAL. */
static int take_members(struct controller *controller, const DfsPb__SetHeartbeat *b, const DfsPb__ReplicaSet *told,
                        struct set_record *out)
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
        location = locations_find(controller->locations, p->uuid, p->url);
        if (location != 0) {
            set_record_put(out, location, i < told->n_in_sync ? ROLE_FULL : ROLE_BACKFILLING);
        } else {
            locations_enter_absent(controller->locations, p->uuid, p->url, LOCATION_IN_USE);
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
static bool proves_lost_entries(const struct session *session, const struct set_view *s)
{
    if ((s->set.flags & (SET_IS_PUBLISHED | SET_IS_UNCONFIRMED)) != SET_IS_PUBLISHED ||
        !raft_cluster_is_confirmed(session->controller->raft))
        return false;
    FOREACH_REPLICA (replica, s)
        if (replica->node == session->node && replica->role != ROLE_OUTSIDE)
            return true;
    return false;
}

static void adopt(struct session *session, const DfsPb__SetHeartbeat *b, const DfsPb__ReplicaSet *told)
{
    struct set_record set = {
        .volume_id = told->volume_id, .generation = told->generation, .flags = told->unmanaged ? SET_IS_UNMANAGED : 0};
    struct replica_note *note = soft_state_find(session, told->volume_id);
    struct set_view s;
    struct decision decision;
    int rc;

    if (note == NULL || note->order != DFS_PB__ORDER_KIND__ORDER_SEND_SET)
        return;
    set_view_get(session->controller, told->volume_id, &s);
    if (!rules_is_ahead(&s, told->generation))
        return;
    rc = s.changing || (s.volume == NULL && s.set.generation == 0) ? DFS_EAGAIN : take_members(session->controller, b, told, &set);
    if (rc == 0)
        rc = take_coding(told, &set.coding);
    if (rc == 0) {
        rules_adopt(&s, &set, &decision);
        rc = decision.changes ? changes_add(session->controller, &s, &decision) : DFS_EINVAL;
    }
    if (rc == 0 && proves_lost_entries(session, &s))
        session->controller->on_newer_set(session->controller->arg, session->node, told->volume_id);
    if (rc == DFS_EINVAL) {
        log_error("volume server %s reports an invalid replica set for volume %u", session->node->url, told->volume_id);
    } else if (rc != 0) { /* it is asked again */
        note->order = DFS_PB__ORDER_KIND__ORDER_NONE;
        soft_state_defer(session->controller, told->volume_id);
    }
}

/* ---- Attend ---- */

static void take_report(struct session *session, const DfsPb__ReplicaReport *r)
{
    if (r->volume_id == 0 || r->dir_index >= DATA_NODE_UUIDS_MAX)
        return;
    const struct replica_note *before = soft_state_find(session, r->volume_id);
    bool is_new = before == NULL, space_changed = (r->low_space != 0) != (!is_new && before->report.low_space);
    struct topo_volume *v = space_changed ? topology_find(session->controller->topology, r->volume_id) : NULL;

    if (!soft_state_report(session, r))
        session->overflowed = true;
    else
        member_history_note(soft_state_find(session, r->volume_id));
    if (v != NULL)
        topology_relist(session->controller->topology, v);
    updates_add_set(session, r->volume_id);
    if (is_new)
        updates_add_shard_volume(session, r->volume_id);
}

static void take_heartbeat(struct session *session, const DfsPb__SetHeartbeat *b)
{
    bool returns = session->was_faulty && (session->heartbeat == 0 || !session_is_responsive(session));
    bool arrives = session->heartbeat == 0;

    session->heartbeat = b->number;
    session->heartbeat_ms = loop_now_ms(session->controller->loop);
    session->told_time_ms = session->heartbeat_ms;
    session->system_time_ns = b->system_time_ns;
    session->own_time_ns = b->own_time_ns;
    session->background_bytes_per_s = b->background_bytes_per_s;
    if (!session->node->attends && session->controller->id_recall != 0) /* it may be the way around a slow server */
        session->controller->id_recall++;
    session->node->attends = true;
    session->listed |= !b->more;
    session->leaving |= b->leaving != 0;
    for (size_t i = 0; i < b->n_reports; i++)
        take_report(session, b->reports[i]);
    session->overflowed |= !shard_notes_take(session, b);
    take_put_times(session, b);
    bool has_news = links_take_report(session, b);
    /* A server that returns, also to a new leader, is reviewed before any of its replicas is backfilled. */
    if (returns || has_news || (arrives && session->controller->has_had_broken_link))
        session_review_links(session->controller);
    review_server(session);
    for (size_t i = 0; i < b->n_sets; i++)
        adopt(session, b, b->sets[i]);
    for (size_t i = 0; session->controller->rules && i < b->n_silent; i++) {
        struct session *peer = session_at(session->controller, b->silent[i]);

        if (peer != NULL)
            suspect(peer);
    }
    updates_wake(session);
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

static void on_closed(struct grpc_call *call, enum grpc_status, struct bytes)
{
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
