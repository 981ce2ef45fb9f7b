/* Whether an assign would succeed now: a dry run for the default replication and for every layout that has volumes and is in use.
 * Layouts that clients have only asked for do not count, so a mistyped request changes nothing. */
#include "master/health/cluster_findings.h"

#include <stdio.h>

#include "master/assign/assign.h"
#include "master/assign/cold_assign.h"
#include "master/lookup/lookup.h"
#include "master/policy/policy.h"
#include "master/policy/spill_limit.h"
#include "needle/err.h"

#define REASON_MAX 1024u
/* A layout other than the default is an archive once it has had no write and no assign for so long. */
#define IDLE_S (7u * 86400u)

struct dry_run {
    struct monitor *monitor;
    struct volume_layout *default_layout;
    bool allocations_doubtful; /* a server that has failed is asked for a volume now */
    /* Placement is expensive and depends on the collection only by whether it holds blobs.  The last disk type stands for
     * DISK_TYPE_ANY. */
    struct {
        bool known;
        int16_t rc;
    } verdicts[UINT8_MAX + 1][DISK_TYPES_MAX + 1][2];
    struct write_dry_run *out;
};

static int check_placement(struct dry_run *d, const struct volume_layout *l, uint8_t disk_type)
{
    bool is_for_blobs = volume_layout_role(l) == COLLECTION_USER;
    __auto_type v = &d->verdicts[replica_placement_to_byte(l->placement)][min_u64(disk_type, DISK_TYPES_MAX)][is_for_blobs];

    if (!v->known)
        v->rc = (int16_t)volume_growth_check_for(d->monitor->grower, l->placement, disk_type, is_for_blobs);
    v->known = true;
    return v->rc;
}

/* As example_rc in struct write_dry_run. */
static int check_growth(struct dry_run *d, const struct volume_layout *l)
{
    static const struct placement_filter anywhere;
    uint64_t now_ms = loop_now_ms(d->monitor->loop);
    int rc = check_placement(d, l, l->disk_type);

    if (volume_growth_is_stuck(l, now_ms))
        return rc == 0 || volume_growth_active(l) ? DFS_EBUSY : rc;
    /* A growth in progress may hold the last free slots. */
    if (rc == DFS_ENOSPC && volume_growth_active(l) && volume_growth_hopeful(l, &anywhere, now_ms) && !d->allocations_doubtful)
        return 0;
    return rc;
}

static bool takes_writes_on(struct dry_run *d, const struct volume_layout *l, uint8_t disk_type)
{
    const struct volume_layout *other = volume_layout_find(l->topology, bytes_str(l->collection), l->placement, l->ttl, disk_type);

    return (other != NULL && other->writable_count > 0) || check_placement(d, l, disk_type) == 0;
}

/* Whether the layout is on the hot type of its policy, and its assigns now succeed on the cold one. */
static bool continues_on_cold_type(struct dry_run *d, struct volume_layout *l)
{
    struct placement_filter filter = {.role = volume_layout_role(l)};
    uint8_t type = cold_assign_type(d->monitor->assigner, policy_find(d->monitor->policies, l->collection), l, &filter);

    return type != l->disk_type && takes_writes_on(d, l, type);
}

/* Whether the clients of an hdd or mixed layout name no type, so that their assigns now succeed on another one.  Volumes of the
 * other types are taken to be asked for, even before a client has said so to this leader. */
static bool falls_back(struct dry_run *d, const struct volume_layout *l)
{
    unsigned last = l->topology->disk_types.last;

    if (last == DISK_TYPE_HDD || l->type_requested || (l->disk_type != DISK_TYPE_HDD && l->disk_type != DISK_TYPE_ANY))
        return false;
    struct spill_limit limit = spill_limit_of(d->monitor->policies, volume_layout_role(l), l->placement);

    for (unsigned i = 0; i <= last + 1; i++) {
        uint8_t type = i <= last ? (uint8_t)i : DISK_TYPE_ANY;

        if (!spill_limit_bars(limit, type) && takes_writes_on(d, l, type))
            return true;
    }
    return false;
}

static bool is_idle(const struct dry_run *d, const struct volume_layout *l)
{
    return l != d->default_layout && l->used_s != 0 && l->used_s + IDLE_S < loop_wall_s(d->monitor->loop);
}

/* After a restore, the gateways' volumes may have another replication than the default, with which the gateways write now. */
static bool is_left_by_gateways(const struct dry_run *d, const struct volume_layout *l)
{
    return topology_collection_role(l->topology, l->collection) != COLLECTION_USER && !l->replication_requested &&
           replica_placement_to_byte(l->placement) != replica_placement_to_byte(d->monitor->self->default_placement) &&
           !policy_sets(policy_find(d->monitor->policies, l->collection), POLICY_REPLICATION);
}

static int check_layout(struct volume_layout *l, void *arg)
{
    struct dry_run *d = arg;
    struct write_dry_run *out = d->out;
    int rc;

    if (l->volume_count == 0 && l != d->default_layout)
        return 0;
    if (l->disk_type == DISK_TYPE_JOURNAL) /* journals continue in the data directories */
        return 0;
    out->pairs.same_rack |= l->placement.same_rack;
    out->pairs.other_racks |= l->placement.other_racks;
    out->pairs.other_data_centers |= l->placement.other_data_centers;
    if (l->writable_count > 0 || is_idle(d, l) || !policy_admits(d->monitor->policies, l) || is_left_by_gateways(d, l))
        return 0;
    rc = check_growth(d, l);
    if (rc == DFS_ENOSPC && (falls_back(d, l) || continues_on_cold_type(d, l)))
        rc = 0;
    if (rc == 0 && !lookup_starting(d->monitor->lookups))
        return 0;
    if (out->blocked++ == 0 || l == d->default_layout) {
        out->example = l;
        out->example_rc = rc;
    }
    if (rc == DFS_EAGAIN || rc == DFS_EBUSY)
        out->retry = l;
    return 0;
}

void writes_dry_run(struct monitor *monitor, struct write_dry_run *out)
{
    struct assign plain = {.assigner = monitor->assigner};
    struct dry_run d = {.monitor = monitor, .out = out};

    *out = (struct write_dry_run){0};
    if (assign_layout(&plain, &d.default_layout) != 0)
        d.default_layout = NULL;
    TOPOLOGY_FOREACH_NODE(n, monitor->topology)
        d.allocations_doubtful |= n->pending_volumes > 0 && (n->backoffs != 0 || n->ping_fails);
    volume_layout_each(monitor->topology, check_layout, &d);
}

void writes_retry_growth(struct monitor *monitor, const struct write_dry_run *check)
{
    char reason[REASON_MAX];

    if (check->retry != NULL && !monitor->self->draining && !lookup_starting(monitor->lookups) &&
        !volume_growth_active(check->retry) && volume_growth_may_retry(monitor->grower, check->retry))
        volume_growth_start(monitor->grower, &(struct growth_request){.layout = check->retry, .count = 1}, NULL, reason,
                            sizeof reason);
}

void check_writes(const struct cluster_check *cluster_check, const struct write_dry_run *check)
{
    struct finding f = finding_of(FINDING_NO_WRITES, SEVERITY_AT_RISK, "");
    const struct volume_layout *l = check->example;
    const struct disk_types *types = &cluster_check->monitor->topology->disk_types;
    char replication[4], collection[COLLECTION_NAME_MAX + 32] = "", disk[DISK_TYPE_NAME_MAX + 32] = "", reason[REASON_MAX];

    if (check->blocked == 0)
        return;
    replica_placement_format(l->placement, replication);
    if (l->collection[0] != '\0')
        snprintf(collection, sizeof collection, " in collection '%s'", l->collection);
    if (types->last != DISK_TYPE_HDD)
        snprintf(disk, sizeof disk, " on disk type '%s'", disk_types_shown(types, l->disk_type));
    finding_say(f.what, "New blobs%s with replication %s%s are rejected: no volume is writable, and none can be created.",
                collection, replication, disk);
    if (check->blocked > 1)
        finding_say(f.what, "The same applies to %s of collection, replication, TTL and disk type.",
                    phrase_count(check->blocked - 1, "more combination", "more combinations").text);
    if (check->example_rc == 0) {
        finding_say(f.doing, "The master has just started. It waits up to %u s for its volume servers.", MASTER_WARM_UP_MS / 1000);
    } else if (check->example_rc == DFS_EBUSY) {
        finding_say(f.advice, "Fix what prevents new volumes: %s.",
                    volume_growth_trouble(l)[0] != '\0' ? volume_growth_trouble(l) : "the creation of a volume has not finished");
    } else {
        volume_growth_explain_check(cluster_check->monitor->grower, l, reason, sizeof reason);
        sentence_trim(reason, sizeof reason);
        finding_say(f.advice, "Fix what prevents new volumes: %s.", reason);
    }
    if (!policy_sets(policy_find(cluster_check->monitor->policies, l->collection), POLICY_DISK) &&
        spill_limit_of(cluster_check->monitor->policies, volume_layout_role(l), l->placement).barred_types != 0)
        finding_say(f.advice, "It keeps off the disk types that the policies of other collections name, unless its own names one.");
    if (check->retry != NULL)
        finding_say(f.doing, "The master retries creating a volume at least once a minute.");
    findings_add(cluster_check->out, &f);
}
