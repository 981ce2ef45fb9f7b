/* Responds to the GET requests for a shard.  What is in the page cache is sent from the loop, and the rest is read by a thread. */
#include "needle/check.h"
#include "needle/err.h"
#include "volume/holder/request.h"
#include "volume/sets/shard_sets.h"

/* An unverified range up to this length needs no allocation if it is in the page cache. */
#define SMALL_BYTES 16384u

static_assert(CHUNK_BYTES % SHARD_BLOCK_BYTES == 0, "a chunk holds whole blocks");

static void begin_reply(struct http_req *r)
{
    http_reply_begin(r, 200);
    http_reply_own_header(r, BYTES_LIT("Content-Type"), BYTES_LIT("application/octet-stream"));
}

/* ---- a range, piece by piece ---- */

/* The bytes that precede q->offset in the next piece, which begins at a block if it is verified. */
static size_t lead_bytes(const struct holder_request *q)
{
    return q->verify ? q->offset % SHARD_BLOCK_BYTES : 0;
}

static size_t piece_bytes(const struct holder_request *q)
{
    size_t n = (size_t)min_u64(lead_bytes(q) + q->length, CHUNK_BYTES);

    return q->verify ? (n + SHARD_BLOCK_BYTES - 1) / SHARD_BLOCK_BYTES * SHARD_BLOCK_BYTES : n;
}

/* If there is no chunk, q->filled stays 0, and the loop starts over. */
static int read_piece(struct holder_request *q)
{
    q->keeps_chunk = holder_request_try_chunk(q) != 0;
    if (q->keeps_chunk)
        return 0;
    q->filled = piece_bytes(q);
    return stored_shard_read(q->shard, q->offset - lead_bytes(q), q->chunk, q->filled, q->verify);
}

/* A request gives its chunk back while it is queued, or a slow or hanging disk would take the memory of all others. */
static int fill_chunk(struct holder_request *q)
{
    int rc = holder_request_get_chunk(q);

    if (rc != 0)
        return rc;
    rc = stored_shard_read_cached(q->shard, q->offset - lead_bytes(q), q->chunk, piece_bytes(q), q->verify);
    if (rc == 0)
        q->filled = piece_bytes(q);
    if (rc != DFS_EAGAIN)
        return rc;
    if (!q->keeps_chunk)
        holder_request_put_chunk(q);
    return holder_request_read(q, piece_bytes(q), read_piece);
}

static int next_piece(struct http_source *source, struct http_piece *out)
{
    struct holder_request *q = CONTAINER_OF(source, struct holder_request, source);

    if (q->length == 0)
        return 1;
    int rc = q->filled != 0 ? q->rc : fill_chunk(q);
    if (rc != 0)
        return rc;
    size_t n = (size_t)min_u64(q->filled - lead_bytes(q), q->length);
    *out = (struct http_piece){.mem = bytes_of(q->chunk + lead_bytes(q), n)};
    q->offset += n;
    q->length -= n;
    q->filled = 0;
    metric_add(&q->holder->sent_bytes, n);
    return 0;
}

/* The request owns everything that the source uses. */
static void free_source(struct http_source *)
{
}

static void on_ready(struct holder_request *q)
{
    http_source_ready(q->r);
}

/* The response begins only with its first piece, because no interim response can be sent afterwards. */
static void await_first_piece(struct holder_request *q)
{
    int rc = q->filled != 0 ? q->rc : fill_chunk(q);

    if (rc == DFS_EAGAIN)
        return;
    if (rc != 0) {
        holder_request_fail(q, rc);
        return;
    }
    q->source = (struct http_source){.next = next_piece, .free = free_source};
    q->resume = on_ready;
    begin_reply(q->r);
    http_reply_source(q->r, &q->source, q->length);
}

static void send_pieces(const struct holder_request *parsed)
{
    struct holder_request *q = holder_request_keep(parsed);

    if (q == NULL)
        return;
    q->resume = await_first_piece;
    await_first_piece(q);
}

static bool send_small(const struct holder_request *q)
{
    char buf[SMALL_BYTES];

    if (q->verify || q->length > sizeof buf || stored_shard_read_cached(q->shard, q->offset, buf, q->length, false) != 0)
        return false;
    metric_add(&q->holder->sent_bytes, q->length);
    begin_reply(q->r);
    http_reply_bytes(q->r, bytes_of(buf, q->length));
    return true;
}

/* ---- handlers ---- */

/* Returns false after responding with an error. */
static bool find_shard(struct holder_request *q)
{
    int rc = store_shard_get(q->holder->deps.store, q->place, &q->shard);

    if (rc != 0)
        holder_request_fail(q, rc);
    return rc == 0;
}

void holder_send_range(struct holder_request *parsed)
{
    if (!find_shard(parsed))
        return;
    uint64_t shard_bytes = stored_shard_manifest(parsed->shard)->geometry.shard_bytes;

    if (parsed->length == 0 || parsed->offset > shard_bytes || parsed->length > shard_bytes - parsed->offset) {
        vs_reply_error(parsed->r, 416, "offset and length must name some of the shard's %llu bytes",
                       (unsigned long long)shard_bytes);
    } else if (!send_small(parsed)) {
        send_pieces(parsed);
        return;
    }
    stored_shard_unref(parsed->shard);
}

void holder_send_manifest(struct holder_request *parsed)
{
    if (!find_shard(parsed))
        return;
    const struct shard_geometry *g = &stored_shard_manifest(parsed->shard)->geometry;

    parsed->offset = g->shard_bytes;
    parsed->length = shard_manifest_bytes(g);
    parsed->verify = false;
    send_pieces(parsed);
}

/* The shard of a deleted set is about to be removed, although an outdated log may have made that set current again. */
static int run_confirm(struct holder_request *q)
{
    struct shard_set_info set;

    if (sets_find_shard_set(q->holder->deps.sets, q->place.set_id, &set) && set.deleted)
        return DFS_EUNAVAILABLE;
    return stored_shard_confirm(q->shard);
}

static void on_confirmed(struct holder_request *q)
{
    if (q->rc == 0)
        vs_reply_empty(q->r, 200);
    else
        holder_request_fail(q, q->rc);
}

void holder_confirm(struct holder_request *parsed)
{
    struct holder_request *q = find_shard(parsed) ? holder_request_keep(parsed) : NULL;

    if (q == NULL)
        return;
    q->resume = on_confirmed;
    int rc = holder_request_work(q, run_confirm);
    if (rc != DFS_EAGAIN)
        holder_request_fail(q, rc);
}
