/* POST /submit, and the old batch delete: the two calls where the master carries bytes for a client.
 *
 * The body is collected in pool chunks, an id is assigned, and the body goes to the volume server as it came.  A length that is
 * known is admitted first, one that is not as it comes: bodies under way never wait for each other. */
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "master/api/master_req.h"
#include "master/api/relay_http.h"
#include "master/assign/assign.h"
#include "master/lookup/lookup.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/auth/gate.h"
#include "net/chunkq.h"
#include "net/client/delete_batch.h"
#include "net/http/http_retry.h"
#include "net/site.h"

#define ANSWER_BYTES_MAX 65536u
#define UPLOAD_TIMEOUT_MS 120000u
#define DELETE_PARALLEL 64u

struct submit {
    struct master_req *req;
    struct body body;
    uint64_t admitted_bytes;
    struct bytes *pieces;
    struct object_client client;
    struct object_op op;
    int assign_rc;
    struct addr addr;
    char url[ADDR_TEXT_MAX], public_url[ADDR_TEXT_MAX];
    char query[OBJECT_QUERY_MAX];
    struct bytes response;
    char response_text[ANSWER_BYTES_MAX];
};

/* ---- taking the body ---- */

static int admit(struct submit *s, uint64_t bytes)
{
    struct master_api *api = s->req->api;
    uint64_t limit = api->self->options.file_size_limit_bytes, more = bytes > s->admitted_bytes ? bytes - s->admitted_bytes : 0;

    if (bytes > limit) {
        http_reply_error(s->req->http, 413,
                         "file over the limited %" PRIu64 " bytes: store it with `dfs put`, which splits it into chunks, or raise "
                         "-fileSizeLimitMB of the masters and of the volume servers",
                         limit);
        return DFS_ETOOBIG;
    }
    if (api->submit_bytes + more > limit) {
        http_reply_error(s->req->http, 503, "other uploads of %" PRIu64 " bytes are in progress", api->submit_bytes);
        return DFS_EBUSY;
    }
    s->admitted_bytes += more;
    api->submit_bytes += more;
    return 0;
}

void submit_request(struct master_req *q)
{
    struct master_api *api = q->api;
    const struct http_head *h = &q->http->head;
    struct submit *s;
    const char *why;
    int status = http_write_refusal(h, &why);

    if (status != 0) {
        if (status == 411)
            http_req_close_after(q->http);
        http_reply_error(q->http, status, "%s", why);
        return;
    }
    s = calloc(1, sizeof *s);
    if (s == NULL) {
        http_reply_error(q->http, 503, "out of memory");
        return;
    }
    s->req = q;
    body_init(&s->body, api->chunks, false);
    q->submit = s;
    if (h->has_length)
        admit(s, h->content_length);
}

int submit_body(struct master_req *q, struct bytes in, size_t *taken)
{
    struct submit *s = q->submit;
    int rc = admit(s, s->body.body_bytes + in.n);

    if (rc != 0)
        return rc;
    rc = body_append(&s->body, in, taken);
    if (rc == 0)
        return 0;
    /* The pool has room for all that is admitted, so it is memory that has run out. */
    http_reply_error(q->http, 503, "out of memory for uploads");
    return DFS_ENOMEM;
}

bool submit_whole(struct master_req *q)
{
    struct submit *s = q->submit;

    q->body_count = (uint32_t)body_pieces(&s->body);
    s->pieces = calloc(q->body_count + 1, sizeof *s->pieces);
    if (s->pieces == NULL) {
        http_reply_error(q->http, 503, "out of memory for uploads");
        return false;
    }
    for (uint32_t i = 0; i < q->body_count; i++)
        s->pieces[i] = body_piece(&s->body, i);
    q->body = s->pieces;
    return true;
}

void submit_close(struct master_req *q)
{
    struct submit *s = q->submit;

    CHECK(q->api->submit_bytes >= s->admitted_bytes);
    q->api->submit_bytes -= s->admitted_bytes;
    body_release(&s->body);
    free(s->pieces);
    free(s);
    q->submit = NULL;
}

/* ---- handing it on ---- */

/* The master assigns and looks up by itself, so its client has no masters. */
static struct object_client client_of(const struct master_api *api)
{
    return (struct object_client){.loop = api->loop, .timeout_ms = UPLOAD_TIMEOUT_MS, .reassigns = true, .http = api->client};
}

static void reply_stored(struct submit *s, const json_t *answer)
{
    const char *name = json_string_value(json_object_get(answer, "name"));
    const char *etag = json_string_value(json_object_get(answer, "eTag"));
    char fid[FID_TEXT_MAX];
    struct bytes text;
    struct jsonw w;

    fid_format(&s->op.fid, fid);
    jsonw_init(&w, master_req_pretty(s->req));
    jsonw_object(&w);
    jsonw_put_str(&w, "fid", fid);
    jsonw_put_str(&w, "fileName", name != NULL ? name : "");
    jsonw_put_printf(&w, "fileUrl", "%s/%s", s->public_url, fid);
    jsonw_put_i64(&w, "size", json_integer_value(json_object_get(answer, "size")));
    if (etag != NULL)
        jsonw_put_str(&w, "eTag", etag);
    jsonw_object_end(&w);
    if (s->op.stored_on == 0 || jsonw_done(&w, &text) != 0) {
        master_reply_json(s->req, 201, &w);
        return;
    }
    http_reply_begin(s->req->http, 201);
    http_reply_json_type(s->req->http);
    http_reply_headerf(s->req->http, STORED_ON_HEADER, "%" PRIu64, s->op.stored_on);
    http_reply_bytes(s->req->http, text);
    jsonw_release(&w);
}

static void on_stored(struct object_op *op, int rc)
{
    struct submit *s = CONTAINER_OF(op, struct submit, op);
    struct master_req *q = s->req;
    json_t *answer = json_loadb(s->response.p, s->response.n, 0, NULL);
    const char *why = json_string_value(json_object_get(answer, "error"));

    if (s->assign_rc != 0)
        master_reply_unassigned(q, s->assign_rc);
    else if (op->addr == NULL)
        http_reply_error(q->http, http_status_from_err(rc), "%s", dfs_err_text(rc));
    else if (op->call_rc != 0)
        http_reply_error(q->http, 502, "cannot write to %s: %s", s->url, dfs_err_text(rc));
    else if (op->status != 201)
        http_reply_error(q->http, op->status >= 400 ? op->status : 500, "%s responded with %d%s%s", s->url, op->status,
                         why != NULL ? ": " : "", why != NULL ? why : "");
    else
        reply_stored(s, answer);
    json_decref(answer);
    http_req_drop(q->http);
}

/* Parameters that the volume server understands, in its own spelling. */
static struct bytes upload_query(struct submit *s)
{
    static const char *const passed[] = {"ttl", "ts", "cm", "fsync"};
    size_t n = (size_t)snprintf(s->query, sizeof s->query, "?" GATE_FOR_CLIENT);

    for (size_t i = 0; i < ARRAY_LEN(passed); i++) {
        struct bytes v = http_params_get(&s->req->params, passed[i]);

        /* No valid value needs escaping.  The volume server would refuse one that does, so it is left out. */
        if (v.n != 0 && v.n < 32 && name_is_safe(v))
            n += (size_t)snprintf(s->query + n, sizeof s->query - n, "&%s=%.*s", passed[i], (int)v.n, v.p);
    }
    return bytes_of(s->query, n);
}

/* So that a volume server with a white list knows us. */
static size_t key_line(const struct sequencer *sequencer, char out[CLUSTER_KEY_LINE_MAX])
{
    return (size_t)snprintf(out, CLUSTER_KEY_LINE_MAX, CLUSTER_KEY_HEADER ": %s\r\n", sequencer_cluster_key(sequencer));
}

static int upload_headers(const struct sequencer *sequencer, struct http_req *r, struct bytes *out)
{
    const struct http_head *h = &r->head;
    size_t cap = CLUSTER_KEY_LINE_MAX + 1, n;
    char *text;

    for (uint32_t i = 0; i < h->header_count; i++)
        if (header_is_of_body(h->headers[i].name))
            cap += h->headers[i].name.n + h->headers[i].value.n + 4;
    text = http_req_alloc(r, cap);
    if (text == NULL)
        return DFS_ENOMEM;
    n = key_line(sequencer, text);
    for (uint32_t i = 0; i < h->header_count; i++)
        if (header_is_of_body(h->headers[i].name))
            n += (size_t)snprintf(text + n, cap - n, "%.*s: %.*s\r\n", (int)h->headers[i].name.n, h->headers[i].name.p,
                                  (int)h->headers[i].value.n, h->headers[i].value.p);
    *out = bytes_of(text, n);
    return 0;
}

/* Points the write at the id and the server of an assign that has ended with rc. */
static int use_assign(struct submit *s, int rc)
{
    const struct assign *a = &s->req->assign;

    s->assign_rc = rc;
    s->op.addr = NULL;
    if (rc != 0)
        return rc;
    const struct data_node *n = a->volume->replicas[a->at].node;
    if (!n->reachable)
        return DFS_EUNAVAILABLE;
    snprintf(s->url, sizeof s->url, "%s", n->url);
    snprintf(s->public_url, sizeof s->public_url, "%s", n->public_url);
    s->addr = n->reach;
    s->op.addr = &s->addr;
    s->op.fid = a->fid;
    return 0;
}

static void on_assigned(struct assign *a, int rc)
{
    struct submit *s = CONTAINER_OF(a, struct master_req, assign)->submit;

    object_continue(&s->op, use_assign(s, rc));
}

static int locate(struct object_op *op)
{
    struct submit *s = CONTAINER_OF(op, struct submit, op);

    s->req->assign.rest_ms = op->elsewhere_ms;
    s->req->assign.near_data_center = op->retries == 0 ? bytes_str(site_name()) : BYTES_NONE;
    int rc = assign_start(&s->req->assign);
    return rc == DFS_EAGAIN ? rc : use_assign(s, rc);
}

void submit_run(struct master_req *q)
{
    struct bytes type = http_header_get(&q->http->head, "Content-Type");
    struct submit *s = q->submit;
    int rc;

    if (type.n < 19 || strncasecmp(type.p, "multipart/form-data", 19) != 0) {
        http_reply_error(q->http, 400, "request Content-Type isn't multipart/form-data");
        return;
    }
    if (s == NULL || refuse_large_body_headers(q->http) || master_req_assign(q) != 0)
        return;
    q->assign.count = 1;
    q->assign.expected_bytes = q->submit->body.body_bytes;
    q->assign.done = on_assigned;
    s->client = client_of(q->api);
    s->response = bytes_of(s->response_text, 0);
    s->op.req = (struct object_request){.kind = OBJECT_WRITE, .query = upload_query(s), .form = true, .body = q->body,
                                        .body_count = q->body_count, .response = &s->response,
                                        .response_cap = sizeof s->response_text, .locate = locate, .done = on_stored};
    if (upload_headers(q->api->sequencer, q->http, &s->op.req.headers) != 0) {
        http_reply_error(q->http, 503, "out of memory");
        return;
    }
    http_req_hold(q->http);
    rc = object_start(&s->client, &s->op);
    if (rc != 0)
        on_stored(&s->op, rc);
}

/* ---- /delete?fid=a&fid=b ---- */

struct batch {
    struct delete_batch deletes;
    struct object_client client;
    struct master_req *req;
    char key[CLUSTER_KEY_LINE_MAX];
    struct addr addrs[DELETE_PARALLEL];
    struct batch_item {
        struct bytes fid;
        int status;
        uint64_t size;
        const char *error;
    } items[];
};

static void end_batch(struct delete_batch *deletes, int)
{
    struct batch *b = CONTAINER_OF(deletes, struct batch, deletes);
    struct jsonw w;

    jsonw_init(&w, master_req_pretty(b->req));
    jsonw_object(&w);
    jsonw_key(&w, "Errors");
    jsonw_null(&w);
    jsonw_put_array(&w, "Results");
    for (uint32_t i = 0; i < deletes->count; i++) {
        const struct batch_item *it = &b->items[i];

        jsonw_object(&w);
        jsonw_put_string(&w, "fid", it->fid);
        jsonw_put_u64(&w, "size", it->size);
        jsonw_put_i64(&w, "status", it->status);
        if (it->error != NULL)
            jsonw_put_str(&w, "error", it->error);
        jsonw_object_end(&w);
    }
    jsonw_array_end(&w);
    jsonw_object_end(&w);
    master_reply_json(b->req, 202, &w);
    http_req_drop(b->req->http);
    free(b);
}

static bool on_deleted(struct delete_batch *deletes, uint32_t index, const struct object_op *op)
{
    struct batch_item *it = &CONTAINER_OF(deletes, struct batch, deletes)->items[index];
    json_t *answer = json_loadb(op->reason.text, op->reason.n, 0, NULL);
    json_int_t size = json_integer_value(json_object_get(answer, "size"));

    json_decref(answer);
    it->status = op->call_rc != 0 ? 500 : op->lacks_volume ? 503 : op->status; /* a missing volume says nothing about the file */
    it->size = size > 0 ? (uint64_t)size : 0;
    it->error = op->call_rc != 0 ? dfs_err_text(op->call_rc) :
                op->lacks_volume ? "the volume server does not have the volume: try again" :
                op->status >= 400 ? http_status_text(op->status) : NULL;
    return true;
}

static bool prepare_delete(struct delete_batch *deletes, uint32_t index, uint32_t slot, struct object_request *req)
{
    struct batch *b = CONTAINER_OF(deletes, struct batch, deletes);
    struct batch_item *it = &b->items[index];
    struct lookup_servers at;
    uint32_t id;
    int rc;

    if (fid_parse_spelled(it->fid, &req->fid) != 0) {
        it->status = 400;
        it->error = "Wrong fid format.";
    } else if ((rc = lookup_volume(b->req->api->lookups, it->fid, BYTES_NONE, &id, &at)) != 0) {
        it->status = rc == DFS_EAGAIN || rc == DFS_EUNAVAILABLE ? 503 : 404;
        it->error = rc == DFS_EAGAIN ? LOOKUP_STARTING : rc == DFS_EUNAVAILABLE ? LOOKUP_AWAY : "volume not found";
    } else if (!at.v[0]->reachable) {
        it->status = 500;
        it->error = "cannot call the volume server";
    } else {
        b->addrs[slot] = at.v[0]->reach;
        req->addr = &b->addrs[slot];
        req->query = BYTES_LIT("?" GATE_FOR_CLIENT);
        req->headers = bytes_str(b->key);
    }
    return it->error == NULL;
}

void batch_delete(struct master_req *q)
{
    const struct http_params *p = &q->params;
    struct batch *b = calloc(1, sizeof *b + p->count * sizeof b->items[0]);

    if (b == NULL) {
        http_reply_error(q->http, 503, "out of memory");
        return;
    }
    b->req = q;
    b->client = client_of(q->api);
    b->deletes = (struct delete_batch){.window = DELETE_PARALLEL, .prepare = prepare_delete, .result = on_deleted,
                                       .done = end_batch};
    key_line(q->api->sequencer, b->key);
    for (uint32_t i = 0; i < p->count; i++)
        if (bytes_eq(p->v[i].name, BYTES_LIT("fid")))
            b->items[b->deletes.count++].fid = p->v[i].value;
    int rc = delete_batch_start(&b->client, &b->deletes);
    if (rc == DFS_ENOMEM) {
        http_reply_error(q->http, 503, "out of memory");
        free(b);
        return;
    }
    http_req_hold(q->http);
    if (rc == 0)
        end_batch(&b->deletes, 0);
}
