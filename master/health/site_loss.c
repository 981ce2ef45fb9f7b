/* Numbers the data centers at the start of each count, so that a volume costs one look at each of its replicas and shards. */
#include "master/health/site_loss.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "master/health/node_health.h"
#include "master/health/raft_findings.h"
#include "master/locations.h"
#include "master/master.h"
#include "master/topology/volume_layout.h"
#include "needle/err.h"
#include "net/health/advice.h"

/* Sites are numbered from 1.  Further ones share NO_SITE, whose loss is not evaluated. */
#define SITES_MAX    32u
#define NO_SITE      0u
#define RACKS_MAX    10u /* no replication uses more in one data center */
#define NOTES_MAX    4u
#define REPLICATIONS 256u /* by replica_placement_to_byte() */

struct site {
    char name[TOPOLOGY_NAME_MAX + 1];
    uint32_t voters; /* that are up */
    /* Its volume servers that are up and are not being drained. */
    uint32_t rack_count;
    struct rack {
        const struct data_node *first;
        uint32_t servers;
    } racks[RACKS_MAX];
    /* What could not be read without it. */
    struct data_share replicated, coded;
    bool has_local_replication; /* some of the first has a replication that asks for no other data center */
};

struct site_count {
    uint32_t site_count;
    struct site sites[1 + SITES_MAX];
    uint32_t voters, voters_up;
    struct master_name unplaced; /* a voter that is up and whose data center is unknown; or "" */
    bool uses_replication[REPLICATIONS];
};

/* The site of a data directory, looked up once in each count. */
struct location_site {
    bool is_known, is_up;
    uint8_t site;
};

struct site_survey {
    struct master_server *master;
    struct site_count counting, shown;
    struct location_site *locations; /* by number - 1; NULL until a count meets a coded volume */
    uint32_t location_count;
};

int site_survey_new(struct master_server *m, struct site_survey **out)
{
    struct site_survey *s = calloc(1, sizeof *s);

    if (s == NULL)
        return DFS_ENOMEM;
    s->master = m;
    *out = s;
    return 0;
}

void site_survey_free(struct site_survey *s)
{
    if (s == NULL)
        return;
    free(s->locations);
    free(s);
}

/* ---- servers and masters ---- */

static uint8_t enter_site(struct site_count *c, const char *name)
{
    for (uint32_t i = 1; i <= c->site_count; i++)
        if (strcmp(c->sites[i].name, name) == 0)
            return (uint8_t)i;
    if (c->site_count == SITES_MAX)
        return NO_SITE;
    c->site_count++;
    snprintf(c->sites[c->site_count].name, sizeof c->sites->name, "%s", name);
    return (uint8_t)c->site_count;
}

static void add_server(struct site *site, const struct data_node *n)
{
    for (struct rack *r = site->racks; r < site->racks + site->rack_count; r++) {
        if (strcmp(r->first->rack, n->rack) == 0) {
            r->servers++;
            return;
        }
    }
    if (site->rack_count < RACKS_MAX)
        site->racks[site->rack_count++] = (struct rack){.first = n, .servers = 1};
}

/* A master without -dataCenter, such as one of release 0.4.0, is where the volume servers of its host are.  NULL: unknown. */
static const char *data_center_of(const struct topology *t, const struct raft_member *m)
{
    const char *found = NULL;
    struct addr at;

    if (m->data_center[0] != '\0')
        return m->data_center;
    if (addr_parse(bytes_str(m->address), &at) != 0)
        return NULL;
    TOPOLOGY_FOREACH_NODE (n, t) {
        if (!n->up || strcmp(n->addr.host, at.host) != 0)
            continue;
        if (found != NULL && strcmp(found, n->data_center) != 0)
            return NULL;
        found = n->data_center;
    }
    return found;
}

static void add_masters(struct site_count *c, const struct master_server *m)
{
    const struct raft_view *v = raft_view(m->raft);
    const struct raft_member *end = v->members + v->member_count;

    for (const struct raft_member *member = v->members; member < end; member++)
        if (member->voter && member->up && member->data_center[0] != '\0')
            (void)enter_site(c, member->data_center);
    for (const struct raft_member *member = v->members; member < end && c->site_count > 1; member++) {
        c->voters += member->voter;
        if (!member->voter || !member->up)
            continue;
        const char *name = data_center_of(&m->topology, member);

        c->voters_up++;
        if (name != NULL)
            c->sites[enter_site(c, name)].voters++;
        else
            c->unplaced = master_name(member->address);
    }
}

void site_survey_begin(struct site_survey *s)
{
    struct master_server *m = s->master;
    struct site_count *c = &s->counting;

    memset(c, 0, sizeof *c);
    if (!master_leads(m))
        return;
    TOPOLOGY_FOREACH_NODE (n, &m->topology) {
        if (n->health == NULL)
            continue;
        n->health->site = n->up ? enter_site(c, n->data_center) : NO_SITE;
        if (n->up && !n->draining)
            add_server(&c->sites[n->health->site], n);
    }
    add_masters(c, m);
    c->uses_replication[replica_placement_to_byte(m->default_placement)] = true;
}

/* ---- volumes ---- */

static uint8_t site_of(const struct data_node *n)
{
    return n->health != NULL ? n->health->site : NO_SITE;
}

/* The site that has all current replicas, or NO_SITE. */
static uint8_t only_site(const struct topo_volume *v)
{
    uint32_t named = topo_volume_named(v);

    for (uint32_t i = 1; i < named; i++)
        if (site_of(v->replicas[i].node) != site_of(v->replicas[0].node))
            return NO_SITE;
    return named > 0 ? site_of(v->replicas[0].node) : NO_SITE;
}

static struct location_site locate(struct site_survey *s, uint32_t number)
{
    if (s->locations == NULL) {
        s->location_count = raft_cluster_fsm(s->master->raft)->location_count;
        s->locations = calloc((size_t)s->location_count + 1, sizeof *s->locations);
    }
    bool is_cached = s->locations != NULL && number >= 1 && number <= s->location_count;

    if (is_cached && s->locations[number - 1].is_known)
        return s->locations[number - 1];
    const struct data_node *n = locations_server(&s->master->grower.plans.locations, number);
    struct location_site found = {.is_known = true, .is_up = n != NULL, .site = n != NULL ? site_of(n) : NO_SITE};

    if (is_cached)
        s->locations[number - 1] = found;
    return found;
}

/* `index_site` has all replicas of the volume's index, without which its shards are of no use. */
static void add_shards(struct site_survey *s, const struct topo_volume *v, uint64_t files, uint8_t index_site)
{
    const struct fsm *state = raft_cluster_fsm(s->master->raft);
    uint8_t in_site[1 + SITES_MAX] = {0};
    uint32_t present = 0;
    struct set_record set;
    struct shard_record shards;

    (void)fsm_sets_find(&state->sets, v->id, &set);
    (void)fsm_shards_find(&state->shards, v->id, set_coding_find(&set.coding, SHARD_SET_CURRENT), &shards);
    for (const struct shard_holder *h = shards.holders; h < shards.holders + shards.count; h++) {
        if (h->role != HOLDER_ADMITTED)
            continue;
        struct location_site at = locate(s, h->location);

        present += at.is_up;
        in_site[at.site] += at.is_up;
    }
    for (uint32_t i = 1; i <= s->counting.site_count; i++)
        if (i == index_site || (present >= shards.data_shards && present - in_site[i] < shards.data_shards))
            data_share_add(&s->counting.sites[i].coded, volume_layout_role(v->layout), files);
}

void site_survey_add(struct site_survey *s, const struct topo_volume *v, uint64_t files)
{
    struct site_count *c = &s->counting;

    if (c->site_count < 2)
        return;
    uint8_t only = only_site(v);

    c->uses_replication[replica_placement_to_byte(v->layout->placement)] = true;
    if (v->coded) {
        add_shards(s, v, files, only);
    } else if (only != NO_SITE) {
        data_share_add(&c->sites[only].replicated, volume_layout_role(v->layout), files);
        c->sites[only].has_local_replication |= v->layout->placement.other_data_centers == 0;
    }
}

void site_survey_end(struct site_survey *s)
{
    s->shown = s->counting;
    free(s->locations);
    s->locations = NULL;
}

/* ---- writes ---- */

/* How many replicas of a new volume fit into the site, if it is the volume's main one. */
static uint32_t fit_in_main_site(const struct site *site, struct replica_placement rp)
{
    uint64_t largest_rack = 0;

    for (const struct rack *r = site->racks; r < site->racks + site->rack_count; r++)
        largest_rack = max_u64(largest_rack, r->servers);
    return (uint32_t)(min_u64(largest_rack, 1u + rp.same_rack) + min_u64(site->rack_count - 1, rp.other_racks));
}

/* How many replicas of a new volume can be placed without the site `lost`, which may be NULL. */
static uint32_t fit_without(const struct site_count *c, struct replica_placement rp, const struct site *lost)
{
    uint64_t in_main = 0, sites = 0;

    for (const struct site *site = c->sites + 1; site <= c->sites + c->site_count; site++) {
        if (site == lost || site->rack_count == 0)
            continue;
        in_main = max_u64(in_main, fit_in_main_site(site, rp));
        sites++;
    }
    return sites == 0 ? 0 : (uint32_t)(in_main + min_u64(sites - 1, rp.other_data_centers));
}

/* Finds a replication in use, preferably the default, whose writes work now and would fail without the site. */
static bool stops_writes(const struct master_server *m, const struct site_count *c, const struct site *lost,
                         struct replica_placement *out)
{
    uint32_t first = replica_placement_to_byte(m->default_placement);

    for (uint32_t i = 0; i < REPLICATIONS; i++) {
        uint8_t byte = (uint8_t)(first + i);

        if (!c->uses_replication[byte] || replica_placement_from_byte(byte, out) != 0)
            continue;
        uint32_t required = min_replicas_required(raft_cluster_fsm(m->raft)->min_replicas, replica_placement_copies(*out));

        if (fit_without(c, *out, lost) < required && fit_without(c, *out, NULL) >= required)
            return true;
    }
    return false;
}

/* ---- notes ---- */

static uint32_t count_storage_sites(const struct site_count *c)
{
    uint32_t count = 0;

    for (uint32_t i = 1; i <= c->site_count; i++)
        count += c->sites[i].rack_count > 0;
    return count;
}

static void describe_masters(const struct site_count *c, const struct site *site, struct finding *f)
{
    if (site->voters == 0 || c->voters_up - site->voters > c->voters / 2)
        return;
    if (c->voters == 1)
        finding_say(f->what, "It has the only voting master.");
    else
        finding_say(f->what, "It has %u of the %u voting masters, and the others would have no majority.", site->voters, c->voters);
    finding_say(f->what, "Without a majority, %s.", majority_loss_effects());
    finding_say(f->advice, "Spread the masters over three data centers, so that none has half of them.");
}

static void describe_writes(const struct cluster_check *e, const struct site_count *c, const struct site *site, struct finding *f)
{
    enum min_replicas setting = raft_cluster_fsm(e->master->raft)->min_replicas;
    struct replica_placement rp;
    char replication[4];

    if (!stops_writes(e->master, c, site, &rp))
        return;
    uint32_t copies = replica_placement_copies(rp), left = fit_without(c, rp, site);

    replica_placement_format(rp, replication);
    finding_say(f->what,
                "Writes with replication %s would stop: with -minReplicas %s they need %s, and %u could be placed elsewhere.",
                replication, min_replicas_name(setting),
                phrase_count(min_replicas_required(setting, copies), "replica", "replicas").text, left);
    if (left >= min_replicas_required(MIN_REPLICAS_MAJORITY, copies))
        finding_say(f->advice, "To keep writing, set -minReplicas to majority on all masters.");
    else
        finding_say(f->advice, "To keep writing, use -minReplicas majority, and replication 200 with servers in three data centers "
                               "or 101 with at least two servers in each of two.");
}

static void describe_shards(const struct cluster_check *e, const struct site *site, struct finding *f)
{
    if (site->coded.needles == 0)
        return;
    finding_say(f->what, "Coded volumes with %s could not be read, because it has too many of their shards or all their indexes.",
                data_share_phrase(&site->coded, e->files).text);
    finding_say(f->advice, "Give the coded collections a policy with -domain dc -survive 1.");
}

static void describe_replicas(const struct cluster_check *e, const struct site_count *c, const struct site *site, struct finding *f)
{
    const struct master_server *m = e->master;
    uint32_t storage_sites = count_storage_sites(c);
    char replication[4];

    if (site->replicated.needles == 0)
        return;
    finding_say(f->what, "It has all replicas of %s, which could not be read.",
                data_share_phrase(&site->replicated, e->files).text);
    if (site->replicated.has_journals)
        finding_say(f->what, "That includes journals, on which whole %s depend.", gateway_data_phrase(e->files, "and").text);
    if (!site->has_local_replication || storage_sites < 2)
        return;
    if (m->default_placement.other_data_centers > 0) {
        replica_placement_format(m->default_placement, replication);
    } else {
        snprintf(replication, sizeof replication, "%s", storage_sites > 2 ? "200" : "101");
        finding_say(f->advice, "Set -defaultReplication to %s on all masters.", replication);
    }
    finding_say(f->advice, "To replicate the existing data across data centers: %s",
                advice_command("dfs collection set -all -replication %s -master %s", replication, m->self).text);
}

/* Returns false if the cluster would go on without the site. */
static bool describe_loss(const struct cluster_check *e, const struct site_count *c, const struct site *site, struct finding *f)
{
    *f = finding_of(FINDING_SITE_LOSS, SEVERITY_FINE, "");
    finding_say(f->what, "The cluster depends on the data center '%s'.", site->name);
    size_t opening = strlen(f->what);

    describe_masters(c, site, f);
    describe_writes(e, c, site, f);
    describe_shards(e, site, f);
    describe_replicas(e, c, site, f);
    if (e->out->verdict != SEVERITY_FINE) /* the cause may be that fault, and not the layout */
        f->advice[0] = '\0';
    return strlen(f->what) > opening;
}

static void report_unplaced_master(const struct cluster_check *e, const struct site_count *c)
{
    struct finding f = finding_of(FINDING_SITE_LOSS, SEVERITY_FINE, c->unplaced.text);

    finding_say(f.what, "The data center of the master %s is unknown, so the loss of one data center may leave no majority.",
                c->unplaced.text);
    finding_say(f.advice, "Start every master with -dataCenter.");
    findings_add(e->out, &f);
}

static void report_further_sites(const struct cluster_check *e, uint32_t count)
{
    struct finding f = finding_of(FINDING_SITE_LOSS, SEVERITY_FINE, "");

    finding_say(f.what, "The cluster also depends on %s.", phrase_count(count, "more data center", "more data centers").text);
    findings_add(e->out, &f);
}

uint32_t check_site_loss(const struct cluster_check *e, const struct site_survey *s)
{
    const struct site_count *c = &s->shown;
    uint32_t needed = 0;
    struct finding f;

    if (c->site_count < 2)
        return 0;
    for (const struct site *site = c->sites + 1; site <= c->sites + c->site_count; site++) {
        if (!describe_loss(e, c, site, &f))
            continue;
        needed++;
        if (needed <= NOTES_MAX)
            findings_add(e->out, &f);
    }
    if (needed > NOTES_MAX)
        report_further_sites(e, needed - NOTES_MAX);
    if (c->unplaced.text[0] != '\0')
        report_unplaced_master(e, c);
    bool is_complete = c->unplaced.text[0] == '\0' && c->sites[NO_SITE].rack_count + c->sites[NO_SITE].voters == 0;

    return needed == 0 && is_complete ? c->site_count : 0;
}
