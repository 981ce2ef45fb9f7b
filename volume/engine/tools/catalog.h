/* What a backup asks the masters: which cluster this is, which volumes it has, and where.  Main thread; all calls block. */
#ifndef DFS_VOLUME_ENGINE_TOOLS_CATALOG_H
#define DFS_VOLUME_ENGINE_TOOLS_CATALOG_H

#include "net/client/sync_client.h"
#include "net/grpc/grpc_caller.h"
#include "volume/engine/tools/backup_dir.h"

#define CATALOG_REPLICAS_MAX 16u

struct catalog {
    const char *masters;
    struct sync_client *http;
    struct grpc_caller *caller;
    struct addr leader;
    char why[SYNC_ERROR_MAX]; /* of the last failure */

    struct backup_info ids;        /* cluster, key ceiling and greatest volume id; SeaweedFS tells no ceiling */
    struct backup_volume *volumes; /* id, collection and length of the .dat; by id */
    size_t count;
    uint64_t servers;
    uint64_t unavailable; /* volumes of which no current copy is up */
    bool starting;        /* the list may lack volumes that are not reported yet */
    bool has_loss;        /* `dfs status` tells of volumes that the list may lack */
    bool has_shards, has_sets, rechecked;
};

/* Before a volume is taken for deleted: renews has_loss, once, after a wait.  A server that has just started names its volumes
 * before the master has its findings. */
void catalog_recheck_loss(struct catalog *k);
/* `masters` is borrowed.  catalog_close() follows in any case. */
int catalog_open(struct catalog *k, const char *masters);
void catalog_close(struct catalog *k);
/* The servers with a current copy, as of now; at least one.  DFS_EUNAVAILABLE: they are away; DFS_ENOTFOUND: no such volume. */
int catalog_locate(struct catalog *k, uint32_t volume_id, struct addr out[CATALOG_REPLICAS_MAX], size_t *count);
/* The code of that alone. */
int catalog_look_up(struct catalog *k, uint32_t volume_id);

#endif
