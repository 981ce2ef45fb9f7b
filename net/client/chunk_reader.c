/* Maps a position to its chunk, and chains the reads. */
#include "net/client/chunk_reader.h"

#include <stdio.h>

#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"

static int read_chunk(struct chunk_reader *r);

static int is_at_or_after_chunk(const void *position, const void *chunk)
{
    return *(const uint64_t *)position >= ((const struct manifest_chunk *)chunk)->offset;
}

/* The last chunk that starts at or before the position, which skips empty chunks. */
static const struct manifest_chunk *current_chunk(const struct chunk_reader *r)
{
    size_t after = lower_bound(&r->position, r->list->chunks, r->list->count, sizeof *r->list->chunks, is_at_or_after_chunk);

    return &r->list->chunks[after > 0 ? after - 1 : 0];
}

/* The number of bytes to read from the current chunk. */
static uint64_t wanted_bytes(const struct chunk_reader *r)
{
    const struct manifest_chunk *c = current_chunk(r);
    uint64_t chunk_end = c->offset + c->bytes, end = r->offset + r->length;

    return (chunk_end < end ? chunk_end : end) - r->position;
}

static int on_head(struct object_op *op, const struct http_head *)
{
    struct chunk_reader *r = CONTAINER_OF(op, struct chunk_reader, op);

    return op->req.length != 0 || op->size_bytes == OBJECT_SIZE_UNKNOWN || op->size_bytes == wanted_bytes(r) ? 0 : DFS_ECORRUPT;
}

static int on_bytes(struct object_op *op, uint64_t at, struct bytes in)
{
    struct chunk_reader *r = CONTAINER_OF(op, struct chunk_reader, op);

    return op->got_bytes <= wanted_bytes(r) ? r->take(r, r->position + at, in) : DFS_ECORRUPT;
}

static void on_chunk_done(struct object_op *op, int rc)
{
    struct chunk_reader *r = CONTAINER_OF(op, struct chunk_reader, op);

    if (rc == 0 && op->got_bytes != wanted_bytes(r))
        rc = DFS_ECORRUPT;
    if (rc == DFS_EPROTO && (op->status == 206 || op->status == 416))
        rc = DFS_ECORRUPT; /* the chunk does not have the requested range */
    if (rc == DFS_ECORRUPT && op->rc != DFS_ECORRUPT) {
        char fid[FID_TEXT_MAX];

        fid_format(&op->fid, fid);
        op->rc = rc;
        snprintf(op->error, sizeof op->error, "the size of chunk %s differs from its manifest", fid);
    }
    if (rc == 0) {
        r->is_stale |= op->is_stale;
        r->position += op->got_bytes;
        if (r->position < r->offset + r->length && (rc = read_chunk(r)) == 0)
            return;
    }
    r->done(r, rc);
}

static int read_chunk(struct chunk_reader *r)
{
    const struct manifest_chunk *c = current_chunk(r);
    uint64_t bytes = wanted_bytes(r);

    r->op.req = (struct object_request){
        .kind = OBJECT_READ,
        .fid = c->fid,
        .query = bytes_str(r->query),
        .headers = r->each.headers,
        .offset = r->position - c->offset,
        .length = bytes < c->bytes ? bytes : 0,
        .resume = r->each.resume == OBJECT_RESUME_OR_RESTART ? OBJECT_RESUME_OR_RESTART : OBJECT_RESUME_ONLY,
        .verb = r->each.verb,
        .unchecked = r->each.unchecked,
        .allow_stale = r->each.allow_stale,
        .locate = r->each.locate,
        .arg = r->each.arg,
        .head = on_head,
        .take = on_bytes,
        .done = on_chunk_done,
    };
    return object_start(r->client, &r->op);
}

int chunk_reader_start(const struct object_client *c, struct chunk_reader *r)
{
    CHECK(r->length > 0 && r->offset < r->list->size && r->length <= r->list->size - r->offset);
    r->client = c;
    r->position = r->offset;
    r->is_stale = false;
    snprintf(r->query, sizeof r->query, MANIFEST_RAW_QUERY "%.*s", (int)r->each.query.n,
             r->each.query.n > 0 ? r->each.query.p : "");
    return read_chunk(r);
}
