/* Models replica sets (volume/repair/DESIGN.md). Claims: no server returns 404 or older data for an acknowledged write, no
 * acknowledged delete is reverted, and in-sync members that are left alone become equal.
 * The model has three servers, a log of OUT, FILL and IN, and clients that put and delete through any server. One needle stands
 * for all, so a digest is its version. Messages are never taken off the network: each may arrive late, twice or not at all. A
 * server that is down is one that no message reaches. A server's view of the set may be of any age.
 * A put that a head passes on unchanged (volume/replica/fan_out.h), and the confirmation that it passes back, are such messages.
 * A group (volume/replica/put_group.h) is one message with several puts, most of them to other needles. It names one generation,
 * each put keeps its own time and result, and it may be applied in part, late or twice.
 * A server that the leader knows to have stopped stays in sync until a delete, the verification of a restarted member, or a put
 * that can do without it, waits for it. So servers may stop in any order, and every one that has missed no write still counts.
 * A put needs a complete set, or as many in-sync members as -minReplicas asks for. Further claims: an acknowledged put survives the
 * loss of fewer disks than that, and such a loss right after a degraded put leaves an in-sync member.
 * A member whose files have lost acknowledged writes serves no read, is no source, and lets no other member go OUT in its favor.
 * Assumptions: OUT waits for the end of a lease; restoring a backup takes longer than a write, leaves the set unchanged, and
 * spares one in-sync member, as does damage to files. Not modelled: the pooling of writes when no such member is left, buckets,
 * TTL, equal timestamps, unmanaged sets, sets that the log does not know,
 * SET_MAY_DEGRADE (every member supports degraded writes), volumes that are created degraded, and `dfs volume accept`. */
#include "tests/model/replicas.h"

#include <sys/param.h>

#include "net/cluster/min_replicas.h"
#include "tests/model/explore.h"

#define REPLICAS (2 + bounds.three)
#define MAJORITY .three = true, .setting = MIN_REPLICAS_MAJORITY
#define ONE      .setting = MIN_REPLICAS_ONE

struct bounds {
    uint8_t writes, restarts, restores, outs, backfills, stops, losses, damages;
    enum min_replicas setting;
    bool switches;  /* the operator switches between that setting and `all`, at any time */
    bool three;     /* replicas, in place of two */
    bool retries;   /* rejected requests are sent again */
    bool compares;  /* in-sync members repair and agree during the run, not only at the end */
    bool slow;      /* fetched data may be stored much later; an agreed watermark may reach only one member */
    bool late_news; /* a server hears of its own FILL and IN at any time, not at once */
    bool returns;   /* only former members are backfilled */
    bool groups;    /* puts also travel in groups */
    bool skew;      /* a clock may be behind all that its server has not seen */
};

/* The rules must hold within each of these; the wide ones only in a long run. */
#define SETTINGS(X)                                                                                                                \
    X(TWO_WRITES, 2, .compares = true, .skew = true)                                                                               \
    X(RETRIES, 2, .retries = true)                                                                                                 \
    X(GROUPS, 2, .groups = true, .skew = true)                                                                                     \
    X(GROUPS_AND_A_BACKFILL, 1, .groups = true, .outs = 1, .backfills = 1)                                                         \
    X(A_RESTART, 2, .restarts = 1)                                                                                                 \
    X(AN_OUT, 2, .outs = 1)                                                                                                        \
    X(A_BACKFILL, 1, .outs = 1, .backfills = 1, .compares = true)                                                                  \
    X(A_RETURN, 2, .outs = 1, .backfills = 1, .returns = true, .late_news = true, .skew = true)                                    \
    X(A_BACKUP, 1, .restores = 1, .outs = 1, .compares = true, .slow = true)                                                       \
    X(TWO_STOP, 2, .stops = 2)                                                                                                     \
    X(THREE_STOP, 1, .stops = 3, .three = true)                                                                                    \
    X(A_PUT_OUTLASTS_A_STOP, 1, MAJORITY, .stops = 1, .retries = true)                                                             \
    X(A_SECOND_STOP_AND_A_LOSS, 1, MAJORITY, .stops = 1, .losses = 1)                                                              \
    X(ONE_OF_TWO, 1, ONE, .stops = 2, .losses = 1, .backfills = 1, .returns = true, .retries = true)                               \
    X(A_NEW_SETTING, 1, ONE, .stops = 2, .switches = true, .retries = true)                                                        \
    X(DAMAGED_FILES, 1, .stops = 2, .damages = 1, .outs = 1, .backfills = 1, .returns = true)                                      \
    X(A_STOP_AND_AN_OUT, 1, .stops = 1, .outs = 1, .backfills = 1, .returns = true, .compares = true)
#define WIDE_SETTINGS(X)                                                                                                           \
    X(RETRIES_AND_SKEW, 2, .retries = true, .compares = true, .skew = true)                                                        \
    X(GROUPS_AND_RETRIES, 2, .groups = true, .retries = true, .outs = 1)                                                           \
    X(A_RESTART_AND_AN_OUT, 2, .restarts = 1, .outs = 1, .compares = true)                                                         \
    X(A_BACKFILL_AND_A_RESTART, 1, .restarts = 1, .outs = 1, .backfills = 1, .compares = true)                                     \
    X(A_SLOW_BACKFILL, 1, .outs = 1, .backfills = 1, .compares = true, .slow = true, .skew = true)                                 \
    X(A_BACKFILL_AND_A_BACKUP, 1, .late_news = true, .restores = 1, .outs = 1, .backfills = 1, .compares = true)                   \
    X(A_BACKFILL_AND_TWO_WRITES, 2, .backfills = 1, .skew = true)                                                                  \
    X(A_RETURN_AND_RETRIES, 2, .outs = 1, .backfills = 1, .returns = true, .retries = true)                                        \
    X(A_STOP_OF_THREE_AND_WRITES, 2, .stops = 1, .three = true)                                                                    \
    X(A_SECOND_OUT_AND_A_RETURN, 1, MAJORITY, .outs = 2, .backfills = 1, .returns = true, .losses = 1)                             \
    X(DEGRADED_OVERWRITES, 2, MAJORITY, .stops = 1)                                                                                \
    X(ALL_THREE_STOP, 1, MAJORITY, .stops = 3, .retries = true)                                                                    \
    X(TWO_STOP_AND_ONE_RETURNS, 1, MAJORITY, .stops = 2, .backfills = 1, .returns = true)                                          \
    X(A_NEW_SETTING_FOR_THREE, 1, MAJORITY, .stops = 2, .losses = 1, .switches = true)                                             \
    X(ONE_OF_TWO_AND_TWO_WRITES, 2, ONE, .outs = 1, .backfills = 1, .returns = true, .late_news = true, .skew = true)              \
    X(TWO_BACKFILLS, 1, .outs = 1, .backfills = 2, .compares = true)                                                               \
    X(TWO_BACKFILLS_AND_OUTS, 1, .outs = 2, .backfills = 2)

/* Each leaves out a rule where its name stands below, and must be caught within these bounds. */
#define MISTAKES(X)                                                                                                                \
    X(NO_GENERATION_CHECK, 1, .backfills = 1)                                                                                      \
    X(NO_SPOOL, 1, .backfills = 1)                                                                                                 \
    X(GROUP_HAS_ONE_RESULT, 2, .groups = true, .skew = true)                                                                       \
    X(GROUP_HAS_ONE_TIME, 2, .groups = true)                                                                                       \
    X(GROUP_MIXES_GENERATIONS, 1, .groups = true, .backfills = 1)                                                                  \
    X(RETURNED_REPLICA_SERVES, 1, .outs = 1)                                                                                       \
    X(VACUUM_DROPS_TOMBSTONES, 1, .compares = true, .slow = true)                                                                  \
    X(ROLLBACKS_FORGOTTEN, 1, .restarts = 1)                                                                                       \
    X(DIGEST_BLIND, 1, .outs = 1, .backfills = 2)                                                                                  \
    X(NUMBER_WITHOUT_LIST, 1, .backfills = 1)                                                                                      \
    X(NO_LEASE, 1, .outs = 1)                                                                                                      \
    X(ASKS_FULL_ONLY, 1, .outs = 2, .backfills = 1)                                                                                \
    X(WATERMARK_NOT_CLOSED, 1, .outs = 1, .backfills = 1)                                                                          \
    X(SAME_IS_ENOUGH, 1, .backfills = 1, .compares = true)                                                                         \
    X(START_FORGETS, 2, .restarts = 1, .skew = true)                                                                               \
    X(SOURCE_MAY_BE_OUT, 1, .outs = 1, .backfills = 1)                                                                             \
    X(SOURCE_NOT_TOLD, 1, .backfills = 1)                                                                                          \
    X(IN_UNCONDITIONAL, 1, .outs = 1, .backfills = 2)                                                                              \
    X(AGREED_WITHOUT_GENERATION, 2, .outs = 1, .compares = true)                                                                   \
    X(REPAIRS_FROM_OUTSIDE, 1, .outs = 1, .compares = true)                                                                        \
    X(OLD_FETCHES_COUNT, 2, .compares = true, .slow = true)                                                                        \
    X(DELETE_LEAVES_NO_RECORD, 2, .restarts = 1, .compares = true)                                                                 \
    X(ROLLBACK_TAKES_ANOTHER, 2)                                                                                                   \
    X(ROLLBACK_WHEN_FORGOTTEN, 2, .compares = true)                                                                                \
    X(BACKFILLING_TAKES_OLD_ROLLBACKS, 2, .returns = true, .outs = 1, .backfills = 1)                                              \
    X(TOMBSTONES_NOT_COPIED, 1, .backfills = 1, .compares = true, .slow = true)                                                    \
    X(FAILURE_FORGOTTEN, 2, .skew = true)                                                                                          \
    X(LOST_THOUGH_FORGOTTEN, 1, .outs = 1, .backfills = 1, .compares = true)                                                       \
    X(FORGOT_NOT_INHERITED, 1, .outs = 1, .backfills = 2, .compares = true)                                                        \
    X(AGREED_NOT_INHERITED, 1, .restores = 1, .outs = 1, .backfills = 1, .compares = true)                                         \
    X(UNCHECKED_SERVES, 1, .restores = 1)                                                                                          \
    X(UNCHECKED_IS_SOURCE, 1, .restores = 1, .backfills = 1)                                                                       \
    X(CHECKED_IN_OLD_SET, 1, .restores = 1, .outs = 1, .backfills = 1)                                                             \
    X(BACKUP_IS_REPAIRED, 1, .restores = 1, .compares = true)                                                                      \
    X(STOPPED_GOES_OUT_AT_ONCE, 1, .stops = 2)                                                                                     \
    X(REJECTED_PUT_TAKES_OUT, 1, .stops = 2)                                                                                       \
    X(CHECK_TAKES_NOBODY_OUT, 1, .stops = 2)                                                                                       \
    X(STOPPED_GETS_NO_DELETE, 1, .stops = 2)                                                                                       \
    X(STOPPED_IS_NOT_ASKED, 1, .stops = 1, .outs = 1)                                                                              \
    X(STOPPED_GETS_NO_PUT, 1, ONE, .stops = 2)                                                                                     \
    X(PUT_TAKES_NOBODY_OUT, 1, MAJORITY, .stops = 1)                                                                               \
    X(SECOND_STOPPED_GOES_OUT, 1, MAJORITY, .stops = 2)                                                                            \
    X(MINORITY_IS_ENOUGH, 1, MAJORITY, .outs = 2, .losses = 1)                                                                     \
    X(BACKFILLING_COUNTS, 1, MAJORITY, .outs = 2, .backfills = 1, .returns = true, .losses = 1)                                    \
    X(EMPTY_DISK_STAYS_MEMBER, 1, ONE, .stops = 1, .losses = 1)                                                                    \
    X(LEADER_KEEPS_OLD_SETTING, 1, ONE, .stops = 1, .switches = true)                                                              \
    X(DAMAGED_SERVES, 1, .stops = 1, .damages = 1)                                                                                 \
    X(DAMAGED_IS_SOURCE, 1, .stops = 1, .damages = 1, .backfills = 1)                                                              \
    X(DAMAGED_COUNTS_AS_LIVE, 1, .stops = 2, .damages = 1)                                                                         \
    X(OUTDATED_COUNTS_WHEN_ALONE, 2, .stops = 2)

#define TRIALS(X)            SETTINGS(X) WIDE_SETTINGS(X) MISTAKES(X)
#define AS_NAME(name, ...)   name,
#define AS_BOUNDS(name, ...) {.writes = __VA_ARGS__},

static enum { TRIALS(AS_NAME) } mistake;
static struct bounds bounds;

/* ---- times and generations ---- */

static uint8_t now(const struct state *z, const struct server *s)
{
    return bounds.skew ? s->clock : z->clock;
}

static void see_time(struct server *s, uint8_t time)
{
    if (bounds.skew)
        s->clock = MAX(s->clock, time);
}

static uint8_t stamp(struct state *z, struct server *s, bool behind)
{
    uint8_t time = replicas_time_after(z, behind ? now(z, s) : z->clock);

    see_time(s, time);
    return time;
}

static void close_watermark(struct server *s, uint8_t watermark)
{
    s->closed = MAX(s->closed, watermark);
    see_time(s, watermark);
}

static uint8_t stopped_servers(const struct state *z)
{
    uint8_t bits = 0;

    for (int x = 0; x < SERVERS; x++)
        bits |= (uint8_t)((z->s[x].life == STOPPED) << x);
    return bits;
}

static int count(unsigned servers)
{
    return __builtin_popcount(servers);
}

static int required(enum min_replicas setting)
{
    return (int)min_replicas_required(setting, REPLICAS);
}

/* A call names a generation. A server that sees a newer one first adopts the whole set. Returns false if the call is rejected. */
static bool meet(struct server *s, struct set set)
{
    if (s->life == STOPPED)
        return false;
    if (set.generation <= s->set.generation)
        return set.generation == s->set.generation;
    if (mistake == NUMBER_WITHOUT_LIST && s->set.generation == 1)
        s->set.generation = set.generation;
    else
        s->set = set;
    s->job = (struct job){0};
    return true;
}

static bool hear_leader(void *state, int x, int)
{
    struct state *z = state;

    if (!among(members(z->log), x) || !meet(&z->s[x], z->log))
        return false;
    z->s[x].setting = z->setting;
    return true;
}

/* OUT comes after the end of a lease, so who has one is a full member. */
static bool leased(const struct state *z, int x)
{
    return z->s[x].life != STOPPED && among(z->s[x].set.full, x) && (among(z->log.full, x) || mistake == NO_LEASE);
}

/* ---- writes ---- */

static void keep(struct server *s, struct version v)
{
    see_time(s, v.time);
    s->has = v;
    s->replaced = UNKNOWN;
    s->unwritten = false;
}

static uint8_t receivers(const struct round *r)
{
    return mistake == NO_SPOOL ? r->set.full : members(r->set);
}

static bool accepts_puts(const struct server *s)
{
    uint8_t counted = mistake == BACKFILLING_COUNTS ? members(s->set) : s->set.full;

    return count(members(s->set)) >= REPLICAS || count(counted) >= required(s->setting) || mistake == MINORITY_IS_ENOUGH;
}

static bool send_round(struct state *z, struct write *w, bool behind)
{
    struct server *s = &z->s[w->first];

    if (!among(s->set.full, w->first) || s->restored || s->lacks_writes || (w->bytes != 0 && !accepts_puts(s)))
        return false;
    w->stored = 0;
    w->now.set = s->set;
    w->now.time = stamp(z, s, behind);
    return true;
}

static bool begin_write(struct state *z, int x, bool deletes, bool behind)
{
    uint8_t follows = 0;
    int i;

    for (i = 0; i < bounds.writes && z->w[i].state != UNUSED; i++) {
        if (z->w[i].state != RUNNING)
            follows |= 1 << i;
        else if (z->w[i].first == x)
            return false; /* they take turns */
    }
    if (i == bounds.writes || (behind && !bounds.skew) || z->s[x].life == STOPPED)
        return false;
    z->w[i] = (struct write){.state = RUNNING,
                             .bytes = deletes ? 0 : (uint8_t)(FIRST_BYTES + 1 + i),
                             .first = (uint8_t)x,
                             .before = z->s[x].has,
                             .follows = follows};
    return send_round(z, &z->w[i], behind);
}

static bool begin_put(void *state, int x, int behind)
{
    return begin_write(state, x, false, behind);
}

static bool begin_delete(void *state, int x, int behind)
{
    return begin_write(state, x, true, behind);
}

static bool store(struct state *z, int x, const struct write *w, const struct round *r)
{
    struct server *s = &z->s[x];

    if (!among(receivers(r), x) || (!meet(s, r->set) && mistake != NO_GENERATION_CHECK))
        return false;
    see_time(s, r->time);
    if (r->time <= s->closed && !(r->time == s->has.time && mistake == SAME_IS_ENOUGH))
        return false;
    if (r->time <= s->has.time)
        return r->time == s->has.time;
    if (among(s->set.backfilling, x) && mistake != BACKFILLING_TAKES_OLD_ROLLBACKS)
        s->replaced = UNKNOWN;
    else if (!stands(w, s))
        s->replaced = s->has.time;
    s->unwritten = mistake == DELETE_LEAVES_NO_RECORD && w->bytes == 0 && s->has.bytes == 0;
    s->has = (struct version){r->time, w->bytes};
    return true;
}

static void acknowledge(struct state *z, struct write *w)
{
    w->state = ACKNOWLEDGED;
    if (w->bytes != 0 && count(w->stored) < REPLICAS && w->now.set.generation == z->log.generation && z->losses < bounds.losses)
        z->tolerates = (uint8_t)(required(bounds.setting) - 1);
}

static void confirm(struct state *z, int x, struct write *w)
{
    if (w->state != RUNNING)
        return;
    w->stored |= 1 << x;
    if (mistake == (w->bytes == 0 ? STOPPED_GETS_NO_DELETE : STOPPED_GETS_NO_PUT))
        w->stored |= stopped_servers(z) & receivers(&w->now);
    if (w->stored == receivers(&w->now))
        acknowledge(z, w);
}

static bool get_write(void *state, int x, int i)
{
    struct state *z = state;
    struct write *w = &z->w[i];

    if (!store(z, x, w, &w->now))
        return false;
    confirm(z, x, w);
    return true;
}

/* What the group's head says for this put. The mistakes take it from a later put to another needle. */
static struct round round_in_group(const struct state *z, const struct write *w)
{
    struct round r = w->now;
    struct set later = z->s[w->first].set;

    if (mistake == GROUP_MIXES_GENERATIONS && w->state == RUNNING && among(later.full, w->first))
        r.set = later;
    if (mistake == GROUP_HAS_ONE_TIME)
        r.time = z->clock;
    return r;
}

enum { GROUP_FAILS = 1 << WRITES, GROUP_UNANSWERED = 2 << WRITES, GROUP_WAYS = 4 << WRITES };

/* The low bits of `way` are the puts to this needle that the group has. With GROUP_FAILS the first of them is not stored, for a
 * reason such as a full disk. With GROUP_UNANSWERED no result reaches the primary. */
static bool get_group(void *state, int x, int way)
{
    struct state *z = state;
    bool fails = way & GROUP_FAILS;
    uint8_t generation = 0;

    for (int i = 0; bounds.groups && i < WRITES; i++) {
        struct write *w = &z->w[i];
        struct round r = round_in_group(z, w);

        if (!among((unsigned)way, i))
            continue;
        if (w->bytes == 0 || !among(receivers(&w->now), x) || (generation != 0 && r.set.generation != generation))
            return false;
        if (!meet(&z->s[x], r.set))
            return false;
        generation = r.set.generation;
        if (((!fails && store(z, x, w, &r)) || mistake == GROUP_HAS_ONE_RESULT) && !(way & GROUP_UNANSWERED))
            confirm(z, x, w);
        fails = false;
    }
    return generation != 0;
}

static bool get_earlier_round(void *state, int x, int i)
{
    struct state *z = state;

    return store(z, x, &z->w[i], &z->w[i].earlier);
}

/* A rejection carries the peer's time. */
static void see_members_times(struct state *z, const struct write *w)
{
    for (int y = 0; y < SERVERS; y++)
        if (among(members(w->now.set), y))
            see_time(&z->s[w->first], now(z, &z->s[y]));
}

static bool write_again(void *state, int x, int i)
{
    struct state *z = state;
    struct write *w = &z->w[i];
    bool rejected = false;

    if (!bounds.retries || w->state != RUNNING || w->first != x || w->earlier.time != 0)
        return false;
    for (int y = 0; y < SERVERS; y++) {
        const struct server *s = &z->s[y];

        if (among(receivers(&w->now) & ~w->stored, y))
            rejected |= w->now.set.generation < s->set.generation || w->now.time <= s->closed || w->now.time < s->has.time;
    }
    rejected |= (receivers(&w->now) & ~members(z->log)) != 0; /* it has waited for that OUT */
    meet(&z->s[x], z->log);
    see_members_times(z, w);
    w->earlier = w->now;
    return rejected && send_round(z, w, true);
}

static bool give_up(void *state, int x, int i)
{
    struct state *z = state;
    struct write *w = &z->w[i];

    if (w->state != RUNNING || w->first != x)
        return false;
    w->state = FAILED;
    if (z->s[x].has.time < w->now.time && mistake != FAILURE_FORGOTTEN)
        close_watermark(&z->s[x], w->now.time); /* for this needle */
    w->rollback_time = stamp(z, &z->s[x], true);
    return true;
}

static bool get_rollback(void *state, int x, int i)
{
    struct state *z = state;
    const struct write *w = &z->w[i];
    struct server *s = &z->s[x];
    bool due = stands(w, s) && (s->replaced == w->before.time || mistake == ROLLBACK_TAKES_ANOTHER);

    due |= mistake == ROLLBACK_WHEN_FORGOTTEN && w->bytes == 0 && s->has.time == 0;
    if (!due || w->rollback_time <= s->closed || (!meet(s, w->now.set) && mistake != BACKFILLING_TAKES_OLD_ROLLBACKS))
        return false;
    keep(s, (struct version){w->rollback_time, w->before.bytes});
    return true;
}

static bool rollback_again(void *state, int x, int i)
{
    struct state *z = state;
    struct write *w = &z->w[i];
    bool rejected = false;

    if (!bounds.retries || w->rollback_time == 0 || w->first != x)
        return false;
    for (int y = 0; y < SERVERS; y++)
        rejected |= w->rollback_time <= z->s[y].closed && stands(w, &z->s[y]);
    see_members_times(z, w);
    w->rollback_time = stamp(z, &z->s[x], true);
    return rejected;
}

/* ---- starts ---- */

static bool writes_run(const struct state *z)
{
    for (int i = 0; i < WRITES; i++)
        if (z->w[i].state == RUNNING)
            return true;
    return false;
}

static bool is_outranked(const struct server *s)
{
    return s->lacks_writes && mistake != DAMAGED_COUNTS_AS_LIVE;
}

static bool has_another_intact_member(const struct state *z, int x)
{
    for (int y = 0; y < SERVERS; y++)
        if (y != x && among(z->log.full, y) && !z->s[y].restored && !z->s[y].lost && !is_outranked(&z->s[y]))
            return true;
    return false;
}

static void start_with(struct state *z, struct server *s, struct version on_disk)
{
    keep(s, on_disk);
    s->job = (struct job){0};
    s->setting = MIN_REPLICAS_ALL;
    if (mistake != START_FORGETS)
        close_watermark(s, now(z, s));
}

static void abandon_writes(struct state *z, int x)
{
    for (struct write *w = z->w; w < z->w + WRITES; w++)
        if (w->state == RUNNING && w->first == x)
            w->state = FAILED; /* and no rollback */
}

static bool restart(void *state, int x, int)
{
    struct state *z = state;
    struct server *s = &z->s[x];

    if (z->restarts++ == bounds.restarts)
        return false;
    abandon_writes(z, x);
    start_with(z, s, s->unwritten ? (struct version){0} : s->has);
    return true;
}

static bool stop(void *state, int x, int)
{
    struct state *z = state;

    if (z->stops++ == bounds.stops || x >= REPLICAS || z->s[x].life != NEVER_STOPPED)
        return false;
    abandon_writes(z, x);
    z->s[x].life = STOPPED;
    z->s[x].job = (struct job){0};
    return true;
}

/* To the leader this looks like a stop. A new disk would be another member. */
static bool lose_disk(void *state, int x, int)
{
    struct state *z = state;
    struct server *s = &z->s[x];

    if (z->losses++ == bounds.losses || x >= REPLICAS || s->lost)
        return false;
    abandon_writes(z, x);
    if (s->life > STOPPED) /* its verification may have taken members OUT */
        z->floor = 0;
    *s = (struct server){.life = STOPPED, .lost = true};
    return true;
}

static bool damage_files(void *state, int x, int)
{
    struct state *z = state;
    struct server *s = &z->s[x];

    if (z->damages++ == bounds.damages || s->life != STOPPED || s->has.time <= 1 || !has_another_intact_member(z, x))
        return false;
    keep(s, (struct version){1, FIRST_BYTES});
    s->lacks_writes = true;
    return true;
}

static bool start(void *state, int x, int)
{
    struct state *z = state;
    struct server *s = &z->s[x];

    if (s->life != STOPPED || (s->lost && mistake != EMPTY_DISK_STAYS_MEMBER))
        return false;
    s->lost = false;
    s->life = UNCHECKED;
    start_with(z, s, s->has);
    if (mistake == OUTDATED_COUNTS_WHEN_ALONE && (z->log.full & ~stopped_servers(z)) == 0)
        z->log = s->set = (struct set){z->log.generation + 1, 1 << x, 0};
    return true;
}

/* Every start leaves a member unchecked; only after this one does it matter. */
static bool restore(void *state, int x, int)
{
    struct state *z = state;
    struct server *s = &z->s[x];

    if (z->restores++ == bounds.restores || writes_run(z) || !leased(z, x) || !has_another_intact_member(z, x))
        return false;
    start_with(z, s, (struct version){1, FIRST_BYTES});
    s->agreed = 1;
    s->forgot = 0;
    s->restored = true;
    return true;
}

/* ---- the log ---- */

static void commit(struct state *z, int x, uint8_t full, uint8_t backfilling)
{
    z->log = (struct set){z->log.generation + 1, full, backfilling};
    for (int y = 0; y < SERVERS; y++) /* a request for IN names its generation */
        if (mistake != IN_UNCONDITIONAL)
            z->s[y].in_asked = false;
    if (!bounds.late_news)
        hear_leader(z, x, 0);
}

static bool runs_write(const struct state *z, int x, bool deletes)
{
    for (const struct write *w = z->w; w < z->w + WRITES; w++)
        if (w->state == RUNNING && w->first == x && (w->bytes == 0) == deletes)
            return true;
    return false;
}

static bool enough_are_up(const struct state *z, enum min_replicas setting)
{
    return count(z->log.full & ~stopped_servers(z)) >= required(setting);
}

/* The leader counts for itself, by its own setting, because another member may have stopped since the put asked. */
static bool put_takes_out(const struct state *z)
{
    if (mistake == REJECTED_PUT_TAKES_OUT || mistake == SECOND_STOPPED_GOES_OUT)
        return true;
    return enough_are_up(z, mistake == LEADER_KEEPS_OLD_SETTING ? bounds.setting : z->setting) && mistake != PUT_TAKES_NOBODY_OUT;
}

/* Whether a full member that is up needs the stopped ones to go OUT. */
static bool out_is_needed(const struct state *z)
{
    for (int y = 0; y < SERVERS; y++) {
        if (!among(z->log.full & ~stopped_servers(z), y) || is_outranked(&z->s[y]))
            continue;
        if (runs_write(z, y, true) || (z->s[y].life == UNCHECKED && mistake != CHECK_TAKES_NOBODY_OUT) || z->log.backfilling != 0)
            return true;
        if (mistake == STOPPED_GOES_OUT_AT_ONCE || (runs_write(z, y, false) && put_takes_out(z)))
            return true;
    }
    return false;
}

static bool log_out(void *state, int x, int)
{
    struct state *z = state;

    if (!among(members(z->log), x) || !has_another_intact_member(z, x))
        return false;
    if (z->s[x].life == STOPPED ? !out_is_needed(z) : z->outs++ == bounds.outs)
        return false;
    z->tolerates = 0;
    commit(z, x, z->log.full & (uint8_t)~(1 << x), z->log.backfilling & (uint8_t)~(1 << x));
    return true;
}

/* The setting belongs to no generation. Each server goes on with the old one until it hears the leader. */
static bool log_setting(void *state, int x, int)
{
    struct state *z = state;

    if (!bounds.switches || x != 0)
        return false;
    z->setting = (uint8_t)(z->setting == MIN_REPLICAS_ALL ? bounds.setting : MIN_REPLICAS_ALL);
    z->floor = (uint8_t)MIN(required(z->setting), count(z->log.full));
    return true;
}

static bool log_backfill(void *state, int x, int)
{
    struct state *z = state;

    if (z->backfills++ == bounds.backfills || among(members(z->log), x) || (bounds.returns && x >= REPLICAS))
        return false;
    commit(z, x, z->log.full, z->log.backfilling | 1 << x);
    return true;
}

static bool log_in(void *state, int x, int)
{
    struct state *z = state;

    if (!z->s[x].in_asked || !among(z->log.backfilling, x))
        return false;
    commit(z, x, z->log.full | 1 << x, z->log.backfilling & (uint8_t)~(1 << x));
    return true;
}

/* ---- backfill ---- */

static bool same_content(struct version a, struct version b)
{
    return a.bytes == b.bytes && (a.bytes == 0 || a.time == b.time);
}

static bool same_digest(const struct server *a, const struct server *b)
{
    return mistake == DIGEST_BLIND ? (a->has.bytes == 0) == (b->has.bytes == 0) : same_content(a->has, b->has);
}

/* A source has the filler's generation and a lease, and is checked. */
static bool call_source(struct state *z, int x, int y)
{
    if (x == y || !among(z->s[x].set.backfilling, x) || z->s[x].life == STOPPED)
        return false;
    if (z->s[y].lacks_writes ? mistake != DAMAGED_IS_SOURCE : z->s[y].life == UNCHECKED)
        return false;
    if (mistake != SOURCE_NOT_TOLD && !meet(&z->s[y], z->s[x].set))
        return false;
    return (leased(z, y) || mistake == SOURCE_MAY_BE_OUT) && (!z->s[y].restored || mistake == UNCHECKED_IS_SOURCE);
}

static void close_backfill_watermark(struct server *s, uint8_t watermark)
{
    if (mistake != WATERMARK_NOT_CLOSED)
        close_watermark(s, watermark);
}

/* The watermark is no earlier than the target's newest time, so all of the target's versions yield. Where digests agree, only
 * tombstones are sent. */
static bool fetch_at(struct state *z, int x, int y, uint8_t watermark)
{
    struct server *s = &z->s[x], *source = &z->s[y];
    bool equal = same_digest(s, source);

    if (s->job.phase == COPYING || (s->job.phase == COPIED && equal) || !call_source(z, x, y))
        return false;
    s->job = (struct job){COPYING, (uint8_t)y, MAX(watermark, s->has.time), source->forgot, source->agreed, source->has};
    if (equal && (s->has.bytes != 0 || s->has.time > source->has.time || mistake == TOMBSTONES_NOT_COPIED))
        s->job.fetched = s->has;
    close_backfill_watermark(source, s->job.watermark);
    return true;
}

static bool fetch(void *state, int x, int y)
{
    struct state *z = state;

    return fetch_at(z, x, y, now(z, &z->s[y]));
}

static bool fetch_at_earlier_watermark(void *state, int x, int y)
{
    struct state *z = state;

    return now(z, &z->s[y]) > 1 && fetch_at(z, x, y, now(z, &z->s[y]) - 1);
}

/* All had the needle at the target's agreed watermark, and the source would still have a later tombstone, but has no record. */
static bool source_has_lost_it(const struct server *s)
{
    return s->has.bytes != 0 && s->has.time <= s->agreed && s->job.fetched.time == 0 &&
           (s->job.forgot <= s->agreed || mistake == LOST_THOUGH_FORGOTTEN);
}

static bool merge(void *state, int x, int)
{
    struct state *z = state;
    struct server *s = &z->s[x], *source = &z->s[s->job.source];

    if (s->job.phase != COPYING)
        return false;
    if (source_has_lost_it(s)) {
        if (source->has.time == 0)
            keep(source, s->has);
    } else if (s->job.fetched.time > s->has.time || (s->job.fetched.time < s->has.time && s->has.time <= s->job.watermark)) {
        keep(s, s->job.fetched);
    }
    close_backfill_watermark(s, s->job.watermark);
    /* The replica lacks the tombstones that its source has dropped. */
    if (mistake != FORGOT_NOT_INHERITED)
        s->forgot = MAX(s->forgot, s->job.forgot);
    if (mistake != AGREED_NOT_INHERITED)
        s->agreed = MAX(s->agreed, s->job.agreed);
    if (mistake != BACKFILLING_TAKES_OLD_ROLLBACKS)
        s->replaced = UNKNOWN;
    s->restored = false;
    if (s->life == UNCHECKED)
        s->life = CHECKED;
    s->job = (struct job){.phase = COPIED, .source = s->job.source};
    return true;
}

/* The last comparison is at a watermark after all that was merged. */
static bool ask_for_in(void *state, int x, int)
{
    struct state *z = state;
    struct server *s = &z->s[x], *source = &z->s[s->job.source];

    if (s->job.phase != COPIED || s->in_asked || !call_source(z, x, s->job.source) || !same_digest(s, source))
        return false;
    close_backfill_watermark(source, now(z, source));
    close_backfill_watermark(s, now(z, source));
    s->lacks_writes = false;
    s->in_asked = s->set.generation == z->log.generation;
    return true;
}

/* ---- full members among themselves ---- */

static bool call_peer(struct state *z, int x, int y)
{
    const struct set *set = &z->s[x].set;

    if (z->s[x].life == STOPPED)
        return false;
    return x != y && among(set->full, x) && (mistake == REPAIRS_FROM_OUTSIDE || (among(set->full, y) && meet(&z->s[y], *set)));
}

static bool store_fetched(void *state, int x, int)
{
    struct server *s = &((struct state *)state)->s[x];

    if (s->job.phase != REPAIRING)
        return false;
    if (s->job.fetched.time > s->has.time)
        keep(s, s->job.fetched);
    s->job = (struct job){0};
    return true;
}

static bool from_backup(const struct server *s, const struct server *peer)
{
    return s->restored && !same_digest(s, peer) && s->agreed < peer->agreed && mistake != BACKUP_IS_REPAIRED;
}

static bool repair(void *state, int x, int y)
{
    struct state *z = state;
    struct server *s = &z->s[x], *peer = &z->s[y];

    if (!bounds.compares || s->job.phase != IDLE || peer->has.time <= s->has.time || !call_peer(z, x, y) || from_backup(peer, s))
        return false;
    s->job = (struct job){.phase = REPAIRING, .fetched = peer->has};
    return bounds.slow || store_fetched(z, x, 0);
}

/* Verification counts only in the set that the leader has sent since the start. A member that finds that it was restored from a
 * backup steps down, and stays unverified until OUT and FILL. */
static bool check(void *state, int x, int)
{
    struct state *z = state;
    struct server *s = &z->s[x];

    if ((!s->restored && s->life != UNCHECKED) || s->lacks_writes)
        return false;
    if (!leased(z, x) || (s->set.generation != z->log.generation && mistake != CHECKED_IN_OLD_SET))
        return false;
    for (int y = 0; y < SERVERS; y++) {
        if (y == x || !among(s->set.full, y))
            continue;
        if (!call_peer(z, x, y) || from_backup(s, &z->s[y]))
            return false;
        if (z->s[y].has.time > s->has.time)
            keep(s, z->s[y].has);
    }
    s->restored = false;
    if (s->life == UNCHECKED)
        s->life = CHECKED;
    return true;
}

static void note_agreed(struct server *s, uint8_t watermark)
{
    if (watermark <= s->agreed)
        return;
    s->agreed = watermark;
    if (s->job.phase == REPAIRING && mistake != OLD_FETCHES_COUNT)
        s->job = (struct job){0};
}

/* All members, including those in backfill, are equal as of a watermark. Any in-sync member stands for the one that drives this. */
static bool agree(void *state, int x, int tells_nobody)
{
    struct state *z = state;
    struct set set = mistake == AGREED_WITHOUT_GENERATION ? z->log : z->s[x].set;
    uint8_t watermark = now(z, &z->s[x]);

    if (!bounds.compares || (tells_nobody && !bounds.slow) || !leased(z, x) || watermark <= z->s[x].agreed)
        return false;
    for (int y = 0; y < SERVERS; y++) {
        struct server *s = &z->s[y];

        if (!among(members(set), y))
            continue;
        if (mistake != AGREED_WITHOUT_GENERATION && !meet(s, set))
            return false;
        if (!same_digest(s, &z->s[x]) || s->has.time > watermark || (among(set.backfilling, y) && s->job.phase != COPIED))
            return false;
        close_watermark(s, watermark);
        if (y == x || !tells_nobody)
            note_agreed(s, watermark);
    }
    return true;
}

static bool vacuum(void *state, int x, int)
{
    struct server *s = &((struct state *)state)->s[x];

    if (s->has.bytes != 0 || s->has.time == 0 || (s->has.time > s->agreed && mistake != VACUUM_DROPS_TOMBSTONES))
        return false;
    s->forgot = MAX(s->forgot, s->has.time);
    keep(s, (struct version){0});
    return true;
}

/* ---- what must hold ---- */

/* Not when an acknowledged write began after the one that made them had ended. */
static bool may_be_read(const struct state *z, uint8_t bytes)
{
    uint8_t made_by = 0, replaced = 0;

    for (int i = 0; i < WRITES; i++) {
        made_by |= (uint8_t)((z->w[i].state != UNUSED && z->w[i].bytes == bytes) << i);
        if (z->w[i].state == ACKNOWLEDGED)
            replaced |= z->w[i].follows | 1 << WRITES;
    }
    made_by |= (bytes == FIRST_BYTES) << WRITES;
    return (made_by & ~replaced) != 0;
}

/* Whether it would serve a read by itself, without a mark. */
static bool serves_reads(const struct state *z, int x)
{
    const struct server *s = &z->s[x];
    uint8_t asked = mistake == ASKS_FULL_ONLY ? s->set.full : members(s->set);

    if (mistake == RETURNED_REPLICA_SERVES)
        return s->has.time != 0;
    if (!among(s->set.full, x) || (s->restored && mistake != UNCHECKED_SERVES))
        return false;
    if (s->life == STOPPED || (s->lacks_writes ? mistake != DAMAGED_SERVES : s->life == UNCHECKED))
        return false;
    for (int y = 0; y < SERVERS && !leased(z, x); y++) {
        if (!among(asked, y) || (mistake == STOPPED_IS_NOT_ASKED && z->s[y].life != NEVER_STOPPED))
            continue;
        if (z->s[y].life == STOPPED || z->s[y].set.generation > s->set.generation)
            return false;
    }
    return true;
}

static bool has_seen_a_delete(const struct state *z)
{
    for (int i = 0; i < WRITES; i++)
        if (z->w[i].state != UNUSED && z->w[i].bytes == 0)
            return true;
    return false;
}

/* While servers only stop, and clients only put, as many replicas stay in sync as a put needs: whichever returns can serve. */
static bool a_stop_has_cost_a_replica(const struct state *z)
{
    for (int x = 0; x < SERVERS; x++)
        if (z->s[x].life > STOPPED)
            return false;
    return z->outs == 0 && z->backfills == 0 && !has_seen_a_delete(z) && count(z->log.full) < z->floor;
}

/* A delete makes no such promise: it is acknowledged by whichever members are left. */
static bool a_loss_has_cost_a_put(const struct state *z)
{
    bool survives = false, in_sync = false;

    for (int x = 0; x < SERVERS; x++) {
        survives |= !z->s[x].lost && may_be_read(z, z->s[x].has.bytes);
        in_sync |= !z->s[x].lost && among(z->log.full, x);
    }
    return (!survives && z->losses < required(bounds.setting) && !has_seen_a_delete(z)) || (!in_sync && z->losses <= z->tolerates);
}

/* A put must not wait for a stopped member that it can do without. */
static bool a_put_is_stuck(const struct state *z)
{
    for (int x = 0; x < SERVERS; x++)
        if (among(z->log.full, x) && runs_write(z, x, false) && (z->log.full & stopped_servers(z)) != 0)
            return enough_are_up(z, z->setting) && !out_is_needed(z);
    return false;
}

/* A member that has returned must not wait for one that may never do so, unless it has lost writes. */
static bool a_check_is_stuck(const struct state *z)
{
    for (int x = 0; x < SERVERS; x++)
        if (among(z->log.full, x) && z->s[x].life == UNCHECKED && !z->s[x].lacks_writes &&
            (z->log.full & stopped_servers(z)) != 0)
            return !out_is_needed(z);
    return false;
}

/* Left alone, full members take the latest version that one of them has. */
static bool ends_well(const struct state *z)
{
    const struct version *latest = NULL;

    for (int x = 0; x < SERVERS; x++) {
        const struct version *v = &z->s[x].has;

        if (!among(z->log.full, x) || z->s[x].restored || z->s[x].lost || z->s[x].lacks_writes)
            continue;
        if (latest != NULL && !same_content(*v, *latest) && (v->time == latest->time || mistake == ROLLBACKS_FORGOTTEN))
            return false;
        if (latest == NULL || v->time > latest->time)
            latest = v;
    }
    return latest != NULL ? may_be_read(z, latest->bytes) : z->losses > 0;
}

static bool broken(const void *state)
{
    const struct state *z = state;

    for (int x = 0; x < SERVERS; x++)
        if (serves_reads(z, x) && !may_be_read(z, z->s[x].has.bytes))
            return true;
    if (a_stop_has_cost_a_replica(z) || (z->losses > 0 && a_loss_has_cost_a_put(z)))
        return true;
    return a_check_is_stuck(z) || a_put_is_stuck(z) || (!writes_run(z) && !ends_well(z));
}

static void begin(void *state, int trial, bool)
{
    static const struct bounds all[] = {TRIALS(AS_BOUNDS)};
    struct state *z = state;

    mistake = trial;
    bounds = all[trial];
    z->clock = 1;
    z->setting = (uint8_t)bounds.setting;
    z->floor = (uint8_t)required(bounds.setting);
    z->log = (struct set){.generation = 1, .full = (uint8_t)((1 << REPLICAS) - 1)};
    for (int x = 0; x < REPLICAS; x++) {
        z->s[x] = (struct server){.set = z->log, .agreed = bounds.compares, .setting = z->setting};
        keep(&z->s[x], (struct version){1, FIRST_BYTES});
    }
    for (int x = 0; x < SERVERS; x++)
        see_time(&z->s[x], 1);
}

#define AS_SETTING(id, ...)      {.name = #id, .holds = true},
#define AS_WIDE_SETTING(id, ...) {.name = #id, .holds = true, .wide_only = true},
#define AS_MISTAKE(id, ...)      {.name = #id},

int main(int argc, char **argv)
{
    static const struct trial trials[] = {SETTINGS(AS_SETTING) WIDE_SETTINGS(AS_WIDE_SETTING) MISTAKES(AS_MISTAKE){0}};
    static const struct move moves[] = {
        {"begins a put; whether its clock is behind:", 2, begin_put},
        {"begins a delete; whether its clock is behind:", 2, begin_delete},
        {"stores write", WRITES, get_write},
        {"gets a group; its puts, a failure and a lost response, as bits:", GROUP_WAYS, get_group},
        {"stores the earlier round of write", WRITES, get_earlier_round},
        {"sends, with a new time, write", WRITES, write_again},
        {"gives up and sends undos of write", WRITES, give_up},
        {"rolls back write", WRITES, get_rollback},
        {"sends, with a new time, the rollback of write", WRITES, rollback_again},
        {"dies and starts again", 1, restart},
        {"stops", 1, stop},
        {"starts after its stop", 1, start},
        {"loses its disk", 1, lose_disk},
        {"loses the end of its files", 1, damage_files},
        {"starts from a backup", 1, restore},
        {"goes OUT in the log", 1, log_out},
        {"gets a FILL in the log", 1, log_backfill},
        {"goes IN in the log", 1, log_in},
        {"sees the operator switch -minReplicas", 1, log_setting},
        {"hears the set from the leader", 1, hear_leader},
        {"fetches, with the present as the watermark, from source", SERVERS, fetch},
        {"fetches, with an earlier watermark, from source", SERVERS, fetch_at_earlier_watermark},
        {"merges what its source has sent", 1, merge},
        {"equals its source and asks for IN", 1, ask_for_in},
        {"fetches a later version from peer", SERVERS, repair},
        {"stores that version", 1, store_fetched},
        {"is checked against its peers", 1, check},
        {"finds a watermark agreed; whether the others miss that:", 2, agree},
        {"vacuums", 1, vacuum},
        {0},
    };

    return explore_main(
        &(struct model){sizeof(struct state), SERVERS, moves, trials, begin, broken, replicas_forget, replicas_sort}, argc, argv);
}
