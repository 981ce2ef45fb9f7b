#include "master/group/seed.h"

#include <stdio.h>

#include "master/group/caution.h"
#include "master/group/folder.h"
#include "needle/err.h"
#include "net/sys/log.h"

static int write_state(struct folder *f, const char *cluster_id, uint64_t key_ceiling, uint32_t max_volume_id)
{
    struct agreed_ids ids = {.key_ceiling = key_ceiling, .max_volume_id = max_volume_id};
    struct folder_write w = {0};

    snprintf(ids.cluster_id, sizeof ids.cluster_id, "%s", cluster_id);
    cluster_key_generate(ids.cluster_key);
    caution_apply(&ids);
    ids.servers = 0; /* new volumes need not wait: no server can have a greater id */
    state_file_format(&ids, w.state);
    int rc = folder_write(f, &w);
    if (rc != 0)
        log_error("cannot write the master's state in '%s': %s", f->dir, dfs_err_text(rc));
    return rc;
}

int master_seed(const char *dir, const char *cluster_id, uint64_t key_ceiling, uint32_t max_volume_id)
{
    enum state_found found = STATE_NONE;
    struct agreed_ids had = {0};
    struct folder f;
    int rc = folder_open(&f, dir);

    if (rc == 0)
        rc = folder_read_state(&f, &found, &had);
    if (rc == 0 && found == STATE_NONE) {
        rc = write_state(&f, cluster_id, key_ceiling, max_volume_id);
    } else if (rc == 0 && strcmp(had.cluster_id, cluster_id) != 0) {
        log_error("a master has used '%s': name an empty folder with -mdir", dir);
        rc = DFS_EEXIST;
    }
    folder_close(&f);
    return rc;
}
