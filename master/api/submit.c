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
#include "master/lookup.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/http/http_retry.h"

#define ANSWER_BYTES_MAX 65536u
#define UPLOAD_TIMEOUT_MS 120000u
#define DELETE_PARALLEL 64u

struct submit {
    struct master_req *req;
    struct body body;
    uint64_t admitted_bytes;
    struct bytes *pieces;
    char fid[FID_TEXT_MAX];
    char url[ADDR_TEXT_MAX], public_url[ADDR_TEXT_MAX];
    char answer[ANSWER_BYTES_MAX + 1];
    size_t answer_bytes;
    uint64_t retry_after_ms;
    bool elsewhere; /* a second id was tried */
};

/* ---- taking the body ---- */

static int admit(struct submit *s, uint64_t bytes)
{
    struct master_server *m = s->req->master;
    uint64_t limit = m->options.file_size_limit_bytes, more = bytes > s->admitted_bytes ? bytes - s->admitted_bytes : 0;

    if (bytes > limit) {
        http_reply_error(s->req->http, 413, "file over the limited %" PRIu64 " bytes", limit);
        return DFS_ETOOBIG;
    }
    if (m->submit_bytes + more > limit) {
        http_reply_error(s->req->http, 503, "other uploads of %" PRIu64 " bytes are under way", m->submit_bytes);
        return DFS_EBUSY;
    }
    s->admitted_bytes += more;
    m->submit_bytes += more;
    return 0;
}

void submit_request(struct master_req *q)
{
    struct master_server *m = q->master;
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
    body_init(&s->body, m->chunks, false);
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

    CHECK(q->master->submit_bytes >= s->admitted_bytes);
    q->master->submit_bytes -= s->admitted_bytes;
    body_release(&s->body);
    free(s->pieces);
    free(s);
    q->submit = NULL;
}

/* ---- handing it on ---- */

static void on_head(void *arg, struct http_call *call, const struct http_head *head)
{
    struct submit *s = arg;

    (void)call;
    s->retry_after_ms = http_retry_after_ms(head);
}

static int on_answer(void *arg, struct http_call *call, struct bytes in)
{
    struct submit *s = arg;
    size_t room = ANSWER_BYTES_MAX - s->answer_bytes;

    (void)call;
    if (in.n > room)
        return DFS_ETOOBIG;
    memcpy(s->answer + s->answer_bytes, in.p, in.n);
    s->answer_bytes += in.n;
    return 0;
}

static void reply_stored(struct submit *s, const json_t *answer)
{
    const char *name = json_string_value(json_object_get(answer, "name"));
    const char *etag = json_string_value(json_object_get(answer, "eTag"));
    struct jsonw w;

    jsonw_init(&w, master_req_pretty(s->req));
    jsonw_object(&w);
    jsonw_put_str(&w, "fid", s->fid);
    jsonw_put_str(&w, "fileName", name != NULL ? name : "");
    jsonw_put_printf(&w, "fileUrl", "%s/%s", s->public_url, s->fid);
    jsonw_put_i64(&w, "size", json_integer_value(json_object_get(answer, "size")));
    if (etag != NULL)
        jsonw_put_str(&w, "eTag", etag);
    jsonw_object_end(&w);
    master_reply_json(s->req, 201, &w);
}

static void assigned(struct master_req *q, int rc);

/* A volume that refuses may have filled up or been marked since its id was given: once, another one is tried. */
static bool go_elsewhere(struct submit *s, int rc, int status)
{
    struct assign *a = &s->req->assign;

    if (rc != 0 || s->elsewhere || !http_write_elsewhere(status, bytes_of(s->answer, s->answer_bytes)) ||
        s->retry_after_ms > UPLOAD_TIMEOUT_MS)
        return false;
    s->elsewhere = true;
    s->answer_bytes = 0;
    a->rest_ms = http_elsewhere_after_ms(s->retry_after_ms);
    rc = assign_start(a);
    if (rc != DFS_EAGAIN)
        assigned(s->req, rc);
    return true;
}

static void on_stored(void *arg, struct http_call *call, int rc, int status)
{
    struct submit *s = arg;
    struct master_req *q = s->req;
    json_t *answer;
    const char *why;

    (void)call;
    if (go_elsewhere(s, rc, status))
        return;
    answer = json_loadb(s->answer, s->answer_bytes, 0, NULL);
    why = json_string_value(json_object_get(answer, "error"));
    if (rc != 0)
        http_reply_error(q->http, 502, "cannot write to %s: %s", s->url, dfs_err_text(rc));
    else if (status != 201)
        http_reply_error(q->http, status >= 400 ? status : 500, "%s answered %d%s%s", s->url, status, why != NULL ? ": " : "",
                         why != NULL ? why : "");
    else
        reply_stored(s, answer);
    json_decref(answer);
    http_req_drop(q->http);
}

static const struct http_call_ops upload_ops = {.on_head = on_head, .on_body = on_answer, .on_done = on_stored};

/* Parameters that the volume server understands, in its own spelling. */
static void upload_target(const struct submit *s, char *out, size_t cap)
{
    static const char *const passed[] = {"ttl", "ts", "cm", "fsync"};
    size_t n = (size_t)snprintf(out, cap, "/%s", s->fid);

    for (size_t i = 0; i < ARRAY_LEN(passed); i++) {
        struct bytes v = http_params_get(&s->req->params, passed[i]);

        /* No valid value needs escaping.  The volume server would refuse one that does, so it is left out. */
        if (v.n != 0 && v.n < 32 && name_is_safe(v))
            n += (size_t)snprintf(out + n, cap - n, "%c%s=%.*s", strchr(out, '?') != NULL ? '&' : '?', passed[i], (int)v.n, v.p);
    }
}

/* So that a volume server with a white list knows us. */
static size_t key_line(const struct master_server *m, char out[CLUSTER_KEY_LINE_MAX])
{
    return (size_t)snprintf(out, CLUSTER_KEY_LINE_MAX, CLUSTER_KEY_HEADER ": %s\r\n", sequencer_cluster_key(m->sequencer));
}

static int upload_headers(const struct master_server *m, struct http_req *r, struct bytes *out)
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
    n = key_line(m, text);
    for (uint32_t i = 0; i < h->header_count; i++)
        if (header_is_of_body(h->headers[i].name))
            n += (size_t)snprintf(text + n, cap - n, "%.*s: %.*s\r\n", (int)h->headers[i].name.n, h->headers[i].name.p,
                                  (int)h->headers[i].value.n, h->headers[i].value.p);
    *out = bytes_of(text, n);
    return 0;
}

static int start_upload(struct submit *s)
{
    struct master_req *q = s->req;
    const struct data_node *n = q->assign.volume->replicas[q->assign.at].node;
    struct http_call_request call = {.addr = &n->reach, .method = HTTP_POST, .deadline_ms = UPLOAD_TIMEOUT_MS,
                                     .ops = &upload_ops, .arg = s};
    char target[512];
    int rc;

    if (!n->reachable)
        return DFS_EUNAVAILABLE;
    fid_format(&q->assign.fid, s->fid);
    snprintf(s->url, sizeof s->url, "%s", n->url);
    snprintf(s->public_url, sizeof s->public_url, "%s", n->public_url);
    upload_target(s, target, sizeof target);
    call.target = bytes_str(target);
    rc = upload_headers(q->master, q->http, &call.headers);
    if (rc != 0)
        return rc;
    call.body = q->body;
    call.body_count = q->body_count;
    return http_call_start(q->master->client, &call, NULL);
}

static void assigned(struct master_req *q, int rc)
{
    if (rc != 0) {
        master_reply_unassigned(q, rc);
        http_req_drop(q->http);
        return;
    }
    rc = start_upload(q->submit);
    if (rc != 0) {
        http_reply_error(q->http, http_status_from_err(rc), "%s", dfs_err_text(rc));
        http_req_drop(q->http);
    }
}

static void on_assigned(struct assign *a, int rc)
{
    struct master_req *q = CONTAINER_OF(a, struct master_req, assign);

    assigned(q, rc);
}

void submit_run(struct master_req *q)
{
    struct bytes type = http_header_get(&q->http->head, "Content-Type");
    int rc;

    if (type.n < 19 || strncasecmp(type.p, "multipart/form-data", 19) != 0) {
        http_reply_error(q->http, 400, "request Content-Type isn't multipart/form-data");
        return;
    }
    if (q->submit == NULL || refuse_large_body_headers(q->http) || master_req_assign(q) != 0)
        return;
    q->assign.count = 1;
    q->assign.expected_bytes = q->submit->body.body_bytes;
    q->assign.done = on_assigned;
    http_req_hold(q->http);
    rc = assign_start(&q->assign);
    if (rc != DFS_EAGAIN)
        assigned(q, rc);
}

/* ---- /delete?fid=a&fid=b ---- */

struct batch {
    struct master_req *req;
    uint32_t count, next, pending;
    struct batch_item {
        struct batch *batch;
        struct bytes fid;
        int status;
        bool no_volume; /* not there, or not any more: that says nothing about the file */
        uint64_t size;
        const char *error;
        char answer[256];
        size_t answer_bytes;
    } items[];
};

static void delete_more(struct batch *b);

static void end_batch(struct batch *b)
{
    struct jsonw w;

    jsonw_init(&w, master_req_pretty(b->req));
    jsonw_object(&w);
    jsonw_key(&w, "Errors");
    jsonw_null(&w);
    jsonw_put_array(&w, "Results");
    for (uint32_t i = 0; i < b->count; i++) {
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

static void on_delete_head(void *arg, struct http_call *call, const struct http_head *head)
{
    struct batch_item *it = arg;

    (void)call;
    it->no_volume = head->status == 404 && bytes_eq(http_header_get(head, "X-Dfs-Reason"), BYTES_LIT("volume"));
}

static int on_delete_body(void *arg, struct http_call *call, struct bytes in)
{
    struct batch_item *it = arg;
    size_t room = sizeof it->answer - 1 - it->answer_bytes, n = in.n < room ? in.n : room;

    (void)call;
    memcpy(it->answer + it->answer_bytes, in.p, n);
    it->answer_bytes += n;
    return 0;
}

static void on_delete_done(void *arg, struct http_call *call, int rc, int status)
{
    struct batch_item *it = arg;
    json_t *answer = json_loadb(it->answer, it->answer_bytes, 0, NULL);
    json_int_t size = json_integer_value(json_object_get(answer, "size"));

    (void)call;
    json_decref(answer);
    it->status = rc != 0 ? 500 : it->no_volume ? 503 : status;
    it->size = size > 0 ? (uint64_t)size : 0;
    it->error = rc != 0 ? dfs_err_text(rc) : it->no_volume ? "the volume server does not have the volume: try again" :
                status >= 400 ? http_status_text(status) : NULL;
    it->batch->pending--;
    delete_more(it->batch);
}

static const struct http_call_ops delete_ops = {.on_head = on_delete_head, .on_body = on_delete_body, .on_done = on_delete_done};

static void delete_one(struct batch *b, struct batch_item *it)
{
    struct http_call_request call = {.method = HTTP_DELETE, .deadline_ms = UPLOAD_TIMEOUT_MS, .patient = true,
                                     .ops = &delete_ops, .arg = it};
    struct topo_volume *v = NULL;
    struct fid fid;
    char target[FID_TEXT_MAX + 1], key[CLUSTER_KEY_LINE_MAX];
    uint32_t id;
    int rc;

    it->batch = b;
    if (fid_parse_spelled(it->fid, &fid) != 0) {
        it->status = 400;
        it->error = "Wrong fid format.";
        return;
    }
    rc = lookup_volume(b->req->master, it->fid, BYTES_NONE, &id, &v);
    if (rc != 0) {
        it->status = rc == DFS_EAGAIN || rc == DFS_EUNAVAILABLE ? 503 : 404;
        it->error = rc == DFS_EAGAIN ? LOOKUP_STARTING : rc == DFS_EUNAVAILABLE ? LOOKUP_AWAY : "volume not found";
        return;
    }
    target[0] = '/';
    call.target = bytes_of(target, 1 + fid_format(&fid, target + 1));
    call.headers = bytes_of(key, key_line(b->req->master, key));
    call.addr = &v->replicas[0].node->reach;
    if (v->replicas[0].node->reachable && http_call_start(b->req->master->client, &call, NULL) == 0) {
        b->pending++;
    } else {
        it->status = 500;
        it->error = "cannot call the volume server";
    }
}

/* As many at once as may be; the last answer ends the batch. */
static void delete_more(struct batch *b)
{
    while (b->next < b->count && b->pending < DELETE_PARALLEL)
        delete_one(b, &b->items[b->next++]);
    if (b->pending == 0)
        end_batch(b);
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
    for (uint32_t i = 0; i < p->count; i++)
        if (bytes_eq(p->v[i].name, BYTES_LIT("fid")))
            b->items[b->count++].fid = p->v[i].value;
    http_req_hold(q->http);
    delete_more(b);
}
