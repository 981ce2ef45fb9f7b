/* Undo and expiry of a coded volume (volume/encoding/DESIGN.md): two replicas and two shard sets, through a re-encode, the deletion
 * of the collection, a policy's ttl, and the undo of either.
 *
 * Claims: the shards of a replica that serves are in place; a volume with a young write does not expire; a replica that has seen a
 * file deleted can restore it; and an undo brings the volume back unless the trash has dropped its shards.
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
    VOLUME_RETURNS_FIRST,
    ONLY_CURRENT_RETURNS,
    OBEYS_LATE_ORDER,
    RETIRES_DURING_UNDO,
};
static const struct trial trials[] = {
    [NONE] = {.name = "the rules", .holds = true},
    [DROPS_DEAD_STUBS] = {.name = "drops_dead_stubs"},         /* a conversion does not retain the files of dead stubs */
    [KEEPS_DEAD_STUBS] = {.name = "keeps_dead_stubs"},         /* it retains them as stubs */
    [STUBS_HAVE_NO_TIME] = {.name = "stubs_have_no_time"},     /* a replica's newest write is sought among its whole records */
    [SHARDS_EXPIRE_FIRST] = {.name = "shards_expire_first"},   /* the shard sets are deleted when the expiry is ordered */
    [VOLUME_RETURNS_FIRST] = {.name = "volume_returns_first"}, /* a replica returns whether or not its shards have */
    [ONLY_CURRENT_RETURNS] = {.name = "only_current_returns"}, /* an undo leaves the old shard set in the trash */
    [OBEYS_LATE_ORDER] = {.name = "obeys_late_order"},         /* an order from before the undo still retires shards */
    [RETIRES_DURING_UNDO] = {.name = "retires_during_undo"},   /* a set counts as unused while the replicas are in the trash */
    {0},
};
static enum mistake mistake;

enum listing { UNBEGUN, CURRENT, OLD, DELETED };
enum place { NOWHERE, IN_PLACE, IN_TRASH };
enum phase { LIVE, EXPIRING, GONE, UNDOING };
enum form { WHOLE, STUB, LOST };

struct shard_set {
    uint8_t listing, place, is_ordered_out, was_current;
};

/* A shard set appears here as a mask with one bit; 0 is none. */
struct replica {
    uint8_t place, is_ordered_out, is_returning, uses;
    uint8_t young_form;         /* of the young write */
    uint8_t dead_in, dead_form; /* the set that has the file which may be deleted, if its form is STUB */
};

struct state {
    struct shard_set sets[SETS];
    struct replica replicas[REPLICAS];
    uint8_t phase, deletions_left;
    uint8_t has_young_write, is_file_deleted, has_trash_dropped, has_expired_early;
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

static bool is_complete(const struct state *z)
{
    return z->phase == LIVE && replicas_in_place(z) == REPLICAS;
}

static void delete_set(struct shard_set *s)
{
    if (s->listing != CURRENT && s->listing != OLD)
        return;
    s->was_current = s->listing == CURRENT;
    s->listing = DELETED;
    s->is_ordered_out = true;
}

/* ---- a live volume ---- */

static bool encode(void *state, int id, int way)
{
    struct state *z = state;

    (void)way;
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

    if (z->phase > EXPIRING || r->place != IN_PLACE || r->uses == current || !are_shards_in_place(z, current))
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

static bool retire(void *state, int id, int way)
{
    struct state *z = state;

    (void)way;
    if (z->sets[id].listing != OLD || !(is_complete(z) || (z->phase == UNDOING && mistake == RETIRES_DURING_UNDO)))
        return false;
    for (int i = 0; i < REPLICAS; i++)
        if (z->replicas[i].place == IN_PLACE && z->replicas[i].uses >> id & 1)
            return false;
    delete_set(&z->sets[id]);
    return true;
}

static bool repair(void *state, int i, int way)
{
    struct state *z = state;

    (void)way;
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
    z->is_file_deleted |= deletes;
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
        delete_set(&z->sets[id]);
    return true;
}

static bool trash_replica(void *state, int i, int way)
{
    struct state *z = state;
    struct replica *r = &z->replicas[i];

    (void)way;
    if (!r->is_ordered_out)
        return false;
    r->is_ordered_out = false;
    if (z->phase == EXPIRING && z->has_young_write && !(mistake == STUBS_HAVE_NO_TIME && r->young_form == STUB))
        return true;
    z->has_expired_early |= z->phase == EXPIRING && z->has_young_write;
    r->place = IN_TRASH;
    return true;
}

static bool end_expiry(void *state, int node, int way)
{
    struct state *z = state;

    (void)way;
    if (node != 0 || z->phase != EXPIRING || z->replicas[0].is_ordered_out || z->replicas[1].is_ordered_out)
        return false;
    z->phase = replicas_in_place(z) > 0 ? LIVE : GONE;
    for (int id = 0; id < SETS && z->phase == GONE; id++)
        delete_set(&z->sets[id]);
    return true;
}

static bool trash_shards(void *state, int id, int way)
{
    struct shard_set *s = &((struct state *)state)->sets[id];

    (void)way;
    if (s->is_ordered_out && s->place == IN_PLACE)
        s->place = IN_TRASH;
    s->is_ordered_out = false;
    return true;
}

static bool drop_from_trash(void *state, int id, int way)
{
    struct state *z = state;

    (void)way;
    if (z->sets[id].place != IN_TRASH)
        return false;
    z->sets[id].place = NOWHERE;
    z->has_trash_dropped = true;
    return true;
}

/* ---- undo ---- */

static bool begin_undo(void *state, int node, int way)
{
    struct state *z = state;

    (void)way;
    if (node != 0 || z->phase != GONE || replicas_in_place(z) > 0)
        return false;
    z->phase = UNDOING;
    return true;
}

/* A set returns as old, so the replicas decode or are encoded again. */
static bool restore_shards(void *state, int id, int way)
{
    struct state *z = state;
    struct shard_set *s = &z->sets[id];

    (void)way;
    if (z->phase != UNDOING || s->listing != DELETED || s->place == NOWHERE || (mistake == ONLY_CURRENT_RETURNS && !s->was_current))
        return false;
    *s = (struct shard_set){.listing = OLD, .place = IN_PLACE, .is_ordered_out = s->is_ordered_out && mistake == OBEYS_LATE_ORDER};
    return true;
}

/* The call that follows a look at the shards may arrive late. */
static bool restore_replica(void *state, int i, int way)
{
    struct state *z = state;
    struct replica *r = &z->replicas[i];

    (void)way;
    if (z->phase != UNDOING)
        return false;
    if (!r->is_returning) {
        r->is_returning = mistake == VOLUME_RETURNS_FIRST || (!(r->uses & ~listed_as(z, OLD)) && are_shards_in_place(z, r->uses));
        return true;
    }
    r->place = IN_PLACE;
    z->replicas[0].is_returning = z->replicas[1].is_returning = false;
    z->phase = LIVE;
    return true;
}

/* ---- the claims ---- */

static bool broken(const void *state)
{
    const struct state *z = state;

    for (int i = 0; i < REPLICAS && z->phase <= EXPIRING; i++) {
        const struct replica *r = &z->replicas[i];

        if (r->place == IN_PLACE && (r->dead_form == LOST || !are_shards_in_place(z, r->uses | r->dead_in)))
            return true;
    }
    return z->has_expired_early;
}

static bool is_settled(const void *state)
{
    const struct state *z = state;

    return z->phase == GONE || (z->phase == UNDOING && z->has_trash_dropped) || (is_complete(z) && listed_as(z, OLD) == 0);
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
        {"(replica) is chosen by the undo, or returns", 1, restore_replica},
        {0},
    };
    static const struct move outside_moves[] = {
        {"(shard set) is encoded, and becomes current", 1, encode},
        {"(client) 0 writes, 1 deletes a file:", 2, write_or_delete},
        {"(leader) 0 deletes the collection, 1 orders the expiry:", 2, order_deletion},
        {"(shard set) is dropped from the trash", 1, drop_from_trash},
        {"(operator) begins an undo", 1, begin_undo},
        {0},
    };

    return explore_main_with_progress(&(struct model){sizeof(struct state), SETS, moves, trials, begin, broken, NULL, NULL},
                                      &(struct progress){outside_moves, is_settled}, argc, argv);
}
