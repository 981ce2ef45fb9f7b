/* Opens the plans of new volumes, and completes or rolls back unfinished ones. */
#include "master/growth/plans.h"

#include <stdlib.h>

#include "master/growth/replica_calls.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/superblock.h"
#include "net/sys/backoff.h"
#include "net/sys/log.h"

struct plan_replica {
    struct plan *plan;
    uint32_t location;
    bool untouched;
    bool rolled_back; /* its server has responded to the rollback */
};

struct plan {
    LIST_ENTRY(plan) entry;
    struct plans *plans;
    uint64_t leader_epoch; /* in which it is ours */
    enum { PLAN_GROWING, PLAN_INHERITED, PLAN_GIVEN_UP, PLAN_MADE } state;
    bool has_ids, is_rolling_back; /* by this leader; never both */
    uint32_t volume_id, count;
    uint32_t pending; /* calls and proposals */
    uint32_t failures;
    uint64_t since_ms, due_ms;
    struct plan_replica replicas[];
};

static const char ROLLING_BACK[] = "being rolled back";

void plans_init(struct plans *ps, struct raft_cluster *raft, struct jobs *jobs)
{
    *ps = (struct plans){.loop = jobs->loop, .jobs = jobs, .locations = {.raft = raft, .topology = jobs->topology}};
}

void plans_release(struct plans *ps)
{
    for (struct plan *p = LIST_FIRST(&ps->open), *next; p != NULL; p = next) {
        next = LIST_NEXT(p, entry);
        free(p);
    }
    LIST_INIT(&ps->open);
    locations_clear(&ps->locations);
}

bool plans_lead(const struct plans *ps)
{
    return raft_view(ps->locations.raft)->leader_epoch != 0;
}

static void let_settle(struct plan *p)
{
    p->due_ms = loop_now_ms(p->plans->loop) + backoff_ms(PLAN_SETTLE, p->failures + 1);
}

static struct plan *plan_new(struct plans *ps, const struct fsm_plan *committed)
{
    struct plan *p = calloc(1, sizeof *p + committed->count * sizeof p->replicas[0]);

    if (p == NULL)
        return NULL;
    p->plans = ps;
    p->leader_epoch = raft_view(ps->locations.raft)->leader_epoch;
    p->volume_id = committed->volume_id;
    p->count = committed->count;
    p->since_ms = loop_now_ms(ps->loop);
    let_settle(p);
    for (uint32_t i = 0; i < p->count; i++)
        p->replicas[i] = (struct plan_replica){.plan = p, .location = committed->locations[i]};
    LIST_INSERT_HEAD(&ps->open, p, entry);
    return p;
}

/* A volume with a reason gets no writes.  DFS_ENOMEM. */
static int withhold(struct plans *ps, struct topo_volume *v, const char *reason)
{
    struct volume_work w = topo_volume_work(v);
    int rc;

    w.taken_as = reason;
    rc = topo_volume_set_work(v, w);
    topology_refresh(ps->locations.topology, v);
    return rc;
}

static void plan_free(struct plan *p)
{
    struct topo_volume *v = topology_find(p->plans->locations.topology, p->volume_id);

    if (v != NULL && topo_volume_work(v).taken_as == ROLLING_BACK)
        (void)withhold(p->plans, v, NULL);
    LIST_REMOVE(p, entry);
    free(p);
}

/* Whether this master has been the leader ever since it took the plan on. */
static bool plan_is_ours(const struct plan *p)
{
    return plans_lead(p->plans) && raft_view(p->plans->locations.raft)->leader_epoch == p->leader_epoch;
}

static bool is_ours_to_close(const struct plan *p)
{
    return plan_is_ours(p) && fsm_plan(raft_cluster_fsm(p->plans->locations.raft), p->volume_id) != NULL;
}

/* If it has failed, the plan is still in the log when it is next looked at. */
static void on_closed(void *arg, int, const char *)
{
    struct plan *p = arg;

    p->pending--;
    let_settle(p);
}

static void close_as(struct plan *p, enum entry_op op)
{
    struct entry e = {.op = op, .volume_id = p->volume_id};

    p->pending += raft_cluster_propose(p->plans->locations.raft, &e, on_closed, p) == 0;
}

/* ---- plans of running growths ---- */

int plan_begin(struct plans *ps, uint32_t volume_id, struct data_node *const *nodes, uint32_t count, raft_done_fn *done, void *arg,
               struct plan **out)
{
    struct entry e = {.op = ENTRY_PLAN, .plan = {.volume_id = volume_id, .count = count}};
    struct plan *p;
    int rc;

    CHECK(count <= FSM_REPLICAS_MAX);
    for (uint32_t i = 0; i < count; i++)
        e.plan.locations[i] = locations_enter(&ps->locations, nodes[i]);
    p = plan_new(ps, &e.plan);
    if (p == NULL)
        return DFS_ENOMEM;
    rc = raft_cluster_propose(ps->locations.raft, &e, done, arg);
    if (rc != 0)
        plan_free(p);
    else
        *out = p;
    return rc;
}

void plan_made(struct plan *p)
{
    p->state = PLAN_MADE;
    if (is_ours_to_close(p))
        close_as(p, ENTRY_MADE);
}

/* Whether a client may hold one of its ids.  A set says nothing about ours if a server had another volume with that id. */
static bool must_stay(const struct plan *p)
{
    const struct fsm *fsm = raft_cluster_fsm(p->plans->locations.raft);
    struct set_record set;

    if (p->has_ids || p->is_rolling_back)
        return p->has_ids;
    for (uint32_t i = 0; i < p->count; i++)
        if (p->replicas[i].untouched)
            return false;
    return fsm_sets_find(&fsm->sets, p->volume_id, &set) && (set.flags & (SET_WAS_MANAGED | SET_IS_DELETED)) == SET_WAS_MANAGED;
}

bool plan_give_up(struct plan *p, uint32_t untouched)
{
    p->state = PLAN_GIVEN_UP;
    let_settle(p);
    for (uint32_t i = 0; i < p->count; i++)
        p->replicas[i].untouched |= (untouched >> i & 1) != 0;
    if (must_stay(p))
        plan_made(p);
    else
        p->is_rolling_back = p->count > 1 && plan_is_ours(p);
    return p->is_rolling_back;
}

int plans_admit_id(struct plans *ps, struct topo_volume *v)
{
    if (fsm_plan(raft_cluster_fsm(ps->locations.raft), v->id) == NULL)
        return 0;
    for (struct plan *p = LIST_FIRST(&ps->open); p != NULL; p = LIST_NEXT(p, entry)) {
        if (p->volume_id != v->id || !plan_is_ours(p))
            continue;
        if (p->is_rolling_back)
            return withhold(ps, v, ROLLING_BACK) == 0 ? DFS_EBUSY : DFS_ENOMEM;
        p->has_ids = true;
    }
    return 0;
}

/* ---- unfinished plans ---- */

void plans_take_over(struct plans *ps)
{
    const struct fsm *fsm = raft_cluster_fsm(ps->locations.raft);

    locations_clear(&ps->locations);
    for (uint32_t i = 0; i < fsm->plan_count; i++) {
        struct plan *p = plan_new(ps, &fsm->plans[i]);

        if (p != NULL) /* else it is the next leader's */
            p->state = PLAN_INHERITED;
    }
}

/* NULL unless it is reachable and has listed all its volumes. */
static struct data_node *server_of(const struct plan_replica *c)
{
    struct data_node *n = locations_server(&c->plan->plans->locations, c->location);

    return n != NULL && n->reachable && !n->loading ? n : NULL;
}

/* Whether a server shows that the volume has never been writable. */
static bool lacks_a_replica(const struct plan *p, struct topo_volume *v)
{
    for (const struct plan_replica *c = p->replicas; c < p->replicas + p->count; c++) {
        struct data_node *n = server_of(c);

        if (n != NULL && topo_volume_replica(v, n) == NULL)
            return true;
    }
    return false;
}

static void on_replica_made(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *)
{
    struct plan *p = arg;

    if (status != GRPC_OK)
        log_warning("cannot finish volume %u: %s %.*s", p->volume_id, grpc_status_name(status), BYTES_SHOWN(message, 120));
    p->pending--;
    let_settle(p);
}

/* Returns false if a server is offline. */
static bool make_missing_replicas(struct plan *p, struct topo_volume *v)
{
    struct data_node *nodes[FSM_REPLICAS_MAX];
    const uint32_t count = p->count;

    for (uint32_t i = 0; i < count; i++)
        if ((nodes[i] = server_of(&p->replicas[i])) == NULL)
            return false;
    log_info("volume %u was left unfinished: creating its other replicas", p->volume_id);
    for (uint32_t i = 0; i < count; i++) {
        /* The log does not record disk types, and the volume may have been placed across several. */
        uint8_t disk_type = data_node_pick_disk_type(nodes[i], v->layout->disk_type);

        if (topo_volume_replica(v, nodes[i]) == NULL && !nodes[i]->maintenance)
            p->pending +=
                replica_call_allocate(nodes[i], p->plans->loop, p->volume_id, v->layout, disk_type, 0, on_replica_made, p) == 0;
    }
    return true;
}

/* SeaweedFS has one status for "no such volume" and "not empty": heartbeats tell which it was. */
static void on_rolled_back(void *arg, enum grpc_status status, struct bytes, const ProtobufCMessage *)
{
    struct plan_replica *c = arg;

    c->rolled_back = !replica_call_is_lost(status) && status != GRPC_FAILED_PRECONDITION;
    c->plan->pending--;
    let_settle(c->plan);
    c->plan->failures += !c->rolled_back;
}

/* Also where no replica is reported: the call fences off an AllocateVolume of an earlier term that is still on its way. */
static void roll_back(struct plan *p, struct topo_volume *v)
{
    bool all_gone = true;

    for (struct plan_replica *c = p->replicas; c < p->replicas + p->count; c++) {
        struct data_node *n = server_of(c);
        bool reported = n != NULL && v != NULL && topo_volume_replica(v, n) != NULL;

        if (c->untouched || (c->rolled_back && !reported))
            continue;
        all_gone = false;
        p->failures += c->rolled_back;
        if (n == NULL)
            continue;
        p->is_rolling_back = true;
        p->pending += replica_call_rollback(n, p->plans->loop, p->volume_id, on_rolled_back, c) == 0;
    }
    if (!all_gone)
        return;
    log_info("volume %u was left unfinished, and is rolled back", p->volume_id);
    close_as(p, ENTRY_VOID);
}

static void step(struct plan *p, uint64_t now_ms)
{
    struct topo_volume *v = topology_find(p->plans->locations.topology, p->volume_id);
    bool is_complete = v != NULL && v->replica_count >= p->count && !p->is_rolling_back;

    if (p->state == PLAN_MADE || is_complete || must_stay(p) || (v != NULL && topo_volume_size(v) > SUPERBLOCK_BYTES)) {
        plan_made(p);
    } else if (v == NULL || p->state == PLAN_GIVEN_UP || p->is_rolling_back) {
        roll_back(p, v);
    } else if (job_on_volume(p->plans->jobs, v) == NULL) {
        if (make_missing_replicas(p, v) || (now_ms - p->since_ms >= PLAN_PATIENCE_MS && lacks_a_replica(p, v)))
            p->state = PLAN_GIVEN_UP; /* unless it is complete at the next check */
    }
}

void plans_sweep(struct plans *ps)
{
    uint64_t now_ms = loop_now_ms(ps->loop);

    if (plans_lead(ps))
        locations_sweep(&ps->locations);
    for (struct plan *p = LIST_FIRST(&ps->open), *next; p != NULL; p = next) {
        next = LIST_NEXT(p, entry);
        if (p->state == PLAN_GROWING || p->pending > 0)
            continue;
        if (!is_ours_to_close(p))
            plan_free(p);
        else if (now_ms >= p->due_ms)
            step(p, now_ms);
    }
}
