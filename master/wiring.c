/* Gives each part of the master the parts below it that it uses, and a callback where it must reach one above it. */
#include "master/master.h"

#include "master/api/follower_ids.h"
#include "master/coding/coding.h"
#include "master/health/health.h"
#include "master/health/load_sources.h"
#include "master/health/page.h"
#include "master/heartbeat/membership.h"
#include "master/repair/planner.h"
#include "master/sets/leader_check.h"

/* ---- the calls that go upwards ---- */

static void on_newer_set(void *arg, const struct data_node *n, uint32_t volume_id)
{
    struct master_server *m = arg;

    membership_saw_newer_set(&m->heartbeats, n, volume_id);
}

static bool are_all_available(void *arg)
{
    const struct master_server *m = arg;

    return planner_ready(m->repair) && m->repair->repair_stats.with[TRAIT_UNAVAILABLE] == 0;
}

static void invalidate_health(void *arg)
{
    struct master_server *m = arg;

    health_invalidate(&m->monitor);
}

static void tell_news(void *arg)
{
    struct master_server *m = arg;

    heartbeat_tell_news(&m->heartbeats);
}

static bool is_needed(void *arg, const struct data_node *n)
{
    struct master_server *m = arg;
    struct stop_verdict verdict;

    stop_check_retirement(&m->stop_checker, n, &verdict);
    return verdict.obstacles != 0;
}

static void on_key(void *arg, const struct data_node *n, uint64_t key)
{
    struct master_server *m = arg;

    follower_ids_saw_key(&m->api, n, key);
}

static void on_report(void *arg, const struct data_node *n, const struct json_t *report, const struct traffic *served)
{
    struct master_server *m = arg;

    master_page_add_traffic(m->monitor.page, INTERFACE_BLOBS, served);
    load_sources_take_server(health_load(&m->monitor), n->url, report, loop_now_ms(m->loop));
}

static const struct findings *cluster_findings(void *arg)
{
    const struct master_server *m = arg;

    return health_findings(&m->monitor);
}

/* ---- the parts, from the bottom up ---- */

static int create_controller(struct master_server *m)
{
    struct controller_deps deps = {
        .loop = m->loop,
        .self = &m->self,
        .topology = &m->topology,
        .raft = m->raft,
        .jobs = &m->jobs,
        .locations = &m->grower.plans.locations,
        .registration_queue = &m->registration_queue,
        .on_newer_set = on_newer_set,
        .arg = m,
    };
    int rc = controller_new(&deps, &m->controller);

    return rc != 0 ? rc : leader_check_new(m->controller, m->relay, &m->leader_check);
}

static int create_repair(struct master_server *m)
{
    struct repair_deps deps = {
        .loop = m->loop,
        .self = &m->self,
        .topology = &m->topology,
        .raft = m->raft,
        .jobs = &m->jobs,
        .locations = &m->grower.plans.locations,
        .registration_queue = &m->registration_queue,
        .locks = &m->locks,
        .stops = &m->stops,
        .controller = m->controller,
        .lookups = &m->lookups,
        .policies = &m->policies,
        .journals = &m->journals,
        .is_needed = is_needed,
        .arg = m,
    };

    return repair_new(&deps, &m->repair);
}

static int create_coding(struct master_server *m)
{
    struct coding_deps deps = {
        .loop = m->loop,
        .self = &m->self,
        .topology = &m->topology,
        .raft = m->raft,
        .stops = &m->stops,
        .controller = m->controller,
        .policies = &m->policies,
        .vacuums = &m->vacuums,
        .repair = m->repair,
    };

    return coding_new(&deps, &m->coding);
}

static void connect_base(struct master_server *m)
{
    m->locks = (struct admin_locks){
        .loop = m->loop,
        .self = &m->self,
        .raft = m->raft,
    };
    m->stops = (struct planned_stops){
        .loop = m->loop,
        .self = &m->self,
        .topology = &m->topology,
        .raft = m->raft,
    };
    m->machines = (struct machines){
        .loop = m->loop,
        .self = &m->self,
        .topology = &m->topology,
        .raft = m->raft,
    };
    m->emptied = (struct emptied_volumes){
        .loop = m->loop,
        .self = &m->self,
        .topology = &m->topology,
        .raft = m->raft,
    };
}

static void connect_services(struct master_server *m)
{
    m->min_replicas = (struct min_replicas_setting){
        .self = &m->self,
        .topology = &m->topology,
        .raft = m->raft,
    };
    m->lookups = (struct lookups){
        .loop = m->loop,
        .self = &m->self,
        .topology = &m->topology,
        .raft = m->raft,
        .sequencer = m->sequencer,
        .relay = m->relay,
        .locations = &m->grower.plans.locations,
        .registration_queue = &m->registration_queue,
        .controller = m->controller,
        .are_all_available = are_all_available,
        .arg = m,
        .warm_up_since_ms = m->self.start_ms,
    };
    m->policies = (struct policies){
        .loop = m->loop,
        .self = &m->self,
        .topology = &m->topology,
        .raft = m->raft,
        .sequencer = m->sequencer,
        .jobs = &m->jobs,
        .emptied = &m->emptied,
        .grower = &m->grower,
        .controller = m->controller,
        .lookups = &m->lookups,
        .min_replicas = &m->min_replicas,
    };
    m->assigner = (struct assigner){
        .loop = m->loop,
        .self = &m->self,
        .topology = &m->topology,
        .raft = m->raft,
        .sequencer = m->sequencer,
        .jobs = &m->jobs,
        .emptied = &m->emptied,
        .grower = &m->grower,
        .controller = m->controller,
        .lookups = &m->lookups,
        .policies = &m->policies,
    };
    m->vacuums = (struct vacuums){
        .loop = m->loop,
        .self = &m->self,
        .topology = &m->topology,
        .raft = m->raft,
        .jobs = &m->jobs,
        .grower = &m->grower,
    };
    m->journals = (struct journals){
        .loop = m->loop,
        .client = m->client,
        .self = &m->self,
        .topology = &m->topology,
        .raft = m->raft,
        .sequencer = m->sequencer,
        .controller = m->controller,
        .lookups = &m->lookups,
        .policies = &m->policies,
        .on_rebuild = invalidate_health,
        .on_names = tell_news,
        .arg = m,
    };
}

static void connect_operations(struct master_server *m)
{
    m->adoption = (struct adoption){
        .loop = m->loop,
        .self = &m->self,
        .topology = &m->topology,
        .raft = m->raft,
        .locations = &m->grower.plans.locations,
        .controller = m->controller,
        .lookups = &m->lookups,
        .repair = m->repair,
    };
    m->deleter = (struct collection_deleter){
        .loop = m->loop,
        .topology = &m->topology,
        .raft = m->raft,
        .jobs = &m->jobs,
        .emptied = &m->emptied,
        .lookups = &m->lookups,
        .assigner = &m->assigner,
        .adoption = &m->adoption,
    };
    m->stop_checker = (struct stop_checker){
        .loop = m->loop,
        .key_reports = &m->key_reports,
        .self = &m->self,
        .topology = &m->topology,
        .raft = m->raft,
        .stops = &m->stops,
        .controller = m->controller,
        .policies = &m->policies,
        .journals = &m->journals,
        .coding = m->coding,
    };
    m->heartbeats = (struct heartbeats){
        .gate = &m->gate,
        .loop = m->loop,
        .names = m->names,
        .client = m->client,
        .self = &m->self,
        .topology = &m->topology,
        .raft = m->raft,
        .sequencer = m->sequencer,
        .locations = &m->grower.plans.locations,
        .registration_queue = &m->registration_queue,
        .emptied = &m->emptied,
        .controller = m->controller,
        .min_replicas = &m->min_replicas,
        .lookups = &m->lookups,
        .policies = &m->policies,
        .assigner = &m->assigner,
        .vacuums = &m->vacuums,
        .journals = &m->journals,
        .adoption = &m->adoption,
        .on_change = invalidate_health,
        .on_key = on_key,
        .on_report = on_report,
        .arg = m,
    };
}

static void connect_reports(struct master_server *m)
{
    m->inventory = (struct inventory){
        .loop = m->loop,
        .key_reports = &m->key_reports,
        .self = &m->self,
        .topology = &m->topology,
        .raft = m->raft,
        .sequencer = m->sequencer,
        .locations = &m->grower.plans.locations,
        .controller = m->controller,
        .lookups = &m->lookups,
        .policies = &m->policies,
        .repair = m->repair,
        .coding = m->coding,
        .findings = cluster_findings,
        .arg = m,
    };
    m->monitor = (struct monitor){
        .loop = m->loop,
        .key_reports = &m->key_reports,
        .client = m->client,
        .gate = &m->gate,
        .self = &m->self,
        .topology = &m->topology,
        .raft = m->raft,
        .sequencer = m->sequencer,
        .relay = m->relay,
        .jobs = &m->jobs,
        .locations = &m->grower.plans.locations,
        .registration_queue = &m->registration_queue,
        .locks = &m->locks,
        .stops = &m->stops,
        .machines = &m->machines,
        .grower = &m->grower,
        .controller = m->controller,
        .leader_check = m->leader_check,
        .min_replicas = &m->min_replicas,
        .lookups = &m->lookups,
        .policies = &m->policies,
        .assigner = &m->assigner,
        .vacuums = &m->vacuums,
        .journals = &m->journals,
        .repair = m->repair,
        .coding = m->coding,
        .heartbeats = &m->heartbeats,
        .inventory = &m->inventory,
    };
}

static void connect_api(struct master_server *m)
{
    m->api = (struct master_api){
        .loop = m->loop,
        .names = m->names,
        .client = m->client,
        .gate = &m->gate,
        .announcement = &m->heartbeats.announcement.header_line,
        .self = &m->self,
        .topology = &m->topology,
        .raft = m->raft,
        .sequencer = m->sequencer,
        .relay = m->relay,
        .jobs = &m->jobs,
        .locations = &m->grower.plans.locations,
        .locks = &m->locks,
        .stops = &m->stops,
        .machines = &m->machines,
        .emptied = &m->emptied,
        .grower = &m->grower,
        .controller = m->controller,
        .lookups = &m->lookups,
        .policies = &m->policies,
        .assigner = &m->assigner,
        .vacuums = &m->vacuums,
        .journals = &m->journals,
        .repair = m->repair,
        .coding = m->coding,
        .adoption = &m->adoption,
        .deleter = &m->deleter,
        .stop_checker = &m->stop_checker,
        .inventory = &m->inventory,
        .monitor = &m->monitor,
    };
}

int wiring_connect(struct master_server *m)
{
    int rc = create_controller(m);

    if (rc == 0)
        rc = create_repair(m);
    if (rc == 0)
        rc = create_coding(m);
    if (rc != 0)
        return rc;
    connect_base(m);
    connect_services(m);
    connect_operations(m);
    connect_reports(m);
    connect_api(m);
    m->receivers = (struct grpc_receivers){m->controller, &m->heartbeats, &m->api, &m->machines};
    m->is_connected = true;
    return 0;
}
