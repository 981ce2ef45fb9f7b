/* A pass of scrub: read all, choose, write, and say what is left. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "volume/engine/append/writer_inbox.h"
#include "volume/engine/care/scrub_run.h"
#include "volume/engine/copy/ledger.h"
#include "volume/engine/volume_vif.h"

static const char *const state_words[] = {
    [RECORD_SOUND] = "has a changed cookie, name or time",
    [RECORD_BAD_DATA] = "has a wrong checksum",
    [RECORD_BAD_FRAME] = "has a wrong header or wrong lengths",
    [RECORD_UNREADABLE] = "cannot be read",
    [RECORD_MISSING] = "would pass the end of the data",
};

static __attribute__((format(printf, 4, 5))) void tell(struct scrub_run *r, uint64_t key, bool mended, const char *fmt, ...)
{
    char what[256];
    va_list args;

    va_start(args, fmt);
    (void)vsnprintf(what, sizeof what, fmt, args);
    va_end(args);
    r->pass->found(r->pass->arg, key, mended, what);
}

/* ---- reading ---- */

/* Nobody needs the data of a dead record, but a scan of the .dat needs its lengths, and a tombstone's time decides what wins.  Some
 * other writers' rows of deletions point at the record that they delete; those do not tile. */
static bool dead_needs_mending(const struct scrub_run *r, const struct sighting *seen)
{
    uint64_t time_ns = seen->id.time_ns;
    bool bad_time = seen->id.size == 0 && (time_ns == 0 || time_ns > r->newest_ns) && !scrub_time_is_possible(r, time_ns);

    return r->tiles && (seen->state > RECORD_BAD_DATA || bad_time);
}

static int read_row(struct scrub_run *r, const struct idx_row *row, struct doubt *d)
{
    struct scrub_bucket *b = &r->buckets[copy_bucket_of(row->key)];
    int rc = scrub_look(r, row, &d->seen);

    if (rc != 0)
        return rc;
    if (d->live && d->seen.state != RECORD_SOUND) {
        known_records_forget(&r->gen->known, needle_offset_bytes(row->offset));
        return scrub_doubt(r, d);
    }
    r->sound_count += d->seen.state == RECORD_SOUND;
    *scrub_labels_for(r, d) += d->seen.label;
    b->found += d->live ? d->seen.hash : 0;
    if (d->live || !dead_needs_mending(r, &d->seen))
        return 0;
    b->labels_unread = true;
    return scrub_doubt(r, d);
}

/* ---- mending ---- */

static int replace(struct scrub_run *r, const struct doubt *d)
{
    uint8_t *record;
    int rc;

    if (!doubt_has_cure(d))
        return DFS_ENOTFOUND;
    if (!r->tiles && !d->seen.header_agrees)
        return DFS_ECORRUPT; /* it may be the row that is wrong */
    rc = scrub_fetch_chosen(r, d, &record);
    if (rc != 0)
        return rc;
    rc = scrub_write(r, needle_offset_bytes(d->seen.row.offset), record, scrub_record_bytes(r, &d->seen.row));
    free(record);
    return rc;
}

/* Somebody may have copied another file over this one.  Then nothing is written that no sister vouches for. */
static bool is_same_file(const struct scrub_run *r)
{
    uint64_t speak_for = r->sound_count, against = 0;

    for (uint32_t i = 0; i < r->doubt_count; i++) {
        speak_for += r->doubts[i].live && doubt_has_cure(&r->doubts[i]);
        against += !doubt_has_cure(&r->doubts[i]);
    }
    return speak_for > against;
}

static const char *outcome_words(const struct doubt *d, int rc)
{
    if (rc == 0)
        return "mended";
    if (rc == DFS_ENOTFOUND)
        return d->unasked ? "kept: not every other copy can be asked" : "kept: no copy is sound";
    return rc == DFS_ECORRUPT ? "kept: writing there might harm another record" : "kept: it cannot be written";
}

static int mend_record(struct scrub_run *r, const struct doubt *d, bool same_file)
{
    const struct idx_row *row = &d->seen.row;
    int rc, end_rc;

    if (d->seen.state == RECORD_SOUND && !doubt_has_cure(d))
        return 0;
    if (!d->live && r->pass->part != NULL) {
        r->pass->needs_all = true;
        return 0;
    }
    rc = d->live ? replace(r, d) : same_file ? scrub_reframe(r, &d->seen) : DFS_ECORRUPT;
    end_rc = rc == DFS_ESTALE ? rc : r->pass->pace(r->pass->arg, 0);
    if (rc != 0 && end_rc != 0)
        return end_rc;
    tell(r, d->live ? row->key : 0, rc == 0, "the %srecord of key %" PRIx64 " at %" PRIu64 " %s; %s", d->live ? "" : "dead ",
         row->key, needle_offset_bytes(row->offset), state_words[d->seen.state], outcome_words(d, rc));
    if (rc != 0)
        scrub_part_add(&r->pass->left, copy_bucket_of(row->key));
    r->pass->needs_all |= rc == DFS_ECORRUPT;
    r->pass->hopeless |= rc == DFS_EIO;
    return 0;
}

/* The .vif overrules the placement, and version 1 ignores the last two bytes. */
static bool superblock_is_sound(const struct scrub_run *r, const uint8_t *there, const uint8_t *right)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    uint8_t meant[SUPERBLOCK_BYTES];
    struct volume_vif vif;
    struct superblock sb;

    if (superblock_decode(bytes_of(there, SUPERBLOCK_BYTES), &sb) != 0)
        return false;
    if (volume_vif_read(volume_path(r->volume, ".vif", path), &vif) == 0 && vif.replication[0] != '\0')
        sb.placement = r->sb.placement;
    superblock_encode(&sb, meant);
    return memcmp(meant, right, sizeof meant) == 0;
}

static int see_superblock(struct volume *v, void *arg)
{
    struct scrub_run *r = arg;

    r->sb = v->sb;
    return volume_gen_peek(v) == r->gen ? 0 : DFS_ESTALE;
}

/* The writer is asked after the disk: it may have configured the volume anew. */
static int mend_superblock(struct scrub_run *r, bool same_file)
{
    uint8_t right[SUPERBLOCK_BYTES];
    const uint8_t *there;
    bool lost = false;
    int rc;

    platter_forget(&r->dat);
    rc = platter_read(&r->dat, 0, sizeof right, &there, &lost);
    if (rc == 0)
        rc = volume_on_writer(r->volume, see_superblock, r);
    superblock_encode(&r->sb, right);
    if (rc != 0 || superblock_is_sound(r, there, right))
        return rc;
    rc = same_file ? scrub_write(r, 0, right, sizeof right) : DFS_ECORRUPT;
    tell(r, 0, rc == 0, "the superblock is not the one that was opened; %s", rc == 0 ? "mended" : "kept");
    r->pass->needs_all |= rc != 0;
    return 0;
}

/* A bucket that does not add up though no sister disputes a record: one that had changed was overwritten or deleted since, or
 * there is no other copy to tell which it is. */
static void judge_digest(struct scrub_run *r)
{
    struct scrub_pass *pass = r->pass;

    pass->needs_sum = !r->summed && r->index_sound;
    for (uint32_t i = 0; r->summed && !r->overflows && i < COPY_BUCKETS; i++) {
        struct scrub_bucket *b = &r->buckets[i];

        if (b->labels_add_up || scrub_part_has(&pass->left, i))
            continue;
        if (!b->unasked && (b->adds_up || !b->disputed)) {
            pass->needs_sum |= !b->adds_up;
            pass->needs_all |= b->labels_unread;
            b->labels_believed = !b->labels_unread;
            continue;
        }
        tell(r, 0, false, "a record in bucket %" PRIu32 " %s; kept: no other copy tells which", i, state_words[RECORD_SOUND]);
        scrub_part_add(&pass->left, i);
    }
}

/* On the writer.  The gap is closed by a pass that has read all of it. */
static int learn_labels(struct volume *v, void *arg)
{
    struct scrub_run *r = arg;
    struct labels *l = &v->ledger->kept.labels;
    bool closes = r->pass->part == NULL && l->gap_from < l->gap_to;

    if (volume_gen_peek(v) != r->gen)
        return DFS_ESTALE;
    for (uint32_t i = 0; i < r->doubt_count; i++)
        *scrub_labels_for(r, &r->doubts[i]) += r->doubts[i].choices[r->doubts[i].chosen].label;
    for (uint32_t i = 0; i < COPY_BUCKETS; i++) {
        const struct scrub_bucket *b = &r->buckets[i];
        uint16_t error = b->labels_believed ? (uint16_t)(b->labels - r->labels.sums[i]) : 0;

        l->sums[i] += (uint16_t)(error + (closes ? b->gap_labels : 0));
        r->pass->relabelled |= error != 0;
    }
    if (closes)
        l->gap_from = l->gap_to = 0;
    if (closes || r->pass->relabelled)
        atomic_store(&v->ledger->unsaved, true);
    return 0;
}

/* A vacuum that is under way may have copied a record before it was mended. */
static int mends_will_last(struct volume *v, void *arg)
{
    return volume_gen_peek(v) == arg && v->vacuum == NULL ? 0 : DFS_ESTALE;
}

static int mend_all(struct scrub_run *r)
{
    bool same_file = is_same_file(r);
    int rc = 0;

    for (uint32_t i = 0; rc == 0 && i < r->doubt_count; i++)
        rc = mend_record(r, &r->doubts[i], same_file);
    if (rc == 0 && r->pass->part == NULL)
        rc = mend_superblock(r, same_file);
    return rc == 0 && r->doubt_count > 0 ? volume_on_writer(r->volume, mends_will_last, r->gen) : rc;
}

static void tell_index_changed(struct scrub_run *r)
{
    tell(r, 0, false, "the .idx is not the one that was written: unmount the volume, remove that file, and mount it again");
    r->pass->hopeless = true;
    r->summed = r->tiles = false;
}

static void remove_appended(struct scrub_run *r, const struct file_changes *c)
{
    int rc = c->idx_appended > 0 || c->dat_appended > 0 ? scrub_remove_appended(r) : DFS_ESTALE;

    if (rc == DFS_ESTALE)
        return;
    tell(r, 0, rc == 0, "another process has appended %" PRIu64 " bytes to the .idx and %" PRIu64 " to the .dat; %s%s",
         c->idx_appended, c->dat_appended, rc == 0 ? "removed" : "not removed: ", rc == 0 ? "" : dfs_err_text(rc));
    r->pass->needs_all |= rc != 0;
}

static int run(struct scrub_run *r)
{
    struct file_changes changes = {0};
    int rc = scrub_rows_open(r);

    if (rc == 0 || rc == DFS_ENOTFOUND)
        (void)scrub_find_changes(r->volume, &changes);
    if (rc == DFS_ENOTFOUND && changes.idx_replaced) {
        tell_index_changed(r);
        return 0;
    }
    if (rc != 0)
        return rc;
    r->pass->rows = r->rows;
    r->index_sound &= !changes.idx_replaced;
    if (r->index_sound)
        remove_appended(r, &changes);
    else
        tell_index_changed(r);
    rc = scrub_each_row(r, read_row);
    if (rc == 0)
        rc = scrub_choose(r);
    if (rc == 0)
        rc = mend_all(r);
    if (rc == 0)
        judge_digest(r);
    if (rc == 0 && r->index_sound && !r->overflows)
        rc = volume_on_writer(r->volume, learn_labels, r);
    if (r->overflows)
        tell(r, 0, false, "more than %u records are corrupt; the others are left for the next pass", SCRUB_DOUBTS_MAX);
    r->pass->needs_all |= r->overflows;
    return rc;
}

int store_scrub(struct store *s, struct scrub_pass *pass)
{
    struct scrub_run r = {.pass = pass, .volume = store_get(s, pass->volume_id)};
    int rc;

    if (r.volume == NULL)
        return DFS_ENOVOLUME;
    rc = run(&r);
    if (platter_is_given_up(&r.dat) || platter_is_given_up(&r.idx)) {
        tell(&r, 0, false, "more than %u pages cannot be read; the rest was not looked at", PLATTER_FAILED_READS_MAX);
        pass->hopeless = pass->needs_all = true;
        rc = 0;
    }
    scrub_rows_close(&r);
    free(r.doubts);
    volume_unref(r.volume);
    return rc;
}
