/* Derives the index entries of a coded volume's stubs from its table, when no checkpoint vouches for them. */
#include <inttypes.h>
#include <stdlib.h>

#include "needle/err.h"
#include "volume/engine/open/volume_load.h"
#include "volume/engine/records/stub_table.h"

#define STUBS_AT_ONCE 4096u

struct piece {
    uint8_t stubs[STUBS_AT_ONCE][STUB_BYTES];
    uint8_t entries[STUBS_AT_ONCE * IDX_ROW_BYTES_MAX];
    uint32_t count;       /* of stubs */
    uint32_t entry_count; /* fewer if the .idx ends early */
};

/* A stub that the disk cannot read is left as zeros, which fail its CRC. */
static int read_stubs(const struct load *l, uint64_t first, struct piece *p)
{
    int rc = disk_read(l->fd, p->stubs, (size_t)p->count * STUB_BYTES, stub_table_pos(first), NULL);

    if (rc != DFS_EIO)
        return rc;
    for (uint32_t i = 0; i < p->count; i++)
        if (disk_read(l->fd, p->stubs[i], STUB_BYTES, stub_table_pos(first + i), NULL) != 0)
            memset(p->stubs[i], 0, STUB_BYTES);
    return 0;
}

static int read_entries(const struct load *l, uint64_t first, struct piece *p)
{
    p->entry_count = 0;
    if (l->width == 0 || l->idx_fd < 0)
        return 0;
    size_t step = idx_row_bytes(l->width);
    uint64_t in_file = l->idx_bytes / step;

    p->entry_count = (uint32_t)min_u64(p->count, in_file - min_u64(in_file, first));
    return p->entry_count == 0 ? 0 : disk_read(l->idx_fd, p->entries, p->entry_count * step, first * step, NULL);
}

/* An intact stub overrules its entry. The entry of a corrupt one is kept, so that scrub can find the stub in the catalog. */
static struct idx_row entry_for(struct load *l, const struct piece *p, uint32_t i, uint64_t pos, bool *differs)
{
    struct idx_row stored = {0}, right = {.offset = needle_offset_of(pos)};
    struct stub stub;

    if (i < p->entry_count)
        idx_row_decode(l->width, p->entries + i * idx_row_bytes(l->width), &stored);
    bool in_place = stored.offset.units8 == right.offset.units8;

    if (stub_decode(p->stubs[i], l->sb.shard_set_id, &stub) == 0) {
        right.key = stub.key;
        right.size = stub.body_bytes;
        l->last_append_ns = max_u64(l->last_append_ns, stub.append_at_ns);
    } else if (in_place && (stub_size_is_eligible(stored.size) || stub_entry_is_void(l->sb.table_bytes, &stored))) {
        right = stored;
    } else {
        load_remark(l, false, "the stub at %" PRIu64 " of '%s.dat' and its index entry are lost: a peer replica has that file", pos,
                    l->v->base);
    }
    *differs |= !in_place || stored.key != right.key || stored.size != right.size;
    return right;
}

int load_table_entries(struct load *l, int (*fn)(struct load *l, const struct idx_row *row, void *arg), void *arg, bool *differs)
{
    uint64_t count = stub_table_count(&l->sb);
    struct piece *p = count > 0 ? malloc(sizeof *p) : NULL;
    int rc = count > 0 && p == NULL ? DFS_ENOMEM : 0;

    for (uint64_t first = 0; first < count && rc == 0; first += STUBS_AT_ONCE) {
        p->count = (uint32_t)min_u64(count - first, STUBS_AT_ONCE);
        rc = read_stubs(l, first, p);
        if (rc == 0)
            rc = read_entries(l, first, p);
        for (uint32_t i = 0; i < p->count && rc == 0; i++) {
            struct idx_row row = entry_for(l, p, i, stub_table_pos(first + i), differs);

            rc = fn != NULL ? fn(l, &row, arg) : 0;
        }
    }
    free(p);
    return rc;
}

static int add_saving(struct load *l, const struct idx_row *row, void *)
{
    l->saved_bytes += stub_saved_bytes(row->size);
    return 0;
}

int load_measure_table(struct load *l)
{
    bool differs = false;

    if (!superblock_is_coded(&l->sb))
        return 0;
    if (load_has_ckp(l) && l->idx_fd >= 0)
        return load_each_row(l, 0, stub_table_count(&l->sb) * idx_row_bytes(l->width), add_saving, NULL);
    return load_table_entries(l, add_saving, NULL, &differs);
}
