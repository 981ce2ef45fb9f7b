/* The gRPC service: what gateways and SeaweedFS's shell ask now and then. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "master/admin/collection_delete.h"
#include "master/api/keep_connected.h"
#include "master/api/master_grpc.h"
#include "master/assign/assign_error.h"
#include "master/lookup/collections.h"
#include "master/lookup/lookup.h"
#include "master/topology/legacy_shards.h"
#include "master/vacuum/vacuum.h"
#include "master/vacuum/vacuum_policy.h"
#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/auth/gate.h"
#include "net/grpc/pb_text.h"

/* ---- ListClusterNodes, Statistics ---- */

static void on_list_cluster_nodes(struct grpc_call *call, struct bytes message)
{
    MasterPb__ListClusterNodesRequest *req = grpc_request(call, &master_pb__list_cluster_nodes_request__descriptor, message);

    if (req == NULL)
        return;
    keep_connected_cluster_nodes(api_of_call(call), call, req->client_type);
    grpc_request_free(req);
}

static unsigned replicas_of(const struct master_node *self, const char *replication)
{
    struct replica_placement rp = self->default_placement;

    if (replication[0] != '\0')
        (void)replica_placement_parse(bytes_str(replication), &rp);
    return replica_placement_copies(rp);
}

/* For df of a mounted filer: total and used count every copy; the logical ones say what is there for a writer with that
 * replication. */
static void on_statistics(struct grpc_call *call, struct bytes message)
{
    MasterPb__StatisticsRequest *req = grpc_request(call, &master_pb__statistics_request__descriptor, message);
    MasterPb__StatisticsResponse resp = MASTER_PB__STATISTICS_RESPONSE__INIT;
    struct master_api *api = api_of_call(call);
    struct topo_usage usage, cluster;
    struct topology_sums sums;
    uint8_t disk_type = DISK_TYPE_ANY;
    uint64_t free_bytes;

    if (req == NULL)
        return;
    if (req->disk_type[0] != '\0')
        (void)disk_types_find(&api->topology->disk_types, bytes_str(req->disk_type), &disk_type);
    cluster = topology_usage_on(api->topology, NULL, disk_type);
    usage = req->collection[0] != '\0' ? topology_usage_on(api->topology, req->collection, disk_type) : cluster;
    topology_sums_on(api->topology, disk_type, &sums);
    resp.total_size = sums.max_volumes * api->topology->size_limit_bytes;
    resp.used_size = usage.all_bytes;
    resp.file_count = usage.files;
    free_bytes = resp.total_size > cluster.all_bytes ? resp.total_size - cluster.all_bytes : 0;
    resp.logical_used_size = usage.bytes;
    resp.logical_total_size = usage.bytes + free_bytes / replicas_of(api->self, req->replication);
    grpc_call_reply(call, &resp.base);
    grpc_request_free(req);
}

/* ---- collections ---- */

struct collection_names {
    const struct master_api *api;
    MasterPb__Collection *storage, **list;
    size_t n, cap;
};

static int add_name(struct volume_layout *l, void *arg)
{
    struct collection_names *c = arg;

    if (!collection_layout_exists(c->api->lookups, l))
        return 0;
    for (size_t i = 0; i < c->n; i++)
        if (strcmp(c->storage[i].name, l->collection) == 0)
            return 0;
    if (c->n < c->cap) {
        master_pb__collection__init(&c->storage[c->n]);
        c->storage[c->n].name = l->collection;
        c->list[c->n] = &c->storage[c->n];
        c->n++;
    }
    return 0;
}

static bool collect_names(struct master_api *api, struct collection_names *c)
{
    c->api = api;
    c->cap = api->topology->layout_count;
    c->storage = calloc(c->cap + 1, sizeof *c->storage);
    c->list = calloc(c->cap + 1, sizeof *c->list);
    if (c->storage == NULL || c->list == NULL)
        return false;
    volume_layout_each(api->topology, add_name, c);
    return true;
}

/* Ends the call when a list of collections would miss some. */
static bool refused_while_starting(struct grpc_call *call)
{
    if (!lookup_starting(api_of_call(call)->lookups))
        return false;
    grpc_call_finish(call, GRPC_UNAVAILABLE, "collections: " LOOKUP_STARTING);
    return true;
}

static void on_collection_list(struct grpc_call *call, struct bytes)
{
    MasterPb__CollectionListResponse resp = MASTER_PB__COLLECTION_LIST_RESPONSE__INIT;
    struct collection_names c = {0};

    if (refused_while_starting(call))
        return;
    if (collect_names(api_of_call(call), &c)) {
        resp.collections = c.list;
        resp.n_collections = c.n;
        grpc_call_reply(call, &resp.base);
    } else {
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, "out of memory");
    }
    free(c.storage);
    free(c.list);
}

static void on_job_ended(struct job_waiter *w, int rc, const char *why)
{
    pending_done(CONTAINER_OF(w, struct pending_call, wait), rc, why);
}

static void on_collection_delete(struct grpc_call *call, struct bytes message)
{
    MasterPb__CollectionDeleteRequest *req = grpc_request(call, &master_pb__collection_delete_request__descriptor, message);
    MasterPb__CollectionDeleteResponse resp = MASTER_PB__COLLECTION_DELETE_RESPONSE__INIT;
    struct pending_call *p;
    int rc;

    if (req == NULL)
        return;
    p = pending_new(call, message);
    if (p != NULL) {
        p->wait.fn = on_job_ended;
        rc = collection_delete(p->api->deleter, bytes_str(req->name), &p->wait);
        if (rc == DFS_ENOTFOUND) /* deleting what is not there is what was wanted */
            grpc_call_reply(call, &resp.base);
        else if (rc == DFS_EAGAIN)
            grpc_call_finish(call, GRPC_UNAVAILABLE, "collection '%.100s': " LOOKUP_STARTING, req->name);
        else if (rc == DFS_EDENIED && topology_collection_role(p->api->topology, req->name) != COLLECTION_USER)
            grpc_call_finish(call, GRPC_FAILED_PRECONDITION, COLLECTION_NOT_DELETABLE, req->name);
        else if (rc != 0)
            grpc_call_finish(call, grpc_status_from_err(rc), "collection '%.100s': %s", req->name, dfs_err_text(rc));
        if (rc != 0)
            pending_free(p);
    }
    grpc_request_free(req);
}

static void on_collection_statistics(struct grpc_call *call, struct bytes)
{
    MasterPb__CollectionStatisticsResponse resp = MASTER_PB__COLLECTION_STATISTICS_RESPONSE__INIT;
    struct master_api *api = api_of_call(call);
    struct collection_names c = {0};
    MasterPb__CollectionStatistics *storage = NULL, **list = NULL;

    if (refused_while_starting(call))
        return;
    if (collect_names(api, &c)) {
        storage = calloc(c.n + 1, sizeof *storage);
        list = calloc(c.n + 1, sizeof *list);
    }
    if (storage == NULL || list == NULL) {
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, "out of memory");
        goto out;
    }
    for (size_t i = 0; i < c.n; i++) {
        struct topo_usage usage = topology_usage(api->topology, c.storage[i].name);

        master_pb__collection_statistics__init(&storage[i]);
        storage[i].collection = c.storage[i].name;
        storage[i].file_count = usage.files + usage.deleted_files;
        storage[i].delete_count = usage.deleted_files;
        storage[i].deleted_byte_count = usage.deleted_bytes;
        storage[i].size = usage.bytes + usage.deleted_bytes;
        storage[i].physical_size = usage.disk_bytes;
        storage[i].volume_count = usage.volumes;
        list[i] = &storage[i];
    }
    resp.collections = list;
    resp.n_collections = c.n;
    grpc_call_reply(call, &resp.base);
out:
    free(storage);
    free(list);
    free(c.storage);
    free(c.list);
}

/* ---- VolumeList: the whole topology as one message, built in an arena that goes with it ---- */

struct arena {
    void **blocks;
    size_t n, cap;
    bool failed;
    bool only_blobs; /* SeaweedFS's shell would try to check and move the gateways' volumes, and be rejected */
};

static void *arena_new(struct arena *a, size_t n)
{
    void *p = ARRAY_RESERVE(a->blocks, a->cap, a->n + 1) ? calloc(1, n != 0 ? n : 1) : NULL;

    if (p == NULL)
        a->failed = true;
    else
        a->blocks[a->n++] = p;
    return p;
}

static void arena_release(struct arena *a)
{
    for (size_t i = 0; i < a->n; i++)
        free(a->blocks[i]);
    free(a->blocks);
}

static MasterPb__VolumeInformationMessage *describe_volume(struct arena *a, const struct data_node *n, struct topo_volume *v)
{
    MasterPb__VolumeInformationMessage *i = arena_new(a, sizeof *i);
    const struct replica *r = topo_volume_replica(v, n);

    if (i == NULL)
        return NULL;
    master_pb__volume_information_message__init(i);
    i->id = v->id;
    i->size = r->size_bytes;
    i->collection = v->layout->collection;
    i->file_count = r->file_count;
    i->delete_count = r->delete_count;
    i->deleted_byte_count = r->deleted_bytes;
    i->read_only = r->read_only;
    i->read_only_can_delete = r->can_delete;
    i->replica_placement = replica_placement_to_byte(v->layout->placement);
    i->version = v->version;
    i->ttl = ttl_to_u32(v->layout->ttl);
    i->compact_revision = r->compact_revision;
    i->modified_at_second = r->modified_s;
    i->disk_id = r->disk_id;
    i->disk_type = v->layout->topology->disk_types.names[r->disk_type];
    return i;
}

/* The disks of a server, a rack, a data center or the cluster, by type. */
struct place_disks {
    struct node_disks by_type[DISK_TYPES_MAX];
};

static void add_node(struct place_disks *sums, const struct data_node *n)
{
    for (uint8_t type = 0; type <= n->last_type; type++) {
        struct node_disks d = data_node_disks(n, type);

        sums->by_type[type].max_volumes += d.max_volumes;
        sums->by_type[type].volume_count += d.volume_count;
    }
    /* A journal directory shows no free slots, so that `weed shell` moves nothing there. */
    sums->by_type[DISK_TYPE_JOURNAL].max_volumes += data_node_disks(n, DISK_TYPE_JOURNAL).volume_count;
    sums->by_type[DISK_TYPE_JOURNAL].volume_count += data_node_disks(n, DISK_TYPE_JOURNAL).volume_count;
}

static void list_volumes(struct arena *a, MasterPb__DiskInfo *d, struct data_node *n, uint8_t disk_type)
{
    struct node_disks disks = data_node_disks(n, disk_type);

    d->disk_total_bytes = disks.total_bytes;
    d->disk_free_bytes = disks.free_bytes;
    d->volume_infos = arena_new(a, disks.volume_count * sizeof *d->volume_infos);
    for (uint32_t i = 0; !a->failed && i < n->volume_count; i++) {
        struct topo_volume *v = n->volumes[i];

        if (a->only_blobs && volume_layout_role(v->layout) != COLLECTION_USER)
            continue;
        if (topo_volume_replica(v, n)->disk_type == disk_type && (!v->by_set || topo_volume_names(v, n)))
            d->volume_infos[d->n_volume_infos++] = describe_volume(a, n, v);
    }
}

/* A backup learns from this list that it leaves these volumes out. */
static void list_legacy_shards(struct arena *a, MasterPb__DiskInfo *d, const struct legacy_holdings *all)
{
    d->ec_shard_infos = arena_new(a, all->count * sizeof *d->ec_shard_infos);
    for (const struct legacy_holding *h = all->v; !a->failed && h < all->v + all->count; h++) {
        MasterPb__VolumeEcShardInformationMessage *m = h->held ? NULL : arena_new(a, sizeof *m);

        if (m == NULL)
            continue;
        master_pb__volume_ec_shard_information_message__init(m);
        m->id = h->volume_id;
        m->collection = pb_text(h->collection);
        m->ec_index_bits = h->shards;
        m->disk_type = d->type;
        m->encode_ts_ns = (int64_t)h->encoded_ns;
        d->ec_shard_infos[d->n_ec_shard_infos++] = m;
    }
}

/* One entry for each disk type that the place has, or an empty one for hdd.  Only those of a server (n) list volumes. */
static MasterPb__DiskInfoEntry **describe_disks(struct arena *a, const struct topology *t, const struct place_disks *sums,
                                                struct data_node *n, size_t *count)
{
    MasterPb__DiskInfoEntry **list = arena_new(a, (t->disk_types.last + 2u) * sizeof *list);

    for (uint8_t type = DISK_TYPES_MAX; type-- > 0;) {
        uint64_t max = sums->by_type[type].max_volumes, used = sums->by_type[type].volume_count;
        MasterPb__DiskInfoEntry *e;
        MasterPb__DiskInfo *d;

        if (max + used == 0 && (type != DISK_TYPE_HDD || *count > 0))
            continue;
        e = arena_new(a, sizeof *e);
        d = arena_new(a, sizeof *d);
        if (a->failed)
            break;
        master_pb__disk_info_entry__init(e);
        master_pb__disk_info__init(d);
        e->info = d;
        e->disk_type = d->type = pb_text(t->disk_types.names[type]);
        list[(*count)++] = e;
        d->volume_count = (int64_t)used;
        d->max_volume_count = (int64_t)max;
        d->free_volume_count = (int64_t)(max > used ? max - used : 0);
        d->active_volume_count = (int64_t)used;
        if (n != NULL)
            list_volumes(a, d, n, type);
    }
    return list;
}

static MasterPb__DataNodeInfo *describe_node(struct arena *a, const struct topology *t, struct data_node *n)
{
    MasterPb__DataNodeInfo *i = arena_new(a, sizeof *i);
    struct place_disks sums = {0};

    if (i == NULL)
        return NULL;
    master_pb__data_node_info__init(i);
    i->id = n->id;
    i->address = n->url;
    i->grpc_port = n->addr.grpc_port;
    add_node(&sums, n);
    i->disk_infos = describe_disks(a, t, &sums, n, &i->n_disk_infos);
    if (n->legacy_shards != NULL && !a->failed && i->n_disk_infos > 0)
        list_legacy_shards(a, i->disk_infos[0]->info, n->legacy_shards);
    return i;
}

static MasterPb__RackInfo *describe_rack(struct arena *a, const struct topology *t, struct data_node *first)
{
    MasterPb__RackInfo *r = arena_new(a, sizeof *r);
    struct place_disks sums = {0};

    if (r == NULL)
        return NULL;
    master_pb__rack_info__init(r);
    r->id = first->rack;
    r->data_node_infos = arena_new(a, t->node_count * sizeof *r->data_node_infos);
    for (struct data_node *n = first; !a->failed && n != NULL; n = n->next) {
        if (!n->up || strcmp(n->rack, first->rack) != 0 || strcmp(n->data_center, first->data_center) != 0)
            continue;
        r->data_node_infos[r->n_data_node_infos++] = describe_node(a, t, n);
        add_node(&sums, n);
    }
    r->disk_infos = describe_disks(a, t, &sums, NULL, &r->n_disk_infos);
    return r;
}

static MasterPb__DataCenterInfo *describe_data_center(struct arena *a, const struct topology *t, struct data_node *first)
{
    MasterPb__DataCenterInfo *d = arena_new(a, sizeof *d);
    struct place_disks sums = {0};

    if (d == NULL)
        return NULL;
    master_pb__data_center_info__init(d);
    d->id = first->data_center;
    d->rack_infos = arena_new(a, t->node_count * sizeof *d->rack_infos);
    for (struct data_node *n = first; !a->failed && n != NULL; n = n->next) {
        if (!n->up || strcmp(n->data_center, first->data_center) != 0)
            continue;
        if (topology_first_of_rack(n))
            d->rack_infos[d->n_rack_infos++] = describe_rack(a, t, n);
        add_node(&sums, n);
    }
    d->disk_infos = describe_disks(a, t, &sums, NULL, &d->n_disk_infos);
    return d;
}

static void on_volume_list(struct grpc_call *call, struct bytes message)
{
    MasterPb__VolumeListResponse resp = MASTER_PB__VOLUME_LIST_RESPONSE__INIT;
    MasterPb__TopologyInfo t = MASTER_PB__TOPOLOGY_INFO__INIT;
    struct master_api *api = api_of_call(call);
    struct place_disks sums = {0};
    struct arena a = {.only_blobs = relay_is_keyless(call, message)};

    TOPOLOGY_FOREACH_NODE(n, api->topology)
        if (n->up)
            add_node(&sums, n);
    t.id = (char *)(uintptr_t)sequencer_cluster_id(api->sequencer);
    t.data_center_infos = arena_new(&a, api->topology->node_count * sizeof *t.data_center_infos);
    for (struct data_node *n = api->topology->nodes; !a.failed && n != NULL; n = n->next)
        if (n->up && topology_first_of_data_center(n))
            t.data_center_infos[t.n_data_center_infos++] = describe_data_center(&a, api->topology, n);
    t.disk_infos = describe_disks(&a, api->topology, &sums, NULL, &t.n_disk_infos);
    resp.topology_info = &t;
    resp.volume_size_limit_mb = api->topology->size_limit_bytes >> 20;
    if (a.failed)
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, "out of memory");
    else
        grpc_call_reply(call, &resp.base);
    arena_release(&a);
}

/* ---- growth and vacuum ---- */

static void on_grown(struct job_waiter *w, int rc, const char *why)
{
    struct pending_call *p = CONTAINER_OF(w, struct pending_call, wait);

    pending_finish(p, rc == 0 ? GRPC_OK : GRPC_UNKNOWN, rc == DFS_ESTALE ? GROWTH_IN_DOUBT : why);
}

static void start_grow(struct grpc_call *call, const MasterPb__VolumeGrowRequest *req, bool is_keyless)
{
    struct growth_request g = {.count = req->writable_volume_count};
    struct assign *a = calloc(1, sizeof *a);
    struct pending_call *p = a != NULL ? pending_new(call, BYTES_NONE) : NULL;
    int rc;

    if (p == NULL) {
        free(a);
        return;
    }
    a->assigner = p->api->assigner;
    a->collection = bytes_str(req->collection);
    a->replication = bytes_str(req->replication);
    a->ttl = bytes_str(req->ttl);
    a->disk = bytes_str(req->disk_type);
    a->grows = true;
    a->is_keyless = is_keyless;
    g.filter = a->filter = (struct placement_filter){
        .data_center = bytes_str(req->data_center), .rack = bytes_str(req->rack), .data_node = bytes_str(req->data_node)};
    rc = assign_layout(a, &g.layout);
    if (rc == 0 && volume_growth_active(g.layout)) {
        rc = DFS_EBUSY;
        snprintf(a->reason, sizeof a->reason, "these volumes are already being created: try again when that is done");
    }
    if (rc == 0) {
        p->wait.fn = on_grown;
        rc = volume_growth_start(p->api->grower, &g, &p->wait, a->reason, sizeof a->reason);
    }
    if (rc != 0) {
        grpc_call_finish(call, grpc_status_from_err(rc), "%s", a->reason[0] != '\0' ? a->reason : dfs_err_text(rc));
        pending_free(p);
    }
    free(a);
}

static void on_volume_grow(struct grpc_call *call, struct bytes message)
{
    MasterPb__VolumeGrowRequest *req = grpc_request(call, &master_pb__volume_grow_request__descriptor, message);

    if (req == NULL)
        return;
    start_grow(call, req, relay_is_keyless(call, message));
    grpc_request_free(req);
}

static void on_vacuum_volume(struct grpc_call *call, struct bytes message)
{
    MasterPb__VacuumVolumeRequest *req = grpc_request(call, &master_pb__vacuum_volume_request__descriptor, message);
    struct pending_call *p = req != NULL ? pending_new(call, message) : NULL;
    int rc;

    if (p != NULL) {
        p->wait.fn = on_job_ended;
        rc = vacuum_start(p->api->vacuums, req->garbage_threshold, req->volume_id,
                          req->collection[0] != '\0' ? req->collection : NULL, relay_is_keyless(call, message), &p->wait);
        if (rc != 0) {
            grpc_call_finish(call, grpc_status_from_err(rc), "%s", dfs_err_text(rc));
            pending_free(p);
        }
    }
    grpc_request_free(req);
}

static void on_disable_vacuum(struct grpc_call *call, struct bytes message)
{
    MasterPb__DisableVacuumResponse resp = MASTER_PB__DISABLE_VACUUM_RESPONSE__INIT;

    /* It would also stop the gateways' collections from freeing space. */
    if (relay_is_keyless(call, message) && raft_cluster_fsm(api_of_call(call)->raft)->journals.log_collection[0] != '\0') {
        grpc_call_finish(call, GRPC_UNAUTHENTICATED, GATE_GATEWAYS_NEED_KEY);
        return;
    }
    vacuum_policy_enable(api_of_call(call)->vacuums, false);
    grpc_call_reply(call, &resp.base);
}

static void on_enable_vacuum(struct grpc_call *call, struct bytes)
{
    MasterPb__EnableVacuumResponse resp = MASTER_PB__ENABLE_VACUUM_RESPONSE__INIT;

    vacuum_policy_enable(api_of_call(call)->vacuums, true);
    grpc_call_reply(call, &resp.base);
}

/* ---- VolumeMarkReadonly ---- */

/* The volume server itself reports the change too; this only makes it quick.  Nobody without the key speaks for one that has it. */
static void on_mark_readonly(struct grpc_call *call, struct bytes message)
{
    MasterPb__VolumeMarkReadonlyRequest *req = grpc_request(call, &master_pb__volume_mark_readonly_request__descriptor, message);
    MasterPb__VolumeMarkReadonlyResponse resp = MASTER_PB__VOLUME_MARK_READONLY_RESPONSE__INIT;
    struct master_api *api = api_of_call(call);
    char url[ADDR_TEXT_MAX];
    struct data_node *n;
    struct topo_volume *v;
    struct replica *r;

    if (req == NULL)
        return;
    addr_join(bytes_str(req->ip), req->port, url);
    n = topology_find_node(api->topology, bytes_str(url));
    v = topology_find(api->topology, req->volume_id);
    r = n != NULL && v != NULL ? topo_volume_replica(v, n) : NULL;
    if (r != NULL && !(n->has_key && relay_is_keyless(call, message))) {
        struct replica now = *r;

        now.read_only = req->is_readonly;
        now.can_delete = false;
        topology_amend(api->topology, v, &now);
    }
    grpc_call_reply(call, &resp.base);
    grpc_request_free(req);
}

#define UNARY(name, fn) const struct grpc_call_ops name = {.on_message = (fn), .on_closed = grpc_ignore_closed}
#define PENDING(name, fn) const struct grpc_call_ops name = {.on_message = (fn), .on_closed = pending_closed}
UNARY(list_cluster_nodes_ops, on_list_cluster_nodes);
UNARY(statistics_ops, on_statistics);
UNARY(collection_list_ops, on_collection_list);
PENDING(collection_delete_ops, on_collection_delete);
UNARY(collection_statistics_ops, on_collection_statistics);
UNARY(volume_list_ops, on_volume_list);
PENDING(volume_grow_ops, on_volume_grow);
PENDING(vacuum_volume_ops, on_vacuum_volume);
UNARY(disable_vacuum_ops, on_disable_vacuum);
UNARY(enable_vacuum_ops, on_enable_vacuum);
UNARY(mark_readonly_ops, on_mark_readonly);
