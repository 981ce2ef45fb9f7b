/* Renames the files of a volume into quarantine.  It never overwrites a file, and renames the .dat first. */
#include "volume/engine/files/quarantine_files.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/clock/possible_times.h"
#include "net/sys/log.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/files/taken_ids.h"
#include "volume/engine/files/version_table.h"
#include "volume/engine/files/volume_remove.h"
#include "volume/engine/location/location_names.h"
#include "volume/engine/store_quarantine.h"

/* Never overwrites another file. */
static int move_file(struct renaming *m, struct bytes base, const char *suffix)
{
    char from[QUARANTINE_PATH_BYTES], to[QUARANTINE_PATH_BYTES];
    struct stat st;
    int rc;

    (void)snprintf(from, sizeof from, "%s/%.*s%s", m->loc->dir, (int)base.n, base.p, suffix);
    rc = disk_stat(from, &st);
    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    if (S_ISDIR(st.st_mode)) /* a leveldb map, which is only a cache */
        return volume_remove_folder(from);
    for (;; m->second++) {
        (void)snprintf(to, sizeof to, "%s/%.*s" QUARANTINE_INFIX "%" PRIu64 "-%s", m->loc->dir, (int)base.n, base.p, m->second,
                       suffix + 1);
        rc = disk_stat(to, &st);
        if (rc != 0)
            return rc == DFS_ENOTFOUND ? disk_rename(from, to) : rc;
    }
}

static int move_leftover(const char *name, void *arg)
{
    struct renaming *m = arg;
    struct bytes suffix;

    if (volume_name_id(bytes_str(name), &suffix) != m->volume_id || bytes_eq(suffix, BYTES_LIT(".dat")))
        return 0;
    return move_file(m, bytes_of(name, (size_t)(suffix.p - name)), suffix.p);
}

int disk_location_quarantine_file(struct disk_location *loc, const char *name, uint64_t second)
{
    struct bytes suffix;
    struct renaming m = {loc, volume_name_id(bytes_str(name), &suffix), second};

    CHECK(m.volume_id != 0);
    return move_file(&m, bytes_of(name, (size_t)(suffix.p - name)), suffix.p);
}

int quarantine_rename_leftovers(struct store *s, struct renaming m)
{
    struct volume_info info;
    struct taken_id *taken = NULL;
    uint32_t count = 0;
    int rc;

    taken_ids_look(s, m.volume_id);
    if (store_volume_info(s, m.volume_id, &info) || store_has_unserved(s, m.volume_id))
        return 0;
    rc = store_taken_ids(s, &taken, &count);
    for (uint32_t i = 0; rc == 0 && i < count; i++) {
        if (taken[i].id != m.volume_id)
            continue;
        m.loc = s->locations[taken[i].location_index];
        rc = disk_list(m.loc->dir, move_leftover, &m);
        if (rc == 0)
            rc = disk_sync_folder(m.loc->dir);
        taken_ids_look(s, m.volume_id);
    }
    free(taken);
    return rc;
}

int store_quarantine_leftovers(struct store *s, uint32_t volume_id)
{
    return quarantine_rename_leftovers(s, (struct renaming){.volume_id = volume_id, .second = clock_latest_s()});
}

int quarantine_rename_volume(struct renaming *m, const struct volume *v)
{
    static const char *const others[] = {".idx", ".vif", VOLUME_CHECKPOINT_SUFFIX, VOLUME_LDB_SUFFIX, NULL};
    struct bytes base = bytes_str(v->base + strlen(m->loc->dir) + 1);
    int rc = move_file(m, base, ".dat");

    version_table_remove(v);
    if (rc == 0)
        rc = disk_sync_folder(m->loc->dir);
    for (const char *const *suffix = others; rc == 0 && *suffix != NULL && !store_has_shards(m->loc->store, v->id); suffix++)
        rc = move_file(m, base, *suffix);
    if (rc == 0)
        log_info("volume %" PRIu32 " is quarantined as '%s" QUARANTINE_INFIX "%" PRIu64 "-*'", v->id, v->base, m->second);
    return rc == 0 ? disk_sync_folder(m->loc->dir) : rc;
}

int volume_quarantine_files(const struct volume *v)
{
    struct renaming m = {v->location, v->id, clock_latest_s()};
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct stat st;
    int rc = 0;

    if (disk_stat(volume_path(v, ".dat", path), &st) == DFS_ENOTFOUND)
        version_table_remove(v);
    else
        rc = quarantine_rename_volume(&m, v);
    if (rc == 0)
        rc = disk_list(m.loc->dir, move_leftover, &m);
    return rc == 0 ? disk_sync_folder(m.loc->dir) : rc;
}
