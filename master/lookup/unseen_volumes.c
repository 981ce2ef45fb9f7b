/* Maintains fsm.may_lack_sets and the number of directories, and finds the directories that the leader waits for. */
#include "master/lookup/unseen_volumes.h"

#include "master/base/registration_queue.h"
#include "master/base/sequencer.h"
#include "master/lookup/lookup.h"
#include "master/sets/controller.h"
#include "master/sets/soft_state.h"
#include "net/sys/log.h"

static bool may_lack_sets(const struct lookups *lookups)
{
    return lookups->unseen.is_suspected || raft_cluster_fsm(lookups->raft)->may_lack_sets;
}

/* ---- which directories are missing ---- */

/* The sums over the servers that are up. */
struct directory_claims {
    uint32_t known, counted, writable;
};

static struct directory_claims sum_claims(const struct topology *t)
{
    struct directory_claims sum = {0};

    TOPOLOGY_FOREACH_NODE (n, t) {
        if (!n->up)
            continue;
        sum.known = (uint32_t)max_u64(sum.known, n->claim.known_directories);
        sum.counted += n->claim.counted_dirs;
        sum.writable += n->told_cluster ? n->claim.writable_dirs : 0;
    }
    return sum;
}

static bool is_offline(const struct locations *locations, const struct fsm_location *l)
{
    const struct data_node *n = topology_node_at(locations->topology, bytes_str(l->server));

    if (l->use != LOCATION_IN_USE || (n != NULL && !n->keeps_sets)) /* a legacy server's volumes leave with it */
        return false;
    return locations_server(locations, l->number) == NULL || locations_is_lost(locations, l);
}

static bool has_sets(struct controller *controller, const struct fsm_location *l)
{
    return controller_is_active(controller) && soft_state_location(controller, l->number)->volumes.count > 0;
}

const struct fsm_location *unseen_volumes_next_location(const struct lookups *lookups, const struct fsm_location *after)
{
    const struct fsm *fsm = raft_cluster_fsm(lookups->raft);

    if (!may_lack_sets(lookups) || sequencer_max_volume_id(lookups->sequencer) == 0)
        return NULL;
    /* A recovered log still has the directories that failed and were replaced long ago.  The stored number does not count them. */
    struct directory_claims claims = sum_claims(lookups->topology);
    bool all_have_reported =
        fsm->ids.unconfirmed && controller_is_active(lookups->controller) && claims.known > 0 && claims.counted >= claims.known;

    for (uint32_t i = after != NULL ? after->number : 0; i < fsm->location_count; i++)
        if (is_offline(lookups->locations, &fsm->locations[i]) &&
            (!all_have_reported || has_sets(lookups->controller, &fsm->locations[i])))
            return &fsm->locations[i];
    return NULL;
}

/* A placeholder has never been a directory, and neither has the location of a backup, whose uuid has the same form. */
static bool is_given_up(struct topology *t, const struct fsm_location *l)
{
    return l->use != LOCATION_IN_USE && !uuid_is_placeholder(l->uuid) && topology_uuid_owner(t, NULL, bytes_str(l->uuid)) == NULL;
}

uint32_t unseen_volumes_count_unknown(const struct lookups *lookups)
{
    const struct fsm *fsm = raft_cluster_fsm(lookups->raft);

    if (!may_lack_sets(lookups))
        return 0;
    struct directory_claims claims = sum_claims(lookups->topology);

    for (const struct fsm_location *l = fsm->locations; l < fsm->locations + fsm->location_count; l++)
        claims.counted += is_given_up(lookups->topology, l);
    return claims.known - (uint32_t)min_u64(claims.known, claims.counted);
}

/* ---- the flag in the log ---- */

static void on_cleared(void *arg, int, const char *why)
{
    struct lookups *lookups = arg;

    (void)why; /* the Raft view reports a log that cannot be written */
    lookups->unseen.proposed--;
}

static void on_set(void *arg, int rc, const char *why)
{
    struct lookups *lookups = arg;

    lookups->unseen.is_suspected &= rc != 0;
    on_cleared(lookups, rc, why);
}

void unseen_volumes_suspect(struct lookups *lookups)
{
    lookups->unseen.is_suspected = true;
    lookups->unseen.directories = 0;
    lookups->unseen.proposed += raft_cluster_propose(lookups->raft, &ENTRY_MAY_LACK_SETS, on_set, lookups) == 0;
}

static void propose_clear(struct lookups *lookups)
{
    lookups->unseen.proposed += raft_cluster_propose(lookups->raft, &ENTRY_LACKS_NO_SETS, on_cleared, lookups) == 0;
}

/* Nothing else ends the wait for a lost directory that no set names.  Returns how many there are. */
static uint32_t give_up_unused(struct lookups *lookups)
{
    const struct fsm *fsm = raft_cluster_fsm(lookups->raft);
    uint32_t count = 0;

    for (uint32_t i = 0; i < fsm->location_count; i++) {
        const struct fsm_location *l = &fsm->locations[i];

        if (l->use == LOCATION_IN_USE && !has_sets(lookups->controller, l) &&
            soft_state_location(lookups->controller, l->number)->shard_volumes.count == 0)
            count += locations_give_up(lookups->locations, l->uuid, l->server);
    }
    return count;
}

uint32_t unseen_volumes_give_up(struct lookups *lookups)
{
    uint32_t count = 0, unknown = unseen_volumes_count_unknown(lookups);

    for (const struct fsm_location *l = NULL; (l = unseen_volumes_next_location(lookups, l)) != NULL;)
        count++;
    count = (uint32_t)max_u64(count, unknown);
    if (count > 0 && may_lack_sets(lookups)) {
        log_warning("an operator has given up the missing data directories: unknown volumes are reported as not existing");
        propose_clear(lookups);
    }
    return (uint32_t)max_u64(count, give_up_unused(lookups));
}

/* Without a stored number, only the time for which the master has waited suggests that no server is still to come. */
static bool have_all_listed(const struct lookups *lookups)
{
    if (lookups->topology->nodes_up == 0 || lookups->registration_queue->bytes > 0 || lookup_lacks_directory(lookups) ||
        (sum_claims(lookups->topology).known == 0 && lookup_starting(lookups)))
        return false;
    TOPOLOGY_FOREACH_NODE (n, lookups->topology)
        if (n->up && (!n->named_all || n->loading))
            return false;
    return true;
}

/* This is linear in the number of replicas only when it returns true. */
static bool has_needed_sets(const struct lookups *lookups)
{
    struct set_record set;

    if (!controller_is_idle(lookups->controller))
        return false;
    TOPOLOGY_FOREACH_NODE (n, lookups->topology)
        for (uint32_t i = 0; i < n->volume_count; i++)
            if (!fsm_sets_find(&raft_cluster_fsm(lookups->raft)->sets, n->volumes[i]->id, &set))
                return false;
    return true;
}

/* ---- the number of directories ---- */

/* An offline directory counts only if it may have volumes, so that one whose replicas were rebuilt is not waited for. */
static uint32_t count_directories(const struct lookups *lookups)
{
    const struct fsm *fsm = raft_cluster_fsm(lookups->raft);
    uint32_t count = sum_claims(lookups->topology).writable;

    for (const struct fsm_location *l = fsm->locations; l < fsm->locations + fsm->location_count; l++)
        count += has_sets(lookups->controller, l) && soft_state_location(lookups->controller, l->number)->owner == NULL &&
                 is_offline(lookups->locations, l);
    return count;
}

void unseen_volumes_sweep(struct lookups *lookups)
{
    if (!master_leads(lookups->self))
        return;
    lookups->unseen.directories =
        may_lack_sets(lookups) || lookup_starting(lookups) || lookup_lacks_directory(lookups) ? 0 : count_directories(lookups);
    if (lookups->unseen.proposed > 0)
        return;
    if (lookups->unseen.is_suspected)
        unseen_volumes_suspect(lookups);
    else if (may_lack_sets(lookups) && have_all_listed(lookups) && has_needed_sets(lookups))
        propose_clear(lookups);
}

void unseen_volumes_follow(struct lookups *lookups)
{
    lookups->unseen = (struct unseen_volumes){.proposed = lookups->unseen.proposed};
}
