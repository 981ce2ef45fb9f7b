/* A journal's lease (gateway/DESIGN.md): a holder, the leader of the masters (node 0), the next leader (node 1), and time in ticks.
 *
 * Claims: once a TAKE is committed, the previous holder no longer considers its lease valid.  journal.c assumes that.  It holds
 * whatever the leaders' verdicts on the holder are, and the lease of a holder that stays excluded ends in time. */
#include <stdint.h>

#include "tests/model/explore.h"

enum { LEADERS = 2, LEASE = 4, CONFIRMED = 2 }; /* CONFIRMED stands for GROUP_CONFIRMED_MS */

enum mistake {
    NONE,
    COUNTS_FROM_RESPONSE,
    RENEWS_UNCONFIRMED,
    RENEWS_WHILE_TAKING,
    NEW_LEADER_FORGETS,
    WAITS_LEASE_ONLY,
    VERDICT_ENDS_LEASE,
    RENEWS_EXCLUDED,
};
static const struct trial trials[] = {
    [NONE] = {.name = "the rules", .holds = true},
    [COUNTS_FROM_RESPONSE] = {.name = "counts_from_response"}, /* the holder counts from the response, not from its request */
    [RENEWS_UNCONFIRMED] = {.name = "renews_unconfirmed"},     /* a leader renews without a recent response from a majority */
    [RENEWS_WHILE_TAKING] = {.name = "renews_while_taking"},   /* a leader renews after it has proposed a TAKE */
    [NEW_LEADER_FORGETS] = {.name = "new_leader_forgets"},     /* a new leader considers a lease expired until it renews it */
    [WAITS_LEASE_ONLY] = {.name = "waits_lease_only"},         /* it waits for the lease, but not for its predecessor to stop */
    [VERDICT_ENDS_LEASE] = {.name = "verdict_ends_lease"},     /* a leader lets an excluded holder be replaced at once */
    [RENEWS_EXCLUDED] = {.name = "renews_excluded"},           /* a leader renews for any holder whose requests arrive */
    {0},
};
static enum mistake mistake;

enum renewal { NO_RENEWAL, REQUESTED, GRANTED };

/* Times are the ticks that are left. */
struct state {
    uint8_t lease;                 /* as the holder counts it */
    uint8_t renewal, renewal_lease; /* the message in flight, and the lease that it will give */
    uint8_t leader, taken;
    uint8_t confirmed[LEADERS], granted[LEADERS], taking[LEADERS];
    uint8_t excluded[LEADERS], excluded_ticks; /* the latter count up, for the present leader */
};

static void count_down(uint8_t *ticks)
{
    if (*ticks > 0)
        (*ticks)--;
}

static bool tick(void *state, int node, int)
{
    struct state *z = state;

    count_down(&z->lease);
    count_down(&z->renewal_lease);
    if (z->excluded[z->leader] && z->excluded_ticks < LEASE + CONFIRMED)
        z->excluded_ticks++;
    for (int i = 0; i < LEADERS; i++) {
        count_down(&z->confirmed[i]);
        count_down(&z->granted[i]);
    }
    return node == z->leader;
}

static bool request_renewal(void *state, int node, int)
{
    struct state *z = state;

    z->renewal = REQUESTED;
    z->renewal_lease = LEASE;
    return node == z->leader;
}

/* A deposed leader may not know yet that it is deposed. */
static bool renew(void *state, int i, int)
{
    struct state *z = state;

    if (z->renewal != REQUESTED || i > z->leader || (i == z->leader && z->taken))
        return false;
    if ((z->confirmed[i] == 0 && mistake != RENEWS_UNCONFIRMED) || (z->taking[i] && mistake != RENEWS_WHILE_TAKING))
        return false;
    if (z->excluded[i] && mistake != RENEWS_EXCLUDED)
        return false;
    z->granted[i] = z->granted[i] > LEASE ? z->granted[i] : LEASE;
    z->renewal = GRANTED;
    return true;
}

static bool deliver_response(void *state, int node, int)
{
    struct state *z = state;

    if (z->renewal != GRANTED)
        return false;
    z->lease = mistake == COUNTS_FROM_RESPONSE ? LEASE : z->renewal_lease;
    z->renewal = NO_RENEWAL;
    z->renewal_lease = 0;
    return node == z->leader;
}

static bool confirm(void *state, int i, int)
{
    struct state *z = state;

    z->confirmed[i] = CONFIRMED;
    return i == z->leader;
}

static bool change_verdict(void *state, int i, int)
{
    struct state *z = state;

    z->excluded[i] = !z->excluded[i];
    z->excluded_ticks = 0;
    return i == z->leader;
}

static bool propose_take(void *state, int i, int)
{
    struct state *z = state;

    z->taking[i] = true;
    return i == z->leader && (z->granted[i] == 0 || (z->excluded[i] && mistake == VERDICT_ENDS_LEASE));
}

static bool commit_take(void *state, int i, int)
{
    struct state *z = state;

    z->taken = true;
    return i == z->leader && z->taking[i];
}

static bool elect(void *state, int i, int commits_take)
{
    struct state *z = state;

    if (i <= z->leader || (commits_take && !z->taking[0]))
        return false;
    z->leader = (uint8_t)i;
    z->excluded_ticks = 0;
    z->taken |= (uint8_t)commits_take;
    z->granted[i] = mistake == NEW_LEADER_FORGETS ? 0 : mistake == WAITS_LEASE_ONLY ? LEASE : LEASE + CONFIRMED;
    return true;
}

static bool broken(const void *state)
{
    const struct state *z = state;

    return (z->taken && z->lease > 0) || (z->excluded_ticks == LEASE + CONFIRMED && z->granted[z->leader] > 0);
}

static void begin(void *, int chosen, bool)
{
    mistake = chosen;
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {"leads while a tick passes", 1, tick},
        {"leads while the holder requests a renewal", 1, request_renewal},
        {"renews the lease", 1, renew},
        {"leads while the holder receives the response", 1, deliver_response},
        {"is confirmed by a majority", 1, confirm},
        {"excludes the holder, or readmits it", 1, change_verdict},
        {"proposes TAKE", 1, propose_take},
        {"commits TAKE", 1, commit_take},
        {"is elected; 1 if it commits its predecessor's TAKE:", 2, elect},
        {0},
    };

    return explore_main(&(struct model){sizeof(struct state), LEADERS, moves, trials, begin, broken, NULL, NULL}, argc, argv);
}
