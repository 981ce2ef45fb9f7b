/* A volume ceases to exist when its metadata is renamed.  The new name leads to its remaining files. */
#include "volume/backup/pruning.h"

#include "needle/err.h"
#include "net/sys/disk.h"
#include "volume/engine/location/location_names.h"

#define PRUNED_SUFFIX ".pruned"

/* The count is lowered first, because a restore takes fewer volumes than that for a loss. */
int pruning_begin(struct backup_dir *s, const struct backup_volume *n)
{
    char from[PATH_MAX], to[PATH_MAX];

    s->info.volumes--;
    int rc = backup_dir_write_info(s);

    if (rc == 0 || rc == DFS_ENOSPC) /* a full disk needs the removal, and the run writes the count again */
        rc = disk_rename(backup_dir_path(s, n, BACKUP_META_SUFFIX, from), backup_dir_path(s, n, PRUNED_SUFFIX, to));
    if (rc != 0) {
        s->info.volumes++;
        return rc;
    }
    return disk_sync_folder(s->dir);
}

static int remove_if_pruned(const char *name, void *arg)
{
    const struct backup_dir *s = arg;
    struct backup_volume n = {0};
    struct bytes base, collection;
    char path[PATH_MAX];
    struct stat st;

    if (!name_strip_suffix(bytes_str(name), PRUNED_SUFFIX, &base) || volume_base_parse(base, &collection, &n.id) != 0 ||
        collection_name_text(collection, n.collection) != 0)
        return 0;
    int rc = disk_stat(backup_dir_path(s, &n, BACKUP_META_SUFFIX, path), &st);

    if (rc == DFS_ENOTFOUND) /* otherwise the volume has returned, and was fetched again */
        rc = backup_dir_remove(s, &n);
    if (rc != 0)
        return rc;
    return disk_unlink(backup_dir_path(s, &n, PRUNED_SUFFIX, path));
}

int pruning_finish(struct backup_dir *s)
{
    return disk_list(s->dir, remove_if_pruned, s);
}
