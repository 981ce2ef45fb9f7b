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
#include "net/http/http_workers.h"
#include "net/listener.h"
#include "net/marker_files.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "net/sys/peer_user.h"
#include "net/version.h"

#define CONNECTIONS_PER_SERVER 256u
#define KEEP_ALIVE_S 60u /* a client whose host has died must not keep its disk held */
#define STOP_POLL_MS 10u

/* What each loop has.  The first also accepts connections, and does all work that belongs to no disk. */
struct nbd_loop {
    struct gateway_core core;
    struct nbd_server *server;
    struct exports exports;
    struct connections connections;
    struct loop_msg stop, abort;
    struct loop_signal keys_changed;
};

struct nbd_server {
    struct nbd_metrics metrics;
    const struct nbd_options *options;
    struct disk_loops disk_loops;
    struct payload_budget budget;
    struct read_cache *cache; /* or NULL */
    struct handshakes handshakes[DISK_LOOPS_MAX];

    struct key_table keys;
    struct announcer announcer;
    struct trash_sweeper *trash_sweeper;
    struct idle_cleaner *idle_cleaner;
    struct whitelist allowlist;
    struct listener *tcp, *local;

    struct loop_timer stop_poll;
    uint64_t abort_ms;

    uint32_t loop_count;
    struct nbd_loop loops[];
};

/* ---- new connections ---- */

static void admit(struct nbd_server *s, int fd, const char *client, enum port_access access, const char *why_needs_key)
{
    if (s->metrics.connections < s->options->max_connections || handshakes_evict(&s->handshakes[0])) {
        handshake_start(&s->handshakes[0], fd, client, access, why_needs_key);
        return;
    }
    nbd_metrics_drop(&s->metrics, NBD_DROP_LIMIT, client, "-maxConnections is reached");
    sock_drop(fd);
}

static enum port_access access_of(const struct nbd_options *o)
{
    if (o->keys_only)
        return ACCESS_KEYS_ONLY;
    return o->tls_dir[0] != '\0' ? ACCESS_TLS : o->offers_keys ? ACCESS_OFFERS_KEYS : ACCESS_OPEN;
}

static bool is_loopback(const struct sockaddr_storage *a)
{
    char text[SOCK_ADDRESS_TEXT_MAX];

    return getnameinfo((const struct sockaddr *)a, sizeof *a, text, sizeof text, NULL, 0, NI_NUMERICHOST) != 0 ||
           addr_text_is_loopback(text);
}

/* NULL, or why a client on loopback needs a key: it is not known to be a user whom the Unix socket admits.  A local client may
 * choose any address of the machine as its own, so both ends count. */
static const char *judge_local_user(int fd, const struct sockaddr_storage *peer)
{
    struct sockaddr_storage own = {0};
    uid_t user;

    if (sock_name(fd, &own) != -1 && !is_loopback(&own) && !is_loopback(peer))
        return NULL;
    if (peer_user_find(&own, peer, &user) != 0)
        return "the gateway cannot find the user of this client on loopback; load the kernel's module tcp_diag, or use -unix or a "
               "key";
    if (!peer_user_is_trusted(user))
        return "on loopback, the gateway admits only root and its own user and group; add the client's user to that group, or give "
               "it a key from `dfs nbd key new`";
    return NULL;
}

static void on_tcp_client(void *arg, struct loop *, int fd, const struct sockaddr_storage *peer)
{
    struct nbd_server *s = arg;
    const struct sockaddr *from = (const struct sockaddr *)peer;
    char client[SOCK_ADDRESS_TEXT_MAX] = "?";

    getnameinfo(from, sizeof *peer, client, sizeof client, NULL, 0, NI_NUMERICHOST);
    if (!whitelist_allows(&s->allowlist, from)) {
        nbd_metrics_drop(&s->metrics, NBD_DROP_ALLOWLIST, client, "the address is not in the gateway's -whiteList");
        sock_drop(fd);
        return;
    }
    sock_keep_alive(fd, KEEP_ALIVE_S);
    enum port_access access = access_of(s->options);

    admit(s, fd, client, access, access == ACCESS_OPEN || access == ACCESS_OFFERS_KEYS ? judge_local_user(fd, peer) : NULL);
}

/* The mode of the socket decides who may connect. */
static void on_local_client(void *arg, struct loop *, int fd, const struct sockaddr_storage *)
{
    sock_set_send_buffer(fd, NBD_LOCAL_SEND_BUFFER_BYTES);
    admit(arg, fd, "a client of the Unix socket", ACCESS_LOCAL, NULL);
}

/* ---- keys ---- */

static void check_keys(void *arg)
{
    struct nbd_loop *l = arg;

    handshakes_check_keys(&l->server->handshakes[l->exports.index]);
    connections_check_keys(&l->connections);
}

static void on_keys_refreshed(struct key_table *t, bool has_changed)
{
    struct nbd_server *s = CONTAINER_OF(t, struct nbd_server, keys);

    for (struct nbd_loop *l = s->loops; has_changed && l < s->loops + s->loop_count; l++)
        loop_signal_raise(&l->keys_changed);
    handshakes_take_keys(&s->handshakes[0]);
}

/* ---- stopping ---- */

static void stop_loop(struct loop_msg *msg)
{
    struct nbd_loop *l = CONTAINER_OF(msg, struct nbd_loop, stop);

    handshakes_close(&l->server->handshakes[l->exports.index]);
    connections_stop(&l->connections);
    exports_stop(&l->exports);
}

static void abort_loop(struct loop_msg *msg)
{
    struct nbd_loop *l = CONTAINER_OF(msg, struct nbd_loop, abort);

    connections_abort(&l->connections);
    exports_abort(&l->exports);
}

/* The connections are counted first, because no export is opened without one. */
static void on_stop_poll(void *arg)
{
    struct nbd_server *s = arg;

    if (s->metrics.connections == 0 && s->metrics.exports == 0 && !idle_cleaner_is_busy(s->idle_cleaner) &&
        !trash_sweeper_is_busy(s->trash_sweeper)) {
        gateway_core_stopped(&s->loops[0].core);
        return;
    }
    if (loop_now_ms(s->loops[0].core.loop) >= s->abort_ms) {
        s->abort_ms = UINT64_MAX;
        for (struct nbd_loop *l = s->loops; l < s->loops + s->loop_count; l++)
            loop_post(l->core.loop, &l->abort);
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
    struct nbd_server *s = CONTAINER_OF(core, struct nbd_loop, core)->server;

    s->abort_ms = loop_now_ms(s->loops[0].core.loop) + UINT64_C(1000) * s->options->core.stop_timeout_s;
    announcer_stop(&s->announcer);
    key_table_stop(&s->keys);
    close_listeners(s);
    stop_loop(&s->loops[0].stop);
    for (struct nbd_loop *l = s->loops + 1; l < s->loops + s->loop_count; l++)
        loop_post(l->core.loop, &l->stop);
    idle_cleaner_stop(s->idle_cleaner, false);
    trash_sweeper_stop(s->trash_sweeper);
    on_stop_poll(s);
}

void nbd_server_stop(struct nbd_server *s, struct loop *loop, struct loop_msg *stopped)
{
    gateway_core_stop(&s->loops[0].core, loop, stopped);
}

/* ---- starting ---- */

static int create_cache(struct nbd_server *s)
{
    const struct nbd_options *o = s->options;
    char error[READ_CACHE_ERROR_MAX];

    if (o->cache_bytes == 0)
        return 0;
    int rc = read_cache_new(o->core.dir, o->cache_bytes, VDISK_CACHE_ENTRY_BYTES, &s->cache, error);
    if (rc != 0)
        log_error("%s", error);
    s->metrics.cache = s->cache;
    return rc;
}

static int start_workers(struct gateway_core *first, uint32_t count)
{
    int rc = http_workers_new("dfs-data", count, CONNECTIONS_PER_SERVER, &first->workers);

    if (rc != 0)
        log_error("cannot start %u threads (the NBD gateway's -loops): %s", count, dfs_err_text(rc));
    return rc;
}

static int listen_on_tcp(struct nbd_server *s)
{
    struct loop **loop = &s->loops[0].core.loop;
    struct listener_options l = {
        .accept_loop = *loop,
        .loops = loop,
        .loop_count = 1,
        .on_accept = on_tcp_client,
        .unpaced_local = true,
        .arg = s,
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
        log_error("cannot listen for NBD clients at %s (-listen, or -nbd.listen in `dfs server`): %s", s->options->listen,
                  listener_error_text(rc));
    return rc;
}

static int listen_on_unix_socket(struct nbd_server *s)
{
    const char *path = s->options->unix_path;
    struct loop **loop = &s->loops[0].core.loop;
    const struct listener_options l = {
        .accept_loop = *loop,
        .loops = loop,
        .loop_count = 1,
        .unix_path = path,
        .on_accept = on_local_client,
        .arg = s,
    };
    int rc = path[0] != '\0' ? listener_new(&l, &s->local) : 0;

    if (rc != 0)
        log_error("cannot listen for NBD clients at '%s': %s", path, strerror(errno));
    return rc;
}

struct client_load *nbd_server_load(struct nbd_server *s)
{
    return &s->loops[0].core.load;
}

static void write_metrics(struct gateway_core *core, struct text_buffer *out)
{
    nbd_metrics_write(&CONTAINER_OF(core, struct nbd_loop, core)->server->metrics, out);
}

/* Its core exists. */
static void init_loop(struct nbd_server *s, struct nbd_loop *l)
{
    l->server = s;
    l->stop.run = stop_loop;
    l->abort.run = abort_loop;
    l->exports = (struct exports){.loop = l->core.loop,
                                  .client = &l->core.journals,
                                  .cache = s->cache,
                                  .metrics = &s->metrics,
                                  .loops = &s->disk_loops,
                                  .shared_disks = s->options->shared_disks,
                                  .index = s->loop_count++};
    connections_init(&l->connections, l->core.loop, &s->metrics, &s->budget);
    handshakes_init(s->handshakes, &l->exports, &l->connections, &s->keys);
    loop_signal_init(&l->keys_changed, l->core.loop, check_keys, l);
}

int nbd_server_new(const struct nbd_options *o, struct nbd_server **out)
{
    static const struct gateway_kind kind = {
        "NBD", "dfs-nbd", NBD_LOCK_NAME, "dfs NBD " DFS_VERSION, CONNECTIONS_PER_SERVER, write_metrics, on_stop, INTERFACE_NBD,
        NULL,
    };
    uint32_t loop_count = gateway_core_loop_count(&kind, o->loops);
    struct nbd_server *s = calloc(1, sizeof *s + loop_count * sizeof *s->loops);
    int rc = s != NULL ? gateway_core_init(&s->loops[0].core, &kind, &o->core) : DFS_ENOMEM;

    if (rc != 0) {
        free(s);
        return rc;
    }
    struct gateway_core *first = &s->loops[0].core;
    char tcp_address[ADDR_TEXT_MAX];

    s->options = o;
    s->metrics.results = first->results;
    s->metrics.load = &first->load;
    client_hints_address(o, first->journals.address);
    announcer_load_name(o->core.dir, first->journals.address, &first->journals.gateway);
    s->keys = (struct key_table){.client = &first->journals, .refreshed = on_keys_refreshed};
    key_table_start(&s->keys);
    client_hints_tcp_address(o, tcp_address);
    announcer_start(&s->announcer, &first->journals, &s->keys, tcp_address);
    disk_loops_init(&s->disk_loops, loop_count);
    payload_budget_init(&s->budget, first->loop, &s->metrics, o->buffer_bytes);
    whitelist_init(&s->allowlist);
    loop_timer_init(&s->stop_poll, first->loop, on_stop_poll, s);

    rc = create_cache(s);
    if (rc == 0)
        rc = start_workers(first, loop_count);
    init_loop(s, &s->loops[0]);
    for (uint32_t i = 1; i < loop_count && rc == 0; i++)
        if ((rc = gateway_core_init_further(&s->loops[i].core, first, i)) == 0)
            init_loop(s, &s->loops[i]);
    if (rc == 0)
        rc = trash_sweeper_new(&first->journals, o->undo_days, &s->trash_sweeper);
    if (rc == 0)
        rc = idle_cleaner_new(&s->loops[0].exports, s->trash_sweeper, &s->idle_cleaner);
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
    int rc = 0;

    client_hints_log(s->options);
    for (uint32_t i = 1; i < s->loop_count && rc == 0; i++)
        rc = loop_start(s->loops[i].core.loop);
    return rc != 0 ? rc : gateway_core_start(&s->loops[0].core);
}

void nbd_server_free(struct nbd_server *s)
{
    if (s == NULL)
        return;
    for (uint32_t i = 0; i < s->loop_count; i++)
        gateway_core_join(&s->loops[i].core);
    http_workers_free(s->loops[0].core.workers);
    announcer_stop(&s->announcer);
    key_table_release(&s->keys);
    close_listeners(s);
    payload_budget_release(&s->budget);
    for (uint32_t i = 0; i < s->loop_count; i++)
        loop_signal_release(&s->loops[i].keys_changed);
    idle_cleaner_free(s->idle_cleaner);
    trash_sweeper_free(s->trash_sweeper);
    read_cache_free(s->cache);
    whitelist_release(&s->allowlist);
    loop_timer_release(&s->stop_poll);
    for (uint32_t i = s->loop_count; i-- > 0;) {
        exports_release(&s->loops[i].exports);
        gateway_core_release(&s->loops[i].core);
    }
    disk_loops_release(&s->disk_loops);
    free(s);
}
