/* The first partition's list of buckets. */
#ifndef DFS_GATEWAY_S3_STORE_ENTRIES_H
#define DFS_GATEWAY_S3_STORE_ENTRIES_H

#include "gateway/s3/store/txn.h"

/* The calls of net/pb/s3.proto. */
int s3_serve_get_entry(struct s3_txn *t, const S3__Call *call);
int s3_serve_add_entry(struct s3_txn *t, const S3__Call *call);
int s3_serve_remove_entry(struct s3_txn *t, const S3__Call *call);
int s3_serve_get_last_removal(struct s3_txn *t, const S3__Call *call);
int s3_serve_list_deleted(struct s3_txn *t, const S3__Call *call);
int s3_serve_purge_entry(struct s3_txn *t, const S3__Call *call);
int s3_serve_relist_entry(struct s3_txn *t, const S3__Call *call);
/* The entry gets the next generation, and the rights of the keys that still exist. */
int s3_serve_restore_entry(struct s3_txn *t, const S3__Call *call);
int s3_serve_list_buckets(struct s3_txn *t, const S3__Call *call);

#endif
