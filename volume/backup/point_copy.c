/* Chooses a replica for each volume that has changed, and follows those on a few threads. */
#include "volume/backup/point_copy.h"

#include <stdlib.h>

#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/pb/files.pb-c.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/sys/thread.h"
#include "net/text/reporter.h"
#include "volume/backup/follow.h"

#define THREADS          8u
#define LOOKUP_TRIES     3u /* a vacuum or a move may interfere */
#define RETRY_MS         500u
#define ETAGS_MS         5000u
#define ETAGS_BYTES_MAX  (64u << 20)
#define ERRORS_SHOWN_MAX 10u

struct server {
    struct addr addr;
    bool is_near, is_legacy;
    char name[ADDR_TEXT_MAX];
    DfsPb__EtagsResponse *etags; /* NULL: it has not responded, or is one of SeaweedFS */
    uint64_t responded_ms;
};

/* A volume that may have changed. */
struct job {
    struct follow follow;
    struct addr *replicas; /* to be tried next, in this order */
    size_t count;
    int rc;
    bool has_met_corrupt;
    char asked[ADDR_TEXT_MAX];
};

struct copy {
    struct point_copy *result;
    struct server *servers;
    size_t server_count;
    struct job *jobs;
    size_t job_count, job_cap;
    atomic_bool is_full;
    pthread_t main_thread;
    _Atomic uint64_t fetched_bytes;

    /* of run_in_parallel() */
    void (*work)(struct copy *c, size_t index);
    size_t work_count;
    atomic_size_t next;
};

static void *take_work(void *arg)
{
    struct copy *c = arg;

    for (size_t i; (i = atomic_fetch_add(&c->next, 1)) < c->work_count;)
        c->work(c, i);
    return NULL;
}

static void run_in_parallel(struct copy *c, void (*work)(struct copy *c, size_t index), size_t count)
{
    pthread_t threads[THREADS];
    size_t started = 0;

    c->work = work;
    c->work_count = count;
    atomic_store(&c->next, 0);
    while (started + 1 < min_u64(count, THREADS) && thread_start(&threads[started], take_work, c) == 0)
        started++;
    take_work(c);
    while (started > 0)
        pthread_join(threads[--started], NULL);
}

/* ---- etags ---- */

static void ask_for_etags(struct copy *c, size_t index)
{
    struct server *s = &c->servers[index];
    DfsPb__EtagsRequest q = DFS_PB__ETAGS_REQUEST__INIT;
    struct grpc_sync_call ask = {.to = &s->addr,
                                 .path = "/dfs_pb.Files/Stamps",
                                 .request = &q.base,
                                 .response_type = &dfs_pb__etags_response__descriptor,
                                 .silence_ms = ETAGS_MS,
                                 .message_max = ETAGS_BYTES_MAX};
    ProtobufCMessage *response;

    s->addr = c->result->catalog->listed_servers[index].addr;
    s->is_near = c->result->catalog->listed_servers[index].is_near;
    if (addr_look_up(&s->addr) != 0)
        return;
    int rc = grpc_caller_call(c->result->catalog->caller, &ask, &response);

    s->is_legacy = rc == DFS_EUNSUPPORTED;
    if (rc != 0)
        return;
    addr_format(&s->addr, s->name);
    s->etags = (DfsPb__EtagsResponse *)(void *)response;
    s->responded_ms = clock_mono_ms();
}

/* 0 if the server has named no current replica of the volume. */
static uint64_t etag_of(const struct server *s, uint32_t volume_id)
{
    const DfsPb__EtagsResponse *m = s->etags;

    if (m == NULL || m->n_etags != m->n_volume_ids)
        return 0;
    uint32_t at = lower_bound_u32(m->volume_ids, sizeof *m->volume_ids, (uint32_t)m->n_volume_ids, volume_id);
    return at < m->n_volume_ids && m->volume_ids[at] == volume_id ? m->etags[at] & INT64_MAX : 0;
}

static uint64_t etag_at(const struct copy *c, const char *server, uint32_t volume_id)
{
    for (size_t i = 0; i < c->server_count; i++)
        if (strcmp(c->servers[i].name, server) == 0)
            return etag_of(&c->servers[i], volume_id);
    return 0;
}

/* The server of the last run if it is still current, because that is cheapest.  Other volumes are spread over the near
 * servers, or else over all. */
static const struct server *choose_server(const struct copy *c, const struct backup_volume *volume)
{
    const struct server *found = NULL;

    for (size_t i = 0; i < c->server_count; i++) {
        const struct server *s = &c->servers[(volume->id + i) % c->server_count];

        if (etag_of(s, volume->id) == 0)
            continue;
        if (strcmp(s->name, volume->server) == 0)
            return s;
        if (found == NULL || (s->is_near && !found->is_near))
            found = s;
    }
    return found;
}

/* ---- jobs ---- */

/* DFS_ENOTFOUND; DFS_ESHORT: the file is shorter than the metadata says. */
static int check_file(const struct backup_dir *backup, const struct backup_volume *volume, enum arrival_file file)
{
    char path[PATH_MAX];
    struct stat st;
    int rc = disk_stat(backup_dir_path(backup, volume, backup_suffixes[file], path), &st);

    return rc == 0 && file != ARRIVAL_VIF && (uint64_t)st.st_size < volume->bytes[file] ? DFS_ESHORT : rc;
}

static int check_lengths(const struct backup_dir *backup, const struct backup_volume *volume)
{
    int rc = check_file(backup, volume, ARRIVAL_DAT);

    return rc != 0 ? rc : check_file(backup, volume, ARRIVAL_IDX);
}

/* Without its metadata, the files of a volume fit no point any more.  They are not overwritten.  An append to a truncated file
 * would hide the loss. */
static int prepare_volume(const struct follow *f)
{
    int rc = backup_dir_recover(f->backup_dir, f->volume);

    if (rc != 0)
        return rc;
    if (f->volume->bytes[ARRIVAL_DAT] != 0)
        return f->verifies ? 0 : check_lengths(f->backup_dir, f->volume);
    return check_file(f->backup_dir, f->volume, ARRIVAL_DAT) == DFS_ENOTFOUND ? 0 : DFS_EEXIST;
}

static void run_job(struct copy *c, size_t index)
{
    struct job *j = &c->jobs[index];
    struct backup_volume *volume = j->follow.volume;

    for (size_t i = 0; i < j->count && j->rc != 0 && !atomic_load(&c->is_full); i++) {
        addr_format(&j->replicas[i], j->asked);
        j->follow.why[0] = '\0';
        if ((j->rc = prepare_volume(&j->follow)) == 0)
            j->rc = follow_replica(&j->follow, &j->replicas[i], etag_at(c, j->asked, volume->id));
        j->has_met_corrupt |= j->rc == DFS_ECORRUPT;
        if (j->rc == DFS_ENOSPC && j->follow.why[0] == '\0')
            atomic_store(&c->is_full, true);
    }
    j->count = 0;
}

static int set_replicas(struct job *j, const struct addr *replicas, size_t count)
{
    struct addr *room = reallocarray(j->replicas, count + 1, sizeof *room);

    if (room == NULL)
        return DFS_ENOMEM;
    j->replicas = room;
    j->count = count;
    for (size_t i = 0; i < count; i++) {
        char name[ADDR_TEXT_MAX];

        addr_format(&replicas[i], name);
        size_t place = strcmp(name, j->follow.volume->server) == 0 ? 0 : i;
        room[i] = room[i == 0 ? i : place];
        room[place] = replicas[i];
    }
    return 0;
}

static bool seems_whole(const struct point_copy *k, const struct backup_volume *volume)
{
    const struct backup_dir *backup = &k->dir->backup_dir;

    return volume->bytes[ARRIVAL_DAT] != 0 && volume->state != VOLUME_OUTDATED && volume->swapping == 0 &&
           (!k->retries_corrupt || (check_lengths(backup, volume) == 0 && check_file(backup, volume, ARRIVAL_VIF) == 0));
}

static void show_progress(void *copy, size_t bytes)
{
    struct copy *c = copy;
    uint64_t fetched_bytes = atomic_fetch_add(&c->fetched_bytes, bytes) + bytes;
    struct console *console = c->result->dir->console;

    if (pthread_equal(pthread_self(), c->main_thread))
        console_progress(console, min_u64(fetched_bytes, console->total_bytes));
}

/* `listed` is the catalog's entry, or NULL. */
static int plan_volume(struct copy *c, struct backup_volume *volume, const struct backup_volume *listed)
{
    const struct point_copy *k = c->result;
    const struct server *s = listed != NULL ? choose_server(c, volume) : NULL;
    bool compares = volume->corrupt != 0 && k->retries_corrupt, is_whole = seems_whole(k, volume);
    bool lacks_crc = volume->bytes[ARRIVAL_DAT] != 0 && volume->has_crc == 0; /* without one it would never be verified */
    bool verifies = k->verifies || lacks_crc || backup_dir_is_marked(&k->dir->backup_dir, volume);

    volume->state = VOLUME_CURRENT;
    if (s != NULL && is_whole && strcmp(s->name, volume->server) == 0 && etag_of(s, volume->id) == volume->history.etag &&
        !compares && !verifies)
        return 0;
    if (!ARRAY_RESERVE(c->jobs, c->job_cap, c->job_count + 1))
        return DFS_ENOMEM;
    if (listed != NULL)
        k->dir->console->total_bytes +=
            listed->bytes[ARRIVAL_DAT] - min_u64(listed->bytes[ARRIVAL_DAT], volume->history.source_bytes[ARRIVAL_DAT]);
    struct job *j = &c->jobs[c->job_count++];
    *j = (struct job){.follow = {.backup_dir = &k->dir->backup_dir,
                                 .seeds = k->seeds,
                                 .caller = k->catalog->caller,
                                 .compares = compares,
                                 .verifies = verifies,
                                 .on_fetched = show_progress,
                                 .arg = c,
                                 .volume = volume},
                      .rc = DFS_EAGAIN};
    return s != NULL ? set_replicas(j, &s->addr, 1) : 0;
}

static const struct backup_volume *find_by_id(const struct backup_volume *volumes, size_t count, uint32_t id)
{
    return count > 0 ? bsearch(&id, volumes, count, sizeof *volumes, order_by_u32) : NULL;
}

/* A volume that the leader does not list and the newest point has is looked up, because it may only be offline. */
static int plan_all(struct copy *c)
{
    const struct point_dir *d = c->result->dir;
    const struct catalog *catalog = c->result->catalog;
    int rc = 0;

    for (struct backup_volume *volume = d->backup_dir.volumes; volume < d->backup_dir.volumes + d->backup_dir.count && rc == 0;
         volume++) {
        const struct backup_volume *listed = catalog_find(catalog, volume->id);
        bool was_gone = volume->last_point != d->newest.number && !catalog_is_unavailable(catalog, volume->id);

        if (listed != NULL ? strcmp(listed->collection, volume->collection) != 0 : was_gone)
            volume->state = VOLUME_GONE;
        else
            rc = plan_volume(c, volume, listed);
    }
    return rc;
}

/* Without replica sets, a lookup cannot distinguish a lost volume from a deleted one. */
static int look_up(struct copy *c, struct job *j, bool is_last_try)
{
    struct catalog *catalog = c->result->catalog;
    struct addr replicas[CATALOG_REPLICAS_MAX];
    uint32_t id = j->follow.volume->id;
    size_t count = 0;
    int rc = catalog_is_unavailable(catalog, id) ? DFS_EUNAVAILABLE : catalog_locate(catalog, id, replicas, &count);

    if (rc == DFS_ENOTFOUND)
        catalog_recheck_loss(catalog);
    if (rc == DFS_ENOTFOUND && (catalog->has_sets || !catalog->has_loss)) {
        j->follow.volume->state = VOLUME_GONE;
        j->rc = 0;
    } else if (rc != 0) {
        j->asked[0] = '\0';
        snprintf(j->follow.why, sizeof j->follow.why, "no server serves it; see `dfs status`");
    }
    j->follow.skips_corrupt = is_last_try && j->has_met_corrupt;
    return set_replicas(j, replicas, count);
}

static int run_jobs(struct copy *c)
{
    int rc = 0;

    run_in_parallel(c, run_job, c->job_count);
    for (unsigned i = 0; i < LOOKUP_TRIES && rc == 0 && !atomic_load(&c->is_full); i++) {
        bool is_first = true;

        for (struct job *j = c->jobs; j < c->jobs + c->job_count && rc == 0; j++) {
            if (j->rc == 0 || j->rc == DFS_EDENIED || j->rc == DFS_EUNSUPPORTED ||
                (i > 0 && catalog_is_unavailable(c->result->catalog, j->follow.volume->id)))
                continue;
            clock_sleep_ms(is_first ? (uint64_t)i * RETRY_MS : 0);
            is_first = false;
            rc = look_up(c, j, i + 1 == LOOKUP_TRIES);
        }
        if (!is_first)
            run_in_parallel(c, run_job, c->job_count);
    }
    return rc == 0 && atomic_load(&c->is_full) ? DFS_ENOSPC : rc;
}

/* ---- the result ---- */

static void report_job(struct point_copy *k, const struct job *j)
{
    struct console *c = k->dir->console;
    struct backup_volume *volume = j->follow.volume;

    if (j->follow.was_changed)
        console_error(c, "volume %u has changed in the backup, so its earlier points may be damaged: check the backup disk",
                      volume->id);
    if (j->follow.was_repaired && k->verifies)
        console_error(c, "volume %u had changed in the backup, and has been repaired: check the backup disk", volume->id);
    else if (j->follow.was_repaired)
        console_say(c, "Volume %u had changed in the backup, and has been repaired. Check the backup disk.", volume->id);
    if (volume->state == VOLUME_GONE && catalog_find(k->catalog, volume->id) != NULL)
        console_say(c, "Volume %u was deleted from the cluster during this run.", volume->id);
    if (j->rc == 0 && j->follow.verifies)
        volume->cannot_compact = false;
    if (j->rc == 0)
        return;
    volume->state = VOLUME_OUTDATED;
    if (++k->outdated > ERRORS_SHOWN_MAX)
        return;
    if (j->follow.why[0] != '\0')
        console_error(c, "volume %u is not up to date: %s%s%s", volume->id, j->asked, j->asked[0] != '\0' ? ": " : "",
                      j->follow.why);
    else if (j->rc == DFS_ESHORT && !j->follow.verifies)
        console_error(c, "volume %u is truncated in the backup: check the backup disk, and run once with -verify", volume->id);
    else if (j->rc != DFS_EEXIST && j->rc != DFS_ENOTFOUND && j->rc != DFS_ECORRUPT && j->rc != DFS_ESHORT)
        console_error(c, "volume %u is not up to date, because of an error on this machine: %s", volume->id, dfs_err_text(j->rc));
    else
        console_error(c,
                      "volume %u is not up to date, because its files in the backup cannot be used (%s). If you move them away, "
                      "it is fetched again, but the earlier points lose it",
                      volume->id, j->rc == DFS_EEXIST ? "its .backup cannot be read" : dfs_err_text(j->rc));
}

static void report_all(struct copy *c)
{
    struct point_copy *k = c->result;
    const struct catalog *catalog = k->catalog;
    const struct backup_dir *backup = &k->dir->backup_dir;
    struct console *console = k->dir->console;

    for (size_t i = 0; i < c->job_count; i++)
        report_job(k, &c->jobs[i]);
    if (k->outdated > ERRORS_SHOWN_MAX)
        console_error(console, "%s not up to date",
                      phrase_count(k->outdated - ERRORS_SHOWN_MAX, "more volume is", "more volumes are").text);
    for (const struct backup_volume *volume = backup->volumes; volume < backup->volumes + backup->count; volume++) {
        k->volumes += volume->state == VOLUME_CURRENT;
        k->bytes += volume->state == VOLUME_CURRENT ? volume->bytes[ARRIVAL_DAT] : 0;
        if (volume->state == VOLUME_CURRENT && volume->corrupt != 0 && ++k->corrupt <= ERRORS_SHOWN_MAX)
            console_error(console, "volume %u has no intact replica of %s, so the backup has an earlier version or none",
                          volume->id, phrase_files(volume->corrupt).text);
    }
    k->may_lack_volumes = catalog->has_loss && (!catalog->has_sets || catalog->unlisted_count == 0);
    for (size_t i = 0; i < catalog->unlisted_count; i++)
        k->may_lack_volumes |= find_by_id(backup->volumes, backup->count, catalog->unlisted[i]) == NULL;
    if (catalog->unavailable > 0 && (k->outdated > 0 || k->may_lack_volumes))
        console_error(console, "%s no up-to-date replica online",
                      phrase_count(catalog->unavailable, "volume has", "volumes have").text);
    if (k->may_lack_volumes)
        console_error(console, "a volume or a data directory of the cluster cannot be read: see `dfs status`");
    catalog_report_collections(catalog, console);
    if (catalog->has_shards)
        console_error(console, "volumes that SeaweedFS has erasure-coded are not backed up: run `dfs ec adopt` first");
}

int point_copy_run(struct point_copy *k)
{
    struct copy c = {.result = k, .server_count = k->catalog->server_count, .main_thread = pthread_self()};
    int rc = backup_dir_add_missing(&k->dir->backup_dir, k->catalog->volumes, k->catalog->count);

    if (rc != 0 || (c.servers = calloc(c.server_count + 1, sizeof *c.servers)) == NULL)
        return DFS_ENOMEM;
    run_in_parallel(&c, ask_for_etags, c.server_count);
    if ((rc = plan_all(&c)) == 0 && (rc = run_jobs(&c)) == 0)
        report_all(&c);
    for (struct job *j = c.jobs; j < c.jobs + c.job_count; j++) {
        k->fetched_bytes += j->follow.fetched_bytes;
        k->seeded_bytes += j->follow.seeded_bytes;
        free(j->replicas);
    }
    for (const struct server *s = c.servers; s < c.servers + c.server_count; s++) {
        k->has_legacy_server |= s->is_legacy;
        if (s->etags == NULL)
            continue;
        k->source_s = max_u64(k->source_s, min_u64(s->etags->now_s, UINT32_MAX) + (clock_mono_ms() - s->responded_ms) / 1000);
        protobuf_c_message_free_unpacked(&s->etags->base, NULL);
    }
    free(c.jobs);
    free(c.servers);
    return rc;
}
