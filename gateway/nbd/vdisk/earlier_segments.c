/* Searches the table in passes, and stays at a sparse segment until it is gone.  Without one the limit would only make
 * the cleaner rewrite the present collection. */
#include "gateway/nbd/vdisk/earlier_segments.h"

#include "gateway/journal/space.h"

#define SLOTS_PER_STEP 16384u
#define PASS_PAUSE_MS  2000u
#define SPARSE_DIVISOR 8u /* a sparse segment has at least one dead block in so many */

static bool is_worth_cleaning(const struct vdisk_context *c, uint32_t slot)
{
    const struct segment_table *t = &c->layers.segments;
    const struct segment_slot *s = &t->slots[slot];

    if (s->state != SEGMENT_IN_MAP || s->needle.depth != t->depth)
        return false;
    uint32_t dead_blocks = (uint32_t)s->blocks - s->live;

    return dead_blocks * SPARSE_DIVISOR >= s->blocks && s->needle.stored.born <= journal_earlier_through(c->journal);
}

static void search(struct earlier_segments *e, struct vdisk_context *c)
{
    uint64_t now_ms = loop_now_ms(c->loop);

    if (now_ms < e->next_pass_ms)
        return;
    e->slot = (uint32_t)max_u64(e->slot, 1);
    for (uint32_t i = 0; e->slot < c->layers.segments.slot_count; i++) {
        if (is_worth_cleaning(c, e->slot)) {
            e->has_found_none = false;
            return;
        }
        if (i == SLOTS_PER_STEP) {
            vdisk_wake(c);
            return;
        }
        e->slot++;
    }
    e->slot = 0;
    e->has_found_none = true;
    e->next_pass_ms = now_ms + PASS_PAUSE_MS;
}

void earlier_segments_review(struct earlier_segments *e, struct vdisk_context *c)
{
    struct space_state space = journal_earlier_space(c->journal);
    bool is_scarce = space_level_of(space) != SPACE_AMPLE || space.awaited_bytes != 0;

    if (is_scarce)
        search(e, c);
    e->is_limiting = is_scarce && !e->has_found_none;
    if (!e->is_limiting)
        return;
    double allowed_bytes = (double)space.room_bytes * space_waste_per_room(space, c->layers.segments.own_bytes);

    e->allowed_blocks = (uint64_t)(allowed_bytes / VDISK_BLOCK_BYTES);
}
