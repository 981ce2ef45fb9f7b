/* Applies -rate and -iops of a request's bucket and key.  Only a request that has shown its right is charged, so that
 * strangers cannot use up a limit.  These functions follow the conventions of request.h. */
#ifndef DFS_GATEWAY_S3_LOAD_LIMITS_H
#define DFS_GATEWAY_S3_LOAD_LIMITS_H

#include "gateway/s3/base/request.h"

/* Charges the request, and returns true if it may go on now.  Otherwise resume() is called later, between s3_enter() and
 * s3_leave(), unless the request is freed first; it may have its response by then.  One wait at a time. */
bool s3_await_limits(struct s3_request *r, uint32_t operations, uint64_t bytes, void (*resume)(void *arg), void *arg);
/* Charges bytes that have been moved already. */
void s3_charge_limits(struct s3_request *r, uint64_t bytes);

#endif
