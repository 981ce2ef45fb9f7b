/* Reads an erasure-coded record from its *shards*, which are on servers called *holders* (coded_read.h).
 *
 * The local *stub* gives the record's checksum and its offset in the *content*, the bytes that the shards encode. A small record is
 * fetched whole. For a large one, the *load* fetches the *trail*, the metadata behind the data, and the first piece of data. */
#include "volume/read/coded_read.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "volume/read/answer_share.h"
#include "volume/read/summed_chunk.h"

#define HEDGE_MS                    200u
/* A holder counts as failed after this much silence. It is below RELAY_STALL_MS, so that a proxying server gets a response. */
#define STALL_MS                    8000u
/* Reconstructing missing data may use this fraction (1/n) of the memory budget -poolMB, on all loops together. */
#define RECONSTRUCTION_POOL_DIVISOR 8u

/* Pieces end at multiples of this in the content, so holders verify no block twice. One is sent while the next is fetched. */
#define PIECE_BYTES    SHARD_PIECE_BYTES
#define PIECES         2u
/* A HEAD request fetches a record of up to this length whole, which costs the holder less than verifying a block of the shard. */
#define HEAD_WHOLE_MAX (64u << 10)
#define HEAD_BYTES     (NEEDLE_HEADER_BYTES + 4u)

/* The ways in which a whole record is fetched, in turn, until it passes its check: unverified, verified by the holder (which then
 * repairs a corrupt block), and reconstructed from the other shards. */
static const unsigned whole_attempts[] = {SHARD_UNVERIFIED, 0, SHARD_RECONSTRUCTED};

struct piece {
    struct shard_read read;
    struct coded_read *owner;
    uint64_t first, end; /* the piece's range in the record's data; equal if the piece is unused */
    int rc;              /* the result of the fetch; DFS_EAGAIN while it is in progress */
};

struct coded_read {
    struct http_req *r;
    struct vs_loop *l;
    struct needle_read *nr;
    void (*ready)(void *arg, int rc);
    void *arg;
    bool awaited;

    struct shard_layout layout; /* the last known holders, so that a download goes on after the shards have been retired */
    struct stub stub;

    bool loading;
    uint32_t attempt;
    struct shard_read record; /* the fetch of the whole record, or of its trail */
    bool has_metadata;

    struct answer_share share;
    struct piece pieces[PIECES];
    struct piece *needed; /* the piece that must arrive before the load or the download can go on, or NULL */
    uint64_t crc_bytes;   /* the data up to here is covered by crc */
    uint32_t crc;
};

static void wake(struct coded_read *c, int rc)
{
    if (rc == DFS_EAGAIN || !c->awaited)
        return;
    c->awaited = c->loading = false;
    c->ready(c->arg, rc);
}

/* Starts fetching bytes of the record, after looking up the holders again, as they may change. Returns DFS_EAGAIN or an error. */
static int fetch(struct coded_read *c, struct shard_read *read, uint64_t at, uint64_t bytes, unsigned flags,
                 void (*done)(struct shard_read *r, int rc))
{
    (void)shard_layout_find(c->l->data->sets, c->layout.id, &c->layout);
    read->range = (struct shard_range){SHARD_CONTENT, c->stub.content_offset + at, bytes};
    read->flags = flags;
    read->request = c->r;
    read->done = done;
    int rc = shard_read_start(c->l->shards, &c->layout, read);
    return rc != 0 ? rc : DFS_EAGAIN;
}

static void publish(struct coded_read *c, const struct needle *n)
{
    c->nr->needle = *n;
    c->has_metadata = true;
}

/* ---- whole records ---- */

static int take_whole(struct coded_read *c)
{
    struct bytes record = bytes_of(c->record.data, c->record.range.bytes), data;
    struct needle n;

    if (!stub_matches_record(&c->stub, record) || needle_decode(NEEDLE_V3, record, &n, &data) != 0)
        return DFS_ECORRUPT;
    c->nr->in_memory = true;
    c->nr->data = c->nr->meta_only ? BYTES_NONE : data;
    publish(c, &n);
    return 0;
}

static void on_whole(struct shard_read *read, int rc)
{
    struct coded_read *c = CONTAINER_OF(read, struct coded_read, record);

    if (rc == 0) {
        rc = take_whole(c);
        if (rc == DFS_ECORRUPT && ++c->attempt < ARRAY_LEN(whole_attempts))
            rc = fetch(c, read, 0, read->range.bytes, whole_attempts[c->attempt], on_whole);
    }
    wake(c, rc);
}

/* ---- pieces of data ---- */

static int load_result(const struct coded_read *c)
{
    return !c->has_metadata ? DFS_EAGAIN : c->needed != NULL ? c->needed->rc : 0;
}

static void on_piece(struct shard_read *read, int rc)
{
    struct piece *p = CONTAINER_OF(read, struct piece, read);
    struct coded_read *c = p->owner;

    p->rc = rc;
    if (p == c->needed)
        wake(c, c->loading ? load_result(c) : rc);
}

static bool covers(const struct piece *p, uint64_t off)
{
    return p->first <= off && off < p->end;
}

static void fetch_piece(struct coded_read *c, struct piece *p, uint64_t off, uint64_t end)
{
    uint64_t at = HEAD_BYTES + off;

    p->first = off;
    p->end = min_u64(end, off + PIECE_BYTES - (c->stub.content_offset + at) % PIECE_BYTES);
    p->rc = fetch(c, &p->read, at, p->end - off, 0, on_piece);
}

/* Makes the piece at `off` the needed one and fetches it if necessary. The other of the two pieces fetches the data that
 * follows. */
static void need_piece(struct coded_read *c, uint64_t off, uint64_t end)
{
    unsigned i = covers(&c->pieces[1], off) ? 1 : 0;
    struct piece *p = &c->pieces[i], *next = &c->pieces[1 - i];

    if (!covers(p, off))
        fetch_piece(c, p, off, end);
    if (p->end < end && !covers(next, p->end))
        fetch_piece(c, next, p->end, end);
    c->needed = p;
}

/* Adds a piece to the CRC of a download that began at the start of the data. Returns DFS_ECORRUPT at the last piece if that CRC
 * differs from the record's. */
static int check_data(struct coded_read *c, const struct piece *p)
{
    if (!covers(p, c->crc_bytes))
        return 0;
    c->crc = crc32c(c->crc, p->read.data + (c->crc_bytes - p->first), p->end - c->crc_bytes);
    c->crc_bytes = p->end;
    return c->crc_bytes < c->stub.data_bytes || c->crc == stub_data_crc(&c->stub) ? 0 : DFS_ECORRUPT;
}

int coded_read_piece(struct coded_read *c, uint64_t off, uint64_t want, uint64_t end, struct http_piece *out)
{
    CHECK(want > 0 && off + want <= end && end <= c->stub.data_bytes);
    need_piece(c, off, end);
    struct piece *p = c->needed;
    if (p->rc == 0)
        p->rc = check_data(c, p);
    if (p->rc == 0)
        *out = (struct http_piece){.mem = bytes_of(p->read.data + (off - p->first), min_u64(want, p->end - off))};
    c->awaited = p->rc == DFS_EAGAIN;
    return answer_share_note(&c->share, p->rc);
}

/* ---- large records ---- */

static int take_trail(struct coded_read *c)
{
    struct needle n = stub_needle(&c->stub);
    uint8_t head[HEAD_BYTES];

    (void)needle_encode_head(NEEDLE_V3, &n, head);
    if (needle_decode_split(NEEDLE_V3, bytes_of(head, sizeof head), bytes_of(c->record.data, c->record.range.bytes), &n) != 0 ||
        n.checksum != c->stub.checksum || n.append_at_ns != c->stub.append_at_ns)
        return DFS_ECORRUPT;
    publish(c, &n);
    return 0;
}

static void on_trail(struct shard_read *read, int rc)
{
    struct coded_read *c = CONTAINER_OF(read, struct coded_read, record);

    if (rc == 0)
        rc = take_trail(c);
    wake(c, rc != 0 ? rc : load_result(c));
}

/* Reserves memory for the pieces, and starts fetching the first. That piece is part of the load, so that its failure can still
 * become the status of the response, or a reason to ask another replica. */
static int begin_download(struct coded_read *c, struct bytes range)
{
    struct http_range ranges[HTTP_RANGES_MAX];
    uint32_t count = 0;

    if (c->share.l == NULL && answer_share_take(&c->share, c->l, c->r, PIECES * PIECE_BYTES) != 0) {
        server_metrics_event(&c->l->data->metrics, EVENT_ANSWER_LIMIT);
        return DFS_EBUSY;
    }
    if (range.n == 0 || http_range_parse(range, c->stub.data_bytes, ranges, &count) != HTTP_RANGE_OK)
        ranges[0] = (struct http_range){0, c->stub.data_bytes};
    if (ranges[0].count > 0)
        need_piece(c, ranges[0].first, ranges[0].first + ranges[0].count);
    return 0;
}

/* Whether the trail must be fetched, because it has a name, type or headers. Those of an S3 object's chunk are never needed: they
 * are its name and its checksums, and shards have checksums of their own. */
static bool needs_trail(const struct coded_read *c)
{
    return (c->stub.flags & (NEEDLE_HAS_NAME | NEEDLE_HAS_MIME | NEEDLE_HAS_PAIRS)) != 0 && !read_is_summed_chunk(c->nr);
}

static int load_large(struct coded_read *c, struct bytes range)
{
    uint64_t trail_at = HEAD_BYTES + (uint64_t)c->stub.data_bytes;
    int rc = c->nr->meta_only ? 0 : begin_download(c, range);

    if (rc != 0)
        return rc;
    if (needs_trail(c))
        return fetch(c, &c->record, trail_at, stub_record_bytes(&c->stub) - trail_at, 0, on_trail);
    struct needle n = stub_needle(&c->stub);
    publish(c, &n);
    return load_result(c);
}

/* ---- the interface ---- */

int coded_read_load(struct coded_read *c, struct bytes range)
{
    uint64_t bytes = stub_record_bytes(&c->stub);
    bool is_whole = bytes <= (c->nr->meta_only ? HEAD_WHOLE_MAX : NEEDLE_READ_SMALL_MAX);

    c->attempt = 0;
    c->has_metadata = c->nr->in_memory = false;
    c->needed = NULL;
    int rc = is_whole ? fetch(c, &c->record, 0, bytes, whole_attempts[0], on_whole) : load_large(c, range);
    c->awaited = c->loading = rc == DFS_EAGAIN;
    return rc;
}

int coded_read_new(struct http_req *r, struct needle_read *nr, void (*ready)(void *arg, int rc), void *arg, struct coded_read **out)
{
    struct coded_read *c = malloc(sizeof *c);

    if (c == NULL)
        return DFS_ENOMEM;
    *c = (struct coded_read){
        .r = r,
        .l = vs_loop_of(r),
        .nr = nr,
        .ready = ready,
        .arg = arg,
        .layout.id = nr->shard_set,
        .stub = nr->stub,
        .pieces = {{.owner = c}, {.owner = c}},
    };
    *out = c;
    return 0;
}

void coded_read_free(struct coded_read *c)
{
    shard_read_release(&c->record);
    for (size_t i = 0; i < PIECES; i++)
        shard_read_release(&c->pieces[i].read);
    answer_share_give(&c->share);
    free(c);
}

bool coded_read_is_awaited(const struct coded_read *c)
{
    return c->awaited;
}

void coded_reply_unavailable(struct http_req *r, uint32_t volume_id)
{
    vs_reply_refused(r, 503, "unavailable", "too few shards of volume %" PRIu32 " can be reached: try again", volume_id);
}

int coded_reader_new(struct vs_loop *l, struct shard_reader **out)
{
    struct data_path *s = l->data;
    struct shard_reader_options o = {
        .loop = l->loop,
        .cluster_key = s->cluster_key,
        .stats = &s->metrics.shard_reads,
        .hedge_ms = HEDGE_MS,
        .stall_ms = STALL_MS,
        .memory_bytes = s->node->o.pool_bytes / RECONSTRUCTION_POOL_DIVISOR / s->node->o.loops,
    };

    return shard_reader_new(&o, out);
}
