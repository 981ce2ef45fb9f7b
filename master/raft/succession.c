/* Decides when a leader hands over, and to which master. */
#include "master/raft/succession.h"

#include <stddef.h>

/* The successors are checked this long before a transfer is due, and again at this interval while none passes. */
#define CHECK_AHEAD_MS       1000u
#define CHECK_AGAIN_MS       10000u
#define FAULT_DOUBLINGS_MAX  8u
#define HELPED_DOUBLINGS_MAX 3u
#define SITE_DOUBLINGS_MAX   6u
/* Transfers to the preferred site are forgotten after twice their longest wait. */
#define SITE_FORGET_MS       ((uint64_t)2 * SUCCESSION_SITE_WAIT_MS << SITE_DOUBLINGS_MAX)

bool check_votes_fail(const struct check_votes *v)
{
    return v->failures > v->voters / 2;
}

bool check_votes_pass(const struct check_votes *v)
{
    return v->passes > v->voters / 2;
}

bool check_votes_acquit(const struct check_votes *v)
{
    return check_votes_pass(v) || (v->pending == 0 && !check_votes_fail(v));
}

static uint64_t doubled(uint64_t ms, uint32_t times, uint32_t times_max)
{
    return ms << (times < times_max ? times : times_max);
}

/* Also asks for the checks that the transfer needs.  Their results cannot be there in the same step. */
static bool is_due(struct succession *s, uint64_t due_ms, uint64_t now_ms)
{
    if (now_ms + CHECK_AHEAD_MS < due_ms)
        return false;
    if (s->check_ms + CHECK_AHEAD_MS >= due_ms && now_ms < s->check_ms + CHECK_AGAIN_MS)
        return now_ms >= due_ms;
    s->check_ms = now_ms;
    return false;
}

/* A leader that cannot write commits nothing, so any successor is better, and none can hand leadership back to it. */
static const struct successor *choose_for_disk(const struct succession_facts *f)
{
    for (const struct successor *c = f->successors; c < f->successors + f->count; c++)
        if (!c->has_verdict && !check_votes_fail(&c->votes))
            return c;
    return f->count > 0 ? f->successors : NULL;
}

static uint32_t merit(const struct successor *c)
{
    return 2u * !c->has_verdict + c->is_preferred;
}

/* A leader that cannot be reached loses healthy servers too, so its verdicts rule nobody out. */
static const struct successor *choose_for_fault(struct succession *s, const struct succession_facts *f, uint64_t now_ms)
{
    uint64_t wait_ms = f->fault == LEADER_FAILS_CHECK ? SUCCESSION_CHECK_WAIT_MS : SUCCESSION_VERDICT_WAIT_MS;
    const struct successor *best = NULL;

    if (!is_due(s, s->since_ms + doubled(wait_ms, s->fault_transfers, FAULT_DOUBLINGS_MAX), now_ms))
        return NULL;
    for (const struct successor *c = f->successors; c < f->successors + f->count; c++)
        if (check_votes_pass(&c->votes) && (!c->has_verdict || f->fault != LEADER_HAS_VERDICT) &&
            (best == NULL || merit(c) > merit(best)))
            best = c;
    return best;
}

/* A preferred leader stays, so masters whose options disagree cannot pass leadership back and forth. */
static const struct successor *choose_for_site(struct succession *s, const struct succession_facts *f, uint64_t now_ms)
{
    const struct successor *found = NULL;

    for (const struct successor *c = f->successors; !f->is_preferred && c < f->successors + f->count; c++)
        if (c->is_preferred && !c->has_verdict && !c->fails_leader && !check_votes_fail(&c->votes) &&
            (found == NULL || c->id == s->preferred_id))
            found = c;
    if (found == NULL) {
        s->preferred_id = 0;
        return NULL;
    }
    if (found->id != s->preferred_id) {
        s->preferred_id = found->id;
        s->preferred_since_ms = now_ms;
    }
    if (now_ms >= s->site_transfer_ms + SITE_FORGET_MS)
        s->site_transfers = 0;
    if (!is_due(s, s->preferred_since_ms + doubled(SUCCESSION_SITE_WAIT_MS, s->site_transfers, SITE_DOUBLINGS_MAX), now_ms))
        return NULL;
    return check_votes_pass(&found->votes) && found->votes.pending == 0 ? found : NULL;
}

const struct successor *succession_choose(struct succession *s, const struct succession_facts *f, uint64_t now_ms)
{
    bool is_faulty = f->fault != LEADER_SOUND;

    if (s->since_ms == 0 || is_faulty != s->is_faulty) {
        s->is_faulty = is_faulty;
        s->since_ms = now_ms;
        s->preferred_id = 0;
    }
    if (is_faulty)
        return f->fault == LEADER_CANNOT_WRITE ? choose_for_disk(f) : choose_for_fault(s, f, now_ms);
    if (s->fault_transfers > 0 &&
        now_ms >= s->since_ms + doubled(SUCCESSION_HELPED_MS, s->fault_transfers - 1u, HELPED_DOUBLINGS_MAX))
        s->fault_transfers = 0;
    return choose_for_site(s, f, now_ms);
}

void succession_note_transfer(struct succession *s, enum leader_fault fault, uint64_t now_ms)
{
    succession_follow(s);
    if (fault == LEADER_SOUND) {
        s->site_transfer_ms = now_ms;
        if (s->site_transfers < SITE_DOUBLINGS_MAX)
            s->site_transfers++;
    } else if (fault != LEADER_CANNOT_WRITE) {
        if (s->fault_transfers < FAULT_DOUBLINGS_MAX)
            s->fault_transfers++;
    }
}

void succession_follow(struct succession *s)
{
    s->since_ms = 0;
}
