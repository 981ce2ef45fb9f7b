/* Deletes a batch of files. The client sends the batch to each server that the master lists for their volumes.
 *
 * A replica set is *unmanaged* if it has one replica or one on SeaweedFS. Each server then deletes only locally, and not at all
 * while another replica is offline, whose return would resurrect the files. In a managed set each file is deleted on all replicas,
 * because the client does not know those that are still being copied. The client expects a success from each server, so a file that
 * is already deleted there is reported as deleted now, until a vacuum removes its record. */
#ifndef DFS_VOLUME_WRITE_BATCH_DELETE_H
#define DFS_VOLUME_WRITE_BATCH_DELETE_H

#include "volume/http/handlers.h"

#define BATCH_DELETE_PARALLEL 64u
#define BATCH_DELETE_VOLUMES  64u /* the size of the per-batch caches of volume ids */

struct batch_result {
    int status; /* as in HTTP: 202, 400, 401, 404, 406 (a chunked file), 503 (also if the volume is elsewhere), 507, 500 */
    uint32_t size;
    const char *error; /* static text, NULL when fine */
};
struct batch_rights {
    bool skip_cookie;
    bool lacks_key; /* the sender has not proved that it has the cluster's shared key */
};
/* Starts deleting the files `fids` on the event loop l. done() is called once, asynchronously, on `loop`. fids must stay valid
 * until then, and the results are valid only during that call. Returns 0 or DFS_ENOMEM. */
int batch_delete_start(struct vs_loop *l, struct loop *loop, const struct bytes *fids, uint32_t count, struct batch_rights rights,
                       void (*done)(void *arg, const struct batch_result *results, uint32_t count), void *arg);

#endif
