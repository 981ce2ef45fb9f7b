#include "gateway/tools/journal/empty_partition.h"

#include <inttypes.h>
#include <stdlib.h>

#include "gateway/map/partitions/partitions.h"
#include "gateway/tools/journal/needles.h"
#include "needle/err.h"

/* All partitions have the same label. */
int partition_create_empty(struct journal_admin *a, const char *service, uint32_t index)
{
    struct partition_name name = partition_name(service, index), other_name = partition_name(service, index != 0 ? 0 : 1);
    struct root_read other = {.name = other_name.text, .wants_manifest = true};
    struct journal_create create = {.name = name.text};
    struct bytes label;
    char *manifest = NULL;
    uint32_t count = 0;
    int rc = journal_admin_read(a, &other);

    create.kind = other.reg.kind;
    if (rc == 0 && ((rc = partitions_read_label(other.manifest, &count, NULL)) != 0 ||
                    (rc = map_manifest_label(other.manifest, &label)) != 0 ||
                    (rc = map_first_manifest(label, &manifest, &create.manifest.n)) != 0))
        journal_admin_fail(a, rc, "cannot create '%s': %s", name.text, dfs_err_text(rc));
    create.manifest.p = manifest;
    if (rc == 0 && index >= count)
        rc = journal_admin_fail(a, DFS_ENOTFOUND, "the service has only %" PRIu32 " partitions", count);
    if (rc == 0)
        rc = journal_admin_create(a, &create);
    free(manifest);
    root_read_release(&other);
    return rc == DFS_EEXIST ? 0 : rc;
}
