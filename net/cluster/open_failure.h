/* Why a journal cannot be opened.  A process that has tried tells the leader, for the status: it sends the call `announce` of
 * journal_message.h without a gateway, with the register that it has read, the error in report.waiting, and the cause in one more
 * parameter. */
#ifndef DFS_NET_CLUSTER_OPEN_FAILURE_H
#define DFS_NET_CLUSTER_OPEN_FAILURE_H

#define OPEN_FAILURE_PARAMETER "cannotOpen"

/* The numbers are sent.  A master treats one that it does not know as OPEN_FAILURE_OTHER. */
enum open_failure_cause {
    OPEN_FAILURE_NONE = 0,
    OPEN_FAILURE_OTHER = 1,      /* it may pass, or concern only the sender, who therefore repeats the report */
    OPEN_FAILURE_NO_ROOT = 2,    /* no replica has the root that the register names */
    OPEN_FAILURE_CHECKPOINT = 3, /* the root, or a needle of its checkpoint, is corrupt or lost */
    OPEN_FAILURE_RECORD = 4,     /* a record of the tail is corrupt */
    OPEN_FAILURE_CAUSES
};

#endif
