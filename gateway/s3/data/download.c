/* Sends an extent as the body of a response.  The status is sent only when the first piece has been read. */
#include "gateway/s3/data/body_reader.h"
#include "gateway/s3/data/context.h"
#include "gateway/s3/data/data.h"
#include "gateway/s3/data/local_get.h"
#include "needle/check.h"
#include "needle/err.h"

/* The kernel copies what is sent into pages of its own.  With few of them queued, they are reused while the CPU has them cached,
 * and a slow client does not hold megabytes. */
#define UNSENT_BYTES_MAX  (128u << 10)
#define LARGE_PIECE_BYTES (64u << 10) /* a response of smaller ones is not worth the system call for that limit */

struct download {
    struct http_source source;
    struct s3_request *request;
    struct body_reader *reader;
    struct s3_extent extent;
    struct s3_sending sending;
    s3_step *begin, *outdated;
    struct http_piece first; /* until the HTTP server has taken it */
    bool has_begun, is_bounded;
};

/* After an error, the HTTP server closes the connection before the announced length is reached. */
static int next_piece(struct http_source *source, struct http_piece *out)
{
    struct download *d = CONTAINER_OF(source, struct download, source);

    *out = d->first;
    d->first = (struct http_piece){0};

    int rc = http_piece_bytes(out) != 0 ? 0 : body_reader_next(d->reader, out);
    if (rc == 0 && out->mem.n >= LARGE_PIECE_BYTES && !d->is_bounded) {
        d->is_bounded = true;
        http_req_bound_unsent(d->request->http, UNSENT_BYTES_MAX);
    }
    return rc;
}

static void end_source(struct http_source *source)
{
    body_reader_end(CONTAINER_OF(source, struct download, source)->reader);
}

static void begin_response(struct download *d)
{
    struct s3_request *r = d->request;
    int rc = body_reader_next(d->reader, &d->first);

    if (rc == DFS_EAGAIN)
        return;
    if (rc < 0 && body_reader_is_outdated(d->reader) && !s3_has_ended(r)) {
        body_reader_end(d->reader);
        s3_congestion_withdraw(&d->sending);
        d->outdated(r);
        return;
    }
    if (rc < 0)
        s3_fail(r, body_reader_error(d->reader));
    else if (!s3_has_ended(r))
        d->begin(r);
    if (!s3_has_ended(r) && d->first.mem.n != d->extent.length) {
        d->has_begun = true;
        http_reply_source(r->http, &d->source, d->extent.length);
        return;
    }
    if (!s3_has_ended(r))
        http_reply_bytes(r->http, d->first.mem);
    body_reader_end(d->reader);
}

static void on_ready(void *arg)
{
    struct download *d = arg;
    struct s3_request *r = d->request;

    s3_enter(r);
    if (d->has_begun)
        http_source_ready(r->http);
    else
        begin_response(d);
    s3_leave(r);
}

static void begin_reading(struct s3_turn *turn)
{
    struct download *d = CONTAINER_OF(turn, struct download, sending.turn);

    if (s3_has_ended(d->request))
        return;
    d->reader = body_reader_start(d->request, &d->extent, on_ready, d);
    if (d->reader != NULL)
        begin_response(d);
}

void s3_send_content(struct s3_request *r, const struct s3_extent *from, s3_step *begin, s3_step *outdated)
{
    struct download *d = s3_alloc(r, sizeof *d);

    if (d == NULL)
        return;
    *d = (struct download){.request = r, .extent = *from, .begin = begin, .outdated = outdated};
    d->source = (struct http_source){.next = next_piece, .free = end_source};
    d->sending.turn = (struct s3_turn){.request = r, .granted = begin_reading};
    if (s3_congestion_admit(&r->gateway->data->congestion, &d->sending, from->length))
        begin_reading(&d->sending.turn);
}
