/* The controller's copies of clones, which outlast the calls that ask for them.  Two run at a time.  The queue is only in memory:
 * after a restart, a repeated call resumes its clone. */
#ifndef DFS_CLI_CSI_CLONE_QUEUE_H
#define DFS_CLI_CSI_CLONE_QUEUE_H

#include "cli/csi/csi_op.h"

/* DFS_ENOMEM, DFS_ENOTHREAD.  Main thread. */
int clone_queue_start(void);
/* After the last call has ended.  Cancels the copies, and waits for them.  Main thread. */
void clone_queue_stop(void);

/* These two are for a step of csi_op_run().  They wait for a few seconds, and then fail with EBUSY.  The error line is that of
 * op->admin. */

/* Queues the copy of the prepared clone op->spec unless that was done, and returns the result of clone_copy_run().  The call after
 * a failure queues it again. */
int clone_queue_await(struct csi_op *op);
/* Ends that copy, if there is one, and forgets its result. */
int clone_queue_cancel(struct csi_op *op);

#endif
