/* Makes the two copies of a pair equal: first by what came since they were, then by the buckets that still differ. */
#ifndef DFS_VOLUME_MEND_LEVEL_H
#define DFS_VOLUME_MEND_LEVEL_H

#include "volume/mend/pair.h"

/* Goes on from a meet_at_cut() that has closed a cut and said `equal`.  0: their digests are equal as of a cut behind all that was
 * merged.  DFS_ECORRUPT: they differ, and no row explains it.  Other errors: pair.h. */
int level_copies(struct pair *p, bool equal);

#endif
