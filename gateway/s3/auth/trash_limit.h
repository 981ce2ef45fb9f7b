/* Finds out since when the sender of a request has had a right without a break.  It may use only the trash of that time.
 *
 * The search undoes the changes of the key, of its right and of both policies, the newest first, and judges the request again
 * after each.  A date in a policy's condition counts as a change too.  gateway/s3/store/rights_history.h says how the changes are
 * recorded.  The request's loop. */
#ifndef DFS_GATEWAY_S3_AUTH_TRASH_LIMIT_H
#define DFS_GATEWAY_S3_AUTH_TRASH_LIMIT_H

#include "gateway/s3/base/request.h"

/* Whether the request is allowed.  It must judge by s3_allows(), and must not respond. */
typedef bool trash_limit_test(const struct s3_request *r);

/* Private.  It has the changes that are not undone yet. */
struct trash_limit {
    uint64_t right_stamp;                 /* 0: it is undone, or there is none */
    size_t key_policies, bucket_policies; /* how many of the earlier ones are left */
    bool lacks_right;
    uint64_t at_ms, dates_passed;
    uint64_t since_ms; /* what has only a date: a key of release 0.7.0, or a condition */
};

/* For a request that `test` allows now. */
void trash_limit_init(struct trash_limit *l, const struct s3_request *r);
/* Undoes one change, which may cost the evaluation of two policies.  False: the limit is found, which takes at most 50 calls. */
bool trash_limit_step(struct trash_limit *l, struct s3_request *r, trash_limit_test *test);
/* Whether the item was deleted after the limit.  It needs time_ms, number and rights_stamp. */
bool trash_limit_admits(const struct trash_limit *l, const struct s3_request *r, const S3__TrashItem *item);

#endif
