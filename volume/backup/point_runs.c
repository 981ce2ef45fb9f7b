/* A run pins the journals, copies the volumes, stores a point, drops the old pins, and frees what no point needs. */
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "needle/err.h"
#include "needle/order.h"
#include "net/clock/cluster_clock.h"
#include "net/sys/clock.h"
#include "net/text/reporter.h"
#include "volume/backup/backup_lookup.h"
#include "volume/backup/outcome.h"
#include "volume/backup/point_bugs.h"
#include "volume/backup/point_copy.h"
#include "volume/backup/point_space.h"
#include "volume/backup/point_verify.h"
#include "volume/tools/choice.h"
#include "volume/tools/tools.h"

#define RETRY_MS            3600000u /* for files without an intact replica */
#define SAY_MS              3600000u /* between two lines about runs that went well */
/* A mirror whose runs follow each other at once still verifies for this part of their time. */
#define VERIFY_TIME_DIVISOR 10u

struct point_runs {
    const struct file_tool_options *options;
    const struct backup_hooks *hooks;
    uint64_t every_s;
    struct console console;
    struct point_dir dir;
    struct seed_dirs seeds;
    struct point_verifier verifier;
    struct mirror_figures figures;
    bool is_foreign, has_verified;
    uint64_t next_retry_ms, next_say_ms;
};

struct run {
    struct catalog catalog;
    struct point_copy copy;
    struct point point;
    uint64_t began_ms;
    bool has_point;
};

/* The findings of the leader are about the points that an operator relies on. */
static void publish_figures(struct point_runs *m)
{
    if (m->dir.keep_s != 0)
        m->hooks->publish(m->hooks->arg, &m->figures);
}

/* ---- one run ---- */

static int open_catalog(struct point_runs *m, struct run *r)
{
    struct catalog *catalog = &r->catalog;

    catalog_close(catalog);
    int rc = catalog_open(catalog, m->options->masters);
    if (rc != 0)
        return console_error(&m->console, "cannot query the masters: %s",
                             catalog->why[0] != '\0' ? catalog->why : dfs_err_text(rc));
    if (catalog->servers == 0)
        return console_error(&m->console, "no volume server is up");
    if (point_dir_claim(&m->dir, &catalog->ids, r->point.time_s, &m->is_foreign) != 0)
        return 1;
    snprintf(m->figures.id, sizeof m->figures.id, "%.*s", (int)BACKUP_ID_CHARS, m->dir.backup_dir.info.restored_id);
    publish_figures(m);
    return catalog->starting ? console_error(&m->console, "servers are still starting, so there is no new recovery point") : 0;
}

/* Masters without policies may have lost their state, so the point keeps those of the last one then. */
static int save_policies(struct point_runs *m, struct run *r)
{
    struct bytes previous = m->dir.newest.saved[SAVED_POLICIES], *saved = &r->point.saved[SAVED_POLICIES];

    if (r->catalog.has_policies) {
        if (m->hooks->fetch_policies(m->options->masters, saved) == 0)
            return 0;
        console_error(&m->console, "the recovery point keeps the policies of the last one");
    } else if (previous.n > 0 && m->every_s == 0) {
        console_say(&m->console,
                    "The masters have no policies, so they may have lost their state. The backup keeps the policies that it has.");
    }
    char *copy = previous.n > 0 ? malloc(previous.n) : NULL;
    if (copy != NULL)
        *saved = bytes_of(memcpy(copy, previous.p, previous.n), previous.n);
    return saved->n == previous.n ? 0 : console_error(&m->console, "out of memory");
}

static int copy_volumes(struct point_runs *m, struct run *r)
{
    r->copy = (struct point_copy){.dir = &m->dir,
                                  .catalog = &r->catalog,
                                  .seeds = &m->seeds,
                                  .verifies = m->options->verify && !m->has_verified,
                                  .retries_corrupt = clock_mono_ms() >= m->next_retry_ms};
    int rc = point_copy_run(&r->copy);

    m->dir.is_full = rc == DFS_ENOSPC;
    if (m->dir.newest.number != 0 && !r->copy.verifies)
        m->dir.growth_bytes = r->copy.fetched_bytes;
    m->has_verified |= rc == 0 && r->copy.outdated == 0;
    if (r->copy.retries_corrupt)
        m->next_retry_ms = clock_mono_ms() + RETRY_MS;
    return rc == 0 ? 0 : console_error(&m->console, "there is no new recovery point: %s", dfs_err_text(rc));
}

/* A pin may cause a checkpoint, and with it new volumes and ids, so the catalog is read again afterwards. */
static int pin_and_copy(struct point_runs *m, struct run *r)
{
    bool has_journals = r->catalog.has_journals;

    if (INJECTED(POINT_BUG_COPY_BEFORE_PIN) && copy_volumes(m, r) != 0)
        return 1;
    if (m->hooks->begin(m->hooks->arg, &m->console, m->figures.id, m->dir.newest.saved[SAVED_JOURNALS], has_journals) != 0 ||
        (has_journals && open_catalog(m, r) != 0))
        return 1;
    return INJECTED(POINT_BUG_COPY_BEFORE_PIN) ? 0 : copy_volumes(m, r);
}

/* The most that the journals may need of the volumes that are not up to date. */
static enum journal_need find_lacking(const struct point_runs *m, const struct run *r)
{
    const struct backup_dir *backup = &m->dir.backup_dir;
    enum journal_need lacking = r->copy.may_lack_volumes && r->catalog.has_journals ? NEED_CONTENT : NEED_NOTHING;

    for (const struct backup_volume *volume = backup->volumes; volume < backup->volumes + backup->count; volume++) {
        enum journal_need need =
            volume->state == VOLUME_OUTDATED ? m->hooks->needs(m->hooks->arg, volume->collection) : NEED_NOTHING;

        if (need > lacking)
            lacking = need;
    }
    return lacking != NEED_NOTHING && r->catalog.has_other_loss ? NEED_METADATA : lacking;
}

/* A point with too early a time would expire early, and `-at` would take it for an older one.  The source's clock replaces ours
 * only if the newest point shows that ours has gone back, or if it confirms a jump of our system clock. */
static void correct_time(const struct point_runs *m, struct run *r)
{
    uint64_t newest_s = m->dir.newest.time_s, source_s = r->copy.source_s;
    uint64_t began_s = source_s - min_u64(source_s, (clock_mono_ms() - r->began_ms) / 1000 + 1);
    bool has_gone_back = r->point.time_s < newest_s && source_s >= newest_s;
    bool is_confirmed = clocks_agree(source_s * NS_PER_S, clock_system_ns());

    if ((has_gone_back || is_confirmed) && r->point.time_s + CLOCKS_DIFFER_S < began_s)
        r->point.time_s = max_u64(began_s, newest_s + 1);
}

/* It is stored because each run may be a process of its own.  If that fails, the wait only takes longer. */
static void set_refused(struct point_runs *m, uint64_t time_s)
{
    struct backup_dir *backup = &m->dir.backup_dir;

    if (backup->info.refused_s == time_s)
        return;
    backup->info.refused_s = time_s;
    (void)backup_dir_write_info(backup);
}

/* Since when the journals have prevented points, if they prevent the one at now_s.  A kill may have left the stored time from
 * before the newest, complete point.  That point shows nothing if its clock was ahead. */
static uint64_t refused_since(struct point_runs *m, uint64_t now_s)
{
    const struct point *newest = &m->dir.newest;
    const struct backup_info *info = &m->dir.backup_dir.info;

    if (newest->complete_s == newest->time_s && info->refused_s <= newest->time_s && newest->time_s <= now_s)
        set_refused(m, 0);
    return info->refused_s != 0 ? min_u64(info->refused_s, now_s) : now_s;
}

static bool is_gone_journal_volume(const struct point_runs *m, const struct backup_volume *volume)
{
    return volume->state == VOLUME_GONE && volume->last_point == m->dir.newest.number &&
           m->hooks->needs(m->hooks->arg, volume->collection) != NEED_NOTHING;
}

/* A volume that the cluster has lost stays in the points for as long as a journal may need it. */
static int save_journals(struct point_runs *m, struct point *p, enum journal_need lacking, uint64_t refused_s)
{
    struct backup_dir *backup = &m->dir.backup_dir;
    struct backup_lookup lookup = {.dir = backup};
    struct pin_result result;
    bool waits = p->outage_s != 0 && (m->every_s == 0 || p->time_s - p->outage_s < POINT_OUTAGE_S);
    struct pin_terms terms = {.holds_back = waits && lacking == NEED_METADATA,
                              .awaits_volumes = waits,
                              .is_overdue = p->time_s - refused_s >= POINT_OUTAGE_S,
                              .has_error = m->console.status != 0,
                              .lookup = &lookup,
                              .previous_point = m->dir.newest.number,
                              .next_point = point_dir_next_number(&m->dir),
                              .previous_holds = m->dir.newest.holds};

    for (size_t i = 0; i < backup->count; i++)
        terms.has_gone_volume |= is_gone_journal_volume(m, &backup->volumes[i]);
    int status = m->hooks->save(m->hooks->arg, &terms, &result);
    p->saved[SAVED_JOURNALS] = result.journals;
    p->holds = result.holds;
    for (size_t i = 0; i < backup->count; i++) {
        struct backup_volume *volume = &backup->volumes[i];
        bool is_needed = backup_lookup_has_used(&lookup, i) || (result.may_need_gone_volumes && is_gone_journal_volume(m, volume));

        if (volume->state == VOLUME_GONE && is_needed)
            volume->state = VOLUME_OUTDATED;
    }
    backup_lookup_release(&lookup);
    return status;
}

/* By this list a restore tells the data that was only offline from what the cluster had lost.  Without memory, it is "". */
static void list_outdated(const struct point_runs *m, const struct run *r, char out[OUTDATED_VOLUMES_BYTES])
{
    const struct backup_dir *backup = &m->dir.backup_dir;
    uint32_t *ids = calloc(backup->count + r->catalog.unlisted_count + 1, sizeof *ids);
    size_t count = 0;

    out[0] = '\0';
    if (ids == NULL)
        return;
    for (const struct backup_volume *volume = backup->volumes; volume < backup->volumes + backup->count; volume++)
        if (volume->state == VOLUME_OUTDATED)
            ids[count++] = volume->id;
    for (size_t i = 0; i < r->catalog.unlisted_count; i++)
        ids[count++] = r->catalog.unlisted[i];
    qsort(ids, count, sizeof *ids, order_by_u32);
    volume_choice_format(ids, count, out, OUTDATED_VOLUMES_BYTES);
    free(ids);
}

static bool may_prune(struct point_runs *m, struct run *r, uint32_t volume_id)
{
    bool was_emptied;
    int rc = catalog_was_emptied(&r->catalog, volume_id, &was_emptied);

    if (rc != 0)
        console_error(&m->console, "cannot ask the masters why volume %u is gone: %s", volume_id, dfs_err_text(rc));
    return was_emptied || (m->options->prune && m->console.status == 0);
}

/* A lost volume can look like a deleted one, and its only copy would expire with the earlier points. */
static void keep_gone_volumes(struct point_runs *m, struct run *r)
{
    struct backup_dir *backup = &m->dir.backup_dir;

    for (struct backup_volume *volume = backup->volumes; volume < backup->volumes + backup->count; volume++) {
        const struct backup_volume *listed = catalog_find(&r->catalog, volume->id);
        bool is_replaced = listed != NULL && strcmp(listed->collection, volume->collection) != 0; /* a point has each id once */

        if (volume->state != VOLUME_GONE || volume->bytes[ARRIVAL_DAT] == 0 || volume->last_point != m->dir.newest.number ||
            is_replaced)
            continue;
        if (may_prune(m, r, volume->id)) {
            console_say(&m->console, "The cluster no longer has volume %u. It is removed%s.", volume->id,
                        m->dir.keep_s != 0 ? " with the last recovery point that has it" : "");
        } else {
            console_say(&m->console, "The cluster no longer has volume %u. It is kept until a run with -prune succeeds.",
                        volume->id);
            volume->state = VOLUME_OUTDATED;
        }
    }
}

static int add_point(struct point_runs *m, struct run *r)
{
    const struct point *newest = &m->dir.newest;
    struct point *p = &r->point;
    char outdated[OUTDATED_VOLUMES_BYTES] = "";

    correct_time(m, r);
    uint64_t refused_s = refused_since(m, p->time_s);
    enum journal_need lacking = find_lacking(m, r);
    if (lacking != NEED_NOTHING) {
        p->outage_s = newest->outage_s != 0 ? min_u64(newest->outage_s, p->time_s) : p->time_s;
        list_outdated(m, r, outdated); /* before the volumes that are gone count as outdated too */
    }
    if (save_journals(m, p, lacking, refused_s) != 0) {
        set_refused(m, refused_s);
        return 1;
    }
    if (m->every_s == 0)
        keep_gone_volumes(m, r);
    bool is_complete = m->console.status == 0;
    p->key_ceiling = max_u64(max_u64(r->catalog.ids.key_ceiling, newest->key_ceiling), m->dir.backup_dir.info.key_ceiling);
    if (point_dir_add(&m->dir, p, is_complete, outdated) != 0)
        return 1;
    m->figures.has_point = true;
    m->figures.point_ms = (int64_t)r->began_ms;
    if (is_complete) {
        m->figures.complete_ms = (int64_t)r->began_ms;
        set_refused(m, 0); /* not before the point exists, because a promotion judges the previous one by it */
    }
    publish_figures(m);
    return 0;
}

/* A promotion then asks for consent.  The run has already failed, so a full disk adds no error. */
static void note_failed_run(struct point_runs *m, const struct run *r)
{
    struct backup_dir *backup = &m->dir.backup_dir;
    bool has_reached_cluster = m->figures.id[0] != '\0';

    if (m->every_s != 0 || !has_reached_cluster || (r->has_point && m->dir.newest.complete_s == m->dir.newest.time_s))
        return;
    backup->info.failed_run = m->dir.newest.number + 1;
    (void)backup_dir_write_info(backup);
}

/* A mirror says little while all goes well. */
static void say_outcome(struct point_runs *m, const struct run *r)
{
    struct console *c = &m->console;
    bool is_complete = r->has_point && m->dir.newest.complete_s == m->dir.newest.time_s;
    bool names_point = m->options->keep_s != 0 || m->every_s != 0;
    bool has_outcome = r->has_point || (!names_point && m->figures.id[0] != '\0');
    char subject[128] = "backup";

    if (m->options->json && has_outcome)
        outcome_print_backup(&(struct backup_outcome){.time_s = r->has_point ? m->dir.newest.time_s : r->point.time_s,
                                                      .volumes = r->copy.volumes,
                                                      .bytes = r->copy.bytes,
                                                      .fetched_bytes = r->copy.fetched_bytes,
                                                      .is_complete = is_complete});
    if (m->every_s != 0 && is_complete && clock_mono_ms() < m->next_say_ms)
        return;
    m->next_say_ms = is_complete ? clock_mono_ms() + SAY_MS : 0;
    if (!has_outcome)
        return;
    if (r->has_point)
        m->hooks->describe(m->hooks->arg);
    if (r->copy.seeded_bytes > 0)
        console_say(c, "This run took %" PRIu64 " bytes from the old data directories.", r->copy.seeded_bytes);
    if (names_point)
        snprintf(subject, sizeof subject, "recovery point of %s", phrase_time(m->dir.newest.time_s).text);
    console_say(c, "The %s is %s: %s up to date, with %s. This run fetched %" PRIu64 " bytes.", subject,
                is_complete ? "complete" : "NOT complete", phrase_count(r->copy.volumes, "volume is", "volumes are").text,
                phrase_bytes(r->copy.bytes).text, r->copy.fetched_bytes);
}

static void watch_space(struct point_runs *m)
{
    bool was_low = m->figures.is_space_low;

    m->figures.is_space_low = point_space_is_low(&m->dir);
    m->figures.free_bytes = point_space_free_bytes(&m->dir);
    if (m->figures.is_space_low && !was_low)
        console_say(&m->console, "The backup's disk is nearly full, with %s free. Add space%s.",
                    phrase_bytes(m->figures.free_bytes).text,
                    m->dir.keep_s != 0 ? ", or run with a shorter -keep and -accept" : "");
}

/* Returns whether the run has failed for lack of space, and has then freed some. */
static bool run_once(struct point_runs *m)
{
    struct console *c = &m->console;
    struct run r = {.point.time_s = point_dir_time(&m->dir)};

    r.began_ms = clock_mono_ms();
    c->status = 0;
    c->first_error[0] = '\0';
    c->total_bytes = c->done_bytes = 0;
    m->dir.is_full = false;
    m->dir.growth_bytes = 0;
    r.has_point = open_catalog(m, &r) == 0 && save_policies(m, &r) == 0 && pin_and_copy(m, &r) == 0 && add_point(m, &r) == 0;
    if (r.has_point && c->status == 0)
        seed_dirs_close(&m->seeds);
    console_clear(c);
    m->hooks->end(m->hooks->arg, r.has_point);
    uint64_t free_bytes = point_space_free_bytes(&m->dir);
    /* Also after a failure, because the disk may be full. */
    if (r.copy.source_s != 0 || r.copy.has_legacy_server || (r.has_point && c->status == 0))
        point_dir_tidy(&m->dir, r.copy.source_s, m->every_s != 0 ? r.began_ms + m->every_s * 1000 : UINT64_MAX);
    bool has_made_room = m->dir.is_full && point_space_free_bytes(&m->dir) > free_bytes;
    if (!has_made_room)
        watch_space(m);
    m->figures.held_s = point_dir_say_held(&m->dir);
    note_failed_run(m, &r);
    say_outcome(m, &r);
    m->figures.runs++;
    m->figures.failed_runs += c->status != 0;
    m->figures.fetched_bytes += r.copy.fetched_bytes;
    m->figures.last_run_ms = clock_mono_ms() - r.began_ms;
    m->figures.is_expiry_stopped = m->dir.is_expiry_stopped;
    memcpy(m->figures.trouble, c->first_error, sizeof m->figures.trouble);
    publish_figures(m);
    point_release(&r.point);
    catalog_close(&r.catalog);
    return has_made_room;
}

/* ---- the mirror ---- */

/* A run may be killed at any moment, so there is nothing to finish. */
static void on_stop_signal(int)
{
    _exit(0);
}

static int run_forever(struct point_runs *m)
{
    setvbuf(stdout, NULL, _IOLBF, 0);
    signal(SIGTERM, on_stop_signal);
    signal(SIGINT, on_stop_signal);
    signal(SIGPIPE, SIG_IGN);
    if (m->hooks->start_reports(m->hooks->arg) != 0)
        return 1;
    for (;;) {
        uint64_t next_ms = clock_mono_ms() + m->every_s * 1000;

        run_once(m);
        if (m->is_foreign) /* the other threads are still running */
            _exit(1);
        uint64_t verify_until_ms = max_u64(next_ms, clock_mono_ms() + m->figures.last_run_ms / VERIFY_TIME_DIVISOR);

        point_verify_until(&m->verifier, &m->dir.backup_dir, verify_until_ms, &m->console);
        clock_sleep_ms(next_ms - min_u64(next_ms, clock_mono_ms()));
    }
}

static int64_t mono_ms_at(uint64_t time_s)
{
    uint64_t now_s = clock_wall_s();

    return (int64_t)clock_mono_ms() - (time_s != 0 ? (int64_t)(now_s - min_u64(now_s, time_s)) * 1000 : 0);
}

static int run_in(struct point_runs *m, const char *dir)
{
    const struct point *newest = &m->dir.newest;

    cluster_clock_start(CLOCK_ALONE, 0);
    if (point_dir_open(&m->dir, dir) != 0)
        return 1;
    if (m->every_s != 0 && m->dir.keep_s == 0)
        return console_error(&m->console, "'%s' keeps only its newest state, so -every needs -keep", dir);
    m->figures.has_point = newest->number != 0;
    m->figures.point_ms = mono_ms_at(newest->time_s);
    m->figures.complete_ms = mono_ms_at(newest->complete_s != 0 ? newest->complete_s : newest->time_s);
    publish_figures(m);
    if (m->every_s != 0)
        return run_forever(m);
    if (run_once(m)) {
        console_say(&m->console, "Space has been freed, so the run is repeated.");
        run_once(m);
    }
    return m->console.status;
}

static bool has_points(const char *dir)
{
    struct backup_info info;

    return backup_dir_read_info(dir, &info) == 0 && info.has_points != 0;
}

int backup_main(const struct file_tool_options *o, const struct backup_hooks *hooks, const char *dir)
{
    struct point_runs m = {.options = o, .hooks = hooks, .every_s = o->every_s};
    bool has_keep = o->keep[0] != '\0';
    int status = 1;

    if (console_start(&m.console, "backup") != 0)
        return 1;
    if (o->list)
        return point_dir_print(dir, o->json, &m.console);
    if (o->accept && !has_keep && o->every_s == 0)
        return point_dir_accept(dir, &m.console);
    if (o->verify && o->every_s == 0 && !o->accept && has_points(dir) && point_verify_is_beside(dir))
        return point_verify_beside(dir, &m.console);
    m.dir =
        (struct point_dir){.console = &m.console, .has_keep = has_keep, .keep_s = o->keep_s, .accepts = o->accept, .hooks = hooks};
    if (o->seeds[0] == '\0' || seed_dirs_open(&m.seeds, o->seeds, &m.console) == 0) {
        status = run_in(&m, dir);
        point_dir_close(&m.dir);
    }
    seed_dirs_close(&m.seeds);
    return status;
}
