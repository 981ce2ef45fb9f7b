/* Moves of a single replica between the three data directories of one server (volume/engine/move/DESIGN.md). The nodes are the
 * directories. The server restarts at any step, with any of them missing. A single replica is the weakest case, because no peer
 * rejects an old generation.
 *
 * Claim: some directory has every acknowledged write, and so does the one that is served. The exception is a source that could not
 * be removed, between a start and the leader's first response. */
#include <stdint.h>

#include "tests/model/explore.h"

enum { DIRS = 3, NO_DIR = DIRS };

enum mistake {
    NONE,
    REMOVES_SOURCE_FIRST,
    WRITES_BESIDE_SOURCE,
    VOUCHES_WITHOUT_SOURCE,
    START_ALLOWS_WRITES,
    FOLLOWS_OLD_GENERATION,
    KEEPS_GENERATION,
    SERVES_VOID_TARGET,
    SERVES_TARGET_UNHEARD,
    ADMITS_TARGET,
    ADMITS_DRAINED_SOURCE,
};
static const struct trial trials[] = {
    [NONE] = {.name = "the rules", .holds = true},
    [REMOVES_SOURCE_FIRST] = {.name = "removes_source_first"},     /* before the target has its name */
    [WRITES_BESIDE_SOURCE] = {.name = "writes_beside_source"},     /* the target accepts writes while the source remains a member */
    [VOUCHES_WITHOUT_SOURCE] = {.name = "vouches_without_source"}, /* a start vouches although the source directory is missing */
    [START_ALLOWS_WRITES] = {.name = "start_allows_writes"},       /* a start allows writes before the set follows */
    [FOLLOWS_OLD_GENERATION] = {.name = "follows_old_generation"},
    [KEEPS_GENERATION] = {.name = "keeps_generation"},             /* a move begins without a new generation */
    [SERVES_VOID_TARGET] = {.name = "serves_void_target"},         /* a target is served although its set has changed since */
    [SERVES_TARGET_UNHEARD] = {.name = "serves_target_unheard"},   /* or before the leader could say whether it has */
    [ADMITS_TARGET] = {.name = "admits_target"},                   /* a target that cannot vouch counts as moved by hand */
    [ADMITS_DRAINED_SOURCE] = {.name = "admits_drained_source"},   /* so does a source that could store no set */
    {0},
};
static enum mistake mistake;

struct set {
    uint8_t generation, member; /* generation 0: none */
};

struct mark {
    uint8_t generation, from, source_removed; /* generation 0: none */
};

struct dir {
    uint8_t has_files, writes;
    struct mark mark;
    struct set set;
    uint8_t missing, read_only, draining, remained;
};

struct state {
    struct dir dirs[DIRS];
    struct set log;
    uint8_t proposed; /* the member that the leader has proposed */
    uint8_t acknowledged;
    uint8_t writes_left, moves_left, restarts_left, failures_left;

    /* the server's memory */
    struct set set;
    uint8_t served, target, held, heard;
    struct mark pending;
    uint8_t vouched;
};

static bool stands_in(const struct state *z)
{
    return z->vouched && z->set.generation == z->pending.generation && z->set.member == z->pending.from;
}

static bool serves(const struct state *z)
{
    bool pending = z->pending.generation != 0;

    if (z->served == NO_DIR || (z->dirs[z->served].remained && !z->heard))
        return false;
    if (pending && !z->pending.source_removed && !z->heard && mistake != SERVES_TARGET_UNHEARD)
        return false;
    if (z->set.generation == 0)
        return !pending || z->vouched;
    if (z->dirs[z->set.member].missing)
        return false;
    return z->set.member == z->served || stands_in(z) ||
           !((pending && mistake != SERVES_VOID_TARGET) || (z->dirs[z->served].draining && z->heard));
}

static void confirm(struct state *z)
{
    if (z->set.member == z->served && z->set.generation > z->pending.generation) {
        z->pending = (struct mark){0};
        z->vouched = false;
    }
}

static void install(struct state *z)
{
    z->set = z->log;
    struct dir *home = &z->dirs[stands_in(z) && !z->dirs[z->set.member].missing ? z->set.member : z->served];

    for (struct dir *d = z->dirs; d < z->dirs + DIRS; d++)
        if (!d->missing && !d->read_only)
            d->set = d == home ? z->set : (struct set){0};
    confirm(z);
}

/* ---- the server ---- */

static bool write_file(void *state, int i, int)
{
    struct state *z = state;
    bool waits = z->pending.generation != 0 && !z->pending.source_removed && mistake != WRITES_BESIDE_SOURCE;

    if (i != z->served || !serves(z) || z->held || waits || z->dirs[i].read_only || z->writes_left-- == 0)
        return false;
    z->dirs[i].writes = ++z->acknowledged;
    return true;
}

static bool name_target(void *state, int i, int)
{
    struct state *z = state;

    if (i != z->target || z->held || z->dirs[i].read_only)
        return false;
    z->held = true;
    z->dirs[i].has_files = mistake != REMOVES_SOURCE_FIRST;
    z->dirs[z->served].has_files = mistake != REMOVES_SOURCE_FIRST;
    z->dirs[i].writes = z->dirs[z->served].writes;
    z->dirs[i].mark = (struct mark){z->set.generation, z->served, false};
    return true;
}

static void remove_files(struct dir *d)
{
    d->has_files = d->writes = d->remained = 0;
    d->mark = (struct mark){0};
}

static bool switch_over(void *state, int i, int)
{
    struct state *z = state;

    if (i != z->target || !z->held)
        return false;
    struct dir *source = &z->dirs[z->served];

    z->pending = z->dirs[i].mark;
    z->pending.source_removed = !source->read_only;
    if (source->read_only)
        source->remained = true;
    else
        remove_files(source);
    z->served = (uint8_t)i;
    z->target = NO_DIR;
    z->vouched = true;
    z->held = false;
    return true;
}

/* The mark records the removal while the move is pending, and is removed afterwards. */
static bool update_mark(void *state, int i, int)
{
    struct state *z = state;

    if (i != z->served || z->dirs[i].read_only)
        return false;
    if (z->pending.generation != 0)
        z->dirs[i].mark = z->pending;
    else if (!z->dirs[0].remained && !z->dirs[1].remained && !z->dirs[2].remained)
        z->dirs[i].mark = (struct mark){0};
    return true;
}

static bool is_newer(const struct dir *a, const struct dir *b)
{
    return a->writes != b->writes ? a->writes > b->writes : a->mark.generation > b->mark.generation;
}

static void recover(struct state *z, struct dir *target)
{
    struct dir *source = &z->dirs[target->mark.from];

    z->vouched = !source->missing ? !(source->has_files && target->mark.source_removed)
                                  : target->mark.source_removed || mistake == VOUCHES_WITHOUT_SOURCE;
    if (z->vouched && !source->missing) {
        source->remained = source->read_only && source->has_files;
        target->mark.source_removed |= mistake == START_ALLOWS_WRITES && !source->read_only;
        if (!source->read_only)
            remove_files(source);
    }
    z->pending = target->mark;
    confirm(z);
}

static bool restart(void *state, int node, int missing)
{
    struct state *z = state;

    if (node != 0 || z->restarts_left-- == 0)
        return false;
    z->set = (struct set){0};
    z->pending = (struct mark){0};
    z->served = z->target = NO_DIR;
    z->held = z->heard = z->vouched = false;
    for (int i = 0; i < DIRS; i++) {
        struct dir *d = &z->dirs[i];

        d->missing = missing >> i & 1;
        if (!d->missing && d->has_files && (z->served == NO_DIR || is_newer(d, &z->dirs[z->served])))
            z->served = (uint8_t)i;
        if (!d->missing && d->set.generation > z->set.generation)
            z->set = d->set;
    }
    if (z->served != NO_DIR && z->dirs[z->served].mark.generation != 0)
        recover(z, &z->dirs[z->served]);
    return true;
}

/* A read-only directory is a source only while it is drained. */
static bool fail_or_recover(void *state, int i, int)
{
    struct state *z = state;

    z->dirs[i].read_only = !z->dirs[i].read_only;
    z->dirs[i].draining = true;
    return !z->dirs[i].read_only || z->failures_left-- > 0;
}

/* ---- the leader ---- */

static bool respond(void *state, int i, int)
{
    struct state *z = state;

    if (i != z->served || z->proposed != NO_DIR)
        return false;
    bool is_told = z->set.generation != 0 || !z->dirs[z->log.member].missing || z->dirs[i].draining || z->pending.generation != 0;

    if (z->log.generation != 0 && is_told)
        install(z);
    z->heard = true;
    return true;
}

static bool order_move(void *state, int i, int)
{
    struct state *z = state;
    const struct dir *to = &z->dirs[i];

    if (z->served != z->log.member || !z->heard || z->target != NO_DIR || z->pending.generation != 0 || z->proposed != NO_DIR ||
        to->missing || to->has_files || to->draining || z->moves_left-- == 0)
        return false;
    if (mistake != KEEPS_GENERATION || z->log.generation == 0)
        z->log.generation++;
    install(z);
    z->target = (uint8_t)i;
    return true;
}

static bool propose_target(void *state, int i, int)
{
    struct state *z = state;

    if (i != z->served || !z->vouched || z->pending.from != z->log.member || z->proposed != NO_DIR)
        return false;
    z->proposed = (uint8_t)i;
    return z->pending.generation == z->log.generation || mistake == FOLLOWS_OLD_GENERATION;
}

/* The older rule for files that an operator has moved by hand. */
static bool propose_newcomer(void *state, int i, int)
{
    struct state *z = state;
    const struct dir *member = &z->dirs[z->log.member];

    if (i != z->served || z->set.generation != 0 || (!member->missing && member->has_files) || z->proposed != NO_DIR)
        return false;
    z->proposed = (uint8_t)i;
    return (z->pending.generation == 0 || mistake == ADMITS_TARGET) && (!z->dirs[i].draining || mistake == ADMITS_DRAINED_SOURCE);
}

static bool end_proposal(void *state, int i, int commits)
{
    struct state *z = state;

    if (i != z->proposed)
        return false;
    if (commits)
        z->log = (struct set){z->log.generation + 1, z->proposed};
    z->proposed = NO_DIR;
    return true;
}

static bool broken(const void *state)
{
    const struct state *z = state;
    const struct dir *member = &z->dirs[z->log.member];
    bool kept = false;

    for (const struct dir *d = z->dirs; d < z->dirs + DIRS; d++)
        kept |= d->has_files && d->writes == z->acknowledged;
    return !kept || (member->has_files && member->writes != z->acknowledged) ||
           (serves(z) && z->dirs[z->served].writes != z->acknowledged);
}

static void begin(void *state, int chosen, bool wide)
{
    struct state *z = state;

    mistake = chosen;
    z->dirs[0].has_files = true;
    z->proposed = z->target = NO_DIR;
    z->writes_left = 1 + wide;
    z->moves_left = 2 + wide;
    z->restarts_left = 3 + wide;
    z->failures_left = 1;
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {"accepts a write", 1, write_file},
        {"becomes the target of a move", 1, order_move},
        {"gets its name while writes are held", 1, name_target},
        {"is switched to, and the source is removed if possible", 1, switch_over},
        {"updates its mark", 1, update_mark},
        {"is reported, and the leader responds", 1, respond},
        {"is proposed as the target of a move", 1, propose_target},
        {"is proposed as moved by hand", 1, propose_newcomer},
        {"ends its proposal; 1 if that is committed:", 2, end_proposal},
        {"becomes read-only, or writable again", 1, fail_or_recover},
        {"restarts with the server; the bits of the missing directories are", 1 << DIRS, restart},
        {0},
    };

    return explore_main(&(struct model){sizeof(struct state), DIRS, moves, trials, begin, broken, NULL, NULL}, argc, argv);
}
