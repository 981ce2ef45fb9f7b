/* Deleting a batch of files.  Its client goes to each server that the master names.
 *
 * In a loose set each server deletes its own copy, and none while another is away: the files would be back with that one.  In a
 * strict set every file goes on all members, since the client knows nothing of those that fill; so a file that was deleted since
 * the last vacuum is answered as deleted now, as the client expects of each server. */
#ifndef DFS_VOLUME_WRITE_BATCH_DELETE_H
#define DFS_VOLUME_WRITE_BATCH_DELETE_H

#include "volume/http/handlers.h"

#define BATCH_DELETE_PARALLEL 64u
#define BATCH_DELETE_VOLUMES 64u /* of which is remembered that their replicas are all there */

struct batch_result {
    int status;        /* as HTTP: 202, 400, 404 not there, 406 a manifest, 503 also when the volume is elsewhere, 507, 500 */
    uint32_t size;
    const char *error; /* static text, NULL when fine */
};
/* Works on l.  fids are borrowed until done; results until done returns.  done is called on `loop`, once, never inside. DFS_ENOMEM.
 */
int batch_delete_start(struct vs_loop *l, struct loop *loop, const struct bytes *fids, uint32_t count, bool skip_cookie,
                       void (*done)(void *arg, const struct batch_result *results, uint32_t count), void *arg);

#endif
