/* Counts requests for `dfs top`, and their bytes for the charts.  The gateway's loop. */
#ifndef DFS_GATEWAY_S3_LOAD_COUNTS_H
#define DFS_GATEWAY_S3_LOAD_COUNTS_H

#include "gateway/s3/base/request.h"

/* Counts what the request has done since the last call, so that a long transfer is visible while it runs.
 * queued_ms: all its waiting so far. */
void s3_count_load(struct s3_request *r, uint64_t queued_ms);
/* Counts bytes that a copy has written, and that are thus in no body. */
void s3_count_copied(struct s3_request *r, uint64_t bytes);

#endif
