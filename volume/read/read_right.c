/* From a view, and the answers of sisters, to a verdict: see read_right.h. */
#include "volume/read/read_right.h"

#include "needle/check.h"
#include "needle/err.h"
#include "volume/engine/mistakes.h"
#include "volume/sets/sets_read.h"

#define POLLS_MAX 3u
#define NEWER_SET_MS 1000u

static void decide(struct read_right *x);

static bool answers(const struct set_view *v, uint32_t confirmed)
{
    if (v->role == SET_LOOSE && v->count == 0)
        return true;
    return (v->role == SET_LOOSE || (v->role == SET_FULL && v->checked)) && (v->leased || v->generation == confirmed);
}

bool read_right_at_once(struct sets *sets, uint32_t volume_id)
{
    struct set_view v;
    sets_view(sets, volume_id, &v);
    return answers(&v, 0) || mistake_for_tests == MISTAKE_RETURNED_COPY_SERVES;
}

bool read_right_lasts(struct sets *sets, uint32_t volume_id)
{
    struct set_view v;
    sets_view(sets, volume_id, &v);
    return (v.role != SET_FILLING && v.role != SET_UNKNOWN) || mistake_for_tests == MISTAKE_RETURNED_COPY_SERVES;
}

static void on_waited(struct set_wait *w, int rc)
{
    (void)rc; /* the view tells */
    decide(CONTAINER_OF(w, struct read_right, wait));
}

static void on_polled(struct set_wait *w, int rc)
{
    struct read_right *x = CONTAINER_OF(w, struct read_right, wait);
    if (rc == 0)
        x->confirmed = w->generation;
    if (rc != DFS_ESTALE) {
        decide(x);
        return;
    }
    w->generation++;
    w->deadline_ms = NEWER_SET_MS;
    w->done = on_waited;
    sets_await(x->sets, w);
}

/* Also before a read is relayed: that brings the newest set, and shows who is silent. */
static void poll_sisters(struct read_right *x, uint32_t generation)
{
    x->polls++;
    x->asked = x->wait.generation = generation;
    x->wait.done = on_polled;
    sets_confirm(x->sets, &x->wait);
}

static void let_settle(struct read_right *x)
{
    x->settled = true;
    x->wait.generation = 0;
    x->wait.done = on_waited;
    sets_await_settled(x->sets, &x->wait);
}

/* Where no other server can help.  A set of one may come from a backup, which only the leader can tell. */
static bool should_settle(const struct read_right *x, const struct set_view *v)
{
    bool is_on_its_own = v->role == SET_FULL && (v->count == 0 || (x->relayed && !v->checked));
    return !x->settled && (v->role == SET_UNKNOWN || v->role == SET_LOOSE || is_on_its_own);
}

static void decide(struct read_right *x)
{
    struct set_view v;
    if (!loop_is_current(x->wait.loop)) { /* the server has stopped */
        x->done(x->arg, COPY_REFUSES);
        return;
    }
    sets_view(x->sets, x->wait.volume_id, &v);
    if (answers(&v, x->confirmed))
        x->done(x->arg, COPY_ANSWERS);
    else if (should_settle(x, &v))
        let_settle(x);
    else if (v.generation != x->asked && x->polls < POLLS_MAX)
        poll_sisters(x, v.generation);
    else if (v.role == SET_LOOSE) /* a foreign sister would answer whether or not it is still a member */
        x->done(x->arg, COPY_ANSWERS_STALE);
    else if (x->relayed)
        x->done(x->arg, v.role == SET_FULL || v.role == SET_UNKNOWN ? COPY_ANSWERS_STALE : COPY_REFUSES);
    else
        x->done(x->arg, COPY_RELAYS);
}

void read_right_ask(struct read_right *x, struct loop *loop, uint32_t volume_id)
{
    struct set_view v;
    x->wait.loop = loop;
    x->wait.volume_id = volume_id;
    sets_view(x->sets, volume_id, &v);
    if (should_settle(x, &v))
        let_settle(x);
    else
        poll_sisters(x, v.generation);
}
