/* Supplies file ids for uploads that come without one (id_source.h).  The ids come from *blocks*, which are ranges that a master
 * has granted in advance.  An *assign* is the call to a master for one id or one block.  It runs on the server's *control loop*,
 * the thread that has the connections to the masters. */
#include "volume/write/id_source.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/auth/allowlist.h"
#include "net/auth/tokens.h"
#include "net/cluster/id_blocks.h"
#include "net/health/quota_error.h"
#include "net/site.h"
#include "net/submit.h"

/* The timeout of an assign, after which the next master is asked. */
#define CALL_DEADLINE_MS 3000u
/* This many consecutive uploads get their ids from one block, and so go to one volume, where one flush covers them. */
#define RUN_IDS        64u
#define CALLS_MAX      4096u
#define WHY_BYTES_MAX  768u

/* One assign, for a block or for a waiting request.  The control loop owns the second group of fields, and reads `terms` and
 * `order.count`, until it posts the call back. */
struct id_call {
    struct id_source *source;
    struct id_terms terms;
    struct id_order order; /* the block that is requested; order.stock is NULL if the call is for a waiting request */
    struct id_wait *wait;  /* the waiting request, or NULL if there is none or it has been resumed */
    LIST_ENTRY(id_call) entry;

    struct loop_msg msg;
    uint64_t tried; /* a bit for each master that has been asked */
    enum grpc_status status;
    struct id_grant grant;
    char url[ADDR_TEXT_MAX], public_url[ADDR_TEXT_MAX];
    char why[WHY_BYTES_MAX];
};

struct id_source {
    struct vs_loop *l;
    struct loop *control;
    volume_lookup_channel_fn *masters;
    void *arg;
    struct id_blocks *blocks;
    LIST_HEAD(, id_call) calls;
    uint32_t call_count;
};

static bool is_writable(void *arg, uint32_t volume_id, uint32_t server)
{
    struct id_source *s = arg;
    struct volume_facts v;

    (void)server; /* the blocks are always for volumes of this server */
    return store_volume_facts(s->l->data->store, volume_id, &v) && v.no_write == 0;
}

int id_source_new(struct vs_loop *l, struct loop *control, volume_lookup_channel_fn *masters, void *arg, struct id_source **out)
{
    struct id_source *s = malloc(sizeof *s);
    struct id_blocks_options o = {.life_ms = ID_SOURCE_BLOCK_LIFE_MS, .run_ids = RUN_IDS, .is_writable = is_writable, .arg = s};

    if (s == NULL)
        return DFS_ENOMEM;
    *s = (struct id_source){.l = l, .control = control, .masters = masters, .arg = arg};
    if (id_blocks_new(&o, &s->blocks) != 0) {
        free(s);
        return DFS_ENOMEM;
    }
    *out = s;
    return 0;
}

void id_source_free(struct id_source *s)
{
    if (s == NULL)
        return;
    for (struct id_call *c = LIST_FIRST(&s->calls), *next; c != NULL; c = next) {
        next = LIST_NEXT(c, entry);
        free(c);
    }
    id_blocks_free(s->blocks);
    free(s);
}

/* ---- the outcome of a call ---- */

/* Redirects the upload to the server that the master has chosen.  The new query names that server as its dataNode, so that the
 * client is not redirected again. */
static void redirect(struct http_req *r, const struct id_call *c)
{
    const char *to = addr_for_redirect(c->public_url, c->url);

    vs_reply_begin(r, 307);
    http_reply_header(r, "X-Dfs-Reason", BYTES_LIT("volume"));
    http_reply_headerf(r, "Location", "%s%s" SUBMIT_PATH "?dataNode=%s%s%.*s", addr_scheme(to), to, c->url,
                       r->head.query.n != 0 ? "&" : "", BYTES_SHOWN(r->head.query, r->head.query.n));
    http_reply_bytes(r, BYTES_NONE);
}

static void reject(struct http_req *r, const struct id_call *c)
{
    switch (c->status) {
    case GRPC_INVALID_ARGUMENT:
        vs_reply_refused(r, 400, "parameter", "%s", c->why);
        return;
    case GRPC_PERMISSION_DENIED:
        vs_reply_refused(r, 401, "whitelist", "%s", c->why);
        return;
    case GRPC_FAILED_PRECONDITION:
        vs_reply_refused(r, 406, is_quota_error(c->why) ? QUOTA_ERROR_REASON : "slots", "%s", c->why);
        return;
    case GRPC_UNIMPLEMENTED:
        vs_reply_refused(r, 501, "master", "the leader does not support uploads without an id: get an id from /dir/assign");
        return;
    default:
        vs_reply_refused(r, 503, "master", "cannot get a file id: %s", c->why);
    }
}

static void end_wait(struct id_call *c, bool is_local)
{
    struct id_wait *w = c->wait;

    if (w == NULL)
        return;
    struct http_req *r = w->r;
    c->wait = NULL;
    if (r->dead)
        ;
    else if (is_local)
        w->done(w, &c->grant.first);
    else if (c->status == GRPC_OK)
        redirect(r, c);
    else
        reject(r, c);
    http_req_drop(r);
}

static void on_call_ended(struct loop_msg *msg)
{
    struct id_call *c = CONTAINER_OF(msg, struct id_call, msg);
    struct id_source *s = c->source;
    bool is_local = c->status == GRPC_OK && strcmp(c->url, s->l->data->node->self_url) == 0;

    LIST_REMOVE(c, entry);
    s->call_count--;
    /* This server's own allowlist may be wider than the master's, so clients cannot share a block. */
    c->grant.for_any_client &= allowlist_source(ALLOWLIST_OF_VOLUME) != ALLOWLIST_OWN;
    if (c->order.stock != NULL)
        id_order_settle(s->blocks, &c->order, is_local ? &c->grant : NULL, loop_now_ms(s->l->loop));
    else if (c->status == GRPC_OK)
        id_blocks_share(s->blocks, c->grant.for_any_client);
    end_wait(c, is_local);
    free(c);
}

void id_source_stop(struct id_source *s)
{
    struct id_call *c;

    if (s == NULL)
        return;
    LIST_FOREACH(c, &s->calls, entry) {
        c->status = GRPC_UNAVAILABLE;
        snprintf(c->why, sizeof c->why, "this server is stopping");
        end_wait(c, false);
    }
}

/* ---- on the control loop ---- */

static grpc_unary_cb on_response;

static void post_back(struct id_call *c)
{
    c->msg.run = on_call_ended;
    loop_post(c->source->l->loop, &c->msg);
}

static void ask_next_master(struct loop_msg *msg)
{
    struct id_call *c = CONTAINER_OF(msg, struct id_call, msg);
    const struct id_source *s = c->source;
    const struct volume_node *node = s->l->data->node;
    MasterPb__AssignRequest req;

    id_terms_request(&c->terms, c->order.count, &req);
    req.upload_server = (char *)(uintptr_t)node->self_url;
    req.upload_has_token = tokens_enforced(TOKEN_WRITE);
    /* Start no call while the server stops: closing a channel cancels its calls, and each cancelled call comes here again. */
    for (struct grpc_channel *ch; !atomic_load(&node->stopping) && (ch = s->masters(s->arg, &c->tried)) != NULL;)
        if (grpc_unary(ch, SUBMIT_ASSIGN_METHOD, &req.base, &master_pb__assign_response__descriptor, CALL_DEADLINE_MS, on_response,
                       c) == 0)
            return;
    post_back(c);
}

static void on_response(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *response)
{
    const MasterPb__AssignResponse *r = (const MasterPb__AssignResponse *)response;
    struct id_call *c = arg;

    if (status == GRPC_OK && !id_grant_parse(r, &c->grant)) {
        status = GRPC_INTERNAL;
        message = BYTES_LIT("the master's response has no valid file id");
    }
    c->status = status;
    snprintf(c->why, sizeof c->why, "%.*s", BYTES_SHOWN(message, sizeof c->why));
    if (status == GRPC_OK) {
        snprintf(c->url, sizeof c->url, "%s", r->location->url);
        snprintf(c->public_url, sizeof c->public_url, "%s", r->location->public_url);
    }
    if (status == GRPC_UNAVAILABLE || status == GRPC_DEADLINE_EXCEEDED)
        ask_next_master(&c->msg);
    else
        post_back(c);
}

/* ---- taking an id ---- */

/* Starts an assign for the block `order`, or for the request w.  Returns false without memory, or if too many are in progress. */
static bool start_call(struct id_source *s, const struct id_terms *terms, struct id_order order, struct id_wait *w)
{
    struct id_call *c = s->call_count < CALLS_MAX ? malloc(sizeof *c) : NULL;

    if (c == NULL)
        return false;
    *c = (struct id_call){.source = s, .terms = *terms, .order = order, .wait = w, .msg.run = ask_next_master,
                          .status = GRPC_UNAVAILABLE, .why = "no master is connected"};
    LIST_INSERT_HEAD(&s->calls, c, entry);
    s->call_count++;
    if (w != NULL)
        http_req_hold(w->r);
    loop_post(s->control, &c->msg);
    return true;
}

/* Reads the parameters of the assign from the request's query.  Returns an error after responding with it. */
static int parse_terms(struct http_req *r, struct id_terms *out)
{
    static const char *const names[ID_CLIENT] = {
        [ID_COLLECTION] = "collection",  [ID_REPLICATION] = "replication", [ID_TTL] = "ttl",           [ID_DISK] = "disk",
        [ID_DATA_CENTER] = "dataCenter", [ID_RACK] = "rack",               [ID_DATA_NODE] = "dataNode",
        [ID_SITE] = SITE_PARAMETER,
    };
    struct bytes values[ID_TERMS] = {[ID_CLIENT] = bytes_str(gate_client_name(vs_port_of(r)->gate, r, PERM_WRITE))};
    struct http_params *p;
    int rc = vs_params(r, &p);

    if (rc != 0)
        return rc;
    for (size_t i = 0; p != NULL && i < ARRAY_LEN(names); i++)
        values[i] = http_params_get(p, names[i]);
    if (!id_terms_init(out, values, r->head.has_length ? r->head.content_length : 0)) {
        vs_reply_refused(r, 400, "parameter", "the assign parameters are too long, or contain a NUL");
        rc = DFS_EINVAL;
    }
    if (p != NULL)
        http_params_release(p);
    return rc;
}

int id_source_take(struct id_source *s, struct http_req *r, struct id_wait *w, struct fid *out)
{
    uint64_t now_ms = loop_now_ms(s->l->loop);
    struct id_terms terms;
    struct id_order order;
    struct located_id id;

    if (atomic_load(&s->l->data->node->stopping)) {
        vs_reply_refused(r, 503, "stopping", "this server is stopping");
        return DFS_EUNAVAILABLE;
    }
    int rc = parse_terms(r, &terms);
    if (rc != 0)
        return rc;
    bool is_taken = id_blocks_take(s->blocks, &terms, now_ms, &id, &order);
    if (order.count != 0 && !start_call(s, &terms, order, NULL))
        id_order_settle(s->blocks, &order, NULL, now_ms);
    if (is_taken) {
        *out = id.fid;
        return 0;
    }
    w->r = r;
    if (start_call(s, &terms, (struct id_order){.count = 1}, w))
        return DFS_EAGAIN;
    vs_reply_refused(r, 503, "master", "too many uploads are waiting for a file id");
    return DFS_EBUSY;
}

static bool is_of_volume(void *arg, uint32_t volume_id, uint64_t)
{
    return volume_id == *(const uint32_t *)arg;
}

void id_source_drop_volume(struct id_source *s, uint32_t volume_id)
{
    id_blocks_discard(s->blocks, is_of_volume, &volume_id);
}
