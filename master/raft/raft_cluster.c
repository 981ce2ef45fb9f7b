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

static bool is_abandoned(const struct raft_cluster *cluster, uint64_t leader_epoch)
{
    return leader_epoch != 0 && leader_epoch == cluster->abandoned_epoch;
}

static void show_no_leader(struct raft_view *v)
{
    v->role = MASTER_FOLLOWER;
    v->leader_epoch = v->acquitted_ms = v->check_round_ms = 0;
    v->is_accused = false;
    v->leader[0] = '\0';
    v->since_s = clock_wall_s();
    snprintf(v->trouble, sizeof v->trouble, "%s", SILENT_THREAD_TEXT);
}

/* The others replace a leader whose Raft thread hangs, and only that thread could learn of it.  The silence is counted in ticks,
 * so a pause of the whole process adds nothing. */
static void on_watch(void *arg)
{
    struct raft_cluster *cluster = arg;
    uint64_t steps = cluster->steps;

    if (cluster->stopped || cluster->view.role != MASTER_LEADER || cluster->view.member_count == 1)
        return;
    cluster->silent_ms = steps == cluster->watched_steps ? cluster->silent_ms + WATCH_MS : 0;
    cluster->watched_steps = steps;
    if (cluster->silent_ms < cluster->view.check_limit_ms) {
        loop_timer_set(&cluster->watch, WATCH_MS);
        return;
    }
    log_error("%s", SILENT_THREAD_TEXT);
    cluster->abandoned_epoch = cluster->view.leader_epoch;
    show_no_leader(&cluster->view);
    cluster->on_change(cluster->arg);
}

static void run_out_of_memory(struct raft_cluster *cluster)
{
    cluster->is_incomplete = true;
    cluster->out_of_memory = true;
}

static void take_update(struct raft_cluster *cluster, struct update *update)
{
    struct fsm_sets watched = cluster->fsm.sets;
    shard_watch_fn *shard_watch = cluster->fsm.shards.watch;

    if (update->from_scratch) {
        fsm_release(&cluster->fsm);
        cluster->is_incomplete = false;
    }
    if (!cluster->is_incomplete &&
        (update->entries.rc != 0 || fsm_apply_bytes(&cluster->fsm, codec_written(&update->entries)) != 0))
        run_out_of_memory(cluster);
    raft_cluster_watch_sets(cluster, watched.watch, shard_watch, watched.watch_arg);
    if (update->from_scratch && watched.watch != NULL)
        watched.watch(watched.watch_arg, NULL, NULL);
    cluster->view = update->view;
    cluster->view_inherited = update->inherited;
    if (is_abandoned(cluster, cluster->view.leader_epoch))
        show_no_leader(&cluster->view);
    if (cluster->is_incomplete)
        cluster->view = (struct raft_view){.role = MASTER_HALTED, .trouble = NODE_NO_MEMORY_TEXT};
    if (cluster->is_incomplete && update->view.role == MASTER_HALTED) /* it may not be able to reload */
        memcpy(cluster->view.trouble, update->view.trouble, sizeof cluster->view.trouble);
    codec_release(&update->entries);
    if (update->from_scratch) /* a snapshot was read, by a thread whose freed memory no other one would use */
        malloc_trim(0);
    free(update);
}

static void on_update(struct loop_msg *msg)
{
    struct update *update = CONTAINER_OF(msg, struct update, msg);
    struct raft_cluster *cluster = update->raft;

    take_update(cluster, update);
    if (cluster->stopped)
        return;
    if (cluster->view.role == MASTER_LEADER && !loop_timer_pending(&cluster->watch))
        loop_timer_set(&cluster->watch, WATCH_MS);
    cluster->on_change(cluster->arg);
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
    struct raft_cluster *cluster = CONTAINER_OF(n, struct raft_cluster, node);

    if (from_scratch)
        codec_release(&cluster->entries);
    codec_append(&cluster->entries, entries);
    cluster->from_scratch |= from_scratch;
    cluster->has_update = true;
}

/* Whether it still serves in the same epoch as when the view was last built. */
static bool still_serves(const struct raft_cluster *cluster)
{
    return cluster->leader_epoch % 2 == 1 && node_leads(&cluster->node) &&
           cluster->node.raftlog.term == cluster->status_report.view.term;
}

static void propose_incoming(struct raft_cluster *cluster)
{
    for (struct request *r = STAILQ_FIRST(&cluster->incoming); r != NULL; r = STAILQ_NEXT(r, next)) {
        r->rc = r->leader_epoch == cluster->leader_epoch && still_serves(cluster) ? node_disk_trouble(&cluster->node, r->why)
                                                                                  : DFS_ESTALE;
        if (r->rc == 0)
            r->rc = consensus_propose(&cluster->node.consensus, &r->entry);
        r->index = raftlog_last(&cluster->node.raftlog);
    }
    STAILQ_CONCAT(&cluster->proposed, &cluster->incoming);
}

static void end_requests(struct raft_cluster *cluster)
{
    struct request *r;

    while ((r = STAILQ_FIRST(&cluster->proposed)) != NULL) {
        int rc = r->leader_epoch != cluster->leader_epoch ? DFS_ESTALE : r->rc;

        if (rc == 0 && r->index > cluster->node.consensus.applied) {
            rc = node_disk_trouble(&cluster->node, r->why);
            if (rc == 0)
                break;
        }
        STAILQ_REMOVE_HEAD(&cluster->proposed, next);
        end(r, rc);
    }
    if (cluster->reconfig != NULL && cluster->reconfig->rc != DFS_EAGAIN) {
        end(cluster->reconfig, cluster->reconfig->rc);
        cluster->reconfig = NULL;
    }
}

/* The transfer that the leader decides on itself needs no memory, the lack of which may be its fault. */
static void change_members(struct raft_cluster *cluster)
{
    struct node *n = &cluster->node;
    char why[RAFT_TEXT_MAX];

    if (cluster->reconfig == NULL && !cluster->is_handing_over)
        cluster->is_handing_over = hand_over_step(n, &cluster->hand_over);
    if (cluster->is_handing_over)
        cluster->is_handing_over = reconfig_execute(n, &cluster->hand_over, why) == DFS_EAGAIN;
    else if (cluster->reconfig == NULL)
        reconfig_step(n);
    else if (cluster->reconfig->rc == DFS_EAGAIN)
        cluster->reconfig->rc = reconfig_execute(n, &cluster->reconfig->reconfig, cluster->reconfig->why);
}

static void act(struct raft_cluster *cluster)
{
    struct node *n = &cluster->node;

    n->leaving = cluster->leaving;
    n->expects_masters = cluster->expects_masters;
    n->options.min_replicas = cluster->min_replicas_option;
    n->options.leader_preference = cluster->leader_preference;
    n->volumes = cluster->volumes;
    if (atomic_exchange(&cluster->out_of_memory, false))
        node_halt_for_memory(n);
    node_set_time(n);
    bootstrap_step(n);
    feature_step_take(n);
    propose_incoming(cluster);
    change_members(cluster);
    check_rounds_step(n, max_u64(cluster->check_wanted_ms, n->succession.check_ms));
}

/* NULL if nothing has changed, or if out of memory, in which case a later step tries again. */
static struct update *make_update(struct raft_cluster *cluster)
{
    struct update *update;

    if (is_abandoned(cluster, cluster->leader_epoch)) { /* if it still leads, then in a new epoch */
        cluster->leader_epoch++;
        cluster->has_update = true;
    }
    cluster->leader_epoch += cluster->leader_epoch % 2 == 1 && !still_serves(cluster);
    if (cluster->leader_epoch % 2 == 0)
        cluster->inherited = raftlog_last(&cluster->node.raftlog);
    cluster->leader_epoch += cluster->leader_epoch % 2 == 0 && node_leads(&cluster->node);
    cluster->has_update |= status_report_update_view(&cluster->node, &cluster->status_report);
    update = cluster->has_update ? malloc(sizeof *update) : NULL;
    if (update == NULL)
        return NULL;
    *update = (struct update){{.run = on_update},          cluster,           cluster->entries, cluster->from_scratch,
                              cluster->status_report.view, cluster->inherited};
    update->view.leader_epoch = still_serves(cluster) ? cluster->leader_epoch : 0;
    cluster->entries = (struct codec){0};
    cluster->from_scratch = cluster->has_update = false;
    return update;
}

static void after_step(void *arg)
{
    struct raft_cluster *cluster = arg;
    struct update *update;

    act(cluster);
    node_step(&cluster->node);
    allowlist_vote_step(&cluster->node);
    update = make_update(cluster);
    cluster->confirmed_leader_epoch = cluster->leader_epoch;
    cluster->confirmed_ms = still_serves(cluster) ? node_confirmed_ms(&cluster->node) : 0;
    cluster->steps++;
    if (update != NULL)
        loop_post(cluster->loop, &update->msg);
    if (!cluster->has_update)
        end_requests(cluster);
    status_report_send(&cluster->node, &cluster->status_report);
}

static void on_tick(void *arg)
{
    struct raft_cluster *cluster = arg;
    struct node *n = &cluster->node;

    node_set_time(n);
    if (node_runs(n))
        consensus_tick(&n->consensus);
    clock_vote_step(n);
    loop_timer_set(&cluster->tick,
                   n->peers.listener != NULL ? min_u64(n->options.election_timeout_ms / 10, TICK_MS_MAX) : NODE_RETRY_MS);
}

/* ---- calls ---- */

static int post(struct raft_cluster *cluster, struct request model, void (*run)(struct loop_msg *msg))
{
    struct request *r;

    if (cluster->stopped)
        return DFS_ECANCELLED;
    r = malloc(sizeof *r);
    if (r == NULL)
        return DFS_ENOMEM;
    *r = model;
    r->raft = cluster;
    r->leader_epoch = cluster->view.leader_epoch;
    r->msg.run = run;
    loop_post(cluster->log_loop, &r->msg);
    return 0;
}

int raft_cluster_propose(struct raft_cluster *cluster, const struct entry *e, raft_done_fn *done, void *arg)
{
    CHECK(e->op != ENTRY_IMPORT && e->op != ENTRY_FEATURE && e->op != ENTRY_JOURNALS_HEADER && e->op != ENTRY_JOURNAL_REGISTER);
    return post(cluster, (struct request){.entry = *e, .done = done, .arg = arg}, on_proposal);
}

static int post_reconfig(struct raft_cluster *cluster, enum reconfig_kind kind, const char *address, raft_done_fn *done, void *arg)
{
    struct request r = {.reconfig = {.kind = kind}, .done = done, .arg = arg};

    snprintf(r.reconfig.address, sizeof r.reconfig.address, "%s", address);
    return post(cluster, r, on_reconfig);
}

int raft_cluster_transfer(struct raft_cluster *cluster, const char *address, raft_done_fn *done, void *arg)
{
    return post_reconfig(cluster, RECONFIG_TRANSFER, address, done, arg);
}

int raft_cluster_remove(struct raft_cluster *cluster, const char *address, raft_done_fn *done, void *arg)
{
    return post_reconfig(cluster, RECONFIG_REMOVE, address, done, arg);
}

int raft_cluster_add(struct raft_cluster *cluster, const char *address, raft_done_fn *done, void *arg)
{
    return post_reconfig(cluster, RECONFIG_ADD, address, done, arg);
}

void raft_cluster_superseded(struct raft_cluster *cluster)
{
    if (post(cluster, (struct request){.entry.ids = cluster->fsm.ids}, on_superseded) == DFS_ENOMEM)
        run_out_of_memory(cluster);
}

void raft_cluster_watch_sets(struct raft_cluster *cluster, set_watch_fn *fn, shard_watch_fn *shard_fn, void *arg)
{
    cluster->fsm.sets.watch = fn;
    cluster->fsm.shards.watch = shard_fn;
    cluster->fsm.sets.watch_arg = cluster->fsm.shards.watch_arg = arg;
}

/* The step that follows does the work. */
static void on_nudge(struct loop_msg *msg)
{
    free(CONTAINER_OF(msg, struct request, msg));
}

/* If this fails, the next tick causes the step. */
static void nudge(struct raft_cluster *cluster)
{
    (void)post(cluster, (struct request){0}, on_nudge);
}

void raft_cluster_listen(struct raft_cluster *cluster)
{
    if (!atomic_exchange(&cluster->expects_masters, true))
        nudge(cluster);
}

void raft_cluster_set_min_replicas_option(struct raft_cluster *cluster, uint8_t option)
{
    if (atomic_exchange(&cluster->min_replicas_option, option) != option)
        nudge(cluster);
}

void raft_cluster_set_leader_preference(struct raft_cluster *cluster, enum leader_preference preference)
{
    cluster->leader_preference = (uint8_t)preference;
}

void raft_cluster_want_check(struct raft_cluster *cluster, uint64_t since_ms)
{
    if (since_ms <= cluster->check_wanted_ms)
        return;
    cluster->check_wanted_ms = since_ms;
    nudge(cluster);
}

int raft_cluster_observe(struct raft_cluster *cluster, const struct raft_observations *o)
{
    return post(cluster, (struct request){.observations = *o}, on_observations);
}

bool raft_cluster_is_confirmed(const struct raft_cluster *cluster)
{
    uint64_t confirmed_ms = cluster->confirmed_ms;

    return confirmed_ms != 0 && cluster->confirmed_leader_epoch == cluster->view.leader_epoch &&
           cluster->view.applied_index >= cluster->view_inherited && clock_mono_ms() < confirmed_ms + RAFT_CONFIRMED_MS;
}

void raft_cluster_leaving(struct raft_cluster *cluster)
{
    cluster->leaving = true;
}

void raft_cluster_set_volume_count(struct raft_cluster *cluster, uint64_t volumes)
{
    cluster->volumes = volumes;
}

const struct raft_view *raft_view(const struct raft_cluster *cluster)
{
    return &cluster->view;
}

const struct fsm *raft_cluster_fsm(const struct raft_cluster *cluster)
{
    return &cluster->fsm;
}

/* ---- start and end ---- */

int raft_cluster_open(const struct raft_options *o, struct loop *loop, void (*on_change)(void *arg), void *arg,
                      struct raft_cluster **out)
{
    struct raft_cluster *cluster = calloc(1, sizeof *cluster);
    struct update *update = NULL;
    int rc = cluster != NULL ? loop_new("dfs-m-raft", &cluster->log_loop) : DFS_ENOMEM;

    if (rc != 0) {
        free(cluster);
        return rc;
    }
    cluster->loop = loop;
    cluster->on_change = on_change;
    cluster->arg = arg;
    cluster->min_replicas_option = o->min_replicas;
    cluster->leader_preference = o->leader_preference;
    loop_timer_init(&cluster->watch, loop, on_watch, cluster);
    STAILQ_INIT(&cluster->incoming);
    STAILQ_INIT(&cluster->proposed);
    rc = node_init(&cluster->node, o, cluster->log_loop, on_applied);
    if (rc == 0)
        rc = bootstrap_open(&cluster->node);
    if (rc == 0) {
        if (cluster->node.peers.listener == NULL) /* nobody to ask: it leads before the first request comes */
            act(cluster);
        allowlist_vote_step(&cluster->node);
        update = make_update(cluster);
    }
    if (update == NULL) {
        raft_cluster_stop(cluster);
        raft_cluster_free(cluster);
        return rc != 0 ? rc : DFS_ENOMEM;
    }
    take_update(cluster, update);
    *out = cluster;
    return 0;
}

int raft_cluster_start(struct raft_cluster *cluster)
{
    int rc = loop_on_step(cluster->log_loop, after_step, cluster);

    cluster->node.phase_ms = loop_now_ms(cluster->log_loop);
    loop_timer_init(&cluster->tick, cluster->log_loop, on_tick, cluster);
    loop_timer_set(&cluster->tick, 0);
    return rc != 0 ? rc : loop_start(cluster->log_loop);
}

void raft_cluster_stop(struct raft_cluster *cluster)
{
    if (cluster == NULL || cluster->stopped)
        return;
    cluster->stopped = true;
    loop_stop(cluster->log_loop);
    loop_join(cluster->log_loop);
    node_release(&cluster->node);
    cluster->leader_epoch = UINT64_MAX;
    STAILQ_CONCAT(&cluster->proposed, &cluster->incoming);
    if (cluster->reconfig != NULL)
        cluster->reconfig->rc = DFS_ECANCELLED;
    end_requests(cluster);
    loop_run_posted(cluster->loop);
}

void raft_cluster_free(struct raft_cluster *cluster)
{
    if (cluster == NULL)
        return;
    CHECK(cluster->stopped);
    loop_timer_release(&cluster->tick);
    loop_timer_release(&cluster->watch);
    loop_free(cluster->log_loop);
    codec_release(&cluster->entries);
    fsm_release(&cluster->fsm);
    free(cluster);
}
