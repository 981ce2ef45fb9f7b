/* Why a journal waits, for a user that decides whether another gateway would do better.  The client's loop. */
#ifndef DFS_GATEWAY_JOURNAL_REPORT_H
#define DFS_GATEWAY_JOURNAL_REPORT_H

#include "gateway/journal/journal.h"

struct journal_stall {
    uint64_t ms;      /* 0 unless journal_is_stalled() */
    bool is_anywhere; /* the masters say that the cluster lacks space or servers, so any other holder would wait too */
};

/* The wait that the journal would report to the masters now. */
struct journal_stall journal_stall(const struct journal *j);

#endif
