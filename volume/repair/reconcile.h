/* Makes the two replicas of a pair equal: first by the records written since they last were, then by the buckets that differ. */
#ifndef DFS_VOLUME_REPAIR_RECONCILE_H
#define DFS_VOLUME_REPAIR_RECONCILE_H

#include "volume/repair/pair.h"

/* Continues from a digest_compare_at_watermark() that closed a watermark and returned `equal`. Returns 0 when the digests are
 * equal at a watermark after everything merged. Two errors mean that they still differ, but the local replica has all it can
 * get: DFS_ECORRUPT (the index entries cannot decide the rest) and DFS_EDENIED (the peer rejects it). Others: pair.h. */
int reconcile_replicas(struct pair *p, bool equal);

#endif
