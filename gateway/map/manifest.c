/* Keeps the arrays of tables, and encodes and decodes manifests. */
#include "gateway/map/manifest.h"

#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"

#define MAGIC "dfsM"
#define TABLE_ENTRY_BYTES 61u /* beside its keys */

/* ---- levels ---- */

static uint64_t listed_bytes_of(const struct lsm_table *table)
{
    return TABLE_ENTRY_BYTES + table->first.n + table->last.n;
}

int lsm_level_insert(struct lsm_level *level, uint32_t at, struct lsm_table *table)
{
    if (!ARRAY_RESERVE(level->v, level->cap, level->count + 1ull))
        return DFS_ENOMEM;
    ARRAY_INSERT(level->v, level->count, at, table);
    level->bytes += table->needle.bytes;
    level->entries += table->entries;
    level->listed_bytes += listed_bytes_of(table);
    return 0;
}

struct lsm_table *lsm_level_remove(struct lsm_level *level, uint32_t at)
{
    struct lsm_table *table = level->v[at];

    ARRAY_REMOVE(level->v, level->count, at);
    level->bytes -= table->needle.bytes;
    level->entries -= table->entries;
    level->listed_bytes -= listed_bytes_of(table);
    return table;
}

static int compare_with_last(const void *key, const void *table)
{
    return lsm_compare(*(const struct bytes *)key, (*(struct lsm_table *const *)table)->last);
}

uint32_t lsm_tables_find(struct lsm_table *const *tables, uint32_t count, struct bytes key)
{
    return (uint32_t)lower_bound(&key, tables, count, sizeof(struct lsm_table *), compare_with_last);
}

struct lsm_table *lsm_level_find(const struct lsm_level *level, struct bytes key)
{
    uint32_t i = lsm_tables_find(level->v, level->count, key);

    return i < level->count && lsm_compare(level->v[i]->first, key) <= 0 ? level->v[i] : NULL;
}

/* ---- encoding ---- */

void lsm_add_fid(struct lsm_buffer *out, const struct fid *fid)
{
    lsm_buffer_add_number(out, fid->volume_id, 4);
    lsm_buffer_add_number(out, fid->key, 8);
    lsm_buffer_add_number(out, fid->cookie, 4);
}

static void add_text(struct lsm_buffer *out, struct bytes text)
{
    lsm_buffer_add_number(out, text.n, 2);
    lsm_buffer_add(out, text);
}

static void add_table(struct lsm_buffer *out, uint32_t level, const struct lsm_table *t)
{
    lsm_buffer_add_number(out, level, 1);
    lsm_add_fid(out, &t->needle.fid);
    lsm_buffer_add_number(out, t->needle.bytes, 4);
    lsm_buffer_add_number(out, t->needle.born, 8);
    lsm_buffer_add_number(out, t->index.bytes, 4);
    lsm_buffer_add_number(out, t->index.crc, 4);
    lsm_buffer_add_number(out, t->filter.bytes, 4);
    lsm_buffer_add_number(out, t->filter.crc, 4);
    lsm_buffer_add_number(out, t->blocks, 4);
    lsm_buffer_add_number(out, t->entries, 4);
    lsm_buffer_add_number(out, t->tombstones, 4);
    add_text(out, t->first);
    add_text(out, t->last);
}

int lsm_manifest_encode(const struct lsm_manifest *m, struct lsm_buffer *out)
{
    lsm_buffer_add(out, BYTES_LIT(MAGIC));
    lsm_buffer_add_number(out, m->version, 4);
    add_text(out, bytes_of(m->label, m->label_bytes));
    lsm_buffer_add_number(out, m->unique, 8);
    for (uint32_t level = 0; level <= LSM_UNFINISHED; level++)
        for (uint32_t i = 0; i < m->levels[level].count; i++)
            add_table(out, level, m->levels[level].v[i]);
    return out->has_failed ? DFS_ENOMEM : 0;
}

int map_first_manifest(struct bytes label, char **out, size_t *bytes)
{
    struct lsm_manifest m = {.version = 1, .label_bytes = label.n};
    struct lsm_buffer encoded = {0};

    if (label.n > MAP_LABEL_MAX)
        return DFS_ETOOBIG;
    if (label.n > 0)
        memcpy(m.label, label.p, label.n);
    if (lsm_manifest_encode(&m, &encoded) != 0) {
        lsm_buffer_release(&encoded);
        return DFS_ENOMEM;
    }
    *out = encoded.p;
    *bytes = encoded.n;
    return 0;
}

/* ---- decoding ---- */

struct fid lsm_take_fid(struct lsm_parser *p)
{
    struct fid fid;

    fid.volume_id = (uint32_t)lsm_take_number(p, 4);
    fid.key = lsm_take_number(p, 8);
    fid.cookie = (uint32_t)lsm_take_number(p, 4);
    return fid;
}

static struct bytes take_text(struct lsm_parser *p, size_t max)
{
    size_t bytes = lsm_take_number(p, 2);

    p->has_failed |= bytes > max;
    return lsm_take(p, bytes);
}

static int take_head(struct lsm_parser *p, uint8_t *version, struct bytes *label)
{
    bool has_magic = bytes_eq(lsm_take(p, strlen(MAGIC)), BYTES_LIT(MAGIC));
    uint64_t number = lsm_take_number(p, 4);

    if (!has_magic || p->has_failed)
        return DFS_ECORRUPT;
    if (number == 0 || number > MAP_VERSION_MAX)
        return DFS_EVERSION;
    *version = (uint8_t)number;
    *label = take_text(p, MAP_LABEL_MAX);
    return p->has_failed ? DFS_ECORRUPT : 0;
}

static bool is_valid(const struct lsm_table *t)
{
    return t->needle.fid.volume_id != 0 && t->needle.bytes <= JOURNAL_BLOB_MAX &&
           (uint64_t)t->index.bytes + t->filter.bytes < t->needle.bytes && t->blocks > 0 && t->blocks < t->index.bytes / 8 &&
           t->filter.bytes > 0 && t->filter.bytes % LSM_FILTER_LINE_BYTES == 0 && t->tombstones <= t->entries && t->first.n > 0 &&
           lsm_compare(t->first, t->last) <= 0;
}

static int take_table(struct lsm_parser *p, struct lsm_manifest *m)
{
    uint64_t number = lsm_take_number(p, 1);
    struct lsm_table t = {.needle.fid = lsm_take_fid(p)};

    t.needle.bytes = (uint32_t)lsm_take_number(p, 4);
    t.needle.born = lsm_take_number(p, 8);
    t.index.bytes = (uint32_t)lsm_take_number(p, 4);
    t.index.crc = (uint32_t)lsm_take_number(p, 4);
    t.filter.bytes = (uint32_t)lsm_take_number(p, 4);
    t.filter.crc = (uint32_t)lsm_take_number(p, 4);
    t.blocks = (uint32_t)lsm_take_number(p, 4);
    t.entries = (uint32_t)lsm_take_number(p, 4);
    t.tombstones = (uint32_t)lsm_take_number(p, 4);
    t.first = take_text(p, MAP_KEY_MAX);
    t.last = take_text(p, MAP_KEY_MAX);
    if (p->has_failed || number > LSM_UNFINISHED || !is_valid(&t))
        return DFS_ECORRUPT;
    t.filter.offset = t.needle.bytes - t.filter.bytes;
    t.index.offset = t.filter.offset - t.index.bytes;

    struct lsm_level *level = &m->levels[number];
    if (number > 0 && level->count > 0 && lsm_compare(level->v[level->count - 1]->last, t.first) >= 0)
        return DFS_ECORRUPT;
    struct lsm_table *copy = lsm_table_copy(&t);
    if (copy != NULL && lsm_level_insert(level, level->count, copy) == 0)
        return 0;
    free(copy);
    return DFS_ENOMEM;
}

int lsm_manifest_decode(struct bytes in, struct lsm_manifest *out)
{
    struct lsm_parser p = {.rest = in};
    struct lsm_manifest m = {0};
    struct bytes label;
    int rc = take_head(&p, &m.version, &label);

    if (rc != 0)
        return rc;
    m.label_bytes = label.n;
    if (label.n > 0)
        memcpy(m.label, label.p, label.n);
    m.unique = lsm_take_number(&p, 8);
    rc = p.has_failed || m.unique > INT64_MAX ? DFS_ECORRUPT : 0;
    while (rc == 0 && p.rest.n > 0)
        rc = take_table(&p, &m);
    if (rc == 0)
        *out = m;
    else
        lsm_manifest_release(&m);
    return rc;
}

void lsm_manifest_release(struct lsm_manifest *m)
{
    for (struct lsm_level *level = m->levels; level <= &m->levels[LSM_UNFINISHED]; level++) {
        for (uint32_t i = 0; i < level->count; i++)
            free(level->v[i]);
        free(level->v);
    }
    *m = (struct lsm_manifest){0};
}

int map_manifest_label(struct bytes manifest, struct bytes *label)
{
    uint8_t version;

    return take_head(&(struct lsm_parser){.rest = manifest}, &version, label);
}

int map_manifest_needles(struct bytes manifest, int (*visit)(void *arg, const struct journal_needle *needle), void *arg)
{
    struct lsm_manifest m;
    int rc = lsm_manifest_decode(manifest, &m);

    if (rc != 0)
        return rc;
    for (const struct lsm_level *level = m.levels; level <= &m.levels[LSM_UNFINISHED]; level++)
        for (uint32_t i = 0; i < level->count && rc == 0; i++)
            rc = visit(arg, &level->v[i]->needle);
    lsm_manifest_release(&m);
    return rc;
}
