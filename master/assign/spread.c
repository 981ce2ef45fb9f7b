/* Surveys which disks have the open volumes of a layout, and draws the conclusions for growth and for streams. */
#include "master/assign/spread.h"

#include <math.h>

#include "master/growth/node_fill.h"
#include "master/growth/usable_slots.h"
#include "master/topology/disk_report.h"
#include "master/topology/room.h"
#include "needle/check.h"
#include "net/sys/rand.h"

/* Weights are fractions of the greatest. */
#define SIMILAR_WEIGHT 0.8        /* from this on, a disk gets a full share */
#define LOCAL_WEIGHT   0.5        /* below this, a server would fill too early with the streams of its own gateway */
#define GROWTH_WEIGHT  (1.0 / 16) /* below this, no volume is created for a server's sake */
#define LEAST_WEIGHT   (1.0 / 1024)

#define EVEN_DISKS_MAX    64u /* with more disks, an even load is not worth three times the open volumes */
#define SERVERS_TRIED_MAX 8u
#define STREAM_MS         (5 * STRIPE_ASK_MS) /* a node has a stream for so long after it has asked for a plan */

#define FEW_DISKS_MAX 32u /* among more servers or open disks, the room of one does not matter */
/* A new volume takes slots, so its servers must have this multiple of the space of any open volume's servers. */
#define GAIN_MIN      1.25

/* A writer has several assigns in use, so each gets only this part of the space of the volume's fullest server. */
#define ASSIGN_SPACE_DIVISOR 16
#define ASSIGN_BYTES_MIN     (1u << 20)
#define ASSIGN_BYTES_AMPLE   (1u << 30) /* no gateway writes so much under one assign */

/* ---- one server ---- */

/* Its open volumes of the layout, without those that a slow server holds up. */
struct holdings {
    struct disk_range disks;
    uint32_t volumes;
    uint32_t distinct_volumes; /* those that share all their disks count once */
    uint32_t used_disks;
    bool has_unlocated; /* it has not reported the disk of a new replica yet */
    bool has_overlap;   /* the volumes of a disk are not all on the same servers */
};

static bool have_same_servers(struct topo_volume *a, const struct topo_volume *b)
{
    for (uint32_t i = 0; i < topo_volume_named(b); i++)
        if (topo_volume_replica(a, b->replicas[i].node) == NULL)
            return false;
    return true;
}

/* Whether a newer volume of the disk has the same disks as the one at that index. */
static bool is_repeated(const struct disk_entry *disk, uint32_t at)
{
    for (uint32_t i = at + 1; i < disk->count; i++)
        if (volume_layout_share_disks(disk->volumes[i], disk->volumes[at]))
            return true;
    return false;
}

static void add_disk(struct holdings *h, const struct disk_entry *disk)
{
    struct topo_volume *first = NULL;

    for (uint32_t i = 1; i <= disk->count && i <= LAYOUT_VOLUMES_SEEN; i++) {
        struct topo_volume *v = disk->volumes[disk->count - i];

        if (volume_layout_is_slow(v))
            continue;
        if (first == NULL)
            first = v;
        h->volumes++;
        h->distinct_volumes += !is_repeated(disk, disk->count - i);
        h->has_unlocated |= !topo_volume_replica(v, disk->node)->located;
        h->has_overlap |= !have_same_servers(first, v);
    }
    h->used_disks += first != NULL;
}

static struct disk_range disks_of(struct volume_layout *l, const struct data_node *n)
{
    return disk_index_range(&l->open, &(struct placement_filter){.data_node = bytes_str(n->url)});
}

static struct holdings holdings_of(struct volume_layout *l, const struct data_node *n)
{
    struct holdings h = {.disks = disks_of(l, n)};

    for (uint32_t i = 0; i < h.disks.count; i++)
        add_disk(&h, h.disks.disk_index[i]);
    return h;
}

/* In bytes, and never 0. */
static double room_of(const struct volume_layout *l, const struct data_node *n)
{
    return node_fill_room_bytes(n, l->disk_type, l->topology->size_limit_bytes) + 1;
}

/* The bytes that the layout may still write there, whatever the slots. */
static double space_of(const struct volume_layout *l, const struct data_node *n)
{
    return (double)room_of_node(n, l->disk_type, volume_layout_role(l) != COLLECTION_USER).usable_bytes;
}

/* ---- the survey ---- */

/* Never 0. */
static double available_on(const struct disk_entry *disk)
{
    const struct disk_report *report = data_node_disk(disk->node, disk->disk_id);

    return report != NULL ? (double)data_node_available_on(disk->node, report) + 1 : 1;
}

/* Divides the room of a server among those of its disks that take writes. */
static void divide_room(struct disk_range disks, double room)
{
    double available = 0;

    for (uint32_t i = 0; i < disks.count; i++)
        available += available_on(disks.disk_index[i]);
    for (uint32_t i = 0; i < disks.count; i++)
        disks.disk_index[i]->weight = room * available_on(disks.disk_index[i]) / available;
}

static double weight_of(double room, double greatest)
{
    double weight = room / greatest;

    if (weight >= SIMILAR_WEIGHT)
        return 1;
    return weight > LEAST_WEIGHT ? weight : LEAST_WEIGHT;
}

/* Turns the rooms of the disks into weights, and returns whether those differ. */
static bool normalize_weights(struct disk_index *open)
{
    struct disk_entry **disks = open->sorted[DISKS_BY_URL];
    double greatest = 0;
    bool differ = false;

    for (uint32_t i = 0; i < open->count; i++)
        if (disks[i]->weight > greatest)
            greatest = disks[i]->weight;
    for (uint32_t i = 0; i < open->count; i++) {
        disks[i]->weight = weight_of(disks[i]->weight, greatest);
        differ |= disks[i]->weight < 1;
    }
    return differ;
}

void spread_survey(struct volume_layout *l, uint64_t now_ms)
{
    struct layout_survey s = {.greatest_room = 1};

    TOPOLOGY_FOREACH_NODE (n, l->topology) {
        struct holdings h = holdings_of(l, n);

        if (h.disks.count == 0)
            continue;
        double room = room_of(l, n);

        divide_room(h.disks, room);
        if (room > s.greatest_room)
            s.greatest_room = room;
        if (h.volumes == 0)
            continue;
        s.servers++;
        s.streaming_servers += now_ms < n->streams_until_ms;
        s.disks += h.used_disks;
        s.replicas += h.volumes;
        s.distinct_replicas += h.distinct_volumes;
        s.has_overlap |= h.has_overlap;
        s.digest += rand_mix64((uint64_t)n->number << 32 | h.used_disks);
    }
    s.is_unequal = normalize_weights(&l->open) && s.disks > replica_placement_copies(l->placement);
    l->survey = s;
}

/* ---- growth ---- */

static bool can_spare_slot(const struct volume_layout *l, const struct data_node *n)
{
    return !n->is_slow && usable_slots_to_spare(l, n) > 0;
}

static bool includes_disk(struct disk_range disks, uint32_t disk_id)
{
    for (uint32_t i = 0; i < disks.count; i++)
        if (disks.disk_index[i]->disk_id == disk_id)
            return true;
    return false;
}

static uint32_t count_idle_disks(const struct volume_layout *l, const struct data_node *n, const struct holdings *h)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < n->disk_count; i++) {
        const struct disk_report *d = &n->disks[i];
        bool takes_volume = d->state == DISK_REPORT_OK && !d->draining && d->free_slots > 0;

        count += takes_volume && d->disk_type == l->disk_type && !includes_disk(h->disks, d->number);
    }
    return count;
}

/* A disk that is in two replica sets, while its peers are in one, gets twice their load.  With as many volumes as
 * disks, any number of disks has an even load. */
static bool is_uneven(const struct volume_layout *l)
{
    const struct layout_survey *s = &l->survey;
    uint32_t copies = replica_placement_copies(l->placement);

    return s->has_overlap && s->disks <= EVEN_DISKS_MAX && s->replicas / copies < s->disks + copies;
}

static bool lacks_volume(struct volume_layout *l, const struct data_node *n, enum spread_load load)
{
    if (load == SPREAD_IDLE || !can_spare_slot(l, n) || n->loading)
        return false;
    double weight = weight_of(room_of(l, n), l->survey.greatest_room);
    struct holdings h = holdings_of(l, n);

    if (weight < GROWTH_WEIGHT)
        return false;
    if (h.volumes == 0)
        return true;
    if (load == SPREAD_HEAVY && is_uneven(l) && h.volumes < weight * replica_placement_copies(l->placement))
        return true;

    /* The server chooses the disk, and may never choose a small one. */
    uint32_t idle = count_idle_disks(l, n, &h);
    uint32_t disks = h.disks.count + idle;
    uint32_t volumes_max = h.has_unlocated ? disks : 2 * disks;

    return idle > 0 && h.volumes < volumes_max;
}

bool spread_may_strand_room(const struct volume_layout *l)
{
    uint32_t copies = replica_placement_copies(l->placement);
    uint32_t servers = l->topology->nodes_up;

    if (l->disk_type == DISK_TYPE_JOURNAL || volume_layout_role(l) == COLLECTION_JOURNAL_LOG) /* they stay small */
        return false;
    return copies > 1 && servers > copies && servers <= FEW_DISKS_MAX && l->open.count <= FEW_DISKS_MAX;
}

/* The space that the servers of a new volume must exceed together to keep room from being stranded.  It is infinite unless a
 * server will be full before one of its open volumes. */
static double space_to_exceed(const struct volume_layout *l)
{
    double greatest = 0;
    bool strands = false;

    if (!spread_may_strand_room(l) || l->degraded_count > 0)
        return INFINITY;
    for (uint32_t i = 0; i < l->open.count; i++) {
        const struct disk_entry *disk = l->open.sorted[DISKS_BY_URL][i];

        for (uint32_t k = 1; k <= disk->count && k <= LAYOUT_VOLUMES_SEEN; k++) {
            const struct topo_volume *v = disk->volumes[disk->count - k];
            double unfilled_bytes = (double)l->topology->size_limit_bytes - (double)topo_volume_size(v);
            double sum = 0;

            for (uint32_t r = 0; r < topo_volume_named(v); r++)
                sum += space_of(l, v->replicas[r].node);
            greatest = fmax(greatest, sum);
            strands |= disk->node->disk_count > 0 && space_of(l, disk->node) < unfilled_bytes;
        }
    }
    return strands ? GAIN_MIN * greatest : INFINITY;
}

struct search {
    struct grower *grower;
    struct volume_layout *layout;
    enum spread_load load;
    double exceeded_bytes;
};

/* The worth of the volume that growth would place there: the space of its servers if that is enough, or else 1 if one of
 * them lacks a volume, or else 0. */
static double worth_of(const struct search *s, const struct placement_filter *where)
{
    struct volume_layout *l = s->layout;
    struct data_node *chosen[GROWTH_REPLICAS_MAX];
    uint32_t count;
    char reason[128];
    bool helps = false;
    double bytes = 0;

    if (volume_growth_place_prompt(s->grower, l->placement, l->disk_type, where, chosen, &count, reason, sizeof reason) != 0)
        return 0;
    for (uint32_t i = 0; i < count; i++) {
        if (!can_spare_slot(l, chosen[i]))
            return 0;
        helps |= lacks_volume(l, chosen[i], s->load);
        bytes += space_of(l, chosen[i]);
    }
    return bytes > s->exceeded_bytes ? bytes : helps;
}

bool spread_wants_volume(struct grower *g, struct volume_layout *l, enum spread_load load, struct placement_filter *where)
{
    struct search s = {g, l, load, space_to_exceed(l)};
    bool seeks_space = isfinite(s.exceeded_bytes);
    struct data_node *candidates[FEW_DISKS_MAX];
    uint32_t count = 0;

    /* A server that is catching up only seems to have no volume. */
    if (l->degraded_count > 0 && l->topology->nodes_away == 0)
        return false;
    TOPOLOGY_FOREACH_NODE (n, l->topology) {
        bool has_space = seeks_space && n->up && space_of(l, n) * replica_placement_copies(l->placement) > s.exceeded_bytes;

        n->load = 0;
        if (count < (seeks_space ? FEW_DISKS_MAX : SERVERS_TRIED_MAX) && (has_space || lacks_volume(l, n, load)))
            candidates[count++] = n;
    }
    if (count == 0)
        return false;
    volume_layout_add_loads(l);
    /* Growth may choose otherwise, so only a named server counts with its space. */
    double best = worth_of(&(struct search){g, l, load, INFINITY}, where);

    for (uint32_t i = 0; i < count && (best == 0 || seeks_space); i++) {
        struct placement_filter there = {.data_node = bytes_str(candidates[i]->url), .role = where->role};
        double worth = worth_of(&s, &there);

        if (worth > best) {
            best = worth;
            *where = there;
        }
    }
    return best > 0;
}

uint64_t spread_assign_max_bytes(const struct topo_volume *v)
{
    const struct volume_layout *l = v->layout;
    double bytes = INFINITY;

    if (l->topology->nodes_up <= replica_placement_copies(l->placement))
        return UINT64_MAX;
    for (uint32_t i = 0; i < topo_volume_named(v); i++)
        if (v->replicas[i].node->disk_count > 0)
            bytes = fmin(bytes, space_of(l, v->replicas[i].node) / ASSIGN_SPACE_DIVISOR);
    return bytes < ASSIGN_BYTES_AMPLE ? (uint64_t)fmax(bytes, ASSIGN_BYTES_MIN) : UINT64_MAX;
}

/* ---- stripes ---- */

/* Where replica sets overlap, a stripe has each once.  A second volume on the same disks would give those more than their share. */
static uint32_t width_of(const struct volume_layout *l)
{
    const struct layout_survey *s = &l->survey;
    uint32_t copies = replica_placement_copies(l->placement);

    if (s->is_unequal) /* the larger disks occur several times */
        return STRIPE_WIDTH_MAX;
    if (s->has_overlap || s->disks % copies != 0)
        return s->distinct_replicas / copies;
    return s->disks / copies;
}

bool spread_is_small(const struct volume_layout *l, const struct data_node *n)
{
    return l->survey.is_unequal && room_of(l, n) < LOCAL_WEIGHT * l->survey.greatest_room;
}

/* A replica on the writer's node saves a transfer, but confines the stream to the peers of that node.  That is a gain
 * only if the other nodes have streams of their own. */
static bool most_have_streams(const struct layout_survey *s)
{
    return 3 * s->streaming_servers >= 2 * s->servers;
}

struct stripe_plan spread_plan_stripe(struct volume_layout *l, struct data_node *own, bool stays, uint64_t now_ms)
{
    struct stripe_plan plan = {.width = width_of(l)};

    if (l->open.count <= replica_placement_copies(l->placement) || plan.width == 0)
        return (struct stripe_plan){0};
    if (own != NULL) {
        struct holdings h = holdings_of(l, own);

        own->streams_until_ms = now_ms + STREAM_MS;
        plan.is_local = h.volumes > 0 && !spread_is_small(l, own) && (stays || most_have_streams(&l->survey));
        if (plan.is_local)
            plan.width = h.has_overlap ? h.distinct_volumes : h.used_disks;
    }
    plan.width = (uint32_t)min_u64(plan.width, STRIPE_WIDTH_MAX);
    plan.version = (uint32_t)rand_mix64(l->survey.digest + 2 * plan.width + plan.is_local) | 1;
    return plan;
}
