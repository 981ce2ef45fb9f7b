/* A stream has two sides: the reader, which blocks, and the loop, which owns the call.  The reader signals every change with one
 * message, `poke`, and the loop then starts, resumes or ends the call.  The loop frees the stream. */
#include "net/grpc/grpc_caller.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/queue.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/grpc/grpc_internal.h"
#include "net/grpc/grpc_packed.h"
#include "net/http/cluster_key.h"
#include "net/sys/clock.h"
#include "net/sys/thread.h"

#define SILENCE_MS_DEFAULT 60000u
#define UNREAD_BYTES_MAX (2u << 20)
#define IDLE_CONNECTIONS_MAX 256u

/* A channel and its destination. */
struct connection {
    TAILQ_ENTRY(connection) entry;
    struct addr to;
    struct grpc_channel *channel;
    uint32_t calls;
};

struct grpc_caller {
    enum tls_use tls;
    struct cluster_key *issued_key;       /* or NULL */
    TAILQ_HEAD(, connection) connections; /* owned by the loop; most recently used first */

    pthread_mutex_t lock; /* protects the fields below, and the shared part of every stream */
    pthread_cond_t changed;
    struct loop *loop; /* NULL before the first call */
    bool stopped;
};

struct grpc_stream {
    struct grpc_caller *caller;
    struct addr to;
    char path[GRPC_PATH_MAX + 1];
    uint32_t deadline_ms;
    size_t message_max;

    /* owned by the reader */
    struct grpc_sync_call *sc;
    ProtobufCMessage *current;

    /* owned by the loop */
    struct grpc_packed *request; /* NULL once the call is started */
    struct grpc_call *call;
    struct connection *connection;

    /* shared */
    _Atomic uint64_t heard_ms;
    struct loop_msg poke;
    struct grpc_packed_queue unread;
    bool poked, paused, ended, abandoned;
    enum grpc_status status;
    char why[GRPC_WHY_MAX];
};

/* ---- on the loop ---- */

static void connection_free(struct grpc_caller *c, struct connection *l)
{
    TAILQ_REMOVE(&c->connections, l, entry);
    grpc_channel_free(l->channel);
    free(l);
}

static int connection_for(struct grpc_caller *c, const struct addr *to, struct connection **out)
{
    struct connection *l, *idlest = NULL;
    uint32_t idle = 0;
    char key[CLUSTER_KEY_BYTES + 1];
    TAILQ_FOREACH(l, &c->connections, entry)
    {
        if (l->to.grpc_port == to->grpc_port && addr_same_host(l->to.host, to->host) && strcmp(l->to.name, to->name) == 0)
            break;
        if (l->calls == 0 && ++idle >= IDLE_CONNECTIONS_MAX)
            idlest = l;
    }
    if (l != NULL) {
        TAILQ_REMOVE(&c->connections, l, entry);
    } else {
        l = calloc(1, sizeof *l);
        int rc = l == NULL ? DFS_ENOMEM : grpc_channel_new(c->loop, to, NULL, NULL, &l->channel);
        if (rc != 0) {
            free(l);
            return rc;
        }
        l->to = *to;
        grpc_channel_set_tls(l->channel, c->tls);
    }
    if (c->issued_key != NULL)
        grpc_channel_set_issued_key(l->channel, cluster_key_text(c->issued_key, key));
    TAILQ_INSERT_HEAD(&c->connections, l, entry);
    if (idlest != NULL)
        connection_free(c, idlest);
    *out = l;
    return 0;
}

static void stream_free(struct grpc_stream *st)
{
    grpc_packed_clear(&st->unread);
    free(st->request);
    free(st);
}

static void stream_end(struct grpc_stream *st, enum grpc_status status, struct bytes why)
{
    pthread_mutex_lock(&st->caller->lock);
    st->ended = true;
    st->status = status;
    snprintf(st->why, sizeof st->why, "%.*s", (int)why.n, why.n > 0 ? (const char *)why.p : "");
    bool unused = st->abandoned && !st->poked;
    pthread_cond_broadcast(&st->caller->changed);
    pthread_mutex_unlock(&st->caller->lock);
    if (unused)
        stream_free(st);
}

static void on_message(struct grpc_call *call, struct bytes message)
{
    struct grpc_stream *st = grpc_call_user(call);
    struct grpc_packed *p = grpc_packed_copy(message);
    if (p == NULL) {
        grpc_call_cancel(call);
        return;
    }
    pthread_mutex_lock(&st->caller->lock);
    grpc_packed_push(&st->unread, p);
    if (st->unread.bytes > UNREAD_BYTES_MAX) {
        st->paused = true;
        grpc_call_pause(call);
    }
    pthread_cond_broadcast(&st->caller->changed);
    pthread_mutex_unlock(&st->caller->lock);
}

static void on_bytes(struct grpc_call *call)
{
    struct grpc_stream *st = grpc_call_user(call);
    atomic_store_explicit(&st->heard_ms, clock_mono_ms(), memory_order_relaxed);
}

static void on_closed(struct grpc_call *call, enum grpc_status status, struct bytes message)
{
    struct grpc_stream *st = grpc_call_user(call);
    st->call = NULL;
    st->connection->calls--;
    stream_end(st, status, message);
}

static void stream_start(struct grpc_stream *st)
{
    static const struct grpc_call_ops ops = {.on_message = on_message, .on_closed = on_closed};
    struct grpc_packed *request = st->request;
    st->request = NULL;
    int rc = connection_for(st->caller, &st->to, &st->connection);
    if (rc == 0) {
        grpc_channel_set_message_max(st->connection->channel, st->message_max);
        rc = grpc_call_request(st->connection->channel, st->path, (struct grpc_request){.raw = bytes_of(request->p, request->n)},
                               &ops, st, st->deadline_ms, &st->call);
    }
    if (rc != 0) {
        stream_end(st, GRPC_UNAVAILABLE, bytes_str(dfs_err_text(rc)));
    } else {
        st->connection->calls++;
        st->call->on_bytes = on_bytes;
    }
    free(request);
}

static void on_poke(struct loop_msg *msg)
{
    struct grpc_stream *st = CONTAINER_OF(msg, struct grpc_stream, poke);
    pthread_mutex_lock(&st->caller->lock);
    st->poked = false;
    bool abandoned = st->abandoned;
    pthread_mutex_unlock(&st->caller->lock);
    if (abandoned && st->call == NULL)
        stream_free(st);
    else if (abandoned)
        grpc_call_cancel(st->call);
    else if (st->request != NULL)
        stream_start(st);
    else if (st->call != NULL)
        grpc_call_resume(st->call);
}

/* ---- the reader ---- */

static void poke_locked(struct grpc_stream *st)
{
    if (!st->poked)
        loop_post(st->caller->loop, &st->poke);
    st->poked = true;
}

static int fail(struct grpc_sync_call *sc, int rc)
{
    sc->status = rc == DFS_EUNAVAILABLE ? GRPC_UNAVAILABLE : grpc_status_from_err(rc);
    snprintf(sc->why, sizeof sc->why, "%s", dfs_err_text(rc));
    return rc;
}

static int need_loop_locked(struct grpc_caller *c)
{
    if (c->stopped)
        return DFS_ECANCELLED;
    if (c->loop != NULL)
        return 0;
    int rc = loop_new("dfs-caller", &c->loop);
    if (rc == 0)
        rc = loop_start(c->loop);
    if (rc != 0) {
        loop_free(c->loop);
        c->loop = NULL;
    }
    return rc;
}

int grpc_stream_open(struct grpc_caller *c, struct grpc_sync_call *sc, struct grpc_stream **out)
{
    CHECK(loop_current() == NULL && strlen(sc->path) <= GRPC_PATH_MAX);
    sc->status = GRPC_OK;
    sc->why[0] = '\0';
    struct grpc_stream *st = malloc(sizeof *st);
    if (st == NULL)
        return fail(sc, DFS_ENOMEM);
    *st = (struct grpc_stream){.caller = c, .to = *sc->to, .deadline_ms = sc->deadline_ms, .sc = sc, .poke.run = on_poke};
    st->heard_ms = clock_mono_ms();
    snprintf(st->path, sizeof st->path, "%s", sc->path);
    st->message_max = sc->message_max != 0 ? sc->message_max : GRPC_RESPONSE_MAX_DEFAULT;
    st->request = grpc_packed_new(sc->request);
    int rc = st->request == NULL ? DFS_ENOMEM : addr_look_up(&st->to) != 0 ? DFS_EUNAVAILABLE : 0;

    pthread_mutex_lock(&c->lock);
    if (rc == 0)
        rc = need_loop_locked(c);
    if (rc == 0)
        poke_locked(st);
    pthread_mutex_unlock(&c->lock);
    if (rc != 0) {
        stream_free(st);
        return fail(sc, rc);
    }
    *out = st;
    return 0;
}

uint64_t grpc_stream_heard_ms(const struct grpc_stream *st)
{
    return atomic_load_explicit(&st->heard_ms, memory_order_relaxed);
}

/* Waits for a message or the end of the stream, for as long as bytes arrive. */
static int wait_locked(struct grpc_stream *st)
{
    struct grpc_caller *c = st->caller;
    uint64_t silence_ms = st->sc->silence_ms != 0 ? st->sc->silence_ms : SILENCE_MS_DEFAULT;
    uint64_t began_ms = clock_mono_ms();

    while (!c->stopped) {
        if (st->unread.first != NULL || st->ended)
            return 0;
        uint64_t due_ms = max_u64(began_ms, grpc_stream_heard_ms(st)) + silence_ms;
        uint64_t now_ms = clock_mono_ms();
        if (now_ms >= due_ms)
            return DFS_ETIMEOUT;
        struct timespec until = thread_deadline(due_ms - now_ms);
        (void)thread_wait(&c->changed, &c->lock, &until);
    }
    return DFS_ECANCELLED;
}

static void drop_current(struct grpc_stream *st)
{
    if (st->current != NULL)
        protobuf_c_message_free_unpacked(st->current, NULL);
    st->current = NULL;
}

int grpc_stream_next(struct grpc_stream *st, const ProtobufCMessage **message)
{
    drop_current(st);
    *message = NULL;
    pthread_mutex_lock(&st->caller->lock);
    int rc = wait_locked(st);
    struct grpc_packed *p = rc == 0 ? grpc_packed_pop(&st->unread) : NULL;
    if (st->paused && st->unread.bytes <= UNREAD_BYTES_MAX / 2) {
        st->paused = false;
        poke_locked(st);
    }
    pthread_mutex_unlock(&st->caller->lock);
    if (rc != 0)
        return fail(st->sc, rc);
    if (p == NULL) {
        st->sc->status = st->status;
        memcpy(st->sc->why, st->why, sizeof st->why);
        return grpc_err_from_status(st->status);
    }
    *message = st->current = grpc_unpack(st->sc->response_type, bytes_of(p->p, p->n));
    free(p);
    return st->current != NULL ? 0 : fail(st->sc, DFS_EPROTO);
}

void grpc_stream_close(struct grpc_stream *st)
{
    if (st == NULL)
        return;
    struct grpc_caller *c = st->caller;
    drop_current(st);
    pthread_mutex_lock(&c->lock);
    st->abandoned = true;
    poke_locked(st);
    pthread_mutex_unlock(&c->lock);
}

int grpc_caller_each(struct grpc_caller *c, struct grpc_sync_call *sc, int (*take)(void *arg, const ProtobufCMessage *message),
                     void *arg)
{
    struct grpc_stream *st = NULL;
    int rc = grpc_stream_open(c, sc, &st);
    while (rc == 0) {
        const ProtobufCMessage *m;
        rc = grpc_stream_next(st, &m);
        if (m == NULL)
            break;
        rc = take(arg, m);
        if (rc != 0)
            fail(sc, rc);
    }
    grpc_stream_close(st);
    return rc;
}

int grpc_caller_call(struct grpc_caller *c, struct grpc_sync_call *sc, ProtobufCMessage **response)
{
    struct grpc_stream *st = NULL;
    const ProtobufCMessage *m;
    int rc = grpc_stream_open(c, sc, &st);
    if (rc != 0)
        return rc;
    rc = grpc_stream_next(st, &m);
    ProtobufCMessage *first = st->current;
    st->current = NULL;
    if (rc == 0)
        rc = grpc_stream_next(st, &m);
    if (rc == 0 && (first == NULL || m != NULL))
        rc = fail(sc, DFS_EPROTO);
    grpc_stream_close(st);
    if (rc == 0 && response != NULL)
        *response = first;
    else if (first != NULL)
        protobuf_c_message_free_unpacked(first, NULL);
    return rc;
}

/* ---- life ---- */

int grpc_caller_new(enum tls_use tls, struct grpc_caller **out)
{
    struct grpc_caller *c = calloc(1, sizeof *c);
    if (c == NULL)
        return DFS_ENOMEM;
    c->tls = tls;
    TAILQ_INIT(&c->connections);
    pthread_mutex_init(&c->lock, NULL);
    pthread_cond_init(&c->changed, NULL);
    *out = c;
    return 0;
}

void grpc_caller_set_issued_key(struct grpc_caller *c, struct cluster_key *key)
{
    c->issued_key = key;
}

void grpc_caller_stop(struct grpc_caller *c)
{
    if (c == NULL)
        return;
    pthread_mutex_lock(&c->lock);
    c->stopped = true;
    pthread_cond_broadcast(&c->changed);
    pthread_mutex_unlock(&c->lock);
}

void grpc_caller_free(struct grpc_caller *c)
{
    if (c == NULL)
        return;
    if (c->loop != NULL) {
        loop_stop(c->loop);
        loop_join(c->loop);
    }
    for (struct connection *l = TAILQ_FIRST(&c->connections), *next; l != NULL; l = next) {
        next = TAILQ_NEXT(l, entry);
        connection_free(c, l);
    }
    loop_free(c->loop);
    pthread_cond_destroy(&c->changed);
    pthread_mutex_destroy(&c->lock);
    free(c);
}
