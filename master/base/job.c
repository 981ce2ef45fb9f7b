/* The lists of running and queued jobs, and their scheduling. */
#include "master/base/job.h"

#include <string.h>

#include "master/topology/topology.h"
#include "master/topology/volume_layout.h"
#include "needle/check.h"
#include "needle/err.h"

/* ---- waiters ---- */

void job_wait(struct job *j, struct job_waiter *w)
{
    CHECK(j->state != JOB_IDLE && w->in == NULL);
    w->in = &j->waiters;
    TAILQ_INSERT_TAIL(w->in, w, entry);
}

void job_unwait(struct job_waiter *w)
{
    if (w->in != NULL)
        TAILQ_REMOVE(w->in, w, entry);
    w->in = NULL;
}

/* A callback may restart the job and wait for it again, or remove other waiters that are still to be called. */
static void call_waiters(struct job *j, int rc, const char *why)
{
    struct job_waiters now = TAILQ_HEAD_INITIALIZER(now);
    struct job_waiter *w;

    TAILQ_CONCAT(&now, &j->waiters, entry);
    TAILQ_FOREACH(w, &now, entry)
        w->in = &now;
    while ((w = TAILQ_FIRST(&now)) != NULL) {
        job_unwait(w);
        w->fn(w, rc, why);
    }
}

/* ---- scheduling ---- */

static uint32_t running(const struct jobs *js, const struct job_kind *kind)
{
    const struct job *j;
    uint32_t n = 0;

    TAILQ_FOREACH(j, &js->running, entry)
        n += j->kind == kind;
    return n;
}

static void run(struct job *j)
{
    j->state = JOB_RUNNING;
    j->since_s = loop_wall_s(j->jobs->loop);
    TAILQ_INSERT_TAIL(&j->jobs->running, j, entry);
}

static bool has_collection(const struct job *j, const char *collection)
{
    return j->kind->whole_collection && strcmp(j->collection, collection) == 0;
}

/* Whether a job of another kind holds the whole collection. */
static bool is_kept_out(const struct jobs *js, const struct job_kind *kind, const char *collection)
{
    const struct job *j;

    TAILQ_FOREACH(j, &js->running, entry)
        if (j->kind != kind && collection != NULL && has_collection(j, collection))
            return true;
    return false;
}

/* Starts one job per loop step, so that the stack does not grow and assigns get their turn. */
static void on_turn(void *arg)
{
    struct jobs *js = arg;
    struct job *j;

    TAILQ_FOREACH(j, &js->in_line, entry) {
        if (running(js, j->kind) >= j->kind->at_once || is_kept_out(js, j->kind, j->collection))
            continue;
        TAILQ_REMOVE(&js->in_line, j, entry);
        run(j);
        loop_timer_set(&js->turn, 0);
        j->kind->start(j);
        return;
    }
}

int job_begin(struct jobs *js, struct job *j, const struct job_kind *kind, const char *collection)
{
    CHECK(j->state == JOB_IDLE && (collection != NULL || !kind->whole_collection));
    if (kind->start == NULL && is_kept_out(js, kind, collection))
        return DFS_EBUSY;
    j->kind = kind;
    j->jobs = js;
    j->collection = collection;
    TAILQ_INIT(&j->waiters);
    if (kind->start == NULL) {
        run(j);
        return 0;
    }
    j->state = JOB_IN_LINE;
    j->since_s = loop_wall_s(js->loop);
    TAILQ_INSERT_TAIL(&js->in_line, j, entry);
    loop_timer_set(&js->turn, 0);
    return 0;
}

void job_end(struct job *j, int rc, const char *why)
{
    struct jobs *js = j->jobs;
    void (*release)(struct job *) = j->kind->release;

    CHECK(j->state != JOB_IDLE);
    job_leave(j);
    TAILQ_REMOVE(j->state == JOB_RUNNING ? &js->running : &js->in_line, j, entry);
    j->state = JOB_IDLE;
    call_waiters(j, rc, why);
    if (release != NULL)
        release(j);
    if (!TAILQ_EMPTY(&js->in_line))
        loop_timer_set(&js->turn, 0);
}

bool jobs_any(const struct jobs *js, const struct job_kind *kind)
{
    const struct job *j;

    TAILQ_FOREACH(j, &js->in_line, entry)
        if (j->kind == kind)
            return true;
    return running(js, kind) > 0;
}

/* ---- volumes ---- */

const struct job *job_on_volume(const struct jobs *js, const struct topo_volume *v)
{
    const struct job *j;

    TAILQ_FOREACH(j, &js->running, entry)
        if (j->volume_id == v->id || has_collection(j, v->layout->collection))
            return j;
    return NULL;
}

static int mark(struct topo_volume *v, const char *taken_as)
{
    struct volume_work w = topo_volume_work(v);

    w.taken_as = taken_as;
    return topo_volume_set_work(v, w);
}

int job_take(struct job *j, struct topo_volume *v)
{
    CHECK(j->state == JOB_RUNNING && j->volume_id == 0);
    if (job_on_volume(j->jobs, v) != NULL)
        return DFS_EBUSY;
    if (mark(v, j->kind->volume_is) != 0)
        return DFS_ENOMEM;
    j->volume_id = v->id;
    topology_refresh(j->jobs->topology, v);
    return 0;
}

void job_leave(struct job *j)
{
    struct topo_volume *v = j->volume_id != 0 ? topology_find(j->jobs->topology, j->volume_id) : NULL;

    j->volume_id = 0;
    if (v == NULL)
        return;
    (void)mark(v, NULL);
    topology_refresh(j->jobs->topology, v);
}

/* ---- all jobs ---- */

void jobs_init(struct jobs *js, struct loop *loop, struct topology *t)
{
    js->loop = loop;
    js->topology = t;
    TAILQ_INIT(&js->running);
    TAILQ_INIT(&js->in_line);
    loop_timer_init(&js->turn, loop, on_turn, js);
}

static void end_all(struct job_list *list, int rc)
{
    struct job *j;

    while ((j = TAILQ_FIRST(list)) != NULL)
        job_end(j, rc, dfs_err_text(rc));
}

void jobs_stop(struct jobs *js)
{
    struct job *j;

    end_all(&js->in_line, DFS_ECANCELLED);
    TAILQ_FOREACH(j, &js->running, entry)
        if (j->kind->start != NULL)
            call_waiters(j, DFS_ECANCELLED, dfs_err_text(DFS_ECANCELLED));
}

void jobs_give_up(struct jobs *js)
{
    struct job *j;

    end_all(&js->in_line, DFS_ESTALE);
    TAILQ_FOREACH(j, &js->running, entry) {
        if (j->kind->give_up == NULL)
            continue;
        j->kind->give_up(j);
        call_waiters(j, DFS_ESTALE, dfs_err_text(DFS_ESTALE));
    }
}

void jobs_release(struct jobs *js)
{
    end_all(&js->in_line, DFS_ECANCELLED);
    end_all(&js->running, DFS_ECANCELLED);
    loop_timer_release(&js->turn);
}

void jobs_sweep(struct jobs *js, uint32_t pulse_s)
{
    uint64_t gone_ms = (uint64_t)pulse_s * 1000 * JOB_SERVER_GONE_PULSES;

    TOPOLOGY_FOREACH_NODE(n, js->topology)
        if (!n->up && loop_now_ms(js->loop) > n->last_heartbeat_ms + gone_ms)
            data_node_hang_up(n);
}
