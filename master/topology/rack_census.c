/* Applies the rules of placement.h to the numbers of servers in racks and data centers. */
#include "master/topology/rack_census.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "master/topology/disk_report.h"
#include "master/topology/placement.h"
#include "master/topology/volume_layout.h"
#include "needle/err.h"

/* ---- counting ---- */

static int compare_racks(const void *a, const void *b)
{
    const struct rack_tally *x = a, *y = b;
    int order = strcmp(x->example->data_center, y->example->data_center);

    return order != 0 ? order : strcmp(x->example->rack, y->example->rack);
}

/* Adds the tally to the last one if that is of the same rack. */
static void append(struct rack_census *c, struct rack_tally tally)
{
    struct rack_tally *last = c->count > 0 ? &c->racks[c->count - 1] : NULL;

    if (last == NULL || !placement_same_rack(last->example, tally.example)) {
        c->racks[c->count++] = tally;
        return;
    }
    last->servers += tally.servers;
    last->online += tally.online;
}

static void find_sites(struct rack_census *c)
{
    uint32_t first = 0;

    for (uint32_t end = 1; end <= c->count; end++) {
        if (end < c->count && placement_same_data_center(c->racks[first].example, c->racks[end].example))
            continue;
        for (uint32_t i = first; i < end; i++)
            c->racks[i].site = (struct rack_range){first, end};
        c->site_count++;
        first = end;
    }
}

static int begin_census(const struct topology *t, struct rack_census *c)
{
    *c = (struct rack_census){.racks = reallocarray(NULL, t->node_count + 1, sizeof *c->racks)};
    return c->racks != NULL ? 0 : DFS_ENOMEM;
}

static void add_server(struct rack_census *c, const struct data_node *n, enum rack_presence presence)
{
    if (presence != RACK_NO_MEMBER)
        append(c, (struct rack_tally){.example = n, .servers = 1, .online = presence == RACK_ONLINE});
}

static void end_census(struct rack_census *c)
{
    uint32_t unmerged = c->count;

    qsort(c->racks, unmerged, sizeof *c->racks, compare_racks);
    c->count = 0;
    for (uint32_t i = 0; i < unmerged; i++)
        append(c, c->racks[i]);
    find_sites(c);
}

int rack_census_take(const struct topology *t, rack_census_online_fn *is_online, const void *arg, struct rack_census *out)
{
    if (begin_census(t, out) != 0)
        return DFS_ENOMEM;
    TOPOLOGY_FOREACH_NODE (n, t)
        if ((n->up || n->away) && !n->draining)
            add_server(out, n, n->up && (is_online == NULL || is_online(n, arg)) ? RACK_ONLINE : RACK_OFFLINE);
    end_census(out);
    return 0;
}

bool rack_census_counts_disk(const struct disk_report *d)
{
    return !d->draining && (d->state == DISK_REPORT_OK || d->state == DISK_REPORT_LOADING || d->state == DISK_REPORT_FULL);
}

static bool has_disks(const struct data_node *n, uint8_t disk_type)
{
    for (uint32_t i = 0; i < n->disk_count; i++)
        if (disk_type_suits(n->disks[i].disk_type, disk_type))
            return true;
    return n->disk_count == 0 && (disk_type == DISK_TYPE_ANY || data_node_disks(n, disk_type).max_volumes > 0);
}

/* A drained server that is down still leaves a place in a degraded volume. */
static enum rack_presence presence_on(const struct data_node *n, uint8_t disk_type)
{
    enum rack_presence best = n->disk_count == 0 ? RACK_ONLINE : RACK_NO_MEMBER;

    if (!n->up)
        return RACK_OFFLINE;
    if (n->draining)
        return RACK_NO_MEMBER;
    for (uint32_t i = 0; i < n->disk_count && best != RACK_ONLINE; i++)
        if (disk_type_suits(n->disks[i].disk_type, disk_type) && !n->disks[i].draining)
            best = rack_census_counts_disk(&n->disks[i]) ? RACK_ONLINE : RACK_OFFLINE;
    return best == RACK_ONLINE && !data_node_takes_data_on(n, disk_type) ? RACK_OFFLINE : best;
}

int rack_census_take_on(const struct topology *t, uint8_t disk_type, rack_census_amend_fn *amend, void *arg,
                        struct rack_census *out)
{
    if (begin_census(t, out) != 0)
        return DFS_ENOMEM;
    TOPOLOGY_FOREACH_NODE (n, t) {
        if ((!n->up && !n->away) || !has_disks(n, disk_type))
            continue;
        enum rack_presence now = presence_on(n, disk_type);

        add_server(out, n, amend != NULL ? amend(n, now, arg) : now);
    }
    end_census(out);
    return 0;
}

void rack_census_release(struct rack_census *c)
{
    free(c->racks);
    *c = (struct rack_census){0};
}

struct rack_range rack_census_find(const struct rack_census *c, const char *data_center, const char *rack)
{
    for (uint32_t i = 0; i < c->count; i++) {
        const struct rack_tally *r = &c->racks[i];

        if (strcmp(r->example->data_center, data_center) != 0)
            continue;
        if (rack[0] == '\0')
            return r->site;
        if (strcmp(r->example->rack, rack) == 0)
            return (struct rack_range){i, i + 1};
    }
    return (struct rack_range){0};
}

/* ---- placements ---- */

static bool may_be_main(const struct rack_census *c, struct replica_placement rp, const struct rack_tally *r)
{
    return r->servers > rp.same_rack && r->site.end - r->site.first > rp.other_racks && c->site_count > rp.other_data_centers;
}

static bool has_main_rack(const struct rack_census *c, struct replica_placement rp, struct rack_range racks)
{
    for (uint32_t i = racks.first; i < racks.end; i++)
        if (may_be_main(c, rp, &c->racks[i]))
            return true;
    return false;
}

static uint32_t online_in(const struct rack_census *c, uint32_t rack, struct rack_range lost)
{
    return rack >= lost.first && rack < lost.end ? 0 : c->racks[rack].online;
}

static uint32_t count_online_racks(const struct rack_census *c, struct rack_range site, struct rack_range lost)
{
    uint32_t count = 0;

    for (uint32_t i = site.first; i < site.end; i++)
        count += online_in(c, i, lost) > 0;
    return count;
}

/* A degraded volume has an exact placement in which some servers are offline. */
uint32_t rack_census_fit(const struct rack_census *c, struct replica_placement rp, struct rack_range lost)
{
    uint32_t online_sites = 0, online_racks = 0;
    uint64_t most = 0;

    for (uint32_t i = 0; i < c->count; i = c->racks[i].site.end)
        online_sites += count_online_racks(c, c->racks[i].site, lost) > 0;
    for (uint32_t i = 0; i < c->count; i++) {
        uint32_t online = online_in(c, i, lost);

        if (i == c->racks[i].site.first)
            online_racks = count_online_racks(c, c->racks[i].site, lost);
        if (!may_be_main(c, rp, &c->racks[i]))
            continue;
        uint64_t replicas = min_u64(online, 1u + rp.same_rack);

        replicas += min_u64(online_racks - (online > 0), rp.other_racks);
        replicas += min_u64(online_sites - (online_racks > 0), rp.other_data_centers);
        most = max_u64(most, replicas);
    }
    return (uint32_t)most;
}

bool rack_census_mark_usable(struct rack_census *c, struct replica_placement rp)
{
    uint32_t main_sites = 0;
    bool is_main_site = false;

    for (uint32_t i = 0; i < c->count; i = c->racks[i].site.end)
        main_sites += has_main_rack(c, rp, c->racks[i].site);
    for (uint32_t i = 0; i < c->count; i++) {
        struct rack_tally *r = &c->racks[i];

        if (i == r->site.first)
            is_main_site = has_main_rack(c, rp, r->site);
        r->is_usable |= may_be_main(c, rp, r);
        r->is_usable |= rp.other_racks > 0 && is_main_site;
        r->is_usable |= rp.other_data_centers > 0 && main_sites > (is_main_site ? 1u : 0u);
    }
    return main_sites > 0;
}

/* ---- names and replications ---- */

struct domain_name rack_census_name(const struct rack_census *c, const char *data_center, const char *rack)
{
    struct domain_name name;

    if (rack[0] == '\0')
        (void)snprintf(name.text, sizeof name.text, "data center '%s'", data_center);
    else if (c->site_count > 1)
        (void)snprintf(name.text, sizeof name.text, "rack '%s' of the data center '%s'", rack, data_center);
    else
        (void)snprintf(name.text, sizeof name.text, "rack '%s'", rack);
    return name;
}

static int add_replication(struct volume_layout *l, void *arg)
{
    struct replications *list = arg;

    if (l->usage.files == 0)
        return 0;
    for (uint32_t i = 0; i < list->count; i++)
        if (replica_placement_to_byte(list->all[i]) == replica_placement_to_byte(l->placement))
            return 0;
    list->all[list->count++] = l->placement;
    return 0;
}

void replications_in_use(struct topology *t, struct replica_placement by_default, struct replications *out)
{
    out->all[0] = by_default;
    out->count = 1;
    (void)volume_layout_each(t, add_replication, out);
}
