/* The options of the S3 gateway.  conf/ fills them in, and docs/man/dfs-s3.8 explains them.  A text is never NULL. */
#ifndef DFS_GATEWAY_S3_BASE_S3_OPTIONS_H
#define DFS_GATEWAY_S3_BASE_S3_OPTIONS_H

#include <stdint.h>

#define S3_CREDENTIAL_MAX 128u /* bytes of an access key's id, and of its secret */

struct s3_options {
    const char *domain;   /* a request to BUCKET.domain names its bucket in the host; "" for none */
    const char *region;
    const char *key_file; /* for SSE-S3; "" for none */
    uint64_t pool_bytes;  /* for the chunks of all requests together */
    uint64_t request_bytes; /* for all else that requests hold; s3_server.c and data/document.c take their shares */
    double undo_days;
    bool accepts_signature_v2;
    bool logs_batches;    /* the access log gets a line for each object of a DeleteObjects */
    bool acts_as_minio;   /* MinIO's variables are set */
};

#endif
