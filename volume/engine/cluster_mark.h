/* What a data folder knows of the cluster that it belongs to. */
#ifndef DFS_VOLUME_ENGINE_CLUSTER_MARK_H
#define DFS_VOLUME_ENGINE_CLUSTER_MARK_H

#include <stdint.h>

#include "net/cluster/uuid.h"

struct cluster_mark {
    char id[UUID_BYTES + 1]; /* "": none yet */
    uint32_t volume_id;      /* the greatest that the master had handed out */
    uint64_t term;           /* the greatest that a leader has named; 0 = none */
};

#endif
