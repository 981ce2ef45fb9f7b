/* The deletion of a volume by the ttl of its collection's policy (master/policy/DESIGN.md): two servers, a leader, and a client.
 *
 * Claims: a write, delete or undo that was acknowledged less than a ttl ago is on a member of the replica set; an undo brings back
 * all that was acknowledged; and nothing is deleted once every server has heard that the ttl is gone.
 *
 * A tick is one ttl.  The heartbeats' modification times are left out, so the leader may begin at any time, and any backfill may
 * be waiting for space.  The model assumes that only one clock is ever wrong, that a server which has stamped a write too early
 * does not restart with a corrected clock within the ttl, and that all servers are up during an undo.  replicas.c checks the
 * changes of the set, which are atomic here. */
#include <stdint.h>
#include <string.h>

#include "tests/model/explore.h"

enum { SERVERS = 2, LEADER = SERVERS, NODES, NOBODY = NODES, LONG_AGO = -2, OLD_FILE = 1 };

enum mistake {
    NONE_WITH_CLOCKS, NONE_WITH_SETS, NONE,
    CHECKS_ONCE, SKIPS_SAME_CONTENT, UNDO_KEEPS_TIME, UNDO_TAKES_ANY, MOVE_KEEPS_TIME, TRUSTS_LEADER, IGNORES_CUTOFF,
    WALL_CLOCK_ONLY, IGNORES_OFFLINE, IGNORES_STALE, NO_FIRST_CALL, NO_SECOND_LOOK, NO_FENCE, IGNORES_LIMITS,
};
static const struct trial trials[] = {
    [NONE_WITH_CLOCKS] = {.name = "the rules with wrong clocks", .holds = true},
    [NONE_WITH_SETS] = {.name = "the rules with other faults", .holds = true},
    [NONE] = {.name = "the rules with all faults", .holds = true, .wide_only = true},
    [CHECKS_ONCE] = {.name = "checks_once"},               /* a server does not check again after it has stopped the writes */
    [SKIPS_SAME_CONTENT] = {.name = "skips_same_content"}, /* a put of what is stored already appends nothing */
    [UNDO_KEEPS_TIME] = {.name = "undo_keeps_time"},       /* a replica returns from the trash with its old modification time */
    [UNDO_TAKES_ANY] = {.name = "undo_takes_any"},         /* an undo does not prefer the newest replica in the trash */
    [MOVE_KEEPS_TIME] = {.name = "move_keeps_time"},       /* the target of a local move has the times of the move's start */
    [TRUSTS_LEADER] = {.name = "trusts_leader"},           /* a server does not consult its own clocks */
    [IGNORES_CUTOFF] = {.name = "ignores_cutoff"},         /* it consults only its own clocks */
    [WALL_CLOCK_ONLY] = {.name = "wall_clock_only"},       /* it does not consult its monotonic clock */
    [IGNORES_OFFLINE] = {.name = "ignores_offline"},       /* the leader begins although a replica is offline */
    [IGNORES_STALE] = {.name = "ignores_stale"},           /* it does not call a replica that is being backfilled */
    [NO_FIRST_CALL] = {.name = "no_first_call"},           /* it orders the deletion without asking first */
    [NO_SECOND_LOOK] = {.name = "no_second_look"},         /* it does not notice a new generation between the two calls */
    [NO_FENCE] = {.name = "no_fence"},                     /* a server executes the call of a leader that it knows is deposed */
    [IGNORES_LIMITS] = {.name = "ignores_limits"},         /* it does not compare the call with the ttl that it was told last */
    {0},
};
static enum mistake mistake;

/* What may happen in a trial, any number of times.  Each mistake gets only the faults that reveal it, which keeps the run short. */
enum fault { CLOCKS = 1, RESTARTS = 2, OFFLINE = 4, BACKUPS = 8, MOVES = 16, ELECTIONS = 32, REMOVAL = 64, ALL_FAULTS = 127 };
static const uint8_t faults_of[IGNORES_LIMITS + 1] = {
    [NONE_WITH_CLOCKS] = CLOCKS | RESTARTS,
    [NONE_WITH_SETS] = ALL_FAULTS & ~CLOCKS,
    [NONE] = ALL_FAULTS,
    [MOVE_KEEPS_TIME] = MOVES,
    [TRUSTS_LEADER] = CLOCKS,
    [IGNORES_CUTOFF] = CLOCKS | RESTARTS,
    [WALL_CLOCK_ONLY] = CLOCKS,
    [IGNORES_OFFLINE] = OFFLINE | BACKUPS,
    [IGNORES_STALE] = OFFLINE | BACKUPS,
    [NO_FIRST_CALL] = OFFLINE | BACKUPS,
    [NO_SECOND_LOOK] = OFFLINE | BACKUPS,
    [NO_FENCE] = OFFLINE | BACKUPS | ELECTIONS,
    [IGNORES_LIMITS] = REMOVAL,
};

enum role { FULL, BACKFILLING, EXPECTED, OUTSIDE };
enum call { NO_CALL, ASKED, AGREED, ORDERED, CHECKED };

struct times {
    int8_t modified;    /* the wall clock's reading at the last write, minus the true time now */
    uint8_t was_recent; /* by the monotonic clock */
};

struct server {
    uint8_t role;
    uint8_t content, trash; /* one bit for each write; 0 = no replica */
    struct times times, times_of_move;
    uint8_t is_moving;
    uint8_t call, is_call_deposed, is_called_as_stale;
    int8_t cutoff; /* the error of the leader's clock when it made the call */
    uint8_t knows_ttl, knows_term;
};

struct state {
    struct server servers[SERVERS];
    uint8_t wrong_clock; /* whose, or NOBODY */
    int8_t clock_error;
    uint8_t has_ttl, has_new_generation; /* the latter since the first call */
    uint8_t writing, acknowledged, young; /* bits of writes */
    uint8_t writes_left, was_restored;
    uint8_t is_violated;
};

static int8_t clock_of(const struct state *z, int node) { return z->wrong_clock == node ? z->clock_error : 0; }
static struct server *peer_of(struct state *z, int i) { return &z->servers[SERVERS - 1 - i]; }
static bool is_deleted(const struct state *z) { return z->servers[0].role != FULL && z->servers[1].role != FULL; }
static bool allows(enum fault fault) { return (faults_of[mistake] & fault) != 0; }
static void stamp(struct state *z, int i) { z->servers[i].times = (struct times){clock_of(z, i), true}; }
static void age(int8_t *time) { *time = (int8_t)(*time > LONG_AGO && allows(CLOCKS) ? *time - 1 : LONG_AGO); }

/* ---- time ---- */

static bool tick(void *state, int node, int)
{
    struct state *z = state;

    for (struct server *s = z->servers; s < z->servers + SERVERS; s++) {
        age(&s->times.modified);
        age(&s->times_of_move.modified);
        s->times.was_recent = s->times_of_move.was_recent = false;
    }
    z->young = 0;
    return node == LEADER && z->writing == 0;
}

static bool set_clock(void *state, int node, int way)
{
    struct state *z = state;

    if (!allows(CLOCKS) || (z->wrong_clock != node && z->wrong_clock != NOBODY))
        return false;
    z->wrong_clock = (uint8_t)node;
    z->clock_error = (int8_t)(way - 1);
    return true;
}

/* ---- the client ---- */

static bool store(void *state, int i, int is_same_content)
{
    struct state *z = state;

    if (i == LEADER || z->servers[i].role > BACKFILLING || z->servers[i].content == 0 || (z->servers[i].content & z->writing))
        return false;
    if (z->writing == 0 && z->writes_left == 0)
        return false;
    if (z->writing == 0)
        z->writing = (uint8_t)(OLD_FILE << z->writes_left--);
    z->servers[i].content |= z->writing;
    if (!is_same_content || mistake != SKIPS_SAME_CONTENT)
        stamp(z, i);
    return true;
}

static bool end_write(void *state, int node, int succeeds)
{
    struct state *z = state;

    for (const struct server *s = z->servers; s < z->servers + SERVERS; s++)
        if (succeeds && s->role <= BACKFILLING && !(s->content & z->writing))
            return false;
    z->acknowledged |= succeeds ? z->writing : 0;
    z->young |= succeeds ? z->writing : 0;
    z->writing = 0;
    return node == LEADER && !(succeeds && is_deleted(z));
}

static bool undo(void *state, int i, int)
{
    struct state *z = state;

    if (i == LEADER || !is_deleted(z) || z->servers[i].trash == 0 || z->writing != 0 || z->was_restored)
        return false;
    uint8_t content = z->servers[i].trash;

    if (mistake != UNDO_TAKES_ANY && (peer_of(z, i)->trash & z->acknowledged & ~content) != 0)
        return false;
    for (int k = 0; k < SERVERS; k++) {
        struct server *s = &z->servers[k];

        if (s->trash != content)
            continue;
        s->role = FULL;
        s->content = content;
        s->trash = 0;
        if (mistake != UNDO_KEEPS_TIME)
            stamp(z, k);
    }
    z->young = z->acknowledged;
    z->has_new_generation = true;
    return true;
}

/* ---- the replica set ---- */

static bool change_set(void *state, int i, int role)
{
    struct state *z = state;

    if (i == LEADER)
        return false;
    struct server *s = &z->servers[i], *peer = peer_of(z, i);
    bool has_source = peer->role == FULL && peer->content != 0;

    if (role == OUTSIDE ? s->content != 0 : !has_source)
        return false;
    if (role == EXPECTED && (s->role > BACKFILLING || s->content == 0 || !allows(OFFLINE)))
        return false;
    if ((role == BACKFILLING && s->role < EXPECTED) || (role == FULL && (s->role != BACKFILLING || s->content == 0)))
        return false;
    if ((role == BACKFILLING && s->content == 0) || (role == FULL && (peer->content & ~s->content) != 0))
        stamp(z, i);
    s->content |= role == FULL ? peer->content : role == BACKFILLING ? OLD_FILE : 0;
    z->has_new_generation |= s->role != role;
    s->role = (uint8_t)role;
    if (is_deleted(z)) { /* a replica that is left is quarantined */
        peer->role = OUTSIDE;
        peer->content = 0;
    }
    return true;
}

static bool move_locally(void *state, int i, int ends)
{
    struct state *z = state;

    if (i == LEADER || z->servers[i].role != FULL || z->servers[i].content == 0 || z->servers[i].is_moving != ends)
        return false;
    struct server *s = &z->servers[i];

    if (ends && mistake == MOVE_KEEPS_TIME)
        s->times = s->times_of_move;
    s->times_of_move = s->times;
    s->is_moving = !ends;
    return allows(MOVES);
}

/* A member that returns gets a new generation.  A deposed leader may still make its call afterwards. */
static bool restart(void *state, int i, int from_backup)
{
    struct state *z = state;

    if (i == LEADER || !allows(from_backup ? BACKUPS : RESTARTS))
        return false;
    struct server *s = &z->servers[i];
    const struct server *peer = peer_of(z, i);

    if (s->times.was_recent && s->times.modified < 0 && clock_of(z, i) >= 0)
        return false;
    if (from_backup) {
        if (z->was_restored || z->writing != 0 || s->content == 0 || peer->role == OUTSIDE || (z->acknowledged & ~peer->content))
            return false;
        s->content = OLD_FILE;
        s->times.modified = LONG_AGO;
        z->was_restored = true;
    }
    s->times.was_recent = s->times.modified >= clock_of(z, i);
    s->call = s->is_call_deposed && s->call >= ORDERED ? ORDERED : s->call == AGREED ? AGREED : NO_CALL;
    s->knows_ttl = s->is_moving = false;
    z->has_new_generation = true;
    return true;
}

/* ---- the leader ---- */

static bool call_replicas(void *state, int node, int applies)
{
    struct state *z = state;
    bool was_asked = applies && mistake != NO_FIRST_CALL;

    if (node != LEADER || !z->has_ttl || is_deleted(z) || (was_asked && z->has_new_generation && mistake != NO_SECOND_LOOK))
        return false;
    for (struct server *s = z->servers; s < z->servers + SERVERS; s++) {
        if (s->role == OUTSIDE || (s->role == EXPECTED && mistake == IGNORES_OFFLINE) ||
            (s->role == BACKFILLING && mistake == IGNORES_STALE))
            continue;
        if (s->role == EXPECTED || s->call != (was_asked ? AGREED : NO_CALL))
            return false;
        s->call = applies ? ORDERED : ASKED;
        s->cutoff = clock_of(z, LEADER);
        s->is_called_as_stale = s->role == BACKFILLING;
    }
    z->has_new_generation = false;
    return true;
}

static bool elect(void *state, int node, int)
{
    struct state *z = state;

    for (struct server *s = z->servers; s < z->servers + SERVERS; s++) {
        s->call = s->call >= ORDERED ? s->call : NO_CALL;
        s->knows_term = s->knows_term && s->is_call_deposed;
        s->is_call_deposed = true;
    }
    return node == LEADER && allows(ELECTIONS);
}

static bool remove_ttl(void *state, int node, int)
{
    struct state *z = state;

    z->has_ttl = false;
    return node == LEADER && allows(REMOVAL);
}

/* ---- a server ---- */

static bool hear_leader(void *state, int i, int)
{
    struct state *z = state;

    if (i == LEADER || z->servers[i].call == CHECKED) /* a deletion that has begun is completed */
        return false;
    z->servers[i].knows_ttl = z->has_ttl;
    z->servers[i].knows_term = true;
    return true;
}

static bool has_expired(const struct state *z, int i)
{
    const struct server *s = &z->servers[i];
    bool by_own_clocks = s->times.modified < clock_of(z, i) && (!s->times.was_recent || mistake == WALL_CLOCK_ONLY);

    if (s->content == 0)
        return s->is_called_as_stale;
    return (s->role != BACKFILLING || s->is_called_as_stale) && (by_own_clocks || mistake == TRUSTS_LEADER) &&
           (s->times.modified < s->cutoff || mistake == IGNORES_CUTOFF);
}

static bool execute(void *state, int i, int)
{
    struct state *z = state;

    if (i == LEADER)
        return false;
    struct server *s = &z->servers[i];

    if (s->call == ASKED || s->call == ORDERED) {
        bool is_fenced = s->is_call_deposed && s->knows_term && mistake != NO_FENCE;

        s->call++;
        return !is_fenced && (s->knows_ttl || mistake == IGNORES_LIMITS) && has_expired(z, i);
    }
    if (s->call != CHECKED || s->content == 0 || (mistake != CHECKS_ONCE && !has_expired(z, i)))
        return false;
    s->trash |= s->role != BACKFILLING ? s->content : 0;
    s->content = s->is_moving = 0;
    s->call = NO_CALL;
    z->is_violated |= !z->has_ttl && !s->knows_ttl && !peer_of(z, i)->knows_ttl;
    return true;
}

static bool fail_call(void *state, int i, int)
{
    struct state *z = state;

    if (i != LEADER)
        z->servers[i].call = NO_CALL;
    return true;
}

/* ---- the model ---- */

static bool broken(const void *state)
{
    const struct state *z = state;

    return z->is_violated || (z->young & ~(z->servers[0].content | z->servers[1].content)) != 0;
}

static void forget(void *state)
{
    struct state *z = state;

    for (struct server *s = z->servers; s < z->servers + SERVERS; s++) {
        if (s->content == 0)
            s->times = (struct times){LONG_AGO, false};
        s->is_moving &= mistake == MOVE_KEEPS_TIME; /* otherwise a move changes nothing */
        if (!s->is_moving)
            s->times_of_move = (struct times){0};
        if (s->call == NO_CALL)
            s->is_call_deposed = false;
        if (s->call == NO_CALL || s->call == AGREED)
            s->cutoff = s->is_called_as_stale = 0;
        s->knows_term &= s->is_call_deposed;
    }
    z->has_new_generation &= z->servers[0].call == ASKED || z->servers[0].call == AGREED || z->servers[1].call == ASKED ||
                             z->servers[1].call == AGREED;
}

static void sort(void *state)
{
    struct state *z = state;
    struct server first = z->servers[0];

    if (z->wrong_clock == 1 || (z->wrong_clock != 0 && memcmp(&first, &z->servers[1], sizeof first) > 0)) {
        z->servers[0] = z->servers[1];
        z->servers[1] = first;
        z->wrong_clock = z->wrong_clock == 1 ? 0 : z->wrong_clock;
    }
}

static void begin(void *state, int chosen, bool wide)
{
    struct server old = {.role = FULL, .content = OLD_FILE, .times = {LONG_AGO, false}, .knows_ttl = true};

    mistake = chosen;
    *(struct state *)state = (struct state){.servers = {old, old}, .wrong_clock = NOBODY, .has_ttl = true, .acknowledged = OLD_FILE,
                                            .writes_left = wide && chosen != NONE ? 2 : 1};
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {"leads while a ttl passes", 1, tick},
        {"has its clock set; 0 behind, 1 right, 2 ahead:", 3, set_clock},
        {"stores a put or a delete; 1 if it has that content already:", 2, store},
        {"leads while the write ends; 1 if it is acknowledged:", 2, end_write},
        {"has the replica that an undo chooses", 1, undo},
        {"becomes 0 in sync, 1 backfilling, 2 expected, 3 outside:", 4, change_set},
        {"moves its replica locally; 0 begins, 1 ends:", 2, move_locally},
        {"restarts; 1 from a backup:", 2, restart},
        {"calls Expire; 1 with apply:", 2, call_replicas},
        {"is replaced by a new leader", 1, elect},
        {"commits the removal of the ttl", 1, remove_ttl},
        {"hears the leader", 1, hear_leader},
        {"takes the next step of its call", 1, execute},
        {"fails its call", 1, fail_call},
        {0},
    };

    return explore_main(&(struct model){sizeof(struct state), NODES, moves, trials, begin, broken, forget, sort}, argc, argv);
}
