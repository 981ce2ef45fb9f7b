/* Creates the parts of the gateway, connects them, admits new connections, and stops the parts in order. */
#include "gateway/nbd/nbd_server.h"

#include <errno.h>
#include <netdb.h>
#include <stdlib.h>

#include "gateway/core/gateway_core.h"
#include "gateway/journal/read_cache.h"
#include "gateway/nbd/announcer.h"
#include "gateway/nbd/client_hints.h"
#include "gateway/nbd/handshake.h"
#include "gateway/nbd/idle_cleaner.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/auth/whitelist.h"
#include "net/listener.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "net/version.h"

#define CONNECTIONS_PER_SERVER 256u
#define KEEP_ALIVE_S 60u /* a client whose host has died must not keep its disk held */
#define LOCAL_SEND_BUFFER_BYTES (1 << 20) /* the default takes a read of 1 MiB in five sends */
#define STOP_POLL_MS 10u

struct nbd_server {
    struct nbd_metrics metrics;
    const struct nbd_options *options;
    struct gateway_core core;

    struct announcer announcer;
    struct exports exports;
    struct trash_sweeper *trash_sweeper;
    struct idle_cleaner *idle_cleaner;
    struct connections connections;
    struct handshakes handshakes;
    struct whitelist allowlist;
    struct listener *tcp, *local;

    struct loop_timer stop_poll;
    uint64_t abort_ms;
};

/* ---- new connections ---- */

static void admit(struct nbd_server *s, int fd, const char *client, bool needs_tls)
{
    if (s->metrics.connections < s->options->max_connections || handshakes_evict(&s->handshakes)) {
        handshake_start(&s->handshakes, fd, client, needs_tls);
        return;
    }
    nbd_metrics_drop(&s->metrics, NBD_DROP_LIMIT, client, "-maxConnections is reached");
    sock_drop(fd);
}

static void on_tcp_client(void *arg, struct loop *loop, int fd, const struct sockaddr_storage *peer)
{
    struct nbd_server *s = arg;
    const struct sockaddr *from = (const struct sockaddr *)peer;
    char client[SOCK_ADDRESS_TEXT_MAX] = "?";

    (void)loop;
    getnameinfo(from, sizeof *peer, client, sizeof client, NULL, 0, NI_NUMERICHOST);
    if (!whitelist_allows(&s->allowlist, from)) {
        nbd_metrics_drop(&s->metrics, NBD_DROP_ALLOWLIST, client, "the address is not in the gateway's -whiteList");
        sock_drop(fd);
        return;
    }
    sock_keep_alive(fd, KEEP_ALIVE_S);
    admit(s, fd, client, s->options->tls_dir[0] != '\0');
}

/* The mode of the socket decides who may connect. */
static void on_local_client(void *arg, struct loop *loop, int fd, const struct sockaddr_storage *peer)
{
    (void)loop;
    (void)peer;
    sock_set_send_buffer(fd, LOCAL_SEND_BUFFER_BYTES);
    admit(arg, fd, "a client of the Unix socket", false);
}

/* ---- stopping ---- */

static void on_stop_poll(void *arg)
{
    struct nbd_server *s = arg;

    if (s->metrics.connections == 0 && s->metrics.exports == 0 && !idle_cleaner_is_busy(s->idle_cleaner) &&
        !trash_sweeper_is_busy(s->trash_sweeper)) {
        gateway_core_stopped(&s->core);
        return;
    }
    if (loop_now_ms(s->core.loop) >= s->abort_ms) {
        s->abort_ms = UINT64_MAX;
        connections_abort(&s->connections);
        exports_abort(&s->exports);
        idle_cleaner_stop(s->idle_cleaner, true);
    }
    loop_timer_set(&s->stop_poll, STOP_POLL_MS);
}

static void close_listeners(struct nbd_server *s)
{
    if (s->local != NULL)
        disk_unlink(s->options->unix_path); /* first, or it might be the socket of a successor */
    listener_free(s->local);
    listener_free(s->tcp);
    s->local = s->tcp = NULL;
}

static void on_stop(struct gateway_core *core)
{
    struct nbd_server *s = CONTAINER_OF(core, struct nbd_server, core);

    s->abort_ms = loop_now_ms(s->core.loop) + UINT64_C(1000) * s->options->core.stop_timeout_s;
    announcer_stop(&s->announcer);
    close_listeners(s);
    handshakes_close(&s->handshakes);
    connections_stop(&s->connections);
    exports_stop(&s->exports);
    idle_cleaner_stop(s->idle_cleaner, false);
    trash_sweeper_stop(s->trash_sweeper);
    on_stop_poll(s);
}

void nbd_server_stop(struct nbd_server *s, struct loop *loop, struct loop_msg *stopped)
{
    gateway_core_stop(&s->core, loop, stopped);
}

/* ---- starting ---- */

static int create_cache(struct nbd_server *s)
{
    const struct nbd_options *o = s->options;
    char error[READ_CACHE_ERROR_MAX];

    if (o->cache_bytes == 0)
        return 0;
    int rc = read_cache_new(s->core.loop, o->core.dir, o->cache_bytes, VDISK_CACHE_ENTRY_BYTES, &s->exports.cache, error);
    if (rc != 0)
        log_error("%s", error);
    s->metrics.cache = s->exports.cache;
    return rc;
}

static int listen_on_tcp(struct nbd_server *s)
{
    struct listener_options l = {
        .accept_loop = s->core.loop, .loops = &s->core.loop, .loop_count = 1, .on_accept = on_tcp_client, .arg = s,
    };
    struct addr a;

    if (s->options->listen[0] == '\0')
        return 0;
    int rc = addr_parse(bytes_str(s->options->listen), &a);
    if (rc == 0)
        rc = whitelist_add(&s->allowlist, bytes_str(s->options->white_list), NULL);
    if (rc == 0) {
        l.host = a.host;
        l.port = a.port;
        rc = listener_new(&l, &s->tcp);
    }
    if (rc != 0)
        log_error("cannot listen for NBD clients at %s: %s", s->options->listen, listener_error_text(rc));
    return rc;
}

static int listen_on_unix_socket(struct nbd_server *s)
{
    const char *path = s->options->unix_path;
    const struct listener_options l = {
        .accept_loop = s->core.loop, .loops = &s->core.loop, .loop_count = 1, .unix_path = path, .on_accept = on_local_client,
        .arg = s,
    };
    int rc = path[0] != '\0' ? listener_new(&l, &s->local) : 0;

    if (rc != 0)
        log_error("cannot listen for NBD clients at '%s': %s", path, strerror(errno));
    return rc;
}

static void write_metrics(struct gateway_core *core, struct text_buffer *out)
{
    nbd_metrics_write(&CONTAINER_OF(core, struct nbd_server, core)->metrics, out);
}

int nbd_server_new(const struct nbd_options *o, struct nbd_server **out)
{
    static const struct gateway_kind kind = {
        "NBD", "dfs-nbd", "nbd.lock", "dfs NBD " DFS_VERSION, CONNECTIONS_PER_SERVER, write_metrics, on_stop,
    };
    struct nbd_server *s = calloc(1, sizeof *s);
    int rc = s != NULL ? gateway_core_init(&s->core, &kind, &o->core) : DFS_ENOMEM;

    if (rc != 0) {
        free(s);
        return rc;
    }
    s->options = o;
    client_hints_address(o, s->core.journals.address);
    announcer_load_name(o->core.dir, s->core.journals.address, &s->core.journals.gateway);
    announcer_start(&s->announcer, &s->core.journals);
    s->exports = (struct exports){.loop = s->core.loop, .client = &s->core.journals, .metrics = &s->metrics};
    connections_init(&s->connections, s->core.loop, &s->metrics, o->buffer_bytes);
    handshakes_init(&s->handshakes, &s->exports, &s->connections);
    whitelist_init(&s->allowlist);
    loop_timer_init(&s->stop_poll, s->core.loop, on_stop_poll, s);

    rc = trash_sweeper_new(&s->core.journals, o->undo_days, &s->trash_sweeper);
    if (rc == 0)
        rc = idle_cleaner_new(&s->exports, s->trash_sweeper, &s->idle_cleaner);
    if (rc == 0)
        rc = create_cache(s);
    if (rc == 0)
        rc = listen_on_tcp(s);
    if (rc == 0)
        rc = listen_on_unix_socket(s);
    if (rc != 0) {
        nbd_server_free(s);
        return rc;
    }
    *out = s;
    return 0;
}

int nbd_server_start(struct nbd_server *s)
{
    client_hints_log(s->options);
    return gateway_core_start(&s->core);
}

void nbd_server_free(struct nbd_server *s)
{
    if (s == NULL)
        return;
    gateway_core_join(&s->core);
    announcer_stop(&s->announcer);
    close_listeners(s);
    connections_release(&s->connections);
    idle_cleaner_free(s->idle_cleaner);
    trash_sweeper_free(s->trash_sweeper);
    exports_release(&s->exports);
    read_cache_free(s->exports.cache);
    whitelist_release(&s->allowlist);
    loop_timer_release(&s->stop_poll);
    gateway_core_release(&s->core);
    free(s);
}
