/* Gives a new replica the stubs of its source, so that the backfill need not fetch their records from the shards. */
#ifndef DFS_VOLUME_REPAIR_SEED_H
#define DFS_VOLUME_REPAIR_SEED_H

#include "volume/repair/pair.h"

/* Whether the source is coded, and the local replica has neither a past nor most of the data. Call it after a comparison step. */
bool seed_is_worthwhile(const struct pair *p);
/* Converts the local replica to the source's shard set. It returns only DFS_EAGAIN or 0, because after any lasting failure the
 * backfill can still fetch whole records. */
int seed_replica(struct pair *p);

#endif
