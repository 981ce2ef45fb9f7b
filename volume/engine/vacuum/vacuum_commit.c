/* The swap of a vacuum's files for the volume's, and what is done after a crash in the middle of it.  See vacuum.h. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/files/volume_remove.h"
#include "volume/engine/records/file_check.h"
#include "volume/engine/vacuum/copy_check.h"
#include "volume/engine/vacuum/deferred_copy.h"
#include "volume/engine/vacuum/vacuum.h"
#include "volume/engine/vacuum/vacuum_run.h"

struct swap_paths {
    char folder[VOLUME_PATH_MAX];
    char dat[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX], idx[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    char new_dat[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX], new_idx[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    char commit[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    char source[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX], map[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
};

static void path_of(const char *base, const char *suffix, char out[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX])
{
    (void)snprintf(out, VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX, "%s%s", base, suffix);
}

static void paths_of(const char *base, struct swap_paths *p)
{
    const char *slash = strrchr(base, '/');
    size_t n = slash == NULL ? 0 : (size_t)(slash - base);

    if (slash == NULL)
        (void)snprintf(p->folder, sizeof p->folder, ".");
    else
        (void)snprintf(p->folder, sizeof p->folder, "%.*s", (int)(n == 0 ? 1 : n), base);
    path_of(base, ".dat", p->dat);
    path_of(base, ".idx", p->idx);
    path_of(base, VACUUM_DAT_SUFFIX, p->new_dat);
    path_of(base, VACUUM_IDX_SUFFIX, p->new_idx);
    path_of(base, VACUUM_COMMIT_SUFFIX, p->commit);
    path_of(base, DEFERRED_SOURCE_SUFFIX, p->source);
    path_of(base, DEFERRED_MAP_SUFFIX, p->map);
}

/* The marker must be gone for good before a copy may stand under these names: the next crash would take it for a whole one. */
int vacuum_remove_files(const char *base)
{
    struct swap_paths p;
    struct stat st;
    int rc;

    paths_of(base, &p);
    rc = disk_stat(p.commit, &st);
    if (rc == 0) {
        rc = disk_unlink(p.commit);
        if (rc == 0)
            rc = disk_sync_folder(p.folder);
    } else if (rc == DFS_ENOTFOUND) {
        rc = 0;
    }
    if (rc == 0)
        rc = disk_unlink(p.new_dat);
    if (rc == 0)
        rc = disk_unlink(p.new_idx);
    return rc == 0 ? deferred_copy_remove_leftovers(base) : rc;
}

/* With the marker on the disk: the names, then the marker away.  again: after a crash or a failure one or both may have been
 * changed; the first time a file that is gone is an error. */
static int finish_swap(const struct swap_paths *p, bool again)
{
    int rc = disk_rename(p->new_idx, p->idx);

    if (rc == 0 || (again && rc == DFS_ENOTFOUND))
        rc = disk_rename(p->new_dat, p->dat);
    if (again && rc == DFS_ENOTFOUND)
        rc = 0;
    if (rc == 0)
        rc = disk_sync_folder(p->folder);
    if (rc == 0)
        rc = disk_unlink(p->commit);
    if (rc == 0)
        rc = disk_sync_folder(p->folder);
    return rc;
}

static int finish_dat_first(const struct swap_paths *p, bool again)
{
    int rc = disk_rename(p->new_dat, p->dat);

    if (rc == 0 || (again && rc == DFS_ENOTFOUND))
        rc = disk_sync_folder(p->folder);
    return rc == 0 ? finish_swap(p, true) : rc;
}

/* ---- after a crash ---- */

static bool is_there(const char *path)
{
    struct stat st;

    return disk_stat(path, &st) == 0;
}

static bool is_unfinished_conversion(const struct swap_paths *p)
{
    struct superblock old, copy;

    return copy_check_superblock(p->dat, &old) == 0 && copy_check_superblock(p->new_dat, &copy) == 0 &&
           old.shard_set_id != copy.shard_set_id;
}

/* The .dat and .idx that renaming would leave: may they take the place of what is there?  The marker was written when the copy was
 * whole; the old files have all that it has, so whatever speaks against the copy leaves them where they are. */
static bool may_finish(const struct swap_paths *p, char why[160])
{
    bool new_dat = is_there(p->new_dat), new_idx = is_there(p->new_idx), all = true;
    struct copy_check copy;
    struct superblock old;
    struct stat st;
    int rc = 0;

    if (!new_dat && !new_idx)
        return true; /* both are renamed, only the marker is left */
    if (new_dat && disk_stat(p->dat, &st) == 0 && !disk_mode_writable(&st)) {
        (void)snprintf(why, 160, "the volume has no write permission");
        return false;
    }
    rc = copy_check_pair(new_dat ? p->new_dat : p->dat, new_idx ? p->new_idx : p->idx, &copy);
    if (rc == 0 && new_dat && copy_check_superblock(p->dat, &old) == 0 &&
        copy.sb.compact_revision != (uint16_t)(old.compact_revision + 1)) {
        (void)snprintf(why, 160, "it is of revision %u, the volume of %u", copy.sb.compact_revision, old.compact_revision);
        return false;
    }
    /* Two empty files pass for a whole copy, too.  When nothing is left of the volume, nothing is lost by keeping the old files. */
    if (rc == 0 && new_dat && copy.empty) {
        (void)snprintf(why, 160, "it is empty");
        return false;
    }
    if (rc == 0 && copy.damaged_count > 0 && !(new_dat && new_idx)) {
        (void)snprintf(why, 160, "it has damaged records, and the index to check them against is missing");
        return false;
    }
    if (rc == 0 && new_dat && new_idx)
        rc = copy_check_rows(p->dat, p->idx, p->new_idx, &copy, &all);
    if (rc == 0 && !all)
        (void)snprintf(why, 160, "it lacks files that the volume has");
    else if (rc != 0)
        (void)snprintf(why, 160, "%s", copy.why[0] != '\0' ? copy.why : dfs_err_text(rc));
    return rc == 0 && all;
}

/* The old files stay.  Those of the copy are kept, the marker goes last: a crash in between asks the same again.  Where only one
 * of its files has the volume's name already, the index is quarantined as well, and rebuilt from the .dat. */
static int refuse_copy(const struct swap_paths *p, const char *base, const char *why)
{
    bool half_done = !is_there(p->new_idx) || !is_there(p->new_dat);
    struct copy_check old;
    int rc;

    if (!is_there(p->dat)) {
        log_error("'%s' is all that is left of its volume and cannot replace it: %s; left unchanged", p->new_dat, why);
        return DFS_ECORRUPT;
    }
    rc = volume_quarantine_file(base, VACUUM_DAT_SUFFIX);
    if (rc == 0)
        rc = volume_quarantine_file(base, VACUUM_IDX_SUFFIX);
    if (rc == 0 && half_done && copy_check_pair(p->dat, p->idx, &old) != 0)
        rc = volume_quarantine_file(base, ".idx");
    if (rc == 0)
        rc = disk_sync_folder(p->folder);
    if (rc == 0)
        rc = vacuum_remove_files(base);
    if (rc == 0)
        log_warning("the finished vacuum beside '%s' is not used: %s; the volume is unchanged and the copy is renamed", p->dat,
                    why);
    return rc;
}

/* A folder or a pipe of that name was not made by a vacuum. */
static int look_for_marker(const struct swap_paths *p, const char *base, bool *found)
{
    struct stat st;
    int rc = disk_stat(p->commit, &st);

    *found = rc == 0 && S_ISREG(st.st_mode);
    if (rc == 0 && !*found) {
        log_warning("'%s' is not a regular file: renamed to *" VOLUME_INCOMPLETE_SUFFIX, p->commit);
        return volume_quarantine_file(base, VACUUM_COMMIT_SUFFIX);
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

int vacuum_recover(const char *base, bool *swapped)
{
    struct swap_paths p;
    char ldb[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX], why[160];
    bool marker;
    int rc;

    paths_of(base, &p);
    path_of(base, VACUUM_LDB_SUFFIX, ldb);
    rc = volume_remove_folder(ldb);
    if (rc == 0)
        rc = look_for_marker(&p, base, &marker);
    if (rc != 0)
        return rc;
    if (!marker || is_unfinished_conversion(&p) || deferred_copy_is_pending(p.new_dat))
        return vacuum_remove_files(base);
    /* The records of a .dat with a hole cannot be checked yet, and its index was flushed before it was renamed. */
    if (!deferred_copy_is_pending(p.dat) && !may_finish(&p, why))
        return refuse_copy(&p, base, why);
    rc = finish_swap(&p, true);
    if (rc == 0)
        *swapped = true;
    return rc;
}

/* ---- the swap ---- */

static int make_marker(const struct swap_paths *p)
{
    int fd = -1;
    int rc = disk_open(p->commit, O_WRONLY | O_CREAT | O_TRUNC, &fd);

    if (rc == 0)
        rc = disk_sync(fd);
    disk_close(&fd);
    return rc == 0 ? disk_sync_folder(p->folder) : rc;
}

/* Before the first rename there is a way back, if the marker can be taken away for good. */
static int take_marker_back(const struct swap_paths *p)
{
    int rc = disk_unlink(p->commit);

    return rc == 0 ? disk_sync_folder(p->folder) : rc;
}

/* Are the names still those of the copy, whole, and of the files that it was made of?  Whoever put others there, or took the write
 * permission away, wants them to stay. */
static int check_names(const struct vacuum *r, const struct swap_paths *p)
{
    const char *bad = !fd_has_name(r->dat_fd, p->new_dat) ? p->new_dat :
                      !fd_has_name(r->idx_fd, p->new_idx) ? p->new_idx :
                      !fd_has_name(r->gen->fd, p->dat) ? p->dat : !fd_has_name(r->idx_in, p->idx) ? p->idx : NULL;
    struct stat dat, idx;

    if (bad != NULL) {
        log_error("the vacuum of '%s' cannot be committed: '%s' was removed or replaced", r->volume->base, bad);
        return DFS_ESTALE;
    }
    if (disk_fstat(r->dat_fd, &dat) != 0 || disk_fstat(r->idx_fd, &idx) != 0 || (uint64_t)dat.st_size < r->dat_bytes ||
        (uint64_t)idx.st_size < r->idx_bytes) {
        log_error("the vacuum of '%s' cannot be committed: its copy was truncated by another process", r->volume->base);
        return DFS_ESTALE;
    }
    if (volume_file_check_open(r->volume, r->gen, r->dat_end, false) != 0)
        return DFS_ESTALE;
    return (atomic_load(&r->volume->no_write) & VOLUME_PROTECTED) != 0 ? DFS_EREADONLY : 0;
}

/* The old file is going to be truncated, which must not reach a backup that was made of hard links. */
static int link_source(const struct vacuum *r, const struct swap_paths *p)
{
    struct stat st;
    int rc = fd_has_name(r->deferred_map_fd, p->map) && fd_has_name(r->deferred->old_fd, p->dat)
                 ? disk_link(p->dat, p->source)
                 : DFS_ESTALE;

    if (rc == 0)
        rc = disk_fstat(r->deferred->old_fd, &st);
    return rc == 0 && st.st_nlink != 2 ? DFS_ESTALE : rc;
}

static int swap_files(struct vacuum *r, const struct swap_paths *p, bool *swapped)
{
    bool is_dat_first = r->conversion != NULL || r->deferred != NULL;
    int (*finish)(const struct swap_paths *, bool) = is_dat_first ? finish_dat_first : finish_swap;
    int rc = check_names(r, p);

    if (rc == 0 && r->deferred != NULL)
        rc = link_source(r, p);
    if (rc == 0)
        rc = disk_sync(r->dat_fd);
    if (rc == 0)
        rc = disk_sync(r->idx_fd);
    /* Their names as well: a marker without one of them would speak of a copy that is not there. */
    if (rc == 0)
        rc = disk_sync_folder(p->folder);
    if (rc != 0)
        return rc;
    rc = make_marker(p);
    if (rc == 0)
        rc = finish(p, false);
    if (rc == 0) {
        *swapped = true;
        return 0;
    }
    log_error("cannot swap the files of '%s': %s", r->volume->base, strerror(errno));
    /* Was the first name changed?  Its old file is gone then, and the copy is what there is. */
    *swapped = is_dat_first ? !fd_has_name(r->gen->fd, p->dat) : fd_has_name(r->idx_fd, p->idx);
    if (!*swapped && take_marker_back(p) != 0)
        *swapped = true; /* a crash would finish it: so do we */
    if (*swapped)
        (void)finish(p, true);
    return rc;
}

int vacuum_swap_files(struct vacuum *r, bool *swapped)
{
    struct swap_paths p;

    *swapped = false;
    paths_of(r->volume->base, &p);
    int rc = swap_files(r, &p, swapped);

    if (!*swapped && r->deferred != NULL)
        (void)deferred_copy_remove_leftovers(r->volume->base);
    return rc;
}
