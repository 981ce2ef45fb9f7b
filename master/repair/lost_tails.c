/* Recognizes a lost volume of the journal directories, and asks the roots whether it is needed. */
#include "master/repair/lost_tails.h"

#include "master/journals/root_watch.h"
#include "master/repair/accept.h"
#include "master/sets/node_health.h"

static bool was_in_lost_journal_dir(struct repair *r, const struct replica_view *replica)
{
    const struct data_node *n = topology_node_at(r->deps.topology, bytes_str(replica->url));
    const char *uuid = raft_cluster_fsm(r->deps.raft)->locations[replica->location - 1].uuid;

    return replica->dir_gone && n != NULL && node_health_is_current(n) && dir_history_has_journal_dir(&n->health->dirs, uuid);
}

/* A volume of the log collection with a member in a data directory may also hold roots and checkpoints. */
bool lost_tails_may_resolve(struct repair *r, const struct condition *condition)
{
    const char *log = raft_cluster_fsm(r->deps.raft)->journals.log_collection;
    uint32_t members = 0;

    if (log[0] == '\0' || condition->set_view.collection != fsm_collection_hash(log) ||
        (condition->set_view.set.flags & SET_IS_UNCONFIRMED) != 0)
        return false;
    FOREACH_REPLICA (replica, &condition->set_view) {
        if (replica->replica != NULL || (replica->role == ROLE_FULL && !was_in_lost_journal_dir(r, replica)))
            return false;
        members += replica->role == ROLE_FULL;
    }
    return members > 0;
}

static enum tail_use use_of(struct repair *r, const struct condition *condition)
{
    if (!lost_tails_may_resolve(r, condition) || faulty_journal_dir_may_hold(r, condition) ||
        accept_starting_server(r, condition) != NULL)
        return TAIL_NEEDED;
    return root_watch_tail_use(r->deps.journals, condition->set_view.set.volume_id);
}

void lost_tails_step(struct repair *r, uint32_t volume_id)
{
    struct condition condition;

    if (!planner_look(r, volume_id, &condition))
        return;
    enum tail_use use = use_of(r, &condition);

    if (use == TAIL_PENDING)
        root_watch_request_flush(r->deps.journals);
    else if (use == TAIL_UNUSED && controller_write_off(r->deps.controller, volume_id) == 0)
        planner_note(r, (struct event){EVENT_TAILS_WRITTEN_OFF, condition.set_view.replicas[0].url, volume_id, 1, NULL});
}
