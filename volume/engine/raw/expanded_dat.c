/* Generates the expanded form of a coded .dat.
 *
 * The stubs are handled in groups. The generation caches where each group begins, and a reader keeps one group in memory. */
#include "volume/engine/raw/expanded_dat.h"

#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "needle/order.h"
#include "volume/engine/records/content.h"
#include "volume/engine/records/gen_read.h"

#define GROUP_STUBS  256u
#define NO_GROUP     UINT64_MAX
/* As a data length it exceeds any Size. Zeros could pass for an empty file. */
#define INVALID_BYTE 0xff

struct expanded_dat {
    struct replica_view *view;
    uint64_t stub_count, group_count;
    const uint64_t *group_starts; /* and then the end of the last group */

    uint64_t group; /* the one in memory */
    uint32_t count;
    struct idx_row entries[GROUP_STUBS];
    uint64_t starts[GROUP_STUBS + 1];
    bool has_stubs;
    uint8_t stubs[GROUP_STUBS][STUB_BYTES];
};

static uint64_t record_bytes(const struct idx_row *row)
{
    return needle_record_bytes(NEEDLE_V3, idx_row_deletes(row) ? 0 : row->size);
}

/* The index of the last of `count` ascending positions that is at most pos. */
static uint64_t find_start(const uint64_t *starts, uint64_t count, uint64_t pos)
{
    return count > 0 ? lower_bound(&(uint64_t){pos + 1}, starts + 1, count - 1, sizeof *starts, order_by_u64) : 0;
}

/* ---- offsets ---- */

struct measuring {
    uint64_t *group_starts;
    uint64_t number, pos;
};

static int measure_entry(void *arg, const struct idx_row *row)
{
    struct measuring *m = arg;

    if (needle_offset_bytes(row->offset) != stub_table_pos(m->number))
        return DFS_ECORRUPT;
    if (m->number % GROUP_STUBS == 0)
        m->group_starts[m->number / GROUP_STUBS] = m->pos;
    m->number++;
    m->pos += record_bytes(row);
    return 0;
}

/* Several threads may do this at once, and the first result is kept. */
static int measure_groups(const struct expanded_dat *x)
{
    struct measuring m = {.group_starts = malloc((x->group_count + 1) * sizeof *m.group_starts), .pos = SUPERBLOCK_BYTES};
    uint64_t *none = NULL;
    int rc = m.group_starts != NULL ? replica_view_each_entry(x->view, 0, x->stub_count, measure_entry, &m) : DFS_ENOMEM;

    if (rc == 0)
        m.group_starts[x->group_count] = m.pos;
    if (rc != 0 || !atomic_compare_exchange_strong(&x->view->gen->expanded_starts, &none, m.group_starts))
        free(m.group_starts);
    return rc;
}

int expanded_dat_open(struct replica_view *view, struct expanded_dat **out)
{
    struct expanded_dat *x = calloc(1, sizeof *x);

    if (x == NULL)
        return DFS_ENOMEM;
    x->view = view;
    x->stub_count = view->gen->table_bytes / STUB_BYTES;
    x->group_count = (x->stub_count + GROUP_STUBS - 1) / GROUP_STUBS;
    x->group = NO_GROUP;
    int rc = x->stub_count > view->entry_count ? DFS_ECORRUPT : 0;
    if (rc == 0 && atomic_load(&view->gen->expanded_starts) == NULL)
        rc = measure_groups(x);
    if (rc != 0) {
        free(x);
        return rc;
    }
    x->group_starts = atomic_load(&view->gen->expanded_starts);
    *out = x;
    return 0;
}

void expanded_dat_close(struct expanded_dat *x)
{
    free(x);
}

static int add_to_group(void *arg, const struct idx_row *row)
{
    struct expanded_dat *x = arg;

    x->entries[x->count] = *row;
    x->starts[x->count + 1] = x->starts[x->count] + record_bytes(row);
    x->count++;
    return 0;
}

static int load_group(struct expanded_dat *x, uint64_t group)
{
    uint64_t first = group * GROUP_STUBS;

    if (group == x->group)
        return 0;
    x->count = 0;
    x->has_stubs = false;
    x->starts[0] = x->group_starts[group];
    int rc = replica_view_each_entry(x->view, first, min_u64(first + GROUP_STUBS, x->stub_count), add_to_group, x);
    if (rc == 0 && x->starts[x->count] != x->group_starts[group + 1])
        rc = DFS_ECORRUPT;
    x->group = rc == 0 ? group : NO_GROUP;
    return rc;
}

uint64_t expanded_dat_pos(const struct expanded_dat *x, uint64_t stored_pos)
{
    return x->group_starts[x->group_count] + (stored_pos - stub_table_pos(x->stub_count));
}

int expanded_dat_entry(struct expanded_dat *x, struct idx_row *row)
{
    uint64_t pos = needle_offset_bytes(row->offset);

    if (pos >= stub_table_pos(x->stub_count)) {
        row->offset = needle_offset_of(expanded_dat_pos(x, pos));
    } else if (pos >= stub_table_pos(0)) {
        uint64_t number = (pos - stub_table_pos(0)) / STUB_BYTES;
        int rc = load_group(x, number / GROUP_STUBS);

        if (rc != 0)
            return rc;
        row->offset = needle_offset_of(x->starts[number % GROUP_STUBS]);
    }
    return 0;
}

/* ---- bytes ---- */

/* The next bytes to be produced. */
struct span {
    uint64_t pos, end;
    uint8_t *out;
};

static void advance(struct span *s, uint64_t n)
{
    s->pos += n;
    s->out += n;
}

/* Produces what the span needs of a part of the file that begins at `start`. */
static void copy_part(struct span *s, uint64_t start, const uint8_t *part, size_t part_bytes)
{
    if (s->pos >= start + part_bytes)
        return;
    uint64_t n = min_u64(s->end, start + part_bytes) - s->pos;
    memcpy(s->out, part + (s->pos - start), n);
    advance(s, n);
}

static int read_superblock(const struct expanded_dat *x, struct span *s)
{
    uint8_t coded[SUPERBLOCK_CODED_BYTES], plain[SUPERBLOCK_BYTES];
    struct superblock sb;
    int rc = volume_gen_read(x->view->gen, coded, sizeof coded, 0);

    if (rc == 0)
        rc = superblock_decode(bytes_of(coded, sizeof coded), &sb);
    if (rc != 0)
        return rc;
    superblock_set_coded(&sb, 0, 0);
    superblock_encode(&sb, plain);
    copy_part(s, 0, plain, sizeof plain);
    return 0;
}

/* A void entry becomes a filler. */
static void make_up_record(const struct expanded_dat *x, uint32_t i, struct span *s)
{
    const struct idx_row *row = &x->entries[i];
    uint8_t head[NEEDLE_HEADER_BYTES];
    struct needle_filler filler;

    if (stub_entry_is_void(x->view->gen->table_bytes, row) && needle_filler_make(NEEDLE_V3, record_bytes(row), 1, &filler) == 0) {
        copy_part(s, x->starts[i], filler.head, filler.head_bytes);
        if (s->pos < s->end)
            copy_part(s, x->starts[i] + filler.head_bytes, filler.trail, filler.trail_bytes);
        return;
    }
    needle_header_encode(&(struct needle_header){.key = row->key, .size = row->size}, head);
    copy_part(s, x->starts[i], head, sizeof head);
    uint64_t n = min_u64(s->end, x->starts[i + 1]) - s->pos;
    memset(s->out, INVALID_BYTE, n);
    advance(s, n);
}

static int decode_stub(const struct expanded_dat *x, uint32_t i, struct stub *out)
{
    const struct volume_gen *g = x->view->gen;
    uint8_t from_catalog[STUB_BYTES];

    if (stub_entry_is_void(g->table_bytes, &x->entries[i]))
        return DFS_ECORRUPT;
    if (stub_decode_entry(x->stubs[i], g->shard_set, &x->entries[i], out) == 0)
        return 0;
    volume_suspect(x->view->volume, x->entries[i].key);
    int rc = content_find_stub(g, &x->entries[i], from_catalog);
    if (rc != 0)
        return rc == DFS_ENOTFOUND ? DFS_ECORRUPT : rc;
    return stub_decode_entry(from_catalog, g->shard_set, &x->entries[i], out);
}

/* Where the records end that follow record i in the content as they do in the file. */
static uint64_t run_end(const struct expanded_dat *x, uint32_t i, uint64_t content_offset, uint64_t wanted_end)
{
    uint32_t next = i + 1;
    struct stub stub;

    while (next < x->count && x->starts[next] < wanted_end &&
           stub_decode_entry(x->stubs[next], x->view->gen->shard_set, &x->entries[next], &stub) == 0 &&
           stub.content_offset - content_offset == x->starts[next] - x->starts[i])
        next++;
    return min_u64(x->starts[next], wanted_end);
}

/* Produces at least the rest of one record. Adjacent records are fetched together, except before *singly_until, where that has
 * failed. */
static int read_records(struct expanded_dat *x, struct span *s, uint64_t *singly_until)
{
    const struct volume_gen *g = x->view->gen;
    int rc = load_group(x, find_start(x->group_starts, x->group_count, s->pos));

    if (rc == 0 && !x->has_stubs)
        rc = volume_gen_read(g, x->stubs, x->count * sizeof x->stubs[0], stub_table_pos(x->group * GROUP_STUBS));
    if (rc != 0)
        return rc;
    x->has_stubs = true;
    uint32_t i = (uint32_t)find_start(x->starts, x->count, s->pos);
    uint64_t record_end = min_u64(s->end, x->starts[i + 1]), end = record_end;
    struct stub stub;
    rc = decode_stub(x, i, &stub);
    if (rc == 0 && s->pos >= *singly_until)
        end = run_end(x, i, stub.content_offset, s->end);
    if (rc == 0)
        rc = content_read(g->volume->shared, g->shard_set, stub.content_offset + (s->pos - x->starts[i]), end - s->pos, s->out);
    if (rc == 0)
        advance(s, end - s->pos);
    else if (rc == DFS_ECORRUPT && end > record_end)
        *singly_until = end;
    else if (rc == DFS_ECORRUPT)
        make_up_record(x, i, s);
    return rc == DFS_ECORRUPT ? 0 : rc;
}

int expanded_dat_read(struct expanded_dat *x, uint64_t pos, size_t n, void *out)
{
    struct span s = {pos, pos + n, out};
    uint64_t stubs_end = x->group_starts[x->group_count], singly_until = 0;
    int rc = pos < SUPERBLOCK_BYTES ? read_superblock(x, &s) : 0;

    while (rc == 0 && s.pos < min_u64(s.end, stubs_end))
        rc = read_records(x, &s, &singly_until);
    if (rc != 0 || s.pos == s.end)
        return rc;
    return volume_gen_read(x->view->gen, s.out, s.end - s.pos, stub_table_pos(x->stub_count) + (s.pos - stubs_end));
}
