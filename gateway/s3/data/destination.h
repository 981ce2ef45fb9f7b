/* Where the chunks of one upload go, and in which form: to the collection of an ordinary bucket, or to that of a file system.
 * Private to this directory.  The functions that take a request follow the conventions of request.h. */
#ifndef DFS_GATEWAY_S3_DATA_DESTINATION_H
#define DFS_GATEWAY_S3_DATA_DESTINATION_H

#include "gateway/s3/data/data.h"
#include "gateway/service/grant_pool.h"

enum stored_form {
    STORED_PLAIN,
    STORED_ENCRYPTED,
    STORED_IN_BLOCKS, /* as a needle of gateway/fs/base/format.h */
};

/* It is in the request's arena. */
struct s3_destination {
    enum stored_form form;
    bool may_be_inline;        /* a body of up to FS_INLINE_BYTES needs no needle */
    struct grant_pool *grants; /* NULL if the body is certain to be such a one */
    uint32_t partition;
    uint64_t bytes_max; /* of the body */
    const char *collection;
    uint32_t hash; /* tells it from other destinations, for chunk_memory_claim() */

    /* private */
    struct s3_data *data;
    void (*next)(struct s3_request *r, struct s3_destination *d);
};

/* Sets up *d for a body of at most that size, and then calls `next`, perhaps before it returns.  A cleanup that releases ids must
 * be added only then. */
void s3_destination_find(struct s3_destination *d, struct s3_request *r, const struct s3_storage *how, uint64_t bytes_max,
                         void (*next)(struct s3_request *r, struct s3_destination *d));
/* The size of the needle for so much content. */
uint32_t s3_destination_needle_bytes(const struct s3_destination *d, uint32_t content_bytes);
/* Whether writes to it are failing, and the loop also writes elsewhere.  Its uploads are then kept out of the buffers and the
 * turns that the others need. */
bool s3_destination_fails_apart(const struct s3_destination *d);
/* As grant_pool_is_stalled(). */
bool s3_destination_is_stalled(const struct s3_destination *d);
/* Responds with the error of a write. */
void s3_destination_fail(const struct s3_destination *d, struct s3_request *r, enum s3_error error);

/* Makes room for the checksum after each block of the content, in a buffer of the needle's size. */
void s3_destination_spread_blocks(char *buffer, uint32_t content_bytes);

#endif
