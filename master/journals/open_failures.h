/* The leader's memory of journals that could not be opened (net/cluster/open_failure.h).  A report describes one root, so it ends
 * when a holder, a rebuild or `dfs journal accept` commits another.  Runs on the master's loop. */
#ifndef DFS_MASTER_JOURNALS_OPEN_FAILURES_H
#define DFS_MASTER_JOURNALS_OPEN_FAILURES_H

#include "master/journals/lease.h"
#include "net/cluster/journal_message.h"

struct journals;

/* Keeps a report, unless the register has changed since the sender read it, or memory is short.  `cause` is as it was sent. */
void open_failures_note(struct journals *journals, const struct journal_message *report, uint64_t cause);

/* Both pointers are valid for the current step of the loop. */
struct failed_journal {
    const struct journal_register *reg;
    const struct open_failure *failure;
};

/* Sets *out to the next journal of that kind that still cannot be opened, from *cursor on, which begins at 0.  Returns false after
 * the last. */
bool open_failures_next(const struct journals *journals, enum journal_kind kind, uint32_t *cursor, struct failed_journal *out);

#endif
