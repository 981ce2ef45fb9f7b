/* Sends the report of a failed opening to the masters' route /journal. */
#include "gateway/journal/failure_report.h"

#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "net/cluster/journal_message.h"

struct failure_exchange {
    struct master_call call;
    struct failure_report *report;
    struct text_buffer form;
    char response[JOURNAL_RESPONSE_MAX];
};

static void exchange_free(struct failure_exchange *x)
{
    x->report->exchange = NULL;
    text_release(&x->form);
    free(x);
}

static void on_response(struct master_call *call, int, int, struct bytes)
{
    struct failure_exchange *x = CONTAINER_OF(call, struct failure_exchange, call);
    struct failure_report *r = x->report;

    exchange_free(x);
    if (r->done != NULL)
        r->done(r);
}

static void encode(const struct journal_register *reg, enum open_failure_cause cause, const char *error, struct text_buffer *form)
{
    struct journal_message m = {.op = REGISTER_ANNOUNCE, .reg = *reg};

    snprintf(m.report.waiting, sizeof m.report.waiting, "%s", error);
    journal_request_encode(&m, form);
    text_printf(form, "&" OPEN_FAILURE_PARAMETER "=%d", (int)cause);
}

bool failure_report_start(const struct object_client *c, struct failure_report *r, const struct journal_register *reg,
                          enum open_failure_cause cause, const char *error)
{
    if (r->exchange != NULL || c->masters == NULL)
        return false;
    struct failure_exchange *x = calloc(1, sizeof *x);

    if (x == NULL)
        return false;
    x->report = r;
    r->exchange = x;
    encode(reg, cause, error, &x->form);
    x->call = (struct master_call){
        .path = JOURNAL_ROUTE,
        .form = bytes_of(x->form.data, x->form.len),
        .response = x->response,
        .response_cap = sizeof x->response,
        .is_urgent = true,
        .done = on_response,
    };
    if (!x->form.failed && master_call_start(c->masters, &x->call) == 0)
        return true;
    exchange_free(x);
    return false;
}

void failure_report_cancel(struct failure_report *r)
{
    if (r->exchange == NULL)
        return;
    master_call_cancel(&r->exchange->call);
    exchange_free(r->exchange);
}
