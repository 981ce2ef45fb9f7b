/* Collects what the collections need for new volumes, and compares the servers that meet it before and after a loss. */
#include "master/policy/loss.h"

#include <stdio.h>
#include <stdlib.h>

#include "master/growth/volume_growth.h"
#include "master/policy/policy.h"
#include "master/policy/redundancy.h"
#include "master/policy/tiers.h"
#include "master/topology/collection_totals.h"
#include "master/topology/volume_layout.h"
#include "needle/array.h"
#include "needle/err.h"

/* The heartbeats may not have reported the first files of a layout that was used within this time. */
#define UNREPORTED_S 60u

/* ---- the servers ---- */

static int census_of(struct loss_model *model, uint8_t disk_type, const struct rack_census **out)
{
    struct rack_census *c = &model->censuses[min_u64(disk_type, DISK_TYPES_MAX)];

    *out = c;
    return c->racks != NULL ? 0 : rack_census_take_on(model->policies->topology, disk_type, NULL, NULL, c);
}

static uint32_t required_for(const struct raft_cluster *raft, struct replica_placement rp)
{
    return min_replicas_required(raft_cluster_fsm(raft)->min_replicas, replica_placement_copies(rp));
}

/* ---- the needs ---- */

static int add_need(struct loss_model *model, struct write_need need)
{
    for (struct write_need *n = model->needs; n != NULL && n < model->needs + model->count; n++) {
        if (n->disk_type == need.disk_type &&
            replica_placement_to_byte(n->placement) == replica_placement_to_byte(need.placement)) {
            n->has_journals |= need.has_journals;
            return 0;
        }
    }
    if (!ARRAY_RESERVE(model->needs, model->cap, model->count + 1))
        return DFS_ENOMEM;
    model->needs[model->count++] = need;
    return 0;
}

/* What is left of a short hot type is soon used up, because no volume can move away while the cold type lacks servers. */
static bool depends_on_cold_type(struct policies *policies, const struct collection_policy *p, struct replica_placement rp,
                                 uint8_t hot_type)
{
    struct cold_pressure pressure = cold_pressure_of(policies, p);

    return pressure.lacking_bytes > 0 || pressure.lacking_volumes > 0 ||
           volume_growth_check(policies->grower, rp, hot_type) == DFS_ENOSPC;
}

/* As in an assign, the policy replaces what the clients ask for, and its cold type takes the volumes that the hot one cannot. */
static int add_collection(struct loss_model *model, const char *collection, struct replica_placement rp, uint8_t disk_type)
{
    struct policies *policies = model->policies;
    const struct collection_policy *p = policy_find(policies, collection);

    if (policy_sets(p, POLICY_REPLICATION))
        rp = p->replication;
    if (policy_sets(p, POLICY_DISK) && !disk_types_find(&policies->topology->disk_types, bytes_str(p->disk), &disk_type))
        disk_type = DISK_TYPE_ANY;
    struct write_need need = {rp, disk_type, collection, redundancy_is_shared_journal(policies->topology, collection)};
    int rc = add_need(model, need);

    if (rc != 0 || !cold_disk_type(p, &policies->topology->disk_types, &need.disk_type))
        return rc;
    return depends_on_cold_type(policies, p, rp, disk_type) ? add_need(model, need) : 0;
}

/* The type that the layout's clients ask for, or DISK_TYPE_ANY.  They may have asked only an earlier leader, so volumes on
 * another type than hdd count as requested if the HDDs could have taken them. */
static int find_requested_type(struct loss_model *model, const struct volume_layout *l, uint8_t *out)
{
    const struct rack_census *hdds;

    *out = DISK_TYPE_ANY;
    if (volume_layout_role(l) != COLLECTION_USER)
        return 0;
    if (l->type_requested || l->disk_type == DISK_TYPE_HDD || l->disk_type == DISK_TYPE_ANY) {
        *out = l->type_requested ? l->disk_type : DISK_TYPE_ANY;
        return 0;
    }
    int rc = census_of(model, DISK_TYPE_HDD, &hdds);

    if (rc == 0 && rack_census_fit(hdds, l->placement, (struct rack_range){0}) >= required_for(model->policies->raft, l->placement))
        *out = l->disk_type;
    return rc;
}

/* The gateways name no replication for the content of buckets and file systems, whatever the existing volumes have. */
static int add_layout(struct volume_layout *l, void *arg)
{
    struct loss_model *model = arg;
    const struct policies *policies = model->policies;
    bool is_new = l->volume_count > 0 && l->used_s + UNREPORTED_S >= loop_wall_s(policies->loop);
    struct replica_placement rp =
        collection_holds_content(volume_layout_role(l)) ? policies->self->default_placement : l->placement;
    uint8_t disk_type;

    if (l->usage.files == 0 && !is_new)
        return 0;
    int rc = find_requested_type(model, l, &disk_type);

    return rc == 0 ? add_collection(model, l->collection, rp, disk_type) : rc;
}

/* A tenant may not have written yet.  The layouts show what the clients of a user's collection ask for once it has files. */
static int add_policy(struct loss_model *model, const struct collection_policy *p)
{
    const struct topology *t = model->policies->topology;
    const struct collection_totals *totals = collection_totals_find(t, p->collection);
    bool has_files = totals != NULL && totals->usage.files > 0;

    if (!policy_sets(p, POLICY_REPLICATION | POLICY_DISK))
        return 0;
    if (has_files && topology_collection_role(t, p->collection) == COLLECTION_USER)
        return 0;
    return add_collection(model, p->collection, model->policies->self->default_placement, DISK_TYPE_ANY);
}

int loss_model_init(struct loss_model *model, struct policies *policies)
{
    const struct fsm_policies *stored = &raft_cluster_fsm(policies->raft)->policies;

    *model = (struct loss_model){.policies = policies};
    int rc = add_need(model, (struct write_need){.placement = policies->self->default_placement, .disk_type = DISK_TYPE_ANY});

    if (rc == 0)
        rc = volume_layout_each(policies->topology, add_layout, model);
    for (uint32_t i = 0; rc == 0 && i < stored->count; i++)
        rc = add_policy(model, &stored->all[i]);
    return rc;
}

void loss_model_release(struct loss_model *model)
{
    for (size_t i = 0; i < ARRAY_LEN(model->censuses); i++)
        rack_census_release(&model->censuses[i]);
    free(model->needs);
    *model = (struct loss_model){0};
}

/* ---- a loss ---- */

/* How many replicas of a new volume can be placed before and after the loss. */
struct fits {
    uint32_t before, after;
    bool has_other_absences;
};

static bool has_offline_servers(const struct rack_census *c)
{
    for (uint32_t i = 0; i < c->count; i++)
        if (c->racks[i].online < c->racks[i].servers)
            return true;
    return false;
}

static int fit_without_domain(struct loss_model *model, const struct loss *loss, const struct write_need *need, struct fits *out)
{
    const struct rack_census *c;
    int rc = census_of(model, need->disk_type, &c);

    if (rc != 0)
        return rc;
    out->before = rack_census_fit(c, need->placement, (struct rack_range){0});
    out->after = rack_census_fit(c, need->placement, rack_census_find(c, loss->data_center, loss->rack));
    out->has_other_absences = has_offline_servers(c);
    return 0;
}

/* The argument of the next two functions, which also collects what they find. */
struct trial {
    const struct loss *loss;
    uint8_t disk_type;
    bool loses_any, has_coinciding; /* among the servers that are online with such disks */
};

static enum rack_presence presence_before(const struct data_node *n, enum rack_presence now, void *arg)
{
    const struct trial *t = arg;

    return t->loss->is_drain && n->up && t->loss->includes(n, t->disk_type, t->loss->arg) ? RACK_ONLINE : now;
}

static enum rack_presence presence_after(const struct data_node *n, enum rack_presence now, void *arg)
{
    struct trial *t = arg;
    const struct loss *loss = t->loss;

    if (presence_before(n, now, t) != RACK_ONLINE)
        return now;
    if (loss->includes(n, t->disk_type, loss->arg)) {
        t->loses_any = true;
        return loss->is_drain ? RACK_NO_MEMBER : RACK_OFFLINE;
    }
    if (loss->coincides == NULL || !loss->coincides(n, t->disk_type, loss->arg))
        return now;
    t->has_coinciding = true;
    return RACK_OFFLINE;
}

static int fit_without_servers(struct loss_model *model, const struct loss *loss, const struct write_need *need, struct fits *out)
{
    const struct topology *topology = model->policies->topology;
    struct trial t = {.loss = loss, .disk_type = need->disk_type};
    struct rack_census before = {0}, after = {0};
    int rc = rack_census_take_on(topology, need->disk_type, presence_before, &t, &before);

    if (rc == 0)
        rc = rack_census_take_on(topology, need->disk_type, presence_after, &t, &after);
    if (rc == 0) {
        out->before = rack_census_fit(&before, need->placement, (struct rack_range){0});
        out->after = t.loses_any ? rack_census_fit(&after, need->placement, (struct rack_range){0}) : out->before;
        out->has_other_absences = t.has_coinciding || has_offline_servers(&before);
    }
    rack_census_release(&after);
    rack_census_release(&before);
    return rc;
}

int loss_assess(struct loss_model *model, const struct loss *loss, struct loss_effect *out)
{
    struct loss_effect effect = {0};

    for (const struct write_need *need = model->needs; need < model->needs + model->count; need++) {
        uint32_t required = required_for(model->policies->raft, need->placement);
        struct fits fits = {0};
        int rc =
            loss->includes != NULL ? fit_without_servers(model, loss, need, &fits) : fit_without_domain(model, loss, need, &fits);

        if (rc != 0)
            return rc;
        if (fits.before < required || fits.after >= required)
            continue;
        if (effect.count < LOSS_WRITES_MAX)
            effect.writes[effect.count] = (struct stopped_write){*need, required, fits.after, !fits.has_other_absences};
        effect.count++;
        effect.stops_journals |= need->has_journals;
    }
    *out = effect;
    return 0;
}

/* ---- the description ---- */

static void report_write(const struct policies *policies, const struct stopped_write *w, const struct reporter *reporter)
{
    const char *collection = w->need.collection;
    char replication[4], disk[DISK_TYPE_NAME_MAX + 32] = "", example[COLLECTION_NAME_MAX + 32] = "";

    replica_placement_format(w->need.placement, replication);
    if (w->need.disk_type != DISK_TYPE_ANY)
        snprintf(disk, sizeof disk, " on disk type '%s'", disk_types_shown(&policies->topology->disk_types, w->need.disk_type));
    if (collection != NULL && collection[0] != '\0')
        snprintf(example, sizeof example, ", as to collection '%s',", collection);
    reportf(reporter,
            "Writes with replication %s%s%s would stop: with -minReplicas %s they need %s, and %u could be placed elsewhere.",
            replication, disk, example, min_replicas_name(raft_cluster_fsm(policies->raft)->min_replicas),
            phrase_count(w->required, "replica", "replicas").text, w->left);
}

void loss_effect_report(const struct policies *policies, const struct loss_effect *e, const struct reporter *reporter)
{
    for (uint32_t i = 0; i < e->count && i < LOSS_WRITES_MAX; i++)
        report_write(policies, &e->writes[i], reporter);
    if (e->count > LOSS_WRITES_MAX)
        reportf(reporter, "The same applies to %s of replication and disk type.",
                phrase_count(e->count - LOSS_WRITES_MAX, "more combination", "more combinations").text);
    if (e->stops_journals)
        reportf(reporter, "The journals are among them, so writes to all buckets, file systems and virtual disks would stop.");
}
