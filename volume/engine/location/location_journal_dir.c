/* Opens the journal directory (-journalDir) at a start.  Unlike a data directory, it never keeps the server from starting. */
#include <string.h>

#include "needle/err.h"
#include "net/cluster/uuid.h"
#include "net/sys/log.h"
#include "net/sys/mounts.h"
#include "volume/engine/store_internal.h"

static int check_mounted(const char *path, char why[DIR_WHY_MAX])
{
    char resolved[PATH_MAX], mount_point[PATH_MAX];
    bool exists = path_resolve(path, resolved);

    if (!mount_is_missing(exists ? resolved : path, mount_point))
        return 0;
    return dir_fail(why, DFS_ENOTFOUND, "'%s' of " MOUNTS_CONFIGURED " is not mounted", mount_point);
}

/* After a restore into the data directories, the SSD may still have volumes of the original cluster. */
static int check_cluster(const struct disk_location *loc, char why[DIR_WHY_MAX])
{
    const char *own = loc->cluster.id;

    for (uint32_t i = 0; own[0] != '\0' && i < loc->store->location_count; i++) {
        const char *other = loc->store->locations[i]->cluster.id;

        if (other[0] != '\0' && strcmp(own, other) != 0 && !uuid_succeeds(own, other) && !uuid_succeeds(other, own))
            return dir_fail(why, DFS_EDENIED, "'%s' belongs to another cluster than the data directories, and must be emptied",
                            loc->dir_as_given);
    }
    return 0;
}

static int skip_name(const char *name, void *arg)
{
    (void)name;
    (void)arg;
    return 0;
}

static int check_readable(const struct disk_location *loc, char why[DIR_WHY_MAX])
{
    int rc = disk_list(loc->dir, skip_name, NULL);

    if (rc != 0)
        return dir_fail(why, rc, "cannot list '%s': %s", loc->dir_as_given, dfs_err_text(rc));
    return 0;
}

struct disk_location *store_open_journal_dir(struct store *s, const struct dir_spec *spec)
{
    struct disk_location *loc = NULL;
    char *why = s->journal_dir_error;
    int rc = check_mounted(spec->path, why);

    if (rc == 0)
        rc = disk_location_open(s, spec, &loc, why);
    if (rc == 0)
        rc = check_cluster(loc, why);
    if (rc == 0)
        rc = check_readable(loc, why);
    if (rc == 0)
        return loc;
    disk_location_free(loc);
    s->lacks_journal_dir = true;
    log_error("starting without -journalDir: %s", why);
    return NULL;
}
