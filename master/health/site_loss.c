/* Numbers the data centers and the racks at the start of each count, so that a volume costs one look at each of its
 * replicas and shards for each of the two levels. */
#include "master/health/site_loss.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "master/base/locations.h"
#include "master/policy/loss.h"
#include "master/policy/policy.h"
#include "master/policy/redundancy.h"
#include "master/raft/members.h"
#include "master/sets/node_health.h"
#include "master/topology/rack_census.h"
#include "master/topology/volume_layout.h"
#include "needle/err.h"
#include "net/health/advice.h"

/* The failure domains of a level are numbered from 1.  Further ones share NO_DOMAIN, whose loss is not evaluated. */
#define DOMAINS_MAX 64u
#define NO_DOMAIN   0u
#define NOTES_MAX   4u /* for each level */

enum level_id { LEVEL_SITE, LEVEL_RACK, LEVELS };

static const struct wording {
    const char *one, *many;
    const char *across_three, *across_two; /* replications with three replicas */
    const char *option;                    /* the value of -domain */
} wordings[LEVELS] = {
    [LEVEL_SITE] = {"data center", "data centers", "200", "101", "dc"},
    [LEVEL_RACK] = {"rack", "racks", "020", "011", "rack"},
};

struct domain {
    char data_center[TOPOLOGY_NAME_MAX + 1], rack[TOPOLOGY_NAME_MAX + 1]; /* the second is "" for a data center */
    uint32_t voters, servers;                                             /* that are up */
    /* What could not be read without it. */
    struct data_share replicated, coded;
    bool has_local_replication;         /* some of the first has a replication that asks for no other domain of this level */
    char derived[JOURNAL_NAME_MAX];     /* a derived collection among them, or "" */
    char with_policy[JOURNAL_NAME_MAX]; /* one whose policy names such a replication, apart from the journals; or "" */
};

struct level {
    uint32_t count;
    struct domain domains[1 + DOMAINS_MAX];
    struct master_name unplaced; /* a voter that is up and whose domain is unknown; or "" */
};

struct site_count {
    struct level levels[LEVELS];
    uint32_t voters, voters_up;
};

/* The server of a data directory, looked up once in each count. */
struct location_site {
    bool is_known, is_up;
    uint8_t domains[LEVELS];
};

struct site_survey {
    struct monitor *monitor;
    struct site_count counting, shown;
    struct location_site *locations; /* by number - 1; NULL until a count meets a coded volume */
    uint32_t location_count;
};

int site_survey_new(struct monitor *monitor, struct site_survey **out)
{
    struct site_survey *s = calloc(1, sizeof *s);

    if (s == NULL)
        return DFS_ENOMEM;
    s->monitor = monitor;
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

static uint8_t enter_domain(struct level *l, const char *data_center, const char *rack)
{
    for (uint32_t i = 1; i <= l->count; i++)
        if (strcmp(l->domains[i].rack, rack) == 0 && strcmp(l->domains[i].data_center, data_center) == 0)
            return (uint8_t)i;
    if (l->count == DOMAINS_MAX)
        return NO_DOMAIN;
    struct domain *d = &l->domains[++l->count];

    snprintf(d->data_center, sizeof d->data_center, "%s", data_center);
    snprintf(d->rack, sizeof d->rack, "%s", rack);
    return (uint8_t)l->count;
}

static void add_server(struct site_count *c, const struct data_node *n)
{
    for (enum level_id id = 0; id < LEVELS; id++) {
        struct level *l = &c->levels[id];
        uint8_t number = n->up ? enter_domain(l, n->data_center, id == LEVEL_RACK ? n->rack : "") : NO_DOMAIN;

        n->health->domains[id] = number;
        l->domains[number].servers += n->up;
    }
}

/* A master without -dataCenter is where the volume servers of its host are.  NULL: unknown. */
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

static void add_voter(struct site_count *c, const struct topology *t, const struct raft_member *member)
{
    struct level *sites = &c->levels[LEVEL_SITE], *racks = &c->levels[LEVEL_RACK];
    struct master_name name = master_name(member->address);
    const char *data_center = data_center_of(t, member);
    const struct data_node *beside = node_health_beside_master(t, name.text);

    c->voters_up++;
    if (data_center != NULL)
        sites->domains[enter_domain(sites, data_center, "")].voters++;
    else
        sites->unplaced = name;
    if (beside != NULL)
        racks->domains[enter_domain(racks, beside->data_center, beside->rack)].voters++;
    else
        racks->unplaced = name;
}

static bool has_several_domains(const struct site_count *c)
{
    return c->levels[LEVEL_SITE].count > 1 || c->levels[LEVEL_RACK].count > 1;
}

static void add_masters(struct site_count *c, const struct monitor *monitor)
{
    const struct raft_view *v = raft_view(monitor->raft);
    const struct raft_member *end = v->members + v->member_count;

    for (const struct raft_member *member = v->members; member < end; member++)
        if (member->voter && member->up && member->data_center[0] != '\0')
            (void)enter_domain(&c->levels[LEVEL_SITE], member->data_center, "");
    for (const struct raft_member *member = v->members; member < end && has_several_domains(c); member++) {
        c->voters += member->voter;
        if (member->voter && member->up)
            add_voter(c, monitor->topology, member);
    }
}

void site_survey_begin(struct site_survey *s)
{
    struct monitor *monitor = s->monitor;
    struct site_count *c = &s->counting;

    memset(c, 0, sizeof *c);
    if (!master_leads(monitor->self))
        return;
    TOPOLOGY_FOREACH_NODE (n, monitor->topology)
        if (n->health != NULL)
            add_server(c, n);
    add_masters(c, monitor);
}

/* ---- volumes ---- */

static uint8_t domain_of(const struct data_node *n, enum level_id id)
{
    return n != NULL && n->health != NULL ? n->health->domains[id] : NO_DOMAIN;
}

/* The domain that has all current replicas, or NO_DOMAIN. */
static uint8_t only_domain(const struct topo_volume *v, enum level_id id)
{
    uint32_t named = topo_volume_named(v);

    for (uint32_t i = 1; i < named; i++)
        if (domain_of(v->replicas[i].node, id) != domain_of(v->replicas[0].node, id))
            return NO_DOMAIN;
    return named > 0 ? domain_of(v->replicas[0].node, id) : NO_DOMAIN;
}

static struct location_site locate(struct site_survey *s, uint32_t number)
{
    if (s->locations == NULL) {
        s->location_count = raft_cluster_fsm(s->monitor->raft)->location_count;
        s->locations = calloc((size_t)s->location_count + 1, sizeof *s->locations);
    }
    bool is_cached = s->locations != NULL && number >= 1 && number <= s->location_count;

    if (is_cached && s->locations[number - 1].is_known)
        return s->locations[number - 1];
    const struct data_node *n = locations_server(s->monitor->locations, number);
    struct location_site found = {.is_known = true, .is_up = n != NULL};

    for (enum level_id id = 0; id < LEVELS; id++)
        found.domains[id] = domain_of(n, id);
    if (is_cached)
        s->locations[number - 1] = found;
    return found;
}

static void note_collection(struct domain *d, const struct topo_volume *v)
{
    if (d->derived[0] == '\0' && collection_is_derived(v->layout->collection))
        snprintf(d->derived, sizeof d->derived, "%.*s", (int)sizeof d->derived - 1, v->layout->collection);
}

static void add_shards(struct site_survey *s, enum level_id id, const struct topo_volume *v, uint64_t files)
{
    const struct fsm *state = raft_cluster_fsm(s->monitor->raft);
    struct level *l = &s->counting.levels[id];
    uint8_t index_domain = only_domain(v, id); /* the shards are of no use without a replica of the index */
    uint8_t in_domain[1 + DOMAINS_MAX] = {0};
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
        in_domain[at.domains[id]] += at.is_up;
    }
    for (uint32_t i = 1; i <= l->count; i++) {
        if (i == index_domain || (present >= shards.data_shards && present - in_domain[i] < shards.data_shards)) {
            data_share_add(&l->domains[i].coded, volume_layout_role(v->layout), files);
            note_collection(&l->domains[i], v);
        }
    }
}

static bool spans(struct replica_placement rp, enum level_id id)
{
    return rp.other_data_centers > 0 || (id == LEVEL_RACK && rp.other_racks > 0);
}

/* A derived collection with a replication and a disk type of its own may be meant for one data center. */
static bool is_placed_by_choice(const struct policies *policies, const struct volume_layout *l)
{
    const struct collection_policy *p = collection_is_derived(l->collection) ? policy_find(policies, l->collection) : NULL;

    return policy_sets(p, POLICY_REPLICATION) && policy_sets(p, POLICY_DISK);
}

static bool has_own_replication(const struct monitor *monitor, const struct volume_layout *l)
{
    return policy_sets(policy_find(monitor->policies, l->collection), POLICY_REPLICATION) &&
           !redundancy_is_shared_journal(monitor->topology, l->collection);
}

static void add_replicas(struct site_survey *s, enum level_id id, const struct topo_volume *v, uint64_t files)
{
    struct level *l = &s->counting.levels[id];
    uint8_t only = only_domain(v, id);

    if (only == NO_DOMAIN)
        return;
    struct domain *d = &l->domains[only];

    data_share_add(&d->replicated, volume_layout_role(v->layout), files);
    note_collection(d, v);
    if (spans(v->layout->placement, id) || is_placed_by_choice(s->monitor->policies, v->layout))
        return;
    d->has_local_replication = true;
    if (d->with_policy[0] == '\0' && has_own_replication(s->monitor, v->layout))
        snprintf(d->with_policy, sizeof d->with_policy, "%.*s", (int)sizeof d->with_policy - 1, v->layout->collection);
}

void site_survey_add(struct site_survey *s, const struct topo_volume *v, uint64_t files)
{
    for (enum level_id id = 0; id < LEVELS; id++) {
        if (s->counting.levels[id].count < 2)
            continue;
        if (v->coded)
            add_shards(s, id, v, files);
        else
            add_replicas(s, id, v, files);
    }
}

void site_survey_end(struct site_survey *s)
{
    s->shown = s->counting;
    free(s->locations);
    s->locations = NULL;
}

/* ---- notes ---- */

struct review {
    const struct cluster_check *check;
    const struct site_count *count;
    struct rack_census census;
    struct loss_model *model;
    enum level_id level;
    enum level_id remedy; /* the level that advice spreads over; a spread over data centers covers the racks too */
};

static void describe_masters(const struct review *r, const struct domain *d, struct finding *f)
{
    const struct site_count *c = r->count;

    if (d->voters == 0 || c->voters_up - d->voters > c->voters / 2)
        return;
    if (c->voters == 1)
        finding_say(f->what, "It has the only voting master.");
    else
        finding_say(f->what, "It has %u of the %u voting masters, and the others would have no majority.", d->voters, c->voters);
    finding_say(f->what, "Without a majority, %s.", majority_loss_effects());
    finding_say(f->advice, "Spread the masters over three %s, so that none has half of them.", wordings[r->remedy].many);
}

static void advise_on_writes(const struct review *r, const struct stopped_write *w, struct finding *f)
{
    const struct wording *words = &wordings[r->remedy];
    const struct disk_types *types = &r->check->monitor->topology->disk_types;

    if (w->left >= min_replicas_required(MIN_REPLICAS_MAJORITY, replica_placement_copies(w->need.placement))) {
        finding_say(f->advice, "To keep writing, set -minReplicas to majority on all masters.");
        return;
    }
    finding_say(f->advice,
                "To keep writing, use -minReplicas majority, and replication %s with servers in three %s or %s with "
                "at least two servers in each of two.",
                words->across_three, words->many, words->across_two);
    if (w->need.disk_type != DISK_TYPE_ANY)
        finding_say(f->advice, "Those servers need disks of type '%s'.", disk_types_shown(types, w->need.disk_type));
}

static void describe_writes(const struct review *r, const struct domain *d, struct finding *f)
{
    struct reporter in_finding = finding_reporter(f->what, r->check->now_s);
    struct loss_effect effect;

    if (loss_assess(r->model, &(struct loss){.data_center = d->data_center, .rack = d->rack}, &effect) != 0) {
        finding_say(f->what, "The leader lacks the memory to check whether writes would go on.");
    } else if (effect.count > 0) {
        loss_effect_report(r->check->monitor->policies, &effect, &in_finding);
        advise_on_writes(r, &effect.writes[0], f);
    }
}

static void describe_shards(const struct review *r, const struct domain *d, struct finding *f)
{
    if (d->coded.needles == 0)
        return;
    finding_say(f->what, "Coded volumes with %s could not be read, because it has too many of their shards or all their indexes.",
                data_share_phrase(&d->coded, r->check->files).text);
    finding_say(f->advice, "Give the coded collections a policy with -domain %s -survive 1.", wordings[r->remedy].option);
}

static void describe_replicas(const struct review *r, const struct domain *d, struct finding *f)
{
    const struct cluster_check *check = r->check;
    const struct monitor *monitor = check->monitor;
    const struct wording *words = &wordings[r->remedy];
    uint32_t storage_domains = r->remedy == LEVEL_SITE ? r->census.site_count : r->census.count;
    char replication[4];

    if (d->replicated.needles == 0)
        return;
    finding_say(f->what, "It has all replicas of %s, which could not be read.",
                data_share_phrase(&d->replicated, check->files).text);
    if (d->replicated.has_journals)
        finding_say(f->what, "That includes journals, on which whole %s depend.", gateway_data_phrase(check->files, "and").text);
    if (!d->has_local_replication || storage_domains < 2)
        return;
    if (spans(monitor->self->default_placement, r->remedy)) {
        replica_placement_format(monitor->self->default_placement, replication);
    } else {
        snprintf(replication, sizeof replication, "%s", storage_domains > 2 ? words->across_three : words->across_two);
        finding_say(f->advice, "Set -defaultReplication to %s on all masters.", replication);
    }
    if (d->with_policy[0] != '\0')
        finding_say(f->advice,
                    "Collections whose policy names a replication, such as '%s', need a `dfs collection set` of their own.",
                    d->with_policy);
    finding_say(
        f->advice, "To replicate the existing data across %s: %s", words->many,
        advice_command("dfs collection set -all -replication %s -keepPolicies -master %s", replication, monitor->self->address)
            .text);
}

/* Returns false if the cluster would go on without the domain. */
static bool describe_loss(const struct review *r, const struct domain *d, struct finding *f)
{
    *f = finding_of(FINDING_SITE_LOSS, SEVERITY_FINE, "");
    finding_say(f->what, "The cluster depends on the %s.", rack_census_name(&r->census, d->data_center, d->rack).text);
    size_t opening = strlen(f->what);

    describe_masters(r, d, f);
    describe_writes(r, d, f);
    describe_shards(r, d, f);
    describe_replicas(r, d, f);
    if (d->derived[0] != '\0')
        finding_say(f->what, "That includes data of collection '%s'.", d->derived);
    if (r->check->out->verdict != SEVERITY_FINE) /* the cause may be that fault, and not the layout */
        f->advice[0] = '\0';
    return strlen(f->what) > opening;
}

static void report_unplaced_master(const struct cluster_check *check, const char *name)
{
    struct finding f = finding_of(FINDING_SITE_LOSS, SEVERITY_FINE, name);

    finding_say(f.what, "The data center of the master %s is unknown, so the loss of one data center may leave no majority.", name);
    finding_say(f.advice, "Start every master with -dataCenter.");
    findings_add(check->out, &f);
}

static void report_further_domains(const struct review *r, uint32_t count)
{
    struct finding f = finding_of(FINDING_SITE_LOSS, SEVERITY_FINE, "");
    const struct wording *words = &wordings[r->level];

    finding_say(f.what, "The cluster also depends on %u more %s.", count, count == 1 ? words->one : words->many);
    findings_add(r->check->out, &f);
}

/* The only rack of a data center is lost with it, and needs no note of its own. */
static bool is_whole_site(const struct review *r, const struct domain *d)
{
    struct rack_range site = rack_census_find(&r->census, d->data_center, "");

    return r->level == LEVEL_RACK && site.end - site.first < 2;
}

/* Returns whether the cluster is known to survive the loss of any domain of the level. */
static bool review_level(const struct review *r)
{
    const struct level *l = &r->count->levels[r->level];
    const struct domain *further = &l->domains[NO_DOMAIN];
    uint32_t needed = 0, reviewed = 0;
    struct finding f;

    for (const struct domain *d = l->domains + 1; l->count > 1 && d <= l->domains + l->count; d++) {
        if (is_whole_site(r, d))
            continue;
        reviewed++;
        if (describe_loss(r, d, &f) && needed++ < NOTES_MAX)
            findings_add(r->check->out, &f);
    }
    if (needed > NOTES_MAX)
        report_further_domains(r, needed - NOTES_MAX);
    return reviewed > 0 && needed == 0 && l->unplaced.text[0] == '\0' && further->servers + further->voters == 0;
}

static struct phrase review_levels(struct review *r)
{
    const struct level *sites = &r->count->levels[LEVEL_SITE];
    enum level_id top = sites->count > 1 ? LEVEL_SITE : LEVEL_RACK;
    struct phrase redundant = {""};

    for (r->level = top; r->level < LEVELS; r->level++) {
        r->remedy = r->census.site_count > 1 ? LEVEL_SITE : r->level;
        if (review_level(r) && r->level == top)
            redundant = phrase_count(r->count->levels[top].count, wordings[top].one, wordings[top].many);
    }
    if (top == LEVEL_SITE && sites->unplaced.text[0] != '\0')
        report_unplaced_master(r->check, sites->unplaced.text);
    return redundant;
}

struct phrase check_site_loss(const struct cluster_check *check, const struct site_survey *s)
{
    struct loss_model model;
    struct review r = {.check = check, .count = &s->shown, .model = &model};
    struct phrase redundant = {""};

    if (!has_several_domains(&s->shown))
        return redundant;
    if (loss_model_init(&model, check->monitor->policies) == 0 &&
        rack_census_take(check->monitor->topology, NULL, NULL, &r.census) == 0)
        redundant = review_levels(&r);
    rack_census_release(&r.census);
    loss_model_release(&model);
    return redundant;
}
