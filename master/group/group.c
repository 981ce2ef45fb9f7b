/* The two threads of the group, and the mail between them.  The master's loop posts requests; the log's loop posts, in this order,
 * what it has applied, its view, and the requests that have ended. */
#include "master/group/group.h"

#include <malloc.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "master/group/founding.h"
#include "master/group/leading.h"
#include "master/group/telling.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"

#define TICK_MS_MAX 100u

struct request {
    struct loop_msg msg;
    struct group *group;
    uint64_t reign; /* in which it was made */
    union {
        struct entry entry;
        struct order order;
    };
    uint64_t index; /* of the entry */
    group_done_fn *done;
    void *arg;
    int rc;
    char why[GROUP_TEXT_MAX];
    STAILQ_ENTRY(request) next;
};

struct news {
    struct loop_msg msg;
    struct group *group;
    struct codec entries;
    bool anew; /* the entries are for an empty state */
    struct group_view view;
    uint64_t inherited;
};

struct group {
    /* The master's loop. */
    struct loop *loop;
    void (*on_change)(void *arg);
    void *arg;
    struct group_view view;
    uint64_t view_inherited;
    struct agreed agreed;
    bool stopped;

    /* Set by either, read by the log's loop at each step. */
    atomic_bool leaving, out_of_memory, wants_sets;
    _Atomic uint64_t volumes;
    struct loop_msg nudge; /* posted once */

    /* Set by the log's loop at each step, in this order. */
    _Atomic uint64_t confirmed_reign, confirmed_ms;

    /* The log's loop. */
    struct loop *log_loop;
    struct loop_timer tick;
    struct node node;
    struct telling telling;
    struct codec entries; /* applied, and not yet posted */
    bool anew, has_news;
    /* Counts the times that this master has begun and ceased to serve, so it is odd while it does.  A term would not do: a leader
     * whose heir does not take over serves twice in one. */
    uint64_t reign;
    uint64_t inherited; /* the last entry before that reign; after a hand-over that failed it may not be applied yet */
    STAILQ_HEAD(, request) incoming, proposed;
    struct request *order;
};

/* ---- on the master's loop ---- */

static void take_news(struct group *g, struct news *news)
{
    struct agreed_sets watched = g->agreed.sets;

    if (news->anew)
        agreed_release(&g->agreed);
    if (news->entries.rc != 0 || agreed_apply_bytes(&g->agreed, codec_written(&news->entries)) != 0)
        g->out_of_memory = true;
    group_watch_sets(g, watched.watch, watched.watch_arg);
    if (news->anew && watched.watch != NULL)
        watched.watch(watched.watch_arg, NULL, NULL);
    g->view = news->view;
    g->view_inherited = news->inherited;
    if (g->out_of_memory)
        g->view = (struct group_view){.role = GROUP_HALTED, .trouble = NODE_NO_MEMORY_TEXT};
    codec_release(&news->entries);
    if (news->anew) /* a snapshot was read, by a thread whose freed memory no other one would use */
        malloc_trim(0);
    free(news);
}

static void on_news(struct loop_msg *msg)
{
    struct news *news = CONTAINER_OF(msg, struct news, msg);
    struct group *g = news->group;

    take_news(g, news);
    if (!g->stopped)
        g->on_change(g->arg);
}

static void on_ended(struct loop_msg *msg)
{
    struct request *r = CONTAINER_OF(msg, struct request, msg);

    if (r->done != NULL && r->group->stopped)
        r->done(r->arg, DFS_ECANCELLED, "the master is stopping");
    else if (r->done != NULL && r->group->out_of_memory)
        r->done(r->arg, DFS_ESTALE, NODE_NO_MEMORY_TEXT);
    else if (r->done != NULL)
        r->done(r->arg, r->rc, r->why);
    free(r);
}

/* ---- on the log's loop ---- */

static void end(struct request *r, int rc)
{
    r->rc = rc;
    if (rc != 0 && r->why[0] == '\0')
        snprintf(r->why, sizeof r->why, "%s", rc == DFS_ESTALE ? "this master does not lead" : dfs_err_text(rc));
    r->msg.run = on_ended;
    loop_post(r->group->loop, &r->msg);
}

static void on_proposal(struct loop_msg *msg)
{
    struct request *r = CONTAINER_OF(msg, struct request, msg);

    STAILQ_INSERT_TAIL(&r->group->incoming, r, next);
}

static void on_order(struct loop_msg *msg)
{
    struct request *r = CONTAINER_OF(msg, struct request, msg);

    r->rc = DFS_EAGAIN;
    if (r->group->order == NULL) {
        r->group->order = r;
        return;
    }
    snprintf(r->why, sizeof r->why, "another change of the group is under way: try again");
    end(r, DFS_EBUSY);
}

static void on_superseded(struct loop_msg *msg)
{
    struct request *r = CONTAINER_OF(msg, struct request, msg);
    struct node *n = &r->group->node;

    /* It may have found the new group by now. */
    if (node_has_log(n) && strcmp(r->entry.ids.cluster_id, n->consensus.state.ids.cluster_id) == 0)
        node_halt(n, NODE_SUPERSEDED, "a volume server belongs to a cluster that was recovered from this master's: this one hands "
                                      "out nothing, and joins that cluster when it reaches one of its masters (-master.peers).  "
                                      "If those are lost for good, too, start this one once with -recover");
    free(r);
}

static void on_applied(struct node *n, struct bytes entries, bool anew)
{
    struct group *g = CONTAINER_OF(n, struct group, node);

    if (anew)
        codec_release(&g->entries);
    codec_append(&g->entries, entries);
    g->anew |= anew;
    g->has_news = true;
}

/* Whether it serves as it did when the view was last made. */
static bool reigns(const struct group *g)
{
    return g->reign % 2 == 1 && node_leads(&g->node) && g->node.journal.term == g->telling.view.term;
}

static void propose_incoming(struct group *g)
{
    for (struct request *r = STAILQ_FIRST(&g->incoming); r != NULL; r = STAILQ_NEXT(r, next)) {
        r->rc = r->reign == g->reign && reigns(g) ? node_disk_trouble(&g->node, r->why) : DFS_ESTALE;
        if (r->rc == 0)
            r->rc = node_propose(&g->node, &r->entry);
        r->index = journal_last(&g->node.journal);
    }
    STAILQ_CONCAT(&g->proposed, &g->incoming);
}

static void end_requests(struct group *g)
{
    struct request *r;

    while ((r = STAILQ_FIRST(&g->proposed)) != NULL) {
        int rc = r->reign != g->reign ? DFS_ESTALE : r->rc;

        if (rc == 0 && r->index > g->node.consensus.applied) {
            rc = node_disk_trouble(&g->node, r->why);
            if (rc == 0)
                break;
        }
        STAILQ_REMOVE_HEAD(&g->proposed, next);
        end(r, rc);
    }
    if (g->order != NULL && g->order->rc != DFS_EAGAIN) {
        end(g->order, g->order->rc);
        g->order = NULL;
    }
}

static void act(struct group *g)
{
    struct node *n = &g->node;

    n->leaving = g->leaving;
    n->wants_sets = g->wants_sets;
    n->volumes = g->volumes;
    if (g->out_of_memory)
        node_halt(n, NODE_HALTED, NODE_NO_MEMORY_TEXT);
    consensus_set_time(&n->consensus, loop_now_ms(n->loop));
    founding_step(n);
    propose_incoming(g);
    if (g->order == NULL)
        leading_step(n);
    else if (g->order->rc == DFS_EAGAIN)
        g->order->rc = leading_obey(n, &g->order->order, g->order->why);
}

/* NULL when there is none, or no memory: it is made at a later step then. */
static struct news *make_news(struct group *g)
{
    struct news *news;

    g->reign += g->reign % 2 == 1 && !reigns(g);
    if (g->reign % 2 == 0)
        g->inherited = journal_last(&g->node.journal);
    g->reign += g->reign % 2 == 0 && node_leads(&g->node);
    g->has_news |= telling_view(&g->node, &g->telling);
    news = g->has_news ? malloc(sizeof *news) : NULL;
    if (news == NULL)
        return NULL;
    *news = (struct news){{.run = on_news}, g, g->entries, g->anew, g->telling.view, g->inherited};
    news->view.reign = reigns(g) ? g->reign : 0;
    g->entries = (struct codec){0};
    g->anew = g->has_news = false;
    return news;
}

static void after_step(void *arg)
{
    struct group *g = arg;
    struct news *news;

    act(g);
    node_step(&g->node);
    news = make_news(g);
    g->confirmed_reign = g->reign;
    g->confirmed_ms = reigns(g) ? node_confirmed_ms(&g->node) : 0;
    if (news != NULL)
        loop_post(g->loop, &news->msg);
    if (!g->has_news)
        end_requests(g);
    telling_peers(&g->node, &g->telling);
}

static void on_tick(void *arg)
{
    struct group *g = arg;
    struct node *n = &g->node;

    consensus_set_time(&n->consensus, loop_now_ms(n->loop));
    if (node_runs(n))
        consensus_tick(&n->consensus);
    loop_timer_set(&g->tick, n->peers.listener != NULL ? min_u64(n->options.election_timeout_ms / 10, TICK_MS_MAX) : NODE_RETRY_MS);
}

/* ---- calls ---- */

static int post(struct group *g, struct request model, void (*run)(struct loop_msg *msg))
{
    struct request *r;

    if (g->stopped)
        return DFS_ECANCELLED;
    r = malloc(sizeof *r);
    if (r == NULL)
        return DFS_ENOMEM;
    *r = model;
    r->group = g;
    r->reign = g->view.reign;
    r->msg.run = run;
    loop_post(g->log_loop, &r->msg);
    return 0;
}

int group_propose(struct group *g, const struct entry *e, group_done_fn *done, void *arg)
{
    CHECK(e->op != ENTRY_IMPORT && e->op != ENTRY_LEVEL && (e->op < ENTRY_SETS || g->agreed.level >= LEVEL_SETS));
    return post(g, (struct request){.entry = *e, .done = done, .arg = arg}, on_proposal);
}

static int post_order(struct group *g, enum order_kind kind, const char *address, group_done_fn *done, void *arg)
{
    struct request r = {.order = {.kind = kind}, .done = done, .arg = arg};

    snprintf(r.order.address, sizeof r.order.address, "%s", address);
    return post(g, r, on_order);
}

int group_transfer(struct group *g, const char *address, group_done_fn *done, void *arg)
{
    return post_order(g, ORDER_TRANSFER, address, done, arg);
}

int group_remove(struct group *g, const char *address, group_done_fn *done, void *arg)
{
    return post_order(g, ORDER_REMOVE, address, done, arg);
}

int group_add(struct group *g, const char *address, group_done_fn *done, void *arg)
{
    return post_order(g, ORDER_ADD, address, done, arg);
}

void group_superseded(struct group *g)
{
    if (post(g, (struct request){.entry.ids = g->agreed.ids}, on_superseded) == DFS_ENOMEM)
        g->out_of_memory = true;
}

void group_watch_sets(struct group *g, set_watch_fn *fn, void *arg)
{
    g->agreed.sets.watch = fn;
    g->agreed.sets.watch_arg = arg;
}

/* The step that follows does the work. */
static void on_nudge(struct loop_msg *msg)
{
    (void)msg;
}

void group_want_sets(struct group *g)
{
    if (g->stopped || atomic_exchange(&g->wants_sets, true))
        return;
    g->nudge.run = on_nudge;
    loop_post(g->log_loop, &g->nudge);
}

bool group_is_confirmed(const struct group *g)
{
    uint64_t confirmed_ms = g->confirmed_ms;

    return confirmed_ms != 0 && g->confirmed_reign == g->view.reign && g->view.applied_index >= g->view_inherited &&
           clock_mono_ms() < confirmed_ms + GROUP_CONFIRMED_MS;
}

void group_leaving(struct group *g)
{
    g->leaving = true;
}

void group_set_volume_count(struct group *g, uint64_t volumes)
{
    g->volumes = volumes;
}

const struct group_view *group_view(const struct group *g)
{
    return &g->view;
}

const struct agreed *group_agreed(const struct group *g)
{
    return &g->agreed;
}

/* ---- start and end ---- */

int group_open(const struct group_options *o, struct loop *loop, void (*on_change)(void *arg), void *arg, struct group **out)
{
    struct group *g = calloc(1, sizeof *g);
    struct news *news = NULL;
    int rc = g != NULL ? loop_new("dfs-m-raft", &g->log_loop) : DFS_ENOMEM;

    if (rc != 0) {
        free(g);
        return rc;
    }
    g->loop = loop;
    g->on_change = on_change;
    g->arg = arg;
    STAILQ_INIT(&g->incoming);
    STAILQ_INIT(&g->proposed);
    rc = node_init(&g->node, o, g->log_loop, on_applied);
    if (rc == 0)
        rc = founding_open(&g->node);
    if (rc == 0) {
        if (g->node.peers.listener == NULL) /* nobody to ask: it leads before the first request comes */
            act(g);
        news = make_news(g);
    }
    if (news == NULL) {
        group_stop(g);
        group_free(g);
        return rc != 0 ? rc : DFS_ENOMEM;
    }
    take_news(g, news);
    *out = g;
    return 0;
}

int group_start(struct group *g)
{
    int rc = loop_on_step(g->log_loop, after_step, g);

    g->node.phase_ms = loop_now_ms(g->log_loop);
    loop_timer_init(&g->tick, g->log_loop, on_tick, g);
    loop_timer_set(&g->tick, 0);
    return rc != 0 ? rc : loop_start(g->log_loop);
}

void group_stop(struct group *g)
{
    if (g == NULL || g->stopped)
        return;
    g->stopped = true;
    loop_stop(g->log_loop);
    loop_join(g->log_loop);
    node_release(&g->node);
    g->reign = UINT64_MAX;
    STAILQ_CONCAT(&g->proposed, &g->incoming);
    if (g->order != NULL)
        g->order->rc = DFS_ECANCELLED;
    end_requests(g);
    loop_run_posted(g->loop);
}

void group_free(struct group *g)
{
    if (g == NULL)
        return;
    CHECK(g->stopped);
    loop_timer_release(&g->tick);
    loop_free(g->log_loop);
    codec_release(&g->entries);
    agreed_release(&g->agreed);
    free(g);
}
