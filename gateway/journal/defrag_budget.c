/* Compares the store's free space with what defragmentation may take. */
#include "gateway/journal/defrag_budget.h"

#include "gateway/journal/space.h"
#include "net/cluster/space_floor.h"

bool journal_has_room_to_defragment(const struct journal *j, uint64_t live_bytes, bool is_inherited)
{
    struct collection_room room = journal_collection_room(j);

    return journal_may_defragment_in(j, &room, live_bytes, is_inherited);
}

bool journal_may_defragment_in(const struct journal *j, const struct collection_room *room, uint64_t live_bytes, bool is_inherited)
{
    struct space_state space = space_state_of_room(*room);
    uint64_t margin_bytes = space_margin_bytes(room->smallest_disk_bytes);
    enum space_level level = space_level_of(space);

    if (level == SPACE_SCARCE || space.room_bytes <= margin_bytes + journal_tail_limit_bytes(j))
        return false;
    if (!is_inherited && journal_pin_count(j) == 0)
        return true;
    return level == SPACE_AMPLE && space.room_bytes > live_bytes;
}
