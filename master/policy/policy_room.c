/* Turns a collection's policy into a query for room, and keeps the recent results. */
#include "master/policy/policy_room.h"

#include <math.h>

#include "master/lookup/lookup.h"
#include "master/policy/policy.h"
#include "master/policy/spill_limit.h"
#include "master/policy/tiers.h"

/* Without a type that a server has, assigns use one type after the other, or fail for another reason than space. */
static struct room_query query_for(const struct policies *policies, const char *collection, struct replica_placement rp)
{
    const struct collection_policy *policy = policy_find(policies, collection);
    uint64_t now_ms = loop_now_ms(policies->loop);
    uint8_t type;
    struct room_query q = {
        .placement = rp,
        .disk_type = DISK_TYPE_ANY,
        .role = topology_collection_role(policies->topology, collection),
        .min_replicas = raft_cluster_fsm(policies->raft)->min_replicas,
        .heard_since_ms = now_ms - min_u64(now_ms, MASTER_FORGET_SERVERS_MS),
        .obeys_spill_limit = !policy_sets(policy, POLICY_DISK),
    };

    if (policy_sets(policy, POLICY_REPLICATION))
        q.placement = policy->replication;
    if (policy_sets(policy, POLICY_DISK) && disk_types_find(&policies->topology->disk_types, bytes_str(policy->disk), &type))
        q.disk_type = type;
    return q;
}

static bool is_same(const struct room_query *a, const struct room_query *b)
{
    return replica_placement_to_byte(a->placement) == replica_placement_to_byte(b->placement) && a->disk_type == b->disk_type &&
           a->role == b->role && a->obeys_spill_limit == b->obeys_spill_limit && a->ignores_slots == b->ignores_slots &&
           a->min_replicas == b->min_replicas;
}

void policy_room_note_awaited(struct policies *policies, const struct awaited_room *awaited)
{
    policies->rooms.awaited = *awaited;
}

/* Room on servers that cannot take the waiting volumes is of no use to them, so they lack at least their own weight. */
static uint64_t awaited_bytes(const struct policies *policies, uint8_t disk_type, struct collection_room room)
{
    double clients_bytes = (double)room.capacity_bytes * policies->self->options.client_room_percent / 100;
    double bytes = 0;

    for (uint8_t type = 0; type < DISK_TYPES_MAX; type++)
        if (disk_type_suits(type, disk_type))
            bytes += policies->rooms.awaited.bytes[type];
    if (bytes > 0)
        bytes += fmax(clients_bytes, (double)room.room_bytes);
    return (uint64_t)fmin(bytes, (double)room.capacity_bytes);
}

/* A server whose replicas are being rebuilt adds nothing to what can be written.  It still counts for the trash. */
static struct collection_room measure_room(const struct policies *policies, struct room_query q, uint64_t now_ms)
{
    struct collection_room room = room_of_placement(policies->topology, &q);
    uint64_t lost_before_ms = now_ms - min_u64(now_ms, policies->self->options.repair_delay_ms);

    if (policies->topology->nodes_away == 0 || lost_before_ms <= q.heard_since_ms)
        return room;
    q.heard_since_ms = lost_before_ms;
    struct collection_room remaining = room_of_placement(policies->topology, &q);

    room.usable_bytes = min_u64(room.usable_bytes, remaining.usable_bytes);
    room.free_bytes = min_u64(room.free_bytes, remaining.free_bytes);
    return room;
}

/* The sum over the types that are not barred.  They may share file systems, so it is at most the room of `all` types. */
static struct collection_room room_within(const struct policies *policies, struct room_query q, struct spill_limit limit,
                                          struct collection_room all, uint64_t now_ms)
{
    struct collection_room sum = {0};

    for (q.disk_type = 0; q.disk_type <= policies->topology->disk_types.last; q.disk_type++) {
        if (spill_limit_bars(limit, q.disk_type))
            continue;
        struct collection_room room = measure_room(policies, q, now_ms);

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

static struct collection_room room_for(struct policies *policies, struct room_query q)
{
    struct policy_room *kept = policies->rooms.kept, *oldest = kept;
    uint64_t now_ms = loop_now_ms(policies->loop);

    for (struct policy_room *r = kept; r < kept + POLICY_ROOMS_KEPT; r++) {
        if (now_ms < r->until_ms && is_same(&r->query, &q))
            return r->room;
        if (r->until_ms < oldest->until_ms)
            oldest = r;
    }
    if (lookup_starting(policies->lookups))
        return (struct collection_room){0};
    struct spill_limit limit = q.obeys_spill_limit ? spill_limit_of(policies, q.role, q.placement) : (struct spill_limit){0};
    struct collection_room room = measure_room(policies, q, now_ms);

    if (limit.barred_types != 0)
        room = room_within(policies, q, limit, room, now_ms);
    room.awaited_bytes = awaited_bytes(policies, limit.barred_types != 0 ? limit.home_type : q.disk_type, room);
    *oldest = (struct policy_room){q, room, now_ms + policies->topology->node_count};
    return oldest->room;
}

struct collection_room policy_room_for_tables(struct policies *policies, const char *collection, struct replica_placement rp)
{
    struct room_query q = query_for(policies, collection, rp);

    q.obeys_spill_limit = false;
    return room_for(policies, q);
}

/* Two types may share a file system, which counts once in the room of all types. */
static uint64_t sum_within(uint64_t hot_bytes, uint64_t cold_bytes, uint64_t all_bytes)
{
    return max_u64(max_u64(hot_bytes, cold_bytes), min_u64(hot_bytes + cold_bytes, all_bytes));
}

/* Volumes move from the hot type to make room there, but not back.  So the hot type's room is of no use to a repair
 * on the cold one.  Cleaners use the reserve of one type only. */
static struct collection_room tiered_room(struct policies *policies, struct room_query q, uint8_t cold_type)
{
    struct collection_room hot = room_for(policies, q);

    q.disk_type = cold_type;
    struct collection_room cold = room_for(policies, q);

    if (hot.smallest_disk_bytes == 0 || cold.smallest_disk_bytes == 0)
        return hot;
    q.disk_type = DISK_TYPE_ANY;
    struct collection_room all = room_for(policies, q);

    return (struct collection_room){
        .free_bytes = sum_within(hot.free_bytes, cold.free_bytes, all.free_bytes),
        .room_bytes = sum_within(hot.room_bytes, cold.room_bytes, all.room_bytes),
        .usable_bytes = sum_within(hot.usable_bytes, cold.usable_bytes, all.usable_bytes),
        .cleaning_bytes = sum_within(hot.cleaning_bytes, cold.free_bytes, all.cleaning_bytes),
        .awaited_bytes = cold.awaited_bytes != 0 ? cold.awaited_bytes + hot.room_bytes : hot.awaited_bytes,
        .capacity_bytes = sum_within(hot.capacity_bytes, cold.capacity_bytes, all.capacity_bytes),
        .smallest_disk_bytes = min_u64(hot.smallest_disk_bytes, cold.smallest_disk_bytes),
    };
}

struct collection_room policy_room_with(struct policies *policies, const char *collection, struct replica_placement rp)
{
    const struct collection_policy *policy = policy_find(policies, collection);
    struct room_query q = query_for(policies, collection, rp);
    uint8_t cold_type;
    bool is_tiered = cold_disk_type(policy, &policies->topology->disk_types, &cold_type);
    struct collection_room room = is_tiered ? tiered_room(policies, q, cold_type) : room_for(policies, q);

    if (policy_enforces(policies->topology, policy, POLICY_QUOTA)) {
        uint64_t left_bytes = policy->quota_bytes - min_u64(policy->quota_bytes, quota_usage(policies, policy));

        room.usable_bytes = min_u64(room.usable_bytes, left_bytes);
        room.free_bytes = min_u64(room.free_bytes, left_bytes);
    }
    return room;
}

struct collection_room policy_room_of(struct policies *policies, const char *collection)
{
    return policy_room_with(policies, collection, policies->self->default_placement);
}

struct space_state policy_room_of_hot_type(struct policies *policies, const char *collection)
{
    struct room_query q = query_for(policies, collection, policies->self->default_placement);

    if (q.disk_type == DISK_TYPE_ANY)
        return (struct space_state){0};
    q.ignores_slots = true;
    q.min_replicas = MIN_REPLICAS_ALL; /* otherwise the room would rise when a small server becomes full */
    struct collection_room room = room_for(policies, q);

    return (struct space_state){
        .room_bytes = room.usable_bytes, .capacity_bytes = room.capacity_bytes, .awaited_bytes = room.awaited_bytes};
}

bool policy_room_includes(const struct policies *policies, const char *collection, const struct data_node *n)
{
    uint8_t type = query_for(policies, collection, policies->self->default_placement).disk_type;

    if (type == DISK_TYPE_ANY || room_of_node(n, type, false).smallest_disk_bytes != 0)
        return true;
    if (!cold_disk_type(policy_find(policies, collection), &policies->topology->disk_types, &type))
        return false;
    return room_of_node(n, type, false).smallest_disk_bytes != 0;
}

void policy_room_reclaim(struct policies *policies, const char *collection, uint64_t bytes)
{
    struct room_query q = query_for(policies, collection, policies->self->default_placement);

    room_request_for_clone(policies->topology, &q, bytes, loop_now_ms(policies->loop));
    if (cold_disk_type(policy_find(policies, collection), &policies->topology->disk_types, &q.disk_type))
        room_request_for_clone(policies->topology, &q, bytes, loop_now_ms(policies->loop));
}
