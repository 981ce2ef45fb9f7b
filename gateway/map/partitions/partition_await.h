/* The waiting form (net/sys/await.h) of a call to a partition.  The loop of the partitions. */
#ifndef DFS_GATEWAY_MAP_PARTITIONS_PARTITION_AWAIT_H
#define DFS_GATEWAY_MAP_PARTITIONS_PARTITION_AWAIT_H

#include "gateway/map/partitions/partitions.h"
#include "net/text/error_line.h"

/* Sends a copy of the call, with a done() of its own.  Returns 0 with a response that the caller frees, or a code with its line. */
int partition_await(struct loop *loop, struct partitions *p, const struct partition_call *call, struct bytes *response,
                    char error[ERROR_LINE_MAX]);

#endif
