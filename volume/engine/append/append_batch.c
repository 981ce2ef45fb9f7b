/* One batch of writes to one volume: places and times are assigned, and when batch_write.c is done, published or taken back.
 *
 * INVARIANTS
 *   1. Nothing of the volume changes before append_batch_finish(): a batch that fails leaves it as it found it.
 *   2. Places rise by exactly the record's length, times strictly, both in the order of the batch; but a late replica write,
 *      one in a managed set and a peer's version keep the time that they were given.
 *   3. A key stands once in all batches that are under way: what comes for it later waits, and sees what became of it. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/file_cache.h"
#include "net/sys/log.h"
#include "volume/engine/append/recent_deletes.h"
#include "volume/engine/append/replica_rules.h"
#include "volume/engine/append/volume_append.h"
#include "volume/engine/append/zero_ahead.h"
#include "volume/engine/core/flush_mark.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/digest/digest_state.h"
#include "volume/engine/files/flushed_entries.h"
#include "volume/engine/files/version_table.h"
#include "volume/engine/lifetime_stamp.h"
#include "volume/engine/location/preallocate.h"
#include "volume/engine/read/volume_read.h"
#include "volume/engine/records/file_check.h"
#include "volume/engine/records/gen_read.h"
#include "volume/engine/records/store_expiry.h"
#include "volume/engine/records/stub_table.h"
#include "volume/engine/store.h"
#include "volume/engine/trash/segment.h"

/* Heads, trails and small records of one batch. */
#define BUF_BYTES ((1u << 20) + APPEND_COPY_MAX + NEEDLE_TRAILER_MAX)

int append_batch_new(struct append_queue *q, struct rollback_log *rollbacks, struct direct *direct, struct append_batch **out)
{
    struct append_batch *b = calloc(1, sizeof *b);

    if (b == NULL)
        return DFS_ENOMEM;
    b->queue = q;
    b->rollbacks = rollbacks;
    b->direct = direct;
    b->records = malloc(APPEND_BATCH_RECORDS_MAX * sizeof *b->records);
    b->iov = malloc(APPEND_IOV_MAX * sizeof *b->iov);
    b->buf = malloc(BUF_BYTES);
    if (b->records == NULL || b->iov == NULL || b->buf == NULL) {
        append_batch_free(b);
        return DFS_ENOMEM;
    }
    *out = b;
    return 0;
}

void append_batch_free(struct append_batch *b)
{
    if (b == NULL)
        return;
    free(b->records);
    free(b->iov);
    free(b->buf);
    free(b);
}

/* ---- what goes in ---- */

static enum durability durability_of(const struct needle_write *w)
{
    int own = w->volume->shared->options.durability;

    return (int)w->durability > own ? w->durability : (enum durability)own;
}

/* Looks again at what w replaces, unless it is what the loop saw. */
static int settle_old(const struct append_batch *b, struct needle_write *w)
{
    struct needle_value value;
    int rc = volume_gen_find(b->gen, w->fid.key, &value);
    bool live = rc == 0 && !value.deleted;

    if (rc != 0 && rc != DFS_ENOTFOUND)
        return rc;
    if (!live) {
        w->old = (struct needle_old){.looked = true};
        return 0;
    }
    if (w->old.looked && w->old.live && value.offset.units8 == w->old.value.offset.units8 && w->old.revision == b->gen->revision)
        return 0;
    rc = needle_write_read_old(w, b->gen, &value, false);
    w->old.looked = true;
    if ((rc == DFS_ECORRUPT && w->privileged) || (rc == DFS_EIO && w->merged != NULL)) {
        w->old.live = true;
        return 0;
    }
    return rc != 0 ? rc : needle_write_check_cookie(w);
}

/* Replicas of one volume may differ in length by this part of its limit. */
#define REPLICA_SLACK_SHARE 16u

static void seal(struct volume *v, uint64_t pos)
{
    volume_set_no_write(v, VOLUME_SEALED, "%" PRIu64 " bytes, its limit is %" PRIu64 ", and it accepts no writes beyond that",
                        pos + v->saved_bytes, v->size_limit_bytes);
}

/* A copy that fills has the garbage of its past beside all that the others have. */
static bool may_pass_limit(const struct needle_write *w)
{
    return w->undo.count > 0 || w->is_delete || w->merged != NULL || digest_state_guard(w->volume->digest_state).backfilling;
}

/* A put of n bytes: begun before the volume's end, so that it goes at most one record past that, and leaving room in the
 * addressable part for a tombstone of each live needle. */
static int check_limit(struct append_batch *b, const struct needle_write *w, uint64_t n)
{
    struct volume *v = b->volume;
    struct needle_map_stats stats;
    uint64_t stop = volume_stop_bytes(v), end = b->end_pos + v->saved_bytes + n, reserve;

    if (needle_write_is_replica(w) && stop != UINT64_MAX)
        stop += (stop + v->saved_bytes) / REPLICA_SLACK_SHARE;
    needle_map_stats(b->gen->map, &stats);
    reserve = (stats.live_count + b->count_ahead + b->count + 1) * NEEDLE_TOMBSTONE_MAX;
    if (b->end_pos >= stop && !may_pass_limit(w))
        seal(v, b->end_pos);
    else if (end + reserve > idx_addressable_end(v->offset_width))
        volume_set_no_write(v, VOLUME_SEALED,
                            "%" PRIu64 " bytes: its offsets of %u bytes end at %" PRIu64 ", and the rest is reserved for deletes",
                            b->end_pos, v->offset_width, idx_addressable_end(v->offset_width));
    else
        return 0;
    return DFS_EFULL;
}

static int check_reserve(const struct append_batch *b, const struct needle_write *w, uint64_t n)
{
    struct volume *v = b->volume;
    uint64_t unwritten_bytes = append_queue_batch_bytes(b->queue) + b->end_pos - b->start_pos;
    struct reserve_claim claim = w->reserve;

    if (w->undo.count > 0)
        return 0;
    if (w->is_delete) /* a journal's deletes free space by hole punching */
        return collection_holds_journals(volume_role(v)) ? 0 : location_ballast_admit_delete(v->location);
    if (w->merged != NULL && claim.kind == CLAIM_NONE)
        claim.kind = digest_state_guard(v->digest_state).backfilling ? CLAIM_BACKFILL : CLAIM_PLAIN;
    return location_reserve_admit(v->location, volume_role(v), n, unwritten_bytes, claim);
}

static void assign_time(struct append_batch *b, struct needle_write *w, uint64_t now_ns)
{
    w->stamped_ns = w->append_at_ns != 0 || w->merged != NULL ? w->append_at_ns : max_u64(now_ns, b->end_ns + 1);
    b->end_ns = max_u64(b->end_ns, w->stamped_ns);
}

/* A peer's record is written from where it is. */
static bool is_ready_made(const struct needle_write *w)
{
    return w->merged != NULL && !w->is_delete;
}

/* Bytes of the batch's buffer that a record takes. */
static size_t buf_bytes(uint64_t record_bytes, const struct needle_write *w)
{
    if (is_ready_made(w))
        return 0;
    if (record_bytes <= APPEND_COPY_MAX)
        return (size_t)record_bytes;
    return (size_t)(record_bytes - w->meta.data_bytes);
}

/* An undo may only remove the version that it names: a newer one has been acknowledged to its writer. */
static bool undo_is_due(const struct append_batch *b, const struct needle_write *w, uint64_t old_ns)
{
    uint64_t deleted_ns;

    if (w->old.live)
        return old_ns == 0 || (!w->undo.of_delete && needle_undo_names(&w->undo, old_ns));
    deleted_ns = recent_deletes_at(b->volume->recent_deletes, w->fid.key);
    return w->undo.of_delete && (deleted_ns == 0 || needle_undo_names(&w->undo, deleted_ns));
}

/* Has something newer come since w got its time?  A late write was looked at before it came here. */
static int check_order(const struct append_batch *b, struct needle_write *w)
{
    uint64_t old_ns = w->old.append_at_ns;

    w->replaced_ns = old_ns;
    if (w->undo.count > 0 && !undo_is_due(b, w, old_ns))
        return DFS_ESTALE;
    if (!w->late && w->append_at_ns != 0 && w->append_at_ns <= b->end_ns)
        return DFS_ESTALE;
    if (w->late && old_ns != 0 && old_ns >= w->append_at_ns && append_time_is_plausible(old_ns, w->append_at_ns))
        return DFS_ESTALE;
    if (!w->is_delete && !w->old.live && w->append_at_ns != 0 &&
        recent_deletes_after(b->volume->recent_deletes, w->fid.key, w->append_at_ns))
        return DFS_ESTALE;
    return 0;
}

/* A delete that another server ordered, whether it found something or not, for check_order().  Without memory for it, an older
 * write that comes late is not told from a new one. */
static void remember_delete(struct append_batch *b, const struct needle_write *w)
{
    struct volume *v = b->volume;

    if (v->recent_deletes == NULL)
        v->recent_deletes = calloc(1, sizeof *v->recent_deletes);
    if (v->recent_deletes != NULL)
        recent_deletes_note(v->recent_deletes, w->fid.key, w->append_at_ns);
}

static uint64_t record_bytes_of(const struct append_batch *b, const struct needle_write *w)
{
    return needle_record_bytes(b->gen->version, w->is_delete ? 0 : w->meta.body_bytes);
}

static bool has_room(const struct append_batch *b, const struct needle_write *w)
{
    uint64_t n = record_bytes_of(b, w);

    /* What is tried again after a full disk goes alone: see try_again(). */
    if (b->count > 0 && b->records[0].w->retried != w->retried)
        return false;
    if (b->count_ahead + b->count == APPEND_BATCH_RECORDS_MAX || b->buf_used + buf_bytes(n, w) > BUF_BYTES)
        return false;
    return b->count == 0 || b->end_pos - b->start_pos + n <= APPEND_BATCH_BYTES_MAX;
}

/* Puts the record's bytes, or what stands around its data, into the buffer. */
static int encode(struct append_batch *b, struct append_record *r)
{
    uint8_t version = b->gen->version;
    uint32_t data_bytes = r->n.data_bytes;
    bool copied = r->record_bytes <= APPEND_COPY_MAX;
    char *p = b->buf + b->buf_used;

    if (is_ready_made(r->w)) {
        r->head = r->w->merged->version->record.p;
        r->head_bytes = (uint32_t)r->record_bytes;
        return 0;
    }
    r->head = p;
    r->head_bytes = (uint32_t)needle_encode_head(version, &r->n, (uint8_t *)p);
    p += r->head_bytes;
    if (copied && data_bytes > 0) {
        int rc = stage_read_all(r->w->stage, p);
        if (rc != 0)
            return rc;
        p += data_bytes;
    }
    r->trail = p;
    r->trail_bytes = (uint32_t)needle_encode_trail(version, &r->n, (uint8_t *)p);
    p += r->trail_bytes;
    if (copied) {
        r->head_bytes = (uint32_t)r->record_bytes;
        r->trail_bytes = 0;
    }
    b->buf_used = (size_t)(p - b->buf);
    return 0;
}

/* In `paced`, a window that was closed in the middle of a long record would lose all of the record, which is more than that mode
 * may lose: such a record is flushed before it is answered.  So is an overwrite, and the undo of a delete.  Its index entry could
 * otherwise reach the disk without the record, and recovery never falls back from an entry to the earlier version, however long ago
 * that was flushed. */
static void promise(struct append_batch *b, const struct needle_write *w, uint64_t record_bytes)
{
    switch (durability_of(w)) {
    case DURABILITY_NONE:
        return;
    case DURABILITY_PACED:
        b->paced = true;
        b->sync |= record_bytes > APPEND_WHOLE_MAX || (!w->is_delete && (w->old.live || w->undo.of_delete));
        return;
    case DURABILITY_GROUP:
        b->sync = true;
    }
}

static int place(struct append_batch *b, struct needle_write *w, uint64_t now_ns)
{
    struct append_record *r = &b->records[b->count];
    uint64_t before_ns = b->end_ns;
    int rc;

    *r = (struct append_record){.w = w, .pos = b->end_pos, .record_bytes = record_bytes_of(b, w)};
    if (b->end_pos + r->record_bytes > idx_addressable_end(b->volume->offset_width))
        return DFS_EFULL;
    rc = w->is_delete && w->old.live ? 0 : check_limit(b, w, r->record_bytes);
    if (rc == 0)
        rc = check_reserve(b, w, r->record_bytes);
    if (rc != 0)
        return rc;
    assign_time(b, w, now_ns);
    if (w->is_delete)
        w->old_body_bytes = w->old.value.size;
    if (w->is_delete)
        r->n = (struct needle){.cookie = w->old.live ? w->old.cookie : NEEDLE_COOKIE_CATCH_UP, .key = w->fid.key,
                               .checksum = needle_tombstone_checksum(w->old.checksum)};
    else
        r->n = w->meta;
    if (!is_ready_made(w))
        r->n.append_at_ns = w->stamped_ns;
    rc = encode(b, r);
    if (rc != 0) {
        b->end_ns = before_ns;
        return rc;
    }
    b->end_pos += r->record_bytes;
    b->count++;
    if (needle_read_is_large(r->record_bytes)) {
        b->large_bytes += r->record_bytes;
        b->large_peer_bytes += w->privileged ? r->record_bytes : 0;
    }
    promise(b, w, r->record_bytes);
    return 0;
}

/* The answer to a write that has not failed. */
static int outcome_of(const struct needle_write *w)
{
    return w->is_delete && !w->old.live && w->merged == NULL ? DFS_ENOTFOUND : 0;
}

/* The same is there.  It may not be on the disk yet, if it was written in a weaker mode. */
static void take_unchanged(struct append_batch *b, struct needle_write *w, uint64_t time_ns)
{
    struct idx_row old = {w->fid.key, w->old.value.offset, w->old.value.size};
    uint64_t end = needle_offset_bytes(old.offset) + entry_disk_bytes(b->gen->version, b->gen->table_bytes, &old);

    w->unchanged = true;
    w->stamped_ns = time_ns;
    if (durability_of(w) != DURABILITY_GROUP || (w->old.live ? end : b->start_pos) <= b->volume->appends.synced_pos) {
        append_queue_answer(b->queue, w, outcome_of(w));
        return;
    }
    b->records[b->count++] = (struct append_record){.w = w};
    b->sync = true;
}

static int take_loose(struct append_batch *b, struct needle_write *w, uint64_t now_ns)
{
    int rc = settle_old(b, w);

    if (rc != 0)
        return rc;
    if (w->old.same) {
        take_unchanged(b, w, w->meta.body_bytes > 0 ? w->old.append_at_ns : 0);
        return 0;
    }
    rc = w->is_delete && !w->old.live ? DFS_ENOTFOUND : check_order(b, w);
    if (rc == 0)
        rc = place(b, w, now_ns);
    if (w->is_delete && w->append_at_ns != 0 && (rc == 0 || rc == DFS_ENOTFOUND))
        remember_delete(b, w);
    return rc;
}

static int take_strict(struct append_batch *b, struct needle_write *w, uint64_t now_ns)
{
    int rc = replica_rules_admit(w);

    if (rc == 0)
        rc = settle_old(b, w);
    if (rc == 0)
        rc = replica_rules_decide(w, b->rollbacks);
    if (rc == DFS_EEXIST && w->merged == NULL) {
        take_unchanged(b, w, w->append_at_ns != 0 ? w->append_at_ns : w->old.append_at_ns);
        return 0;
    }
    return rc != 0 ? rc : place(b, w, max_u64(now_ns, replica_rules_time_to_pass(b->volume) + 1));
}

/* Into the batch, or answered. */
static void take(struct append_batch *b, struct needle_write *w, uint64_t now_ns)
{
    int rc = needle_write_refusal(w, true);

    if (rc == 0)
        rc = replica_rules_apply(w) ? take_strict(b, w, now_ns) : take_loose(b, w, now_ns);
    if (rc != 0)
        append_queue_answer(b->queue, w, rc);
}

static void answer_all(struct append_batch *b, struct volume_appends *a, int rc)
{
    while (a->head != NULL && a->head->run == append_queue_run_write) {
        struct writer_cmd *cmd = a->head;
        a->head = cmd->next;
        append_queue_answer(b->queue, needle_write_of(cmd), rc);
    }
    if (a->head == NULL)
        a->tail = NULL;
}

/* An empty batch behind those that are under way. */
static void begin_batch(struct append_batch *b, struct volume *v)
{
    *b = (struct append_batch){
        .queue = b->queue,
        .rollbacks = b->rollbacks,
        .direct = b->direct,
        .records = b->records,
        .buf = b->buf,
        .iov = b->iov,
        .volume = v,
        .gen = volume_gen_peek(v),
        .end_pos = v->append_pos,
        .end_ns = v->last_append_ns,
    };
    append_queue_clear_keys(b->queue);
    for (uint32_t i = 0; i < v->appends.flight_count; i++) {
        const struct append_batch *ahead = v->appends.flights[i];

        for (uint32_t k = 0; k < ahead->count; k++)
            (void)append_queue_mark_key(b->queue, ahead->records[k].w->fid.key);
        b->count_ahead += ahead->count;
        b->end_pos = ahead->end_pos;
        b->end_ns = ahead->end_ns;
    }
    b->start_pos = b->written_pos = b->end_pos;
}

bool append_batch_fill(struct append_batch *b, struct volume *v)
{
    struct volume_appends *a = &v->appends;
    struct writer_cmd *before = NULL, **link = &a->head, *cmd;
    uint64_t now_ns = clock_wall_ns();

    CHECK(!a->held);
    if (volume_role(v) == COLLECTION_USER)
        now_ns = max_u64(now_ns, lifetime_stamp_ns());
    begin_batch(b, v);
    if (b->gen == NULL) {
        answer_all(b, a, DFS_EUNAVAILABLE);
        return false;
    }
    while ((cmd = *link) != NULL && cmd->run == append_queue_run_write) {
        struct needle_write *w = needle_write_of(cmd);
        if (!has_room(b, w))
            break;
        if (append_queue_mark_key(b->queue, w->fid.key)) {
            before = cmd;
            link = &cmd->next;
            continue;
        }
        *link = cmd->next;
        if (a->tail == cmd)
            a->tail = before;
        take(b, w, now_ns);
    }
    return b->count > 0;
}

void append_batch_absorb(struct append_batch *b, struct append_batch *behind)
{
    CHECK(b->state == APPEND_WRITTEN && behind->state == APPEND_WRITTEN && b->end_pos == behind->start_pos);
    CHECK(b->count + behind->count <= APPEND_BATCH_RECORDS_MAX);
    for (uint32_t i = 0; i < behind->count; i++) {
        struct append_record *r = &b->records[b->count++];

        *r = behind->records[i];
        r->head = r->trail = NULL; /* they were in the other batch's buffer */
    }
    b->end_pos = b->written_pos = behind->end_pos;
    b->end_ns = behind->end_ns;
    b->write_ns += behind->write_ns;
    behind->start_pos = behind->end_pos;
    behind->count = 0;
}

/* ---- the end of it ---- */

/* What is answered must be there at the next start: synced, and in the file that the next start will open. */
int append_batch_sync(struct append_batch *b)
{
    int rc = volume_gen_datasync(b->gen);

    if (rc != 0)
        return rc == DFS_EUNAVAILABLE ? DFS_EIO : rc; /* that code would mean that the file is gone */
    return volume_file_check(b->volume, b->gen, b->end_pos);
}

/* The file as it was. */
static int take_back(struct append_batch *b)
{
    struct volume *v = b->volume;
    uint64_t bytes;
    int rc = disk_size(b->gen->fd, &bytes);

    /* Nothing was written to a protected one, and its zeros are part of what is to stay. */
    if (rc == 0 && bytes > b->start_pos &&
        (b->written_pos != b->start_pos || (atomic_load(&v->no_write) & VOLUME_PROTECTED) == 0))
        rc = volume_cut(v, b->gen->fd, b->start_pos);
    writeback_wrote(&b->gen->wb, b->start_pos, false);
    if (b->route == APPEND_UNDECIDED && file_cache_failed_to_reopen(rc))
        return 0; /* nothing was written */
    return rc;
}

/* What is tried again, once.  After a full disk: tombstones, without the puts beside them, undos that put back the version
 * before, and writes to the reserve; the location's ballast is for them.  After a body that cannot be read back: all that stood
 * beside it. */
static bool is_tried_again(const struct append_batch *b, const struct needle_write *w, int rc)
{
    if (w->retried)
        return false;
    if (b->spoiled != NULL)
        return w != b->spoiled;
    return rc == DFS_ENOSPC && (w->is_delete || w->undo.count > 0 || needle_write_uses_reserve(w));
}

static bool try_again(struct append_batch *b, struct needle_write *w, int rc, struct writer_cmd **last)
{
    struct volume_appends *a = &b->volume->appends;

    if (!is_tried_again(b, w, rc))
        return false;
    w->retried = true;
    if (*last == NULL) {
        w->cmd.next = a->head;
        a->head = &w->cmd;
    } else {
        w->cmd.next = (*last)->next;
        (*last)->next = &w->cmd;
    }
    if (w->cmd.next == NULL)
        a->tail = &w->cmd;
    *last = &w->cmd;
    return true;
}

static void take_back_all(struct append_batch *b, int rc)
{
    struct volume *v = b->volume;
    struct writer_cmd *last = NULL;
    int cut = take_back(b);

    if (cut != 0)
        volume_flush_failed(v, "cannot truncate '%s.dat' to %" PRIu64 ": %s", v->base, b->start_pos, dfs_err_text(cut));
    for (uint32_t i = 0; i < b->count; i++) {
        struct needle_write *w = b->records[i].w;
        w->unchanged = false;
        if (cut == 0 && try_again(b, w, rc, &last))
            continue;
        if (w->is_delete && rc == DFS_ENOSPC)
            atomic_store(&v->location->delete_rejected_ms, clock_mono_ms());
        append_queue_answer(b->queue, w, rc);
    }
    if (last != NULL && b->spoiled == NULL)
        location_ballast_release_for_deletes(v->location);
}

/* An error of the map's own files does not fail the write: its record is on the disk and its row in the index, and from these the
 * map is built anew. */
static int settle_map(const struct append_batch *b, int rc)
{
    if (rc == 0 || rc == DFS_ENOTFOUND || !needle_map_failed(b->gen->map))
        return rc;
    volume_map_suspect(b->gen);
    return 0;
}

/* The upload has computed them, so the first read needs no pass over the whole record. */
static void keep_sums(const struct append_batch *b, const struct append_record *r)
{
    if (r->w->stage == NULL)
        return;
    struct block_sums *sums = stage_new_sums(r->w->stage);

    if (sums != NULL)
        volume_gen_keep_sums(b->gen, r->pos, sums);
    block_sums_unref(sums);
}

static void publish_large(const struct append_batch *b, const struct append_record *r)
{
    if (volume_role(b->volume) == COLLECTION_JOURNAL_DATA)
        header_cache_put(&b->gen->headers, r->pos, &r->n);
    else if (r->w->merged == NULL || r->w->merged->intact)
        keep_sums(b, r);
    write_cache_watch(&b->volume->shared->write_cache, b->volume->id, r->w->fid.key, r->cache_kind);
}

static int publish_record(struct append_batch *b, struct append_record *r)
{
    struct needle_write *w = r->w;
    struct idx_row row = {.key = w->fid.key, .offset = needle_offset_of(r->pos), .size = r->n.body_bytes};
    struct needle_value old = {.deleted = true};
    bool had = false;
    int rc;

    replica_rules_stored(w, &r->n, b->rollbacks);
    for (uint32_t i = 0; i < w->undo.count && !w->undo.of_delete; i++)
        segment_record_rollback(b->volume, row.key, w->undo.stamps_ns[i]);
    if (w->is_delete) {
        row.size = IDX_SIZE_TOMBSTONE;
        rc = w->old.live ? needle_map_delete(b->gen->map, row.key, &old) : outcome_of(w);
    } else {
        rc = needle_map_put(b->gen->map, row.key, row.offset, row.size, &old, &had);
        w->replaced = had && !old.deleted;
        expiry_note_put(b->volume, b->gen->version, &r->n);
        volume_note_put(b->volume, b->gen->version == NEEDLE_V3 ? r->n.append_at_ns : 0);
        if (w->merged == NULL || w->merged->intact)
            version_table_append(b->gen, r->pos, &r->n);
        if (needle_read_is_large(r->record_bytes))
            publish_large(b, r);
    }
    if (rc == DFS_ENOMEM) /* the map and the digest state have parted */
        b->volume->digest_state->kept.summed = false;
    /* A row in any case: the record is on the disk, and the index has to cover it.  There is room, see begin_writing(). */
    CHECK(volume_index_add(b->volume, &row) == 0);
    return settle_map(b, rc);
}

static void publish_numbers(struct append_batch *b)
{
    struct volume *v = b->volume;

    v->append_pos = b->end_pos;
    v->last_append_ns = b->end_ns;
    atomic_store_explicit(&v->dat_bytes, b->end_pos, memory_order_relaxed);
    atomic_store_explicit(&v->last_append_seen_ns, b->end_ns, memory_order_relaxed);
    if (b->end_pos != b->start_pos)
        volume_note_write(v);
    /* Before the map: whoever finds an entry must find that its bytes are inside. */
    atomic_store_explicit(&b->gen->end, b->end_pos, memory_order_release);
}

static bool has_puts(const struct append_batch *b)
{
    for (uint32_t i = 0; i < b->count; i++)
        if (b->records[i].record_bytes > 0 && !b->records[i].w->is_delete)
            return true;
    return false;
}

void append_batch_publish(struct append_batch *b)
{
    struct volume *v = b->volume;
    struct needle_map *map = b->gen->map;
    /* Up to where rows are in the file already: replaying some twice changes nothing. */
    struct needle_map_checkpoint ckp = {
        .idx_rows = v->idx_bytes / idx_row_bytes(v->offset_width),
        .dat_bytes = b->start_pos,
        .generation = b->gen->revision,
    };
    int rc;

    b->published = true;
    if (has_puts(b))
        volume_index_note_puts(v, b->sync);
    publish_numbers(b);
    needle_map_begin(map);
    for (uint32_t i = 0; i < b->count; i++) {
        struct append_record *r = &b->records[i];
        r->w->rc = r->record_bytes > 0 ? publish_record(b, r) : outcome_of(r->w);
    }
    rc = settle_map(b, needle_map_commit(map, &ckp));
    if (rc != 0)
        volume_set_no_write(v, VOLUME_DAMAGED, "cannot write the needle map of '%s': %s", v->base, dfs_err_text(rc));
    digest_state_publish(v->digest_state);
    volume_index_flush(v);
    if (b->sync)
        flushed_entries_note(v);
}

/* The volume has reached its end: say so before the next put is refused for it.  On the last quarter of the way to the limit its
 * size is announced step by step, so that the master turns to other volumes in time. */
static void seal_if_full(const struct append_batch *b)
{
    struct volume *v = b->volume;
    uint64_t limit = v->size_limit_bytes;

    if (limit == 0)
        return;
    if (v->append_pos >= volume_stop_bytes(v))
        seal(v, v->append_pos);
    else if (store_fill_step(limit, b->start_pos) != store_fill_step(limit, v->append_pos))
        shared_changed(v->shared);
}

/* What was neither its own write nor its own flush, a record has spent behind others. */
static void note_waits(const struct append_batch *b)
{
    struct disk_location *loc = b->volume->location;
    uint64_t flush_began_ns = clock_mono_ns() - b->sync_ns;

    for (uint32_t i = 0; i < b->count; i++) {
        struct needle_write *w = b->records[i].w;
        if (w->queued_ns == 0)
            continue;
        uint64_t before_ns = flush_began_ns - w->queued_ns;
        uint64_t write_ns = min_u64(b->write_ns, before_ns); /* an absorbed record has missed the first turns */

        w->waits = (struct disk_waits){
            .queue_ns = before_ns - write_ns, .write_ns = write_ns, .flush_ns = b->sync_ns, .dir_index = loc->index};
        metric_observe_ns(&loc->queue_seconds, w->waits.queue_ns);
    }
}

void append_batch_synced(struct append_batch *b, int rc, uint64_t took_ns)
{
    b->state = rc == 0 ? APPEND_DONE : APPEND_FAILED;
    b->rc = rc;
    b->sync_ns = took_ns;
    if (rc == 0 || rc == DFS_EUNAVAILABLE)
        return;
    /* The kernel reports a lost page only once, so nothing may be appended behind it. */
    volume_flush_failed(b->volume, "cannot sync '%s.dat' at %" PRIu64 ": %s", b->volume->base, b->end_pos, dfs_err_text(rc));
    b->rc = DFS_EIO;
}

void append_batch_fail(struct append_batch *b, int rc)
{
    append_batch_end_run(b);
    note_waits(b);
    take_back_all(b, rc);
}

void append_batch_finish(struct append_batch *b)
{
    struct volume *v = b->volume;

    CHECK(v->appends.flights[0] == b && b->state == APPEND_DONE);
    note_waits(b);
    if (b->sync) {
        v->appends.synced_pos = b->end_pos;
        writeback_synced(&b->gen->wb, b->end_pos);
    }
    if (!b->published)
        append_batch_publish(b);
    for (uint32_t i = 0; i < b->count; i++)
        append_queue_answer(b->queue, b->records[i].w, b->records[i].w->rc);
    seal_if_full(b);
    if (v->appends.flight_count == 1 && (atomic_load_explicit(&v->no_write, memory_order_relaxed) & VOLUME_SEALED) != 0)
        zero_ahead_cut(v);
}
