/* Builds the SetUpdate messages for volume servers, and grants their leases. */
#include "master/sets/updates.h"

#include <stdlib.h>

#include "master/topology/room.h"
#include "master/topology/volume_layout.h"
#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/clock/cluster_clock.h"
#include "net/grpc/pb_text.h"
#include "net/sys/clock.h"

/* ---- one message ---- */

struct set_part {
    DfsPb__ReplicaSet set;
    DfsPb__VolumeKind kind;
    uint32_t members[FSM_MEMBERS_MAX]; /* full, then backfilling: locations at first, then indexes */
    DfsPb__ListedShardSet listed[SET_SHARD_SETS_MAX], *listed_pointers[SET_SHARD_SETS_MAX];
};

struct update {
    DfsPb__SetUpdate message;
    const struct session *to; /* NULL in a response to GetSets */
    struct id_list locations, shard_volumes;
    uint32_t shard_set_cap;
    bool failed;
};

/* An array of pointers to `count` zeroed elements, which follow it in the same allocation. */
static void *new_array(struct update *l, size_t count, size_t element_bytes)
{
    void **array = count > 0 ? calloc(count, sizeof *array + element_bytes) : NULL;

    l->failed |= count > 0 && array == NULL;
    for (size_t i = 0; array != NULL && i < count; i++)
        array[i] = (char *)(array + count) + i * element_bytes;
    return array;
}

static size_t add_members(struct update *l, const struct set_record *set, enum replica_role role, uint32_t *out)
{
    size_t count = 0;

    for (uint32_t i = 0; i < set->count && !(set->flags & SET_IS_DELETED); i++) {
        if (set->members[i].role != role)
            continue;
        out[count++] = set->members[i].location;
        l->failed |= !id_list_add(&l->locations, set->members[i].location);
    }
    return count;
}

static void add_coding(struct set_part *p, const struct set_record *set)
{
    if (set->flags & SET_IS_DELETED)
        return;
    if (set->coding.replicas != 0 || set_record_is_coded(set))
        p->set.replicas = set_coding_replicas(&set->coding, set->replication);
    p->set.shard_sets = p->listed_pointers;
    for (uint32_t i = 0; i < SET_SHARD_SETS_MAX; i++) {
        if (set->coding.ids[i] == 0)
            continue;
        dfs_pb__listed_shard_set__init(&p->listed[i]);
        p->listed[i].id = set->coding.ids[i];
        p->listed[i].state = set->coding.states[i];
        p->listed_pointers[p->set.n_shard_sets++] = &p->listed[i];
    }
}

/* Call it while the members are still locations. */
static void advise_source(const struct controller *controller, DfsPb__ReplicaSet *set)
{
    uint32_t location = controller->watch.source != NULL ? controller->watch.source(controller->watch.arg, set->volume_id) : 0;

    for (uint32_t i = 0; i < set->n_in_sync; i++)
        if (set->in_sync[i] == location)
            set->source = i + 1;
}

static void add_set(struct controller *controller, struct update *l, const struct set_record *set)
{
    struct set_part *p = CONTAINER_OF(l->message.sets[l->message.n_sets], struct set_part, set);
    const struct topo_volume *v = topology_find(controller->topology, set->volume_id);

    l->message.n_sets++;
    dfs_pb__replica_set__init(&p->set);
    p->set.volume_id = set->volume_id;
    p->set.generation = set->generation;
    p->set.unmanaged = (set->flags & SET_IS_UNMANAGED) != 0;
    p->set.awaits = set_record_count(set, ROLE_EXPECTED) > 0;
    p->set.may_degrade = (set->flags & SET_MAY_DEGRADE) != 0;
    add_coding(p, set);
    p->set.in_sync = p->members;
    p->set.n_in_sync = add_members(l, set, ROLE_FULL, p->set.in_sync);
    /* Extra replicas get no writes, so they must forward. */
    if (p->set.unmanaged && (set->flags & SET_WAS_MANAGED) && (set->replication != 0 || p->set.replicas > 1))
        p->set.n_in_sync = min_u64(p->set.n_in_sync, set_coding_replicas(&set->coding, set->replication));
    p->set.backfilling = p->members + p->set.n_in_sync;
    p->set.n_backfilling = add_members(l, set, ROLE_BACKFILLING, p->set.backfilling);
    if (p->set.n_backfilling == 0 || v == NULL || topo_volume_named(v) == 0)
        return;
    advise_source(controller, &p->set);
    dfs_pb__volume_kind__init(&p->kind);
    p->kind.collection = v->layout->collection;
    p->kind.replica_placement = set->replication;
    p->kind.ttl = ttl_to_u32(v->layout->ttl);
    p->kind.version = v->version;
    p->set.kind = &p->kind;
}

static bool is_holder(const struct session *session, const struct shard_record *r)
{
    for (uint32_t i = 0; session != NULL && i < r->count; i++)
        if (soft_state_location(session->controller, r->holders[i].location)->owner == session)
            return true;
    return false;
}

static void add_shard_set(struct controller *controller, struct update *l, const struct shard_record *r)
{
    DfsPb__ShardSet *m =
        ARRAY_RESERVE(l->message.shard_sets, l->shard_set_cap, (uint32_t)l->message.n_shard_sets + 1) ? malloc(sizeof *m) : NULL;

    l->failed |= m == NULL;
    if (m == NULL)
        return;
    l->message.shard_sets[l->message.n_shard_sets++] = m;
    dfs_pb__shard_set__init(m);
    m->id = r->id;
    m->volume_id = r->volume_id;
    m->generation = r->generation;
    m->data_shards = r->data_shards;
    m->parity_shards = r->parity_shards;
    m->shard_bytes = r->shard_bytes;
    m->deleted = (r->flags & SHARD_SET_IS_DELETED) != 0;
    m->encoder_uuid = pb_text(r->encoder != 0 ? controller->fsm->locations[r->encoder - 1].uuid : "");
    m->verifier_uuid = pb_text(r->verifier != 0 ? controller->fsm->locations[r->verifier - 1].uuid : "");
    m->holders = new_array(l, r->count, sizeof(DfsPb__Holder));
    for (const struct shard_holder *h = r->holders; m->holders != NULL && h < r->holders + r->count; h++) {
        DfsPb__Holder *holder = m->holders[m->n_holders++];

        dfs_pb__holder__init(holder);
        holder->shard = h->shard;
        holder->location = h->location; /* an index later */
        holder->role = h->role;
        l->failed |= !id_list_add(&l->locations, h->location);
    }
}

/* A replica keeps the last holders of a deleted shard set, for its running downloads. */
static void add_shard_sets(struct controller *controller, struct update *l)
{
    id_list_tidy(&l->shard_volumes);
    for (uint32_t i = 0; i < l->shard_volumes.count; i++)
        for (struct shard_record r = {0}; fsm_shards_next(&controller->fsm->shards, l->shard_volumes.ids[i], r.id, &r);)
            if (!(r.flags & SHARD_SET_IS_DELETED) || is_holder(l->to, &r))
                add_shard_set(controller, l, &r);
}

static void describe_location(struct controller *controller, uint32_t number, DfsPb__Location *out)
{
    const struct fsm_location *location = &controller->fsm->locations[number - 1];
    struct data_node *n = topology_node_at(controller->topology, bytes_str(location->server));

    dfs_pb__location__init(out);
    out->uuid = pb_text(location->uuid);
    out->url = pb_text(location->server);
    out->stopped = controller->rules && (soft_state_location_state(controller, number) & LOCATION_STOPPED) != 0;
    if (n == NULL || !(n->up || n->away))
        return;
    out->public_url = n->public_url;
    out->data_center = n->data_center;
    out->grpc_port = n->addr.grpc_port;
    out->is_legacy = !n->keeps_sets;
}

static void add_locations(struct controller *controller, struct update *l)
{
    id_list_tidy(&l->locations);
    l->message.locations = new_array(l, l->locations.count, sizeof(DfsPb__Location));
    if (l->failed)
        return;
    for (; l->message.n_locations < l->locations.count; l->message.n_locations++)
        describe_location(controller, l->locations.ids[l->message.n_locations], l->message.locations[l->message.n_locations]);
    for (size_t i = 0; i < l->message.n_sets; i++) {
        DfsPb__ReplicaSet *set = l->message.sets[i];

        for (size_t at = 0; at < set->n_in_sync + set->n_backfilling; at++)
            set->in_sync[at] = id_list_position(&l->locations, set->in_sync[at]);
    }
    for (size_t i = 0; i < l->message.n_shard_sets; i++) {
        DfsPb__ShardSet *set = l->message.shard_sets[i];

        for (size_t at = 0; at < set->n_holders; at++)
            set->holders[at]->location = id_list_position(&l->locations, set->holders[at]->location);
    }
}

/* Adds the published sets among those, sends the message, and releases it. */
static int send_update(struct controller *controller, struct update *l, const uint32_t *volume_ids, uint32_t count,
                       struct grpc_call *call)
{
    struct set_record set;
    int rc;

    l->message.sets = new_array(l, count, sizeof(struct set_part));
    for (uint32_t i = 0; !l->failed && i < count; i++)
        if (fsm_sets_find(&controller->fsm->sets, volume_ids[i], &set) && (set.flags & SET_IS_PUBLISHED))
            add_set(controller, l, &set);
    for (uint32_t i = 0; i < count && controller->fsm->shards.count > 0; i++)
        l->failed |= !id_list_add(&l->shard_volumes, volume_ids[i]);
    add_shard_sets(controller, l);
    add_locations(controller, l);
    rc = l->failed ? DFS_ENOMEM : grpc_call_send(call, &l->message.base);
    free(l->message.sets);
    free(l->message.locations);
    free(l->message.orders);
    for (size_t i = 0; i < l->message.n_shard_sets; i++) {
        free(l->message.shard_sets[i]->holders);
        free(l->message.shard_sets[i]);
    }
    free(l->message.shard_sets);
    free(l->message.shard_removals);
    free(l->message.shard_restores);
    id_list_release(&l->locations);
    id_list_release(&l->shard_volumes);
    return rc;
}

void updates_reply(struct controller *controller, struct grpc_call *call, const struct id_list *volume_ids)
{
    struct update l = {.message = DFS_PB__SET_UPDATE__INIT};

    grpc_call_finish(call, grpc_status_from_err(send_update(controller, &l, volume_ids->ids, volume_ids->count, call)), NULL);
}

/* ---- what is due ---- */

void updates_wake(struct session *session)
{
    if (session->stream == NULL || session->due)
        return;
    session->due = true;
    SLIST_INSERT_HEAD(&session->controller->due, session, next_due);
    soft_state_wake(session->controller);
}

static void queue(struct session *session, struct id_list *l, uint32_t id)
{
    if (session->stream != NULL && (l->count == 0 || l->ids[l->count - 1] != id))
        session->overflowed |= !id_list_add(l, id);
    updates_wake(session);
}

/* The first role, in the order of the enum, that one of the server's directories has. */
static enum replica_role role_of_server(const struct session *session, const struct set_record *set)
{
    enum replica_role role = ROLE_OUTSIDE;

    for (uint32_t i = 0; i < session->location_count; i++)
        role = (enum replica_role)min_u64(role, set_record_role(set, session->locations[i]));
    return role;
}

/* A replica without a set may still join an unmanaged or deleted set, so it is not told that it is not a member. */
static bool affects(const struct session *session, const struct replica_note *note, const struct set_record *set)
{
    enum replica_role role = set->flags & SET_IS_DELETED ? ROLE_OUTSIDE : role_of_server(session, set);

    if (note != NULL && note->report.generation > set->generation)
        return false;
    if (note != NULL && note->report.state == DFS_PB__REPLICA_STATE__REPLICA_DELETED)
        return role == ROLE_BACKFILLING && note->report.generation < set->generation; /* it has yet to create the new replica */
    if (note != NULL && note->report.generation == set->generation)
        return !(set->flags & SET_IS_DELETED) && !replica_report_is_for(&note->report, set);
    if (role <= ROLE_BACKFILLING)
        return true;
    if (note != NULL && (set->flags & SET_WAS_MANAGED) && note->dir < session->location_count &&
        session->controller->fsm->locations[session->locations[note->dir] - 1].use != LOCATION_IN_USE)
        return true; /* the source of a local move, in a directory that could store no set */
    if (note != NULL && replica_report_says_switched(&note->report))
        return true; /* its target, which may be outdated */
    return note != NULL && (note->report.generation != 0 || note->retiring || !(set->flags & (SET_IS_UNMANAGED | SET_IS_DELETED)));
}

void updates_add_set(struct session *session, uint32_t volume_id)
{
    struct set_record set;

    if (session->briefed && fsm_sets_find(&session->controller->fsm->sets, volume_id, &set) && (set.flags & SET_IS_PUBLISHED) &&
        affects(session, soft_state_find(session, volume_id), &set))
        queue(session, &session->sets, volume_id);
}

void updates_add_shard_volume(struct session *session, uint32_t volume_id)
{
    if (session != NULL && session->briefed &&
        fsm_shards_next_volume(&session->controller->fsm->shards, volume_id - 1) == volume_id)
        queue(session, &session->shard_volumes, volume_id);
}

void updates_add_shard_set(struct controller *controller, const struct shard_record *r)
{
    for (uint32_t i = 0; i < r->count; i++)
        updates_add_shard_volume(soft_state_location(controller, r->holders[i].location)->owner, r->volume_id);
    for (const struct replica_note *note = soft_state_first(controller, r->volume_id); note != NULL; note = note->next)
        updates_add_shard_volume(note->session, r->volume_id);
}

void updates_add_removal(struct session *session, const struct shard_record *r, uint32_t shard, uint32_t dir)
{
    DfsPb__ShardRemoval m = DFS_PB__SHARD_REMOVAL__INIT;

    m.shard_set_id = r->id;
    m.generation = r->generation;
    m.shard = shard;
    m.dir_index = dir;
    m.retain = r->flags == SHARD_SET_IS_DELETED;
    if (ARRAY_RESERVE(session->removals, session->removal_cap, session->removal_count + 1))
        session->removals[session->removal_count++] = m;
    else
        session->overflowed = true;
    updates_wake(session);
}

void updates_add_restore(struct controller *controller, uint32_t volume_id, uint64_t id)
{
    DfsPb__ShardRestore m = DFS_PB__SHARD_RESTORE__INIT;

    m.shard_set_id = id;
    m.volume_id = volume_id;
    TOPOLOGY_FOREACH_NODE (n, controller->topology) {
        struct session *session = n->session;

        if (!controller_sees_live(n) ||
            !ARRAY_RESERVE(session->restores, session->restore_cap, session->restore_count + 1)) /* it is repeated */
            continue;
        session->restores[session->restore_count++] = m;
        updates_wake(session);
    }
}

void updates_add_order(struct replica_note *note, DfsPb__OrderKind kind, uint32_t generation)
{
    if (note->order == kind && note->order_generation == generation)
        return;
    note->order = (uint8_t)kind;
    note->order_generation = generation;
    if (kind == DFS_PB__ORDER_KIND__ORDER_NONE)
        return;
    updates_add_set(note->session, note->volume_id);
    queue(note->session, &note->session->orders, note->volume_id);
}

/* Replicas read from a holder, and so do the other holders when they rebuild or repair. */
static void add_holder_location(struct controller *controller, uint32_t volume_id, uint32_t location)
{
    for (struct replica_note *note = soft_state_first(controller, volume_id); note != NULL; note = note->next)
        queue(note->session, &note->session->moved, location);
    for (struct shard_record r = {0}; fsm_shards_next(&controller->fsm->shards, volume_id, r.id, &r);)
        for (uint32_t i = 0; i < r.count; i++) {
            struct session *session = soft_state_location(controller, r.holders[i].location)->owner;

            if (session != NULL)
                queue(session, &session->moved, location);
        }
}

void updates_add_location(struct controller *controller, uint32_t location)
{
    const struct id_list *volumes = &soft_state_location(controller, location)->volumes;

    for (uint32_t i = 0; i < volumes->count; i++)
        for (struct replica_note *note = soft_state_first(controller, volumes->ids[i]); note != NULL; note = note->next)
            queue(note->session, &note->session->moved, location);
    volumes = &soft_state_location(controller, location)->shard_volumes;
    for (uint32_t i = 0; i < volumes->count; i++)
        add_holder_location(controller, volumes->ids[i], location);
}

void updates_add_server(struct session *session)
{
    for (uint32_t i = 0; i < session->location_count; i++)
        updates_add_location(session->controller, session->locations[i]);
}

/* Addresses may have changed while it was offline, without a new generation. */
static void brief(struct session *session)
{
    struct set_record set;

    session->briefed = true;
    for (const struct replica_note *note = LIST_FIRST(&session->notes); note != NULL; note = LIST_NEXT(note, entry)) {
        updates_add_set(session, note->volume_id);
        updates_add_shard_volume(session, note->volume_id);
        fsm_sets_find(&session->controller->fsm->sets, note->volume_id, &set);
        for (uint32_t i = 0; i < set.count && (set.flags & SET_IS_PUBLISHED); i++)
            queue(session, &session->moved, set.members[i].location);
    }
    for (uint32_t i = 0; i < session->location_count; i++) {
        const struct id_list *volumes = &soft_state_location(session->controller, session->locations[i])->volumes;

        for (uint32_t at = 0; at < volumes->count; at++)
            updates_add_set(session, volumes->ids[at]);
        volumes = &soft_state_location(session->controller, session->locations[i])->shard_volumes;
        for (uint32_t at = 0; at < volumes->count; at++)
            updates_add_shard_volume(session, volumes->ids[at]);
    }
}

void updates_clear(struct session *session)
{
    id_list_release(&session->sets);
    id_list_release(&session->orders);
    id_list_release(&session->moved);
    id_list_release(&session->shard_volumes);
    free(session->removals);
    free(session->restores);
    session->removals = NULL;
    session->restores = NULL;
    session->removal_count = session->removal_cap = session->restore_count = session->restore_cap = 0;
}

/* ---- the lease ---- */

static bool may_grant_lease(struct session *session)
{
    struct controller *controller = session->controller;

    if (session->heartbeat == session->acked_heartbeat || !session->listed || session->silent || session->owes_step_down ||
        controller->short_of_memory || (controller->rules && !session->briefed))
        return false;
    for (uint32_t i = 0; i < session->location_count; i++)
        if (soft_state_location(controller, session->locations[i])->outs > 0)
            return false;
    return raft_cluster_is_confirmed(controller->raft);
}

static void grant_lease(struct session *session, DfsPb__SetUpdate *message)
{
    CHECK(session->sets.count == 0 && !session->overflowed);
    for (uint32_t i = 0; i < session->location_count; i++) {
        struct location_note *p = soft_state_location(session->controller, session->locations[i]);

        CHECK(p->outs == 0 && p->left == session->leaving);
        p->promised_ms = clock_mono_ms() + LEASE_GRACE_MS;
    }
    message->acked_heartbeat = session->acked_heartbeat = session->heartbeat;
    message->in_force = session->controller->rules;
    message->min_replicas = session->controller->fsm->min_replicas;
    struct clock_reading reading = cluster_clock_reading();

    message->time_ns = reading.time_ns;
    message->expiry_ns = reading.expiry_ns;
    message->time_is_agreed = reading.is_agreed;
    message->time_behind_ns = reading.behind_ns;
    message->time_ahead_ns = reading.ahead_ns;
}

/* A source that cannot be written keeps its files, without a generation.  Only its peers, or the drain, tell them from files that
 * an operator has put there (may_join() in rules.c). */
static void describe_move(const struct replica_note *note, DfsPb__ReplicaOrder *order)
{
    const struct session *session = note->session;
    const struct fsm *fsm = session->controller->fsm;
    struct set_record set;

    order->move_id = note->move_id;
    if (note->order != DFS_PB__ORDER_KIND__ORDER_MOVE || note->dir >= session->location_count)
        return;
    fsm_sets_find(&fsm->sets, note->volume_id, &set);
    order->to_uuid = pb_text(fsm->locations[note->move_to - 1].uuid);
    order->source_may_remain =
        !(set.flags & SET_IS_UNMANAGED) || fsm->locations[session->locations[note->dir] - 1].use != LOCATION_IN_USE;
}

/* The server chooses the directory of a new volume, so it must know the drained ones. */
static void add_draining_dirs(const struct session *session, DfsPb__SetUpdate *message, char *uuids[DATA_NODE_UUIDS_MAX])
{
    message->draining_uuids = uuids;
    for (uint32_t i = 0; i < session->location_count; i++) {
        const struct fsm_location *location = &session->controller->fsm->locations[session->locations[i] - 1];

        if (fsm_location_disk_drains(location))
            uuids[message->n_draining_uuids++] = pb_text(location->uuid);
    }
}

struct space_order {
    DfsPb__SpaceOrder message;
    char *uuids[DATA_NODE_UUIDS_MAX];
    uint64_t room_bytes[DATA_NODE_UUIDS_MAX];
    protobuf_c_boolean keeps_undo[DATA_NODE_UUIDS_MAX];
};

static DfsPb__SpaceOrder *fill_space_order(const struct session *session, struct space_order *storage)
{
    struct controller *controller = session->controller;
    DfsPb__SpaceOrder *m = &storage->message;

    dfs_pb__space_order__init(m);
    m->uuids = storage->uuids;
    m->room_bytes = storage->room_bytes;
    m->keeps_undo = storage->keeps_undo;
    for (uint32_t i = 0; session->node != NULL && i < session->node->uuid_count; i++) {
        uint64_t bytes = room_requested_bytes(&session->node->uuids[i], loop_now_ms(controller->loop));

        if (bytes == 0)
            continue;
        m->uuids[m->n_uuids++] = session->node->uuids[i].text;
        m->room_bytes[m->n_room_bytes++] = bytes;
        m->keeps_undo[m->n_keeps_undo++] = session->node->uuids[i].request_keeps_undo;
    }
    if (controller->unavailable_epoch == controller->leader_epoch) {
        m->unavailable = controller->unavailable.ids;
        m->n_unavailable = controller->unavailable.count;
        m->lists_all = controller->unavailable.is_complete;
    }
    return m;
}

static void add_orders(struct session *session, struct update *l)
{
    size_t count = min_u64(session->orders.count, UPDATE_SETS_MAX);

    l->message.orders = new_array(l, count, sizeof(DfsPb__ReplicaOrder));
    for (size_t i = 0; !l->failed && i < count; i++) {
        const struct replica_note *note = soft_state_find(session, session->orders.ids[--session->orders.count]);
        DfsPb__ReplicaOrder *order = l->message.orders[l->message.n_orders];

        if (note == NULL || note->order == DFS_PB__ORDER_KIND__ORDER_NONE)
            continue;
        dfs_pb__replica_order__init(order);
        order->volume_id = note->volume_id;
        order->generation = note->order_generation;
        order->kind = note->order;
        describe_move(note, order);
        l->message.n_orders++;
    }
}

static void add_removals(struct session *session, struct update *l)
{
    size_t count = min_u64(session->removal_count, UPDATE_SETS_MAX);

    l->message.shard_removals = new_array(l, count, sizeof(DfsPb__ShardRemoval));
    while (!l->failed && l->message.n_shard_removals < count)
        *l->message.shard_removals[l->message.n_shard_removals++] = session->removals[--session->removal_count];
}

static void add_restores(struct session *session, struct update *l)
{
    size_t count = min_u64(session->restore_count, UPDATE_SETS_MAX);

    l->message.shard_restores = new_array(l, count, sizeof(DfsPb__ShardRestore));
    while (!l->failed && l->message.n_shard_restores < count)
        *l->message.shard_restores[l->message.n_shard_restores++] = session->restores[--session->restore_count];
}

static uint32_t count_queued(const struct session *session)
{
    return session->sets.count + session->shard_volumes.count + session->orders.count + session->removal_count +
           session->restore_count;
}

/* Orders follow the sets that they refer to, and the heartbeat response comes last. */
static int send_next(struct session *session)
{
    struct space_order space;
    struct update l = {.message = DFS_PB__SET_UPDATE__INIT, .to = session, .locations = session->moved};
    uint32_t count = (uint32_t)min_u64(session->sets.count, UPDATE_SETS_MAX);
    char shown[FENCING_TOKEN_TEXT_MAX] = "", *draining[DATA_NODE_UUIDS_MAX];
    struct fencing_token fencing_token;

    if (!session->greeted && master_fencing_token(session->controller->self, &fencing_token) == 0)
        fencing_token_format(&fencing_token, shown);
    l.message.fencing_token = shown;
    session->greeted = true;
    session->moved = (struct id_list){0};
    session->sets.count -= count;
    while (session->shard_volumes.count > 0 && count + l.shard_volumes.count < UPDATE_SETS_MAX && !l.failed)
        l.failed = !id_list_add(&l.shard_volumes, session->shard_volumes.ids[--session->shard_volumes.count]);
    if (session->sets.count + session->shard_volumes.count == 0) {
        add_orders(session, &l);
        add_removals(session, &l);
        add_restores(session, &l);
    }
    if (count_queued(session) == 0 && may_grant_lease(session)) {
        grant_lease(session, &l.message);
        add_draining_dirs(session, &l.message, draining);
        l.message.space = fill_space_order(session, &space);
    }
    return send_update(session->controller, &l, count > 0 ? session->sets.ids + session->sets.count : NULL, count, session->stream);
}

static void send_all(struct session *session)
{
    if (session->listed && session->location_count > 0 && !session->briefed)
        brief(session);
    id_list_tidy(&session->sets);
    id_list_tidy(&session->shard_volumes);
    while (!session->overflowed && (count_queued(session) + session->moved.count > 0 || may_grant_lease(session)))
        session->overflowed = send_next(session) != 0;
    updates_clear(session);
    if (session->overflowed) /* it reconnects, and is sent everything */
        grpc_call_cancel(session->stream);
}

void updates_send(struct controller *controller)
{
    struct session *session;

    while ((session = SLIST_FIRST(&controller->due)) != NULL) {
        SLIST_REMOVE_HEAD(&controller->due, next_due);
        if (session->stream != NULL)
            send_all(session);
        session->due = false;
    }
}
