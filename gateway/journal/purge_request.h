/* How `dfs purge` has the user of a journal rewrite the needles that hold deleted data beside live data.
 *
 * It sends a JOURNAL_REQUEST_PURGE, which the journal passes on to its user.  The report acknowledges it in `purge_checkpoint`.  It
 * has `common.is_freeing` until the user has retired all such needles of that checkpoint, and a `waiting` while it cannot go on.
 * In release 0.9.0 a holder ignores the request and a leader drops the acknowledgment, so the tool fails.  The work is not stored,
 * so the tool starts again if the holder changes.  Pure; any thread. */
#ifndef DFS_GATEWAY_JOURNAL_PURGE_REQUEST_H
#define DFS_GATEWAY_JOURNAL_PURGE_REQUEST_H

#include "net/cluster/journal_register.h"

#define PURGE_STUCK_TEXT   "a rewrite lacks space, or cannot read a block"
#define PURGE_UNHEARD_TEXT "it does not acknowledge the purge; if it or a master runs release 0.9.0, upgrade that"

/* Adds a running purge to a report.  No client waits for it, so its wait stays below the time from which the status shows one. */
static inline void purge_request_report(struct journal_report *report, bool is_stuck)
{
    report->common.is_freeing = true;
    if (is_stuck && report->waiting_ms == 0) {
        report->waiting_ms = 1;
        memcpy(report->waiting, PURGE_STUCK_TEXT, sizeof PURGE_STUCK_TEXT);
    }
}

#endif
