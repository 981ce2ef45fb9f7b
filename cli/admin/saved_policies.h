/* The policies' part of `dfs backup` and `dfs restore`.  Both functions block, and print their errors. */
#ifndef DFS_CLI_ADMIN_SAVED_POLICIES_H
#define DFS_CLI_ADMIN_SAVED_POLICIES_H

#include "volume/engine/tools/tools.h"

/* The hook save_policies of struct backup_hooks. */
int saved_policies_update(const char *masters, const char *backup_dir, bool masters_have_policies);
/* master_seed() with the policies of the backup. */
master_seed_fn saved_policies_seed;

#endif
