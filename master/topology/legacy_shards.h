/* The shards of volumes that SeaweedFS has erasure-coded, as each server lists them in its heartbeats.  A server keeps its list
 * while it is down, so that lookups can tell an unavailable volume from one that does not exist.  Runs on the master's loop. */
#ifndef DFS_MASTER_TOPOLOGY_LEGACY_SHARDS_H
#define DFS_MASTER_TOPOLOGY_LEGACY_SHARDS_H

#include "master/topology/topology.h"
#include "net/pb/master.pb-c.h"

/* What one server has of one volume. */
struct legacy_holding {
    uint32_t volume_id;
    uint32_t shards;                      /* a bit for each; 0 if it has only the index */
    const char *collection;               /* as text; valid as long as the server has any shards */
    uint64_t encoded_ns;                  /* 0 = unknown */
    bool held, closed;                    /* see VolumeEcShardInformationMessage */
    struct replica_placement replication; /* closed: the one that the replica is to get */
};

struct legacy_holdings {
    uint32_t count;
    struct legacy_holding v[]; /* by volume id */
};

/* Applies the heartbeat's lists, if it has any.  Returns whether anything has changed.  Without memory the server counts as not
 * having listed its shards, until its next list. */
bool legacy_shards_take(struct data_node *n, const MasterPb__Heartbeat *hb);
/* NULL if the server has nothing of that volume.  Valid until its next heartbeat. */
const struct legacy_holding *legacy_shards_find(const struct data_node *n, uint32_t volume_id);
/* Whether it has shards of a volume of the collection. */
bool legacy_shards_in_collection(const struct data_node *n, const char *collection);
/* Whether any server has, even one that is down. */
bool legacy_shards_anywhere(const struct topology *t, const char *collection);
/* The number of its shards. */
uint64_t legacy_shards_count(const struct data_node *n);

#endif
