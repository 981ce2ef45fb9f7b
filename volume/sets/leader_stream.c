/* Keeps the gRPC stream to the masters' leader, from which this server gets its replica sets and the lease for its reads.
 *
 * The server sends numbered heartbeats: one at least every second, and another soon after a change. A new stream first reports
 * every replica, and later heartbeats report only what has changed. The leader sends replica sets, orders such as "step down", and
 * the number of the heartbeat that it responds to. Each message takes these steps:
 *
 *   1. on_message() checks the fencing token, so that a deposed leader is ignored.
 *   2. set_updates.c stores and installs the message's sets. A message without sets skips this, unless earlier ones are pending.
 *   3. take_orders_and_respond() applies the orders, and then renews the lease.
 *
 * That order is the main invariant: no lease is renewed before all sets and orders that preceded it are in effect. The lease counts
 * from the moment when the heartbeat was sent, so a delayed response cannot extend it. After any error the stream is closed, and
 * the next one starts with a full report. Meanwhile the lease runs out by itself. The code runs on the control loop.
 *
 * Terms: the *leader* is the leading master. A *replica set* lists the replicas of a volume, and its *generation* grows with each
 * change. The *lease* is a short-lived permission to serve reads without asking the other replicas. A *heartbeat* is this server's
 * report to the leader. The *fencing token* is the leader's cluster id and election term. */
#include "volume/sets/leader_stream.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/clock/cluster_clock.h"
#include "net/grpc/pb_text.h"
#include "net/sys/clock.h"
#include "net/sys/cpu_shortage.h"
#include "net/sys/own_fault.h"
#include "net/tls/setup.h"
#include "volume/base/budget.h"
#include "volume/base/fence.h"
#include "volume/base/node.h"
#include "volume/engine/store_quarantine.h"
#include "volume/engine/store_replica.h"
#include "volume/engine/store_space.h"
#include "volume/engine/store_speed.h"
#include "volume/sets/set_moves.h"

#define REPORTS_MAX       512u /* in one heartbeat */
#define PUT_TIMES_MAX     64u
#define UNSENT_MAX (8u << 20)
#define REDIAL_MS 100u
#define GATHER_MS 2u
#define BUSY_HEARTBEAT_MS 250u
#define LEAVE_MS 1000u
#define COMPLAIN_EVERY_MS 10000u

/* ---- heartbeats ---- */
struct set_heartbeat {
    DfsPb__SetHeartbeat m;
    DfsPb__ReplicaReport reports[REPORTS_MAX], *pointers[REPORTS_MAX];
    DfsPb__MoveReport moves[REPORTS_MAX];
    uint64_t uses[REPORTS_MAX][2];
    DfsPb__ShardTaskReport tasks[REPORTS_MAX], *task_pointers[REPORTS_MAX];
    char *silent[LEADER_STREAM_SILENT_MAX];
    char *unreachable[PROBED_PEERS_MAX];
    DfsPb__PeerFault faults[PROBED_PEERS_MAX], *fault_pointers[PROBED_PEERS_MAX];
    char own_fault[OWN_FAULT_TEXT_MAX];
    DfsPb__PutTime put_times[PUT_TIMES_MAX], *put_time_pointers[PUT_TIMES_MAX];
    struct set_list sets;
};

static DfsPb__MoveReport *describe_move(struct local_move *m, DfsPb__MoveReport *out)
{
    if (m->id == 0 && m->state == DFS_PB__MOVE_STATE__MOVE_STATE_NONE)
        return NULL;
    dfs_pb__move_report__init(out);
    out->id = m->id;
    out->state = m->state;
    out->to_dir_index = m->to_dir;
    if (m->state == DFS_PB__MOVE_STATE__MOVE_STATE_SWITCHED) {
        out->from_uuid = m->switched.from_uuid;
        out->generation = m->switched.vouched ? m->switched.generation : 0;
    } else if (m->state == DFS_PB__MOVE_STATE__MOVE_STATE_FAILED) {
        out->why = m->why != NULL ? m->why : out->why;
        out->unreadable = m->unreadable;
    }
    return out;
}

/* Reports the erasure-coding shard sets that the replica's files refer to (`uses`). Call this after the report's generation has
 * been read. A conversion to shards that begins too late for this report then sees at least that generation, and is cancelled by
 * it. */
static void describe_uses(struct replica_table *t, struct local_replica *replica, uint64_t uses[2], DfsPb__ReplicaReport *r)
{
    r->compared = local_replica_read_uses(t, replica) && replica->compared;
    for (uint32_t i = 0; replica->set != NULL && i < ARRAY_LEN(replica->set->shard_sets); i++)
        r->listing += (uint32_t)(replica->set->shard_sets[i].id * replica->set->shard_sets[i].state);
    r->uses = uses;
    if (replica->uses.by_superblock != 0)
        uses[r->n_uses++] = replica->uses.by_superblock;
    if (replica->uses.by_conversion != 0)
        uses[r->n_uses++] = replica->uses.by_conversion;
}

/* Adds the changed shards and the reports of shard tasks to the heartbeat. Returns whether more tasks may remain. */
static bool add_shards_locked(struct leader_stream *stream, struct set_heartbeat *b)
{
    b->m.shards_listed = stream->shard_reports.complete;
    b->m.shards = stream->shard_reports.changes;
    b->m.n_shards = stream->shard_reports.change_count;
    stream->shard_reports.change_count = 0;
    b->m.shard_tasks = b->task_pointers;
    b->m.n_shard_tasks = shard_tasks_report_locked(stream->shard_tasks, b->tasks, REPORTS_MAX);
    for (size_t i = 0; i < b->m.n_shard_tasks; i++)
        b->task_pointers[i] = &b->tasks[i];
    return b->m.n_shard_tasks == REPORTS_MAX;
}

static void add_report(struct replica_table *t, struct set_heartbeat *b, struct local_replica *replica)
{
    DfsPb__ReplicaReport *r = &b->reports[b->m.n_reports];
    b->pointers[b->m.n_reports++] = r;
    dfs_pb__replica_report__init(r);
    r->volume_id = replica->id;
    r->move = describe_move(&replica->move, &b->moves[r - b->reports]);
    r->dir_index = local_replica_dir(replica, replica->set);
    r->generation = local_replica_generation(replica);
    r->state = replica->state;
    describe_uses(t, replica, b->uses[r - b->reports], r);
    r->needs_out = replica->needs_out_until_ms != 0;
    r->put_needs_out = replica->put_needs_out_until_ms != 0;
    r->why = replica->why;
    r->disk_failed = replica->disk_failed;
    r->low_space = replica->low_space;
    r->rejected_put = replica->rejected_put_until_ms != 0;
    r->stalled = replica->stalled || (replica->state == DFS_PB__REPLICA_STATE__REPLICA_BROKEN && !replica->broken &&
                                      replica->unsaved && replica->starved);
    r->loading = replica->present && !replica->open && !replica->broken;
    r->lacks_writes = loss_is_open(replica->loss);
    r->done_bytes = replica->done_bytes;
    r->total_bytes = replica->total_bytes;
    r->source = replica->source;
    r->agreed_ns = replica->agreed_ns;
    r->corrupt = replica->scrub.corrupt;
    r->repaired = replica->scrub.repaired;
    r->scrubbed_s = replica->scrub.scrubbed_s;
    r->corrupt_keys = replica->scrub.corrupt_keys;
    r->n_corrupt_keys = min_u64(replica->scrub.corrupt, SCRUB_KEYS_REPORTED);
    if (replica->report_set && replica->set != NULL)
        set_list_add(&b->sets, replica->id, replica->set);
    replica->unreported = replica->report_set = false;
    replica->last_heartbeat = b->m.number;
    if (replica->first_heartbeat == 0)
        replica->first_heartbeat = b->m.number;
}

static void add_faults(const struct leader_stream *stream, struct set_heartbeat *b)
{
    if (own_fault_get(b->own_fault))
        b->m.own_fault = b->own_fault;
    else if (tls_node_certificate_has_expired(loop_wall_s(stream->deps.control)))
        b->m.own_fault = pb_text(OWN_FAULT_EXPIRED);
    b->m.is_short_of_cpu = cpu_shortage_is_acute();
    b->m.unreachable = b->unreachable;
    b->m.peer_faults = b->fault_pointers;
    b->m.n_unreachable = b->m.n_peer_faults = link_probes_list(stream->probes, b->faults);
    for (size_t i = 0; i < b->m.n_unreachable; i++) {
        b->unreachable[i] = b->faults[i].url;
        b->fault_pointers[i] = &b->faults[i];
    }
}

/* Builds the next heartbeat from the table's unreported entries, and returns whether reports remain. Except in a stream's first
 * full report, a replica whose new set is still being written to disk is reported later, with that set. */
static bool fill_heartbeat_locked(struct leader_stream *stream, struct set_heartbeat *b)
{
    struct local_replica *replica = NULL;
    dfs_pb__set_heartbeat__init(&b->m);
    b->sets = (struct set_list){.failed = false};
    b->m.number = stream->heartbeat + 1;
    while ((replica = replica_table_next(stream->table, replica)) != NULL && b->m.n_reports < REPORTS_MAX)
        if (replica->unreported && (replica->coming == NULL || stream->listed_heartbeat == 0))
            add_report(stream->table, b, replica);
    while (stream->silent_count > 0)
        b->silent[b->m.n_silent++] = stream->silent[--stream->silent_count];
    if (!stream->greeted)
        b->m.url = pb_text(stream->deps.node->self_url);
    b->m.reports = b->pointers;
    b->m.silent = b->silent;
    add_faults(stream, b);
    b->m.more = stream->listed_heartbeat == 0 && replica != NULL;
    b->m.leaving = stream->leaving;
    b->m.system_time_ns = clock_system_ns();
    b->m.own_time_ns = cluster_clock_role() == CLOCK_FOLLOWER ? cluster_clock_own_ns() : 0;
    b->m.locations = b->sets.member_locations;
    b->m.n_locations = b->sets.location_count;
    b->m.sets = b->sets.sets;
    b->m.n_sets = b->sets.set_count;
    return add_shards_locked(stream, b) || replica != NULL;
}

static void add_put_times(struct leader_stream *stream, struct set_heartbeat *b)
{
    b->m.put_times = b->put_time_pointers;
    for (struct contact *c = stream->table->member_locations.contacts; c != NULL; c = c->next) {
        uint32_t took_ms = atomic_exchange(&c->quickest_put_ms, 0);

        if (took_ms == 0 || b->m.n_put_times == PUT_TIMES_MAX)
            continue;
        DfsPb__PutTime *put = &b->put_times[b->m.n_put_times];

        dfs_pb__put_time__init(put);
        put->url = c->peer.at.url;
        put->took_ms = took_ms;
        b->put_time_pointers[b->m.n_put_times++] = put;
    }
}

static int send_heartbeat(struct leader_stream *stream, const struct set_heartbeat *b)
{
    stream->heartbeat = b->m.number;
    stream->sent_ms[stream->heartbeat % LEADER_STREAM_HEARTBEATS_KEPT] = clock_mono_ms();
    stream->greeted = true;
    stream->probes_changed = false;
    if (stream->listed_heartbeat == 0 && !b->m.more)
        stream->listed_heartbeat = stream->heartbeat;
    if (stream->leaving && stream->leaving_heartbeat == 0)
        stream->leaving_heartbeat = stream->heartbeat;
    return b->sets.failed ? DFS_ENOMEM : grpc_call_send(stream->call, &b->m.base);
}

/* Closes the stream, and schedules a new one. The orders and leases in the old stream's pending messages are then ignored. */
static void hang_up(struct leader_stream *stream)
{
    if (stream->call != NULL)
        grpc_call_cancel(stream->call);
    stream->call = NULL;
    stream->stream++;
    if (stream->channel != NULL)
        loop_timer_set(&stream->timer, REDIAL_MS);
}

static void give_up(struct leader_stream *stream, const char *why)
{
    uint64_t more;
    if (log_every(&stream->gate, COMPLAIN_EVERY_MS, &more))
        log_warning("ending the stream of replica sets from the leader: %s", why);
    hang_up(stream);
}

struct disks_summary {
    uint64_t background_bytes_per_s;
    uint32_t count, slow, recovering, fast; /* these omit the journal directory, because a fast SSD must not hide a slow array */
    bool journal_dir_keeps_up;
};

static struct disks_summary summarize_disks(const struct sets_deps *s)
{
    struct disks_summary sum = {.count = 0};
    for (uint32_t i = 0; i < store_location_count(s->store); i++) {
        struct location_info dir;
        store_location_info(s->store, i, &dir);
        if (dir.released)
            continue;
        enum disk_speed speed = store_disk_speed(s->store, i);
        if (disk_type_is_journal(store_disk_type(s->store, i))) {
            sum.journal_dir_keeps_up = speed < DISK_RECOVERING;
            continue;
        }
        sum.background_bytes_per_s += budget_rate(s->budget, i);
        sum.count++;
        sum.slow += speed >= DISK_RECOVERING && dir.disk.state != DISK_FAILED;
        sum.recovering += speed == DISK_RECOVERING;
        sum.fast += speed == DISK_FAST;
    }
    return sum;
}

/* Sends heartbeats until everything is reported. With even_empty, one is sent even if nothing has changed, to renew the lease. */
static void send_reports(struct leader_stream *stream, bool even_empty)
{
    if (stream->call == NULL || grpc_call_pending_bytes(stream->call) > UNSENT_MAX)
        return;
    struct set_heartbeat *b = stream->message;
    struct disks_summary disks = summarize_disks(&stream->deps);
    int rc = shard_reports_collect(&stream->shard_reports, stream->shard_tasks, even_empty);
    for (bool more = true; more && rc == 0;) {
        pthread_mutex_lock(&stream->table->lock);
        more = fill_heartbeat_locked(stream, b);
        b->m.background_bytes_per_s = disks.background_bytes_per_s;
        b->m.disks_are_slow = disks.count > 0 && disks.slow == disks.count;
        b->m.disks_are_fast = disks.fast == disks.count;
        b->m.disks_recover = disks.recovering > 0;
        b->m.journal_dir_keeps_up = disks.journal_dir_keeps_up;
        if (even_empty)
            add_put_times(stream, b);
        if (even_empty || stream->probes_changed || b->m.n_reports + b->m.n_silent + b->m.n_shards + b->m.n_shard_tasks > 0)
            rc = send_heartbeat(stream, b);
        pthread_mutex_unlock(&stream->table->lock);
        set_list_release(&b->sets);
    }
    if (rc != 0)
        give_up(stream, dfs_err_text(rc));
}

static void on_soon(void *arg)
{
    send_reports(arg, false);
}

void leader_stream_wake(struct leader_stream *stream)
{
    link_probes_wake(stream->probes);
    if (stream->call != NULL && !loop_timer_pending(&stream->soon))
        loop_timer_set(&stream->soon, GATHER_MS);
}

static void on_probes_changed(void *arg)
{
    struct leader_stream *stream = arg;
    stream->probes_changed = true;
    leader_stream_wake(stream);
}

void leader_stream_report_silent(struct leader_stream *stream, const char *url)
{
    uint32_t i = 0;
    pthread_mutex_lock(&stream->table->lock);
    while (i < stream->silent_count && strcmp(stream->silent[i], url) != 0)
        i++;
    if (i == stream->silent_count && i < LEADER_STREAM_SILENT_MAX)
        snprintf(stream->silent[stream->silent_count++], ADDR_TEXT_MAX, "%s", url);
    pthread_mutex_unlock(&stream->table->lock);
    stream->table->changed(stream->table);
}

/* ---- leaving ---- */
static void on_left(void *arg)
{
    struct leader_stream *stream = arg;
    void (*left)(void *arg) = stream->left;
    stream->left = NULL;
    if (left != NULL)
        left(stream->left_arg);
}

/* Gives up the lease, and tells the leader that this server is stopping. Without a lease this server asks the other replicas before
 * it serves a read, so the leader can remove it from its replica sets without waiting for the lease to expire. */
void leader_stream_leave(struct leader_stream *stream, void (*left)(void *arg), void *arg)
{
    stream->leaving = true;
    stream->table->lease_until_ms = 0;
    stream->left = left;
    stream->left_arg = arg;
    loop_timer_set(&stream->leave_timer, LEAVE_MS);
    send_reports(stream, true);
}

/* ---- messages from the leader ---- */
/* Applies one order of the leader. An order for an older generation, or to remove a replica that was since replaced, is ignored. */
static void obey_locked(struct replica_table *t, const DfsPb__ReplicaOrder *order, uint64_t received_ms)
{
    struct local_replica *replica = replica_table_find(t, order->volume_id);
    bool removes = order->kind == DFS_PB__ORDER_KIND__ORDER_QUARANTINE || order->kind == DFS_PB__ORDER_KIND__ORDER_DROP;
    if (replica == NULL || (removes && (replica->deleted || received_ms < replica->replaced_ms)))
        return;
    if (order->kind == DFS_PB__ORDER_KIND__ORDER_SEND_SET)
        replica->report_set = replica->unreported = true;
    else if (order->generation < local_replica_generation(replica))
        return;
    else if (order->kind == DFS_PB__ORDER_KIND__ORDER_STEP_DOWN)
        local_replica_set_state(t, replica, DFS_PB__REPLICA_STATE__REPLICA_STEPPED_DOWN,
                                replica->low_space || replica->rejected_put_until_ms != 0 ? "its directory is low on space"
                                                                              : "the leader requested it");
    else if (order->kind == DFS_PB__ORDER_KIND__ORDER_GIVE_UP)
        local_replica_set_state(t, replica, DFS_PB__REPLICA_STATE__REPLICA_BROKEN, "it uses a shard set that has been deleted");
    else if (order->kind == DFS_PB__ORDER_KIND__ORDER_QUARANTINE && members_ours(replica->set) == NOT_OURS)
        replica->set_task = SET_TASK_QUARANTINE;
    else if (order->kind == DFS_PB__ORDER_KIND__ORDER_DROP)
        replica->set_task = SET_TASK_DROP;
    else if (order->kind == DFS_PB__ORDER_KIND__ORDER_MOVE || order->kind == DFS_PB__ORDER_KIND__ORDER_CANCEL_MOVE)
        set_moves_obey_locked(t, replica, order);
    else if (order->kind == DFS_PB__ORDER_KIND__ORDER_CLOSE_LOSS || order->kind == DFS_PB__ORDER_KIND__ORDER_ACCEPT_LOSS)
        local_replica_end_loss(t, replica, order->kind == DFS_PB__ORDER_KIND__ORDER_ACCEPT_LOSS);
    replica->is_redundant &= order->generation == local_replica_generation(replica);
    local_replica_refresh(t, replica);
    t->changed(t);
}

/* Passes the leader's time to the cluster clock, unless the response took so long that the time is no longer accurate. */
static void take_time(const struct leader_stream *stream, const DfsPb__SetUpdate *m)
{
    if (stream->heartbeat - m->acked_heartbeat >= LEADER_STREAM_HEARTBEATS_KEPT)
        return;
    if (clock_mono_ms() - stream->sent_ms[m->acked_heartbeat % LEADER_STREAM_HEARTBEATS_KEPT] <= CLOCK_READING_AGE_MAX_MS)
        cluster_clock_hear((struct clock_reading){m->time_ns, m->expiry_ns, m->time_is_agreed,
                                                  m->time_behind_ns, m->time_ahead_ns});
}

static void take_room_requests(struct store *store, const DfsPb__SpaceOrder *order)
{
    struct room_request requests[STORE_LOCATIONS_MAX];
    size_t count = min_u64(min_u64(order->n_uuids, order->n_room_bytes), ARRAY_LEN(requests));

    for (size_t i = 0; i < count; i++) {
        bool keeps_undo = i < order->n_keeps_undo && order->keeps_undo[i];

        requests[i] = (struct room_request){order->uuids[i], order->room_bytes[i], keeps_undo};
    }
    store_request_room(store, requests, count);
}

static void take_space_order_locked(struct replica_table *t, const DfsPb__SpaceOrder *order)
{
    static const DfsPb__SpaceOrder none = DFS_PB__SPACE_ORDER__INIT;

    if (order == NULL)
        order = &none;
    t->unavailable.count = 0;
    t->unavailable.is_complete = order->lists_all;
    for (size_t i = 0; i < order->n_unavailable; i++)
        unavailable_volumes_add(&t->unavailable, order->unavailable[i]);
    take_room_requests(t->store, order);
}

/* Handles the leader's response to a heartbeat: renews the lease, and takes the settings that come with it. The response is ignored
 * unless the leader had by then received this stream's first report of all replicas. */
static void take_response_locked(struct leader_stream *stream, const DfsPb__SetUpdate *m)
{
    if (stream->listed_heartbeat == 0 || m->acked_heartbeat < stream->listed_heartbeat || m->acked_heartbeat > stream->heartbeat)
        return;
    take_time(stream, m);
    bool leased = !stream->leaving && stream->heartbeat - m->acked_heartbeat < LEADER_STREAM_HEARTBEATS_KEPT;
    stream->table->min_replicas = m->min_replicas <= MIN_REPLICAS_ONE ? (enum min_replicas)m->min_replicas : MIN_REPLICAS_ALL;
    stream->table->shards.briefed_stream = stream->stream;
    store_set_draining(stream->table->store, m->draining_uuids, m->n_draining_uuids);
    take_space_order_locked(stream->table, m->space);
    replica_table_confirm(stream->table, m->acked_heartbeat, m->in_force,
                          leased ? stream->sent_ms[m->acked_heartbeat % LEADER_STREAM_HEARTBEATS_KEPT] + LEADER_STREAM_LEASE_MS
                                 : 0);
    if (stream->leaving_heartbeat != 0 && m->acked_heartbeat >= stream->leaving_heartbeat)
        loop_timer_set(&stream->leave_timer, 0);
}

static bool passes_fence(struct leader_stream *stream)
{
    if (stream->has_fencing_token && fence_hear(stream->deps.fence, &stream->fencing_token))
        return true;
    give_up(stream, "its fencing token is not valid");
    return false;
}

/* Applies a message's orders, and then the leader's response to a heartbeat that the message contains. The sets in this message,
 * and in all earlier ones, are already installed. */
static void take_orders_and_respond(struct leader_stream *stream, const DfsPb__SetUpdate *m, uint64_t received_ms)
{
    pthread_mutex_lock(&stream->table->lock);
    for (size_t i = 0; i < m->n_orders; i++)
        obey_locked(stream->table, m->orders[i], received_ms);
    for (size_t i = 0; i < m->n_shard_removals; i++)
        shard_tasks_remove_locked(stream->shard_tasks, m->shard_removals[i]);
    for (size_t i = 0; i < m->n_shard_restores; i++)
        shard_tasks_restore_locked(stream->shard_tasks, m->shard_restores[i]);
    take_response_locked(stream, m);
    pthread_mutex_unlock(&stream->table->lock);
}

static void on_taken(void *arg, const struct set_update *n)
{
    struct leader_stream *stream = arg;
    stream->updates_pending--;
    if (n->stream != stream->stream)
        return;
    link_probes_wake(stream->probes);
    if (n->rc != 0)
        give_up(stream, dfs_err_text(n->rc));
    else if (passes_fence(stream))
        take_orders_and_respond(stream, n->m, n->received_ms);
}

static void on_message(struct grpc_call *call, struct bytes message)
{
    struct leader_stream *stream = grpc_call_user(call);
    if (call != stream->call)
        return;
    DfsPb__SetUpdate *m = (DfsPb__SetUpdate *)grpc_unpack(&dfs_pb__set_update__descriptor, message);
    if (m == NULL) {
        give_up(stream, "a message cannot be decoded");
        return;
    }
    if (m->fencing_token[0] != '\0')
        stream->has_fencing_token = fencing_token_parse(bytes_str(m->fencing_token), &stream->fencing_token) == 0;
    if (!passes_fence(stream)) {
        dfs_pb__set_update__free_unpacked(m, NULL);
    } else if (stream->updates_pending == 0 && m->n_sets + m->n_shard_sets + m->n_locations == 0) {
        take_orders_and_respond(stream, m, clock_mono_ms());
        dfs_pb__set_update__free_unpacked(m, NULL);
    } else if (set_updates_submit(stream->set_updates, m, UPDATE_FROM_LEADER, stream->stream) == 0) {
        stream->updates_pending++;
    } else {
        give_up(stream, "the disks cannot keep up");
    }
}

/* ---- the stream ---- */
static void on_closed(struct grpc_call *call, enum grpc_status status, struct bytes message)
{
    struct leader_stream *stream = grpc_call_user(call);
    if (call != stream->call)
        return;
    log_debug("the stream of replica sets has ended: %s %.*s", grpc_status_name(status), BYTES_SHOWN(message, 200));
    stream->call = NULL;
    hang_up(stream);
    if (stream->leaving && status == GRPC_OK)
        loop_timer_set(&stream->leave_timer, 0);
}

/* Withdraws a request to the leader to remove a member from a replica set, if the request's deadline *until_ms has passed. Returns
 * whether it did. */
static bool expire_request(uint64_t *until_ms)
{
    bool expired = *until_ms != 0 && clock_mono_ms() >= *until_ms;
    if (expired)
        *until_ms = 0;
    return expired;
}

static void mark_unreported(struct leader_stream *stream, bool all)
{
    struct replica_table *t = stream->table;
    struct replica_facts facts;
    pthread_mutex_lock(&t->lock);
    for (struct local_replica *replica = NULL; (replica = replica_table_next(t, replica)) != NULL;) {
        bool agreed = replica->set != NULL && store_replica_facts(t->store, replica->id, &facts) == 0 &&
                      facts.agreed_ns != replica->agreed_ns;
        if (agreed)
            replica->agreed_ns = facts.agreed_ns;
        replica->unreported |= all || agreed;
        replica->unreported |= expire_request(&replica->needs_out_until_ms);
        replica->unreported |= expire_request(&replica->put_needs_out_until_ms);
        replica->unreported |= expire_request(&replica->rejected_put_until_ms);
    }
    if (all)
        shard_tasks_restart_locked(stream->shard_tasks);
    pthread_mutex_unlock(&t->lock);
}

/* Returns the time until the next heartbeat. The time is short while no disk is known to be fast but not all are known to be slow,
 * because the disks may all turn out to be slow, and writes then wait until the leader knows that. */
static uint32_t heartbeat_interval_ms(const struct leader_stream *stream)
{
    struct disks_summary disks = summarize_disks(&stream->deps);

    return disks.fast == 0 && disks.slow < disks.count ? BUSY_HEARTBEAT_MS : LEADER_STREAM_HEARTBEAT_MS;
}

static void on_timer(void *arg)
{
    static const struct grpc_call_ops ops = {.on_message = on_message, .on_closed = on_closed};
    struct leader_stream *stream = arg;
    if (stream->channel == NULL)
        return;
    loop_timer_set(&stream->timer, heartbeat_interval_ms(stream));
    mark_unreported(stream, stream->call == NULL);
    if (stream->call == NULL) {
        stream->greeted = stream->has_fencing_token = false;
        stream->listed_heartbeat = 0;
        shard_reports_reset(&stream->shard_reports);
        (void)grpc_call_start(stream->channel, "/dfs_pb.Sets/Attend", &ops, stream, 0,
                              &stream->call); /* a failure is retried at the next heartbeat */
    }
    send_reports(stream, true);
}

void leader_stream_follow(struct leader_stream *stream, struct grpc_channel *channel)
{
    if (channel == stream->channel)
        return;
    stream->channel = channel;
    hang_up(stream);
    loop_timer_set(&stream->timer, 0);
}

int leader_stream_init(struct leader_stream *stream, const struct sets_deps *deps, struct set_updates *set_updates,
                       struct shard_tasks *shard_tasks)
{
    stream->deps = *deps;
    stream->table = set_updates->table;
    stream->set_updates = set_updates;
    stream->shard_tasks = shard_tasks;
    set_updates->taken = on_taken;
    set_updates->arg = stream;
    loop_timer_init(&stream->timer, deps->control, on_timer, stream);
    loop_timer_init(&stream->soon, deps->control, on_soon, stream);
    loop_timer_init(&stream->leave_timer, deps->control, on_left, stream);
    stream->message = malloc(sizeof *stream->message);
    if (stream->message == NULL)
        return DFS_ENOMEM;
    return link_probes_new(deps->control, &stream->table->member_locations, on_probes_changed, stream, &stream->probes);
}

void leader_stream_stop(struct leader_stream *stream)
{
    stream->call = NULL;
    stream->channel = NULL;
    stream->stream++;
    shard_reports_reset(&stream->shard_reports);
    link_probes_free(stream->probes);
    stream->probes = NULL;
    free(stream->message);
    stream->message = NULL;
    loop_timer_release(&stream->timer);
    loop_timer_release(&stream->soon);
    loop_timer_release(&stream->leave_timer);
}
