/* While space is short, says how much can be freed, by which command, and what keeps more from being freed. */
#include "master/health/cluster_findings.h"

#include "master/coding/coding.h"
#include "master/health/s3_health.h"
#include "master/vacuum/vacuum.h"
#include "net/cluster/vacuum_backoff.h"
#include "net/health/advice.h"

static uint64_t dead_block_bytes(const struct journal_usage *disks)
{
    return disks->stored_bytes - min_u64(disks->stored_bytes, disks->live_bytes);
}

static bool vacuum_is_off(const struct monitor *monitor)
{
    return monitor->vacuums->is_disabled || monitor->self->options.vacuum_interval_s == 0;
}

static void report_freeable(const struct cluster_check *check)
{
    const struct capacity *c = &check->out->capacity;
    const struct coding_stats *coding = coding_stats(check->monitor->coding);
    const char *master = check->monitor->self->address;
    uint64_t s3_trash_bytes = check->out->s3.totals.trash_bytes, dead_bytes = dead_block_bytes(&check->out->vdisks.total);
    struct finding f = finding_of(FINDING_SPACE, SEVERITY_FINE, "");

    if (s3_trash_bytes > 0 || check->out->fs.trash_bytes > 0 || c->trash_bytes > 0)
        finding_say(f.advice, "Add a disk or a server if you still need what `dfs undo` can restore.");
    if (s3_trash_bytes > 0) {
        finding_say(f.what, "Purging the trash of S3 can free %s for each replica.", phrase_bytes(s3_trash_bytes).text);
        finding_say(f.advice, "To delete a bucket's trash permanently, run `dfs purge s3://BUCKET`.");
    }
    if (check->out->fs.trash_bytes > 0) {
        finding_say(f.what, "Purging the trash of file systems can free %s for each replica.",
                    phrase_bytes(check->out->fs.trash_bytes).text);
        finding_say(f.advice, "To delete a file system's trash permanently, run `dfs purge fs://NAME`.");
    }
    if (c->garbage_bytes >= CAPACITY_GARBAGE_MIN_BYTES) {
        finding_say(f.what, "A vacuum can free the %s that deleted blobs take.", phrase_bytes(c->garbage_bytes).text);
        finding_say(f.advice, "To vacuum now: %s", advice_command("dfs vacuum -garbageThreshold 0.01 -master %s", master).text);
    }
    if (coding != NULL && coding->all.garbage_bytes > 0) {
        finding_say(f.what, "Deleted blobs take about %s in the shards of coded volumes.",
                    phrase_bytes(coding->all.garbage_bytes).text);
        finding_say(f.advice, "To encode a volume again without them, run `dfs ec encode ID`.");
    }
    if (c->trash_bytes > 0) {
        finding_say(f.what, "The trash of the volume servers takes %s.", phrase_bytes(c->trash_bytes).text);
        finding_say(f.doing, "That trash is emptied when its space is needed.");
        finding_say(f.advice, "To erase all deleted blobs now, after which `dfs undo` cannot restore them: %s",
                    advice_command("dfs purge -all -master %s", master).text);
    }
    if (dead_bytes > 0) {
        finding_say(f.what, "Overwritten and trimmed blocks of virtual disks take up to %s for each replica.",
                    phrase_bytes(dead_bytes).text);
        finding_say(f.doing, "A gateway frees the dead blocks of the disks that it holds.");
        if (check->out->vdisks.total.pins > 0)
            finding_say(f.doing, "Those of a disk with snapshots or backups are freed only when these are removed or replaced.");
    }
    if (f.what[0] == '\0')
        finding_say(f.what, "There is no trash and little or no garbage, so only deleting live data or other files frees space.");
    findings_add(check->out, &f);
}

static void say_pinned_bytes(struct finding *f, uint64_t bytes)
{
    if (bytes > 0)
        finding_say(f->what, "That is at least %s for each replica.", phrase_bytes(bytes).text);
}

static void say_s3_retention(const struct cluster_check *check, struct finding *f)
{
    const struct s3_summary *s3 = &check->out->s3;

    if (s3->totals.old_bytes > 0) {
        finding_say(f->what, "Noncurrent versions of S3 objects take %s for each replica.",
                    phrase_bytes(s3->totals.old_bytes).text);
        finding_say(f->advice, "Delete old versions, or expire them with a lifecycle rule.");
    }
    if (s3->totals.lock_bytes > 0)
        finding_say(f->what, "Buckets with object lock hold %s, and locked objects cannot be deleted.",
                    phrase_bytes(s3->totals.lock_bytes).text);
    s3_say_uploads(check, f);
    if (s3->pinned > 0) {
        finding_say(f->what, "A backup or a check has pinned %s, where purged objects keep their space.",
                    phrase_count(s3->pinned, "S3 partition", "S3 partitions").text);
        say_pinned_bytes(f, s3->pinned_bytes);
        finding_say(f->advice, "The next backup releases that space. To list the pins of backups: %s",
                    advice_command("dfs journal unpin -master %s", check->monitor->self->address).text);
    }
}

static void say_stopped_vacuums(const struct cluster_check *check, struct finding *f)
{
    const struct data_node *example = NULL;
    uint32_t count = 0;

    if (vacuum_is_off(check->monitor)) {
        finding_say(f->what, "Automatic vacuum is switched off, so deleted blobs keep their space.");
        finding_say(f->advice, check->monitor->vacuums->is_disabled
                                   ? "Switch it on with `volume.vacuum.enable` in `weed shell`."
                                   : "Set -vacuumIntervalSeconds on the masters, and send them SIGHUP.");
    }
    if (check->monitor->self->options.garbage_threshold > VACUUM_LOWERED_THRESHOLD_MAX)
        finding_say(f->what, "With -garbageThreshold=%g, deleted blobs keep their space until they are that part of a volume.",
                    check->monitor->self->options.garbage_threshold);
    TOPOLOGY_FOREACH_NODE (n, check->monitor->topology)
        if (n->up && n->maintenance && count++ == 0)
            example = n;
    if (example == NULL)
        return;
    finding_say(f->what, "%s in maintenance mode, in which nothing is vacuumed, for example %s.",
                phrase_count(count, "volume server is", "volume servers are").text, example->url);
    finding_say(f->advice, "End the maintenance mode.");
}

static void report_retained(const struct cluster_check *check)
{
    const struct journal_usage *disks = &check->out->vdisks.total;
    struct finding f = finding_of(FINDING_SPACE, SEVERITY_FINE, "");

    say_stopped_vacuums(check, &f);
    say_s3_retention(check, &f);
    if (check->out->fs.pinned > 0) {
        finding_say(f.what, "Snapshots or backups keep the purged files and the overwritten bytes of %s.",
                    phrase_count(check->out->fs.pinned, "file system", "file systems").text);
        say_pinned_bytes(&f, check->out->fs.pinned_bytes);
        finding_say(f.advice, "Remove the snapshots that you no longer need with `dfs fs rm NAME@SNAP`.");
    }
    if (disks->pins > 0) {
        finding_say(f.what, "%s of virtual disks %s %s for each replica, which counts as live data.",
                    phrase_count(disks->pins, "snapshot, clone or backup pin", "snapshots, clones or backup pins").text,
                    disks->pins == 1 ? "keeps" : "keep", phrase_bytes(disks->pinned_bytes).text);
        finding_say(f.advice,
                    "Remove the snapshots that you no longer need with `dfs nbd rm`, and what `dfs undo` could restore with "
                    "`dfs purge nbd://NAME`. To list the disks: %s",
                    advice_command("dfs nbd ls -master %s", check->monitor->self->address).text);
    }
    if (f.what[0] != '\0')
        findings_add(check->out, &f);
}

void check_reclaimable(const struct cluster_check *check)
{
    if (check->out->of_kind[FINDING_DISK_FULL] + check->out->of_kind[FINDING_SPACE] == 0)
        return;
    report_freeable(check);
    report_retained(check);
}
