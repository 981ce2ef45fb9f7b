/* Growth: place (volume_place.c), number and plan (plans.c), allocate, register.
 *
 * A growth waits for its allocations; one that fails, or that a silent server holds up, is begun again elsewhere and let go: it
 * ends by itself, and if it brings a volume after all that one is registered, too. */
#include "master/growth/volume_growth.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "master/growth/replica_calls.h"
#include "master/growth/reserve_placement.h"
#include "master/growth/usable_slots.h"
#include "master/topology/room.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/superblock.h"
#include "net/sys/log.h"
#include "net/text/reporter.h"

struct allocation;

struct volume_growth {
    struct job job;
    struct grower *grower;
    struct volume_layout *layout;
    struct growth_request request; /* with the names of its filter in `places` */
    char places[3][ADDR_TEXT_MAX > TOPOLOGY_NAME_MAX ? ADDR_TEXT_MAX : TOPOLOGY_NAME_MAX + 1];
    uint32_t wanted, made;
    uint32_t last_made; /* in the last one that has ended */
    struct allocation *awaited;
    bool filtered; /* only some places were asked for */
    bool id_taken; /* the last failed allocation met a file with its volume id */
    uint64_t started_ms, ended_ms;
    uint64_t hopeless_ms[2]; /* until when no other one is tried: [0] anywhere, [1] in some places only */
    char trouble[512];
};

static const struct job_kind growth_kind = {.name = "growth"};

/* One volume of it, on its way to every server. */
struct allocation {
    struct volume_growth *growth;
    struct sequencer_waiter numbered;
    struct plan *plan;
    uint32_t unwritten; /* of these two */
    struct data_node *nodes[GROWTH_REPLICAS_MAX];
    uint8_t disk_types[GROWTH_REPLICAS_MAX];
    enum { NOT_ASKED, ASKED, WORKED, REFUSED, LOST } copies[GROWTH_REPLICAS_MAX]; /* LOST: no answer came, it may exist */
    uint32_t count, pending;
    uint32_t volume_id;
    uint32_t placements_tried; /* for this volume, before this one */
    bool failed;
    bool awaited; /* by the growth; else it was let go */
    struct allocation *next;
};

struct allocate_call {
    struct allocation *allocation;
    uint32_t index;
};

static void end_growth(struct volume_growth *g)
{
    char why[sizeof g->trouble]; /* who is called may begin the next one */
    bool deposed = !plans_lead(&g->grower->plans);

    CHECK(g->awaited == NULL);
    if (deposed && g->made < g->wanted)
        snprintf(g->trouble, sizeof g->trouble, "this master is no longer the leader");
    memcpy(why, g->trouble, sizeof why);
    g->last_made = g->made;
    g->ended_ms = loop_now_ms(g->grower->loop);
    if (g->made == 0 && !deposed)
        g->hopeless_ms[g->filtered] = g->ended_ms + GROWTH_HOPELESS_MS;
    if (g->made < g->wanted && g->trouble[0] != '\0')
        log_warning("created %u of %u volumes for collection '%s': %s", g->made, g->wanted, g->layout->collection, g->trouble);
    job_end(&g->job, g->made > 0 ? 0 : deposed ? DFS_ESTALE : DFS_ENOSPC, why);
}

static void on_removed(void *, enum grpc_status, struct bytes, const ProtobufCMessage *)
{
}

/* Takes back the copies of a volume that could not be made everywhere; its number is never used again.  That goes for copies, too,
 * of which no answer came, unless there was to be only one: that is whole if it exists, and is used once its server reports it. */
static void undo(struct allocation *a)
{
    uint32_t untouched = 0;

    for (uint32_t i = 0; i < a->count; i++)
        if (a->copies[i] != WORKED && a->copies[i] != LOST)
            untouched |= 1u << i;
    if (a->plan == NULL || !plan_give_up(a->plan, untouched))
        return;
    for (uint32_t i = 0; i < a->count; i++) /* the plan sees to those that do not hear this */
        if ((untouched >> i & 1) == 0)
            replica_call_rollback(a->nodes[i], a->growth->grower->loop, a->volume_id, on_removed, NULL);
}

static void register_volume(struct allocation *a)
{
    struct volume_layout *l = a->growth->layout;
    struct volume_report r = {
        .id = a->volume_id,
        .collection = bytes_str(l->collection),
        .placement = l->placement,
        .ttl = l->ttl,
        .version = NEEDLE_V3,
        .size_bytes = SUPERBLOCK_BYTES,
        .fresh = true,
    };

    for (uint32_t i = 0; i < a->count; i++) {
        int rc;

        r.disk_type = a->disk_types[i];
        rc = a->nodes[i]->up ? topology_report(a->growth->grower->topology, a->nodes[i], &r) : 0;
        if (rc != 0)
            log_error("cannot register volume %u at %s: %s", a->volume_id, a->nodes[i]->url, dfs_err_text(rc));
    }
}

/* The growth waits for it no longer. */
static void let_go(struct allocation *a)
{
    struct allocation **at = &a->growth->awaited;

    while (*at != a) {
        CHECK(*at != NULL);
        at = &(*at)->next;
    }
    *at = a->next;
    a->awaited = false;
}

static void finish_allocation(struct allocation *a)
{
    struct volume_growth *g = a->growth;
    bool awaited = a->awaited;

    CHECK(a->pending == 0 && g->layout->users > 0);
    for (uint32_t i = 0; i < a->count; i++) {
        CHECK(a->nodes[i]->pending_volumes > 0);
        a->nodes[i]->pending_volumes--;
        data_node_share(a->nodes[i], a->disk_types[i])->pending_volumes--;
    }
    if (a->failed) {
        g->grower->failed++;
        undo(a);
    } else {
        g->grower->created++;
        g->made += awaited;
        g->id_taken = false;
        plan_made(a->plan);
        if (awaited) /* or else its collection may have been deleted since, and only a heartbeat can tell */
            register_volume(a);
    }
    if (awaited)
        let_go(a);
    g->layout->users--;
    free(a);
    if (awaited && g->awaited == NULL)
        end_growth(g);
}

static int begin_allocation(struct volume_growth *g, uint32_t placements_tried, char *reason, size_t cap);

/* Begins the volume again on other servers, if there are any; the growth then waits for that one instead. */
static bool go_elsewhere(struct allocation *a)
{
    char reason[512];

    if (a->placements_tried + 1 >= GROWTH_PLACEMENTS_MAX ||
        begin_allocation(a->growth, a->placements_tried + 1, reason, sizeof reason) != 0)
        return false;
    let_go(a);
    return true;
}

static void on_allocated(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *)
{
    struct allocate_call *c = arg;
    struct allocation *a = c->allocation;
    struct data_node *n = a->nodes[c->index];

    data_node_allocation_answered(n, loop_now_ms(a->growth->grower->loop));
    if (status == GRPC_OK) {
        a->copies[c->index] = WORKED;
        data_node_allocation_worked(n);
    } else {
        char why[sizeof n->url + 128];

        a->failed = true;
        a->copies[c->index] = replica_call_is_lost(status) ? LOST : REFUSED;
        snprintf(why, sizeof why, "%s: %.*s", n->url, BYTES_SHOWN(message, 120));
        a->growth->id_taken = status == GRPC_ALREADY_EXISTS;
        bool is_of_data_dir = a->disk_types[c->index] != DISK_TYPE_JOURNAL;
        if (is_of_data_dir && status != GRPC_ALREADY_EXISTS) /* a file in its folders has that id: the next id may do */
            data_node_allocation_failed(n, loop_now_ms(a->growth->grower->loop), why);
        snprintf(a->growth->trouble, sizeof a->growth->trouble, "cannot create volume %u at %s", a->volume_id, why);
        if (a->awaited)
            go_elsewhere(a);
    }
    free(c);
    if (--a->pending == 0)
        finish_allocation(a);
}

static int call_allocate(struct allocation *a, uint32_t i)
{
    const struct volume_growth *g = a->growth;
    struct allocate_call *c = malloc(sizeof *c);
    int rc;

    if (c == NULL)
        return DFS_ENOMEM;
    *c = (struct allocate_call){a, i};
    rc = replica_call_allocate(a->nodes[i], g->grower->loop, a->volume_id, g->layout, a->disk_types[i],
                               g->request.preallocate_bytes, on_allocated, c);
    if (rc != 0) {
        free(c);
        return rc;
    }
    a->copies[i] = ASKED;
    data_node_allocation_sent(a->nodes[i], loop_now_ms(a->growth->grower->loop));
    return 0;
}

static void fail(struct allocation *a, int rc, const char *why)
{
    a->failed = true;
    snprintf(a->growth->trouble, sizeof a->growth->trouble, "cannot create volume %u: %s", a->volume_id,
             why != NULL && why[0] != '\0' ? why : dfs_err_text(rc));
    sentence_trim(a->growth->trouble, sizeof a->growth->trouble);
}

/* The number or the plan is in the log.  With both, servers may be asked. */
static void on_written(void *arg, int rc, const char *why)
{
    struct allocation *a = arg;

    if (rc != 0)
        fail(a, rc, why);
    if (--a->unwritten > 0)
        return;
    CHECK(a->failed || a->volume_id <= sequencer_told_volume_id(a->growth->grower->sequencer));
    for (uint32_t i = 0; !a->failed && i < a->count; i++) {
        rc = call_allocate(a, i);
        if (rc == 0)
            a->pending++;
        else
            fail(a, rc, NULL);
    }
    if (a->pending == 0)
        finish_allocation(a);
}

static void on_numbered(struct sequencer_waiter *w, int rc)
{
    struct allocation *a = CONTAINER_OF(w, struct allocation, numbered);

    on_written(a, rc, sequencer_trouble(a->growth->grower->sequencer));
}

/* Beside its number, not after it: one round of the log takes both. */
static void propose_plan(struct allocation *a)
{
    int rc = plan_begin(&a->growth->grower->plans, a->volume_id, a->nodes, a->count, on_written, a, &a->plan);

    a->unwritten = rc == 0 ? 2 : 1;
    if (rc != 0)
        fail(a, rc, NULL);
}

/* How many volumes of the layout each server has that take writes, or are to. */
static void count_loads(const struct volume_growth *g)
{
    TOPOLOGY_FOREACH_NODE(n, g->grower->topology)
        n->load = 0;
    volume_layout_add_loads(g->layout);
    for (const struct allocation *a = g->awaited; a != NULL; a = a->next)
        for (uint32_t i = 0; i < a->count; i++)
            a->nodes[i]->load++;
}

/* Places one volume and asks for its number. */
static int begin_allocation(struct volume_growth *g, uint32_t placements_tried, char *reason, size_t cap)
{
    struct allocation *a = calloc(1, sizeof *a);
    int rc;

    count_loads(g);
    rc = a == NULL
             ? DFS_ENOMEM
             : (placements_tried == 0 ? volume_growth_place : volume_growth_place_prompt)(
                   g->grower, g->layout->placement, g->layout->disk_type, &g->request.filter, a->nodes, &a->count, reason, cap);
    if (rc == DFS_ENOSPC && !g->request.can_wait &&
        volume_growth_place_degraded(g->grower, g->layout->placement, g->layout->disk_type, &g->request.filter, a->nodes,
                                     &a->count))
        rc = 0;
    if (rc == DFS_ENOSPC && !g->request.can_wait && g->awaited == NULL &&
        volume_growth_place_in_reserve(g->grower, g->layout, &g->request.filter, a->nodes, &a->count))
        rc = 0;
    if (rc == 0) {
        a->growth = g;
        a->placements_tried = placements_tried;
        a->numbered.fn = on_numbered;
        a->volume_id = sequencer_volume_id(g->grower->sequencer, &a->numbered);
        if (a->volume_id == 0) {
            snprintf(reason, cap, "all volume ids are used up");
            rc = plans_lead(&g->grower->plans) ? DFS_ENOSPC : DFS_ESTALE;
        }
    }
    if (rc != 0) {
        if (rc != DFS_ENOSPC)
            snprintf(reason, cap, "%s", dfs_err_text(rc));
        free(a);
        return rc;
    }
    for (uint32_t i = 0; i < a->count; i++) {
        a->disk_types[i] = data_node_pick_disk_type(a->nodes[i], g->layout->disk_type);
        a->nodes[i]->pending_volumes++;
        data_node_share(a->nodes[i], a->disk_types[i])->pending_volumes++;
    }
    g->layout->users++;
    a->awaited = true;
    a->next = g->awaited;
    g->awaited = a;
    propose_plan(a);
    return 0;
}

/* The index into tables that go by the number of copies. */
static unsigned copies_class(const struct volume_layout *l)
{
    unsigned copies = replica_placement_copies(l->placement);

    return copies <= 3 ? copies - 1 : 3;
}

/* What the operator wants to be made at once; 0 = as many as are needed. */
static uint32_t given_step(const struct grower *g, const struct volume_layout *l)
{
    if (volume_layout_holds_journals(l)) /* the operator has chosen the step for the collections of users */
        return 0;
    return g->step != 0 ? g->step : g->step_by_copies[copies_class(l)];
}

static uint64_t volumes_that_fit(const struct grower *g, const struct volume_layout *l)
{
    struct room_query q = {.placement = l->placement,
                           .disk_type = l->disk_type,
                           .role = volume_layout_role(l),
                           .heard_since_ms = UINT64_MAX};
    struct collection_room room = room_of_placement(g->topology, &q);

    if (room.capacity_bytes == 0)
        return UINT64_MAX;
    return room.room_bytes / max_u64(g->topology->size_limit_bytes, 1);
}

/* Small volumes may fill faster than they are made one by one.  Writers also wait again if it is the disks that fill. */
static uint32_t step_by_demand(const struct volume_growth *g, bool writers_wait)
{
    static const uint32_t most[] = {7, 6, 3, 1};
    uint32_t step = 1;

    if (writers_wait && g->last_made > 0 && loop_now_ms(g->grower->loop) < g->ended_ms + GROWTH_AGAIN_MS)
        step = (uint32_t)min_u64(2 * g->last_made, max_u64(volumes_that_fit(g->grower, g->layout), 1));
    return step < most[copies_class(g->layout)] ? step : most[copies_class(g->layout)];
}

static bool has_spare_slots(const struct grower *g, const struct volume_layout *l)
{
    uint64_t spare = 0;

    TOPOLOGY_FOREACH_NODE(n, g->topology) {
        spare += usable_slots_to_spare(l, n);
        if (spare >= replica_placement_copies(l->placement))
            return true;
    }
    return false;
}

/* One at least: SeaweedFS does not report the type of each directory. */
static uint32_t count_disks(const struct data_node *n, uint8_t disk_type)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < n->uuid_count; i++)
        count += !n->uuids[i].placeholder && (disk_type == DISK_TYPE_ANY || n->uuids[i].disk_type == disk_type);
    return count != 0 ? count : 1;
}

uint32_t volume_growth_spread(const struct grower *g, const struct volume_layout *l)
{
    uint32_t disks = 0, copies = replica_placement_copies(l->placement), volumes;

    if (given_step(g, l) != 0)
        return 0;
    TOPOLOGY_FOREACH_NODE(n, g->topology)
        if (n->reachable && data_node_free_slots_on(n, l->disk_type) > 0)
            disks += count_disks(n, l->disk_type);
    volumes = (disks + copies - 1) / copies;
    if (volume_layout_holds_journals(l)) /* their servers accept writes during a vacuum */
        return volumes;
    return volumes > 2 ? volumes : 2; /* one may be vacuumed */
}

/* The names of the filter belong to a request that may end before. */
static void keep_request(struct volume_growth *g, const struct growth_request *r)
{
    struct bytes *names[] = {&g->request.filter.data_center, &g->request.filter.rack, &g->request.filter.data_node};

    g->request = *r;
    if (r->preallocate_bytes == 0)
        g->request.preallocate_bytes = g->grower->preallocate_bytes;
    g->request.filter.role = volume_layout_role(g->layout);
    /* Vacuum and hole punching keep those of journals small.  With 0, a server would apply -volumePreallocate itself. */
    if (volume_layout_holds_journals(g->layout))
        g->request.preallocate_bytes = SUPERBLOCK_BYTES;
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        /* One that is longer than any server's matches none, cut or not. */
        size_t n = names[i]->n < sizeof g->places[i] ? names[i]->n : sizeof g->places[i];

        if (n != 0)
            memcpy(g->places[i], names[i]->p, n);
        *names[i] = (struct bytes){g->places[i], n};
    }
}

static uint32_t volumes_wanted(const struct volume_growth *g, const struct growth_request *r, bool writers_wait)
{
    uint32_t given = given_step(g->grower, g->layout);

    if (r->count != 0)
        return r->count < GROWTH_VOLUMES_MAX ? r->count : GROWTH_VOLUMES_MAX;
    return given != 0 ? given : step_by_demand(g, writers_wait);
}

/* Fewer than were wanted is fine: whatever the slots allow, one at least. */
static int begin_allocations(struct volume_growth *g, char *reason, size_t cap)
{
    bool counted = g->request.count != 0, by_demand = !counted && given_step(g->grower, g->layout) == 0;
    int rc = begin_allocation(g, 0, reason, cap);

    for (uint32_t i = 1; rc == 0 && i < g->wanted; i++) {
        if (by_demand && !has_spare_slots(g->grower, g->layout)) {
            g->wanted = i;
        } else if (begin_allocation(g, 0, reason, cap) != 0) {
            g->wanted = counted ? g->wanted : i;
            snprintf(g->trouble, sizeof g->trouble, "%s", reason);
            break;
        }
    }
    return rc;
}

int volume_growth_start(struct grower *grower, const struct growth_request *r, struct job_waiter *w, char *reason, size_t cap)
{
    struct volume_growth *g = r->layout->growth;
    int rc;

    if (g == NULL) {
        g = calloc(1, sizeof *g);
        if (g == NULL) {
            snprintf(reason, cap, "%s", dfs_err_text(DFS_ENOMEM));
            return DFS_ENOMEM;
        }
        g->grower = grower;
        g->layout = r->layout;
        r->layout->growth = g;
    }
    if (volume_growth_active(r->layout)) {
        if (w != NULL)
            job_wait(&g->job, w);
        return 0;
    }
    if (r->can_wait && !has_spare_slots(grower, r->layout)) {
        snprintf(reason, cap, "the remaining slots are reserved for collections without a volume");
        return DFS_ENOSPC;
    }
    if (job_begin(grower->jobs, &g->job, &growth_kind, r->layout->collection) != 0) {
        snprintf(reason, cap, "the collection is being deleted: try again when that is done");
        return DFS_EBUSY;
    }
    g->wanted = volumes_wanted(g, r, w != NULL);
    g->made = 0;
    g->trouble[0] = '\0';
    keep_request(g, r);
    g->filtered = !placement_filter_empty(&r->filter);
    g->started_ms = loop_now_ms(grower->loop);
    rc = begin_allocations(g, reason, cap);
    if (rc != 0) {
        g->hopeless_ms[g->filtered] = g->started_ms + GROWTH_HOPELESS_MS;
        job_end(&g->job, rc, reason);
    } else if (w != NULL) {
        job_wait(&g->job, w);
    }
    return rc;
}

/* ---- silent servers ---- */

/* The one that has kept the volume waiting for longest; NULL when none is silent. */
static const struct data_node *silent_node(const struct allocation *a, uint64_t now_ms, uint64_t *for_ms)
{
    const struct data_node *found = NULL;

    *for_ms = DATA_NODE_SILENT_MS;
    for (uint32_t i = 0; i < a->count; i++) {
        uint64_t ms = a->copies[i] == ASKED ? data_node_silence_ms(a->nodes[i], now_ms) : 0;

        if (ms >= *for_ms) {
            found = a->nodes[i];
            *for_ms = ms;
        }
    }
    return found;
}

/* Whether the growth went on without it.  Where the volume cannot be made elsewhere, those that were made are enough to go on with,
 * and without any there is nothing better than to wait. */
static bool go_on_without(struct allocation *a, uint64_t now_ms)
{
    struct volume_growth *g = a->growth;
    uint64_t for_ms, enough_ms = g->request.count != 0 ? GROWTH_COUNTED_MS : DATA_NODE_SILENT_MS;
    const struct data_node *n = silent_node(a, now_ms, &for_ms);

    if (n == NULL)
        return false;
    snprintf(g->trouble, sizeof g->trouble, "volume server %s has not responded for %llu ms to the request to create volume %u",
             n->url, (unsigned long long)for_ms, a->volume_id);
    if (go_elsewhere(a)) {
        log_warning("%s: creating it elsewhere", g->trouble);
        return true;
    }
    if (g->made == 0 || for_ms < enough_ms)
        return false;
    let_go(a);
    return true;
}

/* Lets go all allocations, or those that silent servers hold up. */
static void thin_out(struct grower *grower, bool all)
{
    uint64_t now_ms = loop_now_ms(grower->loop);

    for (struct job *j = TAILQ_FIRST(&grower->jobs->running), *next; j != NULL; j = next) {
        struct volume_growth *g;

        next = TAILQ_NEXT(j, entry);
        if (j->kind != &growth_kind)
            continue;
        g = CONTAINER_OF(j, struct volume_growth, job);
        for (struct allocation *a = g->awaited, *after; a != NULL; a = after) {
            after = a->next;
            if (all)
                let_go(a);
            else
                go_on_without(a, now_ms);
        }
        if (g->awaited == NULL)
            end_growth(g);
    }
}

void volume_growth_sweep(struct grower *grower)
{
    thin_out(grower, false);
    plans_sweep(&grower->plans);
}

void volume_growth_abandon(struct grower *grower)
{
    thin_out(grower, true);
}

bool volume_growth_active(const struct volume_layout *l)
{
    return l->growth != NULL && l->growth->job.state == JOB_RUNNING;
}

bool volume_growth_hopeful(const struct volume_layout *l, const struct placement_filter *f, uint64_t now_ms)
{
    const struct volume_growth *g = l->growth;

    if (g == NULL)
        return true;
    if (volume_growth_active(l))
        return now_ms < g->started_ms + GROWTH_SLOW_MS;
    return now_ms >= g->hopeless_ms[0] && (placement_filter_empty(f) || now_ms >= g->hopeless_ms[1]);
}

bool volume_growth_is_stuck(const struct volume_layout *l, uint64_t now_ms)
{
    const struct volume_growth *g = l->growth;

    if (g == NULL || g->filtered || g->made > 0)
        return false;
    return g->id_taken || (volume_growth_active(l) && now_ms >= g->started_ms + GROWTH_COUNTED_MS);
}

uint32_t volume_growth_made(const struct volume_layout *l)
{
    return l->growth != NULL ? l->growth->last_made : 0;
}

const char *volume_growth_trouble(const struct volume_layout *l)
{
    return l->growth != NULL ? l->growth->trouble : "";
}
