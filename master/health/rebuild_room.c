/* Warns if the replicas and shards of a server could not be rebuilt for lack of space, should it be lost.
 *
 * A trial spreads a sample of its volumes over the servers that their placement allows.  Volumes that no other server may
 * take do not count, since space is not what they lack.  Each check repeats the trial of one server. */
#include <math.h>
#include <stdlib.h>

#include "master/coding/coded_volume.h"
#include "master/health/cluster_findings.h"
#include "master/policy/policy.h"
#include "master/repair/claims.h"
#include "master/sets/node_health.h"
#include "master/topology/volume_layout.h"

#define SAMPLES_MAX    64u
/* The search for targets ends at so many, if they have twice the room that is needed. */
#define TARGETS_ENOUGH 16u
/* A trial that has tested so many placements ends with what it has found. */
#define LOOKS_MAX      2048u

struct target {
    double spare_bytes; /* for the present sample */
    double taken_bytes[DISK_TYPES_MAX], all_taken_bytes;
};

struct trial {
    struct monitor *monitor;
    const struct data_node *lost;
    struct room_claim claim;
    struct target *targets; /* indexed like topology.node_array */
    uint32_t looks;
};

/* A replica of a volume or a shard of a set, which stands for so many bytes of the lost server. */
struct sample {
    struct topo_volume *volume;
    const struct shard_set_view *shard_set;
    uint8_t disk_type;
    double bytes;
};

/* A missing shard is rebuilt in any directory that has no other shard of its set. */
static bool may_take_shard(struct trial *t, const struct shard_set_view *s, const struct data_node *n)
{
    uint32_t dirs = 0, shards = 0;

    if (n == t->lost || !data_node_takes_data(n) || !controller_sees_live(n))
        return false;
    t->looks++;
    for (const struct node_uuid *dir = n->uuids; dir < n->uuids + n->uuid_count; dir++)
        dirs += !dir->placeholder && !dir->draining && dir->disk_type != DISK_TYPE_JOURNAL;
    FOREACH_HOLDER (h, s)
        shards += h->node == n;
    return shards < dirs;
}

static bool may_take_replica(struct trial *t, struct topo_volume *v, struct data_node *n)
{
    struct data_node *nodes[PLACEMENT_REPLICAS_MAX] = {n};
    struct replica_placement rp = v->layout->placement;
    uint32_t count = 1;

    if (!data_node_takes_data(n) || topo_volume_replica(v, n) != NULL)
        return false;
    t->looks++;
    if (placement_same_rack(n, t->lost))
        return true;
    for (uint32_t i = 0; i < v->replica_count && count < PLACEMENT_REPLICAS_MAX; i++)
        if (v->replicas[i].node != t->lost)
            nodes[count++] = v->replicas[i].node;
    return placement_best(rp, nodes, count, count).count == replica_placement_copies(rp);
}

static bool may_take(struct trial *t, const struct sample *s, struct data_node *n)
{
    return s->shard_set != NULL ? may_take_shard(t, s->shard_set, n) : may_take_replica(t, s->volume, n);
}

/* Negative if the server has no such disk. */
static double spare_bytes(const struct trial *t, uint32_t index, uint8_t disk_type)
{
    const struct target *target = &t->targets[index];
    struct collection_room room = room_of_node(t->monitor->topology->node_array[index], disk_type, t->claim.keeps_floor);
    double taken_bytes = disk_type == DISK_TYPE_ANY ? target->all_taken_bytes : target->taken_bytes[disk_type];

    if (room.smallest_disk_bytes == 0)
        return -1;
    return fmax(0, (double)room.usable_bytes - t->claim.clients_share * (double)room.capacity_bytes - taken_bytes);
}

/* Each target takes a part in proportion to its room.  Returns the bytes that do not fit. */
static double spread(struct trial *t, const struct sample *s)
{
    const struct topology *topology = t->monitor->topology;
    uint32_t seen = 0, found = 0;
    double sum = 0;

    for (; seen < topology->node_count && (found < TARGETS_ENOUGH || sum < 2 * s->bytes); seen++) {
        double spare = may_take(t, s, topology->node_array[seen]) ? spare_bytes(t, seen, s->disk_type) : -1;

        found += spare >= 0;
        t->targets[seen].spare_bytes = fmax(spare, 0);
        sum += t->targets[seen].spare_bytes;
    }
    for (struct target *target = t->targets; sum > 0 && target < t->targets + seen; target++) {
        double part = target->spare_bytes * fmin(1, s->bytes / sum);

        target->all_taken_bytes += part;
        if (s->disk_type != DISK_TYPE_ANY)
            target->taken_bytes[s->disk_type] += part;
    }
    return found > 0 ? fmax(0, s->bytes - sum) : 0;
}

static double spread_replicas(struct trial *t)
{
    const struct data_node *lost = t->lost;
    uint32_t stride = lost->volume_count / SAMPLES_MAX + 1;
    double sampled_bytes = 1, lacking = 0;

    for (uint32_t i = 0; i < lost->volume_count; i += stride)
        sampled_bytes += (double)replica_weight(topo_volume_replica(lost->volumes[i], lost));
    for (uint32_t i = 0; i < lost->volume_count && t->looks < LOOKS_MAX; i += stride) {
        struct topo_volume *v = lost->volumes[i];
        double share = (double)replica_weight(topo_volume_replica(v, lost)) / sampled_bytes;
        struct sample s = {.volume = v, .disk_type = DISK_TYPE_ANY, .bytes = share * (double)lost->weight_bytes};

        if (v->layout->type_requested ||
            policy_names_disk_type(policy_find(t->monitor->policies, v->layout->collection), v->layout))
            s.disk_type = v->layout->disk_type;
        if (v->replica_count > 1 && v->replica_count == replica_placement_copies(v->layout->placement))
            lacking += spread(t, &s);
    }
    return lacking;
}

/* The samples stand for equal parts of the directory's shards. */
static double spread_shards(struct trial *t, uint32_t location, uint32_t samples_max)
{
    struct controller *controller = t->monitor->controller;
    uint32_t count;
    const uint32_t *ids = shard_sets_volumes_at(controller, location, &count);
    uint32_t samples = (uint32_t)min_u64(count, samples_max);
    double all_bytes = (double)shard_sets_usage(controller, location).bytes;
    double lacking = 0;
    struct coded_volume v;

    for (uint32_t i = 0; i < samples && t->looks < LOOKS_MAX; i++) {
        if (!coded_volume_get(t->monitor->coding, ids[i * (count / samples)], &v) || v.current == NULL)
            continue;
        struct sample s = {.shard_set = v.current, .disk_type = DISK_TYPE_ANY, .bytes = all_bytes / samples};

        lacking += spread(t, &s);
    }
    return lacking;
}

static uint64_t lacking_bytes(struct monitor *monitor, const struct data_node *lost)
{
    struct trial t = {.monitor = monitor, .lost = lost, .claim = claims_for(monitor->repair, COPY_TO_MOVE, 0)};

    t.targets = calloc(monitor->topology->node_count, sizeof *t.targets);
    if (t.targets == NULL)
        return 0;
    double lacking = spread_replicas(&t);

    t.looks = 0;
    for (uint32_t dir = 0; lost->up && controller_is_active(monitor->controller) && dir < lost->uuid_count; dir++) {
        uint32_t location = controller_location(monitor->controller, lost, dir);

        if (location != 0)
            lacking += spread_shards(&t, location, SAMPLES_MAX / lost->uuid_count + 1);
    }
    free(t.targets);
    return (uint64_t)fmin(lacking, (double)INT64_MAX);
}

static void report(const struct cluster_check *check, const struct data_node *worst, uint32_t others)
{
    struct finding f = finding_of(FINDING_SPACE, SEVERITY_FINE, "");

    finding_say(f.what,
                "If the volume server %s is lost, about %s of its data would not fit on the other servers, "
                "beside the room that is kept for clients.",
                worst->url, phrase_bytes(worst->health->unrebuildable_bytes).text);
    if (others > 0)
        finding_say(f.what, "There is also too little space to rebuild %s.",
                    phrase_count(others, "other server", "other servers").text);
    finding_say(f.advice, "Add a disk or a server, or be ready to replace a lost one.");
    findings_add(check->out, &f);
}

void check_rebuild_room(const struct cluster_check *check, uint32_t *turn)
{
    const struct topology *topology = check->monitor->topology;
    const struct data_node *worst = NULL;
    uint32_t count = 0;

    if (check->stats == NULL || topology->node_count == 0)
        return;
    *turn = (*turn + 1) % topology->node_count;
    struct data_node *tried = topology->node_array[*turn];

    if (tried->health != NULL)
        tried->health->unrebuildable_bytes = lacking_bytes(check->monitor, tried);
    TOPOLOGY_FOREACH_NODE (n, topology) {
        if (!n->up || n->health == NULL || n->health->unrebuildable_bytes == 0)
            continue;
        count++;
        if (worst == NULL || n->health->unrebuildable_bytes > worst->health->unrebuildable_bytes)
            worst = n;
    }
    if (worst != NULL && check->stats->with[TRAIT_UNDER_REPLICATED] == 0) /* else the repair says what it lacks */
        report(check, worst, count - 1);
}
