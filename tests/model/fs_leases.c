/* The leases on a file system's names (gateway/fs/LEASES.md): two mounts look up one name and replace it, and time passes
 * in ticks.  A mode or an owner behaves like the name.
 *
 * Claim: no kernel uses a cached name after another mount has replaced it. */
#include <stdint.h>

#include "tests/model/explore.h"

enum { MOUNTS = 2, LEASE = 3, SHORT_LEASE = 1, MARGIN = 1 };

enum mistake { NONE, COUNTS_FROM_RESPONSE, NO_MARGIN, FORGETS_EARLIER_CLIENT, SHORTENS_LEASE, NEW_HOLDER_FORGETS };
static const struct trial trials[] = {
    [NONE] = {.name = "the rules", .holds = true},
    [COUNTS_FROM_RESPONSE] = {.name = "counts_from_response"},     /* a mount counts from the response, not from its call */
    [NO_MARGIN] = {.name = "no_margin"},                           /* the holder ignores that the kernel rounds up */
    [FORGETS_EARLIER_CLIENT] = {.name = "forgets_earlier_client"}, /* a slot has only the lease of the last client */
    [SHORTENS_LEASE] = {.name = "shortens_lease"},                 /* a short lease replaces a longer one */
    [NEW_HOLDER_FORGETS] = {.name = "new_holder_forgets"},         /* a new holder allows changes at once */
    {.name = NULL},
};
static enum mistake mistake;

enum lookup { NO_LOOKUP, SENT, SERVED };

struct mount {
    uint8_t lookup, age, granted, is_response_outdated; /* of the call that is under way */
    uint8_t cached, is_cache_outdated;
};

/* Times other than `age` are the ticks that are left. */
struct state {
    struct mount mounts[MOUNTS];
    uint8_t client, lease, others, inherited;
};

static void count_down(uint8_t *ticks)
{
    if (*ticks > 0)
        (*ticks)--;
}

static void extend(uint8_t *ticks, int least)
{
    if (*ticks < least)
        *ticks = (uint8_t)least;
}

static bool tick(void *state, int node, int)
{
    struct state *z = state;

    count_down(&z->lease);
    count_down(&z->others);
    count_down(&z->inherited);
    for (struct mount *m = z->mounts; m < z->mounts + MOUNTS; m++) {
        count_down(&m->cached);
        if (m->lookup != NO_LOOKUP && m->age < LEASE)
            m->age++;
    }
    return node == 0;
}

static bool send_lookup(void *state, int node, int)
{
    struct mount *m = &((struct state *)state)->mounts[node];

    if (m->lookup != NO_LOOKUP)
        return false;
    m->lookup = SENT;
    return true;
}

static bool serve_lookup(void *state, int node, int is_contended)
{
    struct state *z = state;
    struct mount *m = &z->mounts[node];

    if (m->lookup != SENT)
        return false;
    m->lookup = SERVED;
    m->granted = is_contended ? SHORT_LEASE : LEASE;
    m->is_response_outdated = false;
    if (z->client != node && mistake != FORGETS_EARLIER_CLIENT)
        extend(&z->others, z->lease);
    if (z->client != node || mistake == SHORTENS_LEASE)
        z->lease = 0;
    z->client = (uint8_t)node;
    extend(&z->lease, mistake == NO_MARGIN ? m->granted : m->granted + MARGIN);
    return true;
}

static bool take_response(void *state, int node, int rounding)
{
    struct mount *m = &((struct state *)state)->mounts[node];
    int timeout = mistake == COUNTS_FROM_RESPONSE ? m->granted : m->granted - m->age;

    if (m->lookup != SERVED)
        return false;
    *m = (struct mount){.is_cache_outdated = m->is_response_outdated};
    if (timeout > 0)
        m->cached = (uint8_t)(timeout + rounding);
    return true;
}

/* The kernel of the mount that makes the change updates its own cache. */
static bool replace_name(void *state, int node, int)
{
    struct state *z = state;
    struct mount *other = &z->mounts[1 - node];

    if (z->inherited > 0 || z->others > 0 || (z->client != node && z->lease > 0))
        return false;
    other->is_cache_outdated = true;
    other->is_response_outdated = true;
    return true;
}

static bool take_over(void *state, int node, int)
{
    struct state *z = state;

    z->lease = 0;
    z->others = 0;
    z->inherited = mistake == NEW_HOLDER_FORGETS ? 0 : LEASE + MARGIN;
    return node == 0;
}

static bool broken(const void *state)
{
    const struct state *z = state;

    for (int i = 0; i < MOUNTS; i++)
        if (z->mounts[i].cached > 0 && z->mounts[i].is_cache_outdated)
            return true;
    return false;
}

static void begin(void *, int chosen, bool)
{
    mistake = chosen;
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {.text = "waits for a tick", .ways = 1, .make = tick},
        {.text = "sends a lookup", .ways = 1, .make = send_lookup},
        {.text = "is granted a lease; 1 if a short one:", .ways = 2, .make = serve_lookup},
        {.text = "gives the name to its kernel, which adds ticks:", .ways = MARGIN + 1, .make = take_response},
        {.text = "replaces the name", .ways = 1, .make = replace_name},
        {.text = "gets a new holder", .ways = 1, .make = take_over},
        {.text = NULL},
    };
    const struct model model = {
        .state_bytes = sizeof(struct state), .nodes = MOUNTS, .moves = moves, .trials = trials, .begin = begin, .broken = broken};

    return explore_main(&model, argc, argv);
}
