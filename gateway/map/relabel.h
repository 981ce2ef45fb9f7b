/* Changes the label in the manifest of an open map.  The journal client's loop. */
#ifndef DFS_GATEWAY_MAP_RELABEL_H
#define DFS_GATEWAY_MAP_RELABEL_H

#include "gateway/map/map.h"

/* Copies a label of 1 to MAP_LABEL_MAX bytes, and starts a checkpoint unless the map has that label already.  A crash before the
 * commit loses the change. */
void map_set_label(struct map *m, struct bytes label);
/* The label, valid until the next change.  p == NULL while a change is not committed. */
struct bytes map_committed_label(const struct map *m);

#endif
