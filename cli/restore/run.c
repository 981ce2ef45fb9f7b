/* Runs the workers of a restore, each on a thread with a loop and a client of its own, and prints what becomes of their items. */
#include "cli/restore/run.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/tool_run.h"
#include "cli/restore/cluster_range.h"
#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/label.h"
#include "net/sys/clock.h"
#include "net/sys/thread.h"
#include "net/text/reporter.h"

#define WORKERS     8u
#define IDLE_MS     10u
#define PROGRESS_MS 10000u
#define SHOWN_MAX   600u /* of an address in an error, so that the line has room for the cause */

/* ---- one worker ---- */

int worker_open(struct worker *w, struct restore_run *run, const char *service)
{
    *w = (struct worker){.run = run};
    worker_set_name(w, "%s", run->address);
    if (partition_client_open(&w->cluster.client, service, run->is_clone ? "fs clone" : RESTORE_TOOL, run->options->server,
                              run->options->timeout_ms) != 0)
        return worker_call_failed(w);
    return 0;
}

static void on_grants_returned(void *wait)
{
    sync_finish(wait, 0);
}

void worker_close(struct worker *w)
{
    struct sync_wait wait = {0};

    if (w->grants != NULL) {
        grant_pool_stop(w->grants, on_grants_returned, &wait);
        sync_await(w->cluster.client.admin.sync, &wait, 0);
        grant_pool_release(w->grants);
    }
    free(w->grants_owner);
    arena_release(&w->arena);
    if (w->cluster.client.partitions != NULL)
        fs_admin_close(&w->cluster);
}

static void on_put(struct chunk_put *put, int rc, struct granted_id id)
{
    struct pending_put *p = CONTAINER_OF(put, struct pending_put, put);

    if (rc == 0)
        p->id = id;
    else
        snprintf(p->trouble, sizeof p->trouble, "%s", chunk_put_trouble(put));
    sync_finish(&p->wait, rc);
}

void worker_put_start(struct worker *w, const struct chunk_put *put, struct pending_put *p)
{
    *p = (struct pending_put){.put = *put};
    p->put.patience_ms = w->run->options->timeout_ms;
    p->put.done = on_put;
    chunk_put_start(w->grants, &p->put);
}

int worker_put_await(struct worker *w, struct pending_put *p, struct granted_id *out)
{
    int rc = sync_await(w->cluster.client.admin.sync, &p->wait, 0);

    w->lacks_space = rc == DFS_ENOSPC;
    if (rc != 0)
        return worker_fail(w, "the cluster does not store its content (%s): %s", dfs_err_text(rc), p->trouble);
    *out = p->id;
    p->id = (struct granted_id){0};
    return 0;
}

void worker_put_cancel(struct pending_put *p)
{
    chunk_put_cancel(&p->put);
    granted_id_release(&p->id);
}

int worker_put(struct worker *w, const struct chunk_put *put, struct granted_id *out)
{
    struct pending_put p;

    worker_put_start(w, put, &p);
    return worker_put_await(w, &p, out);
}

int worker_read_range(struct worker *w, const struct backup_range *range)
{
    struct journal_admin *cluster = &w->cluster.client.admin;
    int rc;

    if (!w->run->is_clone) {
        rc = backup_reader_read_range(w->run->reader, range);
        return rc == 0 ? 0 : worker_unreadable(w, &range->fid, rc);
    }
    rc = cluster_range_read(cluster, range);
    if (rc != 0)
        worker_set_cause(w, "its source is %s: %s", rc == DFS_ECORRUPT ? "corrupt" : "unavailable", cluster->error);
    return rc;
}

static bool is_unavailable(struct restore_run *run, uint32_t volume_id)
{
    bool is_listed = false;

    pthread_mutex_lock(&run->lock);
    for (size_t i = 0; i < run->unavailable_count && !is_listed; i++)
        is_listed = run->unavailable_volumes[i] == volume_id;
    pthread_mutex_unlock(&run->lock);
    return is_listed;
}

static void note_unavailable(struct restore_run *run, uint32_t volume_id)
{
    pthread_mutex_lock(&run->lock);
    if (ARRAY_RESERVE(run->unavailable_volumes, run->unavailable_cap, run->unavailable_count + 1))
        run->unavailable_volumes[run->unavailable_count++] = volume_id;
    pthread_mutex_unlock(&run->lock);
}

/* Each read from a lost volume waits many seconds for its return. */
bool worker_can_read(struct worker *w, const struct fid *fid)
{
    /* The server verifies the whole needle. */
    struct object_op op = {.req = {.kind = OBJECT_READ, .fid = *fid, .is_of_gateway = true, .length = 1}};

    if (is_unavailable(w->run, fid->volume_id))
        return false;
    int rc = sync_object(w->cluster.client.admin.sync, &op);
    bool concerns_needle = rc == DFS_ENOTFOUND || rc == DFS_ECORRUPT || op.status == 500;
    if (rc != 0 && !concerns_needle)
        note_unavailable(w->run, fid->volume_id);
    return rc == 0;
}

/* ---- the report ---- */

void worker_set_name(struct worker *w, const char *fmt, ...)
{
    char raw[RESTORE_NAME_MAX];
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(raw, sizeof raw, fmt, ap);
    va_end(ap);
    label_text(bytes_str(raw), w->name, sizeof w->name);
}

void worker_set_cause(struct worker *w, const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(w->cause, sizeof w->cause, fmt, ap);
    va_end(ap);
}

void worker_blame_needle(struct worker *w, const struct fid *fid, int rc)
{
    char text[FID_TEXT_MAX];

    fid_format(fid, text);
    if (rc == DFS_ENOVOLUME)
        worker_set_cause(w, "the backup does not have volume %" PRIu32, fid->volume_id);
    else if (rc == DFS_ENOTFOUND)
        worker_set_cause(w, "the backup does not have %s", text);
    else
        worker_set_cause(w, "cannot read %s in the backup: %s", text, dfs_err_text(rc));
}

static void stop_clone_locked(const struct worker *w, int rc)
{
    struct restore_run *run = w->run;

    snprintf(run->error_line, sizeof run->error_line, "%.*s: %.400s", SHOWN_MAX, w->name, w->cause);
    run->error = w->lacks_space ? ENOSPC : rc;
    run->is_stopped = true;
}

void worker_report(struct worker *w, int rc)
{
    struct restore_run *run = w->run;

    if (rc == 0)
        return;
    if (w->cause[0] == '\0')
        worker_set_cause(w, "cannot read its metadata in the %s: %s", run->is_clone ? "source" : "backup", dfs_err_text(rc));
    pthread_mutex_lock(&run->lock);
    if (!run->is_stopped && run->is_clone)
        stop_clone_locked(w, rc);
    if (!run->is_stopped)
        tool_complain(RESTORE_TOOL, "%.*s: %s", SHOWN_MAX, w->name, w->cause);
    run->failed++;
    if (rc == DFS_ECANCELLED || rc == DFS_ENOMEM)
        run->is_stopped = true;
    pthread_mutex_unlock(&run->lock);
    w->cause[0] = '\0';
}

static void show_progress_locked(struct restore_run *run)
{
    uint64_t now_ms = clock_mono_ms();

    if (now_ms < run->shown_ms + PROGRESS_MS || run->options->dry_run)
        return;
    run->shown_ms = now_ms;
    fprintf(stderr, "%s done so far, %s copied%s%s\n", phrase_number(run->restored + run->present).text,
            phrase_bytes(run->bytes).text, run->is_clone ? " to " : "", run->is_clone ? run->address : "");
}

void worker_count_restored(struct worker *w, uint64_t bytes)
{
    struct restore_run *run = w->run;

    pthread_mutex_lock(&run->lock);
    run->restored++;
    run->bytes += bytes;
    if (run->options->dry_run)
        printf("would restore %s\n", w->name);
    show_progress_locked(run);
    pthread_mutex_unlock(&run->lock);
}

void worker_count_present(struct worker *w)
{
    pthread_mutex_lock(&w->run->lock);
    w->run->present++;
    show_progress_locked(w->run);
    pthread_mutex_unlock(&w->run->lock);
}

void worker_count_kept(struct worker *w, const char *part)
{
    pthread_mutex_lock(&w->run->lock);
    w->run->kept++;
    tool_complain(RESTORE_TOOL, "%.*s exists and %s%sdiffers from the backup: use -overwrite or -to", SHOWN_MAX, w->name,
                  part != NULL ? part : "", part != NULL ? " " : "");
    pthread_mutex_unlock(&w->run->lock);
}

/* ---- listings ---- */

int restore_each_entry(struct worker *w, const char *service, char type,
                       int (*visit)(void *arg, struct arena *a, struct saved_row row), void *arg)
{
    struct saved_map *first;
    int rc = saved_map_open(w->run->reader, w->run->journals, service, 0, &first);

    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    rc = saved_map_each(first, bytes_of(&type, 1), visit, arg);
    saved_map_close(first);
    return rc;
}

/* ---- several workers ---- */

struct job_state {
    struct restore_run *run;
    const struct restore_job *job;
    pthread_mutex_t lock; /* for take() and `busy`; it is taken before that of the run */
    uint32_t busy;        /* workers that have an item */
};

static bool is_stopped(struct restore_run *run)
{
    pthread_mutex_lock(&run->lock);
    bool result = run->is_stopped;
    pthread_mutex_unlock(&run->lock);
    return result;
}

/* Returns false if the job is done. */
static bool work_once(struct job_state *s, struct worker *w)
{
    void *item = NULL;

    arena_release(&w->arena);
    worker_set_name(w, "%s", s->run->address);
    pthread_mutex_lock(&s->lock);
    int rc = s->job->take(s->job->arg, w, &item);
    bool may_grow = s->busy != 0;
    if (rc == 0)
        s->busy++;
    pthread_mutex_unlock(&s->lock);

    if (rc == DFS_ENOTFOUND) {
        if (may_grow) /* the loop runs meanwhile, and renews the grants */
            sync_wait_for(w->cluster.client.admin.sync, &(struct sync_wait){0}, IDLE_MS);
        return may_grow;
    }
    if (rc == 0) {
        rc = s->job->restore(s->job->arg, w, item);
        pthread_mutex_lock(&s->lock);
        s->busy--;
        pthread_mutex_unlock(&s->lock);
    }
    worker_report(w, rc);
    return true;
}

static void *work(void *arg)
{
    struct job_state *s = arg;
    struct worker w;

    worker_report(&w, worker_open(&w, s->run, s->job->service));
    while (!is_stopped(s->run) && work_once(s, &w))
        continue;
    worker_close(&w);
    return NULL;
}

/* The calling thread is a worker too, so the job also gets done if no thread can be started. */
void restore_run_job(struct restore_run *run, const struct restore_job *job)
{
    struct job_state s = {.run = run, .job = job, .lock = PTHREAD_MUTEX_INITIALIZER};
    pthread_t threads[WORKERS - 1];
    size_t count = 0;

    while (count < ARRAY_LEN(threads) && thread_start(&threads[count], work, &s) == 0)
        count++;
    work(&s);
    for (size_t i = 0; i < count; i++)
        pthread_join(threads[i], NULL);
    pthread_mutex_destroy(&s.lock);
}
