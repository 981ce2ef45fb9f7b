/* Names the servers that no replication in use can include, those in maintenance mode, and those without any slot. */
#include "master/health/unused_servers.h"

#include <stdio.h>

#include "master/topology/placement.h"
#include "master/topology/rack_census.h"

#define RACKS_SHOWN 3u
#define NAMES_SHOWN 4u

struct server_names {
    char text[NAMES_SHOWN * (ADDR_TEXT_MAX + 2) + 64];
};

typedef bool server_filter(const struct data_node *n, const struct data_node *example);

/* "The volume servers A, B and 3 more", or "" if the filter accepts none. */
static struct server_names name_servers(const struct topology *t, server_filter *accepts, const struct data_node *example)
{
    const struct data_node *shown[NAMES_SHOWN];
    struct server_names names = {""};
    uint32_t count = 0;

    TOPOLOGY_FOREACH_NODE (n, t)
        if (n->up && !n->draining && accepts(n, example) && count++ < NAMES_SHOWN)
            shown[count - 1] = n;
    for (uint32_t i = 0; i < count && i < NAMES_SHOWN; i++) {
        size_t used = strlen(names.text);
        const char *before = i + 1 == count ? " and " : ", ";

        if (i == 0)
            before = count == 1 ? "The volume server " : "The volume servers ";
        (void)snprintf(names.text + used, sizeof names.text - used, "%s%s", before, shown[i]->url);
    }
    size_t used = strlen(names.text);

    if (count > NAMES_SHOWN)
        (void)snprintf(names.text + used, sizeof names.text - used, " and %u more", count - NAMES_SHOWN);
    return names;
}

/* ---- placement ---- */

static void report_rack(const struct topology *t, const struct rack_census *c, const struct rack_tally *r,
                        struct replica_placement rp, const struct reporter *reporter)
{
    struct server_names names = name_servers(t, placement_same_rack, r->example);
    uint32_t site_racks = r->site.end - r->site.first;
    char replication[4];

    replica_placement_format(rp, replication);
    if (site_racks <= rp.other_racks)
        reportf(reporter,
                "%s can get no data, because replication %s needs %u racks in one data center, and the %s has %u. Add "
                "racks there, or use a replication across data centers.",
                names.text, replication, 1u + rp.other_racks, rack_census_name(c, r->example->data_center, "").text, site_racks);
    else
        reportf(reporter,
                "%s can get no data, because replication %s needs %u servers in one rack, and the %s has %u. Add "
                "servers there, or use a replication across %s.",
                names.text, replication, 1u + rp.same_rack, rack_census_name(c, r->example->data_center, r->example->rack).text,
                r->servers, site_racks > 1 && rp.other_racks == 0 ? "racks" : "data centers");
}

/* A replication that fits nowhere has a finding of its own. */
static void report_racks(struct monitor *monitor, struct rack_census *c, const struct reporter *reporter)
{
    const struct replica_placement *example = NULL;
    struct replications used;
    uint32_t count = 0;

    replications_in_use(monitor->topology, monitor->self->default_placement, &used);
    for (const struct replica_placement *rp = used.all; rp < used.all + used.count; rp++)
        if (rack_census_mark_usable(c, *rp) && example == NULL)
            example = rp;
    for (const struct rack_tally *r = c->racks; example != NULL && r < c->racks + c->count; r++)
        if (!r->is_usable && r->online > 0 && count++ < RACKS_SHOWN)
            report_rack(monitor->topology, c, r, *example, reporter);
    if (count > RACKS_SHOWN)
        reportf(reporter, "The servers of %s can get no data either.",
                phrase_count(count - RACKS_SHOWN, "more rack", "more racks").text);
}

/* ---- single servers ---- */

static bool is_in_maintenance(const struct data_node *n, const struct data_node *)
{
    return n->maintenance;
}

static bool has_no_slot(const struct data_node *n, const struct data_node *)
{
    return data_node_takes_data(n) && n->named_all && n->max_volumes == 0 && n->volume_count == 0;
}

void unused_servers_report(struct monitor *monitor, const struct reporter *reporter)
{
    struct rack_census census = {0};
    struct server_names names = name_servers(monitor->topology, is_in_maintenance, NULL);

    if (names.text[0] != '\0')
        reportf(reporter, "%s can get no data until the maintenance mode is ended.", names.text);
    names = name_servers(monitor->topology, has_no_slot, NULL);
    if (names.text[0] != '\0')
        reportf(reporter, "%s can get no data for lack of a volume slot. Check -max, and the free space.", names.text);
    if (rack_census_take(monitor->topology, NULL, NULL, &census) == 0 && census.count > 1)
        report_racks(monitor, &census, reporter);
    rack_census_release(&census);
}

static void add_note(void *findings, const char *text)
{
    struct finding f = finding_of(FINDING_PLACEMENT, SEVERITY_FINE, "");

    finding_say(f.what, "%s", text);
    findings_add(findings, &f);
}

void check_unused_servers(const struct cluster_check *check)
{
    if (check->out->verdict == SEVERITY_FINE)
        unused_servers_report(check->monitor, &(struct reporter){check->now_s, add_note, check->out});
}
