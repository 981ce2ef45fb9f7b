/* SendHeartbeat: one stream for each volume server, open as long as it is up.
 *
 * The node is bound to the stream by its first full beat; later beats carry deltas only, or the whole list again.  A beat with
 * neither volumes nor has_no_volumes changes nothing.  The stream's end takes the node down at once; so do three missed beats.
 *
 * Every master takes the streams of servers that talk to all masters.  Other servers are sent on to the leader. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "master/api/follower_ids.h"
#include "master/api/grpc_serve.h"
#include "master/assign/assign.h"
#include "master/base/emptied_volumes.h"
#include "master/health/health.h"
#include "master/health/load_sources.h"
#include "master/health/page.h"
#include "master/heartbeat/duplicates.h"
#include "master/heartbeat/heartbeat_response.h"
#include "master/heartbeat/membership.h"
#include "master/heartbeat/node_reach.h"
#include "master/heartbeat/shrunken_volumes.h"
#include "master/master.h"
#include "master/repair/repair_nodes.h"
#include "master/sets/controller.h"
#include "master/sets/node_health.h"
#include "master/sets/verdict.h"
#include "master/topology/disk_report.h"
#include "master/topology/legacy_shards.h"
#include "master/vacuum/vacuum_policy.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/superblock.h"
#include "net/cluster/heartbeat_digest.h"
#include "net/grpc/grpc.h"
#include "net/health/findings_format.h"
#include "net/pb/master.pb-c.h"
#include "net/previous_release.h"
#include "net/sys/log.h"

#define MISSED_BEATS_MAX 3u
/* A server that talks only to the leader waits here so long for an election.  Then it tries the others: we may be cut off. */
#define LEADERLESS_MS 5000u

static void copy_name(char *out, size_t cap, const char *name, const char *dflt)
{
    label_text(bytes_str(name[0] != '\0' ? name : dflt), out, cap);
}

static void copy_public_url(struct data_node *n, const char *text)
{
    size_t length = strlen(text);

    while (length > 0 && text[length - 1] == '/') /* ids follow it behind a slash */
        length--;
    if (length >= sizeof n->public_url || !addr_is_public(bytes_of(text, length))) {
        if (text[0] != '\0')
            log_warning("volume server %s: its -publicUrl is ignored: it is not an address, URL or path", n->url);
        text = n->url;
        length = strlen(text);
    }
    memcpy(n->public_url, text, length);
    n->public_url[length] = '\0';
}

static int node_address(const MasterPb__Heartbeat *hb, struct addr *out)
{
    char text[ADDR_TEXT_MAX];

    if (hb->port == 0 || hb->port > UINT16_MAX || hb->grpc_port > UINT16_MAX || strlen(hb->ip) > ADDR_HOST_MAX)
        return DFS_EINVAL;
    addr_join(bytes_str(hb->ip), hb->port, text);
    if (addr_parse(bytes_str(text), out) != 0)
        return DFS_EINVAL;
    if (hb->grpc_port != 0)
        out->grpc_port = (uint16_t)hb->grpc_port;
    return 0;
}

static void count_servers(struct master_server *m)
{
    uint32_t before = sequencer_servers(m->sequencer);
    uint64_t now_ms = loop_now_ms(m->loop);

    if (m->topology.nodes_up >= before || m->draining || !master_leads(m)) {
        m->fewer_since_ms = 0;
        if (!m->draining)
            sequencer_set_servers(m->sequencer, m->topology.nodes_up);
        return;
    }
    /* A smaller number is written down only after a good while: servers that restart, or leave because all is being stopped, will
     * be back. */
    if (m->fewer_since_ms == 0)
        m->fewer_since_ms = now_ms;
    if (now_ms - m->fewer_since_ms < MASTER_FORGET_SERVERS_MS)
        return;
    m->fewer_since_ms = 0;
    sequencer_set_servers(m->sequencer, m->topology.nodes_up);
}

static void node_down(struct master_server *m, struct data_node *n, const char *why)
{
    log_warning("volume server %s is down: %s", n->url, why);
    grpc_call_set_user(n->stream, NULL);
    n->stream = NULL;
    shrunken_volumes_remember(n);
    topology_node_down(&m->topology, n);
    controller_server_changed(m->controller, n);
    health_invalidate(m);
    count_servers(m);
}

/* Whether it is still ours.  hb may be NULL. */
static bool review(struct master_server *m, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    if (!membership_review(m, n, hb))
        node_down(m, n, "it is rejected");
    return n->up;
}

static void take_uuids(struct master_server *m, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    topology_set_uuids(&m->topology, n, hb->location_uuids, hb->n_location_uuids);
    if (!repair_nodes_follow_uuids(n))
        topology_set_uuids(&m->topology, n, NULL, 0);
    for (struct node_uuid *u = n->uuids; u < n->uuids + n->uuid_count; u++) {
        u->placeholder = hb->n_disks > 0;
        for (size_t i = 0; i < hb->n_disks; i++)
            u->placeholder &= strcmp(hb->disks[i]->uuid, u->text) != 0;
    }
    n->location = 0;
}

/* A running server adds and releases directories, always with a new uuid in that position.  Returns whether it is still ours. */
static bool follow_directories(struct master_server *m, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    bool has_news = false;

    for (size_t i = 0; hb->n_disks > 0 && i < hb->n_location_uuids && i < DATA_NODE_UUIDS_MAX; i++) {
        const struct data_node *owner = topology_uuid_owner(&m->topology, NULL, bytes_str(hb->location_uuids[i]));

        if (owner != NULL && owner != n) { /* its next stream decides which of the two servers is rejected */
            grpc_call_finish(n->stream, GRPC_UNAVAILABLE, "another server has a data directory that this one has added");
            node_down(m, n, "it has added a data directory of another server");
            return false;
        }
        has_news |= owner == NULL && strlen(hb->location_uuids[i]) == DATA_NODE_UUID_BYTES;
    }
    if (has_news) {
        log_info("volume server %s has changed its data directories", n->url);
        take_uuids(m, n, hb);
        controller_server_changed(m->controller, n);
        health_invalidate(m);
    }
    for (size_t i = 0; master_leads(m) && i < hb->n_released_uuids && i < DATA_NODE_UUIDS_MAX; i++)
        locations_give_up(&m->grower.plans.locations, hb->released_uuids[i], n->url);
    return true;
}

static bool admit_version(struct master_server *m, struct grpc_call *call, struct data_node *n, const struct node_version *version)
{
    char why[DATA_NODE_REJECTION_MAX];

    if (!node_version_is_too_old(version))
        return true;
    snprintf(why, sizeof why, "it runs dfs %s, which is too old for this cluster: upgrade it to " PREVIOUS_RELEASE " or later",
             version->release);
    membership_reject(m, call, n, why);
    return false;
}

/* The first beat of a stream: who is it? */
static struct data_node *bind_node(struct master_server *m, struct grpc_call *call, const MasterPb__Heartbeat *hb)
{
    struct data_node *n, *loser;
    struct addr addr;

    if (node_address(hb, &addr) != 0) {
        m->counts[COUNT_BEAT_ERROR]++;
        grpc_call_finish(call, GRPC_INVALID_ARGUMENT, "heartbeat without a usable address: ip '%.60s' port %u", hb->ip,
                         hb->port);
        return NULL;
    }
    if (hb->leadership == NULL && heartbeat_response_redirect(m, call))
        return NULL;
    if (topology_node(&m->topology, &addr, &n) != 0) {
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, "too many volume servers");
        return NULL;
    }
    struct node_version version = hb->keeps_sets ? node_version_reported(hb->release, hb->commit) : (struct node_version){0};

    if (!admit_version(m, call, n, &version) || !duplicates_admit(m, call, n, hb, &loser) || !membership_admit(m, call, n, hb))
        return NULL;
    if (loser != NULL) {
        duplicates_reject_loser(m, loser, n, hb);
        node_down(m, loser, "another server has its data directory");
    }
    if (n->stream != NULL && n->stream != call) {
        /* The server came back before its old stream was seen to break. */
        grpc_call_set_user(n->stream, NULL);
        grpc_call_cancel(n->stream);
        shrunken_volumes_remember(n);
        topology_node_down(&m->topology, n);
    }
    node_reach(m, n, &addr);
    n->stream = call;
    topology_node_up(&m->topology, n);
    n->up_ms = loop_now_ms(m->loop);
    n->started_ms = hb->uptime_ms != 0 && hb->uptime_ms < n->up_ms ? n->up_ms - hb->uptime_ms : 0;
    n->uptime_ms = hb->uptime_ms;
    n->has_journal_dir_fault = false;
    n->vacuum = (struct node_vacuum){.itself = false};
    n->fencing_token = master_fencing_token;
    n->token_arg = m;
    data_node_allocation_worked(n);
    copy_public_url(n, hb->public_url);
    copy_name(n->id, sizeof n->id, hb->id, n->url);
    copy_name(n->data_center, sizeof n->data_center, hb->data_center, DEFAULT_DATA_CENTER);
    copy_name(n->rack, sizeof n->rack, hb->rack, DEFAULT_RACK);
    take_uuids(m, n, hb);
    n->version = version;
    n->keeps_sets = hb->keeps_sets;
    m->journals.were_enabled |= hb->knows_journals;
    n->named_all = false;
    controller_server_changed(m->controller, n);
    health_invalidate(m);
    grpc_call_set_user(call, n);
    log_info("volume server %s is up: data center %s, rack %s", n->url, n->data_center, n->rack);
    heartbeat_response_send(m, n);
    count_servers(m);
    return n;
}

static void report(struct master_server *m, struct data_node *n, const struct volume_report *r)
{
    int rc = topology_report(&m->topology, n, r);

    if (rc == 0 || rc == DFS_EEXIST) { /* refused, which was logged: the number is taken all the same */
        membership_saw_volume(m, n, r->id);
        if (r->id > sequencer_max_volume_id(m->sequencer) && (n->far_volume_id == 0 || r->id < n->far_volume_id))
            n->far_volume_id = r->id;
        return;
    }
    m->counts[COUNT_BEAT_ERROR]++;
    log_warning("volume %u of %s is not registered: %s", r->id, n->url, dfs_err_text(rc));
}

static void report_full(struct master_server *m, struct data_node *n, const MasterPb__VolumeInformationMessage *v)
{
    struct volume_report r = {
        .id = v->id,
        .collection = bytes_str(v->collection),
        .ttl = ttl_from_u32(v->ttl),
        .version = (uint8_t)v->version,
        .size_bytes = v->size,
        .file_count = v->file_count,
        .delete_count = v->delete_count,
        .deleted_bytes = v->deleted_byte_count,
        .hole_bytes = v->hole_size,
        .coded_bytes = v->coded_size,
        .read_only = v->read_only,
        .can_delete = v->read_only_can_delete,
        .compact_revision = v->compact_revision,
        .modified_s = v->modified_at_second,
        .last_put_s = v->last_put_second,
        .disk_id = v->disk_id,
        .disk_type = disk_types_add(&m->topology.disk_types, v->disk_type),
        .late = n->named_all,
        .digest = (uint32_t)heartbeat_digest(v),
    };

    if (v->replica_placement > UINT8_MAX || replica_placement_from_byte((uint8_t)v->replica_placement, &r.placement) != 0)
        r.id = 0; /* topology_report() refuses it, and it is counted */
    report(m, n, &r);
    shrunken_volumes_compare(m, n, r.id);
}

static void report_short(struct master_server *m, struct data_node *n, const MasterPb__VolumeShortInformationMessage *v)
{
    struct topo_volume *known = topology_find(&m->topology, v->id);
    struct volume_report r = {
        .id = v->id,
        .collection = bytes_str(v->collection),
        .ttl = ttl_from_u32(v->ttl),
        .version = (uint8_t)v->version,
        .size_bytes = SUPERBLOCK_BYTES,
        .read_only = v->read_only,
        .can_delete = v->read_only_can_delete,
        .disk_id = v->disk_id,
        .disk_type = disk_types_add(&m->topology.disk_types, v->disk_type),
        .late = n->named_all,
    };
    const struct replica *had = known != NULL ? topo_volume_replica(known, n) : NULL;

    if (v->replica_placement > UINT8_MAX || replica_placement_from_byte((uint8_t)v->replica_placement, &r.placement) != 0)
        r.id = 0;
    if (had != NULL) { /* the short form has no numbers: keep ours */
        r.size_bytes = had->size_bytes;
        r.file_count = had->file_count;
        r.delete_count = had->delete_count;
        r.deleted_bytes = had->deleted_bytes;
        r.hole_bytes = replica_hole_bytes(had);
        r.coded_bytes = (uint64_t)had->coded_kib * 1024;
        r.compact_revision = had->compact_revision;
        r.modified_s = had->modified_s;
        r.last_put_s = topo_volume_work(known).last_put_s;
    }
    report(m, n, &r);
}

static struct node_disks *share_of(struct master_server *m, struct data_node *n, const char *disk_type)
{
    return data_node_share(n, disk_types_add(&m->topology.disk_types, disk_type));
}

static void take_slots(struct master_server *m, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    n->max_volumes = 0;
    for (uint8_t type = 0; type <= n->last_type; type++)
        n->by_type[type].max_volumes = 0;
    for (size_t i = 0; i < hb->n_max_volume_counts; i++) {
        if (disk_type_is_journal(hb->max_volume_counts[i]->disk_type))
            continue;
        n->max_volumes += hb->max_volume_counts[i]->count;
        share_of(m, n, hb->max_volume_counts[i]->disk_type)->max_volumes += hb->max_volume_counts[i]->count;
    }
}

static void take_bytes(struct master_server *m, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    n->disk_total_bytes = n->disk_free_bytes = 0;
    for (uint8_t type = 0; type <= n->last_type; type++)
        n->by_type[type].total_bytes = n->by_type[type].free_bytes = 0;
    for (size_t i = 0; i < hb->n_disk_total_bytes; i++) {
        n->disk_total_bytes += hb->disk_total_bytes[i]->bytes;
        share_of(m, n, hb->disk_total_bytes[i]->disk_type)->total_bytes += hb->disk_total_bytes[i]->bytes;
    }
    for (size_t i = 0; i < hb->n_disk_free_bytes; i++) {
        n->disk_free_bytes += hb->disk_free_bytes[i]->bytes;
        share_of(m, n, hb->disk_free_bytes[i]->disk_type)->free_bytes += hb->disk_free_bytes[i]->bytes;
    }
}

/* Only the disk reports show the room in a journal directory. */
static void take_journal_dirs(struct data_node *n)
{
    struct node_disks *share = data_node_share(n, DISK_TYPE_JOURNAL);

    share->max_volumes = share->total_bytes = share->free_bytes = 0;
    for (uint32_t i = 0; i < n->uuid_count; i++) {
        if (n->uuids[i].disk_type != DISK_TYPE_JOURNAL)
            continue;
        const struct disk_report *d = data_node_disk_by_uuid(n, n->uuids[i].text);

        if (d == NULL)
            continue;
        share->max_volumes += (uint64_t)d->volumes + d->free_slots;
        share->total_bytes += d->total_bytes;
        share->free_bytes += d->free_bytes;
        n->uuids[i].room_bytes = d->free_slots > 0 ? d->free_bytes - min_u64(d->free_bytes, d->reserve_bytes) : 0;
    }
}

static void take_capacity(struct master_server *m, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    if (hb->n_max_volume_counts > 0) {
        take_slots(m, n, hb);
        topology_set_loading(&m->topology, n, hb->loading);
        data_node_set_unnamed(n, hb->loading_collections, hb->loading ? hb->n_loading_collections : 0);
        snprintf(n->no_room, sizeof n->no_room, "%s", hb->no_room);
    }
    if (hb->n_disk_total_bytes + hb->n_disk_free_bytes > 0)
        take_bytes(m, n, hb);
    if (hb->n_disks > 0 || hb->n_location_uuids > 0) /* SeaweedFS sends only the uuids */
        data_node_set_disks(n, &m->topology.disk_types, hb->disks, hb->n_disks);
    for (size_t i = 0; i < hb->n_location_room_bytes && i < hb->n_location_uuids && i < DATA_NODE_UUIDS_MAX; i++) {
        for (uint32_t k = 0; k < n->uuid_count; k++) {
            if (strcmp(n->uuids[k].text, hb->location_uuids[i]) != 0)
                continue;
            n->uuids[k].room_bytes = hb->location_room_bytes[i];
            if (i < hb->n_location_disk_types)
                n->uuids[k].disk_type = disk_types_add(&m->topology.disk_types, hb->location_disk_types[i]);
        }
    }
    take_journal_dirs(n);
}

/* What SetState told it.  A beat without a state says nothing of it. */
static void take_state(struct master_server *m, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    if (hb->state == NULL || (hb->state->maintenance != 0) == n->maintenance)
        return;
    n->maintenance = hb->state->maintenance != 0;
    log_info("volume server %s %s", n->url,
             n->maintenance ? "is in maintenance: no new data is placed there" : "accepts new data again");
    for (uint32_t i = 0; i < n->volume_count; i++)
        volume_layout_update(&m->topology, n->volumes[i]);
}

static void take_list(struct master_server *m, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    m->counts[COUNT_BEAT_FULL]++;
    n->heartbeat_seq++;
    n->wants_list = false;
    n->far_volume_id = 0;
    for (size_t i = 0; i < hb->n_volumes; i++)
        report_full(m, n, hb->volumes[i]);
    topology_full_heartbeat_done(&m->topology, n);
}

/* A volume that we refused, dropped or changed by ourselves makes the digests differ.  So it is judged again each pulse, as it is
 * with a server that always sends its list. */
static void check_list(struct master_server *m, struct data_node *n, uint32_t digest)
{
    MasterPb__HeartbeatResponse resp = MASTER_PB__HEARTBEAT_RESPONSE__INIT;

    if (digest == n->digest && !n->wants_list && !sequencer_missed_volume(m->sequencer, n->far_volume_id))
        return;
    resp.resend_full_volume_list = true;
    grpc_call_send(n->stream, &resp.base);
}

/* Not with every list: some come between the pulses. */
static void decay_ids(const struct master_server *m, struct data_node *n)
{
    if (n->last_heartbeat_ms - n->decayed_ms < (uint64_t)m->options.pulse_s * 500)
        return;
    n->decayed_ms = n->last_heartbeat_ms;
    topology_decay(n);
}

/* A server ignores the masters that a follower names while it has a leader, so it may not know ours when it loses its own. */
static void help_to_leader(struct master_server *m, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    bool has_lost_it = hb->ip[0] == '\0' && hb->leadership != NULL && hb->leadership->leader[0] == '\0';

    if (has_lost_it && !master_leads(m) && m->leader[0] != '\0')
        heartbeat_response_send(m, n);
}

static void take_legacy_shards(struct master_server *m, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    bool was_ready = n->adopts_shards, changed = legacy_shards_take(n, hb);

    if (n->legacy_shards != NULL && (changed || !was_ready))
        membership_saw_volume(m, n, n->legacy_shards->v[n->legacy_shards->count - 1].volume_id);
    m->adoption.is_due |= changed || (n->legacy_shards != NULL && was_ready != n->adopts_shards);
}

static void take_heartbeat(struct master_server *m, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    bool full = hb->n_volumes > 0 || hb->has_no_volumes;

    n->last_heartbeat_ms = loop_now_ms(m->loop);
    take_capacity(m, n, hb);
    take_state(m, n, hb);
    take_legacy_shards(m, n, hb);
    duplicates_note(n, hb);
    if (hb->max_file_key != 0) {
        sequencer_saw_key(m->sequencer, hb->max_file_key);
        follower_ids_saw_key(m, n, hb->max_file_key);
    }
    if (full || hb->stands_for_list)
        membership_note(m, n, hb);
    for (size_t i = 0; i < hb->n_deleted_volumes; i++)
        emptied_volumes_note_deletion(m, n, hb->deleted_volumes[i]->id);
    if (full)
        take_list(m, n, hb);
    if (hb->n_new_volumes + hb->n_deleted_volumes + hb->n_changed_volumes > 0)
        m->counts[COUNT_BEAT_DELTA]++;
    for (size_t i = 0; i < hb->n_changed_volumes; i++)
        report_full(m, n, hb->changed_volumes[i]);
    for (size_t i = 0; i < hb->n_new_volumes; i++)
        report_short(m, n, hb->new_volumes[i]);
    for (size_t i = 0; i < hb->n_deleted_volumes; i++)
        topology_forget(&m->topology, n, hb->deleted_volumes[i]->id);
    if (full || hb->stands_for_list)
        decay_ids(m, n);
    if (hb->stands_for_list)
        check_list(m, n, hb->list_digest);
    n->named_all |= (full || hb->stands_for_list) && !n->loading;
    min_replicas_update(m);
    membership_announce(m, n);
    help_to_leader(m, n, hb);
    vacuum_policy_heartbeat(m, n, hb);
    assign_retry(m);
}

static void take_health_report(struct master_server *m, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    if (hb->health_check.len > FINDINGS_JSON_MAX)
        return;
    json_t *report = json_loadb((const char *)hb->health_check.data, hb->health_check.len, 0, NULL);
    struct traffic served = node_health_take(n, report, hb->peer_list, m->loop);

    verdict_note_health_report(m, n);
    master_page_add_traffic(m->page, INTERFACE_BLOBS, &served);
    load_sources_take_server(health_load(m), n->url, report, loop_now_ms(m->loop));
    json_decref(report);
}

static void take_message(struct grpc_call *call, struct bytes message)
{
    struct master_server *m = master_of_call(call);
    struct data_node *n = grpc_call_user(call);
    MasterPb__Heartbeat *hb = (MasterPb__Heartbeat *)grpc_unpack(&master_pb__heartbeat__descriptor, message);

    m->counts[COUNT_BEAT]++;
    if (hb == NULL) {
        m->counts[COUNT_BEAT_ERROR]++;
        grpc_call_finish(call, GRPC_INVALID_ARGUMENT, "the message is not a valid heartbeat");
        return;
    }
    /* Before a node is bound, a beat without an address (SeaweedFS's report of shards) says nothing. */
    if (n == NULL && hb->ip[0] != '\0')
        n = bind_node(m, call, hb);
    if (n != NULL && hb->health_check.len > 0)
        take_health_report(m, n, hb);
    else if (n != NULL && review(m, n, hb) && follow_directories(m, n, hb))
        take_heartbeat(m, n, hb);
    protobuf_c_message_free_unpacked(&hb->base, NULL);
}

static void on_message(struct grpc_call *call, struct bytes message)
{
    if (grpc_call_user(call) != NULL)
        take_message(call, message);
    else
        registration_queue_add(&master_of_call(call)->registration_queue, call, message, take_message);
}

static void on_half_close(struct grpc_call *call)
{
    struct data_node *n = grpc_call_user(call);

    if (n != NULL && n->stream == call)
        verdict_note_leave(n);
    grpc_call_finish(call, GRPC_OK, NULL);
}

static void on_closed(struct grpc_call *call, enum grpc_status status, struct bytes message)
{
    struct data_node *n = grpc_call_user(call);

    (void)status;
    (void)message;
    if (n == NULL)
        registration_queue_forget(&master_of_call(call)->registration_queue, call);
    else if (n->stream == call)
        node_down(master_of_call(call), n, "its heartbeat stream has ended");
}

const struct grpc_call_ops heartbeat_ops = {
    .on_message = on_message,
    .on_half_close = on_half_close,
    .on_closed = on_closed,
};

/* When this process itself stood still (suspended, starved), beats wait unread in the sockets: the time does not count. */
static void discount_own_pause(struct master_server *m, uint64_t now_ms)
{
    uint64_t since_ms = now_ms - m->swept_ms;

    m->swept_ms = now_ms;
    if (since_ms < 2 * MASTER_SWEEP_MS)
        return;
    TOPOLOGY_FOREACH_NODE(n, &m->topology)
        if (n->up)
            n->last_heartbeat_ms += since_ms - MASTER_SWEEP_MS;
}

void heartbeat_tell_news(struct master_server *m)
{
    uint32_t digest = heartbeat_response_digest(m);

    for (struct data_node *n = m->topology.nodes; digest != m->greeted && n != NULL; n = n->next)
        if (n->stream != NULL && review(m, n, NULL))
            heartbeat_response_send(m, n);
    m->greeted = digest;
}

void heartbeat_take_over(struct master_server *m)
{
    TOPOLOGY_FOREACH_NODE(n, &m->topology)
        if (n->stream != NULL && review(m, n, NULL))
            data_node_allocation_worked(n); /* it may have refused us when we were deposed */
    membership_take_over(m);
    count_servers(m);
}

static void send_to_other_masters(struct master_server *m, struct data_node *n, uint64_t now_ms)
{
    if (n->stream == NULL || n->claim.to_all || now_ms < m->led_ms + LEADERLESS_MS || now_ms < n->up_ms + LEADERLESS_MS)
        return;
    grpc_call_finish(n->stream, GRPC_UNAVAILABLE, "this master is not the leader: try the others");
    node_down(m, n, "it only talks to the leader, and was told to try the other masters");
}

void heartbeat_sweep(struct master_server *m)
{
    uint64_t now_ms = loop_now_ms(m->loop), limit_ms = (uint64_t)m->options.pulse_s * 1000 * MISSED_BEATS_MAX;

    discount_own_pause(m, now_ms);
    heartbeat_tell_news(m); /* the log may have named the collections of journals */
    count_servers(m);
    membership_settle(m, now_ms);
    if (master_leads(m))
        m->led_ms = now_ms;
    else
        membership_expect(m);
    TOPOLOGY_FOREACH_NODE(n, &m->topology) {
        struct grpc_call *stream = n->stream;

        if (m->topology.nodes_up <= MEMBERSHIP_TOLD_AT_ONCE)
            membership_announce(m, n);
        send_to_other_masters(m, n, now_ms);
        shrunken_volumes_sweep(m, n);
        if (!n->up || stream == NULL || now_ms <= n->last_heartbeat_ms + limit_ms)
            continue;
        node_down(m, n, "three heartbeats are missing");
        grpc_call_cancel(stream);
    }
}
