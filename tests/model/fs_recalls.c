/* The early return of a lease (gateway/fs/LEASES.md).  One mount looks a name up and renames it, another client replaces it,
 * and time passes in ticks.  Every message and every step of a return may take forever, as with a dead host, a mount that knows no
 * recalls, or a directory that the kernel keeps locked.  fs_leases.c has the leases of several mounts.
 *
 * Claims: the kernel uses no name that has been replaced, and no change waits for longer than a lease and its margin. */
#include <stdint.h>

#include "tests/model/explore.h"

enum { LEASE = 3, MARGIN = 1 };

enum mistake { NONE, KEEPS_NAME, TRUSTS_LATE_RESULT, OVERTAKES_THREAD, IGNORES_RENAME, ACCEPTS_OLD_RETURN, GRANTS_MEANWHILE };
static const struct trial trials[] = {
    [NONE] = {.name = "the rules", .holds = true},
    [KEEPS_NAME] = {.name = "keeps_name"},                 /* the mount returns the lease before the name has expired */
    [TRUSTS_LATE_RESULT] = {.name = "trusts_late_result"}, /* it uses the lease of a result that the recall has overtaken */
    [OVERTAKES_THREAD] = {.name = "overtakes_thread"},     /* it expires a name that the calling thread has yet to store */
    [IGNORES_RENAME] = {.name = "ignores_rename"},         /* it expires only the name that it has given out */
    [ACCEPTS_OLD_RETURN] = {.name = "accepts_old_return"}, /* the holder accepts the return for a recall that has ended */
    [GRANTS_MEANWHILE] = {.name = "grants_meanwhile"},     /* it grants a lease during a recall */
    {.name = NULL},
};
static enum mistake mistake;

enum lookup { NO_LOOKUP, SENT, SERVED, DELIVERED };
enum recall { NO_RECALL, ANNOUNCED, RECEIVED, RETURNED };

/* Times other than `age` and `waited` are the ticks that are left. */
struct state {
    uint8_t lookup, age, granted, is_overtaken, is_response_outdated; /* of the call that is under way */
    uint8_t name, cached, is_cache_outdated;                          /* of the kernel; the name is 0 or 1 */
    uint8_t unexpired;                                                /* a bit for each name that the mount must expire */
    uint8_t recall, is_recall_current;
    uint8_t lease, inherited, is_waiting, waited;
};

static void count_down(uint8_t *ticks)
{
    if (*ticks > 0)
        (*ticks)--;
}

static bool tick(void *state, int, int)
{
    struct state *z = state;

    if (z->lookup == DELIVERED && z->age == MARGIN) /* a thread runs within the margin */
        return false;
    if (z->is_waiting && z->lease > 0)
        z->waited++;
    count_down(&z->lease);
    count_down(&z->inherited);
    count_down(&z->cached);
    if (z->lease == 0)
        z->is_recall_current = false;
    if (z->lookup != NO_LOOKUP && z->age < LEASE)
        z->age++;
    return true;
}

static void serve_lookup(struct state *z)
{
    z->granted = z->is_waiting && mistake != GRANTS_MEANWHILE ? 0 : LEASE;
    z->is_response_outdated = false;
    if (z->granted > 0)
        z->lease = LEASE + MARGIN;
}

static void deliver_response(struct state *z)
{
    z->granted = z->is_overtaken || z->age > z->granted ? 0 : (uint8_t)(z->granted - z->age);
    z->age = 0;
    if (z->granted > 0)
        z->unexpired |= (uint8_t)(1 << z->name);
}

static bool advance_lookup(void *state, int, int)
{
    struct state *z = state;

    if (z->lookup == NO_LOOKUP) {
        z->age = 0;
        z->is_overtaken = false;
    } else if (z->lookup == SENT) {
        serve_lookup(z);
    } else if (z->lookup == SERVED) {
        deliver_response(z);
    } else {
        z->cached = z->granted;
        z->is_cache_outdated = z->is_response_outdated;
    }
    z->lookup = z->lookup == DELIVERED ? NO_LOOKUP : (uint8_t)(z->lookup + 1);
    return true;
}

/* The kernel's entry keeps its timeout.  A lookup that a rename overtakes gets none, because the mount knows a later change. */
static bool rename_locally(void *state, int, int)
{
    struct state *z = state;
    bool is_tracked = (z->unexpired & 1 << z->name) != 0;

    z->name = !z->name;
    z->is_overtaken = true;
    if (is_tracked && mistake != IGNORES_RENAME)
        z->unexpired |= (uint8_t)(1 << z->name);
    return true;
}

static bool expire_name(void *state, int, int name)
{
    struct state *z = state;

    if (z->recall != RECEIVED || (z->lookup == DELIVERED && z->granted > 0 && mistake != OVERTAKES_THREAD))
        return false;
    z->unexpired &= (uint8_t) ~(1 << name);
    if (z->name == name)
        z->cached = 0;
    return true;
}

static bool advance_recall(void *state, int, int is_lost)
{
    struct state *z = state;

    if (is_lost) {
        z->recall = NO_RECALL;
    } else if (z->recall == ANNOUNCED) {
        z->recall = RECEIVED;
        z->is_overtaken |= mistake != TRUSTS_LATE_RESULT;
    } else if (z->recall == RECEIVED && (z->unexpired == 0 || mistake == KEEPS_NAME)) {
        z->recall = RETURNED;
    } else if (z->recall == RETURNED) {
        z->recall = NO_RECALL;
        if (z->is_recall_current || mistake == ACCEPTS_OLD_RETURN)
            z->lease = 0;
    }
    return true;
}

static bool try_change(void *state, int, int)
{
    struct state *z = state;

    z->is_waiting = z->lease > 0;
    if (z->is_waiting && z->recall == NO_RECALL) {
        z->recall = ANNOUNCED;
        z->is_recall_current = true;
    }
    if (!z->is_waiting && z->inherited == 0) {
        z->is_cache_outdated = true;
        z->is_response_outdated = true;
    }
    return true;
}

static bool take_over(void *state, int, int)
{
    struct state *z = state;

    z->lease = 0;
    z->inherited = LEASE + MARGIN;
    z->is_recall_current = false;
    z->is_waiting = false;
    z->waited = 0;
    return true;
}

static void forget(void *state)
{
    struct state *z = state;

    if (!z->is_waiting)
        z->waited = 0;
}

static bool broken(const void *state)
{
    const struct state *z = state;

    return (z->cached > 0 && z->is_cache_outdated) || z->waited > LEASE + MARGIN;
}

static void begin(void *, int chosen, bool)
{
    mistake = chosen;
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {.text = "waits for a tick", .ways = 1, .make = tick},
        {.text = "takes the next step of a lookup", .ways = 1, .make = advance_lookup},
        {.text = "renames the file", .ways = 1, .make = rename_locally},
        {.text = "has its kernel expire the name", .ways = 2, .make = expire_name},
        {.text = "takes the next step of a recall; 1 if that is lost:", .ways = 2, .make = advance_recall},
        {.text = "has a rival that tries to replace the name", .ways = 1, .make = try_change},
        {.text = "gets a new holder", .ways = 1, .make = take_over},
        {.text = NULL},
    };
    const struct model model = {.state_bytes = sizeof(struct state),
                                .nodes = 1,
                                .moves = moves,
                                .trials = trials,
                                .begin = begin,
                                .broken = broken,
                                .forget = forget};

    return explore_main(&model, argc, argv);
}
