/* Moves requests and replies between the two sockets.  A request is in one queue at a time: `gateway.output`, `sent`, and then
 * `client.output`.  Its index in the table is its cookie at the gateway. */
#include "cli/nbd/attach/disk_relay.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/queue.h>

#include "gateway/nbd/protocol.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "net/sys/memory.h"

#define ARENA_BYTES     (8u << 20)
#define REQUESTS_MAX    256u
#define INPUT_BYTES     (64u << 10)
#define DIRECT_BYTES    (32u << 10) /* from this size on, a payload is received where it stays */
#define SEND_PIECES_MAX 128u
#define SEND_BYTES_MAX  (1u << 20)
#define RETRY_MS        100u /* if a request that is larger than the arena finds no memory */

struct request {
    TAILQ_ENTRY(request) entry, by_address;
    struct nbd_request wire; /* as the client has sent it */
    bool is_sent;
    char *data; /* NULL if it has none */
    uint32_t capacity;
    uint32_t header_bytes, data_bytes; /* of the message that is to be sent next */
    char header[NBD_REQUEST_BYTES];
};
TAILQ_HEAD(request_list, request);

struct side {
    struct sock sock;
    struct request_list output;
    size_t sent_bytes; /* of the first in the output */

    char header[NBD_REQUEST_BYTES];
    uint32_t header_bytes;
    struct request *receiving; /* whose payload follows */
    uint32_t received_bytes;
    bool is_empty;      /* the last call has taken all that the socket had */
    bool expects_large; /* the last payload was large, so only the next header is asked for */
    uint32_t input_start, input_end;
    char input[INPUT_BYTES];
};

struct disk_relay {
    struct loop *loop;
    struct loop_timer step;
    struct side client, gateway;
    struct request_list unused, sent, in_arena;
    uint32_t request_count;
    uint64_t progress_ms, oldest_since_ms;
    uint64_t excluded_until_ms;
    bool is_paused, has_failed;
    bool is_full; /* the client's next request has no room */
    bool has_input_ended, has_sent_disconnect;
    bool is_deaf; /* the client takes no replies, but its requests still count */

    void (*ended)(void *arg, bool has_sent_disconnect);
    void (*lost)(void *arg, const char *why);
    void *client_arg, *gateway_arg;

    struct request requests[REQUESTS_MAX];
    char *arena;
};

static bool is_open(const struct side *s)
{
    return s->sock.fd != -1;
}

/* ---- memory ---- */

/* The first gap that fits, so that a light load stays in the processor's cache. */
static bool place_in_arena(struct disk_relay *r, struct request *q)
{
    char *at = r->arena;
    struct request *next;

    TAILQ_FOREACH (next, &r->in_arena, by_address) {
        if ((size_t)(next->data - at) >= q->capacity)
            break;
        at = next->data + next->capacity;
    }
    if (next != NULL)
        TAILQ_INSERT_BEFORE(next, q, by_address);
    else if ((size_t)(r->arena + ARENA_BYTES - at) >= q->capacity)
        TAILQ_INSERT_TAIL(&r->in_arena, q, by_address);
    else
        return false;
    q->data = at;
    return true;
}

/* NULL if there is no room now. */
static struct request *request_new(struct disk_relay *r, const struct nbd_request *wire)
{
    bool has_data = (wire->command == NBD_CMD_READ || wire->command == NBD_CMD_WRITE) && wire->length <= NBD_PAYLOAD_MAX;
    struct request *q = TAILQ_FIRST(&r->unused);

    if (q == NULL)
        return NULL;
    q->wire = *wire;
    q->data = NULL;
    q->capacity = has_data ? wire->length : 0;
    if (q->capacity > ARENA_BYTES) {
        if (r->request_count == 0 && (q->data = malloc(q->capacity)) == NULL)
            loop_timer_set(&r->step, RETRY_MS);
        if (q->data == NULL)
            return NULL;
    } else if (q->capacity != 0 && !place_in_arena(r, q)) {
        return NULL;
    }
    TAILQ_REMOVE(&r->unused, q, entry);
    r->request_count++;
    return q;
}

static void request_free(struct disk_relay *r, struct request *q)
{
    if (q->capacity > ARENA_BYTES)
        free(q->data);
    else if (q->capacity != 0)
        TAILQ_REMOVE(&r->in_arena, q, by_address);
    q->capacity = 0;
    TAILQ_INSERT_HEAD(&r->unused, q, entry);
    r->request_count--;
    if (r->is_full)
        loop_timer_set(&r->step, 0);
}

/* ---- one side ---- */

static void side_close(struct side *s)
{
    sock_close(&s->sock, false);
    s->sent_bytes = s->header_bytes = s->input_start = s->input_end = 0;
    s->receiving = NULL;
}

/* Continues to fill `to`, of which *done bytes are there.  DFS_EAGAIN.  DFS_ECLOSED, with errno or else 0 in *error. */
static int receive(struct side *s, char *to, uint32_t wanted, uint32_t *done, bool is_exact, int *error)
{
    for (;;) {
        uint32_t buffered = (uint32_t)min_u64(s->input_end - s->input_start, wanted - *done);

        if (buffered != 0)
            memcpy(to + *done, s->input + s->input_start, buffered);
        s->input_start += buffered;
        *done += buffered;
        if (*done == wanted)
            return 0;
        if (s->is_empty)
            return DFS_EAGAIN;
        bool is_direct = is_exact || s->expects_large;
        size_t asked = is_direct ? wanted - *done : INPUT_BYTES;
        ssize_t got = sock_recv(&s->sock, is_direct ? to + *done : s->input, asked);

        *error = got == -1 ? errno : 0;
        if (got == 0 || (got == -1 && errno != EAGAIN))
            return DFS_ECLOSED;
        s->is_empty = got < (ssize_t)asked;
        s->input_start = 0;
        s->input_end = got > 0 && !is_direct ? (uint32_t)got : 0;
        *done += got > 0 && is_direct ? (uint32_t)got : 0;
    }
}

static void expect_payload(struct side *s, struct request *q, uint32_t bytes)
{
    s->header_bytes = s->received_bytes = 0;
    s->receiving = q;
    s->expects_large = bytes >= DIRECT_BYTES;
}

static size_t add_piece(struct iovec *iov, size_t *count, size_t *skip, char *piece, size_t bytes)
{
    size_t skipped = min_u64(*skip, bytes);

    *skip -= skipped;
    if (skipped < bytes)
        iov[(*count)++] = (struct iovec){piece + skipped, bytes - skipped};
    return bytes - skipped;
}

/* Sends a part of the output, and passes each message that is complete to sent().  Returns 0 or an errno. */
static int send_output(struct disk_relay *r, struct side *s, void (*sent)(struct disk_relay *r, struct request *q))
{
    struct iovec iov[SEND_PIECES_MAX];
    size_t count = 0, skip = s->sent_bytes, total = 0;
    struct request *q;

    if (TAILQ_EMPTY(&s->output) || s->sock.waits_send)
        return 0;
    for (q = TAILQ_FIRST(&s->output); q != NULL && count < SEND_PIECES_MAX - 1 && total < SEND_BYTES_MAX;
         q = TAILQ_NEXT(q, entry)) {
        total += add_piece(iov, &count, &skip, q->header, q->header_bytes);
        total += add_piece(iov, &count, &skip, q->data, q->data_bytes);
    }
    ssize_t accepted = sock_sendv(&s->sock, iov, count, false);
    if (accepted == -1 && errno != EAGAIN)
        return errno;
    s->sent_bytes += accepted > 0 ? (size_t)accepted : 0;
    while ((q = TAILQ_FIRST(&s->output)) != NULL && s->sent_bytes >= q->header_bytes + q->data_bytes) {
        s->sent_bytes -= q->header_bytes + q->data_bytes;
        TAILQ_REMOVE(&s->output, q, entry);
        sent(r, q);
    }
    return sock_wait_send(&s->sock, q != NULL) ? 0 : ENOMEM;
}

/* ---- the client ---- */

static void queue_reply(struct disk_relay *r, struct request *q, uint32_t error)
{
    static const struct nbd_session simple;

    q->data_bytes = error == NBD_OK && q->wire.command == NBD_CMD_READ ? q->capacity : 0;
    q->header_bytes = (uint32_t)nbd_reply_header(q->header, &q->wire, &simple, (enum nbd_error)error, q->data_bytes);
    TAILQ_INSERT_TAIL(&r->client.output, q, entry);
}

static void queue_request(struct disk_relay *r, struct request *q)
{
    struct nbd_request wire = q->wire;

    if (!disk_relay_awaits_gateway(r))
        r->progress_ms = r->oldest_since_ms = loop_now_ms(r->loop);
    wire.cookie = (uint64_t)(q - r->requests);
    nbd_request_put(q->header, &wire);
    q->header_bytes = NBD_REQUEST_BYTES;
    q->data_bytes = wire.command == NBD_CMD_WRITE ? q->capacity : 0;
    TAILQ_INSERT_TAIL(&r->gateway.output, q, entry);
}

/* The gateway checks a request.  A flush has nothing to do, because every write is durable when it is acknowledged. */
static void submit(struct disk_relay *r, struct request *q)
{
    if (r->has_failed)
        queue_reply(r, q, NBD_EIO);
    else if (q->wire.command == NBD_CMD_FLUSH)
        queue_reply(r, q, NBD_OK);
    else
        queue_request(r, q);
}

static bool is_between_requests(const struct side *s)
{
    return s->receiving == NULL && s->header_bytes == 0 && s->input_start == s->input_end;
}

/* DFS_EAGAIN; DFS_ECLOSED: no further request will come. */
static int receive_request(struct disk_relay *r)
{
    struct side *s = &r->client;
    struct nbd_request wire;
    int rc, error;

    if (r->is_paused && is_between_requests(s))
        return DFS_EAGAIN;
    if (s->receiving == NULL) {
        if ((rc = receive(s, s->header, NBD_REQUEST_BYTES, &s->header_bytes, r->is_paused, &error)) != 0)
            return rc;
        if (!nbd_request_parse(s->header, &wire)) {
            log_warning("closing the local client, whose request has a wrong magic or a payload of more than 32 MiB");
            return DFS_ECLOSED;
        }
        r->has_sent_disconnect = wire.command == NBD_CMD_DISC;
        if (r->has_sent_disconnect)
            return DFS_ECLOSED;
        struct request *q = request_new(r, &wire);
        r->is_full = q == NULL;
        if (q == NULL)
            return DFS_EAGAIN;
        expect_payload(s, q, wire.command == NBD_CMD_WRITE ? q->capacity : 0);
    }
    struct request *q = s->receiving;
    if (q->wire.command == NBD_CMD_WRITE && (rc = receive(s, q->data, q->capacity, &s->received_bytes, r->is_paused, &error)) != 0)
        return rc;
    s->receiving = NULL;
    submit(r, q);
    return 0;
}

static void end_input(struct disk_relay *r)
{
    if (r->client.receiving != NULL)
        request_free(r, r->client.receiving);
    r->client.receiving = NULL;
    r->has_input_ended = true;
    r->is_full = false;
}

static void receive_requests(struct disk_relay *r)
{
    int rc = r->has_input_ended ? DFS_EAGAIN : 0;

    while (rc == 0)
        rc = receive_request(r);
    if (rc == DFS_ECLOSED)
        end_input(r);
    bool reads = !r->has_input_ended && !r->is_full && !(r->is_paused && is_between_requests(&r->client));
    if (!sock_wait_recv(&r->client.sock, reads))
        loop_timer_set(&r->step, RETRY_MS);
}

static void discard_replies(struct disk_relay *r)
{
    for (struct request *q; (q = TAILQ_FIRST(&r->client.output)) != NULL;) {
        TAILQ_REMOVE(&r->client.output, q, entry);
        request_free(r, q);
    }
}

static void send_replies(struct disk_relay *r)
{
    if (!r->is_deaf && send_output(r, &r->client, request_free) != 0) {
        r->is_deaf = true;
        sock_end_sending(&r->client.sock);
    }
    if (r->is_deaf)
        discard_replies(r);
}

/* ---- the gateway ---- */

static void note_sent(struct disk_relay *r, struct request *q)
{
    if (q->wire.command == NBD_CMD_DISC) {
        request_free(r, q);
        return;
    }
    q->is_sent = true;
    TAILQ_INSERT_TAIL(&r->sent, q, entry);
}

void disk_relay_drop_gateway(struct disk_relay *r)
{
    struct request *q = TAILQ_FIRST(&r->gateway.output);

    if (q != NULL && q->wire.command == NBD_CMD_DISC) {
        TAILQ_REMOVE(&r->gateway.output, q, entry);
        request_free(r, q);
    }
    side_close(&r->gateway);
    TAILQ_FOREACH (q, &r->sent, entry)
        q->is_sent = false;
    TAILQ_CONCAT(&r->sent, &r->gateway.output, entry);
    TAILQ_CONCAT(&r->gateway.output, &r->sent, entry);
}

static void lose_gateway(struct disk_relay *r, int error)
{
    disk_relay_drop_gateway(r);
    r->lost(r->gateway_arg, error != 0 ? strerror(error) : "it has closed the connection");
}

static void complete(struct disk_relay *r, struct request *q, uint32_t error)
{
    if (q == TAILQ_FIRST(&r->sent))
        r->oldest_since_ms = loop_now_ms(r->loop);
    r->progress_ms = loop_now_ms(r->loop);
    q->is_sent = false;
    TAILQ_REMOVE(&r->sent, q, entry);
    queue_reply(r, q, error);
}

static void take_notice(struct disk_relay *r, uint32_t flags)
{
    if ((flags & NBD_NOTICE_WAITING) != 0)
        r->oldest_since_ms = loop_now_ms(r->loop);
    if ((flags & NBD_NOTICE_EXCLUDED) != 0)
        r->excluded_until_ms = loop_now_ms(r->loop) + 2 * (uint64_t)NBD_NOTICE_MS;
    expect_payload(&r->gateway, NULL, 0);
}

/* DFS_EAGAIN; DFS_ECLOSED, as of receive(). */
static int receive_reply(struct disk_relay *r, int *error)
{
    struct side *s = &r->gateway;
    uint64_t cookie;
    uint32_t result;
    int rc;

    if (s->receiving == NULL) {
        if ((rc = receive(s, s->header, NBD_SIMPLE_REPLY_BYTES, &s->header_bytes, false, error)) != 0)
            return rc;
        bool is_reply = nbd_simple_reply_parse(s->header, &cookie, &result);

        if (is_reply && cookie == NBD_NOTICE_COOKIE) {
            take_notice(r, result);
            return 0;
        }
        if (!is_reply || cookie >= REQUESTS_MAX || !r->requests[cookie].is_sent) {
            *error = EPROTO;
            return DFS_ECLOSED;
        }
        struct request *q = &r->requests[cookie];
        if (result != NBD_OK || q->wire.command != NBD_CMD_READ) {
            expect_payload(s, NULL, 0);
            complete(r, q, result);
            return 0;
        }
        expect_payload(s, q, q->capacity);
    }
    r->progress_ms = loop_now_ms(r->loop);
    if ((rc = receive(s, s->receiving->data, s->receiving->capacity, &s->received_bytes, false, error)) != 0)
        return rc;
    complete(r, s->receiving, NBD_OK);
    s->receiving = NULL;
    return 0;
}

/* ---- events ---- */

/* Ends every event. */
static void step(void *arg)
{
    struct disk_relay *r = arg;
    int error;

    if (is_open(&r->client)) {
        send_replies(r);
        receive_requests(r);
        send_replies(r);
    }
    if (is_open(&r->gateway) && (error = send_output(r, &r->gateway, note_sent)) != 0)
        lose_gateway(r, error);
    if (is_open(&r->client) && r->has_input_ended && r->request_count == 0) {
        disk_relay_close_client(r);
        r->ended(r->client_arg, r->has_sent_disconnect);
    }
}

static void on_client(evutil_socket_t, short, void *arg)
{
    struct disk_relay *r = arg;

    r->client.is_empty = false;
    step(r);
}

static void on_client_writable(evutil_socket_t, short, void *arg)
{
    struct disk_relay *r = arg;

    sock_wait_send(&r->client.sock, false);
    step(r);
}

static void on_gateway(evutil_socket_t, short, void *arg)
{
    struct disk_relay *r = arg;
    int rc, error = 0;

    r->gateway.is_empty = false;
    while ((rc = receive_reply(r, &error)) == 0)
        continue;
    if (rc != DFS_EAGAIN)
        lose_gateway(r, error);
    step(r);
}

static void on_gateway_writable(evutil_socket_t, short, void *arg)
{
    struct disk_relay *r = arg;

    sock_wait_send(&r->gateway.sock, false);
    step(r);
}

/* ---- the owner's calls ---- */

void disk_relay_take_client(struct disk_relay *r, struct sock *sock, void (*ended)(void *arg, bool has_sent_disconnect), void *arg)
{
    CHECK(!is_open(&r->client));
    sock_move(&r->client.sock, sock, on_client, on_client_writable, r);
    r->has_input_ended = r->has_sent_disconnect = r->is_deaf = false;
    r->ended = ended;
    r->client_arg = arg;
    loop_timer_set(&r->step, 0);
}

bool disk_relay_has_client(const struct disk_relay *r)
{
    return is_open(&r->client);
}

bool disk_relay_client_is_connected(struct disk_relay *r)
{
    return is_open(&r->client) && !r->has_input_ended && sock_peer(&r->client.sock) == SOCK_PEER_SENDS;
}

int disk_relay_client_fd(const struct disk_relay *r)
{
    return r->client.sock.fd;
}

void disk_relay_close_client(struct disk_relay *r)
{
    CHECK(!disk_relay_awaits_gateway(r));
    end_input(r);
    discard_replies(r);
    side_close(&r->client);
}

void disk_relay_pause(struct disk_relay *r, bool is_paused)
{
    if (r->is_paused != is_paused)
        loop_timer_set(&r->step, 0);
    r->is_paused = is_paused;
}

bool disk_relay_is_idle(const struct disk_relay *r)
{
    return r->request_count == 0 && is_between_requests(&r->client);
}

void disk_relay_fail(struct disk_relay *r)
{
    disk_relay_drop_gateway(r);
    r->has_failed = true;
    for (struct request *q; (q = TAILQ_FIRST(&r->gateway.output)) != NULL;) {
        TAILQ_REMOVE(&r->gateway.output, q, entry);
        queue_reply(r, q, NBD_EIO);
    }
    loop_timer_set(&r->step, 0);
}

void disk_relay_take_gateway(struct disk_relay *r, struct sock *sock, void (*lost)(void *arg, const char *why), void *arg)
{
    CHECK(!is_open(&r->gateway) && !r->has_failed);
    sock_move(&r->gateway.sock, sock, on_gateway, on_gateway_writable, r);
    sock_wait_recv(&r->gateway.sock, true); /* if this fails, the owner sees no progress */
    r->lost = lost;
    r->gateway_arg = arg;
    r->progress_ms = r->oldest_since_ms = loop_now_ms(r->loop);
    r->excluded_until_ms = 0;
    loop_timer_set(&r->step, 0);
}

void disk_relay_send_disconnect(struct disk_relay *r)
{
    CHECK(r->request_count == 0 && is_open(&r->gateway) && !is_open(&r->client));
    queue_request(r, request_new(r, &(struct nbd_request){.command = NBD_CMD_DISC}));
    loop_timer_set(&r->step, 0);
}

bool disk_relay_awaits_gateway(const struct disk_relay *r)
{
    return !TAILQ_EMPTY(&r->sent) || !TAILQ_EMPTY(&r->gateway.output);
}

uint64_t disk_relay_progress_ms(const struct disk_relay *r)
{
    return r->progress_ms;
}

uint64_t disk_relay_stalled_ms(const struct disk_relay *r)
{
    return disk_relay_awaits_gateway(r) ? loop_now_ms(r->loop) - r->oldest_since_ms : 0;
}

bool disk_relay_gateway_is_excluded(const struct disk_relay *r)
{
    return loop_now_ms(r->loop) < r->excluded_until_ms;
}

int disk_relay_new(struct loop *loop, struct disk_relay **out)
{
    struct disk_relay *r = calloc(1, sizeof *r);
    char *arena = memory_io_buffer(ARENA_BYTES);

    if (r == NULL || arena == NULL) {
        free(r);
        free(arena);
        return DFS_ENOMEM;
    }
    r->loop = loop;
    r->arena = memset(arena, 1, ARENA_BYTES); /* so that its pages exist */
    r->client.sock.fd = r->gateway.sock.fd = -1;
    r->progress_ms = loop_now_ms(loop);
    loop_timer_init(&r->step, loop, step, r);
    TAILQ_INIT(&r->client.output);
    TAILQ_INIT(&r->gateway.output);
    TAILQ_INIT(&r->unused);
    TAILQ_INIT(&r->sent);
    TAILQ_INIT(&r->in_arena);
    for (struct request *q = r->requests; q < r->requests + REQUESTS_MAX; q++)
        TAILQ_INSERT_TAIL(&r->unused, q, entry);
    *out = r;
    return 0;
}

void disk_relay_free(struct disk_relay *r)
{
    if (r == NULL)
        return;
    disk_relay_fail(r);
    disk_relay_close_client(r);
    loop_timer_release(&r->step);
    free(r->arena);
    free(r);
}
