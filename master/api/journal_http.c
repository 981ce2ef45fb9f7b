/* The route /journal: decodes a call, lets master/journals/calls.h carry it out, and sends the response.  Also the route
 * with which a node that stops has the journal directories emptied. */
#include <stdio.h>

#include "master/api/master_req.h"
#include "master/api/relay_http.h"
#include "master/journals/calls.h"
#include "master/journals/open_failures.h"
#include "master/journals/root_watch.h"
#include "master/lookup/lookup.h"
#include "needle/err.h"
#include "net/clock/cluster_clock.h"
#include "net/wrong_clocks.h"

static int status_of(int rc)
{
    return rc == 0 ? 200 : rc == DFS_EINVAL ? 400 : rc == DFS_EUNAVAILABLE ? 503 : 409;
}

static void reply(struct master_req *q, const struct journal_message *response)
{
    char time[CLOCK_READING_TEXT_MAX];
    struct bytes text;
    struct jsonw w;

    jsonw_init(&w, master_req_pretty(q));
    journal_response_encode(response, &w);
    if (jsonw_done(&w, &text) == 0) {
        http_reply_begin(q->http, status_of(response->rc));
        if (response->rc != 0)
            http_reply_header(q->http, "X-Dfs-Reason", bytes_str(journal_result_word(response->rc)));
        clock_reading_format(cluster_clock_reading(), time);
        http_reply_header(q->http, CLOCK_HEADER, bytes_str(time));
        http_reply_header(q->http, "Content-Type", BYTES_LIT("application/json"));
        http_reply_bytes(q->http, text);
    } else {
        http_reply_error(q->http, 503, "out of memory");
    }
    jsonw_release(&w);
}

static void on_done(struct journal_call *call)
{
    struct master_req *q = call->arg;

    if (call->response.rc == DFS_EUNAVAILABLE && !master_leads(q->api->self))
        master_req_forward(q, q->route->by);
    else
        reply(q, &call->response);
    http_req_drop(q->http);
}

/* Returns false if the call is not the report of a failed opening. */
static bool take_failure_report(struct master_req *q, const struct journal_call *call)
{
    uint64_t cause;

    if (call->request.op != REGISTER_ANNOUNCE)
        return false;
    if (http_params_u64(&q->params, OPEN_FAILURE_PARAMETER, OPEN_FAILURE_NONE, &cause) != 0 || cause == OPEN_FAILURE_NONE)
        return false;
    open_failures_note(q->api->journals, &call->request, cause);
    reply(q, &call->response);
    return true;
}

/* Returns 0 if the parameter is absent or invalid. */
static int64_t offset_in(const struct master_req *q, const char *parameter)
{
    uint64_t seconds;

    if (http_params_u64(&q->params, parameter, 0, &seconds) != 0 || seconds >= JOURNAL_NUMBER_END)
        return 0;
    return (int64_t)seconds;
}

/* A master that relays a request does not always name its client's address. */
static void take_wrong_clock(const struct master_req *q)
{
    int64_t offset_s = offset_in(q, CLOCK_AHEAD_PARAMETER) - offset_in(q, CLOCK_BEHIND_PARAMETER);

    if (offset_s == 0)
        return;
    struct bytes client = http_header_get(&q->http->head, RELAY_CLIENT_HEADER);
    char host[ADDR_HOST_MAX + 1];
    struct sockaddr_storage numeric;
    socklen_t length;

    if (client.n == 0)
        client = bytes_str(http_req_peer(q->http));
    (void)snprintf(host, sizeof host, "%.*s", BYTES_SHOWN(client, ADDR_HOST_MAX));
    bool is_address = addr_numeric(host, 1, &numeric, &length) == 0;

    wrong_clocks_note(is_address ? host : "an unknown host", WRONG_CLOCK_OF_GATEWAY, offset_s);
}

void master_journal(struct master_req *q)
{
    struct journal_call *call = http_req_alloc(q->http, sizeof *call);

    if (call != NULL && journal_request_decode(&q->params, &call->request) != 0) {
        call->response.rc = DFS_EINVAL;
        memcpy(call->response.error, call->request.error, sizeof call->response.error);
        reply(q, &call->response);
        return;
    }
    take_wrong_clock(q);
    if (call != NULL && take_failure_report(q, call))
        return;
    if (call != NULL && call->request.op == REGISTER_LIST)
        call->response.page = http_req_alloc(q->http, REGISTER_PAGE_MAX * sizeof *call->response.page);
    if (call == NULL || (call->request.op == REGISTER_LIST && call->response.page == NULL)) {
        http_reply_error(q->http, 503, "out of memory");
        return;
    }
    call->done = on_done;
    call->arg = q;
    http_req_hold(q->http);
    journal_call_run(q->api->journals, call);
}

void master_journal_flush(struct master_req *q)
{
    struct ssd_tails tails;
    struct jsonw w;

    root_watch_flush_ssds(q->api->journals, &tails);
    /* the counts would be 0 for lack of reports */
    if (lookup_starting(q->api->lookups) && !root_watch_has_ssd_volumes(q->api->topology)) {
        http_reply_error(q->http, 503, "the volume servers have not registered yet");
        return;
    }
    jsonw_init(&w, master_req_pretty(q));
    jsonw_object(&w);
    jsonw_put_u64(&w, "Moving", tails.moving);
    jsonw_put_u64(&w, "Stranded", tails.stranded);
    jsonw_put_str(&w, "Name", tails.name);
    jsonw_object_end(&w);
    master_reply_json(q, 200, &w);
}
