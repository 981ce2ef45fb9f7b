#include "master/repair/depots.h"

#include <search.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "master/topology/placement.h"

#define MASS_SERVERS_MIN 3u
#define RACKS_LOOKED_AT_MAX 32u
/* A copy needs its bytes, and so many parts of them more: for its index, and for what is written meanwhile. */
#define SPARE_PART 8u

static int compare_urls(const void *a, const void *b)
{
    return strcmp(a, b);
}

static bool grow(struct depots *ds)
{
    uint32_t cap = ds->cap * 2 + 16;
    struct depot **all = realloc(ds->all, cap * sizeof *all);
    struct data_node **choice;

    if (all == NULL)
        return false;
    ds->all = all;
    choice = realloc(ds->choice, cap * sizeof *choice);
    if (choice == NULL)
        return false;
    ds->choice = choice;
    ds->cap = cap;
    return true;
}

struct depot *depots_at(struct depots *ds, const char *url)
{
    struct depot **found = tfind(url, &ds->by_url, compare_urls), *d;

    if (found != NULL)
        return *found;
    d = ds->count < ds->cap || grow(ds) ? calloc(1, sizeof *d) : NULL;
    if (d == NULL)
        return NULL;
    snprintf(d->url, sizeof d->url, "%s", url);
    if (tsearch(d, &ds->by_url, compare_urls) == NULL) {
        free(d);
        return NULL;
    }
    ds->all[ds->count++] = d;
    return d;
}

struct depot *depots_of(struct depots *ds, struct data_node *n)
{
    if (n->depot == NULL)
        n->depot = depots_at(ds, n->url);
    if (n->depot != NULL)
        n->depot->node = n;
    return n->depot;
}

void depots_release(struct depots *ds)
{
    for (uint32_t i = 0; i < ds->count; i++)
        if (ds->all[i]->node != NULL)
            ds->all[i]->node->depot = NULL;
    tdestroy(ds->by_url, free);
    free(ds->all);
    free(ds->choice);
    *ds = (struct depots){0};
}

/* ---- room ---- */

bool depot_is_up(const struct depot *d)
{
    return d->node != NULL && d->node->up;
}

void promises_add(struct promises *p, uint8_t disk_type, int64_t bytes, uint32_t slots)
{
    struct promise *share = disk_type == DISK_TYPE_ANY ? &p->any : &p->by_type[disk_type];

    share->bytes += bytes;
    share->slots += slots;
    p->all.bytes += bytes;
    p->all.slots += slots;
}

static struct promise promises_on(const struct promises *p, uint8_t disk_type)
{
    if (disk_type == DISK_TYPE_ANY)
        return p->all;
    return (struct promise){p->any.bytes + p->by_type[disk_type].bytes, p->any.slots + p->by_type[disk_type].slots};
}

double depot_capacity(const struct depot *d, uint8_t disk_type)
{
    struct node_disks disks = data_node_disks(d->node, disk_type);

    return (double)disks.stored_bytes + (double)disks.free_bytes + 1;
}

double depot_fullness(const struct depot *d, uint8_t disk_type)
{
    double bytes = (double)data_node_disks(d->node, disk_type).stored_bytes +
                   (double)promises_on(&d->now.promised, disk_type).bytes + (double)promises_on(&d->trial, disk_type).bytes;

    return bytes / depot_capacity(d, disk_type);
}

static int compare_fullness(const void *a, const void *b, void *disk_type)
{
    const struct depot *x = *(struct depot *const *)a, *y = *(struct depot *const *)b;
    uint8_t type = *(uint8_t *)disk_type;
    double more = (depot_is_up(x) ? depot_fullness(x, type) : 0) - (depot_is_up(y) ? depot_fullness(y, type) : 0);

    return more < 0 ? -1 : more > 0 ? 1 : strcmp(x->url, y->url);
}

void depots_sort(struct depots *ds, uint8_t disk_type)
{
    if (ds->count > 0)
        qsort_r(ds->all, ds->count, sizeof *ds->all, compare_fullness, &disk_type);
}

void depots_end_trial(struct depots *ds)
{
    for (uint32_t i = 0; i < ds->count; i++) {
        ds->all[i]->trial = (struct promises){0};
        ds->all[i]->trial_cursor = 0;
    }
}

bool depot_is_open(const struct depot *d)
{
    return d->node != NULL && data_node_takes_data(d->node) && !d->node->loading;
}

static uint64_t room_on(const struct node_uuid *directory, uint8_t disk_type)
{
    return disk_type == DISK_TYPE_ANY || directory->disk_type == disk_type ? directory->room_bytes : 0;
}

uint32_t depot_best_folder(const struct depot *d, uint8_t disk_type)
{
    uint32_t best = 0;

    for (uint32_t i = 1; i < d->node->uuid_count; i++)
        if (room_on(&d->node->uuids[i], disk_type) > room_on(&d->node->uuids[best], disk_type))
            best = i;
    return best;
}

bool depot_has_room(const struct depot *d, uint8_t disk_type, uint64_t bytes)
{
    const struct data_node *n = d->node;
    struct node_disks disks = data_node_disks(n, disk_type);
    struct promise promised = promises_on(&d->now.promised, disk_type), trial = promises_on(&d->trial, disk_type);
    double needed = (double)bytes + (double)bytes / SPARE_PART + (double)promised.bytes;

    if (data_node_free_slots_on(n, disk_type) <= promised.slots + trial.slots)
        return false;
    if (n->keeps_sets && (n->uuid_count == 0 || (double)room_on(&n->uuids[depot_best_folder(d, disk_type)], disk_type) <= needed))
        return false;
    return disks.total_bytes == 0 || (double)disks.free_bytes > needed + (double)trial.bytes; /* 0: it does not tell */
}

/* ---- many at once ---- */

static bool went_within(const struct depot *d, uint64_t at_ms, uint64_t window_ms)
{
    return d->went_ms != 0 && !d->now.draining && d->went_ms <= at_ms && at_ms - d->went_ms <= window_ms;
}

static bool rack_went(const struct depots *ds, const struct data_node *of, uint64_t at_ms, uint64_t window_ms)
{
    uint32_t went = 0;

    for (uint32_t i = 0; i < ds->count; i++) {
        const struct depot *d = ds->all[i];

        if (d->node == NULL || !placement_same_rack(d->node, of))
            continue;
        if (d->now.heard)
            return false;
        went += went_within(d, at_ms, window_ms);
    }
    return went > 1;
}

uint32_t depots_mass_loss(const struct depots *ds, uint64_t at_ms, uint64_t window_ms)
{
    uint32_t went = 0, heard = 0;
    bool rack = false;

    for (uint32_t i = 0; i < ds->count; i++) {
        const struct depot *d = ds->all[i];

        if (!went_within(d, at_ms, window_ms))
            heard += d->now.heard;
        else if (went++ < RACKS_LOOKED_AT_MAX && !rack && d->node != NULL)
            rack = rack_went(ds, d->node, at_ms, window_ms);
    }
    return rack || (went >= MASS_SERVERS_MIN && 4 * went >= went + heard) ? went : 0;
}
