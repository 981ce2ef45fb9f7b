/* Measures how long a request waits in the gateway's queues, and ends one whose client has left or that has waited
 * too long.  These functions follow the conventions of request.h. */
#ifndef DFS_GATEWAY_S3_LOAD_WAITS_H
#define DFS_GATEWAY_S3_LOAD_WAITS_H

#include "gateway/s3/base/request.h"

/* A client that has closed only its sending side looks like one that has left.  It is served unless it has waited so long behind
 * others. */
#define S3_HALF_CLOSE_MS 1000u
/* A request gets SlowDown if it has waited so long before its first transfer. */
#define S3_QUEUED_MAX_MS 20000u

/* Watches a new request until it ends. */
void s3_watch_client(struct s3_request *r);
/* These enclose each wait in a queue.  Waits may overlap. */
void s3_queue_enter(struct s3_request *r);
void s3_queue_leave(struct s3_request *r);
/* A limit slows the request's body.  The request has then begun, and waits for itself as much as for others. */
void s3_note_pacing(struct s3_request *r);
/* The time for which the request has been in at least one queue. */
uint64_t s3_queued_ms(const struct s3_request *r);
/* Whether the client has left without a response after a long wait behind others, as one does that times out. */
bool s3_has_timed_out(const struct s3_request *r);
/* Responds to such a request with SlowDown, and then returns true.  Call it before costly work. */
bool s3_drop_if_timed_out(struct s3_request *r);

#endif
