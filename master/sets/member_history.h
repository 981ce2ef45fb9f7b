/* Remembers how far each full member of a managed set had got, as reported to this leader.  That outlasts the server's stream,
 * so a replica that was restored from a backup is recognized.  Internal to this directory; runs on the master's loop. */
#ifndef DFS_MASTER_SETS_MEMBER_HISTORY_H
#define DFS_MASTER_SETS_MEMBER_HISTORY_H

#include "master/sets/soft_state.h"

/* Call with each report, and once more when its stream ends.  If out of memory, nothing is recorded. */
void member_history_note(struct replica_note *note);
/* Call with each review.  A known-good replica was intact while all members were full, and has been open and live ever since, so
 * it has every write that was acknowledged by the members that have left.  Brings s->unverified up to date. */
void member_history_mark_known_good(struct set_view *s);
/* Whether the replica has less than it once had on its disk, and has not been compared since. */
bool member_history_regressed(struct controller *controller, uint32_t volume_id, const struct replica_view *replica);
/* The member's server has stopped, and its OUT is deferred.  The note lasts until the member reports another generation. */
void member_history_note_stop(struct controller *controller, uint32_t volume_id, uint32_t location);
bool member_history_was_stopped(struct controller *controller, uint32_t volume_id, uint32_t location);
/* Drops the history, so the replica is accepted as it is. */
void member_history_forget(struct controller *controller, uint32_t volume_id, uint32_t location);

#endif
