/* Writes a master's initial state for a restored cluster. */
#include "master/restore/seed.h"

#include <stdio.h>

#include "master/raft/safety_margin.h"
#include "master/raft/state_dir.h"
#include "master/restore/policy_file.h"
#include "needle/err.h"
#include "net/sys/log.h"

static int write_state(struct state_dir *f, const char *cluster_id, uint64_t key_high_water, uint32_t max_volume_id,
                       const struct fsm_policies *policies)
{
    struct fsm_ids ids = {.key_high_water = key_high_water, .max_volume_id = max_volume_id};
    struct state_dir_write w = {0};

    snprintf(ids.cluster_id, sizeof ids.cluster_id, "%s", cluster_id);
    cluster_key_generate(ids.cluster_key);
    safety_margin_apply(&ids);
    ids.servers = 0; /* new volumes need not wait: no server can have a greater id */
    state_file_format(&ids, w.state);
    int rc = policy_file_write(f->dir, POLICY_FILE_IN_STATE_DIR, policies);
    if (rc == 0)
        rc = state_dir_write(f, &w);
    if (rc != 0)
        log_error("cannot write the master's state in '%s': %s", f->dir, dfs_err_text(rc));
    return rc;
}

int master_seed(const char *dir, const char *cluster_id, uint64_t key_high_water, uint32_t max_volume_id,
                const struct fsm_policies *policies)
{
    enum state_found found = STATE_NONE;
    struct fsm_ids had = {0};
    struct state_dir f;
    int rc = state_dir_open(&f, dir);

    if (rc == 0)
        rc = state_dir_read_state(&f, &found, &had);
    if (rc == 0 && found == STATE_NONE) {
        rc = write_state(&f, cluster_id, key_high_water, max_volume_id, policies);
    } else if (rc == 0 && strcmp(had.cluster_id, cluster_id) != 0) {
        log_error("a master has already used '%s': name an empty directory with -mdir", dir);
        rc = DFS_EEXIST;
    }
    state_dir_close(&f);
    return rc;
}
