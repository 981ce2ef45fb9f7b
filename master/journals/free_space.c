/* The estimate only steers background work.  Whether a write fits is decided by the volume server that receives it. */
#include "master/journals/free_space.h"

#include "master/journals/root_watch.h"
#include "master/lookup.h"
#include "master/master.h"
#include "master/topology/disk_report.h"
#include "net/cluster/space_floor.h"

static bool is_in_service(const struct disk_report *d)
{
    return d->total_bytes != 0 && (d->state == DISK_REPORT_OK || d->state == DISK_REPORT_LOADING || d->state == DISK_REPORT_FULL);
}

static uint64_t reserve_of(const struct disk_report *d)
{
    return max_u64(d->reserve_bytes, space_floor_bytes(d->total_bytes));
}

static uint64_t capacity_of(const struct disk_report *d)
{
    if (d->device != d->number)
        return 0;
    return d->total_bytes - min_u64(d->total_bytes, reserve_of(d));
}

static uint64_t room_of(const struct disk_report *d)
{
    uint64_t free_bytes = d->free_bytes + min_u64(d->trash_bytes, d->total_bytes);

    if (d->state == DISK_REPORT_FULL || d->device != d->number) /* directories on one device share its space */
        return 0;
    return free_bytes - min_u64(free_bytes, reserve_of(d));
}

/* Holders delete their trash for lack of room, which a restart must not cause.  So the last report counts for a while. */
static bool is_counted(const struct master_server *m, const struct data_node *n)
{
    if (n->maintenance || n->draining)
        return false;
    return n->up || (n->away && loop_now_ms(m->loop) < n->last_heartbeat_ms + MASTER_FORGET_SERVERS_MS);
}

static bool is_working_journal_dir(const struct disk_report *d)
{
    return d->disk_type == DISK_TYPE_JOURNAL && !d->draining && is_in_service(d);
}

/* A policy that names a disk type for the log collection overrides the journal directories.  When all have failed, idle holders
 * must give up their ranges there too. */
static bool has_journal_dirs(const struct master_server *m)
{
    if (root_watch_is_flushing(m))
        return false;
    if (policy_sets(policy_find(m, raft_cluster_fsm(m->raft)->journals.log_collection), POLICY_DISK))
        return false;
    TOPOLOGY_FOREACH_NODE (n, &m->topology)
        for (uint32_t i = 0; n->up && i < n->disk_count; i++)
            if (is_working_journal_dir(&n->disks[i]))
                return true;
    return false;
}

struct journal_space journal_free_space(const struct master_server *m)
{
    uint64_t room_bytes = 0, smallest_bytes = JOURNAL_NUMBER_END, servers = 0;
    uint64_t full_servers = 0, capacity_bytes = 0;
    uint32_t copies = replica_placement_copies(m->default_placement);

    TOPOLOGY_FOREACH_NODE (n, &m->topology) {
        if (!is_counted(m, n))
            continue;
        uint64_t earlier_bytes = room_bytes;
        bool has_disk = false;

        servers++;
        for (uint32_t i = 0; i < n->disk_count; i++) {
            if (!is_in_service(&n->disks[i]) || n->disks[i].disk_type == DISK_TYPE_JOURNAL)
                continue;
            room_bytes += room_of(&n->disks[i]);
            capacity_bytes += capacity_of(&n->disks[i]);
            smallest_bytes = min_u64(smallest_bytes, n->disks[i].total_bytes);
            has_disk = true;
        }
        if (has_disk && room_bytes == earlier_bytes)
            full_servers++;
    }
    if (smallest_bytes == JOURNAL_NUMBER_END || lookup_starting(m))
        return (struct journal_space){0};
    room_bytes /= min_u64(copies, servers);
    capacity_bytes /= min_u64(copies, servers);
    uint32_t required = min_replicas_required(raft_cluster_fsm(m->raft)->min_replicas, copies);
    if (servers >= required && servers - full_servers < required) /* no write can use the room of the others */
        room_bytes = 0;
    return (struct journal_space){.room_bytes = min_u64(room_bytes, JOURNAL_NUMBER_END - 1),
                                  .capacity_bytes = min_u64(capacity_bytes, JOURNAL_NUMBER_END - 1),
                                  .smallest_disk_bytes = smallest_bytes,
                                  .has_journal_dirs = has_journal_dirs(m),
                                  .is_stop_over = root_watch_is_stop_over(m)};
}
