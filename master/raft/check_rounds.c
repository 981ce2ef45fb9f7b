/* Begins the rounds of checks, and counts their results. */
#include "master/raft/check_rounds.h"

/* A voter may have to end an earlier check first.  One that takes longer hangs or lacks CPU time, and is not waited for. */
static uint64_t round_limit_ms(const struct node *n)
{
    return 3ull * raft_check_limit_ms(n->options.election_timeout_ms);
}

/* NULL for a standby, and for a master that is down. */
static const struct check_results *results_of(const struct node *n, const struct member *voter)
{
    const struct peer *p = node_peer(n, voter);

    if (voter->role != MEMBER_VOTER)
        return NULL;
    return voter->id == n->raftlog.self_id ? &n->observed.results : p != NULL ? &p->status.checks : NULL;
}

static const struct check_result *find(const struct check_results *results, uint64_t id)
{
    for (uint32_t i = 0; results != NULL && i < results->count; i++)
        if (results->list[i].id == id)
            return &results->list[i];
    return NULL;
}

/* The kernel accepts connections for a busy process too. */
static bool is_excused(const struct node *n, uint64_t id, struct port_states ports)
{
    if (ports.http == PORT_UNREACHABLE || ports.grpc == PORT_UNREACHABLE)
        return false;
    for (uint32_t i = 0; i < RAFT_MEMBERS_MAX; i++)
        if (n->observed.excused_ids[i] == id)
            return true;
    return false;
}

struct check_votes check_rounds_votes(const struct node *n, const struct member *m, uint64_t since_ms)
{
    const struct member_list *members = &n->consensus.member_list;
    struct check_votes v = {.voters = member_list_voters(members)};
    bool is_open = loop_now_ms(n->loop) < n->round.began_ms + round_limit_ms(n) || n->round.began_ms < since_ms;

    for (const struct member *voter = members->members; voter < members->members + members->count; voter++) {
        const struct check_results *results = results_of(n, voter);
        const struct check_result *result = find(results, m->id);

        if (results == NULL)
            continue;
        if (result != NULL && !ports_work(result->ports))
            v.failures += !is_excused(n, m->id, result->ports);
        else if (voter->id == m->id || (result != NULL && results->term == n->raftlog.term && result->round_ms >= since_ms))
            v.passes++;
        else
            v.pending += is_open;
    }
    return v;
}

bool check_rounds_fails_here(const struct node *n, const struct member *m)
{
    const struct check_result *result = find(&n->observed.results, m->id);

    return result != NULL && !ports_work(result->ports);
}

static uint8_t most_common(const uint32_t counts[PORT_STATES])
{
    uint8_t best = PORT_WORKS;

    for (uint32_t state = 0; state < PORT_STATES; state++)
        if (counts[state] >= counts[best])
            best = (uint8_t)state;
    return best;
}

struct port_states check_rounds_evidence(const struct node *n, const struct member *m)
{
    const struct member_list *members = &n->consensus.member_list;
    uint32_t http[PORT_STATES] = {0}, grpc[PORT_STATES] = {0};
    struct check_votes v = check_rounds_votes(n, m, 0);

    if (!check_votes_fail(&v))
        return (struct port_states){PORT_WORKS, PORT_WORKS};
    for (const struct member *voter = members->members; voter < members->members + members->count; voter++) {
        const struct check_result *result = find(results_of(n, voter), m->id);

        if (result != NULL && !ports_work(result->ports)) {
            http[result->ports.http]++;
            grpc[result->ports.grpc]++;
        }
    }
    return (struct port_states){most_common(http), most_common(grpc)};
}

/* A doubt counts, so that the others need not wait for the end of that check before they begin theirs. */
static uint32_t count_failures(const struct node *n)
{
    const struct member_list *members = &n->consensus.member_list;
    uint32_t failures = 0;

    for (const struct member *voter = members->members; voter < members->members + members->count; voter++) {
        const struct check_results *results = results_of(n, voter);

        failures += results != NULL && results->has_doubt;
        for (uint32_t i = 0; results != NULL && i < results->count; i++)
            failures += !ports_work(results->list[i].ports);
    }
    return failures;
}

/* Whether the checks between this master and most voters fail, in either direction, and even if that is excused. */
static bool fails_with_most(const struct node *n)
{
    const struct member_list *members = &n->consensus.member_list;
    uint32_t count = 0;

    for (const struct member *m = members->members; m < members->members + members->count; m++) {
        const struct check_result *theirs = find(results_of(n, m), n->raftlog.self_id);

        count += m->role == MEMBER_VOTER && (check_rounds_fails_here(n, m) || (theirs != NULL && !ports_work(theirs->ports)));
    }
    return count > member_list_voters(members) / 2;
}

/* The loss also breaks Raft's links for moments, and the voters then discard the checks that have failed. */
bool check_rounds_leader_fails(const struct node *n, const struct check_votes *own)
{
    return check_votes_fail(own) || (n->round.is_accused && n->observed.loses_large_packets);
}

void check_rounds_step(struct node *n, uint64_t wanted_ms)
{
    const struct member *self = member_list_find(&n->consensus.member_list, n->raftlog.self_id);
    struct check_round *round = &n->round;
    uint64_t now_ms = loop_now_ms(n->loop);
    struct check_votes v;
    uint32_t failures;

    if (!node_leads(n) || self == NULL) {
        *round = (struct check_round){0};
        return;
    }
    failures = count_failures(n);
    if (round->began_ms == 0 || failures > round->failures)
        round->wanted_ms = max_u64(now_ms, round->began_ms + 1);
    round->failures = failures;
    round->wanted_ms = max_u64(round->wanted_ms, wanted_ms);
    v = check_rounds_votes(n, self, round->began_ms);
    round->is_accused = !check_votes_pass(&v) && (round->is_accused || fails_with_most(n));
    if (check_rounds_leader_fails(n, &v))
        round->acquitted_ms = 0;
    else if (check_votes_acquit(&v))
        round->acquitted_ms = round->began_ms;
    else if (round->began_ms != 0)
        return; /* rounds that replace each other would never have an outcome */
    if (round->began_ms < round->wanted_ms)
        round->began_ms = max_u64(now_ms, round->wanted_ms);
    round->is_asked = now_ms < round->began_ms + 2 * round_limit_ms(n);
}
