/* Starts and stops the leader's work when this master gains or loses leadership, or the leader changes. */
#include "master/master.h"

#include "master/api/keep_connected.h"
#include "master/assign/assign.h"
#include "master/health/health.h"
#include "master/journals/root_watch.h"
#include "master/repair/repair.h"
#include "master/sets/controller.h"
#include "master/sets/leader_check.h"

static void on_lost(struct master_server *m)
{
    sequencer_follow(m->sequencer);
    registry_release(&m->journals.registry);
    unseen_volumes_follow(&m->lookups);
    assign_refuse_all(&m->assigner);
    volume_growth_abandon(&m->grower);
    jobs_give_up(&m->jobs);
    m->vacuums.is_disabled = false;
}

static void on_gained(struct master_server *m)
{
    sequencer_lead(m->sequencer);
    admin_locks_take_over(&m->locks);
    registry_lead(&m->journals);
    root_watch_lead(&m->journals);
    heartbeat_take_over(&m->heartbeats);
    plans_take_over(&m->grower.plans);
    health_invalidate(&m->monitor);
}

static void on_leader_changed(struct master_server *m)
{
    relay_leader_changed(m->relay);
    health_invalidate(&m->monitor);
    keep_connected_leader_changed(&m->api);
    assign_retry(&m->assigner);
}

void leadership_update(void *arg)
{
    struct master_server *m = arg;
    const struct raft_view *v = raft_view(m->raft);

    if (m->self.has_auto_replication)
        m->self.default_placement = raft_cluster_fsm(m->raft)->replication.value;
    if (master_leads(&m->self) && m->self.leader_epoch != v->leader_epoch) {
        m->self.leader_epoch = 0;
        on_lost(m);
    }
    if (m->self.leader_epoch != v->leader_epoch) {
        m->self.leader_epoch = v->leader_epoch;
        on_gained(m);
    }
    if (v->is_unsteady != (m->self.unsteady_ms != 0))
        m->self.unsteady_ms = v->is_unsteady ? loop_now_ms(m->loop) : 0;
    leader_check_update(m->leader_check);
    min_replicas_update(&m->min_replicas);
    policies_update(&m->policies);
    controller_update(m->controller);
    repair_update(m->repair);
    if (strcmp(m->self.leader, v->leader) != 0) {
        memcpy(m->self.leader, v->leader, sizeof m->self.leader);
        on_leader_changed(m);
    }
    heartbeat_tell_news(&m->heartbeats);
}
