/* Runs the store of file systems on a set of partitions, and publishes its metrics. */
#include "gateway/fs/fs_server.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "gateway/core/gateway_core.h"
#include "gateway/fs/base/buffering.h"
#include "gateway/fs/base/call.h"
#include "gateway/fs/base/reservations.h"
#include "gateway/fs/fs_cleaner.h"
#include "gateway/fs/fs_drainer.h"
#include "gateway/fs/fs_provisioner.h"
#include "gateway/fs/objects/objects.h"
#include "gateway/fs/relay/relay.h"
#include "gateway/fs/store/store.h"
#include "gateway/map/relays/relays.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/health/process_metrics.h"
#include "net/marker_files.h"
#include "net/metrics.h"
#include "net/sys/log.h"
#include "net/version.h"

#define CONNECTIONS_PER_SERVER 256u
#define PUBLISH_INTERVAL_MS    1000u
#define RELEASE_TIMEOUT_MS     3000u /* a release cannot complete during an outage */

struct relay_loop {
    struct gateway_core core;
    struct partitions *partitions;
    struct fs_relay *relay;
};

struct fs_server {
    struct gateway_core core;
    struct fs_store store;
    struct partitions *partitions;
    struct fs_relay *relay;
    struct relay_loop *relay_loops;
    uint32_t relay_loop_count;
    struct fs_cleaner *cleaner;
    struct fs_drainer *drainer;
    struct fs_provisioner *provisioner;
    struct loop_timer publish, release_timeout;
    _Atomic uint32_t gateways, held_partitions;
};

/* ---- metrics ---- */

static void publish_gauges(void *arg)
{
    struct fs_server *s = arg;
    struct partitions_view view = partitions_view(s->partitions);

    s->gateways = view.gateways;
    s->held_partitions = view.held;
    loop_timer_set(&s->publish, PUBLISH_INTERVAL_MS);
}

static void write_relay_metrics(const struct fs_server *s, struct text_buffer *out)
{
    const struct fs_relay_totals *as_holder = fs_relay_totals(s->relay);
    struct fs_relay_totals as_relay = {0};

    for (uint32_t i = 0; i < s->relay_loop_count; i++) {
        const struct fs_relay_totals *totals = fs_relay_totals(s->relay_loops[i].relay);

        as_relay.read_bytes += totals->read_bytes;
        as_relay.written_bytes += totals->written_bytes;
        as_relay.fallbacks += totals->fallbacks;
    }
    struct metric_family bytes = metric_family(out, METRIC_COUNTER, "dfs_fs_relayed_bytes_total",
                                               "Bytes that this gateway has read and written for mounts with a key.");

    metric_put(bytes, LABELS("kind", "read", "role", "holder"), as_holder->read_bytes);
    metric_put(bytes, LABELS("kind", "read", "role", "relay"), as_relay.read_bytes);
    metric_put(bytes, LABELS("kind", "write", "role", "holder"), as_holder->written_bytes);
    metric_put(bytes, LABELS("kind", "write", "role", "relay"), as_relay.written_bytes);
    metric_put_counter(out, "dfs_fs_relay_fallbacks_total", "Reads and writes that came here after a relay had failed.",
                       as_holder->fallbacks + as_relay.fallbacks);
}

static void write_lease_metrics(const struct fs_lease_counts *c, struct text_buffer *out)
{
    struct metric_family recalls =
        metric_family(out, METRIC_COUNTER, "dfs_fs_lease_recalls_total", "Leases and periods of buffering that were recalled.");

    metric_put(recalls, LABELS("kind", "inode"), c->inode_recalls);
    metric_put(recalls, LABELS("kind", "shared"), c->shared_recalls);
    metric_put(recalls, LABELS("kind", "exclusive"), c->exclusive_recalls);
    metric_put(recalls, LABELS("kind", "period"), c->period_recalls);
    struct metric_family timeouts = metric_family(out, METRIC_COUNTER, "dfs_fs_lease_timeouts_total",
                                                  "Recalled leases that ended by time, because their mount did not return them.");

    metric_put(timeouts, LABELS("kind", "inode"), c->inode_timeouts);
    metric_put(timeouts, LABELS("kind", "directory"), c->directory_timeouts);
    struct metric_family lapses = metric_family(out, METRIC_COUNTER, "dfs_fs_lapsed_periods_total",
                                                "Times that other hosts stopped waiting for the buffered changes of a mount.");

    metric_put(lapses, LABELS("reason", "silent"), c->silent_lapses);
    metric_put(lapses, LABELS("reason", "overdue"), c->overdue_lapses);
}

void fs_server_metrics(struct fs_server *s, struct text_buffer *out)
{
    struct metric_family calls = metric_family(out, METRIC_COUNTER, "dfs_fs_calls_total", "Calls of mounts and commands, by kind.");

    metric_put(calls, LABELS("kind", "change"), s->store.changes);
    metric_put(calls, LABELS("kind", "read"), s->store.reads);
    metric_put_counter(out, "dfs_fs_buffered_changes_total", "Changes that mounts have buffered and then committed in batches.",
                       s->store.buffered_changes);
    metric_put_counter(out, "dfs_fs_conflicts_total", "Buffered changes that came late and met the change of another host.",
                       s->store.conflicts);
    metric_put_counter(out, "dfs_fs_deferred_commits_total", "Commits with deferred writes.", s->store.deferred_commits);
    metric_put_gauge(out, "dfs_fs_deferred_bytes", "Bytes of deferred writes that are not in needles yet.",
                     s->store.deferred_bytes);
    write_lease_metrics(&s->store.leases, out);
    fs_drainer_metrics(s->drainer, out);
    write_relay_metrics(s, out);
    metric_put_gauge(out, "dfs_fs_gateways", "Running file system gateways of the cluster.", s->gateways);
    metric_put_gauge(out, "dfs_fs_held_partitions", "Partitions that this gateway holds: file systems, and the list of them.",
                     s->held_partitions);
}

struct client_load *fs_server_load(struct fs_server *s)
{
    return &s->core.load;
}

static void write_metrics(struct gateway_core *core, struct text_buffer *out)
{
    struct fs_server *s = CONTAINER_OF(core, struct fs_server, core);

    publish_gauges(s);
    fs_server_metrics(s, out);
    process_metrics(out);
}

/* ---- stopping ---- */

static void on_released(void *arg)
{
    struct fs_server *s = arg;

    if (!loop_timer_pending(&s->release_timeout))
        return;
    loop_timer_cancel(&s->release_timeout);
    gateway_core_stopped(&s->core);
}

static void on_release_timeout(void *arg)
{
    struct fs_server *s = arg;

    log_warning("cannot release the file systems: another gateway must wait for their leases");
    gateway_core_stopped(&s->core);
}

/* There is nothing to wait for, because mounts repeat their calls at the next holder. */
static void on_stop(struct gateway_core *core)
{
    struct fs_server *s = CONTAINER_OF(core, struct fs_server, core);

    loop_timer_set(&s->release_timeout, RELEASE_TIMEOUT_MS);
    partitions_stop(s->partitions, on_released, s);
}

void fs_server_stop(struct fs_server *s, struct loop *loop, struct loop_msg *stopped)
{
    gateway_core_stop(&s->core, loop, stopped);
}

/* ---- starting ---- */

static int add_relay_loop(struct fs_server *s)
{
    struct relay_loop *l = &s->relay_loops[s->relay_loop_count];
    int rc = gateway_core_init_further(&l->core, &s->core, s->relay_loop_count);

    if (rc != 0)
        return rc;
    s->relay_loop_count++;
    gateway_core_open_before(&l->core, &s->core);
    return fs_relay_new(&l->core.journals, s->core.results, &s->core.load, &l->partitions, NULL, &l->relay);
}

static int create_relay_loops(struct fs_server *s, uint32_t count)
{
    static_assert(FS_LOOPS_MAX <= PARTITION_RELAY_LOOPS_MAX, "the peer port takes them all");
    s->relay_loops = calloc(count, sizeof *s->relay_loops);
    int rc = s->relay_loops != NULL ? 0 : DFS_ENOMEM;

    while (rc == 0 && s->relay_loop_count < count)
        rc = add_relay_loop(s);
    if (rc != 0)
        log_error("cannot create %u loops for the file system gateway: %s", count, dfs_err_text(rc));
    return rc;
}

static int create_partitions(struct fs_server *s, const struct fs_server_options *o)
{
    struct partition_relay_loop loops[FS_LOOPS_MAX];
    const struct partitions_options partitions = {
        .client = &s->core.journals,
        .name = FS_SERVICE,
        .count = PARTITIONS_MAX,
        .service = &fs_store_service,
        .arg = &s->store,
        .peer_host = o->peer_host,
        .peer_port = o->peer_port,
        .cache_bytes = o->cache_bytes,
        .holder_site = o->core.holder_site,
        .revision = FS_REVISION,
        .start_task = fs_relay_start_task,
        .expect_data = fs_relay_expect_data,
        .task_arg = s->relay,
        .relay_loops = loops,
        .relay_loop_count = s->relay_loop_count,
        .results = s->core.results,
    };

    for (uint32_t i = 0; i < s->relay_loop_count; i++)
        loops[i] = (struct partition_relay_loop){s->relay_loops[i].core.loop, s->relay_loops[i].relay};
    int rc = partitions_new(&partitions, &s->partitions);

    for (uint32_t i = 0; i < s->relay_loop_count && rc == 0; i++)
        s->relay_loops[i].partitions = partitions_of_relay_loop(s->partitions, i);
    return rc;
}

static void list_failing_peers(struct gateway_core *core, struct failing_peers *out)
{
    partitions_failing_peers(CONTAINER_OF(core, struct fs_server, core)->partitions, out);
}

int fs_server_new(const struct fs_server_options *o, struct fs_server **out)
{
    static const struct gateway_kind kind = {
        "file system", "dfs-fs", FS_LOCK_NAME, "dfs FS " DFS_VERSION, CONNECTIONS_PER_SERVER,
        write_metrics, on_stop,  INTERFACE_FS, list_failing_peers,
    };
    struct fs_server *s = calloc(1, sizeof *s);

    if (s == NULL)
        return DFS_ENOMEM;
    int rc = gateway_core_init(&s->core, &kind, &o->core);
    if (rc != 0) {
        free(s);
        return rc;
    }
    s->store = (struct fs_store){.loop = s->core.loop, .undo_days = o->undo_days, .results = s->core.results};
    loop_timer_init(&s->release_timeout, s->core.loop, on_release_timeout, s);
    loop_timer_init(&s->publish, s->core.loop, publish_gauges, s);
    loop_timer_set(&s->publish, 0);
    addr_join(bytes_str(o->ip), o->peer_port, s->core.journals.address);
    s->store.load = &s->core.load;
    s->store.serve_objects = fs_serve_objects;
    rc = reservations_new(&s->store.reservations);
    if (rc == 0)
        rc = fs_relay_new(&s->core.journals, s->core.results, &s->core.load, &s->partitions, &s->store, &s->relay);
    if (rc == 0)
        rc = create_relay_loops(s, gateway_core_loop_count(&kind, o->loops));
    if (rc == 0)
        rc = create_partitions(s, o);
    if (rc == 0)
        rc = fs_cleaner_new(s->core.journals.objects, s->partitions, &s->cleaner);
    if (rc == 0)
        rc = fs_drainer_new(s->core.journals.objects, s->partitions, &s->drainer);
    if (rc == 0)
        rc = fs_provisioner_new(&s->core.journals, s->partitions, &o->declared, &s->provisioner);
    if (rc != 0) {
        fs_server_free(s);
        return rc;
    }
    s->store.partitions = s->partitions;
    s->store.clean = fs_cleaner_wake;
    s->store.clean_arg = s->cleaner;
    s->store.drain = fs_drainer_wake;
    s->store.drain_arg = s->drainer;
    *out = s;
    return 0;
}

int fs_server_start(struct fs_server *s)
{
    log_info("the file system gateway is at %s; `dfs fs create NAME` creates a file system, and `dfs mount NAME DIR` mounts it",
             s->core.journals.address);
    for (uint32_t i = 0; i < s->relay_loop_count; i++) {
        int rc = loop_start(s->relay_loops[i].core.loop);

        if (rc != 0)
            return rc;
    }
    return gateway_core_start(&s->core);
}

void fs_server_free(struct fs_server *s)
{
    if (s == NULL)
        return;
    gateway_core_join(&s->core);
    for (uint32_t i = 0; i < s->relay_loop_count; i++)
        gateway_core_join(&s->relay_loops[i].core);
    s->store.clean = NULL;
    s->store.drain = NULL;
    fs_provisioner_free(s->provisioner);
    fs_cleaner_free(s->cleaner);
    fs_drainer_free(s->drainer);
    fs_relay_free(s->relay);
    for (uint32_t i = 0; i < s->relay_loop_count; i++)
        fs_relay_free(s->relay_loops[i].relay);
    partitions_free(s->partitions);
    for (uint32_t i = 0; i < s->relay_loop_count; i++)
        gateway_core_release(&s->relay_loops[i].core);
    free(s->relay_loops);
    loop_timer_release(&s->publish);
    loop_timer_release(&s->release_timeout);
    reservations_free(s->store.reservations);
    gateway_core_release(&s->core);
    free(s);
}
