/* Makes the list of buckets and a bucket's partition agree again, after a restore or an accepted loss has left them at different
 * moments.  Both functions are safe to repeat, and return as those of holder_call.h.  One thread. */
#ifndef DFS_CLI_S3_BUCKET_REPAIR_H
#define DFS_CLI_S3_BUCKET_REPAIR_H

#include "cli/s3/holder_call.h"

/* For a bucket that is not listed, or is listed with another name or generation.  `own` is the entry that the bucket has stored.
 * *listed is the one that both have afterwards; it has a new name if another bucket has taken the old one. */
int bucket_relist(struct partition_client *c, struct arena *arena, S3__BucketEntry *own, S3__BucketEntry **listed);

/* What bucket_complete() has done. */
enum bucket_completion { BUCKET_UNCHANGED, BUCKET_CREATED, BUCKET_REMOVED };

/* For an entry whose partition does not have the bucket: completes its creation, undo or deletion, as a gateway would.  A bucket
 * that is created stores `may_lack_names`. */
int bucket_complete(struct partition_client *c, struct arena *arena, const char *name, uint64_t id, bool may_lack_names,
                    enum bucket_completion *out);

#endif
