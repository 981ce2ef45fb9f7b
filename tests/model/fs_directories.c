/* The leases on directories (gateway/fs/LEASES.md).  A file is in one of two directories.  A mount caches them, opens the
 * file without a call, gives its kernel the name, and renames it from one to the other.  A rival adds names, and writes, links,
 * renames and removes the file, or changes its mode.  The rival's calls take no time, which is the hardest case, and any message of
 * the mount may take forever.  fs_recalls.c has the threads that store names late.
 *
 * Claims: neither the mount nor its kernel uses what a change that has returned has outdated.  No file is purged while it is open.
 * A create waits for at most a term. */
#include <stdint.h>

#include "tests/model/explore.h"

enum { TERM = 2, DIRECTORIES = 2, POLL = DIRECTORIES };

enum mistake {
    NONE,
    NONE_WITH_RENAMES,
    NONE_WITH_OPENS,
    NONE_WITH_TWO_LEASES,
    COUNTS_FROM_RESPONSE,
    ONLY_A_NOTICE,
    TRUSTS_LATE_GRANT,
    ACCEPTS_OLD_RETURN,
    LISTS_BEFORE_OWN_CHANGE,
    NO_LEASE_AFTER_RENAME,
    USES_LEASE_DURING_RENAME,
    RECALLS_ONLY_SOURCE,
    LINK_LEAVES_NAME,
    FORGETS_KERNEL,
    KEEPS_NAME,
    GRANTS_MEANWHILE,
    NO_WAIT_AFTER_TAKEOVER,
    IGNORES_EPOCH,
    EVICTS_AT_ONCE,
    FORGETS_OPENS,
    FORGETS_OPENS_OF_MOVED,
};
static const struct trial trials[] = {
    [NONE] = {.name = "the rules", .holds = true},
    [NONE_WITH_RENAMES] = {.name = "the rules with the mount's renames", .holds = true},
    [NONE_WITH_OPENS] = {.name = "the rules with open files", .holds = true},
    [NONE_WITH_TWO_LEASES] = {.name = "the rules with leases on both directories", .holds = true},
    [COUNTS_FROM_RESPONSE] = {.name = "counts_from_response"},         /* the mount counts a renewal from its arrival */
    [ONLY_A_NOTICE] = {.name = "only_a_notice"},                       /* a recall has no entry in the feed */
    [TRUSTS_LATE_GRANT] = {.name = "trusts_late_grant"},               /* the mount takes a grant that its recall has overtaken */
    [ACCEPTS_OLD_RETURN] = {.name = "accepts_old_return"},             /* the holder does not check which notice a return names */
    [LISTS_BEFORE_OWN_CHANGE] = {.name = "lists_before_own_change"},   /* the mount takes names from before its own rename */
    [NO_LEASE_AFTER_RENAME] = {.name = "no_lease_after_rename"},       /* its rename leaves no lease on the inode */
    [USES_LEASE_DURING_RENAME] = {.name = "uses_lease_during_rename"}, /* it opens the file while its rename is under way */
    [RECALLS_ONLY_SOURCE] = {.name = "recalls_only_source"},           /* the rival's rename does not recall its target directory */
    [LINK_LEAVES_NAME] = {.name = "link_leaves_name"}, /* a link takes the file from its home, but not the kernel's name */
    [FORGETS_KERNEL] = {.name = "forgets_kernel"},     /* a return for a create also ends the kernel's share */
    [KEEPS_NAME] = {.name = "keeps_name"},             /* the mount returns the names without expiring them */
    [GRANTS_MEANWHILE] = {.name = "grants_meanwhile"}, /* the holder grants a lease while a change waits */
    [NO_WAIT_AFTER_TAKEOVER] = {.name = "no_wait_after_takeover"}, /* a new holder delays only what takes a name */
    [IGNORES_EPOCH] = {.name = "ignores_epoch"},                   /* the mount keeps its leases when all have ended */
    [EVICTS_AT_ONCE] = {.name = "evicts_at_once"},                 /* the holder frees leases that are still renewed */
    [FORGETS_OPENS] = {.name = "forgets_opens"},                   /* the end of a lease does not count as an open */
    [FORGETS_OPENS_OF_MOVED] = {.name = "forgets_opens_of_moved"}, /* nor does the mount's rename out of the directory */
    {.name = NULL},
};
static enum mistake mistake;

/* What may happen in a trial.  All of it together has too many states. */
static struct scene {
    bool has_kernel, has_opens, has_renames, has_faults, has_notices;
    bool leases_both; /* and not only directory 0 */
} scene;

enum stage { IDLE, SENT, SERVED };
enum lease { NO_LEASE, STANDING, RECALLED, RETURNED };
enum change { CREATE_IN_0, CREATE_IN_1, WRITE, CHANGE_MODE, LINK, RENAME, REMOVE, CHANGES };

/* The call that reads: a lookup with a request for the lease on `subject`, or a poll.  The fields with an `s` have a bit for each
 * directory. */
struct read {
    uint8_t stage, subject, age, is_overtaken;
    uint8_t is_granted, renews, recalls, lists_file, has_new_epoch, home;
    uint8_t are_names_outdated, is_file_outdated, precedes_rename, follows_rename;
};

/* Times other than `age` and `waited` are the ticks that are left. */
struct state {
    /* The holder. */
    uint8_t home, lease[DIRECTORIES], until[DIRECTORIES], term, inherited, forced, is_evicted;
    uint8_t recalls, lists_file, has_new_epoch; /* for the next result */
    uint8_t may_be_open, is_waiting, waited;    /* the last two of a create in directory 0 */
    /* The messages. */
    struct read read;
    uint8_t notice, noticed, needs_names, is_notice_current;
    uint8_t rename, renamed_to, is_rename_outdated, is_rename_superseded;
    /* The mount and its kernel. */
    uint8_t fresh, cached, outdated;
    uint8_t has_file, file_home, is_file_outdated, is_open;
    uint8_t name, name_directory, is_name_outdated;
    uint8_t is_gone, has_had_fault;
};

static uint8_t bit(int directory)
{
    return (uint8_t)(1 << directory);
}

/* ---- the holder ---- */

static void free_lease(struct state *z, int d)
{
    if (z->lease[d] != NO_LEASE && z->home == d && mistake != FORGETS_OPENS)
        z->may_be_open = true;
    if (z->noticed == d)
        z->is_notice_current = false;
    z->lease[d] = NO_LEASE;
    z->until[d] = 0;
}

static void expire(struct state *z)
{
    bool have_all_ended = z->is_evicted && (z->term == 0 || mistake == EVICTS_AT_ONCE);

    for (int d = 0; d < DIRECTORIES; d++)
        if (have_all_ended || (z->lease[d] >= RECALLED && z->until[d] == 0))
            free_lease(z, d);
    z->is_evicted &= !have_all_ended;
}

/* Returns whether the change must wait. */
static bool recall(struct state *z, int d, bool needs_names)
{
    if (z->lease[d] == STANDING) {
        z->lease[d] = RECALLED;
        z->until[d] = z->term;
        if (mistake != ONLY_A_NOTICE)
            z->recalls |= bit(d);
    }
    expire(z);
    if (z->lease[d] == NO_LEASE || (z->lease[d] == RETURNED && !needs_names))
        return false;
    if (z->notice == IDLE && scene.has_notices) {
        z->notice = SENT;
        z->noticed = (uint8_t)d;
        z->needs_names = needs_names;
        z->is_notice_current = true;
    }
    return true;
}

static void outdate_names(struct state *z, int d)
{
    z->outdated |= bit(d);
    if (z->read.subject == d)
        z->read.are_names_outdated = true;
}

static void outdate_file(struct state *z)
{
    z->lists_file = true;
    z->is_file_outdated = true;
    z->read.is_file_outdated = true;
    z->is_rename_outdated = true;
}

static bool must_wait(struct state *z, enum change change)
{
    bool breaks_name = change == CHANGE_MODE || change == RENAME || change == REMOVE;
    bool waits = z->inherited > 0 && (breaks_name || mistake != NO_WAIT_AFTER_TAKEOVER);

    if (change <= CREATE_IN_1)
        return recall(z, (int)change, false) || waits;
    waits |= recall(z, z->home, breaks_name || (change == LINK && mistake != LINK_LEAVES_NAME));
    if (change == LINK || (change == RENAME && mistake != RECALLS_ONLY_SOURCE))
        waits |= recall(z, !z->home, false);
    return waits || (breaks_name && z->forced > 0);
}

static bool try_change(void *state, int, int way)
{
    struct state *z = state;
    enum change change = (enum change)way;
    bool waits = must_wait(z, change);

    if (change == CREATE_IN_0)
        z->is_waiting = waits && !scene.has_renames;
    if (waits)
        return true;
    if (change <= CREATE_IN_1) {
        outdate_names(z, way);
        return true;
    }
    outdate_file(z);
    z->is_name_outdated |= change != WRITE && change != LINK;
    if (change == RENAME)
        outdate_names(z, z->home);
    if (change == RENAME || change == LINK) {
        z->home = !z->home;
        outdate_names(z, z->home);
    }
    z->is_gone = change == REMOVE && z->is_open && !z->may_be_open;
    return change != REMOVE || z->is_gone; /* nothing follows a removal that does no harm */
}

static void serve_read(struct state *z)
{
    struct read *r = &z->read;
    int d = r->subject;

    if (d != POLL && !z->is_evicted && z->lease[d] == NO_LEASE && (d != 0 || !z->is_waiting || mistake == GRANTS_MEANWHILE))
        z->lease[d] = STANDING;
    r->is_granted = d != POLL && !z->is_evicted && z->lease[d] == STANDING;
    r->renews = !z->is_evicted;
    if (r->renews)
        z->term = TERM;
    r->recalls = z->recalls;
    r->lists_file = z->lists_file;
    r->has_new_epoch = z->has_new_epoch;
    r->home = z->home;
    r->are_names_outdated = false;
    r->is_file_outdated = false;
    r->follows_rename = z->rename == SERVED;
    z->recalls = 0;
    z->lists_file = false;
    z->has_new_epoch = false;
}

/* The first way is a takeover, and the second an eviction from a full table. */
static bool end_all_leases(void *state, int, int way)
{
    struct state *z = state;

    if (z->has_had_fault || !scene.has_faults)
        return false;
    z->has_had_fault = true;
    z->has_new_epoch = true;
    z->is_evicted = true;
    if (way == 0) {
        z->term = 0;
        z->forced = 0;
        z->inherited = TERM;
        z->recalls = 0;
        z->lists_file = true;
        z->may_be_open = true;
        z->is_waiting = false;
    }
    expire(z);
    return true;
}

/* ---- the mount ---- */

static void take_read(struct state *z)
{
    const struct read *r = &z->read;

    if (r->has_new_epoch && mistake != IGNORES_EPOCH) {
        z->cached = 0;
        z->fresh = 0;
    }
    z->cached &= (uint8_t)~r->recalls;
    z->has_file &= !r->lists_file;
    z->is_rename_superseded |= r->follows_rename && (r->lists_file || r->subject != POLL);
    if (r->renews && (mistake == COUNTS_FROM_RESPONSE || TERM - r->age > z->fresh))
        z->fresh = (uint8_t)(mistake == COUNTS_FROM_RESPONSE ? TERM : TERM - r->age);
    if (r->subject == POLL || (r->precedes_rename && z->rename == IDLE && mistake != LISTS_BEFORE_OWN_CHANGE))
        return;
    z->has_file = true;
    z->file_home = r->home;
    z->is_file_outdated = r->is_file_outdated;
    if (!r->is_granted || r->is_overtaken)
        return;
    z->cached |= bit(r->subject);
    z->outdated &= (uint8_t)~bit(r->subject);
    if (r->are_names_outdated || (r->precedes_rename && z->rename == IDLE))
        z->outdated |= bit(r->subject);
}

static bool advance_read(void *state, int, int subject)
{
    struct state *z = state;
    struct read *r = &z->read;

    if (subject == 1 && !scene.leases_both)
        return false;
    if (r->stage == IDLE) {
        *r = (struct read){.stage = SENT, .subject = (uint8_t)subject};
    } else if (subject != r->subject) {
        return false;
    } else if (r->stage == SENT) {
        serve_read(z);
        r->stage = SERVED;
    } else {
        take_read(z);
        r->stage = IDLE;
    }
    return true;
}

static void take_return(struct state *z)
{
    int d = z->noticed;

    if (z->lease[d] == NO_LEASE || (!z->is_notice_current && mistake != ACCEPTS_OLD_RETURN))
        return;
    if (z->needs_names || mistake == FORGETS_KERNEL)
        free_lease(z, d);
    else
        z->lease[d] = RETURNED;
}

static bool advance_notice(void *state, int, int is_lost)
{
    struct state *z = state;

    if (z->notice == IDLE)
        return false;
    if (z->notice == SERVED && !is_lost)
        take_return(z);
    if (z->notice == SERVED || is_lost) {
        z->notice = IDLE;
        return true;
    }
    z->cached &= (uint8_t)~bit(z->noticed);
    z->read.is_overtaken |= z->read.subject == z->noticed && mistake != TRUSTS_LATE_GRANT;
    if (z->needs_names && z->name_directory == z->noticed && mistake != KEEPS_NAME)
        z->name = 0;
    z->notice = SERVED;
    return true;
}

static void serve_rename(struct state *z)
{
    if (z->lease[z->home] != NO_LEASE && mistake != NO_LEASE_AFTER_RENAME)
        z->forced = TERM;
    if (z->lease[z->home] != NO_LEASE && mistake != FORGETS_OPENS_OF_MOVED)
        z->may_be_open = true;
    z->home = !z->home;
    z->renamed_to = z->home;
    z->is_rename_outdated = false;
    z->read.precedes_rename = z->read.stage == SERVED;
}

/* The cached names follow it.  The kernel's entry keeps its timeout. */
static bool advance_rename(void *state, int, int)
{
    struct state *z = state;

    if (!scene.has_renames || (z->rename == SENT && z->inherited > 0))
        return false;
    if (z->rename == IDLE && z->read.precedes_rename) /* one flag could not tell two renames apart */
        return false;
    if (z->rename == SENT)
        serve_rename(z);
    if (z->rename == SERVED) {
        z->name_directory = z->renamed_to;
        z->read.follows_rename = false;
    }
    if (z->rename == SERVED && !z->is_rename_superseded) {
        z->has_file = true;
        z->file_home = z->renamed_to;
        z->is_file_outdated = z->is_rename_outdated;
    }
    z->rename = z->rename == SERVED ? IDLE : (uint8_t)(z->rename + 1);
    return true;
}

static bool may_use(const struct state *z, int d)
{
    return z->fresh > 0 && (z->cached & bit(d)) != 0;
}

static bool may_use_file(const struct state *z)
{
    return z->has_file && may_use(z, z->file_home) && (z->rename == IDLE || mistake == USES_LEASE_DURING_RENAME);
}

/* The ways are a lookup, an open, and a close that a census reports. */
static bool use_file(void *state, int, int way)
{
    struct state *z = state;

    if (way == 0 ? !scene.has_kernel : !scene.has_opens)
        return false;
    if (way == 2 && (z->has_new_epoch || z->read.has_new_epoch)) /* a report needs the number from a result */
        return false;
    if (way == 2) {
        z->is_open = false;
        z->may_be_open = false;
        return true;
    }
    if (!may_use_file(z))
        return false;
    if (way == 1) {
        z->is_open = true;
        return true;
    }
    z->name = z->fresh;
    z->name_directory = z->file_home;
    z->is_name_outdated = false;
    return true;
}

/* ---- time ---- */

static void count_down(uint8_t *ticks)
{
    if (*ticks > 0)
        (*ticks)--;
}

static bool tick(void *state, int, int)
{
    struct state *z = state;

    if (z->is_waiting && (z->lease[0] == STANDING || z->lease[0] == RECALLED))
        z->waited++;
    for (int d = 0; d < DIRECTORIES; d++)
        count_down(&z->until[d]);
    count_down(&z->term);
    count_down(&z->inherited);
    count_down(&z->forced);
    count_down(&z->fresh);
    count_down(&z->name);
    if (z->read.age < TERM)
        z->read.age++;
    expire(z);
    return true;
}

static void forget_read(struct read *r)
{
    if (r->stage == IDLE)
        *r = (struct read){.subject = POLL};
    if (r->stage == SENT)
        *r = (struct read){.stage = SENT, .subject = r->subject, .age = r->age, .is_overtaken = r->is_overtaken};
    if (r->stage == SERVED && (!r->renews || r->age == TERM) && mistake != COUNTS_FROM_RESPONSE) {
        r->renews = false;
        r->age = TERM;
    }
    if (r->subject == POLL) {
        r->home = 0;
        r->is_file_outdated = false;
        r->precedes_rename = false;
    }
    if (r->stage == SERVED && (!r->is_granted || r->is_overtaken)) {
        r->is_granted = false;
        r->is_overtaken = false;
        r->are_names_outdated = false;
    }
}

static void forget(void *state)
{
    struct state *z = state;

    forget_read(&z->read);
    if (z->notice == IDLE)
        z->noticed = z->needs_names = z->is_notice_current = 0;
    if (z->rename != SERVED)
        z->renamed_to = z->is_rename_outdated = z->is_rename_superseded = 0;
    if (!z->has_file)
        z->file_home = z->is_file_outdated = 0;
    if (z->name == 0)
        z->name_directory = z->is_name_outdated = 0;
    if (!z->is_waiting)
        z->waited = 0;
    z->may_be_open &= scene.has_opens;
    if (!scene.has_kernel)
        z->forced = 0;
    z->outdated &= z->cached;
}

static bool broken(const void *state)
{
    const struct state *z = state;

    for (int d = 0; d < DIRECTORIES; d++)
        if (may_use(z, d) && (z->outdated & bit(d)) != 0)
            return true;
    return (may_use_file(z) && z->is_file_outdated) || (z->name > 0 && z->is_name_outdated) || z->is_gone || z->waited > TERM;
}

static void begin(void *state, int chosen, bool)
{
    bool has_opens = chosen == NONE_WITH_OPENS || chosen == FORGETS_OPENS || chosen == FORGETS_OPENS_OF_MOVED;
    bool has_renames = chosen == NONE_WITH_RENAMES || chosen == LISTS_BEFORE_OWN_CHANGE || chosen == NO_LEASE_AFTER_RENAME ||
                       chosen == USES_LEASE_DURING_RENAME;

    if (has_opens)
        scene = (struct scene){.has_opens = true, .has_renames = true};
    else if (chosen == NONE_WITH_TWO_LEASES || chosen == RECALLS_ONLY_SOURCE)
        scene = (struct scene){.has_renames = true, .leases_both = true};
    else
        scene = (struct scene){.has_kernel = true, .has_notices = true, .has_renames = has_renames, .has_faults = !has_renames};
    mistake = chosen;
    forget(state);
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {.text = "waits for a tick", .ways = 1, .make = tick},
        {.text = "takes the next step of a lookup in a directory, or for 2 of a poll:", .ways = POLL + 1, .make = advance_read},
        {.text = "takes the next step of a notice; 1 if that is lost:", .ways = 2, .make = advance_notice},
        {.text = "takes the next step of its rename", .ways = 1, .make = advance_rename},
        {.text = "looks the file up, opens it, or closes it:", .ways = 3, .make = use_file},
        {.text = "has a rival that tries the change", .ways = CHANGES, .make = try_change},
        {.text = "gets a new holder, or for 1 is evicted from the table:", .ways = 2, .make = end_all_leases},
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
