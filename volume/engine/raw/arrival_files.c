/* Commits or removes the files of an arrival. The same code runs after success, after failure and after a crash. */
#include "volume/engine/raw/arrival_files.h"

#include <stdio.h>

#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/engine/core/volume.h"
#include "volume/engine/location/location_names.h"

#define PATH_BYTES (VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX)

const char *const arriving_suffixes[ARRIVAL_FILES] = {ARRIVING "dat", ARRIVING "idx", ARRIVING "vif"};

static int settle_one(const char *base, const char *suffix, bool keep)
{
    char from[PATH_BYTES], to[PATH_BYTES];
    struct stat st;

    (void)snprintf(from, sizeof from, "%s%s", base, suffix);
    (void)snprintf(to, sizeof to, "%s.%s", base, suffix + strlen(ARRIVING));
    /* A binary that does not know these names may have opened the volume since, and recreated the file. */
    int rc = keep ? disk_stat(to, &st) : 0;
    if (rc == 0)
        return disk_unlink(from);
    if (rc == DFS_ENOTFOUND)
        rc = disk_rename(from, to);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

int arrival_files_settle(const char *dir, const char *base)
{
    char dat[PATH_BYTES];
    struct stat st;

    (void)snprintf(dat, sizeof dat, "%s%s", base, arriving_suffixes[ARRIVAL_DAT]);
    int rc = disk_stat(dat, &st);
    bool whole = rc == DFS_ENOTFOUND;
    if (whole)
        rc = disk_sync_folder(dir);
    for (int i = ARRIVAL_IDX; i < ARRIVAL_FILES && rc == 0; i++)
        rc = settle_one(base, arriving_suffixes[i], whole);
    if (rc == 0)
        rc = disk_sync_folder(dir);
    if (rc == 0 && !whole)
        rc = disk_unlink(dat);
    if (rc != 0)
        log_error("cannot finish or clean up the copy '%s%s*': %s", base, ARRIVING, dfs_err_text(rc));
    return rc;
}

void arrival_files_recover(const char *dir, const char *name)
{
    const char *suffix = strrchr(name, '.');
    char base[VOLUME_PATH_MAX];
    struct bytes collection;
    uint32_t id;

    if (suffix == NULL || strncmp(suffix, ARRIVING, strlen(ARRIVING)) != 0 ||
        volume_base_parse(bytes_of(name, (size_t)(suffix - name)), &collection, &id) != 0 ||
        snprintf(base, sizeof base, "%s/%.*s", dir, (int)(suffix - name), name) >= (int)sizeof base)
        return;
    (void)settle_one(base, ARRIVING_BESIDE, false);
    (void)arrival_files_settle(dir, base);
}
