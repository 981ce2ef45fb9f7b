/* Listens at the peer port, and runs the entries of the requests that reach the main loop. */
#include "gateway/map/peer/peer_request.h"
#include "gateway/map/peer/senders.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/health/request_results.h"
#include "net/listener.h"
#include "net/sys/rand.h"
#include "net/version.h"

#define CONNECTIONS_MAX 4096u
#define WANTED_MS       300u
#define TASK_PREFIX     "POST /t" /* tells PEER_TASK_ROUTE from PEER_ROUTE */

/* ---- running entries ---- */

/* The sender counts as company from the moment of the read, because a local change may end before the rest of this request. */
static int serve_call(struct served_call *c, struct map_txn *t)
{
    struct served_request *q = c->request;

    if (has_key(q))
        return q->partitions->options.service->serve_key(q->part->state, t, q->reader.header.key, c->payload);
    if (q->reader.header.sender != 0)
        partitions_note_company(q->partitions);
    return partition_serve(q->part, t, c->kind, c->payload);
}

static int run_call(struct map_call *call, struct map_txn *t)
{
    struct served_call *c = CONTAINER_OF(call, struct served_call, call);
    struct partitions *p = c->request->partitions;

    p->sender = http_req_peer(c->request->http);
    int rc = serve_call(c, t);

    p->sender = NULL;
    return rc;
}

const char *partitions_sender(const struct partitions *p)
{
    return p->sender;
}

static void note_secret(const struct served_request *q, int rc)
{
    if (rc == 0 && has_old_secret(q))
        rotation_note_old_secret(q->partitions, http_req_peer(q->http), q->reader.header.key);
}

/* A call that must be repeated elsewhere, or that its sender has got wrong, is no failure. */
static void count_result(const struct served_call *c, int rc)
{
    struct request_results *results = c->request->partitions->options.results;
    enum request_class kind = c->call.ticket.session != 0 ? REQUEST_METADATA_WRITE : REQUEST_METADATA_READ;

    if (c->kind != PEER_CALL || rc == DFS_ESTALE || rc == DFS_ECHANGED || rc == DFS_EDENIED || rc == DFS_EPROTO)
        return;
    if (rc == 0)
        request_results_succeed(results, kind);
    else
        request_results_fail(results, kind, &(struct request_failure){.cause = (uint32_t)-rc, .text = dfs_err_text(rc)});
}

/* Only calls that succeed count, so a removed key cannot move a partition. */
static void count_use(const struct served_call *c, int rc)
{
    if (rc == 0 && (c->kind == PEER_CALL || c->kind == PEER_TASK))
        sites_count_calls(c->request->part, c->request->site, 1);
}

/* Unless the request has no key, it counts a transaction that is about to start.  False: there is no room for it. */
static bool admit_transaction(const struct served_call *c)
{
    struct partition *part = c->request->part;
    uint16_t *of_group = &part->group_transactions[c->call.tenant % KEY_GROUPS];

    if (!has_key(c->request))
        return true;
    if (part->key_transactions >= KEY_TRANSACTIONS_MAX && *of_group >= KEY_GROUP_TRANSACTIONS)
        return false;
    part->key_transactions++;
    ++*of_group;
    return true;
}

static void end_transaction(const struct served_call *c)
{
    if (!has_key(c->request))
        return;
    c->request->part->key_transactions--;
    c->request->part->group_transactions[c->call.tenant % KEY_GROUPS]--;
}

static void on_call_done(struct map_call *call, int rc, struct bytes response)
{
    struct served_call *c = CONTAINER_OF(call, struct served_call, call);

    if (call->ticket.session != 0 || response.n != 0) /* a read without a response has only waited for an event */
        count_use(c, rc);
    end_transaction(c);
    note_secret(c->request, rc);
    count_result(c, rc);
    bool is_trusted_change = !has_key(c->request) && c->kind == PEER_CALL && call->ticket.session != 0;

    if (rc == 0 && is_trusted_change) /* also for a repetition, which has not run */
        peer_request_delay(c->request, admission_delay_ms(c->request->part, c->payload));
    peer_request_add_result(c->request, c->position, rc, response);
}

/* What gateways ask of each other takes its turns with the holder's own work, as tenant 0. */
static uint64_t tenant_of(const struct served_call *c)
{
    const struct served_request *q = c->request;
    const struct partition_service *service = q->partitions->options.service;

    if (service->tenant_of == NULL || (c->kind != PEER_CALL && !has_key(q)))
        return 0;
    return service->tenant_of(q->part->state, has_key(q) ? q->reader.header.key : 0,
                              c->kind == PEER_CALL ? c->payload : BYTES_NONE);
}

static void start_transaction(struct served_call *c, struct map_call call)
{
    struct served_request *q = c->request;

    c->call = call;
    c->call.tenant = tenant_of(c);
    if (!admit_transaction(c)) {
        peer_request_add_result(q, c->position, DFS_ESTALE, BYTES_NONE);
    } else if (map_start(q->part->map, &c->call) != 0) { /* an earlier attempt may have run, so the sender must repeat this one */
        end_transaction(c);
        peer_request_add_response(q, (struct peer_entry){.kind = PEER_NO_ROOM, .position = c->position});
    }
}

static int run_admission(struct map_call *call, struct map_txn *t)
{
    const struct served_request *q = CONTAINER_OF(call, struct served_call, call)->request;

    return q->partitions->options.service->admit_key(q->part->state, t, q->reader.header.key);
}

static void open_key_session(struct served_call *c, struct bytes permit)
{
    const struct partition_service *service = c->request->partitions->options.service;
    struct map_call call = {.done = on_call_done, .opens_session = true, .session_owner = c->request->reader.header.key};

    if (service->session_limit != NULL)
        call.session_limit = service->session_limit(permit);
    start_transaction(c, call);
}

static void on_admitted(struct map_call *call, int rc, struct bytes permit)
{
    struct served_call *c = CONTAINER_OF(call, struct served_call, call);
    struct served_request *q = c->request;
    const struct partitions_options *o = &q->partitions->options;

    end_transaction(c);
    note_secret(q, rc);
    count_use(c, rc);
    if (rc != 0 || q->part->tenure != TENURE_HELD)
        peer_request_add_result(q, c->position, rc != 0 ? rc : DFS_ESTALE, BYTES_NONE);
    else if (c->kind == PEER_TASK)
        o->start_task(o->task_arg, &c->task, permit);
    else
        open_key_session(c, permit);
}

static void start_call(struct served_request *q, struct served_call *c, const struct peer_entry *entry)
{
    if (has_key(q) && entry->kind != PEER_CALL)
        start_transaction(c, (struct map_call){.run = run_admission, .done = on_admitted});
    else if (entry->kind == PEER_OPEN_SESSION)
        start_transaction(c, (struct map_call){.done = on_call_done, .opens_session = true, .is_trial = c->payload.n != 0});
    else
        start_transaction(c, (struct map_call){.run = run_call, .done = on_call_done, .ticket = entry->ticket});
}

static void on_admitted_for_relay(struct map_call *call, int rc, struct bytes permit)
{
    struct served_call *c = CONTAINER_OF(call, struct served_call, call);
    struct peer_entry result = {.rc = rc, .ticket.session = c->request->partitions->keyring.secrets.step};

    if (result.rc == 0)
        result.rc = admission_finish(c->request->part, c->payload, permit);
    if (result.rc == 0)
        result.payload = permit;
    served_call_end(c, result);
}

static void admit_for_relay(struct served_call *c)
{
    if (admission_has_effect(c->payload) && !served_call_is_new(c))
        served_call_end(c, (struct peer_entry){.rc = DFS_ESTALE});
    else
        start_transaction(c, (struct map_call){.run = run_call, .done = on_admitted_for_relay});
}

/* Each challenge opens one session, so a replayed request opens none. */
static void open_session(struct served_request *q, struct served_call *c, const struct peer_entry *entry)
{
    struct partition *part = q->part;

    if (entry->ticket.counter != part->challenge) {
        peer_request_add_response(
            q, (struct peer_entry){.kind = PEER_CHALLENGE, .position = entry->position, .ticket.counter = part->challenge});
        return;
    }
    part->challenge = rand_u64();
    start_call(q, c, entry);
}

/* Makes this gateway read the register for a while, and take the partition if it has no holder. */
static void want(struct partition *part)
{
    part->wanted_ms = partition_now_ms(part) + WANTED_MS;
    partition_wake(part, 0);
}

static void locate(struct served_request *q, uint32_t position)
{
    struct text_buffer list = {0};
    struct map_ticket holder = locator_serve(q->part, &list);

    if (q->part->tenure != TENURE_HELD)
        want(q->part);
    peer_request_add_response(q, (struct peer_entry){.kind = PEER_RESULT,
                                                     .rc = list.failed ? DFS_ENOMEM : 0,
                                                     .position = position,
                                                     .ticket = holder,
                                                     .payload = bytes_of(list.data, list.len)});
    text_release(&list);
}

static void rotate(struct served_request *q, const struct peer_entry *entry)
{
    char why[TROUBLE_MAX];
    int rc = rotation_serve(q->part, entry->payload, why);

    peer_request_add_result(q, entry->position, rc, bytes_str(why));
}

/* Other callers learn of an unknown site from the masters. */
static void check_site(struct served_request *q, const struct peer_entry *entry)
{
    char known[SITE_LIST_MAX] = "";

    if (has_key(q) && q->charged_bytes + sizeof known <= UNCOUNTED_BYTES) /* a removed key gets no more memory */
        sites_list_if_unknown(q->partitions, entry->payload, known);
    peer_request_add_result(q, entry->position, 0, bytes_str(known));
}

static void refuse_entries(struct served_request *q)
{
    struct peer_entry entry = {.kind = PEER_RESULT, .rc = q->refusal};

    if (q->part->tenure != TENURE_HELD && !(q->asks_to_forward && q->refusal == DFS_EDENIED)) {
        want(q->part);
        entry = (struct peer_entry){.kind = PEER_NOT_HOLDER};
    }
    peer_request_refuse(q, entry);
}

static bool is_allowed(const struct served_request *q, enum peer_entry_kind kind)
{
    if (!has_key(q))
        return kind != PEER_TASK;
    if (kind == PEER_LOCATE) /* a removed key gets a response too */
        return q->charged_bytes + PARTITION_GATEWAYS_MAX <= UNCOUNTED_BYTES;
    return kind == PEER_CALL || kind == PEER_OPEN_SESSION || kind == PEER_TASK || kind == PEER_SITE;
}

static void run_entry(struct served_request *q, struct served_call *c, const struct peer_entry *entry)
{
    struct partition *part = q->part;
    struct bytes members = BYTES_NONE;

    if (!is_allowed(q, entry->kind)) {
        peer_request_add_result(q, entry->position, DFS_EUNSUPPORTED, BYTES_NONE);
    } else if (entry->kind == PEER_LOCATE) {
        locate(q, entry->position);
    } else if (entry->kind == PEER_OFFER) {
        peer_request_add_result(q, entry->position, placement_serve_offer(part, entry), BYTES_NONE);
    } else if (entry->kind == PEER_SITE) {
        check_site(q, entry);
    } else if (entry->kind == PEER_PING) {
        peer_request_add_response(q, pings_serve(q->partitions, entry));
    } else if (part->tenure != TENURE_HELD) {
        want(part);
        peer_request_add_response(q, (struct peer_entry){.kind = PEER_NOT_HOLDER, .position = entry->position});
    } else if (entry->kind == PEER_CALL || entry->kind == PEER_MARK || entry->kind == PEER_TASK) {
        start_call(q, c, entry);
    } else if (entry->kind == PEER_OPEN_SESSION) {
        open_session(q, c, entry);
    } else if (entry->kind == PEER_ADMIT) {
        admit_for_relay(c);
    } else if (entry->kind == PEER_ROTATE) {
        rotate(q, entry);
    } else if (entry->kind == PEER_HEARTBEAT && part->index == 0) {
        int rc = placement_serve_heartbeat(q->partitions, entry->payload, &members);

        peer_request_add_result(q, entry->position, rc, members);
    } else {
        peer_request_add_result(q, entry->position, DFS_EUNSUPPORTED, BYTES_NONE);
    }
}

/* ---- the port ---- */

static void serve(struct served_request *q)
{
    struct peer_entry entries[PEER_ENTRIES_MAX];

    if (q->refusal != 0) {
        refuse_entries(q);
        return;
    }
    if (q->asks_to_forward && q->part->tenure != TENURE_HELD) {
        want(q->part);
        forwarder_serve(q);
        return;
    }
    uint32_t count = peer_request_open(q, entries);

    if (count == 0)
        return;
    if (entries[count - 1].kind == PEER_SITE)
        q->site = entries[count - 1].payload;
    for (uint32_t i = 0; i < count; i++)
        run_entry(q, peer_request_call(q, i, &entries[i]), &entries[i]);
}

static void on_end(struct http_req *r)
{
    struct served_request *q = r->user;

    if (is_relay_loop(q->partitions))
        task_server_serve(q);
    else
        serve(q);
}

void peer_server_release(struct partitions *p)
{
    peer_requests_abort_delayed(p);
    http_server_free(p->server);
}

int peer_server_init(struct partitions *p)
{
    static const struct http_handler handler = {peer_request_begin, peer_request_take_body, on_end, peer_request_close};
    struct http_server_options o;

    p->server_loops[0] = p->loop;
    for (uint32_t i = 0; i < p->options.relay_loop_count; i++)
        p->server_loops[1 + i] = p->relay_loops[i]->loop;
    http_server_options_init(&o);
    o.accept_loop = p->loop;
    o.loops = p->server_loops;
    o.loop_count = 1 + p->options.relay_loop_count;
    if (p->options.relay_loop_count != 0)
        o.prefix = BYTES_LIT(TASK_PREFIX);
    o.host = p->options.peer_host;
    o.port = p->options.peer_port;
    o.tls = TLS_PEER_PORT;
    o.max_connections = CONNECTIONS_MAX;
    o.server_header = "dfs Gateway " DFS_VERSION;
    o.handler = &handler;
    o.arg = p;
    int rc = http_server_new(&o, &p->server);

    if (rc != 0)
        log_error("cannot listen at %s:%u (the gateway's -port.peer, or -%s.port.peer in `dfs server`): %s", o.host, o.port,
                  p->options.name, listener_error_text(rc));
    return rc;
}
