/* Chooses the default replication of a new cluster. */
#include "master/policy/default_replication.h"

#include "master/growth/volume_growth.h"
#include "master/lookup/lookup.h"
#include "master/policy/policy.h"
#include "master/raft/fsm_origin.h"
#include "master/sets/min_replicas_setting.h"
#include "needle/check.h"
#include "net/sys/log.h"

#define REPLICAS 3u

enum replication_stage default_replication_stage(const struct policies *policies)
{
    return policies->self->has_auto_replication ? raft_cluster_fsm(policies->raft)->replication.stage : REPLICATION_UNMANAGED;
}

struct replica_placement default_replication_that_fits(struct policies *policies, unsigned replicas, uint32_t *hosts)
{
    /* Those within one data center come first, because a write waits for all its replicas. */
    static const struct replica_placement ranked[] = {{0, 2, 0}, {0, 1, 1}, {0, 0, 2}, {2, 0, 0}, {1, 1, 0},
                                                      {1, 0, 1}, {0, 1, 0}, {0, 0, 1}, {1, 0, 0}};
    const struct placement_filter of_dfs = {.role = COLLECTION_S3};
    struct replica_placement best = {0};

    *hosts = 0;
    for (const struct replica_placement *rp = ranked; rp < ranked + ARRAY_LEN(ranked); rp++) {
        struct data_node *nodes[GROWTH_REPLICAS_MAX];
        uint32_t count;
        char reason[256];

        if (replica_placement_copies(*rp) == replicas &&
            volume_growth_place(policies->grower, *rp, DISK_TYPE_ANY, &of_dfs, nodes, &count, reason, sizeof reason) == 0 &&
            placement_hosts(nodes, count) > *hosts) {
            best = *rp;
            *hosts = placement_hosts(nodes, count);
        }
    }
    return best;
}

/* Whether three `dfs server` are, or are to be, masters.  They count as three hosts, so a trial on one machine behaves alike. */
static bool has_three_nodes(const struct policies *policies)
{
    const struct raft_view *v = raft_view(policies->raft);

    return policies->self->options.has_volume_server && max_u64(v->listed_count, v->member_count) >= REPLICAS;
}

bool default_replication_is_imminent(const struct policies *policies)
{
    enum replication_stage stage = default_replication_stage(policies);

    if (stage != REPLICATION_PENDING)
        return stage == REPLICATION_LOST;
    bool is_founding = has_three_nodes(policies) && raft_cluster_fsm(policies->raft)->ids.max_volume_id == 0 &&
                       loop_now_ms(policies->loop) < policies->lookups->warm_up_since_ms + MASTER_WARM_UP_MS;

    return is_founding || policies->is_choosing_replication;
}

struct existing_data {
    uint64_t bytes; /* of one replica of the volumes that have fewer than three */
    bool is_growing;
};

static int add_layout(struct volume_layout *l, void *arg)
{
    struct existing_data *data = arg;

    data->bytes += replica_placement_copies(l->placement) < REPLICAS ? l->usage.bytes : 0;
    data->is_growing |= volume_growth_active(l);
    return 0;
}

/* A server takes at most one replica of each volume.  Without this check, two small disks would stop the writes to a large one. */
static bool has_room_for(const struct topology *t, uint64_t bytes)
{
    uint64_t room = 0;

    for (const struct data_node *n = t->nodes; n != NULL; n = n->next)
        room += n->up && n->keeps_sets ? min_u64(n->disk_free_bytes + n->stored_bytes, bytes) : 0;
    return room >= REPLICAS * bytes;
}

static void on_committed(void *arg, int rc, const char *why)
{
    struct policies *policies = arg;

    (void)rc; /* the next sweep tries again, and the Raft view reports a log that cannot be written */
    (void)why;
    policies->is_choosing_replication = false;
}

static void propose(struct policies *policies, enum replication_stage stage, struct replica_placement value)
{
    struct entry e = ENTRY_REPLICATION(REPLICATION_FIELD_STAGE, replication_stage_value(stage, value));

    policies->is_choosing_replication = raft_cluster_propose(policies->raft, &e, on_committed, policies) == 0;
}

static void choose(struct policies *policies)
{
    struct existing_data data = {0};
    char text[4];
    uint32_t hosts;
    struct replica_placement value = default_replication_that_fits(policies, REPLICAS, &hosts);

    if (hosts == 0 || (hosts < REPLICAS && !has_three_nodes(policies)))
        return;
    volume_layout_each(policies->topology, add_layout, &data);
    if (data.is_growing || !has_room_for(policies->topology, data.bytes)) /* the raise could end before that volume exists */
        return;
    replica_placement_format(value, text);
    log_info("three replicas fit, so the default replication becomes %s", text);
    propose(policies, raft_cluster_fsm(policies->raft)->ids.max_volume_id > 0 ? REPLICATION_RAISING : REPLICATION_CHOSEN, value);
}

struct census {
    uint32_t volumes, by_placement[UINT8_MAX + 1];
    struct replica_placement commonest;
};

static uint32_t *volumes_with(struct census *c, struct replica_placement placement)
{
    return &c->by_placement[replica_placement_to_byte(placement)];
}

static int count_volumes(struct volume_layout *l, void *arg)
{
    struct census *c = arg;

    c->volumes += l->volume_count;
    *volumes_with(c, l->placement) += l->volume_count;
    if (*volumes_with(c, l->placement) > *volumes_with(c, c->commonest))
        c->commonest = l->placement;
    return 0;
}

/* A value that `auto` may have chosen returns if most volumes have it, so no data has to be raised. */
static void recover(struct policies *policies)
{
    struct census c = {0};

    volume_layout_each(policies->topology, count_volumes, &c);
    if (replica_placement_copies(c.commonest) == REPLICAS && *volumes_with(&c, c.commonest) > c.volumes / 2)
        propose(policies, REPLICATION_CHOSEN, c.commonest);
    else
        propose(policies, REPLICATION_UNMANAGED, (struct replica_placement){0});
}

void default_replication_update(struct policies *policies)
{
    const struct fsm *state = raft_cluster_fsm(policies->raft);

    if (!master_leads(policies->self) || policies->is_choosing_replication)
        return;
    if (state->replication.stage == REPLICATION_LOST && !lookup_may_miss(policies->lookups))
        recover(policies);
    if (state->replication.stage != REPLICATION_PENDING)
        return;
    if (policies->min_replicas->adopted_volumes && !cluster_is_restored(state))
        propose(policies, policies->min_replicas->has_lost_log ? REPLICATION_LOST : REPLICATION_UNMANAGED,
                (struct replica_placement){0});
    else if (policies->self->has_auto_replication && policies->topology->nodes_up >= REPLICAS &&
             !lookup_may_miss(policies->lookups))
        choose(policies);
}

void default_replication_end_raise(struct policies *policies)
{
    if (!policies->is_choosing_replication)
        propose(policies, REPLICATION_CHOSEN, policies->self->default_placement);
}
