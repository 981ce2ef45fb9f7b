/* Lets another part of the master end the repair delay of a volume.  This calls nothing in the planner, so the caller may be one on
 * which the planner depends. */
#include "master/repair/planner.h"
#include "master/repair/repair.h"

void repair_skip_delay(struct repair *r, uint32_t volume_id)
{
    struct work_item *item = id_table_find(&r->work_items, volume_id);

    if (item != NULL)
        item->held_ms = 0;
}
