/* The CRC is computed after sendfile(), from the same pages.  It therefore also covers a page that sendfile() had to load again,
 * and no work is lost when the socket takes only a part of a piece. */
#include "gateway/s3/data/local_get.h"

#include <errno.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"

#define PIECE_BYTES    (256u << 10)
#define COPY_BYTES     (64u << 10)
/* A copy has the page offset of its source.  On some AMD processors it takes four times as long if it is 1 to 31 bytes ahead. */
#define COPY_ALIGNMENT 4096u

static void close_needle(struct local_get *l, bool is_suspect)
{
    if (l->needle != NULL)
        local_store_get()->close(l->needle, l->at + l->offered - l->from, is_suspect);
    l->needle = NULL;
}

bool local_get_start(struct local_get *l, const struct fid *fid, uint32_t needle_bytes, uint32_t from, uint32_t to)
{
    struct local_store *store = local_store_get();

    *l = (struct local_get){.from = from, .at = from, .to = to, .is_whole = to - from == needle_bytes};
    l->needle = store != NULL ? store->open(store, fid, to - from) : NULL;
    if (l->needle == NULL)
        return false;
    l->stored_crc = l->needle->crc;
    if (l->needle->data_bytes != needle_bytes)
        local_get_end(l);
    return l->needle != NULL;
}

static int check_sent(struct local_get *l)
{
    _Alignas(COPY_ALIGNMENT) char buffer[COPY_BYTES + COPY_ALIGNMENT];

    while (l->is_whole && l->offered > 0) {
        char *copy = buffer + (l->needle->data_pos + l->at) % COPY_ALIGNMENT;
        uint32_t n = (uint32_t)min_u64(l->offered, COPY_BYTES);
        int rc = local_store_get()->read(l->needle, l->at, copy, n);

        if (rc != 0)
            return rc;
        l->crc = crc32c(l->crc, copy, n);
        l->at += n;
        l->offered -= n;
    }
    l->at += l->offered;
    l->offered = 0;
    return 0;
}

static int copy_piece(struct local_get *l, char *copy, uint32_t n, struct http_piece *out)
{
    struct local_store *store = local_store_get();

    if (!store->may_send(l->needle, l->at, n) || store->read(l->needle, l->at, copy, n) != 0) {
        local_get_end(l);
        return DFS_EUNAVAILABLE;
    }
    *out = (struct http_piece){.mem = bytes_of(copy, n)};
    l->crc = crc32c(l->crc, copy, n);
    l->at += n;
    if (l->at == l->to)
        close_needle(l, l->is_whole && l->crc != l->stored_crc);
    return 0;
}

int local_get_next(struct local_get *l, char tail[LOCAL_TAIL_BYTES], struct http_piece *out)
{
    struct local_store *store = local_store_get();

    if (l->needle == NULL)
        return l->offered == 0 ? DFS_EUNAVAILABLE : DFS_EIO;
    int rc = check_sent(l);
    if (rc != 0) {
        close_needle(l, true);
        return rc;
    }
    if (l->to - l->at == LOCAL_TAIL_BYTES)
        return copy_piece(l, tail, LOCAL_TAIL_BYTES, out);
    uint32_t n = (uint32_t)min_u64(l->to - l->at - LOCAL_TAIL_BYTES, PIECE_BYTES);

    if (!store->may_send(l->needle, l->at, n)) {
        local_get_end(l);
        return DFS_EUNAVAILABLE;
    }
    *out = (struct http_piece){.is_file = true, .fd = l->needle->fd, .file_pos = l->needle->data_pos + l->at, .bytes = n};
    l->offered = n;
    return 0;
}

int local_get_copy(struct local_get *l, char *buffer, uint32_t buffer_bytes, struct http_piece *out)
{
    CHECK(buffer_bytes > COPY_ALIGNMENT);
    if (l->needle == NULL)
        return DFS_EUNAVAILABLE;
    char *copy = buffer + (l->needle->data_pos + l->at - (uintptr_t)buffer) % COPY_ALIGNMENT;

    return copy_piece(l, copy, (uint32_t)min_u64(l->to - l->at, buffer_bytes - COPY_ALIGNMENT), out);
}

void local_get_unsent(struct local_get *l, uint32_t bytes, int err)
{
    l->offered -= bytes;
    /* The sent part is checked now, because its pages may be evicted while the client is slow. */
    if (err == EIO || (err == 0 && check_sent(l) != 0))
        close_needle(l, true);
}

void local_get_end(struct local_get *l)
{
    close_needle(l, false);
}
