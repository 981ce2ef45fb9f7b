/* Creates the parts of the volume server, gives each what it needs, and starts and stops them in order.  No other file sees
 * struct volume_server. */
#include "volume/volume_server.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysinfo.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/grpc/grpc_caller.h"
#include "net/health/request_results.h"
#include "net/listener.h"
#include "net/sys/cgroup.h"
#include "net/sys/clock.h"
#include "net/sys/disk_ring.h"
#include "net/sys/log.h"
#include "net/sys/loop_call.h"
#include "net/sys/thread.h"
#include "net/version.h"
#include "volume/base/budget.h"
#include "volume/base/collection_limits.h"
#include "volume/base/fence.h"
#include "volume/base/tasks.h"
#include "volume/disks/disks.h"
#include "volume/encoding/encoding_tasks.h"
#include "volume/engine/location_journal_dir.h"
#include "volume/engine/store_health.h"
#include "volume/grpc/calls.h"
#include "volume/grpc/maintenance.h"
#include "volume/health/health_check.h"
#include "volume/health/page.h"
#include "volume/health/volume_status.h"
#include "volume/heartbeat/heartbeat.h"
#include "volume/holder/holder.h"
#include "volume/http/guests.h"
#include "volume/legacy/legacy_watch.h"
#include "volume/legacy_shards/legacy_shards.h"
#include "volume/maintenance/auto_vacuum.h"
#include "volume/maintenance/converter.h"
#include "volume/maintenance/scrub.h"
#include "volume/read/handlers_read.h"
#include "volume/read/image_response.h"
#include "volume/read/local_reads.h"
#include "volume/read/relay.h"
#include "volume/repair/fetch.h"
#include "volume/repair/peer_calls.h"
#include "volume/repair/repairer.h"
#include "volume/replica/peer_watch.h"
#include "volume/replica/put_group.h"
#include "volume/replica/replicate.h"
#include "volume/routes.h"
#include "volume/sets/sets_lifecycle.h"
#include "volume/sets/sets_read.h"
#include "volume/shards/shard_content.h"
#include "volume/undelete/trash_calls.h"
#include "volume/write/id_source.h"

#define SERVER_HEADER     "dfs Volume " DFS_VERSION
#define WORK_THREADS_MIN 2u
#define DELETE_READ_BYTES 4096u /* answers of a line */
#define MAINTAIN_EVERY_MS clock_interval_ms(5000u)
#define DRAIN_POLL_MS 20u
/* On a machine of so few cores its own clients need them too: they share a loop up to so many connections (volume/SPEED.md). */
#define FEW_CORES 2
#define GATHER_LOCAL 32u

struct volume_server {
    struct volume_node node;
    struct loop *accept_loop;
    struct loop *control;    /* heartbeats and lookups */
    struct loop **loop_list; /* the loops of data.loops */
    bool control_started;
    struct routed_port ports[PORT_METRICS + 1]; /* by enum gate_port */

    struct store *store;
    struct gate gate;
    struct cluster_key cluster_key;
    struct collection_limits limits;
    struct grpc_caller *caller; /* for threads that call other servers; stopped first, freed after them */
    struct stamps stamps;
    struct budget *budget;
    struct fence *fence;
    struct work_pool *fence_writer; /* waits for the disks, so it is not data.pool, which may have only one thread free */
    struct volume_lookup_asker *asker;
    struct sets *sets;
    struct shard_client *shard_client;
    struct shard_content shard_content;
    struct data_path data;
    struct guests guests;
    struct local_reads local_reads;
    struct legacy_watch *legacy;
    struct legacy_shards *legacy_shards;
    struct scrub *scrub;
    struct holder *holder;
    struct encoding_deps encoding;
    struct converter_deps converter;
    struct auto_vacuum *auto_vacuum;
    struct repairer *repairer;
    struct heartbeat *heartbeat;
    struct disks *disks;
    struct health_sources health;
    struct call_deps calls;
    struct rpc_server *grpc;

    struct loop_msg leave_msg; /* to the control loop and back */
    struct loop_timer drain_timer;
    uint64_t drain_until_ms;
    uint32_t drain_timeout_ms;
    void (*drained)(void *arg);
    void *drained_arg;

    struct loop_timer maintain_timer; /* control loop */
    struct work maintain_work;
    bool maintaining;
};

void volume_options_init(struct volume_options *o)
{
    struct store_options so;
    store_options_init(&so);
    memset(o, 0, sizeof *o);
    o->ip = "127.0.0.1";
    o->ip_bind = o->metrics_ip = o->public_url = o->id = o->data_center = o->rack = o->dir_idx = o->white_list = "";
    o->ip_bind_cluster = o->journal_dir = "";
    o->port = VOLUME_PORT_DEFAULT;
    o->masters = VOLUME_MASTER_DEFAULT;
    o->pulse_s = VOLUME_PULSE_S_DEFAULT;
    o->index_kind = so.index_kind;
    o->leveldb_cache_bytes = so.leveldb_cache_bytes;
    o->offset_width = so.offset_width;
    memcpy(o->min_free, so.min_free, sizeof o->min_free);
    o->durability = DURABILITY_GROUP;
    o->dirty_bytes = so.dirty_bytes;
    o->zero_ahead_bytes = so.zero_ahead_bytes;
    o->stage_bytes = so.stage_bytes;
    o->pool_bytes = so.pool_bytes;
    o->file_limit_bytes = VOLUME_FILE_LIMIT_BYTES_DEFAULT;
    o->upload_wait_ms = o->download_wait_ms = VOLUME_IN_FLIGHT_WAIT_MS_DEFAULT;
    o->compress = VOLUME_COMPRESS_OFF;
    o->read_mode = VOLUME_READ_PROXY;
    o->vacuum_bytes_per_s = so.vacuum_bytes_per_s;
    o->scrub_days = VOLUME_SCRUB_DAYS_DEFAULT;
    o->undo_days = VOLUME_UNDO_DAYS_DEFAULT;
    o->quarantine_hours = VOLUME_QUARANTINE_HOURS_DEFAULT;
    o->slow_ms = VOLUME_SLOW_MS_DEFAULT;
    o->max_connections = VOLUME_MAX_CONNECTIONS_DEFAULT;
    o->connections_per_ip = IP_QUOTA_DEFAULT;
    o->idle_timeout_s = VOLUME_IDLE_TIMEOUT_S_DEFAULT;
    o->pre_stop_s = VOLUME_PRE_STOP_S_DEFAULT;
}

/* ---- new ---- */
static int check_options(struct volume_server *s)
{
    struct volume_options *o = &s->node.o;
    if (o->dir_count == 0 || o->dir_count > STORE_LOCATIONS_MAX) {
        log_error("-dir must list between 1 and %u directories", STORE_LOCATIONS_MAX);
        return DFS_EINVAL;
    }
    if (o->dir_idx[0] != '\0')
        log_info("-dir.idx: indexes are kept beside their volumes, and are moved there from '%s'", o->dir_idx);
    if (o->ip[0] == '\0')
        o->ip = "127.0.0.1";
    if (o->ip_bind[0] == '\0')
        o->ip_bind = o->ip;
    if (o->metrics_ip[0] == '\0')
        o->metrics_ip = o->ip_bind;
    if (o->port == 0) {
        log_error("-port must not be 0");
        return DFS_EINVAL;
    }
    if (o->port_grpc == 0) {
        if (o->port > UINT16_MAX - ADDR_GRPC_PORT_STEP) {
            log_error("-port %u leaves no room for gRPC at port + %u: set -port.grpc", o->port, ADDR_GRPC_PORT_STEP);
            return DFS_EINVAL;
        }
        o->port_grpc = (uint16_t)(o->port + ADDR_GRPC_PORT_STEP);
    }
    if (o->port_grpc == o->port) {
        log_error("-port.grpc must differ from -port (%u)", o->port);
        return DFS_EINVAL;
    }
    if (o->port_public == o->port)
        o->port_public = 0;
    if (o->pulse_s == 0)
        o->pulse_s = VOLUME_PULSE_S_DEFAULT;
    if (o->file_limit_bytes > NEEDLE_BODY_MAX - NEEDLE_META_MAX - 4)
        o->file_limit_bytes = NEEDLE_BODY_MAX - NEEDLE_META_MAX - 4;
    if (o->loops == 0)
        o->loops = (uint32_t)min_u64(cgroup_usable_cpus(), 8);
    if (o->loops > VOLUME_LOOPS_MAX)
        o->loops = VOLUME_LOOPS_MAX;
    if (o->ip_bind_cluster[0] == '\0')
        o->ip_bind_cluster = o->ip_bind;
    struct gate_options gate = {
        .white_list = o->white_list,
        .bound_to = {o->ip_bind, o->ip_bind, [PORT_METRICS] = o->metrics_ip[0] != '\0' ? o->metrics_ip : o->ip_bind},
        .public_url = o->public_url,
        .http_exposed = !addr_text_is_loopback(o->ip_bind),
        .grpc_exposed = !addr_text_is_loopback(o->ip_bind_cluster),
        .identity = {.host = o->ip, .port = o->port, .grpc_port = o->port_grpc},
    };
    return gate_init(&s->gate, &gate);
}

/* Where this process reaches itself: the address bound to, or loopback when that is every address. */
static void find_self(struct volume_server *s)
{
    struct volume_options *o = &s->node.o;
    const char *bind = o->ip_bind;
    memset(&s->node.self_addr, 0, sizeof s->node.self_addr);
    snprintf(s->node.self_addr.host, sizeof s->node.self_addr.host, "%s", addr_text_is_any(bind) ? "127.0.0.1,::1" : bind);
    s->node.self_addr.port = o->port;
    s->node.self_addr.grpc_port = o->port_grpc;
    (void)addr_look_up(&s->node.self_addr); /* a name that nobody knows cannot be listened at either */
    snprintf(s->node.self_addr.name, sizeof s->node.self_addr.name, "%s", o->ip);
    addr_join(bytes_str(o->ip), o->port, s->node.self_url);
    if (o->public_url[0] != '\0')
        snprintf(s->node.public_url, sizeof s->node.public_url, "%s", o->public_url);
    else
        addr_join(bytes_str(o->ip), o->port_public != 0 ? o->port_public : o->port, s->node.public_url);
}

static int open_store(struct volume_server *s, const struct discovery *found)
{
    const struct volume_options *o = &s->node.o;
    struct store_options so;
    store_options_init(&so);
    memcpy(so.dirs, o->dirs, sizeof so.dirs);
    memcpy(so.max_volumes, o->max_volumes, sizeof so.max_volumes);
    memcpy(so.disk_types, o->disk_types, sizeof so.disk_types);
    so.dir_count = o->dir_count;
    so.dir_idx = o->dir_idx[0] != '\0' ? o->dir_idx : NULL;
    so.index_kind = o->index_kind;
    so.leveldb_cache_bytes = o->leveldb_cache_bytes;
    so.durability = (int)o->durability;
    so.offset_width = o->offset_width;
    so.dirty_bytes = o->dirty_bytes;
    so.write_cache = o->write_cache;
    so.disk_reads = o->disk_reads;
    so.disk_flushes = o->disk_flushes;
    so.zero_ahead_bytes = o->zero_ahead_bytes;
    so.stage_bytes = o->stage_bytes;
    so.pool_bytes = o->pool_bytes;
    memcpy(so.min_free, o->min_free, sizeof so.min_free);
    so.read_check_always = o->read_check_always;
    so.manages_trash = true;
    so.trash_ns = (uint64_t)(o->undo_days * 86400e9);
    so.vacuum_bytes_per_s = o->vacuum_bytes_per_s;
    bool skips_journal_dir = journal_dir_hangs(o->journal_dir);
    if (skips_journal_dir)
        so.dir_count--;
    int rc = disks_new(&so, found, &s->disks);
    if (rc == 0)
        rc = store_open(&so, &s->store);
    if (rc == 0 && skips_journal_dir)
        store_note_hanging_journal_dir(s->store, o->journal_dir);
    if (rc == 0)
        store_find_unused_journal_dir(s->store);
    if (rc == 0)
        disks_read_history(s->disks, s->store);
    return rc;
}

static int new_loops(struct volume_server *s)
{
    uint32_t count = s->node.o.loops + (s->node.o.connections_per_ip != 0 ? s->node.o.loops : 0);
    s->data.loops = calloc(count + GUESTS_MAX, sizeof *s->data.loops);
    s->loop_list = calloc(count, sizeof *s->loop_list);
    if (s->data.loops == NULL || s->loop_list == NULL)
        return DFS_ENOMEM;
    int rc = loop_new("vs-control", &s->control);
    for (uint32_t i = 0; rc == 0 && i < count; i++) {
        char name[32];
        struct vs_loop *l = &s->data.loops[i];
        bool is_low = i >= s->node.o.loops;
        snprintf(name, sizeof name, "vs-%s%u", is_low ? "lowprio-" : "", is_low ? i - s->node.o.loops : i);
        l->data = &s->data;
        rc = loop_new(name, &l->loop);
        if (rc == 0) {
            loop_set_index(l->loop, (int)i);
            s->loop_list[i] = l->loop;
            s->data.loop_count++;
        }
    }
    return rc;
}

/* The next four functions let a part reach one that lies above it. */
static struct grpc_channel *master_channel(void *arg, uint64_t *tried)
{
    return heartbeat_channel(((struct volume_server *)arg)->heartbeat, tried);
}

static int fetch_from_peers(void *arg, uint32_t volume_id, uint64_t key, int (*use)(void *arg, struct bytes record), void *use_arg)
{
    return repair_fetch_record(((struct volume_server *)arg)->repairer, volume_id, key, use, use_arg);
}

static void keep_key(void *arg)
{
    holder_keep_key(((struct volume_server *)arg)->holder);
}

static void on_peers(void *arg, uint32_t list_id, char *const *urls, size_t count)
{
    health_check_set_peers(((struct volume_server *)arg)->health.health_check, list_id, urls, count);
}

static int new_sets(struct volume_server *s)
{
    struct sets_deps deps = {&s->node, s->control, s->store, s->fence, s->budget, master_channel, s};
    return sets_new(&deps, &s->sets);
}

static int new_holder(struct volume_server *s)
{
    struct holder_deps deps = {&s->node, s->store, s->sets, s->fence, s->budget, s->shard_client, &s->cluster_key};
    return holder_new(&deps, &s->holder);
}

static int new_shard_client(struct volume_server *s)
{
    int rc = shard_client_new(&s->cluster_key, &s->data.metrics.shard_reads, &s->shard_client);
    s->shard_content = (struct shard_content){s->sets, s->shard_client};
    if (rc == 0)
        shard_content_serve(&s->shard_content, s->store);
    return rc;
}

static int new_background_work(struct volume_server *s)
{
    struct auto_vacuum_deps vacuum = {&s->node, s->store, s->sets, s->budget};
    struct scrub_deps scrub = {&s->node,         s->store, s->sets,           s->budget, s->caller,
                               fetch_from_peers, s,        holder_scrub_disk, s->holder};
    s->encoding = (struct encoding_deps){s->store, s->sets, s->fence, s->budget, s->shard_client};
    encoding_tasks_register(&s->encoding);
    s->converter =
        (struct converter_deps){&s->node, s->store, s->sets, s->budget, &s->shard_content, fetch_from_peers, keep_key, s};
    converter_register(&s->converter);
    int rc = auto_vacuum_new(&vacuum, &s->auto_vacuum);
    if (rc == 0)
        rc = scrub_new(&scrub, &s->scrub);
    struct repair_deps repair = {&s->node, s->control, s->store, s->sets, s->budget, &s->stamps, s->scrub, s->caller};
    return rc != 0 ? rc : repairer_new(&repair, &s->repairer);
}

static int new_legacy_shards(struct volume_server *s)
{
    struct legacy_shards_deps deps = {&s->node, s->control, s->store, s->sets, s->budget, s->caller, master_channel, s};
    int rc = legacy_shards_new(&deps, &s->legacy_shards);
    if (rc == 0)
        s->data.legacy_source = legacy_shards_source(s->legacy_shards);
    return rc;
}

static int new_heartbeat(struct volume_server *s)
{
    struct heartbeat_deps deps = {
        .node = &s->node,
        .control = s->control,
        .store = s->store,
        .sets = s->sets,
        .fence = s->fence,
        .resolvers = s->data.pool,
        .fence_writer = s->fence_writer,
        .cluster_key = &s->cluster_key,
        .limits = &s->limits,
        .asker = s->asker,
        .legacy_shards = s->legacy_shards,
        .auto_vacuum = s->auto_vacuum,
        .disconnections = &s->data.metrics.master_disconnections,
        .on_peers = on_peers,
        .arg = s,
    };
    return heartbeat_new(&deps, &s->heartbeat);
}

static int new_health(struct volume_server *s)
{
    s->health = (struct health_sources){&s->node,    s->control,   s->store, s->sets,  s->scrub, s->auto_vacuum,
                                        s->repairer, s->heartbeat, &s->gate, &s->data, NULL,     NULL,
                                        s->disks,    s->holder,    NULL};
    int rc = work_pool_new("vs-scan", 1, &s->health.scanner);
    if (rc == 0)
        rc = health_check_new(&s->health, &s->health.health_check);
    return rc != 0 ? rc : timeline_new(s->control, &volume_page_history, &s->health, &s->health.timeline);
}

static int prepare_guest(struct guests *all, struct loop *loop);

static void connect_data_path(struct volume_server *s)
{
    s->guests.data = &s->data;
    s->guests.prepare = prepare_guest;
    local_reads_init(&s->local_reads, &s->data, &s->guests);
    local_store_set(&s->local_reads.store);
    s->data.node = &s->node;
    s->data.store = s->store;
    s->data.sets = s->sets;
    s->data.stamps = &s->stamps;
    s->data.cluster_key = &s->cluster_key;
    s->data.limits = &s->limits;
    s->data.main_port = &s->ports[PORT_MAIN].listener;
    for (enum gate_port kind = PORT_MAIN; kind < ARRAY_LEN(s->ports); kind++)
        s->ports[kind] = (struct routed_port){{&s->data, kind, NULL, &s->gate}, &s->health};
}

static void maintain(void *arg);

int volume_server_new(const struct volume_options *o, const struct discovery *found, struct loop *accept_loop,
                      struct volume_server **out)
{
    struct volume_server *s = calloc(1, sizeof *s);
    if (s == NULL)
        return DFS_ENOMEM;
    s->node.o = *o;
    s->accept_loop = accept_loop;
    s->node.start_s = clock_wall_s();
    s->node.start_mono_ms = clock_mono_ms();
    cluster_key_init(&s->cluster_key);
    collection_limits_init(&s->limits);
    stamps_init(&s->stamps);
    int rc = check_options(s);
    uint32_t image_threads = s->node.o.loops < IMAGE_THREADS_MAX ? s->node.o.loops : IMAGE_THREADS_MAX;
    in_flight_init(&s->data.uploads, o->upload_limit_bytes, o->upload_wait_ms);
    in_flight_init(&s->data.downloads, o->download_limit_bytes, o->download_wait_ms);
    in_flight_init(&s->data.image_slots, IMAGE_SLOTS_PER_THREAD * image_threads, IMAGE_QUEUE_MS);
    in_flight_init(&s->data.image_memory, IMAGE_WORKERS_BYTES, IMAGE_QUEUE_MS);
    if (rc == 0) {
        find_self(s);
        rc = open_store(s, found);
    }
    if (rc == 0)
        rc = budget_new(s->store, o->background_bytes_per_s, &s->budget);
    if (rc == 0)
        rc = new_loops(s);
    if (rc == 0)
        rc = work_pool_new("vs-work", s->node.o.loops < WORK_THREADS_MIN ? WORK_THREADS_MIN : s->node.o.loops, &s->data.pool);
    if (rc == 0)
        rc = work_pool_new_low_priority("vs-inflate", s->node.o.loops, &s->data.inflaters);
    if (rc == 0)
        rc = work_pool_new("vs-images", image_threads, &s->data.images);
    if (rc == 0)
        rc = work_pool_new("vs-fence", 1, &s->fence_writer);
    if (rc == 0)
        rc = fence_new(s->store, &s->fence);
    if (rc == 0)
        rc = grpc_caller_new(TLS_GRPC_VOLUME_CLIENT, &s->caller);
    if (rc == 0)
        rc = new_sets(s);
    if (rc == 0)
        rc = new_shard_client(s);
    if (rc == 0)
        rc = volume_lookup_asker_new(s->control, s->data.pool, master_channel, s, &s->asker);
    if (rc == 0)
        rc = new_holder(s);
    if (rc == 0)
        rc = new_background_work(s);
    if (rc == 0)
        rc = new_legacy_shards(s);
    if (rc == 0)
        rc = new_heartbeat(s);
    connect_data_path(s);
    if (rc == 0)
        rc = new_health(s);
    if (rc == 0)
        rc = fid_turns_new(&s->data.turns);
    if (rc == 0)
        rc = request_results_new(&s->data.results);
    if (rc != 0) {
        volume_server_free(s);
        return rc;
    }
    loop_timer_init(&s->drain_timer, accept_loop, NULL, s);
    loop_timer_init(&s->maintain_timer, s->control, maintain, s);
    *out = s;
    return 0;
}

struct store *volume_server_store(struct volume_server *s)
{
    return s->store;
}

void volume_server_metrics(struct volume_server *s, struct text_buffer *out)
{
    vs_metrics(&s->health, out);
}

/* ---- start ---- */

static int new_clients(struct vs_loop *l)
{
    struct http_client_options co;
    http_client_options_init(&co);
    co.loop = l->loop;
    co.connect_timeout_ms = REPLICA_CONNECT_MS;
    int rc = http_client_new(&co, &l->client);
    co.read_bytes = DELETE_READ_BYTES;
    if (rc == 0)
        rc = http_client_new(&co, &l->deletes);
    co.read_bytes = RELAY_PIECE_BYTES;
    co.stall_timeout_ms = RELAY_STALL_MS;
    co.max_per_address = UINT32_MAX; /* bounded by their shares in the memory for answers: none waits for another */
    if (rc == 0)
        rc = http_client_new(&co, &l->relays);
    return rc != 0 ? rc : vs_read_loop_init(l);
}

static int attach_http_loop(struct volume_server *s, struct vs_loop *l)
{
    int rc = new_clients(l);
    if (rc == 0)
        rc = volume_lookup_new(l->loop, s->asker, &l->lookup);
    if (rc == 0)
        rc = id_source_new(l, s->control, master_channel, s, &l->ids);
    if (rc == 0)
        rc = rollback_queue_new(l, &l->rollbacks);
    if (rc == 0)
        rc = peer_watch_new(l->loop, s->sets, &l->watch);
    if (rc == 0)
        rc = put_queues_new(l, &l->put_queues);
    if (rc == 0)
        rc = put_groups_new(l, &l->put_groups);
    return rc;
}

/* What each loop does first, on its own thread. */
static int attach_loop(struct volume_server *s, struct loop *loop)
{
    int rc = store_loop_attach(s->store, loop);
    return rc == 0 && loop != s->control ? attach_http_loop(s, &s->data.loops[loop_index(loop)]) : rc;
}

static void on_attach(struct loop_call *call, void *arg)
{
    struct volume_server *s = arg;
    if (loop_index(loop_current()) >= (int)s->node.o.loops) {
        thread_lower_priority();
        disk_ring_forgo(); /* a load keeps its turn at the disk until its loop runs, so other clients would wait for this thread */
    }
    loop_call_end(call, attach_loop(s, loop_current()));
}

static int prepare_guest(struct guests *all, struct loop *loop)
{
    return attach_loop(CONTAINER_OF(all, struct volume_server, guests), loop);
}

static int start_loops(struct volume_server *s)
{
    int rc = loop_start(s->control);
    if (rc != 0)
        return rc;
    s->control_started = true;
    rc = loop_call(s->control, on_attach, s);
    for (uint32_t i = 0; rc == 0 && i < s->data.loop_count; i++) {
        rc = loop_start(s->data.loops[i].loop);
        if (rc != 0)
            break;
        s->data.loops[i].started = true;
        rc = loop_call(s->data.loops[i].loop, on_attach, s);
    }
    return rc;
}

static int open_http_port(struct volume_server *s, struct vs_port *listener, const char *host, uint16_t port, const char *option)
{
    struct http_server_options o;
    http_server_options_init(&o);
    o.accept_loop = s->accept_loop;
    o.loops = s->loop_list;
    o.loop_count = s->data.loop_count;
    o.low_priority_loops = s->data.loop_count - s->node.o.loops;
    o.connections_per_ip = s->node.o.connections_per_ip;
    o.host = host;
    o.port = port;
    o.handler = &vs_http_handler;
    o.arg = listener;
    o.tls = TLS_HTTP_VOLUME;
    o.server_header = SERVER_HEADER;
    o.cors = listener->kind != PORT_METRICS;
    o.max_connections = s->node.o.max_connections;
    o.gather_local = get_nprocs() <= FEW_CORES ? GATHER_LOCAL : 0;
    o.unpaced_local = true;
    if (s->node.o.idle_timeout_s != 0) {
        o.idle_timeout_ms = 1000 * s->node.o.idle_timeout_s;
        o.body_timeout_ms = 1000 * s->node.o.idle_timeout_s;
        if (o.head_timeout_ms > o.idle_timeout_ms)
            o.head_timeout_ms = o.idle_timeout_ms;
    }
    int rc = http_server_new(&o, &listener->http);
    if (rc != 0)
        log_error("cannot listen on %s:%u (%s): %s", host, port, option, listener_error_text(rc));
    return rc;
}

/* Each file that has gRPC methods is listed here. */
static int open_grpc_port(struct volume_server *s)
{
    struct rpc_deps deps = {&s->node, s->control, s->store, s->fence, &s->data.metrics.fenced_calls, &s->gate, &s->cluster_key};
    struct call_deps *c = &s->calls;
    const struct rpc_service services[] = {
        {trash_calls, c},  {copy_calls, c},   {delete_calls, c},     {file_calls, c},
        {record_calls, c}, {scrub_calls, c},  {server_calls, c},     {tail_calls, c},
        {vacuum_calls, c}, {volume_calls, c}, {sets_calls, s->sets}, {peer_calls, s->repairer},
        {list_calls, c},   {legacy_shard_calls, s->legacy_shards}, {adoption_calls, s->legacy_shards},
        {0},
    };
    *c = (struct call_deps){&s->node,  s->control, s->store, s->sets,        s->budget,   &s->stamps,
                            s->caller, &s->data,   s->scrub, s->auto_vacuum, s->heartbeat, s->legacy_shards};
    return rpc_server_new(&deps, services, &s->grpc);
}

static void on_control_start(struct loop_call *call, void *arg)
{
    struct volume_server *s = arg;
    sets_start(s->sets);
    heartbeat_start(s->heartbeat);
    health_check_start(s->health.health_check);
    disks_watch(s->disks);
    loop_timer_set(&s->maintain_timer, MAINTAIN_EVERY_MS);
    loop_call_end(call, 0);
}

int volume_server_start(struct volume_server *s)
{
    const struct volume_options *o = &s->node.o;
    maintenance_load(&s->node, s->store);
    int rc = open_grpc_port(s);
    if (rc != 0) {
        log_error("cannot listen on %s:%u (the volume server's -port.grpc): %s; by default it follows -port, which is -volume.port "
                  "in `dfs server`",
                  o->ip_bind_cluster, o->port_grpc, listener_error_text(rc));
        return rc;
    }
    grpc_caller_set_issued_key(s->caller, &s->cluster_key);
    rc = start_loops(s);
    if (rc == 0)
        rc = rpc_server_start(s->grpc);
    if (rc == 0)
        rc = legacy_watch_new(&(struct legacy_deps){&s->node, s->store, s->sets, s->budget, &s->stamps, s->caller}, &s->legacy);
    if (rc != 0) {
        log_error("cannot start the server's threads: %s", dfs_err_text(rc));
        return rc;
    }
    rc = open_http_port(s, &s->ports[PORT_MAIN].listener, o->ip_bind, o->port, "the volume server's -port");
    if (rc == 0 && o->port_public != 0)
        rc = open_http_port(s, &s->ports[PORT_PUBLIC].listener, o->ip_bind, o->port_public, "-port.public");
    if (rc == 0 && o->metrics_port != 0)
        rc = open_http_port(s, &s->ports[PORT_METRICS].listener, o->metrics_ip, o->metrics_port, "-metricsPort");
    if (rc != 0)
        return rc;
    rc = store_monitor_disks(s->store);
    if (rc == 0)
        rc = store_load_start(s->store);
    if (rc == 0)
        rc = scrub_start(s->scrub);
    if (rc == 0)
        rc = legacy_shards_start(s->legacy_shards);
    if (rc == 0)
        rc = disks_start(s->disks, &(struct disks_deps){&s->node, s->control, s->store, s->fence, s->sets, s->scrub, s->auto_vacuum,
                                                        s->heartbeat, s->holder});
    if (rc != 0) {
        log_error("cannot start loading volumes: %s", dfs_err_text(rc));
        return rc;
    }
    (void)loop_call(s->control, on_control_start, s);
    log_info("volume server %s listens on %s:%u and gRPC port %u, with %u HTTP threads", s->node.self_url, o->ip_bind, o->port,
             o->port_grpc, o->loops);
    return 0;
}

/* ---- while it runs ---- */
static void run_maintain(struct work *w)
{
    struct volume_server *s = CONTAINER_OF(w, struct volume_server, maintain_work);
    store_maintain(s->store);
    holder_maintain(s->holder);
}

static void done_maintain(struct work *w)
{
    struct volume_server *s = CONTAINER_OF(w, struct volume_server, maintain_work);
    s->maintaining = false;
    if (!atomic_load(&s->node.stopping))
        loop_timer_set(&s->maintain_timer, MAINTAIN_EVERY_MS);
}

static void maintain(void *arg)
{
    struct volume_server *s = arg;
    if (s->maintaining || atomic_load(&s->node.stopping))
        return;
    s->maintaining = true;
    s->maintain_work = (struct work){.loop = s->control, .run = run_maintain, .done = done_maintain};
    work_submit(store_pool(s->store), &s->maintain_work);
}

/* ---- drain ---- */
struct control_stop {
    struct loop_msg msg;
    struct volume_server *s;
};

static void on_control_stop(struct loop_msg *msg)
{
    struct control_stop *c = CONTAINER_OF(msg, struct control_stop, msg);
    heartbeat_stop(c->s->heartbeat);
    rpc_server_drain(c->s->grpc);
    loop_timer_cancel(&c->s->maintain_timer);
    free(c);
}

static uint32_t open_connections(const struct volume_server *s)
{
    uint32_t n = 0;
    for (size_t i = 0; i < ARRAY_LEN(s->ports); i++)
        if (s->ports[i].listener.http != NULL)
            n += http_server_connections(s->ports[i].listener.http);
    return n;
}

static void on_drain(void *arg)
{
    struct volume_server *s = arg;
    uint32_t n = open_connections(s);
    if (n > 0 && clock_mono_ms() < s->drain_until_ms) {
        loop_timer_set(&s->drain_timer, DRAIN_POLL_MS);
        return;
    }
    if (n > 0)
        log_warning("stopping with %u connections open", n);
    s->drained(s->drained_arg);
}

static void close_ports(void *arg)
{
    struct volume_server *s = arg;
    struct control_stop *c = calloc(1, sizeof *c);
    atomic_store(&s->node.stopping, true);
    in_flight_close(&s->data.uploads);
    in_flight_close(&s->data.image_slots);
    in_flight_close(&s->data.image_memory);
    if (c != NULL && s->control_started) { /* the master first: no new ids for this server */
        c->msg.run = on_control_stop;
        c->s = s;
        loop_post(s->control, &c->msg);
    } else {
        free(c);
    }
    for (size_t i = 0; i < ARRAY_LEN(s->ports); i++)
        if (s->ports[i].listener.http != NULL)
            http_server_drain(s->ports[i].listener.http);
    s->drain_until_ms = clock_mono_ms() + s->drain_timeout_ms;
    loop_timer_release(&s->drain_timer);
    loop_timer_init(&s->drain_timer, s->accept_loop, on_drain, s);
    loop_timer_set(&s->drain_timer, 0);
}

static void on_last_heartbeat(struct loop_msg *msg)
{
    heartbeat_stop(CONTAINER_OF(msg, struct volume_server, leave_msg)->heartbeat);
}

/* In the pause, clients and load balancers learn that the server has left, while it still serves those that have not. */
static void pause_and_close_ports(struct volume_server *s)
{
    if (s->node.o.pre_stop_s == 0 || !s->control_started) {
        close_ports(s);
        return;
    }
    log_info("the ports close in %u s (-preStopSeconds)", s->node.o.pre_stop_s);
    s->leave_msg.run = on_last_heartbeat;
    loop_post(s->control, &s->leave_msg);
    loop_timer_release(&s->drain_timer);
    loop_timer_init(&s->drain_timer, s->accept_loop, close_ports, s);
    loop_timer_set(&s->drain_timer, 1000ull * s->node.o.pre_stop_s);
}

static void on_leader_knows(struct loop_msg *msg)
{
    pause_and_close_ports(CONTAINER_OF(msg, struct volume_server, leave_msg));
}

static void on_left(void *arg)
{
    struct volume_server *s = arg;
    s->leave_msg.run = on_leader_knows;
    loop_post(s->accept_loop, &s->leave_msg);
}

static void on_leave(struct loop_msg *msg)
{
    struct volume_server *s = CONTAINER_OF(msg, struct volume_server, leave_msg);
    sets_leave(s->sets, on_left, s);
}

void volume_server_tune(struct volume_server *s, const struct volume_options *o)
{
    __atomic_store_n(&s->node.o.slow_ms, o->slow_ms, __ATOMIC_RELAXED);
    budget_set(s->budget, o->background_bytes_per_s);
    scrub_set_days(s->scrub, o->scrub_days);
}

void volume_server_reload_dirs(struct volume_server *s, struct dir_reload *r)
{
    disks_reload(s->disks, r);
}

void volume_server_drain(struct volume_server *s, uint32_t timeout_ms, void (*done)(void *arg), void *arg)
{
    s->drain_timeout_ms = timeout_ms;
    s->drained = done;
    s->drained_arg = arg;
    s->leave_msg.run = on_leave;
    if (heartbeat_connected(s->heartbeat) && sets_in_force(s->sets))
        loop_post(s->control, &s->leave_msg);
    else
        pause_and_close_ports(s);
}

/* ---- free ---- */
static void stop_loops(struct volume_server *s)
{
    for (uint32_t i = 0; i < s->data.loop_count; i++)
        if (s->data.loops[i].started) {
            loop_stop(s->data.loops[i].loop);
            loop_join(s->data.loops[i].loop);
        }
    if (s->control_started) {
        loop_stop(s->control);
        loop_join(s->control);
    }
}

static uint32_t loops_and_guests(const struct volume_server *s)
{
    return s->data.loop_count + guests_count(&s->guests);
}

/* Requests may still be held by the store or by calls to others: those end first, then the ports close what is left. */
static void free_ports(struct volume_server *s)
{
    if (s->data.images != NULL)
        work_pool_free(s->data.images);
    if (s->data.pool != NULL)
        work_pool_free(s->data.pool);
    legacy_shards_end_reads(s->legacy_shards);
    work_pool_free(s->data.inflaters);
    work_pool_free(s->fence_writer);
    work_pool_free(s->health.scanner);
    holder_stop(s->holder);
    s->data.images = s->data.pool = s->data.inflaters = s->fence_writer = s->health.scanner = NULL;
    for (uint32_t i = 0; i < loops_and_guests(s); i++)
        id_source_stop(s->data.loops[i].ids);
    if (s->store != NULL)
        store_stop(s->store);
    for (uint32_t i = 0; i < loops_and_guests(s); i++) {
        struct http_client *clients[] = {s->data.loops[i].client, s->data.loops[i].deletes, s->data.loops[i].relays};
        vs_read_loop_stop(&s->data.loops[i]);
        shard_reader_stop(s->data.loops[i].shards);
        put_queues_stop(s->data.loops[i].put_queues);
        put_groups_stop(s->data.loops[i].put_groups);
        for (size_t k = 0; k < ARRAY_LEN(clients); k++)
            if (clients[k] != NULL)
                http_client_stop(clients[k]); /* what ends with one may still turn to another */
    }
    for (uint32_t i = 0; i < loops_and_guests(s); i++)
        if (s->data.loops[i].loop != NULL)
            loop_run_posted(s->data.loops[i].loop); /* a put may have to return to the loop of its request */
    for (size_t i = 0; i < ARRAY_LEN(s->ports); i++)
        if (s->ports[i].listener.http != NULL)
            http_server_free(s->ports[i].listener.http);
}

void volume_server_free(struct volume_server *s)
{
    if (s == NULL)
        return;
    local_store_set(NULL);
    atomic_store(&s->node.stopping, true);
    disks_stop(s->disks);
    budget_stop(s->budget);
    shard_client_stop(s->shard_client);
    if (s->auto_vacuum != NULL)
        tasks_stop(sets_tasks(s->sets), TASK_BIT(TASK_VACUUM) | TASK_BIT(TASK_RECLAIM));
    in_flight_close(&s->data.uploads);
    in_flight_close(&s->data.downloads);
    in_flight_close(&s->data.image_slots);
    in_flight_close(&s->data.image_memory);
    grpc_caller_stop(s->caller);
    scrub_stop(s->scrub);
    repairer_stop(s->repairer);
    legacy_shards_stop(s->legacy_shards);
    rpc_server_stop(s->grpc);
    legacy_watch_free(s->legacy);
    stop_loops(s);
    sets_stop(s->sets);
    free_ports(s);
    if (s->control != NULL)
        loop_run_posted(s->control); /* ends of calls that the store was busy with */
    loop_timer_release(&s->maintain_timer);
    loop_timer_release(&s->drain_timer);
    disks_free(s->disks);
    timeline_free(s->health.timeline);
    health_check_free(s->health.health_check);
    heartbeat_free(s->heartbeat);
    rpc_server_free(s->grpc);
    volume_lookup_asker_free(s->asker);
    fid_turns_free(s->data.turns);
    for (uint32_t i = 0; i < loops_and_guests(s); i++) {
        struct vs_loop *l = &s->data.loops[i];
        http_client_free(l->client);
        http_client_free(l->deletes);
        http_client_free(l->relays);
        rollback_queue_free(l->rollbacks);
        peer_watch_free(l->watch);
        put_queues_free(l->put_queues);
        put_groups_free(l->put_groups);
        volume_lookup_free(l->lookup);
        id_source_free(l->ids);
        vs_read_loop_release(l);
    }
    scrub_free(s->scrub);
    holder_free(s->holder);
    /* Its threads may still be waking a loop that has taken their message already. */
    if (s->store != NULL)
        store_free(s->store);
    /* This joins the last thread of the server, which reads the cluster key.  What threads share is released only below. */
    grpc_caller_free(s->caller);
    for (uint32_t i = 0; i < loops_and_guests(s); i++)
        loop_free(s->data.loops[i].loop);
    if (s->control != NULL)
        loop_free(s->control);
    free(s->data.loops);
    free(s->loop_list);
    gate_release(&s->gate);
    collection_limits_release(&s->limits);
    cluster_key_release(&s->cluster_key);
    stamps_release(&s->stamps);
    request_results_free(s->data.results);
    in_flight_release(&s->data.uploads);
    in_flight_release(&s->data.downloads);
    in_flight_release(&s->data.image_slots);
    in_flight_release(&s->data.image_memory);
    legacy_shards_free(s->legacy_shards);
    repairer_free(s->repairer);
    auto_vacuum_free(s->auto_vacuum);
    budget_free(s->budget);
    shard_client_free(s->shard_client);
    sets_free(s->sets);
    fence_free(s->fence);
    free(s);
}
