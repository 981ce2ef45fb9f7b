/* Finds the volumes that have outlived their collection's ttl, and asks their servers to delete them. */
#include "master/policy/expiry.h"

#include <stdio.h>
#include <stdlib.h>

#include "master/base/emptied_volumes.h"
#include "master/lookup/lookup.h"
#include "master/policy/policy.h"
#include "master/sets/controller.h"
#include "master/topology/volume_layout.h"
#include "needle/err.h"
#include "net/clock/cluster_clock.h"
#include "net/cluster/file_version.h"
#include "net/pb/trash.pb-c.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"

#define SETS_PER_STEP 1024u
#define STEP_PAUSE_MS 10u
#define PASS_PAUSE_MS 2000u
#define PASS_PAUSE_AFTER_REJECTION_MS 10000u
/* After a ttl has changed, uploads to the ids that were assigned before get this long to arrive. */
#define SETTLE_MS 5000u
#define CALL_TIMEOUT_MS 60000u

struct expire_call {
    struct policies *policies;
    const struct data_node *node;
};

static const struct job_kind expiry_kind = {.name = "expiry"};

static const struct collection_policy *policy_by_hash(const struct raft_cluster *raft, uint64_t hash)
{
    return fsm_policies_find(&raft_cluster_fsm(raft)->policies, hash);
}

static uint64_t ttl_s(const struct collection_policy *p)
{
    return (uint64_t)ttl_minutes(p->ttl) * 60;
}

/* ---- which volumes have expired ---- */

uint64_t expiry_last_write_s(const struct topo_volume *v)
{
    uint64_t last_s = 0;

    for (uint32_t i = 0; i < v->replica_count; i++)
        last_s = max_u64(last_s, v->replicas[i].modified_s != 0 ? v->replicas[i].modified_s : UINT64_MAX);
    return last_s;
}

/* A volume has expired if its last write was before the returned time, which is 0 while nothing may expire. */
static uint64_t cutoff_s(struct policies *policies, const struct collection_policy *p)
{
    const struct policy_state *state = policy_state_of(policies, p);

    if (state == NULL || ttl_to_u32(state->expiry.ttl) != ttl_to_u32(p->ttl) ||
        loop_now_ms(policies->loop) < state->expiry.since_ms + SETTLE_MS)
        return 0;
    uint64_t now_s = cluster_clock_expiry_for_ns(ttl_s(p) * NS_PER_S) / NS_PER_S;

    return now_s - min_u64(now_s, ttl_s(p));
}

static bool has_expired(struct policies *policies, const struct collection_policy *p, const struct topo_volume *v)
{
    return v != NULL && policy_shortens(policies->topology, p, v->layout->ttl) &&
           strcmp(v->layout->collection, p->collection) == 0 && expiry_last_write_s(v) < cutoff_s(policies, p);
}

/* Such a replica may be able to catch up only with the space that the expiry frees. */
static bool is_stale_on_full_disk(const struct replica_view *replica)
{
    return replica->role == ROLE_BACKFILLING && replica->heard && replica->report->state == DFS_PB__REPLICA_STATE__REPLICA_STUCK &&
           replica->report->low_space;
}

/* Whether every replica that may have a write is online, and is in sync or waits for space.  If not, it writes the reason. */
static bool knows_all_replicas(const struct set_view *s, char why[EXPIRY_WHY_MAX])
{
    FOREACH_REPLICA (replica, s) {
        if (is_stale_on_full_disk(replica))
            continue;
        const char *what = replica->legacy                         ? "is on a server that runs SeaweedFS or lacks the cluster key"
                           : !replica->heard || replica->replica == NULL ? "is offline"
                           : replica->role != ROLE_FULL            ? "is not in sync"
                                                             : NULL;

        if (what != NULL) {
            snprintf(why, EXPIRY_WHY_MAX, "its replica at %.100s %s", replica->url, what);
            return false;
        }
    }
    if (!s->changing && !s->partial && !s->being_made && !(s->set.flags & SET_IS_UNCONFIRMED))
        return true;
    snprintf(why, EXPIRY_WHY_MAX, "its replica set is changing");
    return false;
}

static void count_overdue(struct policies *policies, const char *why)
{
    const struct expiry *x = &policies->expiry;
    const struct collection_policy *p = policy_by_hash(policies->raft, x->collection);
    struct policy_state *state = p != NULL ? policy_state_of(policies, p) : NULL;

    if (state != NULL && state->expiry.counting.volumes++ == 0)
        snprintf(state->expiry.counting.why, EXPIRY_WHY_MAX, "Volume %u is kept because %.280s.", x->volume_id, why);
}

/* ---- calling the servers ---- */

static bool call_replicas(struct policies *policies, bool deletes);

static void end_volume(struct policies *policies)
{
    struct expiry *x = &policies->expiry;

    if (x->why[0] != '\0')
        count_overdue(policies, x->why);
    job_end(&x->job, 0, "");
    if (x->is_in_pass)
        loop_timer_set(&x->timer, 0);
}

static void on_all_responded(struct policies *policies)
{
    struct expiry *x = &policies->expiry;

    x->met_rejection |= x->why[0] != '\0';
    if (x->why[0] == '\0' && x->is_deleting) {
        log_info("volume %u is deleted: its last write is older than the ttl of its collection", x->volume_id);
        x->deleted++;
        (void)emptied_volumes_record(policies->emptied, x->volume_id, false, NULL, NULL);
    } else if (x->why[0] == '\0' && call_replicas(policies, true)) {
        return;
    }
    end_volume(policies);
}

static void on_response(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *)
{
    struct expire_call *c = arg;
    struct policies *policies = c->policies;
    struct expiry *x = &policies->expiry;

    if (status == GRPC_UNIMPLEMENTED)
        message = BYTES_LIT("it runs SeaweedFS");
    if (status != GRPC_OK && x->why[0] == '\0')
        snprintf(x->why, sizeof x->why, "%.100s does not delete it: %.*s", c->node->url, BYTES_SHOWN(message, 150));
    free(c);
    if (--x->calls == 0)
        on_all_responded(policies);
}

static int call_replica(struct policies *policies, struct data_node *n, const DfsPb__ExpireRequest *request)
{
    struct expire_call *c = malloc(sizeof *c);

    if (c == NULL)
        return DFS_ENOMEM;
    *c = (struct expire_call){policies, n};
    int rc = data_node_call(n, policies->loop, TRASH_SERVICE "Expire", &request->base, &dfs_pb__trash_response__descriptor,
                            CALL_TIMEOUT_MS, on_response, c);
    if (rc != 0)
        free(c);
    return rc;
}

/* Checks all conditions against the current state, and then calls every replica.  Returns whether a response is to come. */
static bool call_replicas(struct policies *policies, bool deletes)
{
    struct expiry *x = &policies->expiry;
    const struct collection_policy *p = policy_by_hash(policies->raft, x->collection);
    DfsPb__ExpireRequest request = DFS_PB__EXPIRE_REQUEST__INIT;
    struct set_view s;

    if (policies->self->draining || !controller_is_active(policies->controller) || !raft_cluster_is_confirmed(policies->raft) ||
        lookup_may_miss(policies->lookups) || !set_view_get(policies->controller, x->volume_id, &s) ||
        s.set.generation != x->generation || !has_expired(policies, p, s.volume) || !knows_all_replicas(&s, x->why))
        return false;
    request.volume_id = x->volume_id;
    request.collection = s.volume->layout->collection;
    request.ttl_s = ttl_s(p);
    request.cutoff_s = cutoff_s(policies, p);
    request.apply = x->is_deleting = deletes;
    FOREACH_REPLICA (replica, &s) {
        request.is_stale = replica->role != ROLE_FULL;
        int rc = call_replica(policies, replica->node, &request);

        x->calls += rc == 0;
        if (rc != 0)
            snprintf(x->why, sizeof x->why, "%.100s cannot be called: %s", replica->url, dfs_err_text(rc));
    }
    return x->calls > 0;
}

/* ---- passes ---- */

/* Returns whether the pass is suspended until end_volume(). */
static bool visit(struct policies *policies, const struct set_record *set)
{
    struct expiry *x = &policies->expiry;
    const struct collection_policy *p = policy_by_hash(policies->raft, set->collection);
    struct topo_volume *v = policy_sets(p, POLICY_TTL) ? topology_find(policies->topology, set->volume_id) : NULL;

    x->volume_id = set->volume_id;
    if ((set->flags & SET_IS_DELETED) || !has_expired(policies, p, v) ||
        job_begin(policies->jobs, &x->job, &expiry_kind, NULL) != 0)
        return false;
    x->collection = set->collection;
    x->generation = set->generation;
    x->why[0] = '\0';
    if (job_take(&x->job, v) != 0 || !call_replicas(policies, false))
        end_volume(policies);
    return true;
}

static void end_pass(struct policies *policies)
{
    struct expiry *x = &policies->expiry;

    for (uint32_t i = 0; i < policies->count; i++) {
        struct expiry_state *state = &policies->states[i].expiry;

        state->overdue = state->counting;
        state->counting.volumes = 0;
    }
    x->is_in_pass = false;
    x->next_pass_ms = loop_now_ms(policies->loop) + (x->met_rejection ? PASS_PAUSE_AFTER_REJECTION_MS : PASS_PAUSE_MS);
}

static void on_step(void *arg)
{
    struct policies *policies = arg;
    struct expiry *x = &policies->expiry;
    struct set_record set;

    for (uint32_t i = 0; i < SETS_PER_STEP; i++) {
        if (!master_leads(policies->self) || !fsm_sets_next(&raft_cluster_fsm(policies->raft)->sets, x->volume_id, &set)) {
            end_pass(policies);
            return;
        }
        if (visit(policies, &set))
            return;
    }
    loop_timer_set(&x->timer, STEP_PAUSE_MS);
}

static void follow_ttl(const struct loop *loop, const struct collection_policy *p, struct expiry_state *state)
{
    uint64_t now_ms = loop_now_ms(loop);

    if (ttl_to_u32(state->ttl) != ttl_to_u32(p->ttl))
        state->since_ms = now_ms;
    state->ttl = p->ttl;
}

void expiry_sweep(struct policies *policies)
{
    const struct fsm_policies *all = &raft_cluster_fsm(policies->raft)->policies;
    struct expiry *x = &policies->expiry;
    bool has_ttl = false;

    for (uint32_t i = 0; i < all->count; i++) {
        struct policy_state *state =
            policy_enforces(policies->topology, &all->all[i], POLICY_TTL) ? policy_state_of(policies, &all->all[i]) : NULL;

        if (state != NULL)
            follow_ttl(policies->loop, &all->all[i], &state->expiry);
        has_ttl |= state != NULL;
    }
    if (!has_ttl || x->is_in_pass || loop_now_ms(policies->loop) < x->next_pass_ms)
        return;
    x->is_in_pass = true;
    x->met_rejection = false;
    x->volume_id = 0;
    loop_timer_set(&x->timer, 0);
}

void expiry_init(struct policies *policies)
{
    loop_timer_init(&policies->expiry.timer, policies->loop, on_step, policies);
}

void expiry_stop(struct policies *policies)
{
    policies->expiry.is_in_pass = false;
    loop_timer_release(&policies->expiry.timer);
}
