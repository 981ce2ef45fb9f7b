/* Decides what becomes of a read whose record has intact data, but a header or metadata that may have changed.
 *
 * A peer that has no such doubt responds instead.  Without one the local record is served, because its padding may be another
 * writer's junk.  But other bytes are never risked, and neither is a 404 while a peer that could tell has not responded. */
#include "needle/err.h"
#include "volume/read/read_op.h"

static bool has_peers(const struct read_op *op)
{
    struct volume_facts v;

    return store_volume_facts(op->l->data->store, op->nr.fid.volume_id, &v) && v.copies > 1;
}

enum doubt_verdict read_doubted(const struct read_op *op, int rc)
{
    if (rc != 0 && rc != DFS_ECOOKIE && rc != DFS_ENOTFOUND)
        return DOUBT_ACCEPT;
    if (op->peers_concur) /* a peer has no file with that cookie either */
        return rc == 0 && op->nr.is_misleading ? DOUBT_CORRUPT : DOUBT_ACCEPT;
    if (!has_peers(op))
        return op->nr.is_misleading ? DOUBT_CORRUPT : DOUBT_ACCEPT;
    if (!op->peers_asked && !op->relayed && !op->stale)
        return DOUBT_ASK_PEERS;
    return rc == 0 && !op->nr.is_misleading ? DOUBT_ACCEPT : DOUBT_REJECT;
}
