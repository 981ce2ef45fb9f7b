/* Serves the four steps of a vacuum that a master drives. */
#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/grpc/access.h"
#include "volume/grpc/calls.h"
#include "volume/maintenance/auto_vacuum.h"

#define PROGRESS_BYTES (64u << 20)

static int vacuum_check(struct rpc *c)
{
    const VolumeServerPb__VacuumVolumeCheckRequest *q = c->request;
    VolumeServerPb__VacuumVolumeCheckResponse m = VOLUME_SERVER_PB__VACUUM_VOLUME_CHECK_RESPONSE__INIT;
    int rc = store_vacuum_check(deps_of(c)->store, q->volume_id, &m.garbage_ratio);
    return rc != 0 ? access_failed(c, q->volume_id, rc) : rpc_send(c, &m.base);
}

static int failed(struct rpc *c, uint32_t volume_id, int rc, const struct vacuum_outcome *out)
{
    return out->why[0] != '\0' ? rpc_fail(c, rc, "%s", out->why) : access_failed(c, volume_id, rc);
}

struct progress {
    struct rpc *call;
    VolumeServerPb__VacuumVolumeCompactResponse told;
};

static int on_progress(void *arg, uint64_t bytes)
{
    struct progress *p = arg;
    if (bytes - (uint64_t)p->told.processed_bytes < PROGRESS_BYTES)
        return rpc_gone(p->call) ? DFS_ECANCELLED : 0;
    p->told.processed_bytes = (int64_t)bytes;
    return rpc_send(p->call, &p->told.base);
}

static int vacuum_compact(struct rpc *c)
{
    const VolumeServerPb__VacuumVolumeCompactRequest *q = c->request;
    struct progress p = {c, VOLUME_SERVER_PB__VACUUM_VOLUME_COMPACT_RESPONSE__INIT};
    /* The requested preallocation is ignored. The new file is sized for the live data, because reserving a whole volume's space
     * on a nearly full disk would fail every time. */
    struct vacuum_outcome out;
    int rc = auto_vacuum_compact(deps_of(c)->auto_vacuum, q->volume_id, q->run_token, on_progress, &p, &out);
    if (rc != 0)
        log_warning("cannot compact volume %u: %s", q->volume_id, out.why[0] != '\0' ? out.why : dfs_err_text(rc));
    return rc != 0 ? failed(c, q->volume_id, rc, &out) : rpc_send(c, &p.told.base);
}

static int vacuum_commit(struct rpc *c)
{
    const VolumeServerPb__VacuumVolumeCommitRequest *q = c->request;
    struct vacuum_outcome out;
    int rc = store_vacuum_commit(deps_of(c)->store, q->volume_id, q->run_token, &out);
    if (rc != 0)
        return failed(c, q->volume_id, rc, &out);
    VolumeServerPb__VacuumVolumeCommitResponse m = VOLUME_SERVER_PB__VACUUM_VOLUME_COMMIT_RESPONSE__INIT;
    m.is_read_only = out.read_only;
    m.volume_size = out.dat_bytes;
    return rpc_send(c, &m.base);
}

static int vacuum_cleanup(struct rpc *c)
{
    const VolumeServerPb__VacuumVolumeCleanupRequest *q = c->request;
    struct vacuum_outcome out;
    int rc = store_vacuum_cleanup(deps_of(c)->store, q->volume_id, q->run_token, &out);
    return rc != 0 ? failed(c, q->volume_id, rc, &out) : rpc_send(c, NULL);
}

const struct rpc_method vacuum_calls[] = {
    {SERVICE "VacuumVolumeCheck", PERM_LEGACY, RPC_LOOKS, RPC_ON_STORE, REQUEST(vacuum_volume_check), vacuum_check, 0},
    {SERVICE "VacuumVolumeCompact", PERM_LEGACY, RPC_WRITES, RPC_ON_THREAD, REQUEST(vacuum_volume_compact), vacuum_compact, 0},
    {SERVICE "VacuumVolumeCommit", PERM_LEGACY, RPC_WRITES, RPC_ON_STORE, REQUEST(vacuum_volume_commit), vacuum_commit, 0},
    {SERVICE "VacuumVolumeCleanup", PERM_LEGACY, RPC_WRITES, RPC_ON_STORE, REQUEST(vacuum_volume_cleanup), vacuum_cleanup, 0},
    {0},
};
