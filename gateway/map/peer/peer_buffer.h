/* The memory of the peer port's messages.  A service and its clients use it too, so that the contents of a file are neither copied
 * between buffers nor faulted in for each message.  The loop of the partitions, or a relay loop. */
#ifndef DFS_GATEWAY_MAP_PEER_PEER_BUFFER_H
#define DFS_GATEWAY_MAP_PEER_PEER_BUFFER_H

#include <stddef.h>

#include "gateway/buffer_pool.h"

/* The spare_limit_bytes of the peer port's pool. */
#define PEER_SPARE_BYTES (4u << 20)

struct partitions;

struct peer_buffer {
    struct buffer_pool *pool;
    uint32_t references;
    uint32_t bytes;
    char data[];
};

/* Returns a buffer with any content and one reference, or NULL if memory has run out. */
struct peer_buffer *peer_buffer_new(struct buffer_pool *pool, size_t bytes);
/* NULL is allowed. */
void peer_buffer_unref(struct peer_buffer *b);

/* The pool of the peer port.  All references to its buffers must be dropped before partitions_free(). */
struct buffer_pool *partitions_buffer_pool(struct partitions *p);
/* Only in the done() of a task that has succeeded.  The response stays valid until the caller drops the returned reference. */
struct peer_buffer *partitions_keep_response(struct partitions *p);

#endif
