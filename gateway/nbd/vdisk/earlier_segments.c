/* No segment is added to an earlier collection, so one pass over the table finds out when the last has gone. */
#include "gateway/nbd/vdisk/earlier_segments.h"

#include "gateway/journal/space.h"

#define SLOTS_PER_STEP 16384u

static bool is_earlier(const struct earlier_segments *e, const struct segment_table *t)
{
    const struct segment_slot *s = &t->slots[e->slot];

    return s->state != SEGMENT_FREE && s->needle.depth == t->depth && s->needle.stored.born <= e->through;
}

/* Also true while the search is unfinished, so that the disk does not seem to be clean. */
static bool may_have_earlier(struct earlier_segments *e, struct vdisk_context *c)
{
    const struct segment_table *t = &c->layers.segments;
    uint64_t through = journal_earlier_through(c->journal);

    if (e->through != through)
        *e = (struct earlier_segments){.through = through, .slot = 1};
    for (uint32_t i = 0; e->slot < t->slot_count && !is_earlier(e, t); i++) {
        if (i == SLOTS_PER_STEP) {
            vdisk_wake(c);
            break;
        }
        e->slot++;
    }
    return e->slot < t->slot_count;
}

void earlier_segments_review(struct earlier_segments *e, struct vdisk_context *c)
{
    struct space_state space = journal_earlier_space(c->journal);
    bool is_scarce = space_level_of(space) != SPACE_AMPLE || space.awaited_bytes != 0;

    e->is_limiting = is_scarce && may_have_earlier(e, c);
    if (!e->is_limiting)
        return;
    double allowed_bytes = (double)space.room_bytes * space_waste_per_room(space, c->layers.segments.own_bytes);

    e->allowed_blocks = (uint64_t)(allowed_bytes / VDISK_BLOCK_BYTES);
}
