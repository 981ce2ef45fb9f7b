/* Compares the servers that are up with the number that the state has. */
#include "master/policy/missing_servers.h"

#include "master/lookup/lookup.h"
#include "master/master.h"

/* After a lost state or a migration from SeaweedFS their number is unknown, and once the warm-up is over no more are expected. */
bool missing_servers_were_lost(const struct master_server *m)
{
    return m->fewer_since_ms != 0 && sequencer_servers(m->sequencer) != SEQUENCER_SERVERS_UNKNOWN;
}

/* A server that is stopping or unresponsive will soon be usable again, or count as lost.  A lost one that this master
 * has never seen may have any disks. */
bool missing_servers_are_expected(const struct master_server *m, const char *collection)
{
    const struct topology *t = &m->topology;
    bool were_lost = missing_servers_were_lost(m);

    if (lookup_may_miss(m) || (were_lost && t->nodes_up + t->nodes_away < sequencer_servers(m->sequencer)))
        return true;
    TOPOLOGY_FOREACH_NODE (n, t) {
        bool is_expected = n->up ? n->avoided != NULL : were_lost && n->away;

        if (is_expected && (collection == NULL || policy_room_includes(m, collection, n)))
            return true;
    }
    return false;
}
