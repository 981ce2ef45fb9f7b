/* Chooses between two volume servers that name the same data directory; duplicates.h has the rules. */
#include "master/heartbeat/duplicates.h"

#include <stdio.h>
#include <string.h>

#include "master/heartbeat/heartbeat.h"
#include "master/heartbeat/membership.h"
#include "master/raft/raft_cluster.h"
#include "master/topology/topology.h"
#include "net/cluster/uuid.h"
#include "net/grpc/pb_text.h"

/* A rejected server tries again within 2 s.  After this time it may be another process, with a newer clone. */
#define CONTEST_MS 10000u

/* What a newcomer has in common with a registered server. */
struct overlap {
    struct data_node *owner; /* NULL: nothing */
    bool several_owners;
    size_t count;
    char *uuids[DATA_NODE_UUIDS_MAX];
    uint64_t newcomer_ns, owner_ns; /* the newest write in those directories; 0 = not reported */
};

static struct node_uuid *find_directory(const struct data_node *n, const char *uuid)
{
    for (uint32_t i = 0; i < n->uuid_count; i++)
        if (strcmp(n->uuids[i].text, uuid) == 0)
            return &n->uuids[i];
    return NULL;
}

/* A time never goes back on one stream, although the volume with the newest write may be deleted. */
void duplicates_note(struct data_node *n, const MasterPb__Heartbeat *hb)
{
    for (size_t i = 0; i < hb->n_location_newest_ns && i < hb->n_location_uuids && i < DATA_NODE_UUIDS_MAX; i++) {
        struct node_uuid *u = find_directory(n, hb->location_uuids[i]);

        if (u != NULL)
            u->newest_ns = max_u64(u->newest_ns, hb->location_newest_ns[i]);
    }
}

static struct overlap find_overlap(struct topology *t, const struct data_node *n, const MasterPb__Heartbeat *hb)
{
    struct overlap o = {.owner = NULL};

    for (size_t i = 0; i < hb->n_location_uuids && o.count < DATA_NODE_UUIDS_MAX; i++) {
        struct data_node *owner = topology_uuid_owner(t, n, bytes_str(hb->location_uuids[i]));

        if (owner == NULL)
            continue;
        if (o.owner == NULL)
            o.owner = owner;
        o.several_owners |= owner != o.owner;
        o.uuids[o.count++] = hb->location_uuids[i];
        o.owner_ns = max_u64(o.owner_ns, find_directory(owner, hb->location_uuids[i])->newest_ns);
        if (i < hb->n_location_newest_ns)
            o.newcomer_ns = max_u64(o.newcomer_ns, hb->location_newest_ns[i]);
    }
    return o;
}

/* `lost`: the other server was compared with this one, and has won. */
static void reject(struct heartbeats *heartbeats, struct grpc_call *call, struct data_node *n, const char *other, char **uuids,
                   size_t count, bool lost)
{
    MasterPb__HeartbeatResponse resp = MASTER_PB__HEARTBEAT_RESPONSE__INIT;
    MasterPb__DuplicateOf winner = MASTER_PB__DUPLICATE_OF__INIT;
    char why[DATA_NODE_REJECTION_MAX];

    snprintf(why, sizeof why,
             "another server is serving a data directory of this one: %.100s also has the uuid %.40s.  The server with the newer "
             "writes is accepted.  Stop the one that stays rejected and give it an empty directory (keep the old one if clients "
             "have written to it), or restart it if the other is permanently lost",
             other, uuids[0]);
    winner.url = pb_text(other);
    winner.uuid = uuids[0];
    resp.duplicate_of = lost && master_leads(heartbeats->self) ? &winner : NULL;
    resp.duplicated_uuids = uuids;
    resp.n_duplicated_uuids = count;
    grpc_call_send(call, &resp.base);
    membership_reject(heartbeats->loop, call, n, why);
}

void duplicates_reject_loser(struct heartbeats *heartbeats, struct data_node *loser, const struct data_node *winner,
                             const MasterPb__Heartbeat *hb)
{
    struct overlap o = find_overlap(heartbeats->topology, winner, hb);

    reject(heartbeats, loser->stream, loser, winner->url, o.uuids, o.count, true);
}

/* Its texts go into the log and the status. */
static bool is_well_formed(const MasterPb__DuplicateOf *winner)
{
    struct addr addr;

    return uuid_is_text(bytes_str(winner->uuid)) && addr_parse(bytes_str(winner->url), &addr) == 0;
}

/* The operator has kept the loser's directory, and has given the winner another one. */
static bool winner_has_given_up(struct topology *t, const MasterPb__DuplicateOf *winner)
{
    const struct data_node *n = topology_node_at(t, bytes_str(winner->url));

    return n != NULL && n->up && find_directory(n, winner->uuid) == NULL;
}

/* Whether the owner has sent a full heartbeat since the newcomer's last attempt.  Otherwise it is asked for one. */
static bool owner_has_responded(const struct loop *loop, struct data_node *n, const struct data_node *owner)
{
    MasterPb__HeartbeatResponse resp = MASTER_PB__HEARTBEAT_RESPONSE__INIT;
    uint64_t now_ms = loop_now_ms(loop);

    if (n->contest.owner == owner->number && now_ms < n->contest.asked_ms + CONTEST_MS) {
        if (owner->heartbeat_seq == n->contest.heartbeat_seq)
            return false;
        n->contest.owner = 0;
        return true;
    }
    n->contest = (struct node_contest){.owner = owner->number, .heartbeat_seq = owner->heartbeat_seq, .asked_ms = now_ms};
    resp.resend_full_volume_list = true;
    grpc_call_send(owner->stream, &resp.base);
    return false;
}

/* So that all masters choose the same one of two equal directories. */
static bool log_names(const struct raft_cluster *raft, const char *uuid, const struct data_node *n)
{
    const struct fsm *fsm = raft_cluster_fsm(raft);

    for (uint32_t i = 0; i < fsm->location_count; i++)
        if (strcmp(fsm->locations[i].uuid, uuid) == 0)
            return strcmp(fsm->locations[i].server, n->url) == 0;
    return false;
}

/* Positive if the newcomer has more of the unreplicated volumes, which no other server could give back; negative if the owner has.
 * Sizes compare only within one compaction revision. */
static int compare_unreplicated(struct heartbeats *heartbeats, struct data_node *owner, const MasterPb__Heartbeat *hb)
{
    int lead = 0;

    for (size_t i = 0; i < hb->n_volumes; i++) {
        const MasterPb__VolumeInformationMessage *told = hb->volumes[i];
        struct topo_volume *v = told->replica_placement == 0 ? topology_find(heartbeats->topology, told->id) : NULL;
        const struct replica *r = v != NULL ? topo_volume_replica(v, owner) : NULL;
        struct set_record set;

        if (r != NULL && r->compact_revision == told->compact_revision)
            lead += (told->size > r->size_bytes) - (told->size < r->size_bytes);
        else if (v == NULL && told->replica_placement == 0 &&
                 fsm_sets_find(&raft_cluster_fsm(heartbeats->raft)->sets, told->id, &set))
            lead += !(set.flags & SET_IS_DELETED);
    }
    return lead;
}

/* The newest writes can be equal although one directory has more: a clone has caught up on its replicated volumes, or a clock
 * was set back. */
static bool newcomer_wins(struct heartbeats *heartbeats, const struct data_node *n, const MasterPb__Heartbeat *hb,
                          const struct overlap *o)
{
    int lead;

    if (o->newcomer_ns != o->owner_ns)
        return o->newcomer_ns > o->owner_ns;
    lead = compare_unreplicated(heartbeats, o->owner, hb);
    return lead != 0 ? lead > 0 : log_names(heartbeats->raft, o->uuids[0], n);
}

bool duplicates_admit(struct heartbeats *heartbeats, struct grpc_call *call, struct data_node *n, const MasterPb__Heartbeat *hb,
                      struct data_node **loser)
{
    struct overlap o = find_overlap(heartbeats->topology, n, hb);
    MasterPb__DuplicateOf *winner = hb->duplicate_of;
    bool compared;

    *loser = NULL;
    if (o.owner == NULL) {
        if (winner == NULL || !is_well_formed(winner) || winner_has_given_up(heartbeats->topology, winner))
            return true;
        reject(heartbeats, call, n, winner->url, &winner->uuid, 1, true);
        return false;
    }
    compared = winner == NULL && !o.several_owners && o.newcomer_ns != 0 && o.owner_ns != 0 &&
               owner_has_responded(heartbeats->loop, n, o.owner);
    if (compared && newcomer_wins(heartbeats, n, hb, &o)) {
        *loser = o.owner;
        return true;
    }
    reject(heartbeats, call, n, o.owner->url, o.uuids, o.count, compared || winner != NULL);
    return false;
}
