/* Runs file calls on a thread of their own, so that a thread that serves all disks can give up on one that hangs. */
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/sys/thread.h"
#include "volume/engine/location/disk_location.h"
#include "volume/engine/store_internal.h"

/* Threads of one directory that may be left waiting for its disk. */
#define ABANDONED_MAX 16u

#define REPLACE_TIMEOUT_MS 30000u

struct guarded_call {
    struct disk_location *loc;
    struct disk_job job;
    bool done, abandoned; /* under loc->lock */
    max_align_t arg[];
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

static void *call_main(void *arg)
{
    struct guarded_call *c = arg;
    struct disk_location *loc = c->loc;

    pthread_setname_np(pthread_self(), "disk-call");
    c->job.run(c->arg);
    pthread_mutex_lock(&loc->lock);
    bool abandoned = c->abandoned;

    c->done = true;
    pthread_cond_broadcast(&loc->call_done);
    pthread_mutex_unlock(&loc->lock);
    if (!abandoned)
        return NULL;
    if (c->job.release != NULL)
        c->job.release(c->arg);
    struct disk_job job = c->job;

    free(c);
    end_call(loc, &job, true);
    return NULL;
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

/* Returns false if the call was abandoned; its thread then owns it. */
static bool wait_for(struct guarded_call *c)
{
    struct disk_location *loc = c->loc;
    uint64_t until_ms = c->job.timeout_ms != 0 ? clock_mono_ms() + c->job.timeout_ms : UINT64_MAX;

    pthread_mutex_lock(&loc->lock);
    while (!c->done && !disk_monitor_hangs(loc->monitor) && clock_mono_ms() < until_ms) {
        struct timespec deadline = thread_deadline(DISK_TICK_MS / 5);

        (void)thread_wait(&loc->call_done, &loc->lock, &deadline);
    }
    bool done = c->done;

    c->abandoned = !done;
    loc->abandoned_calls += !done;
    loc->abandoned_ordered_calls += !done && c->job.is_ordered;
    pthread_mutex_unlock(&loc->lock);
    return done;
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
    struct guarded_call *c = malloc(sizeof *c + job->arg_bytes);
    pthread_t thread;

    if (c != NULL) {
        *c = (struct guarded_call){.loc = loc, .job = *job};
        memcpy(c->arg, arg, job->arg_bytes);
    }
    if (c == NULL || thread_start(&thread, call_main, c) != 0) {
        free(c);
        job->run(arg);
        end_call(loc, job, false);
        return true;
    }
    if (!wait_for(c)) {
        pthread_detach(thread);
        return false;
    }
    pthread_join(thread, NULL);
    memcpy(arg, c->arg, job->arg_bytes);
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
