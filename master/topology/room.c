/* Derives the room of file systems from their reports, adds it up for each server, and packs replicas into that. */
#include "master/topology/room.h"

#include <math.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "master/topology/packing.h"
#include "master/topology/placement.h"
#include "needle/check.h"
#include "net/cluster/space_floor.h"

/* Cleaners may write until a quarter of the reserve is left (location_reserve.c), and plan with a margin. */
#define CLEANING_RESERVE_EIGHTHS 3u
/* A copy needs a margin for its index and for concurrent writes: the lesser of these parts of it and of its disk. */
#define MARGIN_COPY_DIVISOR      8u
#define MARGIN_DISK_DIVISOR      32u
/* A capacity of 0 means that there is no disk, so one that other programs have filled keeps this much. */
#define CAPACITY_BYTES_MIN       1024u
#define REQUEST_MS               5000u
/* Gateways write needles of about this size, and a server counts as full from the first one that does not fit. */
#define GATEWAY_NEEDLE_BYTES     ((uint64_t)1 << 20)

static uint64_t excess(uint64_t bytes, uint64_t limit_bytes)
{
    return bytes - min_u64(bytes, limit_bytes);
}

/* ---- a file system ---- */

static uint64_t reserve_of(const struct disk_report *d, bool keeps_floor)
{
    return keeps_floor ? max_u64(d->reserve_bytes, space_floor_bytes(d->total_bytes)) : d->reserve_bytes;
}

static uint64_t capacity_above(const struct disk_report *d, uint64_t reserve_bytes)
{
    uint64_t least_bytes = min_u64(excess(d->total_bytes, reserve_bytes), CAPACITY_BYTES_MIN);

    return max_u64(excess(d->capacity_bytes, reserve_bytes), least_bytes);
}

uint64_t room_releasable_bytes(const struct data_node *n, const struct disk_report *d)
{
    uint64_t bytes = 0;

    if (d == NULL)
        return 0;
    for (uint32_t i = 0; i < n->disk_count; i++)
        if (n->disks[i].space == d->space)
            bytes += n->disks[i].garbage_bytes + n->disks[i].redundant_bytes;
    return min_u64(bytes, excess(d->capacity_bytes, d->free_bytes));
}

struct collection_room room_of_disk(const struct data_node *n, const struct disk_report *d, bool keeps_floor)
{
    uint64_t reserve_bytes = reserve_of(d, keeps_floor);
    uint64_t releasable_bytes = room_releasable_bytes(n, d);
    uint64_t prompt_bytes = d->free_bytes;

    for (uint32_t i = 0; i < n->disk_count; i++)
        if (n->disks[i].space == d->space)
            prompt_bytes += n->disks[i].trash_bytes;
    struct collection_room room = {
        .free_bytes = excess(d->free_bytes, reserve_bytes),
        .room_bytes = excess(min_u64(prompt_bytes, d->capacity_bytes), reserve_bytes),
        .usable_bytes = excess(min_u64(prompt_bytes + releasable_bytes, d->capacity_bytes), reserve_bytes),
        .cleaning_bytes = excess(d->free_bytes, reserve_bytes / 8 * CLEANING_RESERVE_EIGHTHS),
        .capacity_bytes = capacity_above(d, reserve_bytes),
        .smallest_disk_bytes = max_u64(d->capacity_bytes, min_u64(d->total_bytes, CAPACITY_BYTES_MIN)),
    };

    if (d->state == DISK_REPORT_FULL) { /* it resumes only somewhat above its reserve */
        room.usable_bytes = excess(room.usable_bytes, room.room_bytes);
        room.free_bytes = room.room_bytes = 0;
    }
    return room;
}

/* ---- a server ---- */

static bool is_open_to(const struct disk_report *d, uint8_t disk_type)
{
    bool works = d->state == DISK_REPORT_OK || d->state == DISK_REPORT_LOADING || d->state == DISK_REPORT_FULL;

    return works && d->total_bytes != 0 && !d->draining && disk_type_suits(d->disk_type, disk_type);
}

/* Directories that share their free space count once. */
static bool adds_space(const struct data_node *n, const struct disk_report *d, uint8_t disk_type)
{
    for (const struct disk_report *earlier = n->disks; earlier < d; earlier++)
        if (earlier->space == d->space && is_open_to(earlier, disk_type))
            return false;
    return is_open_to(d, disk_type);
}

static void add_room(struct collection_room *sum, struct collection_room room)
{
    sum->free_bytes += room.free_bytes;
    sum->room_bytes += room.room_bytes;
    sum->usable_bytes += room.usable_bytes;
    sum->cleaning_bytes += room.cleaning_bytes;
    sum->capacity_bytes += room.capacity_bytes;
    if (sum->smallest_disk_bytes == 0 || room.smallest_disk_bytes < sum->smallest_disk_bytes)
        sum->smallest_disk_bytes = room.smallest_disk_bytes;
}

struct collection_room room_of_node(const struct data_node *n, uint8_t disk_type, bool keeps_floor)
{
    struct collection_room sum = {0};

    if (n->disk_count == 0) {
        struct disk_report all = disk_report_of_sums(n, disk_type);

        return room_of_disk(n, &all, keeps_floor);
    }
    for (uint32_t i = 0; i < n->disk_count; i++)
        if (adds_space(n, &n->disks[i], disk_type))
            add_room(&sum, room_of_disk(n, &n->disks[i], keeps_floor));
    return sum;
}

static uint64_t garbage_bytes(const struct data_node *n, uint8_t disk_type)
{
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < n->disk_count; i++)
        if (is_open_to(&n->disks[i], disk_type))
            bytes += n->disks[i].garbage_bytes;
    return bytes;
}

/* At most so much fits into its free slots and its volumes, beside what their garbage and the quarantine give back. */
static double slot_bytes(const struct topology *t, const struct data_node *n, uint8_t disk_type)
{
    struct node_disks disks = data_node_disks(n, disk_type);
    double limit_bytes = (double)t->size_limit_bytes;
    uint64_t used_bytes = min_u64(disks.stored_bytes, disks.weight_bytes + garbage_bytes(n, disk_type)); /* no holes */
    double unfilled_bytes = fmax(0, (double)disks.volume_count * limit_bytes - (double)used_bytes);

    if (!n->up || n->loading)
        return INFINITY;
    return unfilled_bytes + (double)excess(disks.max_volumes, disks.volume_count) * limit_bytes;
}

/* ---- a placement ---- */

struct server_room {
    const struct data_node *node;
    struct collection_room room;
    struct packing_bin bin;
};

struct servers {
    struct server_room *all;
    struct packing_bin *bins; /* scratch */
    uint32_t count;
};

#define FIGURE(name) offsetof(struct collection_room, name)

/* Gateways delete their trash for lack of room, which neither maintenance nor a restart may cause. */
static bool is_counted(const struct data_node *n, const struct room_query *q)
{
    if (n->draining || !data_node_supports(n, q->role))
        return false;
    return n->up || (n->away && n->last_heartbeat_ms >= q->heard_since_ms);
}

static int compare_locations(const void *a, const void *b)
{
    const struct server_room *x = a, *y = b;
    int order = strcmp(x->node->data_center, y->node->data_center);

    return order != 0 ? order : strcmp(x->node->rack, y->node->rack);
}

static void list_servers(const struct topology *t, const struct room_query *q, struct servers *s)
{
    TOPOLOGY_FOREACH_NODE (n, t) {
        struct collection_room room = room_of_node(n, q->disk_type, q->role != COLLECTION_USER);

        if (!is_counted(n, q) || room.smallest_disk_bytes == 0)
            continue;
        double slotted_bytes = slot_bytes(t, n, q->disk_type);

        if (!q->ignores_slots && slotted_bytes < (double)room.room_bytes)
            room.usable_bytes -= excess(room.room_bytes, (uint64_t)slotted_bytes);
        if (q->role != COLLECTION_USER)
            room.usable_bytes = excess(room.usable_bytes, GATEWAY_NEEDLE_BYTES);
        s->all[s->count++] = (struct server_room){.node = n, .room = room};
    }
    qsort(s->all, s->count, sizeof *s->all, compare_locations);
    for (uint32_t i = 1; i < s->count; i++) {
        const struct server_room *previous = &s->all[i - 1];
        struct server_room *next = &s->all[i];

        next->bin.data_center = previous->bin.data_center + !placement_same_data_center(previous->node, next->node);
        next->bin.rack = previous->bin.rack + !placement_same_rack(previous->node, next->node);
    }
}

static uint64_t pack(const struct servers *s, struct replica_placement rp, size_t figure)
{
    for (uint32_t i = 0; i < s->count; i++) {
        uint64_t bytes;

        memcpy(&bytes, (const char *)&s->all[i].room + figure, sizeof bytes);
        s->bins[i] = s->all[i].bin;
        s->bins[i].bytes = (double)bytes;
    }
    return packing_bytes(rp, s->bins, s->count);
}

/* Leaves out the fewest replicas, down to `least`, with which that figure is not 0.  Returns rp if nothing helps. */
static struct replica_placement degrade(const struct servers *s, struct replica_placement rp, uint32_t least, size_t figure)
{
    for (uint32_t replicas = replica_placement_copies(rp); replicas >= least; replicas--) {
        for (uint8_t x = 0; x <= rp.other_data_centers; x++) {
            for (uint8_t y = 0; y <= rp.other_racks && 1u + x + y <= replicas; y++) {
                struct replica_placement part = {x, y, (uint8_t)(replicas - 1 - x - y)};

                if (part.same_rack <= rp.same_rack && pack(s, part, figure) > 0)
                    return part;
            }
        }
    }
    return rp;
}

/* Whether a volume on one of the servers can also have a replica on the other. */
static bool may_share_volume(struct replica_placement rp, const struct packing_bin *a, const struct packing_bin *b)
{
    return rp.other_data_centers > 0 || (rp.other_racks > 0 && a->data_center == b->data_center) || a->rack == b->rack;
}

/* A rack or a data center with too few servers for the placement gets no volumes, not even degraded ones. */
static void drop_unusable(struct servers *s, struct replica_placement rp)
{
    uint32_t kept = 0, first = 0;

    for (uint32_t end = 1; end <= s->count; end++) {
        if (end < s->count && may_share_volume(rp, &s->all[first].bin, &s->all[end].bin))
            continue;
        struct servers domain = {s->all + first, s->bins, end - first};

        if (pack(&domain, rp, FIGURE(capacity_bytes)) > 0) {
            memmove(s->all + kept, domain.all, domain.count * sizeof *s->all);
            kept += domain.count;
        }
        first = end;
    }
    if (kept > 0) /* else the reserves take the whole disks */
        s->count = kept;
}

/* A lack of servers must not look like a lack of space, so the figures are those of the replicas that have servers. */
static struct collection_room pack_all(struct servers *s, const struct room_query *q)
{
    uint32_t required = min_replicas_required(q->min_replicas, replica_placement_copies(q->placement));
    struct replica_placement rp = degrade(s, q->placement, 1, FIGURE(capacity_bytes));

    CHECK(required >= 1);
    drop_unusable(s, rp);
    rp = degrade(s, rp, required, FIGURE(room_bytes));
    struct collection_room room = {
        .free_bytes = pack(s, rp, FIGURE(free_bytes)),
        .room_bytes = pack(s, rp, FIGURE(room_bytes)),
        .usable_bytes = pack(s, rp, FIGURE(usable_bytes)),
        .cleaning_bytes = pack(s, rp, FIGURE(cleaning_bytes)),
        .capacity_bytes = pack(s, rp, FIGURE(capacity_bytes)),
        .smallest_disk_bytes = PACKING_BYTES_MAX,
    };

    if (room.room_bytes == 0 && replica_placement_copies(rp) < required)
        return (struct collection_room){0};
    room.free_bytes = min_u64(room.free_bytes, room.usable_bytes);
    for (uint32_t i = 0; i < s->count; i++)
        room.smallest_disk_bytes = min_u64(room.smallest_disk_bytes, s->all[i].room.smallest_disk_bytes);
    return room;
}

struct collection_room room_of_placement(const struct topology *t, const struct room_query *q)
{
    struct collection_room room = {0};
    struct servers s = {0};

    s.all = calloc(t->node_count + 1, sizeof *s.all);
    s.bins = calloc(t->node_count + 1, sizeof *s.bins);
    if (s.all != NULL && s.bins != NULL)
        list_servers(t, q, &s);
    if (s.count > 0)
        room = pack_all(&s, q);
    free(s.all);
    free(s.bins);
    return room;
}

/* ---- claims ---- */

double room_needed_bytes(const struct disk_report *d, struct room_claim claim)
{
    double margin_bytes = (double)claim.bytes / MARGIN_COPY_DIVISOR;

    if (d == NULL || d->total_bytes == 0)
        return (double)claim.bytes + margin_bytes;
    uint64_t reserve_bytes = reserve_of(d, claim.keeps_floor);
    double capacity_bytes = (double)capacity_above(d, reserve_bytes);

    margin_bytes = fmin(margin_bytes, capacity_bytes / MARGIN_DISK_DIVISOR);
    if (d->disk_type != DISK_TYPE_JOURNAL) /* when that is full, clients use the data directories */
        margin_bytes = fmax(margin_bytes, claim.clients_share * capacity_bytes);
    return (double)claim.bytes + margin_bytes + (double)(reserve_bytes - d->reserve_bytes);
}

void room_request(struct node_uuid *dir, double room_bytes, uint64_t now_ms)
{
    uint64_t bytes = (uint64_t)fmin(fmax(room_bytes, 0), (double)PACKING_BYTES_MAX) + 1;

    if (bytes < room_requested_bytes(dir, now_ms) && !dir->request_keeps_undo)
        return;
    dir->requested_bytes = bytes;
    dir->requested_ms = now_ms;
    dir->request_keeps_undo = false;
}

static void request_share(struct data_node *n, uint32_t index, uint8_t disk_type, double share, uint64_t now_ms)
{
    const struct disk_report *d = data_node_disk(n, index);
    struct node_uuid *dir = &n->uuids[index];

    if (d == NULL || !is_open_to(d, disk_type) || (room_requested_bytes(dir, now_ms) != 0 && !dir->request_keeps_undo))
        return;
    double released_bytes = share * (double)room_releasable_bytes(n, d);

    if (released_bytes < 1)
        return;
    dir->requested_bytes = 0;
    room_request(dir, (double)room_of_disk(n, d, false).room_bytes + released_bytes, now_ms);
    dir->request_keeps_undo = true;
}

void room_request_for_clone(struct topology *t, const struct room_query *q, uint64_t bytes, uint64_t now_ms)
{
    struct collection_room room = room_of_placement(t, q);
    double share = fmin(1, (double)bytes / ((double)excess(room.usable_bytes, room.room_bytes) + 1));

    TOPOLOGY_FOREACH_NODE (n, t)
        for (uint32_t i = 0; n->up && is_counted(n, q) && i < n->uuid_count; i++)
            request_share(n, i, q->disk_type, share, now_ms);
}

uint64_t room_requested_bytes(const struct node_uuid *dir, uint64_t now_ms)
{
    return now_ms < dir->requested_ms + REQUEST_MS ? dir->requested_bytes : 0;
}
