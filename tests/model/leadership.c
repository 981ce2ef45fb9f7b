/* Who should lead (master/raft/DESIGN.md): three masters run the real rule of succession.h, in steps of a second.  They begin with
 * any faults, and with any one of them preferred.  Faults change after short and long times, and then ten minutes pass.
 *
 * Claims, while at most one node is faulty: no faulty node leads for over FAULTY_LEAD_S, or the longest wait after several were
 * faulty; a leader without a fault leaves only for the preferred site; and no transfer goes to a node whose fault can be seen while
 * it follows.  With any number of faults: the ten minutes have at most TRANSFERS_MAX transfers.
 *
 * Assumed: Raft works, the followers suspect a leader that has a fault, and a failed check takes CHECK_S. */
#include <stdint.h>
#include <string.h>

#include "master/raft/succession.h"
#include "tests/model/explore.h"

enum { MASTERS = 3, NOBODY = MASTERS, CHECK_S = 3, FAULTY_LEAD_S = 8, DOUBLED_LEAD_S = 520, LAST_RUN_S = 600, TRANSFERS_MAX = 16 };

enum mistake { NONE, NO_DOUBLING, SITE_IGNORES_VERDICT, UNCHECKED_SUCCESSOR, ONE_COMPLAINT, IGNORES_CHECKS, IGNORES_OWN_VERDICT };
static const struct trial trials[] = {
    [NONE] = {.name = "the rules", .holds = true},
    [NO_DOUBLING] = {.name = "no_doubling"},                   /* transfers that do not help are forgotten */
    [SITE_IGNORES_VERDICT] = {.name = "site_ignores_verdict"}, /* a preferred master succeeds although its node is faulty */
    [UNCHECKED_SUCCESSOR] = {.name = "unchecked_successor"},   /* a master that has not failed a check counts as having passed */
    [ONE_COMPLAINT] = {.name = "one_complaint"},               /* one follower's failed check deposes the leader */
    [IGNORES_CHECKS] = {.name = "ignores_checks"},             /* a leader stays although it fails the checks */
    [IGNORES_OWN_VERDICT] = {.name = "ignores_own_verdict"},   /* or although it finds its own node faulty */
    {0},
};
static enum mistake mistake;
static uint8_t changes_max;

enum fault {
    HEALTHY,
    BLOCKED,    /* its ports fail every check */
    EXCLUDED,   /* every leader has a verdict on its node */
    BLIND,      /* its own checks of the others fail, but it serves */
    OVERLOADED, /* its ports fail only while it leads */
    FAULTS,
};

/* It is only ever zeroed, copied whole or changed field by field, so the padding of struct succession stays zero. */
struct state {
    struct succession rule[MASTERS];
    uint64_t now_ms, round_ms;
    uint16_t faulty_lead_s;
    uint8_t fault[MASTERS];
    uint8_t checking_s[MASTERS][MASTERS]; /* [checker][target]: how long a check has been failing; 0 = none is */
    uint8_t leader, preferred;
    uint8_t set_up, changes;
    uint8_t transfers;
    bool had_several; /* faults at once */
    bool is_over, is_broken;
};

static int count_faulty(const struct state *z)
{
    return (z->fault[0] != HEALTHY) + (z->fault[1] != HEALTHY) + (z->fault[2] != HEALTHY);
}

static bool serves(const struct state *z, int i)
{
    return z->fault[i] == HEALTHY || z->fault[i] == BLIND;
}

static bool has_failed(const struct state *z, int checker, int target)
{
    return z->checking_s[checker][target] > CHECK_S;
}

/* A master is checked if it leads, in a round, and until it passes. */
static void run_checks(struct state *z)
{
    bool is_round = z->round_ms < z->rule[z->leader].check_ms;

    for (int i = 0; i < MASTERS; i++) {
        for (int k = 0; k < MASTERS; k++) {
            bool fails = z->fault[i] == BLIND || z->fault[k] == BLOCKED || (z->fault[k] == OVERLOADED && k == z->leader);

            if (i == k || !fails)
                z->checking_s[i][k] = 0;
            else if ((is_round || k == z->leader || z->checking_s[i][k] > 0) && !has_failed(z, i, k))
                z->checking_s[i][k]++;
        }
    }
    if (is_round)
        z->round_ms = z->now_ms;
}

static struct check_votes votes_on(const struct state *z, int target)
{
    struct check_votes v = {.voters = MASTERS};

    for (int i = 0; i < MASTERS; i++) {
        if (has_failed(z, i, target))
            v.failures++;
        else if (z->checking_s[i][target] == 0 || mistake == UNCHECKED_SUCCESSOR)
            v.passes++;
        else
            v.pending++;
    }
    return v;
}

static enum leader_fault own_fault(const struct state *z)
{
    struct check_votes v = votes_on(z, z->leader);

    if (mistake == ONE_COMPLAINT ? v.failures > 0 : check_votes_fail(&v) && mistake != IGNORES_CHECKS)
        return LEADER_FAILS_CHECK;
    return z->fault[z->leader] == EXCLUDED && mistake != IGNORES_OWN_VERDICT ? LEADER_HAS_VERDICT : LEADER_SOUND;
}

static void transfer(struct state *z, enum leader_fault fault, uint8_t to)
{
    struct succession *rule = &z->rule[z->leader];

    z->is_broken |= count_faulty(z) <= 1 &&
                    ((serves(z, z->leader) && to != z->preferred) || z->fault[to] == BLOCKED || z->fault[to] == EXCLUDED);
    succession_note_transfer(rule, fault, z->now_ms);
    if (mistake == NO_DOUBLING)
        rule->fault_transfers = rule->site_transfers = 0;
    z->rule[to].fault_transfers = rule->fault_transfers;
    z->leader = to;
    z->faulty_lead_s = 0;
    if (z->transfers < UINT8_MAX)
        z->transfers++;
}

static void pass_second(struct state *z)
{
    struct successor successors[MASTERS];
    struct succession_facts facts = {.is_preferred = z->leader == z->preferred, .successors = successors};
    const struct successor *chosen;

    z->now_ms += 1000;
    run_checks(z);
    facts.fault = own_fault(z);
    for (int i = 0; i < MASTERS; i++) {
        bool is_excused = mistake == SITE_IGNORES_VERDICT && i == z->preferred;

        if (i != z->leader)
            successors[facts.count++] = (struct successor){.id = i + 1u,
                                                           .is_preferred = i == z->preferred,
                                                           .has_verdict = z->fault[i] == EXCLUDED && !is_excused,
                                                           .fails_leader = has_failed(z, z->leader, i),
                                                           .votes = votes_on(z, i)};
    }
    chosen = succession_choose(&z->rule[z->leader], &facts, z->now_ms);
    if (chosen != NULL)
        transfer(z, facts.fault, (uint8_t)(chosen->id - 1));
    z->had_several |= count_faulty(z) > 1;
    z->faulty_lead_s = count_faulty(z) == 1 && !serves(z, z->leader) && !z->is_broken ? z->faulty_lead_s + 1 : 0;
    z->is_broken |= z->faulty_lead_s > (z->had_several ? DOUBLED_LEAD_S : FAULTY_LEAD_S);
}

static bool start_with_fault(void *state, int node, int fault)
{
    struct state *z = state;

    z->fault[node] = (uint8_t)fault;
    return z->set_up++ == node;
}

static bool prefer(void *state, int node, int is_preferred)
{
    struct state *z = state;

    z->preferred = is_preferred ? (uint8_t)node : NOBODY;
    return z->set_up++ == MASTERS;
}

static bool change_fault(struct state *z, int node, int fault, int after_s)
{
    if (z->set_up <= MASTERS || z->is_over || z->changes == changes_max || z->fault[node] == fault)
        return false;
    for (int i = 0; i < after_s; i++)
        pass_second(z);
    z->fault[node] = (uint8_t)fault;
    z->faulty_lead_s = 0;
    z->changes++;
    return true;
}

static bool change_soon(void *state, int node, int fault)
{
    return change_fault(state, node, fault, CHECK_S);
}

static bool change_later(void *state, int node, int fault)
{
    return change_fault(state, node, fault, 40);
}

static bool run_to_end(void *state, int node, int)
{
    struct state *z = state;
    bool is_broken;

    if (z->set_up <= MASTERS || z->is_over || node != z->leader)
        return false;
    z->transfers = 0;
    for (int i = 0; i < LAST_RUN_S; i++)
        pass_second(z);
    is_broken = z->is_broken || z->transfers > TRANSFERS_MAX;
    memset(z, 0, sizeof *z);
    z->set_up = MASTERS + 1;
    z->is_over = true;
    z->is_broken = is_broken;
    return true;
}

static bool broken(const void *state)
{
    return ((const struct state *)state)->is_broken;
}

static void begin(void *, int chosen, bool wide)
{
    mistake = chosen;
    changes_max = wide ? 2 : 1;
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {"starts with fault", FAULTS, start_with_fault}, {"is preferred if 1:", 2, prefer},
        {"gets, after 3 s, fault", FAULTS, change_soon}, {"gets, after 40 s, fault", FAULTS, change_later},
        {"leads, and ten minutes pass", 1, run_to_end},  {0},
    };

    return explore_main(&(struct model){sizeof(struct state), MASTERS, moves, trials, begin, broken, NULL, NULL}, argc, argv);
}
