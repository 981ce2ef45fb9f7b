/* Reads and writes the metadata of a backup directory, and commits updates of its volumes atomically. */
#include "volume/engine/tools/backup_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <stdlib.h>

#include "needle/err.h"
#include "net/text/jsonw.h"
#include "volume/engine/location/disk_location.h"
#include "volume/engine/location/location_names.h"

#define FORMAT 1
#define META_SUFFIX    ".backup"
#define JSON_BYTES_MAX 4096u

const char *const backup_suffixes[ARRIVAL_FILES] = {".dat", ".idx", ".vif"};
const char *const backup_next_suffixes[ARRIVAL_FILES] = {".next-dat", ".next-idx", ".next-vif"};

/* ---- metadata files ---- */

struct field {
    const char *key;
    size_t offset;
    size_t text_cap; /* 0: a uint64_t */
    bool optional;   /* a number that is 0 when the file lacks it */
};

static const struct field info_fields[] = {
    {"Cluster", offsetof(struct backup_info, cluster_id), UUID_BYTES + 1, false},
    {"Heir", offsetof(struct backup_info, restored_id), UUID_BYTES + 1, false},
    {"KeyCeiling", offsetof(struct backup_info, key_ceiling), 0, false},
    {"MaxVolumeId", offsetof(struct backup_info, max_volume_id), 0, false},
    {"CompleteSecond", offsetof(struct backup_info, complete_s), 0, false},
    {"Volumes", offsetof(struct backup_info, volumes), 0, false},
    {0},
};

static const struct field volume_fields[] = {
    {"Server", offsetof(struct backup_volume, server), ADDR_TEXT_MAX, false},
    {"DatBytes", offsetof(struct backup_volume, bytes[ARRIVAL_DAT]), 0, false},
    {"IdxBytes", offsetof(struct backup_volume, bytes[ARRIVAL_IDX]), 0, false},
    {"Revision", offsetof(struct backup_volume, revision), 0, false},
    {"OffsetBytes", offsetof(struct backup_volume, offset_width), 0, false},
    {"Corrupt", offsetof(struct backup_volume, corrupt), 0, false},
    {"Swapping", offsetof(struct backup_volume, swapping), 0, false},
    {"HasCrc", offsetof(struct backup_volume, has_crc), 0, true},
    {"DatCrc", offsetof(struct backup_volume, crc[ARRIVAL_DAT]), 0, true},
    {"IdxCrc", offsetof(struct backup_volume, crc[ARRIVAL_IDX]), 0, true},
    {0},
};

static int read_field(const json_t *value, const struct field *f, void *out)
{
    if (f->text_cap == 0 && (json_is_integer(value) || (f->optional && value == NULL)) && json_integer_value(value) >= 0)
        *(uint64_t *)out = (uint64_t)json_integer_value(value);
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
    json_t *root = json_loadb(text, n, 0, NULL);
    if (json_integer_value(json_object_get(root, "Format")) > FORMAT)
        rc = DFS_EVERSION;
    for (const struct field *f = fields; f->key != NULL && rc == 0; f++)
        rc = read_field(json_object_get(root, f->key), f, (char *)out + f->offset);
    json_decref(root);
    free(text);
    return rc;
}

static int write_fields(const char *path, const struct field *fields, const void *in)
{
    struct bytes text;
    struct jsonw w;

    jsonw_init(&w, true);
    jsonw_object(&w);
    jsonw_put_u64(&w, "Format", FORMAT);
    for (const struct field *f = fields; f->key != NULL; f++) {
        const void *value = (const char *)in + f->offset;

        if (f->text_cap != 0)
            jsonw_put_str(&w, f->key, value);
        else
            jsonw_put_u64(&w, f->key, min_u64(*(const uint64_t *)value, INT64_MAX));
    }
    jsonw_object_end(&w);
    int rc = jsonw_done(&w, &text);
    if (rc == 0)
        rc = disk_replace_file(path, text.p, text.n);
    jsonw_release(&w);
    return rc;
}

static const char *path_of(const struct backup_dir *s, const char *name, char out[PATH_MAX])
{
    snprintf(out, PATH_MAX, "%s/%s", s->dir, name);
    return out;
}

const char *backup_dir_path(const struct backup_dir *s, const struct backup_volume *n, const char *suffix, char out[PATH_MAX])
{
    snprintf(out, PATH_MAX, "%s/%s%s%u%s", s->dir, n->collection, n->collection[0] != '\0' ? "_" : "", n->id, suffix);
    return out;
}

int backup_dir_write_info(const struct backup_dir *s)
{
    char path[PATH_MAX];

    return write_fields(path_of(s, BACKUP_INFO_NAME, path), info_fields, &s->info);
}

static int read_volume_meta(const struct backup_dir *s, struct backup_volume *n)
{
    char path[PATH_MAX];
    int rc = read_fields(backup_dir_path(s, n, META_SUFFIX, path), volume_fields, n);

    if (rc != 0)
        n->bytes[ARRIVAL_DAT] = n->bytes[ARRIVAL_IDX] = n->swapping = 0;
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
    struct backup_dir *s = arg;
    struct backup_volume n = {0};
    struct bytes base, collection;

    if (strcmp(name, LOCATION_UUID_NAME) == 0 || volume_name_id(bytes_str(name), &base) != 0)
        return s->info.restored_id[0] == '\0' ? DFS_EEXIST : 0;
    if (!name_strip_suffix(bytes_str(name), META_SUFFIX, &base) || volume_base_parse(base, &collection, &n.id) != 0 ||
        collection_name_text(collection, n.collection) != 0)
        return 0;
    struct backup_volume *more = reallocarray(s->volumes, s->count + 1, sizeof *more);
    if (more == NULL)
        return DFS_ENOMEM;
    (void)read_volume_meta(s, &n);
    s->volumes = more;
    s->volumes[s->count++] = n;
    return 0;
}

static int find_unrelated_file(const char *name, void *arg)
{
    (void)arg;
    return strcmp(name, LOCATION_LOCK_NAME) == 0 || strcmp(name, "lost+found") == 0 ? 0 : DFS_EEXIST;
}

int backup_dir_open(struct backup_dir *s, const char *dir, bool to_write, struct console *c)
{
    char path[PATH_MAX];

    *s = (struct backup_dir){.dir = dir, .lock_fd = -1};
    if (dir[0] == '\0' || strlen(dir) >= PATH_MAX - 2 * NAME_MAX)
        return console_error(c, "the directory name is empty or too long");
    int rc = to_write ? disk_mkdir(dir) : 0;
    if (rc == DFS_ENOTFOUND)
        return console_error(c, "cannot create '%s': its parent directory does not exist", dir);
    if (rc == 0)
        rc = (to_write ? disk_lock : disk_lock_existing)(path_of(s, LOCATION_LOCK_NAME, path), &s->lock_fd);
    if (rc == DFS_EBUSY || (rc != 0 && to_write))
        return console_error(c, "cannot use '%s': %s", dir, rc == DFS_EBUSY ? "another process has locked it" : strerror(errno));
    rc = read_fields(path_of(s, BACKUP_INFO_NAME, path), info_fields, &s->info);
    if (rc == 0 && (!uuid_is_text(bytes_str(s->info.restored_id)) || s->info.max_volume_id > UINT32_MAX))
        rc = DFS_ECORRUPT;
    if (rc != 0 && (rc != DFS_ENOTFOUND || !to_write))
        return console_error(c, "cannot read '%s', which every backup has: %s", path,
                             rc == DFS_EREADONLY ? "no permission" : dfs_err_text(rc));
    rc = disk_list(dir, take_name, s);
    if (rc != 0)
        return console_error(c, "cannot use '%s': %s", dir, rc == DFS_EEXIST ? "it is a data directory" : dfs_err_text(rc));
    if (s->info.restored_id[0] == '\0' && disk_list(dir, find_unrelated_file, NULL) == DFS_EEXIST)
        console_say(c, "'%s' is not empty and is not a backup. A new backup is created next to the existing files.", dir);
    if (s->info.restored_id[0] == '\0') /* the name of a new directory must be durable; the parent may not be readable */
        (void)disk_sync_folder(path_of(s, "..", path));
    if (s->count > 0)
        qsort(s->volumes, s->count, sizeof *s->volumes, backup_volume_compare);
    return 0;
}

void backup_dir_close(struct backup_dir *s)
{
    free(s->volumes);
    disk_close(&s->lock_fd);
}

/* ---- a volume ---- */

int backup_dir_read_file(const struct backup_dir *s, const struct backup_volume *n, enum arrival_file file, int *fd)
{
    char path[PATH_MAX];
    int rc = n->swapping != 0 ? disk_open(backup_dir_path(s, n, backup_next_suffixes[file], path), O_RDONLY, fd) : DFS_ENOTFOUND;

    return rc != DFS_ENOTFOUND ? rc : disk_open(backup_dir_path(s, n, backup_suffixes[file], path), O_RDONLY, fd);
}

/* The files that the metadata refers to must have durable names first. */
static int write_volume_meta(const struct backup_dir *s, struct backup_volume *n, bool swapping)
{
    char path[PATH_MAX];
    int rc = disk_sync_folder(s->dir);

    n->swapping = swapping;
    return rc != 0 ? rc : write_fields(backup_dir_path(s, n, META_SUFFIX, path), volume_fields, n);
}

int backup_dir_commit(const struct backup_dir *s, struct backup_volume *n)
{
    char from[PATH_MAX], to[PATH_MAX];
    int rc = write_volume_meta(s, n, true);

    for (int i = 0; i < ARRIVAL_FILES && rc == 0; i++) {
        rc = disk_rename(backup_dir_path(s, n, backup_next_suffixes[i], from), backup_dir_path(s, n, backup_suffixes[i], to));
        rc = rc == DFS_ENOTFOUND ? 0 : rc;
    }
    return rc != 0 ? rc : write_volume_meta(s, n, false);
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

int backup_dir_recover(const struct backup_dir *s, struct backup_volume *n)
{
    char path[PATH_MAX];
    int rc = read_volume_meta(s, n);

    if (n->swapping != 0)
        return backup_dir_commit(s, n);
    for (int i = 0; i < ARRIVAL_FILES && rc == 0; i++) {
        rc = disk_unlink(backup_dir_path(s, n, backup_next_suffixes[i], path));
        if (rc == 0 && i != ARRIVAL_VIF && n->bytes[ARRIVAL_DAT] != 0)
            rc = truncate_to(backup_dir_path(s, n, backup_suffixes[i], path), n->bytes[i]);
    }
    return rc;
}

/* The metadata is removed last, so that the next run finds any remaining files. */
int backup_dir_remove(const struct backup_dir *s, const struct backup_volume *n)
{
    char path[PATH_MAX];
    int rc = 0;

    for (int i = 0; i < ARRIVAL_FILES && rc == 0; i++)
        rc = disk_unlink(backup_dir_path(s, n, backup_suffixes[i], path));
    return rc != 0 ? rc : disk_unlink(backup_dir_path(s, n, META_SUFFIX, path));
}
