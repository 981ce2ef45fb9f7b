/* Decides the cluster's -minReplicas, and proposes the entries that change it. */
#include "master/sets/min_replicas_setting.h"

#include "master/base/master_node.h"
#include "master/topology/topology.h"
#include "net/sys/log.h"

struct min_replicas_decision min_replicas_decide(const struct raft_view *view, const struct fsm *state)
{
    struct min_replicas_decision d = {.wanted = state->min_replicas};
    uint32_t votes[MIN_REPLICAS_OPTION_LAST + 1] = {0};
    bool takes_default = state->is_new;

    for (const struct raft_member *m = view->members; m < view->members + view->member_count; m++) {
        votes[m->min_replicas] += m->up;
        takes_default &= m->min_replicas == MIN_REPLICAS_AUTO || m->min_replicas == MIN_REPLICAS_OPTION(MIN_REPLICAS_MAJORITY);
    }
    if (takes_default)
        d.wanted = MIN_REPLICAS_MAJORITY;
    for (enum min_replicas value = MIN_REPLICAS_ALL; value <= MIN_REPLICAS_ONE; value++)
        if (votes[MIN_REPLICAS_OPTION(value)] > view->member_count / 2)
            d = (struct min_replicas_decision){.wanted = value, .configured = true};
    for (const struct raft_member *m = view->members; m < view->members + view->member_count && d.dissenter == NULL; m++)
        if (m->up && m->min_replicas != MIN_REPLICAS_AUTO && m->min_replicas != MIN_REPLICAS_OPTION(d.wanted))
            d.dissenter = m;
    return d;
}

bool min_replicas_awaits_servers(const struct min_replicas_setting *setting, enum min_replicas wanted)
{
    const struct fsm *state = raft_cluster_fsm(setting->raft);
    uint32_t missing = wanted == MIN_REPLICAS_MAJORITY ? 3 : 2;

    if (wanted == MIN_REPLICAS_ALL || !state->is_new)
        return false;
    if (fsm_journals_enabled(&state->journals) || state->policies.count > 0) /* both have waited for the servers' volumes */
        return false;
    /* A server that is still opening its volumes may yet show that the cluster is not new. */
    for (const struct data_node *n = setting->topology->nodes; n != NULL && missing > 0; n = n->next)
        missing -= n->named_all || n->away;
    return missing > 0;
}

static void on_committed(void *arg, int rc, const char *why)
{
    struct min_replicas_setting *setting = arg;

    (void)why; /* the Raft view reports a log that cannot be written */
    setting->proposing = false;
    if (rc == 0)
        min_replicas_update(setting);
}

static void on_value_committed(void *arg, int rc, const char *why)
{
    struct min_replicas_setting *setting = arg;

    if (rc == 0)
        log_info("the cluster's -minReplicas is now '%s'", min_replicas_name(raft_cluster_fsm(setting->raft)->min_replicas));
    on_committed(setting, rc, why);
}

static void propose(struct min_replicas_setting *setting, struct entry e, raft_done_fn *done)
{
    setting->proposing = raft_cluster_propose(setting->raft, &e, done, setting) == 0;
}

void min_replicas_update(struct min_replicas_setting *setting)
{
    const struct fsm *state = raft_cluster_fsm(setting->raft);
    struct min_replicas_decision d = min_replicas_decide(raft_view(setting->raft), state);

    if (!master_leads(setting->self) || setting->proposing)
        return;
    if (state->is_new && setting->adopted_volumes && state->balance.mode == BALANCE_MODE_ON)
        propose(setting, ENTRY_BALANCE(BALANCE_FIELD_MODE, BALANCE_MODE_UNSET), on_committed); /* also a new cluster's default */
    else if (state->is_new && (setting->adopted_volumes || (d.configured && d.wanted == MIN_REPLICAS_ALL)))
        propose(setting, ENTRY_CLUSTER_IS_NOT_NEW, on_committed);
    else if (d.wanted != state->min_replicas && !min_replicas_awaits_servers(setting, d.wanted))
        propose(setting, (struct entry){.op = ENTRY_MIN_REPLICAS, .min_replicas = d.wanted}, on_value_committed);
}
