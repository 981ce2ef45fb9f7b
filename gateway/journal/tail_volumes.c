/* Collects the volumes of a root's record ranges. */
#include "gateway/journal/tail_volumes.h"

#include <stdlib.h>

#include "gateway/journal/root.h"
#include "needle/err.h"

static bool contains(const uint32_t *volumes, uint32_t count, uint32_t volume_id)
{
    for (uint32_t i = 0; i < count; i++)
        if (volumes[i] == volume_id)
            return true;
    return false;
}

int journal_tail_volumes(struct bytes root_needle, uint32_t **volumes, uint32_t *count)
{
    struct journal_root root;
    uint32_t found = 0;
    int rc = journal_root_decode(root_needle, &root);

    if (rc != 0)
        return rc;
    uint32_t *ids = calloc(root.range_count + 1, sizeof *ids);

    for (uint32_t i = 0; ids != NULL && i < root.range_count; i++) {
        const struct root_range *range = &root.ranges[i];

        if (range->kind != RANGE_BLOBS && !contains(ids, found, range->first.volume_id))
            ids[found++] = range->first.volume_id;
    }
    journal_root_release(&root);
    if (ids == NULL)
        return DFS_ENOMEM;
    *volumes = ids;
    *count = found;
    return 0;
}
