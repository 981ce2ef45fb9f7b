/* Makes system calls on a volume in a child process.  A thread that waits in a mount cannot be made to leave it, and keeps it busy
 * for as long as the cluster is unreachable.  A process can be killed. */
#ifndef DFS_CLI_CSI_CHILD_CALL_H
#define DFS_CLI_CSI_CHILD_CALL_H

#include "cli/csi/csi_server.h"

struct child_call {
    /* Runs in the child, which has only that thread and the standard files.  Returns 0 or an errno. */
    int (*run)(const struct child_call *c);
    const void *arg;
    void *result; /* what run() leaves here is copied to the parent; may be NULL */
    size_t result_bytes;
    /* The child is killed once this is true, and when the driver ends. */
    bool (*should_end)(const struct csi_call *call);
    uint64_t deadline_ms; /* of clock_mono_ms(), at which it is killed too; 0: none */
};

/* Returns the errno of run(), or that of starting it.  ECANCELED: the child was killed.  Blocks; on the thread of the call. */
int child_call_run(const struct csi_call *call, const struct child_call *c);

#endif
