/* A skip list with versions, in an arena that can be rewound to the last commit.  A hash table over the same nodes finds
 * single keys, of which a transaction reads many more than it inserts. */
#include "gateway/map/memtable.h"

#include <stdlib.h>
#include <xxhash.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/rand.h"

#define HEIGHT_MAX 10u /* each level has a quarter of the nodes of the one below */
#define CHUNK_BYTES (32u << 10)
/* The table grows early and in large steps, because the loop waits while all keys are hashed again. */
#define BUCKETS_MIN 256u
#define BUCKETS_MAX 16384u
#define BUCKETS_GROWTH 8u

struct version {
    struct version *older;
    union {
        uint64_t record;
        struct lsm_node *written_before; /* while it is uncommitted: the node of the put before this one, or NULL */
    };
    uint32_t value_bytes;
    bool is_tombstone, is_committed;
    char value[];
};

/* The key follows the links. */
struct lsm_node {
    struct version *newest;
    struct lsm_node *next_in_bucket;
    uint32_t key_bytes, height;
    struct lsm_node *next[];
};

struct chunk {
    struct chunk *older;
    size_t bytes;
    char data[];
};

struct arena {
    struct chunk *newest;
    size_t used; /* of the newest chunk */
    uint64_t bytes;
};

struct lsm_memtable {
    struct lsm_node *first[HEIGHT_MAX];
    struct arena arena, committed;
    struct lsm_node *written; /* the node of the last uncommitted put */
    uint64_t last_visible, insertions;
    struct lsm_node **buckets;
    size_t bucket_count; /* a power of two */
    size_t node_count;
};

static void *allocate(struct arena *a, size_t bytes)
{
    bytes = align8_up(bytes);
    if (a->newest == NULL || a->used + bytes > a->newest->bytes) {
        size_t chunk_bytes = max_u64(bytes, CHUNK_BYTES);
        struct chunk *chunk = malloc(sizeof *chunk + chunk_bytes);

        if (chunk == NULL)
            return NULL;
        chunk->older = a->newest;
        chunk->bytes = chunk_bytes;
        a->bytes += a->newest != NULL ? a->newest->bytes - a->used : 0;
        a->newest = chunk;
        a->used = 0;
    }
    a->used += bytes;
    a->bytes += bytes;
    return a->newest->data + a->used - bytes;
}

static void rewind_to(struct arena *a, struct arena mark)
{
    while (a->newest != mark.newest) {
        struct chunk *chunk = a->newest;

        a->newest = chunk->older;
        free(chunk);
    }
    *a = mark;
}

struct lsm_memtable *lsm_memtable_new(void)
{
    struct lsm_memtable *m = calloc(1, sizeof *m);

    if (m == NULL)
        return NULL;
    m->last_visible = LSM_UNCOMMITTED;
    m->bucket_count = BUCKETS_MIN;
    m->buckets = calloc(m->bucket_count, sizeof *m->buckets);
    if (m->buckets == NULL) {
        free(m);
        return NULL;
    }
    return m;
}

void lsm_memtable_free(struct lsm_memtable *m)
{
    if (m == NULL)
        return;
    rewind_to(&m->arena, (struct arena){0});
    free(m->buckets);
    free(m);
}

uint64_t lsm_memtable_bytes(const struct lsm_memtable *m)
{
    return m != NULL ? m->arena.bytes : 0;
}

static struct bytes key_of(const struct lsm_node *node)
{
    return bytes_of(node->next + node->height, node->key_bytes);
}

/* The seed is an address, which the kernel randomizes, so that users cannot choose keys that share a bucket. */
static struct lsm_node **bucket_of(const struct lsm_memtable *m, struct bytes key)
{
    uint64_t hash = XXH3_64bits_withSeed(key.p, key.n, rand_mix64((uintptr_t)m));

    return &m->buckets[hash & (m->bucket_count - 1)];
}

/* Returns the link in the key's bucket that leads to its node, or to NULL if it has none. */
static struct lsm_node **find_in_bucket(const struct lsm_memtable *m, struct bytes key)
{
    struct lsm_node **link = bucket_of(m, key);

    while (*link != NULL && !bytes_eq(key_of(*link), key))
        link = &(*link)->next_in_bucket;
    return link;
}

static void add_to_bucket(struct lsm_memtable *m, struct lsm_node *node)
{
    struct lsm_node **bucket = bucket_of(m, key_of(node));

    node->next_in_bucket = *bucket;
    *bucket = node;
}

/* Without memory, the buckets only get longer. */
static void add_buckets(struct lsm_memtable *m)
{
    struct lsm_node **buckets = calloc(BUCKETS_GROWTH * m->bucket_count, sizeof *buckets);

    if (buckets == NULL)
        return;
    free(m->buckets);
    m->buckets = buckets;
    m->bucket_count *= BUCKETS_GROWTH;
    for (struct lsm_node *node = m->first[0]; node != NULL; node = node->next[0])
        add_to_bucket(m, node);
}

/* Returns the first node whose key is at least `key`.  links[i] is where level i leads to it, or past it. */
static struct lsm_node *find(struct lsm_memtable *m, struct bytes key, struct lsm_node **links[HEIGHT_MAX])
{
    struct lsm_node **next = m->first, *bound = NULL;

    for (uint32_t level = HEIGHT_MAX; level-- > 0;) {
        while (next[level] != bound && lsm_compare(key_of(next[level]), key) < 0)
            next = next[level]->next;
        bound = next[level];
        links[level] = &next[level];
    }
    return bound;
}

static struct lsm_node *insert(struct lsm_memtable *m, struct bytes key)
{
    struct lsm_node **links[HEIGHT_MAX];
    uint32_t height = 1 + (uint32_t)__builtin_ctzll(rand_mix64(m->insertions++) | 1ull << 2 * (HEIGHT_MAX - 1)) / 2;
    struct lsm_node *node = allocate(&m->arena, sizeof *node + height * sizeof(struct lsm_node *) + key.n);

    if (node == NULL)
        return NULL;
    *node = (struct lsm_node){.key_bytes = (uint32_t)key.n, .height = height};
    memcpy(node->next + height, key.p, key.n);
    find(m, key, links);
    for (uint32_t level = 0; level < height; level++) {
        node->next[level] = *links[level];
        *links[level] = node;
    }
    add_to_bucket(m, node);
    m->node_count++;
    if (m->node_count > m->bucket_count && m->bucket_count < BUCKETS_MAX)
        add_buckets(m);
    return node;
}

static void remove_node(struct lsm_memtable *m, const struct lsm_node *node)
{
    struct lsm_node **links[HEIGHT_MAX];
    struct lsm_node **in_bucket = find_in_bucket(m, key_of(node));

    CHECK(*in_bucket == node);
    *in_bucket = node->next_in_bucket;
    find(m, key_of(node), links);
    for (uint32_t level = 0; level < node->height; level++)
        *links[level] = node->next[level];
    m->node_count--;
}

int lsm_memtable_put(struct lsm_memtable *m, const struct lsm_entry *e)
{
    struct lsm_node *node = *find_in_bucket(m, e->key);
    struct version *v = allocate(&m->arena, sizeof *v + e->value.n);

    if (v != NULL && node == NULL)
        node = insert(m, e->key);
    if (v == NULL || node == NULL)
        return DFS_ENOMEM;
    *v = (struct version){.older = node->newest,
                          .written_before = m->written,
                          .value_bytes = (uint32_t)e->value.n,
                          .is_tombstone = e->is_tombstone,
                          .is_committed = false};
    if (e->value.n > 0)
        memcpy(v->value, e->value.p, e->value.n);
    node->newest = v;
    m->written = node;
    return 0;
}

void lsm_memtable_commit(struct lsm_memtable *m, uint64_t record)
{
    while (m->written != NULL) {
        struct lsm_node *node = m->written;
        struct version *v = node->newest;

        /* Only the last put of a key counts, so its earlier puts in this transaction are unlinked. */
        if (v->is_committed) {
            struct version *earlier = v->older;

            v->older = earlier->older;
            m->written = earlier->written_before;
            continue;
        }
        m->written = v->written_before;
        v->record = record;
        v->is_committed = true;
    }
    m->committed = m->arena;
}

void lsm_memtable_undo(struct lsm_memtable *m)
{
    while (m->written != NULL) {
        struct lsm_node *node = m->written;

        m->written = node->newest->written_before;
        node->newest = node->newest->older;
        if (node->newest == NULL)
            remove_node(m, node);
    }
}

void lsm_memtable_rollback(struct lsm_memtable *m)
{
    lsm_memtable_undo(m);
    rewind_to(&m->arena, m->committed);
}

void lsm_memtable_freeze(struct lsm_memtable *m, uint64_t last_record)
{
    m->last_visible = last_record;
}

static bool read_visible(const struct lsm_memtable *m, const struct lsm_node *node, struct lsm_entry *out)
{
    for (const struct version *v = node->newest; v != NULL; v = v->older) {
        uint64_t record = v->is_committed ? v->record : LSM_UNCOMMITTED;

        if (record <= m->last_visible) {
            *out = (struct lsm_entry){.key = key_of(node),
                                      .value = bytes_of(v->value, v->value_bytes),
                                      .is_tombstone = v->is_tombstone,
                                      .record = record};
            return true;
        }
    }
    return false;
}

bool lsm_memtable_get(const struct lsm_memtable *m, struct bytes key, struct lsm_entry *out)
{
    const struct lsm_node *node = *find_in_bucket(m, key);

    return node != NULL && read_visible(m, node, out);
}

static const struct lsm_node *first_visible(const struct lsm_memtable *m, const struct lsm_node *node, struct lsm_entry *out)
{
    for (; node != NULL; node = node->next[0]) {
        __builtin_prefetch(node->next[0]); /* neighbours in key order lie anywhere in the arena */
        if (read_visible(m, node, out))
            return node;
    }
    return NULL;
}

const struct lsm_node *lsm_memtable_seek(struct lsm_memtable *m, struct bytes key, struct lsm_entry *out)
{
    struct lsm_node **links[HEIGHT_MAX];

    return first_visible(m, find(m, key, links), out);
}

const struct lsm_node *lsm_memtable_next(const struct lsm_memtable *m, const struct lsm_node *node, struct lsm_entry *out)
{
    return first_visible(m, node->next[0], out);
}
