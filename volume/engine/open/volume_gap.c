/* What stands in bytes of a .dat that no index row covers.
 *
 * A gap begins at a known boundary, so stepping from there is as good as the index: blobs that contain whole volumes are stepped
 * over.  After damage that certainty is lost.  What is found then counts only when, from there on, everything verifies up to the
 * next known boundary: the content of a blob cannot, because the blob's own checksum and padding stand behind it.
 *
 * What happens to bytes that are no record:
 *   a record that passes the gap's end     at the end of the file: torn, cut (kept aside); in the middle: its rest was overwritten
 *                                          by the records behind it, so it is dead: kept aside and covered by a filler
 *   last record, checksum wrong, no row    torn as well
 *   zeros                                  at the end: cut; in the middle: covered
 *   anything else                          at the end: cut when all of it can be kept aside; in the middle, or when it holds
 *                                          records that may not be believed: left as it is, and the volume takes no writes
 *
 * In the tail behind all rows and behind the last checkpoint, damage is what a power cut or a kill leaves of writes that nobody was
 * told of: a batch is acknowledged when it is synced as a whole, with all before it.  There everything that does not verify is
 * dead, and so is a record that may not be believed, and up to 64 MB behind the place where stepping ends; the volume goes on.
 * Elsewhere damage is no crash's: what stands behind it was acknowledged, and to overlook it would bring back what was deleted. */
#include <inttypes.h>
#include <stdio.h>

#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/open/volume_load.h"

/* Damaged records in a row that stepping may cross before one must verify. */
#define BAD_RUN_MAX 16
/* A tail that is not proven torn is cut when no more than this of it is not zeros, or when a power cut may have left it. */
#define UNKNOWN_TAIL_MAX 4096u
/* Where more than this part of a .dat is such a tail and no row tells what it was, too many deletes and newer versions may be in it
 * for the rest to be served. */
#define LOST_PARTS 4u
/* Records without a body that are told by what stands behind them, in one gap: each costs a pass over the rest of it. */
#define NO_BODY_MAX 16
/* The least that a disk writes, or leaves unwritten. */
#define SECTOR_BYTES 512u

struct gap {
    struct load *load;
    uint64_t to;
    bool at_end; /* of the file */
    uint64_t recent_from; /* of the tail behind all rows, what a power cut may have torn; UINT64_MAX = nothing */
    const struct gap_sink *sink;
    bool emit;
    unsigned no_body_left; /* of NO_BODY_MAX */
    bool on_empty;         /* the last step was over a record without a body */
    enum gap_find find;
};

static bool is_recent(const struct gap *g, uint64_t pos)
{
    return pos >= g->recent_from;
}

/* Any number of punched records may follow each other, so each must vouch for its own step.  None is in the tail that a power cut
 * may have torn, and another record, such as its tombstone, comes after it. */
static int is_punched(struct gap *g, uint64_t pos, const struct needle_scan_item *item, bool *punched)
{
    struct needle_scan_item next = {.kind = g->at_end ? NEEDLE_SCAN_GARBAGE : NEEDLE_SCAN_RECORD};
    int rc;

    *punched = false;
    rc = is_recent(g, pos) ? 0 : dat_scan_is_punched(&g->load->scan, pos, item, punched);
    if (rc == 0 && *punched && pos + item->record_bytes < g->to)
        rc = dat_scan_peek(&g->load->scan, pos + item->record_bytes, g->to, &next);
    *punched = *punched && rc == 0 && next.kind == NEEDLE_SCAN_RECORD;
    return rc;
}

/* Do the steps of damaged records from pos lead to one that verifies, or exactly to the next row's record?  Records without a body
 * verify nothing and are stepped over; yet a torn write has none behind it. */
static int bad_run_holds(struct gap *g, uint64_t pos, bool *holds)
{
    bool seen_empty = false;

    *holds = false;
    for (int i = 0; i < BAD_RUN_MAX; i++) {
        struct needle_scan_item item;
        int rc;

        if (pos == g->to) {
            *holds = !g->at_end || seen_empty || g->to <= g->load->synced_to;
            return 0;
        }
        rc = dat_scan_step(&g->load->scan, pos, g->to, &item);
        if (rc != 0)
            return rc;
        if (item.kind == NEEDLE_SCAN_RECORD && item.header.size != 0) {
            *holds = true;
            return 0;
        }
        if (item.kind != NEEDLE_SCAN_RECORD && item.kind != NEEDLE_SCAN_BAD_DATA)
            return 0;
        rc = is_punched(g, pos, &item, holds);
        if (rc != 0 || *holds)
            return rc;
        seen_empty |= item.kind == NEEDLE_SCAN_RECORD && item.header.key != 0;
        pos += item.record_bytes;
    }
    return 0;
}

/* Whether a sector that begins in [from, to) is all zeros, as one that was never written is. */
static int has_hole(struct gap *g, uint64_t from, uint64_t to, bool *hole)
{
    uint64_t pos = (from + SECTOR_BYTES - 1) / SECTOR_BYTES * SECTOR_BYTES, zeros_end;
    int rc = 0;

    for (*hole = false; rc == 0 && !*hole && pos < to && pos + SECTOR_BYTES <= g->to; pos += SECTOR_BYTES) {
        rc = dat_scan_zeros(&g->load->scan, pos, pos + SECTOR_BYTES, &zeros_end);
        *hole = rc == 0 && zeros_end == pos + SECTOR_BYTES;
    }
    return rc;
}

/* A power cut may leave a sector with metadata unwritten while the data verify, if the pairs are long or the data end in zeros.
 * Metadata of one byte are just flags of 0, which that would not change. */
static int has_torn_metadata(struct gap *g, uint64_t pos, const struct needle_scan_item *item, bool *torn)
{
    *torn = false;
    if (!item->needle.sum_differs)
        return 0;
    uint64_t from = pos + needle_trail_offset(g->load->sb.version, item->header.size, item->needle.data_bytes);
    uint64_t to = pos + NEEDLE_HEADER_BYTES + item->header.size;

    return to > from + 1 ? has_hole(g, from - from % SECTOR_BYTES, to, torn) : 0;
}

static int cover(struct gap *g, uint64_t from, uint64_t to, bool must_keep);

static int emit_record(struct gap *g, enum gap_find find, uint64_t pos, const struct needle_scan_item *item)
{
    bool recent = is_recent(g, pos);
    bool is_torn = recent && find == GAP_BAD;
    int rc = 0;

    if (!g->emit)
        return 0;
    if (recent && !is_torn)
        rc = has_torn_metadata(g, pos, item, &is_torn);
    if (rc != 0)
        return rc;
    if (is_torn)
        return cover(g, pos, pos + item->record_bytes, false);
    if (item->kind == NEEDLE_SCAN_RECORD && item->needle.append_at_ns > g->load->last_append_ns)
        g->load->last_append_ns = item->needle.append_at_ns;
    rc = g->sink->on_record(g->sink->arg, find, pos, item, recent);
    return rc == GAP_REFUSED ? (recent ? cover(g, pos, pos + item->record_bytes, true) : 0) : rc;
}

static int verifies_to_end(struct gap *g, uint64_t pos, bool *yes);

/* A record without a body whose Size is damaged (a tombstone, mostly: overlooked, it would bring a file back): records that begin
 * where it ends say so, when all up to the gap's end verify.  A header whose Size and data size agree is the front of a blob, and
 * what stands behind it is the blob's content. */
static int step_no_body(struct gap *g, uint64_t pos, struct needle_scan_item *item, bool *holds)
{
    struct needle_scan_item front, empty;
    int rc;

    if (g->no_body_left == 0)
        return 0;
    rc = dat_scan_peek(&g->load->scan, pos, g->to, &front);
    if (rc != 0 || (front.header.size != 0 && (front.kind == NEEDLE_SCAN_RECORD || front.torn)))
        return rc;
    rc = dat_scan_no_body(&g->load->scan, pos, g->to, g->load->last_append_ns, &empty);
    if (rc == 0) {
        g->no_body_left--;
        rc = verifies_to_end(g, pos + empty.record_bytes, holds);
    }
    if (rc == 0 && *holds) {
        *item = empty;
        if (g->emit)
            g->find = GAP_RESYNC; /* those behind it are as good */
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* One step: what stands at pos, and whether to go on behind it.  A record whose Size alone is damaged is known by its checksum:
 * item then has the Size that it should have. */
static int step(struct gap *g, uint64_t pos, struct needle_scan_item *item, enum gap_find *find, bool *holds)
{
    uint32_t size;
    int rc = dat_scan_step(&g->load->scan, pos, g->to, item);

    *find = g->find;
    *holds = rc == 0 && item->kind == NEEDLE_SCAN_RECORD;
    if (rc != 0 || *holds || item->kind == NEEDLE_SCAN_ZEROS)
        return rc;
    *find = GAP_BAD;
    rc = is_punched(g, pos, item, holds);
    if (rc != 0 || *holds)
        return rc;
    rc = dat_scan_true_size(&g->load->scan, pos, g->to, &size);
    if (rc == 0) {
        item->kind = NEEDLE_SCAN_BAD_DATA;
        item->header.size = size;
        item->record_bytes = needle_record_bytes(g->load->sb.version, size);
        *holds = true;
        return 0;
    }
    if (rc == DFS_ENOTFOUND)
        rc = step_no_body(g, pos, item, holds);
    /* One without a body has nothing but its header to be known by, and that does not hold. */
    if (rc != 0 || *holds || item->kind != NEEDLE_SCAN_BAD_DATA || item->header.size == 0)
        return rc;
    return bad_run_holds(g, pos + item->record_bytes, holds);
}

/* Steps over records from pos; *stop is the first place where none stands (with what is there instead in *item), or g->to. */
static int walk(struct gap *g, uint64_t pos, uint64_t *stop, struct needle_scan_item *item)
{
    int rc = 0;

    while (pos < g->to && rc == 0) {
        enum gap_find find;
        bool holds;

        rc = step(g, pos, item, &find, &holds);
        if (rc != 0 || !holds)
            break;
        rc = emit_record(g, find, pos, item);
        pos += item->record_bytes;
        g->on_empty = item->header.size == 0;
    }
    *stop = pos;
    return rc;
}

/* ---- what to do with the rest ---- */

static int leave(struct gap *g, uint64_t from, uint64_t to, const char *what)
{
    g->load->no_new_idx |= g->at_end;
    load_remark(g->load, true, "%s in '%s.dat' at %" PRIu64 ", %" PRIu64 " bytes: left unchanged", what, g->load->v->base, from,
                to - from);
    return 0;
}

/* An opening with room on the disk, or with write permission, can do what this one cannot. */
static int leave_for_now(struct gap *g, uint64_t from, uint64_t to, const char *what)
{
    g->load->put_off = true;
    return leave(g, from, to, what);
}

/* After inserted bytes, or with a superblock of another version, none of the records that follow can be read: such a tail must not
 * be cut. */
static int says_much(struct gap *g, uint64_t pos, bool *much)
{
    uint64_t bytes = 0;
    int rc = 0;

    while (rc == 0 && pos < g->to && bytes <= UNKNOWN_TAIL_MAX) {
        rc = dat_scan_zeros(&g->load->scan, pos, g->to, &pos);
        if (pos < g->to) {
            bytes += NEEDLE_ALIGN;
            pos += NEEDLE_ALIGN;
        }
    }
    *much = bytes > UNKNOWN_TAIL_MAX;
    return rc;
}

/* Deletes and newer versions may have stood in there, and no row knows of them. */
static int refuse_lost_part(struct load *l, uint64_t from)
{
    return load_broken(l, DFS_ECORRUPT,
                       "nothing of '%s.dat' can be read from %" PRIu64 " on, of %" PRIu64 " bytes, and no index covers it",
                       l->v->base, from, l->dat_bytes);
}

/* A tail that belongs to no record.  `sure` = proven torn, so that it may go even if not all of it can be kept. */
static int cut_tail(struct gap *g, uint64_t from, bool sure)
{
    struct load *l = g->load;
    bool kept, much = false;
    int rc = 0;

    if (!load_may_change(l, from))
        return leave_for_now(g, from, g->to, "a torn tail");
    if (!is_recent(g, from))
        rc = says_much(g, from, &much);
    if (rc != 0)
        return rc;
    if (g->to - from > l->dat_bytes / LOST_PARTS &&
        ((from < l->synced_to && !l->all_rows) || (much && !sure && l->idx_bytes == 0)))
        return refuse_lost_part(l, from);
    if (from < l->synced_to)
        return leave(g, from, g->to, "damage in data that had been flushed");
    if (!sure && (much || g->to - from > load_keep_left(l)))
        return leave(g, from, g->to, "a tail of unknown bytes");
    rc = load_save_aside(l, from, g->to, &kept);
    if (rc == DFS_EIO)
        return rc;
    /* A read-only volume accepts no delete and no vacuum, so its disk might never have the space.  Only complete records are worth
     * waiting for it. */
    if (rc != 0 && (rc != DFS_ENOSPC || !sure || l->keeps_anew))
        return leave_for_now(g, from, g->to, "a torn tail that cannot be saved");
    load_remark(l, false, "'%s.dat' was truncated at %" PRIu64 ": %" PRIu64 " bytes of a torn tail", l->v->base, from,
                g->to - from);
    return load_cut(l, from);
}

/* Zeros that a killed process had written ahead of its data are no cause for a warning.  Unless data stood there once. */
static int cut_zeros(struct gap *g, uint64_t from)
{
    struct load *l = g->load;

    if (from < l->synced_to && !l->all_rows && l->synced_to - from > l->dat_bytes / LOST_PARTS)
        return refuse_lost_part(l, from);
    if (from < l->synced_to)
        return leave(g, from, g->to, "a tail of zeros");
    return load_may_change(l, from) ? load_cut_zeros(l, from) : leave_for_now(g, from, g->to, "a tail of zeros");
}

/* must_keep: bytes that cannot be kept aside are not covered. */
static int cover(struct gap *g, uint64_t from, uint64_t to, bool must_keep)
{
    struct load *l = g->load;
    bool kept = true;
    int rc;

    if (to - from < needle_record_bytes_min(l->sb.version) || (to - from) % NEEDLE_ALIGN != 0) {
        load_remark(l, false, "%" PRIu64 " dead bytes in '%s.dat' at %" PRIu64, to - from, l->v->base, from);
        return 0; /* too few for a record: nothing can be in there */
    }
    if (!load_may_change(l, from))
        return leave_for_now(g, from, to, "dead bytes");
    if (must_keep && to - from > load_keep_left(l))
        return leave(g, from, to, "dead bytes, too many to save,");
    rc = load_save_aside(l, from, to, &kept);
    if (rc == DFS_EIO)
        return rc;
    if (rc != 0 || (!kept && must_keep))
        return leave_for_now(g, from, to, "dead bytes that cannot be saved");
    load_remark(l, false, "%" PRIu64 " dead bytes in '%s.dat' at %" PRIu64 " were covered", to - from, l->v->base, from);
    rc = load_fill(l, from, to, g->sink);
    l->lacks_room |= rc == DFS_ENOSPC;
    return rc == DFS_ENOSPC ? leave_for_now(g, from, to, "dead bytes that cannot be covered") : rc;
}

/* ---- after damage ---- */

enum nature { NATURE_ZEROS, NATURE_TORN, NATURE_BAD, NATURE_UNKNOWN };

static int nature_of(struct gap *g, uint64_t pos, const struct needle_scan_item *item, enum nature *out, uint64_t *resync_from)
{
    uint64_t zeros_end = pos;
    int rc = 0;

    *resync_from = pos + NEEDLE_ALIGN;
    switch (item->kind) {
    case NEEDLE_SCAN_ZEROS:
        rc = dat_scan_zeros(&g->load->scan, pos, g->to, &zeros_end);
        *out = NATURE_ZEROS;
        /* The last of them may be the cookie and the high half of the key of a tombstone. */
        if (zeros_end >= pos + 2 * NEEDLE_ALIGN)
            *resync_from = zeros_end - NEEDLE_ALIGN;
        if (zeros_end >= g->to)
            *resync_from = g->to;
        break;
    case NEEDLE_SCAN_BAD_DATA:
        /* A last record whose checksum is wrong is as torn as one that is too long. */
        *out = g->at_end && pos + item->record_bytes == g->to ? NATURE_TORN : NATURE_BAD;
        break;
    default:
        *out = item->torn ? NATURE_TORN : NATURE_UNKNOWN;
        break;
    }
    return rc;
}

/* Does what stands at `pos` end the gap in a way that a run of good records may end?  What stands behind the content of a blob may
 * pass for a front of less than its data size, and in versions without a time for a whole record without a body: those prove
 * nothing. */
static int ends_well(struct gap *g, uint64_t pos, const struct needle_scan_item *item, bool *well)
{
    enum nature nature;
    uint64_t from;
    int rc;

    *well = pos == g->to;
    if (*well || !g->at_end || (g->on_empty && g->load->sb.version != NEEDLE_V3))
        return 0;
    rc = nature_of(g, pos, item, &nature, &from);
    *well = rc == 0 && ((nature == NATURE_TORN && g->to - pos >= NEEDLE_HEADER_BYTES + 4) ||
                        (nature == NATURE_ZEROS && from == g->to));
    return rc;
}

static int verifies_to_end(struct gap *g, uint64_t pos, bool *yes)
{
    struct gap probe = *g;
    struct needle_scan_item item;
    uint64_t stop;
    int rc;

    probe.emit = false;
    probe.no_body_left = 0;
    probe.on_empty = false;
    *yes = !g->at_end && pos == g->to;
    if (*yes || pos >= g->to)
        return 0;
    rc = walk(&probe, pos, &stop, &item);
    return rc == 0 ? ends_well(&probe, stop, &item, yes) : rc;
}

/* The first place at or after `from` from which everything verifies up to the gap's end.  *listed counts records that verify and
 * are followed by something that does not. */
static int find_chain(struct gap *g, uint64_t from, uint64_t *found, uint64_t *listed)
{
    struct gap probe = *g;
    int rc = 0;

    probe.emit = false;
    probe.no_body_left = 0;
    while (rc == 0 && from < g->to) {
        struct needle_scan_item item;
        uint64_t at, stop;
        bool well = false;

        rc = dat_scan_resync(&g->load->scan, from, g->to, &at);
        if (rc != 0)
            break;
        rc = walk(&probe, at, &stop, &item);
        if (rc == 0)
            rc = ends_well(&probe, stop, &item, &well);
        if (rc == 0 && well) {
            *found = at;
            return 0;
        }
        (*listed)++;
        from = stop;
    }
    return rc == 0 ? DFS_ENOTFOUND : rc;
}

static int leave_damage(struct gap *g, uint64_t from, uint64_t to, uint64_t listed)
{
    char what[80];

    (void)snprintf(what, sizeof what, "damage (%" PRIu64 " records in it cannot be trusted)", listed);
    return leave(g, from, to, listed == 0 ? "a damaged record" : what);
}

/* Bytes [from, to) in front of a record that is believed. */
static int settle_middle(struct gap *g, uint64_t from, uint64_t to, const struct needle_scan_item *item, enum nature nature,
                         uint64_t listed)
{
    bool dead = false;

    if (is_recent(g, from))
        return cover(g, from, to, listed != 0);
    if (nature == NATURE_ZEROS) {
        uint64_t zeros_end;
        int rc = dat_scan_zeros(&g->load->scan, from, to, &zeros_end);

        if (rc != 0)
            return rc;
        dead = zeros_end == to;
    } else if (nature == NATURE_BAD) {
        /* A record that another one was written into: its writer gave it up. */
        dead = to - from < item->record_bytes;
    }
    return dead && listed == 0 ? cover(g, from, to, true) : leave_damage(g, from, to, listed);
}

/* A header that promises more than the gap holds.  In version 1 nothing else in the record confirms its length. */
static int on_torn(struct gap *g, uint64_t pos)
{
    bool backed = g->load->sb.version != NEEDLE_V1;
    uint64_t found, listed = 0;
    int rc;

    if (!g->at_end)
        return backed ? cover(g, pos, g->to, true) : leave_damage(g, pos, g->to, 0);
    if (g->to - pos <= load_keep_left(g->load))
        return cut_tail(g, pos, backed);
    /* Too much to keep all of it: not when it could be good records behind one damaged header. */
    rc = find_chain(g, pos + NEEDLE_ALIGN, &found, &listed);
    if (rc == DFS_ENOTFOUND)
        return cut_tail(g, pos, backed);
    return rc == 0 ? leave_damage(g, pos, g->to, listed) : rc;
}

/* No record is believed behind recent damage.  The file may end anywhere inside a blob whose header has not landed, and the records
 * in that blob would verify up to the end. */
static int cut_recent(struct gap *g, uint64_t pos, const struct needle_scan_item *item, enum nature nature)
{
    uint64_t found;
    bool hole = false;
    int rc;

    /* Direct writes make the file longer first, so a record that they did not finish need not pass its end. */
    rc = dat_scan_resync(&g->load->scan, pos + NEEDLE_ALIGN, g->to, &found);
    if (rc == DFS_ENOTFOUND)
        return cut_tail(g, pos, true);
    g->load->keeps_anew = true;
    if (rc == 0 && nature == NATURE_TORN && g->load->sb.version != NEEDLE_V1)
        return cut_tail(g, pos, true);
    if (rc == 0)
        rc = has_hole(g, pos, pos + (nature == NATURE_BAD ? item->record_bytes : SECTOR_BYTES), &hole);
    return rc != 0 ? rc : cut_tail(g, pos, hole);
}

/* At pos stands no record.  *next is where stepping goes on, or g->to. */
static int on_damage(struct gap *g, uint64_t pos, const struct needle_scan_item *item, uint64_t *next)
{
    enum nature nature;
    uint64_t resync_from, found = g->to, listed = 0;
    int rc = nature_of(g, pos, item, &nature, &resync_from);

    *next = g->to;
    if (rc != 0)
        return rc;
    if (g->at_end && nature == NATURE_ZEROS && resync_from == g->to)
        return cut_zeros(g, pos);
    /* A longer tail could not be kept aside, and has more than was under way: whole records there have only lost their rows. */
    if (is_recent(g, pos) && g->to - pos <= VOLUME_CUT_KEEP_MAX)
        return cut_recent(g, pos, item, nature);
    if (!is_recent(g, pos))
        g->recent_from = UINT64_MAX; /* what is found behind it is as old as the damage, as far as anybody knows */
    if (nature == NATURE_TORN)
        return on_torn(g, pos);
    rc = find_chain(g, resync_from, &found, &listed);
    if (rc == 0) {
        *next = found;
        g->find = GAP_RESYNC;
        return settle_middle(g, pos, found, item, nature, listed);
    }
    if (rc != DFS_ENOTFOUND)
        return rc;
    if (!g->at_end)
        return settle_middle(g, pos, g->to, item, nature, listed);
    return listed != 0 ? leave_damage(g, pos, g->to, listed) : cut_tail(g, pos, is_recent(g, pos));
}

int load_scan_gap(struct load *l, uint64_t from, uint64_t to, const struct gap_sink *sink)
{
    struct gap g = {.load = l, .to = to, .at_end = to == l->dat_bytes, .sink = sink, .emit = true, .no_body_left = NO_BODY_MAX,
                    .find = GAP_RECORD};
    uint64_t pos = from;
    int rc = 0;

    /* With no row at all it is that of a new volume, if it is short or the checkpoint says so: gigabytes may be written before the
     * next one puts the first row on the disk. */
    bool rows_may_lag = from > l->first_pos || to - from <= VOLUME_CUT_KEEP_MAX || load_has_ckp(l);
    g.recent_from = g.at_end && rows_may_lag ? l->unsynced_from : UINT64_MAX;
    if (from % NEEDLE_ALIGN != 0)
        return leave(&g, from, to, "a misaligned record");
    while (pos < to && rc == 0) {
        struct needle_scan_item item;
        uint64_t stop;

        rc = walk(&g, pos, &stop, &item);
        pos = stop;
        if (rc == 0 && pos < to)
            rc = on_damage(&g, pos, &item, &pos);
    }
    return rc;
}
