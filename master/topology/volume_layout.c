/* Which volumes take writes, and which one an assign gets. */
#include "master/topology/volume_layout.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "master/topology/collection_totals.h"
#include "master/topology/disk_report.h"
#include "master/topology/disk_shares.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/rand.h"

/* A whole turn counts as so many assigns in disk_shares.h, whatever its ids, so that the counts remember about a dozen turns. */
#define ASSIGNS_PER_TURN 4

static uint32_t layout_bucket(struct bytes collection, struct replica_placement rp, struct ttl ttl)
{
    uint32_t h = 2166136261u;

    for (size_t i = 0; i < collection.n; i++)
        h = (h ^ (uint8_t)collection.p[i]) * 16777619u;
    h = (h ^ replica_placement_to_byte(rp)) * 16777619u;
    h = (h ^ ttl_to_u32(ttl)) * 16777619u;
    return h & (TOPOLOGY_LAYOUT_BUCKETS - 1);
}

struct volume_layout *volume_layout_find(struct topology *t, struct bytes collection, struct replica_placement rp,
                                         struct ttl ttl, uint8_t disk_type)
{
    struct volume_layout *l = t->layouts[layout_bucket(collection, rp, ttl)];

    while (l != NULL && !(bytes_eq(bytes_str(l->collection), collection) && ttl_to_u32(l->ttl) == ttl_to_u32(ttl) &&
                          replica_placement_to_byte(l->placement) == replica_placement_to_byte(rp) && l->disk_type == disk_type))
        l = l->next;
    return l;
}

int volume_layout_get(struct topology *t, struct bytes collection, struct replica_placement rp, struct ttl ttl, uint8_t disk_type,
                      struct volume_layout **out)
{
    struct volume_layout *l = volume_layout_find(t, collection, rp, ttl, disk_type);
    uint32_t b;

    if (l == NULL) {
        if (collection.n > COLLECTION_NAME_MAX)
            return DFS_EINVAL;
        if (t->layout_count >= TOPOLOGY_LAYOUTS_MAX)
            return DFS_ENOSPC;
        l = calloc(1, sizeof *l);
        if (l == NULL)
            return DFS_ENOMEM;
        if (collection.n != 0)
            memcpy(l->collection, collection.p, collection.n);
        l->totals = collection_totals_hold(t, l->collection);
        if (l->totals == NULL) {
            free(l);
            return DFS_ENOMEM;
        }
        l->topology = t;
        l->placement = rp;
        l->ttl = ttl;
        l->disk_type = disk_type;
        b = layout_bucket(collection, rp, ttl);
        l->next = t->layouts[b];
        t->layouts[b] = l;
        t->layout_count++;
    }
    *out = l;
    return 0;
}

void volume_layout_drop_idle(struct topology *t)
{
    if (t->layout_count <= TOPOLOGY_LAYOUTS_KEPT)
        return;
    for (uint32_t i = 0; i < TOPOLOGY_LAYOUT_BUCKETS; i++) {
        for (struct volume_layout **at = &t->layouts[i]; *at != NULL;) {
            struct volume_layout *l = *at;

            if (l->volume_count > 0 || l->users > 0 || (l->offline_volume_id != 0 && t->nodes_away > 0)) {
                at = &l->next;
                continue;
            }
            *at = l->next;
            t->layout_count--;
            volume_layout_free(l);
        }
    }
}

void volume_layout_free(struct volume_layout *l)
{
    if (l == NULL)
        return;
    disk_index_release(&l->open);
    disk_index_release(&l->almost_full);
    collection_totals_drop(l->topology, l->totals);
    free(l->growth);
    free(l);
}

/* ---- writable or not ---- */

static bool has_enough_replicas(const struct topo_volume *v)
{
    return v->degraded || (v->by_set ? !v->incomplete : v->replica_count >= replica_placement_copies(v->layout->placement));
}

uint32_t volume_layout_write_targets(const struct topo_volume *v, uint32_t out[LAYOUT_TARGETS_MAX])
{
    uint32_t listed = (uint32_t)min_u64(topo_volume_named(v), LAYOUT_TARGETS_MAX), count = 0;

    for (uint32_t i = 0; i < listed; i++)
        if (!data_node_is_avoided(v->replicas[i].node, v->layout->disk_type) && !v->replicas[i].bypassed)
            out[count++] = i;
    return has_enough_replicas(v) && (v->degraded || count == listed) ? count : 0;
}

static bool is_on_draining_disk(const struct replica *r)
{
    return r->located && r->disk_id < r->node->uuid_count && r->node->uuids[r->disk_id].draining;
}

/* The reasons that do not concern space. */
static const char *why_unavailable(const struct topo_volume *v)
{
    const char *taken_as = topo_volume_work(v).taken_as;

    if (taken_as != NULL)
        return taken_as;
    if (v->coded)
        return "erasure-coded";
    if (!has_enough_replicas(v))
        return "missing copies";
    if (topo_volume_is_stale(v))
        return "its newest copy is away";
    for (uint32_t i = 0; i < topo_volume_named(v); i++)
        if (v->replicas[i].node->maintenance)
            return "in maintenance";
    for (uint32_t i = 0; i < topo_volume_named(v); i++)
        if (data_node_is_avoided(v->replicas[i].node, v->layout->disk_type) && !v->degraded)
            return v->replicas[i].node->avoided;
        else if (v->replicas[i].node->draining)
            return "on a server that is being drained";
        else if (is_on_draining_disk(&v->replicas[i]))
            return "on a disk that is being drained";
    for (uint32_t i = 0; i < topo_volume_named(v); i++)
        if (!volume_layout_is_supported(v->layout, v->replicas[i].node))
            return "on a server of SeaweedFS, which does not support the gateways' collections";
    for (uint32_t i = 0; v->layout->disk_type == DISK_TYPE_JOURNAL && i < topo_volume_named(v); i++)
        if (v->replicas[i].disk_type != DISK_TYPE_JOURNAL)
            return "partly outside the journal directories";
    return NULL;
}

const char *volume_layout_why_not(const struct topology *t, const struct topo_volume *v)
{
    uint64_t size = topo_volume_size(v);
    const char *why = why_unavailable(v);

    if (why != NULL)
        return why;
    for (uint32_t i = 0; i < topo_volume_named(v); i++)
        if (v->replicas[i].read_only && !v->replicas[i].bypassed)
            return size >= t->size_limit_bytes ? "full" : "read-only";
    return size >= t->size_limit_bytes ? "full" : v->lacks_space ? "read-only" : NULL;
}

static uint64_t almost_full_bytes(const struct volume_layout *l)
{
    return l->topology->size_limit_bytes - l->topology->size_limit_bytes / 16;
}

void volume_layout_unindex(struct replica *r)
{
    struct topo_volume *moved = r->disk_entry != NULL ? disk_entry_remove(r->disk_entry, r->entry_pos) : NULL;

    if (moved != NULL)
        topo_volume_replica(moved, r->node)->entry_pos = r->entry_pos;
    r->disk_entry = NULL;
}

/* A replica may turn out to lie on another disk than was thought.  False without memory. */
static bool index_replica(struct disk_index *set, struct topo_volume *v, struct replica *r)
{
    if (r->disk_entry != NULL && r->disk_entry->set == set && r->disk_entry->disk_id == r->disk_id % INDEX_DISKS_MAX)
        return true;
    volume_layout_unindex(r);
    r->disk_entry = disk_index_add(set, r->node, r->disk_id % INDEX_DISKS_MAX, v);
    if (r->disk_entry != NULL)
        r->entry_pos = (r->disk_entry->count - 1) & 0xffffff;
    return r->disk_entry != NULL;
}

static void set_nearly_full(struct volume_layout *l, struct topo_volume *v, bool nearly_full)
{
    l->nearly_full_count = l->nearly_full_count - v->nearly_full + nearly_full;
    v->nearly_full = nearly_full;
}

static void count_degraded(struct volume_layout *l, struct topo_volume *v, bool degraded)
{
    l->degraded_count = l->degraded_count - v->counted_degraded + degraded;
    v->counted_degraded = degraded;
}

static bool index_volume(struct volume_layout *l, struct topo_volume *v)
{
    uint64_t size = topo_volume_size(v);
    uint32_t named = topo_volume_named(v);

    set_nearly_full(l, v, size > l->topology->size_limit_bytes / 10 * 9);
    count_degraded(l, v, v->degraded);
    for (uint32_t i = named; i < v->replica_count; i++)
        volume_layout_unindex(&v->replicas[i]);
    for (uint32_t i = 0; i < named; i++)
        if (!index_replica(size < almost_full_bytes(l) ? &l->open : &l->almost_full, v, &v->replicas[i]))
            return false;
    return true;
}

static void put_in(struct volume_layout *l, struct topo_volume *v)
{
    if (v->writable)
        return;
    v->writable = true;
    l->writable_count++;
    if (topo_volume_size(v) < almost_full_bytes(l))
        l->newest = v;
}

void volume_layout_remove(struct volume_layout *l, struct topo_volume *v)
{
    if (!v->writable)
        return;
    CHECK(l->writable_count > 0);
    v->writable = false;
    l->writable_count--;
    set_nearly_full(l, v, false);
    count_degraded(l, v, false);
    for (uint32_t i = 0; i < v->replica_count; i++)
        volume_layout_unindex(&v->replicas[i]);
    if (l->newest == v)
        l->newest = NULL;
    if (l->uncrowded == v)
        l->uncrowded = NULL;
    if (l->together == v)
        l->together = NULL;
}

void volume_layout_update(struct topology *t, struct topo_volume *v)
{
    struct volume_layout *l = v->layout;

    if (volume_layout_why_not(t, v) != NULL) {
        volume_layout_remove(l, v);
        return;
    }
    put_in(l, v);
    if (!index_volume(l, v)) {
        volume_layout_remove(l, v);
        v->replicas[0].node->wants_list = true; /* no memory: its next report tries again */
    }
}

/* ---- picking ---- */

enum room_class { ROOMY, GUESSED_FULL, FULL };

struct rank {
    enum room_class class;
    bool passed_over; /* it is degraded, and the layout has volumes that are not */
    bool is_slow;
    uint64_t expected_bytes, size_bytes;
};

bool volume_layout_is_slow(const struct topo_volume *v)
{
    for (uint32_t i = 0; v->layout->topology->nodes_slow > 0 && i < topo_volume_named(v); i++)
        if (v->replicas[i].node->is_slow)
            return true;
    return false;
}

static uint64_t expected_of(const struct topo_volume *v)
{
    return v->due != NULL ? volume_room_expected(&v->due->room, &v->layout->sizes) : 0;
}

static uint64_t doubt_of(const struct topo_volume *v)
{
    return v->due != NULL ? volume_room_doubt(&v->due->room, &v->layout->sizes, v->layout->topology->size_limit_bytes) : 0;
}

/* more_bytes: what the ids that are asked for bring, without the last one, which may itself pass the limit. */
static struct rank rank_of(const struct topo_volume *v, uint64_t more_bytes)
{
    uint64_t limit = v->layout->topology->size_limit_bytes, size = topo_volume_size(v);
    struct rank r = {.expected_bytes = expected_of(v), .size_bytes = size};

    r.passed_over = v->degraded && v->layout->degraded_count < v->layout->writable_count;
    r.is_slow = v->layout->survey.servers > 0 && volume_layout_is_slow(v); /* if all are, they take turns as usual */
    if (size + r.expected_bytes + doubt_of(v) + more_bytes < almost_full_bytes(v->layout))
        return r;
    /* A server reports at once when a volume enters its last quarter, so any other volume is full only by estimate. */
    r.class = size < limit - limit / 4 ? GUESSED_FULL : FULL;
    r.expected_bytes += size;
    return r;
}

/* Whether a is the better choice for the next run of ids. */
static bool before(const struct rank *a, const struct rank *b)
{
    if (a->class != b->class)
        return a->class < b->class;
    if (a->passed_over != b->passed_over)
        return b->passed_over;
    if (a->is_slow != b->is_slow)
        return b->is_slow;
    if (a->expected_bytes != b->expected_bytes)
        return a->expected_bytes < b->expected_bytes;
    return a->size_bytes < b->size_bytes;
}

/* What is wanted of a volume. */
struct wish {
    const struct placement_filter *filter;
    const struct stripe_disks *stripe; /* or NULL */
    uint64_t count, more_bytes, now_ms;
    bool roomy_only;
    bool is_together; /* write_turn.h */
};

/* The best volume found so far. */
struct best {
    struct topo_volume *volume; /* NULL: none yet */
    struct disk_entry *disk_entry; /* whose run it is, or NULL */
    struct rank rank;
};

static void consider(struct best *best, struct topo_volume *v, struct disk_entry *disk_entry, struct rank r)
{
    if (best->volume == NULL || before(&r, &best->rank))
        *best = (struct best){v, disk_entry, r};
}

static bool found_room(const struct best *best)
{
    return best->volume != NULL && best->rank.class == ROOMY;
}

static bool is_first_choice(struct rank r)
{
    return r.class == ROOMY && !r.passed_over && !r.is_slow;
}

static bool found_best(const struct best *best)
{
    return best->volume != NULL && is_first_choice(best->rank);
}

/* The volume of the last run competes, too: it may be the only one with room among very many. */
static struct rank begin_run(struct disk_entry *disk_entry, const struct wish *w)
{
    uint32_t at = disk_entry->count > LAYOUT_VOLUMES_SEEN ? disk_entry->look_at : 0;
    struct best best = {0};

    for (uint32_t i = (uint32_t)min_u64(disk_entry->count, LAYOUT_VOLUMES_SEEN); i > 0; i--, at++) {
        at = at < disk_entry->count ? at : 0;
        consider(&best, disk_entry->volumes[at], disk_entry, rank_of(disk_entry->volumes[at], w->more_bytes));
    }
    if (disk_entry->current != NULL)
        consider(&best, disk_entry->current, disk_entry, rank_of(disk_entry->current, w->more_bytes));
    disk_entry->look_at = at;
    disk_entry->current = best.volume;
    disk_entry->held = best.rank.class != ROOMY;
    disk_entry->left = LAYOUT_RUN_IDS;
    disk_entry->until_ms = w->now_ms + LAYOUT_RUN_MS;
    return best.rank;
}

/* Chooses disk_entry->current for the next ids.  A run ends early when its volume is no longer roomy, unless it began so. */
static struct rank run_of(struct disk_entry *disk_entry, const struct wish *w)
{
    struct rank r;

    if (disk_entry->current == NULL || disk_entry->left == 0 || w->now_ms >= disk_entry->until_ms)
        return begin_run(disk_entry, w);
    r = rank_of(disk_entry->current, w->more_bytes);
    return disk_entry->held || r.class == ROOMY ? r : begin_run(disk_entry, w);
}

static void consider_disks(struct best *best, struct disk_index *set, const struct wish *w)
{
    struct disk_range range = disk_index_range(set, w->filter);

    for (uint32_t i = (uint32_t)min_u64(range.count, LAYOUT_DISKS_SEEN); i > 0 && !found_best(best); i--) {
        struct disk_entry *disk_entry = disk_range_at(&range, (*range.turn)++);

        if (placement_filter_match(w->filter, disk_entry->node)) {
            struct rank r = run_of(disk_entry, w);

            consider(best, disk_entry->current, disk_entry, r);
        }
    }
}

/* The server of its first replica that matches, or NULL. */
static const struct data_node *first_match(const struct topo_volume *v, const struct placement_filter *f)
{
    for (uint32_t i = 0; i < topo_volume_named(v); i++)
        if (placement_filter_match(f, v->replicas[i].node))
            return v->replicas[i].node;
    return NULL;
}

static bool has_replica_on(const struct topo_volume *v, const struct replica *place)
{
    for (uint32_t i = 0; i < topo_volume_named(v); i++)
        if (v->replicas[i].node == place->node && v->replicas[i].disk_id == place->disk_id)
            return true;
    return false;
}

bool volume_layout_share_disks(const struct topo_volume *a, const struct topo_volume *b)
{
    for (uint32_t i = 0; i < topo_volume_named(a); i++)
        if (!has_replica_on(b, &a->replicas[i]))
            return false;
    return topo_volume_named(a) == topo_volume_named(b);
}

bool volume_layout_overlap(const struct topo_volume *a, const struct topo_volume *b)
{
    for (uint32_t i = 0; i < topo_volume_named(a); i++)
        if (has_replica_on(b, &a->replicas[i]))
            return true;
    return false;
}

/* Each further file that a disk appends to needs flushes of its own, and later seeks.  If either is slow, or the writes are kept
 * together, then of the volumes that have room and are on the same disks as the best one, the oldest takes all writes. */
static struct topo_volume *prefer_one_file(const struct best *best, const struct wish *w)
{
    const struct disk_entry *disk_entry = best->disk_entry;
    const struct disk_report *disk = data_node_disk(disk_entry->node, disk_entry->disk_id);
    bool is_slow = disk != NULL && (disk->latencies.flushes == DISK_LATENCY_SLOW || disk->latencies.reads == DISK_LATENCY_SLOW);
    struct topo_volume *oldest = best->volume;

    if (!is_slow && !w->is_together)
        return oldest;
    for (uint32_t i = 0; i < disk_entry->count && i < LAYOUT_VOLUMES_SEEN; i++) {
        struct topo_volume *v = disk_entry->volumes[i];
        struct rank r = rank_of(v, w->more_bytes);

        if (v->id < oldest->id && r.class == ROOMY && !r.passed_over && volume_layout_share_disks(v, oldest))
            oldest = v;
    }
    return oldest;
}

/* A degraded volume must not be cheaper for having fewer disks. */
static double cost_of(const struct topo_volume *v, const struct wish *w)
{
    if (w->is_together && !write_turn_admits(&v->layout->turn, v))
        return INFINITY;
    double cost = w->stripe != NULL ? stripe_disks_cost(w->stripe, v) : disk_shares_cost(v);

    return cost / topo_volume_named(v);
}

/* Replaces the volume whose turn it is with one that uses the disks more evenly (disk_shares.h). */
static void consider_shares(struct best *best, struct disk_index *set, const struct wish *w)
{
    struct disk_range range = disk_index_range(set, w->filter);
    uint32_t disks = (uint32_t)min_u64(range.count, LAYOUT_DISKS_SEEN);
    double least = cost_of(best->volume, w);

    for (uint32_t i = 0; i < disks; i++) {
        struct disk_entry *disk_entry = disk_range_at(&range, *range.turn * disks + i);
        uint32_t volumes = (uint32_t)min_u64(disk_entry->count, LAYOUT_WEIGHED_MAX / disks);

        if (!placement_filter_match(w->filter, disk_entry->node))
            continue;
        for (uint32_t k = 1; k <= volumes; k++) {
            struct topo_volume *v = disk_entry->volumes[disk_entry->count - k];
            double cost = cost_of(v, w);

            if (cost >= least || !is_first_choice(rank_of(v, w->more_bytes)))
                continue;
            *best = (struct best){v, disk_entry, rank_of(v, w->more_bytes)};
            least = cost;
        }
    }
}

static struct topo_volume *choose(struct volume_layout *l, const struct wish *w)
{
    struct best best = {0};

    consider_disks(&best, &l->open, w);
    if (found_best(&best) && (w->stripe != NULL || w->is_together || l->survey.is_unequal))
        consider_shares(&best, &l->open, w);
    if (!found_best(&best) && l->newest != NULL && first_match(l->newest, w->filter) != NULL) {
        struct rank r = rank_of(l->newest, w->more_bytes);

        if (r.class == ROOMY)
            consider(&best, l->newest, NULL, r);
    }
    if (w->roomy_only && !found_room(&best))
        return NULL;
    if (best.volume == NULL || best.rank.class == FULL)
        consider_disks(&best, &l->almost_full, w);
    if (best.disk_entry == NULL)
        return best.volume;
    best.disk_entry->left -= w->count < best.disk_entry->left ? (uint32_t)w->count : best.disk_entry->left;
    return prefer_one_file(&best, w);
}

static struct topo_volume *choose_alone(struct volume_layout *l, const struct wish *w)
{
    struct topo_volume *v = choose(l, w);

    l->together = NULL;
    if (v != NULL && l->survey.is_unequal)
        disk_shares_note_assigns(&l->open, v, 1);
    return v;
}

static bool stays_with_volume(const struct volume_layout *l, const struct wish *w)
{
    if (l->together == NULL || l->together_left < w->count)
        return false;
    return first_match(l->together, w->filter) != NULL && is_first_choice(rank_of(l->together, w->more_bytes));
}

static struct topo_volume *choose_together(struct volume_layout *l, const struct wish *w, uint64_t each_bytes)
{
    if (write_turn_renew(&l->turn, w->now_ms) || !stays_with_volume(l, w)) {
        l->together = choose(l, w);
        l->together_left = LAYOUT_TOGETHER_IDS;
    }
    if (l->together == NULL)
        return NULL;
    double share = write_turn_note_ids(&l->turn, l->together, w->count, each_bytes);

    l->together_left -= (uint32_t)min_u64(w->count, l->together_left);
    disk_shares_note_assigns(&l->open, l->together, share * ASSIGNS_PER_TURN);
    return l->together;
}

/* Without memory the ids are not counted: the volume may end a little larger. */
static void hand_out(struct topo_volume *v, uint64_t count, uint64_t each_bytes)
{
    if (v->due == NULL) {
        v->due = calloc(1, sizeof *v->due);
        if (v->due == NULL)
            return;
        v->due->volume = v;
        LIST_INSERT_HEAD(&v->replicas[0].node->dues, v->due, entry);
    }
    volume_room_hand_out(&v->due->room, &v->layout->sizes, count, each_bytes);
}

static void note_demand(struct layout_demand *d, uint64_t count, uint64_t each_bytes, uint64_t now_ms)
{
    if (now_ms - d->since_ms >= LAYOUT_BUSY_MS)
        *d = (struct layout_demand){.since_ms = now_ms, .busy_until_ms = d->busy_until_ms};
    if (__builtin_add_overflow(d->ids, count, &d->ids))
        d->ids = LAYOUT_BUSY_IDS;
    if (__builtin_mul_overflow(each_bytes, count, &each_bytes) || __builtin_add_overflow(d->bytes, each_bytes, &d->bytes))
        d->bytes = LAYOUT_BUSY_BYTES;
    if (d->ids >= LAYOUT_BUSY_IDS || d->bytes >= LAYOUT_BUSY_BYTES)
        d->busy_until_ms = now_ms + LAYOUT_BUSY_MS;
}

bool volume_layout_busy(const struct volume_layout *l, uint64_t now_ms)
{
    return now_ms < l->demand.busy_until_ms;
}

/* With one replica there are no messages to share, and one file gains no throughput.  Gateways group their writes themselves. */
bool volume_layout_keeps_together(const struct volume_layout *l, uint64_t expected_bytes)
{
    uint64_t each = expected_bytes != 0 ? expected_bytes : room_each_bytes(&l->sizes);

    return each <= LAYOUT_SMALL_BYTES && replica_placement_copies(l->placement) > 1 && volume_layout_role(l) == COLLECTION_USER;
}

static struct topo_volume *pick(struct volume_layout *l, struct wish *w, uint64_t expected_bytes)
{
    uint64_t each = expected_bytes != 0 ? expected_bytes : room_each_bytes(&l->sizes);
    uint64_t half = l->topology->size_limit_bytes / 2;
    struct topo_volume *v;

    /* A journal uses its ids slowly or never, and takes others when a volume is full, so they promise no bytes. */
    if (volume_layout_holds_journals(l))
        each = expected_bytes = 1;
    /* More than a volume holds goes to one that is half empty at least. */
    if (w->count > 1 && (__builtin_mul_overflow(each, w->count - 1, &w->more_bytes) || w->more_bytes > half))
        w->more_bytes = half;
    w->is_together = w->stripe == NULL && volume_layout_busy(l, w->now_ms) && volume_layout_keeps_together(l, each);
    v = w->is_together ? choose_together(l, w, each) : choose_alone(l, w);
    if (v != NULL) {
        CHECK(v->layout == l && v->writable); /* an entry must not outlive its volumes */
        hand_out(v, w->count, expected_bytes);
        note_demand(&l->demand, w->count, each, w->now_ms);
        l->assigned_ms = w->now_ms;
        l->unwritten_ids += min_u64(w->count, UINT64_MAX - l->unwritten_ids);
    }
    return v;
}

struct topo_volume *volume_layout_pick(struct volume_layout *l, const struct placement_filter *f, uint64_t count,
                                       uint64_t expected_bytes, uint64_t now_ms)
{
    struct wish w = {.filter = f, .count = count, .now_ms = now_ms};

    return pick(l, &w, expected_bytes);
}

struct topo_volume *volume_layout_pick_roomy(struct volume_layout *l, const struct placement_filter *f, uint64_t count,
                                             uint64_t expected_bytes, uint64_t now_ms)
{
    struct wish w = {.filter = f, .count = count, .now_ms = now_ms, .roomy_only = true};

    return pick(l, &w, expected_bytes);
}

struct topo_volume *volume_layout_pick_for_stripe(struct volume_layout *l, const struct placement_filter *f,
                                                  const struct stripe_volumes *stripe, uint64_t count,
                                                  uint64_t expected_bytes, uint64_t now_ms)
{
    struct stripe_disks disks;
    struct wish w = {.filter = f, .stripe = &disks, .count = count, .now_ms = now_ms, .roomy_only = true};

    stripe_disks_init(&disks, l->topology, stripe);
    return pick(l, &w, expected_bytes);
}

static bool may_use_reserve(const struct topo_volume *v, const struct placement_filter *f)
{
    for (uint32_t i = 0; i < topo_volume_named(v); i++)
        if (v->replicas[i].read_only && !v->replicas[i].can_delete)
            return false;
    return why_unavailable(v) == NULL && first_match(v, f) != NULL;
}

struct topo_volume *volume_layout_pick_reserve(struct volume_layout *l, const struct placement_filter *f)
{
    struct topo_volume *picked = NULL;
    uint32_t seen = 0;

    TOPOLOGY_FOREACH_NODE(n, l->topology)
        for (uint32_t i = 0; n->no_room[0] != '\0' && i < n->volume_count; i++)
            if (n->volumes[i]->layout == l && may_use_reserve(n->volumes[i], f) && rand_below(++seen) == 0)
                picked = n->volumes[i];
    return picked;
}

/* ---- growing ---- */

static bool uncrowded(const struct topo_volume *v)
{
    uint64_t limit = v->layout->topology->size_limit_bytes;
    uint64_t ahead = LAYOUT_AHEAD_BYTES < limit / 4 ? LAYOUT_AHEAD_BYTES : limit / 4;

    return topo_volume_size(v) + expected_of(v) + doubt_of(v) < limit - (ahead > limit / 10 ? ahead : limit / 10);
}

/* Counts the volumes that match and pass the test, up to `enough`, among a bounded number; *last is the last that did. */
static uint32_t count_some(struct disk_index *set, const struct placement_filter *f, bool (*test)(const struct topo_volume *v),
                           uint32_t enough, struct topo_volume **last)
{
    struct disk_range range = disk_index_range(set, f);
    uint32_t disks = (uint32_t)min_u64(range.count, LAYOUT_DISKS_SEEN), found = 0;

    for (uint32_t i = 0; i < disks && found < enough; i++) {
        const struct disk_entry *disk_entry = disk_range_at(&range, *range.turn + i);
        uint32_t share = (uint32_t)min_u64(disk_entry->count, LAYOUT_DISKS_SEEN * LAYOUT_VOLUMES_SEEN / disks);

        /* From the end, where the newest are.  If all disks are visited, a volume is seen once for each replica. */
        for (uint32_t k = 1; k <= share && found < enough; k++) {
            struct topo_volume *v = disk_entry->volumes[disk_entry->count - k];
            const struct data_node *first = test(v) ? first_match(v, f) : NULL;

            if (first == NULL || (disks == range.count && first != disk_entry->node))
                continue;
            *last = v;
            found++;
        }
    }
    return found;
}

static bool still_has_room(const struct topo_volume *v, const struct placement_filter *f)
{
    return v != NULL && uncrowded(v) && first_match(v, f) != NULL;
}

bool volume_layout_crowded(struct volume_layout *l, const struct placement_filter *f)
{
    return !still_has_room(l->newest, f) && !still_has_room(l->uncrowded, f) &&
           count_some(&l->open, f, uncrowded, 1, &l->uncrowded) == 0;
}

static bool any_disk_in(struct disk_index *set, const struct placement_filter *f)
{
    struct disk_range range = disk_index_range(set, f);

    for (uint32_t i = 0; i < range.count; i++)
        if (placement_filter_match(f, range.disk_index[i]->node))
            return true;
    return false;
}

bool volume_layout_reaches(struct volume_layout *l, const struct placement_filter *f)
{
    return any_disk_in(&l->open, f) || any_disk_in(&l->almost_full, f);
}

static void add_loads(const struct topology *t, const struct disk_index *set)
{
    for (uint32_t i = 0; i < set->count; i++) {
        const struct disk_entry *disk_entry = set->sorted[DISKS_BY_URL][i];

        disk_entry->node->load += disk_entry->count;
        for (uint32_t k = 0; t->nodes_slow > 0 && k < disk_entry->count; k++)
            disk_entry->node->load -= volume_layout_is_slow(disk_entry->volumes[k]);
    }
}

void volume_layout_add_loads(const struct volume_layout *l)
{
    add_loads(l->topology, &l->open);
    add_loads(l->topology, &l->almost_full);
}

static bool guessed_full(const struct topo_volume *v)
{
    return rank_of(v, 0).class == GUESSED_FULL;
}

enum layout_need volume_layout_need(struct volume_layout *l, const struct placement_filter *f)
{
    struct topo_volume *last;
    uint32_t guessed = count_some(&l->open, f, guessed_full, LAYOUT_GUESSED_MAX + 1, &last);

    if (!volume_layout_reaches(l, f))
        return LAYOUT_NEEDS_NONE;
    if (guessed == 0 || room_sizes_trusted(&l->sizes))
        return LAYOUT_NEEDS_SOON;
    return guessed <= LAYOUT_GUESSED_MAX ? LAYOUT_NEEDS_PERHAPS : LAYOUT_NEEDS_NONE;
}

static void each_in(const struct disk_index *set, void (*fn)(const struct topo_volume *v, void *arg), void *arg)
{
    for (uint32_t i = 0; i < set->count; i++) {
        const struct disk_entry *disk_entry = set->sorted[DISKS_BY_URL][i];

        for (uint32_t k = 0; k < disk_entry->count; k++)
            if (disk_entry->volumes[k]->replicas[0].disk_entry == disk_entry)
                fn(disk_entry->volumes[k], arg);
    }
}

void volume_layout_each_writable(const struct volume_layout *l, void (*fn)(const struct topo_volume *v, void *arg), void *arg)
{
    each_in(&l->open, fn, arg);
    each_in(&l->almost_full, fn, arg);
}

int volume_layout_each(struct topology *t, int (*fn)(struct volume_layout *l, void *arg), void *arg)
{
    int rc = 0;

    for (uint32_t i = 0; rc == 0 && i < TOPOLOGY_LAYOUT_BUCKETS; i++)
        for (struct volume_layout *l = t->layouts[i]; rc == 0 && l != NULL; l = l->next)
            rc = fn(l, arg);
    return rc;
}
