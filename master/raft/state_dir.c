/* File I/O in the master's state directory: the lock, the state file, the Raft log and the reserve. */
#include "master/raft/state_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/cluster/master_reserve.h"
#include "net/health/file_error.h"
#include "net/marker_files.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/sys/file_system.h"
#include "net/sys/log.h"

#define DIR_BYTES_MAX (PATH_MAX - 32)
#define RESERVE_PAUSE_MS 600000u

static const char *path_of(const struct state_dir *f, const char *name, char out[PATH_MAX])
{
    snprintf(out, PATH_MAX, "%s/%s", f->dir, name);
    return out;
}

/* ---- opening ---- */

/* Logs errno, which is more precise than rc: an operator wants to tell "permission denied" from "read-only file system". */
static int cannot(int rc, const char *what, const char *path)
{
    log_error("cannot %s '%s' for the master's state: %s", what, path, strerror(errno));
    return rc;
}

static int make_dir(const char *path)
{
    char parent[PATH_MAX];
    const char *slash = strrchr(path, '/');
    struct stat st;
    int rc;

    if (disk_stat(path, &st) == 0)
        return 0;
    rc = disk_mkdir(path);
    if (rc != 0)
        return cannot(rc, "create directory", path);
    /* It must outlive a power cut like the state in it. */
    snprintf(parent, sizeof parent, "%.*s", slash != NULL && slash != path ? (int)(slash - path) : 1, slash != NULL ? path : ".");
    rc = disk_sync_folder(parent);
    if (rc != 0)
        return cannot(rc, "sync the parent of", path);
    log_info("directory '%s' did not exist: created", path);
    return 0;
}

int state_dir_create(const char *dir)
{
    size_t n = strlen(dir);
    int rc = 0;

    if (n == 0 || n > DIR_BYTES_MAX) {
        log_error("the path of the master's state directory has %zu bytes: it must have 1 to %d", n, DIR_BYTES_MAX);
        return DFS_EINVAL;
    }
    for (size_t i = 1; rc == 0 && i <= n; i++) {
        char path[PATH_MAX];

        if (dir[i] != '/' && dir[i] != '\0')
            continue;
        snprintf(path, sizeof path, "%.*s", (int)i, dir);
        rc = make_dir(path);
    }
    return rc;
}

int state_dir_open(struct state_dir *f, const char *dir)
{
    char path[PATH_MAX];
    uint64_t lock_bytes = 0;
    int rc = state_dir_create(dir);

    *f = (struct state_dir){.dir = dir, .lock_fd = -1, .log_fd = -1};
    if (rc != 0)
        return rc;
    rc = disk_lock(path_of(f, MASTER_LOCK_NAME, path), &f->lock_fd);
    if (rc == DFS_EBUSY) {
        log_error("another master uses directory '%s'", dir);
        return rc;
    }
    if (rc == DFS_EACCES) {
        log_error("cannot open '%s' for the master's state: %s", path, phrase_file_error(dir, path, rc).text);
        return rc;
    }
    if (rc == 0)
        rc = disk_size(f->lock_fd, &lock_bytes);
    f->used = lock_bytes > 0;
    if (rc == 0 && !f->used) /* a start that was killed may have created the directory, and not flushed its name */
        (void)disk_sync_folder(path_of(f, "..", path));
    return rc != 0 ? cannot(rc, "open", path) : 0;
}

void state_dir_close(struct state_dir *f)
{
    disk_close(&f->log_fd);
    disk_close(&f->lock_fd);
}

/* ---- reading ---- */

static void keep_damaged_state(const struct state_dir *f, const char *path)
{
    char as[PATH_MAX];
    int rc = disk_unlink(path_of(f, "state.damaged", as));

    if (rc == 0)
        rc = disk_link(path, as);
    if (rc == 0)
        log_warning("the master's state '%s' is damaged; it is kept as '%s'", path, as);
    else
        log_warning("the master's state '%s' is damaged; it could not be kept: %s", path, dfs_err_text(rc));
}

int state_dir_read_state(struct state_dir *f, enum state_found *found, struct fsm_ids *ids)
{
    char path[PATH_MAX], *text = NULL;
    size_t n;
    int rc = disk_read_file(path_of(f, "state", path), STATE_FILE_MAX, &text, &n);

    if (rc == DFS_ENOTFOUND) {
        *found = f->used ? STATE_GONE : STATE_NONE;
        return 0;
    }
    if (rc != 0 && !file_error_is_damage(rc)) {
        log_error("cannot read the master's state '%s': %s", path, phrase_file_error(f->dir, path, rc).text);
        return rc;
    }
    *found = rc == 0 ? state_file_parse(text, ids) : STATE_UNRECOGNIZED;
    free(text);
    if (*found == STATE_DAMAGED)
        keep_damaged_state(f, path);
    if (*found != STATE_UNRECOGNIZED)
        return 0;
    log_error("cannot use the master's state '%s': %s; it is left unchanged.  Unless a newer version wrote it, move it away: ids "
              "then continue above those that volume servers report",
              path,
              rc == 0            ? "its format is unknown"
              : rc == DFS_EINVAL ? "it is not a file"
                                 : dfs_err_text(rc));
    return rc != 0 ? rc : DFS_ECORRUPT;
}

int state_dir_read_log(struct state_dir *f, struct raftlog *raftlog, struct fsm *state, bool dispensable, bool *damaged)
{
    char path[PATH_MAX], *file = NULL;
    size_t n = 0;
    int rc = disk_read_file(path_of(f, "raft/log", path), RAFTLOG_FILE_MAX, &file, &n);

    if (rc == 0)
        rc = raftlog_parse(bytes_of(file, n), raftlog);
    free(file);
    if (rc == 0)
        rc = raftlog_replay(raftlog, state);
    *damaged = rc == DFS_ECORRUPT || rc == DFS_ETOOBIG || (rc == DFS_EIO && dispensable);
    if (rc == 0 || rc == DFS_ENOTFOUND)
        return 0;
    raftlog_release(raftlog);
    fsm_release(state);
    if (*damaged)
        log_warning("the Raft log '%s' is damaged: it is quarantined as 'log.aside', and this master continues without it", path);
    else if (rc == DFS_EVERSION)
        log_error("the Raft log '%s' was written by a newer version of dfs; this version supports only feature version %d: run the "
                  "newer version; the log is left unchanged",
                  path, FEATURE_LATEST);
    else if (file_error_is_damage(rc))
        log_error("cannot read the Raft log '%s': %s; fix that, or move the log away to continue without it", path,
                  rc == DFS_EINVAL ? "it is not a file" : dfs_err_text(rc));
    else
        log_error("cannot read the Raft log '%s': %s", path, phrase_file_error(f->dir, path, rc).text);
    return *damaged ? 0 : rc;
}

/* ---- writing ---- */

static int quarantine_log(struct state_dir *f)
{
    char path[PATH_MAX], as[PATH_MAX];
    int rc = disk_rename(path_of(f, "raft/log", path), path_of(f, "raft/log.aside", as));

    disk_close(&f->log_fd);
    if (rc == 0 || rc == DFS_ENOTFOUND)
        rc = disk_sync_folder(path_of(f, "raft", path));
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

int state_dir_quarantine_log(const char *dir)
{
    return quarantine_log(&(struct state_dir){.dir = dir, .lock_fd = -1, .log_fd = -1});
}

static int write_piece(void *arg, uint64_t at, struct bytes piece)
{
    struct state_dir *f = arg;

    f->log_bytes += piece.n;
    return disk_write(f->log_fd, piece.p, piece.n, at);
}

static int replace_log(struct state_dir *f, struct raftlog_write *log)
{
    char path[PATH_MAX], tmp[PATH_MAX];
    int rc;

    disk_close(&f->log_fd);
    f->log_bytes = 0;
    rc = disk_open(path_of(f, "raft/log.tmp", tmp), O_WRONLY | O_CREAT | O_TRUNC, &f->log_fd);
    if (rc == 0)
        rc = raftlog_write_whole(log, write_piece, f);
    if (rc == 0)
        rc = disk_sync(f->log_fd);
    if (rc == 0)
        rc = disk_rename(tmp, path_of(f, "raft/log", path));
    if (rc == 0)
        return disk_sync_folder(path_of(f, "raft", path));
    disk_close(&f->log_fd);
    (void)disk_unlink(tmp);
    return rc;
}

static int append_log(struct state_dir *f, struct bytes log)
{
    uint8_t mark[RAFTLOG_MARK_BYTES];
    struct stat st;
    int rc;

    CHECK(f->log_fd != -1);
    rc = disk_fstat(f->log_fd, &st);
    if (rc == 0 && (st.st_nlink == 0 || (uint64_t)st.st_size != f->log_bytes)) /* it was removed or truncated */
        rc = DFS_ESTALE;
    if (rc == 0)
        rc = disk_write(f->log_fd, log.p, log.n, f->log_bytes);
    if (rc == 0)
        rc = disk_datasync(f->log_fd);
    if (rc != 0)
        return rc;
    f->log_bytes += log.n;
    raftlog_mark(f->log_bytes, mark);
    return disk_write(f->log_fd, mark, sizeof mark, RAFTLOG_MARK_AT);
}

/* The reserve is created only if it is a small part of the free space. */
static bool has_room_for_reserve(const struct state_dir *f)
{
    struct disk_space space;

    return disk_space(f->dir, &space) == 0 && space.free_bytes >= 8ull * STATE_DIR_RESERVE_BYTES;
}

static void make_reserve(struct state_dir *f)
{
    char path[PATH_MAX];
    int fd = -1;

    if (!has_room_for_reserve(f) || disk_open(path_of(f, MASTER_RESERVE_NAME, path), O_WRONLY | O_CREAT, &fd) != 0)
        return;
    f->reserved = file_reserve_blocks(fd, STATE_DIR_RESERVE_BYTES) != DFS_ENOSPC;
    disk_close(&fd);
}

bool state_dir_release_reserve(struct state_dir *f)
{
    char path[PATH_MAX];
    struct stat st;

    f->reserved = false;
    if (disk_stat(path_of(f, MASTER_RESERVE_NAME, path), &st) != 0 || disk_unlink(path) != 0)
        return false;
    if (has_room_for_reserve(f)) /* a quota is exhausted, so the free space does not tell when there is room again */
        f->reserve_ms = clock_mono_ms() + RESERVE_PAUSE_MS;
    log_warning("the disk of the master's directory '%s' is full: the reserve of %u MiB is now in use; free some space there",
                f->dir, STATE_DIR_RESERVE_BYTES >> 20);
    return true;
}

int state_dir_write(struct state_dir *f, struct state_dir_write *w)
{
    char path[PATH_MAX];
    bool whole = w->log.base != NULL;
    int rc = w->log.bytes.rc;

    if (rc == 0 && whole)
        rc = disk_mkdir(path_of(f, "raft", path));
    if (rc == 0 && whole)
        rc = disk_sync_folder(f->dir);
    if (rc == 0 && w->quarantine)
        rc = quarantine_log(f);
    w->quarantine &= rc != 0;
    if (rc == 0 && w->log.bytes.n != 0)
        rc = whole ? replace_log(f, &w->log) : append_log(f, codec_written(&w->log.bytes));
    if (rc == 0 && w->state)
        rc = disk_replace_file(path_of(f, "state", path), STATE_TEXT_IN_LOG, strlen(STATE_TEXT_IN_LOG));
    if (rc == 0 && !f->used)
        f->used = disk_write(f->lock_fd, "used\n", 5, 0) == 0;
    if (rc == 0 && !f->reserved && clock_mono_ms() >= f->reserve_ms)
        make_reserve(f);
    return rc;
}

int state_dir_write_seed(struct state_dir *f, const struct fsm *state)
{
    struct snapshot s = {.index = RAFTLOG_FIRST_INDEX, .term = 1, .members_index = 1};
    struct raftlog raftlog = {.raft_cluster_id = 1, .self_id = 1};
    struct state_dir_write w = {.state = true};
    struct codec bytes = {0};

    fsm_encode(state, &bytes);
    s.state = codec_written(&bytes);
    member_list_put(&s.member_list, &(struct member){raftlog.self_id, MEMBER_VOTER, raftlog.self});
    raftlog_set_vote(&raftlog, s.term, 0);
    int rc = bytes.rc != 0 ? bytes.rc : raftlog_install(&raftlog, &s);
    if (rc == 0) {
        raftlog_take(&raftlog, &w.log);
        rc = state_dir_write(f, &w);
        raftlog_write_release(&w.log);
    }
    raftlog_release(&raftlog);
    codec_release(&bytes);
    return rc;
}

bool state_dir_is_seed(const struct raftlog *raftlog)
{
    return raftlog->self_id != 0 && raftlog->self.port == 0;
}
