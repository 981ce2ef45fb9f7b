/* Decides when a checkpoint begins, and stores its blobs, its dead lists and its manifest.  Nothing of a checkpoint enters the next
 * root before all of it is stored. */
#include "gateway/journal/state.h"

#include <stdlib.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"

#define IDLE_MS 60000u
#define BLOBS_IN_FLIGHT 8u

static void free_bytes(struct bytes *b)
{
    free((void *)(uintptr_t)b->p);
    *b = BYTES_NONE;
}

/* ---- blobs ---- */

static void on_blob_stored(struct range_write *w)
{
    struct journal *j = w->journal;
    struct journal_write *user = w->user;

    j->checkpoint.remaining_bytes -= min_u64(j->checkpoint.remaining_bytes, user->needle.bytes);
    TAILQ_REMOVE(&j->checkpoint.blobs, w, link);
    free(w);
    journal_wake(j);
    if (!j->is_ending)
        user->done(user);
}

static int queue_blob(struct journal *j, struct journal_write *user, enum journal_needle_kind kind)
{
    struct range_write *w = calloc(1, sizeof *w);

    if (w == NULL)
        return DFS_ENOMEM;
    w->journal = j;
    w->user = user;
    w->kind = RANGE_BLOBS;
    w->stored = on_blob_stored;
    range_write_init(w, kind);
    TAILQ_INSERT_TAIL(&j->checkpoint.blobs, w, link);
    journal_wake(j);
    return 0;
}

/* ---- the user's part ---- */

void journal_want_checkpoint(struct journal *j)
{
    j->checkpoint.is_wanted = true;
    journal_wake(j);
}

void journal_expect_blobs(struct journal *j, uint64_t bytes)
{
    CHECK(j->checkpoint.state == CHECKPOINT_WRITING);
    j->checkpoint.remaining_bytes = bytes;
}

int journal_write_blob(struct journal *j, struct journal_write *w)
{
    uint64_t bytes = 0;

    CHECK(j->checkpoint.state == CHECKPOINT_WRITING);
    for (uint32_t i = 0; i < w->piece_count; i++)
        bytes += w->pieces[i].n;
    return bytes <= JOURNAL_BLOB_MAX ? queue_blob(j, w, JOURNAL_BLOB) : DFS_ETOOBIG;
}

int journal_retire(struct journal *j, const struct journal_needle *needle)
{
    struct checkpoint *c = &j->checkpoint;
    struct dead_run run = {
        .first = needle->fid, .count = 1, .bytes = needle->bytes, .born = needle->born, .died = c->committed + 1};

    CHECK(c->state == CHECKPOINT_WRITING);
    return needle->fid.volume_id != 0 ? dead_runs_add(&c->dead, &run) : 0;
}

uint64_t journal_born(const struct journal *j)
{
    return j->checkpoint.committed + 1;
}

int journal_retire_ids(struct journal *j, const struct fid *first, uint32_t count, uint64_t born, uint32_t bytes)
{
    struct checkpoint *c = &j->checkpoint;
    struct dead_run run = {.first = *first,
                           .count = count,
                           .bytes = bytes,
                           .born = born,
                           .died = born != 0 ? c->committed + 1 : 0,
                           .is_doubtful = born == 0};

    CHECK(c->state == CHECKPOINT_WRITING && first->volume_id != 0 && count > 0 && count <= ROOT_RANGE_IDS_MAX);
    return dead_runs_add(&c->dead, &run);
}

int journal_checkpoint_finish(struct journal *j, struct bytes manifest)
{
    struct checkpoint *c = &j->checkpoint;

    CHECK(c->state == CHECKPOINT_WRITING && TAILQ_EMPTY(&c->blobs) && (manifest.n > 0 || j->goal == GOAL_REMOVE));
    CHECK(manifest.n == 0 || !j->skips_manifest || j->rollback.request != NULL);
    if (manifest.n > JOURNAL_MANIFEST_MAX)
        return DFS_ETOOBIG;
    char *copy = manifest.n > 0 ? malloc(manifest.n) : NULL;
    if ((copy == NULL && manifest.n > 0) || journal_retire(j, &j->root.manifest) != 0) {
        free(copy);
        return DFS_ENOMEM;
    }
    if (copy != NULL)
        c->manifest = bytes_of(memcpy(copy, manifest.p, manifest.n), manifest.n);
    c->manifest_needle = (struct journal_needle){0};
    c->remaining_bytes = 0;
    c->state = CHECKPOINT_FINISHING;
    journal_wake(j);
    return 0;
}

/* ---- the journal's part ---- */

static void write_own_blob(struct journal *j, enum journal_needle_kind kind, struct bytes payload,
                           void (*done)(struct journal_write *w))
{
    struct checkpoint *c = &j->checkpoint;

    c->own_payload = payload;
    c->own_write = (struct journal_write){.pieces = &c->own_payload, .piece_count = 1, .arg = j, .done = done};
    journal_allocated(j, queue_blob(j, &c->own_write, kind));
}

static void on_list_stored(struct journal_write *w)
{
    struct journal *j = w->arg;
    struct dead_lists *lists = &j->checkpoint.lists;

    free_bytes(&j->checkpoint.list_needle);
    if (journal_allocated(j, ARRAY_RESERVE(lists->v, lists->cap, lists->count + 1ull) ? 0 : DFS_ENOMEM))
        lists->v[lists->count++] = (struct dead_list){.fid = w->needle.fid};
}

static void write_list(struct journal *j)
{
    struct checkpoint *c = &j->checkpoint;
    uint32_t count = (uint32_t)min_u64(c->dead.count, LIST_RUNS);
    struct bytes *needle = &c->list_needle;

    c->dead.count -= count;
    if (journal_allocated(j, dead_list_encode(&j->root, c->dead.v + c->dead.count, count, needle)))
        write_own_blob(j, JOURNAL_DEAD_LIST, bytes_of(needle->p + JOURNAL_HEADER_BYTES, needle->n - JOURNAL_HEADER_BYTES),
                       on_list_stored);
}

static void on_manifest_stored(struct journal_write *w)
{
    struct journal *j = w->arg;

    j->checkpoint.manifest_needle = w->needle;
    free_bytes(&j->checkpoint.manifest);
}

static void store_next(struct journal *j)
{
    struct checkpoint *c = &j->checkpoint;
    struct journal_report report = {0};

    /* The root has many runs when they die faster than they are deleted. */
    if (c->dead.count > (j->root.dead.count < 2 * LIST_RUNS ? INLINE_RUNS_MAX : 0)) {
        write_list(j);
    } else if (revival_reads_lists(j)) {
        return;
    } else if (c->manifest.n > 0) {
        write_own_blob(j, JOURNAL_MANIFEST, c->manifest, on_manifest_stored);
    } else {
        j->ops->report(j->arg, &report);
        c->usage.live_bytes = report.usage.live_bytes;
        c->usage.stored_bytes = report.usage.stored_bytes;
        c->state = CHECKPOINT_STORED;
    }
}

bool checkpoint_is_due(const struct journal *j)
{
    const struct appends *a = &j->appends;
    bool has_tail = a->acked > a->covered;

    if (!journal_may_commit(j) || !journal_has_user(j) || journal_stays_removed(j))
        return false;
    if (j->rollback.request != NULL)
        return true;
    if (j->goal != GOAL_SERVE && a->acked == a->last && (has_tail || j->goal == GOAL_REMOVE))
        return true;
    if (j->checkpoint.is_wanted || pins_need_checkpoint(j))
        return j->goal != GOAL_REMOVE;
    if (j->phase == PHASE_SERVING && j->goal == GOAL_SERVE && pins_keep_other_scopes(j))
        return true;
    if (has_tail && ssd_needs_checkpoint(j))
        return true;
    return has_tail && (a->acked - a->covered >= TAIL_RECORDS || a->acked_bytes - a->covered_bytes >= journal_tail_limit_bytes(j) ||
                        ranges_are_many(j) || journal_now_ms(j) - a->last_ms >= clock_interval_ms(IDLE_MS));
}

static void begin(struct journal *j)
{
    struct checkpoint *c = &j->checkpoint;
    struct journal_report report = {0};

    c->state = CHECKPOINT_WRITING;
    c->is_wanted = false;
    c->last_record = j->appends.acked;
    c->last_bytes = j->appends.acked_bytes;
    ssd_note_checkpoint(j);
    c->dead = j->appends.dead;
    j->appends.dead = (struct dead_runs){0};
    /* A tool concludes from the root's size that a resize is durable, so a later size must wait for the next checkpoint. */
    j->ops->report(j->arg, &report);
    c->usage.size_bytes = report.usage.size_bytes;
    j->ops->checkpoint(j->arg);
}

void checkpoint_step(struct journal *j)
{
    struct checkpoint *c = &j->checkpoint;
    struct range_write *w;
    uint32_t started = 0;

    if (c->state == CHECKPOINT_IDLE && checkpoint_is_due(j))
        begin(j);
    if (c->state == CHECKPOINT_FINISHING && TAILQ_EMPTY(&c->blobs))
        store_next(j);
    for (w = TAILQ_FIRST(&c->blobs); w != NULL && started++ < BLOBS_IN_FLIGHT && !j->is_ending; w = TAILQ_NEXT(w, link))
        range_write_step(w);
}

static void free_dead(struct checkpoint *c)
{
    free(c->dead.v);
    free(c->lists.v);
    c->dead = (struct dead_runs){0};
    c->lists = (struct dead_lists){0};
}

void checkpoint_apply(struct journal *j)
{
    struct checkpoint *c = &j->checkpoint;
    struct journal_root *root = &j->root;
    bool has_room = ARRAY_RESERVE(root->dead.v, root->dead.cap, (uint64_t)root->dead.count + c->dead.count) &&
                    ARRAY_RESERVE(root->lists.v, root->lists.cap, (uint64_t)root->lists.count + c->lists.count);

    /* This root gives up the records up to c->last_record, so all that replaces them must be stored. */
    CHECK(c->state == CHECKPOINT_STORED && TAILQ_EMPTY(&c->blobs) && c->manifest.n == 0 && c->list_needle.n == 0);
    CHECK(root->checkpoint == c->committed && root->last_record <= c->last_record && c->last_record <= j->appends.acked);
    if (!journal_allocated(j, has_room ? 0 : DFS_ENOMEM))
        return;
    pins_prepare_undo(j);
    revival_apply(j);
    for (uint32_t i = 0; i < c->dead.count; i++) {
        c->dead.v[i].version = root->version;
        root->dead.v[root->dead.count++] = c->dead.v[i];
    }
    for (uint32_t i = 0; i < c->lists.count; i++) {
        c->lists.v[i].version = root->version;
        root->lists.v[root->lists.count++] = c->lists.v[i];
    }
    free_dead(c);
    root->checkpoint++;
    root->last_record = c->last_record;
    root->manifest = c->manifest_needle;
    root->is_removed = root->manifest.fid.volume_id == 0;
    root->usage = root->is_removed ? (struct journal_usage){0} : c->usage;
    ranges_apply_checkpoint(j);
    c->state = CHECKPOINT_COMMITTING;
}

void checkpoint_committed(struct journal *j)
{
    struct checkpoint *c = &j->checkpoint;

    CHECK(c->state == CHECKPOINT_COMMITTING);
    c->committed = j->root.checkpoint;
    c->state = CHECKPOINT_IDLE;
    j->appends.covered = c->last_record;
    j->appends.covered_bytes = c->last_bytes;
    j->has_progress = true;
    if (j->ranges.has_unread_tail)
        j->phase = PHASE_REPLAYING;
    j->ranges.has_unread_tail = false;
    j->ops->committed(j->arg);
}

void checkpoint_stop(struct journal *j)
{
    struct checkpoint *c = &j->checkpoint;
    struct range_write *next;

    for (struct range_write *w = TAILQ_FIRST(&c->blobs); w != NULL; w = next) {
        next = TAILQ_NEXT(w, link);
        writer_send_cancel(&w->send);
        free(w);
    }
    TAILQ_INIT(&c->blobs);
    free_dead(c);
    free_bytes(&c->manifest);
    free_bytes(&c->list_needle);
}
