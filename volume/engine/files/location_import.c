/* Moves indexes from the directory of -dir.idx to their volumes. */
#include "volume/engine/files/location_import.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/log.h"
#include "net/sys/memory.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/volume.h"
#include "volume/engine/files/volume_remove.h"

#define COPY_BYTES (1u << 20)
#define IMPORT_SUFFIX ".import"

struct path {
    char text[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
};

/* Returns an empty path, which names no file, if the result is too long. */
static struct path path_of(const char *dir, struct bytes base, const char *suffix)
{
    struct path p;

    if ((size_t)snprintf(p.text, sizeof p.text, "%s/%.*s%s", dir, (int)base.n, base.p, suffix) >= sizeof p.text)
        p.text[0] = '\0';
    return p;
}

/* 0, DFS_ENOTFOUND, or an error that leaves it unknown whether the file exists. */
static int look_for(const char *dir, struct bytes base, const char *suffix)
{
    struct stat st;

    return disk_stat(path_of(dir, base, suffix).text, &st);
}

/* Writes and syncs `to`. */
static int copy_file(const char *from, const char *to)
{
    char *buffer = memory_io_buffer(COPY_BYTES);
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

/* 0 once the data directory durably has the file, or when there is none to move. */
static int move_file(const struct disk_location *loc, const char *from_dir, struct bytes base, const char *suffix)
{
    struct path from = path_of(from_dir, base, suffix), temporary = path_of(loc->dir, base, IMPORT_SUFFIX);
    int rc;

    if (look_for(from_dir, base, suffix) == DFS_ENOTFOUND)
        return 0;
    rc = loc->read_only ? DFS_EREADONLY : copy_file(from.text, temporary.text);
    if (rc == 0)
        rc = disk_rename(temporary.text, path_of(loc->dir, base, suffix).text);
    if (rc == 0)
        rc = disk_sync_folder(loc->dir);
    if (rc != 0) {
        log_error("cannot move '%s' to '%s': %s", from.text, loc->dir_as_given, dfs_err_text(rc));
        (void)disk_unlink(temporary.text);
        return rc;
    }
    (void)disk_unlink(from.text); /* remove_stale_files() reports a failure */
    return 0;
}

/* An index that is still there is only renamed: it may differ from the one beside the volume.  The caches must go, because
 * SeaweedFS would rebuild them only from the position that they have reached. */
static void remove_stale_files(const char *from_dir, struct bytes base)
{
    int rc = volume_quarantine_file(path_of(from_dir, base, "").text, ".idx");

    if (rc != 0)
        log_warning("'%s' is stale and cannot be removed: %s", path_of(from_dir, base, ".idx").text, dfs_err_text(rc));
    (void)volume_remove_folder(path_of(from_dir, base, VOLUME_LDB_SUFFIX).text);
    (void)volume_remove_folder(path_of(from_dir, base, ".cpldb").text);
    (void)disk_unlink(path_of(from_dir, base, VACUUM_IDX_SUFFIX).text);
    (void)disk_unlink(path_of(from_dir, base, ".sdx").text);
}

static bool has_commit_marker(const struct disk_location *loc, struct bytes base)
{
    return look_for(loc->dir, base, VACUUM_COMMIT_SUFFIX) != DFS_ENOTFOUND;
}

bool location_import_index(const struct disk_location *loc, struct bytes base)
{
    const char *from_dir = loc->shared->options.dir_idx;
    int rc;

    /* -dir.idx may name a data directory, and an index beside a .dat belongs to that one. */
    if (from_dir == NULL || look_for(from_dir, base, ".dat") == 0)
        return true;
    rc = look_for(loc->dir, base, ".idx");
    if (rc == DFS_ENOTFOUND) {
        /* The .idx moves last: once it is here, nothing in -dir.idx is current. */
        if ((has_commit_marker(loc, base) && move_file(loc, from_dir, base, VACUUM_IDX_SUFFIX) != 0) ||
            move_file(loc, from_dir, base, ".idx") != 0)
            return false;
        rc = 0;
    }
    if (rc == 0 && !loc->read_only)
        remove_stale_files(from_dir, base);
    return true;
}

bool location_import_vacuum(const struct disk_location *loc, struct bytes base)
{
    return !has_commit_marker(loc, base) || location_import_index(loc, base);
}
