/* Serves the peer port: opens a request, runs its entries, and responds when all have a result. */
#include "gateway/map/partitions/state.h"

#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/health/request_results.h"
#include "net/listener.h"
#include "net/sys/rand.h"
#include "net/version.h"

#define CONNECTIONS_MAX 4096u
#define REQUEST_BYTES_MAX (64u << 20) /* of all requests together */
/* Requests with a key carry the contents of files, so they have a limit of their own.  Its last quarter is for small requests. */
#define KEY_BYTES_MAX     (256u << 20)
#define SMALL_BYTES       (256u << 10)
/* Up to this size a request with a key is a part of the cost of its connection.  Only a key that exists gets more. */
#define UNCOUNTED_BYTES   (8u << 10)
#define WANTED_MS 300u
#define REPORT_EVERY_MS   (PEER_SILENCE_MS / 2)

struct served_call {
    struct map_call call;
    struct served_request *request;
    enum peer_entry_kind kind;
    uint32_t position;
    struct bytes payload;
    struct partition_task task;
    size_t reserved_bytes;
    uint64_t window; /* of a task */
};

struct served_request {
    struct partitions *partitions;
    struct partition *part;
    struct http_req *http;
    struct peer_reader reader;
    struct peer_secrets secrets; /* at its start */
    struct key_watch watch;
    bool is_paused; /* until its key has been checked */
    int refusal;    /* not 0: its body is discarded, and this is the result of every entry */
    size_t charged_bytes;
    struct served_call *calls;
    uint32_t unfinished;
    struct peer_message response;
    size_t payload_bytes; /* in the response */
    struct bytes site;    /* of its sender; empty if it has named none */
    struct peer_call forwarded;
    struct loop_timer report; /* of a request that moves contents */
};

static bool has_key(const struct served_request *q)
{
    return q->reader.header.key != 0;
}

static size_t *account_of(const struct served_request *q)
{
    return has_key(q) ? &q->partitions->key_bytes : &q->partitions->request_bytes;
}

static size_t counted_part(const struct served_request *q, size_t bytes)
{
    return has_key(q) && bytes <= UNCOUNTED_BYTES ? 0 : bytes;
}

static bool charge(struct served_request *q, size_t bytes)
{
    size_t limit = !has_key(q) ? REQUEST_BYTES_MAX : q->charged_bytes + bytes > SMALL_BYTES ? KEY_BYTES_MAX / 4 * 3 : KEY_BYTES_MAX;
    size_t added = counted_part(q, q->charged_bytes + bytes) - counted_part(q, q->charged_bytes);

    if (*account_of(q) + added > limit)
        return false;
    *account_of(q) += added;
    q->charged_bytes += bytes;
    return true;
}

static void refund(struct served_request *q, size_t bytes)
{
    *account_of(q) -= counted_part(q, q->charged_bytes) - counted_part(q, q->charged_bytes - bytes);
    q->charged_bytes -= bytes;
}

static bool has_old_secret(const struct served_request *q)
{
    return secrets_phase(&q->secrets) == SECRET_SWITCHED && q->reader.matched_secret == q->secrets.other;
}

/* ---- removed keys ---- */

static void on_key_checked(struct key_watch *w, int rc)
{
    struct served_request *q = CONTAINER_OF(w, struct served_request, watch);
    bool is_receiving = q->calls == NULL;

    if (is_receiving && rc != 0) {
        q->refusal = rc;
        peer_reader_release(&q->reader);
        refund(q, q->charged_bytes);
    }
    if (q->is_paused) {
        q->is_paused = false;
        http_req_resume(q->http);
    } else if (q->http->replied && counted_part(q, q->charged_bytes) != 0 &&
               (rc == DFS_EDENIED || q->part->tenure != TENURE_HELD)) {
        http_req_abort(q->http); /* its sender is slow to read the response */
    }
}

/* DFS_EAGAIN: the body must wait. */
static int watch_key(struct served_request *q)
{
    q->watch = (struct key_watch){.part = q->part, .key = q->reader.header.key, .http = q->http, .checked = on_key_checked};
    int rc = key_watch_start(&q->watch, q->reader.body_bytes > UNCOUNTED_BYTES);

    q->is_paused = rc == DFS_EAGAIN;
    if (q->is_paused)
        return DFS_EAGAIN;
    q->refusal = rc;
    return 0;
}

/* ---- responding ---- */

static void respond(struct served_request *q)
{
    struct partitions *p = q->partitions;
    struct peer_header header = {.partition = q->part->index, .sender = p->options.client->holder};

    header.uses_aes = q->reader.header.uses_aes;
    header.offers_aes = p->has_aes;
    if (q->reader.header.sender != 0)
        partitions_note_company(p);
    if (peer_message_seal(&q->response, &p->buffers, q->reader.secret, &header, &q->reader.header) == 0) {
        http_reply_begin(q->http, 200);
        if (has_old_secret(q))
            http_reply_header(q->http, OLD_SECRET_HEADER, BYTES_LIT("1"));
        http_reply_bytes(q->http, q->response.sealed);
    } else {
        http_reply_empty(q->http, 503);
    }
    http_req_drop(q->http);
}

static void add_response(struct served_request *q, struct peer_entry entry)
{
    if (q->payload_bytes + entry.payload.n > MAP_RESPONSE_MAX)
        entry = (struct peer_entry){.kind = PEER_NO_ROOM, .position = entry.position};
    if (has_key(q) && entry.payload.n != 0 && !charge(q, entry.payload.n))
        entry = (struct peer_entry){.kind = PEER_RESULT, .rc = DFS_ESTALE, .position = entry.position};
    q->payload_bytes += entry.payload.n;
    q->unfinished--;
    if (q->unfinished != 0) {
        peer_message_add(&q->response, &entry);
        return;
    }
    peer_message_lend(&q->response, &entry);
    respond(q);
}

static void add_result(struct served_request *q, uint32_t position, int rc, struct bytes payload)
{
    add_response(q, (struct peer_entry){.kind = PEER_RESULT, .rc = rc, .position = position, .payload = payload});
}

/* ---- running entries ---- */

/* The sender counts as company from the moment of the read, because a local change may end before the rest of this request. */
static int run_call(struct map_call *call, struct map_txn *t)
{
    struct served_call *c = CONTAINER_OF(call, struct served_call, call);
    struct served_request *q = c->request;

    if (has_key(q))
        return q->partitions->options.service->serve_key(q->part->state, t, q->reader.header.key, c->payload);
    if (q->reader.header.sender != 0)
        partitions_note_company(q->partitions);
    return partition_serve(q->part, t, c->kind, c->payload);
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

static void on_call_done(struct map_call *call, int rc, struct bytes response)
{
    struct served_call *c = CONTAINER_OF(call, struct served_call, call);

    count_use(c, rc);
    c->request->part->key_transactions -= has_key(c->request);
    note_secret(c->request, rc);
    count_result(c, rc);
    add_result(c->request, c->position, rc, response);
}

static void start_transaction(struct served_call *c, struct map_call call)
{
    struct served_request *q = c->request;

    c->call = call;
    if (has_key(q) && q->part->key_transactions == KEY_TRANSACTIONS_MAX)
        add_result(q, c->position, DFS_ESTALE, BYTES_NONE);
    else if (map_start(q->part->map, &c->call) != 0) /* an earlier attempt may have run, so the sender must repeat this one */
        add_response(q, (struct peer_entry){.kind = PEER_NO_ROOM, .position = c->position});
    else
        q->part->key_transactions += has_key(q);
}

bool partition_task_reserve(struct partition_task *task, size_t bytes)
{
    struct served_call *c = CONTAINER_OF(task, struct served_call, task);
    bool has_room = charge(c->request, bytes);

    c->reserved_bytes += has_room ? bytes : 0;
    return has_room;
}

/* A sender seals each attempt with a new nonce. */
const char *partition_task_sender(struct partition_task *task)
{
    return http_req_peer(CONTAINER_OF(task, struct served_call, task)->request->http);
}

bool partition_task_is_new(struct partition_task *task)
{
    const struct served_call *c = CONTAINER_OF(task, struct served_call, task);
    uint8_t id[PEER_NONCE_BYTES + 1];

    memcpy(id, c->request->reader.header.nonce, PEER_NONCE_BYTES);
    id[PEER_NONCE_BYTES] = (uint8_t)c->position;
    return replay_filter_admit(&c->request->partitions->replays, c->window, bytes_of(id, sizeof id));
}

void partition_task_end(struct partition_task *task, int rc, struct bytes response)
{
    struct served_call *c = CONTAINER_OF(task, struct served_call, task);

    refund(c->request, c->reserved_bytes);
    add_response(c->request, (struct peer_entry){.kind = PEER_RESULT,
                                                 .rc = rc,
                                                 .position = c->position,
                                                 .ticket.counter = c->request->partitions->replays.window,
                                                 .payload = response});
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

    q->part->key_transactions--;
    key_watch_note(q->part, q->reader.header.key, rc);
    note_secret(q, rc);
    count_use(c, rc);
    c->task = (struct partition_task){q->part->index, c->payload};
    if (rc != 0 || q->part->tenure != TENURE_HELD)
        add_result(q, c->position, rc != 0 ? rc : DFS_ESTALE, BYTES_NONE);
    else if (c->kind == PEER_TASK)
        o->start_task(o->task_arg, &c->task, permit);
    else
        open_key_session(c, permit);
}

static void start_call(struct served_request *q, struct served_call *c, const struct peer_entry *entry)
{
    *c = (struct served_call){
        .request = q, .kind = entry->kind, .position = entry->position, .payload = entry->payload, .window = entry->ticket.counter};
    if (has_key(q) && entry->kind != PEER_CALL)
        start_transaction(c, (struct map_call){.run = run_admission, .done = on_admitted});
    else if (entry->kind == PEER_OPEN_SESSION)
        start_transaction(c, (struct map_call){.done = on_call_done, .opens_session = true});
    else
        start_transaction(c, (struct map_call){.run = run_call, .done = on_call_done, .ticket = entry->ticket});
}

/* Each challenge opens one session, so a replayed request opens none. */
static void open_session(struct served_request *q, struct served_call *c, const struct peer_entry *entry)
{
    struct partition *part = q->part;

    if (entry->ticket.counter != part->challenge) {
        add_response(q,
                     (struct peer_entry){.kind = PEER_CHALLENGE, .position = entry->position, .ticket.counter = part->challenge});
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
    add_response(q, (struct peer_entry){.kind = PEER_RESULT,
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

    add_result(q, entry->position, rc, bytes_str(why));
}

/* Other callers learn of an unknown site from the masters. */
static void check_site(struct served_request *q, const struct peer_entry *entry)
{
    char known[SITE_LIST_MAX] = "";

    if (has_key(q) && q->charged_bytes + sizeof known <= UNCOUNTED_BYTES) /* a removed key gets no more memory */
        sites_list_if_unknown(q->partitions, entry->payload, known);
    add_result(q, entry->position, 0, bytes_str(known));
}

/* The entries are unknown, and a sender ignores the positions that it has not used. */
static void refuse_entries(struct served_request *q)
{
    struct peer_entry entry = {.kind = PEER_RESULT, .rc = q->refusal};

    if (q->part->tenure != TENURE_HELD) {
        want(q->part);
        entry = (struct peer_entry){.kind = PEER_NOT_HOLDER};
    }
    for (; entry.position < PEER_ENTRIES_MAX; entry.position++)
        peer_message_add(&q->response, &entry);
    http_req_hold(q->http);
    respond(q);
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
        add_result(q, entry->position, DFS_EUNSUPPORTED, BYTES_NONE);
    } else if (entry->kind == PEER_LOCATE) {
        locate(q, entry->position);
    } else if (entry->kind == PEER_OFFER) {
        add_result(q, entry->position, placement_serve_offer(part, entry), BYTES_NONE);
    } else if (entry->kind == PEER_SITE) {
        check_site(q, entry);
    } else if (entry->kind == PEER_PING) {
        add_result(q, entry->position, 0, BYTES_NONE);
    } else if (part->tenure != TENURE_HELD) {
        want(part);
        add_response(q, (struct peer_entry){.kind = PEER_NOT_HOLDER, .position = entry->position});
    } else if (entry->kind == PEER_CALL || entry->kind == PEER_MARK || entry->kind == PEER_TASK) {
        start_call(q, c, entry);
    } else if (entry->kind == PEER_OPEN_SESSION) {
        open_session(q, c, entry);
    } else if (entry->kind == PEER_ROTATE) {
        rotate(q, entry);
    } else if (entry->kind == PEER_HEARTBEAT) {
        int rc = placement_serve_heartbeat(q->partitions, entry->payload, &members);

        add_result(q, entry->position, rc, members);
    } else {
        add_result(q, entry->position, DFS_EUNSUPPORTED, BYTES_NONE);
    }
}

/* ---- forwarding ---- */

/* The forwarded request does not ask for this again, so there is one hop at most. */
static bool should_forward(const struct served_request *q)
{
    return bytes_eq(q->http->head.query, BYTES_LIT(FORWARD_QUERY)) && !has_key(q) && q->part->holder != 0;
}

static void on_forwarded(struct peer_call *c, int rc, const struct peer_entry *entries, uint32_t count)
{
    struct served_request *q = CONTAINER_OF(c, struct served_request, forwarded);

    for (uint32_t i = 0; rc == 0 && i < count; i++)
        peer_message_add(&q->response, &entries[i]);
    for (uint32_t i = 0; rc != 0 && i < q->unfinished; i++) /* they may have run, and the sender repeats them */
        peer_message_add(&q->response, &(struct peer_entry){.kind = PEER_RESULT, .rc = DFS_ESTALE, .position = i});
    peer_call_release(c);
    respond(q);
}

/* The entries keep their tickets, so a change runs once by whichever way it arrives. */
static void forward(struct served_request *q, const struct peer_entry *entries, uint32_t count)
{
    want(q->part);
    q->forwarded.done = on_forwarded;
    for (uint32_t i = 0; i < count; i++)
        peer_message_add(&q->forwarded.message, &entries[i]);
    int rc = peer_call_start(q->partitions, &q->forwarded, q->part->address, q->part->index);
    if (rc != 0)
        on_forwarded(&q->forwarded, rc, NULL, 0);
}

/* ---- HTTP ---- */

static int reject(struct http_req *r, int rc)
{
    struct partitions *p = r->server_arg;
    uint64_t suppressed;

    if (rc == DFS_EDENIED && log_every(&p->rejection_gate, TROUBLE_LOG_MS, &suppressed))
        log_warning("the peer port has rejected a request from %s, which does not have this cluster's secret", http_req_peer(r));
    if (rc == DFS_EDENIED) /* this gateway may have missed a rotation */
        peer_keyring_refresh(p);
    http_req_close_after(r);
    http_reply_error(r, rc == DFS_EDENIED ? 403 : rc == DFS_EVERSION ? 426 : rc == DFS_EPROTO ? 400 : 503, "%s", dfs_err_text(rc));
    return rc;
}

static size_t offer_room(struct http_req *r, void **p)
{
    const struct served_request *q = r->user;

    return peer_reader_room(&q->reader, p);
}

/* Bytes that exceed a limit are left to on_body(), which rejects the request. */
static size_t on_filled(struct http_req *r, size_t n)
{
    struct served_request *q = r->user;
    void *room = NULL;
    size_t room_bytes = peer_reader_room(&q->reader, &room);

    CHECK(n <= room_bytes);
    if (!charge(q, n))
        return 0;
    int rc = peer_reader_feed(&q->reader, bytes_of(room, n));

    CHECK(rc == 0); /* the room ends with the body */
    return n;
}

static void on_request(struct http_req *r)
{
    static const struct http_direct direct = {offer_room, on_filled};
    struct partitions *p = r->server_arg;

    if (r->head.method != HTTP_POST || !bytes_eq(r->head.path, BYTES_LIT(PEER_ROUTE))) {
        http_reply_error(r, 404, "this is the peer port of a gateway, which only other gateways and dfs commands use");
        return;
    }
    struct served_request *q = p->count != 0 && !p->is_freeing ? http_req_alloc(r, sizeof *q) : NULL;

    if (q == NULL) {
        reject(r, DFS_ELOADING);
        return;
    }
    *q = (struct served_request){.partitions = p, .http = r, .secrets = p->keyring.secrets};
    q->reader.pool = &p->buffers;
    q->reader.secret = q->secrets.current;
    q->reader.other_secret = secrets_phase(&q->secrets) != SECRET_SINGLE ? q->secrets.other : NULL;
    q->reader.accepts_keys = p->options.service->serve_key != NULL;
    r->user = q;
    r->direct = &direct;
}

/* Takes what belongs to the header, which decides whether the rest is kept, and under which limit. */
static int take_header(struct served_request *q, struct bytes in, size_t *taken)
{
    struct partitions *p = q->partitions;

    *taken = min_u64(in.n, PEER_HEADER_BYTES - q->reader.head_bytes);
    int rc = peer_reader_feed(&q->reader, bytes_of(in.p, *taken));
    if (rc != 0 || q->reader.body_bytes == 0)
        return rc;
    if (q->reader.header.partition >= p->count || (q->reader.header.uses_aes && !p->has_aes))
        return DFS_EPROTO;
    q->part = p->all[q->reader.header.partition];
    if (q->part == NULL)
        return DFS_ENOMEM;
    if (has_key(q))
        return watch_key(q);
    return 0;
}

static int take_entries(struct served_request *q, struct bytes in)
{
    if (q->refusal != 0)
        return q->http->body_bytes <= PEER_HEADER_BYTES + q->reader.body_bytes ? 0 : DFS_EPROTO;
    if (!charge(q, in.n))
        return DFS_EBUSY;
    return peer_reader_feed(&q->reader, in);
}

static int on_body(struct http_req *r, struct bytes in, size_t *taken)
{
    struct served_request *q = r->user;
    int rc = 0;

    *taken = 0;
    if (q->part == NULL)
        rc = take_header(q, in, taken);
    if (rc == DFS_EAGAIN)
        return rc;
    if (rc == 0 && *taken < in.n)
        rc = take_entries(q, bytes_of(in.p + *taken, in.n - *taken));
    *taken = in.n;
    if (rc != 0)
        reject(r, rc);
    return rc;
}

/* Its contents may take long to reach the volume servers or to come from them, and the sender would send the request again. */
static void report_progress(void *arg)
{
    struct served_request *q = arg;

    http_req_report_progress(q->http);
    loop_timer_set(&q->report, REPORT_EVERY_MS);
}

static void on_end(struct http_req *r)
{
    struct served_request *q = r->user;
    struct peer_entry entries[PEER_ENTRIES_MAX];
    uint32_t count = 0;

    if (q->refusal != 0) {
        refuse_entries(q);
        return;
    }
    int rc = peer_reader_finish(&q->reader, entries, &count);
    if (rc == 0 && !secrets_accept(&q->partitions->keyring.secrets, q->reader.matched_secret)) /* dropped since the header */
        rc = DFS_EDENIED;
    if (rc == 0)
        q->calls = http_req_alloc(r, count * sizeof *q->calls);
    if (q->calls == NULL) {
        reject(r, rc != 0 ? rc : DFS_ENOMEM);
        return;
    }
    http_req_hold(r);
    q->unfinished = count;
    if (r->body_bytes > UNCOUNTED_BYTES || (count > 0 && entries[0].kind == PEER_TASK)) {
        loop_timer_init(&q->report, r->loop, report_progress, q);
        loop_timer_set(&q->report, REPORT_EVERY_MS);
    }
    if (should_forward(q)) {
        forward(q, entries, count);
        return;
    }
    if (entries[count - 1].kind == PEER_SITE)
        q->site = entries[count - 1].payload;
    for (uint32_t i = 0; i < count; i++)
        run_entry(q, &q->calls[i], &entries[i]);
}

static void on_close(struct http_req *r)
{
    struct served_request *q = r->user;

    if (q == NULL)
        return;
    if (loop_timer_pending(&q->report))
        loop_timer_release(&q->report);
    refund(q, q->charged_bytes);
    peer_reader_release(&q->reader);
    key_watch_release(&q->watch);
    peer_message_release(&q->response);
}

int peer_server_init(struct partitions *p)
{
    static const struct http_handler handler = {on_request, on_body, on_end, on_close};
    struct http_server_options o;

    replay_filter_init(&p->replays);
    http_server_options_init(&o);
    o.accept_loop = p->loop;
    o.loops = &p->loop;
    o.loop_count = 1;
    o.host = p->options.peer_host;
    o.port = p->options.peer_port;
    o.max_connections = CONNECTIONS_MAX;
    o.server_header = "dfs Gateway " DFS_VERSION;
    o.handler = &handler;
    o.arg = p;
    int rc = http_server_new(&o, &p->server);

    if (rc != 0)
        log_error("cannot listen at %s:%u (the gateway's peer port): %s", o.host, o.port, listener_error_text(rc));
    return rc;
}
