/* Merges the tables of a saved checkpoint as a map does, but blocks while it reads their pages. */
#include "cli/restore/saved_map.h"

#include <pthread.h>
#include <stdlib.h>

#include "cli/restore/cluster_range.h"
#include "gateway/service/row_key.h"
#include "gateway/tools/journal/needles.h"
#include "needle/array.h"
#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"

#define CACHE_BYTES    (32u << 20)
#define HELD_BYTES_MAX (8u << 20) /* of the pages that one merge passes while it skips tombstones */

struct saved_map {
    struct backup_reader *reader;
    pthread_mutex_t lock;          /* for the rest */
    struct journal_admin *cluster; /* instead of the reader */
    struct lsm_manifest tree;
    struct lsm_fetcher fetcher;
    struct added_table {
        const struct lsm_table *table;
        char *content;
    } * added;
    size_t added_count, added_cap;
};

static int absence_as_corruption(int rc)
{
    return rc == DFS_ENOTFOUND || rc == DFS_ENOVOLUME ? DFS_ECORRUPT : rc;
}

static int open_manifest(struct bytes manifest, struct saved_map **out)
{
    struct saved_map *m = calloc(1, sizeof *m);

    if (m == NULL)
        return DFS_ENOMEM;
    pthread_mutex_init(&m->lock, NULL);
    TAILQ_INIT(&m->fetcher.queue);
    int rc = map_cache_new(CACHE_BYTES, &m->fetcher.cache);
    if (rc == 0)
        rc = lsm_manifest_decode(manifest, &m->tree);
    if (rc == 0)
        *out = m;
    else
        saved_map_close(m);
    return rc;
}

int saved_map_open(struct backup_reader *reader, const struct saved_journals *journals, const char *service, uint32_t partition,
                   struct saved_map **out)
{
    const struct journal_root *root = saved_journals_find_named(journals, partition_name(service, partition).text);

    if (root == NULL)
        return DFS_ENOTFOUND;
    return saved_map_open_at(reader, &root->manifest, out);
}

int saved_map_open_at(struct backup_reader *reader, const struct journal_needle *manifest, struct saved_map **out)
{
    struct backup_record record;
    struct journal_header header;
    struct bytes payload;
    int rc = backup_reader_read(reader, &manifest->fid, BACKUP_WRITTEN_ONCE, &record);

    if (rc != 0)
        return absence_as_corruption(rc);
    rc = journal_header_decode(record.data, &header, &payload);
    if (rc == 0)
        rc = open_manifest(payload, out);
    if (rc == 0)
        (*out)->reader = reader;
    free(record.memory);
    return rc;
}

int saved_map_open_pinned(struct journal_admin *cluster, struct bytes manifest, struct saved_map **out)
{
    int rc = open_manifest(manifest, out);

    if (rc == 0)
        (*out)->cluster = cluster;
    return rc;
}

void saved_map_close(struct saved_map *m)
{
    if (m == NULL)
        return;
    for (const struct lsm_level *level = m->tree.levels; level < m->tree.levels + LSM_LEVELS; level++)
        for (uint32_t i = 0; i < level->count; i++)
            lsm_cache_forget(m->fetcher.cache, level->v[i]);
    for (size_t i = 0; i < m->added_count; i++)
        free(m->added[i].content);
    free(m->added);
    lsm_manifest_release(&m->tree);
    map_cache_free(m->fetcher.cache);
    pthread_mutex_destroy(&m->lock);
    free(m);
}

int saved_map_add_table(struct saved_map *m, const struct lsm_table *table, struct bytes content)
{
    struct lsm_level *top = &m->tree.levels[0];
    struct lsm_table *copy = lsm_table_copy(table);
    char *memory = malloc(content.n);

    if (copy == NULL || memory == NULL || !ARRAY_RESERVE(m->added, m->added_cap, m->added_count + 1) ||
        lsm_level_insert(top, top->count, copy) != 0) {
        free(copy);
        free(memory);
        return DFS_ENOMEM;
    }
    m->added[m->added_count++] = (struct added_table){copy, memcpy(memory, content.p, content.n)};
    return 0;
}

int saved_map_encode_manifest(const struct saved_map *m, struct lsm_buffer *out)
{
    return lsm_manifest_encode(&m->tree, out);
}

/* ---- pages ---- */

static bool page_is_intact(const struct backup_range *range)
{
    const struct lsm_part *part = range->arg;

    return crc32c(0, range->buffer, range->length) == part->crc;
}

static int read_page(void *arg, struct lsm_page *page)
{
    struct saved_map *m = arg;
    const struct backup_range range = {.fid = page->table->needle.fid,
                                       .offset = JOURNAL_HEADER_BYTES + page->part.offset,
                                       .length = page->part.bytes,
                                       .buffer = page->data,
                                       .is_intact = page_is_intact,
                                       .arg = &page->part};

    for (size_t i = 0; i < m->added_count; i++) {
        if (m->added[i].table == page->table) {
            memcpy(page->data, m->added[i].content + page->part.offset, page->part.bytes);
            return 0;
        }
    }
    if (m->cluster != NULL)
        return cluster_range_read(m->cluster, &range);
    return absence_as_corruption(backup_reader_read_range(m->reader, &range));
}

/* ---- rows ---- */

static void set_bound(struct lsm_bound *b, struct bytes key)
{
    CHECK(key.n <= MAP_KEY_MAX);
    memcpy(b->p, key.p, key.n);
    b->n = key.n;
}

void saved_scan_begin(struct saved_scan *s, struct bytes prefix)
{
    struct row_key end;

    set_bound(&s->from, prefix);
    s->to.n = 0;
    if (prefix.n > 0)
        set_bound(&s->to, row_after(&end, prefix));
}

/* DFS_EAGAIN: a page is missing.  The scan has then moved past the tombstones so far. */
static int merge_next(struct saved_map *m, struct lsm_holds *holds, struct saved_scan *s, struct arena *a, struct saved_row *out)
{
    uint32_t sources = m->tree.levels[0].count + LSM_LEVELS;
    struct lsm_merge *merge = lsm_merge_new(holds, sources, lsm_bound_get(&s->from), lsm_bound_get(&s->to), false);
    const struct lsm_entry *e;
    int rc;

    if (merge == NULL)
        return DFS_ENOMEM;
    lsm_merge_add_tree(merge, &m->tree);
    do {
        rc = lsm_merge_next(merge, &e);
        if (rc == 0)
            lsm_bound_set_after(&s->from, e->key);
    } while (rc == 0 && e->is_tombstone);
    if (rc == 0) {
        out->key = bytes_of(arena_text(a, e->key), e->key.n);
        out->value = bytes_of(arena_text(a, e->value), e->value.n);
        if (out->key.p == NULL || out->value.p == NULL)
            rc = DFS_ENOMEM;
    }
    free(merge);
    return rc;
}

int saved_map_next(struct saved_map *m, struct saved_scan *s, struct arena *a, struct saved_row *out)
{
    struct lsm_holds holds = {0};
    int rc = DFS_EAGAIN;

    pthread_mutex_lock(&m->lock);
    lsm_holds_begin(&holds, &m->fetcher, UINT64_MAX);
    while (rc == DFS_EAGAIN) {
        struct lsm_bound before = s->from;

        rc = merge_next(m, &holds, s, a, out);
        lsm_fetcher_drain(&m->fetcher, read_page, m);
        if (holds.bytes > HELD_BYTES_MAX && !bytes_eq(lsm_bound_get(&before), lsm_bound_get(&s->from))) {
            lsm_holds_clear(&holds);
            lsm_holds_begin(&holds, &m->fetcher, UINT64_MAX);
        }
    }
    lsm_holds_release(&holds);
    pthread_mutex_unlock(&m->lock);
    return rc;
}

int saved_map_each(struct saved_map *m, struct bytes prefix, int (*visit)(void *arg, struct arena *a, struct saved_row row),
                   void *arg)
{
    struct saved_scan scan;
    int rc = 0;

    saved_scan_begin(&scan, prefix);
    while (rc == 0) {
        struct arena arena = {0};
        struct saved_row row;

        rc = saved_map_next(m, &scan, &arena, &row);
        if (rc == DFS_ENOTFOUND)
            return 0;
        if (rc == 0)
            rc = visit(arg, &arena, row);
        arena_release(&arena);
    }
    return rc;
}

int saved_map_get(struct saved_map *m, struct bytes key, struct arena *a, struct bytes *out)
{
    struct saved_scan scan;
    struct saved_row row;

    set_bound(&scan.from, key);
    lsm_bound_set_after(&scan.to, key);
    int rc = saved_map_next(m, &scan, a, &row);
    if (rc == 0)
        *out = row.value;
    return rc;
}

int saved_value_decode(struct bytes value, struct arena *a, const ProtobufCMessageDescriptor *type, void *out)
{
    void *message = arena_unpack(a, type, value);

    if (message == NULL)
        return a->failed ? DFS_ENOMEM : DFS_ECORRUPT;
    memcpy(out, &message, sizeof message);
    return 0;
}

int saved_map_get_message(struct saved_map *m, struct bytes key, struct arena *a, const ProtobufCMessageDescriptor *type, void *out)
{
    struct bytes value;
    int rc = saved_map_get(m, key, a, &value);

    if (rc != 0)
        return rc;
    return saved_value_decode(value, a, type, out);
}
