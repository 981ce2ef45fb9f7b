/* Opening a volume: the straight way.
 *
 * Rows are applied as they are read while each begins where the one before ended; behind the last checkpoint they are only
 * applied.  The first row that does not fit, a record at the end that is not what its row says, or bytes without a row (but for
 * zeros behind a whole last record, which are cut), and volume_repair.c starts again with all rows at hand. */
#include <inttypes.h>
#include <stdlib.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "volume/engine/open/volume_load.h"
#include "volume/engine/records/stub_table.h"

/* Rows whose records stand in the last so many bytes are compared with them when no checkpoint speaks for them. */
#define VERIFY_TAIL_OWN ((uint64_t)64 << 20)
#define VERIFY_TAIL_FOREIGN ((uint64_t)8 << 20)

struct straight {
    uint64_t row;      /* number of the next row */
    uint64_t expected; /* where its record must begin */
    uint64_t trusted;  /* rows that need no check */
    uint64_t stubs;    /* rows of the table of stubs, which are not checked here either */
    struct idx_row last; /* whose record stands last; no place: none */
};

int load_hides_tombstone(struct load *l, const struct idx_row *row, bool *yes)
{
    struct needle_scan_item item;
    uint64_t pos = needle_offset_bytes(row->offset);
    int rc;

    *yes = false;
    if (row->size != 0 || row->key == 0 || idx_row_deletes(row))
        return 0;
    rc = dat_scan_step(&l->scan, pos, l->dat_bytes, &item);
    if (rc == 0)
        *yes = item.kind == NEEDLE_SCAN_RECORD && item.header.key == row->key && !needle_is_filler(&item.header) &&
               needle_looks_deleted(&item.needle, false, 0, false);
    return rc;
}

static int ask_record(struct load *l, const struct idx_row *row, bool *agrees)
{
    struct needle_header h;
    bool hides = false;
    int rc = dat_scan_header(&l->scan, needle_offset_bytes(row->offset), &h);

    *agrees = rc == 0 && idx_row_agrees(row, &h) && !load_row_torn(row);
    if (*agrees)
        rc = load_hides_tombstone(l, row, &hides);
    *agrees = *agrees && !hides;
    return rc == DFS_ESHORT ? 0 : rc;
}

/* What the first row that does not fit comes back as. */
#define NOT_STRAIGHT 1

static int straight_row(struct load *l, const struct idx_row *row, void *arg)
{
    struct straight *s = arg;
    bool in_map = s->row < l->map_rows;
    uint64_t pos = needle_offset_bytes(row->offset);
    uint32_t size = idx_row_deletes(row) ? 0 : row->size;

    if (s->row++ < s->trusted) {
        if (s->row == s->trusted) {
            if (s->row > s->stubs)
                s->last = *row;
            s->expected = l->ckp.dat_bytes;
        }
        return in_map ? 0 : load_apply(l, row);
    }
    if (s->row <= s->stubs)
        return in_map ? 0 : load_apply(l, row);
    if (pos != 0) {
        bool agrees = true;
        int rc;

        if (pos != s->expected || size > NEEDLE_BODY_MAX || pos + NEEDLE_HEADER_BYTES > l->dat_bytes)
            return NOT_STRAIGHT;
        rc = row->key == 0 || pos >= l->verify_from ? ask_record(l, row, &agrees) : 0;
        if (rc != 0 || !agrees)
            return rc != 0 ? rc : NOT_STRAIGHT;
        s->expected = pos + needle_record_bytes(l->sb.version, size);
        if (s->expected > l->dat_bytes)
            return NOT_STRAIGHT;
        s->last = *row;
    } else if (row->key == 0 || row->size != IDX_SIZE_TOMBSTONE) {
        return NOT_STRAIGHT;
    }
    return in_map ? 0 : load_apply(l, row);
}

/* The record that stands last decides whether the tail is torn. */
static int check_last(struct load *l, const struct straight *s, bool *good)
{
    uint64_t pos = needle_offset_bytes(s->last.offset);
    struct needle_scan_item item;
    int rc;

    *good = true;
    if (load_has_ckp(l) && l->ckp.dat_bytes == s->expected) {
        l->last_append_ns = l->ckp.last_append_ns;
        return 0;
    }
    if (pos == 0)
        return 0;
    rc = dat_scan_peek(&l->scan, pos, l->dat_bytes, &item);
    if (rc != 0)
        return rc;
    /* A whole record that its row describes was not torn, whatever its checksum says: that comes out when it is read. */
    *good = (item.kind == NEEDLE_SCAN_RECORD || item.kind == NEEDLE_SCAN_BAD_DATA) && idx_row_agrees(&s->last, &item.header);
    l->last_append_ns = max_u64(l->last_append_ns, dat_scan_time(&l->scan, pos, item.header.size));
    return 0;
}

int load_crc_of_idx(struct load *l, uint64_t from, uint64_t to, uint32_t *crc)
{
    uint8_t *buf = malloc(IDX_PIECE_BYTES);
    int rc = buf == NULL ? DFS_ENOMEM : 0;

    while (from < to && rc == 0) {
        size_t n = to - from < IDX_PIECE_BYTES ? (size_t)(to - from) : IDX_PIECE_BYTES;

        rc = disk_read(l->idx_fd, buf, n, from, NULL);
        if (rc == 0)
            *crc = crc32c(*crc, buf, n);
        from += n;
    }
    free(buf);
    return rc;
}

static uint64_t end_of_record(const struct load *l, const struct idx_row *row)
{
    return needle_offset_bytes(row->offset) + entry_disk_bytes(l->sb.version, l->sb.table_bytes, row);
}

/* Where the record of the last row ends: behind it may be zeros, which are no records to look at. */
static uint64_t end_of_rows(struct load *l)
{
    size_t n = l->width == 0 ? 0 : idx_row_bytes(l->width);
    struct idx_row row;
    uint64_t end;

    if (n == 0 || l->idx_bytes < n || load_row_at(l, l->width, l->idx_bytes / n - 1, &row) != 0 || row.offset.units8 == 0)
        return l->dat_bytes;
    end = end_of_record(l, &row);
    return end < l->dat_bytes ? end : l->dat_bytes;
}

/* Rows behind a checkpoint may be torn by a power cut, also in ways that tile: their records are asked.  Without one there is no
 * telling which rows those are; a volume of ours lags behind by no more than a checkpoint's distance, another's by what its system
 * writes back late. */
static void set_verify_from(struct load *l, bool ours)
{
    uint64_t tail = ours ? VERIFY_TAIL_OWN : VERIFY_TAIL_FOREIGN, end;

    if (load_has_ckp(l)) {
        l->verify_from = l->ckp.dat_bytes;
        return;
    }
    end = end_of_rows(l);
    l->verify_from = end > tail ? end - tail : 0;
}

/* Our volumes have a checkpoint from the first moment on.  What it covers no power cut has torn; nor is one to blame where the
 * index is shorter than the checkpoint says, or where there is none: there nothing tells what was acknowledged. */
static void set_unsynced_from(struct load *l, const struct volume_checkpoint *c)
{
    bool same = c->revision == l->sb.compact_revision; /* a vacuum leaves fewer rows */

    if (l->idx_fd < 0 || c->version != l->sb.version || (same && c->idx_bytes > l->idx_bytes))
        return;
    if (same)
        l->unsynced_from = c->dat_bytes;
    else if ((int16_t)(uint16_t)(l->sb.compact_revision - c->revision) > 0 && l->idx_bytes > 0)
        l->unsynced_from = l->first_pos; /* vacuumed since */
}

/* The ids of a gateway are consecutive and share a cookie, so repair_ids.c cannot always tell whether a key is corrupt
 * in an entry or in a header.  An entry with its neighbour's key would make a live record look dead, and hole punching would then
 * destroy it.  The checkpoint's CRC shows that the index is what has changed, so it is rebuilt from the .dat. */
static void discard_index_of_gateway(struct load *l)
{
    if (volume_role(l->v) == COLLECTION_USER)
        return;
    load_remark(l, false, "'%s.idx' does not match its checkpoint: it is rebuilt from the .dat", l->v->base);
    l->width = 0;
    l->all_rows = false;
}

/* Whether the missing end of the .dat has been given up (store_loss.h).  The mark on the disk continues an interrupted repair. */
static bool end_is_given_up(const struct load *l, const struct volume_checkpoint *c)
{
    return c->dat_bytes > align8_up(l->dat_bytes) && (c->loss == LOSS_PROVEN || atomic_load(&l->v->loss) == LOSS_PROVEN);
}

/* A checkpoint counts only when the files are those that it speaks of. */
static int read_checkpoint(struct load *l)
{
    struct volume_checkpoint c;
    struct needle_scan_item item;
    struct idx_row row;
    uint32_t crc = 0;
    int rc = volume_checkpoint_read(l->v->base, &c);

    l->ckp_state = rc == DFS_ENOTFOUND ? CKP_MISSING : CKP_UNUSABLE;
    set_verify_from(l, l->ckp_state != CKP_MISSING);
    l->unsynced_from = UINT64_MAX;
    if (rc == 0) {
        l->found_ckp = c;
        set_unsynced_from(l, &c);
    }
    /* One that was left with an odd end counts as long as it was then. */
    if (rc == 0 && c.version == l->sb.version && c.revision == l->sb.compact_revision && !end_is_given_up(l, &c)) {
        if (c.dat_bytes > (c.damaged ? align8_up(l->dat_bytes) : l->dat_bytes))
            l->lost = c;
        l->synced_to = c.dat_bytes;
        l->all_rows = c.idx_bytes > 0 && c.idx_bytes <= l->idx_bytes;
    }
    if (l->width == 0 || l->width != l->width_out || rc != 0)
        return 0;
    if (c.damaged || c.revision != l->sb.compact_revision || c.version != l->sb.version || c.offset_width != l->width ||
        c.idx_bytes > l->idx_bytes || c.idx_bytes % idx_row_bytes(l->width) != 0 || c.dat_bytes > l->dat_bytes ||
        c.dat_bytes < l->first_pos || (c.idx_bytes == 0 && c.dat_bytes != l->first_pos) ||
        c.idx_bytes / idx_row_bytes(l->width) < stub_table_count(&l->sb))
        return 0;
    rc = load_crc_of_idx(l, 0, c.idx_bytes, &crc);
    l->index_has_changed = rc == 0 && crc != c.idx_crc;
    if (l->index_has_changed)
        discard_index_of_gateway(l);
    if (rc != 0 || crc != c.idx_crc)
        return rc;
    l->index_is_checkpointed = true;
    if (c.idx_bytes > 0) {
        rc = load_row_at(l, l->width, c.idx_bytes / idx_row_bytes(l->width) - 1, &row);
        if (rc == 0 && stub_table_has(l->sb.table_bytes, row.offset)) {
            if (stub_read_entry(l->fd, l->sb.shard_set_id, &row, &(struct stub){0}) != 0)
                return 0;
        } else if (rc == 0 && row.offset.units8 != 0) {
            rc = dat_scan_peek(&l->scan, needle_offset_bytes(row.offset), l->dat_bytes, &item);
            if (rc == 0 && (item.kind == NEEDLE_SCAN_GARBAGE || item.kind == NEEDLE_SCAN_ZEROS ||
                            !idx_row_agrees(&row, &item.header)))
                return 0; /* the .dat is not the one that was there */
        }
        if (rc != 0)
            return rc;
    }
    l->ckp_state = CKP_FITS;
    l->ckp = c;
    l->idx_crc = crc;
    set_verify_from(l, true);
    return 0;
}

/* ---- a .dat that lacks what was on the disk ---- */

/* Another system's index may be ahead of its .dat by what was written last when the power went.  SeaweedFS takes so many rows for
 * that, and more for data that are missing. */
#define ROWS_AHEAD_MAX 10u

/* Rows whose records do not end in the .dat. */
struct ahead {
    uint64_t first, end, bytes; /* where their records begin, where the last one ends, how long they are together */
    struct idx_row before;      /* whose record stands last in front of them */
    uint32_t count;             /* of records that the .dat has not even a header of */
    uint64_t keys[ROWS_AHEAD_MAX]; /* 0 where it deletes: the row still does */
    bool older[ROWS_AHEAD_MAX];    /* there is a version before, which would come back */
};

static int find_ahead(struct load *l, const struct idx_row *row, void *arg)
{
    struct ahead *a = arg;
    uint64_t pos = needle_offset_bytes(row->offset), end = end_of_record(l, row);

    if (pos == 0)
        return 0;
    if (end <= l->dat_bytes) {
        if (row->offset.units8 > a->before.offset.units8)
            a->before = *row;
        return 0;
    }
    a->first = pos < a->first ? pos : a->first;
    a->end = end > a->end ? end : a->end;
    a->bytes += end - pos;
    if (pos + NEEDLE_HEADER_BYTES <= l->dat_bytes)
        return 0;
    if (a->count < ROWS_AHEAD_MAX)
        a->keys[a->count] = idx_row_deletes(row) ? 0 : row->key;
    a->count++;
    return 0;
}

static int find_older(struct load *l, const struct idx_row *row, void *arg)
{
    struct ahead *a = arg;

    for (uint32_t i = 0; i < a->count; i++)
        if (row->key == a->keys[i] && row->key != 0 && needle_offset_bytes(row->offset) + NEEDLE_HEADER_BYTES <= l->dat_bytes)
            a->older[i] = !idx_row_deletes(row);
    return 0;
}

/* More is missing than a crash explains, or what would be served in its place is out of date. */
static int is_lost(struct load *l, struct ahead *a, bool *lost)
{
    int rc;

    *lost = a->count > ROWS_AHEAD_MAX;
    if (*lost)
        return 0;
    rc = load_each_row(l, 0, l->idx_bytes, find_older, a);
    for (uint32_t i = 0; i < a->count; i++)
        *lost |= a->older[i];
    return rc;
}

/* Whether the rows go on, without a gap, where the .dat ends: damaged ones do not. */
static int goes_on(struct load *l, const struct ahead *a, bool *yes)
{
    uint64_t end = a->before.offset.units8 != 0 ? end_of_record(l, &a->before) : l->first_pos;
    struct needle_header h;
    int rc = 0;

    *yes = a->count > 0 && a->first == end && a->bytes == a->end - a->first;
    if (*yes && a->before.offset.units8 != 0) {
        rc = dat_scan_header(&l->scan, needle_offset_bytes(a->before.offset), &h);
        *yes = rc == 0 && idx_row_agrees(&a->before, &h);
    }
    return rc == DFS_ESHORT ? 0 : rc;
}

/* A folder that was copied in part, or whose .dat is older than its .idx. */
static int find_lost_end(struct load *l)
{
    struct ahead a = {.first = UINT64_MAX};
    uint32_t crc = 0;
    bool lost = false;
    int rc;

    if (l->width == 0 || l->width != l->width_out || l->idx_fd < 0)
        return 0;
    rc = load_each_row(l, 0, l->idx_bytes, find_ahead, &a);
    if (rc == 0)
        rc = goes_on(l, &a, &lost);
    if (rc == 0 && lost)
        rc = is_lost(l, &a, &lost);
    if (rc == 0 && lost)
        rc = load_crc_of_idx(l, 0, l->idx_bytes, &crc);
    if (rc == 0 && lost)
        l->lost = (struct volume_checkpoint){.dat_bytes = a.end, .idx_bytes = l->idx_bytes, .idx_crc = crc,
                                             .offset_width = (uint8_t)l->width};
    return rc;
}

/* The checkpoint says that the .dat was longer, and no power cut takes back what was synced.  Where the index is the one that the
 * checkpoint speaks of, it is used as it is: what it points at behind the end is an error when it is read, and not a file that
 * never was.  Nothing is repaired, so that the missing part can be put back. */
static int keep_lost_rows(struct load *l)
{
    const struct volume_checkpoint *c = &l->lost;
    uint32_t crc = 0;
    int rc;

    if (c->dat_bytes == 0 || l->width != c->offset_width || c->idx_bytes > l->idx_bytes || c->idx_bytes == 0)
        return 0;
    rc = load_crc_of_idx(l, 0, c->idx_bytes, &crc);
    if (rc != 0 || crc != c->idx_crc)
        return rc;
    rc = load_new_map(l, true);
    if (rc == 0)
        rc = load_each_row(l, 0, l->idx_bytes, load_apply_row, NULL);
    if (rc == 0)
        rc = load_crc_of_idx(l, c->idx_bytes, l->idx_bytes, &crc);
    if (rc != 0)
        return rc;
    l->idx_crc = crc;
    l->last_append_ns = c->last_append_ns;
    l->lost_rows_kept = true;
    l->can_write = false;
    load_remark(l, true,
                "'%s.dat' has %" PRIu64 " bytes, %" PRIu64
                " %s: restore the file, or remove its .idx%s to revert to its older state",
                l->v->base, l->dat_bytes, c->dat_bytes, l->ckp_state == CKP_MISSING ? "according to its index" : "were on the disk",
                l->ckp_state == CKP_MISSING ? "" : " and .ckp");
    return 0;
}

/* What is left says nothing of what was deleted or overwritten in the part that is gone. */
static int refuse_lost(struct load *l)
{
    return load_broken(l, DFS_ECORRUPT,
                       "'%s.dat' has %" PRIu64 " bytes, %" PRIu64 " were on the disk, and its index is lost too: "
                       "restore the file, or remove its .ckp to revert to its older state",
                       l->v->base, l->dat_bytes, l->lost.dat_bytes);
}

/* All rows fit, and bytes are left behind them.  Zeros are what a killed process had ahead of its data (zero_ahead.h): where the
 * last record is whole they are all there is to mend, and they go.  Anything else is left for those who look at all of it. */
static int cut_zeros(struct load *l, const struct straight *s)
{
    uint64_t pos = needle_offset_bytes(s->last.offset), zeros_end;
    struct needle_scan_item item;
    int rc = l->can_write ? dat_scan_zeros(&l->scan, s->expected, l->dat_bytes, &zeros_end) : 0;

    if (rc != 0 || !l->can_write || zeros_end < l->dat_bytes || s->expected < l->synced_to)
        return rc;
    if (pos != 0) {
        rc = dat_scan_step(&l->scan, pos, s->expected, &item);
        if (rc != 0 || item.kind != NEEDLE_SCAN_RECORD || !idx_row_agrees(&s->last, &item.header))
            return rc;
    }
    return load_cut_zeros(l, s->expected);
}

static int go_straight(struct load *l, bool *straight)
{
    struct straight s = {.expected = l->first_pos, .stubs = stub_table_count(&l->sb)};
    bool good, table_differs = false;
    int batch_rc, rc = read_checkpoint(l);

    *straight = false;
    if (rc != 0 || l->width == 0 || l->idx_fd < 0)
        return rc;
    rc = keep_lost_rows(l);
    *straight = l->lost_rows_kept;
    if (rc != 0 || *straight)
        return rc;
    rc = load_new_map(l, false);
    if (rc != 0)
        return rc;
    s.trusted = load_has_ckp(l) ? l->ckp.idx_bytes / idx_row_bytes(l->width) : 0;
    if (l->width != l->width_out || l->idx_bytes % idx_row_bytes(l->width) != 0)
        return 0;
    rc = load_has_ckp(l) ? 0 : load_table_entries(l, NULL, NULL, &table_differs);
    if (rc != 0 || table_differs)
        return rc;
    needle_map_begin(l->map);
    rc = load_each_row(l, 0, l->idx_bytes, straight_row, &s);
    batch_rc = needle_map_commit(l->map, NULL);
    if (rc == 0)
        rc = batch_rc;
    if (rc == 0 && s.expected < l->dat_bytes)
        rc = cut_zeros(l, &s);
    if (rc != 0 || s.expected != l->dat_bytes)
        return rc == NOT_STRAIGHT ? 0 : rc;
    rc = check_last(l, &s, &good);
    if (rc == 0 && good)
        rc = load_crc_of_idx(l, load_has_ckp(l) ? l->ckp.idx_bytes : 0, l->idx_bytes, &l->idx_crc);
    *straight = rc == 0 && good;
    /* An older .dat beside its own index is a backup that somebody put there; but an empty one is as likely cut off. */
    if (*straight && l->idx_bytes > 0)
        l->lost.dat_bytes = 0;
    return rc;
}

int load_straight(struct load *l, bool *straight)
{
    int rc = go_straight(l, straight);

    if (rc == 0 && !*straight && l->ckp_state == CKP_MISSING) {
        rc = find_lost_end(l);
        if (rc == 0)
            rc = keep_lost_rows(l);
        *straight = l->lost_rows_kept;
    }
    return rc == 0 && l->lost.dat_bytes != 0 && !l->lost_rows_kept ? refuse_lost(l) : rc;
}
