/* Receives and opens a request at the peer port, counts its memory, and responds when all its entries have a result. */
#include "gateway/map/peer/peer_request.h"

#include <stdatomic.h>

#include "gateway/map/peer/senders.h"
#include "gateway/map/relays/relays.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/auth/gate.h"
#include "net/health/probe_padding.h"

#define REQUEST_BYTES_MAX (64u << 20) /* of all requests together */
/* Requests with a key carry the contents of files, so they have a limit of their own.  Its last quarter is for small requests. */
#define KEY_BYTES_MAX     (256u << 20)
#define SMALL_BYTES       (256u << 10)
#define RELAY_REPORT_MS   (RELAY_PATIENCE_MS / 4)

/* ---- memory ---- */

static _Atomic size_t *account_of(const struct served_request *q)
{
    struct partitions *p = owner_of(q->partitions);

    return has_key(q) ? &p->key_bytes : &p->request_bytes;
}

static size_t limit_for(const struct served_request *q, size_t bytes)
{
    if (!has_key(q))
        return REQUEST_BYTES_MAX;
    return bytes > SMALL_BYTES ? KEY_BYTES_MAX / 4 * 3 : KEY_BYTES_MAX;
}

static size_t counted_part(const struct served_request *q, size_t bytes)
{
    return has_key(q) && bytes <= UNCOUNTED_BYTES ? 0 : bytes;
}

bool peer_request_charge(struct served_request *q, size_t bytes)
{
    size_t limit = limit_for(q, q->charged_bytes + bytes);
    size_t added = counted_part(q, q->charged_bytes + bytes) - counted_part(q, q->charged_bytes);
    size_t before = *account_of(q);

    do {
        if (before + added > limit) {
            q->lacks_memory = true;
            return false;
        }
    } while (!atomic_compare_exchange_weak(account_of(q), &before, before + added));
    q->charged_bytes += bytes;
    return true;
}

static void refund(struct served_request *q, size_t bytes)
{
    *account_of(q) -= counted_part(q, q->charged_bytes) - counted_part(q, q->charged_bytes - bytes);
    q->charged_bytes -= bytes;
}

static void discard_body(struct served_request *q, int refusal)
{
    q->refusal = refusal;
    peer_reader_release(&q->reader);
    refund(q, q->charged_bytes);
}

/* ---- removed keys ---- */

/* A holder that cannot tell commits no removal either. */
static bool may_be_removed(const struct served_request *q, int rc)
{
    if (is_relay_loop(q->partitions) || q->forwarded.is_sent)
        return rc != 0;
    return rc == DFS_EDENIED || q->part->tenure != TENURE_HELD;
}

static void announce_data(struct served_request *q)
{
    struct partitions *p = q->partitions;
    uint32_t bytes = (uint32_t)q->reader.body_bytes;
    struct bytes permit;

    if (!is_relay_loop(p) || q->refusal != 0 || bytes <= SMALL_BYTES)
        return;
    if (permits_get(p, &q->watch.wait, &permit) == 0)
        p->options.expect_data(p->options.task_arg, q->reader.header.partition, bytes, permit);
}

static void on_key_checked(struct key_watch *w, int rc)
{
    struct served_request *q = CONTAINER_OF(w, struct served_request, watch);
    bool is_receiving = q->calls == NULL && !q->forwarded.is_sent;

    if (is_receiving && rc != 0)
        discard_body(q, rc);
    if (q->is_paused) {
        q->is_paused = false;
        announce_data(q);
        http_req_resume(q->http);
        http_req_drop(q->http);
    } else if (q->http->replied && counted_part(q, q->charged_bytes) != 0 && may_be_removed(q, rc)) {
        http_req_abort(q->http); /* its sender is slow to read the response */
    }
}

/* DFS_EAGAIN: the body must wait. */
static int watch_key(struct served_request *q)
{
    q->watch = (struct key_watch){.set = q->partitions, .checked = on_key_checked, .is_forwarded = q->asks_to_forward};
    int rc = key_watch_start(&q->watch, &q->reader.header, q->reader.body_bytes > UNCOUNTED_BYTES);

    q->is_paused = rc == DFS_EAGAIN;
    if (q->is_paused) {
        http_req_hold(q->http);
        return DFS_EAGAIN;
    }
    q->refusal = rc;
    announce_data(q);
    return 0;
}

/* ---- responding ---- */

void peer_request_reply(struct served_request *q, struct bytes sealed, bool is_secret_old)
{
    http_reply_begin(q->http, 200);
    if (is_secret_old)
        http_reply_header(q->http, OLD_SECRET_HEADER, BYTES_LIT("1"));
    if (q->is_padded)
        http_reply_header(q->http, PEER_PROBE_PADDING_HEADER, probe_padding_value());
    http_reply_bytes(q->http, sealed);
}

static void respond(struct served_request *q)
{
    struct partitions *p = q->partitions;
    const struct partitions *owner = owner_of(p);
    struct peer_header header = {.partition = q->reader.header.partition, .sender = owner->options.client->holder};

    header.uses_aes = q->reader.header.uses_aes;
    header.offers_aes = owner->has_aes;
    if (q->reader.header.sender != 0)
        partitions_note_company(p);
    if (peer_message_seal(&q->response, &p->buffers, q->reader.secret, &header, &q->reader.header) == 0)
        peer_request_reply(q, q->response.sealed, has_old_secret(q));
    else
        http_reply_empty(q->http, 503);
    http_req_drop(q->http);
}

void peer_request_add_response(struct served_request *q, struct peer_entry entry)
{
    if (q->payload_bytes + entry.payload.n > MAP_RESPONSE_MAX)
        entry = (struct peer_entry){.kind = PEER_NO_ROOM, .position = entry.position};
    if (has_key(q) && entry.payload.n != 0 && !peer_request_charge(q, entry.payload.n))
        entry = (struct peer_entry){.kind = PEER_RESULT, .rc = DFS_ESTALE, .position = entry.position};
    if (entry.rc == DFS_ESTALE && q->lacks_memory && is_relay_loop(q->partitions))
        entry.rc = DFS_EBUSY; /* so that the overload does not move to the holder */
    q->payload_bytes += entry.payload.n;
    q->unfinished--;
    if (q->unfinished != 0) {
        peer_message_add(&q->response, &entry);
        return;
    }
    peer_message_lend(&q->response, &entry);
    respond(q);
}

void peer_request_add_result(struct served_request *q, uint32_t position, int rc, struct bytes payload)
{
    peer_request_add_response(q, (struct peer_entry){.kind = PEER_RESULT, .rc = rc, .position = position, .payload = payload});
}

/* The entries are unknown, and a sender ignores the positions that it has not used. */
void peer_request_refuse(struct served_request *q, struct peer_entry entry)
{
    for (entry.position = 0; entry.position < PEER_ENTRIES_MAX; entry.position++)
        peer_message_add(&q->response, &entry);
    http_req_hold(q->http);
    respond(q);
}

static void end_delay(void *arg)
{
    struct served_request *q = arg;

    loop_timer_release(&q->delay);
    LIST_REMOVE(q, delayed_link);
    q->unfinished--;
    if (q->unfinished == 0)
        respond(q);
}

/* The delay counts as a further entry. */
void peer_request_delay(struct served_request *q, uint64_t delay_ms)
{
    if (delay_ms == 0)
        return;
    if (!loop_timer_pending(&q->delay)) {
        loop_timer_init(&q->delay, q->partitions->loop, end_delay, q);
        LIST_INSERT_HEAD(&q->partitions->delayed, q, delayed_link);
        q->unfinished++;
    }
    loop_timer_set(&q->delay, delay_ms);
}

void peer_requests_abort_delayed(struct partitions *p)
{
    while (!LIST_EMPTY(&p->delayed)) {
        struct served_request *q = LIST_FIRST(&p->delayed);

        http_req_abort(q->http);
        end_delay(q);
    }
}

/* ---- calls and tasks ---- */

struct served_call *peer_request_call(struct served_request *q, uint32_t index, const struct peer_entry *entry)
{
    q->calls[index] = (struct served_call){
        .request = q,
        .kind = entry->kind,
        .position = entry->position,
        .payload = entry->payload,
        .task = {.index = q->reader.header.partition, .request = entry->payload, .site = q->site},
        .window = entry->ticket.counter,
    };
    return &q->calls[index];
}

/* A sender seals each attempt with a new nonce. */
bool served_call_is_new(const struct served_call *c)
{
    struct partitions *p = c->request->partitions;
    uint8_t id[PEER_NONCE_BYTES + 1];

    memcpy(id, c->request->reader.header.nonce, PEER_NONCE_BYTES);
    id[PEER_NONCE_BYTES] = (uint8_t)c->position;
    return replay_filter_admit(&owner_of(p)->replays, c->window, bytes_of(id, sizeof id));
}

void served_call_end(struct served_call *c, struct peer_entry result)
{
    result.kind = PEER_RESULT;
    result.position = c->position;
    result.ticket.counter = owner_of(c->request->partitions)->replays.window;
    refund(c->request, c->reserved_bytes);
    peer_request_add_response(c->request, result);
}

bool partition_task_reserve(struct partition_task *task, size_t bytes)
{
    struct served_call *c = CONTAINER_OF(task, struct served_call, task);
    bool has_room = peer_request_charge(c->request, bytes);

    c->reserved_bytes += has_room ? bytes : 0;
    return has_room;
}

void partition_task_drop_request(struct partition_task *task)
{
    struct served_call *c = CONTAINER_OF(task, struct served_call, task);
    struct served_request *q = c->request;

    if (q->unfinished != 1)
        return;
    task->request = BYTES_NONE;
    task->site = BYTES_NONE;
    peer_reader_release(&q->reader);
    refund(q, q->charged_bytes - c->reserved_bytes);
}

const char *partition_task_sender(struct partition_task *task)
{
    return http_req_peer(CONTAINER_OF(task, struct served_call, task)->request->http);
}

bool partition_task_is_new(struct partition_task *task)
{
    return served_call_is_new(CONTAINER_OF(task, struct served_call, task));
}

void partition_task_end(struct partition_task *task, int rc, struct bytes response)
{
    served_call_end(CONTAINER_OF(task, struct served_call, task), (struct peer_entry){.rc = rc, .payload = response});
}

/* ---- HTTP ---- */

static struct partitions *partitions_of(const struct http_req *r)
{
    struct partitions *p = r->server_arg;

    for (uint32_t i = 0; i < p->options.relay_loop_count; i++)
        if (p->relay_loops[i]->loop == r->loop)
            return p->relay_loops[i];
    return p;
}

static void plan_report(struct served_request *q)
{
    if (!loop_timer_pending(&q->report))
        loop_timer_set(&q->report, is_relay_loop(q->partitions) ? RELAY_REPORT_MS : PEER_REPORT_MS);
}

/* Its contents may take long to reach the volume servers or to come from them, and the sender would send the request again. */
static void report_progress(void *arg)
{
    struct served_request *q = arg;

    http_req_report_progress(q->http);
    plan_report(q);
}

static int reject(struct http_req *r, int rc)
{
    struct partitions *p = r->server_arg;
    uint64_t suppressed;

    if (rc == DFS_EDENIED && log_every(&p->rejection_gate, TROUBLE_LOG_MS, &suppressed))
        log_warning("the peer port has rejected a request from %s, which lacks this cluster's secret or key", http_req_peer(r));
    if (rc == DFS_EDENIED) /* this gateway may have missed a rotation */
        peer_keyring_refresh(partitions_of(r));
    http_req_close_after(r);
    http_reply_error(r, rc == DFS_EDENIED ? 403 : rc == DFS_EVERSION ? 426 : rc == DFS_EPROTO ? 400 : 503, "%s", dfs_err_text(rc));
    return rc;
}

static size_t offer_room(struct http_req *r, void **p)
{
    const struct served_request *q = r->user;

    return peer_reader_room(&q->reader, p);
}

/* Bytes that exceed a limit are left to take_entries(), which rejects the request. */
static size_t on_filled(struct http_req *r, size_t n)
{
    struct served_request *q = r->user;
    void *room = NULL;
    size_t room_bytes = peer_reader_room(&q->reader, &room);

    CHECK(n <= room_bytes);
    if (!peer_request_charge(q, n))
        return 0;
    int rc = peer_reader_feed(&q->reader, bytes_of(room, n));

    CHECK(rc == 0); /* the room ends with the body */
    return n;
}

void peer_request_begin(struct http_req *r)
{
    static const struct http_direct direct = {offer_room, on_filled};
    struct partitions *owner = r->server_arg;
    struct partitions *p = partitions_of(r);
    const char *route = is_relay_loop(p) ? PEER_TASK_ROUTE : PEER_ROUTE;
    struct served_request *q = NULL;

    if (r->head.method != HTTP_POST || !bytes_eq(r->head.path, bytes_str(route))) {
        http_req_close_after(r); /* a new connection may get the right loop */
        http_reply_error(r, 404, "this is the peer port of a gateway, which only other gateways and dfs commands use");
        return;
    }
    bool knows_label = owner->keyring.version != 0; /* from then on `count` is constant, and any loop may read it */

    if (knows_label && !owner->is_freeing)
        q = http_req_alloc(r, sizeof *q);
    if (q == NULL) {
        reject(r, DFS_ELOADING);
        return;
    }
    *q = (struct served_request){.partitions = p, .http = r, .secrets = peer_keyring_get(p)};
    loop_timer_init(&q->report, r->loop, report_progress, q);
    q->asks_to_forward = bytes_eq(r->head.query, BYTES_LIT(FORWARD_QUERY));
    q->is_padded = http_header_get(&r->head, PEER_PROBE_PADDING_HEADER).n != 0;
    q->reader.pool = &p->buffers;
    q->reader.secret = q->secrets.current;
    q->reader.other_secret = secrets_phase(&q->secrets) != SECRET_SINGLE ? q->secrets.other : NULL;
    q->reader.accepts_keys = owner->options.service->serve_key != NULL;
    r->user = q;
    r->direct = &direct;
}

/* Takes what belongs to the header, which decides whether the rest is kept, and under which limit. */
static int take_header(struct served_request *q, struct bytes in, size_t *taken)
{
    const struct partitions *p = owner_of(q->partitions);

    *taken = min_u64(in.n, PEER_HEADER_BYTES - q->reader.head_bytes);
    int rc = peer_reader_feed(&q->reader, bytes_of(in.p, *taken));
    if (rc != 0 || q->reader.body_bytes == 0)
        return rc;
    if (!has_key(q) && gate_admits_keyless() && gate_lacks_key(q->http)) /* every backup has the secret */
        return DFS_EDENIED;
    if (q->reader.header.partition >= p->count || (q->reader.header.uses_aes && !p->has_aes))
        return DFS_EPROTO;
    if (!is_relay_loop(q->partitions)) {
        q->part = p->all[q->reader.header.partition];
        if (q->part == NULL)
            return DFS_ENOMEM;
    }
    if (has_key(q))
        return watch_key(q);
    return 0;
}

static int take_entries(struct served_request *q, struct bytes in)
{
    if (q->refusal != 0)
        return q->http->body_bytes <= PEER_HEADER_BYTES + q->reader.body_bytes ? 0 : DFS_EPROTO;
    if (peer_request_charge(q, in.n))
        return peer_reader_feed(&q->reader, in);
    if (!is_relay_loop(q->partitions))
        return DFS_EBUSY;
    discard_body(q, DFS_EBUSY); /* a closed connection would look like a failure of the relay */
    return 0;
}

int peer_request_take_body(struct http_req *r, struct bytes in, size_t *taken)
{
    struct served_request *q = r->user;
    int rc = 0;

    *taken = 0;
    if (q->reader.head_bytes < PEER_HEADER_BYTES)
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

bool peer_request_is_authentic(const struct served_request *q)
{
    struct peer_secrets secrets = peer_keyring_get(q->partitions);

    return secrets_accept(&secrets, q->reader.matched_secret);
}

uint32_t peer_request_open(struct served_request *q, struct peer_entry entries[PEER_ENTRIES_MAX])
{
    struct http_req *r = q->http;
    uint32_t count = 0;
    int rc = peer_reader_finish(&q->reader, entries, &count);

    if (rc == 0 && !peer_request_is_authentic(q))
        rc = DFS_EDENIED;
    if (rc == 0)
        q->calls = http_req_alloc(r, count * sizeof *q->calls);
    if (q->calls == NULL) {
        reject(r, rc != 0 ? rc : DFS_ENOMEM);
        return 0;
    }
    http_req_hold(r);
    q->unfinished = count;
    if (r->body_bytes > UNCOUNTED_BYTES || (count > 0 && entries[0].kind == PEER_TASK))
        plan_report(q);
    return count;
}

void peer_request_close(struct http_req *r)
{
    struct served_request *q = r->user;

    if (q == NULL)
        return;
    loop_timer_release(&q->report);
    refund(q, q->charged_bytes);
    peer_reader_release(&q->reader);
    key_watch_release(&q->watch);
    peer_message_release(&q->response);
    peer_buffer_unref(q->forwarded.response);
}
