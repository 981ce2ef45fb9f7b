/* Volumes that a server reports, but that are not replicas of the volume known by that id: their collection, ttl or replication
 * differs, or there are enough replicas and the server does not belong to the cluster.  Kept per server, for the log and the
 * status.
 * Runs on the master's loop. */
#ifndef DFS_MASTER_TOPOLOGY_REJECTED_REPLICA_H
#define DFS_MASTER_TOPOLOGY_REJECTED_REPLICA_H

#include <stdint.h>

#include "needle/bytes.h"
#include "needle/replica_placement.h"
#include "needle/ttl.h"

/* The number that is remembered and reported per server. */
#define REJECTED_REPLICAS_MAX     1024u
#define REJECTED_REPLICA_TEXT_MAX 512

struct rejected_replica {
    uint32_t id;
    uint64_t seen_seq; /* of its server */
    struct replica_placement placement;
    struct ttl ttl;
    char *collection;
};

struct rejected_replicas {
    struct rejected_replica *v;
    uint32_t count, cap;
};

/* Records it as of that heartbeat.  Returns true if it is new, and should be logged. */
bool rejected_replicas_add(struct rejected_replicas *r, uint32_t id, struct bytes collection, struct replica_placement placement,
                           struct ttl ttl, uint64_t heartbeat);
struct rejected_replica *rejected_replicas_find(const struct rejected_replicas *r, uint32_t id);
void rejected_replicas_remove(struct rejected_replicas *r, uint32_t id);
/* Drops those that no full heartbeat after that one has listed. */
void rejected_replicas_forget_before(struct rejected_replicas *r, uint64_t heartbeat);
bool rejected_replicas_in_collection(const struct rejected_replicas *r, const char *collection);
void rejected_replicas_clear(struct rejected_replicas *r);

/* A message that describes it and says what to do. */
void rejected_replica_text(const struct rejected_replica *c, char out[REJECTED_REPLICA_TEXT_MAX]);

#endif
