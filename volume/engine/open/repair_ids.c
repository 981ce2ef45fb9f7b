/* A field sum covers the id in a header, and a checkpoint's CRC the id in a row, but either may be missing.  Whoever overwrites or
 * deletes a file also has to know its cookie: where one of the two ids has another record with the very cookie, the record is a
 * version of that file.  Under a wrong id it would be lost, and what it superseded would be served again. */
#include "volume/engine/open/repair_ids.h"

#include "needle/err.h"
#include "needle/field_variant.h"

struct claim {
    uint64_t key;
    bool missed; /* another of its rows points at a record with another id */
    bool known; /* it has another record */
    bool same;  /* with the same cookie */
    bool here;  /* it has another row for this place */
    bool deleted; /* the tombstone in question repeats the cookie and the checksum of one of its records */
};

struct search {
    struct claim by_row, by_record;
    const struct idx_row *row; /* the one in question */
    const struct needle_scan_item *item;
    uint64_t pos;
    bool sum_fits_record, sum_fits_row; /* the field sum matches with that id; a short one may match with both */
    bool looks_flipped;
};

static int look_at(struct load *l, const struct idx_row *row, void *arg)
{
    struct search *s = arg;
    struct claim *c = row->key == s->by_row.key ? &s->by_row : &s->by_record;
    uint64_t pos = needle_offset_bytes(row->offset);
    struct needle_header h;
    int rc;

    if (row->key != c->key || pos == 0)
        return 0;
    if (pos == s->pos) {
        c->here |= row != s->row;
        return 0;
    }
    rc = dat_scan_header(&l->scan, pos, &h);
    if (rc != 0)
        return rc == DFS_ESHORT || rc == DFS_EIO ? 0 : rc;
    c->missed |= h.key != c->key;
    if (h.key != c->key)
        return 0;
    c->known = true;
    c->same |= h.cookie == s->item->header.cookie;
    if (idx_row_deletes(s->row) && !idx_row_deletes(row) && s->item->kind == NEEDLE_SCAN_RECORD)
        c->deleted |= load_tombstone_fits(l, s->item, row);
    return 0;
}

/* Rows behind the checkpoint are in memory, those in front of it in the file. */
static int look_through(struct repair_rows *r, struct search *s)
{
    struct load *l = r->load;
    int rc = load_has_ckp(l) ? load_each_row(l, 0, l->ckp.idx_bytes, look_at, s) : 0;

    for (uint32_t i = 0; i < r->count && rc == 0; i++)
        if (repair_row_placed(&r->rows[i]))
            rc = look_at(l, &r->rows[i].row, s);
    return rc;
}

static bool has_other_cookie(const struct claim *c)
{
    return c->known && !c->same;
}

static enum repair_owner judge(const struct load *l, const struct search *s)
{
    bool row;

    if (s->by_record.here)
        return OWNER_OTHER_ROW;
    if (s->sum_fits_record && !s->sum_fits_row)
        return OWNER_RECORD;
    if (s->by_row.deleted != s->by_record.deleted)
        return s->by_row.deleted ? OWNER_ROW : OWNER_RECORD;
    if (s->looks_flipped && l->index_has_changed && !has_other_cookie(&s->by_record))
        return OWNER_RECORD;
    /* One flipped bit makes only one row miss its record. */
    bool is_reordered = s->by_row.missed || s->by_record.missed;

    if (s->looks_flipped && l->index_is_checkpointed && !has_other_cookie(&s->by_row) && !is_reordered)
        return OWNER_ROW;
    if (s->by_row.same || s->by_record.same)
        row = s->by_row.same;
    else if (idx_row_deletes(s->row)) /* nobody deletes what was never there; not every tombstone has the cookie */
        row = s->by_row.known;
    else /* a version of a file whose cookie is another one it is not */
        row = s->by_record.known;
    return row ? OWNER_ROW : OWNER_RECORD;
}

static bool has_sum_of_key(const struct load *l, const struct needle_scan_item *item, uint64_t key)
{
    if (item->kind != NEEDLE_SCAN_RECORD || item->needle.stored_sum == 0)
        return false;
    struct field_variant variant = field_variant_of(&item->needle);

    variant.key = key;
    return field_variant_sum(l->sb.version, &item->needle, variant) == item->needle.stored_sum;
}

/* Whether the checkpoint's CRC may decide which of the two files is damaged.  It cannot show that the .dat is another replica's, so
 * that must have the same length, a single bit must differ, and no other row may have been corrected. */
static bool looks_flipped(const struct repair_rows *r, const struct repair_row *row, const struct needle_header *h)
{
    const struct load *l = r->load;

    return l->dat_bytes == l->found_ckp.dat_bytes && __builtin_popcountll(row->row.key ^ h->key) == 1 && r->corrected == 0;
}

int repair_owner_of(struct repair_rows *r, const struct repair_row *row, const struct needle_scan_item *item,
                    enum repair_owner *out)
{
    const struct load *l = r->load;
    const struct needle_header *h = &item->header;
    struct search s = {
        .by_row = {.key = row->row.key},
        .by_record = {.key = h->key},
        .row = &row->row,
        .item = item,
        .pos = repair_row_pos(row),
        .sum_fits_record = has_sum_of_key(l, item, h->key),
        .sum_fits_row = has_sum_of_key(l, item, row->row.key),
        .looks_flipped = looks_flipped(r, row, h),
    };
    int rc;

    *out = OWNER_RECORD;
    if (row->row.key == 0)
        return 0;
    if (s.sum_fits_row && !s.sum_fits_record) {
        *out = OWNER_ROW;
        return 0;
    }
    if (r->owner_searches >= REPAIR_OWNER_SEARCHES_MAX)
        return 0;
    r->owner_searches++;
    rc = look_through(r, &s);
    if (rc == 0)
        *out = judge(l, &s);
    return rc;
}
