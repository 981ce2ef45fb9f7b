/* The adoption of a volume that SeaweedFS has coded (master/adoption/DESIGN.md): two holders that are exchanged for dfs one after
 * the other, two attempts to decode it, and one file.
 *
 * Claims: a file that was deleted before the adoption is not in the adopted volume, unless only a drained holder knew of the
 * delete; a file or volume that is deleted afterwards is served by nobody; the shards stay while there is only one replica; and the
 * adoption ends with a complete replica set and no shards.
 *
 * A holder is drained only while it is stopped.  The log is not lost in a run in which a holder is drained. */
#include <stdint.h>

#include "tests/model/explore.h"

enum { HOLDERS = 2, ATTEMPTS = 2, REPLICAS = 2 };

enum mistake {
    NONE,
    BESIDE_SEAWEEDFS,
    SKIPS_OFFLINE,
    OWN_JOURNAL_ONLY,
    ADMITS_LATE_COPY,
    DELETES_EARLY,
    NOTE_IN_MEMORY,
    SERVES_UNASKED,
    FORGETS_ON_DELETE,
    READOPTS_NOTED,
    SHARDS_GO_EARLY,
};
static const struct trial trials[] = {
    [NONE] = {.name = "the rules", .holds = true},
    [BESIDE_SEAWEEDFS] = {.name = "beside_seaweedfs"},   /* the adoption begins while a holder runs SeaweedFS */
    [SKIPS_OFFLINE] = {.name = "skips_offline"},         /* it does without the journal of a holder that is offline */
    [OWN_JOURNAL_ONLY] = {.name = "own_journal_only"},   /* it relies on the deletes that its server had collected earlier */
    [ADMITS_LATE_COPY] = {.name = "admits_late_copy"},   /* the copy of an abandoned attempt is admitted after another's */
    [DELETES_EARLY] = {.name = "deletes_early"},         /* deletes are accepted before all holders forward their reads */
    [NOTE_IN_MEMORY] = {.name = "note_in_memory"},       /* a holder forgets in a restart that it must forward */
    [SERVES_UNASKED] = {.name = "serves_unasked"},       /* it serves its shards after a start without asking the leader */
    [FORGETS_ON_DELETE] = {.name = "forgets_on_delete"}, /* the log forgets the adoption when the volume is deleted */
    [READOPTS_NOTED] = {.name = "readopts_noted"},       /* an adoption uses shards whose holder has noted an earlier one */
    [SHARDS_GO_EARLY] = {.name = "shards_go_early"},     /* the shards go while there is only one replica */
    {0},
};
static enum mistake mistake;

enum run { SEAWEEDFS, STOPPED, STARTED, SERVING };
enum copy { NO_COPY, WITH_FILE, WITHOUT_FILE, USED };

struct holder {
    uint8_t run, is_drained, has_shards, forwards;
    uint8_t has_delete; /* in its journal */
};

struct state {
    struct holder holders[HOLDERS];
    uint8_t copies[ATTEMPTS];
    uint8_t is_adopted, accepts_deletes; /* the log */
    uint8_t replicas, has_file;          /* the adopted volume */
    uint8_t was_deleted_before, is_deleted_after, is_volume_deleted;
    uint8_t has_drained, has_lost_log;
};

static bool runs_dfs(const struct holder *h)
{
    return h->run >= STARTED;
}

/* A delete in SeaweedFS is acknowledged by one holder. */
static bool delete_in_seaweedfs(void *state, int i, int)
{
    struct state *z = state;

    if (z->holders[i].run != SEAWEEDFS)
        return false;
    z->holders[i].has_delete = z->was_deleted_before = true;
    return true;
}

/* ---- a holder ---- */

static bool stop(void *state, int i, int)
{
    struct holder *h = &((struct state *)state)->holders[i];

    h->run = STOPPED;
    h->forwards &= mistake != NOTE_IN_MEMORY;
    return true;
}

static bool start(void *state, int i, int)
{
    struct state *z = state;
    struct holder *h = &z->holders[i];

    if (h->run == STOPPED) {
        h->run = STARTED;
    } else if (h->run == STARTED) {
        h->forwards |= z->is_adopted && mistake != SERVES_UNASKED;
        h->has_delete |= z->holders[1 - i].run != STOPPED && z->holders[1 - i].has_delete;
        h->run = SERVING;
        h->is_drained = false;
    }
    return true;
}

/* The operator's part of the migration. */
static bool exchange(void *state, int i, int way)
{
    return ((struct state *)state)->holders[i].run == SEAWEEDFS && stop(state, i, way);
}

static bool drain(void *state, int i, int)
{
    struct state *z = state;

    if (z->holders[i].run != STOPPED || z->has_drained || z->has_lost_log)
        return false;
    z->holders[i].is_drained = z->has_drained = true;
    z->was_deleted_before &= z->holders[1 - i].has_delete;
    return true;
}

static bool note(void *state, int i, int)
{
    struct state *z = state;

    z->holders[i].forwards = true;
    return z->is_adopted && runs_dfs(&z->holders[i]);
}

static bool retire_shards(void *state, int i, int)
{
    struct state *z = state;

    if (!z->is_adopted || !z->holders[i].forwards || !runs_dfs(&z->holders[i]))
        return false;
    z->holders[i].has_shards = false;
    return z->replicas == REPLICAS || z->is_volume_deleted || mistake == SHARDS_GO_EARLY;
}

/* ---- the adoption ---- */

static bool decode(void *state, int adopter, int attempt)
{
    struct state *z = state;
    bool is_deleted = false;

    if (z->is_adopted || z->copies[attempt] != NO_COPY || !runs_dfs(&z->holders[adopter]))
        return false;
    for (int i = 0; i < HOLDERS; i++) {
        const struct holder *h = &z->holders[i];

        if (h->run == STOPPED && (h->is_drained || mistake == SKIPS_OFFLINE))
            continue;
        if (h->run == STOPPED || (h->run == SEAWEEDFS && mistake != BESIDE_SEAWEEDFS))
            return false;
        if (!h->has_shards || (h->forwards && mistake != READOPTS_NOTED))
            return false;
        is_deleted |= h->has_delete && (i == adopter || mistake != OWN_JOURNAL_ONLY);
    }
    z->copies[attempt] = is_deleted ? WITHOUT_FILE : WITH_FILE;
    return true;
}

static bool commit_copy(void *state, int attempt, int)
{
    struct state *z = state;

    if ((z->copies[attempt] != WITH_FILE && z->copies[attempt] != WITHOUT_FILE) || (z->is_adopted && mistake != ADMITS_LATE_COPY))
        return false;
    z->has_file = z->copies[attempt] == WITH_FILE;
    z->copies[attempt] = USED;
    z->is_adopted = true;
    z->replicas = 1;
    return true;
}

static bool accept_deletes(void *state, int node, int)
{
    struct state *z = state;

    for (int i = 0; i < HOLDERS; i++)
        if (!z->holders[i].forwards && !z->holders[i].is_drained && mistake != DELETES_EARLY)
            return false;
    z->accepts_deletes = true;
    return node == 0 && z->is_adopted;
}

static bool replicate(void *state, int node, int)
{
    struct state *z = state;

    if (node != 0 || !z->is_adopted || z->replicas == 0)
        return false;
    z->replicas = REPLICAS;
    return true;
}

static bool delete_in_dfs(void *state, int node, int whole_volume)
{
    struct state *z = state;

    if (node != 0 || !z->accepts_deletes || z->replicas == 0)
        return false;
    z->has_file = false;
    z->is_deleted_after = true;
    if (whole_volume) {
        z->is_volume_deleted = true;
        z->replicas = 0;
        z->is_adopted = mistake != FORGETS_ON_DELETE;
    }
    return true;
}

/* ---- faults ---- */

/* The attempts end with their leader. */
static bool lose_log(void *state, int node, int)
{
    struct state *z = state;

    if (node != 0 || z->has_lost_log || z->has_drained || z->replicas == 0)
        return false;
    z->has_lost_log = true;
    z->is_adopted = z->accepts_deletes = false;
    for (int attempt = 0; attempt < ATTEMPTS; attempt++)
        z->copies[attempt] = NO_COPY;
    return true;
}

static bool find_replicas(void *state, int node, int)
{
    struct state *z = state;

    z->is_adopted = true;
    return node == 0 && z->replicas > 0;
}

/* ---- the claims ---- */

static bool broken(const void *state)
{
    const struct state *z = state;

    for (int i = 0; i < HOLDERS; i++) {
        const struct holder *h = &z->holders[i];

        if (z->is_deleted_after && h->run == SERVING && h->has_shards && !h->forwards && !h->has_delete)
            return true;
        if (z->replicas == 1 && !h->has_shards)
            return true;
    }
    return z->has_file && (z->was_deleted_before || z->is_deleted_after);
}

static bool is_settled(const void *state)
{
    const struct state *z = state;

    return (z->is_volume_deleted || (z->replicas == REPLICAS && z->accepts_deletes)) && !z->holders[0].has_shards &&
           !z->holders[1].has_shards;
}

static void begin(void *state, int chosen, bool)
{
    struct state *z = state;

    mistake = chosen;
    z->holders[0].has_shards = z->holders[1].has_shards = true;
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {"(holder) stops SeaweedFS", 1, exchange},
        {"(holder) starts dfs, or asks the leader and serves", 1, start},
        {"(holder) decodes the volume in attempt", ATTEMPTS, decode},
        {"(attempt) is committed", 1, commit_copy},
        {"(holder) notes that it must forward reads", 1, note},
        {"(leader) allows deletes", 1, accept_deletes},
        {"(leader) completes the replica set", 1, replicate},
        {"(holder) retires its shards", 1, retire_shards},
        {"(leader) finds the replicas again", 1, find_replicas},
        {0},
    };
    static const struct move outside_moves[] = {
        {"(holder) deletes the file in SeaweedFS", 1, delete_in_seaweedfs},
        {"(client) deletes 0 the file, 1 the volume:", 2, delete_in_dfs},
        {"(holder) stops", 1, stop},
        {"(holder) is drained", 1, drain},
        {"(leader) loses its log", 1, lose_log},
        {0},
    };

    return explore_main_with_progress(&(struct model){sizeof(struct state), HOLDERS, moves, trials, begin, broken, NULL, NULL},
                                      &(struct progress){outside_moves, is_settled}, argc, argv);
}
