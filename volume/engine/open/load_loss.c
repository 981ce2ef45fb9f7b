/* Tells a loss from a crash.  A power cut tears only what was never flushed, so a replica has lost acknowledged writes if a record
 * is gone that its checkpoint covers, or that an index entry names which was written after the flush.  Only a note of this
 * release says which entries were (flushed_entries.h), so nothing is concluded from those of SeaweedFS or an earlier release.
 *
 * A single flipped bit leaves a record recognizable.  Reading it fails and scrub repairs it, so that is no loss. */
#include <inttypes.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "needle/fid.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/digest/digest_state.h"
#include "volume/engine/files/flushed_entries.h"
#include "volume/engine/open/volume_load.h"
#include "volume/engine/records/stub_table.h"

struct search {
    uint64_t expected; /* where the previous entry's record ends */
    uint64_t lost_end; /* of the last record that is gone; 0 = none is */
};

static uint64_t record_end(const struct load *l, const struct idx_row *entry)
{
    return needle_offset_bytes(entry->offset) + needle_record_bytes(l->sb.version, idx_row_deletes(entry) ? 0 : entry->size);
}

/* Whether both ends of the entry's record can be made out. */
static bool is_recognizable(struct load *l, const struct idx_row *entry)
{
    uint64_t pos = needle_offset_bytes(entry->offset);
    uint32_t size = idx_row_deletes(entry) ? 0 : entry->size;
    struct needle_header h;

    if (record_end(l, entry) > l->dat_bytes || dat_scan_header(&l->scan, pos, &h) != 0)
        return false;
    if (h.key != entry->key && (h.size != size || size == 0))
        return false;
    if (l->sb.version != NEEDLE_V3)
        return true;
    uint64_t time_ns = dat_scan_time(&l->scan, pos, size);

    return time_ns != 0 && append_time_is_plausible(time_ns, clock_wall_ns());
}

/* If an intact record stands there, it is the entry that is torn, or the clock that is wrong.  What cannot be read may come back.
 */
static bool is_gone(struct load *l, const struct idx_row *entry)
{
    uint64_t pos = needle_offset_bytes(entry->offset);
    struct needle_scan_item item;

    if (pos + NEEDLE_HEADER_BYTES > l->dat_bytes)
        return true;
    if (is_recognizable(l, entry))
        return false;
    return dat_scan_step(&l->scan, pos, l->dat_bytes, &item) == 0 && item.kind != NEEDLE_SCAN_RECORD;
}

/* An entry counts only if its record begins where the previous one ends, which the garbage of a torn sector does not.  The entry of
 * a tombstone deletes its key by itself. */
static int judge_entry(struct load *l, const struct idx_row *entry, void *arg)
{
    struct search *s = arg;
    bool follows = needle_offset_bytes(entry->offset) == s->expected;

    if (entry->offset.units8 == 0)
        return 0;
    s->expected = record_end(l, entry);
    if (follows && entry->key != 0 && !idx_row_deletes(entry) && is_gone(l, entry))
        s->lost_end = s->expected;
    return 0;
}

/* Whether the end of the .dat differs from what the checkpoint saw.  Damage that it saw has been dealt with. */
static bool end_has_changed(struct load *l)
{
    struct volume_checkpoint c;
    struct digest_file digest;
    uint32_t crc;

    if (volume_checkpoint_read_digest(l->v->base, &c, &digest) != 0 || l->deferred != NULL)
        return false;
    return volume_end_crc_of_file(l->fd, c.dat_bytes, &crc) == 0 && crc != digest.end_crc;
}

static int judge_checkpointed_end(struct load *l, struct search *s)
{
    struct idx_row last;

    if (l->found_ckp.idx_bytes == 0)
        return 0;
    int rc = load_row_at(l, l->width, l->found_ckp.idx_bytes / idx_row_bytes(l->width) - 1, &last);

    if (rc != 0 || last.offset.units8 == 0 || stub_table_has(l->sb.table_bytes, last.offset))
        return rc;
    if (is_gone(l, &last) && end_has_changed(l))
        s->lost_end = l->found_ckp.dat_bytes;
    return 0;
}

/* Sets *end to where the entries end that were written after their flushes.  It is the checkpoint's end if no more is known. */
static int find_flushed_end(struct load *l, uint64_t *end)
{
    struct flushed_entries note = flushed_entries_read(l->v);
    uint32_t crc = l->found_ckp.idx_crc;

    *end = l->found_ckp.idx_bytes;
    if (note.idx_bytes <= *end || note.idx_bytes > l->idx_bytes || note.idx_bytes % idx_row_bytes(l->width) != 0)
        return 0;
    int rc = load_crc_of_idx(l, *end, note.idx_bytes, &crc);

    if (rc == 0 && crc == note.idx_crc)
        *end = note.idx_bytes;
    return rc;
}

/* The headers of a volume that was opened the straight way agree with their entries, so only the last record is left to look at. */
static int judge_later_entries(struct load *l, bool straight, struct search *s)
{
    struct idx_row last;
    uint64_t end;
    int rc = find_flushed_end(l, &end);

    if (rc != 0 || end == l->found_ckp.idx_bytes)
        return rc;
    if (!straight)
        return load_each_row(l, l->found_ckp.idx_bytes, end, judge_entry, s);
    rc = load_row_at(l, l->width, end / idx_row_bytes(l->width) - 1, &last);
    if (rc != 0)
        return rc;
    s->expected = needle_offset_bytes(last.offset);
    return judge_entry(l, &last, s);
}

/* Whether the checkpoint was written for a longer .dat, or for one that a later vacuum has made. */
static bool dat_has_gone_back(const struct load *l)
{
    const struct volume_checkpoint *c = &l->found_ckp;

    if (c->version != l->sb.version)
        return false;
    if (c->revision == l->sb.compact_revision)
        return c->dat_bytes > align8_up(l->dat_bytes);
    return (int16_t)(uint16_t)(c->revision - l->sb.compact_revision) > 0;
}

/* Without the mark on the disk, no repair may remove the evidence. */
static void mark(struct load *l, enum loss loss)
{
    struct volume_checkpoint *c = &l->found_ckp;
    enum loss before = c->loss;

    c->loss = before == LOSS_NONE || before == LOSS_SUSPECTED ? loss : LOSS_PROVEN;
    if (c->loss == before || !l->can_write)
        return;
    int rc = volume_checkpoint_amend(l->v->base, c->entries_follow_flushes, c->loss);

    if (rc == 0)
        return;
    l->can_write = false;
    l->put_off = true;
    l->lacks_room = rc == DFS_ENOSPC;
    load_remark(l, true, "the loss of writes cannot be recorded in '%s.ckp': %s", l->v->base, dfs_err_text(rc));
}

int load_find_loss(struct load *l, bool straight)
{
    struct search s = {.expected = l->found_ckp.dat_bytes};
    int rc = 0;

    if (l->lost_rows_kept) /* the volume is read-only, and what it lacks is an error */
        return 0;
    if (l->again && l->ckp_state != CKP_MISSING && atomic_load(&l->v->loss) == LOSS_PROVEN)
        mark(l, LOSS_PROVEN); /* the files may not show a truncation that was seen while they were open */
    if (dat_has_gone_back(l)) {
        log_warning("volume %" PRIu32 ": '%s.dat' is older than its checkpoint", l->v->id, l->v->base);
        l->lost_end = l->found_ckp.revision == l->sb.compact_revision ? l->found_ckp.dat_bytes : 0;
        mark(l, straight ? LOSS_SUSPECTED : LOSS_PROVEN); /* with its own index, it may have been restored on purpose */
        return 0;
    }
    if (l->index_is_checkpointed)
        rc = judge_checkpointed_end(l, &s);
    if (l->index_is_checkpointed && rc == 0)
        rc = judge_later_entries(l, straight, &s);
    if (rc != 0 || s.lost_end == 0)
        return rc;
    l->lost_end = s.lost_end;
    load_remark(l, false,
                "'%s.dat' has lost acknowledged writes: records that had been flushed, up to offset %" PRIu64 ", are gone",
                l->v->base, s.lost_end);
    mark(l, LOSS_PROVEN);
    return 0;
}

/* ---- records beyond the index ---- */

bool load_is_sole_replica(const struct load *l)
{
    return replica_placement_copies(l->sb.placement) == 1 && l->sb.shard_set_id == 0;
}

static size_t make_tombstone_of_stub(struct load *l, const struct idx_row *entry, uint8_t out[NEEDLE_TOMBSTONE_MAX])
{
    struct stub stub;

    if (stub_read_entry(l->fd, l->sb.shard_set_id, entry, &stub) != 0)
        return 0;
    return needle_encode_tombstone(l->sb.version, &(struct needle_header){stub.cookie, stub.key, stub.body_bytes}, stub.checksum,
                                   stub.append_at_ns + 1, out);
}

size_t load_make_tombstone(struct load *l, const struct idx_row *entry, uint8_t out[NEEDLE_TOMBSTONE_MAX])
{
    uint8_t checksum[NEEDLE_CHECKSUM_BYTES];
    struct needle_header h;

    if (stub_table_has(l->sb.table_bytes, entry->offset))
        return make_tombstone_of_stub(l, entry, out);
    uint64_t pos = needle_offset_bytes(entry->offset);
    uint64_t time_ns = dat_scan_time(&l->scan, pos, entry->size);

    if (dat_scan_header(&l->scan, pos, &h) != 0 || h.key != entry->key || !append_time_is_plausible(time_ns, clock_wall_ns()) ||
        deferred_read(l->deferred, l->fd, checksum, sizeof checksum, pos + NEEDLE_HEADER_BYTES + entry->size, false) != 0)
        return 0;
    return needle_encode_tombstone(l->sb.version, &h, be32_get(checksum), time_ns + 1, out);
}

/* A tombstone has no field sum, but repeats the cookie and the checksum of the file that it deletes.  SeaweedFS may have
 * unmasked that checksum. */
static bool tombstone_equals(const struct needle_scan_item *item, const uint8_t expected[NEEDLE_TOMBSTONE_MAX])
{
    struct needle_header h;
    uint32_t checksum = be32_get(expected + NEEDLE_HEADER_BYTES);
    bool repeats_checksum = item->needle.checksum == checksum || item->needle.checksum == crc32c_unmask(checksum);

    needle_header_decode(expected, &h);
    return cookie_eq(h.cookie, item->header.cookie) && repeats_checksum;
}

bool load_tombstone_fits(struct load *l, const struct needle_scan_item *item, const struct idx_row *entry)
{
    uint8_t expected[NEEDLE_TOMBSTONE_MAX];

    return load_make_tombstone(l, entry, expected) != 0 && tombstone_equals(item, expected);
}

/* A tombstone that recovery has written again follows an entry that has deleted the file already. */
static bool tombstone_has_changed(struct load *l, const struct needle_scan_item *item, const struct needle_value *before)
{
    uint8_t expected[NEEDLE_TOMBSTONE_MAX];

    if (before->deleted && item->header.cookie == NEEDLE_COOKIE_CATCH_UP)
        return false;
    if (before->offset.units8 == 0)
        return true;
    if (load_make_tombstone(l, &(struct idx_row){item->header.key, before->offset, before->size}, expected) == 0)
        return false;
    return !tombstone_equals(item, expected);
}

/* No entry confirms its key.  With a wrong one it would leave its own file as it was before, and would replace or delete another
 * one, which the peers would then copy.  A header that a power cut has torn has the cookie 0. */
bool load_reject_changed_record(struct load *l, uint64_t pos, const struct needle_scan_item *item, bool deletes,
                                const struct needle_value *before)
{
    bool is_written_by_dfs = l->index_is_checkpointed && l->found_ckp.entries_follow_flushes;

    if (!is_written_by_dfs || load_is_sole_replica(l) || item->kind != NEEDLE_SCAN_RECORD || item->header.cookie == 0)
        return false;
    if (deletes ? !tombstone_has_changed(l, item, before) : !item->needle.sum_differs)
        return false;
    load_remark(l, false, "'%s.dat' has a damaged record at offset %" PRIu64 ", which the index does not name yet", l->v->base,
                pos);
    mark(l, LOSS_SUSPECTED);
    return true;
}
