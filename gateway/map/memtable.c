/* A skip list with versions, in an arena that can be rewound to the last commit. */
#include "gateway/map/memtable.h"

#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/rand.h"

#define HEIGHT_MAX 10u /* each level has a quarter of the nodes of the one below */
#define CHUNK_BYTES (32u << 10)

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
    uint64_t last_visible, nodes;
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

    if (m != NULL)
        m->last_visible = LSM_UNCOMMITTED;
    return m;
}

void lsm_memtable_free(struct lsm_memtable *m)
{
    if (m != NULL)
        rewind_to(&m->arena, (struct arena){0});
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

static struct lsm_node *insert(struct lsm_memtable *m, struct bytes key, struct lsm_node **links[HEIGHT_MAX])
{
    uint32_t height = 1 + (uint32_t)__builtin_ctzll(rand_mix64(m->nodes++) | 1ull << 2 * (HEIGHT_MAX - 1)) / 2;
    struct lsm_node *node = allocate(&m->arena, sizeof *node + height * sizeof(struct lsm_node *) + key.n);

    if (node == NULL)
        return NULL;
    *node = (struct lsm_node){.key_bytes = (uint32_t)key.n, .height = height};
    memcpy(node->next + height, key.p, key.n);
    for (uint32_t level = 0; level < height; level++) {
        node->next[level] = *links[level];
        *links[level] = node;
    }
    return node;
}

int lsm_memtable_put(struct lsm_memtable *m, const struct lsm_entry *e)
{
    struct lsm_node **links[HEIGHT_MAX], *node = find(m, e->key, links);
    struct version *v = allocate(&m->arena, sizeof *v + e->value.n);

    if (v != NULL && (node == NULL || !bytes_eq(key_of(node), e->key)))
        node = insert(m, e->key, links);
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
        struct lsm_node **links[HEIGHT_MAX], *node = m->written;

        m->written = node->newest->written_before;
        node->newest = node->newest->older;
        if (node->newest != NULL)
            continue;
        find(m, key_of(node), links);
        for (uint32_t level = 0; level < node->height; level++)
            *links[level] = node->next[level];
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

static const struct lsm_node *first_visible(const struct lsm_memtable *m, const struct lsm_node *node, struct lsm_entry *out)
{
    for (; node != NULL; node = node->next[0]) {
        __builtin_prefetch(node->next[0]); /* neighbours in key order lie anywhere in the arena */
        for (const struct version *v = node->newest; v != NULL; v = v->older) {
            uint64_t record = v->is_committed ? v->record : LSM_UNCOMMITTED;

            if (record <= m->last_visible) {
                *out = (struct lsm_entry){key_of(node), bytes_of(v->value, v->value_bytes), v->is_tombstone, record};
                return node;
            }
        }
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
