/* Keeps the two sorted arrays, and compares plans with the limits. */
#include "gateway/journal/plan_table.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "gateway/journal/pin_scope.h"
#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"

/* ---- plans ---- */

static uint32_t position_of(const struct plan_table *t, uint64_t scope)
{
    return lower_bound_u64(t->v, sizeof *t->v, t->summary.count, scope);
}

const struct snapshot_plan *plan_table_find(const struct plan_table *t, uint64_t scope)
{
    uint32_t at = position_of(t, scope);

    return at < t->summary.count && t->v[at].scope == scope ? &t->v[at] : NULL;
}

const struct snapshot_plan *plan_table_plan_of(const struct plan_table *t, uint64_t scope)
{
    const struct snapshot_plan *own = plan_table_find(t, scope);

    return own != NULL || scope == 0 ? own : plan_table_find(t, PLAN_EACH_SCOPE);
}

void plan_table_summarize(struct plan_table *t)
{
    struct plan_summary *s = &t->summary;

    s->drops_when_full = false;
    for (uint32_t i = 0; i < s->count; i++)
        s->drops_when_full |= t->v[i].drops_when_full;
    memcpy(s->first, plan_format(s->count != 0 ? t->v : NULL).text, sizeof s->first);
}

int plan_table_set(struct plan_table *t, const struct snapshot_plan *plan, uint64_t now_s)
{
    struct plan_summary *s = &t->summary;
    struct snapshot_plan *v = reallocarray(t->v, s->count + 1, sizeof *v);

    if (v == NULL)
        return DFS_ENOMEM;
    t->v = v;
    uint32_t at = position_of(t, plan->scope);

    if (plan_table_find(t, plan->scope) != NULL)
        ARRAY_REMOVE(t->v, s->count, at);
    if (plan_need(plan) != 0)
        ARRAY_INSERT(t->v, s->count, at, *plan);
    if (plan_summary_overdue_s(s, now_s) == 0)
        s->due_s = now_s;
    s->from_s = s->review_s = 0;
    plan_table_summarize(t);
    if (s->count == 0)
        plan_table_release(t);
    return 0;
}

void plan_table_release(struct plan_table *t)
{
    free(t->v);
    free(t->uses);
    *t = (struct plan_table){0};
}

/* ---- limits ---- */

uint32_t plan_limit(enum journal_kind kind, bool is_subvolume)
{
    uint32_t limit = kind == JOURNAL_KIND_FS ? FS_USER_PINS_MAX : JOURNAL_PINS_MAX;

    return (is_subvolume ? SCOPE_SNAPSHOTS_MAX : limit) * 9 / 10;
}

/* How many snapshots the plans need with this one in place of the stored one. */
static uint64_t total_need(const struct plan_table *t, const struct snapshot_plan *plan, uint64_t subvolumes)
{
    uint64_t need = 0, each_need = 0, own_plans = 0;

    for (uint32_t i = 0; i <= t->summary.count; i++) {
        const struct snapshot_plan *p = i < t->summary.count ? &t->v[i] : plan;

        if (p != plan && p->scope == plan->scope)
            continue;
        if (p->scope == PLAN_EACH_SCOPE) {
            each_need = plan_need(p);
        } else {
            need += plan_need(p);
            own_plans += p->scope != 0;
        }
    }
    return need + each_need * (subvolumes - min_u64(subvolumes, own_plans));
}

static bool takes_scope(const struct snapshot_plan *plan, uint64_t scope)
{
    return plan->scope == scope || (plan->scope == PLAN_EACH_SCOPE && scope != 0);
}

bool plan_fits(const struct journal_root *root, const struct snapshot_plan *plan, uint64_t subvolumes, char why[PLAN_WHY_MAX])
{
    uint64_t others = 0, others_of_scope = 0;

    if (plan_need(plan) <= plan_need(plan_table_find(&root->plans, plan->scope)))
        return true;
    for (const struct journal_pin *pin = root->pins.v; pin < root->pins.v + root->pins.count; pin++) {
        uint64_t scope = pin_scope(pin->name);
        bool is_planned = takes_scope(plan, scope) || plan_table_plan_of(&root->plans, scope) != NULL;

        if (!pin_is_plain_snapshot(pin->name) || (is_planned && plan_snapshot_time_s(pin->name, pin->tag) != 0))
            continue;
        others++;
        others_of_scope += scope == plan->scope;
    }
    bool is_subvolume = plan->scope != 0 && plan_need(plan) + others_of_scope > plan_limit(root->kind, true);
    uint64_t need = is_subvolume ? plan_need(plan) + others_of_scope : total_need(&root->plans, plan, subvolumes) + others;
    const char *whole = root->kind == JOURNAL_KIND_FS ? "file system" : "disk";

    snprintf(why, PLAN_WHY_MAX,
             "the %s would have up to %" PRIu64 " snapshots, counting one for each plan to rotate, and plans may bring it to %u",
             is_subvolume ? "subvolume" : whole, need, plan_limit(root->kind, is_subvolume));
    return need <= plan_limit(root->kind, is_subvolume);
}

/* ---- marks ---- */

static uint32_t use_position(const struct plan_table *t, uint64_t tag)
{
    return lower_bound_u64(t->uses, sizeof *t->uses, t->use_count, tag);
}

uint32_t plan_table_use_hours(const struct plan_table *t, uint64_t tag)
{
    uint32_t at = use_position(t, tag);

    return at < t->use_count && t->uses[at].tag == tag ? t->uses[at].hours_left : 0;
}

/* A journal has no more pins than that, so the further marks would be those of removed snapshots. */
bool plan_snapshot_needs_mark(const struct journal_root *root, const char *name)
{
    const struct journal_pin *pin = root->plans.summary.count != 0 ? journal_pins_find(&root->pins, name) : NULL;

    if (pin == NULL || root->is_removed || plan_snapshot_time_s(pin->name, pin->tag) == 0)
        return false;
    uint32_t hours = plan_table_use_hours(&root->plans, pin->tag);

    return hours < PLAN_USE_HOURS && (hours != 0 || root->plans.use_count < JOURNAL_PINS_MAX);
}

int plan_table_mark(struct plan_table *t, uint64_t tag)
{
    struct plan_use *uses = reallocarray(t->uses, t->use_count + 1, sizeof *uses);

    if (uses == NULL)
        return DFS_ENOMEM;
    t->uses = uses;
    uint32_t at = use_position(t, tag);

    if (plan_table_use_hours(t, tag) == 0)
        ARRAY_INSERT(t->uses, t->use_count, at, (struct plan_use){.tag = tag});
    t->uses[at].hours_left = PLAN_USE_HOURS;
    return 0;
}

bool plan_table_age(struct plan_table *t, uint64_t now_s)
{
    uint64_t hour = plan_period_number(PLAN_HOUR, now_s);
    uint32_t count = t->use_count;

    if (hour == t->aged_hour)
        return false;
    t->aged_hour = hour;
    t->use_count = 0;
    for (uint32_t i = 0; i < count; i++)
        if (--t->uses[i].hours_left != 0)
            t->uses[t->use_count++] = t->uses[i];
    return count != 0;
}
