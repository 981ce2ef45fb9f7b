/* The keys, buckets and rights that an operator has declared.  conf/ reads them, and provisioner.c applies them. */
#ifndef DFS_GATEWAY_S3_DECLARATIONS_H
#define DFS_GATEWAY_S3_DECLARATIONS_H

#include "gateway/service/arena.h"
#include "net/pb/s3.pb-c.h"

enum s3_declared_kind { S3_DECLARED_KEY, S3_DECLARED_BUCKET, S3_DECLARED_RIGHT };

struct s3_declaration {
    enum s3_declared_kind kind;
    const char *where;  /* "file:line", or a variable */
    S3__AccessKey *key; /* of a key or a right */
    char *bucket;       /* of a bucket or a right */
    S3__Right right;
    S3__Bucket *values; /* of a bucket; public_get and the collections also apply at its creation */
    uint32_t settings;  /* a bit for each S3__Setting of `values` that every start restores */
};

/* Zeroed, it is empty.  The items are sorted by kind, so that a right comes after its key and its bucket. */
struct s3_declarations {
    struct s3_declaration *items;
    uint32_t count, cap;
    struct arena arena; /* has what the items point to */
};

#endif
