/* Models the bootstrap of a Raft cluster (master/raft/DESIGN.md) by three masters with the same list of peers.
 * Claim: two directories never name different clusters, in whatever order masters start, query each other, die and lose their
 * directories. So a cluster is not bootstrapped again while it still has a member, even if the master that bootstrapped it has
 * lost its directory.
 * A response may be kept for any time, but it never replaces a later message from the same master. An incarnation is random and
 * new at each start. Only its rank matters, and every rank is tried. */
#include <stdint.h>

#include "tests/model/explore.h"

enum { MASTERS = 3, CLUSTERS_MAX = 3, RANKS = MASTERS * MASTERS };

enum mistake { NONE, ASKS_ONCE, MAJORITY, ASKER_UNHEARD, GREATER_IS_ENOUGH };
static const struct trial trials[] = {
    [NONE] = {.name = "the rules", .holds = true},
    [ASKS_ONCE] = {.name = "asks_once"},         /* bootstraps after the first responses */
    [MAJORITY] = {.name = "majority"},           /* goes on when somebody is missing */
    [ASKER_UNHEARD] = {.name = "asker_unheard"}, /* who is asked once more does not note the incarnation of the one who asks */
    [GREATER_IS_ENOUGH] = {.name = "greater_is_enough"}, /* does not start over when a second response has another incarnation */
    {0},
};
static enum mistake mistake;

/* What a master says of itself; zeros: nothing was heard, no cluster. */
struct word {
    uint8_t incarnation, cluster;
};

struct master {
    struct word of[MASTERS]; /* its own, and those last heard; only its own cluster is in the directory */
    uint8_t voter;           /* in the directory */
    uint8_t again;           /* a bit for each one that has responded once more */
};

struct state {
    uint8_t clusters, wipes_left, restarts_left;
    uint8_t lost[CLUSTERS_MAX + 1]; /* voters of each cluster that have lost their directories */
    struct master m[MASTERS];
};

static struct word *own(struct state *z, int i)
{
    return &z->m[i].of[i];
}

/* Makes the incarnations 2, 4, 6 and so on: states that differ in nothing else become one, and an odd number fits anywhere. */
static void renumber(struct state *z)
{
    unsigned used = 0;

    for (int k = 0; k < RANKS; k++)
        used |= 1u << z->m[k / MASTERS].of[k % MASTERS].incarnation;
    for (int k = 0; k < RANKS; k++) {
        uint8_t *x = &z->m[k / MASTERS].of[k % MASTERS].incarnation;

        *x = (uint8_t)(2 * __builtin_popcount(used & ((2u << *x) - 2)));
    }
}

static int others_needed(void)
{
    return mistake == MAJORITY ? MASTERS / 2 : MASTERS - 1;
}

/* All have responded, none belongs to a cluster, and this one has the lowest incarnation. */
static bool would_found(const struct master *a, int i)
{
    int responses = 0;

    for (int j = 0; j < MASTERS; j++) {
        if (a->of[j].incarnation == 0)
            continue;
        if (a->of[j].cluster != 0 || a->of[j].incarnation < a->of[i].incarnation)
            return false;
        responses += j != i;
    }
    return responses >= others_needed();
}

static bool hear(void *state, int i, int j)
{
    struct state *z = state;
    struct master *a = &z->m[i];

    if (i == j || own(z, i)->cluster != 0)
        return false;
    if (a->of[j].incarnation != own(z, j)->incarnation && mistake != GREATER_IS_ENOUGH)
        a->again = 0;
    a->of[j] = *own(z, j);
    if (!would_found(a, i))
        a->again = 0;
    renumber(z);
    return true;
}

static bool ask_again(void *state, int i, int j)
{
    struct state *z = state;

    if (i == j || !would_found(&z->m[i], i))
        return false;
    z->m[i].again |= (uint8_t)(1 << j);
    if (mistake != ASKER_UNHEARD)
        hear(z, j, i);
    return hear(z, i, j);
}

/* Sets what the master says of itself, and forgets what it has heard. */
static bool become(struct state *z, int i, int incarnation, uint8_t cluster, bool voter)
{
    z->m[i] = (struct master){.voter = voter};
    *own(z, i) = (struct word){(uint8_t)incarnation, cluster};
    renumber(z);
    return true;
}

static bool found(void *state, int i, int)
{
    struct state *z = state;

    if (!would_found(&z->m[i], i) || z->clusters == CLUSTERS_MAX)
        return false;
    if (mistake != ASKS_ONCE && __builtin_popcount(z->m[i].again) < others_needed())
        return false;
    return become(z, i, own(z, i)->incarnation, ++z->clusters, true);
}

static bool has_majority(struct state *z, uint8_t cluster)
{
    int voters = 0;

    for (int k = 0; k < MASTERS; k++)
        voters += own(z, k)->cluster == cluster && z->m[k].voter;
    return voters > z->lost[cluster];
}

static bool join(void *state, int i, int j)
{
    struct state *z = state;
    uint8_t cluster = z->m[i].of[j].cluster;

    return own(z, i)->cluster == 0 && has_majority(z, cluster) && become(z, i, own(z, i)->incarnation, cluster, false);
}

static bool promote(void *state, int i, int)
{
    struct state *z = state;

    if (!has_majority(z, own(z, i)->cluster))
        return false;
    z->m[i].voter = true;
    return true;
}

static bool restart(void *state, int i, int rank)
{
    struct state *z = state;

    if (z->restarts_left == 0)
        return false;
    z->restarts_left--;
    return become(z, i, 2 * rank + 1, own(z, i)->cluster, z->m[i].voter);
}

static bool wipe(void *state, int i, int rank)
{
    struct state *z = state;

    if (z->wipes_left == 0)
        return false;
    z->wipes_left--;
    z->lost[own(z, i)->cluster] += z->m[i].voter;
    return become(z, i, 2 * rank + 1, 0, false);
}

static bool broken(const void *state)
{
    const struct state *z = state;
    unsigned named = 0;

    for (int i = 0; i < MASTERS; i++)
        named |= 1u << z->m[i].of[i].cluster;
    return __builtin_popcount(named >> 1) > 1;
}

static void begin(void *state, int chosen, bool wide)
{
    struct state *z = state;

    mistake = chosen;
    z->wipes_left = wide ? 3 : 1;
    z->restarts_left = wide ? 2 : 1;
    for (int i = 0; i < MASTERS; i++)
        own(z, i)->incarnation = (uint8_t)(2 * i + 2);
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {"hears from", MASTERS, hear},
        {"would found, and once more asks", MASTERS, ask_again},
        {"bootstraps a cluster", 1, found},
        {"joins, as a standby, the cluster of", MASTERS, join},
        {"becomes a voter", 1, promote},
        {"starts again, with an incarnation of rank", RANKS + 1, restart},
        {"loses its directory and starts with an incarnation of rank", RANKS + 1, wipe},
        {0},
    };

    return explore_main(&(struct model){sizeof(struct state), MASTERS, moves, trials, begin, broken, NULL, NULL}, argc, argv);
}
