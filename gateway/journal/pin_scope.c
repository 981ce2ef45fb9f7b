/* Reads scopes from the names of pins, and counts and indexes the pins by them. */
#include "gateway/journal/pin_scope.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/err.h"
#include "needle/order.h"
#include "net/text/ascii.h"

struct scoped_checkpoint {
    uint64_t scope, checkpoint;
};

/* ---- names ---- */

uint64_t pin_scope(const char *name)
{
    const char *mark = strchr(name, PIN_SCOPE_MARK);
    uint64_t scope;

    if (mark == NULL || mark[1] == '0' || !bytes_u64(bytes_str(mark + 1), &scope))
        return 0;
    return scope;
}

const struct journal_pin *journal_pins_find_scoped(const struct journal_pins *pins, const char *stem, uint64_t scope)
{
    char name[JOURNAL_NAME_MAX];
    int length = snprintf(name, sizeof name, "%s%c%" PRIu64, stem, PIN_SCOPE_MARK, scope);

    return (size_t)length < sizeof name ? journal_pins_find(pins, name) : NULL;
}

bool pin_may_copy(const char *source, const char *copy)
{
    return pin_scope(source) == 0 || pin_scope(source) == pin_scope(copy);
}

/* ---- limits ---- */

static void count_name(struct fs_pin_counts *counts, const char *name)
{
    if (strncmp(name, PIN_PREFIX_CLAIM, strlen(PIN_PREFIX_CLAIM)) == 0)
        counts->claims++;
    else if (strncmp(name, PIN_PREFIX_CLONE, strlen(PIN_PREFIX_CLONE)) == 0)
        counts->clones++;
    else if (pin_is_snapshot(name))
        counts->snapshots++;
}

bool pin_is_plain_snapshot(const char *name)
{
    struct fs_pin_counts counts = {0};

    count_name(&counts, name);
    return counts.snapshots != 0;
}

struct fs_pin_counts journal_pins_count(const struct journal_pins *pins, uint64_t scope)
{
    struct fs_pin_counts counts = {0};

    for (uint32_t i = 0; i < pins->count; i++)
        if (scope == 0 || pin_scope(pins->v[i].name) == scope)
            count_name(&counts, pins->v[i].name);
    return counts;
}

static uint32_t sum_of(struct fs_pin_counts counts)
{
    return counts.snapshots + counts.claims + counts.clones;
}

const char *journal_pins_limit(const struct journal_pins *pins, enum journal_kind kind, const char *name)
{
    struct fs_pin_counts added = {0};
    uint64_t scope = pin_scope(name);

    count_name(&added, name);
    if (pins->count == JOURNAL_PINS_MAX)
        return "the journal has the maximum number of pins";
    if (kind == JOURNAL_KIND_FS && sum_of(added) != 0 && sum_of(journal_pins_count(pins, 0)) >= FS_USER_PINS_MAX)
        return "a file system can have 4,000 snapshots, read-only claims and unfinished clones";
    if (scope != 0 && added.snapshots != 0 && journal_pins_count(pins, scope).snapshots >= SCOPE_SNAPSHOTS_MAX)
        return "a subvolume can have 256 snapshots";
    return NULL;
}

/* ---- the index ---- */

static int order_entries(const void *a, const void *b)
{
    const struct scoped_checkpoint *x = a, *y = b;

    return x->scope != y->scope ? order_by_u64(&x->scope, &y->scope) : order_by_u64(&x->checkpoint, &y->checkpoint);
}

int scope_index_build(const struct journal_pins *pins, struct scope_index *out)
{
    struct scoped_checkpoint *v = calloc(pins->count + 1, sizeof *v);

    if (v == NULL)
        return DFS_ENOMEM;
    for (uint32_t i = 0; i < pins->count; i++)
        v[i] = (struct scoped_checkpoint){.scope = pin_scope(pins->v[i].name), .checkpoint = pins->v[i].checkpoint};
    qsort(v, pins->count, sizeof *v, order_entries);
    *out = (struct scope_index){.v = v, .count = pins->count};
    return 0;
}

static uint64_t oldest_with_scope(const struct scope_index *index, uint64_t scope, uint64_t born)
{
    const struct scoped_checkpoint key = {.scope = scope, .checkpoint = born};
    size_t i = lower_bound(&key, index->v, index->count, sizeof key, order_entries);

    return i < index->count && index->v[i].scope == scope ? index->v[i].checkpoint : UINT64_MAX;
}

uint64_t scope_index_oldest(const struct scope_index *index, uint64_t scope, uint64_t born)
{
    return min_u64(oldest_with_scope(index, 0, born), oldest_with_scope(index, scope, born));
}
