/* The rules of adoption.  Invariants, checked in adoption_check_step():
 * - A volume is decoded only when every holder runs dfs and no server is missing, so no delete is overlooked or still to come.
 * - The log supersedes the shards only for a replica that was decoded from them.
 * - The replica accepts writes only when the log calls the shards superseded and no holder serves them any more.
 * - Shards go to the trash only when the replica set is complete, or the volume was deleted. */
#include "master/adoption/step.h"

#include <stdarg.h>
#include <stdio.h>

#include "master/adoption/adoption.h"
#include "master/base/locations.h"
#include "master/lookup/lookup.h"
#include "master/sets/controller.h"
#include "needle/check.h"
#include "needle/needle.h"

#define STEP(name)           DFS_PB__ADOPTION_STEP__ADOPTION_##name
#define FOREACH_HOLDER(h, v) for (const struct adoption_holder *(h) = (v)->holders; (h) < (v)->holders + (v)->count; (h)++)

__attribute__((format(printf, 2, 3))) static void say(char why[ADOPTION_WHY_MAX], const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    (void)vsnprintf(why, ADOPTION_WHY_MAX, fmt, ap);
    va_end(ap);
}

static void wait_for(struct adoption_step *s, const char *why)
{
    s->kind = ADOPTION_WAITS;
    say(s->why, "%s", why);
}

static void call(struct adoption_step *s, DfsPb__AdoptionStep step, struct data_node *n)
{
    s->kind = ADOPTION_CALLS;
    s->call = step;
    if (s->server_count < ADOPTION_SERVERS_MAX)
        s->servers[s->server_count++] = n;
}

void adoption_check_servers(struct adoption *adoption, char why[ADOPTION_WHY_MAX])
{
    const struct fsm *fsm = raft_cluster_fsm(adoption->raft);

    why[0] = '\0';
    for (const struct fsm_location *l = fsm->locations; l < fsm->locations + fsm->location_count; l++) {
        if (l->use != LOCATION_IN_USE)
            continue;
        if (locations_server(adoption->locations, l->number) == NULL)
            say(why, "%s is offline and may have recorded deletes: start it, or give it up with `dfs volume drain`", l->server);
        else if (locations_is_lost(adoption->locations, l))
            say(why, "%s lacks a data directory that may have recorded deletes: bring it back, or run `dfs cluster repair -now`",
                l->server);
    }
    TOPOLOGY_FOREACH_NODE (n, adoption->topology)
        if (why[0] == '\0' && n->up && n->keeps_sets && !n->adopts_shards)
            say(why, "%s has not listed its shards: it is starting, or cannot read a disk", n->url);
    if (why[0] == '\0' && lookup_may_miss(adoption->lookups))
        say(why, "not all servers have listed their volumes yet");
}

void adoption_check_holders(const struct adoption_volume *v, char why[ADOPTION_WHY_MAX])
{
    const struct adoption_holder *first = NULL;

    why[0] = '\0';
    FOREACH_HOLDER (h, v) {
        if (!h->node->up)
            continue;
        first = first != NULL ? first : h;
        if (!h->node->adopts_shards)
            say(why, "its holder %s does not run this version of dfs", h->node->url);
        else if (h->has.held && !h->has.closed) /* the log that had the commit is lost, and deletes may have followed it */
            say(why, "it was adopted before, according to dfs.adopted on %s, but has no replica now", h->node->url);
        else if (strcmp(h->has.collection, first->has.collection) != 0 ||
                 (h->has.encoded_ns != first->has.encoded_ns && h->has.encoded_ns != 0 && first->has.encoded_ns != 0))
            say(why, "%s and %s have shards of different encodings: remove the stale ones", first->node->url, h->node->url);
    }
    if (first == NULL)
        say(why, "none of its holders is up");
    else if (v->count > ADOPTION_SERVERS_MAX)
        say(why, "it has more than %u holders", ADOPTION_SERVERS_MAX);
}

static bool refuses_all_writes(const struct replica *r)
{
    return r->read_only && !r->can_delete;
}

/* ---- before the commit ---- */

/* Whether its server has held shards with the mark. */
static bool is_beside_mark(const struct replica *r, uint32_t volume_id)
{
    const struct legacy_holding *has = legacy_shards_find(r->node, volume_id);

    return has != NULL && has->held && has->closed;
}

/* The mark is written before the replica is mounted, so after a crash it may stand beside a .dat that a drained server has brought
 * back.  The planner may even have moved that .dat to the mark, but its copies have revision 0, which a decoded one never has.
 * A .dat that has joined the decoded replica's set counts once it has applied that replica's tombstones, which needs timestamps. */
static bool is_decoded(const struct adoption_volume *v, const struct topo_volume *replicas)
{
    uint32_t named = topo_volume_named(replicas), count = named > 0 ? named : replicas->replica_count;
    const struct replica *decoded = NULL;

    FOREACH_HOLDER (h, v)
        if (h->has.held && !h->has.closed) /* a log that is lost had the commit */
            return true;
    for (const struct replica *r = replicas->replicas; r < replicas->replicas + count; r++) {
        if (is_beside_mark(r, v->id) && refuses_all_writes(r) && r->compact_revision != 0)
            decoded = r;
        else if (r->node->draining)
            return false;
    }
    for (const struct replica *r = replicas->replicas; decoded != NULL && r < replicas->replicas + count; r++)
        if (r != decoded && (replicas->version != NEEDLE_V3 || replica_live_files(r) != replica_live_files(decoded)))
            return false;
    return decoded != NULL;
}

/* Takes turns after each failure.  A holder whose attempt was interrupted serves nothing until the end, so it comes first. */
static struct data_node *choose_decoder(const struct adoption_volume *v, const struct adoption_task *task)
{
    struct data_node *candidates[ADOPTION_SERVERS_MAX];
    uint32_t count = 0;

    FOREACH_HOLDER (h, v) {
        if (h->node->up && h->has.closed && task->failures == 0)
            return h->node;
        if (data_node_takes_data(h->node) && !h->node->draining)
            candidates[count++] = h->node;
    }
    return count > 0 ? candidates[(v->id + task->failures) % count] : NULL;
}

/* An interrupted `ec.encode` leaves replicas beside the shards.  They lack the deletes, and would be taken for members. */
static void decide_decoding(const struct adoption_volume *v, const struct adoption_task *task, struct topo_volume *leftover,
                            struct adoption_step *s)
{
    s->kind = ADOPTION_IS_BLOCKED;
    adoption_check_holders(v, s->why);
    for (uint32_t i = 0; leftover != NULL && i < leftover->replica_count; i++)
        if (!leftover->replicas[i].node->adopts_shards)
            say(s->why, "%s still has its .dat, and does not run this version of dfs", leftover->replicas[i].node->url);
        else if (is_beside_mark(&leftover->replicas[i], v->id))
            say(s->why, "its replica on %s may not come from the shards: remove its .dat everywhere",
                leftover->replicas[i].node->url);
    if (s->why[0] != '\0')
        return;
    struct data_node *decoder = choose_decoder(v, task);
    if (decoder == NULL)
        say(s->why, "none of its holders accepts new data");
    else if (leftover == NULL || !task->checked)
        call(s, leftover == NULL ? STEP(DECODE) : STEP(CHECK), decoder);
    else
        for (uint32_t i = 0; i < leftover->replica_count; i++)
            call(s, STEP(SET_ASIDE), leftover->replicas[i].node);
}

/* The members of a set whose replicas were quarantined would keep the new replica out of it. */
static bool ends_old_set(struct controller *controller, uint32_t volume_id, const struct adoption_task *task,
                         struct adoption_step *s)
{
    struct set_view view;

    if (!set_view_get(controller, volume_id, &view))
        return false;
    FOREACH_REPLICA (replica, &view) {
        if (replica->role == ROLE_FULL && !replica->missing && !replica->draining && !replica->dir_gone) {
            s->kind = ADOPTION_IS_BLOCKED;
            say(s->why, "%s may still have a replica of it", replica->url);
            return true;
        }
    }
    wait_for(s, "its former replica set is being deleted");
    if (task->wanted)
        (void)controller_write_off(controller, volume_id);
    return true;
}

static void commit(const struct adoption_volume *v, struct adoption_step *s)
{
    s->kind = ADOPTION_COMMITS;
    FOREACH_HOLDER (h, v)
        s->encoded_ns = max_u64(s->encoded_ns, h->has.encoded_ns);
}

static void decide_before_commit(struct adoption *adoption, const struct adoption_volume *v, const struct adoption_task *task,
                                 const char *absent, struct adoption_step *s)
{
    struct topo_volume *replicas = topology_find(adoption->topology, v->id);
    struct set_view view;

    if (replicas != NULL && replicas->replica_count == 0)
        replicas = NULL;
    bool decoded = replicas != NULL && is_decoded(v, replicas);
    if (task->dropped || (decoded && set_view_get(adoption->controller, v->id, &view) && topo_volume_named(replicas) > 0)) {
        commit(v, s);
    } else if (decoded) {
        wait_for(s, "its first replica is joining a replica set");
    } else if (task->wanted && absent[0] != '\0') {
        s->kind = ADOPTION_IS_BLOCKED;
        say(s->why, "%s", absent);
    } else if (task->wanted && (replicas != NULL || !ends_old_set(adoption->controller, v->id, task, s))) {
        decide_decoding(v, task, replicas, s);
    }
}

/* ---- after the commit ---- */

static bool is_same(struct replica_placement a, struct replica_placement b)
{
    return replica_placement_to_byte(a) == replica_placement_to_byte(b);
}

/* The planner may have moved or converted the closed replica, so all replicas are opened, wherever they are. */
static void decide_opening(const struct raft_cluster *raft, const struct adoption_volume *v, const struct adoption_task *task,
                           const struct set_view *view, struct adoption_step *s)
{
    const struct collection_policy *policy = fsm_policies_find(&raft_cluster_fsm(raft)->policies, view->collection);
    bool is_open = task->opened;

    if (view->changing || set_record_count(&view->set, ROLE_BACKFILLING) > 0) {
        wait_for(s, "its replica set is changing");
        return;
    }
    FOREACH_REPLICA (replica, view) {
        if (replica->role != ROLE_FULL)
            continue;
        if (replica->replica == NULL) {
            s->kind = ADOPTION_IS_BLOCKED;
            say(s->why, "its replica on %s is offline", replica->url);
            return;
        }
        is_open &= is_same(replica->replica->placement, s->replication) ||
                   (policy_sets(policy, POLICY_REPLICATION) && is_same(replica->replica->placement, policy->replication));
    }
    FOREACH_REPLICA (replica_view, view)
        if (!is_open && replica_view->role == ROLE_FULL)
            call(s, STEP(OPEN), replica_view->node);
    FOREACH_HOLDER (h, v)
        if (is_open && h->node->up && h->has.closed)
            call(s, STEP(OPENED), h->node);
}

/* Whether a replica is as DECODE has made it. */
static bool has_closed_replica(const struct set_view *view)
{
    FOREACH_REPLICA (replica, view)
        if (replica->role == ROLE_FULL && replica->replica != NULL && refuses_all_writes(replica->replica) &&
            replica_placement_copies(replica->replica->placement) == 1)
            return true;
    return false;
}

/* The holder with the mark was drained and has left, so only a request can say which replication is meant. */
static void decide_opening_without_mark(const struct raft_cluster *raft, const struct adoption_volume *v,
                                        const struct adoption_task *task, const struct set_view *view, struct adoption_step *s)
{
    if (task->replication[0] == '\0' || replica_placement_parse(bytes_str(task->replication), &s->replication) != 0) {
        s->kind = ADOPTION_IS_BLOCKED;
        say(s->why, "its only replica is still read-only: choose its replication with -replication");
        return;
    }
    wait_for(s, "its replica is being opened");
    decide_opening(raft, v, task, view, s);
}

static bool is_complete(const struct set_view *view)
{
    uint32_t in_sync = 0;

    FOREACH_REPLICA (replica, view)
        in_sync += replica->role == ROLE_FULL && replica->heard && replica->replica != NULL && replica->report->corrupt == 0;
    return in_sync >= view->wanted && !(view->set.flags & SET_IS_UNCONFIRMED);
}

static void wait_for_replicas(struct adoption_step *s)
{
    wait_for(s, "its replica set is being completed");
    s->awaits_replicas = true;
}

static void decide_after_commit(struct adoption *adoption, const struct adoption_volume *v, const struct adoption_task *task,
                                const char *absent, struct adoption_step *s)
{
    struct set_view view;
    bool exists = set_view_get(adoption->controller, v->id, &view), is_closed = false, any_up = false;

    FOREACH_HOLDER (h, v) {
        if (!h->node->up)
            continue;
        any_up = true;
        if (h->has.closed)
            s->replication = h->has.replication;
        is_closed |= h->has.closed;
        if (!h->node->adopts_shards)
            say(s->why, "its holder %s does not run this version of dfs", h->node->url);
        else if (!h->has.held || !exists)
            call(s, exists ? STEP(HOLD) : STEP(RETIRE), h->node);
    }
    if (s->kind == ADOPTION_CALLS || !any_up)
        return;
    if (s->why[0] == '\0')
        say(s->why, "%s", absent);
    if (s->why[0] != '\0')
        s->kind = ADOPTION_IS_BLOCKED;
    else if (is_closed)
        decide_opening(adoption->raft, v, task, &view, s);
    else if (has_closed_replica(&view))
        decide_opening_without_mark(adoption->raft, v, task, &view, s);
    else if (!is_complete(&view))
        wait_for_replicas(s);
    else
        FOREACH_HOLDER (h, v)
            if (h->node->up)
                call(s, STEP(RETIRE), h->node);
}

static bool is_committed(const struct raft_cluster *raft, const struct adoption_volume *v)
{
    FOREACH_HOLDER (h, v)
        if (!fsm_supersedes(raft_cluster_fsm(raft), v->id, h->has.encoded_ns))
            return false;
    return true;
}

void adoption_decide(struct adoption *adoption, const struct adoption_volume *v, const struct adoption_task *task,
                     const char *absent, struct adoption_step *out)
{
    *out = (struct adoption_step){.kind = ADOPTION_IS_IDLE};
    if (is_committed(adoption->raft, v))
        decide_after_commit(adoption, v, task, absent, out);
    else
        decide_before_commit(adoption, v, task, absent, out);
}

void adoption_check_step(struct adoption *adoption, const struct adoption_volume *v, const struct adoption_task *task,
                         const char *absent, const struct adoption_step *s)
{
    const struct topo_volume *replicas = topology_find(adoption->topology, v->id);
    struct set_view view;
    bool exists = set_view_get(adoption->controller, v->id, &view), all_take_part = absent[0] == '\0', all_hold = true;

    FOREACH_HOLDER (h, v) {
        all_take_part &= !h->node->up || h->node->adopts_shards;
        all_hold &= !h->node->up || h->has.held;
    }
    if (s->kind == ADOPTION_COMMITS) {
        CHECK(task->dropped || (exists && replicas != NULL && is_decoded(v, replicas)));
    } else if (s->call == STEP(CHECK) || s->call == STEP(SET_ASIDE) || s->call == STEP(DECODE)) {
        CHECK(task->wanted && all_take_part && !is_committed(adoption->raft, v));
        CHECK(s->call != STEP(SET_ASIDE) || (task->checked && !is_decoded(v, replicas)));
    } else {
        CHECK(is_committed(adoption->raft, v));
        if (exists && s->call != STEP(HOLD))
            CHECK(all_take_part && all_hold && (s->call != STEP(RETIRE) || is_complete(&view)));
    }
}
