/* Quarantines the replicas of a returning disk that were rebuilt in its absence. */
#include "volume/engine/store/location_returned.h"

#include <string.h>

#include "volume/engine/core/store_internal.h"
#include "volume/engine/files/quarantine_files.h"
#include "volume/engine/files/volume_remove.h"
#include "volume/engine/location/location_names.h"

struct retirement {
    struct disk_location *loc;
    replica_succeeds_fn *succeeds;
    void *arg;
};

static int retire_if_replaced(const char *name, void *arg)
{
    const struct retirement *r = arg;
    struct bytes base, collection;
    struct volume_info served;
    struct volume *v;
    uint32_t id;

    if (!name_strip_suffix(bytes_str(name), ".dat", &base) || volume_base_parse(base, &collection, &id) != 0)
        return 0;
    if (!store_volume_info(r->loc->store, id, &served) || !bytes_eq(collection, bytes_str(served.collection)) ||
        !r->succeeds(id, r->arg))
        return 0;
    int rc = volume_new(r->loc, id, collection, &v);
    if (rc != 0)
        return rc;
    rc = volume_quarantine_files(v);
    volume_unref(v);
    return rc;
}

static bool is_copy_of_served_dir(const struct disk_location *loc)
{
    for (uint32_t i = 0; i < loc->store->location_count; i++) {
        const struct disk_location *other = loc->store->locations[i];

        if (!disk_location_is_released(other) && strcmp(other->uuid, loc->uuid) == 0)
            return true;
    }
    return false;
}

void store_dir_retire_replaced(struct store *s, const struct dir_spec *spec, const char *cluster_id, replica_succeeds_fn *succeeds,
                               void *arg)
{
    struct retirement r = {.succeeds = succeeds, .arg = arg};
    char why[DIR_WHY_MAX];

    if (disk_location_open(s, spec, &r.loc, why) != 0)
        return;
    if (!r.loc->read_only && cluster_id[0] != '\0' && strcmp(r.loc->cluster.id, cluster_id) == 0 && !is_copy_of_served_dir(r.loc))
        (void)disk_list(r.loc->dir, retire_if_replaced, &r);
    store_dir_discard(r.loc);
}
