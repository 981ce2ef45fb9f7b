/* Status documents. */
#include "master/health/master_status.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "master/base/job.h"
#include "master/base/sequencer.h"
#include "master/health/monitor.h"
#include "master/lookup/collections.h"
#include "master/lookup/lookup.h"
#include "master/topology/legacy_shards.h"
#include "master/vacuum/vacuum.h"
#include "needle/check.h"
#include "needle/order.h"
#include "needle/superblock.h"
#include "net/text/text_buffer.h"
#include "net/version.h"

/* ---- /dir/status ---- */

/* " 2 4 6 14 16-17": as SeaweedFS writes the ids of a server. */
static void put_volume_ids(struct jsonw *w, const struct data_node *n)
{
    uint32_t *ids = malloc(((size_t)n->volume_count + 1) * sizeof *ids);
    struct text_buffer t = {0};

    for (uint32_t i = 0; ids != NULL && i < n->volume_count; i++)
        ids[i] = n->volumes[i]->id;
    if (ids != NULL)
        qsort(ids, n->volume_count, sizeof *ids, order_by_u32);
    for (uint32_t i = 0; ids != NULL && i < n->volume_count;) {
        uint32_t j = i;

        while (j + 1 < n->volume_count && ids[j + 1] == ids[j] + 1)
            j++;
        text_printf(&t, j > i ? " %u-%u" : " %u", ids[i], ids[j]);
        i = j + 1;
    }
    jsonw_put_string(w, "VolumeIds", bytes_of(t.data, t.failed ? 0 : t.len));
    text_release(&t);
    free(ids);
}

static void put_node(struct jsonw *w, const struct data_node *n)
{
    jsonw_object(w);
    jsonw_put_str(w, "Url", n->url);
    jsonw_put_str(w, "PublicUrl", n->public_url);
    jsonw_put_u64(w, "Volumes", n->volume_count);
    jsonw_put_u64(w, "EcShards", legacy_shards_count(n));
    jsonw_put_u64(w, "Max", n->max_volumes);
    jsonw_put_u64(w, "Free", data_node_free_slots(n));
    put_volume_ids(w, n);
    if (n->last_error[0] != '\0')
        jsonw_put_str(w, "LastError", n->last_error);
    jsonw_object_end(w);
}

static void put_racks(const struct topology *t, struct jsonw *w, const char *data_center)
{
    jsonw_put_array(w, "Racks");
    for (const struct data_node *n = t->nodes; n != NULL; n = n->next) {
        if (!n->up || strcmp(n->data_center, data_center) != 0 || !topology_first_of_rack(n))
            continue;
        jsonw_object(w);
        jsonw_put_str(w, "Id", n->rack);
        jsonw_put_array(w, "DataNodes");
        for (const struct data_node *o = n; o != NULL; o = o->next)
            if (o->up && strcmp(o->data_center, data_center) == 0 && strcmp(o->rack, n->rack) == 0)
                put_node(w, o);
        jsonw_array_end(w);
        jsonw_object_end(w);
    }
    jsonw_array_end(w);
}

static void put_ttl(struct jsonw *w, struct ttl ttl)
{
    char text[TTL_TEXT_MAX];

    jsonw_put_string(w, "ttl", bytes_of(text, ttl_format(ttl, text)));
}

static void put_id(const struct topo_volume *v, void *arg)
{
    jsonw_u64(arg, v->id);
}

struct layout_list {
    const struct lookups *lookups;
    struct jsonw *w;
};

static int put_layout(struct volume_layout *l, void *arg)
{
    const struct layout_list *list = arg;
    struct jsonw *w = list->w;
    char rp[4];

    if (!collection_layout_exists(list->lookups, l))
        return 0;
    replica_placement_format(l->placement, rp);
    jsonw_object(w);
    jsonw_put_str(w, "replication", rp);
    put_ttl(w, l->ttl);
    jsonw_put_array(w, "writables");
    volume_layout_each_writable(l, put_id, w);
    jsonw_array_end(w);
    jsonw_put_str(w, "collection", l->collection);
    jsonw_put_str(w, "diskType", disk_types_shown(&l->topology->disk_types, l->disk_type));
    jsonw_object_end(w);
    return 0;
}

/* Servers, and single volumes of servers, that are refused because they are not this cluster's; listed until that is mended. */
static void put_refused(struct monitor *monitor, struct jsonw *w)
{
    jsonw_put_array(w, "Refused");
    for (const struct data_node *n = monitor->topology->nodes; n != NULL; n = n->next) {
        if (data_node_is_rejected(n, loop_now_ms(monitor->loop))) {
            jsonw_object(w);
            jsonw_put_str(w, "Url", n->url);
            jsonw_put_str(w, "Reason", n->rejection);
            jsonw_object_end(w);
        }
        for (uint32_t i = 0; n->up && i < n->rejected.count; i++) {
            char text[REJECTED_REPLICA_TEXT_MAX];

            rejected_replica_text(&n->rejected.v[i], text);
            jsonw_object(w);
            jsonw_put_str(w, "Url", n->url);
            jsonw_put_u64(w, "Id", n->rejected.v[i].id);
            jsonw_put_str(w, "Reason", text);
            jsonw_object_end(w);
        }
    }
    jsonw_array_end(w);
}

void status_dir(struct monitor *monitor, struct jsonw *w)
{
    const struct topology *t = monitor->topology;
    struct topology_sums sums;

    topology_sums(t, &sums);
    jsonw_object(w);
    jsonw_put_object(w, "Topology");
    jsonw_put_u64(w, "Max", sums.max_volumes);
    jsonw_put_u64(w, "Free", sums.free_slots);
    jsonw_put_array(w, "DataCenters");
    for (const struct data_node *n = t->nodes; n != NULL; n = n->next) {
        if (!n->up || !topology_first_of_data_center(n))
            continue;
        jsonw_object(w);
        jsonw_put_str(w, "Id", n->data_center);
        put_racks(t, w, n->data_center);
        jsonw_object_end(w);
    }
    jsonw_array_end(w);
    jsonw_put_array(w, "Layouts");
    volume_layout_each(monitor->topology, put_layout, &(struct layout_list){monitor->lookups, w});
    jsonw_array_end(w);
    jsonw_object_end(w);
    jsonw_put_str(w, "TopologyId", sequencer_cluster_id(monitor->sequencer));
    put_refused(monitor, w);
    jsonw_key(w, "Vacuum");
    vacuum_status(monitor->vacuums, w);
    if (sequencer_trouble(monitor->sequencer)[0] != '\0')
        jsonw_put_str(w, "Trouble", sequencer_trouble(monitor->sequencer));
    jsonw_put_str(w, "Version", DFS_NAME_AND_VERSION);
    jsonw_object_end(w);
}

/* ---- /vol/status ---- */

static void put_volume(struct monitor *monitor, struct jsonw *w, const struct topo_volume *v, const struct replica *r)
{
    const struct replica_placement *rp = &v->layout->placement;
    const char *why = volume_layout_why_not(monitor->topology, v);
    const struct job *job = job_on_volume(monitor->jobs, v);

    jsonw_object(w);
    jsonw_put_u64(w, "Id", v->id);
    jsonw_put_str(w, "Collection", v->layout->collection);
    jsonw_put_str(w, "DiskType", monitor->topology->disk_types.names[r->disk_type]);
    jsonw_put_str(w, "RemoteStorageName", "");
    jsonw_put_object(w, "ReplicaPlacement");
    if (rp->same_rack != 0)
        jsonw_put_u64(w, "node", rp->same_rack);
    if (rp->other_racks != 0)
        jsonw_put_u64(w, "rack", rp->other_racks);
    if (rp->other_data_centers != 0)
        jsonw_put_u64(w, "dc", rp->other_data_centers);
    jsonw_object_end(w);
    jsonw_put_object(w, "Ttl");
    jsonw_put_u64(w, "Count", v->layout->ttl.count);
    jsonw_put_u64(w, "Unit", v->layout->ttl.unit);
    jsonw_object_end(w);
    jsonw_put_u64(w, "Size", r->size_bytes);
    jsonw_put_u64(w, "FileCount", r->file_count);
    jsonw_put_u64(w, "DeleteCount", r->delete_count);
    jsonw_put_u64(w, "DeletedByteCount", r->deleted_bytes);
    jsonw_put_i64(w, "ModifiedAtSecond", r->modified_s);
    jsonw_put_u64(w, "CompactRevision", r->compact_revision);
    jsonw_put_u64(w, "DiskId", r->disk_id);
    jsonw_put_u64(w, "Version", v->version);
    jsonw_put_bool(w, "ReadOnly", r->read_only);
    jsonw_put_bool(w, "ReadOnlyCanDelete", r->can_delete);
    if (why != NULL)
        jsonw_put_str(w, "NotWritable", why);
    if (job != NULL && job->volume_id == v->id) {
        jsonw_put_str(w, "Job", job->kind->name);
        jsonw_put_u64(w, "JobSinceSecond", job->since_s);
    }
    jsonw_object_end(w);
}

static void put_rack_volumes(struct monitor *monitor, const struct placement_filter *f, struct jsonw *w,
                             const struct data_node *first)
{
    jsonw_put_object(w, first->rack);
    for (const struct data_node *n = first; n != NULL; n = n->next) {
        if (!n->up || strcmp(n->data_center, first->data_center) != 0 || strcmp(n->rack, first->rack) != 0 ||
            !placement_filter_match(f, n))
            continue;
        jsonw_put_array(w, n->url);
        for (uint32_t i = 0; i < n->volume_count; i++)
            put_volume(monitor, w, n->volumes[i], topo_volume_replica(n->volumes[i], n));
        jsonw_array_end(w);
    }
    jsonw_object_end(w);
}

static void put_jobs(struct jsonw *w, const struct job_list *list)
{
    const struct job *j;

    TAILQ_FOREACH(j, list, entry) {
        jsonw_object(w);
        jsonw_put_str(w, "Kind", j->kind->name);
        jsonw_put_str(w, "State", j->state == JOB_RUNNING ? "running" : "waiting");
        jsonw_put_u64(w, "SinceSecond", j->since_s);
        if (j->collection != NULL)
            jsonw_put_str(w, "Collection", j->collection);
        if (j->volume_id != 0)
            jsonw_put_u64(w, "Volume", j->volume_id);
        jsonw_object_end(w);
    }
}

void status_volumes(struct monitor *monitor, const struct placement_filter *f, struct jsonw *w)
{
    const struct topology *t = monitor->topology;
    struct topology_sums sums;

    topology_sums(t, &sums);
    jsonw_object(w);
    jsonw_put_str(w, "Version", DFS_NAME_AND_VERSION);
    jsonw_put_object(w, "Volumes");
    jsonw_put_object(w, "DataCenters");
    for (const struct data_node *n = t->nodes; n != NULL; n = n->next) {
        if (!n->up || !topology_first_of_data_center(n))
            continue;
        jsonw_put_object(w, n->data_center);
        for (const struct data_node *o = n; o != NULL; o = o->next)
            if (o->up && strcmp(o->data_center, n->data_center) == 0 && topology_first_of_rack(o))
                put_rack_volumes(monitor, f, w, o);
        jsonw_object_end(w);
    }
    jsonw_object_end(w);
    jsonw_put_u64(w, "Free", sums.free_slots);
    jsonw_put_u64(w, "Max", sums.max_volumes);
    jsonw_object_end(w);
    jsonw_put_array(w, "Jobs");
    put_jobs(w, &monitor->jobs->running);
    put_jobs(w, &monitor->jobs->in_line);
    jsonw_array_end(w);
    jsonw_object_end(w);
}

/* ---- /collection/info ---- */

struct collection_sums {
    const char *name;
    const struct volume_layout *layout; /* of this alone, or NULL */
    struct topo_usage usage;
    struct jsonw *w;
};

static void put_sums(const struct collection_sums *c)
{
    uint64_t fronts = c->usage.replicas * SUPERBLOCK_BYTES; /* a new volume is empty */

    jsonw_object(c->w);
    jsonw_put_str(c->w, "Collection", c->name);
    jsonw_put_u64(c->w, "FileCount", c->usage.files);
    jsonw_put_u64(c->w, "TotalSize", c->usage.limit_bytes);
    jsonw_put_u64(c->w, "UsedSize", c->usage.all_bytes > fronts ? c->usage.all_bytes - fronts : 0);
    jsonw_put_str(c->w, "Version", DFS_NAME_AND_VERSION);
    if (c->layout == NULL)
        jsonw_put_u64(c->w, "VolumeCount", c->usage.volumes);
    jsonw_object_end(c->w);
}

static int put_layout_sums(struct volume_layout *l, void *arg)
{
    struct collection_sums c = *(const struct collection_sums *)arg;

    if (strcmp(l->collection, c.name) != 0)
        return 0;
    c.layout = l;
    c.usage = l->usage;
    if (c.usage.volumes != 0)
        put_sums(&c);
    return 0;
}

void status_collection(struct topology *t, const char *name, bool detail, struct jsonw *w)
{
    struct collection_sums c = {.name = name, .w = w};

    if (detail) {
        jsonw_array(w);
        volume_layout_each(t, put_layout_sums, &c);
        jsonw_array_end(w);
        return;
    }
    c.usage = topology_usage(t, name);
    put_sums(&c);
}
