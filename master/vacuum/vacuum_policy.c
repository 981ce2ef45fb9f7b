/* Builds and sends the vacuum policy of servers that vacuum by themselves. */
#include "master/vacuum/vacuum_policy.h"

#include <stdlib.h>

#include "master/topology/volume_layout.h"
#include "master/vacuum/vacuum.h"
#include "master/vacuum/vacuum_history.h"
#include "needle/crc.h"

/* Other servers' reports also change the list of skipped volumes, so it is rebuilt this often, or once per vacuum interval. */
#define REVIEW_S 60u

bool vacuum_has_enough_replicas(const struct topo_volume *v)
{
    return v->replica_count >= replica_placement_copies(v->layout->placement) || (v->by_set && v->degraded);
}

/* A replica that is surplus, or stands in for a newer one, would look like the newest after a vacuum. */
static bool is_left_alone(const struct topo_volume *v, const struct data_node *n)
{
    return !topo_volume_names(v, n) || topo_volume_is_stale(v) || !vacuum_has_enough_replicas(v);
}

static void tell(struct vacuums *vacuums, struct data_node *n, bool also_unchanged)
{
    MasterPb__HeartbeatResponse resp = MASTER_PB__HEARTBEAT_RESPONSE__INIT;
    MasterPb__VacuumPolicy policy = MASTER_PB__VACUUM_POLICY__INIT;
    uint32_t digest;

    policy.left_alone = calloc(n->volume_count + 1, sizeof *policy.left_alone);
    if (policy.left_alone == NULL)
        return; /* with the next heartbeat */
    policy.garbage_threshold = vacuums->self->options.garbage_threshold;
    policy.follows_need = !vacuums->self->options.is_garbage_threshold_set;
    policy.interval_seconds = vacuums->is_disabled ? 0 : vacuums->self->options.vacuum_interval_s;
    for (uint32_t i = 0; policy.interval_seconds != 0 && i < n->volume_count; i++)
        if (is_left_alone(n->volumes[i], n))
            policy.left_alone[policy.n_left_alone++] = n->volumes[i]->id;
    digest = crc32c(policy.interval_seconds, policy.left_alone, policy.n_left_alone * sizeof *policy.left_alone);
    resp.vacuum = &policy;
    if (also_unchanged || digest != n->vacuum.digest)
        grpc_call_send(n->stream, &resp.base);
    n->vacuum = (struct node_vacuum){.itself = true,
                                     .leader_epoch = vacuums->self->leader_epoch,
                                     .told_ms = loop_now_ms(vacuums->loop),
                                     .volume_count = n->volume_count,
                                     .digest = digest};
    free(policy.left_alone);
}

void vacuum_policy_heartbeat(struct vacuums *vacuums, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    uint64_t review_s =
        vacuums->self->options.vacuum_interval_s != 0 ? min_u64(vacuums->self->options.vacuum_interval_s, REVIEW_S) : REVIEW_S;
    bool has_new_leader = n->vacuum.leader_epoch != vacuums->self->leader_epoch || (hb->ip[0] == '\0' && hb->leadership != NULL);

    n->vacuum.itself |= hb->vacuums_itself != 0;
    if (!n->vacuum.itself || !master_leads(vacuums->self) || n->stream == NULL)
        return;
    for (size_t i = 0; i < hb->n_vacuums; i++)
        vacuum_history_hear(vacuums, n, hb->vacuums[i]);
    if (has_new_leader || n->vacuum.volume_count != n->volume_count ||
        loop_now_ms(vacuums->loop) >= n->vacuum.told_ms + review_s * 1000)
        tell(vacuums, n, has_new_leader);
}

void vacuum_policy_enable(struct vacuums *vacuums, bool yes)
{
    vacuums->is_disabled = !yes;
    TOPOLOGY_FOREACH_NODE(n, vacuums->topology)
        if (n->vacuum.itself && n->stream != NULL)
            tell(vacuums, n, true);
}
