/* Bodies that do not go out in one piece: large needles, several ranges, inflated data. */
#include "volume/read/read_op.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "volume/read/coded_read.h"
#include "volume/read/peer_resume.h"

#define PART_ENCODING_MAX 48u

/* Into op->part_head. */
static size_t part_head(struct read_op *op, uint32_t i)
{
    const struct http_range *g = &op->ranges[i];
    bool encoded = op->encoding.n > 0 && op->encoding.n <= PART_ENCODING_MAX;
    int n = snprintf(op->part_head, sizeof op->part_head, "%s--%s\r\nContent-Range: bytes %" PRIu64 "-%" PRIu64 "/%" PRIu64
                     "\r\nContent-Type: %.*s%s%.*s\r\n\r\n", i == 0 ? "" : "\r\n", op->boundary, g->first,
                     g->first + g->count - 1, op->length,
                     (int)(op->type.n < NEEDLE_MIME_MAX ? op->type.n : NEEDLE_MIME_MAX), op->type.p,
                     encoded ? "\r\nContent-Encoding: " : "", encoded ? (int)op->encoding.n : 0, op->encoding.p);
    return (size_t)n;
}

static size_t trailer(struct read_op *op)
{
    return (size_t)snprintf(op->part_head, sizeof op->part_head, "\r\n--%s--\r\n", op->boundary);
}

uint64_t read_multipart_bytes(struct read_op *op)
{
    rand_text(op->boundary);
    uint64_t sum = trailer(op);
    for (uint32_t i = 0; i < op->range_count; i++)
        sum += part_head(op, i) + op->ranges[i].count;
    return sum;
}

static struct bytes keep_view(char **at, struct bytes b)
{
    if (b.n == 0)
        return b;
    memcpy(*at, b.p, b.n);
    *at += b.n;
    return bytes_of(*at - b.n, b.n);
}

int read_keep_data(struct read_op *op)
{
    struct needle *n = &op->nr.needle;
    if (op->lasts || !op->nr.in_memory)
        return 0;
    char *copy = malloc(op->nr.data.n + n->name.n + n->mime.n + n->pairs.n + 1), *at = copy;
    if (copy == NULL)
        return DFS_ENOMEM;
    op->nr.data = keep_view(&at, op->nr.data);
    n->name = keep_view(&at, n->name);
    n->mime = keep_view(&at, n->mime);
    n->pairs = keep_view(&at, n->pairs);
    free(op->copy); /* of the data that read_set_data() replaced */
    op->copy = copy;
    op->lasts = true;
    return 0;
}

void read_set_data(struct read_op *op, struct bytes data)
{
    op->nr.data = data;
    op->lasts = false;
}

static void on_peer_ready(struct read_op *op)
{
    read_op_arrived(op, 0, op->after_read);
}

int read_stored_piece(struct read_op *op, uint64_t off, uint64_t want, uint64_t end, struct http_piece *out)
{
    if (needle_read_withholds_space(&op->nr)) {
        log_warning("a download from volume %u is aborted, because writes need the space of its old file", op->nr.fid.volume_id);
        return DFS_EUNAVAILABLE;
    }
    if (op->resume != NULL)
        return peer_resume_piece(op->resume, off, want, end, out);
    int rc = op->coded != NULL ? coded_read_piece(op->coded, off, want, end, out) : needle_read_piece(&op->nr, off, want, out);
    if (rc == DFS_ECORRUPT)
        server_metrics_event(&op->l->data->metrics, EVENT_CRC);
    if ((rc == DFS_ECORRUPT || rc == DFS_EIO) && op->coded == NULL && peer_resume_start(op, on_peer_ready))
        return peer_resume_piece(op->resume, off, want, end, out);
    return rc;
}

static void on_unsent(struct http_source *src, uint64_t bytes, int err)
{
    struct read_op *op = CONTAINER_OF(src, struct read_op, src);

    op->range_pos -= bytes;
    needle_read_unsent(&op->nr, err);
}

static int read_fetch_needle(struct read_op *op, uint64_t off, uint64_t want, struct http_piece *out)
{
    int rc = 0;

    if (op->nr.in_memory) {
        *out = (struct http_piece){.mem = bytes_of(op->nr.data.p + off, want)};
        return 0;
    }
    bool takes_files = !http_req_is_tls(op->r) && !needle_read_withholds_space(&op->nr);
    if (!takes_files || !needle_read_file_piece(&op->nr, off, want, out))
        rc = read_stored_piece(op, off, want, off + want, out);
    op->pending = rc == DFS_EAGAIN;
    if (op->coded == NULL && op->resume == NULL) /* the engine's pieces do not outlast this step of the loop */
        op->src.unsent = on_unsent;
    return rc;
}

static int next_piece(struct http_source *src, struct http_piece *out)
{
    struct read_op *op = CONTAINER_OF(src, struct read_op, src);
    if (op->range_i < op->range_count && op->range_pos == op->ranges[op->range_i].count) {
        op->range_i++;
        op->range_pos = 0;
        op->part_head_out = false;
    }
    memset(out, 0, sizeof *out);
    src->unsent = NULL;
    if (op->range_i == op->range_count) {
        if (!op->multi || op->trailer_out)
            return 1;
        op->trailer_out = true;
        out->mem = bytes_of(op->part_head, trailer(op));
        return 0;
    }
    if (op->multi && !op->part_head_out) {
        op->part_head_out = true;
        out->mem = bytes_of(op->part_head, part_head(op, op->range_i));
        return 0;
    }
    const struct http_range *g = &op->ranges[op->range_i];
    int rc = op->fetch(op, g->first + op->range_pos, g->count - op->range_pos, out);
    if (rc == 0)
        op->range_pos += http_piece_bytes(out);
    else if (rc == DFS_EAGAIN)
        read_op_hold(op);
    return rc;
}

static void free_source(struct http_source *src)
{
    read_op_abandon(CONTAINER_OF(src, struct read_op, src));
}

void read_body_start(struct read_op *op, uint64_t body_bytes)
{
    struct http_req *r = op->r;
    if (op->fetch == NULL)
        op->fetch = read_fetch_needle;
    if (!op->head && op->fetch == read_fetch_needle && read_keep_data(op) != 0) {
        http_req_abort(r);
        read_op_release(op);
        return;
    }
    if (op->params != NULL) { /* lives in the request's memory, which may go first */
        http_params_release(op->params);
        op->params = NULL;
    }
    op->in_body = true;
    op->src.next = next_piece;
    op->src.free = free_source;
    http_reply_source(r, &op->src, body_bytes);
}
