/* Maintains fsm.may_lack_sets and the number of directories, and finds the directories that the leader waits for. */
#include "master/lookup/unseen_volumes.h"

#include "master/lookup/lookup.h"
#include "master/master.h"
#include "master/sets/controller.h"
#include "master/sets/soft_state.h"
#include "net/sys/log.h"

static bool may_lack_sets(const struct master_server *m)
{
    return m->unseen.is_suspected || raft_cluster_fsm(m->raft)->may_lack_sets;
}

/* ---- which directories are missing ---- */

/* The sums over the servers that are up. */
struct directory_claims {
    uint32_t known, counted, writable;
};

static struct directory_claims sum_claims(const struct master_server *m)
{
    struct directory_claims sum = {0};

    TOPOLOGY_FOREACH_NODE (n, &m->topology) {
        if (!n->up)
            continue;
        sum.known = (uint32_t)max_u64(sum.known, n->claim.known_directories);
        sum.counted += n->claim.counted_dirs;
        sum.writable += n->told_cluster ? n->claim.writable_dirs : 0;
    }
    return sum;
}

static bool is_offline(const struct master_server *m, const struct fsm_location *l)
{
    const struct locations *locations = &m->grower.plans.locations;
    const struct data_node *n = topology_node_at(locations->topology, bytes_str(l->server));

    if (l->use != LOCATION_IN_USE || (n != NULL && !n->keeps_sets)) /* a legacy server's volumes leave with it */
        return false;
    return locations_server(locations, l->number) == NULL || locations_is_lost(locations, l);
}

static bool has_sets(const struct master_server *m, const struct fsm_location *l)
{
    return controller_is_active(m->controller) && soft_state_location(m->controller, l->number)->volumes.count > 0;
}

const struct fsm_location *unseen_volumes_next_location(const struct master_server *m, const struct fsm_location *after)
{
    const struct fsm *a = raft_cluster_fsm(m->raft);

    if (!may_lack_sets(m) || sequencer_max_volume_id(m->sequencer) == 0)
        return NULL;
    /* A recovered log still has the directories that failed and were replaced long ago.  The stored number does not count them. */
    struct directory_claims claims = sum_claims(m);
    bool all_have_reported =
        a->ids.unconfirmed && controller_is_active(m->controller) && claims.known > 0 && claims.counted >= claims.known;

    for (uint32_t i = after != NULL ? after->number : 0; i < a->location_count; i++)
        if (is_offline(m, &a->locations[i]) && (!all_have_reported || has_sets(m, &a->locations[i])))
            return &a->locations[i];
    return NULL;
}

/* A placeholder has never been a directory, and neither has the location of a backup, whose uuid has the same form. */
static bool is_given_up(const struct master_server *m, const struct fsm_location *l)
{
    return l->use != LOCATION_IN_USE && !uuid_is_placeholder(l->uuid) &&
           topology_uuid_owner(m->grower.topology, NULL, bytes_str(l->uuid)) == NULL;
}

uint32_t unseen_volumes_count_unknown(const struct master_server *m)
{
    const struct fsm *a = raft_cluster_fsm(m->raft);

    if (!may_lack_sets(m))
        return 0;
    struct directory_claims claims = sum_claims(m);

    for (const struct fsm_location *l = a->locations; l < a->locations + a->location_count; l++)
        claims.counted += is_given_up(m, l);
    return claims.known - (uint32_t)min_u64(claims.known, claims.counted);
}

/* ---- the flag in the log ---- */

static void on_cleared(void *arg, int rc, const char *why)
{
    struct master_server *m = arg;

    (void)rc;
    (void)why; /* the Raft view reports a log that cannot be written */
    m->unseen.proposed--;
}

static void on_set(void *arg, int rc, const char *why)
{
    struct master_server *m = arg;

    m->unseen.is_suspected &= rc != 0;
    on_cleared(m, rc, why);
}

void unseen_volumes_suspect(struct master_server *m)
{
    m->unseen.is_suspected = true;
    m->unseen.directories = 0;
    m->unseen.proposed += raft_cluster_propose(m->raft, &ENTRY_MAY_LACK_SETS, on_set, m) == 0;
}

static void propose_clear(struct master_server *m)
{
    m->unseen.proposed += raft_cluster_propose(m->raft, &ENTRY_LACKS_NO_SETS, on_cleared, m) == 0;
}

/* Nothing else ends the wait for a lost directory that no set names.  Returns how many there are. */
static uint32_t give_up_unused(struct master_server *m)
{
    const struct fsm *a = raft_cluster_fsm(m->raft);
    uint32_t count = 0;

    for (uint32_t i = 0; i < a->location_count; i++) {
        const struct fsm_location *l = &a->locations[i];

        if (l->use == LOCATION_IN_USE && !has_sets(m, l) && soft_state_location(m->controller, l->number)->shard_volumes.count == 0)
            count += locations_give_up(&m->grower.plans.locations, l->uuid, l->server);
    }
    return count;
}

uint32_t unseen_volumes_give_up(struct master_server *m)
{
    uint32_t count = 0, unknown = unseen_volumes_count_unknown(m);

    for (const struct fsm_location *l = NULL; (l = unseen_volumes_next_location(m, l)) != NULL;)
        count++;
    count = (uint32_t)max_u64(count, unknown);
    if (count > 0 && may_lack_sets(m)) {
        log_warning("an operator has given up the missing data directories: unknown volumes are reported as not existing");
        propose_clear(m);
    }
    return (uint32_t)max_u64(count, give_up_unused(m));
}

/* Without a stored number, only the time for which the master has waited suggests that no server is still to come. */
static bool have_all_listed(const struct master_server *m)
{
    if (m->topology.nodes_up == 0 || m->registration_queue.bytes > 0 || lookup_lacks_directory(m) ||
        (sum_claims(m).known == 0 && lookup_starting(m)))
        return false;
    TOPOLOGY_FOREACH_NODE (n, &m->topology)
        if (n->up && (!n->named_all || n->loading))
            return false;
    return true;
}

/* This is linear in the number of replicas only when it returns true. */
static bool has_needed_sets(const struct master_server *m)
{
    struct set_record set;

    if (!controller_is_idle(m->controller))
        return false;
    TOPOLOGY_FOREACH_NODE (n, &m->topology)
        for (uint32_t i = 0; i < n->volume_count; i++)
            if (!fsm_sets_find(&raft_cluster_fsm(m->raft)->sets, n->volumes[i]->id, &set))
                return false;
    return true;
}

/* ---- the number of directories ---- */

/* An offline directory counts only if it may have volumes, so that one whose replicas were rebuilt is not waited for. */
static uint32_t count_directories(const struct master_server *m)
{
    const struct fsm *a = raft_cluster_fsm(m->raft);
    uint32_t count = sum_claims(m).writable;

    for (const struct fsm_location *l = a->locations; l < a->locations + a->location_count; l++)
        count += has_sets(m, l) && soft_state_location(m->controller, l->number)->owner == NULL && is_offline(m, l);
    return count;
}

void unseen_volumes_sweep(struct master_server *m)
{
    if (!master_leads(m))
        return;
    m->unseen.directories = may_lack_sets(m) || lookup_starting(m) || lookup_lacks_directory(m) ? 0 : count_directories(m);
    if (m->unseen.proposed > 0)
        return;
    if (m->unseen.is_suspected)
        unseen_volumes_suspect(m);
    else if (may_lack_sets(m) && have_all_listed(m) && has_needed_sets(m))
        propose_clear(m);
}

void unseen_volumes_follow(struct master_server *m)
{
    m->unseen = (struct unseen_volumes){.proposed = m->unseen.proposed};
}
