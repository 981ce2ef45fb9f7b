/* Reads the entries of an .idx while its volume is opened, and inserts them into a new map. */
#include <stdio.h>
#include <stdlib.h>

#include "needle/err.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/digest/digest_state.h"
#include "volume/engine/files/volume_remove.h"
#include "volume/engine/open/volume_load.h"
#include "volume/engine/records/stub_table.h"

/* ---- entries ---- */

/* Prefetch distance for the map's memory, chosen to match the memory latency. */
#define PREFETCH_ROWS 12u

int load_row_at(struct load *l, unsigned width, uint64_t i, struct idx_row *row)
{
    uint8_t buf[IDX_ROW_BYTES_MAX];
    size_t n = idx_row_bytes(width);
    int rc = disk_read(l->idx_fd, buf, n, i * n, NULL);

    if (rc == 0)
        idx_row_decode(width, buf, row);
    return rc;
}

int load_each_row(struct load *l, uint64_t from, uint64_t to, int (*fn)(struct load *l, const struct idx_row *row, void *arg),
                  void *arg)
{
    size_t step = idx_row_bytes(l->width);
    uint8_t *buf = malloc(IDX_PIECE_BYTES);
    int rc = buf == NULL ? DFS_ENOMEM : 0;

    to -= (to - from) % step;
    while (from < to && rc == 0) {
        size_t n = to - from < IDX_PIECE_BYTES ? (size_t)(to - from) : IDX_PIECE_BYTES - IDX_PIECE_BYTES % step;

        rc = disk_read(l->idx_fd, buf, n, from, NULL);
        for (size_t at = 0; at < n && rc == 0; at += step) {
            struct idx_row row;

            if (l->map != NULL && n - at > PREFETCH_ROWS * step) {
                idx_row_decode(l->width, buf + at + PREFETCH_ROWS * step, &row);
                needle_map_prefetch(l->map, row.key);
            }
            idx_row_decode(l->width, buf + at, &row);
            rc = fn(l, &row, arg);
        }
        from += n;
    }
    free(buf);
    return rc;
}

/* Entries with key 0 are rare. Each is either a filler, which is not a needle, or a needle that a client stored with that key. */
static int is_filler_row(struct load *l, const struct idx_row *row, bool *filler)
{
    struct needle_header h;
    int rc = dat_scan_header(&l->scan, needle_offset_bytes(row->offset), &h);

    *filler = rc == 0 && needle_is_filler(&h);
    return rc == DFS_ESHORT ? 0 : rc;
}

int load_apply(struct load *l, const struct idx_row *row)
{
    bool filler = stub_entry_is_void(l->sb.table_bytes, row);
    int rc = !filler && row->key == 0 && row->offset.units8 != 0 ? is_filler_row(l, row, &filler) : 0;

    if (stub_entry_is_void(l->sb.table_bytes, row))
        atomic_store(&l->v->digest_state->lost_stubs, true);
    if (rc != 0 || filler)
        return rc;
    l->rows_applied++;
    if (!idx_row_deletes(row))
        return needle_map_put(l->map, row->key, row->offset, row->size, NULL, NULL);
    rc = needle_map_delete(l->map, row->key, NULL);
    return rc == DFS_ENOTFOUND ? 0 : rc; /* deleted twice, or an index that dropped what was deleted */
}

int load_apply_row(struct load *l, const struct idx_row *row, void *)
{
    return load_apply(l, row);
}

/* ---- the map ---- */

static int new_leveldb(struct load *l, bool empty, struct needle_map_checkpoint *c)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    int rc = 0;

    (void)snprintf(path, sizeof path, "%s%s", l->v->base, l->v->ldb_other ? VACUUM_LDB_SUFFIX : VOLUME_LDB_SUFFIX);
    if (empty)
        rc = volume_remove_folder(path);
    if (rc == 0)
        rc = needle_map_leveldb_new(path, l->width_out, l->v->shared->options.leveldb_cache_bytes, c, &l->map);
    l->map_failed = rc != 0;
    return rc;
}

/* As with a leveldb map, the checkpoint must cover its entries. */
static bool take_prepared_map(struct load *l)
{
    struct volume *v = l->v;

    if (v->prepared_map == NULL || l->map_doubtful || !load_has_ckp(l) || l->width != v->offset_width ||
        l->width_out != l->width || v->prepared_entries > l->ckp.idx_bytes / idx_row_bytes(l->width))
        return false;
    l->map = v->prepared_map;
    l->map_rows = v->prepared_entries;
    v->prepared_map = NULL;
    return true;
}

int load_new_map(struct load *l, bool empty)
{
    const struct store_options *o = &l->v->shared->options;
    struct needle_map_checkpoint c = {0};
    int rc;

    needle_map_free(l->map);
    l->map = NULL;
    l->map_rows = 0;
    l->rows_applied = 0;
    if (!empty && take_prepared_map(l))
        return 0;
    if (o->index_kind == NEEDLE_MAP_MEMORY || l->map_from == LOAD_MAP_MEMORY || l->v->location->read_only)
        return needle_map_memory_new(NULL, l->width_out, l->width == 0 ? 0 : l->idx_bytes / idx_row_bytes(l->width),
                                     &l->map);
    empty |= l->map_from == LOAD_MAP_EMPTY || l->map_doubtful;
    for (int attempt = 0; attempt < 2; attempt++) {
        rc = new_leveldb(l, empty, &c);
        if (rc != 0)
            return rc;
        if (c.idx_rows == 0)
            return 0;
        /* The map is useless if it is ahead of the .idx or belongs to another .dat. */
        if (load_has_ckp(l) && c.generation == l->sb.compact_revision && c.dat_bytes <= l->dat_bytes &&
            c.idx_rows <= l->ckp.idx_bytes / idx_row_bytes(l->width)) {
            l->map_rows = c.idx_rows;
            return 0;
        }
        needle_map_free(l->map);
        l->map = NULL;
        empty = true;
    }
    return DFS_ECORRUPT;
}
