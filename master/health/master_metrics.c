/* The master's /metrics.  Belongs to the master's loop. */
#include "master/health/master_metrics.h"

#include "master/base/admin_lock.h"
#include "master/growth/volume_growth.h"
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
#include "master/lookup/lookup.h"
#include "needle/check.h"
#include "net/auth/gate.h"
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

struct layout_family {
    const struct lookups *lookups;
    struct metric_family family;
};

static int put_layout(const struct layout_family *f, struct volume_layout *l, uint32_t value)
{
    const char *disk = disk_types_shown(&l->topology->disk_types, l->disk_type);
    char rp[4], ttl[TTL_TEXT_MAX];

    replica_placement_format(l->placement, rp);
    ttl_format(l->ttl, ttl);
    if (collection_layout_exists(f->lookups, l))
        metric_put(f->family, LABELS("collection", l->collection, "disk", disk, "rp", rp, "ttl", ttl), value);
    return 0;
}

static int put_writable(struct volume_layout *l, void *family)
{
    return put_layout(family, l, l->writable_count);
}

static int put_nearly_full(struct volume_layout *l, void *family)
{
    return put_layout(family, l, l->nearly_full_count);
}

/* One series for each client, however many locks it holds. */
static void put_admin_locks(const struct monitor *monitor, struct text_buffer *out)
{
    struct metric_family f = metric_family(out, METRIC_GAUGE, "SeaweedFS_master_admin_lock", "Clients that hold an admin lock.");
    uint64_t now_ms = loop_now_ms(monitor->loop);

    for (const struct admin_lock *l = monitor->locks->all; l < monitor->locks->all + ARRAY_LEN(monitor->locks->all); l++) {
        bool shown = l->until_ms > now_ms;

        for (const struct admin_lock *earlier = monitor->locks->all; shown && earlier < l; earlier++)
            shown = earlier->until_ms <= now_ms || strcmp(earlier->state.client, l->state.client) != 0;
        if (shown)
            metric_put(f, LABELS("client", l->state.client), 1);
    }
}

static void put_volumes(struct monitor *monitor, struct text_buffer *out)
{
    struct metric_family f = metric_family(out, METRIC_GAUGE, "SeaweedFS_master_volume_layout_writable", "Writable volumes.");

    volume_layout_each(monitor->topology, put_writable, &(struct layout_family){monitor->lookups, f});
    f = metric_family(out, METRIC_GAUGE, "SeaweedFS_master_volume_layout_crowded", "Volumes that are nearly full.");
    volume_layout_each(monitor->topology, put_nearly_full, &(struct layout_family){monitor->lookups, f});
    f = metric_family(out, METRIC_COUNTER, "SeaweedFS_master_volume_creation_total", "Attempts to create a volume, by result.");
    metric_put(f, LABELS("result", "failure"), monitor->grower->failed);
    metric_put(f, LABELS("result", "success"), monitor->grower->created);
    f = metric_family(out, METRIC_GAUGE, "dfs_master_jobs", "Jobs that vacuum, create volumes or delete a collection.");
    metric_put(f, LABELS("state", "running"), count_jobs(&monitor->jobs->running));
    metric_put(f, LABELS("state", "waiting"), count_jobs(&monitor->jobs->in_line));
    metric_put_gauge(out, "dfs_master_volume_servers", "Volume servers that are online.", monitor->topology->nodes_up);
    metric_put_gauge(out, "dfs_master_volume_copies", "Replicas on online servers.",
                     topology_usage(monitor->topology, NULL).replicas);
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

void master_metrics(struct monitor *monitor, struct text_buffer *out)
{
    if (monitor->self->options.more_metrics == NULL) { /* otherwise the volume server of this process writes them */
        tls_metrics(out);
        process_metrics(out);
    }
    metric_put_gauge(out, "SeaweedFS_master_start_time_seconds", "Unix time at which the master started.", monitor->self->start_s);
    cluster_status_metrics(monitor, out);
    replica_status_metrics(monitor, out);
    health_metrics(monitor, out);
    policy_metrics(monitor, out);
    coding_metrics(monitor, out);
    vdisk_metrics(monitor, out);
    plan_metrics(monitor, out);
    s3_cluster_metrics(monitor, out);
    fs_cluster_metrics(monitor, out);
    gate_metrics(monitor->gate, out);
    put_admin_locks(monitor, out);
    put_volumes(monitor, out);
    put_requests(monitor->self->counts, out);
}
