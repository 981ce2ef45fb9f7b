/* The ids that a partition has lent to gateways.  Every needle of a body is written under an open grant, so closing the grant finds
 * all needles that no row names. */
#ifndef DFS_GATEWAY_S3_STORE_GRANTS_H
#define DFS_GATEWAY_S3_STORE_GRANTS_H

#include "gateway/s3/store/sweep.h"

#define GRANT_IDS_MAX 256u

/* Marks the chunks' ids as used in their grants, because a row is about to name them.  S3_SERVICE_UNAVAILABLE: a grant is closed.
 * S3_INVALID_ARGUMENT: an id is not in its grant, or is used already. */
int grants_take(struct s3_txn *t, S3__Chunk *const *chunks, size_t count);
/* Whether a decoded grant has a plausible range of ids, and a bit for each. */
bool grant_is_valid(const S3__Grant *grant);
/* Whether a row has named the id with this index, which is below the grant's count. */
bool grant_is_used(const S3__Grant *grant, uint32_t index);
/* A job of the sweep: closes the grants that have not been renewed. */
int grants_close_silent(struct s3_txn *t, struct sweep_step *step);

/* The calls of net/pb/s3.proto. */
int s3_serve_open_grant(struct s3_txn *t, const S3__Call *call);
int s3_serve_update_grants(struct s3_txn *t, const S3__Call *call);

#endif
