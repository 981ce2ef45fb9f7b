/* Computes, checks and describes the effect of a change to a policy. */
#include "master/policy/effect.h"

#include <stdio.h>

#include "master/growth/volume_growth.h"
#include "master/policy/derived.h"
#include "master/policy/policy.h"
#include "master/policy/settings.h"
#include "master/topology/collection_totals.h"
#include "needle/err.h"

#define PLACEMENT_FIELDS (POLICY_REPLICATION | POLICY_DISK)

struct walk {
    struct policies *policies;
    struct policy_effect *effect;
    const struct collection_totals *totals;
    uint8_t disk_type; /* of the new policy; DISK_TYPE_ANY if it names none */
};

/* Returns false if no server has reported the policy's disk type. */
static bool find_disk_type(const struct topology *t, const struct collection_policy *p, uint8_t *out)
{
    *out = DISK_TYPE_ANY;
    return !policy_sets(p, POLICY_DISK) || disk_types_find(&t->disk_types, bytes_str(p->disk), out);
}

/* ---- computing ---- */

static int count_conversion(struct volume_layout *l, void *arg)
{
    const struct walk *w = arg;
    struct policy_effect *e = w->effect;
    struct replica_placement rp = policy_sets(&e->after, POLICY_REPLICATION) ? e->after.replication : l->placement;
    bool moves = w->disk_type != DISK_TYPE_ANY && !policy_names_disk_type(&e->after, l);
    uint64_t has = replica_placement_copies(l->placement), wants = replica_placement_copies(rp);

    if (l->totals != w->totals || (!moves && replica_placement_to_byte(rp) == replica_placement_to_byte(l->placement)))
        return 0;
    uint64_t created = moves ? wants : wants - min_u64(wants, has);

    e->convert_volumes += l->usage.volumes;
    e->convert_bytes += l->usage.bytes;
    e->needed_slots += created * l->usage.volumes;
    e->needed_bytes += created * l->usage.bytes;
    e->surplus_replicas += (has - min_u64(has, wants)) * l->usage.volumes;
    return 0;
}

static void count_expiry(struct topo_volume *v, void *arg)
{
    const struct walk *w = arg;
    struct policy_effect *e = w->effect;
    uint64_t ttl_s = (uint64_t)ttl_minutes(e->after.ttl) * 60;

    if (v->layout->totals != w->totals || !policy_shortens(w->policies->topology, &e->after, v->layout->ttl))
        return;
    const struct replica *r = &v->replicas[0];
    uint64_t files = replica_live_files(r), now_s = loop_wall_s(w->policies->loop);
    uint64_t expiry_s = min_u64(expiry_last_write_s(v), now_s) + ttl_s;

    if (expiry_s <= now_s) {
        e->expired_volumes++;
        e->expired_files += files;
        e->expired_bytes += r->size_bytes - min_u64(r->size_bytes, r->deleted_bytes);
    } else if (files > 0) {
        e->next_expiry_s = e->expiring_files == 0 ? expiry_s : min_u64(e->next_expiry_s, expiry_s);
        e->expiring_files += files;
    }
}

void policy_effect_of(struct policies *policies, const struct policy_change *change, struct policy_effect *out)
{
    const struct fsm *state = raft_cluster_fsm(policies->raft);
    const struct collection_policy *before = policy_find(policies, change->to.collection);
    struct walk w = {
        .policies = policies, .effect = out, .totals = collection_totals_find(policies->topology, change->to.collection)};
    struct topo_usage usage = w.totals != NULL ? w.totals->usage : (struct topo_usage){0};

    *out = (struct policy_effect){.after = fsm_policies_preview(&state->policies, change)};
    if (before != NULL)
        out->before = *before;
    out->changed = policy_differences(&out->before, &out->after);
    out->offline_volumes = max_u64(fsm_sets_count(&state->sets, out->after.hash), usage.volumes) - usage.volumes;
    out->exists = usage.volumes + out->offline_volumes > 0;
    out->used_bytes = policy_enforces(policies->topology, before, POLICY_QUOTA) ? quota_usage(policies, before) : usage.bytes;
    if (policy_sets(&out->after, PLACEMENT_FIELDS) && find_disk_type(policies->topology, &out->after, &w.disk_type)) {
        volume_layout_each(policies->topology, count_conversion, &w);
        TOPOLOGY_FOREACH_NODE(n, policies->topology) {
            uint64_t slots = data_node_free_slots_on(n, w.disk_type);

            out->free_slots += slots;
            out->free_bytes += slots > 0 ? room_of_node(n, w.disk_type, false).usable_bytes : 0;
        }
    }
    for (uint32_t cursor = 0; (out->changed & POLICY_TTL) && topology_scan(policies->topology, &cursor, count_expiry, &w);)
        continue;
}

/* ---- checking ---- */

/* Whether the layout has complete volumes on at least the servers that the new policy asks for.  The policy can then be met even
 * if no slot is free, so that a full cluster can lower a replication. */
static int proves_placement(struct volume_layout *l, void *arg)
{
    const struct walk *w = arg;
    struct replica_placement has = l->placement, wants = w->effect->after.replication;

    return l->totals == w->totals && l->usage.volumes > 0 &&
           l->usage.replicas >= l->usage.volumes * replica_placement_copies(has) &&
           (w->disk_type == DISK_TYPE_ANY || w->disk_type == l->disk_type) && has.same_rack >= wants.same_rack &&
           has.other_racks >= wants.other_racks && has.other_data_centers >= wants.other_data_centers;
}

static int reject_disk_type(const struct disk_types *types, const char *name, char why[POLICY_REJECTION_MAX])
{
    size_t n = (size_t)snprintf(why, POLICY_REJECTION_MAX, "no volume server has a disk of type '%s'; known types", name);

    for (unsigned type = 0; type <= types->last && n < POLICY_REJECTION_MAX; type++)
        n += (size_t)snprintf(why + n, POLICY_REJECTION_MAX - n, "%s %s", type == 0 ? ":" : ",",
                              disk_types_shown(types, (uint8_t)type));
    return DFS_ENOSPC;
}

static int check_placement(struct policies *policies, const struct policy_effect *e, char why[POLICY_REJECTION_MAX])
{
    struct policy_effect wanted = *e;
    struct walk w = {
        .policies = policies, .effect = &wanted, .totals = collection_totals_find(policies->topology, e->after.collection)};
    struct placement_filter filter = {0};
    char replication[4], missing[POLICY_REJECTION_MAX - 140];

    if (!policy_sets(&e->after, POLICY_REPLICATION))
        wanted.after.replication = policies->self->default_placement;
    if (!find_disk_type(policies->topology, &e->after, &w.disk_type))
        return reject_disk_type(&policies->topology->disk_types, e->after.disk, why);
    filter.role = derived_expected_role(policies, e->after.collection);
    if (volume_growth_can_place(policies->grower, wanted.after.replication, w.disk_type, &filter) ||
        volume_layout_each(policies->topology, proves_placement, &w) != 0)
        return 0;
    replica_placement_format(wanted.after.replication, replication);
    volume_growth_explain(policies->grower, wanted.after.replication, w.disk_type, &filter, missing, sizeof missing);
    snprintf(why, POLICY_REJECTION_MAX, "the cluster cannot store replication %s%s%s: %s", replication,
             policy_sets(&e->after, POLICY_DISK) ? " on " : "",
             policy_sets(&e->after, POLICY_DISK) ? disk_type_shown(e->after.disk) : "", missing);
    return DFS_ENOSPC;
}

/* The cold type must be able to hold the same replication. */
static int check_cold_placement(struct policies *policies, const struct policy_effect *e, char why[POLICY_REJECTION_MAX])
{
    struct policy_effect cold = *e;

    memcpy(cold.after.disk, e->after.cold_disk, sizeof cold.after.disk);
    return check_placement(policies, &cold, why);
}

/* Why no collection of that role can have the policy's cold settings, as a static text; or NULL. */
static const char *why_not_cold(const struct collection_policy *p, enum collection_role role)
{
    if (!policy_sets(p, POLICY_COLD_DISK))
        return NULL;
    if (collection_holds_journals(role))
        return "virtual disks and journals cannot have a cold disk type, because their old volumes stay in use";
    if (!policy_sets(p, POLICY_DISK))
        return "-coldDisk needs -disk, the type for new data; to remove both, give each the value none";
    if (disk_type_is_journal(p->cold_disk))
        return "the disk type " DISK_TYPE_JOURNAL_NAME " is reserved for the records of journals";
    return strcmp(p->disk, p->cold_disk) == 0 ? "-coldDisk must differ from -disk" : NULL;
}

int policy_effect_check(struct policies *policies, const struct policy_effect *e, char why[POLICY_REJECTION_MAX])
{
    const char *name = e->after.collection;
    uint32_t newly_set = e->changed & e->after.fields;
    unsigned replicas = replica_placement_copies(e->after.replication);

    if ((newly_set & (POLICY_TTL | POLICY_QUOTA)) && derived_expected_role(policies, name) != COLLECTION_USER) {
        snprintf(why, POLICY_REJECTION_MAX, "collection '%.100s' " COLLECTION_OF_GATEWAYS " and cannot have %s", name,
                 (newly_set & POLICY_TTL) ? "a ttl: use a bucket's lifecycle rules"
                                          : "a quota: a disk is limited by its size, and a bucket by `dfs s3 bucket -quota`");
        return DFS_EINVAL;
    }
    const char *cold_fault = why_not_cold(&e->after, derived_expected_role(policies, name));

    if (cold_fault != NULL && (e->changed & (POLICY_DISK | POLICY_COLD)) != 0) {
        snprintf(why, POLICY_REJECTION_MAX, "%s", cold_fault);
        return DFS_EINVAL;
    }
    if (replicas > GROWTH_REPLICAS_MAX) {
        snprintf(why, POLICY_REJECTION_MAX, "replication asks for %u replicas: the maximum is %d", replicas, GROWTH_REPLICAS_MAX);
        return DFS_EINVAL;
    }
    if (e->before.fields == 0 && e->after.fields != 0 && raft_cluster_fsm(policies->raft)->policies.count == FSM_POLICIES_MAX) {
        snprintf(why, POLICY_REJECTION_MAX, "the cluster has %u policies, which is the limit", FSM_POLICIES_MAX);
        return DFS_ENOSPC;
    }
    int rc = (newly_set & PLACEMENT_FIELDS) ? check_placement(policies, e, why) : 0;

    if (rc == 0 && policy_sets(&e->after, POLICY_COLD_DISK) && (newly_set & (POLICY_REPLICATION | POLICY_COLD_DISK)) != 0)
        rc = check_cold_placement(policies, e, why);
    return rc;
}

/* Whether the change sends existing volumes to other disks or servers now. */
static bool starts_conversion(const struct policy_effect *e)
{
    bool leaves_cold_type = (e->changed & e->before.fields & POLICY_COLD_DISK) != 0 && policy_sets(&e->after, POLICY_DISK);

    return (e->changed & e->after.fields & PLACEMENT_FIELDS) != 0 || leaves_cold_type;
}

static bool lowers_ttl(const struct policy_effect *e)
{
    return policy_sets(&e->after, POLICY_TTL) &&
           (!policy_sets(&e->before, POLICY_TTL) || ttl_minutes(e->after.ttl) < ttl_minutes(e->before.ttl));
}

bool policy_effect_needs_force(const struct policy_effect *e, char why[POLICY_REJECTION_MAX])
{
    if (lowers_ttl(e) && e->expired_files > 0)
        snprintf(why, POLICY_REJECTION_MAX, "this ttl deletes %s (%s) now", phrase_files(e->expired_files).text,
                 phrase_bytes(e->expired_bytes).text);
    else if (lowers_ttl(e) && e->offline_volumes > 0)
        snprintf(why, POLICY_REJECTION_MAX, "this ttl may delete files now, because the age of %s is unknown",
                 phrase_count(e->offline_volumes, "offline volume", "offline volumes").text);
    else if (starts_conversion(e) && (e->needed_bytes > e->free_bytes || e->needed_slots > e->free_slots))
        snprintf(why, POLICY_REJECTION_MAX, "the conversion needs %s and %s, but only %s and %s are free",
                 phrase_bytes(e->needed_bytes).text, phrase_count(e->needed_slots, "slot", "slots").text,
                 phrase_bytes(e->free_bytes).text, phrase_count(e->free_slots, "slot", "slots").text);
    else
        return false;
    return true;
}

/* ---- describing ---- */

static struct phrase phrase_code(const struct code_policy *code)
{
    struct phrase out;

    if (code->k == 0)
        snprintf(out.text, sizeof out.text, "none");
    else
        snprintf(out.text, sizeof out.text, "%s (survive %u %s, quiet %.20s)", code_name(code->k, code->m).text, code->survive,
                 failure_domain_noun(code->domain, code->survive), phrase_span(code->quiet_s).text);
    return out;
}

static void describe_settings(const struct policy_effect *e, bool is_applied, const struct reporter *reporter)
{
    const struct collection_policy *p = &e->after;
    const char *has = e->changed == 0 || is_applied ? "has" : "would have";
    char text[512] = "";
    size_t n = 0;

    for (const struct policy_setting *setting = policy_settings; setting->bit != 0; setting++)
        if (policy_sets(p, setting->bit))
            n += (size_t)snprintf(text + n, sizeof text - n, "%s%s %s", n == 0 ? "" : ", ", setting->noun,
                                  policy_setting_phrase(setting, p).text);
    if (policy_sets(p, POLICY_CODE))
        n += (size_t)snprintf(text + n, sizeof text - n, "%scode %s", n == 0 ? "" : ", ", phrase_code(&p->code).text);
    if (n == 0)
        reportf(reporter, "Collection '%s' %s no policy.", p->collection, has);
    else
        reportf(reporter, "Collection '%s' %s the policy: %s.", p->collection, has, text);
}

static void describe_conversion(const struct topology *t, const struct policy_effect *e, const char *will,
                                const struct reporter *reporter)
{
    if (e->changed & e->before.fields & ~e->after.fields & PLACEMENT_FIELDS)
        reportf(reporter, "Existing volumes keep the replication and the disk type that they have, unless the policy names one.");
    if (!starts_conversion(e))
        return;
    if (collection_holds_journals(topology_collection_role(t, e->after.collection)) && !collection_is_derived(e->after.collection))
        reportf(reporter, "The policy applies to all virtual disks and partitions, whatever replication they were created with.");
    if (e->convert_volumes > 0)
        reportf(reporter, "%s with %s %s be converted in the background.",
                phrase_count(e->convert_volumes, "volume", "volumes").text, phrase_bytes(e->convert_bytes).text, will);
    if (e->needed_slots > 0)
        reportf(reporter, "The new replicas need %s and %s; %s and %s are free.", phrase_bytes(e->needed_bytes).text,
                phrase_count(e->needed_slots, "slot", "slots").text, phrase_bytes(e->free_bytes).text,
                phrase_count(e->free_slots, "slot", "slots").text);
    if (e->surplus_replicas > 0)
        reportf(reporter, "%s %s be removed, which lowers the redundancy.",
                phrase_count(e->surplus_replicas, "replica", "replicas").text, will);
}

static void describe_cold(const struct policy_effect *e, const char *will, const struct reporter *reporter)
{
    const struct collection_policy *p = &e->after;

    if ((e->changed & POLICY_COLD) == 0 || !policy_sets(p, POLICY_COLD_DISK))
        return;
    if (policy_sets(p, POLICY_COLD_AFTER))
        reportf(reporter, "Full volumes %s move to '%s' after %s without a put, or earlier if '%s' is short of room.", will,
                disk_type_shown(p->cold_disk), phrase_span(p->cold_after_s).text, disk_type_shown(p->disk));
    else
        reportf(reporter, "The oldest full volumes %s move to '%s' when '%s' is short of room. -coldAfter would move them by age.",
                will, disk_type_shown(p->cold_disk), disk_type_shown(p->disk));
}

static void describe_expiry(const struct policy_effect *e, const char *will, const struct reporter *reporter)
{
    if (!(e->changed & POLICY_TTL))
        return;
    if (!lowers_ttl(e))
        reportf(reporter, "Files that were written under the earlier ttl keep it, and still expire.");
    if (e->expired_files > 0)
        reportf(reporter, "%s with %s in %s %s be deleted now; `dfs undo` can restore them for -undoDays.",
                phrase_files(e->expired_files).text, phrase_bytes(e->expired_bytes).text,
                phrase_count(e->expired_volumes, "volume", "volumes").text, will);
    if (e->expiring_files > 0)
        reportf(reporter, "%s %s expire later, a whole volume at a time, from %s on.",
                phrase_count(e->expiring_files, "existing file", "existing files").text, will, phrase_time(e->next_expiry_s).text);
}

void policy_effect_describe(const struct topology *t, const struct policy_effect *e, bool is_applied,
                            const struct reporter *reporter)
{
    const char *will = is_applied ? "will" : "would";
    bool is_new = !e->exists && e->before.fields == 0;
    bool is_derived = collection_is_derived(e->after.collection);

    if (is_new && !is_derived)
        reportf(reporter,
                "Note: no collection is named '%s' yet. If the name is mistyped, `dfs collection ls` shows the existing ones.",
                e->after.collection);
    describe_settings(e, is_applied, reporter);
    if (is_new && is_derived && e->after.fields != 0)
        reportf(reporter, "To store data in it, give a bucket, file system, subvolume or disk the option -collection %s.",
                e->after.collection);
    if (is_derived && e->before.fields != 0 && e->after.fields == 0)
        reportf(reporter, "Whatever names this collection goes on writing to it, and its new volumes get the defaults.");
    describe_conversion(t, e, will, reporter);
    describe_cold(e, will, reporter);
    describe_expiry(e, will, reporter);
    if (policy_sets(&e->after, POLICY_QUOTA) && e->exists)
        reportf(reporter, "It uses %s%s.", phrase_bytes(e->used_bytes).text,
                e->used_bytes < e->after.quota_bytes ? ""
                : is_applied || e->changed == 0      ? ", so new blobs are rejected"
                                                     : ", so new blobs would be rejected");
    if (e->offline_volumes > 0 && e->changed != 0)
        reportf(reporter, "These numbers leave out %s.",
                phrase_count(e->offline_volumes, "offline volume", "offline volumes").text);
}
