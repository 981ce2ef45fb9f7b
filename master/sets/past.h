/* How far each full member of a strict set has got, as this leader has heard it.  That outlasts the server's stream, so a copy
 * that returns from a backup is known for one.  Internal to this folder; belongs to the master's loop. */
#ifndef DFS_MASTER_SETS_PAST_H
#define DFS_MASTER_SETS_PAST_H

#include "master/sets/ledger.h"

/* With each report, and once more when its stream ends.  Without memory nothing is noted. */
void past_note(struct copy_note *c);
/* With each review.  A witness was sound while all members were full, and has been open and heard ever since.  So it has all that
 * was acknowledged to those who have left. */
void past_find_witnesses(const struct survey *s);
/* Whether the copy has less than it once had on its disk, and has not been compared since. */
bool past_went_back(struct keeper *k, uint32_t volume_id, const struct surveyed_copy *c);
/* The member's server has stopped, and its OUT is deferred.  The note lasts until the member reports another generation. */
void past_note_stop(struct keeper *k, uint32_t volume_id, uint32_t place);
bool past_was_stopped(struct keeper *k, uint32_t volume_id, uint32_t place);
/* The copy is taken as it is. */
void past_forget(struct keeper *k, uint32_t volume_id, uint32_t place);

#endif
