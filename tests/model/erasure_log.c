/* A coded volume whose masters lose their log, or start from an old one without noticing (volume/encoding/DESIGN.md).  The servers
 * may lose dfs.sets too.  There are two replicas, and two shard sets (three in the long run).
 *
 * Claims: no replica has stubs into shards that have been retired; no replica is discarded unless the other can replace it; and the
 * replicas always end up on the shard set that the log calls current.
 *
 * An outdated log may give a generation to other contents than it had before.  So until a replica learns of a change by the new
 * leader, it may report although its view differs from the log.  The leader ignores such a report by its digest of the listed shard
 * sets, of which the model compares only the current and the old ones.  All holders of a shard set act as one. */
#include <stdint.h>
#include <string.h>

#include "tests/model/explore.h"

enum { REPLICAS = 2, SETS = 3, LISTED_MAX = 2 };

enum mistake {
    NONE,
    DELETES_DROPPED,
    IGNORES_DIGEST,
    REPORTS_BY_VIEW,
    REPORTS_ONLY_IF_USABLE,
    UNKNOWN_IS_DELETED,
    NEVER_RELISTS,
    CONFIRMS_RETIRING,
};
static const struct trial trials[] = {
    [NONE] = {.name = "the rules", .holds = true},
    [DELETES_DROPPED] = {.name = "deletes_dropped"},               /* a next set that is dropped is deleted without reports */
    [IGNORES_DIGEST] = {.name = "ignores_digest"},                 /* a report counts by its generation alone */
    [REPORTS_BY_VIEW] = {.name = "reports_by_view"},               /* a replica reports only sets that its view lists */
    [REPORTS_ONLY_IF_USABLE] = {.name = "reports_only_if_usable"}, /* it is silent while its view lacks its set */
    [UNKNOWN_IS_DELETED] = {.name = "unknown_is_deleted"},         /* a replica is discarded because the log lacks its set */
    [NEVER_RELISTS] = {.name = "never_relists"},                   /* a set that is in use is not taken back into the log */
    [CONFIRMS_RETIRING] = {.name = "confirms_retiring"},           /* a holder confirms a shard that it has been told to retire */
    {0},
};
static enum mistake mistake;

enum listing { UNLISTED, NEXT, CURRENT, OLD, CLOSED };
enum shards { UNBEGUN, UNWRITTEN, IN_PLACE, RETIRING, RETIRED };

/* A shard set appears here as a mask with one bit; 0 is none. */
struct replica {
    uint8_t uses, target, is_confirmed; /* the superblock's set; that of the running conversion */
    uint8_t sees_current, sees_usable;
    uint8_t has_generation, may_be_misled;
    uint8_t has_reported, reported; /* what the leader has heard in this generation */
};

struct state {
    struct replica replicas[REPLICAS];
    uint8_t log[SETS], backup[SETS], shards[SETS];
    uint8_t losses_left, is_discarded;
};

static uint8_t listed_as(const struct state *z, enum listing listing)
{
    uint8_t mask = 0;

    for (int id = 0; id < SETS; id++)
        mask |= (uint8_t)((z->log[id] == listing) << id);
    return mask;
}

static uint8_t usable(const struct state *z)
{
    return listed_as(z, CURRENT) | listed_as(z, OLD);
}

static uint8_t with_shards(const struct state *z, enum shards shards)
{
    uint8_t mask = 0;

    for (int id = 0; id < SETS; id++)
        mask |= (uint8_t)((z->shards[id] == shards) << id);
    return mask;
}

static bool has_room(const struct state *z)
{
    return SETS - __builtin_popcount(listed_as(z, UNLISTED)) < LISTED_MAX;
}

static bool is_reported_used(const struct state *z, int id)
{
    return (z->replicas[0].reported | z->replicas[1].reported) >> id & 1;
}

static bool is_reported_unused(const struct state *z, int id)
{
    return z->replicas[0].has_reported && z->replicas[1].has_reported && !is_reported_used(z, id);
}

static void forget_reports(struct state *z)
{
    for (int i = 0; i < REPLICAS; i++)
        z->replicas[i].has_reported = z->replicas[i].reported = 0;
}

static bool commit(struct state *z, int id, enum listing listing)
{
    z->log[id] = (uint8_t)listing;
    for (int i = 0; i < REPLICAS; i++) {
        z->replicas[i].may_be_misled &= !z->replicas[i].has_reported;
        z->replicas[i].has_generation = false;
    }
    forget_reports(z);
    return true;
}

static void order_retirement(struct state *z, int id)
{
    z->shards[id] = z->shards[id] == IN_PLACE || z->shards[id] == RETIRING ? RETIRING : RETIRED;
}

/* ---- the leader; the node is a shard set ---- */

static bool begin_set(void *state, int id, int)
{
    struct state *z = state;

    if (z->shards[id] != UNBEGUN || (id > 0 && z->shards[id - 1] == UNBEGUN) || !has_room(z) || listed_as(z, NEXT) != 0)
        return false;
    z->shards[id] = UNWRITTEN;
    return commit(z, id, NEXT);
}

static bool make_current(struct state *z, int id)
{
    for (int other = 0; other < SETS; other++)
        if (z->log[other] == CURRENT)
            z->log[other] = OLD;
    return commit(z, id, CURRENT);
}

static bool promote(void *state, int id, int)
{
    struct state *z = state;

    if (z->log[id] != NEXT || (z->shards[id] != UNWRITTEN && z->shards[id] != IN_PLACE))
        return false;
    if (z->shards[id] == UNWRITTEN) {
        z->shards[id] = IN_PLACE;
        return true;
    }
    return make_current(z, id);
}

static bool give_up(void *state, int id, int)
{
    struct state *z = state;

    if (z->log[id] == CURRENT)
        return z->shards[id] != IN_PLACE && commit(z, id, OLD);
    if (z->log[id] != NEXT)
        return false;
    if (mistake == DELETES_DROPPED)
        order_retirement(z, id);
    return commit(z, id, UNLISTED);
}

static bool retire(void *state, int id, int)
{
    struct state *z = state;

    if ((z->log[id] != OLD && z->log[id] != CLOSED) || !is_reported_unused(z, id))
        return false;
    return commit(z, id, z->log[id] == OLD ? CLOSED : UNLISTED);
}

static bool relist(void *state, int id, int)
{
    struct state *z = state;

    if (!is_reported_used(z, id) || usable(z) >> id & 1)
        return false;
    if (z->log[id] != UNLISTED)
        return z->log[id] == NEXT ? make_current(z, id) : commit(z, id, OLD);
    uint8_t sound = listed_as(z, CURRENT) & with_shards(z, IN_PLACE);

    for (int other = 0; other < SETS && !has_room(z); other++)
        if (!is_reported_used(z, other) && !(sound >> other & 1))
            z->log[other] = UNLISTED;
    if (mistake == NEVER_RELISTS || !has_room(z) || z->shards[id] != IN_PLACE)
        return false;
    return sound == 0 ? make_current(z, id) : commit(z, id, OLD);
}

static bool remove_shards(void *state, int id, int)
{
    struct state *z = state;

    if (z->shards[id] != RETIRING)
        return false;
    z->shards[id] = RETIRED;
    return true;
}

/* ---- a replica ---- */

static bool learn(void *state, int i, int)
{
    struct state *z = state;

    if (i >= REPLICAS)
        return false;
    z->replicas[i].sees_current = listed_as(z, CURRENT);
    z->replicas[i].sees_usable = usable(z);
    z->replicas[i].has_generation = true;
    z->replicas[i].may_be_misled = false;
    return true;
}

static bool report(void *state, int i, int)
{
    struct state *z = state;

    if (i >= REPLICAS)
        return false;
    struct replica *r = &z->replicas[i];

    if ((!r->has_generation && !r->may_be_misled) || (mistake == REPORTS_ONLY_IF_USABLE && (r->uses & ~r->sees_usable)))
        return false;
    r->has_reported = (r->sees_current == listed_as(z, CURRENT) && r->sees_usable == usable(z)) || mistake == IGNORES_DIGEST;
    r->reported = (r->uses | r->target) & (mistake == REPORTS_BY_VIEW ? r->sees_usable : UINT8_MAX);
    return true;
}

enum conversion_step { BEGIN, CONFIRM, SWAP, ABANDON, CONVERSION_STEPS };

static bool convert(void *state, int i, int step)
{
    struct state *z = state;

    if (i >= REPLICAS)
        return false;
    struct replica *r = &z->replicas[i];
    uint8_t confirmed = with_shards(z, IN_PLACE) | (mistake == CONFIRMS_RETIRING ? with_shards(z, RETIRING) : 0);

    if (step == BEGIN) {
        if (r->target != 0 || r->uses == r->sees_current || (r->uses & ~r->sees_usable))
            return false;
        r->target = r->sees_current;
        r->uses = r->target == 0 ? 0 : r->uses; /* decoding needs no confirmation */
    } else if (step == CONFIRM) {
        r->is_confirmed |= (r->target & confirmed) != 0;
    } else {
        r->uses = step == SWAP && r->is_confirmed ? r->target : r->uses;
        r->target = r->is_confirmed = 0;
    }
    return true;
}

static bool replace(void *state, int i, int)
{
    struct state *z = state;

    if (i >= REPLICAS || !(z->replicas[i].reported & z->replicas[i].uses & listed_as(z, UNLISTED)))
        return false;
    const struct replica *peer = &z->replicas[1 - i];

    if (peer->uses & ~usable(z)) {
        z->is_discarded = mistake == UNKNOWN_IS_DELETED;
        return true;
    }
    z->replicas[i] = (struct replica){.uses = peer->uses};
    return commit(z, 0, z->log[0]);
}

/* ---- operators and faults ---- */

static bool decode(void *state, int id, int)
{
    struct state *z = state;

    return z->log[id] == CURRENT && commit(z, id, OLD);
}

/* The leader does this by itself if the log has the record, and otherwise for an operator. */
static bool discard(void *state, int id, int)
{
    struct state *z = state;

    if (z->log[id] != UNLISTED || z->shards[id] == UNBEGUN || !is_reported_unused(z, id))
        return false;
    order_retirement(z, id);
    return true;
}

static bool elect(void *state, int node, int)
{
    struct state *z = state;

    forget_reports(z);
    return node == 0;
}

/* Without this move, the backup is an empty log. */
static bool back_up(void *state, int node, int)
{
    struct state *z = state;

    memcpy(z->backup, z->log, sizeof z->log);
    return node == 0 && z->losses_left > 0;
}

static bool lose_log(void *state, int node, int loses_views)
{
    struct state *z = state;

    if (node != 0 || z->losses_left == 0)
        return false;
    memcpy(z->log, z->backup, sizeof z->log);
    if (--z->losses_left == 0)
        memset(z->backup, 0, sizeof z->backup);
    for (int i = 0; i < REPLICAS; i++) {
        z->replicas[i].has_generation = false;
        z->replicas[i].may_be_misled = true;
        if (loses_views >> i & 1)
            z->replicas[i] = (struct replica){.uses = z->replicas[i].uses, .may_be_misled = true};
    }
    return elect(z, 0, 0);
}

/* ---- the claims ---- */

static bool broken(const void *state)
{
    const struct state *z = state;

    return z->is_discarded || ((z->replicas[0].uses | z->replicas[1].uses) & with_shards(z, RETIRED));
}

/* Unlisted shards may stay, because some wait for an operator. */
static bool is_settled(const void *state)
{
    const struct state *z = state;
    uint8_t current = listed_as(z, CURRENT);

    return z->replicas[0].uses == current && z->replicas[1].uses == current &&
           (current | listed_as(z, UNLISTED)) == (1 << SETS) - 1;
}

static void sort(void *state)
{
    struct state *z = state;
    struct replica first = z->replicas[0];

    if (memcmp(&first, &z->replicas[1], sizeof first) > 0) {
        z->replicas[0] = z->replicas[1];
        z->replicas[1] = first;
    }
}

static void begin(void *state, int chosen, bool wide)
{
    struct state *z = state;

    mistake = chosen;
    z->losses_left = wide ? 2 : 1;
    z->shards[SETS - 1] = wide ? UNBEGUN : RETIRED;
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {"(shard set) is written, or becomes current", 1, promote},
        {"(shard set) is given up", 1, give_up},
        {"(shard set) is closed or unlisted", 1, retire},
        {"(shard set) is used, and is listed as current or old", 1, relist},
        {"(shard set) is removed by its holders", 1, remove_shards},
        {"(replica) learns the log", 1, learn},
        {"(replica) reports", 1, report},
        {"(replica) converts: 0 begins, 1 asks the holders, 2 swaps, 3 gives up;", CONVERSION_STEPS, convert},
        {"(replica) is replaced", 1, replace},
        {0},
    };
    static const struct move outside_moves[] = {
        {"(shard set) is begun", 1, begin_set},
        {"(shard set) becomes old without a successor", 1, decode},
        {"(shard set) is unlisted and unused, and is deleted", 1, discard},
        {"(leader) is replaced", 1, elect},
        {"(leader) has its log backed up", 1, back_up},
        {"(leader) starts from the backup; dfs.sets is lost on the replicas of mask", 1 << REPLICAS, lose_log},
        {0},
    };

    return explore_main_with_progress(&(struct model){sizeof(struct state), SETS, moves, trials, begin, broken, NULL, sort},
                                      &(struct progress){outside_moves, is_settled}, argc, argv);
}
