/* Snapshots, clones, removal, backup and rebuild (gateway/DESIGN.md).  Node 0 is a disk, node 1 its clone, and node 2 a clone of
 * that clone.  Every step of a tool is a move, and a tool may crash or stall between any two.
 *
 * Claims: a disk, a snapshot and the last complete backup can always be read.  A rebuild keeps every disk and revives no removed
 * one.  A backup releases the disks that were removed before it began.  From any state, removing everything and running
 * `dfs journal check` leaves no register and no needle.
 *
 * pins.c shows which needles a pin holds.  Here all data of a journal is one needle, which an overwrite replaces with the next
 * generation, and a pin names a generation. */
#include <stdint.h>
#include <string.h>

#include "tests/model/explore.h"

enum { JOURNALS = 3, ALL = 7, GENERATIONS = 2, RUNS = 2 };
enum { SNAPSHOT, CLONE, BACKUP, PINS = BACKUP + RUNS }; /* the pins of a journal: run r of the backup has BACKUP + r */

enum mistake {
    NONE,
    NONE_TWO_RUNS,
    NONE_TWO_CLONES,
    CREATE_BEFORE_PIN,
    MANIFEST_FROM_SNAPSHOT,
    UNPIN_WITH_NAME,
    REMOVE_WITH_PINS,
    CHECK_DROPS_NEW_PIN,
    CHECK_KEEPS_OLD_PIN,
    CHECK_DELETES_NEW_ROOT,
    MARK_DELETED_EARLY,
    REBUILD_ANY_ROOT,
    REBUILD_ANY_CLONE,
    REBUILD_NAMED_ONLY,
    COPY_BEFORE_PIN, /* this and the following mistakes need a backup */
    DROP_BEFORE_COMPLETE,
    ONE_PIN_NAME,
    DROPS_OTHERS_PINS,
    PINS_REMOVED,
    SKIPS_REMOVED_PARENT,
    RESTORES_ORPHAN,
};
static const struct trial trials[] = {
    [NONE] = {.name = "the rules", .holds = true},
    [NONE_TWO_RUNS] = {.name = "two runs of a backup", .holds = true},
    [NONE_TWO_CLONES] = {.name = "a backup of a clone of a clone", .holds = true},
    [CREATE_BEFORE_PIN] = {.name = "create_before_pin"},           /* a clone is created without a pin of its own */
    [MANIFEST_FROM_SNAPSHOT] = {.name = "manifest_from_snapshot"}, /* its manifest is read from the snapshot, not from its pin */
    [UNPIN_WITH_NAME] = {.name = "unpin_with_name"},               /* its pin is dropped as soon as its name is removed */
    [REMOVE_WITH_PINS] = {.name = "remove_with_pins"},             /* the register of a removed journal goes before its pins */
    [CHECK_DROPS_NEW_PIN] = {.name = "check_drops_new_pin"},       /* check drops a pin while the clone is being created */
    [CHECK_KEEPS_OLD_PIN] = {.name = "check_keeps_old_pin"},       /* check never drops the pin of a clone that was not created */
    [CHECK_DELETES_NEW_ROOT] = {.name = "check_deletes_new_root"}, /* check deletes a first root before its CREATE */
    [MARK_DELETED_EARLY] = {.name = "mark_deleted_early"},         /* the root that marks a removal goes before the other needles */
    [REBUILD_ANY_ROOT] = {.name = "rebuild_any_root"},             /* rebuild registers a root whose manifest is gone */
    [REBUILD_ANY_CLONE] = {.name = "rebuild_any_clone"},           /* rebuild registers a clone that has no pin in its parent */
    [REBUILD_NAMED_ONLY] = {.name = "rebuild_named_only"},         /* rebuild skips removed journals */
    [COPY_BEFORE_PIN] = {.name = "copy_before_pin"},               /* volumes are copied before all journals are pinned */
    [DROP_BEFORE_COMPLETE] = {.name = "drop_before_complete"},     /* a run drops the previous pins once it has its own */
    [ONE_PIN_NAME] = {.name = "one_pin_name"},                     /* a run reuses the pins of an interrupted run */
    [DROPS_OTHERS_PINS] = {.name = "drops_others_pins"},           /* another backup directory drops the pins of this one */
    [PINS_REMOVED] = {.name = "pins_removed"},                     /* a run also pins removed journals */
    [SKIPS_REMOVED_PARENT] = {.name = "skips_removed_parent"},     /* a run does not save the roots of removed journals */
    [RESTORES_ORPHAN] = {.name = "restores_orphan"},               /* a clone is restored although the run missed its parent */
    {0},
};
static enum mistake mistake;

enum command { NOT_STARTED, PINNED, ROOT_WRITTEN, ENDED };

/* Generations count from 1.  A set of them, or of journals, has one bit for each. */
struct journal {
    uint8_t has_register, has_root, removed;
    uint8_t generation, stored;
    uint8_t base;       /* the generation of the parent that this clone reads */
    uint8_t pins[PINS]; /* a generation, or 0 */
    uint8_t stray;      /* the generation of a root that was written but never committed */
    uint8_t command;    /* the progress of `dfs nbd clone` for this journal */
    uint8_t snapshots_left;
};

/* What a run of the backup saves. */
struct saved {
    uint8_t roots;
    uint8_t generation[JOURNALS]; /* of its pin; 0: a removed journal */
    uint8_t has_clone_pin;
};

enum stage { IDLE, LISTING, PINNING, COPYING, DROPPING };

struct backup {
    uint8_t stage, run, pending; /* `pending`: the journals that this stage has yet to handle */
    uint8_t listed;
    struct saved next, complete;
    uint8_t copy[JOURNALS]; /* the generations in the backup directory */
    /* For the checks only: the state when the run began. */
    uint8_t began_removed, began_generation[JOURNALS];
};

struct state {
    struct journal j[JOURNALS];
    struct backup backup;
    uint8_t overwrites_left, strays_left, rebuilds_left, runs_left;
    uint8_t violated;
};

static uint8_t bit(int n) { return (uint8_t)(1u << n); }
static bool is_disk(const struct journal *a) { return a->has_register && !a->removed; }

static bool has_pins(const struct journal *a)
{
    static const uint8_t none[PINS];

    return memcmp(a->pins, none, PINS) != 0;
}

/* Only a holder changes a root, and only a registered journal has one. */
static bool unpin(struct journal *a, int pin)
{
    if (!a->has_register || a->pins[pin] == 0)
        return false;
    a->pins[pin] = 0;
    return true;
}

/* ---- a disk ---- */

static bool overwrite(void *state, int i, int)
{
    struct state *z = state;
    struct journal *a = &z->j[i];

    if (!is_disk(a) || a->generation == GENERATIONS || z->overwrites_left == 0)
        return false;
    z->overwrites_left--;
    a->stored |= bit(++a->generation);
    return true;
}

static bool leave_stray_root(void *state, int i, int)
{
    struct state *z = state;

    if (!is_disk(&z->j[i]) || z->strays_left == 0)
        return false;
    z->strays_left--;
    z->j[i].stray = z->j[i].generation;
    return true;
}

static bool snapshot(void *state, int i, int)
{
    struct journal *a = &((struct state *)state)->j[i];

    if (!is_disk(a) || a->pins[SNAPSHOT] != 0 || a->snapshots_left == 0)
        return false;
    a->snapshots_left--;
    a->pins[SNAPSHOT] = a->generation;
    return true;
}

static bool remove_snapshot(void *state, int i, int)
{
    return unpin(&((struct state *)state)->j[i], SNAPSHOT);
}

static bool collect_garbage(void *state, int i, int)
{
    struct journal *a = &((struct state *)state)->j[i];
    uint8_t keep = a->removed ? 0 : bit(a->generation);

    for (int pin = 0; pin < PINS; pin++)
        keep |= bit(a->pins[pin]);
    a->stored &= keep;
    return a->has_register;
}

/* ---- cloning ---- */

static bool clone_step(void *state, int i, int)
{
    struct state *z = state;

    if (i == 0)
        return false;
    struct journal *a = &z->j[i], *parent = a - 1;
    switch (a->command++) {
    case NOT_STARTED:
        parent->pins[CLONE] = mistake == CREATE_BEFORE_PIN ? 0 : parent->pins[SNAPSHOT];
        return is_disk(parent) && parent->pins[SNAPSHOT] != 0;
    case PINNED:
        a->base = parent->pins[mistake == MANIFEST_FROM_SNAPSHOT || mistake == CREATE_BEFORE_PIN ? SNAPSHOT : CLONE];
        a->has_root = a->generation = 1;
        a->stored = bit(1);
        return a->base != 0;
    case ROOT_WRITTEN:
        a->has_register = true;
        return true;
    default:
        return false;
    }
}

/* The command also ends by itself after an hour, so it has ended when its pin or its root is a day old. */
static bool clone_crashes(void *state, int i, int)
{
    struct journal *a = &((struct state *)state)->j[i];

    if (a->command == NOT_STARTED)
        return false;
    a->command = ENDED;
    return true;
}

/* ---- removing; any tool may take the next step ---- */

static bool remove_name(void *state, int i, int)
{
    struct journal *a = &((struct state *)state)->j[i];

    if (!is_disk(a))
        return false;
    a->removed = true;
    a->pins[SNAPSHOT] = a->snapshots_left = 0;
    return true;
}

static bool unpin_parent(void *state, int i, int)
{
    struct journal *a = &((struct state *)state)->j[i];

    return i > 0 && a->removed && (!has_pins(a) || mistake == UNPIN_WITH_NAME) && unpin(a - 1, CLONE);
}

static bool remove_register(void *state, int i, int)
{
    struct journal *a = &((struct state *)state)->j[i];

    if (!a->has_register || !a->removed || ((has_pins(a) || a->stored != 0) && mistake != REMOVE_WITH_PINS))
        return false;
    a->has_register = false;
    return true;
}

static bool delete_marked_root(void *state, int i, int)
{
    struct journal *a = &((struct state *)state)->j[i];

    if (!a->removed || (a->has_register && (mistake != MARK_DELETED_EARLY || has_pins(a))))
        return false;
    a->has_root = false;
    return true;
}

/* ---- dfs journal check and rebuild ---- */

static bool drop_unused_pin(void *state, int i, int)
{
    struct journal *a = &((struct state *)state)->j[i];

    if (i == 0 || a->has_register || mistake == CHECK_KEEPS_OLD_PIN)
        return false;
    return (a->command == ENDED || mistake == CHECK_DROPS_NEW_PIN) && unpin(a - 1, CLONE);
}

static bool delete_stray_root(void *state, int i, int is_first)
{
    struct journal *a = &((struct state *)state)->j[i];

    if (!is_first)
        a->stray = 0;
    else if (!a->has_register && !a->removed && (a->command == ENDED || mistake == CHECK_DELETES_NEW_ROOT))
        a->has_root = a->stored = 0;
    return true;
}

/* Parents come first.  A command that was running fails, because the masters reject its calls. */
static bool rebuild(void *state, int node, int)
{
    struct state *z = state;

    if (node != 0 || z->rebuilds_left == 0)
        return false;
    z->rebuilds_left--;
    for (int i = 0; i < JOURNALS; i++) {
        struct journal *a = &z->j[i];
        bool was_disk = is_disk(a), has_parent = i == 0 || (a[-1].has_register && a[-1].pins[CLONE] != 0);

        if (a->removed && !a->has_root)
            z->violated |= a->stray != 0 && ((a->stored & bit(a->stray)) || mistake == REBUILD_ANY_ROOT);
        if (a->removed)
            a->has_register = a->has_root && mistake != REBUILD_NAMED_ONLY;
        else
            a->has_register = a->has_root && (has_parent || mistake == REBUILD_ANY_CLONE);
        z->violated |= was_disk && !is_disk(a);
        a->command = a->command == NOT_STARTED ? NOT_STARTED : ENDED;
    }
    return true;
}

/* ---- backup ---- */

static int pin_of_run(const struct backup *b) { return BACKUP + b->run - 1; }

/* A run that is in progress is interrupted. */
static bool begin_run(void *state, int node, int)
{
    struct state *z = state;
    struct backup *b = &z->backup;

    if (node != 0 || z->runs_left == 0)
        return false;
    z->runs_left--;
    if (mistake != ONE_PIN_NAME || b->run == 0 || b->stage == IDLE || b->stage == DROPPING)
        b->run++;
    b->stage = LISTING;
    b->pending = ALL;
    b->listed = b->began_removed = 0;
    b->next = (struct saved){0};
    for (int i = 0; i < JOURNALS; i++) {
        b->began_removed |= z->j[i].removed ? bit(i) : 0;
        b->began_generation[i] = is_disk(&z->j[i]) ? z->j[i].generation : 0;
    }
    return true;
}

static void pin_and_save(struct state *z, int i)
{
    struct backup *b = &z->backup;
    struct journal *a = &z->j[i];
    uint8_t *pin = &a->pins[pin_of_run(b)];

    if (!(b->listed & bit(i)) || !a->has_register || (a->removed && mistake == SKIPS_REMOVED_PARENT))
        return;
    if (*pin == 0 && (!a->removed || mistake == PINS_REMOVED))
        *pin = a->generation;
    b->next.roots |= bit(i);
    b->next.generation[i] = a->removed ? 0 : *pin;
    b->next.has_clone_pin |= a->pins[CLONE] != 0 ? bit(i) : 0;
    if (mistake == DROP_BEFORE_COMPLETE && b->run > 1)
        unpin(a, BACKUP);
}

/* The list is read in pages, so it can miss a parent that is created meanwhile. */
static bool is_restored(const struct saved *s, int i)
{
    for (int k = 0; k < i && mistake != RESTORES_ORPHAN; k++)
        if (!(s->roots & s->has_clone_pin & bit(k)))
            return false;
    return s->generation[i] != 0;
}

static void end_stage(struct state *z)
{
    struct backup *b = &z->backup;

    for (int i = 0; i < JOURNALS; i++) {
        if (b->stage == COPYING && is_disk(&z->j[i]) && b->began_generation[i] != 0)
            z->violated |= !is_restored(&b->next, i) || b->next.generation[i] < b->began_generation[i];
        for (int pin = BACKUP; pin < PINS && b->stage == DROPPING; pin++)
            z->violated |= (b->began_removed & bit(i)) && z->j[i].pins[pin] != 0;
    }
    if (b->stage == COPYING)
        b->complete = b->next;
    b->pending = ALL;
    if (b->stage++ == DROPPING) {
        struct backup idle = {.run = b->run, .complete = b->complete};

        memcpy(idle.copy, b->copy, sizeof idle.copy);
        *b = idle;
    }
}

static bool backup_step(void *state, int i, int)
{
    struct state *z = state;
    struct backup *b = &z->backup;
    struct journal *a = &z->j[i];

    if (!(b->pending & bit(i)))
        return false;
    if (b->stage == LISTING)
        b->listed |= a->has_register ? bit(i) : 0;
    if (b->stage == PINNING)
        pin_and_save(z, i);
    if (b->stage == (mistake == COPY_BEFORE_PIN ? LISTING : COPYING))
        b->copy[i] = a->stored;
    for (int pin = BACKUP; pin < pin_of_run(b) && b->stage == DROPPING; pin++)
        unpin(a, pin);
    b->pending &= ~bit(i);
    if (b->pending == 0)
        end_stage(z);
    return true;
}

static bool other_backup_ends(void *state, int i, int)
{
    return mistake == DROPS_OTHERS_PINS && unpin(&((struct state *)state)->j[i], BACKUP);
}

/* ---- the claims ---- */

/* `copy`: the backup directory, or NULL for the cluster. */
static bool is_readable(const struct state *z, int i, int generation, const uint8_t *copy)
{
    for (; i >= 0; generation = z->j[i--].base)
        if (!((copy != NULL ? copy[i] : z->j[i].stored) & bit(generation)))
            return false;
    return true;
}

/* Removes every disk and the backup's pins, and runs check a day later. */
static bool leaks(struct state z)
{
    for (int i = JOURNALS; i-- > 0;) {
        struct journal *a = &z.j[i];

        clone_crashes(&z, i, 0);
        remove_name(&z, i, 0);
        for (int pin = BACKUP; pin < PINS; pin++)
            unpin(a, pin);
        collect_garbage(&z, i, 0);
        unpin_parent(&z, i, 0);
        remove_register(&z, i, 0);
        delete_marked_root(&z, i, 0);
        drop_unused_pin(&z, i, 0);
        delete_stray_root(&z, i, true);
        if (a->has_register || a->has_root || a->stored != 0)
            return true;
    }
    return false;
}

static bool broken(const void *state)
{
    const struct state *z = state;
    const struct backup *b = &z->backup;

    for (int i = 0; i < JOURNALS; i++) {
        const struct journal *a = &z->j[i];

        if (is_disk(a) && (!a->has_root || !is_readable(z, i, a->generation, NULL)))
            return true;
        if (is_disk(a) && a->pins[SNAPSHOT] != 0 && !is_readable(z, i, a->pins[SNAPSHOT], NULL))
            return true;
        if (!is_restored(&b->complete, i))
            continue;
        /* A restored clone also needs its parent's root, or the parent's needles would have no owner. */
        if (!is_readable(z, i, b->complete.generation[i], b->copy) || (i > 0 && !(b->complete.roots & bit(i - 1))))
            return true;
    }
    return z->violated || leaks(*z);
}

static void begin(void *state, int chosen, bool wide)
{
    struct state *z = state;
    bool with_backup = chosen == NONE_TWO_RUNS || chosen == NONE_TWO_CLONES || chosen >= COPY_BEFORE_PIN;

    mistake = chosen;
    z->j[0] = (struct journal){.has_register = 1, .has_root = 1, .generation = 1, .stored = bit(1), .command = ENDED};
    z->j[0].snapshots_left = z->j[1].snapshots_left = with_backup ? 1 : 2;
    z->overwrites_left = with_backup ? 1 : 2;
    z->strays_left = z->rebuilds_left = !with_backup;
    z->runs_left = with_backup ? RUNS : 0;
    /* Two runs, two clones and an overwrite together have too many states. */
    if (chosen == NONE_TWO_CLONES || chosen == RESTORES_ORPHAN) {
        z->runs_left = 1;
        z->overwrites_left = wide;
    } else if (with_backup) {
        z->j[1].snapshots_left = 0;
        z->overwrites_left += wide;
    }
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {"is overwritten", 1, overwrite},
        {"has a holder that crashes before a COMMIT", 1, leave_stray_root},
        {"gets a snapshot", 1, snapshot},
        {"loses its snapshot", 1, remove_snapshot},
        {"deletes its garbage", 1, collect_garbage},
        {"is one step nearer to being cloned: pin, first root, CREATE", 1, clone_step},
        {"has its clone command crash", 1, clone_crashes},
        {"is marked as removed", 1, remove_name},
        {"drops its pin in its parent", 1, unpin_parent},
        {"loses its register", 1, remove_register},
        {"deletes its marked root", 1, delete_marked_root},
        {"has no register, so check drops its pin in its parent", 1, drop_unused_pin},
        {"has check delete a root; 1 if its first:", 2, delete_stray_root},
        {"and the others are rebuilt", 1, rebuild},
        {"and the others get a new run of the backup", 1, begin_run},
        {"is one step further in the backup: list, pin, copy, unpin", 1, backup_step},
        {"is unpinned by another backup", 1, other_backup_ends},
        {0},
    };

    return explore_main(&(struct model){sizeof(struct state), JOURNALS, moves, trials, begin, broken, NULL, NULL}, argc, argv);
}
