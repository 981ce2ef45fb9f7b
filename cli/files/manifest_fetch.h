/* Reads the manifest of a file that is stored in chunks.  Blocks; one thread. */
#ifndef DFS_CLI_FILES_MANIFEST_FETCH_H
#define DFS_CLI_FILES_MANIFEST_FETCH_H

#include "net/client/manifest.h"
#include "net/client/sync_client.h"

/* The caller has set op->req.fid, and may have set its verb, etag and allow_stale.  Returns 0, and the caller then releases *out;
 * or the error of the read, which `op` describes; or an error of manifest_parse(). */
int manifest_fetch(struct sync_client *c, struct object_op *op, struct manifest *out);

#endif
