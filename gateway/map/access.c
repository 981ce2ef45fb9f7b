/* What a running transaction can do: read, scan and write.
 *
 * A read notes the last record whose entries it has seen, tombstones included, and the transaction later waits for that record.  A
 * key that no pending record has touched is the same in the acknowledged state, so reading it adds no wait. */
#include "gateway/map/state.h"

#include <stdlib.h>

#include "gateway/journal/space.h"
#include "needle/check.h"
#include "needle/err.h"

#define MARK_KEY_BYTES 4u

struct map_cursor {
    struct map_txn *txn;
    struct lsm_merge *merge;
    uint32_t writes; /* of the attempt, when the merge last looked at the memtable */
    struct map_cursor *next;
};

/* A row of tombstones that one call of map_next() passes. */
struct tombstones {
    struct bytes first, last;
    uint32_t count;
};

static bool is_user_key(struct bytes key)
{
    return key.n > 0 && key.p[0] != '\0';
}

static void remember_error(struct map_txn *t, int rc)
{
    if (t->map->attempt.rc == 0)
        t->map->attempt.rc = rc;
}

static void depend_on(struct map_txn *t, uint64_t record)
{
    if (record > t->last_record && record != LSM_UNCOMMITTED)
        t->last_record = record;
}

static int end_read(struct map_txn *t, int rc)
{
    t->map->attempt.lacks_page |= rc == DFS_EAGAIN;
    return rc;
}

/* ---- single keys ---- */

struct lookup {
    struct lsm_holds *holds;
    struct bytes key;
    uint32_t hash;
    bool lacks_filter; /* the result is unknown, and the search goes on only to ask for the other filters */
    struct lsm_entry entry;
};

static bool is_in_memtable(struct lsm_memtable *memtable, struct lookup *l)
{
    return memtable != NULL && lsm_memtable_get(memtable, l->key, &l->entry);
}

static int search_table(struct lsm_table *table, struct lookup *l)
{
    struct lsm_page *filter, *index, *page;

    if (table == NULL)
        return DFS_ENOTFOUND;
    int rc = lsm_hold_filter(l->holds, table, &filter);
    l->lacks_filter |= rc == DFS_EAGAIN;
    /* A filter that cannot be read excludes nothing. */
    if (rc == DFS_EAGAIN || (rc == 0 && !lsm_filter_may_have(bytes_of(filter->data, filter->part.bytes), l->hash)))
        return DFS_ENOTFOUND;
    rc = lsm_hold_index(l->holds, table, &index);
    if (rc == 0)
        rc = lsm_hold_block(l->holds, index, lsm_index_find(&index->block, l->key), &page);
    if (rc != 0)
        return rc;
    uint32_t i = lsm_block_find(&page->block, l->key);
    if (i == page->block.count)
        return DFS_ENOTFOUND;
    lsm_block_entry(&page->block, i, &l->entry);
    return bytes_eq(l->entry.key, l->key) ? 0 : DFS_ENOTFOUND;
}

static int search_tables(const struct lsm_level *levels, struct lookup *l)
{
    int rc = DFS_ENOTFOUND;

    l->hash = lsm_filter_hash(l->key);
    for (uint32_t i = levels[0].count; i-- > 0 && rc == DFS_ENOTFOUND;) {
        struct lsm_table *table = levels[0].v[i];

        if (lsm_compare(table->first, l->key) <= 0 && lsm_compare(l->key, table->last) <= 0)
            rc = search_table(table, l);
    }
    for (uint32_t level = 1; level < LSM_LEVELS && rc == DFS_ENOTFOUND; level++)
        rc = search_table(lsm_level_find(&levels[level], l->key), l);
    return l->lacks_filter ? DFS_EAGAIN : rc;
}

int lsm_get(struct map_txn *t, struct bytes key, struct bytes *value)
{
    struct map *m = t->map;
    struct lookup l = {.holds = &m->attempt.holds, .key = key};
    int rc = is_in_memtable(m->memtable, &l) || is_in_memtable(m->frozen, &l) ? 0 : search_tables(m->tree.levels, &l);

    if (rc != 0)
        return end_read(t, rc);
    depend_on(t, l.entry.record);
    if (l.entry.is_tombstone)
        return DFS_ENOTFOUND;
    *value = l.entry.value;
    return 0;
}

int map_get(struct map_txn *t, struct bytes key, struct bytes *value)
{
    return is_user_key(key) ? lsm_get(t, key, value) : DFS_ENOTFOUND;
}

/* ---- cursors ---- */

int lsm_scan(struct map_txn *t, struct bytes from, struct bytes to, struct map_cursor **out)
{
    struct map *m = t->map;
    const struct lsm_level *levels = m->tree.levels;
    struct map_cursor *c = malloc(sizeof *c);
    struct lsm_merge *merge = lsm_merge_new(&m->attempt.holds, 2 + levels[0].count + LSM_LEVELS - 1, from, to, false);

    if (c == NULL || merge == NULL) {
        free(c);
        free(merge);
        return DFS_ENOMEM;
    }
    lsm_merge_add_memtable(merge, m->memtable);
    if (m->frozen != NULL)
        lsm_merge_add_memtable(merge, m->frozen);
    lsm_merge_add_tree(merge, &m->tree);
    *c = (struct map_cursor){t, merge, m->attempt.writes, m->attempt.cursors};
    m->attempt.cursors = c;
    *out = c;
    return 0;
}

int map_scan(struct map_txn *t, struct bytes from, struct bytes to, struct map_cursor **out)
{
    return lsm_scan(t, is_user_key(from) ? from : BYTES_LIT("\1"), to, out);
}

void map_expect(struct map_cursor *c, uint32_t count)
{
    lsm_merge_expect(c->merge, count);
}

/* An attempt that stops for a page leaves its gap too, so the next attempt needs none of the blocks that this one has passed.
 * One that ignores the pending records leaves none, because those may have put keys into it. */
static void remember_gap(struct map_txn *t, struct tombstones *row)
{
    struct map *m = t->map;
    struct lsm_bound to;

    if (row->count >= m->cache->sizes.gap_tombstones && !t->ignores_pending) {
        lsm_bound_set_after(&to, row->last);
        lsm_gaps_add(&m->gaps, &(struct lsm_gap){row->first, lsm_bound_get(&to), t->last_record, loop_now_ms(m->loop)});
    }
    row->count = 0;
}

static void pass_tombstone(struct map_cursor *c, const struct lsm_entry *e, struct tombstones *row)
{
    struct map *m = c->txn->map;

    if (e->record == LSM_UNCOMMITTED) { /* the key may come back with a rollback */
        remember_gap(c->txn, row);
        return;
    }
    if (row->count++ == 0)
        row->first = e->key;
    row->last = e->key;

    struct lsm_gap *gap = lsm_gaps_find(&m->gaps, e->key);
    if (gap != NULL && (gap->record <= m->log.acked || !c->txn->ignores_pending)) {
        gap->used_ms = loop_now_ms(m->loop);
        depend_on(c->txn, gap->record);
        lsm_merge_seek(c->merge, gap->to, false);
    }
}

int map_next(struct map_cursor *c, struct bytes *key, struct bytes *value)
{
    struct map_txn *t = c->txn;
    struct tombstones row = {0};
    const struct lsm_entry *e;
    int rc;

    /* A gap must not include a key that this transaction has put. */
    if (c->writes != t->map->attempt.writes)
        lsm_merge_refresh(c->merge);
    c->writes = t->map->attempt.writes;
    while ((rc = lsm_merge_next(c->merge, &e)) == 0) {
        depend_on(t, e->record);
        if (!e->is_tombstone)
            break;
        pass_tombstone(c, e, &row);
    }
    if (row.count > 0)
        remember_gap(t, &row);
    if (rc != 0)
        return end_read(t, rc);
    *key = e->key;
    *value = e->value;
    return 0;
}

int map_seek(struct map_cursor *c, struct bytes key)
{
    lsm_merge_seek(c->merge, key, true);
    return 0;
}

/* ---- writing ---- */

static void add_change(struct map_txn *t, const struct lsm_change *change)
{
    struct map *m = t->map;
    struct lsm_attempt *a = &m->attempt;

    if (m->journal == NULL || t->is_read_only)
        remember_error(t, DFS_EREADONLY);
    if (a->rc != 0)
        return;
    lsm_record_add(&a->changes, change);
    a->writes++;
    if (change->kind == LSM_RETIRE)
        lsm_buffer_add_number(&a->sizes, change->retirement.bytes, 4);
    if (change->kind == LSM_PUT)
        lsm_gaps_split(&m->gaps, change->entry.key);
    if (a->changes.has_failed || a->sizes.has_failed ||
        (change->kind != LSM_RETIRE && lsm_memtable_put(m->memtable, &change->entry) != 0))
        a->rc = DFS_ENOMEM;
}

void lsm_put(struct map_txn *t, struct bytes key, struct bytes value)
{
    add_change(t, &(struct lsm_change){.kind = LSM_PUT, .entry = {.key = key, .value = value}});
}

void lsm_delete(struct map_txn *t, struct bytes key)
{
    add_change(t, &(struct lsm_change){.kind = LSM_DELETE, .entry = {.key = key, .is_tombstone = true}});
}

static uint64_t batch_bytes(const struct map_txn *t)
{
    return t->map->attempt.changes.n + (t->call->ticket.session != 0 ? t->response_bytes : 0);
}

static void check_write(struct map_txn *t, struct bytes key, size_t value_bytes)
{
    if (!is_user_key(key))
        remember_error(t, DFS_EINVAL);
    if (key.n > MAP_KEY_MAX || value_bytes > MAP_VALUE_MAX || batch_bytes(t) > MAP_BATCH_MAX)
        remember_error(t, DFS_ETOOBIG);
}

void map_put(struct map_txn *t, struct bytes key, struct bytes value)
{
    check_write(t, key, value.n);
    if (lsm_rejects_key(t->map, key))
        remember_error(t, DFS_ENOSPC);
    lsm_put(t, key, value);
}

void map_delete(struct map_txn *t, struct bytes key)
{
    check_write(t, key, 0);
    lsm_delete(t, key);
}

void map_retire(struct map_txn *t, const struct fid *first, uint32_t count, uint64_t born)
{
    map_retire_sized(t, first, count, born, 0);
}

void map_retire_sized(struct map_txn *t, const struct fid *first, uint32_t count, uint64_t born, uint32_t bytes)
{
    struct lsm_change change = {.kind = LSM_RETIRE, .retirement = {*first, count, born, bytes}};

    if (count == 0)
        return;
    if (!lsm_retirement_is_valid(&change.retirement))
        remember_error(t, DFS_EINVAL);
    if (batch_bytes(t) > MAP_BATCH_MAX)
        remember_error(t, DFS_ETOOBIG);
    add_change(t, &change);
}

uint32_t map_room(const struct map_txn *t)
{
    if (map_is_full(t) && batch_bytes(t) >= LSM_FULL_WRITE_BYTES / 2) /* the last change and the response come on top */
        return 0;
    return (uint32_t)(MAP_BATCH_MAX - min_u64(batch_bytes(t), MAP_BATCH_MAX));
}

void *map_respond(struct map_txn *t, size_t bytes)
{
    free(t->response);
    t->response = bytes <= MAP_RESPONSE_MAX ? malloc(bytes + 1) : NULL;
    t->response_bytes = t->response != NULL ? bytes : 0;
    if (t->response == NULL)
        remember_error(t, bytes <= MAP_RESPONSE_MAX ? DFS_ENOMEM : DFS_ETOOBIG);
    return t->response;
}

/* ---- the map as a whole ---- */

uint64_t map_unique(struct map_txn *t)
{
    t->map->attempt.has_unique = t->map->journal != NULL;
    return ++t->map->tree.unique;
}

int map_unique_skip(struct map_txn *t, uint64_t number)
{
    if (number == 0 || number > INT64_MAX / 2)
        return DFS_EINVAL;
    t->map->attempt.has_unique = t->map->journal != NULL;
    t->map->tree.unique = max_u64(t->map->tree.unique, number);
    return 0;
}

void map_raise_version(struct map_txn *t, uint8_t version)
{
    CHECK(version <= MAP_VERSION_MAX);
    if (version > t->map->tree.version)
        t->map->tree.version = version;
}

uint64_t map_born(const struct map_txn *t)
{
    return t->map->journal != NULL ? journal_born(t->map->journal) : 0;
}

bool map_is_full(const struct map_txn *t)
{
    return t->map->journal != NULL && journal_is_full(t->map->journal);
}

bool map_stays_full(const struct map_txn *t)
{
    return t->map->journal != NULL && journal_stays_full(t->map->journal);
}

void map_declare_read_only(struct map_txn *t)
{
    t->is_read_only = t->call->ticket.session == 0;
}

static struct bytes mark_key(char out[MARK_KEY_BYTES], uint16_t number)
{
    out[0] = '\0';
    out[1] = 'm';
    be16_put(out + 2, number);
    return bytes_of(out, MARK_KEY_BYTES);
}

int map_get_mark(struct map_txn *t, uint16_t number)
{
    char key[MARK_KEY_BYTES];
    struct bytes value;

    return lsm_get(t, mark_key(key, number), &value);
}

void map_set_mark(struct map_txn *t, uint16_t number)
{
    char key[MARK_KEY_BYTES];

    lsm_put(t, mark_key(key, number), BYTES_NONE);
}

/* ---- the end of run() ---- */

void map_discard(struct map_txn *t)
{
    struct lsm_attempt *a = &t->map->attempt;

    lsm_memtable_undo(t->map->memtable);
    a->writes++;
    a->changes.n = a->sizes.n = 0;
    a->changes.has_failed = a->sizes.has_failed = false;
    a->rc = 0;
    free(t->response);
    t->response = NULL;
    t->response_bytes = 0;
}

void lsm_discard(struct map_txn *t)
{
    map_discard(t);
    lsm_memtable_rollback(t->map->memtable);
    t->map->attempt.has_unique = false;
}

int lsm_run(struct map_txn *t, int (*run)(struct map_call *call, struct map_txn *t))
{
    struct lsm_attempt *a = &t->map->attempt;
    int rc = run(t->call, t);

    while (a->cursors != NULL) {
        struct map_cursor *c = a->cursors;

        a->cursors = c->next;
        free(c->merge);
        free(c);
    }
    if (batch_bytes(t) > MAP_BATCH_MAX)
        remember_error(t, DFS_ETOOBIG);
    /* What a transaction decides after a read that had no result never counts. */
    if (a->lacks_page)
        rc = DFS_EAGAIN;
    else if (a->rc != 0)
        rc = a->rc;
    else if (rc == DFS_EAGAIN)
        rc = DFS_EINVAL;
    if (rc != 0)
        lsm_discard(t);
    return rc;
}
