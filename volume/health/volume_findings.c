#include "volume/health/volume_findings.h"

#include <inttypes.h>
#include <stdlib.h>

#include "net/health/advice.h"
#include "net/sys/clock.h"
#include "volume/health/sources.h"
#include "volume/maintenance/scrub.h"
#include "volume/sets/sets.h"

/* For so long a new volume may wait for its flushes.  It has no file yet, so none is at risk. */
#define MAKING_MS 5000u

enum trouble { LOST, BROKEN, PROTECTED, READS_FAIL, DAMAGED, TIME_AHEAD, LOADING, FILLING, OUTSIDE, MARKED, TROUBLES };

static const struct {
    enum finding_kind kind;
    enum severity severity;
    const char *state, *doing, *advice;
} troubles[TROUBLES] = {
    [LOST] = {FINDING_BROKEN, SEVERITY_UNREADABLE, "unreadable, with no other current copy", "The files are left as they are.",
              "Look at the disk (dmesg). Put the files back, from a backup if need be, and restart the server."},
    [BROKEN] = {FINDING_BROKEN, SEVERITY_AT_RISK, "unreadable there", "Reads go to other copies, if any.",
                "Look at the disk (dmesg, smartctl)."},
    [PROTECTED] = {FINDING_READ_ONLY, SEVERITY_AT_RISK, "read-only", "Reads go on; writes and deletes are refused.",
                   "Give the files their write permission (chmod u+w), or mount the disk writable and restart the server."},
    [READS_FAIL] = {FINDING_READ_ONLY, SEVERITY_AT_RISK, "read-only after read errors", "Reads go to other copies, if any.",
                    "Look at the disk (dmesg, smartctl). When it is well: volume.mark -writable in weed shell."},
    [DAMAGED] = {FINDING_READ_ONLY, SEVERITY_AT_RISK, "read-only after a fault", "Reads go on; writes and deletes are refused.",
                 "Look at the disk (dmesg, smartctl), then restart the server without a reboot."},
    [TIME_AHEAD] = {FINDING_READ_ONLY, SEVERITY_AT_RISK, "read-only",
                    "Reads go on. Unless a sister has the right times, writes and deletes are refused, and no copy is made.",
                    "Set this server's clock if it is wrong, and restart it. If all copies stay so: stop their servers, remove "
                    "the volume's .ckp files, and start them. Then write the files from the days of the wrong clock anew."},
    [LOADING] = {FINDING_UNKNOWN, SEVERITY_AT_RISK, "still being opened", "Clients are told to try again.", ""},
    [FILLING] = {FINDING_STALE, SEVERITY_AT_RISK, "not up to date", "What is missing is being fetched from the other copies.", ""},
    [OUTSIDE] = {FINDING_STALE, SEVERITY_AT_RISK, "out of date, and not in use",
                 "Once a current copy is up, an old one catches up or is set aside.", ""},
    [MARKED] = {FINDING_READ_ONLY, SEVERITY_FINE, "marked read-only", "", "To end that: volume.mark -writable in weed shell."},
};

static bool is_sole(const struct volume_info *v)
{
    return replica_placement_copies(v->placement) == 1;
}

/* The last full member of a set never resigns, so the masters do not learn from the set that it is lost.  A volume that cannot be
 * opened does not tell its replication. */
static bool is_last(const struct volume_info *v, const struct set_view *set)
{
    bool member = set->generation != 0 && (set->role == SET_FULL || set->role == SET_LEGACY);

    return member ? set->full == 0 : is_sole(v) && set->count == 0;
}

static bool is_last_replica(const struct health_sources *s, const struct volume_info *v)
{
    struct set_view set = {.role = SET_LEGACY};

    sets_view(s->sets, v->id, &set);
    return is_last(v, &set);
}

/* TROUBLES: none. */
static enum trouble trouble_of(const struct health_sources *s, const struct volume_info *v)
{
    struct set_view set = {.role = SET_LEGACY};

    sets_view(s->sets, v->id, &set);
    if ((v->no_write & (VOLUME_BROKEN | VOLUME_OFFLINE)) != 0)
        return is_last(v, &set) ? LOST : BROKEN;
    if ((v->no_write & VOLUME_LOADING) != 0)
        return v->allocated_ms != 0 && clock_mono_ms() < v->allocated_ms + MAKING_MS ? TROUBLES : LOADING;
    if ((v->no_write & VOLUME_PROTECTED) != 0)
        return PROTECTED;
    if ((v->no_write & VOLUME_READ_FAILED) != 0)
        return READS_FAIL;
    if ((v->no_write & (VOLUME_DAMAGED | VOLUME_FLUSH_FAILED)) != 0)
        return DAMAGED;
    if ((v->no_write & VOLUME_TIME_AHEAD) != 0)
        return TIME_AHEAD;
    if (set.role == SET_BACKFILLING || set.role == SET_OUTSIDE)
        return set.role == SET_BACKFILLING ? FILLING : OUTSIDE;
    return (v->no_write & (VOLUME_MARKED | VOLUME_MARKED_PUTS)) != 0 ? MARKED : TROUBLES;
}

struct volume_verdict volume_verdict_of(const struct health_sources *s, const struct volume_info *v)
{
    enum trouble t = trouble_of(s, v);
    struct volume_verdict verdict = {SEVERITY_FINE, v->no_write == 0 ? "writable" : "read-only"};

    if (t != TROUBLES)
        verdict = (struct volume_verdict){troubles[t].severity, troubles[t].state};
    if ((t < LOADING || t == TROUBLES) && v->no_write != 0 && v->reason[0] != '\0')
        verdict.state = v->reason;
    if (verdict.severity == SEVERITY_FINE && (v->no_write & (VOLUME_DISK_STALLED | VOLUME_DISK_FAILED)) != 0)
        verdict.severity = SEVERITY_AT_RISK;
    if (verdict.severity == SEVERITY_FINE && scrub_has_faults(s->scrub, v))
        verdict = (struct volume_verdict){SEVERITY_UNREADABLE, "corrupt records"};
    return verdict;
}

static void tell_trouble(const char *server, enum trouble t, const struct volume_info *first, uint32_t count, struct findings *out)
{
    struct finding f = finding_of(troubles[t].kind, troubles[t].severity, server);

    if (count == 1)
        finding_say(f.what, "Volume %u on %s is %s.", first->id, server, troubles[t].state);
    else
        finding_say(f.what, "Volume %u and %u more on %s are %s.", first->id, count - 1, server, troubles[t].state);
    if (t < LOADING && first->reason[0] != '\0')
        finding_say(f.what, "The cause: %s.", first->reason);
    finding_say(f.doing, "%s", troubles[t].doing);
    finding_say(f.advice, "%s", troubles[t].advice);
    findings_add(out, &f);
}

static void examine_records(const struct health_sources *s, struct findings *out)
{
    struct scrub_faults faults = scrub_faults(s->scrub);
    struct finding f = finding_of(FINDING_CORRUPT, faults.key != 0 ? SEVERITY_UNREADABLE : SEVERITY_AT_RISK, s->node->self_url);

    if (faults.count == 0)
        return;
    finding_say(f.what, "%s corrupt on %s, and no sound copy has been found.",
                phrase_count(faults.count, "record is", "records are").text, s->node->self_url);
    if (faults.key != 0)
        finding_say(f.what, "The file whose id begins with %u,%02" PRIx64 " cannot be read there.", faults.volume_id, faults.key);
    finding_say(f.doing, "Other copies, if there are any, are asked again every few minutes.");
    finding_say(f.advice,
                "If a server with another copy is down, start it. If there is none, write such a file anew or delete it; "
                "\"Scrub\" in the server's /status has the keys. Then: %s",
                advice_command("dfs cluster scrub %s %u", s->node->self_url, faults.volume_id).text);
    findings_add(out, &f);
}

/* Of a volume that has a set the masters tell. */
static bool has_lost_its_dat(const struct health_sources *s, const struct taken_id *t)
{
    struct set_view set = {.role = SET_LEGACY};
    struct volume_info served;

    if (!t->bare_index)
        return false;
    sets_view(s->sets, t->id, &set);
    return set.generation == 0 && !store_volume_info(s->store, t->id, &served);
}

static void examine_leftovers(const struct health_sources *s, struct findings *out)
{
    struct finding f = finding_of(FINDING_BROKEN, SEVERITY_AT_RISK, s->node->self_url);
    struct taken_id *taken;
    uint32_t count, lost = 0;

    if (store_taken_ids(s->store, &taken, &count) != 0)
        return;
    for (const struct taken_id *t = taken; t < taken + count; t++)
        if (has_lost_its_dat(s, t) && lost++ == 0)
            finding_say(f.what, "The .dat of volume %u is gone from %s, and only its index is left.", t->id, s->node->self_url);
    free(taken);
    if (lost > 1)
        finding_say(f.what, "So it is with %u more.", lost - 1);
    finding_say(f.advice, "Put it back, from a backup if need be, or remove the volume's other files. Then restart the server.");
    if (lost > 0)
        findings_add(out, &f);
}

static void note_dirs(const struct health_sources *s, struct dir_health *dirs)
{
    for (uint32_t i = 0; i < store_location_count(s->store); i++) {
        struct location_info location;

        store_location_info(s->store, i, &location);
        dirs[i].gone = location.offline;
        dirs[i].disk = location.disk;
        dirs[i].volumes = dirs[i].sole_volumes = 0;
    }
}

int volumes_check(const struct health_sources *s, struct dir_health *dirs, struct volume_totals *totals, struct findings *out)
{
    const struct volume_info *first[TROUBLES + 1] = {NULL};
    uint32_t with[TROUBLES + 1] = {0}, count;
    struct volume_info *all;
    int rc = store_snapshot(s->store, &all, &count);

    if (rc != 0)
        return rc;
    note_dirs(s, dirs);
    *totals = (struct volume_totals){.volumes = count};
    for (const struct volume_info *v = all; v < all + count; v++) {
        struct dir_health *dir = &dirs[v->location_index];
        bool bad_disk = dir->disk.state != DISK_HEALTHY;
        enum trouble t = dir->gone ? TROUBLES : trouble_of(s, v);

        if (bad_disk && t == OUTSIDE) /* the finding about the disk says so */
            t = TROUBLES;
        totals->files += v->live_count;
        totals->sole_files += is_sole(v) ? v->live_count : 0;
        totals->unreadable += dir->gone || t == LOST || t == BROKEN;
        dir->volumes++;
        dir->sole_volumes += (dir->gone || bad_disk) && is_last_replica(s, v);
        if (with[t]++ == 0 || v->id < first[t]->id)
            first[t] = v;
    }
    for (enum trouble t = 0; t < TROUBLES; t++)
        if (first[t] != NULL)
            tell_trouble(s->node->self_url, t, first[t], with[t], out);
    free(all);
    examine_leftovers(s, out);
    examine_records(s, out);
    return 0;
}
