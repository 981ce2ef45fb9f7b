/* Moves indexes from the directory of -dir.idx to their volumes. */
#include "volume/engine/location/location_import.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/engine/location/disk_location.h"
#include "volume/engine/location/location_names.h"
#include "volume/engine/vacuum/vacuum.h"
#include "volume/engine/volume.h"
#include "volume/engine/volume_remove.h"

#define COPY_BYTES (1u << 20)
#define IMPORT_SUFFIX ".import"

struct path {
    char text[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
};

/* Empty, and so the name of no file, when it is too long. */
static struct path path_of(const char *dir, struct bytes base, const char *suffix)
{
    struct path p;

    if ((size_t)snprintf(p.text, sizeof p.text, "%s/%.*s%s", dir, (int)base.n, base.p, suffix) >= sizeof p.text)
        p.text[0] = '\0';
    return p;
}

/* A file that cannot be examined counts as present. */
static bool may_exist(const char *dir, struct bytes base, const char *suffix)
{
    struct stat st;

    return disk_stat(path_of(dir, base, suffix).text, &st) != DFS_ENOTFOUND;
}

/* Writes and syncs `to`. */
static int copy_file(const char *from, const char *to)
{
    char *buffer = malloc(COPY_BYTES);
    int in = -1, out = -1, rc = buffer != NULL ? disk_open(from, O_RDONLY, &in) : DFS_ENOMEM;
    uint64_t bytes = 0;

    if (rc == 0)
        rc = disk_size(in, &bytes);
    if (rc == 0)
        rc = disk_open(to, O_WRONLY | O_CREAT | O_TRUNC, &out);
    for (uint64_t pos = 0; rc == 0 && pos < bytes; pos += COPY_BYTES) {
        size_t n = (size_t)min_u64(bytes - pos, COPY_BYTES);

        rc = disk_read(in, buffer, n, pos, NULL);
        if (rc == 0)
            rc = disk_write(out, buffer, n, pos);
    }
    if (rc == 0)
        rc = disk_sync(out);
    disk_close(&out);
    disk_close(&in);
    free(buffer);
    return rc;
}

/* 0 once the data directory durably has the file.  One that is there already is the one that SeaweedFS used. */
static int move_file(const struct disk_location *loc, const char *from_dir, struct bytes base, const char *suffix)
{
    struct path from = path_of(from_dir, base, suffix), temporary = path_of(loc->dir, base, IMPORT_SUFFIX);
    bool superseded = may_exist(loc->dir, base, suffix);
    int rc = 0;

    if (!may_exist(from_dir, base, suffix))
        return 0;
    if (!superseded)
        rc = copy_file(from.text, temporary.text);
    if (!superseded && rc == 0)
        rc = disk_rename(temporary.text, path_of(loc->dir, base, suffix).text);
    if (rc == 0)
        rc = disk_sync_folder(loc->dir);
    if (rc != 0) {
        log_error("cannot move '%s' to '%s': %s", from.text, loc->dir_as_given, dfs_err_text(rc));
        (void)disk_unlink(temporary.text);
        return rc;
    }
    rc = superseded ? volume_set_aside(path_of(from_dir, base, "").text, suffix) : disk_unlink(from.text);
    if (rc != 0 || disk_sync_folder(from_dir) != 0)
        log_warning("cannot remove '%s', which is stale from now on: %s", from.text, strerror(errno));
    return 0;
}

static bool import_volume(const struct disk_location *loc, struct bytes base)
{
    const char *from_dir = loc->shared->options.dir_idx;

    /* An index beside a .dat belongs to that one: -dir.idx may name a data directory. */
    if (from_dir == NULL || !may_exist(loc->dir, base, ".dat") || may_exist(from_dir, base, ".dat"))
        return true;
    if (loc->read_only)
        return may_exist(loc->dir, base, ".idx") || !may_exist(from_dir, base, ".idx");
    /* SeaweedFS would rebuild these caches only from the position that they have reached. */
    (void)volume_remove_folder(path_of(from_dir, base, VOLUME_LDB_SUFFIX).text);
    (void)volume_remove_folder(path_of(from_dir, base, ".cpldb").text);
    (void)disk_unlink(path_of(from_dir, base, ".sdx").text);
    return move_file(loc, from_dir, base, VACUUM_IDX_SUFFIX) == 0 && move_file(loc, from_dir, base, ".idx") == 0;
}

static int on_name(const char *name, void *loc)
{
    struct bytes base;

    if (name_strip_suffix(bytes_str(name), ".dat", &base))
        (void)import_volume(loc, base);
    return 0;
}

void location_import_indexes(struct disk_location *loc)
{
    if (loc->shared->options.dir_idx != NULL)
        (void)disk_list(loc->dir, on_name, loc); /* the listing that follows reports a failure */
}

bool location_import_index(const struct volume *v)
{
    return import_volume(v->location, bytes_str(strrchr(v->base, '/') + 1));
}
