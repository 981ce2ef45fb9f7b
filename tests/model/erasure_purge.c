/* The purge of a deleted file from a coded volume (volume/encoding/DESIGN.md): two replicas, two shard sets one after the other
 * (three in the long run), and for each set a holder, which a move may replace by a second one.
 *
 * Claims: when a purge has succeeded, the file's bytes are in no volume, shard or trash; and a purge that has begun can succeed.
 *
 * A holder that is offline is one that obeys late.  erasure_coding.c checks conversion and retirement, which are atomic here. */
#include <stdint.h>

#include "tests/model/explore.h"

enum { REPLICAS = 2, SETS = 3, HOLDERS = 2 };

enum mistake { NONE, SPARES_NEXT, SPARES_OLD, REPLICAS_FIRST, SPARES_EARLIER_SETS, SPARES_FORMER_HOLDERS, SPARES_UNRETIRED };
static const struct trial trials[] = {
    [NONE] = {.name = "the rules", .holds = true},
    [SPARES_NEXT] = {.name = "spares_next"},                     /* an encoding that is under way counts as the purge's own */
    [SPARES_OLD] = {.name = "spares_old"},                       /* the purge does not wait for a set that is old already */
    [REPLICAS_FIRST] = {.name = "replicas_first"},               /* a replica's trash is purged before it has converted */
    [SPARES_EARLIER_SETS] = {.name = "spares_earlier_sets"},     /* only the sets that were listed are removed from the trash */
    [SPARES_FORMER_HOLDERS] = {.name = "spares_former_holders"}, /* only the last holder of each set is asked */
    [SPARES_UNRETIRED] = {.name = "spares_unretired"},           /* a holder reports success before it has obeyed a retirement */
    {0},
};
static enum mistake mistake;

enum listing { UNBEGUN, NEXT, CURRENT, OLD, DELETED };
enum place { NOWHERE, IN_PLACE, IN_TRASH };
enum record { NO_RECORD, WHOLE, STUB };

struct shard_set {
    uint8_t listing, is_written, has_file;
    uint8_t holder, places[HOLDERS];
};

struct replica {
    uint8_t uses; /* a mask with the bit of its shard set, or 0 */
    uint8_t record, has_file_in_trash;
};

struct state {
    struct shard_set sets[SETS];
    struct replica replicas[REPLICAS];
    uint8_t is_deleted, is_purging;
    uint8_t doomed, purged_replicas, purged_holders; /* masks */
};

static uint8_t listed_as(const struct state *z, enum listing listing)
{
    uint8_t mask = 0;

    for (int id = 0; id < SETS; id++)
        mask |= (uint8_t)((z->sets[id].listing == listing) << id);
    return mask;
}

static uint8_t listed(const struct state *z)
{
    return listed_as(z, NEXT) | listed_as(z, CURRENT) | listed_as(z, OLD);
}

/* ---- shard sets ---- */

static bool begin_set(void *state, int id, int)
{
    struct state *z = state;

    if (z->sets[id].listing != UNBEGUN || (id > 0 && z->sets[id - 1].listing == UNBEGUN) || listed(z) != listed_as(z, CURRENT))
        return false;
    z->sets[id].listing = NEXT;
    return true;
}

static bool advance(void *state, int id, int)
{
    struct state *z = state;
    struct shard_set *s = &z->sets[id];

    if (s->listing != NEXT)
        return false;
    if (!s->is_written) {
        *s = (struct shard_set){.listing = NEXT, .is_written = true, .has_file = !z->is_deleted, .places = {IN_PLACE}};
        return true;
    }
    for (int other = 0; other < SETS; other++)
        if (z->sets[other].listing == CURRENT)
            z->sets[other].listing = OLD;
    s->listing = CURRENT;
    return true;
}

static bool give_up(void *state, int id, int)
{
    struct state *z = state;
    struct shard_set *s = &z->sets[id];

    if (s->listing == CURRENT)
        s->listing = OLD;
    else if (s->listing == NEXT || (s->listing == OLD && !((z->replicas[0].uses | z->replicas[1].uses) >> id & 1)))
        s->listing = DELETED;
    return true;
}

static bool move_shard(void *state, int id, int)
{
    struct shard_set *s = &((struct state *)state)->sets[id];

    if (s->listing != CURRENT || s->holder != 0)
        return false;
    s->holder = 1;
    s->places[1] = IN_PLACE;
    return true;
}

static bool awaits_retirement(const struct shard_set *s, int holder)
{
    return s->places[holder] == IN_PLACE && (s->listing == DELETED || s->holder != holder);
}

static bool retire_shard(void *state, int id, int holder)
{
    struct shard_set *s = &((struct state *)state)->sets[id];

    if (!awaits_retirement(s, holder))
        return false;
    s->places[holder] = IN_TRASH;
    return true;
}

/* ---- replicas ---- */

/* A vacuum keeps a dead record in the trash, and reads a dead stub's from the shards for that. */
static void vacuum(const struct state *z, struct replica *r)
{
    if (z->is_deleted && r->record != NO_RECORD) {
        r->has_file_in_trash = true;
        r->record = NO_RECORD;
    }
}

static bool convert(void *state, int i, int)
{
    struct state *z = state;

    if (i >= REPLICAS || z->replicas[i].uses == listed_as(z, CURRENT))
        return false;
    struct replica *r = &z->replicas[i];

    r->uses = listed_as(z, CURRENT);
    if (!z->is_deleted)
        r->record = r->uses != 0 ? STUB : WHOLE;
    vacuum(z, r);
    return true;
}

static bool delete_file(void *state, int node, int)
{
    ((struct state *)state)->is_deleted = true;
    return node == 0;
}

/* ---- the purge ---- */

/* It also begins again in this way after an election. */
static bool begin_purge(void *state, int node, int)
{
    struct state *z = state;

    z->is_purging = true;
    z->doomed = listed(z) & ~(mistake == SPARES_NEXT ? listed_as(z, NEXT) : mistake == SPARES_OLD ? listed_as(z, OLD) : 0);
    z->purged_replicas = z->purged_holders = 0;
    return node == 0 && z->is_deleted;
}

static bool purge_replica(void *state, int i, int)
{
    struct state *z = state;

    if (i >= REPLICAS || !z->is_purging || ((z->doomed & listed(z)) && mistake != REPLICAS_FIRST))
        return false;
    if (z->replicas[i].record == WHOLE)
        vacuum(z, &z->replicas[i]);
    z->replicas[i].has_file_in_trash = false;
    z->purged_replicas |= 1 << i;
    return true;
}

static bool purge_holder(void *state, int holder, int)
{
    struct state *z = state;

    if (holder >= HOLDERS || !z->is_purging || (z->doomed & listed(z)))
        return false;
    for (int id = 0; id < SETS; id++) {
        struct shard_set *s = &z->sets[id];

        if ((mistake == SPARES_EARLIER_SETS && !(z->doomed >> id & 1)) || (mistake == SPARES_FORMER_HOLDERS && s->holder != holder))
            continue;
        if (awaits_retirement(s, holder) && mistake != SPARES_UNRETIRED)
            return false;
        if (s->places[holder] == IN_TRASH)
            s->places[holder] = NOWHERE;
    }
    z->purged_holders |= 1 << holder;
    return true;
}

/* ---- the claims ---- */

static bool has_succeeded(const struct state *z)
{
    return z->purged_replicas == (1 << REPLICAS) - 1 && z->purged_holders == (1 << HOLDERS) - 1;
}

static bool broken(const void *state)
{
    const struct state *z = state;
    bool is_left = false;

    for (int i = 0; i < REPLICAS; i++)
        is_left |= z->replicas[i].record == WHOLE || z->replicas[i].has_file_in_trash;
    for (int id = 0; id < SETS; id++)
        is_left |= z->sets[id].has_file && (z->sets[id].places[0] != NOWHERE || z->sets[id].places[1] != NOWHERE);
    return has_succeeded(z) && is_left;
}

static bool is_settled(const void *state)
{
    const struct state *z = state;

    return !z->is_purging || has_succeeded(z);
}

static void begin(void *state, int chosen, bool wide)
{
    struct state *z = state;

    mistake = chosen;
    z->sets[SETS - 1].listing = wide ? UNBEGUN : DELETED;
    z->replicas[0].record = z->replicas[1].record = WHOLE;
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {"(shard set) is written, or becomes current", 1, advance},
        {"(shard set) is dropped, becomes old, or is deleted", 1, give_up},
        {"(shard set) goes to the trash of holder", HOLDERS, retire_shard},
        {"(replica) converts", 1, convert},
        {"(replica) is purged", 1, purge_replica},
        {"(holder) is purged", 1, purge_holder},
        {0},
    };
    static const struct move outside_moves[] = {
        {"(shard set) is begun", 1, begin_set},
        {"(shard set) moves to the second holder", 1, move_shard},
        {"(client) deletes the file", 1, delete_file},
        {"(operator) begins a purge", 1, begin_purge},
        {0},
    };

    return explore_main_with_progress(&(struct model){sizeof(struct state), SETS, moves, trials, begin, broken, NULL, NULL},
                                      &(struct progress){outside_moves, is_settled}, argc, argv);
}
