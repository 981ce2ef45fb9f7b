/* Compares the servers that are up with the number that the state has. */
#include "master/policy/missing_servers.h"

#include "master/base/sequencer.h"
#include "master/lookup/lookup.h"
#include "master/policy/policy.h"

/* After a lost state or a migration from SeaweedFS their number is unknown, and once the warm-up is over no more are expected. */
bool missing_servers_were_lost(const struct policies *policies)
{
    return policies->lookups->fewer_since_ms != 0 && sequencer_servers(policies->sequencer) != SEQUENCER_SERVERS_UNKNOWN;
}

/* A server that is stopping or unresponsive will soon be usable again, or count as lost.  A lost one that this master
 * has never seen may have any disks. */
bool missing_servers_are_expected(const struct policies *policies, const char *collection)
{
    const struct topology *t = policies->topology;
    bool were_lost = missing_servers_were_lost(policies);

    if (lookup_may_miss(policies->lookups) || (were_lost && t->nodes_up + t->nodes_away < sequencer_servers(policies->sequencer)))
        return true;
    TOPOLOGY_FOREACH_NODE (n, t) {
        bool is_expected = n->up ? n->avoided != NULL : were_lost && n->away;

        if (is_expected && (collection == NULL || policy_room_includes(policies, collection, n)))
            return true;
    }
    return false;
}
