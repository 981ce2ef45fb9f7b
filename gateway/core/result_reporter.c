/* Posts the gateway's verdict, traffic and load to the masters' route /gateway/report. */
#include "gateway/core/result_reporter.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "gateway/core/gateway_core.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/client/excluded_servers.h"
#include "net/health/gateway_faults.h"
#include "net/health/request_results.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/text/ascii.h"

struct result_reporter {
    struct gateway_core *core;
    struct loop_timer timer;
    bool is_failing;
    bool is_sending;
    bool must_retract; /* the last report has said that something fails */
    bool had_load;     /* in the last report, so the masters expect another */
    struct traffic reported;
    uint64_t traffic_due_ms;
    struct master_call call;
    struct text_buffer form;
    char response[512];
};

static void put_field(struct text_buffer *form, const char *name, const char *value)
{
    text_printf(form, "&%s=", name);
    for (const char *c = value; *c != '\0'; c++) {
        if (ascii_is_alnum(*c))
            text_append(form, bytes_of(c, 1));
        else
            text_printf(form, "%%%02X", (unsigned char)*c);
    }
}

/* A lost report needs no retry: the next verdict follows in a second, and the leader forgets one that is not repeated.  Its traffic
 * is missing from the charts.  A gateway without a lease learns of a recall only from the response. */
static void on_response(struct master_call *call, int rc, int status, struct bytes body)
{
    struct result_reporter *r = CONTAINER_OF(call, struct result_reporter, call);
    uint64_t recall;

    r->is_sending = false;
    if (rc == 0 && status == 200 && bytes_u64(body, &recall))
        excluded_servers_note_recall(recall, clock_mono_ms());
}

static void put_traffic(struct result_reporter *r)
{
    struct traffic now = request_results_traffic(r->core->results);
    struct traffic increase = traffic_since(&now, &r->reported);

    text_printf(&r->form, "&interface=%u", (unsigned)r->core->kind->interface);
    for (enum traffic_count i = 0; i < TRAFFIC_COUNTS; i++)
        text_printf(&r->form, "&%s=%" PRIu64, traffic_count_name(i), increase.count[i]);
    r->reported = now;
    r->traffic_due_ms = loop_now_ms(r->core->loop) + UINT64_C(1000) * TRAFFIC_REPORT_S;
}

static void put_load(struct result_reporter *r)
{
    struct text_buffer load = {0};

    client_load_report(&r->core->load, loop_now_ms(r->core->loop), &load);
    r->had_load = load.len != 0 && !load.failed;
    put_field(&r->form, "load", r->had_load ? load.data : "");
    text_release(&load);
}

static void put_failing_peers(struct text_buffer *form, const struct failing_peers *peers)
{
    char name[32];

    put_field(form, GATEWAY_FAULT_SERVICE, peers->service);
    text_printf(form, "&" GATEWAY_FAULT_KNOWN "=%u", peers->known);
    for (uint32_t i = 0; i < peers->count; i++) {
        snprintf(name, sizeof name, GATEWAY_FAULT_PEER, i);
        put_field(form, name, peers->list[i].address);
        text_printf(form, "&" GATEWAY_FAULT_KIND "=%u", i, peers->list[i].kind);
    }
}

static bool is_traffic_due(const struct result_reporter *r)
{
    if (loop_now_ms(r->core->loop) < r->traffic_due_ms)
        return false;
    struct traffic now = request_results_traffic(r->core->results);
    struct traffic increase = traffic_since(&now, &r->reported);

    return r->had_load || !traffic_is_zero(&increase);
}

static void send_report(struct result_reporter *r, const struct request_verdict *v, const struct failing_peers *peers)
{
    const struct gateway_core *core = r->core;

    text_release(&r->form);
    text_printf(&r->form, "seconds=%" PRIu64, v->failing_s);
    put_field(&r->form, "lacksSpace", v->lacks_space ? "true" : "false");
    put_field(&r->form, "kind", core->kind->name);
    put_field(&r->form, "address", core->journals.address);
    put_field(&r->form, "failures", v->text);
    put_traffic(r);
    put_load(r);
    if (peers->service != NULL)
        put_failing_peers(&r->form, peers);
    if (r->form.failed)
        return;
    r->call = (struct master_call){
        .path = "/gateway/report",
        .form = bytes_of(r->form.data, r->form.len),
        .response = r->response,
        .response_cap = sizeof r->response,
        .is_urgent = true,
        .done = on_response,
    };
    r->is_sending = master_call_start(core->objects.masters, &r->call) == 0;
    r->must_retract = r->is_failing || peers->count > 0;
}

static void on_timer(void *arg)
{
    struct result_reporter *r = arg;
    const struct gateway_core *core = r->core;
    struct request_verdict v;
    struct failing_peers peers = {0};
    bool was_failing = r->is_failing;

    loop_timer_set(&r->timer, REQUEST_RESULTS_EVERY_MS);
    r->is_failing = request_results_judge(core->results, loop_now_ms(core->loop), &v);
    if (r->is_failing && !was_failing) /* the masters may be out of reach */
        log_warning("the %s gateway %s", core->kind->name, v.text);
    if (core->kind->list_failing_peers != NULL)
        core->kind->list_failing_peers(r->core, &peers);
    bool has_news = r->is_failing || peers.count > 0 || r->must_retract || is_traffic_due(r);

    if (has_news && !r->is_sending && core->objects.masters != NULL)
        send_report(r, &v, &peers);
}

int result_reporter_new(struct gateway_core *core, struct result_reporter **out)
{
    struct result_reporter *r = calloc(1, sizeof *r);

    if (r == NULL)
        return DFS_ENOMEM;
    r->core = core;
    loop_timer_init(&r->timer, core->loop, on_timer, r);
    loop_timer_set(&r->timer, REQUEST_RESULTS_EVERY_MS);
    *out = r;
    return 0;
}

void result_reporter_free(struct result_reporter *r)
{
    if (r == NULL)
        return;
    if (r->is_sending)
        master_call_cancel(&r->call);
    loop_timer_release(&r->timer);
    text_release(&r->form);
    free(r);
}
