/* Runs a scrub pass: reads all records, chooses replacements, writes them, and reports the remaining faults. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "needle/needle_scan.h"
#include "volume/engine/core/hot_windows.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/core/writer_inbox.h"
#include "volume/engine/digest/digest_state.h"
#include "volume/engine/files/version_table.h"
#include "volume/engine/files/volume_vif.h"
#include "volume/engine/records/gen_read.h"
#include "volume/engine/scrub/scrub_run.h"

/* The kernel drops only whole folios, which may be so large. */
#define FOLIO_BYTES_MAX    (2u << 20)
/* The cached pages of a longer record are dropped unread. */
#define COMPARED_BYTES_MAX (8u << 20)

static const char *const state_words[] = {
    [RECORD_INTACT] = "has a changed cookie, name or time",     [RECORD_BAD_DATA] = "has a wrong checksum",
    [RECORD_BAD_FRAME] = "has a wrong header or wrong lengths", [RECORD_UNREADABLE] = "cannot be read",
    [RECORD_MISSING] = "extends past the end of the data",     [RECORD_BAD_STUB] = "has a corrupt stub",
    [RECORD_BAD_SUM] = "has a changed cookie, flag, name or time",
};

static __attribute__((format(printf, 4, 5))) void report(struct scrub_run *r, uint64_t key, bool repaired, const char *fmt, ...)
{
    char what[256];
    va_list args;

    va_start(args, fmt);
    (void)vsnprintf(what, sizeof what, fmt, args);
    va_end(args);
    r->pass->found(r->pass->arg, key, repaired, what);
}

/* ---- reading ---- */

/* The data of a dead record is not needed, but a scan of the .dat needs its lengths, and a tombstone's time decides conflicts.
 * Some other writers point a deletion's index entry at the deleted record; such entries are not contiguous. */
static bool dead_needs_repair(const struct scrub_run *r, const struct inspection *seen)
{
    uint64_t time_ns = seen->id.time_ns;
    bool bad_time = seen->id.size == 0 && (time_ns == 0 || time_ns > r->newest_ns) && !scrub_time_is_possible(r, time_ns);

    if (stub_entry_is_void(r->gen->table_bytes, &seen->row))
        return false;
    return r->contiguous && (seen->state > RECORD_BAD_DATA || bad_time);
}

static bool cached_is_intact(uint8_t version, struct bytes record, const struct inspection *on_disk)
{
    struct needle n;
    struct bytes data;

    if (!needle_scan_verifies(version, record, &on_disk->row) || needle_decode(version, record, &n, &data) != 0)
        return false;
    return n.cookie == on_disk->id.cookie && n.fields_crc == on_disk->fields_crc && n.stored_sum == on_disk->stored_sum;
}

/* A pass reads the disk.  If a reader has found damage that is not there, it is in the page cache, where it would stay. */
static void drop_damaged_pages(const struct scrub_run *r, const struct inspection *seen)
{
    const struct idx_row *row = &seen->row;
    const struct volume_gen *g = r->gen;
    uint64_t pos = needle_offset_bytes(row->offset);
    size_t n = (size_t)scrub_record_bytes(r, row);
    bool is_intact = false;

    if (r->pass->part == NULL || volume_gen_has_stub(g, row->offset) || !disk_resident(g->residency, pos, n))
        return;
    void *record = n <= COMPARED_BYTES_MAX ? malloc(n) : NULL;

    if (record != NULL && volume_gen_read(g, record, n, pos) == 0)
        is_intact = cached_is_intact(g->version, bytes_of(record, n), seen);
    free(record);
    if (is_intact)
        return;
    hot_windows_release(g);
    disk_drop_cache(g->fd, pos - pos % FOLIO_BYTES_MAX, n + 2 * FOLIO_BYTES_MAX);
}

static int read_entry(struct scrub_run *r, const struct idx_row *row, struct suspect *d)
{
    struct scrub_bucket *b = &r->buckets[digest_bucket_of(row->key)];
    int rc = scrub_inspect(r, row, &d->seen);

    if (rc == 0 && d->live && d->seen.state == RECORD_INTACT && d->seen.is_doubted)
        rc = scrub_resolve_doubt(r, d);
    if (rc != 0)
        return rc;
    if (d->live && d->seen.state != RECORD_INTACT) {
        file_sums_forget(&r->gen->sums, needle_offset_bytes(row->offset));
        return scrub_add_suspect(r, d);
    }
    if (d->live)
        drop_damaged_pages(r, &d->seen);
    if (d->seen.state == RECORD_INTACT && !idx_row_deletes(row))
        version_builder_add(r->versions, &(struct version_entry){needle_offset_bytes(row->offset), d->seen.id, d->seen.data_bytes});
    r->intact_count += d->seen.state == RECORD_INTACT;
    *scrub_meta_sum_for(r, d) += d->seen.meta_sum;
    b->found += d->live ? d->seen.hash : 0;
    if (d->live || !dead_needs_repair(r, &d->seen))
        return 0;
    b->meta_unread = true;
    return scrub_add_suspect(r, d);
}

/* ---- repairing ---- */

static int replace(struct scrub_run *r, const struct suspect *d)
{
    uint8_t *record;
    int rc;

    if (!suspect_is_repairable(d))
        return DFS_ENOTFOUND;
    if (!r->contiguous && !d->seen.header_agrees)
        return DFS_ECORRUPT; /* the index entry may be what is wrong */
    rc = scrub_fetch_chosen(r, d, &record);
    if (rc != 0)
        return rc;
    struct read_section section = read_section_enter(&r->volume->read_sections);
    /* A hole that is punched during the write would look like a disk that does not store it. */
    rc = scrub_data_may_be_gone(r, &d->seen.row)
             ? DFS_ESTALE
             : scrub_write(r, needle_offset_bytes(d->seen.row.offset), record, scrub_record_bytes(r, &d->seen.row));
    read_section_leave(&section);
    free(record);
    return rc;
}

/* Another file may have been copied over this one. In that case only records that a peer confirms are written. */
static bool is_same_file(const struct scrub_run *r)
{
    uint64_t speak_for = r->intact_count, against = 0;

    for (uint32_t i = 0; i < r->suspect_count; i++) {
        speak_for += r->suspects[i].live && suspect_is_repairable(&r->suspects[i]);
        against += !suspect_is_repairable(&r->suspects[i]);
    }
    return speak_for > against;
}

static const char *outcome_words(const struct scrub_run *r, const struct suspect *d, int rc)
{
    if (rc == 0)
        return "repaired";
    if (rc == DFS_ENOTFOUND && scrub_is_stub(r, &d->seen.row))
        return "not repaired: the shards cannot supply the stub";
    if (rc == DFS_ENOTFOUND)
        return d->peer_unreachable ? "not repaired: a peer replica is unreachable" : "not repaired: no replica is intact";
    return rc == DFS_ECORRUPT ? "not repaired: the write could damage another record" : "not repaired: it cannot be written";
}

static int repair_record(struct scrub_run *r, const struct suspect *d, bool same_file)
{
    const struct idx_row *row = &d->seen.row;
    int rc, end_rc;

    if (d->seen.state == RECORD_INTACT && !suspect_is_repairable(d))
        return 0;
    if (!d->live && r->pass->part != NULL) {
        r->pass->needs_all = true;
        return 0;
    }
    rc = d->live || scrub_is_stub(r, row) ? replace(r, d) : same_file ? scrub_reframe(r, &d->seen) : DFS_ECORRUPT;
    end_rc = rc == DFS_ESTALE ? rc : r->pass->pace(r->pass->arg, 0);
    if (rc != 0 && end_rc != 0)
        return end_rc;
    report(r, d->live ? row->key : 0, rc == 0, "the %srecord of key %" PRIx64 " at %" PRIu64 " %s; %s", d->live ? "" : "dead ",
           row->key, needle_offset_bytes(row->offset), state_words[d->seen.state], outcome_words(r, d, rc));
    if (rc != 0)
        scrub_part_add(&r->pass->left, digest_bucket_of(row->key));
    if (rc == DFS_ENOTFOUND && d->live && r->pass->lost_count++ == 0)
        r->pass->lost_key = row->key;
    r->pass->needs_all |= rc == DFS_ECORRUPT;
    r->pass->irreparable |= rc == DFS_EIO;
    return 0;
}

/* The .vif overrules the placement, and version 1 ignores the last two bytes. */
static bool superblock_is_intact(const struct scrub_run *r, const uint8_t *there, const uint8_t *right, size_t n)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    uint8_t meant[SUPERBLOCK_BYTES];
    struct volume_vif vif;
    struct superblock sb;

    if (superblock_decode(bytes_of(there, n), &sb) != 0 || sb.shard_set_id != r->sb.shard_set_id ||
        sb.table_bytes != r->sb.table_bytes)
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

/* The disk is read before the writer is asked, because the writer may have reconfigured the volume. */
static int repair_superblock(struct scrub_run *r, bool same_file)
{
    uint8_t right[SUPERBLOCK_CODED_BYTES];
    size_t n = scrub_encode_superblock(r, right);
    const uint8_t *there;
    bool lost = false;
    int rc;

    direct_reader_invalidate(&r->dat);
    rc = direct_reader_read(&r->dat, 0, n, &there, &lost);
    if (rc == 0)
        rc = volume_on_writer(r->volume, see_superblock, r);
    if (rc != 0)
        return rc;
    (void)scrub_encode_superblock(r, right);
    if (superblock_is_intact(r, there, right, n)) {
        if (same_file)
            store_protect_vif(r->volume);
        return 0;
    }
    rc = same_file ? scrub_write(r, 0, right, n) : DFS_ECORRUPT;
    report(r, 0, rc == 0, "the superblock has changed since the volume was opened; %s", rc == 0 ? "repaired" : "not repaired");
    r->pass->needs_all |= rc != 0;
    return 0;
}

/* A bucket may not add up although no peer disputes a record. Then either a changed record has since been overwritten or
 * deleted, or there is no other replica to show which record changed. */
static void check_digest(struct scrub_run *r)
{
    struct scrub_pass *pass = r->pass;

    pass->needs_sum = !r->summed && r->index_intact;
    for (uint32_t i = 0; r->summed && !r->overflows && i < DIGEST_BUCKETS; i++) {
        struct scrub_bucket *b = &r->buckets[i];

        if (b->meta_adds_up || scrub_part_has(&pass->left, i))
            continue;
        if (!b->peer_unreachable && (b->adds_up || !b->disputed)) {
            pass->needs_sum |= !b->adds_up;
            pass->needs_all |= b->meta_unread;
            b->meta_accepted = !b->meta_unread;
            continue;
        }
        report(r, 0, false, "a record in bucket %" PRIu32 " %s; not repaired: no peer shows which one", i,
               state_words[RECORD_INTACT]);
        scrub_part_add(&pass->left, i);
    }
}

/* Runs on the writer. A pass that has read the whole gap closes it. */
static int update_meta_sums(struct volume *v, void *arg)
{
    struct scrub_run *r = arg;
    struct meta_sums *l = &v->digest_state->kept.meta_sums;
    bool closes = r->pass->part == NULL && l->gap_from < l->gap_to, has_changed = closes;
    struct scrub_part explained = {{0}};

    if (volume_gen_peek(v) != r->gen)
        return DFS_ESTALE;
    for (const struct suspect *d = r->suspects; d < r->suspects + r->suspect_count; d++) {
        *scrub_meta_sum_for(r, d) += d->candidates[d->chosen].meta_sum;
        if (d->seen.state == RECORD_BAD_SUM) /* if it arrived like that, the writer has summed the wrong metadata */
            scrub_part_add(&explained, digest_bucket_of(d->seen.row.key));
    }
    for (uint32_t i = 0; i < DIGEST_BUCKETS; i++) {
        const struct scrub_bucket *b = &r->buckets[i];
        uint16_t error = b->meta_accepted ? (uint16_t)(b->meta_sums - r->meta_sums.sums[i]) : 0;

        l->sums[i] += (uint16_t)(error + (closes ? b->gap_meta_sums : 0));
        r->pass->meta_changed |= error != 0 && !scrub_part_has(&explained, i);
        has_changed |= error != 0;
    }
    if (closes)
        l->gap_from = l->gap_to = 0;
    if (has_changed)
        atomic_store(&v->digest_state->unsaved, true);
    return 0;
}

/* A running vacuum may have copied a record before it was repaired. */
static int check_repairs_persist(struct volume *v, void *arg)
{
    return volume_gen_peek(v) == arg && v->vacuum == NULL ? 0 : DFS_ESTALE;
}

/* A record that seems intact and is replaced all the same has a wrong cookie or time.  This pass has copied those into
 * its version table, and a vacuum or an earlier pass may have copied them into the present one. */
static bool replaces_a_version(const struct scrub_run *r)
{
    for (uint32_t i = 0; i < r->suspect_count; i++)
        if (r->suspects[i].seen.state <= RECORD_BAD_SUM && suspect_is_repairable(&r->suspects[i]))
            return true;
    return false;
}

/* Runs on the writer. */
static int install_versions(struct volume *v, void *arg)
{
    struct scrub_run *r = arg;

    if (volume_gen_peek(v) == r->gen && !replaces_a_version(r))
        version_builder_install(r->versions, r->gen);
    return 0;
}

static int repair_all(struct scrub_run *r)
{
    bool same_file = is_same_file(r);
    int rc = 0;

    if (version_table_applies(r->gen) && replaces_a_version(r))
        version_table_remove(r->volume);
    for (uint32_t i = 0; rc == 0 && i < r->suspect_count; i++)
        rc = repair_record(r, &r->suspects[i], same_file);
    if (rc == 0 && r->pass->part == NULL)
        rc = repair_superblock(r, same_file);
    return rc == 0 && r->suspect_count > 0 ? volume_on_writer(r->volume, check_repairs_persist, r->gen) : rc;
}

static void report_index_changed(struct scrub_run *r)
{
    report(r, 0, false, "the .idx differs from what this server wrote: unmount the volume, remove that file, and mount it again");
    r->pass->irreparable = true;
    r->summed = r->contiguous = false;
}

static void remove_appended(struct scrub_run *r, const struct file_changes *c)
{
    int rc = c->idx_appended > 0 || c->dat_appended > 0 ? scrub_remove_appended(r) : DFS_ESTALE;

    if (rc == DFS_ESTALE)
        return;
    report(r, 0, rc == 0, "another process has appended %" PRIu64 " bytes to the .idx and %" PRIu64 " to the .dat; %s%s",
           c->idx_appended, c->dat_appended, rc == 0 ? "removed" : "not removed: ", rc == 0 ? "" : dfs_err_text(rc));
    r->pass->needs_all |= rc != 0;
}

static int run(struct scrub_run *r)
{
    struct file_changes changes = {0};
    int rc = scrub_index_open(r);

    if (rc == 0 || rc == DFS_ENOTFOUND)
        (void)scrub_find_changes(r->volume, &changes);
    if (rc == DFS_ENOTFOUND && changes.idx_replaced) {
        report_index_changed(r);
        return 0;
    }
    if (rc != 0)
        return rc;
    r->pass->entry_count = r->entry_count;
    r->index_intact &= !changes.idx_replaced;
    if (r->index_intact)
        remove_appended(r, &changes);
    else
        report_index_changed(r);
    if (r->pass->part == NULL && r->index_intact)
        r->versions = version_builder_new(r->gen, r->gen->revision);
    rc = scrub_each_entry(r, read_entry);
    if (rc == 0)
        rc = scrub_choose(r);
    if (rc == 0)
        rc = repair_all(r);
    if (rc == 0)
        check_digest(r);
    if (rc == 0 && r->index_intact && !r->overflows)
        rc = volume_on_writer(r->volume, update_meta_sums, r);
    if (rc == 0 && r->versions != NULL && !r->overflows)
        rc = volume_on_writer(r->volume, install_versions, r);
    if (r->overflows)
        report(r, 0, false, "more than %u records are corrupt; the others are left for the next pass", SCRUB_SUSPECTS_MAX);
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
    if (direct_reader_has_failed(&r.dat) || direct_reader_has_failed(&r.idx)) {
        report(&r, 0, false, "more than %u pages cannot be read; the rest was not scrubbed", DIRECT_READER_FAILED_READS_MAX);
        pass->irreparable = pass->needs_all = true;
        rc = 0;
    }
    version_builder_free(r.versions);
    scrub_index_close(&r);
    free(r.suspects);
    volume_unref(r.volume);
    return rc;
}
