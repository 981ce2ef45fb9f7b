/* Chooses the volume that has waited longest, and reads its files from the disk piece by piece. */
#include "volume/backup/point_verify.h"

#include <inttypes.h>
#include <stdlib.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/text/reporter.h"
#include "volume/engine/core/disk_location.h"

/* The period of a backup is the time that it takes to read at this average rate, within the next two limits. */
#define AVERAGE_BYTES_PER_S (256u << 10)
#define PERIOD_MIN_S        5u
#define PERIOD_MAX_S        (14u * 86400u)
/* A smaller volume counts as so much, for its seeks. */
#define VOLUME_BYTES_MIN    (64u << 10)
/* The rate while it is being read, unless half of the longest period would be too short for that. */
#define READ_BYTES_PER_S    (16u << 20)
/* The time of a verification is stored no more often, so that an idle mirror hardly writes. */
#define STORE_S             3600u

/* ---- one volume ---- */

static bool can_be_verified(const struct backup_volume *volume)
{
    return volume->bytes[ARRIVAL_DAT] != 0 && volume->has_crc != 0;
}

static void begin(struct point_verifier *v, const struct backup_volume *volume)
{
    *v = (struct point_verifier){.volume = *volume, .file = ARRIVAL_DAT};
}

static int read_piece(struct point_verifier *v, const struct backup_dir *backup, size_t n)
{
    char *piece = malloc(n + 1);
    int fd = -1;
    int rc = piece != NULL ? backup_dir_read_file(backup, &v->volume, v->file, &fd) : DFS_ENOMEM;

    if (rc == 0) {
        if (v->pos == 0)
            disk_drop_cache(fd, 0, v->volume.bytes[v->file]);
        rc = backup_file_salvage(fd, piece, n, v->pos);
        disk_drop_cache(fd, v->pos, n);
    }
    if (rc == 0)
        v->crc = crc32c(v->crc, piece, n);
    disk_close(&fd);
    free(piece);
    return rc;
}

/* Adds to *read_bytes.  0: both files are intact.  DFS_EAGAIN: there is more.  DFS_ECORRUPT, or why a file cannot be read. */
static int step(struct point_verifier *v, const struct backup_dir *backup, uint64_t *read_bytes)
{
    uint64_t bytes = v->volume.bytes[v->file];
    size_t n = (size_t)min_u64(bytes - v->pos, RAW_PIECE_BYTES);
    int rc = read_piece(v, backup, n);

    if (rc != 0)
        return rc;
    v->pos += n;
    *read_bytes += n;
    if (v->pos < bytes)
        return DFS_EAGAIN;
    if (v->crc != v->volume.crc[v->file])
        return DFS_ECORRUPT;
    if (v->file == ARRIVAL_IDX)
        return 0;
    v->file = ARRIVAL_IDX;
    v->pos = 0;
    v->crc = 0;
    return DFS_EAGAIN;
}

/* ---- in the background ---- */

static uint64_t total_bytes(const struct backup_dir *backup)
{
    uint64_t bytes = 0;

    for (const struct backup_volume *volume = backup->volumes; volume < backup->volumes + backup->count; volume++)
        bytes += max_u64(volume->bytes[ARRIVAL_DAT], VOLUME_BYTES_MIN);
    return bytes;
}

/* A time in the future is from a clock that was wrong, and does not count. */
static uint64_t waited_s(const struct backup_volume *volume, uint64_t now_s)
{
    uint64_t then_s = volume->checked_s != 0 ? volume->checked_s : volume->verified_s;

    return then_s <= now_s ? now_s - then_s : now_s;
}

static struct backup_volume *begin_next(struct point_verifier *v, const struct backup_dir *backup, uint64_t period_s)
{
    uint64_t now_s = clock_wall_s();
    struct backup_volume *next = NULL;

    for (struct backup_volume *volume = backup->volumes; volume < backup->volumes + backup->count; volume++)
        if (can_be_verified(volume) && (next == NULL || waited_s(volume, now_s) > waited_s(next, now_s)))
            next = volume;
    if (next == NULL || waited_s(next, now_s) < period_s)
        return NULL;
    next->checked_s = now_s;
    begin(v, next);
    return next;
}

/* Returns NULL if there is no current volume, or if a run has rewritten or verified it.  It is then due by its stored time. */
static struct backup_volume *find_current(const struct point_verifier *v, const struct backup_dir *backup)
{
    const struct volume_history *old = &v->volume.history;

    if (v->volume.id == 0)
        return NULL;
    struct backup_volume *volume =
        bsearch(&v->volume, backup->volumes, backup->count, sizeof *backup->volumes, backup_volume_compare);

    if (volume == NULL)
        return NULL;
    if (volume->history.file_id == old->file_id && volume->history.compactions == old->compactions && volume->has_crc != 0 &&
        volume->verified_s == v->volume.verified_s)
        return volume;
    volume->checked_s = 0;
    return NULL;
}

/* If this fails, a restart only verifies the volume sooner. */
static void store_time(const struct backup_dir *backup, struct backup_volume *volume)
{
    bool is_recent = volume->verified_s <= volume->checked_s && volume->checked_s - volume->verified_s < STORE_S;

    if (is_recent || backup_dir_read_meta(backup, volume) != 0 || !can_be_verified(volume) || volume->swapping != 0)
        return;
    volume->verified_s = volume->checked_s;
    (void)backup_dir_commit_appended(backup, volume);
}

/* A file that is missing or truncated is reported by the runs. */
static void conclude(const struct backup_dir *backup, struct backup_volume *volume, int rc, struct console *c)
{
    if (rc == 0)
        store_time(backup, volume);
    if (rc != DFS_ECORRUPT || backup_dir_is_marked(backup, volume))
        return;
    console_say(c, "Volume %u does not match its checksum. The next run repairs it, if the cluster still has it.", volume->id);
    rc = backup_dir_mark(backup, volume);
    if (rc != 0)
        console_error(c, "cannot mark volume %u for repair: %s", volume->id, dfs_err_text(rc));
}

void point_verify_until(struct point_verifier *v, struct backup_dir *backup, uint64_t until_ms, struct console *c)
{
    uint64_t bytes = total_bytes(backup), began_ms = clock_mono_ms(), read_bytes = 0;
    uint64_t period_s = min_u64(max_u64(bytes / AVERAGE_BYTES_PER_S, PERIOD_MIN_S), PERIOD_MAX_S);
    uint64_t bytes_per_s = max_u64(READ_BYTES_PER_S, bytes / (PERIOD_MAX_S / 2));
    struct backup_volume *volume = find_current(v, backup);

    while (clock_mono_ms() < until_ms) {
        if (volume == NULL)
            volume = begin_next(v, backup, period_s);
        if (volume == NULL)
            break;
        int rc = step(v, backup, &read_bytes);

        if (rc != DFS_EAGAIN) {
            conclude(backup, volume, rc, c);
            volume = NULL;
        }
        uint64_t paced_ms = began_ms + read_bytes * 1000 / bytes_per_s;

        clock_sleep_ms(paced_ms - min_u64(paced_ms, clock_mono_ms()));
    }
    if (volume == NULL)
        *v = (struct point_verifier){0};
}

/* ---- beside a mirror ---- */

bool point_verify_is_beside(const char *dir)
{
    char path[PATH_MAX];
    int fd = -1;

    snprintf(path, sizeof path, "%s/" LOCATION_LOCK_NAME, dir);
    int rc = disk_lock_existing(path, &fd);

    disk_close(&fd);
    return rc == DFS_EBUSY;
}

static int verify_volume(const struct backup_dir *backup, struct backup_volume *volume, struct console *c)
{
    struct point_verifier v;
    int rc = backup_dir_read_meta(backup, volume);

    if (rc != 0)
        return rc;
    if (!can_be_verified(volume))
        return DFS_EUNSUPPORTED;
    begin(&v, volume);
    do {
        rc = step(&v, backup, &c->done_bytes);
        console_progress(c, 0);
    } while (rc == DFS_EAGAIN);
    return rc;
}

static void report(const struct backup_dir *backup, const struct backup_volume *volume, int rc, struct console *c)
{
    if (rc == DFS_EUNSUPPORTED) {
        console_error(c, "cannot verify volume %u, because it has no checksum yet: repeat this after the next run", volume->id);
        return;
    }
    if (rc != DFS_ECORRUPT && rc != DFS_ESHORT) {
        console_error(c, "cannot verify volume %u: %s", volume->id, dfs_err_text(rc));
        return;
    }
    rc = backup_dir_mark(backup, volume);
    if (rc == 0)
        console_error(c, "volume %u is damaged: check the backup disk. The next run repairs it, if the cluster still has it",
                      volume->id);
    else
        console_error(c, "volume %u is damaged, and cannot be marked for repair: %s", volume->id, dfs_err_text(rc));
}

static void verify_all(const struct backup_dir *backup, struct console *c)
{
    uint64_t intact = 0;

    for (const struct backup_volume *volume = backup->volumes; volume < backup->volumes + backup->count; volume++)
        c->total_bytes += volume->bytes[ARRIVAL_DAT] + volume->bytes[ARRIVAL_IDX];
    for (struct backup_volume *saved = backup->volumes; saved < backup->volumes + backup->count; saved++) {
        int rc = verify_volume(backup, saved, c);

        if (rc != 0)
            report(backup, saved, rc, c);
        intact += rc == 0;
    }
    console_say(c, "Another process is updating the backup, so it was only verified: %" PRIu64 " of %s intact.", intact,
                phrase_count(backup->count, "volume is", "volumes are").text);
}

int point_verify_beside(const char *dir, struct console *c)
{
    struct backup_dir backup;

    if (backup_dir_open_beside(&backup, dir, c) == 0)
        verify_all(&backup, c);
    backup_dir_close(&backup);
    return console_clear(c);
}
