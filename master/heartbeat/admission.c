/* Compares a caller with the masters, the registered servers and the directories in the Raft log. */
#include "master/heartbeat/admission.h"

#include <inttypes.h>
#include <stdio.h>

#include "master/base/grpc_receivers.h"
#include "master/base/sequencer.h"
#include "master/machines/machines.h"
#include "master/machines/removed_directories.h"
#include "master/raft/raft_cluster.h"
#include "master/topology/topology.h"
#include "master/topology/volume_layout.h"
#include "needle/check.h"
#include "net/auth/gate.h"
#include "net/local_peer.h"
#include "net/sys/log.h"

/* A server that was started before a master on its machine finds that one's dfs.key within this time. */
#define LOCAL_KEY_MS     3000u
#define REJECTION_LOG_MS 60000u

static bool has_host(const char *address, const char *host)
{
    struct addr a;

    return addr_parse(bytes_str(address), &a) == 0 && strcmp(a.host, host) == 0;
}

static bool is_from_master(const struct heartbeats *heartbeats, struct grpc_call *call, const char *host)
{
    const struct raft_view *view = raft_view(heartbeats->raft);
    struct sockaddr_storage peer;
    socklen_t length;

    for (const struct raft_member *m = view->members; m < view->members + view->member_count; m++)
        if (strcmp(m->numeric_host, host) == 0 || has_host(m->address, host))
            return true;
    return addr_numeric(host, 0, &peer, &length) == 0 && peer_is_local(grpc_call_fd(call), &peer);
}

static bool is_removed(struct grpc_call *call, const char *url)
{
    const struct fsm_machine *record = machine_at(grpc_receivers_of(call)->machines, url);

    return record != NULL && record->removed_s != 0;
}

/* Once a key is enforced, the address of a node that has it gives nothing to the other users of that machine. */
static bool is_from_member(struct grpc_call *call)
{
    const struct heartbeats *heartbeats = grpc_receivers_of(call)->heartbeats;
    const struct fsm *fsm = raft_cluster_fsm(heartbeats->raft);
    struct addr peer;

    if (addr_parse(bytes_str(grpc_call_peer(call)), &peer) != 0)
        return false;
    TOPOLOGY_FOREACH_NODE (n, heartbeats->topology)
        if (n->stream != NULL && !n->has_key && has_host(grpc_call_peer(n->stream), peer.host) && !is_removed(call, n->url))
            return true;
    if (gate_admits_keyless())
        return false;
    for (const struct fsm_location *l = fsm->locations; l < fsm->locations + fsm->location_count; l++)
        if (has_host(l->server, peer.host) && l->use == LOCATION_IN_USE && !is_removed(call, l->server))
            return true;
    return is_from_master(heartbeats, call, peer.host);
}

bool admission_may_be_member(struct grpc_call *call)
{
    return grpc_call_method(call)->ops == &heartbeat_ops || is_from_member(call);
}

static bool names_directory(const MasterPb__Heartbeat *hb, const char *uuid)
{
    for (size_t i = 0; uuid[0] != '\0' && i < hb->n_location_uuids && i < DATA_NODE_UUIDS_MAX; i++)
        if (strcmp(hb->location_uuids[i], uuid) == 0)
            return true;
    return false;
}

/* A server that reports no directories is one location, which its address identifies. */
static bool has_location(const MasterPb__Heartbeat *hb, const char *url, const struct fsm_location *l)
{
    return l->uuid[0] != '\0' ? names_directory(hb, l->uuid) : hb->n_location_uuids == 0 && strcmp(l->server, url) == 0;
}

/* The first heartbeat of dfs may precede the opening of its volumes.  That of SeaweedFS lists no shards, but the versions that
 * report the size of their disks say whether there are any. */
static bool brings_volumes(const MasterPb__Heartbeat *hb)
{
    bool has_shards = hb->n_ec_shards > 0 || (!hb->keeps_sets && hb->n_disk_total_bytes > 0 && !hb->has_no_ec_shards);

    return hb->n_volumes > 0 || hb->max_volume_id != 0 || has_shards;
}

/* A drained directory counts until it is empty, and after that only for a caller that passes the allowlist. */
static bool has_known_directory(struct grpc_call *call, const char *url, const MasterPb__Heartbeat *hb, bool is_listed)
{
    const struct fsm *fsm = raft_cluster_fsm(grpc_receivers_of(call)->heartbeats->raft);

    for (const struct fsm_location *l = fsm->locations; l < fsm->locations + fsm->location_count; l++) {
        bool counts = l->use == LOCATION_IN_USE || (l->use != LOCATION_REPLACED && (is_listed || brings_volumes(hb)));

        if (counts && has_location(hb, url, l) && !is_removed(call, l->server))
            return true;
    }
    return false;
}

static bool has_removed_directory(const struct fsm *fsm, const char *url, const MasterPb__Heartbeat *hb)
{
    for (size_t i = 0; i < hb->n_location_uuids && i < DATA_NODE_UUIDS_MAX; i++)
        if (removed_directory(&fsm->machines, hb->location_uuids[i], url) != NULL)
            return true;
    return hb->n_location_uuids == 0 && removed_directory(&fsm->machines, "", url) != NULL;
}

/* After the Raft log was lost, only the server's own record shows that it was a member. */
static bool names_this_cluster(const struct heartbeats *heartbeats, const MasterPb__Heartbeat *hb)
{
    const char *ours = sequencer_cluster_id(heartbeats->sequencer);

    for (size_t i = 0; i < hb->n_cluster_ids && i < DATA_NODE_UUIDS_MAX; i++)
        if (ours[0] != '\0' && uuid_continues(ours, hb->cluster_ids[i]))
            return true;
    return false;
}

/* The log has only a hash of each collection, so a derived one is recognized only while a replica is online. */
static bool is_of_gateway(struct topology *t, const struct set_record *set, const uint64_t bases[4])
{
    const struct topo_volume *v = topology_find(t, set->volume_id);

    if (v != NULL)
        return volume_layout_role(v->layout) != COLLECTION_USER;
    return set->collection == bases[0] || set->collection == bases[1] || set->collection == bases[2] || set->collection == bases[3];
}

/* The other members of such a set would send their writes to this server. */
static bool claims_gateway_volume(const struct heartbeats *heartbeats, const char *url, const MasterPb__Heartbeat *hb)
{
    const struct fsm *fsm = raft_cluster_fsm(heartbeats->raft);
    const char *names[] = {fsm->journals.log_collection, fsm->journals.data_collection, fsm->journals.s3_collection,
                           fsm->journals.fs_collection};
    struct set_record set = {0};
    uint64_t bases[ARRAY_LEN(names)];

    for (size_t i = 0; i < ARRAY_LEN(names); i++)
        bases[i] = fsm_collection_hash(names[i][0] != '\0' ? names[i] : names[0]);
    while (names[0][0] != '\0' && fsm_sets_next(&fsm->sets, set.volume_id, &set)) {
        if ((set.flags & SET_IS_DELETED) != 0 || !is_of_gateway(heartbeats->topology, &set, bases))
            continue;
        for (uint32_t i = 0; i < set.count; i++) {
            const struct fsm_location *l = &fsm->locations[set.members[i].location - 1];

            if (strcmp(l->server, url) == 0 || names_directory(hb, l->uuid))
                return true;
        }
    }
    return false;
}

static bool claims_running_server(struct topology *t, const char *url, const MasterPb__Heartbeat *hb)
{
    const struct data_node *n = topology_find_node(t, bytes_str(url));
    bool claims = n != NULL && n->up && n->has_key;

    for (size_t i = 0; !claims && i < hb->n_location_uuids && i < DATA_NODE_UUIDS_MAX; i++) {
        n = topology_uuid_owner(t, NULL, bytes_str(hb->location_uuids[i]));
        claims = n != NULL && n->has_key;
    }
    return claims;
}

/* Whether the volume server at that address has the key, and has not been removed.  Only the list of machines can say so of one
 * that this master has not seen. */
static bool address_has_key(const struct machines *machines, const char *url)
{
    const struct data_node *n = topology_node_at(machines->topology, bytes_str(url));
    const struct fsm_machine *record = machine_at(machines, url);

    if (record != NULL && record->removed_s != 0)
        return false;
    return n != NULL && (n->up || n->away) ? n->has_key : record != NULL;
}

/* The node's directories would count as lost.  With one of them, the caller is that node, which has lost its key or has been
 * migrated back to SeaweedFS. */
static bool claims_offline_server(const struct machines *machines, const char *url, const MasterPb__Heartbeat *hb)
{
    const struct fsm *fsm = raft_cluster_fsm(machines->raft);
    bool is_in_use = false;

    for (const struct fsm_location *l = fsm->locations; l < fsm->locations + fsm->location_count; l++) {
        if (strcmp(l->server, url) != 0)
            continue;
        if (has_location(hb, url, l))
            return false;
        is_in_use |= l->use != LOCATION_REPLACED && !fsm_location_server_drains(l);
    }
    return is_in_use && address_has_key(machines, url);
}

static void reject_removed(struct grpc_call *call, const char *url)
{
    grpc_call_finish(call, GRPC_PERMISSION_DENIED,
                     "%s was removed with `dfs node rm`: join it with `dfs token new`, or give it new data directories", url);
}

static void reject_new(const struct heartbeats *heartbeats, struct grpc_call *call, const char *url, const char *host,
                       bool runs_dfs)
{
    static struct log_gate rate;
    char step[GATE_STEP_MAX], why[GATE_STEP_MAX + ADDR_TEXT_MAX + 200];
    uint64_t more;

    snprintf(why, sizeof why, "%s is a new volume server without the cluster key: %s%s", url,
             runs_dfs ? "run `dfs token new storage` on a node, and start this server with -join TOKEN; or, for blobs only, " : "",
             gate_allowlist_step(heartbeats->gate, host, step));
    if (log_every(&rate, REJECTION_LOG_MS, &more))
        log_warning("%s (%" PRIu64 " more were rejected since the last such message)", why, more);
    grpc_call_finish(call, GRPC_PERMISSION_DENIED, "%s", why);
}

/* Under an enforced generated key.  False: the call was finished with the reason. */
static bool admit_keyless(struct heartbeats *heartbeats, struct grpc_call *call, const char *url, const char *host,
                          const MasterPb__Heartbeat *hb)
{
    const struct fsm *fsm = raft_cluster_fsm(heartbeats->raft);
    bool is_listed = gate_lists_host(heartbeats->gate, host);
    bool is_expected =
        addr_text_is_loopback(host) || brings_volumes(hb) || (names_this_cluster(heartbeats, hb) && !is_removed(call, url));

    if (hb->keeps_sets && loop_now_ms(heartbeats->loop) < heartbeats->self->start_ms + LOCAL_KEY_MS)
        grpc_call_finish(call, GRPC_UNAVAILABLE, "this master has just started, and its key may still reach this server");
    else if (has_removed_directory(fsm, url, hb))
        reject_removed(call, url);
    else if (claims_running_server(heartbeats->topology, url, hb) ||
             claims_offline_server(grpc_receivers_of(call)->machines, url, hb) || claims_gateway_volume(heartbeats, url, hb))
        grpc_call_finish(call, GRPC_UNAUTHENTICATED,
                         "%s has the address or a directory of a server that needs the cluster key: join it with `dfs token new`",
                         url);
    else if (gate_names_host(heartbeats->gate, host) || (is_listed && is_expected) || has_known_directory(call, url, hb, is_listed))
        return true;
    else
        reject_new(heartbeats, call, url, host, hb->keeps_sets);
    return false;
}

bool admission_admit(struct heartbeats *heartbeats, struct grpc_call *call, const struct addr *addr, const MasterPb__Heartbeat *hb)
{
    char url[ADDR_TEXT_MAX];
    struct addr peer;

    if (gate_call_has_key(heartbeats->gate, call))
        return true;
    const char *host = addr_parse(bytes_str(grpc_call_peer(call)), &peer) == 0 ? peer.host : "the caller";

    addr_format(addr, url);
    if (!gate_admits_keyless())
        return gate_lists_host(heartbeats->gate, host) || has_known_directory(call, url, hb, false) ||
               gate_admits_call(heartbeats->gate, call, false, is_from_member);
    bool has_lost_key = grpc_call_proof(call).n != 0; /* a rotation has ended since the call began */

    return (!has_lost_key || gate_admits_call(heartbeats->gate, call, false, is_from_member)) &&
           admit_keyless(heartbeats, call, url, host, hb);
}

bool admission_keeps(struct heartbeats *heartbeats, const struct data_node *n)
{
    const struct fsm_machines *machines = &raft_cluster_fsm(heartbeats->raft)->machines;

    if (!n->claim.is_keyless)
        return true;
    for (uint32_t i = 0; i < max_u64(n->uuid_count, 1); i++) {
        if (removed_directory(machines, i < n->uuid_count ? n->uuids[i].text : "", n->url) != NULL) {
            reject_removed(n->stream, n->url);
            return false;
        }
    }
    return !is_removed(n->stream, n->url) || gate_admits_call(heartbeats->gate, n->stream, false, is_from_member);
}

/* While a gateway's volume is offline, only the log knows its id. */
bool admission_takes_volume(const struct heartbeats *heartbeats, uint32_t volume_id, const char *collection)
{
    const struct topo_volume *v = topology_find(heartbeats->topology, volume_id);
    char text[COLLECTION_NAME_MAX + 1];
    struct set_record set;

    if (volume_id > max_u64(KEYLESS_VOLUME_ID_MAX, sequencer_max_volume_id(heartbeats->sequencer)))
        return false;
    if (collection_name_text(bytes_str(collection), text) != 0 ||
        topology_collection_role(heartbeats->topology, text) != COLLECTION_USER)
        return false;
    if (v != NULL)
        return volume_layout_role(v->layout) == COLLECTION_USER;
    return !fsm_sets_find(&raft_cluster_fsm(heartbeats->raft)->sets, volume_id, &set) || (set.flags & SET_IS_DELETED) != 0 ||
           set.collection == fsm_collection_hash(text);
}

bool admission_takes_shards(const struct heartbeats *heartbeats, const MasterPb__Heartbeat *hb)
{
    for (size_t i = 0; i < hb->n_ec_shards + hb->n_new_ec_shards; i++) {
        const MasterPb__VolumeEcShardInformationMessage *m =
            i < hb->n_ec_shards ? hb->ec_shards[i] : hb->new_ec_shards[i - hb->n_ec_shards];

        if (!admission_takes_volume(heartbeats, m->id, m->collection))
            return false;
    }
    return true;
}
