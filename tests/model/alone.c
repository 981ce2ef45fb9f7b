/* What a sole voter does (master/raft/DESIGN.md): two masters, one of which is at times the only voter.
 *
 * The library lets a sole voter lead without a new term, after a restart as after an election timeout, and sends entries before
 * they are on its own disk.  Claim: an index and a term name one entry, on whatever disk. */
#include <stdint.h>
#include <string.h>

#include "tests/model/explore.h"

enum { MASTERS = 2, BOTH = 3, ENTRIES_MAX = 6, TERM_MAX = 9 };

enum mistake { NONE, OLD_TERM, LEAVES_ALONE };
static const struct trial trials[] = {
    [NONE] = {.name = "the rules", .holds = true},
    [OLD_TERM] = {.name = "old_term"},         /* the library as it is: the only voter of the log that it loads keeps its term */
    [LEAVES_ALONE] = {.name = "leaves_alone"}, /* a leader removes itself, and does not hand over first */
    {0},
};
static enum mistake mistake;

struct entry {
    uint8_t term, id;
    uint8_t voters; /* a bit for each; 0 = an entry of data */
};

struct master {
    uint8_t term, leads, length, on_disk;
    struct entry log[ENTRIES_MAX];
};

struct state {
    uint8_t entries_left, restarts_left;
    struct master m[MASTERS];
};

static int voters(const struct master *a)
{
    for (int k = a->length; k-- > 0;)
        if (a->log[k].voters != 0)
            return a->log[k].voters;
    return 0;
}

static void truncate_log(struct master *a, int length)
{
    a->length = a->on_disk = (uint8_t)length;
    memset(a->log + length, 0, sizeof a->log[0] * (size_t)(ENTRIES_MAX - length));
}

/* One voter comes or goes at a time, when both have all that was before. */
static bool may_change_to(const struct state *z, int i, int set)
{
    const struct master *a = &z->m[i];

    if ((voters(a) == BOTH) == (set == BOTH) || z->m[0].on_disk < a->length || z->m[1].on_disk < a->length)
        return false;
    if (z->m[0].log[a->length - 1].term != z->m[1].log[a->length - 1].term)
        return false;
    return (set >> i & 1) || mistake == LEAVES_ALONE;
}

static bool append(void *state, int i, int set)
{
    struct state *z = state;
    struct master *a = &z->m[i];

    if (!a->leads || a->length == ENTRIES_MAX || z->entries_left == 0 || (set != 0 && !may_change_to(z, i, set)))
        return false;
    a->log[a->length++] = (struct entry){a->term, z->entries_left--, (uint8_t)set};
    return true;
}

static bool flush(void *state, int i, int)
{
    struct master *a = &((struct state *)state)->m[i];

    return a->on_disk++ < a->length;
}

/* The first entry that the other lacks, or has from another term. */
static bool send_entry(void *state, int i, int to)
{
    struct state *z = state;
    struct master *a = &z->m[i], *b = &z->m[to];
    int k = 0;

    if (!a->leads || (b->leads && b->term == a->term))
        return false;
    if (b->term > a->term) {
        a->leads = false;
        a->term = b->term;
        return true;
    }
    while (k < a->length && k < b->length && a->log[k].term == b->log[k].term)
        k++;
    if (k == a->length)
        return false;
    b->term = a->term;
    b->leads = false;
    b->log[k] = a->log[k];
    truncate_log(b, k + 1);
    return true;
}

static bool elect(void *state, int i, int)
{
    struct state *z = state;
    struct master *a = &z->m[i], *b = &z->m[1 - i];
    uint8_t mine = a->log[a->length - 1].term, other = b->log[b->length - 1].term;

    if (a->leads || !(voters(a) >> i & 1) || a->term >= TERM_MAX)
        return false;
    if (voters(a) == BOTH) {
        /* A leader votes only when it hands over to another voter. */
        if (b->leads && voters(b) != BOTH)
            return false;
        if (b->term > a->term || other > mine || (other == mine && b->length > a->length))
            return false;
        b->term = ++a->term;
        b->leads = false;
    }
    a->leads = true;
    return true;
}

static bool restart(void *state, int i, int)
{
    struct state *z = state;
    struct master *a = &z->m[i];

    if (z->restarts_left == 0)
        return false;
    z->restarts_left--;
    truncate_log(a, a->on_disk);
    a->leads = voters(a) == 1 << i;
    if (a->leads && mistake != OLD_TERM)
        a->term++;
    return true;
}

static bool broken(const void *state)
{
    const struct master *a = ((const struct state *)state)->m, *b = a + 1;

    for (int k = 0; k < a->length && k < b->length; k++)
        if (a->log[k].term == b->log[k].term && a->log[k].id != b->log[k].id)
            return true;
    return false;
}

static void begin(void *state, int chosen, bool wide)
{
    struct state *z = state;

    mistake = chosen;
    z->entries_left = wide ? 8 : 5;
    z->restarts_left = 2;
    for (int i = 0; i < MASTERS; i++)
        z->m[i] = (struct master){.term = 1, .leads = i == 0, .length = 1, .on_disk = 1, .log = {{.term = 1, .voters = 1}}};
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {"appends an entry; its voters as bits, or 0 for data:", BOTH + 1, append},
        {"has one entry more on its disk", 1, flush},
        {"sends an entry to", MASTERS, send_entry},
        {"is elected", 1, elect},
        {"dies and starts again", 1, restart},
        {0},
    };

    return explore_main(&(struct model){sizeof(struct state), MASTERS, moves, trials, begin, broken, NULL, NULL}, argc, argv);
}
