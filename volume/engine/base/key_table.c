/* A hash table from keys to nonzero numbers, with linear probing. The value 0 marks a free slot, and the table is kept at most half
 * full. Entries are never removed in place: key_table_drop() builds a new table from those that stay. */
#include "volume/engine/base/key_table.h"

#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/rand.h"

#define SLOTS_MIN 16u

struct key_entry {
    uint64_t key, value;
};

/* Returns the key's slot, or the free one where the key would go. */
static struct key_entry *slot_of(const struct key_table *t, uint64_t key)
{
    size_t mask = t->slot_count - 1, i = rand_mix64(key ^ t->seed) & mask;

    while (t->slots[i].value != 0 && t->slots[i].key != key)
        i = (i + 1) & mask;
    return &t->slots[i];
}

uint64_t key_table_get(const struct key_table *t, uint64_t key)
{
    return t->count == 0 ? 0 : slot_of(t, key)->value;
}

static int grow(struct key_table *t)
{
    struct key_table larger = {.slot_count = t->count == 0 ? SLOTS_MIN : 2 * t->slot_count, .count = t->count, .seed = rand_u64()};

    larger.slots = calloc(larger.slot_count, sizeof *larger.slots);
    if (larger.slots == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < t->slot_count; i++)
        if (t->slots[i].value != 0)
            *slot_of(&larger, t->slots[i].key) = t->slots[i];
    free(t->slots);
    *t = larger;
    return 0;
}

int key_table_set(struct key_table *t, uint64_t key, uint64_t value)
{
    CHECK(value != 0);
    if (key_table_get(t, key) == 0) {
        if (2 * t->count >= t->slot_count && grow(t) != 0)
            return DFS_ENOMEM;
        t->count++;
    }
    *slot_of(t, key) = (struct key_entry){key, value};
    return 0;
}

uint64_t key_table_mean(const struct key_table *t)
{
    unsigned __int128 sum = 0;

    for (size_t i = 0; i < t->slot_count; i++)
        sum += t->slots[i].value;
    return t->count == 0 ? 0 : (uint64_t)(sum / t->count);
}

uint64_t key_table_drop(struct key_table *t, uint64_t limit)
{
    struct key_table rest = {0};
    uint64_t greatest = 0;

    for (size_t i = 0; i < t->slot_count; i++) {
        const struct key_entry *e = &t->slots[i];

        if ((e->value <= limit || key_table_set(&rest, e->key, e->value) != 0) && e->value > greatest)
            greatest = e->value;
    }
    free(t->slots);
    *t = rest;
    return greatest;
}

void key_table_clear(struct key_table *t)
{
    free(t->slots);
    *t = (struct key_table){0};
}
