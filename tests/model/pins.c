/* The arithmetic of pins (gateway/DESIGN.md): one journal, its checkpoints, two pins, and a restore from either pin.
 *
 * A pin of checkpoint c holds the dead needles with born <= c < died.  Claims: no needle is deleted that the committed checkpoint
 * or a pinned one uses, and every other needle is deleted once the pins are gone. */
#include <stdint.h>
#include <string.h>

#include "tests/model/explore.h"

enum { NEEDLES = 3, PINS = 2 };

enum mistake {
    NONE,
    BORN_LATE,
    BORN_AT_LOAD,
    EXCLUDES_BORN,
    DIED_EARLY,
    PINS_OLD_CHECKPOINT,
    COPIES_DROPPED_PIN,
    UNPIN_BEFORE_COMMIT,
    FORGETS_HELD,
    RESTORES_ROOT,
    RESTORES_DEAD_LIST,
    RESTORES_LATER_PIN,
    RESTORES_PARTIAL_PIN,
};
static const struct trial trials[] = {
    [NONE] = {.name = "the rules", .holds = true},
    [BORN_LATE] = {.name = "born_late"},                       /* `born` counts from the checkpoint in progress */
    [BORN_AT_LOAD] = {.name = "born_at_load"},                 /* `born` is not stored; a successor uses the loaded checkpoint */
    [EXCLUDES_BORN] = {.name = "excludes_born"},               /* a pin holds born < c < died */
    [DIED_EARLY] = {.name = "died_early"},                     /* `died` is the number of the committed checkpoint */
    [PINS_OLD_CHECKPOINT] = {.name = "pins_old_checkpoint"},   /* a checkpoint is pinned after the next has been committed */
    [COPIES_DROPPED_PIN] = {.name = "copies_dropped_pin"},     /* a pin is copied from an outdated root */
    [UNPIN_BEFORE_COMMIT] = {.name = "unpin_before_commit"},   /* deletes follow the pins of a root that is not committed */
    [FORGETS_HELD] = {.name = "forgets_held"},                 /* a dead list is dropped although a pin holds a part of it */
    [RESTORES_ROOT] = {.name = "restores_root"},               /* a restore uses the saved root's checkpoint, not the pin's */
    [RESTORES_DEAD_LIST] = {.name = "restores_dead_list"},     /* needles that died after the pin stay dead */
    [RESTORES_LATER_PIN] = {.name = "restores_later_pin"},     /* a pin that is newer than the backup's pin is kept */
    [RESTORES_PARTIAL_PIN] = {.name = "restores_partial_pin"}, /* a pin is kept although the backup lacks a needle that it holds */
    {0},
};
static enum mistake mistake;
static int checkpoints;

/* A set of needles has one bit for each. */
struct pin {
    uint8_t checkpoint; /* 0: not set */
    uint8_t uses;
};

struct root {
    uint8_t checkpoint; /* 0: no such root */
    uint8_t uses;
    uint8_t died[NEEDLES]; /* 0: not in a dead list */
    struct pin pins[PINS];
};

struct state {
    struct root committed, next;
    struct pin outdated; /* only for the mistakes that pin it */
    uint8_t born[NEEDLES];
    uint8_t written;         /* the number of needles so far */
    uint8_t live, retired;   /* the holder's memory: what the next checkpoint will use, and what it will call dead */
    uint8_t stored, deleting; /* `deleting`: a delete has been sent, and may arrive at any time */
    uint8_t abandoned;       /* newer than a restored checkpoint, and allowed to remain */
    uint8_t pins_left, restores_left;
};

static uint8_t bit(int n) { return (uint8_t)(1u << n); }

static bool holds(const struct state *z, int checkpoint, int n)
{
    return z->born[n] + (mistake == EXCLUDES_BORN) <= checkpoint && checkpoint < z->committed.died[n];
}

/* ---- the holder ---- */

/* A record belongs to the next checkpoint that begins, and a blob to the one in progress. */
static bool write_needle(void *state, int, int is_blob)
{
    struct state *z = state;
    int n = z->written;

    if (n == NEEDLES || (is_blob && z->next.checkpoint <= z->committed.checkpoint))
        return false;
    z->born[n] = (uint8_t)(1 + (mistake == BORN_LATE && is_blob ? z->next.checkpoint : z->committed.checkpoint));
    z->written++;
    z->stored |= bit(n);
    z->live |= bit(n);
    z->next.uses |= is_blob ? bit(n) : 0;
    return true;
}

static bool overwrite(void *state, int, int n)
{
    struct state *z = state;

    z->retired |= z->live & bit(n);
    z->live &= ~bit(n);
    return true;
}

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
        if (z->retired & bit(n))
            z->next.died[n] = mistake == DIED_EARLY ? z->committed.checkpoint : z->next.checkpoint;
    z->retired = 0;
    return true;
}

/* A pin of the root's own checkpoint is completed at the commit, when all blobs are known. */
static bool set_pin(struct state *z, int p, struct pin pin)
{
    if (z->next.checkpoint == 0 || z->next.pins[p].checkpoint != 0 || pin.checkpoint == 0 || z->pins_left == 0)
        return false;
    z->pins_left--;
    z->next.pins[p] = pin;
    return true;
}

static bool pin(void *state, int, int p)
{
    struct state *z = state;

    return set_pin(z, p, mistake == PINS_OLD_CHECKPOINT ? z->outdated : (struct pin){z->next.checkpoint, 0});
}

static bool copy_pin(void *state, int, int p)
{
    struct state *z = state;

    return set_pin(z, p, mistake == COPIES_DROPPED_PIN ? z->outdated : z->next.pins[1 - p]);
}

static bool unpin(void *state, int, int p)
{
    struct state *z = state;

    if (mistake == COPIES_DROPPED_PIN && z->committed.pins[p].checkpoint != 0)
        z->outdated = z->committed.pins[p];
    z->next.pins[p] = (struct pin){0};
    return true;
}

static bool commit(void *state, int, int)
{
    struct state *z = state;

    if (z->next.checkpoint == 0)
        return false;
    for (int p = 0; p < PINS; p++)
        if (z->next.pins[p].checkpoint == z->next.checkpoint)
            z->next.pins[p].uses = z->next.uses;
    if (mistake == PINS_OLD_CHECKPOINT)
        z->outdated = (struct pin){z->committed.checkpoint, z->committed.uses};
    z->committed = z->next;
    z->next = (struct root){0};
    return true;
}

/* The successor copies the tail, so whatever the committed root does not know is dead, and no pin holds it. */
static bool take_over(void *state, int, int)
{
    struct state *z = state;

    for (int n = 0; n < NEEDLES; n++) {
        if ((z->live | z->retired | z->next.uses | (z->next.died[n] != 0 ? bit(n) : 0)) & ~z->committed.uses & bit(n) &&
            z->committed.died[n] == 0)
            z->committed.died[n] = z->born[n];
        if (mistake == BORN_AT_LOAD && (z->committed.uses & bit(n)))
            z->born[n] = z->committed.checkpoint;
    }
    z->next = (struct root){0};
    z->live = z->committed.uses;
    z->retired = 0;
    return true;
}

static bool send_delete(void *state, int, int n)
{
    struct state *z = state;
    const struct root *r = mistake == UNPIN_BEFORE_COMMIT && z->next.checkpoint != 0 ? &z->next : &z->committed;

    if (z->committed.died[n] == 0)
        return false;
    if (!holds(z, r->pins[0].checkpoint, n) && !holds(z, r->pins[1].checkpoint, n))
        z->deleting |= z->stored & bit(n);
    else if (mistake == FORGETS_HELD)
        z->committed.died[n] = z->next.died[n] = 0;
    return true;
}

static bool apply_delete(void *state, int, int n)
{
    struct state *z = state;

    z->stored &= ~(z->deleting & bit(n));
    z->deleting &= ~bit(n);
    return true;
}

/* ---- restoring ---- */

/* The committed root was saved, and pin 0 is the backup's.  The backup has all that this pin uses, but may lack needle `lost`. */
static bool restore(void *state, int, int lost)
{
    struct state *z = state;
    struct root *r = &z->committed;
    struct pin backup = r->pins[0], *other = &r->pins[1];

    if (z->restores_left == 0 || backup.checkpoint == 0 || (backup.uses & bit(lost)))
        return false;
    z->restores_left--;
    z->stored &= ~bit(lost);
    if (other->checkpoint > backup.checkpoint && mistake != RESTORES_LATER_PIN)
        *other = (struct pin){0};
    for (int n = 0; n < NEEDLES; n++) {
        if (r->died[n] > backup.checkpoint && mistake != RESTORES_DEAD_LIST)
            r->died[n] = z->born[n] > backup.checkpoint ? z->born[n] : 0;
        if (holds(z, other->checkpoint, n) && !(z->stored & bit(n)) && mistake != RESTORES_PARTIAL_PIN)
            *other = (struct pin){0};
        z->abandoned |= r->died[n] == 0 ? z->stored & ~backup.uses & bit(n) : 0;
    }
    if (mistake != RESTORES_ROOT) {
        r->checkpoint = backup.checkpoint;
        r->uses = backup.uses;
    }
    r->pins[0] = (struct pin){0};
    z->next = (struct root){0};
    z->live = r->uses;
    z->retired = z->deleting = 0;
    return true;
}

static bool broken(const void *state)
{
    const struct state *z = state;
    const struct root *r = &z->committed;
    uint8_t known = r->uses | z->live | z->retired | z->next.uses | z->abandoned;

    for (int n = 0; n < NEEDLES; n++)
        known |= r->died[n] != 0 || z->next.died[n] != 0 ? bit(n) : 0;
    return ((r->uses | r->pins[0].uses | r->pins[1].uses) & ~z->stored) || (z->stored & ~known);
}

static void begin(void *state, int chosen, bool wide)
{
    struct state *z = state;

    mistake = chosen;
    checkpoints = wide ? 4 : 3;
    *z = (struct state){.committed = {.checkpoint = 1, .uses = 1}, .born = {1}, .written = 1, .live = 1, .stored = 1};
    z->pins_left = 3;
    z->restores_left = 1;
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {"writes a record (0) or a blob (1):", 2, write_needle},
        {"no longer needs needle", NEEDLES, overwrite},
        {"begins a root; 1 if with a new checkpoint:", 2, begin_root},
        {"sets pin", PINS, pin},
        {"copies the other pin to pin", PINS, copy_pin},
        {"drops pin", PINS, unpin},
        {"commits the root", 1, commit},
        {"crashes and is succeeded", 1, take_over},
        {"sends the delete of needle", NEEDLES, send_delete},
        {"has its delete applied to needle", NEEDLES, apply_delete},
        {"is restored from pin 0, without needle", NEEDLES + 1, restore},
        {0},
    };

    return explore_main(&(struct model){sizeof(struct state), 1, moves, trials, begin, broken, NULL, NULL}, argc, argv);
}
