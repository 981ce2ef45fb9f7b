/* Writes a merge as new tables.  It keeps one table in memory, and of its inputs only the blocks that it reads ahead.
 * Each step begins a new merge at the key where the last one stopped. */
#include "gateway/map/state.h"

#include "needle/array.h"
#include "needle/err.h"
#include "net/sys/clock.h"

#define ENTRIES_PER_CLOCK_READING 64u

static bool is_flush(const struct lsm_rewrite *w)
{
    return w == &w->map->checkpoint.flush;
}

void lsm_rewrite_start(struct map *m, struct lsm_rewrite *w, uint32_t level)
{
    *w = (struct lsm_rewrite){.map = m, .level = level, .is_running = true, .builder.block_bytes = m->cache->sizes.block_bytes};
    lsm_wake(m);
}

void lsm_rewrite_stop(struct lsm_rewrite *w)
{
    lsm_holds_release(&w->holds);
    lsm_builder_release(&w->builder);
    free(w->table);
    w->table = NULL;
    w->is_running = false;
}

/* ---- storing a table ---- */

static void on_stored(struct journal_write *write)
{
    struct lsm_rewrite *w = write->arg;
    struct map *m = w->map;
    struct lsm_level *level = &m->tree.levels[is_flush(w) ? 0 : LSM_UNFINISHED];

    w->table->needle = write->needle;
    if (write->is_rejected)
        free(w->table);
    else if (lsm_succeeded(m, lsm_level_insert(level, level->count, w->table)))
        lsm_cache_warm(m->cache, w->table, w->blob.p);
    else
        return;
    w->table = NULL;
    lsm_builder_release(&w->builder);
    lsm_wake(m);
}

static int store_table(struct lsm_rewrite *w)
{
    int rc = lsm_builder_finish(&w->builder, &w->table);

    if (rc != 0)
        return rc;
    w->blob = bytes_of(w->builder.data.out.p, w->builder.data.out.n);
    w->write =
        (struct journal_write){.pieces = &w->blob, .piece_count = 1, .arg = w, .done = on_stored, .is_optional = !is_flush(w)};
    rc = journal_write_blob(w->map->journal, &w->write);
    return rc != 0 ? rc : DFS_EAGAIN;
}

/* ---- filling a table ---- */

/* Whether a table that is older than the inputs may have the key.  Otherwise its tombstone is not needed. */
static bool may_be_below(const struct lsm_rewrite *w, struct bytes key)
{
    const struct lsm_level *levels = w->map->tree.levels;

    if (is_flush(w) && levels[0].count > 0)
        return true;
    for (uint32_t level = w->level + 1; level < LSM_LEVELS; level++)
        if (lsm_level_find(&levels[level], key) != NULL)
            return true;
    return false;
}

/* The tables that a later compaction merges this one with, or NULL. */
static const struct lsm_level *next_level(const struct lsm_rewrite *w)
{
    return w->level > 0 && w->level + 1 < LSM_LEVELS ? &w->map->tree.levels[w->level + 1] : NULL;
}

/* Whether a compaction on a full store should end its table here, because it has passed some of its lower inputs and can then
 * replace them. */
static bool frees_inputs_before(const struct lsm_rewrite *w, struct bytes key)
{
    const struct map *m = w->map;
    const struct lsm_builder *b = &w->builder;
    struct lsm_span span = m->compaction.lower;

    if (is_flush(w) || span.count == 0 || !journal_is_full(m->journal) ||
        (m->tree.levels[LSM_UNFINISHED].count == 0 && b->data.out.n < m->cache->sizes.table_bytes / 2))
        return false;
    struct lsm_table *const *inputs = &m->tree.levels[w->level].v[span.first];
    uint32_t passed = lsm_tables_find(inputs, span.count, key);
    struct bytes last = bytes_of(b->data.out.p + b->last_at, b->last_bytes);
    return passed > 0 && (passed == span.count || lsm_compare(inputs[passed]->first, last) > 0);
}

static uint64_t table_bytes(const struct lsm_rewrite *w, uint64_t target_bytes)
{
    const struct lsm_builder *b = &w->builder;
    uint64_t usual = w->map->cache->sizes.table_bytes;

    if (is_flush(w) && journal_is_full(w->map->journal))
        return min_u64(usual, LSM_FULL_WRITE_BYTES);
    return lsm_table_may_grow(b->entries, b->index.out.n) ? target_bytes : usual;
}

/* A table also ends before it overlaps many tables of the next level, which bounds the work of its own compaction. */
static bool must_end_before(const struct lsm_rewrite *w, struct bytes key, uint64_t target_bytes)
{
    const struct lsm_level *next = next_level(w);

    return w->builder.data.out.n >= table_bytes(w, target_bytes) || frees_inputs_before(w, key) ||
           (next != NULL && w->overlapped_end < next->count && lsm_compare(next->v[w->overlapped_end]->first, key) <= 0);
}

static int add_entry(struct lsm_rewrite *w, const struct lsm_entry *e, uint64_t target_bytes)
{
    const struct lsm_sizes *sizes = &w->map->cache->sizes;
    const struct lsm_level *next = next_level(w);
    struct lsm_buffer *blob = &w->builder.data.out;

    /* One allocation, with room for the index and the filter, spares the copies and the holes in the heap that growing leaves. */
    if (!ARRAY_RESERVE(blob->p, blob->cap, target_bytes + target_bytes / 8))
        return DFS_ENOMEM;
    if (w->builder.entries == 0 && next != NULL)
        w->overlapped_end = lsm_tables_find(next->v, next->count, e->key) + 2 * sizes->level_ratio;
    size_t entry_bytes = e->key.n + e->value.n;
    w->builder.block_bytes = lsm_block_target_bytes(w->map, target_bytes, entry_bytes, w->builder.separator_bytes);
    return lsm_builder_add(&w->builder, e);
}

/* Adds entries until the time is over (0), the table is complete (DFS_EFULL), or the merge fails or ends. */
static int fill_table(struct lsm_rewrite *w, struct lsm_merge *merge, uint64_t end_ns)
{
    uint64_t target_bytes = lsm_table_target_bytes(w->map, w->level);
    struct bytes last = BYTES_NONE;
    const struct lsm_entry *e;
    int rc;

    for (uint32_t count = 1; (rc = lsm_merge_next(merge, &e)) == 0; count++) {
        if (!e->is_tombstone || may_be_below(w, e->key))
            rc = w->builder.entries > 0 && must_end_before(w, e->key, target_bytes) ? DFS_EFULL : add_entry(w, e, target_bytes);
        if (rc != 0)
            break;
        last = e->key;
        if (count % ENTRIES_PER_CLOCK_READING == 0 && clock_mono_ns() >= end_ns)
            break;
    }
    if (last.n > 0)
        lsm_bound_set_after(&w->position, last);
    return rc;
}

static void add_compaction_inputs(const struct map *m, struct lsm_merge *merge)
{
    const struct lsm_compaction *c = &m->compaction;
    const struct lsm_level *lower = &m->tree.levels[c->rewrite.level], *upper = &m->tree.levels[c->level];

    for (uint32_t i = c->upper.count; i-- > 0;)
        lsm_merge_add_tables(merge, &upper->v[c->upper.first + i], 1);
    if (c->lower.count > 0)
        lsm_merge_add_tables(merge, &lower->v[c->lower.first], c->lower.count);
}

static int merge_some(struct lsm_rewrite *w, uint64_t budget_ns)
{
    struct map *m = w->map;
    struct lsm_holds earlier = w->holds;
    uint32_t sources = is_flush(w) ? 1 : m->compaction.upper.count + 1;
    struct lsm_merge *merge = lsm_merge_new(&w->holds, sources, lsm_bound_get(&w->position), BYTES_NONE, true);

    if (merge == NULL)
        return DFS_ENOMEM;
    w->holds = (struct lsm_holds){0};
    lsm_holds_begin(&w->holds, &m->fetcher, UINT64_MAX);
    if (is_flush(w))
        lsm_merge_add_memtable(merge, m->frozen);
    else
        add_compaction_inputs(m, merge);
    int rc = fill_table(w, merge, clock_mono_ns() + budget_ns);
    free(merge);
    lsm_holds_release(&earlier);
    return rc;
}

int lsm_rewrite_step(struct lsm_rewrite *w, uint64_t budget_ns)
{
    if (w->table != NULL || !lsm_holds_are_ready(&w->holds))
        return DFS_EAGAIN;
    if (w->write.is_rejected)
        return DFS_ENOSPC;
    if (w->is_at_end)
        return 0;
    int rc = merge_some(w, budget_ns);
    if (rc == 0) {
        lsm_wake(w->map);
        return DFS_EAGAIN;
    }
    w->is_at_end = rc == DFS_ENOTFOUND;
    if (rc != DFS_EFULL && !w->is_at_end)
        return rc;
    return w->builder.entries > 0 ? store_table(w) : 0;
}
