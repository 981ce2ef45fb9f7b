/* The keys, roles, buckets and rights that an operator has declared.  conf/provision/ reads them, and provisioner.c applies them.
 */
#ifndef DFS_GATEWAY_S3_PROVISION_DECLARATIONS_H
#define DFS_GATEWAY_S3_PROVISION_DECLARATIONS_H

#include "gateway/service/arena.h"
#include "net/pb/s3.pb-c.h"

#define S3_DECLARED_RULES_MAX 100u /* of one kind, for one bucket */
#define S3_SETTINGS           32u  /* more than the highest S3__Setting */

enum s3_declared_kind { S3_DECLARED_KEY, S3_DECLARED_ROLE, S3_DECLARED_BUCKET, S3_DECLARED_RIGHT };

/* What a section says about a lifecycle rule, beyond the rule itself. */
struct s3_declared_rule {
    const char *where;
    bool expires_existing; /* the operator accepts that it applies to the objects that the bucket already has */
};

struct s3_declaration {
    enum s3_declared_kind kind;
    const char *where; /* "file:line", or a variable */
    S3__Declared__Source source;
    S3__AccessKey *key; /* of a key, a role or a right; a role has a trust, and neither an id nor a secret */
    char *bucket;       /* of a bucket or a right */
    S3__Right right;    /* of a right; of a key or a role, the one to all buckets */
    S3__Bucket *values; /* of a bucket, which is also created with them */
    /* The line of each S3__Setting that every start restores, and NULL for the others.  A key or a role can only have the policy.
     */
    const char *settings[S3_SETTINGS];
    bool is_for_all_buckets;        /* the key's policy stands for `right`, and is empty if that is none */
    struct s3_declared_rule *rules; /* one for each of values->lifecycle */
    char *files;                    /* that a bucket serves: NAME or NAME/DIR, "" for none, or NULL if that is not declared */
    const char *files_where;
};

/* Zeroed, it is empty.  The items are sorted by kind, so that each comes after those that it names. */
struct s3_declarations {
    struct s3_declaration *items;
    uint32_t count, cap;
    struct arena arena; /* has what the items point to */
};

#endif
