/* The planner's table of servers, their free space, and the detection of mass failures. */
#include "master/repair/repair_nodes.h"

#include <math.h>
#include <search.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "master/topology/disk_report.h"
#include "master/topology/placement.h"
#include "needle/array.h"
#include "needle/order.h"

#define MASS_SERVERS_MIN 3u
#define RACKS_LOOKED_AT_MAX 32u
/* A running copy is assumed to be ahead of the reported space by this part of the capacity, up to a limit. */
#define LAG_DISK_DIVISOR 16u
#define LAG_BYTES_MAX ((uint64_t)1 << 30)

struct repair_node *repair_nodes_find(const struct repair_nodes *ds, const char *url)
{
    struct repair_node **found = tfind(url, &ds->by_url, order_by_text);

    return found != NULL ? *found : NULL;
}

struct repair_node *repair_nodes_at(struct repair_nodes *ds, const char *url)
{
    struct repair_node *node = repair_nodes_find(ds, url);

    if (node != NULL)
        return node;
    if (ARRAY_RESERVE(ds->all, ds->cap, ds->count + 1) && ARRAY_RESERVE(ds->choice, ds->choice_cap, ds->count + 1))
        node = calloc(1, sizeof *node);
    if (node == NULL)
        return NULL;
    snprintf(node->url, sizeof node->url, "%s", url);
    if (tsearch(node, &ds->by_url, order_by_text) == NULL) {
        free(node);
        return NULL;
    }
    ds->all[ds->count++] = node;
    return node;
}

static bool reserve_dirs(struct repair_node *node, uint32_t count)
{
    if (count <= node->dir_count)
        return true;
    struct repair_dir *dirs = reallocarray(node->dirs, count, sizeof *dirs);

    if (dirs == NULL)
        return false;
    memset(dirs + node->dir_count, 0, (count - node->dir_count) * sizeof *dirs);
    node->dirs = dirs;
    node->dir_count = count;
    return true;
}

struct repair_node *repair_nodes_of(struct repair_nodes *ds, struct data_node *n)
{
    struct repair_node *node = n->repair_node == NULL ? repair_nodes_at(ds, n->url) : NULL;

    if (node != NULL && reserve_dirs(node, n->uuid_count)) {
        node->node = n;
        n->repair_node = node;
    }
    return n->repair_node;
}

bool repair_nodes_follow_uuids(const struct data_node *n)
{
    return n->repair_node == NULL || reserve_dirs(n->repair_node, n->uuid_count);
}

static void free_node(void *node)
{
    struct repair_node *repair_node = node;

    free(repair_node->dirs);
    free(repair_node);
}

void repair_nodes_release(struct repair_nodes *ds)
{
    for (uint32_t i = 0; i < ds->count; i++)
        if (ds->all[i]->node != NULL)
            ds->all[i]->node->repair_node = NULL;
    tdestroy(ds->by_url, free_node);
    free(ds->all);
    free(ds->choice);
    *ds = (struct repair_nodes){0};
}

/* ---- room ---- */

bool repair_node_is_up(const struct repair_node *node)
{
    return node->node != NULL && node->node->up;
}

void promises_add(struct promises *p, uint8_t disk_type, int64_t bytes, uint32_t slots)
{
    struct promise *share = disk_type == DISK_TYPE_ANY ? &p->any : &p->by_type[disk_type];

    share->bytes += bytes;
    share->slots += slots;
    if (disk_type == DISK_TYPE_JOURNAL)
        return;
    p->all.bytes += bytes;
    p->all.slots += slots;
}

static struct promise promises_on(const struct promises *p, uint8_t disk_type)
{
    if (disk_type == DISK_TYPE_ANY)
        return p->all;
    if (disk_type == DISK_TYPE_JOURNAL)
        return p->by_type[disk_type];
    return (struct promise){p->any.bytes + p->by_type[disk_type].bytes, p->any.slots + p->by_type[disk_type].slots};
}

double repair_node_capacity(const struct repair_node *node, uint8_t disk_type)
{
    struct node_disks disks = data_node_disks(node->node, disk_type);
    double bytes = (double)disks.weight_bytes + (double)disks.free_bytes + 1;

    for (uint32_t i = 0; i < node->node->disk_count; i++) {
        const struct disk_report *disk = &node->node->disks[i];

        if (!disk->draining && disk_type_suits(disk->disk_type, disk_type))
            bytes += (double)disk->garbage_bytes + (double)disk->quarantine_bytes;
    }
    return bytes;
}

double repair_node_fullness(const struct repair_node *node, uint8_t disk_type)
{
    double bytes = (double)data_node_disks(node->node, disk_type).weight_bytes +
                   (double)promises_on(&node->now.promised, disk_type).bytes + (double)promises_on(&node->trial, disk_type).bytes;

    return bytes / repair_node_capacity(node, disk_type);
}

static int compare_fullness(const void *a, const void *b, void *disk_type)
{
    const struct repair_node *x = *(struct repair_node *const *)a, *y = *(struct repair_node *const *)b;
    uint8_t type = *(uint8_t *)disk_type;
    double more =
        (repair_node_is_up(x) ? repair_node_fullness(x, type) : 0) - (repair_node_is_up(y) ? repair_node_fullness(y, type) : 0);

    return more < 0 ? -1 : more > 0 ? 1 : strcmp(x->url, y->url);
}

void repair_nodes_sort(struct repair_nodes *ds, uint8_t disk_type)
{
    if (ds->count > 0)
        qsort_r(ds->all, ds->count, sizeof *ds->all, compare_fullness, &disk_type);
}

void repair_nodes_end_trial(struct repair_nodes *ds)
{
    for (uint32_t i = 0; i < ds->count; i++) {
        ds->all[i]->trial = (struct promises){0};
        ds->all[i]->trial_cursor = 0;
        for (uint32_t dir = 0; ds->all[i]->node != NULL && dir < ds->all[i]->node->uuid_count; dir++)
            ds->all[i]->dirs[dir].trial = (struct promise){0};
    }
}

bool repair_node_is_open(const struct repair_node *node)
{
    return node->node != NULL && data_node_takes_data(node->node) && !node->node->loading;
}

/* A directory reports no room if it has no slot, or is full.  It then releases its space without a request. */
static bool accepts(const struct node_uuid *directory, uint8_t disk_type)
{
    return !directory->draining && disk_type_suits(directory->disk_type, disk_type) && directory->room_bytes > 0;
}

/* What the directory has beyond the claim, once it has released its space.  Reservations are not subtracted. */
static double surplus_bytes(const struct data_node *n, uint32_t dir, struct room_claim claim)
{
    const struct disk_report *disk = data_node_disk(n, dir);

    return (double)n->uuids[dir].room_bytes + (double)room_releasable_bytes(n, disk) - room_needed_bytes(disk, claim);
}

/* The directory that counts for the whole disk, or DIR_NONE.  A server that reports no disks counts as having one. */
static uint32_t disk_of(const struct repair_node *node, uint32_t dir)
{
    if (dir >= node->dir_count || dir >= node->node->uuid_count)
        return DIR_NONE;
    const struct disk_report *disk = data_node_disk(node->node, dir);

    if (disk == NULL)
        return 0;
    return disk->device < node->node->uuid_count ? disk->device : dir;
}

struct disk_load repair_node_load(const struct repair_node *node, uint32_t dir)
{
    uint32_t disk = disk_of(node, dir);

    return disk != DIR_NONE ? node->dirs[disk].now.load : (struct disk_load){0};
}

struct disk_load *repair_node_edit_load(struct repair_node *node, uint32_t dir)
{
    uint32_t disk = disk_of(node, dir);

    return disk != DIR_NONE ? &node->dirs[disk].now.load : NULL;
}

/* For running transfers.  The server may put those there whose directory is not known. */
static double promised_bytes(const struct repair_node *node, uint32_t dir, uint8_t disk_type)
{
    int64_t anywhere = promises_on(&node->now.promised, disk_type).bytes - promises_on(&node->now.placed, disk_type).bytes;

    return (double)anywhere + (double)repair_node_load(node, dir).promised_bytes;
}

static uint64_t positive_bytes(int64_t bytes)
{
    return bytes > 0 ? (uint64_t)bytes : 0;
}

static bool has_slot(const struct repair_node *node, uint32_t dir)
{
    const struct disk_report *disk = data_node_disk(node->node, dir);

    if (disk == NULL || dir >= node->dir_count)
        return true;
    const struct repair_dir *planned = &node->dirs[dir];
    uint64_t taken_bytes = repair_node_load(node, dir).promised_bytes + positive_bytes(planned->trial.bytes);

    return disk_report_trial_slots(disk, taken_bytes) > planned->trial.slots + planned->now.promised_slots;
}

enum fit { FITS_NOT, FITS_BUT_NO_SLOT, FITS_BUT_BUSY, FITS };

static enum fit fit_of(const struct repair_node *node, uint32_t dir, double left_bytes)
{
    if (left_bytes <= 0)
        return FITS_NOT;
    if (!has_slot(node, dir))
        return FITS_BUT_NO_SLOT;
    return repair_node_load(node, dir).in < DISK_TRANSFERS_MAX ? FITS : FITS_BUT_BUSY;
}

uint32_t repair_node_best_dir(const struct repair_node *node, uint8_t disk_type, struct room_claim claim)
{
    enum fit best_fit = FITS_NOT;
    double most_bytes = -INFINITY;
    uint32_t best = 0;

    for (uint32_t i = 0; i < node->node->uuid_count; i++) {
        if (!accepts(&node->node->uuids[i], disk_type))
            continue;
        double bytes = surplus_bytes(node->node, i, claim) - promised_bytes(node, i, disk_type);
        enum fit fit = fit_of(node, i, bytes);

        if (fit > best_fit || (fit == best_fit && bytes > most_bytes)) {
            best_fit = fit;
            most_bytes = bytes;
            best = i;
        }
    }
    return best;
}

/* The same for all file systems together, over which simulated replicas spread. */
static double total_surplus_bytes(const struct data_node *n, uint8_t disk_type, struct room_claim claim)
{
    double sum = -(double)claim.bytes;
    uint64_t spaces = 0;

    if (n->disk_count == 0) {
        struct disk_report all = disk_report_of_sums(n, disk_type);

        if (all.total_bytes == 0) /* it does not report its space */
            return INFINITY;
        return (double)all.free_bytes - room_needed_bytes(&all, claim);
    }
    for (uint32_t i = 0; i < n->uuid_count; i++) {
        const struct disk_report *disk = data_node_disk(n, i);
        uint64_t space = (uint64_t)1 << (disk != NULL ? disk->space : i) % DATA_NODE_UUIDS_MAX;

        if (!accepts(&n->uuids[i], disk_type) || (spaces & space) != 0)
            continue;
        spaces |= space;
        sum += fmax(0, surplus_bytes(n, i, claim) + (double)claim.bytes);
    }
    return sum;
}

bool repair_node_has_room(const struct repair_node *node, uint8_t disk_type, struct room_claim claim)
{
    const struct data_node *n = node->node;
    struct promise promised = promises_on(&node->now.promised, disk_type), trial = promises_on(&node->trial, disk_type);
    uint64_t taken_bytes = positive_bytes(promised.bytes) + positive_bytes(trial.bytes);

    if (data_node_trial_slots(n, disk_type, taken_bytes) <= promised.slots + trial.slots)
        return false;
    if (n->keeps_sets) {
        uint32_t dir = repair_node_best_dir(node, disk_type, claim);

        if (n->uuid_count == 0 || !accepts(&n->uuids[dir], disk_type))
            return false;
        if (surplus_bytes(n, dir, claim) <= promised_bytes(node, dir, disk_type) + fmin(0, (double)trial.bytes))
            return false;
    }
    return total_surplus_bytes(n, disk_type, claim) > (double)promised.bytes + (double)trial.bytes;
}

/* Simulated replicas take room from all directories that share their free space. */
static double reserved_bytes(const struct repair_node *node, uint32_t dir)
{
    const struct data_node *n = node->node;
    double bytes = promised_bytes(node, dir, n->uuids[dir].disk_type) + (double)node->now.local_bytes;

    for (uint32_t i = 0; i < n->uuid_count; i++)
        if (node->dirs[i].trial.bytes > 0 && data_node_same_space(n, i, dir))
            bytes += (double)node->dirs[i].trial.bytes;
    return bytes;
}

static double spare_bytes(const struct repair_node *node, uint32_t dir, struct room_claim claim)
{
    return surplus_bytes(node->node, dir, claim) - reserved_bytes(node, dir);
}

bool repair_node_dir_has_room(const struct repair_node *node, uint32_t dir, struct room_claim claim)
{
    if (dir >= node->node->uuid_count || !accepts(&node->node->uuids[dir], node->node->uuids[dir].disk_type))
        return false;
    return has_slot(node, dir) && spare_bytes(node, dir, claim) > 0;
}

static double needed_bytes(const struct repair_node *node, uint32_t dir, struct room_claim claim)
{
    return room_needed_bytes(data_node_disk(node->node, dir), claim) + reserved_bytes(node, dir);
}

static uint64_t unreported_bytes(const struct repair_node *node)
{
    return node->node != NULL && node->node->last_heartbeat_ms <= node->copied_ms ? node->copied_bytes : 0;
}

void repair_node_note_copied(struct repair_node *node, uint64_t bytes, uint64_t now_ms)
{
    node->copied_bytes = unreported_bytes(node) + bytes;
    node->copied_ms = now_ms;
}

/* The free space in a heartbeat is older than its sizes of replicas, by which the reservations of running copies fall. */
static uint64_t lag_bytes(const struct repair_node *node, uint32_t dir)
{
    const struct disk_report *disk = data_node_disk(node->node, dir);

    if (disk == NULL || node->now.in == 0)
        return 0;
    return min_u64(disk->capacity_bytes / LAG_DISK_DIVISOR, LAG_BYTES_MAX);
}

bool repair_node_dir_is_ready(const struct repair_node *node, uint32_t dir, struct room_claim claim)
{
    if (!node->node->keeps_sets || dir >= node->node->uuid_count) /* it reports nothing that it could release */
        return true;
    double unseen_bytes = (double)unreported_bytes(node) + (double)lag_bytes(node, dir);

    return (double)node->node->uuids[dir].room_bytes > needed_bytes(node, dir, claim) + unseen_bytes;
}

bool repair_node_prepare_dir(const struct repair_node *node, uint32_t dir, struct room_claim claim, uint64_t now_ms)
{
    if (repair_node_dir_is_ready(node, dir, claim))
        return true;
    room_request(&node->node->uuids[dir], needed_bytes(node, dir, claim), now_ms);
    return false;
}

uint32_t repair_node_other_dir(const struct repair_node *node, uint32_t but, uint8_t disk_type, struct room_claim claim)
{
    uint32_t best = DIR_NONE;
    bool best_is_apart = false;

    for (uint32_t i = 0; i < node->node->uuid_count; i++) {
        if (i == but || !accepts(&node->node->uuids[i], disk_type) || !repair_node_dir_has_room(node, i, claim))
            continue;
        bool is_apart = !data_node_same_device(node->node, i, but);

        if (best == DIR_NONE ||
            (is_apart != best_is_apart ? is_apart : spare_bytes(node, i, claim) > spare_bytes(node, best, claim))) {
            best = i;
            best_is_apart = is_apart;
        }
    }
    return best;
}

/* ---- mass failures ---- */

static bool went_within(const struct repair_node *node, uint64_t at_ms, uint64_t window_ms)
{
    return node->went_ms != 0 && !node->now.draining && node->went_ms <= at_ms && at_ms - node->went_ms <= window_ms;
}

static bool rack_went(const struct repair_nodes *ds, const struct data_node *of, uint64_t at_ms, uint64_t window_ms)
{
    uint32_t went = 0;

    for (uint32_t i = 0; i < ds->count; i++) {
        const struct repair_node *node = ds->all[i];

        if (node->node == NULL || !placement_same_rack(node->node, of))
            continue;
        if (node->now.heard)
            return false;
        went += went_within(node, at_ms, window_ms);
    }
    return went > 1;
}

uint32_t repair_nodes_mass_failure(const struct repair_nodes *ds, uint64_t at_ms, uint64_t window_ms)
{
    uint32_t went = 0, heard = 0;
    bool rack = false;

    for (uint32_t i = 0; i < ds->count; i++) {
        const struct repair_node *node = ds->all[i];

        if (!went_within(node, at_ms, window_ms))
            heard += node->now.heard;
        else if (went++ < RACKS_LOOKED_AT_MAX && !rack && node->node != NULL)
            rack = rack_went(ds, node->node, at_ms, window_ms);
    }
    return rack || (went >= MASS_SERVERS_MIN && 4 * went >= went + heard) ? went : 0;
}
