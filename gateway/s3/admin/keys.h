/* Finds, stores and removes keys and roles, and sets their policies and rights.  A function that names one fails with
 * S3_INVALID_ACCESS_KEY_ID if it does not exist.  caller.h has the other errors. */
#ifndef DFS_GATEWAY_S3_ADMIN_KEYS_H
#define DFS_GATEWAY_S3_ADMIN_KEYS_H

#include "gateway/s3/admin/caller.h"

/* The result has the keys and the roles. */
int s3_admin_list_keys(struct s3_caller c, S3__Result **out);
/* Both set *out to NULL after an error.  Only the first returns the permits. */
int s3_admin_get_key(struct s3_caller c, const char *id, S3__AccessKey **out);
int s3_admin_get_named_key(struct s3_caller c, const char *name, S3__AccessKey **out);

enum s3_key_flag {
    S3_KEY_REPLACES = 1 << 0,   /* one of its name; without this, that is S3_ENTITY_ALREADY_EXISTS */
    S3_KEY_SETS_TERMS = 1 << 1, /* see PutKey.sets_terms */
};

/* Stores the key, and in the same call its policy if it says `has_policy`. */
int s3_admin_put_key(struct s3_caller c, S3__AccessKey *key, unsigned flags);
/* The same for a role, which gets a new id and secret in the arena. */
int s3_admin_put_role(struct s3_caller c, S3__AccessKey *role, unsigned flags);
int s3_admin_remove_key(struct s3_caller c, const char *name);

/* "" removes the policy.  `out` may be NULL. */
int s3_admin_set_key_policy(struct s3_caller c, const char *name, const char *policy, S3__Result **out);
/* bucket: its id. */
int s3_admin_set_right(struct s3_caller c, const char *name, uint64_t bucket, S3__Right right);
/* The same for a declaration, which may lower what an earlier one has given. */
int s3_admin_set_declared_right(struct s3_caller c, const char *name, uint64_t bucket, S3__Right right);
/* Enables a key or a role. */
int s3_admin_enable_key(struct s3_caller c, const char *name);

#endif
