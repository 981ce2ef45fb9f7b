/* The policies' part of `dfs backup` and `dfs restore`.  Both functions block, and print their errors. */
#ifndef DFS_CLI_ADMIN_SAVED_POLICIES_H
#define DFS_CLI_ADMIN_SAVED_POLICIES_H

#include "master/raft/fsm_policies.h"

/* The hook save_policies of struct backup_hooks. */
int saved_policies_update(const char *masters, const char *backup_dir, bool masters_have_policies);
/* Adds the policies of the backup to *out, which the caller releases in any case.  Errors as policy_file_read(). */
int saved_policies_load(const char *backup_dir, struct fsm_policies *out);

#endif
