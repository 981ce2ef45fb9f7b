/* Stores the reports of a volume server's data directories. */
#include "master/topology/disk_report.h"

#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "net/cluster/uuid.h"
#include "net/health/findings.h"
#include "net/pb/master.pb-c.h"

/* Returns the size that holds the path as label_text() writes it, in which a byte takes up to three. */
static size_t path_capacity(const char *path)
{
    return min_u64(3 * strlen(path) + 16, DISK_REPORT_PATH_MAX + 1);
}

/* Writes the path at *space, and advances that. */
static const char *keep_path(char **space, const char *path)
{
    char *kept = *space;

    label_text(bytes_str(path), kept, path_capacity(path));
    *space += path_capacity(path);
    return kept;
}

static enum disk_latency latency_of(MasterPb__DiskLatency reported)
{
    return (uint32_t)reported <= DISK_LATENCY_SLOW ? (enum disk_latency)reported : DISK_LATENCY_UNKNOWN;
}

/* A server measures its capacity only every few seconds.  This leaves out the shards. */
static uint64_t least_capacity_bytes(const struct data_node *n, const struct disk_report *d)
{
    unsigned __int128 bytes = d->free_bytes;

    for (const struct disk_report *o = n->disks; o < n->disks + n->disk_count; o++) {
        if (o->space != d->space)
            continue;
        bytes += (unsigned __int128)o->trash_bytes + o->garbage_bytes + o->quarantine_bytes;
        if (o->number < n->uuid_count)
            bytes += n->uuids[o->number].weight_bytes;
    }
    return bytes < d->total_bytes ? (uint64_t)bytes : d->total_bytes;
}

void data_node_set_disks(struct data_node *n, struct disk_types *types, MasterPb__DiskReport *const *reports, size_t count)
{
    size_t kept = min_u64(count, DATA_NODE_UUIDS_MAX), bytes = kept * sizeof *n->disks;
    char *space;

    for (size_t i = 0; i < kept; i++)
        bytes += path_capacity(reports[i]->path) + path_capacity(reports[i]->path_as_given);
    free(n->disks);
    n->disks = kept > 0 ? malloc(bytes) : NULL;
    n->disk_count = n->disks != NULL ? (uint32_t)kept : 0;
    if (n->disks == NULL)
        return;
    space = (char *)(n->disks + kept);
    for (size_t i = 0; i < kept; i++) {
        const MasterPb__DiskReport *r = reports[i];

        n->disks[i] = (struct disk_report){
            .number = r->number,
            .device = r->device,
            .space = r->space != 0 ? r->space - 1 : r->device,
            .disk_type = disk_types_add(types, r->disk_type),
            .state = (enum disk_report_state)min_u64((uint32_t)r->state, DISK_REPORT_UNKNOWN),
            .volumes = r->volumes,
            .max_volumes = r->max_volumes,
            .free_slots = r->free_slots,
            .renewed_slots = r->renewed_slots,
            .assured_slots = r->assured_slots,
            .slot_renewal_bytes = min_u64(r->slot_renewal_bytes, r->total_bytes),
            .total_bytes = r->total_bytes,
            .capacity_bytes = r->capacity_bytes,
            .free_bytes = min_u64(r->free_bytes, r->total_bytes),
            .trash_bytes = min_u64(r->trash_bytes, r->total_bytes),
            .garbage_bytes = min_u64(r->garbage_bytes, r->total_bytes),
            .quarantine_bytes = min_u64(r->quarantine_bytes, r->total_bytes),
            .redundant_bytes = min_u64(r->redundant_bytes, r->total_bytes),
            .reserve_bytes = r->reserve_bytes,
            .draining = r->draining != 0,
            .holds_master = r->holds_master != 0,
            .latencies.reads = latency_of(r->reads),
            .latencies.flushes = r->rotational ? DISK_LATENCY_SLOW : latency_of(r->flushes),
            .unserved = r->unserved,
        };
        if (uuid_is_text(bytes_str(r->uuid)))
            memcpy(n->disks[i].uuid, r->uuid, sizeof n->disks[i].uuid);
        n->disks[i].path = keep_path(&space, r->path);
        n->disks[i].path_as_given = keep_path(&space, r->path_as_given);
    }
    for (size_t i = 0; i < kept; i++)
        n->disks[i].capacity_bytes = max_u64(n->disks[i].capacity_bytes, least_capacity_bytes(n, &n->disks[i]));
}

struct disk_report disk_report_of_sums(const struct data_node *n, uint8_t disk_type)
{
    struct node_disks disks = data_node_disks(n, disk_type);
    uint64_t used_bytes = disks.total_bytes - min_u64(disks.total_bytes, disks.free_bytes);
    uint64_t foreign_bytes = used_bytes - min_u64(used_bytes, disks.stored_bytes);

    return (struct disk_report){
        .total_bytes = disks.total_bytes, .free_bytes = disks.free_bytes, .capacity_bytes = disks.total_bytes - foreign_bytes};
}

const struct disk_report *data_node_disk(const struct data_node *n, uint32_t number)
{
    if (number < n->disk_count && n->disks[number].number == number)
        return &n->disks[number];
    for (uint32_t i = 0; i < n->disk_count; i++)
        if (n->disks[i].number == number)
            return &n->disks[i];
    return NULL;
}

const struct disk_report *data_node_disk_by_uuid(const struct data_node *n, const char *uuid)
{
    for (uint32_t i = 0; uuid[0] != '\0' && i < n->disk_count; i++)
        if (strcmp(n->disks[i].uuid, uuid) == 0)
            return &n->disks[i];
    return NULL;
}

static bool is_in_service(const struct disk_report *d)
{
    return d->state != DISK_REPORT_STALLED && d->state != DISK_REPORT_FAILED && d->state != DISK_REPORT_MISSING;
}

uint64_t data_node_available_on(const struct data_node *n, const struct disk_report *d)
{
    uint64_t trash_bytes = 0;

    if (d->draining || n->draining || !is_in_service(d) || d->disk_type == DISK_TYPE_JOURNAL)
        return 0;
    for (const struct disk_report *o = n->disks; o < n->disks + n->disk_count; o++)
        trash_bytes += o->space == d->space ? o->trash_bytes : 0;
    return space_available(d->free_bytes, trash_bytes, d->reserve_bytes, d->state == DISK_REPORT_FULL);
}

struct node_space data_node_space(const struct data_node *n)
{
    struct node_space sum = {0};

    if (n->disk_count == 0)
        return (struct node_space){n->disk_total_bytes, n->disk_free_bytes, n->draining ? 0 : n->disk_free_bytes};
    for (const struct disk_report *d = n->disks; d < n->disks + n->disk_count; d++) {
        const struct disk_report *first = n->disks, *open = d;

        while (first < d && (first->space != d->space || first->total_bytes == 0 || first->disk_type == DISK_TYPE_JOURNAL))
            first++;
        if (first != d || d->disk_type == DISK_TYPE_JOURNAL)
            continue;
        while (open < n->disks + n->disk_count && (open->space != d->space || open->draining || !is_in_service(open)))
            open++;
        sum.total_bytes += max_u64(d->total_bytes, d->capacity_bytes); /* a dataset's size leaves out the others */
        sum.free_bytes += d->free_bytes;
        sum.available_bytes += open < n->disks + n->disk_count ? data_node_available_on(n, open) : 0;
    }
    return sum;
}

bool data_node_same_device(const struct data_node *n, uint32_t a, uint32_t b)
{
    const struct disk_report *x = data_node_disk(n, a), *y = data_node_disk(n, b);

    return a == b || (x != NULL && y != NULL && x->device == y->device);
}

bool data_node_same_space(const struct data_node *n, uint32_t a, uint32_t b)
{
    const struct disk_report *x = data_node_disk(n, a), *y = data_node_disk(n, b);

    return a == b || (x != NULL && y != NULL && x->space == y->space);
}

static uint64_t further_slots(const struct disk_report *d, bool is_renewed)
{
    uint64_t slots = is_renewed ? d->renewed_slots : d->assured_slots;

    return slots - min_u64(slots, d->free_slots);
}

uint64_t disk_report_trial_slots(const struct disk_report *d, uint64_t taken_bytes)
{
    return d->free_slots + further_slots(d, taken_bytes < d->slot_renewal_bytes);
}

uint64_t data_node_trial_slots(const struct data_node *n, uint8_t disk_type, uint64_t taken_bytes)
{
    uint64_t free_slots = data_node_free_slots_on(n, disk_type);
    uint64_t renewed = 0, assured = 0, spaces = 0;
    double renewal_bytes = 0;

    for (const struct disk_report *d = n->disks; free_slots > 0 && d < n->disks + n->disk_count; d++) {
        uint64_t space = (uint64_t)1 << d->space % DATA_NODE_UUIDS_MAX;

        if (!disk_type_suits(d->disk_type, disk_type))
            continue;
        renewed += further_slots(d, d->slot_renewal_bytes > 0);
        assured += further_slots(d, false);
        if ((spaces & space) == 0)
            renewal_bytes += (double)d->slot_renewal_bytes;
        spaces |= space;
    }
    return free_slots + ((double)taken_bytes < renewal_bytes ? renewed : assured);
}
