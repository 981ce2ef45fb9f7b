/* The part of `dfs backup` and `dfs restore` for the policies, and for the keys of disks, which are saved with them.  The
 * functions block, and print their errors. */
#ifndef DFS_CLI_BACKUP_SAVED_POLICIES_H
#define DFS_CLI_BACKUP_SAVED_POLICIES_H

#include "master/raft/fsm.h"
#include "volume/tools/tools.h"

/* Fetches and encodes the policies for a recovery point; *out is empty if there are none.  The caller frees out->p.  Returns the
 * exit status. */
int saved_policies_fetch(const char *masters, struct bytes *out);
/* Adds the policies of the backup to *out, which the caller releases in any case.  Errors as policy_file_read(). */
int saved_policies_load(const struct restore_source *source, struct fsm *out);
/* Removes the keys of disks that the backup's newest point lacks, and names them. */
void saved_policies_drop_removed_keys(const struct restore_source *source, struct fsm *state);

#endif
