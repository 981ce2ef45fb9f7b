/* Schedules the comparisons of those sets with a legacy replica in which this server is the dfs member with the lowest address. */
#include "volume/legacy/legacy_watch.h"

#include <stdlib.h>

#include "needle/err.h"
#include "needle/order.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/base/node.h"
#include "volume/base/tasks.h"
#include "volume/legacy/legacy_compare.h"
#include "volume/sets/sets_lifecycle.h"

#define TICK_MS 1000u
#define ASK_EVERY_MS clock_interval_ms(10000u)
#define ASK_AGAIN_MS 2000u
#define REST_MS_MAX 3600000u
#define REST_ROWS_PER_MS 2u /* the average rate of index entries fetched for a volume that is being written */
#define LOG_EVERY_MS 600000u

struct watched {
    uint32_t id; /* must be first: it is the search key */
    uint32_t generation;
    uint32_t left;
    uint32_t hurry; /* remaining comparisons that are repeated soon if recently written files differ */
    uint64_t due_ms;
    struct legacy_memory memory;
};

struct legacy_watch {
    struct legacy_deps deps;
    struct watched *volumes; /* by id */
    uint32_t count;
    struct log_gate failures;
};

static bool is_ours(const struct legacy_deps *deps, uint32_t volume_id, struct set_view *set)
{
    bool is_legacy = false;
    sets_view(deps->sets, volume_id, set);
    for (uint32_t i = 0; set->role == SET_UNMANAGED && i < set->count; i++) {
        if (!set->peers[i]->is_legacy && strcmp(set->peers[i]->at.url, deps->node->self_url) < 0)
            return false;
        is_legacy |= set->peers[i]->is_legacy;
    }
    return is_legacy;
}

static void forget_all(struct legacy_watch *w)
{
    for (uint32_t i = 0; i < w->count; i++)
        legacy_memory_release(&w->volumes[i].memory);
    free(w->volumes);
}

/* Replaces the list with these ids, and keeps the state of those already in it. */
static void watch_only(struct legacy_watch *w, uint32_t *ids, uint32_t count)
{
    struct watched *list = calloc((size_t)count + 1, sizeof *list);
    if (list == NULL)
        return;
    for (uint32_t i = 0; i < count; i++) {
        struct watched *old = w->count > 0 ? bsearch(&ids[i], w->volumes, w->count, sizeof *old, order_by_u32) : NULL;
        list[i] = old != NULL ? *old : (struct watched){.id = ids[i]};
        if (old != NULL)
            old->memory.rechecks = NULL;
    }
    qsort(list, count, sizeof *list, order_by_u32);
    forget_all(w);
    w->volumes = list;
    w->count = count;
}

static void refresh(struct legacy_watch *w)
{
    uint32_t *ids, all, count = 0;
    struct set_view set;
    if (sets_list(w->deps.sets, &ids, &all) != 0)
        return;
    for (uint32_t i = 0; i < all; i++)
        if (is_ours(&w->deps, ids[i], &set))
            ids[count++] = ids[i];
    watch_only(w, ids, count);
    free(ids);
}

static void report(struct legacy_watch *w, struct watched *v, const struct legacy_outcome *o)
{
    if (o->repaired > 0)
        log_info("volume %u: repaired %u records in a set with legacy replicas", v->id, o->repaired);
    if (o->left > 0 && o->left != v->left)
        log_warning("volume %u: %u records differ between its replicas and were not repaired; %s", v->id, o->left, o->why);
    if (o->left > 0)
        sets_report(w->deps.sets, v->id, v->generation, DFS_PB__REPLICA_STATE__REPLICA_INCONSISTENT, o->why);
    else if (v->left > 0)
        sets_report(w->deps.sets, v->id, v->generation, DFS_PB__REPLICA_STATE__REPLICA_HEALTHY, NULL);
    v->left = o->left;
}

static void hurry(struct watched *v)
{
    v->due_ms = v->memory.rests_until_ms = v->memory.lengths = 0;
    v->hurry = 2;
}

/* Returns after how many ms the next visit is due. */
static uint64_t compare(struct legacy_watch *w, struct watched *v, const struct set_view *set)
{
    struct legacy_outcome o;
    uint64_t began_ms = clock_mono_ms(), unsaid;
    int rc = legacy_compare(&w->deps, v->id, set, &v->memory, &o);
    uint64_t took_ms = clock_mono_ms() - began_ms;
    if (rc != 0 && rc != DFS_EUNSUPPORTED && rc != DFS_ECANCELLED && log_every(&w->failures, LOG_EVERY_MS, &unsaid))
        log_info("volume %u cannot be compared with its peer replicas: %s", v->id, o.why[0] != '\0' ? o.why : dfs_err_text(rc));
    if (rc != 0) {
        hurry(v);
        return rc == DFS_EUNAVAILABLE ? ASK_AGAIN_MS : ASK_EVERY_MS + took_ms;
    }
    if (!o.compared)
        return ASK_EVERY_MS;
    report(w, v, &o);
    v->hurry -= v->hurry > 0;
    if (o.again || (o.young > 0 && v->hurry > 0))
        return LEGACY_QUIET_MS;
    v->memory.rests_until_ms = began_ms + min_u64(o.rows / REST_ROWS_PER_MS, REST_MS_MAX);
    return ASK_EVERY_MS;
}

/* An offline member may be the only one that knows of a delete, so a set is compared only when it is complete. */
static void visit(struct legacy_watch *w, struct watched *v)
{
    struct volume_info info;
    struct set_view set;
    if (!is_ours(&w->deps, v->id, &set) || !store_volume_info(w->deps.store, v->id, &info) ||
        (info.no_write & VOLUME_LOADING) != 0 || set.count + 1 < replica_placement_copies(info.placement))
        return;
    if (set.generation != v->generation) {
        v->generation = set.generation;
        hurry(v);
    }
    if (clock_mono_ms() >= v->due_ms) {
        uint64_t rest_ms = compare(w, v, &set);
        v->due_ms = clock_mono_ms() + rest_ms;
    }
}

static uint32_t step(void *arg, uint32_t)
{
    struct legacy_watch *w = arg;
    refresh(w);
    for (uint32_t i = 0; i < w->count && !atomic_load(&w->deps.node->stopping); i++)
        visit(w, &w->volumes[i]);
    return TICK_MS;
}

int legacy_watch_new(const struct legacy_deps *deps, struct legacy_watch **out)
{
    struct legacy_watch *w = malloc(sizeof *w);
    if (w == NULL)
        return DFS_ENOMEM;
    *w = (struct legacy_watch){.deps = *deps};
    *out = w;
    return tasks_repeat(sets_tasks(deps->sets), TASK_LEGACY_COMPARE, NULL, step, w);
}

void legacy_watch_free(struct legacy_watch *w)
{
    if (w == NULL)
        return;
    tasks_stop(sets_tasks(w->deps.sets), TASK_BIT(TASK_LEGACY_COMPARE));
    forget_all(w);
    free(w);
}
