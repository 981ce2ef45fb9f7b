/* Applies the lifecycle rules of a partition's buckets, once a day. */
#ifndef DFS_GATEWAY_S3_STORE_EXPIRY_H
#define DFS_GATEWAY_S3_STORE_EXPIRY_H

#include "gateway/s3/store/sweep.h"

/* What the steps of a pass hand on in memory. */
struct expiry_progress {
    uint64_t stored_ms; /* on the monotonic clock: when the pass began, or last stored its position */
    bool has_rules;     /* a bucket of the pass */
    size_t bytes;       /* 0: the stored position counts */
    uint8_t packed[2 * ROW_KEY_MAX + 64]; /* a LifecyclePass */
};

/* A job of the sweep.  step->sums is a struct expiry_progress. */
int expiry_step(struct s3_txn *t, struct sweep_step *step);

#endif
