/* Picks scheduled repair tasks, runs them, and retries them with backoff. */
#include "volume/repair/worker.h"

#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/backoff.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/thread.h"
#include "volume/repair/round.h"
#include "volume/repair/tasks.h"

/* Exponential backoff, after a task that has to wait for another server and after one that failed. */
static const struct backoff after_wait = {.first_ms = 16, .limit_ms = 1024};
static const struct backoff after_failure = {.first_ms = 250, .limit_ms = 8000};
static const struct backoff after_corruption = {.first_ms = 250, .limit_ms = 256000}; /* it is not transient */
/* After this many consecutive waits or failures, the reason is reported to the leader. */
#define WAITS_TOLD 10u
#define FAILURES_STUCK 4u
/* These outlast the interval at which a directory is checked for space. */
#define FAILURES_STUCK_FOR_SPACE 6u
#define LOG_EVERY_MS 5000u

struct job {
    struct repairer *repairer;
    enum repair_task task;
    bool own_thread;
    int rc;
    char *why;      /* after an error */
    uint32_t count; /* more than one only in a round */
    struct repair_volume *volumes[WIRE_COMPARISONS_MAX];
};

/* Volumes are served round-robin. */
static bool pick_locked(struct repairer *repairer, struct job *job)
{
    uint32_t from = repairer->cursor;

    job->count = 0;
    for (uint32_t i = 0; i < repairer->count && job->count < WIRE_COMPARISONS_MAX; i++) {
        struct repair_volume *t = repairer->volumes[(from + i) % repairer->count];

        if (t->running || t->task == TASK_NONE)
            continue;
        if (job->count == 0 ? !repair_queue_free_locked(repairer, t)
                            : t->task != TASK_ROUND || t->peer_group != job->volumes[0]->peer_group)
            continue;
        if (job->count == 0) {
            job->task = t->task;
            repair_queue_enter_locked(repairer, t);
            repairer->cursor = (from + i + 1) % repairer->count;
        }
        t->running = true;
        job->volumes[job->count++] = t;
        if (job->task != TASK_ROUND)
            break;
    }
    return job->count > 0;
}

static void tell_trouble(struct pair *p, enum repair_task task, bool stuck)
{
    static const char *const doing[] = {[TASK_SUM] = "checksummed",
                                        [TASK_CHECK] = "verified",
                                        [TASK_BACKFILL] = "backfilled",
                                        [TASK_RECONCILE] = "repaired",
                                        [TASK_ROUND] = "compared"};
    static struct log_gate gate;
    struct sets *sets = p->repairer->deps.sets;
    uint64_t suppressed;

    if (log_every(&gate, LOG_EVERY_MS, &suppressed) || stuck)
        log_warning("volume %u cannot be %s: %s", p->id, doing[task], p->why);
    if (p->view.role == SET_BACKFILLING)
        sets_report(sets, p->id, p->view.generation, stuck ? REPLICA_STATE(STUCK) : REPLICA_STATE(BACKFILLING), p->why);
    else if (task == TASK_RECONCILE)
        sets_report(sets, p->id, p->view.generation, REPLICA_STATE(INCONSISTENT), p->why);
}

/* Waiting never makes a backfill STUCK, because this replica may be the only one left if its source does not return. */
static void note_outcome(struct pair *p, enum repair_task task, struct repair_notes *notes, int rc)
{
    bool no_room = rc == DFS_ENOSPC || rc == DFS_EFULL;

    if (p->why[0] == '\0')
        (void)pair_fail(p, rc, "%s", dfs_err_text(rc));
    if (rc == 0) {
        notes->waits = notes->failures = 0;
    } else if (rc == DFS_ENOSPC && task == TASK_BACKFILL && repair_is_low_on_space(p->repairer, p->id)) {
        notes->waits = notes->failures = 0;
        notes->waits_for_space = true;
        tell_trouble(p, task, true);
    } else if (dfs_err_retryable(rc) && !no_room) {
        notes->retry_ms = clock_mono_ms() + backoff_ms(after_wait, ++notes->waits);
        if (notes->waits == WAITS_TOLD)
            tell_trouble(p, task, false);
    } else {
        uint32_t limit = rc == DFS_ENOSPC ? FAILURES_STUCK_FOR_SPACE : FAILURES_STUCK;

        notes->retry_ms = clock_mono_ms() + backoff_ms(rc == DFS_ECORRUPT ? after_corruption : after_failure, ++notes->failures);
        tell_trouble(p, task, p->view.role == SET_BACKFILLING && (rc == DFS_EFULL || notes->failures >= limit));
    }
}

static void *run(void *arg)
{
    static int (*const tasks[])(struct pair * p) = {
        [TASK_SUM] = task_sum, [TASK_CHECK] = task_check, [TASK_BACKFILL] = task_backfill, [TASK_RECONCILE] = task_reconcile};
    struct job *job = arg;
    struct repairer *repairer = job->repairer;
    struct repair_volume *t = job->volumes[0];
    struct pair p;
    int rc = pair_open(repairer, t->id, &p);

    p.may_lower_priority = job->own_thread;
    if (rc == 0 && p.view.generation == t->notes.generation && p.opening == t->notes.opening)
        rc = job->task == TASK_ROUND ? round_run(&p, job->volumes, job->count) : tasks[job->task](&p);
    if (!atomic_load(&repairer->stopping))
        note_outcome(&p, job->task, &t->notes, rc);
    job->rc = rc;
    job->why = rc != 0 ? strdup(p.why) : NULL;
    return NULL;
}

/* A long backfill lowers its thread's priority, which cannot be raised again, so each backfill gets its own thread. */
static int run_job(struct job *job)
{
    pthread_t thread;

    job->own_thread = job->task == TASK_BACKFILL;
    if (job->own_thread && thread_start(&thread, run, job) == 0) {
        pthread_join(thread, NULL);
    } else {
        job->own_thread = false;
        run(job);
    }
    return job->rc;
}

static void finish_locked(struct repairer *repairer, const struct job *job, int rc)
{
    struct repair_volume *t = job->volumes[0];

    repair_queue_leave_locked(repairer, t);
    if (rc == 0)
        t->work_queue = QUEUE_QUICK;
    free(t->setback.why);
    t->setback = (struct setback){job->task, t->notes.failures, job->why};
    for (uint32_t i = 0; i < job->count; i++) {
        job->volumes[i]->running = false;
        job->volumes[i]->task = TASK_NONE;
    }
    repairer->changed = true;
    pthread_cond_signal(&repairer->news);
}

void *repair_worker_main(void *arg)
{
    struct repairer *repairer = arg;
    struct job job = {.repairer = repairer};

    pthread_setname_np(pthread_self(), "vs-repair");
    pthread_mutex_lock(&repairer->lock);
    while (!atomic_load(&repairer->stopping)) {
        if (!pick_locked(repairer, &job)) {
            pthread_cond_wait(&repairer->work, &repairer->lock);
            continue;
        }
        pthread_cond_signal(&repairer->work); /* more tasks may be waiting */
        pthread_mutex_unlock(&repairer->lock);
        int rc = run_job(&job);
        pthread_mutex_lock(&repairer->lock);
        finish_locked(repairer, &job, rc);
    }
    pthread_mutex_unlock(&repairer->lock);
    return NULL;
}
