/* The volumes without a replica in service.  The leader tells the servers, which then keep their quarantined replicas. */
#ifndef DFS_NET_CLUSTER_UNAVAILABLE_VOLUMES_H
#define DFS_NET_CLUSTER_UNAVAILABLE_VOLUMES_H

#include <stdint.h>

#define UNAVAILABLE_VOLUMES_MAX 256u

/* Zeroed, nothing is known. */
struct unavailable_volumes {
    uint32_t ids[UNAVAILABLE_VOLUMES_MAX];
    uint32_t count;
    bool is_complete;
};

/* A list that overflows is no longer complete. */
static inline void unavailable_volumes_add(struct unavailable_volumes *list, uint32_t volume_id)
{
    if (list->count < UNAVAILABLE_VOLUMES_MAX)
        list->ids[list->count++] = volume_id;
    else
        list->is_complete = false;
}

#endif
