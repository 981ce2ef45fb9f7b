/* Reports volumes whose replication is lower than the default, or than that of the data that depends on them. */
#include "master/health/cluster_findings.h"

#include <stdio.h>

#include "master/growth/volume_growth.h"
#include "master/policy/default_replication.h"
#include "master/policy/policy.h"
#include "master/policy/redundancy.h"
#include "master/topology/volume_layout.h"
#include "needle/check.h"
#include "net/health/advice.h"

struct survey {
    struct monitor *monitor;
    struct replica_placement need[COLLECTION_FS + 1]; /* by role */
    uint32_t first_default_id;                        /* the oldest volume that has the default replication without a policy */
    enum severity severity;
    struct data_share weak;
    const struct volume_layout *example, *journal; /* weak ones: of users or content, and of the journals */
    bool has_unconverted;                          /* a weak volume has no policy that raises it */
    bool has_single_replicas;                      /* in a collection of the gateways */
    const char *single_by_policy;                  /* such a base collection, which -keepPolicies leaves alone; or NULL */
};

static int find_first_default(struct volume_layout *l, void *arg)
{
    struct survey *s = arg;

    if (l->volume_count > 0 && l->least_volume_id < s->first_default_id &&
        replica_placement_to_byte(l->placement) == replica_placement_to_byte(s->monitor->self->default_placement) &&
        !policy_sets(policy_find(s->monitor->policies, l->collection), POLICY_REPLICATION))
        s->first_default_id = l->least_volume_id;
    return 0;
}

/* A client may have requested the replication of a user's collection from an earlier leader, and the exit status must not depend on
 * an election.  So such files are at risk only if they have one replica, and all their volumes predate the default. */
static bool is_at_risk(const struct survey *s, const struct volume_layout *l)
{
    return volume_layout_role(l) != COLLECTION_USER ||
           (replica_placement_copies(l->placement) == 1 && l->greatest_volume_id < s->first_default_id);
}

static int survey_layout(struct volume_layout *l, void *arg)
{
    struct survey *s = arg;
    enum collection_role role = volume_layout_role(l);
    bool is_shared = redundancy_is_shared_journal(s->monitor->topology, l->collection);
    struct replica_placement need = s->need[is_shared ? role : COLLECTION_USER];
    const struct collection_policy *p = policy_find(s->monitor->policies, l->collection);
    bool has_policy = policy_sets(p, POLICY_REPLICATION);

    if (role != COLLECTION_USER && l->volume_count > 0 && replica_placement_copies(l->placement) == 1 &&
        (!has_policy || !collection_is_derived(l->collection))) {
        s->has_single_replicas = true;
        if (has_policy && !is_shared && replica_placement_copies(p->replication) == 1)
            s->single_by_policy = l->collection;
    }
    if (l->usage.files == 0 || replication_covers(l->placement, need))
        return 0;
    bool suffices = has_policy && replication_covers(p->replication, need);

    /* The operator may choose fewer replicas for anything but the journals, on which the data in other collections depends. */
    if (!is_shared && (has_policy ? !suffices : l->replication_requested))
        return 0;
    data_share_add(&s->weak, role, l->usage.files);
    s->has_unconverted |= !suffices;
    if (is_at_risk(s, l))
        s->severity = SEVERITY_AT_RISK;
    if (is_shared)
        s->journal = l;
    else if (s->example == NULL || l->usage.files > s->example->usage.files)
        s->example = l;
    return 0;
}

static bool journal_needs_more(const struct survey *s)
{
    return s->journal != NULL && !replication_covers(s->monitor->self->default_placement, s->need[volume_layout_role(s->journal)]);
}

/* Without -replication the command takes the default.  Either way the journals get what they need.  If that is more,
 * the command names no replication: the default would look too low, and theirs would raise all other collections. */
static struct advice_command raise_command(const struct survey *s)
{
    const struct monitor *monitor = s->monitor;
    bool names_default = replica_placement_copies(monitor->self->default_placement) > 1 && !journal_needs_more(s);
    char replication[4];

    replica_placement_format(monitor->self->default_placement, replication);
    if (!names_default)
        return advice_command("dfs collection set -all -keepPolicies -master %s", monitor->self->address);
    return advice_command("dfs collection set -all -replication %s -keepPolicies -master %s", replication, monitor->self->address);
}

static void report_weak(const struct cluster_check *check, const struct survey *s)
{
    struct finding f = finding_of(FINDING_WEAK_REPLICATION, s->severity, "");
    struct data_phrase data = data_share_phrase(&s->weak, check->files);
    char has[4], need[4];

    if (s->example != NULL) {
        replica_placement_format(s->example->placement, has);
        replica_placement_format(check->monitor->self->default_placement, need);
        finding_say(f.what, "The default replication is %s, but %s %s a lower one, such as %s in %s%s%s.", need, data.text,
                    data.is_singular ? "has" : "have", has,
                    s->example->collection[0] != '\0' ? "collection '" : "the default collection", s->example->collection,
                    s->example->collection[0] != '\0' ? "'" : "");
    }
    if (s->journal != NULL) {
        replica_placement_format(s->journal->placement, has);
        replica_placement_format(s->need[volume_layout_role(s->journal)], need);
        finding_say(f.what, "Collection '%s' has volumes with replication %s, and needs %s: whole %s are lost with them.",
                    s->journal->collection, has, need, gateway_data_phrase(check->files, "and").text);
        const char *dependent =
            redundancy_journal_need(check->monitor->policies, volume_layout_role(s->journal), s->journal->placement).derived;

        if (dependent != NULL)
            finding_say(f.what, "That includes the data in collection '%s', despite its own replication.", dependent);
    }
    const char *obstacle = auto_raise_obstacle(check->monitor->policies);

    if (!s->has_unconverted)
        finding_say(f.doing, "The volumes are being converted.");
    else if (obstacle != NULL && obstacle[0] != '\0')
        finding_say(f.doing, "The automatic conversion waits, because %s.", obstacle);
    if (s->has_unconverted && s->example != NULL)
        finding_say(f.advice, "If a collection is meant to have fewer replicas, give it a policy that says so.");
    finding_say(f.advice, "%s: %s", s->has_unconverted ? "To raise the replication of the existing data" : "To follow the progress",
                raise_command(s).text);
    findings_add(check->out, &f);
}

/* The default if that has several replicas.  Otherwise three replicas, or else two, in a placement that the servers allow. */
static struct replica_placement suggested_replication(struct monitor *monitor)
{
    struct replica_placement rp = monitor->self->default_placement;

    for (unsigned replicas = 3; replicas > 1 && replica_placement_copies(rp) == 1; replicas--)
        rp = default_replication_that_fits(monitor->policies, replicas);
    return replica_placement_copies(rp) > 1 ? rp : (struct replica_placement){0, 0, 1};
}

static void report_single_replicas(const struct cluster_check *check, const struct survey *s)
{
    struct finding f = finding_of(FINDING_UNDER_REPLICATED, SEVERITY_FINE, "");
    const char *self = check->monitor->self->address;
    char replication[4];

    replica_placement_format(suggested_replication(check->monitor), replication);
    finding_say(f.what, "Volumes that hold %s have replication 000, so that data is lost with any server that stores it.",
                gateway_data_phrase(check->files, "or").text);
    if (default_replication_stage(check->monitor->policies) == REPLICATION_PENDING)
        finding_say(f.doing, "All data gets three replicas once three hosts run dfs, reach each other, and have room for it.");
    if (replica_placement_copies(check->monitor->self->default_placement) == 1)
        finding_say(f.advice, "Set -defaultReplication to %s on all masters.", replication);
    if (s->single_by_policy != NULL)
        finding_say(
            f.advice, "The policy of collection '%s' names 000, so change that first: %s", s->single_by_policy,
            advice_command("dfs collection set -replication %s -master %s %s", replication, self, s->single_by_policy).text);
    finding_say(f.advice, "To raise the replication of the existing data: %s",
                advice_command("dfs collection set -all -replication %s -keepPolicies -master %s", replication, self).text);
    findings_add(check->out, &f);
}

/* Spreads the replicas over more racks or data centers if the servers do not allow the replication as it is. */
static struct replica_placement placeable(struct grower *grower, struct replica_placement need)
{
    const struct placement_filter filter = {.role = COLLECTION_JOURNAL_LOG};

    for (struct replica_placement rp = need;;) {
        if (volume_growth_can_place(grower, rp, DISK_TYPE_ANY, &filter))
            return rp;
        if (rp.same_rack > 0) {
            rp.same_rack--;
            rp.other_racks++;
        } else if (rp.other_racks > 0) {
            rp.other_racks--;
            rp.other_data_centers++;
        } else {
            return need;
        }
    }
}

static void advise_raising(struct monitor *monitor, const char *journal, struct replica_placement need, struct finding *f)
{
    struct replica_placement has = redundancy_of_collection(monitor->policies, journal);
    char replication[4];

    if (replication_covers(has, need))
        return;
    replica_placement_format(placeable(monitor->grower, replication_covering(has, need)), replication);
    finding_say(
        f->advice, "To protect '%s' as well: %s", journal,
        advice_command("dfs collection set -replication %s -master %s %s", replication, monitor->self->address, journal).text);
}

/* This is only a note, because the operator may have chosen the code to save space, and new data has the replication anyway. */
static void check_journals_against_codes(const struct cluster_check *check)
{
    struct monitor *monitor = check->monitor;
    struct journal_need need = redundancy_journal_need(monitor->policies, COLLECTION_JOURNAL_LOG, (struct replica_placement){0});
    const char *journal = need.with_code != NULL ? redundancy_weaker_journal(monitor->policies, COLLECTION_S3, need.coded) : NULL;
    struct finding f = finding_of(FINDING_WEAK_REPLICATION, SEVERITY_FINE, "");
    char has_text[4];

    if (journal == NULL)
        return;
    struct replica_placement has = redundancy_of_collection(monitor->policies, journal);

    replica_placement_format(has, has_text);
    finding_say(f.what, "The code of collection '%s' survives more than the journals that hold its names: '%s' has replication %s.",
                redundancy_journal_need(monitor->policies, COLLECTION_JOURNAL_LOG, has).with_code, journal, has_text);
    advise_raising(monitor, monitor->topology->gateway_collections.log, need.coded, &f);
    advise_raising(monitor, monitor->topology->gateway_collections.data, need.coded, &f);
    findings_add(check->out, &f);
}

void check_weak_replication(const struct cluster_check *check)
{
    struct monitor *monitor = check->monitor;
    struct survey s = {.monitor = monitor, .first_default_id = UINT32_MAX};

    for (enum collection_role role = COLLECTION_USER; role <= COLLECTION_FS; role++)
        s.need[role] =
            replication_covering(monitor->self->default_placement,
                                 redundancy_journal_need(monitor->policies, role, monitor->self->default_placement).replicated);
    volume_layout_each(monitor->topology, find_first_default, &s);
    volume_layout_each(monitor->topology, survey_layout, &s);
    if (s.example != NULL || s.journal != NULL)
        report_weak(check, &s);
    else if (s.has_single_replicas && monitor->topology->nodes_up >= 2 &&
             (check->files->has_s3 || check->files->has_fs || check->files->has_vdisks))
        report_single_replicas(check, &s);
    else
        check_journals_against_codes(check);
}
