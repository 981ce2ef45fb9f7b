/* Creates a partition of a service without a gateway.  It blocks, and an error has one line in the admin's `error`.  One
 * thread. */
#ifndef DFS_GATEWAY_TOOLS_JOURNAL_EMPTY_PARTITION_H
#define DFS_GATEWAY_TOOLS_JOURNAL_EMPTY_PARTITION_H

#include "gateway/tools/journal/journal_admin.h"

/* Creates an empty partition unless it exists, even in place of a lost one.  DFS_ENOTFOUND: the service has no such partition. */
int partition_create_empty(struct journal_admin *a, const char *service, uint32_t index);

#endif
