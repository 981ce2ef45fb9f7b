/* Compares the digests of a pair of replicas while clients keep writing. pair.h lists the errors. */
#ifndef DFS_VOLUME_REPAIR_DIGEST_COMPARE_H
#define DFS_VOLUME_REPAIR_DIGEST_COMPARE_H

#include "volume/repair/pair.h"

/* Runs the step on both replicas, and sets p->mine and p->theirs. Returns 0 if both are open members and, in a backfill, the
 * source is verified and has a lease. Their outcomes may still differ from DONE. */
int digest_compare_step(struct pair *p, DfsPb__CompareStep step, uint64_t watermark_ns);
/* Returns 0 if the outcome of the last step was DONE on both replicas. */
int digest_compare_done(struct pair *p);
/* Determines, after a STEP_LOOK, whether the replicas are equal. Unless two in-sync members already had equal digests, both
 * close a watermark that covers everything they had in that step, and it is stored in p->watermark_ns. */
int digest_compare_at_watermark(struct pair *p, bool *equal);

#endif
