/* Records when rights have changed, so that a gateway can tell who had a right when something was deleted (auth/trash_limit.h).
 *
 * Keys and the trash are in different partitions, whose holders' clocks may differ.  So each change of a key or of a right gets a
 * *rights stamp*: the Unix time in milliseconds, but always above the stamp before it.  Every key that a gateway fetches has the
 * latest stamp, the calls of its requests carry that on, and a row of the trash stores it.  A change precedes the deletion if its
 * stamp is not above the row's.  A bucket's policy is in the partition of the trash, whose unique numbers order the two. */
#ifndef DFS_GATEWAY_S3_STORE_RIGHTS_HISTORY_H
#define DFS_GATEWAY_S3_STORE_RIGHTS_HISTORY_H

#include "gateway/s3/store/txn.h"

/* Of the earlier policies of one key or bucket.  Beyond these limits, the oldest are merged into one that allows nothing. */
#define EARLIER_POLICIES_MAX       16u
#define EARLIER_POLICIES_BYTES_MAX (40u << 10)

/* In the first partition.  The first returns the latest stamp, which is not 0.  The second stores a new one in the catalog, so the
 * caller must not save a catalog that it has loaded before. */
int rights_stamp_last(struct s3_txn *t, uint64_t *out);
int rights_stamp_next(struct s3_txn *t, uint64_t *out);
/* Sets t->rights_stamp for a call. */
void rights_stamp_note(struct s3_txn *t, const S3__Call *call);

/* Set the policy, and keep the earlier one if it differs.  The caller stores the message.  The first takes a stamp. */
int policy_replace_in_key(struct s3_txn *t, S3__AccessKey *key, char *policy);
int policy_replace_in_bucket(struct s3_txn *t, S3__Bucket *bucket, char *policy);

#endif
