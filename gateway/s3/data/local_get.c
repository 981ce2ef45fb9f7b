/* Tracks how far a local read has come, and its CRC so far, so that a read by HTTP can take over at any piece. */
#include "gateway/s3/data/local_get.h"

#include "needle/err.h"

bool local_get_start(struct local_get *l, const struct fid *fid, uint32_t needle_bytes, uint32_t from, uint32_t to)
{
    struct local_store *store = local_store_get();

    *l = (struct local_get){.from = from, .at = from, .to = to, .has_crc = to - from == needle_bytes};
    l->needle = store != NULL ? store->open(store, fid, from, to - from, !l->has_crc) : NULL;
    if (l->needle == NULL)
        return false;
    l->stored_crc = l->needle->crc;
    if (l->needle->data_bytes != needle_bytes)
        local_get_end(l);
    return l->needle != NULL;
}

int local_get_next(struct local_get *l, char *buffer, uint32_t buffer_bytes, struct bytes *out)
{
    struct local_piece piece = {.offset = l->at, .wanted_bytes = l->to - l->at, .buffer = buffer, .buffer_bytes = buffer_bytes};

    if (l->at == l->to)
        return 1;
    if (l->needle == NULL)
        return DFS_EUNAVAILABLE;
    if (local_store_get()->read(l->needle, &piece) != 0) {
        local_get_end(l);
        return DFS_EUNAVAILABLE;
    }
    *out = piece.data;
    l->crc = piece.crc;
    l->at += (uint32_t)piece.data.n;
    if (l->at == l->to)
        local_get_end(l);
    return 0;
}

void local_get_end(struct local_get *l)
{
    if (l->needle != NULL)
        local_store_get()->close(l->needle, l->at - l->from);
    l->needle = NULL;
}
