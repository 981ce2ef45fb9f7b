/* All that a node sends only because the previous release reads it, and would otherwise take the node for an older one.
 *
 * This release reads none of it.  The next release deletes every definition below PREVIOUS_RELEASE, each of its uses, and the
 * fields of the messages that they set.  Any thread. */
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

/* Each `all_*` in the result of CheckGateways, a call that only the previous release makes. */
#define PREVIOUS_ALL_GATEWAYS_CAN true

#endif
