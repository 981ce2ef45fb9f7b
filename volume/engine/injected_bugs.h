/* Lists the bugs that tests can inject into the volume server, to show that their checker detects each one. The code of a bug
 * stands at the place that it breaks, under the condition INJECTED(BUG_...). */
#ifndef DFS_VOLUME_ENGINE_INJECTED_BUGS_H
#define DFS_VOLUME_ENGINE_INJECTED_BUGS_H

#include "needle/injected.h"

enum injected_bug_kind {
    BUG_NO_GENERATION_CHECK,     /* a replica accepts writes of older generations */
    BUG_NO_SPOOL,                /* a backfilling replica does not receive writes */
    BUG_RETURNED_REPLICA_SERVES, /* a replica that returns serves requests at once */
    BUG_VACUUM_DROPS_TOMBSTONES, /* including those after the agreed watermark, without recording it */
    BUG_ROLLBACKS_FORGOTTEN,     /* a write left incomplete by a dead primary is never repaired */
    BUG_DIGEST_BLIND,            /* an overwrite does not subtract the old version from the digest */
    BUG_TOO_FEW_REPLICAS,        /* the primary requires one replica, whatever -minReplicas says */
    BUG_SILENT_PEER_COUNTS,      /* the primary counts a peer that did not respond as having stored the write */
    BUG_MOVE_DROPS_LAST_WRITES,  /* a local move switches without its last round, and without comparing the two sides */
    BUG_STUBS_OLD_VERSION,       /* a conversion takes the catalog's stub for any version of a key, and ignores the digest */
    BUG_NO_VERIFICATION,         /* the verifier accepts a shard set without reading it */
    BUG_PUBLISHES_EARLY,         /* readers see a write before it is flushed */
    BUG_STUCK_AFTER_CHANGE, /* a primary rejects all writes once its set has changed, and does not report that */
    BUG_SERVES_LEFT_CLIENTS, /* a request keeps its place at a busy disk after its client has left */
};

#endif
