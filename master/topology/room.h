/* The masters' one account of space: the room of a file system, of a server and of a placement, and what a copy may
 * take of it (net/cluster/SPACE.md).  It is as old as the last heartbeats, so only the volume server decides whether a
 * write fits.  Runs on the master's loop. */
#ifndef DFS_MASTER_TOPOLOGY_ROOM_H
#define DFS_MASTER_TOPOLOGY_ROOM_H

#include "master/topology/disk_report.h"
#include "master/topology/topology.h"
#include "net/cluster/collection_room.h"
#include "net/cluster/min_replicas.h"

/* The room of the directory's file system, whatever its slots.  With keeps_floor, the reserve is at least what the
 * collections of gateways leave (space_floor.h). */
struct collection_room room_of_disk(const struct data_node *n, const struct disk_report *d, bool keeps_floor);
/* The sum over the server's file systems that take new data of that type, which may be DISK_TYPE_ANY. */
struct collection_room room_of_node(const struct data_node *n, uint8_t disk_type, bool keeps_floor);

struct room_query {
    struct replica_placement placement;
    uint8_t disk_type;
    enum collection_role role;
    bool ignores_slots;
    enum min_replicas min_replicas;
    uint64_t heard_since_ms; /* a server that is down counts if its last heartbeat is not older */
    bool obeys_spill_limit;  /* only for policy_room.c */
};

/* How much more can be stored with all replicas.  If that is nothing, but writes can do with fewer, it is their room.
 * Zeroed if no such disk is known, or if out of memory.  Sorts all servers. */
struct collection_room room_of_placement(const struct topology *t, const struct room_query *q);

/* What background work wants to store in one directory. */
struct room_claim {
    uint64_t bytes;
    double clients_share; /* of the capacity, which it must leave */
    bool keeps_floor;
};

/* The room above its own reserve that a directory needs for the claim.  d is NULL if its server sends no reports. */
double room_needed_bytes(const struct disk_report *d, struct room_claim claim);
/* The garbage and the quarantine that the file system of d, which may be NULL, releases on request. */
uint64_t room_releasable_bytes(const struct data_node *n, const struct disk_report *d);
/* Asks the server to release space until that directory has so much room.  The request ends after a few seconds. */
void room_request(struct node_uuid *dir, double room_bytes, uint64_t now_ms);
/* Asks the servers to release so many bytes of the placement's garbage and quarantine, each in proportion to what it has,
 * but nothing that undo needs.  These requests yield to those above. */
void room_request_for_clone(struct topology *t, const struct room_query *q, uint64_t bytes, uint64_t now_ms);
/* The room that is requested of the directory at present, or 0. */
uint64_t room_requested_bytes(const struct node_uuid *dir, uint64_t now_ms);

#endif
