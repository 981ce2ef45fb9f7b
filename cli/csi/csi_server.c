/* Passes each call from the gRPC server to a thread, and its outcome back. */
#include "cli/csi/csi_server.h"

#include <errno.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/work.h"

#define METHODS_MAX       16u
#define REQUEST_BYTES_MAX (64u << 10)
#define JOBS_MAX          1024u
#define JOB_LOCKS_MAX     2u
#define CANCEL_WAIT_MS    3000u
#define CANCEL_POLL_MS    20u

struct job {
    struct csi_call call;
    struct csi_server *server;
    const struct csi_method *method;
    struct grpc_call *grpc; /* NULL once it is closed; only for the loop */
    struct work work;
    enum grpc_status status;
    _Atomic bool is_closed, is_cancelled;
    const char *lock_names[JOB_LOCKS_MAX];
    uint32_t lock_count; /* 0 unless it is among the lock holders */
    LIST_ENTRY(job) link;
};

struct csi_server {
    struct loop *loop;
    const struct tool_options *options;
    struct grpc_server *grpc;
    struct work_pool *pool;
    struct grpc_method grpc_methods[METHODS_MAX];
    const struct csi_method *methods[METHODS_MAX]; /* in the same order */
    uint32_t method_count, job_count;
    _Atomic bool is_stopping;
    pthread_mutex_t mutex; /* for lock_holders */
    LIST_HEAD(, job) lock_holders;
};

/* ---- on the thread of a call ---- */

const char *csi_map_get(Csi__Pair *const *map, size_t count, const char *key)
{
    for (size_t i = 0; i < count; i++)
        if (strcmp(map[i]->key, key) == 0)
            return map[i]->value;
    return "";
}

enum grpc_status csi_fail(struct csi_call *call, enum grpc_status status, const char *fmt, ...)
{
    va_list arguments;

    va_start(arguments, fmt);
    vsnprintf(call->error, sizeof call->error, fmt, arguments);
    va_end(arguments);
    return status;
}

enum grpc_status csi_reply(struct csi_call *call, const void *message)
{
    call->response = arena_pack(&call->arena, message);
    if (call->response.p == NULL)
        return csi_fail(call, GRPC_UNAVAILABLE, "%s", dfs_err_text(DFS_ENOMEM));
    return GRPC_OK;
}

static bool holds_locked(const struct job *job, const char *name)
{
    for (uint32_t i = 0; i < job->lock_count; i++)
        if (strcmp(job->lock_names[i], name) == 0)
            return true;
    return false;
}

static struct job *find_holder_locked(const struct csi_server *s, const char *name)
{
    struct job *holder = LIST_FIRST(&s->lock_holders);

    while (holder != NULL && !holds_locked(holder, name))
        holder = LIST_NEXT(holder, link);
    return holder;
}

static const char *lock_name_of(struct csi_call *call, const char *activity, const char *subject)
{
    return arena_printf(&call->arena, "%s '%s'", activity, subject);
}

enum grpc_status csi_lock(struct csi_call *call, const char *activity, const char *subject)
{
    struct job *job = CONTAINER_OF(call, struct job, call);
    struct csi_server *s = job->server;
    const char *name = lock_name_of(call, activity, subject);

    CHECK(job->lock_count < JOB_LOCKS_MAX);
    if (name == NULL)
        return csi_fail(call, GRPC_UNAVAILABLE, "%s", dfs_err_text(DFS_ENOMEM));
    pthread_mutex_lock(&s->mutex);
    bool is_free = find_holder_locked(s, name) == NULL;

    if (is_free) {
        if (job->lock_count == 0)
            LIST_INSERT_HEAD(&s->lock_holders, job, link);
        job->lock_names[job->lock_count] = name;
        job->lock_count++;
    }
    pthread_mutex_unlock(&s->mutex);
    if (!is_free)
        return csi_fail(call, GRPC_ABORTED, "an earlier call is still %s", name);
    return GRPC_OK;
}

/* Returns whether a cancelled call has the lock. */
static bool cancel_holder(struct csi_server *s, const char *name, bool spares_awaited)
{
    pthread_mutex_lock(&s->mutex);
    struct job *holder = find_holder_locked(s, name);
    bool cancels = holder != NULL && (!spares_awaited || holder->is_closed);

    if (cancels)
        holder->is_cancelled = true;
    pthread_mutex_unlock(&s->mutex);
    return cancels;
}

void csi_cancel(struct csi_call *call, const char *activity, const char *subject, bool spares_awaited)
{
    struct csi_server *s = CONTAINER_OF(call, struct job, call)->server;
    const char *name = lock_name_of(call, activity, subject);
    uint64_t end_ms = clock_mono_ms() + CANCEL_WAIT_MS;

    while (name != NULL && cancel_holder(s, name, spares_awaited) && clock_mono_ms() < end_ms)
        clock_sleep_ms(CANCEL_POLL_MS);
}

bool csi_is_cancelled(const struct csi_call *call)
{
    const struct job *job = CONTAINER_OF(call, struct job, call);

    return job->is_cancelled || job->server->is_stopping;
}

bool csi_is_abandoned(const struct csi_call *call)
{
    return CONTAINER_OF(call, struct job, call)->is_closed || csi_is_cancelled(call);
}

static void run_job(struct work *work)
{
    struct job *job = CONTAINER_OF(work, struct job, work);

    job->status = job->method->run(&job->call);
    if (job->status != GRPC_OK)
        log_warning("%s: %s: %s", basename(job->method->path), grpc_status_name(job->status), job->call.error);
    if (job->lock_count == 0)
        return;
    pthread_mutex_lock(&job->server->mutex);
    LIST_REMOVE(job, link);
    pthread_mutex_unlock(&job->server->mutex);
}

/* ---- on the loop ---- */

static void finish_job(struct work *work)
{
    struct job *job = CONTAINER_OF(work, struct job, work);

    if (job->grpc != NULL) {
        grpc_call_set_user(job->grpc, NULL);
        if (job->status != GRPC_OK)
            grpc_call_finish(job->grpc, job->status, "%s", job->call.error);
        else if (grpc_call_send_raw(job->grpc, job->call.response) != 0)
            grpc_call_cancel(job->grpc);
        else
            grpc_call_finish(job->grpc, GRPC_OK, NULL);
    }
    job->server->job_count--;
    arena_release(&job->call.arena);
    free(job);
}

static void on_message(struct grpc_call *grpc, struct bytes message)
{
    struct csi_server *s = grpc_call_server_arg(grpc);
    struct job *job = NULL;

    if (grpc_call_user(grpc) != NULL) /* only the first request counts */
        return;
    if (s->job_count < JOBS_MAX)
        job = malloc(sizeof *job);
    if (job == NULL) {
        grpc_call_finish(grpc, GRPC_UNAVAILABLE, "too many calls are in progress");
        return;
    }
    *job = (struct job){
        .call = {.options = s->options, .response = BYTES_LIT("")},
        .server = s,
        .method = s->methods[grpc_call_method(grpc) - s->grpc_methods],
        .grpc = grpc,
        .work = {.loop = s->loop, .adds_threads = true, .run = run_job, .done = finish_job},
    };
    s->job_count++;
    grpc_call_set_user(grpc, job);
    job->call.request = arena_unpack(&job->call.arena, job->method->request_type, message);
    if (job->call.request == NULL) {
        job->status = csi_fail(&job->call, GRPC_INVALID_ARGUMENT, "cannot decode the request");
        finish_job(&job->work);
        return;
    }
    work_submit(s->pool, &job->work);
}

static void on_half_close(struct grpc_call *grpc)
{
    if (grpc_call_user(grpc) == NULL)
        grpc_call_finish(grpc, GRPC_INVALID_ARGUMENT, "the call has no request");
}

static void on_closed(struct grpc_call *grpc, enum grpc_status, struct bytes)
{
    struct job *job = grpc_call_user(grpc);

    if (job == NULL)
        return;
    job->grpc = NULL;
    job->is_closed = true;
}

static void add_methods(struct csi_server *s, const struct csi_method *table)
{
    static const struct grpc_call_ops ops = {.on_message = on_message, .on_half_close = on_half_close, .on_closed = on_closed};

    for (const struct csi_method *method = table; method->path != NULL; method++) {
        CHECK(s->method_count < METHODS_MAX);
        s->methods[s->method_count] = method;
        s->grpc_methods[s->method_count] =
            (struct grpc_method){.path = method->path, .ops = &ops, .message_bytes_max = REQUEST_BYTES_MAX};
        s->method_count++;
    }
}

int csi_server_new(struct loop *loop, const char *socket_path, const struct csi_method *const *tables, const struct tool_options *o,
                   struct csi_server **out)
{
    struct csi_server *s = malloc(sizeof *s);

    if (s == NULL)
        return DFS_ENOMEM;
    *s = (struct csi_server){.loop = loop, .options = o, .mutex = PTHREAD_MUTEX_INITIALIZER};
    for (; *tables != NULL; tables++)
        add_methods(s, *tables);
    const struct grpc_server_options options = {
        .loop = loop,
        .unix_path = socket_path,
        .tls = TLS_NEVER,
        .methods = s->grpc_methods,
        .method_count = s->method_count,
        .arg = s,
    };
    int rc = work_pool_new_elastic("csi", 1, JOBS_MAX, &s->pool);
    if (rc == 0)
        rc = grpc_server_new(&options, &s->grpc);
    if (rc != 0) {
        int error = errno;

        csi_server_free(s);
        errno = error;
        return rc;
    }
    *out = s;
    return 0;
}

void csi_server_free(struct csi_server *s)
{
    s->is_stopping = true;
    loop_run_posted(s->loop);
    grpc_server_free(s->grpc);
    if (s->pool != NULL)
        work_pool_free(s->pool);
    loop_run_posted(s->loop);
    CHECK(s->job_count == 0);
    free(s);
}
