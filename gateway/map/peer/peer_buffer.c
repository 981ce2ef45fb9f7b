/* Counts the references to a pooled buffer. */
#include "gateway/map/peer/peer_buffer.h"

#include "needle/bytes.h"
#include "needle/check.h"

struct peer_buffer *peer_buffer_new(struct buffer_pool *pool, size_t bytes)
{
    CHECK(bytes <= BUFFER_BYTES_MAX - sizeof(struct peer_buffer));
    struct peer_buffer *b = (void *)buffer_pool_get(pool, (uint32_t)(sizeof *b + bytes));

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
