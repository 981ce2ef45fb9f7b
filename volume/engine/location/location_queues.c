/* The queues and the counters of the tenants of a data directory. */
#include "volume/engine/store_tenants.h"

#include "needle/check.h"
#include "net/client/timing.h"
#include "volume/engine/core/store_internal.h"

/* The data and the file system's log are each written, and then flushed from the device's cache. */
#define FLUSH_STEPS 4u

/* Sixteen small reads keep an array of twelve disks busy. */
static const struct fair_queue_options for_reads = {.window_min = 4u << 20, .window_max = 128u << 20, .delay_ms = FAIR_DELAY_MS};
/* A write waits for the batch before its own and for its replicas, and batches must be large to pay for their flushes.
 * -dirtyMB is the other limit. */
static const struct fair_queue_options for_uploads = {
    .window_min = 8u << 20, .window_max = 512u << 20, .delay_ms = 3 * FAIR_DELAY_MS};

int location_queues_init(struct disk_location *loc)
{
    int rc = tenant_load_new(&loc->tenants);

    if (rc != 0)
        return rc;
    disk_queue_init(&loc->read_queue, for_reads);
    for (size_t lane = 0; lane < WRITEBACK_LANES; lane++)
        disk_queue_init(&loc->upload_queues[lane], for_uploads);
    return 0;
}

void location_queues_drain(struct disk_location *loc)
{
    disk_queue_drain(&loc->read_queue);
    for (size_t lane = 0; lane < WRITEBACK_LANES; lane++)
        disk_queue_drain(&loc->upload_queues[lane]);
}

void location_queues_release(struct disk_location *loc)
{
    disk_queue_release(&loc->read_queue);
    for (size_t lane = 0; lane < WRITEBACK_LANES; lane++)
        disk_queue_release(&loc->upload_queues[lane]);
    tenant_load_free(loc->tenants);
}

uint32_t location_queued_uploads(struct disk_location *loc)
{
    uint32_t count = 0;

    for (size_t lane = 0; lane < WRITEBACK_LANES; lane++)
        count += disk_queue_waiting(&loc->upload_queues[lane]);
    return count;
}

struct tenant_load *store_tenant_load(struct store *s, uint32_t dir_index)
{
    CHECK(dir_index < s->location_count);
    return s->locations[dir_index]->tenants;
}

void store_count_load(struct store *s, uint32_t volume_id, const char *tenant, const struct tenant_counts *counts, uint64_t now_ms)
{
    const struct volume *v = store_find(s, volume_id);
    char name[TENANT_NAME_MAX];

    if (v == NULL)
        return;
    if (tenant == NULL)
        tenant = tenant_name(TENANT_COLLECTION, bytes_str(v->collection), name);
    tenant_load_add(v->location->tenants, tenant, counts, now_ms);
}

uint64_t volume_tenant_id(const struct volume *v)
{
    return ~tenant_id(v->collection); /* a collection may be called "repair" */
}

void store_wait_for_turn(struct store *s, uint32_t dir_index, const char *tenant, uint64_t bytes, uint32_t parts)
{
    uint64_t id = tenant_id(tenant);

    for (uint32_t i = 0; i < s->location_count; i++) {
        struct disk_location *loc = s->locations[i];

        if (loc->disk != store_disk_of(s, dir_index) || disk_monitor_hangs(loc->monitor))
            continue;
        disk_queue_pass(&loc->read_queue, id, bytes, parts);
        for (size_t lane = 0; lane < WRITEBACK_LANES; lane++)
            disk_queue_pass(&loc->upload_queues[lane], id, bytes, parts);
    }
}

bool store_has_backlog(struct store *s, uint32_t dir_index)
{
    struct disk_location *loc = s->locations[dir_index];

    return disk_queue_waiting(&loc->read_queue) > 0 || location_queued_uploads(loc) > 0;
}

/* Each step of a flush may wait in the device for as long as a read does.  Reads explain no longer wait than that, or a
 * hanging flush would go unnoticed beside them.  No client gives up before a silence of SILENCE_MS, so a short wait
 * needs no explanation. */
static bool waits_behind_reads(struct disk_location *loc, uint64_t began_ms, uint64_t since_ms)
{
    uint64_t stalled_ms = max_u64(began_ms, writeback_flushed_ms(loc->writeback));
    uint64_t explained_ms = FLUSH_STEPS * disk_queue_saturated_service_ms(&loc->read_queue, since_ms);

    return explained_ms > 0 && since_ms + SILENCE_MS < stalled_ms + explained_ms;
}

/* Without a backlog, a call that takes long has no excuse: one file may hang while the flushes of others return. */
bool store_writes_are_moving(struct store *s, uint32_t volume_id, uint64_t began_ms, uint64_t since_ms)
{
    const struct volume *v = store_find(s, volume_id);

    if (v == NULL || disk_monitor_hangs(v->location->monitor))
        return false;
    struct disk_location *loc = v->location;

    if (waits_behind_reads(loc, began_ms, since_ms))
        return true;
    if (writeback_flushed_ms(loc->writeback) < since_ms)
        return false;
    return !disk_monitor_has_old_call(loc->monitor) || location_queued_uploads(loc) > 0;
}

bool store_is_in_journal_dir(struct store *s, uint32_t volume_id)
{
    const struct volume *v = store_find(s, volume_id);

    return v != NULL && disk_type_is_journal(v->location->disk_type);
}
