/* Keeps the ranges in one array.  Those of a file have no order, and may overlap. */
#include "gateway/fs/mount/lost_writes.h"

#include "needle/array.h"
#include "needle/bytes.h"
#include "needle/order.h"

struct lost_range {
    uint64_t inode;
    uint64_t start, end;
    uint64_t version; /* of the inode, at some time after the loss; 0: unknown */
};

static uint32_t first_of(const struct lost_writes *l, uint64_t inode)
{
    return lower_bound_u64(l->v, sizeof *l->v, l->count, inode);
}

static bool is_at(const struct lost_writes *l, uint32_t i, uint64_t inode)
{
    return i < l->count && l->v[i].inode == inode;
}

/* Returns false if there are `limit` ranges already, or if memory has run out. */
static bool insert(struct lost_writes *l, uint32_t at, struct lost_range range, uint32_t limit)
{
    if (l->count >= limit || !ARRAY_RESERVE(l->v, l->cap, l->count + 1))
        return false;
    ARRAY_INSERT(l->v, l->count, at, range);
    return true;
}

void lost_writes_add(struct lost_writes *l, uint64_t inode, uint64_t start, uint64_t end)
{
    struct lost_range range = {.inode = inode, .start = start, .end = end};
    uint32_t after = first_of(l, inode + 1);
    bool is_first = after == 0 || !is_at(l, after - 1, inode);

    if (is_first) {
        if (!insert(l, after, range, LOST_RANGES_MAX))
            l->has_overflowed = true;
    } else if (!insert(l, after, range, LOST_RANGES_MAX / 2)) {
        range.start = min_u64(start, l->v[after - 1].start);
        range.end = max_u64(end, l->v[after - 1].end);
        l->v[after - 1] = range;
    }
}

static void drop_empty(struct lost_writes *l, uint64_t inode)
{
    uint32_t kept = first_of(l, inode), i;

    for (i = kept; is_at(l, i, inode); i++)
        if (l->v[i].start < l->v[i].end)
            l->v[kept++] = l->v[i];
    if (kept == i)
        return;
    memmove(l->v + kept, l->v + i, (l->count - i) * sizeof *l->v);
    l->count -= i - kept;
}

void lost_writes_remove(struct lost_writes *l, uint64_t inode, uint64_t start, uint64_t end)
{
    for (uint32_t i = first_of(l, inode); is_at(l, i, inode); i++) {
        struct lost_range tail = l->v[i];

        if (end <= l->v[i].start || start >= l->v[i].end)
            continue;
        tail.start = end;
        if (start <= l->v[i].start)
            l->v[i] = tail;
        else if (tail.start >= tail.end || insert(l, i + 1, tail, LOST_RANGES_MAX / 2))
            l->v[i].end = start;
    }
    drop_empty(l, inode);
}

void lost_writes_observe(struct lost_writes *l, uint64_t inode, uint64_t version, uint64_t emptied_version)
{
    for (uint32_t i = first_of(l, inode); is_at(l, i, inode); i++) {
        if (l->v[i].version == 0)
            l->v[i].version = version;
        else if (emptied_version > l->v[i].version)
            l->v[i].end = 0;
    }
    drop_empty(l, inode);
}

bool lost_writes_affect(const struct lost_writes *l, uint64_t inode)
{
    return l->has_overflowed || is_at(l, first_of(l, inode), inode);
}
