/* Creates the parts of the gateway, connects them, and stops them in order. */
#include "gateway/s3/s3_server.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "gateway/core/gateway_core.h"
#include "gateway/s3/admin_key.h"
#include "gateway/s3/auth/auth.h"
#include "gateway/s3/auth/issuers.h"
#include "gateway/s3/base/call.h"
#include "gateway/s3/base/catalog.h"
#include "gateway/s3/data/data.h"
#include "gateway/s3/dispatch.h"
#include "gateway/s3/health.h"
#include "gateway/s3/load/turns.h"
#include "gateway/s3/provision/provisioner.h"
#include "gateway/s3/s3_metrics.h"
#include "gateway/s3/store/store.h"
#include "gateway/throttles.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/injected.h"
#include "net/health/process_metrics.h"
#include "net/listener.h"
#include "net/marker_files.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/loop_signal.h"
#include "net/sys/process.h"
#include "net/version.h"

#define SERVER_HEADER "dfs S3 " DFS_VERSION
#define FILES_PER_CONNECTION 4u      /* the client's socket, two to volume servers, and a share for everything else */
#define CONNECTIONS_PER_SERVER 4096u /* a paused download keeps one, and the journals must still find a free one */
#define PUBLISH_INTERVAL_MS 1000u
#define STOP_POLL_MS 10u
#define RELEASE_TIMEOUT_MS 3000u /* for each of the last two phases, which cannot complete during an outage */

/* A gateway that stops goes through these in order.  Each phase needs the parts that the later ones stop. */
enum phase { SERVING, DRAINING, RETURNING_GRANTS, RELEASING_PARTITIONS, STOPPED };

/* A loop that serves requests: one of the further loops, or else the main one. */
struct request_loop {
    struct s3_server *server;
    struct s3_gateway *gateway;
    struct loop_signal open, drain, return_grants;
};

struct s3_server {
    struct gateway_core core;
    const struct s3_server_options *options;
    struct s3_gateway gateway;    /* of the main loop */
    struct gateway_core *further; /* one for each request loop, if there are several */
    uint32_t further_count;
    struct request_loop request_loops[S3_LOOPS_MAX];
    struct loop *http_loops[S3_LOOPS_MAX];
    struct admin_key *admin_key;
    struct provisioner *provisioner;
    struct http_server *http;
    struct loop_timer publish;

    enum phase phase;
    _Atomic uint32_t draining_loops, loops_without_grants;
    bool has_released_partitions;
    uint64_t phase_deadline_ms;
    struct loop_timer stop_poll;
};

/* ---- metrics ---- */

static void publish_gauges(void *arg)
{
    struct s3_server *s = arg;
    struct s3_gauges gauges = {.is_ready = s3_is_ready(s->gateway.health), .partitions = partitions_view(s->gateway.partitions)};

    http_server_stats(s->http, &gauges.http);
    s3_metrics_publish(s->gateway.metrics, &gauges);
    loop_timer_set(&s->publish, PUBLISH_INTERVAL_MS);
}

bool s3_server_is_ready(struct s3_server *s)
{
    return s3_is_ready(s->gateway.health);
}

void s3_server_metrics(struct s3_server *s, struct text_buffer *out)
{
    s3_metrics_write(s->gateway.metrics, out);
}

struct client_load *s3_server_load(struct s3_server *s)
{
    return &s->core.load;
}

static void list_failing_peers(struct gateway_core *core, struct failing_peers *out)
{
    partitions_failing_peers(CONTAINER_OF(core, struct s3_server, core)->gateway.partitions, out);
}

static void write_metrics(struct gateway_core *core, struct text_buffer *out)
{
    struct s3_server *s = CONTAINER_OF(core, struct s3_server, core);

    publish_gauges(s);
    s3_server_metrics(s, out);
    process_metrics(out);
}

/* ---- stopping ---- */

static void set_flag(void *flag)
{
    *(bool *)flag = true;
}

/* The sockets that were on their way to this loop have arrived before, and are counted. */
static void on_drain(void *arg)
{
    struct request_loop *l = arg;

    l->server->draining_loops++;
}

static void on_grants_returned(void *arg)
{
    struct request_loop *l = arg;

    l->server->loops_without_grants++;
}

static void return_grants(void *arg)
{
    struct request_loop *l = arg;

    s3_data_stop(l->gateway->data, on_grants_returned, l);
}

static bool is_phase_complete(const struct s3_server *s)
{
    if (s->phase == DRAINING)
        return s->draining_loops == s->gateway.loop_count && http_server_connections(s->http) == 0;
    return s->phase == RETURNING_GRANTS ? s->loops_without_grants == s->gateway.loop_count : s->has_released_partitions;
}

static void begin_next_phase(struct s3_server *s)
{
    s->phase++;
    s->phase_deadline_ms = loop_now_ms(s->core.loop) + RELEASE_TIMEOUT_MS;
    for (uint32_t i = 0; s->phase == RETURNING_GRANTS && i < s->gateway.loop_count; i++)
        loop_signal_raise(&s->request_loops[i].return_grants);
    if (s->phase == RELEASING_PARTITIONS)
        partitions_stop(s->gateway.partitions, set_flag, &s->has_released_partitions);
}

static void on_stop_poll(void *arg)
{
    struct s3_server *s = arg;

    if (is_phase_complete(s) || loop_now_ms(s->core.loop) >= s->phase_deadline_ms) {
        if (s->phase == DRAINING && http_server_connections(s->http) != 0)
            log_warning("-stopTimeout has passed: interrupting %u S3 connections", http_server_connections(s->http));
        begin_next_phase(s);
    }
    if (s->phase == STOPPED)
        gateway_core_stopped(&s->core);
    else
        loop_timer_set(&s->stop_poll, STOP_POLL_MS);
}

static void on_stop(struct gateway_core *core)
{
    struct s3_server *s = CONTAINER_OF(core, struct s3_server, core);

    s->phase = DRAINING;
    s->phase_deadline_ms = loop_now_ms(core->loop) + UINT64_C(1000) * core->options->stop_timeout_s;
    s3_health_stop(s->gateway.health);
    http_server_drain(s->http);
    for (uint32_t i = 0; i < s->gateway.loop_count; i++)
        loop_signal_raise(&s->request_loops[i].drain);
    loop_timer_set(&s->stop_poll, 0);
}

void s3_server_stop(struct s3_server *s, struct loop *loop, struct loop_msg *stopped)
{
    gateway_core_stop(&s->core, loop, stopped);
}

/* ---- starting ---- */

static void on_admin_key(void *arg)
{
    struct s3_server *s = arg;

    provisioner_start(s->provisioner);
}

static void open_catalog(void *arg)
{
    struct request_loop *l = arg;

    s3_catalog_open(l->gateway->catalog);
}

static void on_provisioned(void *arg)
{
    struct s3_server *s = arg;

    for (uint32_t i = 0; i < s->gateway.loop_count; i++)
        loop_signal_raise(&s->request_loops[i].open);
    if (s->phase == SERVING)
        s3_health_start(s->gateway.health);
    publish_gauges(s);
}

static void set_endpoint(struct s3_server *s)
{
    const struct s3_server_options *o = s->options;
    const char *scheme = o->cert_file[0] != '\0' ? "https" : "http";
    char address[ADDR_TEXT_MAX];

    s->gateway.port = o->port;
    addr_join(bytes_str(o->ip), o->port, address);
    snprintf(s->gateway.endpoint, sizeof s->gateway.endpoint, "%s://%s", scheme, address);
    addr_join(bytes_str(addr_text_is_any(o->ip_bind) ? o->ip : o->ip_bind), o->port, address);
    snprintf(s->gateway.url, sizeof s->gateway.url, "%s://%s", scheme, address);
}

static int create_partitions(struct s3_server *s)
{
    const struct s3_server_options *o = s->options;
    const struct partitions_options partitions = {
        .client = &s->core.journals,
        .name = "s3",
        .count = o->partitions,
        .service = &s3_store_service,
        .arg = &s->gateway,
        .peer_host = o->peer_host,
        .peer_port = o->peer_port,
        .cache_bytes = o->cache_bytes,
        .holder_site = o->core.holder_site,
        .revision = S3_REVISION,
    };

    addr_join(bytes_str(o->ip), o->peer_port, s->core.journals.address);
    return partitions_new(&partitions, &s->gateway.partitions);
}

/* Clients must not take the descriptors that the journals need, nor those of the volume server in the same process. */
static uint32_t connection_limit(const struct s3_server_options *o)
{
    uint64_t files = process_limit(RLIMIT_NOFILE);
    uint32_t limit = (uint32_t)min_u64(o->max_connections, files / FILES_PER_CONNECTION);

    if (limit < o->max_connections)
        log_info("the S3 gateway accepts up to %u connections, because the limit of open files is %llu", limit,
                 (unsigned long long)files);
    return limit;
}

static int listen_for_clients(struct s3_server *s)
{
    const struct s3_server_options *o = s->options;
    struct http_server_options h;

    http_server_options_init(&h);
    h.accept_loop = s->core.loop;
    h.loops = s->http_loops;
    h.loop_count = s->gateway.loop_count;
    h.host = o->ip_bind;
    h.port = o->port;
    h.tls = TLS_S3;
    h.unpaced_local = true;
    h.arg = &s->gateway;
    h.server_header = SERVER_HEADER;
    h.max_connections = connection_limit(o);
    throttles_set_seats(s->gateway.throttles, h.max_connections / 2);
    h.connections_per_ip = 0; /* behind a load balancer, all clients have one address */
    h.idle_timeout_ms = h.body_timeout_ms = 1000 * o->idle_timeout_s;
    h.unauthorized_bytes_max = o->service.request_bytes / 2 / h.loop_count;
    h.unsent_bytes_max = o->service.request_bytes / 4 / h.loop_count;
    s3_dispatch_configure(&h);
    int rc = http_server_new(&h, &s->http);
    if (rc != 0)
        log_error("cannot listen for S3 clients at %s:%u (-port, or -s3.port in `dfs server`): %s", h.host, h.port,
                  listener_error_text(rc));
    return rc;
}

static int create_further_loops(struct s3_server *s, uint32_t count)
{
    s->further = calloc(count, sizeof *s->further);
    s->gateway.per_loop = calloc(count, sizeof *s->gateway.per_loop);
    if (s->further == NULL || s->gateway.per_loop == NULL)
        return DFS_ENOMEM;
    for (; s->further_count < count; s->further_count++) {
        struct gateway_core *core = &s->further[s->further_count];
        int rc = gateway_core_init_further(core, &s->core, s->further_count);

        if (rc != 0)
            return rc;
        gateway_core_open_before(core, &s->core);
        loop_set_index(core->loop, (int)s->further_count);
    }
    return 0;
}

/* Gives each request loop a gateway, which has only the parts that all share. */
static int create_loops(struct s3_server *s)
{
    struct s3_gateway *main = &s->gateway;
    int rc = main->loop_count > 1 ? create_further_loops(s, main->loop_count) : 0;

    if (rc != 0) {
        log_error("cannot create %u loops for the S3 gateway: %s", main->loop_count, dfs_err_text(rc));
        return rc;
    }
    for (uint32_t i = 0; i < main->loop_count; i++) {
        struct request_loop *l = &s->request_loops[i];
        struct s3_gateway *g = main->per_loop != NULL ? &main->per_loop[i] : main;

        if (g != main) {
            *g = *main;
            g->main = main;
            g->per_loop = NULL;
            g->loop = s->further[i].loop;
            g->objects = &s->further[i].objects;
            g->journals = &s->further[i].journals;
        }
        *l = (struct request_loop){.server = s, .gateway = g};
        loop_signal_init(&l->open, g->loop, open_catalog, l);
        loop_signal_init(&l->drain, g->loop, on_drain, l);
        loop_signal_init(&l->return_grants, g->loop, return_grants, l);
        s->http_loops[i] = g->loop;
    }
    return 0;
}

/* What every loop has. */
static int create_loop_parts(struct s3_gateway *g)
{
    const struct s3_gateway *main = g->main;
    int rc = main != NULL ? partitions_new_proxy(main->partitions, g->loop, &g->partitions) : 0;

    if (rc == 0)
        rc = s3_catalog_new(g, &g->catalog);
    if (rc == 0)
        rc = s3_cpu_turns_new(g->loop, &g->cpu_turns);
    if (rc == 0)
        rc = s3_auth_new(main != NULL ? main->auth : NULL, &g->auth);
    if (rc == 0)
        rc = s3_issuers_new(g->loop, main != NULL ? main->issuers : NULL, &g->issuers);
    return rc == 0 ? s3_data_new(g, &g->data) : rc;
}

static void free_loop_parts(struct s3_gateway *g)
{
    s3_catalog_free(g->catalog);
    s3_cpu_turns_free(g->cpu_turns);
    s3_auth_free(g->auth);
    s3_issuers_free(g->issuers);
    s3_data_free(g->data);
    partitions_free(g->file_systems);
    partitions_free(g->partitions);
}

static int create_parts(struct s3_server *s)
{
    struct s3_gateway *g = &s->gateway;
    int rc = whitelist_add(&g->proxies, bytes_str(s->options->trusted_proxies), NULL);

    if (rc == 0)
        rc = s3_metrics_new(s->core.results, &g->metrics);
    if (rc == 0)
        rc = throttles_new(&g->throttles);
    if (rc == 0)
        rc = s3_health_new(g, &g->health);
    if (rc == 0)
        rc = create_loops(s);
    if (rc == 0)
        rc = listen_for_clients(s);
    if (rc == 0)
        rc = create_partitions(s);
    if (rc == 0)
        rc = create_loop_parts(g);
    for (uint32_t i = 0; i < s->further_count && rc == 0; i++)
        rc = create_loop_parts(&g->per_loop[i]);
    if (rc == 0)
        rc = provisioner_new(g, &s->options->declared, on_provisioned, s, &s->provisioner);
    return rc == 0 ? admin_key_new(g, s->options, on_admin_key, s, &s->admin_key) : rc;
}

int s3_server_new(const struct s3_server_options *o, struct s3_server **out)
{
    static const struct gateway_kind kind = {
        "S3", "dfs-s3", S3_LOCK_NAME, SERVER_HEADER, CONNECTIONS_PER_SERVER, write_metrics, on_stop, INTERFACE_S3,
        list_failing_peers,
    };
    const char *sleep_ms = INJECTED_SETTING("DFS_TEST_S3_SLEEP_MS");
    struct s3_server *s = calloc(1, sizeof *s);
    int rc = s != NULL ? gateway_core_init(&s->core, &kind, &o->core) : DFS_ENOMEM;

    if (rc != 0) {
        free(s);
        return rc;
    }
    s->options = o;
    s->gateway = (struct s3_gateway){.options = &o->service, .loop = s->core.loop, .objects = &s->core.objects};
    s->gateway.results = s->core.results;
    s->gateway.journals = &s->core.journals;
    s->gateway.load = &s->core.load;
    s->gateway.loop_count = gateway_core_loop_count(&kind, o->loops);
    s->gateway.test_sleep_ms = sleep_ms != NULL ? (uint32_t)strtoul(sleep_ms, NULL, 10) : 0;
    set_endpoint(s);
    loop_timer_init(&s->stop_poll, s->core.loop, on_stop_poll, s);
    loop_timer_init(&s->publish, s->core.loop, publish_gauges, s);
    loop_timer_set(&s->publish, PUBLISH_INTERVAL_MS);
    rc = create_parts(s);
    if (rc != 0) {
        s3_server_free(s);
        return rc;
    }
    *out = s;
    return 0;
}

int s3_server_start(struct s3_server *s)
{
    int rc = 0;

    for (uint32_t i = 0; i < s->further_count && rc == 0; i++)
        rc = loop_start(s->further[i].loop);
    return rc == 0 ? gateway_core_start(&s->core) : rc;
}

/* The requests end first, because their cleanups use every other part. */
void s3_server_free(struct s3_server *s)
{
    if (s == NULL)
        return;
    gateway_core_join(&s->core);
    for (uint32_t i = 0; i < s->further_count; i++)
        gateway_core_join(&s->further[i]);
    for (uint32_t i = 0; i < S3_LOOPS_MAX && s->http_loops[i] != NULL; i++) {
        loop_signal_release(&s->request_loops[i].open);
        loop_signal_release(&s->request_loops[i].drain);
        loop_signal_release(&s->request_loops[i].return_grants);
        loop_run_posted(s->http_loops[i]); /* a loop that has ended later may have woken a request here */
    }
    for (uint32_t i = 0; i < S3_LOOPS_MAX && s->http_loops[i] != NULL; i++)
        s3_abort_awaiting(s->request_loops[i].gateway);
    http_server_free(s->http);
    admin_key_free(s->admin_key);
    provisioner_free(s->provisioner);
    s3_health_free(s->gateway.health);
    for (uint32_t i = 0; i < s->further_count; i++)
        free_loop_parts(&s->gateway.per_loop[i]);
    free_loop_parts(&s->gateway);
    for (uint32_t i = 0; i < s->further_count; i++)
        gateway_core_release(&s->further[i]);
    free(s->further);
    free(s->gateway.per_loop);
    throttles_free(s->gateway.throttles);
    s3_metrics_free(s->gateway.metrics);
    whitelist_release(&s->gateway.proxies);
    loop_timer_release(&s->publish);
    loop_timer_release(&s->stop_poll);
    gateway_core_release(&s->core);
    free(s);
}
