/* Pins with a scope (gateway/DESIGN.md): the needles of one subvolume, which are written, cleaned and purged beside pins of that
 * subvolume, of another one and of the whole journal.  pins.c has the rules that all pins share.
 *
 * A retirement raises `born` to the oldest covering pin at or after it, and at most to the committed checkpoint.  Claims: no needle
 * is deleted that the committed checkpoint or a covering pin uses, also after a restore.  And a needle that an idle holder retires
 * while it has only foreign pins is kept by none of them. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "tests/model/explore.h"

enum { NEEDLES = 2, PINS = 3 };
enum scope { WHOLE, OWN, FOREIGN, SCOPES };

enum mistake {
    NONE,
    PASSES_COMMITTED,
    STOPS_AT_NEXT_ROOT,
    NEWEST_PIN,
    SKIPS_PIN_AT_BORN,
    IGNORES_WHOLE_PINS,
    IGNORES_PIN_BEING_DROPPED,
    COPY_WIDENS_SCOPE,
    CLEANER_LACKS_SCOPE,
    UNKNOWN_IS_UNCOVERED,
    BACKUP_HAS_SCOPE,
    KEEPS_BORN,
    NO_CHECKPOINT_AFTER_PIN,
};
static const struct trial trials[] = {
    [NONE] = {.name = "the rules", .holds = true},
    [PASSES_COMMITTED] = {.name = "passes_committed"},     /* without a covering pin, `born` exceeds the committed checkpoint */
    [STOPS_AT_NEXT_ROOT] = {.name = "stops_at_next_root"}, /* the limit is the checkpoint of the root under way */
    [NEWEST_PIN] = {.name = "newest_pin"},                 /* `born` rises to the newest covering pin */
    [SKIPS_PIN_AT_BORN] = {.name = "skips_pin_at_born"},   /* only pins after `born` count */
    [IGNORES_WHOLE_PINS] = {.name = "ignores_whole_pins"}, /* a backup's pin does not count */
    [IGNORES_PIN_BEING_DROPPED] = {.name = "ignores_pin_being_dropped"}, /* the pins are those of the root under way */
    [COPY_WIDENS_SCOPE] = {.name = "copy_widens_scope"},                 /* a copy covers more than its source */
    [CLEANER_LACKS_SCOPE] = {.name = "cleaner_lacks_scope"},             /* a move retires as if the file were in no subvolume */
    [UNKNOWN_IS_UNCOVERED] = {.name = "unknown_is_uncovered"},           /* so does the purge of an entry that names none */
    [BACKUP_HAS_SCOPE] = {.name = "backup_has_scope"},                   /* a restore returns to a foreign pin */
    [KEEPS_BORN] = {.name = "keeps_born"},                               /* `born` is never raised */
    [NO_CHECKPOINT_AFTER_PIN] = {.name = "no_checkpoint_after_pin"},     /* a scoped pin goes on naming the committed checkpoint */
    {0},
};
static enum mistake mistake;
static int checkpoints, pins;

/* A set of needles has one bit for each. */
struct pin {
    uint8_t checkpoint; /* 0: not set */
    uint8_t scope, uses;
};

struct root {
    uint8_t checkpoint; /* 0: no such root */
    uint8_t uses;
    uint8_t died[NEEDLES]; /* 0: not in a dead list */
    struct pin pins[PINS];
};

struct state {
    struct root committed, next;
    uint8_t born[NEEDLES];   /* in the needle's row */
    uint8_t raised[NEEDLES]; /* in its retirement; 0: it has none */
    uint8_t written, live, deleted;
    uint8_t is_wasted;
};

static uint8_t bit(int n)
{
    return (uint8_t)(1u << n);
}

/* ---- needles ---- */

static bool write_needle(void *state, int, int)
{
    struct state *z = state;

    if (z->written == NEEDLES)
        return false;
    z->born[z->written] = z->committed.checkpoint + 1;
    z->live |= bit(z->written);
    z->written++;
    return true;
}

static uint8_t raise_born(const struct state *z, uint8_t born, enum scope scope)
{
    const struct root *newest = z->next.checkpoint != 0 ? &z->next : &z->committed;
    const struct root *r = mistake == IGNORES_PIN_BEING_DROPPED ? newest : &z->committed;
    uint8_t limit =
        mistake == STOPS_AT_NEXT_ROOT ? newest->checkpoint : (uint8_t)(z->committed.checkpoint + (mistake == PASSES_COMMITTED));
    uint8_t found = 0;

    for (const struct pin *p = r->pins; p < r->pins + PINS; p++) {
        bool covers = p->scope == WHOLE ? mistake != IGNORES_WHOLE_PINS : p->scope == scope;

        if (!covers || p->checkpoint < born + (mistake == SKIPS_PIN_AT_BORN))
            continue;
        if (found == 0 || (p->checkpoint < found) != (mistake == NEWEST_PIN))
            found = p->checkpoint;
    }
    if (born >= limit || mistake == KEEPS_BORN)
        return born;
    return found != 0 && found < limit ? found : limit;
}

static bool retire(struct state *z, int n, uint8_t born)
{
    if (!(z->live & bit(n)))
        return false;
    z->live &= ~bit(n);
    z->raised[n] = born;
    return true;
}

static bool is_idle_with_foreign_pins(const struct state *z)
{
    for (const struct pin *p = z->committed.pins; p < z->committed.pins + PINS; p++) {
        bool needs_checkpoint = p->checkpoint == z->committed.checkpoint && mistake != NO_CHECKPOINT_AFTER_PIN;

        if (p->checkpoint != 0 && (p->scope != FOREIGN || needs_checkpoint))
            return false;
    }
    return z->next.checkpoint == 0;
}

static bool purge(void *state, int, int n)
{
    struct state *z = state;

    if (!retire(z, n, raise_born(z, z->born[n], OWN)))
        return false;
    for (int p = 0; p < PINS; p++)
        z->is_wasted |= is_idle_with_foreign_pins(z) && z->committed.pins[p].checkpoint >= z->raised[n];
    return true;
}

/* A holder of release 0.4.0 retires every needle in this way. */
static bool purge_without_scope(void *state, int, int n)
{
    struct state *z = state;

    return retire(z, n, mistake == UNKNOWN_IS_UNCOVERED ? raise_born(z, z->born[n], WHOLE) : z->born[n]);
}

static bool clean(void *state, int node, int n)
{
    struct state *z = state;

    return retire(z, n, raise_born(z, z->born[n], mistake == CLEANER_LACKS_SCOPE ? WHOLE : OWN)) && write_needle(z, node, 0);
}

/* The garbage collector knows no scopes. */
static bool delete_needle(void *state, int, int n)
{
    struct state *z = state;
    const struct root *r = &z->committed;

    for (const struct pin *p = r->pins; p < r->pins + PINS; p++)
        if (z->raised[n] <= p->checkpoint && p->checkpoint < r->died[n])
            return false;
    z->deleted |= bit(n);
    return r->died[n] != 0;
}

/* ---- roots ---- */

static bool begin_root(void *state, int, int with_checkpoint)
{
    struct state *z = state;

    if (z->next.checkpoint != 0 || z->committed.checkpoint + with_checkpoint > checkpoints)
        return false;
    z->next = z->committed;
    if (!with_checkpoint)
        return true;
    z->next.checkpoint++;
    z->next.uses = z->live;
    for (int n = 0; n < NEEDLES; n++)
        if (z->raised[n] != 0 && z->next.died[n] == 0)
            z->next.died[n] = z->next.checkpoint;
    return true;
}

static bool add_pin(struct state *z, struct pin pin)
{
    for (int p = 0; p < pins && pin.checkpoint != 0; p++) {
        if (z->next.pins[p].checkpoint == 0) {
            z->next.pins[p] = pin;
            return true;
        }
    }
    return false;
}

static bool pin(void *state, int, int scope)
{
    struct state *z = state;

    return add_pin(z, (struct pin){.checkpoint = z->next.checkpoint, .scope = (uint8_t)scope, .uses = z->next.uses});
}

static bool copy_pin(void *state, int, int way)
{
    struct state *z = state;
    struct pin copy = z->next.pins[way / SCOPES];

    if (copy.scope != WHOLE && copy.scope != way % SCOPES && mistake != COPY_WIDENS_SCOPE)
        return false;
    copy.scope = (uint8_t)(way % SCOPES);
    return add_pin(z, copy);
}

static bool unpin(void *state, int, int p)
{
    struct state *z = state;

    z->next.pins[p] = (struct pin){0};
    return true;
}

static bool commit(void *state, int, int)
{
    struct state *z = state;

    if (z->next.checkpoint == 0)
        return false;
    z->committed = z->next;
    z->next = (struct root){0};
    return true;
}

/* A retirement that is replayed has the `born` that the previous holder has given it. */
static bool take_over(void *state, int, int loses_tail)
{
    struct state *z = state;

    z->next = (struct root){0};
    if (!loses_tail)
        return true;
    z->live = z->committed.uses;
    for (int n = 0; n < NEEDLES; n++)
        if (z->committed.died[n] == 0)
            z->raised[n] = 0;
    return true;
}

/* What died after the backup's pin is in use again, or else garbage, and only the raised `born` tells which. */
static bool restore(void *state, int node, int p)
{
    struct state *z = state;
    struct root *r = &z->committed;
    const struct pin backup = r->pins[p];

    if (backup.checkpoint == 0 || (backup.scope != WHOLE && mistake != BACKUP_HAS_SCOPE))
        return false;
    for (int n = 0; n < NEEDLES; n++) {
        if (r->died[n] <= backup.checkpoint)
            continue;
        r->died[n] = 0;
        if (z->raised[n] > backup.checkpoint)
            z->deleted |= bit(n);
    }
    for (int other = 0; other < PINS; other++)
        if (other == p || r->pins[other].checkpoint > backup.checkpoint)
            r->pins[other] = (struct pin){0};
    r->checkpoint = backup.checkpoint;
    r->uses = backup.uses;
    return take_over(z, node, true);
}

static bool broken(const void *state)
{
    const struct state *z = state;
    uint8_t needed = z->committed.uses | z->live;

    for (int p = 0; p < PINS; p++)
        if (z->committed.pins[p].scope != FOREIGN)
            needed |= z->committed.pins[p].uses;
    return (needed & z->deleted) != 0 || z->is_wasted;
}

static int order_pins(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct pin));
}

static void sort_pins(void *state)
{
    struct state *z = state;

    qsort(z->committed.pins, (size_t)pins, sizeof(struct pin), order_pins);
    qsort(z->next.pins, (size_t)pins, sizeof(struct pin), order_pins);
}

static void begin(void *state, int chosen, bool wide)
{
    struct state *z = state;

    mistake = chosen;
    checkpoints = wide ? 4 : 3;
    pins = wide ? PINS : 2;
    *z = (struct state){.committed = {.checkpoint = 1, .uses = 1}, .born = {1}, .written = 1, .live = 1};
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {"writes a needle", 1, write_needle},
        {"purges needle", NEEDLES, purge},
        {"purges, without knowing its subvolume, needle", NEEDLES, purge_without_scope},
        {"moves the live bytes out of needle", NEEDLES, clean},
        {"deletes needle", NEEDLES, delete_needle},
        {"begins a root; 1 if with a new checkpoint:", 2, begin_root},
        {"sets a whole (0), own (1) or foreign (2) pin:", SCOPES, pin},
        {"copies a pin; three times the source, plus the scope:", PINS * SCOPES, copy_pin},
        {"drops pin", PINS, unpin},
        {"commits the root", 1, commit},
        {"crashes and is succeeded; 1 if the tail is lost:", 2, take_over},
        {"is restored from pin", PINS, restore},
        {0},
    };

    return explore_main(&(struct model){sizeof(struct state), 1, moves, trials, begin, broken, sort_pins, NULL}, argc, argv);
}
