/* Runs file calls as guarded calls, so that a thread that serves all disks can give up on one that hangs.  The disk's monitor
 * decides when, and each directory counts its calls, so that it is not released under one. */
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/sys/guarded_call.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/store_internal.h"

/* Threads of one directory that may be left waiting for its disk. */
#define ABANDONED_MAX 16u

#define REPLACE_TIMEOUT_MS 30000u

struct location_call {
    struct disk_location *loc;
    struct disk_job job;
    uint64_t until_ms; /* monotonic */
    max_align_t arg[]; /* a copy, which may outlive the caller's */
};

static void end_call(struct disk_location *loc, const struct disk_job *job, bool abandoned)
{
    pthread_mutex_lock(&loc->lock);
    loc->calls--;
    loc->abandoned_calls -= abandoned;
    loc->abandoned_ordered_calls -= abandoned && job->is_ordered;
    pthread_cond_broadcast(&loc->call_done);
    pthread_mutex_unlock(&loc->lock);
}

static bool has_room_locked(const struct disk_location *loc, const struct disk_job *job)
{
    if (job->is_ordered)
        return loc->abandoned_ordered_calls == 0;
    return loc->abandoned_calls < (job->timeout_ms != 0 ? 1 : ABANDONED_MAX);
}

static bool begin_call(struct disk_location *loc, const struct disk_job *job)
{
    pthread_mutex_lock(&loc->lock);
    bool may_begin = !disk_location_is_released(loc) && !disk_monitor_hangs(loc->monitor) && has_room_locked(loc, job);

    loc->calls += may_begin;
    pthread_mutex_unlock(&loc->lock);
    return may_begin;
}

/* Returns NULL without memory. */
static struct location_call *call_new(struct disk_location *loc, const struct disk_job *job, const void *arg)
{
    struct location_call *c = malloc(sizeof *c + job->arg_bytes);

    if (c == NULL)
        return NULL;
    *c = (struct location_call){.loc = loc, .job = *job, .until_ms = UINT64_MAX};
    if (job->timeout_ms != 0)
        c->until_ms = clock_mono_ms() + job->timeout_ms;
    memcpy(c->arg, arg, job->arg_bytes);
    return c;
}

static void run_call(void *arg)
{
    struct location_call *c = arg;

    c->job.run(c->arg);
}

static bool abandon_if_overdue(void *arg)
{
    const struct location_call *c = arg;
    struct disk_location *loc = c->loc;

    if (!disk_monitor_hangs(loc->monitor) && clock_mono_ms() < c->until_ms)
        return false;
    pthread_mutex_lock(&loc->lock);
    loc->abandoned_calls++;
    loc->abandoned_ordered_calls += c->job.is_ordered;
    pthread_mutex_unlock(&loc->lock);
    return true;
}

static void end_abandoned_call(void *arg)
{
    struct location_call *c = arg;

    if (c->job.release != NULL)
        c->job.release(c->arg);
    end_call(c->loc, &c->job, true);
    free(c);
}

static bool run_here(const struct disk_job *job, void *arg)
{
    job->run(arg);
    return true;
}

bool disk_location_run(struct disk_location *loc, const struct disk_job *job, void *arg)
{
    if (!atomic_load(&loc->monitored) && !disk_location_is_released(loc))
        return run_here(job, arg);
    CHECK(loop_current() == NULL);
    if (!begin_call(loc, job)) {
        if (job->release != NULL)
            job->release(arg);
        return false;
    }
    struct location_call *c = call_new(loc, job, arg);
    const struct guarded_call call = {
        .thread_name = "disk-call",
        .timeout_ms = DISK_TICK_MS / 5,
        .run = run_call,
        .gives_up = abandon_if_overdue,
        .discard = end_abandoned_call,
        .arg = c,
    };

    if (c == NULL)
        job->run(arg);
    else if (guarded_call_run(&call))
        memcpy(arg, c->arg, job->arg_bytes);
    else
        return false;
    free(c);
    end_call(loc, job, false);
    return true;
}

bool store_run_on_disk(struct store *s, uint32_t index, const struct disk_job *job, void *arg)
{
    return disk_location_run(s->locations[index], job, arg);
}

struct file_replacement {
    struct disk_location *loc;
    char *path, *content;
    size_t bytes;
    int rc;
};

static void run_replacement(void *arg)
{
    struct file_replacement *r = arg;

    r->rc = disk_location_verify(r->loc);
    if (r->rc != 0)
        return;
    if (r->bytes != 0) {
        r->rc = disk_replace_file(r->path, r->content, r->bytes);
        return;
    }
    r->rc = disk_unlink(r->path);
    if (r->rc == 0)
        r->rc = disk_sync_folder(r->loc->dir);
}

static void release_replacement(void *arg)
{
    struct file_replacement *r = arg;

    free(r->path);
    free(r->content);
}

int store_replace_file(struct store *s, uint32_t index, const char *path, struct bytes content)
{
    static const struct disk_job job = {
        .run = run_replacement,
        .release = release_replacement,
        .arg_bytes = sizeof(struct file_replacement),
        .timeout_ms = REPLACE_TIMEOUT_MS,
        .is_ordered = true,
    };
    struct file_replacement r = {
        .loc = s->locations[index], .path = strdup(path), .content = malloc(content.n + 1), .bytes = content.n};

    if (r.path == NULL || r.content == NULL) {
        release_replacement(&r);
        return DFS_ENOMEM;
    }
    if (content.n != 0)
        memcpy(r.content, content.p, content.n);
    if (!store_run_on_disk(s, index, &job, &r))
        return DFS_EUNAVAILABLE;
    release_replacement(&r);
    return r.rc;
}

void disk_location_join_calls(struct disk_location *loc)
{
    pthread_mutex_lock(&loc->lock);
    while (loc->calls > 0)
        pthread_cond_wait(&loc->call_done, &loc->lock);
    pthread_mutex_unlock(&loc->lock);
}
