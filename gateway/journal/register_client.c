/* Sends a register call to the masters' route /journal, and turns the response into the call's result. */
#include "gateway/journal/register_client.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/client/excluded_servers.h"
#include "net/clock/cluster_clock.h"
#include "net/sys/await.h"
#include "net/sys/clock.h"
#include "net/wrong_clocks.h"

struct register_exchange {
    struct master_call master_call;
    struct register_call *call;
    struct text_buffer form;
    char response[];
};

static void exchange_free(struct register_exchange *x)
{
    x->call->exchange = NULL;
    text_release(&x->form);
    free(x);
}

/* The response comes from access control, from a follower or from a master without the route, and not from the route itself. */
static int explain_status(struct register_call *call, int status, struct bytes body)
{
    json_t *root = json_loadb(body.p, body.n, 0, NULL);
    const char *error = json_string_value(json_object_get(root, "error"));
    const char *wrong_port = master_wrong_port_text(status, body);
    struct call_reason reason = {0};
    char text[CALL_REASON_TEXT_MAX];

    call_reason_add(&reason, error != NULL ? bytes_str(error) : body);
    call_reason_text(&reason, 0, status, text);
    json_decref(root);
    if (wrong_port != NULL) {
        snprintf(call->error, sizeof call->error, "%s", wrong_port);
        return DFS_EUNAVAILABLE;
    }
    if (status == 404) {
        snprintf(call->error, sizeof call->error,
                 "the masters do not support virtual disks and S3: they must run dfs, and without -disableHttp");
        return DFS_EUNSUPPORTED;
    }
    snprintf(call->error, sizeof call->error, "the master responded with %s%s", text,
             status == 401 ? "; run this on a node as the server's user or as root, or see security.md" : "");
    return status == 401 || status == 403 ? DFS_EDENIED : DFS_EUNAVAILABLE;
}

static int take_response(struct register_call *call, int status, struct bytes body)
{
    struct journal_message m = {.page = call->page, .keys = call->key_page != NULL ? call->key_page->keys : NULL};

    if (journal_response_decode(body, &m) != 0)
        return explain_status(call, status, body);
    if (m.reg.id != 0)
        call->reg = m.reg;
    if (call->op == REGISTER_GET || call->op == REGISTER_TAKE)
        call->report = m.report;
    if (call->op == REGISTER_RENEW) {
        memcpy(call->requests, m.requests, sizeof call->requests);
        call->request_count = m.request_count;
        excluded_servers_note(m.excluded_servers, clock_mono_ms());
        excluded_servers_note_recall(m.id_recall, clock_mono_ms());
    }
    if (call->key_page != NULL) {
        call->key_page->count = m.key_count;
        memcpy(call->key_page->nbd_gateways, m.nbd_gateways, sizeof m.nbd_gateways);
    }
    call->keys_version = m.keys_version;
    call->page_count = m.page_count;
    if (call->op != REGISTER_REBUILD_PUT) /* its caller repeats it with the same names */
        call->collections = m.collections;
    call->space = m.space;
    call->rooms = m.rooms;
    call->lease_left_ms = m.lease_left_ms;
    memcpy(call->error, m.error, sizeof call->error);
    memcpy(call->excluded_gateways, m.excluded_gateways, sizeof call->excluded_gateways);
    return m.rc;
}

static void on_response(struct master_call *master_call, int rc, int status, struct bytes body)
{
    struct register_exchange *x = CONTAINER_OF(master_call, struct register_exchange, master_call);
    struct register_call *call = x->call;

    if (rc == 0) {
        call->status = status;
        rc = take_response(call, status, body);
    } else {
        snprintf(call->error, sizeof call->error, "%s", master_call->error);
        rc = rc == DFS_ETIMEOUT || rc == DFS_ECANCELLED ? rc : DFS_EUNAVAILABLE;
    }
    exchange_free(x);
    call->done(call, rc);
}

static void add_wrong_clock(struct text_buffer *form)
{
    int64_t offset_s = cluster_clock_offset_s();

    if (offset_s != 0)
        text_printf(form, "&%s=%lld", offset_s > 0 ? CLOCK_AHEAD_PARAMETER : CLOCK_BEHIND_PARAMETER, llabs(offset_s));
}

static void encode_request(const struct register_call *call, struct text_buffer *form)
{
    struct journal_message m = {
        .op = call->op,
        .reg = call->reg,
        .report = call->report,
        .requests = {call->requests[0]},
        .collections = call->collections,
        .rooms = call->rooms,
        .force = call->force,
        .release = call->release,
        .drop_name = call->drop_name,
        .is_poll = call->is_poll,
        .keeps_rate = call->keeps_rate,
        .keeps_iops = call->keeps_iops,
        .attachment = call->attachment,
        .gateway = call->gateway,
        .wanted_bytes = call->wanted_bytes,
        .key = call->key,
        .keys_version = call->keys_version,
    };

    memcpy(m.collection, call->collection, sizeof m.collection);
    journal_request_encode(&m, form);
    add_wrong_clock(form);
}

int register_call_start(const struct object_client *c, struct register_call *call)
{
    bool has_page = call->op == REGISTER_LIST || call->op == REGISTER_LIST_KEYS;
    size_t response_cap = has_page ? JOURNAL_PAGE_RESPONSE_MAX : JOURNAL_RESPONSE_MAX;
    struct register_exchange *x = malloc(sizeof *x + response_cap);
    int rc = DFS_ENOMEM;

    CHECK(c->masters != NULL && call->exchange == NULL && (call->op != REGISTER_LIST || call->page != NULL));
    if (x != NULL) {
        *x = (struct register_exchange){.call = call};
        call->exchange = x;
        encode_request(call, &x->form);
        x->master_call = (struct master_call){
            .path = JOURNAL_ROUTE,
            .form = bytes_of(x->form.data, x->form.len),
            .response = x->response,
            .response_cap = response_cap,
            .is_urgent = call->op == REGISTER_RENEW,
            .is_query = call->op == REGISTER_RENEW,
            .done = on_response,
        };
        rc = x->form.failed ? DFS_ENOMEM : master_call_start(c->masters, &x->master_call);
        if (rc == 0)
            return 0;
        exchange_free(x);
    }
    snprintf(call->error, sizeof call->error, "cannot ask the master: %s", dfs_err_text(rc));
    return rc;
}

void register_call_choose(struct register_call *call, enum journal_kind kind, const char *collection)
{
    bool is_cut = strlen(collection) >= sizeof call->collection;

    *call = (struct register_call){.op = REGISTER_CHOOSE, .reg.kind = kind};
    snprintf(call->collection, sizeof call->collection, "%s", collection);
    /* A request can carry only printable ASCII.  No valid name has a '?', so the masters reject the result. */
    for (char *c = call->collection; *c != '\0'; c++)
        if (*c < ' ' || *c > '~' || (is_cut && c[1] == '\0'))
            *c = '?';
}

void register_call_list_keys(struct register_call *call, const struct disk_keys *copy, struct key_page *page)
{
    *call = (struct register_call){
        .op = REGISTER_LIST_KEYS, .key.id = copy->count != 0 ? copy->all[copy->count - 1].id : 0, .key_page = page};
}

int register_call_take_keys(const struct register_call *call, struct disk_keys *copy)
{
    uint32_t had = copy->count;

    for (uint32_t i = 0; i < call->key_page->count; i++)
        if (disk_keys_add(copy, &call->key_page->keys[i]) != 0)
            return DFS_ENOMEM;
    if (copy->version == call->keys_version)
        return 0;
    if (copy->count == had)
        disk_keys_release(copy);
    return DFS_EAGAIN;
}

void register_call_cancel(struct register_call *call)
{
    if (call->exchange == NULL)
        return;
    master_call_cancel(&call->exchange->master_call);
    exchange_free(call->exchange);
}

static void on_awaited(struct register_call *call, int rc)
{
    sync_finish(call->arg, rc);
}

int register_call_await(const struct object_client *c, struct register_call *call)
{
    struct sync_wait outcome = {0};

    call->arg = &outcome;
    call->done = on_awaited;
    int rc = AWAIT(c->loop, &outcome, register_call_start(c, call));

    register_call_cancel(call);
    call->arg = NULL;
    return rc;
}
