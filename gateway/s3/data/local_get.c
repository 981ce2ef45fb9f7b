/* Tracks how far a local read has come, and its CRC so far, so that a read by HTTP can take over at any piece. */
#include "gateway/s3/data/local_get.h"

#include "needle/err.h"

bool local_get_start(struct local_get *l, const struct fid *fid, uint32_t needle_bytes, uint32_t from, uint32_t to)
{
    struct local_store *store = local_store_get();

    *l = (struct local_get){.from = from, .at = from, .to = to, .has_crc = to - from == needle_bytes};
    l->needle = store != NULL ? store->open(store, fid, to - from, !l->has_crc) : NULL;
    if (l->needle == NULL)
        return false;
    l->stored_crc = l->needle->crc;
    if (l->needle->data_bytes != needle_bytes)
        local_get_end(l);
    return l->needle != NULL;
}

static int read_piece(struct local_get *l, struct local_piece *piece)
{
    piece->offset = l->at;
    piece->wanted_bytes = l->to - l->at;
    if (local_store_get()->read(l->needle, piece) != 0) {
        local_get_end(l);
        return DFS_EUNAVAILABLE;
    }
    l->has_crc = l->to - l->from == l->needle->data_bytes;
    l->crc = piece->crc;
    return 0;
}

/* All downloads of a loop verify in the same memory, which therefore stays in the CPU's cache. */
static int offer_file(struct local_get *l, struct http_piece *out)
{
    char buffer[LOCAL_BUFFER_BYTES_MAX];
    struct local_piece piece = {.buffer = buffer, .buffer_bytes = sizeof buffer, .is_sent_from_file = true};
    int rc = read_piece(l, &piece);

    if (rc != 0)
        return rc;
    l->offered = (uint32_t)piece.data.n;
    *out = (struct http_piece){.is_file = true, .fd = l->needle->fd, .file_pos = l->needle->data_pos + l->at, .bytes = l->offered};
    return 0;
}

int local_get_next(struct local_get *l, bool takes_files, char *buffer, uint32_t buffer_bytes, struct http_piece *out)
{
    *out = (struct http_piece){0};
    l->at += l->offered;
    l->offered = 0;
    if (l->at == l->to) {
        local_get_end(l);
        return 1;
    }
    if (l->needle == NULL)
        return DFS_EUNAVAILABLE;
    if (takes_files && l->needle->fd != -1 && l->to - l->at > LOCAL_COPIED_BYTES_MAX)
        return offer_file(l, out);
    struct local_piece piece = {.buffer = buffer, .buffer_bytes = buffer_bytes, .may_map = takes_files};
    int rc = read_piece(l, &piece);

    if (rc != 0)
        return rc;
    out->mem = piece.data;
    l->at += (uint32_t)out->mem.n;
    if (l->at == l->to)
        local_get_end(l);
    return 0;
}

void local_get_unsent(struct local_get *l, uint32_t bytes)
{
    l->at += l->offered - bytes;
    l->offered = 0;
    l->has_crc = false;
    l->crc = 0; /* if nothing has been sent, a read by HTTP computes the CRC from the start */
}

void local_get_end(struct local_get *l)
{
    if (l->needle != NULL)
        local_store_get()->close(l->needle, l->at + l->offered - l->from);
    l->needle = NULL;
}
