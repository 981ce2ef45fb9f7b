/* A pass scans the topology for a batch of candidates, visits them by ascending id, and scans again for those with higher ids.  It
 * calls the replicas of one volume at a time: first to ask, and then, once the Raft log has a record, to remove. */
#include "master/assign/empty_volumes.h"

#include <stdlib.h>
#include <string.h>

#include "master/assign/assign.h"
#include "master/base/emptied_volumes.h"
#include "master/growth/usable_slots.h"
#include "master/lookup/lookup.h"
#include "master/sets/controller.h"
#include "master/topology/disk_report.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/cluster/file_version.h"
#include "net/pb/trash.pb-c.h"
#include "net/sys/log.h"

/* An id that was assigned can be written for at least this long. */
#define ID_LIFETIME_S      3600u
/* A volume none of whose ids is outstanding must still have had no write for this long. */
#define QUIET_S            2u
/* A collection that was used this recently keeps a writable volume until an assign needs the slot. */
#define IN_USE_S           (7u * 86400)
#define BATCH_MAX          64u
#define WITHHELD_MAX       16u
#define PASS_PAUSE_MS      60000u
/* After a pass that has freed nothing, assigns fail at once for this long. */
#define FRUITLESS_PAUSE_MS 1000u
#define STEP_PAUSE_MS      2u
#define CALL_TIMEOUT_MS    5000u
/* How long a pass waits for the heartbeats that confirm a removal. */
#define CONFIRM_MS         2000u

enum stage { IDLE, SCANNING, VISITING, ASKING, RECORDING, REMOVING, CONFIRMING };

/* Keeps a volume from getting ids. */
struct hold {
    struct job job;
    uint64_t since_ms;
};

struct empty_volumes {
    struct assigner *assigner;
    struct loop_timer timer;
    uint64_t leader_epoch; /* to which the next two belong */
    uint64_t leads_since_ms;
    uint32_t inherited_id; /* an earlier leader may have assigned ids of the volumes up to this one */
    uint64_t next_pass_ms, next_request_ms;
    struct hold withheld[WITHHELD_MAX];

    /* The pass. */
    enum stage stage;
    bool is_requested; /* an assign waits for it */
    bool has_removed;
    uint32_t cursor; /* of topology_scan() */
    uint32_t batch[BATCH_MAX], batch_count, batch_next;

    /* The volume that it has visited last. */
    uint32_t volume_id, generation;
    struct hold *hold, brief_hold; /* `hold` is a withheld volume's, or else `brief_hold` */
    uint32_t quiet_s;
    uint32_t calls; /* without a response */
    bool is_rejected, frees_slot;
    uint64_t confirm_until_ms;
};

struct replica_call {
    struct empty_volumes *owner;
    const struct data_node *node;
    bool is_short; /* of slots */
};

static const struct job_kind removal_kind = {.name = "removal", .volume_is = "empty, and about to be removed"};

static uint64_t now_ms(const struct empty_volumes *e)
{
    return loop_now_ms(e->assigner->loop);
}

/* ---- which volumes may go ---- */

static bool may_act(const struct empty_volumes *e)
{
    const struct assigner *assigner = e->assigner;

    return !assigner->self->draining && !lookup_may_miss(assigner->lookups) && assigner->self->leader_epoch == e->leader_epoch &&
           raft_cluster_is_confirmed(assigner->raft);
}

/* While no assign waits, a few slots are kept free, for repair and for the time when a server is down. */
static bool is_short_of_slots(const struct empty_volumes *e, const struct data_node *n, uint8_t disk_type)
{
    uint64_t slots = data_node_disks(n, disk_type).max_volumes;
    uint64_t wanted = e->is_requested ? 0 : min_u64(slots / 4, DATA_NODE_SLOTS_KEPT);

    return slots > 0 && data_node_takes_data(n) &&
           usable_slots(e->assigner->topology, n, disk_type, COLLECTION_USER) < max_u64(wanted, 1);
}

/* A disk that is full or out of service has no free slot, however few volumes it has. */
static bool needs_its_slot(const struct empty_volumes *e, const struct replica *r)
{
    const struct disk_report *disk = data_node_disk(r->node, r->disk_id);

    return disk != NULL && disk->state == DISK_REPORT_OK && !disk->draining && is_short_of_slots(e, r->node, r->disk_type);
}

/* An upload without an id creates no volume, so it would fail from then on. */
static bool is_kept_for_uploads(const struct empty_volumes *e, const struct topo_volume *v)
{
    const struct volume_layout *l = v->layout;

    if (!ttl_is_none(l->ttl) || l->writable_count > v->writable)
        return false;
    return l->collection[0] == '\0' || (!e->is_requested && loop_wall_s(e->assigner->loop) < l->used_s + IN_USE_S);
}

/* The roots of journals and the grants of gateways name the volumes of their collections, and do so for any length of time. */
static bool is_candidate(const struct empty_volumes *e, const struct topo_volume *v)
{
    bool is_needed = false;

    for (const struct replica *r = v->replicas; r < v->replicas + v->replica_count; r++) {
        if (replica_live_files(r) != 0 || r->node->maintenance)
            return false;
        is_needed |= needs_its_slot(e, r);
    }
    return is_needed && !v->coded && volume_layout_role(v->layout) == COLLECTION_USER && !is_kept_for_uploads(e, v);
}

/* Whether the replicas in the topology are all that may have a write, and are in sync.  Sets the generation of their set. */
static bool knows_all_replicas(struct controller *controller, const struct topo_volume *v, uint32_t *generation)
{
    struct set_view s;

    *generation = 0;
    if (!controller_is_active(controller) || !set_view_get(controller, v->id, &s))
        return false;
    FOREACH_REPLICA (replica, &s)
        if (replica->legacy || !replica->heard || replica->replica == NULL || replica->role != ROLE_FULL || replica->restored ||
            replica->move != MOVE_NONE)
            return false;
    *generation = s.set.generation;
    return s.count == v->replica_count && !s.changing && !s.partial && !s.being_made && (s.set.flags & SET_IS_UNCONFIRMED) == 0;
}

static bool has_lifetime_passed(const struct empty_volumes *e, uint64_t since_ms)
{
    return now_ms(e) >= since_ms + ID_LIFETIME_S * 1000ull;
}

/* For how long the volume must have had no write; 0 if a client may still have an id of it.  `withheld` may be NULL. */
static uint32_t quiet_time_s(const struct empty_volumes *e, const struct topo_volume *v, const struct hold *withheld)
{
    const struct volume_layout *l = v->layout;
    bool are_ids_old = has_lifetime_passed(e, max_u64(e->leads_since_ms, l->assigned_ms)) ||
                       (withheld != NULL && has_lifetime_passed(e, withheld->since_ms));

    if (!e->is_requested)
        return are_ids_old ? ID_LIFETIME_S : 0;
    /* One that has never had a file may just have been created for writers to come. */
    bool has_had_files = v->replicas[0].file_count > 0 || v->replicas[0].compact_revision > 0;

    if (are_ids_old || (has_had_files && v->id > e->inherited_id && l->unwritten_ids == 0))
        return QUIET_S;
    return 0;
}

/* ---- withholding the volumes of collections that are in use ---- */

static struct hold *find_withheld(struct empty_volumes *e, uint32_t volume_id)
{
    for (struct hold *h = e->withheld; h < e->withheld + WITHHELD_MAX; h++)
        if (h->job.volume_id == volume_id)
            return h;
    return NULL;
}

static bool begin_hold(struct empty_volumes *e, struct hold *h, struct topo_volume *v)
{
    if (job_begin(e->assigner->jobs, &h->job, &removal_kind, NULL) != 0)
        return false;
    h->since_ms = now_ms(e);
    if (job_take(&h->job, v) == 0)
        return true;
    job_end(&h->job, 0, "");
    return false;
}

static void end_hold(struct hold *h)
{
    if (h->job.state == JOB_RUNNING)
        job_end(&h->job, 0, "");
}

/* Repair and drains skip a volume that is held. */
static bool may_need_repair(struct controller *controller, const struct topo_volume *v)
{
    uint32_t generation;

    for (const struct replica *r = v->replicas; r < v->replicas + v->replica_count; r++) {
        const struct disk_report *disk = data_node_disk(r->node, r->disk_id);

        if (disk == NULL || disk->draining || !data_node_takes_data(r->node))
            return true;
    }
    return v->replica_count < replica_placement_copies(v->layout->placement) || !knows_all_replicas(controller, v, &generation);
}

/* The collection keeps enough volumes to spread its writes. */
static void withhold(struct empty_volumes *e, struct topo_volume *v)
{
    struct hold *unused = find_withheld(e, 0);

    if (unused == NULL || may_need_repair(e->assigner->controller, v))
        return;
    if (v->layout->writable_count > max_u64(v->layout->spread, 1) && has_lifetime_passed(e, e->leads_since_ms))
        (void)begin_hold(e, unused, v);
}

/* Gives back the volumes that have got a file or need repair, whose slots are no longer needed, or whose collection has no other.
 */
static void review_withheld(struct empty_volumes *e)
{
    for (struct hold *h = e->withheld; h < e->withheld + WITHHELD_MAX; h++) {
        if (h->job.state != JOB_RUNNING)
            continue;
        const struct topo_volume *v = topology_find(e->assigner->topology, h->job.volume_id);

        if (!may_act(e) || v == NULL || v->layout->writable_count == 0 || may_need_repair(e->assigner->controller, v) ||
            (!e->is_requested && !is_candidate(e, v)))
            end_hold(h);
    }
}

/* ---- calling the servers ---- */

static void enter(struct empty_volumes *e, enum stage stage)
{
    e->stage = stage;
    loop_timer_set(&e->timer, STEP_PAUSE_MS);
}

static void on_response(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *response)
{
    struct replica_call *c = arg;
    struct empty_volumes *e = c->owner;

    if (status == GRPC_OK)
        e->frees_slot |= c->is_short && ((const DfsPb__RemoveEmptyResponse *)response)->takes_slot;
    else
        e->is_rejected = true;
    if (status != GRPC_OK && e->stage == REMOVING)
        log_warning("%s has not removed the empty volume %u: %.*s", c->node->url, e->volume_id, BYTES_SHOWN(message, 150));
    free(c);
    if (--e->calls == 0 && !e->assigner->self->draining)
        loop_timer_set(&e->timer, 0);
}

static int call_replica(struct empty_volumes *e, const struct replica *r, const DfsPb__RemoveEmptyRequest *request)
{
    struct replica_call *c = malloc(sizeof *c);

    if (c == NULL)
        return DFS_ENOMEM;
    *c = (struct replica_call){e, r->node, needs_its_slot(e, r)};
    int rc = data_node_call(r->node, e->assigner->loop, TRASH_SERVICE "RemoveEmpty", &request->base,
                            &dfs_pb__remove_empty_response__descriptor, CALL_TIMEOUT_MS, on_response, c);
    if (rc != 0)
        free(c);
    return rc;
}

/* The next step comes when all have responded. */
static void call_replicas(struct empty_volumes *e, const struct topo_volume *v, enum stage stage)
{
    DfsPb__RemoveEmptyRequest request = DFS_PB__REMOVE_EMPTY_REQUEST__INIT;

    CHECK(e->calls == 0 && e->hold->job.volume_id == v->id);
    request.volume_id = v->id;
    request.collection = v->layout->collection;
    request.quiet_s = e->quiet_s;
    request.apply = stage == REMOVING;
    e->stage = stage;
    e->is_rejected = false;
    e->frees_slot = false;
    for (uint32_t i = 0; i < v->replica_count && !e->is_rejected; i++) {
        e->is_rejected = call_replica(e, &v->replicas[i], &request) != 0;
        e->calls += !e->is_rejected;
    }
    if (e->calls == 0)
        enter(e, stage);
}

/* ---- the stages of a pass ---- */

static void begin_scan(struct empty_volumes *e)
{
    e->cursor = 0;
    e->batch_count = 0;
    e->batch_next = 0;
    enter(e, SCANNING);
}

static void end_pass(struct empty_volumes *e)
{
    bool was_requested = e->is_requested;

    e->stage = IDLE;
    e->is_requested = false;
    e->next_request_ms = was_requested && !e->has_removed ? now_ms(e) + FRUITLESS_PAUSE_MS : 0;
    assign_retry(e->assigner);
}

/* The batch keeps the lowest ids after the last visit, in order. */
static void collect(struct topo_volume *v, void *arg)
{
    struct empty_volumes *e = arg;
    uint32_t at = e->batch_count;

    if (v->id <= e->volume_id || !is_candidate(e, v))
        return;
    while (at > 0 && e->batch[at - 1] > v->id)
        at--;
    if (at == BATCH_MAX)
        return;
    e->batch_count += e->batch_count < BATCH_MAX;
    memmove(&e->batch[at + 1], &e->batch[at], (e->batch_count - 1 - at) * sizeof *e->batch);
    e->batch[at] = v->id;
}

static void scan(struct empty_volumes *e)
{
    bool has_more = topology_scan(e->assigner->topology, &e->cursor, collect, e);

    enter(e, has_more ? SCANNING : VISITING);
}

/* Returns whether the replicas are being asked. */
static bool visit(struct empty_volumes *e, uint32_t volume_id)
{
    struct topo_volume *v = topology_find(e->assigner->topology, volume_id);

    e->volume_id = volume_id;
    if (v == NULL || !is_candidate(e, v) || !knows_all_replicas(e->assigner->controller, v, &e->generation))
        return false;
    struct hold *withheld = find_withheld(e, volume_id);

    e->quiet_s = quiet_time_s(e, v, withheld);
    if (e->quiet_s == 0 && withheld == NULL)
        withhold(e, v);
    if (e->quiet_s == 0 || (withheld == NULL && !begin_hold(e, &e->brief_hold, v)))
        return false;
    e->hold = withheld != NULL ? withheld : &e->brief_hold;
    call_replicas(e, v, ASKING);
    return true;
}

static void visit_batch(struct empty_volumes *e)
{
    while (e->batch_next < e->batch_count)
        if (visit(e, e->batch[e->batch_next++]))
            return;
    if (e->batch_count == BATCH_MAX)
        begin_scan(e);
    else
        end_pass(e);
}

static void end_visit(struct empty_volumes *e)
{
    emptied_volumes_end_removal(e->assigner->emptied, e->volume_id);
    end_hold(e->hold);
    enter(e, VISITING);
}

/* Returns the visited volume if it may still be removed, or else NULL. */
static const struct topo_volume *find_removable(struct empty_volumes *e)
{
    const struct topo_volume *v = topology_find(e->assigner->topology, e->volume_id);
    uint32_t generation;

    if (e->is_rejected || !e->frees_slot || v == NULL || !is_candidate(e, v))
        return NULL;
    return knows_all_replicas(e->assigner->controller, v, &generation) && generation == e->generation ? v : NULL;
}

static void on_recorded(void *arg, int rc, const char *)
{
    struct empty_volumes *e = arg;

    e->is_rejected = rc != 0;
    if (rc != DFS_ECANCELLED && !e->assigner->self->draining)
        loop_timer_set(&e->timer, 0);
}

static void after_asking(struct empty_volumes *e)
{
    if (find_removable(e) != NULL && emptied_volumes_record(e->assigner->emptied, e->volume_id, false, on_recorded, e) == 0)
        e->stage = RECORDING;
    else
        end_visit(e);
}

static void after_recording(struct empty_volumes *e)
{
    const struct topo_volume *v = find_removable(e);

    if (v != NULL)
        call_replicas(e, v, REMOVING);
    else
        end_visit(e);
}

static void after_removing(struct empty_volumes *e)
{
    if (!e->is_rejected)
        log_info("the empty volume %u is removed, because its server is short of slots", e->volume_id);
    e->has_removed |= !e->is_rejected;
    e->confirm_until_ms = now_ms(e) + CONFIRM_MS;
    enter(e, CONFIRMING);
}

/* Until the servers have reported the removal, the volume must get no ids, and its slots do not count as free. */
static void confirm(struct empty_volumes *e)
{
    if (topology_find(e->assigner->topology, e->volume_id) != NULL && now_ms(e) < e->confirm_until_ms)
        enter(e, CONFIRMING);
    else
        end_visit(e);
}

static void on_step(void *arg)
{
    static void (*const steps[])(struct empty_volumes * e) = {
        [SCANNING] = scan,           [VISITING] = visit_batch, [ASKING] = after_asking, [RECORDING] = after_recording,
        [REMOVING] = after_removing, [CONFIRMING] = confirm};
    struct empty_volumes *e = arg;

    CHECK(e->stage != IDLE && e->calls == 0);
    if (may_act(e)) {
        steps[e->stage](e);
        return;
    }
    end_hold(&e->brief_hold);
    review_withheld(e);
    end_pass(e);
}

static void begin_pass(struct empty_volumes *e)
{
    e->has_removed = false;
    e->volume_id = 0;
    review_withheld(e);
    begin_scan(e);
}

/* ---- the master's calls ---- */

static bool is_any_server_short(const struct empty_volumes *e)
{
    const struct topology *t = e->assigner->topology;

    TOPOLOGY_FOREACH_NODE (n, t)
        for (uint8_t type = 0; type <= n->last_type; type++)
            if (is_short_of_slots(e, n, type))
                return true;
    return false;
}

static void note_leader(struct empty_volumes *e)
{
    const struct assigner *assigner = e->assigner;

    if (assigner->self->leader_epoch == e->leader_epoch)
        return;
    e->leader_epoch = assigner->self->leader_epoch;
    e->leads_since_ms = now_ms(e);
    e->inherited_id = (uint32_t)max_u64(sequencer_max_volume_id(assigner->sequencer), assigner->topology->greatest_id);
    for (struct hold *h = e->withheld; h < e->withheld + WITHHELD_MAX; h++)
        h->since_ms = e->leads_since_ms;
}

void empty_volumes_sweep(struct empty_volumes *e)
{
    note_leader(e);
    if (e->stage != IDLE)
        return;
    review_withheld(e);
    if (!may_act(e) || now_ms(e) < e->next_pass_ms)
        return;
    e->next_pass_ms = now_ms(e) + PASS_PAUSE_MS;
    if (is_any_server_short(e))
        begin_pass(e);
}

bool empty_volumes_request_slot(struct empty_volumes *e)
{
    if (!may_act(e) || now_ms(e) < e->next_request_ms)
        return false;
    if (e->stage != IDLE)
        return true;
    e->is_requested = true;
    if (is_any_server_short(e))
        begin_pass(e);
    else
        e->is_requested = false;
    return e->is_requested;
}

bool empty_volumes_is_in_pass(const struct empty_volumes *e)
{
    return e->stage != IDLE;
}

int empty_volumes_new(struct assigner *assigner, struct empty_volumes **out)
{
    struct empty_volumes *e = calloc(1, sizeof *e);

    if (e == NULL)
        return DFS_ENOMEM;
    e->assigner = assigner;
    loop_timer_init(&e->timer, assigner->loop, on_step, e);
    *out = e;
    return 0;
}

void empty_volumes_free(struct empty_volumes *e)
{
    if (e == NULL)
        return;
    loop_timer_release(&e->timer);
    free(e);
}
