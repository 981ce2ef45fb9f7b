/* The server's side of a fixed newstyle handshake, with only the options that a relay needs.  As in the gateway, it receives
 * exactly one option, and reads on only when the reply has been sent. */
#include "cli/nbd/attach/local_server.h"

#include <errno.h>
#include <stdlib.h>

#include "gateway/nbd/protocol.h"
#include "net/listener.h"
#include "net/sys/disk.h"

#define HANDSHAKES_MAX 16u
#define HANDSHAKE_MS   30000u
#define TURN_MS        20u /* how often a client looks whether the requests of the last one are done */

enum local_state { READ_FLAGS, READ_HEADER, READ_DATA, AWAIT_TURN, CLOSE };

struct local_handshake {
    struct local_server *server;
    LIST_ENTRY(local_handshake) entry;
    enum local_state state;
    struct sock sock;
    struct loop_timer timer;
    bool no_zeroes;
    struct text_buffer output;
    size_t sent_bytes;
    struct nbd_option option;
    uint32_t received_bytes;
    char input[NBD_OPTION_DATA_MAX];
};

static void handshake_free(struct local_handshake *h)
{
    sock_close(&h->sock, false);
    loop_timer_release(&h->timer);
    text_release(&h->output);
    LIST_REMOVE(h, entry);
    h->server->handshake_count--;
    free(h);
}

/* NBD_OPT_EXPORT_NAME has no error reply. */
static void reject(struct local_handshake *h, uint32_t code, const char *message)
{
    if (h->option.type == NBD_OPT_EXPORT_NAME)
        h->state = CLOSE;
    else
        nbd_put_error(&h->output, h->option.type, code, message);
}

static void choose_export(struct local_handshake *h)
{
    const struct local_server *s = h->server;
    const struct nbd_session session = {.size_bytes = s->size_bytes, .is_relayed = true};
    uint32_t type = h->option.type;

    if (h->option.name.n != 0 && !bytes_eq(h->option.name, bytes_str(s->disk))) {
        reject(h, NBD_REP_ERR_UNKNOWN, "this socket serves another disk; leave out the export's name");
        return;
    }
    if (type != NBD_OPT_INFO && disk_relay_client_is_connected(s->relay)) {
        reject(h, NBD_REP_ERR_POLICY, "another client uses this socket, which serves one connection at a time");
        return;
    }
    if (type == NBD_OPT_EXPORT_NAME) {
        nbd_put_export_name_reply(&h->output, &session, h->no_zeroes);
    } else {
        nbd_put_info(&h->output, type, &session);
        nbd_put_ack(&h->output, type);
    }
    h->state = type == NBD_OPT_INFO ? READ_HEADER : AWAIT_TURN;
}

static void handle_option(struct local_handshake *h)
{
    uint32_t type = h->option.type, error = nbd_option_data_parse(&h->option, h->input);

    h->state = READ_HEADER;
    if (error == 0 && (type == NBD_OPT_EXPORT_NAME || type == NBD_OPT_INFO || type == NBD_OPT_GO)) {
        choose_export(h);
    } else if (error == 0 && type == NBD_OPT_LIST) {
        nbd_put_list_entry(&h->output, h->server->disk);
        nbd_put_ack(&h->output, type);
    } else if (type == NBD_OPT_ABORT) {
        nbd_put_ack(&h->output, type);
        h->state = CLOSE;
    } else {
        reject(h, error != 0 ? error : NBD_REP_ERR_UNSUP, "the option is not supported, or is malformed");
    }
}

static void handle_input(struct local_handshake *h)
{
    if (h->state == READ_FLAGS)
        h->state = nbd_client_flags_parse(h->input, &h->no_zeroes) ? READ_HEADER : CLOSE;
    else if (h->state == READ_HEADER && (!nbd_option_header_parse(h->input, &h->option) || h->option.length > sizeof h->input))
        h->state = CLOSE;
    else if (h->state == READ_HEADER && h->option.length != 0)
        h->state = READ_DATA;
    else
        handle_option(h);
}

static void receive(struct local_handshake *h)
{
    uint32_t header_bytes = h->state == READ_FLAGS ? NBD_CLIENT_FLAGS_BYTES : NBD_OPTION_HEADER_BYTES;
    uint32_t wanted = h->state == READ_DATA ? h->option.length : header_bytes;
    ssize_t got = sock_recv(&h->sock, h->input + h->received_bytes, wanted - h->received_bytes);

    if (got == 0 || (got == -1 && errno != EAGAIN)) {
        h->state = CLOSE;
    } else if (got > 0 && (h->received_bytes += (uint32_t)got) == wanted) {
        h->received_bytes = 0;
        handle_input(h);
    }
}

/* False if the connection is broken. */
static bool send_output(struct local_handshake *h)
{
    if (h->output.failed || h->output.len == 0)
        return !h->output.failed;
    ssize_t sent = sock_send(&h->sock, h->output.data + h->sent_bytes, h->output.len - h->sent_bytes);
    if (sent == -1)
        return errno == EAGAIN;
    h->sent_bytes += (size_t)sent;
    if (h->sent_bytes == h->output.len) {
        text_release(&h->output);
        h->sent_bytes = 0;
    }
    return true;
}

/* Of two clients that were accepted together, the second is closed.  False if the handshake is over. */
static bool await_turn(struct local_handshake *h)
{
    struct local_server *s = h->server;

    if (!disk_relay_has_client(s->relay)) {
        s->admit(s, &h->sock);
        return false;
    }
    loop_timer_set(&h->timer, TURN_MS);
    return !disk_relay_client_is_connected(s->relay) && sock_peer(&h->sock) == SOCK_PEER_SENDS;
}

/* Ends every event, and may free the handshake. */
static void advance(struct local_handshake *h)
{
    bool goes_on = send_output(h), has_output = h->output.len != 0;

    if (goes_on && !has_output && h->state >= AWAIT_TURN)
        goes_on = h->state == AWAIT_TURN && await_turn(h);
    if (!goes_on || !sock_wait_send(&h->sock, has_output) || !sock_wait_recv(&h->sock, !has_output && h->state < AWAIT_TURN))
        handshake_free(h);
}

static void on_socket(evutil_socket_t fd, short what, void *arg)
{
    struct local_handshake *h = arg;

    (void)fd;
    (void)what;
    if (h->output.len == 0 && h->state < AWAIT_TURN)
        receive(h);
    advance(h);
}

static void on_timer(void *arg)
{
    struct local_handshake *h = arg;

    if (h->state == AWAIT_TURN && h->output.len == 0)
        advance(h);
    else
        handshake_free(h);
}

static void on_accept(void *arg, struct loop *loop, int fd, const struct sockaddr_storage *peer)
{
    struct local_server *s = arg;
    struct local_handshake *h = s->handshake_count < HANDSHAKES_MAX ? calloc(1, sizeof *h) : NULL;

    (void)peer;
    if (h == NULL) {
        sock_drop(fd);
        return;
    }
    h->server = s;
    sock_set_send_buffer(fd, NBD_LOCAL_SEND_BUFFER_BYTES);
    sock_init(&h->sock, loop_base(loop), fd, on_socket, on_socket, h);
    loop_timer_init(&h->timer, loop, on_timer, h);
    loop_timer_set(&h->timer, HANDSHAKE_MS);
    LIST_INSERT_HEAD(&s->handshakes, h, entry);
    s->handshake_count++;
    nbd_put_greeting(&h->output);
    advance(h);
}

int local_server_listen(struct local_server *s)
{
    const struct listener_options o = {
        .accept_loop = s->loop, .loops = &s->loop, .loop_count = 1, .unix_path = s->path, .on_accept = on_accept, .arg = s};

    return listener_new(&o, &s->listener) == 0 ? 0 : errno != 0 ? errno : ENOMEM;
}

void local_server_close(struct local_server *s)
{
    for (struct local_handshake *h = LIST_FIRST(&s->handshakes), *next; h != NULL; h = next) {
        next = LIST_NEXT(h, entry);
        handshake_free(h);
    }
    if (s->listener != NULL)
        disk_unlink(s->path);
    listener_free(s->listener);
    s->listener = NULL;
}
