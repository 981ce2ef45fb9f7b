/* What the user of an open journal tells its snapshot plans (PLANS.md).  The journal runs them itself if its client has
 * `runs_plans`.  On the journal's loop. */
#ifndef DFS_GATEWAY_JOURNAL_PLANS_H
#define DFS_GATEWAY_JOURNAL_PLANS_H

#include "gateway/journal/plan_review.h"

/* Space must have been short for this long before a plan gives up a snapshot, because the trash is released first. */
#define PLAN_SHORTAGE_MS 15000u

/* Whether the plans have work that the holder should stay for. */
bool journal_plans_are_busy(const struct journal *j);
/* For a holder that does not stay long enough to see it: space has been short for PLAN_SHORTAGE_MS. */
void journal_plans_assume_shortage(struct journal *j);

/* These three are for a file system. */
/* Call it about once a second.  is_short: any of its collections is nearly full. */
void journal_plans_note_space(struct journal *j, bool is_short);
/* The number of the list of scopes for which the plans wait, or 0. */
uint64_t journal_plans_wanted_survey(const struct journal *j);
/* Takes *scopes, which is from malloc() and as in struct plan_review.  The list was begun when `survey` was the wanted number. */
void journal_plans_set_scopes(struct journal *j, uint64_t survey, struct plan_scope **scopes, uint32_t count);

#endif
