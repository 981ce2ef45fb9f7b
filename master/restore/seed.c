/* Writes a master's initial state for a restored cluster. */
#include "master/restore/seed.h"

#include <limits.h>
#include <stdio.h>

#include "master/raft/safety_margin.h"
#include "master/raft/state_dir.h"
#include "needle/err.h"
#include "net/marker_files.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"

int seed_add_volume(struct fsm *state, uint32_t volume_id, const char *collection, uint8_t replication)
{
    struct entry backup = {.op = ENTRY_LOCATION, .location = FSM_LOCATION_OF_BACKUP};
    struct set_record set = {.volume_id = volume_id, .generation = 1, .collection = fsm_collection_hash(collection),
                             .replication = replication, .flags = SET_IS_UNMANAGED};
    struct codec change = {0};
    int rc = fsm_apply(state, &backup);

    set_record_put(&set, backup.location.number, ROLE_FULL);
    set_change_code(&change, &(uint32_t){0}, &set);
    if (rc == 0)
        rc = change.rc != 0 ? change.rc : fsm_sets_change(&state->sets, codec_written(&change), state->location_count);
    codec_release(&change);
    return rc;
}

static int write_state(struct state_dir *f, struct fsm *state)
{
    state->feature_version = state->allowlist != NULL ? FEATURE_ALLOWLIST : FEATURE_REQUIRED;
    cluster_key_generate(state->ids.cluster_key);
    safety_margin_apply(&state->ids);
    state->ids.servers = 0; /* new volumes need not wait: no server can have a greater id */
    int rc = state_dir_write_seed(f, state);
    if (rc != 0)
        log_error("cannot write the master's state in '%s': %s", f->dir, dfs_err_text(rc));
    return rc;
}

/* DFS_EEXIST: a master has run in the directory. */
static int check_is_unused(struct state_dir *f, char cluster_id[UUID_BYTES + 1])
{
    enum state_found found = STATE_NONE;
    struct raftlog log = {0};
    struct fsm had = {0};
    struct fsm_ids in_file = {0};
    bool is_damaged = false;
    int rc = state_dir_read_state(f, &found, &in_file);

    if (rc == 0)
        rc = state_dir_read_log(f, &log, &had, false, &is_damaged);
    bool has_log = raftlog_last(&log) != 0;
    bool is_unused = has_log ? state_dir_is_seed(&log) : found == STATE_NONE && !is_damaged;

    memcpy(cluster_id, has_log ? had.ids.cluster_id : in_file.cluster_id, UUID_BYTES + 1);
    fsm_release(&had);
    raftlog_release(&log);
    return rc == 0 && !is_unused ? DFS_EEXIST : rc;
}

static bool exists(const char *dir, const char *name)
{
    char path[PATH_MAX];
    struct stat st;

    snprintf(path, sizeof path, "%s/%s", dir, name);
    return disk_stat(path, &st) == 0;
}

/* Unlike state_dir_open(), this logs nothing. */
static bool is_locked(const char *dir)
{
    char path[PATH_MAX];
    int fd = -1;

    snprintf(path, sizeof path, "%s/" MASTER_LOCK_NAME, dir);
    int rc = disk_lock_existing(path, &fd);
    disk_close(&fd);
    return rc == DFS_EBUSY;
}

bool seed_dir_is_used(const char *dir, char cluster_id[UUID_BYTES + 1])
{
    struct state_dir f;

    cluster_id[0] = '\0';
    if (!exists(dir, "state") && !exists(dir, "raft") && !exists(dir, MASTER_LOCK_NAME))
        return false;
    if (is_locked(dir))
        return true;
    int rc = state_dir_open(&f, dir);
    if (rc == 0)
        rc = check_is_unused(&f, cluster_id);
    state_dir_close(&f);
    return rc != 0;
}

int seed_write(const char *dir, struct fsm *state)
{
    char cluster_id[UUID_BYTES + 1];
    struct state_dir f;
    int rc = state_dir_open(&f, dir);

    if (rc == 0)
        rc = check_is_unused(&f, cluster_id);
    if (rc == DFS_EEXIST)
        log_error("a master has already used '%s': name an empty directory with -mdir", dir);
    if (rc == 0)
        rc = write_state(&f, state);
    state_dir_close(&f);
    return rc;
}
