/* A hash table with linear probing.  Expired slots are dropped only when the table is rebuilt. */
#include "gateway/service/readers.h"

#include <stdlib.h>

#include "needle/bytes.h"
#include "needle/check.h"

#define SLOTS_MIN 64u
#define RETRY_MS  10000u

struct reader_slot {
    uint64_t body;
    uint64_t until_ms; /* 0: the slot is free */
};

/* The body's slot, or the free one that it would get. */
static struct reader_slot *find(const struct readers *r, uint64_t body)
{
    uint32_t i = (uint32_t)(body * UINT64_C(0x9e3779b97f4a7c15) >> 32) & (r->size - 1);

    while (r->slots[i].until_ms != 0 && r->slots[i].body != body)
        i = (i + 1) & (r->size - 1);
    return &r->slots[i];
}

/* Moves the slots that have not expired to a table that they fill at most by half. */
static bool rebuild(struct readers *r, uint64_t now_ms)
{
    struct readers next = {.size = SLOTS_MIN, .slots_max = r->slots_max, .all_until_ms = r->all_until_ms};
    uint32_t slots_max = r->slots_max != 0 ? r->slots_max : READERS_SLOTS_MAX;

    for (uint32_t i = 0; i < r->size; i++)
        next.used += r->slots[i].until_ms > now_ms;
    while (next.size < 2 * next.used)
        next.size *= 2;
    if (next.size > slots_max || (next.slots = calloc(next.size, sizeof *next.slots)) == NULL) {
        r->retry_ms = now_ms + RETRY_MS;
        return false;
    }
    for (uint32_t i = 0; i < r->size; i++)
        if (r->slots[i].until_ms > now_ms)
            *find(&next, r->slots[i].body) = r->slots[i];
    free(r->slots);
    *r = next;
    return true;
}

void readers_add(struct readers *r, uint64_t body, uint64_t now_ms, uint64_t until_ms)
{
    if (r->used >= r->size / 4 * 3 && (now_ms < r->retry_ms || !rebuild(r, now_ms))) {
        r->all_until_ms = max_u64(r->all_until_ms, until_ms);
        return;
    }
    struct reader_slot *slot = find(r, body);
    r->used += slot->until_ms == 0;
    CHECK(r->used < r->size); /* a search ends at a free slot */
    *slot = (struct reader_slot){body, max_u64(slot->until_ms, until_ms)};
}

bool readers_have(const struct readers *r, uint64_t body, uint64_t now_ms)
{
    return now_ms < r->all_until_ms || (r->size != 0 && now_ms < find(r, body)->until_ms);
}

void readers_release(struct readers *r)
{
    free(r->slots);
    *r = (struct readers){.slots_max = r->slots_max};
}
