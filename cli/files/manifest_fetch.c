/* Fetches a manifest as it is stored, and parses it. */
#include "cli/files/manifest_fetch.h"

#include <stdlib.h>

#include "needle/err.h"

static int on_bytes(struct object_op *op, uint64_t at, struct bytes in)
{
    char *json = op->req.arg;

    if (in.n > MANIFEST_JSON_MAX - at)
        return DFS_ETOOBIG;
    memcpy(json + at, in.p, in.n);
    return 0;
}

int manifest_fetch(struct sync_client *c, struct object_op *op, struct manifest *out)
{
    char *json = malloc(MANIFEST_JSON_MAX);

    op->req.kind = OBJECT_READ;
    op->req.query = BYTES_LIT(MANIFEST_RAW_QUERY);
    op->req.take = on_bytes;
    op->req.arg = json;
    int rc = json != NULL ? sync_object(c, op) : DFS_ENOMEM;

    if (rc == 0)
        rc = manifest_parse(bytes_of(json, op->got_bytes), out);
    free(json);
    return rc;
}
