/* Decides what a copy must leave free on its target. */
#include "master/repair/claims.h"

#include <math.h>

#include "master/repair/planner.h"
#include "master/topology/volume_layout.h"

/* However full the other servers are, a repair leaves this part of -clientRoom. */
#define LEAST_PART 0.1
/* Equal servers with the same volumes differ a little in their room.  This share of the copy is allowed for that. */
#define TOLERANCE  0.125

static bool has_gateways(const struct repair *r)
{
    return raft_cluster_fsm(r->deps.raft)->journals.log_collection[0] != '\0';
}

static struct disk_headroom headroom_of(const struct repair *r, const struct data_node *n)
{
    struct disk_headroom best = {.share = n->disk_count == 0 ? 1 : 0};

    for (uint32_t i = 0; i < n->disk_count; i++) {
        struct collection_room room = room_of_disk(n, &n->disks[i], has_gateways(r));
        double share = (double)room.usable_bytes / ((double)room.capacity_bytes + 1);

        if (n->disks[i].disk_type != DISK_TYPE_JOURNAL && share > best.share)
            best = (struct disk_headroom){share, room.capacity_bytes};
    }
    return best;
}

void claims_review(struct repair *r)
{
    struct disk_headroom first = {0}, second = {0};

    TOPOLOGY_FOREACH_NODE (n, r->deps.topology) {
        if (second.share >= r->deps.self->options.client_room_percent / 100) /* more would change no claim */
            break;
        if (!n->up)
            continue;
        struct disk_headroom own = headroom_of(r, n);

        if (own.share > first.share) {
            second = first;
            first = own;
        } else if (own.share > second.share) {
            second = own;
        }
    }
    r->second_emptiest = second;
}

/* Replicated writes need two servers, so room that only one has is of no use to them.  The replacement of a server in a
 * nearly full cluster may therefore become as full as the others. */
static double share_after_repair(const struct repair *r, double usual_share, uint64_t bytes)
{
    struct disk_headroom others = r->second_emptiest;

    if (others.share >= usual_share)
        return usual_share;
    double tolerated_share = fmin(TOLERANCE * (double)bytes / ((double)others.capacity_bytes + 1), others.share / 2);

    return fmax(others.share - tolerated_share, LEAST_PART * usual_share);
}

struct room_claim claims_for(const struct repair *r, enum copy_purpose purpose, uint64_t bytes)
{
    double share = r->deps.self->options.client_room_percent / 100;

    if (purpose == COPY_TO_RESCUE || share <= 0)
        return (struct room_claim){.bytes = bytes};
    if (purpose == COPY_TO_REPAIR)
        share = share_after_repair(r, share, bytes);
    return (struct room_claim){.bytes = bytes, .clients_share = share, .keeps_floor = has_gateways(r)};
}

static enum copy_purpose purpose_of(const struct condition *condition)
{
    uint32_t sound = condition->backfilling;

    FOREACH_REPLICA (replica, &condition->set_view)
        sound += replica_serves(replica) && !replica->report->disk_failed;
    if (sound >= condition->set_view.wanted)
        return COPY_TO_MOVE;
    return sound <= 1 ? COPY_TO_RESCUE : COPY_TO_REPAIR;
}

struct room_claim claims_for_volume(const struct repair *r, const struct condition *condition)
{
    const struct topo_volume *volume = condition->set_view.volume;
    struct room_claim claim = claims_for(r, purpose_of(condition), condition->bytes);

    claim.keeps_floor |= volume != NULL && volume_layout_role(volume->layout) != COLLECTION_USER;
    return claim;
}
