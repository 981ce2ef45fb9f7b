/* Others may keep the hot type short permanently.  Each new volume there would then move while it is still tiny, and take a
 * slot of the cold type.  So a collection first fills the volumes that have moved. */
#include "master/assign/cold_assign.h"

#include "master/assign/assign.h"
#include "master/lookup/lookup.h"

uint8_t cold_assign_type(struct assigner *assigner, const struct collection_policy *p, struct volume_layout *hot,
                         const struct placement_filter *f)
{
    uint8_t cold_type;

    if (!cold_disk_type(p, &assigner->topology->disk_types, &cold_type) || volume_layout_reaches(hot, f) ||
        lookup_starting(assigner->lookups))
        return hot->disk_type;
    struct cold_pressure pressure = cold_pressure_of(assigner->policies, p);
    bool is_short = pressure.lacking_bytes > 0 || pressure.lacking_volumes > 0;
    bool is_ample = pressure.space.capacity_bytes == 0 || space_level_of(pressure.space) == SPACE_AMPLE;

    if (is_ample && !is_short)
        return hot->disk_type;
    struct volume_layout *cold =
        volume_layout_find(assigner->topology, bytes_str(p->collection), hot->placement, hot->ttl, cold_type);
    bool has_writable = cold != NULL && volume_layout_reaches(cold, f);

    if (has_writable && (pressure.lacking_bytes > 0 || hot->volume_count == 0))
        return cold_type;
    if (volume_growth_active(hot) || volume_growth_can_place(assigner->grower, hot->placement, hot->disk_type, f))
        return hot->disk_type;
    if (has_writable || volume_growth_can_place(assigner->grower, hot->placement, cold_type, f))
        return cold_type;
    return hot->volume_count > 0 ? hot->disk_type : cold_type; /* a cleaner needs a volume to use the reserve */
}
