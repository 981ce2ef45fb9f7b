/* Connects the master's loop and the Raft thread.  The master's loop posts requests.  The Raft thread posts, in this order, the
 * entries that it has applied, its view, and the completed requests. */
#include "master/raft/raft_cluster.h"

#include <malloc.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "master/raft/allowlist_vote.h"
#include "master/raft/bootstrap.h"
#include "master/raft/check_rounds.h"
#include "master/raft/clock_vote.h"
#include "master/raft/feature_step.h"
#include "master/raft/hand_over.h"
#include "master/raft/reconfig.h"
#include "master/raft/status_report.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"

#define TICK_MS_MAX 100u
#define WATCH_MS    250u
#define SILENT_THREAD_TEXT \
    "the Raft thread of this master does not respond, so it has stopped leading: ask another master, and restart this one"

struct request {
    struct loop_msg msg;
    struct raft_cluster *raft;
    uint64_t leader_epoch; /* in which it was made */
    union {
        struct entry entry;
        struct reconfig reconfig;
        struct raft_observations observations;
    };
    uint64_t index; /* of the entry */
    raft_done_fn *done;
    void *arg;
    int rc;
    char why[RAFT_TEXT_MAX];
    STAILQ_ENTRY(request) next;
};

struct update {
    struct loop_msg msg;
    struct raft_cluster *raft;
    struct codec entries;
    bool from_scratch; /* the entries are for an empty state */
    struct raft_view view;
    uint64_t inherited;
};

struct raft_cluster {
    /* The master's loop. */
    struct loop *loop;
    void (*on_change)(void *arg);
    void *arg;
    struct raft_view view;
    uint64_t view_inherited;
    struct fsm fsm;
    bool is_incomplete; /* `fsm`, for lack of memory, until an update replaces it */
    bool stopped;
    struct loop_timer watch;
    uint64_t watched_steps;
    uint32_t silent_ms; /* of the Raft thread */

    /* Set by either, read by the Raft thread at each step. */
    atomic_bool leaving, out_of_memory, expects_masters;
    _Atomic uint64_t volumes, check_wanted_ms;
    _Atomic uint8_t min_replicas_option, leader_preference;
    _Atomic uint64_t abandoned_epoch; /* the last leader epoch that the master's loop has ended by itself */

    /* Set by the Raft thread at each step, in this order. */
    _Atomic uint64_t confirmed_leader_epoch, confirmed_ms, steps;

    /* The Raft thread. */
    struct loop *log_loop;
    struct loop_timer tick;
    struct node node;
    struct status_report status_report;
    struct reconfig hand_over;
    bool is_handing_over;
    struct codec entries; /* applied, and not yet posted */
    bool from_scratch, has_update;
    /* Incremented when this master starts or stops serving as the leader, so it is odd while it serves.  A term is not enough:
     * after a failed leadership transfer, a leader serves twice in one term. */
    uint64_t leader_epoch;
    uint64_t inherited; /* the last entry before that epoch; after a failed transfer it may not be applied yet */
    STAILQ_HEAD(, request) incoming, proposed;
    struct request *reconfig;
};

/* ---- on the master's loop ---- */

static bool is_abandoned(const struct raft_cluster *g, uint64_t leader_epoch)
{
    return leader_epoch != 0 && leader_epoch == g->abandoned_epoch;
}

static void show_no_leader(struct raft_view *v)
{
    v->role = MASTER_FOLLOWER;
    v->leader_epoch = v->acquitted_ms = v->check_round_ms = 0;
    v->leader[0] = '\0';
    v->since_s = clock_wall_s();
    snprintf(v->trouble, sizeof v->trouble, "%s", SILENT_THREAD_TEXT);
}

/* The others replace a leader whose Raft thread hangs, and only that thread could learn of it.  The silence is counted in ticks,
 * so a pause of the whole process adds nothing. */
static void on_watch(void *arg)
{
    struct raft_cluster *g = arg;
    uint64_t steps = g->steps;

    if (g->stopped || g->view.role != MASTER_LEADER || g->view.member_count == 1)
        return;
    g->silent_ms = steps == g->watched_steps ? g->silent_ms + WATCH_MS : 0;
    g->watched_steps = steps;
    if (g->silent_ms < g->view.check_limit_ms) {
        loop_timer_set(&g->watch, WATCH_MS);
        return;
    }
    log_error("%s", SILENT_THREAD_TEXT);
    g->abandoned_epoch = g->view.leader_epoch;
    show_no_leader(&g->view);
    g->on_change(g->arg);
}

static void run_out_of_memory(struct raft_cluster *g)
{
    g->is_incomplete = true;
    g->out_of_memory = true;
}

static void take_update(struct raft_cluster *g, struct update *update)
{
    struct fsm_sets watched = g->fsm.sets;
    shard_watch_fn *shard_watch = g->fsm.shards.watch;

    if (update->from_scratch) {
        fsm_release(&g->fsm);
        g->is_incomplete = false;
    }
    if (!g->is_incomplete && (update->entries.rc != 0 || fsm_apply_bytes(&g->fsm, codec_written(&update->entries)) != 0))
        run_out_of_memory(g);
    raft_cluster_watch_sets(g, watched.watch, shard_watch, watched.watch_arg);
    if (update->from_scratch && watched.watch != NULL)
        watched.watch(watched.watch_arg, NULL, NULL);
    g->view = update->view;
    g->view_inherited = update->inherited;
    if (is_abandoned(g, g->view.leader_epoch))
        show_no_leader(&g->view);
    if (g->is_incomplete)
        g->view = (struct raft_view){.role = MASTER_HALTED, .trouble = NODE_NO_MEMORY_TEXT};
    if (g->is_incomplete && update->view.role == MASTER_HALTED) /* it may not be able to reload */
        memcpy(g->view.trouble, update->view.trouble, sizeof g->view.trouble);
    codec_release(&update->entries);
    if (update->from_scratch) /* a snapshot was read, by a thread whose freed memory no other one would use */
        malloc_trim(0);
    free(update);
}

static void on_update(struct loop_msg *msg)
{
    struct update *update = CONTAINER_OF(msg, struct update, msg);
    struct raft_cluster *g = update->raft;

    take_update(g, update);
    if (g->stopped)
        return;
    if (g->view.role == MASTER_LEADER && !loop_timer_pending(&g->watch))
        loop_timer_set(&g->watch, WATCH_MS);
    g->on_change(g->arg);
}

static void on_ended(struct loop_msg *msg)
{
    struct request *r = CONTAINER_OF(msg, struct request, msg);

    if (r->done != NULL && r->raft->stopped)
        r->done(r->arg, DFS_ECANCELLED, "the master is stopping");
    else if (r->done != NULL && r->raft->is_incomplete)
        r->done(r->arg, DFS_ESTALE, NODE_NO_MEMORY_TEXT);
    else if (r->done != NULL && is_abandoned(r->raft, r->leader_epoch))
        r->done(r->arg, DFS_ESTALE, SILENT_THREAD_TEXT);
    else if (r->done != NULL)
        r->done(r->arg, r->rc, r->why);
    free(r);
}

/* ---- on the Raft thread ---- */

static void end(struct request *r, int rc)
{
    r->rc = rc;
    if (rc != 0 && r->why[0] == '\0')
        snprintf(r->why, sizeof r->why, "%s", rc == DFS_ESTALE ? "this master is not the leader" : dfs_err_text(rc));
    r->msg.run = on_ended;
    loop_post(r->raft->loop, &r->msg);
}

static void on_proposal(struct loop_msg *msg)
{
    struct request *r = CONTAINER_OF(msg, struct request, msg);

    STAILQ_INSERT_TAIL(&r->raft->incoming, r, next);
}

static void on_reconfig(struct loop_msg *msg)
{
    struct request *r = CONTAINER_OF(msg, struct request, msg);

    r->rc = DFS_EAGAIN;
    if (r->raft->reconfig == NULL) {
        r->raft->reconfig = r;
        return;
    }
    snprintf(r->why, sizeof r->why, "another membership change is in progress: try again");
    end(r, DFS_EBUSY);
}

static void on_superseded(struct loop_msg *msg)
{
    struct request *r = CONTAINER_OF(msg, struct request, msg);
    struct node *n = &r->raft->node;

    /* It may have found the new Raft cluster by now. */
    if (node_has_log(n) && strcmp(r->entry.ids.cluster_id, n->consensus.state.ids.cluster_id) == 0)
        node_halt(n, NODE_SUPERSEDED,
                  "a volume server belongs to a cluster that was recovered from this master's cluster: this master assigns no ids, "
                  "and joins that cluster when it reaches one of its masters (-master.peers).  If those are permanently lost too, "
                  "start this master once with -recover");
    free(r);
}

static void on_observations(struct loop_msg *msg)
{
    struct request *r = CONTAINER_OF(msg, struct request, msg);

    r->raft->node.observed = r->observations;
    free(r);
}

static void on_applied(struct node *n, struct bytes entries, bool from_scratch)
{
    struct raft_cluster *g = CONTAINER_OF(n, struct raft_cluster, node);

    if (from_scratch)
        codec_release(&g->entries);
    codec_append(&g->entries, entries);
    g->from_scratch |= from_scratch;
    g->has_update = true;
}

/* Whether it still serves in the same epoch as when the view was last built. */
static bool still_serves(const struct raft_cluster *g)
{
    return g->leader_epoch % 2 == 1 && node_leads(&g->node) && g->node.raftlog.term == g->status_report.view.term;
}

static void propose_incoming(struct raft_cluster *g)
{
    for (struct request *r = STAILQ_FIRST(&g->incoming); r != NULL; r = STAILQ_NEXT(r, next)) {
        r->rc = r->leader_epoch == g->leader_epoch && still_serves(g) ? node_disk_trouble(&g->node, r->why) : DFS_ESTALE;
        if (r->rc == 0)
            r->rc = consensus_propose(&g->node.consensus, &r->entry);
        r->index = raftlog_last(&g->node.raftlog);
    }
    STAILQ_CONCAT(&g->proposed, &g->incoming);
}

static void end_requests(struct raft_cluster *g)
{
    struct request *r;

    while ((r = STAILQ_FIRST(&g->proposed)) != NULL) {
        int rc = r->leader_epoch != g->leader_epoch ? DFS_ESTALE : r->rc;

        if (rc == 0 && r->index > g->node.consensus.applied) {
            rc = node_disk_trouble(&g->node, r->why);
            if (rc == 0)
                break;
        }
        STAILQ_REMOVE_HEAD(&g->proposed, next);
        end(r, rc);
    }
    if (g->reconfig != NULL && g->reconfig->rc != DFS_EAGAIN) {
        end(g->reconfig, g->reconfig->rc);
        g->reconfig = NULL;
    }
}

/* The transfer that the leader decides on itself needs no memory, the lack of which may be its fault. */
static void change_members(struct raft_cluster *g)
{
    struct node *n = &g->node;
    char why[RAFT_TEXT_MAX];

    if (g->reconfig == NULL && !g->is_handing_over)
        g->is_handing_over = hand_over_step(n, &g->hand_over);
    if (g->is_handing_over)
        g->is_handing_over = reconfig_execute(n, &g->hand_over, why) == DFS_EAGAIN;
    else if (g->reconfig == NULL)
        reconfig_step(n);
    else if (g->reconfig->rc == DFS_EAGAIN)
        g->reconfig->rc = reconfig_execute(n, &g->reconfig->reconfig, g->reconfig->why);
}

static void act(struct raft_cluster *g)
{
    struct node *n = &g->node;

    n->leaving = g->leaving;
    n->expects_masters = g->expects_masters;
    n->options.min_replicas = g->min_replicas_option;
    n->options.leader_preference = g->leader_preference;
    n->volumes = g->volumes;
    if (atomic_exchange(&g->out_of_memory, false))
        node_halt_for_memory(n);
    node_set_time(n);
    bootstrap_step(n);
    feature_step_take(n);
    propose_incoming(g);
    change_members(g);
    check_rounds_step(n, max_u64(g->check_wanted_ms, n->succession.check_ms));
}

/* NULL if nothing has changed, or if out of memory, in which case a later step tries again. */
static struct update *make_update(struct raft_cluster *g)
{
    struct update *update;

    if (is_abandoned(g, g->leader_epoch)) { /* if it still leads, then in a new epoch */
        g->leader_epoch++;
        g->has_update = true;
    }
    g->leader_epoch += g->leader_epoch % 2 == 1 && !still_serves(g);
    if (g->leader_epoch % 2 == 0)
        g->inherited = raftlog_last(&g->node.raftlog);
    g->leader_epoch += g->leader_epoch % 2 == 0 && node_leads(&g->node);
    g->has_update |= status_report_update_view(&g->node, &g->status_report);
    update = g->has_update ? malloc(sizeof *update) : NULL;
    if (update == NULL)
        return NULL;
    *update = (struct update){{.run = on_update}, g, g->entries, g->from_scratch, g->status_report.view, g->inherited};
    update->view.leader_epoch = still_serves(g) ? g->leader_epoch : 0;
    g->entries = (struct codec){0};
    g->from_scratch = g->has_update = false;
    return update;
}

static void after_step(void *arg)
{
    struct raft_cluster *g = arg;
    struct update *update;

    act(g);
    node_step(&g->node);
    allowlist_vote_step(&g->node);
    update = make_update(g);
    g->confirmed_leader_epoch = g->leader_epoch;
    g->confirmed_ms = still_serves(g) ? node_confirmed_ms(&g->node) : 0;
    g->steps++;
    if (update != NULL)
        loop_post(g->loop, &update->msg);
    if (!g->has_update)
        end_requests(g);
    status_report_send(&g->node, &g->status_report);
}

static void on_tick(void *arg)
{
    struct raft_cluster *g = arg;
    struct node *n = &g->node;

    node_set_time(n);
    if (node_runs(n))
        consensus_tick(&n->consensus);
    clock_vote_step(n);
    loop_timer_set(&g->tick, n->peers.listener != NULL ? min_u64(n->options.election_timeout_ms / 10, TICK_MS_MAX) : NODE_RETRY_MS);
}

/* ---- calls ---- */

static int post(struct raft_cluster *g, struct request model, void (*run)(struct loop_msg *msg))
{
    struct request *r;

    if (g->stopped)
        return DFS_ECANCELLED;
    r = malloc(sizeof *r);
    if (r == NULL)
        return DFS_ENOMEM;
    *r = model;
    r->raft = g;
    r->leader_epoch = g->view.leader_epoch;
    r->msg.run = run;
    loop_post(g->log_loop, &r->msg);
    return 0;
}

int raft_cluster_propose(struct raft_cluster *g, const struct entry *e, raft_done_fn *done, void *arg)
{
    CHECK(e->op != ENTRY_IMPORT && e->op != ENTRY_FEATURE && e->op != ENTRY_JOURNALS_HEADER && e->op != ENTRY_JOURNAL_REGISTER);
    return post(g, (struct request){.entry = *e, .done = done, .arg = arg}, on_proposal);
}

static int post_reconfig(struct raft_cluster *g, enum reconfig_kind kind, const char *address, raft_done_fn *done, void *arg)
{
    struct request r = {.reconfig = {.kind = kind}, .done = done, .arg = arg};

    snprintf(r.reconfig.address, sizeof r.reconfig.address, "%s", address);
    return post(g, r, on_reconfig);
}

int raft_cluster_transfer(struct raft_cluster *g, const char *address, raft_done_fn *done, void *arg)
{
    return post_reconfig(g, RECONFIG_TRANSFER, address, done, arg);
}

int raft_cluster_remove(struct raft_cluster *g, const char *address, raft_done_fn *done, void *arg)
{
    return post_reconfig(g, RECONFIG_REMOVE, address, done, arg);
}

int raft_cluster_add(struct raft_cluster *g, const char *address, raft_done_fn *done, void *arg)
{
    return post_reconfig(g, RECONFIG_ADD, address, done, arg);
}

void raft_cluster_superseded(struct raft_cluster *g)
{
    if (post(g, (struct request){.entry.ids = g->fsm.ids}, on_superseded) == DFS_ENOMEM)
        run_out_of_memory(g);
}

void raft_cluster_watch_sets(struct raft_cluster *g, set_watch_fn *fn, shard_watch_fn *shard_fn, void *arg)
{
    g->fsm.sets.watch = fn;
    g->fsm.shards.watch = shard_fn;
    g->fsm.sets.watch_arg = g->fsm.shards.watch_arg = arg;
}

/* The step that follows does the work. */
static void on_nudge(struct loop_msg *msg)
{
    free(CONTAINER_OF(msg, struct request, msg));
}

/* If this fails, the next tick causes the step. */
static void nudge(struct raft_cluster *g)
{
    (void)post(g, (struct request){0}, on_nudge);
}

void raft_cluster_listen(struct raft_cluster *g)
{
    if (!atomic_exchange(&g->expects_masters, true))
        nudge(g);
}

void raft_cluster_set_min_replicas_option(struct raft_cluster *g, uint8_t option)
{
    if (atomic_exchange(&g->min_replicas_option, option) != option)
        nudge(g);
}

void raft_cluster_set_leader_preference(struct raft_cluster *g, enum leader_preference preference)
{
    g->leader_preference = (uint8_t)preference;
}

void raft_cluster_want_check(struct raft_cluster *g, uint64_t since_ms)
{
    if (since_ms <= g->check_wanted_ms)
        return;
    g->check_wanted_ms = since_ms;
    nudge(g);
}

int raft_cluster_observe(struct raft_cluster *g, const struct raft_observations *o)
{
    return post(g, (struct request){.observations = *o}, on_observations);
}

bool raft_cluster_is_confirmed(const struct raft_cluster *g)
{
    uint64_t confirmed_ms = g->confirmed_ms;

    return confirmed_ms != 0 && g->confirmed_leader_epoch == g->view.leader_epoch && g->view.applied_index >= g->view_inherited &&
           clock_mono_ms() < confirmed_ms + RAFT_CONFIRMED_MS;
}

void raft_cluster_leaving(struct raft_cluster *g)
{
    g->leaving = true;
}

void raft_cluster_set_volume_count(struct raft_cluster *g, uint64_t volumes)
{
    g->volumes = volumes;
}

const struct raft_view *raft_view(const struct raft_cluster *g)
{
    return &g->view;
}

const struct fsm *raft_cluster_fsm(const struct raft_cluster *g)
{
    return &g->fsm;
}

/* ---- start and end ---- */

int raft_cluster_open(const struct raft_options *o, struct loop *loop, void (*on_change)(void *arg), void *arg,
                      struct raft_cluster **out)
{
    struct raft_cluster *g = calloc(1, sizeof *g);
    struct update *update = NULL;
    int rc = g != NULL ? loop_new("dfs-m-raft", &g->log_loop) : DFS_ENOMEM;

    if (rc != 0) {
        free(g);
        return rc;
    }
    g->loop = loop;
    g->on_change = on_change;
    g->arg = arg;
    g->min_replicas_option = o->min_replicas;
    g->leader_preference = o->leader_preference;
    loop_timer_init(&g->watch, loop, on_watch, g);
    STAILQ_INIT(&g->incoming);
    STAILQ_INIT(&g->proposed);
    rc = node_init(&g->node, o, g->log_loop, on_applied);
    if (rc == 0)
        rc = bootstrap_open(&g->node);
    if (rc == 0) {
        if (g->node.peers.listener == NULL) /* nobody to ask: it leads before the first request comes */
            act(g);
        allowlist_vote_step(&g->node);
        update = make_update(g);
    }
    if (update == NULL) {
        raft_cluster_stop(g);
        raft_cluster_free(g);
        return rc != 0 ? rc : DFS_ENOMEM;
    }
    take_update(g, update);
    *out = g;
    return 0;
}

int raft_cluster_start(struct raft_cluster *g)
{
    int rc = loop_on_step(g->log_loop, after_step, g);

    g->node.phase_ms = loop_now_ms(g->log_loop);
    loop_timer_init(&g->tick, g->log_loop, on_tick, g);
    loop_timer_set(&g->tick, 0);
    return rc != 0 ? rc : loop_start(g->log_loop);
}

void raft_cluster_stop(struct raft_cluster *g)
{
    if (g == NULL || g->stopped)
        return;
    g->stopped = true;
    loop_stop(g->log_loop);
    loop_join(g->log_loop);
    node_release(&g->node);
    g->leader_epoch = UINT64_MAX;
    STAILQ_CONCAT(&g->proposed, &g->incoming);
    if (g->reconfig != NULL)
        g->reconfig->rc = DFS_ECANCELLED;
    end_requests(g);
    loop_run_posted(g->loop);
}

void raft_cluster_free(struct raft_cluster *g)
{
    if (g == NULL)
        return;
    CHECK(g->stopped);
    loop_timer_release(&g->tick);
    loop_timer_release(&g->watch);
    loop_free(g->log_loop);
    codec_release(&g->entries);
    fsm_release(&g->fsm);
    free(g);
}
