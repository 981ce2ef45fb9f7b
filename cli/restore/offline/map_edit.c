/* Collects changes in memory, sorts them into tables, and in the end compares the content of the rows with the dead runs. */
#include "cli/restore/offline/map_edit.h"

#include <stdlib.h>

#include "cli/restore/saved_check.h"
#include "needle/array.h"
#include "needle/err.h"

#define BLOCK_BYTES (16u << 10)
#define TABLE_BYTES (2u << 20)

struct row_change {
    struct lsm_entry entry;
    char *memory; /* of its key and value */
};

/* ---- changes ---- */

static int note_touched(void *list, const struct fid *fid)
{
    return fid_list_add(list, *fid, 1);
}

static int touch_content(struct map_edit *e, struct saved_row row)
{
    return saved_row_visit_content(e->root->kind, row, &(struct needle_visitor){note_touched, &e->touched});
}

static int add_change(struct map_edit *e, struct saved_row row, bool is_tombstone)
{
    char *memory = ARRAY_RESERVE(e->changes, e->cap, e->count + 1) ? malloc(row.key.n + row.value.n + 1) : NULL;

    if (memory == NULL)
        return DFS_ENOMEM;
    memcpy(memory, row.key.p, row.key.n);
    if (row.value.n > 0)
        memcpy(memory + row.key.n, row.value.p, row.value.n);
    e->changes[e->count++] = (struct row_change){
        {.key = bytes_of(memory, row.key.n), .value = bytes_of(memory + row.key.n, row.value.n), .is_tombstone = is_tombstone},
        memory};
    return 0;
}

static int change_row(struct map_edit *e, struct bytes key, const ProtobufCMessage *value)
{
    struct arena arena = {0};
    struct saved_row row = {.key = key};
    int rc = saved_map_get(e->map, key, &arena, &row.value);

    if (rc == 0)
        rc = touch_content(e, row);
    row.value = value != NULL ? arena_pack(&arena, value) : BYTES_NONE;
    if (rc == 0 || rc == DFS_ENOTFOUND)
        rc = arena.failed ? DFS_ENOMEM : add_change(e, row, value == NULL);
    if (rc == 0 && value != NULL)
        rc = touch_content(e, row);
    arena_release(&arena);
    return rc;
}

int map_edit_put(struct map_edit *e, struct bytes key, const ProtobufCMessage *value)
{
    return change_row(e, key, value);
}

int map_edit_delete(struct map_edit *e, struct bytes key)
{
    return change_row(e, key, NULL);
}

int map_edit_put_bytes(struct map_edit *e, struct saved_row row)
{
    return add_change(e, row, false);
}

int map_edit_add(struct map_edit *e, struct saved_row row)
{
    struct arena arena = {0};
    struct bytes present;
    int rc = saved_map_get(e->map, row.key, &arena, &present);

    arena_release(&arena);
    if (rc != DFS_ENOTFOUND)
        return rc != 0 ? rc : DFS_EEXIST;
    return add_change(e, row, false);
}

/* ---- the difference between two states ---- */

struct cursor {
    struct saved_map *map; /* NULL at the end */
    struct saved_scan scan;
    struct arena arena;
    struct saved_row row;
    bool is_chosen;
};

static int advance(struct cursor *c, const struct row_choice *choice)
{
    if (c->map == NULL)
        return 0;
    arena_release(&c->arena);
    int rc = saved_map_next(c->map, &c->scan, &c->arena, &c->row);

    if (rc == DFS_ENOTFOUND) {
        c->map = NULL;
        return 0;
    }
    if (rc == 0)
        rc = choice->has(choice->arg, &c->arena, c->row);
    c->is_chosen = rc == 1;
    return rc < 0 ? rc : 0;
}

static int count_row(struct map_edit *e, const struct row_choice *choice, struct cursor *c, int sign)
{
    int rc = touch_content(e, c->row);

    if (rc != 0 || choice->count == NULL)
        return rc;
    return choice->count(choice->arg, &c->arena, c->row, sign);
}

/* Both are at the same key, or NULL if their state lacks it. */
static int exchange_row(struct map_edit *e, const struct row_choice *choice, struct cursor *present, struct cursor *wanted)
{
    bool removes = present != NULL && present->is_chosen, adds = wanted != NULL && wanted->is_chosen;
    int rc = 0;

    if (adds && present != NULL && !removes)
        return DFS_EEXIST;
    if (adds && removes && bytes_eq(present->row.value, wanted->row.value))
        return 0;
    if (removes)
        rc = count_row(e, choice, present, -1);
    if (rc == 0 && adds)
        rc = count_row(e, choice, wanted, 1);
    if (rc == 0 && adds)
        rc = add_change(e, wanted->row, false);
    else if (rc == 0 && removes)
        rc = add_change(e, (struct saved_row){.key = present->row.key}, true);
    return rc;
}

static int order_of(const struct cursor *a, const struct cursor *b)
{
    if (a->map == NULL || b->map == NULL)
        return a->map == NULL ? 1 : -1;
    return lsm_compare(a->row.key, b->row.key);
}

int map_edit_replace(struct map_edit *e, struct saved_map *source, const struct row_choice *choice)
{
    struct cursor present = {.map = e->map}, wanted = {.map = source};

    saved_scan_begin(&present.scan, BYTES_NONE);
    saved_scan_begin(&wanted.scan, BYTES_NONE);
    int rc = advance(&present, choice);

    if (rc == 0)
        rc = advance(&wanted, choice);
    while (rc == 0 && (present.map != NULL || wanted.map != NULL)) {
        int order = order_of(&present, &wanted);

        rc = exchange_row(e, choice, order <= 0 ? &present : NULL, order >= 0 ? &wanted : NULL);
        if (rc == 0 && order <= 0)
            rc = advance(&present, choice);
        if (rc == 0 && order >= 0)
            rc = advance(&wanted, choice);
    }
    arena_release(&present.arena);
    arena_release(&wanted.arena);
    return rc != 0 ? rc : map_edit_flush(e);
}

/* ---- tables ---- */

static int store_needle(struct map_edit *e, enum journal_needle_kind kind, struct bytes payload, struct journal_needle *out)
{
    char *memory = malloc(JOURNAL_HEADER_BYTES + payload.n);

    if (memory == NULL)
        return DFS_ENOMEM;
    struct bytes needle = {memory, JOURNAL_HEADER_BYTES + payload.n};

    journal_header_encode(&(struct journal_header){.kind = kind, .journal_id = e->root->id, .epoch = e->root->epoch}, &payload, 1,
                          memory);
    memcpy(memory + JOURNAL_HEADER_BYTES, payload.p, payload.n);
    *out = (struct journal_needle){.bytes = (uint32_t)payload.n, .born = e->root->checkpoint + 1};
    return e->access->store(e->access->arg, e->root, &needle, &out->fid);
}

static int store_table(struct map_edit *e, struct lsm_builder *b)
{
    struct lsm_table *table = NULL;
    int rc = lsm_builder_finish(b, &table);
    struct bytes content = bytes_of(b->data.out.p, b->data.out.n);

    if (rc == 0)
        rc = store_needle(e, JOURNAL_BLOB, content, &table->needle);
    if (rc == 0)
        rc = saved_map_add_table(e->map, table, content);
    free(table);
    lsm_builder_release(b);
    b->block_bytes = BLOCK_BYTES;
    return rc;
}

static int compare_changes(const void *a, const void *b)
{
    return lsm_compare(((const struct row_change *)a)->entry.key, ((const struct row_change *)b)->entry.key);
}

static void drop_changes(struct map_edit *e)
{
    for (size_t i = 0; i < e->count; i++)
        free(e->changes[i].memory);
    e->count = 0;
}

int map_edit_flush(struct map_edit *e)
{
    struct lsm_builder builder = {.block_bytes = BLOCK_BYTES};
    int rc = 0;

    if (e->count > 0)
        qsort(e->changes, e->count, sizeof *e->changes, compare_changes);
    for (size_t i = 0; i < e->count && rc == 0; i++) {
        bool is_last = i + 1 == e->count;

        if (!is_last && compare_changes(&e->changes[i], &e->changes[i + 1]) == 0)
            continue;
        rc = lsm_builder_add(&builder, &e->changes[i].entry);
        if (rc == 0 && (is_last || builder.data.out.n >= TABLE_BYTES))
            rc = store_table(e, &builder);
    }
    lsm_builder_release(&builder);
    drop_changes(e);
    return rc;
}

/* ---- the checkpoint ---- */

struct content_scan {
    struct map_edit *edit;
    struct fid_list named; /* those of the touched needles that a row names */
};

static int note_named(void *scan, const struct fid *fid)
{
    struct content_scan *s = scan;
    int rc = s->edit->find.visit(s->edit->find.arg, fid);

    if (rc != 0 || !fid_list_has(&s->edit->touched, fid))
        return rc;
    return fid_list_add(&s->named, *fid, 1);
}

/* Appends the parts of a run that no changed row has named.  The bytes of a run are a lower bound, so a part has none. */
static int add_untouched_ids(struct dead_runs *out, const struct dead_run *run, const struct fid_list *touched)
{
    uint32_t from = 0;
    int rc = 0;

    for (uint32_t i = 0; i <= run->count && rc == 0; i++) {
        struct dead_run part = *run;

        part.first.key += i;
        if (i < run->count && !fid_list_has(touched, &part.first))
            continue;
        part.first.key = run->first.key + from;
        part.count = i - from;
        part.bytes = part.count == run->count ? run->bytes : 0;
        if (part.count > 0)
            rc = dead_runs_add(out, &part);
        from = i + 1;
    }
    return rc;
}

/* Every snapshot keeps what is retired here, because any of them may have it. */
static int retire_unnamed(const struct map_edit *e, const struct fid_list *named, struct dead_runs *dead)
{
    int rc = 0;

    for (const struct fid *fid = e->touched.v; fid < e->touched.v + e->touched.count && rc == 0; fid++)
        if (!fid_list_has(named, fid) && e->find.visit(e->find.arg, fid) == 0)
            rc = dead_runs_add(dead, &(struct dead_run){.first = *fid, .count = 1, .born = 1, .died = e->root->checkpoint + 1});
    return rc;
}

static int list_dead_runs(struct map_edit *e, struct dead_runs *out)
{
    const struct journal_root *root = e->root;
    struct content_scan scan = {.edit = e};

    fid_list_sort(&e->touched);
    int rc = e->find.visit != NULL ? saved_map_visit_content(e->map, root->kind, &(struct needle_visitor){note_named, &scan}) : 0;

    fid_list_sort(&scan.named);
    for (uint32_t i = 0; i < root->dead.count && rc == 0; i++)
        rc = add_untouched_ids(out, &root->dead.v[i], &e->touched);
    if (rc == 0 && e->find.visit != NULL)
        rc = retire_unnamed(e, &scan.named, out);
    free(scan.named.v);
    if (rc != 0)
        return rc;
    return dead_runs_add(out, &(struct dead_run){.first = root->manifest.fid,
                                                 .count = 1,
                                                 .bytes = root->manifest.bytes,
                                                 .born = root->manifest.born,
                                                 .died = root->checkpoint + 1});
}

int map_edit_commit(struct map_edit *e)
{
    struct dead_runs dead = {0};
    struct lsm_buffer manifest = {0};
    struct journal_needle stored;
    int rc = map_edit_flush(e);

    if (rc == 0)
        rc = list_dead_runs(e, &dead);
    if (rc == 0)
        rc = saved_map_encode_manifest(e->map, &manifest);
    if (rc == 0)
        rc = store_needle(e, JOURNAL_MANIFEST, bytes_of(manifest.p, manifest.n), &stored);
    lsm_buffer_release(&manifest);
    if (rc != 0) {
        free(dead.v);
        return rc;
    }
    free(e->root->dead.v);
    e->root->dead = dead;
    e->root->manifest = stored;
    e->root->checkpoint++;
    return 0;
}

void map_edit_release(struct map_edit *e)
{
    drop_changes(e);
    free(e->changes);
    free(e->touched.v);
}
