/* Chooses compactions, and replaces their inputs with their outputs.  A map runs one at a time.
 *
 * Blobs can be written only in a checkpoint, and a compaction may take several.  Its finished outputs wait in the level
 * LSM_UNFINISHED meanwhile.  Only a flush changes the levels beside it, by appending to level 0, so its spans stay valid.
 *
 * On a full store, outputs end between two inputs of the lower level, and replace the inputs before that point at once.  The upper
 * inputs stay until the end, which is harmless because the outputs agree with them.  So a compaction needs free space only for its
 * upper inputs and two outputs, however much of the lower level they overlap. */
#include "gateway/map/state.h"

#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"

/* Tables in level 0: a compaction is due; it no longer waits for those of other maps; writes wait. */
#define LEVEL0_DUE 4u
#define LEVEL0_URGENT 8u
#define LEVEL0_MAX 12u

#define UPPER_TABLES_MAX 16u /* of a compaction of another level; each reads ahead */

#define MERGING_PERCENT 50u /* of the capacity */
#define NEIGHBORS_MAX 4u    /* on each side */

#define TURN_POLL_MS 20u
#define RETRY_MS 60000u
#define FULL_RETRY_MS 10000u
/* A table is compacted for its tombstones if a quarter of its entries are such, and if that rewrites at most this many entries of
 * the next level for each.  Scattered deletes thus wait for the usual compactions. */
#define ENTRIES_PER_TOMBSTONE 8u
#define FULL_EAGERNESS 8u /* on a full store or map, so many times fewer tombstones are enough */

bool lsm_compaction_lags(const struct map *m)
{
    return m->tree.levels[0].count >= LEVEL0_MAX && m->compaction.retry_ms[0] == 0;
}

/* ---- choosing ---- */

/* Consecutive tables of a level, taken together. */
struct group {
    struct lsm_span span;
    struct bytes first, last;
    uint64_t bytes, entries, tombstones;
};

static struct group group_of(const struct lsm_level *level, struct lsm_span span)
{
    struct group g = {.span = span};

    for (uint32_t i = 0; i < span.count; i++) {
        const struct lsm_table *t = level->v[span.first + i];

        g.first = i == 0 || lsm_compare(t->first, g.first) < 0 ? t->first : g.first;
        g.last = lsm_compare(t->last, g.last) > 0 ? t->last : g.last;
        g.bytes += t->needle.bytes;
        g.entries += t->entries;
        g.tombstones += t->tombstones;
    }
    return g;
}

/* The tables of a sorted level that overlap a group of another level. */
static struct group overlap_of(const struct lsm_level *level, const struct group *other)
{
    struct lsm_span span = {lsm_tables_find(level->v, level->count, other->first), 0};

    while (span.first + span.count < level->count && lsm_compare(level->v[span.first + span.count]->first, other->last) <= 0)
        span.count++;
    return group_of(level, span);
}

static uint64_t weighted_tombstones(const struct map *m, const struct group *g)
{
    return lsm_needs_room(m) ? FULL_EAGERNESS * g->tombstones : g->tombstones;
}

static bool has_dense_tombstones(const struct map *m, const struct group *g)
{
    return weighted_tombstones(m, g) >= max_u64(m->cache->sizes.dense_tombstones, g->entries / 4);
}

static bool may_compact(struct map *m, uint32_t level)
{
    return lsm_time_has_come(m, m->compaction.retry_ms[level]);
}

/* The level that exceeds its size by the largest factor, or LSM_LEVELS. */
static uint32_t fullest_level(struct map *m)
{
    uint32_t fullest = LSM_LEVELS;
    double target = (double)m->cache->sizes.level1_bytes, highest = 0;

    for (uint32_t i = 0; i + 1 < LSM_LEVELS; i++) {
        const struct lsm_level *level = &m->tree.levels[i];
        double factor = i == 0 ? (double)level->count / LEVEL0_DUE : (double)level->bytes / target;

        if (factor >= 1 && factor > highest && may_compact(m, i)) {
            highest = factor;
            fullest = i;
        }
        target *= i == 0 ? 1 : m->cache->sizes.level_ratio;
    }
    return fullest;
}

/* The table whose compaction rewrites the least of the next level, for its size. */
static uint32_t cheapest_table(const struct lsm_level *level)
{
    uint64_t lowest = UINT64_MAX;
    uint32_t cheapest = 0;

    for (uint32_t i = 0; i < level->count; i++) {
        struct group g = group_of(level, (struct lsm_span){i, 1});
        uint64_t cost = overlap_of(level + 1, &g).bytes * 1024 / g.bytes;

        if (cost < lowest) {
            lowest = cost;
            cheapest = i;
        }
    }
    return cheapest;
}

/* Adds the following tables for as long as all fit in one table of the next level.  Otherwise keys that are put in their order
 * would only ever be moved, and stay in small tables. */
static struct lsm_span fill_next_table(const struct map *m, uint32_t number, uint32_t first)
{
    const struct lsm_level *level = &m->tree.levels[number];
    uint64_t target_bytes = lsm_table_target_bytes(m, number + 1);
    uint64_t bytes = 0, entries = 0, index_bytes = 0;
    uint32_t count = 0;

    if (target_bytes == m->cache->sizes.table_bytes || journal_is_full(m->journal))
        return (struct lsm_span){first, 1};
    for (; first + count < level->count && count < UPPER_TABLES_MAX; count++) {
        const struct lsm_table *t = level->v[first + count];

        bytes += t->needle.bytes;
        entries += t->entries;
        index_bytes += t->index.bytes;
        if (count > 0 && (bytes > target_bytes || !lsm_table_may_grow(entries, index_bytes)))
            break;
    }
    return (struct lsm_span){first, count};
}

/* The tables of level 0 can only be compacted together. */
static bool find_tombstones(struct map *m, uint32_t first_level, uint32_t *level, struct lsm_span *upper)
{
    for (*level = first_level; *level + 1 < LSM_LEVELS; ++*level) {
        const struct lsm_level *l = &m->tree.levels[*level];

        for (*upper = (struct lsm_span){0, *level == 0 ? l->count : 1}; upper->first < l->count; upper->first += upper->count) {
            struct group g = group_of(l, *upper);

            if (has_dense_tombstones(m, &g) &&
                overlap_of(l + 1, &g).entries <= ENTRIES_PER_TOMBSTONE * weighted_tombstones(m, &g) && may_compact(m, *level))
                return true;
        }
    }
    return false;
}

/* Below level 0, tombstones come first.  A mass deletion keeps the levels over their sizes, and other tables are cheaper to move,
 * so scans would have to pass all deleted rows until it has ended. */
static bool choose(struct map *m, uint32_t *level, struct lsm_span *upper)
{
    uint32_t fullest = fullest_level(m);

    if (fullest == LSM_LEVELS)
        return find_tombstones(m, 0, level, upper);
    if (fullest > 0 && find_tombstones(m, 1, level, upper))
        return true;
    *level = fullest;
    if (*level == 0)
        *upper = (struct lsm_span){0, m->tree.levels[0].count};
    else
        *upper = fill_next_table(m, *level, cheapest_table(&m->tree.levels[*level]));
    return may_compact(m, *level);
}

/* Finds the next tables with tombstones for a running purge, or ends it. */
static bool choose_for_purge(struct map *m, struct lsm_span *upper)
{
    struct lsm_purge *p = &m->purge;

    for (; p->is_running && p->level + 1 < LSM_LEVELS; p->level++, p->position.n = 0) {
        const struct lsm_level *l = &m->tree.levels[p->level];
        uint32_t at = p->level > 0 ? lsm_tables_find(l->v, l->count, lsm_bound_get(&p->position)) : 0;

        while (p->level > 0 && at < l->count && l->v[at]->tombstones == 0)
            at++;
        *upper = (struct lsm_span){at, p->level > 0 ? at < l->count : p->position.n == 0 ? l->count : 0};
        struct group g = group_of(l, *upper);

        if (g.tombstones == 0)
            continue;
        if (!may_compact(m, p->level))
            return false;
        lsm_bound_set_after(&p->position, g.last);
        return true;
    }
    p->is_running = false;
    return false;
}

static bool is_underfilled(const struct map *m, const struct lsm_table *t)
{
    return t->needle.bytes < m->cache->sizes.table_bytes / 4 * 3;
}

/* Scattered deletes make tables smaller but not fewer.  So in a large manifest, a compaction also takes in the small tables beside
 * its lower inputs. */
static struct lsm_span with_small_neighbors(const struct map *m, const struct lsm_level *level, struct lsm_span span)
{
    uint32_t first = span.first, end = span.first + span.count;

    if (lsm_capacity_percent(m) < MERGING_PERCENT)
        return span;
    while (first > 0 && span.first - first < NEIGHBORS_MAX && is_underfilled(m, level->v[first - 1]))
        first--;
    while (end < level->count && end - span.first - span.count < NEIGHBORS_MAX && is_underfilled(m, level->v[end]))
        end++;
    return (struct lsm_span){first, end - first};
}

static void begin(struct map *m, uint32_t level, struct lsm_span span, bool is_for_purge)
{
    struct lsm_compaction *c = &m->compaction;
    struct group upper = group_of(&m->tree.levels[level], span), lower = overlap_of(&m->tree.levels[level + 1], &upper);
    /* Frequent checkpoints leave small tables.  They are merged within level 0 until they are worth a rewrite of level 1. */
    bool is_small = upper.bytes < m->cache->sizes.table_bytes && upper.bytes < lower.bytes / 4;
    bool stays = level == 0 && span.count >= LEVEL0_DUE && is_small && !is_for_purge;

    c->level = level;
    c->upper = span;
    c->lower = stays ? (struct lsm_span){0} : with_small_neighbors(m, &m->tree.levels[level + 1], lower.span);
    c->is_move = span.count == 1 && c->lower.count == 0 && !has_dense_tombstones(m, &upper) && !is_for_purge;
    m->cache->compactions++;
    lsm_rewrite_start(m, &c->rewrite, stays ? 0 : level + 1);
}

static bool awaits_retry(const struct lsm_compaction *c)
{
    for (uint32_t level = 0; level < LSM_LEVELS; level++)
        if (c->retry_ms[level] != 0)
            return true;
    return false;
}

/* The maps of a loop take turns, because each compaction has a table in memory. */
static void begin_if_due(struct map *m)
{
    struct lsm_compaction *c = &m->compaction;
    bool is_urgent = m->tree.levels[0].count >= LEVEL0_URGENT;
    struct lsm_span upper;
    uint32_t level;

    if (!c->may_be_due)
        return;
    if (m->cache->compactions > 0 && !is_urgent)
        (void)lsm_time_has_come(m, loop_now_ms(m->loop) + TURN_POLL_MS);
    else if (choose(m, &level, &upper))
        begin(m, level, upper, false);
    else if (choose_for_purge(m, &upper))
        begin(m, m->purge.level, upper, true);
    else
        c->may_be_due = awaits_retry(c);
}

/* ---- running ---- */

static void retire(struct map *m, struct lsm_level *level, struct lsm_span span)
{
    while (span.count-- > 0) {
        struct lsm_table *table = lsm_level_remove(level, span.first + span.count);

        lsm_succeeded(m, journal_retire(m->journal, &table->needle));
        lsm_cache_forget(m->cache, table);
        free(table);
    }
}

static void move_table(struct map *m, struct lsm_level *from, uint32_t at, struct lsm_level *to, uint32_t before)
{
    if (lsm_succeeded(m, lsm_level_insert(to, before, from->v[at])))
        lsm_level_remove(from, at);
}

/* Replaces the first `count` of the remaining lower inputs with the finished outputs. */
static void install_outputs(struct map *m, uint32_t count)
{
    struct lsm_compaction *c = &m->compaction;
    struct lsm_level *lower = &m->tree.levels[c->rewrite.level], *outputs = &m->tree.levels[LSM_UNFINISHED];
    struct lsm_span rest = {c->lower.first + outputs->count, c->lower.count - count};

    retire(m, lower, (struct lsm_span){c->lower.first, count});
    for (uint32_t i = outputs->count; i-- > 0;)
        move_table(m, outputs, i, lower, c->lower.first);
    c->lower = rest;
}

/* With an empty builder, the outputs have all that is left of the entries before the position, unless one was rejected. */
static void install_early(struct map *m)
{
    struct lsm_compaction *c = &m->compaction;
    const struct lsm_level *lower = &m->tree.levels[c->rewrite.level], *outputs = &m->tree.levels[LSM_UNFINISHED];

    if (c->lower.count == 0 || c->rewrite.builder.entries != 0 || c->rewrite.write.is_rejected)
        return;
    struct lsm_table *const *inputs = &lower->v[c->lower.first];
    uint32_t count = lsm_tables_find(inputs, c->lower.count, lsm_bound_get(&c->rewrite.position));
    if (count < c->lower.count && outputs->count > 0 &&
        lsm_compare(inputs[count]->first, outputs->v[outputs->count - 1]->last) <= 0)
        return;
    m->checkpoint.frees_tables |= count > 0;
    install_outputs(m, count);
}

static void install(struct map *m)
{
    struct lsm_compaction *c = &m->compaction;
    struct lsm_level *upper = &m->tree.levels[c->level];

    c->retry_ms[c->level] = 0;
    if (c->is_move) {
        move_table(m, upper, c->upper.first, &m->tree.levels[c->rewrite.level], c->lower.first);
        return;
    }
    m->checkpoint.frees_tables = true;
    retire(m, upper, c->upper);
    install_outputs(m, c->lower.count);
}

void lsm_compaction_stop(struct map *m)
{
    m->cache->compactions -= m->compaction.rewrite.is_running;
    lsm_rewrite_stop(&m->compaction.rewrite);
}

/* The steps grow with level 0, so that a busy loop slows down before its writes have to stop. */
static void proceed(struct map *m)
{
    struct lsm_compaction *c = &m->compaction;
    uint32_t backlog = m->tree.levels[0].count - (uint32_t)min_u64(m->tree.levels[0].count, LEVEL0_DUE);
    int rc = c->is_move ? 0 : lsm_rewrite_step(&c->rewrite, LSM_STEP_NS * (1 + min_u64(backlog, LEVEL0_MAX)));

    if (rc == DFS_EAGAIN)
        return;
    if (rc == 0) {
        install(m);
    } else if (rc == DFS_ECORRUPT) {
        log_error("cannot compact level %u of the map with id %016llx, because a block is corrupt; the map tries again in a minute",
                  c->level, (unsigned long long)journal_id(m->journal));
        c->retry_ms[c->level] = loop_now_ms(m->loop) + clock_interval_ms(RETRY_MS);
    } else if (rc == DFS_ENOSPC) { /* waiting would keep the checkpoint from freeing the retired needles */
        c->retry_ms[c->level] = loop_now_ms(m->loop) + clock_interval_ms(FULL_RETRY_MS);
    } else {
        lsm_succeeded(m, rc);
    }
    if (rc != 0) /* a purge repeats the level */
        m->purge.position.n = 0;
    lsm_compaction_stop(m);
    lsm_wake(m);
}

void lsm_compaction_step(struct map *m)
{
    struct lsm_rewrite *w = &m->compaction.rewrite;
    struct lsm_level *unfinished = &m->tree.levels[LSM_UNFINISHED];
    bool is_open = m->checkpoint.state == LSM_CHECKPOINT_OPEN;

    if (w->is_running && w->table == NULL && m->state == MAP_CLOSING)
        lsm_compaction_stop(m);
    if (w->is_running && is_open && journal_is_full(m->journal))
        install_early(m);
    if (w->is_running && is_open && m->state != MAP_ENDING && !lsm_checkpoint_is_urgent(m))
        proceed(m);
    if (!w->is_running && is_open)
        retire(m, unfinished, (struct lsm_span){0, unfinished->count});
    /* The tables that a predecessor has left unfinished must go first, which takes a checkpoint. */
    if (!w->is_running && unfinished->count == 0 && (m->state == MAP_OPEN || m->state == MAP_DRAINING))
        begin_if_due(m);
}
