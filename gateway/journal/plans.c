/* Runs the reviews of a holder's snapshot plans, and passes their decisions to its queue of requests about pins. */
#include "gateway/journal/plans.h"

#include <stdlib.h>

#include "gateway/journal/space.h"
#include "gateway/journal/state.h"
#include "needle/err.h"
#include "net/clock/cluster_clock.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"

/* A commit compares each new pin with all others, so a review adds few, and leaves the loop to other work until the next. */
#define PINS_PER_REVIEW   32u
#define UNPINS_PER_REVIEW 128u
#define REVIEW_PAUSE_MS   100u
#define SCOPES_MS         60000u /* for which a list of the subvolumes is used */

/* ---- requests of tools ---- */

static void change(struct journal *j, int rc)
{
    if (!journal_allocated(j, rc))
        return;
    j->commit.is_wanted = true;
    journal_wake(j);
}

/* A list that was begun earlier may lack a new subvolume. */
static void forget_scopes(struct plans *p)
{
    free(p->scopes);
    p->scopes = NULL;
    p->wants_scopes = false;
}

static void mark(struct journal *j, const struct journal_pin *pin)
{
    change(j, plan_table_mark(&j->root.plans, pin->tag));
}

/* A root without plans has no marks, so a first plan gives the readers of an earlier plan's snapshots time to set theirs. */
static void set_plan(struct journal *j, const struct snapshot_plan *plan)
{
    const struct journal_pins *pins = &j->root.pins;
    bool is_first = j->root.plans.summary.count == 0;

    forget_scopes(&j->plans);
    j->plans.has_reviewed = false;
    change(j, plan_table_set(&j->root.plans, plan, clock_wall_s()));
    for (uint32_t i = 0; is_first && i < pins->count; i++)
        if (plan_snapshot_time_s(pins->v[i].name, pins->v[i].tag) != 0)
            mark(j, &pins->v[i]);
}

static bool is_valid_scope(enum journal_kind kind, uint64_t scope)
{
    return kind == JOURNAL_KIND_FS ? scope <= PLAN_EACH_SCOPE : kind == JOURNAL_KIND_DISK && scope == 0;
}

void plans_request(struct journal *j, const struct journal_request *request)
{
    struct snapshot_plan plan = {.scope = request->value};
    char why[PLAN_WHY_MAX];

    if (j->root.is_removed)
        return;
    if (request->kind == JOURNAL_REQUEST_USE) {
        if (plan_snapshot_needs_mark(&j->root, request->name))
            mark(j, journal_pins_find(&j->root.pins, request->name));
        return;
    }
    if (is_valid_scope(j->root.kind, plan.scope) && plan_parse(request->name, &plan) && plan_fits(&j->root, &plan, 0, why) &&
        strcmp(plan_format(&plan).text, plan_format(plan_table_find(&j->root.plans, plan.scope)).text) != 0)
        set_plan(j, &plan);
}

/* ---- space ---- */

/* The room may be back as soon as a missing volume server is.  Snapshots that keep nothing would free nothing. */
void journal_plans_note_space(struct journal *j, bool is_short)
{
    struct plans *p = &j->plans;

    if (!is_short || j->space.reported.expects_servers || !j->root.plans.summary.drops_when_full) {
        p->drop_ms = 0;
    } else if (p->drop_ms == 0) {
        p->drop_ms = journal_now_ms(j) + PLAN_SHORTAGE_MS;
        p->drop_count = 1;
        forget_scopes(p);
    }
}

static bool disk_lacks_space(const struct journal *j)
{
    return journal_room_bytes(j) < journal_margin_bytes(j);
}

void journal_plans_assume_shortage(struct journal *j)
{
    journal_plans_note_space(j, disk_lacks_space(j));
    if (j->plans.drop_ms != 0)
        j->plans.drop_ms = journal_now_ms(j);
}

static bool is_drop_due(const struct journal *j)
{
    return j->plans.drop_ms != 0 && journal_now_ms(j) >= j->plans.drop_ms;
}

static bool keeps_space(struct journal *j)
{
    struct journal_usage usage = report_usage(j);

    return journal_kept_bytes(j->root.kind, &usage) >= PLAN_KEPT_BYTES_MIN;
}

/* Freed space shows only after a while.  As long as it stays short, each turn gives up twice as many as the last. */
static uint32_t begin_drop(struct journal *j)
{
    struct plans *p = &j->plans;
    uint32_t count = p->drop_count;

    if (!is_drop_due(j))
        return 0;
    p->drop_ms = journal_now_ms(j) + PIN_BUDGET_LAG_MS;
    if (!keeps_space(j))
        return 0;
    p->drop_count = (uint32_t)min_u64(2ull * count, UNPINS_PER_REVIEW);
    return count;
}

/* ---- the scopes ---- */

uint64_t journal_plans_wanted_survey(const struct journal *j)
{
    return j->plans.wants_scopes ? j->plans.survey : 0;
}

void journal_plans_set_scopes(struct journal *j, uint64_t survey, struct plan_scope **scopes, uint32_t count)
{
    struct plans *p = &j->plans;

    if (p->wants_scopes && survey == p->survey) {
        forget_scopes(p);
        p->scopes = *scopes;
        p->scope_count = count;
        p->scopes_until_ms = journal_now_ms(j) + SCOPES_MS;
        journal_wake(j);
    } else {
        free(*scopes);
    }
    *scopes = NULL;
}

static bool has_scopes(struct journal *j)
{
    struct plans *p = &j->plans;

    if (p->scopes != NULL && journal_now_ms(j) >= p->scopes_until_ms)
        forget_scopes(p);
    if (p->scopes == NULL && !p->wants_scopes) {
        p->wants_scopes = true;
        p->survey++;
    }
    return p->scopes != NULL;
}

/* ---- reviews ---- */

static uint64_t certain_s(void *, uint64_t span_s)
{
    return cluster_clock_expiry_for_ns(min_u64(span_s, UINT32_MAX) * NS_PER_S) / NS_PER_S;
}

/* A pin that the user declines for now does not count, so that it keeps no other waiting. */
static void on_request(void *arg, const struct journal_request *request, bool is_early)
{
    struct journal *j = arg;
    uint32_t *left = request->kind == JOURNAL_REQUEST_PIN ? &j->plans.pins_left : &j->plans.unpins_left;
    uint32_t queued = j->pin_requests.count;

    if (*left == 0)
        return;
    if (is_early)
        log_warning("journal '%s': its plan gives up the snapshot '%s', because space is short", j->root.name, request->name);
    pins_request(j, request);
    *left -= j->pin_requests.count > queued;
}

static bool has_pins_under_way(const struct journal *j)
{
    return j->pin_requests.count != 0 || j->commit.has_pins;
}

static bool is_same_summary(const struct plan_summary *a, const struct plan_summary *b)
{
    return a->obstacle == b->obstacle && a->due_s == b->due_s && a->from_s == b->from_s && a->review_s == b->review_s;
}

static void review(struct journal *j, uint64_t now_s)
{
    struct plans *p = &j->plans;
    struct plan_table *table = &j->root.plans;
    struct plan_scope disk = {.lacks_space = p->drop_ms != 0};
    bool is_disk = j->root.kind == JOURNAL_KIND_DISK, has_aged = plan_table_age(table, now_s);
    struct plan_review r = {.root = &j->root,
                            .scopes = is_disk ? &disk : p->scopes,
                            .scope_count = is_disk ? 1 : p->scope_count,
                            .now_s = now_s,
                            .certain_s = certain_s,
                            .drop_count = begin_drop(j),
                            .request = on_request,
                            .arg = j};

    p->pins_left = has_pins_under_way(j) ? 0 : PINS_PER_REVIEW;
    p->unpins_left = UNPINS_PER_REVIEW;
    p->next_review_ms = journal_now_ms(j) + REVIEW_PAUSE_MS;
    p->has_reviewed = true;
    if (!journal_allocated(j, plan_review_run(&r)))
        return;
    if (has_aged || !is_same_summary(&r.summary, &table->summary))
        change(j, 0);
    table->summary = r.summary;
    if (r.summary.review_s != 0)
        forget_scopes(p);
    if (r.ended_scope != 0)
        set_plan(j, &(struct snapshot_plan){.scope = r.ended_scope});
}

static bool runs_plans(const struct journal *j)
{
    return j->root.plans.summary.count != 0 && j->client->runs_plans && journal_has_user(j) && j->phase == PHASE_SERVING &&
           j->goal == GOAL_SERVE && !j->root.is_removed && j->rollback.request == NULL;
}

/* Every hour has a review, which finds new subvolumes and ages the marks. */
static bool is_review_due(const struct journal *j, uint64_t now_s)
{
    const struct plan_table *table = &j->root.plans;
    bool has_room_again = table->summary.obstacle == PLAN_LACKS_SPACE && j->plans.drop_ms == 0;

    return !j->plans.has_reviewed || plan_summary_needs_review(&table->summary, now_s) || has_room_again ||
           table->aged_hour != plan_period_number(PLAN_HOUR, now_s);
}

bool journal_plans_are_busy(const struct journal *j)
{
    return runs_plans(j) && (is_review_due(j, clock_wall_s()) || is_drop_due(j) || has_pins_under_way(j));
}

/* A new pin may wait for a checkpoint that needs space, so snapshots are given up also meanwhile. */
void plans_step(struct journal *j)
{
    if (!runs_plans(j))
        return;
    uint64_t now_s = clock_wall_s();

    if (j->root.kind == JOURNAL_KIND_DISK)
        journal_plans_note_space(j, disk_lacks_space(j));
    if (!is_drop_due(j) && (has_pins_under_way(j) || !is_review_due(j, now_s)))
        return;
    if (journal_time_has_come(j, j->plans.next_review_ms) && (j->root.kind == JOURNAL_KIND_DISK || has_scopes(j)))
        review(j, now_s);
}
