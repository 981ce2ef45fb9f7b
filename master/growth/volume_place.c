/* Chooses the servers for a new volume, and explains why there are none. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "master/growth/needed_domains.h"
#include "master/growth/node_fill.h"
#include "master/growth/reserve_placement.h"
#include "master/growth/usable_slots.h"
#include "master/growth/volume_growth.h"
#include "master/raft/fsm_origin.h"
#include "master/topology/disk_report.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/health/placement_error.h"
#include "net/sys/rand.h"

/* Racks whose servers are tried as the main one: a bound on the work for a placement that no rack can meet. */
#define RACKS_TRIED_MAX 1024u

/* Which servers a dry run leaves out, besides those that fail their pings. */
enum dry_run { NO_DRY_RUN, WITHOUT_FAILED, WITHOUT_BACKED_OFF, WITH_FAILED };

struct placing {
    struct grower *grower;
    const struct placement_filter *filter;
    uint8_t disk_type;
    uint64_t now_ms;
    bool prompt; /* without servers that are silent */
    bool uses_reserve; /* full disks count too */
    bool uses_gateway_slots; /* even if the filter has the role of blobs */
    enum dry_run dry_run;
    struct data_node **chosen;
    uint32_t count;
    struct needed_domains needed; /* for the next replica */
    /* A degraded placement is a complete one in which up to absent_max servers are absent.  Up to unseen_max of those are known
     * only from the log, so their racks are unknown, and they are not in `chosen`. */
    uint32_t absent_max, absent;
    uint32_t unseen_max, unseen;
};

static bool has_failed_or_full_disk(const struct data_node *n)
{
    for (uint32_t i = 0; i < n->disk_count; i++)
        if (n->disks[i].state == DISK_REPORT_FULL && n->disks[i].disk_type != DISK_TYPE_JOURNAL)
            return true;
    return n->has_failed_disk;
}

/* A full disk reports no free slots, so for the reserve its server decides. */
static bool has_slot(const struct placing *p, const struct data_node *n)
{
    for (uint32_t i = 0; p->uses_reserve && i < n->disk_count; i++) {
        const struct disk_report *d = &n->disks[i];

        if (d->state == DISK_REPORT_FULL && !d->draining && disk_type_suits(d->disk_type, p->disk_type))
            return data_node_takes_data_on(n, p->disk_type);
    }
    if (p->uses_gateway_slots)
        return data_node_free_slots_on(n, p->disk_type) > 0;
    return usable_slots(p->grower->topology, n, p->disk_type, p->filter->role) > 0;
}

/* Whether the placement may be degraded, and the server is down, stopping, unresponsive or out of reach, or a failed or full
 * disk has left it without room.  One that has used its slots, is drained or is in maintenance is not absent, because the operator
 * chose that. */
static bool is_absent(const struct placing *p, const struct data_node *n)
{
    if (p->absent_max == 0)
        return false;
    if (!n->up)
        return n->away;
    if (n->draining || n->maintenance)
        return false;
    return data_node_is_avoided(n, p->disk_type) || n->ping_fails || data_node_silence_ms(n, p->now_ms) >= GROWTH_ABSENT_MS ||
           (has_failed_or_full_disk(n) && !has_slot(p, n));
}

/* Such a disk reports only the slots that are in use, so a server whose disks were empty no longer shows their type. */
static bool had_slots(const struct placing *p, const struct data_node *n)
{
    return data_node_disks(n, p->disk_type).max_volumes > 0 || (has_failed_or_full_disk(n) && n->max_volumes == 0);
}

static bool has_failed(const struct placing *p, const struct data_node *n)
{
    if (!n->reachable || (p->dry_run != NO_DRY_RUN && n->ping_fails))
        return true;
    return p->dry_run == WITHOUT_FAILED ? n->backoffs != 0 : p->dry_run != WITH_FAILED && n->backoff_until_ms > p->now_ms;
}

static bool is_unsupported(const struct placing *p, const struct data_node *n)
{
    return !data_node_supports(n, p->filter->role);
}

static bool usable(const struct placing *p, const struct data_node *n)
{
    if (is_unsupported(p, n))
        return false;
    if (is_absent(p, n))
        return p->absent < p->absent_max && n->keeps_sets && had_slots(p, n);
    if (p->absent_max > 0 && !n->attends)
        return false;
    return has_slot(p, n) && !has_failed(p, n) &&
           (!p->prompt || data_node_silence_ms(n, p->now_ms) < DATA_NODE_SILENT_MS);
}

/* The first is the main server. */
static bool allowed(const struct placing *p, const struct data_node *n, struct replica_placement rp)
{
    if (p->count == 0)
        return !n->barred && placement_filter_match(p->filter, n) && (!is_absent(p, n) || placement_filter_empty(p->filter));
    return placement_admits(rp, p->chosen[0], p->chosen, p->count, n);
}

struct score {
    bool absent;
    bool host_taken; /* by another replica */
    bool is_slow;
    bool is_needed;
    struct node_fill fill;
};

static struct score score_of(const struct placing *p, const struct data_node *n)
{
    return (struct score){is_absent(p, n), placement_has_host(p->chosen, p->count, n), n->is_slow,
                          needed_domains_include(&p->needed, n),
                          node_fill_of(n, p->disk_type, p->grower->topology->size_limit_bytes)};
}

/* Negative if a is the better server. */
static int compare(const struct score *a, const struct score *b)
{
    if (a->absent != b->absent)
        return a->absent ? 1 : -1;
    if (a->host_taken != b->host_taken)
        return a->host_taken ? 1 : -1;
    if (a->is_slow != b->is_slow)
        return a->is_slow ? 1 : -1;
    if (a->is_needed != b->is_needed)
        return a->is_needed ? -1 : 1;
    return node_fill_compare(&a->fill, &b->fill);
}

/* The best server that may have the next replica; among equals a random one. */
static bool choose(struct placing *p, struct replica_placement rp)
{
    struct data_node *pick = NULL;
    struct score best = {0};
    uint32_t equals = 0;

    TOPOLOGY_FOREACH_NODE(n, p->grower->topology) {
        struct score m;
        int cmp;

        if (!usable(p, n) || !allowed(p, n, rp))
            continue;
        m = score_of(p, n);
        cmp = pick == NULL ? -1 : compare(&m, &best);
        equals = cmp < 0 ? 1 : equals + (cmp == 0);
        if (cmp < 0 || (cmp == 0 && rand_below(equals) == 0)) {
            pick = n;
            best = m;
        }
    }
    if (pick == NULL)
        return false;
    p->chosen[p->count++] = pick;
    p->absent += best.absent;
    return true;
}

static bool choose_unseen(struct placing *p)
{
    if (p->unseen == p->unseen_max || p->absent == p->absent_max)
        return false;
    p->unseen++;
    p->absent++;
    return true;
}

static void find_needed(struct placing *p, struct replica_placement step)
{
    bool lacks_replicas = p->count + p->unseen < replica_placement_copies(step);

    if (lacks_replicas && p->dry_run == NO_DRY_RUN && p->disk_type != DISK_TYPE_JOURNAL)
        needed_domains_find(&p->needed, p->grower->topology, step, p->disk_type, p->chosen[0]);
}

/* Those in the rack first, which have the fewest hosts to choose from. */
static bool choose_others(struct placing *p, struct replica_placement rp)
{
    const struct replica_placement steps[] = {{0, 0, rp.same_rack}, {0, rp.other_racks, rp.same_rack}, rp};

    for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
        find_needed(p, steps[i]);
        while (p->count + p->unseen < replica_placement_copies(steps[i]))
            if (!choose(p, steps[i]) && !choose_unseen(p))
                return false;
    }
    return true;
}

/* Whether no choice can be on more hosts than this one. */
static bool uses_all_hosts(const struct placing *p)
{
    if (placement_hosts(p->chosen, p->count) == p->count)
        return true;
    TOPOLOGY_FOREACH_NODE(n, p->grower->topology)
        if (usable(p, n) && !placement_has_host(p->chosen, p->count, n))
            return false;
    return true;
}

/* With the best main server, the other replicas may not fit, or not on other hosts.  That then holds for its whole rack, so the
 * best server of another rack is tried. */
static bool choose_all(struct placing *p, struct replica_placement rp)
{
    struct placement best = {0};

    TOPOLOGY_FOREACH_NODE(n, p->grower->topology)
        n->barred = false;
    for (unsigned racks = 0; racks < (best.count == 0 ? RACKS_TRIED_MAX : PLACEMENT_RACKS_MAX); racks++) {
        p->count = p->absent = p->unseen = 0;
        p->needed.count = 0; /* any server may be the main one, so that small ones get writes too */
        if (!choose(p, rp))
            break;
        if (choose_others(p, rp) && placement_hosts(p->chosen, p->count) > best.hosts) {
            if (p->dry_run != NO_DRY_RUN || uses_all_hosts(p))
                return true;
            best.count = p->count;
            best.hosts = placement_hosts(p->chosen, p->count);
            memcpy(best.nodes, p->chosen, p->count * sizeof *p->chosen);
        }
        TOPOLOGY_FOREACH_NODE(n, p->grower->topology)
            n->barred |= placement_same_rack(p->chosen[0], n);
    }
    p->count = best.count;
    memcpy(p->chosen, best.nodes, best.count * sizeof *p->chosen);
    return best.count > 0;
}

/* ---- degraded placements ---- */

/* Counts, up to `enough`, the volume servers that the log knows but this master has not seen, because they were down before it
 * started. */
static uint32_t count_unseen(const struct grower *g, uint32_t enough)
{
    const char *servers[GROWTH_REPLICAS_MAX];
    uint32_t count = 0;

    for (uint32_t i = 0; i < g->fsm->location_count && count < enough; i++) {
        const struct fsm_location *location = &g->fsm->locations[i];
        const struct data_node *n = topology_node_at(g->topology, bytes_str(location->server));
        bool skip = location->use == LOCATION_REPLACED || (n != NULL && (n->up || n->away));

        for (uint32_t k = 0; k < count; k++)
            skip |= strcmp(servers[k], location->server) == 0;
        if (!skip)
            servers[count++] = location->server;
    }
    return count;
}

static int has_volumes_of(struct volume_layout *l, void *replication)
{
    return l->volume_count > 0 && replica_placement_to_byte(l->placement) == *(uint8_t *)replication;
}

/* A restored cluster may have fewer servers than its original.  Its volumes show how many that one had, and the others count as
 * absent. */
static uint32_t count_lost_with_original(const struct grower *g, struct replica_placement rp)
{
    uint8_t replication = replica_placement_to_byte(rp);
    uint32_t wanted = replica_placement_copies(rp), known = g->topology->nodes_up + g->topology->nodes_away;

    if (known >= wanted || !cluster_is_restored(g->fsm) || volume_layout_each(g->topology, has_volumes_of, &replication) == 0)
        return 0;
    return wanted - known;
}

/* The absent servers take part in the choice, so that the planner can complete the volume when they return. */
static bool choose_degraded(struct placing *p, struct replica_placement rp)
{
    uint32_t wanted = replica_placement_copies(rp), present = 0;

    if (p->grower->fsm == NULL || wanted > GROWTH_REPLICAS_MAX)
        return false;
    p->absent_max = wanted - min_replicas_required(p->grower->fsm->min_replicas, wanted);
    p->unseen_max = (uint32_t)max_u64(count_unseen(p->grower, p->absent_max), count_lost_with_original(p->grower, rp));
    if (p->absent_max == 0 || !choose_all(p, rp))
        return false;
    for (uint32_t i = 0; i < p->count; i++)
        if (!is_absent(p, p->chosen[i]))
            p->chosen[present++] = p->chosen[i];
    p->count = present;
    return true;
}

bool volume_growth_place_degraded(struct grower *g, struct replica_placement rp, uint8_t disk_type,
                                  const struct placement_filter *f, struct data_node *out[GROWTH_REPLICAS_MAX], uint32_t *count)
{
    struct placing p = {.grower = g, .filter = f, .disk_type = disk_type, .now_ms = loop_now_ms(g->loop), .prompt = true,
                        .chosen = out};

    if (!choose_degraded(&p, rp))
        return false;
    *count = p.count;
    return true;
}

bool volume_growth_place_in_reserve(struct grower *g, struct volume_layout *l, const struct placement_filter *f,
                                    struct data_node *out[GROWTH_REPLICAS_MAX], uint32_t *count)
{
    struct placing p = {.grower = g,
                        .filter = f,
                        .disk_type = l->disk_type,
                        .now_ms = loop_now_ms(g->loop),
                        .prompt = true,
                        .uses_reserve = true,
                        .chosen = out};

    if (!volume_layout_holds_journals(l) || l->disk_type == DISK_TYPE_JOURNAL || g->topology->nodes_away == 0)
        return false;
    if (replica_placement_copies(l->placement) > GROWTH_REPLICAS_MAX || volume_layout_pick_reserve(l, f) != NULL)
        return false;
    if (!choose_all(&p, l->placement) && !choose_degraded(&p, l->placement))
        return false;
    *count = p.count;
    return true;
}

/* Distinct racks or data centers, counted up to the most that a placement can ask for. */
struct distinct_count {
    const struct data_node *seen[GROWTH_REPLICAS_MAX];
    uint32_t count;
};

static void count_location(struct distinct_count *c, const struct data_node *n, bool by_rack)
{
    for (uint32_t i = 0; i < c->count; i++)
        if (by_rack ? placement_same_rack(c->seen[i], n) : placement_same_data_center(c->seen[i], n))
            return;
    if (c->count < GROWTH_REPLICAS_MAX)
        c->seen[c->count++] = n;
}

/* ---- why there are none ---- */

/* An error repeats the reasons of at most this many full servers. */
#define NO_ROOM_SHOWN 3u

/* How many servers were excluded for each reason, with examples where those help. */
struct tally {
    uint32_t up, down, full, no_room, elsewhere, resting, maintenance, avoided, loading, other_type, unsupported;
    uint32_t kept; /* those of `full` that keep slots for the gateways */
    const struct data_node *no_room_at[NO_ROOM_SHOWN];
    const char *resting_text;
    struct distinct_count centers, racks; /* of those that are left */
};

static void tally_node(struct tally *t, const struct placing *p, const struct data_node *n)
{
    if (!n->up) {
        t->down++;
        return;
    }
    t->up++;
    t->loading += n->loading;
    if (n->maintenance) {
        t->maintenance++;
    } else if (is_unsupported(p, n)) {
        t->unsupported++;
    } else if (!data_node_takes_data_on(n, p->disk_type)) {
        t->avoided++;
    } else if (data_node_disks(n, p->disk_type).max_volumes == 0 && n->max_volumes > 0) {
        t->other_type++;
    } else if (data_node_free_slots_on(n, p->disk_type) == 0 && n->no_room[0] != '\0') {
        if (t->no_room < NO_ROOM_SHOWN)
            t->no_room_at[t->no_room] = n;
        t->no_room++;
    } else if (!has_slot(p, n)) {
        t->full++;
        t->kept += data_node_free_slots_on(n, p->disk_type) > 0;
    } else if (!placement_filter_match(p->filter, n)) {
        t->elsewhere++;
    } else if (has_failed(p, n)) {
        t->resting++;
        t->resting_text = !n->reachable              ? "its name cannot be resolved"
                          : n->last_error[0] != '\0' ? n->last_error
                                                     : "its gRPC port is unreachable";
    } else {
        count_location(&t->centers, n, false);
        count_location(&t->racks, n, true);
    }
}

struct text {
    char *out;
    size_t n, cap;
};

static void add(struct text *t, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
static void add(struct text *t, const char *fmt, ...)
{
    va_list ap;
    int n;

    va_start(ap, fmt);
    n = vsnprintf(t->out + t->n, t->cap - t->n, fmt, ap);
    va_end(ap);
    if (n > 0)
        t->n += (size_t)n < t->cap - t->n ? (size_t)n : t->cap - t->n - 1;
}

static const char *were(uint32_t count)
{
    return count == 1 ? "was" : "were";
}

static void add_servers(struct text *out, const struct tally *t, const char *disk_type)
{
    const char *s = t->up == 1 ? "" : "s";

    if (t->full + t->no_room + t->elsewhere + t->maintenance + t->avoided + t->resting + t->loading + t->other_type +
        t->unsupported == 0) {
        add(out, "%u volume server%s up", t->up, s);
        if (t->down > 0)
            add(out, ", %u down", t->down);
        return;
    }
    add(out, "of %u running volume server%s", t->up, s);
    if (t->unsupported > 0)
        add(out, ", %u ran SeaweedFS, which cannot hold this collection", t->unsupported);
    if (t->other_type > 0)
        add(out, ", %u had no usable disk of type '%s'", t->other_type, disk_type);
    if (t->full > 0)
        add(out, ", %u " PLACEMENT_ERROR_SLOTS, t->full);
    if (t->kept > 0)
        add(out, " (the last ones are kept for S3, file systems and virtual disks)");
    if (t->no_room > 0)
        add(out, ", %u " PLACEMENT_ERROR_SPACE " (", t->no_room);
    for (uint32_t i = 0; i < t->no_room && i < NO_ROOM_SHOWN; i++)
        add(out, "%s: %s%s", t->no_room_at[i]->url, t->no_room_at[i]->no_room,
            i + 1 == t->no_room || i + 1 == NO_ROOM_SHOWN ? ")" : "; ");
    if (t->elsewhere > 0)
        add(out, ", %u %s outside the requested location", t->elsewhere, were(t->elsewhere));
    if (t->maintenance > 0)
        add(out, ", %u %s in maintenance", t->maintenance, were(t->maintenance));
    if (t->avoided > 0)
        add(out, ", %u %s drained, stopping or unresponsive", t->avoided, were(t->avoided));
    if (t->resting > 0)
        add(out, ", %u had just failed to create one (%s)", t->resting, t->resting_text);
    if (t->loading > 0)
        add(out, ", %u %s still opening volumes", t->loading, were(t->loading));
    if (t->down > 0)
        add(out, ", and %u more %s down", t->down, were(t->down));
}

/* Describes which servers were considered, and why each was excluded. */
static void explain(const struct placing *p, struct replica_placement rp, char *reason, size_t cap)
{
    struct text out = {.out = reason, .cap = cap};
    struct tally t = {0};
    char rp_text[4];

    TOPOLOGY_FOREACH_NODE(n, p->grower->topology)
        tally_node(&t, p, n);
    add(&out, "no free volumes: %s", t.full + t.no_room == 0 ? PLACEMENT_ERROR_SERVERS ": " : "");
    if (t.up == 0) {
        add(&out, "no volume server is up");
        if (t.down > 0)
            add(&out, ", %u are down", t.down);
        return;
    }
    add_servers(&out, &t, disk_types_shown(&p->grower->topology->disk_types, p->disk_type));
    if (replica_placement_copies(rp) > 1) {
        replica_placement_format(rp, rp_text);
        add(&out,
            "; those with free slots are in %u rack%s of %u data center%s; replication %s needs %u servers with free slots: "
            "%u in one rack, %u in other racks, %u in other data centers",
            t.racks.count, t.racks.count == 1 ? "" : "s", t.centers.count, t.centers.count == 1 ? "" : "s", rp_text,
            replica_placement_copies(rp), rp.same_rack + 1u, rp.other_racks, rp.other_data_centers);
    }
    add(&out, "; %sadd servers or disks%s%s", t.down > 0 ? "start the servers that are down, or " : "",
        t.full > 0 ? ", raise -max, or free volumes" : "", t.no_room > 0 ? ", or free disk space" : "");
}

void volume_growth_explain(struct grower *g, struct replica_placement rp, uint8_t disk_type, const struct placement_filter *f,
                           char *reason, size_t cap)
{
    struct placing p = {.grower = g, .filter = f, .disk_type = disk_type, .now_ms = loop_now_ms(g->loop)};

    explain(&p, rp, reason, cap);
}

bool volume_growth_can_place(struct grower *g, struct replica_placement rp, uint8_t disk_type, const struct placement_filter *f)
{
    struct data_node *chosen[GROWTH_REPLICAS_MAX];
    struct placing p = {.grower = g, .filter = f, .disk_type = disk_type, .now_ms = loop_now_ms(g->loop), .chosen = chosen};

    return replica_placement_copies(rp) <= GROWTH_REPLICAS_MAX && choose_all(&p, rp);
}

int volume_growth_place_prompt(struct grower *g, struct replica_placement rp, uint8_t disk_type, const struct placement_filter *f,
                               struct data_node *out[GROWTH_REPLICAS_MAX], uint32_t *count, char *reason, size_t cap)
{
    struct placing p = {.grower = g, .filter = f, .disk_type = disk_type, .now_ms = loop_now_ms(g->loop), .prompt = true,
                        .chosen = out};

    if (replica_placement_copies(rp) > GROWTH_REPLICAS_MAX)
        return DFS_EINVAL;
    if (!choose_all(&p, rp)) {
        explain(&p, rp, reason, cap);
        return DFS_ENOSPC;
    }
    *count = p.count;
    return 0;
}

int volume_growth_place(struct grower *g, struct replica_placement rp, uint8_t disk_type, const struct placement_filter *f,
                        struct data_node *out[GROWTH_REPLICAS_MAX], uint32_t *count, char *reason, size_t cap)
{
    struct placing p = {.grower = g, .filter = f, .disk_type = disk_type, .now_ms = loop_now_ms(g->loop), .chosen = out};
    int rc = volume_growth_place_prompt(g, rp, disk_type, f, out, count, reason, cap);

    if (rc != DFS_ENOSPC || !choose_all(&p, rp))
        return rc;
    *count = p.count;
    return 0;
}

/* ---- dry runs ---- */

static const struct placement_filter anywhere;

static bool could_place(struct grower *g, struct replica_placement rp, uint8_t disk_type, enum dry_run dry_run, bool is_for_blobs)
{
    struct data_node *chosen[GROWTH_REPLICAS_MAX];
    struct placing p = {.grower = g, .filter = &anywhere, .disk_type = disk_type, .now_ms = loop_now_ms(g->loop),
                        .uses_gateway_slots = !is_for_blobs, .dry_run = dry_run, .chosen = chosen};

    return replica_placement_copies(rp) <= GROWTH_REPLICAS_MAX && (choose_all(&p, rp) || choose_degraded(&p, rp));
}

int volume_growth_check_for(struct grower *g, struct replica_placement rp, uint8_t disk_type, bool is_for_blobs)
{
    if (could_place(g, rp, disk_type, WITHOUT_FAILED, is_for_blobs))
        return 0;
    return could_place(g, rp, disk_type, WITH_FAILED, is_for_blobs) ? DFS_EAGAIN : DFS_ENOSPC;
}

int volume_growth_check(struct grower *g, struct replica_placement rp, uint8_t disk_type)
{
    return volume_growth_check_for(g, rp, disk_type, false);
}

void volume_growth_explain_check(struct grower *g, const struct volume_layout *l, char *reason, size_t cap)
{
    struct placing p = {.grower = g, .filter = &anywhere, .disk_type = l->disk_type, .now_ms = loop_now_ms(g->loop),
                        .uses_gateway_slots = volume_layout_role(l) != COLLECTION_USER, .dry_run = WITHOUT_FAILED};

    explain(&p, l->placement, reason, cap);
}

bool volume_growth_may_retry(struct grower *g, const struct volume_layout *l)
{
    return could_place(g, l->placement, l->disk_type, WITHOUT_BACKED_OFF, volume_layout_role(l) == COLLECTION_USER);
}
