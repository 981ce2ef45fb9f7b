/* A job leaves the list when it succeeds, or when a call collects its failure or cancels it.  Calls for one volume exclude each
 * other, so a call that no longer finds its job knows that it has succeeded.  Each job has a pin, which bounds their number. */
#include "cli/csi/clone_queue.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/queue.h>

#include "cli/fs/fs_open.h"
#include "cli/restore/clone.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/work.h"

#define COPIES_MAX 2u
#define WAIT_MS    5000u
#define POLL_MS    20u

enum job_state { JOB_QUEUED, JOB_RUNNING, JOB_FAILED, JOB_WITHDRAWN /* it is only in the pool, which frees it */ };

struct clone_job {
    LIST_ENTRY(clone_job) link;
    enum job_state state;
    struct work work;
    struct volume_spec spec;
    struct clone_copy copy;
    int rc;
    char error[JOURNAL_ADMIN_ERROR_MAX];
};

static struct {
    struct work_pool *pool;
    pthread_mutex_t lock; /* for the list, and the states of its jobs */
    LIST_HEAD(, clone_job) jobs;
} queue = {.lock = PTHREAD_MUTEX_INITIALIZER};

static struct clone_job *find_locked(const char *id)
{
    struct clone_job *job = LIST_FIRST(&queue.jobs);

    while (job != NULL && strcmp(job->spec.id, id) != 0)
        job = LIST_NEXT(job, link);
    return job;
}

static void free_locked(struct clone_job *job)
{
    if (job->state != JOB_WITHDRAWN)
        LIST_REMOVE(job, link);
    free(job);
}

/* Returns whether the job is still running. */
static bool cancel_locked(struct clone_job *job)
{
    job->copy.is_cancelled = true;
    if (job->state == JOB_RUNNING)
        return true;
    if (job->state == JOB_FAILED) {
        free_locked(job);
    } else {
        LIST_REMOVE(job, link);
        job->state = JOB_WITHDRAWN;
    }
    return false;
}

/* ---- on a thread of the pool ---- */

static void copy_clone(struct clone_job *job)
{
    struct fs_admin admin;
    Fs__Entry *entry;

    job->rc = DFS_EUNAVAILABLE;
    if (fs_admin_open(&admin, CONTROLLER_TOOL, job->copy.options) == 0) {
        job->rc = fs_admin_get_entry(&admin, job->spec.file_system, &entry);
        if (job->rc == 0)
            job->rc = clone_copy_run(&admin, entry, &job->copy);
        fs_admin_close(&admin);
    }
    memcpy(job->error, admin.client.admin.error, sizeof job->error);
    if (job->rc == 0)
        log_info("copied '%s' to '%s'", job->spec.source.text, job->spec.id);
    else if (!job->copy.is_cancelled)
        log_warning("cannot copy '%s': %s", job->spec.source.text, job->error);
}

static void run_job(struct work *work)
{
    struct clone_job *job = CONTAINER_OF(work, struct clone_job, work);

    pthread_mutex_lock(&queue.lock);
    if (job->state == JOB_QUEUED) {
        job->state = JOB_RUNNING;
        pthread_mutex_unlock(&queue.lock);
        copy_clone(job);
        pthread_mutex_lock(&queue.lock);
    }
    if (job->rc == 0)
        free_locked(job);
    else
        job->state = JOB_FAILED;
    pthread_mutex_unlock(&queue.lock);
}

/* ---- on the thread of a call ---- */

static int submit_locked(struct csi_op *op)
{
    struct clone_job *job = malloc(sizeof *job);

    if (job == NULL)
        return fs_admin_fail(&op->admin, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));
    *job = (struct clone_job){.state = JOB_QUEUED,
                              .work.run = run_job,
                              .spec = op->spec,
                              .copy = {.options = op->call->options, .target = job->spec.subvolume}};
    LIST_INSERT_HEAD(&queue.jobs, job, link);
    work_submit(queue.pool, &job->work);
    return 0;
}

/* Repeats the step while the job exists and the step returns EINPROGRESS. */
static int poll_job(struct csi_op *op, int (*step_locked)(struct fs_admin *a, struct clone_job *job))
{
    for (uint64_t end_ms = clock_mono_ms() + WAIT_MS;; clock_sleep_ms(POLL_MS)) {
        pthread_mutex_lock(&queue.lock);
        struct clone_job *job = find_locked(op->spec.id);
        int rc = job != NULL ? step_locked(&op->admin, job) : 0;

        pthread_mutex_unlock(&queue.lock);
        if (rc != EINPROGRESS)
            return rc;
        if (clock_mono_ms() >= end_ms || csi_is_abandoned(op->call))
            return EBUSY;
    }
}

static int collect_locked(struct fs_admin *a, struct clone_job *job)
{
    if (job->state == JOB_QUEUED)
        return fs_admin_fail(a, EINPROGRESS, "its copy waits for those of other clones");
    if (job->state == JOB_RUNNING)
        return fs_admin_fail(a, EINPROGRESS, "it is still being copied");
    int rc = fs_admin_fail(a, job->rc, "%s", job->error);

    free_locked(job);
    return rc;
}

int clone_queue_await(struct csi_op *op)
{
    pthread_mutex_lock(&queue.lock);
    int rc = find_locked(op->spec.id) == NULL ? submit_locked(op) : 0;

    pthread_mutex_unlock(&queue.lock);
    if (rc != 0)
        return rc;
    return poll_job(op, collect_locked);
}

static int stop_locked(struct fs_admin *a, struct clone_job *job)
{
    return cancel_locked(job) ? fs_admin_fail(a, EINPROGRESS, "its copy is still stopping") : 0;
}

int clone_queue_cancel(struct csi_op *op)
{
    return poll_job(op, stop_locked);
}

/* ---- on the main thread ---- */

int clone_queue_start(void)
{
    return work_pool_new_growing("clone", COPIES_MAX, &queue.pool);
}

static void cancel_all(void)
{
    pthread_mutex_lock(&queue.lock);
    for (struct clone_job *job = LIST_FIRST(&queue.jobs), *next; job != NULL; job = next) {
        next = LIST_NEXT(job, link);
        (void)cancel_locked(job);
    }
    pthread_mutex_unlock(&queue.lock);
}

void clone_queue_stop(void)
{
    cancel_all();
    work_pool_free(queue.pool);
    queue.pool = NULL;
    cancel_all(); /* those that were running have failed */
}
