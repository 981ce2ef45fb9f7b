/* Decides what becomes of a read of a *doubted* record: its data is intact, but the sum over its header and metadata is wrong.
 *
 * A peer (another replica) that has no such doubt responds instead.  Without one the local record is served, because other software
 * may have left junk in place of the sum.  But the read fails if the doubt affects the bytes that the client gets (is_misleading),
 * or if the response would be 404 while a peer that could tell has not responded. */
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
    if (op->peers_concur) /* all peers have responded, and none has a better record, so a 404 stands */
        return rc == 0 && op->nr.is_misleading ? DOUBT_CORRUPT : DOUBT_ACCEPT;
    if (!has_peers(op))
        return op->nr.is_misleading ? DOUBT_CORRUPT : DOUBT_ACCEPT;
    if (!op->peers_asked && !op->relayed && !op->stale)
        return DOUBT_ASK_PEERS;
    return rc == 0 && !op->nr.is_misleading ? DOUBT_ACCEPT : DOUBT_REJECT;
}
