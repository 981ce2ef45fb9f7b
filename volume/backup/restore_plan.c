/* Compares a backup with what it should have, and the differences with -acceptLoss. */
#include "volume/backup/restore_plan.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/sys/disk.h"
#include "net/text/reporter.h"
#include "volume/backup/fingerprints.h"
#include "volume/backup/point_bugs.h"
#include "volume/backup/restore_source.h"
#include "volume/tools/choice.h"

#define ID_TEXT_MAX 12u
#define NAMED_MAX   1000000u /* missing volumes; the count in dfs.backup may be corrupt */

/* ---- losses ---- */

static int is_name(struct bytes entry, void *name)
{
    return bytes_eq(entry, bytes_str(name));
}

bool restore_plan_accepts(const struct restore_plan *p, const char *name)
{
    if ((p->options->accept && strcmp(name, LOSS_INCOMPLETE) == 0) || INJECTED(POINT_BUG_ACCEPTS_EVERY_LOSS))
        return true;
    return addr_list_each(bytes_str(p->options->accept_loss), is_name, (void *)(uintptr_t)name) != 0;
}

bool restore_accepts_loss(struct restore_source *s, const char *name)
{
    return restore_plan_accepts(CONTAINER_OF(s, struct restore_plan, source), name);
}

bool restore_note_loss(struct restore_source *s, const char *name, const char *fmt, ...)
{
    struct restore_plan *p = CONTAINER_OF(s, struct restore_plan, source);
    char what[PATH_MAX];
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(what, sizeof what, fmt, ap);
    va_end(ap);
    if (restore_plan_accepts(p, name)) {
        console_say(p->console, "Accepted: %s.", what);
        return true;
    }
    console_error(p->console, "%s", what);
    text_printf(&p->unaccepted, "%s%s", p->unaccepted.data != NULL ? "," : "", name);
    return false;
}

bool restore_plan_lose_volume(struct restore_plan *p, uint32_t id, const char *what)
{
    char name[ID_TEXT_MAX];

    snprintf(name, sizeof name, "%" PRIu32, id);
    return restore_note_loss(&p->source, name, "volume %s %s", name, what);
}

int restore_plan_reject_losses(const struct restore_plan *p)
{
    const char *given = p->options->accept_loss;

    if (p->unaccepted.failed)
        return console_error(p->console, "out of memory");
    if (p->unaccepted.len == 0)
        return 0;
    console_say(p->console,
                "The restore must succeed before you start a server. Copy or run the backup again, or use another backup%s. "
                "To go on with this loss, repeat the command with -acceptLoss %s%s%s",
                p->backup->point.number != 0 ? ", or another point with -dir and -at" : "", given, given[0] != '\0' ? "," : "",
                p->unaccepted.data);
    return 1;
}

/* ---- volumes ---- */

static int check_length(const struct backup_dir *backup, const struct backup_volume *volume, enum arrival_file file)
{
    uint64_t bytes = 0;
    int fd = -1;
    int rc = backup_dir_read_file(backup, volume, file, &fd);

    if (rc == 0)
        rc = disk_size(fd, &bytes);
    disk_close(&fd);
    return rc == 0 && bytes < volume->bytes[file] ? DFS_ESHORT : rc;
}

static void check_volume(struct restore_plan *p, const struct backup_volume *volume, struct restore_volume *v)
{
    char what[FIRST_ERROR_MAX] = "";

    if (volume->bytes[ARRIVAL_DAT] == 0)
        snprintf(what, sizeof what, "is not restored: its " BACKUP_META_SUFFIX " cannot be read");
    for (enum arrival_file file = ARRIVAL_DAT; file <= ARRIVAL_IDX && what[0] == '\0'; file++) {
        int rc = check_length(p->backup, volume, file);

        if (rc != 0)
            snprintf(what, sizeof what, "is not restored: its %s: %s", backup_suffixes[file],
                     rc == DFS_ESHORT ? "truncated" : dfs_err_text(rc));
    }
    v->is_lost = what[0] != '\0';
    if (v->is_lost && volume_choice_has(p->options->volumes, volume->id))
        v->is_written_off = restore_plan_lose_volume(p, volume->id, what);
}

static void check_is_present(struct restore_plan *p, uint32_t id)
{
    struct restore_source *s = &p->source;

    if (bsearch(&id, s->volumes, s->count, sizeof *s->volumes, order_by_u32) != NULL)
        return;
    if (volume_choice_has(p->options->volumes, id) && restore_plan_lose_volume(p, id, "is missing from the backup"))
        return;
    s->missing[s->missing_count++] = id;
}

/* A backup without points records only how many volumes it has.  That names them if the cluster has skipped no id. */
static int find_missing(struct restore_plan *p)
{
    const struct backup_dir *backup = p->backup;
    bool has_point = backup->point.number != 0;

    if (backup->count >= backup->info.volumes)
        return 0;
    if (!has_point && (backup->info.volumes != backup->info.max_volume_id || backup->info.volumes > NAMED_MAX)) {
        restore_note_loss(&p->source, LOSS_VOLUMES, "%s missing from the backup",
                          phrase_count(backup->info.volumes - backup->count, "volume is", "volumes are").text);
        return 0;
    }
    p->source.missing = calloc(backup->info.volumes, sizeof *p->source.missing);
    if (p->source.missing == NULL)
        return DFS_ENOMEM;
    for (uint32_t i = 0; i < backup->info.volumes; i++)
        check_is_present(p, has_point ? backup->point.volumes[i].id : i + 1);
    return 0;
}

/* ---- the run that has made this state ---- */

static bool is_at_newest_point(const struct backup_dir *backup)
{
    struct point_list list;
    int rc = point_list_read(backup->dir, &list);
    bool is_newest = rc == 0 && list.count > 0 && list.v[list.count - 1].number == backup->point.number;

    free(list.v);
    return is_newest && backup->point.number >= backup->info.last_point;
}

/* Why the state may lack something that its operator expects, or NULL.  An incomplete point has all that the last complete one had,
 * until the journals stop waiting for a volume.  After that, the check of each journal decides, unless a promotion would remove the
 * earlier points.  A mirror usually ends with an incomplete point when its source fails.  But a single run that is promoted is the
 * last step of a planned move, which must lose nothing. */
static const char *find_doubt(const struct restore_plan *p)
{
    const struct backup_dir *backup = p->backup;
    const struct point *point = &backup->point;
    uint64_t complete_s = point->number != 0 ? point->complete_s : backup->info.complete_s;

    if (backup->info.has_points != 0 && point->number == 0)
        return "without a recovery point, the volumes can only be restored as they are, and without the policies";
    if (complete_s == 0)
        return "no run of this backup was complete: files, disks, buckets or file systems may be missing";
    if (p->options->in_place && point->number != 0 && !is_at_newest_point(backup))
        return "the newest recovery point cannot be read: the promotion of an earlier one removes all newer data";
    if (p->options->in_place && backup->info.failed_run == point->number + 1)
        return "the last run of this backup was incomplete: files, disks, buckets or file systems may be missing or outdated";
    if (point_ends_wait(point, backup->info.refused_s) && (p->options->in_place || point->outage_s == 0))
        return "the recovery point is incomplete, and may have damaged disks, buckets or file systems";
    return NULL;
}

/* A single run does not record why it has failed. */
static bool may_have_found_damage(const struct backup_dir *backup)
{
    return backup->info.failed_run == backup->point.number + 1 || point_has_loss(&backup->point) ||
           point_ends_wait(&backup->point, backup->info.refused_s);
}

/* ---- the plan ---- */

static uint32_t add_to_crc(uint32_t crc, uint64_t number)
{
    uint8_t bytes[sizeof number];

    be64_put(bytes, number);
    return crc32c(crc, bytes, sizeof bytes);
}

/* Replaces digits that are neither part of the backup's id nor changed by uuid_make_successor(). */
static void derive_cluster_id(struct restore_plan *p)
{
    static const uint8_t places[] = {9, 10, 11, 12, 15, 16, 17, 20};
    const struct backup_dir *backup = p->backup;
    uint32_t crc = add_to_crc(0, backup->point.number);

    crc = add_to_crc(crc, backup->info.complete_s);
    for (size_t i = 0; i < p->changes.added_count; i++) {
        const struct fid *root = &p->changes.added[i].fid;

        crc = add_to_crc(crc, root->key);
        crc = add_to_crc(crc, (uint64_t)root->volume_id << 32 | root->cookie);
    }
    memcpy(p->cluster_id, backup->info.restored_id, sizeof p->cluster_id);
    for (size_t i = 0; i < ARRAY_LEN(places); i++)
        p->cluster_id[places[i]] = "0123456789abcdef"[crc >> (4 * i) & 0xf];
    p->source.cluster_id = p->cluster_id;
}

int restore_plan_make(struct restore_plan *p)
{
    if (restore_source_init(&p->source, p->backup) != 0 || find_missing(p) != 0)
        return console_error(p->console, "out of memory");
    for (size_t i = 0; i < p->backup->count; i++)
        check_volume(p, &p->backup->volumes[i], &p->source.volumes[i]);
    fingerprints_compare(p->backup, p->console);
    p->source.may_lack_needles = may_have_found_damage(p->backup);
    if (p->hooks->prepare(p->hooks->arg, &p->source, &p->changes) != 0) {
        p->console->status = 1;
        return 1;
    }
    const char *doubt = find_doubt(p);
    p->is_doubtful = doubt != NULL;
    if (p->is_doubtful)
        restore_note_loss(&p->source, LOSS_INCOMPLETE, "%s", doubt);
    derive_cluster_id(p);
    return 0;
}

void restore_plan_release(struct restore_plan *p)
{
    free(p->source.missing);
    restore_source_release(&p->source);
    text_release(&p->unaccepted);
}
