/* The estimate only steers background work.  Whether a write fits is decided by the volume server that receives it. */
#include "master/journals/free_space.h"

#include "master/journals/journals.h"
#include "master/journals/root_watch.h"
#include "master/policy/missing_servers.h"
#include "master/policy/policy.h"
#include "master/topology/disk_report.h"
#include "master/topology/packing.h"
#include "master/topology/volume_layout.h"
#include "net/cluster/earlier_collections.h"

static_assert(PACKING_BYTES_MAX < JOURNAL_NUMBER_END, "a response can carry any room");

static bool is_in_service(const struct disk_report *d)
{
    return d->total_bytes != 0 && (d->state == DISK_REPORT_OK || d->state == DISK_REPORT_LOADING || d->state == DISK_REPORT_FULL);
}

static bool is_working_journal_dir(const struct disk_report *d)
{
    return d->disk_type == DISK_TYPE_JOURNAL && !d->draining && is_in_service(d);
}

/* A policy that names a disk type for the log collection overrides the journal directories.  When all have failed, idle holders
 * must give up their ranges there too. */
static bool has_journal_dirs(const struct journals *journals)
{
    if (root_watch_is_flushing(journals))
        return false;
    if (policy_sets(policy_find(journals->policies, raft_cluster_fsm(journals->raft)->journals.log_collection), POLICY_DISK))
        return false;
    TOPOLOGY_FOREACH_NODE (n, journals->topology)
        for (uint32_t i = 0; n->up && i < n->disk_count; i++)
            if (is_working_journal_dir(&n->disks[i]))
                return true;
    return false;
}

/* A disk may have a replication of its own.  Its register does not name that, but its root was written with it. */
static struct replica_placement replication_of(struct journals *journals, const struct journal_register *reg)
{
    const struct topo_volume *v = topology_find(journals->topology, reg->root.volume_id);

    return v != NULL && v->layout->replication_requested ? v->layout->placement : journals->self->default_placement;
}

static double free_share(struct collection_room room)
{
    return (double)room.room_bytes / ((double)room.capacity_bytes + 1);
}

static struct collection_room scarcest_earlier_room(struct journals *journals, const struct journal_register *reg,
                                                    struct replica_placement rp)
{
    const char *base = raft_cluster_fsm(journals->raft)->journals.data_collection;
    struct collection_room scarcest = {0};
    char name[JOURNAL_NAME_MAX];

    for (const char *at = reg->earlier_collections; earlier_collections_next(&at, base, name);) {
        struct collection_room room = policy_room_with(journals->policies, name[0] != '\0' ? name : base, rp);

        if (room.smallest_disk_bytes == 0)
            continue;
        if (scarcest.smallest_disk_bytes == 0 || free_share(room) < free_share(scarcest))
            scarcest = room;
    }
    return scarcest;
}

struct journal_space journal_free_space(struct journals *journals, const struct journal_register *reg)
{
    struct replica_placement rp = replication_of(journals, reg);
    const struct fsm_journals *names = &raft_cluster_fsm(journals->raft)->journals;
    const char *data = reg->collection[0] != '\0' ? reg->collection : names->data_collection;
    struct journal_space space = {
        .log = policy_room_with(journals->policies, names->log_collection, rp),
        .data = journal_kind_is_map(reg->kind) ? policy_room_for_tables(journals->policies, data, rp)
                                               : policy_room_with(journals->policies, data, rp),
        .s3 = policy_room_of(journals->policies, names->s3_collection),
        .fs = policy_room_of(journals->policies, names->fs_collection),
        .earlier = scarcest_earlier_room(journals, reg, rp),
    };

    if (space.data.smallest_disk_bytes == 0)
        return space;
    space.room_bytes = space.data.room_bytes;
    space.capacity_bytes = space.data.capacity_bytes;
    space.smallest_disk_bytes = space.data.smallest_disk_bytes;
    space.has_journal_dirs = has_journal_dirs(journals);
    space.is_stop_over = root_watch_is_stop_over(journals);
    space.expects_servers = missing_servers_are_expected(journals->policies, NULL);
    return space;
}

void journal_measure_rooms(struct journals *journals, const struct journal_register *reg, struct named_rooms *rooms)
{
    for (struct named_room *r = rooms->list; r < rooms->list + rooms->count; r++) {
        if (collection_holds_journals(topology_collection_role(journals->topology, r->collection)))
            r->room = policy_room_with(journals->policies, r->collection, replication_of(journals, reg));
        else
            r->room = policy_room_of(journals->policies, r->collection);
    }
}
