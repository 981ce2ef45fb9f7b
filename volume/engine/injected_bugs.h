/* Lists the bugs that tests can inject into the volume server, to show that their checker detects each one. The code of a bug
 * stands at the place that it breaks, under the condition INJECTED(BUG_...). */
#ifndef DFS_VOLUME_ENGINE_INJECTED_BUGS_H
#define DFS_VOLUME_ENGINE_INJECTED_BUGS_H

#include "needle/injected.h"

enum injected_bug_kind {
    BUG_NO_GENERATION_CHECK,     /* a replica accepts writes that were sent before the last change of its replica set */
    BUG_NO_SPOOL,                /* a replica that is being filled from another one is not sent the new writes */
    BUG_RETURNED_REPLICA_SERVES, /* a replica that was offline serves requests before it has caught up */
    BUG_VACUUM_DROPS_TOMBSTONES, /* vacuum drops records of deletes that other replicas may lack, and does not note that */
    BUG_ROLLBACKS_FORGOTTEN,     /* if the server that replicates a write dies halfway, the replicas are never made equal again */
    BUG_DIGEST_BLIND,            /* an overwrite leaves the old version in the digest by which replicas are compared */
    BUG_TOO_FEW_REPLICAS,        /* the server that replicates a write needs only one replica, whatever -minReplicas says */
    BUG_SILENT_PEER_COUNTS,      /* a replica that did not respond counts as having stored the write */
    BUG_MOVE_DROPS_LAST_WRITES,  /* a move between directories skips the last writes, and does not compare the two copies */
    BUG_STUBS_OLD_VERSION,       /* erasure coding replaces a record by a pointer to shards that hold another version of it */
    BUG_NO_VERIFICATION,         /* new erasure-coded shards are accepted as verified without being read */
    BUG_PUBLISHES_EARLY,         /* readers see a write before it is flushed */
    BUG_STUCK_AFTER_CHANGE, /* a server silently rejects all clients' writes once the replica set has changed */
    BUG_SERVES_LEFT_CLIENTS, /* a request keeps its place at a busy disk after its client has left */
};

#endif
