/* dfs restore: imports the volumes of a backup into a store, in the same way as volumes from another server.
 *
 * The result is a new cluster with its own id, so a test restore cannot mix with the original cluster. */
#include <stdlib.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "net/health/advice.h"
#include "net/sys/disk.h"
#include "net/sys/memory.h"
#include "net/text/reporter.h"
#include "volume/backup/backup_dir.h"
#include "volume/backup/live_records.h"
#include "volume/backup/outcome.h"
#include "volume/backup/restore_source.h"
#include "volume/backup/restore_target.h"
#include "volume/engine/store.h"
#include "volume/tools/choice.h"
#include "volume/tools/tools.h"

#define SLOTS 1000000u /* only free space limits a restore */

struct restore {
    const struct file_tool_options *options;
    const struct restore_hooks *hooks;
    struct console console;
    struct backup_dir backup_dir;
    struct store *store;
    struct restore_plan plan;
    struct restore_target target;
    char *piece; /* RAW_PIECE_BYTES */
    uint64_t volumes, files;
    bool left_out; /* a volume has failed for a reason that the operator can remove */
};

/* A mirror adds points and an age such as "30m" moves on, but the volumes that are restored already fit only their own point. */
static uint64_t time_to_restore(struct restore *r, const char *backup)
{
    struct point_list list = {0};
    uint64_t time_s = restore_target_noted_time(&r->target, r->options->at);
    bool exists = false;

    if (time_s != 0 && point_list_read(backup, &list) == 0)
        for (size_t i = 0; i < list.count; i++)
            exists |= list.v[i].time_s == time_s;
    free(list.v);
    if (exists)
        console_say(&r->console, "This continues the restore of the recovery point of %s.", phrase_time(time_s).text);
    return exists ? time_s : r->options->at_s;
}

/* ---- volumes ---- */

/* Sets *changed if the file differs from what the backup wrote.  Its CRC also covers what follows the recovery point. */
static int copy_file(struct restore *r, const struct backup_volume *volume, struct arrival *a, enum arrival_file file,
                     bool *changed)
{
    uint32_t crc = 0;
    uint64_t end = file != ARRIVAL_VIF ? volume->bytes[file] : 0;
    int fd = -1, rc = backup_dir_read_file(&r->backup_dir, volume, file, &fd);

    if (rc == DFS_ENOTFOUND && file == ARRIVAL_VIF) { /* a volume opens without one */
        console_error(&r->console, "the .vif of volume %u is missing from the backup: the volume is restored without it",
                      volume->id);
        return 0;
    }
    if (rc == 0 && file == ARRIVAL_VIF)
        rc = disk_size(fd, &end);
    while (rc == 0 && a->bytes[file] < end) {
        size_t bytes = (size_t)min_u64(end - a->bytes[file], RAW_PIECE_BYTES);

        rc = disk_read(fd, r->piece, bytes, a->bytes[file], NULL);
        if (rc != 0)
            break;
        crc = crc32c(crc, r->piece, bytes);
        rc = arrival_append(a, file, bytes_of(r->piece, bytes));
        console_progress(&r->console, a->bytes[ARRIVAL_DAT]);
    }
    for (uint64_t at = end; rc == 0 && file != ARRIVAL_VIF && at < volume->stored_bytes[file]; at += RAW_PIECE_BYTES) {
        size_t bytes = (size_t)min_u64(volume->stored_bytes[file] - at, RAW_PIECE_BYTES);

        if (disk_read(fd, r->piece, bytes, at, NULL) == 0)
            crc = crc32c(crc, r->piece, bytes);
    }
    disk_close(&fd);
    *changed |= file != ARRIVAL_VIF && volume->has_crc != 0 && crc != volume->crc[file];
    if (rc != 0)
        snprintf(a->why, sizeof a->why, "its %s: %s", backup_suffixes[file], rc == DFS_ESHORT ? "truncated" : dfs_err_text(rc));
    return rc;
}

static int change_volume(struct restore *r, const struct backup_volume *volume, uint64_t dat_bytes, restore_append_fn *append,
                         void *arg)
{
    return restore_source_change(&r->plan.source, (size_t)(volume - r->backup_dir.volumes), dat_bytes, &r->plan.changes, append,
                                 arg);
}

static int append_to_arrival(void *arrival, enum arrival_file file, struct bytes piece)
{
    return arrival_append(arrival, file, piece);
}

static int count_dat_bytes(void *bytes, enum arrival_file file, struct bytes piece)
{
    *(uint64_t *)bytes += file == ARRIVAL_DAT ? piece.n : 0;
    return 0;
}

static bool select_records(const struct restore *r, const struct backup_volume *volume, struct live_records *out)
{
    return live_records_select(out, &r->backup_dir, volume, r->plan.changes.garbage);
}

/* Whether that is the length of a copy of dat_bytes with its changes. */
static bool has_length(struct restore *r, const struct backup_volume *volume, const struct volume_info *info, uint64_t dat_bytes)
{
    uint64_t added_bytes = 0;

    return change_volume(r, volume, dat_bytes, count_dat_bytes, &added_bytes) == 0 && info->dat_bytes == dat_bytes + added_bytes;
}

/* Two states may have live records of the same length, but one of them then has a newer record. */
static bool is_restored(struct restore *r, const struct backup_volume *volume, const struct volume_info *info)
{
    struct live_records live;
    bool is_same;

    if (select_records(r, volume, &live))
        is_same = has_length(r, volume, info, live.needed_bytes) &&
                  (info->dat_bytes > live.needed_bytes || live_records_have_newest(&live, info->last_append_ns));
    else
        is_same = has_length(r, volume, info, volume->bytes[ARRIVAL_DAT]);
    live_records_close(&live);
    return is_same && info->compact_revision == volume->revision;
}

static bool never(void *)
{
    return false;
}

/* A volume of virtual disks may be longer than any disk, because most of it is holes. */
static int begin_arrival(const struct restore *r, const struct backup_volume *volume, struct arrival *a)
{
    char path[PATH_MAX];
    struct stat st;
    int rc = arrival_begin(a);

    if (rc != DFS_ENOSPC || disk_stat(backup_dir_path(&r->backup_dir, volume, backup_suffixes[ARRIVAL_DAT], path), &st) != 0)
        return rc;
    a->expected_bytes = (uint64_t)st.st_blocks * S_BLKSIZE + volume->bytes[ARRIVAL_IDX];
    a->why[0] = '\0';
    return arrival_begin(a);
}

static int copy_whole(struct restore *r, const struct backup_volume *volume, struct arrival *a, bool *changed)
{
    int rc = begin_arrival(r, volume, a);

    for (enum arrival_file f = ARRIVAL_DAT; f <= ARRIVAL_IDX && rc == 0; f++)
        rc = copy_file(r, volume, a, f, changed);
    return rc;
}

static int copy_live(const struct live_records *live, struct arrival *a, bool *changed)
{
    a->expected_bytes = live->needed_bytes + live->needed_rows * idx_row_bytes(live->offset_width);
    int rc = arrival_begin(a);
    if (rc != 0)
        return rc;
    return live_records_copy(live, append_to_arrival, a, changed);
}

static int copy_volume(struct restore *r, const struct backup_volume *volume, struct arrival *a, bool *changed)
{
    struct live_records live;
    int rc;

    if (select_records(r, volume, &live))
        rc = copy_live(&live, a, changed);
    else
        rc = copy_whole(r, volume, a, changed);
    live_records_close(&live);
    if (rc != 0)
        return rc;
    return copy_file(r, volume, a, ARRIVAL_VIF, changed);
}

/* The backup may have the last copy of the volume's other files.  But a damaged volume is not mounted unless the operator accepts
 * it, because the next attempt would take it for an intact one. */
static bool may_mount(struct restore *r, uint32_t id, bool is_corrupt, bool is_changed)
{
    if (is_corrupt)
        return restore_plan_lose_volume(&r->plan, id,
                                        "is damaged, and can only be restored as it is: `dfs check` lists what is lost");
    if (is_changed)
        return restore_plan_lose_volume(&r->plan, id,
                                        "has changed in the backup, and can only be restored as it is: the file contents are "
                                        "intact, but an id, a name, a type or a deletion may be wrong");
    return true;
}

/* The masters go on waiting for such a volume, and the status says how to write it off. */
static void report_failure(struct restore *r, const struct arrival *a, int rc)
{
    char what[sizeof a->why + 32];

    snprintf(what, sizeof what, "is not restored: %s", a->why[0] != '\0' ? a->why : dfs_err_text(rc));
    if (rc == DFS_ENOSPC || rc == DFS_ENOMEM) {
        console_error(&r->console, "volume %u %s", a->volume_id, what);
        r->left_out = true;
    } else {
        restore_plan_lose_volume(&r->plan, a->volume_id, what);
    }
}

static void bring(struct restore *r, const struct backup_volume *volume)
{
    struct arrival a = {.store = r->store,
                        .volume_id = volume->id,
                        .collection = volume->collection,
                        .cancelled = never,
                        .expected_bytes = volume->bytes[ARRIVAL_DAT] + volume->bytes[ARRIVAL_IDX]};
    bool changed = false;
    int rc = copy_volume(r, volume, &a, &changed);

    if (rc == 0)
        rc = change_volume(r, volume, a.bytes[ARRIVAL_DAT], append_to_arrival, &a);
    if (rc == 0)
        rc = arrival_verify(&a);
    bool is_corrupt = rc == DFS_ECORRUPT;
    if (is_corrupt)
        rc = 0;
    if (rc == 0 && may_mount(r, volume->id, is_corrupt, changed))
        rc = arrival_mount(&a);
    if (rc != 0)
        report_failure(r, &a, rc);
    arrival_release(&a);
}

static void restore_volume(struct restore *r, const struct backup_volume *volume)
{
    struct volume_info info;

    if (r->plan.source.volumes[volume - r->backup_dir.volumes].is_lost)
        return;
    if (store_volume_info(r->store, volume->id, &info) && !is_restored(r, volume, &info) &&
        (!r->target.was_unfinished || store_delete_volume(r->store, volume->id, false) != 0)) {
        console_error(&r->console, "volume %u of an earlier restore differs from the backup", volume->id);
        r->left_out = true;
    }
    if (!store_volume_info(r->store, volume->id, &info))
        bring(r, volume);
    if (store_volume_info(r->store, volume->id, &info)) {
        r->volumes++;
        r->files += info.live_count;
    }
    r->console.done_bytes += volume->bytes[ARRIVAL_DAT];
}

static void restore_all(struct restore *r)
{
    const struct backup_dir *backup = &r->backup_dir;
    struct console *c = &r->console;

    for (size_t i = 0; i < backup->count; i++)
        c->total_bytes += volume_choice_has(r->options->volumes, backup->volumes[i].id) ? backup->volumes[i].bytes[ARRIVAL_DAT] : 0;
    for (size_t i = 0; i < backup->count; i++)
        if (volume_choice_has(r->options->volumes, backup->volumes[i].id))
            restore_volume(r, &backup->volumes[i]);
    if (c->total_bytes == 0 && (r->options->volumes[0] != '\0' || (backup->point.number == 0 && backup->info.volumes == 0))) {
        console_error(c, "the backup has none of the requested volumes");
        r->left_out = true;
    }
    console_say(c, "%s restored, with %s.", phrase_count(r->volumes, "volume is", "volumes are").text,
                phrase_count(r->files, "file", "files").text);
    restore_say_time(backup, c);
}

/* ---- directories ---- */

/* The master's state is durable before the first volume is restored.  It names all volumes, so the status reports the missing ones
 * even if somebody removes the markers. */
static int populate_store(struct restore *r)
{
    struct cluster_mark mark = {.volume_id = (uint32_t)r->backup_dir.info.max_volume_id};
    int rc = 0;

    memcpy(mark.id, r->plan.cluster_id, sizeof mark.id);
    if (r->target.master_dir[0] != '\0')
        rc = r->hooks->seed(r->hooks->arg, &r->plan.source, r->target.master_dir);
    if (rc == 0)
        rc = store_join_cluster(r->store, &mark, true);
    if (rc == 0)
        rc = store_load_start(r->store);
    if (rc != 0)
        return rc;
    store_load_wait(r->store);
    restore_all(r);
    return 0;
}

static void finish(struct restore *r)
{
    const char *master_dir = r->target.master_dir;

    if (r->left_out)
        console_say(&r->console, "Fix the errors and run this command again before you start a server there. If space is short, "
                                 "add a directory to -dir.");
    if (restore_plan_reject_losses(&r->plan) != 0 || r->left_out)
        return;
    if (restore_target_finish(&r->target) != 0 || master_dir[0] == '\0')
        return;
    /* dfs.ini would select the ports and peers of the original. */
    console_say(
        &r->console, "If the service uses these directories, start it now. To test the restore instead, run: %s%s%s",
        advice_command("dfs server -conf /dev/null -dir %s -master.dir %s -master.minReplicas 1", r->options->dirs, master_dir)
            .text,
        r->plan.changes.has_s3 ? " -s3" : "", r->plan.changes.has_fs ? " -fs" : "");
}

static int restore_into_target(struct restore *r)
{
    struct store_options so;

    store_options_init(&so);
    store_options_min_free(&so, (struct min_free){0});
    for (; so.dir_count < r->target.dir_count; so.dir_count++) {
        so.max_volumes[so.dir_count] = SLOTS;
        so.dirs[so.dir_count] = r->target.dirs[so.dir_count];
    }
    int rc = store_open(&so, &r->store);
    if (rc != 0)
        return rc;
    rc = populate_store(r);
    if (rc == 0)
        finish(r);
    store_stop(r->store);
    store_free(r->store);
    return rc;
}

/* `dirs` is a copy of -dir, or NULL if memory has run out.  The target points into it.  Returns the exit status. */
static int reserve_target(struct restore *r, char *dirs)
{
    struct restore_target *t = &r->target;
    char *rest;

    *t = (struct restore_target){.hooks = r->hooks, .console = &r->console, .master_dir = r->options->master_dir};
    if (dirs == NULL)
        return console_error(&r->console, "out of memory");
    for (char *dir = strtok_r(dirs, ",", &rest); dir != NULL; dir = strtok_r(NULL, ",", &rest)) {
        if (t->dir_count == STORE_LOCATIONS_MAX)
            return console_error(&r->console, "-dir names more than %u directories", STORE_LOCATIONS_MAX);
        t->dirs[t->dir_count++] = dir;
    }
    if (t->master_dir[0] == '\0' && r->options->volumes[0] == '\0' && t->dir_count > 0)
        t->master_dir = t->dirs[0];
    return restore_target_reserve(t);
}

static void restore_backup(struct restore *r, const char *backup)
{
    int rc = 0;

    r->plan = (struct restore_plan){.options = r->options, .hooks = r->hooks, .console = &r->console, .backup = &r->backup_dir};
    int status = backup_dir_open_at(&r->backup_dir, backup, time_to_restore(r, backup), &r->console);
    if (status == 0)
        status = restore_plan_make(&r->plan);
    if (status == 0)
        status = restore_target_claim(&r->target, &r->plan);
    if (status == 0)
        rc = restore_into_target(r);
    if (rc != 0)
        console_error(&r->console, "nothing is restored: %s", dfs_err_text(rc));
    if (r->options->json && r->console.status == 0)
        outcome_print_restore(&r->backup_dir, r->volumes);
    restore_plan_release(&r->plan);
    backup_dir_close(&r->backup_dir);
}

void restore_mark_failed(const struct file_tool_options *o, const struct restore_hooks *hooks)
{
    struct restore r = {.options = o, .hooks = hooks, .console = {.tool = "restore"}};
    char *dirs = strdup(o->dirs);

    reserve_target(&r, dirs);
    free(dirs);
}

int restore_main(const struct file_tool_options *o, const struct restore_hooks *hooks, const char *backup)
{
    struct restore r = {.options = o, .hooks = hooks};

    if (console_start(&r.console, "restore") != 0)
        return 1;
    char *dirs = strdup(o->dirs);
    r.piece = memory_io_buffer(RAW_PIECE_BYTES);
    if (r.piece == NULL)
        console_error(&r.console, "out of memory");
    else if (reserve_target(&r, dirs) == 0)
        restore_backup(&r, backup);
    free(r.piece);
    free(dirs);
    return r.console.status;
}
