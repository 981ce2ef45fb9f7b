/* Keeps the last point before each loss of a journal. */
#include "cli/backup/point_holds.h"

#include "needle/array.h"
#include "needle/err.h"

struct journal_holds journal_holds_inherit(const struct point_holds *holds, uint64_t point, uint64_t journal_id)
{
    struct journal_holds h = {0};

    for (size_t i = 0; i < holds->count && h.count < JOURNAL_HOLDS_MAX; i++)
        if (holds->v[i].journal_id == journal_id)
            h.v[h.count++] = holds->v[i];
    if (h.count == 0)
        h.v[h.count++] = (struct point_hold){.journal_id = journal_id, .point = point, .lost = 0};
    return h;
}

uint32_t journal_holds_lost(const struct journal_holds *h)
{
    return h->count > 0 ? h->v[h->count - 1].lost : 0;
}

void journal_holds_add(struct journal_holds *h, struct point_hold result)
{
    while (h->count == JOURNAL_HOLDS_MAX || (h->count > 0 && journal_holds_lost(h) >= result.lost))
        h->count--;
    if (result.lost != 0)
        h->v[h->count++] = result;
}

int journal_holds_save(const struct journal_holds *h, struct point_holds *out)
{
    for (uint32_t i = 0; i < h->count; i++) {
        if (!ARRAY_RESERVE(out->v, out->cap, out->count + 1))
            return DFS_ENOMEM;
        out->v[out->count++] = h->v[i];
    }
    return 0;
}
