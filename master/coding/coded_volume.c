/* Collects the state of a volume for the coding planner, and derives its stage, its fault tolerance and its counts. */
#include "master/coding/coded_volume.h"

#include "master/coding/coding_state.h"
#include "master/coding/space.h"
#include "master/policy/policy.h"
#include "master/repair/cold.h"

const char *coding_stage_name(enum coding_stage stage)
{
    static const char *const names[] = {
        [STAGE_REPLICATED] = "replicated", [STAGE_PREPARING] = "encoding",    [STAGE_ENCODING] = "encoding",
        [STAGE_VERIFYING] = "verifying",   [STAGE_CONVERTING] = "converting", [STAGE_CODED] = "coded",
        [STAGE_DECODING] = "decoding",
    };

    return names[stage];
}

/* ---- replicas ---- */

bool replica_uses(const struct replica_view *replica, uint64_t id)
{
    const uint64_t *uses = replica->report->uses;

    return id != 0 ? uses[0] == id || uses[1] == id : replica->reported && (uses[0] | uses[1]) == 0;
}

bool coded_volume_has_only_stubs(const struct coded_volume *v)
{
    FOREACH_REPLICA (replica, &v->replicas.set_view)
        if (replica_serves(replica) && replica->replica->coded_kib == 0)
            return false;
    return v->replicas.full > 0;
}

bool coded_volume_needs(const struct coded_volume *v, const struct shard_set_view *s)
{
    FOREACH_REPLICA (replica, &v->replicas.set_view)
        if (s->state == SHARD_SET_OLD && replica->role == ROLE_FULL && (!replica->heard || replica_uses(replica, s->record.id)))
            return true;
    return s->state == SHARD_SET_CURRENT;
}

/* A replica reports a shard set from the start of its conversion, and the heartbeat with the result may come later still. */
static bool is_converted(struct controller *controller, const struct coded_volume *v)
{
    FOREACH_REPLICA (replica, &v->replicas.set_view) {
        if (!replica_serves(replica))
            continue;
        const struct shard_task_report *task = shard_sets_conversion(controller, v->id, replica);

        if (!replica_uses(replica, v->current->record.id) ||
            (task != NULL && task->state == DFS_PB__SHARD_TASK_STATE__SHARD_TASK_STATE_RUNNING))
            return false;
    }
    return v->replicas.full == 0 || coded_volume_has_only_stubs(v);
}

static enum coding_stage stage_of(struct controller *controller, const struct coded_volume *v)
{
    const struct set_record *set = &v->replicas.set_view.set;

    FOREACH_SHARD_SET (s, v)
        if (s->state == SHARD_SET_NEXT)
            return s->record.shard_bytes == 0 ? STAGE_ENCODING : STAGE_VERIFYING;
    if (v->current != NULL)
        return v->set_count == 1 && is_converted(controller, v) ? STAGE_CODED : STAGE_CONVERTING;
    if (set_record_is_coded(set))
        return STAGE_DECODING;
    return set->coding.replicas != 0 ? STAGE_PREPARING : STAGE_REPLICATED;
}

static void get_shard_sets(struct controller *controller, struct coded_volume *v)
{
    const struct set_coding *coding = &v->replicas.set_view.set.coding;

    v->set_count = 0;
    v->current = NULL;
    for (uint32_t i = 0; i < SET_SHARD_SETS_MAX; i++) {
        struct shard_set_view *s = &v->sets[v->set_count];

        if (coding->ids[i] == 0)
            continue;
        (void)shard_set_view_get(controller, v->id, coding->ids[i], s); /* a set without a record counts as unreadable */
        s->record.id = coding->ids[i];
        if (s->state == SHARD_SET_CURRENT)
            v->current = s;
        v->set_count++;
    }
}

bool coded_volume_get(const struct coding *coding, uint32_t volume_id, struct coded_volume *out)
{
    const struct set_view *view = &out->replicas.set_view;

    if (!planner_look(coding->deps.repair, volume_id, &out->replicas))
        return false;
    out->id = volume_id;
    out->policy = fsm_policies_find(&raft_cluster_fsm(coding->deps.raft)->policies, view->collection);
    out->code = policy_enforces(coding->deps.topology, out->policy, POLICY_CODE) ? &out->policy->code : NULL;
    out->own_replicas = fsm_replica_count(view->replication);
    if (policy_sets(out->policy, POLICY_REPLICATION))
        out->own_replicas = (uint32_t)max_u64(out->own_replicas, replica_placement_copies(out->policy->replication));
    out->largest = NULL;
    FOREACH_REPLICA (replica, view)
        if (replica_serves(replica) && (out->largest == NULL || replica->replica->size_bytes > out->largest->size_bytes))
            out->largest = replica->replica;
    get_shard_sets(coding->deps.controller, out);
    out->stage = stage_of(coding->deps.controller, out);
    return true;
}

/* ---- placement and fault tolerance ---- */

struct code_policy coded_volume_rules(const struct coded_volume *v, const struct shard_set_view *s)
{
    struct code_policy rules = {.k = s->record.data_shards, .m = s->record.parity_shards, .survive = 1, .domain = DOMAIN_HOST};

    if (coded_volume_wants_code(v) && v->code->k == rules.k && v->code->m == rules.m)
        return *v->code;
    if (coded_volume_wants_code(v))
        rules.domain = v->code->domain;
    return rules;
}

uint8_t coded_volume_disk_type(const struct topology *t, const struct coded_volume *v)
{
    uint8_t type;

    if (cold_disk_type(v->policy, &t->disk_types, &type))
        return type;
    if (policy_sets(v->policy, POLICY_DISK) && disk_types_find(&t->disk_types, bytes_str(v->policy->disk), &type))
        return type;
    return condition_disk_type(&v->replicas);
}

/* Stores how many of the servers are in each domain, in descending order.  Returns the number of domains. */
static uint32_t count_by_domain(enum failure_domain domain, struct data_node *const *nodes, uint32_t count, uint32_t *out)
{
    uint32_t domains = 0;

    for (uint32_t i = 0; i < count; i++) {
        if (placement_count_in_domain(domain, nodes, i, nodes[i]) > 0)
            continue;
        uint32_t size = placement_count_in_domain(domain, nodes, count, nodes[i]), at = domains++;

        for (; at > 0 && out[at - 1] < size; at--)
            out[at] = out[at - 1];
        out[at] = size;
    }
    return domains;
}

int32_t coded_volume_spare_domains(const struct coded_volume *v, const struct shard_set_view *s)
{
    enum failure_domain domain = coded_volume_rules(v, s).domain;
    struct data_node *nodes[VIEW_HOLDERS_MAX + VIEW_REPLICAS_MAX];
    uint32_t sizes[VIEW_HOLDERS_MAX + VIEW_REPLICAS_MAX], count = 0, domains, by_shards = 0;
    int spare_shards = shard_set_view_spare(s);

    if (spare_shards < 0)
        return -1;
    FOREACH_HOLDER (h, s)
        if (h->role == HOLDER_ADMITTED && h->node != NULL && (s->usable >> h->shard & 1) != 0)
            nodes[count++] = h->node;
    domains = count_by_domain(domain, nodes, count, sizes);
    while (by_shards < domains && (spare_shards -= (int)sizes[by_shards]) >= 0)
        by_shards++;
    count = 0;
    FOREACH_REPLICA (replica, &v->replicas.set_view)
        if (replica_serves(replica))
            nodes[count++] = replica->node;
    return (int32_t)min_u64(by_shards + 1, count_by_domain(domain, nodes, count, sizes)) - 1;
}

/* ---- counts ---- */

static void count_holders(const struct shard_set_view *s, struct coding_counts *n)
{
    FOREACH_HOLDER (h, s) {
        if (h->role != HOLDER_INCOMING)
            continue;
        *((s->usable >> h->shard & 1) != 0 ? &n->moving_shards : &n->rebuilding_shards) += 1;
        n->rebuild_total_bytes += s->record.shard_bytes;
        if (h->rebuild != NULL && h->rebuild->total_bytes > 0)
            n->rebuild_done_bytes += (uint64_t)((double)min_u64(h->rebuild->done_bytes, h->rebuild->total_bytes) /
                                                (double)h->rebuild->total_bytes * (double)s->record.shard_bytes);
    }
    n->missing_shards += shard_set_size(s) - (uint32_t)__builtin_popcount(s->usable);
    n->corrupt |= s->usable != s->intact;
}

/* Until the replicas have converted, they do not depend on the current shard set. */
static bool is_in_use(const struct coded_volume *v, const struct shard_set_view *s)
{
    FOREACH_REPLICA (replica, &v->replicas.set_view)
        if (replica_serves(replica) && replica->replica->coded_kib != 0 && replica_uses(replica, s->record.id))
            return true;
    return v->replicas.full == 0;
}

static int64_t saved_bytes(const struct coded_volume *v, uint64_t shard_bytes)
{
    uint64_t stored_bytes = shard_bytes, replicated_bytes = space_content(v->largest).bytes;

    FOREACH_REPLICA (replica, &v->replicas.set_view)
        if (replica_serves(replica))
            stored_bytes += replica_disk_bytes(replica->replica);
    return (int64_t)(replicated_bytes * fsm_replica_count(v->replicas.set_view.replication) - stored_bytes);
}

double coded_volume_garbage_share(const struct coded_volume *v)
{
    return space_garbage_share(v->largest, v->current->record.data_shards, v->current->record.shard_bytes);
}

struct coding_counts coded_volume_count(const struct coded_volume *v)
{
    struct coding_counts n = {.decoding = v->stage == STAGE_DECODING};

    n.encoding = v->stage != STAGE_REPLICATED && v->stage != STAGE_CODED && v->stage != STAGE_DECODING;
    FOREACH_SHARD_SET (s, v) {
        n.shard_bytes += s->record.shard_bytes * shard_set_size(s);
        if (!coded_volume_needs(v, s))
            continue;
        count_holders(s, &n);
        n.unreadable |= shard_set_view_spare(s) < 0 && is_in_use(v, s);
    }
    n.degraded = n.missing_shards > 0 && !n.unreadable;
    if (v->current == NULL)
        return n;
    n.volumes = 1;
    n.k = v->current->record.data_shards;
    n.m = v->current->record.parity_shards;
    n.domain = coded_volume_rules(v, v->current).domain;
    n.spare_domains = coded_volume_spare_domains(v, v->current);
    FOREACH_SHARD_SET (s, v) { /* during a re-encode, files are still read from the old shards */
        int32_t spare = s != v->current && coded_volume_needs(v, s) ? coded_volume_spare_domains(v, s) : n.spare_domains;

        n.spare_domains = spare < n.spare_domains ? spare : n.spare_domains;
    }
    if (v->largest != NULL && coded_volume_has_only_stubs(v)) {
        uint64_t bytes = v->current->record.shard_bytes * shard_set_size(v->current);
        double garbage = coded_volume_garbage_share(v); /* from a server's figures, so it may exceed 1 */

        n.saved_bytes = saved_bytes(v, bytes);
        n.garbage_bytes = garbage < 1 ? (uint64_t)(garbage * (double)bytes) : bytes;
    }
    return n;
}
