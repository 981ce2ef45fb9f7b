/* dfs backup: copies every volume that the leader knows from one of its replicas. */
#include <inttypes.h>
#include <stdlib.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/health/advice.h"
#include "net/sys/clock.h"
#include "net/text/reporter.h"
#include "volume/backup/backup_lookup.h"
#include "volume/backup/catalog.h"
#include "volume/backup/fingerprints.h"
#include "volume/backup/outcome.h"
#include "volume/backup/pruning.h"
#include "volume/backup/replica_copy.h"
#include "volume/tools/choice.h"
#include "volume/tools/tools.h"

#define TRIES    3 /* a vacuum or a move may interfere */
#define RETRY_MS 500u

struct backup {
    const struct file_tool_options *options;
    const struct backup_hooks *hooks;
    bool has_journals;
    enum journal_need lacking; /* the most that the journals need of an outdated volume */
    uint32_t *outdated;        /* the ids of those volumes */
    size_t outdated_count, outdated_cap;
    struct console console;
    struct backup_dir backup_dir;
    struct catalog catalog;
    uint64_t volumes, bytes, fetched_bytes; /* of the volumes that are up to date */
};

static const struct backup_volume *find(const struct backup_volume *like, const struct backup_volume *volumes, size_t count)
{
    return count > 0 ? bsearch(like, volumes, count, sizeof *volumes, backup_volume_compare) : NULL;
}

static enum journal_need need_of(const struct backup *b, const struct backup_volume *v)
{
    return b->has_journals ? b->hooks->needs(b->hooks->arg, v->collection) : NEED_NOTHING;
}

static void note_lacking(struct backup *b, enum journal_need need)
{
    if (need > b->lacking)
        b->lacking = need;
}

/* Without memory for its id, a restore takes what the volume lacks for lost, and asks. */
static void add_outdated_id(struct backup *b, uint32_t id)
{
    if (ARRAY_RESERVE(b->outdated, b->outdated_cap, b->outdated_count + 1))
        b->outdated[b->outdated_count++] = id;
}

static void note_outdated(struct backup *b, const struct backup_volume *v)
{
    note_lacking(b, need_of(b, v));
    add_outdated_id(b, v->id);
}

/* By this list a restore tells the data that was only offline from what the cluster had lost. */
static void record_outdated(struct backup *b)
{
    struct backup_info *info = &b->backup_dir.info;

    for (size_t i = 0; i < b->catalog.unlisted_count; i++)
        add_outdated_id(b, b->catalog.unlisted[i]);
    if (b->outdated_count > 0)
        qsort(b->outdated, b->outdated_count, sizeof *b->outdated, order_by_u32);
    volume_choice_format(b->outdated, b->outdated_count, info->outdated_volumes, sizeof info->outdated_volumes);
}

/* Estimates the work, for the progress bar. */
static uint64_t due_bytes(const struct backup *b, const struct backup_volume *listed)
{
    const struct backup_volume *had = b->options->verify ? NULL : find(listed, b->backup_dir.volumes, b->backup_dir.count);
    uint64_t bytes = listed->bytes[ARRIVAL_DAT];

    return 1 + (had != NULL && had->bytes[ARRIVAL_DAT] <= bytes ? bytes - had->bytes[ARRIVAL_DAT] : bytes);
}

/* Tries the replica of the last run first, because that is cheapest. `asked` names the server that failed. */
static int try_replicas(struct backup *b, struct replica_copy *m, char asked[ADDR_TEXT_MAX])
{
    struct addr replicas[CATALOG_REPLICAS_MAX];
    size_t count = 0, first = 0;
    bool corrupt = false;
    int rc = catalog_locate(&b->catalog, m->volume.id, replicas, &count);

    addr_format(&b->catalog.leader.addr, asked);
    snprintf(m->why, sizeof m->why, "%.200s", b->catalog.why);
    for (size_t i = 0; i < count; i++) {
        addr_format(&replicas[i], asked);
        first = strcmp(asked, m->volume.server) == 0 ? i : first;
    }
    for (size_t i = 0; i < count && (i == 0 || rc != 0); i++) {
        addr_format(&replicas[(first + i) % count], asked);
        rc = replica_copy_update(m, &replicas[(first + i) % count]);
        corrupt |= rc == DFS_ECORRUPT;
    }
    m->takes_corrupt = corrupt;
    return rc;
}

/* The leader removes empty and expired volumes at any time.
 * Without replica sets, only findings that are newer than its disappearance distinguish it from a lost one. */
static bool was_deleted_during_run(struct backup *b, const struct backup_volume *listed)
{
    if (need_of(b, listed) != NEED_NOTHING)
        return false;
    b->catalog.rechecked = false;
    catalog_recheck_loss(&b->catalog);
    return !b->catalog.has_loss && catalog_look_up(&b->catalog, listed->id) == DFS_ENOTFOUND;
}

static void mark_gone(struct backup *b, const struct backup_volume *listed)
{
    struct backup_dir *s = &b->backup_dir;
    const struct backup_volume *had = find(listed, s->volumes, s->count);

    if (had != NULL)
        s->volumes[had - s->volumes].state = VOLUME_GONE;
}

static void back_up_volume(struct backup *b, const struct backup_volume *listed)
{
    struct replica_copy m = {.backup_dir = &b->backup_dir,
                             .console = &b->console,
                             .caller = b->catalog.caller,
                             .rebuilds = b->options->verify,
                             .due_bytes = due_bytes(b, listed),
                             .volume = *listed};
    char asked[ADDR_TEXT_MAX] = "this directory";
    int rc = DFS_EAGAIN;

    for (unsigned i = 0; i < TRIES && rc != 0 && rc != DFS_ENOSPC && rc != DFS_EDENIED; i++) {
        clock_sleep_ms((uint64_t)i * RETRY_MS);
        rc = backup_dir_recover(&b->backup_dir, &m.volume);
        if (rc == 0)
            rc = try_replicas(b, &m, asked);
    }
    b->console.done_bytes += m.due_bytes;
    b->fetched_bytes += m.fetched_bytes;
    if (rc == DFS_ENOTFOUND && was_deleted_during_run(b, listed)) {
        console_say(&b->console, "Volume %u was deleted from the cluster during this run.", listed->id);
        mark_gone(b, listed);
        return;
    }
    if (rc != 0) {
        console_error(&b->console, "volume %u is not up to date: %s: %s", listed->id, rc == DFS_ENOSPC ? b->backup_dir.dir : asked,
                      m.why[0] != '\0' ? m.why : dfs_err_text(rc));
        note_outdated(b, listed);
        return;
    }
    if (m.volume.corrupt != 0)
        console_error(&b->console, "volume %u has no intact replica: %s corrupt in the backup, too; `%s` lists them", listed->id,
                      phrase_count(m.volume.corrupt, "file is", "files are").text,
                      advice_command("dfs check %s", b->backup_dir.dir).text);
    b->backup_dir.info.volumes += find(listed, b->backup_dir.volumes, b->backup_dir.count) == NULL;
    b->volumes++;
    b->bytes += m.volume.bytes[ARRIVAL_DAT];
}

static void cannot_change(struct backup *b, const struct backup_volume *n, int rc)
{
    console_error(&b->console, "cannot change volume %u in '%s': %s", n->id, b->backup_dir.dir, dfs_err_text(rc));
}

/* Without replica sets, a lookup cannot distinguish a lost volume from a deleted one. */
static void judge_unlisted(struct backup *b, struct backup_volume *n)
{
    int rc = backup_dir_recover(&b->backup_dir, n);

    if (rc != 0)
        cannot_change(b, n, rc);
    if (b->options->prune && b->console.status == 0)
        catalog_recheck_loss(&b->catalog);
    if (b->catalog.has_loss || catalog_look_up(&b->catalog, n->id) != DFS_ENOTFOUND) {
        console_error(&b->console, "volume %u is not up to date: no server serves it; see `dfs status`", n->id);
        note_lacking(b, need_of(b, n));
        if (!b->catalog.has_sets) /* otherwise the catalog knows whether it is offline or written off */
            add_outdated_id(b, n->id);
    } else {
        n->state = VOLUME_GONE;
    }
}

/* Runs after the journals are saved, because one that still needs the volume fails the run. */
static void prune(struct backup *b, const struct backup_volume *n)
{
    bool was_emptied;

    CHECK(n->state == VOLUME_GONE);
    int rc = catalog_was_emptied(&b->catalog, n->id, &was_emptied);
    if (rc != 0)
        console_error(&b->console, "cannot ask the masters why volume %u is gone: %s", n->id, dfs_err_text(rc));
    if (!was_emptied && (!b->options->prune || b->console.status != 0)) {
        console_say(&b->console, "The cluster no longer has volume %u. It is kept until a run with -prune succeeds.", n->id);
        return;
    }
    rc = pruning_begin(&b->backup_dir, n);
    if (rc != 0)
        cannot_change(b, n, rc);
    else
        console_say(&b->console, "The cluster no longer has volume %u. It is removed.", n->id);
}

static void prune_all(struct backup *b)
{
    struct backup_dir *s = &b->backup_dir;

    for (size_t i = 0; i < s->count; i++)
        if (s->volumes[i].state == VOLUME_GONE)
            prune(b, &s->volumes[i]);
    int rc = pruning_finish(s);
    if (rc != 0)
        console_error(&b->console, "cannot remove files in '%s': %s", s->dir, dfs_err_text(rc));
}

static int write_info(struct backup *b)
{
    int rc = backup_dir_write_info(&b->backup_dir);

    return rc == 0 ? 0 : console_error(&b->console, "cannot write in '%s': %s", b->backup_dir.dir, dfs_err_text(rc));
}

static void save_journals(struct backup *b)
{
    const struct catalog *k = &b->catalog;
    struct backup_dir *s = &b->backup_dir;
    struct backup_lookup lookup = {.dir = s};
    int rc = backup_dir_add_missing(s, k->volumes, k->count);

    for (size_t i = 0; i < s->count && rc == 0; i++) /* the list has the lengths from before the run */
        if (need_of(b, &s->volumes[i]) != NEED_NOTHING)
            rc = backup_dir_recover(s, &s->volumes[i]);
    if (rc != 0)
        console_error(&b->console, "cannot read the volumes in '%s': %s", s->dir, dfs_err_text(rc));
    console_clear(&b->console);
    record_outdated(b);
    if (k->unavailable > 0 || k->has_loss)
        note_lacking(b, NEED_CONTENT);
    if (b->lacking != NEED_NOTHING) /* a restore then looks for damage, also if this run is killed */
        s->info.failed_run = 1;
    if (rc != 0 || k->has_other_loss || k->starting || (b->lacking != NEED_NOTHING && write_info(b) != 0))
        note_lacking(b, NEED_METADATA);
    b->hooks->end(b->hooks->arg, b->lacking, &lookup);
    backup_lookup_release(&lookup);
}

/* Runs before any volume is copied, so that the ids in dfs.backup cover everything in the directory. */
static int claim_backup_dir(struct backup *b)
{
    if (b->backup_dir.info.has_points != 0)
        return console_error(&b->console, "'%s' has recovery points, so each run needs -keep", b->backup_dir.dir);
    if (backup_info_claim(&b->backup_dir.info, &b->catalog.ids, b->backup_dir.dir, &b->console) != 0)
        return 1;
    b->backup_dir.info.volumes = b->backup_dir.count;
    return write_info(b);
}

static void back_up_all(struct backup *b, uint64_t began_s)
{
    const struct catalog *k = &b->catalog;
    struct console *c = &b->console;

    if (k->unavailable > 0)
        console_error(c, "%s no up-to-date replica online", phrase_count(k->unavailable, "volume has", "volumes have").text);
    else if (k->has_loss)
        console_error(c, "a volume or a data directory of the cluster cannot be read: see `dfs status`");
    catalog_report_collections(k, c);
    if (k->starting)
        console_error(c, "servers are still starting: volumes may be missing from the backup");
    if (k->has_shards)
        console_error(c, "volumes that SeaweedFS has erasure-coded are not backed up: run `dfs ec adopt` first");
    for (size_t i = 0; i < k->count; i++)
        c->total_bytes += due_bytes(b, &k->volumes[i]);
    for (size_t i = 0; i < k->count; i++)
        back_up_volume(b, &k->volumes[i]);
    for (size_t i = 0; i < b->backup_dir.count; i++)
        if (find(&b->backup_dir.volumes[i], k->volumes, k->count) == NULL)
            judge_unlisted(b, &b->backup_dir.volumes[i]);
    if (b->has_journals)
        save_journals(b);
    prune_all(b);
    if (c->status == 0) {
        b->backup_dir.info.complete_s = began_s;
        b->backup_dir.info.outdated_volumes[0] = '\0';
    }
    b->backup_dir.info.failed_run = c->status != 0;
    fingerprints_take(&b->backup_dir);
    write_info(b);
    console_say(c, "The backup is %s: %s up to date, with %s. This run fetched %" PRIu64 " bytes.",
                c->status == 0 ? "complete" : "NOT complete", phrase_count(b->volumes, "volume is", "volumes are").text,
                phrase_bytes(b->bytes).text, b->fetched_bytes);
    if (b->options->json)
        outcome_print_backup(&(struct backup_outcome){.time_s = began_s,
                                                      .volumes = b->volumes,
                                                      .bytes = b->bytes,
                                                      .fetched_bytes = b->fetched_bytes,
                                                      .is_complete = c->status == 0});
}

static int open_catalog(struct backup *b)
{
    int rc = catalog_open(&b->catalog, b->options->masters);
    const char *why = b->catalog.why;

    if (rc != 0)
        return console_error(&b->console, "cannot query the masters: %s", why[0] != '\0' ? why : dfs_err_text(rc));
    return b->catalog.servers == 0 ? console_error(&b->console, "no volume server is up") : 0;
}

/* A pin may cause a checkpoint, and with it new volumes and ids, so the catalog is read again afterwards. */
static int pin_journals(struct backup *b)
{
    const struct backup_dir *s = &b->backup_dir;

    b->has_journals = b->hooks->begin(b->hooks->arg, &b->console, s->dir, s->info.restored_id, b->catalog.has_journals);
    if (!b->has_journals)
        return 0;
    catalog_close(&b->catalog);
    return open_catalog(b) != 0 ? 1 : claim_backup_dir(b);
}

int backup_main(const struct file_tool_options *o, const struct backup_hooks *hooks, int argc, char **argv)
{
    struct backup b = {.options = o, .hooks = hooks, .backup_dir.lock_fd = -1};
    uint64_t began_s = clock_wall_s();

    if (argc != 1)
        return console_usage("backup", "specify one directory for the backup");
    if (console_start(&b.console, "backup") != 0)
        return 1;
    if (open_catalog(&b) == 0 && backup_dir_open(&b.backup_dir, argv[0], true, &b.console) == 0 && claim_backup_dir(&b) == 0 &&
        pin_journals(&b) == 0) {
        b.console.status |= hooks->save_policies(o->masters, b.backup_dir.dir, b.catalog.has_policies);
        back_up_all(&b, began_s);
    }
    hooks->close(hooks->arg);
    backup_dir_close(&b.backup_dir);
    catalog_close(&b.catalog);
    free(b.outdated);
    return b.console.status;
}
