/* Helpers that send or forward the response to an HTTP request. */
#include "master/api/master_req.h"

#include <stdarg.h>
#include <stdio.h>

#include "master/api/relay_http.h"
#include "needle/err.h"
#include "net/auth/gate.h"

bool master_req_pretty(const struct master_req *q)
{
    return http_params_get(&q->params, "pretty").n != 0;
}

bool master_req_is_keyless(const struct master_req *q)
{
    return gate_is_keyless(q->http, http_header_get(&q->http->head, RELAY_CLIENT_HEADER));
}

void master_reply_json(struct master_req *q, int status, struct jsonw *w)
{
    struct bytes text;
    int rc = jsonw_done(w, &text);

    if (rc == 0)
        http_reply_json_text(q->http, status, text);
    else
        http_reply_error(q->http, 500, "%s", dfs_err_text(rc));
    jsonw_release(w);
}

void master_reply_rejected(struct master_req *q, int status, const char *word, const char *fmt, ...)
{
    char text[ASSIGN_REASON_MAX];
    va_list ap;
    int n;

    va_start(ap, fmt);
    n = vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    http_reply_begin(q->http, status);
    http_reply_header(q->http, "X-Dfs-Reason", bytes_str(word));
    http_reply_error_body(q->http, status, bytes_of(text, n < 0 ? 0 : (size_t)n < sizeof text ? (size_t)n : sizeof text - 1));
}

static void handle_locally(struct http_req *r)
{
    struct master_req *q = r->user;

    q->route->run(q);
}

/* The method does not tell, because a GET may delete. */
static bool is_query(const struct master_req *q)
{
    return q->route->run == master_assign || q->route->run == master_lookup ||
           (q->route->run == master_journal && bytes_eq(http_params_get(&q->params, "op"), BYTES_LIT("renew")));
}

void master_req_forward(struct master_req *q, enum handled_by by)
{
    const char *key = raft_cluster_fsm(q->api->raft)->ids.cluster_key;
    const char *client = gate_client_name(q->api->gate, q->http, q->route->permission);
    bool is_form = q->body == &q->form_read;

    q->forwarded = true;
    relay_http(q->api->relay,
               &(struct relay_request){q->http, by, client, key, q->body, q->body_count, handle_locally, is_form, is_query(q)});
}
