/* Compares the store's free space with what defragmentation may take. */
#include "gateway/journal/defrag_budget.h"

#include "gateway/journal/state.h"

/* A second copy that a pin keeps leaves this part of a disk free, however many journals make such copies. */
#define KEPT_FREE_DIVISOR 3u

bool journal_has_room_to_defragment(const struct journal *j, uint64_t live_bytes, bool is_inherited)
{
    uint64_t room_bytes = journal_room_bytes(j);

    if (room_bytes <= journal_margin_bytes(j) + journal_tail_limit_bytes(j))
        return false;
    if (!is_inherited && journal_pin_count(j) == 0)
        return true;
    return room_bytes > live_bytes && room_bytes > j->space.reported.smallest_disk_bytes / KEPT_FREE_DIVISOR;
}
