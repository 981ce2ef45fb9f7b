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

static double depot_bytes(const struct depot *d)
{
    return (double)d->node->stored_bytes + (double)d->now.promised.bytes + (double)d->trial.bytes;
}

double depot_capacity(const struct depot *d)
{
    return (double)d->node->stored_bytes + (double)d->node->disk_free_bytes + 1;
}

double depot_fullness(const struct depot *d)
{
    return depot_bytes(d) / depot_capacity(d);
}

static int compare_fullness(const void *a, const void *b)
{
    const struct depot *x = *(struct depot *const *)a, *y = *(struct depot *const *)b;
    double more = (depot_is_up(x) ? depot_fullness(x) : 0) - (depot_is_up(y) ? depot_fullness(y) : 0);

    return more < 0 ? -1 : more > 0 ? 1 : strcmp(x->url, y->url);
}

void depots_sort(struct depots *ds)
{
    if (ds->count > 0)
        qsort(ds->all, ds->count, sizeof *ds->all, compare_fullness);
}

void depots_end_trial(struct depots *ds)
{
    for (uint32_t i = 0; i < ds->count; i++) {
        ds->all[i]->trial = (struct promise){0};
        ds->all[i]->trial_cursor = 0;
    }
}

bool depot_is_open(const struct depot *d)
{
    return d->node != NULL && data_node_takes_data(d->node) && !d->node->loading;
}

uint32_t depot_best_folder(const struct depot *d)
{
    uint32_t best = 0;

    for (uint32_t i = 1; i < d->node->uuid_count; i++)
        if (d->node->uuids[i].room_bytes > d->node->uuids[best].room_bytes)
            best = i;
    return best;
}

bool depot_has_room(const struct depot *d, uint64_t bytes)
{
    const struct data_node *n = d->node;
    double needed = (double)bytes + (double)bytes / SPARE_PART + (double)d->now.promised.bytes;

    if (data_node_free_slots(n) <= d->now.promised.slots + d->trial.slots)
        return false;
    if (n->keeps_sets && (n->uuid_count == 0 || (double)n->uuids[depot_best_folder(d)].room_bytes <= needed))
        return false;
    return n->disk_total_bytes == 0 || (double)n->disk_free_bytes > needed + (double)d->trial.bytes; /* 0: it does not tell */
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
