/* Sorts the snapshots into a series for each scope, and reviews one series at a time. */
#include "gateway/journal/plan_review.h"

#include <stdlib.h>

#include "gateway/journal/pin_scope.h"
#include "needle/err.h"
#include "needle/order.h"

struct snapshot {
    uint64_t scope; /* first: the key */
    const struct journal_pin *pin;
    uint64_t time_s; /* 0: no plan has taken it */
    bool is_kept;
    bool was_kept, is_lost; /* under the stored plan, and through its change */
};

/* The snapshots that a plan has taken of one scope, from the oldest state to the newest, whatever their dates say. */
struct series {
    const struct snapshot_plan *plan;
    const struct plan_scope *scope; /* NULL if it has been deleted permanently */
    uint64_t id;
    struct snapshot *v;
    uint32_t count, others; /* the latter are the scope's other snapshots */
};

struct reviewer {
    struct plan_review *review;
    struct snapshot *all;
    uint32_t count;
    int64_t room;      /* for further snapshots */
    int64_t each_room; /* for the series of the plan for each subvolume */
    bool has_period[PLAN_PERIODS];
    bool is_missing, has_requests;
    uint64_t surplus_wait_s; /* until the expiry time releases a snapshot that a newer one has displaced; 0: it holds none */
};

/* ---- one series ---- */

static bool is_same_period(enum plan_period p, uint64_t a_s, uint64_t b_s)
{
    return plan_period_number(p, a_s) == plan_period_number(p, b_s);
}

/* Keeps the first snapshot in each of the newest periods that have any, and in each period that may still be among the newest of
 * the calendar.  A date in the future counts as that of the next later snapshot, or else as the present. */
static void keep_for_period(struct reviewer *r, const struct series *s, enum plan_period p)
{
    const struct plan_review *in = r->review;
    uint32_t keep = s->plan->keep[p], rank = s->scope != NULL ? 0 : keep;
    uint64_t certain_s = in->certain_s(in->arg, plan_span_s(p, keep));
    uint64_t time_s = in->now_s;

    for (uint32_t i = s->count; i-- > 0;) {
        struct snapshot *x = &s->v[i];

        if (x->time_s <= in->now_s)
            time_s = x->time_s;
        if (i > 0 && is_same_period(p, x->time_s, x[-1].time_s))
            continue;
        if (rank++ < keep) {
            x->is_kept = true;
            continue;
        }
        uint64_t end_s = plan_period_start_s(p, plan_period_number(p, time_s) + keep);

        if (end_s <= certain_s)
            continue;
        x->is_kept = true;
        if (r->surplus_wait_s == 0 || end_s - certain_s < r->surplus_wait_s)
            r->surplus_wait_s = end_s - certain_s;
    }
}

static bool gives_up(const struct series *s)
{
    return s->plan->drops_when_full && s->scope != NULL && s->scope->lacks_space;
}

static void request(struct reviewer *r, const struct journal_request *what, bool is_early)
{
    r->has_requests = true;
    r->review->request(r->review->arg, what, is_early);
}

static void remove_surplus(struct reviewer *r, const struct series *s)
{
    uint32_t drops_left = gives_up(s) ? r->review->drop_count : 0;

    for (enum plan_period p = 0; p < PLAN_PERIODS; p++)
        if (s->plan->keep[p] != 0)
            keep_for_period(r, s, p);
    for (uint32_t i = 0; i < s->count; i++) {
        const struct snapshot *x = &s->v[i];
        bool is_kept = x->is_kept || (i == s->count - 1 && s->scope != NULL);

        if ((is_kept && drops_left == 0) || plan_table_use_hours(&r->review->root->plans, x->pin->tag) != 0)
            continue;
        struct journal_request unpin = {.kind = JOURNAL_REQUEST_UNPIN, .value = x->pin->tag};

        memcpy(unpin.name, x->pin->name, sizeof unpin.name);
        drops_left -= is_kept;
        request(r, &unpin, is_kept);
    }
}

static bool is_due(const struct series *s, uint64_t now_s)
{
    for (enum plan_period p = 0; p < PLAN_PERIODS; p++)
        if (s->plan->keep[p] != 0 && (s->count == 0 || !is_same_period(p, s->v[s->count - 1].time_s, now_s)))
            return true;
    return false;
}

/* The older subvolumes come first, so that new ones never take the room in which those rotate. */
static bool has_share(struct reviewer *r, const struct series *s)
{
    if (s->plan->scope != PLAN_EACH_SCOPE)
        return true;
    r->each_room -= plan_need(s->plan);
    return r->each_room >= 0;
}

static void take_if_due(struct reviewer *r, const struct series *s)
{
    struct plan_review *in = r->review;
    bool is_scope_full = s->id != 0 && s->count + s->others >= plan_limit(in->root->kind, true);
    bool fits = has_share(r, s) && r->room > 0 && !is_scope_full;

    for (enum plan_period p = 0; p < PLAN_PERIODS; p++)
        r->has_period[p] |= s->plan->keep[p] != 0;
    if (!is_due(s, in->now_s))
        return;
    r->is_missing = true;
    if (!fits) {
        in->summary.obstacle = PLAN_AT_LIMIT;
    } else if (gives_up(s) && s->count == 0) {
        in->summary.obstacle = PLAN_LACKS_SPACE;
    } else {
        struct journal_request pin = plan_snapshot_request(s->id, in->now_s);

        r->room--;
        request(r, &pin, false);
    }
}

/* ---- all series ---- */

/* Within a scope, a plan's snapshots come first, in the order of the pins. */
static int order_snapshots(const void *a, const void *b)
{
    const struct snapshot *x = a, *y = b;

    if (x->scope != y->scope)
        return order_by_u64(&x->scope, &y->scope);
    if ((x->time_s == 0) != (y->time_s == 0))
        return x->time_s == 0 ? 1 : -1;
    return (x->pin > y->pin) - (x->pin < y->pin);
}

static const struct plan_scope *find_scope(const struct plan_review *in, uint64_t id)
{
    uint32_t at = lower_bound_u64(in->scopes, sizeof *in->scopes, in->scope_count, id);

    return at < in->scope_count && in->scopes[at].id == id ? &in->scopes[at] : NULL;
}

static struct series series_of(const struct reviewer *r, uint64_t id)
{
    uint32_t at = lower_bound_u64(r->all, sizeof *r->all, r->count, id);
    struct series s = {
        .plan = plan_table_plan_of(&r->review->root->plans, id), .scope = find_scope(r->review, id), .id = id, .v = r->all + at};

    for (; at < r->count && r->all[at].scope == id; at++) {
        if (r->all[at].time_s != 0 && s.plan != NULL)
            s.count++;
        else
            s.others++;
    }
    return s;
}

static bool is_running(const struct series *s)
{
    return s->plan != NULL && s->scope != NULL && !s->scope->is_paused;
}

static void collect(struct reviewer *r)
{
    const struct journal_root *root = r->review->root;

    for (uint32_t i = 0; i < root->pins.count; i++) {
        const struct journal_pin *pin = &root->pins.v[i];

        if (pin_is_plain_snapshot(pin->name))
            r->all[r->count++] =
                (struct snapshot){.scope = pin_scope(pin->name), .pin = pin, .time_s = plan_snapshot_time_s(pin->name, pin->tag)};
    }
    qsort(r->all, r->count, sizeof *r->all, order_snapshots);
}

static void measure_room(struct reviewer *r)
{
    const struct plan_review *in = r->review;

    r->room = (int64_t)plan_limit(in->root->kind, false) - r->count;
    r->each_room = r->room;
    for (uint32_t i = 0; i < in->scope_count; i++) {
        struct series s = series_of(r, in->scopes[i].id);

        if (is_running(&s))
            r->each_room += (int64_t)s.count - (s.plan->scope != PLAN_EACH_SCOPE ? plan_need(s.plan) : 0);
    }
    if (in->root->pins.count == JOURNAL_PINS_MAX ||
        (in->root->kind == JOURNAL_KIND_FS && journal_pins_limit(&in->root->pins, JOURNAL_KIND_FS, "snapshot") != NULL))
        r->room = 0;
}

static void find_ended_scope(struct reviewer *r)
{
    const struct plan_table *plans = &r->review->root->plans;

    for (const struct snapshot_plan *plan = plans->v; plan < plans->v + plans->summary.count; plan++) {
        struct series s = series_of(r, plan->scope);

        if (s.id != 0 && s.id != PLAN_EACH_SCOPE && s.scope == NULL && s.count == 0)
            r->review->ended_scope = s.id;
    }
}

static void narrow_to_period(struct plan_summary *s, enum plan_period p, uint64_t now_s)
{
    uint64_t number = plan_period_number(p, now_s);

    s->from_s = max_u64(s->from_s, plan_period_start_s(p, number));
    s->review_s = min_u64(s->review_s, plan_period_start_s(p, number + 1));
}

static void summarize(const struct reviewer *r)
{
    const struct plan_review *in = r->review;
    const struct plan_table *stored = &in->root->plans;
    struct plan_summary *s = &r->review->summary;

    s->from_s = 0;
    s->review_s = UINT64_MAX;
    for (enum plan_period p = 0; p < PLAN_PERIODS; p++)
        if (r->has_period[p])
            narrow_to_period(s, p, in->now_s);
    if (r->is_missing)
        s->due_s = stored->summary.due_s != 0 ? min_u64(stored->summary.due_s, in->now_s) : in->now_s;
    else
        s->due_s = s->review_s != UINT64_MAX ? s->review_s : 0;
    if (s->due_s == 0 || r->is_missing || r->surplus_wait_s != 0 || stored->use_count != 0)
        narrow_to_period(s, PLAN_HOUR, in->now_s);
    if (r->surplus_wait_s != 0) /* the expiry time of a gateway is always a moment behind */
        s->review_s = min_u64(s->review_s, in->now_s + r->surplus_wait_s);
    if (r->has_requests)
        s->from_s = s->review_s = 0;
}

int plan_review_run(struct plan_review *in)
{
    struct reviewer r = {.review = in, .all = calloc(in->root->pins.count + 1, sizeof *r.all)};

    if (r.all == NULL)
        return DFS_ENOMEM;
    in->summary = in->root->plans.summary;
    in->summary.obstacle = PLAN_UNHINDERED;
    in->ended_scope = 0;
    collect(&r);
    measure_room(&r);
    for (uint32_t at = 0; at < r.count;) {
        struct series s = series_of(&r, r.all[at].scope);

        if (s.count != 0)
            remove_surplus(&r, &s);
        at += s.count + s.others;
    }
    for (uint32_t i = 0; i < in->scope_count; i++) {
        struct series s = series_of(&r, in->scopes[i].id);

        if (is_running(&s))
            take_if_due(&r, &s);
    }
    find_ended_scope(&r);
    summarize(&r);
    free(r.all);
    return 0;
}

/* ---- what a change of a plan removes ---- */

static uint64_t given_time_s(void *arg, uint64_t)
{
    return *(const uint64_t *)arg;
}

/* Sets `is_kept` as it will be once the plan has taken any snapshot that is due.  The series has room for that one. */
static void judge(struct series s, const struct snapshot_plan *plan, uint64_t now_s)
{
    uint64_t certain_s = s.scope != NULL ? UINT32_MAX : now_s;
    struct plan_review in = {.now_s = now_s, .certain_s = given_time_s, .arg = &certain_s};
    struct reviewer r = {.review = &in};
    struct snapshot next = s.v[s.count];
    uint32_t end = s.count;

    s.plan = plan;
    if (plan != NULL && s.scope != NULL && is_due(&s, now_s))
        s.v[s.count++] = (struct snapshot){.time_s = now_s};
    for (uint32_t i = 0; i < s.count; i++)
        s.v[i].is_kept = plan == NULL || (i == s.count - 1 && s.scope != NULL);
    for (enum plan_period p = 0; plan != NULL && p < PLAN_PERIODS; p++)
        if (plan->keep[p] != 0)
            keep_for_period(&r, &s, p);
    s.v[end] = next;
}

static void mark_losses(struct series s, const struct snapshot_plan *next, uint64_t now_s)
{
    bool begins_to_drop = next->drops_when_full && (s.plan == NULL || !s.plan->drops_when_full);

    if (s.count != 0) /* the caller's clock may be behind the holder's */
        now_s = max_u64(now_s, s.v[s.count - 1].time_s);
    judge(s, s.plan, now_s);
    for (uint32_t i = 0; i < s.count; i++)
        s.v[i].was_kept = s.v[i].is_kept;
    judge(s, next, now_s);
    for (uint32_t i = 0; i < s.count; i++)
        s.v[i].is_lost |= s.v[i].was_kept && (!s.v[i].is_kept || begins_to_drop);
}

/* The plan that a scope gets through the change, or NULL if it keeps the same, or has none afterwards. */
static const struct snapshot_plan *next_plan(const struct plan_table *stored, const struct snapshot_plan *plan, uint64_t scope)
{
    if (plan->scope == scope && plan_need(plan) == 0)
        return scope != 0 ? plan_table_find(stored, PLAN_EACH_SCOPE) : NULL;
    bool follows_each = plan->scope == PLAN_EACH_SCOPE && scope != 0 && plan_table_find(stored, scope) == NULL;

    return (plan->scope == scope || follows_each) && plan_need(plan) != 0 ? plan : NULL;
}

/* The root does not show whether a subvolume has been purged, in which case only the calendar keeps its snapshots. */
int plan_review_find_losses(const struct journal_root *root, const struct snapshot_plan *plan, uint64_t now_s,
                            struct text_buffer *names)
{
    struct plan_review in = {.root = root};
    struct reviewer r = {.review = &in, .all = calloc(root->pins.count + 1, sizeof *r.all)};

    if (r.all == NULL)
        return DFS_ENOMEM;
    collect(&r);
    for (uint32_t at = 0; at < r.count;) {
        struct series s = series_of(&r, r.all[at].scope);
        const struct snapshot_plan *next = next_plan(&root->plans, plan, s.id);

        at += s.count + s.others;
        if (next == NULL)
            continue;
        while (s.v + s.count < r.all + at && s.v[s.count].time_s != 0) /* an ended plan has left them */
            s.count++;
        if (plan->scope == PLAN_EACH_SCOPE)
            mark_losses(s, next, now_s);
        s.scope = &(struct plan_scope){.id = s.id};
        mark_losses(s, next, now_s);
    }
    for (uint32_t i = 0; i < r.count; i++)
        if (r.all[i].is_lost)
            text_printf(names, "%s%s", names->len != 0 ? ", " : "", r.all[i].pin->name);
    free(r.all);
    return names->failed ? DFS_ENOMEM : 0;
}
