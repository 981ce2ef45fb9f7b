/* Keeps each segment on the list that its state and its count of live blocks call for, at a constant cost per change. */
#include "gateway/nbd/vdisk/segment_table.h"

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"

enum { LIST_NONE, LIST_FREE, LIST_DEAD, LIST_DEFERRED, LIST_EMPTIEST };

static_assert(LIST_EMPTIEST + UTILIZATION_LISTS == ARRAY_LEN(((struct segment_table *)NULL)->heads), "a head for each list");

static uint32_t cost_of(const struct segment_slot *s)
{
    return (uint32_t)max_u64(s->blocks, SEGMENT_COST_MIN_BLOCKS);
}

static uint8_t list_for(const struct segment_table *t, const struct segment_slot *s)
{
    if (s->state == SEGMENT_FREE)
        return LIST_FREE;
    if (s->state == SEGMENT_IN_TAIL)
        return LIST_NONE;
    if (s->live == 0)
        return LIST_DEAD;
    if (s->state == SEGMENT_DEFERRED)
        return LIST_DEFERRED;
    if (s->state == SEGMENT_EXCLUDED || s->needle.depth != t->depth)
        return LIST_NONE;
    return (uint8_t)(LIST_EMPTIEST + (s->live - 1u) * UTILIZATION_LISTS / cost_of(s));
}

static void move_to_list(struct segment_table *t, uint32_t slot, uint8_t list)
{
    struct segment_slot *s = &t->slots[slot];

    if (s->list != LIST_NONE) {
        *(s->prev != 0 ? &t->slots[s->prev].next : &t->heads[s->list]) = s->next;
        if (s->next != 0)
            t->slots[s->next].prev = s->prev;
    }
    s->list = list;
    if (list != LIST_NONE) {
        s->prev = 0;
        s->next = t->heads[list];
        if (s->next != 0)
            t->slots[s->next].prev = slot;
        t->heads[list] = slot;
    }
}

static void update(struct segment_table *t, uint32_t slot, enum segment_state state, uint32_t live)
{
    struct segment_slot *s = &t->slots[slot];
    uint8_t list;

    CHECK(live <= s->blocks);
    if (s->list >= LIST_EMPTIEST) {
        t->cost_blocks -= cost_of(s);
        t->live_blocks -= s->live;
    }
    s->state = (uint8_t)state;
    s->live = (uint16_t)live;
    list = list_for(t, s);
    if (list >= LIST_EMPTIEST) {
        t->cost_blocks += cost_of(s);
        t->live_blocks += s->live;
    }
    if (list != s->list)
        move_to_list(t, slot, list);
}

void segment_table_release(struct segment_table *t)
{
    free(t->slots);
    *t = (struct segment_table){0};
}

int segment_table_add(struct segment_table *t, const struct disk_needle *needle, uint32_t blocks, enum segment_state state,
                      uint32_t *out)
{
    uint32_t slot = t->heads[LIST_FREE];

    if (slot != 0) {
        move_to_list(t, slot, LIST_NONE);
    } else {
        slot = (uint32_t)max_u64(t->slot_count, 1);
        if (!ARRAY_RESERVE(t->slots, t->slot_cap, slot + UINT64_C(1)))
            return DFS_ENOMEM;
        t->slot_count = slot + 1;
    }
    t->slots[slot] = (struct segment_slot){.needle = *needle, .blocks = (uint16_t)blocks};
    update(t, slot, state, 0);
    if (needle->depth == t->depth)
        t->own_bytes += needle->stored.bytes;
    *out = slot;
    return 0;
}

void segment_table_remove(struct segment_table *t, uint32_t slot)
{
    const struct segment_slot *s = &t->slots[slot];

    CHECK(s->state != SEGMENT_FREE);
    if (s->needle.depth == t->depth)
        t->own_bytes -= s->needle.stored.bytes;
    update(t, slot, SEGMENT_FREE, 0);
}

void segment_table_set_state(struct segment_table *t, uint32_t slot, enum segment_state state)
{
    CHECK(t->slots[slot].state != SEGMENT_FREE && state != SEGMENT_FREE);
    update(t, slot, state, t->slots[slot].live);
}

void segment_table_set_live(struct segment_table *t, uint32_t slot, uint32_t live)
{
    CHECK(t->slots[slot].state != SEGMENT_FREE && t->slots[slot].state != SEGMENT_IN_TAIL);
    update(t, slot, t->slots[slot].state, live);
}

uint32_t segment_table_first_dead(const struct segment_table *t)
{
    return t->heads[LIST_DEAD];
}

uint32_t segment_table_first_deferred(const struct segment_table *t)
{
    return t->heads[LIST_DEFERRED];
}

uint32_t segment_table_emptiest(const struct segment_table *t)
{
    for (uint32_t list = LIST_EMPTIEST; list < ARRAY_LEN(t->heads); list++)
        if (t->heads[list] != 0)
            return t->heads[list];
    return 0;
}
