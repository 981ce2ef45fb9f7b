#include "gateway/core/gateway_core.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <sys/resource.h>

#include "gateway/core/result_reporter.h"
#include "gateway/journal/holder_id.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/client/master_lists.h"
#include "net/health/file_error.h"
#include "net/health/request_results.h"
#include "net/http/http_local.h"
#include "net/http/http_server.h"
#include "net/http/http_workers.h"
#include "net/listener.h"
#include "net/local_store.h"
#include "net/sys/cgroup.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "net/sys/process.h"
#include "net/tls/self_connections.h"
#include "net/tls/setup.h"

#define REQUEST_TIMEOUT_MS 10000u
#define METRICS_CONNECTIONS 64u
#define RESOLVE_RETRY_MS 1000u
#define AWAIT_POLL_MS           5u
#define RESOLVE_LOG_INTERVAL_MS 30000u
/* Each loop keeps connections of its own, and `dfs server` has both of their ends.  With one loop it can need the whole reserve. */
#define RESERVED_FILES          1024u
#define FILES_PER_LOOP          128u

/* ---- the masters ---- */

static int add_if_resolvable(struct bytes entry, void *arg)
{
    struct gateway_core *core = arg;
    struct addr a;

    core->listed_masters++;
    if (addr_parse(entry, &a) == 0 && addr_look_up(&a) == 0) {
        text_printf(&core->masters, "%.*s,", (int)entry.n, entry.p);
        core->resolved_masters++;
    }
    return 0;
}

/* Without a cluster key, masters that have an admin port serve the registers only there. */
static void use_own_admin_port(struct gateway_core *core)
{
    const struct gateway_options *o = core->options;
    struct addr admin;

    if (o->admin_address == NULL || addr_parse(bytes_str(o->admin_address), &admin) != 0 || addr_look_up(&admin) != 0)
        return;
    snprintf(admin.name, sizeof admin.name, "%s", o->admin_name);
    admin.role = ADDR_OF_MASTER;
    master_client_set_admin_port(core->objects.masters, &admin);
}

/* The name of a master that is down may not resolve, so a majority is enough.  This blocks, but no journal is open yet. */
static void open_client(void *arg)
{
    static struct log_gate gate;
    struct gateway_core *core = arg;
    char current[MASTER_LIST_MAX];
    const char *listed = master_list_current(core->options->masters, current);
    struct local_store *store = local_store_get();
    struct http_client_options http;
    char error[OBJECT_ERROR_MAX] = "most of their names do not resolve";
    uint64_t more;

    if (core->awaited_clients != 0) {
        loop_timer_set(&core->resolve, AWAIT_POLL_MS);
        return;
    }
    text_release(&core->masters);
    core->listed_masters = core->resolved_masters = 0;
    addr_list_each(bytes_str(listed), add_if_resolvable, core);
    http_client_options_init(&http);
    http.max_per_address = core->kind->connections_per_server;
    if (2 * core->resolved_masters > core->listed_masters && !core->masters.failed &&
        object_client_open(&core->objects, core->masters.data, false, &http, error) == 0) {
        master_client_set_given(core->objects.masters, core->options->masters);
        http_client_set_workers(core->objects.http, core->workers);
        if (store != NULL)
            http_client_set_local(core->objects.http, store->attach(store));
        use_own_admin_port(core);
        master_client_set_polling(core->objects.masters);
        if (core->awaited_by != NULL)
            core->awaited_by->awaited_clients--;
        if (core->resolved_masters < core->listed_masters)
            log_warning("some of the masters %s do not resolve; the gateway uses them only after a restart", listed);
        return;
    }
    if (log_every(&gate, RESOLVE_LOG_INTERVAL_MS, &more))
        log_warning("the %s gateway waits for the masters %s: %s", core->kind->name, listed, error);
    loop_timer_set(&core->resolve, RESOLVE_RETRY_MS);
}

void gateway_core_open_before(struct gateway_core *core, struct gateway_core *first)
{
    core->awaited_by = first;
    first->awaited_clients++;
}

/* ---- the metrics port ---- */

static void serve_metrics(struct http_req *r)
{
    struct gateway_core *core = r->server_arg;
    struct client_load *load = &core->load;
    struct text_buffer text = {0};

    if (!bytes_eq(r->head.path, BYTES_LIT("/metrics"))) {
        http_reply_text(r, 404, "404 page not found\n");
        return;
    }
    core->kind->write_metrics(core, &text);
    client_load_metrics(&load, 1, &text);
    tls_metrics(&text);
    http_reply_begin(r, text.failed ? 500 : 200);
    http_reply_header(r, "Content-Type", BYTES_LIT("text/plain; version=0.0.4"));
    http_reply_bytes(r, bytes_of(text.data, text.failed ? 0 : text.len));
    text_release(&text);
}

static int skip_body(struct http_req *, struct bytes in, size_t *taken)
{
    *taken = in.n;
    return 0;
}

static void do_nothing(struct http_req *)
{
}

/* As in the other daemons, the metrics port is not worth failing the start. */
static void listen_for_metrics(struct gateway_core *core)
{
    static const struct http_handler handler = {serve_metrics, skip_body, do_nothing, do_nothing};
    struct http_server_options h;

    if (core->options->metrics_port == 0)
        return;
    http_server_options_init(&h);
    h.accept_loop = core->loop;
    h.loops = &core->loop;
    h.loop_count = 1;
    h.host = core->options->metrics_ip;
    h.port = core->options->metrics_port;
    h.max_connections = METRICS_CONNECTIONS;
    h.server_header = core->kind->server_header;
    h.handler = &handler;
    h.arg = core;
    int rc = http_server_new(&h, &core->metrics_port);
    if (rc != 0)
        log_error("cannot listen at %s:%u (the %s gateway's -metricsPort): %s; continuing without it", h.host, h.port,
                  core->kind->name, listener_error_text(rc));
}

/* ---- starting and stopping ---- */

static int lock_directory(struct gateway_core *core)
{
    const char *dir = core->options->dir, *name = core->kind->name;
    char path[PATH_MAX];
    int rc = (size_t)snprintf(path, sizeof path, "%s/%s", dir, core->kind->lock_file) < sizeof path ? disk_mkdir(dir) : DFS_ETOOBIG;

    if (rc == 0)
        rc = holder_id_lock(path, &core->lock_fd, &core->journals.holder);
    if (rc == 0 && (size_t)snprintf(path, sizeof path, "%s/..", dir) < sizeof path)
        (void)disk_sync_folder(path); /* a new directory must survive a power cut, because it may get the only admin key */
    if (rc == DFS_EBUSY)
        log_error("another %s gateway uses the directory '%s': give each gateway its own -dir", name, dir);
    else if (rc != 0)
        log_error("cannot use '%s' as the %s gateway's directory: %s", dir, name,
                  rc == DFS_ETOOBIG ? "name too long" : phrase_file_errno(dir, path, errno).text);
    return rc;
}

static int create_loop(struct gateway_core *core, const char *name)
{
    int rc = loop_new(name, &core->loop);

    if (rc != 0)
        return rc;
    core->objects = (struct object_client){.loop = core->loop, .timeout_ms = REQUEST_TIMEOUT_MS, .retries = 1};
    core->journals.objects = &core->objects;
    core->journals.runs_plans = true;
    loop_timer_init(&core->resolve, core->loop, open_client, core);
    loop_timer_set(&core->resolve, 0);
    return 0;
}

uint32_t gateway_core_loop_count(const struct gateway_kind *kind, uint32_t option)
{
    uint64_t files = process_limit(RLIMIT_NOFILE);
    uint32_t wanted = option != 0 ? option : cgroup_default_loops();
    uint32_t count = (uint32_t)min_u64(wanted, max_u64((files - min_u64(files, RESERVED_FILES)) / FILES_PER_LOOP, 1));

    if (count < wanted)
        log_warning("the %s gateway runs %u of its %u loops, because the limit of open files is %llu", kind->name, count, wanted,
                    (unsigned long long)files);
    return count;
}

int gateway_core_init(struct gateway_core *core, const struct gateway_kind *kind, const struct gateway_options *o)
{
    *core = (struct gateway_core){.kind = kind, .options = o, .lock_fd = -1, .journals.lease_ms = o->lease_ms};
    int rc = lock_directory(core);
    if (rc == 0)
        rc = create_loop(core, kind->thread_name);
    if (rc != 0) {
        disk_close(&core->lock_fd);
        return rc;
    }
    rc = request_results_new(&core->results);
    if (rc == 0)
        rc = client_load_init(&core->load);
    if (rc == 0)
        rc = result_reporter_new(core, &core->reporter);
    if (rc != 0)
        gateway_core_release(core);
    return rc;
}

int gateway_core_init_further(struct gateway_core *core, const struct gateway_core *first, uint32_t index)
{
    char name[LOOP_NAME_BYTES];

    *core = (struct gateway_core){.kind = first->kind, .options = first->options, .lock_fd = -1, .journals = first->journals};
    core->workers = first->workers;
    snprintf(name, sizeof name, "%.11s-%u", first->kind->thread_name, index % 100);
    return create_loop(core, name);
}

int gateway_core_start(struct gateway_core *core)
{
    self_connections_enable();
    listen_for_metrics(core);
    return loop_start(core->loop);
}

static void on_stop(struct loop_msg *msg)
{
    struct gateway_core *core = CONTAINER_OF(msg, struct gateway_core, stop);

    loop_timer_cancel(&core->resolve);
    core->kind->stop(core);
}

void gateway_core_stop(struct gateway_core *core, struct loop *loop, struct loop_msg *stopped)
{
    core->owner_loop = loop;
    core->stopped = stopped;
    core->stop.run = on_stop;
    loop_post(core->loop, &core->stop);
}

void gateway_core_stopped(struct gateway_core *core)
{
    loop_post(core->owner_loop, core->stopped);
}

void gateway_core_join(struct gateway_core *core)
{
    loop_stop(core->loop);
    loop_join(core->loop);
    http_server_free(core->metrics_port);
    core->metrics_port = NULL;
}

void gateway_core_release(struct gateway_core *core)
{
    result_reporter_free(core->reporter);
    object_client_close(&core->objects);
    text_release(&core->masters);
    loop_timer_release(&core->resolve);
    loop_free(core->loop);
    client_load_release(&core->load);
    request_results_free(core->results);
    disk_close(&core->lock_fd);
}
