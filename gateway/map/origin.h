/* Tells a holder whether it is the first to use its map.  The epoch cannot, because a holder may lose the journal before it has
 * written anything. */
#ifndef DFS_GATEWAY_MAP_ORIGIN_H
#define DFS_GATEWAY_MAP_ORIGIN_H

#include "gateway/map/map.h"

/* Whether a release after 0.6.0 has created the map, and no earlier holder has stored a record or a checkpoint.  For an open map,
 * on its loop. */
bool map_was_untouched(const struct map *m);

#endif
