/* Counts the references to a pooled buffer, and keeps the pool from growing while it has spare buffers of other sizes. */
#include "gateway/map/partitions/peer_buffer.h"

#include "needle/bytes.h"
#include "needle/check.h"

/* The limit applies only when the pool grows.  A permanent one would unmap the buffers of messages that end together, just before
 * their successors arrive. */
static void *take_from(struct buffer_pool *pool, uint32_t bytes)
{
    uint64_t used_bytes = pool->mapped_bytes - pool->spare_bytes + buffer_capacity(bytes);

    pool->limit_bytes = used_bytes + PEER_SPARE_BYTES;
    void *memory = buffer_pool_get(pool, bytes);

    pool->limit_bytes = 0;
    return memory;
}

struct peer_buffer *peer_buffer_new(struct buffer_pool *pool, size_t bytes)
{
    CHECK(bytes <= BUFFER_BYTES_MAX - sizeof(struct peer_buffer));
    struct peer_buffer *b = take_from(pool, (uint32_t)(sizeof *b + bytes));

    if (b != NULL)
        *b = (struct peer_buffer){.pool = pool, .references = 1, .bytes = (uint32_t)bytes};
    return b;
}

void peer_buffer_unref(struct peer_buffer *b)
{
    if (b == NULL)
        return;
    b->references--;
    if (b->references == 0)
        buffer_pool_put(b->pool, (char *)b, (uint32_t)sizeof *b + b->bytes);
}
