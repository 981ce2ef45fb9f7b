/* Compares the store's free space with what defragmentation may take. */
#include "gateway/journal/defrag_budget.h"

#include "gateway/journal/space.h"

bool journal_has_room_to_defragment(const struct journal *j, uint64_t live_bytes, bool is_inherited)
{
    struct space_state space = journal_space_state(j);
    enum space_level level = space_level_of(space);

    if (level == SPACE_SCARCE || space.room_bytes <= journal_margin_bytes(j) + journal_tail_limit_bytes(j))
        return false;
    if (!is_inherited && journal_pin_count(j) == 0)
        return true;
    return level == SPACE_AMPLE && space.room_bytes > live_bytes;
}
