/* Computes, checks and describes the effect of a change to a policy's code. */
#include "master/coding/code_effect.h"

#include <stdio.h>

#include "master/coding/shard_placement.h"
#include "master/coding/space.h"
#include "master/coding/transcode.h"
#include "master/policy/derived.h"
#include "master/policy/policy.h"
#include "master/topology/collection_totals.h"
#include "master/topology/volume_layout.h"
#include "needle/erasure/manifest.h"
#include "needle/err.h"

struct walk {
    struct coding *coding;
    struct code_effect *effect;
    const struct collection_totals *totals;
};

bool code_effect_has_shards(const struct raft_cluster *raft, uint64_t collection)
{
    const struct fsm *state = raft_cluster_fsm(raft);
    struct set_record set;

    for (uint32_t id = 0; (id = fsm_shards_next_volume(&state->shards, id)) != 0;)
        if (fsm_sets_find(&state->sets, id, &set) && set.collection == collection && set_record_is_coded(&set))
            return true;
    return false;
}

/* ---- computing ---- */

/* Leaves a record of zeros if the volume has no current shard set. */
static void find_current(const struct fsm *state, uint32_t volume_id, struct shard_record *out)
{
    struct set_record set;

    (void)fsm_sets_find(&state->sets, volume_id, &set);
    (void)fsm_shards_find(&state->shards, volume_id, set_coding_find(&set.coding, SHARD_SET_CURRENT), out);
}

static void count_change(struct code_effect *e, const struct topo_volume *v, const struct shard_record *current)
{
    const struct code_policy *code = &e->policy.code;
    struct replica_placement rp = policy_sets(&e->policy, POLICY_REPLICATION) ? e->policy.replication : v->layout->placement;
    struct volume_content content = space_content(&v->replicas[0]);
    uint32_t own = replica_placement_copies(rp), replicas = code->k != 0 ? space_replicas(code, own) : own;

    e->before_bytes += current->shard_bytes * (uint64_t)(current->data_shards + current->parity_shards);
    for (uint32_t i = 0; i < v->replica_count; i++)
        e->before_bytes += replica_disk_bytes(&v->replicas[i]);
    e->after_bytes += code->k != 0 ? space_coded_bytes(content, code, own) : content.bytes * own;
    e->memory_bytes += ((int64_t)replicas - v->replica_count) * (int64_t)(content.files * CODED_FILE_MEMORY_BYTES);
    e->replicas = (uint32_t)max_u64(e->replicas, replicas);
    *(code->k != 0 ? &e->encode_volumes : &e->decode_volumes) += 1;
}

static void count_volume(struct topo_volume *v, void *arg)
{
    const struct walk *w = arg;
    struct code_effect *e = w->effect;
    const struct code_policy *code = &e->policy.code;
    struct shard_record current;
    const char *why;

    if (v->layout->totals != w->totals || v->replica_count == 0)
        return;
    find_current(raft_cluster_fsm(w->coding->deps.raft), v->id, &current);
    if (current.data_shards == code->k && current.parity_shards == code->m)
        return;
    if (current.data_shards == 0 && !transcode_is_full(v)) {
        e->small_volumes++;
    } else if (current.data_shards == 0 && (why = transcode_why_never(w->coding, v, &e->policy)) != NULL) {
        e->skipped_volumes++;
        e->why_skipped = why;
    } else {
        count_change(e, v, &current);
    }
}

struct replication_walk {
    const struct collection_totals *totals;
    struct replica_placement widest;
    bool has_volumes;
};

static int widen(struct volume_layout *l, void *arg)
{
    struct replication_walk *w = arg;

    if (l->totals != w->totals || l->volume_count == 0)
        return 0;
    w->widest.other_data_centers |= l->placement.other_data_centers;
    w->widest.other_racks |= l->placement.other_racks;
    w->has_volumes = true;
    return 0;
}

/* The policy's replication, or else the widest of the collection's volumes, or else the default. */
static struct replica_placement widest_replication(struct coding *c, const struct collection_policy *p)
{
    struct replication_walk w = {.totals = collection_totals_find(c->deps.topology, p->collection)};

    if (policy_sets(p, POLICY_REPLICATION))
        return p->replication;
    volume_layout_each(c->deps.topology, widen, &w);
    return w.has_volumes ? w.widest : c->deps.self->default_placement;
}

void code_effect_of(struct coding *c, const struct collection_policy *after, struct code_effect *out)
{
    struct walk w = {c, out, collection_totals_find(c->deps.topology, after->collection)};

    *out = (struct code_effect){.policy = *after, .replicas = after->code.k != 0 ? code_policy_replicas(&after->code) : 0};
    out->widest = widest_replication(c, after);
    for (uint32_t cursor = 0; w.totals != NULL && topology_scan(c->deps.topology, &cursor, count_volume, &w);)
        continue;
    TOPOLOGY_FOREACH_NODE (n, c->deps.topology)
        out->free_bytes += data_node_takes_data(n) ? room_of_node(n, DISK_TYPE_ANY, false).usable_bytes : 0;
}

/* ---- checking ---- */

static bool servers_are_registering(const struct coding *c)
{
    TOPOLOGY_FOREACH_NODE (n, c->deps.topology)
        if (n->up && n->keeps_sets &&
            (n->loading || !controller_sees_live(n) || (n->uuid_count > 0 && controller_location(c->deps.controller, n, 0) == 0)))
            return true;
    return false;
}

static uint32_t count_capable_servers(const struct topology *t)
{
    uint32_t count = 0;

    TOPOLOGY_FOREACH_NODE (n, t)
        count += data_node_takes_data(n) && controller_sees_live(n);
    return count;
}

static bool can_place(struct coding *c, const struct code_effect *e, char *missing, size_t cap)
{
    struct shard_placement p = {.rules = e->policy.code, .disk_type = DISK_TYPE_ANY, .shard_bytes = SHARD_BLOCK_BYTES};

    if (c->deps.topology->node_count < 2) {
        snprintf(missing, cap, "erasure coding needs at least two volume servers");
        return false;
    }
    const char *disk = policy_sets(&e->policy, POLICY_COLD_DISK) ? e->policy.cold_disk : e->policy.disk;

    if (policy_sets(&e->policy, POLICY_DISK) && !disk_types_find(&c->deps.topology->disk_types, bytes_str(disk), &p.disk_type)) {
        snprintf(missing, cap, "no volume server has a disk of type '%.100s'", disk);
        return false;
    }
    if (!shard_placement_complete(c, &p)) {
        shard_placement_explain(c, &p, missing, cap);
        return false;
    }
    snprintf(missing, cap, "a coded volume needs %u replicas of its index, but only %u servers can take one", e->replicas,
             count_capable_servers(c->deps.topology));
    return count_capable_servers(c->deps.topology) >= e->replicas;
}

enum failure_domain code_effect_default_domain(struct coding *c, const struct collection_policy *after)
{
    const struct collection_policy *before = policy_find(c->deps.policies, after->collection);
    struct replica_placement rp = widest_replication(c, after);
    struct code_effect wider = {.policy = *after, .replicas = code_policy_replicas(&after->code)};
    struct code_policy *code = &wider.policy.code;
    char missing[POLICY_REJECTION_MAX];

    if (rp.other_data_centers == 0 && rp.other_racks == 0)
        return DOMAIN_HOST;
    code->domain = rp.other_data_centers != 0 ? DOMAIN_DATA_CENTER : DOMAIN_RACK;
    if (policy_sets(before, POLICY_CODE) && before->code.k == code->k && before->code.m == code->m &&
        before->code.survive == code->survive)
        return before->code.domain == code->domain ? code->domain : DOMAIN_HOST;
    return can_place(c, &wider, missing, sizeof missing) ? code->domain : DOMAIN_HOST;
}

int code_effect_check(struct coding *c, const struct code_effect *e, char why[POLICY_REJECTION_MAX])
{
    char missing[POLICY_REJECTION_MAX - 140];

    if (e->policy.code.k == 0)
        return 0;
    if (collection_holds_journals(derived_expected_role(c->deps.policies, e->policy.collection))) {
        snprintf(why, POLICY_REJECTION_MAX, "collection '%.100s' holds the journals of the gateways, which stay replicated",
                 e->policy.collection);
        return DFS_EINVAL;
    }
    if (can_place(c, e, missing, sizeof missing))
        return 0;
    snprintf(why, POLICY_REJECTION_MAX, "the cluster cannot store this code: %s. Add servers, or lower -code or -survive", missing);
    return servers_are_registering(c) ? DFS_EAGAIN : DFS_ENOSPC;
}

bool code_effect_needs_force(const struct code_effect *e, char why[POLICY_REJECTION_MAX])
{
    if (e->decode_volumes == 0 || e->after_bytes <= e->before_bytes + e->free_bytes)
        return false;
    snprintf(why, POLICY_REJECTION_MAX, "decoding needs %s more, but only %s are free",
             phrase_bytes(e->after_bytes - e->before_bytes).text, phrase_bytes(e->free_bytes).text);
    return true;
}

/* ---- describing ---- */

static void describe_tolerance(const struct code_effect *e, const struct reporter *reporter)
{
    const struct code_policy *code = &e->policy.code;

    reportf(reporter,
            "A coded volume survives the loss of any %u %s: it has %u shards, at most %u in each %s, and %u replicas of its index.",
            code->survive, failure_domain_noun(code->domain, code->survive), code->k + code->m, code_policy_shards_per_domain(code),
            failure_domain_noun(code->domain, 1), e->replicas);
    if (e->widest.other_data_centers != 0 && code->domain != DOMAIN_DATA_CENTER)
        reportf(reporter, "Warning: the replication survives the loss of a data center, but this code may not. See -domain dc.");
    else if (e->widest.other_racks != 0 && code->domain == DOMAIN_HOST)
        reportf(reporter, "Warning: the replication survives the loss of a rack, but this code may not. See -domain rack.");
}

static void describe_space(const struct code_effect *e, const char *will, const struct reporter *reporter)
{
    uint64_t memory_bytes = e->memory_bytes < 0 ? -(uint64_t)e->memory_bytes : (uint64_t)e->memory_bytes;

    if (e->encode_volumes > 0)
        reportf(reporter, "%s %s be encoded after %s without a write.", phrase_count(e->encode_volumes, "volume", "volumes").text,
                will, phrase_span(max_u64(e->policy.code.quiet_s, e->policy.cold_after_s)).text);
    else
        reportf(reporter, "%s %s be decoded in the background.", phrase_count(e->decode_volumes, "volume", "volumes").text, will);
    reportf(reporter, "The space on disk %s change from %s to about %s, and the indexes %s need %s %s memory.", will,
            phrase_bytes(e->before_bytes).text, phrase_bytes(e->after_bytes).text, will,
            memory_bytes == 0 ? "no" : phrase_bytes(memory_bytes).text, e->memory_bytes < 0 ? "less" : "more");
}

void code_effect_describe(const struct code_effect *e, bool is_applied, const struct reporter *reporter)
{
    const char *will = is_applied ? "will" : "would";

    if (e->policy.code.k != 0)
        describe_tolerance(e, reporter);
    if (e->encode_volumes + e->decode_volumes > 0)
        describe_space(e, will, reporter);
    if (e->small_volumes > 0)
        reportf(reporter, "%s not full yet; `dfs ec encode ID` encodes a volume at once.",
                phrase_count(e->small_volumes, "volume is", "volumes are").text);
    if (e->skipped_volumes > 0)
        reportf(reporter, "%s %s stay replicated,%s because %s.",
                phrase_count(e->skipped_volumes, "full volume", "full volumes").text, will,
                e->skipped_volumes > 1 ? " one of them" : "", e->why_skipped);
}

void code_effect_json(const struct code_effect *e, struct jsonw *w)
{
    jsonw_put_object(w, "Coding");
    jsonw_put_u64(w, "VolumesToEncode", e->encode_volumes);
    jsonw_put_u64(w, "VolumesToDecode", e->decode_volumes);
    jsonw_put_u64(w, "VolumesNotFull", e->small_volumes);
    jsonw_put_u64(w, "VolumesSkipped", e->skipped_volumes);
    jsonw_put_u64(w, "BytesBefore", e->before_bytes);
    jsonw_put_u64(w, "BytesAfter", e->after_bytes);
    jsonw_put_i64(w, "MoreMemoryBytes", e->memory_bytes);
    jsonw_put_u64(w, "Replicas", e->replicas);
    jsonw_object_end(w);
}
