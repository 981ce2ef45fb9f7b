/* Reads and writes the metadata of a backup directory, and commits updates of its volumes atomically. */
#include "volume/backup/backup_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <stdlib.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/health/file_error.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/memory.h"
#include "net/text/jsonw.h"
#include "net/text/reporter.h"
#include "volume/backup/point_lengths.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/damage_mark.h"
#include "volume/engine/files/json_trailer.h"
#include "volume/engine/location/location_names.h"
#include "volume/engine/records/salvage.h"

#define META_FORMAT     1
#define INFO_FORMAT     3 /* format 1 has no points, and format 2 has never dropped a record between two of them */
#define META_SUFFIX     BACKUP_META_SUFFIX
#define JSON_BYTES_MAX  4096u
#define SAVED_BYTES_MAX (480u << 20)
#define LOCK_POLL_MS    200u

const char *const backup_suffixes[ARRIVAL_FILES] = {".dat", ".idx", ".vif"};
const char *const backup_next_suffixes[ARRIVAL_FILES] = {".next-dat", ".next-idx", ".next-vif"};
const char *const backup_saved_names[SAVED_PARTS] = {"dfs.journals", "dfs.policies"};

/* ---- metadata files ---- */

struct field {
    const char *key;
    size_t offset;
    size_t text_cap; /* 0: a uint64_t */
    bool optional;   /* it is 0 or "" when the file lacks it */
    bool is_omitted_if_zero;
};

#define NEW_FIELD(key, owner, member)                                                                                              \
    {                                                                                                                              \
        key, offsetof(struct owner, member), 0, true, true                                                                         \
    }

static const struct field info_fields[] = {
    {"Cluster", offsetof(struct backup_info, cluster_id), UUID_BYTES + 1, false, false},
    {"Heir", offsetof(struct backup_info, restored_id), UUID_BYTES + 1, false, false},
    {"KeyCeiling", offsetof(struct backup_info, key_ceiling), 0, false, false},
    {"MaxVolumeId", offsetof(struct backup_info, max_volume_id), 0, false, false},
    {"CompleteSecond", offsetof(struct backup_info, complete_s), 0, false, false},
    {"Volumes", offsetof(struct backup_info, volumes), 0, false, false},
    NEW_FIELD("MinReplicas", backup_info, min_replicas),
    NEW_FIELD("BalanceMode", backup_info, balance_mode),
    NEW_FIELD("AutoReplication", backup_info, has_auto_replication),
    {"Allowlist", offsetof(struct backup_info, allowlist), SAVED_ALLOWLIST_BYTES, true, true},
    NEW_FIELD("Points", backup_info, has_points),
    NEW_FIELD("KeepSeconds", backup_info, keep_s),
    NEW_FIELD("Promotion", backup_info, promotion),
    NEW_FIELD("RefusedSecond", backup_info, refused_s),
    NEW_FIELD("FailedRun", backup_info, failed_run),
    {"OutdatedVolumes", offsetof(struct backup_info, outdated_volumes), OUTDATED_VOLUMES_BYTES, true, true},
    NEW_FIELD("LastPoint", backup_info, last_point),
    NEW_FIELD("LastPointSecond", backup_info, last_point_s),
    NEW_FIELD("VolumesFingerprint", backup_info, volumes_fingerprint),
    NEW_FIELD("JournalsFingerprint", backup_info, saved_fingerprints[SAVED_JOURNALS]),
    NEW_FIELD("PoliciesFingerprint", backup_info, saved_fingerprints[SAVED_POLICIES]),
    {0},
};

static const struct field volume_fields[] = {
    {"Server", offsetof(struct backup_volume, server), ADDR_TEXT_MAX, false, false},
    {"DatBytes", offsetof(struct backup_volume, bytes[ARRIVAL_DAT]), 0, false, false},
    {"IdxBytes", offsetof(struct backup_volume, bytes[ARRIVAL_IDX]), 0, false, false},
    {"Revision", offsetof(struct backup_volume, revision), 0, false, false},
    {"OffsetBytes", offsetof(struct backup_volume, offset_width), 0, false, false},
    {"Corrupt", offsetof(struct backup_volume, corrupt), 0, false, false},
    {"Swapping", offsetof(struct backup_volume, swapping), 0, false, false},
    {"HasCrc", offsetof(struct backup_volume, has_crc), 0, true, false},
    {"DatCrc", offsetof(struct backup_volume, crc[ARRIVAL_DAT]), 0, true, false},
    {"IdxCrc", offsetof(struct backup_volume, crc[ARRIVAL_IDX]), 0, true, false},
    NEW_FIELD("VerifiedSecond", backup_volume, verified_s),
    NEW_FIELD("ChangedSecond", backup_volume, changed_s),
    NEW_FIELD("FileId", backup_volume, history.file_id),
    NEW_FIELD("DroppedRows", backup_volume, history.dropped_rows),
    NEW_FIELD("DroppedBytes", backup_volume, history.dropped_bytes),
    NEW_FIELD("Compactions", backup_volume, history.compactions),
    NEW_FIELD("CompactedRows", backup_volume, history.compacted_rows),
    NEW_FIELD("Holes", backup_volume, history.has_holes),
    NEW_FIELD("LiveBytes", backup_volume, history.live_bytes),
    NEW_FIELD("CleanRevision", backup_volume, history.clean_revision),
    NEW_FIELD("SourceDatBytes", backup_volume, history.source_bytes[ARRIVAL_DAT]),
    NEW_FIELD("SourceIdxBytes", backup_volume, history.source_bytes[ARRIVAL_IDX]),
    NEW_FIELD("SourceRevision", backup_volume, history.source_revision),
    NEW_FIELD("SourceOffsetBytes", backup_volume, history.source_width),
    NEW_FIELD("SourceTailCrc", backup_volume, history.source_tail_crc),
    NEW_FIELD("SourceStamp", backup_volume, history.etag),
    {0},
};

static int read_field(const json_t *value, const struct field *f, void *out)
{
    if (f->text_cap == 0 && (json_is_integer(value) || (f->optional && value == NULL)) && json_integer_value(value) >= 0)
        *(uint64_t *)out = (uint64_t)json_integer_value(value);
    else if (f->optional && value == NULL)
        *(char *)out = '\0';
    else if (json_is_string(value) && json_string_length(value) < f->text_cap)
        memcpy(out, json_string_value(value), json_string_length(value) + 1);
    else
        return DFS_ECORRUPT;
    return 0;
}

static int read_fields(const char *path, const struct field *fields, void *out)
{
    char *text;
    size_t n;
    int rc = disk_read_file(path, JSON_BYTES_MAX, &text, &n);

    if (rc != 0)
        return rc;
    if (json_trailer_verify(text, n, NULL, 0) == JSON_CORRECTED)
        log_warning("'%s' has a flipped bit, which its checksum has corrected", path);
    json_t *root = json_loadb(text, n, 0, NULL);
    if (json_integer_value(json_object_get(root, "Format")) > INFO_FORMAT)
        rc = DFS_EVERSION;
    for (const struct field *f = fields; f->key != NULL && rc == 0; f++)
        rc = read_field(json_object_get(root, f->key), f, (char *)out + f->offset);
    json_decref(root);
    free(text);
    return rc;
}

static int write_with_trailer(const char *path, struct bytes json)
{
    size_t n = 0;
    char *file = json_trailer_append(json, BYTES_NONE, &n);
    int rc = file != NULL ? disk_replace_file(path, file, n) : DFS_ENOMEM;

    free(file);
    return rc;
}

static int write_fields(const char *path, unsigned format, const struct field *fields, const void *in)
{
    struct bytes text;
    struct jsonw w;

    jsonw_init(&w, true);
    jsonw_object(&w);
    jsonw_put_u64(&w, "Format", format);
    for (const struct field *f = fields; f->key != NULL; f++) {
        const void *value = (const char *)in + f->offset;

        if (f->is_omitted_if_zero && (f->text_cap != 0 ? *(const char *)value == '\0' : *(const uint64_t *)value == 0))
            continue;
        if (f->text_cap != 0)
            jsonw_put_str(&w, f->key, value);
        else
            jsonw_put_u64(&w, f->key, min_u64(*(const uint64_t *)value, INT64_MAX));
    }
    jsonw_object_end(&w);
    int rc = jsonw_done(&w, &text);
    if (rc == 0)
        rc = write_with_trailer(path, text);
    jsonw_release(&w);
    return rc;
}

static const char *path_of(const struct backup_dir *backup, const char *name, char out[PATH_MAX])
{
    snprintf(out, PATH_MAX, "%s/%s", backup->dir, name);
    return out;
}

const char *backup_dir_path(const struct backup_dir *backup, const struct backup_volume *volume, const char *suffix,
                            char out[PATH_MAX])
{
    snprintf(out, PATH_MAX, "%s/%s%s%u%s", backup->dir, volume->collection, volume->collection[0] != '\0' ? "_" : "", volume->id,
             suffix);
    return out;
}

int backup_dir_read_info(const char *dir, struct backup_info *out)
{
    char path[PATH_MAX];

    *out = (struct backup_info){0};
    int rc = read_fields(path_of(&(struct backup_dir){.dir = dir}, BACKUP_INFO_NAME, path), info_fields, out);
    return rc == 0 && (!uuid_is_text(bytes_str(out->restored_id)) || out->max_volume_id > UINT32_MAX) ? DFS_ECORRUPT : rc;
}

int backup_dir_write_info(const struct backup_dir *backup)
{
    char path[PATH_MAX];

    return write_fields(path_of(backup, BACKUP_INFO_NAME, path), INFO_FORMAT, info_fields, &backup->info);
}

int backup_info_claim(struct backup_info *info, const struct backup_info *cluster, const char *dir, struct console *c)
{
    if (info->restored_id[0] == '\0')
        uuid_new(info->restored_id);
    else if (!uuid_continues(cluster->cluster_id, info->cluster_id))
        return console_error(c, "'%s' is the backup of another cluster (%s): use a new directory for this one (%s)", dir,
                             info->cluster_id, cluster->cluster_id);
    memcpy(info->cluster_id, cluster->cluster_id, sizeof info->cluster_id);
    info->key_ceiling = max_u64(info->key_ceiling, cluster->key_ceiling);
    info->max_volume_id = max_u64(info->max_volume_id, cluster->max_volume_id);
    info->min_replicas = cluster->min_replicas;
    info->balance_mode = cluster->balance_mode;
    info->has_auto_replication = cluster->has_auto_replication;
    if (cluster->allowlist[0] != '\0') /* a cluster loses its list only with its log */
        memcpy(info->allowlist, cluster->allowlist, sizeof info->allowlist);
    return 0;
}

int backup_dir_read_saved(const struct backup_dir *backup, enum saved_part part, struct bytes *out)
{
    char path[PATH_MAX], *content = NULL;
    size_t n = backup->point.saved[part].n;
    int rc = 0;

    if (backup->point.number == 0)
        rc = disk_read_file(path_of(backup, backup_saved_names[part], path), SAVED_BYTES_MAX, &content, &n);
    else if (n == 0 || (content = malloc(n)) == NULL)
        rc = n == 0 ? DFS_ENOTFOUND : DFS_ENOMEM;
    else
        memcpy(content, backup->point.saved[part].p, n);
    if (rc == 0)
        *out = bytes_of(content, n);
    return rc;
}

int backup_dir_read_meta(const struct backup_dir *backup, struct backup_volume *volume)
{
    char path[PATH_MAX];
    int rc = read_fields(backup_dir_path(backup, volume, META_SUFFIX, path), volume_fields, volume);

    if (rc != 0)
        volume->bytes[ARRIVAL_DAT] = volume->bytes[ARRIVAL_IDX] = volume->swapping = 0;
    memcpy(volume->stored_bytes, volume->bytes, sizeof volume->bytes);
    return rc == DFS_ENOTFOUND || rc == DFS_ECORRUPT ? 0 : rc;
}

/* ---- the directory ---- */

int backup_volume_compare(const void *a, const void *b)
{
    const struct backup_volume *x = a, *y = b;

    return x->id != y->id ? (x->id > y->id) - (x->id < y->id) : strcmp(x->collection, y->collection);
}

static int take_name(const char *name, void *arg)
{
    struct backup_dir *backup = arg;
    struct backup_volume volume = {0};
    struct bytes base, collection;

    if (strcmp(name, LOCATION_UUID_NAME) == 0 || volume_name_id(bytes_str(name), &base) != 0)
        return backup->info.restored_id[0] == '\0' ? DFS_EEXIST : 0;
    if (!name_strip_suffix(bytes_str(name), META_SUFFIX, &base) || volume_base_parse(base, &collection, &volume.id) != 0 ||
        collection_name_text(collection, volume.collection) != 0)
        return 0;
    struct backup_volume *more = reallocarray(backup->volumes, backup->count + 1, sizeof *more);
    if (more == NULL)
        return DFS_ENOMEM;
    (void)backup_dir_read_meta(backup, &volume);
    backup->volumes = more;
    backup->volumes[backup->count++] = volume;
    return 0;
}

static int find_unrelated_file(const char *name, void *)
{
    return strcmp(name, LOCATION_LOCK_NAME) == 0 || strcmp(name, "lost+found") == 0 || strcmp(name, POINTS_DIR_NAME) == 0
               ? 0
               : DFS_EEXIST;
}

/* Keeps a mirror from removing points and compacting volumes. */
static int lock_points(struct backup_dir *backup, bool waits, struct console *c)
{
    char path[PATH_MAX];
    int rc;

    backup->points_lock_fd = -1;
    backup->locks_points = true;
    points_path(backup->dir, POINTS_LOCK_NAME, path);
    for (unsigned i = 0; (rc = disk_lock(path, &backup->points_lock_fd)) != 0; i++) {
        if (rc != DFS_EBUSY) /* the directory may be read-only */
            rc = disk_lock_existing(path, &backup->points_lock_fd);
        if (rc != DFS_EBUSY)
            break;
        if (!waits)
            return console_error(c, "cannot use '%s': a restore is reading it", backup->dir);
        if (i == 5)
            console_say(c, "Waiting for a compaction or another restore in '%s'.", backup->dir);
        clock_sleep_ms(LOCK_POLL_MS);
    }
    return 0;
}

enum use { TO_READ, TO_WRITE, TO_PROMOTE };

static int open_for(struct backup_dir *backup, const char *dir, enum use use, struct console *c)
{
    char path[PATH_MAX];
    bool to_write = use == TO_WRITE;

    *backup = (struct backup_dir){.dir = dir, .lock_fd = -1};
    if (dir[0] == '\0' || strlen(dir) >= PATH_MAX - 2 * NAME_MAX)
        return console_error(c, "the directory name is empty or too long");
    bool has_points = !to_write && backup_dir_read_info(dir, &backup->info) == 0 && backup->info.has_points != 0;
    path_of(backup, LOCATION_LOCK_NAME, path);
    int rc = to_write ? disk_mkdir(dir) : 0;
    if (rc == DFS_ENOTFOUND)
        return console_error(c, "cannot create '%s': its parent directory does not exist", dir);
    if (rc == 0 && !(has_points && use == TO_READ))
        rc = (to_write ? disk_lock : disk_lock_existing)(path, &backup->lock_fd);
    if (rc == DFS_EBUSY || (rc != 0 && to_write))
        return console_error(c, "cannot use '%s': %s", dir,
                             rc == DFS_EBUSY ? "another process has locked it" : phrase_file_errno(dir, path, errno).text);
    if (has_points && lock_points(backup, use == TO_READ, c) != 0)
        return 1;
    rc = backup_dir_read_info(dir, &backup->info);
    if (rc == DFS_ENOTFOUND && use == TO_PROMOTE && disk_stat(path_of(backup, LOCATION_UUID_NAME, path), &(struct stat){0}) == 0)
        return console_error(c, "'%s' is a data directory, not a backup: if it was a backup, its promotion is complete", dir);
    path_of(backup, BACKUP_INFO_NAME, path);
    if (rc == DFS_EACCES)
        return console_error(c, "there is no permission to read '%s': %s", path, phrase_file_error(dir, path, rc).text);
    if (rc != 0 && (rc != DFS_ENOTFOUND || !to_write))
        return console_error(c, "cannot read '%s', which every backup has: %s", path, dfs_err_text(rc));
    if (backup->info.promotion != PROMOTION_NONE && use != TO_PROMOTE)
        return console_error(c, "the promotion of '%s' has begun: run `dfs restore -inPlace` again to finish it", dir);
    return 0;
}

/* Such a volume would otherwise look damaged. */
static void explain_denied_volume(const struct backup_dir *backup, struct console *c)
{
    char path[PATH_MAX];

    for (size_t i = 0; i < backup->count; i++) {
        struct backup_volume volume = backup->volumes[i];

        if (volume.bytes[ARRIVAL_DAT] != 0 || backup_dir_read_meta(backup, &volume) != DFS_EACCES)
            continue;
        int status = c->status; /* the command may not need this volume */

        backup_dir_path(backup, &volume, META_SUFFIX, path);
        console_error(c, "cannot read '%s': %s", path, phrase_file_error(backup->dir, path, DFS_EACCES).text);
        c->status = status;
        return;
    }
}

static int list_volumes(struct backup_dir *backup, struct console *c)
{
    char path[PATH_MAX];
    int rc = disk_list(backup->dir, take_name, backup);

    if (backup->count > 0)
        qsort(backup->volumes, backup->count, sizeof *backup->volumes, backup_volume_compare);
    if (rc != 0)
        return console_error(c, "cannot use '%s': %s", backup->dir, rc == DFS_EEXIST ? "it is a data directory" : dfs_err_text(rc));
    if (backup->info.restored_id[0] == '\0' && disk_list(backup->dir, find_unrelated_file, NULL) == DFS_EEXIST)
        console_say(c, "'%s' is not empty and is not a backup. A new backup is created next to the existing files.", backup->dir);
    if (backup->info.restored_id[0] == '\0') /* the name of a new directory must be durable; the parent may not be readable */
        (void)disk_sync_folder(path_of(backup, "..", path));
    explain_denied_volume(backup, c);
    return 0;
}

/* A volume whose metadata is unreadable stays listed, without bytes. */
static void apply_point(struct backup_dir *backup)
{
    const struct point *p = &backup->point;
    size_t kept = 0;

    for (size_t i = 0; i < backup->count; i++) {
        struct backup_volume volume = backup->volumes[i];
        const struct point_volume *entry = bsearch(&volume.id, p->volumes, p->count, sizeof *p->volumes, order_by_u32);
        uint64_t bytes[ARRIVAL_VIF] = {0};

        if (entry == NULL || (volume.bytes[ARRIVAL_DAT] != 0 && !backup_volume_prefix(backup, &volume, entry, bytes)))
            continue;
        memcpy(volume.bytes, bytes, sizeof bytes);
        backup->volumes[i] = backup->volumes[kept];
        backup->volumes[kept++] = volume;
    }
    backup->unused_count = backup->count - kept;
    backup->count = kept;
    backup->info.volumes = p->count;
    backup->info.complete_s = p->time_s;
    backup->info.key_ceiling = p->key_ceiling;
}

bool backup_dir_report_missing_point(const char *dir, const struct backup_info *info, struct console *c)
{
    const struct point last = {.number = info->last_point, .time_s = info->last_point_s};
    struct point_list list;
    char path[PATH_MAX];
    int status = c->status;
    int rc = point_list_read(dir, &list);
    uint64_t newest = list.count > 0 ? list.v[list.count - 1].number : 0;

    free(list.v);
    if (rc != 0 || newest >= last.number)
        return false;
    console_error(c, "the newest recovery point, of %s, is missing: '%s'", phrase_time(last.time_s).text,
                  point_path(dir, &last, path));
    c->status = status;
    return true;
}

static int choose_point(struct backup_dir *backup, uint64_t at_s, struct console *c)
{
    if (at_s == 0 || at_s >= backup->info.last_point_s)
        (void)backup_dir_report_missing_point(backup->dir, &backup->info, c);
    return point_choose(backup->dir, at_s, &backup->point, c);
}

int backup_dir_select(struct backup_dir *backup, uint64_t at_s, struct console *c)
{
    if (choose_point(backup, at_s, c) != 0)
        return 1;
    apply_point(backup);
    return 0;
}

int backup_dir_open_other(const struct backup_dir *backup, uint64_t at_s, struct backup_dir *out, struct console *c)
{
    *out = (struct backup_dir){.dir = backup->dir, .info = backup->info, .lock_fd = -1};
    if (point_choose(backup->dir, at_s, &out->point, c) != 0 || list_volumes(out, c) != 0)
        return 1;
    apply_point(out);
    return 0;
}

int backup_dir_open_earlier(const struct backup_dir *backup, uint64_t number, struct backup_dir *out, struct console *c)
{
    struct point_list list;
    size_t at = 0;
    int rc = point_list_read(backup->dir, &list);

    *out = (struct backup_dir){
        .dir = backup->dir, .info = backup->info, .lock_fd = -1, .volumes = calloc(backup->count + 1, sizeof *backup->volumes)};
    while (rc == 0 && at < list.count && list.v[at].number != number)
        at++;
    if (rc == 0)
        rc = at < list.count ? point_read(backup->dir, &list.v[at], &out->point, c) : DFS_ENOTFOUND;
    free(list.v);
    if (rc != 0 || out->volumes == NULL)
        return rc != 0 ? rc : DFS_ENOMEM;
    for (; out->count < backup->count; out->count++)
        out->volumes[out->count] = backup->volumes[out->count];
    apply_point(out);
    return 0;
}

/* The point is read first, so that the metadata of the volumes is at least as new. */
int backup_dir_open_at(struct backup_dir *backup, const char *dir, uint64_t at_s, struct console *c)
{
    if (open_for(backup, dir, TO_READ, c) != 0)
        return 1;
    if (backup->info.has_points == 0)
        return at_s == 0 ? list_volumes(backup, c)
                         : console_error(c, "'%s' has no recovery points, because no run has had -keep", dir);
    int status = c->status, rc = choose_point(backup, at_s, c);

    if (rc == DFS_ENOTFOUND && at_s == 0) { /* the blobs must not be lost with one small file; a restore asks for consent */
        c->status = status;
        backup->info.complete_s = backup->info.volumes = 0;
        return list_volumes(backup, c);
    }
    if (rc != 0 || list_volumes(backup, c) != 0)
        return 1;
    apply_point(backup);
    return 0;
}

int backup_dir_open(struct backup_dir *backup, const char *dir, bool to_write, struct console *c)
{
    if (!to_write)
        return backup_dir_open_at(backup, dir, 0, c);
    return open_for(backup, dir, TO_WRITE, c) != 0 ? 1 : list_volumes(backup, c);
}

int backup_dir_open_beside(struct backup_dir *backup, const char *dir, struct console *c)
{
    return open_for(backup, dir, TO_READ, c) != 0 ? 1 : list_volumes(backup, c);
}

int backup_dir_open_to_promote(struct backup_dir *backup, const char *dir, struct console *c)
{
    return open_for(backup, dir, TO_PROMOTE, c) != 0 ? 1 : list_volumes(backup, c);
}

void backup_dir_close(struct backup_dir *backup)
{
    free(backup->volumes);
    point_release(&backup->point);
    disk_close(&backup->lock_fd);
    if (backup->locks_points)
        disk_close(&backup->points_lock_fd);
}

int backup_dir_add_missing(struct backup_dir *backup, const struct backup_volume *listed, size_t count)
{
    struct backup_volume *more = reallocarray(backup->volumes, backup->count + count + 1, sizeof *more);
    size_t had = backup->count;

    if (more == NULL)
        return DFS_ENOMEM;
    backup->volumes = more;
    for (size_t i = 0; i < count; i++) {
        if (bsearch(&listed[i], more, had, sizeof *more, backup_volume_compare) != NULL)
            continue;
        more[backup->count] = (struct backup_volume){.id = listed[i].id};
        memcpy(more[backup->count++].collection, listed[i].collection, sizeof listed[i].collection);
    }
    if (backup->count > had)
        qsort(more, backup->count, sizeof *more, backup_volume_compare);
    return 0;
}

struct backup_volume *backup_dir_find(const struct backup_dir *backup, const struct point_volume *entry)
{
    struct backup_volume *found = NULL;

    for (size_t i = lower_bound_u32(backup->volumes, sizeof *backup->volumes, (uint32_t)backup->count, entry->id);
         i < backup->count && backup->volumes[i].id == entry->id; i++)
        if (backup->volumes[i].history.file_id == entry->file_id || (found == NULL && backup->volumes[i].bytes[ARRIVAL_DAT] == 0))
            found = &backup->volumes[i];
    return found;
}

/* ---- a volume ---- */

bool backup_volume_prefix(const struct backup_dir *backup, const struct backup_volume *volume, const struct point_volume *entry,
                          uint64_t bytes[ARRIVAL_VIF])
{
    const struct volume_history *h = &volume->history;
    /* A difference that wraps around is longer than the files. */
    struct point_length length = {
        .point_rows = entry->rows, .rows = entry->rows - h->dropped_rows, .dat_bytes = entry->dat_bytes - h->dropped_bytes};

    if (entry->file_id != h->file_id)
        return false;
    if (entry->rows < h->compacted_rows && point_lengths_find(backup->dir, volume, &length) != 0)
        return false;
    if (length.rows > volume->bytes[ARRIVAL_IDX] / POINT_ROW_BYTES || length.dat_bytes < SUPERBLOCK_BYTES ||
        length.dat_bytes > volume->bytes[ARRIVAL_DAT])
        return false;
    bytes[ARRIVAL_DAT] = length.dat_bytes;
    bytes[ARRIVAL_IDX] = length.rows * POINT_ROW_BYTES;
    return true;
}

static int read_all(int fd, void *buf, size_t n, uint64_t pos)
{
    return disk_read(fd, buf, n, pos, NULL);
}

static int compute_crc(int fd, uint64_t bytes, int (*read_piece)(int fd, void *buf, size_t n, uint64_t pos), uint64_t *crc)
{
    char *piece = memory_io_buffer(RAW_PIECE_BYTES);
    int rc = piece != NULL ? 0 : DFS_ENOMEM;

    *crc = 0;
    disk_drop_cache(fd, 0, bytes);
    for (uint64_t at = 0; at < bytes && rc == 0; at += RAW_PIECE_BYTES) {
        size_t n = (size_t)min_u64(bytes - at, RAW_PIECE_BYTES);

        if ((rc = read_piece(fd, piece, n, at)) == 0)
            *crc = crc32c((uint32_t)*crc, piece, n);
    }
    free(piece);
    return rc;
}

int backup_file_crc(int fd, uint64_t bytes, uint64_t *crc)
{
    return compute_crc(fd, bytes, read_all, crc);
}

int backup_file_salvaged_crc(int fd, uint64_t bytes, uint64_t *crc)
{
    return compute_crc(fd, bytes, backup_file_salvage, crc);
}

static int read_fd(const void *fd, void *buf, size_t n, uint64_t pos)
{
    return disk_read(*(const int *)fd, buf, n, pos, NULL);
}

int backup_file_salvage(int fd, void *buf, size_t n, uint64_t pos)
{
    int rc = disk_read(fd, buf, n, pos, NULL);

    return rc == DFS_EIO ? salvage_pages(read_fd, &fd, buf, n, pos, 0) : rc;
}

bool backup_dir_is_marked(const struct backup_dir *backup, const struct backup_volume *volume)
{
    char path[PATH_MAX];
    struct stat st;

    return disk_stat(backup_dir_path(backup, volume, DAMAGE_MARK_SUFFIX, path), &st) == 0;
}

int backup_dir_mark(const struct backup_dir *backup, const struct backup_volume *volume)
{
    char path[PATH_MAX];
    int fd = -1;
    int rc = disk_open(backup_dir_path(backup, volume, DAMAGE_MARK_SUFFIX, path), O_RDONLY | O_CREAT, &fd);

    disk_close(&fd);
    return rc != 0 ? rc : disk_sync_folder(backup->dir);
}

int backup_dir_unmark(const struct backup_dir *backup, const struct backup_volume *volume)
{
    char path[PATH_MAX];

    return backup_dir_is_marked(backup, volume) ? disk_unlink(backup_dir_path(backup, volume, DAMAGE_MARK_SUFFIX, path)) : 0;
}

int backup_dir_read_file(const struct backup_dir *backup, const struct backup_volume *volume, enum arrival_file file, int *fd)
{
    char path[PATH_MAX];
    int rc = volume->swapping != 0 ? disk_open(backup_dir_path(backup, volume, backup_next_suffixes[file], path), O_RDONLY, fd)
                                   : DFS_ENOTFOUND;

    return rc != DFS_ENOTFOUND ? rc : disk_open(backup_dir_path(backup, volume, backup_suffixes[file], path), O_RDONLY, fd);
}

/* The files that the metadata refers to must have durable names first. */
static int write_volume_meta(const struct backup_dir *backup, struct backup_volume *volume, bool swapping)
{
    char path[PATH_MAX];
    int rc = disk_sync_folder(backup->dir);

    volume->swapping = swapping;
    return rc != 0 ? rc : write_fields(backup_dir_path(backup, volume, META_SUFFIX, path), META_FORMAT, volume_fields, volume);
}

int backup_dir_commit_appended(const struct backup_dir *backup, struct backup_volume *volume)
{
    char path[PATH_MAX];

    return write_fields(backup_dir_path(backup, volume, META_SUFFIX, path), META_FORMAT, volume_fields, volume);
}

int backup_dir_commit(const struct backup_dir *backup, struct backup_volume *volume)
{
    char from[PATH_MAX], to[PATH_MAX];
    int rc = write_volume_meta(backup, volume, true);

    for (int i = 0; i < ARRIVAL_FILES && rc == 0; i++) {
        rc = disk_rename(backup_dir_path(backup, volume, backup_next_suffixes[i], from),
                         backup_dir_path(backup, volume, backup_suffixes[i], to));
        rc = rc == DFS_ENOTFOUND ? 0 : rc;
    }
    return rc != 0 ? rc : write_volume_meta(backup, volume, false);
}

static int truncate_to(const char *path, uint64_t bytes)
{
    struct stat st;
    int fd = -1;

    if (disk_stat(path, &st) != 0 || (uint64_t)st.st_size <= bytes)
        return 0;
    int rc = disk_open(path, O_RDWR, &fd);
    if (rc == 0)
        rc = disk_truncate(fd, bytes);
    disk_close(&fd);
    return rc;
}

int backup_dir_recover(const struct backup_dir *backup, struct backup_volume *volume)
{
    char path[PATH_MAX];
    int rc = backup_dir_read_meta(backup, volume);

    if (volume->swapping != 0)
        return backup_dir_commit(backup, volume);
    for (int i = 0; i < ARRIVAL_FILES && rc == 0; i++) {
        rc = disk_unlink(backup_dir_path(backup, volume, backup_next_suffixes[i], path));
        if (rc == 0 && i != ARRIVAL_VIF && volume->bytes[ARRIVAL_DAT] != 0)
            rc = truncate_to(backup_dir_path(backup, volume, backup_suffixes[i], path), volume->bytes[i]);
    }
    return rc;
}

/* The metadata is removed last, so that the next run finds any remaining files. */
int backup_dir_remove(const struct backup_dir *backup, const struct backup_volume *volume)
{
    char path[PATH_MAX];
    int rc = backup_dir_unmark(backup, volume);

    for (int i = 0; i < ARRIVAL_FILES && rc == 0; i++)
        rc = disk_unlink(backup_dir_path(backup, volume, backup_suffixes[i], path));
    return rc != 0 ? rc : disk_unlink(backup_dir_path(backup, volume, META_SUFFIX, path));
}
