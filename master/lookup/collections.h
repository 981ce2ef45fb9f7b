/* Which collections exist, and what they are called.  Runs on the master's loop. */
#ifndef DFS_MASTER_LOOKUP_COLLECTIONS_H
#define DFS_MASTER_LOOKUP_COLLECTIONS_H

#include "master/topology/volume_layout.h"

struct collection_totals;
struct lookups;

/* Finds a collection that has volumes, whatever characters its name has, and the name's text.  DFS_EINVAL: no collection can be
 * called so; DFS_ENOTFOUND; DFS_EAGAIN instead while lookup_may_miss(), with the text; DFS_EUNAVAILABLE, also with the text: all
 * its volumes are offline. */
int collection_find(struct lookups *lookups, struct bytes name, char text[COLLECTION_NAME_MAX + 1]);
/* Whether the layout is to be listed: it has volumes, even if their servers are down. */
bool collection_layout_exists(const struct lookups *lookups, struct volume_layout *l);

/* The fsm_collection_hash() of that collection, which is computed once. */
uint64_t collection_totals_hash(struct collection_totals *totals);
/* The fsm_collection_hash() of the layout's collection, which is computed once. */
uint64_t collection_hash_of(const struct volume_layout *l);
/* The name that the log knows only by this fsm_collection_hash(), valid for the current step of the loop.  NULL: no server has
 * reported it since this master started, and it has no policy. */
const char *collection_name_of(struct lookups *lookups, uint64_t hash);

#endif
