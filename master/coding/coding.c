/* The coding planner's rounds: count, then act on the most urgent first, in slices between which the loop serves others. */
#include "master/coding/coding.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "master/coding/coding_count.h"
#include "master/coding/shard_balance.h"
#include "master/coding/shard_repair.h"
#include "master/coding/shard_room.h"
#include "master/coding/transcode.h"
#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "needle/needle.h"
#include "needle/order.h"
#include "needle/verify.h"
#include "net/sys/clock.h"

#define SLICE_NS          1000000u
#define BETWEEN_SLICES_MS 1u
/* The pause after a round is this time plus a multiple of the round's work. */
#define BUSY_MS           50u
#define BUSY_FACTOR       3u
#define IDLE_MS           250u
#define IDLE_FACTOR       20u

/* 0 if no policy has a code. */
static uint32_t digest_codes(const struct raft_cluster *raft)
{
    const struct fsm_policies *all = &raft_cluster_fsm(raft)->policies;
    uint32_t digest = 0;

    for (const struct collection_policy *p = all->all; p != NULL && p < all->all + all->count; p++)
        if (policy_sets(p, POLICY_CODE))
            digest = crc32c(crc32c(digest, &p->hash, sizeof p->hash), &p->code, sizeof p->code) | 1;
    return digest;
}

/* ---- a round ---- */

static void begin_round(struct coding *c)
{
    c->phase = CODING_COUNTING;
    c->round++;
    c->cursor = c->searches = c->task_count = c->load_count = c->balance_moves = 0;
    c->work_ns = 0;
    c->now.stats = (struct coding_stats){0};
    memset(c->now.blocked_causes, 0, sizeof c->now.blocked_causes);
    c->now.collection_count = 0;
    c->now.codes_digest = digest_codes(c->deps.raft);
    c->now.wakes = c->wakes;
}

static int compare_tasks(const void *a, const void *b)
{
    const struct coding_task *x = a, *y = b;

    if (x->urgency != y->urgency)
        return x->urgency < y->urgency ? -1 : 1;
    if (x->garbage_share != y->garbage_share)
        return x->garbage_share > y->garbage_share ? -1 : 1;
    return (x->volume_id > y->volume_id) - (x->volume_id < y->volume_id);
}

/* Without a code, only the volumes that the log marks are visited, so a cluster that codes nothing has nothing to count. */
static void count_next(struct coding *c)
{
    const struct fsm_sets *sets = &raft_cluster_fsm(c->deps.raft)->sets;
    const uint32_t *id = id_table_next(c->now.codes_digest != 0 ? &sets->rows : &sets->codings, c->cursor);

    c->cursor = id != NULL ? *id : 0;
    if (id != NULL) {
        coding_count_volume(c, c->cursor);
        return;
    }
    if (c->task_count > 0)
        qsort(c->tasks, c->task_count, sizeof *c->tasks, compare_tasks);
    c->phase = CODING_ACTING;
}

static void drop_unused_notes(struct coding *c)
{
    uint32_t id = 0;

    for (const struct coding_note *note; (note = id_table_next(&c->notes, id)) != NULL;) {
        id = note->volume_id;
        if (note->round != c->round)
            id_table_remove(&c->notes, id);
    }
}

static uint64_t pause_after_round_ms(const struct coding *c)
{
    const struct coding_counts *n = &c->now.stats.all;
    bool is_busy = n->encoding + n->decoding + n->rebuilding_shards + n->moving_shards > 0 || c->now.wakes != c->wakes ||
                   !controller_is_idle(c->deps.controller);
    uint64_t work_ms = c->work_ns / 1000000;

    if (is_busy)
        return BUSY_MS + BUSY_FACTOR * work_ms;
    return IDLE_MS + IDLE_FACTOR * work_ms;
}

static void end_round(struct coding *c)
{
    uint64_t pause_ms = pause_after_round_ms(c);
    struct coding_tally done = c->now;

    coding_count_drains(c);
    shard_balance_end_round(c);
    drop_unused_notes(c);
    c->now = c->last;
    c->last = done;
    c->counted = true;
    c->phase = CODING_IDLE;
    loop_timer_set(&c->timer, pause_ms);
}

static void act_on(struct coding *c, uint32_t volume_id)
{
    const struct repair_stats *repair = &c->deps.repair->repair_stats;
    bool is_locked = repair->locked && planner_lock_covers(c->deps.repair, volume_id);
    struct reporter waits = coding_reporter(c, &c->now.stats.waits, is_locked ? 0 : volume_id);
    struct coded_volume v;

    if (!coded_volume_get(c, volume_id, &v) || v.replicas.set_view.changing || c->deps.self->draining)
        return;
    if (is_locked) {
        if (c->now.stats.waits.count == 0)
            reportf(&waits, "No shard is created or moved while %s holds the lock of `weed shell`.", repair->locked_by);
    } else if (!shard_repair_step(c, &v) && !shard_balance_step(c, &v)) {
        transcode_step(c, &v, &waits);
    }
}

static void act_next(struct coding *c)
{
    if (c->cursor < c->task_count)
        act_on(c, c->tasks[c->cursor++].volume_id);
    else
        end_round(c);
}

/* ---- life ---- */

static void release_epoch(struct coding *c)
{
    free(c->now.collections);
    free(c->last.collections);
    free(c->tasks);
    free(c->loads);
    id_table_release(&c->notes);
    memset((char *)c + offsetof(struct coding, leader_epoch), 0, sizeof *c - offsetof(struct coding, leader_epoch));
}

static uint64_t planning_epoch(const struct repair *r)
{
    return planner_ready(r) ? r->leader_epoch : 0;
}

static void follow_leadership(struct coding *c)
{
    if (c->leader_epoch == planning_epoch(c->deps.repair))
        return;
    release_epoch(c);
    c->leader_epoch = planning_epoch(c->deps.repair);
}

static void verify_tally(const struct coding_tally *t)
{
    for (uint32_t i = 1; i < t->collection_count; i++)
        CHECK(t->collections[i - 1].collection < t->collections[i].collection);
}

static void coding_verify(const struct coding *c)
{
    CHECK(c->leader_epoch != 0 && (c->phase != CODING_IDLE || c->counted));
    CHECK(c->now.collections == NULL || c->now.collections != c->last.collections);
    verify_tally(&c->now);
    verify_tally(&c->last);
    for (uint32_t i = 1; c->phase != CODING_COUNTING && i < c->task_count; i++)
        CHECK(compare_tasks(&c->tasks[i - 1], &c->tasks[i]) < 0);
    for (uint32_t i = 0; i < c->load_count; i++)
        CHECK(c->loads[i].encodes <= c->loads[i].transcodes);
    for (const struct coding_note *n = id_table_next(&c->notes, 0); n != NULL; n = id_table_next(&c->notes, n->volume_id))
        CHECK((c->phase != CODING_IDLE || n->round == c->round) && (!n->has_begun || n->retry_ms != 0));
}

static void on_timer(void *arg)
{
    struct coding *c = arg;
    uint64_t began_ns = clock_mono_ns();

    follow_leadership(c);
    if (c->leader_epoch == 0) {
        loop_timer_set(&c->timer, controller_is_active(c->deps.controller) ? BUSY_MS : IDLE_MS);
        return;
    }
    if (c->phase == CODING_IDLE)
        begin_round(c);
    do {
        if (c->phase == CODING_COUNTING)
            count_next(c);
        else
            act_next(c);
    } while (c->phase != CODING_IDLE && clock_mono_ns() - began_ns < SLICE_NS);
    if (verify_enabled)
        coding_verify(c);
    if (c->phase == CODING_IDLE)
        return;
    c->work_ns += SLICE_NS;
    loop_timer_set(&c->timer, BETWEEN_SLICES_MS);
}

/* A rebuild should start as soon as a server can take the shard. */
static void on_server_live(void *arg)
{
    struct coding *c = arg;
    const struct coding_stats *stats = coding_stats(c);

    if (stats != NULL && stats->all.degraded > 0)
        coding_wake(c);
}

int coding_new(const struct coding_deps *deps, struct coding **out)
{
    struct coding *c = calloc(1, sizeof *c);

    if (c == NULL)
        return DFS_ENOMEM;
    c->deps = *deps;
    loop_timer_init(&c->timer, deps->loop, on_timer, c);
    loop_timer_set(&c->timer, IDLE_MS);
    deps->repair->shards = &shard_balancer;
    deps->repair->coding = c;
    controller_watch_live(deps->controller, on_server_live, c);
    *out = c;
    return 0;
}

void coding_free(struct coding *c)
{
    if (c == NULL)
        return;
    loop_timer_release(&c->timer);
    release_epoch(c);
    free(c);
}

void coding_wake(struct coding *c)
{
    c->wakes++;
    follow_leadership(c);
    if (c->phase == CODING_IDLE)
        loop_timer_set(&c->timer, 0);
}

/* ---- reports ---- */

const struct coding_stats *coding_stats(const struct coding *c)
{
    return c->counted && c->leader_epoch == planning_epoch(c->deps.repair) ? &c->last.stats : NULL;
}

struct coding_counts coding_counts_of(const struct coding *c, uint64_t collection)
{
    const struct coding_tally *t = &c->last;
    uint32_t at = lower_bound_u64(t->collections, sizeof *t->collections, t->collection_count, collection);

    if (coding_stats(c) == NULL || at == t->collection_count || t->collections[at].collection != collection)
        return (struct coding_counts){0};
    return t->collections[at].counts;
}

struct shard_usage coding_shard_usage(const struct coding *c, const struct data_node *n, uint32_t dir)
{
    struct controller *controller = c->deps.controller;
    struct shard_usage sum = {0};

    for (uint32_t i = 0; n != NULL && n->up && controller_is_active(controller) && i < n->uuid_count; i++) {
        uint32_t location = dir == DIR_NONE || i == dir ? controller_location(controller, n, i) : 0;
        struct shard_usage usage = location != 0 ? shard_sets_usage(controller, location) : (struct shard_usage){0};

        sum.shards += usage.shards;
        sum.bytes += usage.bytes;
    }
    return sum;
}

bool coding_is_up_to_date(const struct coding *c)
{
    return coding_stats(c) != NULL && c->last.wakes == c->wakes && c->last.codes_digest == digest_codes(c->deps.raft);
}

/* ---- requests ---- */

static int check_request(struct coding *c, const struct coded_volume *v, char why[CODING_WHY_MAX])
{
    const struct topo_volume *volume = v->replicas.set_view.volume;
    char missing[CODING_WHY_MAX - 100];

    if (v->largest == NULL) {
        snprintf(why, CODING_WHY_MAX, "volume %u has no replica that is online", v->id);
        return DFS_EUNAVAILABLE;
    }
    if (!coded_volume_wants_code(v)) {
        snprintf(why, CODING_WHY_MAX, "collection '%s' of volume %u has no code: set one with `dfs ec policy`",
                 volume->layout->collection, v->id);
        return DFS_EINVAL;
    }
    if (volume->version != NEEDLE_V3) {
        snprintf(why, CODING_WHY_MAX, "volume %u has format version %u, and only version 3 can be encoded", v->id, volume->version);
        return DFS_EINVAL;
    }
    struct shard_placement p = shard_placement_for_encode(c, v);

    if (shard_placement_complete(c, &p) || shard_room_is_borrowed(c, &p))
        return 0;
    shard_placement_explain(c, &p, missing, sizeof missing);
    snprintf(why, CODING_WHY_MAX, "volume %u cannot be encoded now: %s", v->id, missing);
    return DFS_ENOSPC;
}

int coding_request_encode(struct coding *c, uint32_t volume_id, char why[CODING_WHY_MAX])
{
    struct coded_volume v;
    struct coding_note *note;
    int rc;

    coding_wake(c);
    if (!coded_volume_get(c, volume_id, &v)) {
        snprintf(why, CODING_WHY_MAX, "there is no volume %u", volume_id);
        return DFS_ENOTFOUND;
    }
    rc = check_request(c, &v, why);
    if (rc != 0)
        return rc;
    note = coding_note(c, volume_id);
    if (note == NULL) {
        snprintf(why, CODING_WHY_MAX, "out of memory");
        return DFS_ENOMEM;
    }
    note->is_requested = true;
    note->is_repeated = note->has_begun;
    note->retry_ms = note->has_begun ? note->retry_ms : 0;
    return 0;
}
