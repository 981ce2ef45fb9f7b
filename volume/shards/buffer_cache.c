/* A free list of buffers of one size, which is the size that downloads and rebuilds fetch. */
#include "volume/shards/buffer_cache.h"

#include <stdlib.h>

#include "net/sys/memory.h"
#include "volume/shards/shard_reader.h"

#define KEEP_MS 1000u

struct cached_buffer {
    struct cached_buffer *next;
};

static bool is_cached_size(uint64_t bytes)
{
    return bytes > SHARD_PIECE_BYTES / 2 && bytes <= SHARD_PIECE_BYTES;
}

static void *pop(struct buffer_cache *c)
{
    struct cached_buffer *b = c->first;

    c->first = b->next;
    c->room_bytes += SHARD_PIECE_BYTES;
    return b;
}

static void empty(void *arg)
{
    struct buffer_cache *c = arg;

    while (c->first != NULL)
        free(pop(c));
}

void buffer_cache_init(struct buffer_cache *c, struct loop *loop, uint64_t limit_bytes)
{
    *c = (struct buffer_cache){.room_bytes = limit_bytes};
    loop_timer_init(&c->timer, loop, empty, c);
}

void buffer_cache_release(struct buffer_cache *c)
{
    empty(c);
    loop_timer_release(&c->timer);
}

uint8_t *buffer_cache_get(struct buffer_cache *c, uint64_t bytes)
{
    if (!is_cached_size(bytes))
        return malloc(bytes);
    return c->first != NULL ? pop(c) : memory_io_buffer(SHARD_PIECE_BYTES);
}

void buffer_cache_put(struct buffer_cache *c, uint8_t *buf, uint64_t bytes)
{
    struct cached_buffer *b = (void *)buf;

    if (b == NULL || !is_cached_size(bytes) || c->room_bytes < SHARD_PIECE_BYTES) {
        free(b);
        return;
    }
    if (c->first == NULL)
        loop_timer_set(&c->timer, KEEP_MS);
    b->next = c->first;
    c->first = b;
    c->room_bytes -= SHARD_PIECE_BYTES;
}
