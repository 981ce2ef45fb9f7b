/* Classifies each volume by its most serious problem, and reports corrupt records and lost data files. */
#include "volume/health/volume_findings.h"

#include <inttypes.h>
#include <stdlib.h>

#include "net/health/advice.h"
#include "net/sys/clock.h"
#include "volume/engine/core/open_files.h"
#include "volume/engine/store_loss.h"
#include "volume/health/sources.h"
#include "volume/maintenance/scrub.h"
#include "volume/sets/sets.h"

/* How long a new volume may wait for its flushes.  It has no files yet, so none is at risk. */
#define CREATION_MS  5000u
#define LOSSES_NAMED 64u

enum problem {
    LOST,
    BROKEN,
    PROTECTED,
    READS_FAIL,
    DAMAGED,
    TIME_AHEAD,
    LOADING,
    BACKFILLING,
    LACKS_WRITES,
    OUTSIDE,
    LOST_WRITES,
    MARKED,
    PROBLEMS,
};

static const struct {
    enum finding_kind kind;
    enum severity severity;
    const char *state, *doing, *advice;
} problems[PROBLEMS] = {
    [LOST] = {FINDING_BROKEN, SEVERITY_UNREADABLE, "unreadable, with no other current replica", "The files are left as they are.",
              "Check the disk (dmesg). Restore the files, from a backup if necessary, and restart the server."},
    [BROKEN] = {FINDING_BROKEN, SEVERITY_AT_RISK, "unreadable there", "Reads go to other replicas, if there are any.",
                "Check the disk (dmesg, smartctl)."},
    [PROTECTED] = {FINDING_READ_ONLY, SEVERITY_AT_RISK, "read-only", "Reads still work; writes and deletes are rejected.",
                   "Make the files writable (chmod u+w), or mount the disk writable and restart the server."},
    [READS_FAIL] = {FINDING_READ_ONLY, SEVERITY_AT_RISK, "read-only after read errors",
                    "Reads go to other replicas, if there are any.",
                    "Check the disk (dmesg, smartctl). When it is healthy, run"},
    [DAMAGED] = {FINDING_READ_ONLY, SEVERITY_AT_RISK, "read-only after a fault",
                 "Reads still work; writes and deletes are rejected.",
                 "Check the disk (dmesg, smartctl), then restart the server without a reboot."},
    [TIME_AHEAD] =
        {FINDING_READ_ONLY, SEVERITY_AT_RISK, "read-only",
         "Reads still work. Unless a peer replica has correct timestamps, writes and deletes are rejected and no replica is "
         "created.",
         "Correct this server's clock if it is wrong, and restart it. If all replicas stay read-only, stop their servers, remove "
         "the volume's .ckp files, and start them. Then rewrite the blobs that were written while the clock was wrong."},
    [LOADING] = {FINDING_UNKNOWN, SEVERITY_AT_RISK, "still being opened", "Clients are asked to retry.", ""},
    [BACKFILLING] = {FINDING_STALE, SEVERITY_AT_RISK, "not up to date",
                     "The missing data is being backfilled from the other replicas.", ""},
    [LACKS_WRITES] = {FINDING_STALE, SEVERITY_AT_RISK, "not in use, because acknowledged writes are missing from its files",
                      "They are fetched from the other replicas, as soon as those are online.",
                      "Check the disk (dmesg, smartctl)."},
    [LOST_WRITES] = {FINDING_BROKEN, SEVERITY_AT_RISK, "in use, but acknowledged writes were lost, and no other replica had them",
                     "Their blobs are missing, or have their previous contents.",
                     "Check the disk (dmesg, smartctl), and restore what is missing from a backup. Then accept the loss"},
    [OUTSIDE] = {FINDING_STALE, SEVERITY_AT_RISK, "stale, and not in use",
                 "Once a current replica is online, a stale one catches up or is quarantined.", ""},
    [MARKED] = {FINDING_READ_ONLY, SEVERITY_FINE, "marked read-only", "", "To accept writes again"},
};

static bool is_sole(const struct volume_info *v)
{
    return replica_placement_copies(v->placement) == 1 && v->shard_set == 0;
}

/* The last full member of a replica set never steps down, so the set does not show the masters that it is lost.  A volume that
 * cannot be opened does not report its replication. */
static bool is_last(const struct volume_info *v, const struct set_view *set)
{
    bool member = set->generation != 0 && (set->role == SET_IN_SYNC || set->role == SET_UNMANAGED);

    return member ? set->full == 0 : is_sole(v) && set->count == 0;
}

static bool is_last_replica(const struct health_sources *s, const struct volume_info *v)
{
    struct set_view set = {.role = SET_UNMANAGED};

    sets_view(s->sets, v->id, &set);
    return is_last(v, &set);
}

/* PROBLEMS: none. */
static enum problem problem_of(const struct health_sources *s, const struct volume_info *v)
{
    struct set_view set = {.role = SET_UNMANAGED};

    sets_view(s->sets, v->id, &set);
    if ((v->no_write & (VOLUME_BROKEN | VOLUME_OFFLINE)) != 0)
        return is_last(v, &set) ? LOST : BROKEN;
    if ((v->no_write & VOLUME_LOADING) != 0)
        return v->allocated_ms != 0 && clock_mono_ms() < v->allocated_ms + CREATION_MS ? PROBLEMS : LOADING;
    if ((v->no_write & VOLUME_PROTECTED) != 0)
        return PROTECTED;
    if ((v->no_write & VOLUME_READ_FAILED) != 0)
        return READS_FAIL;
    if ((v->no_write & (VOLUME_DAMAGED | VOLUME_FLUSH_FAILED)) != 0)
        return DAMAGED;
    if ((v->no_write & VOLUME_TIME_AHEAD) != 0)
        return TIME_AHEAD;
    if (set.lacks_writes && set.role != SET_BACKFILLING)
        return LACKS_WRITES;
    if (set.role == SET_BACKFILLING || set.role == SET_OUTSIDE)
        return set.role == SET_BACKFILLING ? BACKFILLING : OUTSIDE;
    if (store_loss(s->store, v->id) == LOSS_FINAL)
        return LOST_WRITES;
    return (v->no_write & (VOLUME_MARKED | VOLUME_MARKED_PUTS)) != 0 ? MARKED : PROBLEMS;
}

struct volume_verdict volume_verdict_of(const struct health_sources *s, const struct volume_info *v)
{
    enum problem t = problem_of(s, v);
    struct volume_verdict verdict = {SEVERITY_FINE, v->no_write == 0 ? "writable" : "read-only"};

    if (t != PROBLEMS)
        verdict = (struct volume_verdict){problems[t].severity, problems[t].state};
    if ((t < LOADING || t == PROBLEMS) && v->no_write != 0 && v->reason[0] != '\0')
        verdict.state = v->reason;
    if (verdict.severity == SEVERITY_FINE && (v->no_write & (VOLUME_DISK_STALLED | VOLUME_DISK_FAILED)) != 0)
        verdict.severity = SEVERITY_AT_RISK;
    if (verdict.severity != SEVERITY_FINE)
        return verdict;
    struct scrub_faults faults = scrub_faults_of(s->scrub, v);

    if (faults.count + faults.covered_count > 0)
        verdict = (struct volume_verdict){faults.count > 0 ? SEVERITY_UNREADABLE : SEVERITY_AT_RISK, "corrupt records"};
    return verdict;
}

static void advise_higher_limit(const struct health_sources *s, struct finding *f)
{
    finding_say(f->advice,
                "Raise the server's hard limit on open files to %" PRIu64 " (LimitNOFILE, ulimit -n), and restart it.",
                open_files_of(s->store).advised);
}

static void advise_accepting_loss(const struct health_sources *s, const struct volume_info *v, struct finding *f)
{
    struct location_info dir;

    store_location_info(s->store, v->location_index, &dir);
    finding_say(f->advice, "%s: %s", problems[LOST_WRITES].advice,
                advice_command("dfs disk clear %s %s", s->node->self_url, dir.dir).text);
}

static void check_open_files(const struct health_sources *s, struct findings *out)
{
    struct open_files files = open_files_of(s->store);
    struct finding f = finding_of(FINDING_OTHER, files.is_critical ? SEVERITY_AT_RISK : SEVERITY_FINE, s->node->self_url);

    if (!files.is_tight)
        return;
    if (files.volumes_max == UINT32_MAX)
        finding_say(f.what, "%s has %" PRIu64 " volumes, and its limit of %" PRIu64 " open files makes some of them slower.",
                    s->node->self_url, files.volumes, files.limit);
    else
        finding_say(f.what, "%s has %" PRIu64 " volumes, and its limit of %" PRIu64 " open files allows no more than %" PRIu64 ".",
                    s->node->self_url, files.volumes, files.limit, files.volumes_max);
    if (files.is_critical)
        finding_say(f.what, "Too few descriptors are left for its clients.");
    advise_higher_limit(s, &f);
    findings_add(out, &f);
}

/* The operator must restore each of these volumes, so the finding names them. */
static void note_lost_writes(const struct volume_info *v, uint32_t earlier, struct text_buffer *ids)
{
    if (earlier < LOSSES_NAMED)
        text_printf(ids, "%s%" PRIu32, earlier > 0 ? ", " : "", v->id);
}

/* `ids` lists volumes with that problem, or is NULL. */
static void report_problem(const struct health_sources *s, enum problem t, const struct volume_info *first, uint32_t count,
                           const struct text_buffer *ids, struct findings *out)
{
    const char *server = s->node->self_url;
    struct finding f = finding_of(problems[t].kind, problems[t].severity, server);

    if (count == 1)
        finding_say(f.what, "Volume %u on %s is %s.", first->id, server, problems[t].state);
    else
        finding_say(f.what, "Volume %u and %u more on %s are %s.", first->id, count - 1, server, problems[t].state);
    if (count > 1 && ids != NULL && !ids->failed)
        finding_say(f.what, "The volumes %s %.*s.", count > LOSSES_NAMED ? "include" : "are", (int)ids->len, ids->data);
    if (t < LOADING && first->reason[0] != '\0')
        finding_say(f.what, "The cause: %s.", first->reason);
    finding_say(f.doing, "%s", problems[t].doing);
    if (t == READS_FAIL || t == MARKED)
        finding_say(f.advice, "%s: %s", problems[t].advice,
                    advice_command("dfs volume unseal %u -master %s", first->id, s->node->o.masters).text);
    else if (t == LOST_WRITES)
        advise_accepting_loss(s, first, &f);
    else if ((t == LOST || t == BROKEN) && open_files_kept_closed(s->store, first->id))
        advise_higher_limit(s, &f);
    else
        finding_say(f.advice, "%s", problems[t].advice);
    findings_add(out, &f);
}

/* One file of a gateway may hold thousands of names or blocks, of which most are still readable. */
static const char *remedy_for_corruption(const struct health_sources *s, uint32_t volume_id)
{
    struct volume_info v;

    if (store_volume_info(s->store, volume_id, &v) && v.role != COLLECTION_USER)
        return "restore the affected objects, files or virtual disk from a backup; do not delete blobs of this volume by id";
    return "rewrite or delete each affected blob; \"Scrub\" in the server's /status lists the keys";
}

static void report_covered_records(const struct health_sources *s, const struct scrub_faults *faults, struct findings *out)
{
    struct finding f = finding_of(FINDING_CORRUPT, SEVERITY_AT_RISK, s->node->self_url);

    finding_say(f.what, "%s corrupt on %s, for example in volume %u.",
                phrase_count(faults->covered_count, "record is", "records are").text, s->node->self_url, faults->covered_volume_id);
    finding_say(f.doing, "Reads go to the other replicas, and this one is being repaired or rebuilt from them.");
    finding_say(f.advice, "Check the disk (dmesg, smartctl). If this lasts, the server's log says why the repair fails.");
    findings_add(out, &f);
}

static void check_records(const struct health_sources *s, struct findings *out)
{
    struct scrub_faults faults = scrub_faults(s->scrub);
    struct finding f = finding_of(FINDING_CORRUPT, faults.key != 0 ? SEVERITY_UNREADABLE : SEVERITY_AT_RISK, s->node->self_url);

    if (faults.count == 0 && faults.covered_count > 0)
        report_covered_records(s, &faults, out);
    if (faults.count == 0)
        return;
    finding_say(f.what, "%s corrupt on %s, and no intact replica has been found.",
                phrase_count(faults.count, "record is", "records are").text, s->node->self_url);
    if (faults.key != 0)
        finding_say(f.what, "The blob whose id begins with %u,%02" PRIx64 " cannot be read there.", faults.volume_id, faults.key);
    finding_say(f.doing, "Other replicas, if there are any, are asked again every few minutes.");
    finding_say(f.advice, "If a server with another replica is down, start it. If there is none, %s. Then run: %s",
                remedy_for_corruption(s, faults.volume_id),
                advice_command("dfs cluster scrub %s %u", s->node->self_url, faults.volume_id).text);
    findings_add(out, &f);
}

static void check_scrub(const struct health_sources *s, struct findings *out)
{
    const uint64_t day_ms = 86400000;
    struct scrub_delay delay = scrub_delay(s->scrub);
    bool is_risk = delay.longest_ms >= max_u64(delay.period_ms, day_ms);
    struct finding f = finding_of(FINDING_SCRUB_LATE, is_risk ? SEVERITY_AT_RISK : SEVERITY_FINE, s->node->self_url);

    if (delay.volumes == 0)
        return;
    finding_say(f.what, "The scrub on %s is %s behind its period: %s not verified in time.", s->node->self_url,
                phrase_span(delay.longest_ms / 1000).text, phrase_count(delay.volumes, "volume was", "volumes were").text);
    finding_say(f.advice, "Raise or remove -backgroundMBps, lower the load on its disks, or raise -scrubDays.");
    findings_add(out, &f);
}

/* The masters report this for a volume that has a replica set. */
static bool has_lost_its_dat(const struct health_sources *s, const struct taken_id *t)
{
    struct set_view set = {.role = SET_UNMANAGED};
    struct volume_info served;

    if (!t->bare_index)
        return false;
    sets_view(s->sets, t->id, &set);
    return set.generation == 0 && !store_volume_info(s->store, t->id, &served);
}

static void check_leftovers(const struct health_sources *s, struct findings *out)
{
    struct finding f = finding_of(FINDING_BROKEN, SEVERITY_AT_RISK, s->node->self_url);
    struct taken_id *taken;
    uint32_t count, lost = 0;

    if (store_taken_ids(s->store, &taken, &count) != 0)
        return;
    for (const struct taken_id *t = taken; t < taken + count; t++)
        if (has_lost_its_dat(s, t) && lost++ == 0)
            finding_say(f.what, "The .dat file of volume %u is missing from %s, and only its index is left.", t->id,
                        s->node->self_url);
    free(taken);
    if (lost > 1)
        finding_say(f.what, "The same applies to %u more.", lost - 1);
    finding_say(f.advice, "Restore it, from a backup if necessary, or remove the volume's other files. Then restart the server.");
    if (lost > 0)
        findings_add(out, &f);
}

static void check_legacy_shards(const struct health_sources *s, struct findings *out)
{
    struct finding f = finding_of(FINDING_CONVERSION, SEVERITY_FINE, s->node->self_url);
    struct taken_id *taken;
    uint32_t count, first = 0;

    if (store_taken_ids(s->store, &taken, &count) != 0)
        return;
    while (first < count && !store_has_shards(s->store, taken[first].id))
        first++;
    if (first < count) {
        finding_say(f.what, "%s has shards that SeaweedFS has made, such as those of volume %u. They are not scrubbed or rebuilt.",
                    s->node->self_url, taken[first].id);
        finding_say(f.advice, "When all servers run dfs, take over each collection with `dfs ec adopt`.");
        findings_add(out, &f);
    }
    free(taken);
}

static void note_dirs(const struct health_sources *s, struct dir_health *dirs)
{
    for (uint32_t i = 0; i < store_location_count(s->store); i++) {
        struct location_info dir;

        store_location_info(s->store, i, &dir);
        if (dirs[i].uuid != dir.uuid)
            dirs[i] = (struct dir_health){.uuid = dir.uuid};
        dirs[i].gone = dir.offline;
        dirs[i].disk = dir.disk;
        dirs[i].volumes = dirs[i].sole_volumes = 0;
        dirs[i].stored_bytes = dirs[i].garbage_bytes = 0;
    }
}

int volumes_check(const struct health_sources *s, struct dir_health *dirs, struct volume_totals *totals, struct findings *out)
{
    const struct volume_info *first[PROBLEMS + 1] = {NULL};
    uint32_t with[PROBLEMS + 1] = {0}, count;
    struct text_buffer lost_ids = {0};
    struct volume_info *all;
    int rc = store_snapshot(s->store, &all, &count);

    if (rc != 0)
        return rc;
    note_dirs(s, dirs);
    *totals = (struct volume_totals){.volumes = count};
    for (const struct volume_info *v = all; v < all + count; v++) {
        struct dir_health *dir = &dirs[v->location_index];
        bool bad_disk = dir->disk.state != DISK_HEALTHY;
        enum problem t = dir->gone ? PROBLEMS : problem_of(s, v);

        if (bad_disk && t == OUTSIDE) /* the finding about the disk says so */
            t = PROBLEMS;
        uint64_t files = v->role == COLLECTION_USER ? v->live_count : 0;
        uint64_t stored_bytes = v->dat_bytes - min_u64(v->dat_bytes, v->freed_bytes);

        totals->files += files;
        totals->sole_files += is_sole(v) ? files : 0;
        totals->has_gateway_data |= v->live_count > files;
        dir->stored_bytes += stored_bytes;
        if (v->shard_set == 0) /* the garbage of a coded volume is in its shards */
            dir->garbage_bytes += min_u64(stored_bytes, v->deleted_bytes - min_u64(v->deleted_bytes, v->freed_bytes));
        totals->unreadable += dir->gone || t == LOST || t == BROKEN;
        dir->volumes++;
        dir->sole_volumes += (dir->gone || bad_disk) && is_last_replica(s, v);
        if (t == LOST_WRITES)
            note_lost_writes(v, with[t], &lost_ids);
        if (with[t]++ == 0 || v->id < first[t]->id)
            first[t] = v;
    }
    for (enum problem t = 0; t < PROBLEMS; t++)
        if (first[t] != NULL)
            report_problem(s, t, first[t], with[t], t == LOST_WRITES ? &lost_ids : NULL, out);
    text_release(&lost_ids);
    free(all);
    check_open_files(s, out);
    check_leftovers(s, out);
    check_legacy_shards(s, out);
    check_records(s, out);
    check_scrub(s, out);
    return 0;
}
