/* The trash of a file system (gateway/fs/store/DESIGN.md): one mount, two names, a quota and a snapshot.  An undo without
 * `overwrites` and a purge each go through the trash in steps, between which anything else may happen.  Each file has one needle
 * and counts as 1.
 *
 * Claims: no needle is deleted that a name, an open file or the snapshot uses.  The counter is exact, and never rises above the
 * quota. An undo hides no file that the mount has written, and of the files that were removed from a name it leaves the last one
 * there. The mount is assumed to respond to a census in time.  pins.c has the rule by which the needles of a snapshot are known.
 *
 * While space is low, the sweep takes any entry that the mount cannot have open.  There the mount may fall silent at any time, and
 * a report may arrive late or twice. */
#include <stdint.h>

#include "tests/model/explore.h"

enum { FILES = 3, NAMES = 2, LOSSES = 2 };

enum mistake {
    NONE,
    NO_CENSUS,
    TAKES_OLD_REPORT,
    CENSUS_OUTLASTS_HOLDER,
    PURGES_LATER_ENTRIES,
    IGNORES_SNAPSHOT,
    UNDO_REPLACES,
    YIELDS_AFTER_WRITE,
    OLDEST_WINS,
    RESTORES_REPLACED,
    UNDO_IGNORES_QUOTA,
    PURGE_SUBTRACTS,
    LOW_SPACE, /* no mistake; the following ones have low space too */
    TRUSTS_REPORTS_ALONE,
    ONE_GENERATION,
    REPORT_COUNTS_TWICE,
    NEW_HOLDER_TRUSTS_SILENCE,
};
static const struct trial trials[] = {
    [NONE] = {.name = "the rules", .holds = true},
    [NO_CENSUS] = {.name = "no_census"},                           /* a purge does not wait for the mount's report */
    [TAKES_OLD_REPORT] = {.name = "takes_old_report"},             /* one counts that was sent before the census began */
    [CENSUS_OUTLASTS_HOLDER] = {.name = "census_outlasts_holder"}, /* a new holder does not begin it again */
    [PURGES_LATER_ENTRIES] = {.name = "purges_later_entries"},     /* it takes what was removed after it began */
    [IGNORES_SNAPSHOT] = {.name = "ignores_snapshot"},             /* a purged needle is deleted at once */
    [UNDO_REPLACES] = {.name = "undo_replaces"},                   /* any file yields to an entry of its name */
    [YIELDS_AFTER_WRITE] = {.name = "yields_after_write"},         /* a restored one does although it was written since */
    [OLDEST_WINS] = {.name = "oldest_wins"},                       /* none does */
    [RESTORES_REPLACED] = {.name = "restores_replaced"},           /* what has yielded counts as removed, so a second run swaps */
    [UNDO_IGNORES_QUOTA] = {.name = "undo_ignores_quota"},
    [PURGE_SUBTRACTS] = {.name = "purge_subtracts"}, /* a file is subtracted again when it leaves the trash */
    [LOW_SPACE] = {.name = "low_space", .holds = true},
    [TRUSTS_REPORTS_ALONE] = {.name = "trusts_reports_alone"}, /* the holder does not note an open */
    [ONE_GENERATION] = {.name = "one_generation"},             /* a report replaces all that it has noted */
    [REPORT_COUNTS_TWICE] = {.name = "report_counts_twice"},
    [NEW_HOLDER_TRUSTS_SILENCE] = {.name = "new_holder_trusts_silence"},
    {0},
};
static enum mistake mistake;

enum place { UNUSED, NAMED, IN_TRASH, PURGED, DELETED };

struct file {
    uint8_t place, name;
    uint8_t entry; /* its number in the trash; while it is provisional, that from which it was restored */
    bool was_replaced, is_provisional;
    bool is_written;    /* for the claims: by the mount, since it was last restored */
    uint8_t removed_at; /* the same: the entry of its last removal by the mount */
};

/* A set of files has one bit for each. */
struct state {
    struct file files[FILES];
    uint8_t entries, used, quota;
    uint8_t open, snapshot;
    uint8_t undo_at, undo_until; /* the next entry, or 0 if no undo runs */
    uint8_t purge_at, purge_until;
    bool is_reporting, report_is_for_census, has_reported;
    uint8_t report, reported;
    uint8_t undos_left, purges_left, takeovers_left;
    uint8_t current, previous; /* the generations of the files that may be open */
    bool has_failed;
};

static uint8_t bit(int n)
{
    return (uint8_t)(1u << n);
}

static struct file *named(struct state *z, int name)
{
    for (struct file *f = z->files; f < z->files + FILES; f++)
        if (f->place == NAMED && f->name == name)
            return f;
    return NULL;
}

static struct file *in_trash(struct state *z, int entry)
{
    for (struct file *f = z->files; f < z->files + FILES; f++)
        if (f->place == IN_TRASH && f->entry == entry)
            return f;
    return NULL;
}

static void count_one_more(struct state *z)
{
    z->has_failed |= ++z->used > z->quota;
}

static void move_to_trash(struct state *z, struct file *f, bool was_replaced)
{
    *f = (struct file){IN_TRASH, f->name, ++z->entries, was_replaced, .removed_at = f->removed_at};
    z->used--;
}

/* ---- the mount ---- */

static bool create(void *state, int, int name)
{
    struct state *z = state;
    struct file *f = z->files;

    while (f < z->files + FILES && f->place != UNUSED)
        f++;
    if (f == z->files + FILES || named(z, name) != NULL || z->used >= z->quota)
        return false;
    *f = (struct file){NAMED, (uint8_t)name, .is_written = true};
    count_one_more(z);
    return true;
}

static bool remove_file(void *state, int, int name)
{
    struct state *z = state;
    struct file *f = named(z, name);

    if (f == NULL || z->entries >= LOSSES)
        return false;
    move_to_trash(z, f, false);
    f->removed_at = f->entry;
    return true;
}

static bool write_file(void *state, int, int name)
{
    struct file *f = named(state, name);

    if (f == NULL)
        return false;
    f->is_written = true;
    f->is_provisional &= mistake == YIELDS_AFTER_WRITE;
    f->entry = f->is_provisional ? f->entry : 0;
    return true;
}

static bool open_or_close(void *state, int, int n)
{
    struct state *z = state;

    if (z->open != bit(n) && (z->open != 0 || z->files[n].place != NAMED))
        return false;
    z->open ^= bit(n);
    if (mistake >= LOW_SPACE && mistake != TRUSTS_REPORTS_ALONE)
        z->current |= z->open;
    return true;
}

static bool send_report(void *state, int, int)
{
    struct state *z = state;

    if (z->is_reporting || z->has_reported || (z->purge_at == 0 && z->purges_left == 0))
        return false;
    z->is_reporting = true;
    z->report = z->open;
    z->report_is_for_census = z->purge_at != 0;
    return true;
}

/* ---- the holder ---- */

static bool take_report(void *state, int, int)
{
    struct state *z = state;

    if (!z->is_reporting)
        return false;
    if (z->purge_at != 0 && (z->report_is_for_census || mistake == TAKES_OLD_REPORT)) {
        z->has_reported = true;
        z->reported |= z->report;
    }
    z->is_reporting = z->report_is_for_census = false;
    z->report = 0;
    return true;
}

static bool take_over(void *state, int, int)
{
    struct state *z = state;

    if (z->takeovers_left == 0 || z->purge_at == 0)
        return false;
    z->takeovers_left--;
    z->reported = 0;
    z->report_is_for_census = false;
    z->has_reported &= mistake == CENSUS_OUTLASTS_HOLDER;
    return true;
}

static bool step_purge(void *state, int, int)
{
    struct state *z = state;
    struct file *f = in_trash(z, z->purge_at);

    if (z->purge_at == 0) {
        if (z->purges_left == 0 || z->entries == 0)
            return false;
        z->purges_left--;
        z->purge_at = 1;
        z->purge_until = z->entries;
        return true;
    }
    if (!z->has_reported && mistake != NO_CENSUS)
        return false;
    if (f != NULL && (z->reported & bit((int)(f - z->files))) == 0) {
        *f = (struct file){.place = PURGED};
        if (mistake == PURGE_SUBTRACTS)
            z->used--;
    }
    if (z->purge_at++ == (mistake == PURGES_LATER_ENTRIES ? z->entries : z->purge_until)) {
        z->purge_at = z->purge_until = z->reported = 0;
        z->has_reported = z->report_is_for_census = false;
    }
    return true;
}

static bool yields(const struct file *present, const struct file *f)
{
    return mistake == UNDO_REPLACES || (mistake != OLDEST_WINS && present->is_provisional && present->entry < f->entry);
}

/* Returns false if the quota ends the undo. */
static bool restore(struct state *z, struct file *f)
{
    struct file *present = named(z, f->name);

    if (present != NULL && !yields(present, f)) {
        z->has_failed |= !present->is_written && present->removed_at < f->removed_at;
        return true;
    }
    if (z->used - (present != NULL) >= z->quota && mistake != UNDO_IGNORES_QUOTA)
        return false;
    if (present != NULL) {
        z->has_failed |= present->is_written || present->removed_at > f->removed_at;
        move_to_trash(z, present, mistake != RESTORES_REPLACED);
    }
    f->place = NAMED;
    f->is_provisional = true;
    count_one_more(z);
    return true;
}

static bool step_undo(void *state, int, int)
{
    struct state *z = state;
    struct file *f = in_trash(z, z->undo_at);

    if (z->undo_at == 0) {
        if (z->undos_left == 0 || z->entries == 0)
            return false;
        z->undos_left--;
        z->undo_at = 1;
        z->undo_until = z->entries;
    } else if ((f != NULL && !f->was_replaced && !restore(z, f)) || z->undo_at++ == z->undo_until) {
        z->undo_at = z->undo_until = 0;
    }
    return true;
}

static bool take_snapshot(void *state, int, int)
{
    struct state *z = state;

    if (z->snapshot != 0 || z->files[0].place != NAMED)
        return false;
    z->snapshot = bit(0); /* one file stands for all */
    return true;
}

static bool delete_needle(void *state, int, int n)
{
    struct state *z = state;

    if (z->files[n].place != PURGED || ((z->snapshot & bit(n)) != 0 && mistake != IGNORES_SNAPSHOT))
        return false;
    z->files[n].place = DELETED;
    return true;
}

/* ---- low space ---- */

static bool answer_census(void *state, int, int)
{
    struct state *z = state;

    if (mistake < LOW_SPACE)
        return false;
    z->report = z->open;
    z->report_is_for_census = true;
    return true;
}

static bool take_answer(void *state, int, int)
{
    struct state *z = state;

    if (mistake < LOW_SPACE)
        return false;
    if (z->report_is_for_census) {
        z->previous = mistake == ONE_GENERATION ? 0 : z->current;
        z->current = 0;
    }
    z->current |= z->report;
    z->report_is_for_census &= mistake == REPORT_COUNTS_TWICE;
    return true;
}

static bool forget_open_files(void *state, int, int)
{
    struct state *z = state;

    if (mistake < LOW_SPACE)
        return false;
    z->current = 0;
    z->previous = 0;
    z->report_is_for_census = false;
    for (int n = 0; n < FILES; n++)
        if (z->files[n].place != UNUSED && mistake != NEW_HOLDER_TRUSTS_SILENCE)
            z->current |= bit(n);
    return true;
}

static bool sweep_early(void *state, int, int n)
{
    struct state *z = state;

    if (mistake < LOW_SPACE || z->files[n].place != IN_TRASH || ((z->current | z->previous) & bit(n)) != 0)
        return false;
    z->files[n] = (struct file){.place = PURGED};
    return true;
}

static bool broken(const void *state)
{
    const struct state *z = state;
    int used = 0;

    for (int n = 0; n < FILES; n++) {
        used += z->files[n].place == NAMED;
        if (((z->open & bit(n)) != 0 && z->files[n].place >= PURGED) ||
            ((z->snapshot & bit(n)) != 0 && z->files[n].place == DELETED))
            return true;
    }
    return z->has_failed || used != z->used;
}

static void begin(void *state, int chosen, bool wide)
{
    mistake = chosen;
    uint8_t quota = wide && mistake != UNDO_IGNORES_QUOTA ? NAMES : 1; /* that mistake needs a free name */

    if (mistake >= LOW_SPACE)
        *(struct state *)state = (struct state){.quota = quota, .undos_left = 1};
    else
        *(struct state *)state = (struct state){.quota = quota, .undos_left = 2, .purges_left = 1, .takeovers_left = 1};
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {"creates a file with the name", NAMES, create},
        {"removes the name", NAMES, remove_file},
        {"writes the file with the name", NAMES, write_file},
        {"opens or closes file", FILES, open_or_close},
        {"sends a report of its open files", 1, send_report},
        {"has its report arrive", 1, take_report},
        {"gets a new holder", 1, take_over},
        {"begins a purge, or takes its next step", 1, step_purge},
        {"begins an undo, or takes its next step", 1, step_undo},
        {"takes a snapshot", 1, take_snapshot},
        {"deletes the needle of file", FILES, delete_needle},
        {"answers the sweep's census", 1, answer_census},
        {"has that answer arrive", 1, take_answer},
        {"gets a new holder while space is low", 1, forget_open_files},
        {"makes room by sweeping file", FILES, sweep_early},
        {0},
    };

    return explore_main(&(struct model){sizeof(struct state), 1, moves, trials, begin, broken, NULL, NULL}, argc, argv);
}
