/* Keeps the leader's tasks, and makes the calls and proposals that step.c decides on. */
#include "master/adoption/adoption.h"

#include <stdio.h>
#include <stdlib.h>

#include "master/adoption/step.h"
#include "master/repair/repair.h"
#include "master/sets/controller.h"
#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"
#include "needle/verify.h"
#include "net/grpc/pb_text.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"

#define STEP(name) DFS_PB__ADOPTION_STEP__ADOPTION_##name

#define DECODING_MAX     2u
/* No further volume is decoded while so many have a replica and wait for the rest.  Each takes space twice. */
#define UNFINISHED_MAX   8u
#define CALL_DEADLINE_MS 60000u
#define RETRY_MS         clock_interval_ms(5000u)
/* After a decoding, the heartbeat that shows its result is awaited for so many intervals. */
#define REPORT_PULSES    3u
#define STORY_VOLUMES    10u
/* After so many failures in a row a step needs an operator, and a decoding is not tried again until it is asked for. */
#define FAILURES_MAX     3u

/* ---- the holders of all volumes ---- */

struct holders {
    struct adoption_holder *v; /* by volume id, then by server */
    size_t count, cap;
};

static int by_volume(const void *a, const void *b)
{
    int order = order_by_u32(a, b);

    return order != 0 ? order
                      : strcmp(((const struct adoption_holder *)a)->node->url, ((const struct adoption_holder *)b)->node->url);
}

static int list_holders(struct topology *t, struct holders *out)
{
    *out = (struct holders){0};
    TOPOLOGY_FOREACH_NODE (n, t) {
        const struct legacy_holdings *all = n->legacy_shards;

        if (all != NULL && !ARRAY_RESERVE(out->v, out->cap, out->count + all->count)) {
            free(out->v);
            return DFS_ENOMEM;
        }
        for (uint32_t i = 0; all != NULL && i < all->count; i++)
            out->v[out->count++] = (struct adoption_holder){all->v[i], n};
    }
    if (out->count > 1)
        qsort(out->v, out->count, sizeof *out->v, by_volume);
    return 0;
}

/* Advances *v, which starts zeroed.  Returns false after the last volume. */
static bool next_volume(const struct holders *all, struct adoption_volume *v)
{
    size_t first = v->holders != NULL ? (size_t)(v->holders - all->v) + v->count : 0;

    if (first == all->count)
        return false;
    *v = (struct adoption_volume){.id = all->v[first].has.volume_id, .holders = &all->v[first]};
    while (first + v->count < all->count && v->holders[v->count].has.volume_id == v->id)
        v->count++;
    return true;
}

/* ---- calls and proposals ---- */

struct pending {
    struct adoption *adoption;
    uint64_t leader_epoch;
    uint32_t volume_id;
    DfsPb__AdoptionStep step;
    char url[ADDR_TEXT_MAX];
};

static bool reads_volume(DfsPb__AdoptionStep step)
{
    return step == STEP(CHECK) || step == STEP(DECODE);
}

static struct pending *begin_pending(struct adoption *adoption, struct adoption_task *task, const char *url)
{
    struct pending *p = malloc(sizeof *p);

    if (p == NULL) {
        task->failed = true;
        return NULL;
    }
    *p = (struct pending){adoption, adoption->self->leader_epoch, task->volume_id, task->step, ""};
    (void)snprintf(p->url, sizeof p->url, "%s", url);
    task->pending++;
    adoption->decoding += reads_volume(task->step);
    return p;
}

static void end_step(struct adoption *adoption, struct adoption_task *task)
{
    uint64_t now_ms = loop_now_ms(adoption->loop);

    if (task->failed && task->failures++ == 0)
        log_warning("the adoption of volume %u is delayed: %s", task->volume_id, task->why);
    if (task->failed) {
        task->not_before_ms = now_ms + RETRY_MS * min_u64(task->failures, 60);
        task->wanted &= !reads_volume(task->step) || task->failures < FAILURES_MAX;
        return;
    }
    task->failures = 0;
    task->checked |= task->step == STEP(CHECK);
    task->opened = task->step == STEP(OPEN) || task->step == STEP(OPENED);
    task->not_before_ms = task->step == STEP(DECODE) ? now_ms + 1000ull * REPORT_PULSES * adoption->self->options.pulse_s : 0;
}

/* Frees p.  `why` is that of a failure, or else has a NULL pointer. */
static void end_pending(struct pending *p, struct bytes why, const DfsPb__EncodedVolume *encoded)
{
    struct adoption *a = p->adoption;
    struct adoption_task *task = p->leader_epoch == a->leader_epoch ? id_table_find(&a->tasks, p->volume_id) : NULL;

    a->decoding -= reads_volume(p->step);
    if (task != NULL && why.p != NULL) {
        task->failed = true;
        (void)snprintf(task->why, sizeof task->why, "%.100s: %.*s", p->url, BYTES_SHOWN(why, 500));
    }
    if (task != NULL && encoded != NULL) {
        dfs_pb__encoded_volume__init(&task->encoded);
        task->encoded.dat_bytes = encoded->dat_bytes;
        task->encoded.compact_revision = encoded->compact_revision;
    }
    if (task != NULL && --task->pending == 0)
        end_step(p->adoption, task);
    free(p);
}

static void on_responded(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *response)
{
    if (status == GRPC_OK)
        end_pending(arg, (struct bytes){0}, ((const DfsPb__AdoptionResponse *)response)->encoded);
    else
        end_pending(arg, message.n > 0 ? message : bytes_str(dfs_err_text(grpc_err_from_status(status))), NULL);
}

static void on_committed(void *arg, int rc, const char *why)
{
    end_pending(arg, rc != 0 ? bytes_str(why) : (struct bytes){0}, NULL);
}

static void propose(struct adoption *adoption, struct adoption_task *task, uint64_t encoded_ns)
{
    struct pending *p = begin_pending(adoption, task, "the Raft log");
    struct entry e = {.op = ENTRY_SUPERSEDE, .superseded = {task->volume_id, encoded_ns}};
    int rc = p != NULL ? raft_cluster_propose(adoption->raft, &e, on_committed, p) : 0;

    if (rc != 0)
        on_committed(p, rc, dfs_err_text(rc));
}

static void call_server(struct adoption *adoption, const struct adoption_volume *v, struct adoption_task *task,
                        const struct adoption_step *s, struct data_node *n)
{
    DfsPb__AdoptionRequest q = DFS_PB__ADOPTION_REQUEST__INIT;
    char addresses[ADOPTION_SERVERS_MAX][ADDR_TEXT_MAX + 8], *holders[ADOPTION_SERVERS_MAX], replication[4];
    struct pending *p = begin_pending(adoption, task, n->url);

    if (p == NULL)
        return;
    replica_placement_format(s->replication, replication);
    q.volume_id = v->id;
    q.step = s->call;
    q.replication = s->call == STEP(OPEN) ? replication : task->replication;
    q.refuse_single = adoption->topology->nodes_up > 1;
    q.encoded = task->checked ? &task->encoded : NULL;
    q.holders = holders;
    for (uint32_t i = 0; reads_volume(s->call) && i < v->count; i++) {
        const struct data_node *other = v->holders[i].node;

        if (other == n || !other->up)
            continue;
        (void)snprintf(addresses[i], sizeof addresses[i], "%s.%u", other->url, other->addr.grpc_port);
        holders[q.n_holders++] = addresses[i];
    }
    /* Without a deadline, jobs_sweep() ends the call if the server goes away. */
    int rc = data_node_call(n, adoption->loop, "/dfs_pb.Adoption/Step", &q.base, &dfs_pb__adoption_response__descriptor,
                            reads_volume(s->call) ? 0 : CALL_DEADLINE_MS, on_responded, p);
    if (rc != 0)
        end_pending(p, bytes_str(dfs_err_text(rc)), NULL);
}

/* ---- rounds ---- */

struct round {
    struct adoption *adoption;
    struct holders holders;
    char absent[ADOPTION_WHY_MAX];
    uint32_t unfinished;
};

/* Tasks do not outlive a term, because another leader may have acted since. */
static void follow_leadership(struct adoption *a)
{
    if (a->leader_epoch == a->self->leader_epoch)
        return;
    id_table_release(&a->tasks);
    a->leader_epoch = a->self->leader_epoch;
    a->is_due = true;
}

static int begin_round(struct adoption *adoption, struct round *r)
{
    follow_leadership(adoption);
    *r = (struct round){.adoption = adoption};
    int rc = list_holders(adoption->topology, &r->holders);
    if (rc != 0 || r->holders.count == 0)
        return rc;
    adoption_check_servers(adoption, r->absent);
    for (struct adoption_volume v = {0}; next_volume(&r->holders, &v);) {
        bool is_held = false;

        for (uint32_t i = 0; i < v.count; i++)
            is_held |= v.holders[i].has.held && v.holders[i].node->up;
        r->unfinished += is_held && topology_find(adoption->topology, v.id) != NULL;
    }
    return 0;
}

static void decide(const struct round *r, const struct adoption_volume *v, struct adoption_step *out)
{
    static const struct adoption_task none;
    const struct adoption_task *task = id_table_find(&r->adoption->tasks, v->id);

    adoption_decide(r->adoption, v, task != NULL ? task : &none, r->absent, out);
}

static bool must_wait(const struct round *r, const struct adoption_task *task, const struct adoption_step *s)
{
    bool reads = s->kind == ADOPTION_CALLS && reads_volume(s->call);

    if (task->pending > 0 || (reads && (r->adoption->decoding >= DECODING_MAX || r->unfinished >= UNFINISHED_MAX)))
        return true;
    return loop_now_ms(r->adoption->loop) < task->not_before_ms && (reads || (task->failed && s->call == task->step));
}

/* Returns whether the volume needs another round. */
static bool advance(struct round *r, const struct adoption_volume *v)
{
    struct adoption *adoption = r->adoption;
    struct adoption_step s;

    decide(r, v, &s);
    if (s.awaits_replicas)
        repair_skip_delay(adoption->repair, v->id);
    if (s.kind != ADOPTION_CALLS && s.kind != ADOPTION_COMMITS)
        return s.kind != ADOPTION_IS_IDLE;
    struct adoption_task *task = id_table_get(&adoption->tasks, v->id, sizeof *task);
    if (task == NULL || must_wait(r, task, &s))
        return true;
    adoption_check_step(adoption, v, task, r->absent, &s);
    task->step = s.call;
    task->failed = false;
    task->pending = 1; /* a call that fails at once must not end the step */
    if (s.kind == ADOPTION_COMMITS)
        propose(adoption, task, s.encoded_ns);
    for (uint32_t i = 0; i < s.server_count; i++)
        call_server(adoption, v, task, &s, s.servers[i]);
    if (--task->pending == 0)
        end_step(adoption, task);
    return true;
}

static void forget_finished(struct adoption *a, const struct holders *all)
{
    const struct adoption_task *task;

    for (uint32_t id = 0; (task = id_table_next(&a->tasks, id)) != NULL;) {
        id = task->volume_id;
        if (task->pending == 0 && (all->count == 0 || bsearch(&id, all->v, all->count, sizeof *all->v, order_by_u32) == NULL))
            id_table_remove(&a->tasks, id);
    }
}

/* Calls of an earlier leader epoch count as decoding, but have no task. */
static void adoption_verify(const struct adoption *a)
{
    uint32_t decoding = 0;

    for (const struct adoption_task *t = id_table_next(&a->tasks, 0); t != NULL; t = id_table_next(&a->tasks, t->volume_id)) {
        CHECK(t->pending <= (reads_volume(t->step) ? 1 : ADOPTION_SERVERS_MAX));
        decoding += reads_volume(t->step) ? t->pending : 0;
    }
    CHECK(decoding <= a->decoding && a->decoding <= DECODING_MAX);
}

void adoption_sweep(struct adoption *a)
{
    struct round r;

    if (!controller_is_active(a->controller) || a->self->draining)
        return;
    follow_leadership(a);
    if (!a->is_due || begin_round(a, &r) != 0)
        return;
    a->is_due = a->decoding > 0;
    for (struct adoption_volume v = {0}; next_volume(&r.holders, &v);)
        a->is_due |= advance(&r, &v);
    forget_finished(a, &r.holders);
    free(r.holders.v);
    if (verify_enabled)
        adoption_verify(a);
}

void adoption_release(struct adoption *a)
{
    id_table_release(&a->tasks);
}

/* ---- requests ---- */

static int want(struct adoption *adoption, const struct adoption_request *q, uint32_t volume_id, uint64_t collection)
{
    const struct collection_policy *policy = fsm_policies_find(&raft_cluster_fsm(adoption->raft)->policies, collection);
    struct adoption_task *task = id_table_get(&adoption->tasks, volume_id, sizeof *task);
    char replication[sizeof task->replication];

    if (task == NULL)
        return DFS_ENOMEM;
    (void)snprintf(replication, sizeof replication, "%s", q->replication);
    if (replication[0] == '\0' && policy_sets(policy, POLICY_REPLICATION))
        replica_placement_format(policy->replication, replication);
    if (strcmp(replication, task->replication) != 0 && task->failures > 0) { /* that may be the remedy */
        task->failures = 0;
        task->not_before_ms = 0;
    }
    memcpy(task->replication, replication, sizeof replication);
    task->wanted = adoption->is_due = true;
    return 0;
}

static const char *doing(DfsPb__AdoptionStep step)
{
    return step == STEP(CHECK)       ? "its shards are being verified"
           : step == STEP(SET_ASIDE) ? "the .dat that ec.encode has left is being quarantined"
           : step == STEP(DECODE)    ? "it is being decoded"
           : step == STEP(RETIRE)    ? "its shards are being moved to the trash"
                                     : "its replica is taking over";
}

/* Writes the volume's state as a clause, or "" if it only waits for its turn.  Returns whether it needs an operator. */
static bool describe(const struct round *r, const struct adoption_volume *v, char why[ADOPTION_WHY_MAX])
{
    const struct adoption_task *task = id_table_find(&r->adoption->tasks, v->id);
    struct adoption_step s = {.kind = ADOPTION_IS_IDLE};

    if (controller_is_active(r->adoption->controller))
        decide(r, v, &s);
    if (s.kind == ADOPTION_IS_IDLE) { /* a dry run */
        adoption_check_holders(v, why);
        if (r->absent[0] != '\0')
            memcpy(why, r->absent, ADOPTION_WHY_MAX);
        return why[0] != '\0';
    }
    bool is_busy = task != NULL && task->pending > 0, fails = task != NULL && task->failures > 0 && s.call == task->step;
    (void)snprintf(why, ADOPTION_WHY_MAX, "%s", fails ? task->why : is_busy ? doing(task->step) : s.why);
    return (fails && task->failures >= FAILURES_MAX) || s.kind == ADOPTION_IS_BLOCKED;
}

static bool is_finished(const struct raft_cluster *raft, const struct adoption_volume *v)
{
    for (const struct adoption_holder *h = v->holders; h < v->holders + v->count; h++)
        if (h->node->up || !fsm_supersedes(raft_cluster_fsm(raft), v->id, h->has.encoded_ns))
            return false;
    return true;
}

int adoption_request(struct adoption *adoption, const struct adoption_request *q, struct reporter *story,
                     struct adoption_progress *out)
{
    uint64_t collection = fsm_collection_hash(q->collection);
    uint32_t told = 0;
    struct round r;
    int rc = begin_round(adoption, &r);

    if (rc != 0)
        return rc;
    *out = (struct adoption_progress){0};
    adoption->is_due = true;
    for (struct adoption_volume v = {0}; rc == 0 && next_volume(&r.holders, &v);) {
        char why[ADOPTION_WHY_MAX];

        if (strcmp(v.holders->has.collection, q->collection) != 0 || is_finished(adoption->raft, &v))
            continue;
        rc = q->apply ? want(adoption, q, v.id, collection) : 0;
        bool is_blocked = describe(&r, &v, why);
        out->volumes++;
        out->blocked += is_blocked;
        if (why[0] != '\0' && told++ < STORY_VOLUMES)
            reportf(story, "Volume %u%s: %s.", v.id, is_blocked ? " cannot be adopted now" : "", why);
    }
    free(r.holders.v);
    return rc;
}

void adoption_drop_collection(struct adoption *adoption, const struct data_node *n, const char *collection)
{
    const struct legacy_holdings *all = n->legacy_shards;

    follow_leadership(adoption);
    for (uint32_t i = 0; all != NULL && i < all->count; i++) {
        struct adoption_task *task = strcmp(all->v[i].collection, collection) == 0
                                         ? id_table_get(&adoption->tasks, all->v[i].volume_id, sizeof *task)
                                         : NULL;

        if (task != NULL)
            task->dropped = adoption->is_due = true;
    }
}
