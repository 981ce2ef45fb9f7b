/* Builds the findings and the metrics about policies. */
#include "master/health/policy_health.h"

#include "master/lookup/lookup.h"
#include "master/policy/effect.h"
#include "master/policy/policy.h"
#include "master/policy/redundancy.h"
#include "master/repair/cold.h"
#include "master/topology/collection_totals.h"
#include "net/health/advice.h"

/* A quota is nearly reached when less than its size divided by this is left. */
#define NEARLY_REACHED_PARTS 10u

/* The collections that a finding is about: their number, and the first as an example. */
struct affected {
    uint32_t count;
    const struct collection_policy *first;
};

static void add_affected(struct affected *a, const struct collection_policy *p)
{
    if (a->count++ == 0)
        a->first = p;
}

static void say_others(struct finding *f, struct affected a)
{
    if (a.count > 1)
        finding_say(f->what, "The same applies to %s, which `dfs collection ls` shows.",
                    phrase_count(a.count - 1, "other collection", "other collections").text);
}

static void report_quota(const struct cluster_check *check, struct affected a, bool is_reached)
{
    struct finding f = finding_of(FINDING_QUOTA, SEVERITY_FINE, "");

    if (a.first == NULL)
        return;
    struct advice_command twice = advice_size(2 * max_u64(a.first->quota_bytes, quota_usage(check->monitor->policies, a.first)));

    f.affects_clients = is_reached;
    finding_say(f.what, "Collection '%s' has %s its quota: it uses %s of %s%s.", a.first->collection,
                is_reached ? "reached" : "nearly reached", phrase_bytes(quota_usage(check->monitor->policies, a.first)).text,
                phrase_bytes(a.first->quota_bytes).text, is_reached ? ", and new blobs are rejected" : "");
    say_others(&f, a);
    finding_say(
        f.advice, "Delete blobs, or raise the quota: %s",
        advice_command("dfs collection set -master %s -quota %s %s", check->monitor->self->address, twice.text, a.first->collection)
            .text);
    findings_add(check->out, &f);
}

static struct expiry_overdue overdue_of(struct policies *policies, const struct collection_policy *p)
{
    const struct policy_state *state = policy_sets(p, POLICY_TTL) ? policy_state_of(policies, p) : NULL;

    return state != NULL ? state->expiry.overdue : (struct expiry_overdue){0};
}

static void report_overdue(const struct cluster_check *check, struct affected a)
{
    struct finding f = finding_of(FINDING_EXPIRY, SEVERITY_FINE, "");

    if (a.first == NULL)
        return;
    struct expiry_overdue overdue = overdue_of(check->monitor->policies, a.first);

    finding_say(f.what, "Collection '%s' still has %s that its ttl should have deleted.", a.first->collection,
                phrase_count(overdue.volumes, "volume", "volumes").text);
    say_others(&f, a);
    finding_say(f.doing, "%s The leader keeps trying.", overdue.why);
    findings_add(check->out, &f);
}

static void check_derived(const struct cluster_check *check)
{
    const struct topology *t = check->monitor->topology;
    struct finding f = finding_of(FINDING_POLICY, SEVERITY_FINE, "");
    struct affected lacking = {0};
    const char *first = NULL;

    for (uint32_t i = 0; i < t->collection_count; i++) {
        const char *name = t->collections[i]->name;

        if (t->collections[i]->usage.files == 0 || !collection_is_derived(name) ||
            topology_collection_role(t, name) == COLLECTION_USER || policy_find(check->monitor->policies, name) != NULL)
            continue;
        if (lacking.count++ == 0)
            first = name;
    }
    if (first == NULL)
        return;
    finding_say(f.what, "Collection '%s' has no policy, so its new volumes get the default replication on any disks.", first);
    say_others(&f, lacking);
    finding_say(f.advice, "If it was imported with a user's blobs, its name makes it a collection of the gateways, which can have "
                          "no ttl or quota and cannot be removed.");
    finding_say(f.advice, "Otherwise give it its settings again: %s",
                advice_command("dfs collection set -master %s -disk TYPE %s", check->monitor->self->address, first).text);
    findings_add(check->out, &f);
}

/* The base's replication alone may have fewer racks or replicas than the collection has now. */
static void advise_raising(struct monitor *monitor, const struct collection_policy *p, struct finding *f)
{
    struct policy_change change = {.replaces = POLICY_REPLICATION, .to = *p};
    struct policy_effect effect;
    char why[POLICY_REJECTION_MAX], wanted[4];

    change.to.fields = POLICY_REPLICATION;
    change.to.replication =
        replication_covering(redundancy_of_new_data(monitor->self, p), redundancy_of_base(monitor->policies, p->collection));
    policy_effect_of(monitor->policies, &change, &effect);
    if (policy_effect_check(monitor->policies, &effect, why) != 0) {
        finding_say(f->advice, "It cannot be raised now, because %s.", why);
        return;
    }
    replica_placement_format(change.to.replication, wanted);
    finding_say(
        f->advice, "If that is not intended: %s",
        advice_command("dfs collection set -master %s -replication %s %s", monitor->self->address, wanted, p->collection).text);
}

/* The policies either all name a replication, or none does. */
static void report_below_base(const struct cluster_check *check, struct affected a)
{
    struct finding f = finding_of(FINDING_POLICY, SEVERITY_FINE, "");
    char own[4], base[4];

    if (a.first == NULL)
        return;
    const char *name = a.first->collection;

    replica_placement_format(redundancy_of_new_data(check->monitor->self, a.first), own);
    replica_placement_format(redundancy_of_base(check->monitor->policies, name), base);
    finding_say(f.what, "Collection '%s' has replication %s by %s, which is weaker than the %s of its base.", name, own,
                policy_sets(a.first, POLICY_REPLICATION) ? "its policy" : "default", base);
    say_others(&f, a);
    advise_raising(check->monitor, a.first, &f);
    findings_add(check->out, &f);
}

static bool lacks_cold_disks(const struct monitor *monitor, const struct collection_policy *p)
{
    uint8_t type;

    return policy_sets(p, POLICY_COLD_DISK) && !cold_disk_type(p, &monitor->topology->disk_types, &type) &&
           !lookup_starting(monitor->lookups);
}

static void report_no_cold_disks(const struct cluster_check *check, struct affected a)
{
    struct finding f = finding_of(FINDING_POLICY, SEVERITY_FINE, "");

    if (a.first == NULL)
        return;
    finding_say(f.what, "No server has the cold disk type '%s' of collection '%s', so its volumes stay where they are.",
                disk_type_shown(a.first->cold_disk), a.first->collection);
    say_others(&f, a);
    finding_say(
        f.advice, "Start a server with such disks, or remove the setting: %s",
        advice_command("dfs collection set -master %s -coldDisk none %s", check->monitor->self->address, a.first->collection).text);
    findings_add(check->out, &f);
}

void check_policies(const struct cluster_check *check)
{
    const struct fsm_policies *all = &raft_cluster_fsm(check->monitor->raft)->policies;
    struct affected reached = {0}, nearly_reached = {0}, overdue = {0}, no_cold_disks = {0};
    struct affected weaker_by_default = {0}, weaker_by_choice = {0};

    for (uint32_t i = 0; i < all->count; i++) {
        const struct collection_policy *p = &all->all[i];

        if (quota_is_reached(check->monitor->policies, p))
            add_affected(&reached, p);
        else if (policy_enforces(check->monitor->topology, p, POLICY_QUOTA) &&
                 quota_usage(check->monitor->policies, p) >= p->quota_bytes - p->quota_bytes / NEARLY_REACHED_PARTS)
            add_affected(&nearly_reached, p);
        if (overdue_of(check->monitor->policies, p).volumes > 0)
            add_affected(&overdue, p);
        if (lacks_cold_disks(check->monitor, p))
            add_affected(&no_cold_disks, p);
        if (redundancy_is_below_base(check->monitor->policies, p))
            add_affected(policy_sets(p, POLICY_REPLICATION) ? &weaker_by_choice : &weaker_by_default, p);
    }
    report_quota(check, reached, true);
    report_quota(check, nearly_reached, false);
    report_overdue(check, overdue);
    report_no_cold_disks(check, no_cold_disks);
    report_below_base(check, weaker_by_default);
    report_below_base(check, weaker_by_choice);
    check_derived(check);
}

static void put_quotas(struct monitor *monitor, struct metric_family f, bool is_usage)
{
    const struct fsm_policies *all = &raft_cluster_fsm(monitor->raft)->policies;

    for (uint32_t i = 0; i < all->count && master_leads(monitor->self); i++) {
        const struct collection_policy *p = &all->all[i];

        if (policy_enforces(monitor->topology, p, POLICY_QUOTA))
            metric_put(f, LABELS("collection", p->collection), is_usage ? quota_usage(monitor->policies, p) : p->quota_bytes);
    }
}

void policy_metrics(struct monitor *monitor, struct text_buffer *out)
{
    put_quotas(monitor,
               metric_family(out, METRIC_GAUGE, "dfs_master_collection_quota_bytes", "Quota of each collection that has one."),
               false);
    put_quotas(monitor, metric_family(out, METRIC_GAUGE, "dfs_master_collection_used_bytes", "Usage of that quota."), true);
    metric_put_counter(out, "dfs_master_expired_volumes_total", "Volumes that a policy's ttl has deleted.",
                       monitor->policies->expiry.deleted);
}
