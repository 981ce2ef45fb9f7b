#include "volume/engine/vacuum/copy_check.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/err.h"
#include "needle/idx.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "volume/engine/map/needle_map.h"
#include "volume/engine/open/dat_scan.h"
#include "volume/engine/records/stub_table.h"

/* Bytes at either end of a .dat whose records are verified: a start waits for it. */
#define LOOK_BYTES ((uint64_t)256 << 20)
#define ROWS_AT_ONCE 4096u

struct file {
    int fd;
    uint64_t bytes;
};

static int open_plain(const char *path, struct file *f)
{
    struct stat st;
    int rc = disk_open(path, O_RDONLY, &f->fd);

    if (rc == 0)
        rc = disk_fstat(f->fd, &st);
    if (rc != 0)
        return rc;
    f->bytes = (uint64_t)st.st_size;
    return S_ISREG(st.st_mode) ? 0 : DFS_EINVAL;
}

static int each_row(const struct file *idx, unsigned width, int (*fn)(const struct idx_row *row, void *arg), void *arg)
{
    size_t step = idx_row_bytes(width);
    uint8_t *buf = malloc(ROWS_AT_ONCE * step);
    uint64_t end = idx->bytes - idx->bytes % step;
    int rc = buf == NULL ? DFS_ENOMEM : 0;

    for (uint64_t pos = 0; pos < end && rc == 0;) {
        size_t n = end - pos < ROWS_AT_ONCE * step ? (size_t)(end - pos) : ROWS_AT_ONCE * step;

        rc = disk_read(idx->fd, buf, n, pos, NULL);
        for (size_t at = 0; at < n && rc == 0; at += step) {
            struct idx_row row;

            idx_row_decode(width, buf + at, &row);
            rc = fn(&row, arg);
        }
        pos += n;
    }
    free(buf);
    return rc;
}

/* ---- one pair ---- */

struct pair {
    struct copy_check *out;
    struct file dat, idx;
    struct dat_scan scan;
    uint64_t first_pos;
    uint64_t stub_rows; /* seen so far */
    uint64_t rows_end;  /* behind the last record that a row points at */
    uint64_t tail_from; /* the first record that stands in the last LOOK_BYTES */
};

static int bad(struct pair *p, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
static int bad(struct pair *p, const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    (void)vsnprintf(p->out->why, sizeof p->out->why, fmt, ap);
    va_end(ap);
    return DFS_ECORRUPT;
}

static bool looked_at(const struct pair *p, uint64_t pos)
{
    return pos < LOOK_BYTES || pos + LOOK_BYTES >= p->dat.bytes;
}

static int check_stub_row(struct pair *p, const struct idx_row *row)
{
    uint64_t pos = stub_table_pos(p->stub_rows++);
    struct stub stub;

    if (needle_offset_bytes(row->offset) != pos)
        return bad(p, "its index does not begin with the entries of its stubs");
    int rc = looked_at(p, pos) ? stub_read_entry(p->dat.fd, p->out->sb.shard_set_id, row, &stub) : 0;

    return rc == DFS_ECORRUPT ? bad(p, "the stub at %" PRIu64 " is corrupt", pos) : rc;
}

static int check_row(const struct idx_row *row, void *arg)
{
    struct pair *p = arg;
    uint64_t pos = needle_offset_bytes(row->offset), end;
    struct needle_header h;
    int rc;

    if (p->stub_rows < stub_table_count(&p->out->sb))
        return check_stub_row(p, row);
    if (row->offset.units8 == 0)
        return row->size == IDX_SIZE_TOMBSTONE || row->size == 0 ? 0 : bad(p, "an entry of its index has no valid offset");
    end = pos + needle_record_bytes(p->out->sb.version, idx_row_deletes(row) ? 0 : row->size);
    if (pos < p->first_pos || end > p->dat.bytes)
        return bad(p, "an entry of its index points past its %" PRIu64 " bytes", p->dat.bytes);
    if (end > p->rows_end)
        p->rows_end = end;
    if (!looked_at(p, pos))
        return 0;
    if (pos + LOOK_BYTES >= p->dat.bytes && pos < p->tail_from)
        p->tail_from = pos;
    rc = dat_scan_header(&p->scan, pos, &h);
    if (rc != 0)
        return rc;
    return idx_row_agrees(row, &h) ? 0 : bad(p, "an entry of its index and the record at %" PRIu64 " do not agree", pos);
}

static int check_rows(struct pair *p)
{
    int rc = DFS_ECORRUPT;

    for (unsigned width = 5; width >= 4 && rc == DFS_ECORRUPT; width--) {
        if (p->idx.bytes % idx_row_bytes(width) != 0) {
            (void)bad(p, "its index ends inside an entry");
            continue;
        }
        p->out->width = width;
        p->rows_end = p->first_pos;
        p->tail_from = p->dat.bytes;
        p->stub_rows = 0;
        rc = each_row(&p->idx, width, check_row, p);
        if (rc == 0 && p->stub_rows < stub_table_count(&p->out->sb))
            rc = bad(p, "its index ends before its stubs do");
    }
    return rc;
}

/* Behind the last row may stand tombstones that have none (SeaweedFS's index leaves those out), and nothing else. */
static int check_records(struct pair *p, uint64_t from, uint64_t to)
{
    for (uint64_t pos = from; pos < to;) {
        struct needle_scan_item item;
        int rc = dat_scan_step(&p->scan, pos, p->dat.bytes, &item);

        if (rc != 0)
            return rc;
        if (item.kind == NEEDLE_SCAN_BAD_DATA && p->out->damaged_count < COPY_CHECK_DAMAGED_MAX)
            p->out->damaged[p->out->damaged_count++] = item.header.key;
        else if (item.kind != NEEDLE_SCAN_RECORD)
            return bad(p, "the record at %" PRIu64 " is corrupt", pos);
        if (pos >= p->rows_end && item.header.size != 0)
            return bad(p, "its index ends before its files do");
        pos += item.record_bytes;
    }
    return 0;
}

static int check_pair(struct pair *p)
{
    uint64_t front = p->dat.bytes < LOOK_BYTES ? p->dat.bytes : LOOK_BYTES;
    int rc = check_rows(p);

    if (rc == 0)
        rc = check_records(p, p->first_pos, front);
    return rc == 0 && front < p->dat.bytes ? check_records(p, p->tail_from, p->dat.bytes) : rc;
}

static int read_superblock(const struct file *dat, struct superblock *out)
{
    int rc = superblock_read(dat->fd, out);

    return rc == 0 && superblock_end(out) > dat->bytes ? DFS_ECORRUPT : rc;
}

int copy_check_pair(const char *dat_path, const char *idx_path, struct copy_check *out)
{
    struct pair p = {.out = out, .dat = {.fd = -1}, .idx = {.fd = -1}};
    int rc;

    *out = (struct copy_check){.width = 5};
    rc = open_plain(dat_path, &p.dat);
    if (rc == 0)
        rc = open_plain(idx_path, &p.idx);
    if (rc != 0)
        (void)bad(&p, "it cannot be opened");
    else if (read_superblock(&p.dat, &out->sb) != 0)
        rc = bad(&p, "it has no superblock");
    if (rc == 0) {
        p.first_pos = superblock_end(&out->sb);
        out->empty = p.dat.bytes == p.first_pos && out->sb.table_bytes == 0;
        rc = dat_scan_init(&p.scan, p.dat.fd, out->sb.version, p.dat.bytes);
    }
    if (rc == 0)
        rc = check_pair(&p);
    if (rc != 0 && out->why[0] == '\0')
        (void)snprintf(out->why, sizeof out->why, "it cannot be read: %s", dfs_err_text(rc));
    dat_scan_release(&p.scan);
    disk_close(&p.dat.fd);
    disk_close(&p.idx.fd);
    return rc;
}

int copy_check_superblock(const char *dat_path, struct superblock *out)
{
    struct file dat = {.fd = -1};
    int rc = open_plain(dat_path, &dat);

    if (rc == 0)
        rc = read_superblock(&dat, out);
    disk_close(&dat.fd);
    return rc == 0 ? 0 : DFS_ENOTFOUND;
}

/* ---- what one has and the other lacks ---- */

static int apply(const struct idx_row *row, void *arg)
{
    int rc;

    if (row->key == 0)
        return 0; /* fillers */
    if (!idx_row_deletes(row))
        return needle_map_put(arg, row->key, row->offset, row->size, NULL, NULL);
    rc = needle_map_delete(arg, row->key, NULL);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static int map_of(const char *idx_path, unsigned width, struct needle_map **map)
{
    struct file idx = {.fd = -1};
    int rc = open_plain(idx_path, &idx);

    if (rc == 0)
        rc = needle_map_memory_new(NULL, width, idx.bytes / idx_row_bytes(width), map);
    if (rc == 0)
        rc = each_row(&idx, width, apply, *map);
    disk_close(&idx.fd);
    return rc;
}

#define LACKING 1

struct comparison {
    struct needle_map *new;
    struct file dat; /* the old one */
    struct dat_scan scan;
};

/* Whether the old record verifies; then *out is it. */
static bool is_good(struct comparison *c, const struct needle_value *v, struct needle_scan_item *out)
{
    return dat_scan_step(&c->scan, needle_offset_bytes(v->offset), c->dat.bytes, out) == 0 && out->kind == NEEDLE_SCAN_RECORD;
}

/* A vacuum leaves out what has expired. */
static bool has_expired(struct comparison *c, const struct needle_value *v)
{
    struct needle_scan_item item;

    return is_good(c, v, &item) && needle_expired(c->scan.version, &item.needle, clock_wall_s());
}

static int is_there(uint64_t key, const struct needle_value *v, void *arg)
{
    struct comparison *c = arg;
    struct needle_value other;
    int rc = needle_map_get(c->new, key, &other);

    if (rc != 0 && rc != DFS_ENOTFOUND)
        return rc;
    if (rc == 0 && !other.deleted && other.size == v->size)
        return 0;
    return has_expired(c, v) ? 0 : LACKING;
}

/* What is damaged in the copy must be so in the old file. */
static int compare_damaged(struct comparison *c, struct needle_map *old, const struct copy_check *copy)
{
    for (uint32_t i = 0; i < copy->damaged_count; i++) {
        struct needle_scan_item item;
        struct needle_value v;

        if (needle_map_get(old, copy->damaged[i], &v) == 0 && !v.deleted && is_good(c, &v, &item))
            return LACKING;
    }
    return 0;
}

static int compare(const char *old_dat_path, struct needle_map *old, struct needle_map *new, const struct copy_check *copy)
{
    struct comparison c = {.new = new, .dat = {.fd = -1}};
    struct superblock sb;
    int rc = open_plain(old_dat_path, &c.dat);

    if (rc == 0)
        rc = read_superblock(&c.dat, &sb);
    if (rc != 0 && rc != DFS_ENOMEM) {
        disk_close(&c.dat.fd);
        return 0; /* nothing to lose */
    }
    if (rc == 0)
        rc = dat_scan_init(&c.scan, c.dat.fd, sb.version, c.dat.bytes);
    if (rc == 0)
        rc = needle_map_each(old, false, is_there, &c);
    if (rc == 0)
        rc = compare_damaged(&c, old, copy);
    dat_scan_release(&c.scan);
    disk_close(&c.dat.fd);
    return rc;
}

int copy_check_rows(const char *old_dat_path, const char *old_idx_path, const char *new_idx_path, const struct copy_check *copy,
                    bool *all)
{
    struct needle_map *old = NULL, *new = NULL;
    int rc = map_of(old_idx_path, copy->width, &old);

    *all = true;
    if (rc != 0 && rc != DFS_ENOMEM) {
        needle_map_free(old);
        return 0; /* nothing to compare with */
    }
    if (rc == 0)
        rc = map_of(new_idx_path, copy->width, &new);
    if (rc == 0)
        rc = compare(old_dat_path, old, new, copy);
    *all = rc != LACKING;
    needle_map_free(old);
    needle_map_free(new);
    return *all ? rc : 0;
}
