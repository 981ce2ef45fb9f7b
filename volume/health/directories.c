/* Checks the disk, space and latency of one data directory. */
#include "volume/health/directories.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "needle/crc.h"
#include "net/health/advice.h"
#include "net/keyring.h"
#include "net/sys/clock.h"
#include "net/sys/disk_monitor.h"
#include "net/sys/system_clock.h"
#include "volume/disks/discovery.h"
#include "volume/disks/disks.h"
#include "volume/engine/location_journal_dir.h"
#include "volume/engine/store_health.h"
#include "volume/engine/store_space.h"
#include "volume/engine/store_tenants.h"
#include "volume/health/sources.h"
#include "volume/maintenance/auto_vacuum.h"

#define SPACE_WARNING_DAYS 14
#define STALLED_S          5u
#define LOG_EVERY_MS       60000u
#define ROLLBACK_SHOWN_MS  86400000u
#define WITHOUT_JOURNAL_DIR                                                                                                        \
    "Writes continue on the other SSDs, or more slowly in the data directories. But a disk, bucket or file system cannot be "      \
    "opened while no SSD with its latest writes is in service."

struct visit {
    struct store *store;
    struct disks *disks;
    struct auto_vacuum *auto_vacuum;
    uint32_t index;
    struct location_info location;
    struct dir_health *health;
    const struct dir_health *all; /* of all directories */
    const char *server, *masters;
    struct findings *out;
};

static void add(const struct visit *v, struct finding *f)
{
    f->dir = v->location.dir;
    f->disk = v->index + 1;
    findings_add(v->out, f);
}

/* For a fault that keeps the master from writing too, if its state is there. */
static void add_outage(const struct visit *v, struct finding *f)
{
    if (disks_has_state(v->disks, v->index))
        f->faults |= FAULT_STATE;
    add(v, f);
}

/* It names `dfs disk replace` only if the server would accept that now. */
static void advise_replacement(const struct visit *v, struct finding *f)
{
    enum replace_obstacle obstacle = disks_replace_obstacle(v->disks, v->index);

    if (v->health->sole_volumes > 0 && obstacle != REPLACE_WORKS && obstacle != REPLACE_ALLOWED) {
        finding_say(f->advice, "Repair it, or copy its files to a new disk. If they are lost, restore a backup (docs/backup.md).");
        if (obstacle == REPLACE_NEEDED_REPLICA)
            finding_say(f->advice, "Without a backup, `dfs disk replace -force` gives them up.");
        return;
    }
    switch (obstacle) {
    case REPLACE_ALLOWED:
        finding_say(f->advice, "If it is lost, replace it: %s",
                    advice_command("dfs disk replace %s %s", v->server, v->location.dir).text);
        break;
    case REPLACE_HAS_STATE:
    case REPLACE_ONLY_DIR:
    case REPLACE_UNKNOWN_MOUNT:
        finding_say(f->advice, "If it is lost, stop the server, swap the disk, create the empty directory, and start the server.");
        if (obstacle == REPLACE_HAS_STATE)
            finding_say(f->advice, "The stop is needed because the disk also has the state of a master or a gateway.");
        if (keyring_is_generated())
            finding_say(f->advice, "If no other disk has its dfs.key, add -join and a token from `dfs token new`, with the role "
                                   "`master` if it runs one.");
        break;
    case REPLACE_NEEDED_REPLICA:
    case REPLACE_NEEDED_SHARD:
        finding_say(f->advice, "Do not replace it until the masters have confirmed that other servers have its data.");
        break;
    case REPLACE_UNSERVED:
        finding_say(f->advice, "Before you replace it, save the volumes that the server does not serve (see /status).");
        break;
    case REPLACE_WORKS:
    case REPLACE_NO_MEMORY:
        break;
    }
}

static void report_awaited(const struct visit *v)
{
    struct finding f = finding_of(FINDING_DIRECTORY_MISSING, SEVERITY_AT_RISK, v->server);

    finding_say(f.what, "The disk of '%s' on %s is being replaced.", v->location.dir_as_given, v->server);
    finding_say(f.doing, v->location.state == DIR_CLOSED ? "The server has released it, and waits for the new disk."
                                                         : "The server is closing its files.");
    finding_say(f.advice, "Mount the new disk, and create the empty directory. To see what the server waits for: %s",
                advice_command("dfs disk replace -dryRun %s %s", v->server, v->location.dir).text);
    add(v, &f);
}

static void report_missing_since_start(const struct visit *v, const char *why)
{
    bool is_journal_dir = disk_type_is_journal(store_disk_type(v->store, v->index));
    struct finding f = finding_of(is_journal_dir ? FINDING_JOURNAL_DIR : FINDING_DIRECTORY_MISSING, SEVERITY_AT_RISK, v->server);

    finding_say(f.what, "The data directory '%s' of %s is missing: %s.", v->location.dir_as_given, v->server, why);
    finding_say(f.doing, "The server has started without it, and uses it as soon as it is back.");
    finding_say(f.advice, "Check the disk (dmesg, findmnt) and mount it again. If it is lost, mount a new disk there and create "
                          "the empty directory, or remove the directory from the options and reload.");
    add(v, &f);
}

static void report_missing(const struct visit *v)
{
    const struct dir_health *h = v->health;
    struct finding f =
        finding_of(FINDING_DIRECTORY_MISSING, h->sole_volumes > 0 ? SEVERITY_UNREADABLE : SEVERITY_AT_RISK, v->server);

    finding_say(f.what, "The data directory '%s' of %s is missing.", v->location.dir_as_given, v->server);
    if (h->sole_volumes > 0)
        finding_say(f.what, "%s no other current replica and cannot be read.",
                    phrase_count(h->sole_volumes, "volume has", "volumes have").text);
    if (h->volumes > h->sole_volumes)
        finding_say(f.doing, "Reads of %s go to other replicas, if there are any.",
                    phrase_count(h->volumes - h->sole_volumes, "volume", "volumes").text);
    finding_say(f.advice, "Check the disk (dmesg, findmnt) and mount it again.");
    advise_replacement(v, &f);
    add_outage(v, &f);
}

static void report_disk(const struct visit *v)
{
    const struct dir_health *h = v->health;
    const struct disk_status *d = &h->disk;
    bool unreadable = h->sole_volumes > 0 && d->recover_ms == 0 && (d->io == DISK_IO_READ || d->io == DISK_IO_METADATA);
    struct finding f = finding_of(FINDING_DISK_FAILED, unreadable ? SEVERITY_UNREADABLE : SEVERITY_AT_RISK, v->server);
    char cause[DISK_STATUS_TEXT_MAX];

    finding_say(f.what, "The disk of '%s' on %s has %s: %s.", v->location.dir_as_given, v->server, disk_state_name(d->state),
                disk_status_text(d, cause));
    if (h->sole_volumes > 0)
        finding_say(f.what, "%s no other current replica.", phrase_count(h->sole_volumes, "volume has", "volumes have").text);
    if (d->state == DISK_STALLED)
        finding_say(f.doing, "It gets no new blobs. If it does not respond within seconds, it is taken out of service.");
    else if (d->recover_ms > 0)
        finding_say(f.doing, "It passes its probes now, and returns to service in %s.", phrase_span(d->recover_ms / 1000 + 1).text);
    else
        finding_say(f.doing,
                    "It gets no new blobs or replicas until it passes its probes. Its replicas are rebuilt elsewhere%s, "
                    "if another replica and a suitable server exist.",
                    d->error == 0 ? " after -repairDelay" : "");
    finding_say(f.advice, "Check the disk (dmesg, smartctl).");
    if (d->recover_ms > 0)
        finding_say(f.advice, "If it has been fixed, return it to service now: %s",
                    advice_command("dfs disk clear %s %s", v->server, v->location.dir).text);
    else
        advise_replacement(v, &f);
    add_outage(v, &f);
}

/* An empty directory has no volume that would report this; it may be the mount point of a missing disk. */
static void report_read_only(const struct visit *v)
{
    struct finding f = finding_of(FINDING_READ_ONLY, SEVERITY_AT_RISK, v->server);

    finding_say(f.what, "The data directory '%s' of %s is not writable, and accepts no new blobs.", v->location.dir_as_given,
                v->server);
    finding_say(f.advice,
                "Mount its disk writable, or give the directory to the server's user (chown -R). Then restart the server.");
    findings_add(v->out, &f);
}

static void report_cannot_create(const struct visit *v, int error)
{
    struct finding f = finding_of(FINDING_READ_ONLY, SEVERITY_AT_RISK, v->server);

    finding_say(f.what, "%s cannot create files in '%s' (%s), so no volume can be created there.", v->server,
                v->location.dir_as_given, strerror(error));
    if (error == EMFILE || error == ENFILE)
        finding_say(f.advice, "Raise the server's limit on open files (LimitNOFILE, ulimit -n).");
    else if (error == ENOSPC || error == EDQUOT)
        finding_say(f.advice, "Check the free space, inodes and quota of its file system (df -h, df -i, quota).");
    else
        finding_say(f.advice, "Give the server's user write permission for that directory (chown, chmod).");
    add(v, &f);
}

/* Whether every directory with that free space is being drained, so that it takes no new files. */
static bool space_is_drained(struct store *s, uint32_t space)
{
    for (uint32_t i = 0; i < store_location_count(s); i++) {
        struct location_info l;

        store_location_info(s, i, &l);
        if (store_space_of(s, i) == space && !l.released && !l.draining)
            return false;
    }
    return true;
}

/* The space of the directory's file system, which other directories may share. */
static struct capacity capacity_of(const struct visit *v, uint64_t *stored_bytes)
{
    const struct location_info *l = &v->location;
    uint64_t capacity_bytes = store_capacity_bytes(v->store, v->index); /* exceeds the size of one among several datasets */
    struct capacity c = {.total_bytes = max_u64(l->total_bytes, capacity_bytes), .free_bytes = l->free_bytes};

    c.unwritten_bytes = min_u64(store_unwritten_bytes(v->store, v->index), c.free_bytes);
    *stored_bytes = 0;
    for (uint32_t i = 0; i < store_location_count(v->store); i++) {
        struct location_info other;

        if (store_space_of(v->store, i) != store_space_of(v->store, v->index))
            continue;
        store_location_info(v->store, i, &other);
        c.trash_bytes += other.trash_bytes;
        c.garbage_bytes += v->all[i].garbage_bytes;
        *stored_bytes += v->all[i].stored_bytes;
    }
    if (!l->draining || !space_is_drained(v->store, store_space_of(v->store, v->index)))
        c.available_bytes = space_available(c.free_bytes, c.trash_bytes, min_free_bytes(l->min_free, l->total_bytes), l->low_space);
    c.reserved_bytes = c.free_bytes + c.trash_bytes - c.available_bytes;
    return c;
}

static void advise_more_space(const struct visit *v, const struct capacity *c, uint64_t stored_bytes, struct finding *f)
{
    if (stored_bytes + c->trash_bytes + c->free_bytes < c->total_bytes / 2)
        finding_say(f->what, "Volumes and shards take only %s of it, and other files most of the rest.",
                    phrase_bytes(stored_bytes).text);
    finding_say(f->advice,
                "Free some space there, enlarge the disk, add a directory to -dir and reload, or add a server and run: %s",
                advice_command("dfs balance -apply -master %s", v->masters).text);
}

static void report_full(const struct visit *v)
{
    const struct location_info *l = &v->location;
    struct finding f = finding_of(FINDING_DISK_FULL, SEVERITY_AT_RISK, v->server);
    uint64_t stored_bytes, resume_bytes = min_free_resume_bytes(l->min_free, l->total_bytes);
    struct capacity c = capacity_of(v, &stored_bytes);
    char words[FINDING_TEXT_MAX];

    finding_say(f.what, "The disk of '%s' on %s is full, and accepts no new blobs.", l->dir_as_given, v->server);
    finding_say(f.what, "%s", capacity_describe(&c, v->out->made_s, words));
    finding_say(f.doing, "Reads and deletes still work.");
    if (resume_bytes > l->free_bytes)
        finding_say(f.doing, "Writes resume when another %s have been freed.", phrase_bytes(resume_bytes - l->free_bytes).text);
    advise_more_space(v, &c, stored_bytes, &f);
    add_outage(v, &f);
}

static void report_journal_dir_full(const struct visit *v)
{
    const struct location_info *l = &v->location;
    struct finding f = finding_of(FINDING_JOURNAL_DIR, SEVERITY_AT_RISK, v->server);

    finding_say(f.what, "The journal directory '%s' of %s accepts no writes, because its disk has only %s of %s free.",
                l->dir_as_given, v->server, phrase_bytes(l->free_bytes).text, phrase_bytes(l->total_bytes).text);
    finding_say(f.doing, "Writes continue on the other SSDs, or more slowly in the data directories.");
    finding_say(f.advice, "Remove other files from that disk until %s are free.",
                phrase_bytes(min_free_resume_bytes(l->min_free, l->total_bytes)).text);
    add(v, &f);
}

/* Another finding gives the cause.  This one also keeps `dfs journal accept -all` from giving up the records there. */
static void report_journal_dir_unusable(const struct visit *v)
{
    struct finding f = finding_of(FINDING_JOURNAL_DIR, SEVERITY_AT_RISK, v->server);

    finding_say(f.what, "The journal directory '%s' of %s is out of service.", v->location.dir_as_given, v->server);
    finding_say(f.doing, WITHOUT_JOURNAL_DIR);
    finding_say(f.advice, "If its disk stays read-only, stop the server, copy the directory to another disk (cp -a), and set "
                          "-journalDir to the copy.");
    add(v, &f);
}

/* This finding and the next have another kind, because the masters give up no write while a server has a finding of that kind. */
static void report_journal_dir_in_memory(const struct visit *v)
{
    bool adds_risk = !store_is_in_memory(v->store); /* a server without any disk is not meant to survive a power failure */
    struct finding f = finding_of(FINDING_OTHER, adds_risk ? SEVERITY_AT_RISK : SEVERITY_FINE, v->server);

    finding_say(f.what,
                "The -journalDir '%s' of %s is in memory (tmpfs or ramfs), so a power failure loses about the last minute "
                "of acknowledged writes.",
                v->location.dir_as_given, v->server);
    finding_say(f.advice, "Set -journalDir to a directory on an SSD, or remove the option. First empty this one: %s",
                advice_command("dfs disk drain %s %s -master %s", v->server, v->location.dir, v->masters).text);
    findings_add(v->out, &f);
}

static void check_journal_dir_rollback(const struct visit *v)
{
    uint64_t found_ms = store_journal_dir_rolled_back_ms(v->store, v->index);

    if (found_ms == 0 || clock_mono_ms() >= found_ms + ROLLBACK_SHOWN_MS)
        return;
    struct finding f = finding_of(FINDING_OTHER, SEVERITY_FINE, v->server);

    finding_say(f.what, "The -journalDir '%s' of %s was rolled back to an earlier state, and had lost its latest writes.",
                v->location.dir_as_given, v->server);
    finding_say(f.doing, "Its replicas are quarantined, and it is used like an empty directory.");
    findings_add(v->out, &f);
}

static void check_data_dir_rollback(const struct visit *v, uint64_t lost_write_ns)
{
    if (lost_write_ns == 0)
        return;
    struct finding f = finding_of(FINDING_OTHER, SEVERITY_AT_RISK, v->server);

    finding_say(f.what, "The data directory '%s' of %s was rolled back to an earlier state.", v->location.dir_as_given, v->server);
    finding_say(f.what, "Its unreplicated volumes have lost the writes and deletes from then until %s.",
                phrase_time(lost_write_ns / NS_PER_S).text);
    finding_say(f.advice,
                "If its newer state still exists, stop the server now and put that back. Keep this one if clients have written to "
                "it since. Otherwise accept the loss: %s",
                advice_command("dfs disk clear %s %s", v->server, v->location.dir).text);
    add(v, &f);
}

/* It is a note, because the option may have been removed on purpose.  The leader raises it if a journal needs the directory. */
static void check_unused_journal_dir(const struct health_sources *s, struct findings *out)
{
    const char *path = store_unused_journal_dir(s->store);

    if (path == NULL)
        return;
    struct finding f = finding_of(FINDING_JOURNAL_DIR, SEVERITY_FINE, s->node->self_url);

    finding_say(f.what,
                "%s was started without -journalDir=%s, which it has used before. That directory still has volumes, which "
                "may hold the latest writes.",
                f.server, path);
    finding_say(f.advice, "Set the option again, and restart the server. To give that directory up, then empty it with "
                          "`dfs disk drain`. If the cluster is healthy, you may instead delete it and restart.");
    findings_add(out, &f);
}

void journal_dir_check(const struct health_sources *s, struct findings *out)
{
    const char *error = store_journal_dir_error(s->store);

    check_unused_journal_dir(s, out);
    if (error == NULL)
        return;
    struct finding f = finding_of(FINDING_JOURNAL_DIR, SEVERITY_AT_RISK, s->node->self_url);

    finding_say(f.what, "%s runs without its -journalDir: %s.", f.server, error);
    finding_say(f.doing, WITHOUT_JOURNAL_DIR);
    finding_say(f.advice, "Fix that, and restart the server. If the SSD is lost, replace it or remove the option.");
    findings_add(out, &f);
}

static void report_forgotten_master_dir(const struct wanted_dir *w, const char *server, struct findings *out)
{
    struct finding f = finding_of(FINDING_OTHER, SEVERITY_FINE, server);

    finding_say(f.what, "%s was started without -master.dir=%s, which has the state of its master.", server, w->listed);
    finding_say(f.doing, "The master still uses that directory.");
    finding_say(f.advice, "Set the option again. If you have removed it on purpose, stop the server, and move `state`, `raft` "
                          "and `dfs.key` from there to the first data directory.");
    findings_add(out, &f);
}

/* The kind of a missing data directory would make backups and `dfs undo` assume that volumes are hidden. */
void state_dirs_check(const struct health_sources *s, struct findings *out)
{
    const struct discovery *d = disks_discovery(s->disks);

    for (uint32_t i = 0; d != NULL && i < d->count; i++) {
        const struct wanted_dir *w = &d->dirs[i];
        bool is_master = w->role == ROLE_OF_MASTER;

        if (w->is_forgotten)
            report_forgotten_master_dir(w, s->node->self_url, out);
        if ((!is_master && w->role != ROLE_OF_GATEWAY) || w->is_in_data_dir || !wanted_dir_is_missing(w))
            continue;
        struct finding f = finding_of(FINDING_OTHER, SEVERITY_AT_RISK, s->node->self_url);

        finding_say(f.what, "%s runs without %s, because its directory '%s' is missing: %s.", f.server,
                    is_master ? "its master" : "a gateway", w->listed, w->why_missing);
        finding_say(f.doing, "It starts as soon as the directory is back.");
        finding_say(f.advice, "Check the disk (dmesg, findmnt) and mount it again. If it is lost, mount a new disk there and "
                              "create the empty directory.");
        findings_add(out, &f);
    }
}

/* A store in use keeps garbage until its space is needed, so that is no reason for a warning. */
static void check_space(const struct visit *v)
{
    const struct location_info *l = &v->location;
    struct finding f = finding_of(FINDING_SPACE, SEVERITY_AT_RISK, v->server);
    uint64_t now_s = v->out->made_s, stored_bytes;
    const uint64_t space[] = {store_device_of(v->store, v->index), store_project_of(v->store, v->index)};
    struct capacity c = capacity_of(v, &stored_bytes);
    uint64_t used_bytes = c.total_bytes - min_u64(c.total_bytes, c.free_bytes + c.trash_bytes + c.garbage_bytes);
    uint64_t bytes_per_day = usage_trend_note(&v->health->fill, clock_system_s(), used_bytes);
    uint64_t bytes_per_s = recent_growth_note(&v->health->growth, now_s, stored_bytes - c.garbage_bytes);
    uint64_t deferred_bytes = c.available_bytes > 0 && auto_vacuum_defers_garbage(v->auto_vacuum) ? c.garbage_bytes : 0;
    uint64_t usable_bytes = c.available_bytes + deferred_bytes;
    bool is_drained = l->draining && space_is_drained(v->store, store_space_of(v->store, v->index));
    char words[FINDING_TEXT_MAX];

    if (!is_drained && usage_trend_is_sure(&v->health->fill))
        c.bytes_per_day = bytes_per_day;
    capacity_add(&v->out->capacity, &c);
    v->out->capacity.devices_crc += crc32c(0, space, sizeof space); /* a sum, because the order does not matter */
    bool lasts = capacity_days_left(&c) >= SPACE_WARNING_DAYS;
    bool is_short = space_is_short(c.total_bytes, stored_bytes - deferred_bytes, usable_bytes, bytes_per_s);

    if (is_drained || l->low_space || (lasts && !is_short))
        return;
    if (lasts && !space_is_urgent(usable_bytes, bytes_per_s))
        f.severity = SEVERITY_FINE;
    /* Without available space, the directory is about to release its preallocated blocks or to be marked as full. */
    finding_say(f.what, "The disk of '%s' on %s %s: %s", l->dir_as_given, v->server,
                c.available_bytes > 0 ? "is filling up" : "has reached its reserve", capacity_describe(&c, now_s, words));
    if (c.available_bytes > 0 && bytes_per_s > 0 && usable_bytes / bytes_per_s < SPACE_SHORT_S)
        finding_say(f.what, "At the %s/s of the last seconds, it is full in %s.", phrase_bytes(bytes_per_s).text,
                    phrase_span(usable_bytes / bytes_per_s + 1).text);
    advise_more_space(v, &c, stored_bytes, &f);
    add(v, &f);
}

static void say_latency(char *text, const char *what, struct latency_trend *p, const struct metric_histogram *h, bool busy)
{
    if (latency_trend_note(p, metric_observed(h), metric_observed_ns(h), busy))
        finding_say(text, "%s is %" PRIu64 " ms.", what, p->mean_ms);
}

static void say_busiest_tenant(const struct visit *v, struct finding *f)
{
    struct tenant_row rows[TENANT_LOAD_ROWS_MAX];
    uint32_t count = tenant_load_busiest(store_tenant_load(v->store, v->index), clock_mono_ms(), rows, TENANT_LOAD_ROWS_MAX);
    const struct tenant_row *busiest = rows;
    uint64_t cost = 0;

    for (const struct tenant_row *row = rows; row < rows + count; row++) {
        cost += row->counts.disk_cost;
        if (row->counts.disk_cost > busiest->counts.disk_cost)
            busiest = row;
    }
    if (cost > 0)
        finding_say(f->what, "Its busiest tenant is '%s', with %" PRIu64 " %% of the load.", busiest->name,
                    100 * busiest->counts.disk_cost / cost);
}

static void check_speed(const struct visit *v)
{
    const struct location_info *l = &v->location;
    struct finding f = finding_of(FINDING_SLOW, SEVERITY_AT_RISK, v->server);
    uint64_t stalled_s = l->stalled_ns / 1000000000;
    char times[FINDING_TEXT_MAX] = "";

    if (stalled_s >= STALLED_S)
        finding_say(times, "No flush has completed for %s.", phrase_span(stalled_s).text);
    say_latency(times, "The mean flush latency", &v->health->flushes, l->flush_seconds, l->stalled_ns > 0);
    say_latency(times, "The mean read latency", &v->health->reads, l->read_seconds, false);
    say_latency(times, "The mean queueing time", &v->health->queue, l->queue_seconds, false);
    if (times[0] == '\0')
        return;
    finding_say(f.what, "The disk of '%s' on %s is slow. %s", l->dir_as_given, v->server, times);
    say_busiest_tenant(v, &f);
    finding_say(f.doing, "Clients are throttled to its speed.");
    finding_say(f.advice,
                "Check whether it is overloaded (dfs top, iostat -x 1) or failing (dmesg, smartctl, the controller's battery).");
    add(v, &f);
    if (log_every(&v->health->slow_gate, LOG_EVERY_MS, NULL))
        log_warning("data directory '%s' is slow. %s", l->dir_as_given, times);
}

void dir_check(const struct health_sources *s, uint32_t index, struct dir_health *dirs, struct findings *out)
{
    struct dir_health *h = &dirs[index];
    struct visit v = {.store = s->store,
                      .disks = s->disks,
                      .auto_vacuum = s->auto_vacuum,
                      .index = index,
                      .health = h,
                      .all = dirs,
                      .server = s->node->self_url,
                      .masters = s->node->o.masters,
                      .out = out};
    char why[DIR_WHY_MAX];

    store_location_info(s->store, index, &v.location);
    if (v.location.awaited && disks_is_missing(s->disks, index, why))
        report_missing_since_start(&v, why);
    else if (v.location.awaited)
        report_awaited(&v);
    if (v.location.released || v.location.uuid != h->uuid)
        return;
    if (h->disk.state != DISK_HEALTHY)
        report_disk(&v);
    if (h->gone)
        report_missing(&v);
    bool is_journal_dir = disk_type_is_journal(store_disk_type(s->store, index));
    if (is_journal_dir && (h->gone || h->disk.state != DISK_HEALTHY || v.location.read_only))
        report_journal_dir_unusable(&v);
    if (h->gone || h->disk.state != DISK_HEALTHY)
        return;
    if (store_journal_dir_is_in_memory(s->store, index))
        report_journal_dir_in_memory(&v);
    check_journal_dir_rollback(&v);
    check_data_dir_rollback(&v, disks_lost_write_ns(s->disks, index));
    if (v.location.read_only)
        report_read_only(&v);
    if (v.location.low_space && is_journal_dir)
        report_journal_dir_full(&v);
    else if (v.location.low_space)
        report_full(&v);
    else if (h->disk.create_error != 0)
        report_cannot_create(&v, h->disk.create_error);
    if (!is_journal_dir && store_space_of(s->store, index) == index && v.location.total_bytes > 0)
        check_space(&v);
    if (v.location.flush_seconds != NULL)
        check_speed(&v);
}
