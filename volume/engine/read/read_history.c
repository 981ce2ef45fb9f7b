/* A set-associative table of recent reads.  With one entry for each hash value, two records that are read in turn could keep each
 * other out of the cache for ever. */
#include "volume/engine/read/read_history.h"

#include <string.h>

#include "needle/bytes.h"

#define CREDIT_MAX (4 * READ_HISTORY_EARNED)

/* Frees the first place of the set, and returns the entry that has left it: the one with this id, or else the oldest. */
static struct past_read take_entry(struct past_read *set, uint64_t id)
{
    size_t way = 0;

    while (way < READ_HISTORY_WAYS - 1 && set[way].id != id)
        way++;
    struct past_read entry = set[way];

    memmove(set + 1, set, way * sizeof *set);
    return entry;
}

static bool uses_cache(struct read_history *h, const struct past_read *before, uint64_t now_ms)
{
    if (now_ms >= h->credit_until_ms)
        h->credit = 0;
    if (before != NULL && before->loading_until_ms == 0) {
        h->credit = min_u64(h->credit + READ_HISTORY_EARNED, CREDIT_MAX);
        h->credit_until_ms = now_ms + READ_HISTORY_RECENT_MS;
        return true;
    }
    if (before != NULL && now_ms < before->loading_until_ms)
        return true;
    if (h->credit == 0)
        return false;
    h->credit--;
    return true;
}

bool read_history_add(struct read_history *h, uint64_t id, uint64_t now_ms)
{
    struct past_read *set = h->sets[id % READ_HISTORY_SETS];
    struct past_read before = take_entry(set, id);
    bool is_cached = uses_cache(h, before.id == id ? &before : NULL, now_ms);

    set[0] = (struct past_read){.id = id, .loading_until_ms = is_cached ? now_ms + READ_HISTORY_RECENT_MS : 0};
    return !is_cached;
}
