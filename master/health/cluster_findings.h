/* The checks that build the cluster's findings; each adds its own to e->out.  Belongs to the master's loop. */
#ifndef DFS_MASTER_HEALTH_CLUSTER_FINDINGS_H
#define DFS_MASTER_HEALTH_CLUSTER_FINDINGS_H

#include "master/health/file_count.h"
#include "master/health/monitor.h"
#include "master/repair/planner.h"
#include "net/health/findings.h"

struct cluster_check {
    struct monitor *monitor;
    const struct repair_stats *stats; /* NULL: this master is not the leader, has not counted yet, or never had two servers */
    const struct file_count *files;
    uint64_t now_s;
    struct findings *out;
    bool is_cut_off; /* verdict_leader_is_cut_off() */
};

/* The result of a dry run of assigns.  Its pointers are valid for the current step of the loop. */
struct write_dry_run {
    uint32_t blocked;                    /* layouts in use for which an assign would fail or wait */
    const struct volume_layout *example; /* one of them, the default if it is among them */
    int example_rc;                      /* of volume_growth_check() for it, or DFS_EBUSY: its growth is stuck */
    struct volume_layout *retry;         /* one that only failed allocations keep from growing; or NULL */
    struct replica_placement pairs;      /* as in struct probes */
};

/* Only on the leader, as are the next two. */
void writes_dry_run(struct monitor *monitor, struct write_dry_run *out);
/* Starts a growth of check->retry, so that the finding ends without a client's assign once the cause is gone. */
void writes_retry_growth(struct monitor *monitor, const struct write_dry_run *check);
/* Reports the layouts that accept no new files. */
void check_writes(const struct cluster_check *cluster_check, const struct write_dry_run *check);

/* Reports the state of the Raft cluster, and what keeps -minReplicas from taking effect. */
void check_masters(const struct cluster_check *check);
/* Records in each node_health whether its server is responding.  Returns whether that has changed for any server. */
bool update_presence(struct monitor *monitor);
/* Reports servers that are down or rejected, and merges the others' own findings, capacity and report age. */
void check_servers(const struct cluster_check *check);
/* Adds a note if the masters and volume servers that are up run different versions. */
void check_versions(const struct monitor *monitor, struct findings *out);
/* Only on the leader.  Reports the gateways that are too old. */
void check_gateway_releases(const struct cluster_check *check);
/* Adds a note if no server has a free volume slot, unless there is a problem already. */
void check_slots(const struct cluster_check *check);
/* Reports unavailable, under-replicated, degraded, inconsistent and misplaced volumes.  Does not use check->monitor. */
void check_replicas(const struct cluster_check *check);
/* Reports replicas that have returned smaller, while one that may have the rest is offline.  Only on the leader. */
void check_shrunken_replicas(const struct cluster_check *check);
/* Reports volumes whose replication is too low, unless a policy or a request has chosen it.  Only on the leader. */
void check_weak_replication(const struct cluster_check *check);
/* While a disk is full or filling up, adds notes on what can be freed and what prevents it.  Call it on the leader, after the
 * checks of the servers, the virtual disks and S3. */
void check_reclaimable(const struct cluster_check *check);
/* Adds a note if the other servers lack the space for the replicas and shards of one.  *turn begins at 0, and is kept
 * between the calls.  Only on the leader. */
void check_rebuild_room(const struct cluster_check *check, uint32_t *turn);

#endif
