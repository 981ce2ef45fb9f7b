/* dfs restore: imports the volumes of a backup into a store, in the same way as volumes from another server.
 *
 * The result is a new cluster with its own id, so a test restore cannot mix with the original cluster.  Each directory has
 * a marker file from before its first volume until the restore is complete, and no server starts on a directory with that file. */
#include <inttypes.h>
#include <stdlib.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "net/health/advice.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "net/text/reporter.h"
#include "volume/engine/store.h"
#include "volume/engine/tools/backup_dir.h"
#include "volume/engine/tools/choice.h"
#include "volume/engine/tools/live_records.h"
#include "volume/engine/tools/restore_source.h"
#include "volume/engine/tools/tools.h"

#define SLOTS 1000000u /* only free space limits a restore */
#define POINT_NOTE "With -at '%.100s', it has chosen the recovery point of second "

struct restore {
    const struct file_tool_options *options;
    const struct restore_hooks *hooks;
    struct console console;
    struct backup_dir backup_dir;
    struct store *store;
    struct restore_source source;
    struct restore_changes changes;
    char *piece; /* RAW_PIECE_BYTES */
    uint64_t volumes, files;
    bool left_out;
};

/* ---- the marker ---- */

bool restore_is_unfinished(const char *dir)
{
    char path[PATH_MAX];
    struct backup_info info;
    struct stat st;

    if (backup_dir_read_info(dir, &info) == 0 && info.has_points != 0 && info.promotion != PROMOTION_CLEANING) {
        log_error("'%s' is a backup with recovery points: `dfs restore -inPlace` turns it into a data directory", dir);
        return true;
    }
    if (disk_stat(restore_marker_path(dir, path), &st) != 0)
        return false;
    log_error("`dfs restore` has not finished in '%s': run it again.  To start without the volumes that it cannot restore, remove "
              "'%s'", dir, path);
    return true;
}

static int set_markers(struct restore *r, bool is_set)
{
    char note[RESTORE_MARKER_BYTES_MAX / 4] = "";
    int rc = 0;

    if (r->backup_dir.point.number != 0)
        snprintf(note, sizeof note, POINT_NOTE "%" PRIu64 ".\n", r->options->at, r->backup_dir.point.time_s);
    for (uint32_t i = 0; i < store_location_count(r->store) && rc == 0; i++) {
        struct location_info location;

        store_location_info(r->store, i, &location);
        rc = restore_set_marker(location.dir_as_given, is_set ? note : NULL, &r->console);
    }
    return rc;
}

/* The time of the point that an unfinished restore with the same -at has chosen, or 0. */
static uint64_t noted_time(const struct file_tool_options *o)
{
    char dir[PATH_MAX - NAME_MAX], path[PATH_MAX], note[RESTORE_MARKER_BYTES_MAX / 4];
    uint64_t time_s = 0;

    snprintf(note, sizeof note, POINT_NOTE, o->at);
    for (const char *rest = o->dirs; *rest != '\0' && time_s == 0; rest += strspn(rest, ",")) {
        size_t length = strcspn(rest, ","), n;
        char *text = NULL;

        snprintf(dir, sizeof dir, "%.*s", (int)length, rest);
        rest += length;
        const char *found =
            disk_read_file(restore_marker_path(dir, path), RESTORE_MARKER_BYTES_MAX, &text, &n) == 0 ? strstr(text, note) : NULL;
        time_s = found != NULL ? strtoull(found + strlen(note), NULL, 10) : 0;
        free(text);
    }
    return time_s;
}

/* A mirror adds points and an age such as "30m" moves on, but the volumes that are restored already fit only their own point. */
static uint64_t time_to_restore(struct restore *r, const char *backup)
{
    struct point_list list = {0};
    uint64_t time_s = noted_time(r->options);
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
static int copy_file(struct restore *r, const struct backup_volume *n, struct arrival *a, enum arrival_file file, bool *changed)
{
    uint32_t crc = 0;
    uint64_t end = file != ARRIVAL_VIF ? n->bytes[file] : 0;
    int fd = -1, rc = backup_dir_read_file(&r->backup_dir, n, file, &fd);

    if (rc == DFS_ENOTFOUND && file == ARRIVAL_VIF) { /* a volume opens without one */
        console_error(&r->console, "the .vif of volume %u is missing from the backup: the volume is restored without it", n->id);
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
    for (uint64_t at = end; rc == 0 && file != ARRIVAL_VIF && at < n->stored_bytes[file]; at += RAW_PIECE_BYTES) {
        size_t bytes = (size_t)min_u64(n->stored_bytes[file] - at, RAW_PIECE_BYTES);

        if (disk_read(fd, r->piece, bytes, at, NULL) == 0)
            crc = crc32c(crc, r->piece, bytes);
    }
    disk_close(&fd);
    *changed |= file != ARRIVAL_VIF && n->has_crc != 0 && crc != n->crc[file];
    if (rc != 0)
        snprintf(a->why, sizeof a->why, "its %s: %s", backup_suffixes[file], rc == DFS_ESHORT ? "truncated" : dfs_err_text(rc));
    return rc;
}

static int change_volume(struct restore *r, const struct backup_volume *n, uint64_t dat_bytes, restore_append_fn *append, void *arg)
{
    return restore_source_change(&r->source, (size_t)(n - r->backup_dir.volumes), dat_bytes, &r->changes, append, arg);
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

static bool select_records(const struct restore *r, const struct backup_volume *n, struct live_records *out)
{
    return live_records_select(out, &r->backup_dir, n, r->changes.garbage);
}

/* Whether that is the length of a copy of dat_bytes with its changes. */
static bool has_length(struct restore *r, const struct backup_volume *n, const struct volume_info *info, uint64_t dat_bytes)
{
    uint64_t added_bytes = 0;

    return change_volume(r, n, dat_bytes, count_dat_bytes, &added_bytes) == 0 && info->dat_bytes == dat_bytes + added_bytes;
}

/* Two states may have live records of the same length, but one of them then has a newer record. */
static bool is_restored(struct restore *r, const struct backup_volume *n, const struct volume_info *info)
{
    struct live_records live;
    bool is_same;

    if (select_records(r, n, &live))
        is_same = has_length(r, n, info, live.needed_bytes) &&
                  (info->dat_bytes > live.needed_bytes || live_records_have_newest(&live, info->last_append_ns));
    else
        is_same = has_length(r, n, info, n->bytes[ARRIVAL_DAT]);
    live_records_close(&live);
    return is_same && info->compact_revision == n->revision;
}

static bool never(void *arg)
{
    (void)arg;
    return false;
}

/* A volume of virtual disks may be longer than any disk, because most of it is holes. */
static int begin_arrival(const struct restore *r, const struct backup_volume *n, struct arrival *a)
{
    char path[PATH_MAX];
    struct stat st;
    int rc = arrival_begin(a);

    if (rc != DFS_ENOSPC || disk_stat(backup_dir_path(&r->backup_dir, n, backup_suffixes[ARRIVAL_DAT], path), &st) != 0)
        return rc;
    a->expected_bytes = (uint64_t)st.st_blocks * S_BLKSIZE + n->bytes[ARRIVAL_IDX];
    a->why[0] = '\0';
    return arrival_begin(a);
}

static int copy_whole(struct restore *r, const struct backup_volume *n, struct arrival *a, bool *changed)
{
    int rc = begin_arrival(r, n, a);

    for (enum arrival_file f = ARRIVAL_DAT; f <= ARRIVAL_IDX && rc == 0; f++)
        rc = copy_file(r, n, a, f, changed);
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

static int copy_volume(struct restore *r, const struct backup_volume *n, struct arrival *a, bool *changed)
{
    struct live_records live;
    int rc;

    if (select_records(r, n, &live))
        rc = copy_live(&live, a, changed);
    else
        rc = copy_whole(r, n, a, changed);
    live_records_close(&live);
    if (rc != 0)
        return rc;
    return copy_file(r, n, a, ARRIVAL_VIF, changed);
}

static void bring(struct restore *r, const struct backup_volume *n)
{
    struct arrival a = {.store = r->store, .volume_id = n->id, .collection = n->collection, .cancelled = never,
                        .expected_bytes = n->bytes[ARRIVAL_DAT] + n->bytes[ARRIVAL_IDX]};
    bool changed = false;
    int rc = copy_volume(r, n, &a, &changed);

    if (rc == 0)
        rc = change_volume(r, n, a.bytes[ARRIVAL_DAT], append_to_arrival, &a);
    if (rc == 0)
        rc = arrival_verify(&a);
    if (rc == DFS_ECORRUPT) /* this may be the last copy of the other files */
        console_error(&r->console, "volume %u is damaged, and is restored as it is: `dfs check` lists what is lost", n->id);
    else if (rc == 0 && changed)
        console_error(&r->console,
                      "volume %u has changed in the backup, and is restored as it is: the file contents are intact, "
                      "but an id, a name, a type or a deletion may be wrong",
                      n->id);
    if (rc == 0 || rc == DFS_ECORRUPT)
        rc = arrival_mount(&a);
    if (rc != 0)
        console_error(&r->console, "volume %u is not restored: %s", n->id, a.why[0] != '\0' ? a.why : dfs_err_text(rc));
    arrival_release(&a);
}

static void restore_volume(struct restore *r, const struct backup_volume *n)
{
    struct volume_info info;

    if (n->bytes[ARRIVAL_DAT] == 0)
        console_error(&r->console, "volume %u is not restored: its .backup cannot be read; copy its files by hand", n->id);
    else if (!store_volume_info(r->store, n->id, &info))
        bring(r, n);
    else if (!is_restored(r, n, &info))
        r->left_out |= console_error(&r->console, "volume %u of an earlier restore differs from the backup: specify an empty "
                                                  "directory", n->id) != 0;
    if (store_volume_info(r->store, n->id, &info)) {
        r->volumes++;
        r->files += info.live_count;
    } else {
        r->left_out = true;
    }
    r->console.done_bytes += n->bytes[ARRIVAL_DAT];
}

static void restore_all(struct restore *r)
{
    const struct backup_dir *s = &r->backup_dir;
    struct console *c = &r->console;

    for (size_t i = 0; i < s->count; i++)
        c->total_bytes += volume_choice_has(r->options->volumes, s->volumes[i].id) ? s->volumes[i].bytes[ARRIVAL_DAT] : 0;
    for (size_t i = 0; i < s->count; i++)
        if (volume_choice_has(r->options->volumes, s->volumes[i].id))
            restore_volume(r, &s->volumes[i]);
    if (c->total_bytes == 0 && (s->point.number == 0 || s->point.count > 0 || r->options->volumes[0] != '\0'))
        console_error(c, "the backup has none of the requested volumes");
    if (s->count < s->info.volumes)
        console_error(c, "%s missing from the backup", phrase_count(s->info.volumes - s->count, "volume is", "volumes are").text);
    console_say(c, "%s restored, with %s.", phrase_count(r->volumes, "volume is", "volumes are").text,
                phrase_count(r->files, "file", "files").text);
    restore_say_time(s, c);
}

/* ---- directories ---- */

/* Each directory must be empty, or belong to an interrupted restore. */
static int check_dirs(struct restore *r)
{
    for (uint32_t i = 0; i < store_location_count(r->store); i++) {
        struct location_info location;
        struct cluster_mark mark;

        store_location_info(r->store, i, &location);
        store_cluster(r->store, i, &mark);
        if (mark.id[0] != '\0' ? strcmp(mark.id, r->backup_dir.info.restored_id) != 0 || mark.term != 0 : location.volumes > 0)
            return console_error(&r->console, "'%s' is already a server's data directory: restore into an empty directory",
                                 location.dir_as_given);
    }
    return 0;
}

/* The master's state is durable before the first volume is restored.  It names all volumes, so a master may start at any time from
 * then on. */
static int populate_store(struct restore *r, const char *master_dir)
{
    const struct backup_info *l = &r->backup_dir.info;
    struct cluster_mark mark = {.volume_id = (uint32_t)l->max_volume_id};
    int rc = set_markers(r, true);

    memcpy(mark.id, l->restored_id, sizeof l->restored_id);
    if (rc == 0 && master_dir[0] != '\0')
        rc = r->hooks->seed(r->hooks->arg, &r->source, master_dir);
    if (rc == 0)
        rc = store_join_cluster(r->store, &mark, true);
    if (rc == 0)
        rc = store_load_start(r->store);
    if (rc != 0)
        return rc;
    store_load_wait(r->store);
    restore_all(r);
    if (r->left_out)
        console_say(&r->console, "Fix the errors and run this command again before you start a server there. If space is short, "
                                 "add a directory to -dir. To do without the missing volumes, remove the file " RESTORE_MARKER_NAME
                                 " from each directory.");
    else if (set_markers(r, false) == 0 && master_dir[0] != '\0') /* dfs.ini would select the ports and peers of the original */
        console_say(&r->console, "If the service uses these directories, start it now. To test the restore instead, run: %s",
                    advice_command("dfs server -conf /dev/null -dir %s -master.dir %s", r->options->dirs, master_dir).text);
    return 0;
}

static int restore_into(struct restore *r, char *dirs)
{
    const struct file_tool_options *o = r->options;
    struct store_options so;
    char *rest;

    store_options_init(&so);
    store_options_min_free(&so, (struct min_free){0});
    for (char *dir = strtok_r(dirs, ",", &rest); dir != NULL; dir = strtok_r(NULL, ",", &rest)) {
        if (so.dir_count == STORE_LOCATIONS_MAX)
            return DFS_ETOOBIG;
        so.max_volumes[so.dir_count] = SLOTS;
        so.dirs[so.dir_count++] = dir;
    }
    int rc = store_open(&so, &r->store);
    if (rc != 0)
        return rc;
    if (check_dirs(r) == 0)
        rc = populate_store(r, o->master_dir[0] != '\0' || o->volumes[0] != '\0' ? o->master_dir : so.dirs[0]);
    store_stop(r->store);
    store_free(r->store);
    return rc;
}

int restore_source_use(const char *tool, const char *dir, uint64_t at_s, int (*use)(void *arg, struct restore_source *s), void *arg)
{
    struct console console = {.tool = tool};
    struct restore_source source = {0};
    struct backup_dir backup_dir;
    int status = backup_dir_open_at(&backup_dir, dir, at_s, &console);

    if (status == 0)
        status = restore_source_init(&source, &backup_dir) == 0 ? use(arg, &source) : console_error(&console, "out of memory");
    restore_source_release(&source);
    backup_dir_close(&backup_dir);
    return status;
}

int restore_main(const struct file_tool_options *o, const struct restore_hooks *hooks, int argc, char **argv)
{
    struct restore r = {.options = o, .hooks = hooks};
    int rc = 0;

    if (argc != 1 || o->dirs[0] == '\0')
        return console_usage("restore", "specify the backup directory, and the new data directories with -dir");
    if (console_start(&r.console, "restore") != 0)
        return 1;
    char *dirs = strdup(o->dirs);
    r.piece = malloc(RAW_PIECE_BYTES);
    if (backup_dir_open_at(&r.backup_dir, argv[0], time_to_restore(&r, argv[0]), &r.console) == 0)
        rc = dirs != NULL && r.piece != NULL ? restore_source_init(&r.source, &r.backup_dir) : DFS_ENOMEM;
    if (rc == 0 && r.console.status == 0)
        r.console.status = hooks->prepare(hooks->arg, &r.source, &r.changes);
    if (rc == 0 && r.console.status == 0)
        rc = restore_into(&r, dirs);
    if (rc != 0)
        console_error(&r.console, "nothing is restored: %s", dfs_err_text(rc));
    restore_source_release(&r.source);
    backup_dir_close(&r.backup_dir);
    free(r.piece);
    free(dirs);
    return r.console.status;
}
