/* Turns a collection's policy into a query for room, and keeps the recent results. */
#include "master/policy/policy_room.h"

#include <math.h>

#include "master/lookup.h"
#include "master/master.h"
#include "master/policy/spill_limit.h"

/* Without a type that a server has, assigns use one type after the other, or fail for another reason than space. */
static struct room_query query_for(const struct master_server *m, const char *collection, struct replica_placement rp)
{
    const struct collection_policy *policy = policy_find(m, collection);
    uint64_t now_ms = loop_now_ms(m->loop);
    uint8_t type;
    struct room_query q = {
        .placement = rp,
        .disk_type = DISK_TYPE_ANY,
        .role = topology_collection_role(&m->topology, collection),
        .is_derived = collection_is_derived(collection),
        .min_replicas = raft_cluster_fsm(m->raft)->min_replicas,
        .heard_since_ms = now_ms - min_u64(now_ms, MASTER_FORGET_SERVERS_MS),
        .obeys_spill_limit = !policy_sets(policy, POLICY_DISK),
    };

    if (policy_sets(policy, POLICY_REPLICATION))
        q.placement = policy->replication;
    if (policy_sets(policy, POLICY_DISK) && disk_types_find(&m->topology.disk_types, bytes_str(policy->disk), &type))
        q.disk_type = type;
    return q;
}

static bool is_same(const struct room_query *a, const struct room_query *b)
{
    return replica_placement_to_byte(a->placement) == replica_placement_to_byte(b->placement) && a->disk_type == b->disk_type &&
           a->role == b->role && a->is_derived == b->is_derived && a->obeys_spill_limit == b->obeys_spill_limit;
}

void policy_room_note_awaited(struct master_server *m, const struct awaited_room *awaited)
{
    m->policies.rooms.awaited = *awaited;
}

/* Room on servers that cannot take the waiting volumes is of no use to them, so they lack at least their own weight. */
static uint64_t awaited_bytes(const struct master_server *m, uint8_t disk_type, struct collection_room room)
{
    double clients_bytes = (double)room.capacity_bytes * m->options.client_room_percent / 100;
    double bytes = 0;

    for (uint8_t type = 0; type < DISK_TYPES_MAX; type++)
        if (disk_type_suits(type, disk_type))
            bytes += m->policies.rooms.awaited.bytes[type];
    if (bytes > 0)
        bytes += fmax(clients_bytes, (double)room.room_bytes);
    return (uint64_t)fmin(bytes, (double)room.capacity_bytes);
}

/* A server whose replicas are being rebuilt adds nothing to what can be written.  It still counts for the trash. */
static struct collection_room measure_room(const struct master_server *m, struct room_query q, uint64_t now_ms)
{
    struct collection_room room = room_of_placement(&m->topology, &q);
    uint64_t lost_before_ms = now_ms - min_u64(now_ms, m->options.repair_delay_ms);

    if (m->topology.nodes_away == 0 || lost_before_ms <= q.heard_since_ms)
        return room;
    q.heard_since_ms = lost_before_ms;
    struct collection_room remaining = room_of_placement(&m->topology, &q);

    room.usable_bytes = min_u64(room.usable_bytes, remaining.usable_bytes);
    room.free_bytes = min_u64(room.free_bytes, remaining.free_bytes);
    return room;
}

/* The sum over the types that are not barred.  They may share file systems, so it is at most the room of `all` types. */
static struct collection_room room_within(const struct master_server *m, struct room_query q, struct spill_limit limit,
                                          struct collection_room all, uint64_t now_ms)
{
    struct collection_room sum = {0};

    for (q.disk_type = 0; q.disk_type <= m->topology.disk_types.last; q.disk_type++) {
        if (spill_limit_bars(limit, q.disk_type))
            continue;
        struct collection_room room = measure_room(m, q, now_ms);

        sum.free_bytes = min_u64(sum.free_bytes + room.free_bytes, all.free_bytes);
        sum.room_bytes = min_u64(sum.room_bytes + room.room_bytes, all.room_bytes);
        sum.usable_bytes = min_u64(sum.usable_bytes + room.usable_bytes, all.usable_bytes);
        sum.cleaning_bytes = min_u64(sum.cleaning_bytes + room.cleaning_bytes, all.cleaning_bytes);
        sum.capacity_bytes = min_u64(sum.capacity_bytes + room.capacity_bytes, all.capacity_bytes);
        if (room.smallest_disk_bytes != 0 && (sum.smallest_disk_bytes == 0 || room.smallest_disk_bytes < sum.smallest_disk_bytes))
            sum.smallest_disk_bytes = room.smallest_disk_bytes;
    }
    return sum;
}

static struct collection_room room_for(struct master_server *m, struct room_query q)
{
    struct policy_room *kept = m->policies.rooms.kept, *oldest = kept;
    uint64_t now_ms = loop_now_ms(m->loop);

    for (struct policy_room *r = kept; r < kept + POLICY_ROOMS_KEPT; r++) {
        if (now_ms < r->until_ms && is_same(&r->query, &q))
            return r->room;
        if (r->until_ms < oldest->until_ms)
            oldest = r;
    }
    if (lookup_starting(m))
        return (struct collection_room){0};
    struct spill_limit limit = q.obeys_spill_limit ? spill_limit_of(m, q.role, q.placement) : (struct spill_limit){0};
    struct collection_room room = measure_room(m, q, now_ms);

    if (limit.barred_types != 0)
        room = room_within(m, q, limit, room, now_ms);
    room.awaited_bytes = awaited_bytes(m, limit.barred_types != 0 ? limit.home_type : q.disk_type, room);
    *oldest = (struct policy_room){q, room, now_ms + m->topology.node_count};
    return oldest->room;
}

struct collection_room policy_room_for_tables(struct master_server *m, const char *collection, struct replica_placement rp)
{
    struct room_query q = query_for(m, collection, rp);

    q.obeys_spill_limit = false;
    return room_for(m, q);
}

struct collection_room policy_room_with(struct master_server *m, const char *collection, struct replica_placement rp)
{
    const struct collection_policy *policy = policy_find(m, collection);
    struct collection_room room = room_for(m, query_for(m, collection, rp));

    if (policy_enforces(m, policy, POLICY_QUOTA)) {
        uint64_t left_bytes = policy->quota_bytes - min_u64(policy->quota_bytes, quota_usage(m, policy));

        room.usable_bytes = min_u64(room.usable_bytes, left_bytes);
        room.free_bytes = min_u64(room.free_bytes, left_bytes);
    }
    return room;
}

struct collection_room policy_room_of(struct master_server *m, const char *collection)
{
    return policy_room_with(m, collection, m->default_placement);
}

void policy_room_reclaim(struct master_server *m, const char *collection, uint64_t bytes)
{
    struct room_query q = query_for(m, collection, m->default_placement);

    room_request_for_clone(&m->topology, &q, bytes, loop_now_ms(m->loop));
}
