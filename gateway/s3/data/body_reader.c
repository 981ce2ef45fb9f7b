/* A body of one chunk has it in its object.  The chunks of any other come from Locate, a page at a time. */
#include "gateway/s3/data/body_reader.h"

#include "gateway/s3/base/background_call.h"
#include "gateway/s3/base/lifecycle.h"
#include "gateway/s3/data/chunk_get.h"
#include "gateway/s3/load/limits.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"

#define READS_MAX 2u
#define RELOCATE_MS 240000u

struct body_reader {
    struct s3_cleanup cleanup;
    struct s3_request *request;
    struct s3_extent extent;
    void (*ready)(void *arg);
    void *arg;
    uint64_t began_ns; /* the start of the request, which precedes the lookup of the object */
    enum s3_error error;
    bool is_awaited, is_outdated;
    bool is_limited;   /* it waits for the limits */
    struct bytes rest; /* of the current piece, which they have not allowed yet */

    struct chunk_get *reads[READS_MAX]; /* the first is the current one */
    uint32_t read_count;
    uint64_t offset, end; /* the part of the extent for which no read has been started */
    uint64_t read_offset; /* the end of the last piece */
    struct fid missing;   /* the last needle of a file that no replica had */

    S3__Chunk *const *chunks; /* that are known and have not been read; the first begins at chunk_offset */
    size_t chunk_count;
    uint64_t chunk_offset;
    struct arena page;

    struct background_call call;
    bool wants_page; /* the call is running, and not only to keep the sweep away */
    struct loop_timer timer;
};

static int locate(struct body_reader *b, uint64_t offset, uint64_t length)
{
    const S3__Bucket *bucket = b->extent.bucket;
    S3__Locate args = S3__LOCATE__INIT;

    args.body = b->extent.object->body;
    args.offset = offset;
    args.length = length;
    args.version = bucket->binding != NULL ? b->extent.object->version : 0;
    background_call_cancel(&b->call);
    return background_call_start_in(&b->call, b->request->gateway, bucket, S3_CALL(LOCATE, locate, &args), S3_OUTAGE_MS);
}

static void on_relocate_timer(void *arg)
{
    struct body_reader *b = arg;

    if (!b->wants_page)
        (void)locate(b, b->end - 1, 1);
    loop_timer_set(&b->timer, clock_interval_ms(RELOCATE_MS));
}

/* Within the grace period, a missing chunk has been lost or purged.  Later, the sweep may have removed a deleted or replaced object
 * while the gateway was stalled, and only a new request can tell. */
static bool may_have_been_swept(const struct body_reader *b)
{
    return (clock_mono_ns() - b->began_ns) / NS_PER_MS >= s3_read_grace_ms(s3_day_s());
}

static void fail_on_row(struct body_reader *b)
{
    log_error("the chunks of body %llu in S3 bucket '%s' do not cover its size", (unsigned long long)b->extent.object->body,
              b->extent.bucket->entry->name);
    b->error = S3_INTERNAL_ERROR;
}

static void on_chunk_ready(void *arg)
{
    struct body_reader *b = arg;

    if (!b->is_awaited)
        return;
    for (uint32_t i = 1; i < b->read_count; i++)
        chunk_get_extend_pause(b->reads[i]);
    b->is_awaited = false;
    b->ready(b->arg);
}

static void start_read(struct body_reader *b)
{
    const S3__Chunk *chunk = b->chunks[0];
    struct chunk_get **g = &b->reads[b->read_count];

    if (!chunk_is_valid(chunk) || b->offset < b->chunk_offset || b->offset - b->chunk_offset >= chunk->size) {
        fail_on_row(b);
        return;
    }
    if (*g == NULL && (*g = arena_alloc(&b->request->arena, sizeof **g)) == NULL) {
        b->error = S3_SLOW_DOWN;
        return;
    }
    uint32_t skipped = (uint32_t)(b->offset - b->chunk_offset);
    uint32_t length = (uint32_t)min_u64(chunk->size - skipped, b->end - b->offset);

    (*g)->request = b->request;
    (*g)->key = b->extent.key;
    (*g)->ready = on_chunk_ready;
    (*g)->arg = b;
    chunk_get_start(b->request->gateway->data, *g, chunk, skipped, length);
    b->read_count++;
    b->offset += length;
    b->chunk_offset += chunk->size;
    b->chunks++;
    b->chunk_count--;
}

static void on_within_limits(void *arg)
{
    struct body_reader *b = arg;

    if (!b->is_limited) /* the reader has ended */
        return;
    b->is_limited = false;
    on_chunk_ready(b);
}

/* Whether to request another chunk now.  Under a limit, the second waits until the first has begun to arrive.  A volume server
 * verifies an uncached chunk in full before it responds, so on a busy disk two at once would double the wait for the status. */
static bool wants_read(const struct body_reader *b)
{
    if (b->error != S3_OK || b->offset >= b->end || b->chunk_count == 0)
        return false;
    return b->read_count == 0 || (b->read_count < READS_MAX && chunk_get_may_prefetch(b->request->gateway->data) &&
                                  (b->read_offset != b->extent.offset || !s3_limits_pace(b->request)));
}

static void start_reads(struct body_reader *b)
{
    while (wants_read(b))
        start_read(b);
    if (b->error == S3_OK && b->offset < b->end && b->chunk_count == 0 && !b->wants_page) {
        int rc = locate(b, b->offset, b->end - b->offset);

        b->wants_page = rc == 0;
        b->error = rc == 0 ? S3_OK : s3_error_of(rc);
    }
}

static void on_located(struct background_call *call, struct background_outcome *outcome)
{
    struct body_reader *b = CONTAINER_OF(call, struct body_reader, call);
    const S3__Result *result = outcome->result;

    if (!b->wants_page)
        return;
    b->wants_page = false;
    arena_release(&b->page);
    b->page = outcome->arena;
    outcome->arena = (struct arena){0};
    if (outcome->rc != 0) {
        b->error = s3_error_of(outcome->rc);
    } else if (result->error != S3_OK) {
        /* The body was swept or purged after the lookup, but the key may have a newer value. */
        b->error = result->error == S3_NO_SUCH_KEY ? S3_SERVICE_UNAVAILABLE : result->error;
        b->is_outdated = result->error == S3_NO_SUCH_KEY && b->extent.bucket->binding != NULL;
    } else if (result->n_chunks == 0) {
        fail_on_row(b);
    } else {
        b->chunks = result->chunks;
        b->chunk_count = result->n_chunks;
        b->chunk_offset = result->chunk_offset;
        start_reads(b);
    }
    on_chunk_ready(b);
}

static void end_reads(struct body_reader *b)
{
    for (uint32_t i = 0; i < b->read_count; i++)
        chunk_get_end(b->reads[i]);
    b->read_count = 0;
}

/* A cleaner may have moved the bytes of a file, or a mount may have overwritten them.  Their needle is lost only if the holder
 * names it again. */
static int locate_missing_needle(struct body_reader *b)
{
    const struct fid fid = b->reads[0]->fid;

    if (fid.volume_id == b->missing.volume_id && fid.key == b->missing.key) {
        static struct log_gate gate;
        char text[FID_TEXT_MAX];
        uint64_t more;

        fid_format(&fid, text);
        if (log_every(&gate, TROUBLE_LOG_MS, &more))
            log_error("cannot read the needle %s of a file in '%s': no replica has it", text, b->extent.bucket->binding->name);
        return DFS_ECORRUPT;
    }
    b->missing = fid;
    end_reads(b);
    b->offset = b->read_offset;
    b->chunk_count = 0;
    b->wants_page = false;
    start_reads(b);
    return DFS_EAGAIN;
}

static int read_piece(struct body_reader *b, struct http_piece *out)
{
    int rc = 1;

    while (b->error == S3_OK && b->read_count > 0 && (rc = chunk_get_next(b->reads[0], out)) == 1) {
        struct chunk_get *ended = b->reads[0];

        chunk_get_end(ended);
        b->reads[0] = b->reads[1];
        b->reads[1] = ended;
        b->read_count--;
        start_reads(b);
    }
    if (rc == 0) {
        bool is_first = b->read_offset == b->extent.offset;

        b->read_offset += out->mem.n;
        if (is_first)
            start_reads(b);
    }
    if (rc == DFS_ENOTFOUND && b->extent.bucket->binding != NULL)
        rc = locate_missing_needle(b);
    if (rc < 0 && rc != DFS_EAGAIN)
        b->error = rc == DFS_ENOTFOUND && may_have_been_swept(b) ? S3_SERVICE_UNAVAILABLE : s3_error_of(rc);
    if (b->error != S3_OK)
        return DFS_EIO;
    if (rc == 1 && b->offset < b->end)
        rc = DFS_EAGAIN;
    return rc;
}

/* Takes as much of the current piece as the limits allow.  A copy is charged for what it writes. */
static int take_step(struct body_reader *b, struct http_piece *out)
{
    size_t n = b->rest.n;

    if (b->request->http->head.method == HTTP_GET) {
        n = b->is_limited ? 0 : s3_limits_allow(b->request, n, on_within_limits, b);
        s3_limits_spend(b->request, n);
    }
    b->is_limited = n == 0;
    if (b->is_limited)
        return DFS_EAGAIN;
    *out = (struct http_piece){.mem = bytes_of(b->rest.p, n)};
    b->rest = bytes_of(b->rest.p + n, b->rest.n - n);
    return 0;
}

int body_reader_next(struct body_reader *b, struct http_piece *out)
{
    int rc = 0;

    if (b->rest.n == 0) {
        struct http_piece piece = {0};

        rc = read_piece(b, &piece);
        if (rc == 0)
            b->rest = piece.mem;
    }
    if (rc == 0)
        rc = take_step(b, out);
    b->is_awaited = rc == DFS_EAGAIN;
    return rc;
}

enum s3_error body_reader_error(const struct body_reader *b)
{
    return b->error;
}

bool body_reader_is_outdated(const struct body_reader *b)
{
    return b->is_outdated;
}

void body_reader_end(struct body_reader *b)
{
    end_reads(b);
    b->rest = BYTES_NONE;
    b->is_limited = false;
    background_call_cancel(&b->call);
    loop_timer_release(&b->timer);
    arena_release(&b->page);
}

static void release_reader(struct s3_cleanup *cleanup)
{
    body_reader_end(CONTAINER_OF(cleanup, struct body_reader, cleanup));
}

struct body_reader *body_reader_start(struct s3_request *r, const struct s3_extent *from,
                                      void (*ready)(void *arg), void *arg)
{
    struct body_reader *b = s3_alloc(r, sizeof *b);

    if (b == NULL)
        return NULL;
    CHECK((from->key != NULL) == (from->object->cipher != NULL));
    b->cleanup.run = release_reader;
    b->call.done = on_located;
    b->request = r;
    b->began_ns = r->http->start_ns;
    b->extent = *from;
    b->ready = ready;
    b->arg = arg;
    b->offset = from->offset;
    b->read_offset = from->offset;
    b->end = from->offset + from->length;
    b->chunks = &from->object->chunk;
    b->chunk_count = from->object->chunk != NULL;
    s3_add_cleanup(r, &b->cleanup);
    loop_timer_init(&b->timer, r->gateway->loop, on_relocate_timer, b);
    if (from->length != 0)
        loop_timer_set(&b->timer, clock_interval_ms(RELOCATE_MS));
    start_reads(b);
    return b;
}
