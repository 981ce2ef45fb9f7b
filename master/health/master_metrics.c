/* The master's /metrics.  Belongs to the master's loop. */
#include "master/health/cluster_status.h"
#include "master/health/coding_health.h"
#include "master/health/fs_health.h"
#include "master/health/health.h"
#include "master/health/plan_health.h"
#include "master/health/policy_health.h"
#include "master/health/replica_status.h"
#include "master/health/s3_health.h"
#include "master/health/vdisk_health.h"
#include "master/lookup/collections.h"
#include "master/master.h"
#include "needle/check.h"
#include "net/health/process_metrics.h"
#include "net/tls/setup.h"

static uint32_t count_jobs(const struct job_list *list)
{
    const struct job *j;
    uint32_t n = 0;

    TAILQ_FOREACH(j, list, entry)
        n++;
    return n;
}

static int put_layout(struct metric_family f, struct volume_layout *l, uint32_t value)
{
    const char *disk = disk_types_shown(&l->topology->disk_types, l->disk_type);
    char rp[4], ttl[TTL_TEXT_MAX];

    replica_placement_format(l->placement, rp);
    ttl_format(l->ttl, ttl);
    if (collection_layout_exists(CONTAINER_OF(l->topology, struct master_server, topology), l))
        metric_put(f, LABELS("collection", l->collection, "disk", disk, "rp", rp, "ttl", ttl), value);
    return 0;
}

static int put_writable(struct volume_layout *l, void *family)
{
    return put_layout(*(struct metric_family *)family, l, l->writable_count);
}

static int put_nearly_full(struct volume_layout *l, void *family)
{
    return put_layout(*(struct metric_family *)family, l, l->nearly_full_count);
}

/* One series for each client, however many locks it holds. */
static void put_admin_locks(const struct master_server *m, struct text_buffer *out)
{
    struct metric_family f = metric_family(out, METRIC_GAUGE, "SeaweedFS_master_admin_lock", "Clients that hold an admin lock.");
    uint64_t now_ms = loop_now_ms(m->loop);

    for (const struct admin_lock *l = m->locks; l < m->locks + ARRAY_LEN(m->locks); l++) {
        bool shown = l->until_ms > now_ms;

        for (const struct admin_lock *earlier = m->locks; shown && earlier < l; earlier++)
            shown = earlier->until_ms <= now_ms || strcmp(earlier->state.client, l->state.client) != 0;
        if (shown)
            metric_put(f, LABELS("client", l->state.client), 1);
    }
}

static void put_volumes(struct master_server *m, struct text_buffer *out)
{
    struct metric_family f = metric_family(out, METRIC_GAUGE, "SeaweedFS_master_volume_layout_writable", "Writable volumes.");

    volume_layout_each(&m->topology, put_writable, &f);
    f = metric_family(out, METRIC_GAUGE, "SeaweedFS_master_volume_layout_crowded", "Volumes that are nearly full.");
    volume_layout_each(&m->topology, put_nearly_full, &f);
    f = metric_family(out, METRIC_COUNTER, "SeaweedFS_master_volume_creation_total", "Attempts to create a volume, by result.");
    metric_put(f, LABELS("result", "failure"), m->grower.failed);
    metric_put(f, LABELS("result", "success"), m->grower.created);
    f = metric_family(out, METRIC_GAUGE, "dfs_master_jobs", "Jobs that vacuum, create volumes or delete a collection.");
    metric_put(f, LABELS("state", "running"), count_jobs(&m->jobs.running));
    metric_put(f, LABELS("state", "waiting"), count_jobs(&m->jobs.in_line));
    metric_put_gauge(out, "dfs_master_volume_servers", "Volume servers that are online.", m->topology.nodes_up);
    metric_put_gauge(out, "dfs_master_volume_copies", "Replicas on online servers.", topology_usage(&m->topology, NULL).replicas);
}

static void put_requests(const uint64_t *c, struct text_buffer *out)
{
    struct metric_family f = metric_family(out, METRIC_COUNTER, "SeaweedFS_master_received_heartbeats", "Heartbeats, by type.");

    metric_put(f, LABELS("type", "Volumes"), c[COUNT_BEAT_FULL]);
    metric_put(f, LABELS("type", "error"), c[COUNT_BEAT_ERROR]);
    metric_put(f, LABELS("type", "newVolumes"), c[COUNT_BEAT_DELTA]);
    metric_put(f, LABELS("type", "total"), c[COUNT_BEAT]);
    metric_put_counter(out, "SeaweedFS_master_pick_for_write_error", "Assigns that found no writable volume at the first attempt.",
                       c[COUNT_PICK_FAILED]);
    metric_put_counter(out, "SeaweedFS_master_broadcast_to_full", "Subscribers that were disconnected because they did not read.",
                       c[COUNT_BROADCAST_FULL]);
    metric_put_counter(out, "dfs_master_assigns_total", "Assign requests.", c[COUNT_ASSIGN]);
    metric_put_counter(out, "dfs_master_assigns_refused_total", "Assign requests that were rejected.", c[COUNT_ASSIGN_REFUSED]);
    metric_put_counter(out, "dfs_master_lookups_total", "Lookup requests.", c[COUNT_LOOKUP]);
    metric_put_counter(out, "dfs_master_lookups_failed_total", "Lookups of unknown volumes.", c[COUNT_LOOKUP_FAILED]);
    metric_put_counter(out, "dfs_master_http_requests_total", "HTTP requests.", c[COUNT_HTTP]);
}

void master_metrics(struct master_server *m, struct text_buffer *out)
{
    if (m->options.more_metrics == NULL) { /* otherwise the volume server of this process writes them */
        tls_metrics(out);
        process_metrics(out);
    }
    metric_put_gauge(out, "SeaweedFS_master_start_time_seconds", "Unix time at which the master started.", m->start_s);
    cluster_status_metrics(m, out);
    replica_status_metrics(m, out);
    health_metrics(m, out);
    policy_metrics(m, out);
    coding_metrics(m, out);
    vdisk_metrics(m, out);
    plan_metrics(m, out);
    s3_cluster_metrics(m, out);
    fs_cluster_metrics(m, out);
    gate_metrics(&m->gate, out);
    put_admin_locks(m, out);
    put_volumes(m, out);
    put_requests(m->counts, out);
}
