/* Makes the two copies of a pair equal: first by what came since they were, then by the buckets that still differ. */
#ifndef DFS_VOLUME_REPAIR_RECONCILE_H
#define DFS_VOLUME_REPAIR_RECONCILE_H

#include "volume/repair/pair.h"

/* Goes on from a digest_compare_at_watermark() that has closed a cut and said `equal`.  0: their digests are equal as of a cut
 * behind all that was merged.  After two errors they differ, but this copy has all that it can get: DFS_ECORRUPT, no row decides
 * the rest; DFS_EDENIED, the sister does not take it.  Other errors: pair.h. */
int reconcile_replicas(struct pair *p, bool equal);

#endif
