/* The ids that a partition has lent to writers.  Every needle that a row names is written under an open grant, so closing the grant
 * finds all needles that no row names.  After an error a function may have written rows, so the caller must discard them.  Inside a
 * transaction. */
#ifndef DFS_GATEWAY_SERVICE_GRANTS_H
#define DFS_GATEWAY_SERVICE_GRANTS_H

#include "gateway/service/sweep.h"
#include "gateway/service/txn.h"
#include "net/pb/grants.pb-c.h"

#define GRANT_ROW     'i' /* followed by the grant's id; the value is a Grant */
#define GRANT_IDS_MAX 256u

/* An id, and the grant that has lent it. */
struct grant_use {
    uint64_t grant;
    struct fid fid;
};

/* Marks the ids as used in their grants, because rows are about to name them.  A grant is written once for each run of its ids.
 * DFS_ENOTFOUND: a grant is closed.  DFS_EINVAL: an id is not in its grant, or is used already. */
int grants_mark_used(struct txn *t, const struct grant_use *ids, size_t count);

/* The calls of net/pb/grants.proto.  DFS_EINVAL: the call is malformed.  `job` is the one that runs grants_close_silent(). */
int grants_open(struct txn *t, const Grants__OpenGrant *open, struct sweep *sweep, uint32_t job, uint64_t *id);
/* *closed is in the arena. */
int grants_update(struct txn *t, const Grants__UpdateGrants *update, uint64_t **closed, size_t *closed_count);
/* The least silence after which a writer can be taken for dead.  A pool renews its grants every minute. */
#define GRANT_SHORT_SILENCE_MS 90000u
/* A job of the sweep: closes the grants that have not been renewed for `limit_ms`, which is at most SWEEP_SILENCE_MS. */
int grants_close_silent(struct txn *t, struct sweep_step *step, uint64_t limit_ms);

/* Whether a decoded grant has a plausible range of ids, and a bit for each. */
bool grant_is_valid(const Grants__Grant *grant);
/* Whether a row has named the id with this index, which is below the grant's count. */
bool grant_is_used(const Grants__Grant *grant, uint32_t index);

#endif
