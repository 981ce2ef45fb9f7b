/* What the volume servers find in their data directories, added up for the cluster.  Blocks; main thread. */
#ifndef DFS_CLI_DU_STORED_H
#define DFS_CLI_DU_STORED_H

#include "cli/admin/admin_call.h"
#include "cli/du/report.h"

struct du_stored {
    /* {kind: {collection: sums}}, with "" for the kinds that have no collection.  The sums are Bytes and GarbageBytes of all
     * replicas, TrashBytes of one replica, and the latest ExpiresAt. */
    json_t *kinds;
    bool is_complete; /* every data directory of the cluster has been scanned */
};

/* Asks every volume server in turn, and warns if one is left out.  Only a failed scan sets the status.
 * The caller releases out->kinds. */
void du_stored_collect(struct du_stored *out, struct admin *admin, struct du_report *report);
/* Returns the sums, which are empty if there are no such files, or NULL if memory is exhausted.  They belong to `stored`. */
json_t *du_stored_sums(struct du_stored *stored, const char *kind, const char *collection);

#endif
