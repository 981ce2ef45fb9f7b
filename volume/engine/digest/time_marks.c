/* Maintains a bounded table of marks that map append times to index entries. */
#include "volume/engine/digest/time_marks.h"

#include <float.h>
#include <string.h>

#include "needle/array.h"

static bool is_pinned(const struct time_mark *mark, const uint64_t *pinned_ns, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (mark[0].time_ns <= pinned_ns[i] && pinned_ns[i] < mark[1].time_ns)
            return true;
    return false;
}

/* Drops the mark that leaves the smallest gap, relative to the number of entries after the gap. The last mark is kept. */
static void thin_out(struct time_marks *m, uint64_t entry_count, const uint64_t *pinned_ns, size_t pinned_count)
{
    double least = DBL_MAX;
    uint32_t goes = 0;

    for (uint32_t i = 0; i + 1 < m->count; i++) {
        uint64_t from = i > 0 ? m->at[i - 1].row : 0, to = m->at[i + 1].row;
        double cost = (double)(to - from) / (double)(entry_count - to + 1);

        if (cost < least && !is_pinned(&m->at[i], pinned_ns, pinned_count)) {
            least = cost;
            goes = i;
        }
    }
    ARRAY_REMOVE(m->at, m->count, goes);
}

void time_marks_add(struct time_marks *m, struct time_mark mark, const uint64_t *pinned_ns, size_t pinned_count)
{
    if (mark.row == (m->count > 0 ? m->at[m->count - 1].row : 0))
        return;
    if (m->count == TIME_MARKS_MAX)
        thin_out(m, mark.row, pinned_ns, pinned_count);
    m->at[m->count++] = mark;
}

uint64_t time_marks_entry_after(const struct time_marks *m, uint64_t time_ns)
{
    uint64_t row = 0;

    for (uint32_t i = 0; i < m->count && m->at[i].time_ns <= time_ns; i++)
        row = m->at[i].row;
    return row;
}
