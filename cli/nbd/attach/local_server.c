/* The server's side of a fixed newstyle handshake, with only the options that a relay needs. */
#include "cli/nbd/attach/local_server.h"

#include <errno.h>
#include <stdlib.h>

#include "gateway/nbd/option_stream.h"
#include "net/listener.h"
#include "net/sys/disk.h"

#define HANDSHAKES_MAX 16u
#define HANDSHAKE_MS   30000u
#define TURN_MS        20u /* how often a client looks whether the requests of the last one are done */

enum local_state { READ, AWAIT_TURN, CLOSE };

struct local_handshake {
    struct local_server *server;
    LIST_ENTRY(local_handshake) entry;
    enum local_state state;
    struct sock sock;
    struct loop_timer timer;
    struct nbd_output output;
    struct option_stream stream;
};

static void handshake_free(struct local_handshake *h)
{
    sock_close(&h->sock, false);
    loop_timer_release(&h->timer);
    text_release(&h->output.text);
    LIST_REMOVE(h, entry);
    h->server->handshake_count--;
    free(h);
}

/* NBD_OPT_EXPORT_NAME has no error reply. */
static void reject(struct local_handshake *h, uint32_t code, const char *message)
{
    if (h->stream.option.type == NBD_OPT_EXPORT_NAME)
        h->state = CLOSE;
    else
        nbd_put_error(&h->output.text, h->stream.option.type, code, message);
}

static void choose_export(struct local_handshake *h)
{
    const struct local_server *s = h->server;
    const struct nbd_session session = {.size_bytes = s->size_bytes, .read_only = s->read_only, .is_relayed = true};
    uint32_t type = h->stream.option.type;

    if (h->stream.option.name.n != 0 && !bytes_eq(h->stream.option.name, bytes_str(s->disk))) {
        reject(h, NBD_REP_ERR_UNKNOWN, "this socket serves another disk; leave out the export's name");
        return;
    }
    if (type != NBD_OPT_INFO && disk_relay_client_is_connected(s->relay)) {
        reject(h, NBD_REP_ERR_POLICY, "another client uses this socket, which serves one connection at a time");
        return;
    }
    if (type == NBD_OPT_EXPORT_NAME) {
        nbd_put_export_name_reply(&h->output.text, &session, h->stream.no_zeroes);
    } else {
        nbd_put_info(&h->output.text, type, &session);
        nbd_put_ack(&h->output.text, type);
    }
    h->state = type == NBD_OPT_INFO ? READ : AWAIT_TURN;
}

static void handle_option(struct local_handshake *h)
{
    uint32_t type = h->stream.option.type, error = h->stream.error;

    if (error == 0 && (type == NBD_OPT_EXPORT_NAME || type == NBD_OPT_INFO || type == NBD_OPT_GO)) {
        choose_export(h);
    } else if (error == 0 && type == NBD_OPT_LIST) {
        nbd_put_list_entry(&h->output.text, h->server->disk);
        nbd_put_ack(&h->output.text, type);
    } else if (type == NBD_OPT_ABORT) {
        nbd_put_ack(&h->output.text, type);
        h->state = CLOSE;
    } else {
        reject(h, error != 0 ? error : NBD_REP_ERR_UNSUP, "the option is not supported, or is malformed");
    }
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
    bool goes_on = nbd_output_send(&h->output, &h->sock), has_output = h->output.text.len != 0;

    if (goes_on && !has_output && h->state != READ)
        goes_on = h->state == AWAIT_TURN && await_turn(h);
    if (!goes_on || !sock_wait_send(&h->sock, has_output) || !sock_wait_recv(&h->sock, !has_output && h->state == READ))
        handshake_free(h);
}

static void on_socket(evutil_socket_t, short, void *arg)
{
    struct local_handshake *h = arg;

    bool reads = h->output.text.len == 0 && h->state == READ;
    enum option_event event = reads ? option_stream_receive(&h->stream, &h->sock) : OPTION_AWAITED;

    if (event == OPTION_ARRIVED)
        handle_option(h);
    else if (event != OPTION_AWAITED)
        h->state = CLOSE;
    advance(h);
}

static void on_timer(void *arg)
{
    struct local_handshake *h = arg;

    if (h->state == AWAIT_TURN && h->output.text.len == 0)
        advance(h);
    else
        handshake_free(h);
}

static void on_accept(void *arg, struct loop *loop, int fd, const struct sockaddr_storage *)
{
    struct local_server *s = arg;
    struct local_handshake *h = s->handshake_count < HANDSHAKES_MAX ? calloc(1, sizeof *h) : NULL;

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
    nbd_put_greeting(&h->output.text);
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
