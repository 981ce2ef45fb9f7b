/* Finds the files of a volume in old data directories. */
#include "volume/backup/seed_dirs.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

#include "needle/err.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/files/volume_vif.h"
#include "volume/engine/map/needle_map.h"
#include "volume/engine/raw/index_check.h"

static int add_dir(struct seed_dirs *s, const char *dir, struct console *c)
{
    char path[PATH_MAX];
    struct stat st;

    if (s->count == STORE_LOCATIONS_MAX || strlen(dir) >= PATH_MAX - 2 * NAME_MAX)
        return console_error(c, "-seed names more than %d directories, or one with too long a name", STORE_LOCATIONS_MAX);
    int rc = disk_stat(dir, &st);
    if (rc != 0 || !S_ISDIR(st.st_mode))
        return console_error(c, "cannot use the seed '%s': %s", dir, strerror(rc != 0 ? errno : ENOTDIR));
    snprintf(path, sizeof path, "%s/" LOCATION_LOCK_NAME, dir);
    s->dirs[s->count] = dir;
    s->lock_fds[s->count] = -1;
    if (disk_lock_existing(path, &s->lock_fds[s->count++]) == DFS_EBUSY)
        return console_error(c, "the seed '%s' is in use by a server or another tool: stop that first", dir);
    return 0;
}

int seed_dirs_open(struct seed_dirs *s, const char *list, struct console *c)
{
    char *rest;

    *s = (struct seed_dirs){.names = strdup(list)};
    if (s->names == NULL)
        return console_error(c, "%s", dfs_err_text(DFS_ENOMEM));
    for (char *dir = strtok_r(s->names, ",", &rest); dir != NULL; dir = strtok_r(NULL, ",", &rest))
        if (add_dir(s, dir, c) != 0)
            return 1;
    return 0;
}

void seed_dirs_close(struct seed_dirs *s)
{
    for (uint32_t i = 0; i < s->count; i++)
        disk_close(&s->lock_fds[i]);
    free(s->names);
    *s = (struct seed_dirs){0};
}

static int note_record(void *records, const struct idx_row *row)
{
    return idx_row_deletes(row) ? 0 : needle_map_put(records, row->key, row->offset, row->size, NULL, NULL);
}

static int load_index(const struct backup_dir *seed, const struct backup_volume *volume, struct needle_map **records)
{
    char path[PATH_MAX];
    struct volume_vif vif;
    uint64_t bytes = 0;
    bool is_wide =
        volume_vif_read(backup_dir_path(seed, volume, backup_suffixes[ARRIVAL_VIF], path), &vif) == 0 && vif.offset_width == 5;
    int fd = -1, rc = disk_open(backup_dir_path(seed, volume, backup_suffixes[ARRIVAL_IDX], path), O_RDONLY, &fd);

    if (rc == 0)
        rc = disk_size(fd, &bytes);
    if (rc == 0)
        rc = needle_map_memory_new(NULL, POINT_OFFSET_WIDTH, 0, records);
    if (rc == 0)
        rc = idx_file_each(fd, is_wide ? 5 : 4, 0, bytes, note_record, *records);
    disk_close(&fd);
    return rc;
}

int seed_dirs_find(const struct seed_dirs *s, const struct backup_volume *volume, int *dat_fd, struct needle_map **records)
{
    char path[PATH_MAX];
    struct backup_dir best = {0};
    struct stat st;
    off_t most_bytes = 0;

    for (uint32_t i = 0; i < s->count; i++) {
        const struct backup_dir seed = {.dir = s->dirs[i]};

        if (disk_stat(backup_dir_path(&seed, volume, backup_suffixes[ARRIVAL_DAT], path), &st) == 0 && st.st_size > most_bytes) {
            best = seed;
            most_bytes = st.st_size;
        }
    }
    int rc = best.dir != NULL ? disk_open(backup_dir_path(&best, volume, backup_suffixes[ARRIVAL_DAT], path), O_RDONLY, dat_fd)
                              : DFS_ENOTFOUND;
    return rc != 0 ? rc : load_index(&best, volume, records);
}
