/* Keeps the names in a hash table, and in two queues in the order of their use. */
#include "gateway/fs/mount/offset_cache.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "needle/hash_table.h"

#define ALLOCATOR_BYTES 16u /* that malloc() adds to a name, on average */

struct cached_name {
    struct hash_link offset_link; /* the hash is the offset */
    TAILQ_ENTRY(cached_name) queue_link;
    bool is_preferred;
    char name[];
};

struct name_queue {
    TAILQ_HEAD(, cached_name) names; /* the least recently used first */
    size_t bytes;
};

struct offset_cache {
    struct name_queue ordinary, preferred;
    struct hash_table by_offset;
};

uint64_t name_offset(uint64_t directory, struct bytes name)
{
    unsigned char key[crypto_shorthash_siphash24_KEYBYTES] = {0};
    unsigned char hash[crypto_shorthash_siphash24_BYTES];

    be64_put(key, directory);
    crypto_shorthash_siphash24(hash, (const unsigned char *)name.p, name.n, key);
    return NAME_OFFSET_MIN + (be64_get(hash) >> 2);
}

struct offset_cache *offset_cache_new(void)
{
    struct offset_cache *c = calloc(1, sizeof *c);

    if (c == NULL)
        return NULL;
    TAILQ_INIT(&c->ordinary.names);
    TAILQ_INIT(&c->preferred.names);
    return c;
}

static struct cached_name *find(const struct offset_cache *c, uint64_t offset)
{
    return HASH_ENTRY(hash_table_find(&c->by_offset, offset), struct cached_name, offset_link);
}

static size_t charged_bytes(const struct cached_name *n)
{
    return sizeof *n + strlen(n->name) + 1 + ALLOCATOR_BYTES;
}

static struct name_queue *queue_of(struct offset_cache *c, const struct cached_name *n)
{
    return n->is_preferred ? &c->preferred : &c->ordinary;
}

static void detach_name(struct offset_cache *c, struct name_queue *q, struct cached_name *n)
{
    q->bytes -= charged_bytes(n);
    TAILQ_REMOVE(&q->names, n, queue_link);
    hash_table_remove(&c->by_offset, &n->offset_link);
}

static void shrink(struct offset_cache *c, struct name_queue *q, size_t bytes_max)
{
    for (struct cached_name *n = TAILQ_FIRST(&q->names), *next; n != NULL && q->bytes > bytes_max; n = next) {
        next = TAILQ_NEXT(n, queue_link);
        detach_name(c, q, n);
        free(n);
    }
}

static struct cached_name *name_new(const char *name)
{
    size_t name_bytes = strlen(name) + 1;
    struct cached_name *n = malloc(sizeof *n + name_bytes);

    if (n == NULL)
        return NULL;
    memcpy(n->name, name, name_bytes);
    return n;
}

void offset_cache_add(struct offset_cache *c, uint64_t offset, const char *name, bool is_preferred)
{
    struct cached_name *earlier = find(c, offset);
    bool is_cached = earlier != NULL && strcmp(earlier->name, name) == 0;
    struct cached_name *n = is_cached ? earlier : name_new(name);

    if (n == NULL)
        return;
    if (earlier != NULL)
        detach_name(c, queue_of(c, earlier), earlier);
    n->is_preferred = is_preferred || (earlier != NULL && earlier->is_preferred);
    if (!is_cached)
        free(earlier);
    struct name_queue *q = queue_of(c, n);

    hash_table_insert(&c->by_offset, &n->offset_link, offset);
    TAILQ_INSERT_TAIL(&q->names, n, queue_link);
    q->bytes += charged_bytes(n);
    shrink(c, &c->preferred, OFFSET_CACHE_BYTES / 2);
    shrink(c, &c->ordinary, OFFSET_CACHE_BYTES - hash_table_bytes(&c->by_offset) - c->preferred.bytes);
}

const char *offset_cache_find(const struct offset_cache *c, uint64_t directory, uint64_t offset)
{
    const struct cached_name *n = find(c, offset);

    if (n == NULL || name_offset(directory, bytes_str(n->name)) != offset)
        return NULL;
    return n->name;
}

void offset_cache_free(struct offset_cache *c)
{
    if (c == NULL)
        return;
    shrink(c, &c->ordinary, 0);
    shrink(c, &c->preferred, 0);
    hash_table_release(&c->by_offset);
    free(c);
}
