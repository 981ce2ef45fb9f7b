/* `dfs s3 check`, which compares the names of S3 objects with the needles that are stored, and the counters with the rows.  Used by
 * cli only. */
#ifndef DFS_CLI_S3_CHECK_H
#define DFS_CLI_S3_CHECK_H

#include "conf/tool_options.h"

/* Blocks.  Returns 0 if the check was complete, and has found nothing or has repaired all that it has found; otherwise 1. */
int tool_s3_check(const struct tool_options *o);
/* The same for `dfs journal rebuild` after a restore; it needs no gateway.  It also makes the list of buckets agree with the
 * partitions, which the backup has pinned at different moments.  Orphans are expected, so it only counts them. */
int s3_check_after_restore(const struct tool_options *o);

#endif
