/* Undo and expiry of a coded volume (volume/encoding/DESIGN.md): two replicas and two shard sets, through a re-encode, the deletion
 * of the collection, a policy's ttl, and the undo of either.
 *
 * Claims: the shards of a replica leave their place only with the whole volume; a volume with a young write does not expire; a
 * replica that has seen a file deleted can restore it; and the shards follow a replica that returns, unless the trash has dropped
 * them.  An order to move shards to the trash may take effect at any time after the undo.
 *
 * All holders of a shard set act as one.  expiry.c checks the clocks and calls of an expiry, and erasure_coding.c checks conversion
 * and retirement; those are atomic here. */
#include <stdint.h>

#include "tests/model/explore.h"

enum { REPLICAS = 2, SETS = 2 };

enum mistake {
    NONE,
    DROPS_DEAD_STUBS,
    KEEPS_DEAD_STUBS,
    STUBS_HAVE_NO_TIME,
    SHARDS_EXPIRE_FIRST,
    ONLY_CURRENT_RETURNS,
    RETURNS_ONLY_ONCE,
};
static const struct trial trials[] = {
    [NONE] = {.name = "the rules", .holds = true},
    [DROPS_DEAD_STUBS] = {.name = "drops_dead_stubs"},         /* a conversion does not retain the files of dead stubs */
    [KEEPS_DEAD_STUBS] = {.name = "keeps_dead_stubs"},         /* it retains them as stubs */
    [STUBS_HAVE_NO_TIME] = {.name = "stubs_have_no_time"},     /* a replica's newest write is sought among its whole records */
    [SHARDS_EXPIRE_FIRST] = {.name = "shards_expire_first"},   /* the shard sets are deleted when the expiry is ordered */
    [ONLY_CURRENT_RETURNS] = {.name = "only_current_returns"}, /* an undo leaves the old shard set in the trash */
    [RETURNS_ONLY_ONCE] = {.name = "returns_only_once"},       /* a set that is current again is not sought in the trash */
    {0},
};
static enum mistake mistake;

enum listing { UNBEGUN, CURRENT, OLD, DELETED };
enum place { NOWHERE, IN_PLACE, IN_TRASH };
enum phase { LIVE, EXPIRING, GONE };
enum form { WHOLE, STUB, LOST };

struct shard_set {
    uint8_t listing, place, is_ordered_out, was_current, went_with_volume;
};

/* A shard set appears here as a mask with one bit; 0 is none. */
struct replica {
    uint8_t place, is_ordered_out, uses;
    uint8_t young_form;         /* of the young write */
    uint8_t dead_in, dead_form; /* the set that has the file which may be deleted, if its form is STUB */
};

struct state {
    struct shard_set sets[SETS];
    struct replica replicas[REPLICAS];
    uint8_t phase, deletions_left;
    uint8_t has_young_write, is_file_deleted, has_expired_early;
};

static uint8_t listed_as(const struct state *z, enum listing listing)
{
    return (z->sets[0].listing == listing) | (z->sets[1].listing == listing) << 1;
}

static bool are_shards_in_place(const struct state *z, uint8_t mask)
{
    return !(mask & ~((z->sets[0].place == IN_PLACE) | (z->sets[1].place == IN_PLACE) << 1));
}

static int replicas_in_place(const struct state *z)
{
    return (z->replicas[0].place == IN_PLACE) + (z->replicas[1].place == IN_PLACE);
}

/* By the replicas of a volume that exists. */
static uint8_t used(const struct state *z)
{
    uint8_t mask = 0;

    for (int i = 0; i < REPLICAS && z->phase != GONE; i++)
        mask |= z->replicas[i].place == IN_PLACE ? z->replicas[i].uses : 0;
    return mask;
}

static bool is_complete(const struct state *z)
{
    return z->phase == LIVE && replicas_in_place(z) == REPLICAS;
}

static void delete_set(struct state *z, int id)
{
    struct shard_set *s = &z->sets[id];

    if (s->listing != CURRENT && s->listing != OLD)
        return;
    s->went_with_volume = z->phase == GONE;
    s->was_current = s->listing == CURRENT;
    s->listing = DELETED;
    s->is_ordered_out = true;
}

/* ---- a live volume ---- */

static bool encode(void *state, int id, int)
{
    struct state *z = state;

    if (!is_complete(z) || z->sets[id].listing != UNBEGUN || (id > 0 && z->sets[0].listing == UNBEGUN))
        return false;
    if (z->sets[0].listing == CURRENT)
        z->sets[0].listing = OLD;
    z->sets[id] = (struct shard_set){.listing = CURRENT, .place = IN_PLACE};
    return true;
}

/* The young write may have become a stub; whether it has depends on when the set was written. */
static bool convert(void *state, int i, int encodes_young)
{
    struct state *z = state;
    struct replica *r = &z->replicas[i];
    uint8_t current = listed_as(z, CURRENT);

    if (z->phase > EXPIRING || r->place != IN_PLACE || r->uses == current || (r->uses & ~listed_as(z, OLD)) ||
        !are_shards_in_place(z, r->uses | current))
        return false;
    r->uses = current;
    r->young_form = z->has_young_write && encodes_young && current != 0 ? STUB : WHOLE;
    if (!z->is_file_deleted) {
        r->dead_in = current;
        r->dead_form = current != 0 ? STUB : WHOLE;
    } else if (r->dead_form == STUB && mistake != KEEPS_DEAD_STUBS) {
        r->dead_in = 0;
        r->dead_form = mistake == DROPS_DEAD_STUBS ? LOST : WHOLE;
    }
    return true;
}

static bool retire(void *state, int id, int)
{
    struct state *z = state;

    if (z->sets[id].listing != OLD || !is_complete(z) || used(z) >> id & 1)
        return false;
    delete_set(z, id);
    return true;
}

static bool repair(void *state, int i, int)
{
    struct state *z = state;

    if (z->phase != LIVE || z->replicas[i].place == IN_PLACE)
        return false;
    z->replicas[i] = z->replicas[1 - i];
    return true;
}

static bool write_or_delete(void *state, int node, int deletes)
{
    struct state *z = state;

    if (node != 0 || z->phase > EXPIRING || replicas_in_place(z) == 0)
        return false;
    z->is_file_deleted |= (uint8_t)deletes;
    z->has_young_write |= !deletes;
    return true;
}

/* ---- deletion ---- */

static bool order_deletion(void *state, int node, int is_expiry)
{
    struct state *z = state;

    if (node != 0 || !is_complete(z) || z->deletions_left == 0)
        return false;
    z->deletions_left--;
    z->phase = is_expiry ? EXPIRING : GONE;
    z->replicas[0].is_ordered_out = z->replicas[1].is_ordered_out = true;
    for (int id = 0; id < SETS && (!is_expiry || mistake == SHARDS_EXPIRE_FIRST); id++)
        delete_set(z, id);
    return true;
}

static bool trash_replica(void *state, int i, int)
{
    struct state *z = state;
    struct replica *r = &z->replicas[i];

    if (!r->is_ordered_out)
        return false;
    r->is_ordered_out = false;
    if (z->phase == EXPIRING && z->has_young_write && !(mistake == STUBS_HAVE_NO_TIME && r->young_form == STUB))
        return true;
    z->has_expired_early |= z->phase == EXPIRING && z->has_young_write;
    r->place = IN_TRASH;
    return true;
}

static bool end_expiry(void *state, int node, int)
{
    struct state *z = state;

    if (node != 0 || z->phase != EXPIRING || z->replicas[0].is_ordered_out || z->replicas[1].is_ordered_out)
        return false;
    z->phase = replicas_in_place(z) > 0 ? LIVE : GONE;
    for (int id = 0; id < SETS && z->phase == GONE; id++)
        delete_set(z, id);
    return true;
}

static bool trash_shards(void *state, int id, int)
{
    struct shard_set *s = &((struct state *)state)->sets[id];

    if (s->is_ordered_out && s->place == IN_PLACE)
        s->place = IN_TRASH;
    s->is_ordered_out = false;
    return true;
}

static bool drop_from_trash(void *state, int id, int)
{
    struct state *z = state;

    if (z->sets[id].place != IN_TRASH)
        return false;
    z->sets[id].place = NOWHERE;
    return true;
}

/* ---- undo ---- */

static bool restore_replica(void *state, int i, int)
{
    struct state *z = state;

    if (z->phase != GONE || replicas_in_place(z) > 0)
        return false;
    z->replicas[i].place = IN_PLACE;
    z->phase = LIVE;
    return true;
}

static bool restore_shards(void *state, int id, int)
{
    struct state *z = state;
    struct shard_set *s = &z->sets[id];

    if (!(used(z) >> id & 1) || s->place != IN_TRASH || (mistake == ONLY_CURRENT_RETURNS && !s->was_current) ||
        (mistake == RETURNS_ONLY_ONCE && s->listing == CURRENT))
        return false;
    s->place = IN_PLACE;
    return true;
}

static bool relist(void *state, int id, int)
{
    struct state *z = state;
    struct shard_set *s = &z->sets[id];

    if (!(used(z) >> id & 1) || s->listing != DELETED || s->place != IN_PLACE)
        return false;
    s->listing = listed_as(z, CURRENT) == 0 ? CURRENT : OLD;
    return true;
}

/* ---- the claims ---- */

static bool broken(const void *state)
{
    const struct state *z = state;
    uint8_t excused = z->sets[0].went_with_volume | z->sets[1].went_with_volume << 1;

    for (int i = 0; i < REPLICAS && z->phase != GONE; i++) {
        const struct replica *r = &z->replicas[i];

        if (r->place == IN_PLACE &&
            (r->dead_form == LOST || (r->dead_in & ~r->uses) || !are_shards_in_place(z, r->uses & ~excused)))
            return true;
    }
    return z->has_expired_early;
}

static bool is_settled(const void *state)
{
    const struct state *z = state;
    uint8_t dropped = (z->sets[0].place == NOWHERE) | (z->sets[1].place == NOWHERE) << 1, current = listed_as(z, CURRENT);

    if (z->phase == GONE || ((used(z) | current) & dropped))
        return true;
    return is_complete(z) && listed_as(z, OLD) == 0 && used(z) == current && are_shards_in_place(z, current) &&
           !z->sets[0].is_ordered_out && !z->sets[1].is_ordered_out;
}

static void begin(void *state, int chosen, bool wide)
{
    struct state *z = state;

    mistake = chosen;
    z->replicas[0].place = z->replicas[1].place = IN_PLACE;
    z->deletions_left = wide ? 4 : 2;
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {"(replica) converts; the young write becomes a stub:", 2, convert},
        {"(shard set) is retired", 1, retire},
        {"(replica) is repaired", 1, repair},
        {"(replica) receives the order to go to the trash", 1, trash_replica},
        {"(leader) sees how the expiry has ended", 1, end_expiry},
        {"(shard set) receives the order to go to the trash", 1, trash_shards},
        {"(shard set) is restored", 1, restore_shards},
        {"(shard set) is listed again", 1, relist},
        {0},
    };
    static const struct move outside_moves[] = {
        {"(shard set) is encoded, and becomes current", 1, encode},
        {"(client) 0 writes, 1 deletes a file:", 2, write_or_delete},
        {"(leader) 0 deletes the collection, 1 orders the expiry:", 2, order_deletion},
        {"(shard set) is dropped from the trash", 1, drop_from_trash},
        {"(replica) returns by an undo", 1, restore_replica},
        {0},
    };

    return explore_main_with_progress(&(struct model){sizeof(struct state), SETS, moves, trials, begin, broken, NULL, NULL},
                                      &(struct progress){outside_moves, is_settled}, argc, argv);
}
