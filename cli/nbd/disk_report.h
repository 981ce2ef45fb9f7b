/* The output of `dfs nbd ls` and `dfs nbd info`, as text or JSON.  Both block, print to standard output, and return 0, or a code
 * with one line in the admin's `error`. */
#ifndef DFS_CLI_NBD_DISK_REPORT_H
#define DFS_CLI_NBD_DISK_REPORT_H

#include "gateway/tools/journal/journal_admin.h"

/* Asks only the masters, so it also works while the volume servers are down. */
int disk_report_list(struct journal_admin *a, bool as_json);
/* `disk` is a completed read. */
int disk_report_info(struct journal_admin *a, const struct root_read *disk, bool as_json);

#endif
