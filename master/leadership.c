/* Starts and stops the leader's work when this master gains or loses leadership, or the leader changes. */
#include "master/master.h"

#include "master/assign/assign.h"
#include "master/health/health.h"
#include "master/journals/root_watch.h"
#include "master/repair/repair.h"
#include "master/sets/controller.h"
#include "master/sets/leader_check.h"

static void on_lost(struct master_server *m)
{
    sequencer_follow(m->sequencer);
    registry_release(&m->journals);
    unseen_volumes_follow(m);
    assign_refuse_all(m);
    volume_growth_abandon(&m->grower);
    jobs_give_up(&m->jobs);
    m->vacuum_disabled = false;
}

static void on_gained(struct master_server *m)
{
    sequencer_lead(m->sequencer);
    admin_locks_take_over(m);
    registry_lead(m);
    root_watch_lead(m);
    heartbeat_take_over(m);
    plans_take_over(&m->grower.plans);
    health_invalidate(m);
}

static void on_leader_changed(struct master_server *m)
{
    relay_leader_changed(m->relay);
    health_invalidate(m);
    keep_connected_leader_changed(m);
    assign_retry(m);
}

void leadership_update(void *arg)
{
    struct master_server *m = arg;
    const struct raft_view *v = raft_view(m->raft);

    if (master_leads(m) && m->leader_epoch != v->leader_epoch) {
        m->leader_epoch = 0;
        on_lost(m);
    }
    if (m->leader_epoch != v->leader_epoch) {
        m->leader_epoch = v->leader_epoch;
        on_gained(m);
    }
    if (v->is_unsteady != (m->unsteady_ms != 0))
        m->unsteady_ms = v->is_unsteady ? loop_now_ms(m->loop) : 0;
    leader_check_update(m->leader_check);
    min_replicas_update(m);
    policies_update(m);
    controller_update(m->controller);
    repair_update(m->repair);
    if (strcmp(m->leader, v->leader) != 0) {
        memcpy(m->leader, v->leader, sizeof m->leader);
        on_leader_changed(m);
    }
    heartbeat_tell_news(m);
}
