/* Dispatches gRPC calls. A job goes from the gRPC loop to its method's executor, and returns through the control loop, so that a
 * change is sent to the master before the caller learns of it. Only the gRPC loop touches the call and frees the job. */
#include "volume/base/rpc.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/auth/gate.h"
#include "net/grpc/grpc_packed.h"
#include "net/http/cluster_key.h"
#include "net/sys/thread.h"
#include "volume/base/fence.h"
#include "volume/base/keyless.h"
#include "volume/base/node.h"

#define METHODS_MAX 96u
#define UNSENT_BYTES_MAX (1u << 20) /* in the job, and again in the call, which guarantees on_writable from this amount on */
#define UNREAD_MS_MAX 600000u

struct rpc_server {
    struct rpc_deps deps;
    struct loop *loop;
    struct grpc_server *server;
    struct grpc_method rows[METHODS_MAX];
    const struct rpc_method *methods[METHODS_MAX];
    void *args[METHODS_MAX];
    struct loop_msg drain, stop;
    uint32_t threads, waiting_count;
    STAILQ_HEAD(, job) waiting; /* for a thread */
    bool started;
};

struct job {
    struct rpc rpc;
    struct rpc_server *g;
    const struct rpc_method *method;
    STAILQ_ENTRY(job) entry;
    ProtobufCMessage *request, *received;
    struct grpc_call *call; /* NULL once the caller is gone */
    struct work work;
    struct loop_msg step, flush;
    pthread_t thread;
    bool has_thread;
    bool fenced; /* the call changes something, and its caller sent this token: */
    struct fencing_token fencing_token;
    int rc;

    pthread_mutex_t lock;
    pthread_cond_t news;
    struct grpc_packed_queue unsent, unread;
    bool flush_posted, half_closed, gone;
};

static struct job *job_of(struct rpc *c)
{
    return CONTAINER_OF(c, struct job, rpc);
}

static void job_post(struct job *j, struct loop *loop, void (*run)(struct loop_msg *msg))
{
    j->step.run = run;
    loop_post(loop, &j->step);
}

/* ---- the response, on the gRPC loop ---- */

static void flush(struct job *j, size_t pending_max)
{
    pthread_mutex_lock(&j->lock);
    while (j->call != NULL && j->unsent.first != NULL && grpc_call_pending_bytes(j->call) <= pending_max) {
        struct grpc_packed *p = grpc_packed_pop(&j->unsent);
        if (grpc_call_send_raw(j->call, bytes_of(p->p, p->n)) != 0)
            grpc_call_cancel(j->call); /* a stream that lost a message must not end successfully */
        free(p);
    }
    pthread_cond_broadcast(&j->news);
    pthread_mutex_unlock(&j->lock);
}

static void on_flush(struct loop_msg *msg)
{
    struct job *j = CONTAINER_OF(msg, struct job, flush);
    pthread_mutex_lock(&j->lock);
    j->flush_posted = false;
    if (j->call != NULL && j->unread.first == NULL)
        grpc_call_resume(j->call);
    pthread_mutex_unlock(&j->lock);
    flush(j, UNSENT_BYTES_MAX);
}

static void start_waiting(struct rpc_server *g);

static void stop_when_idle(struct rpc_server *g)
{
    if (g->server == NULL && g->threads == 0)
        loop_stop(g->loop);
}

/* This is the last message of a job, so all its flushes have already run. */
static void on_ended(struct loop_msg *msg)
{
    struct job *j = CONTAINER_OF(msg, struct job, step);
    const struct rpc *c = &j->rpc;
    if (j->has_thread) {
        pthread_join(j->thread, NULL);
        j->g->threads--;
        start_waiting(j->g);
        stop_when_idle(j->g);
    }
    flush(j, SIZE_MAX);
    if (j->call != NULL) {
        grpc_call_set_user(j->call, NULL);
        if (j->rc == 0)
            grpc_call_finish(j->call, GRPC_OK, NULL);
        else
            grpc_call_finish(j->call, c->status != GRPC_OK ? c->status : grpc_status_from_err(j->rc), "%s",
                             c->error[0] != '\0' ? c->error : dfs_err_text(j->rc));
    }
    protobuf_c_message_free_unpacked(j->request, NULL);
    protobuf_c_message_free_unpacked(j->received, NULL);
    grpc_packed_clear(&j->unsent);
    grpc_packed_clear(&j->unread);
    pthread_cond_destroy(&j->news);
    pthread_mutex_destroy(&j->lock);
    free(j);
}

/* ---- for methods ---- */

static void on_passed_control(struct loop_msg *msg)
{
    struct job *j = CONTAINER_OF(msg, struct job, step);
    job_post(j, j->g->loop, on_ended);
}

void rpc_end(struct rpc *c, int rc)
{
    job_of(c)->rc = rc;
    job_post(job_of(c), job_of(c)->g->deps.control, on_passed_control);
}

static void post_flush_locked(struct job *j)
{
    if (!j->flush_posted)
        loop_post(j->g->loop, &j->flush);
    j->flush_posted = true;
}

int rpc_send(struct rpc *c, const ProtobufCMessage *message)
{
    struct job *j = job_of(c);
    struct grpc_packed *p = message != NULL ? grpc_packed_new(message) : grpc_packed_copy(BYTES_NONE);
    struct timespec until = thread_deadline(UNREAD_MS_MAX);
    int rc = p == NULL ? DFS_ENOMEM : 0;
    pthread_mutex_lock(&j->lock);
    while (rc == 0 && !j->gone && j->unsent.bytes > UNSENT_BYTES_MAX && loop_current() == NULL)
        rc = thread_wait(&j->news, &j->lock, &until);
    if (j->gone)
        rc = DFS_ECANCELLED;
    if (rc == 0) {
        grpc_packed_push(&j->unsent, p);
        post_flush_locked(j);
    } else {
        free(p);
    }
    pthread_mutex_unlock(&j->lock);
    return rc;
}

int rpc_receive(struct rpc *c, const void **message)
{
    struct job *j = job_of(c);
    struct timespec until = thread_deadline(UNREAD_MS_MAX);
    int rc = 0;
    protobuf_c_message_free_unpacked(j->received, NULL);
    pthread_mutex_lock(&j->lock);
    while (rc == 0 && !j->gone && !j->half_closed && j->unread.first == NULL)
        rc = thread_wait(&j->news, &j->lock, &until);
    if (j->gone)
        rc = DFS_ECANCELLED;
    struct grpc_packed *p = rc == 0 ? grpc_packed_pop(&j->unread) : NULL;
    post_flush_locked(j);
    pthread_mutex_unlock(&j->lock);
    *message = j->received = p != NULL ? grpc_unpack(j->method->request, bytes_of(p->p, p->n)) : NULL;
    if (p != NULL && j->received == NULL)
        rc = DFS_EPROTO;
    free(p);
    return rc;
}

int rpc_fail(struct rpc *c, int rc, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(c->error, sizeof c->error, fmt, ap);
    va_end(ap);
    return rc;
}

bool rpc_gone(struct rpc *c)
{
    struct job *j = job_of(c);
    pthread_mutex_lock(&j->lock);
    bool gone = j->gone;
    pthread_mutex_unlock(&j->lock);
    return gone;
}

int rpc_sleep(struct rpc *c, uint32_t ms)
{
    struct job *j = job_of(c);
    struct timespec until = thread_deadline(ms);
    pthread_mutex_lock(&j->lock);
    while (!j->gone && thread_wait(&j->news, &j->lock, &until) == 0) {
    }
    pthread_mutex_unlock(&j->lock);
    return rpc_gone(c) ? DFS_ECANCELLED : 0;
}

/* ---- on the method's executor ---- */

/* A new term is stored before any call of that term runs. The token is checked last, because the call may have waited long. */
static int pass_fence(struct job *j)
{
    struct rpc *c = &j->rpc;
    if (j->method->executor != RPC_ON_CONTROL && fence_hear(j->g->deps.fence, &j->fencing_token))
        fence_keep_term(j->g->deps.fence);
    int rc = fence_admit(j->g->deps.fence, &j->fencing_token, strrchr(j->method->path, '/') + 1, c->error, sizeof c->error);
    if (rc != 0)
        metric_add(j->g->deps.fenced_calls, 1);
    return rc;
}

static void job_run(struct job *j)
{
    struct rpc *c = &j->rpc;
    int rc = keyless_check_request(c, j->g->deps.store);
    if (rc == 0 && j->fenced)
        rc = pass_fence(j);
    if (rc == 0 && j->method->effect == RPC_WRITES && atomic_load(&j->g->deps.node->maintenance))
        rc = rpc_fail(c, DFS_EREADONLY, "volume server %s is in maintenance mode: try again later", j->g->deps.node->self_url);
    if (rc == 0)
        rc = j->method->run(c);
    if (rc != RPC_LATER)
        rpc_end(c, rc);
}

static void run_on_store(struct work *w)
{
    job_run(CONTAINER_OF(w, struct job, work));
}

static void run_on_control(struct loop_msg *msg)
{
    job_run(CONTAINER_OF(msg, struct job, step));
}

static void *run_on_thread(void *arg)
{
    pthread_setname_np(pthread_self(), "dfs-call");
    job_run(arg);
    return NULL;
}

/* ---- the request, on the gRPC loop ---- */

static void start_waiting(struct rpc_server *g)
{
    for (struct job *j; g->threads < RPC_THREADS_MAX && (j = STAILQ_FIRST(&g->waiting)) != NULL;) {
        STAILQ_REMOVE_HEAD(&g->waiting, entry);
        g->waiting_count--;
        j->has_thread = j->call != NULL && thread_start(&j->thread, run_on_thread, j) == 0;
        if (j->has_thread)
            g->threads++;
        else
            rpc_end(&j->rpc, DFS_ENOTHREAD);
    }
}

static int job_start(struct job *j)
{
    struct rpc_server *g = j->g;
    struct bytes fencing_token = grpc_call_fencing_token(j->call);
    j->fenced = j->method->effect != RPC_LOOKS && !j->rpc.is_keyless && fencing_token.n > 0;
    if (j->fenced && fencing_token_parse(fencing_token, &j->fencing_token) != 0)
        return rpc_fail(&j->rpc, DFS_EINVAL, "dfs-mandate must contain a cluster id and a term");
    switch (j->method->executor) {
    case RPC_ON_STORE:
        j->work = (struct work){.privileged = true, .run = run_on_store};
        work_submit(store_pool(g->deps.store), &j->work);
        break;
    case RPC_ON_CONTROL:
        job_post(j, g->deps.control, run_on_control);
        break;
    case RPC_ON_THREAD:
    case RPC_ON_RECEIVER:
        if (g->waiting_count == RPC_WAITING_MAX)
            return rpc_fail(&j->rpc, DFS_EBUSY, "%u calls are already waiting: try again later", g->waiting_count);
        STAILQ_INSERT_TAIL(&g->waiting, j, entry);
        g->waiting_count++;
        start_waiting(g);
        break;
    }
    return 0;
}

/* Passes one message at a time: the stream is paused until the method has received it. */
static void hand_on(struct job *j, struct bytes message)
{
    struct grpc_packed *p = grpc_packed_copy(message);
    if (p == NULL) {
        grpc_call_cancel(j->call);
        return;
    }
    grpc_call_pause(j->call);
    pthread_mutex_lock(&j->lock);
    grpc_packed_push(&j->unread, p);
    pthread_cond_broadcast(&j->news);
    pthread_mutex_unlock(&j->lock);
}

static void on_message(struct grpc_call *call, struct bytes message)
{
    struct rpc_server *g = grpc_call_server_arg(call);
    ptrdiff_t row = grpc_call_method(call) - g->rows;
    const struct rpc_method *m = g->methods[row];
    if (grpc_call_user(call) != NULL) {
        if (m->executor == RPC_ON_RECEIVER)
            hand_on(grpc_call_user(call), message);
        else
            grpc_call_finish(call, GRPC_INVALID_ARGUMENT, "one message was expected");
        return;
    }
    struct job *j = malloc(sizeof *j);
    ProtobufCMessage *q = j != NULL ? grpc_unpack(m->request, message) : NULL;
    if (q == NULL) {
        free(j);
        grpc_call_finish(call, GRPC_INVALID_ARGUMENT, "not a %s", m->request->name);
        return;
    }
    *j = (struct job){
        .rpc = {.arg = g->args[row], .request = q}, .g = g, .method = m, .request = q, .call = call, .flush.run = on_flush};
    j->rpc.is_keyless = gate_admits_keyless() && !gate_call_has_key(g->deps.gate, call);
    pthread_mutex_init(&j->lock, NULL);
    pthread_cond_init(&j->news, NULL);
    grpc_call_set_user(call, j);
    int rc = job_start(j);
    if (rc != 0)
        rpc_end(&j->rpc, rc);
}

static void on_writable(struct grpc_call *call)
{
    if (grpc_call_user(call) != NULL)
        flush(grpc_call_user(call), UNSENT_BYTES_MAX);
}

static void announce(struct job *j, bool *news)
{
    pthread_mutex_lock(&j->lock);
    *news = true;
    pthread_cond_broadcast(&j->news);
    pthread_mutex_unlock(&j->lock);
}

static void on_half_close(struct grpc_call *call)
{
    struct job *j = grpc_call_user(call);
    if (j != NULL)
        announce(j, &j->half_closed);
    else
        grpc_call_finish(call, GRPC_INVALID_ARGUMENT, "the call has no request message");
}

static void on_closed(struct grpc_call *call, enum grpc_status, struct bytes)
{
    struct job *j = grpc_call_user(call);
    if (j == NULL)
        return;
    j->call = NULL;
    announce(j, &j->gone);
}

static bool admits(struct grpc_call *call)
{
    struct rpc_server *g = grpc_call_server_arg(call);
    return gate_admits_call(g->deps.gate, call, cluster_key_accepts(g->deps.cluster_key, grpc_call_issued_key(call)), NULL);
}

/* ---- lifecycle ---- */

static uint32_t list_methods(struct rpc_server *g, const struct rpc_service *services)
{
    static const struct grpc_call_ops ops = {
        .on_message = on_message, .on_half_close = on_half_close, .on_writable = on_writable, .on_closed = on_closed};
    uint32_t n = 0;
    for (; services->methods != NULL; services++)
        for (const struct rpc_method *m = services->methods; m->path != NULL; m++) {
            CHECK(n < METHODS_MAX);
            g->methods[n] = m;
            g->args[n] = services->arg;
            g->rows[n++] = (struct grpc_method){m->path, &ops, m->message_max, m->permission};
        }
    return n;
}

int rpc_server_new(const struct rpc_deps *deps, const struct rpc_service *services, struct rpc_server **out)
{
    struct rpc_server *g = calloc(1, sizeof *g);
    if (g == NULL)
        return DFS_ENOMEM;
    g->deps = *deps;
    STAILQ_INIT(&g->waiting);
    int rc = loop_new("dfs-grpc", &g->loop);
    struct grpc_server_options o = {
        .loop = g->loop,
        .host = deps->node->o.ip_bind_cluster,
        .port = deps->node->o.port_grpc,
        .tls = TLS_GRPC_VOLUME,
        .methods = g->rows,
        .method_count = list_methods(g, services),
        .admits = admits,
        .arg = g,
    };
    if (rc == 0)
        rc = grpc_server_new(&o, &g->server);
    if (rc == 0)
        *out = g;
    else
        rpc_server_free(g);
    return rc;
}

int rpc_server_start(struct rpc_server *g)
{
    int rc = loop_start(g->loop);
    g->started = rc == 0;
    return rc;
}

static void on_drain(struct loop_msg *msg)
{
    struct rpc_server *g = CONTAINER_OF(msg, struct rpc_server, drain);
    if (g->server != NULL)
        grpc_server_drain(g->server);
}

void rpc_server_drain(struct rpc_server *g)
{
    if (g->drain.run != NULL)
        return;
    g->drain.run = on_drain;
    loop_post(g->loop, &g->drain);
}

static void on_stop(struct loop_msg *msg)
{
    struct rpc_server *g = CONTAINER_OF(msg, struct rpc_server, stop);
    grpc_server_free(g->server);
    g->server = NULL;
    stop_when_idle(g);
}

void rpc_server_stop(struct rpc_server *g)
{
    if (g == NULL || !g->started)
        return;
    g->stop.run = on_stop;
    loop_post(g->loop, &g->stop);
    loop_join(g->loop);
}

void rpc_server_free(struct rpc_server *g)
{
    if (g == NULL)
        return;
    loop_run_posted(g->deps.control);
    if (g->loop != NULL)
        loop_run_posted(g->loop);
    grpc_server_free(g->server);
    loop_free(g->loop);
    free(g);
}
