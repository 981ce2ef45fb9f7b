/* One replica set on three nodes, of which one half works (master/sets/DESIGN.md, "Partial failures").  Each node has a master and
 * a volume server, and a put needs two replicas.  Either one node is faulty, or up to two volume servers stop.  Until one stops,
 * the leader may exclude any one server, rightly or not.  The servers that can reach a new leader do so before their leases end.
 *
 * A faulty leader is assumed to have a successor, so the model has no time limit for its doubt.
 *
 * Claims: a healthy node always has an in-sync replica, so the faulty one can be turned off at any moment.  No replica that is OUT
 * serves under a lease.  And deletes come to work again: the in-sync replicas are then all on healthy, running servers. */
#include <stdint.h>

#include "tests/model/explore.h"

enum { NODES = 3, ALL = 7, REQUIRED = 2 };

enum mistake { NONE, TRUSTS_ITSELF, OLD_CHECK_COUNTS, KEEPS_THE_LAST_ALWAYS, VERDICT_ENDS_LEASE, AWAITS_STEP_DOWN };
static const struct trial trials[] = {
    [NONE] = {.name = "the rules", .holds = true},
    [TRUSTS_ITSELF] = {.name = "trusts_itself"},                 /* the leader takes the last peers OUT without a check */
    [OLD_CHECK_COUNTS] = {.name = "old_check_counts"},           /* a check from before the loss is enough */
    [KEEPS_THE_LAST_ALWAYS] = {.name = "keeps_the_last_always"}, /* no member leaves if fewer than a put needs would stay */
    [VERDICT_ENDS_LEASE] = {.name = "verdict_ends_lease"},       /* an excluded member goes OUT at once */
    [AWAITS_STEP_DOWN] = {.name = "awaits_step_down"},           /* one that ignores the order to step down still gets leases */
    {0},
};
static enum mistake mistake;

/* A node that is cut off exchanges only Raft's messages with the others.  A deaf one is heard, but follows no order. */
enum fault { CUT_OFF, DEAF };

/* All but the first two are nodes, as bits. */
struct state {
    uint8_t leader, fault;
    uint8_t faulty, stopped;
    uint8_t in_sync, serving;          /* the latter have a lease, and have not stepped down */
    uint8_t lost, confirmed, excluded; /* the leader's; `confirmed` have been lost since before a check that it has passed */
};

static bool among(unsigned bits, int i)
{
    return bits >> i & 1;
}

static uint8_t bit(int i)
{
    return (uint8_t)(1u << i);
}

static bool is_cut_off(const struct state *z, int i)
{
    return among(z->faulty, i) && z->fault == CUT_OFF;
}

static bool is_heard(const struct state *z, int i)
{
    return !among(z->stopped, i) && (i == z->leader || !(is_cut_off(z, i) || is_cut_off(z, z->leader)));
}

static bool is_deaf(const struct state *z, int i)
{
    return among(z->faulty, i) && z->fault == DEAF;
}

static bool gets_no_lease(const struct state *z, int i)
{
    return among(z->lost, i) || (among(z->excluded, i) && is_deaf(z, i) && mistake != AWAITS_STEP_DOWN);
}

/* ---- faults, and a wrong verdict ---- */

static bool become_faulty(void *state, int i, int fault)
{
    struct state *z = state;
    bool is_first = (z->faulty | z->stopped) == 0 && z->in_sync == ALL;

    z->faulty = bit(i);
    z->fault = (uint8_t)fault;
    return is_first;
}

static bool stop(void *state, int i, int)
{
    struct state *z = state;

    z->stopped |= bit(i);
    z->serving &= (uint8_t)~bit(i);
    return z->faulty == 0 && z->excluded == 0 && (z->in_sync & ~z->stopped) != 0;
}

static bool exclude_wrongly(void *state, int i, int)
{
    struct state *z = state;

    z->excluded = bit(i);
    return z->in_sync == ALL && (z->lost | z->stopped) == 0;
}

/* ---- the leader and the servers ---- */

static bool judge(void *state, int i, int)
{
    struct state *z = state;

    z->excluded = z->fault == DEAF ? z->faulty : 0;
    return i == z->leader;
}

static bool lose(void *state, int i, int)
{
    struct state *z = state;

    if (is_heard(z, i) || among(z->lost, i))
        return false;
    z->lost |= bit(i);
    if (mistake != OLD_CHECK_COUNTS)
        z->confirmed &= (uint8_t)~bit(i);
    return true;
}

static bool hear(void *state, int i, int)
{
    struct state *z = state;

    z->lost &= (uint8_t)~bit(i);
    return is_heard(z, i);
}

static bool pass_check(void *state, int i, int)
{
    struct state *z = state;

    z->confirmed = ALL;
    return i == z->leader && !is_cut_off(z, i);
}

static bool take_over(void *state, int i, int)
{
    struct state *z = state;
    bool is_better = among(z->faulty, z->leader) && i != z->leader;

    z->leader = (uint8_t)i;
    z->lost = z->fault == CUT_OFF ? z->faulty : 0;
    z->confirmed = z->excluded = 0;
    return is_better;
}

static bool end_serving(void *state, int i, int)
{
    struct state *z = state;
    bool steps_down = among(z->excluded, i) && is_heard(z, i) && !is_deaf(z, i);

    z->serving &= (uint8_t)~bit(i);
    return gets_no_lease(z, i) || steps_down;
}

static bool get_lease(void *state, int i, int)
{
    struct state *z = state;

    z->serving |= bit(i);
    return among(z->in_sync, i) && is_heard(z, i) && !gets_no_lease(z, i);
}

static bool go_out(void *state, int i, int)
{
    struct state *z = state;
    int staying = __builtin_popcount(z->in_sync & ~z->lost & ~z->excluded);

    if (!among(z->in_sync & (z->lost | z->excluded), i) || staying == 0)
        return false;
    if (among(z->serving, i) && !(among(z->excluded, i) && mistake == VERDICT_ENDS_LEASE))
        return false;
    if (among(z->lost, i) && staying < REQUIRED && mistake != TRUSTS_ITSELF &&
        (!among(z->confirmed, i) || mistake == KEEPS_THE_LAST_ALWAYS))
        return false;
    z->in_sync &= (uint8_t)~bit(i);
    return true;
}

/* ---- the claims ---- */

static bool broken(const void *state)
{
    const struct state *z = state;

    return (z->in_sync & ~z->faulty) == 0 || (z->serving & ~z->in_sync) != 0;
}

static bool deletes_work(const void *state)
{
    const struct state *z = state;

    return (z->in_sync & (z->faulty | z->stopped)) == 0;
}

static void begin(void *state, int chosen, bool)
{
    struct state *z = state;

    z->in_sync = z->serving = ALL;
    mistake = chosen;
}

int main(int argc, char **argv)
{
    static const struct move outside_moves[] = {
        {"becomes faulty; 0 if it is cut off, 1 if it is deaf:", 2, become_faulty},
        {"stops its volume server", 1, stop},
        {"is excluded by a wrong verdict", 1, exclude_wrongly},
        {0},
    };
    static const struct move moves[] = {
        {"leads, and judges the servers rightly", 1, judge},
        {"is lost to the leader", 1, lose},
        {"is heard by the leader", 1, hear},
        {"leads, and passes the check of the other masters", 1, pass_check},
        {"takes the leadership over", 1, take_over},
        {"steps down, or its lease ends", 1, end_serving},
        {"gets a lease", 1, get_lease},
        {"goes OUT in the log", 1, go_out},
        {0},
    };

    return explore_main_with_progress(&(struct model){sizeof(struct state), NODES, moves, trials, begin, broken, NULL, NULL},
                                      &(struct progress){outside_moves, deletes_work}, argc, argv);
}
