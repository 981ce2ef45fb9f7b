/* SendHeartbeat: one stream for each volume server, open as long as it is up.
 *
 * The node is bound to the stream by its first full beat; later beats carry deltas only, or the whole list again.  A beat with
 * neither volumes nor has_no_volumes changes nothing.  The stream's end takes the node down at once; so do three missed beats.
 *
 * Every master takes the streams of servers that talk to all masters.  Other servers are sent on to the leader. */
#include "master/heartbeat/heartbeat.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "master/adoption/adoption.h"
#include "master/assign/assign.h"
#include "master/base/emptied_volumes.h"
#include "master/base/grpc_receivers.h"
#include "master/base/registration_queue.h"
#include "master/heartbeat/admission.h"
#include "master/heartbeat/duplicates.h"
#include "master/heartbeat/heartbeat_response.h"
#include "master/heartbeat/membership.h"
#include "master/heartbeat/node_reach.h"
#include "master/heartbeat/shrunken_volumes.h"
#include "master/journals/journals.h"
#include "master/lookup/lookup.h"
#include "master/repair/repair_nodes.h"
#include "master/sets/controller.h"
#include "master/sets/min_replicas_setting.h"
#include "master/sets/node_health.h"
#include "master/sets/verdict.h"
#include "master/topology/disk_report.h"
#include "master/topology/legacy_shards.h"
#include "master/vacuum/vacuum_policy.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/superblock.h"
#include "net/auth/gate.h"
#include "net/cluster/heartbeat_digest.h"
#include "net/grpc/grpc.h"
#include "net/health/findings_format.h"
#include "net/keyring.h"
#include "net/pb/master.pb-c.h"
#include "net/previous_release.h"
#include "net/sys/log.h"

#define MISSED_BEATS_MAX 3u
/* A server that talks only to the leader waits here so long for an election.  Then it tries the others: we may be cut off. */
#define LEADERLESS_MS 5000u
/* Any writer of blobs can choose a key, and must not use all keys up that way.  SeaweedFS's snowflake ids are below this. */
#define HEEDED_KEY_MAX (SEQUENCER_KEY_END / 4 * 3)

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

static void count_servers(struct heartbeats *heartbeats)
{
    uint32_t before = sequencer_servers(heartbeats->sequencer);
    uint64_t now_ms = loop_now_ms(heartbeats->loop);

    if (heartbeats->topology->nodes_up >= before || heartbeats->self->draining || !master_leads(heartbeats->self)) {
        heartbeats->lookups->fewer_since_ms = 0;
        if (!heartbeats->self->draining)
            sequencer_set_servers(heartbeats->sequencer, heartbeats->topology->nodes_up);
        return;
    }
    /* A smaller number is written down only after a good while: servers that restart, or leave because all is being stopped, will
     * be back. */
    if (heartbeats->lookups->fewer_since_ms == 0)
        heartbeats->lookups->fewer_since_ms = now_ms;
    if (now_ms - heartbeats->lookups->fewer_since_ms < MASTER_FORGET_SERVERS_MS)
        return;
    heartbeats->lookups->fewer_since_ms = 0;
    sequencer_set_servers(heartbeats->sequencer, heartbeats->topology->nodes_up);
}

static void node_down(struct heartbeats *heartbeats, struct data_node *n, const char *why)
{
    log_warning("volume server %s is down: %s", n->url, why);
    grpc_call_set_user(n->stream, NULL);
    n->stream = NULL;
    heartbeats->allowlist.server_changes++;
    shrunken_volumes_remember(n);
    topology_node_down(heartbeats->topology, n);
    controller_server_changed(heartbeats->controller, n);
    heartbeats->on_change(heartbeats->arg);
    count_servers(heartbeats);
}

/* Whether it is still ours.  hb may be NULL. */
static bool review(struct heartbeats *heartbeats, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    if (gate_admits_keyless() && !n->has_key && !n->claim.is_keyless) {
        grpc_call_finish(n->stream, GRPC_UNAVAILABLE, "the cluster key is now enforced: register again");
        node_down(heartbeats, n, "it has registered before the cluster key was enforced");
    } else if (!admission_keeps(heartbeats, n) || !membership_review(heartbeats, n, hb)) {
        node_down(heartbeats, n, "it is rejected");
    }
    return n->up;
}

static void take_uuids(struct topology *t, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    topology_set_uuids(t, n, hb->location_uuids, hb->n_location_uuids);
    if (!repair_nodes_follow_uuids(n))
        topology_set_uuids(t, n, NULL, 0);
    for (struct node_uuid *u = n->uuids; u < n->uuids + n->uuid_count; u++) {
        u->placeholder = hb->n_disks > 0;
        for (size_t i = 0; i < hb->n_disks; i++)
            u->placeholder &= strcmp(hb->disks[i]->uuid, u->text) != 0;
    }
    n->location = 0;
}

/* A running server adds and releases directories, always with a new uuid in that position.  Returns whether it is still ours. */
static bool follow_directories(struct heartbeats *heartbeats, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    bool has_news = false;

    for (size_t i = 0; hb->n_disks > 0 && i < hb->n_location_uuids && i < DATA_NODE_UUIDS_MAX; i++) {
        const struct data_node *owner = topology_uuid_owner(heartbeats->topology, NULL, bytes_str(hb->location_uuids[i]));

        if (owner != NULL && owner != n) { /* its next stream decides which of the two servers is rejected */
            grpc_call_finish(n->stream, GRPC_UNAVAILABLE, "another server has a data directory that this one has added");
            node_down(heartbeats, n, "it has added a data directory of another server");
            return false;
        }
        has_news |= owner == NULL && strlen(hb->location_uuids[i]) == DATA_NODE_UUID_BYTES;
    }
    if (has_news && n->claim.is_keyless && !admission_admit(heartbeats, n->stream, &n->addr, hb)) {
        node_down(heartbeats, n, "it is rejected");
        return false;
    }
    if (has_news) {
        log_info("volume server %s has changed its data directories", n->url);
        take_uuids(heartbeats->topology, n, hb);
        controller_server_changed(heartbeats->controller, n);
        heartbeats->on_change(heartbeats->arg);
    }
    for (size_t i = 0; master_leads(heartbeats->self) && i < hb->n_released_uuids && i < DATA_NODE_UUIDS_MAX; i++)
        locations_give_up(heartbeats->locations, hb->released_uuids[i], n->url);
    return true;
}

static bool admit_version(const struct loop *loop, struct grpc_call *call, struct data_node *n, const struct node_version *version)
{
    char why[DATA_NODE_REJECTION_MAX];

    if (!node_version_is_too_old(version))
        return true;
    snprintf(why, sizeof why, "it runs dfs %s, which is too old for this cluster: upgrade it to " PREVIOUS_RELEASE " or later",
             version->release);
    membership_reject(loop, call, n, why);
    return false;
}

/* The first beat of a stream: who is it? */
static struct data_node *bind_node(struct heartbeats *heartbeats, struct grpc_call *call, const MasterPb__Heartbeat *hb)
{
    struct data_node *n, *loser;
    struct addr addr;

    if (node_address(hb, &addr) != 0) {
        heartbeats->self->counts[COUNT_BEAT_ERROR]++;
        grpc_call_finish(call, GRPC_INVALID_ARGUMENT, "heartbeat without a usable address: ip '%.60s' port %u", hb->ip,
                         hb->port);
        return NULL;
    }
    if (hb->leadership == NULL && heartbeat_response_redirect(heartbeats, call))
        return NULL;
    struct node_version version = hb->keeps_sets ? node_version_reported(hb->release, hb->commit) : (struct node_version){0};
    bool can_encrypt = announcement_finds_able(call, &version);

    if (can_encrypt && announcement_rejects_plain(heartbeats, call))
        return NULL;
    if (!admission_admit(heartbeats, call, &addr, hb))
        return NULL;
    if (topology_node(heartbeats->topology, &addr, &n) != 0) {
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, "too many volume servers");
        return NULL;
    }
    if (!admit_version(heartbeats->loop, call, n, &version) || !duplicates_admit(heartbeats, call, n, hb, &loser) ||
        !membership_admit(heartbeats, call, n, hb))
        return NULL;
    if (loser != NULL) {
        duplicates_reject_loser(heartbeats, loser, n, hb);
        node_down(heartbeats, loser, "another server has its data directory");
    }
    if (n->stream != NULL && n->stream != call) {
        /* The server came back before its old stream was seen to break. */
        grpc_call_set_user(n->stream, NULL);
        grpc_call_cancel(n->stream);
        shrunken_volumes_remember(n);
        topology_node_down(heartbeats->topology, n);
    }
    bool changes_announcement = keyring_count() != 0 && can_encrypt != (n->up_ms == 0 || n->can_encrypt);

    node_reach(heartbeats, n, &addr);
    n->stream = call;
    topology_node_up(heartbeats->topology, n);
    n->up_ms = loop_now_ms(heartbeats->loop);
    n->started_ms = hb->uptime_ms != 0 && hb->uptime_ms < n->up_ms ? n->up_ms - hb->uptime_ms : 0;
    n->uptime_ms = hb->uptime_ms;
    n->has_journal_dir_fault = false;
    n->vacuum = (struct node_vacuum){.itself = false};
    n->fencing_token = master_fencing_token;
    n->token_arg = heartbeats->self;
    data_node_allocation_worked(n);
    copy_public_url(n, hb->public_url);
    copy_name(n->id, sizeof n->id, hb->id, n->url);
    copy_name(n->data_center, sizeof n->data_center, hb->data_center, DEFAULT_DATA_CENTER);
    copy_name(n->rack, sizeof n->rack, hb->rack, DEFAULT_RACK);
    take_uuids(heartbeats->topology, n, hb);
    n->version = version;
    n->has_key = gate_call_has_key(heartbeats->gate, call);
    n->keeps_sets = hb->keeps_sets && !n->claim.is_keyless;
    heartbeats->journals->registry.were_enabled |= hb->knows_journals && !n->claim.is_keyless;
    n->named_all = false;
    n->can_encrypt = can_encrypt;
    n->ignores_allowlist = hb->keeps_sets && !hb->inherits_allowlist;
    heartbeats->allowlist.server_changes++;
    controller_server_changed(heartbeats->controller, n);
    heartbeats->on_change(heartbeats->arg);
    grpc_call_set_user(call, n);
    log_info("volume server %s is up: data center %s, rack %s", n->url, n->data_center, n->rack);
    if (data_node_lacks_key(n))
        log_warning("volume server %s lacks the cluster key, and so stores only blobs. " JOIN_SERVER_ADVICE, n->url);
    heartbeat_response_send(heartbeats, n);
    count_servers(heartbeats);
    if (changes_announcement || !n->keeps_sets) /* the others may admit such a server only by its address */
        heartbeat_tell_news(heartbeats); /* before any volume is placed there */
    return n->up ? n : NULL;
}

static void report(struct heartbeats *heartbeats, struct data_node *n, const struct volume_report *r)
{
    if (n->claim.is_keyless && !admission_takes_volume(heartbeats, r->id, r->collection.p))
        return;
    int rc = topology_report(heartbeats->topology, n, r);

    if (rc == 0 || rc == DFS_EEXIST) { /* refused, which was logged: the number is taken all the same */
        membership_saw_volume(heartbeats, n, r->id);
        if (r->id > sequencer_max_volume_id(heartbeats->sequencer) && (n->far_volume_id == 0 || r->id < n->far_volume_id))
            n->far_volume_id = r->id;
        return;
    }
    heartbeats->self->counts[COUNT_BEAT_ERROR]++;
    log_warning("volume %u of %s is not registered: %s", r->id, n->url, dfs_err_text(rc));
}

static void report_full(struct heartbeats *heartbeats, struct data_node *n, const MasterPb__VolumeInformationMessage *v)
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
        .disk_type = disk_types_add(&heartbeats->topology->disk_types, v->disk_type),
        .late = n->named_all,
        .digest = (uint32_t)heartbeat_digest(v),
    };

    if (v->replica_placement > UINT8_MAX || replica_placement_from_byte((uint8_t)v->replica_placement, &r.placement) != 0)
        r.id = 0; /* topology_report() refuses it, and it is counted */
    report(heartbeats, n, &r);
    shrunken_volumes_compare(heartbeats, n, r.id);
}

static void report_short(struct heartbeats *heartbeats, struct data_node *n, const MasterPb__VolumeShortInformationMessage *v)
{
    struct topo_volume *known = topology_find(heartbeats->topology, v->id);
    struct volume_report r = {
        .id = v->id,
        .collection = bytes_str(v->collection),
        .ttl = ttl_from_u32(v->ttl),
        .version = (uint8_t)v->version,
        .size_bytes = SUPERBLOCK_BYTES,
        .read_only = v->read_only,
        .can_delete = v->read_only_can_delete,
        .disk_id = v->disk_id,
        .disk_type = disk_types_add(&heartbeats->topology->disk_types, v->disk_type),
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
    report(heartbeats, n, &r);
}

static struct node_disks *share_of(struct topology *t, struct data_node *n, const char *disk_type)
{
    return data_node_share(n, disk_types_add(&t->disk_types, disk_type));
}

static void take_slots(struct topology *t, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    n->max_volumes = 0;
    for (uint8_t type = 0; type <= n->last_type; type++)
        n->by_type[type].max_volumes = 0;
    for (size_t i = 0; i < hb->n_max_volume_counts; i++) {
        if (disk_type_is_journal(hb->max_volume_counts[i]->disk_type))
            continue;
        n->max_volumes += hb->max_volume_counts[i]->count;
        share_of(t, n, hb->max_volume_counts[i]->disk_type)->max_volumes += hb->max_volume_counts[i]->count;
    }
}

static void take_bytes(struct topology *t, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    n->disk_total_bytes = n->disk_free_bytes = 0;
    for (uint8_t type = 0; type <= n->last_type; type++)
        n->by_type[type].total_bytes = n->by_type[type].free_bytes = 0;
    for (size_t i = 0; i < hb->n_disk_total_bytes; i++) {
        n->disk_total_bytes += hb->disk_total_bytes[i]->bytes;
        share_of(t, n, hb->disk_total_bytes[i]->disk_type)->total_bytes += hb->disk_total_bytes[i]->bytes;
    }
    for (size_t i = 0; i < hb->n_disk_free_bytes; i++) {
        n->disk_free_bytes += hb->disk_free_bytes[i]->bytes;
        share_of(t, n, hb->disk_free_bytes[i]->disk_type)->free_bytes += hb->disk_free_bytes[i]->bytes;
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

static void take_capacity(struct topology *t, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    if (hb->n_max_volume_counts > 0) {
        take_slots(t, n, hb);
        topology_set_loading(t, n, hb->loading);
        data_node_set_unnamed(n, hb->loading_collections, hb->loading ? hb->n_loading_collections : 0);
        snprintf(n->no_room, sizeof n->no_room, "%s", hb->no_room);
    }
    if (hb->n_disk_total_bytes + hb->n_disk_free_bytes > 0)
        take_bytes(t, n, hb);
    if (hb->n_disks > 0 || hb->n_location_uuids > 0) /* SeaweedFS sends only the uuids */
        data_node_set_disks(n, &t->disk_types, hb->disks, hb->n_disks);
    for (size_t i = 0; i < hb->n_location_room_bytes && i < hb->n_location_uuids && i < DATA_NODE_UUIDS_MAX; i++) {
        for (uint32_t k = 0; k < n->uuid_count; k++) {
            if (strcmp(n->uuids[k].text, hb->location_uuids[i]) != 0)
                continue;
            n->uuids[k].room_bytes = hb->location_room_bytes[i];
            if (i < hb->n_location_disk_types)
                n->uuids[k].disk_type = disk_types_add(&t->disk_types, hb->location_disk_types[i]);
        }
    }
    take_journal_dirs(n);
}

/* What SetState told it.  A beat without a state says nothing of it. */
static void take_state(struct topology *t, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    if (hb->state == NULL || (hb->state->maintenance != 0) == n->maintenance)
        return;
    n->maintenance = hb->state->maintenance != 0;
    log_info("volume server %s %s", n->url,
             n->maintenance ? "is in maintenance: no new data is placed there" : "accepts new data again");
    for (uint32_t i = 0; i < n->volume_count; i++)
        volume_layout_update(t, n->volumes[i]);
}

static void take_list(struct heartbeats *heartbeats, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    heartbeats->self->counts[COUNT_BEAT_FULL]++;
    n->heartbeat_seq++;
    n->wants_list = false;
    n->far_volume_id = 0;
    for (size_t i = 0; i < hb->n_volumes; i++)
        report_full(heartbeats, n, hb->volumes[i]);
    topology_full_heartbeat_done(heartbeats->topology, n);
}

/* A volume that we refused, dropped or changed by ourselves makes the digests differ.  So it is judged again each pulse, as it is
 * with a server that always sends its list. */
static void check_list(struct sequencer *sequencer, struct data_node *n, uint32_t digest)
{
    MasterPb__HeartbeatResponse resp = MASTER_PB__HEARTBEAT_RESPONSE__INIT;

    if (digest == n->digest && !n->wants_list && !sequencer_missed_volume(sequencer, n->far_volume_id))
        return;
    resp.resend_full_volume_list = true;
    grpc_call_send(n->stream, &resp.base);
}

/* Not with every list: some come between the pulses. */
static void decay_ids(const struct master_node *self, struct data_node *n)
{
    if (n->last_heartbeat_ms - n->decayed_ms < (uint64_t)self->options.pulse_s * 500)
        return;
    n->decayed_ms = n->last_heartbeat_ms;
    topology_decay(n);
}

/* A server ignores the masters that a follower names while it has a leader, so it may not know ours when it loses its own. */
static void help_to_leader(struct heartbeats *heartbeats, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    bool has_lost_it = hb->ip[0] == '\0' && hb->leadership != NULL && hb->leadership->leader[0] == '\0';

    if (has_lost_it && !master_leads(heartbeats->self) && heartbeats->self->leader[0] != '\0')
        heartbeat_response_send(heartbeats, n);
}

static void take_legacy_shards(struct heartbeats *heartbeats, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    bool was_ready = n->adopts_shards, changed = legacy_shards_take(n, hb);

    if (n->legacy_shards != NULL && (changed || !was_ready))
        membership_saw_volume(heartbeats, n, n->legacy_shards->v[n->legacy_shards->count - 1].volume_id);
    heartbeats->adoption->is_due |= changed || (n->legacy_shards != NULL && was_ready != n->adopts_shards);
}

static void take_heartbeat(struct heartbeats *heartbeats, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    bool full = hb->n_volumes > 0 || hb->has_no_volumes;

    n->last_heartbeat_ms = loop_now_ms(heartbeats->loop);
    take_capacity(heartbeats->topology, n, hb);
    take_state(heartbeats->topology, n, hb);
    if (!n->claim.is_keyless || admission_takes_shards(heartbeats, hb))
        take_legacy_shards(heartbeats, n, hb);
    duplicates_note(n, hb);
    if (hb->max_file_key != 0 && hb->max_file_key < SEQUENCER_KEY_END) {
        uint64_t key = min_u64(hb->max_file_key, HEEDED_KEY_MAX);

        sequencer_saw_key(heartbeats->sequencer, key);
        heartbeats->on_key(heartbeats->arg, n, key);
    }
    if (full || hb->stands_for_list)
        membership_note(heartbeats, n, hb);
    for (size_t i = 0; i < hb->n_deleted_volumes; i++)
        emptied_volumes_note_deletion(heartbeats->emptied, n, hb->deleted_volumes[i]->id);
    if (full)
        take_list(heartbeats, n, hb);
    if (hb->n_new_volumes + hb->n_deleted_volumes + hb->n_changed_volumes > 0)
        heartbeats->self->counts[COUNT_BEAT_DELTA]++;
    for (size_t i = 0; i < hb->n_changed_volumes; i++)
        report_full(heartbeats, n, hb->changed_volumes[i]);
    for (size_t i = 0; i < hb->n_new_volumes; i++)
        report_short(heartbeats, n, hb->new_volumes[i]);
    for (size_t i = 0; i < hb->n_deleted_volumes; i++)
        topology_forget(heartbeats->topology, n, hb->deleted_volumes[i]->id);
    if (full || hb->stands_for_list)
        decay_ids(heartbeats->self, n);
    if (hb->stands_for_list)
        check_list(heartbeats->sequencer, n, hb->list_digest);
    n->named_all |= (full || hb->stands_for_list) && !n->loading;
    min_replicas_update(heartbeats->min_replicas);
    membership_announce(heartbeats, n);
    help_to_leader(heartbeats, n, hb);
    vacuum_policy_heartbeat(heartbeats->vacuums, n, hb);
    assign_retry(heartbeats->assigner);
}

static void take_health_report(struct heartbeats *heartbeats, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    if (hb->health_check.len > FINDINGS_JSON_MAX || n->claim.is_keyless)
        return;
    json_t *report = json_loadb((const char *)hb->health_check.data, hb->health_check.len, 0, NULL);
    struct traffic served = node_health_take(n, report, hb->peer_list, heartbeats->loop);

    verdict_note_health_report(heartbeats->raft, n);
    heartbeats->on_report(heartbeats->arg, n, report, &served);
    json_decref(report);
}

static void take_message(struct grpc_call *call, struct bytes message)
{
    struct heartbeats *heartbeats = grpc_receivers_of(call)->heartbeats;
    struct data_node *n = grpc_call_user(call);
    MasterPb__Heartbeat *hb = (MasterPb__Heartbeat *)grpc_unpack(&master_pb__heartbeat__descriptor, message);

    heartbeats->self->counts[COUNT_BEAT]++;
    if (hb == NULL) {
        heartbeats->self->counts[COUNT_BEAT_ERROR]++;
        grpc_call_finish(call, GRPC_INVALID_ARGUMENT, "the message is not a valid heartbeat");
        return;
    }
    /* Before a node is bound, a beat without an address (SeaweedFS's report of shards) says nothing. */
    if (n == NULL && hb->ip[0] != '\0')
        n = bind_node(heartbeats, call, hb);
    if (n != NULL && hb->health_check.len > 0)
        take_health_report(heartbeats, n, hb);
    else if (n != NULL && review(heartbeats, n, hb) && follow_directories(heartbeats, n, hb))
        take_heartbeat(heartbeats, n, hb);
    protobuf_c_message_free_unpacked(&hb->base, NULL);
}

static void on_message(struct grpc_call *call, struct bytes message)
{
    if (grpc_call_user(call) != NULL)
        take_message(call, message);
    else
        registration_queue_add(grpc_receivers_of(call)->heartbeats->registration_queue, call, message, take_message);
}

static void on_half_close(struct grpc_call *call)
{
    struct data_node *n = grpc_call_user(call);

    if (n != NULL && n->stream == call)
        verdict_note_leave(n);
    grpc_call_finish(call, GRPC_OK, NULL);
}

static void on_closed(struct grpc_call *call, enum grpc_status, struct bytes)
{
    struct data_node *n = grpc_call_user(call);

    if (n == NULL)
        registration_queue_forget(grpc_receivers_of(call)->heartbeats->registration_queue, call);
    else if (n->stream == call)
        node_down(grpc_receivers_of(call)->heartbeats, n, "its heartbeat stream has ended");
}

const struct grpc_call_ops heartbeat_ops = {
    .on_message = on_message,
    .on_half_close = on_half_close,
    .on_closed = on_closed,
};

/* When this process itself stood still (suspended, starved), beats wait unread in the sockets: the time does not count. */
static void discount_own_pause(struct heartbeats *heartbeats, uint64_t now_ms)
{
    uint64_t since_ms = now_ms - heartbeats->swept_ms;

    heartbeats->swept_ms = now_ms;
    if (since_ms < 2 * MASTER_SWEEP_MS)
        return;
    TOPOLOGY_FOREACH_NODE(n, heartbeats->topology)
        if (n->up)
            n->last_heartbeat_ms += since_ms - MASTER_SWEEP_MS;
}

void heartbeat_tell_news(struct heartbeats *heartbeats)
{
    announcement_update(heartbeats);
    allowlist_spread_update(heartbeats);
    uint32_t digest = heartbeat_response_digest(heartbeats);

    for (struct data_node *n = heartbeats->topology->nodes; digest != heartbeats->greeted && n != NULL; n = n->next)
        if (n->stream != NULL && review(heartbeats, n, NULL))
            heartbeat_response_send(heartbeats, n);
    heartbeats->greeted = digest;
}

void heartbeat_take_over(struct heartbeats *heartbeats)
{
    allowlist_spread_update(heartbeats);
    TOPOLOGY_FOREACH_NODE(n, heartbeats->topology)
        if (n->stream != NULL && review(heartbeats, n, NULL))
            data_node_allocation_worked(n); /* it may have refused us when we were deposed */
    membership_take_over(heartbeats);
    count_servers(heartbeats);
}

static void send_to_other_masters(struct heartbeats *heartbeats, struct data_node *n, uint64_t now_ms)
{
    if (n->stream == NULL || n->claim.to_all || now_ms < heartbeats->led_ms + LEADERLESS_MS || now_ms < n->up_ms + LEADERLESS_MS)
        return;
    grpc_call_finish(n->stream, GRPC_UNAVAILABLE, "this master is not the leader: try the others");
    node_down(heartbeats, n, "it only talks to the leader, and was told to try the other masters");
}

void heartbeat_sweep(struct heartbeats *heartbeats)
{
    uint64_t now_ms = loop_now_ms(heartbeats->loop),
             limit_ms = (uint64_t)heartbeats->self->options.pulse_s * 1000 * MISSED_BEATS_MAX;

    discount_own_pause(heartbeats, now_ms);
    heartbeat_tell_news(heartbeats); /* the log may have named the collections of journals */
    count_servers(heartbeats);
    membership_settle(heartbeats, now_ms);
    if (master_leads(heartbeats->self))
        heartbeats->led_ms = now_ms;
    else
        membership_expect(heartbeats);
    TOPOLOGY_FOREACH_NODE(n, heartbeats->topology) {
        struct grpc_call *stream = n->stream;

        if (heartbeats->topology->nodes_up <= MEMBERSHIP_TOLD_AT_ONCE)
            membership_announce(heartbeats, n);
        send_to_other_masters(heartbeats, n, now_ms);
        if (n->stream != NULL && n->can_encrypt && announcement_rejects_plain(heartbeats, n->stream))
            node_down(heartbeats, n, "it was told to connect again with TLS");
        shrunken_volumes_sweep(heartbeats, n);
        if (!n->up || stream == NULL || now_ms <= n->last_heartbeat_ms + limit_ms)
            continue;
        node_down(heartbeats, n, "three heartbeats are missing");
        grpc_call_cancel(stream);
    }
}
