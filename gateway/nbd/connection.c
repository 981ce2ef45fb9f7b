/* The transmission phase of a connection.
 *
 * A request is received, then submitted, then queued as a reply, and freed when that has been sent.  Callbacks of the disk only
 * queue replies.  run_step() sends them together at the end of the loop's step, and it alone frees a connection.
 *
 * A client never gets an error for a condition that may pass.  If the outcome of a request is unknown, the connection is closed
 * without a reply, and the client repeats the request after it has reconnected. */
#include "gateway/nbd/connection.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "gateway/client_load.h"
#include "gateway/nbd/key_table.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/client/excluded_servers.h"
#include "net/health/request_results.h"
#include "net/sys/clock.h"
#include "net/text/text_buffer.h"

#define INPUT_BYTES (64u << 10)
#define REQUESTS_MAX 1024u
#define CONNECTION_BUFFER_MAX (2 * NBD_PAYLOAD_MAX)
#define STEP_BYTES_MAX (1u << 20) /* that a connection receives, or sends, before the others get their turn */
#define SEND_PIECES_MAX 256u
#define EXTENTS_MAX           1024u /* of one context in a reply */
#define LOOKUPS_MAX 4096u /* in the block map for one reply, so that it does not delay the loop */
#define WATCH_MS 100u     /* how often a connection that is not being read is checked */
/* A client that holds memory for which others wait must send or receive so many bytes within this time. */
#define PROGRESS_BYTES (64u << 10)
#define STALLED_CLIENT_MS 1000u
#define BACKLOG_MAX           (2 * NBD_PAYLOAD_MAX) /* more than a socket's receive buffer can hold */
#define LINGER_MS 1000u /* how long the last replies may take to reach the client */
/* After so long without an acknowledgement, the host of a named client counts as dead.  The masters then keep its disk for another
 * minute.  Other clients get more time, because they may be unable to reconnect. */
#define NAMED_CLIENT_SILENCE_S 18u
#define WRITER_SILENCE_S       60u /* the same for another writer, once a second client has tried to write */
#define EXCLUDED_MS 3000u /* for which a renewal's word that this node is excluded counts */

static_assert(NBD_PAYLOAD_MAX <= VDISK_PAYLOAD_MAX, "a disk must accept every valid request");

struct request {
    struct connection *connection;
    TAILQ_ENTRY(request) entry;
    struct nbd_request wire;
    struct export_request io;
    enum nbd_error error;
    uint64_t start_ns;
    uint64_t paused_ns; /* before it was taken from the input */
    bool was_limited;   /* the disk's rate limit has caused that pause */
    char *data; /* NULL if the request has no data or was rejected */
    uint32_t capacity;
    uint32_t reply_header_bytes, reply_data_bytes;
    uint32_t second_chunk_bytes; /* at the end of that data */
    char reply_header[NBD_REPLY_HEADER_MAX];
};
TAILQ_HEAD(request_list, request);

enum connection_state {
    CONNECTION_READING,
    CONNECTION_PAUSED,    /* the next request is in the input, and waits for the disk's limit, its writer, or memory */
    CONNECTION_FINISHING, /* no more requests are read */
    CONNECTION_LINGERING, /* all replies are in the socket */
    CONNECTION_CLOSED,    /* the disk may still have requests */
};

struct connection {
    struct connections *set;
    LIST_ENTRY(connection) entry;
    enum connection_state state;
    bool is_scheduled;
    struct sock sock;
    struct nbd_session session;
    struct export_user export;
    struct export_user base; /* the snapshot with which the dirty bitmap compares the export */
    struct writer writer;
    bool is_named, is_probed;
    struct loop_msg step;
    struct loop_timer watch;
    uint64_t progress_ms; /* when the client last made progress, or began to be waited for */
    size_t moved_bytes;   /* since then */
    bool seems_stalled;   /* a check has found no progress since then */
    char client[SOCK_ADDRESS_TEXT_MAX];
    char host[SOCK_ADDRESS_TEXT_MAX]; /* the same without the port */

    uint64_t paused_since_ns; /* of the next request; 0: it has not waited */
    bool awaits_limit;        /* it has waited for the disk's rate limit */
    uint32_t request_count;
    struct payload_account memory;
    struct request *receiving; /* a write whose payload is incomplete */
    uint32_t received_bytes;
    struct request_list submitted, replies;
    size_t sent_bytes; /* of the first reply */

    struct loop_timer notice;
    uint64_t stalled_since_ms; /* of a relay that was stalled before; 0 once it has got a part of a reply */
    uint64_t total_sent_bytes;

    bool has_disconnect; /* the client's NBD_CMD_DISC has been read, or is in the backlog */
    bool is_deaf;        /* and it takes no replies */
    bool has_predecessor;
    struct text_buffer backlog; /* the rest of a stream that has ended, once it has been taken out of the socket */
    size_t backlog_start;

    bool expects_large_write;
    uint32_t input_start, input_end;
    char input[INPUT_BYTES];
};

static void schedule(struct connection *c)
{
    if (c->is_scheduled)
        return;
    c->is_scheduled = true;
    loop_post(c->set->loop, &c->step);
}

static void note_progress(struct connection *c)
{
    c->progress_ms = loop_now_ms(c->set->loop);
    c->moved_bytes = 0;
    c->seems_stalled = false;
}

static void note_transfer(struct connection *c, size_t bytes)
{
    c->moved_bytes += bytes;
    if (c->moved_bytes >= PROGRESS_BYTES)
        note_progress(c);
}

/* ---- memory ---- */

static bool holds_shared_memory(const struct connection *c)
{
    return c->memory.bytes > PAYLOAD_GUARANTEED_BYTES;
}

/* DFS_EAGAIN: the connection or the gateway is at its limit.  DFS_ENOMEM. */
static int request_new(struct connection *c, uint32_t capacity, struct request **out)
{
    char *data;

    if (c->request_count >= REQUESTS_MAX || c->memory.bytes + capacity > (uint64_t)CONNECTION_BUFFER_MAX)
        return DFS_EAGAIN;
    int rc = payload_get(c->set->budget, &c->memory, capacity, &data);
    if (rc != 0)
        return rc;
    struct request *r = malloc(sizeof *r);
    if (r == NULL) {
        payload_put(c->set->budget, &c->memory, data, capacity);
        return DFS_ENOMEM;
    }
    *r = (struct request){.connection = c, .data = data, .capacity = capacity, .start_ns = clock_mono_ns()};
    c->request_count++;
    *out = r;
    return 0;
}

static void request_free(struct request *r)
{
    struct connection *c = r->connection;

    c->request_count--;
    payload_put(c->set->budget, &c->memory, r->data, r->capacity);
    free(r);
}

static void on_turn(void *arg)
{
    struct connections *set = arg;
    struct payload_account *first = payload_first_waiting(set->budget, &set->member);

    if (first != NULL)
        schedule(CONTAINER_OF(first, struct connection, memory));
}

/* ---- ending ---- */

static void stop_reading(struct connection *c, enum connection_state next)
{
    c->state = next;
    writer_leave(&c->writer);
    payload_stop_waiting(c->set->budget, &c->memory);
    if (c->receiving != NULL)
        request_free(c->receiving);
    c->receiving = NULL;
    schedule(c);
}

static void discard_replies(struct connection *c)
{
    for (struct request *r = TAILQ_FIRST(&c->replies), *next; r != NULL; r = next) {
        next = TAILQ_NEXT(r, entry);
        request_free(r);
    }
    TAILQ_INIT(&c->replies);
}

/* The client may repeat its writes on another connection and then overwrite them, so those without a record are cancelled. */
static void close_now(struct connection *c)
{
    struct request *r;

    if (c->state == CONNECTION_CLOSED)
        return;
    stop_reading(c, CONNECTION_CLOSED);
    sock_close(&c->sock, false);
    loop_timer_cancel(&c->watch);
    discard_replies(c);
    TAILQ_FOREACH(r, &c->submitted, entry)
        export_cancel(&r->io);
}

static void drop(struct connection *c, enum nbd_drop kind, const char *why)
{
    nbd_metrics_drop(c->set->metrics, kind, c->client, why);
    close_now(c);
}

static bool accepts_requests(const struct connection *c)
{
    return c->state == CONNECTION_READING || c->state == CONNECTION_PAUSED;
}

static void finish(struct connection *c)
{
    if (!accepts_requests(c))
        return;
    stop_reading(c, CONNECTION_FINISHING);
    sock_wait_recv(&c->sock, false);
    loop_timer_set(&c->watch, WATCH_MS);
}

/* error: the errno that ended the stream, or 0.  A client that was only cut off may return, so its disk stays attached. */
static void note_end_of_stream(struct connection *c, int error)
{
    c->export.has_disconnected |= accepts_requests(c) && error != ETIMEDOUT && error != EHOSTUNREACH && error != ENETUNREACH;
}

static bool backlog_has_disconnect(const struct connection *c)
{
    size_t at = c->receiving != NULL ? c->receiving->wire.length - c->received_bytes : 0;
    struct nbd_request wire;

    while (at + NBD_REQUEST_BYTES <= c->backlog.len && nbd_request_parse(c->backlog.data + at, &wire)) {
        if (wire.command == NBD_CMD_DISC)
            return true;
        at += NBD_REQUEST_BYTES + (wire.command == NBD_CMD_WRITE ? wire.length : 0);
    }
    return false;
}

/* The end of the stream may be behind requests that have not been read.  Those must be carried out if NBD_CMD_DISC follows them,
 * and otherwise must not be submitted any more.  error: as above, if it is known already. */
static void read_to_end(struct connection *c, int error)
{
    ssize_t got = c->input_end - c->input_start;
    const char *piece = c->input + c->input_start;

    do {
        text_append(&c->backlog, bytes_of(piece, (size_t)got));
        piece = c->input;
    } while (c->backlog.len < BACKLOG_MAX && (got = sock_recv(&c->sock, c->input, INPUT_BYTES)) > 0);
    note_end_of_stream(c, error != 0 || got >= 0 ? error : errno);
    c->writer.is_ending = true;
    c->input_start = c->input_end = 0;
    c->has_disconnect = !c->backlog.failed && backlog_has_disconnect(c);
    if (!c->has_disconnect || !sock_wait_recv(&c->sock, false))
        close_now(c);
    schedule(c);
}

static void close_if_abandoned(struct connection *c)
{
    if (accepts_requests(c) && !c->has_disconnect && sock_peer(&c->sock) != SOCK_PEER_SENDS)
        read_to_end(c, 0);
}

static void stop_replying(struct connection *c)
{
    c->is_deaf = true;
    discard_replies(c);
    sock_wait_send(&c->sock, false);
    schedule(c);
}

/* Whether an earlier connection has yet to submit requests, which could overwrite those of this one.  It must not wait for a client
 * that does not take its replies. */
static bool awaits_predecessor(struct connection *c)
{
    bool is_found = false;

    for (struct connection *other = LIST_NEXT(c, entry); other != NULL && c->has_predecessor; other = LIST_NEXT(other, entry)) {
        if (!other->has_disconnect || !accepts_requests(other) || !export_is_same(&other->export, &c->export))
            continue;
        if (!TAILQ_EMPTY(&other->replies) && loop_now_ms(c->set->loop) - other->progress_ms >= STALLED_CLIENT_MS)
            stop_replying(other);
        is_found = true;
    }
    return c->has_predecessor = is_found;
}

/* Closing a socket with unread requests resets it, which discards the replies that it has not delivered yet. */
static void linger(struct connection *c)
{
    /* TLS ends with bytes of its own.  If the connection waited for those, a relay would reconnect before its attachment ends. */
    if (c->state == CONNECTION_FINISHING && sock_under_way(&c->sock) > 0) {
        c->state = CONNECTION_LINGERING;
        note_progress(c);
        sock_end_sending(&c->sock);
    }
    if (sock_under_way(&c->sock) <= 0 || sock_peer(&c->sock) != SOCK_PEER_SENDS ||
        loop_now_ms(c->set->loop) - c->progress_ms >= LINGER_MS)
        close_now(c);
}

static void on_export_lost(struct export_user *u)
{
    close_now(CONTAINER_OF(u, struct connection, export));
}

static void on_outgrown(struct export_user *u)
{
    struct connection *c = CONTAINER_OF(u, struct connection, export);

    close_if_abandoned(c);
    if (!c->has_disconnect)
        finish(c);
}

static void on_base_lost(struct export_user *u)
{
    close_now(CONTAINER_OF(u, struct connection, base));
}

static void connection_free(struct connection *c)
{
    export_detach(&c->base);
    export_detach(&c->export);
    text_release(&c->backlog);
    loop_timer_release(&c->watch);
    loop_timer_release(&c->notice);
    LIST_REMOVE(c, entry);
    c->set->metrics->connections--;
    free(c);
}

/* ---- replies ---- */

static void count_success(struct nbd_metrics *m, const struct request *r)
{
    metric_observe_ns(&m->latency[r->wire.command], clock_mono_ns() - r->start_ns + r->paused_ns);
    if (r->wire.command == NBD_CMD_READ)
        metric_add(&m->read_bytes, r->wire.length);
    else if (r->wire.command == NBD_CMD_WRITE)
        metric_add(&m->written_bytes, r->wire.length);
}

static void queue_reply(struct request *r)
{
    struct connection *c = r->connection;

    if (r->error == NBD_OK)
        count_success(c->set->metrics, r);
    r->reply_header_bytes =
        (uint32_t)nbd_reply_header(r->reply_header, &r->wire, &c->session, r->error, r->reply_data_bytes - r->second_chunk_bytes);
    if (TAILQ_EMPTY(&c->replies) && c->receiving == NULL)
        note_progress(c);
    TAILQ_INSERT_TAIL(&c->replies, r, entry);
    schedule(c);
}

/* Adds a piece, less the bytes of it that were sent before.  Returns the bytes that it added. */
static size_t add_piece(struct iovec *iov, size_t *count, size_t *skip, char *piece, size_t bytes)
{
    size_t skipped = min_u64(*skip, bytes);

    *skip -= skipped;
    if (skipped < bytes)
        iov[(*count)++] = (struct iovec){piece + skipped, bytes - skipped};
    return bytes - skipped;
}

static void free_sent_replies(struct connection *c, size_t sent)
{
    struct request *r = TAILQ_FIRST(&c->replies), *next;

    c->sent_bytes += sent;
    c->total_sent_bytes += sent;
    for (; r != NULL && c->sent_bytes >= r->reply_header_bytes + r->reply_data_bytes; r = next) {
        next = TAILQ_NEXT(r, entry);
        c->sent_bytes -= r->reply_header_bytes + r->reply_data_bytes;
        if (holds_shared_memory(c) && !c->memory.is_proven)
            c->memory.is_proven = true;
        TAILQ_REMOVE(&c->replies, r, entry);
        request_free(r);
    }
}

static void send_replies(struct connection *c)
{
    struct iovec iov[SEND_PIECES_MAX];
    size_t count = 0, skip = c->sent_bytes, total = 0;
    struct request *r;

    if (c->is_deaf) {
        discard_replies(c);
        return;
    }
    TAILQ_FOREACH(r, &c->replies, entry) {
        if (count + 2 > SEND_PIECES_MAX || total >= STEP_BYTES_MAX)
            break;
        total += add_piece(iov, &count, &skip, r->reply_header, r->reply_header_bytes);
        total += add_piece(iov, &count, &skip, r->data, r->reply_data_bytes);
    }
    ssize_t sent = sock_sendv(&c->sock, iov, count, false);
    if (sent > 0) {
        note_transfer(c, (size_t)sent);
        free_sent_replies(c, (size_t)sent);
    }
    bool is_broken = sent == -1 && errno != EAGAIN;
    if (is_broken && accepts_requests(c) && !c->has_disconnect)
        read_to_end(c, errno);
    if (is_broken && c->has_disconnect && c->state != CONNECTION_CLOSED)
        stop_replying(c);
    else if (is_broken || !sock_wait_send(&c->sock, !TAILQ_EMPTY(&c->replies)))
        close_now(c);
}

/* ---- the disk ---- */

/* Describes the range from its start, as far as the limit allows, and returns the bytes of the extents. */
static uint32_t put_extents(const struct request *r, bool is_bitmap, char *out)
{
    const struct connection *c = r->connection;
    uint32_t done = 0, count = 0, run = 0, count_max = (r->wire.flags & NBD_CMD_FLAG_REQ_ONE) != 0 ? 1 : EXTENTS_MAX;
    bool was_set = false, is_set;

    for (uint32_t i = 0; i < LOOKUPS_MAX && done < r->wire.length; i++) {
        uint64_t offset = r->wire.offset + done, rest = r->wire.length - done;
        uint32_t length = (uint32_t)(is_bitmap ? vdisk_compare(c->export.disk, c->base.disk, offset, rest, &is_set)
                                               : vdisk_extent(c->export.disk, offset, rest, &is_set));

        if (count == 0 || is_set != was_set) {
            if (count == count_max)
                break;
            count++;
            run = 0;
        }
        run += length;
        done += length;
        was_set = is_set;
        nbd_extent_put(out + (size_t)(count - 1) * NBD_EXTENT_BYTES, run, is_bitmap, is_set);
    }
    return count * NBD_EXTENT_BYTES;
}

static void put_status(struct request *r)
{
    const struct nbd_session *s = &r->connection->session;

    r->reply_data_bytes = put_extents(r, !s->allocation, r->data);
    if (!s->allocation || !s->bitmap)
        return;
    char *chunk = r->data + r->reply_data_bytes;
    uint32_t bytes = put_extents(r, true, chunk + NBD_STATUS_HEADER_BYTES);
    nbd_bitmap_header(chunk, &r->wire, bytes);
    r->second_chunk_bytes = NBD_STATUS_HEADER_BYTES + bytes;
    r->reply_data_bytes += r->second_chunk_bytes;
}

static void count_result(const struct request *r, int rc)
{
    struct request_results *results = r->connection->set->metrics->results;
    bool reads = r->wire.command == NBD_CMD_READ || r->wire.command == NBD_CMD_BLOCK_STATUS;
    enum request_class c = reads ? REQUEST_READ : REQUEST_WRITE;

    if (rc == 0 && r->wire.command == NBD_CMD_READ)
        request_results_add_bytes(results, r->wire.length, 0);
    if (rc == 0 && r->wire.command == NBD_CMD_WRITE)
        request_results_add_bytes(results, 0, r->wire.length);
    if (rc == 0)
        request_results_succeed(results, c);
    else if (rc != DFS_EDENIED && r->connection->state != CONNECTION_CLOSED)
        request_results_fail(results, c, &(struct request_failure){.cause = (uint32_t)-rc, .text = dfs_err_text(rc)});
}

static void count_load(const struct request *r)
{
    const struct connection *c = r->connection;
    struct requester who = {.tenant = export_tenant(&c->export), .address = c->host};
    struct tenant_counts counts = {.wait_us = 1000 * r->io.waited_ms + r->paused_ns / 1000};

    if (r->was_limited)
        counts.limited_us = r->paused_ns / 1000;
    if (r->wire.command == NBD_CMD_READ || r->wire.command == NBD_CMD_BLOCK_STATUS)
        counts.reads = 1;
    else
        counts.writes = 1;
    if (r->wire.command == NBD_CMD_READ)
        counts.read_bytes = r->wire.length;
    if (r->wire.command == NBD_CMD_WRITE)
        counts.written_bytes = r->wire.length;
    client_load_add(c->set->metrics->load, who, &counts, loop_now_ms(c->set->loop));
}

static void on_disk_done(struct export_request *io, int rc)
{
    struct request *r = CONTAINER_OF(io, struct request, io);
    struct connection *c = r->connection;

    TAILQ_REMOVE(&c->submitted, r, entry);
    count_result(r, rc);
    if (rc == 0)
        count_load(r);
    if (c->state == CONNECTION_CLOSED || (rc != 0 && rc != DFS_EIO && rc != DFS_EDENIED)) {
        request_free(r);
        close_now(c);
        schedule(c);
        return;
    }
    if (rc == DFS_EDENIED) {
        r->error = NBD_EPERM;
    } else if (rc != 0) {
        r->error = NBD_EIO;
        c->set->metrics->io_errors++;
    } else if (r->wire.command == NBD_CMD_READ) {
        r->reply_data_bytes = r->wire.length;
    } else if (r->wire.command == NBD_CMD_BLOCK_STATUS) {
        put_status(r);
    }
    queue_reply(r);
}

static enum vdisk_op op_of(uint16_t command)
{
    switch (command) {
    case NBD_CMD_READ:
        return VDISK_READ;
    case NBD_CMD_WRITE:
        return VDISK_WRITE;
    case NBD_CMD_BLOCK_STATUS:
        return VDISK_SYNC;
    default:
        CHECK(command == NBD_CMD_TRIM || command == NBD_CMD_WRITE_ZEROES);
        return VDISK_ZERO;
    }
}

/* A flush has nothing to do, because every acknowledged write is durable. */
static void execute(struct request *r)
{
    struct connection *c = r->connection;

    if (r->error != NBD_OK || r->wire.command == NBD_CMD_FLUSH) {
        if (r->error != NBD_OK)
            c->set->metrics->invalid_requests++;
        queue_reply(r);
        return;
    }
    r->io = (struct export_request){
        .io = {.op = op_of(r->wire.command), .offset = r->wire.offset, .length = r->wire.length, .data = r->data},
        .done = on_disk_done,
    };
    TAILQ_INSERT_TAIL(&c->submitted, r, entry);
    export_submit(&c->export, &r->io);
}

/* ---- requests ---- */

static uint32_t capacity_for(const struct nbd_request *wire)
{
    if (wire->command == NBD_CMD_READ || wire->command == NBD_CMD_WRITE)
        return buffer_capacity(wire->length);
    return wire->command == NBD_CMD_BLOCK_STATUS ? buffer_capacity(2 * EXTENTS_MAX * NBD_EXTENT_BYTES + NBD_STATUS_HEADER_BYTES)
                                                 : 0;
}

static void add_payload(struct connection *c, uint32_t bytes)
{
    struct request *r = c->receiving;

    c->received_bytes += bytes;
    if (c->received_bytes < r->wire.length)
        return;
    c->receiving = NULL;
    execute(r);
}

/* The payload of a rejected write is skipped. */
static void take_payload(struct connection *c)
{
    struct request *r = c->receiving;
    uint32_t bytes = (uint32_t)min_u64(c->input_end - c->input_start, r->wire.length - c->received_bytes);

    if (r->data != NULL)
        memcpy(r->data + c->received_bytes, c->input + c->input_start, bytes);
    c->input_start += bytes;
    add_payload(c, bytes);
}

/* A request waits for the limit before it gets its buffer, which other disks may need.  Returns false while it must. */
static bool is_within_limit(struct connection *c, const struct nbd_request *wire)
{
    bool moves_data = wire->command == NBD_CMD_READ || wire->command == NBD_CMD_WRITE;

    if (wire->command == NBD_CMD_FLUSH)
        return true;
    uint64_t wait_ms = export_await_limit(&c->export, moves_data ? wire->length : 0);

    c->awaits_limit |= wait_ms != 0;
    if (wait_ms != 0)
        loop_timer_set(&c->watch, min_u64(wait_ms, WATCH_MS));
    return wait_ms == 0;
}

/* While the connection is not read, its close may be queued behind its requests, so a response of the host proves nothing. */
static uint64_t probe_client(struct writer *w)
{
    struct connection *c = CONTAINER_OF(w, struct connection, writer);
    uint64_t paused_ms = c->paused_since_ns != 0 ? (clock_mono_ns() - c->paused_since_ns) / 1000000 : 0;

    if (!c->is_probed) {
        sock_set_probing(&c->sock, true);
        sock_set_ack_timeout(&c->sock, 1000 * (c->is_named ? NAMED_CLIENT_SILENCE_S : WRITER_SILENCE_S));
    }
    c->is_probed = true;
    return max_u64(sock_acks(&c->sock).silent_ms, paused_ms);
}

/* Sets *error if the request is to be rejected.  Returns false while it must wait. */
static bool may_take(struct connection *c, const struct nbd_request *wire, enum nbd_error *error)
{
    bool changes_data = wire->command == NBD_CMD_WRITE || wire->command == NBD_CMD_TRIM || wire->command == NBD_CMD_WRITE_ZEROES;

    *error = nbd_request_check(wire, &c->session);
    int rc = *error == NBD_OK && changes_data ? writer_admit(&c->writer, loop_now_ms(c->set->loop)) : 0;

    if (rc == DFS_EDENIED)
        *error = NBD_EPERM;
    return rc != DFS_EAGAIN && (*error != NBD_OK || is_within_limit(c, wire));
}

static void take_request(struct connection *c)
{
    struct nbd_request wire;

    if (!nbd_request_parse(c->input + c->input_start, &wire)) {
        c->export.has_disconnected = true;
        drop(c, NBD_DROP_PROTOCOL, "a request has a wrong magic, or a payload of more than 32 MiB");
        return;
    }
    if (wire.command == NBD_CMD_DISC) {
        c->has_disconnect = c->export.has_disconnected = c->export.has_sent_disconnect = true;
        finish(c);
        return;
    }
    enum nbd_error error;
    struct request *r;
    int rc = DFS_EAGAIN;

    if (may_take(c, &wire, &error))
        rc = request_new(c, error == NBD_OK ? capacity_for(&wire) : 0, &r);
    if (rc == DFS_EAGAIN) {
        c->state = CONNECTION_PAUSED;
        if (c->paused_since_ns == 0)
            c->paused_since_ns = clock_mono_ns();
        return;
    }
    if (rc != 0) {
        drop(c, NBD_DROP_LIMIT, "out of memory");
        return;
    }
    r->wire = wire;
    r->error = error;
    r->paused_ns = c->paused_since_ns != 0 ? r->start_ns - c->paused_since_ns : 0;
    r->was_limited = c->awaits_limit;
    c->awaits_limit = false;
    c->paused_since_ns = 0;
    c->input_start += NBD_REQUEST_BYTES;
    if (wire.command != NBD_CMD_WRITE) {
        execute(r);
        return;
    }
    c->expects_large_write = wire.length >= INPUT_BYTES;
    c->receiving = r;
    c->received_bytes = 0;
    if (TAILQ_EMPTY(&c->replies))
        note_progress(c);
    take_payload(c);
}

static void take_input(struct connection *c)
{
    if (c->receiving != NULL)
        take_payload(c);
    while (c->state == CONNECTION_READING && c->input_end - c->input_start >= NBD_REQUEST_BYTES)
        take_request(c);
    if (c->state == CONNECTION_PAUSED && !loop_timer_pending(&c->watch))
        loop_timer_set(&c->watch, WATCH_MS);
    if (accepts_requests(c) && !sock_wait_recv(&c->sock, c->state == CONNECTION_READING && !c->has_disconnect))
        close_now(c);
}

static ssize_t receive_bytes(struct connection *c, char *to, size_t wanted)
{
    if (!c->has_disconnect)
        return sock_recv(&c->sock, to, wanted);
    size_t bytes = min_u64(wanted, c->backlog.len - c->backlog_start);

    memcpy(to, c->backlog.data + c->backlog_start, bytes);
    c->backlog_start += bytes;
    return (ssize_t)bytes;
}

/* Many small requests are received into the input with one call.  A large payload is received where it stays, so after a large
 * write only the next header is asked for.  Returns the bytes received if more may be waiting, or else 0. */
static size_t receive(struct connection *c)
{
    const struct request *r = c->receiving;
    bool is_direct = r != NULL && r->data != NULL && r->wire.length >= INPUT_BYTES;
    uint32_t kept = c->input_end - c->input_start;
    size_t wanted = (r == NULL && c->expects_large_write ? NBD_REQUEST_BYTES : INPUT_BYTES) - kept;

    memmove(c->input, c->input + c->input_start, kept);
    c->input_start = 0;
    c->input_end = kept;
    if (is_direct)
        wanted = min_u64(r->wire.length - c->received_bytes, STEP_BYTES_MAX);
    ssize_t got = receive_bytes(c, is_direct ? r->data + c->received_bytes : c->input + kept, wanted);
    if (got <= 0) {
        if (got == 0 || errno != EAGAIN) {
            note_end_of_stream(c, got == 0 ? 0 : errno);
            close_now(c);
        }
        return 0;
    }
    note_transfer(c, (size_t)got);
    if (is_direct) {
        add_payload(c, (uint32_t)got);
    } else {
        c->expects_large_write &= r != NULL;
        c->input_end += (uint32_t)got;
        take_input(c);
    }
    return (size_t)got == wanted ? wanted : 0;
}

/* ---- events ---- */

static void on_recv(evutil_socket_t, short, void *arg)
{
    struct connection *c = arg;

    for (size_t total = 0, got = 1; got != 0 && total < STEP_BYTES_MAX && c->state == CONNECTION_READING; total += got)
        got = receive(c);
    if (c->has_disconnect && c->state == CONNECTION_READING)
        schedule(c);
}

static void on_send(evutil_socket_t, short, void *arg)
{
    struct connection *c = arg;

    if (!TAILQ_EMPTY(&c->replies))
        send_replies(c);
    if (c->state != CONNECTION_READING)
        schedule(c);
}

static void run_step(struct loop_msg *msg)
{
    struct connection *c = CONTAINER_OF(msg, struct connection, step);

    c->is_scheduled = false;
    if (!TAILQ_EMPTY(&c->replies) && !c->sock.waits_send)
        send_replies(c);
    if (c->state == CONNECTION_PAUSED)
        close_if_abandoned(c);
    if (c->state == CONNECTION_PAUSED && !awaits_predecessor(c)) {
        c->state = CONNECTION_READING;
        take_input(c);
    }
    if (c->state == CONNECTION_READING && c->has_disconnect)
        on_recv(-1, 0, c);
    if (c->state == CONNECTION_FINISHING && c->request_count == 0)
        linger(c);
    if (c->state == CONNECTION_CLOSED && c->request_count == 0 && !c->is_scheduled)
        connection_free(c);
}

/* It takes two checks, because the gateway itself may have been held up before the first. */
static void drop_stalled_clients(void *arg)
{
    struct connections *set = arg;
    struct connection *c;

    LIST_FOREACH(c, &set->all, entry) {
        if (!holds_shared_memory(c) || (c->receiving == NULL && TAILQ_EMPTY(&c->replies)) ||
            loop_now_ms(set->loop) - c->progress_ms < STALLED_CLIENT_MS)
            continue;
        if (c->seems_stalled)
            drop(c, NBD_DROP_TIMEOUT, "the client has stalled, and holds memory for which other clients wait");
        c->seems_stalled = true;
    }
}

static void on_watch(void *arg)
{
    struct connection *c = arg;

    if (payload_first_waiting(c->set->budget, &c->set->member) == &c->memory)
        payload_budget_report_shortage(c->set->budget);
    if (c->state == CONNECTION_PAUSED)
        schedule(c);
    else if (c->state == CONNECTION_LINGERING)
        linger(c);
    if (c->state != CONNECTION_READING && c->state != CONNECTION_CLOSED)
        loop_timer_set(&c->watch, WATCH_MS);
}

/* ---- notices for a relay ---- */

static bool is_on_excluded_node(const struct connection *c)
{
    struct sockaddr_storage own;
    uint64_t now_ms = clock_mono_ms();

    return sock_name(c->sock.fd, &own) == 0 && own.ss_family != AF_UNIX &&
           excluded_servers_has_host_since((const struct sockaddr *)&own, now_ms - min_u64(now_ms, EXCLUDED_MS));
}

/* It takes no part in the limits, because it must not wait behind the request that it explains. */
static void queue_notice(struct connection *c, uint32_t flags)
{
    struct request *r = malloc(sizeof *r);

    if (r == NULL)
        return;
    *r = (struct request){
        .connection = c, .wire = {.cookie = NBD_NOTICE_COOKIE, .command = NBD_CMD_FLUSH}, .error = (enum nbd_error)flags};
    c->request_count++;
    queue_reply(r);
}

static void on_notice_due(void *arg)
{
    struct connection *c = arg;

    if (!accepts_requests(c))
        return;
    loop_timer_set(&c->notice, NBD_NOTICE_MS);
    if (c->stalled_since_ms != 0 && (ssize_t)c->total_sent_bytes > sock_under_way(&c->sock))
        c->stalled_since_ms = 0;
    if (c->stalled_since_ms != 0 && c->export.disk != NULL)
        vdisk_note_stalled_client(c->export.disk, c->stalled_since_ms);

    bool is_waiting = (c->awaits_limit || !TAILQ_EMPTY(&c->submitted)) && export_would_wait_anywhere(&c->export, c->awaits_limit);
    uint32_t flags = (is_waiting ? NBD_NOTICE_WAITING : 0) | (is_on_excluded_node(c) ? NBD_NOTICE_EXCLUDED : 0);

    if (flags != 0 && TAILQ_EMPTY(&c->replies))
        queue_notice(c, flags);
}

/* ---- the set ---- */

int connection_start(struct connections *set, struct sock *sock, const char *client, const struct nbd_session *session,
                     const struct export_user *export, const struct export_user *base)
{
    struct connection *c = malloc(sizeof *c), *other;

    if (c == NULL)
        return DFS_ENOMEM;
    LIST_FOREACH(other, &set->all, entry)
        if (export_is_same(&other->export, export))
            close_if_abandoned(other); /* the new connection may be its successor */

    memset(c, 0, offsetof(struct connection, input));
    c->set = set;
    c->memory.member = &set->member;
    c->session = *session;
    c->step.run = run_step;
    c->export.lost = c->export.superseded = on_export_lost;
    c->export.outgrown = on_outgrown;
    snprintf(c->client, sizeof c->client, "%s", client);
    const char *port = strrchr(client, ':');
    memcpy(c->host, c->client, min_u64(port != NULL ? (size_t)(port - client) : SIZE_MAX, sizeof c->host - 1));
    TAILQ_INIT(&c->submitted);
    TAILQ_INIT(&c->replies);
    loop_timer_init(&c->watch, set->loop, on_watch, c);
    loop_timer_init(&c->notice, set->loop, on_notice_due, c);
    if (session->takes_notices)
        loop_timer_set(&c->notice, NBD_NOTICE_MS);
    if (session->was_stalled)
        c->stalled_since_ms = max_u64(loop_now_ms(set->loop), NBD_RELAY_PATIENCE_MS + 1) - NBD_RELAY_PATIENCE_MS;
    export_share(&c->export, export);
    c->base.lost = on_base_lost;
    if (session->bitmap)
        export_share(&c->base, base);
    sock_move(&c->sock, sock, on_recv, on_send, c);
    c->writer = (struct writer){.address = c->client, .probe = probe_client};
    writer_join(&c->writer, export_writers(&c->export));
    c->is_named = name_is_client(&export->client);
    if (c->is_named) {
        sock_keep_alive(c->sock.fd, NAMED_CLIENT_SILENCE_S);
        sock_set_ack_timeout(&c->sock, 1000 * NAMED_CLIENT_SILENCE_S);
    }
    LIST_INSERT_HEAD(&set->all, c, entry);
    c->has_predecessor = true;
    if (awaits_predecessor(c)) {
        c->state = CONNECTION_PAUSED;
        loop_timer_set(&c->watch, WATCH_MS);
    }
    if (!sock_wait_recv(&c->sock, c->state == CONNECTION_READING))
        close_now(c);
    return 0;
}

void connections_init(struct connections *set, struct loop *loop, struct nbd_metrics *metrics, struct payload_budget *budget)
{
    *set = (struct connections){.loop = loop, .metrics = metrics, .budget = budget};
    loop_signal_init(&set->member.has_turn, loop, on_turn, set);
    loop_signal_init(&set->member.is_short, loop, drop_stalled_clients, set);
    payload_budget_add_member(budget, &set->member);
}

void connections_check_keys(struct connections *set)
{
    struct connection *c;

    LIST_FOREACH (c, &set->all, entry)
        if (c->state != CONNECTION_CLOSED && c->session.key_id != 0 && !key_table_has(c->session.key_id))
            drop(c, NBD_DROP_KEY, "its key was removed");
}

void connections_stop(struct connections *set)
{
    struct connection *c;

    LIST_FOREACH (c, &set->all, entry) {
        close_if_abandoned(c);
        if (!c->has_disconnect)
            finish(c);
    }
}

void connections_abort(struct connections *set)
{
    struct connection *c;

    LIST_FOREACH(c, &set->all, entry)
        close_now(c);
}
