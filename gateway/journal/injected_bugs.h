/* Known bugs of a journal and its users, which the tests inject to show that their checkers detect each one. */
#ifndef DFS_GATEWAY_JOURNAL_INJECTED_BUGS_H
#define DFS_GATEWAY_JOURNAL_INJECTED_BUGS_H

#include "needle/injected.h"

enum journal_bug_kind {
    JOURNAL_BUG_ACK_BEFORE_STORED,    /* a record is acknowledged although its write has failed or timed out */
    JOURNAL_BUG_NO_LEASE_CHECK,       /* a holder acknowledges records and serves reads after its lease has ended */
    JOURNAL_BUG_SKIP_LAST_RECORD,     /* a takeover does not replay the last record of the tail */
    JOURNAL_BUG_NO_FSYNC,             /* needles are written without fsync=true */
    JOURNAL_BUG_ERROR_IS_ABSENT,      /* a takeover treats a record that it cannot read as absent */
    JOURNAL_BUG_READS_UNACKNOWLEDGED, /* a map responds to a read before the records that it has seen are acknowledged */
    JOURNAL_BUG_NO_CONDITIONS,        /* the holder of an S3 partition ignores the conditions of a write */
    JOURNAL_BUG_NEW_TICKET,           /* a change that has got no response is sent again under a new ticket */
    JOURNAL_BUG_IGNORES_FENCE,        /* a gateway takes a disk for a new client without regard to its attachment */
    JOURNAL_BUG_WRITES_UNCLAIMED,     /* the target of a migration writes without fencing the source */
    JOURNAL_BUG_RESUMES_BLINDLY,      /* a gateway retakes a disk for the clients that it has, although it has lost its role */
    JOURNAL_BUG_REMOVE_WHEN_SENT,     /* the row of an S3 event is removed whatever the target responds */
    JOURNAL_BUG_LOSS_NOT_COUNTED,     /* an event for which its queue has no room is not counted */
    JOURNAL_BUG_REUSE_ANY_PIN,        /* a mirror uses its last pin again although the journal has a tail */
    JOURNAL_BUG_SSD_NO_FSYNC,         /* records on the SSDs are written without fsync=true */
    JOURNAL_BUG_SSD_FULL_IS_STORED,   /* a record that full SSDs have rejected is acknowledged */
    JOURNAL_BUG_ALWAYS_READY, /* an S3 gateway that cannot serve passes its readiness probe */
    JOURNAL_BUG_NEVER_READY,  /* one that can serve fails it */
};

#endif
