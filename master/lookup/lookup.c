/* Serves a lookup: the request with which a client learns which volume servers have a volume.
 *
 * lookup_volume() responds from the topology, which is the master's record in memory of what the volume servers have said in their
 * periodic reports, the *heartbeats*.  If no server offers the volume, the holders of SeaweedFS's erasure-coded shards are tried
 * next.
 *
 * Most of the file deals with a volume that nobody offers.  A client takes "not found" as proof that its file is gone, so that
 * result needs certainty.  why_not_served() distinguishes three cases:
 *
 *   DFS_EAGAIN        This master may not have heard of the volume: it is not the leader, has just started, or servers are loading.
 *   DFS_EUNAVAILABLE  The Raft log has the volume's replica set, or an offline directory may hold the volume.
 *   DFS_ENOTFOUND     The volume never existed, was deleted, has expired, or belongs to another collection.
 *
 * The masters that are not the leader, the *followers*, get heartbeats too, and serve the lookups of volumes whose replicas they
 * all know.  lookup_handled_by() sends the other lookups to the leader.  Everything runs on the master's loop, without locks or I/O
 * waits. */
#include "master/lookup/lookup.h"

#include "master/base/registration_queue.h"
#include "master/base/sequencer.h"
#include "master/sets/controller.h"
#include "master/sets/set_view.h"
#include "master/sets/soft_state.h"
#include "master/topology/legacy_shards.h"
#include "master/topology/volume_layout.h"
#include "needle/err.h"
#include "needle/fid.h"
#include "net/grpc/grpc.h"
#include "net/pb/master.pb-c.h"

#define LOAD_REQUESTS_PER_S 500u /* the most hints per second that request_volume() sends to one server */

struct bytes lookup_volume_part(struct bytes text)
{
    size_t n = 0;

    while (text.n != 0 && text.p[0] == '/')
        text = bytes_of(text.p + 1, text.n - 1);
    /* '%' also ends the volume id, because some clients encode the comma twice. */
    while (n < text.n && text.p[n] != ',' && text.p[n] != '/' && text.p[n] != '%')
        n++;
    return bytes_of(text.p, n);
}

size_t lookup_issue_token(struct topology *t, const struct token_grant *grant, char out[JWT_TEXT_MAX])
{
    const struct topo_volume *v = NULL;
    uint32_t id;

    out[0] = '\0';
    if (tokens_needed(grant->use) && volume_id_parse(lookup_volume_part(grant->file), &id) == 0)
        v = topology_find(t, id);
    return v != NULL && volume_layout_role(v->layout) != COLLECTION_USER ? 0 : token_issue(grant, out);
}

bool lookup_starting(const struct lookups *lookups)
{
    uint64_t up_ms = loop_now_ms(lookups->loop) - lookups->warm_up_since_ms;

    return up_ms < MASTER_WARM_UP_MS && (lookups->topology->nodes_up == 0 || lookups->topology->nodes_up < lookups->servers_before);
}

bool lookup_may_miss(const struct lookups *lookups)
{
    return !master_leads(lookups->self) || lookup_starting(lookups) || lookups->topology->nodes_loading > 0 ||
           lookups->registration_queue->bytes > 0;
}

bool lookup_lacks_directory(const struct lookups *lookups)
{
    const struct fsm *fsm = raft_cluster_fsm(lookups->raft);

    if (unseen_volumes_next_location(lookups, NULL) != NULL || unseen_volumes_count_unknown(lookups) > 0)
        return true;
    /* A directory also counts as missing if volume ids were assigned, but no directory is known and no server is up.  The highest
     * id then comes from the master's state file, which does not name directories. */
    return fsm->may_lack_sets && sequencer_max_volume_id(lookups->sequencer) > 0 && fsm->location_count == 0 &&
           lookups->topology->nodes_up == 0;
}

bool lookup_may_exist_without_set(const struct lookups *lookups, uint32_t volume_id)
{
    for (const struct replica_note *note = soft_state_first(lookups->controller, volume_id); note != NULL; note = note->next)
        if (note->report.state == DFS_PB__REPLICA_STATE__REPLICA_BROKEN)
            return true;
    return volume_id <= sequencer_max_volume_id(lookups->sequencer) && lookup_lacks_directory(lookups);
}

/* Whether the volume's TTL has run out.  Only the leader can tell an expired volume from a lost one. */
static bool has_expired(struct controller *controller, uint32_t volume_id)
{
    struct set_view s;

    return controller_is_active(controller) && set_view_get(controller, volume_id, &s) && set_view_has_expired(&s);
}

/* Returns the error for a volume that no server offers.  The top of this file lists the cases. */
static int why_not_served(const struct lookups *lookups, uint32_t volume_id, struct bytes collection)
{
    char name[COLLECTION_NAME_MAX + 1];
    struct set_record set;

    if (lookup_may_miss(lookups))
        return DFS_EAGAIN;
    if (!fsm_sets_find(&raft_cluster_fsm(lookups->raft)->sets, volume_id, &set))
        return lookup_may_exist_without_set(lookups, volume_id) ? DFS_EUNAVAILABLE : DFS_ENOTFOUND;
    if (set.flags & SET_IS_DELETED)
        return DFS_ENOTFOUND;
    if (collection.n != 0 && (collection_name_text(collection, name) != 0 || fsm_collection_hash(name) != set.collection))
        return DFS_ENOTFOUND;
    return has_expired(lookups->controller, volume_id) ? DFS_ENOTFOUND : DFS_EUNAVAILABLE;
}

/* Returns the volume if clients can be sent to at least one of its replicas, or else NULL. */
static struct topo_volume *find_served(struct topology *t, uint32_t volume_id)
{
    struct topo_volume *v = topology_find(t, volume_id);

    return v != NULL && topo_volume_named(v) > 0 ? v : NULL;
}

bool lookup_is_gone(struct lookups *lookups, uint32_t volume_id)
{
    return volume_id <= sequencer_max_volume_id(lookups->sequencer) && topology_find(lookups->topology, volume_id) == NULL &&
           why_not_served(lookups, volume_id, BYTES_NONE) == DFS_ENOTFOUND;
}

/* Lists the servers that have SeaweedFS's shards of the volume.  Returns 0, DFS_EUNAVAILABLE if none of those servers serves the
 * shards now, or DFS_ENOTFOUND if there are none. */
static int find_holders(struct lookups *lookups, uint32_t volume_id, struct bytes collection, struct lookup_servers *out)
{
    int rc = DFS_ENOTFOUND;

    TOPOLOGY_FOREACH_NODE (n, lookups->topology) {
        const struct legacy_holding *h = n->legacy_shards != NULL ? legacy_shards_find(n, volume_id) : NULL;

        if (h == NULL || h->shards == 0 || fsm_supersedes(raft_cluster_fsm(lookups->raft), volume_id, h->encoded_ns) ||
            (collection.n != 0 && !collection_name_is(collection, h->collection)))
            continue;
        rc = DFS_EUNAVAILABLE;
        if (n->up && !h->held && out->count < LOOKUP_SERVERS_MAX)
            out->v[out->count++] = n;
    }
    return out->count > 0 ? 0 : rc;
}

/* Tells the servers that are still opening their volumes that a client waits for this volume, so that they open it first.  The
 * message is only a hint, and is dropped if a server has had too many in this second. */
static void request_volume(struct lookups *lookups, uint32_t volume_id)
{
    MasterPb__HeartbeatResponse resp = MASTER_PB__HEARTBEAT_RESPONSE__INIT;
    uint64_t now_s = loop_now_ms(lookups->loop) / 1000;

    if (lookups->topology->nodes_loading == 0)
        return;
    resp.requested_volume_id = volume_id;
    TOPOLOGY_FOREACH_NODE (n, lookups->topology) {
        if (!n->up || !n->loading || n->stream == NULL)
            continue;
        if (n->load_requests_s != now_s)
            n->load_requests = 0;
        n->load_requests_s = now_s;
        if (n->load_requests++ < LOAD_REQUESTS_PER_S)
            grpc_call_send(n->stream, &resp.base);
    }
}

int lookup_volume(struct lookups *lookups, struct bytes text, struct bytes collection, uint32_t *volume_id,
                  struct lookup_servers *out)
{
    struct topo_volume *v;

    lookups->self->counts[COUNT_LOOKUP]++;
    if (volume_id_parse(lookup_volume_part(text), volume_id) != 0) {
        lookups->self->counts[COUNT_LOOKUP_FAILED]++;
        return DFS_EINVAL;
    }
    v = find_served(lookups->topology, *volume_id);
    out->count = 0;
    out->volume = v;
    if (v == NULL || topo_volume_named(v) < replica_placement_copies(v->layout->placement))
        request_volume(lookups, *volume_id);
    int of_holders = v == NULL ? find_holders(lookups, *volume_id, collection, out) : DFS_ENOTFOUND;
    if (of_holders != DFS_ENOTFOUND) {
        lookups->self->counts[COUNT_LOOKUP_FAILED] += of_holders != 0;
        return of_holders;
    }
    if (v == NULL || (collection.n != 0 && !collection_name_is(collection, v->layout->collection))) {
        lookups->self->counts[COUNT_LOOKUP_FAILED]++;
        return v == NULL ? why_not_served(lookups, *volume_id, collection) : DFS_ENOTFOUND;
    }
    for (; out->count < topo_volume_named(v) && out->count < LOOKUP_SERVERS_MAX; out->count++)
        out->v[out->count] = v->replicas[out->count].node;
    return 0;
}

enum handled_by lookup_handled_by(struct lookups *lookups, struct bytes text)
{
    const struct topo_volume *v;
    uint32_t id;

    if (master_leads(lookups->self) || volume_id_parse(lookup_volume_part(text), &id) != 0)
        return BY_ANY;
    v = find_served(lookups->topology, id);
    if (v == NULL)
        return BY_LEADER_FIRST;
    return topo_volume_named(v) < replica_placement_copies(v->layout->placement) ? BY_LEADER_IF_ANY : BY_ANY;
}

const char *lookup_why_unsure(const struct lookups *lookups, char out[RELAY_WHY_MAX])
{
    return master_leads(lookups->self) ? LOOKUP_STARTING : relay_why_not(lookups->relay, out);
}
