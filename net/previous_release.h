/* All that a node sends only because the previous release reads it, and would otherwise take the node for an older one.
 *
 * This release reads it only to recognize a program that is too old.  The next release deletes every definition below
 * PREVIOUS_RELEASE, each of its uses, and the fields of the messages that they set.  Any thread. */
#ifndef DFS_NET_PREVIOUS_RELEASE_H
#define DFS_NET_PREVIOUS_RELEASE_H

/* The oldest release whose programs may run in one cluster with this one. */
#define PREVIOUS_RELEASE "0.8.0"

/* ---- masters and volume servers ---- */

/* The capabilities in a full MasterPb__Heartbeat. */
#define PREVIOUS_RELEASE_FILL_HEARTBEAT(m) ((m)->supports_journals = (m)->supports_file_systems = (m)->supports_derived = true)
/* Those in a DfsPb__SetHeartbeat. */
#define PREVIOUS_RELEASE_FILL_SET_HEARTBEAT(m)                                                                                     \
    ((m)->reports_needs_out = (m)->supports_degraded_writes = (m)->supports_moves = (m)->backfills_per_disk =                      \
         (m)->supports_shards = true)
/* That in a DfsPb__SetUpdate. */
#define PREVIOUS_RELEASE_FILL_SET_UPDATE(m) ((m)->closes_losses = true)
/* Without these two, in the first MasterPb__HeartbeatResponse and between masters, it would accept proofs that name no host. */
#define PREVIOUS_RELEASE_FILL_GREETING(m)   ((m)->no_legacy_proofs = true)
#define PREVIOUS_RELEASE_RAFT_HELLO_FLAG    1u
/* In a master's response to a gateway, which otherwise gives new file systems an old format. */
#define PREVIOUS_RELEASE_IS_NEW_CLUSTER     true

/* ---- gateways and mounts ---- */

/* The flags in the result of CheckGateways.  Only the previous release makes that call, or SetFormat and EnableAcls. */
#define PREVIOUS_ALL_GATEWAYS_CAN true
/* `knows_limits`, `knows_collections`, `knows_clients` and `accepts_plans` in a gateway's report to the masters. */
#define PREVIOUS_GATEWAY_CAN      true
/* `enforces_acls` and `knows_collections` in a mount's Register. */
#define PREVIOUS_MOUNT_CAN        true
/* The `unique` of a map's first manifest, without which a gateway takes a new cluster for an upgraded one. */
#define PREVIOUS_FIRST_UNIQUE     1u
/* The key of the sentinel in the garbage queue of S3, without which a gateway reports a loss of events. */
#define PREVIOUS_SENTINEL_KEY     0u

#endif
