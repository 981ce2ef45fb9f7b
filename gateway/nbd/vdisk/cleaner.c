/* The cleaner works inside checkpoints, which gives it back pressure: the more a checkpoint moves, the longer it takes, and the
 * journal stalls appends when the tail reaches its limit. */
#include "gateway/nbd/vdisk/cleaner.h"

#include "gateway/journal/purge_request.h"
#include "gateway/journal/space.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/backoff.h"
#include "net/sys/log.h"

#define BLOCKS_PER_MIB ((1u << 20) / VDISK_BLOCK_BYTES)
#define BATCH_BLOCKS (16 * BLOCKS_PER_MIB)
#define BUDGET_BLOCKS (64 * BLOCKS_PER_MIB)
/* From twice the live size on, the chosen segments are at most half full.  Moving this much then frees more than the longest tail,
 * 128 MiB, can have made obsolete. */
#define URGENT_BUDGET_BLOCKS (192 * BLOCKS_PER_MIB)
/* A segment takes at least this much of the budget, because it is read as a whole. */
#define SEGMENT_BUDGET_MIN_BLOCKS 32u
/* This much waste is always allowed.  Otherwise a nearly empty disk would rewrite its one small segment for ever. */
#define SLACK_BLOCKS (1 * BLOCKS_PER_MIB)
/* While space is short, a checkpoint moves up to this many times the tail limit, which keeps up with a store that is 85 % live. */
#define SHORT_BUDGET_TAILS 4u
#define FULL_REVIEW_MS 2000u /* for as long as the store stays full, the allowed waste shrinks this often */
/* Each rejected batch costs a manifest and several roots in the last part of the reserve, so the pause after it doubles. */
#define REJECTION_BACKOFF         ((struct backoff){.first_ms = 250, .limit_ms = 8000})

/* Whether the disk's own segments, once the chosen ones are packed, cost more than their live blocks plus `percent` of them, or
 * plus what the free space allows.  The last new segment may be small.  Without its cost the cleaner could stop early, gain
 * nothing, and begin again. */
static bool exceeds(const struct segment_cleaner *cl, uint64_t percent, uint64_t allowed_blocks)
{
    const struct segment_table *t = &cl->context->layers.segments;
    uint64_t packed_cost = cl->chosen_blocks > 0 ? cl->chosen_blocks + SEGMENT_COST_MIN_BLOCKS : 0;
    uint64_t live = t->live_blocks + cl->chosen_blocks;
    uint64_t waste = min_u64(live * percent / 100 + SLACK_BLOCKS, allowed_blocks);

    return t->cost_blocks + packed_cost > live + max_u64(waste, live / SPACE_DEAD_DIVISOR_MAX + SLACK_BLOCKS);
}

/* Whether a second copy of the disk would not fit.  A checkpoint then moves less, so that its space returns sooner. */
static bool is_space_short(const struct segment_cleaner *cl)
{
    return journal_room_bytes(cl->context->journal) < cl->context->layers.segments.own_bytes;
}

static struct cleaning_terms terms_of(const struct segment_cleaner *cl)
{
    struct space_state space = journal_space_state(cl->context->journal);
    struct pin_terms pins = journal_pin_terms(cl->context->journal);

    if (cl->spares_pinned && !pins.is_loan)
        return (struct cleaning_terms){.space = space, .spared_through = pins.newest};
    return space_cleaning_terms(space, &pins, cl->context->layers.segments.own_bytes);
}

static void note_copy(struct segment_cleaner *cl, const struct segment_slot *s)
{
    struct journal *j = cl->context->journal;
    uint64_t bytes = (uint64_t)s->live * VDISK_BLOCK_BYTES;

    if (s->needle.stored.born <= journal_pin_terms(j).newest && terms_of(cl).is_advance)
        journal_note_pinned_copy(j, bytes, cl->context->layers.segments.own_bytes);
}

/* The waste may be a multiple of the room.  That is computed as a share of their sum, which neither overwrites nor cleaning change,
 * so the result stays valid although the masters' figure is seconds old. */
static void review_room(struct segment_cleaner *cl)
{
    const struct segment_table *t = &cl->context->layers.segments;
    struct cleaning_terms terms = terms_of(cl);
    uint64_t room_bytes = terms.space.room_bytes, now_ms = loop_now_ms(cl->context->loop);
    uint64_t room_blocks = room_bytes / VDISK_BLOCK_BYTES;
    double multiple = space_waste_per_room(terms.space, t->own_bytes);
    bool is_current = room_bytes == cl->room_bytes && (room_bytes != 0 || now_ms < cl->room_ms + FULL_REVIEW_MS);
    bool is_awaited = terms.space.awaited_bytes != 0;

    if (is_current && !terms.is_advance && is_awaited == cl->is_room_awaited)
        return;
    cl->is_room_awaited = is_awaited;
    cl->room_bytes = room_bytes;
    cl->room_ms = now_ms;
    if (terms.is_advance)
        cl->allowed_blocks = (uint64_t)((double)room_blocks * multiple);
    else
        cl->allowed_blocks = (uint64_t)((double)(room_blocks + t->cost_blocks - t->live_blocks) * multiple / (1 + multiple));
}

void segment_cleaner_adapt(struct segment_cleaner *cl)
{
    struct segment_table *t = &cl->context->layers.segments;
    uint32_t slot;

    cl->has_stale_deferrals |= cl->pinned_through > terms_of(cl).spared_through;
    for (uint32_t i = 0; cl->has_stale_deferrals && (slot = segment_table_first_deferred(t)) != 0; i++) {
        if (i == RUNS_PER_STEP) {
            vdisk_wake(cl->context);
            return;
        }
        segment_table_set_state(t, slot, SEGMENT_IN_MAP);
    }
    if (cl->has_stale_deferrals)
        cl->pinned_through = 0;
    cl->has_stale_deferrals = false;
    review_room(cl);
    earlier_segments_review(&cl->earlier, cl->context);
}

bool segment_cleaner_is_behind(const struct segment_cleaner *cl)
{
    if (cl->earlier.is_limiting && exceeds(cl, 50, cl->earlier.allowed_blocks))
        return true;
    return exceeds(cl, 50, cl->allowed_blocks);
}

/* Whether the purge has come to a segment with a block that cannot be moved. */
static bool is_purge_blocked(const struct segment_cleaner *cl)
{
    const struct segment_table *t = &cl->context->layers.segments;

    return cl->purge_slot != 0 && cl->purge_slot < t->slot_count && t->slots[cl->purge_slot].state == SEGMENT_EXCLUDED;
}

static void rewind_purge(struct segment_cleaner *cl, uint32_t slot)
{
    cl->purge_slot = (uint32_t)min_u64(cl->purge_slot, slot);
}

void segment_cleaner_report(const struct segment_cleaner *cl, struct journal_report *report)
{
    report->purge_checkpoint = cl->purge;
    if (cl->purge_slot != 0)
        purge_request_report(report, is_purge_blocked(cl) || loop_now_ms(cl->context->loop) < cl->paused_until_ms);
}

bool segment_cleaner_has_work(const struct segment_cleaner *cl)
{
    return !cl->is_stopped && (segment_cleaner_is_behind(cl) || (cl->purge_slot != 0 && !is_purge_blocked(cl))) &&
           loop_now_ms(cl->context->loop) >= cl->paused_until_ms;
}

void segment_cleaner_begin(struct segment_cleaner *cl)
{
    uint64_t tail_blocks = journal_tail_limit_bytes(cl->context->journal) / VDISK_BLOCK_BYTES;

    segment_cleaner_adapt(cl);
    if (cl->purge_slot == UINT32_MAX)
        cl->purge_slot = 0;
    cl->moved_blocks = 0;
    if (is_space_short(cl))
        cl->budget_blocks = min_u64(SHORT_BUDGET_TAILS * tail_blocks, URGENT_BUDGET_BLOCKS);
    else
        cl->budget_blocks = exceeds(cl, 100, UINT64_MAX) ? URGENT_BUDGET_BLOCKS : BUDGET_BLOCKS;
}

void segment_cleaner_end_batch(struct segment_cleaner *cl, bool was_rejected)
{
    if (!was_rejected) {
        cl->has_cleaned = true;
        cl->rejections = 0;
        return;
    }
    cl->budget_blocks = 0;
    rewind_purge(cl, 1);
    uint32_t pause_ms = backoff_ms(REJECTION_BACKOFF, ++cl->rejections);
    cl->paused_until_ms = max_u64(cl->paused_until_ms, loop_now_ms(cl->context->loop) + pause_ms);
    cl->has_stale_deferrals = true;
}

/* A batch that is stored only in part frees nothing.  In a full store, the first batch therefore fills one segment, and no later
 * one is larger than those before it together.  The checkpoint then frees more than it takes, wherever the reserve ends. */
static bool fits_in_batch(const struct segment_cleaner *cl, uint32_t live)
{
    const struct journal *j = cl->context->journal;
    uint64_t first_blocks = journal_is_full(j) ? SEGMENT_BLOCKS_MAX : journal_tail_limit_bytes(j) / VDISK_BLOCK_BYTES;

    return cl->chosen_blocks + live <= min_u64(max_u64(first_blocks, cl->moved_blocks), BATCH_BLOCKS);
}

/* Moves the purge on to the next segment that it must clean.  Returns false if that takes another step. */
static bool advance_purge(struct segment_cleaner *cl)
{
    const struct segment_table *t = &cl->context->layers.segments;
    uint64_t pin = journal_pin_terms(cl->context->journal).newest;

    for (uint32_t i = 0; cl->purge_slot < t->slot_count; i++, cl->purge_slot++) {
        const struct segment_slot *s = &t->slots[cl->purge_slot];
        uint64_t born = s->needle.stored.born;

        if (i == RUNS_PER_STEP)
            return false;
        if (s->live > 0 && s->live < s->blocks && s->needle.depth == t->depth && born > pin && born <= cl->purge)
            return true;
    }
    cl->purge_slot = UINT32_MAX;
    return true;
}

/* Sets *out to the segment to read next, or to 0.  DFS_EAGAIN: it has passed as many segments as one step may. */
static int choose(struct segment_cleaner *cl, uint32_t *out)
{
    struct segment_table *t = &cl->context->layers.segments;
    uint64_t pin = terms_of(cl).spared_through;

    *out = 0;
    if (cl->purge_slot != 0 && !advance_purge(cl)) {
        vdisk_wake(cl->context);
        return DFS_EAGAIN;
    }
    if (cl->budget_blocks == 0 || !segment_cleaner_has_work(cl))
        return 0;
    if (cl->purge_slot != 0 && cl->purge_slot != UINT32_MAX && !is_purge_blocked(cl)) {
        *out = fits_in_batch(cl, t->slots[cl->purge_slot].live) ? cl->purge_slot++ : 0;
        return 0;
    }
    for (uint32_t i = 0; segment_cleaner_is_behind(cl); i++) {
        uint32_t slot = segment_table_emptiest(t);

        CHECK(slot != 0);
        if (t->slots[slot].needle.stored.born > pin) {
            *out = fits_in_batch(cl, t->slots[slot].live) ? slot : 0;
            break;
        }
        if (i == RUNS_PER_STEP) {
            vdisk_wake(cl->context);
            return DFS_EAGAIN;
        }
        segment_table_set_state(t, slot, SEGMENT_DEFERRED);
        cl->pinned_through = max_u64(cl->pinned_through, pin);
    }
    return 0;
}

static void on_read(struct journal_read *read, int rc)
{
    struct cleaner_read *r = CONTAINER_OF(read, struct cleaner_read, read);

    r->has_ended = true;
    r->rc = rc;
    vdisk_wake(read->arg);
}

static void release_read(struct segment_cleaner *cl, struct cleaner_read *r)
{
    buffer_pool_put(&cl->context->pool, r->read.buffer, POOL_BUFFER_BYTES);
    *r = (struct cleaner_read){0};
}

static int read_next(struct segment_cleaner *cl, struct cleaner_read *r)
{
    struct vdisk_context *c = cl->context;
    uint32_t slot;
    int rc = choose(cl, &slot);

    if (slot == 0)
        return rc;
    const struct segment_slot *s = &c->layers.segments.slots[slot];
    r->read = (struct journal_read){.fid = s->needle.stored.fid, .length = s->needle.stored.bytes, .verify = true,
                                    .buffer = buffer_pool_get(&c->pool, POOL_BUFFER_BYTES), .arg = c, .done = on_read};
    rc = r->read.buffer != NULL ? journal_read_start(c->client, c->journal, &r->read) : DFS_ENOMEM;
    if (rc != 0) {
        release_read(cl, r);
        return rc;
    }
    r->slot = slot;
    segment_table_set_state(&c->layers.segments, slot, SEGMENT_EXCLUDED);
    note_copy(cl, s);
    cl->chosen_blocks += s->live;
    cl->budget_blocks -= min_u64(cl->budget_blocks, max_u64(s->live, SEGMENT_BUDGET_MIN_BLOCKS));
    cl->deadline_ms = loop_now_ms(c->loop) + CLEANER_TIMEOUT_MS;
    return 0;
}

/* Copies the intact blocks to which the map still points, and counts them in *copied. */
static int copy_live_blocks(struct layers *l, uint32_t slot, const struct segment_view *segment, uint32_t *copied)
{
    uint32_t position = 0;

    for (uint32_t i = 0; i < segment->extent_count; i++) {
        struct segment_extent e = segment_extent_at(segment, i);

        for (uint64_t block = e.block; e.is_mapped && block < e.block + e.count; block++, position++) {
            const char *stored = segment->blocks + position * STORED_BLOCK_BYTES;
            int rc;

            if (block_map_lookup(&l->map, block, 1).location != location_in(slot, position) ||
                !stored_block_is_intact(stored, block))
                continue;
            if ((rc = overlay_add_stored(&l->frozen, l->pool, block, 1, stored)) != 0)
                return rc;
            (*copied)++;
        }
    }
    return 0;
}

/* A segment with a block that cannot be moved stays excluded, and is not tried again while the disk is open. */
static int take_read(struct segment_cleaner *cl, struct cleaner_read *r)
{
    static struct log_gate gate;
    struct vdisk_context *c = cl->context;
    struct segment_view segment;
    uint64_t suppressed;
    uint32_t copied = 0;
    int rc = 0;

    if (r->rc == 0 && segment_decode(bytes_of(r->read.buffer, r->read.length), DISK_BLOCKS_MAX, &segment) == 0)
        rc = copy_live_blocks(&c->layers, r->slot, &segment, &copied);
    if (rc == 0 && copied == c->layers.segments.slots[r->slot].live) {
        segment_table_set_state(&c->layers.segments, r->slot, SEGMENT_DEFERRED); /* in case the batch is rejected */
    } else if (rc == 0 && log_every(&gate, 1000, &suppressed)) {
        char fid[FID_TEXT_MAX];

        fid_format(&r->read.fid, fid);
        log_error("cannot move the live blocks of disk '%s' out of needle %s: %s", c->name, fid,
                  dfs_err_text(r->rc != 0 ? r->rc : DFS_ECORRUPT));
    }
    if (c->layers.segments.slots[r->slot].state == SEGMENT_EXCLUDED)
        rewind_purge(cl, r->slot);
    release_read(cl, r);
    cl->deadline_ms = loop_now_ms(c->loop) + CLEANER_TIMEOUT_MS;
    return rc;
}

void segment_cleaner_release(struct segment_cleaner *cl)
{
    for (struct cleaner_read *r = cl->reads; r < cl->reads + CLEANER_READS_MAX; r++) {
        if (r->slot == 0)
            continue;
        if (!r->has_ended)
            journal_read_cancel(&r->read);
        segment_table_set_state(&cl->context->layers.segments, r->slot, SEGMENT_IN_MAP);
        rewind_purge(cl, r->slot);
        release_read(cl, r);
    }
}

int segment_cleaner_step(struct segment_cleaner *cl)
{
    uint64_t now_ms = loop_now_ms(cl->context->loop);
    bool is_reading = false;
    int rc;

    for (struct cleaner_read *r = cl->reads; r < cl->reads + CLEANER_READS_MAX; r++) {
        if (r->has_ended) {
            vdisk_wake(cl->context);
            return (rc = take_read(cl, r)) != 0 ? rc : DFS_EAGAIN;
        }
        if (r->slot == 0 && (rc = read_next(cl, r)) != 0)
            return rc;
        is_reading |= r->slot != 0;
    }
    if (is_reading && !cl->is_stopped) {
        if (now_ms < cl->deadline_ms)
            return DFS_EAGAIN;
        log_warning("pausing the cleaning of disk '%s' for %u s: a volume server has not responded for %u s", cl->context->name,
                    CLEANER_PAUSE_MS / 1000, CLEANER_TIMEOUT_MS / 1000);
        cl->paused_until_ms = now_ms + CLEANER_PAUSE_MS;
    }
    segment_cleaner_release(cl);
    cl->moved_blocks += cl->chosen_blocks;
    cl->chosen_blocks = 0;
    return 0;
}
