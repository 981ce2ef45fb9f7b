/* Compares a volume's replicas that respond with its replication. */
#include "master/inventory/volume_severity.h"

#include "master/sets/node_health.h"
#include "master/topology/volume_layout.h"

/* Heartbeats report a replica as read-only when its files are missing.  Only its server's findings know better, and they name no
 * ids. */
bool volume_may_be_lost(const struct topo_volume *v)
{
    if (topo_volume_named(v) != 1)
        return false;
    const struct replica *r = v->replicas;
    const struct node_health *h = r->node->health;

    for (uint32_t i = 0; r->read_only && h != NULL && h->report_up_ms == r->node->up_ms && i < h->count; i++)
        if (h->list[i].severity == SEVERITY_UNREADABLE &&
            (h->list[i].kind == FINDING_DIRECTORY_MISSING || h->list[i].kind == FINDING_BROKEN))
            return true;
    return false;
}

static uint32_t replicas_online(const struct topo_volume *v)
{
    uint32_t online = 0;

    for (const struct replica *r = v->replicas, *end = r + topo_volume_named(v); r < end; r++)
        online += !node_health_is_unresponsive(r->node);
    return online;
}

enum severity volume_severity(const struct topo_volume *v)
{
    uint32_t online = replicas_online(v);

    if (online == 0 || volume_may_be_lost(v))
        return SEVERITY_UNREADABLE;
    return online < replica_placement_copies(v->layout->placement) ? SEVERITY_AT_RISK : SEVERITY_FINE;
}
