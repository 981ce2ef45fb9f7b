/* A sorted array of gaps, of bounded size. */
#include "gateway/map/gaps.h"

#include "gateway/map/merge.h"
#include "needle/array.h"
#include "needle/order.h"

#define GAPS_MAX 2048u
/* A gap that was used more recently stays.  A transaction that needs more gaps than fit would otherwise evict its own, and could
 * fetch the same blocks for ever. */
#define KEEP_MS 10000u

static int is_beyond_gap(const void *key, const void *gap)
{
    return lsm_compare(*(const struct bytes *)key, (*(struct lsm_gap *const *)gap)->to) >= 0;
}

/* The first gap that ends after the key, or the count. */
static uint32_t first_ending_after(const struct lsm_gaps *gaps, struct bytes key)
{
    return (uint32_t)lower_bound(&key, gaps->v, gaps->count, sizeof(struct lsm_gap *), is_beyond_gap);
}

struct lsm_gap *lsm_gaps_find(const struct lsm_gaps *gaps, struct bytes key)
{
    uint32_t i = first_ending_after(gaps, key);

    return i < gaps->count && lsm_compare(gaps->v[i]->from, key) <= 0 ? gaps->v[i] : NULL;
}

/* NULL if the gap is empty, or if memory runs out. */
static struct lsm_gap *copy_of(struct lsm_gap gap)
{
    struct lsm_gap *copy = lsm_compare(gap.from, gap.to) < 0 ? malloc(sizeof *copy + gap.from.n + gap.to.n) : NULL;

    if (copy == NULL)
        return NULL;
    char *keys = (char *)(copy + 1);
    *copy = gap;
    copy->from.p = memcpy(keys, gap.from.p, gap.from.n);
    copy->to.p = memcpy(keys + gap.from.n, gap.to.p, gap.to.n);
    return copy;
}

static void remove_at(struct lsm_gaps *gaps, uint32_t at)
{
    free(gaps->v[at]);
    ARRAY_REMOVE(gaps->v, gaps->count, at);
}

/* Takes the gap, which may be NULL. */
static void insert_at(struct lsm_gaps *gaps, uint32_t at, struct lsm_gap *gap)
{
    if (gap == NULL || gaps->count == GAPS_MAX || !ARRAY_RESERVE(gaps->v, gaps->cap, gaps->count + 1ull)) {
        free(gap);
        return;
    }
    ARRAY_INSERT(gaps->v, gaps->count, at, gap);
}

static void drop_unused(struct lsm_gaps *gaps, uint64_t now_ms)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < gaps->count; i++) {
        if (gaps->v[i]->used_ms + KEEP_MS > now_ms)
            gaps->v[kept++] = gaps->v[i];
        else
            free(gaps->v[i]);
    }
    gaps->count = kept;
}

void lsm_gaps_add(struct lsm_gaps *gaps, const struct lsm_gap *gap)
{
    struct lsm_gap joined = *gap;

    if (gaps->count == GAPS_MAX)
        drop_unused(gaps, gap->used_ms);
    uint32_t first = first_ending_after(gaps, gap->from), end = first;
    for (; end < gaps->count && lsm_compare(gaps->v[end]->from, gap->to) < 0; end++) {
        const struct lsm_gap *old = gaps->v[end];

        joined.from = lsm_compare(old->from, joined.from) < 0 ? old->from : joined.from;
        joined.to = lsm_compare(old->to, joined.to) > 0 ? old->to : joined.to;
        joined.record = max_u64(joined.record, old->record);
    }
    struct lsm_gap *copy = copy_of(joined);
    while (end > first)
        remove_at(gaps, --end);
    insert_at(gaps, first, copy);
}

void lsm_gaps_split(struct lsm_gaps *gaps, struct bytes key)
{
    uint32_t at = first_ending_after(gaps, key);
    struct lsm_bound after;

    if (at == gaps->count || lsm_compare(gaps->v[at]->from, key) > 0)
        return;
    const struct lsm_gap *old = gaps->v[at];
    lsm_bound_set_after(&after, key);
    struct lsm_gap *left = copy_of((struct lsm_gap){old->from, key, old->record, old->used_ms});
    struct lsm_gap *right = copy_of((struct lsm_gap){lsm_bound_get(&after), old->to, old->record, old->used_ms});
    remove_at(gaps, at);
    insert_at(gaps, at, right);
    insert_at(gaps, at, left);
}

void lsm_gaps_release(struct lsm_gaps *gaps)
{
    for (uint32_t i = 0; i < gaps->count; i++)
        free(gaps->v[i]);
    free(gaps->v);
    *gaps = (struct lsm_gaps){0};
}
