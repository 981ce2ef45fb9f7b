/* Reads from a running cluster what a restore reads from a backup. */
#ifndef DFS_CLI_RESTORE_CLUSTER_RANGE_H
#define DFS_CLI_RESTORE_CLUSTER_RANGE_H

#include "gateway/tools/journal/journal_admin.h"
#include "volume/backup/backup_reader.h"

/* Fills the buffer, and waits out an outage for the client's timeout.  DFS_ECORRUPT: no replica has the range intact.  After any
 * error, a->error has one line.  Blocks; one thread at a time for each client. */
int cluster_range_read(struct journal_admin *a, const struct backup_range *range);

#endif
