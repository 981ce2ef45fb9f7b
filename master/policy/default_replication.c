/* Chooses the default replication of a new cluster, and chooses again when the racks change or the log was lost. */
#include "master/policy/default_replication.h"

#include <stdlib.h>

#include "master/growth/usable_slots.h"
#include "master/growth/volume_growth.h"
#include "master/lookup/lookup.h"
#include "master/policy/policy.h"
#include "master/policy/redundancy.h"
#include "master/raft/fsm_origin.h"
#include "master/sets/min_replicas_setting.h"
#include "master/sets/node_health.h"
#include "master/topology/placement.h"
#include "needle/check.h"
#include "net/sys/log.h"

#define REPLICAS 3u

/* Those within one data center come first, because a write waits for all its replicas. */
static const struct replica_placement ranked[] = {{0, 2, 0}, {0, 1, 1}, {0, 0, 2}, {2, 0, 0}, {1, 1, 0},
                                                  {1, 0, 1}, {0, 1, 0}, {0, 0, 1}, {1, 0, 0}};

enum replication_stage default_replication_stage(const struct policies *policies)
{
    return policies->self->has_auto_replication ? raft_cluster_fsm(policies->raft)->replication.stage : REPLICATION_UNMANAGED;
}

bool default_replication_only_moves(const struct policies *policies)
{
    return policies->self->has_auto_replication && raft_cluster_fsm(policies->raft)->replication.only_moves;
}

/* ---- the servers ---- */

/* Those of dfs that have a slot now, rack by rack. */
struct servers {
    struct data_node **all;
    uint32_t count;
};

static int compare_racks(const void *a, const void *b)
{
    const struct data_node *x = *(struct data_node *const *)a, *y = *(struct data_node *const *)b;

    return strcmp(x->data_center, y->data_center) ?: strcmp(x->rack, y->rack);
}

/* The only peer that the server's probes miss, or "". */
static const char *only_unreached_peer(const struct policies *policies, const struct data_node *n)
{
    const struct finding *f =
        node_health_probe_outcome(policies->self, n) == PROBES_OF_PEERS_FAIL ? node_health_unreached_peers(n) : NULL;

    return f != NULL ? f->origin : "";
}

/* The caller frees `all`.  Without memory there are none.  The first server that is somebody's only unreached peer is left out, and
 * the others are judged without it. */
static struct servers list_servers(const struct policies *policies, bool must_pass_probes)
{
    const struct topology *t = policies->topology;
    struct servers s = {.all = calloc(t->node_count + 1, sizeof *s.all)};
    const char *left_out = "";

    if (s.all == NULL)
        return s;
    for (const struct data_node *n = t->nodes; n != NULL && left_out[0] == '\0'; n = n->next)
        left_out = only_unreached_peer(policies, n);
    TOPOLOGY_FOREACH_NODE (n, t) {
        bool passes = node_health_probe_outcome(policies->self, n) == PROBES_PASSED ||
                      (left_out[0] != '\0' && strcmp(only_unreached_peer(policies, n), left_out) == 0);

        if (n->keeps_sets && usable_slots(t, n, DISK_TYPE_ANY, COLLECTION_S3) > 0 &&
            (!must_pass_probes || (passes && strcmp(n->url, left_out) != 0)))
            s.all[s.count++] = n;
    }
    qsort(s.all, s.count, sizeof *s.all, compare_racks);
    return s;
}

/* 0 if the placement does not fit. */
static uint32_t hosts_for(struct servers s, struct replica_placement rp)
{
    struct placement p = placement_best(rp, s.all, s.count, 0);

    return p.count == replica_placement_copies(rp) ? p.hosts : 0;
}

/* A server takes at most one replica of each volume, and a rack as many as the placement says.  Without this check, two small disks
 * would stop the writes to a large one. */
static bool has_room_for(struct servers s, struct replica_placement rp, uint64_t bytes)
{
    uint64_t room = 0, in_rack = 0;

    for (uint32_t i = 0; i < s.count; i++) {
        if (i > 0 && !placement_same_rack(s.all[i - 1], s.all[i]))
            in_rack = 0;
        uint64_t share = min_u64(s.all[i]->disk_free_bytes + s.all[i]->stored_bytes, bytes);

        share = min_u64(share, (rp.same_rack + 1u) * bytes - in_rack);
        in_rack += share;
        room += share;
    }
    return room >= REPLICAS * bytes;
}

/* Whether every server that the log knows has told this master its rack. */
static bool knows_all_racks(const struct policies *policies)
{
    const struct fsm *state = raft_cluster_fsm(policies->raft);

    for (const struct fsm_location *l = state->locations; l < state->locations + state->location_count; l++) {
        const struct data_node *n = topology_node_at(policies->topology, bytes_str(l->server));

        if (l->use != LOCATION_REPLACED && (n == NULL || (!n->up && !n->away)))
            return false;
    }
    return true;
}

/* Servers that are down count, so no failure changes the result. */
static bool do_racks_allow(const struct policies *policies, struct replica_placement rp)
{
    struct rack_census census;
    bool allows = rack_census_take(policies->topology, NULL, NULL, &census) != 0 || rack_census_mark_usable(&census, rp);

    rack_census_release(&census);
    return allows;
}

struct replica_placement default_replication_that_fits(struct policies *policies, unsigned replicas)
{
    struct servers s = list_servers(policies, false);
    struct replica_placement best = {0};
    uint32_t most_hosts = 0;

    for (const struct replica_placement *rp = ranked; rp < ranked + ARRAY_LEN(ranked); rp++) {
        uint32_t hosts = replica_placement_copies(*rp) == replicas ? hosts_for(s, *rp) : 0;

        if (hosts > most_hosts) {
            best = *rp;
            most_hosts = hosts;
        }
    }
    free(s.all);
    return best;
}

bool default_replication_replaces(const struct policies *policies, struct replica_placement rp)
{
    return default_replication_stage(policies) == REPLICATION_RAISING && replica_placement_copies(rp) == REPLICAS &&
           !do_racks_allow(policies, rp) && knows_all_racks(policies);
}

/* ---- choosing ---- */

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

    return is_founding || policies->is_choosing_replication ||
           (policies->topology->nodes_up >= REPLICAS &&
            node_health_awaits_probes(policies->loop, policies->self, policies->topology));
}

struct existing_data {
    uint64_t bytes; /* of one replica of the volumes that have fewer than three */
    bool is_growing, has_three_replicas;
};

static int add_layout(struct volume_layout *l, void *arg)
{
    struct existing_data *data = arg;

    data->bytes += replica_placement_copies(l->placement) < REPLICAS ? l->usage.bytes : 0;
    data->has_three_replicas |= replica_placement_copies(l->placement) >= REPLICAS && l->volume_count > 0;
    data->is_growing |= volume_growth_active(l);
    return 0;
}

static void on_committed(void *arg, int rc, const char *)
{
    struct policies *policies = arg;

    (void)rc; /* the next sweep tries again, and the Raft view reports a log that cannot be written */
    policies->is_choosing_replication = false;
}

static void propose(struct policies *policies, enum replication_stage stage, struct replica_placement value)
{
    struct entry e = ENTRY_REPLICATION(REPLICATION_FIELD_STAGE, replication_stage_value(stage, value));

    policies->is_choosing_replication = raft_cluster_propose(policies->raft, &e, on_committed, policies) == 0;
}

/* A cluster that was recovered, or restored before it had three replicas, is not new, but gets that default of a new one. */
static void allow_writes_by_majority(struct policies *policies)
{
    const struct fsm as_new = {.is_new = true, .min_replicas = raft_cluster_fsm(policies->raft)->min_replicas};
    const struct entry e = {.op = ENTRY_MIN_REPLICAS,
                            .min_replicas = min_replicas_decide(raft_view(policies->raft), &as_new).wanted};

    if (as_new.min_replicas == MIN_REPLICAS_ALL && e.min_replicas == MIN_REPLICAS_MAJORITY)
        (void)raft_cluster_propose(policies->raft, &e, NULL, NULL); /* if it is lost, so is the choice that follows it */
}

/* The bytes for which a better placement needs room: the data, and at least half of what the servers could hold.  So a single
 * server in a new rack does not limit a large cluster. */
static uint64_t bytes_to_keep(struct servers s)
{
    uint64_t stored = 0, available = 0;

    for (uint32_t i = 0; i < s.count; i++) {
        stored += s.all[i]->stored_bytes;
        available += s.all[i]->disk_free_bytes;
    }
    return max_u64(stored, (stored + available) / 2) / REPLICAS;
}

/* Of the placements on most hosts, the first in rank that has room; or 000.  Unless the racks are known to rule out the present
 * one, only a safer one that ranks before it counts. */
static struct replica_placement best_placement(const struct policies *policies, struct servers s, uint64_t single_bytes)
{
    struct replica_placement now = policies->self->default_placement, best = {0};
    bool is_first = replica_placement_copies(now) < REPLICAS;
    bool may_stay = is_first || do_racks_allow(policies, now) || !knows_all_racks(policies);
    uint64_t bytes = is_first ? single_bytes : may_stay ? bytes_to_keep(s) : 0;
    uint32_t least_hosts = !has_three_nodes(policies) ? REPLICAS : (uint32_t)max_u64(is_first ? 0 : hosts_for(s, now), 1);

    for (const struct replica_placement *rp = ranked; replica_placement_copies(*rp) == REPLICAS; rp++) {
        if (may_stay && replica_placement_to_byte(*rp) == replica_placement_to_byte(now))
            break;
        uint32_t hosts = !may_stay || replication_covers(*rp, now) ? hosts_for(s, *rp) : 0;

        if (hosts >= least_hosts && has_room_for(s, *rp, bytes)) {
            best = *rp;
            least_hosts = hosts + 1;
        }
    }
    return best;
}

static void choose(struct policies *policies)
{
    const struct fsm *state = raft_cluster_fsm(policies->raft);
    struct existing_data data = {0};
    char text[4];

    if (policies->topology->nodes_up < REPLICAS || lookup_may_miss(policies->lookups) ||
        node_health_awaits_probes(policies->loop, policies->self, policies->topology))
        return;
    volume_layout_each(policies->topology, add_layout, &data);
    struct servers s = list_servers(policies, true);
    struct replica_placement value = best_placement(policies, s, data.bytes);

    free(s.all);
    if (replica_placement_copies(value) < REPLICAS || data.is_growing) /* the raise could end before that volume exists */
        return;
    if (state->replication.stage == REPLICATION_PENDING && cluster_is_restored(state) && !data.has_three_replicas)
        allow_writes_by_majority(policies);
    replica_placement_format(value, text);
    log_info("three replicas fit, so the default replication becomes %s", text);
    propose(policies, state->ids.max_volume_id == 0 ? REPLICATION_CHOSEN : REPLICATION_RAISING, value);
}

/* ---- after the loss of the log ---- */

struct census {
    uint32_t volumes, with_three, by_placement[UINT8_MAX + 1];
    uint32_t plain, plain_with_three; /* in the unnamed collection and those of the gateways, which seldom ask for a replication */
    struct replica_placement commonest; /* of three replicas */
    bool is_raise_unfinished;           /* a gateway's volume has one replica */
};

static int count_volumes(struct volume_layout *l, void *arg)
{
    struct census *c = arg;
    uint32_t plain = l->collection[0] == '\0' || volume_layout_role(l) != COLLECTION_USER ? l->volume_count : 0;
    uint32_t *alike = &c->by_placement[replica_placement_to_byte(l->placement)];

    c->volumes += l->volume_count;
    c->plain += plain;
    c->is_raise_unfinished |= volume_layout_role(l) != COLLECTION_USER && plain > 0 && replica_placement_copies(l->placement) == 1;
    if (replica_placement_copies(l->placement) != REPLICAS)
        return 0;
    c->with_three += l->volume_count;
    c->plain_with_three += plain;
    *alike += l->volume_count;
    if (*alike > c->by_placement[replica_placement_to_byte(c->commonest)])
        c->commonest = l->placement;
    return 0;
}

/* `auto` had chosen three replicas if most volumes have them, or most plain ones. */
static void recover(struct policies *policies)
{
    struct census c = {0};

    volume_layout_each(policies->topology, count_volumes, &c);
    if (c.with_three <= c.volumes / 2 && c.plain_with_three <= c.plain / 2) {
        propose(policies, REPLICATION_UNMANAGED, (struct replica_placement){0});
        return;
    }
    if (policies->self->has_auto_replication)
        allow_writes_by_majority(policies);
    if (policies->topology->nodes_up < REPLICAS)
        propose(policies, REPLICATION_PENDING, (struct replica_placement){0});
    else
        propose(policies, c.is_raise_unfinished ? REPLICATION_RAISING : REPLICATION_CHOSEN, c.commonest);
}

void default_replication_update(struct policies *policies)
{
    const struct fsm *state = raft_cluster_fsm(policies->raft);
    enum replication_stage stage = default_replication_stage(policies);
    uint64_t now_ms = loop_now_ms(policies->loop);

    if (!master_leads(policies->self) || policies->is_choosing_replication)
        return;
    if (state->replication.stage == REPLICATION_LOST && !lookup_may_miss(policies->lookups)) {
        recover(policies);
    } else if (state->replication.stage == REPLICATION_PENDING && !state->replication.is_recovered &&
               policies->min_replicas->adopted_volumes && !cluster_is_restored(state)) {
        propose(policies, policies->min_replicas->has_lost_log ? REPLICATION_LOST : REPLICATION_UNMANAGED,
                (struct replica_placement){0});
    } else if (stage == REPLICATION_PENDING ||
               ((stage == REPLICATION_RAISING || stage == REPLICATION_CHOSEN) && now_ms >= policies->choice_due_ms)) {
        policies->choice_due_ms = now_ms + AUTO_RAISE_PAUSE_MS;
        choose(policies);
    }
}

void default_replication_end_raise(struct policies *policies)
{
    if (!policies->is_choosing_replication)
        propose(policies, REPLICATION_CHOSEN, policies->self->default_placement);
}
