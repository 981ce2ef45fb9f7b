/* Places a volume of a journal collection on full disks.  A journal needs a volume to free space, and in an outage all
 * that it has may lack replicas.  Runs on the master's loop. */
#ifndef DFS_MASTER_GROWTH_RESERVE_PLACEMENT_H
#define DFS_MASTER_GROWTH_RESERVE_PLACEMENT_H

#include "master/growth/volume_growth.h"

/* For when no other placement is left.  Returns false unless the layout is of journals, a server is down, none of the
 * layout's volumes can use the reserve, and enough servers lack nothing but space.  The result may be degraded. */
bool volume_growth_place_in_reserve(struct grower *g, struct volume_layout *l, const struct placement_filter *f,
                                    struct data_node *out[GROWTH_REPLICAS_MAX], uint32_t *count);

#endif
