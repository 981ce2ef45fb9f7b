/* A file of policies and of the keys of disks: dfs.policies in a backup directory, and `policies` in the state directory that a
 * restore of release 0961982d has created.
 *
 *   OFFSET  SIZE  MEANING (big endian)
 *   0       8     "DFSPOLCY"
 *   8       4     format: 2 if there are keys, and otherwise 1
 *   12            only in format 2: the number of keys (4), and the keys (disk_key_code())
 *                 for each policy, a change that sets all its fields (fsm_policies.h)
 *   end     4     CRC-32C of all bytes before
 *
 * Any thread.  Reading blocks. */
#ifndef DFS_MASTER_RAFT_POLICY_FILE_H
#define DFS_MASTER_RAFT_POLICY_FILE_H

#include "master/raft/fsm.h"

#define POLICY_FILE_IN_BACKUP    "dfs.policies"
#define POLICY_FILE_IN_STATE_DIR "policies"

static inline bool policy_file_is_needed(const struct fsm *state)
{
    return state->policies.count > 0 || state->disk_keys.count > 0;
}

/* Adds the policies and keys to *out, which the caller releases also after a failure.  DFS_ECORRUPT, DFS_EVERSION, DFS_ENOMEM. */
int policy_file_decode(struct bytes in, struct fsm *out);
/* The same for a file, with the errors of disk_read_file().  A missing file has no policies. */
int policy_file_read(const char *dir, const char *name, struct fsm *out);
/* The caller frees out->p.  DFS_ENOMEM. */
int policy_file_encode(const struct fsm *state, struct bytes *out);

#endif
