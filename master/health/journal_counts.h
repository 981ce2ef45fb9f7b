/* Notes that the number of journals, or of the pins of one, is near its limit.  Pure; any thread. */
#ifndef DFS_MASTER_HEALTH_JOURNAL_COUNTS_H
#define DFS_MASTER_HEALTH_JOURNAL_COUNTS_H

#include "master/raft/fsm_journals.h"
#include "net/health/findings.h"

/* Adds at most one note for each of the two limits. */
void check_journal_counts(const struct fsm_journals *journals, struct findings *out);

#endif
