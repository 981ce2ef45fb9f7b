/* The first partition's access keys, and their rights to buckets. */
#ifndef DFS_GATEWAY_S3_STORE_KEYS_H
#define DFS_GATEWAY_S3_STORE_KEYS_H

#include "gateway/s3/store/txn.h"

#define S3_KEYS_MAX 10000u
#define S3_KEY_NAME_MAX 128u

struct permit_row {
    uint64_t key, bucket;
    S3__Right right;
};

/* The counters of keys and buckets.  The caller writes them with catalog_save(). */
int catalog_load(struct s3_txn *t, S3__Catalog **out);
int catalog_save(struct s3_txn *t, const S3__Catalog *catalog);

/* The key with this id, without its permits.  S3_INVALID_ACCESS_KEY_ID. */
int access_key_find(struct s3_txn *t, const char *id, S3__AccessKey **out);
/* The key with this number as a list has it, or NULL. */
int access_key_find_numbered(struct s3_txn *t, uint64_t number, S3__AccessKey **out);
/* Disables the key or the role of that name until it is declared again.  It does nothing if there is none, or it is disabled. */
int access_key_withdraw(struct s3_txn *t, const char *name, bool is_role);
/* Removes a declared right, unless a command has raised it. */
int permit_withdraw(struct s3_txn *t, const S3__Declared *declared);
/* Reads the permits of a key that was found. */
int access_key_load_permits(struct s3_txn *t, S3__AccessKey *key);
/* Writes, or for NO_RIGHT deletes, the rows of the right that the key with this number has to a bucket.  With a `stamp` of 0, a
 * right keeps the stamp that it has, if any. */
void permit_set(struct s3_txn *t, uint64_t key, uint64_t bucket, S3__Right right, uint64_t stamp);
/* The next row of a cursor over ROW_PERMIT or ROW_PERMIT_INDEX.  DFS_ENOTFOUND. */
int permit_next(struct map_cursor *cursor, struct permit_row *out);

/* The calls of net/pb/s3.proto. */
int s3_serve_get_key(struct s3_txn *t, const S3__Call *call);
int s3_serve_has_key(struct s3_txn *t, const S3__Call *call);
int s3_serve_put_key(struct s3_txn *t, const S3__Call *call);
int s3_serve_get_named_key(struct s3_txn *t, const S3__Call *call);
int s3_serve_put_role(struct s3_txn *t, const S3__Call *call);
int s3_serve_set_key_policy(struct s3_txn *t, const S3__Call *call);
int s3_serve_set_key_validity(struct s3_txn *t, const S3__Call *call);
int s3_serve_set_key_limit(struct s3_txn *t, const S3__Call *call);
int s3_serve_remove_key(struct s3_txn *t, const S3__Call *call);
int s3_serve_list_keys(struct s3_txn *t, const S3__Call *call);
int s3_serve_set_permit(struct s3_txn *t, const S3__Call *call);

#endif
