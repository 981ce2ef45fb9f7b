/* The digests of a pair, compared while clients go on writing.  Errors: pair.h. */
#ifndef DFS_VOLUME_REPAIR_DIGEST_COMPARE_H
#define DFS_VOLUME_REPAIR_DIGEST_COMPARE_H

#include "volume/repair/pair.h"

/* Both take the step, which sets p->mine and p->theirs.  0: both are members and open, and the source of a filling copy may answer
 * alone.  The outcomes may be others than DONE. */
int digest_compare_step(struct pair *p, DfsPb__CompareStep step, uint64_t watermark_ns);
/* 0 if both outcomes of the last step are DONE. */
int digest_compare_done(struct pair *p);
/* After a STEP_LOOK: whether both have the same.  Unless two full members show that at once, both close a cut behind all that they
 * had at the look: p->cut_ns. */
int digest_compare_at_watermark(struct pair *p, bool *equal);

#endif
