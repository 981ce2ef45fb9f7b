/* Connects to a gateway and negotiates: STARTTLS if the relay has a key or certificates, then the client's name, and then the disk.
 * Each option waits for the reply to the last, because a gateway that has rejected the name must not open the disk. */
#include "cli/nbd/attach/dial.h"

#include <errno.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/un.h>

#include "cli/fs/fs_key_file.h"
#include "conf/own_address.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "needle/label.h"
#include "net/text/ascii.h"
#include "net/tls/context.h"
#include "net/tls/setup.h"

#define DEFAULT_PORT ":10809"
#define DEFAULT_HOST "127.0.0.1"
#define GREETING_MS  5000u
#define SILENT_S     18u /* after which a connection whose packets are not acknowledged counts as broken */

/* ---- the plan ---- */

struct planning {
    struct dial_plan *plan;
    uint32_t entries;
    char *error;
};

static int reject_entry(struct planning *g, struct bytes entry)
{
    snprintf(g->error, DIAL_ERROR_MAX, "invalid gateway '%.*s': give HOST, HOST:PORT or the absolute path of a socket",
             (int)min_u64(entry.n, ADDR_TEXT_MAX), entry.p);
    return DFS_EINVAL;
}

static struct dial_target *add_target(struct dial_plan *p, struct bytes entry, const void *address, socklen_t address_bytes)
{
    struct dial_target *t = &p->targets[p->count++];

    memcpy(&t->address, address, address_bytes);
    t->address_bytes = address_bytes;
    snprintf(t->text, sizeof t->text, "%.*s", (int)entry.n, entry.p);
    return t;
}

static int add_entry(struct bytes entry, void *arg)
{
    struct planning *g = arg;
    struct sockaddr_un local = {.sun_family = AF_UNIX};
    char with_port[ADDR_TEXT_MAX + sizeof DEFAULT_PORT];
    struct addr_sockets found;
    struct addr a;

    g->entries++;
    if (entry.n >= (entry.p[0] == '/' ? sizeof local.sun_path : ADDR_TEXT_MAX))
        return reject_entry(g, entry);
    if (entry.p[0] == '/') {
        memcpy(local.sun_path, entry.p, entry.n);
        if (g->plan->count < DIAL_TARGETS_MAX)
            add_target(g->plan, entry, &local, sizeof local);
        return 0;
    }
    snprintf(with_port, sizeof with_port, "%.*s" DEFAULT_PORT, (int)entry.n, entry.p);
    if (addr_parse(entry, &a) != 0 && addr_parse(bytes_str(with_port), &a) != 0)
        return reject_entry(g, entry);
    if (addr_look_up(&a) != 0 || addr_sockets(&a, false, &found) != 0)
        return 0;
    for (const union addr_socket *s = found.v; s < found.v + found.count && g->plan->count < DIAL_TARGETS_MAX; s++)
        snprintf(add_target(g->plan, entry, s, addr_socket_len(s))->host, ADDR_HOST_MAX + 1, "%s", addr_name(&a));
    return 0;
}

static int load_certificates(const char *dir, struct dial_plan *p, char error[DIAL_ERROR_MAX])
{
    static const char *const names[] = {"node.crt", "node.key", "ca.crt"};
    static const struct setting none = {"TLS", "", "", 0};
    const char *why = openssl_init();
    struct setting files[3];
    char paths[3][PATH_MAX];

    for (size_t i = 0; i < 3; i++) {
        snprintf(paths[i], sizeof paths[i], "%s/%s", dir, names[i]);
        files[i] = (struct setting){.name = "-tls", .text = paths[i], .where = "command line"};
    }
    const struct tls_plan plan = {.on = true,
                                  .cert = &files[0],
                                  .key = &files[1],
                                  .ca = &files[2],
                                  .min_version = &none,
                                  .max_version = &none,
                                  .cipher_suites = &none};

    if (why == NULL && (p->tls = tls_context_new(&plan, NULL)) != NULL)
        return 0;
    snprintf(error, DIAL_ERROR_MAX, "%s", why != NULL ? why : tls_error_text());
    return DFS_EINVAL;
}

static int load_key(const struct dial_settings *settings, struct dial_plan *p, char error[DIAL_ERROR_MAX])
{
    char why[KEY_FILE_WHY_MAX];

    if (disk_key_file_read(settings->key_file, &p->key, why) != 0) {
        snprintf(error, DIAL_ERROR_MAX, "%.*s", (int)DIAL_ERROR_MAX - 1, why);
        return DFS_EINVAL;
    }
    if ((p->tls = tls_context_new_bare(false)) == NULL) {
        snprintf(error, DIAL_ERROR_MAX, "%s", tls_error_text());
        return DFS_EINVAL;
    }
    return settings->gateways[0] == '\0' ? known_gateways_new(&p->key, &p->known) : 0;
}

static int add_unless_listed(struct bytes entry, void *arg)
{
    struct planning *g = arg;
    struct bytes rest = bytes_str(g->plan->key.gateways);

    for (struct bytes listed; bytes_split(&rest, ',', &listed);)
        if (bytes_eq(listed, entry))
            return 0;
    return add_entry(entry, g);
}

int dial_plan_new(const struct dial_settings *settings, struct dial_plan **out, char error[DIAL_ERROR_MAX])
{
    struct planning g = {.plan = calloc(1, sizeof *g.plan), .error = error};

    snprintf(error, DIAL_ERROR_MAX, "%s", dfs_err_text(DFS_ENOMEM));
    if (g.plan == NULL)
        return DFS_ENOMEM;
    int rc = settings->key_file[0] != '\0' ? load_key(settings, g.plan, error) : 0;
    const char *given = settings->gateways[0] != '\0' ? settings->gateways : DEFAULT_HOST DEFAULT_PORT;

    if (rc == 0)
        rc = addr_list_each(bytes_str(g.plan->known != NULL ? g.plan->key.gateways : given), add_entry, &g);
    if (rc == 0 && g.plan->known != NULL)
        rc = addr_list_each(bytes_str(settings->learned), add_unless_listed, &g);
    if (rc == 0 && g.entries == 0)
        rc = reject_entry(&g, bytes_str(given));
    if (rc == 0 && settings->tls_dir[0] != '\0')
        rc = load_certificates(settings->tls_dir, g.plan, error);
    if (rc != 0) {
        dial_plan_free(g.plan);
        return rc;
    }
    g.plan->has_several = g.entries > 1;
    *out = g.plan;
    return 0;
}

uint32_t dial_plan_first(const struct dial_plan *p, const char *disk)
{
    if (p->known == NULL || p->count == 0)
        return 0;
    uint32_t first = crc32c(0, disk, strlen(disk)) % p->count;

    for (uint32_t i = first; i < first + p->count; i++)
        if (own_address_is_local((const union addr_socket *)&p->targets[i % p->count].address))
            return i % p->count;
    return first;
}

void dial_plan_free(struct dial_plan *p)
{
    if (p == NULL)
        return;
    known_gateways_free(p->known);
    tls_context_put(p->tls);
    free(p);
}

/* ---- ending ---- */

static void release(struct dial *d)
{
    loop_timer_cancel(&d->timer);
    text_release(&d->output.text);
    tls_context_put(d->tls);
    d->tls = NULL;
}

void dial_cancel(struct dial *d)
{
    release(d);
    sock_close(&d->sock, false);
}

/* Returns false, as do the steps below once the dial is over. */
__attribute__((format(printf, 3, 4))) static bool fail(struct dial *d, enum dial_result result, const char *fmt, ...)
{
    int n = snprintf(d->error, sizeof d->error, "%s: ", d->target.text);
    va_list args;

    va_start(args, fmt);
    vsnprintf(d->error + n, sizeof d->error - (size_t)n, fmt, args);
    va_end(args);
    dial_cancel(d);
    d->done(d, result);
    return false;
}

/* error: an errno, or 0 for the end of the stream. */
static bool fail_to_transfer(struct dial *d, int error)
{
    if (d->sock.layer != NULL && error == EPROTO && d->key.identity[0] != '\0')
        return fail(d, DIAL_REJECTED,
                    "the key %s was removed, is damaged or belongs to another cluster; replace its file with one from "
                    "`dfs nbd key new`",
                    d->key.identity);
    if (d->sock.layer != NULL && error == EPROTO)
        return fail(d, DIAL_REJECTED, "TLS has failed (%s); -tls needs a certificate from the gateway's CA",
                    d->tls->failure != NULL ? d->tls->failure : strerror(error));
    if (error == 0 && !d->has_greeting)
        return fail(d, DIAL_UNREACHABLE, "it has closed the connection; its -whiteList may lack this host");
    return fail(d, DIAL_UNREACHABLE, "%s", error != 0 ? strerror(error) : "it has closed the connection");
}

static bool succeed(struct dial *d)
{
    release(d);
    if (d->disk == NULL)
        sock_close(&d->sock, false);
    d->done(d, DIAL_DONE);
    return false;
}

/* ---- the handshake ---- */

static bool handle_rejection(struct dial *d)
{
    char text[DIAL_ERROR_MAX / 2 + 64];

    label_text(bytes_of(d->input, d->reply.length), text, sizeof text);
    if (d->option == NBD_OPT_DFS_KEY)
        return fail(d, DIAL_REJECTED, "the gateway runs a version without keys; upgrade it");
    if (d->reply.type == NBD_REP_ERR_TLS_REQD)
        return fail(d, DIAL_REJECTED,
                    "the gateway requires TLS; give -keyFile a key from `dfs nbd key new`, or if it admits certificates, give -tls "
                    "a directory with this host's");
    if (d->option == NBD_OPT_DFS_CLIENT && d->reply.type == NBD_REP_ERR_UNSUP)
        return fail(d, DIAL_REJECTED, "the gateway runs a version without `dfs nbd attach`; upgrade it");
    if (d->option == NBD_OPT_GO && d->reply.type == NBD_REP_ERR_DFS_DETACHED && d->client.is_reconnect)
        return fail(d, DIAL_DETACHED, "%s", text);
    if (d->reply.type == NBD_REP_ERR_SHUTDOWN)
        return fail(d, DIAL_NOT_YET, "%s", text);
    return fail(d, d->reply.type == NBD_REP_ERR_UNKNOWN ? DIAL_NO_DISK : DIAL_REJECTED, "%s", text);
}

static bool send_next_option(struct dial *d)
{
    if ((d->option == 0 && d->tls != NULL) || d->option == NBD_OPT_DFS_KEY) {
        d->option = d->option == 0 && d->key.identity[0] != '\0' ? NBD_OPT_DFS_KEY : NBD_OPT_STARTTLS;
        nbd_put_empty_option(&d->output.text, d->option);
    } else if (d->option != NBD_OPT_DFS_CLIENT) {
        d->option = NBD_OPT_DFS_CLIENT;
        nbd_put_client(&d->output.text, &d->client);
    } else {
        d->option = NBD_OPT_GO;
        nbd_put_go(&d->output.text, d->disk, d->was_stalled);
    }
    return true;
}

static bool handle_reply(struct dial *d)
{
    d->has_header = false;
    if (d->reply.type == NBD_REP_INFO) {
        nbd_info_parse(bytes_of(d->input, d->reply.length), &d->session);
        return true;
    }
    if (d->reply.type == NBD_REP_DFS_GATEWAYS) {
        if (tls_psk_identity(&d->sock) != NULL)
            nbd_gateways_parse(bytes_of(d->input, d->reply.length), d->gateways);
        return true;
    }
    if (d->reply.type != NBD_REP_ACK)
        return handle_rejection(d);
    if (d->option == NBD_OPT_GO)
        return d->session.size_bytes != 0 ? succeed(d) : fail(d, DIAL_REJECTED, "the gateway has sent no size");
    if (d->option == NBD_OPT_STARTTLS) {
        sock_wait_recv(&d->sock, false);
        sock_wait_send(&d->sock, false);
        if (!(d->key.identity[0] != '\0' ? tls_connect_psk(&d->sock, d->tls, &d->key)
                                         : tls_connect_foreign(&d->sock, d->tls, d->target.host)))
            return fail_to_transfer(d, ENOMEM);
    }
    return send_next_option(d);
}

static bool handle_input(struct dial *d)
{
    if (d->has_header)
        return handle_reply(d);
    if (d->has_greeting) {
        d->has_header = nbd_option_reply_parse(d->input, &d->reply) && d->reply.option == d->option;
        if (!d->has_header)
            return fail(d, DIAL_UNREACHABLE, "its reply is malformed");
        return d->reply.length != 0 || handle_reply(d);
    }
    if (!nbd_greeting_parse(d->input))
        return fail(d, DIAL_UNREACHABLE, "it does not speak NBD");
    if (d->disk == NULL)
        return succeed(d);
    d->has_greeting = true;
    loop_timer_cancel(&d->timer);
    nbd_put_client_flags(&d->output.text);
    return send_next_option(d);
}

/* It takes no byte beyond the message, because TLS or the transmission may follow. */
static bool receive(struct dial *d)
{
    uint32_t wanted = d->has_header ? d->reply.length : d->has_greeting ? NBD_OPTION_REPLY_BYTES : NBD_GREETING_BYTES;
    ssize_t got = sock_recv(&d->sock, d->input + d->received_bytes, wanted - d->received_bytes);

    if (got == 0 || (got == -1 && errno != EAGAIN))
        return fail_to_transfer(d, got == 0 ? 0 : errno);
    if (got == -1 || (d->received_bytes += (uint32_t)got) < wanted)
        return true;
    d->received_bytes = 0;
    return handle_input(d);
}

static void on_socket(evutil_socket_t, short, void *arg)
{
    struct dial *d = arg;

    if (d->output.text.len == 0 && !receive(d))
        return;
    if (!nbd_output_send(&d->output, &d->sock))
        fail_to_transfer(d, errno);
    else if (!sock_wait_send(&d->sock, d->output.text.len != 0) || !sock_wait_recv(&d->sock, d->output.text.len == 0))
        fail_to_transfer(d, ENOMEM);
}

/* Without a socket, connect() has failed at once. */
static void on_timer(void *arg)
{
    struct dial *d = arg;

    if (d->sock.fd != -1)
        fail(d, DIAL_UNREACHABLE, "it does not respond");
    else
        fail_to_transfer(d, d->connect_error);
}

void dial_init(struct dial *d, struct loop *loop, void (*done)(struct dial *d, enum dial_result result))
{
    *d = (struct dial){.done = done, .loop = loop, .sock.fd = -1};
    loop_timer_init(&d->timer, loop, on_timer, d);
}

void dial_start(struct dial *d, const struct dial_plan *plan, uint32_t target, const char *disk, const struct nbd_client *client)
{
    dial_cancel(d);
    d->target = plan->targets[target];
    d->disk = disk;
    d->client = client != NULL ? *client : (struct nbd_client){0};
    d->has_greeting = d->has_header = false;
    d->session = (struct nbd_session){0};
    d->gateways[0] = '\0';
    if (plan->key.id != 0) {
        snprintf(d->key.identity, sizeof d->key.identity, DISK_KEY_ID_FORMAT, plan->key.id);
        memcpy(d->key.secret, plan->key.secret, sizeof d->key.secret);
    }
    d->output.sent_bytes = d->received_bytes = d->option = 0;
    if (plan->tls != NULL && d->target.host[0] != '\0') { /* a gateway has no TLS on its Unix socket */
        d->tls = plan->tls;
        d->tls->users++;
    }
    int fd = sock_connect((const struct sockaddr *)&d->target.address, d->target.address_bytes);

    d->connect_error = errno;
    loop_timer_set(&d->timer, fd == -1 ? 0 : GREETING_MS);
    if (fd == -1)
        return;
    sock_keep_alive(fd, SILENT_S);
    sock_init(&d->sock, loop_base(d->loop), fd, on_socket, on_socket, d);
    sock_set_ack_timeout(&d->sock, 1000 * SILENT_S);
    if (d->target.host[0] == '\0')
        sock_set_send_buffer(fd, NBD_LOCAL_SEND_BUFFER_BYTES);
    sock_wait_recv(&d->sock, true); /* if this fails, the timer ends the dial */
}

bool dial_is_running(const struct dial *d)
{
    return d->sock.fd != -1 || loop_timer_pending(&d->timer);
}
