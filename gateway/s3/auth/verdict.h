/* How the pure parts of this directory report their outcome, because they cannot respond themselves. */
#ifndef DFS_GATEWAY_S3_AUTH_VERDICT_H
#define DFS_GATEWAY_S3_AUTH_VERDICT_H

#include "gateway/s3/base/error.h"
#include "needle/bytes.h"

struct verdict {
    enum s3_error error;
    const char *message; /* static, or in the arena that the check was given; NULL for the error's usual text */
};

#define ACCEPTED ((struct verdict){S3_OK, NULL})
#define REJECTED(error, message) ((struct verdict){(error), (message)})
#define OUT_OF_MEMORY REJECTED(S3_SLOW_DOWN, NULL)

/* Receives content from a decoder, and returns how many bytes of it were taken. */
typedef size_t take_fn(void *arg, struct bytes content);

#endif
