/* Tells the masters why a journal cannot be opened.  Such a journal has no holder whose renewals could say so.  A report is sent
 * once, and its outcome is ignored, because the next attempt to open the journal sends another.  The loop of the object client. */
#ifndef DFS_GATEWAY_JOURNAL_FAILURE_REPORT_H
#define DFS_GATEWAY_JOURNAL_FAILURE_REPORT_H

#include "net/client/object_client.h"
#include "net/cluster/journal_register.h"
#include "net/cluster/open_failure.h"

/* The caller owns it, and zeroes it before its first use. */
struct failure_report {
    void (*done)(struct failure_report *r); /* once, never inside the start; may be NULL */
    struct failure_exchange *exchange;      /* not NULL while it is being sent */
};

/* Sends the report, unless one is being sent or the masters cannot be called.  `reg` is the register that was read, with the
 * sender's address or none.  It and `error` are copied.  Returns whether done() will be called for this report. */
bool failure_report_start(const struct object_client *c, struct failure_report *r, const struct journal_register *reg,
                          enum open_failure_cause cause, const char *error);
/* Ends it without done().  Does nothing if it is not being sent. */
void failure_report_cancel(struct failure_report *r);

#endif
