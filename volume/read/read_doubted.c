/* Decides what becomes of a read whose record has intact data, but a header or metadata that may have changed.
 *
 * A peer that has no such doubt responds instead.  Without one the local record is served, because its padding may be another
 * writer's junk.  But while a peer that could tell has not responded, neither a 404 nor other bytes are risked. */
#include "needle/err.h"
#include "needle/field_variant.h"
#include "net/gzip.h"
#include "volume/read/read_op.h"

/* Whether the field sum would match with that flag inverted. */
static bool sum_blames_flag(const struct needle_read *nr, enum needle_flag flag)
{
    struct field_variant variant = field_variant_of(&nr->needle);

    variant.flags ^= (uint8_t)flag;
    return field_variant_sum(nr->version, &nr->needle, variant) == nr->needle.stored_sum;
}

/* Junk in a short padding often blames a flag by chance, so the data must not rule it out. */
static bool may_have_other_content(const struct needle_read *nr)
{
    bool has_data = nr->in_memory && nr->data.n > 0;
    bool may_be_gzip = !has_data || gzip_looks_like(nr->data);
    bool may_be_manifest = may_be_gzip || nr->data.p[0] == '{' || (nr->needle.flags & NEEDLE_CHUNK_MANIFEST) != 0;

    return (may_be_gzip && sum_blames_flag(nr, NEEDLE_COMPRESSED)) ||
           (may_be_manifest && sum_blames_flag(nr, NEEDLE_CHUNK_MANIFEST));
}

static bool has_peers(const struct read_op *op)
{
    struct volume_facts v;

    return store_volume_facts(op->l->data->store, op->nr.fid.volume_id, &v) && v.copies > 1;
}

enum doubt_verdict read_doubted(const struct read_op *op, int rc)
{
    if ((rc != 0 && rc != DFS_ECOOKIE && rc != DFS_ENOTFOUND) || op->peers_concur || !has_peers(op))
        return DOUBT_ACCEPT;
    if (!op->peers_asked && !op->relayed && !op->stale)
        return DOUBT_ASK_PEERS;
    return rc == 0 && !may_have_other_content(&op->nr) ? DOUBT_ACCEPT : DOUBT_REJECT;
}
