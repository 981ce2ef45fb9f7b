/* Exclusive leases on directories, and the backlog of a mount with `-o writeback` (gateway/fs/LEASES.md).  Each of two
 * directories has one name.  The mount and a rival create, write and remove files, and rename them from one directory to the other.
 * The rival's calls take no time, which is the hardest case, and any message of the mount may take forever.
 *
 * Claims: every call and the mount's cache see all changes that have returned, and no buffered change fails, unless the mount was
 * silent with a backlog.  A late change destroys nothing that the rival has stored, and fsync() reports its conflict.  The holder
 * has at all times a prefix of the mount's changes, which is what a crash leaves, and that has all that fsync() has confirmed.
 * A mount that is heard ends every wait.
 *
 * Tickets apply each call once (tickets.c), an evicted mount is fenced (fs_locks.c), and a late notice or return ends no later
 * lease (fs_directories.c).  Quotas and the limit on a recall's duration are left out. */
#include <stdint.h>
#include <string.h>

#include "tests/model/explore.h"

enum { TERM = 1, SILENCE = 2, DIRECTORIES = 2, POLL = DIRECTORIES, BOTH = 3, BACKLOG_MAX = 3, LAST_PERIOD = 2 };
enum { FIRST_FILE = 10, RIVALS_FILES = 20 };

enum mistake {
    NONE_WITH_RENAMES,
    NONE_WITH_GRANTS,
    NONE_WITH_TAKEOVERS,
    NONE_WITH_FIRST_GRANT,
    NONE_WITH_MKDIR,
    READS_DO_NOT_RECALL,
    REJECTS_WITHOUT_RECALL,
    FIXED_TERM,
    BUFFERS_WITHOUT_RENEWAL,
    RETURNS_BEFORE_COMMIT,
    RETURNS_BEFORE_RENAME,
    RENAMES_INTO_SHARED,
    CHANGE_PASSES_BACKLOG,
    READ_PASSES_BACKLOG,
    SENDS_TWO_BATCHES,
    IGNORES_APPLIED,
    FSYNC_PASSES_BACKLOG,
    UNLINKS_BY_NAME,
    IGNORES_VERSION,
    IGNORES_TARGET,
    CREATE_REPLACES,
    OWN_WRITE_CONFLICTS,
    HIDES_CONFLICT,
    TRUSTS_LATE_UPGRADE,
    UPGRADES_BESIDE_READER,
    TRUSTS_ENDED_PERIOD,
    BUFFERS_WHILE_ENDING,
    ENDS_PERIOD_EARLY,
    READS_PASS_TAKEOVER,
    SNAPSHOT_PASSES,
    REOPENS_PERIOD,
    SKIPS_END_OF_PERIOD,
    NEW_DIRECTORY_IS_SHARED,
};
static const struct trial trials[] = {
    [NONE_WITH_RENAMES] = {.name = "the rules with renames and late changes", .holds = true},
    [NONE_WITH_GRANTS] = {.name = "the rules with grants and periods", .holds = true},
    [NONE_WITH_TAKEOVERS] = {.name = "the rules with a takeover and snapshots", .holds = true},
    [NONE_WITH_FIRST_GRANT] = {.name = "the rules with those before the first grant", .holds = true},
    [NONE_WITH_MKDIR] = {.name = "the rules with a new directory", .holds = true},
    [READS_DO_NOT_RECALL] = {.name = "reads_do_not_recall"},         /* the rival reads under an exclusive lease */
    [REJECTS_WITHOUT_RECALL] = {.name = "rejects_without_recall"},   /* or gets EEXIST or ENOENT under one */
    [FIXED_TERM] = {.name = "fixed_term"},                           /* a recall ends it by time, although the mount is heard */
    [BUFFERS_WITHOUT_RENEWAL] = {.name = "buffers_without_renewal"}, /* a mount that is cut off goes on buffering */
    [RETURNS_BEFORE_COMMIT] = {.name = "returns_before_commit"},     /* a return does not wait for the backlog */
    [RETURNS_BEFORE_RENAME] = {.name = "returns_before_rename"},     /* or not for a rename into its directory */
    [RENAMES_INTO_SHARED] = {.name = "renames_into_shared"},         /* a rename is buffered if only its source is exclusive */
    [CHANGE_PASSES_BACKLOG] = {.name = "change_passes_backlog"},     /* an ordinary change does not wait for the backlog */
    [READ_PASSES_BACKLOG] = {.name = "read_passes_backlog"},         /* nor does a read that the cache cannot serve */
    [SENDS_TWO_BATCHES] = {.name = "sends_two_batches"},             /* so the second may arrive first */
    [IGNORES_APPLIED] = {.name = "ignores_applied"},                 /* the mount takes a part of a batch for all of it */
    [FSYNC_PASSES_BACKLOG] = {.name = "fsync_passes_backlog"},       /* fsync() returns once the last batch is sent */
    [UNLINKS_BY_NAME] = {.name = "unlinks_by_name"},                 /* a late unlink takes whatever has the name */
    [IGNORES_VERSION] = {.name = "ignores_version"},                 /* a late change expects only an inode */
    [IGNORES_TARGET] = {.name = "ignores_target"},                   /* a late rename replaces whatever has the new name */
    [CREATE_REPLACES] = {.name = "create_replaces"},                 /* so does a late create */
    [OWN_WRITE_CONFLICTS] = {.name = "own_write_conflicts"},         /* the holder does not record who has changed a file */
    [HIDES_CONFLICT] = {.name = "hides_conflict"},                   /* the result of a batch has no conflicts */
    [TRUSTS_LATE_UPGRADE] = {.name = "trusts_late_upgrade"},         /* the mount applies a grant to a later lease */
    [UPGRADES_BESIDE_READER] = {.name = "upgrades_beside_reader"},   /* the holder grants while the rival's kernel has the name */
    [TRUSTS_ENDED_PERIOD] = {.name = "trusts_ended_period"},         /* the mount takes a grant of a period that it has ended */
    [BUFFERS_WHILE_ENDING] = {.name = "buffers_while_ending"},       /* it buffers after it has sent the end */
    [ENDS_PERIOD_EARLY] = {.name = "ends_period_early"},             /* a batch ends its period although a part is left */
    [READS_PASS_TAKEOVER] = {.name = "reads_pass_takeover"},         /* a new holder delays only changes */
    [SNAPSHOT_PASSES] = {.name = "snapshot_passes"},                 /* a snapshot does not recall the period */
    [REOPENS_PERIOD] = {.name = "reopens_period"},                   /* a late change gets a grant in a period that has ended */
    [SKIPS_END_OF_PERIOD] = {.name = "skips_end_of_period"},         /* the mount leaves a period whose grant is under way */
    [NEW_DIRECTORY_IS_SHARED] = {.name = "new_directory_is_shared"}, /* a buffered mkdir gets no exclusive lease */
    {.name = NULL},
};
static enum mistake mistake;

/* What may happen in a trial.  All of it together has too many states. */
static struct scene {
    int directories, changes, rivals_changes;
    bool has_listings, has_takeover, has_kernel, has_mkdir;
    bool has_grants; /* and so ordinary changes, and periods that end */
    bool begins_shared;
} scene;

enum stage { IDLE, SENT, SERVED };
enum lease { NO_LEASE, SHARED, EXCLUSIVE };
enum kind { CREATE, WRITE, UNLINK, RENAME, MKDIR, KINDS };

/* What a name leads to.  `inode` is 0 if it is absent.  The version counts only the rival's changes. */
struct entry {
    uint8_t inode, data, version;
};

/* MKDIR makes directory 1 in directory 0.  RENAME moves a file to the other directory. */
struct tree {
    struct entry names[DIRECTORIES];
    uint8_t lacks_second;
};

/* Its serial number is also that of the inode or the data that it makes. */
struct change {
    uint8_t kind, directory, serial;
    struct entry expected, expected_target;
};

/* A listing with a request for the lease on `subject`, or a poll.  It alone has the feed, and renews the leases. */
struct read {
    uint8_t stage, subject, age, is_overtaken, follows_change;
    uint8_t is_granted, recalls, epoch, recalled_period;
    struct entry entry;
};

/* An ordinary change.  `updates`, `grants` and `overtaken` have a bit for each directory. */
struct call {
    uint8_t stage, kind, directory, serial, period, epoch;
    uint8_t updates, grants, overtaken;
    struct entry names[DIRECTORIES];
};

struct batch {
    uint8_t stage, count, ends_period, applied, has_conflict;
};

/* Times other than `age` and `silent` are the ticks that are left. */
struct state {
    /* The holder.  The tree and the periods are durable. */
    struct tree stored;
    uint8_t open_period, ended_period;
    uint8_t epoch, lease[DIRECTORIES], recalled, until[DIRECTORIES], term, inherited, silent, is_period_recalled;
    uint8_t recalls; /* for the next result */
    /* The messages.  `returning` is 1 more than the number of buffered changes for which a return still waits. */
    struct read read;
    struct call call;
    struct batch batch;
    uint8_t returning[DIRECTORIES];
    /* The mount. */
    struct tree cache;
    struct change backlog[BACKLOG_MAX];
    uint8_t pending, fresh, cached, exclusive, known_epoch, period, has_grant, is_ending, has_error;
    /* The rival's kernel. */
    uint8_t name[DIRECTORIES];
    /* What only the claims need.  `truth` is the tree as the changes that have returned have left it, until a lease lapses. */
    struct tree truth;
    uint8_t unseen; /* the directories whose entry the rival has changed since the mount read it */
    uint8_t changes, stored_changes, rivals_changes, has_had_takeover, has_lapsed, has_conflict, is_broken;
};

static uint8_t bit(int directory)
{
    return (uint8_t)(1 << directory);
}

static uint8_t directories_of(int kind, int d)
{
    return kind == RENAME ? BOTH : bit(d);
}

static bool is_in_scene(int kind, int d)
{
    if (kind == MKDIR)
        return scene.has_mkdir && d == 0;
    return d < scene.directories && (kind != RENAME || scene.directories == DIRECTORIES);
}

static bool is_possible(const struct tree *t, int kind, int d)
{
    if (kind == MKDIR)
        return t->lacks_second;
    if (t->lacks_second && (directories_of(kind, d) & bit(1)) != 0)
        return false;
    return (t->names[d].inode == 0) == (kind == CREATE);
}

static void apply(struct tree *t, int kind, int d, uint8_t serial)
{
    if (kind == MKDIR)
        t->lacks_second = false;
    if (kind == CREATE)
        t->names[d] = (struct entry){.inode = serial};
    if (kind == WRITE)
        t->names[d].data = serial;
    if (kind == RENAME)
        t->names[!d] = t->names[d];
    if (kind == UNLINK || kind == RENAME)
        t->names[d] = (struct entry){0};
}

static bool is_true(const struct state *z, const struct tree *t, int d)
{
    return z->has_lapsed || (t->names[d].inode == z->truth.names[d].inode && t->names[d].data == z->truth.names[d].data);
}

/* A call has learned what the holder has in these directories. */
static void observe(struct state *z, uint8_t directories)
{
    for (int d = 0; d < DIRECTORIES; d++)
        if ((directories & bit(d)) != 0 && !is_true(z, &z->stored, d))
            z->is_broken = true;
    if ((directories & bit(0)) != 0 && !z->has_lapsed && z->stored.lacks_second != z->truth.lacks_second)
        z->is_broken = true;
}

/* ---- the holder and the rival ---- */

static void free_lease(struct state *z, int d)
{
    z->lease[d] = NO_LEASE;
    z->recalled &= (uint8_t)~bit(d);
    z->until[d] = 0;
    z->returning[d] = 0;
}

static void end_period(struct state *z, uint8_t period)
{
    z->ended_period = period;
    if (z->open_period > period)
        return;
    z->open_period = 0;
    z->is_period_recalled = false;
    for (int d = 0; d < DIRECTORIES; d++)
        if (z->lease[d] == EXCLUSIVE)
            z->lease[d] = SHARED;
}

static void begin_epoch(struct state *z)
{
    z->epoch++;
    z->recalls = 0;
    for (int d = 0; d < DIRECTORIES; d++)
        free_lease(z, d);
}

/* Returns whether the rival must wait.  So does the next function. */
static bool recall(struct state *z, int d, bool changes)
{
    bool is_exclusive = z->lease[d] == EXCLUSIVE;

    if (z->lease[d] == NO_LEASE || (!changes && (!is_exclusive || mistake == READS_DO_NOT_RECALL)))
        return false;
    if ((z->recalled & bit(d)) == 0) {
        z->recalled |= bit(d);
        z->recalls |= bit(d);
        z->until[d] = z->term;
    }
    if (is_exclusive && mistake != FIXED_TERM ? z->silent < SILENCE : z->until[d] > 0)
        return true;
    z->has_lapsed |= z->silent == SILENCE && z->pending > 0;
    free_lease(z, d);
    return false;
}

static bool awaits_period(struct state *z)
{
    if (!z->is_period_recalled)
        return false;
    if (z->silent < SILENCE)
        return true;
    z->has_lapsed |= z->pending > 0;
    end_period(z, z->open_period);
    begin_epoch(z);
    return false;
}

static bool must_wait(struct state *z, uint8_t directories, bool changes)
{
    bool waits = (changes || mistake != READS_PASS_TAKEOVER) && awaits_period(z);

    for (int d = 0; d < DIRECTORIES; d++)
        if ((directories & bit(d)) != 0)
            waits |= recall(z, d, changes);
    return waits || (changes && z->inherited > 0);
}

static bool try_read(void *state, int, int d)
{
    struct state *z = state;

    if (d >= scene.directories || (d == 1 && z->stored.lacks_second))
        return false;
    if (must_wait(z, bit(d), false))
        return true;
    observe(z, bit(d));
    if (scene.has_kernel && z->stored.names[d].inode != 0)
        z->name[d] = TERM;
    return true;
}

/* A change that is rejected has read its directories. */
static bool try_change(void *state, int, int way)
{
    struct state *z = state;
    int kind = way / DIRECTORIES, d = way % DIRECTORIES;
    uint8_t directories = directories_of(kind, d);
    bool succeeds = is_possible(&z->stored, kind, d);

    if (!is_in_scene(kind, d) || z->rivals_changes == scene.rivals_changes || (z->stored.lacks_second && directories != bit(0)))
        return false;
    if ((succeeds || mistake != REJECTS_WITHOUT_RECALL) && must_wait(z, directories, succeeds))
        return true;
    observe(z, directories);
    if (!succeeds)
        return true;
    uint8_t serial = (uint8_t)(RIVALS_FILES + z->rivals_changes++);
    int home = kind == RENAME ? !d : d;

    apply(&z->stored, kind, d, serial);
    apply(&z->truth, kind, d, serial);
    z->name[d] = 0;
    if (kind != UNLINK) {
        z->stored.names[home].version++;
        z->unseen |= bit(home);
    }
    return true;
}

static bool try_snapshot(void *state, int, int)
{
    struct state *z = state;

    if (!scene.has_takeover)
        return false;
    z->is_period_recalled |= z->open_period != 0 && mistake != SNAPSHOT_PASSES;
    if (!awaits_period(z))
        observe(z, BOTH);
    return true;
}

/* The new holder knows only from the client's row that it buffers. */
static bool take_over(void *state, int, int)
{
    struct state *z = state;

    if (!scene.has_takeover || z->has_had_takeover)
        return false;
    z->has_had_takeover = true;
    begin_epoch(z);
    z->term = 0;
    z->silent = 0;
    z->inherited = TERM;
    z->is_period_recalled = z->open_period != 0;
    return true;
}

static void serve_read(struct state *z)
{
    struct read *r = &z->read;
    int d = r->subject;

    z->silent = 0;
    z->term = TERM;
    r->recalls = z->recalls;
    r->epoch = z->epoch;
    r->recalled_period = z->is_period_recalled ? z->open_period : 0;
    z->recalls = 0;
    if (d == POLL)
        return;
    observe(z, bit(d));
    z->unseen &= (uint8_t)~bit(d);
    if (z->lease[d] == NO_LEASE)
        z->lease[d] = SHARED;
    r->is_granted = (z->recalled & bit(d)) == 0;
    r->entry = z->stored.names[d];
    r->follows_change = z->call.stage == SERVED;
}

static bool may_upgrade(const struct state *z, int d)
{
    if (!scene.has_grants || z->lease[d] == NO_LEASE || (z->recalled & bit(d)) != 0 || z->is_period_recalled)
        return false;
    if (z->name[d] > 0 && mistake != UPGRADES_BESIDE_READER)
        return false;
    return z->call.period >= z->open_period && (z->call.period > z->ended_period || mistake == REOPENS_PERIOD);
}

static void count_stored(struct state *z, uint8_t serial)
{
    z->is_broken |= serial != ++z->stored_changes;
}

/* It recalls the name from the rival's kernel if it takes that. */
static void serve_call(struct state *z)
{
    struct call *c = &z->call;
    uint8_t directories = directories_of(c->kind, c->directory);

    z->silent = 0;
    count_stored(z, c->serial);
    observe(z, directories);
    if (!is_possible(&z->stored, c->kind, c->directory))
        return;
    apply(&z->stored, c->kind, c->directory, c->serial);
    apply(&z->truth, c->kind, c->directory, c->serial);
    z->unseen &= (uint8_t)~directories;
    z->read.is_overtaken |= z->read.stage == SERVED;
    c->updates = directories;
    c->epoch = z->epoch;
    memcpy(c->names, z->stored.names, sizeof c->names);
    for (int d = 0; d < DIRECTORIES; d++) {
        if ((directories & bit(d)) == 0)
            continue;
        if (c->kind != WRITE)
            z->name[d] = 0;
        if (may_upgrade(z, d)) {
            z->lease[d] = EXCLUSIVE;
            z->open_period = c->period;
            c->grants |= bit(d);
        }
    }
}

static bool is_as_expected(struct entry found, struct entry expected)
{
    return found.inode == expected.inode && (found.version == expected.version || mistake == IGNORES_VERSION);
}

static bool conflicts(const struct state *z, const struct change *c)
{
    if (c->kind == MKDIR || (c->kind == UNLINK && mistake == UNLINKS_BY_NAME) || (c->kind == CREATE && mistake == CREATE_REPLACES))
        return false;
    if (!is_as_expected(z->stored.names[c->directory], c->expected))
        return true;
    return c->kind == RENAME && mistake != IGNORES_TARGET && !is_as_expected(z->stored.names[!c->directory], c->expected_target);
}

/* A change that conflicts is skipped, or its file gets another name, which the model leaves out. */
static void store_buffered(struct state *z, const struct change *c)
{
    int replaced = c->kind == RENAME ? !c->directory : c->directory;

    count_stored(z, c->serial);
    if (conflicts(z, c)) {
        z->is_broken |= !z->has_lapsed;
        z->has_conflict = true;
        z->batch.has_conflict = mistake != HIDES_CONFLICT;
        return;
    }
    z->is_broken |= c->kind != MKDIR && z->stored.names[replaced].inode != 0 && (z->unseen & bit(replaced)) != 0;
    apply(&z->stored, c->kind, c->directory, c->serial);
    z->unseen &= (uint8_t)~bit(replaced);
    if (c->kind == WRITE && mistake == OWN_WRITE_CONFLICTS)
        z->stored.names[c->directory].version++;
    if (c->kind == MKDIR)
        z->lease[1] = mistake == NEW_DIRECTORY_IS_SHARED ? SHARED : EXCLUSIVE;
}

static void serve_batch(struct state *z, bool is_cut_short)
{
    struct batch *b = &z->batch;

    z->silent = 0;
    if (mistake == SENDS_TWO_BATCHES && z->pending > b->count)
        store_buffered(z, &z->backlog[b->count]);
    b->applied = is_cut_short ? 1 : b->count;
    for (int i = 0; i < b->applied; i++)
        store_buffered(z, &z->backlog[i]);
    if (b->ends_period && (!is_cut_short || mistake == ENDS_PERIOD_EARLY))
        end_period(z, z->period);
}

/* ---- the mount ---- */

static void drop_leases(struct state *z, uint8_t directories)
{
    z->cached &= (uint8_t)~directories;
    z->exclusive &= (uint8_t)~directories;
    if (mistake != TRUSTS_LATE_UPGRADE)
        z->call.overtaken |= directories;
}

static void leave_period(struct state *z)
{
    z->period++;
    z->exclusive = 0;
    z->has_grant = false;
    z->is_ending = false;
}

static void take_read(struct state *z)
{
    const struct read *r = &z->read;

    if (r->epoch != z->known_epoch) {
        z->known_epoch = r->epoch;
        z->is_ending |= z->has_grant;
        drop_leases(z, BOTH);
    }
    drop_leases(z, r->recalls);
    z->is_ending |= r->recalled_period >= z->period;
    if (TERM - r->age > z->fresh)
        z->fresh = (uint8_t)(TERM - r->age);
    if (!r->is_granted || r->is_overtaken)
        return;
    z->cached |= bit(r->subject);
    z->cache.names[r->subject] = r->entry;
    if (r->follows_change)
        z->call.updates &= (uint8_t)~bit(r->subject);
}

static bool advance_read(void *state, int, int subject)
{
    struct state *z = state;
    struct read *r = &z->read;

    if (r->stage != IDLE && subject != r->subject)
        return false;
    if (r->stage == IDLE && subject != POLL) {
        if (subject >= scene.directories || !scene.has_listings || (z->cached & bit(subject)) != 0)
            return false;
        if (z->pending > 0 && mistake != READ_PASSES_BACKLOG)
            return false;
    }
    if (r->stage == IDLE)
        *r = (struct read){.subject = (uint8_t)subject};
    if (r->stage == SENT)
        serve_read(z);
    if (r->stage == SERVED)
        take_read(z);
    r->stage = r->stage == SERVED ? IDLE : (uint8_t)(r->stage + 1);
    return true;
}

static bool may_buffer(const struct state *z, int kind, int d)
{
    uint8_t needed = mistake == RENAMES_INTO_SHARED ? bit(d) : directories_of(kind, d);

    if ((z->fresh == 0 && mistake != BUFFERS_WITHOUT_RENEWAL) || (z->is_ending && mistake != BUFFERS_WHILE_ENDING))
        return false;
    return (z->exclusive & needed) == needed && (z->cached & directories_of(kind, d)) == directories_of(kind, d);
}

static void buffer(struct state *z, int kind, int d)
{
    struct change *c = &z->backlog[z->pending++];

    *c = (struct change){.kind = (uint8_t)kind, .directory = (uint8_t)d, .serial = z->changes, .expected = z->cache.names[d]};
    if (kind == RENAME)
        c->expected_target = z->cache.names[!d];
    for (int other = 0; other < DIRECTORIES; other++)
        z->is_broken |= z->name[other] > 0 && kind != WRITE && (directories_of(kind, d) & bit(other)) != 0;
    apply(&z->cache, kind, d, c->serial);
    apply(&z->truth, kind, d, c->serial);
    if (kind == MKDIR) {
        z->cached |= bit(1);
        z->exclusive |= bit(1);
    }
}

static bool begin_change(void *state, int, int way)
{
    struct state *z = state;
    int kind = way / DIRECTORIES, d = way % DIRECTORIES;

    if (!is_in_scene(kind, d) || z->changes == scene.changes || z->call.stage != IDLE)
        return false;
    z->changes++;
    if (may_buffer(z, kind, d)) {
        if (!is_possible(&z->cache, kind, d))
            return false;
        buffer(z, kind, d);
        return true;
    }
    if (mistake == CHANGE_PASSES_BACKLOG ? z->pending == 0 : z->pending > 0 || !scene.has_grants)
        return false;
    z->call =
        (struct call){.stage = SENT, .kind = (uint8_t)kind, .directory = (uint8_t)d, .serial = z->changes, .period = z->period};
    return z->has_lapsed || is_possible(&z->truth, kind, d);
}

static void take_call(struct state *z)
{
    const struct call *c = &z->call;

    for (int d = 0; d < DIRECTORIES; d++)
        if ((c->updates & bit(d)) != 0)
            z->cache.names[d] = c->names[d];
    if (c->grants == 0 || (c->period != z->period && mistake != TRUSTS_ENDED_PERIOD))
        return;
    z->has_grant = true;
    if (c->epoch == z->known_epoch)
        z->exclusive |= c->grants & z->cached & (uint8_t)~c->overtaken;
}

static bool advance_call(void *state, int, int)
{
    struct state *z = state;

    if (z->call.stage == SENT) {
        serve_call(z);
        z->call.stage = SERVED;
    } else if (z->call.stage == SERVED) {
        take_call(z);
        z->call.stage = IDLE;
        z->read.follows_change = false;
    }
    return true;
}

static void take_batch(struct state *z)
{
    const struct batch *b = &z->batch;
    uint8_t done = mistake == IGNORES_APPLIED ? b->count : b->applied;

    z->pending -= done;
    memmove(z->backlog, z->backlog + done, z->pending * sizeof *z->backlog);
    memset(z->backlog + z->pending, 0, done * sizeof *z->backlog);
    for (int d = 0; d < DIRECTORIES; d++)
        if (z->returning[d] > 1)
            z->returning[d] = z->returning[d] > done ? z->returning[d] - done : 1;
    if (b->has_conflict) {
        z->has_error = true;
        drop_leases(z, BOTH);
    }
    if (b->ends_period && done == b->count)
        leave_period(z);
}

static bool advance_batch(void *state, int, int is_cut_short)
{
    struct state *z = state;
    struct batch *b = &z->batch;

    if (is_cut_short && (b->stage != SENT || b->count < 2))
        return false;
    if (b->stage == IDLE && z->pending == 0 && !z->is_ending)
        return false;
    if (b->stage == IDLE)
        *b = (struct batch){.count = z->pending, .ends_period = z->is_ending};
    if (b->stage == SENT)
        serve_batch(z, is_cut_short);
    if (b->stage == SERVED)
        take_batch(z);
    b->stage = b->stage == SERVED ? IDLE : (uint8_t)(b->stage + 1);
    return true;
}

/* The buffered changes that a return must wait for: all that the mount has when it gets the notice. */
static uint8_t changes_before_return(const struct state *z, int d)
{
    uint8_t count = mistake == RETURNS_BEFORE_COMMIT ? 0 : z->pending;

    while (mistake == RETURNS_BEFORE_RENAME && count > 0 && z->backlog[count - 1].directory != d)
        count--;
    return count;
}

/* The mount gets a notice, or the holder its return. */
static bool advance_recall(void *state, int, int d)
{
    struct state *z = state;

    if ((z->recalled & bit(d)) == 0 || z->returning[d] > 1)
        return false;
    if (z->returning[d] == 1) {
        z->silent = 0;
        free_lease(z, d);
        return true;
    }
    drop_leases(z, bit(d));
    z->read.is_overtaken |= z->read.subject == d;
    z->returning[d] = changes_before_return(z, d) + 1;
    return true;
}

static bool become_idle(void *state, int, int)
{
    struct state *z = state;

    if (!scene.has_grants || z->period >= LAST_PERIOD || z->is_ending)
        return false;
    if (!z->has_grant && mistake == SKIPS_END_OF_PERIOD)
        leave_period(z);
    else
        z->is_ending = z->has_grant;
    return true;
}

/* An unlock waits in the same way. */
static bool return_from_fsync(void *state, int, int)
{
    struct state *z = state;
    uint8_t sent = mistake == FSYNC_PASSES_BACKLOG ? z->batch.count : 0;

    if (z->pending > sent || z->call.stage != IDLE)
        return false;
    z->is_broken |= z->stored_changes != z->changes || (z->has_conflict && !z->has_error);
    return z->is_broken;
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

    for (int d = 0; d < DIRECTORIES; d++) {
        count_down(&z->until[d]);
        count_down(&z->name[d]);
    }
    count_down(&z->term);
    count_down(&z->inherited);
    count_down(&z->fresh);
    if (z->read.age < TERM)
        z->read.age++;
    if (z->silent < SILENCE)
        z->silent++;
    return true;
}

static void forget_messages(struct state *z)
{
    struct read *r = &z->read;

    if (r->stage == IDLE)
        *r = (struct read){.subject = POLL};
    if (r->subject == POLL || (r->stage == SERVED && (!r->is_granted || r->is_overtaken))) {
        r->is_granted = r->is_overtaken = r->follows_change = false;
        r->entry = (struct entry){0};
    }
    if (z->call.stage == IDLE)
        z->call = (struct call){0};
    if (z->call.stage == SERVED)
        z->call.kind = z->call.directory = z->call.serial = 0;
    if (z->batch.stage == IDLE)
        z->batch = (struct batch){0};
}

static void forget(void *state)
{
    struct state *z = state;

    forget_messages(z);
    for (int d = 0; d < DIRECTORIES; d++) {
        if ((z->cached & bit(d)) == 0)
            z->cache.names[d] = (struct entry){0};
        if (z->stored.names[d].inode == 0)
            z->unseen &= (uint8_t)~bit(d);
    }
    if (z->has_lapsed)
        z->truth = (struct tree){0};
}

static bool broken(const void *state)
{
    const struct state *z = state;

    for (int d = 0; d < DIRECTORIES; d++)
        if (z->fresh > 0 && (z->cached & bit(d)) != 0 && z->call.stage == IDLE && !is_true(z, &z->cache, d))
            return true;
    return z->is_broken;
}

static bool is_settled(const void *state)
{
    const struct state *z = state;

    return z->pending == 0 && z->recalled == 0 && !z->is_period_recalled;
}

/* A mistake is sought in a scene that is a part of the wide one in which the rules hold. */
static struct scene scene_of(int trial, bool wide)
{
    struct scene s = {.directories = 1, .changes = 2, .rivals_changes = wide, .has_listings = wide};

    if (trial == NONE_WITH_MKDIR || trial == NEW_DIRECTORY_IS_SHARED) {
        s = (struct scene){.directories = 2, .changes = 2 + wide, .rivals_changes = 1, .has_mkdir = true};
    } else if (trial == NONE_WITH_TAKEOVERS || trial == NONE_WITH_FIRST_GRANT || trial >= READS_PASS_TAKEOVER) {
        s.has_grants = s.has_takeover = true;
        s.begins_shared = trial == NONE_WITH_FIRST_GRANT || trial == SKIPS_END_OF_PERIOD;
        s.changes = wide || trial == NONE_WITH_FIRST_GRANT ? 2 : 1;
    } else if (trial == NONE_WITH_GRANTS || trial >= TRUSTS_LATE_UPGRADE) {
        s.has_grants = s.has_listings = s.has_kernel = true;
        s.changes += wide;
    } else {
        s.directories = 2;
        s.rivals_changes = 1;
        s.has_listings |= trial == RENAMES_INTO_SHARED || trial == READ_PASSES_BACKLOG;
    }
    return s;
}

/* The mount has leases on the directories that exist, of which the first has a file. */
static void begin(void *state, int trial, bool wide)
{
    struct state *z = state;

    mistake = trial;
    scene = scene_of(trial, wide);
    z->stored = (struct tree){.names = {{.inode = FIRST_FILE}}, .lacks_second = scene.has_mkdir};
    z->cache = z->truth = z->stored;
    z->fresh = z->term = TERM;
    z->period = 1;
    for (int d = 0; d < scene.directories - scene.has_mkdir; d++) {
        z->lease[d] = scene.begins_shared ? SHARED : EXCLUSIVE;
        z->cached |= bit(d);
    }
    if (!scene.begins_shared) {
        z->open_period = z->period;
        z->has_grant = true;
        z->exclusive = z->cached;
    }
    forget(state);
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {.text = "takes the next step of a listing of a directory, or for 2 of a poll:", .ways = POLL + 1, .make = advance_read},
        {.text = "takes the next step of its ordinary change", .ways = 1, .make = advance_call},
        {.text = "takes the next step of a batch; 1 if only its first change is applied:", .ways = 2, .make = advance_batch},
        {.text = "takes the next step of the recall of directory", .ways = DIRECTORIES, .make = advance_recall},
        {.text = NULL},
    };
    static const struct move outside_moves[] = {
        {.text = "waits for a tick", .ways = 1, .make = tick},
        {.text = "begins a change, of twice its kind plus its directory:", .ways = KINDS * DIRECTORIES, .make = begin_change},
        {.text = "returns from fsync()", .ways = 1, .make = return_from_fsync},
        {.text = "has been idle for long", .ways = 1, .make = become_idle},
        {.text = "has a rival that tries to read directory", .ways = DIRECTORIES, .make = try_read},
        {.text = "has a rival that tries the change", .ways = MKDIR * DIRECTORIES, .make = try_change},
        {.text = "has a rival that tries to take a snapshot", .ways = 1, .make = try_snapshot},
        {.text = "gets a new holder", .ways = 1, .make = take_over},
        {.text = NULL},
    };
    const struct progress progress = {.outside_moves = outside_moves, .is_settled = is_settled};
    const struct model model = {.state_bytes = sizeof(struct state),
                                .nodes = 1,
                                .moves = moves,
                                .trials = trials,
                                .begin = begin,
                                .broken = broken,
                                .forget = forget};

    return explore_main_with_progress(&model, &progress, argc, argv);
}
