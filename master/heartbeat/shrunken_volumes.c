/* A server's table has a row for each replica from the end of its stream until that replica is judged. */
#include "master/heartbeat/shrunken_volumes.h"

#include <inttypes.h>
#include <string.h>

#include "master/heartbeat/heartbeat.h"
#include "master/raft/raft_cluster.h"
#include "master/sets/node_health.h"
#include "master/topology/disk_report.h"
#include "needle/crc.h"
#include "net/pb/master.pb-c.h"
#include "net/sys/log.h"

/* What can be compared between the replicas of a volume, whose files differ. */
struct progress {
    uint32_t modified_s;
    uint64_t live_files;
};

struct former_replica {
    uint32_t volume_id;
    uint32_t directory; /* directory_of() */
    uint64_t size_bytes;
    uint64_t changes;                /* puts and deletes since the last vacuum */
    struct progress known, returned; /* the second is valid with has_shrunk */
    uint64_t awaited;                /* bit_of() each offline replica that may have the rest */
    uint32_t awaited_location;       /* of one of them */
    uint16_t compact_revision;
    bool has_shrunk;
};

/* A hash of the id of the replica's directory, or 0.  A restore and a backfill write to another directory. */
static uint32_t directory_of(const struct replica *r)
{
    const struct disk_report *d = data_node_disk(r->node, r->disk_id);

    return d != NULL && d->uuid[0] != '\0' ? crc32c(0, d->uuid, strlen(d->uuid)) : 0;
}

/* Coded replicas and journal directories have checks of their own. */
static bool is_comparable(const struct topo_volume *v, const struct replica *r)
{
    return !v->coded && r->coded_kib == 0 && r->disk_type != DISK_TYPE_JOURNAL;
}

static struct progress progress_of(const struct replica *r)
{
    return (struct progress){r->modified_s, replica_live_files(r)};
}

static struct former_replica describe(const struct topo_volume *v, const struct replica *r)
{
    return (struct former_replica){.volume_id = v->id,
                                   .directory = directory_of(r),
                                   .size_bytes = r->size_bytes,
                                   .known = progress_of(r),
                                   .changes = (uint64_t)r->file_count + r->delete_count,
                                   .compact_revision = r->compact_revision};
}

void shrunken_volumes_remember(struct data_node *n)
{
    for (uint32_t i = 0; i < n->volume_count; i++) {
        struct topo_volume *v = n->volumes[i];
        const struct replica *r = topo_volume_replica(v, n);

        if (!replica_is_as_reported(r) || !is_comparable(v, r) || id_table_find(&n->former_replicas, v->id) != NULL)
            continue;
        struct former_replica now = describe(v, r);
        struct former_replica *row = now.directory != 0 ? id_table_get(&n->former_replicas, v->id, sizeof now) : NULL;

        if (row != NULL)
            *row = now;
    }
}

static bool has_shrunk(const struct former_replica *was, const struct former_replica *now)
{
    int16_t vacuums = (int16_t)(now->compact_revision - was->compact_revision);

    if (now->directory != was->directory || vacuums > 0)
        return false;
    if (vacuums < 0) /* the files are those from before a vacuum, so their size says nothing */
        return now->known.live_files < was->known.live_files;
    return now->size_bytes < was->size_bytes && now->changes < was->changes;
}

static void tell(struct data_node *n, uint32_t volume_id)
{
    const struct former_replica *was = id_table_find(&n->former_replicas, volume_id);
    MasterPb__HeartbeatResponse response = MASTER_PB__HEARTBEAT_RESPONSE__INIT;

    if (was == NULL || !was->has_shrunk || n->stream == NULL)
        return;
    log_warning("volume %" PRIu32 " on %s has returned with less than the %" PRIu64 " bytes and %" PRIu64
                " blobs that it had, and no other replica has the rest",
                volume_id, n->url, was->size_bytes, was->known.live_files);
    response.shrunken_volume_id = volume_id;
    grpc_call_send(n->stream, &response.base);
    id_table_remove(&n->former_replicas, volume_id);
}

struct member {
    struct data_node *node; /* NULL: this master has not met it */
    uint32_t location;
    bool is_in_sync;
};

/* Returns their number, which is 0 if they are not known. */
static uint32_t list_members(struct heartbeats *heartbeats, struct data_node *n, struct topo_volume *v,
                             struct member out[FSM_MEMBERS_MAX])
{
    const struct fsm *fsm = raft_cluster_fsm(heartbeats->raft);
    struct set_record set;

    if (!fsm_sets_find(&fsm->sets, v->id, &set)) {
        out[0] = (struct member){n, 0, true};
        return replica_placement_copies(topo_volume_replica(v, n)->placement) == 1 || heartbeats->topology->node_count == 1;
    }
    for (uint32_t i = 0; i < set.count; i++) {
        uint32_t location = set.members[i].location;
        struct data_node *node = topology_node_at(heartbeats->topology, bytes_str(fsm->locations[location - 1].server));

        out[i] = (struct member){node, location, set.members[i].role == ROLE_FULL};
    }
    return set.count;
}

static bool is_later(struct progress a, struct progress b)
{
    return a.modified_s != b.modified_s ? a.modified_s > b.modified_s : a.live_files > b.live_files;
}

/* Whether a replica that is not in sync has at least missed the end.  One sign is not enough: the clocks of servers differ, and a
 * delete may have followed the last heartbeat. */
static bool lacks_end(struct progress p, struct progress known)
{
    return p.modified_s < known.modified_s && p.live_files < known.live_files;
}

/* Two locations may share a bit, which at worst hides a loss. */
static uint64_t bit_of(struct member member)
{
    return UINT64_C(1) << member.location % 64;
}

/* In rising order of precedence. */
enum prospect { NO_MORE, MAY_HAVE_REST, HAS_REST };

/* A replica leaves its set while it is offline, although it may have more than the one that has returned first.  After the first
 * judgment only the replicas that were offline count, because any other has got its news from the shrunken one. */
static enum prospect prospect_of(struct member member, struct topo_volume *v, const struct former_replica *shrunken)
{
    bool is_awaited = (shrunken->awaited & bit_of(member)) != 0;

    if (shrunken->awaited != 0 && !is_awaited)
        return NO_MORE;
    if (member.node == NULL)
        return MAY_HAVE_REST;
    const struct former_replica *was = id_table_find(&member.node->former_replicas, v->id);
    const struct replica *r = topo_volume_replica(v, member.node);

    if (was != NULL && was->has_shrunk)
        return NO_MORE;
    if (was != NULL)
        return member.is_in_sync || is_awaited || is_later(was->known, shrunken->returned) ? MAY_HAVE_REST : NO_MORE;
    if (r == NULL)
        return member.is_in_sync || (is_awaited && !(member.node->up && member.node->named_all)) ? MAY_HAVE_REST : NO_MORE;
    if (lacks_end(progress_of(r), shrunken->known) && (is_awaited || !member.is_in_sync))
        return NO_MORE;
    return member.is_in_sync || is_later(progress_of(r), shrunken->returned) ? HAS_REST : NO_MORE;
}

/* The server's replica has shrunk.  Its row stays while a replica that may have the rest is offline. */
static void judge(struct heartbeats *heartbeats, struct data_node *n, struct topo_volume *v, struct former_replica *shrunken)
{
    struct member members[FSM_MEMBERS_MAX];
    uint32_t count = list_members(heartbeats, n, v, members);
    enum prospect best = NO_MORE;
    uint64_t awaited = 0;
    bool is_member = false;

    for (uint32_t i = 0; i < count; i++) {
        enum prospect prospect = prospect_of(members[i], v, shrunken);

        is_member |= members[i].node == n;
        best = prospect > best ? prospect : best;
        if (prospect == MAY_HAVE_REST) {
            awaited |= bit_of(members[i]);
            shrunken->awaited_location = members[i].location;
        }
    }
    /* An awaited replica may have returned, handed over the rest and retired, before it has reported to a follower. */
    bool may_have_missed_it = best == NO_MORE && shrunken->awaited != 0 && !master_leads(heartbeats->self);

    shrunken->awaited = awaited;
    if (!is_member || best == HAS_REST || may_have_missed_it) {
        id_table_remove(&n->former_replicas, v->id);
        return;
    }
    for (uint32_t i = 0; best == NO_MORE && i < count; i++)
        if (members[i].node != NULL)
            tell(members[i].node, v->id);
}

/* A replica that has returned may be retired before the next sweep. */
static void judge_waiting_replicas(struct heartbeats *heartbeats, struct topo_volume *v)
{
    for (uint32_t i = 0; i < v->replica_count; i++) {
        struct former_replica *row = id_table_find(&v->replicas[i].node->former_replicas, v->id);

        if (row != NULL && row->has_shrunk)
            judge(heartbeats, v->replicas[i].node, v, row);
    }
}

void shrunken_volumes_compare(struct heartbeats *heartbeats, struct data_node *n, uint32_t volume_id)
{
    struct former_replica *was = id_table_find(&n->former_replicas, volume_id);
    bool has_returned = was != NULL ? !was->has_shrunk : !n->named_all;
    struct topo_volume *v = has_returned ? topology_find(heartbeats->topology, volume_id) : NULL;
    const struct replica *r = v != NULL ? topo_volume_replica(v, n) : NULL;

    if (r == NULL)
        return;
    if (was != NULL) {
        struct former_replica now = describe(v, r);

        was->has_shrunk = is_comparable(v, r) && has_shrunk(was, &now);
        was->returned = now.known;
        if (was->has_shrunk)
            judge(heartbeats, n, v, was);
        else
            id_table_remove(&n->former_replicas, volume_id);
    }
    judge_waiting_replicas(heartbeats, v);
}

void shrunken_volumes_sweep(struct heartbeats *heartbeats, struct data_node *n)
{
    struct former_replica *was;

    for (uint32_t id = 0; n->up && n->named_all && (was = id_table_next(&n->former_replicas, id)) != NULL;) {
        id = was->volume_id;
        struct topo_volume *v = topology_find(heartbeats->topology, id);

        if (v != NULL && topo_volume_replica(v, n) != NULL) {
            if (was->has_shrunk)
                judge(heartbeats, n, v, was);
        } else if (!node_health_may_lack_dir(heartbeats->loop, heartbeats->topology, n)) {
            id_table_remove(&n->former_replicas, id);
        }
    }
}

void shrunken_volumes_count_doubts(const struct heartbeats *heartbeats, struct shrunken_doubts *out)
{
    const struct fsm *fsm = raft_cluster_fsm(heartbeats->raft);

    *out = (struct shrunken_doubts){0};
    TOPOLOGY_FOREACH_NODE (n, heartbeats->topology) {
        const struct former_replica *was;

        for (uint32_t id = 0; n->up && n->named_all && (was = id_table_next(&n->former_replicas, id)) != NULL;) {
            id = was->volume_id;
            if (was->awaited == 0 || was->awaited_location > fsm->location_count || out->count++ > 0)
                continue;
            out->volume_id = id;
            out->server = n->url;
            out->awaited_server = fsm->locations[was->awaited_location - 1].server;
        }
    }
}
