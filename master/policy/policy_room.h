/* The room of a collection under its policy.  Runs on the master's loop. */
#ifndef DFS_MASTER_POLICY_POLICY_ROOM_H
#define DFS_MASTER_POLICY_POLICY_ROOM_H

#include "master/topology/room.h"
#include "net/cluster/space_policy.h"

struct policies;

#define POLICY_ROOMS_KEPT 16u

/* The weight of the volumes whose repair or drain lacks nothing but space, by their disk type. */
struct awaited_room {
    double bytes[DISK_TYPES_MAX];
};

/* The last results.  Private; begins zeroed. */
struct policy_rooms {
    struct policy_room {
        struct room_query query;
        struct collection_room room;
        uint64_t until_ms;
    } kept[POLICY_ROOMS_KEPT];
    struct awaited_room awaited;
};

/* How much more the collection can store, with the replication and on the disk type that its policy or the defaults give.
 * A collection with a cold type has the room of both.
 * Zeroed while that is unknown.  A result is reused for a millisecond for each server, so calls are cheap on average. */
struct collection_room policy_room_of(struct policies *policies, const char *collection);
/* The same for a writer that asks for its own replication, which a policy overrides. */
struct collection_room policy_room_with(struct policies *policies, const char *collection, struct replica_placement rp);
/* The same for the tables of a partition, which may use any disk type unless the policy names one. */
struct collection_room policy_room_for_tables(struct policies *policies, const char *collection, struct replica_placement rp);
/* The space on the type that the policy names for new data, with all replicas and whatever the slots.  Garbage and the
 * quarantine count as room, because they are released first.  Zeroed while it is unknown. */
struct space_state policy_room_of_hot_type(struct policies *policies, const char *collection);
/* Whether the server has, or had when it went down, a disk of a type that the collection may use. */
bool policy_room_includes(const struct policies *policies, const char *collection, const struct data_node *n);
/* room_request_for_clone() for the placement of the collection. */
void policy_room_reclaim(struct policies *policies, const char *collection, uint64_t bytes);
/* The planner calls it after each round. */
void policy_room_note_awaited(struct policies *policies, const struct awaited_room *awaited);

#endif
