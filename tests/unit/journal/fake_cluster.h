/* A cluster in memory for the tests of the journal.  It defines the functions of the cluster client and of the register client that
 * a journal calls, so the linker leaves the real ones out.  Requests take effect and get their responses in a random order, and
 * some fail in each of the ways that real ones do.  It checks that no id is written twice. */
#ifndef DFS_TESTS_UNIT_JOURNAL_FAKE_CLUSTER_H
#define DFS_TESTS_UNIT_JOURNAL_FAKE_CLUSTER_H

#include "net/client/timing.h"
#include "tests/unit/bench/unit.h"

#include "gateway/journal/failure_report.h"
#include "gateway/journal/header.h"
#include "gateway/journal/register_client.h"
#include "needle/err.h"
#include "net/delete_run.h"

#define FAKE_BUCKETS 8192u
#define FAKE_EVENTS_MAX 1024u
#define FAKE_REGISTERS_MAX 8u
#define FAKE_VOLUMES 5u

/* It stays after a delete, without data. */
struct fake_needle {
    struct fake_needle *next;
    struct fid fid;
    char *data;
    size_t bytes;
};

/* A request that first takes effect and then gets its response.  After a cancel, its owner is NULL, and it may still take effect. */
struct fake_event {
    enum { FAKE_OBJECT, FAKE_ASSIGN, FAKE_REGISTER } kind;
    void *owner;
    bool has_run;
    int rc, status;
    enum object_kind object_kind;
    struct fake_needle needle; /* after a read, only the data that it asked for */
    uint64_t offset, length;
    uint64_t further_keys;
    bool uses_reserve, completes_checkpoint, is_unverified, deletes_runs;
    struct register_call *call; /* a copy */
};

static struct {
    struct loop *loop;
    struct loop_timer timer;
    uint64_t random, next_key;
    struct fake_needle *needles[FAKE_BUCKETS];
    struct fake_event events[FAKE_EVENTS_MAX];
    uint32_t event_count, most_events;
    struct journal_register registers[FAKE_REGISTERS_MAX];
    struct journal_request request; /* for the next renewal */
    struct journal_report report;   /* of the last renewal */
    uint32_t stored[JOURNAL_PROBE + 1]; /* needles of each kind; [0]: of all kinds */
    uint64_t deletes, root_bytes;   /* ids so far; the size of the last root */
    uint64_t delete_requests;
    uint64_t reads, read_bytes, written_bytes;
    uint64_t read_retries;
    bool is_avoided[1 + FAKE_VOLUMES]; /* the last write to that volume has failed */

    /* Faults. */
    uint32_t failure_percent;
    bool has_old_servers; /* they delete no runs */
    bool is_full, is_silent, lacks_key, holds_reads, holds_deletes, holds_renewals, lease_is_over, fails_deletes;
    bool damages_unverified; /* as if the first replica of each needle were corrupt */
    bool has_low_reserve;    /* a full store accepts only writes of up to 256 KiB, and those with remaining=0 */
    uint32_t offline_volume;
    enum journal_needle_kind rejected_kind; /* writes of this kind fail; 0: none */
    uint64_t rejections;
    uint32_t changes_left; /* if not 0, the cluster pauses after so many writes and commits, until fake_resume() */
    bool is_paused;
    const char *excluded_gateway; /* its address, or NULL */
} fake;

static inline uint32_t fake_below(uint32_t n)
{
    return (uint32_t)(next_random(&fake.random) % n);
}

static inline bool fake_fails(void)
{
    return fake_below(100) < fake.failure_percent;
}

/* ---- needles ---- */

static inline struct fake_needle *fake_find(const struct fid *fid)
{
    struct fake_needle *n = fake.needles[fid->key % FAKE_BUCKETS];

    while (n != NULL && n->fid.key != fid->key)
        n = n->next;
    if (n != NULL)
        assert_true(n->fid.volume_id == fid->volume_id && n->fid.cookie == fid->cookie);
    return n;
}

static inline bool fake_has(const struct fid *fid)
{
    const struct fake_needle *n = fake_find(fid);

    return n != NULL && n->data != NULL;
}

static inline enum journal_needle_kind fake_kind_of(const struct fake_needle *n)
{
    struct journal_header h;

    assert_int_equal(journal_header_peek(bytes_of(n->data, n->bytes), &h), 0);
    return h.kind;
}

/* Stores data in a needle, or takes them out with NULL and returns them. */
static inline char *fake_set(struct fake_needle *n, char *data)
{
    char *old = n->data;

    n->data = data != NULL ? data : old;
    fake.stored[0] += data != NULL ? 1u : -1u;
    fake.stored[fake_kind_of(n)] += data != NULL ? 1u : -1u;
    n->data = data;
    return old;
}

/* A failure stands for a replica that has just been replaced with an old one. */
static inline void fake_delete(struct fake_event *e)
{
    struct fake_needle *n = fake_find(&e->needle.fid);

    if (n == NULL || n->data == NULL)
        e->rc = DFS_ENOTFOUND;
    else
        free(fake_set(n, NULL));
    e->deletes_runs = !fake.has_old_servers && !fake_fails();
    for (uint32_t i = 0; e->deletes_runs && i < FURTHER_KEYS_MAX; i++) {
        struct fid fid = e->needle.fid;

        fid.key += i + 1;
        if ((e->further_keys >> i & 1) != 0 && fake_has(&fid))
            free(fake_set(fake_find(&fid), NULL));
    }
}

static inline void fake_run_object(struct fake_event *e)
{
    struct fake_needle *n = fake_find(&e->needle.fid);

    if (e->needle.fid.volume_id == fake.offline_volume || (e->object_kind == OBJECT_DELETE && fake.fails_deletes) || fake_fails()) {
        e->rc = DFS_ETIMEOUT;
    } else if (e->object_kind == OBJECT_OVERWRITE && fake.is_full &&
               (!e->uses_reserve || (fake.has_low_reserve && e->needle.bytes > 256u << 10 && !e->completes_checkpoint))) {
        e->rc = DFS_EPROTO;
        e->status = 507;
    } else if (e->object_kind == OBJECT_OVERWRITE && fake_kind_of(&e->needle) == fake.rejected_kind) {
        e->rc = DFS_EPROTO;
        e->status = fake.lacks_key ? 401 : fake.is_full ? 507 : 500;
        fake.rejections++;
    } else if (e->object_kind == OBJECT_OVERWRITE) {
        n->bytes = e->needle.bytes;
        fake.written_bytes += n->bytes;
        fake_set(n, e->needle.data);
        e->needle.data = NULL;
        fake.root_bytes = fake_kind_of(n) == JOURNAL_ROOT ? n->bytes : fake.root_bytes;
        e->rc = fake_fails() ? DFS_ETIMEOUT : 0;
    } else if (e->object_kind == OBJECT_DELETE) {
        fake_delete(e);
    } else if (n == NULL || n->data == NULL) {
        e->rc = DFS_ENOTFOUND;
    } else {
        assert_true(e->offset + e->length <= n->bytes);
        e->length = e->length != 0 ? e->length : n->bytes;
        e->needle.data = memcpy(malloc(e->length), n->data + e->offset, e->length);
        fake.reads++;
        fake.read_bytes += e->length;
        if (e->is_unverified && fake.damages_unverified)
            e->needle.data[e->length / 2] ^= 1;
        e->needle.bytes = n->bytes;
    }
}

static inline void fake_respond_object(struct fake_event *e)
{
    struct object_op *op = e->owner;

    if (e->rc == DFS_ETIMEOUT && op->req.retry.is_persistent) {
        if (op->req.retry.patience_ms == 0 || loop_now_ms(fake.loop) < op->started_ms + op->req.retry.patience_ms) {
            fake.read_retries++;
            loop_timer_set(&op->timer, retry_pause_ms(++op->failures));
            return;
        }
        e->rc = DFS_EUNAVAILABLE;
    }
    if (e->rc == 0 && op->req.kind == OBJECT_READ) {
        op->size_bytes = e->needle.bytes;
        if (op->req.head != NULL)
            assert_int_equal(op->req.head(op, NULL), 0);
        op->req.take(op, 0, bytes_of(e->needle.data, e->length));
    }
    op->rc = e->rc;
    op->status = e->status;
    op->call_rc = e->rc == DFS_ETIMEOUT ? e->rc : 0;
    op->is_gone = e->rc == DFS_ENOTFOUND;
    op->deletes_runs = e->deletes_runs;
    snprintf(op->error, sizeof op->error, "%s", dfs_err_text(e->rc));
    op->state = OBJECT_IDLE;
    op->req.done(op, op->rc);
}

/* ---- the masters ---- */

static inline void fake_respond_assign(struct fake_event *e)
{
    static const struct addr server = {.host = "127.0.0.1", .port = 8080};
    struct master_assign *a = e->owner;

    a->addr = &server;
    a->status = fake.is_full && strstr(a->query.p, "reserve=true") == NULL ? 406 : fake_fails() ? 503 : 200;
    a->reply.count = strtoull(a->query.p + strlen("count="), NULL, 10);
    a->reply.max_bytes = UINT64_MAX;
    do
        a->reply.fid = (struct fid){1 + fake_below(FAKE_VOLUMES), fake_below(UINT32_MAX), ++fake.next_key};
    while (a->reply.fid.volume_id == fake.offline_volume);
    fake.next_key += a->reply.count;
    snprintf(a->reply.error, sizeof a->reply.error, "status %d", a->status);
    a->done(a, a->status == 200 ? 0 : DFS_ENOSPC);
}

/* With id 0 and no name: a free entry. */
static inline struct journal_register *fake_register(uint64_t id, const char *name)
{
    for (struct journal_register *r = fake.registers; r < fake.registers + FAKE_REGISTERS_MAX; r++)
        if (id != 0 || name[0] == '\0' ? r->id == id : strcmp(r->name, name) == 0)
            return r;
    return NULL;
}

static inline int fake_change_register(struct register_call *c, struct journal_register *r)
{
    const struct journal_register *q = &c->reg;
    bool holds = r->epoch == q->epoch && r->holder == q->holder;

    if (fake.excluded_gateway != NULL && (c->op == REGISTER_TAKE || c->op == REGISTER_RENEW)) {
        snprintf(c->excluded_gateways, sizeof c->excluded_gateways, "other:1,%s", fake.excluded_gateway);
        if (strcmp(q->address, fake.excluded_gateway) == 0)
            return DFS_EBUSY;
    }
    switch (c->op) {
    case REGISTER_TAKE:
        if (r->epoch != q->epoch)
            return r->epoch == q->epoch + 1 && r->holder == q->holder ? 0 : DFS_ESTALE;
        if (r->holder != 0 && r->holder != q->holder && !fake.lease_is_over)
            return DFS_EBUSY;
        r->epoch++;
        r->holder = q->holder;
        r->lease_ms = q->lease_ms;
        memcpy(r->address, q->address, sizeof r->address);
        return 0;
    case REGISTER_RENEW:
        fake.report = c->report;
        c->requests[0] = fake.request;
        c->request_count = holds && fake.request.kind != 0;
        fake.request.kind = 0;
        return holds ? 0 : DFS_ESTALE;
    case REGISTER_COMMIT:
    case REGISTER_RENAME:
        if (!holds || r->version != q->version)
            return r->epoch == q->epoch && r->root.key == q->root.key ? 0 : DFS_ESTALE;
        assert_true(fake_has(&q->root));
        r->version++;
        r->root = q->root;
        r->usage = q->usage;
        r->holder = c->release ? 0 : r->holder;
        if (c->op == REGISTER_RENAME)
            memcpy(r->name, q->name, sizeof r->name);
        if (c->drop_name)
            r->name[0] = '\0';
        return 0;
    case REGISTER_REMOVE:
        if (!holds || r->version != q->version)
            return DFS_ESTALE;
        *r = (struct journal_register){0};
        return 0;
    case REGISTER_REQUEST:
        fake.request = c->requests[0];
        return 0;
    default:
        return 0;
    }
}

static inline int fake_run_register(struct register_call *c)
{
    struct journal_register *r = fake_register(c->reg.id, c->reg.name);

    c->collections = (struct journal_collections){"log", "data", "s3", "fs"};
    if (c->op == REGISTER_ENABLE)
        return 0;
    if (c->op == REGISTER_CREATE && r == NULL) {
        if (fake_register(0, c->reg.name) != NULL)
            return DFS_EEXIST;
        r = fake_register(0, "");
        *r = c->reg;
    }
    if (r == NULL)
        return DFS_ENOTFOUND;
    int rc = fake_change_register(c, r);
    c->reg = *r;
    c->lease_left_ms = r->holder != 0 && !fake.lease_is_over ? r->lease_ms : 0;
    return rc;
}

/* ---- the order of events ---- */

static inline void fake_next_event(void *)
{
    if (fake.event_count == 0 || fake.is_paused)
        return;
    loop_timer_set(&fake.timer, 0);
    struct fake_event *at = &fake.events[fake_below(fake.event_count)], e = *at;
    if (e.owner != NULL && ((fake.holds_reads && e.kind == FAKE_OBJECT && e.object_kind == OBJECT_READ && !e.has_run) ||
                            (fake.holds_deletes && e.kind == FAKE_OBJECT && e.object_kind == OBJECT_DELETE) ||
                            (fake.holds_renewals && e.kind == FAKE_REGISTER && e.call->op == REGISTER_RENEW))) {
        loop_timer_set(&fake.timer, fake.event_count == 1);
        return;
    }
    if (!e.has_run) {
        bool is_change = e.kind == FAKE_REGISTER ? e.call->op == REGISTER_COMMIT
                                                 : e.kind == FAKE_OBJECT && e.object_kind == OBJECT_OVERWRITE;

        fake.is_paused = is_change && fake.changes_left > 0 && --fake.changes_left == 0;
        at->has_run = true;
        if (e.kind == FAKE_OBJECT)
            fake_run_object(at);
        if (e.kind == FAKE_REGISTER)
            at->rc = fake_fails() ? DFS_ETIMEOUT : fake_run_register(e.call);
        return;
    }
    *at = fake.events[--fake.event_count];
    if (e.owner != NULL && e.kind == FAKE_OBJECT)
        fake_respond_object(&e);
    if (e.owner != NULL && e.kind == FAKE_ASSIGN)
        fake_respond_assign(&e);
    if (e.owner != NULL && e.kind == FAKE_REGISTER) {
        snprintf(e.call->error, sizeof e.call->error, "%s", dfs_err_text(e.rc));
        e.call->exchange = NULL;
        *(struct register_call *)e.owner = *e.call;
        e.call->done(e.owner, fake_fails() ? DFS_ETIMEOUT : e.rc);
    }
    free(e.needle.data);
    free(e.call);
}

static inline void fake_resume(void)
{
    fake.changes_left = 0;
    fake.is_paused = false;
    loop_timer_set(&fake.timer, 0);
}

static inline void fake_add(struct fake_event e)
{
    assert_true(fake.event_count < FAKE_EVENTS_MAX);
    fake.events[fake.event_count++] = e;
    fake.most_events = (uint32_t)max_u64(fake.most_events, fake.event_count);
    loop_timer_set(&fake.timer, 0);
}

static inline void fake_cancel(const void *owner)
{
    for (uint32_t i = 0; i < fake.event_count; i++)
        if (fake.events[i].owner == owner)
            fake.events[i].owner = NULL;
}

static inline void fake_start(struct loop *loop, uint64_t seed)
{
    memset(&fake, 0, sizeof fake);
    fake.loop = loop;
    fake.random = seed;
    loop_timer_init(&fake.timer, loop, fake_next_event, NULL);
}

/* When no event is left. */
static inline void fake_stop(void)
{
    loop_timer_release(&fake.timer);
    for (uint32_t i = 0; i < FAKE_BUCKETS; i++) {
        for (struct fake_needle *n = fake.needles[i], *next; n != NULL; n = next) {
            next = n->next;
            free(n->data);
            free(n);
        }
    }
}

/* ---- what the journal calls ---- */

static inline void fake_send_object(void *arg)
{
    struct object_op *op = arg;
    struct fake_event e = {FAKE_OBJECT, op, .object_kind = op->req.kind, .needle.fid = op->req.fid};

    e.offset = op->req.offset;
    e.length = op->req.length;
    e.is_unverified = bytes_eq(op->req.query, BYTES_LIT("?verify=false"));
    if (op->req.kind == OBJECT_DELETE) {
        e.further_keys = further_keys_in_target(op->req.query);
        fake.deletes += 1 + (uint64_t)__builtin_popcountll(e.further_keys);
        fake.delete_requests++;
    }
    if (op->req.kind == OBJECT_OVERWRITE) {
        struct fake_needle *n = calloc(1, sizeof *n), **bucket = &fake.needles[op->fid.key % FAKE_BUCKETS];
        struct text body;

        assert_null(fake_find(&op->fid));
        assert_non_null(strstr(op->req.query.p, "fsync=true"));
        *n = (struct fake_needle){*bucket, .fid = op->fid};
        *bucket = n;
        text_open(&body);
        for (uint32_t i = 0; i < op->req.body_count; i++)
            fwrite(op->req.body[i].p, 1, op->req.body[i].n, body.f);
        fclose(body.f);
        e.needle.data = body.p;
        e.needle.bytes = body.n;
        e.uses_reserve = strstr(op->req.query.p, "reserve=true") != NULL;
        e.completes_checkpoint = strstr(op->req.query.p, "remaining=0") != NULL;
    }
    fake_add(e);
}

int object_start(const struct object_client *c, struct object_op *op)
{
    assert_int_equal(op->state, OBJECT_IDLE);
    op->state = OBJECT_CALLING;
    op->fid = op->req.fid;
    op->failures = 0;
    op->started_ms = loop_now_ms(c->loop);
    loop_timer_init(&op->timer, c->loop, fake_send_object, op);
    fake_send_object(op);
    return 0;
}

void object_cancel(struct object_op *op)
{
    if (op->state == OBJECT_IDLE)
        return;
    fake_cancel(op);
    loop_timer_release(&op->timer);
    fake_respond_object(&(struct fake_event){.owner = op, .rc = DFS_ECANCELLED});
}

void object_set_timeout(struct object_op *op, uint32_t ms)
{
    (void)op, (void)ms;
}

void object_query_add(char *query, size_t cap, const char *key, const char *value)
{
    snprintf(query + strlen(query), cap - strlen(query), "&%s=%s", key, value != NULL ? value : "");
}

int master_assign_start(struct master_client *, struct master_assign *a)
{
    fake_add((struct fake_event){FAKE_ASSIGN, .owner = a});
    return 0;
}

void master_assign_cancel(struct master_assign *a)
{
    fake_cancel(a);
}

/* The masters of this cluster respond only to assigns and to calls about registers. */
int master_call_start(struct master_client *, struct master_call *)
{
    return DFS_EUNAVAILABLE;
}

void master_call_cancel(struct master_call *)
{
}

const char *master_wrong_port_text(int, struct bytes)
{
    return NULL;
}

void master_client_forget(struct master_client *m, uint32_t volume_id)
{
    (void)m, (void)volume_id;
}

void master_client_note_write(struct master_client *m, uint32_t volume_id, const struct addr *primary, int rc, int call_rc)
{
    (void)m, (void)primary, (void)call_rc;
    fake.is_avoided[volume_id] = rc != 0;
}

bool master_client_avoids(struct master_client *m, uint32_t volume_id, const struct addr *primary)
{
    (void)m, (void)primary;
    return fake.is_avoided[volume_id] || fake.is_silent;
}

bool master_client_has_silent_server(const struct master_client *)
{
    return false;
}

void master_client_probe(struct master_client *m, uint32_t volume_id, const struct addr *primary)
{
    (void)m, (void)volume_id, (void)primary;
}

const struct addr *master_client_local_replica(struct master_client *, uint32_t)
{
    return NULL;
}

const struct addr *master_client_next_primary(struct master_client *m, uint32_t volume_id, const struct addr *assigned)
{
    (void)m, (void)volume_id;
    return assigned;
}

bool master_client_is_silent(const struct master_client *m, const struct addr *server)
{
    (void)m, (void)server;
    return fake.is_silent;
}

int register_call_start(const struct object_client *, struct register_call *call)
{
    fake_add((struct fake_event){FAKE_REGISTER, call, .call = memcpy(malloc(sizeof *call), call, sizeof *call)});
    call->exchange = (struct register_exchange *)&fake; /* marks the call as running */
    return 0;
}

void register_call_cancel(struct register_call *call)
{
    call->exchange = NULL;
    fake_cancel(call);
}

/* This cluster has no status. */
bool failure_report_start(const struct object_client *c, struct failure_report *r, const struct journal_register *reg,
                          enum open_failure_cause cause, const char *error)
{
    (void)c, (void)r, (void)reg, (void)cause, (void)error;
    return false;
}

void failure_report_cancel(struct failure_report *)
{
}

#endif
