/* Iterates over an index file, and verifies the record of each entry. */
#include "volume/engine/raw/index_check.h"

#include "needle/err.h"
#include "net/sys/disk.h"
#include "volume/engine/map/needle_map.h"
#include "volume/engine/open/dat_scan.h"
#include "volume/engine/records/stub_table.h"

#define ENTRIES_AT_ONCE 512u

struct pass {
    struct index_check *check;
    struct dat_scan scan;
    struct superblock sb;       /* zeros if the .dat has none */
    struct needle_map *punched; /* records with a hole, which are corrupt unless a later entry has their key */
};

int idx_file_each(int fd, unsigned width, uint64_t from, uint64_t to, int (*fn)(void *arg, const struct idx_row *row), void *arg)
{
    uint8_t raw[ENTRIES_AT_ONCE * IDX_ROW_BYTES_MAX];
    size_t step = idx_row_bytes(width);
    int rc = 0;

    for (; from < to && rc == 0; from += ENTRIES_AT_ONCE * step) {
        size_t n = (size_t)min_u64(to - from, ENTRIES_AT_ONCE * step);

        rc = disk_read(fd, raw, n, from, NULL);
        for (size_t at = 0; at + step <= n && rc == 0; at += step) {
            struct idx_row row;

            idx_row_decode(width, raw + at, &row);
            rc = fn(arg, &row);
        }
    }
    return rc;
}

/* No earlier entry has the key of a stub. */
static int check_stub(struct pass *p, const struct idx_row *row)
{
    struct index_check *k = p->check;
    struct stub stub;
    int rc = stub_read_entry(k->dat_fd, p->sb.shard_set_id, row, &stub);

    if (rc == 0) {
        k->last_pos = needle_offset_bytes(row->offset);
        k->last_ns = max_u64(k->last_ns, stub.append_at_ns);
    }
    if (rc != DFS_ECORRUPT)
        return rc;
    if (!stub_entry_is_void(p->sb.table_bytes, row))
        k->bad_keys[k->bad_count++] = row->key;
    return k->bad_count == BAD_KEYS_MAX ? DFS_ECORRUPT : 0;
}

static int check_entry(void *arg, const struct idx_row *row)
{
    struct pass *p = arg;
    struct index_check *k = p->check;
    struct needle_scan_item item = {.kind = NEEDLE_SCAN_GARBAGE};
    uint64_t pos = needle_offset_bytes(row->offset);

    if (k->cancelled(k->arg))
        return DFS_ECANCELLED;
    if (stub_table_has(p->sb.table_bytes, row->offset))
        return check_stub(p, row);
    int rc = pos > 0 && pos < k->dat_bytes ? dat_scan_step(&p->scan, pos, k->dat_bytes, &item) : 0;
    for (uint32_t i = 0; i < k->bad_count; i++)
        if (k->bad_keys[i] == row->key)
            k->bad_keys[i] = k->bad_keys[--k->bad_count];
    (void)needle_map_delete(p->punched, row->key, NULL);
    bool punched = false;
    if (rc == 0 && !idx_row_deletes(row) && idx_row_agrees(row, &item.header))
        rc = dat_scan_is_punched(&p->scan, pos, &item, &punched);
    if (rc != 0)
        return rc;
    if (punched && row->key != 0)
        return needle_map_put(p->punched, row->key, row->offset, row->size, NULL, NULL);
    if (item.kind != NEEDLE_SCAN_RECORD || !idx_row_agrees(row, &item.header)) {
        if (!idx_row_deletes(row) && row->key != 0)
            k->bad_keys[k->bad_count++] = row->key;
    } else if (pos > k->last_pos) {
        k->last_pos = pos;
        k->last_ns = item.needle.append_at_ns;
    }
    return k->bad_count == BAD_KEYS_MAX ? DFS_ECORRUPT : 0;
}

static int add_bad_key(uint64_t key, const struct needle_value *, void *arg)
{
    struct index_check *k = arg;

    k->bad_keys[k->bad_count++] = key;
    return k->bad_count == BAD_KEYS_MAX ? DFS_ECORRUPT : 0;
}

static int check_entries(struct pass *p, unsigned width)
{
    struct index_check *k = p->check;

    if (k->idx_bytes % idx_row_bytes(width) != 0)
        return DFS_ECORRUPT;
    k->last_pos = k->last_ns = k->bad_count = 0;
    int rc = needle_map_memory_new(NULL, width, 0, &p->punched);
    if (rc != 0)
        return rc;
    rc = idx_file_each(k->idx_fd, width, k->idx_from, k->idx_bytes, check_entry, p);
    if (rc == 0)
        rc = needle_map_each(p->punched, false, add_bad_key, k);
    needle_map_free(p->punched);
    return rc == 0 && k->bad_count > 0 && !(k->lenient && k->last_pos > 0) ? DFS_ECORRUPT : rc;
}

int index_check_run(struct index_check *k)
{
    struct pass p = {.check = k};
    int rc = dat_scan_init(&p.scan, k->dat_fd, k->version, k->dat_bytes);

    (void)superblock_read(k->dat_fd, &p.sb);
    if (rc == 0)
        rc = check_entries(&p, k->width != 0 ? k->width : 4);
    if (rc == DFS_ECORRUPT && k->width == 0)
        rc = check_entries(&p, 5);
    dat_scan_release(&p.scan);
    return rc;
}
