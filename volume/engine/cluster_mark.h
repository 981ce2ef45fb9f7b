/* Records which cluster a data directory belongs to, and the highest counters that the directory has seen from that cluster's
 * masters. Each directory stores this mark in its file dfs.cluster (location/location_cluster.c). */
#ifndef DFS_VOLUME_ENGINE_CLUSTER_MARK_H
#define DFS_VOLUME_ENGINE_CLUSTER_MARK_H

#include <stdint.h>

#include "net/cluster/uuid.h"

struct cluster_mark {
    char id[UUID_BYTES + 1]; /* the cluster's id; "" = the directory belongs to none yet */
    uint32_t volume_id;      /* highest volume id that the master had assigned */
    uint64_t term;           /* highest Raft election term seen from a leading master; 0 = none */
    uint32_t directories;    /* how many data directories the cluster had; 0 = not known */
};

#endif
