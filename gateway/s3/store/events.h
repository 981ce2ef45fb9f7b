/* Applies a bucket's notification rules, in the transaction of the change.  The bucket is the one that s3_txn_enter() has selected.
 */
#ifndef DFS_GATEWAY_S3_STORE_EVENTS_H
#define DFS_GATEWAY_S3_STORE_EVENTS_H

#include "gateway/s3/store/txn.h"

/* Queues an event for each rule that matches, or counts it as lost.  Writes at most 16 KiB.  The result is never positive. */
int events_add(struct s3_txn *t, S3__EventType type, struct bytes key, const S3__Object *object);
/* Whether the call is known to come from this operation of gateway/s3/api/operations.c. */
bool events_operation_is(const struct s3_txn *t, const char *name);
/* After the rules have changed, or a bucket with rules was deleted or restored: checks them, creates their queues, and marks the
 * bucket's other queues as unused. */
int events_update_queues(struct s3_txn *t);

/* The call list_queues of net/pb/s3.proto. */
int s3_serve_list_queues(struct s3_txn *t, const S3__Call *call);

#endif
