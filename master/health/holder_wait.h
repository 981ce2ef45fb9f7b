/* The sentence about a disk or a partition whose holder waits.  Pure; any thread. */
#ifndef DFS_MASTER_HEALTH_HOLDER_WAIT_H
#define DFS_MASTER_HEALTH_HOLDER_WAIT_H

#include "net/cluster/journal_register.h"
#include "net/health/findings.h"

/* Writes into f->what that `subject` has been waiting at its holder, and the reason in that holder's report. */
void holder_wait_say(const char *subject, const char *holder, const struct journal_report *report, struct finding *f);

#endif
