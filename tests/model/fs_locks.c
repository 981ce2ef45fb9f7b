/* What a lock of a file system protects (gateway/fs/mount/DESIGN.md).  A job takes a lock, changes other files in three ways, and
 * unlocks or is killed.  The holder may expire its mount at any time, after which another host may have the lock.  A call runs at
 * any time after it was sent; tickets.c shows that it runs once.
 *
 * Claim: a change that the job has made under the lock takes effect only while the holder has that lock. */
#include <stdint.h>

#include "tests/model/explore.h"

enum mistake { NONE, IGNORES_BATCHES, IGNORES_PAGES, IGNORES_ABANDONED, KEEPS_BATCHES, RESENDS, NO_JOB_FENCE, LEAVES_EARLY };
static const struct trial trials[] = {
    [NONE] = {.name = "the rules", .holds = true},
    [IGNORES_BATCHES] = {.name = "ignores_batches"},     /* an unlock does not wait for the commits of other files */
    [IGNORES_PAGES] = {.name = "ignores_pages"},         /* nor for mapped pages */
    [IGNORES_ABANDONED] = {.name = "ignores_abandoned"}, /* nor for the change of a killed thread */
    [KEEPS_BATCHES] = {.name = "keeps_batches"},         /* a mount that has lost a lock keeps its buffer */
    [RESENDS] = {.name = "resends"},                     /* it repeats the changes that were rejected */
    [NO_JOB_FENCE] = {.name = "no_job_fence"},           /* it fences only the handles that are open */
    [LEAVES_EARLY] = {.name = "leaves_early"},           /* an owner no longer counts once its barrier has begun */
    {0},
};
static enum mistake mistake;

enum phase { WORKING, AWAITS_PAGES, AWAITS_ABANDONED, AWAITS_BATCHES, LEAVING };
enum call { RENAME, COMMIT, UNLOCK, CALLS };
enum action { OPENS, WRITES, STORES, RENAMES, ACTIONS };

struct state {
    uint8_t registered, client; /* the mount's id at the holder, and the one that it uses */
    bool is_held, is_lost;      /* as the holder and the mount know the lock */
    uint8_t phase;
    bool has_handle; /* that is writable and not fenced */
    bool has_dirty_page, has_batch;
    uint8_t sent[CALLS]; /* the client that each call under way names, or 0 */
    bool has_failed;
};

static bool act(void *state, int, int action)
{
    struct state *z = state;
    bool is_fenced = z->is_lost && mistake != NO_JOB_FENCE;

    if (z->phase != WORKING || z->sent[RENAME] != 0)
        return false;
    if (action == OPENS && !is_fenced)
        z->has_handle = true;
    if (action == WRITES && z->has_handle)
        z->has_batch = true;
    if (action == STORES && z->has_handle)
        z->has_dirty_page = true;
    if (action == RENAMES && !is_fenced)
        z->sent[RENAME] = z->client;
    return true;
}

static bool write_page(void *state, int, int)
{
    struct state *z = state;

    z->has_batch |= z->has_dirty_page && z->has_handle;
    z->has_dirty_page = false;
    return true;
}

static bool commit(void *state, int, int)
{
    struct state *z = state;

    if (!z->has_batch || z->sent[COMMIT] != 0)
        return false;
    z->has_batch = false;
    z->sent[COMMIT] = z->client;
    return true;
}

static bool must_wait(const struct state *z)
{
    if (z->phase == AWAITS_PAGES)
        return z->has_dirty_page && mistake != IGNORES_PAGES;
    if (z->phase == AWAITS_ABANDONED)
        return z->sent[RENAME] != 0 && mistake != IGNORES_ABANDONED;
    if (z->phase == AWAITS_BATCHES)
        return (z->has_batch || z->sent[COMMIT] != 0) && mistake != IGNORES_BATCHES;
    return false;
}

/* If the first step comes during a rename, the job was killed.  A lost lock needs no barrier. */
static bool unlock(void *state, int, int)
{
    struct state *z = state;

    if (z->phase == LEAVING || (!z->is_lost && must_wait(z)))
        return false;
    z->phase++;
    if (z->phase == LEAVING && !z->is_lost)
        z->sent[UNLOCK] = z->client;
    return true;
}

static bool serve(void *state, int, int call)
{
    struct state *z = state;

    if (z->sent[call] != z->registered)
        return false;
    z->sent[call] = 0;
    if (call == UNLOCK)
        z->is_held = false;
    else
        z->has_failed |= !z->is_held;
    return true;
}

static bool expire(void *state, int, int)
{
    struct state *z = state;

    z->registered = 2;
    z->is_held = false;
    return true;
}

static bool register_again(void *state, int, int)
{
    struct state *z = state;

    if (z->client == z->registered)
        return false;
    z->client = z->registered;
    z->is_lost = z->phase < (mistake == LEAVES_EARLY ? AWAITS_PAGES : LEAVING);
    if (z->is_lost) {
        z->has_handle = false;
        z->has_batch &= mistake == KEEPS_BATCHES;
    }
    for (int call = 0; call < CALLS; call++)
        if (z->sent[call] != 0)
            z->sent[call] = z->is_lost && mistake != RESENDS ? 0 : z->client;
    return true;
}

static bool broken(const void *state)
{
    return ((const struct state *)state)->has_failed;
}

static void begin(void *state, int chosen, bool)
{
    mistake = chosen;
    *(struct state *)state = (struct state){.registered = 1, .client = 1, .is_held = true};
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {.text = "has its job open, write, store or rename:", .ways = ACTIONS, .make = act},
        {.text = "gets the mapped page from the kernel", .ways = 1, .make = write_page},
        {.text = "sends a commit", .ways = 1, .make = commit},
        {.text = "takes the next step of the unlock", .ways = 1, .make = unlock},
        {.text = "has the holder run its rename, commit or unlock:", .ways = CALLS, .make = serve},
        {.text = "is expired", .ways = 1, .make = expire},
        {.text = "registers again", .ways = 1, .make = register_again},
        {0},
    };
    const struct model model = {
        .state_bytes = sizeof(struct state), .nodes = 1, .moves = moves, .trials = trials, .begin = begin, .broken = broken};

    return explore_main(&model, argc, argv);
}
