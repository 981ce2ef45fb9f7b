/* The replicas of a coded volume while writes fail, servers are away, and the policy changes their number
 * (volume/encoding/DESIGN.md). There are three servers, two shard sets one after the other, and one file, which is overwritten or
 * deleted.
 *
 * Claims: between writes, every replica that serves has the same version and can read it; a volume with a shard set has a second
 * replica unless a server has failed; if the last in-sync replica is lost, the one that is away can still read its version; and the
 * number of replicas becomes the policy's.
 *
 * The volume's own replication is one replica.  erasure_coding.c checks conversion and retirement, which are atomic here. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "tests/model/explore.h"

enum { SERVERS = 3, SETS = 2, REPLICAS_MIN = 2 };

enum mistake {
    NONE,
    ROLLS_BACK_TO_STUB,
    IGNORES_FAILED_ROLLBACK,
    RETIRES_INCOMPLETE,
    BACKFILLS_DELETED,
    ENCODES_SINGLE,
    TRIMS_TO_ONE
};
static const struct trial trials[] = {
    [NONE] = {.name = "the rules", .holds = true},
    [ROLLS_BACK_TO_STUB] = {.name = "rolls_back_to_stub"},           /* a rollback restores the stub instead of the record */
    [IGNORES_FAILED_ROLLBACK] = {.name = "ignores_failed_rollback"}, /* a replica serves on after it could not read the shards */
    [RETIRES_INCOMPLETE] = {.name = "retires_incomplete"},           /* a set is retired while a replica is away and not replaced */
    [BACKFILLS_DELETED] = {.name = "backfills_deleted"},             /* a replica that returns keeps files that use a deleted set */
    [ENCODES_SINGLE] = {.name = "encodes_single"},                   /* a volume is encoded before it has a second replica */
    [TRIMS_TO_ONE] = {.name = "trims_to_one"},                       /* decoding keeps one replica before the set is retired */
    {0},
};
static enum mistake mistake;

enum listing { UNBEGUN, CURRENT, OLD, DELETED };
enum role { NO_REPLICA, IN_SYNC, AWAY };
enum version { NO_FILE, FIRST, SECOND };
enum write { NO_WRITE, WRITING, FAILING };

/* A shard set appears here as a mask with one bit; 0 is none. */
struct record {
    uint8_t version, stub_in;
};

struct replica {
    uint8_t role, uses, is_unverified, has_appended;
    struct record record, previous; /* the previous one is remembered, but not read, while a write is in flight */
};

struct state {
    struct replica replicas[SERVERS];
    uint8_t listings[SETS], catalogs[SETS];
    uint8_t policy_replicas; /* 0: no code */
    uint8_t version, write, written_version;
    uint8_t has_failed; /* only one replica is in sync, because another is away */
    uint8_t writes_left, faults_left, policies_left;
};

static uint8_t listed_as(const struct state *z, enum listing listing)
{
    return (z->listings[0] == listing) | (z->listings[1] == listing) << 1;
}

static uint8_t listed(const struct state *z)
{
    return listed_as(z, CURRENT) | listed_as(z, OLD);
}

static int count(const struct state *z, enum role role)
{
    int n = 0;

    for (int i = 0; i < SERVERS; i++)
        n += z->replicas[i].role == role;
    return n;
}

static int replicas_wanted(const struct state *z)
{
    if (z->policy_replicas != 0)
        return listed(z) != 0 ? z->policy_replicas : REPLICAS_MIN;
    return listed(z) != 0 && mistake != TRIMS_TO_ONE ? REPLICAS_MIN : 1;
}

/* Whether the in-sync replicas are known to be equal. */
static bool is_quiet(const struct state *z)
{
    for (int i = 0; i < SERVERS; i++)
        if (z->replicas[i].is_unverified)
            return false;
    return z->write == NO_WRITE;
}

/* ---- shard sets ---- */

/* The encoder may see a write that is still in flight. */
static bool encode(void *state, int i, int id)
{
    struct state *z = state;

    if (z->policy_replicas == 0 || z->replicas[i].role != IN_SYNC ||
        (count(z, IN_SYNC) < REPLICAS_MIN && mistake != ENCODES_SINGLE))
        return false;
    if (z->listings[id] != UNBEGUN || (id > 0 && z->listings[0] == UNBEGUN))
        return false;
    if (z->listings[0] == CURRENT)
        z->listings[0] = OLD;
    z->listings[id] = CURRENT;
    z->catalogs[id] = z->replicas[i].record.version;
    return true;
}

static bool convert(void *state, int i, int)
{
    struct state *z = state;
    struct replica *r = &z->replicas[i];
    uint8_t current = listed_as(z, CURRENT);

    if (r->role != IN_SYNC || r->uses == current)
        return false;
    r->uses = current;
    r->record.stub_in =
        current != 0 && r->record.version != NO_FILE && z->catalogs[current >> 1] == r->record.version ? current : 0;
    return true;
}

static bool retire(void *state, int id, int)
{
    struct state *z = state;

    if (id >= SETS)
        return false;
    if (z->listings[id] == CURRENT && z->policy_replicas == 0) {
        z->listings[id] = OLD;
        return true;
    }
    if (z->listings[id] != OLD || (count(z, IN_SYNC) < replicas_wanted(z) && mistake != RETIRES_INCOMPLETE))
        return false;
    for (int i = 0; i < SERVERS; i++)
        if (z->replicas[i].role == IN_SYNC && z->replicas[i].uses >> id & 1)
            return false;
    z->listings[id] = DELETED;
    z->catalogs[id] = NO_FILE;
    return true;
}

/* ---- the replica set ---- */

/* A replica that returns keeps its files and fetches whole records.  Any other begins as a copy of the source's files. */
static bool backfill(void *state, int i, int source)
{
    struct state *z = state;
    struct replica *r = &z->replicas[i];

    if (r->role == IN_SYNC || z->replicas[source].role != IN_SYNC || !is_quiet(z) || count(z, IN_SYNC) >= replicas_wanted(z))
        return false;
    if (r->role == NO_REPLICA || ((r->uses & ~listed(z)) && mistake != BACKFILLS_DELETED))
        *r = z->replicas[source];
    else if (r->record.version != z->version)
        r->record = (struct record){.version = z->version};
    r->role = IN_SYNC;
    z->has_failed = false;
    return true;
}

static bool trim(void *state, int i, int)
{
    struct state *z = state;

    if (!is_quiet(z) || count(z, IN_SYNC) - (z->replicas[i].role == IN_SYNC) < replicas_wanted(z))
        return false;
    z->replicas[i] = (struct replica){0};
    return true;
}

/* A failed write that some replica could not roll back takes effect. */
static bool reconcile(void *state, int i, int)
{
    struct state *z = state;

    if (!z->replicas[i].is_unverified || z->write != NO_WRITE)
        return false;
    z->version = z->replicas[i].record.version;
    for (struct replica *r = z->replicas; r < z->replicas + SERVERS; r++) {
        if (r->role == IN_SYNC && r->record.version != z->version)
            r->record = (struct record){.version = z->version};
        r->is_unverified = false;
    }
    return true;
}

/* ---- a write ---- */

static bool begin_write(void *state, int node, int deletes)
{
    struct state *z = state;

    if (node != 0 || !is_quiet(z) || z->writes_left == 0 || z->version == NO_FILE || (z->version == SECOND && !deletes))
        return false;
    z->writes_left--;
    z->write = WRITING;
    z->written_version = deletes ? NO_FILE : SECOND;
    return true;
}

static bool append(void *state, int i, int)
{
    struct state *z = state;
    struct replica *r = &z->replicas[i];

    if (z->write != WRITING || r->role != IN_SYNC || r->has_appended)
        return false;
    r->has_appended = true;
    r->previous = r->record;
    r->record = (struct record){.version = z->written_version};
    return true;
}

static void end_append(struct replica *r)
{
    r->has_appended = false;
    r->previous = (struct record){0};
}

static bool fail_write(void *state, int node, int)
{
    struct state *z = state;

    if (node != 0 || z->write != WRITING)
        return false;
    z->write = FAILING;
    return true;
}

static bool roll_back(void *state, int i, int reaches_holders)
{
    struct state *z = state;
    struct replica *r = &z->replicas[i];

    if (z->write != FAILING || !r->has_appended)
        return false;
    if (mistake == ROLLS_BACK_TO_STUB)
        r->record = r->previous;
    else if (!(r->previous.stub_in & ~(reaches_holders ? listed(z) : 0)))
        r->record = (struct record){.version = r->previous.version};
    else
        r->is_unverified = mistake != IGNORES_FAILED_ROLLBACK;
    end_append(r);
    return true;
}

static bool end_write(void *state, int node, int)
{
    struct state *z = state;

    if (node != 0 || z->write == NO_WRITE)
        return false;
    for (int i = 0; i < SERVERS; i++) {
        if (z->replicas[i].role == IN_SYNC && z->replicas[i].has_appended != (z->write == WRITING))
            return false;
        end_append(&z->replicas[i]);
    }
    if (z->write == WRITING)
        z->version = z->written_version;
    z->write = z->written_version = 0;
    return true;
}

/* ---- operators and faults ---- */

static bool set_policy(void *state, int node, int replicas)
{
    struct state *z = state;

    if (node != 0 || replicas == 1 || replicas == z->policy_replicas || z->policies_left == 0)
        return false;
    z->policies_left--;
    z->policy_replicas = (uint8_t)replicas;
    return true;
}

static bool go_away(void *state, int i, int)
{
    struct state *z = state;
    struct replica *r = &z->replicas[i];

    if (r->role != IN_SYNC || count(z, IN_SYNC) == 1 || count(z, AWAY) > 0 || z->faults_left == 0)
        return false;
    z->faults_left--;
    r->role = AWAY;
    r->is_unverified = false;
    end_append(r);
    z->has_failed = count(z, IN_SYNC) < REPLICAS_MIN;
    return true;
}

/* ---- the claims ---- */

static bool broken(const void *state)
{
    const struct state *z = state;
    bool needs_second = listed(z) != 0 && count(z, IN_SYNC) == 1;

    for (const struct replica *r = z->replicas; r < z->replicas + SERVERS; r++) {
        if ((r->record.stub_in & ~listed(z)) && (r->role == IN_SYNC || z->has_failed))
            return true;
        if (r->role == IN_SYNC && z->write == NO_WRITE && !r->is_unverified && r->record.version != z->version)
            return true;
    }
    return needs_second && !z->has_failed;
}

static bool is_settled(const void *state)
{
    const struct state *z = state;

    for (int i = 0; i < SERVERS; i++)
        if (z->replicas[i].role != NO_REPLICA && z->replicas[i].uses != listed(z))
            return false;
    return is_quiet(z) && listed_as(z, OLD) == 0 && count(z, IN_SYNC) == replicas_wanted(z) && count(z, AWAY) == 0 &&
           (z->policy_replicas != 0 || listed(z) == 0);
}

static int compare_replicas(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct replica));
}

static void sort(void *state)
{
    qsort(((struct state *)state)->replicas, SERVERS, sizeof(struct replica), compare_replicas);
}

static void begin(void *state, int chosen, bool wide)
{
    struct state *z = state;

    mistake = chosen;
    z->replicas[0] = (struct replica){.role = IN_SYNC, .record.version = FIRST};
    z->version = FIRST;
    z->writes_left = wide ? 3 : 2;
    z->faults_left = wide ? 3 : 1;
    z->policies_left = wide ? 4 : 3;
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {"(replica) converts", 1, convert},
        {"(shard set) becomes old, or is retired", 1, retire},
        {"(replica) is backfilled from", SERVERS, backfill},
        {"(replica) is removed", 1, trim},
        {"(replica) is compared with the others", 1, reconcile},
        {"(replica) appends the write", 1, append},
        {"(replica) rolls back; it reaches the holders:", 2, roll_back},
        {"(primary) responds", 1, end_write},
        {0},
    };
    static const struct move outside_moves[] = {
        {"(replica) encodes shard set", SETS, encode},
        {"(client) 0 overwrites, 1 deletes the file:", 2, begin_write},
        {"(primary) gives up the write", 1, fail_write},
        {"(operator) sets a policy, whose replicas are", SERVERS + 1, set_policy},
        {"(replica) goes away, and is marked OUT", 1, go_away},
        {0},
    };

    return explore_main_with_progress(&(struct model){sizeof(struct state), SERVERS, moves, trials, begin, broken, NULL, sort},
                                      &(struct progress){outside_moves, is_settled}, argc, argv);
}
