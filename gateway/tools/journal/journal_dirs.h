/* Keeps commands from giving up records that may still exist in a journal directory (-journalDir), as on an SSD that is only
 * unmounted.  For the command's main thread. */
#ifndef DFS_GATEWAY_TOOLS_JOURNAL_JOURNAL_DIRS_H
#define DFS_GATEWAY_TOOLS_JOURNAL_JOURNAL_DIRS_H

#include <jansson.h>

#include "gateway/tools/journal/journal_admin.h"

/* Returns DFS_EUNAVAILABLE and sets a->error if a volume server reports a fault of its journal directory.  health: the leader's
 * /cluster/health, borrowed. */
int journal_dirs_check_health(struct journal_admin *a, const json_t *health);
/* The same, but asks the leader of `masters`.  It also fails if that gives no response.  Blocks. */
int journal_dirs_check(struct journal_admin *a, const char *masters);

#endif
