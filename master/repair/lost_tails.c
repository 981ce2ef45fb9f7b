/* Recognizes a lost volume of the journal directories, and asks the roots whether it is needed. */
#include "master/repair/lost_tails.h"

#include "master/journals/root_watch.h"
#include "master/repair/accept.h"
#include "master/sets/node_health.h"

static bool was_in_lost_journal_dir(struct repair *r, const struct replica_view *c)
{
    const struct data_node *n = topology_node_at(r->deps.topology, bytes_str(c->url));
    const char *uuid = raft_cluster_fsm(r->deps.raft)->locations[c->location - 1].uuid;

    return c->dir_gone && n != NULL && node_health_is_current(n) && dir_history_has_journal_dir(&n->health->dirs, uuid);
}

/* A volume of the log collection with a member in a data directory may also hold roots and checkpoints. */
bool lost_tails_may_resolve(struct repair *r, const struct condition *v)
{
    const char *log = raft_cluster_fsm(r->deps.raft)->journals.log_collection;
    uint32_t members = 0;

    if (log[0] == '\0' || v->set_view.collection != fsm_collection_hash(log) || (v->set_view.set.flags & SET_IS_UNCONFIRMED) != 0)
        return false;
    FOREACH_REPLICA (c, &v->set_view) {
        if (c->replica != NULL || (c->role == ROLE_FULL && !was_in_lost_journal_dir(r, c)))
            return false;
        members += c->role == ROLE_FULL;
    }
    return members > 0;
}

static enum tail_use use_of(struct repair *r, const struct condition *v)
{
    if (!lost_tails_may_resolve(r, v) || faulty_journal_dir_may_hold(r, v) || accept_starting_server(r, v) != NULL)
        return TAIL_NEEDED;
    return root_watch_tail_use(r->deps.journals, v->set_view.set.volume_id);
}

void lost_tails_step(struct repair *r, uint32_t volume_id)
{
    struct condition v;

    if (!planner_look(r, volume_id, &v))
        return;
    enum tail_use use = use_of(r, &v);

    if (use == TAIL_PENDING)
        root_watch_request_flush(r->deps.journals);
    else if (use == TAIL_UNUSED && controller_write_off(r->deps.controller, volume_id) == 0)
        planner_note(r, (struct event){EVENT_TAILS_WRITTEN_OFF, v.set_view.replicas[0].url, volume_id, 1, NULL});
}
