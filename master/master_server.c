/* The master's life: state, ports, timers, and its end. */
#include "master/master_server.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "master/admin/machine_upkeep.h"
#include "master/api/follower_ids.h"
#include "master/api/keep_connected.h"
#include "master/assign/assign.h"
#include "master/assign/empty_volumes.h"
#include "master/base/emptied_volumes.h"
#include "master/base/planned_stops.h"
#include "master/coding/coding.h"
#include "master/health/cluster_findings.h"
#include "master/health/health.h"
#include "master/health/master_metrics.h"
#include "master/health/page.h"
#include "master/heartbeat/admission.h"
#include "master/heartbeat/membership.h"
#include "master/heartbeat/node_reach.h"
#include "master/inventory/inventory.h"
#include "master/journals/root_watch.h"
#include "master/master.h"
#include "master/policy/default_replication.h"
#include "master/repair/repair.h"
#include "master/sets/controller.h"
#include "master/sets/leader_check.h"
#include "master/sets/port_check.h"
#include "master/sets/server_clocks.h"
#include "master/vacuum/vacuum_policy.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/address_forms.h"
#include "net/chunkq.h"
#include "net/cluster/id_blocks.h"
#include "net/http/cluster_key.h"
#include "net/http/http_client.h"
#include "net/listener.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/work.h"
#include "net/version.h"

#define SUBMIT_POOL_SPARE (4u << 20)
#define GRPC_CLIENTS_MAX 16384u /* beside one connection for each volume server */
#define VACUUM_LATER_S 60u
#define ELECTION_MS_MIN 100u
#define ELECTION_MS_MAX 60000u
#define HAND_OVER_MS 1000u

void master_options_init(struct master_options *o)
{
    *o = (struct master_options){
        .ip = "127.0.0.1",
        .ip_bind = "",
        .port = DEFAULT_MASTER_PORT,
        .metrics_ip = "",
        .dir = "",
        .peers = "",
        .key = "",
        .data_center = "",
        .leader_data_center = "",
        .election_timeout_ms = 500,
        .volume_size_limit_bytes = 30720ull << 20,
        .default_replication = "auto",
        .garbage_threshold = 0.3,
        .vacuum_interval_s = 840,
        .repair_delay_ms = 300000,
        .balance_delay_ms = 30000,
        .client_room_percent = 10,
        .pulse_s = 5,
        .file_size_limit_bytes = 256ull << 20,
        .idle_timeout_s = 30,
        .max_connections = 65536,
        .connections_per_ip = IP_QUOTA_DEFAULT,
        .white_list = "",
        .ip_bind_cluster = "",
        .ip_admin = "127.0.0.1",
    };
}

static void on_location(void *arg, struct data_node *node, uint32_t volume_id, bool added)
{
    struct master_server *m = arg;

    keep_connected_location(&m->api, node, volume_id, added);
    if (added)
        membership_announce_all(&m->heartbeats);
}

static void on_sweep(void *arg)
{
    struct master_server *m = arg;

    raft_cluster_set_volume_count(m->raft, m->topology.volume_count);
    server_clocks_vote(m->controller);
    policies_sweep(&m->policies);
    default_replication_update(&m->policies);
    auto_raise_sweep(&m->policies);
    unseen_volumes_sweep(&m->lookups);
    heartbeat_sweep(&m->heartbeats);
    min_replicas_update(&m->min_replicas);
    jobs_sweep(&m->jobs, m->self.options.pulse_s);
    volume_growth_sweep(&m->grower);
    empty_volumes_sweep(m->assigner.empty_volumes);
    emptied_volumes_sweep(&m->emptied);
    node_reach_sweep(&m->heartbeats);
    admin_locks_sweep(&m->locks);
    planned_stops_sweep(&m->stops);
    machines_sweep(&m->machines);
    machines_upkeep(&m->machines, m->repair);
    if (machines_expect_masters(&m->machines))
        raft_cluster_listen(m->raft);
    membership_check_masters(&m->heartbeats);
    registry_sweep(&m->journals);
    root_watch_step(&m->journals);
    adoption_sweep(&m->adoption);
    assign_sweep(&m->assigner);
    assign_retry(&m->assigner); /* those that wait for a server, which may have waited long enough */
    volume_layout_drop_idle(&m->topology);
    loop_timer_set(&m->sweep, MASTER_SWEEP_MS);
}

/* The first vacuum comes a little later: servers that start with the master are still opening their volumes. */
static uint64_t first_vacuum_ms(uint32_t interval_s)
{
    return ((uint64_t)interval_s + (interval_s < VACUUM_LATER_S ? interval_s : VACUUM_LATER_S)) * 1000;
}

static void on_vacuum_timer(void *arg)
{
    struct master_server *m = arg;
    uint32_t interval_s = m->self.options.vacuum_interval_s;

    if (master_leads(&m->self) && !m->vacuums.is_disabled && !m->self.draining)
        vacuum_start(&m->vacuums, m->self.options.garbage_threshold, 0, NULL, false, NULL);
    loop_timer_set(&m->vacuum_timer, (uint64_t)interval_s * 1000);
}

struct tuning {
    struct loop_msg msg;
    struct master_server *master;
    struct replica_placement placement;
    bool has_auto_replication;
    struct master_options options; /* its strings are gone */
};

static enum leader_preference leader_preference_of(const char *data_center, const char *preferred)
{
    if (preferred[0] == '\0')
        return LEADER_PREFERRED_NOWHERE;
    return strcmp(data_center, preferred) == 0 ? LEADER_PREFERRED_HERE : LEADER_PREFERRED_ELSEWHERE;
}

static void on_tune(struct loop_msg *msg)
{
    struct tuning *t = CONTAINER_OF(msg, struct tuning, msg);
    struct master_server *m = t->master;
    uint32_t interval_s = t->options.vacuum_interval_s;

    if (interval_s == 0)
        loop_timer_cancel(&m->vacuum_timer);
    else if (interval_s != m->self.options.vacuum_interval_s)
        loop_timer_set(&m->vacuum_timer, (uint64_t)interval_s * 1000);
    m->self.options.vacuum_interval_s = interval_s;
    m->self.options.garbage_threshold = t->options.garbage_threshold;
    m->self.options.is_garbage_threshold_set = t->options.is_garbage_threshold_set;
    m->self.options.repair_delay_ms = t->options.repair_delay_ms;
    m->self.options.balance_delay_ms = t->options.balance_delay_ms;
    m->self.options.client_room_percent = t->options.client_room_percent;
    m->self.options.min_replicas = t->options.min_replicas;
    raft_cluster_set_min_replicas_option(m->raft, (uint8_t)t->options.min_replicas);
    m->self.has_auto_replication = t->has_auto_replication;
    m->self.default_placement = t->has_auto_replication ? raft_cluster_fsm(m->raft)->replication.value : t->placement;
    m->self.options.raises_replication = t->options.raises_replication;
    if (master_leads(&m->self))
        vacuum_policy_enable(&m->vacuums, !m->vacuums.is_disabled); /* tells the servers */
    free(t);
}

void master_server_tune(struct master_server *m, const struct master_options *o)
{
    struct tuning *t = malloc(sizeof *t);

    if (t == NULL) {
        log_error("the master keeps its previous options: out of memory");
        return;
    }
    *t = (struct tuning){.msg.run = on_tune, .master = m, .options = *o};
    t->has_auto_replication = master_replication_is_auto(o->default_replication);
    CHECK(t->has_auto_replication || replica_placement_parse(bytes_str(o->default_replication), &t->placement) == 0);
    raft_cluster_set_leader_preference(m->raft, leader_preference_of(m->self.options.data_center, o->leader_data_center));
    loop_post(m->loop, &t->msg);
}

void master_server_set_root_decoder(struct master_server *m, tail_volumes_fn *decode)
{
    root_watch_set_decoder(&m->journals, decode);
}

bool master_server_has_ssd_volumes(const struct master_server *m)
{
    return root_watch_has_ssd_volumes(&m->topology);
}

static struct raft_options raft_options_of(const struct master_options *o)
{
    struct raft_options g = {
        .dir = o->dir,
        .self = {.port = (uint16_t)o->port, .grpc_port = (uint16_t)o->port_grpc},
        .ip_bind = o->ip_bind_cluster,
        .raft_port = o->port_raft,
        .peers = o->peers,
        .key = o->key,
        .election_timeout_ms =
            o->election_timeout_ms > ELECTION_MS_MIN ? (uint32_t)min_u64(o->election_timeout_ms, ELECTION_MS_MAX) : ELECTION_MS_MIN,
        .found = o->found,
        .recover = o->recover,
        .has_new_key = o->has_new_key,
        .min_replicas = (uint8_t)o->min_replicas,
        .leader_preference = (uint8_t)leader_preference_of(o->data_center, o->leader_data_center),
        .probe_disk = true,
    };

    snprintf(g.self.host, sizeof g.self.host, "%s", o->ip);
    snprintf(g.data_center, sizeof g.data_center, "%s", o->data_center);
    return g;
}

int master_peers_check(const struct master_options *o, char *why, size_t cap)
{
    struct raft_options g = raft_options_of(o);
    char text[RAFT_TEXT_MAX];
    int rc = raft_options_check(&g, text);

    if (rc != 0)
        snprintf(why, cap, "%s", text);
    return rc;
}

static int open_raft_cluster(struct master_server *m)
{
    struct raft_options g = raft_options_of(&m->self.options);
    int rc = raft_cluster_open(&g, m->loop, leadership_update, m, &m->raft);

    if (rc == 0)
        rc = sequencer_new(m->raft, m->loop, &m->sequencer);
    m->self.sequencer = m->sequencer;
    return rc;
}

static int parse_options(struct master_server *m)
{
    struct master_options *o = &m->self.options;

    if (o->port_grpc == 0)
        o->port_grpc = o->port + ADDR_GRPC_PORT_STEP;
    if (o->port == 0 || o->port > UINT16_MAX || o->port_grpc > UINT16_MAX) {
        log_error("master ports %u and %u: both must be 1 to 65535", o->port, o->port_grpc);
        return DFS_EINVAL;
    }
    if (o->ip_bind[0] == '\0')
        o->ip_bind = o->ip;
    if (o->ip_bind_cluster[0] == '\0')
        o->ip_bind_cluster = o->ip_bind;
    size_t n = addr_join(bytes_str(o->ip), o->port, m->self.address);
    memcpy(m->self.grpc_address, m->self.address, n);
    snprintf(m->self.grpc_address + n, sizeof m->self.grpc_address - n, ".%u", o->port_grpc);
    m->self.has_auto_replication = master_replication_is_auto(o->default_replication);
    if (!m->self.has_auto_replication &&
        replica_placement_parse(bytes_str(o->default_replication), &m->self.default_placement) != 0) {
        log_error("default replication '%s' is invalid", o->default_replication);
        return DFS_EINVAL;
    }
    struct gate_options gate = {
        .of_master = true,
        .white_list = o->white_list,
        .borrows_list = o->borrows_white_list,
        .bound_to = {[PORT_MAIN] = o->ip_bind,
                     [PORT_METRICS] = o->metrics_ip[0] != '\0' ? o->metrics_ip : o->ip_bind,
                     [PORT_ADMIN] = o->ip_admin[0] != '\0' ? o->ip_admin : o->ip_bind},
        .http_exposed = !addr_text_is_loopback(o->ip_bind),
        .grpc_exposed = !addr_text_is_loopback(o->ip_bind_cluster),
        .has_admin_port = o->port_admin != 0,
        .identity = {.host = o->ip, .port = (uint16_t)o->port, .grpc_port = (uint16_t)o->port_grpc},
    };
    return gate_init(&m->gate, &gate);
}

static void init_grower(struct master_server *m)
{
    const struct master_options *o = &m->self.options;

    m->grower = (struct grower){
        .loop = m->loop,
        .topology = &m->topology,
        .jobs = &m->jobs,
        .sequencer = m->sequencer,
        .fsm = raft_cluster_fsm(m->raft),
        .preallocate_bytes = o->volume_preallocate ? o->volume_size_limit_bytes : 0,
        .step = o->growth,
    };
    m->topology.gateway_collections.log = raft_cluster_fsm(m->raft)->journals.log_collection;
    m->topology.gateway_collections.data = raft_cluster_fsm(m->raft)->journals.data_collection;
    m->topology.gateway_collections.s3 = raft_cluster_fsm(m->raft)->journals.s3_collection;
    m->topology.gateway_collections.fs = raft_cluster_fsm(m->raft)->journals.fs_collection;
    plans_init(&m->grower.plans, m->raft, &m->jobs);
    for (size_t i = 0; i < ARRAY_LEN(o->growth_copy); i++)
        m->grower.step_by_copies[i] = o->growth_copy[i];
}

static int start_http(struct master_server *m)
{
    const struct master_options *o = &m->self.options;
    struct http_server_options h;
    int rc;

    http_server_options_init(&h);
    h.accept_loop = m->loop;
    h.loops = &m->loop;
    h.loop_count = 1;
    h.host = o->ip_bind;
    h.port = (uint16_t)o->port;
    h.handler = &master_http_handler;
    h.arg = &m->api;
    h.tls = TLS_HTTP_MASTER;
    h.server_header = DFS_NAME_AND_VERSION;
    h.max_connections = o->max_connections;
    h.connections_per_ip = o->connections_per_ip;
    h.idle_timeout_ms = o->idle_timeout_s * 1000;
    rc = http_server_new(&h, &m->api.http);
    if (rc != 0) {
        log_error("cannot listen at %s:%u (-master.port): %s", o->ip_bind, o->port, listener_error_text(rc));
        return rc;
    }
    h.host = o->ip_admin[0] != '\0' ? o->ip_admin : o->ip_bind;
    h.port = o->port_admin;
    rc = h.port != 0 ? http_server_new(&h, &m->api.http_admin) : 0;
    if (rc != 0) {
        log_error("cannot listen at %s:%u (-master.port.admin): %s", h.host, h.port, listener_error_text(rc));
        return rc;
    }
    if (o->metrics_port == 0)
        return 0;
    h.host = o->metrics_ip[0] != '\0' ? o->metrics_ip : o->ip_bind;
    h.port = (uint16_t)o->metrics_port;
    h.handler = &master_metrics_handler;
    h.arg = &m->monitor;
    if (o->more_metrics != NULL) {
        rc = work_pool_new("dfs-m-metrics", 1, &m->monitor.metrics_pool);
        if (rc != 0)
            return rc;
    }
    rc = http_server_new(&h, &m->http_metrics);
    if (rc != 0) /* an optional listener never ends the daemon */
        log_error("cannot listen at %s:%u (-metricsPort): %s; continuing without it", h.host, h.port, listener_error_text(rc));
    return 0;
}

static bool admits(struct grpc_call *call)
{
    struct master_server *m = CONTAINER_OF(grpc_call_server_arg(call), struct master_server, receivers);
    bool from_server = cluster_key_equals(raft_cluster_fsm(m->raft)->ids.cluster_key, grpc_call_issued_key(call));

    return gate_admits_call(&m->gate, call, from_server, admission_may_be_member);
}

static int start_grpc(struct master_server *m)
{
    struct grpc_server_options g = {
        .loop = m->loop,
        .host = m->self.options.ip_bind_cluster,
        .port = (uint16_t)m->self.options.port_grpc,
        .tls = TLS_GRPC_MASTER,
        .methods = master_grpc_methods,
        .method_count = master_grpc_method_count,
        .admits = admits,
        .max_connections = TOPOLOGY_NODES_MAX + GRPC_CLIENTS_MAX,
        .arg = &m->receivers,
    };
    int rc = grpc_server_new(&g, &m->grpc);

    if (rc != 0)
        log_error("cannot listen at %s:%u (-master.port.grpc): %s", g.host, g.port, listener_error_text(rc));
    return rc;
}

static int start_client(struct master_server *m)
{
    struct http_client_options c;

    http_client_options_init(&c);
    c.loop = m->loop;
    return http_client_new(&c, &m->client);
}

static int start_parts(struct master_server *m)
{
    int rc = chunk_pool_new(m->self.options.file_size_limit_bytes + SUBMIT_POOL_SPARE, 0, &m->api.chunks);

    membership_expect(&m->heartbeats);
    journal_calls_init(&m->journals);
    policies_init(&m->policies);
    inventory_init(&m->inventory);
    if (rc == 0)
        rc = machines_init(&m->machines);
    if (rc == 0)
        rc = follower_ids_init(&m->api);
    if (rc == 0)
        rc = empty_volumes_new(&m->assigner, &m->assigner.empty_volumes);
    if (rc == 0)
        rc = root_watch_new(&m->journals);
    if (rc == 0)
        rc = health_new(&m->monitor, &m->monitor.health);
    return rc != 0 ? rc : master_page_new(&m->monitor, &m->monitor.page);
}

int master_server_new(struct loop *loop, const struct master_options *o, struct master_server **out)
{
    struct master_server *m = calloc(1, sizeof *m);
    int rc;

    if (m == NULL)
        return DFS_ENOMEM;
    m->self.options = *o;
    m->loop = loop;
    m->self.start_s = clock_wall_s();
    m->self.start_ms = clock_mono_ms();
    registration_queue_init(&m->registration_queue, loop);
    loop_timer_init(&m->sweep, loop, on_sweep, m);
    loop_timer_init(&m->vacuum_timer, loop, on_vacuum_timer, m);
    rc = parse_options(m);
    if (rc == 0)
        rc = topology_init(&m->topology, m->self.options.volume_size_limit_bytes);
    if (rc != 0)
        goto fail;
    m->topology.on_location = on_location;
    m->topology.arg = m;
    jobs_init(&m->jobs, loop, &m->topology);
    rc = work_pool_new("dfs-m-names", 1, &m->names);
    if (rc == 0)
        rc = open_raft_cluster(m);
    if (rc != 0)
        goto fail;
    init_grower(m);
    rc = relay_new(loop, raft_view(m->raft), &m->relay);
    if (rc == 0)
        rc = start_client(m);
    if (rc == 0)
        rc = wiring_connect(m);
    if (rc == 0)
        rc = start_parts(m);
    if (rc == 0)
        rc = start_http(m);
    if (rc == 0)
        rc = start_grpc(m);
    if (rc != 0)
        goto fail;
    leadership_update(m); /* before the log's thread, so that a single master's first keys go into its first write */
    rc = raft_cluster_start(m->raft);
    if (rc != 0)
        goto fail;
    m->heartbeats.swept_ms = loop_now_ms(loop);
    loop_timer_set(&m->sweep, MASTER_SWEEP_MS);
    if (m->self.options.vacuum_interval_s != 0)
        loop_timer_set(&m->vacuum_timer, first_vacuum_ms(m->self.options.vacuum_interval_s));
    *out = m;
    return 0;
fail:
    master_server_free(m);
    return rc;
}

/* ---- the end ---- */

static void on_handed_over(void *arg, int rc, const char *why)
{
    struct master_server *m = arg;

    if (!loop_timer_pending(&m->hand_over_timer))
        return;
    if (rc != 0)
        log_info("cannot transfer leadership before stopping: %s", why);
    loop_timer_set(&m->hand_over_timer, 0);
}

void master_server_hand_over(struct master_server *m, void (*done)(void *arg), void *arg)
{
    bool waits;

    raft_cluster_leaving(m->raft);
    waits = master_leads(&m->self) && raft_view(m->raft)->member_count > 1 &&
            raft_cluster_transfer(m->raft, "", on_handed_over, m) == 0;
    loop_timer_init(&m->hand_over_timer, m->loop, done, arg);
    loop_timer_set(&m->hand_over_timer, waits ? HAND_OVER_MS : 0);
}

static void on_drain_timer(void *arg)
{
    struct master_server *m = arg;
    void (*done)(void *) = m->drain_done;
    uint32_t open =
        http_server_connections(m->api.http) + (m->api.http_admin != NULL ? http_server_connections(m->api.http_admin) : 0);

    if ((open > 0 || m->relay->count > 0) && loop_now_ms(m->loop) < m->drain_until_ms) {
        loop_timer_set(&m->drain_timer, 20);
        return;
    }
    m->drain_done = NULL;
    if (done != NULL)
        done(m->drain_arg);
}

void master_server_drain(struct master_server *m, uint32_t timeout_ms, void (*done)(void *arg), void *arg)
{
    m->self.draining = true;
    m->drain_done = done;
    m->drain_arg = arg;
    m->drain_until_ms = loop_now_ms(m->loop) + timeout_ms;
    loop_timer_cancel(&m->vacuum_timer);
    http_server_drain(m->api.http);
    if (m->api.http_admin != NULL)
        http_server_drain(m->api.http_admin);
    if (m->http_metrics != NULL)
        http_server_drain(m->http_metrics);
    grpc_server_drain(m->grpc);
    assign_refuse_all(&m->assigner);
    jobs_stop(&m->jobs);
    relay_drain(m->relay);
    loop_timer_init(&m->drain_timer, m->loop, on_drain_timer, m);
    loop_timer_set(&m->drain_timer, 0);
}

void master_server_free(struct master_server *m)
{
    if (m == NULL)
        return;
    /* First what requests wait for, so that each is answered; then the servers; then what those still use while they end. */
    m->self.draining = true;
    if (m->sequencer != NULL)
        sequencer_stop(m->sequencer);
    raft_cluster_stop(m->raft);
    if (m->is_connected) {
        journal_calls_stop(&m->journals);
        policies_stop(&m->policies);
    }
    if (m->relay != NULL)
        relay_stop(m->relay);
    root_watch_stop(m->journals.roots);
    http_client_free(m->client);
    for (struct data_node *n = m->topology.nodes; n != NULL; n = n->next)
        data_node_close(n);
    assign_refuse_all(&m->assigner);
    jobs_release(&m->jobs);
    health_stop(m->monitor.health);
    master_page_stop(m->monitor.page);
    inventory_stop(&m->inventory);
    work_pool_free(m->monitor.metrics_pool);
    http_server_free(m->api.http);
    http_server_free(m->api.http_admin);
    http_server_free(m->http_metrics);
    announcement_release(&m->heartbeats.announcement);
    allowlist_spread_release(&m->heartbeats.allowlist);
    grpc_server_free(m->grpc);
    work_pool_free(m->names);
    loop_run_posted(m->loop); /* names that were being looked up */
    leader_check_free(m->leader_check);
    controller_free(m->controller);
    master_page_free(m->monitor.page);
    inventory_release(&m->inventory);
    health_free(m->monitor.health);
    id_table_release(&m->key_reports.table);
    root_watch_free(m->journals.roots);
    coding_free(m->coding);
    repair_free(m->repair);
    empty_volumes_free(m->assigner.empty_volumes);
    id_table_release(&m->emptied.removals);
    plans_release(&m->grower.plans);
    adoption_release(&m->adoption);
    topology_release(&m->topology);
    registry_release(&m->journals.registry);
    policies_release(&m->policies);
    machines_release(&m->machines);
    sequencer_free(m->sequencer);
    raft_cluster_free(m->raft);
    relay_free(m->relay);
    id_blocks_free(m->api.id_blocks);
    port_check_free(m->api.reach.check);
    chunk_pool_free(m->api.chunks);
    gate_release(&m->gate);
    registration_queue_release(&m->registration_queue);
    loop_timer_release(&m->sweep);
    loop_timer_release(&m->vacuum_timer);
    loop_timer_release(&m->hand_over_timer);
    loop_timer_release(&m->drain_timer);
    free(m);
}
