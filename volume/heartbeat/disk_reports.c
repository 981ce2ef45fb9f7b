/* Describes the data directories to the masters. */
#include "volume/heartbeat/disk_reports.h"

#include "net/grpc/pb_text.h"
#include "volume/engine/store_health.h"
#include "volume/engine/store_quarantine.h"
#include "volume/engine/store_space.h"
#include "volume/engine/store_speed.h"

static MasterPb__DiskState state_of(const struct location_info *loc)
{
    if (loc->offline)
        return MASTER_PB__DISK_STATE__DISK_MISSING;
    if (loc->disk.state != DISK_HEALTHY)
        return loc->disk.state == DISK_STALLED ? MASTER_PB__DISK_STATE__DISK_STALLED : MASTER_PB__DISK_STATE__DISK_FAILED;
    if (loc->read_only)
        return MASTER_PB__DISK_STATE__DISK_READ_ONLY;
    if (loc->low_space)
        return MASTER_PB__DISK_STATE__DISK_FULL;
    return loc->loading ? MASTER_PB__DISK_STATE__DISK_LOADING : MASTER_PB__DISK_STATE__DISK_OK;
}

/* A draining directory is not empty while a move is still removing its source files, unless the disk keeps it from that. */
static uint32_t volumes_of(const struct location_info *loc)
{
    return loc->volumes == 0 && loc->draining && loc->has_moves && loc->disk.state == DISK_HEALTHY ? 1 : loc->volumes;
}

static void put_latencies(MasterPb__DiskReport *r, struct disk_latencies latencies)
{
    r->reads = (MasterPb__DiskLatency)latencies.reads;
    r->flushes = (MasterPb__DiskLatency)latencies.flushes;
    r->rotational = latencies.flushes == DISK_LATENCY_SLOW;
}

static void put_auto_slots(MasterPb__DiskReport *r, struct auto_slots slots)
{
    r->slot_renewal_bytes = slots.renewal_bytes;
    r->renewed_slots = slots.renewed;
    r->assured_slots = slots.assured;
}

void disk_reports_fill(MasterPb__Heartbeat *m, struct store *s, uint64_t master_device,
                       const uint64_t garbage_bytes[STORE_LOCATIONS_MAX], struct disk_reports *storage)
{
    m->disks = storage->pointers;
    m->n_disks = 0;
    for (uint32_t i = 0; i < store_location_count(s); i++) {
        MasterPb__DiskReport *r = &storage->reports[i];
        struct location_info loc;

        store_location_info(s, i, &loc);
        if (!location_is_listed(&loc))
            continue;
        label_text(bytes_str(loc.dir), storage->paths[i], sizeof storage->paths[i]); /* a string must be valid UTF-8 */
        label_text(bytes_str(loc.dir_as_given), storage->paths_as_given[i], sizeof storage->paths_as_given[i]);
        master_pb__disk_report__init(r);
        r->number = i;
        r->device = store_disk_of(s, i);
        r->uuid = pb_text(loc.uuid != NULL && !loc.released ? loc.uuid : "");
        r->path = storage->paths[i];
        r->path_as_given = storage->paths_as_given[i];
        r->disk_type = pb_text(store_disk_type(s, i));
        r->state = state_of(&loc);
        r->volumes = volumes_of(&loc);
        r->max_volumes = loc.max_volumes;
        r->free_slots = loc.free_slots;
        put_auto_slots(r, store_auto_slots(s, i));
        r->space = store_space_of(s, i) + 1;
        r->total_bytes = loc.total_bytes;
        r->capacity_bytes = store_capacity_bytes(s, i);
        r->free_bytes = loc.free_bytes;
        r->trash_bytes = loc.trash_bytes;
        r->garbage_bytes = garbage_bytes[i];
        r->quarantine_bytes = loc.quarantine_bytes;
        r->redundant_bytes = loc.redundant_bytes;
        r->reserve_bytes = min_free_bytes(loc.min_free, loc.total_bytes);
        r->draining = loc.draining;
        r->unserved = loc.draining ? store_count_unserved(s, i) : 0;
        put_latencies(r, store_disk_latencies(s, i));
        r->holds_master = master_device != 0 && store_device_of(s, i) == master_device;
        m->disks[m->n_disks++] = r;
    }
}
