#include "master/repair/drain.h"

#include <string.h>

#include "master/repair/choice.h"
#include "needle/err.h"

/* Volumes times servers that drain_is_possible() looks at: some milliseconds. */
#define TRIAL_LOOKS_MAX 100000u

/* Not a folder that the server at its address has lost: that server may be a new one. */
static bool is_current(struct repair *r, const struct agreed_place *place)
{
    struct topology *t = &r->master->topology;
    const struct data_node *n = topology_find_node(t, bytes_str(place->server));

    return n == NULL || !n->up || n->uuid_count == 0 || topology_uuid_owner(t, NULL, bytes_str(place->uuid)) == n;
}

/* The server's folder behind that one, which is NULL at first. */
static const struct agreed_place *next_folder(struct repair *r, const char *url, const struct agreed_place *after)
{
    const struct agreed *a = group_agreed(r->master->group);

    for (uint32_t i = after != NULL ? after->number : 0; i < a->place_count; i++)
        if (strcmp(a->places[i].server, url) == 0 && is_current(r, &a->places[i]))
            return &a->places[i];
    return NULL;
}

void drain_mark(struct repair *r)
{
    const struct agreed *a = group_agreed(r->master->group);

    for (uint32_t i = 0; i < a->place_count; i++) {
        const struct agreed_place *place = &a->places[i];
        struct depot *d = place->use == PLACE_DRAINING && is_current(r, place) ? depots_at(&r->depots, place->server) : NULL;

        if (d != NULL)
            d->now.draining = true;
    }
    TOPOLOGY_FOREACH_NODE(n, &r->master->topology) {
        if (n->depot == NULL || n->draining == n->depot->now.draining)
            continue;
        n->draining = n->depot->now.draining;
        for (uint32_t i = 0; i < n->volume_count; i++)
            topology_refresh(&r->master->topology, n->volumes[i]);
    }
}

struct census_server drain_left(const struct depot *d)
{
    struct census_server left = {.volumes = d->last.to_drain};

    memcpy(left.url, d->url, sizeof left.url);
    if (depot_is_up(d)) { /* also volumes that have no set yet */
        uint32_t has = d->node->volume_count + (uint32_t)d->node->pending_volumes;

        left.volumes = has > left.volumes ? has : left.volumes;
        left.bytes = d->node->stored_bytes;
    }
    return left;
}

int drain_is_on(struct repair *r, const char *url, bool *out)
{
    const struct agreed_place *place = next_folder(r, url, NULL);

    if (place == NULL)
        return DFS_ENOTFOUND;
    while (place != NULL && place->use != PLACE_DRAINING)
        place = next_folder(r, url, place);
    *out = place != NULL;
    return 0;
}

static bool finds_a_place(struct repair *r, const struct data_node *n, const struct condition *v, const struct reporter *s)
{
    struct choice choice = {.volume = v, .concern = &(struct concern){0}, .without = n, .with_fillers = true};
    struct placement goal;

    if (v->foreign) {
        reportf(s, "Volume %u has a copy on a server of SeaweedFS or an older dfs: use volumeServer.evacuate of `weed shell`.",
                v->survey.set.volume_id);
        return false;
    }
    choice_target(r, &choice, &goal);
    if (goal.count < v->survey.wanted) {
        choice_say_missing(r, &choice, &goal, s);
        return false;
    }
    for (uint32_t i = 0; i < goal.count; i++) {
        struct depot *d = goal.nodes[i]->depot;

        if (condition_copy_at(v, d->node) == NULL)
            promises_add(&d->trial, choice_disk_type(v, d), (int64_t)v->bytes, 1);
    }
    return true;
}

static bool sums_fit(const struct repair *r, const struct data_node *n, const struct reporter *s)
{
    uint64_t bytes = 0, slots = 0;

    TOPOLOGY_FOREACH_NODE(other, &r->master->topology) {
        if (other != n && data_node_free_slots(other) > 0) {
            bytes += other->disk_free_bytes;
            slots += data_node_free_slots(other);
        }
    }
    if (bytes >= n->stored_bytes && slots >= n->volume_count)
        return true;
    reportf(s, "It has %u copies of %s together; the other servers have %s and %s free. Add a server or make room.",
            n->volume_count, phrase_bytes(n->stored_bytes).text, phrase_count(slots, "slot", "slots").text,
            phrase_bytes(bytes).text);
    return false;
}

bool drain_is_possible(struct repair *r, const char *url, const struct reporter *s)
{
    const struct data_node *n = topology_find_node(&r->master->topology, bytes_str(url));
    uint32_t most = TRIAL_LOOKS_MAX / (r->depots.count + 16);
    bool possible = n == NULL || n->volume_count <= most || sums_fit(r, n, s);
    struct condition v;

    depots_sort(&r->depots, DISK_TYPE_ANY);
    for (uint32_t i = 0; possible && n != NULL && i < n->volume_count && i < most; i++)
        possible = !planner_look(r, n->volumes[i]->id, &v) || finds_a_place(r, n, &v, s);
    depots_end_trial(&r->depots);
    return possible;
}

int drain_set(struct repair *r, const char *url, bool on, group_done_fn *done, void *arg)
{
    const struct agreed_place *place = next_folder(r, url, NULL);
    int rc = place != NULL ? 0 : DFS_ENOTFOUND;

    while (rc == 0 && place != NULL) {
        struct entry e = {.op = ENTRY_PLACE, .place = *place};

        e.place.use = on ? PLACE_DRAINING : PLACE_IN_USE;
        place = next_folder(r, url, place);
        rc = group_propose(r->master->group, &e, place == NULL ? done : NULL, arg);
    }
    return rc;
}

bool drain_say(struct repair *r, const char *url, const struct reporter *s)
{
    const struct depot *d = depots_at(&r->depots, url);
    struct census_server left;

    if (d == NULL || !d->last.draining) {
        reportf(s, "%s gets no new data, and its copies are moved to other servers.", url);
        return false;
    }
    left = drain_left(d);
    census_say_drain(&left, s);
    if (left.volumes > 0 && (r->census.locked || census_needs_operator(&r->census)))
        reportf(s, "It may be held up: see `dfs cluster status`.");
    return left.volumes == 0;
}
