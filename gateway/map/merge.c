/* Merges sorted sources, and reads ahead when one of them lacks a page. */
#include "gateway/map/merge.h"

#include <stdlib.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"

/* A source reads ahead three times as many blocks as it has used, so a scan of n blocks takes about log n attempts. */
#define READAHEAD_FACTOR 3u
#define READAHEAD_BLOCKS_MAX 256u
#define STREAM_BLOCKS 15u
#define SKIPPED_BLOCKS_MAX 512u /* that are examined for each block that is read ahead between seeks */

struct source {
    enum { SOURCE_NEW, SOURCE_AT_ENTRY, SOURCE_ENDED, SOURCE_FAILED } state;
    struct lsm_entry entry;

    struct lsm_memtable *memtable;
    const struct lsm_node *node;

    struct lsm_table *const *tables;
    uint32_t table_count;
    uint32_t table, block, position; /* of the entry */
    struct lsm_page *index, *page;   /* of that table and block, or NULL */
    uint32_t blocks_used;
    bool is_ahead; /* read_expected() has moved it to this block, so all of the block's entries are still to come */
};

struct lsm_merge {
    struct lsm_holds *holds;
    bool streams;
    int rc;
    bool is_seeking;      /* the next entry is the first from `target` on; otherwise the first after `last` */
    struct bytes last;
    size_t group_bytes;   /* the last repeated seek skipped the keys with a common prefix of this length; 0: there was none */
    uint32_t since_seek;  /* entries returned since then */
    uint32_t expected;    /* entries that the caller is still likely to take; 0: unknown */
    struct lsm_bound target, to;
    struct source **order; /* those that are at an entry: by key, and the newest first */
    uint32_t count, cap, order_count;
    struct source sources[];
};

static void set_bound(struct lsm_bound *b, struct bytes key)
{
    b->n = min_u64(key.n, sizeof b->p);
    if (b->n > 0)
        memcpy(b->p, key.p, b->n);
}

void lsm_bound_set_after(struct lsm_bound *b, struct bytes key)
{
    CHECK(key.n <= MAP_KEY_MAX);
    set_bound(b, key);
    b->p[b->n++] = '\0';
}

static bool is_beyond(const struct lsm_merge *m, struct bytes key)
{
    return m->to.n > 0 && lsm_compare(key, lsm_bound_get(&m->to)) >= 0;
}

/* ---- one source ---- */

static int end_source(struct source *s)
{
    s->state = SOURCE_ENDED;
    return 0;
}

static int enter_table(struct lsm_merge *m, struct source *s, uint32_t table)
{
    struct lsm_page *index;

    s->table = table;
    s->block = 0;
    s->index = s->page = NULL;
    if (table == s->table_count || is_beyond(m, s->tables[table]->first))
        return end_source(s);
    int rc = lsm_hold_index(m->holds, s->tables[table], &index);
    s->state = rc == 0 ? SOURCE_AT_ENTRY : SOURCE_FAILED;
    s->index = rc == 0 ? index : NULL;
    return rc;
}

static int enter_block(struct lsm_merge *m, struct source *s, uint32_t block)
{
    s->block = block;
    s->position = 0;
    if (is_beyond(m, lsm_block_key(&s->index->block, block)))
        return end_source(s);
    int rc = lsm_hold_block(m->holds, s->index, block, &s->page);
    s->state = rc == 0 ? SOURCE_AT_ENTRY : SOURCE_FAILED;
    s->blocks_used += rc == 0;
    return rc;
}

static int enter_next_block(struct lsm_merge *m, struct source *s)
{
    if (s->block + 1 < s->index->block.count)
        return enter_block(m, s, s->block + 1);
    int rc = enter_table(m, s, s->table + 1);
    return s->state == SOURCE_AT_ENTRY ? enter_block(m, s, 0) : rc;
}

/* Reads the entry at s->position, or the first of the next block. */
static int settle(struct lsm_merge *m, struct source *s)
{
    int rc = 0;

    if (s->position == s->page->block.count) {
        s->page->is_spent |= m->streams;
        rc = enter_next_block(m, s);
    }
    if (s->state == SOURCE_AT_ENTRY)
        lsm_block_entry(&s->page->block, s->position, &s->entry);
    return rc;
}

static int seek_source(struct lsm_merge *m, struct source *s, struct bytes key)
{
    if (s->memtable != NULL) {
        s->node = lsm_memtable_seek(s->memtable, key, &s->entry);
        s->state = s->node != NULL ? SOURCE_AT_ENTRY : SOURCE_ENDED;
        return 0;
    }
    if (s->page == NULL || lsm_compare(lsm_block_key(&s->page->block, s->page->block.count - 1), key) < 0) {
        int rc = enter_table(m, s, s->table + lsm_tables_find(s->tables + s->table, s->table_count - s->table, key));

        if (s->state == SOURCE_AT_ENTRY)
            rc = enter_block(m, s, lsm_index_find(&s->index->block, key));
        if (s->state != SOURCE_AT_ENTRY)
            return rc;
    }
    s->position = lsm_block_find(&s->page->block, key);
    return settle(m, s);
}

static int advance_source(struct lsm_merge *m, struct source *s)
{
    if (s->memtable != NULL) {
        s->node = lsm_memtable_next(s->memtable, s->node, &s->entry);
        return s->node != NULL ? 0 : end_source(s);
    }
    s->position++;
    return settle(m, s);
}

/* ---- reading ahead ---- */

/* Whether a block may have the first key of a group, so that a seek can end in it.  The index bounds its keys on both sides. */
static bool may_begin_group(const struct lsm_page *index, uint32_t block, size_t group_bytes)
{
    const struct lsm_block *b = &index->block;

    return block + 1 == b->count || lsm_shared_bytes(lsm_block_key(b, block), lsm_block_key(b, block + 1)) < group_bytes;
}

/* Asks for the next blocks of a source.  While the caller jumps from group to group, as a listing of directories does, it asks only
 * for the blocks in which a group begins.  A wrong guess costs another attempt. */
static void read_ahead(struct lsm_merge *m, const struct source *s)
{
    uint64_t wanted = m->streams ? STREAM_BLOCKS : min_u64((uint64_t)READAHEAD_FACTOR * s->blocks_used, READAHEAD_BLOCKS_MAX);
    uint64_t skips = wanted * SKIPPED_BLOCKS_MAX;
    bool jumps = m->group_bytes > 0 && m->since_seek < 8;
    uint32_t block = s->block + 1;

    for (uint32_t table = s->table; table < s->table_count && wanted > 0 && skips > 0; table++, block = 0) {
        struct lsm_page *index, *page;

        if (is_beyond(m, s->tables[table]->first))
            return;
        if (lsm_hold_index(m->holds, s->tables[table], &index) != 0) {
            wanted -= min_u64(wanted, jumps ? 1 : s->tables[table]->blocks);
            continue;
        }
        for (; block < index->block.count && wanted > 0 && skips > 0; block++) {
            if (is_beyond(m, lsm_block_key(&index->block, block)))
                return;
            if (jumps && !may_begin_group(index, block, m->group_bytes)) {
                skips--;
                continue;
            }
            (void)lsm_hold_block(m->holds, index, block, &page);
            wanted--;
        }
    }
}

/* A key that no key of the source's block exceeds. */
static struct bytes block_end(const struct source *s)
{
    return s->block + 1 < s->index->block.count ? lsm_block_key(&s->index->block, s->block + 1) : s->tables[s->table]->last;
}

/* The source whose block ends first.  NULL if all have ended, or if one lacks its index. */
static struct source *first_to_end(struct lsm_merge *m)
{
    struct source *first = NULL;

    for (struct source *s = m->sources; s < m->sources + m->count; s++) {
        if (s->memtable != NULL || s->state == SOURCE_ENDED)
            continue;
        if (s->index == NULL)
            return NULL;
        if (first == NULL || lsm_compare(block_end(s), block_end(first)) < 0)
            first = s;
    }
    return first;
}

/* Asks for the blocks of all sources in the order in which the merge would reach them, until they have the expected entries.  A
 * sparse level thus reads no further than a dense one.  Large or shadowed entries make the estimate too high, so it asks for at
 * least half as many blocks as were used.  It moves the sources, which a merge that has failed no longer needs. */
static void read_expected(struct lsm_merge *m)
{
    uint64_t entries = 0, blocks_used = 0;
    struct source *s;

    for (s = m->sources; s < m->sources + m->count; s++)
        blocks_used += s->blocks_used - (s->blocks_used > 0); /* without the block in which it began */
    for (uint32_t i = 0; i < READAHEAD_BLOCKS_MAX && (s = first_to_end(m)) != NULL; i++) {
        entries += s->is_ahead ? s->tables[s->table]->entries / s->tables[s->table]->blocks : 0;
        if (entries >= m->expected && i >= blocks_used / 2)
            return;
        s->is_ahead = true;
        (void)enter_next_block(m, s);
    }
}

static int fail(struct lsm_merge *m, int rc)
{
    m->rc = rc;
    if (rc == DFS_EAGAIN && m->expected > 0) {
        read_expected(m);
        return rc;
    }
    for (struct source *s = m->sources; s < m->sources + m->count && rc == DFS_EAGAIN; s++)
        if (s->state == SOURCE_FAILED || (s->state == SOURCE_AT_ENTRY && !m->streams))
            read_ahead(m, s);
    return rc;
}

/* ---- the merge ---- */

struct lsm_merge *lsm_merge_new(struct lsm_holds *holds, uint32_t sources, struct bytes from, struct bytes to, bool streams)
{
    struct lsm_merge *m = malloc(sizeof *m + sources * (sizeof(struct source) + sizeof(struct source *)));

    if (m == NULL)
        return NULL;
    memset(m, 0, offsetof(struct lsm_merge, target));
    m->holds = holds;
    m->streams = streams;
    m->is_seeking = true;
    set_bound(&m->target, from);
    set_bound(&m->to, to);
    m->order = (struct source **)(m->sources + sources);
    m->cap = sources;
    m->count = m->order_count = 0;
    return m;
}

void lsm_merge_add_memtable(struct lsm_merge *m, struct lsm_memtable *memtable)
{
    CHECK(m->count < m->cap);
    m->sources[m->count++] = (struct source){.memtable = memtable};
}

void lsm_merge_add_tables(struct lsm_merge *m, struct lsm_table *const *tables, uint32_t count)
{
    CHECK(m->count < m->cap);
    if (count > 0)
        m->sources[m->count++] = (struct source){.tables = tables, .table_count = count};
}

void lsm_merge_add_tree(struct lsm_merge *m, const struct lsm_manifest *tree)
{
    for (uint32_t i = tree->levels[0].count; i-- > 0;)
        lsm_merge_add_tables(m, &tree->levels[0].v[i], 1);
    for (uint32_t level = 1; level < LSM_LEVELS; level++)
        lsm_merge_add_tables(m, tree->levels[level].v, tree->levels[level].count);
}

void lsm_merge_expect(struct lsm_merge *m, uint32_t entries)
{
    m->expected = entries;
}

/* Moves order[at] to its place among the later ones, which are in order. */
static void sink(struct lsm_merge *m, uint32_t at)
{
    struct source *s = m->order[at];

    for (; at + 1 < m->order_count; at++) {
        struct source *next = m->order[at + 1];
        int order = lsm_compare(s->entry.key, next->entry.key);

        if (order < 0 || (order == 0 && s < next))
            break;
        m->order[at] = next;
    }
    m->order[at] = s;
}

/* It goes on after a source has failed, so that the pages of all sources are fetched together. */
static int seek_all(struct lsm_merge *m)
{
    struct bytes target = lsm_bound_get(&m->target);
    int result = 0;

    m->is_seeking = false;
    m->order_count = 0;
    if (is_beyond(m, target))
        return DFS_ENOTFOUND;
    for (struct source *s = m->sources; s < m->sources + m->count; s++) {
        bool must_move = s->state == SOURCE_NEW || (s->state == SOURCE_AT_ENTRY && lsm_compare(s->entry.key, target) < 0);
        int rc = must_move ? seek_source(m, s, target) : 0;

        result = result != 0 ? result : rc;
        if (s->state == SOURCE_AT_ENTRY)
            m->order[m->order_count++] = s;
    }
    for (uint32_t i = m->order_count; i-- > 0;)
        sink(m, i);
    return result;
}

static int pass_last(struct lsm_merge *m)
{
    do {
        struct source *s = m->order[0];
        int rc = advance_source(m, s);

        if (rc != 0)
            return rc;
        if (s->state == SOURCE_AT_ENTRY)
            sink(m, 0);
        else
            ARRAY_REMOVE(m->order, m->order_count, 0);
    } while (m->order_count > 0 && bytes_eq(m->order[0]->entry.key, m->last));
    return 0;
}

int lsm_merge_next(struct lsm_merge *m, const struct lsm_entry **out)
{
    if (m->rc != 0)
        return m->rc;
    int rc = m->is_seeking ? seek_all(m) : pass_last(m);
    if (rc != 0)
        return fail(m, rc);
    if (m->order_count == 0 || is_beyond(m, m->order[0]->entry.key))
        return fail(m, DFS_ENOTFOUND);
    *out = &m->order[0]->entry;
    m->last = (*out)->key;
    m->since_seek++;
    m->expected -= m->expected > 0;
    return 0;
}

void lsm_merge_seek(struct lsm_merge *m, struct bytes key, bool repeats)
{
    if (lsm_compare(key, m->is_seeking ? lsm_bound_get(&m->target) : m->last) <= 0)
        return;
    if (repeats) {
        m->group_bytes = lsm_shared_bytes(m->last, key);
        m->since_seek = 0;
    }
    m->expected = 0;
    set_bound(&m->target, key);
    m->is_seeking = true;
}

void lsm_merge_refresh(struct lsm_merge *m)
{
    if (!m->is_seeking)
        lsm_bound_set_after(&m->target, m->last);
    m->is_seeking = true;
    m->sources[0].state = SOURCE_NEW;
}
